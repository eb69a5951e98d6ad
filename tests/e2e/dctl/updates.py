#!/usr/bin/python3
"""dctl deploy publish, machine follow and machine pull, with a server that has faults.

The machine is made of namespaces, and a script stands in for systemd. tests/board has the real one."""
import base64
import contextlib
import fcntl
import json
import os
import shutil
import sys
import threading
import time
from pathlib import Path

import lib  # noqa: F401
import hosts
from certificates import Authority
from e2e import check, dctl_ok, main, processes, run
from follower import Board
from updates import Project

hosts.enter()
BLOBS, UPDATES = Path("/var/lib/draft/blobs/sha256"), Path("/var/lib/draft/updates")
NEVER_READY = {"config": "service.entrypoint: http://127.0.0.1:1\n", "ready_within": "1s"}


def resize_disk(size):
    hosts.shell(f"mount -n --options-mode ignore -o remount,size={size} /var/lib")


def publishing(running):
    p = Project(running.directory("project"))
    check((p.folder / "release.key").stat().st_mode & 0o777 == 0o600, "the key is private")
    check("exists" in p.dctl("deploy", "key", "release").stderr, "and is never replaced")
    check("update 1 written" in p.publish(1), "the first update")
    first, text = set(p.blobs()), p.update.read_text()
    signed, signature = text.rsplit("signature ", 1)
    (p.folder / "signed").write_text(signed)
    (p.folder / "signature").write_bytes(base64.b64decode(signature))
    verify = "openssl pkeyutl -verify -pubin -inkey release.pub -rawin -in signed -sigfile signature"
    check(run(verify.split(), cwd=p.folder).code == 0, "openssl verifies it")
    check("has this already" in p.publish(1) and p.update.read_text() == text, "no change, no new number")
    p.blobs()[0].write_bytes(b"damaged")
    check("update 2 written" in p.publish(1) and p.blobs()[0].stat().st_size > 1000, "a blob is repaired")

    done = p.try_publish("breaking")
    check(done.returncode == 1 and "--allow-breaking" in done.stderr and set(p.blobs()) == first,
          "a contract that would break callers is refused")
    check("update 3 written" in p.publish(2) and first < set(p.blobs()), "the last update's blobs stay")
    check("configuration" in p.publish(2, config="service.env: other\n") and not first & set(p.blobs()),
          "and go with the next")
    check("must be above 4" in p.try_publish(2, "--number", 4).stderr, "a number only rises")
    check("names machines" in p.try_publish(2, machines=["n1"]).stderr, "a list of machines is refused")

    run("openssl genpkey -algorithm ed25519 -out theirs.key".split(), cwd=p.folder)
    theirs = p.folder / "theirs.key"
    theirs.write_bytes(b"\xef\xbb\xbf" + theirs.read_bytes().replace(b"\n", b"\r\n").rstrip())
    done = p.try_publish(2, key="theirs")
    check("update 5 written" in done.stdout and "has not signed update 4" in done.stderr,
          "a key of openssl, saved on Windows, signs with a warning")
    theirs.chmod(0o644)
    check("chmod 600" in p.try_publish(2, key="theirs").stderr, "a key that others can read is refused")
    p.update.write_text("damaged")
    check("give --number" in p.try_publish(2).stderr, "no number is guessed")
    check("update 9 written" in p.publish(2, "--number", 9), "but one can be given")


