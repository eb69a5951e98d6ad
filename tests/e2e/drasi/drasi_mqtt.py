#!/usr/bin/python3
"""The source MQTT, against Mosquitto."""
import contextlib
import json
import os
import re
import signal
import socket
import threading
from pathlib import Path

import lib  # noqa: F401
import draco
import drasi
from certificates import Authority
from consumers import becomes, catalyst, published, says
from e2e import ALL, Failed, check, dctl_ok, main, processes, run, wait_for

ALL_OF_IT = "MATCH (s:Sensor) RETURN s.topic AS topic, s.room AS room, s.value AS value"


class Mosquitto:
    """`second` is the configuration of a second listener, on `second_port`."""

    def __init__(self, running, second="", queue=30000, more=""):
        self.directory = running.directory("mosquitto")
        self.port, self.second_port = processes.free_ports(2)
        with open(f"{self.directory}/conf", "w", encoding="ascii") as f:
            # No per_listener_settings: with it, Mosquitto 2.0.12 and later queue nothing for a session.
            f.write("user root\npersistence true\nset_tcp_nodelay true\n"
                    f"max_queued_messages {queue}\npersistence_location {self.directory}/\n"
                    f"listener {self.port} 127.0.0.1\nallow_anonymous true\n{more}")
            f.write(second and f"listener {self.second_port} 127.0.0.1\n{second}")
        self.start()
        running.add(self)

    def start(self):
        self.server = processes.Server(["/usr/sbin/mosquitto", "-c", f"{self.directory}/conf"],
                                       log=f"{self.directory}/log")
        wait_for("Mosquitto", lambda: self.pub("probe", "-n").code == 0, 60, 0.05)

    def pub(self, topic, *words, stdin=None):
        return run(["mosquitto_pub", "-h", "127.0.0.1", "-p", str(self.port), "-q", "1", "-t", topic, *words],
                   stdin)

    def publish(self, topic, *payloads, retain=False):
        for payload in payloads:
            done = self.pub(topic, *["-r"] * retain, *(["-m", payload] if payload else ["-n"]))
            if done.code != 0:
                raise Failed(f"mosquitto_pub: {done.err}")

    def remove(self):
        self.server.stop(signal.SIGKILL)


class Proxy:
    """While it is `deaf`, what the client sends is lost. While `flows` is not set, what follows the
    answer to a subscription is held back."""

    def __init__(self, port):
        self.listener, self.sockets, self.deaf = socket.create_server(("127.0.0.1", 0)), [], False
        self.flows = threading.Event()
        self.flows.set()
        self.asked = False  # for an echo
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self.accept, args=[port], daemon=True).start()

    def accept(self, port):
        with contextlib.suppress(OSError):
            while True:
                near, far = self.listener.accept()[0], socket.create_connection(("127.0.0.1", port))
                self.sockets += [near, far]
                threading.Thread(target=self.copy, args=[near, far, True], daemon=True).start()
                threading.Thread(target=self.copy, args=[far, near, False], daemon=True).start()

    def copy(self, source, target, may_lose):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                self.asked = self.asked or (may_lose and b"never-subscribed" in data)
                if not may_lose and data.startswith(b"\x90"):  # SUBACK
                    target.sendall(data[:2 + data[1]])
                    data = data[2 + data[1]:]
                    self.flows.wait(120)
                target.sendall(b"" if may_lose and self.deaf else data)
            target.shutdown(socket.SHUT_RDWR)

    def remove(self):
        while self.sockets:
            with contextlib.suppress(OSError):
                self.sockets.pop().shutdown(socket.SHUT_RDWR)


def values(rest):
    return {row["topic"]: row["value"] for row in rest.rows("q")}


