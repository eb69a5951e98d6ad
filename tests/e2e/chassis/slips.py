#!/usr/bin/python3
"""No slip of an author gives a wrong answer in silence: the answer is right, or the compiler, a test or the
service names the slip. The sources in ../slips are built with gcc and clang, optimised and not."""
import glob
import json
import os
import re
import socket
import struct
from pathlib import Path

import lib  # noqa: F401
from e2e import check, heavy, main, note, processes, release_only, run, wait_for
from redis_server import Redis

SLIPS = Path(processes.SOURCE, "tests/e2e/slips")
PREFIX = os.environ.get("DRAFT_BUILD", "")
EUROS = {"sum": {"unit": "EUR", "cents": "450"}}
COUNTED = {"rows": [{"count": n} for n in (1, 2, 3)]}
RIGHT = {
    "literal_in_answer": EUROS, "literal_as_answer": EUROS, "literal_returned": EUROS,
    "literal_in_branch": EUROS, "literal_returned_for_item": {"rows": [EUROS]},
    "time_in_branch": {"time": "1970-01-01T00:01:00Z"},
    "literals_of_loop_in_request": COUNTED, "literals_of_loop_in_answer": COUNTED,
    "literals_in_items": {"rows": [{"sum": {"cents": n}} for n in "123"]},
    "query_in_branch": {"id": "Ann"}, "list_in_either_branch": {"id": "Ann"},
    "optional_in_literal": {"note": "ring"}, "empty_list": {}, "null_text": {},
    "set_in_one_step": {"id": "1", "limit": 0, "rush": False, "bankAccount": "DE02"},
    "arguments_run_once": {"small": [1], "limit": 2}, "key_twice": {"labels": {"a": "2"}},
    "cxx_literal_as_pointer": EUROS, "cxx_literal_in_answer": EUROS, "cxx_query_in_branch": {"id": "Ann"},
    "cxx_long_literal_changed": {"rows": [{"name": "x" * 400, "count": 2}]},
    "cxx_text_copied": {"note": "x" * 100},
    "literal_of_coroutine": EUROS, "cxx_static_literal": EUROS, "cxx_static_query": {"id": "Ann"},
    "blocks_within_blocks": EUROS, "text_over_text": {"coupon": "Ann"}, "cxx_thread_local_literal": EUROS,
    # As the manual says.
    "zero_in_literal": {}, "item_changed_later": {"rows": [{"count": 1}]},
    "literal_reused": {"tips": [{"unit": "EUR"}] * 2},
}
AFTER_THE_BOUND = {"literal_after_long_list": EUROS, "branch_after_long_list": EUROS,
                   "literals_of_helper_in_long_list": {"sum": {"cents": "29999"}},
                   "cxx_long_list": {"sum": {"cents": "29999"}},
                   "queries_in_branch_after_long_list": {"id": "Ann", "note": "Ann"}}