def following(running):
    board = Board(running, follows=False)
    p, url = board.project, f"{board.server.url}/field"
    p.publish(1)
    p.dctl("deploy", "key", "other")
    board.refuses("follows no updates", code=3)
    board.refuses("signature is wrong", "follow", url, "--public-key", p.folder / "other.pub")
    board.refuses("has a private key", "follow", url, "--public-key", p.folder / "release.key")
    board.refuses("is for the environment 'field'", "follow", url, "--public-key", p.public_key,
                  "--environment", "canary")
    board.refuses("cannot have a password", "follow", url.replace("//", "//a:b@"),
                  "--public-key", p.public_key, code=2)
    board.refuses("has a space", "follow", f"{url} 2/field", "--public-key", p.public_key, code=2)
    check(not (UPDATES / "source").exists(), "none of these is stored")

    board.ok("follow", f"{url}/", "--public-key", p.public_key, "--public-key", p.folder / "other.pub")
    check(Path("/run/timer").read_text() == "restart draft-pull.timer\n", "the timer is started")
    board.ok("pull")
    old = p.update.read_bytes()
    p.publish(2, key="other", services=("echo", "second"))
    folder = os.open("/var/lib/draft/apps", os.O_RDONLY)
    fcntl.flock(folder, fcntl.LOCK_EX)  # as any user can
    board.ok("pull")
    os.close(folder)
    check(set(board.running()) == {"echo@2", "second@2"}, "either key signs")
    board.ok("follow", url, "--public-key", p.folder / "other.pub", "--public-key", p.public_key)
    new = p.update.read_bytes()
    p.update.write_bytes(old)
    board.refuses("older than update 2")
    (UPDATES / "state").write_text((UPDATES / "state").read_text().replace("draft-update", "draft-updatd"))
    for _ in range(2):
        board.refuses("older than update 2")  # also after a flipped bit in the stored update
    p.update.write_bytes(new)
    check("update 2 of field is applied" in board.ok("pull"), "which the server's copy repairs")

    echo = board.running()["echo@2"]
    p.publish(2)
    shutil.move(p.www / "field", p.folder / "stick")
    check("second  removed" in board.ok("pull", "--from", p.folder / "stick"), "a stick drops a service")
    check(board.running() == {"echo@2": echo}, "the unchanged one was not restarted")
    source = (UPDATES / "source").read_text()
    (UPDATES / "source").write_text(source.replace("127.0.0.1", "127.0.0.3"))
    board.refuses("source' is damaged", "follow")
    (UPDATES / "source").write_text(source)
    (UPDATES / "state").write_text("{")
    board.refuses("is damaged: run dctl machine follow")
    board.ok("follow", p.folder / "stick", "--public-key", p.public_key, "--environment", "field")
    board.ok("pull")
    board.ok("follow", "--stop")
    board.refuses("follows no updates", code=3)


def downloads_go_on_after_a_cut(running):
    board = Board(running)
    p, server = board.project, board.server
    p.publish(1, libraries=None)
    size = sum(blob.stat().st_size for blob in p.blobs())
    server.budget = 5_500_000
    board.refuses("is not applied", code=4)
    kept = sum(blob.stat().st_size for blob in BLOBS.iterdir())
    check(4 << 20 < kept < 5_500_000 and board.state()["state"] == "pending", f"{kept} bytes are kept")
    board.reboot()
    server.repair()
    image = json.loads(p.update.read_text().splitlines()[2])["images"][0]
    room = size - kept + int(image["unpackedBytes"]) + 2_000_000  # enough, but not for those bytes again
    resize_disk(shutil.disk_usage("/var/lib").used + room)
    board.ok("pull")
    resize_disk("400m")
    check(server.sent - p.update.stat().st_size == size - kept, f"only the other {size - kept} are fetched")
    check(list(board.running()) == ["echo@1"], "and the release runs")

    server.repair()
    server.per_answer = 200_000
    p.publish(2, libraries=None)
    board.ok("follow", f"{server.url}/moved/field", "--public-key", p.public_key)
    board.ok("pull")
    check(list(board.running()) == ["echo@2"], "behind a redirect, with connections that last 200 kB")
    check(not any(p.blobs()[0].name in path for path in server.requests), "the libraries were there")

    server.repair()
    server.ranges = False
    library = BLOBS / p.blobs()[0].name
    library.write_bytes(b"damaged")
    p.publish(2, libraries=None, config="service.env: other\n")
    board.ok("pull")
    check(library.read_bytes() == p.blobs()[0].read_bytes(), "a server without ranges repairs a damaged blob")

    written, server.requests = (UPDATES / "state").stat().st_mtime_ns, []
    board.ok("pull")
    check(len(server.requests) == 2 and (UPDATES / "state").stat().st_mtime_ns == written,
          "with nothing new, one file is read and none is written")
    server.silent = True
    board.refuses("timed out", "pull", "--timeout", "1s", code=4)


