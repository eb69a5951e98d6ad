"""A service alone or as three nodes with TLS, and a client that costs little processor time."""
from __future__ import annotations

import functools
import json
import socket
import ssl
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import bench
import certificates
import processes
import secure

CONNECTIONS = 50
TIMEOUT_S = 60


class Nodes:
    """`start` starts them. Calls are spread over all nodes, so followers relay their share."""

    def __init__(self, running: Any, replicated: bool) -> None:
        self.running = running
        self.cluster = running.add(secure.SecureCluster()) if replicated else None
        self.trust = ssl.create_default_context(cafile=self.cluster.authority.ca) if self.cluster else None
        self.all: list[Any] = []
        self.sockets: list[socket.socket] = []

    def start(self, program: str, flags: Sequence[str] = ()) -> None:
        flags = ["--service.tracing.memory=32KiB", *flags]  # spans fill it with time, not with work
        if not self.cluster:
            self.all = [self.running.service(program, ["--service.logging.level=warn", *flags])]
        else:
            self.all = self.cluster.nodes
            for node in self.all:
                node.program = program
                node.flags += flags
            self.cluster.start()
        self.reconnect()

    def start_catalyst(self) -> str:
        """Starts a Catalyst for the nodes to publish to, and returns the flag that names it."""
        catalyst = self.running.add(processes.service("catalyst"))
        if self.cluster:
            files = certificates.Files(catalyst.directory, "tls", self.cluster.authority, "a")
            catalyst.flags = files.flags()
            catalyst.ready = functools.partial(secure.is_ready, catalyst)
        catalyst.start()
        return f"--brokers.catalyst.url={'https' if self.cluster else 'http'}://{catalyst.address}"

    def connect(self, node: Any) -> socket.socket:
        plain = socket.create_connection(("127.0.0.1", node.ports["http"]), TIMEOUT_S)
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return self.trust.wrap_socket(plain, server_hostname="localhost") if self.trust else plain

    def reconnect(self) -> None:
        """Replaces all connections at once. One by one, a busy machine would close the first as idle."""
        for old in self.sockets:
            old.close()
        with ThreadPoolExecutor(CONNECTIONS) as pool:
            self.sockets = list(pool.map(self.connect, (self.all * CONNECTIONS)[:CONNECTIONS]))

    def call_many(self, path: str, requests: Sequence[Any], method: str = "POST",
                  content_type: str = "application/json") -> list[Any]:
        """Sends each request on a connection of its own, then reads the answers."""
        assert len(requests) <= CONNECTIONS
        head = f"{method} {path} HTTP/1.1\r\nhost: localhost\r\ncontent-type: {content_type}\r\n"
        for connection, body in zip(self.sockets, map(json.dumps, requests)):
            connection.sendall(f"{head}content-length: {len(body)}\r\n\r\n{body}".encode())
        return [read_answer(connection, path) for connection in self.sockets[:len(requests)]]

    def call(self, path: str, request: Any, method: str = "POST") -> Any:
        return self.call_many(path, [request], method)[0]


def read_answer(connection: socket.socket, path: str) -> Any:
    received = b""
    while piece := connection.recv(1 << 16):
        received += piece
        head, blank_line, body = received.partition(b"\r\n\r\n")
        length = head.lower().partition(b"content-length:")[2].partition(b"\r")[0]
        if not blank_line or len(body) < int(length or 0):
            continue
        if not head.startswith(b"HTTP/1.1 2"):
            raise bench.Failed(f"{path}: {received[:1000]!r}")
        return json.loads(body or b"{}")
    raise bench.Failed(f"{path}: the connection was closed")
