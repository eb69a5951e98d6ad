#!/usr/bin/python3
"""dctl status, dctl top and ProcessService against real processes. tests/unit/survey has the rules."""
import fcntl
import json
import os
import pty
import re
import select
import signal
import socket
import struct
import subprocess
import termios
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import lib  # noqa: F401
from certificates import Authority, Files
from e2e import (check, client, dctl, dctl_ok, grpc, main, net_pb, processes, sd_pb, status_of,
                 wait_for)
from registered import Registered, finalize, stop_in_order
from routing import add_route

PROCESS = "draft.process.v1.ProcessService"
OFTEN = "--service.report_interval=200ms"
NO_SHEDDING = "--service.limits.wait=0"
OF_THE_CHASSIS = [sd_pb.Metadata(key="draft.rpc_services", value="")]


def ids(endpoint, *words):
    """The exit code and the findings; an error begins with "!"."""
    done = dctl(endpoint, "status", "-o", "json", "--timeout=30s", "--ignore=disk-full", *words)
    found = {"!" * (f["severity"] == "error") + f["id"] for f in done.json()["findings"]}
    return done.code, found


def finds(text, endpoint, wanted, *words):
    code = int(any(finding.startswith("!") for finding in wanted))
    seen = []
    try:
        wait_for(text, lambda: seen.append(ids(endpoint, *words)) or seen[-1] == (code, set(wanted)), 60, 0.2)
    finally:
        print(f"       {seen[-1:]}")
    check(True, text)


def prints(text, endpoint, pattern, *words):
    """A process that stalls is a finding for a while, so one run proves nothing."""
    def printed():
        done = dctl(endpoint, "status", "--timeout=30s", "--ignore=disk-full", *words)
        return done.code == 0 and re.search(pattern, done.out)
    check(wait_for(text, printed, 60, 0.2), text)


def pid_of(cluster, service):
    with client(cluster.living()[0].address) as c:
        return wait_for("its registration", lambda: next(
            (p.pid for p in c.processes(all="all").values()
             if p.ip_address == service.address and not p.HasField("left_time")), None))


def call(service, method, request=None, **headers):
    _, _, body = processes.http(service.url(f"/{PROCESS}/{method}"), json.dumps(request or {}).encode(),
                                {"content-type": "application/json", **headers}, seconds=60)
    return json.loads(body)


def an_orderly_stop_is_no_finding(running):
    cluster = running.cluster(1)
    slow, other = (running.member("traced_service", cluster, [OFTEN, "--service.name=shop", *more], name=name)
                   for name, more in (("slow", ["--service.drain_delay=10m"]), ("other", [])))
    pid_of(cluster, slow)
    pid_of(cluster, other)
    slow.server.process.terminate()
    wait_for("503 of /readyz", lambda: processes.http(slow.url("/readyz"))[0] == 503)
    finds("an instance drains", cluster.endpoint, [])

    with socket.create_server(("127.0.0.1", 0)) as port, client(cluster.living()[0].address) as c, \
            ThreadPoolExecutor() as pool:
        port.settimeout(60)
        address = f"127.0.0.1:{port.getsockname()[1]}"
        leaving = Registered(c, "shop", address, metadata=OF_THE_CHASSIS)
        status = pool.submit(ids, cluster.endpoint)
        with port.accept()[0]:
            finalize(c, leaving.pid, leaving.token)
            port.close()
        found = status.result()[1]
        check(leaving.pid not in str(found), f"an instance leaves during the round: {found}")
        leaving.end()
    slow.kill()


