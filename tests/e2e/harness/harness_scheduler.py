#!/usr/bin/python3
"""The scheduler of the tests: what runs together, what ends a test, and that no failure is lost."""
import contextlib
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path
from unittest import mock
from xml.etree import ElementTree

import lib  # noqa: F401
import scheduler
from e2e import alone, check, main, processes, run, wait_for
from listing import Test

DAEMON = "setsid sh -c 'echo $$ >new; mv new daemon; exec sleep 300' &"


class Suite:
    def __init__(self, running):
        self.folder = Path(running.directory("suite"))
        self.argv = [f"{processes.SOURCE}/tests/lib/scheduler.py", self.folder, self.folder / "run.xml"]

    def add(self, name, text, properties=""):
        """A script for the shell, or for Python if the name says so."""
        (self.folder / name).write_text(text)
        with open(self.folder / "CTestTestfile.cmake", "a", encoding="utf-8") as f:
            print(f"add_test({name} {sys.executable if name.endswith('.py') else 'sh'} {name})\n"
                  f"set_tests_properties({name} PROPERTIES SKIP_RETURN_CODE 77 {properties})", file=f)

    def causes(self, *wrapper):
        """Why each test has failed; empty if it has not."""
        done = run([*wrapper, *self.argv], env={"DRAFT_TEST_JOBS": ""})
        check(done.code == 0, f"the run ends {done.err}")
        return {case.get("name"): "".join(failure.get("message") for failure in case.iter("failure"))
                for case in ElementTree.parse(self.argv[2]).iter("testcase")}

    def has_ended(self, file):
        pid = int((self.folder / file).read_text())
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            return ") Z " in Path(f"/proc/{pid}/stat").read_text()
        return True


def every_kind_of_failure_is_named(running):
    suite = Suite(running)
    tests = {
        "passes.py": ("import os; assert __name__ == '__main__' and os.environ['A'] == 'b=c'", ""),
        "raises.py": ("raise KeyError", "exit code 1"),
        "says.py": ("import sys; sys.exit('no')", "exit code 1"),
        "exits.py": ("import sys; sys.exit(3)", "exit code 3"),
        "late.py": ("import atexit, os; atexit.register(os._exit, 4)", "exit code 4"),
        "thread.py": ("import os, threading; threading.Timer(0.2, os._exit, [5]).start()", "exit code 5"),
        "reopens": ("echo LEAK; echo >/dev/stderr", "it printed 'LEAK'"),
        "broken.py": ("def", "exit code 1"),
        "killed": ("kill -PIPE $$", "signal 13, Broken pipe"),
        "binary": (r"printf '\0\33\377'", ""),
        "silent": ("exit 77", "exit code 77 without a line 'skipped: reason'"),
        "leaks": ("echo LEAK; echo skipped: anyway; exit 77", "it printed 'LEAK'"),
        "floods": ("head -c 40000000 /dev/zero", "more than 32 MiB of output"),
    }
    for name, (text, _) in tests.items():
        suite.add(name, text, "ENVIRONMENT A=b=c FAIL_REGULAR_EXPRESSION LE+AK")
    causes = suite.causes()
    for name, (_, cause) in tests.items():
        check(causes[name] == cause, f"{name}: {causes[name]}")
    check("1 or more" in run(suite.argv, env={"DRAFT_TEST_JOBS": "0"}).err, "no slots")
    suite.add("inverted", "true", "WILL_FAIL TRUE")
    check("WILL_FAIL" in run(suite.argv).err, "a property that would be ignored is refused")


def a_test_that_hangs_ends_with_all_that_it_started(running):
    suite = Suite(running)
    suite.add("deaf", f"trap '' TERM; {DAEMON} wait", "TIMEOUT 5")
    suite.add("polite", "trap 'exit 0' TERM; sleep 300 & wait", "TIMEOUT 1 LABELS background")
    suite.add("untidy", "sleep 300 & echo $! >child")
    causes = suite.causes()
    check(causes == {"deaf": "no end within 5 s", "polite": "no end within 1 s", "untidy": ""}, str(causes))
    wait_for("the end of their children", lambda: suite.has_ended("daemon") and suite.has_ended("child"))


def a_signal_ends_the_run_without_a_report(running):
    suite = Suite(running)
    suite.add("waits", f"(trap 'touch cleaned; exit' TERM; ({DAEMON}); sleep 300 & wait) & wait")
    with subprocess.Popen(suite.argv) as process:
        wait_for("the test", (suite.folder / "daemon").exists)
        process.terminate()
    check(process.returncode == -signal.SIGTERM and not suite.argv[2].exists(), "nothing has passed")
    check((suite.folder / "cleaned").exists(), "the test's child could clean up")
    wait_for("the end of the daemon", lambda: suite.has_ended("daemon"))


