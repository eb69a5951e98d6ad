#!/usr/bin/python3
"""Each request gets an answer, one line of the access log and one count: also if its target closes, if it is
refused during its upload, or if it reaches a replaced worker."""
import json
import os
import re
import signal
import socket
import struct
import threading
from contextlib import closing, suppress
from http.client import HTTPConnection, IncompleteRead
from itertools import product
from pathlib import Path

import lib  # noqa: F401
from application import Application
from door import Answer, Door, use_one_processor
from e2e import check, main, run, wait_for
from http2 import DATA, END_STREAM, HEADERS, RESET, Http2
from processes import pause


class LoggedDoor(Door):
    def __init__(self, running, *flags):
        use_one_processor()
        self.log = Path(running.directory("log"), "access.log")
        super().__init__(running, f"--fuse.listener.access_log={self.log}", *flags)

    def lines(self):
        return [line for line in map(json.loads, self.log.read_text().split("\n")[:-1])
                if line["host"] != "ready" and line["path"] != "/open"]

    def connection(self):
        """One that has had a request."""
        connection = HTTPConnection("127.0.0.1", self.port, 60, ("127.0.1.7", 0))
        connection.request("GET", "/open")
        connection.getresponse().read()
        return connection


def close_as_asked(request):
    if "/together" in request.path:
        request.connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
    if "/interim" in request.path:
        request.wfile.write(b"HTTP/1.1 100 Continue\r\n\r\n")
    if "/reset" in request.path:
        request.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        request.rfile.close()
        request.connection.close()
    elif request.path != "/open":
        request.connection.shutdown(socket.SHUT_RDWR)


def a_target_that_closes_without_an_answer_gives_502(running):
    """Without an answer, clients would repeat the request."""
    app, door = running.add(Application(close_as_asked)), LoggedDoor(running)
    routes = {"plain": {}, "timed": {"timeout": "60s"}, "gateway": {"gateway_api": True},
              "retried": {"retry": {"on": ["RESET"], "retries": 2}},
              "outlier": {"attempt_timeout": "1s", "outlier_detection": {"consecutive_errors": 100}}}
    silent, busy = socket.create_server(("127.0.0.1", 0)), socket.create_server(("127.0.0.1", 0), backlog=0)
    door.add({"name": "open", "targets": app.targets},
             *({"name": name, "match": {"path": f"/{name}"}, **routes["retried"],
                "targets": [{"host": "127.0.0.1", "port": server.getsockname()[1]}]}
               for name, server in (("silent", silent), ("busy", busy))),
             *({"name": name, "match": {"path_prefix": f"/{name}"}, "targets": app.targets, **fields}
               for name, fields in routes.items()))
    wire, wanted = running.add(Http2(door.port)), {}
    for route, method in (("plain", "POST"), ("timed", "POST"), ("gateway", "POST"), ("retried", "POST"),
                          ("retried", "GET")):
        status, runs = 503 if route == "gateway" else 502, 3 if method == "GET" else 1
        for how in ("close", "reset", "interim")[:2 if method == "GET" else 3]:
            first, second = (f"/{route}/{how}/{method}/{major}" for major in (1, 2))
            with closing(door.connection()) as connection:
                connection.request(method, first)
                got = Answer(connection.getresponse()).status
            wire.ask("GET", "/open")
            check(got == status and wire.ask(method, second) and
                  [app.requests.count((method, path)) for path in (first, second)] == [runs, runs],
                  f"{method} /{route}/{how} gets {status} by both protocols, and runs {runs} times: {got}")
            wanted.update({path: (route, status, "SH", runs - 1) for path in (first, second)})
    for route, method, body in (("plain", "POST", "body"), ("retried", "GET", None)):
        with closing(door.connection()) as connection:
            connection.request(method, f"/{route}/expect", body, {"expect": "100-continue"})
            check(Answer(connection.getresponse()).status == 502, f"so does a {method} with Expect")
        wanted[f"/{route}/expect"] = (route, 502, "SH", 0)

    def slowly():
        for _ in range(12):
            pause(0.1)  # the pace of the upload; nothing is awaited
            yield b"x"
    with closing(door.connection()) as connection:
        with suppress(OSError):  # after a stall, the timeout comes first
            connection.request("POST", "/outlier", slowly(), {"content-length": "12"})
        status = connection.getresponse().status
    check(status in (502, 504), f"and an upload that has outlasted the timeout: {status}")
    wanted["/outlier"] = ("outlier", status, "SH" if status == 502 else "sH", 0)
    door.ask("/last")
    wait_for("their lines", lambda: {"/last", *wanted} <= {line["path"] for line in door.lines()})
    lines = [line for line in door.lines() if line["path"] != "/last"]
    got = {line["path"]: (line["route"], line["status"], line["flags"], line["retries"]) for line in lines}
    check(len(lines) == len(wanted) and got == wanted, f"each has one line {got.items() ^ wanted.items()}")
    check(all(line["instance"] == f"127.0.0.1:{app.port}" and line["client"] and
              0 <= line["duration_ms"] < 600000 for line in lines), "with its instance, client and duration")
    check(all(door.fuse.metric(f'fuse_route_{name}_total{{route="{route}"}}') ==
              [line["route"] for line in lines].count(route)
              for route in routes for name in ("requests", "errors")), "and one count")
    check_who_is_blamed(door, silent, busy)


