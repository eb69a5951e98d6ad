"""nats-server with JetStream, on a fixed port: Debian's, unless a test sets `Nats.program`."""
import json
import signal
import socket

from e2e import processes, wait_for


class Nats:
    name, program = "nats-server", "/usr/sbin/nats-server"

    def __init__(self):
        self.directory = processes.workdir("nats")
        self.port, self.monitor = processes.free_ports(2)
        self.url = f"nats://127.0.0.1:{self.port}"
        self.server, self.config, self.server_name = None, "", f"n{self.port}"

    def start(self, config="", awaited="healthz"):
        self.config = config
        with open(f"{self.directory}/conf", "w", encoding="ascii") as f:
            f.write(f"listen: 127.0.0.1:{self.port}\nhttp: 127.0.0.1:{self.monitor}\n{config}\n")
        self.server = processes.Server(
            [self.program, "-js", "-sd", f"{self.directory}/data", "-c", f"{self.directory}/conf"],
            log=f"{self.directory}/log")
        wait_for("nats-server", lambda: self.answers(awaited))
        return self

    def answers(self, page):
        return processes.http(f"http://127.0.0.1:{self.monitor}/{page}")[0] == 200

    def sent(self):
        """Bytes, to all clients."""
        return json.loads(processes.http(f"http://127.0.0.1:{self.monitor}/varz", seconds=30)[2])["out_bytes"]

    def kill(self):
        self.server.stop(signal.SIGKILL)

    def api(self, subject, **request):
        """One request to JetStream, as its operator would make it."""
        body = json.dumps(request)
        with socket.create_connection(("127.0.0.1", self.port), 20) as s:
            s.sendall(b"CONNECT {}\r\nSUB a 1\r\n")
            s.sendall(f"PUB $JS.API.{subject} a {len(body)}\r\n{body}\r\n".encode())
            return next(json.loads(line) for line in s.makefile() if line.startswith("{"))

    def remove(self):
        self.server.stop()
        processes.rmtree(self.directory)


def cluster(running):
    """Three servers."""
    nodes, ports = [running.add(Nats()) for _ in range(3)], processes.free_ports(3)
    routes = ",".join(f'"nats://127.0.0.1:{port}"' for port in ports)
    for node, port in zip(nodes, ports):
        node.start(f"server_name: {node.server_name}\n"
                   f'cluster {{name: c, listen: "127.0.0.1:{port}", routes: [{routes}]}}', "varz")
    wait_for("the cluster", lambda: all(node.answers("healthz") for node in nodes), 60)
    # Its leader places no replica on a server that has not reported its room yet.
    wait_for("room for three replicas",
             lambda: "error" not in nodes[0].api("STREAM.CREATE.probe", name="probe", num_replicas=3), 60)
    return nodes
