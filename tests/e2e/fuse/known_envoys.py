#!/usr/bin/python3
"""Fuse remembers each Envoy that has been connected, and confirms no guard without it."""
import contextlib
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import lib  # noqa: F401
from e2e import check, client, dctl, dctl_ok, grpc, main, net_pb, processes, wait_for
from findings import findings
from routing import NET
from xds_server import LDS, RDS, Proxy

KIND = "draft.routing.v1.KnownEnvoy"


class Platform:
    def __init__(self, running, fuses, flags=()):
        self.running, self.cluster = running, running.cluster(1, flags)
        self.fuses = [running.member("fuse", self.cluster, [f"--service.network.bind_port={port}"])
                      for port in processes.free_ports(fuses)]
        wait_for("the Fuses in the registry", lambda: all(
            fuse.address in self.dctl("services", "list").out for fuse in self.fuses))

    def dctl(self, *words):
        return dctl(None, *words, env={"DRAFT_ENDPOINT": self.cluster.endpoint})

    def connect(self, fuse):
        """A scripted Envoy that acknowledges everything."""
        envoy = self.running.add(Proxy(fuse.address, "envoy", "edge"))
        envoy.ask(LDS, ["*"])
        envoy.ask(RDS, ["listener/default"])

        def acknowledge():
            with contextlib.suppress(grpc.RpcError, StopIteration):
                while True:
                    envoy.turn()
        threading.Thread(target=acknowledge, daemon=True).start()
        wait_for("its record", lambda: "edge" in self.dctl("kv", "list", "--type", KIND, "-o", "json").out)
        return envoy

    def guard(self, network, *words):
        return self.dctl("routes", "add", "office", "--path=/office", "--service=web", "--allow", network,
                         *words)


def await_list(text, fuse, *wanted):
    def states():
        return tuple("disconnected" if p.get("disconnected_time") else "in sync" if p["in_sync"] else "behind"
                     for p in dctl_ok(fuse.address, "proxies", "list", "-o", "json").json())
    wait_for(text, lambda: states() == wanted, 90, 0.2)
    check(True, text)


def no_guard_is_confirmed_without_a_disconnected_envoy(running):
    platform = Platform(running, 2)
    first, second = platform.fuses
    envoy = platform.connect(first)
    await_list("it is connected", first, "in sync")
    check(platform.guard("192.0.2.0/24").code == 0, "a guard is confirmed")
    directly = ("routes", "add", "desk", "--path=/desk", "--service=web", "--allow=192.0.2.0/28")
    check("only this Fuse has confirmed" in dctl_ok(first.address, *directly).err, "so it is by one Fuse")
    done = dctl(first.address, "proxies", "remove", "edge")
    check(done.code != 0 and "is connected" in done.err, "it cannot be removed")
    done = platform.dctl("routes", "add", "slow", "--path=/slow", "--service=web", "--request-timeout=5s")
    check("Envoy also ends a stream" in done.err, f"a timeout gets a warning: {done.err}")
    envoy.stream.cancel()
    await_list("the other Fuse misses it too", second, "disconnected")
    with ThreadPoolExecutor() as pool:  # each waits for 20 s
        of_one = pool.submit(dctl, first.address, *directly)
        done = platform.guard("192.0.2.0/25")
    check(done.code == 1 and done.err.count("dctl proxies remove edge") == 1
          and "--without-fuse edge" in done.err, done.err)
    done = of_one.result()
    check(done.code == 1 and "--without-fuse edge" in done.err, f"nor does one Fuse confirm it: {done.err}")
    check(platform.guard("192.0.2.0/26", "--without-fuse=edge").code == 0, "the option lets a guard through")
    check("warning: Envoy edge" in platform.dctl("routes", "delete", "slow").err, "a deletion gets a warning")
    check("!proxy-disconnected/edge" in findings(platform.cluster.endpoint), "it is a finding")
    wait_for("its count in a metric", lambda: second.metric("fuse_proxies_disconnected") == 1)
    dctl_ok(second.address, "proxies", "remove", "edge")
    await_list("it is forgotten", first)
    check(platform.guard("192.0.2.0/27").code == 0, "guards are confirmed again")
    check(dctl(first.address, "proxies", "remove", "edge").code == 3, "it is not found a second time")


