#!/usr/bin/python3
"""The guide to alarms, with its own files and commands, through restarts and cuts.

A minute of the guide takes 0.2 s. A busy machine can thus make a shop or a plug late in earnest, so each
job is judged by what the centre's stream has recorded.
"""
import contextlib
import itertools
import json
import os
import re
import select
import signal
import socket
import subprocess
import time
from collections import namedtuple
from datetime import datetime
from pathlib import Path

import lib  # noqa: F401
import draco
import drasi
from cable import Cable
from catalysts import PATIENCE, SMALL, Catalysts, ask
from consumers import becomes, says
from e2e import ALL, check, main, note, processes, run, wait_for
from mqtt_broker import Mosquitto, connected
from mqtt_devices import ROOT, Gateway
from sites import Site, events as site_events

MINUTE = 0.2
HEARTBEAT, WARM, OFFLINE, OVERDUE = (n * MINUTE for n in (10, 20, 40, 5))
GRACE = 30 if ALL else 4
ROUNDING = 0.002
BRIDGE = "#bridge"
SENSORS = ("freezer-1", "freezer-2", "freezer-3", "door")

Alarm = namedtuple("Alarm", "query site name since")
Event = namedtuple("Event", "site name sent stored data")


def read_guide():
    """The blocks of the guide. The one minute that allows for the clocks stays."""
    text = Path(processes.SOURCE, "docs/guide/alarms.md").read_text("utf-8")
    text = re.sub(r"\{minutes: (?!1\})(\d+)\}",
                  lambda found: f"{{milliseconds: {round(int(found[1]) * MINUTE * 1000)}}}", text)
    text = text.replace("heartbeat: 10m", f"heartbeat: {HEARTBEAT:g}s")
    text = text.replace("gracePeriod: 2m", f"gracePeriod: {GRACE}s")
    names = ("class", "catalyst.yaml", "extension.yaml", "alarm.sh", "alarms.yaml", "apply", "door",
             "plant", "streams", "siteless", "retire")
    return dict(zip(names, re.findall(r"^```\w+\n(.*?)^```", text, re.S | re.M), strict=True))


def parse_time(text):
    return datetime.fromisoformat(text).timestamp()


def outlast(seconds):
    end = time.monotonic() + seconds
    wait_for("the deadline", lambda: time.monotonic() > end, seconds + 30, 0.1)


