#!/usr/bin/python3
"""A disk, a name server or a reader of the log that fails without dying: the service goes on or says
what is wrong. And what the first start says about mistakes of the operator."""
import http.server
import json
import os
import select
import shutil
import socket
import subprocess
import sys
import threading
import time
from pathlib import Path

import lib  # noqa: F401
from certificates import Authority, Files, place
from draco import Hub, put
from e2e import check, client, dctl, dctl_ok, main, processes, release_only, run, status_of, wait_for

AILMENTS = f"{os.environ['DRAFT_BUILD']}/tests/e2e/ailments/libailments.so"
QUICK = "--service.stall_timeout=500ms"


def ailing(service, **more):
    service.env = {"LD_PRELOAD": AILMENTS, "AILING": service.data, **more}
    return service


def ailment(service, name):
    return Path(f"{service.data}.{name}")


def readyz(service):
    status, _, body = processes.http(f"http://127.0.0.1:{service.ports['admin']}/readyz")
    return status, json.loads(body or "{}")


def problem(service, name, status):
    """The cause that /readyz gives, once it does so with this status."""
    def said():
        code, page = readyz(service)
        return code == status and page.get("problems", {}).get(name)
    return wait_for(f"the problem '{name}' in /readyz of {service.name}", said, every=0.1)


def hanging_write(service, *words):
    """The problem that it causes. A slow dctl gives up before it has sent the write."""
    ailment(service, "disk").touch()
    wait_for("a write that hangs", lambda: dctl(service.address, *words, "--timeout", "1s").code != 0
             and "journal" in readyz(service)[1].get("problems", {}))
    return problem(service, "journal", 503)


def state(service, name):
    return service.metric(f'chassis_check_state{{check="{name}"}}', "admin")


def well(service):
    wait_for(f"a well {service.name}", lambda: readyz(service)[1].get("status") == "ready", every=0.1)


class Manager:
    """The other end of NOTIFY_SOCKET."""

    def __init__(self, running):
        self.address = f"@draft-unwell-{os.getpid()}"
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind("\0" + self.address[1:])
        running.add(self)

    def hears(self, wanted, seconds=30.0):
        end = time.monotonic() + seconds
        while select.select([self.socket], [], [], max(0, end - time.monotonic()))[0]:
            if wanted in self.socket.recv(4096).decode():
                return True
        return False

    def forget(self):
        while select.select([self.socket], [], [], 0)[0]:
            self.socket.recv(4096)

    def remove(self):
        self.socket.close()


def led_by_first(cluster):
    first = cluster.nodes[0]
    wait_for("the first node as leader", lambda: cluster.leader() is first
             or dctl(first.address, "cluster", "transfer", first.name) is None, every=0.2)
    return first


@release_only("it preloads a library")
def a_leader_whose_disk_hangs_hands_over(running):
    cluster = running.add(processes.Cluster(3, ["--service.stall_timeout=1h"], start=False))
    ailing(cluster.nodes[0]).flags[-1] = "--service.stall_timeout=1s"
    cluster.start()
    sick, other = led_by_first(cluster), cluster.nodes[1]
    ailment(sick, "disk").touch()
    with client(other.address) as c:
        for n in range(3):
            wait_for("a write", lambda: status_of(lambda: c.set(f"k{n}", "v"))[0] == "OK", 60)
    check("does not answer" in problem(sick, "journal", 503), "writes go on, and it is not ready")
    wait_for("the handover in the log", lambda: "handing over leadership" in sick.output())
    table = wait_for("the cause in dctl cluster status", lambda: "a: journal: the disk" in (
        said := dctl_ok(other.address, "cluster", "status").out) and said, every=0.1)
    check("not ready" in table, table)
    with client(sick.address) as c:
        check(status_of(lambda: c.set("k", "v"))[0] == "UNAVAILABLE", "it sends its callers away")
    ailment(sick, "disk").unlink()
    well(sick)
    wait_for("equal applied indexes", cluster.level, every=0.2)


