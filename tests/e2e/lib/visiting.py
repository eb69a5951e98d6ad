"""The service of tests/e2e/paced with each way to it, and curl, Chromium and grpcio as its visitors.
The caller has called hosts.enter(), so the network is private."""
import contextlib
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time
from dataclasses import dataclass, replace
from pathlib import Path
from urllib.parse import quote

from certificates import Authority, Files
from e2e import processes, wait_for
from hosts import ADD_BRIDGE
from lan import HERE, Machine, ip
from routing import add_route

WATCH, WAIT = "/paced.v1.Paced/Watch", "/paced.v1.Paced/Wait"
# Chromium fails its requests when an address appears, as one of IPv6 does after a second.
NO_IPV6 = ["sh", "-c", "f=/proc/sys/net/ipv6/conf/all/disable_ipv6; [ ! -e $f ] || echo 1 >$f"]
GRPCIO = f"""
import grpc, signal, sys
channels = [grpc.insecure_channel(address) for address in sys.argv[1:]]
calls = [(c.unary_stream("{WATCH}")(b""), c.unary_unary("{WAIT}").future(b"")) for c in channels]
signal.pause()
"""


@dataclass
class Way:
    name: str
    port: int
    grpc_port: int = 0
    scheme: str = "http"
    versions: tuple = ("--http1.1", "--http2-prior-knowledge")

    @property
    def url(self):
        return f"{self.scheme}://{HERE}:{self.port}"


class Program(subprocess.Popen):
    """It ends with the case, and so do its children."""

    def __init__(self, running, argv, **options):
        super().__init__(argv, stdin=subprocess.DEVNULL, start_new_session=True, **options)
        running.add(self)

    def remove(self):
        if self.returncode is None:
            os.killpg(self.pid, signal.SIGKILL)
            self.wait()