class Centre:
    """Blueprint, Catalyst, Draco and Drasi on three nodes each."""

    def __init__(self, running):
        self.guide, self.folder = read_guide(), running.directory("guide")
        for name, text in self.guide.items():
            Path(self.folder, name).write_text(text, "utf-8")
        self.blueprint = running.cluster()
        entry = "--service.entrypoint=" + ",".join(f"http://{a}" for a in self.blueprint.addresses)
        self.catalyst, self.ports = Catalysts(running, [entry], start=False), processes.free_ports(3)
        for node, port in zip(self.catalyst.nodes, self.ports):
            node.flags.append(f"--catalyst.sites.port={port}")
        self.draco = draco.start_cluster(running, 3, [entry], start=False)
        self.drasi = drasi.cluster(running, 3, [entry, f"--brokers.catalyst.url={self.catalyst.endpoint}"],
                                   start=False)
        self.clusters = [self.blueprint, self.catalyst, self.draco, self.drasi]
        self.env = {"PATH": f"{processes.BIN}:{os.environ['PATH']}", "TMPDIR": self.folder,
                    "DRAFT_ENDPOINT": self.blueprint.endpoint,
                    "DRAFT_EVENTS_ENDPOINT": self.catalyst.endpoint,
                    "DRAFT_EXTENSIONS_ENDPOINT": self.draco.endpoint,
                    "DRAFT_QUERIES_ENDPOINT": self.drasi.endpoint}
        self.seen, self.outages = {}, []
        self.start()
        *commands, agent = (self.guide["class"] + self.guide["apply"]).splitlines()
        for command in commands:
            self.run(command)
        running.add(processes.Server(["sh", "-c", f"exec {agent}"], self.folder, {**os.environ, **self.env},
                                     f"{self.folder}/agent.log"))
        for query in ("warm", "silent", "offline", "unconfirmed"):
            self.rows(query)

    def run(self, command):
        """It is repeated, because a busy machine causes elections."""
        def succeeds():
            done = run(["sh", "-c", command], env=self.env, cwd=self.folder, seconds=PATIENCE)
            print(done.err, end="")
            return done.code == 0
        wait_for(command, succeeds, PATIENCE, 1)

    def start(self):
        for node in [node.spawn() for c in self.clusters for node in c.nodes if not node.alive()]:
            node.listening(PATIENCE).wait_ready(PATIENCE)

    def kill_leaders(self):
        for node in [wait_for("a leader", c.leader, PATIENCE) for c in self.clusters]:
            node.kill()

    def lose_power(self, seconds):
        began = time.time()
        for node in (node for c in reversed(self.clusters) for node in c.nodes):
            node.kill()
        outlast(seconds)
        self.outages.append((began, time.time()))
        self.start()

    def rows(self, query):
        def read():
            status, page = drasi.Rest(self.drasi.living()[0]).call(
                "GET", f"/v1/continuousQueries/{query}/results")
            return status == 200 and page
        return wait_for(f"the rows of {query}", read, PATIENCE, 0.2)["rows"]

    def jobs(self):
        """The alarm and the status of each execution."""
        def read():
            hub = draco.Hub(self.draco.living()[0])
            with contextlib.suppress(draco.Refused):
                return [[(self.read_alarm(hub, e), e["status"]) for e in hub.executions()]]
            return None
        return wait_for("the executions", read, PATIENCE, 0.2)[0]

    def read_alarm(self, hub, execution):
        if execution["executionId"] not in self.seen:
            row = json.loads(hub.on("Inspect", execution)["request"]["requestData"])
            name = row["device"].split("/")[2] if "device" in row else BRIDGE
            self.seen[execution["executionId"]] = Alarm(execution["properties"]["query"], row["site"], name,
                                                        parse_time(row["since"]))
        return self.seen[execution["executionId"]]

    def expect(self, query, shop, name=BRIDGE):
        """For `offline`, the job must be that of the open alarm."""
        def has_job():
            since = [a.since for a, _ in self.jobs() if a[:3] == (query, shop.name, name)]
            return since and (query != "offline" or any(
                row["site"] == shop.name and parse_time(row["since"]) in since for row in self.rows(query)))
        wait_for(f"{query} for {shop.name}/{name}", has_job, PATIENCE, 0.3)
        check(True, f"{query}: {shop.name}/{name}")

    def events(self):
        done = ask(self.catalyst.endpoint, "events", "consume", "readings", "--from", "earliest",
                   "--until-end", "-o", "json")
        return [Event(e["site"], e["subject"].removeprefix(f"{ROOT}/"), parse_time(e["time"]),
                      parse_time(d["time"]), e["data"])
                for d in map(json.loads, done.out.splitlines()) for e in [d["event"]]]

    def await_event(self, shop, name, condition):
        wait_for(f"an event of {shop.name}/{name}", lambda: any(
            e[:2] == (shop.name, name) and condition(e) for e in self.events()), PATIENCE, 0.4)

    def await_heartbeats(self, shops):
        now = time.time()
        for shop in shops:
            self.await_event(shop, BRIDGE, lambda e: e.sent > now)


