#!/usr/bin/python3
"""Backups with the newest SQLite, as the machine's tool and as the library of a service."""
import os

import lib  # noqa: F401
import hosts

hosts.enter_for_each_case()
from e2e import check, main  # noqa: E402
from machines import machines, on  # noqa: E402
from sqlite_backups import check_backups  # noqa: E402

NEWEST = f"{os.environ['DRAFT_FOREIGN']}/bin/sqlite3"
SCHEMAS = {"plain": "", "view": "CREATE VIEW v AS SELECT group_concat(x ORDER BY x) FROM t",
           "table": "CREATE TABLE u (x DEFAULT 1_000); CREATE INDEX of_u ON u (x)"}


def the_newest_tool_checks_each_copy(running):
    with machines("sqlite-tool"):
        on("n1", f"""echo '#!/bin/sh\nexec "{NEWEST}" "$@"' >/run/sqlite3; chmod +x /run/sqlite3
                     mount --bind /run/sqlite3 /usr/bin/sqlite3""")
        said = check_backups(NEWEST, SCHEMAS)
        check("lacks" not in said, said)


def newer_syntax_is_no_damage(running):
    with machines("sqlite-library"):
        check_backups(NEWEST, SCHEMAS)


main(the_newest_tool_checks_each_copy, newer_syntax_is_no_damage)
