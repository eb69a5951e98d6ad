#!/usr/bin/python3
"""The bridge to Mosquitto when a leader, the broker, a clock or a disk goes wrong."""
import os
import shutil
import signal
import socket
import time
from datetime import datetime
from pathlib import Path

import lib  # noqa: F401
import hosts

hosts.enter_for_each_case()
from catalysts import PATIENCE, SMALL, Catalysts, ask  # noqa: E402
from e2e import ALL, check, dctl, main, processes, wait_for  # noqa: E402
from mqtt_broker import Mosquitto, connected, counted, says  # noqa: E402
from sites import Centre, blueprint_flags, events  # noqa: E402


def start_broker(running, more=""):
    """Also returns the flags of a bridge into the stream "default"."""
    hosts.shell("ip link set lo up")
    broker = Mosquitto(running, more)
    return broker, [broker.flags[0], broker.flags[-1]]


def send(broker, lines):
    for at in range(0, len(lines), 2000):  # mosquitto_pub slows down with the length of its queue
        data = "".join(f"{line}\n" for line in lines[at:at + 2000])
        broker.client("pub", "sensors/n", "-l", data=data.encode())


def faketime(offset):
    return {"LD_PRELOAD": "/usr/$LIB/faketime/libfaketimeMT.so.1", "FAKETIME": offset,
            "FAKETIME_DONT_FAKE_MONOTONIC": "1", "FAKETIME_FORCE_MONOTONIC_FIX": "0"}


def the_next_leader_goes_on_without_a_gap_or_a_repeat(running):
    broker, flags = start_broker(running)
    nodes, each = Catalysts(running, start=False), 20000 if ALL else 2000
    for node in nodes.nodes:
        node.flags += [*flags, "--catalyst.mqtt.publish=cmd/#"]
    nodes.start()
    ask(nodes.led().address, "streams", "create", "commands")
    for first, fault in ((0, signal.SIGKILL), (each, signal.SIGSTOP)):
        leader = nodes.led()
        others = [node for node in nodes.nodes if node is not leader]
        connected(leader)
        for node in others:  # the leader takes messages, and cannot learn that they are stored
            node.server.freeze()
        send(broker, range(first, first + each))
        if fault == signal.SIGKILL:
            leader.kill()
        else:
            os.kill(leader.server.pid, fault)
        for node in others:
            os.kill(node.server.pid, signal.SIGCONT)
        wait_for("the next bridge", lambda: any(n.metric("catalyst_mqtt_connected") for n in others),
                 PATIENCE, 0.1)
        if fault == signal.SIGKILL:
            leader.start(PATIENCE)
        else:
            os.kill(leader.server.pid, signal.SIGCONT)
    leader = nodes.led()
    wait_for("the last", lambda: int(ask(leader.address, "streams", "get", "default", "-o", "json").json()
                                     ["events"]) >= 2 * each, PATIENCE, 0.3)
    got = [int(e["data"]) for e in events(leader, "default")]
    jumps = [(a, b) for a, b in zip(got, got[1:]) if b != a + 1]
    check(got == list(range(2 * each)), f"once and in order {jumps[:5]}")
    check(not any("are in doubt" in node.output() for node in nodes.nodes), "and without a doubt")
    broker.client("sub", "cmd/#", "-c", "-i", "valve", "-E")
    ask(leader.address, "events", "produce", "--stream", "commands", "--type", "mqtt.publish",
        "--subject", "cmd/valve", "open")
    check(broker.client("sub", "cmd/#", "-c", "-i", "valve", "-C", "1") == b"open\n", "commands go back")


def a_cluster_with_a_broker_on_each_machine_is_told(running):
    _, flags = start_broker(running)
    nodes = Catalysts(running, [*flags, "--service.network.bind_address=0.0.0.0",
                                "--service.network.plaintext=true"])
    leader = nodes.led()
    says(next(node for node in nodes.nodes if node is not leader), "nobody reads the broker")


def equal_messages_after_a_crash_of_the_broker_are_no_repeats(running):
    broker, flags = start_broker(running)
    node = running.service("catalyst", [*SMALL, *flags])
    connected(node)
    for end, total in ((signal.SIGTERM, 20), (signal.SIGKILL, 40)):  # the packet ids return to the saved one
        broker.server.stop(end)
        says(node, "no bridge")
        broker.start()
        connected(node)
        send(broker, ["pulse"] * 20)
        wait_for("the messages", lambda: counted(node, "stored", "repeated") == total, PATIENCE, 0.05)
    check(counted(node, "stored") == 40, f"{counted(node, 'stored')} of 40 pulses are stored")