def bad_updates_are_refused(running):
    board = Board(running)
    p, server = board.project, board.server
    p.publish(1)
    old = p.update.read_bytes()
    p.publish(1, config="service.env: other\n")
    second = p.update.read_bytes()
    p.update.write_bytes(b"\xef\xbb\xbf" + second.replace(b"\n", b"\r\n") + b"\r\n")
    board.ok("pull")

    p.dctl("deploy", "key", "other")
    p.publish(2, key="other")
    forged = p.update.read_bytes()
    p.update.write_bytes(old)
    p.publish(2)
    reused = p.update.read_bytes()
    p.publish(2, "--number", 7, environment="canary")
    for file, reason in ((forged, "signature is wrong"),
                         (second.replace(b'"number":2', b'"number":3'), "signature is wrong"),
                         (old, "older than update 2"), (reused, "another of that number"),
                         ((p.www / "canary/update").read_bytes(), "for the environment 'canary'"),
                         (second[:-30], "incomplete"), (b"", "no update of Draft"),
                         (b"<html>Log in</html>", "a web page"), (b"x" * (5 << 20), "is over 4194304 bytes")):
        p.update.write_bytes(file)
        board.refuses(reason)
    check(board.state()["update"] == 2 and "is over" in board.state()["refusal"], "follow shows the refusal")

    p.update.write_bytes(reused)
    p.publish(2, "--number", 3)
    blob = next(blob for blob in p.blobs() if not (BLOBS / blob.name).exists())
    good = blob.read_bytes()
    for bad in (good[:5000] + bytes([good[5000] ^ 1]) + good[5001:], good[:-1]):
        blob.write_bytes(bad)
        board.refuses("is damaged")
        check(not list(BLOBS.glob(f"{blob.name}*")), "nothing of that blob is kept")
    blob.write_bytes(good)
    resize_disk(shutil.disk_usage("/var/lib").used + 500_000)
    board.refuses("MB are free")
    resize_disk("400m")
    board.ok("pull")
    check(list(board.running()) == ["echo@3"] and board.state()["refusal"] == "", "then it is applied")

    server.status, asked = 403, []
    for _ in range(8):
        server.requests = []
        check("status 403" in board.machine("pull", "--scheduled").err, "the timer's run names the refusal")
        asked.append(len(server.requests))
    check(asked == [1, 1, 0, 1, 0, 0, 0, 1], f"the pauses grow: {asked}")
    server.repair()
    board.ok("pull")
    board.ok("pull", "--scheduled")


def a_damaged_release_is_not_started(running):
    board = Board(running)
    board.project.publish(1)
    board.ok("pull")
    Path("/run/hung").write_text("draft-app-echo@1.service")
    board.project.publish(1, config="service.env: other\n")
    check("was killed" in board.ok("pull"), "an old instance that hangs at its stop is named")

    program = next(Path("/var/lib/draft/releases").glob("*/usr/bin/echo"))
    good = program.read_bytes()
    board.stop_units()
    program.write_bytes(good[:-1] + bytes([good[-1] ^ 1]))
    inspected = hosts.shell(f"""echo '{{"service": "echo"}}' | PATH={board.env["PATH"]} \\
                                {processes.BIN}/dctl machine apply --step inspect -o json""")
    check(json.loads(inspected)["damaged"], "a deployer learns of a flipped bit")
    board.reboot()
    check(program.read_bytes() == good and list(board.running()) == ["echo@2"], "a boot repairs it")

    board.stop_units()
    program.write_bytes(good[:-1])
    hosts.shell(f"rm {BLOBS}/* /run/systemd/system/*")
    board.refuses("echo is damaged, and is not started", "resume")
    board.ok("pull")
    check(program.read_bytes() == good and list(board.running()) == ["echo@3"], "a pull fetches it again")

    state = Path("/var/lib/draft/apps/echo/state")
    state.write_text(state.read_text().replace("echo", "ecno", 1))
    board.ok("pull")
    check(list(board.running()) == ["echo@2"] and board.state()["services"][0]["running"] and
          state.with_suffix(".damaged").exists(), "with a damaged state, the update is applied again")


def a_restart_by_systemd_verifies(running):
    board = Board(running)
    board.project.publish(1)
    board.ok("pull")
    program = next(Path("/var/lib/draft/releases").glob("*/usr/bin/echo"))
    good, unit = program.read_bytes(), "draft-app-echo@1.service"

    def damage_and_restart():
        board.stop_units()
        program.write_bytes(good[:-1] + bytes([good[-1] ^ 1]))
        run(["systemctl", "start", unit], env=board.env)
        return Path(f"/run/units/{unit}.verified").read_text()

    with open("/var/lib/draft/apps/.lock") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        check("its hash differs" in damage_and_restart() and program.read_bytes() == good and
              list(board.running()) == ["echo@1"], "it is repaired, also while a step has the lock")
    hosts.shell(f"rm {BLOBS}/*")
    said = damage_and_restart()
    check("is not started" in said and not board.running(), f"without blobs it is refused: {said}")
    board.ok("pull")
    check(program.read_bytes() == good and list(board.running()) == ["echo@2"], "the next pull fetches it")
    left = [path.name for path in Path("/run").glob("*/*/*echo@1*")]
    check(not left, f"nothing of the old unit is left {left}")


