#!/usr/bin/python3
"""Services on Unix sockets, and the daemon of the guide to embedding."""
import os
import signal
import socket
import stat
from pathlib import Path

import lib  # noqa: F401
import console
from certificates import Authority, Files
from e2e import (SPEAK, Client, check, client, dctl, dctl_ok, echo_pb, main, processes, refused, run,
                 status_of, wait_for)
from findings import finds
from neighbour import Neighbour

DAEMON = f"{processes.BIN}/example_daemon"
GUIDE = "docs/guide/embedding.md"


class Folder:
    """The current directory of a case, because a full path may be too long for a socket."""

    def __init__(self, running):
        self.path, self.before, self.servers = running.directory("sockets"), os.getcwd(), []
        os.chdir(self.path)
        running.add(self)

    def start_daemon(self, path="d.sock"):
        self.servers.append(processes.Server([DAEMON, "-s", path], cwd=self.path,
                                             log=f"{self.path}/{len(self.servers)}.log"))
        wait_for("an answer", lambda: answer(path)[0] == "OK", 60)
        return self.servers[-1]

    def remove(self):
        for server in self.servers:
            server.stop()
        os.chdir(self.before)


def answer(path, **options):
    with client(f"unix:{path}", **options) as c:
        return status_of(lambda: c.speak("hi"))


def first_frame_of_answer(path, *headers):
    """The type of the first frame on the stream, after a request with these literal headers."""
    def frame(kind, flags, stream, payload):
        return len(payload).to_bytes(3, "big") + bytes([kind, flags, 0, 0, 0, stream]) + payload

    block = b"".join(bytes([0, len(k)]) + k.encode() + bytes([len(v)]) + v.encode() for k, v in headers)
    with socket.socket(socket.AF_UNIX) as s, s.makefile("rb") as stream:
        s.settimeout(60)
        s.connect(path)
        s.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(4, 0, 0, b"") + frame(1, 4, 1, block)
                  + frame(0, 1, 1, bytes(5)))
        while (head := stream.read(9))[8] == 0:
            stream.read(int.from_bytes(head[:3], "big"))
        return {1: "HEADERS", 3: "RST_STREAM"}[head[3]]


def the_daemon_of_the_guide_keeps_its_signals(running):
    folder = Folder(running)
    Path("config.yaml").write_text("of: the daemon itself\n")
    daemon = folder.start_daemon()
    daemon.process.send_signal(signal.SIGHUP)
    wait_for("the reload", lambda: answer("d.sock")[1] == "hi after 1 reloads", 60)
    console.check_excerpts(GUIDE, "examples/daemon", "tests/e2e/out_of_tree/cxx")
    console.follow(GUIDE, {}, "(?!)", {"/tmp/daemon.sock": "d.sock"})
    check('"rpc":0,"http":0,"admin":0' in daemon.tail(), "it has no port")
    check(daemon.stop() == 0 and "goodbye" in daemon.tail(), "its own clean-up runs")
    check(sorted(os.listdir()) == ["0.log", "config.yaml"], "it leaves no file")


def any_authority_is_accepted(running):
    Folder(running).start_daemon()
    # Of grpcio before and from 1.57, and of grpc-go with a dialer.
    for authority in ("localhost", "run%2Fd.sock", "/run/d.sock"):
        check(answer("d.sock", options=[("grpc.default_authority", authority)])[0] == "OK", authority)
    with client("unix:d.sock") as c:
        check(len(c.speak("x" * 3000000, seconds=60)) > 3000000, "a large message")
    head = [(":method", "POST"), (":scheme", "http"), (":authority", ""), (":path", f"/{SPEAK}"),
            ("content-type", "application/grpc"), ("te", "trailers")]
    check(first_frame_of_answer("d.sock", *head) == "HEADERS", "an empty one")
    for bad in (head + [("a", "b\r\nc")], head + [("A", "b")], head + [("a", "\0")], head + [("", "b")],
                head[:3] + head[4:], []):
        check(first_frame_of_answer("d.sock", *bad) == "RST_STREAM", f"malformed: {bad[-1:]}")
    check(first_frame_of_answer("d.sock", head[3]) == "HEADERS", "a path alone gets a refusal")
    done = run(["curl", "-s", "--http2-prior-knowledge", "--unix-socket", "d.sock", "http://d/readyz"])
    check("use HTTP/1.1" in done.out, done.out)


