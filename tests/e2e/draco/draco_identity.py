#!/usr/bin/python3
"""Who may do what in Draco: agent tokens, OIDC, certificates, tenants, proxies, and signing keys."""
import base64
import json
import os
import shutil
import struct
import subprocess
import sys
import time
import urllib.request

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from certificates import authority  # noqa: E402
from draco import API, Hub, Refused, make_key, put, refuses, start_cluster, start_one  # noqa: E402
from e2e import check, dctl, main, processes, run, wait_for  # noqa: E402
from e2e import client as grpc_client  # noqa: E402
from registered import Registered  # noqa: E402
from rest import body_of, fails, request_for, rest  # noqa: E402

SEARCH = "/catalog/search?q=x"
PROXIED = {"forwarded": "for=_hidden"}


class Issuer:
    """clients/issuer.mjs"""

    def __init__(self):
        self.process = subprocess.Popen([f"{processes.SOURCE}/tests/e2e/clients/run.sh", "issuer.mjs"],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.url = self.process.stdout.readline().strip()
        self.flags = [f"--draco.identity.issuer={self.url}", "--draco.identity.audience=hub"]

    def ask(self, command, **argument):
        print(json.dumps([command, argument]), file=self.process.stdin, flush=True)
        return json.loads(self.process.stdout.readline())

    def token(self, kid="RS256", **claims):
        return self.ask("token", kid=kid, claims={"aud": "hub", "tid": "acme", "sub": "ann", **claims})

    def remove(self):
        self.process.stdin.close()
        self.process.wait()


def bearer(hub, token):
    return Hub(hub.node, {"authorization": f"Bearer {token}"})


def new_token(hub, name="pdf", **fields):
    return hub.call("AgentService/CreateToken", extensions=[name], **fields)


def in_seconds(seconds):
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + seconds))


def refusal(call):
    try:
        call()
        return ""
    except Refused as error:
        return error.message


def agent_tokens_expire_and_can_be_revoked(running):
    hub, jose = start_one(running), running.add(Issuer())
    pdf, other = hub.publish("pdf"), hub.publish("other")
    brief = bearer(hub, new_token(hub, expires=in_seconds(4))["text"])
    token = new_token(hub)
    claims = jose.ask("verifyToken", token=token["text"], url=hub.node.url("/keys"))
    check(claims["extensions"] == [pdf["id"]] and round((claims["exp"] - claims["iat"]) / 86400) == 90,
          "jose verifies it with /keys")
    agent, execution = bearer(hub, token["text"]), hub.create(pdf)
    check(Hub(hub.node, agent.headers | PROXIED).take(pdf, waitMs=20000), "it works through a proxy")
    refuses(lambda: agent.take(other), "PERMISSION_DENIED", "may not run", "another extension")
    refuses(lambda: agent.get(execution), "PERMISSION_DENIED", "'client'", "reading an execution")
    refuses(lambda: agent.call("ExtensionService/Get", id="other"), "PERMISSION_DENIED", "'client'",
            "reading another extension")
    refuses(lambda: new_token(agent), "PERMISSION_DENIED", "'publisher'", "making a token")
    head, _, signature = token["text"].split(".")
    changed = bearer(hub, f"{head}.{new_token(hub, 'other')['text'].split('.')[1]}.{signature}")
    refuses(lambda: changed.take(other), "UNAUTHENTICATED", "signature", "changed claims")
    fails(rest(bearer(hub, jose.token()), "GET", SEARCH), 401, "issuer is not set", "a foreign token")
    listed = hub.call("AgentService/ListTokens")["tokens"]
    check({**listed[1], "text": token["text"]} == token and "text" not in listed[1], "listed without text")
    hub.call("AgentService/RevokeToken", id=token["id"])
    refuses(lambda: agent.take(pdf), "UNAUTHENTICATED", "revoked", "a revoked token")
    wait_for("the expiry", lambda: "expired" in refusal(lambda: brief.take(pdf)), every=0.1)
    check(hub.call("AgentService/ListTokens")["tokens"] == listed[:1], "neither is listed any more")
    for seconds in (-5, 400 * 86400):
        refuses(lambda: new_token(hub, expires=in_seconds(seconds)), "INVALID_ARGUMENT", "a year", "expiry")


