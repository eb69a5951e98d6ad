#!/usr/bin/python3
"""raft.join: auto. Nodes found a cluster, join it and repair themselves when that is safe, and else wait."""
import fcntl
import hmac
import json
import os
import select
import shutil
import signal
import subprocess
import time
from pathlib import Path

import lib  # noqa: F401
from draco import start_cluster
from draco_files import at, await_takeover, download, queued
from e2e import check, client, counter_pb, dctl, dctl_ok, main, processes, run, status_of, wait_for
from findings import findings, finds
from repairing import (AUTO, PATIENCE, Writer, add_member, all_vote, aside, cluster_of, damage_journal, has,
                       is_replaced, problem, publish, remove_member, reports, rows, started, tried_again,
                       waits, wipe, write)
from streams import ids

STATUS = "draft.cluster.v1.ClusterService/Status"
FRAMES = "/draft.cluster.v1.PeerService/Frames"


def further(running, cluster, name):
    """A node that raft.members does not list."""
    flags = [f for f in cluster.nodes[0].flags if not f.startswith("--raft.node-id")]
    return running.add(processes.service(cluster.nodes[0].program, name=name,
                                         flags=[*flags, f"--raft.node-id={name}", "--raft.host=127.0.0.1"]))


def ends_as_removed(node):
    wait_for(f"the end of {node.name}", lambda: not node.alive(), PATIENCE)
    check(node.stop() == 2 and "was removed from its cluster" in node.tail(), f"{node.name} stays removed")


def a_cluster_is_founded_by_all_and_only_once(running):
    cluster = cluster_of(running, flags=AUTO)
    a, b, c = cluster.nodes
    d, e = (further(running, cluster, name) for name in "de")
    for node in (a, b, d):
        node.spawn()
    waits(a, f"'c' at {c.address} does not answer")
    waits(d, "have no cluster yet")
    with client(a.address) as one:
        check(status_of(lambda: one.get("k"))[0] == "UNAVAILABLE", "callers are sent to another node")
    reports(a.address, "!node-waits/blueprint/a", "does not answer")
    check(b.listening().stop() == 0 and not os.path.exists(f"{b.data}/consensus"), "a signal ends the wait")
    for node in (b, c, e):
        node.spawn()
    numbers = all_vote([a, b, c, d, e])
    founders = [name for number, name in enumerate("abc", 1) if numbers[name] == number]
    check(len(founders) >= 2 and min(numbers["d"], numbers["e"]) > 3,  # one that misses the election joins
          f"the listed nodes found it, and two more join: {numbers}")
    write(d, "first")
    has(d, ["first"])
    wipe(a, b, c)
    for node in (a, b, c):
        node.spawn()
    for node in (a, b, c):
        waits(node, "has a cluster, but no leader answers")
    for node in (d, e):
        node.stop()
    for node in (a, b, c):
        waits(node, "it founds no cluster, because one has the member")
    done = run([*d.argv(), "--recover"])
    check(done.code == 0, f"a person recovers on a survivor: {done.err}")
    d.spawn()
    all_vote([d, a, b, c])
    has(a, ["first"])


def a_node_that_misses_the_founding_reports_no_repair(running):
    cluster = cluster_of(running, flags=AUTO)
    a, b, c = cluster.nodes
    for node in cluster.nodes:
        node.spawn()
    wait_for("three empty nodes", lambda: "founds a cluster" in c.tail(), PATIENCE, 0.05)
    c.server.process.send_signal(signal.SIGSTOP)
    for node in (a, b):
        node.kill()
        node.flags = [flag for flag in node.flags if flag not in AUTO]  # they found without asking
        node.spawn()
    for node in (a, b):
        node.listening().wait_ready(PATIENCE)
    c.server.process.send_signal(signal.SIGCONT)
    numbers = all_vote(cluster.nodes)
    check(not c.metric("chassis_data_lost_timestamp_seconds"), f"it has lost no data: {numbers}")


def the_only_listed_node_reports_its_repair(running):
    cluster = started(running, nodes=1)
    a = cluster.nodes[0]
    nodes = [a, *(further(running, cluster, name).spawn() for name in "bc")]
    all_vote(nodes)
    wipe(a)
    a.spawn()
    wait_for("a new member", lambda: all_vote(nodes, nodes[1])["a"] > 3, PATIENCE, 0.2)
    check(os.path.exists(f"{a.data}/data-lost"), "it has noted the loss of its data")


