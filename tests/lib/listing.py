"""The tests of a build, as ctest lists them."""
from __future__ import annotations

import json
import subprocess
import sys
from dataclasses import dataclass, field, fields


@dataclass(eq=False)
class Test:
    """The members after the command are ctest's properties."""
    name: str
    command: list[str]  # empty if the program was not built
    working_directory: str = "."
    environment: list[str] = field(default_factory=list)
    labels: list[str] = field(default_factory=list)
    timeout: float = 300
    skip_return_code: int | None = None
    fail_regular_expression: list[str] = field(default_factory=list)
    cost: float = 0
    processors: int = 1
    run_serial: bool = False
    resource_lock: list[str] = field(default_factory=list)


def tests_of(build: str, selection: list[str]) -> list[Test]:
    """`selection` has options of ctest, such as -R and -L."""
    listed = subprocess.run(["ctest", "--test-dir", build, "--show-only=json-v1", *selection],
                            stdout=subprocess.PIPE, text=True, check=False)
    if listed.returncode != 0 or not listed.stdout.startswith("{"):
        sys.exit(f"ctest cannot list the tests of {build}\n{listed.stdout.partition('{')[0][:500]}")
    tests = []
    for entry in json.loads(listed.stdout)["tests"]:
        properties = {item["name"].lower(): item["value"] for item in entry.get("properties", [])}
        unknown = properties.keys() - {member.name for member in fields(Test)}
        if unknown:
            sys.exit(f"{entry['name']}: ./dev test does not know the property {min(unknown).upper()}")
        tests.append(Test(entry["name"], entry.get("command", []), **properties))
    return tests