class Shop:
    def __init__(self, running, centre, name, first_node=0):
        self.name, self.broker = name, Mosquitto(running)
        ports = centre.ports[first_node:] + centre.ports[:first_node]
        self.cables = [running.add(Cable(port)) for port in ports]
        text = re.sub(r"(?m)^centre: .*", "centre: " + ", ".join(f"127.0.0.1:{c.port}" for c in self.cables),
                      ask(centre.catalyst.endpoint, "sites", "add", name, "--class", "shop").out)
        config = self.broker.folder / "catalyst.yaml"
        config.write_text(centre.guide["catalyst.yaml"].replace("1883", str(self.broker.port)))
        self.catalyst = Site(running, text, [f"--config={config}", "--catalyst.site.report-interval=1m"],
                             name=name).catalyst
        self.temperatures = dict.fromkeys(SENSORS, -18)
        self.gateway = running.add(Gateway(self.broker.port, 2 * MINUTE, self.temperatures,
                                           {"freezer-1-plug"}))

    def cut(self):
        """Neither end is told."""
        for cable in self.cables:
            cable.silent = True

    def mend(self):
        for cable in self.cables:
            cable.silent = False
            for connection in list(cable.clients):
                with contextlib.suppress(OSError):
                    connection.shutdown(socket.SHUT_RDWR)


def find_warm_spells(events):
    """The start and the length of each, for one sensor."""
    readings = (e for e in events if e.data["temperature"] is not None)
    for warm, spell in itertools.groupby(readings, lambda e: e.data["temperature"] > -15):
        times = [e.sent for e in spell]
        if warm:
            yield times[0], max(times) - times[0]


def is_true(alarm, shop, events, outages):
    """`events` are those of the alarm's subject."""
    if alarm.query == "warm":
        return any(abs(start - alarm.since) < ROUNDING and length > WARM - ROUNDING
                   for start, length in find_warm_spells(events))
    if alarm.query == "silent":
        return shop.temperatures.get(alarm.name) is None or shop.gateway.longest_pause > HEARTBEAT / 2
    if alarm.query == "unconfirmed":
        return not any(alarm.since < e.stored < alarm.since + OVERDUE for e in events)
    due = alarm.since + OFFLINE
    due = max([due, *(end + GRACE for began, end in outages if began + 1 < due < end)])
    return not any(alarm.since + ROUNDING < e.stored < due - MINUTE for e in events)


def judge(centre, shops):
    centre.await_heartbeats(shops)
    wait_for("all shops to be online", lambda: not centre.rows("offline"), PATIENCE, 0.3)
    wait_for("all jobs", lambda: all(status == "Succeeded" for _, status in centre.jobs()), PATIENCE, 0.3)
    alarms, events = [alarm for alarm, _ in centre.jobs()], centre.events()
    check(len(alarms) == len(set(alarms)), f"each of {len(alarms)} alarms has one job")
    for shop in shops:
        note(f"{shop.name}: the sensors paused for at most {shop.gateway.longest_pause:.1f} s")
        for alarm in (a for a in alarms if a.site == shop.name):
            own = [e for e in events if e[:2] == alarm[1:3]]
            check(is_true(alarm, shop, own, centre.outages), f"it is true: {alarm}")


def open_shops(running):
    centre = Centre(running)
    shops = [Shop(running, centre, f"shop-{n}") for n in (7, 8, 9)]
    for shop in shops:
        centre.await_event(shop, SENSORS[-1], bool)
    centre.await_heartbeats(shops)
    return centre, shops