class Site:
    """Two instances, of which one has TLS, and the proxies. Visitors run on `machine`."""

    def __init__(self, running, flags=(), fuse_flags=(), nginx_listen="", nginx_lines=""):
        for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
            del os.environ[name]
        subprocess.run(NO_IPV6, check=True)
        ip("link set lo up", ADD_BRIDGE, f"address add {HERE}/24 dev lan")
        self.running, self.folder = running, running.directory("site")
        self.machine = running.add(Machine("n1"))
        subprocess.run(self.machine.inside + NO_IPV6, check=True)
        files = Files(self.folder, "paced", Authority(self.folder), "paced")
        flags = ["--service.network.bind_address=0.0.0.0", f"--service.network.internal.host={HERE}",
                 "--service.network.origins=*", "--service.limits.wait=0s", *flags]
        self.service = running.service("paced_service", [*flags, "--service.network.plaintext"])
        secure = running.add(processes.service("paced_service", flags + files.flags()[1:]))
        self.services = [self.service, secure.spawn().listening()]
        self.direct = Way("direct", self.service.ports["http"], self.service.ports["rpc"])
        self.direct_tls = Way("direct with TLS", secure.ports["http"], scheme="https")
        self.fuse = self.start_fuse(files, fuse_flags)
        self.nginx = self.start_nginx(nginx_listen, nginx_lines)
        self.ways = [self.direct, self.direct_tls, *self.fuse, self.nginx]
        for way in self.ways:
            wait_for(way.name, lambda: self.curl(way, "/livez").wait() == 0, 120, 0.1)

    def start_fuse(self, files, flags):
        ports = processes.free_ports(4)
        routes = [(Way("fuse-http1", ports[0]), {"retry": {"on": ["RESET"], "retries": 1}}),
                  (Way("fuse-http2", ports[1], ports[1]), {"enable_http2": True}),
                  (Way("fuse-timeout", ports[2]), {"timeout": {"seconds": 3000}}),
                  (Way("fuse-tls", ports[3], scheme="https"), {})]
        listeners = [f"--fuse.listeners.{way.name}={way.url}" + "?secret=own" * (way.scheme == "https")
                     for way, _ in routes]
        self.control = self.running.member("fuse", self.running.cluster(1), [
            "--fuse.haproxy.enabled", "--fuse.haproxy.stop", "--service.drain_grace=1s",
            f"--fuse.secrets.own={files.certificate},{files.key}", *listeners, *flags])
        for way, fields in routes:
            add_route(self.control, way.name, {"prefix": "/"},
                      [{"host": "127.0.0.1", "port": self.direct.port}], listeners=[way.name], **fields)
        return [way for way, _ in routes]

    def start_nginx(self, listen, lines):
        """It has its defaults, so it buffers, and asks by HTTP/1.0."""
        way = Way("nginx", *processes.free_ports(2), versions=("--http1.1",))
        paths = "".join(f"{kind}_temp_path {kind}; "
                        for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        Path(self.folder, "nginx.conf").write_text(f"""
            daemon off; master_process off; user root; pid pid; events {{}}
            http {{
                access_log off; {paths} {lines}
                server {{ listen {way.port} {listen};
                          location / {{ proxy_pass http://127.0.0.1:{self.direct.port}; }} }}
                server {{ listen {way.grpc_port} http2 {listen};
                          location / {{ grpc_pass 127.0.0.1:{self.direct.grpc_port}; }} }}
            }}""")
        Program(self.running, ["/usr/sbin/nginx", "-p", self.folder, "-c", "nginx.conf", "-e", "stderr"])
        return way

    def sum_metric(self, name):
        return sum(service.metric(name, "admin") or 0 for service in self.services)

    def await_calls(self, n, what, seconds=120):
        wait_for(f"{n} calls: {what}", lambda: self.sum_metric("draft_rpc_server_in_flight") == n, seconds)

    def run(self, *argv, **options):
        return Program(self.running, [*self.machine.inside, *argv], **options)

    def curl(self, way, path, *options):
        return self.run("curl", "-skfNm400", *options, way.url + path, stdout=subprocess.PIPE)

    def grpcio(self, ways):
        """It opens a quiet stream and a unary call on each way."""
        return self.run(sys.executable, "-c", GRPCIO, *(f"{HERE}:{way.grpc_port}" for way in ways))

    def chromium(self, script, **values):
        """It runs the script, in which `values` are constants."""
        constants = "".join(f"const {name} = {json.dumps(value)};" for name, value in values.items())
        page = quote(f"<script type=module>{constants}{script}</script>")
        with open(f"{self.folder}/console", "w") as console:
            return self.run(shutil.which("chromium-headless-shell") or "chromium", "--headless",
                            "--no-sandbox", "--disable-gpu", "--disable-software-rasterizer",
                            "--no-proxy-server", "--ignore-certificate-errors", "--enable-logging=stderr",
                            "--disable-background-networking", "--remote-debugging-port=0",
                            f"--user-data-dir={self.folder}/browser", f"{self.direct.url}/page?html={page}",
                            stderr=console)

    def await_result(self):
        """What Chromium's script has logged as `<<…>>`."""
        console = Path(self.folder, "console")
        wait_for("Chromium's result", lambda: ">>" in console.read_text(), 200, 0.1)
        return console.read_text().split("<<")[1].split(">>")[0].split(",")


def throttle(way, bytes_per_s):
    """The same way behind a slow uplink."""
    def copy(source, sink, size, pause):
        with contextlib.suppress(OSError):
            while data := source.recv(size):
                sink.sendall(data)
                time.sleep(pause * len(data) / size)
            sink.shutdown(socket.SHUT_WR)

    def serve(listener, port):
        while True:
            client, server = listener.accept()[0], socket.create_connection((HERE, port))
            for arguments in ((client, server, bytes_per_s, 1), (server, client, 1 << 16, 0)):
                threading.Thread(target=copy, args=arguments, daemon=True).start()

    def relay(port):
        listener = socket.create_server((HERE, 0))
        threading.Thread(target=serve, args=(listener, port), daemon=True).start()
        return listener.getsockname()[1]
    return replace(way, port=relay(way.port), grpc_port=way.grpc_port and relay(way.grpc_port))
