#!/usr/bin/python3
"""What a real proxy does to requests, and that `dctl routes explain` says the same: paths, hosts,
forwarding headers, certificates, timeouts, retries, and connections while routes change."""
import json
import os
import signal
import socket
import socketserver
import ssl
import struct
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import lib  # noqa: F401
import processes
from application import Application, ask
from certificates import Authority
from e2e import check, dctl, dctl_ok, main, wait_for
from http2 import END_HEADERS, END_STREAM, HEADERS, SETTINGS
from processes import free_port, http
from proxy import FUSE_FLAGS, Proxy, both_proxies, differs, listens_alone
from routing import add_route
from traffic import Traffic, by_grpc, by_http


class Door:
    def __init__(self, running, flags=(), behave=None):
        self.cluster, self.port = running.cluster(1), free_port()
        self.fuse = running.member("fuse", self.cluster, [
            *FUSE_FLAGS, f"--fuse.listener.port={self.port}", *flags])
        Proxy(running, self.fuse)
        self.app = running.add(Application(behave))
        self.marks = 0

    def add(self, name, match, **fields):
        add_route(self.fuse, name, match, self.app.targets, **fields)

    def settle(self):
        """The proxy has a new configuration, with all routes so far."""
        self.marks += 1
        self.add("mark", {"host": "mark.test", "path": f"/{self.marks}"})
        wait_for("the routes in the proxy",
                 lambda: ask(self.port, f"/{self.marks}", headers={"host": "mark.test"})[0] == 200)
        wait_for("the new worker to listen alone", lambda: listens_alone(self.port))

    def explain(self, url, *words):
        return dctl(self.fuse.address, "routes", "explain", *words, url, "-o", "json").json()


@both_proxies
def dot_segments_are_refused_and_a_final_dot_of_the_host_is_ignored(running):
    door = Door(running)
    door.add("public", {"host": "shop.test", "prefix": "/public/"})
    door.add("files", {"host": "shop.test", "prefix": "/files"}, prefix_rewrite="/static/")
    door.settle()
    refused = ["/public/../private", "/public/%2e%2E/private", "/public/.%2e%2fprivate", "/public/..",
               "/public/x%2f..%5cy", "/public/..\\private", "/public/..;x/private", "/public/./x",
               "/public/..?q", "/files../private", "/files%2e%2e"]
    served = ["/public/...", "/public/..x/y..", "/public/.well-known/a.b", "/public/x?to=/../y", "/files.txt"]
    for path in refused + served:
        status = ask(door.port, path, headers={"host": "shop.test"})[0]
        said = door.explain(f"http://shop.test{path}")
        check((status, bool(said.get("refusal")), bool(said.get("winner"))) ==
              ((400, True, False) if path in refused else (200, False, True)), f"{path}: {status}")
    for host, status in (("shop.test.", 200), ("SHOP.test.:80", 200), ("shop.test..", 404)):
        check(ask(door.port, "/public/", headers={"host": host})[0] == status and
              bool(door.explain(f"http://{host}/public/")["winner"]) == (status == 200), f"{host}: {status}")


@both_proxies
def each_name_gets_its_certificate_and_only_trusted_proxies_speak_for_others(running):
    authority, secure = Authority(running.directory("door")), free_port()
    door = Door(running, [*(f"--fuse.secrets.{n}={','.join(authority.issue(n + '.test'))}" for n in "ab"),
                          f"--fuse.listeners.tls=https://127.0.0.1:{secure}?secret=a&secret=b",
                          "--fuse.listener.trusted_proxies=127.0.1.0/24,::1"])
    door.add("app", {})
    door.add("timed", {"prefix": "/timed"}, timeout={"seconds": 30})
    door.settle()
    context = ssl.create_default_context(cafile=authority.ca)
    for name in ("a.test", "b.test"):
        with context.wrap_socket(socket.create_connection(("127.0.0.1", secure), 30), server_hostname=name):
            check(True, f"{name} gets its certificate")
    context.check_hostname = False
    claims = {"x-forwarded-proto": "wss", "x-forwarded-host": "other", "forwarded": "for=a",
              "x-real-ip": "10.0.0.1", "script_name": "/public"}
    for listener, source, sent, expected in (
            ("default", "127.0.0.1", claims, {"x-forwarded-proto": "http", "x-forwarded-host": "a.test"}),
            ("tls", "127.0.1.9", claims, {"x-forwarded-proto": "https", "x-forwarded-host": "a.test"}),
            ("default", "127.0.1.9", claims, {k: v for k, v in claims.items() if k != "script_name"}),
            ("default", "127.0.1.9", {}, {"x-forwarded-proto": "http", "x-forwarded-host": "a.test"})):
        for path in ("/", "/timed"):
            port, tls = (secure, context) if listener == "tls" else (door.port, None)
            got = ask(port, path, headers={"host": "a.test", "x-forwarded-for": "10.0.0.2", **sent},
                      tls=tls, source=source)[1]["headers"]
            check({name: got[name] for name in claims if name in got} == expected and
                  got["x-forwarded-for"].replace(" ", "") == f"10.0.0.2,{source}",
                  f"{path} from {source} at {listener}: {got}")
        said = door.explain("http://a.test/", "--listener", listener, "--client", source,
                            *(f"--header={name}: {value}" for name, value in sent.items()))
        check({h["name"]: h["value"] for h in said["forwarding_headers"]} == expected, "explain agrees")


