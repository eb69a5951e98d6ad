#!/usr/bin/python3
"""The commands of the README's first screen and of the guide to records print what those pages show."""
import lib  # noqa: F401
import console
from e2e import dctl, main, wait_for

VARYING = r"[0-9a-f-]{36}|\b\d+\b"  # pids, ports and revisions


def follow(running, page):
    cluster = running.cluster(1)
    running.echo(cluster)
    wait_for("echo", lambda: " healthy" in dctl(cluster.endpoint, "services", "list").out)
    console.follow(page, {"DRAFT_ENDPOINT": cluster.endpoint}, VARYING)


def the_readme(running):
    follow(running, "README.md")


def the_guide(running):
    follow(running, "docs/guide/records.md")


main(the_readme, the_guide)
