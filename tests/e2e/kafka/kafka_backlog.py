#!/usr/bin/python3
"""Events that wait in an outbox in PostgreSQL cost the others nothing, and are never overtaken."""
import contextlib
import os
import re
import signal
import threading
import types

import lib  # noqa: F401
import kafka_broker
import postgres_server
from couriers import KEY, PATIENCE, start
from e2e import Failed, check, main, processes, wait_for

REFUSED = 'chassis_sql_outbox_refused_total{name="main"}'
COPY = ("INSERT INTO draft_outbox {} SELECT {} service, g, type, decode(replace(replace(encode(event, "
        "'escape'), 'KKKKKK', lpad(({})::text, 6, '0')), 'NNNNNN', lpad(g::text, 6, '0')), 'escape'), "
        "(extract(epoch FROM now()) * 1000)::bigint - {} FROM pattern, generate_series({}, {}) g "
        "WHERE type = '{}' ORDER BY g")


class Outbox:
    """The type `order` has its topic. `late` has a rule, but no topic yet. `stray` has no rule."""

    def __init__(self, running):
        self.running, self.broker = running, running.add(kafka_broker.Broker())
        self.postgres = running.add(postgres_server.Postgres(autovacuum="off"))
        self.sql, self.port = self.postgres.sql, self.postgres.port
        self.broker.topics["orders"] = kafka_broker.Topic({})
        first = self.start(url=processes.held_address())
        for kind in "order", "late", "stray":
            first.publish(kind, b"<NNNNNN>", subject="KKKKKK", outbox=1)
        first.kill()
        self.sql("CREATE TABLE pattern AS TABLE draft_outbox; DELETE FROM draft_outbox")

    def start(self, name="shop", url=None, rules="order=orders,late=late"):
        return start(self.running, name, f"kafka://{url or self.broker.url}", f"{KEY}topics={rules}",
                     f"--databases.main.url=postgres://drasi@127.0.0.1:{self.port}/shop",
                     pgpassword=postgres_server.PASSWORD, sql=1)

    @staticmethod
    def write(kind, first, last=None, key="g", age_ms=60000, n=None):
        """The statement that stores numbered events. The older they are, the rarer their retries."""
        columns = f"({'n, ' * bool(n)}service, id, type, event, stored_ms) OVERRIDING SYSTEM VALUE"
        return COPY.format(columns, f"{n}," * bool(n), key, age_ms, first, last or first, kind)

    def store(self, *events, **more):
        self.sql(self.write(*events, **more))

    def list_stored(self, topic="orders"):
        batches = self.broker.topics[topic].batches
        return [int(n) for batch in batches for n in re.findall(rb"<(\d{6})>", batch[3])]

    def send(self, number, **more):
        """Waits until that order is stored and deleted."""
        self.store("order", number, **more)
        self.wait_sent(number)

    def wait_sent(self, number):
        wait_for(f"event {number}", lambda: number in self.list_stored() and not self.sql(
            f"SELECT n FROM draft_outbox WHERE id = '{number}'"), PATIENCE)

    def crash(self):
        """Only one process dies, so the server's time of start stays."""
        def find_checkpointer():
            with contextlib.suppress(Failed):
                return self.sql("SELECT pid FROM pg_stat_activity WHERE backend_type ~ '^check'", "postgres")
            return None
        killed = find_checkpointer()
        os.kill(int(killed), signal.SIGKILL)
        wait_for("the recovery", lambda: find_checkpointer() not in (None, "", killed), PATIENCE, 0.01)

    def count_reads(self):
        """A backend reports what it has read when it ends."""
        others = "FROM pg_stat_activity WHERE datname = 'shop' AND pid <> pg_backend_pid()"
        wait_for("the backends' end", lambda: not self.sql(f"SELECT pid {others}"), PATIENCE)
        return int(self.sql("SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_user_tables "
                            "WHERE relname = 'draft_outbox'"))


def other_events_do_not_read_the_backlog(running):
    outbox, n_rows = Outbox(running), 20000
    outbox.store("stray", 1, n_rows, key=1)
    outbox.sql("ANALYZE")
    before, shop = outbox.count_reads(), outbox.start()
    for n in range(1, 101):
        shop.publish("order", b"", subject="other", outbox=1)
        wait_for("the event", lambda n=n: outbox.broker.topics["orders"].high == n, PATIENCE, 0.005)
    shop.stop()
    scans = (outbox.count_reads() - before) / n_rows
    check(scans < 50, f"100 events have cost {scans:.1f} scans, with those for the metrics")


