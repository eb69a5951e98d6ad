#!/usr/bin/python3
"""What sets the gRPC port apart from the HTTP port, and the threads that serve both."""
import contextlib
import http.client
import socket
import ssl
import threading
import time
from pathlib import Path

import lib  # noqa: F401
from certificates import Authority, Files
from e2e import SPEAK, check, client, main, processes, run, two_ports

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0"
SETTINGS = 4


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
def other_protocols_are_refused(running):
    echo = running.service("echo")
    url = f"http://{echo.address}/{SPEAK.lstrip('/')}"
    done = run(["curl", "-si", "--noproxy", "*", "--http2-prior-knowledge", "--json", "{}", url])
    check(" 415" in done.out and "use the HTTP port" in done.out, "JSON over HTTP/2 gets 415 and advice")
    check(run(["curl", "-s", "--noproxy", "*", url]).code != 0, "HTTP/1.1 gets no answer")


@two_ports("it is about the second port")
def the_limit_of_http_connections_does_not_apply(running):
    echo = running.service("echo", ["--service.limits.connections=2"])
    with contextlib.ExitStack() as stack:
        channels = [stack.enter_context(own_channel(echo)) for _ in range(6)]
        check(all("hello" in c.speak("hello") for c in channels), "six channels are served")
        check(echo.metric("chassis_http_connections") <= 2, "and do not count as connections of HTTP")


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


def tls_sessions_resume(running):
    directory = running.directory("tls")
    files = Files(directory, "echo", Authority(directory), "echo")
    echo = running.add(processes.service("echo", files.flags())).spawn().listening()
    for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
        context = ssl.create_default_context(cafile=f"{directory}/echo-ca.pem")
        context.set_alpn_protocols(["h2"])
        context.maximum_version = version
        session, reused = None, []
        for _ in range(2):
            with context.wrap_socket(connect(echo), server_hostname="127.0.0.1", session=session) as tls:
                tls.sendall(PREFACE)
                assert tls.recv(9)[3] == SETTINGS
                session = tls.session
                reused.append(tls.session_reused)
        check(reused == [False, True], f"{version.name}: the second connection resumes")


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


main(the_server_speaks_first, other_protocols_are_refused, the_limit_of_http_connections_does_not_apply,
     connections_are_spread_over_threads, tls_sessions_resume,
     a_request_may_take_longer_than_its_clients_keepalive)
