#!/usr/bin/python3
"""Work that has stopped is a finding of dctl status, or a check of /readyz."""
import json
import os
import signal
from pathlib import Path

import lib  # noqa: F401
import draco
import drasi
from door import Door
from e2e import ALL, check, dctl, dctl_ok, main, processes, wait_for
from findings import finds

OFTEN = "--service.report_interval=200ms"
EXTENSION = json.dumps({"name": "shout", "versions": [
    {"version": "1.0", "profiles": [{"name": "default", "executionModel": "agent/v1"}]}]})


def readyz(service, query=""):
    status, _, body = processes.http(service.url(f"/readyz{query}"), seconds=30)
    return status, json.loads(body or "{}")


def problem(service, name):
    return readyz(service)[1].get("problems", {}).get(name)


def draco_with_an_extension(running):
    at = running.service("blueprint").address
    hub = draco.start_node(running, [f"--service.entrypoint=http://{at}", OFTEN])
    wait_for("its registration", lambda: readyz(hub, "?registered")[0] == 200)
    dctl_ok(hub.address, "extensions", "publish", "-f", "-", stdin=EXTENSION)
    return at, hub


def tokens_end_and_schedules_miss(running):
    at, hub = draco_with_an_extension(running)
    create = ("agents", "token", "create", "--extension=shout", "-o", "json")
    token = dctl_ok(hub.address, *create, "--expires=13d").json()
    finds("the only token ends soon", at, [f"token-ends/{token['id']}"])
    dctl_ok(hub.address, *create)
    finds("it has a successor", at, [])
    dctl_ok(hub.address, "schedules", "create", "tick", "shout", "--every=1s", "--skip-if-running")
    wait_for("a skip", lambda: "is still" in dctl_ok(hub.address, "schedules", "get", "tick").out, 60, 0.3)
    finds("an intended skip is no finding", at, [], "--ignore=executions-wait")
    dctl_ok(hub.address, "schedules", "create", "tick", "shout", "--every=1s", "--replace")
    done = dctl(hub.address, "limits", "set", "--extension=shout", "--max-waiting=1")
    check(done.code == 0 and done.err == "", f"one limit is set without a warning {done.err}")
    tenant = dctl_ok(hub.address, "schedules", "get", "tick", "-o", "json").json()["tenant"]
    finds("a miss is", at, [f"schedule-missed/{tenant}/tick"], "--ignore=executions-wait")
    dctl_ok(hub.address, "schedules", "pause", "tick")
    finds("until the schedule is paused", at, [], "--ignore=executions-wait")


def a_job_that_nobody_takes_is_found(running):
    at, hub = draco_with_an_extension(running)
    dctl_ok(hub.address, "executions", "create", "shout", "-d", "1")
    owner = dctl_ok(hub.address, "extensions", "get", "shout", "-o", "json").json()["owner"]
    (found,) = finds("it is found after a minute", at, [f"executions-wait/{owner}/shout"], seconds=150)
    check(found["text"].startswith("No agent takes"), found["text"])


def a_long_poll_is_not_slow(running):
    _, hub = draco_with_an_extension(running)
    token = dctl_ok(hub.address, "agents", "token", "create", "--extension=shout").out.strip()
    take = "/draft.extensions.v1.AgentService/Take"
    request = json.dumps({"agent": "idle", "extensions": ["shout"], "waitMs": 3000}).encode()
    headers = {"content-type": "application/json", "authorization": f"Bearer {token}"}
    check(processes.http(hub.url(take), request, headers, seconds=60)[0] == 200, "an agent waits in vain")
    wait_for("the metric", lambda: hub.metric(f'draft_rpc_server_seconds_count{{method="{take}"}}'))
    check(hub.metric(f'draft_rpc_server_seconds_sum{{method="{take}"}}') < 2, "its wait is no latency")
    spans = processes.http(hub.url("/draft.process.v1.ProcessService/Spans"), b'{"slowOrFailed":true}',
                           {"content-type": "application/json"}, seconds=60)
    check(spans[0] == 200 and b"/Take" not in spans[2], "nor is its span kept as slow")