# The answer, and what the log says.
WARNED = {
    "oneof_in_literal": ({}, "a literal has a field of a oneof"),
    "oneof_assigned": ({}, "till.v1.Bill.card or bankAccount"),
    "optional_assigned": ({}, "till.v1.Bill.note"),
    "optional_assigned_in_request": ({}, "till.v1.Bill.limit"),
    "list_without_count": ({}, "till.v1.Bill.words"),
    "two_types_under_one_key": ({**EUROS, "rows": [{"name": "tea"}]}, "a value of another type"),
}
LOCAL = "' points to a local variable"
BLOCK, BOUND = "' points into a CHASSIS_BLOCK_ARENA", "has ended: in a stream, and after 1 MiB"
FAILED = {
    "block_in_list": f"'rows{BLOCK}", "block_in_request": f"'sum{BLOCK}", "block_in_result": f"'id{BLOCK}",
    "too_many_literals_in_answer": BOUND, "too_many_literals_in_request": BOUND, "too_many_queries": BOUND,
    "cxx_too_many_literals_in_request": BOUND,
    "number_over_text": "'coupon' points to no memory", "text_over_message": "'amount' points to no memory",
    "local_encoded": f"'id{LOCAL}", "local_in_cache": "chassis_cache_set points to a local",
    "local_as_event_data": "chassis_publish points to a local",
    "local_as_awaited_event": "chassis_publish_wait points to a local",
    "local_as_subject": "chassis_emit points to a local",
    "local_as_attribute": "chassis_publish points to a local",
    "local_as_cache_key": "chassis_cache_delete points to a local",
    "local_as_read_key": "chassis_cache_get points to a local",
    "local_as_written_key": "chassis_cache_set points to a local",
    "local_as_typed_key": "a cache's key points to a local",
    **dict.fromkeys(("local_as_record_key", "local_as_read_record", "local_as_deleted_record",
                     "local_as_listed_records"), "a record's key points to a local"),
    "local_as_subject_in_outbox": "chassis_sql_emit points to a local",
    "local_in_outbox": "chassis_sql_publish points to a local",
    "local_in_command": "chassis_cache_command points to a local",
    "local_as_fetched_body": "chassis_fetch points to a local",
    "local_as_answer_header": "an answer's header points to a local",
    "local_as_request_header": "a request's header points to a local",
    "local_as_request": "a request points to a local",
    "local_in_stream": "chassis_stream_send_bytes points to a local",
    "local_uuid": f"'id{LOCAL}", "local_large_text": f"'id{LOCAL}", "local_bytes": f"'seal{LOCAL}",
    "local_numbers": f"'numbers{LOCAL}", "local_words": f"'words{LOCAL}", "cxx_short_string": f"'id{LOCAL}",
    "local_in_item": f"'rows[0].name{LOCAL}", "local_in_later_item": f"'rows[40].name{LOCAL}",
    "local_in_request": f"Mirror': field 'id{LOCAL}", "local_in_fanout": f"Mirror': field 'id{LOCAL}",
    "local_in_event": f"'id{LOCAL}", "local_in_loader": f"loader: field 'name{LOCAL}",
    "cxx_local_looks_empty": f"'id{LOCAL}",
    "local_as_statement": "its text points to a local", "local_in_query": "$1 points to a local",
    "local_list_in_query": "$1 points to a local",
    "invalid_text": "'id' is not valid UTF-8", "request_without_init": "__INIT",
    "unknown_database": "the database is not open",
}


def must(*words, **options):
    done = run([*map(str, words)], seconds=500, env={"PKG_CONFIG_PATH": f"{PREFIX}/lib/pkgconfig"}, **options)
    if done.code != 0:
        check(False, f"{words}: {done.out}{done.err}")
    return done.out


def generate(out):
    must("protoc", f"--plugin=protoc-gen-chassis={processes.BIN}/protoc-gen-chassis", f"-I{SLIPS}",
         f"--chassis_out=services,prefix=till:{out}", "till.proto")
    must("cc", "-c", *glob.glob(f"{out}/*.c"), *must("pkg-config", "--cflags", "chassis").split(), cwd=out)


def build(running, compiler, *flags, package="chassis"):
    """By pkg-config, which gives the compiler no option that would hide a slip."""
    inputs = (SLIPS / "till.proto").read_bytes(), os.stat(f"{PREFIX}/lib/libchassis.a").st_mtime
    contract, work = processes.shared("slips", inputs, generate), running.directory("slips")
    cxx = {"gcc": "g++", "clang": "clang++"}[compiler]
    options = [*flags, "-w", "-D_GNU_SOURCE", "-DCHASSIS_SHORT_NAMES", f"-I{contract}",
               *must("pkg-config", "--cflags", "chassis").split()]
    must(compiler, "-std=c17", "-c", SLIPS / "slips.c", SLIPS / "stacks.c", SLIPS / "ended.c", *options,
         cwd=work)
    must(cxx, "-std=c++17", "-c", SLIPS / "cxx_slips.cc", *options, cwd=work)
    must(cxx, "-o", "slips", *flags, "-Wl,--export-dynamic-symbol=slip_*", "slips.o", "stacks.o", "ended.o",
         "cxx_slips.o", *glob.glob(f"{contract}/*.o"), *must("pkg-config", "--libs", package).split(),
         cwd=work)
    return f"{work}/slips"


