#!/usr/bin/python3
"""dctl events produce and consume, when Catalyst or the program behind them fails."""
import json
import signal
import subprocess
from pathlib import Path

import lib  # noqa: F401
from catalysts import Catalysts
from e2e import ALL, check, dctl, dctl_ok, main, processes, wait_for
from streams import consumed, post_batch


class Command:
    """A dctl that runs beside the test. Its input and output are pipes."""

    def __init__(self, running, endpoint, *words):
        self.errors = Path(running.directory("command")) / "errors"
        argv = [f"{processes.BIN}/dctl", "--endpoint", endpoint, "events", *words]
        with open(self.errors, "wb") as errors:
            self.process = subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                            stderr=errors)
        running.add(self)

    def send(self, line):
        self.process.stdin.write(f"{line}\n".encode())
        self.process.stdin.flush()

    def says(self, words):
        wait_for(f"'{words}'", lambda: words in self.errors.read_text(), 60)

    def end(self):
        self.process.communicate(timeout=90)
        return self.process.returncode

    def remove(self):
        self.process.kill()
        self.process.wait()


def producer(running, endpoint, *more):
    """It has published "1"."""
    command = Command(running, endpoint, "produce", "--type", "t", "-o", "json", *more)
    command.send(1)
    check(json.loads(command.process.stdout.readline())["accepted"] == 1, "the first event is acknowledged")
    return command


def data(catalyst):
    return [event["data"] for event in consumed(catalyst, "default")]


def produce_outlasts_a_restart(running):
    catalyst = running.service("catalyst")
    command = producer(running, catalyst.address)
    catalyst.kill()
    command.send(2)
    command.says("trying again")
    catalyst.start()
    wait_for("the event, without further input", lambda: data(catalyst) == [1, 2])
    command.send(3)
    check(command.end() == 0 and data(catalyst) == [1, 2, 3], "each event is stored once")


def produce_leaves_a_node_that_hangs(running):
    cluster = Catalysts(running)
    leader = cluster.led()
    other = next(node for node in cluster.nodes if node is not leader)
    command = producer(running, f"{leader.address},{other.address}")
    leader.server.freeze()
    try:
        command.send(2)
        check(command.end() == 0, f"it goes on at another node: {command.errors.read_text()}")
        check("trying again" in command.errors.read_text() and data(other) == [1, 2], "and says so")
    finally:
        leader.kill()


def stalled_reader(running, catalyst):
    """It has begun to read more than its credit and its pipe hold."""
    post_batch(catalyst, "t", {n: "x" * 200 for n in range(3000)})
    reader = Command(running, catalyst.address, "consume", "--until-end", "-o", "json")
    reader.process.stdout.readline()
    return reader


def both_say_what_they_wait_for(running):
    catalyst = running.service("catalyst")
    writer = producer(running, catalyst.address)
    reader = Command(running, catalyst.address, "consume", "--from", "earliest", "-o", "json", "-n", "2")
    reader.process.stdout.readline()
    catalyst.server.freeze()
    try:
        writer.send(2)
        writer.says(f"waiting for the acknowledgement of events: no answer from {catalyst.address}")
        reader.says(f"waiting for events: no answer from {catalyst.address}")
    finally:
        catalyst.server.process.send_signal(signal.SIGCONT)
    check(writer.end() == 0 == reader.end(), "both go on")


def both_give_up_on_a_catalyst_that_is_gone(running):
    catalyst = running.service("catalyst")
    writer, reader = producer(running, catalyst.address), stalled_reader(running, catalyst)
    catalyst.kill()
    writer.send(2)
    check(reader.end() == writer.end() != 0, "both fail")
    reader.says("gave up after 3")
    writer.says("1 batches were not acknowledged: gave up after 3")


def a_command_decides_the_answer(running):
    catalyst = running.service("catalyst")
    post_batch(catalyst, "t", {n: n for n in range(3)})
    dctl_ok(catalyst.address, "groups", "create", "g", "--from", "earliest", "--ack-wait", "2s")
    folder = running.directory("command")
    script = f'cd "{folder}"; if mkdir once 2>/dev/null; then sleep 3; exit 1; fi; cat'
    done = dctl_ok(catalyst.address, "events", "consume", "--group", "g", "-n", "4", "--exec", script)
    check(sorted(json.loads(line)["data"] for line in done.out.splitlines()) == [0, 1, 2],
          "the event of a command that fails comes again")
    check(done.err == "dctl: the command failed for event 1, which goes back to the group\n",
          f"a command may outlast the ack wait: {done.err}")
    check(dctl_ok(catalyst.address, "groups", "get", "g", "-o", "json").json()["lag"] == 0, "all are done")
    member = ("consume", "--from", "earliest", "-n", "1", "--group")
    for words, warned in (("h",), True), (("i", "--answer", "ack"), False):
        piped = Command(running, catalyst.address, *member, *words)
        check(piped.end() == 0 and ("event acknowledges it" in piped.errors.read_text()) == warned,
              f"a pipe gets a warning: {warned}")
    check(dctl(catalyst.address, "events", "consume", "--exec", "cat").code == 2, "--exec needs a group")


def restarts_make_no_dead_letter(running):
    catalyst = running.service("catalyst")
    dctl_ok(catalyst.address, "groups", "create", "g", "--deliveries=2", "--ack-wait=10m")
    dctl_ok(catalyst.address, "events", "produce", "--type", "t", "1")
    for _ in range(3):
        member = Command(running, catalyst.address, "consume", "--group=g", "--answer=none", "-o", "json",
                         "--timeout=60s")
        check(member.process.stdout.readline(), "the event is delivered")
        catalyst.stop()
        member.remove()
        catalyst.start()


main(produce_outlasts_a_restart, produce_leaves_a_node_that_hangs, both_say_what_they_wait_for,
     restarts_make_no_dead_letter,
     a_command_decides_the_answer, *[both_give_up_on_a_catalyst_that_is_gone] * ALL)
