#!/usr/bin/python3
"""What sets the gRPC port apart from the HTTP port, and the threads that serve both."""
import contextlib
import http.client
import itertools
import select
import socket
import threading
import time
from pathlib import Path

import lib  # noqa: F401
from certificates import Authority, Files
from e2e import SPEAK, actors_pb, check, client, main, processes, refused, run, two_ports, wait_for

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0"
SETTINGS = 4
PRODUCE = "core.message_broker.actors.v1.Producer/Produce"


def threads(service, name):
    return sum(p.read_text().strip() == name
               for p in Path(f"/proc/{service.server.process.pid}/task").glob("*/comm"))


def connect(service):
    return socket.create_connection(("127.0.0.1", service.ports["rpc"]), 30)


def own_channel(service):
    return client(service.address, options=[("grpc.use_local_subchannel_pool", 1)])


@two_ports("a port that also speaks HTTP/1.1 has to wait")
def the_server_speaks_first(running):
    for program in ("echo", "blueprint"):  # the second shares its port with peers
        with connect(running.service(program)) as silent:
            check(silent.recv(9)[3] == SETTINGS, f"{program} sends its settings to a silent client")


@two_ports("it is about the second port")
def connect_and_probes_are_served_but_no_pages(running):
    echo = running.service("echo")
    for version in ("--http1.1", "--http2-prior-knowledge"):
        def ask(path, *more):
            return run(["curl", "-si", "--noproxy", "*", version, *more, f"http://{echo.address}/{path}"]).out
        call = (SPEAK.lstrip("/"), "--json", '{"input":"hi"}', "-H", "Connect-Protocol-Version: 1")
        check('"output"' in ask(*call), f"{version}: Connect")
        check(" 403" in ask(*call, "-H", "Host: other.example"), "not for a page of another site")
        check('{"status":"ready"}' in ask("readyz"), "/readyz")
        text = ask("metrics")
        check(" 404" in text and f"port {echo.ports['http']}" in text, "a page names the right port")


@two_ports("it is about the second port")
def the_limit_of_http_connections_does_not_apply(running):
    echo = running.service("echo", ["--service.limits.connections=2"])
    with contextlib.ExitStack() as stack:
        channels = [stack.enter_context(own_channel(echo)) for _ in range(6)]
        check(all("hello" in c.speak("hello") for c in channels), "six channels are served")
        check(echo.metric("chassis_http_connections") <= 2, "and do not count as connections of HTTP")


@two_ports("it is about the second port")
def http1_beyond_the_limit_gets_503(running):
    echo = running.service("echo", ["--service.limits.connections=2"])
    with contextlib.ExitStack() as stack:
        def answers(status):  # a client that is late is taken for one of HTTP/2
            wire = stack.enter_context(connect(echo))
            wire.sendall(b"GET /none HTTP/1.1\r\nHost: localhost\r\n\r\n")
            head = wire.recv(4096)
            return head.startswith(b"HTTP/1.1 " + status) if head[:1] != b"\0" else answers(status)
        check(answers(b"404") and answers(b"404"), "two are served")
        check(all(answers(b"503") for _ in range(40)), "the others are told at once")
        check("hello" in stack.enter_context(own_channel(echo)).speak("hello"), "gRPC is served meanwhile")
        stack.close()
        wait_for("room for another", lambda: answers(b"404"))


def connections_are_spread_over_threads(running):
    echo = running.service("echo", ["--service.network.threads=3"])
    with contextlib.ExitStack() as stack:
        for _ in range(8):
            stack.enter_context(own_channel(echo)).speak("hello")
            plain = http.client.HTTPConnection("127.0.0.1", echo.ports["http"], timeout=30)
            stack.callback(plain.close)
            plain.request("POST", f"/{SPEAK.lstrip('/')}", '{"input":"a"}',
                          {"content-type": "application/json"})
            assert plain.getresponse().status == 200
        check(threads(echo, "http2") == 3, "three threads for HTTP/2")
        check(threads(echo, "http") == 3, "three threads for HTTP/1.1")
        check(echo.stop() == 0, "it ends well with all of them open")


@two_ports("the HTTP port has the limit of its requests")
def slow_beginnings_are_cut_off(running):
    directory = running.directory("tls")
    files = Files(directory, "echo", Authority(directory), "echo")
    secure = running.add(processes.service("echo", files.flags())).spawn().listening()
    plain = running.service("echo")
    with connect(secure) as silent, connect(secure) as hello, connect(plain) as settings:
        hello.sendall(b"\x16\3\1\x10\0")
        settings.sendall(PREFACE[:24] + b"\0\0\xc0\4\0\0\0\0\0")
        left = [silent, hello, settings]
        for _ in range(150):
            for wire in select.select(left, [], [], 0.3 if left else 0)[0]:
                with contextlib.suppress(ConnectionError):
                    if wire.recv(4096):
                        continue
                left.remove(wire)
            for wire in set(left) - {silent}:
                with contextlib.suppress(ConnectionError):
                    wire.sendall(b"\1")
        check(not left, "silence, and a handshake or settings that drip")


