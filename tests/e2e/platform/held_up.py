#!/usr/bin/python3
"""Writes that Catalyst's leader has admitted before it learns that its followers' disks are full. They stay
in its log, and are stored once there is room. Needs the right to mount."""
import signal
import time
from concurrent.futures import ThreadPoolExecutor

import lib  # noqa: F401
import mqtt_broker
from catalysts import EVENTS, PATIENCE, Subscriber, ask, batch, leads
from e2e import Client, check, dctl, events_pb, main, processes, stored, wait_for
from small_disk import private_mounts
from small_nodes import Catalyst, refusal_of

PUBLISH = "EventService/Publish"


class Cluster(Catalyst):
    def __init__(self, running, flags=()):
        super().__init__(running, 3, flags=["--raft.election_timeout=6s", *flags])
        self.prepare()
        self.head = self.leader()
        self.followers = [node for node in self.nodes if node is not self.head]
        self.client.close()
        self.client, self.pool = Client(self.head.address), ThreadPoolExecutor(16)

    def call(self, method, request, answer=events_pb.PublishResponse):
        return self.client.unary(f"{EVENTS}.{method}", request, answer, 30)

    def begin(self, method, request):
        return self.pool.submit(refusal_of, lambda: self.call(method, request))

    def admit(self, send):
        pending = "catalyst_publish_pending_bytes"
        before, result = self.head.metric(pending), send()
        wait_for("the events' admission", lambda: self.head.metric(pending) > before)
        return result

    def fill_frozen_followers(self):
        """Then sends more than their open segments take."""
        for node in self.followers:
            node.server.freeze()
        self.leave_free(0, self.followers)
        for first in 100, 112, 124:
            events = batch("small", range(first, first + 12), 250000)
            self.admit(lambda events=events: self.begin(PUBLISH, events))

    def thaw_followers(self):
        for node in self.followers:
            node.server.process.send_signal(signal.SIGCONT)

    def expect_names(self, text):
        names = " and ".join(f"'{node.name}'" for node in self.followers)
        check(f"no majority has room: the disk is nearly full on {names}" in text, text)

    def make_room(self):
        for disk in self.disks:
            disk.free()
        wait_for("that writes are accepted", lambda: self.write() == "", PATIENCE, 0.1)

    def list_ids(self, stream):
        return [int(d.event.id) for d in stored(self.client, stream)]


def their_callers_are_answered(running):
    nodes = Cluster(running)
    address = nodes.head.address
    ask(address, "groups", "create", "kept/old")
    ask(address, "devices", "add", "sensor")
    ask(address, "sites", "class", "set", "shop", "--up", "kept")
    events = batch("bulk", range(12), 100)
    reader = Subscriber([address], "bulk")
    reader.start()
    nodes.fill_frozen_followers()
    first = nodes.admit(lambda: nodes.begin(PUBLISH, events))
    nodes.thaw_followers()
    check(first.result().startswith("UNAVAILABLE") and "not confirmed" in first.result(),
          f"the producer learns that its events may still be stored: {first.result()}")
    nodes.expect_names(first.result())
    nodes.expect_names(nodes.begin(PUBLISH, events).result())
    check("MiB, so look for other files too" in nodes.write(), "a refusal says how little the data take")
    for command in ("streams purge kept --keep 19", "streams purge kept --keep 18", "groups delete kept/old",
                    *["devices remove sensor", "sites class remove shop"] * 2):
        nodes.expect_names(dctl(address, *command.split()).err)
    nodes.make_room()
    nodes.call(PUBLISH, events)
    wait_for("the subscriber's events", lambda: reader.error or len(reader.seen) >= 12, PATIENCE)
    reader.finish()
    check(reader.seen == nodes.list_ids("bulk") == list(range(12)), "each is stored and delivered once")


