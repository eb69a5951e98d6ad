"""One test as a process: its start, its end and its result.

A script for this interpreter runs in a fork of this process, which has imported the usual libraries.
Importing them takes longer than many cases do.
"""
from __future__ import annotations

import atexit
import contextlib
import gc
import importlib
import os
import re
import runpy
import signal
import sys
import tempfile
import time
import traceback
from dataclasses import dataclass
from pathlib import Path
from typing import Literal, NoReturn

from listing import Test

# None of them starts a thread, or reads a test's environment, when it is imported. grpc does the latter.
PRELOADED = """asyncio concurrent.futures.thread encodings.idna google.protobuf.any_pb2
    google.protobuf.descriptor_pb2 google.protobuf.json_format google.protobuf.timestamp_pb2 hmac
    http.server pkgutil resource shlex urllib.request uuid""".split()
ENDING_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT)
GRACE_S = 5  # from SIGTERM to SIGKILL
OUTPUT_MAX = 32 << 20


@dataclass
class Result:
    test: Test
    status: Literal["passed", "failed", "skipped"]
    cause: str  # of a failure
    output: str
    seconds: float


def preload() -> None:
    for name in PRELOADED:
        with contextlib.suppress(ImportError):  # the tests that need it will fail
            importlib.import_module(name)
    gc.freeze()  # a collection in a fork would copy every page


def run_script(argv: list[str]) -> int:
    """As the interpreter would. Returns the exit code."""
    sys.argv, sys.path[0] = argv, os.path.dirname(os.path.realpath(argv[0]))
    sys.dont_write_bytecode = bool(os.environ.get("PYTHONDONTWRITEBYTECODE"))
    try:
        runpy.run_path(argv[0], run_name="__main__")
        return 0
    except SystemExit as end:
        if end.code is None or isinstance(end.code, int):
            return end.code or 0
        print(end.code, file=sys.stderr)
        return 1
    finally:
        atexit._run_exitfuncs()


def become(test: Test, output: int, background: bool) -> NoReturn:
    code = 1
    try:
        os.setpgid(0, 0)
        os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
        os.dup2(output, 1)
        os.dup2(output, 2)
        os.closerange(3, max(map(int, os.listdir("/proc/self/fd"))) + 1)
        for number in ENDING_SIGNALS:
            signal.signal(number, signal.SIG_DFL)
        if background:
            os.nice(19)
            with contextlib.suppress(OSError):
                os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
        os.chdir(test.working_directory)
        os.environ.update(setting.split("=", 1) for setting in test.environment)
        if not test.command:
            print("  FAIL its program was not built")
        elif test.command[0] == sys.executable and "".join(test.command[1:2]).endswith(".py"):
            signal.signal(signal.SIGINT, signal.default_int_handler)
            code = run_script(test.command[1:])
        else:
            for number in (signal.SIGPIPE, signal.SIGXFSZ):  # Python ignores them
                signal.signal(number, signal.SIG_DFL)
            os.execvp(test.command[0], test.command)
    except BaseException:
        traceback.print_exc()
    finally:
        with contextlib.suppress(BaseException):
            sys.stdout.flush()
            sys.stderr.flush()
        os._exit(code)


def descendants(pid: int) -> list[int]:
    children: dict[int, list[int]] = {}
    for name in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError, IndexError):
            parent = int(Path(f"/proc/{name}/stat").read_bytes().rpartition(b")")[2].split()[1])
            children.setdefault(parent, []).append(int(name))
    found = children.pop(pid, [])
    for child in found:
        found += children.pop(child, [])
    return found


class Job:
    """A test that runs, in a process group of its own. It is readable for select once it has ended."""

    def __init__(self, test: Test, folder: str, background: bool) -> None:
        self.test, self.background = test, background
        self.output = tempfile.TemporaryFile("a+b", buffering=0, dir=folder)  # a pipe would wait for daemons
        self.began = time.monotonic()
        self.stop_cause, self.kill_at = "", float("inf")
        self.to_kill: list[int] = []
        self.pid = os.fork()
        if self.pid == 0:
            become(test, self.output.fileno(), background)
        self.pidfd = os.pidfd_open(self.pid)

    def fileno(self) -> int:
        return self.pidfd

    def stop(self, cause: str) -> None:
        """The test may clean up first."""
        if not self.stop_cause:
            self.stop_cause, self.kill_at = cause, time.monotonic() + GRACE_S
            self.to_kill = descendants(self.pid)  # some have left the group
            os.kill(self.pid, signal.SIGTERM)

    def enforce_limits(self) -> None:
        now = time.monotonic()
        if now > self.kill_at:
            os.kill(self.pid, signal.SIGKILL)
        elif not self.background and now > self.began + self.test.timeout:
            self.stop(f"no end within {self.test.timeout:g} s")
        elif self.output.tell() > OUTPUT_MAX:
            self.stop(f"more than {OUTPUT_MAX >> 20} MiB of output")

    def finish(self) -> Result:
        """Once it has ended. What it has left running is killed."""
        for pid in (-self.pid, *self.to_kill):
            with contextlib.suppress(OSError):
                os.kill(pid, signal.SIGKILL)
        code = os.waitstatus_to_exitcode(os.waitpid(self.pid, 0)[1])
        os.close(self.pidfd)
        with self.output:
            output = os.pread(self.output.fileno(), min(self.output.tell(), OUTPUT_MAX + 1), 0)
        text = output.decode(errors="replace")
        cause = self.stop_cause or (f"more than {OUTPUT_MAX >> 20} MiB of output" if len(output) > OUTPUT_MAX
                                    else cause_of_failure(self.test, code, text))
        return Result(self.test, "failed" if cause else "skipped" if code else "passed", cause, text,
                      time.monotonic() - self.began)


def cause_of_failure(test: Test, code: int, output: str) -> str:
    for pattern in test.fail_regular_expression:
        if found := re.search(pattern, output):
            return f"it printed '{found[0]}'"
    if code == test.skip_return_code:
        explained = re.search("^skipped: .", output, re.M)
        return "" if explained else f"exit code {code} without a line 'skipped: reason'"
    return f"signal {-code}, {signal.strsignal(-code)}" if code < 0 else f"exit code {code}" if code else ""
