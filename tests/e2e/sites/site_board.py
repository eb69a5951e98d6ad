#!/usr/bin/python3
"""dctl sites join on a board with the packages' folders, and what its updates tell the centre.
Commands after a reboot without a link.

The board is made of namespaces, and a script stands in for systemd."""
import signal
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import lib  # noqa: F401
import hosts
from catalysts import PATIENCE, SMALL
from e2e import ALL, check, dctl, main, processes, wait_for
from follower import Board
from sites import QUICK, Centre, blueprint_flags, events
from streams import wait_for_stream

hosts.enter()
BOOT_ID = "/proc/sys/kernel/random/boot_id"


def a_board_joins_offline_and_reports_its_update(running):
    board = Board(running, follows=False)
    centre = Centre(running)
    centre.ask("sites", "class", "set", "shop", "--up", "readings")
    text = centre.add("a")
    centre.catalyst.stop()
    done = dctl(None, "sites", "join", "-", stdin=text, env=board.env)
    check(done.code != 0 and "install draft-catalyst" in done.err, "without the package it is refused")

    with open("/etc/passwd", "a", encoding="ascii") as passwd:
        passwd.write("draft:x:0:0::/:/bin/false\n")
    Path("/etc/draft/catalyst.yaml").write_text("service:\n  env: local\n", encoding="ascii")
    done = dctl(None, "sites", "join", "-", stdin=text, env=board.env)
    file = Path("/etc/draft/site")
    check(done.code == 0 and file.read_text("ascii") == text and file.stat().st_mode & 0o777 == 0o640,
          f"it joins while the centre is away {done.err}")
    check(Path("/run/restarted").read_text("ascii") == "draft-catalyst.service\n", "and restarts Catalyst")
    Path("/run/systemd/system/draft-catalyst.service").write_text(f"\nExecStart={processes.BIN}/catalyst\n")
    for reach, accepted in (("db=127.0.0.1:2221", False), ("ssh", True), ("ssh", True), ("a=[::1]:9", False)):
        done = dctl(None, "sites", "join", "-", "--reach", reach, stdin=text, env=board.env)
        check((done.code == 0) == accepted, f"--reach {reach}: {done.err}")
    check(Path("/etc/draft/catalyst.yaml").read_text("ascii").count("ssh=127.0.0.1:22") == 1, "sets the key")
    running.add(processes.service("catalyst", ["--config=/etc/draft/catalyst.yaml", *SMALL, *QUICK])).start()
    centre.catalyst.start(PATIENCE)
    centre.until("a", "which finds the file by itself", lambda site: site["connected"])

    def deployment(site):
        last = site.get("report", {}).get("deployment", {})
        return last.get("environment"), last.get("number"), last.get("state")
    board.project.publish(1)
    board.ok("follow", f"{board.server.url}/field", "--public-key", board.project.public_key)
    board.ok("pull")
    centre.until("a", "the centre learns of its update", lambda s: deployment(s) == ("field", 1, "applied"))


def staged_board(running):
    """Also returns its centre, its site, and a function that sets the record."""
    board = Board(running, follows=False)
    centre = Centre(running, records=True)
    centre.ask("sites", "class", "set", "shop", "--up", "readings")
    blueprint = running.service("blueprint", ["--service.network.bind_port=2221"])  # in this namespace
    site = centre.site("a", flags=blueprint_flags(blueprint))
    site.blueprint = blueprint
    with open("/etc/passwd", "a", encoding="ascii") as passwd:
        passwd.write("draft:x:0:0::/:/bin/false\n")
    Path("/etc/draft/blueprint.yaml").touch()

    def stage(value):
        centre.kv("set", "site-class/shop/draft/update", value)
        wait_for("the record", lambda: site.value("draft/update") == value, PATIENCE, 0.1)
    return board, centre, site, stage