def a_token_can_be_revoked_on_a_disk_that_is_nearly_full(running):
    hub = start_one(running)
    pdf, token = hub.publish("pdf"), new_token(hub)
    hub.node.stop()
    hub.node.flags.append("--raft.reserve=1024GiB")
    hub.node.start()
    wait_for("that no token is made", lambda: "raft.reserve" in refusal(lambda: new_token(hub)), 120, 0.1)
    hub.call("AgentService/RevokeToken", id=token["id"])
    refuses(lambda: bearer(hub, token["text"]).take(pdf), "UNAUTHENTICATED", "revoked", "a revoked token")


def logs_schedules_limits_and_filters_keep_to_their_tenant(running):
    issuer = running.add(Issuer())
    hub = start_one(running, issuer.flags)
    owner, ann, boss = (bearer(hub, issuer.token(tid=tid, roles=role))
                        for tid, role in (("maker", "publisher"), ("acme", "publisher"), ("top", "operator")))
    closed, shared = owner.publish("closed"), owner.publish("shared", {"shareLogs": True})
    hers, open_one, his = ann.create(closed), ann.create(shared), owner.create(closed)
    refuses(lambda: ann.on("GetLog", hers), "PERMISSION_DENIED", "shareLogs",
            "the log of another's extension")
    for caller, execution in ((ann, open_one), (owner, his), (boss, hers)):
        check(caller.on("GetLog", execution) == {}, "a shared log, one's own, and any for an operator")
    for method in ("GetLog", "Inspect", "Promote"):
        refuses(lambda: owner.on(method, hers), "NOT_FOUND", "E110", f"{method} in another tenant")
    check(owner.call("ExecutionService/ChangeMany", action="Cancel", all=True)
          == {"executionIds": [his["executionId"]]}, "a filter finds only one's own")
    ann.call("ScheduleService/Create", name="s", when="@yearly", request={"extensionId": closed["id"]})
    for method in ("Get", "Pause", "Resume", "Trigger", "Delete"):
        refuses(lambda: owner.call(f"ScheduleService/{method}", name="s"), "NOT_FOUND", "maker", method)
        refuses(lambda: owner.call(f"ScheduleService/{method}", name="s", tenant="acme"), "PERMISSION_DENIED",
                "operator", method)
    check(owner.call("ScheduleService/List") == owner.call("ScheduleService/List", pageToken="acme/") == {},
          "List")
    check(boss.call("ScheduleService/Trigger", name="s", tenant="acme")["executor"]
          == {"userId": "ann", "tenantId": "acme"}, "an execution belongs to the schedule's author")
    for scope in ({"tenant": "acme"}, {"extension": closed["id"]}):
        refuses(lambda: ann.call("LimitService/Set", **scope, paused=True), "PERMISSION_DENIED", [],
                str(scope))
    owner.call("LimitService/Set", extension="closed", paused=True)
    boss.call("LimitService/Set", tenant="*", maxRunning=3)
    own, = ann.call("LimitService/List")["limits"]
    check((own["tenant"], own["maxRunning"], own["usage"]["queued"]) == ("acme", 3, "3"),
          f"her limits: {own}")
    check([len(caller.call("LimitService/List")["limits"]) for caller in (owner, boss)] == [3, 5],
          "and theirs")
    agent = bearer(hub, new_token(owner, "closed")["text"])
    for method in ("ScheduleService/List", "LimitService/List", "ExecutionService/ChangeMany"):
        refuses(lambda: agent.call(method), "PERMISSION_DENIED", "'client'", f"{method} for an agent")


