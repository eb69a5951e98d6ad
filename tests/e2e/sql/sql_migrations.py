#!/usr/bin/python3
"""Migrations, on SQLite and PostgreSQL."""
import contextlib
import hashlib
import os
import socket
import sqlite3

import lib  # noqa: F401
import ledger
from e2e import check, main, wait_for
from ledger import Ledger
from postgres_server import Postgres, Session, pgbouncer

FIRST = "CREATE TABLE runs (\n  step text -- größer\n);\nINSERT INTO runs VALUES ('one');\n"


class Project:
    """A folder of migrations and a database."""

    def __init__(self, running, pg=None, port=None):
        self.running, self.pg, self.folder = running, pg, running.directory("migrations")
        self.flags = ledger.postgres(running, port or pg.port) if pg else ledger.sqlite(running)

    def write(self, name, text):
        with open(f"{self.folder}/{name}", "wb") as f:
            f.write(text if isinstance(text, bytes) else text.encode())

    def instance(self, *flags, name="ledger", **env):
        return Ledger(self.running, [*self.flags, *flags],
                      env={"LEDGER_MIGRATIONS": self.folder, "LEDGER_NAME": name, **env})

    def migrate(self, code, words, text, *flags, **options):
        got, log = self.instance(*flags or ["--migrate"], **options).exit_code()
        check(got == code and words in log, f"{text}: {got}{'' if words in log else log}")

    def refuses(self, name, content, code, words):
        self.write(name, content)
        self.migrate(code, words, f"{name}: {words}")
        os.unlink(f"{self.folder}/{name}")

    def column(self, select):
        if self.pg:
            return self.pg.sql(select).split()
        with contextlib.closing(sqlite3.connect(self.flags[0].partition("sqlite:")[2], 60)) as db:
            return [str(row[0]) for row in db.execute(select)]


def mistakes(p):
    p.write("0001_runs.sql", FIRST)
    p.migrate(1, "--migrate first", "check refuses to start", "--databases.main.migrate=check")
    p.migrate(0, "migration done", "--migrate overrides it", "--migrate", "--databases.main.migrate=check")
    for form in (b"\xef\xbb\xbf" + FIRST.replace("\n", "\r\n").encode(), FIRST.encode("utf-16"),
                 FIRST.replace("\n", "\r"), FIRST.rstrip()):
        p.write("0001_runs.sql", form)
        p.migrate(0, "up to date", f"{form[:28]!r} is no change")
    p.refuses("0001_runs.sql", FIRST.encode("latin-1"), 2, "0001_runs.sql:2")
    p.refuses("0001_runs.sql", FIRST.replace("one", "1"), 2, "'0001_runs.sql' has changed")
    p.write("0001_runs.sql", FIRST)
    two = "INSERT INTO runs VALUES ('two');\n"
    p.refuses("0003_late.sql", two, 2, "migration 2 is missing")
    p.refuses("0001_runs copy.sql", FIRST, 2, "have the same number")
    p.refuses("0002_a.mysql.sql", two, 2, "needs a name such as")
    p.refuses(f"0002_a.{'sqlite' if p.pg else 'postgres'}.sql", two, 2, "has no file for")
    p.refuses("0002_a.sql", two + "COMMIT;", 2, "0002_a.sql:2: a migration runs in a transaction")
    body = ("CREATE FUNCTION f() RETURNS int BEGIN ATOMIC SELECT 1; SELECT 2; END;\n" if p.pg else
            "CREATE TRIGGER t AFTER INSERT ON runs BEGIN SELECT 1; SELECT 2; END;\n")
    p.refuses("0002_a.sql", body + "END TRANSACTION;", 2, "0002_a.sql:2: a migration runs in a transaction")
    p.refuses("0002_a.sql", two + "-- ü\nINSRT 1;", 1, "'0002_a.sql': line 3")
    check(p.column("SELECT step FROM runs") == ["one"], "none of them has left anything")
    p.write("0002_a.sql", two)
    p.write("0003_empty.sql", "")
    p.migrate(0, "0003_empty.sql", "the repaired one runs")
    for name in ("0002_a.sql", "0003_empty.sql"):
        os.unlink(f"{p.folder}/{name}")
    p.instance("--databases.main.migrate=check").start()
    check(p.column("SELECT step FROM runs") == ["one", "two"], "an older release still starts")
    p.write("0001_runs.sql", "CREATE TABLE others (a text)")
    p.migrate(0, "migration done", "another service has its own numbers", name="other")


