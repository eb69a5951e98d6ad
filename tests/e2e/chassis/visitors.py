#!/usr/bin/python3
"""curl, Chromium and grpcio leave, vanish, and read or send slowly: directly, through Fuse and through
nginx. One that has left frees its call, one that goes on keeps it, and no broken answer looks complete."""
import contextlib
import os
import signal
import socket
import ssl
import struct
import time
from pathlib import Path

import lib  # noqa: F401
import hosts
from e2e import ALL, check, main, run, status_of, wait_for
from lan import HERE, ip
from pacing import ROWS, WORK, Caller, admin_page, encode
from visiting import WAIT, WATCH, Site, throttle

CUTS = 'draft_rpc_server_cut_off_total{reason="%s"}'


def post(site, content_type, body):
    """Options of curl."""
    path = Path(site.folder, body[:40].hex() + ".body")
    if not path.exists():
        path.write_bytes(body)
    return "-H", f"content-type: application/{content_type}", "--data-binary", f"@{path}"


def envelope(**pace):
    return struct.pack(">BI", 0, len(encode(**pace))) + encode(**pace)


def each_version(ways):
    return [(way, version) for way in ways for version in way.versions]


def with_grpc(ways):
    return [way for way in ways if way.grpc_port]


@contextlib.contextmanager
def frozen(programs):
    for program in programs:
        program.send_signal(signal.SIGSTOP)
    yield
    for program in programs:
        program.send_signal(signal.SIGCONT)


def clients_that_leave_free_their_calls(running):
    site = Site(running)

    def leave(what, calls, *clients):
        site.await_calls(calls, f"{what} has come")
        for client in clients:
            client.remove()
        site.await_calls(0, f"{what} has left", 25)  # before any keep-alive or deadline
        check(True, what)
    for way, version in each_version(site.ways):
        requests = [("/events",), (WAIT, *post(site, "json", b"{}")),
                    (WATCH, *post(site, "connect+proto", envelope())),
                    (WATCH, *post(site, "grpc-web", envelope()))]
        leave(f"curl {version}, {way.name}", 4, *(site.curl(way, *words, version) for words in requests))
    leave("grpcio", 6, site.grpcio(with_grpc(site.ways)))
    site.chromium("""
        const sources = urls.map((url) => new EventSource(`${url}/events`));
        while ((await (await fetch("/metrics")).text()).search(/^draft_rpc_server_in_flight 6$/m) < 0) {
            await new Promise((resume) => setTimeout(resume, 100));
        }
        sources.forEach((source) => source.close());
        console.log("<<closed>>");""", urls=[way.url for way in site.ways])
    site.await_result()
    site.await_calls(0, "Chromium has closed its streams", 25)
    errors = [site.control.metric(f'fuse_route_errors_total{{route="{way.name}"}}') for way in site.fuse]
    check(not any(errors), f"Fuse does not blame the service: {errors}")


def clients_that_vanish_free_their_calls(running):
    site = Site(running, nginx_listen="so_keepalive=10:5:3")
    site.chromium('window.all = urls.map((url) => new EventSource(`${url}/events`)); console.log("<<>>");',
                  urls=[way.url for way in site.ways])
    site.await_result()
    site.grpcio(with_grpc(site.ways))
    clients = [site.curl(way, "/events", version) for way, version in each_version(site.ways)]
    ticks = post(site, "connect+proto", envelope(ms=500, count=10000))
    clients += [site.curl(site.direct, ROWS, *ticks, version) for version in site.direct.versions]
    site.await_calls(len(site.ways) + 6 + len(clients), "all have come")
    queues = ["ss", "-Htn", f"dst {site.machine.host} and sport != {site.direct.port}"]
    for _ in range(3):  # keep-alive begins when all is acknowledged
        time.sleep(0.5)
        wait_for("quiet connections",
                 lambda: all(row.split()[2] == "0" for row in run(queues).out.splitlines()))
    site.machine.cut()
    site.await_calls(0, "their machine has vanished", 200)
    site.machine.mend()


