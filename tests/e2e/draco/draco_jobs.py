#!/usr/bin/python3
"""Logs, retry policies, delays, schedules, limits and changes by filter, by API and dctl."""
import json
import os
import sys
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from draco import Hub, ids, refuses, start_cluster, start_one  # noqa: E402
from draco_desk import Desk  # noqa: E402
from draco_files import SMALL  # noqa: E402
from e2e import check, grpc, main, processes, wait_for  # noqa: E402
from rest import body_of, request_for, rest  # noqa: E402


def start(running):
    hub = start_one(running, SMALL)
    return hub, Desk(running, hub.node.address)


def metric(hub, name, extension):
    """None while the extension has no series."""
    lines = processes.http(hub.node.url("/metrics"))[2].decode().splitlines()
    return next((int(line.split()[-1]) for line in lines
                 if line.startswith(f"draco_extension_{name}{{") and f'extension="{extension}"' in line),
                None)


def a_command_logs_and_is_tried_again_by_its_policy(running):
    hub, desk = start(running)
    work = hub.publish("work", {"retryFailures": True, "retryPause": "1h", "retryBackoff": "fixed"})
    made = desk.json("executions create work --attempts 2 --property a=b -d", '{"n":1}')
    short = made["executionId"][-8:]
    desk.agent("work", r"""printf 'hello %s \033[31m\377\000!\n' $ATTEMPT
        until [ -e "$AT/go$ATTEMPT" ]; do sleep 0.1; done
        [ $ATTEMPT = 2 ] || { echo broken >&2; exit 1; }
        for i in $(seq 100); do printf 'ü%.0s' $(seq 500); echo " $i"; done""")
    first = wait_for("the log", lambda: hub.on("GetLog", made).get("text"), every=0.2)
    check(first == "hello 1 \\x1b[31m\\xff\\x00!\n", f"a line comes while it runs, as text: {first!r}")
    desk.write("go1", "")
    wait_for("the pause", lambda: hub.get(made).get("notBefore"), every=0.1)
    check(hub.get(made)["reason"] == "Error", "the failure is tried again")
    check(desk.ok("executions list").out.splitlines()[1].split()[4:7] == ["work", "default", "Error"],
          "the list names extension, tenant and reason")
    check(desk.ok("executions logs", short).out == first + "broken\n", "its last line came with its end")
    desk.ok("executions promote", short)
    with ThreadPoolExecutor() as pool:
        followed = pool.submit(desk.ok, "executions logs -f", short)
        wait_for("the second attempt", lambda: "hello 2" in hub.on("GetLog", made).get("text", ""), every=0.2)
        desk.write("go2", "")
        check(followed.result().out.endswith("ü 100\n"), "--follow ends with the execution")
    last = desk.ok("executions logs", short)
    check(65535 <= len(last.out.encode()) <= 65536 and set(last.out) <= set("ü 0123456789\n")
          and "bytes are not kept" in last.err, "the last 64 KiB stay, in whole characters")
    check(desk.ok("executions logs --attempt 1", short).out.endswith("broken\n"), "so does the first attempt")
    desk.refuses("executions logs --attempt 3", "the latest is 2", short)
    seen = desk.json("executions inspect", short)
    check((seen["request"]["requestData"], seen["request"]["attempts"], seen["request"]["properties"])
          == ({"n": 1}, 2, {"a": "b"}), f"the request: {seen['request']}")
    check([(a["status"], a.get("reason"), a.get("statusMessage")) for a in seen["attempts"]]
          == [("Queued", "Error", "broken"), ("Succeeded", None, None)], f"the attempts: {seen['attempts']}")
    check("broken" in desk.ok("executions inspect", short).out, "they are in the table, too")
    for fields, word in (({"retryBackoff": "x"}, "Linear"), ({"attempts": 101}, "100"),
                         ({"delay": "1"}, "90s"), ({"delay": "367d"}, "366"),
                         ({"delay": "1s", "startAt": "2020-01-01T00:00:00Z"}, "both")):
        refuses(lambda: hub.create(work, **fields), "INVALID_ARGUMENT", word, str(fields))
    refuses(lambda: hub.publish("bad", {"retryJitter": 101, "retryPauseMax": "x"}), "INVALID_ARGUMENT",
            ["retryJitter", "retryPauseMax"], "a profile")


