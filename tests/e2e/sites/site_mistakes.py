#!/usr/bin/python3
"""An operator's mistakes, and a wrong clock, need no visit to the site."""
import os
import subprocess
import sys
import time
from datetime import datetime
from pathlib import Path

import lib  # noqa: F401
from catalysts import PATIENCE
from e2e import check, dctl_ok, main, processes, wait_for
from findings import findings
from sites import Centre, events, findings_of
from streams import wait_for_stream

sys.path.insert(0, f"{processes.SOURCE}/tests/e2e/device")
from fleet import PLAIN, Device, pb  # noqa: E402

CLASS = ("sites", "class", "set", "shop", "--up", "readings", "--down", "commands")


def declined(centre, *words):
    """Runs dctl on a terminal, answers its question with no, and returns what it has shown."""
    ours, its = os.openpty()
    os.write(ours, b"n\n")
    done = subprocess.run([f"{processes.BIN}/dctl", *words, "--endpoint", centre.address], stdin=its,
                          stdout=its, stderr=its, timeout=PATIENCE, check=False)
    shown = os.read(ours, 4096).decode()
    os.close(ours)
    os.close(its)
    check(done.returncode == 1, f"it is declined: {shown}")
    return shown


def a_class_loses_a_stream(running):
    centre = Centre(running)
    centre.ask(*CLASS)
    site = centre.site("a")
    centre.until("a", "it connects", lambda s: s["connected"])
    check("up readings" in declined(centre, *CLASS[:4], "--silence", "1h"), "a terminal is asked")
    done = centre.ask("sites", "class", "update", "shop", "--silence", "1h")
    check("up readings, down commands, records text, silence 60 min" in done.out, "update keeps the rest")
    check("up readings, down commands" in centre.ask(*CLASS[:4]).err, "a script is told what set drops")
    centre.until("a", "it is back", lambda s: s["connected"] and "report" in s)
    site.ask("events", "produce", "--stream", "readings", "--type", "t", "{}")
    centre.until("a", "the stream is missed", lambda s: "'readings'" in findings_of(s).get("unhealthy", ""))
    centre.ask("sites", "class", "update", "shop", "--up", "readings,alarms")
    done = centre.ask("sites", "class", "update", "shop", "--drop", "alarms")
    check("up readings, down -" in done.out, "update adds and drops")
    wait_for("the reading", lambda: events(centre, "readings"), PATIENCE, 0.1)
    centre.until("a", "all is well", lambda s: not s["findings"])

    copied = centre.ask("events", "consume", "readings", "--from", "earliest", "--until-end", "-o", "json")
    dctl_ok(centre.address, "events", "produce", "--stream", "alarms", stdin=copied.out)
    check([e["site"] for e in events(centre, "alarms")] == ["a"], "dctl copies the events of a site")


def a_record_that_reaches_no_site_gets_a_warning(running):
    centre = Centre(running, records=True)

    def warning(folder):
        return centre.kv("set", f"{folder}/draft/update", "hold").err
    check(warning("site/a") == "", "without classes the keys mean nothing")
    centre.ask(*CLASS)
    centre.ask(*CLASS[:3], "raw", "--type", "bytes")
    centre.add("a")
    centre.add("b", of="raw")
    wait_for("a misspelt class", lambda: "'shpo' does not exist" in warning("site-class/shpo"), PATIENCE, 0.5)
    check("site 'c' does not exist" in warning("site/c"), "a misspelt site")
    check("does not copy its type" in warning("site/b"), "a class without text")
    check(warning("site/a") == warning("site-class/shop") == "", "right ones get none")


def a_move_counts_waiting_commands(running):
    centre = Centre(running)
    centre.ask(*CLASS)
    centre.ask(*CLASS[:3], "canary", *CLASS[4:])
    centre.add("a")
    centre.ask("events", "produce", "--stream", "commands", "-t", "t", "-x", "siteclass=shop", "-n", "3", "1")
    centre.until("a", "they wait", lambda s: s["down"] == 3)
    centre.ask("sites", "move", "a", "canary")
    centre.until("a", "they are lost", lambda s: (s["down"], s["lost"]) == (0, 3))


def a_board_that_is_locked_out_is_admitted(running):
    centre = Centre(running, records=True)
    centre.ask(*CLASS)
    centre.site("a")
    centre.until("a", "it connects", lambda s: s["connected"])
    check("is connected" in declined(centre, "sites", "add", "a"), "a terminal is asked")
    identity = centre.ask("sites", "add", "a").err.split("dctl sites admit ")[1].split()[0]
    centre.ask("sites", "admit", identity)
    centre.until("a", "the earlier key works again", lambda s: s["connected"])

    centre.ask("sites", "remove", "a")  # a restored centre knows as little
    wait_for("the refusal", lambda: identity in centre.ask("sites", "list").err, PATIENCE, 0.1)
    wait_for("the finding", lambda: f"site-refused/{identity}" in findings(centre.blueprint.address),
             PATIENCE, 0.5)
    centre.ask("sites", "admit", identity, "--class", "shop")
    centre.until("a", "so does that of an unknown site", lambda s: s["connected"])
    check(centre.ask("sites", "list").err == "", "which is no longer listed as refused")


def devices_get_the_time_of_the_centre(running):
    centre, port, days_s = Centre(running), processes.free_port(), 3 * 86400
    centre.ask(*CLASS, "--up", "devices")
    clock = Path(running.directory("clock"), "ahead")
    clock.write_bytes((-days_s).to_bytes(8, sys.byteorder, signed=True))
    site = centre.site("a", flags=[f"--catalyst.devices.port={port}", *PLAIN], start=False)
    site.catalyst.env = dict(LD_PRELOAD=f"{processes.BIN}/libclock_ahead.so", CLOCK_AHEAD_FILE=str(clock))
    site.catalyst.start(PATIENCE)
    centre.until("a", "its clock is behind", lambda s: s.get("report", {}).get("clock_offset_ms", 0) > 1e8)
    wait_for_stream(site, "devices", PATIENCE)
    sensor = Device(port, site.ask("devices", "add", "sensor", "-o", "json").json()["token"])
    stored_s = int(time.time()) - days_s  # by the device, while the board was off
    answer = sensor(events=[pb.Event(sequence=1, type="degrees", time_ms=1000 * stored_s)])
    check(abs(answer.time_ms / 1000 - time.time()) < 3600, "the device is told the right time")
    got = wait_for("the reading", lambda: events(centre, "devices"), PATIENCE, 0.1)
    check(datetime.fromisoformat(got[0]["time"]).timestamp() == stored_s, "and its times stay")


main(a_class_loses_a_stream, a_move_counts_waiting_commands, a_board_that_is_locked_out_is_admitted,
     devices_get_the_time_of_the_centre, a_record_that_reaches_no_site_gets_a_warning)
