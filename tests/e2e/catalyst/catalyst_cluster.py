#!/usr/bin/python3
"""Three nodes of Catalyst under load lose nothing that they acknowledged, whichever fails and how.
The length of the pauses is the matter of `./dev bench events-cluster` and of the simulation."""
import http.server
import json
import os
import queue
import signal
import subprocess
import sys
import threading
from pathlib import Path

import lib  # noqa: F401
from catalysts import EVENTS, PATIENCE, SMALL, Catalysts, Load, ask, batch, join, leads
from e2e import (check, client, dctl, events_pb, main, processes, refused, release_only, run, status_of,
                 wait_for)
from nats_server import Nats

sys.path.insert(0, f"{processes.SOURCE}/tests/e2e/device")
from fleet import PLAIN, Device, pb  # noqa: E402


def survives(load, text):
    load.producer.goes_on()
    check(True, text)


def nothing_is_lost(load):
    wrong = load.judge()
    check(wrong is None, wrong
          or f"{load.producer.acked} events are there once and in order, for a group too")


def publish(node, stream, numbers, size=0, seconds=30):
    with client(node.address) as c:
        return c.unary(f"{EVENTS}.EventService/Publish", batch(stream, numbers, size),
                       events_pb.PublishResponse, seconds)


def processes_die_stop_and_hang(running):
    cluster = Catalysts(running)
    load = Load(running, cluster.addresses)
    for text, victim, how in (("a follower dies", lambda: cluster.followers()[0], signal.SIGKILL),
                              ("the leader dies", cluster.led, signal.SIGKILL),
                              ("the leader stops", cluster.led, signal.SIGTERM)):
        node = victim()
        code = node.stop(how)
        check(code == (0 if how == signal.SIGTERM else -how), f"it ends with {code}")
        survives(load, text)
        node.start(PATIENCE)
    node = cluster.led()
    node.server.freeze()
    try:
        cluster.led(but=node)
        survives(load, "the leader hangs")
    finally:
        node.server.process.send_signal(signal.SIGCONT)
    wait_for("the old leader's end of term", lambda: node.metric("catalyst_leading") == 0, PATIENCE)
    survives(load, "and returns")
    nothing_is_lost(load)


def a_follower_stops_before_the_first_message(running):
    node, requests = Catalysts(running).followers()[0], queue.SimpleQueue()
    before = node.metric("catalyst_relayed_calls_total")
    with client(node.address) as c:
        stream = c.bidi(f"{EVENTS}.EventService/Subscribe", iter(requests.get, None),
                        events_pb.SubscribeResponse, PATIENCE)
        wait_for("the call to be relayed", lambda: node.metric("catalyst_relayed_calls_total") > before)
        node.stop()
        requests.put(None)
        check(stream.code().name == "UNAVAILABLE", f"its client may call another node: {stream.details()}")


def a_majority_is_lost_and_returns(running):
    cluster = Catalysts(running)
    load = Load(running, cluster.addresses, "load", "--durability", "memory")
    stream = ask(cluster.endpoint, "streams", "get", "load", "-o", "json").json()
    check("fsync" in stream["durability_in_force"].lower(), "a stream in memory is synced all the same")
    last = cluster.led()
    for node in cluster.nodes:
        if node is not last:
            node.kill()
    with client(last.address) as c:
        refused(lambda: c.unary(f"{EVENTS}.StreamService/Get", events_pb.GetStreamRequest(name="load"),
                                events_pb.GetStreamResponse, PATIENCE),
                "UNAVAILABLE", "leader", "alone, the leader does not answer a read")
    refused(lambda: publish(last, "none", [1], seconds=PATIENCE), "UNAVAILABLE", "leader",
            "nor says that a stream is unknown")
    wait_for("/readyz to say so", lambda: not last.ready(), PATIENCE)
    last.kill()
    cluster.start()
    survives(load, "all three were killed")
    nothing_is_lost(load)