def failures_of_processes_and_nodes(running):
    cluster = running.cluster(3)
    at = cluster.endpoint
    first, second = (running.member("traced_service", cluster, [OFTEN, "--service.name=shop"], name=name)
                     for name in ("first", "second"))
    pid = pid_of(cluster, first)
    pid_of(cluster, second)
    finds("all is well", at, [], "--expect=shop")
    prints("the summary", at, r"^All is well\. Checked 2 services, 5 instances")
    prints("--quiet prints nothing", at, r"\A\Z", "-q")
    finds("a service is expected", at, ["!service-gone/other"], "--expect=other")

    def failing():
        with client(second.address) as c:
            for _ in range(5):
                status_of(lambda: c.speak("fail"))
                c.speak("wait 0")
                c.speak("wait 0")
        return ids(at, "--strict") == (1, {"calls-fail/shop"})
    wait_for("failed calls", failing, 60)
    check(True, "one run sees failed calls, and --strict makes a warning fail")

    quiet = ("--ignore=calls-fail", "--timeout=2s")
    first.server.freeze()
    try:
        finds("a process hangs", at, [f"instance-down/shop/{pid}"], *quiet)
    finally:
        first.server.process.send_signal(signal.SIGCONT)
    first.kill()
    second.kill()
    finds("the last instance is killed", at, ["!service-down/shop"], *quiet)
    first.start()
    second.start()
    finds("both return with new pids", at, [], "--ignore=calls-fail")

    cluster.nodes[2].kill()
    finds("a node is down", at, ["!node-down/blueprint/c"], *quiet)
    old = dctl_ok(at, "cluster", "status", "--timeout=60s")
    check("dctl status" in old.err, "dctl cluster status exits with 0 and points to dctl status")
    cluster.nodes[1].kill()
    wait_for("no leader", lambda: "!no-leader/blueprint" in ids(at, *quiet)[1])
    cluster.nodes[0].kill()
    done = dctl(at, "status", "-q")
    check(done.code == 1 and "error    Service blueprint does not answer" in done.out, done.out)


def services_that_are_gone(running):
    cluster = running.cluster(1, ["--blueprint.registry.ttl=500ms", "--blueprint.registry.forget=100ms"])
    at = cluster.endpoint
    with client(at) as c:
        Registered(c, "job", process_kind=2).end()
        Registered(c, "crashed").end()
        wait_for("an empty registry", lambda: not c.processes(all="all"))
        finds("a service that the registry has forgotten is found", at, ["!service-gone/crashed"])
    dctl_ok(at, "services", "register", "crashed", "--http", processes.held_address())
    finds("it returns", at, [])
    dctl_ok(at, "services", "remove", "crashed")
    finds("an operator removes it", at, [])


def events_and_routes(running):
    cluster = running.cluster(1)
    at = cluster.endpoint
    catalyst, fuse = (running.member(name, cluster, [OFTEN]) for name in ("catalyst", "fuse"))
    echo = running.echo(cluster)
    add_route(fuse, "api", net_pb.RouteMatch(prefix="/"))
    for words in ("streams create orders --take type=order", "groups create orders/billing",
                  "groups create orders/idle", "events produce --type order {}",
                  "events consume orders --group billing --answer term -n 1"):
        dctl_ok(catalyst.address, *words.split())
    dctl_ok(catalyst.address, "groups", "create", "orders/hook", f"--push=http://{processes.held_address()}")
    finds("a dead letter and a webhook", at, ["dead-letters/orders/billing", "webhook/orders/hook"])
    dctl_ok(catalyst.address, "groups", "delete", "orders/hook")
    top = dctl_ok(at, "top", "-o", "json", "--timeout=30s").json()
    check({g["name"]: g["oldest"] is not None for g in top["groups"]} == {"billing": False, "idle": True},
          "a group tells the time of its oldest event")
    check({"name": "api", "instances": 1, "usable": 1, "quarantined": False} in top["routes"],
          f"routes: {top['routes']}")
    check(all(c["nodes"][0]["disk_free_bytes"] > 0 for c in top["clusters"]) and len(top["clusters"]) == 2,
          "a lone Catalyst tells its free space too")
    dctl_ok(catalyst.address, "dlq", "purge", "orders/billing")
    dctl_ok(catalyst.address, "streams", "purge", "orders")
    dctl_ok(catalyst.address, "events", "produce", "--type", "order", "{}")
    dctl_ok(catalyst.address, *"events consume orders --group idle -n 1".split())
    stop_in_order(echo, at)
    finds("events are lost, and a service is stopped", at,
          ["!group-lost/orders/idle", "!route-unusable/api", "service-gone/echo"],
          "--ignore=route-unusable/default-echo", "--ignore=route-unusable/echo-grpc")
    print(dctl(at, "status").out, dctl_ok(at, "top").out)
    actions = [(a["method"].split(".")[-1], a["subject"]) for a in call(catalyst, "Look")["actions"]]
    check(actions[:2] == [("StreamService/Purge", "orders"), ("DeadLetterService/Purge", "orders billing")]
          and len(actions) == 7, f"what operators changed, newest first: {actions}")
    stop_in_order(catalyst, at)
    finds("Catalyst is stopped", at, ["!service-gone/catalyst"], "--ignore=route-unusable",
          "--ignore=service-gone/echo")