def other_events_do_not_wait_for_a_retry(running):
    """The retry sends the backlog, and the broker stops in the middle of that."""
    outbox, n_rows = Outbox(running), 5000
    outbox.store("late", 1, n_rows, key=1)
    shop, broker, late = outbox.start(), outbox.broker, kafka_broker.Topic({})
    outbox.send(n_rows + 1)
    produce, sent_before = broker.produce, {}

    def watch(request):
        if late.high and not sent_before:
            sent_before["commit"] = late.high
            shop.publish("order", b"<999999>", subject="other", outbox=1)
        if b"<999999>" in request.data:
            sent_before["event"] = late.high
        return produce(request)
    broker.produce, broker.topics["late"] = watch, late
    wait_for("all events", lambda: late.high == n_rows and "event" in sent_before, PATIENCE)
    check(sent_before["event"] <= sent_before["commit"] + 512, f"it has not waited: {sent_before}")
    check(outbox.list_stored("late") == list(range(1, n_rows + 1)), "the backlog is in order")


def a_late_commit_is_not_overtaken(running):
    outbox = Outbox(running)
    outbox.store("stray", 1)
    outbox.start()
    outbox.send(2)
    session = running.add(postgres_server.Session(outbox.postgres, f"BEGIN; {outbox.write('order', 3)}"))
    for number in 4, 5, 6:
        outbox.store("stray", number + 100)
        outbox.send(number)
    session.process.communicate("COMMIT;", timeout=PATIENCE)
    outbox.send(7, key=3)
    check(outbox.list_stored() == [2, 4, 5, 6, 3, 7], f"its key is in order: {outbox.list_stored()}")


@contextlib.contextmanager
def behind_a_backlog(running):
    """The body stores event 1 below the waiting rows, while the relay stands still."""
    outbox = Outbox(running)
    outbox.store("stray", 100, 110)
    shop = outbox.start()
    outbox.send(200)
    outbox.send(201)
    os.kill(shop.server.pid, signal.SIGSTOP)
    yield outbox
    outbox.store("order", 2, key=1, n=1000)
    os.kill(shop.server.pid, signal.SIGCONT)
    outbox.wait_sent(2)
    check(outbox.list_stored()[2:] == [1, 2], f"the key is in order: {outbox.list_stored()}")


def a_row_that_a_crash_brings_back_is_not_overtaken(running):
    with behind_a_backlog(running) as outbox:
        outbox.store("order", 1, n=1)
        outbox.crash()


def a_short_crash_in_a_pass_leaves_each_key_on_its_newest_event(running):
    """The first deletion is undone by hand, because no test can choose what a crash loses."""
    outbox = Outbox(running)
    outbox.store("order", 1, 1500, key="g % 5")
    first = outbox.sql("SELECT min(n) FROM draft_outbox")
    produce, crashed = outbox.broker.produce, []

    def crash(request):
        if b"<000300>" in request.data and not crashed:
            outbox.store("order", 1, key=1, n=first)
            outbox.crash()
            crashed.append(True)
        return produce(request)
    outbox.broker.produce = crash
    outbox.start()
    wait_for("all events", lambda: crashed and not outbox.sql("SELECT n FROM draft_outbox"), PATIENCE)
    last = [n for n in outbox.list_stored() if n % 5 == 1][-1]
    check(last == 1496, f"the key ends on {last}")


