#!/usr/bin/python3
"""An operator gets out of a full disk by the text of the error, and loses nothing. Each service fills a
small disk of its own, alone and as three. Needs the right to mount."""
import errno
import os
import re
import shutil
import signal
import subprocess

import lib  # noqa: F401
from catalysts import PATIENCE
from e2e import ALL, Client, check, dctl, heavy, main, note, processes, wait_for
from earlier import RELEASE_0_9, services_of
from small_disk import MIB, private_mounts
from small_nodes import Blueprint, Catalyst, Draco, Drasi

PAGE = "docs/guide/full-disk.md"
FILLS = "it fills a disk"


def fill(nodes, may_hang=False):
    """Until the data are refused although no garbage is left. In 0.9.0 full followers let a write hang."""
    def is_refused():
        text = nodes.grow()
        if may_hang and re.search("not confirmed|deadline", text, re.I):
            return True
        return "nearly full" in text and not re.search("again|takes over|UNAVAILABLE", text)
    nodes.prepare()
    wait_for("a full disk", lambda: is_refused() and is_refused(), 300, 0)


def wait_for_advice(nodes):
    seen = set()

    def find_advice():
        text = nodes.grow()
        if text[:40] not in seen:
            seen.add(text[:40])
            note(text or "accepted")
        return "deletions are accepted" in text and text
    return wait_for("an error that says what to do", find_advice, 60, 0)


def run_advice(nodes, text, endpoint):
    for command in re.search("`(.*)`", text)[1].split("; "):
        words = re.sub("[A-Z]{2,}", lambda word: nodes.WORDS[word[0]], command).split()
        done = dctl(endpoint, *words[1:], seconds=300)
        check(done.code == 0, f"{' '.join(words)} {done.err}")


def follow_the_error(nodes):
    text = wait_for_advice(nodes)
    check(re.search(r"[\d.]+ MiB are free.* MiB of live data|no majority has room", text), "it has the facts")
    check(f"see {PAGE}" in text and os.path.exists(f"{processes.SOURCE}/{PAGE}"), "it names the page")
    run_advice(nodes, text, nodes.endpoint)
    wait_for("that writes are accepted", lambda: nodes.write() == "", PATIENCE, 0.1)
    check(all(node.alive() for node in nodes.nodes), "writes are accepted again, and no node has ended")
    check(nodes.has_all(), "the other data are whole")
    nodes.restart(kill=True)
    wait_for("that writes are accepted after kill -9", lambda: nodes.write() == "", PATIENCE, 0.1)
    check(nodes.has_all(), "also after kill -9")


def get_out(running, kind, count):
    nodes = kind(running, count)
    fill(nodes)
    follow_the_error(nodes)


def get_out_after_upgrade(running, kind, count):
    nodes = kind(running, count, mib=128, folder=services_of(RELEASE_0_9))
    fill(nodes, may_hang=True)
    if kind is Blueprint:  # as if a release before 0.9.0 had gone on
        nodes.leave_free(10 * MIB)
    nodes.restart()
    follow_the_error(nodes)


@heavy(FILLS)
def blueprint_alone(running):
    nodes = Blueprint(running, 1, mib=128)
    fill(nodes)
    nodes.leave_free(8 * MIB)
    wait_for("a full disk", lambda: "8.0 MiB are free" in nodes.write(), every=0.1)
    backup = dctl(nodes.endpoint, "cluster", "backup", f"{running.directory('backup')}/file")
    check(re.search(r"lacks \d{8} bytes", backup.err), f"a backup names what it lacks: {backup.err}")
    follow_the_error(nodes)


@heavy(FILLS)
def blueprint_as_three(running):
    get_out(running, Blueprint, 3)


@heavy(FILLS)
def catalyst_alone(running):
    get_out(running, Catalyst, 1)


@heavy(FILLS)
def catalyst_as_three(running):
    get_out(running, Catalyst, 3)


@heavy(FILLS)
def draco_alone(running):
    get_out(running, Draco, 1)


@heavy(FILLS)
def draco_as_three(running):
    get_out(running, Draco, 3)


@heavy(FILLS)
def drasi_alone(running):
    get_out(running, Drasi, 1)


@heavy(FILLS)
def drasi_as_three(running):
    get_out(running, Drasi, 3)


@heavy("it builds 0.9.0")
def blueprint_and_draco_that_0_9_has_filled(running):
    get_out_after_upgrade(running, Blueprint, 1)
    get_out_after_upgrade(running, Draco, 1)


@heavy("it builds 0.9.0")
def all_that_0_9_has_filled(running):
    for kind, count in (Draco, 3), (Drasi, 1), (Drasi, 3), (Blueprint, 3), (Catalyst, 1), (Catalyst, 3):
        note(f"{count} of {kind.PROGRAM}")
        get_out_after_upgrade(running, kind, count)


