#!/usr/bin/python3
"""The outbox and the inbox with a real Catalyst."""
import fcntl
import itertools
import sqlite3
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import lib  # noqa: F401
import e2e
import ledger
from e2e import check, main, status_of, wait_for
from ledger import Ledger, pb, statement
from postgres_server import Postgres, Session

TRACE = "4bf92f3577b34da6a3ce929d0e0e4736"


def events(catalyst):
    with e2e.client(catalyst.address) as client:
        return [d.event for d in e2e.stored(client, "default") if d.event.type == "noted"]


def subjects(catalyst):
    return [event.attributes["subject"].ce_string for event in events(catalyst)]


def events_wait_for_the_broker(running):
    flags = ledger.sqlite(running)
    db = Ledger(running, flags).start()
    db.note("traced", metadata=[("traceparent", f"00-{TRACE}-00f067aa0ba902b7-01")])
    db.transaction(*(pb.Statement(publish=str(i)) for i in range(600)))
    status_of(lambda: db.transaction(pb.Statement(publish="rolled back"), statement("wrong")))
    wait_for("the backlog", lambda: db.metric("outbox_events") == 601)
    wait_for("/readyz", lambda: "set brokers.catalyst.url" in db.readiness()[1])
    ids = db.sql("SELECT id FROM draft_outbox ORDER BY n")
    catalyst = running.service("catalyst")
    flags.append(f"--brokers.catalyst.url={catalyst.address}")
    other = Ledger(running, flags, env={"LEDGER_NAME": "other",
                                        "LEDGER_MIGRATIONS": running.directory("none")}).start()
    other.note("other")
    wait_for("another service's event", lambda: subjects(catalyst) == ["other"])
    db.service.kill()
    two = [Ledger(running, flags) for _ in range(2)]
    for instance in two:
        instance.service.spawn()
    for instance in two:
        instance.service.listening(120).wait_ready()
    wait_for("the relay", lambda: other.sql("SELECT count(*) FROM draft_outbox") == [0], 120)
    got = events(catalyst)[1:]
    check([event.id for event in got] == ids, "all are published in order, with their stored ids")
    check(sum(instance.metric("outbox_published_total") for instance in two) == 601,
          "two instances send each once")
    check(TRACE in got[0].attributes["traceparent"].ce_string and got[0].source == "/ledger",
          "with the trace and the source of their transaction")
    wait_for("the metric", lambda: all(instance.metric("outbox_events") == 0 for instance in two))


def postgres_restarts_under_load(running):
    pg, catalyst = running.add(Postgres()), running.service("catalyst")
    flags = [*ledger.postgres(running, pg.port), f"--brokers.catalyst.url={catalyst.address}"]
    two = [Ledger(running, flags).start() for _ in range(2)]
    outcomes, numbers, stop = {}, itertools.count(), threading.Event()

    def write(db):
        while not stop.is_set():
            name = f"n{next(numbers)}"
            outcomes[name] = status_of(lambda: db.note(name))
            stop.wait(0 if outcomes[name][0] == "OK" else 0.05)

    def more_commits():
        def committed():
            return sum(code == "OK" for code, _ in list(outcomes.values()))
        wanted = committed() + 40
        wait_for("commits", lambda: committed() >= wanted, 120)

    with ThreadPoolExecutor(4) as pool:
        try:
            writers = [pool.submit(write, db) for db in two * 2]
            for end in (pg.stop, pg.crash):
                more_commits()
                end()
                pg.start()
            more_commits()
        finally:
            stop.set()
    for writer in writers:
        writer.result()
    rows = set(pg.sql("SELECT id FROM notes").split())
    good = {name for name, (code, _) in outcomes.items() if code == "OK"}
    unknown = {name for name, (_, text) in outcomes.items() if "OUTCOME_UNKNOWN" in str(text)}
    check({code for code, _ in outcomes.values()} <= {"OK", "UNAVAILABLE", "RESOURCE_EXHAUSTED"},
          "no transaction meets its own row")
    check(good <= rows <= good | unknown, f"{len(rows)} rows of {len(outcomes)} calls, as answered")
    wait_for("the relay", lambda: pg.sql("SELECT count(*) FROM draft_outbox") == "0", 120)
    check(sorted(subjects(catalyst)) == sorted(rows), "each has its event, and there is no other")


def encoded(name, size=0):
    return e2e.actors_pb.CloudEvent(id=name, source="/ledger", spec_version="1.0", type="noted",
                                    binary_data=bytes(size)).SerializeToString()


def insert_events(db, remote, numbered):
    """With their numbers in the table, which are also their ids."""
    db.transaction(*(statement(
        "INSERT INTO draft_outbox (n, service, id, type, event, stored_ms)"
        + " OVERRIDING SYSTEM VALUE" * remote + " VALUES ($1, 'ledger', $2, 'noted', $3, 1)", n, str(n),
        encoded(str(n), size)) for n, size in numbered))


