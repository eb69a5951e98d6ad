#!/usr/bin/python3
"""A Blueprint cluster of three is upgraded node by node under load: from the first release to this
build, and on to `blueprint_next`, whose key-value record has one more field.
Its nodes change from gRPC to TCP on the way. With --all another is upgraded from c907a7e, with TLS.

The releases are built from the history, once, below build/releases."""
import json
import os
import shutil
import threading

import grpc
import lib  # noqa: F401
from earlier import programs_of
from e2e import (ALL, VALUE, Client, Failed, check, client, dctl, heavy, main, processes, run,
                 status_of, two_ports, wait_for)
from secure import SecureCluster
from transports import all_use, transports

FLAGS = ["--raft.segment_size=1MiB", "--raft.checkpoint_size=1MiB"]


class Writer(threading.Thread):
    """Puts and deletes at all nodes in turn. A put is repeated under its request id until it is
    answered. It expects a new key, so it fails if it is applied twice."""

    def __init__(self, cluster, name, credentials=None):
        super().__init__(daemon=True, name=name)
        self.clients = [Client(address, credentials) for address in cluster.addresses]
        self.kept, self.done, self.failures = {}, 0, []
        self.stopping = threading.Event()
        self.start()

    def insist(self, call, good=("OK",)):
        def answered():
            self.clients.append(self.clients.pop(0))
            code, answer = status_of(lambda: call(self.clients[0]))
            if code not in (*good, "UNAVAILABLE", "DEADLINE_EXCEEDED", "CANCELLED"):
                raise Failed(f"{code}: {answer}")
            return code in good
        wait_for("an answer", answered, 60)

    def write(self, key):
        text = f"{key} " * 200
        self.insist(lambda c: c.set(key, text, expected=0, metadata=[("draft-request-id", key)]))
        if self.done % 5 == 0:
            self.insist(lambda c: c.delete(key), ("OK", "NOT_FOUND"))
        else:
            self.kept[key] = text

    def run(self):
        try:
            while not self.stopping.wait(0.005):
                self.write(f"load/{self.name}/{self.done}")
                self.done += 1
        except Failed as error:
            self.failures.append(f"{self.name}, put {self.done}: {error}")

    def remove(self):
        self.stopping.set()
        self.join(90)


def more_writes(writers):
    goals = [w.done + 30 for w in writers]
    wait_for("the load", lambda: all(w.failures or w.done >= n for w, n in zip(writers, goals)), 90)
    for writer in writers:
        if writer.failures:
            raise Failed(writer.failures[0])


def replace(cluster, node, program, writers):
    check(node.stop() == 0, f"{node.name} ends cleanly, to run {program}")
    more_writes(writers)
    node.program = program
    node.start()
    more_writes(writers)
    check(len(cluster.living()) == 3, "no node has stopped")


def lead(cluster, node, writers):
    def leads():
        dctl(cluster.endpoint, "cluster", "transfer", node.name)
        return cluster.leader() is node
    wait_for(f"{node.name} as leader", leads, every=0.2)
    more_writes(writers)


def versions(cluster):
    """(version, level) of the nodes; the first release reports zeros."""
    return {(row["cluster_version"], row["cluster_level"])
            for row in wait_for("the status", cluster.status)["nodes"]}


def call(node, method, **fields):
    request = {"key": "typed", "value": {"@type": VALUE}, **fields}
    code, _, body = processes.http(node.url(f"/{Client.KV}/{method}"), json.dumps(request).encode(),
                                   {"content-type": "application/json"}, 20)
    return code, json.loads(body)


def has_field(node):
    return call(node, "Get")[1].get("meta", {}).get("contentType") == "text/plain"


def logged(node, text):
    with open(node.log, encoding="utf-8", errors="replace") as log:
        return text in log.read()


def does_not_start(node, program, text):
    node.program = program
    done = run(node.argv(), cwd=node.directory)
    check(done.code > 0 and text in done.out + done.err,
          f"{program} refuses newer data: {(done.out + done.err).strip()[-200:]}")


def is_not_admitted(cluster, node, program, data, knows):
    """An old build on a copy of the data that it had."""
    newest, node.data, node.program = node.data, data, program
    node.spawn().listening()
    text = f"the build of node '{node.name}' is too old: it knows {knows}"
    wait_for("the refusal", lambda: all(logged(n, text) for n in cluster.nodes))
    check(not node.ready(), f"every node logs: {text}")
    node.stop()
    node.data = newest


def copy_of(node, name):
    node.stop()
    copy = shutil.copytree(node.data, f"{node.data}-{name}")
    node.start()
    return copy


def equal_backups(cluster):
    """The file, if all nodes give the same bytes."""
    path, files = f"{cluster.directory}/backup", set()
    for node in cluster.nodes:
        if os.path.exists(path):
            os.unlink(path)
        if dctl(node.address, "cluster", "backup", path).code != 0:
            return None
        with open(path, "rb") as f:
            files.add(f.read())
    return len(files) == 1 and path


def uses(node, **wanted):
    wait_for(f"{wanted} at {node.name}", lambda: transports(node) == wanted, 60, 0.05)