def the_last_lines_of_a_canceled_attempt_are_kept(running):
    hub, desk = start(running)
    work = hub.publish("work")
    direct = hub.publish("direct", {"executionMode": "Direct", "directExecutionTokenDuration": "1h"})
    made = hub.create(direct)
    hub.on("Cancel", made)
    refuses(lambda: hub.report(made["token"], "Succeeded", log="late\n"), "ABORTED", "E116", "a late report")
    check((hub.on("GetLog", made)["text"], hub.get(made)["status"]) == ("late\n", "Canceled"),
          "only its log counts")
    made = hub.create(work)
    desk.agent("work", "trap 'echo stopped; exit' TERM; echo begun; while :; do sleep 0.1; done")
    wait_for("the log", lambda: hub.on("GetLog", made).get("text"), every=0.2)
    hub.on("Cancel", made)
    wait_for("its last line", lambda: hub.on("GetLog", made)["text"].endswith("stopped\n"), every=0.2)


class EarlierDraco(grpc.GenericRpcHandler):
    """Passes all calls on but ChangeMany."""

    def __init__(self, target):
        self.channel = grpc.insecure_channel(target)
        self.server = grpc.server(ThreadPoolExecutor(2), [self])
        self.address = f"127.0.0.1:{self.server.add_insecure_port('127.0.0.1:0')}"
        self.server.start()

    def remove(self):
        self.server.stop(0)
        self.channel.close()

    def service(self, details):
        if details.method.endswith("/ChangeMany"):
            return None
        call = self.channel.unary_unary(details.method)
        return grpc.unary_unary_rpc_method_handler(lambda data, _: call(data, timeout=60))


def an_earlier_draco_deletes_by_the_filters_that_it_knows(running):
    hub = start_one(running, SMALL)
    desk = Desk(running, running.add(EarlierDraco(hub.node.address)).address)
    work = hub.publish("work")
    spared = hub.create(work)
    hub.on("Cancel", hub.create(work))
    for words in ("--dry-run", "--tenant default", "--older-than 1h"):
        desk.refuses(f"executions delete --extension work {words}", "")
    check(len(hub.executions()) == 2, "it would ignore those, so nothing is deleted")
    desk.ok("executions delete --extension work")
    check(ids(hub.executions()) == ids([spared]), "the one that has ended is deleted")


def a_filter_retries_cancels_promotes_and_deletes(running):
    hub, desk = start(running)
    work, other = hub.publish("work"), hub.publish("other")
    spared = hub.create(other, delay="1d")
    with ThreadPoolExecutor(4) as pool:
        made = list(pool.map(lambda _: hub.create(work, delay="1d"), range(105)))
    check(not hub.take(work) and len(hub.executions(delayed=True)) == 106, "all are delayed")
    check(desk.ok("executions cancel --extension work --dry-run").out.count("matches") == 105, "a dry run")
    desk.ok("executions promote --extension work --version 1.0")
    check(ids(hub.executions(delayed=True)) == ids([spared]), "both pages are promoted, and no other")
    jobs = hub.take(work, max=3)
    for job, status in zip(jobs, ("Failed", "Failed", "ValidationFailed")):
        hub.report(job, status)
    check(desk.ok("executions retry --reason Invalid").out == "", "what cannot be retried is left out")
    retried = [line.split()[0] for line in desk.ok("executions retry --dead").out.splitlines()]
    check(sorted(retried) == sorted(ids(jobs[:2])), "the dead letters are retried")
    desk.refuses("executions delete --status Queued --extension other", "cancel it")
    desk.ok("executions cancel --extension work --profile default --tenant default")
    check(len(hub.executions(status="Canceled")) == len(made) - 1, "all that had not ended are canceled")
    check(desk.ok("executions delete --older-than 1h").out == "", "none is so old")
    desk.ok("executions delete --all")
    check(ids(hub.executions()) == ids([spared]), "all that have ended are deleted")
    desk.refuses("executions cancel --status", "either IDs", "")
    desk.refuses("executions cancel --status Queued --tenant", "--tenant is empty", "")
    refuses(lambda: hub.call("ExecutionService/ChangeMany", action="Cancel", filter={}), "INVALID_ARGUMENT",
            "no condition", "an empty filter")
    soon = body_of(rest(hub, "POST", "/execution", request_for(work, delay="1s")), 202)
    check("notBefore" in soon and ids(hub.take(work, waitMs=40000)) == ids([soon]), "a delay ends by itself")


