#!/usr/bin/python3
"""The bridge and devices as they are sold: QoS 0, clean sessions, one root for readings and commands."""
import re
import socket
import time
from pathlib import Path

import lib  # noqa: F401
import hosts

hosts.enter_for_each_case()
from catalysts import PATIENCE, SMALL, ask  # noqa: E402
from e2e import check, main, processes, run, wait_for  # noqa: E402
from mqtt_broker import Mosquitto, connected, counted, says  # noqa: E402
from sites import Centre, events, findings_of  # noqa: E402


def start_bridge(running, *flags, more=""):
    hosts.shell("ip link set lo up")
    broker = Mosquitto(running, more)
    node = running.service("catalyst", [*SMALL, *broker.flags, *flags])
    for stream in ("readings", "commands"):
        ask(node.address, "streams", "create", stream)
    connected(node)
    return broker, node


def restart(node, *flags):
    node.stop()
    node.flags += flags
    connected(node.start(PATIENCE))


def command(node, topic, data, *more):
    ask(node.address, "events", "produce", "-s", "commands", "-t", "mqtt.publish", "--subject", topic,
        *more, data)


def counts(node, outcome, n):
    wait_for(f"{n} {outcome}", lambda: counted(node, outcome) >= n, PATIENCE, 0.05)


def readings_with_qos_0_outlast_a_restart(running):
    broker, node = start_bridge(running)
    for first, end in ((0, node.stop), (100, node.kill)):
        end()
        lines = "".join(f"{n}\n" for n in range(first, first + 100))
        broker.client("pub", "sensors/n", "-q", "0", "-l", data=lines.encode())
        counts(node.start(PATIENCE), "stored", 100)
    check([e["data"] for e in events(node, "readings")] == list(range(200)), "once and in order")


def a_broker_that_would_lose_them_is_reported(running):
    broker, node = start_bridge(running, more="upgrade_outgoing_qos false\n")
    broker.client("pub", "sensors/n", "-q", "0", "-m", "1")
    says(node, "upgrade_outgoing_qos")
    node.stop()
    broker.client("pub", "sensors/n", "-q", "0", "-m", "2")
    restart(node, "--catalyst.mqtt.allow-qos-0=true")
    counts(node, "stored", 1)
    says(node, '"mqtt":true')


def commands_wait_for_their_device(running):
    broker, node = start_bridge(running)
    broker.server.stop()
    for n in range(5):
        command(node, "cmd/plug", str(n))
    broker.start()
    counts(node, "retried", 6)  # more than the group has deliveries
    command(node, "cmd/lamp", '{"on":true}', "-x", "mqttretain=true")
    counts(node, "published", 1)
    check(broker.client("sub", "cmd/lamp", "-V", "5", "-C", "1", "-F", "%r %C") == b"1 application/json\n",
          "a retained command needs no subscriber, and waits for no other topic")
    check(broker.client("sub", "cmd/plug", "-q", "0", "-C", "5") == b"0\n1\n2\n3\n4\n", "all, in order")
    restart(node, "--catalyst.mqtt.retry-time=0s")
    command(node, "cmd/nobody", "on")
    counts(node, "published", 1)


def the_centre_learns_of_undelivered_commands_and_skipped_messages(running):
    hosts.shell("ip link set lo up")
    broker, centre = Mosquitto(running, "retain_available false\n"), Centre(running)
    centre.ask("sites", "class", "set", "shop", "--up", "readings", "--down", "commands")
    site = centre.site("shop-7", records=True, flags=[*broker.flags, "--catalyst.mqtt.retry-time=1s"])
    connected(site.catalyst)
    broker.client("pub", "sensors/freezer", "-q", "0", "-m", '{"celsius":-18}')
    got = centre.ask("events", "consume", "readings", "--from", "earliest", "--subject", "sensors/>",
                     "-n", "1", "-o", "json")
    check(got.json()["event"]["data"] == {"celsius": -18}, "the guide's message")
    command(centre, "cmd/plug", "off", "-x", "site=shop-7")
    command(centre, "cmd/lamp", "off", "-x", "site=shop-7", "-x", "mqttretain=true")
    centre.until("shop-7", "dead letters", lambda s: "dead letter" in findings_of(s).get("unhealthy", ""))
    for reason in ("nobody has subscribed", "Retain not supported"):
        wait_for(reason, lambda: reason in site.ask("dlq", "peek", "commands/draft.mqtt", "-o", "json").out,
                 PATIENCE, 0.1)
    broker.client("pub", "sensors/list", "-s", data=b"x" * 1200000)
    centre.until("shop-7", "the large message", lambda s: "'sensors/list' was skipped" in str(s))


def a_command_expires_at_the_broker(running):
    broker, node = start_bridge(running)
    broker.client("sub", "cmd/#", "-V", "5", "-c", "-i", "valve", "-E")
    soon = int(time.time()) + 3
    for data, end in (("open", soon), ("shut", soon + 3600)):
        command(node, "cmd/valve", data, "-x", time.strftime("expirytime=%FT%TZ", time.gmtime(end)))
    counts(node, "published", 1)
    end = max(soon, time.time()) + 4
    wait_for("the deadline", lambda: time.time() > end, PATIENCE, 0.2)
    got = broker.client("sub", "cmd/#", "-V", "5", "-c", "-i", "valve", "-C", "1", "-F", "%p %E").split()
    check(got[0] == b"shut" and 3000 < int(got[1]) < 3603, f"only the later one, with its time: {got}")


