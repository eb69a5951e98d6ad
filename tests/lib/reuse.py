"""Finds the unit, fuzz and simulation tests that have passed as they are now.

A test that passes leaves a stamp in the user's cache directory, where other clones find it too. The stamp's
name is a hash of the program, its arguments with the files that they name, its environment, the kernel and
the installed packages. A script gets no stamp. Nor does a program that can find the sources or the build.
"""
from __future__ import annotations

import contextlib
import hashlib
import os
import re
import struct
import time
from pathlib import Path

from launch import Result
from listing import Test

STAMPS = Path(os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache"), "draft-tests")
ROOT = str(Path(__file__).resolve().parents[2])
PACKAGES = Path("/var/lib/dpkg/status")  # stands for the libraries and programs of the system
KINDS = {"unit", "fuzz", "sim"}
VARIABLES = (b"DRAFT_SOURCE", b"DRAFT_BIN", b"DRAFT_BUILD")
SOURCES = (b".c", b".cc", b".h", b".inc")
SETTINGS = re.compile(r"(DRAFT|CMOCKA|GOLDEN|[A-Z]+SAN|LD|LC)_.*|SEEDS?|TZ|LANG")
OF_THE_RUN = {"DRAFT_ALL", "DRAFT_BASE", "DRAFT_FOREIGN", "DRAFT_REBUILD", "DRAFT_TEST_JOBS"}
KEEP_S = 30 * 86400
PT_LOAD = 1


def read_loaded_part(program: Path) -> bytes:
    """Of a little-endian ELF file of 64 bits, without its debug information. Empty for any other file."""
    with program.open("rb") as file:
        head = file.read(4096)
        if not head.startswith(b"\x7fELF\2\1"):
            return b""
        table, size, n = struct.unpack_from("<Q14xHH", head, 32)
        segments = [struct.unpack_from("<I4xQ16xQ", head, table + i * size) for i in range(n)]
        return head + file.read(max(0, *(at + length - len(head) for kind, at, length in segments
                                         if kind == PT_LOAD)))


def digest_files(path: Path) -> list[tuple[str, str]]:
    files = sorted(path.rglob("*")) if path.is_dir() else [path]
    return [(str(file.relative_to(path)), hashlib.sha256(file.read_bytes()).hexdigest())
            for file in files if file.is_file()]


def can_find_tree(program: bytes, build: Path) -> bool:
    """By a variable, or by a path. The names of its own sources are there for messages."""
    paths = (path for folder in (ROOT, str(build))
             for path in re.findall(re.escape(os.fsencode(folder)) + rb"[^\0]*", program))
    return any(name in program for name in VARIABLES) or not all(path.endswith(SOURCES) for path in paths)


def find_stamp(test: Test, build: Path, system: object) -> Path | None:
    """None if the test must always run."""
    if KINDS.isdisjoint(test.labels) or not test.command or build not in Path(test.command[0]).parents:
        return None
    program = read_loaded_part(Path(test.command[0]))
    if not program or can_find_tree(program, build):
        return None
    inputs = [digest_files(Path(test.working_directory, word)) for word in test.command[1:]]
    words = repr([test.name, test.command, test.environment, test.fail_regular_expression, test.timeout])
    facts = [system, hashlib.sha256(program).hexdigest(), words.replace(ROOT, ""), inputs]
    return STAMPS / hashlib.sha256(repr(facts).encode()).hexdigest()


def find_stamps(tests: list[Test], build: str) -> dict[Test, Path]:
    """The stamps need not exist. With DRAFT_ALL=1 no test has one."""
    if os.environ.get("DRAFT_ALL") == "1" or not os.access(PACKAGES, os.R_OK):
        return {}
    settings = sorted(item for item in os.environ.items()
                      if SETTINGS.fullmatch(item[0]) and item[0] not in OF_THE_RUN)
    system = [digest_files(PACKAGES), os.uname().release, os.geteuid(), os.cpu_count(), settings]
    stamps = {}
    for test in tests:
        with contextlib.suppress(OSError, struct.error):
            if stamp := find_stamp(test, Path(build).absolute(), system):
                stamps[test] = stamp
    return stamps


def leave_stamps(results: list[Result], stamps: dict[Test, Path], build: str) -> None:
    """None for a test that has changed during the run. Nor for one that has skipped a case, which every
    report must name."""
    passed = [result.test for result in results
              if result.test in stamps and result.status == "passed" and "skipped: " not in result.output]
    if not passed:
        return
    with contextlib.suppress(OSError):
        STAMPS.mkdir(parents=True, exist_ok=True)
        for test, stamp in find_stamps(passed, build).items():
            if stamp == stamps[test]:
                stamp.touch()
        for file in STAMPS.iterdir():
            if file.stat().st_mtime < time.time() - KEEP_S:
                file.unlink()


def remove_stamps(results: list[Result], build: str) -> None:
    """Of the tests that have failed. One that fails now and then may have passed as it is."""
    failed = [result.test for result in results if result.status == "failed"]
    for stamp in find_stamps(failed, build).values():
        with contextlib.suppress(OSError):
            stamp.unlink()
