"""What every benchmark shares: servers and their CPU, alternating runs, rows, the table.

Rules (docs/benchmarks.md): both sides in one run on one machine and one file system, A B A B, at
least five runs of at least five seconds each, median and spread printed, CPU of all server
processes, raw samples in build/bench/*.json; a run with an error or a wrong answer fails the row.
"""
from __future__ import annotations

import json
import math
import os
import statistics
import subprocess
import sys
import time
import traceback
from collections import defaultdict
from collections.abc import Callable, Sequence
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import peers  # noqa: E402
import processes  # noqa: E402
from processes import (BIN, SOURCE, TMP, Failed, Server, free_ports,  # noqa: E402,F401
                       pause, rmtree, wait_for, workdir)

processes.BACK_OFF_S = 0  # some waits are measured
ROUNDS = int(os.environ.get("DRAFT_BENCH_ROUNDS", "5"))
SECONDS = float(os.environ.get("DRAFT_BENCH_SECONDS", "5"))
P99_SECONDS = max(5.0, SECONDS)  # in a shorter round, one pause of the machine decides a p99
WARM_UP_S = 0.25  # of h2_load and events_load, where a case does not say otherwise
ONE_SERVING_THREAD = "--service.network.threads=1"  # for our side, where the peer has one
WANT_JSON = "--json" in sys.argv
# For comparing two builds: these peers get no load, and their figures are NaN.
OURS_ONLY = "--ours-only" in sys.argv
PEERS = ("etcd", "raft_uv", "nats", "nats-sync", "kafka", "kafka-sync", "redis", "envoy", "traefik", "plain",
         "cpp", "core", "go", "fastify", "d2ts", "postgres", "beanstalkd", "bullmq", "axum", "h2o", "grpc-go",
         "tonic", "nginx", "ws")
ONLY_PEERS = [word.removeprefix("--peer=") for word in sys.argv if word.startswith("--peer=")]
# Where the load generators are. Two builds are driven by the same ones.
GENERATORS = os.environ.get("DRAFT_BENCH_GENERATORS", BIN)


def left_out(side: str) -> bool:
    """Such a side is not started, and its figures are NaN."""
    return side in PEERS and side not in ONLY_PEERS and (OURS_ONLY or bool(ONLY_PEERS))


def progress(text: str) -> None:
    print(f"   {text}", file=sys.stderr, flush=True)


def cpu_total(servers: Sequence[Server]) -> float:
    return sum(s.cpu_s() for s in servers)


def load(servers: Sequence[Server], program: str = "h2_load", **options: Any) -> dict[str, Any]:
    """One run of a load generator; adds cpu_us: server CPU per operation (per message for
    streams)."""
    argv = [f"{GENERATORS}/{program}"]
    if program in ("h2_load", "events_load"):
        options.setdefault("warmup", WARM_UP_S)
    for name, value in options.items():
        if value is True:
            argv.append(f"--{name}")
        elif value is not None:
            argv += [f"--{name}", str(value)]
    child = subprocess.Popen(argv, stdout=subprocess.PIPE, text=True)
    assert child.stdout
    if child.stdout.readline().strip() != "measuring":
        raise Failed(f"{' '.join(argv)} did not start")
    before = cpu_total(servers)
    if child.stdout.readline().strip() != "measured":
        raise Failed(f"{' '.join(argv)} did not finish")
    after = cpu_total(servers)
    result = json.loads(child.stdout.readline() or "{}")
    if child.wait() != 0 or not result or result["errors"] or result["wrong"]:
        raise Failed(f"{' '.join(argv)}: {result}")
    done = result["messages"] if options.get("kind") == "download" else result["ops"]
    if not done and not options.get("deadline"):
        raise Failed(f"{' '.join(argv)} has completed nothing")
    result["cpu_us"] = (after - before) * 1e6 / max(1, done)
    return result