def readings_and_commands_share_a_root(running):
    broker, node = start_bridge(running, "--catalyst.mqtt.subscribe=z/#", "--catalyst.mqtt.publish=z/+/set")
    check("is not retried" in node.output(), "the log names the price")
    broker.client("sub", "z/+/set", "-c", "-i", "plug", "-E")
    for version in ("3.1.1", "5"):
        restart(node, f"--catalyst.mqtt.version={version}")
        command(node, "z/plug/set", "on", "-x", "expirytime=2200-01-01T00:00:00Z")
        check(broker.client("sub", "z/+/set", "-c", "-i", "plug", "-C", "1") == b"on\n", f"MQTT {version}")
        counts(node, "ignored", 1)
    for kind in ("text/csv", "no media type"):
        broker.client("pub", "z/plug", "-V", "5", "-D", "publish", "content-type", kind, "-m", "1")
    counts(node, "stored", 2)
    got = [(e["subject"], e.get("datacontenttype")) for e in events(node, "readings")]
    check(got == [("z/plug", "text/csv"), ("z/plug", None)], f"only readings, with their type: {got}")

    page = Path(processes.SOURCE, "docs/reference/mqtt.md").read_text("utf-8")
    families = re.findall(r"`\[(.*)\]` \| `\[(.*)\]`", page.replace(", ", ","))
    subscribe, publish = map(",".join, zip(*families))
    before = node.output().count("overlap")
    restart(node, f"--catalyst.mqtt.subscribe={subscribe}", f"--catalyst.mqtt.publish={publish}")
    check(len(families) == 6 and node.output().count("overlap") <= before, "the page's rows can be combined")
    for subscribe, publish, code in (("z/#", "z/+/#", 2), ("z/+/a", "+/+/+", 2), ("z", "z/#", 2),
                                     ("z/#", "z", 0), ("z/+/a", "z/b/+", 0), ("#", "cmd/#", 0)):
        done = run([*node.argv(), f"--catalyst.mqtt.subscribe={subscribe}",
                    f"--catalyst.mqtt.publish={publish}", "--check-config"])
        check(done.code == code, f"{subscribe} with {publish}: {done.code}")


def a_possible_repeat_can_be_stored_with_a_mark(running):
    broker, node = start_bridge(running, "--catalyst.mqtt.store-possible-repeats=true")
    node.stop()
    broker.server.stop()
    saved = (broker.folder / "mosquitto.db").read_bytes()
    for _ in range(2):  # as after a power cut, the broker uses the packet ids again
        (broker.folder / "mosquitto.db").write_bytes(saved)
        broker.start()
        broker.client("pub", "sensors/door", "-l", data=b"open\nshut\n")
        counts(node.start(PATIENCE), "stored", 2)
        node.stop()
        broker.server.stop()
    got = [(e["data"], e.get("mqttrepeat")) for e in events(node.start(PATIENCE), "readings")]
    check(got == [("open", None), ("shut", None), ("open", True), ("shut", True)], str(got))


def only_stored_messages_are_acknowledged_and_dup_is_seen(running):
    hosts.shell("ip link set lo up")
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(PATIENCE)
        node = running.service("catalyst", [
            *SMALL, f"--catalyst.mqtt.url=mqtt://127.0.0.1:{listener.getsockname()[1]}",
            "--catalyst.mqtt.subscribe=a", "--catalyst.mqtt.version=3.1.1", "--catalyst.mqtt.stream=one"])
        ask(node.address, "streams", "create", "one", "--max-events=1", "--when-full=refuse-new")

        def is_acknowledged(packet_id, dup):
            with listener.accept()[0] as broker:
                broker.settimeout(PATIENCE)
                answers = broker.recv(1000)
                broker.sendall(b"\x20\2\1\0" + bytes([0x32 | dup << 3, 6]) + b"\0\1a\0%cx" % packet_id)
                while data := broker.recv(1000):
                    if b"\x40\2\0%c" % packet_id in (answers := answers + data):
                        return True
            return False
        check(is_acknowledged(1, False) and is_acknowledged(1, True), "a message and its repeat")
        check(not is_acknowledged(2, False), "but not one that the stream refuses")
    check(counted(node, "repeated") == 1 and "in doubt" not in node.output(), "DUP leaves no doubt")


main(readings_with_qos_0_outlast_a_restart, a_broker_that_would_lose_them_is_reported,
     commands_wait_for_their_device, the_centre_learns_of_undelivered_commands_and_skipped_messages,
     a_command_expires_at_the_broker, readings_and_commands_share_a_root,
     a_possible_repeat_can_be_stored_with_a_mark, only_stored_messages_are_acknowledged_and_dup_is_seen)
