#!/usr/bin/python3
"""A client that reads slowly slows only its own stream, and limits hold however they are reached."""
import csv
import re
import signal
import socket
import struct
import time
from collections import Counter
from pathlib import Path

import lib  # noqa: F401
from certificates import Authority, Files
from e2e import VALUE, check, dctl_ok, kv_pb, main, processes, release_only, status_of, wait_for
from http2 import DATA, END_STREAM, SETTINGS, WINDOW_UPDATE, Http2
from pacing import ROWS, WORK, Caller, Nginx, admin_page, encode, open_calls, start_fuse
from routing import add_route, list_proxies

HEALTH = "/grpc.health.v1.Health/Check"
ENDLESS = {"size": 30000, "count": 1000000}


def await_full_buffers(service):
    seen = []

    def is_stalled():
        seen.append([call["messages_out"] for call in open_calls(service, ROWS)])
        return any(seen[-1]) and seen[-3:] == [seen[-1]] * 3
    wait_for("full buffers", is_stalled, every=0.1)


def unread_stream(caller, service):
    """Returns when all buffers on its way are full."""
    stream = caller.rows(**ENDLESS)
    next(stream)
    await_full_buffers(service)
    return stream


def calls_pass_an_unread_stream(running, service, entry):
    caller = Caller(running, entry)
    streams = [unread_stream(caller, service) for _ in range(2)]
    check(caller.work().code().name == "OK", "a unary call of the same channel is answered")
    check(len(list(caller.rows(size=30000, count=50))) == 50, "and a stream of the same method")
    check([call["method"] for call in open_calls(service, ROWS)] == [ROWS] * 2 and
          all(next(stream) for stream in streams), "the unread streams go on")
    check("draft-stream" not in dict(streams[0].initial_metadata()), "the mark is for the proxy only")


def backends(fuse):
    folder = Path(list_proxies(fuse).proxies[0].address).parent
    with socket.socket(socket.AF_UNIX) as runtime:
        runtime.connect(f"{folder}/runtime.sock")
        runtime.sendall(b"show stat\n")
        return [row for row in csv.DictReader(runtime.makefile()) if row["svname"] == "BACKEND"]


def sum_of_backends(fuse, column):
    return sum(int(row[column]) for row in backends(fuse))


def an_unread_stream_does_not_stop_its_channel_behind_fuse(running):
    service, cluster = running.service("paced_service"), running.cluster(1)
    dctl_ok(cluster.endpoint, "services", "register", "foreign", "--grpc", service.address,
            "--http", service.address)
    fuse, entry = start_fuse(running, cluster, [{"host": "127.0.0.1", "port": service.ports["http"]}])
    calls_pass_an_unread_stream(running, service, entry)
    caller = Caller(running, entry)
    before = sum_of_backends(fuse, "connect")
    for n in range(200):
        caller.channel.unary_unary((WORK, HEALTH)[n % 2])(b"", timeout=60)
    made = sum_of_backends(fuse, "connect") - before
    check(0 < made < 50, f"200 unary calls of two methods share {made} connections")
    added = add_route(fuse, "other", {"prefix": "/other"},
                      [{"host": "127.0.0.1", "port": service.ports["rpc"]}], enable_http2=True)
    check(re.search("an unread stream.*finished one", str(added)), "an address may be no chassis: a warning")
    foreign, own = (str(add_route(fuse, name, {"prefix": f"/{name}"}, [{"service": name}], enable_http2=True))
                    for name in ("foreign", "fuse"))
    check("an unread stream" in foreign and "an unread stream" not in own, "and so may a registered program")
    add_route(fuse, "late", {"prefix": "/late"}, [{"service": "late"}], enable_http2=True)
    dctl_ok(cluster.endpoint, "services", "register", "late", "--grpc", service.address)
    wait_for("the log names one that registers later",
             lambda: re.search("an unread stream.*late", fuse.output()), 120)


