#!/usr/bin/python3
"""The reaction Draco starts one execution for each row that enters a result."""
import json

import lib  # noqa: F401
import draco
import drasi
from consumers import becomes, says
from drasi import room
from e2e import check, dctl_ok, main, wait_for


def requests(hub):
    return drasi.ordered(json.loads(hub.on("Inspect", e)["request"]["requestData"]) for e in hub.executions())


def has_jobs(hub, rooms, text):
    becomes(lambda: "".join(request["id"] for request in requests(hub)), rooms, text)


def a_row_starts_one_execution(running):
    hub, rest = draco.start_one(running), drasi.with_rooms(drasi.single(running))
    hub.publish("cool")

    def apply(name="r"):
        rest.reaction(name, "Draco", ["warm"], extension="cool", tenant="acme", address=hub.node.address)
    rest.push("rooms", room("a", 71))
    apply()
    has_jobs(hub, "a", "a row that was there")
    first = hub.executions()[0]
    check(first["executor"]["tenantId"] == "acme" and first["properties"]["query"] == "warm", str(first))
    rest.push("rooms", room("a", 72), room("b", 71), room("b", 0), room("b", 71))
    has_jobs(hub, "abb", "an update starts none, a return does")
    rest.node.kill()
    rest.node.start()
    rest.must("DELETE", "/v1/reactions/r")
    rest.push("rooms", room("c", 71))
    apply()
    has_jobs(hub, "abbc", "Draco knows the rows that are sent again, also a changed one")

    becomes(lambda: rest.status("reactions", "r")["behindEvents"], 0, "the position is saved")
    for execution in hub.executions():
        hub.on("Cancel", execution)
        hub.on("Delete", execution)
    hub.node.stop()
    rest.must("PUT", "/v1/queryContainers/default", {"outboxEvents": 10})
    rest.push("rooms", room("d", 71))
    says(rest, "reactions", "r", "ask Draco")
    rest.push("rooms", *(room("a", 80 + n) for n in range(100)))
    hub.node.start()
    says(rest, "reactions", "r", "have left the outbox")
    has_jobs(hub, "d", "a reset skips the rows whose executions are gone")
    apply("other")
    has_jobs(hub, "abcdd", "another reaction has its own")


def what_cannot_start_is_reported(running):
    hub, rest = draco.start_one(running), drasi.with_rooms(drasi.single(running))
    rest.query("large", "MATCH (r:Room) RETURN [n IN range(1, 6) | r.note] AS notes", ["rooms"])
    rest.reaction("r", "Draco", ["large"], extension="cool", address=hub.node.address)
    says(rest, "reactions", "r", "E103")
    hub.publish("cool", inputObjects=[{"name": "in"}])
    says(rest, "reactions", "r", "has input objects")
    hub.publish("cool", {"name": "gpu"}, version="2.0")
    says(rest, "reactions", "r", "has no profile 'default'")
    hub.publish("cool", version="3.0")
    rest.push("rooms", room("a", 1, note="x" * 50000), room("b", 1, note="y"))
    becomes(lambda: requests(hub), [{"notes": ["y"] * 6}, {}], "a row that is too large holds up no other")
    says(rest, "reactions", "r", "exceeds 256 KiB")


def a_row_with_another_key_starts_a_job_that_can_be_found(running):
    hub, rest = draco.start_one(running), drasi.single(running)
    hub.publish("cool")
    rest.source("s")
    rest.query("q", "MATCH (c:C) UNWIND c.failed AS id RETURN id, c.note", ["s"])
    settings = {"extension": "cool", "address": hub.node.address}
    for keys, warning in (None, "starts no job"), (["Id"], "has none of the 'keyColumns'"):
        rest.reaction("r", "Draco", ["q"], keyColumns=keys, **settings)
        says(rest, "reactions", "r", warning)
    rest.must("DELETE", "/v1/reactions/r")
    rest.reaction("keyed", "Draco", ["q"], keyColumns=["id"], **settings)
    rest.push("s", drasi.node("c", "C", failed=[17], note="a"))
    wait_for("the first job", hub.executions)
    rest.push("s", *(drasi.node("c", "C", failed=[n], note=note) for n, note in zip((18, 18, 17), "bcd")))
    becomes(lambda: [r["note"] for r in requests(hub)], ["a", "d", "b"], "only a new key starts a job")
    check(rest.status("reactions", "keyed")["warnings"] == [], "nothing is left to warn of")

    def find(*pairs):
        flags = [f"--property={pair}" for pair in pairs]
        return len(dctl_ok(hub.node.address, "executions", "list", *flags, "-o", "json").json())
    check([find("id=17"), find("id=18", "query=q"), find("id=18", "query=other")] == [2, 1, 0],
          "dctl finds it")
    check(len(hub.executions(properties={"id": "18"})) == 1, "Draco applies the filter")


main(a_row_starts_one_execution, what_cannot_start_is_reported,
     a_row_with_another_key_starts_a_job_that_can_be_found)
