#!/usr/bin/python3
"""Two nodes share one TCP connection, on the port that they have anyway. Where that cannot be had,
they use gRPC."""
import contextlib
import re
import select
import signal
import socket
import socketserver
import struct
import threading
import time

import lib  # noqa: F401
import certificates
from e2e import Failed, check, client, main, processes, run, status_of, wait_for
from secure import SecureCluster
from transports import all_use, transports

PREFACE = b"\xd7draft peer protocol 1 plain\r\n\r\n"


def writes(node, key="k", value="v"):
    with client(node.address) as c:
        wait_for(f"a write at {node.name}", lambda: status_of(lambda: c.set(key, value))[0] == "OK", 60)


def dial_at(cluster, addresses):
    """Gives the members other addresses than those of their gRPC ports."""
    members = ",".join(f"{node.name}@{address}" for node, address in zip(cluster.nodes, addresses))
    for node in cluster.nodes:
        node.flags = [f"--raft.members={members}" if f.startswith("--raft.members=") else f
                      for f in node.flags]


def nodes_connect_by_name_on_their_own_port_and_again_after_a_kill(running):
    cluster = running.add(processes.Cluster(3, start=False))
    ports = processes.free_ports(3)
    dial_at(cluster, [f"localhost:{port}" for port in ports])
    for node, port in zip(cluster.nodes, ports):
        node.flags.append(f"--raft.port={port}")
    cluster.start()
    all_use("tcp", cluster.nodes)
    a, b, c = cluster.nodes
    for lost, rest in ((a, (b, c)), (c, (a, b))):
        lost.kill()
        wait_for("the loss", lambda n=lost, r=rest: all(n.name not in transports(node) for node in r))
        writes(rest[0])
        lost.start()
        all_use("tcp", cluster.nodes)
        writes(lost)
    check(True, "the first and the last member come back by TCP")


def two_nodes_have_one_connection(running):
    cluster = running.cluster(2)
    all_use("tcp", cluster.nodes)
    for node in cluster.nodes:
        writes(node, value="v" * 200000)  # the follower's goes to the leader, and comes back
    where = " or ".join(f"sport = :{node.ports['rpc']}" for node in cluster.nodes)

    def large():
        """(received, sent) of the connections that have carried a value."""
        listed = run(["ss", "-Htni", "state", "established", f"( {where} )"]).out
        found = zip(*(re.findall(rf"bytes_{way}:(\d+)", listed) for way in ("received", "sent")))
        return [(int(got) > 200000, int(sent) > 200000) for got, sent in found
                if max(int(got), int(sent)) > 200000]
    wait_for("one connection with the values of both directions", lambda: large() == [(True, True)])


def nodes_with_one_port_share_it_too_also_with_tls(running):
    cluster = running.add(SecureCluster(3))
    for node in cluster.nodes[1:]:
        node.flags.append("--service.network.one_port=true")
    cluster.start()
    all_use("tcp", cluster.nodes)
    check(wait_for("equal logs", cluster.level), "two with one port and one without use TCP")


def a_frozen_follower_holds_up_nobody_and_catches_up(running):
    cluster = running.cluster(3, ["--raft.election_timeout=3s"])
    all_use("tcp", cluster.nodes)
    slow, other = cluster.followers()
    slow.server.freeze()
    for i in range(12):  # more than the kernel's buffers hold
        writes(other, f"large/{i}", chr(ord("a") + i) * 1000000)
    slow.server.process.send_signal(signal.SIGCONT)
    with client(slow.address) as c:
        wait_for("the last value", lambda: status_of(lambda: c.get("large/11"))[0] == "OK", 60)
    wait_for("equal logs", cluster.level, 60)
    check("a frame was dropped" not in slow.output(), "large frames arrive whole")


def greeted(node):
    """A connection whose preface was answered; None if it was turned away."""
    wire = socket.socket()
    wire.settimeout(30)
    wire.setsockopt(socket.IPPROTO_TCP, socket.TCP_DEFER_ACCEPT, 1)  # as a peer does
    wire.connect(("127.0.0.1", node.ports["rpc"]))
    try:
        wire.sendall(PREFACE)
        if wire.recv(48, socket.MSG_WAITALL)[:32] == PREFACE:
            return wire
    except ConnectionError:
        pass
    wire.close()
    return None


def is_closed(wire):
    with wire:
        try:
            return wire.recv(1) == b""
        except ConnectionError:
            return True


def strangers_are_closed_and_limited(running):
    cluster = running.cluster(2)
    node = cluster.nodes[0]
    all_use("tcp", cluster.nodes)
    for what, data in (("a wrong hello", struct.pack("<BI", 1, 128) + b"DPHE\1\0\0\0" + bytes(120)),
                       ("a frame before the hello", struct.pack("<BI", 4, 8) + bytes(8)),
                       ("a record of 4 GiB", struct.pack("<BI", 1, 2**32 - 1)),
                       ("silence", b"")):
        wire = wait_for("an answer to the preface", lambda: greeted(node), every=0.1)
        wire.sendall(data)
        check(is_closed(wire), f"{what}: the connection is closed without a word")
    held = []
    wait_for("a refusal", lambda: held.append(greeted(node)) or held[-1] is None, every=0)
    check(True, f"connection {len(held)} of a burst is turned away")
    writes(node)
    check(transports(node) == {"b": "tcp"}, "the member's connection is still there")
    for wire in filter(None, held):
        wire.close()


