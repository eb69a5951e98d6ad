#!/usr/bin/python3
"""A flipped byte in Catalyst's files, after kill -9 and after a clean stop: it refuses to start and
names file and offset; a torn tail starts with everything acknowledged."""
import os
import signal

import lib  # noqa: F401
from e2e import check, dctl_ok, main
from frozen import Frozen, journal_records
from streams import ids, post_batch

FLAGS = ["--catalyst.journal.segment-bytes=4MiB"]
EVENTS = 400


class Catalyst(Frozen):
    def __init__(self, running, how):
        super().__init__(running.service("catalyst", FLAGS))
        dctl_ok(self.node.address, "streams", "create", "orders", "--take", "type=order.>")
        for first in range(0, EVENTS, 20):
            self.publish(first, 20)
        self.freeze(how)

    def publish(self, first, n):
        post_batch(self.node, "order.made", {i: "x" * (i % 300) for i in range(first, first + n)})

    def segments(self):
        return sorted(f"journal/{n}" for n in os.listdir(f"{self.copy}/journal")
                      if n.endswith(".seg") and journal_records(f"{self.copy}/journal/{n}"))

    def all_there(self, text):
        self.node.start()
        check(ids(self.node, "orders") == list(range(EVENTS)), f"{text}: all {EVENTS} events, in order")


def flipped(running, how):
    frozen = Catalyst(running, how)
    frozen.thaw()
    frozen.all_there("undamaged")
    last = frozen.segments()[-1]
    found = journal_records(f"{frozen.copy}/{last}")
    middle, first, end = found[len(found) // 2], found[0], found[-1]
    cases = [(last, 4, "the header of a segment"),
             (last, first[0] + 70, "the first record (the catalog)"),
             (last, middle[0] + 1, "the mark of a record in the middle"),
             (last, middle[0] + 40, "the index of an event"),
             (last, middle[0] + 64 + middle[1] // 2, "the content of an event"),
             (last, end[0] + 30, "the last durable record")]
    cases += [("journal/high-water", at, f"high-water at {at}") for at in (1, 9, 26)]
    for name, offset, text in cases:
        frozen.thaw()
        frozen.flip(name, offset)
        frozen.refuses(name, f"a flipped byte in {text}")
    advice = frozen.node.tail(3)
    check("put back a backup" in advice and "peers" not in advice, "the advice is right for Catalyst")
    frozen.thaw()
    frozen.all_there("the untouched copy")


def a_flipped_byte_after_kill(running):
    flipped(running, signal.SIGKILL)


def a_flipped_byte_after_a_clean_stop(running):
    flipped(running, signal.SIGTERM)


def a_torn_tail_starts_with_everything_acknowledged(running):
    frozen = Catalyst(running, signal.SIGKILL)
    last = frozen.segments()[-1]
    found = journal_records(f"{frozen.copy}/{last}")
    end = (found[-1][0] + 64 + found[-1][1] + 7) & ~7
    for junk, text in ((b"JDRC" + os.urandom(60), "half a record"), (os.urandom(5000), "garbage")):
        frozen.thaw()
        with open(frozen.path(last), "r+b") as f:
            f.seek(end)
            f.write(junk)
        frozen.all_there(f"{text} behind the last one")
        frozen.publish(EVENTS, 20)
        check(True, "and it goes on")


main(a_flipped_byte_after_kill, a_flipped_byte_after_a_clean_stop,
     a_torn_tail_starts_with_everything_acknowledged)