def an_emptied_store_gives_its_room_back(running):
    nodes = Blueprint(running, 1)
    nodes.prepare()
    for n in range(25):
        nodes.client.set(f"device/{n}", "x" * 500000)
    file = f"{nodes.nodes[0].data}/consensus/store/data.mdb"
    wait_for("the store's commit", lambda: os.stat(file).st_blocks * 512 > 11 * MIB)
    for n in range(25):
        nodes.client.delete(f"device/{n}")
    check(os.stat(file).st_blocks * 512 > 11 * MIB, "the file of the store keeps its size")
    disk, others = nodes.disks[0], 46 * MIB

    def grow_other_files():
        with open(disk.filler, "ab", buffering=0) as f:
            try:
                while (size := min(MIB, others - f.tell(), shutil.disk_usage(disk.path).free - 5 * MIB)) > 0:
                    f.write(bytes(size))
            except OSError as error:  # a checkpoint has taken the room meanwhile
                if error.errno != errno.ENOSPC:
                    raise
            return f.tell() == others
    wait_for("that the node leaves 46 of 65 MiB to other files", grow_other_files, 60, 0.1)
    wait_for("that writes are accepted", lambda: nodes.write() == "", every=0.1)
    check(os.stat(file).st_blocks * 512 < 9 * MIB, "the file has given its room back")
    nodes.restart()
    check(nodes.has_all() and "rebuilt" not in nodes.nodes[0].output(), "the file opens whole")
    nodes.nodes[0].stop()
    processes.rmtree(os.path.dirname(file))  # as after a power loss
    nodes.start()
    check(nodes.has_all(), "a rebuild does not need the former room of the store")


def refused_by_full_followers(running, kind):
    nodes = kind(running, 3)
    nodes.prepare()
    leader = nodes.leader()
    followers = [node for node in nodes.nodes if node is not leader]
    nodes.client.close()
    nodes.client = Client(leader.address)
    nodes.leave_free(384 << 10, followers)
    names = " and ".join(f"'{node.name}'" for node in followers)
    names = f"no majority has room: the disk is nearly full on {names}"
    first = wait_for("a refusal", nodes.write)
    check(names in first, f"the first refusal names the nodes: {first}")
    wait_for("a definite refusal", lambda: (text := nodes.write()) and "not confirmed" not in text)
    check(names in (text := nodes.write()) and "not connected" not in text, f"so do the next: {text}")
    return nodes, leader, names


def two_full_followers_are_named(running):
    nodes, leader, names = refused_by_full_followers(running, Blueprint)
    text = nodes.write()
    check(text.startswith("RESOURCE_EXHAUSTED") and "deletions are refused too" in text, text)
    wait_for("the leader's check", lambda: names in processes.http(leader.url("/readyz"))[2].decode())
    check(names in leader.output(), "the leader's check and its log name them")
    for disk in nodes.disks:
        disk.free()
    wait_for("that writes are accepted", lambda: nodes.write() == "", every=0.1)
    check(nodes.has_all(), "with room, all goes on")


def two_full_followers_of_catalyst_are_named(running):
    refused_by_full_followers(running, Catalyst)


def store_data(running, kind):
    nodes = kind(running, 3, mib=128)
    nodes.prepare()
    for _ in range(kind.ROUNDS):
        nodes.grow()
    leader = nodes.leader()
    return nodes, leader, [node for node in nodes.nodes if node is not leader]


def fill_followers(running, kind):
    nodes, leader, followers = store_data(running, kind)
    nodes.leave_free(7 * MIB, followers)
    return nodes, leader, followers


@heavy(FILLS)
def two_full_followers_still_store_deletions(running):
    follow_the_error(fill_followers(running, Blueprint)[0])


def catch_up_with_deletions(running, kind):
    nodes, leader, (other, late) = fill_followers(running, kind)
    text = wait_for_advice(nodes)
    late.server.freeze()
    run_advice(nodes, text, leader.address)
    wait_for("their compaction", lambda: "there is space again" in other.output(), PATIENCE, 0.1)
    late.server.process.send_signal(signal.SIGCONT)
    applied = "chassis_consensus_applied_index"
    wanted = leader.metric(applied)
    wait_for("its deletions", lambda: not late.alive() or late.metric(applied) >= wanted, PATIENCE, 0.1)
    check(late.alive() and late.stop() == 0, "the follower has stored them")


@heavy(FILLS)
def a_full_follower_catches_up_with_deletions(running):
    """In one transaction they would copy nearly every page of its store."""
    catch_up_with_deletions(running, Blueprint)


@heavy(FILLS)
def full_followers_of_draco(running):
    follow_the_error(fill_followers(running, Draco)[0])
    catch_up_with_deletions(running, Draco)


@heavy(FILLS)
def full_followers_of_drasi(running):
    follow_the_error(fill_followers(running, Drasi)[0])
    catch_up_with_deletions(running, Drasi)


@heavy(FILLS)
def full_followers_of_catalyst(running):
    """An event that was on its way must not block the purge."""
    follow_the_error(fill_followers(running, Catalyst)[0])


