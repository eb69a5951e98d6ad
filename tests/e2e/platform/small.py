#!/usr/bin/python3
"""Small machines: the profile, a partition of 64 MiB, the store in memory. Needs the right to mount."""
import glob
import os
import re
from concurrent.futures import ThreadPoolExecutor
from uuid import uuid4

import lib  # noqa: F401
from e2e import check, client, dctl, main, processes, run, status_of, wait_for
from small_disk import MIB, Partition, private_mounts

SMALL = ["--service.profile=small"]
VALUE = "v" * 50000


def the_profile_changes_only_defaults(running):
    out = run([f"{processes.BIN}/catalyst", "--service.workers=2", *SMALL, "--print-config"]).out
    check("service.workers: 2  # --service.workers" in out, "a key that is set stays")
    out += run([f"{processes.BIN}/blueprint", *SMALL, "--print-config"]).out
    rows = []
    for source in ("chassis/config/profile.c", "services/blueprint/main.c", "services/catalyst/main.c"):
        with open(f"{processes.SOURCE}/{source}", encoding="utf-8") as f:
            for table in re.findall(r"chassis_config_pair small\w*\[\] = {(.*?)};", f.read(), re.S):
                rows += re.findall(r'(?m)^    {"(.*?)", "(.*?)"}', table)
    missing = [key for key, value in rows if f"{key}: {value}  # profile small" not in out]
    check(rows and not missing, f"every key of the profile exists and is applied; missing: {missing}")


def publish(catalyst, n, kind="t", value=VALUE):
    return processes.http(catalyst.url("/events"), value.encode(), {
        "ce-specversion": "1.0", "ce-id": str(n), "ce-source": "/small", "ce-type": kind,
        "content-type": "text/plain"}, seconds=30)[0] == 200


def on_a_partition(running, flags):
    disk = running.add(Partition(running.directory("small") + "/disk", 64 * MIB))
    return [running.service(name, [*flags, f"--service.data_directory={disk.path}/{name}"])
            for name in ("blueprint", "catalyst")]


def the_defaults_work_on_a_small_partition(running):
    blueprint, catalyst = on_a_partition(running, [])
    with client(blueprint.address) as c:
        check(all(status_of(lambda: c.set("k", VALUE))[0] == "OK" for _ in range(100)), "5 MB of puts")
    check(all(publish(catalyst, n) for n in range(100)), "5 MB of events")


def events_that_fill_the_partition_leave_room_for_blueprint(running):
    blueprint, catalyst = on_a_partition(running, SMALL)
    taken = next(n for n in range(2000) if not publish(catalyst, n))
    check(taken > 600, f"{taken} events of 50 KB are taken")
    check(dctl(blueprint.address, "kv", "set", "k", "v").code == 0, "Blueprint still takes a put")
    put(blueprint, 420)  # 20 MiB
    with client(blueprint.address) as c:
        keys = [k for k in map(str, range(300)) if status_of(lambda: c.set(k, VALUE))[0] == "OK"]
        check(len(keys) < 300, f"Blueprint is full too after {len(keys)} more keys")
        for k in keys:
            wait_for("a deletion", lambda: status_of(lambda: c.delete(k))[0] == "OK", 20, every=0.1)
    put(blueprint, 20)


def the_store_may_change_between_disk_and_memory(running):
    node, n = running.add(processes.service("blueprint", [*SMALL, "--raft.checkpoint_entries=100"])), 0
    for store in ("lmdb", "memory", "memory", "lmdb"):
        node.spawn([f"--raft.store={store}", "--raft.idle_mark=1m"]).listening().wait_ready()
        with client(node.address) as c:
            check(len(c.records("k/")[0]) == n, f"{store}: {n} records after kill -9")
            for n in range(n + 1, n + 71):
                c.set(f"k/{n}", "v")
        check(os.path.exists(f"{node.data}/consensus/store/data.mdb") == (store == "lmdb"),
              "only lmdb has a file")
        node.kill()


