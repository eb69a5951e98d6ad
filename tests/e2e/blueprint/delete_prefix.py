#!/usr/bin/python3
"""dctl kv del --prefix: it asks, deletes only that prefix and type, and watchers see each key."""
import os
import pty
import subprocess

import lib  # noqa: F401
from e2e import (ALL, VALUE, Client, check, client, dctl, dctl_ok, heavy, kv_pb, main, note, plain,
                 processes, status_of, wait_for)
from earlier import RELEASE_0_9, services_of
from guarded import KV, Platform


def load(c, count, prefix="many/"):
    for first in range(0, count, 128):
        request = kv_pb.TxnRequest()
        for n in range(first, min(count, first + 128)):
            op = request.success.add().set
            op.key, op.value.type_url, op.value.value = f"{prefix}{n:07}", VALUE, plain("x")
        c.unary(f"{KV}/Txn", request, kv_pb.TxnResponse, 60)


def request_for(prefix, kind=VALUE, **fields):
    return kv_pb.DeletePrefixRequest(kind={"type_url": kind}, key_prefix=prefix, **fields)


def answer_on_terminal(node, answer):
    ours, theirs = pty.openpty()
    os.write(ours, answer)
    argv = [f"{processes.BIN}/dctl", "kv", "del", "--prefix", "many/", "--endpoint", node.address]
    done = subprocess.run(argv, stdin=theirs, capture_output=True, text=True, timeout=60, check=False)
    os.close(ours)
    os.close(theirs)
    return done


def it_asks_and_deletes_only_the_prefix(running):
    node = running.cluster(3).followers()[0]
    with client(node.address) as c:
        load(c, 300)
        for key in "many", "many0", "manx/":
            c.set(key, "kept")
        dctl_ok(node.address, "kv", "set", "many/0000001", "other type", "--bytes")
        revision = c.delete("many/0000007").meta.revision
        unasked = dctl(node.address, "kv", "del", "--prefix", "many/", stdin="y\n")
        check(unasked.code == 1 and "--yes" in unasked.err, f"without a terminal: {unasked.err}")
        unset = dctl(node.address, "kv", "del", "--prefix", "", "--yes")
        check(unset.code == 2 and "without --yes" in unset.err, f"a script's empty prefix: {unset.err}")
        declined = answer_on_terminal(node, b"\n")
        check(declined.returncode == 1 and "deletes 299 records" in declined.stderr, declined.stderr)
        check(len(c.records("many/")[0]) == 299, "nothing is deleted without a yes")
        done = answer_on_terminal(node, b"y\n")
        check(done.stdout == "299 deleted\n", done.stdout + done.stderr)
        check(set(c.records("man")[0]) == {"many", "many0", "manx/"}, "the neighbours stay")
        dctl_ok(node.address, "kv", "get", "many/0000001", "--bytes")
        events, watch = [], c.watch("many/", revision + 1, 30)
        while len(events) < 299:
            events += next(watch).events
        watch.cancel()
    deletions = [(kv_pb.Event.DELETE, f"many/{n:07}") for n in range(300) if n != 7]
    check([(e.type, e.key) for e in events] == deletions, "a watcher gets each key")
    check(len({e.meta.revision for e in events}) == 3 and all(e.meta.actor for e in events), "in 3 batches")
    history = dctl_ok(node.address, "kv", "history", "many/0000299", "-o", "json").json()
    check([version["what"] for version in history] == ["deleted", "set"], "so does the history")
    check(dctl(node.address, "kv", "del", "--prefix", "many/", "--yes").code == 3, "no record is left")
    check(dctl(node.address, "kv", "del", "--prefix", "m", "--expect", "1").code == 2, "--expect is refused")


def batches_go_on_behind_deleted_keys(running):
    node = running.cluster(1).nodes[0]
    with client(node.address) as c:
        def call(prefix="many/", **fields):
            return c.unary(f"{KV}/DeletePrefix", request_for(prefix, **fields), kv_pb.DeletePrefixResponse)
        load(c, 5000)
        dctl_ok(node.address, "kv", "del", "--prefix", "many/", "--yes")
        c.set("many/last", "x")
        first = call()
        check(first.records == 0 and first.last_key == "many/0004095", f"a batch visits few keys: {first}")
        check(call(after_key=first.last_key) == kv_pb.DeletePrefixResponse(records=1), "the next goes on")
        check(call(kind="type.googleapis.com/unknown.Kind").records == 0, "an unknown kind has no records")
        for fields in {"prefix": "x" * 481}, {"after_key": "x" * 481}, {"kind": ""}:
            check(status_of(lambda f=fields: call(**f))[0] == "INVALID_ARGUMENT", f"bad {list(fields)}")
        for kind in "draft.access.v1.Rules", "draft.certificates.v1.Authority":
            code = status_of(lambda k=kind: call("", kind=f"type.googleapis.com/{k}"))[0]
            check(code == "PERMISSION_DENIED", f"{kind} is kept")


