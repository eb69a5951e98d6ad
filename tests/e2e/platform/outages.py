#!/usr/bin/python3
"""Clients of a node that is frozen, has no quorum, restarts or is gone."""
import contextlib
import json
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor

import lib  # noqa: F401
from e2e import (VALUE, Client, check, client, dctl, kv_pb, main, plain, processes, refused, sd_pb,
                 status_of, wait_for)


@contextlib.contextmanager
def frozen(node):
    node.server.freeze()
    try:
        yield
    finally:
        node.server.process.send_signal(signal.SIGCONT)


def logged(service, text):
    with open(service.log) as log:
        return [json.loads(line) for line in log if f'"{text}"' in line]


def member_and_its_node(running, cluster):
    echo = running.echo(cluster)
    wait_for("it reports", lambda: "running" in dctl(cluster.addresses[0], "services", "list").out)
    address = wait_for("its log", lambda: logged(echo, "registered"))[-1]["node"]
    return echo, next(n for n in cluster.nodes if n.address == address)


def a_member_leaves_a_frozen_node_within_the_ttl(running):
    echo, node = member_and_its_node(running, running.cluster(3))
    with frozen(node):
        wait_for("it moves", lambda: logged(echo, "lost Blueprint"), 11)


def routes_are_written_and_listed_whichever_node_is_frozen(running):
    cluster = running.cluster(3)
    entry = ",".join(f"http://{a}" for a in cluster.addresses)
    fuse = running.service("fuse", [f"--service.entrypoint={entry}", "--fuse.listener.port=0"])
    for i, node in enumerate(cluster.nodes):
        with frozen(node):
            for name in (f"first{i}", f"second{i}"):
                done = dctl(fuse.address, "routes", "add", name, "--prefix", f"/{name}", "--service", "echo")
                check(done.code == 0, f"{name} is written {done.err}")
                check(name in dctl(fuse.address, "routes", "list").out, "and listed")


def watches_outlive_an_election_but_not_the_quorum(running):
    cluster = running.cluster(3)
    node, other = cluster.followers()
    with client(node.address) as c:
        c.set("a", "1")
        records = c.watch(start=1, seconds=40)
        members = c.server_stream(f"{Client.SD}/Watch", sd_pb.WatchRequest(), sd_pb.ProcessEvent, 40)
        next(records)
        next(n for n in cluster.nodes if n not in (node, other)).kill()
        wait_for("a write", lambda: dctl(node.address, "kv", "set", "b", "2").code == 0)
        check(any(e.key == "b" for r in records for e in r.events), "the watch goes on after the election")
        other.kill()
        refused(lambda: list(records), "UNAVAILABLE", ["no leader"], "the watch of records ends")
        refused(lambda: list(members), "UNAVAILABLE", ["no leader"], "that of processes too")
        refused(lambda: list(c.watch(seconds=3)), "UNAVAILABLE", ["no leader"], "a new one is refused")
    done = dctl(node.address, "kv", "set", "c", "3", "--timeout", "2s")
    check("dctl status names the nodes" in done.err, f"a write says where to look: {done.err}")


def at_once(node, c, method, answer, requests_and_seconds):
    """Futures of calls that the node finds together when it thaws."""
    call = c.channel.unary_unary(f"/{Client.KV}/{method}", lambda r: r.SerializeToString(), answer.FromString)
    with frozen(node):
        return [call.future(request, timeout=seconds) for request, seconds in requests_and_seconds]


def reads_that_arrive_together_keep_their_own_deadlines(running):
    cluster = running.cluster(3)
    node = cluster.followers()[0]
    others = [n for n in cluster.nodes if n is not node]
    values = {f"k{i}": {"type_url": VALUE, "value": plain(f"v{i}")} for i in range(40)}
    gets = [kv_pb.GetRequest(key=key, value={"type_url": VALUE}) for key in values]
    with client(node.address) as c:
        c.set("connected", "yes", seconds=60)
        sets = [(kv_pb.SetRequest(key=key, value=value), 60) for key, value in values.items()]
        written = [f.result().key for f in at_once(node, c, "Set", kv_pb.SetResponse, sets)]
        check(written == [*values], "each write gets its own answer")
        for other in others:
            other.kill()
        reads = at_once(node, c, "Get", kv_pb.GetResponse,
                        [(get, seconds) for seconds in (1, 90) for get in gets])
        codes = {f.code().name for f in reads[:len(gets)]}
        check(codes <= {"UNAVAILABLE", "DEADLINE_EXCEEDED"}, f"the short ones fail: {codes}")
        others[0].start()
        check([f.result().value.value for f in reads[len(gets):]] == [v["value"] for v in values.values()],
              "the others get their records when there is a majority again")
    check(node.stop() == 0, "no call is left behind")


