#!/usr/bin/python3
"""What only Envoy does. The cases with the mark `both_proxies` run against it too."""
import concurrent.futures
import json
import os
import re
import socket
import sys
from pathlib import Path

os.environ["DRAFT_TEST_PROXY"] = "envoy"
import lib  # noqa: E402,F401
from certificates import Authority, Files  # noqa: E402
from door import Door, Web  # noqa: E402
from e2e import check, client, dctl, dctl_ok, grpc, main, processes, run, wait_for  # noqa: E402
from proxy import ENVOY_PROGRAM  # noqa: E402
from routing import add_route  # noqa: E402
from traffic import Traffic, by_grpc, by_http  # noqa: E402


def the_guide(running):
    """Its commands run as they are printed, but for the ports."""
    text = Path(processes.SOURCE, "docs/guide/envoy.md").read_text(encoding="utf-8")
    commands = {program: line for line, program in re.findall(r"^    \$ ((\w+) .*)", text, re.M)}
    version = re.search(r"/(\d+\.\d+)\.\d+/", run([ENVOY_PROGRAM, "--version"]).out)[1]
    check(f"Envoy {version}" in text, f"it names the tested version, {version}")
    folder, port, cluster = running.directory("guide"), processes.free_port(), running.cluster(1)
    running.member("fuse", cluster, [f"--fuse.listener.port={port}"])
    running.echo(cluster)
    env = {**os.environ, "DRAFT_ENDPOINT": cluster.endpoint,
           "PATH": f"{processes.BIN}:{os.path.dirname(ENVOY_PROGRAM)}:{os.environ['PATH']}"}
    wait_for("the bootstrap file", lambda: run(["sh", "-c", commands["dctl"]], env=env, cwd=folder).code == 0)
    running.add(processes.Server(["sh", "-c", f"exec {commands['envoy']}"], folder, env, f"{folder}/log"))
    curl = commands["curl"].replace("18080", str(port))
    answer = re.search(r"\$ curl .*\n    (.*)", text)[1]
    wait_for(f"the answer {answer}", lambda: run(["sh", "-c", curl]).out.strip() == answer, 90)
    check_project(running, commands["dctl"], env["PATH"])


def check_project(running, bootstrap, path):
    """With the manual's entry for Fuse, the bootstrap file has a fixed port and the entry port is free."""
    blueprint, entry, console, fuse = processes.free_ports(4)
    folder, env = Path(running.directory("project"), "shop"), {"PATH": path}
    dctl_ok(None, "new", "shop", f"--port={blueprint}", f"--entry-port={entry}", f"--console-port={console}",
            cwd=folder.parent)
    text = Path(processes.SOURCE, "docs/reference/fuse.md").read_text(encoding="utf-8")
    printed = re.search(r"```yaml\n(  - name: fuse.*?)```", text, re.S)[1]
    printed = printed.replace("=8080", f"={entry}").replace("=18000", f"={fuse}")
    file = folder / "draft.yaml"
    made = re.sub(r"(?m)^(build|watch): .*\n", "", file.read_text())
    file.write_text(re.sub(r"(?s)  - name: fuse.*?ports: auto\n", printed, made))
    running.add(processes.Server(["sh", "-c", "exec dctl run"], str(folder), {**os.environ, **env},
                                 f"{folder}/log"))
    script = f"dctl services list | grep -q fuse && dctl proxies list && {bootstrap}"
    wait_for("the project's Fuse", lambda: run(["sh", "-c", script], env=env, cwd=folder).code == 0, 90, 0.3)
    check(re.search(rf'"port_value": *{fuse}\b', (folder / "envoy.json").read_text()), "Fuse's port is fixed")
    check("haproxy" not in run(["dctl", "proxies", "list"], env=env, cwd=folder).out, "no HAProxy runs")


