#!/usr/bin/python3
"""Switching access rules on: for the shop after a dry run, and for clusters with TLS."""
import base64
import json
import re
import shlex
import shutil
import time
from pathlib import Path

import lib  # noqa: F401
from catalysts import SMALL
from certificates import Authority
from e2e import alone, check, client, grpc, main, processes, run, sd_pb, wait_for
from guarded import EVENTS, GROUPS, KV, Caller, batch
from registered import Registered

EXAMPLE = Path(processes.SOURCE, "examples/shop")
STRANGERS = "--service.network.operator_loopback=never"


class Operator:
    def __init__(self, endpoint, *credentials):
        self.endpoint, self.credentials = endpoint, credentials

    def tries(self, *words, **options):
        return run([f"{processes.BIN}/dctl", *self.credentials, *words],
                   env={"DRAFT_ENDPOINT": self.endpoint},
                   **options)

    def __call__(self, *words, **options):
        done = self.tries(*words, **options)
        if done.code != 0:
            raise processes.Failed(f"dctl {' '.join(words)}: {done.code} {done.err}")
        return done.out


# --- the shop -------------------------------------------------------------------------------------

class Shop:
    """Nobody is an operator by being on this machine. Each program has a token."""

    def __init__(self, running):
        self.running, self.folder = running, Path(running.directory("shop"))
        shutil.copytree(EXAMPLE / "deploy", self.folder / "deploy")
        self.cluster = running.cluster(1, [STRANGERS])
        self.dctl = Operator(self.cluster.endpoint, "--cluster-secret", self.cluster.secret)
        self.shared = [f"--service.entrypoint=http://{self.cluster.endpoint}",
                       "--brokers.catalyst.url=catalyst"]

    def spawn(self, program, *flags, token=True):
        path = self.folder / f"{program}.token"
        if token and not path.exists():
            path.write_text(self.dctl("access", "token", "create", program), encoding="ascii")
        # Draco and Drasi have roles and secrets of their own.
        own = [] if program in ("draco", "drasi") else [STRANGERS,
                                                        f"--raft.secret_file={self.cluster.secret}"]
        return self.running.add(processes.service(
            program, [*self.shared, *own, *[f"--service.token_file={path}"] * token, *flags])).spawn()

    def sells(self, catalog, orders, customer):
        def post(service, path, body):
            status, _, answer = processes.http(service.url(path), json.dumps(body).encode(),
                                               {"content-type": "application/json"}, 30)
            return json.loads(answer) if status == 200 else None
        product = {"sku": "tea", "name": "Tea", "price": {"currency": "EUR", "cents": 450}}
        wait_for("the catalog", lambda:
                 self.dctl.tries("call", "catalog/Put", "--endpoint", catalog.address, "-d",
                                                        json.dumps(product)).code == 0)
        order = wait_for("an order", lambda: post(orders, "/orders", {
            "customer": customer, "lines": [{"sku": "tea", "quantity": 2}]}), 60)
        wait_for("the invoice", lambda:
                 b"STATE_INVOICED" in processes.http(orders.url(f"/orders/{order['id']}"))[2], 60)
        wait_for("the query", lambda: customer in self.dctl("queries", "rows", "revenue"), 60)
        wait_for("the routes", lambda:
                 all(name in self.dctl("routes", "list") for name in ("/orders", "/products")))


def refusals_to_switch_on(shop):
    fuse = shop.spawn("fuse", f"--fuse.listener.port={processes.free_port()}", token=False).listening()
    wait_for("Fuse", lambda: fuse.ready() and " healthy" in shop.dctl("services", "list"))
    done = shop.dctl.tries("access", "enable")
    check(done.code == 1 and "has no name by which it could register" in done.err,
          "the rules stay off while they would shut Fuse out")
    fuse.stop()
    wait_for("Fuse to go", lambda: " healthy" not in shop.dctl("services", "list"))
    with client(shop.cluster.endpoint) as c:
        old = Registered(c, "catalyst", metadata=[sd_pb.Metadata(key="draft.group", value="catalyst")])
        done = shop.dctl.tries("access", "enable", "--dry-run")
        check(done.code == 1 and "older release" in done.err, "or while a Catalyst could not enforce them")
        old.leave()
    check(shop.dctl("access", "status") == "off\n", "they are off")