def each_true_alarm_starts_one_job(running):
    centre, shops = open_shops(running)
    online, cut, brokerless = shops
    online.temperatures.update({"freezer-1": -5, "freezer-3": -5, "lamp-plug": 27})
    online.temperatures["freezer-2"] = None  # its probe has broken
    brokerless.broker.server.stop()

    cut.temperatures["door"] = 3  # the centre's last reading is warm, but the door is closed in time
    centre.await_event(cut, "door", lambda e: e.data["temperature"] == 3)
    cut.cut()
    cut.temperatures.update({"door": -18, "freezer-1": -5})
    del cut.temperatures["freezer-2"]

    centre.expect("warm", online, "freezer-1")
    centre.kill_leaders()
    centre.start()
    centre.expect("silent", online, "freezer-2")
    centre.expect("unconfirmed", online, "freezer-3-plug")
    online.temperatures["freezer-3"] = None
    centre.expect("offline", cut)
    centre.expect("offline", brokerless)

    def spell_is_stored():
        times = [parse_time(e["time"]) for e in site_events(cut.catalyst, "readings")
                 if e["subject"].endswith("freezer-1") and e["data"]["temperature"] == -5]
        return times and times[-1] - times[0] > WARM + ROUNDING
    wait_for("a warm spell behind the cut", spell_is_stored, PATIENCE, 0.5)
    cut.temperatures["freezer-1"] = -18
    brokerless.broker.start()
    online.catalyst.kill()
    online.catalyst.start(PATIENCE)
    cut.mend()
    centre.expect("warm", cut, "freezer-1")
    centre.expect("silent", cut, "freezer-2")
    for shop in (online, cut):
        centre.await_event(shop, "freezer-1-plug", lambda e: e.data == {"state": "ON"})
    judge(centre, shops)
    check(not brokerless.gateway.commands, "a shop with the same topics gets no command")

    def lacks(query, name):
        return all(not row["device"].startswith(f"{online.name}/{ROOT}/{name}") for row in centre.rows(query))
    centre.run("dctl executions list --property device=shop-7/zigbee2mqtt/freezer-1 | grep -q Succeeded")
    check(not lacks("warm", "freezer-1") and not lacks("silent", "freezer-2"), "open alarms have stayed")
    check(lacks("warm", "lamp-plug"), "a plug with a temperature is no freezer")
    check(not lacks("warm", "freezer-3"), "a reading of null ends no alarm")
    online.temperatures["freezer-1"] = -18
    centre.run(centre.guide["retire"])
    for ended in (("warm", "freezer-1"), ("silent", "freezer-2"), ("unconfirmed", "freezer-1")):
        wait_for(f"the end of {ended}", lambda ended=ended: lacks(*ended), PATIENCE, 0.3)


def alarms_outlast_every_outage(running):
    """A freezer warms and a sensor dies as each outage begins. Their alarms stay open to the end."""
    centre, shops = open_shops(running)
    outages = [
        (Shop.cut, Shop.mend),
        (lambda s: s.broker.server.stop(), lambda s: s.broker.start()),
        (lambda s: s.catalyst.stop(), lambda s: s.catalyst.start(PATIENCE)),
        (lambda s: (s.catalyst.kill(), s.broker.server.stop(signal.SIGKILL)),
         lambda s: (s.broker.start(), s.catalyst.start(PATIENCE))),
        (lambda s: s.catalyst.server.freeze(), lambda s: os.kill(s.catalyst.server.pid, signal.SIGCONT)),
        (lambda s: s.broker.server.freeze(), lambda s: os.kill(s.broker.server.pid, signal.SIGCONT)),
        (lambda _: centre.kill_leaders(), None),
        (lambda _: centre.lose_power(OFFLINE + HEARTBEAT), None)]
    for n, ((begin, end), shop) in enumerate(zip(outages, itertools.cycle(shops))):
        shop.temperatures[f"dead-{n}"] = -18
        shop.gateway.plugs.add(f"warm-{n}-plug" if n % 2 else "")
        centre.await_event(shop, f"dead-{n}", bool)
        del shop.temperatures[f"dead-{n}"]
        shop.temperatures[f"warm-{n}"] = -5
        begin(shop)
        if end:
            centre.expect("offline", shop)
            end(shop)
        centre.expect("warm", shop, f"warm-{n}")
        centre.expect("silent", shop, f"dead-{n}")
        if n % 2:
            centre.await_event(shop, f"warm-{n}-plug", bool)
        else:
            centre.expect("unconfirmed", shop, f"warm-{n}-plug")
        centre.start()
        centre.await_heartbeats(shops)
    shops[0].cut()
    centre.expect("offline", shops[0])
    shops[0].mend()
    judge(centre, shops)