def an_envoy_is_remembered_across_fuses_and_restarts(running):
    platform = Platform(running, 2)
    first, second = platform.fuses
    platform.connect(first)
    await_list("a Fuse does not miss the Envoy of another", second)
    first.kill()
    await_list("unless that Fuse has died", second, "disconnected")
    first.start()
    await_list("a restarted Fuse remembers it", first, "disconnected")
    platform.connect(second)
    await_list("it has moved", second, "in sync")
    await_list("the first Fuse learns that", first)
    platform.connect(first)
    await_list("a second one has the same id", first, "in sync")
    check("several Envoys have the id edge" in platform.guard("192.0.2.0/24").err, "a guard warns of that")


def a_restarted_fuse_does_not_take_its_former_process_for_another(running):
    platform = Platform(running, 1, ["--blueprint.registry.ttl=1h"])
    [fuse] = platform.fuses
    platform.connect(fuse)
    fuse.kill()
    fuse.start()
    check("disconnected" in dctl_ok(fuse.address, "proxies", "list").out, "it misses the Envoy at once")


def one_address_cannot_use_up_the_records(running):
    platform = Platform(running, 1)
    [fuse] = platform.fuses
    envoys = [running.add(Proxy(fuse.address, "envoy", f"edge{n}")) for n in range(101)]
    for envoy in envoys:
        envoy.ask(LDS, ["*"])
    wait_for("the refusal", lambda: "too many Envoys" in Path(fuse.server.log).read_text())
    for envoy in envoys:
        envoy.stream.cancel()
    await_list("100 are remembered", fuse, *["disconnected"] * 100)


def a_way_around_a_guard_is_a_finding(running):
    platform = Platform(running, 1)
    platform.guard("192.0.2.0/24")
    www = ("routes", "add", "www", "--host=www.a.test", "--service=web", "--allow=192.0.0.0/16")
    platform.dctl(*www)
    found = findings(platform.cluster.endpoint)
    check("by route 'www'" in found["route-bypassed/office"] and "route-bypassed/www" not in found, found)
    platform.dctl(*www, "--public")
    check("route-bypassed/office" not in findings(platform.cluster.endpoint), "until that route is public")


def a_survey_has_only_so_many_guards_compared(running):
    """Fuse compares each with all routes."""
    platform = Platform(running, 1)
    platform.dctl("routes", "add", "www", "--host=www.a.test", "--service=web")
    with client(platform.fuses[0].address) as fuse, ThreadPoolExecutor(8) as pool:
        def add_route(n):
            route = net_pb.Route(name=f"r{n}", match={"prefix": f"/{n}/"},
                                 targets=[{"service": "web" if n <= 500 else "other"}],
                                 allow_addresses=["192.0.2.0/24"] if n <= 500 else [])
            fuse.unary(f"{NET}/AddRoute", net_pb.AddRouteRequest(route=route), net_pb.AddRouteResponse)
        list(pool.map(add_route, range(501)))
        wait_for("500 findings", lambda: 500 == sum(
            name.startswith("route-bypassed/") for name in findings(platform.cluster.endpoint)), 60)
        wait_for("a finding for the rest", lambda: "ends at r99" in findings(
            platform.cluster.endpoint).get("route-unchecked/guards", ""), 60)
        list(pool.map(add_route, range(501, 1000)))
    said = platform.dctl("routes", "list")
    check("1000 routes has no warnings" in said.err, f"a list without warnings says so: {said.err}")


if __name__ == "__main__":
    main(no_guard_is_confirmed_without_a_disconnected_envoy, an_envoy_is_remembered_across_fuses_and_restarts,
         a_restarted_fuse_does_not_take_its_former_process_for_another, one_address_cannot_use_up_the_records,
         a_way_around_a_guard_is_a_finding, a_survey_has_only_so_many_guards_compared)
