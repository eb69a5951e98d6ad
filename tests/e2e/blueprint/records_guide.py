#!/usr/bin/python3
"""The commands of the guide to records print what that page shows."""
import lib  # noqa: F401
import console
from e2e import dctl, main, wait_for

VARYING = r"[0-9a-f-]{36}|\b\d+\b"  # pids, ports and revisions


def the_guide(running):
    cluster = running.cluster(1)
    running.echo(cluster)
    wait_for("echo", lambda: " healthy" in dctl(cluster.endpoint, "services", "list").out)
    console.follow("docs/guide/records.md", {"DRAFT_ENDPOINT": cluster.endpoint}, VARYING)


main(the_guide)
