#!/usr/bin/python3
"""Access rules: the platform lends its rights to nobody, and strict rules guard all data of a service."""
import json

import lib  # noqa: F401
import drasi
from certified import CertifiedPlatform, Deployed, insertion, push_source, query_of, reaction_to
from consumers import Webhook
from e2e import check, client, dctl, kv_pb, main, processes, sd_pb, stored, wait_for
from findings import findings
from guarded import GROUPS, KV, SD, Caller, Platform
from registered import Registered
from web_console import Browser

STRICT = ("draft.strict", "anyone")
WATCH, PUSH = "draft.queries.v1.ResultService/Watch", "draft.queries.v1.PushService/Push"


def first_field(text):
    return bytes([10, len(text)]) + text.encode()


def gaps(endpoint, *credentials):
    return {name for name in findings(endpoint, *credentials) if name in ("rules-not-strict", "rights-lent")}


def only_rules_that_are_switched_on_become_strict(running):
    p = Platform(running)
    check("bound draft.strict to anyone" in p.access("enable").out and not gaps(p.blueprint.address),
          "new rules are strict")
    p.access("unbind", *STRICT)  # as an earlier release has left them
    check("strict" not in p.access("enable").out and gaps(p.blueprint.address) == {"rules-not-strict"},
          "rules that are on already stay as they are, and are a finding")
    service, admin = p.caller("orders", "WRITE_RECORDS orders"), p.caller("admin", role="operator")
    request = kv_pb.SetRequest(key="orders")
    request.value.type_url = "type.googleapis.com/draft.machines.v1.Backup"
    txn = kv_pb.TxnRequest(success=[kv_pb.Op(set=request)])

    def writes(caller):
        return [caller.call(p.blueprint, f"{KV}/{method}", message.SerializeToString())[0]
                for method, message in (("Set", request), ("Txn", txn), ("Delete", request))]
    check(writes(service) == ["OK"] * 3, "a service still writes a record of machines under its own key")
    p.access("bind", *STRICT)
    check(not gaps(p.blueprint.address), "one command ends the finding")
    check(writes(service) == ["PERMISSION_DENIED"] * 3 and writes(admin) == ["OK"] * 3,
          "and then only an operator does")


def drasi_demands_a_right_on_its_own_data(running):
    p = Platform(running, "drasi", flags=["--blueprint.registry.ttl=10m"])
    operator = drasi.with_rooms(drasi.Rest(p.drasi))
    operator.source("copies", "Query", query="warm", label="Room")
    operator.query("copied", drasi.WARM, ["copies"])
    host, port = processes.held_address().split(":")
    login = {"host": host, "port": int(port), "database": "d", "user": "u", "tables": ["t"]}
    others = {"PostgreSQL": login, "MySQL": login,
              "MQTT": {"host": host, "port": int(port), "topics": ["t"], "label": "Room"},
              "Debezium": {"brokers": [f"{host}:{port}"], "topics": ["t"]}}
    for kind, properties in others.items():
        operator.must("PUT", f"/v1/sources/{kind}", {"kind": kind, "properties": properties})
        operator.must("PUT", f"/v1/continuousQueries/of-{kind}",
                      {"query": drasi.WARM, "sources": {"subscriptions": [{"id": kind}]}})
    with client(p.blueprint.address) as registry:
        orders = running.add(Caller(Registered(registry, "orders").token))
        said = p.access("enable")
        p.enable()
    check("bound draft.drasi to service:drasi" in said.out and "gets its token" in said.err,
          f"without a certificate Drasi's token has its role, with a warning: {said.err}")
    p.access("bind", "orders", "service:orders")

    def read(query):
        return orders.http(p.drasi, f"/v1/continuousQueries/{query}/results")

    def push():
        return orders.http(p.drasi, "/sources/rooms/events", json.dumps(drasi.room("a", 30)).encode(),
                           headers={"content-type": "application/json"})
    wait_for("Blueprint's keys", lambda: read("warm")[0] != 401)
    for query, source in {"warm": "rooms", "copied": "rooms", **{f"of-{k}": k for k in others}}.items():
        status, _, body = read(query)
        check(status == 403 and f"'consume' on streams 'drasi.{source}'".encode() in body,
              f"{query} is refused: {body}")
    check(push()[0] == 403 and b"'produce' on streams 'drasi.rooms'" in push()[2] and
          orders.call(p.drasi, PUSH, first_field("rooms"))[0] == "PERMISSION_DENIED", "so is a push")
    p.change("orders", grant=["PRODUCE_STREAMS drasi.rooms"])
    check((push()[0], read("warm")[0]) == (200, 403), "the right to push gives none to read")
    p.change("orders", grant=["CONSUME_STREAMS drasi.rooms"], revoke=["PRODUCE_STREAMS drasi.rooms"])
    check((push()[0], read("warm")[0], read("copied")[0]) == (403, 200, 200), "nor the other way round")

    p.access("unbind", *STRICT)
    p.change("orders", revoke=["CONSUME_STREAMS drasi.rooms"])
    check((push()[0], read("warm")[0]) == (200, 200), "rules that are not strict demand neither")
    watch = orders.open(p.drasi, WATCH, first_field("warm")).until()
    p.access("bind", *STRICT)
    p.settle()
    operator.must("POST", "/sources/rooms/events", drasi.room("hidden", 80))
    check(watch.end()[0] == "PERMISSION_DENIED" and not watch.has(b"hidden"),
          "a watch ends when they become strict")


