#!/usr/bin/python3
"""Streams from the client through a proxy to a service on the chassis."""
import queue
import re

import lib  # noqa: F401
from e2e import check, client, main, processes, status_of, wait_for
from proxy import FUSE_FLAGS, Proxy, both_proxies
from routing import add_route

REFLECT = "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo"
LIST = b"\x3a\0"


def start(running):
    """The service, and the address of the proxy before it."""
    cluster, echo, port = running.cluster(1), running.service("echo"), processes.free_port()
    fuse = running.member("fuse", cluster, [*FUSE_FLAGS, f"--fuse.listener.port={port}"])
    Proxy(running, fuse)
    add_route(fuse, "all", {"prefix": "/"}, [{"host": "127.0.0.1", "port": echo.ports["rpc"]}],
              enable_http2=True)
    with client(f"127.0.0.1:{port}") as c:
        wait_for("the route", lambda: status_of(lambda: c.speak("a"))[0] == "OK")
    return echo, f"127.0.0.1:{port}"


def ends(echo):
    text = processes.http(echo.url("/metrics"))[2].decode()
    found = re.findall(r'_total\{(?=[^}]*ServerReflectionInfo)[^}]*code="(\w+)"[^}]*\} (\d+)', text)
    return {code.lower(): int(n) for code, n in found if n != "0"}


@both_proxies
def the_service_learns_how_a_stream_ended_and_the_client_why(running):
    echo, address = start(running)
    for n, end in enumerate(("cancel", "close", "finish") * 3, 1):
        with client(address) as c:
            parts = queue.Queue()
            parts.put(LIST)
            call = c.channel.stream_stream(REFLECT)(iter(parts.get, None), timeout=60)
            next(call)
            {"cancel": call.cancel, "close": c.close, "finish": lambda: parts.put(None)}[end]()
            wait_for("the end at the service", lambda: sum(ends(echo).values()) == n)
            parts.put(None)
    check(ends(echo) == {"cancelled": 6, "ok": 3}, f"cancelled streams do not end in order: {ends(echo)}")
    with client(address) as c:
        upload = c.channel.stream_unary(REFLECT)
        codes = {upload.future(iter([b"\xff" * 8000] * 2000), timeout=60).code().name for _ in range(10)}
    check(codes == {"INVALID_ARGUMENT"}, f"a refused stream gets the service's status: {codes}")


main(the_service_learns_how_a_stream_ended_and_the_client_why)
