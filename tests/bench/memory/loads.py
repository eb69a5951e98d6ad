"""The work of each service. A function starts the service and returns its step, which does one operation for
each number of a range. The numbers never repeat, and the stored data stay bounded."""
from __future__ import annotations

import subprocess
import time
from collections.abc import Callable
from typing import Any

import bench
import draco as draco_helpers
from drasi import deletion, room
from nodes import CONNECTIONS, Nodes

Step = Callable[[range], None]
TEXT = "x" * 128
KEYS = 1000
EVENTS_PER_S = 4000  # timers trim the dedupe windows, and they must have run during the warm-up
CHECKPOINTS = "--raft.checkpoint_entries=20000"  # so that the warm-up has some


def expect(found: Any, wanted: Any) -> None:
    if found != wanted:
        raise bench.Failed(f"{str(found)[:300]} instead of {str(wanted)[:300]}")


def chassis(nodes: Nodes) -> Step:
    nodes.start("echo", [f"--service.entrypoint={nodes.running.service('blueprint').address}"])

    def step(numbers: range) -> None:
        answers = nodes.call_many("/examples.echo.v1.EchoService/Speak", [{"input": str(n)} for n in numbers])
        expect(answers, [{"output": str(n)} for n in numbers])
    return step


def blueprint(nodes: Nodes) -> Step:
    api = "core.registry.key_value.v1"
    kind = {"@type": f"type.googleapis.com/{api}.Value"}
    nodes.start("blueprint", [CHECKPOINTS, "--blueprint.history.time=1s"])

    def step(numbers: range) -> None:
        puts = [{"key": f"k{n % KEYS}", "value": {**kind, "data": f"{n:0128}"}} for n in numbers]
        nodes.call_many(f"/{api}.KeyValueService/Set", puts)
        stored = nodes.call(f"/{api}.KeyValueService/Get", {**puts[-1], "value": kind})
        expect(stored["value"], puts[-1]["value"])
    return step


def catalyst(nodes: Nodes) -> Step:
    api, group = "/draft.events.v1", {"stream": "s", "group": "g"}
    nodes.start("catalyst", ["--raft.checkpoint_size=16MiB"] if nodes.cluster else [])
    nodes.call(f"{api}.StreamService/Create", {"config": {
        "name": "s", "takes": [{"type": "t"}], "eventsMax": 10_000, "dedupeMs": 3_600_000}})
    nodes.call(f"{api}.GroupService/Create", {"config": {"stream": "s", "name": "g"}})

    def step(numbers: range) -> None:
        due = time.monotonic() + len(numbers) / EVENTS_PER_S
        events = [{"specversion": "1.0", "id": str(n), "source": "/b", "type": "t", "data": TEXT}
                  for n in numbers]
        nodes.call_many("/events", [events[i::CONNECTIONS] for i in range(CONNECTIONS)],
                        content_type="application/cloudevents-batch+json")
        ids: list[int] = []
        while len(ids) < len(numbers):
            got = nodes.call(f"{api}.GroupService/Pull", {**group, "max": 1000, "waitMs": 30_000})
            answers = [{"token": delivery["token"]} for delivery in got["deliveries"]]
            expect(nodes.call(f"{api}.GroupService/Answer", {**group, "answers": answers}), {})
            ids += [int(delivery["event"]["id"]) for delivery in got["deliveries"]]
        expect(sorted(ids), list(numbers))
        bench.pause(due - time.monotonic())
    return step


