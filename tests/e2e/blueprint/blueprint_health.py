#!/usr/bin/python3
"""Programs that know nothing of Draft: dctl services register, unary JSON calls, and Blueprint's probes."""
import base64
import contextlib
import json
import os
import secrets
import signal
import socket
import sys
from concurrent import futures
from pathlib import Path

import lib  # noqa: F401
import grpc
from e2e import ALL, Client, check, client, dctl, dctl_ok, main, processes, sd_pb, wait_for
from probed import FAST, Page, listed, register, until
from processes import free_port, http
from registered import initialize
from resolver import Dig, with_dns

DCTL = os.path.join(os.environ["DRAFT_BIN"], "dctl")


class GrpcHealth:
    """Serves the standard health call. Only the service "shop" follows `serving`."""

    def __init__(self):
        self.serving = True
        self.server = grpc.server(futures.ThreadPoolExecutor(2))
        self.server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler(
            "grpc.health.v1.Health", {"Check": grpc.unary_unary_rpc_method_handler(
                lambda request, _: b"\x08\x01" if self.serving or b"shop" not in request else b"\x08\x02")})])
        self.address = f"127.0.0.1:{self.server.add_insecure_port('127.0.0.1:0')}"
        self.server.start()

    def remove(self):
        self.server.stop(0)


def each_probe_takes_an_instance_out_and_brings_it_back(running):
    node, port = with_dns(running, "--blueprint.registry.ttl=1s")
    at = node.address
    page, silent, health = running.add(Page()), running.add(Page()), running.add(GrpcHealth())
    with socket.socket() as plain:
        plain.bind(("127.0.0.1", 0))
        pid = register(at, "page", "--http", page.address, "--check", "http:/healthz?a=1", *FAST)
        silent.status = 0
        register(at, "silent", "--http", silent.address, "--check", "http:/", *FAST[:3], "100ms")
        register(at, "rpc", "--grpc", health.address, "--check", "grpc:shop", *FAST)
        register(at, "plain", "--http", f"127.0.0.1:{plain.getsockname()[1]}", "--check", "tcp", *FAST)
        check(Dig(port, "page.draft").data == ["127.0.0.1"], "DNS has a new instance")
        page.status, health.serving = 302, False
        for name, reason in (("page", "status 302"), ("silent", "probe http:/ by"), ("rpc", "not serving"),
                             ("plain", "refused")):
            until(at, name, "unhealthy", reason)
        check(Dig(port, "page.draft").data == [], "and not one that fails")
        check(set(page.paths) == {"/healthz?a=1"}, "a redirect is not followed")
        check(set(page.vias) == {"1.1 draft-probe"}, "a probe does not pass for a local caller")
        check("still unhealthy: probe" in dctl_ok(at, "services", "health", pid, "healthy").out,
              "an operator does not overrule a probe")
        page.status, health.serving = 204, True
        plain.listen(100)
        for name in ("page", "rpc", "plain"):
            until(at, name, "healthy")
    check(Dig(port, "page.draft").data == ["127.0.0.1"], "it is back, long after the time to live")
    check("is unhealthy: new disk" in dctl_ok(at, "services", "health", pid, "unhealthy", "--reason",
                                              "new disk").out,
          "an operator takes it out")
    again = register(at, "page", "--http", page.address)
    check([p["pid"] for p in listed(at, "page")] == [again],
          "the same address again replaces the registration")
    dctl_ok(at, "services", "remove", "page")
    check(listed(at, "page") == [] and dctl(at, "services", "remove", "page").code == 3, "it is removed")
    register(at, "hangs", "--http", silent.address, "--check", "http:/hangs", *FAST)
    wait_for("a probe that hangs", lambda: "/hangs" in silent.paths)
    check(node.stop() == 0, "the node stops while a probe is under way")


def call(node, method, body, token=None):
    headers = {"content-type": "application/json", **({"authorization": f"Bearer {token}"} if token else {})}
    answer = http(node.url(f"/{Client.SD}/{method}"), json.dumps(body).encode(), headers)
    return answer[0], json.loads(answer[2])


