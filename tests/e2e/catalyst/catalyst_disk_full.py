#!/usr/bin/python3
"""A full disk under Catalyst: events are refused before they harm anything, consumers and groups go
on, and when there is room again it recovers by itself. On a small tmpfs, so it needs the right to
mount."""
import contextlib
import json
import os
import subprocess
from pathlib import Path

import lib  # noqa: F401
from catalysts import Catalysts, ask
from e2e import Failed, check, dctl, main, note, processes, wait_for
from small_disk import MIB, Small
from streams import ids

FLAGS = ["--catalyst.journal.segment-bytes=4MiB", "--catalyst.journal.reserve-bytes=16MiB"]
TEXT = b"v" * 50000


def event(n):
    return (b'{"specversion": "1.0", "id": "%d", "source": "/e2e", "type": "full.test", '
            b'"n": %d, "data": "%s"}' % (n, n, TEXT))


def publish(catalyst, n):
    """(HTTP status, text) of one event."""
    status, _, body = processes.http(
        catalyst.url("/events"), data=event(n), seconds=30,
        headers={"content-type": "application/cloudevents+json"}, method="POST")
    return status, body.decode()


def publish_until_refused(catalyst, acked, most=4000):
    for _ in range(most):
        status, text = publish(catalyst, len(acked))
        if status != 200:
            return status, text
        acked.append(len(acked))
    raise Failed(f"{most} events of 50 KB were taken: the disk never filled")


def events_are_refused_and_taken_again(running):
    directory = processes.workdir("catalyst-full")
    small = running.add(Small(f"{directory}/small", 160 * MIB, 90 * MIB))
    catalyst = running.add(processes.service("catalyst", FLAGS, directory=small.path)).start()
    made = dctl(catalyst.address, "groups", "create", "default/g", "--from", "earliest")
    check(made.code == 0, "a group is made while there is room" + made.err)
    acked = []
    status, text = publish_until_refused(catalyst, acked)
    check(status in (429, 503, 507) and ("disk" in text or "space" in text),
          f"after {len(acked)} events: {status} {text[:200]}")
    check(catalyst.alive() and len(acked) > 20, "the service lives")
    wait_for("/readyz to name the disk",
             lambda: b"disk is nearly full" in processes.http(catalyst.url("/readyz"))[2])
    check(catalyst.ready() and catalyst.metric('chassis_check_state{check="disk_space"}') == 1 and
          catalyst.metric("chassis_disk_reserve_bytes") == 16 * MIB, "it says so, and stays ready")
    check(ids(catalyst, "default") == acked, "all that was acknowledged is read, and nothing else")
    done = dctl(catalyst.address, "events", "consume", "--group", "g", "--from", "earliest",
                "--count", "10", "-o", "json")
    took = [int(json.loads(line)["event"]["id"]) for line in done.out.splitlines()]
    check(took == acked[:10], f"a group takes its events on a full disk: {took}")
    catalyst.kill()
    catalyst.start(60)
    check(ids(catalyst, "default") == acked, "kill -9 on a full disk: the same is there")
    small.free()
    note("90 MB are free again")
    first = len(acked)
    wait_for("an event to be taken", lambda: publish(catalyst, first)[0] == 200, 30, every=0.1)
    acked.append(first)
    publish_until_refused(catalyst, acked)
    check(ids(catalyst, "default") == acked, f"it took {len(acked) - first} more by itself")
    purged = dctl(catalyst.address, "streams", "purge", "default")
    check(purged.code == 0, "the stream is purged on a full disk" + purged.err)
    wait_for("an event to be taken", lambda: publish(catalyst, len(acked))[0] == 200, 30, every=0.1)
    check(True, "room made by a purge is used")
    running.things.remove(catalyst)
    catalyst.stop()
    running.things.append(catalyst)


def retention_makes_room(running):
    directory = processes.workdir("catalyst-full")
    small = running.add(Small(f"{directory}/small", 160 * MIB, 60 * MIB))
    catalyst = running.add(processes.service("catalyst", FLAGS, directory=small.path)).start()
    made = dctl(catalyst.address, "streams", "create", "short", "--take", "type=full.test",
                "--max-bytes", "16MiB")
    check(made.code == 0, "a stream that keeps 16 MiB on a disk of 100" + made.err)
    again = 0
    for n in range(4000):
        def taken(number=n):
            nonlocal again
            again += 1
            return publish(catalyst, number)[0] == 200
        wait_for("room", taken, 30)
    check(True, f"takes 200 MB of events, {again - 4000} of them not at once")
    kept = ids(catalyst, "short")
    check(kept[-1] == 3999 and kept == list(range(kept[0], 4000)) and len(kept) > 200,
          f"keeps the newest {len(kept)}")


def a_clusters_stream_may_keep_more_than_half_of_the_disk(running):
    directory = processes.workdir("catalyst-full")
    disks = [running.add(Small(f"{directory}/{name}", 81 * MIB, MIB)) for name in "abc"]  # they go last
    cluster = Catalysts(running, FLAGS, start=False)
    for node, small in zip(cluster.nodes, disks):
        node.flags += [f"--service.data_directory={small.path}/data"]
    cluster.start()
    ask(cluster.led().address, "streams", "create", "short", "--take", "type=full.test",
        "--max-bytes", "36MiB")
    for n in range(1500):
        wait_for("room", lambda number=n: any(publish(node, number)[0] == 200 for node in cluster.nodes))
    check(ids(cluster.led(), "short")[-700:] == list(range(800, 1500)), "the newest events are kept")


def removed_files_open(catalyst):
    links = []
    for descriptor in Path(f"/proc/{catalyst.server.pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            links.append(os.readlink(descriptor))
    return [link for link in links if link.endswith(".seg (deleted)")]


def a_stalled_reader_keeps_no_purged_file(running):
    catalyst = running.add(processes.service("catalyst", FLAGS)).start()
    check(all(publish(catalyst, n)[0] == 200 for n in range(800)), "40 MB wait for a reader")
    files = len(list(Path(catalyst.directory).rglob("*.seg")))
    with subprocess.Popen([f"{processes.BIN}/dctl", "events", "consume", "--from", "earliest", "-o", "json",
                           "--endpoint", catalyst.address], stdout=subprocess.PIPE) as reader:
        try:
            check(json.loads(reader.stdout.readline())["event"]["id"] == "0", "it begins, and stalls")
            check(dctl(catalyst.address, "streams", "purge", "default").code == 0, "the stream is purged")
            wait_for("files to go", lambda: len(list(Path(catalyst.directory).rglob("*.seg"))) < files / 2)
            wait_for("their space to be free", lambda: not removed_files_open(catalyst))
            check(reader.poll() is None, "while the reader is still there")
        finally:
            reader.kill()


main(events_are_refused_and_taken_again, retention_makes_room, a_stalled_reader_keeps_no_purged_file,
     a_clusters_stream_may_keep_more_than_half_of_the_disk)
