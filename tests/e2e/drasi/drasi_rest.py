#!/usr/bin/python3
"""Drasi by plain HTTP: resources, changes, results and streams."""
import http.client
import json
import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from drasi import WARM, Watch, deletion, node, room, single, with_rooms  # noqa: E402
from e2e import ALL, check, main, processes, wait_for  # noqa: E402
from findings import findings  # noqa: E402

QUERIES = "/v1/continuousQueries"
ROOMS = {"subscriptions": [{"id": "rooms"}]}
SSE = {"Accept": "text/event-stream"}


def resources_are_created_shown_and_deleted(running):
    api = with_rooms(single(running))
    query = api.must("GET", f"{QUERIES}/warm")
    check(query["spec"]["queryLanguage"] == "Cypher" and query["spec"]["container"] == "default",
          "defaults are filled in")
    check([query["status"][k] for k in ("status", "container", "errorMessage", "sequence")] ==
          ["Running", "default", None, 3], "the status has the members of the original")
    check(api.must("PUT", f"{QUERIES}/warm", query["spec"]) == query, "it can be put back")
    as_yaml = f"query: {WARM}\nsources:\n  subscriptions:\n  - id: rooms\n".encode("utf-16")
    check(api.must("PUT", f"{QUERIES}/warm", as_yaml) == query, "also as YAML")
    check(api.must("GET", QUERIES) == [query], "the list has it")
    api.refuses(409, "warm", "PUT", f"{QUERIES}/warm", {"query": WARM + "2", "sources": ROOMS})
    check(api.status("sources", "rooms")["available"], "the source is available")
    check(api.must("GET", "/v1/queryContainers")[0]["spec"] ==
          {"outboxEvents": 100000, "stepsMax": 1000000}, "the container is there from the start")
    api.reaction("log", "Log", ["warm"])
    check(api.wait("reactions", "log")["status"]["available"], "a reaction runs")
    api.refuses(400, "warm", "DELETE", "/v1/sources/rooms")
    api.refuses(400, "log", "DELETE", f"{QUERIES}/warm")
    for path in ("/v1/reactions/log", f"{QUERIES}/warm", "/v1/sources/rooms"):
        check(api.call("DELETE", path) == (204, None), f"{path} is deleted")
        api.refuses(404, path.split("/")[-1], "DELETE", path)
    check(api.node.stop() == 0, "it stops")


def a_top_list_is_read_in_order_also_after_a_restart(running):
    api = with_rooms(single(running))
    api.push("rooms", *[room(key, temp) for key, temp in zip("abcde", (3, 9, 1, 7, 5))])
    api.query("top", "MATCH (r:Room) RETURN r.temp ORDER BY r.temp DESC LIMIT 3", ["rooms"])

    def read():
        first = api.must("GET", f"{QUERIES}/top/results?limit=2")
        rest = api.must("GET", f"{QUERIES}/top/results?pageToken={first['nextPageToken']}")
        return [row["temp"] for row in first["rows"] + rest["rows"]]

    check(read() == [9, 7, 5], f"the pages are in order: {read()}")
    check(api.node.stop() == 0, "it stops")
    api.node.start()
    api.wait("continuousQueries", "top")
    api.push("rooms", deletion("b"), room("c", 6))
    check(read() == [7, 6, 5], f"the list goes on after a restart: {read()}")


