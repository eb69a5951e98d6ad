#!/usr/bin/python3
"""The end of a run of tests, from the scheduler's JUnit files: the slowest tests, what was skipped and why,
what failed, and the closing line.

report.py [--passed N] [--failed N] [--skipped NAME]… [--left N] [--pattern P] FILE…

--passed, --failed and --skipped are of tests that ran without the scheduler. --left counts those that a quick
run left out.

A run without tests has failed. With a pattern, it is enough that the tests of one build match.
"""
from __future__ import annotations

import argparse
import itertools
import re
import sys
import textwrap
from collections import defaultdict
from dataclasses import dataclass, field
from pathlib import Path
from xml.etree import ElementTree

SLOWEST = 10
WIDTH = 200
LINES_SHOWN = 20
FAILURE = re.compile(r"^(  FAIL "  # an end-to-end case
                     r"|(ERROR: (.*\n){1,8})?(Could not run test: |\[  ERROR   \])"  # cmocka, with fail_msg
                     r"| *not ok |# \w*Error\b"  # node, in a test and outside
                     r"|==\d+==ERROR|WARNING: ThreadSanitizer|\S+: runtime error: )", re.M)
NODE_SKIP = re.compile(r"^ *(?:not )?ok \d+ - .*? # ((?:SKIP|TODO)\b.*)", re.M)  # in TAP


def first_failure(output: str) -> list[str]:
    """The lines that say why, which a long log buries. After a crash or a hang, those are the last ones."""
    found = FAILURE.search(output)
    if not found:
        return output.rstrip().splitlines()[-LINES_SHOWN:]
    lines = output[found.start():].splitlines()[:LINES_SHOWN]
    return list(itertools.takewhile(lambda line: not line.startswith(("--- ", "[ RUN ")), lines))


@dataclass
class Results:
    passed: int = 0
    cached: int = 0
    failed: list[str] = field(default_factory=list)
    skipped: dict[str, list[str]] = field(default_factory=lambda: defaultdict(list))  # by reason
    times: list[tuple[float, str]] = field(default_factory=list)

    def add(self, name: str, test: ElementTree.Element) -> None:
        output = test.findtext("system-out") or ""
        reasons = re.findall(r"^skipped: (.*)", output, re.M)
        if test.find("skipped[@message='cached']") is not None:
            self.cached += 1
            return
        if test.find("skipped") is not None:
            self.skipped[reasons[-1]].append(name)
            return
        self.times.append((float(test.get("time", 0)), name))
        if (failure := test.find("failure")) is not None:
            said = "".join(f"\n    {line[:WIDTH]}" for line in first_failure(output))
            self.failed.append(f"{name}: {failure.get('message')}{said}")
            return
        self.passed += 1
        for reason in reasons + NODE_SKIP.findall(output):  # single cases of a program that passed
            self.skipped[reason].append(f"a case of {name}")

    def read(self, file: Path, selected: bool) -> None:
        preset = file.parent.name
        try:
            tests = list(ElementTree.parse(file).iter("testcase"))
        except FileNotFoundError:
            self.failed.append(f"the run of {preset} did not finish, see above")
            return
        except (OSError, ElementTree.ParseError) as error:
            self.failed.append(f"cannot read the report of {preset}; perhaps the disk is full ({error})")
            return
        if not tests and not selected:
            self.failed.append(f"no test ran in {preset}")
        for test in tests:
            self.add(test.get("name", "") + ("" if preset == "release" else f" ({preset})"), test)


def main() -> int:
    parser = argparse.ArgumentParser()
    parser.add_argument("--passed", type=int, default=0)
    parser.add_argument("--failed", type=int, default=0)
    parser.add_argument("--skipped", action="append", default=[])
    parser.add_argument("--left", type=int, default=0)
    parser.add_argument("--pattern", default="")
    parser.add_argument("files", nargs="*", type=Path)
    options = parser.parse_args()
    results = Results(passed=options.passed, failed=["a script, see above"] * options.failed)
    for name in options.skipped:
        results.skipped["see above"].append(name)
    for file in options.files:
        results.read(file, bool(options.pattern))
    if not (results.passed or results.cached or results.failed):
        unmatched = options.pattern and not results.skipped
        results.failed.append(f"no test matches '{options.pattern}'" if unmatched else "no test ran")
    if results.times:
        print("slowest:")
    for seconds, name in sorted(results.times, reverse=True)[:SLOWEST]:
        print(f"{seconds:8.1f} s  {name}")
    for reason, names in results.skipped.items():
        print(textwrap.fill(f"skipped, {reason}: {', '.join(names)}", WIDTH, subsequent_indent="    ",
                            break_long_words=False, break_on_hyphens=False))
    for name in results.failed:
        print(f"failed: {name}")
    if options.left:
        print(f"{options.left} more tests are left to ./dev test --full")
    skipped = sum(len(names) for names in results.skipped.values())
    cached = f", {results.cached} cached" if results.cached else ""
    print(f"{results.passed} passed, {len(results.failed)} failed, {skipped} skipped{cached}")
    return 1 if results.failed else 0


if __name__ == "__main__":
    sys.exit(main())