def a_small_node_catches_up(running):
    cluster = running.cluster(3, [*SMALL, "--raft.store=memory"])
    away = cluster.followers()[0]
    away.kill()
    with client(wait_for("a leader", cluster.leader).address) as c:
        for n in range(120):
            c.set(f"k/{n}", VALUE, seconds=20)
        code, text = status_of(lambda: c.set("large", "v" * (MIB - 100)))
        check(code != "OK" and len(cluster.living()) == 2, f"too large a command is refused: {text}")
    away.start()
    check(wait_for("equal applied indexes", cluster.level, 60, every=0.2), "it has caught up")


def put(node, times, value=VALUE):
    """Overwrites one key. A put may be refused until history is compacted."""
    with client(node.address) as c:
        for n in range(times):
            wait_for(f"put {n}", lambda: status_of(lambda: c.set("k", value))[0] == "OK", 20, every=0.1)


def checkpoints(node):
    return glob.glob(f"{node.data}/consensus/*checkpoint*")


def the_log_of_earlier_runs_counts(running):
    node = running.service("blueprint", SMALL)
    put(node, 50)
    node.kill()
    check(not checkpoints(node), "no checkpoint after 2.5 MB")
    node.spawn().listening().wait_ready()
    put(node, 50)
    wait_for("a checkpoint", lambda: checkpoints(node), 10)


def alone_on_a_partition(running, flags=()):
    disk = running.add(Partition(running.directory("small") + "/disk", 64 * MIB))
    node = running.add(processes.service("blueprint", [*SMALL, *flags]))
    node.data = f"{disk.path}/blueprint"
    node.spawn().listening().wait_ready()
    return node


def leave_free(node, size):
    vfs = os.statvfs(node.data)
    with open(f"{node.data}/filler", "wb") as f:
        os.posix_fallocate(f.fileno(), 0, vfs.f_bavail * vfs.f_frsize - size)


def a_low_disk_causes_a_checkpoint(running):
    node = alone_on_a_partition(running, ["--raft.reserve=16MiB"])
    put(node, 50)
    leave_free(node, 15 * MIB)
    wait_for("a checkpoint", lambda: checkpoints(node), 10)


def overwrites_do_not_fill_the_partition(running):
    put(alone_on_a_partition(running), 700)


def the_store_in_memory_is_small(running):
    with client(running.service("blueprint", [*SMALL, "--raft.store=memory"]).address) as c:
        taken = sum(status_of(lambda: c.set(f"k/{n}", VALUE))[0] == "OK" for n in range(300))
    check(150 < taken < 260, f"{taken} values of 50 KB are taken")


def a_burst_leaves_room_for_deletions(running):
    node = alone_on_a_partition(running)
    put(node, 1)
    leave_free(node, 7 * MIB)
    with client(node.address) as c, ThreadPoolExecutor(16) as pool:
        codes = set(pool.map(lambda n: status_of(lambda: c.set(f"k/{n}", VALUE * 5))[0], range(48)))
        check(codes == {"OK", "RESOURCE_EXHAUSTED"} and node.alive(), f"taken or refused: {codes}")
        wait_for("a deletion", lambda: status_of(lambda: c.delete("k"))[0] == "OK", 10, every=0.1)


def a_small_member_takes_the_commands_of_large_ones(running):
    cluster = running.add(processes.Cluster(3, [], start=False))
    small = cluster.nodes[2]
    small.flags = [*small.flags, *SMALL]
    cluster.start()
    small.kill()
    put(wait_for("a leader", cluster.leader), 1, "v" * (MIB - 100))
    small.start()
    check(wait_for("equal applied indexes", cluster.level, 20, every=0.2) and small.alive(), "it lives")