def pauses_and_limits_change_while_agents_wait(running):
    hub, desk = start(running)
    work, other = hub.publish("work"), hub.publish("other")
    direct = hub.publish("direct", {"executionMode": "Direct", "directExecutionTokenDuration": "1h"})
    desk.ok("extensions pause work")
    first = hub.create(work)
    check(not hub.take(work) and "'work' is paused" in hub.on("Inspect", first)["heldBy"],
          "it waits, and says why")
    check("no attempt has begun" in desk.ok("executions logs", first["executionId"]).err
          and "no such execution" in desk.ok("executions retry --all").err, "dctl says why it is silent")
    wait_for("the age", lambda: metric(hub, "oldest_seconds", "work"), every=0.2)
    check((metric(hub, "queued", "work"), metric(hub, "paused", "work")) == (1, 1), "the metrics show it")
    with ThreadPoolExecutor() as pool:
        def waiting(name, extension):
            take = pool.submit(hub.take, extension, agent=name, waitMs=50000)
            wait_for("the agent", lambda: name in str(hub.call("AgentService/List")), every=0.1)
            return take

        take = waiting("one", work)
        desk.ok("extensions resume work")
        hub.report(take.result(30)[0], "Succeeded")
        desk.ok("limits set --tenant * --max-running 1")
        job = hub.create(direct)["token"]  # it runs without a lease that could end
        refuses(lambda: hub.create(direct), "RESOURCE_EXHAUSTED", "1 running", "a direct one cannot wait")
        second = hub.create(other)
        take = waiting("two", other)
        check(hub.get(second)["status"] == "Queued", "the tenant's limit counts for all extensions")
        hub.report(job, "Succeeded")
        hub.report(take.result(30)[0], "Succeeded")
    desk.ok("limits set --extension other --rate 1/s")
    for _ in range(2):
        hub.create(other)
    for _ in range(2):
        hub.report(hub.take(other, waitMs=40000)[0], "Succeeded")
    starts = [hub.on("Inspect", e)["attempts"][-1]["started"][:19] for e in hub.executions()[:2]]
    check(starts[0] != starts[1], f"one starts in each second: {starts}")
    limits = desk.json("limits set --tenant default --max-waiting 1 --quota 500/1d")
    check((limits["maxRunning"], limits["quota"]) == (1, "500/1d"), f"own limits and those of all: {limits}")
    hub.create(work)
    refuses(lambda: hub.create(other), "RESOURCE_EXHAUSTED", "limit of 1 waiting", "one too many")
    check(rest(hub, "POST", "/execution", request_for(work))[0] == 429, "REST answers 429")
    rows = {row.get("extensionName", row.get("tenant")): row for row in desk.json("limits list")}
    check(list(rows)[3:] == ["*", "default"] and rows["default/other"]["rate"] == "1/1s"
          and rows["default"]["usage"]["succeeded"] == "5", f"the list: {rows}")
    wait_for("the counter", lambda: metric(hub, "succeeded_total", "other") == 3, every=0.2)
    desk.refuses("limits set --extension work --rate 5", "100/1m")
    desk.ok("limits set --tenant default --max-waiting 0 --quota 1/300d")
    hub.create(work)
    status, headers, _ = processes.http(hub.node.url("/execution"), json.dumps(request_for(work)).encode())
    check(status == 429 and int(headers["retry-after"]) <= 300 * 86400, "a quota says when to try again")


def an_attempt_keeps_its_place_until_its_command_has_ended(running):
    hub, desk = start(running)
    work = hub.publish("work")
    desk.ok("limits set --extension work --max-running 1")
    first, second = hub.create(work), hub.create(work)
    desk.agent("work", """trap 'touch "$AT/told"' TERM; touch "$AT/runs"
        until [ -e "$AT/go" ]; do sleep 0.1; done""")
    wait_for("the command", lambda: os.path.exists(f"{desk.at}/runs"))
    hub.on("Cancel", first)
    wait_for("the signal", lambda: os.path.exists(f"{desk.at}/told"))
    check(not hub.take(work) and "being stopped" in hub.on("Inspect", second)["heldBy"],
          "the next one waits, and says why")
    desk.write("go", "")
    check(hub.get(second, waitMs=12000)["status"] == "Succeeded", "it runs without the wait for a lease")


def agents_choose_versions_and_profiles(running):
    hub, desk = start(running)
    profiles = [{"name": name, "executionModel": "agent/v1"} for name in ("default", "gpu")]
    work = hub.call("ExtensionService/Publish", name="work",
                    versions=[{"version": v, "profiles": profiles} for v in ("2.0", "2.1", "20.0")])
    made = {(v["version"], p): hub.create({**work, "versions": [v]}, profileName=p)
            for v in work["versions"] for p in ("default", "gpu")}
    desk.agents.append(processes.Server(
        [*desk.dctl, "agents", "run", "work", "--version", "2.*", "--profile", "gpu", "--no-log", "--",
         "echo", "x"],
        desk.at, os.environ | {"TMPDIR": str(desk.at)}, f"{desk.at}/agent.log"))
    for version in ("2.0", "2.1"):
        check(hub.get(made[version, "gpu"], waitMs=40000)["status"] == "Succeeded", f"it runs {version}")
    check("text" not in hub.on("GetLog", made["2.0", "gpu"]), "its output stays with it")
    check(len(hub.executions(status="Queued")) == 4, "it leaves the others")
    check(ids(hub.take(work, versions=["2.1.0"], max=9)) == ids([made["2.1", "default"]]), "one version")
    desk.refuses("agents run work --version 3.* -- true", "version '3.*' does not exist")
    refuses(lambda: hub.take(work, profiles=["cpu"]), "NOT_FOUND", "profile 'cpu'", "a misspelt profile")


