#!/usr/bin/python3
"""Routes that allow only some addresses, or bodies up to a size."""
import json
import socket
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import lib  # noqa: F401
from application import Application
from door import Door
from e2e import check, dctl, dctl_ok, main
from http2 import DATA, END_STREAM, Http2
from proxy import both_proxies, differs

UPGRADE = differs(haproxy="echo", envoy="websocket")


class Sink:
    """Notes the size of each body that has arrived whole."""

    def __init__(self):
        self.sizes = sizes = []

        class Handler(BaseHTTPRequestHandler):
            protocol_version, wbufsize = "HTTP/1.1", -1

            def do_GET(self):
                self.close_connection = True
                self.connection.sendall(b"HTTP/1.1 101 OK\r\nconnection: upgrade\r\nupgrade: %s\r\n\r\n"
                                        % UPGRADE.encode())
                while data := self.rfile.read1(1000):
                    self.connection.sendall(data)

            def do_POST(self):
                size = len(self.rfile.read(int(self.headers.get("content-length", 0))))
                while self.headers["transfer-encoding"]:
                    chunk = int(self.rfile.readline(), 16)  # fails if the body is cut off
                    size += len(self.rfile.read(chunk + 2)) - 2
                    if chunk == 0:
                        break
                sizes.append(size)
                self.send_response_only(200)
                self.send_header("content-length", 5)
                self.end_headers()
                self.wfile.write(b"taken")

        self.server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.handle_error = lambda *_: None
        self.targets = [{"host": "127.0.0.1", "port": self.server.server_port}]
        threading.Thread(target=self.server.serve_forever, args=(0.05,), daemon=True).start()

    def remove(self):
        self.server.shutdown()
        self.server.server_close()


def post(port, path, size, chunked):
    """The status; 0 if the connection ends without one."""
    pieces = [b"x" * min(7000, size - at) for at in range(0, size, 7000)]
    head = "transfer-encoding: chunked" if chunked else f"content-length: {size}"
    body = b"".join(b"%x\r\n%s\r\n" % (len(p), p) for p in [*pieces, b""]) if chunked else b"".join(pieces)
    with socket.create_connection(("127.0.0.1", port), 60) as wire:
        try:
            wire.sendall(f"POST {path} HTTP/1.1\r\nhost: a.test\r\n{head}\r\n\r\n".encode() + body)
        except OSError:
            pass
        try:
            return int(wire.recv(100)[9:12] or 0)
        except OSError:
            return 0


def announce(port, path, length):
    """The status of a request that sends only the beginning of its body; 0 if there is none."""
    with socket.create_connection(("127.0.0.1", port), 30) as wire:
        wire.sendall(f"POST {path} HTTP/1.1\r\nhost: a.test\r\ncontent-length: {length}\r\n\r\n".encode()
                     + b"x" * differs(haproxy=1, envoy=11))
        try:
            return int(wire.recv(100)[9:12] or 0)
        except OSError:
            return 0


def tunnels(port, path, size):
    """Whether so many bytes come back after an upgrade."""
    with socket.create_connection(("127.0.0.1", port), 60) as wire, wire.makefile("rb") as back:
        wire.sendall(f"GET {path} HTTP/1.1\r\nhost: a.test\r\n"
                     f"connection: upgrade\r\nupgrade: {UPGRADE}\r\n\r\n".encode())
        head = b"".join(iter(lambda: back.readline().strip(), b""))
        wire.sendall(b"x" * size)
        return b" 101 " in head and back.read(size) == b"x" * size


def post_by_http2(running, port, path, size):
    """Whether the target has answered. The request does not say its length."""
    second = running.add(Http2(port))
    stream = second.begin("POST", path, flags=0)
    for at in range(0, size, 7000):
        second.send(DATA, 0, stream, b"x" * min(7000, size - at))
    second.send(DATA, END_STREAM, stream)
    return (stream, DATA, b"taken") in second.until_the_end_of(stream)


