"""Clusters under test: Blueprint and its peer etcd, one or three nodes on loopback."""
from __future__ import annotations

import contextlib
import functools
import ssl
import sys
import urllib.request

import bench
import peers
import processes
from collections.abc import Sequence
from typing import Any

sys.path.append(f"{bench.SOURCE}/tests/e2e/lib")
import certificates  # noqa: E402
import secure  # noqa: E402


class Blueprint:
    """n nodes of Blueprint with a fresh data directory each, told by their addresses."""

    def __init__(self, nodes: int = 3, flags: Sequence[str] = (), tls: bool = False) -> None:
        self.cluster = (secure.SecureCluster(nodes, flags) if tls
                        else processes.Cluster(nodes, flags, start=False))
        for node in self.cluster.nodes:
            node.ready = functools.partial(secure.is_ready, node)
        self.cluster.start()
        self.addresses = self.cluster.addresses

    @property
    def servers(self) -> list[bench.Server]:
        return [node.server for node in self.cluster.nodes]

    def start(self, i: int) -> None:
        self.cluster.nodes[i].spawn()

    def status(self, address: str) -> Any:
        return self.cluster.status(self.cluster.nodes[self.index(address)])

    def leader(self) -> Any:
        """Address of the leader, None while none is known."""
        node = self.cluster.leader()
        return node.address if node else None

    def index(self, address: str) -> int:
        return self.addresses.index(address)

    def stop(self) -> None:
        self.cluster.remove()


class Etcd:
    """n nodes of etcd; it fsyncs before it acknowledges, as we do."""

    def __init__(self, nodes: int = 3, flags: Sequence[str] = (), tls: bool = False) -> None:
        program = peers.program("etcd")
        self.directory = bench.workdir("etcd")
        self.trust: ssl.SSLContext | None = None
        self.scheme = scheme = "https" if tls else "http"
        if tls:
            authority = certificates.Authority(self.directory)
            certificate, key = authority.issue("etcd", "IP:127.0.0.1")
            self.trust = ssl.create_default_context(cafile=authority.ca)
            flags = [*flags, "--cert-file", certificate, "--key-file", key,
                     "--peer-cert-file", certificate, "--peer-key-file", key,
                     "--peer-trusted-ca-file", authority.ca, "--peer-client-cert-auth"]
        clients, members = bench.free_ports(nodes), bench.free_ports(nodes)
        self.addresses = [f"127.0.0.1:{p}" for p in clients]
        cluster = ",".join(f"n{i}={scheme}://127.0.0.1:{p}" for i, p in enumerate(members))
        self.servers = [bench.Server(
            [program, "--name", f"n{i}", "--data-dir", f"{self.directory}/n{i}",
             "--listen-client-urls", f"{scheme}://127.0.0.1:{clients[i]}",
             "--advertise-client-urls", f"{scheme}://127.0.0.1:{clients[i]}",
             "--listen-peer-urls", f"{scheme}://127.0.0.1:{members[i]}",
             "--initial-advertise-peer-urls", f"{scheme}://127.0.0.1:{members[i]}",
             "--initial-cluster", cluster, "--log-level", "error", *flags],
            log=f"{self.directory}/n{i}.log") for i in range(nodes)]
        bench.wait_for("etcd's leader", self.leader)

    def leader(self) -> Any:
        for address in self.addresses:
            with contextlib.suppress(OSError), urllib.request.urlopen(
                    f"{self.scheme}://{address}/metrics", timeout=5, context=self.trust) as answer:
                if b"\netcd_server_is_leader 1\n" in answer.read():
                    return address
        return None

    def stop(self) -> None:
        for server in self.servers:
            server.stop()
        bench.rmtree(self.directory)
