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


main(npm_runs_once_for_all_clones)
