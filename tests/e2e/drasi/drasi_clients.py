#!/usr/bin/python3
"""Drasi by gRPC, with our package and that of the original, and by dctl."""
import itertools
import json
import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from drasi import WARM, deletion, node, relation, room, single, with_rooms  # noqa: E402
from drasi_grpc import Queries, events, first_rows, fold, plain  # noqa: E402
from e2e import check, main, processes, refused, release_only, wait_for  # noqa: E402

SLOW = [("grpc.http2.bdp_probe", 0), ("grpc.http2.lookahead_bytes", 65536)]
FILE = """\
# As files of the original are written.
apiVersion: v1
kind: Reaction
name: log
spec:
  kind: Log
  identity: {kind: None}
  queries:
    waiting:
---
apiVersion: v1
kind: ContinuousQuery
name: waiting
spec:
  mode: query
  view: {enabled: true, retentionPolicy: {latest: }}
  sources:
    subscriptions:
      - id: 1.10
        nodes:
          - sourceLabel: Order
          - sourceLabel: Driver
    joins:
      - id: DRIVEN_BY
        keys: [{label: Order, property: driver}, {label: Driver, property: id}]
  query: >
    MATCH (o:Order)-[:DRIVEN_BY]->(d:Driver)
    RETURN o.id AS orderId, d.name AS driver
---
kind: Source
name: 1.10
spec: {kind: Push}
---
"""


def clients(running):
    api = with_rooms(single(running))
    return api, running.add(Queries(api.node))


def requests(*temps, first=1):
    return [{"source": "rooms", "changes": [room("a", temp)], "request": i}
            for i, temp in enumerate(temps, first)]


def resources_are_applied_together(running):
    api, call = clients(running)
    source = {"source": {"name": "s", "kind": "Push"}}
    query = {"continuousQuery": {
        "name": "q", "query": "MATCH (r:Room) RETURN r.temp AS temp, count(r) AS n",
        "sources": {"subscriptions": [{"id": "s"}]}}}
    changed = {"continuousQuery": {**query["continuousQuery"], "name": "warm"}}
    refused(lambda: call("Apply", resources=[source, changed]), "ALREADY_EXISTS", "warm", "a change")
    refused(lambda: call("Get", kind="Source", name="s"), "NOT_FOUND", "'s'", "nothing was applied")
    refused(lambda: call("Apply", resources=[{}]), "INVALID_ARGUMENT", "no spec", "an empty one")
    refused(lambda: call("List", kind="Table"), "INVALID_ARGUMENT", "Table", "an unknown kind")
    call("Apply", resources=[query, source, {"queryContainer": {"name": "default", "stepsMax": 9999}}])
    check(call("Wait", kind="ContinuousQuery", name="q").status.state == "Running", "it runs")
    listed = call("List", kind="ContinuousQuery").resources
    check(list(call("Apply", resources=list(map(plain, listed))).resources) == list(listed) and
          [r.continuous_query.name for r in listed] == ["q", "warm"], "the list can be applied again")
    api.push("s", room("a", 2**60), room("b", 2**60), room("c", [1.5, {"x": True}]))
    page = call("Read", query="q", limit=1)
    rest = call("Read", query="q", pageToken=page.next_page_token)
    check(sorted(map(plain, [*page.rows, *rest.rows]), key=lambda row: row["n"]) ==
          [{"temp": [1.5, {"x": True}], "n": 1}, {"temp": str(2**60), "n": 2}] and
          not rest.next_page_token, "two pages; a large integer is text")
    told = list(itertools.islice(events(call("Watch", query="q", afterSequence=0)), 5))
    check([e.control_signal.kind for e in told[:3]] == ["bootstrapStarted", "bootstrapCompleted", "running"]
          and told[4].updated_results[0].grouping_keys == ["temp"], "events from the first on")
    refused(lambda: list(call("Watch", query="q", afterSequence=99)), "OUT_OF_RANGE", "6", "ahead")
    refused(lambda: call("Delete", kind="Source", name="s"), "FAILED_PRECONDITION", "'q'", "needed")


