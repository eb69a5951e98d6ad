"""One test as a process: its start, its end and its result.

A script for this interpreter runs in a fork of this process, which has imported the usual libraries.
Importing them takes longer than many cases do.
"""
from __future__ import annotations

import atexit
import contextlib
import ctypes
import fcntl
import gc
import importlib
import os
import re
import signal
import sys
import threading
import time
import traceback
from dataclasses import dataclass
from importlib.machinery import SourceFileLoader
from pathlib import Path
from types import ModuleType
from typing import Literal, NoReturn

from listing import Test

# None of them starts a thread, or reads a test's environment, when it is imported.
PRELOADED = """asyncio concurrent.futures.thread encodings.idna google.protobuf.any_pb2
    google.protobuf.descriptor_pb2 google.protobuf.duration_pb2 google.protobuf.empty_pb2
    google.protobuf.json_format google.protobuf.struct_pb2 google.protobuf.timestamp_pb2
    glob grpc grpc._channel hmac http.server resource shlex unittest.mock urllib.request uuid""".split()
ENDING_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT)
GRACE_S = 5  # from SIGTERM to SIGKILL
TERMINATED = (-signal.SIGTERM, 128 + signal.SIGTERM)  # exit codes without and with a handler
OUTPUT_MAX = 32 << 20
STALL_S = 1  # the most that a test is charged between two updates: we may have been suspended
INTERRUPTED = "interrupted"  # a cause that says nothing about the test
PR_SET_PDEATHSIG, PR_SET_CHILD_SUBREAPER = 1, 36
LIBC = ctypes.CDLL(None)


@dataclass
class Result:
    test: Test
    status: Literal["passed", "failed", "skipped", "cached"]
    cause: str  # of a failure
    output: str
    seconds: float  # of processor time, if it ran in the background
    processor_s: float  # with that of the processes that it waited for


def prepare() -> None:
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)  # while it is ignored, there are no exit codes
    while (number := os.open(os.devnull, os.O_RDWR)) <= 2:  # no pipe takes the place of a closed stream
        pass
    os.close(number)
    LIBC.prctl(PR_SET_CHILD_SUBREAPER, ctypes.c_ulong(1))  # the daemons of tests stay our descendants
    for name in PRELOADED:
        with contextlib.suppress(ImportError):  # the tests that need it will fail
            importlib.import_module(name)
    gc.freeze()  # a collection in a fork would copy every page


def run_script(argv: list[str]) -> int:
    """As the interpreter would, but its bytecode is cached. Returns the exit code."""
    sys.argv, sys.path[0] = argv, os.path.dirname(os.path.realpath(argv[0]))
    sys.dont_write_bytecode = bool(os.environ.get("PYTHONDONTWRITEBYTECODE"))
    script = sys.modules["__main__"] = ModuleType("__main__")
    script.__file__ = argv[0]
    try:
        SourceFileLoader("__main__", argv[0]).exec_module(script)
        return 0
    except SystemExit as end:
        if end.code is None or isinstance(end.code, int):
            return end.code or 0
        print(end.code, file=sys.stderr)
        return 1
    finally:
        threading._shutdown()  # type: ignore[attr-defined]
        atexit._run_exitfuncs()


def become(test: Test, output: int, background: bool) -> NoReturn:
    code = 1
    try:
        os.setpgid(0, 0)
        os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
        os.dup2(output, 1)
        os.dup2(output, 2)
        os.closerange(3, max(map(int, os.listdir("/proc/self/fd"))) + 1)
        sys.stdout, sys.stderr = (open(number, "w", buffering=1, encoding="utf-8", errors="backslashreplace",
                                       closefd=False) for number in (1, 2))
        for number in ENDING_SIGNALS:
            signal.signal(number, signal.SIG_DFL)
        LIBC.prctl(PR_SET_PDEATHSIG, ctypes.c_ulong(signal.SIGTERM))
        if background:
            os.nice(19)
            with contextlib.suppress(OSError):
                os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
        os.chdir(test.working_directory)
        os.environ.update(setting.partition("=")[::2] for setting in test.environment)
        if not test.command:
            print("  FAIL its program was not built, or is not installed")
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


