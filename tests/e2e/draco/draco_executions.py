#!/usr/bin/python3
"""Executions and agents on one instance of Draco."""
import concurrent.futures
import json
import os
import socket
import sys
import threading

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from draco import API, Refused, ids, pb, put, refuses, start_one, watch  # noqa: E402
from e2e import check, client, main, processes, raw, refused, wait_for  # noqa: E402

POOL = concurrent.futures.ThreadPoolExecutor(100)
NOBODY = "00000000-0000-4000-8000-000000000000"
LARGE = json.dumps("x" * (256 * 1024 - 2))


def is_listed(hub, name):
    return any(a["name"] == name for a in hub.call("AgentService/List").get("agents", []))


def bad_requests_say_all_that_is_wrong(running):
    hub = start_one(running)
    pdf = hub.publish("pdf", {"supportedPriorities": ["Normal"]})
    bad = "INVALID_ARGUMENT"
    refuses(lambda: hub.call("ExecutionService/Create", priority="Now"), bad, ["E100", "E101", "E102"],
            "no ids")
    refuses(lambda: hub.create({**pdf, "id": NOBODY}), "NOT_FOUND", "E103", "no such extension")
    refuses(lambda: hub.create({**pdf, "versions": [{"id": NOBODY}]}), "NOT_FOUND", "E105", "no such version")
    refuses(lambda: hub.create(pdf, profileName="x"), "NOT_FOUND", "E108", "no such profile")
    for field, value, words in (("requestData", LARGE + " ", "262144"), ("requestData", "{} {}", "no JSON"),
                                ("requestData", "[" * 9999, "no JSON"), ("waitMs", 50001, "50000"),
                                ("properties", {str(n): "" for n in range(65)}, "64"),
                                ("properties", {"a": "x" * 1025}, "1024"),
                                ("idempotencyKey", "k" * 129, "128")):
        refuses(lambda: hub.create(pdf, **{field: value}), bad, words, field)
    for field, value, words in (("agent", "", "empty"), ("max", 65, "64"), ("priorities", ["x"], "E102")):
        refuses(lambda: hub.take(pdf, **{field: value}), bad, words, field)
    refuses(lambda: hub.call("ExecutionService/List", pageToken="x"), bad, "page_token", "a page token")
    real = hub.create(pdf)["executionId"]
    for wrong in ("", "ä" * 900, real.replace("default", "other"), NOBODY + real[36:]):
        for method in ("Get", "Continue", "Cancel", "Retry", "Report"):
            refuses(lambda: hub.on(method, {"executionId": wrong}), "NOT_FOUND", "E110", method)
        check(hub.beat([{"executionId": wrong, "attempt": 1}]), "its heartbeat is answered with stop")
    hub.call("ExtensionService/Remove", id=pdf["id"], versionId=pdf["versions"][0]["id"])
    hub.call("ExtensionService/Remove", id=pdf["id"])
    refuses(lambda: hub.create(pdf, priority="High", validateOnly=True), "FAILED_PRECONDITION",
            ["E104", "E106", "E107", "E109"], "four mistakes")
    check(ids(hub.take(pdf, max=9)) == [real], "what was created before the removal still runs")


def inputs_come_over_several_calls(running):
    hub = start_one(running)
    pdf = hub.publish("pdf", inputObjects=[{"name": n, "isRequired": n != "c"} for n in "abc"])
    run = hub.create(pdf)

    def go_on(*names):
        return hub.on("Continue", run, providedObjects=names)

    refuses(lambda: go_on("a", "x", "y"), "INVALID_ARGUMENT", ["E113", "'x', 'y'"], "unknown objects")
    refuses(lambda: go_on("a"), "INVALID_ARGUMENT", "E114", "one that was not uploaded")
    check([put(run["inputObjects"][name]["toUpload"]) for name in "ab"] == [201, 201], "two uploads")
    refuses(lambda: go_on("a"), "INVALID_ARGUMENT", ["E114", "'b'"], "one is missing")
    check(set(hub.get(run)["inputObjects"]) == {"b", "c"} and not hub.take(pdf), "it waits for the others")
    check(go_on("b")["status"] == "Queued", "the last required one starts it")
    refuses(lambda: go_on("b"), "FAILED_PRECONDITION", "E115", "a second start")
    check(set(hub.take(pdf)[0]["inputObjects"]) == {"a", "b"}, "the job has what was provided")


