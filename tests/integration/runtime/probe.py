"""What the tests of the runtime share: the probe service (probe_service.c), calls to it by gRPC and
by JSON, and a cluster over mTLS."""
import json
import os
import sys
import threading

sys.path.insert(0, os.path.join(os.environ["DRAFT_SOURCE"], "tests", "e2e", "lib"))
from certificates import Files  # noqa: E402
from e2e import SPEAK, dctl, processes as p  # noqa: E402


class Probe(p.Service):
    """The probe service on free ports."""

    def __init__(self, *flags, **options):
        super().__init__("probe", list(flags), **options)
        self.program = "probe_service"

    def json(self, text, seconds=20.0, base=None):
        """(status, answer) of a JSON call."""
        status, _, body = p.http((base or self.url("/")) + SPEAK,
                                 json.dumps({"input": text}).encode(),
                                 {"content-type": "application/json"}, seconds)
        return status, json.loads(body) if body else None

    def grpc(self, text, *flags, timeout="20s"):
        """(exit code, what dctl printed) of a gRPC call."""
        done = dctl(self.address, "call", SPEAK, "-d", json.dumps({"input": text}), "--timeout", timeout,
                    "-o", "json", *flags)
        return done.code, done.out + done.err


class TlsCluster(p.Cluster):
    """Three nodes over mTLS. Each has a second port for its peers."""

    def __init__(self, authority, flags=()):
        super().__init__(3, flags, start=False)
        self.operator = Files(self.directory, "operator", authority, "operator")
        self.peer_ports = p.free_ports(3)
        members = ",".join(f"{n.name}@localhost:{port}" for n, port in zip(self.nodes, self.peer_ports))
        for node, port in zip(self.nodes, self.peer_ports):
            node.files = Files(self.directory, node.name, authority, f"node-{node.name}")
            node.flags = [f for f in node.flags if "raft.members" not in f and "level=" not in f]
            node.flags += [f"--raft.members={members}", f"--raft.port={port}", "--raft.scheme=https",
                           "--service.network.operator_loopback=never",
                           "--service.network.operators=operator",
                           "--service.network.peers=node-a,node-b,node-c", *node.files.flags()]

    def start(self):
        for node in self.nodes:
            node.spawn().listening()
        return self

    def dctl(self, *words, flags=None, endpoint=None):
        return dctl(endpoint or self.endpoint, *words, "--timeout", "20s", *(flags or self.operator.client()))

    def rows(self, node):
        done = self.dctl("cluster", "status", "-o", "json", endpoint=node.address)
        return done.json()["nodes"] if done.code == 0 else []

    def leader_name(self):
        return next((row["id"] for node in self.living() for row in self.rows(node)
                     if row["role"] == "leader"), None)


class Later(threading.Thread):
    """A call made beside the test."""

    def __init__(self, function, *arguments):
        super().__init__(daemon=True)
        self.call, self.answer = (function, arguments), None
        self.start()

    def run(self):
        self.answer = self.call[0](*self.call[1])

    def result(self, seconds=30):
        self.join(seconds)
        assert not self.is_alive(), "a call was never answered"
        return self.answer


def expect(what, got, wanted):
    if got != wanted:
        raise p.Failed(f"{what}: {got!r} instead of {wanted!r}")


def expect_in(what, part, whole):
    if part not in whole:
        raise p.Failed(f"{what}: {part!r} is not in:\n{whole}")