def a_hold_is_awaited_and_leaves_nothing_half_done(running):
    board, centre, site, stage = staged_board(running)
    p, interrupt = board.project, Path("/run/interrupt")
    Path("/etc/draft/site").touch()
    board.env["DRAFT_EVENTS_ENDPOINT"] = site.address

    def cut(unit):
        interrupt.write_text(f"draft-app-{unit}.service", "ascii")
        check(board.machine("pull").code == -9, f"the trial of {unit} is cut")
        interrupt.unlink()
    p.publish(2, services=("echo", "second"))
    board.ok("follow", f"{board.server.url}/field", "--public-key", p.public_key)
    stage("field")
    centre.catalyst.stop()
    centre.kv("set", "site-class/shop/draft/update", "hold")
    wait_for("the outage", lambda: "no link" in site.readiness(), PATIENCE, 0.1)
    board.refuses("or for --retry: no link")
    asked = threading.Event()
    board.server.on_request = lambda _: asked.set()
    with ThreadPoolExecutor() as pool:
        pull = pool.submit(board.ok, "pull", "--scheduled")
        asked.wait(PATIENCE)
        centre.catalyst.start(PATIENCE)
        check("is held" in pull.result() and not board.running(), "the timer waits for the link")
    stage("field")
    cut("second@1")
    stage("hold")
    check("is applied" in board.ok("pull"), "an update that has switched a service is completed")
    board.stop_units()
    Path("/var/lib/draft/apps/echo/state").write_text("damaged", "ascii")
    cut("echo@2")
    check("is applied" in board.ok("pull") and "echo@2" in board.running(), "and so is a repair")
    p.publish(1)
    check("is held" in board.ok("pull"), "but not the next update")
    if not ALL:
        return
    stage("field")
    board.ok("pull")
    p.publish(2, services=("echo", "second"))
    board.ok("pull")
    board.ok("rollback", "echo", "--foreground")
    stage("hold")
    p.publish(2, services=("second",))
    board.ok("pull")
    Path("/var/lib/draft/apps/second/state").unlink()
    board.refuses("it is held, but second")  # its repair would undo the rollback


def a_lost_state_is_repaired_with_the_update_before_the_held_one(running):
    board, _, _, stage = staged_board(running)
    p, state = board.project, Path("/var/lib/draft/apps/echo/state")
    p.publish(1)
    old = p.update.read_bytes()
    board.ok("follow", f"{board.server.url}/field", "--public-key", p.public_key)
    board.ok("pull")
    stage("hold")
    p.publish(2)
    new = p.update.read_bytes()
    for when in ("before", "after"):
        board.stop_units()
        state.unlink()
        check("1 of field is applied" in board.ok("pull") and board.running(), f"{when} 2 is fetched")
        if when == "after":
            p.update.write_bytes(old)
            board.refuses("older than update 2")
            p.update.write_bytes(new)
        check("2 of field is held" in board.ok("pull"), "which stays held")
    stage("field")
    check("2 of field is applied" in board.ok("pull"), "until the hold ends")


def a_hold_is_seen_over_a_stalled_link_and_with_any_site_file(running):
    board, centre, site, stage = staged_board(running)
    Path("/etc/draft/catalyst.yaml").touch()
    board.env["DRAFT_EVENTS_ENDPOINT"] = site.address
    board.project.publish(1)
    board.ok("follow", f"{board.server.url}/field", "--public-key", board.project.public_key)
    stage("field")
    centre.catalyst.server.freeze()
    centre.kv("set", "site-class/shop/draft/update", "hold")
    board.refuses("the centre does not answer", "pull", "--timeout=5s")
    centre.catalyst.server.process.send_signal(signal.SIGCONT)
    wait_for("the hold", lambda: site.value("draft/update") == "hold", PATIENCE, 0.1)
    check("is held" in board.ok("pull") and not board.running(), "nothing was started")