def too_much_metadata_fails_alone(running):
    with client(running.service("echo").address) as c:
        watch = c.channel.unary_stream("/grpc.health.v1.Health/Watch")(b"")
        next(watch)
        for size in (20000, 70000, 250000):
            refused(lambda: c.speak("a", metadata=[("big", "y" * size)]), "RESOURCE_EXHAUSTED", [],
                    f"{size} bytes")
        check("a" in c.speak("a") and not watch.done(), "the other call of the channel goes on")


def a_second_request_ends_a_server_stream(running):
    answered = threading.Event()

    def requests():
        yield b""
        answered.wait(60)
        yield b""

    echo = running.service("echo")
    with client(echo.address) as c:
        watch = c.channel.stream_stream("/grpc.health.v1.Health/Watch")(requests(), timeout=30)
        next(watch)
        answered.set()
        refused(lambda: list(watch), "UNIMPLEMENTED", ["more than one"], "after the first answer")
    text = send_empty_messages(echo, "Watch", 2, "application/grpc")
    check("grpc-status: 12" in text, "together with the first request")


def send_empty_messages(service, method, count, content_type):
    """To the health service. Returns the headers and the trailers."""
    body = Path(service.directory, "request")
    body.write_bytes(bytes(5 * count))
    return run(["curl", "-sD-", "-o/dev/null", "-m30", "--noproxy", "*", "--http2-prior-knowledge",
                "-H", f"Content-Type: {content_type}", "--data-binary", f"@{body}",
                f"http://{service.address}/grpc.health.v1.Health/{method}"]).out


def an_unknown_codec_is_served_with_one_warning(running):
    for subtypes, warnings in ((("", "+proto"), 0), (("+vtproto", "+other"), 1)):
        echo = running.service("echo")
        for subtype in subtypes:
            text = send_empty_messages(echo, "Check", 1, f"application/grpc{subtype}")
            check("grpc-status: 0" in text, f"application/grpc{subtype} is served")
        echo.stop()
        check(echo.output().count("unknown codec") == warnings, f"warnings: {warnings}")


def written_by_http2(service):
    """Bytes that its threads have written to files."""
    return sum(int(p.with_name("io").read_text().split()[3])
               for p in Path(f"/proc/{service.server.process.pid}/task").glob("*/comm")
               if p.read_text().strip() == "http2")


def catalyst_syncs_a_single_event_on_the_thread_that_read_it(running):
    catalyst = running.service("catalyst")
    numbers = itertools.count()

    def is_written_there(c):  # not while the disk is slow, or the writer busy
        event = actors_pb.CloudEvent(id=str(next(numbers)), source="/e2e", spec_version="1.0", type="single",
                                     text_data="x" * 2000)
        before = written_by_http2(catalyst)
        assert list(c.bidi(PRODUCE, iter([actors_pb.ProduceRequest(message=event)]),
                           actors_pb.ProduceResponse, 60))[0].id == event.id
        return written_by_http2(catalyst) > before + 2000

    with client(catalyst.address) as c:
        wait_for("an event that a thread of HTTP/2 writes", lambda: is_written_there(c))


class SlowUplink:
    """Takes all that one client sends, as a modem's buffer does, and passes on 25 kB a second."""

    def __init__(self, service):
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 20)
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        self.far = connect(service)
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with self.listener, self.listener.accept()[0] as near:
            threading.Thread(target=self.carry, args=(self.far, near, 0), daemon=True).start()
            self.carry(near, self.far, 0.1)

    @staticmethod
    def carry(source, target, pause):
        with contextlib.suppress(OSError):
            while data := source.recv(2500):
                target.sendall(data)
                time.sleep(pause)  # this is the link's rate, no wait for a condition


def a_request_may_take_longer_than_its_clients_keepalive(running):
    link = SlowUplink(running.service("echo"))
    pings = [("grpc.keepalive_time_ms", 4000), ("grpc.keepalive_timeout_ms", 1000)]
    with client(link.address, options=pings) as c:
        check(len(c.speak("x" * 250000, seconds=120)) >= 250000, "a request of ten seconds is answered")


main(the_server_speaks_first, connect_and_probes_are_served_but_no_pages,
     the_limit_of_http_connections_does_not_apply, http1_beyond_the_limit_gets_503,
     connections_are_spread_over_threads, slow_beginnings_are_cut_off, too_much_metadata_fails_alone,
     a_second_request_ends_a_server_stream, an_unknown_codec_is_served_with_one_warning,
     catalyst_syncs_a_single_event_on_the_thread_that_read_it,
     a_request_may_take_longer_than_its_clients_keepalive)