def close_before_a_slow_connection(door, busy):
    """A full backlog keeps the retry connecting, as a distant target does."""
    busy.settimeout(60)
    with closing(busy), closing(door.connection()) as connection:
        connection.request("GET", "/busy")
        with busy.accept()[0] as first, socket.create_connection(busy.getsockname(), 60):
            first.recv(65536)
            first.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
            first.sendall(b"HTTP/1.1 100 Continue\r\n\r\n")
            first.shutdown(socket.SHUT_RDWR)
            with suppress(OSError):  # HAProxy 3.0 writes the line when the client has closed too
                connection.getresponse()
            connection.close()
            wait_for("its line", lambda: "/busy" in {line["path"] for line in door.lines()})


def check_who_is_blamed(door, silent, busy):
    """HAProxy reports all of these as the client's fault."""
    close_before_a_slow_connection(door, busy)
    target, client = "/retried/interim/together", "/silent"
    with suppress(OSError):
        door.ask(target)
    with closing(silent), closing(door.connection()) as connection:
        connection.request("GET", client, "x", {"content-length": "2"})
        silent.settimeout(60)
        with silent.accept()[0] as upload:
            upload.recv(1)
            connection.close()
            wait_for("their lines", lambda: {target, client} <= {line["path"] for line in door.lines()})
    got = {line["path"]: (line["status"], line["flags"]) for line in door.lines()}
    for path in target, "/busy":
        check(got[path] in ((502, "SH"), (500, "IH")),
              f"a close that comes with an interim answer is not the client's fault: {path} {got[path]}")
    check(got[client][1][0] == "C", f"an upload that ends early is: {got[client]}")


