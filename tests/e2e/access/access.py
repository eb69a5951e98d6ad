#!/usr/bin/python3
"""Access rules: every method, every right, and every way to a record."""
import json
import re
import time
from pathlib import Path

import lib  # noqa: F401
from e2e import SPEAK, VALUE, check, client, dctl, kv_pb, main, note, processes, sd_pb, wait_for
from guarded import (ACTORS, ADS, DEAD, EVENTS, GROUPS, KV, NETWORKING, OUTSIDE, REFUSED, ROUTING, SD,
                     STREAMS, Caller, Platform, batch, event, route)
from registered import Registered
from resolver import Dig

HISTORY = "draft.registry.v1.HistoryService"
ROUTE_KIND = "type.googleapis.com/core.control_plane.networking.v1.Route"
RULES_KIND = "type.googleapis.com/draft.access.v1.Rules"
CLUSTERS = "type.googleapis.com/envoy.config.cluster.v3.Cluster"


def field(number, text):
    return bytes([number << 3 | 2, len(text)]) + text.encode()


def typed(kind=VALUE):
    """An Any that names a kind, in a request's field."""
    return field(1, kind)


def nested(number, message):
    return bytes([number << 3 | 2, len(message)]) + message


def record(key, text=None):
    """A request of Get, Set or Delete."""
    return field(1, key) + nested(2, typed() + (nested(2, field(1, text)) if text else b""))


def message(pb, kind_field, kind=VALUE, **fields):
    made = pb(**fields)
    getattr(made, kind_field).type_url = kind
    return made.SerializeToString()


def listing(prefix, kind=VALUE):
    return message(kv_pb.ListRequest, "value", kind, key_prefix=prefix)


def watch(prefix, **more):
    return message(kv_pb.WatchRequest, "kind", key_prefix=prefix, progress_ms=100, **more)


def query():
    return message(kv_pb.Statement, "kind", operation="SELECT", is_all=True)


def txn_get(key):
    return nested(2, nested(3, record(key)))


def versions(key):
    return field(1, VALUE) + field(2, key)


def template(**attributes):
    return {"message": {"attributes": {k: {"ceString": v} for k, v in attributes.items()}}}


# --- every method ---------------------------------------------------------------------------------

# Anybody may call these. Enter and those of a process or an execution demand a credential of their own.
PUBLIC = re.compile(r"grpc\.(health|reflection)\..*|draft\.cluster\.v1\.ClusterService/(Status|Watch|Enter)"
                    r"|core\.consensus\.raft\.v1\.RaftService/Stats|draft\.access\.v1\.AccessService/GetMode"
                    r"|draft\.certificates\.v1\.CertificateService/GetRevocations"
                    rf"|{SD}/(Synchronize|Report|Finalize)"
                    r"|draft\.extensions\.v1\.ExecutionService/Report"
                    r"|drasi\.v1\.SourceService/(HealthCheck|RequestBootstrap)")
# And every registered process these.
OF_PROCESSES = re.compile(rf"draft\.access\.v1\.AccessService/(ReportDenials|ExchangeToken)"
                          rf"|{ROUTING}/AwaitWithdrawn"
                          r"|(draft\.(extensions|queries)|drasi)\..*")
# They answer without what the caller may not see. All of that is named "hidden".
FILTERED = {f"{SD}/Query": {}, f"{HISTORY}/Changes": b"", f"{HISTORY}/Kinds": b"", f"{STREAMS}/List": {},
            f"{GROUPS}/List": {}, f"{DEAD}/List": {}, f"{NETWORKING}/ListRoutes": {},
            f"{ROUTING}/ListCertificates": {}}
