#!/usr/bin/python3
"""PostgreSQL with a standby, a fail-over, and other sessions that hold locks."""
import signal
from concurrent.futures import ThreadPoolExecutor

import lib  # noqa: F401
import ledger
from e2e import check, main, refused, status_of, wait_for
from ledger import Ledger, pb, statement
from postgres_server import Postgres, Session

INSERT = "INSERT INTO notes (id) VALUES ($1)"


def set_standby_names(pg, names):
    """The checkpointer applies the setting, so a checkpoint shows that it holds."""
    pg.sql(f"ALTER SYSTEM SET synchronous_standby_names = '{names}'; SELECT pg_reload_conf()", "postgres")
    wait_for("the setting", lambda: pg.sql("SHOW synchronous_standby_names") == names)
    pg.sql("CHECKPOINT", "postgres")


def a_write_that_no_standby_confirms_is_not_acknowledged(running):
    pg = running.add(Postgres())
    Ledger(running, ledger.postgres(running, pg.port)).exit_code("--migrate")
    pg.sql("CREATE FUNCTION note(i text) RETURNS int LANGUAGE sql"
           " AS 'INSERT INTO notes (id) VALUES (i) RETURNING 1'")
    db, quiet = (Ledger(running, [*ledger.postgres(running, pg.port, query),
                                  "--databases.main.timeout=2s"]).start()
                 for query in ("sslmode=disable", "options=-cclient_min_messages%3Derror"))
    set_standby_names(pg, "absent")
    with ThreadPoolExecutor() as pool:
        got = list(pool.map(status_of, (
            lambda: db.sql(INSERT, "alone"), lambda: db.sql("SELECT note($1)", "hidden"),
            lambda: db.transaction(statement(INSERT, "commit")), lambda: quiet.sql(INSERT, "quiet"))))
    check(all("OUTCOME_UNKNOWN" in text for _, text in got[:3]), f"statements and COMMIT: {got}")
    check(got[3][0] == "DEADLINE_EXCEEDED", "it is no success where the server hides its warning")
    wait_for("/readyz and the log",
             lambda: "synchronous standby" in db.readiness()[1] and "not replicated" in db.service.output())
    set_standby_names(pg, "")
    wait_for("a write", lambda: status_of(lambda: db.sql("UPDATE notes SET n = 1"))[0] == "OK")
    wait_for("the recovery", lambda: db.readiness() == (200, ""))


def the_host_that_takes_writes_is_preferred(running):
    old = running.add(Postgres())
    Ledger(running, ledger.postgres(running, old.port)).exit_code("--migrate")
    new = running.add(Postgres(standby_of=old))

    def instance(query):
        hosts = f"127.0.0.1:{new.port},127.0.0.1"
        return Ledger(running, ledger.postgres(running, old.port, query, hosts)).start()

    db, reader = instance("sslmode=disable"), instance("target_session_attrs=any")
    db.sql(INSERT, "first")
    check(reader.sql("SELECT pg_is_in_recovery()") == [1], "the URL's own choice wins")
    old.stop()
    with ThreadPoolExecutor(6) as pool:
        counts = list(pool.map(lambda _: db.sql("SELECT count(*) FROM notes, pg_sleep(0.2)"), range(6)))
    check(counts == [[1]] * 6, "without a primary it reads from the standby")
    old.start()
    db.sql(INSERT, "second")
    check(old.sql("SELECT count(*) FROM notes") == "2", "the next write leaves all connections to it")
    old.stop()
    new.sql("SELECT pg_promote()", "postgres")
    db.sql(INSERT, "third")
    check(new.sql("SELECT id FROM notes WHERE id = 'third'") == "third", "it follows a fail-over")


def the_server_ends_the_transaction_of_an_instance_that_hangs(running):
    pg = running.add(Postgres())
    one, other = (Ledger(running, [*ledger.postgres(running, pg.port), flag]).start()
                  for flag in ("--databases.main.idle_timeout=1s", "--databases.main.idle_timeout=0"))

    def limit_ms(db, **options):
        return db.transaction(statement("SET TRANSACTION ISOLATION LEVEL READ COMMITTED"), statement(
            "SELECT setting::int FROM pg_settings WHERE name = 'idle_in_transaction_session_timeout'"),
            **options).cells[0].i64

    check(limit_ms(one, seconds=None) == 1000 and limit_ms(other) == 0, "the key sets the limit")
    check(limit_ms(one, seconds=600) > 500000, "but not before the deadline of the call")
    one.sql(INSERT, "row")
    gate = running.add(Session(pg, "SELECT pg_advisory_lock(1)"))
    request = pb.RunRequest(transaction=True, statements=[
        statement("UPDATE notes SET n = 7"), statement("SELECT pg_advisory_xact_lock(1)")])
    call = one.client.channel.unary_unary("/ledger.v1.LedgerService/Run").future(request.SerializeToString())
    wait_for("its row lock", lambda: pg.sql(
        "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'advisory'") == "1")
    one.service.server.freeze()
    gate.remove()
    check(other.sql("UPDATE notes SET n = n + 1 RETURNING n") == [1], "another instance gets the row")
    one.service.server.process.send_signal(signal.SIGCONT)
    check(pb.Rows.FromString(call.result(60)).attempts == 2, "when it wakes, its work runs again")


def a_table_that_stays_locked_is_a_degraded_check(running):
    pg = running.add(Postgres())
    db = Ledger(running, ledger.postgres(running, pg.port)).start()
    holder = running.add(Session(pg, "BEGIN; LOCK notes"))

    def is_named():
        refused(lambda: db.sql("SELECT id FROM notes", seconds=2), "DEADLINE_EXCEEDED", "", "a read")
        return "has locked a table" in db.readiness()[1]

    wait_for("/readyz, though no call waits for long", is_named, 60)
    db.sql("INSERT INTO draft_inbox VALUES ('other', '', 0)")
    check(db.readiness()[0] == 200 and db.metric("up") == 0, "a write to another table does not hide it")
    wait_for("the log to name the holder", lambda: f'"server_pid":{holder.pid}' in db.service.output())
    holder.remove()
    wait_for("the recovery", lambda: db.readiness() == (200, "") and db.metric("up") == 1)


main(a_write_that_no_standby_confirms_is_not_acknowledged, the_host_that_takes_writes_is_preferred,
     the_server_ends_the_transaction_of_an_instance_that_hangs,
     a_table_that_stays_locked_is_a_degraded_check)