@release_only("it preloads a library")
def the_disk_of_the_leader_hangs(running):
    cluster = Catalysts(running, start=False)
    for node in cluster.nodes:
        node.env = {"LD_PRELOAD": f"{os.environ['DRAFT_BUILD']}/tests/e2e/ailments/libailments.so",
                    "AILING": node.data}
    cluster.start()
    load = Load(running, cluster.addresses)
    node = cluster.led()
    hangs = Path(f"{node.data}.disk")
    hangs.touch()
    try:
        cluster.led(but=node)
        survives(load, "another node leads")
    finally:
        hangs.unlink()
    nothing_is_lost(load)


def all_disks_are_nearly_full(running):
    cluster = Catalysts(running)
    ask(cluster.endpoint, "events", "produce", "--type", "t", "--id", "1", "{}")
    cluster.stop()
    for node in cluster.nodes:
        node.flags.append("--catalyst.journal.reserve-bytes=1000000GiB")
    cluster.start()
    numbers = iter(range(2, 1 << 20))
    wait_for("a refusal", lambda: status_of(lambda: publish(cluster.nodes[0], "", [next(numbers)], 100000))[0]
             == "RESOURCE_EXHAUSTED", PATIENCE, 0.05)
    check(True, "events are refused")
    ask(cluster.endpoint, "events", "consume", "default", "--from", "earliest", "-n", "1")
    ask(cluster.endpoint, "streams", "purge", "default")
    check(ask(cluster.endpoint, "streams", "get", "default", "-o", "json").json()["events"] == 0,
          "reading and purging go on")


class Hook(http.server.BaseHTTPRequestHandler):
    def do_OPTIONS(self):
        self.answer(200, {"WebHook-Allowed-Origin": "*"})

    def do_POST(self):
        self.rfile.read(int(self.headers.get("content-length", 0)))
        (self.server.taken if self.server.willing else self.server.offered).add(self.headers["ce-id"])
        self.answer(200 if self.server.willing else 500, {})

    def answer(self, status, headers):
        self.send_response(status)
        for name, value in {**headers, "content-length": "0"}.items():
            self.send_header(name, value)
        self.end_headers()

    def log_message(self, *_):
        pass


def pull(cluster, stream, group):
    """Events of a group and a function to answer them, at any node."""
    def call(method, **request):
        status, _, body = processes.http(cluster.living()[0].url(f"/{EVENTS}.GroupService/{method}"),
                                         json.dumps({"stream": stream, "group": group, **request}).encode(),
                                         {"content-type": "application/json"}, 30)
        return json.loads(body) if status == 200 else None
    got = wait_for("a delivery", lambda: (call("Pull", waitMs=1000) or {}).get("deliveries"), PATIENCE)[0]
    return got["event"]["id"], lambda **how: call("Answer", answers=[{"token": got["token"], **how}]) == {}


def settle(cluster, stream, group, **how):
    """Answers the next event so that the answer counts, and returns its id."""
    def once():
        event, answer = pull(cluster, stream, group)
        return answer(**how) and event
    return wait_for("an answer that counts", once, PATIENCE)


def groups_delays_and_webhooks_go_on(running):
    hook = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Hook)
    hook.willing, hook.offered, hook.taken = False, set(), set()
    threading.Thread(target=hook.serve_forever, daemon=True).start()
    cluster = Catalysts(running)
    many = ["--from", "earliest", "--ack-wait", "3s", "--deliveries", "1000", "--backoff", "500ms"]
    ask(cluster.endpoint, "groups", "create", "default/g", *many)
    ask(cluster.endpoint, "groups", "create", "default/hook", *many, "--push",
        f"http://127.0.0.1:{hook.server_port}/")
    for event in ("done", "dead", "open"):
        ask(cluster.endpoint, "events", "produce", "--type", "t", "--source", "/s", "--id", event, "{}")
    done, dead = settle(cluster, "default", "g"), settle(cluster, "default", "g", kind="TERM")
    letters = ("events", "consume", "default.g.dead", "--from", "earliest", "--until-end", "-o", "json")
    wait_for("the dead letter", lambda: dctl(cluster.endpoint, *letters).out, PATIENCE, 0.1)
    unanswered, _ = pull(cluster, "default", "g")
    wait_for("a post", lambda: hook.offered, PATIENCE)
    for event, delay in (("soon", 2000), ("never", 86400000)):
        ask(cluster.endpoint, "events", "produce", "--type", "t", "--id", event, "-x", f"delayms={delay}",
            "{}")
    cluster.led().kill()
    hook.willing = True
    check({settle(cluster, "default", "g") for _ in range(2)} == {unanswered, "soon"},
          f"the open and the delayed event come, but not '{done}' and '{dead}'")
    check(len(ask(cluster.endpoint, *letters).out.splitlines()) == 1, "the dead letter is there once")
    wait_for("the posts", lambda: len(hook.taken) >= 4, PATIENCE)
    check(hook.taken == {"done", "dead", "open", "soon"}, "the webhook gets all that is due")
    addresses = cluster.endpoint.split(",")
    for at in range(3):  # the dead node in each place
        ask(",".join(addresses[at:] + addresses[:at]), "events", "produce", "--type", "t", "--source", "/s",
            "--id", "done", "{}")
    check(ask(cluster.endpoint, "streams", "get", "default", "-o", "json").json()["last_sequence"] == 5,
          "the new leader knows a duplicate")
    hook.shutdown()


