#!/usr/bin/python3
"""A real proxy kept in step by Fuse: a thousand route changes under traffic, Fuse killed and taken
over from, Blueprint's leader killed."""
import os
import socket
import time
from http.client import HTTPConnection
from pathlib import Path

import lib  # noqa: F401
from e2e import ALL, SPEAK, alone, check, client, dctl, heavy, main, note, wait_for
from processes import free_port, http
from proxy import FUSE_FLAGS, Proxy, both_proxies
from routing import add_route, list_proxies
from traffic import Traffic, by_grpc, by_http, served

CHANGES = 1000 if ALL else 300


class Entry:
    """Blueprint, Fuse with its proxy, and the address requests enter at."""

    def __init__(self, running, nodes=1, flags=()):
        self.running = running
        self.cluster = running.cluster(nodes)
        self.address = f"127.0.0.1:{free_port()}"
        self.fuse = running.service("fuse", [
            "--service.entrypoint=" + ",".join(self.cluster.addresses),
            *FUSE_FLAGS, f"--fuse.listener.port={self.address.rpartition(':')[2]}", *flags])
        Proxy(running, self.fuse)

    def add(self, name, path, **match):
        add_route(self.fuse, name, {"path": path, **match}, prefix_rewrite=f"/{SPEAK}")

    def proxy(self):
        return next(iter(list_proxies(self.fuse).proxies), None)

    def in_sync(self):
        wait_for("the proxy in sync", lambda: self.proxy() is not None and self.proxy().in_sync)

    def answers(self, way):
        return way(self.address)("probe") is None

    def open(self):
        """Echo brings its routes; ready when both protocols are answered."""
        for way in (by_http, by_grpc):
            wait_for(f"an answer {way.__name__}", lambda w=way: self.answers(w))
        return self


def status(address, path, headers=()):
    return http(f"http://{address}{path}", data=b'{"input":"x"}',
                headers={"content-type": "application/json", **dict(headers)})[0]


@both_proxies
def a_page_is_served_through_the_proxy_and_cannot_pose_as_one(running):
    entry = Entry(running)
    echo = running.echo(entry.cluster)
    entry.open()
    browser = {"Host": "shop.example", "Connection": "keep-alive", "Accept-Language": "en",
               "Content-Type": "application/json", "X-Forwarded-For": "127.0.0.1"}
    for address, expected in ((entry.address, 200), (f"127.0.0.1:{echo.ports['http']}", 403)):
        connection = HTTPConnection(address, timeout=10)
        connection.request("POST", "/examples.echo.v1.EchoService/Speak", "{}", browser)
        check(connection.getresponse().status == expected, f"{expected} at {address}")


@heavy("steady traffic")
@both_proxies
def routes_change_while_traffic_flows(running):
    entry = Entry(running)
    running.echo(entry.cluster)
    entry.open()
    before = entry.proxy()
    traffic = running.add(Traffic(entry.address))
    with client(entry.fuse.address) as fuse:
        for i in range(CHANGES):
            add_route(fuse, f"r{i % 200}", {"path": f"/change/{i}"}, prefix_rewrite=f"/{SPEAK}")
    wait_for("the last change at work", lambda: status(entry.address, f"/change/{CHANGES - 1}") == 200)
    entry.in_sync()
    check([status(entry.address, f"/change/{i}") for i in (0, CHANGES - 201, CHANGES - 200, CHANGES - 1)]
          == [404, 404, 200, 200], "what was replaced is gone, what is there answers")
    reloads = len(entry.proxy().resources) and entry.proxy().resources[0].sent_version
    note(f"configuration {before.resources[0].sent_version} -> {reloads}")
    traffic.none_failed(f"{CHANGES} route changes")


@both_proxies
def traffic_goes_on_without_fuse_and_the_next_one_takes_over(running):
    entry = Entry(running, nodes=3)
    first = running.echo(entry.cluster, name="echo")
    entry.open()
    traffic = running.add(Traffic(entry.address))
    entry.fuse.kill()
    check(entry.answers(by_http) and entry.answers(by_grpc), "requests are answered without Fuse")
    wait_for("a leader", entry.cluster.leader).kill()
    wait_for("a new leader", lambda: entry.cluster.leader() is not None)
    second = running.echo(entry.cluster, name="echo")
    entry.fuse.start()
    wait_for("requests at the instance that came while Fuse was dead", lambda: served(second) > 0)
    entry.in_sync()
    first.stop()
    check(entry.answers(by_http) and entry.answers(by_grpc), "it has them all")
    traffic.none_failed("Fuse and the leader killed, an instance replaced")


