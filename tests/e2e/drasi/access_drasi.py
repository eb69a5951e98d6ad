#!/usr/bin/python3
"""What the access rules hide does not reach a caller through Drasi, nor through Prometheus' targets."""
import json
from unittest import mock

import lib  # noqa: F401
import drasi
import e2e
from e2e import VALUE, check, client, main, wait_for
from guarded import OUTSIDE, Caller, Platform
from registered import Registered

with mock.patch.object(e2e, "main"):
    from drasi_access import Issuer

TYPE = VALUE.split("/")[1]
QUERIES = "/v1/continuousQueries"
VALUES = "MATCH (v:Value) RETURN v.data AS data"
WATCH = "draft.queries.v1.ResultService/Watch"


def spec(text, *sources):
    return {"query": text, "sources": {"subscriptions": [{"id": name} for name in sources]}}


def watch(caller, node, query):
    return caller.open(node, WATCH, bytes([10, len(query)]) + query.encode())


def drasi_shows_only_what_its_caller_may_read(running):
    issuer = Issuer(running)
    p = Platform(running, "catalyst", flags=["--blueprint.registry.ttl=10m"])
    node = running.member("drasi", p.cluster, [f"--drasi.auth.keys={issuer.public}", "--drasi.auth.issuer=us",
                                               f"--brokers.catalyst.url=http://{p.catalyst.address}"])
    p.members.append(node)
    p.dctl("kv", "set", "k", "hidden")
    p.dctl("streams", "create", "orders")
    p.dctl("streams", "create", "changes")
    operator = drasi.with_rooms(drasi.Rest(node))
    operator.source("records", "Blueprint", types=[TYPE])
    operator.source("processes", "Blueprint", processes=True)
    operator.source("orders", "Catalyst", stream="orders", label="Order")
    operator.source("changes", "Debezium", stream="changes", keys={"*": ["id"]})
    operator.query("changed", "MATCH (o:orders) RETURN o.id AS id", ["changes"])
    operator.query("values", VALUES, ["records"])
    operator.query("names", "MATCH (p:Process) RETURN p.name AS name", ["processes"])
    operator.query("sold", "MATCH (o:Order) RETURN o.id AS id", ["orders"])
    operator.source("copies", "Query", query="values", label="Value")
    operator.query("copied", VALUES, ["copies"])
    with client(p.blueprint.address) as registry:
        process = Registered(registry, "reader")
        for name in ("shop", "hidden"):  # only listed; nobody connects to them
            Registered(registry, name, metadata=[{"key": "draft.http_address", "value": f"{name}.invalid:80"},
                                                 {"key": "metrics_path", "value": "/metrics"}])
        p.enable()
    p.ask("ChangeRules", {"bind": [{"role": "reader", "caller": "service:reader"},
                                   {"role": "all", "caller": "anyone"}]})
    p.change("reader", grant=["CONSUME_STREAMS drasi.rooms"])
    reader = running.add(Caller(process.token))
    manager = drasi.Rest(node, dict([OUTSIDE, ("authorization", f"Bearer {issuer.token('manage')}")]))

    def results(query):
        return reader.http(node, f"{QUERIES}/{query}/results")[::2]
    wait_for("Blueprint's keys", lambda: results("warm")[0] == 200)
    check(results("copied")[0] == 403, "a query's result hides what flows into it")
    for query, right in (("changed", "CONSUME_STREAMS changes"), ("values", "READ_RECORDS *"),
                         ("names", "FIND_SERVICES *"), ("sold", "CONSUME_STREAMS orders")):
        check(results(query)[0] == 403 and watch(reader, node, query).end()[0] == "PERMISSION_DENIED",
              f"{query} is refused: {results(query)[1]}")
        p.change("reader", grant=[right])
        check(results(query)[0] == 200, f"and served with {right}")
    check(b"hidden" in results("copied")[1], "so is the query behind it")
    stream = watch(reader, node, "values").until(b"hidden")
    p.change("reader", revoke=["READ_RECORDS *"], grant=["READ_RECORDS k*"])
    check(stream.end()[0] == "PERMISSION_DENIED", "a watch ends when the right becomes narrower")

    operator.query("empty", VALUES, ["processes"])
    stream = watch(reader, node, "empty").until()
    operator.source("processes", "Blueprint", processes=True, types=[TYPE])
    check(stream.end()[0] == "PERMISSION_DENIED" and not stream.has(b"hidden"),
          "and when its source gets records that the caller may not read")

    for method, path, body in (
            ("PUT", "/v1/sources/own", {"kind": "Blueprint", "properties": {"types": [TYPE]}}),
            ("PUT", f"{QUERIES}/own", spec(VALUES, "records")),
            ("PUT", "/v1/sources/records", {"kind": "Push"}),
            ("PUT", "/v1/sources/own", {"kind": "Query", "properties": {"query": "copied", "label": "L"}}),
            ("PUT", "/v1/reactions/own", {"kind": "Log", "queries": {"values": ""}}),
            ("DELETE", f"{QUERIES}/values", None),
            ("POST", "/v1/try", spec(VALUES, "records")), ("POST", "/v1/explain", spec(VALUES, "records"))):
        manager.refuses(403, "records", method, path, body)
    for properties in ({"stream": "changes", "keys": {"*": ["id"]}},
                       {"brokers": [e2e.processes.held_address()], "topics": ["draft-orders"]}):
        manager.refuses(403, "consume", "PUT", "/v1/sources/own",
                        {"kind": "Debezium", "properties": properties})
    manager.refuses(404, "later", "PUT", f"{QUERIES}/own", spec(VALUES, "later"))
    tried = drasi.Watch(node, "/v1/try", spec(VALUES), manager.headers)
    tried.wait_rows([])
    tried.close()
    check(tried.events and "hidden" not in json.dumps(tried.events), "a try leaves such sources out")
    manager.query("own", drasi.WARM, ["rooms"])
    reaction = {"kind": "Catalyst", "queries": {"own": ""}, "properties": {"stream": "orders"}}
    manager.refuses(403, "produce", "PUT", "/v1/reactions/own", reaction)
    p.change("all", grant=["READ_RECORDS *", "PRODUCE_STREAMS orders"])
    manager.must("PUT", "/v1/reactions/own", reaction)
    manager.query("allowed", VALUES, ["records"])
    check({"data": "hidden"} in operator.rows("allowed"), "with the rights it is applied")

    prometheus = p.caller("prometheus", "FIND_SERVICES sh*")
    found = json.loads(prometheus.http(p.blueprint, "/prometheus/targets?prefix=sh")[2])
    check([target["labels"]["service"] for target in found] == ["shop"], "Prometheus gets what it may find")
    check(prometheus.http(p.blueprint, "/prometheus/targets")[0] == 403, "and no list with gaps")


main(drasi_shows_only_what_its_caller_may_read)
