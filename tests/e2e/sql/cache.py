#!/usr/bin/python3
"""<chassis/cache.h> against Debian's Redis, through traced_service.c."""
import contextlib
import os
import signal
import socket
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import lib  # noqa: F401
from cable import Cable
from certificates import Authority
from e2e import check, client, main, processes, refused, release_only, run, status_of, wait_for
from redis_server import Redis

PATIENT = "--caches.main.timeout=20s"


def says(service, steps, **options):
    with client(service.address) as us:
        return us.speak(steps, **{"seconds": 60, **options})


def readyz(service):
    status, _, body = processes.http(service.url("/readyz"))
    return status, body.decode()


def maps(service):
    return Path(f"/proc/{service.server.pid}/maps").read_text(encoding="utf-8")


def values_and_commands(running):
    redis = Redis(running)
    local = running.service("traced_service")
    one, two = (running.service("traced_service",
                                [f"--caches.main.url=redis://{host}:{redis.port}/3", PATIENT])
                for host in ("127.0.0.1", "localhost"))
    check("hiredis" in maps(one) and "hiredis" not in maps(local), "only a URL loads the plugin")
    for a, b in ((local, local), (one, two)):
        check(says(a, "get k 1") + says(b, "get k 2") == "11", "a loaded value is kept")
        says(a, "set k 3")
        check(says(b, "get k 4") == "3", "set replaces it")
        says(a, "delete k;delete k")
        refused(lambda: says(b, "peek k"), "NOT_FOUND", "main", "delete removes it")
        check(says(a, "set empty ;get empty 5") == "", "an empty value is a value")
        check(says(a, "set a\r\nFLUSHALL\r\n \"'%s;peek a\r\nFLUSHALL\r\n") == "\"'%s",
              "keys and values stay text")
        says(a, "set short 1 50")
        wait_for("the end of its time", lambda: status_of(lambda: says(b, "peek short"))[0] == "NOT_FOUND")
        check(says(a, f"set big {'x' * 1000000};peek big") == "x" * 1000000, "a megabyte")
        refused(lambda: says(a, f"peek {'k' * 4097}"), "INVALID_ARGUMENT", "4096", "a long key")
    says(one, "get t 1")
    check(0 < int(redis.cli("-n", "3", "PTTL", "main:t")) <= 600000,
          "the key has the name of the cache, and expires")
    check(redis.cli("-n", "3", "KEYS", "draft-lease:*") == "", "no lease is left")
    check(says(one, "redis INCR n;redis MGET n none;redis PING") == "1[1,nil]PONG",
          "commands and their replies")
    check(says(one, "tell SET told 7;redis GET told") == "7", "a reply that is ignored needs no arena")
    refused(lambda: says(one, "redis LPUSH n 1"), "FAILED_PRECONDITION", "WRONGTYPE", "an error of Redis")
    refused(lambda: says(one, "redis multi"), "INVALID_ARGUMENT", "EVAL", "a command with a state")
    refused(lambda: says(local, "redis PING"), "FAILED_PRECONDITION", "caches.main.url",
            "a command without Redis")
    check(one.metric('chassis_cache_errors_total{name="main"}') == 0, "none of this was a problem")


def loads_across_processes(running):
    redis = Redis(running)
    flags = [redis.url, PATIENT, "--service.workers=16", "--service.limits.wait=0"]
    one, two = (running.service("traced_service", flags) for _ in range(2))
    with ThreadPoolExecutor(12) as pool:
        gate = Path(redis.directory, "gate")
        readers = [pool.submit(says, one, f"get many {i} {gate}") for i in range(12)]
        wait_for("all readers", lambda: one.metric("draft_rpc_server_in_flight") == 12)
        gate.touch()
        check(len({r.result() for r in readers}) == 1 and says(one, "loads") == "1",
              "twelve readers cause one load")

        for n, (key, again) in enumerate((("quiet", False), ("asked", True)), 2):
            gate = Path(redis.directory, key)
            slow = pool.submit(says, one, f"get {key} old {gate}")
            wait_for("the load", lambda: says(one, "loads") == str(n))
            says(two, f"delete {key}")
            if again:
                check(says(one, f"get {key} new") == "new",
                      "a get after another process's delete shares no older load")
            gate.touch()
            slow.result()
            check(says(two, f"get {key} new") == "new", "the older load is not stored")