def an_answer_that_is_cut_off_ends_with_an_error(running):
    """It has no length, so nothing else tells the client."""
    routes = {"plain": {}, "timed": {"timeout": "60s"},
              "both": {"timeout": "60s", "retry": {"on": ["CONNECT_FAILURE"], "retries": 1}}}
    cases = list(product(routes, ("short", "whole", "close", "reset", "garbled"), (1, 2)))
    has_begun = {f"/{route}/{how}/{major}": threading.Event() for route, how, major in cases}

    def stream(request):
        request.wfile.write(b"HTTP/1.1 201 Created\r\nconnection: close\r\ntransfer-encoding: chunked\r\n\r\n"
                            b"4\r\npart\r\n" + (b"0\r\n\r\n" if "/short" in request.path else b""))
        has_begun[request.path].wait(60)
        if "/whole" in request.path:
            request.wfile.write(b"0\r\n\r\n")
        if "/garbled" in request.path:
            request.wfile.write(b"no size\r\n")
        close_as_asked(request)

    def is_whole_by_http1(path):
        with closing(HTTPConnection("127.0.0.1", door.port, 60)) as connection:
            connection.request("GET", path)
            response = connection.getresponse()
            check(response.status == 201, f"{path} begins with {response.status}")
            has_begun[path].set()
            with suppress(IncompleteRead, ConnectionResetError):
                return response.read() == b"part"
        return False

    def is_whole_by_http2(path):
        number = wire.begin("GET", path)
        while wire.receive()[:2] != (number, DATA):
            pass
        has_begun[path].set()
        return number in wire.ended or wire.until_the_end_of(number)[-1][1] != RESET

    door, wanted = LoggedDoor(running), {}
    app = running.add(Application(stream))
    door.add(*({"name": name, "match": {"path_prefix": f"/{name}"}, "targets": app.targets, **fields}
               for name, fields in routes.items()))
    wire = running.add(Http2(door.port))
    for route, how, major in cases:
        path, whole = f"/{route}/{how}/{major}", how in ("short", "whole")
        got = (is_whole_by_http1 if major == 1 else is_whole_by_http2)(path)
        check(got == whole, f"{path} ends {'normally' if whole else 'with an error'}")
        wanted[path] = (201, "--" if whole else "SD")
    wait_for("their lines", lambda: len(door.lines()) >= len(wanted))
    # HAProxy 3.0 has PD for a garbled answer.
    got = {line["path"]: (line["status"], line["flags"].replace("PD", "SD")) for line in door.lines()}
    check(len(door.lines()) == len(wanted) and got == wanted,
          f"each has one line with its flags {got.items() ^ wanted.items()}")
    check(door.fuse.metric("fuse_haproxy_unmarked_cut_answers_total") == 0, "and none counts as unmarked")


def a_compressed_answer_that_is_cut_off_ends_with_an_error(running):
    """The target gave a length, but the client gets none."""
    has_begun = {f"/{how}": threading.Event() for how in ("whole", "close", "reset")}

    def half(request):
        request.wfile.write(b"HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-type: text/plain\r\n"
                            b"content-length: 8000\r\n\r\n" + b"a" * 4000)
        has_begun[request.path].wait(60)
        if "/whole" in request.path:
            request.wfile.write(b"a" * 4000)
        close_as_asked(request)

    door, app = LoggedDoor(running), running.add(Application(half))
    door.add({"name": "app", "match": {"path_prefix": "/"}, "targets": app.targets, "compress": True})
    wire = running.add(Http2(door.port))
    for how in ("whole", "close", "reset"):
        number = wire.begin("GET", f"/{how}", {"accept-encoding": "gzip"})
        while (frame := wire.receive())[:2] != (number, DATA):
            pass
        has_begun[f"/{how}"].set()
        whole = wire.until_the_end_of(number)[-1][1] != RESET
        check(frame[2].startswith(b"\x1f\x8b") and whole == (how == "whole"), f"{how}: whole is {whole}")


