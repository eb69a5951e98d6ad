#!/usr/bin/python3
"""Nodes find decay in the background and compare their states. An idle node writes nothing for that."""
import contextlib
import glob
import os
import shutil
import struct
import time
from pathlib import Path

import lib  # noqa: F401
from e2e import check, client, dctl, dctl_ok, main, note, processes, wait_for
from frozen import flip, journal_records
from repairing import (AUTO, PATIENCE, SMALL, Writer, aside, cluster_of, damage_journal, has, is_replaced,
                       problem, publish, write)
from streams import ids

OFTEN = ["--raft.scrub_interval=200ms"]
SCRUBS, COMPARISONS = "chassis_consensus_scrubs_total", "chassis_consensus_state_comparisons_total"


def checkpoint(node):
    """Has the node write one, and returns its path."""
    dctl_ok(node.address, "cluster", "backup", f"{node.directory}/{os.urandom(4).hex()}.draft")
    return max(glob.glob(f"{node.data}/consensus/checkpoint-*.ckpt"))


def verify(endpoint):
    done = dctl(endpoint, "cluster", "verify", "-o", "json")
    return done.code, {row["id"]: (row["data"], row["state"]) for row in done.out and done.json()["nodes"]}


def verdict(endpoint):
    """The first result other than "could not be verified", which an election causes."""
    return wait_for("a verdict", lambda: (found := verify(endpoint))[0] != 4 and found, PATIENCE, 0.2)


def flip_in_store(node, text):
    path = f"{node.data}/consensus/store/data.mdb"
    data = Path(path).read_bytes()
    for place in (i for i in range(len(data)) if data.startswith(text, i)):
        flip(path, place)


def crc32c(data):
    crc = 0xffffffff
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82f63b78 * (crc & 1)
    return crc ^ 0xffffffff


def falsify(node, old, new):
    """Changes a value in the checkpoint with all its checksums, as faulty memory may have before they
    were made. The next start fills the store from it."""
    path = Path(checkpoint(node))
    node.stop()
    data = bytearray(path.read_bytes())
    block = 20 + struct.unpack_from("<I", data, 12)[0]
    at, end = block + 8, block + 8 + struct.unpack_from("<I", data, block)[0]

    def field():
        nonlocal at
        length = shift = 0
        while True:
            length, shift, at = length | (data[at] & 127) << shift, shift + 7, at + 1
            if data[at - 1] < 128:
                at += length
                return slice(at - length, at)
    while at < end:
        table, at = data[at], at + 1
        key, value = data[field()], field()
        if old in data[value]:
            content = data[value][:-4].replace(old, new)
            data[value] = content + struct.pack("<I", crc32c(bytes([table, len(key)]) + key + content))
    struct.pack_into("<I", data, block + 4, crc32c(data[block + 8:end]))
    path.write_bytes(data)
    shutil.rmtree(f"{node.data}/consensus/store")