def together(p, endless, is_at_work):
    p.write("0001_runs.sql", FIRST)
    p.write("0002_slow.sql", "INSERT INTO runs VALUES ('half');" + endless)
    victim = p.instance().service.spawn()
    wait_for("the slow step", lambda: "0001_runs.sql" in victim.output() and is_at_work(), 120)
    p.write("0002_slow.sql", "INSERT INTO runs VALUES ('two')")
    p.write("0003_outside.sql", "-- no transaction\nINSERT INTO runs VALUES ('three;');\n"
            f"CREATE INDEX {'CONCURRENTLY' if p.pg else ''} steps ON runs (step)")
    three = [p.instance().service.spawn() for _ in range(3)]
    wait_for("all to wait", lambda: all("migrations of another process" in s.output() for s in three), 120)
    victim.kill()
    if p.pg:
        p.pg.sql("CREATE TABLE go ()")
    for service in three:
        service.listening(120).wait_ready()
    check(sorted(p.column("SELECT step FROM runs")) == ["one", "three;", "two"],
          "three instances run each step once, and a killed one leaves no half step")


def on_sqlite(running):
    mistakes(Project(running))
    p = Project(running)

    def is_at_work():
        with contextlib.closing(sqlite3.connect(p.flags[0].partition("sqlite:")[2], 0)) as db:
            try:
                db.execute("BEGIN IMMEDIATE")
            except sqlite3.OperationalError:
                return True
        return False

    together(p, "WITH RECURSIVE r (i) AS (VALUES (0) UNION ALL SELECT i FROM r) SELECT max(i) FROM r",
             is_at_work)


def copying_a_table_keeps_what_refers_to_it(running):
    p = Project(running)
    p.write("0001_a.sql", "CREATE TABLE a (id int PRIMARY KEY); INSERT INTO a VALUES (1);"
            "CREATE TABLE b (a int REFERENCES a ON DELETE CASCADE); INSERT INTO b VALUES (1);"
            "CREATE TRIGGER t AFTER UPDATE ON b BEGIN SELECT 1; SELECT 2; END;")
    p.write("0002_copy.sql", "CREATE TABLE n (id int PRIMARY KEY, more text); INSERT INTO n SELECT id, ''"
            " FROM a; DROP TABLE a; ALTER TABLE n RENAME TO a")
    p.refuses("0003_delete.sql", "DELETE FROM a", 1, "leaves rows in 'b'")
    check(p.column("SELECT count(*) FROM a JOIN b") == ["1"], "both rows are there")


def on_postgres(running):
    pg = running.add(Postgres())
    mistakes(Project(running, pg))
    pg.sql("DROP TABLE runs, draft_migrations, draft_outbox, draft_inbox")
    together(Project(running, pg),
             "DO $$ BEGIN WHILE NOT EXISTS (SELECT FROM pg_class WHERE relname = 'go') LOOP"
             " PERFORM pg_sleep(0.05); END LOOP; END $$",
             lambda: pg.sql("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'") == "1")


def only_the_step_up_of_another_tool_runs(running):
    p = Project(running)
    p.write("0001_runs.sql", FIRST)
    for n, (up, down) in enumerate((("-- +goose Up", "-- +goose Down"), ("-- migrate:up", "-- migrate:down"),
                                    ("-- +migrate Up", "-- +migrate Down"),
                                    ("", "---- create above / drop below ----")), 2):
        p.write(f"000{n}_a.sql", f"{up}\nINSERT INTO runs VALUES ('\n{down}\n');\n/*\n{down}\n*/\n"
                f"INSERT INTO runs VALUES ('up');\n{down}\nDROP TABLE runs;\nCOMMIT;")
    p.write("0006_a.sql", "-- +goose NO TRANSACTION\n-- +goose Down\nDROP TABLE runs;\n-- +goose Up\nVACUUM;")
    p.write("0007_a.sql", "-- migrate:up transaction:false\nVACUUM;\n-- migrate:down")
    p.migrate(0, "0007_a.sql", "files of goose, dbmate, sql-migrate and tern")
    check(p.column("SELECT count(*) FROM runs WHERE step = 'up'") == ["4"], "marks in texts are text")
    with open(f"{p.folder}/0002_a.sql", "rb") as f:
        check(p.column("SELECT checksum FROM draft_migrations WHERE name = '0002_a.sql'")
              == [hashlib.sha256(f.read()).hexdigest()], "the checksum is that of the whole file")
    p.write("0008_a.sql", "CREATE TABLE documents (body jsonb)")
    p.migrate(0, "documents.body", "a type that SQLite takes for a number is named")
    insert = "INSERT INTO runs VALUES ('node');"
    p.write("0009_a.sql", f"-- Up Migration\n{insert}\n-- Down Migration\nDROP TABLE runs;")
    p.write("0010_a.sql", f"--- down  migration: undo\nDROP TABLE runs;\n-- UP MIGRATION --\n{insert}")
    p.write("0011_a.sql", f"-- Up Migration\n-- Down migration is not possible.\n{insert}")
    p.write("0012_a.sql", f"-- Down Migration\n{insert}")
    p.migrate(0, "0012_a.sql", "files of node-pg-migrate")
    check(p.column("SELECT count(*) FROM runs WHERE step = 'node'") == ["4"], "other comments are no marks")