def a_wrong_clock_postpones_the_trial(running):
    board = Board(running)
    p, clock = board.project, Path("/run/clock")
    authority = Authority(str(p.folder))
    certificate, key = authority.issue("app")
    Path("/etc/draft/machine.env").write_text(
        f"DRAFT_SERVICE_NETWORK_TLS_CA={authority.ca}\nDRAFT_SERVICE_NETWORK_TLS_CERTIFICATE={certificate}\n")
    for name in ("echo", "second"):
        hosts.shell(f"""install -D {certificate} /var/lib/draft/apps/{name}/tls/service.pem
                        install -m 600 {key} /var/lib/draft/apps/{name}/tls/service.key""")
    config = f"service.network.tls.ca: {authority.ca}\n"
    unset = (86400 - int(time.time())).to_bytes(8, sys.byteorder, signed=True)
    clock.write_bytes(unset)
    board.env.update(LD_PRELOAD=f"{processes.BIN}/libclock_ahead.so", CLOCK_AHEAD_FILE=str(clock),
                     CLOCK_AHEAD_TIME="1")

    p.publish(2, services=("echo", "second"), config=config)
    for _ in range(3):
        board.refuses("postponed until the clock", "pull", "--scheduled")
    check(board.state()["state"] == "pending" and "is not valid yet" in board.state()["refusal"],
          "the update waits, and follow says why")
    clock.write_bytes(bytes(8))
    board.server.budget = 0
    board.ok("pull", "--scheduled", "--timeout", "1s")
    check(set(board.running()) == {"echo@1", "second@1"}, "the next run applies it, and all was fetched")

    board.server.repair()
    p.publish(2, config=config + "service.env: other\n", overlap=True, ports=[8090, 8092])
    Path("/run/instead").write_text(f"open('{clock}', 'r+b').write({unset})")
    board.refuses("postponed until the clock", "pull", "--scheduled")
    Path("/run/instead").unlink()
    clock.write_bytes(bytes(8))
    check("update 2 of field is applied" in board.ok("pull", "--scheduled"),
          "a trial that has failed while the clock went wrong is repeated")


@contextlib.contextmanager
def full_disk():
    """A writer takes each block of /var/lib that becomes free."""
    ended = threading.Event()

    def fill():
        with contextlib.suppress(OSError):
            while True:
                filler.write(bytes(65536))

    def keep_full():
        while not ended.wait(0.002):
            fill()

    resize_disk(shutil.disk_usage("/var/lib").used + 100_000)
    with open("/var/lib/filler", "wb", buffering=0) as filler:
        fill()
        writer = threading.Thread(target=keep_full)
        writer.start()
        try:
            yield
        finally:
            ended.set()
            writer.join()
    hosts.shell("rm /var/lib/filler")
    resize_disk("400m")


DENIED = """
import http.server, json, os
class Pages(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        page = {"pid": os.getpid(), "problems": {"access_denied": "no right 'write' on routes"}}
        self.wfile.write(json.dumps(page).encode())
http.server.HTTPServer(("127.0.0.1", 8191), Pages).serve_forever()
"""


def a_full_disk_and_a_missing_right(running):
    board = Board(running)
    p = board.project
    for config in (f"# {'large ' * 10000}\n", "service.env: other\n"):
        p.publish(1, config=config)
        board.ok("pull")
    p.publish(2)
    (p.folder / "next").write_text(p.update.read_text().splitlines()[2])
    with full_disk():
        report = board.machine("apply", p.folder / "next", "--step", "inspect", "-o", "json").json()
        check("MB are free" in report["lackOfRoom"], "a deployer learns of a full disk before it sends")
        board.ok("rollback", "echo", "--foreground")
        check(list(board.running()) == ["echo@3"], "a rollback needs no room")
        board.ok("rollback", "echo", "--to", 2, "--foreground")
        check(list(board.running()) == ["echo@4"], "nor does the next")
        (p.folder / "undone").write_text('{"service": "echo", "number": 4}')
        board.ok("apply", p.folder / "undone", "--step", "undo", "--foreground")
        check(list(board.running()) == ["echo@3"], "nor an undo")
        board.reboot()
        check(list(board.running()) == ["echo@3"], "which is recorded")

    Path("/run/instead").write_text(DENIED)
    done = board.machine("pull")
    check(done.code == 1 and "access rules deny it" in done.err and "no right 'write'" in done.out and
          list(board.running()) == ["echo@3"], f"an instance that lacks a right is stopped: {done.err}")


