#!/usr/bin/python3
"""gRPC on the HTTP port, and service.network.one_port."""
import json
import re
from pathlib import Path

import lib  # noqa: F401
from e2e import SPEAK, check, client, dctl_ok, main, processes, refused, run, status_of, two_ports, wait_for

ONE_PORT = "--service.network.one_port=true"
FRAMES = "draft.cluster.v1.PeerService/Frames"


def threads(service):
    return {p.read_text().strip() for p in Path(f"/proc/{service.server.process.pid}/task").glob("*/comm")}


def listening(service):
    lines = run(["ss", "-Hltnp"]).out.splitlines()
    return {int(re.search(r":(\d+) ", line)[1]) for line in lines
            if f"pid={service.server.process.pid}," in line}


@two_ports("it counts the threads of the second one")
def the_http_port_serves_grpc_from_its_first_connection(running):
    echo = running.service("echo")
    check("http2" not in threads(echo), "a service that is asked by HTTP/1.1 has no thread for HTTP/2")
    with client(f"127.0.0.1:{echo.ports['http']}") as c:
        check("hello" in c.speak("hello"), "gRPC on the HTTP port")
    check("http2" in threads(echo), "now it has one")
    with client(f"127.0.0.1:{echo.ports['admin']}") as c:
        refused(lambda: c.speak("hello"), "UNAVAILABLE", [], "none on the admin port")
    check(echo.stop() == 0, "it ends well")


def a_cluster_and_its_services_have_one_port_each(running):
    cluster = running.cluster(flags=[ONE_PORT])
    echo = running.echo(cluster, [ONE_PORT])
    for service in (*cluster.nodes, echo):
        check(listening(service) == {service.ports["rpc"], service.ports["admin"]},
              f"{service.name} listens on bind_port and for the admin pages")
    for node in cluster.nodes:
        with client(node.address) as c:
            c.set(node.name, "x" * 500000)
        check("http2" not in threads(node), f"{node.name} takes a write, and reads it on its loop")
    check(dctl_ok(cluster.endpoint, "kv", "get", "c").out.count("x") >= 500000, "dctl reads it")
    with client(cluster.addresses[0]) as c:
        found = wait_for("the registration", lambda: [*c.processes(name="echo").values()])[0]
    check(found.ip_address == found.http_address == echo.address, "both addresses of echo are one")
    status, _, text = processes.http(echo.url(f"/{SPEAK}"), b'{"input":"hello"}',
                                     {"content-type": "application/json"})
    check(status == 200 and "hello" in json.loads(text)["output"], "JSON on that port")
    check([node.stop() for node in cluster.nodes] == [0, 0, 0], "the nodes end well")


def a_port_for_peers_stays_closed_to_clients(running):
    port = processes.free_port()
    node = running.service("blueprint", [ONE_PORT, f"--raft.port={port}"])
    check(listening(node) == {node.ports["rpc"], node.ports["admin"], port}, "raft.port is opened too")
    with client(f"127.0.0.1:{port}") as c:
        refused(lambda: c.set("a", "b"), "UNIMPLEMENTED", [], "a client at the port for peers")
    with client(node.address) as c:
        c.set("a", "b")
        refused(lambda: next(c.channel.stream_stream(f"/{FRAMES}")(iter([b""]), timeout=30)),
                ["UNAUTHENTICATED", "PERMISSION_DENIED"], [], "a stranger who calls as a peer")


def an_early_refusal_passes_a_proxy(running):
    node = running.service("blueprint", [ONE_PORT])
    port, path = processes.free_port(), f"{node.directory}/haproxy.cfg"
    Path(path).write_text(
        "global\n nbthread 1\n maxconn 100\n"
        "defaults\n mode http\n timeout connect 30s\n timeout client 1h\n timeout server 1h\n"
        f"listen node\n bind 127.0.0.1:{port} proto h2\n server node {node.address} proto h2\n",
        encoding="ascii")
    proxy = running.add(processes.Server(["/usr/sbin/haproxy", "-db", "-f", path], log=f"{path}.log"))
    wait_for("the proxy", lambda: f"pid={proxy.process.pid}," in run(["ss", "-Hltnp"]).out)
    with client(f"127.0.0.1:{port}") as c:
        call = c.channel.unary_unary("/grpc.health.v1.Health/Check")
        codes = {status_of(lambda: call(bytes(4200000), timeout=30))[0] for _ in range(6)}
    check(codes == {"RESOURCE_EXHAUSTED"}, f"a request above the limit: {codes}")


main(the_http_port_serves_grpc_from_its_first_connection, a_cluster_and_its_services_have_one_port_each,
     a_port_for_peers_stays_closed_to_clients, an_early_refusal_passes_a_proxy)
