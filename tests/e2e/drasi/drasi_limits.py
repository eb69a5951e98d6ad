"""Extreme queries and changes give right results or a clear error, and hold up nobody else."""
import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
import drasi  # noqa: E402
from drasi import deletion, node, room  # noqa: E402
from drasi_grpc import Queries  # noqa: E402
from e2e import check, main, refused, wait_for  # noqa: E402

KIND = "continuousQueries"


def start(running):
    api = drasi.with_rooms(drasi.single(running))
    api.source("s")
    return api


def stopped(api, name, words):
    wait_for("the end of its rebuild", lambda: api.status(KIND, name)["state"] != "Bootstrapping", 90)
    status = api.status(KIND, name)
    check(status["state"] == "TerminalError" and words in status["error"],
          f"'{name}' is in {status['state']}: {status['error']}")


def unwinding(api, name, *rules, wait=True):
    api.query(name, "MATCH (c:C) RETURN c.value AS v", [{"id": "s", "pipeline": ["u"]}], wait,
              middleware=[{"kind": "unwind", "name": "u", "P": [{"label": "C", **r} for r in rules]}])


def a_timer_that_sets_itself_again_leaves_time_for_others(running):
    api = start(running)
    api.query("q", "MATCH (a:A) RETURN datetime.realtime().epochMillis AS now, "
              "drasi.trueLater(true, datetime.realtime() + duration('PT0.001S'))", ["s"])
    watch = api.watch("q")
    watch.wait_rows([])
    api.push("s", node("a", "A"))
    wait_for("some timers", lambda: len(watch.events) > 3)
    update = watch.events[3]["updatedResults"][0]
    check(update["after"]["now"] - update["before"]["now"] >= 1000, "it runs once a second")


def middleware_that_costs_too_much_stops_only_its_queries(running):
    api = start(running)
    unwinding(api, "modest", {"selector": "$.large[0]"})
    greedy = [{"selector": "$.large" + " " * i} for i in range(99)]
    unwinding(api, "greedy", *greedy)
    api.push("s", node("p", "P", large=[True] * 30000), node("q", "P", large=[7]), atomic=True)
    check(api.rows("modest") == [{"v": 7}, {"v": True}], "another pipeline has missed nothing")
    stopped(api, "greedy", "middleware")
    unwinding(api, "late", *greedy, wait=False)
    api.refuses(503, "middleware", "GET", f"/v1/{KIND}/late/ready-wait")
    api.push("s", deletion("p"))
    api.must("PUT", f"/v1/{KIND}/greedy?upgrade=true", api.must("GET", f"/v1/{KIND}/greedy")["spec"])
    api.wait(KIND, "greedy")
    check(api.rows("greedy") == [{"v": [7]}] * 99, "an upgrade builds it anew")


def a_refused_item_leaves_no_others_behind(running):
    api = start(running)
    unwinding(api, "q", {"selector": "$.items[*]", "key": "$"})
    api.push("s", node("p", "P", items=["a"]), node("p", "P", items=["b", "x" * 500]))
    during = api.rows("q")
    api.push("s", deletion("p"))
    check((during, api.rows("q")) == ([{"v": "b"}], []), "the items come and go with their list")


def all_work_counts(running):
    api = start(running)
    many = "MATCH (a:A) WITH a, a.items AS items UNWIND range(1, 80) AS i "
    api.query("stored", many + "MATCH (b:B) RETURN sum(size(items))", ["s"])
    api.query("sent", many + "RETURN items", ["s"])
    columns = ", ".join(f"i AS {'n' * 470}{k}" for k in range(30))
    api.query("named", f"MATCH (a:A) UNWIND range(1, 5000) AS i RETURN {columns}", ["s"])
    api.query("joined", "MATCH (a:A) UNWIND range(1, 5000) AS i MATCH (a)-[:J]-(b:B) RETURN count(b)",
              ["s"], joins=[{"id": "J", "keys": [{"label": x, "property": "items"} for x in "AB"]}])
    api.push("s", node("a", "A", items=[True] * 30000), node("b", "B"))
    api.wait(KIND, "stored")
    check(api.status(KIND, "stored")["sequence"] == 5, "'stored' needed a rebuild, and says 'running'")
    for name in "sent", "named":
        stopped(api, name, "64 MiB")
    stopped(api, "joined", "steps")


def a_bootstrap_takes_what_single_changes_took(running):
    api = start(running)
    api.push("s", *[node(f"a{i}", "A", n=0 if i < 7 else 200, text="x" * 60000) for i in range(15)])
    api.query("q", "MATCH (a:A) RETURN sum(size([i IN range(1, a.n) | a.text])) AS n", ["s"])
    check(api.rows("q") == [{"n": 1600}], "costly nodes behind cheap ones")


