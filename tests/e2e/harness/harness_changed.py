#!/usr/bin/python3
"""Which tests ./dev test adds for a change."""
import re
from pathlib import Path

import lib  # noqa: F401
from e2e import check, main, processes, run

import changed

BUILD = str(Path(processes.BIN).parent)


def a_change_brings_its_tests(_):
    tests = changed.list_candidates(BUILD)

    def subjects(*files):
        return {test.subject for test in changed.choose(tests, files)}

    check(subjects("README.md", "chassis/sql/README.md") == set(), "prose has no tests of its own")
    of_sql = subjects("chassis/sql/pool.c")
    check("sql/sql_outbox" in of_sql and "fuse/routes" not in of_sql, "a source brings those of its folder")
    check(subjects("tests/e2e/fuse/routes.py") == {"fuse/routes"}, "a test brings itself")
    check("interop/ruby" in subjects("tests/interop/foreign_clients.py"), "also one whose path has '..'")
    check("sim/sites" in subjects("tests/sim/sites/CMakeLists.txt"), "and one in C")
    check("catalyst/catalyst_engine_faults" in subjects("tests/e2e/lib/nats_server.py"),
          "a helper brings its users")
    files = run(["git", "ls-files"], cwd=processes.SOURCE).out.split()
    for sources, wanted in changed.TESTS_OF.items():
        check(any(re.match(sources, file) for file in files)
              and any(re.search(wanted, test.subject) for test in tests), f"the row {sources} is alive")
    unreached = {test.subject for test in tests if not re.search("^harness/|foreign_|planted$", test.subject)
                 and not any(re.search(wanted, test.subject) for wanted in changed.TESTS_OF.values())}
    check(not unreached, f"each test has a row in TESTS_OF of tests/lib/changed.py {unreached or ''}")


main(a_change_brings_its_tests)
