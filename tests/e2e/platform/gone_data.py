#!/usr/bin/python3
"""A node whose data are taken away, or whose restore has failed, does not go on as if it were well."""
import os
import shutil
import signal
from pathlib import Path

import lib  # noqa: F401
from e2e import check, dctl_ok, main, run, wait_for
from growing import Members
from repairing import AUTO, all_vote, cluster_of, has, waits, write
from small_disk import MIB, Small, private_mounts

MOVED = 79  # the exit code


def save(running, node):
    file = f"{running.directory('saved')}/state.draft"
    dctl_ok(node.address, "cluster", "backup", file)
    return file


def restore(node, file):
    return run([*node.argv(), "--restore", file], cwd=node.directory)


def expect_refusal(node, text):
    done = run(node.argv(), cwd=node.directory)
    check(done.code == 2 and text in done.out + done.err, done.out + done.err)


def a_node_does_not_start_empty_after_a_failed_restore(running):
    for program in "blueprint", "catalyst":
        node = running.service(program)
        file, mark, old = save(running, node), Path(node.data, "restoring"), f"{node.data}.old"
        node.stop()
        check(restore(node, "mistyped").code != 0 and not mark.exists(), "data that are there stay usable")
        os.rename(node.data, old)
        for remedy in "remove the mark", "run it again", "put the data back":
            check(restore(node, "mistyped").code != 0, "the restore fails")
            expect_refusal(node, f"remove '{mark}'")
            if remedy == "remove the mark":
                mark.unlink()
            elif remedy == "run it again":
                check(restore(node, file).code == 0, "the second one succeeds")
            else:
                shutil.copytree(old, node.data, dirs_exist_ok=True)
            node.start()
            node.stop()
            check(not mark.exists(), f"it starts if you {remedy}")
            shutil.rmtree(node.data)


def the_rest_of_a_killed_restore_is_named(running):
    node = running.service("catalyst")
    file = save(running, node)
    node.stop()
    Path(node.data, "journal/high-water").unlink()  # it is written last
    Path(node.data, "restoring").touch()
    expect_refusal(node, f"move '{node.data}/journal' away, and run it again")
    member = cluster_of(running, "catalyst", flags=AUTO).nodes[0]
    shutil.copytree(node.data, member.data, dirs_exist_ok=True)
    member.spawn()
    waits(member, "journal' away, and run it again")
    shutil.rmtree(f"{node.data}/journal")
    check(restore(node, file).code == 0, "the advice works")
    node.start()


def no_cluster_is_founded_after_a_failed_restore(running):
    source = running.service("blueprint")
    write(source, "kept")
    cluster = cluster_of(running, flags=AUTO)
    a, b, c = cluster.nodes
    check(restore(a, "mistyped").code != 0, "the restore fails")
    for node in cluster.nodes:
        node.spawn()
    waits(a, "--restore did not finish")
    waits(b, "founds no cluster")
    check(run([*a.argv(), "--restore", save(running, source), "--raft.members="], cwd=a.directory).code == 0,
          "it is run again")
    all_vote(cluster.nodes, b)
    has(c, ["kept"])


def a_node_joins_after_a_failed_restore(running):
    for program, flags in ("blueprint", []), ("catalyst", ["--catalyst.replicated"]):
        members = Members(running, program, lambda name, flags=flags: flags)
        members.begin(f"{program}1")
        second = members.make(f"{program}2")
        check(restore(second, "mistyped").code != 0, "the restore fails")
        done = members.join(second, members.invite(second))
        check(done.code == 0, f"what it has left is no obstacle {done.err}")
        second.start()


def a_restore_on_a_full_disk_says_so(running):
    private_mounts()
    node = running.service("draco")
    file = save(running, node)
    node.stop()
    disk = running.add(Small(f"{running.directory('disk')}/small", 4 * MIB, 4096))
    for pages in range(1, 6):
        node.data = f"{disk.path}/{pages}"
        disk.fill(4096)
        disk.fill(shutil.disk_usage(disk.path).free + 4096 - pages * 4096)
        done = restore(node, file)
        check(done.code in (1, 2) and "not restored" in done.err, f"with {pages} pages: {done.err}")
    disk.fill(4096)
    done = restore(node, file)
    check(done.code == 0 and "a backup has no keys" in done.err, f"with room, the keys are named: {done.err}")


def a_sparse_lock_file_needs_no_room(running):
    """Earlier releases leave one."""
    private_mounts()
    node = running.service("blueprint")
    node.stop()
    disk = running.add(Small(f"{running.directory('disk')}/small", 64 * MIB, 4096))
    node.data = shutil.copytree(node.data, f"{disk.path}/data")
    lock, = Path(node.data).glob("**/lock.mdb")
    size = lock.stat().st_size
    for length in 4096, size:
        os.truncate(lock, length)
    disk.fill(shutil.disk_usage(disk.path).free + 4096 - 16384)
    done = run([*node.argv(), "--verify"], cwd=node.directory)
    check(done.code == 0, f"the store is sound {done.out}")


def expect_end(node, code):
    wait_for("its end", lambda: not node.alive())
    check(node.stop() == code and "moved, removed or replaced" in node.output(), f"{node.program} says why")


def a_node_ends_if_its_data_are_replaced_by_a_copy(running):
    for program, flags, stops in (("blueprint", [], False), ("blueprint", [], True), ("catalyst", [], True),
                                  ("catalyst", ["--service.logging.level=off"], False)):
        node = running.service(program, flags)
        shutil.copytree(node.data, f"{node.data}.copy", ignore=shutil.ignore_patterns("*.seg*", "store*"))
        node.server.process.send_signal(signal.SIGSTOP)  # it must not see the path empty
        os.rename(node.data, f"{node.data}.old")
        os.rename(f"{node.data}.copy", node.data)
        if stops:
            node.server.process.send_signal(signal.SIGTERM)
        node.server.process.send_signal(signal.SIGCONT)
        expect_end(node, MOVED)
        check(not Path(node.data, "consensus/store.state").exists(), "it writes nothing into the copy")


def an_idle_node_ends_if_its_journal_is_taken(running):
    for program in "blueprint", "catalyst":
        node = running.service(program)
        for segment in Path(node.data).glob("**/journal/*.seg"):
            segment.unlink()
        expect_end(node, MOVED)
    node = running.service("blueprint")
    os.rename(f"{node.data}/consensus/journal", f"{node.data}/elsewhere")
    expect_end(node, MOVED)


def a_member_asks_for_a_restart_only_if_that_repairs_it(running):
    first, second = running.cluster(3, AUTO).followers()
    second.stop()
    second.flags = [*second.flags, "--raft.new_cluster=false"]
    second.start()
    for node, code in (second, 1), (first, MOVED):
        os.rename(node.data, f"{node.data}.old")
        expect_end(node, code)


main(a_node_does_not_start_empty_after_a_failed_restore, the_rest_of_a_killed_restore_is_named,
     no_cluster_is_founded_after_a_failed_restore, a_node_joins_after_a_failed_restore,
     a_restore_on_a_full_disk_says_so, a_sparse_lock_file_needs_no_room,
     a_node_ends_if_its_data_are_replaced_by_a_copy, an_idle_node_ends_if_its_journal_is_taken,
     a_member_asks_for_a_restart_only_if_that_repairs_it)