def it_needs_the_rights_on_the_whole_prefix(running):
    p = Platform(running)
    dctl_ok(p.blueprint.address, "kv", "set", "shop/a", "x")
    owner = p.caller("owner", "WRITE_RECORDS shop/*", "READ_RECORDS shop/*")
    others = {"a reader": p.caller("reader", "READ_RECORDS shop/*"),
              "a writer": p.caller("writer", "WRITE_RECORDS shop/*"),
              "the owner of one key": p.caller("one", "WRITE_RECORDS shop/a", "READ_RECORDS shop/*")}
    p.enable()

    def code(caller, prefix, **fields):
        request = request_for(prefix, **fields).SerializeToString()
        return caller.call(p.blueprint, f"{KV}/DeletePrefix", request)[0]
    for name, caller in others.items():
        codes = {code(caller, "shop/a"), code(caller, "shop/a", count_only=True)}
        check(codes == {"PERMISSION_DENIED"}, f"{name} is refused")
    check(code(owner, "shop") == "PERMISSION_DENIED", "so is a shorter prefix")
    dctl_ok(p.blueprint.address, "kv", "get", "shop/a")
    check(code(owner, "shop/") == "OK", "the owner is not")
    check(dctl(p.blueprint.address, "kv", "get", "shop/a").code == 3, "and has deleted the record")


@heavy("it builds 0.9.0")
def it_waits_for_the_last_old_node(running):
    cluster = running.add(processes.Cluster(3, start=False))
    new, old = cluster.nodes[0], cluster.nodes[2]
    old.program = f"{services_of(RELEASE_0_9)}/blueprint"
    cluster.start()
    dctl_ok(new.address, "kv", "set", "many/a", "x")

    def delete(node):
        return dctl(node.address, "kv", "del", "--prefix", "many/", "--yes")
    check("upgrade all its nodes" in delete(new).err, "a new node names the cause")
    check("0.10.0" in delete(old).err, "so does dctl for an old node")
    old.stop()
    old.program = "blueprint"
    old.start()
    wait_for("the deletion", lambda: delete(new).out == "1 deleted\n", 60, 0.2)


@heavy("it stores a million records")
def a_million_records_go_without_an_election(running):
    cluster = running.cluster(3)
    leader = cluster.leader()
    c = Client(leader.address)
    load(c, 1000000)
    c.close()

    def anonymous_kib():
        with open(f"/proc/{leader.server.pid}/status", encoding="ascii") as f:
            return next(int(line.split()[1]) for line in f if line.startswith("RssAnon"))
    term, before, grown, peak = leader.metric("chassis_consensus_term"), anonymous_kib(), 0, 0
    with subprocess.Popen([f"{processes.BIN}/dctl", "kv", "del", "--prefix", "many/", "--yes", "--endpoint",
                           cluster.endpoint], stdout=subprocess.PIPE, text=True) as deleting:
        def measure():
            nonlocal grown, peak
            grown = max(grown, anonymous_kib() - before)
            with open(f"/proc/{deleting.pid}/status", encoding="ascii") as f:
                peak = next((int(line.split()[1]) for line in f if line.startswith("VmHWM")), peak)
            return deleting.poll() is not None
        wait_for("the end of dctl", measure, 1800, 0.2)
        check(deleting.stdout.read() == "1000000 deleted\n", "all are deleted")
    note(f"the leader has grown by {grown} KiB, and dctl has taken {peak} KiB")
    check(grown < 32 << 10 and peak < 48 << 10, "in bounded memory")
    check(all(node.metric("chassis_consensus_term") == term for node in cluster.nodes), "without an election")


main(it_asks_and_deletes_only_the_prefix, batches_go_on_behind_deleted_keys,
     it_needs_the_rights_on_the_whole_prefix, it_waits_for_the_last_old_node,
     *[a_million_records_go_without_an_election] * ALL)