@release_only("it preloads a library")
def the_watchdog_is_not_fed_while_the_disk_hangs(running):
    manager = Manager(running)
    node = running.add(processes.service("blueprint", [QUICK]))
    ailing(node, NOTIFY_SOCKET=manager.address, WATCHDOG_USEC="400000").start()
    check(manager.hears("READY=1") and manager.hears("WATCHDOG=1"), "it is fed at first")
    why = hanging_write(node, "kv", "set", "k", "v")
    check(manager.hears("STATUS=not ready"), why)
    manager.forget()  # a slow sync may have made it not ready before, and beats have followed
    check(not manager.hears("WATCHDOG=1", 1) and state(node, "journal") == 3, "then it is not")
    processes.expect_crash("closing does not end")
    check(node.stop() == 1 and "as when the disk hangs" in node.output(), "SIGTERM ends it without the disk")


@release_only("it preloads a library")
def catalyst_is_not_ready_while_its_disk_hangs(running):
    manager = Manager(running)
    node = running.add(processes.service("catalyst", [QUICK]))
    ailing(node, NOTIFY_SOCKET=manager.address, WATCHDOG_USEC="400000").start()
    check(manager.hears("READY=1"), "it is ready at first")
    why = hanging_write(node, "streams", "create", "s")
    check(manager.hears("STATUS=not ready"), why)
    ailment(node, "disk").unlink()
    check(manager.hears("STATUS=ready") and manager.hears("WATCHDOG=1"), "it recovers with the disk")


@release_only("it preloads a library")
def a_loop_that_hangs_is_not_ready(running):
    cluster = running.add(processes.Cluster(3, ["--service.stall_timeout=1h"], start=False))
    sick = ailing(cluster.nodes[2])
    cluster.start()
    first = led_by_first(cluster)
    wait_for("equal applied indexes", cluster.level, every=0.2)
    ailment(sick, "disk").touch()
    dctl(first.address, "cluster", "transfer", "b")  # the loop must sync the new term
    try:
        check(problem(sick, "loop", 503), "/readyz names the loop")
    finally:
        ailment(sick, "disk").unlink()
    well(sick)


@release_only("it preloads a library")
def handlers_that_block_for_ever_are_named(running):
    service = running.service("traced_service", ["--service.workers=1", "--service.workers_max=1"])

    def named():
        status_of(lambda: us.speak("wait 1000000", seconds=0.5))
        return state(service, "workers") == 1
    with client(service.address) as us:
        wait_for("the check", named, 60)
    check("none of 1 workers" in problem(service, "workers", 200), "/readyz has the cause")
    service.kill()  # its stop would wait for the handler


def sigterm_ends_a_process_whose_loop_hangs(running):
    flags = ["--service.stall_timeout=1h", "--service.drain_grace=0s"]
    cluster = running.add(processes.Cluster(3, flags, start=False))
    sick = ailing(cluster.nodes[2])
    cluster.start()
    first = led_by_first(cluster)
    wait_for("equal applied indexes", cluster.level, every=0.2)
    ailment(sick, "disk").touch()
    dctl(first.address, "cluster", "transfer", "b")
    problem(sick, "loop", 503)
    processes.expect_crash("the loop hangs")
    check(sick.stop() == 1 and "the loop hangs" in sick.output(), "it ends and says why")


@release_only("it preloads a library")
def sigterm_ends_a_process_whose_disk_hangs_unnoticed(running):
    node = ailing(running.add(processes.service("blueprint", [QUICK]))).start()
    with client(node.address) as c:
        c.set("k", "v")
    ailment(node, "disk").touch()
    processes.expect_crash("ending without it")
    check(node.server.stop(seconds=45) == 1 and "ending without it" in node.output(), "it ends and says why")


@release_only("it preloads a library")
def sigterm_ends_a_start_that_hangs(running):
    node = ailing(running.add(processes.service("blueprint")))
    ailment(node, "disk").touch()
    node.spawn()
    wait_for("the data directory", Path(node.data).exists)
    processes.expect_crash("the start does not end")
    check(node.server.stop(seconds=60) == 1 and "the start does not end" in node.output(),
          "it ends and says why")