# Valid requests, for methods that would refuse an empty one for another reason.
SAMPLES = {
    f"{KV}/Set": record("hidden", "x"), f"{KV}/Get": record("hidden"), f"{KV}/Delete": record("hidden"),
    f"{KV}/List": listing(""), f"{KV}/Watch": watch(""), f"{KV}/Query": query(),
    f"{KV}/Txn": txn_get("hidden"),
    f"{KV}/DeletePrefix": kv_pb.DeletePrefixRequest(kind={"type_url": VALUE}).SerializeToString(),
    f"{HISTORY}/Versions": versions("hidden"),
    f"{SD}/Initialize": {"name": "hidden", "nonce": "0123456789abcdef"},
    f"{SD}/Watch": {"filter": {"name": "hidden"}},
    f"{EVENTS}/Publish": batch("hidden", "1"), f"{EVENTS}/PublishStream": batch("hidden", "1"),
    f"{ACTORS}.Producer/Produce": {"message": event("1")},
    f"{ACTORS}.Consumer/Consume": template(stream="hidden"),
    **{f"{STREAMS}/{name}": {"config": {"name": "hidden"}} for name in ("Create", "Update")},
    **{f"{GROUPS}/{name}": {"config": {"name": "g", "stream": "hidden"}} for name in ("Create", "Update")},
    **{f"{ROUTING}/{name}": {"name": "hidden"} for name in ("GetRoute", "History", "Diff", "Rollback")},
    f"{NETWORKING}/DeleteRoute": {"name": "hidden"}, f"{ROUTING}/Explain": {"path": "/"},
    f"{ROUTING}/RenewCertificate": {"host": "hidden.test"},
}
SAMPLE_PATHS = {"/events": "/events/hidden", "/sources": "/sources/hidden/events"}
FILTERED_ROUTES = {"/prometheus/targets"}
PUBLIC_ROUTES = re.compile(r"GET /(ui|v1/ui|favicon.ico|keys)?"  # and those that only say 404 or 405:
                           r"|(GET|PUT|DELETE) /([eE]xecution|v1)")


def methods_of(service):
    names = dctl(service.address, "call", "--list", "-o", "json").json()
    names = [name if isinstance(name, str) else next(iter(name.values())) for name in names]
    page = processes.http(service.url("/metrics"))[2].decode()
    served = re.findall(r'^draft_rpc_server_seconds_count\{method="([^"]+)"', page, re.M)
    methods = [path[1:] for path in served if path[1:].split("/")[0] in names]
    check({m.split("/")[0] for m in methods} == set(names), f"{service.name} has {len(methods)} methods")
    return methods, [path for path in served if not path.startswith("/")]


def is_shut(caller, service, method):
    """None, or what is wrong."""
    if method == f"{ROUTING}/Watch":  # it ends only if it is refused
        stream = caller.open(service, method, {})
        wait_for("an answer", lambda: stream.answers or stream.ended.is_set())
        stream.call.cancel()
        return "it shows a route" if stream.has(b"hidden") else None
    code, answer = caller.call(service, method, {**SAMPLES, **FILTERED}.get(method, b""))
    refused_within = code == "OK" and b"has no right" in answer  # each event of a stream has its answer
    filtered = code == "OK" and method in FILTERED and b"hidden" not in answer
    filtered = filtered and not (method.endswith("/Kinds") and b"key_value" in answer)
    return None if code in REFUSED or refused_within or filtered else f"{code} {answer}"


def every_method_refuses_a_caller_without_rights(running):
    p = Platform(running, "catalyst", "fuse", "draco", "drasi")
    p.dctl("kv", "set", "hidden", "x")
    p.dctl("streams", "create", "hidden")
    p.dctl("groups", "create", "hidden/g")
    for prefix in ("/a", "/b"):
        p.dctl("routes", "add", "hidden", "--prefix", prefix, "--address", "127.0.0.1:9")
    p.dctl("routes", "add", "hidden-site", "--host", "hidden.test", "--respond", "200", "--certificate=auto")
    with client(p.blueprint.address) as c:
        kept = Registered(c, "hidden"), Registered(c, "idle")
        p.enable()
        callers = {"anyone": running.add(Caller()), "a token": p.caller("idle"),
                   "a process": running.add(Caller(kept[1].token))}
    wrong, n = [], 0
    for service in (p.blueprint, *p.members):
        methods, routes = methods_of(service)
        for name, caller in callers.items():
            for method in methods:
                if not PUBLIC.fullmatch(method) and not (name == "a process" and
                                                         OF_PROCESSES.fullmatch(method)):
                    n += 1
                    problem = is_shut(caller, service, method)
                    wrong += [f"{name} at {service.name}, {method}: {problem}"] if problem else []
            for verb, path in (r.split() for r in routes if not PUBLIC_ROUTES.fullmatch(r)):
                if name == "a process" and service in (p.draco, p.drasi):
                    continue
                status, _, body = caller.http(
                    service, SAMPLE_PATHS.get(path, path), None if verb == "GET" else b"{}", verb,
                    {"content-type": "application/json", "ce-id": "1", "ce-source": "/s", "ce-type": "t",
                     "ce-specversion": "1.0"})
                if status not in (401, 403) and (path not in FILTERED_ROUTES or b"hidden" in body):
                    wrong.append(f"{name} at {service.name}, {verb} {path}: {status} {body[:100]}")
    check(not wrong, f"{n} calls are refused or show nothing" + "".join(f"\n       {w}" for w in wrong))
    check(p.dctl("kv", "get", "hidden").out.strip() == "x", "the operator may do everything")