class Recorder(grpc.GenericRpcHandler):
    """A server without any method, as one of an older release is to Look."""

    def __init__(self):
        self.headers = []
        self.server = grpc.server(ThreadPoolExecutor(2), handlers=[self])
        self.address = f"127.0.0.1:{self.server.add_insecure_port('127.0.0.1:0')}"
        self.server.start()

    def service(self, handler_call_details):
        self.headers.append(dict(handler_call_details.invocation_metadata))

    def remove(self):
        self.server.stop(0).wait()


def rights_and_strangers(running):
    cluster = running.cluster(1, ["--service.network.operator_loopback=never", "--blueprint.registry.ttl=1h"])
    at, secret = cluster.endpoint, f"--cluster-secret={cluster.secret}"
    finds("without rights nothing is green", at, ["!no-rights"])
    finds("nor is another program in Blueprint's place", running.add(Recorder()).address,
          ["!unchecked/blueprint/registry"])
    older, foreign = running.add(Recorder()), running.add(Recorder())
    with client(at) as c:
        for name, server, metadata in (("catalyst", older, OF_THE_CHASSIS), ("web", foreign, [])):
            Registered(c, name, server.address, metadata=metadata).end()
    finds("the secret gives rights, and a process without Look is well", at, [], secret)
    check(older.headers and not any("draft-proof" in sent for sent in older.headers),
          "a registered address gets no proof")
    check(not foreign.headers, "a process that is not made with the chassis is not called")
    prints("and the output says so", at, "Only the health is known for 2 instances", secret)
    dctl(at, "status", secret, "--timeout=30s", env={"DRAFT_EVENTS_ENDPOINT": older.address})
    check("draft-proof" in older.headers[-1], "a configured one does")


def advises(text, endpoint, wanted, reason, *words):
    """Waits for a finding that points to the access rules."""
    def found():
        done = dctl(endpoint, "status", "-o", "json", "--timeout=30s", *words)
        return [f for f in done.json()["findings"] if "!" * (f["severity"] == "error") + f["id"] == wanted
                and reason in f["reason"] and f["command"] == "dctl access denied"]
    check(wait_for(text, found, 60, 0.3), text)


def services_that_the_rules_deny(running):
    cluster = running.cluster(1, ["--service.network.operator_loopback=never"])
    at, secret = cluster.endpoint, f"--cluster-secret={cluster.secret}"

    def access(words):
        return dctl_ok(at, secret, "access", *words.split()).out

    def token_of(name):
        path = Path(running.directory(f"{name}-token"), "token")
        path.write_text(access(f"token create {name}"), encoding="ascii")
        return f"--service.token_file={path}"

    def is_denied(service):
        return service.metric('chassis_check_state{check="access_denied"}') == 1
    fuse = running.member("fuse", cluster, [OFTEN, token_of("fuse")])
    wait_for("its registration", lambda: fuse.metric("chassis_registry_registered"))
    access("enable")
    wait_for("the rules", lambda: fuse.metric("chassis_access_rules") == 2)
    finds("the platform has its rights", at, [], secret)
    access("role revoke draft.fuse read,write routes *")
    advises("Fuse may not read routes", at, "!denied/fuse", "on routes", secret)
    wait_for("a metric and its log", lambda: is_denied(fuse) and '"check":"access_denied"' in fuse.output())
    wait_for("/readyz", lambda: re.search(rb"(?=.*has no right).*Blueprint denies access",
                                          processes.http(fuse.url("/readyz"), seconds=30)[2]))
    access("role grant draft.fuse read,write routes *")

    echo = running.member("echo", cluster, [OFTEN, token_of("echo")])
    advises("a new service may not register", at, "denied/echo", "'register'", secret)
    advises("and is expected", at, "!service-gone/echo", "'register'", secret, "--expect=echo")
    wait_for("its own check", lambda: is_denied(echo))
    echo.kill()
    access("role grant echo register services echo")
    access("bind echo token:echo")
    finds("the grants end the findings", at, [], secret, "--ignore=route-unusable")