def a_direct_job_is_signed_and_has_no_report_key(running):
    issuer = running.add(Issuer())
    hub = start_one(running, issuer.flags)
    publisher, client = bearer(hub, issuer.token(roles="publisher")), bearer(hub, issuer.token())
    pdf = publisher.publish("pdf", {
        "executionModel": "http-json/sync/v1", "executionMode": "Direct", "extensionSettings": {"a": "b"},
        "directExecutionTokenDuration": "00:10:00"}, outputObjects=[{"name": "pdf"}])
    publisher.publish("other")
    job = body_of(rest(client, "POST", "/execution", request_for(pdf), {
        "host": f"localhost:{hub.node.ports['http']}", "x-forwarded-proto": "https"}))
    check(job["getExecutionStatusUrl"] == hub.node.url(f"/execution/{job['executionId']}/status"),
          "the client does not choose where the extension reports")
    check("putExecutionStatusUrl" not in job, "there is no status URL without a signature")
    check("statusUpdateKey" not in job and job["executionParameters"] == {"a": "b"}, "no report key")
    key, = body_of(rest(hub, "GET", "/keys"))["keys"]
    fields = ("executionId", "extensionId", "extensionVersionId", "executionModel", "executionProfile",
              "objectProvider", "getExecutionStatusUrl")
    signed = "|".join([*(job[f] for f in fields), job["expirationDateTimeUtc"][:19]])
    output = job["outputObjects"]["pdf"]["accessor"]
    check([issuer.ask("verifyText", key=key, text=text, signature=signature) for text, signature in (
        (signed, job["signature"]), (output["url"], output["urlSignature"]), ("x", job["signature"]))]
        == [True, True, False], "job and URL verify with the public key")
    for who, caller, status in (("nobody", hub, 401), ("the client", client, 403),
                                ("another agent", bearer(hub, new_token(publisher, "other")["text"]), 403),
                                ("its agent", bearer(hub, new_token(publisher)["text"]), 200)):
        check(client.get(job)["status"] == "DirectExecutionTokenProvided" and status == rest(
            caller, "PUT", job["getExecutionStatusUrl"], {"status": "Succeeded"}).status, f"{who}: {status}")
    check(client.get(job)["status"] == "Succeeded", "the agent's report counts")


def tokens_of_an_issuer(running):
    issuer = running.add(Issuer())
    hub = start_one(running, [*issuer.flags, "--draco.identity.roles-claim=realm.roles"])

    def search(token):
        return rest(bearer(hub, token), "GET", SEARCH)
    check(search(issuer.token(aud=["x", "hub"])).status == 200, "the keys are found by discovery")
    answer = rest(hub, "GET", SEARCH)
    check(answer.status == 401 and "Bearer" in answer.headers["www-authenticate"], "loopback is not enough")
    backup = (hub.node.address, "cluster", "backup", f"{hub.node.directory}/backup")
    check("class operator" in dctl(*backup).err, "nor for a backup")
    done = dctl(*backup, "--cluster-secret", f"{hub.node.data}/cluster-secret")
    check(done.code == 0, f"but the cluster's secret is {done.err}")
    for claims, word in (({"iss": issuer.url + "/"}, "'iss'"), ({"iss": "draco"}, "not known"),
                         ({"aud": "x hub"}, "'aud'"), ({"aud": None}, "'aud'"), ({"tid": "a/b"}, "'tid'"),
                         ({"tid": ""}, "'tid'"), ({"tid": None}, "tenant-claim"), ({"sub": ""}, "'sub'"),
                         ({"exp": time.time() - 90}, "expired"), ({"exp": None}, "'exp'"),
                         ({"nbf": time.time() + 900}, "not valid yet")):
        fails(search(issuer.token(**claims)), 401, word, str(claims))
    fails(search(issuer.token(realm={"roles": ["agent"]})), 403, "'client'", "a nested role")
    refuses(lambda: bearer(hub, issuer.token(realm={"roles": "tour operator"})).call("AgentService/List"),
            "PERMISSION_DENIED", "'operator'", "a role with a space")
    for alg in [issuer.ask("key", alg=alg) for alg in ("ES256", "EdDSA")]:
        token = issuer.token(alg)
        check(wait_for("the new key", lambda: {search(token).status} - {503}, every=0.1) == {200},
              "a token of a new key never gets 401")
        forged = issuer.token(alg, sub="bob").rpartition(".")[0] + "." + token.rpartition(".")[2]
        fails(search(forged), 401, "signature", f"{alg} is accepted, but not with other claims")
    file = running.directory("jwks") + "/jwks.json"
    keys, token = json.loads(processes.http(f"{issuer.url}/jwks")[2])["keys"], issuer.token(sub="late")
    without_tenant = issuer.token("ES256", tid=None)
    issuer.remove()
    check(search(token).status == 200, "known keys outlive the issuer")
    hub.node.stop()
    hub.node.start()
    fails(search(token), 503, "not known yet", "after a start without the issuer")
    hub.node.stop()
    hub.node.flags += [f"--draco.identity.jwks={file}", "--draco.identity.tenant-claim="]
    for kept, status in ((keys, 200), ([k for k in keys if k["kid"] != "RS256"], 401)):
        with open(file, "w", encoding="utf-16") as f:
            json.dump({"keys": kept}, f)
        if not hub.node.alive():
            hub.node.start()
        wait_for(f"status {status} with a file of keys", lambda: search(token).status == status, every=0.1)
    check(search(without_tenant).status == 200, "the claim of the tenant can be switched off")
    half = running.add(processes.service("draco", issuer.flags[:1]))
    check("draco.identity.audience" in run(half.argv()).err, "it does not start without an audience")