def sites_leave_a_frozen_leader(running):
    """Each site dials another node. To the leader's own site the line only seems slow, for minutes."""
    centre = Centre(running)
    shops = [Shop(running, centre, f"shop-{n}", first_node=n) for n in range(3)]
    centre.await_heartbeats(shops)

    def count_links():
        return [Path(shop.catalyst.log).read_text("utf-8").count('"link up"') for shop in shops]
    leader, before = wait_for("a leader", centre.catalyst.leader, PATIENCE), count_links()
    leader.server.freeze()
    began = time.monotonic()
    for shop in shops:
        shop.temperatures["freezer-1"] = -5
    wait_for("new links", lambda: all(a > b for a, b in zip(count_links(), before)), 180 + PATIENCE, 1)
    note(f"all sites have new links after {time.monotonic() - began:.0f} s")
    for shop in shops:
        centre.expect("warm", shop, "freezer-1")
    os.kill(leader.server.pid, signal.SIGCONT)
    judge(centre, shops)


class Board:
    """Mosquitto with the password of the guide to MQTT, all of its filters, and a lone Catalyst and Drasi.

    It is no site, so it has the guide's queries without joins.
    """

    def __init__(self, running):
        self.running, folder = running, running.directory("etc")
        text = Path(processes.SOURCE, "docs/guide/mqtt.md").read_text("utf-8")
        text = text.replace("/etc/mosquitto", folder).replace("/etc/draft", folder)
        _, listener, users, login, *_ = re.findall(r"^```\w*\n(.*?)^```", text, re.S | re.M)
        users = re.sub(r" -o draft|chown .* && ", "", users).replace("-c", "-c -b", 1)
        check(run(["sh", "-ec", users.replace("devices", "devices sesame")]).code == 0, "the users")
        self.broker = Mosquitto(running, listener.replace("listener 1883\n", ""), anonymous=False)
        reference = Path(processes.SOURCE, "docs/reference/mqtt.md").read_text("utf-8")
        filters = ", ".join(re.findall(r"`\[(.*)\]` \| `\[", reference))
        config = Path(folder, "catalyst.yaml")
        config.write_text(login + read_guide()["catalyst.yaml"].replace("1883", str(self.broker.port))
                          .replace("[zigbee2mqtt/+]", f"[{filters}]"))
        self.catalyst = running.service("catalyst", [*SMALL, f"--config={config}"])
        self.folder, guide = folder, read_guide()
        self.run(guide["streams"])
        connected(self.catalyst)
        self.rest = drasi.single(running, [f"--brokers.catalyst.url=http://{self.catalyst.address}"])
        kept = [part for part in guide["alarms.yaml"].split("---\n") if not re.search("joins:|Draco", part)]
        Path(folder, "alarms.yaml").write_text("---\n".join([*kept, guide["siteless"], guide["door"]]))
        done = self.rest.dctl("queries", "apply", "-f", f"{folder}/alarms.yaml")
        check(done.code == 0 and not re.search("warning: (?!.* is loaded)", done.err), f"applied: {done.err}")
        joined = next(part for part in guide["alarms.yaml"].split("---\n") if "name: silent" in part)
        Path(folder, "joined.yaml").write_text(joined.replace("name: silent", "name: joined"))
        check(self.rest.dctl("queries", "apply", "-f", f"{folder}/joined.yaml").code == 0, "one with a join")
        self.rest.query("all", "MATCH (d:Device) RETURN elementId(d) AS id, d.reading, d.received, "
                        "d.measured", ["readings"])

    def run(self, script, **variables):
        env = {"PATH": f"{processes.BIN}:{os.environ['PATH']}",
               "DRAFT_EVENTS_ENDPOINT": self.catalyst.address}
        done = run(["sh", "-ec", script], env={**env, **variables}, cwd=self.folder, seconds=PATIENCE)
        check(done.code == 0, f"the guide's commands succeed: {done.err}")

    def run_job(self, query, row):
        Path(self.folder, "job").write_text(json.dumps({"properties": {"query": query}}))
        Path(self.folder, "request").write_text(json.dumps(row))
        self.run(read_guide()["alarm.sh"], JOB="job", REQUEST="request", EXECUTION_ID="1")

    def publish(self, topic, payload, *flags):
        self.broker.client("pub", topic, "-u", "devices", "-P", "sesame", "-m", payload, *flags)

    def flush(self):
        """Returns the nodes when the source has read all messages so far."""
        topic = f"zigbee2mqtt/{time.monotonic_ns()}-plug"
        self.publish(topic, "{}")
        return wait_for("the last message", lambda: topic in (
            nodes := {row["id"]: row for row in self.rest.rows("all")}) and nodes, PATIENCE, 0.1)

    def await_fresh_readings(self):
        def is_fresh():
            self.publish("zigbee2mqtt/probe-plug", '{"temperature":1}')
            node = self.flush()["zigbee2mqtt/probe-plug"]
            return node["measured"] == node["received"]
        wait_for("the end of the backlog", is_fresh, PATIENCE, 0.1)

    def devices(self, query):
        return sorted(row["device"] for row in self.rest.rows(query))

    def lose_device(self, topic, will):
        """It dies without a word, so the broker publishes its last will."""
        device = subprocess.Popen(
            ["mosquitto_sub", "-h", "127.0.0.1", "-p", str(self.broker.port), "-u", "devices", "-P", "sesame",
             "-t", "$SYS/broker/version", "--will-topic", topic, "--will-payload", will, "--will-retain"],
            stdout=subprocess.PIPE)
        with device:
            try:
                check(select.select([device.stdout], [], [], PATIENCE)[0], "a device has connected")
            finally:
                device.kill()