class Silent:
    """Listeners that begin HTTP/2 and then say nothing."""

    def __init__(self, n):
        self.listeners = [socket.create_server(("127.0.0.1", 0)) for _ in range(n)]
        self.addresses = [f"127.0.0.1:{s.getsockname()[1]}" for s in self.listeners]
        self.poll, self.connections = select.poll(), []
        self.waiting = {s.fileno(): s for s in self.listeners}
        for fd in self.waiting:
            self.poll.register(fd, select.POLLIN)

    def all_are_called(self):
        for fd, _ in self.poll.poll(0):
            self.poll.unregister(fd)
            self.connections.append(self.waiting.pop(fd).accept()[0])
            self.connections[-1].send(bytes([0, 0, 0, 4, 0, 0, 0, 0, 0]))  # SETTINGS
        return not self.waiting

    def remove(self):
        for s in (*self.listeners, *self.connections):
            s.close()


def silent_instances_do_not_wait_for_each_other(running):
    cluster = running.cluster(1, ["--blueprint.registry.ttl=1h", NO_SHEDDING])
    silent = running.add(Silent(200))
    with client(cluster.endpoint) as c, ThreadPoolExecutor(16) as pool:
        list(pool.map(lambda at: Registered(c, "mute", at, metadata=OF_THE_CHASSIS).end(), silent.addresses))
        status = pool.submit(ids, cluster.endpoint)
        try:
            check(wait_for("a call to each", silent.all_are_called, 30), "all are called at once")
        finally:
            silent.remove()
        found = {finding for finding in status.result()[1] if "/blueprint" not in finding}  # it may stall
        check(found == {"!service-down/mute"}, f"and are one finding: {found}")


def absent_members_raise_no_alert(running):
    cluster = running.cluster(1)
    node, former = cluster.nodes[0], processes.held_address()
    echo = running.add(processes.service(
        "echo", [f"--service.entrypoint=http://{former},http://{node.address}"])).spawn().listening()

    def endpoints(state):
        page = processes.http(echo.url("/metrics"), seconds=30)[2].decode()
        return sum(int(line.split()[-1]) for line in page.splitlines()
                   if line.startswith("draft_rpc_client_endpoints{") and f'state="{state}"' in line)
    wait_for("the former node", lambda: endpoints("former") and not endpoints("ejected"))
    check(True, "a configured address without a member is not counted as ejected")
    dctl_ok(node.address, "cluster", "add", f"invited@{processes.held_address()}", "--timeout=60s")
    wait_for("the member", lambda: node.metric("chassis_consensus_members_unstarted") == 1)
    check(b'peer="invited"' not in processes.http(node.url("/metrics"), seconds=30)[2],
          "a member that has never started is not counted as disconnected")


def tls_and_certificates(running):
    folder = running.directory("tls")
    authority = Authority(folder)
    operator = authority.client("operator")
    flags = ["--service.network.operator_loopback=never", "--service.network.operators=operator"]
    files = {name: Files(folder, name, authority, name) for name in ("blueprint", "echo")}
    blueprint = running.add(processes.service("blueprint", [*flags, *files["blueprint"].flags()]))
    blueprint.spawn().listening()
    at = blueprint.address
    member = [f"--service.entrypoint=https://{at}", OFTEN]
    running.add(processes.service("echo", [*flags, *member, *files["echo"].flags()])).spawn()
    running.add(processes.service("echo", [*member, "--service.name=plain",
                                           f"--service.network.tls.ca={authority.ca}"])).spawn()
    finds("services with and without TLS", at, [], *operator, "--expect=echo", "--expect=plain")
    finds("another certificate has no rights", at, ["!no-rights"], *authority.client("stranger"))
    certificate, key = authority.issue("echo", "IP:127.0.0.1", days=3)
    os.replace(key, files["echo"].key)
    finds("a key without its certificate", at, ["!certificate-refused/echo"], *operator)
    os.replace(certificate, files["echo"].certificate)
    finds("a certificate that ends soon", at, ["certificate-ends/echo"], *operator)


class Terminal:
    def __init__(self, *words):
        self.ours, self.theirs = pty.openpty()
        fcntl.ioctl(self.ours, termios.TIOCSWINSZ, struct.pack("HHHH", 20, 120, 0, 0))
        self.modes, self.seen = termios.tcgetattr(self.theirs), b""
        self.process = subprocess.Popen([f"{processes.BIN}/dctl", *words], stdin=self.theirs,
                                        stdout=self.theirs, env={**os.environ, "TERM": "xterm"})

    def shows(self, keys, pattern):
        start = len(self.seen)
        os.write(self.ours, keys)

        def look():
            while select.select([self.ours], [], [], 0)[0]:
                self.seen += os.read(self.ours, 65536)
            return re.search(pattern, self.seen[start:], re.S)
        wait_for(f"{pattern!r} on the terminal", look, 60)
        check(True, f"{keys!r} shows {pattern!r}")

    def is_restored(self):
        self.shows(b"", rb"\x1b\[\?25h\x1b\[\?1049l$")
        return self.process.wait(30) == 0 and termios.tcgetattr(self.theirs) == self.modes

    def remove(self):
        self.process.kill()
        self.process.wait()
        os.close(self.ours)
        os.close(self.theirs)