def devices_call_any_node(running):
    cluster = Catalysts(running, PLAIN, start=False)
    ports = {node: processes.free_port() for node in cluster.nodes}
    for node, port in ports.items():
        node.flags.append(f"--catalyst.devices.port={port}")
    cluster.start()
    ask(cluster.endpoint, "streams", "create", "readings", "--take", "type=t", "--dedupe", "0")
    token = ask(cluster.endpoint, "devices", "add", "d", "-o", "json").json()["token"]

    def store(node, last):
        events = [pb.Event(sequence=n, type="t", data=b"1") for n in range(1, last + 1)]
        wait_for("the exchange", lambda: getattr(Device(ports[node], token)(events=events), "stored", 0)
                 == last,
                 PATIENCE, 0.05)

    for last, node in enumerate(cluster.nodes, 1):
        store(node, last)
    check(True, "all nodes know the key, without a copied secret")
    follower = cluster.followers()[0]
    wait_for("a refusal", lambda: Device(ports[follower], token[:-4] + "AAAA")() == 401, PATIENCE)
    with client(follower.address) as c:
        refused(lambda: c.unary("draft.device.v1.DeviceService/Exchange", b"", pb.ExchangeResponse,
                                metadata=[("authorization", f"Bearer {token}")]),
                "PERMISSION_DENIED", "relays", "the port for services takes no exchange")
    cluster.led().kill()
    for last, node in enumerate(cluster.living(), 4):
        store(node, last)
    check(ask(cluster.endpoint, "streams", "get", "readings", "-o", "json").json()["events"] == 5,
          "after a change of leader each event is stored once")
    dead = next(node for node in cluster.nodes if not node.alive())
    Path(f"{dead.data}/devices.secret").write_text("ab" * 32, encoding="ascii")
    dead.start(PATIENCE)
    wait_for("/readyz to name it", lambda: b"devices.secret" in processes.http(dead.url("/readyz"))[2],
             PATIENCE)
    check(True, "a node with another secret says so")


def a_conversion_needs_the_secret_of_the_devices(running):
    node = running.service("catalyst", SMALL)
    ask(node.address, "devices", "add", "d")
    node.stop()
    secret = Path(f"{node.data}/devices.secret")
    kept = secret.rename(f"{node.directory}/kept")
    node.flags.append("--catalyst.replicated=true")
    done = run(node.argv(), cwd=node.directory, seconds=PATIENCE)
    check(done.code != 0 and "devices.secret' is missing" in done.out + done.err and not secret.exists(),
          "it ends, and makes no other secret")
    kept.rename(secret)
    node.start(PATIENCE)
    ask(node.address, "devices", "add", "e")


def a_stream_in_nats_goes_on(running):
    nats = running.add(Nats()).start()
    cluster = Catalysts(running, [f"--catalyst.engines.nats.url={nats.url}"])
    load = Load(running, cluster.addresses, "far", "--backend", "nats")
    node = cluster.led()
    node.kill()
    survives(load, "the next leader owns the stream")
    node.start(PATIENCE)
    cluster.led().stop()
    survives(load, "and the one after it")
    nothing_is_lost(load)