def a_waiting_node_ends_a_stream_without_a_hello(running):
    cluster = cluster_of(running, flags=AUTO)
    node = cluster.nodes[0].spawn()
    waits(node, "does not answer")
    secret = bytes.fromhex(Path(cluster.secret).read_text(encoding="ascii"))
    seconds, nonce = int(time.time()), os.urandom(16).hex()
    mac = hmac.new(secret, f"draft-proof-v1\n{FRAMES}\n{seconds}\n{nonce}".encode(), "sha256").hexdigest()
    member = [("draft-proof", f"v1.{seconds}.{nonce}.{mac}"), ("draft-member-bin", node.name.encode())]
    with client(node.address) as c:
        frames = c.channel.stream_stream(FRAMES)
        code, text = status_of(lambda: list(frames(iter([]), timeout=PATIENCE, metadata=member)))
    check(code == "UNAVAILABLE" and "waits to join again" in text, f"the member hears why: {code} {text}")
    check(node.stop() == 0, "no call holds up the stop")


def one_empty_disk_is_repaired_and_two_wait(running):
    cluster = started(running)
    a, b, c = cluster.nodes
    writer = Writer(cluster.nodes)
    wait_for("some writes", lambda: len(writer.acknowledged) > 5)
    leader = wait_for("a leader", cluster.leader)
    wipe(leader)
    leader.spawn()
    is_replaced(cluster, leader, "the former leader returns as a new member")
    writer.finish()
    has(leader, writer.acknowledged)
    check(not aside(leader), "nothing is moved aside")
    finds("a warning is left", cluster.endpoint, [f"node-repaired/blueprint/{leader.address}"])
    wipe(a, b)
    for node in (a, b):
        node.spawn()
    for node in (a, b):
        waits(node, "run --recover on a survivor")
    reports(c.address, "!node-waits/blueprint/b", "--recover")
    c.stop()
    waits(a, f"'c' at {c.address} does not answer")
    check(run([*c.argv(), "--recover"]).code == 0, "a person recovers on the survivor")
    c.spawn()
    all_vote([c, a, b])
    has(b, writer.acknowledged)


def two_of_five_are_repaired_in_turn(running):
    cluster = started(running, nodes=5)
    write(cluster.nodes[0], "first")
    wipe(*cluster.nodes[3:])
    for node in cluster.nodes[3:]:
        node.spawn()
    numbers = wait_for("two new members", lambda: min((n := all_vote(cluster.nodes))["d"], n["e"]) > 5 and n,
                       PATIENCE, 0.2)
    check({numbers["d"], numbers["e"]} == {6, 7} or any(map(tried_again, cluster.nodes[3:])),
          f"each is replaced once: {numbers}")
    has(cluster.nodes[4], ["first"])


def damaged_data_are_moved_aside_once_an_hour(running):
    cluster = started(running)
    a, b, c = cluster.nodes
    write(c, "first", "second")
    for node in (c, b):
        node.stop()
    damage_journal(c)
    c.spawn()
    waits(c, "no leader answers")
    check("is damaged at offset" in problem(c, "membership") and not aside(c), "without a majority all stays")
    b.spawn()
    is_replaced(cluster, c, "with one it is replaced")
    has(c, ["first", "second"])
    check(os.path.exists(f"{aside(c)[0]}/consensus/identity"), "the old data are kept")
    check(wait_for("their finding", lambda: aside(c)[0] in str(findings(cluster.endpoint)), PATIENCE, 0.3),
          "and are a finding")
    c.stop()
    os.unlink(f"{c.data}/consensus/identity")
    c.spawn()
    waits(c, "(raft.repair_pause)")
    c.stop()
    c.flags.append("--raft.repair_pause=0s")
    c.spawn()
    is_replaced(cluster, c, "after the pause it is replaced again")
    c.stop()
    shutil.rmtree(f"{c.data}/consensus/journal")
    c.spawn()
    is_replaced(cluster, c, "so without its log")
    wait_for("a check that counts the folders", lambda: "2 more" in problem(c, "moved_aside"))
    for folder in aside(c):
        shutil.rmtree(folder)
    finds("no finding is left", cluster.endpoint, [])


