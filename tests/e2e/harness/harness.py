#!/usr/bin/python3
"""The tools of the tests: nothing passes that did not run, and nothing is skipped in silence."""
import signal
import subprocess
import sys
from pathlib import Path
from xml.sax.saxutils import escape

import lib
from e2e import check, main, processes, run

TOOLS = f"{processes.SOURCE}/tests/lib"
SAMPLE = f"""
import sys, threading
sys.path.insert(0, {lib.__path__[0]!r})
from e2e import ALL, alone, background, check, main, processes, release_only, run

def waits(running):
    print("waiting", flush=True)
    processes.wait_for("the signal", bool, 60)

@alone("a limit of time")
def passes(running):
    pass

@background("it computes")
def fails(running):
    raise processes.Failed("as planned")

@release_only("memory")
def overflows(running):
    log = running.directory("log") + "/log"
    server = processes.Server(["sh", "-c", "echo ==1==ERROR: AddressSanitizer: heap-use-after-free"], log=log)
    server.process.wait()
    server.stop()

def forgets(running):
    log = __file__ + ".log"
    processes.Server(["sh", "-c", "echo ==1==ERROR: LeakSanitizer: leaks"], log=log).process.wait()

def crashes(running):
    program = "ulimit -c 0; trap 'kill -ABRT $$' TERM; echo up; while :; do sleep 0.1; done"
    running.add(processes.Server(["sh", "-c", program])).first_line()

def aborts(running):
    processes.expect_crash("another reason")
    running.add(processes.Server(["sh", "-c", "ulimit -c 0; kill -ABRT $$"])).process.wait()

def hangs(running):
    server = processes.Server(["sh", "-c", "trap '' TERM; echo up; exec sleep 300"])
    server.first_line()
    server.stop(seconds=0.1)

def gives_up(running):
    program = "echo closing does not end: ending without it; exit 1"
    running.add(processes.Server(["sh", "-c", program], log=running.directory("log") + "/log")).process.wait()

def threads(running):
    thread = threading.Thread(target=check, args=(False, "no"))
    thread.start()
    thread.join()

def yields(running):
    yield

def polls(running):
    processes.BIN = running.directory("bin")
    processes.os.symlink("/bin/sh", processes.BIN + "/dctl")
    processes.dctl("-c", "echo a.c:1:2: runtime error: overflow >&2")

def runs(running):
    run(["sh", "-c", "ulimit -c 0; kill -SEGV $$"])

def overflows_without_a_log(running):
    processes.Server(["sh", "-c", "echo ==1==ERROR: AddressSanitizer: stack-overflow >&2"]).process.wait()

def takes_hours(running):
    pass

main(passes, fails, overflows, overflows_without_a_log, *[takes_hours] * ALL)
"""


def sample(running, name="draco_sample.py", text=SAMPLE):
    path = Path(running.directory("harness"), name)
    path.write_text(text)
    return path


def an_unknown_case_fails(running):
    done = run([sys.executable, sample(running), "passes", "passse"])
    check(done.code == 1 and "no case passse" in done.err and not done.out, done.err.strip())


def a_signal_ends_all_cases(running):
    file = sample(running, text=SAMPLE.replace("main(passes", "main(waits, passes"))
    with subprocess.Popen([sys.executable, file], stdout=subprocess.PIPE, text=True) as test:
        check("waiting\n" in iter(test.stdout.readline, ""), "the first case runs")
        test.send_signal(signal.SIGTERM)
        check("passes" not in test.stdout.read() and test.wait() == 128 + signal.SIGTERM,
              "the next is not begun")


def a_server_that_ends_badly_fails_its_case(running):
    texts = {"forgets": "a sanitizer reports", "crashes": "crashed: Aborted", "aborts": "crashed: Aborted",
             "hangs": "did not stop within 0.1 s", "polls": "a sanitizer reports", "runs": "crashed: Segm",
             "gives_up": "gave up its stop", "threads": "in a thread: no", "yields": "does not run"}
    file = sample(running, text=SAMPLE.replace("main(passes", f"main({', '.join(texts)}, passes"))
    for case, text in texts.items():
        done = run([sys.executable, file, case])
        check(done.code == 1 and text in done.out, f"{case}: {text}")


