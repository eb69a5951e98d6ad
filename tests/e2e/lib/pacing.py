"""The service of tests/e2e/paced, and the proxies that stand before it."""
import json
import os
from pathlib import Path

from e2e import Client, generate, processes, status_of, wait_for
from routing import add_route

FOLDER = Path(os.environ["DRAFT_SOURCE"], "tests/e2e/paced")
paced_pb, = generate(FOLDER, "paced/v1/paced.proto")
WORK, ROWS = "/paced.v1.Paced/Work", "/paced.v1.Paced/Rows"


class Caller(Client):
    """A channel with a small window. Answers are their sizes. It ends with the case."""

    def __init__(self, running, address):
        # The backoff is also the limit of an attempt to connect, which may pass a slow uplink.
        super().__init__(address, options=[("grpc.http2.bdp_probe", 0),
                                           ("grpc.min_reconnect_backoff_ms", 20000),
                                           ("grpc.use_local_subchannel_pool", 1)])
        self.remove = self.close
        running.add(self)

    def work(self, **pace):
        return self.channel.unary_unary(WORK, response_deserializer=len).future(encode(**pace), timeout=60)

    def rows(self, **pace):
        return self.channel.unary_stream(ROWS, response_deserializer=len)(encode(**pace), timeout=150)


def encode(**pace):
    return paced_pb.Pace(**pace).SerializeToString()


def admin_page(service, path):
    return json.loads(processes.http(f"http://127.0.0.1:{service.ports['admin']}{path}",
                                     headers={"accept": "application/json"})[2])


def open_calls(service, method):
    return [call for call in admin_page(service, "/requests?format=json")["open"] if call["method"] == method]


def start_fuse(running, cluster, targets, flags=("--fuse.haproxy.stop",), **route):
    """Fuse, and the address of its entry port."""
    port = processes.free_port()
    fuse = running.member("fuse", cluster, ["--fuse.haproxy.enabled", f"--fuse.listener.port={port}", *flags])
    add_route(fuse, "all", {"prefix": "/"}, targets, enable_http2=True, **route)
    caller = Caller(running, f"127.0.0.1:{port}")
    wait_for("the route", lambda: status_of(caller.work().result)[0] == "OK")
    caller.close()
    return fuse, caller.address


class Nginx:
    """gRPC at `address`, and HTTP/1.1 at `http_address`. Its worker runs as nobody if we are root."""

    def __init__(self, running, services, lines=""):
        folder = running.directory("nginx")
        self.address, self.http_address = (f"127.0.0.1:{port}" for port in processes.free_ports(2))
        rpc, http = ("".join(f"server 127.0.0.1:{s.ports[port]} max_fails=0; " for s in services)
                     for port in ("rpc", "http"))
        paths = "".join(f"{kind}_temp_path {kind}; "
                        for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        Path(folder, "nginx.conf").write_text(f"""
            daemon off; pid pid; events {{}}
            http {{
                access_log off; {paths}
                upstream rpc {{ {rpc} keepalive 4; }}
                upstream localhost {{ {http} keepalive 4; }}
                proxy_http_version 1.1; proxy_set_header Connection ""; keepalive_requests 1000000;
                {lines}
                server {{ listen {self.address} http2; location / {{ grpc_pass grpc://rpc; }} }}
                server {{ listen {self.http_address}; location / {{ proxy_pass http://localhost; }} }}
            }}""")
        self.server = processes.Server(["/usr/sbin/nginx", "-p", folder, "-c", "nginx.conf", "-e", "stderr"],
                                       log=f"{folder}/log")
        running.add(self)
        wait_for("nginx", lambda: processes.http(f"http://{self.http_address}/livez")[0] == 200)

    def remove(self):
        self.server.stop()
