#!/usr/bin/python3
"""A backup taken while clients write holds one consistent state; a new cluster starts from it."""
import gzip
import os
import re
import shutil

import lib  # noqa: F401
from e2e import Client, check, client, cluster_pb, dctl, main, processes, run, wait_for
from frozen import flip


def cluster_id(cluster):
    return wait_for("the status", cluster.status)["cluster_id"]


def state(node, prefix=""):
    with client(node.address) as c:
        records, revision = c.records(prefix)
    return {k: (t, m.revision, m.created_revision, m.version) for k, (t, m) in records.items()
            if k != "leader"}, revision


def restore(node, file, *words):
    return run([f"{processes.BIN}/blueprint", "--restore", file, *words, *node.argv()[1:]])


def a_new_cluster_starts_from_a_backup(running):
    cluster = running.cluster(3)
    with client(cluster.addresses[0]) as c:
        for i in range(500):
            c.set(f"k/{i}", f"value {i}")
        for i in range(0, 500, 5):
            c.delete(f"k/{i}")
        for i in range(1, 500, 7):
            c.set(f"k/{i}", "again")
    before, revision = state(wait_for("a leader", cluster.leader))
    old_id = cluster_id(cluster)
    file = f"{cluster.directory}/backup.draft"
    done = dctl(cluster.endpoint, "cluster", "backup", file)
    check(done.code == 0 and os.path.getsize(file) > 1000,
          f"backup: {(done.out + done.err).strip()}")
    check(os.stat(file).st_mode & 0o077 == 0, "only its owner can read it")
    with client(cluster.addresses[0]) as c:
        c.set("k/1", "after the backup")
    cluster.stop()
    fresh = running.add(processes.Cluster(1, start=False))
    node = fresh.nodes[0]
    done = restore(node, file)
    check(done.code == 0, f"blueprint --restore: {(done.out + done.err).strip()[:200]}")
    done = run([f"{processes.BIN}/blueprint", "--verify", *node.argv()[1:]])
    check(done.code == 0 and "sound" in done.out,
          f"verify before the first start: {(done.out + done.err).strip()[:120]}")
    fresh.start()
    after, restored = state(node)
    check(after == before, f"all {len(before)} records with their revisions and versions")
    check(restored >= revision, f"revisions go on from {revision}: {restored}")
    check(cluster_id(fresh) != old_id, "the cluster has a new id")
    with client(node.address) as c:
        c.set("k/new", "x")
        check(c.get("k/new").meta.revision > revision, "it takes writes, at later revisions")
    done = restore(node, file)
    check(done.code != 0, f"restore while it runs is refused: {(done.out + done.err).strip()[:120]}")
    node.stop()
    done = restore(node, file)
    check(done.code != 0, f"restore over data is refused: {(done.out + done.err).strip()[:120]}")
    fresh.start()
    check("k/new" in state(node)[0], "and did no harm")