def reports_need_their_key_and_count_once(running):
    hub = start_one(running)
    pdf = hub.publish("pdf")
    run = hub.create(pdf, requestData='{"n": 1}', properties={"a": "b"})
    hub.create(pdf)
    job, other = hub.take(pdf, max=2)
    hub.beat([job, other])
    check((job["requestParameters"], job["properties"]) == ('{"n": 1}', {"a": "b"}),
          "the job has the request")
    before = hub.get(run)
    for key in ("", "x", other["statusUpdateKey"], job["statusUpdateKey"][:-1]):
        refuses(lambda: hub.report({**job, "statusUpdateKey": key}, "Failed"), "PERMISSION_DENIED", "key",
                "wrong key")
    for field, value, words in (("status", "Done", "E111"), ("percentComplete", "NaN", "100"),
                                ("resultData", "{", "JSON"), ("providedOutputObjects", ["x"], "E113")):
        refuses(lambda: hub.report(job, **{field: value}), "INVALID_ARGUMENT", words, field)
    check(hub.get(run, waitMs=20) == before, "nothing has changed")
    waiting = POOL.submit(hub.get, run, waitMs=50000)
    check(hub.report(job, percentComplete=33.3)["percentComplete"] == 33.3, "progress is kept")
    first = hub.report(job, "Succeeded", resultData="[1]")
    check(hub.report(job, "Succeeded", resultData="[1]") == first == waiting.result(20),
          "the same report again and a waiting Get have the same answer")
    wait_for("its metrics", lambda: hub.metric("draco_run_seconds_count"))  # a reply does not wait for them
    check(hub.metric('draco_ended_total{status="Succeeded"}') == 1, "it ended once")
    names = ("running", "wait_seconds_count", "run_seconds_count")
    check([hub.metric(f"draco_{name}") for name in names] == [1, 2, 1], "attempts are measured")
    errors = [{"errorMessage": "too long"}, {"errorMessage": "too wide"}]
    for status in ("", "ValidationFailed"):
        check(hub.report(other, status, validationErrors=errors)["validationErrors"] == errors,
              "errors without an id are all kept, once")


def a_dead_letter_is_sent_back(running):
    hub = start_one(running)
    pdf = hub.publish("pdf", {"attempts": 2, "retryPause": "1s"})
    run = hub.create(pdf)
    for _ in range(2):
        hub.report(POOL.submit(hub.take, pdf, waitMs=50000).result(20)[0], "Queued", statusMessage="busy")
    hub.create(pdf, priority="Low")
    check([(e["status"], e["statusMessage"]) for e in hub.executions(dead=True)] == [("Failed", "busy")],
          "a waiting agent got the second attempt, which was the last")
    wait_for("its metrics",
             lambda: hub.metric("draco_dead_total") == hub.metric('draco_waiting{priority="Low"}') == 1)
    hub.on("Retry", run)
    check(not hub.executions(dead=True) and hub.take(pdf)[0]["attempt"] == 3, "Retry queues it")


def one_idempotency_key_makes_one_execution(running):
    hub = start_one(running)
    pdf = hub.publish("pdf")
    together = threading.Barrier(100)

    def create(_):
        together.wait()
        return hub.create(pdf, idempotencyKey="k")

    check(list(set(ids(POOL.map(create, range(100))))) == ids(hub.executions()),
          "a hundred at once get one id")
    check(len(hub.executions()) == 1, "and there is one")
    refuses(lambda: hub.create(pdf, idempotencyKey="k", priority="Low"), "ALREADY_EXISTS", "E117",
            "another request")


def fifty_agents_keep_to_max_running(running):
    hub = start_one(running)
    pdf = hub.publish("pdf", profiles=[{"name": "default", "executionModel": "agent/v1", "maxRunning": 3},
                                       {"name": "free", "executionModel": "agent/v1"}])
    for _ in range(53):
        hub.create(pdf)
    free = hub.create(pdf, profileName="free", priority="Low")
    jobs = hub.take(pdf, max=64)
    hub.beat(jobs)
    check(ids(jobs[3:]) == ids([free]), "a full profile does not block another one")
    hub.report(jobs.pop(), "Succeeded")

    def work(n):
        job, = hub.take(pdf, f"agent-{n}", waitMs=50000)
        at_once = len(hub.executions(status="Processing"))
        hub.report(job, "Succeeded")
        return at_once

    counts = POOL.map(work, range(50), timeout=40)
    for job in jobs:
        hub.report(job, "Succeeded")
    check(max(counts) <= 3 and len(hub.executions(status="Succeeded")) == 54,
          "all ran, at most three at a time")


def large_answers_come_in_pieces(running):
    hub = start_one(running)
    pdf, other = hub.publish("pdf"), hub.publish("other")
    large = [hub.create(pdf, requestData=LARGE) for _ in range(20)]
    while jobs := hub.take(pdf, max=64):
        hub.beat(jobs)
        check(len(json.dumps(jobs)) < 2 << 20, f"{len(jobs)} large jobs fit a message")
        for job in jobs:
            hub.report(job, "Succeeded", resultData=LARGE)
    small = [hub.create(other) for _ in range(1100)]
    check(ids(hub.executions()) == ids(large + small)[::-1], "pages have each execution once, newest first")
    page = hub.call("ExecutionService/List", extensionId=pdf["id"])
    check(ids(page["executions"]) == ids(large[:-5:-1]), "a filter finds old ones, a megabyte at a time")
    with client(hub.node.address, options=[("grpc.http2.bdp_probe", 0)]) as c:
        stream = watch(c)
        seen = [next(stream)]
        for run in small[:200]:
            hub.on("Cancel", run)
        last = hub.create(pdf)
        while seen[-1].execution_id != last["executionId"]:
            seen.append(next(stream))
    check({e.execution_id: e.status for e in seen} == {e["executionId"]: e["status"]
                                                       for e in hub.executions()},
          "a slow watcher arrives at the same state")


