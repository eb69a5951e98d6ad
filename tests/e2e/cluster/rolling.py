#!/usr/bin/python3
"""Requests from outside through a real proxy that Fuse keeps in step, while what serves them is
replaced: instances restarted one by one without a failed request, one killed, weights, a Fuse gone.

Rounds of restarts: 2, with DRAFT_ALL=1 10, or DRAFT_E2E_ROUNDS."""
import os
import shutil
import signal
import sys
import tempfile
from pathlib import Path

import lib  # noqa: F401
from e2e import ALL, SPEAK, check, main, note, processes, run, wait_for
from proxy import FUSE_FLAGS, Proxy, both_proxies, listens_alone
from routing import list_proxies, xds_bootstrap
from traffic import Traffic, by_grpc, by_http, served

ROUNDS = int(os.environ.get("DRAFT_E2E_ROUNDS", "10" if ALL else "2"))
PAUSE = 0.004  # of a client between two requests
NO_SHEDDING = "--service.limits.wait=0"


class Home:
    """The directory of an HAProxy, which outlives a Fuse that is killed, but not the test."""

    def __init__(self):
        self.path = tempfile.mkdtemp(prefix="fuse-")  # sockets want a short path

    def remove(self):
        try:
            with open(f"{self.path}/haproxy.pid", encoding="ascii") as f:
                pid = int(f.read().split()[0])
            with open(f"/proc/{pid}/cmdline", encoding="ascii") as f:
                if self.path in f.read():
                    os.kill(pid, signal.SIGKILL)
        except (OSError, ValueError, IndexError):
            pass
        shutil.rmtree(self.path, ignore_errors=True)


class Edge:
    """Blueprint, Fuse and its proxy, with instances of echo behind them."""

    def __init__(self, running, instances=3, nodes=1):
        self.running = running
        self.cluster = running.cluster(nodes)
        self.port = processes.free_port()
        self.home = running.add(Home())
        self.address = f"127.0.0.1:{self.port}"
        self.fuse = running.member("fuse", self.cluster, [
            f"--fuse.listener.port={self.port}", *FUSE_FLAGS,
            f"--fuse.haproxy.directory={self.home.path}", "--service.report_interval=500ms"])
        Proxy(running, self.fuse)
        self.echoes = [self.echo(f"echo-{i}") for i in range(instances)]
        wait_for("all instances behind the entry port", self.served)

    def echo(self, name, *flags):
        return self.running.echo(self.cluster, [NO_SHEDDING, *flags], name=name)

    def dctl(self, *words):
        return run([f"{processes.BIN}/dctl", *words], env={"DRAFT_ENDPOINT": self.cluster.endpoint})

    def answers(self, way):
        return way(self.address)("x") is None

    def load(self, threads):
        return self.running.add(Traffic(self.address, threads=threads, pause=PAUSE))

    def served(self):
        """Every instance gets requests of both kinds."""
        for way in (by_http, by_grpc):
            before = [served(e) for e in self.echoes]
            if not all(self.answers(way) for _ in range(4 * len(self.echoes))):
                return False
            if not all(served(e) > n for e, n in zip(self.echoes, before)):
                return False
        return True


def restart_all(loads, echoes):
    """One instance after the other, under load: no request fails."""
    loads.wait_more()
    for number in range(ROUNDS):
        for echo in echoes:
            echo.server.process.send_signal(signal.SIGTERM)
            check(echo.server.process.wait(20) == 0, f"round {number + 1}: {echo.name} ended")
            loads.wait_more(20)
            echo.start()
            wait_for(f"requests at {echo.name}", lambda e=echo: served(e) > 0)
            loads.wait_more(20)
    loads.none_failed("all were restarted")


@both_proxies
def instances_restart_one_by_one_and_no_request_fails(running):
    edge = Edge(running)
    restart_all(edge.load(3), edge.echoes)


