#!/usr/bin/python3
"""Catalyst's backups, and damage that heals from the other nodes."""
import glob
import json
import os
import re
import signal
from pathlib import Path

import lib  # noqa: F401
from catalysts import EVENTS, PATIENCE, SMALL, Catalysts, Load, ask, batch, join, leads
from e2e import check, client, cluster_pb, dctl, events_pb, grpc, main, processes, run, wait_for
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
    check(all(f"  {flag} " in offline(node, "--help").out for flag in ("--restore", "--verify")), "--help")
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


def damage_to_a_stopped_node_heals(running):
    cluster = filled(running, [])
    node = cluster.led()  # it has applied all that was acknowledged
    node.stop()
    check(spoil(node, "<107>"), "a bit of a recent event is flipped")
    node.start(PATIENCE)
    wait_for("the copy", lambda: metric(node, "chassis_streams_fetched_bytes_total") > 0, PATIENCE)
    check(has_written(node, "<107>"), "the node starts, and fetches the event")


def a_new_member_fetches_what_the_log_still_held(running):
    flags = ["--raft.checkpoint_size=8MiB"]
    cluster = Catalysts(running, flags)
    ask(cluster.led().address, "streams", "create", "orders", "--dedupe", "1h")
    for first in range(1, 3000, 100):
        publish(cluster.addresses, "orders", range(first, first + 100), 1000)
    node = join(running, cluster.endpoint, "n4", flags, "--cluster-secret", cluster.secret, start=False)
    wait_for("checkpoints", lambda: all(glob.glob(f"{n.data}/consensus/*.ckpt") for n in cluster.nodes),
             PATIENCE)
    node.start(PATIENCE)
    wait_for("most events by the limited copy",
             lambda: metric(node, "chassis_streams_fetched_bytes_total") > 1.5e6, PATIENCE)
    wait_for("all events", lambda: all(has_written(node, f"<{n}>") for n in (1, 1500, 3000)), PATIENCE)


def lead_after_a_start(cluster, node, spoilt=None):
    """Its caches are empty, and it has no dedupe window."""
    def transferred():
        dctl(cluster.endpoint, "cluster", "transfer", node.name, "--cluster-secret", cluster.secret)
        return leads(node)
    node.stop()
    node.start(PATIENCE)
    if spoilt:  # a backup waits until the node has gone through its log
        ask(node.address, "cluster", "backup", f"{node.directory}/unused.draft", "--service", "catalyst")
        check(spoil(node, spoilt), "a bit is flipped")
    wait_for("the new leader", lambda: not node.alive() or transferred(), PATIENCE, 0.2)
    check(node.alive(), "the node leads")


def a_new_leader_repairs_its_catalog_and_its_searches(running):
    cluster = filled(running, [])
    ask(cluster.led().address, "streams", "create", "other", "--description", "<in the catalog>")
    leader = cluster.led()
    node = next(n for n in cluster.nodes if n is not leader)
    lead_after_a_start(cluster, node, "<in the catalog>")
    check("<in the catalog>" in ask(node.address, "streams", "get", "other").out, "the row is back")
    check(spoil(node, "<1>"), "the event at which a search by time begins is damaged")

    def all_are_read():
        done = dctl(node.address, "events", "consume", "orders", "--from", "1h", "-o", "json", "--until-end")
        check(done.code == 0 or not any(word in done.err.lower() for word in ("damaged", "corrupt")),
              f"no reader hears of the damage {done.err}")
        return done.code == 0 and len(done.out.splitlines()) == 300
    wait_for("all events", all_are_read, PATIENCE)


def spoil_everywhere(cluster, text):
    for node in cluster.nodes:
        node.server.freeze()
    for node in cluster.nodes:
        spoil(node, text)
    for node in cluster.nodes:
        node.server.process.send_signal(signal.SIGCONT)
    for node in cluster.nodes:
        wait_for("the scrubber's finding", lambda: "1 records are lost" in problems(node), PATIENCE)


def damage_on_every_node_is_named_and_purged(running):
    cluster = filled(running, SCRUBBING)
    spoil_everywhere(cluster, "<7>")
    endpoint = ",".join(cluster.addresses)
    wait_for("a read that names the loss", lambda: "events 7 to 7 are lost" in dctl(
        endpoint, "events", "consume", "orders", "--from", "earliest", "--until-end").err, PATIENCE)
    ask(endpoint, "streams", "purge", "orders", "--before", "8")
    for node in cluster.nodes:
        wait_for("the end of the warning", lambda: "lost" not in problems(node), PATIENCE)
    done = ask(endpoint, "events", "consume", "orders", "--from", "earliest", "-o", "json", "--until-end")
    check(len(done.out.splitlines()) == 293, "a purge gets past it")