@both_proxies
def a_timeout_ends_all_attempts_and_side_effects_are_not_repeated(running):
    def behave(request):
        if request.path.endswith("/slow"):
            threading.Event().wait(0.4)
        if request.headers.get("upgrade"):
            return 426
        return 500 if request.path.endswith(("/slow", "/fail")) else 200
    door = Door(running, behave=behave)
    retry = {"on": ["SERVER_ERROR"], "retries": 2}
    door.add("careful", {"prefix": "/careful/"}, retry=retry)
    door.add("all", {"prefix": "/all/"}, retry={**retry, "all_methods": True}, timeout={"seconds": 30})
    door.add("timed", {"regex": "/timed/.*"}, retry={**retry, "retries": 10}, timeout={"seconds": 1})
    door.add("moved", {"prefix": "/old/"}, prefix_rewrite="/old/new/", timeout={"seconds": 30}, retry=retry)
    add_route(door.fuse, "calls", {"grpc_match_options": {}}, enable_http2=True, priority=1,
              timeout={"seconds": 30})
    door.settle()
    began = time.monotonic()
    slow = [f"/timed/{i}/slow" for i in range(8)]
    with ThreadPoolExecutor(len(slow)) as pool:
        check({status for status, _ in pool.map(lambda path: ask(door.port, path), slow)} == {504},
              "the timeout ends the request, not the last retry")
    upgrade = ask(door.port, "/all/x", headers={"connection": "upgrade", "upgrade": "other/1"})
    check((upgrade[0], upgrade[1]["headers"].get("upgrade"))
          == differs(haproxy=(426, "other/1"), envoy=(200, None)), "an upgrade passes both times")
    for method, path, runs in (("GET", "/careful/fail", 3), ("POST", "/careful/fail", 1),
                               ("POST", "/all/fail", 3)):
        status = ask(door.port, path, method, body="{}" if method == "POST" else None)[0]
        check((status, door.app.requests.count((method, path))) == (500, runs),
              f"{method} {path} runs {runs} times")
        check(("side effects" in door.explain(path, method)["retries"]) == (runs == 1), "explain agrees")
    check(ask(door.port, "/old/x")[1]["path"] == "/old/new/x", "a route with a timeout rewrites once")
    check_that_a_target_may_close_idle_connections(door)
    running.echo(door.cluster)
    wait_for("a gRPC call by a route with a timeout", lambda: by_grpc(f"127.0.0.1:{door.port}")("hi") is None)
    processes.pause(max(0, began + 4 - time.monotonic()))  # time for ten attempts; three fit into the timeout
    attempts = max(door.app.requests.count(("GET", path)) for path in slow)
    check(attempts <= 7, f"the timeout ends the attempts, after {attempts}")


class Closing(socketserver.StreamRequestHandler):
    """A target that closes its connection just as the second request comes, by either protocol."""
    ACK, GOAWAY, STATUS_200 = 1, 7, b"\x88"

    def handle(self):
        line = self.rfile.readline()
        while self.rfile.readline().strip():
            pass
        if line.startswith(b"PRI"):
            self.serve_http2()
        elif line:
            self.wfile.write(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n")
            self.rfile.peek(1)
            self.server.closed.set()

    def serve_http2(self):
        def send(kind, flags, stream, payload=b""):
            self.wfile.write(struct.pack("!xHBBI", len(payload), kind, flags, stream) + payload)
        self.rfile.read(len("SM\r\n\r\n"))
        send(SETTINGS, 0, 0)
        while head := self.rfile.read(9):
            size, kind, flags, stream = struct.unpack("!xHBBI", head)
            self.rfile.read(size)
            if (kind, flags) == (SETTINGS, 0):
                send(SETTINGS, self.ACK, 0)
            elif (kind, stream) == (HEADERS, 1):
                send(HEADERS, END_HEADERS | END_STREAM, 1, self.STATUS_200)
            elif kind == HEADERS:
                send(self.GOAWAY, 0, 0, struct.pack("!II", 1, 0))


def check_that_a_target_may_close_idle_connections(door):
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Closing) as server:
        server.daemon_threads, server.closed = True, threading.Event()
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        targets = [{"host": "127.0.0.1", "port": server.server_address[1]}]
        add_route(door.fuse, "idle1", {"path": "/idle1"}, targets)
        add_route(door.fuse, "idle2", {"path": "/idle2"}, targets, enable_http2=True)
        door.settle()
        seen = [ask(door.port, "/idle2", "POST")[0] for _ in range(3)]
        check(seen == [200] * 3, f"GOAWAY fails no new client: {seen}")
        check(ask(door.port, "/idle1", "POST")[0] == 200, "a connection of HTTP/1.1 is idle")
        if differs(haproxy=False, envoy=True):
            wait_for("Envoy to close it first", server.closed.is_set)
        check(ask(door.port, "/idle1", "POST")[0] == 200, "a new client gets another")
        server.shutdown()


