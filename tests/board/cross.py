#!/usr/bin/python3
"""The guide to cross-building, for arm64 and without a network. The test stands in for the board's init."""
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../e2e/lib"))
import hosts  # noqa: E402
from e2e import check, main, processes, wait_for  # noqa: E402
from mqtt_broker import Mosquitto  # noqa: E402
from sites import Centre, events  # noqa: E402

hosts.enter()
hosts.shell("ip link set lo up")
SYSROOT = f"{processes.SOURCE}/build/deps/arm64/root"
GUIDE = Path(processes.SOURCE, "docs/guide/boards.md").read_text("utf-8").split("## Boards without Debian")[1]
BUILD, COPY, KEYS, INIT = re.findall(r"```\w+\n(.*?)```", GUIDE, re.S)


def run_shell(script, **variables):
    toolchain = Path(processes.SOURCE, "build/cross.cmake")
    toolchain.write_text(f"set(DRAFT_TRIPLET aarch64-linux-gnu)\nset(DRAFT_SYSROOT {SYSROOT})\n"
                         f"include({processes.SOURCE}/cmake/Cross.cmake)\n")
    return subprocess.run(["sh", "-ec", script], cwd=processes.SOURCE, text=True, check=False,
                          env={**os.environ, "TOOLCHAIN": str(toolchain), **variables},
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


def cmake_names_what_is_missing(running):
    configure = f'cmake -G Ninja -B {running.directory("build")} --toolchain "$TOOLCHAIN"'
    done = run_shell(configure)
    check(done.returncode != 0 and "-DCHASSIS_PROTOC_GEN" in done.stdout, "the generator")
    if not list(Path(SYSROOT).glob("usr/lib/*/libllhttp*")):
        done = run_shell(f"unset DRAFT_LLHTTP; {configure} -DCHASSIS_PROTOC_GEN=/bin/true")
        check(done.returncode != 0 and "DRAFT_LLHTTP_ROOT" in done.stdout, "llhttp is not taken unasked")


def the_site_bridges_a_reading(running):
    root = Path(running.directory("board"))
    done = run_shell(BUILD + COPY, ROOT=str(root), DRAFT_LLHTTP=os.environ.get("DRAFT_LLHTTP", "/usr/share"))
    check(done.returncode == 0, "the build" + (done.stdout[-3000:] if done.returncode else ""))
    cache = Path(processes.SOURCE, "build/generator/CMakeCache.txt").read_text()
    check("DRAFT_OUTSIDE_grpc" not in cache and "DRAFT_RAFT_LIBRARY" not in cache,
          "the generator needs neither")

    def relocate(text):
        text = re.sub(r"/etc/draft|/var/lib/draft|/run/|/usr/bin/draft", rf"{root}\g<0>", text)
        emulated = rf"-p {root}/none -a {shutil.which('qemu-aarch64')} -- -L {SYSROOT} \1"
        return re.sub(r"-c draft -x (\S+) --", emulated, text).replace(":1883", f":{broker.port}")

    broker, centre = Mosquitto(running), Centre(running)
    centre.ask("sites", "class", "set", "shop", "--up", "readings")
    (root / "run").mkdir()
    (root / "var/lib/draft").mkdir(parents=True)
    (root / "etc/draft/site").touch(0o600)
    (root / "etc/draft/site").write_text(centre.add("a"))
    for name, more in ("blueprint", ""), ("catalyst", KEYS):
        config = root / f"etc/draft/{name}.yaml"
        config.write_text(relocate(config.read_text() + more))
        script = relocate(INIT).replace("logger -t draft-$1", "cat")
        running.add(processes.Server(["sh", "-c", script, "draft", name], log=f"{root}/{name}.log"))

    def has_arrived():
        broker.client("pub", "sensors/freezer", "-m", "-18")
        return events(centre, "readings")
    first = wait_for("a reading", has_arrived, 180, 1)[0]
    check((first["site"], first["subject"]) == ("a", "sensors/freezer"), "the reading is at the centre")


main(cmake_names_what_is_missing, the_site_bridges_a_reading)