def the_centre_stages_updates(running):
    board, centre, site, stage = staged_board(running)
    p = board.project

    def pulls(update, state):
        check(f"{update} is {state}" in board.ok("pull"), f"{update} is {state}")
        wait_for("the report", lambda: f"{update}: {state} at 1 of 1" in centre.ask("sites", "list").err,
                 PATIENCE, 0.1)
    p.publish(1)
    old = p.update.read_bytes()
    board.ok("follow", f"{board.server.url}/field", "--also", "canary", "--public-key", p.public_key)
    pulls("1 of field", "applied")
    p.publish(2)
    before = board.running()
    board.server.on_request = lambda _: stage("hold\n")  # the pull has begun by then
    pulls("2 of field", "held")
    board.server.repair()
    site.blueprint.stop()
    check("is held" in board.ok("pull") and board.running() == before, "also while Blueprint is down")
    site.blueprint.start(PATIENCE)
    stage("hlod")
    hosts.shell("mount -n --options-mode ignore "
                "-o remount,size=$(df --output=used -k /var/lib | tail -1 | tr -d ' ')k /var/lib")
    board.refuses("is not remembered")
    hosts.shell("mount -n --options-mode ignore -o remount,size=400m /var/lib")
    board.refuses("has not listed")
    p.publish(2, environment="canary")
    stage("canary")
    pulls("1 of canary", "applied")
    stage("hold")
    pulls("1 of canary", "applied")
    stage("field")
    new = p.update.read_bytes()
    p.update.write_bytes(old)
    board.refuses("older than update 2")
    p.update.write_bytes(new)
    pulls("2 of field", "applied")


def commands_are_held_after_a_reboot(running):
    hosts.shell("ip link set lo up")
    centre = Centre(running)
    centre.ask("sites", "class", "set", "shop", "--down", "commands")
    site = centre.site("a")
    wait_for_stream(site, "commands", PATIENCE)
    centre.ask("events", "produce", "--stream", "commands", "--type", "t", "-x", "site=a",
               "-x", "expirytime=2200-01-01T00:00:00Z", "{}")
    wait_for("the command", lambda: events(site, "commands"), PATIENCE, 0.1)
    centre.catalyst.stop()
    site.catalyst.stop()
    site.catalyst.start(PATIENCE)
    check(len(events(site, "commands")) == 1, "a restart of Catalyst alone holds nothing")

    site.catalyst.stop()
    other = Path(running.directory("boot"), "id")
    other.write_text(f"{uuid.uuid4()}\n", encoding="ascii")
    hosts.shell(f"mount -n --bind {other} {BOOT_ID}")
    try:
        site.catalyst.spawn(["--catalyst.site.trust-clock=true"]).listening(PATIENCE).wait_ready(PATIENCE)
        check(len(events(site, "commands")) == 1, "nor does a reboot of a site that trusts its clock")
        site.catalyst.stop()
        site.catalyst.start(PATIENCE)
    finally:
        hosts.shell(f"umount -n {BOOT_ID}")
    with ThreadPoolExecutor() as pool:
        consumer = pool.submit(dctl, site.address, "events", "consume", "commands", "--from", "earliest",
                               "-n", "1", "-o", "json", seconds=PATIENCE)
        wait_for("the hold", lambda: "are held until the centre" in site.readiness(), PATIENCE, 0.1)
        check(site.catalyst.metric("catalyst_site_holding_commands") == 1 and site.catalyst.ready(),
              "any other holds the command, and says so")
        wait_for("the warning", lambda: "are held" in site.catalyst.output(), PATIENCE, 0.1)
        centre.catalyst.start(PATIENCE)
        check("2200-01-01" in consumer.result().out, "it is delivered when the link is back")
    check(site.catalyst.metric("catalyst_site_holding_commands") == 0, "and the hold is over")


main(a_board_joins_offline_and_reports_its_update, the_centre_stages_updates,
     a_lost_state_is_repaired_with_the_update_before_the_held_one,
     a_hold_is_seen_over_a_stalled_link_and_with_any_site_file,
     a_hold_is_awaited_and_leaves_nothing_half_done, commands_are_held_after_a_reboot)
