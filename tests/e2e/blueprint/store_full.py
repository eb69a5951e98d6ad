#!/usr/bin/python3
"""A full store: the node lives, takes what frees space, says how it is, and recovers by itself."""
import concurrent.futures
import json
import os
import re

import lib  # noqa: F401
from e2e import check, client, dctl, dctl_ok, heavy, main, note, processes, run, status_of, wait_for

VALUE = "v" * 900000
FLAGS = ["--service.stall_timeout=1m", "--raft.store_size=32MiB"]


def fill(node, writers=32, each=3):
    """Write large values until all are refused; the keys that were acknowledged."""
    def write(n):
        taken = []
        with client(node.address) as c:
            for i in range(each):
                code, text = status_of(lambda k=f"{n}-{i}": c.set(k, VALUE, seconds=30))
                if code == "OK":
                    taken.append(f"{n}-{i}")
                elif code != "RESOURCE_EXHAUSTED":
                    raise processes.Failed(f"writer {n}: {code} {text}")
        return taken
    with concurrent.futures.ThreadPoolExecutor(writers) as pool:
        return [key for keys in pool.map(write, range(writers)) for key in keys]


def room(cluster, node):
    rows = (cluster.status() or {}).get("nodes", [])
    return next((r["room"] for r in rows if r["id"] == node.name), None)


def checks(node):
    _, _, body = processes.http(node.url("/readyz"))
    return json.loads(body)["checks"]


def fill_and_recover(running, nodes):
    cluster = running.cluster(nodes, FLAGS)
    node = cluster.nodes[0]
    taken = fill(node)
    check(20 <= len(taken) <= 36, f"{len(taken)} of 96 large values were taken, the rest refused")
    for n in cluster.nodes:
        check(n.alive(), f"node {n.name} lives")
    with client(node.address) as c:  # a follower that is behind refuses a little early
        def top_up():
            key = f"more-{len(taken)}"
            if status_of(lambda: c.set(key, VALUE, seconds=30))[0] == "OK":
                taken.append(key)
            return all("store" in checks(n) for n in cluster.nodes)
        wait_for("full stores", top_up, 30, every=0.3)
    wait_for("the state in dctl cluster status", lambda: room(cluster, node) == "low", 10)
    wait_for("the state in /readyz", lambda: "nearly full" in str(checks(node).get("store")), 10)
    check(node.ready(), "dctl and /readyz say that the store is nearly full; reads go on")
    for n in cluster.nodes:
        n.stop()
    cluster.start()
    with client(node.address) as c:
        code, text = wait_for("an answer after a restart", lambda: refused(c), 30, every=0.1)
        check("raft.store_size" in text, f"a restart changes nothing: {code} ({text[:70]}…)")
    for key in taken:
        done = dctl(node.address, "kv", "del", key)
        check(done.code == 0, f"kv delete {key}") if done.code else None
    note("everything is deleted")
    with client(node.address) as c:
        wait_for("a write", lambda: status_of(lambda: c.set("back", VALUE))[0] == "OK", 30,
                 every=0.1)
        check(True, "large values are taken again, without help and within the hour of history")
    wait_for("room", lambda: room(cluster, node) == "enough" and "store" not in checks(node), 10)


def refused(c):
    code, text = status_of(lambda: c.set("more", "x"))
    return (code, text) if code == "RESOURCE_EXHAUSTED" else None


def one_node_recovers_by_itself(running):
    fill_and_recover(running, 1)


@heavy("three nodes write 96 MiB each")
def three_nodes_recover_by_themselves(running):
    fill_and_recover(running, 3)


def deletions_get_through_to_a_store_full_of_live_data(running):
    cluster = running.cluster(1, FLAGS)
    node = cluster.nodes[0]
    taken = fill(node)
    node.stop()
    node.flags[-1] = "--raft.store_size=29MiB"
    node.start()
    wait_for("a full store", lambda: room(cluster, node) == "full")
    with client(node.address) as c:
        check(refused(c), "a put is refused")
        for key in taken[:10]:
            c.delete(key)
        wait_for("a write", lambda: not refused(c), every=0.1)
    check(True, "after ten deletions puts are taken again")


def deletions_may_use_the_reserve_of_the_disk(running):
    cluster = running.cluster(1)
    node = cluster.nodes[0]
    dctl(node.address, "kv", "set", "k", "v")
    right = "clerk", "read", "records", "k"
    dctl_ok(node.address, "access", "role", "grant", *right)
    node.stop()
    node.flags.append("--raft.reserve=1024GiB")
    node.start()
    wait_for("the state in dctl cluster status", lambda: room(cluster, node) == "low")
    wait_for("the disk in /readyz", lambda: "raft.reserve" in str(checks(node)))
    with client(node.address) as c:
        check(refused(c), "a put is refused")
        check(status_of(lambda: c.delete("k"))[0] == "OK", "a deletion is taken")
    granted = dctl(node.address, "access", "role", "grant", "clerk", "write", "records", "k")
    check(granted.code != 0 and "raft.reserve" in granted.err, f"a new right is refused: {granted.err}")
    dctl_ok(node.address, "access", "role", "revoke", *right)
    check("clerk" not in dctl_ok(node.address, "access", "role", "list").out, "a right can be taken away")
    dctl_ok(node.address, "access", "enable")
    dctl_ok(node.address, "access", "disable")


def a_backup_is_only_restored_into_a_store_that_holds_it(running):
    source = running.cluster(1)
    with client(source.nodes[0].address) as c:
        for i in range(50):
            c.set(f"k/{i}", VALUE)
            c.set(f"small/{i}", "x")
    backup = f"{source.directory}/backup"
    done = dctl(source.endpoint, "cluster", "backup", backup)
    check(done.code == 0, f"a backup {done.err}")
    node = running.add(processes.Service("b", ["--raft.node-id=b"]))
    tight = run([*node.argv(), "--restore", backup, "--raft.store_size=32MiB"])
    check(tight.code != 0 and not os.path.exists(f"{node.data}/consensus/identity"),
          tight.err.strip())
    needed = re.search(r"raft.store_size=(\d+MiB)", tight.err).group(1)
    node.flags.append(f"--raft.store_size={needed}")
    fits = run([*node.argv(), "--restore", backup])
    check(fits.code == 0, f"{needed} hold it: {fits.out.splitlines()[0]}")
    node.start()
    with client(node.address) as c:
        c.set("more", VALUE)
        check(len(c.records("k/", page=10)[0]) == 50, "all is there, and it takes writes")


def a_store_that_is_too_small_is_refused_with_the_least_size(running):
    node = running.add(processes.Service("tiny", ["--raft.store_size=8MiB"])).spawn()
    wait_for("the end of the process", lambda: not node.alive(), 10)
    check("29MiB" in node.tail(), node.tail(4).split("\n")[0])


main(deletions_get_through_to_a_store_full_of_live_data, deletions_may_use_the_reserve_of_the_disk,
     one_node_recovers_by_itself, three_nodes_recover_by_themselves,
     a_backup_is_only_restored_into_a_store_that_holds_it,
     a_store_that_is_too_small_is_refused_with_the_least_size)