def pushes_keep_their_order(running):
    api, call = clients(running)
    watches = [call("Watch", query="warm") for _ in range(2)]
    check([first_rows(w) for w in watches] == [({}, 3)] * 2, "there are no rows at first")
    api.source("other")
    sent = requests(*range(100, 1100))
    for request in sent[::100]:
        request["changes"] += [room("cold", 1)] * 999
    sent.insert(500, {"source": "other", "changes": [room("a", 99)], "request": 0})
    check([a.request for a in call("Push", sent)] == [r["request"] for r in sent], "all are answered")
    for watch in watches:
        check([e.updated_results[0].after["temp"] for e in itertools.islice(events(watch), 1, 1000)]
              == list(range(101, 1100)), "each change is one event")
    stream = call("Push", [*requests(80), {"source": "rooms", "changes": [{}]}, *requests(81)])
    check(next(stream).request == 1, "what came before a bad request is answered")
    refused(lambda: next(stream), "INVALID_ARGUMENT", "change 1", "the bad one ends the stream")
    check(api.rows("warm")[0]["temp"] == 80, "nothing behind it is applied")
    refused(lambda: list(call("Push", [{"source": "rooms", "changes": [room("a\0", 1)], "request": 7}])),
            "INVALID_ARGUMENT", "request 7: field", "one that cannot be decoded")
    refused(lambda: list(call("Push", [{"source": "x", "changes": [room("a", 1)]}])), "NOT_FOUND",
            "'x'", "an unknown source")
    growing = [{"source": "rooms", "changes": [room("b", 1, **{k: "x" * 40000})]} for k in "xy"]
    refused(lambda: list(call("Push", growing)), "ABORTED", "64 KiB", "a merge that is too large")
    call.metadata = [("draft-request-id", "sensor-7")]
    list(call("Push", requests(90, 91)))
    list(call("Push", requests(90)))
    refused(lambda: list(call("Push", requests(92))), "INVALID_ARGUMENT", "another request",
            "other changes under a used number")
    check(api.rows("warm")[0]["temp"] == 91, "a repeated request counts once")
    refused(lambda: list(call("Push", requests(90) * 2)), "INVALID_ARGUMENT", "rise", "equal numbers")
    check(api.node.stop() == 0, "it stops with open streams")


@release_only("it measures memory")
def slow_watchers_cost_little_and_miss_nothing(running):
    api, _ = clients(running)
    api.query("wide", "MATCH (r:Room) RETURN r.id, r.temp, r.text", ["rooms"])
    api.push("rooms", room("a", 0, text="x" * 20000))
    streams = [running.add(Queries(api.node, options=SLOW))("Watch", query="wide") for _ in range(10)]
    for stream in streams:
        first_rows(stream)
    before = api.node.server.memory()["RssAnon"]
    for at in range(1, 601, 50):
        api.push("rooms", *(room("a", at + i) for i in range(50)))
    check([e.sequence for e in itertools.islice(events(streams[0]), 600)] == list(range(5, 605)),
          "one that reads late gets every event")
    grown = (api.node.server.memory()["RssAnon"] - before) >> 20
    check(grown < 100, f"nine others are 24 MB behind each, and the node has grown by {grown} MiB")
    api.must("PUT", "/v1/queryContainers/default", {"outboxEvents": 1})
    api.push("rooms", room("a", 0, text=""), *(room("a", i) for i in range(999)))
    api.rows("wide")
    refused(lambda: list(streams[1]), "OUT_OF_RANGE", "", "one that fell off the outbox")


def rows_may_change_between_their_pages(running):
    api, _ = clients(running)
    api.query("wide", "MATCH (r:Room) OPTIONAL MATCH (r)-[:IN]->(f:Floor) "
              "RETURN r.id AS id, r.temp AS temp, r.text AS text", ["rooms"])
    for at in range(0, 400, 40):
        api.push("rooms", *(room(str(at + i), 1, text="x" * 20000) for i in range(40)))
    stream, rows = running.add(Queries(api.node, options=SLOW))("Watch", query="wide"), {}
    fold(rows, next(stream))
    api.push("rooms", node("f", "Floor"),
             *((deletion(str(i)), room(str(i), 2), relation(f"in{i}", "IN", str(i), "f"))[i % 3]
               for i in range(400)), room("last", 3))
    last = api.status("continuousQueries", "wide")["sequence"]
    for response in stream:
        fold(rows, response)
        if response.events and response.events[-1].sequence == last:
            break
    check(sorted(rows.values(), key=lambda row: row["id"]) == api.rows("wide"), "the map ends right")


def clients_of_the_original_work(running):
    api, call = clients(running)
    api.query("next", "MATCH (a:Room)-[:NEXT]->(b:Room) RETURN a.id AS a, b.id AS b", ["rooms"])

    def metadata(key, label="Room"):
        return {"reference": {"sourceId": "rooms", "elementId": key}, "labels": [label]}

    def insert(key):
        return {"type": 1, "sourceId": "a client", "element": {"node": {
            "metadata": metadata(key), "properties": {"id": key, "temp": 80}}}}
    sent = [insert(str(i)) for i in range(250)]
    sent.insert(150, {"type": 1})
    check([(a.success, a.events_processed) for a in call("StreamEvents", sent)] ==
          [(True, 100), (False, 150), (True, 200), (True, 250)], "a bad change does not end a stream")
    check(call("SubmitEvent", event={"type": 1, "sourceId": "rooms", "element": {"relation": {
        "metadata": metadata("n", "NEXT"), "inNode": {"elementId": "1"},
        "outNode": {"elementId": "2"}}}}).success and api.rows("next") == [{"a": "1", "b": "2"}],
        "a relation begins at in_node")
    call("SubmitEvent", event={"type": 3, "metadata": metadata("1")})
    check(len(api.rows("warm")) == 249, "a delete")
    lost = call("SubmitEvent", event={"type": 3, "sourceId": "x",
                                      "metadata": {"reference": {"elementId": "1"}}})
    check(not lost.success and "'x'" in lost.error and not call("SubmitEvent").success, "bad ones")
    check(not list(call("RequestBootstrap")) and call("HealthCheck").status == 1, "the other calls")


