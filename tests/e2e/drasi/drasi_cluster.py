#!/usr/bin/python3
"""Drasi when nodes are killed, the majority is lost, a backup is restored, or the store is full."""
import concurrent.futures
import itertools
import json
import os
import random
import signal
import sys
import threading

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from consumers import Consumer, becomes, folded, signals  # noqa: E402
from drasi import (WARM, Rest, Watch, cluster, deletion, ordered, room, single,  # noqa: E402
                   with_rooms)
from drasi_grpc import Queries, first_rows, fold  # noqa: E402
from e2e import ALL, check, main, processes, refused, run, status_of, wait_for  # noqa: E402

QUICK = ["--raft.election_timeout=400ms", "--raft.heartbeat=50ms"]
TEXTS = {"warm": WARM,
         "floors": "MATCH (r:Room) RETURN r.floor AS floor, sum(r.temp) AS sum, min(r.temp) AS low"}


class Load:
    """A writer and watchers that go on at the next node whenever theirs fails."""

    def __init__(self, running, nodes):
        self.calls = [running.add(Queries(n, [("draft-request-id", "writer")])) for n in nodes]
        self.sent, self.answered, self.writing, self.watching = [], 0, True, True
        self.random, self.pool = random.Random(1), concurrent.futures.ThreadPoolExecutor(8)
        self.watchers = [{"query": query, "rows": {}, "events": [], "at": at}
                         for query in TEXTS for at in range(len(nodes))]
        self.writer = self.pool.submit(self.write)
        for watcher in self.watchers:
            threading.Thread(target=self.watch, args=(watcher,), daemon=True).start()

    def change(self):
        key = str(self.random.randrange(40))
        return deletion(key) if self.random.random() < 0.2 else \
            room(key, self.random.randrange(60, 90), floor=self.random.randrange(5))

    def push(self, call):
        for answer in call("Push", self.sent[self.answered:]):
            self.answered = answer.request

    def write(self):
        for call in itertools.cycle(self.calls):
            while self.writing and len(self.sent) < self.answered + 5:
                self.sent.append({"source": "rooms", "request": len(self.sent) + 1,
                                  "changes": [self.change() for _ in range(4)]})
            if self.answered == len(self.sent) or not self.watching:
                return
            status_of(lambda: self.push(call))

    def watch(self, w):
        def follow():
            call = self.calls[w["at"] % len(self.calls)]
            for response in call("Watch", query=w["query"], afterSequence=len(w["events"])):
                fold(w["rows"], response)
                w["events"] += response.events
        while self.watching:
            status_of(follow)
            w["at"] += 1
            processes.pause(0.02)

    def go_on(self):
        goal = self.answered + 60
        wait_for("further answers", lambda: self.answered >= goal, 60)

    def remove(self):
        self.writing = self.watching = False


def nothing_is_lost_or_doubled_when_nodes_are_killed(running):
    container = cluster(running, 3, QUICK)
    api = with_rooms(Rest(container.nodes[0]))
    api.query("floors", TEXTS["floors"], ["rooms"])
    load = running.add(Load(running, container.nodes))
    for leads in [True, False] * (10 if ALL else 1):
        load.go_on()
        victim = wait_for("a leader", container.leader) if leads else container.followers()[0]
        victim.kill()
        load.go_on()
        victim.start()
    load.writing = False
    load.writer.result(60)
    changes = [change for request in load.sent for change in request["changes"]]
    graph = list({change["element"]["id"]: change for change in changes}.values())
    control = with_rooms(single(running))
    control.query("floors", TEXTS["floors"], ["rooms"])
    control.push("rooms", *changes)
    for query, text in TEXTS.items():
        fresh = first_rows(running.add(Queries(control.node))("Try", query={"query": text}, graph=graph))
        last = api.status("continuousQueries", query)["sequence"]
        check(last == control.status("continuousQueries", query)["sequence"],
              f"{query}: {last} events, as many as without failures")
        watchers = [w for w in load.watchers if w["query"] == query]
        for w in watchers:
            wait_for("the last event", lambda: len(w["events"]) >= last, 60)
            check([e.sequence for e in w["events"]] == list(range(1, last + 1)) and
                  w["events"] == watchers[0]["events"], "a watcher has each event once")
            check(ordered(w["rows"].values()) == ordered(fresh[0].values()),
                  "folded, they equal a fresh evaluation")
    for node in container.nodes:
        check(Rest(node).rows("floors") == control.rows("floors") and
              Rest(node).metric("drasi_diverged") == 0, f"node {node.name} has the same rows")


def timers_outlive_the_leader_and_rows_the_majority(running):
    container = cluster(running, 3, QUICK)
    leader = wait_for("a leader", container.leader)
    survivor, other = (node for node in container.nodes if node is not leader)
    api = with_rooms(Rest(survivor))
    api.query("long", "MATCH (r:Room) WHERE drasi.trueFor(r.temp > 70, duration({seconds: 1})) "
              "RETURN r.id", ["rooms"])
    api.reaction("log", "Log", ["long"])
    check(api.wait("reactions", "log")["status"]["available"], "a follower knows a connector's state")
    watch = api.watch("long")
    api.push("rooms", room("a", 71))
    leader.kill()
    watch.wait_rows([{"id": "a"}])
    check(api.metric("drasi_timer_late_seconds_count") in (1, 2),
          "the next leader runs the timer, and again if it had to wait for the grace period")
    wait_for("the reaction", lambda: api.status("reactions", "log")["behindEvents"] == 0)
    other.kill()
    wait_for("the end of the watch", watch.ended)
    check(watch.events[-1]["code"] == "unavailable", "without a majority watchers are sent away")
    _, headers, body = processes.http(survivor.url("/v1/continuousQueries/long/results"))
    check(json.loads(body)["rows"] == [{"id": "a"}] and headers["draft-stale"] == "true",
          "rows can be read, and are marked")
    check(api.call("POST", "/sources/rooms/events", room("b", 1), {"Connect-Timeout-Ms": "300"})[0]
          in (503, 504), "changes are not acknowledged")