def a_migration_steps_back_for_a_long_reader(running):
    pg = running.add(Postgres(timezone="Europe/Berlin"))
    p = Project(running, pg)
    p.write("0001_runs.sql", FIRST)
    old = p.instance().start()
    for name, text in (("0002_a.sql", "ALTER TABLE runs ADD a timestamp"),
                       ("0003_b.sql", "-- no transaction\nINSERT INTO draft_inbox VALUES ('once', '', 0);"
                        "BEGIN; INSERT INTO runs VALUES ('b'); ALTER TABLE runs ADD b int; COMMIT;"
                        "VACUUM runs; DO $$ BEGIN COMMIT; END $$")):
        reader = running.add(Session(pg, "BEGIN; SELECT * FROM runs"))
        p.write(name, text)
        new = p.instance("--databases.main.migrate_lock_timeout=100ms").service.spawn()
        wait_for("a second attempt", lambda: new.output().count("waits for another transaction") >= 2)
        check(old.sql("SELECT step FROM runs") == ["one"], "the running release goes on")
        reader.remove()
        new.listening(120).wait_ready()
    check(p.column("SELECT step FROM runs") == ["one", "b"], "each statement has counted once")
    check("runs.a" in new.output(), "a column without a time zone is named")


def a_migration_leaves_no_setting_in_a_pooler(running):
    pg = running.add(Postgres())
    p = Project(running, pg, pgbouncer(running, pg))
    p.write("0001_dump.sql", "SELECT pg_catalog.set_config('search_path', '', false);"
            "CREATE TABLE public.runs (step text); CREATE SCHEMA other")
    p.write("0002_outside.sql", "-- no transaction\nSET search_path = other; CREATE TABLE a (); BEGIN;"
            "SET work_mem = '77MB'; CREATE TABLE b (); COMMIT; CREATE TABLE c () -- the end\n;"
            "CREATE INDEX CONCURRENTLY ON public.runs (step)")
    db = p.instance().start()
    check(p.column("SELECT count(*) FROM pg_tables WHERE schemaname = 'other'") == ["3"],
          "its settings hold for its statements")
    check("without the settings" in db.service.output(), "or the log names the statement")
    for _ in range(6):
        check(db.sql("SELECT count(*), current_setting('work_mem') FROM runs") == [0, "4MB"], "and no longer")


def a_start_that_waits_for_the_server_asks_for_more_time(running):
    pg = running.add(Postgres())
    p = Project(running, pg)
    p.write("0001_slow.sql", "SELECT pg_advisory_xact_lock(1)")
    gate = running.add(Session(pg, "SELECT pg_advisory_lock(1)"))
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(f"\0draft-migrations-{os.getpid()}")
        manager.settimeout(30)
        service = p.instance("--databases.main.migrate_lock_timeout=0",
                             NOTIFY_SOCKET=f"@draft-migrations-{os.getpid()}").service.spawn()
        check(all(manager.recv(4096).startswith(b"EXTEND_TIMEOUT_USEC=") for _ in range(4)),
              "again and again")
    gate.remove()
    service.listening(120).wait_ready()


def a_no_break_space_in_a_name_is_reported(running):
    p = Project(running)
    p.write("0001_runs.sql", "-- a\xa0b\nCREATE TABLE runs (\"a\xa0b\" text DEFAULT '5\xa0kg');")
    code, log = p.instance("--migrate").exit_code()
    check(code == 0 and "no-break" not in log, "comments and quoted texts may have one")
    p.write("0002_pasted.sql", "CREATE TABLE pasted (\n\xa0\xa0id text);")
    p.migrate(0, 'type a plain one","file":"0002_pasted.sql","line":2', "the log names its place")


main(on_sqlite, copying_a_table_keeps_what_refers_to_it, on_postgres, only_the_step_up_of_another_tool_runs,
     a_no_break_space_in_a_name_is_reported,
     a_migration_steps_back_for_a_long_reader, a_migration_leaves_no_setting_in_a_pooler,
     a_start_that_waits_for_the_server_asks_for_more_time)
