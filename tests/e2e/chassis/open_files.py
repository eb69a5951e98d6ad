#!/usr/bin/python3
"""Connections that nobody uses take all files that a process may open. Storage still finds some: the log
goes on in its next segments. So do peers and the drain, and every port recovers."""
import contextlib
import os
import resource
import select
import socket

import lib  # noqa: F401
from e2e import check, client, main, note, processes, status_of, wait_for

FLAGS = ["--raft.segment_size=1MiB", "--raft.reserve=4MiB"]
LIMIT = 400
VALUE = "v" * 200000


def limited(cluster):
    """Blueprint with a low limit, that nobody can raise."""
    path = f"{cluster.directory}/limited"
    with open(os.open(path, os.O_CREAT | os.O_WRONLY, 0o700), "w", encoding="ascii") as f:
        f.write(f'#!/bin/sh\nulimit -n {LIMIT}\nexec {processes.BIN}/blueprint "$@"\n')
    return path


def open_now(node):
    return len(os.listdir(f"/proc/{node.server.pid}/fd"))


def the_log_goes_on_when_connections_took_all_files(running):
    cluster = running.add(processes.Cluster(1, FLAGS, start=False))
    node = cluster.nodes[0]
    node.program = limited(cluster)
    cluster.start()
    idle = []
    with client(node.address) as c:
        c.set("first", "x")
        for _ in range(2 * LIMIT):
            idle.append(socket.create_connection(("127.0.0.1", node.ports["rpc"])))
        wait_for("no file left", lambda: open_now(node) >= LIMIT - 100)
        note(f"{open_now(node)} files are open")
        for i in range(60):
            code, text = status_of(lambda k=i: c.set(f"k/{k}", VALUE, seconds=20))
            if code != "OK":
                note(f"write {i}: {code} {text}")
                break
        check(node.alive() and code == "OK", "12 MB are written, over several segments")


def start_limited(running, nodes):
    cluster = running.add(processes.Cluster(nodes, FLAGS, start=False))
    cluster.nodes[0].program = limited(cluster)
    cluster.start()
    return cluster.nodes


def fill(node, port, first=b"P"):
    """Connections until one is turned away."""
    idle = []
    for _ in range(LIMIT):
        idle.append(socket.create_connection(("127.0.0.1", node.ports[port])))
        with contextlib.suppress(ConnectionError):
            idle[-1].send(first)
    last = select.poll()
    last.register(idle[-1], select.POLLRDHUP)
    check(last.poll(20000), f"{port}: a surplus connection is closed")
    return idle


def writes(c):
    return status_of(lambda: c.set("k", "v", seconds=2))[0] == "OK"


def recovers(node, idle):
    for s in idle:
        s.close()
    with client(node.address) as c:
        wait_for("a write by a new client", lambda: writes(c))
    check(wait_for("readiness", node.ready), "gRPC and HTTP accept again")


def every_port_recovers(running):
    node, = start_limited(running, 1)
    idle = fill(node, "rpc")
    check(node.ready(), "HTTP answers while the gRPC port is full")
    check(node.tail(1000).count("turned away") == 1, "one line in the log")
    recovers(node, idle)
    recovers(node, fill(node, "http") + fill(node, "admin") + fill(node, "rpc"))


def http_leaves_room_for_health_checks_and_peers(running):
    node, = start_limited(running, 1)
    for first in (b"G", b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"):
        idle = fill(node, "http", first)
        wait_for("readiness before idle connections time out", node.ready, 15)
        check(open_now(node) < LIMIT * 0.94, f"{first[:3]}: descriptors are left for peers")
        recovers(node, idle)


def ports_recover_when_accept_itself_fails(running):
    node, = start_limited(running, 1)
    resource.prlimit(node.server.pid, resource.RLIMIT_NOFILE, (3, LIMIT))
    recovers(node, fill(node, "rpc"))


def peers_and_the_drain_find_descriptors(running):
    node, second, third = start_limited(running, 3)
    with client(node.address) as c:
        wait_for("a write", lambda: writes(c))
        second.stop()
        third.stop()
        idle = fill(node, "rpc")
        second.spawn()
        check(wait_for("a quorum", lambda: writes(c)), "a peer that comes back is reached")
        idle += fill(node, "rpc") + fill(node, "http")
        check(node.stop() == 0 and "as cancelled" not in node.tail(1000), "the drain hangs up in order")


resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
main(the_log_goes_on_when_connections_took_all_files, every_port_recovers,
     http_leaves_room_for_health_checks_and_peers,
     ports_recover_when_accept_itself_fails, peers_and_the_drain_find_descriptors)
