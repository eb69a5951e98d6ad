#!/usr/bin/python3
"""A leader is killed, cut off, stopped or busy, on three machines made of network namespaces.

No case measures a time. Where an election must be early, the timeout is longer than the case waits.
tests/sim/cluster/failover_test.c shows the times, and `./dev bench failover` measures them."""
import os
import signal
import subprocess
import tempfile
import threading

import lib  # noqa: F401
import hosts
from e2e import (ALL, Client, alone, check, client, cluster_pb, grpc, main, processes, run, sd_pb, status_of,
                 wait_for)
from lan import HERE, SPEAK, Lan, Service, User, ip
from routing import add_route

UP, LEAVING, LOST = cluster_pb.NODE_STATE_UP, cluster_pb.NODE_STATE_LEAVING, cluster_pb.NODE_STATE_LOST
MOVED = "its cluster has lost this node"


def start(running, flags=(), **options):
    lan = running.add(Lan(flags, **options))
    for node in lan.nodes:
        running.add(node)
    return lan.start()


class Watch(threading.Thread):
    """ClusterService.Watch at one node."""

    def __init__(self, address, authority=None):
        super().__init__(daemon=True)
        credentials = None
        if authority:
            with open(authority.ca, "rb") as f:
                credentials = grpc.ssl_channel_credentials(f.read())
        self.client, self.answers = Client(address, credentials), []
        grpc.channel_ready_future(self.client.channel).result(30)
        self.start()
        wait_for("the first answer of Watch", lambda: self.answers)

    def run(self):
        try:
            for answer in self.client.server_stream("draft.cluster.v1.ClusterService/Watch",
                                                    cluster_pb.WatchRequest(), cluster_pb.WatchResponse):
                self.answers.append(answer)
        except grpc.RpcError:
            pass

    def said(self, name, state):
        return any(v.name == name and v.state == state for a in list(self.answers) for v in a.voters)

    def remove(self):
        self.client.close()
        self.join()


def a_killed_leader_is_replaced_before_the_election_timeout(running):
    lan = start(running, tls=True, patient=("n2", "n3"))
    n1, n2, n3 = lan.nodes
    watches = [running.add(Watch(node.address, lan.authority)) for node in (n2, n3)]
    first = watches[0].answers[-1]
    voters = [(v.name, v.address, v.state) for v in first.voters]
    check(voters == [(n.machine.name, n.address, UP) for n in lan.nodes]
          and (first.service, first.node_id) == ("blueprint", 2), "Watch begins with the voters")
    n1.kill()
    wait_for("the word of the new leader", lambda: any(w.said("n1", LOST) for w in watches))
    wait_for("a write", lambda: lan.dctl(n2, "kv", "set", "key", "value").returncode == 0)
    n1.spawn()
    wait_for("n1 to be up again", lambda: all(w.answers[-1].voters[0].state == UP for w in watches))
    check("andshake" not in n2.output() + n3.output(), "with TLS, and probes leave no complaint in the log")


def sockets(service, *filters):
    """Its established connections, as `ss` lists them. The first column counts bytes that wait."""
    argv = [*service.machine.inside, "ss", "-Htn", "state", "established", *filters]
    return [row.split() for row in run(argv).out.splitlines()]


def clients_leave_a_silent_machine(running):
    lan = start(running, ["--blueprint.registry.ttl=1h", "--blueprint.registry.interval=1m"],
                patient=("n2", "n3"))
    n1 = lan.nodes[0]
    user = running.add(User(lan, [n1], "user"))
    wait_for("connections to the nodes that it has learned",
             lambda: all(sockets(n, "dst", HERE) for n in lan.nodes))
    user.goes_on()
    n1.machine.cut()
    user.goes_on()
    check(MOVED in user.service.output(), "a client that was given n1 alone writes and watches at the others")


def fuse_leaves_a_dead_machine(running):
    lan = start(running, ["--blueprint.registry.ttl=1h", "--blueprint.registry.interval=1s"],
                patient=("n2", "n3"))
    n1, n2, _ = lan.nodes
    entry, port = lan.entrypoint(lan.nodes), processes.free_port()
    home = running.add(Home())
    fuse = running.service("fuse", [
        entry, f"--fuse.listener.port={port}", "--fuse.haproxy.enabled", "--fuse.haproxy.stop",
        f"--fuse.haproxy.directory={home.path}", "--service.network.bind_address=0.0.0.0",
        f"--service.network.internal.host={HERE}", "--service.network.plaintext"])
    echo = running.add(Service(n1.machine, "echo", [entry, "--service.network.plaintext"])).spawn()

    def request(path=SPEAK):
        return processes.http(f"http://127.0.0.1:{port}{path}", b'{"input": "x"}',
                              {"content-type": "application/json"}, 120)[0]

    def registered():
        with client(n2.address) as c:
            code, found = status_of(lambda: list(c.processes(name="echo").values()))
        return found[0] if code == "OK" else sd_pb.Process()
    wait_for("an answer through HAProxy", lambda: request() == 200, 60)
    echo.server.freeze()
    statuses = []

    def hold_a_request(n):
        threading.Thread(target=lambda: statuses.append(request()), daemon=True).start()
        wait_for("a request that waits at the instance", lambda: n == sum(
            row[0] != "0" for row in sockets(echo, "sport", f":{echo.ports['http']}")))
    hold_a_request(1)
    add_route(fuse, "other", {"prefix": "/other/"}, [{"service": "other"}])
    wait_for("a new worker of HAProxy", lambda: request("/other/") == 503)
    hold_a_request(2)
    n1.machine.cut()
    wait_for("the end of both requests", lambda: len(statuses) == 2)
    check(504 not in statuses, f"requests in an old and a new worker end before any timeout: {statuses}")
    found = wait_for("the finding", lambda: registered().host_lost and registered())
    check(found.health_state == sd_pb.PROCESS_UNHEALTHY and "node 'n1'" in found.reason, found.reason)
    check(request() == 503, "the instance is out of its route")
    n1.machine.mend()
    echo.server.process.send_signal(signal.SIGCONT)
    wait_for("the instance's next report", lambda: request() == 200, 60, 0.05)