@both_proxies
def a_larger_body_never_arrives_whole(running):
    door, sink = Door(running), running.add(Sink())
    guard = {**running.add(Application()).targets[0], "timeout": "60s"}
    kinds = {"plain": {}, "timed": {"timeout": "60s"}, "packed": {"compress": True},
             "guarded": {"external_auth": guard}}
    door.add(*({"name": f"{name}{limit}", "match": {"path": f"/{name}{limit}"}, "targets": sink.targets,
                "max_body_bytes": limit, **more} for name, more in kinds.items() for limit in (10, 50000)),
             {"name": "free", "targets": sink.targets})
    for name in kinds:
        for limit in (10, 50000):
            path, sink.sizes[:] = f"/{name}{limit}", []
            got = [post(door.port, path, size, chunked) for chunked in (False, True)
                   for size in (0, limit, limit + 1)]
            got += [post_by_http2(running, door.port, path, size) for size in (limit, limit + 1)]
            check(got == [200, 200, 413, 200, 200, 413, True, False] and
                  sink.sizes == [0, limit, 0, limit, limit], f"{path}: {got}; the target has {sink.sizes}")
        got = [announce(door.port, f"/{name}10", 2**bits + 5) for bits in (31, 32, 62)]
        check(got == [413] * 3, f"{name}: lengths beyond 32 bits: {got}")
    check(tunnels(door.port, "/plain10", 100), "what follows an upgrade is no body")
    check(door.ask("/plain10", "POST", {"upgrade": "websocket"}, body=b"x" * 11).status == 413,
          "but the header alone makes none")
    check(post(door.port, "/plain50000", 20 << 20, True) in (0, 413) and max(sink.sizes) == 50000,
          "a very large body does not arrive either")
    check(post(door.port, "/", 2 << 20, True) == 200, "another route takes any")


@both_proxies
def only_allowed_addresses_pass(running):
    door = Door(running, "--fuse.listener.trusted_proxies=127.0.0.7")
    dctl_ok(door.fuse.address, "routes", "add", "admin", "--path-prefix", "/admin", "--max-body", "1KiB",
            "--address", door.web.address,
            "--allow", "127.0.0.2", "--allow", "127.0.1.0/24", "--allow", "2001:db8::/32")
    door.add({"name": "pages"}, {"name": "timed", "match": {"path": "/timed"}, "timeout": "60s",
                                 "allow_addresses": ["127.0.0.2"]})
    wanted = {("/admin", "127.0.0.2", None): 200, ("/admin/x", "127.0.1.9", None): 200,
              ("/admin", "127.0.0.3", None): 403, ("/admin", "127.0.0.3", "127.0.0.2"): 403,
              ("/admin", "127.0.0.7", "127.0.0.2"): 200, ("/admin", "127.0.0.7", "2001:db8::1"): 200,
              ("/admin", "127.0.0.7", "127.0.0.2, 192.0.2.1"): 403, ("/%61dmin", "127.0.0.3", None): 400,
              ("/timed", "127.0.0.2", None): 200, ("/timed", "127.0.0.1", None): 403,
              ("/timed", "127.0.0.7", "127.0.0.2"): 200, ("/timed", "127.0.0.1", "127.0.0.2"): 403,
              ("/admin", "127.0.0.7", "2002:7f00:2::1"): differs(haproxy=200, envoy=403),
              ("/", "127.0.0.3", None): 200}
    for (path, source, said), status in wanted.items():
        before = len(door.web.paths)
        got = door.ask(path, source=source, headers={"x-forwarded-for": said} if said else {}).status
        check((got, len(door.web.paths) - before) == (status, status == 200),
              f"{path} {source} {said}: {got}")
    shown = dctl_ok(door.fuse.address, "routes", "get", "admin", "-o", "json").out
    check("127.0.1.0/24" in shown and "1024" in shown, "dctl shows both")
    check("clients outside 127.0.0.2/32" in json.dumps(door.explain("/admin")), "and explains them")
    for bad in (["--allow", "office"], ["--allow", "10.0.0.0/33"], ["--allow", ""], ["--max-body", "much"],
                ["--max-body", "0"]):
        done = dctl(door.fuse.address, "routes", "add", "bad", "--address", door.web.address, *bad)
        check(done.code != 0, f"{bad}: {done.err.strip()}")


if __name__ == "__main__":
    main(a_larger_body_never_arrives_whole,
         only_allowed_addresses_pass)
