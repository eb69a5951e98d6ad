#!/usr/bin/python3
"""A crash explains itself and stays small, and mistakes with memory are found."""
import json
import os
import re
import resource
import signal
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from pathlib import Path

import lib  # noqa: F401
from e2e import check, dctl, dctl_ok, main, processes, release_only, run, wait_for
from project import FAST_LINKER, Project

PROGRAM = f"{processes.BIN}/careless"
METHOD = "/careless.v1.Careless/Make"
TRACE = "4bf92f3577b34da6a3ce929d0e0e4736"
SOURCE = Path(processes.SOURCE, "tests/e2e/careless/careless.c").read_text(encoding="utf-8")
PLACE = "careless.c:" + str(len(SOURCE.partition("the line of the crash")[0].splitlines()))


def start(running, program="careless", flags=(), **options):
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    processes.expect_crash("the process crashed")
    return running.service(program, ["--service.release=0123456789ab", *flags], **options)


def make(node, mistake, **fields):
    headers = {"content-type": "application/json", "traceparent": f"00-{TRACE}-00f067aa0ba902b7-01"}
    status, _, body = processes.http(node.url(METHOD), json.dumps({"mistake": mistake, **fields}).encode(),
                                     headers, seconds=60)
    return status, body.decode()


def crash(node, mistake, **fields):
    """The record, and the signal of which the process has died."""
    before = len(node.output())
    make(node, mistake, **fields)
    wait_for("the end", lambda: not node.alive(), 60)
    [line] = [line for line in node.output()[before:].splitlines() if "the process crashed" in line]
    return json.loads(line), -node.stop()


def ends_of(node):
    look = processes.http(node.url("/draft.process.v1.ProcessService/Look"), b"{}",
                          {"content-type": "application/json"}, seconds=60)
    check(look[0] == 200, "Look answers")
    return json.loads(look[2]).get("uncleanEnds", [])


def a_crash_leaves_one_record(running):
    node = start(running)
    for status in Path(f"/proc/{node.server.pid}/task").glob("*/status"):
        blocked = int(re.search(r"SigBlk:\s*(\w+)", status.read_text())[1], 16)
        check(not any(blocked >> (s - 1) & 1 for s in (*processes.CRASHES, signal.SIGSYS, signal.SIGPROF)),
              "a thread blocks no fatal signal")
    record, number = crash(node, "null", text="private")
    check(number == signal.SIGSEGV and record["level"] == "fatal" and record["trace_id"] == TRACE and
          record["version"].endswith("+0123456789ab") and int(record["address"], 16) < 100, f"{record}")
    check(abs(datetime.fromisoformat(record["time"]).timestamp() - os.path.getmtime(node.log)) < 30,
          "its time")
    check(f"Build ID: {record['build_id']}\n" in run(["readelf", "-n", PROGRAM]).out, "its build id")
    check("private" not in node.output(), "nothing of the request is written")
    check("the hook ran" in node.output(), "the hook runs, and its own crash changes nothing")
    for mistake, function in (("null function", "make"), ("recursion", "recurse"), ("stack", "damage_stack"),
                              ("heap", "damage_heap"), ("background", "log_part")):
        record, number = crash(node.start(), mistake)
        own = next(frame for frame in record["frames"].split() if frame.startswith("0x"))
        check(run(["addr2line", "-fe", PROGRAM, own]).out.split()[0] == function and
              record["signal"] == signal.Signals(number).name and
              record["method"] == ("background mail" if mistake == "background" else METHOD),
              f"{mistake}: {record['signal']} in {function}")
    for sent in (signal.SIGBUS, signal.SIGFPE, signal.SIGILL, signal.SIGTRAP, signal.SIGSYS):
        record, number = crash(node.start(), "signal", text=str(int(sent)))
        check(number == sent and record["signal"] == sent.name, f"it dies of {sent.name}")
    check(node.output().count("the earlier handler ran") == 1, "an earlier handler gets its signal")


@release_only("with a sanitizer, the record comes first")
def an_earlier_handler_may_recover(running):
    for otherwise in ("raise", "return"):
        node = start(running, env={"ON_FAULT": otherwise})
        check(make(node, "guarded")[0] == 200 and "crashed" not in node.output(), "its faults are no crash")
        record, number = crash(node, "null")
        check(number == signal.SIGSEGV and record["method"] == METHOD and record["frames"],
              f"another fault is recorded, if the handler does {otherwise}")