def wrong_resources_are_refused_with_the_field(running):
    api = with_rooms(single(running))
    key = {"label": "Room", "property": "id"}
    for words, spec in {
        "'spec.query' is missing": {"query": ""},
        "1:32: LIMIT": {"query": "MATCH (r) RETURN r.id, r LIMIT r.id"},
        "1:32: 1: a constant orders nothing": {"query": "MATCH (r) RETURN r.id ORDER BY 1"},
        "16": {"query": WARM + " " * 17000},
        "'spec.source' is unknown": {"source": {}},
        "'spec.queryLanguage'": {"queryLanguage": "SQL"},
        "this is the container 'default'": {"container": "other"},
        "'spec.sources' must be a map": {"sources": ["rooms"]},
        "'spec.sources.subscriptions' is missing": {"sources": {}},
        "subscriptions[0].id' is missing": {"sources": {"subscriptions": [{}]}},
        "'cellar'": {"sources": {"subscriptions": [{"id": "cellar"}]}},
        "names 'm'": {"sources": {"subscriptions": [{"id": "rooms", "pipeline": ["m"]}]}},
        "two items": {"sources": {**ROOMS, "joins": [{"id": "J", "keys": [key]}]}},
    }.items():
        api.refuses(400, words, "PUT", f"{QUERIES}/q", {"query": WARM, "sources": ROOMS, **spec})
    api.refuses(400, "body:", "PUT", f"{QUERIES}/q", b'{"query": [')
    api.refuses(400, "'spec.query' is missing", "PUT", f"{QUERIES}/q", b"")
    api.refuses(400, "Oracle", "PUT", "/v1/sources/s", {"kind": "Oracle"})
    for name in ("a%22b", "%ff", "x" * 129, ""):
        api.refuses(400, "letters", "PUT", f"/v1/sources/{name}", {"kind": "Push"})
    api.refuses(400, "stepsMax", "PUT", "/v1/queryContainers/default", {"stepsMax": -1})
    api.refuses(400, "300", "GET", f"{QUERIES}/warm/ready-wait?timeout=301")
    api.refuses(400, "1000", "GET", f"{QUERIES}/warm/results?limit=1001")
    api.refuses(400, "token", "GET", f"{QUERIES}/warm/results?pageToken=zz")
    for path in (f"{QUERIES}/q/watch", f"{QUERIES}/q/ready-wait", "/v1/sources/rooms/watch",
                 "/v1/sourceProviders"):
        api.refuses(404, "", "GET", path)
    check(len(api.must("GET", QUERIES)) == 1, "nothing was created")


def changes_are_applied_all_or_none(running):
    api = with_rooms(single(running))
    one, batch = "/sources/rooms/events", "/sources/rooms/events/batch"
    api.must("POST", batch, {"events": [room("a", 71), room("b", 72)]})
    api.must("POST", one, {"operation": "delete", "id": "b"})
    check(api.rows("warm") == [{"id": "a", "temp": 71}], "batch and delete as the original has them")
    for words, change in {"'operation'": {**room("c", 1), "operation": "upsert"},
                          "'id' must be of type text": node(7, "Room"),
                          "480": room("c" * 481, 1), "64 KiB": room("c", "x" * 66000),
                          "'timestamp'": {**room("c", 1), "timestamp": "noon"},
                          "change 2: a change is an object": 7}.items():
        api.refuses(400, words, "POST", batch, [room("a", 99), change])
    api.refuses(400, "1000", "POST", batch, [room("a", 99)] * 1001)
    api.refuses(400, "1 MiB", "POST", batch, [room("a", 99, x="x" * 60000)] * 20)
    api.refuses(400, "line 1", "POST", one, b"")
    api.refuses(404, "cellar", "POST", "/sources/cellar/events", room("a", 99))
    check(api.rows("warm") == [{"id": "a", "temp": 71}], "none of these was applied")
    for temp, request in ((80, "first"), (81, "second"), (80, "first")):
        api.must("POST", one, room("a", temp), {"draft-request-id": request})
    status = api.call("POST", one, room("a", 82), {"draft-request-id": "first"})[0]
    check(status == 400, "another change with a used request id is refused")
    check(api.rows("warm") == [{"id": "a", "temp": 81}], "a repeated request counts once")
    wait_for("the metrics", lambda: api.metric('drasi_changes_total{source="rooms"}') == 5 and
             api.metric('drasi_results_total{query="warm"}') == 5)
    check(api.metric('drasi_steps_total{query="warm"}') > 0 and api.metric("drasi_diverged") == 0,
          "metrics count changes, rows and steps")
    api.refuses(409, "change 2", "POST", batch, [room("a", 1, **{k: "x" * 40000}) for k in "xy"])