def a_deletion_that_waits_in_a_pooler_does_not_outlive_a_crash(running):
    """The lock and two sessions take all connections of the pool."""
    outbox = Outbox(running)
    outbox.port = postgres_server.pgbouncer(running, outbox.postgres)
    variables = outbox.postgres.environment() | {"PGPORT": str(outbox.port)}
    pooler = types.SimpleNamespace(environment=lambda: variables)
    outbox.store("order", 1, 400, key="g % 5")
    first = outbox.sql("SELECT min(n) FROM draft_outbox")
    produce, crash, sessions = outbox.broker.produce, threading.Timer(0.5, outbox.crash), []

    def fill_pool(request):
        if b"<000400>" in request.data and not sessions:
            outbox.store("order", 1, key=1, n=first)
            sessions.extend(running.add(postgres_server.Session(pooler, "BEGIN")) for _ in range(2))
            crash.start()
        return produce(request)
    outbox.broker.produce = fill_pool
    outbox.start()
    wait_for("the crash", crash.finished.is_set, PATIENCE)
    wait_for("all events", lambda: not outbox.sql("SELECT n FROM draft_outbox"), PATIENCE)
    last = [n for n in outbox.list_stored() if n % 5 == 1][-1]
    check(last == 396, f"the key ends on {last}")


def numbers_that_are_used_again_are_not_overtaken(running):
    with behind_a_backlog(running) as outbox:
        outbox.sql(f"TRUNCATE draft_outbox RESTART IDENTITY; {outbox.write('order', 1)};"
                   f"{outbox.write('stray', 100, 110)}")


def a_sequence_that_is_set_back_is_noticed(running):
    outbox = Outbox(running)
    outbox.store("stray", 1)
    outbox.store("order", 2, 50)
    shop = outbox.start()
    outbox.send(51)
    outbox.send(52)
    outbox.sql("SELECT setval(pg_get_serial_sequence('draft_outbox', 'n'), max(n)) FROM draft_outbox")
    shop.publish("order", b"<000053>", subject="000007", outbox=1)
    outbox.store("order", 54, n=1000, key=7)
    outbox.wait_sent(54)
    check(outbox.list_stored()[-2:] == [53, 54], f"the key is in order: {outbox.list_stored()[-2:]}")


def an_instance_with_a_new_rule_frees_the_key_for_both(running):
    outbox = Outbox(running)
    outbox.store("stray", 1, key=7)
    old = outbox.start()
    outbox.store("order", 2, key=7)
    outbox.send(3)
    new = outbox.start(rules="*=orders")
    outbox.wait_sent(2)
    new.stop()
    outbox.send(4, key=7)
    check(outbox.list_stored() == [3, 1, 2, 4], f"the key is in order: {outbox.list_stored()}")
    wait_for("the check", lambda: "database_main" not in old.problems(), PATIENCE)


def a_refused_event_without_a_key_is_tried_once(running):
    outbox = Outbox(running)
    running.add(postgres_server.Session(outbox.postgres, f"BEGIN; {outbox.write('order', 1)}"))
    outbox.store("stray", 2)
    shop = outbox.start()
    outbox.send(3)
    shop.publish("stray", outbox=1)
    for number in 4, 5:
        outbox.send(number)
    check(shop.metric(REFUSED) == 2, f"{shop.metric(REFUSED)} refusals")


def a_transaction_that_stays_open_is_logged(running):
    outbox = Outbox(running)
    running.add(postgres_server.Session(outbox.postgres, f"BEGIN; {outbox.write('order', 1)}"))
    outbox.store("stray", 2)
    shop = outbox.start()
    wait_for("the warning", lambda: "a transaction with an event stays open" in shop.output(), PATIENCE)


def events_flow_without_the_right_to_see_locks(running):
    outbox = Outbox(running)
    outbox.sql("REVOKE SELECT ON pg_locks FROM PUBLIC", user="postgres")
    outbox.store("stray", 1, 1000)
    shop = outbox.start()
    outbox.send(2000)
    outbox.send(2001)
    check(shop.output().count("cannot find its writers") == 1, "the log says once why it is slow")


main(other_events_do_not_read_the_backlog, other_events_do_not_wait_for_a_retry,
     a_late_commit_is_not_overtaken, a_row_that_a_crash_brings_back_is_not_overtaken,
     numbers_that_are_used_again_are_not_overtaken, an_instance_with_a_new_rule_frees_the_key_for_both,
     a_short_crash_in_a_pass_leaves_each_key_on_its_newest_event,
     a_deletion_that_waits_in_a_pooler_does_not_outlive_a_crash,
     a_sequence_that_is_set_back_is_noticed, a_transaction_that_stays_open_is_logged,
     a_refused_event_without_a_key_is_tried_once, events_flow_without_the_right_to_see_locks)
