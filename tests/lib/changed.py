#!/usr/bin/python3
"""Chooses the tests that belong to a change, beside the quick ones.

changed.py BUILD FILE…   prints the numbers that ctest gives them; FILE is relative to the source's root

A changed test is always chosen, and so is a test that names a changed helper or program. TESTS_OF
says which tests belong to the sources. Cases that would only be skipped are left out.
"""
from __future__ import annotations

import json
import os
import re
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
DISKS = r"disk_full|store_full|site_disk|platform/(small|garbage|way_out|held_up)"
MACHINES = r"dctl/(machine_|setup|ssh|safeguards|guide_dumps)|compat/machine_archive|year|production"
DEPLOYING = r"dctl/(deploy|release|safeguards|update|gate|inside)|site_board"
# Sources, and the tests that are not quick and reach them. The first matches the beginning of a path.
# The second is searched in TOPIC/FILE of an end-to-end file, and in the name of any other test.
TESTS_OF = {
    r"chassis/(journal|streams|store)/": rf"{DISKS}|damage|failed_sync|scrub|catalyst_(cluster|repair)"
                                         r"|gone_data|sim/(streams|streams-alone|catalyst)$",
    r"chassis/(consensus|replica|runtime/(cluster|repair))/": rf"^cluster/|{DISKS}|catch_up|/care$"
                                                              r"|machine_loss|gone_data|sim/cluster$",
    r"chassis/(runtime/offline|consensus/recovery)/":
        r"verify_keys|gone_data|project_slips|blueprint/(backup|damage)",
    r"chassis/(http|websocket)/": r"^chassis/(files|forms|half|one_port|open|slow|visitors|websocket)"
                                  r"|e2e/(buf_curl|connect|fetch|web_clients|wall_page)|outside_callers",
    r"chassis/(rpc|net|loop|os)/": r"^chassis/(?!realworld)|rpc_drain|-on-lines|fuse/lines|interop/"
                                   r"|e2e/(grpc_js|pushback)|neighbours",
    r"chassis/(runtime|config|log|platform)/": r"^chassis/(?!realworld)|check_config|sicknesses|outages"
                                               r"|runtime_service_manager|outside_callers|man_and_units",
    r"chassis/(proto|codegen|record)/": r"^chassis/(cxx|resources|short_forms|third_party)"
                                        r"|api_judges|contract_peers",
    r"chassis/(sql/|cache/|runtime/(caches|databases))":
        r"^sql/|compat/page_tokens|realworld|^chassis/resources|kafka_outbox|kafka_backlog",
    r"chassis/(access/|auth/|verifier/|runtime/(access|trust))": r"^access/|draco_identity|compat/trust",
    r"chassis/(broker/|runtime/(brokers|consumers|kafka|plugins|urls))":
        r"^kafka/|catalyst_(consumers|engine_faults)|sql_outbox|example_shop",
    r"chassis/kafka/": r"^kafka/|catalyst.engine|debezium",
    r"chassis/(metrics|trace|otlp)/": r"tracing|unit/metrics|^console/(monitoring|alerts)",
    r"chassis/device/": r"device|sensor",
    r"chassis/(runtime/)?(extension|fetch)": r"^draco/|e2e/fetch",
    r"chassis/(mqtt|zones|probe)/": r"mqtt|drasi_timers|blueprint_(health|probers)",
    r"chassis/testing/": r"test_kit|unit/(bank|depot|serving_service)_test",
    r"chassis/include/|cmake/": r"out_of_tree|^own_names/|^chassis/(cxx|short_forms|test_kit|third_party)"
                                r"|compat/(programs|shop)|project_new|sql_installed",
    r"services/blueprint/": r"^(blueprint|access)/|sim/blueprint$",
    r"services/catalyst/(?!sites|mqtt|engines|devices)": rf"^catalyst/|{DISKS}|e2e/(catalyst|cloudevents)$"
                                                         r"|sim/catalyst(-groups|-cluster(-alone)?)?$",
    r"services/catalyst/(sites|mqtt)/": r"site|alarms_guide",
    r"services/catalyst/engines/": r"catalyst.engine",
    r"services/catalyst/devices/": r"device|sensor",
    r"services/fuse/": r"^fuse/|cluster/rolling|fuse-haproxy-agree|xds_protos|slow_readers|access_expose"
                       r"|neighbours|visitors",
    r"services/draco/": r"^draco/|draco_page|sim/draco(-outage)?$",
    r"services/drasi/": r"^drasi/|alarms_guide|drasi_page|sim/drasi(-alarms|-random|-timers)?$",
    r"services/console/|monitoring/|tools/dctl/status/": r"^console/|console_(page|screens)|sicknesses"
                                                         r"|crashes|tracing",
    r"tools/dctl/(machine|setup|host|member|notify|trust|upgrade)/": rf"{MACHINES}|packages/(ports|stored)",
    r"tools/dctl/(apps|deploy|deployment|release|update)/": rf"{DEPLOYING}|packages/",
    r"tools/dctl/(project|templates)/": r"dctl/(project|release|inside|man_and_units)|realworld",
    r"tools/dctl/(cli|main|logs)/|debian/": r"dctl/(dctl|logs|man_and_units)|dctl_completion",
    r"tools/dctl/blueprint/": r"^blueprint/|deployed_programs|other_languages",
    r"tools/dctl/catalyst/": r"dctl_events|sites_guide|site_mistakes",
    r"tools/dctl/cluster/": r"^cluster/|catalyst_(cluster|recover|repair)",
    r"tools/dctl/fuse/": r"fuse/(routes|front_door|foreign_envoy|known_envoys)",
    r"tools/dctl/draco/": r"draco_(commands|guide|stores)",
    r"tools/dctl/drasi/": r"drasi_(connectors|jobs)",
    r"proto/envoy/": r"xds_protos|^fuse/(xds|fuse_resources)",
    r"examples/": r"example_shop|shop_guide|realworld|wall_page|unit/(bank|depot)_test",
    r"docs/guide/": r"_guide",
    r"docs/site/": r"manual_page",
    r"dev$|cmake/dev/|\.ci/": r"harness/dev_",
}