def tests_end_with_a_killed_scheduler(running):
    suite = Suite(running)
    suite.add("waits", "echo $$ >new; mv new test; exec sleep 300")
    with subprocess.Popen(suite.argv) as process:
        wait_for("the test", (suite.folder / "test").exists)
        process.kill()
    wait_for("its end", lambda: suite.has_ended("test"))


def verdicts_do_not_depend_on_how_the_run_was_started(running):
    suite = Suite(running)
    for i in range(5):
        suite.add(f"{i}.py", "import os; print('LEAK'); os._exit(0)", "FAIL_REGULAR_EXPRESSION LEAK")
    for script in ('"$@" <&- >&-', 'ulimit -n 16; "$@"', 'env --ignore-signal=CHLD -u PYTHONUNBUFFERED "$@"'):
        check(set(suite.causes("sh", "-c", script, "-").values()) == {"it printed 'LEAK'"}, script)


def a_reader_that_stalls_fails_no_test(running):
    suite = Suite(running)
    suite.add("loud", "seq 100000; exit 1")
    suite.add("held", "until [ -e read ]; do sleep 0.1; done; seq 100000", "TIMEOUT 8")
    causes = suite.causes("sh", "-c", '"$@" | { head -c 1; sleep 9; touch "$2/read"; cat; }', "-")
    check(causes == {"loud": "exit code 1", "held": ""}, str(causes))


def marks_decide_what_runs_together(running):
    plain, heavy, serial = Test("a", []), Test("b", [], processors=2), Test("c", [], run_serial=True)
    locked = Test("d", [], resource_lock=["ports"])
    for waiting, under_way, slots, expected, text in (
            ([heavy], [plain], 3, heavy, "a test starts if it fits"),
            ([heavy, plain], [plain], 2, None, "small tests do not pass a large one"),
            ([heavy], [], 1, heavy, "one that never fits runs by itself"),
            ([serial], [plain], 9, None, "one that runs alone waits"),
            ([plain], [serial], 9, None, "and is waited for"),
            ([locked, plain], [locked], 9, plain, "a lock holds back only those that want it")):
        check(scheduler.next_test(waiting, under_way, slots) is expected, text)


def spare_time_lets_more_tests_start(running):
    tests = [Test(str(i), []) for i in range(scheduler.SLOTS_MAX + 1)]
    few, many = scheduler.SLOTS_MIN, scheduler.SLOTS_MAX
    for idle, nice, fixed, expected in ((2, 0, 0, few), (20, 0, 0, many), (0, 20, 0, few), (0, 60, 0, many),
                                        (90, 0, 3, 3)):
        samples = (f"cpu{min(scheduler.CORES)} {(100 - idle - nice) * i} {nice * i} 0 {idle * i} 0 0 0 0"
                   for i in range(2 * len(tests)))
        with (mock.patch.object(Path, "read_text", side_effect=samples),
              mock.patch("os.nice", return_value=0),
              mock.patch.multiple(scheduler, SAMPLE_S=0, JOBS_MAX=len(tests), slots_by_quota=lambda: 0,
                                  Job=lambda test, **more: mock.Mock(test=test, **more))):
            under_way = scheduler.Run(tests, fixed)
            for _ in tests:
                under_way.start_what_fits()
        check(len(under_way.jobs) == expected, f"{idle} % idle, {nice} % nice, {fixed} fixed: {expected} run")


def a_quota_limits_how_many_tests_run(running):
    def v1(folder, quota):
        return {f"cpu/{folder}/cpu.cfs_period_us": "100000", f"cpu/{folder}/cpu.cfs_quota_us": quota}

    for own, files, expected in (
            ("", {}, 0), ("0::/", {"cpu.max": "max 100000"}, 0), ("0::/", {"cpu.max": "200000 100000"}, 6),
            ("0::/", {"cpu.max": "1000 100000"}, 1), ("0::/", {"cpu.max": "800000 100000"}, 0),
            ("0::/a/b/c", {"a/cpu.max": "100000 100000", "a/b/cpu.max": "200000 100000"}, 3),
            ("0::/a", {"b/cpu.max": "100000 100000"}, 0), ("1:cpu:/", v1(".", "-1"), 0),
            ("1:cpu:/docker/a", v1(".", "150000"), 4),
            ("2:cpu,cpuacct:/a\n1:cpuset:/b\n0::/", v1("a", "200000") | v1("b", "100000"), 6)):
        root = Path(running.directory("root"))
        for name, text in [("proc/self/cgroup", own), *((f"sys/fs/cgroup/{n}", t) for n, t in files.items())]:
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_text(f"{text}\n")
        with mock.patch.object(scheduler, "CORES", range(8)):
            check(scheduler.slots_by_quota(root) == expected, f"{files} on eight cores: {expected}")


