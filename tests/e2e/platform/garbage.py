#!/usr/bin/python3
"""Garbage never refuses a write. Catalyst and Blueprint age on small disks, alone and as three, with 10 to
90 % of the live data that fit. Needs the right to mount. SEED=N plays another story."""
import os
import random
import re

import lib  # noqa: F401
from aging import AgingBlueprint, AgingCatalyst
from e2e import ALL, Running, check, heavy, main, note, processes, wait_for
from small_disk import MIB, Small, private_mounts

SEED = int(os.environ.get("SEED", "1"))


def disk_problem(nodes):
    pages = "".join(processes.http(node.url("/readyz"))[2].decode() for node in nodes)
    return re.search(r"(\d+) bytes are live and (\d+) dead; writes are refused", pages)


def overfill(aged):
    """Adds live data until they are refused, and removes them again."""
    dice, code = random.Random(SEED), "OK"
    while code == "OK":
        code = aged.grow(dice)
    check(code == "RESOURCE_EXHAUSTED", f"live data that do not fit are refused: {code}")
    named = wait_for("the check disk_space", lambda: aged.grow(dice) != "OK" and disk_problem(aged.nodes))
    check(int(named[1]) > aged.fits(aged.disk_bytes), f"only then: {named[0]}")
    check(not aged.differences(), "and nothing is lost")
    aged.shrink()
    aged.age(0.2)


def age(running, kind, nodes, percent, mib=64, turns=1.5):
    directory = running.directory("garbage")
    disks = [running.add(Small(f"{directory}/{n}", (mib + 1) * MIB, MIB)) for n in range(nodes)]
    aged = kind(running, disks, percent, SEED)
    aged.age(turns)
    if kind is AgingCatalyst:
        aged.flood()
    note(f"{kind.PROGRAM}, {nodes} of {mib} MiB, {percent} %: the longest wait is {aged.longest_wait:.1f} s")
    check(not aged.refusals, f"no write is refused: {aged.refusals[:5]}")
    overfill(aged)
    check(not aged.refusals, f"nor after the live data have shrunk: {aged.refusals[:5]}")
    check(not aged.differences(), "what was acknowledged is there")
    for node in aged.nodes:
        node.kill()
    for node in aged.nodes:
        node.spawn()
    for node in aged.nodes:
        node.listening().wait_ready(60)
    aged.age(0.2)
    check(not aged.refusals and not aged.differences(), f"and after kill -9: {aged.refusals[:5]}")


def catalyst_alone(running):
    age(running, AgingCatalyst, 1, 90)


def catalyst_as_three(running):
    age(running, AgingCatalyst, 3, 70, turns=1)


def blueprint_alone(running):
    age(running, AgingBlueprint, 1, 90)


def blueprint_as_three(running):
    age(running, AgingBlueprint, 3, 50, turns=0.7)


def age_at_each_fill(kind, nodes):
    for mib in 64, 120:
        for percent in 10, 30, 50, 70, 90:
            running = Running()
            try:
                age(running, kind, nodes, percent, mib, turns=3)
            except Exception:
                running.show()
                raise
            finally:
                running.end()


@heavy("it writes some gigabytes")
def catalyst_alone_at_each_fill(running):
    age_at_each_fill(AgingCatalyst, 1)


@heavy("it writes some gigabytes")
def catalyst_as_three_at_each_fill(running):
    age_at_each_fill(AgingCatalyst, 3)


@heavy("it writes some gigabytes")
def blueprint_alone_at_each_fill(running):
    age_at_each_fill(AgingBlueprint, 1)


@heavy("it writes some gigabytes")
def blueprint_as_three_at_each_fill(running):
    age_at_each_fill(AgingBlueprint, 3)


private_mounts()
main(catalyst_alone, catalyst_as_three, blueprint_alone, blueprint_as_three,
     *[catalyst_alone_at_each_fill, catalyst_as_three_at_each_fill, blueprint_alone_at_each_fill,
       blueprint_as_three_at_each_fill] * ALL)
