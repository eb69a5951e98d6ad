#!/usr/bin/python3
"""A year without a visit, and 400 days without power: three machines with TLS, whose clocks move in steps.

The test stands in for systemd: it runs the timers after each step, and starts a service again that has
ended. No command repairs anything. Only --all has the year, and all five services.
"""
import json
import os
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
import hosts  # noqa: E402

hosts.enter_for_each_case()
import host_clocks  # noqa: E402
from e2e import ALL, check, main, note, run, wait_for  # noqa: E402
from frozen import flip, journal_records  # noqa: E402
from hosts import ADDRESSES, NAMES, shell  # noqa: E402
from machines import (CLUSTERS, PATIENCE_S, TAKE_CONTEXT, at, boot, dctl, first_machine, found,  # noqa: E402
                      install, machines, on, power_off, refused, until)

SERVICES = (*CLUSTERS, "fuse") if ALL else ("blueprint", "catalyst")
DAYS = range(7, 372, 7)


def on_each(script, among=NAMES):
    with ThreadPoolExecutor() as pool:
        return list(pool.map(lambda host: on(host, script), among))


def three_machines():
    host_clocks.begin()
    first_machine(*SERVICES)
    for host in NAMES[1:]:
        install(host, *SERVICES)
        on(None, f"dctl machine add {at(host)} --ssh root@{host}")


def runs(host, service):
    return os.path.exists(f"/proc/{hosts.path(host, f'/run/draft-{service}.pid').read_text()}/exe")


def recovers(what, host=None):
    def well():
        for name in NAMES:
            if not all(runs(name, service) for service in SERVICES):
                boot(name)
        return '"one_may_fail": true' in on(host, "dctl machine list -o json --timeout 5s || true")
    wait_for(what, well, 2 * PATIENCE_S, every=1)
    check(True, what)


class Writer(threading.Thread):
    """Records and events, as the operator on the workstation."""

    def __init__(self):
        super().__init__(daemon=True)
        self.records, self.events, self.ending = set(), set(), threading.Event()
        self.start()

    def run(self):
        for number in range(10**6):
            name = f"w{number}"
            if dctl("kv", "set", name, "v") is not None:
                self.records.add(name)
            if dctl("events", "produce", "--type", name, "{}") is not None:
                self.events.add(name)
            if self.ending.wait(2):
                return

    def goes_on(self):
        before = len(self.records), len(self.events)
        wait_for("writes", lambda: len(self.records) > before[0] and len(self.events) > before[1], PATIENCE_S)

    def stop(self):
        self.ending.set()
        self.join()


def has_all(records, events):
    stored = {record["key"] for record in wait_for("records", lambda: dctl("kv", "list", "w"), PATIENCE_S, 1)}
    consume = ["/mnt/bin/dctl", "events", "consume", "--from=earliest", "--until-end", "-o", "json"]
    done = wait_for("events", lambda: (ran := run(consume)).code == 0 and ran, PATIENCE_S, 1)
    lost = records - stored | events - {json.loads(line)["event"]["type"] for line in done.out.splitlines()}
    check(not lost, f"all {len(records)} records and {len(events)} events are there {sorted(lost)[:5] or ''}")


# --- what happens on the way ---


def a_disk_is_wiped(day):
    power_off("n2")
    on("n2", "rm -r /var/lib/draft/*")


def bits_flip(day):
    power_off("n1")
    for folder in ("blueprint/consensus/journal", "catalyst/journal"):
        segment = min(hosts.path("n1", f"/var/lib/draft/{folder}").glob("*.seg"))
        flip(segment, journal_records(segment)[1][0] + 30)


def a_clock_goes_wrong(day):
    """The timer runs at each change of the clock. While that is wrong, it may fail."""
    host_clocks.set_day(day + 300, ["n3"])
    note(on("n3", "dctl machine renew --timeout 10s || true"))
    host_clocks.set_day(day, ["n3"])
    on("n3", "systemctl start draft-renew")


def a_certificate_is_revoked(day):
    shell("dctl machine certificate ann --with-context --to ann; dctl machine revoke ann")
    refused(None, "cd ann; dctl kv get w0", "revoked")


def the_authority_is_rotated(day):
    before = Path("operator/ca.pem").read_text()
    on(None, "dctl machine rotate --ssh 'root@{name}'; dctl machine rotate --finish --ssh 'root@{name}'")
    check(before not in on("n1", "cat /etc/draft/machine/ca.pem"), "the former authority is gone")


def a_year_passes(running):
    events = {60: a_disk_is_wiped, 120: bits_flip, 180: a_clock_goes_wrong, 240: a_certificate_is_revoked,
              300: the_authority_is_rotated}
    with machines("year"):
        three_machines()
        writer = Writer()
        for step, day in enumerate(DAYS):
            host_clocks.set_day(day)
            on_each("systemctl start draft-renew")
            if events and day >= min(events):
                event = events.pop(min(events))
                event(day)
                recovers(f"day {day}: {event.__name__.replace('_', ' ')}, and any one machine may fail")
            writer.goes_on()
            saved, saver = (set(writer.records), set(writer.events)), NAMES[step % len(NAMES)]
            on(saver, "systemctl start draft-backup")
        writer.stop()
        recovers("the year is over")
        has_all(writer.records, writer.events)
        until("the only findings are of repairs",
              lambda: {f["reason"].split(":")[0] for f in found().values()
                       if not f["id"].startswith("node-repaired/")} == {"moved_aside"})

        on(saver, "cp $(ls /var/backups/draft/*.tar | tail -n 1) /mnt/home/last.tar")
        for host in NAMES:
            power_off(host)
        on_each("rm -r /var/lib/draft /etc/draft /var/backups/draft")
        install("n4", *SERVICES)
        on("n4", f"dctl machine restore /mnt/home/last.tar {at('n4')}")
        shell(f"sed -i 's/^endpoint:.*/endpoint: {ADDRESSES['n4']}:2221/' operator/draft.yaml")
        has_all(*saved)
        check(dctl("kv", "set", "restored", "v"), "one machine is restored from the last archive")


def all_machines_are_off_for_400_days(running):
    with machines("400-days"):
        three_machines()
        writer = Writer()
        writer.goes_on()
        writer.stop()
        for host in NAMES:
            power_off(host)
        host_clocks.set_day(400)
        for host in NAMES:
            boot(host)
        refused("n1", "dctl kv get w0", "expired")
        on_each("systemctl start draft-renew")
        recovers("the timers bring the platform back", "n3")
        on_each("openssl x509 -in /etc/draft/machine/machine.pem -noout -checkend 31000000")
        shell(TAKE_CONTEXT)
        has_all(writer.records, writer.events)
        until("it takes writes", lambda: dctl("events", "produce", "--type", "back", "{}") is not None)


main(all_machines_are_off_for_400_days, *[a_year_passes] * ALL)
