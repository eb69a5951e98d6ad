"""SIGTERM while calls are in flight: who is answered, who is refused, in which order."""
import json
import os
import re
import signal
import time
from pathlib import Path

from probe import Later, Probe, expect, expect_in, p  # first: it sets the path
from e2e import SPEAK, dctl, main, processes


def in_flight(service, text, call):
    """A call that is inside its handler."""
    path = f"{service.directory}/{text.split('/')[-1]}"
    kind = text.split(":")[0]
    later = Later(call, f"{kind}:{path}")
    p.wait_for("the handler", lambda: os.path.exists(path + ".began"))
    return later, path


def admin_status(service, path):
    return p.http(f"http://127.0.0.1:{service.ports['admin']}{path}")[0]


def calls_in_flight_are_answered_and_new_ones_refused(running):
    service = running.add(Probe("--service.workers=4", "--service.drain_grace=20s")).start()
    grpc, grpc_file = in_flight(service, "wait:a", service.grpc)
    json_, json_file = in_flight(service, "wait:b", service.json)
    service.server.process.send_signal(signal.SIGTERM)
    p.wait_for("503 of /readyz", lambda: admin_status(service, "/readyz") == 503, 10)
    expect("liveness while draining", admin_status(service, "/livez"), 200)
    p.wait_for("refusal by HTTP", lambda: service.json("new")[0] == 0, 10)
    code, _ = service.grpc("new", timeout="2s")
    expect("exit code of a new gRPC call", code, 4)
    assert service.alive() and grpc.is_alive() and json_.is_alive()
    Path(grpc_file).touch()
    Path(json_file).touch()
    expect_in("answer by gRPC", "waited", grpc.result()[1])
    expect("answer by JSON", json_.result(), (200, {"output": "waited"}))
    expect("exit code", service.server.process.wait(20), 0)


def a_second_signal_ends_at_once(running):
    service = running.add(Probe("--service.drain_grace=60s")).start()
    in_flight(service, "wait:a", service.json)
    service.server.process.send_signal(signal.SIGTERM)
    p.wait_for("503 of /readyz", lambda: admin_status(service, "/readyz") == 503, 10)

    def ended():  # those of the first second count as one with the first
        service.server.process.send_signal(signal.SIGINT)
        return not service.alive()
    p.wait_for("the end", ended, 20, every=0.1)
    expect("exit code", service.server.process.wait(2), 1)
    expect_in("log", "second signal", service.output())


def a_signal_that_comes_twice_at_once_drains(running):
    """As timeout(1) sends it: to the process and to its group."""
    for number in (signal.SIGTERM, signal.SIGHUP):
        service = running.add(Probe("--service.drain_grace=20s")).start()
        call, path = in_flight(service, f"wait:{number.name}", service.json)
        service.server.process.send_signal(number)
        service.server.process.send_signal(signal.SIGTERM)
        p.wait_for("503 of /readyz", lambda: admin_status(service, "/readyz") == 503, 10)
        Path(path).touch()
        expect("answer", call.result(), (200, {"output": "waited"}))
        expect("exit code", service.server.process.wait(20), 0)


def a_service_that_was_ready_drains_although_its_boot_had_not_ended(running):
    service = running.add(Probe(env={"PROBE_STOP": "ready"})).spawn()
    expect("exit code", service.server.process.wait(30), 0)
    expect("log", re.findall(r'"msg":"(ready|not ready|ended)"', service.output()),
           ["ready", "not ready", "ended"])


def a_failure_between_two_stages_of_the_boot_is_no_clean_stop(running):
    service = running.add(Probe(env={"PROBE_STOP": "failure"})).spawn()
    expect("exit code", service.server.process.wait(30), 1)
    expect_in("log", "the test says so", service.output())


def a_hang_up_is_ignored_where_it_was_at_the_start(running):
    before = signal.signal(signal.SIGHUP, signal.SIG_IGN)  # as nohup(1) does
    try:
        service = running.add(Probe()).start()
    finally:
        signal.signal(signal.SIGHUP, before)
    service.server.process.send_signal(signal.SIGHUP)
    expect("answer", service.json("still here"), (200, {"output": "still here"}))
    expect("readiness", p.http(service.url("/readyz"))[0], 200)
    expect("exit code", service.stop(), 0)