class Proxies:
    """Ten clients of Delta xDS that follow the routes of the host h0."""

    def __init__(self, fuse: str) -> None:
        self.child = subprocess.Popen(
            [f"{bench.GENERATORS}/xds_load", "--fuse", fuse, "--name", "h0", "--clients", "10",
             "--type", "type.googleapis.com/envoy.config.route.v3.RouteConfiguration"],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def run_command(self, command: str) -> None:
        assert self.child.stdin and self.child.stdout
        print(command, file=self.child.stdin, flush=True)
        if not self.child.stdout.readline():
            raise bench.Failed("xds_load ended")

    def remove(self) -> None:
        self.child.kill()
        self.child.wait()


def fuse(nodes: Nodes) -> Step:
    nodes.start("fuse", [f"--service.entrypoint={nodes.running.service('blueprint').address}"])

    def change_routes(numbers: range) -> None:
        routes = [{"route": {"name": f"r{i}", "match": {"host": f"h{i}", "prefix": f"/v{n}"},
                             "enableHttp2": True, "targets": [{"service": "echo"}]}}
                  for i, n in enumerate(numbers)]
        for answer in nodes.call_many("/core.control_plane.networking.v1.NetworkingService/AddRoute", routes):
            expect(answer["code"], "OK")

    change_routes(range(-CONNECTIONS, 0))
    proxies = nodes.running.add(Proxies(nodes.all[0].address))
    proxies.run_command("sync")

    def step(numbers: range) -> None:
        proxies.run_command("mark")
        change_routes(numbers)
        proxies.run_command("await")
    return step


def draco(nodes: Nodes) -> Step:
    api, keys = draco_helpers.API, nodes.running.directory("keys")
    draco_helpers.make_key(keys)
    nodes.start("draco", [CHECKPOINTS, f"--draco.keys={keys}", nodes.start_catalyst()])
    extension = nodes.call(f"{api}.ExtensionService/Publish", {"name": "bench", "versions": [
        {"version": "1.0", "profiles": [{"name": "default", "executionModel": "agent/v1"}]}]})
    request = {"extensionId": extension["id"], "extensionVersionId": extension["versions"][0]["id"]}

    def step(numbers: range) -> None:
        nodes.call_many(f"{api}.ExecutionService/Create",
                        [{**request, "idempotencyKey": str(n)} for n in numbers])
        jobs = nodes.call(f"{api}.AgentService/Take", {
            "agent": "a", "extensions": ["bench"], "max": len(numbers), "withoutSignatures": True})["jobs"]
        expect(len(jobs), len(numbers))
        nodes.call_many(f"{api}.ExecutionService/Report", [
            {"executionId": job["executionId"], "statusUpdateKey": job["statusUpdateKey"],
             "status": "Succeeded"} for job in jobs])
        nodes.call_many(f"{api}.ExecutionService/Delete",
                        [{"executionId": job["executionId"]} for job in jobs])
    return step


def drasi(nodes: Nodes) -> Step:
    nodes.start("drasi", [CHECKPOINTS, nodes.start_catalyst()])
    nodes.call("/v1/queryContainers/default", {"outboxEvents": 10_000}, "PUT")
    nodes.call("/v1/sources/rooms", {"kind": "Push"}, "PUT")
    queries = {"size": "MATCH (r:Room) RETURN count(r) AS n",
               "warm": "MATCH (r:Room) WHERE r.temp >= 90 RETURN r.id AS id",
               "late": "MATCH (r:Room) WHERE drasi.trueFor(r.temp >= 90, duration({hours: 1})) "
                       "RETURN r.id AS id"}
    for name, text in queries.items():
        nodes.call(f"/v1/continuousQueries/{name}",
                   {"query": text, "sources": {"subscriptions": [{"id": "rooms"}]}}, "PUT")
        nodes.call(f"/v1/continuousQueries/{name}/ready-wait", {}, "GET")
    nodes.call("/v1/reactions/events",
               {"kind": "Catalyst", "queries": {"warm": ""}, "properties": {"stream": "out"}}, "PUT")

    def step(numbers: range) -> None:
        nodes.call_many("/sources/rooms/events/batch?atomic=true",
                        [[room(str(n), n % 100), deletion(str(n - KEYS))] for n in numbers])
        result = nodes.call("/v1/continuousQueries/size/results", {}, "GET")
        expect(result["rows"], [{"n": min(numbers.stop, KEYS)}])
    return step
