#!/usr/bin/python3
"""A client behind a slow link that the kernel shapes, so TCP's own acknowledgements are late too."""
import subprocess

import lib  # noqa: F401
import hosts
from e2e import check, client, main
from lan import Lan, Service


def a_request_may_fill_the_queue_of_a_modem(running):
    lan = running.add(Lan())
    machine = lan.machines[0]
    echo = running.add(Service(machine, "echo", lan.security(machine))).spawn().listening()
    with client(echo.address) as c:
        c.speak("a", seconds=60, wait_for_ready=True)
        subprocess.run(f"tc qdisc add dev {machine.name} root tbf rate 24kbit burst 4k latency 20s".split(),
                       check=True)
        check(len(c.speak("x" * 60000, seconds=120)) >= 60000, "a request of twenty seconds is answered")


hosts.enter()
main(a_request_may_fill_the_queue_of_a_modem)