def streams_begin_together(running, before=lambda caller, service: None, passes=1, **route):
    service = running.service("paced_service")
    fuse, entry = start_fuse(running, running.cluster(1),
                             [{"host": "127.0.0.1", "port": service.ports["rpc"]}], **route)
    caller = Caller(running, entry)
    before(caller, service)
    wait_for("no call in the proxy", lambda: sum_of_backends(fuse, "scur") == 0)
    service.server.freeze()
    unread = caller.rows(**ENDLESS)
    wait_for("one call in the proxy", lambda: sum_of_backends(fuse, "scur") == passes)
    read = caller.rows(size=30000, count=500)
    wait_for("two calls in the proxy", lambda: sum_of_backends(fuse, "scur") == 2 * passes)
    service.server.process.send_signal(signal.SIGCONT)
    await_full_buffers(service)
    check(len(list(read)) == 500 and next(unread), "a stream passes one that began with it")


def nor_before_its_method_has_answered(running):
    streams_begin_together(running)


def nor_after_a_refusal(running):
    def refused(caller, service):
        malformed = caller.channel.unary_stream(ROWS)(b"\xff", timeout=60)
        check(status_of(lambda: list(malformed))[0] != "OK", "the method's first answer is only a status")
    streams_begin_together(running, refused)


def nor_after_a_failure_of_the_proxy(running):
    def unavailable(caller, service):
        service.kill()
        check(status_of(lambda: list(caller.rows(count=1)))[0] == "UNAVAILABLE", "the proxy answers first")
        service.start()
        wait_for("the target", lambda: caller.work().code().name == "OK")
    streams_begin_together(running, unavailable, passes=2, timeout={"seconds": 100})


def nor_on_a_route_of_http1_with_retries(running):
    service = running.service("paced_service")
    targets = [{"host": "127.0.0.1", "port": service.ports["http"]}]
    fuse, entry = start_fuse(running, running.cluster(1), targets)
    add_route(fuse, "rows", {"prefix": ROWS}, targets, timeout={"seconds": 100},
              retry={"on": ["SERVER_ERROR"], "retries": 1})
    wait_for("its backends", lambda: any(row["# pxname"].startswith("t-") for row in backends(fuse)))
    client = running.add(Http2(int(entry.split(":")[1])))
    client.send(WINDOW_UPDATE, 0, 0, struct.pack("!I", 1 << 30))

    def rows(**pace):
        stream, request = client.begin("POST", ROWS, {"content-type": "application/connect+proto",
                                                      ":authority": "localhost"}, 0), encode(**pace)
        client.send(DATA, END_STREAM, stream, struct.pack(">BI", 0, len(request)) + request)
        return stream
    client.until_the_end_of(rows(count=1))
    rows(**ENDLESS)
    await_full_buffers(service)
    frames = client.until_the_end_of(rows(size=100, count=1))
    check(sum(len(data) for stream, kind, data in frames if (stream, kind) == (client.last, DATA)) > 100,
          "a request passes an unread answer of its connection")


def nor_with_tls_and_a_timeout(running):
    folder = running.directory("tls")
    files = Files(folder, "paced", Authority(folder), "127.0.0.1")
    flags = ["--fuse.haproxy.stop", "--fuse.upstream.secret=own",
             f"--fuse.secrets.own={files.certificate},{files.key},{files.ca}"]
    for name in ("localhost", "127.0.0.1"):
        service = running.add(processes.service("paced_service", files.flags())).spawn().listening()
        _, entry = start_fuse(running, running.cluster(1),
                              [{"host": "127.0.0.1", "port": service.ports["rpc"], "tls_name": name}],
                              flags, timeout={"seconds": 100})
        calls_pass_an_unread_stream(running, service, entry)


def a_pause_behind_nginx_does_not_end_the_stream(running):
    service = running.service("paced_service")
    stream = unread_stream(Caller(running, Nginx(running, [service]).address), service)
    time.sleep(9)  # the pause; a dead machine is given up after 5 s
    check(all(next(stream) for _ in range(1000)), "the stream goes on")


def streams_that_wait_leave_the_workers_to_others(running):
    service = running.service("paced_service",
                              ["--service.workers_max=2", "--service.limits.call_bytes=1GiB"])
    caller, streams = Caller(running, service.address), []
    for _ in range(32):
        streams.append(caller.rows(**ENDLESS))
        next(streams[-1])
    check(caller.work().code().name == "OK" and len(open_calls(service, ROWS)) == 32,
          "a unary call is answered beside 32 streams")
    streams.append(caller.rows(**ENDLESS))
    next(streams[-1])
    wait_for("the end of the surplus stream", lambda: service.metric("draft_rpc_server_refused_total") == 1)
    check(caller.work().code().name == "OK", "and beside more than can wait")