def new_jobs_are_no_changes_of_the_platform(running):
    _, hub = draco_with_an_extension(running)
    job = dctl_ok(hub.address, "executions", "create", "shout", "-d", "1", "-o", "json").json()
    dctl_ok(hub.address, "executions", "cancel", job["executionId"])

    def actions():
        look = processes.http(hub.url("/draft.process.v1.ProcessService/Look"), b"{}",
                              {"content-type": "application/json"}, seconds=60)[2]
        return [action["method"].split("/")[-1] for action in json.loads(look).get("actions", [])]
    wait_for("the cancellation", lambda: "Cancel" in actions())
    check("Create" not in actions(), "an operator's cancellation is noted, and the new job is not")


def an_expired_process_at_a_configured_address_is_one_instance(running):
    at = running.service("blueprint", ["--blueprint.registry.ttl=2s"]).address
    fuse = running.service("fuse", [f"--service.entrypoint=http://{at}", OFTEN])
    wait_for("its registration", lambda: readyz(fuse, "?registered")[0] == 200)
    fuse.kill()

    def states(endpoint):
        report = dctl(at, "status", "-o", "json", "--timeout=30s",
                      env={"DRAFT_ROUTES_ENDPOINT": endpoint}).json()
        return [i["state"] for s in report["services"] if s["name"] == "fuse" for i in s["instances"]]
    wait_for("its expiry", lambda: "expired" in states(fuse.address), 60, 0.3)
    for endpoint in (fuse.address, f"http://{fuse.address}"):
        check(states(endpoint) == ["expired"], f"with {endpoint} it is counted once")


def a_source_drops_events_or_fails(running):
    at = running.service("blueprint").address
    member = [f"--service.entrypoint=http://{at}", OFTEN]
    catalyst = running.service("catalyst", member)
    node = running.service("drasi", [*member, f"--brokers.catalyst.url=http://{catalyst.address}"])
    api = drasi.Rest(node)
    dctl_ok(catalyst.address, "streams", "create", "bills")
    api.must("PUT", "/v1/sources/bills",
             {"kind": "Catalyst", "properties": {"stream": "bills", "label": "Bill"}})
    dctl_ok(node.address, "sources", "wait", "bills")
    finds("all is well", at, [])
    dctl_ok(catalyst.address, "events", "produce", "-s", "bills", "--type=bill", "{}")  # without a subject
    (found,) = finds("an event is dropped", at, ["source-incident/bills"])
    check("cannot be read" in found["reason"], found["reason"])
    dctl_ok(catalyst.address, "streams", "purge", "bills")
    dctl_ok(node.address, "sources", "load", "bills")
    finds("after a load only its dead change is left", at, ["dead-changes"])
    dctl_ok(catalyst.address, "streams", "purge", "drasi.dead")
    api.must("PUT", "/v1/sources/other",
             {"kind": "Catalyst", "properties": {"stream": "absent", "label": "Bill"}})
    wait_for("the check", lambda: problem(node, "sources"))
    finds("a source that fails is one finding", at, ["source-failing/other"])


