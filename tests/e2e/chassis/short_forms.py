#!/usr/bin/python3
"""The usual forms of a service, as processes: relays of streams, declared clients, details and dead letters,
and what the compiler refuses."""
import contextlib
import http.client
import json
import os
import shutil
import signal
import struct
from pathlib import Path

import lib  # noqa: F401
import console
from e2e import ALL, check, dctl, main, note, processes, release_only, run, wait_for

JSON = {"content-type": "application/json"}
FRONT = "/hotels.front.v1.Front/"
MIB = 1 << 20


def start(running, *flags):
    catalyst = running.service("catalyst")
    back = running.service("hotels", env={"BOOKINGS": "1"})
    front = running.service("hotels", [f"--service.targets.bookings.address={back.address}", *flags,
                                       "--service.targets.bookings.tls=off",
                                       f"--brokers.catalyst.url={catalyst.address}"])
    return front, back, catalyst


def post(front, method, body):
    status, _, answer = processes.http(front.url(FRONT + method), json.dumps(body).encode(), JSON, seconds=60)
    return status, json.loads(answer)


def encode_number(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + encode_number(number >> 7)


def export(front, count, method="Export"):
    """Begins a stream by Connect, and reads nothing yet."""
    connection = http.client.HTTPConnection("127.0.0.1", front.ports["http"], timeout=120)
    request = b"\x08" + encode_number(count)
    connection.request("POST", FRONT + method, struct.pack(">BI", 0, len(request)) + request,
                       {"content-type": "application/connect+proto"})
    return connection


def read_messages(connection):
    """Yields each message, and at last the end's JSON."""
    answer, rest = connection.getresponse(), b""
    while piece := answer.read1(MIB):
        data, at = rest + piece, 0
        while (end := at + 5 + int.from_bytes(data[at + 1:at + 5], "big")) <= len(data):
            yield data[at + 5:end] if data[at] == 0 else json.loads(data[at + 5:end])
            at = end
        rest = data[at:]


def wait_until_stalled(*services):
    def is_idle():
        before = sum(s.server.cpu_s() for s in services)
        processes.pause(0.3)
        return sum(s.server.cpu_s() for s in services) == before
    wait_for("the streams stand still", is_idle, 120)


def peak_mib(service):
    status = Path(f"/proc/{service.server.pid}/status").read_text()
    return int(status.partition("VmHWM:")[2].split()[0]) / 1024


@release_only("it measures memory")
def a_relay_waits_for_its_reader_in_level_memory(running):
    front, back, _ = start(running)
    check(list(read_messages(export(front, 1000)))[-1] == {}, "a short stream ends well")
    before, count = peak_mib(front), 1_000_000 if ALL else 400_000
    connection = export(front, count)
    wait_until_stalled(front, back)
    if ALL:
        processes.pause(60)
    *messages, end = read_messages(connection)
    check(end == {} and len(messages) == count, f"{len(messages)} messages, and then {end}")
    check(all(m.endswith(b"\x20" + encode_number(i)) for i, m in enumerate(messages) if i), "in order")
    grown = peak_mib(front) - before
    note(f"{sum(map(len, messages)) / MIB:.0f} MiB have passed, and the relay's peak grew by {grown:.1f} MiB")
    check(grown < 8, "its memory is level")
    before = peak_mib(front)
    *messages, end = read_messages(export(front, count // 10, "Guests"))
    check(end == {} and len(messages) == count // 10 and peak_mib(front) - before < 4,
          "also with a query for each message")


def relays_starve_nobody_and_end_with_the_service(running):
    front, back, _ = start(running, "--service.workers=2", "--service.workers_max=8",
                           "--service.drain_grace=1s")
    relays = 100 if ALL else 20
    with contextlib.ExitStack() as stack:
        back.server.freeze()
        for _ in range(relays):
            stack.callback(export(front, 10**9).close)
        threads = Path(f"/proc/{front.server.pid}/task")
        wait_for("each relay has a thread of its own", lambda: len(os.listdir(threads)) > relays, 60)
        check(post(front, "Book", {"hotelId": "ritz"})[0] == 200, "a call passes relays without messages")
        os.kill(back.server.pid, signal.SIGCONT)
        if ALL:
            wait_until_stalled(front, back)
        check(post(front, "Book", {"hotelId": "ritz"})[0] == 200, "and relays that wait for their readers")
        check(front.stop() == 0, "a stop ends them")
    wait_until_stalled(back)


def failures_keep_their_details_and_texts(running):
    console.check_excerpts("docs/guide/handlers.md", "tests/e2e/hotels")
    front, _, catalyst = start(running)
    status, answer = post(front, "Search", {"hotelIds": ["overlook"]})
    check(status == 400 and [d["type"] for d in answer["details"]] == ["hotels.bookings.v1.Closed"],
          f"a function passes on the details: {answer}")
    check(post(front, "Book", {"hotelId": "nowhere!" + "é" * 300})[0] == 200, "an event is emitted")
    wait_for("a dead letter", lambda: "booking" in dctl(catalyst.address, "dlq", "peek", "nights").out, 60)
    letters = dctl(catalyst.address, "dlq", "peek", "nights").out
    check("no hotel 'nowhere!é" in letters, "its reason is the consumer's text, also a long one")
    check("no hotel 'nowhere!" in front.output(), "and so is the log's")


def a_misspelt_target_is_reported(running):
    def check_config(*flags):
        return run([f"{processes.BIN}/hotels", "--check-config", "--brokers.catalyst.url=a:1", *flags])
    registry = "--service.entrypoint=http://127.0.0.1:1"
    done = check_config(registry, "--service.targets.bokings.tls=off")
    check(done.code == 2 and "service.targets.bokings" in done.err and "'bookings'" in done.err, done.err)
    check(check_config(registry, "--service.targets.payments.tls=off").code == 0, "others may stay")
    done = check_config()
    check(done.code == 2 and "service.targets.bookings.address" in done.err, done.err)


CALLS = """#include <chassis/chassis.h>
#include <front.chassis.h>
int f(struct chassis_call *call, struct chassis_sql *db, Hotels__Front__V1__Hotel *res, void *any)
{
    struct chassis_sql_query q = {"", NULL, 0};
    (void)any, (void)res;
    chassis_call_reply(call, ARGUMENT);
    return chassis_sql_get(db, q, NULL, ARGUMENT, NULL);
}
#ifdef ITEM
void g(front_SearchResponse *res)
{
    CHASSIS_APPEND(res, hotels, ITEM);
}
#endif
#ifdef OWN
int front_Hotel, front_export_read, google_Empty;
#endif
"""


@release_only("it compiles")
def the_compiler_checks_a_message(running):
    folder = Path(running.directory("compile"))
    (folder / "calls.c").write_text(CALLS)
    generated = [f"-isystem{path}" for path in Path(processes.BIN, "../tests/e2e/hotels").glob("*.gen")]
    flags = run(["pkg-config", "--cflags", "chassis"],
                env={"PKG_CONFIG_PATH": f"{os.environ['DRAFT_BUILD']}/lib/pkgconfig"}).out.split()
    flags = [flag.replace("-I", "-isystem", 1) for flag in flags]  # as CMake does, which hides warnings

    def compile_calls(language, *more, cc="cc"):
        return run([cc, "-x", language, "-fsyntax-only", "-Wall", "-Wextra", "-Werror", *generated, *flags,
                    *more, folder / "calls.c"], seconds=300)
    for language, good in ("c", ["res", "any", "&res->base", "NULL"]), ("c++", ["any"]):
        for argument in good:
            done = compile_calls(language, "-DCHASSIS_SHORT_NAMES", f"-DARGUMENT={argument}")
            check(done.code == 0, f"{language} takes {argument} {done.err}")
        done = compile_calls(language, "-DCHASSIS_SHORT_NAMES", "-DARGUMENT=&res")
        check(done.code != 0 and "one & too many" in done.err, f"{language} refuses &res")
    for compiler in filter(shutil.which, ["gcc", "clang"]):
        done = compile_calls("c", "-DCHASSIS_SHORT_NAMES", "-DARGUMENT=front_Hotel(.id = any)", cc=compiler)
        check(done.code == 0, f"{compiler} takes a literal {done.err}")
    check(compile_calls("c", "-DCHASSIS_SHORT_NAMES", "-DARGUMENT=&q").code != 0, "and another struct")
    done = compile_calls("c", "-DCHASSIS_SHORT_NAMES", "-DARGUMENT=res", "-DITEM=front_Booking()")
    check("another type than the list" in done.err, "and an item of another type")
    done = compile_calls("c", "-DOWN", "-DARGUMENT=(char *)any")
    check(done.code == 0, f"without the option a program keeps its own names and casts {done.err}")


main(a_relay_waits_for_its_reader_in_level_memory, relays_starve_nobody_and_end_with_the_service,
     failures_keep_their_details_and_texts, a_misspelt_target_is_reported, the_compiler_checks_a_message)