def each_family_of_devices_raises_its_alarms(running):
    """Each row of the guide's table has a warm freezer, a failed probe and a lost device."""
    board, text = Board(running), Path(processes.SOURCE, "docs/guide/alarms.md").read_text("utf-8")
    families = re.findall(r"(?m)^\| [^|]+ \| `(\S+)` \| `(\S+)` \| `(\S+)` \| `(\S+)` on `(\S+)` \|$", text)
    check(len(families) == 5, "Zigbee2MQTT, Tasmota, two generations of Shelly, and ESPHome")
    refused = run(["mosquitto_pub", "-h", "127.0.0.1", "-p", str(board.broker.port), "-t", "a", "-m", "1"])
    check(refused.code != 0, "a device needs the password")
    board.rest.query("lost", re.search(r"(?m)^    MATCH .* IN .*\n.*", text)[0], ["readings"])
    board.await_fresh_readings()

    def topics(name):
        return sorted(family[0].replace("NAME", name) for family in families)

    def send(name, degrees):
        for topic, payload, failed, _, _ in families:
            message = payload.replace("-18.2", degrees) if degrees else failed
            board.publish(topic.replace("NAME", name), message, "-r")

    def raises(query, name):
        send("warm", "-9.50")
        send("failed", None)
        return set(topics(name)) <= set(board.devices(query))
    send("failed", "-9.5")
    board.publish("zigbee2mqtt/back-door", '{"contact":false,"battery":90}')
    for query, name in (("warm", "warm"), ("silent", "failed")):
        wait_for(f"{query}: {name}", lambda args=(query, name): raises(*args), PATIENCE, 1)
    check(board.devices("warm") == topics("warm"), "the last reading of a failed probe is no warm spell")
    says(board.rest, "continuousQueries", "joined", "join 'BEHIND' joins nothing")
    becomes(lambda: board.devices("door"), ["zigbee2mqtt/back-door"], "a door that has reported once")
    board.rest.query("ajar", "MATCH (d:Device) WITH d, drasi.trueSince(d.contact = false, d.received) AS t "
                     "WHERE d.measured > t RETURN t", ["readings"])
    says(board.rest, "continuousQueries", "ajar", "no node with 'contact' was found that has 'received'")
    for query in ("warm", "silent"):
        status = board.rest.status("continuousQueries", query)
        check("was found" not in str(status), f"{query} has no such warning: {status}")
    board.publish("zigbee2mqtt/back-door", '{"contact":true,"battery":90}')
    becomes(lambda: board.devices("door"), [], "the door is closed")
    board.run_job("warm", next(r for r in board.rest.rows("warm") if r["device"] == "zigbee2mqtt/warm"))
    for *_, will, topic in families:
        board.lose_device(topic.replace("NAME", "lost"), will)
    payload, availability = re.search(r"`(\S+)` on `(\S+/availability)`", text).groups()
    board.publish(availability.replace("NAME", "lost"), payload, "-r")
    board.publish(availability.replace("NAME", "old"), "offline", "-r")
    lost = [topic.replace("NAME", "lost") for topic in (availability, *(f[4] for f in families))]
    becomes(lambda: board.devices("lost"), sorted([*lost, availability.replace("NAME", "old")]),
            "last wills, and the availability of both versions of Zigbee2MQTT")

    board.publish("zigbee2mqtt/dead", '{"temperature":-9}', "-r")
    for name in ("door", "dying", "thawing"):
        board.publish(f"zigbee2mqtt/{name}", '{"temperature":-9}')
    before = board.flush()
    board.catalyst.stop()
    board.publish("zigbee2mqtt/door", '{"temperature":-8}')
    board.publish("zigbee2mqtt/door", '{"temperature":-18,"measured":0}')
    for name in ("dying", "new", "failed", "thawing"):
        board.publish(f"zigbee2mqtt/{name}", '{"temperature":-8}')
    outlast(WARM)
    config = Path(board.catalyst.flags[-1].removeprefix("--config="))
    config.write_text(config.read_text().replace("subscribe: [", "subscribe: [new/filter, "))
    connected(board.catalyst.start(PATIENCE))
    board.await_fresh_readings()
    after = board.flush()
    check(any(e.get("mqttretain") for e in site_events(board.catalyst, "readings"))
          and all(after[topic] == before[topic] for topic in [*topics("warm"), "zigbee2mqtt/dead"]),
          "a retained message is no new reading")
    door = after["zigbee2mqtt/door"]
    check(door["reading"] == -18 and door["measured"] == before["zigbee2mqtt/door"]["measured"],
          f"one that has waited has a value, but no time: {door}")
    waited = {"zigbee2mqtt/dying", "zigbee2mqtt/new", "zigbee2mqtt/failed"}
    check(not waited & set(board.devices("warm")), "so it raises no warm")
    board.publish("zigbee2mqtt/thawing", '{"temperature":-7}')
    becomes(lambda: [row["since"] for row in board.rest.rows("warm") if row["device"].endswith("thawing")],
            [before["zigbee2mqtt/thawing"]["received"]], "a spell that outlasts the outage keeps its start")

    board.catalyst.server.freeze()
    board.publish("zigbee2mqtt/door", '{"temperature":-17}')
    outlast(3.5)
    os.kill(board.catalyst.server.pid, signal.SIGCONT)
    thawed = board.flush()["zigbee2mqtt/door"]
    check((thawed["reading"], thawed["measured"]) == (-17, door["measured"]), f"also in a freeze: {thawed}")
    becomes(lambda: board.devices("unconfirmed"), ["zigbee2mqtt/warm-plug/set"], "the job's command")
    board.publish("zigbee2mqtt/warm-plug", '{"state":"OFF"}')
    board.flush()
    check(board.devices("unconfirmed") == ["zigbee2mqtt/warm-plug/set"], "another state is no answer")
    board.publish("zigbee2mqtt/warm-plug", '{"state":"ON"}')
    becomes(lambda: board.devices("unconfirmed"), [], "the plug has answered")
    wait_for("their silence", lambda: waited <= set(board.devices("silent")), PATIENCE)
    check(all(row["since"] == after[row["device"]]["received"] for row in board.rest.rows("silent")
              if row["device"] in waited), "silent counts from their arrival, so it is never early")
    check(board.rest.status("sources", "readings")["warnings"] == [], "every message could be read")