def a_machine_without_processes_is_lost(running):
    lan = start(running, ["--blueprint.registry.ttl=1h", "--blueprint.registry.interval=1m"],
                patient=("n2", "n3"))
    n1, n2, n3 = lan.nodes
    flags = [lan.entrypoint([n1]), "--service.network.plaintext"]
    dead, alive = (running.add(Service(node.machine, "echo", flags)).spawn() for node in (n2, n3))

    def lost():
        with client(n1.address) as c:
            code, found = status_of(lambda: list(c.processes(name="echo").values()))
        return {p.ip_address: p.host_lost for p in found} if code == "OK" else {}
    wait_for("both instances", lambda: lost() == {dead.address: False, alive.address: False}, 60)
    n3.kill()
    wait_for("the finding", lambda: "n3" in "".join(
        line for line in n1.output().splitlines() if "its process is gone" in line), 60)
    n3.spawn()
    lan.settle()
    dead.kill()
    n2.kill()
    wait_for("the lost instance", lambda: lost().get(dead.address), 60)
    findings = [line for line in n1.output().splitlines() if "its processes are unhealthy" in line]
    check(not any(n3.machine.host in line for line in findings), "one that has only lost its Blueprint stays")


class Home:
    """The directory of an HAProxy. Its sockets need a short path."""

    def __init__(self):
        self.path = tempfile.mkdtemp(prefix="fuse-")

    def remove(self):
        processes.rmtree(self.path)


def a_graceful_stop_fails_no_call(running):
    lan = start(running, patient=("n2", "n3"))
    n1, n2, _ = lan.nodes
    user = running.add(User(lan, lan.nodes, "user"))
    watches = [running.add(Watch(node.address)) for node in (n1, n2)]
    user.goes_on()
    check(n1.stop() == 0, "the leader ends")
    wait_for("the word of n1 and of its peer", lambda: all(w.said("n1", LEAVING) for w in watches))
    user.goes_on()
    user.none_failed()


def a_lone_node_answers_with_itself(running):
    ip("link set lo up")
    for program in ("blueprint", "catalyst"):
        node = running.service(program)
        answer = running.add(Watch(node.address)).answers[-1]
        voters = [(v.id, int(v.address.rpartition(":")[2]), v.state) for v in answer.voters]
        check(answer.service == program and answer.leader_id == answer.node_id
              and voters == [(answer.node_id, node.ports["rpc"], UP)], f"{program} is its own leader")


class Busy:
    """Four processes for each core that do nothing but compute."""

    def __init__(self):
        self.all = [subprocess.Popen(["sh", "-c", "while :; do :; done"])
                    for _ in range(4 * len(os.sched_getaffinity(0)))]

    def remove(self):
        for process in self.all:
            process.kill()
            process.wait()


def stays_leader(running, lan, leader, cut_off, seconds):
    def terms():
        return {row["term"] for row in lan.rows(leader) if row["role"] == "leader"}
    user = running.add(User(lan, [leader], "user"))
    before = wait_for("the term", terms)
    busy = running.add(Busy())
    processes.pause(seconds / 2)
    leader.server.freeze()
    processes.pause(0.7)
    leader.server.process.send_signal(signal.SIGCONT)
    user.goes_on()
    leader.machine.cut_from(cut_off.machine)
    wait_for("the follower's suspicion", lambda: processes.http(
        f"http://{cut_off.machine.host}:{cut_off.ports['http']}/readyz")[0] == 503)
    processes.pause(seconds / 2)
    busy.remove()
    user.goes_on()
    check(terms() == before, f"busy machines, a stopped leader and one cut link leave the term at {before}")


@alone("it takes all cores")
def probes_cause_no_election(running):
    """The timers of the majority are long, so only a probe could cause one."""
    lan = start(running, patient=("n2", "n3"))
    n1, n2, _ = lan.nodes

    def handed_over():
        lan.dctl(n1, "cluster", "transfer", "n2")
        return lan.leader(n2) is n2
    wait_for("n2 as leader", handed_over)
    lan.settle()
    stays_leader(running, lan, n2, n1, 4)


@alone("it takes all cores, and shows that the default timers are long enough for that")
def ten_busy_minutes_cause_no_election(running):
    lan = start(running)
    leader = wait_for("a leader", lan.leader)
    stays_leader(running, lan, leader, next(node for node in lan.nodes if node is not leader), 600)


hosts.enter()
main(a_killed_leader_is_replaced_before_the_election_timeout, clients_leave_a_silent_machine,
     fuse_leaves_a_dead_machine, a_graceful_stop_fails_no_call, a_lone_node_answers_with_itself,
     a_machine_without_processes_is_lost, probes_cause_no_election,
     *[ten_busy_minutes_cause_no_election] * ALL)
