#!/usr/bin/python3
"""A stop fails no call of grpc-go, curl or nginx that has another instance to go to."""
import http.client
import os
import select
import signal
import subprocess
from collections import Counter
from pathlib import Path

import lib  # noqa: F401
from e2e import ALL, VALUE, check, main, processes, status_of, wait_for
from pacing import FOLDER, WORK, Caller, Nginx, open_calls, start_fuse

LONG_MS = 12000 if ALL else 8000  # more than streams get
JSON = {"content-type": "application/json"}


class Load:
    """A program that calls until it is stopped, and prints "200" for each answer."""

    def __init__(self, running, name, argv):
        self.name, self.log = name, Path(running.directory("load"), "log")
        self.server = processes.Server(argv, log=str(self.log))
        running.add(self)
        self.goes_on()

    def results(self):
        return Counter(self.log.read_text().split("\n")[:-1])

    def goes_on(self):
        before = self.results().total()
        wait_for(f"calls of {self.name}", lambda: self.results().total() > before + 10)

    def has_lost_none(self):
        self.goes_on()
        results = self.results()
        check(set(results) == {"200"}, f"{self.name}: {dict(results)}")

    def remove(self):
        self.server.stop(signal.SIGKILL)


def grpc_go(running, name, policy, *addresses):
    source = FOLDER / "caller.go"
    env = {**os.environ, "GO111MODULE": "off", "GOPATH": "/usr/share/gocode"}
    folder = processes.shared("grpc-go", source.read_bytes(), lambda out: subprocess.run(
        ["go", "build", "-o", f"{out}/caller", source], check=True, env=env))
    return Load(running, f"grpc-go {name}", [f"{folder}/caller", policy, *addresses])


def curl(running, name, address, *flags):
    return Load(running, f"curl {name}", [
        "curl", "-sS", "--noproxy", "*", "--rate", "100/s", "--json", "{}", "-o", os.devnull,
        "-w", "%{stderr}%{http_code}\n", *flags, f"http://{address}{WORK}?n=[1-1000000]"])


def begin_long_calls(running, address, service):
    caller = Caller(running, address)
    stream = caller.rows(ms=100, size=1, count=100000)
    next(stream)
    call = caller.work(ms=LONG_MS)
    seen = []
    wait_for("the long call", lambda: seen.append(bool(open_calls(service, WORK))) or seen[-5:] == [True] * 5)
    return stream, call


def standard_clients_move_to_the_other_instance(running):
    first, second = running.service("paced_service"), running.service("paced_service")
    port = first.ports["http"]
    twin = processes.service("paced_service", ["--service.network.bind_address=127.0.0.2"], ports=first.ports)
    running.add(twin).spawn().listening()
    nginx = Nginx(running, [first, second])
    loads = [grpc_go(running, policy, policy, first.address, second.address)
             for policy in ("round_robin", "pick_first")]
    loads += [grpc_go(running, "through nginx", "pick_first", nginx.address),
              curl(running, "through nginx", nginx.http_address),
              curl(running, "with two addresses", f"paced.test:{port}", "-H", "Host: localhost",
                   "--resolve", f"paced.test:{port}:127.0.0.1,127.0.0.2")]
    stream, call = begin_long_calls(running, first.address, first)
    check(first.server.stop(seconds=60) == 0, "the instance ends in order")
    check(call.code().name == "OK", f"a call of {LONG_MS} ms is answered")
    check(status_of(lambda: list(stream))[0] == "UNAVAILABLE", "the stream is sent elsewhere")
    for load in loads:
        load.has_lost_none()


def a_stream_does_not_get_the_time_of_unary_calls(running):
    service = running.service("paced_service")
    stream = Caller(running, service.address).rows(ms=100, size=1, count=200)
    next(stream)
    service.server.process.terminate()
    check(status_of(lambda: list(stream))[0] == "UNAVAILABLE", "a stream of 20 s is ended")
    check(service.server.process.wait(30) == 0, "the instance ends in order")


