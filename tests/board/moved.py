#!/usr/bin/python3
"""moved.py ARCH…: the data directories of Blueprint and Catalyst go from this machine through these
architectures and back. Each reads what all before it wrote, and adds to it."""
import json
import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../e2e/lib"))
from e2e import check, client, main, processes, run, text_of  # noqa: E402

QEMU = {"arm64": "qemu-aarch64", "armhf": "qemu-arm", "s390x": "qemu-s390x"}
ROUTE, sys.argv[1:] = ["native", *sys.argv[1:], "native"], []


def program(arch, name):
    build = f"{processes.SOURCE}/build"
    if arch == "native":
        return [f"{processes.BIN}/{name}"]
    return [QEMU[arch], "-L", f"{build}/deps/{arch}/root", f"{build}/{arch}/bin/{name}"]


class Foreign(processes.Service):
    def __init__(self, arch, name, directory):
        # qemu-s390x refuses to map a store of the standard size.
        super().__init__(name, ["--service.profile=small", "--raft.checkpoint_entries=100"], directory)
        self.arch = arch

    def argv(self):
        return program(self.arch, self.name) + super().argv()[1:]

    def dctl(self, *words, stdin=None):
        done = run([*program(self.arch, "dctl"), *words, "--endpoint", self.address], stdin)
        check(done.code == 0, f"{self.arch}: dctl {words[0]} {words[1]} {done.err.strip()}")
        return done.out

    def ids(self, *words):
        out = self.dctl("events", "consume", "default", "--from", "earliest", "-o", "json", *words)
        return [json.loads(line)["event"]["id"] for line in out.splitlines()]


def data_moves_between_architectures(running):
    directory, written = running.directory("moved"), []
    for step, arch in enumerate(ROUTE):
        blueprint, catalyst = (running.add(Foreign(arch, name, directory)).start(120)
                               for name in ("blueprint", "catalyst"))
        new = [f"k/{step}/{n}" for n in range(130)]  # a checkpoint, and log behind it
        written += new
        with client(blueprint.address) as c:
            for key in new:
                c.set(key, key, seconds=60)
            check(all(text_of(c.get(key).value) == key for key in written), f"{arch}: {len(written)} records")
        catalyst.dctl("events", "produce", stdin="".join(
            json.dumps({"specversion": "1.0", "id": key, "source": "/moved", "type": "t"}) + "\n"
            for key in new))
        check(catalyst.ids("--until-end") == written, f"{arch}: {len(written)} events in order")
        check(catalyst.ids("--group", "g", "--count", str(len(new))) == new, f"{arch}: the group goes on")
        check((blueprint.stop(), catalyst.stop()) == (0, 0), f"{arch}: a clean stop")


main(data_moves_between_architectures)
