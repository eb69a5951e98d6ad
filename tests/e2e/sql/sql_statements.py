#!/usr/bin/python3
"""<chassis/sql.h> on SQLite and PostgreSQL: statements, connections and outages."""
import os
import shutil
import signal
import stat
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import lib  # noqa: F401
import certificates
import ledger
import postgres_server
import processes
import sql_suite
from cable import Cable
from e2e import check, grpc, main, refused, run, status_of, wait_for
from ledger import Ledger, pb, statement
from postgres_server import Postgres


def libraries(service):
    with open(f"/proc/{service.server.pid}/maps", encoding="utf-8") as f:
        maps = f.read()
    return [name for name in ("libsqlite3", "libpq") if name in maps]


def on_sqlite(running):
    check(libraries(running.service("echo")) == [], "a service without a database maps no engine")
    db = Ledger(running).start()
    check(libraries(db.service) == ["libsqlite3"], "SQLite is the default")
    check(stat.S_IMODE(os.stat(f"{db.service.data}/main.sqlite").st_mode) == 0o600, "in a private file")
    check(db.sql("SELECT * FROM pragma_journal_mode, pragma_synchronous") == ["wal", 2], "WAL, FULL")
    sql_suite.run_all(db)


def options_in_the_url_of_sqlite(running):
    place = running.directory("db")
    db = Ledger(running, [f"--databases.main.url=sqlite://{place}/app.db?mode=rwc"])
    db.start().sql("INSERT INTO notes (id) VALUES ('kept')")
    db.service.stop()
    check(not [name for name in os.listdir(place) if "?" in name], "they are no part of the file's name")
    os.rename(f"{place}/app.db", f"{place}/app.db?mode=rwc")
    check(db.start().sql("SELECT id FROM notes") == ["kept"], "a file of the whole name is still used")
    wait_for("a warning", lambda: "options in its name" in db.service.output())