def an_old_copy_is_replaced_and_a_removal_stands(running):
    cluster = started(running, flags=["--raft.repair_pause=0s"])
    a, b, c = cluster.nodes
    old = f"{cluster.directory}/old"

    def put_back():
        wipe(c)
        shutil.copytree(old, c.data)
        c.spawn()
    for restarts in (1, 3):  # the others refuse its claim, or already its hello
        c.stop()
        shutil.rmtree(old, ignore_errors=True)
        shutil.copytree(c.data, old)
        for _ in range(restarts):
            c.stop()
            c.start()
            write(c, f"before/{restarts}")
        put_back()
        is_replaced(cluster, c, f"a copy from {restarts} starts ago is replaced")
    put_back()
    is_replaced(cluster, c, "so is one from before the last repair")
    has(c, ["before/1", "before/3"])
    remove_member(a, "c")
    ends_as_removed(c)
    ends_as_removed(c.spawn())
    check(set(rows(a)) == {"a", "b"} and os.path.exists(f"{c.data}/consensus/identity"),
          "and its data stay where they are")


def another_history_is_left_to_a_person(running):
    a, b, c = started(running).nodes
    write(c, "first")
    for node in (c, b, a):
        node.stop()
    damage_journal(c)
    check(run([*a.argv(), "--recover"]).code == 0, "one node begins a new cluster")
    a.start()
    c.spawn()
    waits(c, "its data are of another cluster")
    check(not aside(c) and set(rows(a)) == {"a"}, "nothing has changed")


def an_interrupted_repair_goes_on(running):
    """The node knows its members only from its files. Enter fails while the leader cannot share its
    configuration, and the other states of a repair are made from that one."""
    config = Path(running.directory("config"), "node.yaml")
    config.write_text("service: {domain: default}\n", encoding="ascii")
    cluster = started(running, flags=[f"--config={config}"])
    a, b, c = cluster.nodes
    add_member(a, f"x@{processes.held_address()}")
    remove_member(a, "x")
    write(c, "first")
    c.stop()
    c.flags = [f for f in c.flags if not f.startswith(("--raft.members", "--config"))]
    c.flags += ["--raft.host=127.0.0.1", "--raft.new_cluster=false"]
    damage_journal(c)
    config.rename(f"{config}.away")
    config.mkdir()
    Path(config, "large").write_bytes(bytes(2 << 20))

    def interrupted():
        waits(c.spawn(), "Enter at")
        c.kill()
    interrupted()
    begun = Path(c.data, "repair").read_bytes()
    interrupted()  # its new member was added
    remove_member(a, "c")
    interrupted()  # it was not
    remove_member(a, "c")
    os.rename(f"{aside(c)[0]}/consensus", f"{c.data}/consensus")
    shutil.rmtree(config)
    c.spawn()  # nor were the data moved
    all_vote(cluster.nodes)
    has(c, ["first"])
    c.stop()
    Path(c.data, "repair").write_bytes(begun)  # it had entered, and not noted that
    c.start()
    remove_member(a, "c")
    ends_as_removed(c)
    ends_as_removed(c.spawn())


def a_wrong_clock_and_a_port_for_peers_do_not_hinder(running):
    cluster = started(running, flags=["--service.network.operator_loopback=never"])
    c = cluster.nodes[2]
    write(c, "first")
    wipe(c)
    c.env = {"LD_PRELOAD": f"{processes.BIN}/libclock_ahead.so", "CLOCK_AHEAD_S": str(400 * 86400)}
    c.spawn()
    is_replaced(cluster, c, "a node whose clock is a year ahead proves the secret")
    cluster.stop()
    cluster = cluster_of(running)
    ports = processes.free_ports(3)
    members = ",".join(f"{node.name}@127.0.0.1:{port}" for node, port in zip(cluster.nodes, ports))
    for node, port in zip(cluster.nodes, ports):
        node.flags += [f"--raft.members={members}", f"--raft.port={port}"]
    cluster.start()
    c = cluster.nodes[2]
    wipe(c)
    c.flags += AUTO
    c.spawn()
    is_replaced(cluster, c, "a node asks at the ports for peers")


def a_learner_stays_one(running):
    cluster = started(running)
    a, d = cluster.nodes[0], further(running, cluster, "d")
    invitation = Path(d.directory, "join")
    invitation.write_text(add_member(a, f"d@{d.address}", "--learner"), "ascii")
    waits(d.spawn(), "--join may be about to run")
    d.stop()
    check(run([*d.argv(), "--join", str(invitation)]).code == 0, "an invitation is left to its holder")
    d.start()
    wait_for("the learner", lambda: rows(a).get("d", {}).get("role") == "learner", PATIENCE, 0.2)
    write(d, "first")
    wipe(d)
    d.spawn()
    wait_for("its successor", lambda: rows(a).get("d", {}).get("number", 0) > 4 and d.ready(), PATIENCE, 0.2)
    write(d, "second")

    def promoted():
        dctl(a.address, "cluster", "promote", "d")
        return rows(a).get("d", {}).get("learner") is False
    status = wait_for("the members", lambda: dctl(a.address, "call", STATUS).out, PATIENCE, 0.2)
    check(any(row["name"] == "d" and row.get("staysLearner") for row in json.loads(status)["nodes"]),
          "which stays a learner")
    check(wait_for("a promotion", promoted, PATIENCE, 0.2), "it votes only when it is promoted")