def dctl_applies_watches_and_tries(running):
    api = single(running)
    lines = "\n".join(map(json.dumps, [node("o", "Order", id=17, driver=7),
                                       node("d", "Driver", id="7", name="Kim")]))
    done = api.dctl("queries", "apply", "-f", "-", stdin=FILE.replace("joins", "join"))
    check(done.code != 0 and "input:11: ContinuousQuery 'waiting': 'spec.sources.join'" in done.err,
          done.err.strip())
    check("DRIVEN_BY" in api.dctl("queries", "explain", "-f", "-", stdin=FILE).out, "explain")
    done = api.dctl("queries", "apply", "-f", "-", stdin=FILE)
    check(done.code == 0 and done.err.count("is ignored") == 3, f"apply: {done.err!r}")
    check(api.dctl("queries", "wait", "waiting").code == 0, "wait")
    watch = processes.Server([f"{processes.BIN}/dctl", "queries", "watch", "waiting", "-n", "3",
                              "--endpoint", api.node.address], log=f"{api.node.directory}/watch")
    check(api.dctl("sources", "push", "1.10", "-", stdin=lines).code == 0, "push")
    wait_for("the warning about 7 and '7'", lambda: "integer" in watch.tail())
    wait_for("its metric", lambda: api.metric('drasi_join_type_mismatches{query="waiting"}') == 1)
    api.push("1.10", node("d", "Driver", id=7))
    check(api.dctl("queries", "rows", "waiting").out.split() == ["orderId", "driver", "17", "Kim"],
          "rows, with the columns in their order")
    api.node.kill()
    api.node.start()
    api.push("1.10", node("d", "Driver", name="K m\x1b"), deletion("o"))
    check(watch.process.wait(60) == 0 and
          [line for line in watch.tail().splitlines() if not line.startswith("dctl")] ==
          ["+ orderId=17 driver=Kim", '~ orderId=17 driver=Kim->"K m\\u001b"',
           '- orderId=17 driver="K m\\u001b"'], f"watch goes on over a restart:\n{watch.tail()}")
    count = "MATCH (n) RETURN count(n) AS n"
    check(api.dctl("queries", "try", count, "-n", "1", "--source", "1.10").out == "+ n=1\n", "try")
    check(api.dctl("queries", "try", count, "-f", "-", stdin=lines).out == "+ n=2\n", "try a file")
    check("Room" in api.dctl("queries", "explain", WARM).out, "explain a text")
    wait_for("a reaction that has caught up", lambda: api.dctl("reactions", "list").out.split()[5:9] ==
             ["log", "Log", "Running", "0"])
    check("push" in api.dctl("sources", "load", "1.10").err.lower(), "pushes have no snapshot")
    for group, name in (("reactions", "log"), ("queries", "waiting"), ("sources", "1.10")):
        shown = api.dctl(group, "get", name).out
        check(api.dctl("queries", "apply", "-f", "-", stdin=shown).code == 0, "get prints a file")
        check(api.dctl(group, "list", "-o", "json").json()[0]["name"] == name, f"{group} list")
        check([api.dctl(group, "delete", name).code for _ in range(2)] == [0, 3], f"{group} delete")


def dctl_names_the_line_of_a_bad_change(running):
    api = with_rooms(single(running))
    good = "\n" + "".join(json.dumps(room(str(i), 1)) + "\n" for i in range(1001))
    good += json.dumps(room("a", 1, x="x" * 40000)) + "\n\n"
    push, attempt = ["sources", "push", "rooms", "-"], ["queries", "try", WARM, "-f", "-"]
    for words, bad in [(push, {"operation": "eat"}), (push, {"colour": 1}),
                       (push, room("a", 1, y="y" * 40000)), (attempt, {"operation": "eat"})]:
        done = api.dctl(*words, stdin=good + json.dumps(bad))
        check(done.code != 0 and "line 1005: " in done.err and "request" not in done.err, done.err)


main(resources_are_applied_together, pushes_keep_their_order,
     slow_watchers_cost_little_and_miss_nothing, rows_may_change_between_their_pages,
     clients_of_the_original_work, dctl_applies_watches_and_tries,
     dctl_names_the_line_of_a_bad_change)