def each_topic_is_a_node(running):
    mqtt, (broker, flag) = Mosquitto(running), catalyst(running)
    rest = drasi.single(running, [flag])
    mqtt.publish("rooms/hall/temp", "21.5", retain=True)
    rest.source("house", "MQTT", host="127.0.0.1", port=mqtt.port, label="Sensor",
                topics=["doors/#", "rooms/{room}/+"])
    rest.query("q", ALL_OF_IT, ["house"])
    becomes(lambda: rest.rows("q"), [{"topic": "rooms/hall/temp", "room": "hall", "value": 21.5}],
            "a retained message, with the named level of its topic")
    mqtt.publish("doors", "OPEN")
    mqtt.publish("doors/a/b", '{"value": [1], "topic": "forged", "room": "own"}', '{"value": [2]}')
    mqtt.publish("rooms/hall/temp", "", retain=True)
    mqtt.publish("rooms/hall", "1")
    becomes(lambda: rest.rows("q"), [{"topic": "doors", "room": None, "value": "OPEN"},
                                     {"topic": "doors/a/b", "room": None, "value": [2]}],
            "a text, an object that replaces another, and an empty message that deletes")
    for text in ("[warn] hot", "[12:00] up", "[ok]", "OPEN"):
        mqtt.publish("doors", text)
        becomes(lambda: values(rest)["doors"], text, f"{text} is a text")
    mqtt.publish("doors", '{"value": ', "[1, 2", "[1, NaN]", '[{"a": [1]}', b"\xff", "x" * 70000)
    mqtt.publish("doors/a/b", "true")
    becomes(lambda: values(rest), {"doors": "OPEN", "doors/a/b": True}, "dead changes leave their node")

    def reasons():
        texts = " ".join(e.attributes["deadreason"].ce_string for e in published(broker, "drasi.dead"))
        return [words in texts for words in ("is no JSON", "no text in UTF-8", "64 KiB")]
    becomes(reasons, [True] * 3, "and have their reasons")
    rest.must("DELETE", "/v1/continuousQueries/q")
    rest.call("DELETE", "/v1/sources/house")
    wait_for("the deletion", lambda: rest.call("GET", "/v1/sources/house")[0] == 404, 60)
    last = [line for line in mqtt.server.tail(100).splitlines() if " as drasi" in line][-1]
    check("c1" in last.split("(")[-1], f"a deletion ends the session: {last}")


def retained_messages_beyond_the_queue_are_loaded(running):
    mqtt, rest = Mosquitto(running, queue=1000), drasi.single(running)
    with socket.create_connection(("127.0.0.1", mqtt.port)) as s, s.makefile("rb") as answers:
        s.sendall(b"\x10\x0d\0\x04MQTT\x04\x02\0\x3c\0\x01p")
        answers.read(4)
        for i in range(1500):  # retained, with QoS 1
            s.sendall(b"\x33\x0b\0\x06" + b"a/%04d" % i + b"\0\x011")
            answers.read(4)
    rest.source("house", "MQTT", host="127.0.0.1", port=mqtt.port, label="Sensor",
                topics=["a/+", "$share/g/b"])
    rest.query("q", "MATCH (s:Sensor) RETURN count(s) AS n, sum(s.value) AS sum", ["house"])
    check(rest.rows("q") == [{"n": 1500, "sum": 1500}], f"all come with the load: {rest.rows('q')}")
    check(rest.status("sources", "house")["changes"] == 1500, "each once")
    says(rest, "sources", "house", "raise max_queued_messages")
    mqtt.publish("a/1499", "2")
    becomes(lambda: rest.rows("q"), [{"n": 1500, "sum": 1501}], "and the session goes on")
    rest.node.stop()
    before = rest.node.output().count("raise max_queued_messages")
    rest.node.start()
    wait_for("the advice after a restart",
             lambda: rest.node.output().count("raise max_queued_messages") > before, 60, 0.1)


def a_queue_overflows_during_a_stop(running):
    mqtt, rest = Mosquitto(running, queue=50), drasi.single(running)
    for topic in "abcd":
        mqtt.publish(topic, "open", retain=True)
    rest.source("house", "MQTT", host="127.0.0.1", port=mqtt.port, label="Sensor", topics=["+"])
    rest.query("q", ALL_OF_IT, ["house"])
    rest.query("open", "MATCH (s:Sensor) WHERE drasi.trueFor(s.value = 'open', duration('PT2M')) "
               "RETURN s.topic AS id", ["house"])
    mqtt.publish("b", "closed")
    becomes(lambda: values(rest)["b"], "closed", "a message that is not retained")
    rest.node.stop()
    mqtt.pub("a", "-r", "-l", stdin="".join(f"{i}\n" for i in range(100)))
    mqtt.pub("d", "-r", "-n")
    draco.restart_later(rest.node, 130)
    warning = "2 nodes differ from their retained messages and 1 have none"
    says(rest, "sources", "house", warning)
    becomes(lambda: rest.rows("open"), [{"id": "c"}, {"id": "d"}], "timers run")
    check(sorted(drasi.ever_added(rest, "open")) == ["c", "d"], "after the queue")
    check("timers were dropped" not in str(rest.status("continuousQueries", "open")), "as was intended")
    check(values(rest)["b"] == "closed", "an old retained value replaces no newer one")
    draco.restart_later(rest.node, 130)
    says(rest, "sources", "house", warning)