def a_backup_restores_rows_and_events(running):
    api = with_rooms(single(running))
    api.push("rooms", room("a", 71), room("b", 72))
    file = f"{api.node.directory}/backup"
    check(api.dctl("cluster", "backup", file).code == 0, "dctl takes a backup")
    api.push("rooms", room("lost", 73))
    browser = api.watch("warm", {"Accept": "text/event-stream"})
    wait_for("a row that the backup lacks", lambda: browser.last_id)
    old = next(running.add(Queries(api.node))("Watch", query="warm"))
    api.node.kill()
    check(run([*api.node.argv(), "--verify"]).code == 0, "the store is sound")
    fresh = cluster(running, 1, start=False)
    api = Rest(fresh.nodes[0])
    check(run([*api.node.argv(), "--restore", file]).code == 0, "--restore takes it")
    fresh.start()
    api.push("rooms", deletion("a"))
    watch = api.watch("warm", {"Last-Event-ID": "3"})
    watch.wait_rows([{"id": "b", "temp": 72}])
    check([e["sequence"] for e in watch.events] == [4, 5, 6], "the query goes on where it was")
    api.watch("warm", {"Last-Event-ID": browser.last_id}, browser.folded).wait_rows(watch.rows())
    Watch(api.node, f"/v1/continuousQueries/warm/watch?afterSequence=6&clusterId={old.cluster_id}",
          rows=browser.folded).wait_rows(watch.rows())
    stream = running.add(Queries(api.node))("Watch", query="warm", afterSequence=old.sequence,
                                            clusterId=old.cluster_id)
    refused(lambda: next(stream), "OUT_OF_RANGE", "restore", "former watchers begin anew")


def a_leader_frozen_amid_a_reset_does_not_go_on(running):
    nodes, terms, applied = cluster(running, 3, QUICK), [], threading.Event()

    class Freezing(Consumer):
        def process(self, request, context):
            if not terms and applied.wait(60):
                self.frozen = wait_for("the caller", nodes.leader)
                self.frozen.server.freeze()
            terms.append(int(dict(context.invocation_metadata())["drasi-leader"].split("/")[1]))
            return super().process(request, context)
    api, consumer = with_rooms(Rest(nodes.nodes[0])), running.add(Freezing())
    api.reaction("r", "Grpc", ["warm"], address=consumer.address, protocol="drasi.v1")
    applied.set()
    try:
        wait_for("its successor", lambda: "bootstrapCompleted" in signals(consumer.events))
    finally:
        consumer.frozen.server.process.send_signal(signal.SIGCONT)
    wait_for("the thaw", lambda: Rest(consumer.frozen).call(
        "POST", "/sources/rooms/events", room("a", 71))[0] == 200)
    becomes(lambda: folded(consumer.events, "warm"), [{"id": "a", "temp": 71}], "changes follow")
    check(min(terms[1:]) > terms[0], f"only from a higher term: {terms}")


def a_full_store_refuses_changes_until_something_is_deleted(running):
    api = with_rooms(single(running, ["--raft.store_size=32MiB"]))
    api.source("bulk")
    api.query("copy", "MATCH (r:Room) RETURN r.text", ["bulk"])
    api.push("rooms", room("a", 71))
    keys = itertools.count()

    def push(source):
        return api.call("POST", f"/sources/{source}/events/batch",
                        [room(str(next(keys)), 1, text="x" * 50000) for _ in range(10)])[0]
    wait_for("a refusal", lambda: push("bulk") == 429, 60)
    check(api.rows("warm") == [{"id": "a", "temp": 71}], "rows can be read")
    api.must("DELETE", "/v1/continuousQueries/copy")
    api.must("DELETE", "/v1/sources/bulk")
    for _ in range(20):
        wait_for("room", lambda: push("rooms") == 200)
    check(api.node.stop() == 0, "deleting has made room")


def many_queries_do_not_overrun_the_store(running):
    api = with_rooms(single(running, ["--raft.store_size=32MiB"]))
    api.push("rooms", room("a", 0, text="x" * 50000))
    for i in range(4):
        api.query(f"copy{i}", "MATCH (r:Room) RETURN r.temp, r.text", ["rooms"])
    status, _ = api.call("POST", "/sources/rooms/events/batch", [room("a", i) for i in range(1000)])
    check(status in (200, 429) and api.call("GET", "/v1/sources")[0] == 200,
          "the node outlives a small request whose events are larger than the store")


main(nothing_is_lost_or_doubled_when_nodes_are_killed,
     timers_outlive_the_leader_and_rows_the_majority, a_backup_restores_rows_and_events,
     a_leader_frozen_amid_a_reset_does_not_go_on,
     a_full_store_refuses_changes_until_something_is_deleted, many_queries_do_not_overrun_the_store)
