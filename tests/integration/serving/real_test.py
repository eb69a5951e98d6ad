"""Overload, time limits, interceptors, schedules and the drain, in real processes."""
import contextlib
import http.client
import itertools
import json
import os
import signal
import sys
from pathlib import Path

sys.path.insert(0, os.path.join(os.environ["DRAFT_SOURCE"], "tests", "e2e", "lib"))
import grpc  # noqa: E402
from e2e import check, client, main, processes as p, run, wait_for  # noqa: E402

SERVICE = "/serving.v1.ServingService/"
ONE_WORKER = ["--service.workers=1", "--service.workers_max=1"]


def serving(running, flags=(), **env):
    return running.add(p.service("serving_service", flags, env=env or None))


def post(service, method, ms, **headers):
    """The connection, whose answer is still to be read."""
    connection = http.client.HTTPConnection("127.0.0.1", service.ports["http"], timeout=60)
    connection.request("POST", SERVICE + method, json.dumps({"ms": ms}),
                       {"content-type": "application/json", **headers})
    return connection


def answer(connection):
    with contextlib.closing(connection):
        response = connection.getresponse()
        return response.status, response.headers, response.read().decode()


def start_call(c, method, ms, **options):
    return c.channel.unary_unary(SERVICE + method).future(bytes([8, ms]), timeout=60, **options)


@contextlib.contextmanager
def stopped(service):
    """What is sent meanwhile arrives at once, however slowly it was sent."""
    service.server.freeze()
    try:
        yield
    finally:
        service.server.process.send_signal(signal.SIGCONT)


def overload_is_refused_by_grpc(running):
    for method in ("Sleep", "OnQueue", "OnLoop"):
        service = serving(running, ONE_WORKER).start()
        with client(service.address) as c:
            start_call(c, method, 1).result()
            with stopped(service):
                calls = [start_call(c, method, 2) for _ in range(600)]
                health = c.channel.unary_unary("/grpc.health.v1.Health/Check").future(b"", timeout=60)
            refusals = [call for call in calls if call.code() != grpc.StatusCode.OK]
            check(0 < len(refusals) < 580 and health.code() == grpc.StatusCode.OK,
                  f"{method}: {len(refusals)} of 600 are refused, the health check is not")
            check(all(call.code() == grpc.StatusCode.RESOURCE_EXHAUSTED and "overloaded: " in call.details()
                      and ("draft-not-run", "1") in call.trailing_metadata() for call in refusals),
                  f"they may be sent again: {refusals[0].details()}")
            wait_for("a call that is served", lambda: start_call(c, method, 1).code() == grpc.StatusCode.OK)
        check(service.metric('draft_rpc_server_shed_total{priority="normal",why="waited"}')
              and service.metric("chassis_workers") == 1, "the metrics")
        wait_for("the log", lambda: "more calls come than can be served" in service.output())
        check(service.ready(), "it stays ready")


def overload_is_refused_by_http_unless_that_is_switched_off(running):
    for method, flags in (("Sleep", []), ("OnQueue", []), ("Sleep", ["--service.limits.wait=0"])):
        service = serving(running, ONE_WORKER + flags).start()
        connections = [post(service, "Beat", 0) for _ in range(500)]
        for connection in connections:
            connection.getresponse().read()
        with stopped(service):
            for connection in connections:
                connection.request("POST", SERVICE + method, '{"ms":2}', {"content-type": "application/json"})
        answers = [answer(connection) for connection in connections]
        statuses = {status for status, _, _ in answers}
        check(statuses == ({200} if flags else {200, 429}), f"{method} {flags}: {statuses}")
        check(all("overloaded" in body for status, _, body in answers if status == 429), "the reason")


def a_caller_above_its_rate_is_told_when_to_go_on(running):
    service = serving(running, ["--service.limits.caller_rate=1"]).start()
    with client(service.address) as c:
        call = wait_for("a refusal", lambda: start_call(c, "Sleep", 1).exception())
        check(0 < int(dict(call.trailing_metadata())["grpc-retry-pushback-ms"]) <= 1000, call.details())
        start_call(c, "Beat", 1).result()
    wait_for("429", lambda: answer(post(service, "Sleep", 1))[1]["retry-after"] == "1")
    other = http.client.HTTPConnection("127.0.0.1", service.ports["http"], 60, ("127.0.0.2", 0))
    other.request("POST", SERVICE + "Sleep", "{}", {"content-type": "application/json"})
    check(answer(other)[0] == 200, "another address is served")

    def by_proxy(clients):
        return answer(post(service, "Sleep", 1, **{"x-forwarded-for": clients}))[0]
    check([by_proxy(f"192.0.2.{n}") for n in range(5)] == [200] * 5, "each client of a proxy has its rate")
    claims = itertools.count()
    wait_for("429, whatever it claims", lambda: by_proxy(f"client-{next(claims)}, 192.0.2.1") == 429)
    policy = {"maxAttempts": 5, "initialBackoff": "0.001s", "maxBackoff": "0.001s", "backoffMultiplier": 1,
              "retryableStatusCodes": ["RESOURCE_EXHAUSTED"]}
    names = [{"service": SERVICE.strip("/")}]
    config = json.dumps({"methodConfig": [{"name": names, "retryPolicy": policy}]})
    with grpc.insecure_channel(service.address, [("grpc.service_config", config),
                                                 ("grpc.enable_http_proxy", 0)]) as channel:
        for _ in range(2):
            channel.unary_unary(SERVICE + "Sleep")(b"", timeout=60)
        check(True, "gRPC's own retries wait as long as they are told")