def top_on_a_terminal(running):
    cluster = running.cluster(1, ["--blueprint.registry.ttl=1h"])
    echo = running.echo(cluster)
    pid = pid_of(cluster, echo)
    words = ("top", f"--endpoint={cluster.endpoint}", "--timeout=30s", "--ignore=disk-full")
    top = running.add(Terminal(*words))
    top.shows(b"", rb"All is well.*SERVICE +INST +CALLS/S.*echo +1/1")
    check(not termios.tcgetattr(top.theirs)[3] & termios.ECHO, "keys are not echoed")
    top.shows(b"\x1b[B\r", rb"ADDRESS +STATE.*healthy.*" + pid.encode())
    top.shows(b"3", rb"blueprint +a +leader")
    top.shows(b"1s", rb"s sort: calls")
    with client(cluster.endpoint) as c:
        name = "x\x1b]0;title\x07\x1b[2J\u009b\nAll is well"
        Registered(c, name, health_state=2).end()
    top.shows(b"", rb"1 error: Service x\\x1b\]0;title")
    top.shows(b"5", rb"Read its log")
    printed = top.seen + dctl(cluster.endpoint, "status").out.encode() + dctl_ok(None, *words).out.encode()
    check(not re.search(rb"\x1b\]|\x07|\x1b\[2J|\xc2\x9b|\nAll is well", printed), "a name stays text")
    cluster.nodes[0].kill()
    top.shows(b"1", rb"Service blueprint does not answer.*echo +1/1")
    os.write(top.ours, b"q")
    check(top.is_restored(), "q restores the terminal")
    top = running.add(Terminal(*words))
    top.shows(b"", rb"q quit")
    top.process.terminate()
    check(top.is_restored(), "so does a signal")


def a_process_tells_about_itself(running):
    other = processes.held_address()
    service = running.service("traced_service", [NO_SHEDDING, "--service.stall_timeout=60s",
                                                 "--service.tracing.headers=authorization=hunter2"])
    with client(service.address) as c:
        for text in ("wait 0", "invalid", f"call {other} wait 0"):
            status_of(lambda: c.speak(text, seconds=30))
        look = call(service, "Look")
        check(look["ready"] and look["checks"]["workers"] and look["admitted"] == 1000
              and "beyondLoopback" not in look and int(look["load"]["memoryBytes"]) > 0, "its state")
        check([e["address"] for e in look["endpoints"]] == [other], "the instances that it calls")

        request = b"\x10\x01\x1a\x04warn"  # follow, level
        stream = c.channel.unary_stream(f"/{PROCESS}/Logs")(request, timeout=60)
        next(stream)
        got = b""
        for word in ("first", "second"):
            c.speak(f"log {word}")
            while f'"msg":"{word}"'.encode() not in got:  # a stall may be logged in between
                got += next(stream)
        check(got.count(b'"msg":"first"') == 1, "a new record is sent, and only once")

    settings = {s["key"]: s for s in call(service, "Config")["settings"]}
    check(settings["service.tracing.headers"]["value"] == "***" and "hunter2" not in json.dumps(settings)
          and settings["service.network.bind_port"]["value"] == str(service.ports["rpc"]),
          "no secret is shown")
    check(call(service, "SetLogLevel", {"level": "loud"})["code"] == "invalid_argument", "a wrong level")
    call(service, "SetLogLevel", {"module": "rpc", "level": "debug"}, **{"draft-actor": "ann"})
    latest = call(service, "Look")["actions"][0]
    check((latest["actor"], latest["subject"]) == ("ann", "rpc debug"), "the action has its actor")
    wait_for("a record of the level debug", lambda: '"level":"debug"' in service.output())
    for _ in range(101):
        call(service, "RunNow", {"schedule": "none"})
    check([a["code"] for a in call(service, "Look")["actions"]] == [5] * 100, "the last 100 are kept")