def the_next_start_reports_unclean_ends(running):
    node = start(running)
    node.stop()
    check(not os.path.exists(node.data), "a service without data gets no data directory")
    crash(node.start(), "heap")
    record, _ = crash(node.start(), "null")
    node.start().kill()
    node.start().stop()
    ends = ends_of(node.start())
    check(ends[0]["cause"] in ("CAUSE_KILLED", "CAUSE_OUT_OF_MEMORY") and  # other tests run out of memory
          [(end["cause"], end["signal"]) for end in ends[1:]] ==
          [("CAUSE_CRASHED", "SIGSEGV"), ("CAUSE_CRASHED", "SIGABRT")], f"{ends}")
    check(ends[1]["method"] == METHOD and ends[1]["traceId"] == TRACE and
          ends[1]["frames"] == record["frames"].split() and not ends[2].get("frames"), "the last record")
    check(node.output().count("an earlier process") == 3, "each end is logged once")
    check(node.metric('chassis_unclean_ends{cause="crashed"}') == 2, "the metric counts them")
    beside = [f"--service.data_directory={node.data}"]
    newer = start(running, flags=[*beside, "--service.release=ba9876543210"])
    check(ends_of(newer) == ends and newer.metric('chassis_unclean_ends{cause="crashed"}') == 0,
          "a process that runs is no end, and a new release begins to count anew")
    check(not ends_of(start(running, flags=[*beside, "--service.name=other"])), "other services have theirs")


def lack_of_memory_is_told_from_a_kill(running):
    node = running.add(processes.service("careless"))
    vmstat, argv = Path(node.directory, "vmstat"), node.argv()
    node.argv = lambda: ["unshare", "-Urm", "sh", "-c", 'mount -n --bind vmstat /proc/vmstat && exec "$@"',
                         "-", *argv]
    os.mkdir(node.data)
    for kills in (7, 7, 8):
        node.kill()
        vmstat.write_text(f"pgfault 3\noom_kill {kills}\n", encoding="ascii")
        node.start()
    check([end["cause"] for end in ends_of(node)] == ["CAUSE_OUT_OF_MEMORY", "CAUSE_KILLED"],
          "by Linux's count")


def a_start_on_a_full_disk_warns(running):
    node = running.add(processes.service("careless"))
    os.mkdir(node.data)
    check("the disk is full" not in node.start().output(), "with room there is no warning")
    node.stop()
    argv, fill = node.argv(), 'mount -n -t tmpfs -o size=4k full "$0" && echo >"$0/x" && exec "$@"'
    node.argv = lambda: ["unshare", "-Urm", "sh", "-c", fill, node.data, *argv]
    node.start()
    wait_for("the warning", lambda: "a crash will be in this log" in node.output())


def old_and_damaged_files_are_removed(running):
    node = start(running)
    crash(node, "null")
    folder = Path(node.data, "unclean-ends")
    [first] = folder.iterdir()
    text = first.read_bytes()
    for name, content in {"reboot": b"boot_id=other\noom_kills=0\n", "empty": b"",
                          "noise": b"\xff\0=\n" * 9999, "old": b"time_ns=5\nsignal=SIGSEGV\n"}.items():
        Path(f"{first}{name}").write_bytes(content)
    Path(f"{first}rebuilt").write_bytes(text + b"build_id=0123456789abcdef\n")
    check(len(ends_of(node.start())) == 1, "only the crash of this build is reported")
    node.stop()
    first.write_bytes(text.replace(b"time_ns=1", b"time_ns=3"))
    [end] = ends_of(node.start())
    node.stop()
    check(int(end["timeNs"]) / 1e9 < datetime.now().timestamp() and ends_of(node.start()) == [end],
          "a crash that is dated in the future ages from the start that finds it")
    node.stop()
    for i in range(40):
        Path(f"{first}{i}").write_bytes(text)
    check(len(ends_of(node.start())) == 32 and len(list(folder.iterdir())) == 33, "32 ends are kept")


