#!/usr/bin/python3
"""Catalyst's backups, and damage that heals from the other nodes."""
import glob
import os
import signal
from pathlib import Path

import lib  # noqa: F401
from catalysts import EVENTS, PATIENCE, SMALL, Catalysts, Load, ask, batch
from e2e import check, client, dctl, events_pb, grpc, main, processes, run, wait_for
from frozen import flip
from streams import ids

SCRUBBING = ["--catalyst.journal.scrub-interval=1s", "--catalyst.journal.cache-bytes=64KiB"]


def offline(node, *words):
    return run([*node.argv(), *words], cwd=node.directory)


def restored(running, file):
    node = running.add(processes.service("catalyst", SMALL, name="restored"))
    done = offline(node, "--restore", file)
    check(done.code == 0 and done.out.startswith("restored: "), f"--restore: {done.out.strip()}{done.err}")
    return node


def publish(addresses, stream, numbers, size=0):
    """A repeated batch is a duplicate."""
    request = batch(stream, numbers, size)
    for event in request.batch.events:
        event.text_data = f"<{event.id}>{event.text_data}"

    def once():
        with client(addresses[0]) as c:
            try:
                return c.unary(f"{EVENTS}.EventService/Publish", request, events_pb.PublishResponse, 30)
            except grpc.RpcError:
                return None
    wait_for("an acknowledgement", once, PATIENCE, 0.05)


def spoil(node, text):
    """Flips a bit of the event with this text."""
    for path in glob.glob(f"{node.data}/journal/*.seg"):
        with open(path, "rb") as f:
            at = f.read().find(text.encode())
        if at >= 0:
            flip(path, at + 1)
            return True
    return False


def metric(node, name):
    lines = processes.http(node.url("/metrics"))[2].decode().splitlines()
    return next((float(line.split()[1]) for line in lines if line.startswith(f"{name} ")), 0)


def problems(node):
    return processes.http(node.url("/readyz?verbose"))[2].decode()


def holds_all_before_the_backup(running, addresses):
    load = Load(running, addresses)
    ask(addresses[0], "streams", "create", "short", "--max-events", "500", "--dedupe", "1h")
    publish(addresses, "short", range(1, 1001), 2000)
    file, acked = f"{running.directory('backups')}/events of today.draft", load.producer.acked
    ask(addresses[-1], "cluster", "backup", file, "--service", "catalyst")
    load.producer.goes_on()
    node = restored(running, file).start(PATIENCE)
    have = ids(node, "load")
    check(len(have) >= acked and have == list(range(1, len(have) + 1)),
          f"{len(have)} events in order, {acked} had been acknowledged")
    check(ids(node, "short") == list(range(501, 1001)), "retention holds")
    check(dctl(node.address, "groups", "get", "load/g").code == 0, "the group is there")
    wait_for("a reader behind the backup", lambda: load.subscriber.start_at.sequence > len(have) + 1,
             PATIENCE)
    old = load.subscriber.start_at
    publish([node.address], "load", range(10 ** 6, 10 ** 6 + old.sequence))
    with client(node.address) as c:
        answers = c.bidi(f"{EVENTS}.EventService/Subscribe",
                         iter([events_pb.SubscribeRequest(stream="load", start=old, credit=10)]),
                         events_pb.SubscribeResponse, PATIENCE)
        first = next(a for a in answers if a.HasField("gap") or a.deliveries)
        answers.cancel()
    check(first.HasField("gap"), "a reader that was ahead of the backup gets a gap")
    return node, file


