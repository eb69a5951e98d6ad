#!/usr/bin/python3
"""Bits flip in the store of a running node of three. The damage is no answer and reaches no checkpoint,
backup or other node. The node ends, and its next start has everything again."""
import glob
import os
import pathlib
import struct

import lib  # noqa: F401
from e2e import check, client, dctl, main, processes, run, status_of, text_of, wait_for

PAGE = os.sysconf("SC_PAGESIZE")
RECORDS = {"alpha": "the-first-value", "locks/billing": "the-second-value", "omega": "the-third-value",
           "zeta": "the-last-value"}


def store_of(node):
    return pathlib.Path(node.data, "consensus/store/data.mdb")


def filled(running, nodes=3, flags=()):
    cluster = running.cluster(nodes, flags)
    with client(cluster.nodes[0].address) as c:
        for key, text in RECORDS.items():
            c.set(key, text)
    for node in cluster.nodes:
        has_everything(node)
    return cluster


def has_everything(node):
    """A linearizable read, so the records are in the file afterwards."""
    with client(node.address) as c:
        found = wait_for("a list", lambda: (answer := status_of(c.records))[0] == "OK" and answer[1][0])
    check(all(found[key][0] == text for key, text in RECORDS.items()), f"{node.name} has every record")


def flip(path, places):
    """`places` gives (offset, bit) for the content. Old copies of a page are hit too."""
    found = list(places(path.read_bytes()))
    check(found, f"{len(found)} bits of {path.name} flip")
    with open(path, "r+b") as f:
        for at, bit in found:
            os.pwrite(f.fileno(), bytes([os.pread(f.fileno(), 1, at)[0] ^ bit]), at)


def ends_of(data, text):
    at = data.find(text)
    while at >= 0:
        yield at + len(text) - 1
        at = data.find(text, at + 1)


def index_keys(data, key):
    """In the index a key follows the number of its kind."""
    return [at for at in ends_of(data, key) if data[at - len(key) - 3:at - len(key)] == b"\0\0\0"]


def in_a_key(data):
    return [(at, 1) for at in index_keys(data, b"locks/billing")]


def in_a_value(data):
    return [(at, 1) for at in ends_of(data, b"the-second-value")]


def in_a_page(data):
    """A leaf counts its nodes by where their offsets end. The lowest set bit hides the last ones."""
    for page in {at // PAGE * PAGE for at in index_keys(data, b"zeta")}:
        at = page + struct.calcsize("N") + 4
        yield at, data[at] & -data[at]


def ends_and_heals(node):
    wait_for("the node's end", lambda: not node.alive())
    check("the store is damaged" in node.output(), f"{node.name} has ended and says why")
    has_everything(node.start())


def damage_is_no_answer(running):
    cluster = filled(running)
    node = cluster.followers()[0]
    for places, key in ((in_a_key, "locks/billing"), (in_a_value, "locks/billing"), (in_a_page, "zeta")):
        for name, read in (("get", lambda c: c.get(key)), ("list", lambda c: c.records())):
            flip(store_of(node), places)
            with client(node.address) as c:
                code = status_of(lambda: read(c))[0]
            check(code in ("DATA_LOSS", "UNAVAILABLE"), f"a {name} after a flip {places.__name__}: {code}")
            ends_and_heals(node)


def a_watch_ends_at_damage(running):
    node = filled(running, 1).nodes[0]
    flip(store_of(node), in_a_value)
    with client(node.address) as c:
        code = status_of(lambda: list(c.watch(start=1, seconds=30)))[0]
    check(code in ("DATA_LOSS", "UNAVAILABLE"), f"the watch ends with {code}")
    ends_and_heals(node)


def a_hidden_key_is_not_absent_for_a_write(running):
    cluster = filled(running)
    node = cluster.followers()[0]
    processes.expect_crash("cannot apply")
    flip(store_of(node), in_a_key)
    with client(node.address) as c:
        code = status_of(lambda: c.set("locks/billing", "taken", expected=0))[0]
    check(code == "UNAVAILABLE", f"set if absent: {code}")
    ends_and_heals(node)
    with client(cluster.endpoint.split(",")[0]) as c:
        check(text_of(c.get("locks/billing").value) == RECORDS["locks/billing"], "the lock has its holder")


def damage_reaches_no_checkpoint_and_no_backup(running):
    cluster = filled(running)
    node = cluster.leader()
    backup = f"{cluster.directory}/backup"
    for places in (in_a_value, in_a_key, in_a_page):
        flip(store_of(node), places)
        done = dctl(node.address, "cluster", "backup", backup)
        check(done.code != 0 and not os.path.exists(backup), f"no backup after a flip {places.__name__}")
        check(not glob.glob(f"{node.data}/consensus/*.ckpt"), "nor a checkpoint")
        ends_and_heals(node)


def reseal(data):
    """Gives each block of a checkpoint the checksum of its content, as if the writer had not noticed."""
    at = 20 + struct.unpack_from("<I", data, 12)[0]
    while (length := struct.unpack_from("<I", data, at)[0]) != 0xffffffff:
        crc = 0xffffffff
        for byte in data[at + 8:at + 8 + length]:
            crc ^= byte
            for _ in range(8):
                crc = crc >> 1 ^ (0x82f63b78 if crc & 1 else 0)
        struct.pack_into("<I", data, at + 4, crc ^ 0xffffffff)
        at += 8 + length
    return data


def a_checkpoint_with_a_damaged_record_is_used_nowhere(running):
    cluster = filled(running, flags=["--raft.checkpoint_entries=100000"])
    leader, (away, _) = cluster.leader(), cluster.followers()
    away.kill()
    with client(leader.address) as c:  # refused, but the log drops what the node needs
        for _ in range(20):
            status_of(lambda: c.set("none", "x" * 1000000, expected=1))
    check(dctl(leader.address, "cluster", "backup", f"{cluster.directory}/sound").code == 0, "a checkpoint")
    path = pathlib.Path(glob.glob(f"{leader.data}/consensus/*.ckpt")[0])
    flip(path, in_a_value)
    damaged = reseal(bytearray(path.read_bytes()))
    path.write_bytes(damaged)
    pathlib.Path(cluster.directory, "damaged").write_bytes(damaged)
    done = run([f"{processes.BIN}/blueprint", "--restore", f"{cluster.directory}/damaged",
                f"--service.data_directory={cluster.directory}/restored"])
    check(done.code == 1 and "checksum of a record" in done.err, "it is not restored")
    away.spawn().listening()
    wait_for("the refusal", lambda: "checksum of a record" in away.output())
    with client(leader.address) as c:
        c.set("other", "the leader can write a newer checkpoint now")
    has_everything(away.wait_ready())


def files_that_can_be_rebuilt_do_not_prevent_a_start(running):
    node = filled(running).followers()[0]
    node.stop()
    os.truncate(store_of(node), store_of(node).stat().st_size // 2 // PAGE * PAGE)
    has_everything(node.start())
    check("cut short" in node.output(), "a short store is rebuilt at the first start")
    node.stop()
    for name in ("store.state", "peers"):
        flip(pathlib.Path(node.data, "consensus", name), lambda data: [(len(data) - 1, 1)])
    has_everything(node.start())


main(damage_is_no_answer, a_watch_ends_at_damage, a_hidden_key_is_not_absent_for_a_write,
     damage_reaches_no_checkpoint_and_no_backup, a_checkpoint_with_a_damaged_record_is_used_nowhere,
     files_that_can_be_rebuilt_do_not_prevent_a_start)
