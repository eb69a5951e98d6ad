"""A platform on the machines of hosts.py, made by the commands of docs/guide/three-nodes.md."""
import contextlib
import json
import os
import re
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import hosts
from e2e import check, processes, run, wait_for
from hosts import NAMES, shell

RPC_PORTS = {"blueprint": 2221, "catalyst": 2220, "draco": 2230, "drasi": 2240, "fuse": 18000}
CLUSTERS = ("blueprint", "catalyst", "draco", "drasi")
PATIENCE_S = 120  # a busy machine's allowance for "within seconds"


def blocks(page, section=""):
    text = Path(f"/mnt/source/docs/guide/{page}").read_text(encoding="utf-8")
    text = text[text.index(f"\n## {section}") + 1:].split("\n## ")[0]
    return re.findall(r"```sh\n(.*?)```", text, re.S)


def follow(*sections, machines=NAMES):
    """Runs the blocks of the guide's sections, named by their beginning. Returns what they print."""
    printed = ""
    for block in (block for section in sections for block in blocks("three-nodes.md", section)):
        place = re.match(r"# On (.*)\n", block).group(1)
        among = {"the workstation": [None], "each machine": machines}.get(place, [place])
        with ThreadPoolExecutor() as pool:
            printed += "".join(pool.map(lambda host: shell(block, host, 300), among))
    return printed


def dctl(*words):
    """As the operator on the workstation. None if it fails."""
    done = run(["/mnt/bin/dctl", *words, "-o", "json"], seconds=300)
    return json.loads(done.out or "{}") if done.code == 0 else None


def until(what, condition, seconds=PATIENCE_S):
    began = time.monotonic()
    found = wait_for(what, condition, seconds, every=0.3)
    check(True, f"{what} ({time.monotonic() - began:.1f} s)")
    return found


def endpoints(service, among=NAMES):
    return "--endpoint=" + ",".join(f"{hosts.ADDRESSES[host]}:{RPC_PORTS[service]}" for host in among)


def leader(service, among=NAMES):
    nodes = (dctl("cluster", "status", endpoints(service, among)) or {}).get("nodes", [])
    return next((node["id"] for node in nodes if node["role"] == "leader"), None)


def make_leader(host, among=NAMES):
    for service in CLUSTERS:
        wait_for(f"{host} to lead {service}", lambda: leader(service, among) == host or (
            dctl("cluster", "transfer", host, endpoints(service, among)) and False), PATIENCE_S, every=0.3)


def keep_logs(folder):
    """They would end with the namespaces."""
    processes.rmtree(folder)
    os.makedirs(folder)
    places = (("workstation", Path()), *((host, hosts.path(host, "/run")) for host in (*NAMES, "n4")))
    for host, place in places:
        for log in place.glob("*.log"):
            text = log.read_text(encoding="utf-8", errors="replace")
            Path(folder, f"{host}.{log.name}").write_text(text, encoding="utf-8")
            trouble = [line[:300] for line in text.splitlines() if '"level":"info"' not in line]
            if trouble:
                print(f"--- {host} {log.name}", *trouble[-3:], sep="\n")
    print(f"The whole logs are in {folder}")


@contextlib.contextmanager
def machines(name):
    """Four empty machines. A process can have them once, so a file runs one case at a time."""
    hosts.make(processes.BIN, processes.SOURCE)
    try:
        yield
    except Exception:
        keep_logs(f"{processes.TMP}/{name}-logs")
        raise