def other_filters_keep_the_nodes_that_fit(running):
    mqtt, rest = Mosquitto(running), drasi.single(running)

    def source(*topics, label="Sensor"):
        rest.source("house", "MQTT", host="127.0.0.1", port=mqtt.port, label=label, topics=topics)
        rest.wait("sources", "house")

    def rooms():
        return {row["topic"]: row["room"] for row in rest.rows("q")}
    source("door/+", "lamp/+")
    rest.query("q", ALL_OF_IT, ["house"])
    mqtt.publish("window/hall", "3", retain=True)
    mqtt.publish("door/hall", str(2**64 - 1))
    mqtt.publish("lamp/hall", "0.10000000000000001")
    becomes(lambda: values(rest), {"door/hall": 2**64 - 1, "lamp/hall": 0.1}, "a large integer is exact")
    source("door/+", "lamp/+", "window/+")
    becomes(lambda: sorted(rooms()), ["door/hall", "lamp/hall", "window/hall"], "a further filter")
    source("door/{room}", "$share/g/fan/{room}")
    becomes(rooms, {"door/hall": "hall"}, "filters that are gone take their nodes along")
    wait_for("the shared subscription", lambda: mqtt.publish("fan/attic", "1") or len(rooms()) == 2, 60, 0.1)
    check(rooms()["fan/attic"] == "attic", "whose named levels have values")
    check(not rest.status("sources", "house").get("warnings"), "no session counts as lost")
    source("door/+", label="Door")
    becomes(rooms, {}, "another label loads")

    source("$x/+", "y/{topic}")
    wait_for("two nodes, one with a level of the name 'topic'",
             lambda: mqtt.publish("$x/a", "1") or mqtt.publish("y/b", "2") or
             values(rest) == {"$x/a": 1, "b": 2}, 60, 0.1)
    source("+/a", "+/b")
    becomes(lambda: values(rest), {"y/b": 2}, "that node stays, and a wildcard takes no topic with '$'")


def a_source_of_another_kind_is_loaded(running):
    mqtt, (broker, flag) = Mosquitto(running), catalyst(running)
    rest = drasi.single(running, [flag])
    dctl_ok(broker.address, "streams", "create", "changes")
    for table in ("Sensor", "Other"):
        change = {"op": "c", "after": {"id": 1}, "source": {"table": table}}
        dctl_ok(broker.address, "events", "produce", "--stream", "changes", "--type", "change",
                stdin=json.dumps(change) + "\n")
    rest.source("house", "Debezium", stream="changes", keys={"*": ["id"]})
    rest.query("q", "MATCH (o:Other) RETURN o.id AS id", ["house"])
    check(rest.rows("q") == [{"id": 1}], "the source has two labels")
    rest.source("house", "MQTT", host="127.0.0.1", port=mqtt.port, label="Sensor", topics=["#"])
    becomes(lambda: rest.rows("q"), [], "nothing of it stays when it becomes MQTT with one of them")