def dctl_stack_has_the_lines(running):
    blueprint = running.service("blueprint")
    node = start(running, flags=[f"--service.entrypoint=http://{blueprint.address}"])
    check(dctl(None, "stack", stdin=node.output()).code == 3, "a log without a crash")
    crash(node, "null")
    line = f"#0  make at .*{PLACE}"
    log = "\ufeff" + node.output().replace("\n", "\r\n") + 'build_id=../../x frames=0x1\nbuild_id frames=\n'
    [found] = dctl_ok(None, "stack", "--debug", PROGRAM, "-o", "json", stdin=log).json()
    check(re.fullmatch(line, found["stack"][0]) and "libc.so" in found["stack"][-1], f"{found['stack']}")
    for debug, text in ((f"{processes.BIN}/dctl", "is not the build"), (node.data, "no debug information")):
        done = dctl(None, "stack", "--debug", debug, stdin=log)
        check(done.code == 3 and text in done.err and "#0" not in done.out, done.err)
    node.start()
    os.mkdir(f"{node.directory}/build")
    os.symlink(PROGRAM, f"{node.directory}/build/careless")
    Path(node.directory, "draft.yaml").write_text("name: shop\n", encoding="utf-8")
    wait_for("the crash that the next process reports",
             lambda: re.search(line, dctl(blueprint.address, "stack", "careless", cwd=node.data).out))
    home = running.directory("operator")
    Path(home, "draft.yaml").write_text(f"name: live\nendpoint: {blueprint.address}\n", encoding="utf-8")
    there = {"cwd": node.data, "env": {"XDG_CONFIG_HOME": home}}
    dctl_ok(None, "context", "import", home, **there)
    advice = re.search("See: dctl (.*stack.*)", dctl(None, "status", "--context=live", **there).out)[1]
    check(re.search(line, dctl_ok(None, *advice.split(), **there).out), "the advice keeps the context")


def dctl_stack_shows_a_deadlock(running):
    node = start(running)
    with ThreadPoolExecutor() as pool:
        calls = [pool.submit(make, node, mistake) for mistake in ("deadlock", "hang")]
        wait_for("two warnings with the trace",
                 lambda: len(re.findall(f"is not answered.*{TRACE}", node.output())) == 2, 60)
        [found] = dctl_ok(None, "stack", "careless", "--address", node.address, "--debug", PROGRAM,
                          "-o", "json").json()
        check(re.search(r"lock_twice at .*careless.c:\d+", str(found["stack"])), f"{found}")
        check(not any(call.done() for call in calls), "no signal has cut the poll or the lock short")
        node.kill()


def what_a_handler_passes_on_ends_no_process(running):
    node = running.service("careless")
    body = json.dumps({"mistake": "pass on", "text": node.address, "part": {}})
    for header in ("connection: keep-alive", "upgrade: h3", "te: gzip", "grpc-encoding: br", "grpc-status: x",
                   "grpclb_client_stats: 1", "lb-cost-bin: AA", "grpc-internal-encoding-request: br",
                   "grpc-accept-encoding: br", "grpc-previous-rpc-attempts: x", "x-name: \u00e4"):
        done = run(["curl", "-sS", "--json", body, "-H", "x-pass-on: 1", "-H", header, node.url(METHOD)])
        check(done.out.strip() == "{}", f"a call with the caller's {header}: {done.out}{done.err}")
    check(run(["curl", "-sf", node.url("/export")]).code != 0, "a second status breaks the answer off")
    wait_for("the reason", lambda: "502 comes after chassis_http_begin" in node.output())