def slow_clients_keep_their_calls(running):
    """They read and send 2 kB a second, for longer than the default deadline and the limits of pings."""
    site = Site(running, ["--service.limits.call_bytes=256MiB"], nginx_lines="send_timeout 15m;")
    seconds, pieces = 66, 1500
    uplinks, padding = [throttle(way, 2000) for way in site.ways], bytes(2000 * seconds)
    site.chromium("""
        const until = Date.now() + seconds * 1000;
        async function download(url) {
            const reader = (await fetch(url, {cache: "no-store"})).body.getReader();
            let bytes = 0;
            for (let piece; (piece = (await reader.read()).value); bytes += piece.length) {
                const ms = Math.min(piece.length / 2, until - Date.now());
                if (ms > 0) await new Promise((resume) => setTimeout(resume, ms));
            }
            return bytes;
        }
        const upload = async (url) => (await fetch(url, {method: "POST", body: "{}".padEnd(2000 * seconds),
                                                   headers: {"content-type": "application/json"}})).status;
        const all = [...downloads.map(download), ...uploads.map(upload)];
        console.log(`<<${await Promise.all(all.map((one) => one.catch(String)))}>>`);""", seconds=seconds,
                  downloads=[f"{way.url}/export/{pieces}?sized" for way in site.ways],
                  uploads=[way.url + WORK for way in uplinks])
    body = post(site, "proto", encode(padding=padding))
    uploads = {(way.name, version): site.curl(way, WORK, *body, version)
               for way, version in each_version(uplinks)}
    calls = [Caller(running, f"{HERE}:{way.grpc_port}").channel.unary_unary(WORK).future(
        encode(padding=padding), timeout=500) for way in with_grpc(uplinks)]
    # The downloads have a length, because HAProxy 2.6.12 can stall in a chunked answer.
    downloads = {(way.name, version): site.curl(way, f"/export/{pieces}?sized", version)
                 for way, version in each_version(site.ways)}
    streams = [Caller(running, f"{HERE}:{way.grpc_port}").channel.unary_stream(ROWS)(
        encode(size=2000, count=pieces), timeout=500) for way in with_grpc(site.ways)]
    for second in range(seconds):
        for curl in downloads.values():
            curl.stdout.read(2000)
        for stream in streams:
            next(stream)
        # curl spins while the window of HTTP/2 is full. What it has sent lasts for half a minute.
        with frozen([curl for (_, version), curl in uploads.items() if "2" in version and second >= 8]):
            time.sleep(0.9)  # the pace
        time.sleep(0.1)
    for (name, version), curl in downloads.items():
        size = len(padding) + len(curl.stdout.read())
        check((size, curl.wait()) == (pieces * 10000, 0), f"curl {version}, {name}: {size} bytes")
    check([len(list(stream)) for stream in streams] == [pieces - seconds] * 3, "grpcio reads all")
    for which, curl in uploads.items():
        check(curl.wait(200) == 0, f"curl sends all: {which}")
    ends = [(call.code().name, call.details()) for call in calls]
    check([code for code, _ in ends] == ["OK"] * 3, f"grpcio sends all: {ends}")
    result = site.await_result()
    check(result == [str(pieces * 10000)] * len(site.ways) + ["200"] * len(uplinks), f"Chromium: {result}")
    check(not any("cut off" in service.output() for service in site.services), "nobody was cut off")


def stalled_clients_are_cut_off_and_logged(running):
    site = Site(running, ["--service.limits.send_timeout=2s"])
    ways = [*each_version([site.direct, site.direct_tls]), (site.direct, "--http1.0"),
            (site.fuse[0], "--http1.1")]
    uploads = [site.curl(throttle(way, 200), WORK, *post(site, "proto", encode(padding=bytes(15000))),
                         "-w", "%{http_code}") for way in (site.direct, site.fuse[0])]
    downloads = [site.curl(way, "/export/100000" + "?sized" * (way in site.fuse), version)
                 for way, version in ways]
    stream = Caller(running, site.service.address).rows(size=30000, count=100000)
    wait_for("the cuts", lambda: site.sum_metric(CUTS % "reading") >= len(ways) + 1, 120)
    for (way, version), curl in zip(ways, downloads):
        check(curl.communicate()[0] and curl.returncode != 0, f"curl {version}, {way.name}: it fails")
    check(status_of(lambda: list(stream))[0] == "RESOURCE_EXHAUSTED", "and so does grpcio")
    statuses = [curl.communicate()[0] for curl in uploads]
    check(statuses == [b"408"] * 2, f"200 bytes a second are too slow: {statuses}")
    check(site.sum_metric(CUTS % "sending") == 2, "that is counted")
    wait_for("a record of each cut", lambda: len(ways) + 3 <= sum(
        service.output().count("was cut off") for service in site.services))


