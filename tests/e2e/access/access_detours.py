#!/usr/bin/python3
"""Access rules: a caller gains nothing through the platform's own rights, or through a role that it had."""
import json
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import lib  # noqa: F401
from consumers import Webhook
from e2e import check, grpc, kv_pb, main, processes, sd_pb, wait_for
from guarded import EVENTS, GROUPS, KV, NETWORKING, ROUTING, SD, Caller, Platform, batch, route
from web_console import Browser, value

RULES_KIND = "type.googleapis.com/draft.access.v1.Rules"
REPORT = "draft.access.v1.AccessService/ReportDenials"


def a_process_cannot_claim_a_group_of_the_platform(p):
    eve = p.caller("eve", "REGISTER_SERVICES orders")
    identity = sd_pb.InitializeResponse.FromString(
        eve.call(p.blueprint, f"{SD}/Initialize", {"name": "orders", "nonce": "n" * 16})[1]).process_identity

    def report(group):
        return eve.call(p.blueprint, f"{SD}/Report", {
            "pid": identity.pid, "token": identity.token.jwt, "runningState": 3, "healthState": 1,
            "processKind": 2, "advertiseAddress": processes.held_address(),
            "metadata": [{"key": "draft.group", "value": group}, {"key": "draft.access", "value": "x"}]})
    own, claimed = report("shop"), report("drasi")
    check(own[0] == "OK" and
          claimed == ("PERMISSION_DENIED", "caller 'token:eve' has no right 'register' on services 'drasi'"),
          f"a group of the platform needs the right on its name: {own[0]}, {claimed}")
    check("eve" not in p.access("enable").out, "so enable gives its role to no other")
    return p.running.add(Caller(identity.token.jwt))


def a_route_leads_only_to_what_may_be_found(p, operator, orders):
    p.ask("ChangeRules", {"bind": [{"role": "web", "caller": "service:orders"}]})
    p.change("web", grant=["WRITE_ROUTES shop"])
    own, other = {"targets": [{"service": "orders"}]}, {"service": "billing"}

    def add(caller, **parts):
        return caller.call(p.fuse, f"{NETWORKING}/AddRoute", route("r", "shop", **parts))
    add(operator, targets=[other])
    check(add(orders, **own)[0] == "OK", "a service adds a route to itself")
    ways = {"a target": lambda: add(orders, targets=[other]),
            "a mirror": lambda: add(orders, **own, mirror=other),
            "an authorization server": lambda: add(orders, **own, externalAuth=other),
            "an older version": lambda: orders.call(p.fuse, f"{ROUTING}/Rollback", {"name": "r"})}
    for way, use in ways.items():
        code, text = use()
        check(code == "PERMISSION_DENIED" and "'find' on services 'billing'" in text, f"{way}: {code} {text}")
    p.change("web", grant=["FIND_SERVICES billing"])
    check([use()[0] for use in ways.values()] == ["OK"] * len(ways), "with the right all are allowed")


def a_service_reports_only_calls_to_itself(p, orders):
    def report(right, pattern, caller="cert:x", token=""):
        denial = {"caller": caller, "right": right, "pattern": pattern, "service": "fuse", "token": token}
        return orders.http(p.blueprint, f"/{REPORT}", json.dumps({"denials": [denial]}).encode(),
                           headers={"content-type": "application/json"})[0]

    def kept():
        return sorted((d["caller"], d["service"]) for d in p.ask("ListDenials").get("denials", [])
                      if d["right"] == "CALL_SERVICES")
    codes = [report(*denial) for denial in (("WRITE_RECORDS", "orders"), ("CALL_SERVICES", "billing"),
                                            ("CALL_SERVICES", "*"))]
    check(codes == [403, 403, 403], f"a service cannot make up other denials: {codes}")
    met, own = p.ask("CreateToken", {"name": "met"})["token"], dict(orders.headers)["authorization"][7:]
    codes = {report("CALL_SERVICES", "orders", caller, token)
             for caller in ("anyone", "cert:met", "user:met", "token:eve", "service:met", "service:fuse")
             for token in ("", "x", met, own)}
    check(codes == {200} and not kept(), f"nor callers whose token it does not have: {kept()}")
    report("CALL_SERVICES", "orders", "token:met", met)
    report("CALL_SERVICES", "orders", "service:orders", own)
    check(kept() == [("service:orders", "orders"), ("token:met", "orders")], f"others are kept: {kept()}")
    stored = b"".join(path.read_bytes() for path in Path(p.blueprint.data).rglob("*") if path.is_file())
    check(b"token:met" in stored and met.encode() not in stored, "the caller's token is not stored")
    p.caller("tom").call(p.catalyst, f"{EVENTS}/Publish", batch("default", "refused"))
    wait_for("Catalyst's denial", lambda: any(d["caller"] == "token:tom" and d["service"] == "catalyst"
                                              for d in p.ask("ListDenials")["denials"]))


def a_token_that_was_seen_lets_no_similar_one_in(p):
    token = p.ask("CreateToken", {"name": "seen"})["token"]
    caller = p.running.add(Caller())

    def code(text):
        caller.headers[1:] = [("authorization", f"Bearer {text}")]
        return caller.call(p.blueprint, f"{KV}/Txn")[0]
    codes = {(code(token), code(f"{token[:at]}x{token[at + 1:]}")) for at in range(6, len(token))}
    check(codes == {("PERMISSION_DENIED", "UNAUTHENTICATED")}, f"each character of a token counts: {codes}")