def damaged_or_foreign_files_are_refused(running):
    cluster = running.cluster(1)
    with client(cluster.addresses[0]) as c:
        for i in range(100):
            c.set(f"k/{i}", "v" * 100)
    file = f"{cluster.directory}/backup.draft"
    dctl(cluster.endpoint, "cluster", "backup", file)
    size = os.path.getsize(file)
    fresh = running.add(processes.Cluster(1, start=False))
    node = fresh.nodes[0]
    for name, change in (("a flipped byte", lambda f: flip(f, size // 2)),
                         ("a flipped byte in the header", lambda f: flip(f, 20)),
                         ("a cut file", lambda f: os.truncate(f, size - 10)),
                         ("an empty file", lambda f: os.truncate(f, 0))):
        bad = f"{cluster.directory}/bad.draft"
        shutil.copy(file, bad)
        change(bad)
        done = restore(node, bad)
        text = done.out + done.err
        check(done.code != 0 and "bad.draft" in text and "another" in text
              and "remove" not in text,
              f"{name}: {(done.out + done.err).strip()[:160]}")
    with open(file, "rb") as plain, gzip.open(bad, "wb") as packed:
        shutil.copyfileobj(plain, packed)
    done = restore(node, bad)
    check(done.code == 1 and "unpack it" in done.err and "damaged" not in done.err, f"gzip: {done.err}")
    check(restore(node, "/no/such/file").code != 0, "a file that is not there")
    check(restore(node, file).code == 0, "the right file is still taken afterwards")
    fresh.start()
    check(len(state(node, "k/")[0]) == 100, "and has all records")
    done = dctl(cluster.endpoint, "cluster", "backup", "/no/such/directory/file")
    check(done.code in (1, 3), f"a backup that cannot be written: {done.err.strip()}")


def a_cluster_of_three_from_a_backup(running):
    cluster = running.cluster(1)
    with client(cluster.addresses[0]) as c:
        for i in range(100):
            c.set(f"k/{i}", "v")
    file = f"{cluster.directory}/backup.draft"
    dctl(cluster.endpoint, "cluster", "backup", file)
    before, _ = state(cluster.nodes[0])
    fresh = running.add(processes.Cluster(3, start=False))
    first = restore(fresh.nodes[0], file)
    check(first.code == 0 and "--restore-id" in first.out,
          f"the first of three nodes tells the id for the others: {first.out.strip()[-80:]!r}")
    origin = re.search(r"--restore-id (\w+)", first.out).group(1)
    for node in fresh.nodes[1:]:
        done = restore(node, file, "--restore-id", origin)
        check(done.code == 0, f"node {node.name}: {(done.out + done.err).strip()[:80]!r}")
    fresh.start()
    wait_for("equal applied indexes", fresh.level)
    for node in fresh.nodes:
        check(state(node)[0] == before, f"node {node.name} has all {len(before)} records")


def a_node_from_another_backup_is_refused(running):
    cluster = running.cluster(1)
    old, new = (f"{cluster.directory}/{name}.draft" for name in ("old", "new"))
    for file in (old, new):
        with client(cluster.addresses[0]) as c:
            c.set("k", file)
        dctl(cluster.endpoint, "cluster", "backup", file)
    fresh = running.add(processes.Cluster(3, start=False))
    ids = [re.search(r"cluster: (\w+)", restore(node, file, "--restore-id", "12" * 16).out).group(1)
           for node, file in zip(fresh.nodes, (old, old, new))]
    check(ids[0] == ids[1] != ids[2], "the cluster id depends on the backup")
    for node in fresh.nodes:
        node.spawn()
        node.listening()
    wait_for("the reason", lambda: any("--restore-id" in node.tail(100) for node in fresh.nodes))
    wait_for("readiness of two", lambda: fresh.nodes[0].ready() and fresh.nodes[1].ready(), 20)
    check(not fresh.nodes[2].ready(), "the third stays outside")
    done = run([f"{processes.BIN}/blueprint", "--restore", old, "--raft.node-id=a",
                "--raft.members=" + ",".join(f"{name}@{processes.held_address()}" for name in "abc"),
                f"--service.data_directory={fresh.directory}/bare"])
    check("raft.secret_file" in done.err, f"without the secret: {done.err.strip()}")


def a_watch_survives_a_restart_but_not_a_restore(running):
    cluster = running.cluster(1)
    node, file = cluster.nodes[0], f"{cluster.directory}/backup.draft"
    dctl(cluster.endpoint, "cluster", "backup", file)
    watch = processes.Server([f"{processes.BIN}/dctl", "kv", "watch", "k", "--from", "1",
                              "--endpoint", cluster.endpoint], log=f"{cluster.directory}/watch.log")
    for value in ("before a restart", "behind it"):
        dctl(cluster.endpoint, "kv", "set", "k", value)
        wait_for(f"the change {value}", lambda: value in watch.tail())
        node.stop()
        cluster.start()
    node.stop()
    shutil.rmtree(node.data)
    check(restore(node, file).code == 0, "restored at the same address")
    cluster.start()
    wait_for("the end of the watch", lambda: not watch.alive())
    check(watch.stop() == 1 and "restored" in watch.tail(), f"it says why: {watch.tail(1)}")


def a_backup_waits_for_a_slow_reader(running):
    node = running.service("blueprint", ["--service.drain_grace=5m"])
    with client(node.address) as c:
        for i in range(32):
            c.set(f"k/{i}", os.urandom(150_000).hex())
    narrow = Client(node.address, options={"grpc.http2.bdp_probe": 0})

    def backup():
        return narrow.server_stream("draft.cluster.v1.ClusterService/Backup", cluster_pb.BackupRequest(),
                                    cluster_pb.BackupChunk, 120)

    slow, abandoned = backup(), backup()
    chunks = [next(slow)]
    next(abandoned)
    check(sum(len(chunk.data) for chunk in backup()) > 4 << 20, "a third reader overtakes both")
    abandoned.cancel()
    chunks += slow
    check([chunk.offset for chunk in chunks] == list(range(0, chunks[0].size, 256 << 10)), "no chunk is lost")
    check([chunk for chunk in chunks if chunk.HasField("crc32c")] == chunks[-1:], "the last has the checksum")
    check(node.stop() == 0, "the abandoned backup does not hold up the end")
    narrow.close()
    fresh = running.add(processes.Cluster(1, start=False))
    with open(f"{fresh.directory}/backup", "wb") as file:
        file.writelines(chunk.data for chunk in chunks)
    check(restore(fresh.nodes[0], file.name).code == 0, "the slow reader's file is restored")


main(a_new_cluster_starts_from_a_backup, damaged_or_foreign_files_are_refused,
     a_cluster_of_three_from_a_backup, a_node_from_another_backup_is_refused,
     a_watch_survives_a_restart_but_not_a_restore, a_backup_waits_for_a_slow_reader)