# --- every right ----------------------------------------------------------------------------------

def each_right_holds_for_its_names_until_it_is_revoked(running):
    p = Platform(running, "catalyst", "fuse")
    b, cat, fuse = p.blueprint, p.catalyst, p.fuse
    orders = running.member("guarded_service", p.cluster, ["--service.name=orders"], name="orders")
    other = running.member("guarded_service", p.cluster, ["--service.name=orders2"], name="orders2")
    p.members += [orders, other]
    operator = running.add(Caller())
    operator.headers = []
    for name in ("orders", "orders2"):
        operator.call(b, f"{KV}/Set", record(name, "x"))
        operator.call(cat, f"{STREAMS}/Create", {"config": {"name": name}})
        operator.call(fuse, f"{NETWORKING}/AddRoute", route(name, name))

    early = running.add(Caller()).open(b, f"{KV}/Watch", watch("")).until()
    p.enable()
    check(early.end() == ("UNAVAILABLE", "the access rules were switched on: call again"),
          "a watch from before the rules ends")
    ann, nonces = p.caller("ann"), (f"{n:016}" for n in range(99))
    uses = {
        "READ_RECORDS": lambda name: ann.call(b, f"{KV}/Get", record(name)),
        "WRITE_RECORDS": lambda name: ann.call(b, f"{KV}/Set", record(name, "y")),
        "REGISTER_SERVICES": lambda name: ann.call(b, f"{SD}/Initialize",
                                                   {"name": name, "nonce": next(nonces)}),
        "FIND_SERVICES": lambda name: ann.call(b, f"{SD}/Query", {"filter": {"name": name}}),
        "CALL_SERVICES": lambda name: ann.call({"orders": orders, "orders2": other}[name], SPEAK, b""),
        "PRODUCE_STREAMS": lambda name: ann.call(cat, f"{EVENTS}/Publish", batch(name, next(nonces))),
        "CONSUME_STREAMS": lambda name: ann.call(cat, f"{EVENTS}/Read", {"stream": name}),
        "MANAGE_STREAMS": lambda name: ann.call(cat, f"{STREAMS}/Purge", {"name": name}),
        "READ_ROUTES": lambda name: ann.call(fuse, f"{ROUTING}/GetRoute", {"name": name}),
        "WRITE_ROUTES": lambda name: ann.call(fuse, f"{NETWORKING}/AddRoute", route(name, name)),
    }
    for right, use in uses.items():
        verb, resource = right.lower().split("_")
        without = use("orders")
        p.change("ann", grant=[f"{right} orders"])
        codes = [use("orders")[0], use("orders2")[0]]
        p.change("ann", revoke=[f"{right} orders"])
        check(without ==
              ("PERMISSION_DENIED", f"caller 'token:ann' has no right '{verb}' on {resource} 'orders'")
              and codes == ["OK", "PERMISSION_DENIED"] and use("orders") == without,
              f"{verb} {resource}: without, with, beside and after it: {without[0]}, {codes}")

    wait_for("the denial that a service reports", lambda:
             any((d["caller"], d["service"]) == ("token:ann", "orders2")
                 for d in p.ask("ListDenials")["denials"]))
    streams_end(p, ann, operator)
    no_right_gives_another(p, operator)