def watched(hub):
    """The executions of each message of a Watch."""
    request = urllib.request.Request(hub.node.url(f"{API}.ExecutionService/Watch"), b"\0\0\0\0\2{}",
                                     {"content-type": "application/connect+json", **hub.headers})
    with urllib.request.urlopen(request, timeout=30) as stream:
        while True:
            yield from json.loads(stream.read(struct.unpack(">BI", stream.read(5))[1])).get("executions", [])


def tenants_do_not_see_each_other(running):
    issuer = running.add(Issuer())
    hub = start_one(running, [*issuer.flags, f"--draco.identity.jwks={issuer.url}/jwks"])
    acme, beta = (bearer(hub, issuer.token(tid=t, sub=t, roles=["publisher"])) for t in ("acme", "beta"))
    pdf = acme.publish("pdf", {"extensionSettings": {"key": "s3cret"}}, inputObjects=[{"name": "in"}])
    hidden, own = acme.create(pdf, idempotencyKey="k"), beta.create(pdf, idempotencyKey="k")
    check(hidden["executor"] == {"userId": "acme", "tenantId": "acme"}, "the token names the executor")
    for tenant, code in ("acme", "PERMISSION_DENIED"), ("a/b", "INVALID_ARGUMENT"):
        refuses(Hub(hub.node, {**beta.headers, "draco-tenant": tenant}).executions, code, "",
                "only an operator acts for another tenant")
    for target in (hidden, {"executionId": hidden["executionId"].replace("_acme_", "_beta_")}):
        for method in ("Get", "Continue", "Cancel", "Retry", "List"):
            refuses(lambda: beta.on(method, target), "NOT_FOUND", "E110", method)
        fails(rest(beta, "GET", f"/execution/{target['executionId']}/status"), 404, "E110", "REST")
        url = json.loads(own["inputObjects"]["in"]["toUpload"])["url"]
        check(rest(beta, "PUT", url.replace(own["executionId"], target["executionId"]), b"x").status == 403,
              "a signed URL does not lead there")
    check([e["executionId"] for e in beta.executions()] == [own["executionId"]], "List")
    stream = watched(beta)
    seen = [next(stream)]
    acme.on("Cancel", hidden)
    beta.on("Cancel", own)
    while seen[-1]["status"] != "Canceled":
        seen.append(next(stream))
    check({e["executionId"] for e in seen} == {own["executionId"]}, "Watch")
    stream.close()
    check(len(bearer(hub, issuer.token(roles=["operator"])).executions()) == 2, "an operator sees both")
    check("s3cret" not in str(beta.call("ExtensionService/Get", id="pdf")), "settings are the owner's")
    token = new_token(acme)
    for call in (lambda: beta.call("ExtensionService/Publish", id=pdf["id"], name="mine"),
                 lambda: beta.call("ExtensionService/Remove", id=pdf["id"]), lambda: new_token(beta)):
        refuses(call, "PERMISSION_DENIED", "another tenant", "so is the extension")
    services = f"/extensions/{pdf['id']}/versions/{pdf['versions'][0]['id']}/services"
    for method, path in (("GET", services), ("POST", services), ("DELETE", f"{services}/a")):
        fails(rest(beta, method, path, {"name": "a"}), 403, "another tenant", method)
    refuses(lambda: beta.call("AgentService/RevokeToken", id=token["id"]), "NOT_FOUND", "token", "its token")
    check(beta.call("AgentService/ListTokens") == {}, "which is not listed")
    refuses(lambda: beta.take(pdf), "PERMISSION_DENIED", "may not run", "taking its work")
    acme.call("ExtensionService/Publish", name="pdf", agents=["", "beta", "acme/beta", "beta/", "beta/bet"])
    refuses(lambda: beta.take(pdf), "PERMISSION_DENIED", "may not run", "a process or user of the same name")
    refuses(lambda: bearer(hub, issuer.token(sub="acme/beta")).take(pdf), "PERMISSION_DENIED",
            "'acme/acme/beta' may not run", "a user whose name has a slash")
    acme.call("ExtensionService/Publish", name="pdf", agents=["beta/beta"])
    check(beta.take(pdf) == [], "until the owner names that user")
    check(beta.publish("pdf")["id"] != pdf["id"] and new_token(acme)["extensions"] == [pdf["id"]]
          and bearer(hub, token["text"]).take({"id": "pdf"}) == [], "the same name disturbs nobody")
    acme.call("ExtensionService/Publish", name="pdf", agents=["acme/acme"])
    beta.create(beta.call("ExtensionService/Publish", name="pdf", agents=["acme/acme"]))
    for step in ("while both are active", "after the removal"):
        check(acme.take({"id": "pdf"}) == []
              and acme.call("ExtensionService/Get", id="pdf")["id"] == pdf["id"],
              f"the name leads to the own extension {step}")
        acme.call("ExtensionService/Remove", id=pdf["id"])
    refuses(lambda: bearer(hub, issuer.token()).publish("x"), "PERMISSION_DENIED", "'publisher'", "a client")