@both_proxies
def an_instance_that_is_killed_is_left_out(running):
    edge = Edge(running)
    loads = edge.load(3)
    loads.wait_more()
    edge.echoes[0].kill()
    loads.wait_more(100)
    at_kill = len(loads.failures)
    check(at_kill <= len(loads.threads), f"{at_kill} requests failed that it had in its hands "
          f"({len(loads.threads)} clients)")
    loads.wait_more(100)
    check(len(loads.failures) == at_kill, "none after that")
    edge.echoes[0].start()
    wait_for("requests at the new one", lambda: served(edge.echoes[0]) > 0)
    loads.remove()
    check(len(loads.failures) == at_kill, "its place is taken again without a failure")


def weights_share_the_requests(running):
    edge = Edge(running, 1)
    edge.echoes.append(edge.echo("next", "--service.name=echo-next"))
    done = edge.dctl("routes", "add", "split", "--prefix", f"/{SPEAK}", "--priority", "10",
                     "--service", "echo=90", "--service", "echo-next=10")
    check(done.code == 0, "a route splits 90 to 10")
    wait_for("requests at echo-next", lambda: edge.answers(by_http) and served(edge.echoes[1]) > 0)
    wait_for("the new worker to listen alone", lambda: (
        list_proxies(edge.fuse).proxies[0].in_sync and listens_alone(edge.port)), 60)
    before = [served(e) for e in edge.echoes]
    call = by_http(edge.address)
    check(all(call(str(n)) is None for n in range(1000)), "no request fails")
    first, second = (served(e) - b for e, b in zip(edge.echoes, before))
    check(first + second == 1000 and 60 <= second <= 140, f"of 1,000 requests: {first} to {second}")


def requests_go_on_without_fuse(running):
    edge = Edge(running, 2)
    loads = edge.load(1)
    loads.wait_more()
    edge.fuse.kill()
    loads.wait_more()
    check(not loads.failures, "Fuse is killed: requests go on")
    edge.fuse.start()
    third = edge.echo("echo-late")
    wait_for("requests at the third instance", lambda: served(third) > 0)
    check(True, "the next Fuse takes HAProxy over: a new instance gets requests")
    loads.none_failed("Fuse was replaced")
    listed = edge.dctl("proxies", "list", "-o", "json").json()
    check(len(listed) == 1 and listed[0]["kind"] == "haproxy", "dctl proxies list shows it")


def requests_go_on_without_blueprints_leader(running):
    edge = Edge(running, 2, 3)
    loads = edge.load(1)
    loads.wait_more()
    leader = wait_for("a leader", edge.cluster.leader)
    leader.kill()
    loads.wait_more()
    check(not loads.failures, f"{leader.name}, the leader, is killed: requests go on")
    edge.echoes[0].stop()
    late = edge.echo("echo-late")
    wait_for("requests at a new instance", lambda: served(late) > 0)
    leader.start()
    loads.wait_more()
    loads.none_failed("one instance ended, one came")


def by_xds(target):
    """A proxyless gRPC client: it has the instances from Fuse itself."""
    call = by_grpc(target)
    wait_for("the first answer", lambda: call("first") is None)
    return call


def proxyless_clients_see_no_failure_either(running):
    cluster = running.cluster(1)
    fuse = running.service("fuse", [f"--service.entrypoint=http://{cluster.endpoint}",
                                    "--fuse.listener.port=0"])
    bootstrap = os.path.join(cluster.directory, "bootstrap.json")
    Path(bootstrap).write_text(xds_bootstrap(fuse.address, id="rolling", cluster="edge"))
    os.environ["GRPC_XDS_BOOTSTRAP"] = bootstrap
    echoes = [running.echo(cluster, [NO_SHEDDING], name=f"echo-{i}") for i in range(3)]
    loads = running.add(Traffic("xds:///echo", [by_xds], 3, PAUSE))
    restart_all(loads, echoes)


if __name__ == "__main__":
    if shutil.which("haproxy") is None and not os.path.exists("/usr/sbin/haproxy"):
        note("no haproxy here: ./dev deps installs it")
        sys.exit(1)
    main(instances_restart_one_by_one_and_no_request_fails, an_instance_that_is_killed_is_left_out,
         weights_share_the_requests, requests_go_on_without_fuse,
         requests_go_on_without_blueprints_leader, proxyless_clients_see_no_failure_either)