def a_program_joins_by_json(running):
    node = running.service("blueprint", ["--blueprint.registry.ttl=10m"])
    register(node.address, "first", "--http", "127.0.0.1:1")
    me = call(node, "Initialize", {"name": "web", "nonce": secrets.token_hex(16)})[1]["processIdentity"]

    def report(token=me["token"]["jwt"], **entries):
        return call(node, "Report", {
            "pid": me["pid"], "token": token, "runningState": "PROCESS_RUNNING",
            "healthState": "PROCESS_HEALTHY",
            "metadata": [{"key": f"draft.{key}", "value": value} for key, value in entries.items()]})

    status, answer = report(http_address="127.0.0.1:3000")
    check(status == 200 and answer["intervalMs"] == 5000 and not answer.get("warning"),
          "a report is answered")
    until(node.address, "web", "healthy")
    check(report(token="x")[0] == 401, "not without its token")
    for entries, word in (({"check": "ping"}, "draft.check"), ({"check": "grpc"}, "advertise_address"),
                          ({"check": "tcp", "check.interval": "1ms"}, "draft.check.interval")):
        status, answer = report(http_address="127.0.0.1:3000", **entries)
        check(status == 400 and word in answer["message"], f"{entries} is refused with {word}")
    page = running.add(Page())
    answer = report(http_address=page.address, check="http:/", tls_name="web")[1]
    check("TLS" in answer["warning"], "a check that is ignored is said to be")
    check(call(node, "Finalize", {"pid": me["pid"]}, me["token"]["jwt"])[0] == 200, "it leaves")
    check(report()[0] == 404, "and must then begin again")


def only_an_operator_registers_for_good(running):
    node = running.service("blueprint", ["--service.network.operator_loopback=never"])
    done = dctl(node.address, "services", "register", "web", "--http", "127.0.0.1:1")
    check(done.code == 1 and "operator" in done.err, "refused")
    check(listed(node.address, "web") == [], "and nothing is left")


def a_loopback_address_is_probed_by_one_node(running):
    cluster = running.cluster(3)
    page = running.add(Page())
    echo = running.echo(cluster, ["--service.check.probe=grpc", "--service.check.interval=1s",
                                  "--service.check.timeout=30s"])
    wait_for("a probe of a service of the chassis", lambda: any(
        n.metric('blueprint_health_probes_total{result="success"}') for n in cluster.living()), 90)
    echo.stop()
    first = cluster.followers()[0]
    register(first.address, "page", "--http", page.address, "--check", "http:/", *FAST)
    wait_for("the node that got the report probes a loopback address", lambda: [
        n for n in cluster.living() if n.metric("blueprint_health_instances")] == [first] and page.paths)
    page.status = 500
    until(cluster.endpoint, "page", "unhealthy", "status 500")


def processes_that_hang_do_not_delay_other_probes(running):
    node, page = running.service("blueprint", ["--blueprint.registry.ttl=1h"]), running.add(Page())
    register(node.address, "page", "--http", page.address, "--check", "http:/", *FAST)
    with socket.socket() as mute, contextlib.ExitStack() as held:
        mute.bind(("127.0.0.1", 0))
        metadata = {"draft.http_address": f"127.0.0.1:{mute.getsockname()[1]}", "draft.check": "http:/",
                    "draft.check.interval": "2s", "draft.check.timeout": "60s"}
        c = held.enter_context(client(node.address))
        for me in [initialize(c, "mute") for _ in range(256)]:
            c.unary(f"{c.SD}/Report", sd_pb.ClientDetails(
                pid=me.pid, token=me.token.jwt, running_state=3, health_state=1, process_kind=1,
                metadata=[sd_pb.Metadata(key=k, value=v) for k, v in metadata.items()]),
                sd_pb.ClusterDetails, 60)
        wait_for("256 that fail", lambda: [p["health"] for p in listed(node.address, "mute") or ()]
                 == ["unhealthy"] * 256, 120, 1)
        mute.listen(512)
        mute.settimeout(120)
        for _ in range(256):
            held.enter_context(mute.accept()[0])
        before = len(page.paths)
        wait_for("probes of the page", lambda: len(page.paths) >= before + 2, 50)
        check(True, "a page is probed while 256 probes hang")


SERVER = """
import http.server, os, pathlib, signal, subprocess, sys
pathlib.Path("pid").write_text(str(os.getpid()))
def stop(*_):
    subprocess.run(sys.argv[2:], stdout=open("registered", "w"))
    sys.exit(7)
signal.signal(signal.SIGTERM, stop)
http.server.HTTPServer(("127.0.0.1", int(sys.argv[1])), http.server.SimpleHTTPRequestHandler).serve_forever()
"""