def alternate(sides: Any, run: Callable[[str], Any],
              rounds: int | None = None) -> dict[str, list[Any]]:
    """A B A B …: {side: [sample, …]}."""
    samples: dict[str, list[Any]] = {name: [] for name in sides}
    for number in range(rounds or ROUNDS):
        for name in sides:
            samples[name].append(defaultdict(lambda: math.nan) if left_out(name) else run(name))
        progress(f"round {number + 1} of {rounds or ROUNDS}")
    return samples


def median(samples: Any, key: str) -> float:
    return statistics.median(s[key] for s in samples)


def spread(samples: Any, key: str) -> float:
    values = [s[key] for s in samples]
    middle = statistics.median(values)
    return (max(values) - min(values)) / 2 / middle if middle else 0.0


def number(value: float) -> str:
    """Three significant digits, which is more than two runs agree on."""
    rounded = float(f"{value:.3g}")
    return f"{rounded:,.0f}" if abs(rounded) >= 100 else f"{rounded:g}"


def plus_minus(samples: Any, key: str) -> str:
    """The spread, for a note. A percentage says little once a round lies far out."""
    share, values = spread(samples, key), [s[key] for s in samples]
    if share >= 1:
        return f"from {number(min(values))} to {number(max(values))}"
    return f"±{100 * share:.{1 if share < 0.01 else 0}f} %"


def against(ours: Any, peer: Any, key: str, divisor: float = 1) -> str:
    """Both medians, for a note."""
    return f"{number(median(ours, key) / divisor)} against {number(median(peer, key) / divisor)}"


def p99_note(ours: Any, peer: Any, key: str = "p99_us", divisor: float = 1000) -> str:
    """A part of a note, or nothing after short rounds."""
    return f"p99 {against(ours, peer, key, divisor)} ms; " if SECONDS >= P99_SECONDS else ""


def rate_note(ours: Any, peer: Any) -> str:
    """For a row of events a second. A replay has no latency."""
    latency = p99_note(ours, peer) if median(ours, "p99_us") else ""
    return f"{plus_minus(ours, 'per_s')}; {latency}CPU {against(ours, peer, 'cpu_us')} us"


def cpu_note(ours: Any, peer: Any) -> str:
    """For a row of processor time."""
    return f"{plus_minus(ours, 'cpu_us')}; {against(ours, peer, 'per_s')} calls/s"


def processor_ticks() -> tuple[int, int]:
    """Since the boot: what the host of a virtual machine gave to others (steal), and all."""
    with open("/proc/stat", encoding="utf-8") as f:
        ticks = [int(word) for word in f.readline().split()[1:9]]
    return ticks[7], sum(ticks)


