#!/usr/bin/python3
"""Databases that are there, but cannot do all their work."""
import shutil
import sqlite3
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import lib  # noqa: F401
import ledger
from cable import Cable
from e2e import check, main, refused, status_of, wait_for
from ledger import Ledger, statement
from postgres_server import Postgres

INSERT = "INSERT INTO notes (id) VALUES ($1)"


def names(db, words):
    db.sql("SELECT 1")
    db.transaction(statement("SELECT 1"))
    check(db.metric("up") == 0, "reads that succeed do not hide it")
    wait_for(f"/readyz to say '{words}'", lambda: words in db.readiness()[1])


def recovers(db, name):
    db.transaction(statement(INSERT, name))
    wait_for("the recovery", lambda: db.readiness() == (200, "") and db.metric("up") == 1)


def sqlite_locked_full_and_damaged(running):
    db = Ledger(running).start()
    path = f"{db.service.data}/main.sqlite"
    other = sqlite3.connect(path, isolation_level=None)
    other.execute("BEGIN IMMEDIATE")
    refused(lambda: db.sql(INSERT, "a", seconds=4), "DEADLINE_EXCEEDED", "", "a write waits for the lock")
    wait_for("/readyz", lambda: "locked" in db.readiness()[1])
    other.close()
    names(db, "locked")
    recovers(db, "locked")
    large = "INSERT INTO files (data) VALUES (zeroblob(1000000))"
    db.transaction(statement("PRAGMA max_page_count = 100"))
    refused(lambda: db.sql(large), "RESOURCE_EXHAUSTED", "", "no room")
    names(db, "full")
    db.transaction(statement("PRAGMA max_page_count = 100000"))
    recovers(db, "full")
    db.sql(large)
    db.service.stop()
    with open(path, "r+b") as f:
        f.seek(500000)
        f.write(b"\xff" * 8192)
    refused(lambda: db.start().sql("SELECT data FROM files"), "DATA_LOSS", "", "damage")
    db.sql(INSERT, "elsewhere")
    names(db, "damaged")


def sqlite_whose_file_was_replaced(running):
    db = Ledger(running).start()
    path = Path(db.service.data, "main.sqlite")
    path.rename(path.with_name("old"))
    wait_for("the removal", lambda: "moved, removed or replaced" in db.readiness()[1])
    path.with_name("old").rename(path)
    recovers(db, "back")
    shutil.copy(path, path.with_name("copy"))
    path.with_name("copy").rename(path)
    wait_for("the copy", lambda: "moved, removed or replaced" in db.readiness()[1])


def postgres_read_only_crowded_and_frozen(running):
    pg = running.add(Postgres())
    cable = running.add(Cable(pg.port))
    db = Ledger(running, [*ledger.postgres(running, cable.port), "--databases.main.timeout=10m"]).start()

    def restart(**settings):
        pg.restart(**settings)
        wait_for("a connection", lambda: status_of(lambda: db.sql("SELECT 1"))[0] == "OK")
    restart(default_transaction_read_only="on")
    refused(lambda: db.sql(INSERT, "a"), "UNAVAILABLE", "", "a write")
    names(db, "read-only")
    restart(default_transaction_read_only="off")
    recovers(db, "read-only")
    pg.sql("ALTER ROLE drasi CONNECTION LIMIT 3", "postgres")
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda _: db.sql("SELECT pg_sleep(0.2)"), range(24)))
    wait_for("the log", lambda: "refuses more connections" in db.service.output())
    check(True, "eight callers share three connections")
    cable.silent = True
    wait_for("/readyz, while the relay hangs", lambda: "cannot be used" in db.readiness()[1], 60)
    check(db.metric("up") == 0 and db.service.stop() == 0, "the metric says it too, and the service stops")


main(sqlite_locked_full_and_damaged, sqlite_whose_file_was_replaced,
     postgres_read_only_crowded_and_frozen)
