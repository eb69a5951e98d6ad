#!/usr/bin/python3
"""A client behind a slow link that the kernel shapes, so TCP's own acknowledgements are late too."""
import subprocess

import lib  # noqa: F401
import hosts
from e2e import SPEAK, check, client, echo_pb, main, status_of, wait_for
from lan import Lan, Service


def start(running, *flags):
    lan = running.add(Lan())
    machine = lan.machines[0]
    return running.add(Service(machine, "echo", [*lan.security(machine), *flags])).spawn().listening()


def slow_down(device, rate, queue, inside=()):
    command = f"tc qdisc add dev {device} root tbf rate {rate} burst 4k latency {queue}"
    subprocess.run([*inside, *command.split()], check=True)


def a_request_may_fill_the_queue_of_a_modem(running):
    echo = start(running)
    with client(echo.address) as c:
        c.speak("a", seconds=60, wait_for_ready=True)
        slow_down(echo.machine.name, "24kbit", "20s")
        check(len(c.speak("x" * 60000, seconds=120)) >= 60000, "a request of twenty seconds is answered")


def a_stop_waits_for_answers_on_their_way(running):
    echo = start(running, "--service.drain_grace=30s")
    with client(echo.address) as c:
        c.speak("a" * 1000000, seconds=60, wait_for_ready=True)  # so TCP sends all that follows at once
        slow_down("eth0", "200kbit", "2s", echo.machine.inside)
        speak = c.channel.unary_unary(f"/{SPEAK}")
        request = echo_pb.SpeakRequest(input="x" * 8000).SerializeToString()
        calls = [speak.future(request, timeout=60) for _ in range(20)]
        wait_for("the first answer", lambda: any(call.done() for call in calls))
        check(echo.stop() == 0, "it stops")
        calls.pop().cancel()  # any frame to a closed socket would reset the connection
        ends = [status_of(call.result) for call in calls]
        lost = [end for end in ends if end[0] != "OK" and "shutting down" not in end[1]]
        check(not lost, f"each call is answered or refused {lost[:1]}")


hosts.enter()
main(a_request_may_fill_the_queue_of_a_modem, a_stop_waits_for_answers_on_their_way)