def proxies_and_foreign_pages_are_not_local(running):
    hub = start_one(running, ["--service.network.origins=https://friend.example"])
    port, directory = processes.free_port(), running.directory("haproxy")
    with open(f"{directory}/config", "w", encoding="ascii") as f:
        f.write(f"global\n maxconn 20\nlisten draco\n mode http\n option forwardfor\n bind 127.0.0.1:{port}\n"
                f" server draco 127.0.0.1:{hub.node.ports['http']}\n")
    proxy = processes.Server([shutil.which("haproxy") or "/usr/sbin/haproxy", "-db", "-f", "config"],
                             cwd=directory, log=f"{directory}/log")
    wait_for("HAProxy", lambda: rest(hub, "GET", f"http://127.0.0.1:{port}/keys").status == 200)
    fails(rest(hub, "GET", f"http://127.0.0.1:{port}{SEARCH}"), 401, "credential", "through HAProxy")
    proxy.stop()
    for origin, status in (("https://other.example", 403), ("null", 403), (f"http://127.0.0.1:{port}", 403),
                           (hub.node.url(""), 201), ("https://friend.example", 201)):
        headers = {"origin": origin, "content-type": "text/plain"}
        check(rest(hub, "POST", "/extensions", {"name": "x"}, headers).status == status, origin)
    refuses(lambda: Hub(hub.node, {"origin": "null"}).publish("x"), "PERMISSION_DENIED", "origins", "an RPC")
    check(body_of(rest(hub, "GET", SEARCH, None, {"origin": "null"}))["totalResults"] == 2, "GET is allowed")


def processes_and_certificates_are_agents_by_name(running):
    blueprint, tls = running.service("blueprint"), running.directory("tls")
    cluster = start_cluster(running, 1, ["--service.network.operator_loopback=never",
                                         f"--service.entrypoint=http://{blueprint.address}"], start=False)
    hub = Hub(cluster.nodes[0].start())

    def call(method, request, *flags):
        return dctl(hub.node.address, "call", f"{API[1:]}.{method}", "-d", json.dumps(request), *flags)
    fails(rest(hub, "GET", SEARCH), 401, "credential", "loopback is switched off")
    for extension in ({"name": "pdf", "agents": ["stranger"]}, {"name": "other"}):
        done = call("ExtensionService/Publish", extension, f"--cluster-secret={cluster.secret}")
        check(done.code == 0, f"the cluster secret makes an operator {done.err}")
    with grpc_client(blueprint.address) as registry:
        process = Registered(registry, "stranger", hub.node.address)
        agent = bearer(hub, process.token)
        wait_for("Blueprint's keys", lambda: not refusal(lambda: agent.take({"id": "pdf"})), every=0.1)
        refuses(lambda: agent.take({"id": "other"}), "PERMISSION_DENIED", "stranger", "a process elsewhere")
        refuses(lambda: Hub(hub.node, agent.headers | PROXIED).take({"id": "pdf"}), "UNAUTHENTICATED",
                "this machine", "a process behind a proxy")
        process.leave()
    hub.node.stop()
    authority(tls)
    hub.node.flags[-2:] = [f"--service.network.{flag}" for flag in (
        f"tls.certificate={tls}/server.pem", f"tls.key={tls}/server.key", f"tls.ca={tls}/ca.pem",
        "tls.client_required=true", "operators=operator")]
    hub.node.spawn().listening()
    for name, extension, allowed in (("operator", "other", True), ("stranger", "pdf", True),
                                     ("stranger", "other", False)):
        done = call("AgentService/Take", {"agent": "a", "extensions": [extension]}, f"--ca={tls}/ca.pem",
                    f"--cert={tls}/{name}.pem", f"--key={tls}/{name}.key")
        check(done.code == 0 if allowed else "may not run" in done.err, f"{name} for {extension} {done.err}")
    for method, request in (("ExtensionService/Get", {"id": "other"}), ("ExecutionService/Create", {})):
        refused, listed = (call(method, request, f"--ca={tls}/ca.pem", f"--cert={tls}/{name}.pem",
                                f"--key={tls}/{name}.key").err for name in ("stranger", "operator"))
        check("role 'client'" in refused and "service.network.operators" in refused, refused)
        check("role" not in listed, f"that advice holds {listed}")