def events_have_their_exact_form(running):
    api = with_rooms(single(running))
    watch = api.watch("warm")
    watch.wait_rows([])
    raw = http.client.HTTPConnection("127.0.0.1", api.node.ports["http"], timeout=60)
    raw.request("GET", f"{QUERIES}/warm/watch")
    array = raw.getresponse()
    first = array.readline()
    big = 2**53 + 1
    api.push("rooms", *({**room("a", big + i), "timestamp": 1700000000 * 1000**i} for i in range(4)))
    api.push("rooms", deletion("a"), room("b", 70.5), atomic=True)
    watch.wait_rows([{"id": "b", "temp": 70.5}])
    check(watch.events[1] == {
        "kind": "change", "queryId": "warm", "sequence": 4, "sourceTimeMs": 1700000000000,
        "addedResults": [{"id": "a", "temp": big}], "updatedResults": [], "deletedResults": [],
        "addedSignatures": [1], "deletedSignatures": []}, "an added row, with 64 bits")
    check(watch.events[2]["updatedResults"] == [
        {"before": {"id": "a", "temp": big}, "after": {"id": "a", "temp": big + 1},
         "groupingKeys": [], "rowSignature": 1}], "an updated row")
    check({e["sourceTimeMs"] for e in watch.events[1:5]} == {1700000000000}, "all units of time")
    check(len(watch.events) == 6, "an atomic batch is one event")
    first += b"".join(array.readline() for _ in range(5))
    api.must("DELETE", f"{QUERIES}/warm")
    wait_for("the end of the stream", watch.ended)
    check(watch.signals() == ["deleted"], "a watcher hears of the deletion")
    check(json.loads(first + array.read())[1:6] == watch.events[1:6], "without Accept it is an array")


def a_browser_gets_what_it_missed_or_all_rows(running):
    api = with_rooms(single(running))
    api.must("PUT", "/v1/queryContainers/default", {"outboxEvents": 10})
    api.push("rooms", room("a", 71), room("b", 71))
    first = api.watch("warm", SSE)
    cluster = first.answer.headers["drasi-cluster-id"]
    wait_for("the rows", lambda: first.last_id == f"5@{cluster}")
    first.close()
    api.push("rooms", deletion("a"))
    second = api.watch("warm", {**SSE, "Last-Event-ID": first.last_id}, first.folded)
    second.wait_rows(api.rows("warm"))
    check([e["sequence"] for e in second.events] == [6], "it gets the missed event only")
    api.push("rooms", *(room(str(i), 80) for i in range(2500)))
    rows = api.rows("warm")
    check(len({row["id"] for row in rows}) == len(rows) == 2501, "pages hold every row once")
    second.wait_rows(rows)
    for last in ("5", "9999", "reset"):
        late = api.watch("warm", {**SSE, "Last-Event-ID": last}, first.folded)
        wait_for("the reset", lambda: late.signals() == ["bootstrapStarted", "bootstrapCompleted"])
        wait_for("its id", lambda: late.last_id == f"2506@{cluster}")
        check(late.rows() == rows, f"after id {last} it gets all rows")
    check([e.get("more") for e in late.events[1:-1]] == [True, True, None], "in three pages")
    check(api.node.stop() == 0, "it stops with open streams")


def tried_queries_leave_nothing_behind(running):
    api = single(running)
    api.source("rooms")
    api.push("rooms", room("a", 71))
    tries = [Watch(api.node, "/v1/try", {"query": WARM}) for _ in range(16)]
    api.refuses(429, "16", "POST", "/v1/try", {"query": WARM})
    api.refuses(400, "1:1", "POST", "/v1/try", {"query": "SELECT 1"})
    api.push("rooms", room("a", 72))
    check(api.must("GET", QUERIES) == [], "they are in no list")
    for watch in tries:
        watch.wait_rows([{"id": "a", "temp": 72}])
        path = f"{QUERIES}/{watch.events[0]['queryId']}"
        api.must("GET", path)
        watch.close()
        wait_for("its removal", lambda: api.call("GET", path)[0] == 404, 15)
    check("Room" in api.must("POST", "/v1/explain", {"query": WARM})["plan"], "it is explained")


def the_try_of_a_killed_node_expires(running):
    api = with_rooms(single(running))
    lost = Watch(api.node, "/v1/try", {"query": WARM})
    lost.wait_rows([])
    api.node.kill()
    api.node.start()
    kept = Watch(api.node, "/v1/try", {
        "query": "MATCH (r) WHERE drasi.trueFor(true, duration({seconds: 35})) RETURN r.id"})
    api.push("rooms", room("a", 71))
    kept.wait_rows([{"id": "a"}], 60)
    check(api.call("GET", f"{QUERIES}/{lost.events[0]['queryId']}")[0] == 404,
          "it is gone, and one with a client has stayed")


