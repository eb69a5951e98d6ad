#!/usr/bin/python3
"""The directory of a replicated Catalyst opens whole, takes a new member, and hands over to it."""
import glob
import os
import subprocess
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "e2e", "lib"))
from catalysts import PATIENCE, SMALL, ask, join, leads  # noqa: E402
from e2e import check, dctl, main, wait_for  # noqa: E402

NODE = [*SMALL, "--raft.node-id=n1", "--raft.host=127.0.0.1"]
ONCE = "events produce --stream once --type t --source /shop --id the-one {}"


def do(node, line):
    return ask(node.address, *line.split())


def holds_all(node, text):
    streams = {s["name"]: (s["first_sequence"], s["last_sequence"])
               for s in do(node, "streams list -o json").json()}
    check(streams == {"default": (1, 0), "once": (2, 1), "orders": (11, 300)}, f"{text}: {streams}")
    events = do(node, "events consume orders --from earliest --until-end -o json").out
    check(events.count('"amount":5') == len(events.splitlines()) == 290, "the events")
    check(do(node, "groups get orders/billing -o json").json()["lag"] == 240, "the group's position")
    do(node, ONCE)
    check(do(node, "streams get once -o json").json()["last_sequence"] == 1, "a purged event is a duplicate")


def a_replicated_journal_opens(running):
    archives = sorted(glob.glob(f"{HERE}/*/replicated/*.tar.xz"))
    check(archives, f"there are {len(archives)} sets")
    for archive in archives:
        directory = running.directory("compat")
        subprocess.run(["tar", "-xJf", archive, "-C", directory], check=True)
        old = running.service("catalyst", NODE, directory=directory)
        holds_all(old, os.path.relpath(archive, HERE))
        new = join(running, old.address, "n2")
        wait_for("the hand-over", lambda: leads(new) or not dctl(new.address, "cluster", "remove", "n1"),
                 PATIENCE, 0.2)
        holds_all(new, "on a new node")


def make(running):
    """A new set from today's programs. It has records of a lone node, a checkpoint, and entries on both
    sides of it, with appends, trims and a forgotten stream."""
    folder = f"{HERE}/{os.environ['DRAFT_COMPAT_NEW']}/replicated"
    os.makedirs(folder, exist_ok=True)
    node = running.service("catalyst", NODE)
    orders = 'events produce --stream orders --type order.placed -n 100 {"amount":5}'
    for line in ("streams create orders", orders, "groups create orders/billing --from earliest"):
        do(node, line)
    node.stop()
    node.flags += ["--catalyst.replicated=true", "--raft.checkpoint_entries=100"]
    node.start()
    for line in ("events consume orders --group billing -n 60", "streams create once --dedupe 3650d", ONCE,
                 "streams purge once", *[orders.replace("100", "1")] * 100, "streams create gone",
                 "events produce --stream gone --type t {}", orders, "streams purge orders --before 11",
                 "streams delete gone"):
        do(node, line)
    node.kill()
    subprocess.run(["tar", "-cJf", f"{folder}/killed.tar.xz", "-C", node.directory, "catalyst"], check=True)


if "DRAFT_COMPAT_NEW" in os.environ:
    main(make)
main(a_replicated_journal_opens)
