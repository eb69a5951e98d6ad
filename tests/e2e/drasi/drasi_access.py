#!/usr/bin/python3
"""Who may do what in Drasi. Tokens are signed by the openssl program."""
import base64
import json
import os
import pathlib
import subprocess
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from drasi import WARM, Rest, cluster, room, single, with_rooms  # noqa: E402
from drasi_grpc import Queries  # noqa: E402
from e2e import check, client, dctl, main, status_of, wait_for  # noqa: E402
from registered import Registered  # noqa: E402

STRICT = "--service.network.operator_loopback=never"
QUERY = "/v1/continuousQueries/warm"


def openssl(*words):
    return subprocess.run(["openssl", *words], capture_output=True, check=True).stdout


def b64(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


class Issuer:
    def __init__(self, running, algorithm="EdDSA"):
        self.folder, self.algorithm = pathlib.Path(running.directory("issuer")), algorithm
        self.key, self.public = self.folder / "key", self.folder / "public"
        openssl("genpkey", "-algorithm", "RSA" if algorithm == "RS256" else "ed25519", "-out", self.key)
        openssl("pkey", "-in", self.key, "-pubout", "-out", self.public)

    def key_set(self):
        modulus = openssl("rsa", "-in", self.key, "-noout", "-modulus").decode().split("=")[1]
        return json.dumps({"keys": [{"kty": "RSA", "kid": "k", "e": "AQAB",
                                     "n": b64(bytes.fromhex(modulus))}]})

    def token(self, scope, **claims):
        claims = {"aud": "drasi", "iss": "us", "scope": scope, "exp": int(time.time()) + 600, **claims}
        text = ".".join(b64(json.dumps(part).encode())
                        for part in ({"alg": self.algorithm, "kid": "k"}, claims))
        (self.folder / "text").write_text(text)
        return text + "." + b64(openssl("pkeyutl", "-sign", "-rawin", "-inkey", self.key,
                                        "-in", self.folder / "text"))


def bearer(node, token):
    return Rest(node, {"authorization": f"Bearer {token}"} if token else {})


def rights(running, node, token):
    """What every call of each right answers: "yes", or the HTTP status of its refusal."""
    api = bearer(node, token)
    call = running.add(Queries(node, list(api.headers.items())))
    named = {"kind": "Source", "name": "none"}
    delete = {"type": 3, "sourceId": "rooms", "metadata": {"reference": {"elementId": "x"}}}
    routes = [
        [("GET", "/v1/sources"), ("GET", QUERY), ("GET", f"{QUERY}/ready-wait"), ("PUT", QUERY, {}),
         ("DELETE", "/v1/sources/none"), ("POST", "/v1/try", {}), ("POST", "/v1/explain", {})],
        [("POST", "/sources/rooms/events", room("a", 1)), ("POST", "/sources/rooms/events/batch", [])],
        [("GET", f"{QUERY}/results"), ("HEAD", f"{QUERY}/watch")]]
    methods = [
        [lambda: call("Apply"), lambda: call("Get", **named), lambda: call("List", kind="Source"),
         lambda: call("Delete", **named), lambda: call("Wait", **named), lambda: call("Explain"),
         lambda: call("Load", source="none"), lambda: next(call("Try", query={"query": WARM}))],
        [lambda: list(call("Push", [{"source": "rooms", "changes": [room("a", 1)]}])),
         lambda: call("SubmitEvent", event=delete), lambda: list(call("StreamEvents", [delete]))],
        [lambda: call("Read", query="warm"), lambda: next(call("Watch", query="warm"))]]
    words = {401: "401", "UNAUTHENTICATED": "401", 403: "403", "PERMISSION_DENIED": "403",
             **dict.fromkeys([200, 400, 404, "OK", "INVALID_ARGUMENT", "NOT_FOUND"], "yes")}
    return " ".join("/".join({words[api.call(*route)[0]] for route in by_http} |
                             {words[status_of(method)[0]] for method in by_grpc})
                    for by_http, by_grpc in zip(routes, methods))


def every_call_is_checked(running):
    issuer, blueprint = Issuer(running), running.service("blueprint")
    container = cluster(running, 1, [
        STRICT, f"--drasi.auth.keys={issuer.public}", "--drasi.auth.issuer=us", "--drasi.container=shop",
        f"--service.entrypoint=http://{blueprint.address}", "--service.report_interval=500ms"])
    node = container.nodes[0]
    with_rooms(bearer(node, issuer.token("manage"))).refuses(
        403, "only an operator", "PUT", "/v1/reactions/jobs",
        {"kind": "Draco", "queries": {"warm": ""}, "properties": {"extension": "pdf"}})
    with client(blueprint.address) as registry:
        process = Registered(registry, "sensor", "127.0.0.1:1").token
        wait_for("its container in the registry", lambda: any(
            p.name == "drasi" and "shop" in str(p) for p in registry.processes().values()))
    wait_for("Blueprint's keys", lambda: bearer(node, process).call("GET", QUERY)[0] == 403)
    for who, token, wanted in (
            ("nobody", None, "401 401 401"),
            ("a registered process", process, "403 yes yes"),
            ("a manager", issuer.token("manage"), "yes 403 403"),
            ("a writer", issuer.token("source:rooms:write"), "403 yes 403"),
            ("a reader", issuer.token("query:warm:read"), "403 403 yes"),
            ("one of all names", issuer.token("source:*:write query:*:read"), "403 yes yes"),
            ("one of other names", issuer.token("source:room:write query:warmer:read"), "403 403 403"),
            ("another audience", issuer.token("manage", aud="draco"), "401 401 401"),
            ("another issuer", issuer.token("manage", iss="them"), "401 401 401"),
            ("another key", Issuer(running).token("manage"), "401 401 401"),
            ("an expired token", issuer.token("manage", exp=1), "401 401 401")):
        found = rights(running, node, token)
        check(found == wanted, f"manage, write, read for {who}: {found}")
    wait_for("dctl to find it by name", lambda: "warm" in dctl(
        None, "queries", "list", "--cluster-secret", container.secret,
        env={"DRAFT_ENDPOINT": blueprint.address}).out)


def keys_are_replaced_and_streams_end_with_their_token(running):
    old, new = Issuer(running), Issuer(running, "RS256")
    node = single(running, [STRICT, f"--drasi.auth.keys={old.public}"]).node
    former, present = with_rooms(bearer(node, old.token("manage"))), bearer(node, new.token("manage"))
    watch = bearer(node, old.token("query:*:read", exp=int(time.time()) - 52)).watch("warm")
    old.public.write_text("{")
    wait_for("a warning", lambda: "former keys" in node.tail())
    check(former.call("GET", QUERY)[0] == 200, "a broken file changes nothing")
    old.public.write_text(new.key_set())
    wait_for("the new key set", lambda: present.call("GET", QUERY)[0] == 200)
    check(former.call("GET", QUERY)[0] == 401, "the old key is void")
    wait_for("the end of the stream", watch.ended)
    check(watch.events[-1]["code"] == "unauthenticated", "it says that the token has expired")


main(every_call_is_checked, keys_are_replaced_and_streams_end_with_their_token)