def start(running, program, *more):
    catalyst = running.service("catalyst")
    flags = [f"--brokers.catalyst.url={catalyst.address}", "--service.targets.till.tls=off", *more]
    other = running.service(program, [*flags, f"--service.targets.till.address={catalyst.address}"])
    return running.service(program, [*flags, f"--service.targets.till.address={other.address}"])


def ask(service, slip, content_type="application/json"):
    question = {"slip": slip, "text": "Ann", "count": 1, "bill": {"words": ["w"]}}
    body = json.dumps(question).encode() if "json" in content_type else \
        bytes([10, len(slip)]) + slip.encode() + b"\x18\x01"
    headers = {"content-type": content_type}
    status, _, answer = processes.http(service.url("/till.v1.Till/Slip"), body, headers)
    return status, json.loads(answer)


def ask_stream(service, text, count):
    question = json.dumps({"text": text, "count": count}).encode()
    return processes.http(service.url("/till.v1.Till/Bills"), struct.pack(">BI", 0, len(question)) + question,
                          {"content-type": "application/connect+json"}, 300)[2]


def log_of(service):
    return Path(service.server.log).read_text()


def try_all(running, compiler, level):
    service = start(running, build(running, compiler, level))
    for slip, expected in RIGHT.items():
        check(ask(service, slip) == (200, expected), f"{slip}: {ask(service, slip)}"[:200])
    check('"usage"' not in log_of(service), "none of these is warned of")
    for slip, expected in AFTER_THE_BOUND.items():
        check((answer := ask(service, slip)) == (200, expected), f"{slip}: {answer}"[:200])
    check(b'{"id":"query"}' in ask_stream(service, "query", 1), "a stream's query outlives its block")
    for slip, (expected, text) in WARNED.items():
        check(ask(service, slip) == (200, expected), slip)
        wait_for(f"the warning of {slip}", lambda: text in log_of(service))
    ask(service, "optional_assigned")
    for slip, text in FAILED.items():
        for content_type in "application/json", "application/proto":
            status, answer = ask(service, slip, content_type)
            check(status == 500 and text in answer["message"], f"{slip} by {content_type}: {answer}")
        wait_for(f"{slip} in the log", lambda: text in log_of(service))
    routes = {"404": "has returned 404", **dict.fromkeys(("bytes", "text", "moved"), "to a local variable")}
    for slip, text in routes.items():
        status, _, body = processes.http(service.url(f"/slips/{slip}"))
        check(status == 500 and text in body.decode(), f"the route {slip}: {status} {body}")
    wait_for("the status in the log", lambda: "a positive number" in log_of(service))
    check(log_of(service).count("till.v1.Bill.note") == 1, "a warning comes once")


@release_only("it builds against the library")
def gcc_without_optimisation(running):
    try_all(running, "gcc", "-O0")


@release_only("it builds against the library")
def gcc_with_optimisation(running):
    try_all(running, "gcc", "-O2")


@release_only("it builds against the library")
def clang_without_optimisation(running):
    try_all(running, "clang", "-O0")


@release_only("it builds against the library")
def clang_with_optimisation(running):
    try_all(running, "clang", "-O2")


@release_only("it builds against the library")
def redis_keeps_the_type_beside_the_value(running):
    redis = Redis(running)
    service = start(running, build(running, "gcc", "-O0"), redis.url, "--caches.main.timeout=20s")
    expected, text = WARNED["two_types_under_one_key"]
    for _ in range(2):
        check(ask(service, "two_types_under_one_key") == (200, expected), "each type gets its own value")
    wait_for("the warning", lambda: text in log_of(service))
    check(redis.cli("--no-raw", "GET", "main:7").endswith('x03tea"'), "an older instance can read the value")