def broken_answers_do_not_look_complete(running):
    site = Site(running)
    ways = [*each_version(site.ways), (site.direct, "--http1.0"), (site.direct_tls, "--http1.0")]

    def fetch(way, path, version):
        curl = site.curl(way, path, version, *["--no-alpn"] * (version == "--http1.0"))
        return len(curl.communicate()[0]), curl.returncode
    for way, version in ways:
        whole, broken = fetch(way, "/export/1", version), fetch(way, "/export/1?fail", version)
        check(whole == (10000, 0) and broken[1] != 0, f"curl {version}, {way.name}: {whole} {broken}")
    browser = site.chromium("""
        const read = (url) => fetch(url).then((answer) => answer.text()).then(() => "whole", () => "broken");
        console.log(`<<${await Promise.all(urls.map(read))}>>`);""",
                            urls=[f"{way.url}/export/1{end}" for way in site.ways for end in ("", "?fail")])
    check(site.await_result() == ["whole", "broken"] * len(site.ways), f"Chromium: {site.await_result()}")
    browser.remove()
    clients = [site.curl(site.nginx, "/events"), site.curl(site.direct, "/events", "--http1.0")]
    clients[1].stdout.read(1)
    site.await_calls(2, "two streams by HTTP/1.0")
    site.service.kill()
    check(all(curl.wait(60) != 0 for curl in clients), "they fail when the service is killed")


def fuse_warns_of_answers_whose_end_is_not_marked(running):
    site = Site(running)
    harmless, way = site.fuse[0], site.fuse[2]
    for words in ("/export/1",), ("/export/1?sized", "--http1.0"), ("/export/1", "--http1.0", "--head"):
        site.curl(harmless, *words).communicate()
    site.curl(way, "/export/1", "--http1.0").communicate()
    warnings = wait_for("a warning", lambda: [line for line in site.control.output().splitlines()
                                              if "proxy_http_version 1.1" in line])
    check(way.name in warnings[0], f"it names the route: {warnings}")


def downloads_do_not_stall_between_the_passes_of_fuse(running):
    """With chunks between the passes, HAProxy 2.6.12 stalls in about every second one."""
    site = Site(running)
    downloads = [site.curl(site.fuse[2], "/export/1500", "--http2-prior-knowledge", "-m120")
                 for _ in range(8)]
    site.await_calls(len(downloads), "all wait for their readers")
    sizes = [len(curl.stdout.read()) for curl in downloads]
    check(set(sizes) == {15000000}, f"all are complete: {sizes}")