@alone("it waits for a process of the lowest priority")
def a_starved_test_runs_as_an_ordinary_one_at_the_end(running):
    for handler in ("-", "'exit 143'"):  # an end-to-end case cleans up, and exits
        suite = Suite(running)
        os.mkfifo(suite.folder / "pipe")
        suite.add("first", "cat pipe >niceness", "RUN_SERIAL TRUE")
        suite.add("starved", f"[ -s niceness ] || {{ sleep 300 & trap {handler} TERM; nice >pipe; wait; }}\n"
                  f"[ $(nice) = {os.nice(0)} ]", "LABELS background")
        check(suite.causes() == {"first": "", "starved": ""}, "both pass")
        check((suite.folder / "niceness").read_text() == "19\n", "it began in the background")


@alone("it waits for a process of the lowest priority")
def a_failure_in_the_background_gets_no_second_try(running):
    suite = Suite(running)
    os.mkfifo(suite.folder / "pipe")
    suite.add("first", "cat pipe >seen")
    suite.add("leaks", "[ -s seen ] || { echo LEAK; echo >pipe; sleep 300; }",
              "LABELS background FAIL_REGULAR_EXPRESSION LEAK")
    check(suite.causes()["leaks"] == "it printed 'LEAK'", "it has failed")


def a_program_that_has_passed_with_its_inputs_is_cached(running):
    suite, grep = Suite(running), Path(shutil.which("grep")).read_bytes()
    folder, env = suite.folder, {"XDG_CACHE_HOME": str(suite.folder), "DRAFT_ALL": "0"}
    tests = {"plain": ("unit", grep), "other": ("integration", grep), "script": ("unit", b"#!/bin/sh\n"),
             "curious": ("unit", grep.replace(b"GREP_COLORS", b"DRAFT_BIN\0\0"))}
    for name, (label, program) in tests.items():
        (folder / name).write_bytes(program)
        (folder / name).chmod(0o755)
        with open(folder / "CTestTestfile.cmake", "a", encoding="utf-8") as f:
            print(f"add_test({name} {folder / name} -rh --file=wanted corpus)\n"
                  f"set_tests_properties({name} PROPERTIES LABELS {label})", file=f)
    (folder / "corpus").mkdir()

    def counts(text, *options, wanted="good", **more):
        (folder / "wanted").write_text(wanted)  # no stamp knows this file
        (folder / "corpus/input").write_text(text)
        run([*suite.argv, *options], env=env | more)
        return run([f"{processes.SOURCE}/tests/lib/report.py", suite.argv[2]]).out.splitlines()[-1]
    everything = "4 passed, 0 failed, 0 skipped"
    check(counts("good", "--reuse") == everything, "all run at first")
    check(counts("good", "--reuse") == "3 passed, 0 failed, 0 skipped, 1 cached",
          "but for a script, an integration test and a program that finds the build, they are cached")
    check(counts("good") == counts("good", "--reuse", DRAFT_ALL="1") == everything, "not by name or in --all")
    check(counts("good", "--reuse", SEED="7") == counts("good", "--reuse", SEEDS="1") == everything,
          "a run with other seeds is another run")
    check(counts("bad", "--reuse") == counts("bad", "--reuse") == "1 passed, 3 failed, 0 skipped",
          "a changed input runs, and a failure is not kept")
    check(counts("good", wanted="luck") == "1 passed, 3 failed, 0 skipped", "they fail by chance")
    check(counts("good", "--reuse") == everything, "a failure ends an earlier pass")
    (folder / "plain").write_bytes(grep.replace(b"GREP_COLORS", b"GREP_COLORZ"))
    check(counts("good", "--reuse") == everything, "a changed program runs")


main(every_kind_of_failure_is_named, a_test_that_hangs_ends_with_all_that_it_started,
     a_signal_ends_the_run_without_a_report, tests_end_with_a_killed_scheduler,
     verdicts_do_not_depend_on_how_the_run_was_started, a_reader_that_stalls_fails_no_test,
     marks_decide_what_runs_together, a_failure_in_the_background_gets_no_second_try,
     spare_time_lets_more_tests_start, a_starved_test_runs_as_an_ordinary_one_at_the_end,
     a_quota_limits_how_many_tests_run, a_program_that_has_passed_with_its_inputs_is_cached)