def to_this_build(cluster, writers):
    a, b, c = cluster.nodes
    for node in (a, b):
        replace(cluster, node, "blueprint", writers)
        lead(cluster, c, writers)
        lead(cluster, node, writers)
        wait_for("both builds, with nothing raised", lambda: versions(cluster) == {(0, 0), (1, 0)}, every=0.1)
    uses(a, b="tcp", c="grpc")
    replace(cluster, c, "blueprint", writers)
    all_use("tcp", cluster.nodes)
    wait_for("level 4", lambda: versions(cluster) == {(4, 4)}, every=0.1)


def to_the_next_build(cluster, writers):
    a, b, c = cluster.nodes
    replace(cluster, a, "blueprint_next", writers)
    lead(cluster, a, writers)
    replace(cluster, a, "blueprint", writers)  # the way back is still open
    for node in (a, b):
        replace(cluster, node, "blueprint_next", writers)
        for leader in (c, node):
            lead(cluster, leader, writers)
            code, answer = call(node, "Set", contentType="text/plain")
            check(code != 200 and "cluster version 5" in str(answer), f"too early: {answer}")
    wait_for("the version that one old node holds", lambda: versions(cluster) == {(4, 4)}, every=0.1)
    replace(cluster, c, "blueprint_next", writers)
    wait_for("version 5", lambda: versions(cluster) == {(5, 4)}, every=0.1)
    check(b"chassis_consensus_cluster_version 5" in processes.http(
        f"http://127.0.0.1:{a.ports['admin']}/metrics")[2], "status and metrics show version 5")
    check(call(a, "Set", contentType="text/plain")[0] == 200, "now the field is taken")


def restore(running, backup):
    node = running.add(processes.Cluster(1, FLAGS, start=False)).nodes[0]
    done = run(node.argv() + ["--restore", backup])
    check(done.code > 0 and "is too old" in done.err, f"no restore by an older build: {done.err}")
    node.program = "blueprint_next"
    check(run(node.argv() + ["--restore", backup]).code == 0 and has_field(node.start()),
          "the newer one restores the backup, with the field")


def all_have_what_was_written(cluster, writers, credentials=None):
    for writer in writers:
        writer.remove()
    kept = {key: text for writer in writers for key, text in writer.kept.items()}
    for node in cluster.nodes:
        with client(node.address, credentials=credentials) as c:
            found = {key: text for key, (text, _) in c.records("load/", page=200)[0].items()}
        check(found == kept, f"{node.name} has exactly the {len(kept)} acknowledged records")


@heavy("it builds the first release")
@two_ports("the old release has no one_port")
def a_cluster_under_load_is_upgraded_twice(running):
    old = programs_of("6492e35", "blueprint") + "/blueprint"
    cluster = running.add(processes.Cluster(3, FLAGS, start=False))
    for node in cluster.nodes:
        node.program = old
    cluster.start()
    writers = [running.add(Writer(cluster, f"w{i}")) for i in range(3)]
    more_writes(writers)
    last = cluster.nodes[2]
    first_data = copy_of(last, "first")
    to_this_build(cluster, writers)
    second_data = copy_of(last, "second")
    to_the_next_build(cluster, writers)

    last.kill()
    does_not_start(last, old, "this program knows up to")
    does_not_start(last, "blueprint", "is too old")
    is_not_admitted(cluster, last, old, first_data, "version 1 (level 0)")
    is_not_admitted(cluster, last, "blueprint", second_data, "version 4 (level 4)")
    last.program = "blueprint_next"
    last.start()
    more_writes(writers)

    all_have_what_was_written(cluster, writers)
    check(all(has_field(node) for node in cluster.nodes), "and the field")
    backup = wait_for("equal backups", lambda: equal_backups(cluster), every=0.5)
    check(len(cluster.living()) == 3, "the stores are equal byte for byte")
    restore(running, backup)


@heavy("it builds a release")
@two_ports("the old release has no one_port")
def peers_change_from_grpc_to_tcp_as_they_are_upgraded(running):
    old = programs_of("c907a7e", "blueprint") + "/blueprint"
    cluster = running.add(SecureCluster(3, FLAGS))
    a, b, c = cluster.nodes
    for node in cluster.nodes:
        node.program = old
    cluster.start()
    with open(cluster.authority.ca, "rb") as f:
        credentials = grpc.ssl_channel_credentials(f.read())
    writers = [running.add(Writer(cluster, f"w{i}", credentials)) for i in range(2)]
    more_writes(writers)

    replace(cluster, a, "blueprint", writers)
    uses(a, b="grpc", c="grpc")
    replace(cluster, c, "blueprint", writers)
    uses(a, b="grpc", c="tcp")
    replace(cluster, a, old, writers)  # the way back
    uses(c, a="grpc", b="grpc")
    replace(cluster, b, "blueprint", writers)
    uses(b, a="grpc", c="tcp")
    replace(cluster, a, "blueprint", writers)
    all_use("tcp", cluster.nodes)
    all_have_what_was_written(cluster, writers, credentials)


main(a_cluster_under_load_is_upgraded_twice, *[peers_change_from_grpc_to_tcp_as_they_are_upgraded] * ALL)
