#!/usr/bin/python3
"""One wrong clock removes, expires and starts nothing, and is reported. Leases end under changing leaders."""
import datetime
import json
import sys
import time
from pathlib import Path

import lib  # noqa: F401
from catalysts import EVENTS, Catalysts, ask, batch
from draco import Hub, ids
from draco_files import Run, draco
from e2e import (VALUE, check, client, dctl, dctl_ok, events_pb, kv_pb, main, processes, status_of, stored,
                 wait_for)
from findings import findings
from registered import Registered

DAY = 86400


class Clock:
    """The wall clock of the processes that get `env`."""

    def __init__(self, running):
        self.path = Path(running.directory("clock"), "ahead")
        self.path.write_bytes(bytes(8))
        self.env = {"LD_PRELOAD": f"{processes.BIN}/libclock_ahead.so", "CLOCK_AHEAD_FILE": str(self.path)}

    def set(self, ahead_s):
        with self.path.open("r+b") as f:
            f.write(int(ahead_s).to_bytes(8, sys.byteorder, signed=True))

    def unset(self):
        self.set(30 - time.time())


def reported(node, words):
    def shown():
        status, _, body = processes.http(node.url("/readyz"))
        return status == 200 and json.loads(body)["status"] == "degraded" and words in body.decode()
    wait_for(f"{node.name} is degraded: {words}", shown)
    wait_for("the metric", lambda: node.metric("chassis_clock_wrong") == 1)


def trusted(node):
    wait_for(f"the clock of {node.name} is trusted", lambda: node.metric("chassis_clock_wrong") == 0)


def publish(node, stream, numbers):
    with client(node.address) as c:
        c.unary(f"{EVENTS}.EventService/Publish", batch(stream, numbers), events_pb.PublishResponse, 30)


def count_after_retention(node, stream):
    """Retention has looked at the stream, as it has emptied one that was made later."""
    ask(node.address, "streams", "create", "brief", "--max-age", "1s")
    publish(node, "brief", [1])
    with client(node.address) as c:
        wait_for("retention", lambda: not stored(c, "brief"))
        return len(stored(c, stream))


def a_catalyst_that_leads_with_a_wrong_clock_removes_no_event(running):
    cluster, clock = Catalysts(running), Clock(running)
    first = cluster.led()
    wrong, behind = (node for node in cluster.nodes if node is not first)
    ask(first.address, "streams", "create", "orders", "--max-age", "7d")
    behind.kill()  # it misses the events, so the other one wins the election
    publish(first, "orders", range(5))
    first.kill()
    wrong.kill()
    clock.set(30 * DAY)
    wrong.env = clock.env
    wrong.spawn().listening()
    behind.start(60)
    check(cluster.led() is wrong, "it leads")
    reported(wrong, "no majority of clocks agrees")
    publish(wrong, "orders", [4, 5])
    first.start(60)
    reported(wrong, "30 days ahead of the time of the cluster: correct it")
    check(count_after_retention(cluster.led(), "orders") == 6, "all events stay, and a duplicate is known")
    clock.set(0)
    trusted(wrong)


def a_boot_in_1970_empties_no_stream(running):
    clock = Clock(running)
    node = running.service("catalyst", env=clock.env)
    dctl_ok(node.address, "streams", "create", "readings", "--max-age", "7d")
    publish(node, "readings", range(5))
    node.kill()
    clock.unset()
    reported(node.start(), "is not set")
    publish(node, "readings", range(5, 10))
    node.kill()
    clock.set(0)
    check(count_after_retention(node.start(), "readings") == 10, "all readings stay")


def the_time_of_draco_returns_after_a_jump(running):
    clock = Clock(running)
    node = draco(running, env=clock.env)
    hub = Hub(node)
    work = hub.publish("work", {})
    waiting = hub.create(work)
    clock.set(30 * DAY)
    reported(node, "30 days ahead")
    check(Run(node, ()).take(), "work goes on")
    clock.set(0)
    trusted(node)
    for _ in range(2):
        at = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(hours=2)
        later = hub.create(work, startAt=at.isoformat())
        created = datetime.datetime.fromisoformat(later["createdUtc"]).timestamp()
        check(abs(created - time.time()) < 600, "the time has returned")
        node.stop()
        node.start()
    check(ids(hub.take(work, waitMs=30000)) == ids([waiting]), "a queued execution has not timed out")
    check(not hub.take(work, waitMs=500), "those for later wait")