def schedules_run_when_asked(running):
    cluster = running.cluster(1)
    first, second = (running.member("serving_service", cluster, [OFTEN], name=name,
                                    env={"SERVING_WHEN": "0 0 29 2 *"}) for name in ("first", "second"))
    (schedule,) = call(first, "Look")["schedules"]
    check(schedule["name"] == "tick" and "lastNs" not in schedule, "a schedule that has not run")
    wait_for("RunNow", lambda: call(first, "RunNow", {"schedule": "tick"}) == {})
    wait_for("the run", lambda: first.metric('chassis_schedule_runs_total{name="tick",result="ok"}') == 1)
    check(wait_for("its time", lambda: "lastNs" in call(first, "Look")["schedules"][0]), "it has run")
    wait_for("a refusal",
             lambda: "another process" in call(second, "RunNow", {"schedule": "tick"})["message"])
    check(True, "a schedule with `once` runs only where it has its turn")


def series_count_the_calls(running):
    cluster = running.cluster(1)
    service, console = (running.member(name, cluster, [OFTEN, NO_SHEDDING])
                        for name in ("traced_service", "console"))
    with client(service.address) as c:
        def counted():
            c.speak("wait 0")
            status_of(lambda: c.speak("fail"))
            series = {s["name"]: s for s in call(service, "Look")["series"]}
            return any(series["errors"].get("values", [])) and series
        series = wait_for("a sample", counted, 60, 0.3)
    last = {name: s["values"][-1] for name, s in series.items()}
    check(last["calls"] >= last["errors"] > 0 == last["refused"] and last["p99"] >= last["p50"] > 0
          and last["memory"] > 1e6 and int(series["calls"]["lastNs"]) % 10**10 == 0, f"a sample: {last}")
    later = call(service, "Look", {"afterNs": series["calls"]["lastNs"]})["series"][0]
    check(len(later.get("values", [])) * 10**10 == int(later["lastNs"]) - int(series["calls"]["lastNs"]),
          "after_ns leaves out what the caller has")

    def merged():
        body = processes.http(console.url("/draft.console.v1.ConsoleService/Overview"), b"{}",
                              {"content-type": "application/json"}, seconds=60)[2]
        # A round in which the service did not answer has no load, and a 0 in place of the sample.
        return next((s for each in json.loads(body).get("services", [])
                     if each["name"] == "traced" and "load" in each
                     for s in each.get("series", [])
                     if s["name"] == "calls" and int(s["lastNs"]) >= int(series["calls"]["lastNs"])), None)
    calls = wait_for("the console's series", merged, 60, 0.3)
    back = (int(calls["lastNs"]) - int(series["calls"]["lastNs"])) // 10**10
    check(calls["values"][-1 - back] == last["calls"], "the console has that sample at the same time")


def releases_and_deployments(running):
    cluster = running.cluster(1)
    at, kind = cluster.endpoint, "--type=draft.deploy.v1.Summary"
    shop = running.member("traced_service", cluster,
                          ["--service.name=shop", "--service.release=3f9c2a71d0be"])
    pid_of(cluster, shop)
    prints("which release runs where", at, rf"\nshop  \S+\+3f9c2a71d0be  at {re.escape(shop.address)}\n")
    check(re.search(r"RELEASE\nshop .*\+3f9c2a71d0be", dctl_ok(at, "services", "list").out),
          "and in the registry")
    record = {"service": "shop", "number": 8, "actor": "ann@desk"}
    dctl_ok(at, "kv", "set", "shop", json.dumps({"newest": record}), kind)
    finds("a deployment without its deployer", at, ["deployment-unfinished/shop"])
    dctl_ok(at, "kv", "set", "lock", "{}", "--type=draft.deploy.v1.Lock")
    finds("but not while the lock is held", at, [])

    strict = running.service("blueprint", ["--service.network.operator_loopback=never"], name="strict")
    for words in (("set", "shop", "{}"), ("txn", "--then", "del shop")):
        refusal = dctl(strict.address, "kv", *words, kind).err
        check("only operators" in refusal, f"{words[0]} needs an operator: {refusal}")


main(an_orderly_stop_is_no_finding,
     failures_of_processes_and_nodes, services_that_are_gone, events_and_routes, rights_and_strangers,
     services_that_the_rules_deny, silent_instances_do_not_wait_for_each_other, absent_members_raise_no_alert,
     tls_and_certificates, top_on_a_terminal, a_process_tells_about_itself, schedules_run_when_asked,
     series_count_the_calls, releases_and_deployments)
