"""Debian's Redis, for the tests of caches."""
import signal
import socket

from e2e import processes, run, wait_for


class Redis:
    def __init__(self, running, *flags, tls=False):
        self.directory, self.port = running.directory("redis"), processes.free_port()
        ports = ["--port", "0", "--tls-port", str(self.port)] if tls else ["--port", str(self.port)]
        self.argv = ["redis-server", "--bind", "127.0.0.1", "--save", "", *ports, *flags]
        self.url = f"--caches.main.url=redis://127.0.0.1:{self.port}"
        self.server = None
        running.add(self).start()

    def start(self):
        self.server = processes.Server(self.argv, cwd=self.directory, log=f"{self.directory}/log")
        wait_for("Redis", self.listens)

    def listens(self):
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def cli(self, *words):
        return run(["redis-cli", "-p", str(self.port), *words]).out.strip()

    def remove(self):
        self.server.stop(signal.SIGKILL)