def the_guides_recipe_for_production(running):
    """The test's authority stands in for `dctl machine certificate`. Paths and ports are replaced."""
    folder, (port, local) = running.directory("production"), processes.free_ports(2)
    text = Path(processes.SOURCE, "docs/guide/envoy.md").read_text(encoding="utf-8").split("## In prod")[1]
    authority = Authority(folder)
    for old, new in (("/usr/local/bin/envoy", ENVOY_PROGRAM), ("/etc/envoy/envoy", f"{folder}/edge1/envoy"),
                     ("/etc/envoy", authority.directory), ("/etc/draft/edge", authority.directory),
                     ("0.0.0.0:443", f"127.0.0.1:{port}"), ("18090", str(local))):
        text = text.replace(old, new)
    blocks = dict(re.findall(r"```(\w+)\n(.*?)```", text, re.S))
    for name in (*re.findall(r"dctl machine certificate (\w+)", text), "site"):
        authority.issue(name, "IP:127.0.0.1")
    Path(folder, "edge1").mkdir()
    Path(folder, "fuse.yaml").write_text(blocks["yaml"], encoding="utf-8")
    flags = [*Files(folder, "machine", authority, "draft-machine").flags(),
             *(f"--service.network.{key}" for key in ("tls.client_required=true", "operators=ops",
                                                      "peers=draft-machine", "operator_loopback=never"))]
    blueprint = running.add(processes.service("blueprint", flags)).spawn().listening()
    flags.append(f"--service.entrypoint=https://{blueprint.address}")
    running.add(processes.service("echo", flags)).spawn()
    running.add(processes.service("fuse", [*flags, f"--config={folder}/fuse.yaml", "--fuse.haproxy.stop",
                                           "--fuse.listener.port=0"])).spawn()
    script = f'dctl() {{ {processes.BIN}/dctl "$@" {" ".join(authority.client("ops"))}; }}\n'
    options = {"env": {"DRAFT_ENDPOINT": blueprint.address}, "cwd": folder}
    wait_for("echo's routes", lambda: "echo" in run(["sh", "-c", f"{script}dctl routes list"], **options).out,
             90, 0.3)
    done = run(["sh", "-ec", f"{script}dctl access enable\n{blocks['sh']}"], **options)
    check(done.code == 0, f"the commands of step 2: {done.err}")
    command = re.search("ExecStart=(.*)", blocks["ini"])[1].split()
    running.add(processes.Server([*command, "--concurrency", "1"], cwd=folder, log=f"{folder}/envoy.log"))
    curl = ["curl", "-s", "--cacert", authority.ca, "--json", '{"input":"hi"}',
            f"https://127.0.0.1:{port}/examples.echo.v1.EchoService/Speak"]
    wait_for("an answer through Envoy", lambda: '"output":"hi"' in run(curl).out, 90, 0.3)


def a_listener_opens_when_its_port_is_free_and_a_dead_envoy_is_missed(running):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port, cluster = taken.getsockname()[1], running.cluster(1)
        fuse = running.member("fuse", cluster, [f"--fuse.listener.port={port}"])
        file = Path(running.directory("envoy"), "envoy.json")
        file.write_text(dctl_ok(fuse.address, "proxies", "bootstrap", "envoy", "--id=edge").out)
        envoy = running.add(processes.Server(
            [ENVOY_PROGRAM, "-c", str(file), "--concurrency", "1", "--disable-hot-restart"],
            cwd=file.parent, log=f"{file}.log"))
        wait_for("its refusal", lambda: "cannot bind" in dctl(fuse.address, "proxies", "get", "edge").out, 90)
    wait_for("an answer at the port", lambda: processes.http(f"http://127.0.0.1:{port}/")[0] == 404, 90, 0.2)
    envoy.stop()
    wait_for("Fuse to miss it", lambda: "disconnected" in dctl_ok(fuse.address, "proxies", "list").out, 60)


def a_refused_route_is_quarantined(running):
    door = Door(running, edit=lambda text: text.replace("20000", "200"))  # of RE2's instructions
    door.proxy.may_refuse = True
    door.old_worker_accepts = lambda: False  # a proxy is not in sync while it lacks a route

    def quarantines():
        route = dctl_ok(door.fuse.address, "routes", "get", "guilty", "-o", "json").json()
        return route["status"]["quarantines"]
    door.add({"name": "guilty", "match": {"regex": "/a{300}"}},
             {"name": "innocent", "match": {"path": "/fine"}})
    [found] = wait_for("the quarantine", quarantines, 90)
    check("RE2 program size" in found["text"], f"dctl shows Envoy's words: {found['text'][-150:]}")
    check([door.ask(path).status for path in ("/fine", "/" + "a" * 300)] == [200, 404], "the rest is served")
    door.add({"name": "guilty", "match": {"regex": "/a+"}})
    check(door.ask("/aa").status == 200, "its next version is released")
    wait_for("no quarantine", lambda: not quarantines(), 60)