def breaks_lose_and_double_nothing(running):
    mqtt = Mosquitto(running)
    proxy, cluster = running.add(Proxy(mqtt.port)), drasi.cluster(running)
    rest = drasi.Rest(cluster.followers()[0])

    def counts(n, text, **wanted):
        becomes(lambda: values(rest), wanted, text)
        changes = rest.status("sources", "house")["changes"]
        check(changes == n, f"with {n} changes: {changes}")
    rest.source("house", "MQTT", host="127.0.0.1", port=proxy.port, label="Sensor", topics=["a", "b"])
    rest.query("q", ALL_OF_IT, ["house"])
    proxy.deaf = True
    mqtt.publish("a", "1", "2", "3")
    counts(3, "messages are stored, but their acknowledgements get lost", a=3)
    proxy.remove()
    proxy.deaf = False
    mqtt.publish("b", "1")
    counts(4, "the broker repeats them, and they are left out", a=3, b=1)

    followers, leader = cluster.followers(), wait_for("a leader", cluster.leader, 60)
    for node in followers:
        node.server.freeze()
    mqtt.publish("a", "4", "5")
    leader.kill()
    for node in followers:
        node.server.process.send_signal(signal.SIGCONT)
    mqtt.publish("b", "2")
    rest = drasi.Rest(wait_for("a leader", cluster.leader, 60))
    counts(7, "what a leader could not store comes to the next", a=5, b=2)


def many_repeats_are_dropped_or_reported(running):
    mqtt, rest = Mosquitto(running, more="max_inflight_messages 1000\nlog_type all\n"), drasi.single(running)
    proxy, saved = running.add(Proxy(mqtt.port)), Path(mqtt.directory, "mosquitto.db")
    rest.source("house", "MQTT", host="127.0.0.1", port=proxy.port, label="Sensor", topics=["a"])
    rest.query("q", ALL_OF_IT, ["house"])
    proxy.deaf = True
    mqtt.pub("a", "-l", stdin="".join(f"{i}\n" for i in range(600)))
    becomes(lambda: values(rest), {"a": 599}, "600 acknowledgements get lost")
    proxy.remove()
    proxy.deaf = False
    mqtt.publish("a", "600")
    becomes(lambda: values(rest), {"a": 600}, "the next message")
    changes = rest.status("sources", "house")["changes"]
    check(changes == 601, f"each counts once: {changes}")
    # Messages whose acknowledgement is still on its way would become part of the backlog.
    log = Path(mqtt.server.log)
    wait_for("all acknowledgements", lambda: log.read_bytes().count(b"Received PUBACK") >= 601)

    rest.node.stop()
    mqtt.server.stop()  # a connection that it has not seen end would get the messages, and mark them as sent
    mqtt.start()
    mqtt.pub("a", "-l", stdin="".join(f"{i}\n" for i in range(300)))
    mqtt.server.stop()
    backlog = saved.read_bytes()
    for total in (901, 1201):  # as after a crash, the broker does not know that it has sent them
        saved.write_bytes(backlog)
        mqtt.start()
        rest.node.start()
        becomes(lambda: rest.status("sources", "house")["changes"], total, "the backlog")
        check(("twice" in str(rest.status("sources", "house"))) == (total == 1201), "a warning if it is old")
        rest.node.stop()
        mqtt.server.stop()
    mqtt.start()
    rest.node.start()
    says(rest, "sources", "house", "applied twice")


def a_grant_of_qos_0_ends_with_its_session(running):
    mqtt, rest = Mosquitto(running, second="max_qos 0\n"), drasi.single(running)
    rest.source("house", "MQTT", host="127.0.0.1", port=mqtt.second_port, label="Sensor", topics=["a"])
    says(rest, "sources", "house", "only QoS 0")
    becomes(lambda: rest.status("sources", "house")["available"], True, "the load ends")
    mqtt.remove()
    conf = Path(mqtt.directory, "conf")
    conf.write_text(conf.read_text("ascii").replace("max_qos 0", ""), "ascii")
    mqtt.start()
    says(rest, "sources", "house", "lost the session")
    check("QoS 0" not in str(rest.status("sources", "house")), "the new one has QoS 1")


def a_stall_does_not_end_a_load(running):
    mqtt, rest = Mosquitto(running), drasi.single(running, ["--drasi.sources.timeout=2m"])
    proxy = running.add(Proxy(mqtt.port))
    mqtt.publish("a", "1", retain=True)
    rest.source("house", "MQTT", host="127.0.0.1", port=proxy.port, label="Sensor", topics=["+"])
    rest.query("q", ALL_OF_IT, ["house"])
    mqtt.publish("b", "2")
    becomes(lambda: values(rest), {"a": 1, "b": 2}, "a retained message and another")
    sequence, proxy.asked = rest.status("continuousQueries", "q")["sequence"], False
    proxy.flows.clear()
    rest.dctl("sources", "load", "house")
    wait_for("the end of the quiet time", lambda: proxy.asked or not values(rest), 60, 0.05)
    proxy.flows.set()
    becomes(lambda: values(rest), {"a": 1}, "a load that has stalled")
    check(rest.status("continuousQueries", "q")["sequence"] == sequence + 1, "is one step")
    client = re.search(r" as (drasi\w+) ", mqtt.server.tail(100))[1]
    check(client in rest.dctl("sources", "delete", "house", "--force").err, "a forced deletion names it")