class Table:
    """Rows of one benchmark; printed at the end, raw samples kept beside."""

    def __init__(self, bench: str) -> None:
        self.bench = bench
        self.rows: list[tuple[dict[str, Any], str]] = []
        self.samples: dict[str, Any] = {}
        self.failed: list[str] = []  # cases
        self.ticks = processor_ticks()

    def row(self, case: str, ours: float, unit: str, peer: float | None = None, peer_name: str | None = None,
            goal: float | None = None, lower_is_better: bool = False, note: str = "",
            samples: Any = None, comparable: bool = True) -> None:
        reference = peer if goal is None else goal
        assert reference is not None, f"{case}: neither a peer nor a goal"
        above, below = (reference, ours) if lower_is_better else (ours, reference)
        row = {"bench": self.bench, "case": case, "ours": round(ours, 3)}
        if goal is None:
            if peer_name and not math.isnan(reference):
                peer_name = peers.label(peer_name)
            row.update(peer=round(reference, 3), peer_name=peer_name)
        else:
            row.update(goal=goal)
        row.update(unit=unit, ratio=round(above / below, 3) if below and comparable else None)
        if OURS_ONLY:
            row.update(lower_is_better=lower_is_better)
        self.rows.append((row, note))
        if samples is not None:
            self.samples[case] = samples

    def beside_each_peer(self, case: str, samples: dict[str, list[Any]], key: str, unit: str,
                         note: Callable[[Any, Any], str], lower_is_better: bool = False) -> None:
        """The first side is ours. A row CASE/PEER for each other side that ran, or else one row CASE."""
        us, *others = samples
        rows = {f"{case}/{name}": name for name in others if not left_out(name)} or {case: others[0]}
        for title, name in rows.items():
            ours, peer = samples[us], samples[name]
            self.row(title, median(ours, key), unit, median(peer, key), name, lower_is_better=lower_is_better,
                     note=note(ours, peer), samples={us: ours, name: peer})

    def finish(self) -> None:
        stolen, total = (now - before for now, before in zip(processor_ticks(), self.ticks))
        steal = stolen / max(1, total)
        os.makedirs(f"{SOURCE}/build/bench", exist_ok=True)
        name = os.environ.get("DRAFT_BENCH_TABLE", self.bench)  # a table may hold a part of a benchmark
        with open(f"{SOURCE}/build/bench/{name}.json", "w", encoding="utf-8") as f:
            json.dump({"rows": [r for r, _ in self.rows], "notes": [note for _, note in self.rows],
                       "samples": self.samples, "machine": machine(), "steal": steal,
                       "failed": self.failed, "date": time.strftime("%Y-%m-%d")}, f, indent=1)
        if WANT_JSON:
            for row, _ in self.rows:
                print(json.dumps(row))
            return
        print(f"{machine()} · {filesystem(TMP)} · steal {steal:.0%} · {time.strftime('%Y-%m-%d')}")
        print(f"{'case':30} {'ours':>12} {'peer or goal':>30} {'unit':>10} {'ratio':>7}  note")
        for row, note in self.rows:
            other = f"{row['goal']:g} (goal)" if "goal" in row else f"{row['peer']:g} ({row['peer_name']})"
            ratio = "" if row["ratio"] is None else f"{row['ratio']:.2f}"
            print(f"{row['case']:30} {row['ours']:>12g} {other:>30} {row['unit']:>10} {ratio:>7}  {note}")


def machine() -> str:
    model = "unknown CPU"
    with open("/proc/cpuinfo", encoding="utf-8") as f:
        for line in f:
            if line.startswith("model name"):
                model = line.split(":", 1)[1].strip()
                break
    return f"{os.cpu_count()} × {model}"


def filesystem(path: str) -> str:
    kind = subprocess.run(["df", "--output=fstype", path], capture_output=True, text=True,
                          check=True).stdout.split()[-1]
    if kind == "tmpfs":
        raise SystemExit(f"bench: '{path}' is on tmpfs, where fsync means nothing: set DRAFT_TMP")
    return kind


def main(bench: str, cases: Sequence[Callable[[Any], None]]) -> int:
    """Run the cases, or those named on the command line, but for any --without=CASE; a failed one is
    reported, the rest still run, the exit code is 1."""
    table = Table(bench)
    wanted = [word for word in sys.argv[1:] if not word.startswith("-")]
    if unknown := set(wanted) - {case.__name__ for case in cases}:
        sys.exit(f"bench {bench}: no case {', '.join(sorted(unknown))}; "
                 f"there are {', '.join(case.__name__ for case in cases)}")
    for case in cases:
        name, began = case.__name__, time.monotonic()
        if (wanted and name not in wanted) or f"--without={name}" in sys.argv:
            continue
        progress(name.replace("_", " "))
        bad_ends = len(processes.BAD_ENDS)
        try:
            case(table)
            if len(processes.BAD_ENDS) > bad_ends:
                raise Failed("a server has crashed, or did not stop")
            progress(f"{name} took {time.monotonic() - began:.0f} s")
        except Exception as error:
            table.failed.append(name)
            why = error if isinstance(error, Failed) else traceback.format_exc()
            print(f"bench {bench}: {name}: {why}", file=sys.stderr)
    table.finish()
    return 1 if table.failed else 0
