"""The README's lines about speed and size, each against the fastest peer with the same promise."""
from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import bench

README = Path(bench.SOURCE, "README.md")
# By table: how each of its lines begins, and the rest. {PATTERN} stands for three cells of the table,
# from the rows of one case, and {=PATTERN} for our lowest figure among them, without a peer.
LINES = {
    "rest-readme": {"| a small REST answer": ", µs of CPU | {small/.*} |",
                    "| 100 rows of SQLite": " by REST, µs of CPU | {rows/.*} |",
                    "| synced REST writes": " a second | {write/.*} |"},
    "rpc-readme": {"| a gRPC call": ", µs of CPU | {call/.*} |",
                   "| a chain of three": " services at 2,000 calls a second, µs of CPU | "
                                         "{chain/2000-a-second/(grpc-go|tonic)} |",
                   "| the same chain": ", saturated, µs of CPU | {chain/32/(grpc-go|tonic)} |",
                   "| a fan-out of eight": ", µs of CPU | {fan-out/8/.*} |"},
    "kv-readme": {"| Blueprint's puts": " a second, on three nodes | {put/256/.*} |"},
    "events-readme": {"| Catalyst's synced events": " a second | {fsync/.*/(redis|nats-sync)} |"},
    "overload": {"- At five times": " its capacity, a service still completes {=.*-5x} % of that capacity "
                                    "within the callers' deadlines."},
    "footprint": {"- An idle Blueprint":
                  " is {=rss} MB resident, and ready {=exec-to-ready} ms after its start."},
}


def replace(page: Path, text: str) -> None:
    """A full disk leaves the page as it was."""
    new = page.with_suffix(".new")
    try:
        new.write_text(text, "utf-8")
        new.replace(page)
    finally:
        new.unlink(missing_ok=True)


def figure(rows: list[dict[str, Any]], pattern: str) -> str:
    rows = [row for row in rows if re.fullmatch(pattern.removeprefix("="), row["case"])]
    if not rows:
        return "(not measured)"
    if pattern.startswith("="):
        return bench.number(min(row["ours"] for row in rows))
    best = min(rows, key=lambda row: row["ratio"])
    return f"{bench.number(best['ours'])} | {bench.number(best['peer'])} | {best['peer_name']}"


def rewrite(name: str, rows: list[dict[str, Any]]) -> None:
    for start, rest in LINES.get(name, {}).items():
        line = start + re.sub(r"{(.*?)}", lambda found: figure(rows, found[1]), rest)
        text, count = re.subn(f"^{re.escape(start)}.*", line, README.read_text("utf-8"), flags=re.M)
        if count != 1:
            raise bench.Failed(f"{README.name} has {count} lines that begin with '{start}'")
        replace(README, text)