def send_request(port, path, host="127.0.0.1", tls=None):
    wire = socket.create_connection((host, port), 60)
    wire = tls.wrap_socket(wire) if tls else wire
    wire.sendall(f"GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
    return wire


def nor_one_that_had_no_thread_to_wait(running):
    ip("link set lo up")
    service = running.service("paced_service", ["--service.workers_max=2", "--service.limits.wait=0s"])
    wires = [send_request(service.ports["http"], "/export/300") for _ in range(33)]
    wait_for("a cut", lambda: service.metric(CUTS % "threads"), 120)
    for wire in wires:
        answer = bytearray()
        while not answer.endswith(b"\r\n0\r\n\r\n") and (more := wire.recv(1 << 20)):
            answer += more
        assert answer.endswith(b"\r\n0\r\n\r\n") == (len(answer) > 3000000), len(answer)


def stalled_clients_give_way_at_the_limit_of_calls(running):
    ip("link set lo up")
    service = running.service("paced_service", ["--service.limits.calls=1", "--service.limits.wait=0s"])

    def gets(status):
        with send_request(service.ports["http"], "/export/1") as wire:
            return status in wire.recv(20)
    with send_request(service.ports["http"], "/export/100000") as stalled:
        check(b" 200 " in stalled.recv(20) and gets(b" 429 "), "a stalled client has the only call")
        wait_for("another client is served", lambda: gets(b" 200 "), 120, 1)


def a_client_may_half_close_if_fuse_allows_it(running):
    site = Site(running, fuse_flags=["--fuse.haproxy.allow_half_close"])
    for way in (site.direct, *site.fuse[:2]):
        with socket.create_connection((HERE, way.port), 60) as wire:
            wire.sendall(f"POST {WORK} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"
                         'Content-Length: 10\r\n\r\n{"ms":200}'.encode())
            wire.shutdown(socket.SHUT_WR)
            check(b"HTTP/1.1 200 " in wire.makefile("rb").read(), f"{way.name}: it gets its answer")


def probes_pass_at_the_limit_of_connections(running):
    ip("link set lo up")
    service = running.service("paced_service", ["--service.limits.connections=2"])
    port, held = service.ports["http"], []

    def gets(path, status):
        with send_request(port, path) as wire:
            return status in wire.recv(20)

    def hold():
        wire = send_request(port, "/events")
        held.extend([wire] * (b" 200 " in wire.recv(20)))
        return len(held) == 2
    wait_for("two streams", hold)
    wait_for("that streams leave room for others", lambda: gets("/version", b" 200 "))
    wait_for("that a third is refused", lambda: gets("/events", b" 503 "))

    def hold_idle():
        wire = send_request(port, "/version")
        held.extend([wire] * (b" 200 " in wire.recv(20)))
        return len(held) == 4
    wait_for("two idle connections", hold_idle)
    wait_for("probes", lambda: gets("/livez", b" 200 ") and gets("/readyz", b" 200 "))
    wait_for("a refusal that /readyz reports", lambda: gets("/version", b" 503 ") and
             "service.limits.connections" in str(admin_page(service, "/readyz").get("problems")))

    def is_healthy():
        health = Caller(running, f"127.0.0.1:{port}").channel.unary_unary("/grpc.health.v1.Health/Check")
        return status_of(lambda: health(b"", timeout=30))[0] == "OK"
    for _ in range(3):
        wait_for("a health check on a further channel", is_healthy, every=0.5)


def visitors_leave_nothing_behind(running):
    """Most leave a quiet stream. Some leave a download, for which a thread waits."""
    site = Site(running, ["--service.network.threads=1", "--service.workers=2", "--service.workers_max=2"])
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE

    def count(folder):
        return sum(len(os.listdir(f"/proc/{service.server.pid}/{folder}")) for service in site.services)

    def visit(paths):
        clients = [send_request(way.port, path, HERE, tls if way.scheme == "https" else None)
                   for way in site.ways for path in paths]
        callers = [Caller(running, f"{HERE}:{way.grpc_port}") for way in with_grpc(site.ways) for _ in paths]
        streams = [caller.channel.unary_stream(WATCH)(b"") for caller in callers]
        site.await_calls(len(clients) + len(streams), "the visitors have come")
        for client in clients + callers:
            client.close()
        site.await_calls(0, "the visitors have left")
        return len(clients) + len(streams)
    for way in (site.direct, site.direct_tls):  # starts the thread of HTTP/2
        site.curl(way, "/livez", way.versions[1]).wait()
    threads, files, visitors = count("task"), count("fd"), 0
    while visitors < (10000 if ALL else 300):
        visitors += visit(["/events"] * 10)
        downloads = [send_request(way.port, "/export/100000", HERE) for way in (site.direct, *site.fuse[:2])]
        wait_for("threads that wait", lambda: count("task") >= threads + len(downloads), 120)
        for wire in downloads:
            wire.close()
    site.await_calls(0, "all have left")
    wait_for(f"{threads} threads and {files} descriptors",
             lambda: count("task") <= threads and count("fd") <= files, 120, 0.1)
    check(True, f"after {visitors} visitors: {count('task')} of {threads} threads, "
                f"{count('fd')} of {files} descriptors")


hosts.enter_for_each_case()
main(clients_that_leave_free_their_calls, clients_that_vanish_free_their_calls, slow_clients_keep_their_calls,
     stalled_clients_are_cut_off_and_logged, broken_answers_do_not_look_complete,
     nor_one_that_had_no_thread_to_wait, a_client_may_half_close_if_fuse_allows_it,
     fuse_warns_of_answers_whose_end_is_not_marked,
     stalled_clients_give_way_at_the_limit_of_calls, probes_pass_at_the_limit_of_connections,
     visitors_leave_nothing_behind, *[downloads_do_not_stall_between_the_passes_of_fuse] * ALL)