def instances_agree_on_a_key(running):
    cluster, spare = start_cluster(running, start=False), running.directory("spare")
    a, b, c = hubs = [Hub(node) for node in cluster.nodes]
    make_key(spare, "k1")
    make_key(spare, "k2")

    def give(hub, name):
        for ending in ("pem", "secret"):
            shutil.copy(f"{spare}/{name}.{ending}", f"{spare}/{hub.node.name}")
        wait_for("the key", lambda: name in [k["kid"] for k in body_of(rest(hub, "GET", "/keys"))["keys"]])

    def signer(hub):
        return json.loads(base64.urlsafe_b64decode(new_token(hub)["text"].split(".")[0] + "=="))["kid"]
    make_key(f"{spare}/c", "k1")
    for hub in hubs:
        hub.node.flags[-1] = f"--draco.keys={spare}/{hub.node.name}"
        hub.node.spawn().listening()
    wait_for("a leader", cluster.leader)
    pdf = a.publish("pdf")
    check(not any(hub.node.ready() for hub in hubs), "without a common key none is ready")
    give(a, "k1")
    give(b, "k1")
    wait_for("readiness", lambda: a.node.ready() and b.node.ready())
    check(not c.node.ready(), "nor is one whose key only has the same name")
    give(c, "k1")
    c.node.wait_ready()
    c.publish("after its keys were stored")
    give(a, "k2")
    give(b, "k2")
    old, revoked = bearer(c, new_token(a)["text"]), new_token(a)
    check(old.take(pdf) == [] and signer(a) == signer(b) == "k1", "a new key waits for all instances")
    give(c, "k2")
    wait_for("the change of keys", lambda: {signer(hub) for hub in hubs} == {"k2"}, every=0.2)
    b.call("AgentService/RevokeToken", id=revoked["id"])
    c.get(c.create(pdf))
    refuses(lambda: bearer(c, revoked["text"]).take(pdf), "UNAUTHENTICATED", "revoked", "revoked elsewhere")
    check(old.take(pdf, waitMs=20000), "the old key still verifies")
    os.unlink(f"{spare}/c/k1.secret")
    wait_for("the end of its tokens", lambda: "not known" in refusal(lambda: old.take(pdf)), every=0.1)
    check([hub.node.stop() for hub in hubs] == [0, 0, 0], "all stop cleanly")


def each_tenant_has_its_store(running):
    issuer = running.add(Issuer())
    homes = {tenant: running.directory(tenant) for tenant in ("acme", "globex")}
    rules = ",".join(f"tenant={tenant} store={tenant}" for tenant in homes)
    hub = start_one(running, [*issuer.flags, f"--draco.objects.rules={rules}",
                              *(f"--draco.stores.{name}.directory={at}" for name, at in homes.items())])
    homes["other"] = f"{hub.node.data}/objects"
    publisher = bearer(hub, issuer.token(roles=["publisher"]))
    wait_for("the issuer's keys", lambda: not refusal(publisher.executions))
    pdf = publisher.publish("pdf", inputObjects=[{"name": "in"}])
    for tenant in homes:
        made = bearer(hub, issuer.token(tid=tenant)).create(pdf)
        put(made["inputObjects"]["in"]["toUpload"])
        check([name for name, at in homes.items() if os.path.exists(f"{at}/{made['executionId']}/input/in")]
              == [tenant], f"the tenant of the caller decides, not that of the publisher: {tenant}")


main(each_tenant_has_its_store, logs_schedules_limits_and_filters_keep_to_their_tenant,
     agent_tokens_expire_and_can_be_revoked, a_direct_job_is_signed_and_has_no_report_key,
     a_token_can_be_revoked_on_a_disk_that_is_nearly_full,
     tokens_of_an_issuer, tenants_do_not_see_each_other, proxies_and_foreign_pages_are_not_local,
     processes_and_certificates_are_agents_by_name, instances_agree_on_a_key)
