#!/usr/bin/python3
"""Draco and Drasi beside the other services, and the mistakes of someone who is new to them."""
import json
import pathlib

import lib  # noqa: F401
from draco import start_one
from drasi import WARM, room, single, with_rooms
from e2e import check, dctl, main, processes, run, wait_for


def dctl_finds_the_service_of_a_command(running):
    blueprint = running.service("blueprint")
    api = with_rooms(single(running, [f"--service.entrypoint=http://{blueprint.address}"]))
    api.push("rooms", room("a", 80))
    for name, env in (("registry", {}), ("variable", {"DRAFT_QUERIES_ENDPOINT": api.node.address})):
        def ask(*words):
            return dctl(None, *words, env={"DRAFT_ENDPOINT": blueprint.address, **env})
        wait_for("Drasi", lambda: ask("queries", "list").code == 0)
        for words in (("watch", "warm"), ("try", WARM)):
            done = ask("queries", *words, "-n", "1")
            check(done.out.startswith("+"), f"{words[0]} by the {name} {done.err}")
        check("leader blueprint" in ask("cluster", "status").out, "the cluster is Blueprint's")
        check("leader drasi" in ask("cluster", "status", "--service", "drasi").out, "or the named one")
        file = f"{api.node.directory}/{name}"
        ask("cluster", "backup", file, "--service", "drasi")
        done = run([f"{processes.BIN}/drasi", "--restore", file, f"--service.data_directory={file}.d"])
        check(done.code == 0, f"the backup is Drasi's {done.err}")


def data_of_another_service_is_refused(running):
    hub = start_one(running, ["--raft.node-id=n1", "--raft.new_cluster=true"])
    hub.publish("pdf")
    hub.node.stop()
    for program in ("drasi", "blueprint"):
        done = run([f"{processes.BIN}/{program}", *hub.node.argv()[1:]])
        check(done.code == 2 and "holds the data of draco" in done.err, f"{program}: {done.err[-200:]}")
    hub.node.start()


def configuration_of_another_service_is_refused(running):
    folder = running.add(processes.service("draco")).directory
    pathlib.Path(folder, "config.yaml").write_text("service: {name: greet}\n")
    for program in ("draco", "drasi"):
        check(run([f"{processes.BIN}/{program}", "--check-config"], cwd=folder).code == 2, program)


def names_that_match_nothing_are_reported(running):
    api = with_rooms(single(running))
    check(not api.status("continuousQueries", "warm")["warnings"], "a source may be empty")
    api.push("rooms", room("a", 80))
    done = api.dctl("queries", "explain", "MATCH (a:Room)-[:NEAR]->(b:room) RETURN a")
    check(done.err.count("warning") == 1 and "label 'room'" in done.err, f"a label: {done.err}")
    api.source("drivers", "Catalyst", stream="drivers", label="Driver")
    api.query("q", "MATCH (a)-[:KNOWS]->(b)-[:LIKES]->(c) RETURN a", ["drivers"], wait=False,
              joins=[{"id": "LIKES", "keys": [{"label": "Driver", "property": p} for p in "xy"]}])
    warnings = str(api.status("continuousQueries", "q")["warnings"])
    check("'KNOWS' matches nothing" in warnings and "LIKES" not in warnings, "a forgotten join")
    change = room("b", 80)
    change["element"]["props"] = {"temp": 90}
    api.push("rooms", change)
    del change["element"]["properties"]
    api.refuses(400, "'props'", "POST", "/sources/rooms/events", change)


def dctl_rounds_no_integer(running):
    api = with_rooms(single(running))
    for value, code in ((2**53, 0), (1e18, 0), (f'" {2**60} ', 0), (2**53 + 1, 1), ([-2**60 - 1], 1)):
        change = json.dumps(room("a", value) | {"timestamp": 1767225600 * 10**9})
        done = api.dctl("sources", "push", "rooms", change)
        check(done.code == code, f"{value} {done.err}")


def dctl_says_what_to_do(running):
    hub = start_one(running)
    hub.publish("pdf")
    for words, hint in (("extensions list", "'extensions search'"), ("sources apply -f x", "'queries apply'"),
                        ("executions run pdf -d @/dev/null", "is empty"),
                        ("executions run pdf --timeout 5s", "the execution goes on")):
        done = dctl(hub.node.address, *words.split())
        check(done.code != 0 and hint in done.err, f"{words}: {done.err!r}")


main(dctl_finds_the_service_of_a_command, data_of_another_service_is_refused,
     configuration_of_another_service_is_refused, names_that_match_nothing_are_reported,
     dctl_rounds_no_integer, dctl_says_what_to_do)