def a_device_stays_in_the_streams_that_name_devices(running):
    port = processes.free_port()
    p = Platform(running, "catalyst", of={"catalyst": [f"--catalyst.devices.port={port}",
                                                       "--catalyst.devices.tls=false",
                                                       "--service.network.plaintext"]})
    p.dctl("streams", "create", "orders", "--take", "type=order.>", "--take", "source=/devices/other")
    p.dctl("streams", "create", "readings", "--take", "source=/devices/>,type=temperature")
    token = p.dctl("devices", "add", "sensor", "-o", "json").json()["token"]
    sent = []

    def send(*kinds):
        events = [{"sequence": len(sent) + i + 1, "type": kind} for i, kind in enumerate(kinds)]
        sent.extend(kinds)
        status, _, body = processes.http(
            f"http://127.0.0.1:{port}/draft.device.v1.DeviceService/Exchange",
            json.dumps({"store": 7, "events": events}).encode(),
            {"content-type": "application/json", "authorization": f"Bearer {token}"}, 30)
        check(status == 200, f"the device sends {kinds}: {body}")

    def types():
        with client(p.catalyst.address) as c:
            found = {name: [d.event.type for d in stored(c, name) if d.event.source == "/devices/sensor"]
                     for name in ("orders", "readings", "default")}
        return found if sum(map(len, found.values())) == len(sent) else None
    p.enable()
    send("temperature", "order.paid")
    found = wait_for("the events", types)
    check(found == {"orders": [], "readings": ["temperature"], "default": ["order.paid"]},
          f"a rule on the type alone does not take its event: {found}")
    wait_for("a warning with the remedy", lambda: "source=/devices/>" in p.catalyst.output())
    p.access("unbind", *STRICT)
    p.settle()
    send("order.sent")
    check(wait_for("the event", types)["orders"] == ["order.sent"], "unless the rules are not strict")


def only_who_may_change_a_webhook_sees_its_path(running):
    p = Platform(running, "catalyst")
    origin = f"http://{processes.held_address()}"
    p.dctl("groups", "create", "default/hook", "--push", f"{origin}/path?key")
    p.enable()
    callers = {"viewer": p.caller("v", role="viewer"), "consumer": p.caller("c", "CONSUME_STREAMS default"),
               "manager": p.caller("m", "MANAGE_STREAMS *"), "operator": p.caller("o", role="operator")}
    for name, caller in callers.items():
        wanted = f"{origin}/path?key" if name in ("manager", "operator") else f"{origin}/***"
        answers = [caller.call(p.catalyst, f"{GROUPS}/{method}", request)[1]
                   for method, request in (("Get", {"stream": "default", "name": "hook"}), ("List", {}))]
        check(all(wanted.encode() in answer for answer in answers), f"the {name} gets {wanted}")


def drasi_uses_a_webhook_whose_path_it_may_not_see(running):
    p = CertifiedPlatform(running)
    p.start("blueprint", "--blueprint.registry.ttl=10m")
    p.start("catalyst", "--catalyst.push.unvalidated-hosts=127.0.0.1")
    p.start("drasi", f"--brokers.catalyst.url=https://{p.catalyst.address}", certificate="drasi")
    p.access("enable")
    p.access("role", "revoke", "draft.drasi", "manage", "streams", "*")
    p.access("role", "grant", "draft.drasi", "manage", "streams", "drasi.*")
    p.settle()
    hook = running.add(Webhook())
    url = f"{hook.url}?key"
    p.dctl("streams", "create", "drasi.default.r")
    p.dctl("groups", "create", "drasi.default.r/webhook", "--ordered", "--push", url)
    p.apply(push_source("s"), query_of("q", "s"), reaction_to("q", "r", "Http", url=url))
    operator = Browser(p.drasi.ports["http"], ca=p.authority.ca, certificate=p.files("operator"))

    def find_status():
        text = str(operator.ask("GET", "/v1/reactions/r").body)
        return text if "an operator has to" in text else None
    status = wait_for("the reaction's status", find_status)
    check("cannot check the path" in status and "has to run" not in status, f"it warns: {status}")
    wait_for("a post", lambda: hook.events)


