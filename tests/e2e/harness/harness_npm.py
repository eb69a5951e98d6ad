#!/usr/bin/python3
"""Clones share what npm has installed, as long as it is whole, recent and what they ask for."""
import os
from pathlib import Path

import lib  # noqa: F401
from e2e import check, main, processes, run

NPM = """#!/bin/sh
echo npm ran
mkdir node_modules && cp package.json node_modules/asked && ! grep -q fail package.json
"""
WHOLE_NPM = """#!/bin/sh
for name in $(grep '^    "' package.json | cut -d '"' -f 2); do
    mkdir -p "node_modules/$name" && touch "node_modules/$name/package.json"
done
"""


def npm_runs_once_for_all_clones(running):
    home = Path(running.directory("a home"))
    (home / "npm").write_text(NPM)
    (home / "npm").chmod(0o755)

    def npm_ran(packages, cache=home, code=0):
        clone = Path(running.directory("clone"))
        (home / "package.json").write_text(packages)
        done = run([f"{processes.SOURCE}/tests/e2e/clients/install.sh", home / "package.json"], cwd=clone,
                   env={"PATH": f"{home}:{os.environ['PATH']}", "XDG_CACHE_HOME": str(cache)})
        assert (done.code, (clone / "node_modules/asked").read_text()) == (code, packages), done.err
        assert "npm ran" in done.err or f"are from {cache}/draft-npm/" in done.err, done.err
        return "npm ran" in done.err

    check(npm_ran("a") and not npm_ran("a"), "the second clone unpacks")
    archive, = home.glob("draft-npm/*.tar")
    os.truncate(archive, 512)
    check(npm_ran("a") and not npm_ran("a"), "a damaged archive is replaced")
    os.utime(archive, (1, 1))
    check(npm_ran("a"), "so is an old one")
    check(npm_ran("b") and not npm_ran("a"), "other packages have their own")
    check(npm_ran("fail", code=1) and npm_ran("fail", code=1), "a failure is not kept")
    half = '{"dependencies": {\n  "@left/out": "1.0.0"\n}}'
    check(npm_ran(half, code=1) and npm_ran(half, code=1), "nor is half an installation")
    check(npm_ran("a", cache=home / "npm"), "a cache that cannot be written fails nothing")


def all_clients_can_be_installed_before_their_tests(running):
    home = Path(running.directory("a home"))
    clients = Path(processes.SOURCE, "tests/e2e/clients")
    (home / "npm").write_text(WHOLE_NPM)
    (home / "npm").chmod(0o755)
    env = {"PATH": f"{home}:{os.environ['PATH']}", "XDG_CACHE_HOME": str(home), "DRAFT_SOURCE": str(home)}
    done = run([clients / "run.sh", "--install"], env=env)
    check(done.code == 0, "the installation ends well")
    installed = {file.read_text() for file in home.glob("build/deps/*/installed.json")}
    check(len(installed) > 2 and installed == {file.read_text() for file in clients.rglob("package.json")},
          "each folder has its packages")


main(npm_runs_once_for_all_clones, all_clients_can_be_installed_before_their_tests)