def streams_end(p, ann, operator):
    b, cat, fuse = p.blueprint, p.catalyst, p.fuse
    rights = ["READ_RECORDS orders*", "FIND_SERVICES *", "REGISTER_SERVICES worker", "PRODUCE_STREAMS orders",
              "CONSUME_STREAMS orders", "READ_ROUTES *", "CALL_SERVICES orders", "CONSUME_STREAMS orders2"]
    p.change("ann", grant=rights)
    identity = sd_pb.InitializeResponse.FromString(
        ann.call(b, f"{SD}/Initialize", {"name": "worker", "nonce": "w" * 16})[1]).process_identity
    report = {"pid": identity.pid, "token": identity.token.jwt, "runningState": 3, "healthState": 1,
              "processKind": 1, "advertiseAddress": "127.0.0.1:9"}
    earliest = {"stream": "orders", "start": {"earliest": True}}
    proxy = ann.open(fuse, ADS, nested(2, field(1, "n")) + field(4, CLUSTERS), True)
    pull = ann.open(cat, f"{GROUPS}/Pull", {"stream": "orders", "group": "p", "waitMs": 30000,
                                            "create": {"filters": [{"sql": "FALSE"}]}})
    denied = {
        "a watch of records": ann.open(b, f"{KV}/Watch", watch("orders")),
        "a watch of a service": ann.open(b, f"{SD}/Watch", {"filter": {"name": "orders"}}),
        "a registration": ann.open(b, f"{SD}/Synchronize", report, True),
        "a publisher": ann.open(cat, f"{EVENTS}/PublishStream", batch("orders", "kept"), True),
        "a subscription": ann.open(cat, f"{EVENTS}/Subscribe", earliest, True),
        "a tail": ann.open(cat, f"{EVENTS}/Tail", earliest),
        "a consumer": ann.open(cat, f"{ACTORS}.Consumer/Consume",
                               template(stream="orders", start="earliest")),
        "a member": ann.open(cat, f"{GROUPS}/Join", {"stream": "orders", "group": "g", "create": {}}, True),
        "a proxy": proxy,
        "a stream on a worker": ann.open(p.members[-2], "examples.counter.v1.CounterService/Watch"),
    }
    filtered = {"a watch of all services": ann.open(b, f"{SD}/Watch", {}),
                "a watch of routes": ann.open(fuse, f"{ROUTING}/Watch", {})}
    stays = ann.open(cat, f"{EVENTS}/Subscribe", {"stream": "orders2", "progressMs": 100}, True)
    for stream in (*denied.values(), *filtered.values(), stays):
        stream.until()
    wait_for("the pull", lambda:
             b"ipv4" in operator.call(cat, f"{GROUPS}/Get", {"stream": "orders", "name": "p"})[1]
             if operator.call(cat, f"{GROUPS}/Get", {"stream": "orders", "name": "p"})[0] == "OK" else False)
    began = time.monotonic()
    p.change("ann", revoke=rights[:-1])
    for name, stream in {**denied, "a pull that waits": pull}.items():
        code, text = stream.end()
        check(code == "PERMISSION_DENIED" and "'token:ann' has no right" in text,
              f"{name} ends: {code} {text}")
    for name, stream in filtered.items():
        check(stream.end()[0] == "UNAVAILABLE", f"{name} ends, to be opened again: {stream.end()[1]}")
    note(f"all had ended after {time.monotonic() - began:.2f} s")
    operator.call(cat, f"{EVENTS}/Publish", batch("orders2", "later"))
    stays.until(b"later")
    p.access("token", "revoke", "ann")
    check(stays.end() == ("UNAUTHENTICATED", "the token is not known: it may have been revoked"),
          "another stream goes on until the token is revoked")

    brief = p.running.add(Caller(p.ask("CreateToken", {"name": "ann", "lifeS": 1})["token"]))
    p.settle()
    check(brief.open(cat, f"{EVENTS}/Subscribe", {"stream": "orders2"}, True).end() ==
          ("UNAUTHENTICATED", "the token has expired"), "or until it expires")