def a_service_gains_nothing_by_the_tokens_of_its_callers(running):
    p = CertifiedPlatform(running)
    p.start("blueprint", "--blueprint.registry.ttl=10m")
    p.start("catalyst")
    p.start("drasi", certificate="drasi")
    bound = sorted(line for line in p.access("enable").out.splitlines() if line.startswith("bound"))
    check(bound == ["bound draft.clients to anyone", "bound draft.drasi to cert:drasi",
                    "bound draft.strict to anyone"], f"only certificates get the platform's roles: {bound}")
    p.isolate("orders")
    p.isolate("billing")
    orders, billing = Deployed(p, "orders"), Deployed(p, "billing")
    p.dctl("kv", "set", "billing/limit", "1")
    p.apply(push_source("s"), query_of("q", "s"), reaction_to("q", "r", "Grpc", service="orders"))
    Browser(p.drasi.ports["http"], ca=p.authority.ca, certificate=p.files("operator")).post(
        "/sources/s/events", insertion("1"))
    bearer = wait_for("a call of Drasi", lambda: next(
        (header for _, headers in orders.calls for header in headers if header[0] == "authorization"), None))
    thief = p.caller("app-orders", bearer)
    get = kv_pb.GetRequest(key="billing/limit")
    get.value.type_url = "type.googleapis.com/core.registry.key_value.v1.Value"

    def steal():
        return thief.call(p.blueprint, f"{KV}/Get", get.SerializeToString())[0]
    check(steal() == "UNAUTHENTICATED", "Drasi's token reads no record")
    denial = {"denials": [{"caller": "cert:app-orders", "right": "WRITE_RECORDS", "pattern": "*"}]}
    answer = Browser(p.blueprint.ports["http"], [bearer], p.authority.ca, p.files("app-orders")).post(
        "/draft.access.v1.AccessService/ReportDenials", denial)
    check(answer.status == 403, f"and reports no denial for an operator to grant: {answer}")

    status = (p.blueprint.address, *p.credentials("operator"))
    p.access("bind", "draft.drasi", "service:drasi")  # as an earlier release did
    p.access("bind", "draft.catalyst", "service:catalyst")
    check(gaps(*status) == {"rights-lent"}, "a role of the token is a finding")
    said = p.access("enable").out
    check(said.count("unbound") == 2 and not gaps(*status), f"enable takes it away: {said}")

    def end_billing(*names):
        return {p.caller(name, billing.bearer, *more).call(p.blueprint, f"{SD}/Finalize",
                                                           {"pid": billing.pid})[0]
                for name in names for more in ((), [("x-draft-proxy", "1")])}
    check(end_billing("app-orders", "stranger") == {"PERMISSION_DENIED"},
          "a caller's token does not end its registration")
    p.access("token", "create", "billing")
    p.access("bind", "billing", "token:billing")
    check(end_billing("app-orders", "stranger") == {"PERMISSION_DENIED"},
          "nor if that service may also register by a token")
    p.access("token", "create", "admin")
    p.access("bind", "operator", "token:admin")
    answer = Browser(p.blueprint.ports["http"], [bearer], p.authority.ca, p.files("stranger")).post(
        "/draft.access.v1.AccessService/ReportDenials", denial)
    check(answer.status == 403, f"an operator's token lets nobody report in Drasi's name: {answer}")
    billing.ask("Finalize", {"pid": billing.pid})
    listed = dctl(p.blueprint.address, *p.credentials("operator"), "services", "list").out
    check(billing.pid not in listed and "billing" not in listed, "the service itself ends it")


def a_service_that_has_its_right_by_a_token_ends_its_registration(running):
    p = Platform(running)
    p.enable()
    service = p.caller("unit", "REGISTER_SERVICES unit")
    identity = sd_pb.InitializeResponse.FromString(
        service.call(p.blueprint, f"{SD}/Initialize", {"name": "unit", "nonce": "n" * 16})[1]
    ).process_identity
    report = {"pid": identity.pid, "token": identity.token.jwt, "runningState": 3, "healthState": 1}
    check(service.call(p.blueprint, f"{SD}/Report", report)[0] == "OK", "it reports")
    done = running.add(Caller(identity.token.jwt)).call(p.blueprint, f"{SD}/Finalize", {"pid": identity.pid})
    check(done[0] == "OK", f"the token of its process is enough: {done}")


main(only_rules_that_are_switched_on_become_strict, drasi_demands_a_right_on_its_own_data,
     a_device_stays_in_the_streams_that_name_devices, only_who_may_change_a_webhook_sees_its_path,
     drasi_uses_a_webhook_whose_path_it_may_not_see, a_service_gains_nothing_by_the_tokens_of_its_callers,
     a_service_that_has_its_right_by_a_token_ends_its_registration)