def the_chassis_follows_the_leader(running):
    """Echo finds Catalyst by its name. Audit knows one address, and learns the others."""
    blueprint = running.cluster(1)
    entry = f"--service.entrypoint=http://{blueprint.endpoint}"
    cluster = Catalysts(running, [entry])
    first = cluster.led()
    ask(cluster.endpoint, "groups", "create", "default/audit", "--from", "earliest", "--deliveries", "1000")
    running.service("audit", [f"--brokers.catalyst.url=http://{first.address}"])
    echo = running.service("echo", [entry, "--brokers.catalyst.url=catalyst", "--service.limits.wait=0"])

    def say(words):
        with client(echo.address) as c:
            for word in words:
                c.speak(word, seconds=PATIENCE)

    def heard(words):
        wait_for("audit's answers",
                 lambda: ask(cluster.endpoint, "groups", "get", "default/audit", "-o", "json")
                 .json()["ack_floor"] > len(words), PATIENCE, 0.1)

    words = [f"<word {n}>" for n in range(40)]
    say(words[:10])
    heard(words[:10])
    wait_for("audit to watch all nodes", lambda: all(node.metric("draft_rpc_server_in_flight") >= 2
                                                     for node in cluster.nodes), PATIENCE, 0.1)
    say(words[10:20])
    first.kill()
    say(words[20:])
    heard(words)
    check(ask(cluster.endpoint, "streams", "get", "default", "-o", "json").json()["events"] == len(words),
          "each event is stored once and arrives, though the only address of the subscriber is dead")


def voters(endpoint, without=()):
    """How many are at work; 0 while a node of `without` is listed."""
    done = dctl(endpoint, "cluster", "status", "-o", "json")
    nodes = done.json()["nodes"] if done.code == 0 else []
    listed = any(n["id"] in without for n in nodes)
    return 0 if listed else sum(n["role"] in ("leader", "follower") for n in nodes)


def a_released_directory_grows_to_three_nodes(running):
    directory = running.directory("released")
    subprocess.run(["tar", "-xJf", f"{processes.SOURCE}/tests/compat/c907a7e/killed.tar.xz", "-C", directory],
                   check=True)
    first = running.service("catalyst", [*SMALL, "--catalyst.replicated=true", "--raft.node-id=n1",
                                         "--raft.host=127.0.0.1"], directory=directory)
    ports = processes.free_ports(3)
    addresses = [first.address, *(f"127.0.0.1:{port}" for port in ports)]
    endpoint = ",".join(addresses)
    load = Load(running, addresses)
    nodes = [join(running, first.address, f"n{2 + i}", ports={"rpc": ports[i]}) for i in range(2)]
    wait_for("three voters", lambda: voters(first.address) == 3, PATIENCE, 0.1)
    survives(load, "two nodes have joined under load")
    first.kill()
    survives(load, "the first node is killed")
    orders = ask(endpoint, "events", "consume", "orders", "--from", "earliest", "--until-end", "-o", "json")
    check(len(orders.out.splitlines()) == 200, "the events of the release are there")
    check(ask(endpoint, "groups", "get", "orders/billing", "-o", "json").json()["lag"] == 140,
          "and its group")
    wait_for("the removal", lambda: dctl(nodes[0].address, "cluster", "remove", "n1") and
             voters(nodes[0].address, ("n1",)) == 2, PATIENCE, 0.2)
    nodes.append(join(running, nodes[0].address, "n4", ports={"rpc": ports[2]}))
    wait_for("three voters", lambda: voters(nodes[0].address) == 3, PATIENCE, 0.1)
    wait_for("a leader", lambda: next(filter(leads, nodes), None), PATIENCE).kill()
    survives(load, "its disk is replaced, and the next leader is killed")
    nothing_is_lost(load)


main(processes_die_stop_and_hang, a_majority_is_lost_and_returns, the_disk_of_the_leader_hangs,
     all_disks_are_nearly_full, groups_delays_and_webhooks_go_on, devices_call_any_node,
     a_conversion_needs_the_secret_of_the_devices, a_stream_in_nats_goes_on, the_chassis_follows_the_leader,
     a_released_directory_grows_to_three_nodes, a_follower_stops_before_the_first_message)