def catalyst_gets_its_events_back(running):
    cluster = started(running, "catalyst", flags=["--catalyst.journal.segment-bytes=4MiB",
                                                  "--raft.repair_pause=0s"])
    a, _, c = cluster.nodes
    publish(a, 200)
    for lost in ("consensus", "journal", "."):
        c.stop()
        shutil.rmtree(os.path.normpath(f"{c.data}/{lost}"))
        c.spawn()
        is_replaced(cluster, c, f"without '{lost}' the node is replaced")
    wait_for("the lead", lambda: dctl(a.address, "cluster", "transfer", "c").code == 0, PATIENCE)
    a.kill()
    check(ids(c, "default") == list(range(200)) and c.metric("chassis_streams_missing_records") == 0,
          "it has every event")


def pipe_backup(source, target):
    """From dctl's standard output into the target's --restore."""
    command = '"$0" cluster backup - --endpoint "$1" | "${@:2}" --restore - --raft.members='
    done = run(["bash", "-o", "pipefail", "-c", command, f"{processes.BIN}/dctl", source.address,
                *target.argv()], cwd=target.directory)
    check(done.code == 0 and done.out.startswith("restored: ") and
          not os.path.exists(f"{target.data}/standard-input"), f"a backup through a pipe: {done.err.strip()}")


def fail_a_restore_through_slow_pipes(running, source):
    """Both pipes are non-blocking. The first becomes full, and the second is empty for a while."""
    dctl_ok(source.address, "kv", "set", "large", os.urandom(8192).hex())
    reader, writer = os.pipe2(os.O_NONBLOCK)
    fcntl.fcntl(writer, fcntl.F_SETPIPE_SZ, 4096)
    os.set_blocking(reader, True)
    with subprocess.Popen([f"{processes.BIN}/dctl", "cluster", "backup", "-", "--endpoint", source.address],
                          stdout=writer) as backup, open(reader, "rb") as pipe:
        wait_for("a full pipe", lambda: backup.poll() is not None or select.select([pipe], [], [], 0)[0])
        is_unchanged = not os.get_blocking(writer)
        os.close(writer)
        processes.pause(0.2)
        saved = pipe.read()
    check(backup.returncode == 0, "a backup waits for its reader")
    check(is_unchanged, "the caller's pipe stays non-blocking")

    data, (reader, writer) = running.directory("cut"), os.pipe2(os.O_NONBLOCK)
    argv = [f"{processes.BIN}/blueprint", f"--service.data_directory={data}", "--restore", "-"]
    with subprocess.Popen(argv, stdin=reader, stderr=subprocess.PIPE, text=True) as restore:
        wait_for("the restore", lambda: restore.poll() is not None or os.listdir(data))
        processes.pause(0.2)
        os.write(writer, saved[:4096])
        os.close(writer)
        said = restore.communicate(timeout=PATIENCE)[1]
    check(not os.get_blocking(reader), "so does that of a restore")
    os.close(reader)
    check(restore.returncode == 1 and "read standard input" not in said, f"a restore waits too: {said}")
    check("cluster-secret" not in os.listdir(data), f"a failed one leaves no secret: {os.listdir(data)}")
    link, cut = f"{data}/link", Path(running.directory("file"), "cut")
    os.symlink(f"{data}/unmounted/secret", link)
    cut.write_bytes(saved[:4096])
    done = run([*argv[:-1], str(cut), f"--raft.secret_file={link}"])
    check(done.code != 0 and os.path.islink(link), f"but it leaves a link to one: {done.err.strip()}")


