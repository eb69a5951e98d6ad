#!/usr/bin/python3
"""The commands of the guide to sites print what it shows, and the reference lists every metric."""
import os
import re
from pathlib import Path

import lib  # noqa: F401
import console
from catalysts import PATIENCE
from e2e import check, main, processes, wait_for
from sites import Centre

PORTS = ("2221", "2220", "2620", "7221", "7220", "8221", "8220")


def the_guide(running):
    folder = Path(running.directory("guide"))
    for program in ("blueprint", "catalyst", "echo"):  # they end with the shell, also after a failure
        (folder / program).write_text(
            f'#!/bin/sh\nexec setpriv --pdeathsig KILL {processes.BIN}/{program} "$@"\n', encoding="utf-8")
        (folder / program).chmod(0o755)
    os.chdir(folder)
    # A port may contain the digits of another, so all are marked before any is replaced.
    addresses = {port: f"@{n}@" for n, port in enumerate(PORTS)}
    addresses |= {f"@{n}@": str(port) for n, port in enumerate(processes.free_ports(len(PORTS)))}
    console.follow("docs/guide/sites.md", {"PATH": f"{folder}:{processes.BIN}:{os.environ['PATH']}"},
                   varying=r"127\.0\.0\.1:\d+|\d+ (s|min) ago", addresses=addresses)


def the_metrics(running):
    centre = Centre(running)
    centre.ask("sites", "class", "set", "shop", "--up", "readings")
    centre.site("a")
    wait_for("the count", lambda: centre.catalyst.metric('catalyst_sites{health="unseen"}') == 0, PATIENCE)
    metrics = processes.http(centre.catalyst.url("/metrics"))[2].decode()
    served = set(re.findall(r"^# TYPE (catalyst_site\w+)", metrics, re.M))
    page = Path(processes.SOURCE, "docs/reference/sites.md").read_text(encoding="utf-8")
    listed = set(re.findall(r"^\| `(catalyst_site\w+)`", page, re.M))
    check(served <= listed, f"the reference lacks {sorted(served - listed) or 'no metric'}")
    dashboard = Path(processes.SOURCE, "monitoring/dashboard.json").read_text(encoding="utf-8")
    shown = set(re.findall(r"catalyst_site\w+", dashboard))
    check(shown and shown <= served, f"the dashboard's metrics of sites are served: {sorted(shown)}")


main(the_guide, the_metrics)