def only_a_stale_socket_is_replaced(running):
    folder = Folder(running)
    longest = "s" * 107
    first = folder.start_daemon(longest)
    check(stat.S_IMODE(os.stat(longest).st_mode) == 0o600, "only its user can call")
    Path("file").write_text("kept")
    for path, why in ((longest, "another process listens there"), ("file", "is no socket"),
                      (longest + "s", "at most 107 bytes"), ("no/folder", "No such file"), ("", "unix:PATH")):
        done = run([DAEMON, "-s", path])
        last = done.err.splitlines()[-1]
        check(done.code == 1 and last.startswith("daemon: ") and why in last, last)
    check(answer(longest)[0] == "OK" and Path("file").read_text() == "kept", "they have harmed nothing")
    check("at most 107 bytes" in dctl(f"unix:{longest}s", "call", SPEAK).err, "a client says so too")
    first.stop(signal.SIGKILL)
    check(os.path.exists(longest), "a kill leaves the file")
    folder.start_daemon(longest)


def a_service_without_its_socket_file_is_not_ready(running):
    folder = Folder(running)
    daemon = folder.start_daemon()
    os.rename("d.sock", "moved")
    wait_for("the check", lambda: "removed or replaced" in daemon.tail() and "not ready" in daemon.tail())
    os.rename("moved", "d.sock")
    wait_for("that it passes again", lambda: "passes again" in daemon.tail())
    folder.start_daemon("next")
    os.rename("next", "d.sock")
    wait_for("that it fails again", lambda: daemon.tail().count("removed or replaced") == 2)
    check(daemon.stop() == 0 and answer("d.sock")[0] == "OK", "the other's file stays")


def a_socket_gives_no_rights_and_is_not_registered(running):
    folder = Folder(running)
    cluster = running.cluster(1)
    running.add(Neighbour("unix:python.sock"))
    service = running.add(processes.service("traced_service", [
        f"--service.entrypoint=http://{cluster.addresses[0]}", "--service.network.bind_address=unix:a b.sock",
        "--service.network.socket_mode=0660", "--service.network.operator_loopback=always"],
        directory=folder.path)).spawn().listening()
    check(stat.S_IMODE(os.stat("a b.sock").st_mode) == 0o660, "it has the configured mode")
    c = Client("unix:a b.sock")
    check(c.speak("call unix:python.sock version") == "python", "it calls grpcio")
    dctl_ok("unix:///proc/self/cwd/a b.sock", "call", SPEAK, "-d", "{}")
    refused(lambda: c.unary("draft.process.v1.ProcessService/Look", b"", echo_pb.SpeakResponse),
            ["UNAUTHENTICATED", "PERMISSION_DENIED"], "operator", "its caller is no operator")
    wait_for("its registration", lambda: '"registered"' in service.output(), 60)
    listed = dctl_ok(cluster.addresses[0], "services", "get", "traced", "-o", "json").out
    check("traced" in listed and "sock" not in listed, listed)
    finds("dctl status has no complaint", cluster.addresses[0], [])
    for program, flag, why in (("echo", "socket_mode=rw", "must be octal"),
                               ("blueprint", "socket_mode=600", "cannot listen on a Unix socket")):
        done = run([f"{processes.BIN}/{program}", "--service.network.bind_address=unix:x",
                    f"--service.network.{flag}", "--check-config"])
        check(done.code == 2 and why in done.err, why)


def certificates_are_not_used_on_a_socket(running):
    folder = Folder(running)
    files = Files(folder.path, "own", Authority(folder.path), "own")
    running.add(processes.service("traced_service", [
        *files.flags(), "--service.network.bind_address=unix:s", "--service.targets.self.address=unix:s",
        "--service.targets.self.tls=off"], directory=folder.path)).spawn().listening()
    done = dctl_ok("unix:s", "call", SPEAK, "-d", '{"input": "call unix:s header traceparent"}')
    check("00-" in done.out, "the service serves and calls without them")


main(the_daemon_of_the_guide_keeps_its_signals, any_authority_is_accepted, only_a_stale_socket_is_replaced,
     a_service_without_its_socket_file_is_not_ready,
     a_socket_gives_no_rights_and_is_not_registered, certificates_are_not_used_on_a_socket)