def no_right_gives_another(p, operator):
    b, cat, fuse = p.blueprint, p.catalyst, p.fuse
    bob = p.caller("bob", "WRITE_ROUTES orders", "MANAGE_STREAMS orders", "PRODUCE_STREAMS orders",
                   "WRITE_RECORDS *")
    operator.call(fuse, f"{NETWORKING}/AddRoute", route("moved", "orders2"))
    operator.call(fuse, f"{NETWORKING}/AddRoute", route("moved", "orders", targets=[{"service": "orders2"}],
                                                        externalAuth={"service": "orders2"}))
    operator.call(cat, f"{STREAMS}/Update", {"config": {"name": "orders2", "takes": [{"type": "two"}]}})
    group = {"stream": "orders", "name": "x"}
    for what, (service, method, request) in {
        "taking over a route of another host": (fuse, f"{NETWORKING}/AddRoute", route("orders2", "orders")),
        "deleting it": (fuse, f"{NETWORKING}/DeleteRoute", {"name": "orders2"}),
        "rolling back to another host": (fuse, f"{ROUTING}/Rollback", {"name": "moved"}),
        "a version of another host": (fuse, f"{ROUTING}/History", {"name": "moved"}),
        "writing a route as a record": (b, f"{KV}/Set", field(1, "r") + nested(2, typed(ROUTE_KIND))),
        "writing the rules as a record": (b, f"{KV}/Set", field(1, "rules") + nested(2, typed(RULES_KIND))),
        "subject rules": (cat, f"{STREAMS}/Update", {"config": {"name": "orders", "takes": [{"type": ">"}]}}),
        "a webhook": (cat, f"{GROUPS}/Create", {"config": {**group, "push": {"url": "http://127.0.0.1:9/"}}}),
        "dead letters elsewhere": (cat, f"{GROUPS}/Create",
                                   {"config": {**group, "deadLetterStream": "orders2"}}),
    }.items():
        code, text = bob.call(service, method, request)
        check(code == "PERMISSION_DENIED", f"{what}: {code} {text}")
    check(b"on streams 'orders2'" in bob.call(cat, f"{EVENTS}/Publish", batch("", "1", "two"))[1],
          "an event that subject rules send to another stream is refused")
    address = f"127.0.0.1:{p.members[-1].ports['http']}".encode()
    wait_for("the route's instance",
             lambda: address in operator.call(fuse, f"{ROUTING}/GetRoute", {"name": "moved"})[1])
    check(address not in bob.call(fuse, f"{ROUTING}/GetRoute", {"name": "moved"})[1],
          "a route does not show the instances of a service that the caller may not find")
    viewer, admin = p.caller("v", role="viewer"), p.caller("o", role="operator")
    check([viewer.call(*c)[0]
           for c in ((b, f"{KV}/Get", record("orders")), (b, f"{KV}/Set", record("orders", "v")),
                     (cat, "draft.process.v1.ProcessService/Look"), (fuse, ADS),
                     (cat, f"{GROUPS}/Join", {"stream": "orders", "group": "g"}))] ==
          ["OK", "PERMISSION_DENIED", "OK", "PERMISSION_DENIED", "PERMISSION_DENIED"], "a viewer only looks")
    check(admin.call(b, "draft.access.v1.AccessService/ClearDenials")[0] == "OK",
          "the role operator is an operator")


# --- every way to a record ------------------------------------------------------------------------

