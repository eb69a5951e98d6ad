#!/usr/bin/python3
"""Clusters and a centre that run the programs of the latest release are upgraded to this build, node by node.
Each mix of builds does some work under a leader of each build, and the states stay equal."""
import itertools

import lib  # noqa: F401
import draco
import drasi
from catalysts import PATIENCE, Catalysts, ask
from e2e import ALL, check, dctl, heavy, main, processes, wait_for
from earlier import RELEASE_0_9, latest_release, services_of
from sites import Centre, events

BUILDS = "it builds the latest release"


def lead(cluster, node):
    def leads():
        dctl(cluster.endpoint, "cluster", "transfer", node.name)
        return cluster.leader() is node
    wait_for(f"{node.name} as leader", leads, PATIENCE, 0.2)
    return node.wait_ready(PATIENCE)


def replace(node, program):
    check(node.stop() == 0, f"{node.name} ends cleanly, to run {program}")
    node.program = program
    node.start(PATIENCE)


def upgrade(cluster, program, work, release=None):
    """`work(leader, n)` is called with n = 1, 2 and so on. It also checks what the earlier calls did."""
    rounds = itertools.count(1)
    for node in cluster.nodes:
        node.program = f"{release or latest_release()}/{program}"
    cluster.start()
    work(lead(cluster, cluster.nodes[-1]), next(rounds))
    for node in cluster.nodes:
        replace(node, program)
        for leader in (node, cluster.nodes[-1]):
            work(lead(cluster, leader), next(rounds))
        check(ask(cluster.endpoint, "cluster", "verify").out.count("equal") == 3, "the states are equal")


@heavy(BUILDS)
def blueprint_keeps_its_records(running):
    def work(leader, n):
        ask(leader.address, "kv", "set", f"k/{n}", "v")
        check(ask(leader.address, "kv", "list", "k/", "--keys").out.count("k/") == n, f"{n} records")
    upgrade(running.add(processes.Cluster(3, start=False)), "blueprint", work)


@heavy(BUILDS)
def catalyst_keeps_its_events(running):
    def work(leader, n):
        ask(leader.address, "events", "produce", "--type", "t", "--id", str(n), "{}")
        check([int(e["id"]) for e in events(leader, "default")] == list(range(1, n + 1)), f"{n} events")
    upgrade(Catalysts(running, start=False), "catalyst", work)


@heavy(BUILDS)
def draco_ends_the_jobs_of_another_build(running):
    extension, taken = {}, []

    def work(leader, n):
        hub = draco.Hub(leader)
        if n == 1:
            extension.update(hub.publish("job"))
        else:
            check(hub.report(taken.pop(), "Succeeded")["status"] == "Succeeded", f"job {n - 1} has ended")
        hub.create(extension)
        taken.extend(hub.take(extension, waitMs=30000))
    upgrade(draco.start_cluster(running, start=False), "draco", work)


@heavy(BUILDS)
def drasi_keeps_its_queries_and_timers(running):
    def work(leader, n):
        rest = drasi.Rest(leader)
        if n == 1:
            rest.source("s")
            rest.query("late", "MATCH (o:Order) WHERE drasi.trueFor(o.open, duration({milliseconds: 300})) "
                               "RETURN count(o) AS n", ["s"])
        rest.push("s", drasi.node(f"o{n}", "Order", open=True))
        wait_for(f"timer {n}", lambda: rest.rows("late") == [{"n": n}], PATIENCE, 0.1)
    upgrade(drasi.cluster(running, start=False), "drasi", work)


@heavy("it builds 0.9.0")
def a_new_property_of_drasi_waits_for_the_last_node(running):
    def add_new_source(node):
        return drasi.Rest(node).call("PUT", "/v1/sources/new", {
            "kind": "Debezium",
            "properties": {"stream": "s", "keys": {"*": ["id"]}, "cascadesLogged": True}})[0]

    def work(leader, _):
        if cluster.nodes[-1].program != "drasi":
            check(add_new_source(leader) == 400, "a property that 0.9.0 lacks is refused")
    cluster = drasi.cluster(running, start=False)
    upgrade(cluster, "drasi", work, services_of(RELEASE_0_9))
    wait_for("the new property", lambda: add_new_source(cluster.nodes[-1]) == 200, PATIENCE, 0.2)


@heavy(BUILDS)
def a_site_of_the_release_works_with_this_centre(running):
    old = f"{latest_release()}/catalyst"
    centre = Centre(running, records=True)
    centre.catalyst.stop()
    processes.rmtree(centre.catalyst.data)
    centre.catalyst.program = old
    centre.catalyst.start(PATIENCE)
    centre.ask("sites", "class", "set", "shop", "--up", "readings", "--down", "commands")
    site = centre.site("a", records=True, start=False)
    site.catalyst.program = old
    site.catalyst.start(PATIENCE)
    for n, upgraded in enumerate((None, centre, site), 1):
        if upgraded:
            replace(upgraded.catalyst, "catalyst")
        site.ask("events", "produce", "--stream", "readings", "--type", "t", "{}")
        centre.ask("events", "produce", "--stream", "commands", "--type", "t", "-x", "site=a", "{}")
        centre.kv("set", "site/a/tax", str(n))
        wait_for("the record", lambda: site.value("tax") == str(n), PATIENCE, 0.1)
        for copy in ((centre, "readings"), (site, "commands")):
            wait_for(copy[1], lambda: len(events(*copy)) >= n, PATIENCE, 0.1)
            check(len(events(*copy)) == n, f"{n} {copy[1]}, each once")
        centre.until("a", "it reports, and is well", lambda s: "report" in s and not s["findings"])


main(*[blueprint_keeps_its_records, catalyst_keeps_its_events, draco_ends_the_jobs_of_another_build,
       drasi_keeps_its_queries_and_timers, a_new_property_of_drasi_waits_for_the_last_node,
       a_site_of_the_release_works_with_this_centre] * ALL)