def an_answer_to_an_upload_of_http2_has_no_reset(running):
    """Clients drop an answer that is followed by RST_STREAM."""
    door, guard = LoggedDoor(running), running.add(Application(lambda _: 401)).targets[0]
    routes = {"respond": {"respond": {"status": 403, "body": "no"}},
              "timed": {"rate_limit": {"requests": 1, "per": "3600s"}, "timeout": "60s"},
              "redirect": {"redirect": {"host": "b.test", "status": 308}},
              "guarded": {"external_auth": {**guard, "timeout": "60s"},
                          "retry": {"codes": [401], "retries": 1, "all_methods": True}},
              "failed": {"external_auth": {"service": "none"}}}
    door.add(*({"name": name, "match": {"path": f"/{name}"}, **fields} for name, fields in routes.items()))
    door.ask("/timed")
    wire = running.add(Http2(door.port))

    def upload(path, size, announced=True):
        """The payloads of the answer, and whether its stream was reset."""
        post = wire.begin("POST", path, {"content-length": str(size)} if announced else {}, flags=0)
        seen = wire.until_the_end_of(wire.begin("GET", "/open")) if announced else wire.until_the_end_of(post)
        for left in range(size, 0, -10000):
            wire.send(DATA, END_STREAM if left <= 10000 else 0, post, b"x" * min(left, 10000))
        if post not in wire.ended:
            seen += wire.until_the_end_of(post)
        seen += wire.until_the_end_of(wire.begin("GET", "/open"))
        return (b"".join(data for stream, kind, data in seen if stream == post and kind in (HEADERS, DATA)),
                (post, RESET) in [frame[:2] for frame in seen])
    wanted = {"/respond": (403, b"no"), "/timed": (429, b"too many"), "/none": (404, b"no route"),
              "/redirect": (308, b"http://b.test"), "/guarded": (401, b'"/guarded"'),
              "/failed": (503, b"has failed")}
    for path, (_, text) in wanted.items():
        for size in (1, 60000):
            answer, reset = upload(path, size)
            check(text in answer and not reset, f"{size} bytes to {path}: {answer[:200]}")

    def posts():
        return sorted((line["path"], line["status"]) for line in door.lines() if line["method"] == "POST")
    wait_for("their lines", lambda: len(posts()) >= 2 * len(wanted))
    check(posts() == sorted(2 * [(path, status) for path, (status, _) in wanted.items()])
          and door.fuse.metric("fuse_haproxy_early_answers_total") == 0, f"each is logged once: {posts()}")
    upload("/respond", 1, announced=False)
    wait_for("the count of an answer that could not wait",
             lambda: door.fuse.metric("fuse_haproxy_early_answers_total") == 1)
    wait_for("the log", lambda: re.search('may have lost an answer.*"respond"', door.fuse.output()))


def a_replaced_worker_logs_only_what_it_cannot_pass_on(running):
    def hold(request):
        if request.path != "/open":
            door.web.over.wait()
    app, door = running.add(Application(hold)), LoggedDoor(running)
    door.add({"name": "open", "targets": app.targets})
    reset, stuck, wire = door.connection(), door.connection(), running.add(Http2(door.port))
    wire.ask("GET", "/open")
    door.add()
    reset.request("GET", "/reset")
    stream = wire.begin("GET", "/cancel")
    wait_for("both at the target", lambda: {("GET", "/reset"), ("GET", "/cancel")} <= set(app.requests))
    reset.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    reset.close()
    wire.send(RESET, 0, stream, struct.pack("!I", 8))
    worker = int(re.search(r"pid=(\d+)", run(["ss", "-Hltnp", "sport", f":{door.port}"]).out)[1])
    os.kill(worker, signal.SIGSTOP)
    try:
        with closing(stuck):
            stuck.request("GET", "/stuck")
            check(stuck.getresponse().status == 503, "a request does not wait for a new worker that hangs")
    finally:
        os.kill(worker, signal.SIGCONT)
    door.web.over.set()
    wait_for("their lines",
             lambda: {"/reset", "/cancel", "/stuck"} <= {line["path"] for line in door.lines()})
    got = sorted((line["path"] or "", line["client"], line["route"]) for line in door.lines())
    check(got == [("/cancel", "127.0.0.1", "open"), ("/reset", "127.0.1.7", "open"),
                  ("/stuck", "127.0.1.7", None)], f"each has one line: {got}")


if __name__ == "__main__":
    main(a_target_that_closes_without_an_answer_gives_502, an_answer_to_an_upload_of_http2_has_no_reset,
         an_answer_that_is_cut_off_ends_with_an_error, a_replaced_worker_logs_only_what_it_cannot_pass_on,
         a_compressed_answer_that_is_cut_off_ends_with_an_error)