def a_member_leaves_a_node_without_a_quorum(running):
    cluster = running.cluster(3)
    echo, node = member_and_its_node(running, cluster)
    for other in cluster.nodes:
        if other is not node:
            other.kill()
    wait_for("it moves", lambda: any("not confirmed" in r["text"] for r in logged(echo, "lost Blueprint")))


def a_node_without_a_quorum_stops_while_calls_wait(running):
    node, *others = running.cluster(3, ["--service.drain_grace=100ms"]).nodes
    for other in others:
        other.kill()
    wait_for("no leader", lambda: not node.ready())
    with client(node.address) as c, ThreadPoolExecutor() as pool:
        calls = [pool.submit(status_of, lambda: c.set("k", "v", seconds=60)),
                 pool.submit(status_of, lambda: c.get("k", seconds=60))]
        change = dctl(node.address, "cluster", "remove", others[0].name, "--timeout", "1s")
        check(change.code == 4 and not any(call.done() for call in calls), "all wait for a majority")
        check(node.stop() == 0, "it stops in order")
        check([call.result()[0] for call in calls] == ["UNAVAILABLE"] * 2, "the calls have failed")


def dctl_tries_again_until_its_timeout(running):
    for server, commands in ((running.cluster(1).nodes[0], ["kv watch --from 1", "services watch"]),
                             (running.service("catalyst"), ["events consume --group g", "events tail"])):
        with contextlib.ExitStack() as stack:
            runs = [subprocess.Popen([f"{processes.BIN}/dctl", *words.split(), "--timeout", "10s",
                                      "--endpoint", server.address]) for words in commands]
            for run in runs:
                stack.callback(run.kill)
            processes.pause(3)  # an idle consumer prints nothing to wait for
            server.stop()
            processes.pause(2)  # the outage
            check([run.poll() for run in runs] == [None, None], f"{commands} try again")
            check([run.wait(12) for run in runs] == [4, 4], "and give up at the timeout")


def dctl_passes_over_a_node_that_lost_its_data(running):
    cluster = running.cluster(3)
    wiped, other, last = cluster.nodes

    def done(words):
        result = dctl(cluster.endpoint, *words.split(), "-o", "json", "--cluster-secret", cluster.secret)
        check(result.code == 0, f"{words} {result.err}")
        return result

    done("kv set old 1")
    index = wait_for("a level cluster", cluster.level)
    wiped.stop()
    wait_for("a leader among the others", cluster.leader)
    processes.rmtree(wiped.data)
    wiped.spawn().listening()
    running.echo(cluster)
    check(done(f"cluster backup {cluster.directory}/1").json()["index"] >= index,
          "the backup is not empty")
    alone = dctl(wiped.address, "cluster", "backup", f"{cluster.directory}/0",
                 "--cluster-secret", cluster.secret)
    check(alone.code == 4 and "has no data" in alone.err, f"the node itself gives none: {alone.err}")
    check(done("cluster status").json()["leader"], "the status names the leader")
    for words in ("kv set new 2", "kv get new", "kv del old", "services watch --count 1",
                  "cluster transfer"):
        done(words)
    last.kill()
    wait_for("the loss of the quorum", lambda: not other.ready())
    check(done(f"cluster backup {cluster.directory}/2").json()["index"] >= index,
          "nor is it without a leader")


main(a_member_leaves_a_frozen_node_within_the_ttl, routes_are_written_and_listed_whichever_node_is_frozen,
     watches_outlive_an_election_but_not_the_quorum, a_member_leaves_a_node_without_a_quorum,
     reads_that_arrive_together_keep_their_own_deadlines, a_node_without_a_quorum_stops_while_calls_wait,
     dctl_tries_again_until_its_timeout, dctl_passes_over_a_node_that_lost_its_data)