@release_only("it preloads a library")
def an_upload_that_hangs_is_named(running):
    node = ailing(running.add(processes.service("draco", ["--service.stall_timeout=200ms"]))).start()
    hub = Hub(node)
    execution = hub.create(hub.publish("work", {"objectProvider": "file/v1"}, inputObjects=[{"name": "in"}]))
    ailment(node, "disk").touch()
    upload = threading.Thread(target=put, args=[execution["inputObjects"]["in"]["toUpload"]])
    upload.start()
    try:
        why = wait_for("the check", lambda: readyz(node)[1].get("problems", {}).get("objects"), every=0.1)
        check("does not answer" in why, why)
    finally:
        ailment(node, "disk").unlink()
        upload.join()
    well(node)


@release_only("it preloads a library")
def a_route_that_waits_for_the_disk_is_named(running):
    fuse = ailing(running.add(processes.service("fuse", [
        f"--service.entrypoint={running.cluster(1).endpoint}",
        f"--fuse.listener.port={processes.free_port()}",
        "--fuse.haproxy.enabled=true", "--fuse.haproxy.stop=true"]))).start()
    ailment(fuse, "disk").touch()
    try:
        dctl_ok(fuse.address, "routes", "add", "a", "--prefix", "/a/", "--service", "shop")
        check("waits for the disk" in problem(fuse, "haproxy", 200), "Fuse is degraded")
    finally:
        ailment(fuse, "disk").unlink()
    well(fuse)


def a_full_disk_is_named(running):
    for program, flag in (("blueprint", "--raft.reserve"), ("draco", "--raft.reserve"),
                          ("drasi", "--raft.reserve"), ("catalyst", "--catalyst.journal.reserve-bytes")):
        node = running.add(processes.service(program))
        if program == "catalyst":  # its first start must write
            node.start().stop()
        node.flags.append(f"{flag}=1024GiB")
        node.start()
        check("nearly full" in problem(node, "disk_space", 200) and readyz(node)[1]["status"] == "degraded",
              f"{program} is degraded")
        free, reserve = (node.metric(f"chassis_disk_{name}_bytes", "admin") for name in ("free", "reserve"))
        check(0 < free < reserve and state(node, "disk_space") == 1, "the metrics say so")
        wait_for("the check in the log", lambda: "a check fails" in node.output())
        if program != "catalyst":
            row = dctl_ok(node.address, "cluster", "status", "-o", "json").json()["nodes"][0]
            check(row["health"] == "degraded" and "raft.reserve" in row["problems"], "so does dctl")
        node.stop()


@release_only("it preloads a library")
def an_expired_certificate_is_named(running):
    node = running.add(processes.service("echo"))
    node.flags += Files(node.directory, "echo", Authority(node.directory), "echo").flags()
    ailing(node).spawn().listening()
    ca = f"{node.directory}/echo-ca.pem"

    def page():
        url = f"https://127.0.0.1:{node.ports['http']}/readyz"
        return run(["curl", "-s", "--noproxy", "*", "--cacert", ca, url]).out
    wait_for("readiness", lambda: '"status":"ready"' in page(), every=0.1)
    ailment(node, "later").touch()
    wait_for("the check", lambda: '"certificate":"the certificate has expired' in page(), every=0.1)
    check('"status":"not ready"' in page(), "it is not ready")


