#!/usr/bin/python3
"""examples/counter on three nodes: what the kit gives a service holds when the leader is killed."""
import itertools
import json
import os
import pathlib
import shutil

import lib  # noqa: F401
from e2e import check, client, counter_pb, dctl, main, processes, refused, run, status_of, stored, wait_for

SERVICE = "examples.counter.v1.CounterService"
NAME = "visits-of-the-front-page"
NO_SHEDDING = "--service.limits.wait=0"


def counters(running, nodes=3, flags=()):
    cluster = running.add(processes.Cluster(nodes, [NO_SHEDDING, *flags], start=False))
    for node in cluster.nodes:
        node.program = "counter"
    return cluster


def call(node, method, request, **options):
    with client(node.address) as c:
        return c.unary(f"{SERVICE}/{method}", request, counter_pb.Count, **options)


def add(node, amount, name=NAME, **options):
    return call(node, "Add", counter_pb.AddRequest(name=name, amount=amount), **options)


def get(node, name=NAME):
    return call(node, "Get", counter_pb.GetRequest(name=name))


def watch(c, start):
    return c.server_stream(f"{SERVICE}/Watch", counter_pb.WatchRequest(start_revision=start),
                           counter_pb.Count, 120)


def add_each(node, numbers):
    """Add each number once, however often it has to be sent."""
    for n in numbers:
        header = [("draft-request-id", f"add-{n}")]
        wait_for(f"add {n}", lambda: status_of(lambda: add(node, n, metadata=header))[0] == "OK")