def a_call_that_outlasts_a_configured_grace_is_named(running):
    service = running.service("paced_service", ["--service.drain_grace=1s"])
    processes.expect_crash("calls do not end although they were cancelled")
    call = Caller(running, service.address).work(ms=20000)
    wait_for("the call", lambda: open_calls(service, WORK))
    service.server.process.terminate()
    check(call.code().name != "OK", "the call is cut, although the default would let it end")
    service.server.process.wait(60)
    check(any("did not end within the grace time" in line and WORK in line
              for line in service.output().splitlines()), "the log names it")


def a_slow_upload_and_the_work_that_it_leaves_are_finished(running):
    service = running.service("paced_service")
    body = b'{"backgroundMs": 1000}'
    client = http.client.HTTPConnection("127.0.0.1", service.ports["http"], timeout=60)
    client.request("POST", WORK, headers={**JSON, "content-length": len(body), "expect": "100-continue"})
    check(b" 100 " in client.sock.recv(100), "the request is accepted")
    service.server.process.terminate()
    for half in (body[:10], body[10:]):
        check(not select.select([client.sock], [], [], LONG_MS / 2000)[0], "the connection stays open")
        client.send(half)
    check(client.getresponse().status == 200, f"it is answered after {LONG_MS} ms")
    check(service.server.process.wait(60) == 0 and "the background work is done" in service.output(),
          "its background work is not cancelled")


def a_delay_keeps_the_ports_open(running):
    service = running.service("paced_service", ["--service.drain_delay=10m"])
    service.server.process.terminate()
    wait_for("503 of /readyz", lambda: processes.http(service.url("/readyz"))[0] == 503)
    check(Caller(running, service.address).work().code().name == "OK", "a new client is served")
    service.kill()


def the_entry_port_outlives_a_restart_and_drains_at_a_stop(running):
    """With the signals and the variable of debian/service/fuse.conf."""
    service = running.service("paced_service")
    targets = [{"host": "127.0.0.1", "port": service.ports["http"]}]
    fuse, entry = start_fuse(running, running.cluster(1), targets,
                             ["--fuse.haproxy.stop_on_sigterm"], timeout={"seconds": 60})
    loads = [grpc_go(running, "through Fuse", "pick_first", entry),
             curl(running, "through Fuse", entry, "-H", "Connection: close")]
    fuse.stop(signal.SIGINT)
    fuse.start()
    for load in loads:
        load.has_lost_none()
        load.remove()

    idle = http.client.HTTPConnection(entry, timeout=60)
    idle.request("POST", WORK, "{}", JSON)
    idle.getresponse().read()
    stream, call = begin_long_calls(running, entry, service)
    fuse.server.process.terminate()
    wait_for("a closed port", lambda: processes.http(f"http://{entry}/livez")[0] == 0)
    idle.request("POST", WORK, "{}", JSON)
    check(idle.getresponse().status == 200, "a late request on an open connection is served")
    check(call.code().name == "OK", f"a call of {LONG_MS} ms is answered")
    check(fuse.server.process.wait(60) == 0 and status_of(lambda: list(stream))[0] != "DEADLINE_EXCEEDED",
          "HAProxy ends with Fuse")


def a_boot_that_is_given_up_ends_its_calls(running):
    node = running.service("blueprint")
    node.stop()
    Path(node.data, "consensus/term").unlink()
    body = f'{{"key":"k","value":{{"@type":"{VALUE}"}}}}'
    callers = [processes.Server(["curl", "-s", "--json", body,
                                 node.url(f"/{Caller.KV}/{method}?n=[1-100000000]")],
                                log=os.devnull) for method in ("Get", "Set")]
    for _ in range(60 if ALL else 8):  # a call must come between two stages of the boot
        check(node.spawn().server.process.wait(30) == 2, "the damaged node ends")
    for caller in callers:
        caller.stop(signal.SIGKILL)


main(a_boot_that_is_given_up_ends_its_calls, a_slow_upload_and_the_work_that_it_leaves_are_finished,
     standard_clients_move_to_the_other_instance, a_stream_does_not_get_the_time_of_unary_calls,
     a_call_that_outlasts_a_configured_grace_is_named,
     a_delay_keeps_the_ports_open, the_entry_port_outlives_a_restart_and_drains_at_a_stop)
