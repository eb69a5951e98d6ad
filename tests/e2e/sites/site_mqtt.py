#!/usr/bin/python3
"""The bridge to Debian's Mosquitto, with the settings of the guide."""
import os
from pathlib import Path

import lib  # noqa: F401
import hosts
from catalysts import PATIENCE
from certificates import Authority
from e2e import check, main, note, processes, run, wait_for
from mqtt_broker import Mosquitto, connected
from sites import Centre, events, findings_of

hosts.enter()
hosts.shell("ip link set lo up")
CLASS = ("sites", "class", "set", "shop", "--up", "readings", "--down", "commands")


def counted(site, outcome):
    return site.catalyst.metric(f'catalyst_mqtt_messages_total{{outcome="{outcome}"}}') or 0


def reports(centre, text):
    centre.until("a", text, lambda s: text in findings_of(s).get("unhealthy", ""))


def numbered_messages_arrive_once_through_kills_and_a_full_disk(running):
    broker, centre, card = Mosquitto(running), Centre(running), running.directory("card")
    centre.ask(*CLASS)
    hosts.shell(f"mount -n -t tmpfs -o size=128m card {card}")
    site = centre.site("a", flags=[*broker.flags, f"--service.data_directory={card}/catalyst",
                                   "--service.profile=small"])

    def send(first, end, padding=0):
        broker.client("pub", "sensors/n", "-l",
                      data="".join(f"{n}{' ' * padding}\n" for n in range(first, end)).encode())
    connected(site.catalyst)
    site.catalyst.kill()
    for first in range(0, 8000, 2000):
        send(first, first + 2000)
        site.catalyst.spawn().listening(PATIENCE)
        wait_for("some messages", lambda: counted(site, "stored"), PATIENCE, 0.001)
        note(f"{counted(site, 'repeated')} repeats")
        site.catalyst.kill()
    site.catalyst.start(PATIENCE)
    hosts.shell(f"cat /dev/zero >{card}/log 2>/dev/null || true")
    send(8000, 10000, padding=3000)
    wait_for("the refusal", lambda: "no bridge to" in site.readiness(), PATIENCE, 0.1)
    os.unlink(f"{card}/log")
    centre.until("a", "all", lambda s: s["flows"][0]["stored"] >= 10000)
    check([int(e["data"]) for e in events(centre, "readings")] == list(range(10000)), "once and in order")
    site.catalyst.stop()
    hosts.shell(f"umount -n --lazy {card}")


def repeats_odd_messages_and_other_filters(running):
    broker, centre = Mosquitto(running), Centre(running)
    centre.ask(*CLASS)
    broker.client("pub", "sensors/kept", "-r", "-m", "old")
    site = centre.site("a", flags=broker.flags)
    connected(site.catalyst)
    site.catalyst.stop()
    for data in (b"x" * (2 << 20), b"\xff\0", b"same", b"same"):
        broker.client("pub", "sensors/tür", "-s", data=data)
    broker.client("pub", "sensors/empty", "-n")
    broker.server.stop()
    unacknowledged = (broker.folder / "mosquitto.db").read_bytes()
    for outcome in ("stored", "repeated"):
        (broker.folder / "mosquitto.db").write_bytes(unacknowledged)
        broker.start()
        site.catalyst.start(PATIENCE)
        connected(site.catalyst)
        wait_for(outcome, lambda: counted(site, outcome) >= 4, PATIENCE, 0.05)
        check(counted(site, "skipped") == 1, f"four are {outcome}, and one is skipped")
        site.catalyst.stop()
        broker.server.stop()
    broker.start()
    site.catalyst.flags[-1] = "--catalyst.mqtt.subscribe=other"
    connected(site.catalyst.start(PATIENCE))
    for topic in ("sensors/late", "other"):
        broker.client("pub", topic, "-m", topic)
    wait_for("the last", lambda: "other" in [e["subject"] for e in events(centre, "readings")], PATIENCE, 0.1)
    got = events(centre, "readings")
    data = [e.get("data_base64", e.get("data")) for e in got]
    check(data == ["old", "/wA=", "same", "same", "", "other"], f"each once: {data}")
    check(got[0]["mqttretain"] and got[1]["subject"] == "sensors/tür", "with their attributes")


def commands_wait_for_the_broker_and_its_loss_is_reported(running):
    broker, centre = Mosquitto(running), Centre(running)
    centre.ask(*CLASS)
    site = centre.site("a", flags=broker.flags)
    centre.until("a", "healthy", lambda s: "report" in s and s["health"] == "healthy")
    broker.client("sub", "#", "-c", "-i", "valve", "-E")
    broker.server.stop()
    reports(centre, "no bridge to mqtt://")
    for kind, topic, data in (("mqtt.publish", "cmd/valve", "open"), ("door.open", "cmd/valve", "no"),
                              ("mqtt.publish", "else", "no"), ("mqtt.publish", "cmd/#", "no"),
                              ("mqtt.publish", "cmd/valve", "shut")):
        centre.ask("events", "produce", "--stream", "commands", "-x", "site=a", "--type", kind,
                   "--subject", topic, data)
    broker.start()
    check(broker.client("sub", "#", "-c", "-i", "valve", "-C", "2") == b"open\nshut\n", "in order")
    wait_for("two dead letters", lambda: [s["events"] for s in site.ask(
        "streams", "list", "commands.", "-o", "json").json()] == [2], PATIENCE, 0.1)
    broker.server.stop()
    (broker.folder / "mosquitto.db").unlink()
    broker.start()
    reports(centre, "has lost the session")
    broker.client("pub", "sensors/a", "-m", "1")
    wait_for("a message of the new session", lambda: events(centre, "readings"), PATIENCE, 0.1)


def tls_a_password_and_wrong_settings(running):
    folder, port = running.directory("tls"), processes.free_port()
    authority = Authority(folder)
    certificate, key = authority.issue("broker", "IP:127.0.0.1")
    run(["mosquitto_passwd", "-c", "-b", f"{folder}/users", "pi", "sesame"])
    Path(folder, "mqtt").touch(0o600)
    Path(folder, "mqtt").write_text("sesame\n")
    broker = Mosquitto(running, f"password_file {folder}/users\nlistener {port} 127.0.0.1\n"
                                f"certfile {certificate}\nkeyfile {key}\n")
    flags = [f"--catalyst.mqtt.url=mqtts://127.0.0.1:{port}", "--catalyst.mqtt.subscribe=a",
             "--catalyst.mqtt.user=pi", "--catalyst.mqtt.password-secret=mqtt",
             f"--secrets.files.url=file://{folder}"]
    node = running.service("catalyst", flags)
    wait_for("an unknown authority", lambda: b"verif" in processes.http(node.url("/readyz"))[2], PATIENCE)
    connected(running.service("catalyst", [*flags, f"--catalyst.mqtt.ca={authority.ca}"]))
    for wrong, reason in (("cmd/+", "covers"), ("$share/g/cmd/a", "covers"), ("a/+,a/b", "twice"),
                          ("a/#/b", "no topic filter")):
        node = running.add(processes.service("catalyst", [*broker.flags[:-1],
                                                          f"--catalyst.mqtt.subscribe={wrong}"])).spawn()
        wait_for(reason, lambda: not node.alive() and reason in node.output(), PATIENCE)


main(numbered_messages_arrive_once_through_kills_and_a_full_disk, repeats_odd_messages_and_other_filters,
     commands_wait_for_the_broker_and_its_loss_is_reported, tls_a_password_and_wrong_settings)
