#!/usr/bin/python3
"""A centre and a site that an earlier build has left go on: key, class, report, marks and records."""
import glob
import json
import os
import re
import sys
import tarfile
from pathlib import Path

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "e2e", "lib"))
from catalysts import PATIENCE  # noqa: E402
from e2e import check, main, processes, wait_for  # noqa: E402
from mqtt_broker import Mosquitto, connected  # noqa: E402
from sites import Centre, Site, events  # noqa: E402


def exchange(centre, site, n):
    """One more event each way; then each stream has `n`."""
    site.ask("events", "produce", "--stream", "readings", "--type", "t", "{}")
    centre.ask("events", "produce", "--stream", "commands", "--type", "t", "-x", "site=a", "{}")
    copies = ((centre, "readings"), (site, "commands"))
    wait_for("the events", lambda: all(len(events(*copy)) >= n for copy in copies), PATIENCE, 0.1)
    check(all(len(events(*copy)) == n for copy in copies), f"{n} events each way, each once")


def a_centre_and_a_site_go_on(running):
    archives = sorted(glob.glob(f"{HERE}/*/sites/stopped.tar.xz"))
    check(archives, f"there are {len(archives)} sets")
    for archive in archives:
        folder = Path(running.directory("sites"))
        with tarfile.open(archive) as tar:
            tar.extractall(folder)
        centre = Centre(running)
        start_with(centre.catalyst, folder / "centre")
        shown = centre.show("a")
        check(shown["class"] == "shop" and shown["seen_time"] and shown["report"]["version"], "its report")
        shop = centre.ask("sites", "class", "list", "-o", "json").json()[0]
        check((shop["up"], shop["down"], shop["silence_ms"]) == (["readings"], ["commands"], 3600000),
              "its class")
        text = re.sub(r"centre: .*", f"centre: 127.0.0.1:{centre.port}", (folder / "file").read_text("ascii"))
        has_mqtt = (folder / "has-mqtt").exists()
        site = Site(running, text, Mosquitto(running).flags if has_mqtt else [], records=True, start=False)
        os.rename(folder / "site", site.catalyst.data)
        site.catalyst.start(PATIENCE)
        wait_for("the stored record", lambda: site.value("tax") == "19", PATIENCE, 0.1)
        exchange(centre, site, 3)
        if has_mqtt:
            check(shop["streams"][0]["bytes_max"] == 8 << 20, "the settings of its class")
            wait_for("the session that this broker lacks", lambda: "lost the session" in site.readiness(),
                     PATIENCE, 0.1)


def start_with(node, data):
    node.stop()
    if os.path.exists(node.data):
        processes.rmtree(node.data)
    os.rename(data, node.data)
    node.start(PATIENCE)


def the_backlogs_of_killed_ones_arrive(running):
    archives = sorted(glob.glob(f"{HERE}/*/sites/killed.tar.xz"))
    check(archives, f"there are {len(archives)} sets")
    for archive in archives:
        folder = Path(running.directory("sites"))
        with tarfile.open(archive) as tar:
            tar.extractall(folder)
        expected = json.loads((folder / "expected.json").read_text("ascii"))
        centre = Centre(running, records=True)
        start_with(centre.blueprint, folder / "centre-blueprint")
        start_with(centre.catalyst, folder / "centre")
        text = re.sub(r"centre: .*", f"centre: 127.0.0.1:{centre.port}", (folder / "file").read_text("ascii"))
        site = Site(running, text, records=True, start=False)
        start_with(site.blueprint, folder / "site-blueprint")
        start_with(site.catalyst, folder / "site")
        for node, stream, numbers in ((centre, "readings", expected["readings_at_centre"]),
                                      (site, "commands", expected["commands_at_site"])):
            wait_for(stream, lambda: len(events(node, stream)) >= len(numbers), PATIENCE, 0.1)
            check([event["data"] for event in events(node, stream)] == numbers, f"{stream}: {numbers}")
        check(centre.show("a")["lost"] == expected["lost"], "the loss is still counted")
        check(site.value("tax") == expected["tax_at_site"], "the site has its record")


def make(running):
    """A new set from today's programs."""
    folder = Path(HERE, os.environ["DRAFT_COMPAT_NEW"], "sites")
    folder.mkdir(parents=True, exist_ok=True)
    centre = Centre(running, records=True)
    centre.ask("sites", "class", "set", "shop", "--up", "readings", "--down", "commands", "--silence", "1h")
    centre.kv("set", "site-class/shop/tax", "19")
    centre.ask("sites", "class", "stream", "shop", "readings", "--take", "type=r.>", "--max-bytes", "8MiB")
    broker = Mosquitto(running)
    site = centre.site("earlier", flags=broker.flags, records=True)
    centre.until("earlier", "its link", lambda s: "report" in s)
    site.catalyst.stop()
    site.file.write_text(centre.add("a"), encoding="ascii")
    connected(site.catalyst.start(PATIENCE))
    for n in (1, 2):
        exchange(centre, site, n)
    centre.until("a", "its records", lambda s: s["records"] == "current" and "report" in s)
    site.catalyst.stop()
    centre.catalyst.stop()
    with tarfile.open(folder / "stopped.tar.xz", "w:xz") as tar:
        tar.add(centre.catalyst.data, "centre")
        tar.add(site.catalyst.data, "site")
        tar.add(site.file, "file")
        tar.addfile(tarfile.TarInfo("has-mqtt"))


if "DRAFT_COMPAT_NEW" in os.environ:
    main(make)
main(a_centre_and_a_site_go_on, the_backlogs_of_killed_ones_arrive)