def watchers_see_every_change_and_a_stop_ends_all_waits(running):
    hub = start_one(running)
    pdf = hub.publish("pdf")
    run = hub.create(pdf)
    with client(hub.node.address) as c:
        one, queued = watch(c, execution_id=run["executionId"]), watch(c, status="Queued")
        check(next(one).status == next(queued).status == "Queued", "first what is there")
        job, = hub.take(pdf)
        for percent in range(1, 31):
            hub.report(job, percentComplete=percent)
        later = hub.create(pdf)
        hub.report(job, "Succeeded", resultData="7")
        check([next(one).percent_complete for _ in range(31)] == list(range(31)), "then every step")
        check(next(one).result_data == "7", "and the result")
        check([next(queued).status for _ in range(2)] == ["Processing", "Queued"],
              "what leaves and enters a filter")
        waits = [POOL.submit(hub.beat, hub.take(pdf), "busy", waitMs=5000),
                 POOL.submit(hub.take, pdf, "idle", waitMs=50000)]
        other = hub.publish("other")
        request = pb.Request(extension_id=other["id"], extension_version_id=other["versions"][0]["id"],
                             wait_ms=50000)
        create = c.channel.unary_unary(f"{API}.ExecutionService/Create", raw, pb.Execution.FromString)
        creates = [create.future(request) for _ in range(2)]
        as_json = POOL.submit(hub.create, other, waitMs=50000)
        wait_for("three waiting clients", lambda: len(hub.executions(extensionId=other["id"])) == 3)
        creates[0].cancel()
        wait_for("both agents", lambda: is_listed(hub, "idle") and is_listed(hub, "busy"))
        check(hub.node.stop() == 0 and [w.result(20) for w in waits] == [[], []],
              "waiting agents get their answers")
        check(creates[1].result(20).status == as_json.result(20)["status"] == "Queued", "so do clients")
        refused(lambda: next(one), "UNAVAILABLE", "shutting down", "a watcher is sent on")
    hub.node.start()
    check(not hub.beat([{**later, "attempt": 1}]), "the attempt goes on after the restart")


def a_direct_execution_passes_the_queue_by(running):
    hub = start_one(running)
    pdf = hub.publish("pdf", {"executionMode": "Direct", "directExecutionTokenDuration": "00:10:00"},
                      outputObjects=[{"name": "out"}])
    job = hub.create(pdf)["token"]
    check("statusUpdateKey" not in job and job["signature"] and not hub.take(pdf), "the client has the job")
    check(put(job["outputObjects"]["out"]["accessor"]) == 201, "its output can be written")
    hub.report(job, "Failed", providedOutputObjects=["out"])
    url = json.loads(hub.get(job)["outputObjects"]["out"]["toDownload"])["url"]
    check(processes.http(url)[2] == b"content", "and read")
    refuses(lambda: hub.on("Retry", job), "FAILED_PRECONDITION", "E112", "Retry")


def a_call_of_an_extension_ends_with_a_cancel_or_a_stop(running):
    hub = start_one(running)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        silent.settimeout(30)
        pdf = hub.publish("pdf", {"executionModel": "http-json/async/v1", "extensionSettings": {
            "executionUrl": f"http://127.0.0.1:{silent.getsockname()[1]}/"}})
        for end in (lambda run: hub.on("Cancel", run), lambda _: check(hub.node.stop() == 0, "it stops")):
            run = hub.create(pdf)
            with silent.accept()[0] as connection:
                connection.settimeout(30)
                check(connection.recv(4) == b"POST" and not hub.take(pdf), "Draco itself has the job")
                end(run)
                connection.makefile("rb").read()  # until Draco hangs up


def a_full_store_lets_work_end_and_recovers(running):
    hub = start_one(running, ["--raft.store_size=64MiB"])
    pdf = hub.publish("pdf", keepFor="00:00:01")
    made = []

    def create():
        made.append(hub.create(pdf, requestData=LARGE))

    def has_room():
        try:
            return hub.create(pdf, requestData=LARGE)
        except Refused:
            return False

    refuses(lambda: [create() for _ in range(400)], "RESOURCE_EXHAUSTED", "store", "a full store")
    check(len(hub.executions()) == len(made) > 100, "reading goes on")
    job, = hub.take(pdf)
    check(not hub.beat([job]) and hub.report(job, "Succeeded"), "so do agents")
    for run in made[1:]:
        hub.on("Cancel", run)
    wait_for("the removal", lambda: not hub.executions(), every=0.1)
    wait_for("room", has_room, every=0.1)


main(bad_requests_say_all_that_is_wrong, inputs_come_over_several_calls,
     reports_need_their_key_and_count_once,
     a_dead_letter_is_sent_back, one_idempotency_key_makes_one_execution, fifty_agents_keep_to_max_running,
     large_answers_come_in_pieces, watchers_see_every_change_and_a_stop_ends_all_waits,
     a_direct_execution_passes_the_queue_by, a_call_of_an_extension_ends_with_a_cancel_or_a_stop,
     a_full_store_lets_work_end_and_recovers)