def keys_are_revoked_on_a_full_disk(running):
    disk = running.add(Partition(running.directory("small") + "/disk", 32 * MIB))
    catalyst = running.service("catalyst", [
        *SMALL, f"--service.data_directory={disk.path}/catalyst", "--service.network.plaintext",
        f"--catalyst.devices.port={processes.free_port()}", "--catalyst.devices.tls=false"])
    dctl(catalyst.address, "streams", "create", "commands")
    check(dctl(catalyst.address, "devices", "add", "d").code == 0, "a device is added")
    check(not all(publish(catalyst, n) for n in range(2000)), "the disk is full")
    check(dctl(catalyst.address, "devices", "add", "e").code != 0, "a new device is refused")
    for verb in ("add", "remove"):
        done = dctl(catalyst.address, "devices", verb, "d")
        check(done.code == 0, f"{verb} of the known one is taken {done.err}")


def a_limit_makes_room_on_a_full_disk(running):
    _, catalyst = on_a_partition(running, SMALL)
    check(not all(publish(catalyst, n) for n in range(2000)), "the disk is full")
    done = dctl(catalyst.address, "streams", "update", "default", "--max-bytes", "1MiB")
    check(done.code == 0, f"the limit is taken {done.err}")
    wait_for("room", lambda: publish(catalyst, "again"), 30, every=0.2)


def old_events_do_not_keep_the_disk_full(running):
    for n_old, restarts in (1, False), (1, True), (82, False):  # 82 do not fit into the newest file
        disk = running.add(Partition(running.directory("small") + "/disk", 64 * MIB))
        node = running.add(processes.service("catalyst", SMALL))
        node.data = f"{disk.path}/catalyst"
        node.spawn().listening().wait_ready()
        dctl(node.address, "streams", "create", "large", "--take", "type=large")
        check(all(publish(node, n, "old" if n < n_old else "large") for n in range(270)), "three full files")
        check(dctl(node.address, "streams", "purge", "large").code == 0, "all but the old events are purged")
        leave_free(node, 15 * MIB)
        if restarts:
            node.kill()
            node.spawn().listening()
        wait_for("room", lambda: publish(node, uuid4(), "large") and
                 not glob.glob(f"{node.data}/journal/*01.seg"), 30, every=0.5)
        stored = dctl(node.address, *"events consume default --from earliest --until-end -o json".split())
        check(stored.out.count('"old"') == n_old, "the old events are kept")


def a_limit_that_leaves_small_events_makes_room(running):
    disk = running.add(Partition(running.directory("small") + "/disk", 64 * MIB))
    node = running.add(processes.service("catalyst", SMALL))
    node.data = f"{disk.path}/catalyst"
    node.spawn().listening().wait_ready()
    dctl(node.address, "streams", "create", "large", "--take", "type=large")
    check(publish(node, "old") and all(publish(node, n, "large") for n in range(270)), "three full files")
    check(all(publish(node, uuid4(), "large", "v") for _ in range(500)), "small events follow")
    leave_free(node, 15 * MIB)
    wait_for("a full disk", lambda: not publish(node, uuid4(), "large", "v"), 30, every=0.2)
    check(dctl(node.address, "streams", "update", "large", "--max-bytes", "1MiB").code == 0, "it is limited")
    wait_for("room", lambda: publish(node, uuid4(), "large", "v"), 30, every=0.2)


private_mounts()
main(the_profile_changes_only_defaults, the_defaults_work_on_a_small_partition,
     events_that_fill_the_partition_leave_room_for_blueprint,
     the_store_may_change_between_disk_and_memory, a_small_node_catches_up,
     the_log_of_earlier_runs_counts,
     a_low_disk_causes_a_checkpoint,
     overwrites_do_not_fill_the_partition,
     the_store_in_memory_is_small,
     a_burst_leaves_room_for_deletions,
     a_small_member_takes_the_commands_of_large_ones,
     keys_are_revoked_on_a_full_disk, a_limit_makes_room_on_a_full_disk,
     old_events_do_not_keep_the_disk_full, a_limit_that_leaves_small_events_makes_room)