def waiting_nodes_join_one_that_is_restored(running):
    for program in ("blueprint", "catalyst"):
        source = running.service(program)
        if program == "blueprint":
            write(source, "kept")
        else:
            publish(source, 3)
        cluster = cluster_of(running, program, flags=[*AUTO, "--raft.new_cluster=false"])
        a, b, c = cluster.nodes
        for node in cluster.nodes:
            node.spawn()
        waits(a, "raft.new_cluster is false")
        done = run([*a.argv(), "--restore", "-"], stdin="", cwd=a.directory)
        check(done.code == 2 and "only with -i" in done.err, "an empty input is refused")
        done = run(["bash", "-c", '"$0" cluster backup - --endpoint "$1" | head -c -1 | "${@:2}"',
                    f"{processes.BIN}/dctl", source.address, *a.argv(), "--restore", "-", "--raft.members="],
                   cwd=a.directory)
        check(done.code == 1 and "not restored" in done.err, f"so is one that is cut: {done.err.strip()}")
        if program == "blueprint":
            fail_a_restore_through_slow_pipes(running, source)
        pipe_backup(source, a)
        all_vote(cluster.nodes, b)
        if program == "blueprint":
            has(c, ["kept"])
    check(ids(c, "default") == [0, 1, 2], "the events are there")
    wipe(c)
    pipe_backup(source, c)
    done = run(c.argv(), cwd=c.directory)
    check(done.code == 2 and "has data: move them away" in done.out + done.err,
          "a restored Catalyst begins no second cluster beside one that runs")


def drasi_says_in_the_status_why_it_waits(running):
    """A node that waits is in no registry."""
    blueprint = running.service("blueprint")
    cluster = started(running, "drasi", flags=[f"--service.entrypoint=http://{blueprint.address}"])
    c = cluster.nodes[2]

    def loses_its_identity():
        c.stop()
        os.unlink(f"{c.data}/consensus/identity")
        c.spawn()
    loses_its_identity()
    is_replaced(cluster, c, "the node is replaced")
    loses_its_identity()
    reports(blueprint.address, "!node-waits/drasi/c", "raft.repair_pause")


def draco_gets_its_files_back(running):
    cluster, content = start_cluster(running, 3, ["--raft.segment_size=4MiB"]), os.urandom(100000)
    await_takeover(cluster)
    a, b, c = cluster.nodes
    _, url = queued(a, content)
    wipe(c)
    c.flags += AUTO
    c.spawn()
    is_replaced(cluster, c, "the node is replaced")
    for node in (a, b):
        node.kill()
    check(download(at(c, url)) == content, "it has the file by the time that it votes")


def a_draco_that_missed_the_founding_joins(running):
    cluster = start_cluster(running, 3, ["--raft.segment_size=4MiB"], start=False)
    a, b, c = cluster.nodes
    for node in (a, b):
        node.spawn()
    for node in (a, b):
        node.listening().wait_ready(PATIENCE)
    c.flags += AUTO
    c.spawn()
    is_replaced(cluster, c, "the others do not wait for the files of a node that never ran")


def a_service_of_a_user_repairs_itself(running):
    def add(node, amount):
        """The count. A call that an election has cut short may have counted too."""
        request = counter_pb.AddRequest(name="n", amount=amount)
        with client(node.address) as one:
            code, count = status_of(
                lambda: one.unary("examples.counter.v1.CounterService/Add", request, counter_pb.Count))
        return code == "OK" and count.value
    cluster = started(running, "counter")
    c = cluster.nodes[2]
    before = wait_for("a count", lambda: add(c, 1000), PATIENCE, 0.5)
    c.stop()
    damage_journal(c)
    c.spawn()
    is_replaced(cluster, c, "the node is replaced")
    check(before < wait_for("a count", lambda: add(c, 1), PATIENCE, 0.5) < before + 1000, "the count goes on")


main(a_cluster_is_founded_by_all_and_only_once, one_empty_disk_is_repaired_and_two_wait,
     two_of_five_are_repaired_in_turn, damaged_data_are_moved_aside_once_an_hour,
     an_old_copy_is_replaced_and_a_removal_stands, another_history_is_left_to_a_person,
     an_interrupted_repair_goes_on, a_wrong_clock_and_a_port_for_peers_do_not_hinder, a_learner_stays_one,
     catalyst_gets_its_events_back, drasi_says_in_the_status_why_it_waits, draco_gets_its_files_back,
     a_service_of_a_user_repairs_itself, a_waiting_node_ends_a_stream_without_a_hello,
     a_draco_that_missed_the_founding_joins, waiting_nodes_join_one_that_is_restored,
     a_node_that_misses_the_founding_reports_no_repair, the_only_listed_node_reports_its_repair)