def a_bootstrap_builds_a_list_only_a_few_times(running):
    api = start(running)
    api.push("s", *[node(f"a{i}", "A", v=i) for i in range(4000)])
    api.query("q", "MATCH (a:A) RETURN size(collect(a.v))", ["s"])
    api.query("later", "MATCH (a:A) RETURN 1", ["s"])
    wait_for("fresh metrics", lambda: api.metric('drasi_steps_total{query="later"}'))
    steps = wait_for("those of 'q'", lambda: api.metric('drasi_steps_total{query="q"}'))
    check(steps < 60000, f"it took {steps} steps")


def an_atomic_batch_is_applied_whole_or_not_at_all(running):
    api = start(running)
    x, y = (room("a", 80, **{key: "x" * 40000}) for key in "xy")
    api.refuses(409, "change 3", "POST", "/sources/rooms/events/batch?atomic=true",
                [room("b", 80), x, y, room("c", 80)])
    check(api.rows("warm") == [], "nothing was applied")
    api.push("rooms", x, deletion("a"), y, deletion("none"), atomic=True)
    check(api.rows("warm") == [{"id": "a", "temp": 80}], "a deletion between them makes room")


def who_resumes_a_query_that_was_made_again_is_reset(running):
    api = start(running)
    call = running.add(Queries(api.node))
    api.push("rooms", room("a", 80))
    last = api.status(KIND, "warm")["sequence"]
    api.must("DELETE", f"/v1/{KIND}/warm")
    api.query("warm", "MATCH (r:Room) RETURN r.id", ["rooms"])
    api.push("rooms", *[room(key, 1) for key in "bcd"])
    for after in last, last + 1:
        refused(lambda: next(call("Watch", query="warm", afterSequence=after)), "OUT_OF_RANGE",
                "read the rows again", "by gRPC")
    api.watch("warm", {"Last-Event-ID": str(last)}, {9: {}}).wait_rows(api.rows("warm"))


def a_large_event_comes_in_pages(running):
    api = start(running)
    api.query("q", "MATCH (a:A) UNWIND range(1, 100) AS i RETURN i, a.text", ["s"])
    watch = api.watch("q")
    watch.wait_rows([])
    api.push("s", node("a", "A", text="x" * 50000))
    pages = []
    for response in running.add(Queries(api.node))("Watch", query="q", afterSequence=3):
        pages += response.events
        if pages and not pages[-1].more:
            break
    check(all(p.sequence == 4 and p.ByteSize() < 4 << 20 for p in pages), "each fits a gRPC client")
    check([row["i"] for p in pages for row in p.added_results] == list(range(1, 101)), "all rows")
    wait_for("the pages by HTTP", lambda: len(watch.folded) == 100)
    check(["more" in e for e in watch.events[1:]] == [p.more for p in pages], "the same by HTTP")


def a_container_holds_a_thousand_queries(running):
    api = start(running)
    call = running.add(Queries(api.node))
    queries = [{"continuousQuery": {"name": f"q{i}", "query": "MATCH (a:A) RETURN a.v",
                                    "sources": {"subscriptions": [{"id": "s"}]}}} for i in range(1000)]
    refused(lambda: call("Apply", resources=queries), "RESOURCE_EXHAUSTED", "1000", "one too many")
    call("Apply", resources=queries[1:])
    api.wait(KIND, "q999")
    api.push("s", node("a", "A", v=1))
    check(api.rows("q999") == [{"v": 1}], "the last one runs")


def dctl_shows_what_drasi_takes(running):
    api, deep = start(running), 1
    for _ in range(32):
        deep = {"k": deep}
    api.query("q", "MATCH (a:A) RETURN a.v", ["s"])
    api.push("s", node("deep", "A", v=deep), *[node(f"a{i}", "A", v=[True] * 30000) for i in range(4)],
             atomic=True)
    for words in ("rows", "q", "-o", "json"), ("watch", "q", "--after", "3", "-n", "5"):
        done = api.dctl("queries", *words)
        check((done.out.count("true"), done.out.count('"k"')) == (120000, 32), f"{words} {done.err}")


main(a_timer_that_sets_itself_again_leaves_time_for_others,
     middleware_that_costs_too_much_stops_only_its_queries, a_refused_item_leaves_no_others_behind,
     all_work_counts, a_bootstrap_takes_what_single_changes_took,
     a_bootstrap_builds_a_list_only_a_few_times, an_atomic_batch_is_applied_whole_or_not_at_all,
     who_resumes_a_query_that_was_made_again_is_reset, a_large_event_comes_in_pages,
     a_container_holds_a_thousand_queries, dctl_shows_what_drasi_takes)