def an_engine_of_the_last_release_is_taken(running):
    place = running.directory("engines")
    built = Path(processes.BIN, "../lib/draft/sql-sqlite.so").read_bytes()
    check(b"chassis_sql_engine_4" in built, "the newest entry has this name")
    # Under ASan, the plugin looks up a marker for each entry. So the new name is one that exists already.
    Path(place, "sql-sqlite.so").write_bytes(built.replace(b"chassis_sql_engine_4", b"chassis_sql_engine_3"))
    db = Ledger(running, [f"--databases.main.url=sqlite:{place}/app.db", f"--databases.main.engines={place}"],
                env={"ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + " detect_odr_violation=0"})
    row = [1, "two", *range(3, 20)]
    check(db.start().sql(f"SELECT {', '.join(map(repr, row))}") == row, "it hands a row over cell by cell")


def on_postgres(running):
    pg = running.add(Postgres(timezone="Europe/Amsterdam", datestyle="German", bytea_output="escape",
                              extra_float_digits=0))
    db = Ledger(running, ledger.postgres(running, pg.port)).start()
    check(libraries(db.service) == ["libpq"], "only the engine of the URL is loaded")
    prepared = db.transaction(statement("SELECT 41"), statement(
        "SELECT count(*) FROM pg_prepared_statements WHERE statement = 'SELECT 41'"))
    check(prepared.cells[0].i64 == 1, "statements are prepared")
    first = db.transaction(statement("SET LOCAL timezone = 'America/Lima'"),
                           statement("SELECT timestamptz '0001-01-01 00:00:00+00'"))
    check(first.cells[0].i64 == -62135596800 * 10**6, "a time that the server calls 1 BC")
    pg.sql("CREATE TABLE grows AS SELECT 1 AS a")
    for wanted in ([1], [1, 2]):
        check(all(db.sql("SELECT * FROM grows") == wanted for _ in range(3)), f"also with {wanted}")
        pg.sql(f"ALTER TABLE grows ADD b{len(wanted)} int DEFAULT 2")
    sql_suite.run_all(db, pg)


def through_pgbouncer(running):
    pg = running.add(Postgres(extra_float_digits=0))
    port = postgres_server.pgbouncer(running, pg)
    db = Ledger(running, ledger.postgres(running, port)).start()
    check(db.sql("SELECT count(*) FROM pg_prepared_statements") == [0], "nothing is prepared")
    sql_suite.run_all(db, pg)


def lost_connections(running):
    pg = running.add(Postgres())
    cable = running.add(Cable(pg.port))
    db = Ledger(running, [*ledger.postgres(running, cable.port), "--databases.main.connections=1"]).start()
    insert = "INSERT INTO notes (id) VALUES ($1)"
    pg.sql("CREATE FUNCTION note(i text) RETURNS int LANGUAGE sql"
           " AS 'INSERT INTO notes (id) VALUES (i || random()) RETURNING 1'")

    def times(name):
        return int(pg.sql(f"SELECT count(*) FROM notes WHERE id LIKE '{name}%'"))

    cable.cut_after = b"COMMIT\0"
    refused(lambda: db.transaction(statement(insert, "commit")), "UNAVAILABLE",
            "OUTCOME_UNKNOWN after 1 attempts", "lost during COMMIT")
    check(times("commit") == 1, "it was committed, and not repeated")
    cable.cut_after = b"before"
    check(db.transaction(statement(insert, "before")).attempts == 2 and times("before") == 1,
          "lost before COMMIT: the work runs again")
    for text, name in ((insert, "alone"), ("SELECT note($1)", "hidden")):
        cable.cut_after = name.encode()
        refused(lambda: db.sql(text, name), "UNAVAILABLE", "OUTCOME_UNKNOWN", text)
        check(times(name) == 1, "a write is not sent twice")
    cable.cut_after = b"read"
    check(db.sql("SELECT $1", "read") == ["read"] and not cable.cut_after, "a read is")
    cable.forget()
    db.sql("INSERT INTO notes (id) VALUES ('forgotten')")
    check(times("forgotten") == 1, "and so is a write that cannot have arrived")


def outages(running):
    pg = running.add(Postgres())
    pg.stop()
    db = Ledger(running, ledger.postgres(running, pg.port))
    code, log = db.exit_code("--databases.main.wait=300ms")
    check(code == 1 and "databases.main.wait" in log, "the wait at the start has a limit")
    db.service.spawn()
    wait_for("a word in the log", lambda: "waiting for the database" in db.service.output())
    check(db.service.stop() == 0, "a signal ends it")
    db.service.spawn()
    wait_for("the same again", lambda: db.service.output().count("waiting for the database") == 2)
    pg.start()
    db.service.listening(120).wait_ready()
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda _: db.sql("SELECT pg_sleep(0.1)"), range(8)))
        db.sql("INSERT INTO notes (id) VALUES ($1)", "prepared")
        pg.restart()
        list(pool.map(lambda i: db.sql("INSERT INTO notes (id) VALUES ($1)", str(i)), range(8)))
    check(pg.sql("SELECT count(*) FROM notes") == "9", "after a restart no stale connection fails a write")
    wait_for("/readyz to forget the restart", lambda: db.readiness() == (200, ""))
    pg.crash()
    wait_for("/readyz to notice without a call", lambda: "cannot be used" in db.readiness()[1])
    check(db.readiness()[0] == 200 and db.metric("up") == 0, "ready, but degraded")
    try:
        db.sql("SELECT 1")
        check(False, "a statement fails")
    except grpc.RpcError as error:
        check(error.code().name == "UNAVAILABLE" and "draft-relayed" in dict(error.trailing_metadata())
              and str(pg.port) not in error.details(), f"a relayed failure: {error.details()}")
    pg.start()
    wait_for("the recovery", lambda: db.readiness() == (200, "") and db.metric("up") == 1)