def a_heartbeat_costs_a_few_steps_for_each_node(running):
    """A query that compared each of 200 commands with each of 200 plugs would be rebuilt."""
    rest, guide = drasi.single(running), read_guide()
    rest.must("PUT", "/v1/queryContainers/default", {"stepsMax": 100000})
    for source, label, suffix in (("readings", "Device", ""), ("commands", "Command", "/set")):
        rest.source(source)
        rest.push(source, *[drasi.node(f"{n}-plug{suffix}", label, site="s", state="ON") for n in range(200)])
    parts = [*guide["alarms.yaml"].split("---\n"),
             *guide["siteless"].replace("name: ", "name: lone-").split("---\n")]
    text = "---\n".join(part for part in parts if "kind: ContinuousQuery" in part)
    check(rest.dctl("queries", "apply", "-f", "-", stdin=text).code == 0, "the queries are applied")
    names = re.findall(r"(?m)^name: (.*)", text)
    for name in names:
        rest.wait("continuousQueries", name)
    for at in (1, 2):
        rest.push("readings", drasi.node(BRIDGE, "Bridge", site="s", at=at))
    for name in names:
        status = rest.status("continuousQueries", name)
        check(status["state"] == "Running" and "cost too much" not in str(status), f"{name}: {status}")


def levels_absent_events_and_heartbeats(running):
    """Minutes keep their length here. The test moves Drasi's clock by restarts."""
    rest, text = drasi.single(running), Path(processes.SOURCE, "docs/guide/alarms.md").read_text("utf-8")
    resources = re.search(r"(?s)```yaml\n(kind: Source\nname: plant\n.*?)```", text)[1]
    heartbeat = re.search(r"(?m)^    curl .*\n.*", text)[0].replace("http://127.0.0.1:2340", "$URL")
    check(rest.dctl("queries", "apply", "-f", "-", stdin=resources).code == 0, "the queries are applied")
    queries = ("falling", "unpaid", "stopped")
    for query in queries:
        rest.wait("continuousQueries", query)

    def has(query, ids, why):
        becomes(lambda: [row["id"] for row in rest.rows(query)], ids, f"{query}: {why}")

    def beat(worker):
        done = run(["sh", "-c", heartbeat.replace("w1", worker) + " --fail"], env={"URL": rest.node.url("")})
        check(done.code == 0, f"a heartbeat of {worker}: {done.err}")

    def push_levels(**levels):
        rest.push("plant", *(drasi.node(tank, "Tank", level=level) for tank, level in levels.items()))
    push_levels(leaking=90, mended=90, used=90, filled=10)
    rest.push("plant", drasi.node("o1", "Order", id=1), drasi.node("o2", "Order", id=2))
    beat("w1")
    beat("w2")
    draco.restart_later(rest.node, 3 * 60)
    beat("w1")
    push_levels(leaking=50, mended=50, used=87, filled=90)
    rest.push("plant", drasi.node("p1", "Payment", orderId=1))
    has("falling", ["leaking", "mended"], "a fast fall, but no slow one")
    push_levels(mended=50)
    has("falling", ["leaking"], "a steady reading ends the alarm")
    draco.restart_later(rest.node, 6 * 60)
    has("stopped", ["w2"], "the worker whose heartbeats have ended")
    has("unpaid", [], "nothing before its time")
    draco.restart_later(rest.node, 17 * 60)
    has("unpaid", [2], "the order without a payment")
    has("falling", [], "the alarm ends without a further reading")
    beat("w2")
    has("stopped", ["w1"], "a heartbeat ends the alarm")
    for query in queries:
        warnings = rest.status("continuousQueries", query)["warnings"]
        check(warnings == [], f"{query} has no warning: {warnings}")


main(each_true_alarm_starts_one_job, each_family_of_devices_raises_its_alarms,
     a_heartbeat_costs_a_few_steps_for_each_node, levels_absent_events_and_heartbeats,
     *[alarms_outlast_every_outage, sites_leave_a_frozen_leader] * ALL)