def sums(first, last):
    return [(n, n * (n + 1) // 2) for n in range(first, last + 1)]


def take(stream, n):
    return [(count.revision, count.value) for count in itertools.islice(stream, n)]


def count_across_a_failover(cluster, before_kill=lambda: None):
    """Add 1 to 40. Returns the killed leader and a survivor."""
    leader = wait_for("a leader", cluster.leader)
    survivor = next(node for node in cluster.nodes if node is not leader)
    add_each(leader, range(1, 11))
    before_kill()
    add_each(leader, range(11, 21))
    leader.kill()
    add_each(survivor, range(15, 41))
    check(get(survivor).value == 820, "nothing is lost, and repeated requests count once")
    return leader, survivor


def watches_and_history_outlive_the_leader(running):
    cluster = counters(running)
    cluster.start()
    follower = cluster.followers()[0]
    with client(follower.address) as c:
        stream = watch(c, 1)
        killed, _ = count_across_a_failover(cluster)
        check(take(stream, 40) == sums(1, 40), "an open watch gets every change once, in order")
        killed.start()
        check(follower.stop() == 0, "a node with a watcher stops")
        refused(lambda: next(stream), "UNAVAILABLE", "shutting down", "its watcher is sent on")
    with client(killed.address) as c:
        check(take(watch(c, 7), 34) == sums(7, 40), "the node that was killed has the history")


def every_change_is_published_once(running):
    catalyst = running.service("catalyst")
    cluster = counters(running, 3, [f"--brokers.catalyst.url=http://{catalyst.address}"])
    cluster.start()

    def published(last):
        with client(catalyst.address) as c:
            code, found = status_of(lambda: stored(c, "counter"))
        return code == "OK" and found and found[-1].event.id == last and [d.event for d in found]

    _, survivor = count_across_a_failover(
        cluster, lambda: wait_for("the first leader's events", lambda: published("10")))
    wait_for("the second leader's events", lambda: published("40"))
    catalyst.kill()
    add_each(survivor, range(41, 51))
    catalyst.start()
    events = wait_for("the events after Catalyst was away", lambda: published("50"), 60)
    check([(int(e.id), int(json.loads(e.text_data)["value"])) for e in events] == sums(1, 50),
          "each once and in order")
    source = f"/counter/{wait_for('the status', cluster.status)['cluster_id']}"
    check({(e.source, e.type) for e in events} == {(source, "counter.changed")}, f"from {source}")
    check(b"counter_events_published_total" in processes.http(survivor.url("/metrics"))[2],
          "the metrics carry the service's name")


def a_backup_restores_values_and_revisions_jump(running):
    cluster = counters(running)
    cluster.start()
    _, survivor = count_across_a_failover(cluster)
    file = f"{cluster.directory}/backup"
    check(dctl(survivor.address, "cluster", "backup", file).code == 0, "dctl takes a backup")
    fresh = counters(running, 1)
    node = fresh.nodes[0]
    check(run([*node.argv(), "--restore", file]).code == 0, "--restore takes it")
    fresh.start()
    count = add(node, 41)
    check((count.revision, count.value) == (10**9 + 41, 861), "the new cluster counts on")
    with client(node.address) as c:
        check(take(watch(c, count.revision), 1) == [(count.revision, 861)]
              and status_of(lambda: take(watch(c, 41), 1))[0] == "OUT_OF_RANGE", "earlier watches end")


def verification_finds_damage_and_repairs_it(running):
    cluster = counters(running)
    cluster.start()
    killed, node = count_across_a_failover(cluster)
    done = run([*killed.argv(), "--verify"])
    check(done.code == 0 and "sound" in done.out, "the killed leader's data is sound")
    node.stop()
    store = pathlib.Path(node.data, "consensus/store/data.mdb")
    store.write_bytes(store.read_bytes().replace(NAME.encode(), NAME.upper().encode()))
    done = run([*node.argv(), "--verify"])
    check(done.code == 1 and "'counts'" in done.out and "'changes'" in done.out,
          "damage is found in both tables")
    check("repaired" in run([*node.argv(), "--verify", "--repair"]).out, "--repair drops the store")
    check(get(node.start()).value == 820, "the next start rebuilds it")


def bad_requests_change_nothing(running):
    cluster = counters(running, 1)
    cluster.start()
    node = cluster.nodes[0]
    add(node, 2**63 - 1)
    refused(lambda: add(node, 1), "OUT_OF_RANGE", "64 bits", "an overflow")
    refused(lambda: add(node, 1, ""), "INVALID_ARGUMENT", "name", "no name")
    refused(lambda: add(node, 1, "x" * 256), "INVALID_ARGUMENT", ["name", "255"], "a long name")
    for name in ("", "other", "x" * 600):
        refused(lambda: get(node, name), "NOT_FOUND", "counter", f"a get of {len(name)} bytes")
    check(add(node, -1).revision == 2, "none of them took a revision")


def methods_on_the_loop_write_and_read(running):
    cluster = counters(running, 1)
    node = cluster.nodes[0]
    node.program = "counter_on_loop"
    cluster.start()
    check(add(node, 7).value == 7 and get(node).value == 7, "both are answered")
    refused(lambda: add(node, 1, ""), "INVALID_ARGUMENT", "name", "a refused write")
    refused(lambda: get(node, "other"), "NOT_FOUND", "counter", "a failed read")
    check(node.stop() == 0, "no call is left over")


def mistaken(running, mistake):
    os.environ["MISTAKE"] = mistake
    node = counters(running, 1).nodes[0]
    node.program = "counter_mistakes"
    return node.start()


def does_not_start(node, mistake, text):
    processes.expect_crash(text)
    done = run(node.argv(), env={"MISTAKE": mistake})
    said = (done.out + done.err).strip()
    check(done.code != 0 and text in said, f"{mistake}: {said[-400:]}")


def unchecked_requests_do_not_stop_a_node(running):
    node = mistaken(running, "unchecked")
    for name in ("", "x" * 200):
        refused(lambda: add(node, 0, name), "INVALID_ARGUMENT", "511", "a key that does not fit")
    check(add(node, 0).revision == 1, "none of them took a revision")
    refused(lambda: add(node, 2, ""), "INVALID_ARGUMENT", "511", "a bad second write")
    refused(lambda: add(node, 3), "ABORTED", "too late", "a late refusal")
    check(add(node, 0).revision == 2, "their writes were taken back")


def an_unreadable_command_stops_the_node(running):
    node = mistaken(running, "bound")
    add(node, 5, "a")
    refused(lambda: add(node, 1), "INVALID_ARGUMENT", "too long", "a logged value beyond its bound")
    node.stop()
    shutil.rmtree(f"{node.data}/consensus/store")
    does_not_start(node, "since", "`since`")
    check(get(node.start(), "a").value == 5, "the earlier build finds its data")


def wrong_tables_are_named_at_the_start(running):
    node = mistaken(running, "none")
    add(node, 1)
    dctl(node.address, "cluster", "backup", f"{node.data}/backup")
    node.stop()
    does_not_start(node, "order", "table 'changes' has number 2")
    for mistake, build in (("none", "the earlier build"), ("table", "a build with one more table")):
        node.env = {"MISTAKE": mistake}
        check(get(node.start()).value == 1, f"{build} finds the data")
        node.stop()
    shutil.rmtree(f"{node.data}/consensus")
    check("--service.data_directory" in run([*node.argv(), "--verify"]).err, "nothing to verify")


def a_stop_waits_for_readers_that_have_answered(running):
    codes = {}
    for way in ("kit", "consensus", "repository", "database"):
        node = counters(running, 1).nodes[0]
        node.program, node.env = "counter_lingers", {"MALLOC_PERTURB_": "85"}
        get(node.start(), way)
        codes[way] = node.server.process.wait(60)
    check(not any(codes.values()), f"the service ends in order: {codes}")


def wrong_registrations_are_named(running):
    node = mistaken(running, "data")
    for use in (lambda: add(node, 1), lambda: get(node)):
        refused(use, "INTERNAL", "replica as its data", "a service without the replica")
    with client(mistaken(running, "loop").address) as c:
        refused(lambda: list(watch(c, 1)), "INTERNAL", "CHASSIS_ON_LOOP", "a watch on a worker")


main(watches_and_history_outlive_the_leader, every_change_is_published_once,
     a_backup_restores_values_and_revisions_jump, verification_finds_damage_and_repairs_it,
     bad_requests_change_nothing, methods_on_the_loop_write_and_read, unchecked_requests_do_not_stop_a_node,
     an_unreadable_command_stops_the_node, wrong_tables_are_named_at_the_start,
     wrong_registrations_are_named, a_stop_waits_for_readers_that_have_answered)