def a_producer_that_sends_again_stores_each_event_once(running):
    nodes = Cluster(running)
    ask(nodes.head.address, "streams", "create", "brief", "--dedupe", "5s")
    ask(nodes.head.address, "streams", "create", "plain", "--dedupe", "0")
    for stream in "brief", "plain":
        nodes.call(PUBLISH, batch(stream, [0]))
    in_rounds = batch("plain", [1])
    in_rounds.round = 1
    nodes.fill_frozen_followers()
    first = nodes.admit(lambda: nodes.begin(PUBLISH, batch("brief", [1])))
    window_end = time.monotonic() + 5
    answers = nodes.admit(lambda: nodes.client.bidi(f"{EVENTS}.EventService/PublishStream", iter([in_rounds]),
                                                    events_pb.PublishResponse, PATIENCE))
    nodes.thaw_followers()
    texts = {first.result()}
    while time.monotonic() < window_end + 1:
        texts.add(nodes.begin(PUBLISH, batch("brief", [1])).result())
    check(all("not confirmed" in text for text in texts), f"no refusal is final, past the window: {texts}")
    nodes.make_room()
    check(next(answers).accepted == 1, "without dedupe, a client with rounds has waited for the outcome")
    check(nodes.list_ids("brief") == nodes.list_ids("plain") == [0, 1], "each is stored once")


def the_bridge_of_mqtt_waits_for_the_outcome(running):
    mqtt = mqtt_broker.Mosquitto(running)
    nodes = Cluster(running, mqtt.flags)
    for name in "readings", "commands":
        ask(nodes.head.address, "streams", "create", name)
    mqtt_broker.connected(nodes.head)

    def list_texts():
        return [d.event.text_data for d in stored(nodes.client, "readings")]
    mqtt.client("pub", "sensors/a", "-m", "first")
    wait_for("the first message", list_texts, PATIENCE)
    nodes.fill_frozen_followers()
    nodes.admit(lambda: mqtt.client("pub", "sensors/a", "-m", "held"))
    behind = nodes.admit(lambda: nodes.begin(PUBLISH, batch("bulk", [1])))
    nodes.thaw_followers()
    nodes.expect_names(behind.result())
    nodes.make_room()
    mqtt.client("pub", "sensors/a", "-m", "last")
    wait_for("the last message", lambda: "last" in list_texts(), PATIENCE)
    check(list_texts() == ["first", "held", "last"], f"each is stored once: {list_texts()}")


def hold_a_write(running):
    nodes = Cluster(running)
    for stream in "small", "bulk":  # a first event also changes the catalog
        nodes.call(PUBLISH, batch(stream, [0]))
    nodes.fill_frozen_followers()
    held = nodes.admit(lambda: nodes.begin(PUBLISH, batch("bulk", [1])))
    nodes.thaw_followers()
    nodes.expect_names(held.result())
    return nodes


def the_leader_says_why_and_stops(running):
    nodes = hold_a_write(running)
    wait_for("its check", lambda: b"no majority has room" in processes.http(nodes.head.url("/readyz"))[2])
    check(nodes.head.stop() == 0, "it stops in order")
    nodes.head.spawn().listening()
    for node in nodes.nodes:
        wait_for(f"that '{node.name}' names a disk",
                 lambda at=node.address: "nearly full" in dctl(at, "streams", "list").err, 60)
    nodes.make_room()
    check(nodes.has_all(), "with room, all goes on")


def room_comes_while_the_leader_stops(running):
    nodes = hold_a_write(running)
    nodes.head.server.process.terminate()
    wait_for("its closing", lambda: not leads(nodes.head), PATIENCE)
    for disk in nodes.disks:
        disk.free()
    wait_for("its end", lambda: not nodes.head.alive(), PATIENCE)
    check(nodes.head.stop() == 0, "it stops in order")


private_mounts()
main(the_leader_says_why_and_stops, room_comes_while_the_leader_stops,
     their_callers_are_answered, a_producer_that_sends_again_stores_each_event_once,
     the_bridge_of_mqtt_waits_for_the_outcome)