def proxy_of_http2(running, nodes):
    """The addresses at which an HAProxy passes calls on to the nodes."""
    ports = processes.free_ports(len(nodes))
    path = f"{nodes[0].directory}/haproxy.cfg"
    with open(path, "w", encoding="ascii") as f:
        f.write("global\n nbthread 1\n maxconn 100\n"
                "defaults\n mode http\n timeout connect 30s\n timeout client 1h\n timeout server 1h\n")
        for node, port in zip(nodes, ports):
            f.write(f"listen {node.name}\n bind 127.0.0.1:{port} proto h2\n"
                    f" server node {node.address} proto h2\n")
    running.add(processes.Server(["/usr/sbin/haproxy", "-db", "-f", path], log=f"{path}.log"))
    return [f"127.0.0.1:{port}" for port in ports]


def members_behind_a_proxy_of_http2_use_grpc(running):
    cluster = running.add(processes.Cluster(3, ["--service.logging.level=info"], start=False))
    a, b, c = cluster.nodes
    dial_at(cluster, [*proxy_of_http2(running, [a, b]), c.address])
    cluster.start()
    all_use("grpc", [a, b])
    all_use("tcp", [a, c])
    all_use("tcp", [b, c])
    wait_for("the reason in the log", lambda: "a proxy is in between" in a.output())
    for node in cluster.nodes:
        writes(node)
    check(True, "two behind the proxy use gRPC, and TCP with the one that they can dial")


class LateProxy(socketserver.ThreadingTCPServer):
    """Passes TCP on, and sends the first bytes a moment after it has connected."""
    daemon_threads = True

    def __init__(self, node):
        super().__init__(("127.0.0.1", 0), None)
        self.address, self.port = f"127.0.0.1:{self.server_address[1]}", node.ports["rpc"]
        self.accepted = []
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()

    def finish_request(self, near, _):
        self.accepted.append(near)
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.port)) as far:
            time.sleep(0.01)
            while True:
                for source in select.select([near, far], [], [])[0]:
                    data = source.recv(65536)
                    if not data:
                        return
                    (far if source is near else near).sendall(data)

    def cut(self):
        while self.accepted:
            with contextlib.suppress(OSError):
                self.accepted.pop().shutdown(socket.SHUT_RDWR)

    def remove(self):
        self.shutdown()
        self.server_close()


def members_behind_a_proxy_of_tcp_use_tcp(running):
    cluster = running.add(processes.Cluster(2, start=False))
    a, b = cluster.nodes
    proxies = [running.add(LateProxy(node)) for node in cluster.nodes]
    dial_at(cluster, [proxy.address for proxy in proxies])
    cluster.start()

    def uses_tcp():
        try:
            return wait_for("TCP", lambda: transports(a) == {"b": "tcp"}, 3, 0.05)
        except Failed:  # a node waits only 200 ms for the proxy, which a busy machine may miss
            for proxy in proxies:
                proxy.cut()
            return False
    wait_for("TCP through the proxies", uses_tcp, 90)
    writes(b)
    check(True, "they use TCP")


def with_tls_a_peer_needs_the_certificate_of_its_host(running):
    cluster = running.add(SecureCluster(2))
    a, b = cluster.nodes
    cluster.start()
    all_use("tcp", cluster.nodes)

    b.stop()
    certificate, key = cluster.authority.issue("b", "DNS:elsewhere")
    certificates.place(key, cluster.files["b"].key)
    certificates.place(certificate, cluster.files["b"].certificate)
    b.spawn()
    wait_for("its stream of gRPC", lambda: transports(b) == {"a": "grpc"}, 60, 0.05)
    check(transports(a) == {}, "a node with another host's certificate is sent nothing")

    b.stop()
    newer = certificates.Authority(cluster.directory, "newer")
    for name, files in cluster.files.items():
        certificates.bundle(files.ca, cluster.authority.ca, newer.ca)
        files.use(newer, name)
    certificates.place(newer.ca, cluster.files["b"].ca)
    b.spawn()
    all_use("tcp", cluster.nodes)
    check(True, "a running node connects with its new certificate, under a new authority")


main(nodes_connect_by_name_on_their_own_port_and_again_after_a_kill, two_nodes_have_one_connection,
     nodes_with_one_port_share_it_too_also_with_tls,
     a_frozen_follower_holds_up_nobody_and_catches_up, strangers_are_closed_and_limited,
     members_behind_a_proxy_of_http2_use_grpc, members_behind_a_proxy_of_tcp_use_tcp,
     with_tls_a_peer_needs_the_certificate_of_its_host)