@heavy(FILLS)
def a_full_follower_of_catalyst_beside_a_dead_one(running):
    nodes, leader, (full, dead) = store_data(running, Catalyst)
    dead.kill()
    nodes.leave_free(7 * MIB, [full])
    text = wait_for_advice(nodes)
    check(f"no majority has room: the disk is nearly full on '{full.name}'" in text, text)
    check(f"'{dead.name}' is not connected" in text, "the other missing vote is named too")
    run_advice(nodes, text, leader.address)
    wait_for("that writes are accepted", lambda: nodes.write() == "", PATIENCE, 0.1)


def a_backup_names_the_room_that_it_lacks(running):
    nodes = Blueprint(running, 1, mib=96)
    for n in range(16):
        nodes.client.set(f"large/{n}", os.urandom(250000).hex(), seconds=30)
    os.kill(nodes.nodes[0].server.pid, signal.SIGSTOP)  # or it writes a checkpoint while one fits
    nodes.leave_free(4 * MIB)
    os.kill(nodes.nodes[0].server.pid, signal.SIGCONT)
    path = f"{running.directory('backup')}/file"
    refused = dctl(nodes.endpoint, "cluster", "backup", path)
    check(refused.code != 0 and re.search(r"the disk of this node lacks \d+ bytes", refused.err), refused.err)
    nodes.disks[0].free()
    wait_for("a backup", lambda: dctl(nodes.endpoint, "cluster", "backup", path).code == 0, PATIENCE, 0.5)


@heavy(FILLS)
def a_follower_without_room_for_two_stores_catches_up(running):
    """It has 8 MB of data, and gets a checkpoint of 16 MB."""
    nodes = Blueprint(running, 3, mib=96, flags=["--raft.checkpoint_size=1MiB"])
    nodes.prepare()
    leader = nodes.leader()
    late = next(node for node in nodes.nodes if node is not leader)
    applied = "chassis_consensus_applied_index"

    def store(keys):
        for n in keys:
            nodes.client.set(f"large/{n}", os.urandom(250000).hex(), seconds=30)

    def take_checkpoint(node):
        backup = dctl(node.address, "cluster", "backup", f"{running.directory('backup')}/file")
        check(backup.code == 0, f"a checkpoint has all data {backup.err}")

    def has_caught_up():
        return late.alive() and processes.http(late.url("/readyz"))[0] == 200 and \
            late.metric(applied) >= leader.metric(applied)
    nodes.client.close()
    nodes.client = Client(leader.address)
    store(range(16))
    wait_for("the follower's data", has_caught_up, PATIENCE, 0.1)
    take_checkpoint(late)  # it gets the room of this file back, so its size must not vary
    late.stop()
    store(range(16, 32))
    take_checkpoint(leader)
    nodes.leave_free(20 * MIB, [late])
    late.spawn()
    wait_for("its end", lambda: not late.alive(), PATIENCE, 0.1)
    check(late.stop() == 1 and "start it again" in late.output(), "it says what to do")
    late.spawn().listening(PATIENCE)
    wait_for("that it catches up without more room", has_caught_up, PATIENCE, 0.1)


def a_start_without_a_free_byte_says_what_to_do(running):
    for kind in Blueprint, Catalyst:
        nodes = kind(running, 3)
        node = nodes.nodes[0]
        node.stop()
        nodes.leave_free(0, [node])
        node.spawn()
        wait_for("its end", lambda node=node: not node.alive(), PATIENCE, 0.1)
        check(node.stop() == 1 and "make room and start it again" in node.output(), kind.PROGRAM)


def the_folder_moves_to_a_larger_disk(running):
    """The last step of the page."""
    nodes = Blueprint(running, 1)
    nodes.prepare()
    nodes.leave_free(384 << 10)
    wait_for("the end of deletions", lambda: "deletions are refused too" in nodes.write(), every=0.1)
    node, larger = nodes.nodes[0], running.directory("larger")
    node.stop()
    subprocess.run(["cp", "-a", f"{node.data}/.", larger], check=True)
    node.data = larger
    nodes.start()
    wait_for("that writes are accepted", lambda: nodes.write() == "", every=0.1)
    check(nodes.has_all(), "the data are whole")


private_mounts()
main(blueprint_alone, blueprint_as_three, catalyst_alone, catalyst_as_three, draco_alone, draco_as_three,
     drasi_alone, drasi_as_three, blueprint_and_draco_that_0_9_has_filled,
     an_emptied_store_gives_its_room_back, two_full_followers_are_named,
     two_full_followers_of_catalyst_are_named, two_full_followers_still_store_deletions,
     a_full_follower_catches_up_with_deletions, the_folder_moves_to_a_larger_disk,
     a_start_without_a_free_byte_says_what_to_do,
     full_followers_of_catalyst, a_full_follower_of_catalyst_beside_a_dead_one,
     a_follower_without_room_for_two_stores_catches_up, a_backup_names_the_room_that_it_lacks,
     *[all_that_0_9_has_filled, full_followers_of_draco, full_followers_of_drasi] * ALL)