def a_backlog_that_the_broker_has_saved_is_stored_once(running):
    broker, flags = start_broker(running)
    node = running.service("catalyst", [*SMALL, *flags])
    connected(node)
    node.stop()
    send(broker, range(2500))
    broker.server.stop()
    unacknowledged = (broker.folder / "mosquitto.db").read_bytes()
    for outcome in ("stored", "repeated"):
        (broker.folder / "mosquitto.db").write_bytes(unacknowledged)
        broker.start()
        node.start(PATIENCE)
        wait_for("the messages", lambda: counted(node, "stored", "repeated") == 2500, PATIENCE, 0.05)
        check(counted(node, outcome) == 2500, f"all are {outcome}")
        if outcome == "repeated":
            says(node, "may have been new")
        broker.server.stop()
        node.stop()


def a_full_queue_and_forgotten_repeats_are_reported(running):
    broker, flags = start_broker(running, "max_queued_messages 100\n")
    node = running.service("catalyst", [*SMALL, *flags])
    connected(node)
    ask(node.address, "streams", "create", "other")
    node.stop()
    send(broker, range(1200))
    broker.server.stop()
    unacknowledged = (broker.folder / "mosquitto.db").read_bytes()
    broker.start()
    connected(node.start(PATIENCE))
    wait_for("the queue", lambda: counted(node, "stored") >= 100, PATIENCE, 0.05)
    check("are in doubt" not in node.output(), "a backlog alone raises no doubt")
    send(broker, ["after the gap"])
    says(node, "raise max_queued_messages")
    node.stop()
    connected(node.start(PATIENCE))
    says(node, "raise max_queued_messages")
    node.stop()
    node.flags.append("--catalyst.mqtt.stream=other")  # it has only the newest messages
    connected(node.start(PATIENCE))
    send(broker, range(5))
    wait_for("the newest", lambda: counted(node, "stored") >= 5, PATIENCE, 0.05)
    broker.server.stop()
    (broker.folder / "mosquitto.db").write_bytes(unacknowledged)
    broker.start()
    says(node, "may be doubled")


def what_the_broker_denies_is_reported(running):
    acl = Path(running.directory("acl"), "acl")
    acl.write_text("topic sensors/#\ntopic cmd/valve\ntopic write alarms\n", "ascii")
    broker, flags = start_broker(running, f"acl_file {acl}\nmax_packet_size 1000\n")
    node = running.service("catalyst", [*SMALL, flags[0], f"{flags[1]},alarms",
                                        "--catalyst.mqtt.publish=cmd/#"])
    ask(node.address, "streams", "create", "commands")
    connected(node)
    broker.client("sub", "cmd/valve", "-c", "-i", "valve", "-E")
    broker.client("pub", "alarms", "-m", "fire")
    send(broker, ["allowed"])
    for topic, data in (("cmd/door", "open"), ("cmd/valve", "x" * 2000), ("cmd/valve", "open")):
        ask(node.address, "events", "produce", "--stream", "commands", "--type", "mqtt.publish",
            "--subject", topic, data)
    wait_for("the answers", lambda: counted(node, "denied", "published", "stored") == 4, PATIENCE, 0.05)
    check(counted(node, "denied") == 2, "two commands are denied")
    dead = wait_for("dead letters", lambda: [s["name"] for s in ask(
        node.address, "streams", "list", "commands.", "-o", "json").json() if s["events"] == 2], PATIENCE)
    check("Not authorized" in events(node, dead[0])[0]["deadreason"], "with the broker's reason")
    check("no message" not in node.output(), "a new filter may be silent")
    node.stop()
    node.env = faketime("+1h")
    node.start(PATIENCE)
    wait_for("the silent filter", lambda: '"filter":"alarms"' in node.output(), PATIENCE, 0.1)
    check(node.output().count("no message") == 1, "and no other is logged")


def a_command_beyond_a_quota_is_sent_again(running):
    hosts.shell("ip link set lo up")
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(PATIENCE)
        node = running.service("catalyst", [
            *SMALL, f"--catalyst.mqtt.url=mqtt://127.0.0.1:{listener.getsockname()[1]}",
            "--catalyst.mqtt.publish=valve", "--catalyst.mqtt.commands=default"])
        with listener.accept()[0] as broker:
            broker.settimeout(PATIENCE)
            broker.recv(1000)
            broker.sendall(b"\x20\3\0\0\0")  # CONNACK
            ask(node.address, "events", "produce", "--type", "mqtt.publish", "--subject", "valve", "open")
            for reason in (b"\x97", b"\0"):
                packet = broker.recv(1000)
                check(b"valve" in packet, "the command")
                broker.sendall(b"\x40\3" + packet.split(b"valve")[1][:2] + reason)  # PUBACK
            wait_for("its end", lambda: counted(node, "published") == 1, PATIENCE, 0.05)