def a_deployed_service_is_left_alone(running):
    board = Board(running)
    p = board.project
    p.publish(2, services=("second",), ports=[8100])
    board.ok("pull")
    p.publish(2, services=("second",), ports=[8100], environment="canary")
    board.ok("follow", f"{board.server.url}/canary", "--public-key", p.public_key)
    board.ok("pull")
    check(list(board.running()) == ["second@2"], "a board changes its environment")

    hosts.shell(f"echo new | {processes.BIN}/dctl machine store-secret second word")
    for _ in range(2):
        board.ok("pull")
        check(list(board.running()) == ["second@3"], "a changed secret restarts the service, once")
    board.stop_units()
    check(board.state()["services"][0]["running"] is None, "a service that is down is not shown as running")

    deployment = json.loads((p.www / "canary/update").read_text().splitlines()[2])
    (p.folder / "next").write_text(json.dumps({**deployment, "number": 5, "environment": "production"}))
    board.ok("apply", p.folder / "next", "--foreground")
    p.publish(2, services=("second",), ports=[8102], environment="canary")
    board.refuses("runs here for the environment 'production'")
    p.publish(2, environment="canary")
    board.ok("pull")
    check("second@5" in board.running(), "nor does an update without it stop it")


def trials_and_their_events(running):
    board = Board(running)
    p, server = board.project, board.server
    Path("/etc/draft/catalyst.yaml").touch()
    catalyst = running.service("catalyst")
    board.env["DRAFT_EVENTS_ENDPOINT"] = catalyst.address
    quiet = 'brokers.catalyst.url: ""\n'
    p.publish(1, config=quiet)
    board.ok("pull")

    p.publish(2, **NEVER_READY)
    done = board.machine("pull")
    check(done.code == 1 and "update 2 has failed" in done.err and list(board.running()) == ["echo@1"],
          f"a release that is never ready is undone: {done.err.strip()}")
    board.refuses("update 2 has failed")
    before = board.running()
    check(board.machine("pull", "--retry").code == 1 and board.running() != before, "--retry tries it again")

    p.publish(2, config=quiet)
    Path("/run/interrupt").write_text("draft-app-echo@4.service")
    for _ in range(3):
        check(board.machine("pull").code == -9, "the trial is cut")
        board.reboot()
        check(list(board.running()) == ["echo@1"], "the old deployment runs")
        server.budget = 0
    board.refuses("interrupted three times")

    Path("/run/interrupt").unlink()
    catalyst.kill()
    done = board.machine("pull", "--retry", "--timeout", "1s")
    check(done.code == 0 and list(board.running()) == ["echo@5"], "a trial needs no server")
    check("sends the event again" in done.err, "and no Catalyst")
    catalyst.start()
    server.repair()
    p.update.write_text("")
    for _ in range(2):
        board.refuses("no update of Draft")
    lines = dctl_ok(catalyst.address, "events", "consume", "default", "--from", "earliest", "--until-end",
                    "--type", "draft.update.*", "-o", "json").out.splitlines()
    events = [json.loads(line)["event"] for line in lines]
    check([(e["type"].split(".")[2], e["data"]["update"]) for e in events] ==
          [("applied", 1), ("failed", 2), ("failed", 2), ("failed", 3), ("applied", 3), ("refused", 3)],
          "each result is one event")
    failed = events[1]["data"]["services"][0]
    check(failed["release"].startswith("2.0.0+") and failed["running"].startswith("1.0.0+") and
          failed["summary"] in events[1]["data"]["failure"], "which says what runs, and why")


main(publishing, following, downloads_go_on_after_a_cut, bad_updates_are_refused,
     a_damaged_release_is_not_started, a_restart_by_systemd_verifies, a_wrong_clock_postpones_the_trial,
     a_full_disk_and_a_missing_right, a_deployed_service_is_left_alone, trials_and_their_events)