def a_backup_names_lost_events_and_marks_their_place(running):
    """`dctl machine backup` allows gaps, and `dctl cluster backup` does not."""
    cluster = filled(running, SCRUBBING)
    spoil_everywhere(cluster, "<7>")
    file = Path(running.directory("backups"), "gaps.draft")
    address = cluster.led().address
    refused = dctl(address, "cluster", "backup", str(file), "--service", "catalyst")
    check(refused.code != 0 and "lost" in refused.err and not file.exists(), f"it is refused: {refused.err}")
    with client(address) as c:
        chunks = list(c.server_stream("draft.cluster.v1.ClusterService/Backup",
                                      cluster_pb.BackupRequest(allow_gaps=True), cluster_pb.BackupChunk,
                                      PATIENCE))
    gaps = chunks[-1].gaps
    check(re.fullmatch(r"events 7 to 7 of .*orders.*, which are lost on every node\n", gaps), gaps)
    file.write_bytes(b"".join(chunk.data for chunk in chunks))
    node = restored(running, str(file)).start(PATIENCE)
    done = ask(node.address, "events", "consume", "orders", "--from", "earliest", "-o", "json", "--until-end")
    events = [json.loads(line)["event"] for line in done.out.splitlines()]
    check(events.pop(6)["type"] == "draft.event.lost", "an event stands for the lost one")
    check([int(event["id"]) for event in events] == [*range(1, 7), *range(8, 301)], "all others are there")


def a_repair_keeps_the_last_good_copy(running):
    cluster = filled(running, ["--catalyst.journal.cache-bytes=64KiB", "--raft.checkpoint_entries=100"])
    for number in range(301, 551):  # the log moves on
        publish(cluster.addresses, "orders", [number])
    leader = cluster.led()
    keeper = next(node for node in cluster.nodes if node is not leader)
    keeper.kill()
    check(all(spoil(node, "<7>") for node in cluster.nodes if node is not keeper), "two copies decay")
    check(all(spoil(node, "<3>") for node in cluster.nodes), "and all three of another event")
    Path(keeper.data, "consensus", "term").write_text("spoilt")
    keeper.flags.append("--raft.join=auto")
    keeper.spawn()
    wait_for("the loss", lambda: "1 records are lost" in problems(keeper), PATIENCE, 0.2)
    check("keep '" in problems(keeper) and "delete" not in problems(keeper), "the old data are to be kept")
    ask(",".join(cluster.addresses), "streams", "purge", "orders", "--before", "4")
    wait_for("the advice once nothing is missing", lambda: "then delete" in problems(keeper), PATIENCE, 0.2)
    check(ids(cluster.led(), "orders") == list(range(4, 551)), "the event has come back from the old data")


def refusals(node, request):
    with client(node.address) as c:
        try:
            return [r for answer in c.bidi(f"{EVENTS}.EventService/PublishStream", iter([request]),
                                           events_pb.PublishResponse, PATIENCE) for r in answer.refusals]
        except grpc.RpcError:
            return []


def lost_events_stop_neither_producers_nor_limits(running):
    cluster = filled(running, SCRUBBING)
    spoil_everywhere(cluster, "<7>")
    endpoint = ",".join(cluster.addresses)
    ask(endpoint, "streams", "update", "orders", "--dedupe", "2h")  # the window is read again
    leader = cluster.led()
    silent = next(n for n in cluster.nodes if n is not leader).server.process
    silent.send_signal(signal.SIGSTOP)  # it may have the event
    try:
        check(not refusals(leader, batch("orders", [8])), "events are not refused, but are to be sent again")
    finally:
        silent.send_signal(signal.SIGCONT)
    publish(cluster.addresses, "orders", [7, 8])

    def consumed(start):
        done = dctl(endpoint, "events", "consume", "orders", "--from", start, "-o", "json", "--until-end")
        lines = done.out.splitlines() if done.code == 0 else []
        return [int(json.loads(line)["event"]["id"]) for line in lines]
    wait_for("the lost event, sent again", lambda: consumed("300") == [300, 7], PATIENCE)
    ask(endpoint, "streams", "update", "orders", "--max-bytes", "100KiB")
    wait_for("the limit of bytes", lambda: 0 < len(consumed("earliest")) < 110, PATIENCE)


main(a_lone_node_is_backed_up_restored_and_verified, a_cluster_is_backed_up_at_a_follower,
     a_flipped_bit_heals, damage_to_a_stopped_node_heals, a_new_leader_repairs_its_catalog_and_its_searches,
     a_new_member_fetches_what_the_log_still_held, damage_on_every_node_is_named_and_purged,
     a_backup_names_lost_events_and_marks_their_place, a_repair_keeps_the_last_good_copy,
     lost_events_stop_neither_producers_nor_limits)
