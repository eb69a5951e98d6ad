#!/usr/bin/python3
"""What an earlier dctl has released, signed and kept on a machine is read by today's."""
import json
import os
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE / "../e2e/lib"))
import hosts  # noqa: E402
from e2e import check, main, processes, run  # noqa: E402
from follower import Board  # noqa: E402
from printed import holds  # noqa: E402

hosts.enter()
DCTL = f"{processes.BIN}/dctl"
QUESTIONS = {"follow": "machine follow -o json", "parts": "releases parts tiny -o json"}
# Stands in for ssh to a machine with Blueprint 1.0, and keeps the plan that it is sent.
SSH = """#!/bin/sh
cd "$(dirname "$0")"
echo --dctl-begins--
case $* in
*inventory*) echo package draft-blueprint 1.0 all installed; cat plan 2>/dev/null || true ;;
*.sh\\ plan) tee plan >sent ;;
*.sh\\ end) rm plan ;;
esac && echo --dctl-done--
"""


def sets():
    found = sorted(HERE.glob("*/shipping"))
    check(found, f"there are {len(found)} sets")
    return found


def upgrader(running):
    """A folder with that ssh, and a function that runs dctl machine upgrade with it."""
    hosts.shell("ip link set lo up")
    folder, cluster = Path(running.directory("machine")), running.cluster(1)
    (folder / "ssh").write_text(SSH)
    (folder / "ssh").chmod(0o755)
    return folder, lambda *words: run([DCTL, "machine", "upgrade", "--endpoint", cluster.endpoint, *words],
                                      env={"PATH": f"{folder}:{os.environ['PATH']}"}, cwd=folder, seconds=120)


def a_board_goes_on(running):
    board = Board(running, follows=False)
    for one in sets():
        folder = Path(running.directory("set"))
        hosts.shell(f"""rm -rf /var/lib/draft; tar -xf {one}/board.tar.xz -C {folder}
                        cp -r {folder}/draft {folder}/field /var/lib
                        touch /run/systemd/system/draft-app-echo@2.service  # the set has no program
                        mkdir -p /run/units; tail -f /dev/null &
                        echo $! >/run/units/draft-app-echo@2.service.pid""")
        for name, words in QUESTIONS.items():
            done = run([DCTL, *words.split()], cwd=folder, env=board.env)
            check(done.code == 0 and holds(done.json(), json.loads((folder / f"{name}.json").read_text())),
                  f"{one.parent.name}: {words} {done.err}")
        kept = [(row["deployment"], row["role"]) for row in board.machine("apps", "-o", "json").json()]
        check(kept == [(2, "good"), (1, "kept")], f"the deployments: {kept}")
        check("update 2 of field is applied" in board.ok("pull"), "its update is still signed")
        board.refuses("older than update 2", "pull", "--from", folder / "older")


def an_upgrade_goes_on(running):
    folder, upgrade = upgrader(running)
    for one in sets():
        plan = (one / "plan").read_text()
        (folder / "plan").write_text("format 99\n" + plan.split("\n", 1)[1])
        done = upgrade("--undo")
        check("of a later dctl" in done.err and (folder / "plan").exists(), f"a later format: {done.err}")
        (folder / "plan").write_text(plan)
        done = upgrade("--undo")
        check("all machines have 1.0" in done.out and not (folder / "plan").exists(),
              f"{one.parent.name}: the plan has its way back {done.err}")


def make_plan(running, to):
    folder, upgrade = upgrader(running)
    for version in ("1.0", "2.0"):
        (folder / f"{version}/root/DEBIAN").mkdir(parents=True, mode=0o755)
        (folder / f"{version}/root/DEBIAN/control").write_text(
            f"Package: draft-blueprint\nSource: draft\nVersion: {version}\nArchitecture: all\n")
        hosts.shell(f"cd {folder}/{version}; dpkg-deb --build root one.deb")
    upgrade("--packages", "2.0", "--previous", "1.0", "--no-backup", "--finish")
    (to / "plan").write_text((folder / "sent").read_text())


def make(running):
    """A new set from today's programs. It has no libraries, and no program but a tiny one."""
    to = HERE / os.environ["DRAFT_COMPAT_NEW"] / "shipping"
    to.mkdir(parents=True, exist_ok=True)
    make_plan(running, to)
    board, folder = Board(running, follows=False), Path(running.directory("set"))
    p = board.project
    hosts.shell(f"ln -s {p.www}/field /var/lib/field")
    for number, name in ((1, "older"), (2, "field")):
        p.publish(number, config="service.env: grüße\n")
        board.ok("follow", "/var/lib/field", "--public-key", p.public_key)
        board.ok("pull")
        hosts.shell(f"install -D -m 644 {p.update} {folder}/{name}/update")
    hosts.shell(f"""cd {folder}; mkdir -p build/chassis-release draft
        (cd /var/lib/draft; cp --parents updates/source updates/state apps/echo/state {folder}/draft)
        echo 'int main(void) {{ return 0; }}' | cc -x c -o build/tiny -
        echo '{{"name": "tiny", "program": "{folder}/build/tiny"}}' >build/chassis-release/tiny.release.json
        {DCTL} release --from build --to dist; rm -r build; find dist -size +500k -delete""")
    for name, words in QUESTIONS.items():
        (folder / f"{name}.json").write_text(run([DCTL, *words.split()], cwd=folder, env=board.env).out)
    hosts.shell(f"tar -cJf {to}/board.tar.xz -C {folder} .")


if "DRAFT_COMPAT_NEW" in os.environ:
    main(make)
main(a_board_goes_on, an_upgrade_goes_on)
