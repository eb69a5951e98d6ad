#!/usr/bin/python3
"""Runs the tests of a build, as many at a time as keep the processors busy.

scheduler.py BUILD REPORT [OPTION…]    the options select tests as for ctest; REPORT is a JUnit file

With --reuse among them, tests that have passed as they are now do not run (reuse.py).
It prints a line for each test, and the output of those that fail. report.py gives the verdict.
"""
from __future__ import annotations

import contextlib
import os
import re
import select
import signal
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from xml.etree import ElementTree
from zlib import crc32

import launch
import reuse
from launch import Job, Result
from listing import Test, tests_of

CORES = os.sched_getaffinity(0)
SLOTS_MIN, SLOTS_MAX = 2 * len(CORES), 7 * len(CORES)
JOBS_MAX = max(1, (os.sysconf("SC_OPEN_MAX") - 10) // 3)  # each takes three descriptors
SAMPLE_S = 0.1
SPARE_MIN = 0.07  # the share of a sample that lets one more test start
NICE_WEIGHT = 0.2  # work at a lower priority gets some time even from overloaded processors
BRIEF_S = 1.5  # a test that ends so soon hands its place to the next, without a sample
SLOTS_PER_QUOTA = 3  # for each processor that a quota allows
QUOTA_FILES = {"": ["cpu.max"], "cpu": ["cpu.cfs_quota_us", "cpu.cfs_period_us"]}  # cgroup v2 and v1
OUTPUT_SHOWN = 200_000


class Load:
    """Of the processors that we may use. Work at a lower priority counts in part as spare time."""

    def __init__(self) -> None:
        self.sampled, self.last = time.monotonic(), self.ticks()

    @staticmethod
    def ticks() -> tuple[float, int]:
        spare, total = 0.0, 0
        for core, numbers in re.findall(r"^cpu(\d+) (.*)", Path("/proc/stat").read_text("ascii"), re.M):
            if int(core) in CORES:
                _, nice, _, idle, *_ = row = [int(number) for number in numbers.split()[:8]]
                spare += idle + (NICE_WEIGHT * nice if os.nice(0) <= 0 else 0)
                total += sum(row)
        return spare, total

    def has_room(self) -> bool:
        """True at most once for each sample."""
        if time.monotonic() < self.sampled + SAMPLE_S:
            return False
        before, self.last, self.sampled = self.last, self.ticks(), time.monotonic()
        return self.last[0] - before[0] > SPARE_MIN * (self.last[1] - before[1])


def quotas(root: Path) -> Iterator[float]:
    """In processors, of our control group and those above it. A container sees its own as the root."""
    own = ""
    with contextlib.suppress(OSError):
        own = (root / "proc/self/cgroup").read_text("utf-8", "surrogateescape")
    groups = {controller: Path(path) for controllers, path in re.findall(r"^\d+:(.*?):/(.*)", own, re.M)
              for controller in controllers.split(",")}
    for controller, files in QUOTA_FILES.items():
        group = groups.get(controller, Path())
        for folder in (root / "sys/fs/cgroup" / controller / each for each in (group, *group.parents)):
            with contextlib.suppress(OSError, ValueError):  # no quota is "max", or -1 in cgroup v1
                quota, period = (int(word) for name in files for word in (folder / name).read_bytes().split())
                if quota > 0:
                    yield quota / period


def slots_by_quota(root: Path = Path("/")) -> int:
    """0 without a CPU quota. Under one, the processors look idle however much the tests wait for them."""
    quota = min(quotas(root), default=len(CORES))
    return max(1, int(SLOTS_PER_QUOTA * quota)) if quota < len(CORES) else 0


def next_test(waiting: list[Test], running: list[Test], slots: int) -> Test | None:
    """The first that no lock holds back, if there is room for it."""
    locks = {lock for test in running for lock in test.resource_lock}
    first = next((test for test in waiting if locks.isdisjoint(test.resource_lock)), None)
    if first is None or not running:
        return first
    together = [*running, first]
    fits = sum(test.processors for test in together) <= slots
    return first if fits and not any(test.run_serial for test in together) else None


class Run:
    """Tests with the label `background` get the time that the others leave. As that may be none, they have
    no time limit there. Once the others are done, those that are left start again as ordinary tests."""

    def __init__(self, tests: list[Test], fixed_slots: int) -> None:
        self.n_tests, self.fixed_slots = len(tests), fixed_slots or slots_by_quota()
        # The checksum mixes the kinds: the cases of one file all wait, or compute, or fill the disk.
        tests = sorted(tests, key=lambda test: (not test.run_serial, -test.cost, crc32(test.name.encode())))
        self.background = [test for test in tests if "background" in test.labels and not fixed_slots]
        self.waiting = [test for test in tests if test not in self.background]
        self.jobs: list[Job] = []
        self.results: list[Result] = []
        self.load = Load()
        self.signal = 0

    def foreground(self) -> list[Test]:
        return [job.test for job in self.jobs if not job.background]

    def start_one(self, slots: int) -> bool:
        if len(self.jobs) >= JOBS_MAX:
            return False
        test = next_test(self.waiting, self.foreground(), self.fixed_slots or slots)
        if test:
            self.waiting.remove(test)
            self.jobs.append(Job(test, background=False))
        return test is not None

    def start_what_fits(self) -> None:
        if not self.waiting and not self.foreground():
            self.waiting, self.background = self.background, []
            for result in self.stop_all():
                if result.cause == launch.INTERRUPTED:
                    self.waiting.insert(0, result.test)
                else:
                    self.record(result)
        while self.start_one(SLOTS_MIN):
            pass
        if self.load.has_room():
            self.start_one(SLOTS_MAX)
        while (self.background and len(self.jobs) < JOBS_MAX
               and sum(job.background for job in self.jobs) < (1 if self.fixed_slots else len(CORES))):
            self.jobs.append(Job(self.background.pop(0), background=True))

    def collect(self) -> list[Result]:
        poll = select.poll()
        for job in self.jobs:
            for descriptor in job.descriptors():
                poll.register(descriptor, select.POLLIN)
        poll.poll(1000 * SAMPLE_S / 2)
        ends = launch.reap()
        for job in self.jobs:
            job.update(ends.get(job.pid))
        ended = [job for job in self.jobs if job.is_over()]
        self.jobs = [job for job in self.jobs if job not in ended]
        return [job.finish() for job in ended]

    def stop_all(self) -> list[Result]:
        results = []
        for job in self.jobs:
            job.stop(launch.INTERRUPTED)
        while self.jobs:
            results += self.collect()
        return results

    def record(self, result: Result) -> None:
        self.results.append(result)
        shown = result.output
        if len(shown) > OUTPUT_SHOWN:
            shown = f"{shown[:OUTPUT_SHOWN // 2]}\n...\n{shown[-OUTPUT_SHOWN // 2:]}"
        details = f": {result.cause}\n{shown}" if result.status == "failed" else ""
        print(f"{len(self.results):4}/{self.n_tests} {result.status:7} {result.seconds:6.1f} s  "
              f"{result.test.name}{details}", flush=True)

    def on_signal(self, number: int, _: object) -> None:
        self.signal = number
        with open(os.devnull, "wb") as nowhere:  # ends a write that nobody reads
            os.dup2(nowhere.fileno(), 1)

    def to_the_end(self) -> None:
        for number in launch.ENDING_SIGNALS:
            if signal.getsignal(number) != signal.SIG_IGN:
                signal.signal(number, self.on_signal)
        try:
            while len(self.results) < self.n_tests and not self.signal:
                self.start_what_fits()
                for result in self.collect():
                    self.record(result)
                    if result.seconds < BRIEF_S and "background" not in result.test.labels:
                        self.start_one(SLOTS_MAX)
        finally:
            unfinished = self.stop_all()
            launch.kill_daemons()
        if self.signal:  # so that the calling shell ends too
            signal.signal(self.signal, signal.SIG_DFL)
            if os.isatty(2):
                print(*(f"\nstopped after {one.seconds:.0f} s: {one.test.name}" for one in unfinished),
                      file=sys.stderr)
            os.kill(os.getpid(), self.signal)


def write_junit(results: list[Result], file: str) -> None:
    suite = ElementTree.Element("testsuite", tests=str(len(results)))
    for result in results:
        case = ElementTree.SubElement(suite, "testcase", name=result.test.name, time=f"{result.seconds:.2f}")
        ElementTree.SubElement(ElementTree.SubElement(case, "properties"), "property", name="processor_s",
                               value=f"{result.processor_s:.2f}")
        if result.status == "cached":
            ElementTree.SubElement(case, "skipped", message="cached")
        elif result.status != "passed":
            ElementTree.SubElement(case, "failure" if result.cause else "skipped", message=result.cause)
        ElementTree.SubElement(case, "system-out").text = result.output
    text = ElementTree.tostring(suite, encoding="unicode")
    Path(file).write_text(re.sub("[\0-\x08\x0b\x0c\x0e-\x1f\ufffe\uffff]+", "?", text), encoding="utf-8")


def main(build: str, report: str, *selection: str) -> None:
    slots = os.environ.get("DRAFT_TEST_JOBS", "")
    if not re.fullmatch("([1-9][0-9]*)?", slots):
        sys.exit(f"DRAFT_TEST_JOBS is '{slots}': it must be a number, 1 or more")
    launch.prepare()
    tests = tests_of(build, [word for word in selection if word != "--reuse"])
    stamps = reuse.find_stamps(tests, build) if "--reuse" in selection else {}
    cached = {test: Result(test, "cached", "", "", 0, 0) for test in stamps if os.path.exists(stamps[test])}
    run = Run([test for test in tests if test not in cached], int(slots or 0))
    try:
        run.to_the_end()
        write_junit([*run.results, *cached.values()], report)
        reuse.leave_stamps(run.results, stamps, build)
        reuse.remove_stamps(run.results, build)
    except OSError as error:
        sys.exit(f"cannot run the tests, print their results or write {report}: {error}")


if __name__ == "__main__":
    main(*sys.argv[1:])