def a_silent_server(running):
    pg = running.add(Postgres())
    cable = running.add(Cable(pg.port))
    db = Ledger(running, ledger.postgres(running, cable.port))
    check(db.exit_code("--migrate")[0] == 0, "--migrate ends")
    db.service.flags.append("--databases.main.timeout=2s")
    db.start()
    wait_for("an answer within that time", lambda: status_of(lambda: db.sql("SELECT 1"))[0] == "OK")
    cable.silent = True
    with ThreadPoolExecutor(4) as pool:
        got = set(pool.map(lambda _: status_of(lambda: db.sql("SELECT 2", seconds=None))[0], range(4)))
    check(got == {"DEADLINE_EXCEEDED"}, f"without a deadline, on old and new connections: {got}")
    wait_for("/readyz", lambda: "cannot be used" in db.readiness()[1])
    check(db.service.stop(signal.SIGTERM) == 0, "the service still stops")


def tls_and_passwords(running):
    place = postgres_server.directory()
    ours, other = (certificates.Authority(running.directory("ca"), name) for name in ("ours", "other"))
    files = [shutil.copy(path, place) for path in ours.issue("db", "IP:127.0.0.1")]
    for path in files if postgres_server.ROOT else []:
        shutil.chown(path, "nobody")
    pg = running.add(Postgres(ssl="on", ssl_cert_file=files[0], ssl_key_file=files[1]))
    db = Ledger(running, ledger.postgres(running, pg.port, f"sslmode=verify-full&sslrootcert={ours.ca}"))
    check(db.start().sql("SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()") == [1], "TLS")
    big = "x" * (3 << 20)
    check(db.sql("SELECT $1", big) == [big], "with a large value")
    pg.restart()
    db.call("Run", pb.RunRequest(statements=[statement("DELETE FROM notes")]))
    db = Ledger(running, ledger.postgres(running, pg.port, f"sslmode=verify-full&sslrootcert={other.ca}"))
    db.service.spawn()
    wait_for("another authority to be refused", lambda: "certificate verify failed" in db.service.output())
    at = f"127.0.0.1:{pg.port}/shop"
    for url, code, words in ((f"postgres://drasi:hunter2@{at}", 1, "authentication failed"),
                             (f"postgres://drasi@{at}?password=hunter2", 1, "authentication failed"),
                             (f"postgres://drasi:hunter2%@{at}", 2, "%25"),
                             (f"postgres://drasi@{at}?colour=red", 2, "colour"),
                             (f"mysql://drasi:hunter2@{at}", 2, "sqlite: or postgres://")):
        db = Ledger(running, [f"--databases.main.url={url}"])
        got, log = db.exit_code()
        shown = run([*db.service.argv(), "--print-config"]).out
        check(got == code and words in log and "hunter2" not in log + shown, f"{url}: {got}")
    check(run([*db.service.argv(), "--check-config"]).code == 2, "--check-config finds the unknown scheme")
    secrets = postgres_server.secret_store(running).partition("file://")[2]
    environment = {"DRAFT_DATABASES_MAIN_URL": f"postgres://drasi@{at}",
                   "DRAFT_DATABASES_MAIN_PASSWORD_SECRET": "shop"}
    db = Ledger(running, ["--migrate"], env=environment)
    relative = os.path.relpath(secrets, db.service.directory)
    check(db.exit_code(f"--secrets.a.url=file:{relative}")[0] == 0, "a relative directory of secrets")
    environment["CREDENTIALS_DIRECTORY"] = ""
    code, log = db.exit_code("--secrets.a.url=systemd:")
    check(code == 2 and "LoadCredential" in log, "systemd: without credentials")
    environment["CREDENTIALS_DIRECTORY"] = secrets
    os.chmod(f"{secrets}/shop", 0o440)
    check(db.exit_code("--secrets.a.url=systemd:")[0] == 0, "and with them")


if __name__ == "__main__":
    main(on_sqlite, options_in_the_url_of_sqlite, an_engine_of_the_last_release_is_taken, on_postgres,
         through_pgbouncer, lost_connections, outages, a_silent_server, tls_and_passwords)