@heavy("a call is late after 10 s")
@release_only("it builds against the library")
def a_lock_that_try_has_left_held_is_named(running):
    service = start(running, build(running, "gcc", "-O0"))
    check(processes.http(service.url("/slips/lock"))[0] == 404, "the first call fails as it should")
    with socket.create_connection(("127.0.0.1", service.ports["http"])) as second:
        second.sendall(b"GET /slips/lock HTTP/1.1\r\nhost: localhost\r\n\r\n")
        line = wait_for("a warning of the second", lambda: next(
            (line for line in log_of(service).splitlines() if "a call is not answered" in line), None), 90)
    check("/slips" in line and "frames" in line, f"it names the route, and where that waits: {line}")
    service.kill()  # its worker never ends


def peak_mib(service):
    status = Path(f"/proc/{service.server.pid}/status").read_text()
    return int(status.partition("VmHWM:")[2].split()[0]) / 1024


def stream(service, text, count):
    body = ask_stream(service, text, count)
    check(body.count(b'"small"') == count and body.endswith(b"{}"), f"{count} messages with lists")


@heavy("a million messages")
@release_only("it measures memory")
def loops_and_streams_run_in_level_memory(running):
    service = start(running, build(running, "gcc", "-O2"))
    stream(service, "block", 1000)
    before = peak_mib(service)
    check(ask(service, "a_million_literals") == (200, {"sum": {"cents": "3000000"}}), "a million literals")
    stream(service, "block", 1_000_000)
    note(f"from {before:.1f} to {peak_mib(service):.1f} MiB")
    check(peak_mib(service) < before + 12, "memory stays level")
    lines = [json.loads(line) for line in log_of(service).splitlines() if '"usage"' in line]
    check([line["level"] for line in lines] == ["info"], f"the bound is noted once, not warned of: {lines}")
    stream(service, "plain", 30_000)
    wait_for("a warning of the stream that grows", lambda: "CHASSIS_BLOCK_ARENA" in log_of(service))


@release_only("it builds against the library")
def a_test_names_the_rest(running):
    plain = build(running, "gcc", "-O2", "-DTESTED", package="chassis-test")
    checked = build(running, "gcc", "-O1", "-DTESTED", "-fsanitize=address", package="chassis-test")
    fake_stack = os.environ.get("ASAN_OPTIONS", "") + " detect_stack_use_after_return=1"  # as newer compilers
    kept = ["stream_message_kept", "stream_message_kept_past_end", "literal_kept_past_block"]
    for program, slips, text in (
            (plain, ["literal_in_branch", "query_in_branch"], None),
            (checked, ["literal_in_branch", "query_in_branch", "cxx_literal_as_pointer", "cxx_static_query"],
             None),
            (plain, ["local_numbers", "local_in_item", "local_in_loader"], "points to a local variable"),
            (checked, ["covered_numbers", "covered_query"], "stack-use-after-return"),
            (plain, [*kept, "absent_message", "append_on_another_thread"], "1 failed"),
            (checked, [*kept, "result_in_global", "literal_in_global", "copy_in_global", "list_in_global",
                       "freed_text", "cxx_long_string"], "heap-use-after-free")):
        for slip in slips:
            done = run(["sh", "-c", '"$0" --seeds 1 2>&1', program],
                       env={"SLIP": slip, "ASAN_OPTIONS": fake_stack})
            found = done.code == 0 if text is None else done.code != 0 and text in done.out
            shown = done.out.replace("ERROR", "error")[-2000:]  # a sanitizer's line would fail this test
            check(found, f"{slip}: {text or 'passes'}" + f"\n{shown}" * (not found))