def dctl_run_sanitizes_and_prints_the_stack(running):
    project = Project(running)
    project.write("CMakeLists.txt", "cmake_minimum_required(VERSION 3.25)\nproject(shop C)\n"
                  "find_package(chassis REQUIRED)\nchassis_service(NAME orders SOURCES main.c)\n")
    project.write("main.c", """#include <stdlib.h>
        #include <chassis/chassis.h>
        static void ready(struct chassis *c, void *crash) {
            if (crash != NULL) abort();
            ((char *)chassis_arena_alloc(chassis_call_arena(chassis_current()), 3))[3] = 0;
        }
        int main(int argc, char **argv) {
            struct chassis *c = chassis_new("orders", argc, argv);
            chassis_with_runner(c, &(struct chassis_runner){.ready = ready, .data = getenv("CRASH")});
            return chassis_run(c);
        }""")
    project.write("draft.yaml", "name: shop\nbuild: exit 1\nservices:\n"
                  "  - {name: orders, command: ./build/orders, ports: auto, restart: never}\n")
    for env, text in (({}, r"use-after-poison .*main.c:5"), ({"CRASH": "1"}, r"-- #\d +ready at .*main.c:4")):
        done = run(["sh", "-c", 'ulimit -c 0; exec "$0" run --sanitize', project.dctl], cwd=project.folder,
                   env=FAST_LINKER | env, seconds=280)
        check(re.search(text, done.out), text if re.search(text, done.out) else done.out + done.err)
    project.edit("draft.yaml", "./build/", "out/")
    check("CHASSIS_SANITIZE" in dctl(None, "run", "--sanitize", cwd=project.folder).err,
          "programs that would run unchecked are refused")


def a_deadly_request_ends_two_instances(running):
    front, *backs = (start(running) for _ in range(4))
    target = ",".join(back.address for back in backs)
    check(make(front, "pass on", text=target, part={"mistake": "null"})[0] == 503, "the call fails")
    check(sum("the process crashed" in back.output() for back in backs) == 2, "it was retried once")
    check(re.search(f"has lost two connections.*{METHOD}.*{TRACE}", front.output()), "the caller warns")
    wait_for("an answer of the third", lambda: make(front, "pass on", text=target, part={})[0] == 200)


def a_child_can_be_stopped(running):
    node = start(running)
    check("stopped" in make(node, "child")[1], "SIGTERM stops the child of a handler")
    check(node.ready() and "draining" not in node.output(), "and not its parent")


def asan_sees_into_the_plain_library(running):
    def report_of(mistake, **fields):
        node = start(running, "careless_asan")
        check(make(node, "index", text="4")[0] == make(node, "keep", text="Ann")[0] ==
              make(node, "background", part={"text": "Bob"})[0] == 200, "correct calls pass")
        wait_for("the work with a copy", lambda: '"text":"Bob"' in node.output())
        wait_for("the report", lambda: make(node, mistake, **fields)[0] == 0, 60)
        node.stop()
        return processes.BAD_ENDS.pop()
    check("heap-use-after-free" in report_of("use"), "a use after the reply")
    check("use-after-poison" in report_of("index", text="5"), "one byte too far in an arena")
    check("use-after-poison" in report_of("index", text="16"), "where the next allocation would be")
    check(PLACE in report_of("null"), "a null pointer")
    check("stack-use-after-return" in report_of("local", parts=[{}, {}]), "a local text in the response")
    check("stack-use-after-return" in report_of("local part"), "a local message in the response")
    node = start(running, "careless_asan")
    for _ in range(20):  # a pointer to the last ones may remain somewhere
        make(node, "leak", text="tea")
    node.stop()
    check(processes.BAD_ENDS.pop() and re.search(r"(?s)Direct leak.* in make .*careless.c:", node.output()),
          "a leak, at the stop")


def the_kit_names_the_mistake(running):
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    for test, text in {"null": f"{METHOD}.*\nmake at .*{PLACE}", "event": 'method="event order.placed"',
                       "after_the_reply": "field 'text' is not valid UTF-8",
                       "local": "field 'careless.v1.Item.text' points to a local variable"}.items():
        done = run([f"{PROGRAM}_mistakes", test])
        check(done.code == 1 and re.search(text, done.err), f"{test}: {done.err[:600]}")


main(a_crash_leaves_one_record, the_next_start_reports_unclean_ends, old_and_damaged_files_are_removed,
     a_start_on_a_full_disk_warns, dctl_stack_shows_a_deadlock, what_a_handler_passes_on_ends_no_process,
     a_deadly_request_ends_two_instances, a_child_can_be_stopped, asan_sees_into_the_plain_library,
     the_kit_names_the_mistake, dctl_stack_has_the_lines, dctl_run_sanitizes_and_prints_the_stack,
     lack_of_memory_is_told_from_a_kill, an_earlier_handler_may_recover)