def calls_that_are_open_are_named(running):
    service = running.add(Probe("--service.drain_grace=100ms")).start()
    call, path = in_flight(service, "deaf:a", service.json)
    page = json.loads(p.http(f"http://127.0.0.1:{service.ports['admin']}/requests?format=json",
                             headers={"accept": "application/json"})[2])
    expect("open calls", [c["method"] for c in page["open"]], ["/" + SPEAK])
    service.server.process.send_signal(signal.SIGTERM)
    p.wait_for("its name in the log", lambda: re.search(
        r'did not end within the grace time.*"/' + re.escape(SPEAK), service.output()))
    Path(path).touch()
    call.result()
    expect("exit code", service.server.process.wait(20), 0)


def handlers_that_block_at_the_same_time_are_all_served(running):
    service = running.add(Probe()).start()
    calls = [in_flight(service, f"wait:{i}", service.json) for i in range(8)]  # each has begun
    for call, path in calls:
        Path(path).touch()
        expect("answer", call.result(), (200, {"output": "waited"}))


def after_the_grace_time_calls_are_cancelled(running):
    service = running.add(Probe("--service.workers=4", "--service.drain_grace=300ms")).start()
    grpc, grpc_file = in_flight(service, "wait:a", service.grpc)
    json_, json_file = in_flight(service, "wait:b", service.json)
    service.server.process.send_signal(signal.SIGTERM)
    expect("exit code", service.server.process.wait(10), 0)
    assert os.path.exists(grpc_file + ".cancelled") and os.path.exists(json_file + ".cancelled")
    assert grpc.result()[0] != 0, grpc.answer
    assert json_.result()[0] != 200, json_.answer


def a_handler_deaf_to_cancellation_does_not_keep_the_process(running):
    service = running.add(Probe("--service.drain_grace=100ms")).start()
    processes.expect_crash("ending without them")
    in_flight(service, "deaf:a", service.json)
    service.server.process.send_signal(signal.SIGTERM)
    expect("exit code", service.server.process.wait(20), 1)
    expect_in("log", "ending without them", service.output())


def the_registry_is_left_before_calls_are_refused(running):
    cluster = running.cluster(1)
    service = running.add(Probe(f"--service.entrypoint={cluster.endpoint}",
                                "--service.drain_grace=20s")).start()

    def listed():
        done = dctl(cluster.endpoint, "services", "list", "-o", "json")
        return re.findall(r'"running_state": *"([a-z]+)"|"state": *"([a-z]+)"', done.out) \
            if '"probe"' in done.out else None

    p.wait_for("registration", listed)
    later, path = in_flight(service, "wait:a", service.json)
    service.server.process.send_signal(signal.SIGTERM)
    p.wait_for("refusal", lambda: service.json("new")[0] == 0, 10, every=0.002)
    output = service.output()
    assert '"left"' in output, output  # Finalize was answered before the first refusal
    Path(path).touch()
    expect("answer", later.result(), (200, {"output": "waited"}))
    expect("exit code", service.server.process.wait(20), 0)


def a_blueprint_that_is_away_does_not_hold_up_the_drain(running):
    service = running.add(Probe(f"--service.entrypoint={p.held_address()}")).start()
    begin = time.monotonic()
    expect("exit code", service.stop(), 0)
    assert time.monotonic() - begin < 5, "the drain took too long"


main(calls_in_flight_are_answered_and_new_ones_refused, a_second_signal_ends_at_once,
     a_signal_that_comes_twice_at_once_drains, a_hang_up_is_ignored_where_it_was_at_the_start,
     a_service_that_was_ready_drains_although_its_boot_had_not_ended,
     a_failure_between_two_stages_of_the_boot_is_no_clean_stop,
     calls_that_are_open_are_named, handlers_that_block_at_the_same_time_are_all_served,
     after_the_grace_time_calls_are_cancelled,
     a_handler_deaf_to_cancellation_does_not_keep_the_process,
     the_registry_is_left_before_calls_are_refused,
     a_blueprint_that_is_away_does_not_hold_up_the_drain)