def a_restart_does_not_end_the_doubt_of_a_lone_node(running):
    clock = Clock(running)
    catalyst, jobs = running.service("catalyst", env=clock.env), draco(running, env=clock.env)
    dctl_ok(catalyst.address, "streams", "create", "readings", "--max-age", "7d")
    publish(catalyst, "readings", range(5))
    work = Hub(jobs).publish("work", {})
    for ahead_s in (30 * DAY, 30 * DAY + 60):
        catalyst.kill()
        jobs.kill()
        clock.set(ahead_s)
        reported(catalyst.start(), "30 days ahead")
        reported(jobs.start(), "30 days ahead")
        publish(catalyst, "readings", [ahead_s])
        Hub(jobs).create(work)
    with client(catalyst.address) as c:
        check(len(stored(c, "readings")) == 7, "all readings stay")
    catalyst.stop()
    jobs.stop()
    clock.set(30 * DAY + 3600)
    trusted(catalyst.start())
    trusted(jobs.start())


def a_service_connects_again_after_its_clock_was_set_back(running):
    """While the clock is ahead, gRPC's timers go to sleep until a time that is then a day away."""
    clock = Clock(running)
    clock.set(DAY)
    blueprint = running.add(processes.service("blueprint"))
    echo = running.service("echo", [f"--service.entrypoint=http://{blueprint.address}"],
                           env={**clock.env, "CLOCK_AHEAD_GETTIMEOFDAY": "1"})
    wait_for("a failed attempt", lambda: b'"registry":false' in processes.http(echo.url("/readyz"))[2])
    clock.set(0)
    blueprint.start()
    wait_for("the registration", lambda: processes.http(echo.url("/readyz?registered"))[0] == 200, 30)


def a_doubt_outlasts_a_restart_after_a_boot_in_1970(running):
    clock = Clock(running)
    clock.unset()
    node = running.service("catalyst", env=clock.env)
    dctl_ok(node.address, "streams", "create", "readings", "--max-age", "7d")
    publish(node, "readings", [0])
    clock.set(0)
    trusted(node)
    publish(node, "readings", range(1, 5))
    for number in (5, 6):
        node.kill()
        clock.set(30 * DAY)
        reported(node.start(), "30 days ahead")
        publish(node, "readings", [number])
    with client(node.address) as c:
        check(len(stored(c, "readings")) >= 6, "the readings that have a time stay")


def dctl_status_names_the_node_with_the_wrong_clock(running):
    cluster, clock = running.add(processes.Cluster(start=False)), Clock(running)
    wrong = cluster.nodes[1]
    wrong.env = clock.env
    cluster.start()
    clock.set(30)
    reported(wrong, "30 s ahead")
    wait_for("a finding", lambda: any(wrong.address in id_ + reason and "clock of this machine" in reason
                                      for id_, reason in findings(cluster.endpoint).items()))
    check(all(node.metric("chassis_clock_wrong") == 0 for node in cluster.nodes if node is not wrong),
          "the others are well")


def changes_of_the_leader_prolong_no_lease(running):
    cluster = running.cluster(flags=["--blueprint.registry.ttl=3s", "--blueprint.registry.interval=200ms"])
    with client(cluster.nodes[0].address) as c:
        dead = Registered(c, "worker")
        lock = kv_pb.SetRequest(key="lock", lease=dead.pid)
        lock.value.type_url = VALUE
        c.unary(f"{c.KV}/Set", lock, kv_pb.SetResponse)

        def gone():
            dctl(cluster.endpoint, "cluster", "transfer", "--cluster-secret", cluster.secret)
            return status_of(lambda: c.get("lock"))[0] == "NOT_FOUND"
        wait_for("the end of the lock, though no leader lasts for a time to live", gone, 60, 1)


main(a_catalyst_that_leads_with_a_wrong_clock_removes_no_event, a_boot_in_1970_empties_no_stream,
     the_time_of_draco_returns_after_a_jump, a_restart_does_not_end_the_doubt_of_a_lone_node,
     a_doubt_outlasts_a_restart_after_a_boot_in_1970,
     dctl_status_names_the_node_with_the_wrong_clock, changes_of_the_leader_prolong_no_lease,
     a_service_connects_again_after_its_clock_was_set_back)