def troubles_of_the_broker(running):
    authority, store = Authority(running.directory("tls")), running.directory("secrets")
    certificate, key = authority.issue("mqtt", "IP:127.0.0.1")
    for name, text in (("right", "hunter2"), ("wrong", "hunter3")):
        with open(os.open(f"{store}/{name}", os.O_CREAT | os.O_WRONLY, 0o600), "w", encoding="ascii") as f:
            f.write(text)
    run(["mosquitto_passwd", "-c", "-b", f"{store}/users", "me", "hunter2"])
    mqtt = Mosquitto(running, f"certfile {certificate}\nkeyfile {key}\npassword_file {store}/users\n")
    rest = drasi.single(running, [f"--secrets.files.url=file://{store}", "--drasi.sources.timeout=2s"])

    def source(secret, port=mqtt.second_port, ssl=True):
        rest.source("house", "MQTT", host="127.0.0.1", port=port, label="Sensor", topics=["+"], ssl=ssl,
                    user="me", password={"kind": "Secret", "name": "files", "key": secret})
    source("right")
    says(rest, "sources", "house", "certificate verify failed")
    rest.node.stop()
    rest.node.flags.append(f"--drasi.sources.ca={authority.ca}")
    rest.node.start()
    source("right", processes.free_port())
    says(rest, "sources", "house", "cannot connect to port")
    source("right", mqtt.port)
    says(rest, "sources", "house", f"port {mqtt.port} takes no login by TLS")
    source("right", ssl=False)
    says(rest, "sources", "house", "if it needs TLS, set 'ssl'")
    source("wrong")
    says(rest, "sources", "house", "not authorised")
    source("right")
    rest.query("q", ALL_OF_IT, ["house"])
    mqtt.publish("a", "1")
    becomes(lambda: values(rest), {"a": 1}, "TLS and a login")

    rest.node.stop()
    mqtt.publish("b", "2")
    mqtt.server.stop()
    mqtt.start()
    rest.node.start()
    becomes(lambda: values(rest), {"a": 1, "b": 2}, "a session outlives a restart of both sides")
    mqtt.server.freeze()
    says(rest, "sources", "house", "the MQTT broker does not answer")
    check(rest.metric('drasi_source_failing{source="house"}') == 1 and
          "does not answer" in rest.node.output(), "so do metric and log")
    mqtt.remove()
    os.unlink(f"{mqtt.directory}/mosquitto.db")
    mqtt.start()
    mqtt.publish("c", "3", retain=True)
    becomes(lambda: values(rest), {"a": 1, "b": 2, "c": 3}, "without its session it subscribes again")
    says(rest, "sources", "house", "the broker has lost the session")
    check("hunter" not in rest.node.output(), "no password is logged")


def ten_times_the_messages(running):
    mqtt, rest = Mosquitto(running), drasi.single(running)
    rest.source("house", "MQTT", host="127.0.0.1", port=mqtt.port, label="Sensor", topics=["a"])
    drasi.grows_linearly(rest, "house", "MATCH (s:Sensor) RETURN s.value AS n",
                         lambda ids: mqtt.pub("a", "-l", stdin="".join(f"{i}\n" for i in ids)), "messages")


main(each_topic_is_a_node, breaks_lose_and_double_nothing, a_stall_does_not_end_a_load,
     retained_messages_beyond_the_queue_are_loaded, other_filters_keep_the_nodes_that_fit,
     a_queue_overflows_during_a_stop, many_repeats_are_dropped_or_reported,
     a_grant_of_qos_0_ends_with_its_session,
     a_source_of_another_kind_is_loaded, troubles_of_the_broker, *[ten_times_the_messages] * ALL)