def no_way_leads_to_a_record_that_may_not_be_read(running):
    dns = processes.free_port()
    p = Platform(running, "catalyst", "fuse", flags=[f"--blueprint.dns.port={dns}",
                                                     "--blueprint.registry.ttl=10m"])
    b, cat, fuse = p.blueprint, p.catalyst, p.fuse
    operator = running.add(Caller())
    operator.headers = []
    wait_for("the stream of changes", lambda:
             operator.call(cat, f"{STREAMS}/Get", {"name": "blueprint"})[0] == "OK")
    only = [{"exact": {"values": {"subject": "private/k"}}}]
    for group, dead in (("g", ""), ("h", "elsewhere")):
        operator.call(cat, f"{GROUPS}/Create", {"config": {"stream": "blueprint", "name": group,
                                                           "filters": only, "deadLetterStream": dead}})
    p.enable()
    eve = p.caller("eve", "READ_RECORDS open/*", "CONSUME_STREAMS *", "FIND_SERVICES open",
                   "READ_ROUTES open")
    everything = eve.open(cat, f"{ACTORS}.Consumer/Consume", template())
    services, routes = eve.open(b, f"{SD}/Watch", {}).until(), eve.open(fuse, f"{ROUTING}/Watch", {}).until()
    wait_for("the consumer", lambda:
             operator.call(cat, f"{EVENTS}/Publish", batch("default", str(time.time())))
             and everything.answers)
    with client(b.address) as c:
        kept = [Registered(c, name, "10.0.0.7:80") for name in ("private", "open")]
    for name in ("private", "open"):
        operator.call(b, f"{KV}/Set", record(f"{name}/k", f"{name} value"))
        operator.call(fuse, f"{NETWORKING}/AddRoute", route(name, name, targets=[{"service": name}]))
    for group in ("g", "h"):
        asked = {"stream": "blueprint", "group": group}
        pulled = operator.call(cat, f"{GROUPS}/Pull", {**asked, "waitMs": 30000})[1]
        token = re.search(rb"\d+-\d+-[0-9a-f]{16}", pulled).group().decode()
        operator.call(cat, f"{GROUPS}/Answer", {**asked, "answers": [{"token": token, "kind": "TERM"}]})
        wait_for("the dead letter", lambda asked=asked:
                 b"private" in operator.call(cat, f"{DEAD}/Peek", asked)[1])
    check(operator.call(cat, f"{GROUPS}/Delete", {"stream": "blueprint", "name": "h"})[0] == "OK",
          "a group goes, and its dead letters stay")

    def read(stream):
        return cat, f"{EVENTS}/Read", {"stream": stream, "start": {"earliest": True}}
    ways = {
        "Get": (b, f"{KV}/Get", record("private/k")), "List": (b, f"{KV}/List", listing("")),
        "Query": (b, f"{KV}/Query", query()), "a transaction": (b, f"{KV}/Txn", txn_get("private/k")),
        "its versions": (b, f"{HISTORY}/Versions", versions("private/k")),
        "the changes": (b, f"{HISTORY}/Changes", b""),
        "change events": read("blueprint"), "their dead letters": read("blueprint.g.dead"),
        "dead letters in another stream": read("elsewhere"),
        "Peek": (cat, f"{DEAD}/Peek", {"stream": "blueprint", "group": "g"}),
        "the processes": (b, f"{SD}/Query", {}), "the routes": (fuse, f"{NETWORKING}/ListRoutes", {}),
        "Explain": (fuse, f"{ROUTING}/Explain", {"host": "open", "path": "/"}),
        "routes as records": (b, f"{KV}/List", listing("", ROUTE_KIND)),
        "xDS": (fuse, "envoy.service.cluster.v3.ClusterDiscoveryService/FetchClusters",
                nested(2, field(1, "n"))),
    }
    for way, call in ways.items():
        shown = wait_for(f"{way} for an operator", lambda call=call: (a := operator.call(*call))[0] ==
                         "OK" and
                         b"private" in a[1])
        code, answer = eve.call(*call)
        check(shown and (code == "PERMISSION_DENIED" or (code == "OK" and b"private" not in answer)),
              f"{way}: {code}")
    check(eve.open(b, f"{KV}/Watch", watch("", start_revision=1)).end()[0] == "PERMISSION_DENIED", "a watch")
    check(eve.call(cat, f"{GROUPS}/Pull", {"stream": "blueprint", "group": "g"})[0] == "PERMISSION_DENIED" and
          eve.http(cat, "/events/blueprint?start=earliest")[0] == 403, "a group, and server-sent events")
    body = b'{"key":"private/k","value":{"@type":"%s"}}' % VALUE.encode()
    check(eve.http(b, f"/{KV}/Get", body, headers={"content-type": "application/json"})[0] == 403,
          "JSON over HTTP")
    operator.call(cat, f"{EVENTS}/Publish", batch("default", "last"))
    check(not everything.until(b"last").has(b"private"), "a consumer of all streams")
    check(not services.until(b"open").has(b"private") and not routes.until(b"open").has(b"private"),
          "the watches")
    check(b"open value" in eve.call(b, f"{KV}/List", listing("open/"))[1] and
          b"open/k" in eve.call(b, f"{HISTORY}/Changes")[1], "what may be read can be")

    p.access("role", "grant", "public", "find", "services", "open")
    p.access("bind", "public", "anyone")
    check((Dig(dns, "open.draft").data, Dig(dns, "private.draft").code) == (["10.0.0.7"], "NXDOMAIN") and
          kept, "DNS")
    p.change("eve", grant=["READ_RECORDS *", "FIND_SERVICES *"])
    check(eve.call(*ways["routes as records"])[0] == eve.call(*read("blueprint"))[0] == "PERMISSION_DENIED",
          "all records are not all routes")
    p.change("eve", grant=["READ_ROUTES *"])
    check(b"private" in eve.call(*read("blueprint"))[1],
          "who may read all that they show gets the change events")
    check("Rules rules" in p.dctl("changes", "--prefix", "rules").out, "the rules have a history")


