#!/usr/bin/python3
"""Envoy at the edge: clients that do not read, long responses, and large bodies."""
import os
import re
import socket
import socketserver
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from http.client import HTTPConnection
from pathlib import Path

os.environ["DRAFT_TEST_PROXY"] = "envoy"
import lib  # noqa: E402,F401
from door import Door  # noqa: E402
from e2e import check, grpc, main, processes, wait_for  # noqa: E402
from http2 import RESET, Http2  # noqa: E402
from probed import register  # noqa: E402

CHUNK = bytes(1 << 16)


class Files:
    """Serves /endless, and /drip, whose body waits for `go`. `sent` counts the chunks of each download."""

    def __init__(self):
        self.sent, self.go = sent, go = {}, threading.Event()

        class Handler(socketserver.StreamRequestHandler):
            def handle(self):
                path = self.rfile.readline().split()[1]
                while self.rfile.readline().strip():
                    pass
                self.wfile.write(b"HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n")
                while path == b"/endless":
                    self.wfile.write(CHUNK)
                    sent[self] = sent.get(self, 0) + 1
                go.wait()
                self.wfile.write(b"the end")

        self.server = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler, False)
        self.server.daemon_threads, self.server.request_queue_size = True, 256
        self.server.handle_error = lambda *_: None  # the clients go away
        self.server.server_bind()
        self.server.server_activate()
        self.target = {"host": "127.0.0.1", "port": self.server.server_address[1]}
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def remove(self):
        self.server.shutdown()
        self.server.server_close()


def await_standstill(sent, streams):
    """Waits until so many streams have begun, and none has moved between two polls."""
    before = {}

    def stands_still():
        now = dict(sent)
        same = now == before and len(now) == streams
        before.update(now)
        return same
    wait_for(f"{streams} streams at a standstill", stands_still, 120, 0.7)


def measure_mib(door):
    status = Path(f"/proc/{door.proxy.envoy.process.pid}/status").read_text(encoding="ascii")
    return int(re.search(r"RssAnon:\s*(\d+)", status)[1]) / 1024


def twenty_unread_downloads_cost_little(running):
    door, files = Door(running), running.add(Files())
    door.add({"name": "files", "targets": [files.target]})
    before, connection = measure_mib(door), running.add(Http2(door.port))
    for _ in range(20):
        connection.begin(path="/endless")
    await_standstill(files.sent, 20)
    grown = measure_mib(door) - before
    check(grown < 30, f"by HTTP/2 they cost {grown:.0f} MiB")
    before = measure_mib(door)
    with ExitStack() as stack:
        for _ in range(20):
            wire = stack.enter_context(socket.create_connection(("127.0.0.1", door.port), 60))
            wire.sendall(b"GET /endless HTTP/1.1\r\nhost: a.test\r\n\r\n")
        await_standstill(files.sent, 40)
        grown = measure_mib(door) - before
    check(grown < 30, f"by HTTP/1.1 they cost {grown:.0f} MiB")


def a_full_heap_ends_unread_downloads(running):
    door, files = Door(running, options=["--max-heap", "64MiB"]), running.add(Files())
    door.add({"name": "files", "match": {"path": "/endless"}, "targets": [files.target]}, {"name": "page"})
    connection = running.add(Http2(door.port))
    for _ in range(100):
        connection.begin(path="/endless")
    wait_for("a reset", lambda: connection.receive()[1] == RESET, 120, 0)
    wait_for("an answer to another client", lambda: door.ask("/").status == 200, 60)


class Feeds:
    """A gRPC server whose Feed sends for ever, and whose Sink never reads."""

    def __init__(self):
        self.sent, self.over = {}, threading.Event()

        def feed(name, _):
            while True:
                self.sent[name] = self.sent.get(name, 0) + 1
                yield CHUNK
        handlers = {"Feed": grpc.unary_stream_rpc_method_handler(feed),
                    "Sink": grpc.stream_unary_rpc_method_handler(lambda *_: self.over.wait() and b""),
                    "Echo": grpc.unary_unary_rpc_method_handler(lambda request, _: request)}
        self.server = grpc.server(ThreadPoolExecutor(32),
                                  [grpc.method_handlers_generic_handler("t.T", handlers)])
        self.target = {"host": "127.0.0.1", "port": self.server.add_insecure_port("127.0.0.1:0")}
        self.server.start()

    def remove(self):
        self.over.set()
        self.server.stop(None)


def unread_streams_hold_up_no_other_call(running):
    door, feeds = Door(running), running.add(Feeds())
    door.add({"name": "calls", "targets": [feeds.target], "enable_http2": True})

    def upload(name):
        while True:
            feeds.sent[name] = feeds.sent.get(name, 0) + 1
            yield CHUNK
    with grpc.insecure_channel(f"127.0.0.1:{door.port}", [("grpc.http2.bdp_probe", 0)]) as channel:
        calls = [channel.unary_stream("/t.T/Feed")(bytes([i])) for i in range(6)]
        calls += [channel.stream_unary("/t.T/Sink").future(upload(i)) for i in range(6)]
        await_standstill(feeds.sent, len(calls))
        check(channel.unary_unary("/t.T/Echo")(CHUNK * 8, timeout=30) == CHUNK * 8,
              "a call passes six unread streams in each direction, on the same connections")


def an_attempt_timeout_ends_when_the_response_begins(running):
    door, files = Door(running), running.add(Files())
    door.add({"name": "drip", "match": {"path": "/drip"}, "targets": [files.target], "attempt_timeout": "1s"},
             {"name": "page", "attempt_timeout": "1.5s"})

    def begin():
        connection = HTTPConnection("127.0.0.1", door.port, timeout=60)
        connection.request("GET", "/drip")
        response = connection.getresponse()
        return response.status == 200 and response
    response = wait_for("a response that begins in time", begin, 60)
    check(door.ask("/?hang").status == 504 and len(door.web.paths) <= 1, "a silent target is not asked again")
    files.go.set()
    check(response.read() == b"the end", "the response has outlasted its timeout")


def a_body_beyond_the_buffers_goes_to_a_living_instance(running):
    door = Door(running)
    for address in (door.web.address, processes.held_address()):
        register(door.registry, "web", "--http", address)
    door.add({"name": "web", "targets": [{"service": "web"}], "attempt_timeout": "60s",
              "retry": {"codes": [500], "retries": 3, "all_methods": True}})
    got = [door.ask("/", "POST", body=CHUNK * 15).status for _ in range(4)]
    check(got == [200] * 4, f"uploads of 960 KiB pass a dead instance: {got}")
    door.web.paths.clear()
    check(door.ask("/?status=500", "POST", body=CHUNK * 15).status == 500 and len(door.web.paths) > 1,
          "Envoy keeps such a body for a retry")


main(twenty_unread_downloads_cost_little, a_full_heap_ends_unread_downloads,
     unread_streams_hold_up_no_other_call, an_attempt_timeout_ends_when_the_response_begins,
     a_body_beyond_the_buffers_goes_to_a_living_instance)