def streams_of_changes_have_limits_and_a_check(running):
    catalyst = running.add(processes.service("catalyst", [OFTEN]))
    broker = f"--brokers.catalyst.url=http://{catalyst.address}"
    blueprint = running.service("blueprint", [broker])
    at = blueprint.address
    check("'blueprint'" in wait_for("the check", lambda: problem(blueprint, "changes"), 60, 0.3),
          "changes that do not reach Catalyst make Blueprint degraded")
    catalyst.spawn([f"--service.entrypoint=http://{at}"]).listening().wait_ready()
    draco.start_node(running, [broker])

    def configs():
        streams = json.loads(processes.http(catalyst.url("/draft.events.v1.StreamService/List"), b"{}",
                                            {"content-type": "application/json"}, seconds=30)[2])
        found = [s["config"] for s in streams.get("streams", []) if s["config"]["name"] != "default"]
        return len(found) == 2 and found
    for config in wait_for("both streams", configs, 60, 0.3):
        check((config.get("ageMaxMs"), config.get("bytesMax")) == (str(7 * 86400_000), str(1 << 30)),
              f"{config['name']} keeps a week and 1 GiB")
    wait_for("the check to pass", lambda: not problem(blueprint, "changes"), 60)
    finds("all is well", at, [], "--expect=catalyst")
    dctl_ok(catalyst.address, "streams", "update", "executions", "--max-age=0", "--max-bytes=0")
    (found,) = finds("one without limits is found", at, ["stream-unlimited/executions"])
    dctl_ok(catalyst.address, *found["advice"].split("dctl ")[1].split())
    finds("and the advice ends that", at, [])


def instances_with_their_own_files_are_found(running):
    at = running.service("blueprint").address
    folder = running.directory("databases")
    os.symlink(folder, f"{folder}/link")

    def start(name, file):
        service = running.service("sql_ledger", [f"--service.entrypoint=http://{at}", "--service.name=ledger",
                                                 f"--databases.main.url=sqlite:{folder}/{file}", OFTEN],
                                  name=name)
        wait_for("its registration", lambda: readyz(service, "?registered")[0] == 200)
    start("first", "one.db")
    start("second", "link/one.db")
    finds("two instances share a file", at, [], "--expect=ledger")
    start("third", "other.db")
    finds("a third has its own", at, ["databases-differ/ledger"])


def a_service_says_that_it_is_not_registered(running):
    blueprint = running.add(processes.service("blueprint"))
    echo = running.service("echo", [f"--service.entrypoint=http://{blueprint.address}", OFTEN])
    status, body = readyz(echo, "?registered")
    check(status == 503 and body["registered"] is False, f"before its first registration: {body}")
    check(dctl(None, "probe", echo.url("/readyz?registered")).code != 0, "dctl probe sees that")
    check("has not registered" in wait_for("the check", lambda: problem(echo, "registry")), "it is degraded")
    check(readyz(echo)[0] == 200, "and ready")
    blueprint.start()
    check(readyz(blueprint, "?registered")[0] == 200, "Blueprint waits for no registration")
    wait_for("the registration", lambda: readyz(echo, "?registered")[0] == 200, 60)
    wait_for("the check to pass", lambda: not problem(echo, "registry"))
    blueprint.kill()
    check("no longer find" in wait_for("the check", lambda: problem(echo, "registry")), "Blueprint is lost")
    check(readyz(echo, "?registered")[0] == 200, "which takes no instance out of service")


def a_frozen_worker_of_haproxy_is_found(running):
    door = Door(running)
    door.add({"name": "a", "match": {"path_prefix": "/a"}, "respond": {"status": 200}})
    master = next(Path(door.fuse.data).rglob("haproxy.pid")).read_text().split()[0]
    children = Path(f"/proc/{master}/task/{master}/children")
    worker = int(wait_for("one worker", lambda: len(found := children.read_text().split()) == 1 and found)[0])
    os.kill(worker, signal.SIGSTOP)
    try:
        check("does not answer" in wait_for("the check", lambda: problem(door.fuse, "haproxy"), 90, 0.3),
              "the check haproxy fails")
    finally:
        os.kill(worker, signal.SIGCONT)
    door.fuse.wait_ready(60)


main(tokens_end_and_schedules_miss, a_long_poll_is_not_slow, a_source_drops_events_or_fails,
     streams_of_changes_have_limits_and_a_check, instances_with_their_own_files_are_found,
     a_service_says_that_it_is_not_registered, a_frozen_worker_of_haproxy_is_found,
     new_jobs_are_no_changes_of_the_platform, an_expired_process_at_a_configured_address_is_one_instance,
     *[a_job_that_nobody_takes_is_found] * ALL)