def a_lone_node_repairs_decay_that_nobody_reads(running):
    node = running.service("blueprint", [*SMALL, *OFTEN])
    write(node, "the-first-key", "the-second-key")
    for idle in (False, True):
        first = min(glob.glob(f"{node.data}/consensus/journal/*.seg"))
        if idle:
            node.stop()
            write(node.start(), "the-third-key")
            checkpoint(node)
        damage_journal(node)
        wait_for("the end of the damaged segment", lambda path=first: not os.path.exists(path), PATIENCE)
        check(wait_for("a sound node", lambda: not problem(node, "integrity")), "the journal is sound again")
    node.stop()
    node.start()
    path = checkpoint(node)
    sound = Path(path).read_bytes()
    flip(path, len(sound) // 2)

    def replaced():
        try:
            return Path(path).read_bytes() == sound
        except FileNotFoundError:  # the node has written an entry meanwhile, so the new one has another name
            return True
    wait_for("a new checkpoint", replaced, PATIENCE)
    check("the checkpoint is damaged" in node.output(), "a damaged checkpoint is written again")
    flip_in_store(node, b"the-second-key")
    wait_for("the node's end", lambda: not node.alive(), PATIENCE)
    check(node.stop() == 1 and "the store is damaged" in node.output(), "a damaged store ends the process")
    has(node.start(), ["the-first-key", "the-second-key", "the-third-key"])
    write(node, "the-last-key")


def a_leader_drops_its_damaged_log_and_serves_a_late_follower(running):
    cluster = cluster_of(running, flags=OFTEN)
    cluster.start()
    leader = wait_for("a leader", cluster.leader)
    late = next(node for node in cluster.nodes if node is not leader)
    late.stop()
    writer = Writer([leader])
    wait_for("some writes", lambda: len(writer.acknowledged) > 5)
    first = min(glob.glob(f"{leader.data}/consensus/journal/*.seg"))
    damage_journal(leader)
    wait_for("the end of the damaged segment", lambda: not os.path.exists(first), PATIENCE)
    writer.finish()
    has(late.start(), writer.acknowledged)
    leader.kill()
    has(leader.start(), writer.acknowledged)


def verify_finds_damage_now(running):
    cluster = cluster_of(running, flags=["--raft.scrub_interval=0s"])
    cluster.start()
    a, b, c = cluster.nodes
    c.stop()
    c.flags.append("--raft.store=memory")
    c.start()
    write(a, "the-first-key")
    writer = Writer(cluster.nodes)
    sound = {name: ("sound", "equal") for name in "abc"}
    check(all(verdict(cluster.endpoint) == (0, sound) for _ in range(5)),
          "under a writer, nodes with either engine have equal states")
    writer.finish()
    note(wait_for("the table",
                  lambda: (done := dctl(cluster.endpoint, "cluster", "verify")).code == 0 and done.out))
    flip(checkpoint(a), 100)
    damage_journal(b)
    named = []

    def both_are_named():  # a run leaves out a node that is not connected just then
        done = dctl(cluster.endpoint, "cluster", "verify")
        check(done.code in (1, 4), f"verify fails:\n{done.out}{done.err}")
        named.append(done.out * (done.code == 1))
        return all(words in "".join(named) for words in ("ckpt' is damaged", "b: the journal is damaged"))
    check(wait_for("the names of both", both_are_named, PATIENCE, 0.2), "damage is named")
    wait_for("the repairs", lambda: verify(cluster.endpoint) == (0, sound), PATIENCE, 0.2)
    c.stop()
    check(wait_for("a leader", lambda: verify(a.address) == (4, sound | {"c": ("unknown", "unknown")})),
          "a node that is down is not taken for sound")
    processes.expect_crash("cannot apply: read table")  # if a command comes before the end
    flip_in_store(a, b"the-first-key")
    check(verify(a.address)[1]["a"][0] == "damaged" and wait_for("its end", lambda: not a.alive()),
          "a node with a damaged store says so, and ends")


def the_small_files_are_written_again(running):
    node = running.service("blueprint", [*SMALL, "--raft.node-id=first"])
    node.stop()
    node.flags += ["--raft.node-id=renamed", *AUTO]
    write(node.start(), "the-first-key")
    for name, place in (("identity", 30), ("term", 30), ("term", 4096 + 30), ("members", 30)):
        if name == "members":
            dctl_ok(node.address, "cluster", "add", f"x@{processes.held_address()}")
            dctl_ok(node.address, "cluster", "remove", "x")
        flip(f"{node.data}/consensus/{name}", place)
        done = dctl(node.address, "cluster", "verify")
        check(done.code == 1 and f"{name}' is damaged" in done.out, f"verify names the file {name}")
        node.kill()
        has(node.start(), ["the-first-key"])
    secret = Path(node.data, "cluster-secret")
    right = secret.read_text(encoding="ascii")
    secret.write_text("01"[right[0] == "0"] + right[1:], encoding="ascii")
    check(verify(node.address)[0] == 1 and wait_for("a finding", lambda: problem(node, "integrity")),
          "a secret that would fail the next start is named")
    secret.write_text(right, encoding="ascii")
    wait_for("the finding's end", lambda: not problem(node, "integrity"))
    node.stop()
    flip(f"{node.data}/node.key", 60)
    has(node.start(), ["the-first-key"])
    check(wait_for("a finding", lambda: "node.key" in problem(node, "moved_aside")), "a new key is made")


def verify_finds_damaged_events(running):
    cluster = cluster_of(running, "catalyst", flags=["--catalyst.journal.segment-bytes=4MiB"])
    cluster.start()
    node = cluster.followers()[0]
    publish(node, 20)
    wait_for("equal indexes", cluster.level)
    check(verdict(cluster.endpoint)[0] == 0, "all is sound")
    path = min(glob.glob(f"{node.data}/journal/*.seg"))
    flip(path, next(at for at, length in journal_records(path) if length > 1000) + 500)
    check(verdict(cluster.endpoint)[1][node.name][0] == "damaged", "a flipped bit is found")
    wait_for("the repair", lambda: verify(cluster.endpoint)[0] == 0 and not problem(node, "records"),
             PATIENCE, 0.2)
    check(ids(node, "default") == list(range(20)), "no event is lost")


def a_node_with_another_state_stops_and_repairs_itself(running):
    cluster = cluster_of(running, flags=["--raft.compare_interval=200ms"])
    cluster.start()
    a, b, c = cluster.nodes
    write(c, "k", value="the-right-value")
    has(c, ["k"], "the-right-value")
    falsify(c, b"the-right-value", b"the-wrong-value")
    for _ in range(2):
        c.spawn()
        wait_for("its end", lambda: not c.alive(), PATIENCE)
        check(c.stop() == 1 and "another state than a majority" in c.tail(40), "the node stops")
    b.stop()
    c.start()
    wait_for("the dispute", lambda: all("no majority decides" in problem(n, "integrity") for n in (a, c)))
    check(wait_for("a comparison", lambda: verify(a.address)[1].get("c") == ("sound", "disputed")),
          "of two nodes neither stops, and both say so")
    c.stop()
    c.flags += AUTO
    b.start()
    c.spawn()
    wait_for("its end", lambda: not c.alive(), PATIENCE)
    is_replaced(cluster, c, "with raft.join: auto it is replaced")
    has(c, ["k"], "the-right-value")
    check(aside(c) and wait_for("the end of the dispute", lambda: not problem(a, "integrity")), "and right")


def the_scrub_keeps_its_rate(running):
    node = running.service("blueprint", [*SMALL, "--raft.scrub_interval=1ms", "--raft.scrub_rate=1MiB"])
    with client(node.address) as one:
        for n in range(8):
            one.set(f"k/{n}", os.urandom(50000).hex())
    checkpoint(node)

    def rounds_end(n):
        wanted = node.metric(SCRUBS) + n
        wait_for("the end of a round", lambda: node.metric(SCRUBS) >= wanted, PATIENCE, 0.1)
    began = time.monotonic()
    rounds_end(1)  # one that began earlier may be making up for a delay
    before = node.metric("chassis_consensus_scrubbed_bytes_total")
    rounds_end(2)
    read = node.metric("chassis_consensus_scrubbed_bytes_total") - before
    seconds = time.monotonic() - began
    check(1600000 <= read <= (seconds + 0.5) * (1 << 20), f"{read:.0f} bytes in {seconds:.1f} s")


def a_node_that_restarts_often_is_scrubbed_too(running):
    node = running.service("blueprint", [*SMALL, "--raft.scrub_interval=48s"])
    check(wait_for("a round", lambda: node.metric(SCRUBS), 40, 0.3), "the first round comes early")


def scrubs_and_comparisons_write_nothing(running):
    def files():
        return {path: (info.st_mtime_ns, info.st_size) for node in cluster.nodes
                for path in Path(node.data).rglob("*")
                if not path.name.startswith(("peers", "lock"))  # those change once, after 10 s
                and path.is_file() and (info := path.stat())}

    def rounds_pass(n):
        wanted = [(node, name, node.metric(name) + n) for node in cluster.nodes
                  for name in (SCRUBS, COMPARISONS)]
        wait_for("rounds", lambda: all(node.metric(name) >= to for node, name, to in wanted), PATIENCE, 0.1)
    cluster = cluster_of(running, flags=["--raft.scrub_interval=50ms", "--raft.compare_interval=50ms"])
    cluster.start()
    write(cluster.nodes[0], "k")
    checkpoint(cluster.nodes[0])

    def unchanged():
        with contextlib.suppress(FileNotFoundError):  # a temporary file
            before = files(), cluster.level()
            rounds_pass(10)
            return before == (files(), cluster.level())
    check(wait_for("ten rounds without a write", unchanged, PATIENCE), "no file and no index changes")


main(a_lone_node_repairs_decay_that_nobody_reads, a_leader_drops_its_damaged_log_and_serves_a_late_follower,
     verify_finds_damage_now, verify_finds_damaged_events, a_node_with_another_state_stops_and_repairs_itself,
     the_scrub_keeps_its_rate, a_node_that_restarts_often_is_scrubbed_too,
     the_small_files_are_written_again, scrubs_and_comparisons_write_nothing)