def a_lone_node_is_backed_up_restored_and_verified(running):
    node, file = holds_all_before_the_backup(running, [running.service("catalyst", SMALL).address])
    check("stop it first" in offline(node, "--verify").err, "--verify wants a stopped node")
    node.stop()
    check(offline(node, "--verify").out.startswith("sound: "), "--verify: sound")
    done = offline(node, "--restore", file)
    check(done.code == 1 and "holds a journal" in done.err, "a restore overwrites nothing")
    check(spoil(node, "<600>") and spoil(node, "<700>"), "two bits are flipped")
    done = offline(node, "--verify")
    check(done.code == 1 and done.out.count("is damaged at offset") == 2, "--verify names both")
    flip(file, os.path.getsize(file) // 2)
    other = running.add(processes.service("catalyst", SMALL, name="other"))
    done = offline(other, "--restore", file)
    check(done.code == 1 and "is damaged at offset" in done.err, "a damaged backup is refused")
    check(not glob.glob(f"{other.data}/journal/*.seg"), "and leaves nothing")


def a_cluster_is_backed_up_at_a_follower(running):
    cluster = Catalysts(running)
    leader = cluster.led()
    others = [node.address for node in cluster.nodes if node is not leader]
    holds_all_before_the_backup(running, [leader.address, *others])


def has_written(node, text):
    return any(text.encode() in Path(path).read_bytes() for path in glob.glob(f"{node.data}/journal/*.seg"))


def filled(running, flags):
    """The third batch drives the first one out of every node's cache."""
    cluster = Catalysts(running, flags)
    ask(cluster.led().address, "streams", "create", "orders", "--dedupe", "1h")
    for last in (100, 200, 300):
        publish(cluster.addresses, "orders", range(last - 99, last + 1), 1000)
        wait_for("the events on all disks", lambda: all(has_written(n, f"<{last}>") for n in cluster.nodes),
                 PATIENCE)
    return cluster


def a_flipped_bit_heals(running):
    cluster = filled(running, ["--catalyst.journal.cache-bytes=64KiB"])
    leader = cluster.led()
    check(spoil(leader, "<7>"), "a bit is flipped on the leader's disk")

    def all_are_read():
        done = dctl(leader.address, "events", "consume", "orders", "--from", "earliest", "-o", "json",
                    "--until-end")
        check("damaged" not in done.err, "no reader hears of the damage")
        return done.code == 0 and len(done.out.splitlines()) == 300 and "<7>" in done.out
    wait_for("all events", all_are_read, PATIENCE)
    # A backup reads this node's disk also if another node has become the leader.
    file = f"{running.directory('backups')}/events.draft"
    ask(leader.address, "cluster", "backup", file, "--service", "catalyst")
    check(metric(leader, "chassis_journal_damaged_total") == 1, "the damage is counted")
    check(metric(leader, "chassis_streams_fetched_bytes_total") > 0, "the event came from another node")
    wait_for("a checkpoint", lambda: glob.glob(f"{leader.data}/consensus/*.ckpt"), PATIENCE)
    leader.stop()
    leader.start(PATIENCE)
    check(True, "the node starts again, with the damage in its journal")


def damage_on_every_node_is_named_and_purged(running):
    cluster = filled(running, SCRUBBING)
    for node in cluster.nodes:
        node.server.process.send_signal(signal.SIGSTOP)
    for node in cluster.nodes:
        spoil(node, "<7>")
    for node in cluster.nodes:
        node.server.process.send_signal(signal.SIGCONT)
    for node in cluster.nodes:
        wait_for("the scrubber's finding", lambda: "1 records are lost" in problems(node), PATIENCE)
    endpoint = ",".join(cluster.addresses)
    wait_for("a read that names the loss", lambda: "events 7 to 7 are lost" in dctl(
        endpoint, "events", "consume", "orders", "--from", "earliest", "--until-end").err, PATIENCE)
    ask(endpoint, "streams", "purge", "orders", "--before", "8")
    for node in cluster.nodes:
        wait_for("the end of the warning", lambda: "lost" not in problems(node), PATIENCE)
    done = ask(endpoint, "events", "consume", "orders", "--from", "earliest", "-o", "json", "--until-end")
    check(len(done.out.splitlines()) == 293, "a purge gets past it")


main(a_lone_node_is_backed_up_restored_and_verified, a_cluster_is_backed_up_at_a_follower,
     a_flipped_bit_heals, damage_on_every_node_is_named_and_purged)