def a_reload_by_an_operator_brings_no_old_servers_back(running):
    entry = Entry(running)
    first = running.echo(entry.cluster)
    entry.open().in_sync()
    second = running.echo(entry.cluster)  # it is not in HAProxy's file
    wait_for("requests at the second", lambda: entry.answers(by_http) and served(second) > 0)
    first.stop()
    entry.in_sync()

    def ask(name, command):
        with socket.socket(socket.AF_UNIX) as s:
            s.connect(f"{os.path.dirname(entry.proxy().address)}/{name}")
            s.sendall(f"{command}\n".encode())
            s.shutdown(socket.SHUT_WR)
            return s.makefile().read()

    def worker():
        return [line for line in ask("runtime.sock", "show info").split("\n") if "Pid:" in line]
    before = worker()
    ask("master.sock", "reload")
    wait_for("a new worker", lambda: worker() not in ([], before))
    wait_for("the second instance at the new worker",
             lambda: second.address in ask("runtime.sock", "show servers state"))
    entry.in_sync()
    check(entry.answers(by_http), "requests are answered after the reload")


@alone("the shutdown must be shorter than a command's timeout")
def a_silent_master_does_not_hold_up_the_shutdown(running):
    entry = Entry(running)
    entry.in_sync()
    path = f"{os.path.dirname(entry.proxy().address)}/master.sock"
    with socket.socket(socket.AF_UNIX) as silent:
        silent.settimeout(30)
        silent.bind(f"{path}.new")
        silent.listen()
        os.replace(f"{path}.new", path)
        with silent.accept()[0]:
            asked = time.monotonic()
            entry.fuse.stop()
            took = time.monotonic() - asked
    check(took < 4, f"Fuse ends before a command's timeout of 5 s: after {took:.1f} s")


PICKY = """#!/bin/sh
if [ "$1" = -c ] && grep -q poison "$3"; then
    echo "[ALERT] poison: not with me" >&2
    exit 1
fi
PATH=$PATH:/usr/sbin exec haproxy "$@"
"""


def a_route_haproxy_refuses_is_kept_away_and_the_rest_goes_on(running):
    directory = running.directory("picky")
    program = f"{directory}/haproxy"
    Path(program).write_text(PICKY)
    os.chmod(program, 0o755)
    entry = Entry(running, flags=[f"--fuse.haproxy.program={program}"])
    running.echo(entry.cluster)
    entry.open()

    def quarantines():
        return dctl(entry.fuse.address, "routes", "get", "guilty", "-o",
                    "json").json()["status"]["quarantines"]
    entry.add("guilty", "/bad", headers={"key": "x-poison"})
    entry.add("innocent", "/fine")
    wait_for("the quarantine", quarantines)
    [found] = quarantines()
    check("poison: not with me" in found["text"] and found["proxy"] == "haproxy",
          f"dctl shows who refused it and its words: {found['proxy']}: {found['text'][:80]!r}")
    wait_for("the other route", lambda: status(entry.address, "/fine") == 200)
    check(status(entry.address, "/bad", {"x-poison": "1"}) == 404, "the rest is served without it")
    entry.add("guilty", "/mended")
    wait_for("the mended route", lambda: status(entry.address, "/mended") == 200)
    wait_for("no quarantine", lambda: not quarantines())
    check(True, "its next version is released")


if __name__ == "__main__":
    main(a_page_is_served_through_the_proxy_and_cannot_pose_as_one,
         routes_change_while_traffic_flows,
         traffic_goes_on_without_fuse_and_the_next_one_takes_over,
         a_reload_by_an_operator_brings_no_old_servers_back,
         a_silent_master_does_not_hold_up_the_shutdown,
         a_route_haproxy_refuses_is_kept_away_and_the_rest_goes_on)