def send(number: int, *pids: int) -> None:
    for pid in pids:
        with contextlib.suppress(OSError):
            os.kill(pid, number)


def reap() -> dict[int, tuple[int, float]]:
    """The exit code and processor time of each child that has ended, adopted ones among them."""
    ends = {}
    with contextlib.suppress(ChildProcessError):
        while (ended := os.wait4(-1, os.WNOHANG))[0]:
            pid, status, usage = ended
            ends[pid] = os.waitstatus_to_exitcode(status), usage.ru_utime + usage.ru_stime
    return ends


def kill_daemons() -> None:
    send(signal.SIGKILL, *descendants(os.getpid()))


class Job:
    """A test that runs, in a process group of its own."""

    def __init__(self, test: Test, background: bool) -> None:
        self.test, self.background = test, background
        self.seconds, self.updated = 0.0, time.monotonic()
        self.output = bytearray()
        self.code: int | None = None
        self.processor_s = 0.0
        self.stop_cause, self.kill_at = "", float("inf")
        self.to_kill: list[int] = []
        self.pipe = os.pipe()  # we keep both ends: the exit ends a test, not the end of its output
        os.set_blocking(self.pipe[0], False)
        self.pid = os.fork()
        if self.pid == 0:
            become(test, self.pipe[1], background)
        self.pidfd = os.pidfd_open(self.pid)

    def descriptors(self) -> list[int]:
        """One becomes readable when `update` has something to do."""
        return [self.pipe[0], self.pidfd] if self.code is None else [self.pipe[0]]

    def stop(self, cause: str) -> None:
        """Its processes may clean up first."""
        if not self.stop_cause:
            self.stop_cause, self.kill_at = cause, self.seconds + GRACE_S
            self.to_kill = descendants(self.pid)  # some have left the group
            send(signal.SIGTERM, -self.pid)
            send(signal.SIGCONT, -self.pid)

    def update(self, end: tuple[int, float] | None) -> None:
        """Takes its exit code and its output, and enforces the limits."""
        if end and self.code is None:
            self.code, self.processor_s = end
        with contextlib.suppress(BlockingIOError):
            self.output += os.read(self.pipe[0], fcntl.fcntl(self.pipe[0], fcntl.F_GETPIPE_SZ))
        now = time.monotonic()
        self.seconds, self.updated = self.seconds + min(now - self.updated, STALL_S), now
        if len(self.output) > OUTPUT_MAX:
            del self.output[OUTPUT_MAX:]
            self.stop(f"more than {OUTPUT_MAX >> 20} MiB of output")
        elif self.code is None and not self.background and 0 < self.test.timeout < self.seconds:
            self.stop(f"no end within {self.test.timeout:g} s")

    def is_over(self) -> bool:
        if not self.stop_cause:
            return self.code is not None
        try:
            os.killpg(self.pid, 0)
        except OSError:
            if self.code is not None:
                return True
        return self.seconds > self.kill_at

    def finish(self) -> Result:
        """Kills what is left of its group."""
        send(signal.SIGKILL, -self.pid, *self.to_kill)
        for descriptor in (self.pidfd, *self.pipe):
            os.close(descriptor)
        output = self.output.decode(errors="replace")
        code = 0 if self.code is None or self.stop_cause and self.code in TERMINATED else self.code
        own = cause_of_failure(self.test, code, output)
        cause = own if own and self.stop_cause in ("", INTERRUPTED) else self.stop_cause
        return Result(self.test, "failed" if cause else "skipped" if code else "passed", cause, output,
                      self.processor_s if self.background else self.seconds, self.processor_s)


def cause_of_failure(test: Test, code: int, output: str) -> str:
    for pattern in test.fail_regular_expression:
        if found := re.search(pattern, output):
            return f"it printed '{found[0]}'"
    if code == test.skip_return_code:
        explained = re.search("^skipped: .", output, re.M)
        return "" if explained else f"exit code {code} without a line 'skipped: reason'"
    return f"signal {-code}, {signal.strsignal(-code)}" if code < 0 else f"exit code {code}" if code else ""