def a_method_limits_its_time_on_both_transports(running):
    service = serving(running).start()
    with client(service.address) as c:
        call = c.channel.unary_unary(SERVICE + "Limited").future(b"")
        check(call.exception(30).code() == grpc.StatusCode.DEADLINE_EXCEEDED, "gRPC without a deadline")
    check(answer(post(service, "Limited", 0, **{"connect-timeout-ms": "600000"}))[0] == 504, "HTTP with one")
    check(service.stop() == 0, "no call is left")


def interceptors_decide_later_on_both_transports(running):
    service = serving(running).start()
    with client(service.address) as c:
        for method in ("Sleep", "OnQueue", "OnLoop"):
            check(start_call(c, method, 7, metadata=[("decide", "later")]).result() == bytes([8, 7]), method)
            check(start_call(c, method, 7, metadata=[("decide", "later-refuse")]).details() == "not today",
                  "refused")
            check(json.loads(answer(post(service, method, 7, decide="later"))[2]) == {"count": 7}, "JSON")
            check(answer(post(service, method, 7, decide="later-refuse"))[0] == 403, "refused")
        count = c.channel.stream_unary(SERVICE + "Count")
        check(count(iter([b""] * 3), timeout=60, metadata=[("decide", "later")]) == bytes([8, 3]), "a stream")
    check(service.stop() == 0, "no call is left")


def a_drain_waits_for_background_work_and_then_cancels_it(running):
    for grace, ms, outcome in (("60s", 500, "background done"), ("100ms", 600000, "background cancelled")):
        service = serving(running, [f"--service.drain_grace={grace}"]).start()
        answer(post(service, "Later", ms))
        check(service.stop() == 0 and outcome in service.output(), outcome)


def a_stop_before_ready_lets_requests_finish(running):
    gate = Path(running.directory("gate"), "open")
    service = serving(running, ["--service.drain_grace=60s"], SERVING_READY=str(gate)).spawn().listening()
    wait_for("the last stage, since an earlier stop gives the boot up",
             lambda: "asked whether it is ready" in service.output())
    request = post(service, "Sleep", 1500)
    wait_for("the handler", lambda: service.metric("draft_rpc_server_wait_seconds_count"))
    service.server.process.send_signal(signal.SIGTERM)
    gate.touch()
    check(answer(request)[0] == 200, "the request is answered")
    check(service.server.process.wait(30) == 0, "exit code")


def one_of_three_runs_a_schedule_and_another_takes_over(running):
    blueprint = running.cluster(1, ["--blueprint.registry.ttl=3s"])
    flags = [f"--service.entrypoint=http://{blueprint.endpoint}", "--service.report_interval=500ms"]
    three = [serving(running, flags, SERVING_WHEN="every 300ms").start() for _ in range(3)]

    def ticks():
        return [service.output().count('"msg":"tick"') for service in three]
    wait_for("runs", lambda: sum(ticks()) >= 4, every=0.1)
    first = ticks()
    check(sorted(first)[:2] == [0, 0], f"one process runs it: {first}")
    holder = first.index(max(first))
    three[holder].kill()
    before = sum(ticks())
    wait_for("the next holder", lambda: sum(ticks()) >= before + 3, every=0.1)
    check(sorted(ticks())[0] == 0, f"one of the others runs it: {ticks()}")
    check([service.stop() for service in three if service.alive()] == [0, 0], "they end well")


def a_run_that_never_ends_is_named_and_holds_up_no_stop(running):
    service = serving(running, ["--service.drain_grace=100ms"], SERVING_WHEN="every 100ms",
                      SERVING_ENDLESS="1").start()
    wait_for("/readyz", lambda: b"'tick' does not end" in p.http(service.url("/readyz"))[2], every=0.1)
    p.expect_crash("work does not end")
    check(service.stop() == 1, "the process ends with 1")


def a_schedule_waits_while_the_clock_is_back(running):
    program = Path(p.BIN, "serving_service").read_bytes()
    if b"__asan_init" in program or b"__tsan_init" in program:
        print("  skipped: libfaketime cannot be preloaded beside a sanitizer")
        return
    clock = Path(running.directory("clock"), "offset")

    def set_clock(offset):
        clock.with_suffix(".new").write_text(offset)
        clock.with_suffix(".new").replace(clock)

    def waits():
        return b"'tick' waits: the clock went back" in p.http(service.url("/readyz"))[2]

    set_clock("+0")
    service = serving(running, SERVING_WHEN="every 100ms", FAKETIME_TIMESTAMP_FILE=str(clock),
                      FAKETIME_NO_CACHE="1", FAKETIME_DONT_FAKE_MONOTONIC="1", NO_FAKE_STAT="1",
                      FAKETIME_FORCE_MONOTONIC_FIX="0",
                      LD_PRELOAD="/usr/$LIB/faketime/libfaketimeMT.so.1").start()
    wait_for("a run", lambda: '"msg":"tick"' in service.output(), every=0.1)
    set_clock("-30m")
    wait_for("the check of the schedule", waits, every=0.1)


def a_bad_expression_refuses_the_start(running):
    done = run([f"{p.BIN}/serving_service"], env={"SERVING_WHEN": "0 24 * * *"}, cwd=running.directory("bad"))
    check(done.code == 2 and "schedule 'tick' at '0 24 * * *': the hour '24'" in done.err, done.err)


main(a_run_that_never_ends_is_named_and_holds_up_no_stop,
     overload_is_refused_by_grpc, overload_is_refused_by_http_unless_that_is_switched_off,
     a_caller_above_its_rate_is_told_when_to_go_on, a_method_limits_its_time_on_both_transports,
     interceptors_decide_later_on_both_transports, a_drain_waits_for_background_work_and_then_cancels_it,
     a_stop_before_ready_lets_requests_finish, one_of_three_runs_a_schedule_and_another_takes_over,
     a_schedule_waits_while_the_clock_is_back, a_bad_expression_refuses_the_start)