def a_grant_of_qos_0_is_remembered_in_either_version(running):
    broker, flags = start_broker(running, "max_qos 0\n")
    node = running.service("catalyst", [*SMALL, *flags])
    for more in ([], ["--catalyst.mqtt.version=3.1.1"]):
        says(node, "only QoS 0")
        node.stop()
        node.flags += more
        connected(node.start(PATIENCE))
    check(all(f"({protocol}, c0" in broker.server.tail(100) for protocol in ("p5", "p2")), "both are spoken")
    node.stop()
    broker.server.stop()
    conf = broker.folder / "conf"
    conf.write_text(conf.read_text("ascii").replace("max_qos 0", ""), "ascii")
    broker.start()
    connected(node.start(PATIENCE))
    send(broker, ["kept"])
    got = wait_for("the message", lambda: events(node, "default"), PATIENCE, 0.1)
    check("mqttid" in got[0], "a corrected broker is asked for QoS 1 again")


def a_missing_plugin_or_password_asks_for_a_restart(running):
    _, flags = start_broker(running)
    says(running.service("catalyst", [*SMALL, *flags, "--catalyst.mqtt.password-secret=no"]), "restart")
    processes.BIN = os.path.dirname(shutil.copy(f"{processes.BIN}/catalyst", running.directory("bin")))
    says(running.service("catalyst", [*SMALL, *flags]), "restart Catalyst once the package")


def a_node_without_the_settings_is_named(running):
    _, flags = start_broker(running)
    blueprint = running.service("blueprint")
    nodes = Catalysts(running, blueprint_flags(blueprint), start=False)
    first, *others = nodes.nodes
    first.flags += flags
    nodes.start()
    wait_for("the finding", lambda: "lacks the catalyst.mqtt" in dctl(
        blueprint.address, "status", "-o", "json").out, PATIENCE, 0.3)

    def leads():
        dctl(nodes.led().address, "cluster", "transfer", first.name, "--cluster-secret", nodes.secret)
        return nodes.led() is first
    wait_for("the node with the settings", leads, PATIENCE, 0.3)
    connected(first)
    first.stop()
    wait_for("the next leader's check", lambda: any(
        b"an earlier leader" in processes.http(node.url("/readyz"))[2] for node in others), PATIENCE, 0.1)


def each_address_of_a_name_is_tried(running):
    broker, flags = start_broker(running)
    names = Path(running.directory("names"), "hosts")
    names.write_text("127.0.0.1 localhost\n::1 localhost\n", "ascii")
    hosts.shell(f"mount -n --bind {names} /etc/hosts")
    connected(running.service("catalyst", [*SMALL, *(f.replace("127.0.0.1", "localhost") for f in flags)]))


def two_bridges_with_one_client_id_say_so(running):
    _, flags = start_broker(running)
    for node in [running.service("catalyst", [*SMALL, *flags], name=name) for name in "ab"]:
        says(node, "catalyst.mqtt.client-id")


def a_wrong_clock_misdates_no_message(running):
    broker, _ = start_broker(running)
    centre = Centre(running)
    centre.ask("sites", "class", "set", "shop", "--up", "readings", "--down", "commands")
    site = centre.site("a", flags=broker.flags, start=False)
    site.catalyst.env = faketime("-30d")
    connected(site.catalyst.start(PATIENCE))
    send(broker, ["linked"])
    centre.catalyst.stop()
    site.catalyst.stop()
    send(broker, ["alone"])
    connected(site.catalyst.start(PATIENCE))
    centre.catalyst.start(PATIENCE)
    wait_for("both", lambda: len(events(centre, "readings")) == 2, PATIENCE, 0.1)
    for event in events(centre, "readings"):
        check(abs(datetime.fromisoformat(event["time"]).timestamp() - time.time()) < 3600, event["time"])


def a_frozen_broker_is_reported(running):
    broker, flags = start_broker(running)
    node = running.service("catalyst", [*SMALL, *flags])
    connected(node)
    broker.server.freeze()
    says(node, "does not answer")
    os.kill(broker.server.pid, signal.SIGCONT)
    send(broker, ["late"])
    wait_for("the message", lambda: events(node, "default"), PATIENCE, 0.1)


main(the_next_leader_goes_on_without_a_gap_or_a_repeat, a_cluster_with_a_broker_on_each_machine_is_told,
     equal_messages_after_a_crash_of_the_broker_are_no_repeats,
     a_backlog_that_the_broker_has_saved_is_stored_once,
     a_full_queue_and_forgotten_repeats_are_reported, a_node_without_the_settings_is_named,
     what_the_broker_denies_is_reported, a_grant_of_qos_0_is_remembered_in_either_version,
     a_missing_plugin_or_password_asks_for_a_restart, a_command_beyond_a_quota_is_sent_again,
     each_address_of_a_name_is_tried, two_bridges_with_one_client_id_say_so,
     a_wrong_clock_misdates_no_message, *[a_frozen_broker_is_reported] * ALL)
