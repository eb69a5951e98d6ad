#!/usr/bin/python3
"""A backup of Catalyst that an earlier build took is restored whole."""
import glob
import lzma
import os
import sys
from pathlib import Path

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "e2e", "lib"))
from catalysts import PATIENCE, SMALL, ask  # noqa: E402
from e2e import check, main, processes, run  # noqa: E402

ONCE = "events produce --stream once --type t --source /shop --id the-one {}"


def do(node, line):
    return ask(node.address, *line.split())


def a_backup_is_restored(running):
    archives = sorted(glob.glob(f"{HERE}/*/streams_backup/*.xz"))
    check(archives, f"there are {len(archives)} sets")
    for archive in archives:
        node = running.add(processes.service("catalyst", SMALL))
        file = Path(running.directory("backup"), "catalyst.draft")
        file.write_bytes(lzma.decompress(Path(archive).read_bytes()))
        done = run([*node.argv(), "--restore", str(file)], cwd=node.directory, seconds=PATIENCE)
        check(done.code == 0, f"{os.path.relpath(archive, HERE)}: {done.out}{done.err}")
        node.start(PATIENCE)
        do(node, ONCE)  # a duplicate of a purged event
        streams = {s["name"]: (s["first_sequence"], s["last_sequence"])
                   for s in do(node, "streams list -o json").json()}
        check(streams == {"default": (1, 0), "once": (2, 1), "orders": (11, 100)}, f"the streams: {streams}")
        events = do(node, "events consume orders --from earliest --until-end -o json").out
        check(events.count('"amount":5') == len(events.splitlines()) == 90, "the events")
        check(do(node, "groups get orders/billing -o json").json()["lag"] == 40, "the group's position")


def make(running):
    """A new set from today's programs."""
    folder = Path(HERE, os.environ["DRAFT_COMPAT_NEW"], "streams_backup")
    folder.mkdir(parents=True, exist_ok=True)
    node = running.service("catalyst", SMALL)
    for line in ("streams create orders", "groups create orders/billing --from earliest",
                 'events produce --stream orders --type order.placed -n 100 {"amount":5}',
                 "events consume orders --group billing -n 60", "streams purge orders --before 11",
                 "streams create once --dedupe 3650d", ONCE, "streams purge once"):
        do(node, line)
    node.stop()  # saves the group's position
    node.start(PATIENCE)
    file = Path(running.directory("backup"), "catalyst.draft")
    ask(node.address, "cluster", "backup", str(file), "--service", "catalyst")
    (folder / "catalyst.draft.xz").write_bytes(lzma.compress(file.read_bytes()))


if "DRAFT_COMPAT_NEW" in os.environ:
    main(make)
main(a_backup_is_restored)