def a_run_counts_what_passed_failed_and_was_skipped(running):
    folder = sample(running).parent
    (folder / "foreign_sample.py").write_text("def needs_minio(running): pass\nmain(needs_minio)\n")
    cases = run([f"{TOOLS}/register.py", "e2e/", folder, "A=b"],
                env={"DRAFT_ALL": "0", "DRAFT_FOREIGN": ""}).out
    check(cases.count("RUN_SERIAL [=[True]=]") == 1 and cases.count(";sanitized") == 4
          and cases.count(";background") == 1, "marks are followed")
    (folder / "CTestTestfile.cmake").write_text(
        cases + 'add_test(unit/some sh -c "echo skipped: an old kernel")\nadd_test(unit/unbuilt /nowhere)\n')
    run([f"{TOOLS}/scheduler.py", folder, folder / "run.xml"], env={"DRAFT_ALL": "0"}, seconds=200)
    check("a sanitizer reports on sh" in (folder / "run.xml").read_text(),
          "a report in a server's log fails its case")
    done = run([f"{TOOLS}/report.py", folder / "run.xml"])
    check(done.code == 1 and done.out.endswith("\n2 passed, 4 failed, 3 skipped\n"),
          done.out.splitlines()[-1])
    for line in ("slowest:", "skipped, needs --all: e2e/draco_sample/takes_hours", "failed: unit/unbuilt",
                 "skipped, needs --foreign: e2e/foreign_sample/needs_minio",
                 f"failed: e2e/draco_sample/fails ({folder.name}): exit code 1\n      FAIL as planned",
                 "skipped, an old kernel: a case of unit/some"):
        check(line in done.out, line)
    check(run([f"{TOOLS}/report.py", folder / "absent.xml"]).code == 1, "a run without tests fails")
    for content, text in (("<testsuite><testc", "the disk is full"), ("<testsuite/>", "no test matches 'x'")):
        (folder / "run.xml").write_text(content)
        done = run([f"{TOOLS}/report.py", "--pattern=x", folder / "run.xml"])
        check(done.code == 1 and text in done.out, text)


def what_node_skips_is_counted(running):
    file = sample(running, "a.test.mjs", """import { test } from "node:test";
        test("a # SKIP", () => {});
        test("b", { skip: "no screen" }, () => {});
        test("c", (t) => t.test("d", { todo: true }, () => { throw new Error(); }));""")
    done = run([f"{processes.SOURCE}/tests/e2e/clients/run.sh", file], seconds=500)
    report = file.with_name("run.xml")
    report.write_text(f'<testsuite><testcase name="a"><system-out>{escape(done.out)}</system-out></testcase>'
                      "</testsuite>")
    summary = run([f"{TOOLS}/report.py", report]).out
    check("no screen: a case of a" in summary and summary.endswith("1 passed, 0 failed, 2 skipped\n"),
          summary)


def the_summary_names_every_skipped_test(running):
    file, names = sample(running).with_name("run.xml"), [f"e2e/a-file/case_{n:02}" for n in range(30)]
    file.write_text("<testsuite>" + "".join(
        f'<testcase name="{name}"><skipped/><system-out>skipped: why</system-out></testcase>'
        for name in names) + "</testsuite>")
    summary = run([f"{TOOLS}/report.py", file]).out
    check(all(name in summary for name in names), summary)


def the_summary_gives_the_reason_of_each_kind_of_failure(running):
    noise = "ERROR: harmless\n" + "noise\n" * 30
    file = sample(running).with_name("run.xml")
    for reason, after in (
            ("Could not run test: 0x1 != 0\n[  ERROR   ] a", f"[ RUN      ] b\n{noise}"),
            ("ERROR: never true: ready\n[  ERROR   ] --- a.c:6\n[  FAILED  ] a", f"[ RUN      ] b\n{noise}"),
            ("    not ok 2 - a page\n      ---\n      error: no button", noise),
            ("# Error: no such module", f"{noise}not ok 1 - a file"),
            ("a.c:6:2: runtime error: signed integer overflow", noise),
            ("WARNING: ThreadSanitizer: data race", noise),
            ("panic at a.c:6: out of memory", "")):
        file.write_text('<testsuite><testcase name="a"><failure/>'
                        f"<system-out>{noise}{reason}\n{after}</system-out></testcase></testsuite>")
        summary = run([f"{TOOLS}/report.py", file]).out
        check(all(line in summary for line in reason.splitlines()) and "[ RUN " not in summary,
              f"it shows '{reason[:16]}…'")  # a sanitizer's whole line would fail this test


def cleaning_up_never_goes_through_a_mount(running):
    folder = Path(running.directory("mounts"))
    for name in ("machine", "a case/etc"):
        (folder / name).mkdir(parents=True)
    (folder / "machine/passwd").touch()
    done = run(["unshare", "-rm", "sh", "-ec", 'mount -n --bind machine "a case/etc"; exec "$@"', "sh",
                sys.executable, "-c", "import processes; processes.rmtree('a case')"],
               cwd=folder, env={"PYTHONPATH": TOOLS})
    check(done.code == 0 and (folder / "machine/passwd").exists(), f"what is mounted stays {done.err}")


main(cleaning_up_never_goes_through_a_mount,
     an_unknown_case_fails, a_signal_ends_all_cases, a_server_that_ends_badly_fails_its_case,
     a_run_counts_what_passed_failed_and_was_skipped, what_node_skips_is_counted,
     the_summary_names_every_skipped_test, the_summary_gives_the_reason_of_each_kind_of_failure)
