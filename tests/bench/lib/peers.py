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
BROKERS, FOREIGN = BUILT.parent / "brokers", BUILT.parent / "foreign"  # ./dev installs them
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


def crate(name: str) -> str:
    return printed("grep", "-A1", "-x", f'name = "{name}"', f"{SOURCES}/rust/pins.lock")


def go_module(name: str) -> str:
    return printed("grep", "-F", f"{name} v", f"{SOURCES}/go/go.mod")


def libraft() -> str:
    fetched = (BUILT.parent / "raft").rglob("raft.pc")
    return printed("pkg-config", "--modversion", str(next(fetched, "raft")))


def installed(package: str) -> str:
    return printed("dpkg-query", "--show", "--showformat=${Version} ", package)


def npm(package: str, folder: str = "e2e/clients") -> str:
    manifest = json.loads(Path(SOURCE, "tests", folder, "package.json").read_bytes())
    return str(manifest["dependencies"][package])


LABELS: dict[str, Callable[[], str]] = {
    "axum": lambda: f"axum {crate('axum')}",
    "bare C core": lambda: f"bare C core {installed('libgrpc-dev')}",
    "beanstalkd": lambda: f"beanstalkd {printed('beanstalkd', '-v')}",
    "bullmq": lambda: f"BullMQ {npm('bullmq')}",
    "d2ts": lambda: f"d2ts {npm('@electric-sql/d2ts')}",
    "envoy": lambda: f"Envoy {printed(f'{FOREIGN}/bin/envoy', '--version')}",
    "etcd": lambda: f"etcd {printed(program('etcd'), '--version')}",
    "ws": lambda: f"ws {npm('ws', 'e2e/clients/ws')}",
    "fastify": lambda: f"fastify {npm('fastify', 'bench/peers/fastify')}",
    "go": lambda: f"Go {printed('go', 'version', program('go'))}",
    "gRPC C++": lambda: f"gRPC C++ {installed('libgrpc++-dev')}",
    "grpc-go": lambda: f"grpc-go {go_module('google.golang.org/grpc')}",
    "h2o": lambda: f"h2o {installed('libh2o-evloop-dev')}",
    "kafka": lambda: f"Kafka {printed('cat', f'{BROKERS}/kafka/installed')}",
    "kafka-sync": lambda: f"{LABELS['kafka']()}, syncing",
    "librdkafka": lambda: f"librdkafka {installed('librdkafka1')}",
    "mosquitto": lambda: f"Mosquitto {printed('mosquitto', '-h')}",
    "nats": lambda: f"NATS {printed(program('nats-server'), '--version')}",
    "nats leaf": lambda: LABELS["nats"](),
    "nats-sync": lambda: f"{LABELS['nats']()}, syncing",
    "nginx": lambda: f"nginx {installed('nginx')}",
    "plain": lambda: f"plain HAProxy {printed('haproxy', '-v')}",
    "postgres": lambda: f"PostgreSQL {installed('postgresql-[0-9][0-9]')}",
    "raft_uv": lambda: f"raft_uv {libraft()}",
    "redis": lambda: f"Redis {printed('redis-server', '--version')}",
    "tonic": lambda: f"tonic {crate('tonic')}",
    "traefik": lambda: f"Traefik {printed(program('traefik'), 'version')}",
}


@functools.cache
def label(name: str) -> str:
    """Name and version. A row may also compare with another load of our own, which has none."""
    return LABELS[name]() if name in LABELS else name