class Held:
    """A request that the application answers when it is told to."""
    release = threading.Event()

    def __init__(self, door, path):
        self.status = None
        self.thread = threading.Thread(target=lambda: setattr(self, "status",
                                                              ask(door.port, path, seconds=240)[0]),
                                       daemon=True)
        self.thread.start()
        wait_for("the request at the application", lambda: ("GET", path) in door.app.requests)

    @classmethod
    def behave(cls, request):
        if request.path.startswith("/hold"):
            cls.release.wait()

    def end(self):
        self.thread.join(60)
        return self.status


def connections_outlive_reloads_and_a_file_is_one_reload(running):
    Held.release.clear()
    door = Door(running, behave=Held.behave)
    door.add("app", {"prefix": "/hold"})
    running.echo(door.cluster, ["--service.limits.wait=0"])
    for name, match in (("json", {"prefix": "/examples."}), ("calls", {"grpc_match_options": {}})):
        add_route(door.fuse, name, match, enable_http2=name == "calls", priority=1 + (name == "calls"),
                  timeout={"seconds": 30})
    door.settle()
    for way in (by_grpc, by_http):
        wait_for("the instance", lambda w=way: w(f"127.0.0.1:{door.port}")("hi") is None)
    held = Held(door, "/hold")
    traffic = running.add(Traffic(f"127.0.0.1:{door.port}", threads=1, pause=0.02))
    for _ in range(22):
        door.settle()
    traffic.none_failed("reloads under requests that pass HAProxy twice")
    before = door.fuse.metric("fuse_haproxy_reloads_total")
    file = Path(door.fuse.directory, "routes.json")
    file.write_text(json.dumps([{"name": f"r{i}", "match": {"path": f"/r{i}"}, "targets": door.app.targets}
                                for i in range(200)]))
    dctl_ok(door.fuse.address, "routes", "add", "-f", str(file))
    wait_for("the last route", lambda: ask(door.port, "/r199")[0] == 200)
    check(door.fuse.metric("fuse_haproxy_reloads_total") <= before + 2,  # the last mark may count late
          "200 routes of a file share a reload")
    Held.release.set()
    check(held.end() == 200, "a request outlives 23 reloads")


def of_too_many_old_workers_the_oldest_ends(running):
    Held.release.clear()
    door = Door(running, ["--fuse.haproxy.max_old_workers=1"], Held.behave)
    door.add("app", {"prefix": "/hold"})
    door.settle()
    first = Held(door, "/hold1")
    door.settle()
    second = Held(door, "/hold2")
    door.settle()
    check(first.end() == 0 and door.fuse.metric("fuse_haproxy_workers_ended_total") >= 1,
          "it is cut, and counted")
    Held.release.set()
    check(second.end() == 200, "the younger one serves on")


def readyz_names_what_fuse_cannot_do(running):
    def says(status, text):
        wait_for(f"{status} with '{text}'",
                 lambda: (a := http(fuse.url("/readyz")))[0] == status and text in a[2].decode(), 60)
    cluster = running.cluster(1)
    with socket.create_server(("127.0.0.1", free_port())) as taken:
        fuse = running.add(processes.service("fuse", [
            f"--service.entrypoint=http://{cluster.endpoint}", "--fuse.haproxy.enabled=true",
            "--fuse.haproxy.stop=true", f"--fuse.listener.port={taken.getsockname()[1]}"]))
        fuse.spawn().listening()
        says(503, "HAProxy does not run")
    says(200, "")
    master = int(Path(fuse.data, "haproxy/haproxy.pid").read_text().split()[0])
    os.kill(master, signal.SIGSTOP)
    try:
        cluster.stop()
        says(503, "HAProxy runs but does not answer")
    finally:
        os.kill(master, signal.SIGCONT)
    says(200, "Blueprint does not answer")


if __name__ == "__main__":
    main(dot_segments_are_refused_and_a_final_dot_of_the_host_is_ignored,
         each_name_gets_its_certificate_and_only_trusted_proxies_speak_for_others,
         a_timeout_ends_all_attempts_and_side_effects_are_not_repeated,
         connections_outlive_reloads_and_a_file_is_one_reload,
         of_too_many_old_workers_the_oldest_ends,
         readyz_names_what_fuse_cannot_do)