def a_backlog_with_gaps_and_large_events_keeps_its_order(running):
    pg, catalyst = running.add(Postgres()), running.service("catalyst")
    small = [(n, 10) for n in (*range(1, 600), *range(1000, 1900, 3), *range(10**9, 10**9 + 300))]
    large = [(n, 900_000) for n in range(600, 606)]  # more than one batch may have
    sizes = dict(sorted(small + large))
    for remote, flags in ((False, ledger.sqlite(running)), (True, ledger.postgres(running, pg.port))):
        db = Ledger(running, flags).start()
        for part in (small, *([one] for one in large)):
            insert_events(db, remote, part)
        db.service.stop()
        e2e.dctl_ok(catalyst.address, "streams", "update", "default", "--dedupe", "0")
        before = len(events(catalyst))
        db = Ledger(running, [*flags, f"--brokers.catalyst.url={catalyst.address}"]).start()
        wait_for("the relay", lambda: db.sql("SELECT count(*) FROM draft_outbox") == [0], 120)
        check([(int(event.id), len(event.binary_data)) for event in events(catalyst)[before:]]
              == list(sizes.items()), "each is published once, whole and in order")
        wait_for("the metric", lambda: db.metric("outbox_events") == 0)
        if not remote:
            check(db.transaction(statement("PRAGMA synchronous")).cells[0].i64 == 2,
                  "the writer syncs its commits again")


def only_what_the_broker_has_taken_is_deleted(running):
    catalyst = running.service("catalyst")
    for change in ("service = 'other'", "event = x'ff'"):  # another's, and one that cannot be published
        flags = ledger.sqlite(running)
        db = Ledger(running, flags).start()
        insert_events(db, False, [(n, 0) for n in (1, 2, 3)])
        db.transaction(statement(f"UPDATE draft_outbox SET {change} WHERE n = 2"))
        db.service.stop()
        db = Ledger(running, [*flags, f"--brokers.catalyst.url={catalyst.address}"]).start()
        wait_for("the relay", lambda db=db: db.sql("SELECT count(*) FROM draft_outbox WHERE n <> 2") == [0])
        check(db.sql("SELECT n FROM draft_outbox") == [2], f"the event with {change} stays")
        db.service.stop()


def sparse_numbers_still_fill_the_batches(running):
    pg, catalyst = running.add(Postgres()), running.service("catalyst")
    flags = ledger.postgres(running, pg.port)
    db = Ledger(running, flags).start()
    insert_events(db, True, [(1000 * n, 0) for n in range(1, 800)])
    db.service.stop()
    pg.sql("CREATE SEQUENCE deletions; CREATE FUNCTION count_one() RETURNS trigger LANGUAGE plpgsql"
           " AS $$BEGIN PERFORM nextval('deletions'); RETURN NULL; END$$;"
           "CREATE TRIGGER counted AFTER DELETE ON draft_outbox EXECUTE FUNCTION count_one()")
    Ledger(running, [*flags, f"--brokers.catalyst.url={catalyst.address}"]).start()
    wait_for("the relay", lambda: pg.sql("SELECT count(*) FROM draft_outbox") == "0", 120)
    batches = int(pg.sql("SELECT last_value FROM deletions"))
    check(len(events(catalyst)) == 799 and batches < 50, f"799 events go in {batches} batches")


def a_number_that_is_used_again_loses_no_event(running):
    """As after a fail-over to a standby that lacks the event, between its publication and its deletion."""
    pg, catalyst = running.add(Postgres()), running.service("catalyst")
    flags = ledger.postgres(running, pg.port)
    db = Ledger(running, flags).start()
    insert_events(db, True, [(1, 0)])
    db.service.stop()
    other = running.add(Session(pg, "BEGIN; LOCK draft_outbox IN EXCLUSIVE MODE; UPDATE draft_outbox"
                                    f" SET stored_ms = 2, event = decode('{encoded('new').hex()}', 'hex')"))
    Ledger(running, [*flags, f"--brokers.catalyst.url={catalyst.address}"]).service.spawn()
    wait_for("the first event", lambda: events(catalyst), 120)
    other.process.communicate("COMMIT;", timeout=60)
    wait_for("the relay", lambda: pg.sql("SELECT count(*) FROM draft_outbox") == "0", 120)
    check({event.id for event in events(catalyst)} == {"1", "new"}, "both events are published")


