#!/usr/bin/python3
"""Access tokens of an OpenID provider at Draco, Drasi and a user's service; token files that change."""
import http.server
import json
import os
import ssl
import subprocess
import sys
import threading
import urllib.parse
import urllib.request
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from certificates import Authority  # noqa: E402
from draco import start_node, start_one  # noqa: E402
from e2e import SPEAK, check, client, dctl, main, processes, refused, wait_for  # noqa: E402

ALGORITHMS = [f"{kind}{bits}" for kind in ("RS", "PS", "ES") for bits in (256, 384, 512)] + ["EdDSA"]


class Provider:
    """clients/provider/provider.mjs"""

    def __init__(self, running):
        self.authority = Authority(running.directory("provider"))
        self.process = subprocess.Popen(
            [f"{processes.SOURCE}/tests/e2e/clients/run.sh", "provider/provider.mjs",
             *self.authority.issue("localhost")],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        running.add(self)
        self.url = self.process.stdout.readline().strip()

    def ask(self, command, **argument):
        print(json.dumps([command, argument]), file=self.process.stdin, flush=True)
        return json.loads(self.process.stdout.readline())

    def fetch(self, path, data=None):
        context = ssl.create_default_context(cafile=self.authority.ca)
        with urllib.request.urlopen(self.url + path, data, timeout=30, context=context) as answer:
            return json.load(answer)

    def token(self, name, scope="manage speak", algorithm="RS256", **claims):
        form = {"grant_type": "client_credentials", "client_id": "shop", "client_secret": "sesame",
                "scope": scope, "resource": f"api://{name}/{algorithm}",
                "claims": json.dumps({"tid": "org_9ybs", **claims})}
        return self.fetch("/token", urllib.parse.urlencode(form).encode())["access_token"]

    def remove(self):
        self.process.stdin.close()
        self.process.wait()


class Guarded:
    """A service that wants tokens, and one request to it."""
    KINDS = {"draco": ("draco.identity", "/catalog/search?q=x", None),
             "drasi": ("drasi.auth", "/v1/sources", None),
             "scoped_service": ("service.identity", f"/{SPEAK}", b'{"input":"sub"}')}

    def __init__(self, running, name, **keys):
        prefix, self.path, self.body = self.KINDS[name]
        self.name = name
        if name != "drasi":  # there it is a default
            keys["audience"] = f"api://{name}"
        flags = [f"--{prefix}.{key}={value}" for key, value in keys.items()]
        flags.append("--service.network.operator_loopback=never")
        self.node = start_node(running, flags) if name == "draco" else running.service(name, flags)

    def ask(self, token):
        headers = {"content-type": "application/json",
                   **({"authorization": f"Bearer {token}"} if token else {})}
        return processes.http(self.node.url(self.path), self.body, headers, seconds=30)

    def status(self, token):
        """It is 503 while the issuer is asked for a key."""
        return wait_for("a decision", lambda: {self.ask(token)[0]} - {503}, every=0.1).pop()

    def complaints(self):
        return processes.http(self.node.url("/readyz"))[2].decode()


def one_provider_serves_all(running):
    provider = Provider(running)
    services = [Guarded(running, name, issuer=provider.url, ca=provider.authority.ca)
                for name in Guarded.KINDS]
    draco, drasi, scoped = services
    for s in services:
        found = {a: s.status(provider.token(s.name, algorithm=a)) for a in ALGORITHMS}
        check(set(found.values()) == {200}, f"{s.name} takes every algorithm: {found}")
        status, headers, _ = s.ask(None)
        check(status == 401 and "Bearer" in headers["www-authenticate"], "not without a token")
        check(s.status(provider.token("elsewhere")) == 401, "nor with that of another audience")
    for kind, token in (("ID token", provider.ask("idToken", tid="a", nonce="n")),
                        ("ID token with at_hash", provider.ask("idToken", tid="a", at_hash="h")),
                        ("logout token", provider.ask("logoutToken", tid="a"))):
        status, _, body = draco.ask(token)
        check(status == 401 and b"send an access token" in body, f"the provider's {kind} is refused")
    for s in (drasi, scoped):
        check(s.status(provider.token(s.name, "other")) == 403, f"{s.name} wants its scope")
        for scp in ("manage speak", ["manage", "speak"]):
            check(s.status(provider.ask("sign", iss=provider.url, aud=f"api://{s.name}", scp=scp)) == 200,
                  f"which may be in scp: {scp}")
    with client(scoped.node.address) as c:
        token = provider.token(scoped.name, more={"list": [1], "no": None})
        metadata = [("authorization", f"Bearer {token}")]
        claims = [c.speak(name, metadata=metadata) for name in ("sub", "more.list", "more.no", "absent")]
        check(claims == ["shop", "[1]", "none", "none"], f"a handler reads claims: {claims}")
        refused(lambda: c.speak("sub"), "UNAUTHENTICATED", "access token", "gRPC is guarded, too")
    file = Path(running.directory("token")) / "token"
    file.write_text(provider.token("draco", groups=["g" * 36] * 210))
    done = dctl(draco.node.address, "extensions", "search", "x", "--token-file", str(file))
    check(done.code == 0 and file.stat().st_size > 11000, f"dctl sends a token of 11 KB {done.err}")
    old = [provider.token(s.name) for s in services]
    provider.ask("rotate")
    check([s.status(provider.token(s.name)) for s in services] == [200] * 3, "all take its new keys")
    check([s.status(token) for s, token in zip(services, old)] == [401] * 3, "and drop the former ones")
    stranger = Guarded(running, "drasi", issuer=provider.url)
    check(stranger.ask(provider.token("drasi"))[0] == 503 and "drasi.auth.ca" in stranger.complaints(),
          f"without its authority no key is taken, and /readyz says why: {stranger.complaints()}")


def keys_can_be_withdrawn_and_rights_narrowed(running):
    provider, file = Provider(running), Path(running.directory("keys")) / "jwks.json"
    keys = provider.fetch("/jwks")
    file.write_text(json.dumps(keys))
    draco = Guarded(running, "draco", issuer=provider.url, jwks=file,
                    **{"default-role": "none", "strict-type": "true"})
    drasi = Guarded(running, "drasi", keys=file, **{"scope-claim": "permissions", "id-tokens": "true"})
    good = {draco: provider.token("draco", roles=["client"]),
            drasi: provider.token("drasi", permissions=["manage"])}
    check([s.status(token) for s, token in good.items()] == [200, 200], "a role or permission is enough")
    check([s.status(provider.token(s.name)) for s in good] == [403, 403], "those without do not")
    untyped = provider.ask("sign", iss=provider.url, aud="api://draco", sub="a", tid="a", roles=["client"])
    check(draco.status(untyped) == 401, "strict-type wants at+jwt")
    of_dex = provider.ask("sign", iss=provider.url, aud="drasi", sub="a", permissions=["manage"], at_hash="h")
    check(drasi.status(of_dex) == 200, "id-tokens lets in an access token that is made as an ID token")
    for text, status, words in (("{", 200, "broken"), ('{"keys":[{"kty":"AKP"},7]}', 401, "no key"),
                                (json.dumps(keys), 200, None), ('{"keys":[]}', 401, "no key")):
        file.with_suffix(".new").write_text(text)
        file.with_suffix(".new").replace(file)
        for s, token in good.items():
            wait_for(f"the check of {s.name}", lambda: words in s.complaints() if words else
                     "no key" not in s.complaints(), every=0.1)
            check(s.status(token) == status and s.node.metric("chassis_token_keys_failing") == bool(words),
                  f"{s.name} answers {status} with the key set {text[:30]}")


class Directory(http.server.ThreadingHTTPServer):
    """Describes all tenants as one issuer, as Entra ID does."""

    def __init__(self, keys):
        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(handler):
                document = keys if handler.path == "/keys" else {
                    "issuer": self.url + "/{tenantid}/v2.0", "jwks_uri": self.url + "/keys"}
                handler.send_response(200)
                handler.end_headers()
                handler.wfile.write(json.dumps(document).encode())

            def log_message(handler, *_):
                pass
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def remove(self):
        self.shutdown()


def an_issuer_may_stand_for_many_tenants(running):
    provider = Provider(running)
    keys = provider.fetch("/jwks")
    url = running.add(Directory(keys)).url

    def statuses(issuer, **more):
        draco = Guarded(running, "draco", issuer=f"{url}/{issuer}/v2.0", **more)
        tokens = [provider.ask("sign", iss=f"{url}/{name}/v2.0", tid=tid, sub="ann", aud="api://draco")
                  for name, tid in (("a", "a"), ("b", "b"), ("a", "b"))]
        return [draco.ask(token)[0] for token in tokens]
    check(statuses("{tenantid}", tenants="a,b") == [200, 200, 401],
          "the issuer of a token must be that of its tenant")
    check(statuses("organizations", tenants="a") == [200, 401, 401],
          "the pattern is discovered; tenants are listed")
    check(statuses("a") == [503] * 3, "the issuer of one tenant is never widened")
    keys["keys"][0]["issuer"] = f"{url}/b/v2.0"
    check(statuses("{tenantid}", tenants="a,b") == [401, 200, 401],
          "a key that names a tenant signs for no other")


def an_issuer_of_many_tenants_needs_their_list(running):
    provider = Provider(running)
    url = running.add(Directory(provider.fetch("/jwks"))).url
    draco = Guarded(running, "draco", issuer=f"{url}/common/v2.0")
    token = provider.ask("sign", iss=f"{url}/a/v2.0", tid="a", sub="ann", aud="api://draco", roles="operator")
    check(draco.status(token) == 401, "a pattern that is discovered lets nobody in")
    wait_for("the check", lambda: "draco.identity.tenants" in draco.complaints(), every=0.1)
    draco.node.stop()
    draco.node.flags = [flag.replace("/common/", "/{tenantid}/") for flag in draco.node.flags]
    ended = subprocess.run(draco.node.argv(), capture_output=True, text=True, timeout=60)
    check(ended.returncode != 0 and "draco.identity.tenants" in ended.stderr,
          f"one that is configured is refused at the start: {ended.stderr}")


def agents_take_a_renewed_token(running):
    hub, folder = start_one(running), Path(running.directory("agents"))
    work, pdf = hub.publish("work"), hub.publish("pdf")

    def renew():
        token = hub.call("AgentService/CreateToken", extensions=["work", "pdf"])
        (folder / "new").write_text(token["text"])
        (folder / "new").replace(folder / "token")
        return token["id"]

    def waiting():
        return len(hub.call("AgentService/List").get("agents", []))
    first = renew()
    in_c = running.service("pdf", [f"--draco.address={hub.node.address}",
                                   f"--draco.token-file={folder}/token"])
    script = f'touch {folder}/began; until [ -e {folder}/go ]; do sleep 0.1; done'
    agent = processes.Server([f"{processes.BIN}/dctl", "agents", "run", "work", "--concurrency", "2",
                              "--endpoint", hub.node.address, "--token-file", f"{folder}/token",
                              "--", "sh", "-c", script], log=f"{folder}/log")
    try:
        under_way = hub.create(work)
        wait_for("a job and two agents", lambda: (folder / "began").exists() and waiting() == 2, every=0.1)
        renew()
        hub.call("AgentService/RevokeToken", id=first)
        later = hub.create(work)
        wait_for("the next job", lambda: hub.get(later)["status"] == "Processing" or not agent.alive(),
                 every=0.1)
        (folder / "go").touch()
        ended = [hub.get(e, waitMs=20000) for e in (under_way, later)]
        check(agent.alive() and [(e["status"], e["attempt"]) for e in ended] == [("Succeeded", 1)] * 2,
              f"dctl finishes its job and takes the next one {agent.tail(1)}")
        taken = hub.create(pdf)
        wait_for("the service to take a job", lambda: hub.get(taken).get("attempt"), every=0.1)
        check(in_c.alive(), "so does a service with draco.token-file")
    finally:
        (folder / "go").touch()
        agent.stop()


def public_key(running):
    path = f"{running.directory('key')}/public.pem"
    subprocess.run(f"openssl genpkey -algorithm ed25519 | openssl pkey -pubout -out '{path}'",
                   shell=True, check=True)
    return path


def a_row_that_loses_the_scope_is_reported(running):
    key = public_key(running)
    for row, wanted, state, reported in (("", 200, 0, True), ("inherit", 401, 0, False),
                                         ("access", 200, 0, False),
                                         ("is_public", 200, 0, False), ("inherit is_public", 200, 1, False)):
        node = running.service("rows_service", ["--service.identity.issuer=https://login.test",
                                                "--service.identity.audience=rows",
                                                f"--service.identity.jwks={key}"],
                               name=f"rows{len(row)}", env={"ROW": row})
        status, _, body = processes.http(node.url(f"/{SPEAK}"), b"{}", {"content-type": "application/json"})
        check(status == wanted and (status != 200 or f"state: {state}" in body.decode()),
              f"a row with '{row}' gives {status} {body}")
        status, _, body = processes.http(node.url("/readyz"))
        problem = json.loads(body).get("problems", {}).get("method_access", "")
        check(status == 200 and (SPEAK in problem) == reported == ("is_public" in node.tail(50)),
              f"the check and the log name the method: {reported}")


main(one_provider_serves_all, a_row_that_loses_the_scope_is_reported,
     keys_can_be_withdrawn_and_rights_narrowed,
     an_issuer_may_stand_for_many_tenants, an_issuer_of_many_tenants_needs_their_list,
     agents_take_a_renewed_token)
