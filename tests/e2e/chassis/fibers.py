#!/usr/bin/python3
"""A service in C++ whose method allows fibers: calls from transactions, loaders and catch blocks."""
import json
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import lib  # noqa: F401
from e2e import check, client, dctl_ok, main, processes, release_only, status_of, wait_for

PATIENCE = 90
CALLERS = 50


def start_callee(running):
    return running.member("traced_service", running.cluster(1))


def start_caller(running, callee):
    """A process that was slow once gives its method no fiber for long. So each try has a new one."""
    return running.service("fiber_service", env={"NEXT": callee.address})


def overtake(running, callee, place):
    """Where a handler ran, whose call from that place was answered only after another handler."""
    gate, caller = Path(running.directory("gate"), "open"), start_caller(running, callee)
    with client(caller.address) as front, client(callee.address) as back, ThreadPoolExecutor() as pool:
        loads = back.speak("loads")
        held = pool.submit(front.speak, f"{place} get {uuid.uuid4()} v {gate}", seconds=PATIENCE)
        try:
            wait_for("the call", lambda: back.speak("loads") != loads or held.done(), PATIENCE)
            front.speak("plain wait 0", seconds=PATIENCE)
        finally:
            gate.touch()
        where = held.result().split()[-2:]
    caller.stop()
    return where


def a_fiber_keeps_its_thread_where_others_could_block(running):
    callee = start_callee(running)
    wait_for("a shared thread", lambda: overtake(running, callee, "plain") == ["fiber", "shared"], PATIENCE)
    check(True, "during a plain call, another handler runs on the fiber's thread")
    for place in "transaction", "loader", "catch":
        def try_on_fiber():
            ran_on, company = overtake(running, callee, place)
            return ran_on == "fiber" and company
        check(wait_for("a fiber", try_on_fiber, PATIENCE) == "alone", f"but not during one in a {place}")


def fibers_keep_their_own_state(running):
    caller = start_caller(running, start_callee(running))
    with client(caller.address) as front, ThreadPoolExecutor(CALLERS) as pool:
        def speak(place, n):
            def try_once():  # a busy machine makes the services refuse calls
                trace = [("traceparent", f"00-{n:032x}-00f067aa0ba902b7-01")]
                answer = status_of(lambda: front.speak(f"{place} get k{n} {n}", metadata=trace))
                return answer[0] not in ("RESOURCE_EXHAUSTED", "DEADLINE_EXCEEDED") and answer
            code, text = wait_for("an answer", try_once, PATIENCE, 0.1)
            return text.split()[-3] == str(n) if code == "OK" else text

        numbers = range(1, 2 * CALLERS)
        check(set(pool.map(speak, ["span"] * len(numbers), numbers)) == {True}, "literals outlast calls")
        lines = [json.loads(line) for line in caller.output().splitlines() if '"called"' in line]
        check({(int(line["trace_id"], 16), int(line["output"])) for line in lines if line["output"]} ==
              {(n, n) for n in numbers}, "each line of the log has the trace of its call")
        answers = pool.map(speak, ["plain", "transaction", "loader", "catch", "throw"] * CALLERS, numbers)
        check(all("uncaught exception" in answer if n % 5 == 0 else answer is True
                  for n, answer in zip(numbers, answers)), "each caller gets its own answer or failure")


@release_only("a sanitizer reports the overflow itself")
def a_fibers_stack_overflows(running):
    callee = start_callee(running)
    processes.expect_crash("the process crashed")

    def try_crash():
        caller = start_caller(running, callee)
        with client(caller.address) as front:
            has_failed = status_of(lambda: front.speak("overflow wait 0", seconds=PATIENCE))[0] != "OK"
        caller.stop()
        return has_failed and caller.output()
    log = wait_for("a crash on a fiber", try_crash, PATIENCE)
    record = json.loads(next(line for line in log.splitlines() if "the process crashed" in line))
    check((record["signal"], record["method"]) == ("SIGSEGV", "/examples.echo.v1.EchoService/Speak"),
          "the record names the signal and the method")
    stack = dctl_ok(None, "stack", "--debug", f"{processes.BIN}/fiber_service", stdin=log).out
    check("fill_stack" in stack, "dctl stack names the function")


main(a_fiber_keeps_its_thread_where_others_could_block, fibers_keep_their_own_state, a_fibers_stack_overflows)