@dataclass
class Test:
    number: int
    subject: str  # what TESTS_OF is searched in
    script: Path | None
    folder: Path | None  # of the CMakeLists.txt that defines it


def find_folder(graph: Any, node: int | None) -> Path | None:
    """The folder of the outermost list in a backtrace of ctest."""
    while node is not None and "parent" in graph["nodes"][node]:
        node = graph["nodes"][node]["parent"]
    return None if node is None else Path(graph["files"][graph["nodes"][node]["file"]]).parent


def list_candidates(build: str) -> list[Test]:
    listing = json.loads(subprocess.run(["ctest", "--test-dir", build, "--show-only=json-v1"],
                                        stdout=subprocess.PIPE, check=True).stdout)
    tests = []
    for number, entry in enumerate(listing["tests"], 1):
        command = entry.get("command", [])
        quick = any(p["name"] == "LABELS" and "quick" in p["value"] for p in entry.get("properties", []))
        if quick or any(word.startswith("echo skipped") for word in command):
            continue
        scripts = (os.path.normpath(word) for word in command if word.endswith((".py", ".mjs", ".sh")))
        script = next(map(Path, scripts), None)
        if script is not None and script.suffix == ".py" and entry["name"].startswith("e2e/"):
            tests.append(Test(number, f"{script.parent.name}/{script.stem}", script, None))
        else:
            folder = find_folder(listing["backtraceGraph"], entry.get("backtrace"))
            tests.append(Test(number, entry["name"], script, folder))
    return tests


def is_part_of(file: Path, test: Test) -> bool:
    """Whether a file below tests/ is the test itself, or a helper or program that it names."""
    if test.script is None or file.suffix == ".mjs":
        return test.folder is not None and test.folder in (file.parent, file.parent.parent)
    if file == test.script:
        return True
    text = test.script.read_text(encoding="utf-8") if test.script.is_file() else ""
    if file.suffix == ".py":
        return re.search(rf"^(import|from) {re.escape(file.stem)}\b", text, re.M) is not None
    program = file.stem if file.parent.name == "e2e" else file.parent.name
    return re.search(rf"""["/]{re.escape(program)}\b""", text) is not None


def choose(tests: list[Test], files: list[str]) -> list[Test]:
    wanted = [subjects for sources, subjects in TESTS_OF.items()
              if any(re.match(sources, file) and not file.endswith("README.md") for file in files)]
    of_tests = [ROOT / file for file in files if file.startswith("tests/") and not file.endswith(".md")]
    return [test for test in tests
            if any(re.search(subjects, test.subject) for subjects in wanted)
            or any(is_part_of(file, test) for file in of_tests)]


if __name__ == "__main__":
    print(",".join(str(test.number) for test in choose(list_candidates(sys.argv[1]), sys.argv[2:])))