def redis_down_and_silent(running):
    redis = Redis(running)
    redis.remove()
    service = running.service("traced_service", [redis.url, "--caches.main.timeout=3s"])
    wait_for("the cause", lambda: "Connection refused" in readyz(service)[1])
    check(readyz(service)[0] == 200 and says(service, "get k 1;get k 2") == "12",
          "without Redis it is ready, and loads")
    check(service.metric('chassis_cache_errors_total{name="main"}') >= 2
          and wait_for("the log", lambda: "Redis fails" in service.output()),
          "a metric and the log say so")
    refused(lambda: says(service, "redis INCR n"), "UNAVAILABLE", "refused", "a command fails")
    redis.start()
    wait_for("its return", lambda: says(service, "get k 3;get k 4") in ("33", "44"))
    wait_for("the end of the complaint", lambda: "Redis fails" not in readyz(service)[1])

    says(service, "set price old")
    redis.server.freeze()
    check(says(service, "get other loaded") == "loaded", "a silent Redis means loading")
    check(says(service, "get other 1;" * 100) == "1" * 100,
          "further gets do not wait for it, or this would time out")
    refused(lambda: says(service, "delete price"), "UNAVAILABLE", "in time", "a delete says that it failed")
    redis.server.process.send_signal(signal.SIGCONT)
    seen = set()
    wait_for("its return",
             lambda: seen.add(says(service, "get price new")) or redis.cli("GET", "main:price") == "new")
    check(seen == {"new"}, "the delete is made up for before anything is read")

    errors = service.metric('chassis_cache_errors_total{name="main"}')
    redis.cli("CLIENT", "KILL", "TYPE", "normal")
    check(says(service, "peek price") == "new"
          and service.metric('chassis_cache_errors_total{name="main"}') == errors,
          "a connection that Redis closed while it was idle is no failure")
    redis.cli("CONFIG", "SET", "maxmemory", "1")
    check(says(service, "get full 1") == "1" and "OOM" in wait_for("the cause", lambda: (
        text := readyz(service)[1]) and "OOM" in text and text), "a full Redis means loading")
    refused(lambda: says(service, "set price newer"), "UNAVAILABLE", "OOM", "a set keeps to maxmemory")
    check(redis.cli("EXISTS", "main:price") == "0", "and leaves no stale value")


def a_fail_over_closes_the_connections_to_the_old_primary(running):
    old, new = Redis(running), Redis(running)
    address = running.add(Cable(old.port))
    service = running.service("traced_service",
                              [f"--caches.main.url=redis://127.0.0.1:{address.port}", PATIENT])
    says(service, "set k 1")
    address.target = new.port
    old.cli("REPLICAOF", "127.0.0.1", str(new.port))
    refused(lambda: says(service, "set k 2"), "UNAVAILABLE", "READONLY", "the old primary refuses one write")
    says(service, "set k 3")
    check(new.cli("GET", "main:k") == "3", "the next one reaches the new primary")


def a_short_deadline_is_no_failure_of_redis(running):
    redis = Redis(running)
    patient = running.service("traced_service", [redis.url, PATIENT])
    says(patient, "set k 1")
    status_of(lambda: says(patient, "redis BLPOP none 0", seconds=3))
    wait_for("its end", lambda: patient.metric('chassis_cache_errors_total{name="main"}') == 1)
    check(says(patient, "get k 2") == "1" and "Redis fails" not in patient.output(),
          "other calls still use Redis")

    service = running.service("traced_service", [redis.url, "--caches.main.timeout=1s"])
    wait_for("a connection", lambda: says(service, "get k 2") == "1")
    before = service.output().count("Redis fails")
    redis.server.freeze()
    wait_for("a silence of the whole timeout, seen by hasty calls alone",
             lambda: status_of(lambda: says(service, "get k 2", seconds=0.5))
             and service.output().count("Redis fails") > before)