@release_only("it preloads a library")
def a_service_starts_with_a_certificate_out_of_date(running):
    def spawn(files, **env):
        node = running.add(processes.service("echo", files.flags()))
        node.env = env
        return node.spawn().listening()
    directory = running.directory("tls")
    authority = Authority(directory)
    files, good = Files(directory, "echo", authority, "echo"), authority.client("me")
    early = spawn(files, FAKETIME="-20000d", FAKETIME_DONT_FAKE_MONOTONIC="1", NO_FAKE_STAT="1",
                  FAKETIME_FORCE_MONOTONIC_FIX="0", LD_PRELOAD="/usr/$LIB/faketime/libfaketimeMT.so.1")
    check("not valid yet" in problem(early, "certificate", 200), "a clock that is not set degrades it")
    early.stop()

    for path, live in zip(authority.issue("old", "IP:127.0.0.1", days=0), (files.certificate, files.key)):
        place(path, live)
    late = spawn(files)
    check("has expired" in problem(late, "certificate", 200), "so does an expired certificate")
    ask = (late.address, "call", "--list")
    check(dctl(*ask, "--timeout", "1s", *good).code != 0, "which callers refuse")
    check("live.pem' expired" in dctl(*ask, *files.client()).err, "dctl names its own")
    files.use(authority, "echo")
    wait_for("the new files", lambda: readyz(late)[1]["status"] == "ready", every=0.1)
    dctl_ok(*ask, *good)


def a_stalled_reader_of_the_log_costs_records(running):
    for reader, writer in (os.pipe(), (s.detach() for s in socket.socketpair())):
        node = running.add(processes.service("echo", ["--service.logging.level=trace"]))
        node.server = processes.Server(["true"])
        node.server.process.wait()
        node.server.process = subprocess.Popen(node.argv(), cwd=node.directory, stderr=writer)
        try:
            node.listening().wait_ready()
            with client(node.address) as c:
                wait_for("dropped records", lambda: all(c.speak("hello") for _ in range(100))
                         and node.metric("chassis_log_dropped_records_total"), every=0)
            check(problem(node, "log", 200) and os.get_blocking(writer), "it answers; writes still block")
            check(node.stop() == 0, "SIGTERM ends it")
        finally:
            os.close(reader)
            os.close(writer)


@release_only("it preloads a library")
def a_log_file_on_a_sick_disk_holds_nothing_up(running):
    node = running.add(processes.service("blueprint", ["--service.logging.modules=rpc=debug"]))
    ailing(node).start()
    with client(node.address) as c:
        for name, words in (("stalls", "does not answer"), ("full", "No space")):
            before = node.output().count("KeyValueService/Set")
            ailment(node, name).touch()
            for n in range(10):
                c.set(f"k{n}", "v")
            check(words in problem(node, "log", 200), f"{name}: it answers, and names the cause")
            ailment(node, name).unlink()
            well(node)
            wait_for("the records that waited",
                     lambda: node.output().count("KeyValueService/Set") >= before + 10)
    ailment(node, "stalls").touch()
    check(node.stop() == 0, "SIGTERM ends it without the log")


@release_only("it preloads a library")
def a_name_that_fails_for_now_is_no_mistake(running):
    flags = ["--service.network.bind_address=again.test", "--service.network.plaintext=true"]
    node = ailing(running.add(processes.service("echo", flags)))
    done = run(node.argv(), env=node.env, cwd=node.directory)
    check(done.code == 1 and "again.test" in done.err, f"exit code {done.code}")


@release_only("it preloads a library")
def a_long_start_asks_for_more_time(running):
    manager = Manager(running)
    node = ailing(running.add(processes.service("blueprint")), NOTIFY_SOCKET=manager.address)
    ailment(node, "busy").touch()
    node.spawn()
    try:
        check(manager.hears("EXTEND_TIMEOUT_USEC="), "while it works")
    finally:
        ailment(node, "busy").unlink()
    check(manager.hears("READY=1"), "and then it is ready")


class Webhook(http.server.ThreadingHTTPServer):
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            self.server.paths.append(self.path)
            self.send_response(204)
            self.end_headers()

        def log_message(self, *arguments):
            pass

    def __init__(self):
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.paths = []
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def remove(self):
        self.shutdown()
        self.server_close()