def a_costly_query_stops_alone_and_is_built_anew(running):
    api = with_rooms(single(running))
    api.must("PUT", "/v1/queryContainers/default", {"stepsMax": 2000})
    text = "MATCH (r:Room) UNWIND range(1, r.temp) AS i RETURN count(i) AS n"
    spec = api.query("costly", text, ["rooms"])["spec"]
    watch, tried = api.watch("costly"), Watch(api.node, "/v1/try", spec)
    api.push("rooms", room("a", 2))
    tried.wait_rows([{"n": 2}])
    watch.wait_rows([{"n": 2}])
    api.push("rooms", room("b", 9000))
    api.refuses(503, "TerminalError", "GET", f"{QUERIES}/costly/ready-wait")
    check(api.rows("costly") == [{"n": 2}] and len(api.rows("warm")) == 1,
          "its last rows stay, and the other query goes on")
    found = findings(processes.held_address(), env={"DRAFT_QUERIES_ENDPOINT": api.node.address})
    check("!query-failed/costly" in found and "!query-failed/warm" not in found, "dctl status finds it")
    wait_for("the end of the try", tried.ended)
    check("steps" in tried.events[-1]["message"], "a try ends with the reason")
    api.push("rooms", room("b", 3))
    api.must("PUT", f"{QUERIES}/costly?upgrade=true", spec)
    watch.wait_rows([{"n": 5}])
    check(watch.signals()[0] == "stopped", "its watcher saw it stop and go on")

    spec = api.query("forgets", "MATCH (r:Room), (:Lamp) RETURN drasi.previousValue(count(r)) AS n",
                     ["rooms"])["spec"]
    api.must("DELETE", f"{QUERIES}/costly")
    for n in range(10):
        api.push("rooms", *[room(f"r{n}-{i}", 1) for i in range(100)])
    api.push("rooms", node("lamp", "Lamp"))

    def is_found():
        return "query-rebuilt/forgets" in findings(processes.held_address(),
                                                   env={"DRAFT_QUERIES_ENDPOINT": api.node.address})
    wait_for("a rebuild", lambda: "forgotten" in str(api.status("continuousQueries", "forgets")))
    check(is_found(), "dctl status finds a query that has lost its history")
    wait_for("the log", lambda: any("stepsMax" in line and "forgets" in line
                                    for line in api.node.output().splitlines()))
    check(api.metric('drasi_rebuilds_total{query="forgets"}') == 1, "a metric counts it")
    api.must("PUT", f"{QUERIES}/forgets?upgrade=true", spec)
    wait_for("an upgrade to end the finding", lambda: not is_found(), 30, 0.2)


def a_query_waits_for_a_source_that_fails(running):
    api = single(running)
    api.source("events", "Catalyst", stream="events", label="Room")
    api.query("warm", WARM, ["events"], wait=False)
    wait_for("the reason", lambda: "brokers.catalyst.url" in
             api.status("sources", "events")["messages"].get("error", ""))
    api.refuses(503, "Configured", "GET", f"{QUERIES}/warm/ready-wait?timeout=0")
    api.refuses(503, "Configured", "GET", f"{QUERIES}/warm/results")
    api.refuses(400, "Push", "POST", "/sources/events/events", room("a", 1))


def request_ids_belong_to_their_source(running):
    api = with_rooms(single(running))
    api.source("cellar")
    for source in ("cellar", "rooms"):
        api.must("POST", f"/sources/{source}/events", room("a", 80), {"draft-request-id": "1"})
    check(len(api.rows("warm")) == 1, "the same id at another source is another request")


def pages_of_other_sites_cannot_write(running):
    api = with_rooms(single(running, ["--service.network.origins=https://friend.example"]))
    for origin, status in [("https://other.example", 403), ("null", 403), (api.node.url(""), 200),
                           ("https://friend.example", 200)]:
        for path, body in [("/sources/rooms/events", room("a", 80)), ("/v1/explain", {"query": WARM})]:
            got, _ = api.call("POST", path, body, {"Origin": origin, "Content-Type": "text/plain"})
            check(got == status, f"{path} from {origin}: {got}")


main(request_ids_belong_to_their_source, pages_of_other_sites_cannot_write,
     resources_are_created_shown_and_deleted, wrong_resources_are_refused_with_the_field,
     changes_are_applied_all_or_none, events_have_their_exact_form,
     a_browser_gets_what_it_missed_or_all_rows, tried_queries_leave_nothing_behind,
     a_costly_query_stops_alone_and_is_built_anew, a_query_waits_for_a_source_that_fails,
     a_top_list_is_read_in_order_also_after_a_restart,
     *[the_try_of_a_killed_node_expires] * ALL)