def the_shop_runs_with_the_commands_of_a_dry_run(running):
    shop = Shop(running)
    refusals_to_switch_on(shop)
    platform = [shop.spawn("catalyst"), shop.spawn("fuse", f"--fuse.listener.port={processes.free_port()}"),
                shop.spawn("draco"), shop.spawn("drasi")]
    wait_for("the platform", lambda: shop.dctl("services", "list").count(" healthy") == 4, 60)
    check("bound draft.fuse to token:fuse" in shop.dctl("access", "enable", "--dry-run"), "a dry run begins")
    wait_for("the dry run", lambda: all(p.listening().metric("chassis_access_rules") == 1 for p in platform))
    shop.dctl("streams", "create", "shop", "--take", "type=order.>", "--take", "type=invoice.>")
    shop.dctl("extensions", "publish", "-f", "deploy/invoice.yaml", cwd=shop.folder)
    shop.dctl("queries", "apply", "-f", "deploy/revenue.yaml", cwd=shop.folder)
    programs = {name: shop.spawn(name) for name in ("catalog", "billing", "orders", "renderer")}
    shop.sells(programs["catalog"].listening(), programs["orders"].listening(), "Ada")

    wanted = {("register", "orders"), ("call", "billing"), ("find", "catalog"), ("produce", "shop"),
              ("consume", "shop"), ("read", "billing/limit*"), ("write", "*")}

    def denied():
        return json.loads(shop.dctl("access", "denied", "-o", "json"))
    try:
        wait_for("the denials", lambda: wanted <= {(d["right"], d["pattern"]) for d in denied()})
    finally:
        print(shop.dctl("access", "denied"))
    check(not [d for d in denied() if re.search("anyone|:(catalyst|fuse|draco|drasi)$", d["caller"])],
          "the platform lacks nothing")

    def allow():
        commands = shop.dctl("access", "denied", "--commands").splitlines()
        for command in commands:
            shop.dctl(*shlex.split(command)[1:])
        return not commands
    wait_for("the last denial", allow, 60)
    shop.dctl("access", "enable")
    everybody = [*platform, *programs.values()]
    for program in (platform[1], programs["billing"], programs["orders"]):
        program.stop()
        program.spawn()
    wait_for("the rules", lambda: all(p.listening().metric("chassis_access_rules") == 2 for p in everybody))

    def sold():  # a denial of the dry run may have been under way
        allow()
        return all(p.ready() for p in everybody)
    wait_for("the programs", sold, 60)
    shop.sells(programs["catalog"], programs["orders"], "Grace")
    check(True, "the shop sells with the rules on")

    stranger = Operator(shop.cluster.endpoint, "--token-file", str(shop.folder / "orders.token"))
    done = stranger.tries("kv", "set", "billing/limit", "1")
    check(done.code == 1 and
          "caller 'token:orders' has no right 'write' on records 'billing/limit'" in done.err,
          "dctl presents a token, and is refused")
    done = shop.dctl.tries("access", "can", "service:drasi", "consume", "streams", "orders")
    check(done.code == 0 and "dead letters" in done.err, f"a yes on a stream names its limit: {done.err}")
    done = shop.dctl.tries("access", "can", "token:orders", "write", "records", "billing/limit")
    check(done.code == 1 and
          re.fullmatch(r"no: none of its roles \(orders, draft.clients\) has 'write' on records "
                       r"'billing/limit'\n", done.out), done.out.strip())


# --- clusters with TLS ----------------------------------------------------------------------------

