#!/usr/bin/python3
"""The commands of the guide to events print what it shows, and the reference lists every metric."""
import re
from pathlib import Path

import lib  # noqa: F401
import console
from e2e import check, dctl_ok, main, processes, wait_for


def the_guide(running):
    catalyst = running.service("catalyst")
    console.follow("docs/guide/events.md", {"DRAFT_EVENTS_ENDPOINT": catalyst.address},
                   varying=r"[\d-]{10}T[\d:.]+Z", addresses={"http://127.0.0.1:2320": catalyst.url("")})


def the_metrics(running):
    catalyst = running.service("catalyst")
    dctl_ok(catalyst.address, "groups", "create", "g")
    wait_for("its first measurement",
             lambda: b"catalyst_group_lag{" in processes.http(catalyst.url("/metrics"))[2])
    metrics = processes.http(catalyst.url("/metrics"))[2].decode()
    served = set(re.findall(r"^# TYPE (catalyst_\w+)", metrics, re.M))
    served.add("catalyst_group_lag_max")  # appears with the 1,000th group
    served.add("catalyst_streams_lost")  # appears with a stream in NATS or Kafka
    served |= {"catalyst_leading", "catalyst_terms_total", "catalyst_relayed_calls_total"}  # in a cluster
    page = Path(processes.SOURCE, "docs/reference/catalyst.md").read_text(encoding="utf-8")
    listed = set(re.findall(r"^\| `(catalyst_\w+)`", page, re.M))
    check(listed == served, f"the reference and /metrics differ in {sorted(listed ^ served) or 'nothing'}")


main(the_guide, the_metrics)