def clusters_come_and_go_under_traffic(running):
    """A route must not name a cluster before it is warm, or after it has gone."""
    door = Door(running)
    running.service("echo", [f"--service.entrypoint={door.registry}", "--service.limits.wait=0"])
    address = f"127.0.0.1:{door.port}"
    for way in (by_http, by_grpc):
        wait_for("an answer", lambda w=way: w(address)("hi") is None, 60)
    traffic = running.add(Traffic(address, threads=1, pause=0.005))
    with client(door.fuse.address) as fuse:
        for i in range(120):
            own = {"circuit_breaker": {"max_requests": 100 + i}} if i % 3 else {}
            add_route(fuse, "calls", {"grpc_match_options": {}}, priority=2, enable_http2=True, **own)
            add_route(fuse, "json", {"prefix": "/examples."}, priority=1, **own)
            traffic.wait_more(i % 2)
    door.proxy.await_sync()
    traffic.none_failed("240 changes of the routes in use")


class Judge:
    """An authorization server of gRPC, which lets those pass who say a word."""

    def __init__(self):
        def decide(request, _):  # CheckResponse: status.code, and denied_response.status.code 401
            return b"\x0a\x00" if b"sesame" in request else b"\x0a\x02\x08\x07\x12\x05\x0a\x03\x08\x91\x03"
        handler = grpc.method_handlers_generic_handler(
            "envoy.service.auth.v3.Authorization", {"Check": grpc.unary_unary_rpc_method_handler(decide)})
        self.server = grpc.server(concurrent.futures.ThreadPoolExecutor(2), [handler])
        self.target = {"host": "127.0.0.1", "port": self.server.add_insecure_port("127.0.0.1:0")}
        self.server.start()

    def remove(self):
        self.server.stop(None)


def mirrors_and_a_server_of_grpc_come_by_delta_xds(running):
    door = Door(running, edit=lambda text: text.replace('"GRPC"', '"DELTA_GRPC"'))
    mirror, judge = running.add(Web()), running.add(Judge())
    door.add({"name": "copied", "mirror": mirror.target},
             {"name": "guarded", "match": {"path": "/in"},
              "external_auth": {**judge.target, "grpc": True, "timeout": "60s"}})
    check(door.proxy.describe()["protocol"] == "Delta", "Envoy speaks Delta xDS")
    check(door.ask("/a?b").headers["x-web"] == door.web.address, "the target answers")
    wait_for("the copy", lambda: "/a?b" in mirror.paths, 60)
    check([door.ask("/in", headers={"authorization": word}).status for word in ("sesame", "barley")]
          == [200, 401], "the server decides")
    door.add({"name": "copied", "targets": [mirror.target]}, {"name": "guarded", "match": {"path": "/in"}})
    check((door.ask("/").headers["x-web"], door.ask("/in").status) == (mirror.address, 200), "both change")


CONNECT = """import os, socket, sys
wire = socket.create_connection(("127.0.0.1", int(sys.argv[1])))
os.dup2(wire.fileno(), 1)
os.execv(sys.argv[2], sys.argv[2:])"""


def the_access_log_goes_to_a_file_or_a_socket(running):
    """Standard output is a socket under systemd."""
    file, second = Path(running.directory("log"), "access.log"), processes.free_port()
    with socket.create_server(("127.0.0.1", 0)) as journal:
        door = Door(running, "--fuse.listener.access_log=-",
                    f"--fuse.listeners.second=http://127.0.0.1:{second}?access_log={file}",
                    launcher=[sys.executable, "-c", CONNECT, str(journal.getsockname()[1])])
        door.add({"name": "plain", "rewrite": {"path": "/x"}})
        door.ask('/a"b?secret=1')
        with journal.accept()[0] as wire:
            wire.settimeout(60)
            line = next(json.loads(text) for text in wire.makefile() if '"plain"' in text)
    check({"route": "plain", "path": '/a"b', "host": "a.test", "method": "GET", "status": 200,
           "client": "127.0.0.1", "instance": door.web.address}.items() <= line.items(), str(line))
    processes.http(f"http://127.0.0.1:{second}/b", seconds=60)
    wait_for("the line in the file", lambda: '"/b"' in file.read_text(), 60)


main(the_guide, the_guides_recipe_for_production,
     a_listener_opens_when_its_port_is_free_and_a_dead_envoy_is_missed,
     a_refused_route_is_quarantined, clusters_come_and_go_under_traffic,
     mirrors_and_a_server_of_grpc_come_by_delta_xds, the_access_log_goes_to_a_file_or_a_socket)
