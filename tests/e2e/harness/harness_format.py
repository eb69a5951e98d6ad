#!/usr/bin/python3
"""lint/format remembers what has passed, and nothing else."""
import os
import sys
from pathlib import Path

import lib  # noqa: F401
from e2e import check, main, processes, run

FORMATTER = """#!/bin/sh
[ "$1" != --version ] || exec echo clang-format version 14.0
touch asked
eval "$ALSO"
"""


def only_a_source_that_passed_as_it_is_goes_unchecked(running):
    root = Path(running.directory("format"))
    (root / "chassis").mkdir()
    (root / "chassis/a.c").touch()
    (root / "clang-format").write_text(FORMATTER)
    (root / "clang-format").chmod(0o755)

    def lint(**more):
        """Its exit code, and whether it asked the formatter."""
        (root / "asked").unlink(missing_ok=True)
        env = {"PATH": f"{root}:{os.environ['PATH']}", "XDG_CACHE_HOME": str(root), "DRAFT_ALL": "0", **more}
        argv = [sys.executable, f"{processes.SOURCE}/tests/lint/check.py", "format", root]
        return run(argv, env=env, cwd=root).code, (root / "asked").exists()

    check(lint(ALSO="echo a.c:1: -Wclang-format-violations >&2") == (1, True), "a finding fails")
    check(lint(ALSO="echo sick >&2; kill -KILL $$") == (1, True), "so does a crash")
    check(lint(ALSO="echo >chassis/a.c") == (0, True), "the source changes while it is checked")
    (root / "chassis/a.c").write_text("")
    check([lint(), lint()] == [(0, True), (0, False)], "only a clean pass is remembered")
    for name in ("chassis/a.c", ".clang-format", "chassis/_clang-format", "clang-format"):
        with open(root / name, "a", encoding="ascii") as f:
            f.write("\n")
        check(lint() == (0, True), f"it is checked again after a change of {name}")
    check(lint(DRAFT_ALL="1") == (0, True), "and with DRAFT_ALL")
    check(lint(XDG_CACHE_HOME=f"{root}/clang-format") == (0, True), "and without a usable cache")


main(only_a_source_that_passed_as_it_is_goes_unchecked)
