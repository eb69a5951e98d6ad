"""The peers: their versions, and those programs that Debian 12 does not have."""
from __future__ import annotations

import fcntl
import functools
import json
import os
import re
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

from processes import SOURCE, Failed

SOURCES = Path(SOURCE, "tests/bench/peers")
BUILT = Path(SOURCE, "build/deps").resolve() / "peers"
ONE_THREAD = dict(os.environ, GOMAXPROCS="1")  # Go takes less processor time for a call that way


def copy_changed_sources() -> None:
    """By content, so that a fresh checkout compiles nothing again."""
    for source in filter(Path.is_file, SOURCES.rglob("*")):
        copy = BUILT / source.relative_to(SOURCES)
        if not copy.exists() or copy.read_bytes() != source.read_bytes():
            copy.parent.mkdir(parents=True, exist_ok=True)
            copy.write_bytes(source.read_bytes())


@functools.cache
def program(name: str) -> str:
    """Fetches or builds it on first use."""
    (BUILT / "bin").mkdir(parents=True, exist_ok=True)
    with open(BUILT / "lock", "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        copy_changed_sources()
        if subprocess.call(["make", "-s", f"bin/{name}"], cwd=BUILT, stdout=sys.stderr) != 0:
            raise Failed(f"cannot build {name}; tests/bench/README.md lists what the peers need")
    return str(BUILT / "bin" / name)


def printed(*argv: str) -> str:
    """The first version in a command's output."""
    done = subprocess.run(argv, capture_output=True, text=True, check=False)
    if not (found := re.search(r"\d+(\.\d+)+", done.stdout)):
        raise Failed(f"{' '.join(argv)} names no version: {done.stderr}")
    return found[0]


def unpacked(package: str) -> str:
    return printed("grep", f"^{package}\\b", f"{BUILT}/versions")


def libraft() -> str:
    fetched = (BUILT.parent / "raft").rglob("raft.pc")
    return printed("pkg-config", "--modversion", str(next(fetched, "raft")))


def installed(package: str) -> str:
    return printed("dpkg-query", "--show", "--showformat=${Version} ", package)


def npm(package: str, folder: str = "e2e/clients") -> str:
    manifest = json.loads(Path(SOURCE, "tests", folder, "package.json").read_bytes())
    return str(manifest["dependencies"][package])


LABELS: dict[str, Callable[[], str]] = {
    "axum": lambda: f"axum {unpacked('librust-axum-dev')}",
    "bare C core": lambda: f"bare C core {installed('libgrpc-dev')}",
    "beanstalkd": lambda: f"beanstalkd {printed('beanstalkd', '-v')}",
    "bullmq": lambda: f"BullMQ {npm('bullmq')}",
    "d2ts": lambda: f"d2ts {npm('@electric-sql/d2ts')}",
    "etcd": lambda: f"etcd {printed('etcd', '--version')}",
    "etcd-3.5": lambda: f"etcd {unpacked('etcd-server')}",
    "ws": lambda: f"ws {npm('ws', 'e2e/clients/ws')}",
    "fastify": lambda: f"fastify {npm('fastify', 'bench/peers/fastify')}",
    "go": lambda: f"Go {printed(f'{BUILT}/toolchain/bin/go', 'version')}",
    "gRPC C++": lambda: f"gRPC C++ {installed('libgrpc++-dev')}",
    "grpc-go": lambda: f"grpc-go {unpacked('golang-google-grpc-dev')}",
    "h2o": lambda: f"h2o {installed('libh2o-evloop-dev')}",
    "jetstream": lambda: f"NATS {printed('nats-server', '--version')}",
    "librdkafka": lambda: f"librdkafka {installed('librdkafka1')}",
    "mosquitto": lambda: f"Mosquitto {printed('mosquitto', '-h')}",
    "nats leaf": lambda: f"NATS {printed('nats-server', '--version')}",
    "nats-2.10": lambda: f"NATS {unpacked('nats-server')}",
    "nats-sync": lambda: f"NATS {unpacked('nats-server')}, syncing",
    "nginx": lambda: f"nginx {installed('nginx')}",
    "plain HAProxy": lambda: f"plain HAProxy {printed('haproxy', '-v')}",
    "postgres": lambda: f"PostgreSQL {installed('postgresql-[0-9][0-9]')}",
    "raft_uv": lambda: f"raft_uv {libraft()}",
    "redis": lambda: f"Redis {printed('redis-server', '--version')}",
    "tonic": lambda: f"tonic {unpacked('librust-tonic-dev')}",
}


@functools.cache
def label(name: str) -> str:
    """Name and version. A row may also compare with another load of our own, which has none."""
    return LABELS[name]() if name in LABELS else name
