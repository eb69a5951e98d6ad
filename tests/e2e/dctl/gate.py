#!/usr/bin/python3
"""The gate on real instances, with a script for systemd. The requests say how each instance fares.
tests/unit/dctl/gate_test.c has the rules."""
import contextlib
import json
import re
import resource
import shutil
import threading
from pathlib import Path

import lib  # noqa: F401
import hosts
from e2e import check, dctl, dctl_ok, main, processes
from follower import Board

OLD, NEW = 8090, 8092


class Shop:
    """A board on which release 1 runs. Each release has one migration more."""

    def __init__(self, running):
        self.board, self.work = Board(running), Path(running.directory("build"))
        for folder in ("chassis-release", "migrations", "bin"):
            (self.work / folder).mkdir()
        journalctl = self.work / "bin/journalctl"
        journalctl.write_text('#!/bin/sh\nfor last; do :; done\ncat "/run/units/${last#*=}.log"\n')
        journalctl.chmod(0o755)
        self.board.env["PATH"] = f"{self.work}/bin:{self.board.env['PATH']}"
        shutil.copytree(self.board.project.releases / "1", self.work / "dist")  # for its packed libraries
        self.release(1)
        self.deploy(0, "no calls were seen; switched")

    def release(self, number):
        (self.work / f"migrations/000{number}_items.sql").write_text("SELECT 1;\n")
        (self.work / "chassis-release/with-sql.release.json").write_text(json.dumps(
            {"name": "with-sql", "version": f"{number}.0", "program": f"{processes.BIN}/careless",
             "migrations": f"{self.work}/migrations"}))
        dctl_ok(None, "release", "--from=.", cwd=self.work, seconds=200)

    def deploy(self, code, pattern, **settings):
        config = f"databases.main.engines: {processes.BIN}/../lib/draft\n# {pattern!r}\n"
        self.board.project.publish(self.work / "dist", services=["with-sql"], ports=[OLD, NEW], overlap=True,
                                   config=config, **{"watch": "3s", **settings})
        done = self.board.machine("pull")
        check(done.code == code and re.search(pattern, done.out + done.err, re.S), done.out + done.err)
        return done.out + done.err


@contextlib.contextmanager
def load(mistake_at):
    stop = threading.Event()

    def call(port):
        while not stop.wait(0.05):
            processes.http(f"http://127.0.0.1:{port + 1}/careless.v1.Careless/Make",
                           json.dumps({"mistake": mistake_at(port)}).encode(),
                           {"content-type": "application/json"}, seconds=1)
    threads = [threading.Thread(target=call, args=(port,)) for port in (OLD, NEW)]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        stop.set()
        for thread in threads:
            thread.join()


def worse_releases_are_stopped(running):
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    shop = Shop(running)
    with load({OLD: "", NEW: "null"}.get):
        printed = shop.deploy(1, "the process crashed signal=SIGSEGV .*method=/careless.v1.Careless/Make",
                              min_calls=1)
    stack = dctl(None, "stack", stdin=printed, cwd=shop.work)
    check(re.search(r"#0  make at .*careless.c:\d+", stack.out), f"a stripped release has lines {stack.err}")
    with load({OLD: "", NEW: "hang"}.get):
        shop.deploy(1, "calls have not ended in /careless.v1.Careless/Make", watch="6s")
    with load({OLD: "", NEW: "refuse"}.get):
        shop.deploy(1, r"calls did not end with OK in \S+Make \(old: 0 of .*--allow-worse", min_calls=5)
        shop.deploy(0, "did not end with OK.*; switched\n +warning: ", allow_worse=True, min_calls=30)


def migrations_are_named(running):
    shop = Shop(running)
    shop.release(2)
    trial = Path("/run/units/draft-app-with-sql@2.service.pid")
    with load(lambda port: "fail" if trial.exists() else ""):
        processes.wait_for("traffic", lambda: b'Make",code="OK"' in processes.http(
            f"http://127.0.0.1:{OLD + 101}/metrics")[2])
        shop.deploy(1, r"before the migration: 0 of .*the old release fails too .*: 0002_items.sql"
                       r"\n.*no rollback repairs this.*--service with-sql", min_calls=30)
    with load(lambda port: "fail"):
        shop.deploy(1, "before the migration: 0 of ", min_calls=30)  # the same release again
        shop.release(3)
        shop.deploy(0, "switched\n +warning: most of its calls fail", min_calls=10)
        printed = shop.board.ok("rollback", "with-sql", "--foreground")
    check(re.search(r"calls failed.*; switched\n.*does not know: 0002_items.sql.*\n(.*\n)*.*no such column",
                    printed), printed)


hosts.enter()
main(worse_releases_are_stopped, migrations_are_named)
