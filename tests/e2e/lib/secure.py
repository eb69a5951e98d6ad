"""A cluster of Blueprint with TLS on all ports but the admin's. Callers need no certificate."""
import functools
import json

import certificates
import processes


def is_ready(node):
    return processes.http(f"http://127.0.0.1:{node.listening().ports['admin']}/readyz")[0] == 200


class SecureCluster(processes.Cluster):
    """It is not started. `files` has each node's certificate, by name."""

    def __init__(self, nodes=3, flags=()):
        super().__init__(nodes, flags, start=False)
        self.authority = certificates.Authority(self.directory)
        self.files = {}
        for node in self.nodes:
            self.files[node.name] = certificates.Files(self.directory, node.name, self.authority, node.name)
            node.flags += self.files[node.name].flags()
            node.ready = functools.partial(is_ready, node)

    def status(self, node=None):
        endpoints = ",".join(n.address for n in ([node] if node else self.living()))
        done = processes.dctl("cluster", "status", "-o", "json", "--endpoint", endpoints, "--timeout", "2s",
                              "--ca", self.authority.ca)
        return json.loads(done.stdout) if done.returncode == 0 else None
