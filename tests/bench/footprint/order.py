#!/usr/bin/env python3
"""Writes cmake/startup.txt: the functions that run in an idle Blueprint, Catalyst or Fuse, from
start to stop. It needs the release build and valgrind."""
from __future__ import annotations

import os
import re
import subprocess
import sys
import urllib.request

ROOT = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", "..", ".."))
os.environ.update(DRAFT_SOURCE=ROOT, DRAFT_BIN=f"{ROOT}/build/release/bin", DRAFT_TMP=f"{ROOT}/build")
sys.path.insert(0, f"{ROOT}/tests/bench/lib")
import bench  # noqa: E402

SERVICES = ("blueprint", "catalyst", "fuse")
IDLE_S = 6  # the periodic work of an idle service belongs to the list


def start(directory: str, name: str, rpc: int, flags: list[str]) -> bench.Server:
    http, = bench.free_ports(1)
    server = bench.Server(
        ["valgrind", "--tool=callgrind", "--separate-recs=1", "--compress-strings=no",
         f"--callgrind-out-file={name}.calls", f"{bench.BIN}/{name}",
         f"--service.network.bind_port={rpc}", f"--service.network.http_port={http}",
         f"--service.data_directory={name}", *flags], cwd=directory, log=f"{directory}/{name}.log")

    def ready() -> bool:
        if not server.alive():
            sys.exit(f"{name} ended:\n{server.tail()}")
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{http}/readyz", timeout=10):
                return True
        except OSError:
            return False
    bench.wait_for(name, ready, seconds=300, every=0.5)
    return server


def run_all(directory: str) -> None:
    blueprint, catalyst, fuse = bench.free_ports(3)
    small = ["--raft.store_size=256MiB"]  # valgrind cannot map the default
    servers = [start(directory, "blueprint", blueprint, small),
               start(directory, "catalyst", catalyst, []),
               start(directory, "fuse", fuse, [f"--service.entrypoint=127.0.0.1:{blueprint}"])]
    bench.pause(IDLE_S)
    for server in reversed(servers):
        server.stop(seconds=120)


def functions(directory: str, name: str) -> set[str]:
    """Without the suffixes of the compiler's copies, such as .part.0."""
    symbols = subprocess.run(["nm", "--defined-only", f"{bench.BIN}/{name}"], capture_output=True,
                             text=True, check=True).stdout
    with open(f"{directory}/{name}.calls", encoding="utf-8") as f:
        called = set(re.findall(r"^fn=(\S+)$", f.read(), re.M))
    if "main" not in called:
        sys.exit(f"{name} left no profile in {directory}")
    return {word.split(".")[0] for word in called & set(symbols.split())}


def main() -> None:
    directory = bench.workdir("order")
    run_all(directory)
    used = {name: functions(directory, name) for name in SERVICES}
    # Functions that the same services use stand together.
    users = {function: [function not in names for names in used.values()]
             for function in set().union(*used.values())}
    with open(f"{bench.SOURCE}/cmake/startup.txt", "w", encoding="utf-8") as f:
        f.write("# Written by tests/bench/footprint/order.py. Startup.cmake says what it is for.\n")
        f.writelines(f"{function}\n" for function in sorted(users, key=lambda n: (users[n], n)))
    bench.rmtree(directory)


main()