@release_only("it preloads a library")
def a_slow_lookup_succeeds_and_a_silent_one_holds_nobody_up(running):
    hook = running.add(Webhook())
    hosts = "--catalyst.push.unvalidated-hosts=slow.test,silent.test"
    node = running.add(processes.service("catalyst", [hosts]))
    ailing(node, no_proxy="*").start()
    for name, limit in (("silent", "1s"), ("slow", "30s")):
        dctl_ok(node.address, "streams", "create", name)
        dctl_ok(node.address, "groups", "create", f"{name}/hook", "--deliveries", "1",
                "--push-timeout", limit, "--push", f"http://{name}.test:{hook.server_port}/{name}")
        dctl_ok(node.address, "events", "produce", "-s", name, "-t", "t", "1")
    wait_for("the silent lookup", ailment(node, "lookup").exists)
    check(wait_for("the post", lambda: hook.paths, every=0.1) == ["/slow"], "the slow name gets its event")
    check(node.stop() == 0, "and Catalyst ends without waiting for the silent one")


def root_restores_for_the_owner_of_the_directory(running):
    if os.geteuid() != 0:
        print("skipped: needs root, to give a folder away")
        sys.exit(77)
    source = running.cluster(1)
    dctl_ok(source.endpoint, "kv", "set", "k", "v")
    dctl_ok(source.endpoint, "cluster", "backup", f"{source.directory}/backup")
    node = running.add(processes.service("blueprint"))
    os.mkdir(node.data, 0o700)
    os.chown(node.data, 65534, 65534)
    check(run([*node.argv(), "--restore", f"{source.directory}/backup"]).code == 0, "root restores")
    owners = {(p.stat().st_uid, p.stat().st_gid) for p in Path(node.data).rglob("*")}
    check(owners == {(65534, 65534)}, f"all files are the owner's: {owners}")
    os.chown(f"{node.data}/consensus", 0, 0)
    shutil.copy(node.argv()[0], node.data)
    done = subprocess.run(["./blueprint", "--service.data_directory=."], cwd=node.data,
                          user=65534, group=65534, capture_output=True, text=True, timeout=60, check=False)
    check("another user" in done.stderr and "another process" not in done.stderr, done.stderr.strip()[-200:])


def check_config_checks_the_members(running):
    for members, words in (([f"n{i}@127.0.0.1:{2000 + i}" for i in range(10)], "1 to 9 members"),
                           (["n0@127.0.0.1:2000", "n0@127.0.0.1:2001"], "share a name")):
        done = run([f"{processes.BIN}/blueprint", "--check-config", "--raft.node-id=n0",
                    f"--raft.members={','.join(members)}"], cwd=running.directory("check"))
        check(done.code == 2 and words in done.err, done.err.strip())


@release_only("sanitizers need more address space")
def too_little_address_space_names_the_key_and_keeps_the_store(running):
    node = running.service("blueprint")
    node.stop()
    done = run(["prlimit", f"--as={8 << 30}", *node.argv()], cwd=node.directory)
    check(done.code == 1 and "raft.store_size" in done.err and "dropped" not in done.err,
          done.err.strip()[-300:])


main(handlers_that_block_for_ever_are_named,
     a_leader_whose_disk_hangs_hands_over, the_watchdog_is_not_fed_while_the_disk_hangs,
     catalyst_is_not_ready_while_its_disk_hangs,
     a_loop_that_hangs_is_not_ready, a_full_disk_is_named, an_expired_certificate_is_named,
     a_service_starts_with_a_certificate_out_of_date,
     a_stalled_reader_of_the_log_costs_records, a_name_that_fails_for_now_is_no_mistake,
     a_log_file_on_a_sick_disk_holds_nothing_up, sigterm_ends_a_process_whose_loop_hangs,
     sigterm_ends_a_process_whose_disk_hangs_unnoticed,
     sigterm_ends_a_start_that_hangs, an_upload_that_hangs_is_named, a_route_that_waits_for_the_disk_is_named,
     a_long_start_asks_for_more_time, a_slow_lookup_succeeds_and_a_silent_one_holds_nobody_up,
     root_restores_for_the_owner_of_the_directory, check_config_checks_the_members,
     too_little_address_space_names_the_key_and_keeps_the_store)