@release_only("it builds against the library")
def the_compiler_names_wrong_types_and_ignored_statuses(running):
    source = Path(running.directory("strict"))
    slips = (SLIPS / "refused.txt").read_text().splitlines()[1:]
    head = '#include "slips.h"\n#include <chassis/fanout.h>\n'
    (source / "wrong.c").write_text(head + "".join(f"SLIP({n}) {{ {slip} return 0; }}\n"
                                                   for n, slip in enumerate(slips)))
    (source / "right.c").write_text(head + "SLIP(0) { (void)till_mirror_sync(till, res, 0, 0, 0, err); "
                                    'return chassis_sql_exec(db, CHASSIS_SQL("SELECT 1"), err); }\n')
    (source / "old.c").write_text(head + 'SLIP(0) { chassis_error_set(err, 1, "no"); return 0; }\n')
    (source / "standard.c").write_text('_Static_assert(__STDC_VERSION__ == 201112, "as the service");\n')
    templates = Path(processes.SOURCE, "tools/dctl/templates")
    check(" STRICT " in (templates / "service.cmake.in").read_text(), "a new service is strict")
    (source / "CMakeLists.txt").write_text((templates / "CMakeLists.txt.in").read_text() + f"""
include_directories({SLIPS})
chassis_proto(TARGET api SERVICES PREFIX till IMPORTS {SLIPS} PROTOS till.proto)
chassis_service(NAME strict SOURCES wrong.c right.c SHORT_NAMES STRICT LIBS api)
chassis_service(NAME inlined SOURCES {SLIPS}/inlined.c SHORT_NAMES STRICT LIBS api)
add_executable(plain {SLIPS}/inlined.c)
target_link_libraries(plain PRIVATE api chassis::chassis)
target_compile_options(inlined PRIVATE -O2 -w)
target_compile_options(plain PRIVATE -O2 -w -DCHASSIS_SHORT_NAMES)
chassis_service(NAME covered SOURCES {SLIPS}/covered.c SHORT_NAMES STRICT LIBS api
    TESTS {SLIPS}/covered_test.c)
target_sources(covered PRIVATE standard.c)
set_target_properties(covered PROPERTIES C_STANDARD 11)
chassis_service(NAME old SOURCES old.c SHORT_NAMES LIBS api)""".replace("@project@", "strict"))
    for compiler in "gcc", "clang":
        must("cmake", "-G", "Ninja", "-B", compiler, f"-DCMAKE_C_COMPILER={compiler}",
             f"-DCMAKE_PREFIX_PATH={PREFIX}",
             *["-DCMAKE_C_FLAGS=-ferror-limit=0"] * (compiler == "clang"), cwd=source)
        said = run(["ninja", "-C", compiler, "-k0"], cwd=source, seconds=300).out
        named = {int(line) - 3 for line in re.findall(r"wrong\.c:(\d+):\d+: ", said)}
        missed = [slip for n, slip in enumerate(slips) if n not in named]
        check(not missed, f"{compiler} names each of {len(slips)} slips {missed or ''}")
        check(not re.search(r"(right|old)\.c:\d+:\d+: ", said), "nothing in right code, or an older project")
        said = must(source / compiler / "inlined")
        check(f"'numbers{LOCAL}" in said, f"{compiler} inlines no function with a local array: {said}")
        said = run(["sh", "-c", f"{compiler}/covered_test --seeds 1 2>&1"], cwd=source).out
        check(f"Row.name{LOCAL}" in said and f"Bill.numbers{LOCAL}" in said and "1 passed, 2 failed" in said,
              f"{compiler}: a test names a variable that the sender's frame has replaced: {said}")
    check(f"'numbers{LOCAL}" in must(source / "gcc/plain"), "chassis::chassis alone has gcc's options")
    options = must("pkg-config", "--variable=gcc_cflags", "chassis").split()
    entries = json.loads((source / "gcc/compile_commands.json").read_text())
    command = next(entry["command"] for entry in entries if entry["file"].endswith("old.c"))
    given = must("sh", "-c", f"{command} -### 2>&1", cwd=source / "gcc").replace('"', "").split()
    check(options and {*options, "-fstack-reuse=none"} <= set(given), f"and so has pkg-config: {options}")
    done = run(["clang-tidy", "-p", "gcc", "--checks=-*,cert-env33-c", "--extra-arg=-Werror", "old.c"],
               cwd=source, seconds=300)
    check(done.code == 0, f"clang's tools accept the commands for gcc: {done.out}")


main(gcc_without_optimisation, gcc_with_optimisation, clang_without_optimisation, clang_with_optimisation,
     redis_keeps_the_type_beside_the_value, loops_and_streams_run_in_level_memory, a_test_names_the_rest,
     the_compiler_names_wrong_types_and_ignored_statuses, a_lock_that_try_has_left_held_is_named)
