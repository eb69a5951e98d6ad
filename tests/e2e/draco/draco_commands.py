#!/usr/bin/python3
"""Agents stop their commands whatever these do, repeated commands agree, and an outage costs no work."""
import json
import os
import signal
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import lib  # noqa: F401
from draco import ids, start_one, watch
from draco_desk import Desk
from e2e import check, client, dctl, main, processes, refused, wait_for

SECONDS = 60
WAIT_FOR_GO = 'echo >>$AT/began; until [ -e $AT/go ]; do sleep 0.1; done; '


def begin(running):
    hub = start_one(running)
    return hub, Desk(running, hub.node.address)


def ended(hub, execution):
    wait_for("the end", lambda: hub.get(execution)["status"] not in ("Queued", "Processing"), SECONDS, 0.1)
    return hub.get(execution)


def is_gone(pid):
    try:
        return ") Z " in Path(f"/proc/{int(pid)}/stat").read_text()
    except OSError:
        return True


def an_unread_output_stops_no_job(running):
    hub, desk = begin(running)
    made = hub.create(hub.publish("loud"))
    argv = [*desk.dctl, "agents", "run", "loud", "--", "seq", "-f", "%0200.0f", "3000"]
    with (desk.at / "log").open("w") as log, subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=log) as p:
        try:
            check(ended(hub, made)["status"] == "Succeeded", "the job ends")
            p.terminate()
            check(p.wait(SECONDS) == 0, "so does the agent")
        finally:
            p.kill()
    check(int(hub.on("GetLog", made)["nextOffset"]) == 3000 * 201, "the attempt's log has every line")
    check("lines was dropped" in desk.read("log"), "the agent says what it has dropped")


def cancel_stops_descendants(running):
    hub, desk = begin(running)
    work = hub.publish("work", {"maxRunning": 1})
    made = hub.create(work)
    desk.write("step", "echo $$ >>$AT/pids; exec sleep 100")
    desk.agent("work", "setsid -w sh $AT/step & timeout 100 sh $AT/step; wait")
    wait_for("both steps", lambda: len(desk.read("pids").split()) == 2, SECONDS)
    pids, held = desk.read("pids").split(), hub.create(work)
    check("profile 'default'" in hub.on("Inspect", held)["heldBy"], "the limit of the profile is named")
    hub.on("Cancel", held)
    hub.on("Cancel", made)
    check(wait_for("their end", lambda: all(map(is_gone, pids)), SECONDS), "other groups and sessions stop")


def the_client_learns_what_went_wrong(running):
    hub, desk = begin(running)
    bar, hasty = (hub.create(hub.publish(name)) for name in ("bar", "hasty"))
    desk.agent("bar", r"(seq 2000 | tr '\n' '\r'; echo disk full) >&2; exit 1")
    desk.agent("hasty", "sleep 100 &")
    check(ended(hub, bar)["statusMessage"] == "disk full" and "disk full" in hub.on("GetLog", bar)["text"],
          "an error behind a progress bar")
    check("were killed" in ended(hub, hasty)["statusMessage"], "processes that were left")


def a_key_gives_one_answer(running):
    hub, desk = begin(running)
    inputs = [{"name": "order", "isRequired": True}]
    hub.publish("work", inputObjects=inputs)
    desk.agent("work", "echo >>$AT/runs")
    desk.write("order", "x" * 3000000)
    command = "executions run work order=order --idempotency-key"
    with ThreadPoolExecutor(4) as pool:
        ids = list(pool.map(lambda key: desk.json(command, key)["executionId"], "aaaabbbb"))
    check(len(set(ids)) == len(desk.read("runs")) == 2, "at the same time")
    hub.publish("work", version="1.1", inputObjects=inputs)
    check(desk.json(command, "a")["executionId"] == ids[0], "after a new version")
    desk.refuses(f"{command} a --version 1.1", "E117")
    desk.refuses(f"{command} a -d 1", "E117")


def work_counts_after_an_outage(running):
    clock = Path(running.directory("clock"), "ahead")
    clock.write_bytes(bytes(8))
    shifted = {"LD_PRELOAD": f"{processes.BIN}/libclock_ahead.so", "CLOCK_AHEAD_FILE": str(clock),
               "CLOCK_AHEAD_TIME": "1"}
    os.environ.update(shifted)
    hub, desk = begin(running)
    extensions = [hub.publish(name, {"attempts": 1}, executionExpirationPeriod="10s",
                              outputObjects=[{"name": "out"}]) for name in ("quick", "endless")]
    desk.agent("quick", WAIT_FOR_GO + "head -c 50000 /dev/zero >$OUT_out")
    desk.agent("endless", "echo $$ >$AT/pid; exec sleep 100")
    quick, endless = map(hub.create, extensions)
    wait_for("both commands", lambda: desk.read("began") and desk.read("pid"), SECONDS)
    hub.node.kill()
    desk.write("go", "")
    wait_for("the agent to keep the deadline", lambda: is_gone(desk.read("pid")), SECONDS, 0.1)
    with clock.open("r+b") as f:  # the URL for the output expires
        f.write((400).to_bytes(8, sys.byteorder))
    hub.node.start()
    done = ended(hub, quick)
    check(done["status"] == "Succeeded", f"work that ended in time counts: {done.get('statusMessage')}")
    check(len(processes.http(json.loads(done["outputObjects"]["out"]["toDownload"])["url"])[2]) == 50000,
          "with its output")
    check("deadline" in ended(hub, endless)["statusMessage"], "other work does not")


def work_counts_after_a_stall(running):
    hub = start_one(running)
    work = hub.publish("work", {"attempts": 1}, executionExpirationPeriod="4s")
    hub.create(work)
    job, = hub.take(work)
    hub.node.server.freeze()
    deadline = time.monotonic() + 4
    wait_for("the deadline", lambda: time.monotonic() > deadline, every=0.2)
    hub.node.server.process.send_signal(signal.SIGCONT)
    wait_for("the timer", lambda: hub.get(job).get("expirationDateTimeUtc") != job["expirationDateTimeUtc"])
    check(hub.report(job, "Succeeded")["status"] == "Succeeded", "the report is accepted")


def a_job_is_found_by_its_key(running):
    hub = start_one(running)
    extension = hub.publish("invoice")
    _, wanted, _ = (hub.create(extension, idempotencyKey=f"order-{n}") for n in (1, 17, 170))

    def find(key):
        return dctl(hub.node.address, "executions", "list", "--idempotency-key", key, "-o", "json")
    check(ids(find("order-17").json()) == ids([wanted]), "the whole key must match")
    check(find("order-2").json() == [], "an unused key finds nothing")
    check(find("").code == 2, "an empty one is refused")
    check("order-17" in dctl(hub.node.address, "executions", "get", *ids([wanted])).out, "it shows its key")
    changed = hub.call("ExecutionService/ChangeMany", action="cancel", filter={"idempotencyKey": "order-17"})
    check(changed["executionIds"] == ids([wanted]), "a change of many obeys the filter")
    with client(hub.node.address) as c:
        refused(lambda: next(watch(c, idempotency_key="order-17")), "INVALID_ARGUMENT", "use List", "a watch")


main(an_unread_output_stops_no_job, cancel_stops_descendants, the_client_learns_what_went_wrong,
     a_key_gives_one_answer, work_counts_after_an_outage, work_counts_after_a_stall,
     a_job_is_found_by_its_key)