def a_caller_without_rights_adds_nothing_to_the_log(p, operator):
    rules = kv_pb.TxnRequest()
    get = rules.success.add().get
    get.key, get.value.type_url = "rules", RULES_KIND
    for caller, txn in ((p.running.add(Caller()), b""), (p.caller("idle"), rules.SerializeToString())):
        codes = [c.call(p.blueprint, f"{KV}/Txn", txn)[0] for c in (caller, operator)]
        check(codes == ["PERMISSION_DENIED", "OK"], f"a transaction without a record: {codes}")


def a_role_ends_for_open_streams(p):
    ann = p.caller("ann", "CONSUME_STREAMS default")
    p.access("bind", "operator", "token:ann")
    p.settle()
    tail = ann.open(p.catalyst, f"{EVENTS}/Tail", {}).until()
    p.access("unbind", "operator", "token:ann")
    check(tail.end() == ("UNAVAILABLE", "the caller is no longer an operator: call again"),
          "a stream that an operator has opened ends with that role")

    names = (f"brief{n}" for n in range(999))

    def opened():
        name = next(names)
        p.ask("ChangeRules", {"bind": [{"role": "viewer", "caller": f"token:{name}"}]})
        token = p.ask("CreateToken", {"name": name, "lifeS": 3})["token"]
        p.settle()
        browser = Browser(p.console.ports["http"], dict(Caller(token).headers))
        stream = browser.stream("blueprint", f"{KV}/Watch", {"kind": value("")})
        return stream if stream.response.status == 200 else None
    watch = wait_for("a stream of the console", opened, 60)
    watch.rest()
    check(watch.end["error"]["code"] == "unauthenticated", "a stream of the console ends with its token")


def no_detour_gives_a_right(running):
    p = Platform(running, "catalyst", "fuse", "console",
                 of={"catalyst": ["--catalyst.push.unvalidated-hosts=127.0.0.1"]})
    operator, hook = running.add(Caller()), running.add(Webhook())
    operator.headers = []
    operator.call(p.catalyst, f"{GROUPS}/Create",
                  {"config": {"name": "hook", "push": {"url": hook.url, "structured": True}}})

    def via(name):
        operator.call(p.catalyst, f"{EVENTS}/Publish", batch("default", name))
        wait_for("the event", lambda: name in [event["id"] for event in hook.events])
        return hook.via
    before = via("1")
    p.enable()
    check((before, via("2")) == (None, "1.1 draft-catalyst"), "under the rules a webhook is no local call")

    orders = a_process_cannot_claim_a_group_of_the_platform(p)
    a_route_leads_only_to_what_may_be_found(p, operator, orders)
    a_service_reports_only_calls_to_itself(p, orders)
    a_caller_without_rights_adds_nothing_to_the_log(p, operator)
    a_token_that_was_seen_lets_no_similar_one_in(p)
    a_role_ends_for_open_streams(p)
    p.access("disable")
    check(orders.call(p.blueprint, REPORT)[0] == "OK",
          "a report of denials that comes after the rules is not refused for ever")


def a_process_says_that_it_has_started_without_rules(running):
    cluster = running.add(processes.Cluster(1, start=False))
    entrypoint = f"--service.entrypoint=http://{cluster.addresses[0]}"
    echo = running.add(processes.service("echo", [entrypoint])).spawn().listening().wait_ready()

    def problem():
        page = processes.http(echo.url("/readyz"), seconds=30)[2]
        return json.loads(page).get("problems", {}).get("access_rules")
    why = wait_for("the check", problem)
    check("applies none" in why and wait_for("readiness", echo.ready), f"it is ready, and says: {why}")
    cluster.nodes[0].spawn()
    wait_for("Blueprint's answer", lambda: not problem(), 60)


def rules_that_are_deleted_stay_in_use(running):
    """Blueprint lets nobody delete them, so a stand-in reports it."""
    p = Platform(running, "echo")
    p.enable()
    p.echo.stop()
    operator = running.add(Caller())
    operator.headers = []

    def watch(request, context):
        ended = threading.Event()
        if context.add_callback(ended.set):
            yield kv_pb.WatchResponse(events=[{"type": "DELETE", "key": "rules"}]).SerializeToString()
            ended.wait()
    server = grpc.server(ThreadPoolExecutor(8), [grpc.method_handlers_generic_handler(KV, {
        "List": grpc.unary_unary_rpc_method_handler(
            lambda request, _: operator.call(p.blueprint, f"{KV}/List", request)[1]),
        "Watch": grpc.unary_stream_rpc_method_handler(watch)})])
    p.echo.flags = [f"--service.entrypoint=http://127.0.0.1:{server.add_insecure_port('127.0.0.1:0')}"]
    server.start()
    try:
        p.echo.spawn().listening()
        wait_for("the check", lambda: b"the last rules stay in use: Blueprint has no rules" in
                 processes.http(p.echo.url("/readyz"), seconds=30)[2], 120)
        check(p.echo.metric("chassis_access_rules") == 2, "they are still enforced")
        p.echo.stop()
    finally:
        server.stop(0)


main(no_detour_gives_a_right, a_process_says_that_it_has_started_without_rules,
     rules_that_are_deleted_stay_in_use)