def b64(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


class Issuer:
    def __init__(self, folder):
        self.folder = folder
        run(["openssl", "genpkey", "-algorithm", "ed25519", "-out", "key"], cwd=folder)
        run(["openssl", "pkey", "-in", "key", "-pubout", "-out", "public.pem"], cwd=folder)
        self.flags = [f"--service.identity.{key}"
                      for key in ("issuer=us", "audience=draft", f"jwks={folder}/public.pem")]

    def token(self, **claims):
        claims = {"aud": "draft", "iss": "us", "exp": int(time.time()) + 600, **claims}
        text = ".".join(b64(json.dumps(part).encode()) for part in ({"alg": "EdDSA"}, claims))
        (self.folder / "text").write_text(text)
        run(["openssl", "pkeyutl", "-sign", "-rawin", "-inkey", "key", "-in", "text", "-out", "signature"],
            cwd=self.folder)
        return f"{text}.{b64((self.folder / 'signature').read_bytes())}"


def admin(node, path):
    return processes.http(f"http://127.0.0.1:{node.ports['admin']}{path}")


def tls_cluster(running, program, flags):
    cluster = running.add(processes.Cluster(3, [*flags, STRANGERS, "--raft.scheme=https"], start=False))
    for node in cluster.nodes:
        node.program = program
        node.spawn()
    for node in cluster.nodes:
        wait_for(f"{program} {node.name}", lambda node=node: admin(node.listening(), "/readyz")[0] == 200, 60)
    return cluster


@alone("six nodes begin TLS at once, and each connection has two seconds for it")
def clusters_with_tls_keep_the_rules(running):
    """The certificates and keys are those of dctl machine."""
    folder = Path(running.directory("tls"))
    authority, issuer = Authority(folder), Issuer(folder)
    certificate, key = authority.issue("draft-machine", "IP:127.0.0.1")
    flags = [f"--service.network.tls.ca={authority.ca}", f"--service.network.tls.certificate={certificate}",
             f"--service.network.tls.key={key}", "--service.network.tls.client_required=true",
             "--service.network.peers=draft-machine", "--service.network.operators=operator", *issuer.flags]
    blueprint = tls_cluster(running, "blueprint", flags)
    entry = ",".join(f"https://{address}" for address in blueprint.addresses)
    catalyst = tls_cluster(running, "catalyst", [*flags, *SMALL, f"--service.entrypoint={entry}"])
    operator = Operator(blueprint.endpoint, *authority.client("operator"))

    def caller(name, token=None):
        files = [Path(path).read_bytes() for path in (authority.ca, *reversed(authority.issue(name)))]
        made = running.add(Caller(token, grpc.ssl_channel_credentials(*files)))
        made.headers.pop(0)
        return made
    orders, door = caller("orders"), caller("door")
    ann = caller("door", issuer.token(sub="ann", groups=["shop staff"]))
    forged = caller("door", issuer.token(sub="ann", groups=["shop staff"], aud="other"))
    wait_for("Catalyst", lambda: operator("services", "list").count(" healthy") == 3)
    for words in ("role grant orders produce,consume streams orders",
                  "role grant orders read records 'orders/*'",
                  "bind orders cert:orders 'group:shop staff'", "enable"):
        operator("access", *shlex.split(words))
    operator("streams", "create", "orders")
    operator("kv", "set", "orders/1", "x")
    wait_for("the rules", lambda:
             all(node.metric("chassis_access_rules_revision", "admin") for node in catalyst.nodes))

    get = b"\x0a\x08orders/1\x12\x36\x0a\x34type.googleapis.com/core.registry.key_value.v1.Value"
    for cluster, method, request in ((blueprint, f"{KV}/Get", get),
                                     (catalyst, f"{EVENTS}/Publish", batch("orders", "1"))):
        for node in cluster.nodes:
            codes = [c.call(node, method, request)[0] for c in (orders, ann, door, forged)]
            check(codes == ["OK", "OK", "PERMISSION_DENIED", "UNAUTHENTICATED"],
                  f"{node.program} {node.name}: certificate, group, stranger, token for others: {codes}")
    streams = [orders.open(node, f"{EVENTS}/Subscribe", {"stream": "orders", "start": {"earliest": True}},
                           True).until()
               for node in catalyst.nodes]
    operator("access", "unbind", "orders", "cert:orders")
    check([stream.end()[0] for stream in streams] == ["PERMISSION_DENIED"] * 3,
          "streams end, also relayed ones")
    check(all(orders.call(node, f"{KV}/Get", get)[0] == "PERMISSION_DENIED" for node in blueprint.nodes),
          "every node of Blueprint refuses at once")
    wait_for("the denials", lambda:
             re.search(r"cert:door +produce +streams +orders", operator("access", "denied")))

    def change(*words):
        operator("access", *words)
        revision = json.loads(operator("call", "AccessService/GetRules", "-o", "json"))["revision"]
        wait_for("the last rules", lambda:
                 all(node.metric("chassis_access_rules_revision", "admin") == int(revision)
                     for node in catalyst.nodes))
    change("bind", "operator", "cert:door")
    idle = {"stream": "orders", "waitMs": 30000, "create": {"filters": [{"sql": "FALSE"}]}}
    pulls = [door.open(node, f"{GROUPS}/Pull", {**idle, "group": node.name}) for node in catalyst.nodes]
    streams = [door.open(node, f"{EVENTS}/Tail", {"stream": "orders"}).until() for node in catalyst.nodes]
    change("unbind", "operator", "cert:door")
    check([pull.end()[0] for pull in pulls] == ["PERMISSION_DENIED"] * 3 and
          {stream.end()[0] for stream in streams} <= {"PERMISSION_DENIED", "UNAVAILABLE"},
          "the calls of a former operator end, also relayed ones")

    restarted, damaged = catalyst.nodes[:2]
    saved, in_the_way = Path(restarted.data, "access-rules"), Path(restarted.data, "access-rules.new")
    wait_for("the end of the last save", lambda: run(["mkdir", str(in_the_way)]).code == 0)
    change("bind", "orders", "cert:other")
    wait_for("the failed save", lambda: b"cannot be kept for a restart" in admin(restarted, "/readyz")[2])
    check(saved.stat().st_size == 0, "if new rules cannot be saved, a restart does not find the former ones")
    in_the_way.rmdir()
    wait_for("another save", lambda: saved.stat().st_size != 0)

    for node in (restarted, damaged):
        node.stop()
    for node in blueprint.nodes:
        node.kill()
    Path(damaged.data, "access-rules").write_bytes(b"\0" * 8)
    for node in (restarted, damaged):
        node.spawn()
    publish = (f"{EVENTS}/Publish", batch("orders", "2"))
    wait_for("the damaged file", lambda:
             b"only operators are served" in admin(damaged.listening(), "/readyz")[2])
    # A new channel, because an older one may answer UNAVAILABLE itself while it waits to reconnect.
    answer = caller("door", issuer.token(sub="ann", groups=["shop staff"])).call(damaged, *publish)
    check(answer == ("UNAVAILABLE", "this process has not read the access rules yet: try again"),
          f"a node with a damaged file serves only operators: {answer}")
    damaged.kill()
    wait_for("a restarted node", lambda: ann.call(restarted.listening(), *publish)[0] == "OK", 60)
    wait_for("/readyz", lambda: b"the last rules stay in use" in admin(restarted, "/readyz")[2])
    check(orders.call(restarted, *publish)[0] == "PERMISSION_DENIED",
          "without Blueprint a restarted node has the last rules, and says so")

    for node in blueprint.nodes:
        node.spawn()
    wait_for("all nodes", lambda: all(admin(n.listening(), "/readyz")[0] == 200 for n in blueprint.nodes), 60)
    wait_for("Blueprint", lambda: orders.call(blueprint.nodes[0].listening(), f"{KV}/Get", get)[0] ==
             "PERMISSION_DENIED", 60)
    operator("access", "disable")
    wait_for("the end of the rules", lambda: not saved.exists())
    check(ann.call(restarted, *publish)[0] == "UNAUTHENTICATED" and
          door.call(blueprint.nodes[1], f"{KV}/Get", get)[0] == "OK", "switched off, the classes alone count")


main(the_shop_runs_with_the_commands_of_a_dry_run, clusters_with_tls_keep_the_rules)