def a_command_is_registered_while_it_runs(running):
    cluster = running.cluster(1)
    at, entry, port = cluster.endpoint, free_port(), free_port()
    running.member("fuse", cluster, ["--fuse.haproxy.enabled=true", "--fuse.haproxy.stop=true",
                                     f"--fuse.listener.port={entry}"])
    until(at, "fuse", "healthy")
    folder = running.directory("site")
    Path(folder, "a.txt").write_text("hello")
    words = ["services", "register", "web", "--http", f"127.0.0.1:{port}", "--check", "http:/a.txt",
             "--timeout", "30s"]
    for more, code, text in ((["--route-prefix", "app", "--", "true"], 1, "match."),
                             (["--", "no-such"], 1, "no-such"),
                             (["--check", "grpc", "--", "true"], 2, "--grpc"),
                             (["--", "sh", "-c", "exit 9"], 9, "")):
        done = dctl(None, "--endpoint", at, *words, *more)
        check(done.code != 0 and text in done.err and (code == 1 or done.code == code) and listed(at, "web")
              == [],
              f"{more}: {done.code} {done.err.strip()}")
    web = running.add(processes.Server(
        [DCTL, "--endpoint", at, *words, "--route-prefix", "/app/", "--route-rewrite", "/", "--",
         sys.executable, "-uc", SERVER, str(port), DCTL, "--endpoint", at, "services", "list", "--name=web",
         "-ojson"],
        cwd=folder))
    wait_for("an answer by the route", lambda: http(f"http://127.0.0.1:{entry}/app/a.txt")[0] == 200, 90)
    first = listed(at, "web")[0]["pid"]
    dctl_ok(at, "services", "remove", first)
    wait_for("a new registration", lambda: [p["state"] for p in listed(at, "web") or ()] == ["running"])
    os.kill(int(Path(folder, "pid").read_text()), signal.SIGSTOP)  # as if it had read from the terminal
    os.kill(web.pid, signal.SIGTERM)
    wait_for("its end", lambda: not web.alive(), 90)
    check(web.stop() == 7 and Path(folder, "registered").read_text().strip() == "[]",
          "it leaves before the program gets SIGTERM")


def a_worker_gets_a_token(running):
    node, folder = running.service("blueprint"), running.directory("worker")
    worker = running.add(processes.Server(
        [DCTL, "--endpoint", node.address, "services", "register", "worker", "--", "sh", "-c",
         'echo "$DRAFT_TOKEN_FILE" >path; mv path done; exec sleep 1000'], cwd=folder))
    wait_for("its start", Path(folder, "done").exists, 90)
    file = Path(Path(folder, "done").read_text().strip())
    for _ in range(2):
        until(node.address, "worker", "healthy")
        pid = listed(node.address, "worker")[0]["pid"]
        wait_for("the file has the token of this registration",
                 lambda: pid in base64.urlsafe_b64decode((file.read_text() + ".").split(".")[1] + "==")
                 .decode(), 90)
        dctl_ok(node.address, "services", "remove", pid)
    os.kill(worker.pid, signal.SIGTERM)
    wait_for("its end", lambda: not worker.alive(), 90)
    worker.stop()


def a_command_that_hangs_is_stopped(running):
    node, page = running.service("blueprint"), running.add(Page())
    page.status, folder = 0, running.directory("hangs")
    web = running.add(processes.Server(
        [DCTL, "--endpoint", node.address, "services", "register", "web", "--http", page.address,
         "--check", "http:/", "--check-timeout", "1m", "--check-interval", "5m", "--timeout", "30s", "--",
         "sh", "-c", "trap 'exit 7' TERM; touch trapped; while :; do kill -STOP $$; done"], cwd=folder))
    wait_for("a probe", lambda: page.paths and Path(folder, "trapped").exists(), 90)
    check(web.stop(seconds=50) == 7, "SIGTERM passes a probe that hangs, and reaches a stopped program")


def a_project_registers_a_service(running):
    node, port = running.service("blueprint"), free_port()
    folder = running.directory("project")
    Path(folder, "draft.yaml").write_text(f"""
name: p
endpoint: {node.address}
services:
  - name: web
    command: {sys.executable} -m http.server --bind 127.0.0.1 {port}
    register: {{http: "127.0.0.1:{port}", check: "http:/", check_interval: 1m}}
""")
    project = running.add(processes.Server([DCTL, "run"], cwd=folder))
    until(node.address, "web", "healthy")
    project.stop()
    wait_for("it has left", lambda: all(p["state"] != "running" for p in listed(node.address, "web")), 60)


main(each_probe_takes_an_instance_out_and_brings_it_back, a_program_joins_by_json,
     only_an_operator_registers_for_good, a_loopback_address_is_probed_by_one_node,
     a_command_is_registered_while_it_runs, a_worker_gets_a_token, a_command_that_hangs_is_stopped,
     a_project_registers_a_service, *[processes_that_hang_do_not_delay_other_probes] * ALL)