def a_dry_run_answers_a_token_without_rights_as_before(running):
    """A process calls with the token of its file until it is registered. UNAUTHENTICATED makes it retry."""
    p = Platform(running, "catalyst", "fuse")
    p.dctl("streams", "create", "orders")
    token = p.ask("CreateToken", {"name": "early"})["token"]
    early = running.add(Caller(token))
    calls = [(p.fuse, f"{NETWORKING}/AddRoute", route("r", "a.test")),
             (p.fuse, f"{ROUTING}/GetRoute", {"name": "there"}),
             (p.catalyst, f"{EVENTS}/Publish", batch("orders", "1")),
             (p.catalyst, f"{EVENTS}/Subscribe", {"stream": "orders"}),
             (p.catalyst, f"{GROUPS}/Pull", {"stream": "orders", "group": "g"}),
             (p.blueprint, f"{KV}/Set", record("k", "v"))]
    dctl(p.fuse.address, "routes", "add", "there", "--respond", "200")
    before = [early.call(*call)[0] for call in calls]
    p.enable("--dry-run")
    after = [early.call(*call)[0] for call in calls]
    check(before == after == ["UNAUTHENTICATED"] * 5 + ["OK"], f"the same statuses: {before}, {after}")
    wait_for("the denial", lambda: re.search(r"token:early +write +routes", p.access("denied").out))
    p.enable()
    check({early.call(*call)[0] for call in calls} == {"PERMISSION_DENIED"}, "the rules then deny them")


def mistakes_in_a_pattern_or_a_pasted_token_are_met(running):
    p = Platform(running)
    for resource, pattern, warns in (("records", "*/x", True), ("records", "orders/**", True),
                                     ("records", "orders/*", False), ("routes", "*.a.test", False)):
        said = p.access("role", "grant", "r", "read", resource, pattern).err
        check(("only a final '*' is a wildcard" in said) == warns, f"{pattern}: {said}")
    token = p.ask("CreateToken", {"name": "pasted"})["token"]
    p.enable()
    path = Path(running.directory("token"), "token")
    for text in (f"Bearer {token}", f'"{token}"', f"'Authorization: bearer {token}'"):
        path.write_text(text + "\n", encoding="ascii")
        said = dctl(p.blueprint.address, "--token-file", str(path), "call", "KeyValueService/Get",
                    "-H", ": ".join(OUTSIDE), "-d", json.dumps({"key": "k", "value": {"@type": VALUE}})).err
        check("caller 'token:pasted'" in said, f"{text.replace(token, 'TOKEN')} is understood: {said}")


def dctl_lists_roles_bindings_and_tokens(running):
    p = Platform(running)

    def listed(*words):
        return sorted(tuple(filter(None, row.values())) for row in p.access(*words, "-o", "json").json())
    check(listed("role", "list") == listed("bindings") == listed("token", "list") == [], "none at first")
    p.access("role", "grant", "clerk", "read,write", "records", "orders/*")
    p.access("role", "grant", "guest", "find", "services", "shop")
    p.access("bind", "clerk", "token:ann", "service:orders")
    p.access("token", "create", "ann")
    expires = p.access("token", "create", "bob", "--life", "24h", "-o", "json").json()["expires"]
    guest = [("guest", "find", "services", "shop")]
    check(listed("role", "list") == [("clerk", right, "records", "orders/*") for right in ("read", "write")]
          + guest and listed("role", "list", "guest") == guest, "all roles, or one")
    check(listed("bindings") == [("service:orders", "clerk"), ("token:ann", "clerk")], "the bindings")
    check(listed("token", "list") == [("ann",), ("bob", expires)], "of tokens only the name and the end")


main(dctl_lists_roles_bindings_and_tokens, every_method_refuses_a_caller_without_rights,
     each_right_holds_for_its_names_until_it_is_revoked,
     no_way_leads_to_a_record_that_may_not_be_read, a_dry_run_answers_a_token_without_rights_as_before,
     mistakes_in_a_pattern_or_a_pasted_token_are_met)