def a_schedule_runs_the_newest_version_and_says_what_it_left_out(running):
    hub, desk = start(running)
    hub.publish("work")

    def schedule():
        return hub.call("ScheduleService/Get", name="often")
    desk.ok("schedules create often work --every 1s --skip-if-running --priority High -d", "[7]")
    desk.refuses("schedules create often work --every 1s", "already exists")
    wait_for("a time that is left out", lambda: "still Queued" in schedule().get("lastError", ""), every=0.2)
    check(int(schedule()["skips"]) >= 1, "it counts as a skip")
    first, = hub.executions(schedule="often")
    check(first["priority"] == "High" and hub.on("Inspect", first)["request"]["requestData"] == "[7]",
          "its request")
    newer = hub.publish("work", version="2.0")["versions"][0]
    hub.on("Cancel", first)
    second = wait_for("the next one", lambda: hub.executions(status="Queued"), every=0.2)[0]
    check(second["extensionVersionId"] == newer["id"], "the next one has the new version")
    check(desk.json("schedules pause often")["paused"] and "nextRun" not in schedule(), "a pause")
    check(desk.json("schedules trigger often")["schedule"] == "often" and schedule()["runs"] == "3",
          "a trigger")
    desk.ok("schedules create often work --replace --cron", "30 2 1 1 *")
    check(desk.json("schedules resume often")["nextRun"][4:] == "-01-01T02:30:00Z", "the fields of cron")
    for when, word in (("61 * * * *", "minute"), ("0 0 30 2 *", "no such date"), ("every 10ms", "a second")):
        desk.refuses("schedules create other work --cron", word, when)
    zoned = desk.json("schedules create often work --replace --time-zone Etc/GMT-9 --cron", "30 12 1 1 *")
    check((zoned["when"], zoned["nextRun"][4:]) == ("CRON_TZ=Etc/GMT-9 30 12 1 1 *", "-01-01T03:30:00Z"),
          "a time zone")
    for zone, word in (("Mars/Base", "no time zone"), ("Europe", "no time zone"), ("../UTC", "a name"),
                       ("localtime", "no time zone")):
        desk.refuses("schedules create other work --cron @daily --time-zone", word, zone)
    desk.refuses("schedules create other work --every 1d --time-zone Europe/Rome", "five fields")
    for n in range(51):
        hub.call("ScheduleService/Put", name=f"s{n:02}", tenant="zeta", when="@yearly",
                 request={"extensionId": newer["extensionId"]})
    check([s["name"] for s in desk.json("schedules list")] == ["often", *(f"s{n:02}" for n in range(51))],
          "pages")
    check(desk.ok("schedules list").out.splitlines()[1].split()[:3] == ["often", "default", "work"], "names")
    desk.ok("schedules delete often")
    check(desk.json("schedules list --tenant default") == [] and len(hub.executions()) == 3,
          "its executions stay")


def a_schedule_goes_on_at_the_next_leader(running):
    cluster = start_cluster(running, flags=SMALL)
    leader = wait_for("a leader", cluster.leader)
    hub = Hub(next(node for node in cluster.nodes if node is not leader))
    work = Hub(leader).publish("work")
    wait_for("cluster version 4", lambda: hub.metric("chassis_consensus_cluster_version") >= 4, every=0.1)
    hub.call("ScheduleService/Create", name="s", when="every 1s", request={"extensionId": work["id"]})
    before = len(wait_for("an execution", hub.executions, every=0.2))
    leader.kill()
    wait_for("another leader", cluster.leader)
    wait_for("more executions", lambda: hub.metric('draco_waiting{priority="Normal"}') > before + 1,
             every=0.2)
    runs = int(hub.call("ScheduleService/Pause", name="s")["runs"])
    seconds = [e["createdUtc"][:19] for e in hub.executions()]
    check(len(seconds) == len(set(seconds)) == runs, f"no time counts twice: {seconds}")


main(a_command_logs_and_is_tried_again_by_its_policy, the_last_lines_of_a_canceled_attempt_are_kept,
     an_earlier_draco_deletes_by_the_filters_that_it_knows, a_filter_retries_cancels_promotes_and_deletes,
     pauses_and_limits_change_while_agents_wait, agents_choose_versions_and_profiles,
     an_attempt_keeps_its_place_until_its_command_has_ended,
     a_schedule_runs_the_newest_version_and_says_what_it_left_out, a_schedule_goes_on_at_the_next_leader)