def peak_mib(service):
    return int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{service.server.pid}/status").read_text())[1]) >> 10


def read_at_once(service, begin):
    begin().result()
    before = peak_mib(service)
    service.server.freeze()  # so that the requests arrive together
    calls = [begin() for _ in range(200)]
    service.server.process.send_signal(signal.SIGCONT)
    codes = Counter(call.code().name for call in calls)
    check(codes == {"OK": 200}, f"{service.name} answers all: {dict(codes)}")
    check(peak_mib(service) - before < 96, f"its peak has grown from {before} to {peak_mib(service)} MiB")


@release_only("measures memory")
def large_answers_wait_for_memory(running):
    flags = ["--service.limits.call_bytes=32MiB", "--service.workers_max=4", "--service.limits.wait=0s"]
    service = running.service("paced_service", flags)
    caller = Caller(running, service.address)
    read_at_once(service, lambda: caller.work(size=1000000))

    blueprint = running.service("blueprint", flags)
    reader = Caller(running, blueprint.address)
    reader.set("large", "x" * 1000000)
    get = reader.channel.unary_unary(f"/{reader.KV}/Get", response_deserializer=len)
    request = kv_pb.GetRequest(key="large", value={"type_url": VALUE}).SerializeToString()
    read_at_once(blueprint, lambda: get.future(request, timeout=100))


def answers_that_wait_for_their_turn_are_not_cut_off(running):
    service = running.service("paced_service", ["--service.limits.call_bytes=8MiB", "--service.workers_max=2",
                                                "--service.limits.wait=0s"])
    Caller(running, service.address).work(size=500000).result()
    request, sizes = encode(size=500000), Counter()

    def read_steadily():
        """False if the machine has stalled, so that the client did not read all the time."""
        reader, times = running.add(Http2(service.ports["rpc"])), [time.monotonic()]
        reader.send(SETTINGS, 0, 0, struct.pack("!HI", 4, 1 << 20))  # only the connection's window counts
        for _ in range(40):
            stream = reader.begin("POST", WORK, {"content-type": "application/grpc", "te": "trailers"}, 0)
            reader.send(DATA, END_STREAM, stream, struct.pack(">BI", 0, len(request)) + request)
        sizes.clear()
        while len(reader.ended) < 40:
            stream, kind, payload = reader.receive()
            if kind == DATA and payload:
                sizes[stream] += len(payload)
                times.append(time.monotonic())
                time.sleep(0.2 if len(times) < 25 else 0)
                reader.send(WINDOW_UPDATE, 0, 0, struct.pack("!I", len(payload)))
        return all(b - a < 0.7 for a, b in zip(times, times[1:]))
    wait_for("a run without a stall", read_steadily, 150)
    whole = sum(size > 500000 for size in sizes.values())
    check(whole == 40, f"{whole} of 40 answers on a slow connection arrive whole")


def health_is_told_at_the_limit_of_calls(running):
    service = running.service("paced_service", ["--service.limits.calls=16"])
    caller, streams = Caller(running, service.address), []
    for _ in range(16):
        streams.append(caller.rows(**ENDLESS))
        next(streams[-1])
    wait_for("the check overload", lambda: admin_page(service, "/readyz")["status"] == "degraded")
    check(caller.work().code().name == "RESOURCE_EXHAUSTED", "a further call is refused")
    health = caller.channel.unary_unary(HEALTH)
    check(status_of(lambda: health(b"", timeout=30))[0] == "OK", "a health check is not")


main(an_unread_stream_does_not_stop_its_channel_behind_fuse, nor_before_its_method_has_answered,
     nor_after_a_refusal, nor_after_a_failure_of_the_proxy, nor_on_a_route_of_http1_with_retries,
     nor_with_tls_and_a_timeout,
     a_pause_behind_nginx_does_not_end_the_stream,
     streams_that_wait_leave_the_workers_to_others, large_answers_wait_for_memory,
     answers_that_wait_for_their_turn_are_not_cut_off, health_is_told_at_the_limit_of_calls)
