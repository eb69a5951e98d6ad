#!/usr/bin/python3
"""Runs a linter of C on the sources that have not passed it as they are now.

cached.py BUILD JOBS SETTINGS COMMAND… < sources     SETTINGS is the linter's configuration file

A source that passes leaves a stamp in the user's cache directory. The stamp's name is a hash of the linter,
its arguments and settings, the compiler's arguments, and every file that the compiler has read for the
source. As with ccache, other clones find it too. A source that BUILD does not compile is always checked,
and with DRAFT_ALL=1 all are.
"""
from __future__ import annotations

import contextlib
import functools
import hashlib
import json
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

STAMPS = Path(os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache"), "draft-lint")
ALL = os.environ.get("DRAFT_ALL") == "1"
KEEP_S = 30 * 86400
BATCH = 12


@functools.cache
def digest(path: str) -> str:
    with contextlib.suppress(OSError):
        return hashlib.sha256(Path(path).read_bytes()).hexdigest()
    return "missing"


@functools.cache
def program(name: str) -> str:
    return digest(shutil.which(name) or "")


def stamp(*facts: object) -> Path:
    return STAMPS / hashlib.sha256(repr(list(facts)).encode()).hexdigest()


def leave(stamps: Iterable[Path]) -> None:
    with contextlib.suppress(OSError):
        for file in stamps:
            file.touch()


def files_read(build: str) -> dict[str, list[str]]:
    """For each object file, from Ninja's record of the last build."""
    text = subprocess.run(["flock", build, "ninja", "-C", build, "-t", "deps"], stdout=subprocess.PIPE,
                          text=True, check=True).stdout
    records = (record.splitlines() for record in text.split("\n\n") if "(VALID)\n" in record)
    return {head.split(": #deps")[0]: [line.strip() for line in lines] for head, *lines in records}


def inputs(build: str) -> dict[str, list[str]]:
    """For each source, what decides how it is compiled. Nothing in it depends on where the clone is."""
    read, found, unknown = files_read(build), dict[str, list[str]](), set()
    for entry in json.loads(Path(build, "compile_commands.json").read_text(encoding="utf-8")):
        source, command = os.path.relpath(entry["file"]), entry["command"]
        files = read.get(command.partition(" -o ")[2].partition(" -c ")[0], [])
        found.setdefault(source, []).append(command.replace(os.getcwd(), ""))
        found[source] += [digest(os.path.join(build, file)) for file in files]
        if not files:
            unknown.add(source)
    return {source: words for source, words in found.items() if source not in unknown}


def forget_old_stamps() -> None:
    with contextlib.suppress(OSError):
        STAMPS.mkdir(parents=True, exist_ok=True)
        for file in STAMPS.iterdir():
            if file.stat().st_mtime < time.time() - KEEP_S:
                file.unlink()


def main(build: str, jobs: str, settings: str, *command: str) -> int:
    sources = sys.stdin.read().split()
    linter = [program(command[0]), digest(settings), *command]
    known = {} if ALL else inputs(build)
    stamps = {source: stamp(linter, digest(source), words) for source, words in known.items()}
    forget_old_stamps()
    due = [source for source in sources if source not in stamps or not os.path.exists(stamps[source])]

    def passes(batch: list[str]) -> bool:
        done = subprocess.run([*command, *batch], stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              text=True, errors="replace", check=False)
        if done.returncode != 0:
            print(done.stdout or f"{command[0]} ended with {done.returncode} on {batch}", flush=True)
            return False
        leave(stamps[source] for source in stamps.keys() & batch)
        return True

    with ThreadPoolExecutor(int(jobs)) as pool:
        results = list(pool.map(passes, (due[at:at + BATCH] for at in range(0, len(due), BATCH))))
    print(f"{len(due)} sources checked, {len(sources) - len(due)} unchanged since they passed")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