def passwords_and_tls(running):
    directory = running.directory("secrets")
    ours, other = Authority(directory), Authority(directory, "other")
    certificate, key = ours.issue("localhost")
    redis = Redis(running, "--requirepass", "s3cr@t", "--user", "ann", "on", ">h1dden", "~*", "+@all",
                  "--tls-cert-file", certificate, "--tls-key-file", key, "--tls-auth-clients", "no", tls=True)
    Path(directory, "redis").write_text("s3cr@t\n", encoding="ascii")
    Path(directory, "redis").chmod(0o600)
    trust, at = f"--caches.main.ca={ours.ca}", f"localhost:{redis.port}"
    for url, flags, problem in (
            (f"rediss://:s3cr%40t@{at}", [trust], None),
            (f"rediss://ann@x:h1dden@{at}", [trust], "WRONGPASS"),
            (f"rediss://ann@{at}", [trust, "--caches.main.password=h1dden"], None),
            (f"rediss://s3cr%40t@{at}", [trust], None),
            (f"rediss://ann:@{at}", [trust, "--caches.main.password=h1dden"], None),
            (f"rediss://{at}",
             [trust, "--caches.main.password_secret=redis", f"--secrets.a.url=file://{directory}"], None),
            (f"rediss://{at}", [trust], "NOAUTH"),
            (f"rediss://:s3cr%40t@{at}", [f"--caches.main.ca={other.ca}"], "its certificate"),
            (f"rediss://:s3cr%40t@127.0.0.1:{redis.port}", [trust], "mismatch")):
        service = running.service("traced_service", [f"--caches.main.url={url}", PATIENT, *flags])
        if problem:
            wait_for(problem, lambda: problem in readyz(service)[1])
        check(says(service, "get k 1;get k 2") == ("12" if problem else "11"), f"{url}: {problem or 'works'}")
        shown = processes.http(f"http://127.0.0.1:{service.ports['admin']}/config")[2].decode()
        shown += readyz(service)[1] + service.output()
        check("s3cr" not in shown and "h1dden" not in shown, "no password is shown")
        service.stop()


def bad_settings_and_a_wrong_server(running):
    for flag, words in (("url=memcached://a", "redis://host"), ("url=redis://:s3cret@/0", "one host"),
                        ("url=redis://a/b", "number of a database"), ("memory=much", "caches.main.memory"),
                        ("timeout=0", "caches.main.timeout")):
        service = running.add(processes.service("traced_service", [f"--caches.main.{flag}"])).spawn()
        wait_for("its end", lambda: not service.alive())
        check(words in service.output() and "s3cret" not in service.output(), f"{flag} refuses the start")
        check(run([*service.argv(), "--check-config"]).code == 2, "and --check-config")

    def serve(listener, answer):
        with contextlib.suppress(OSError):
            while True:
                with listener.accept()[0] as connection:
                    connection.recv(1000)
                    connection.sendall(answer)

    for scheme, answer in (("redis", b"HTTP/1.1 400 Bad Request\r\n\r\n"), ("redis", b"$5\r\nab"),
                           ("redis", b"$1\r\na\r\n$1\r\nb\r\n"), ("redis", b"*1\r\n" * 100),
                           ("rediss", b"-ERR unknown command\r\n")):
        with socket.create_server(("127.0.0.1", 0)) as listener:
            threading.Thread(target=serve, args=(listener, answer), daemon=True).start()
            service = running.service("traced_service", [
                f"--caches.main.url={scheme}://127.0.0.1:{listener.getsockname()[1]}", PATIENT])
            check(says(service, "get k 1") == "1", f"the answer {answer[:16]}")
            wait_for("the log", lambda: "Redis fails" in service.output())
            if scheme == "rediss":
                wait_for("the cause", lambda: "TLS: " in readyz(service)[1])
            service.stop()
            listener.shutdown(socket.SHUT_RDWR)


@release_only("it preloads a library")
def a_name_server_that_fails_or_is_silent(running):
    for host, words in (("again.test", "its name: "), ("silent.test", "its name is not resolved in time")):
        service = running.add(processes.service("traced_service", [f"--caches.main.url=redis://{host}",
                                                                   "--caches.main.timeout=2s"]))
        service.env = {"LD_PRELOAD": f"{os.environ['DRAFT_BUILD']}/tests/e2e/ailments/libailments.so",
                       "AILING": service.data}
        check(says(service.start(), "get k 1") == "1", f"{host}: the value is loaded")
        wait_for(words, lambda: words in service.output())
        check(service.stop() == 0, "no lookup holds up the end")


main(values_and_commands, loads_across_processes, redis_down_and_silent,
     a_fail_over_closes_the_connections_to_the_old_primary,
     a_short_deadline_is_no_failure_of_redis, passwords_and_tls, bad_settings_and_a_wrong_server,
     a_name_server_that_fails_or_is_silent)
