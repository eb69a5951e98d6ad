#!/usr/bin/python3
"""A site with a small disk."""
import uuid
from pathlib import Path

import lib  # noqa: F401
import hosts
from catalysts import PATIENCE
from e2e import check, dctl, dctl_ok, main, wait_for
from sites import Centre, events
from streams import wait_for_stream

hosts.enter()
BOOT_ID = "/proc/sys/kernel/random/boot_id"


class Card:
    """64 MiB."""

    def __init__(self, running):
        self.path = running.directory("card")
        hosts.shell(f"ip link set lo up; mount -n -t tmpfs -o size=64m card {self.path}")
        running.add(self)

    def flags(self, service):
        return [f"--service.data_directory={self.path}/{service}", "--service.profile=small"]

    def remove(self):
        hosts.shell(f"umount -n --lazy {self.path}")


def a_full_disk_and_a_power_cut_stop_nothing(running):
    card, centre = Card(running), Centre(running)
    centre.ask("sites", "class", "set", "shop", "--up", "readings")
    blueprint = running.service("blueprint", card.flags("blueprint"))
    site = centre.site("a", flags=card.flags("catalyst"))
    wait_for_stream(site, "readings", PATIENCE)
    centre.catalyst.stop()
    produce = ("events", "produce", "-q", "--stream", "readings", "--type", "t", "-n", "50", "{}")
    site.ask(*produce)
    dctl_ok(blueprint.address, "kv", "set", "color", "blue")
    site.catalyst.kill()
    blueprint.kill()

    boot_id = Path(running.directory("boot"), "id")
    boot_id.write_text(f"{uuid.uuid4()}\n", encoding="ascii")
    hosts.shell(f"cat /dev/zero >{card.path}/log 2>/dev/null || true; mount -n --bind {boot_id} {BOOT_ID}")
    centre.catalyst.start(PATIENCE)
    try:
        site.catalyst.start(PATIENCE)
        blueprint.spawn().listening(PATIENCE)
    finally:
        hosts.shell(f"umount -n {BOOT_ID}")
    wait_for("the backlog", lambda: len(events(centre, "readings")) == 50, PATIENCE, 0.1)
    wait_for("the record", lambda: "blue" in dctl(blueprint.address, "kv", "get", "color").out, PATIENCE, 0.1)
    done = dctl(site.address, *produce)
    check(done.code != 0 and len(done.err.splitlines()) <= 2, f"events are refused, briefly: {done.err}")
    Path(card.path, "log").unlink()
    wait_for("a write", lambda: dctl(blueprint.address, "kv", "set", "color", "red").code == 0, PATIENCE, 0.1)


def confirmed_events_make_room(running):
    card, centre = Card(running), Centre(running)
    centre.ask("sites", "class", "set", "shop", "--up", "default")
    site = centre.site("a", flags=card.flags("catalyst"))

    def store(megabytes):
        words = ("events", "produce", "-q", "--type", "t", "-n", "20", "x" * 100_000)
        for _ in range(megabytes // 2):
            wait_for("room", lambda: dctl(site.address, *words).code == 0, PATIENCE, 0.5)

    def first():
        done = site.ask("events", "consume", "default", "--from", "earliest", "-n", "1", "-o", "json")
        return int(done.json()["sequence"])
    site.ask("groups", "create", "default/slow", "--from", "earliest")
    store(34)
    centre.until("a", "all is copied", lambda s: s["flows"][0]["stored"] >= 340)
    check(first() == 1, "what a group has not handled stays")
    site.ask("groups", "delete", "default/slow")
    store(40)
    shown = centre.until("a", "more than the disk holds is copied", lambda s: s["flows"][0]["stored"] >= 740)
    check(shown["lost"] == 0 and first() > 1, "and nothing is lost")


main(a_full_disk_and_a_power_cut_stop_nothing, confirmed_events_make_room)