def the_inbox_on_postgres(running):
    pg, catalyst = running.add(Postgres()), running.service("catalyst")
    db = Ledger(running, [*ledger.postgres(running, pg.port), f"--brokers.catalyst.url={catalyst.address}"],
                env={"LEDGER_SUBSCRIBE": "1"})
    db.exit_code("--migrate")
    pg.sql("INSERT INTO notes (id) VALUES ('a'), ('b');"
           "INSERT INTO draft_inbox SELECT 'ledger', int4send(i), 1 FROM generate_series(1, 1500) i")
    db.start()
    wait_for("old entries to go", lambda: pg.sql("SELECT count(*) FROM draft_inbox") == "0")
    e2e.dctl_ok(catalyst.address, "streams", "update", "default", "--dedupe", "0")
    for name in "aab":
        status = e2e.processes.http(catalyst.url("/events"), b"", {
            "ce-specversion": "1.0", "ce-id": name, "ce-source": "/till", "ce-type": "count",
            "ce-subject": name}, 60)[0]
        check(status in (200, 202), f"event {name} is taken")
    with e2e.client(catalyst.address) as client:
        check(len(e2e.stored(client, "default")) == 3, "the broker has the duplicate")
    wait_for("the last", lambda: pg.sql("SELECT n FROM notes WHERE id = 'b'") == "2")
    check(pg.sql("SELECT n FROM notes WHERE id = 'a'") == "2", "each of two groups handles it once")


RESEND = """INSERT OR IGNORE INTO draft_outbox (n, service, id, type, event, stored_ms)
            SELECT n, service, id, type, event, stored_ms FROM draft_outbox_sent WHERE sent_ms >= ?"""
BACKUP_BYTE = 894701498


def events_between_two_copies_are_sent_again(running):
    """Nothing tells the service of Catalyst's backup, as when another machine makes it."""
    catalyst, folder = running.service("catalyst"), running.directory("db")
    db = Ledger(running, [f"--databases.main.url=sqlite:{folder}/live",
                          f"--brokers.catalyst.url={catalyst.address}"]).start()
    numbers, stop = itertools.count(), threading.Event()

    def write():
        while not stop.is_set():
            status_of(lambda: db.note(f"n{next(numbers)}"))

    def more_events():
        wanted = db.metric("outbox_published_total") + (5000 if e2e.ALL else 300)
        wait_for("events", lambda: db.metric("outbox_published_total") >= wanted, 120)

    with ThreadPoolExecutor(8) as pool, closing(sqlite3.connect(f"{folder}/copy")) as copy:
        try:
            writers = [pool.submit(write) for _ in range(8)]
            more_events()
            began_ms = int(time.time() * 1000)
            e2e.dctl_ok(catalyst.address, "cluster", "backup", f"{folder}/events", "--service", "catalyst")
            more_events()
            before_copy = db.metric("outbox_published_total")
            with closing(sqlite3.connect(f"{folder}/live")) as live:
                live.backup(copy)
        finally:
            stop.set()
        again = copy.execute(RESEND, [began_ms]).rowcount
        copy.commit()
    for writer in writers:
        writer.result()
    db.service.kill()
    catalyst.kill()
    catalyst = running.add(e2e.processes.service("catalyst", name="restored"))
    done = e2e.run([*catalyst.argv(), "--restore", f"{folder}/events"], cwd=catalyst.directory, seconds=120)
    check(done.code == 0, "Catalyst is restored")
    lacking = before_copy - len(events(catalyst.start(120)))
    check(lacking > 0, f"it lacks {lacking:.0f} events that had left the outbox")
    db = Ledger(running, [f"--databases.main.url=sqlite:{folder}/copy",
                          f"--brokers.catalyst.url={catalyst.address}"]).start()
    wait_for("the relay", lambda: db.sql("SELECT count(*) FROM draft_outbox") == [0], 120)
    rows = db.sql("SELECT id FROM notes ORDER BY rowid")
    check(list(dict.fromkeys(subjects(catalyst))) == rows,
          f"each of {len(rows)} rows has its event, in order; {again} were sent again")


def sent_events_expire_unless_a_backup_runs(running):
    catalyst, folder = running.service("catalyst"), running.directory("db")
    db = Ledger(running, [f"--databases.main.url=sqlite:{folder}/live",
                          f"--brokers.catalyst.url={catalyst.address}"]).start()

    def kept():
        return db.sql("SELECT count(*) FROM draft_outbox_sent")[0]

    def send(n):
        db.transaction(*[pb.Statement(publish="x")] * n)
        wait_for("the relay", lambda: db.sql("SELECT count(*) FROM draft_outbox") == [0], 120)

    send(1100)
    with open(f"{folder}/live-lock") as lock:
        fcntl.lockf(lock, fcntl.LOCK_SH, 1, BACKUP_BYTE)
        db.sql("UPDATE draft_outbox_sent SET sent_ms = sent_ms + iif(n = 1, 600, -16) * 60000")
        db.service.kill()
        db.start()  # a purge is due at once
        send(1)
        send(1)
        check(kept() == 1102 and db.readiness() == (200, ""), "all stay, and the relay goes on")
    wait_for("the old ones to go with the lock", lambda: kept() == 2, 120)


main(events_between_two_copies_are_sent_again, sent_events_expire_unless_a_backup_runs,
     events_wait_for_the_broker, postgres_restarts_under_load,
     a_backlog_with_gaps_and_large_events_keeps_its_order, sparse_numbers_still_fill_the_batches,
     only_what_the_broker_has_taken_is_deleted, a_number_that_is_used_again_loses_no_event,
     the_inbox_on_postgres)
