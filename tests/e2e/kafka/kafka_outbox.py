#!/usr/bin/python3
"""The outbox in PostgreSQL, while the scripted Kafka holds back its answer."""
import contextlib
import re
import sqlite3

import lib  # noqa: F401
import kafka_broker
import postgres_server
from couriers import KEY, PATIENCE, start
from e2e import check, main, processes, wait_for

WARNING = "the outbox has lost its lock"
OVERTAKEN = "Kafka has stored an event before"


def a_lost_lock_is_logged_also_after_the_answer(running):
    broker, postgres = running.add(kafka_broker.Broker()), running.add(postgres_server.Postgres())
    topic = broker.topics["orders"] = kafka_broker.Topic({})
    shop = start(running, "shop", f"kafka://{broker.url}", f"{KEY}topics=*=orders",
                 f"--databases.main.url=postgres://drasi@127.0.0.1:{postgres.port}/shop",
                 pgpassword=postgres_server.PASSWORD, sql=1)
    shop.publish("changed", b"1", subject="a", outbox=1)
    wait_for("the first event", lambda: topic.high == 1, PATIENCE)
    with broker.changed:
        shop.publish("changed", b"2", subject="a", outbox=1)
        wait_for("its batch", lambda: shop.metric("chassis_broker_published_total") == 1 and
                 shop.metric("chassis_broker_outbox_events") == 1, PATIENCE)
        check(WARNING not in shop.output(), "the lock is kept")
        postgres.sql("SELECT pg_terminate_backend(pid, 60000) FROM pg_locks WHERE locktype = 'advisory'")
    wait_for("the warning", lambda: WARNING in shop.output(), PATIENCE)
    shop.publish("changed", b"3", subject="a", outbox=1)
    wait_for("the next event", lambda: topic.high >= 3, PATIENCE)
    check(shop.output().count(WARNING) == 1, "the loss is logged once, and the outbox goes on")


def only_the_holder_of_the_lock_deletes_events(running):
    broker, postgres = running.add(kafka_broker.Broker()), running.add(postgres_server.Postgres())
    topic = broker.topics["orders"] = kafka_broker.Topic({})
    shop = start(running, "shop", f"kafka://{broker.url}", f"{KEY}topics=*=orders",
                 f"--databases.main.url=postgres://drasi@127.0.0.1:{postgres.port}/shop",
                 pgpassword=postgres_server.PASSWORD, sql=1)
    postgres.sql("CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE ''pinned''; END'")
    postgres.sql("CREATE TRIGGER pin BEFORE DELETE ON draft_outbox FOR EACH ROW EXECUTE FUNCTION refuse()")
    shop.publish("changed", b"1", subject="a", outbox=1)
    shop.reports("database_main", "the outbox cannot be relayed")
    check(topic.high == 1, "the event is sent, and its deletion fails")
    ended = postgres.sql("SELECT pg_terminate_backend(pid, 60000) FROM pg_locks WHERE locktype = 'advisory'")
    check(ended == "t", "the lock was kept")
    wait_for("that the event is sent again under a new lock", lambda: topic.high == 2, PATIENCE)
    postgres.sql("DROP TRIGGER pin ON draft_outbox")
    wait_for("its deletion", lambda: not postgres.sql("SELECT n FROM draft_outbox"), PATIENCE)
    check(topic.high == 2, "a failed deletion alone repeats nothing")


def the_check_tells_a_refusal_from_an_outage(running):
    broker = running.add(kafka_broker.Broker())
    broker.topics["orders"] = kafka_broker.Topic({"max.message.bytes": "1000"})
    shop = start(running, "shop", f"kafka://{broker.url}", f"{KEY}topics=changed=orders,late=late", sql=1)
    shop.publish("changed", bytes(2000), subject="a", outbox=1)
    for kind in "stray", "late":
        shop.publish(kind, subject=kind, outbox=1)
    shop.reports("database_main", "wait in the outbox")
    text = shop.problems()["database_main"]
    check("has refused one" in text and "(n = 1)" in text, f"it points to the row: {text}")
    check("'stray'" in text and "'late' does not exist" in text, f"it names each cause: {text}")
    broker.topics["late"] = kafka_broker.Topic({})
    wait_for("that a cured cause goes", lambda: "'late'" not in shop.problems()["database_main"], PATIENCE)


def list_stored(topic):
    return b"".join(n for batch in topic.batches for n in re.findall(rb"number (\d)", batch[3]))


def an_event_that_kafka_can_never_take_fails_its_transaction(running):
    broker = running.add(kafka_broker.Broker())
    topic = broker.topics["orders"] = kafka_broker.Topic({})
    shop = start(running, "shop", f"kafka://{broker.url}", f"{KEY}topics=*=orders", sql=1)
    for name in "orderId", "time", "delayms":
        refusal = shop.try_publish("changed", b"number 1", subject="a", outbox=1, **{name: 1})
        check(f"attribute '{name}'" in refusal, refusal)
    shop.publish("changed", b"number 2", subject="a", outbox=1)
    check(wait_for("the key's next event", lambda: list_stored(topic), PATIENCE) == b"2", "none was stored")


def a_missing_topic_holds_up_no_other(running):
    """The library would keep the first event for an hour. Kafka comes up after the service."""
    broker = running.add(kafka_broker.Broker())
    broker.hangs_up = True
    orders = broker.topics["orders"] = kafka_broker.Topic({})
    shop = start(running, "shop", f"kafka://{broker.url}", f"{KEY}topics=customer=customers,*=orders",
                 f"{KEY}properties=topic.metadata.propagation.max.ms=3600000", sql=1)
    for n, kind, subject in (1, "customer", "7"), (2, "order", "8"), (3, "order", "7"), (4, "customer", "7"):
        shop.publish(kind, b"number %d" % n, subject=subject, outbox=1)
    broker.hangs_up = False
    wait_for("another key", lambda: b"2" in list_stored(orders), PATIENCE)
    wait_for("the same key in another topic", lambda: b"3" in list_stored(orders), PATIENCE)
    shop.reports("publishing", "'customers' does not exist")
    check("the topic 'customers' does not exist" in shop.output(), "the log names the topic")
    customers = broker.topics["customers"] = kafka_broker.Topic({})
    wait_for("the events that have waited", lambda: customers.high == 2, PATIENCE)
    check(list_stored(customers) == b"14", "they are in order")


def store_backlog(db, n_rows, n_types):
    """Replaces the one row by numbered copies, with 997 keys."""
    with db:
        service, event, ms = db.execute("SELECT service, event, stored_ms FROM draft_outbox").fetchone()
        db.execute("DELETE FROM draft_outbox")
        for n in range(n_rows):
            copy = event.replace(b"TTT", b"%03d" % (n % n_types)).replace(b"KKK", b"%03d" % (n % 997))
            db.execute("INSERT INTO draft_outbox (service, id, type, event, stored_ms) VALUES (?,?,?,?,?)",
                       (service, n, f"late.{n % n_types:03}", copy.replace(b"NNNNN", b"%05d" % n), ms))


def send_backlog_late(running, n_rows, n_types):
    """Few events are tried while their topic is missing."""
    broker, path = running.add(kafka_broker.Broker()), f"{running.directory('db')}/main.db"
    orders = broker.topics["orders"] = kafka_broker.Topic({})
    flags = (f"kafka://{broker.url}", f"--databases.main.url=sqlite:{path}",
             f"{KEY}topics=late.*=late,*=orders")
    first = start(running, "first", *flags, sql=1)
    first.publish("late.TTT", b"<NNNNN>", subject="KKK", outbox=1)
    first.kill()
    with contextlib.closing(sqlite3.connect(path, timeout=30)) as db:
        store_backlog(db, n_rows, n_types)
        shop = start(running, "shop", *flags, sql=1)
        shop.publish("order", b"1", subject="001", outbox=1)
        wait_for("the event behind the backlog", lambda: orders.high, PATIENCE)
        shop.reports("database_main", "the topic 'late' does not exist")
        check(shop.output().count("the broker refuses an event") <= 3, "the log says so once a minute")
        check(not db.execute("SELECT n FROM draft_outbox WHERE retry_ms").fetchall(), "no row is changed")
    check(shop.metric('chassis_sql_outbox_refused_total{name="main"}') < 100, "few events were tried")
    late = broker.topics["late"] = kafka_broker.Topic({})
    wait_for("the backlog", lambda: late.high >= n_rows, PATIENCE)
    stored = [int(n) for batch in late.batches for n in re.findall(rb"<(\d{5})>", batch[3])]
    check(sorted(stored, key=lambda n: n % 997) == sorted(range(n_rows), key=lambda n: n % 997),
          "each event comes once, and each key in order")


def a_backlog_for_a_missing_topic_is_left_alone(running):
    send_backlog_late(running, 10000, 3)


def the_types_that_no_query_leaves_out_wait_too(running):
    send_backlog_late(running, 3000, 300)


def a_forbidden_topic_hides_no_held_key(running):
    broker, path = running.add(kafka_broker.Broker()), f"{running.directory('db')}/main.db"
    a, other = broker.topics["a"], broker.topics["other"] = kafka_broker.Topic({}), kafka_broker.Topic({})
    flags = f"--databases.main.url=sqlite:{path}", f"{KEY}topics=a=a,*=other"
    first = start(running, "first", f"kafka://{processes.held_address()}", *flags, sql=1)
    for kind, size, subject in ("a", 1010000, 1), ("a", 0, 1), ("b", 1010000, 2), ("b", 1010000, 3):
        first.publish(kind, b"number 1".ljust(size), subject=subject, outbox=1)
    first.kill()
    with contextlib.closing(sqlite3.connect(path, timeout=30, isolation_level=None)) as db:
        db.execute("UPDATE draft_outbox SET stored_ms = stored_ms - 15000")  # so long they are held
        shop = start(running, "shop", f"kafka://{broker.url}", *flags, sql=1)
        wait_for("the refusals", lambda: shop.metric('chassis_sql_outbox_refused_total{name="main"}') >= 3)
        a.is_forbidden = True
        shop.publish("a", subject="9", outbox=1)
        wait_for("the refusal", lambda: "PERMISSION_DENIED" in shop.output(), PATIENCE)
        db.execute("DELETE FROM draft_outbox WHERE n = 4")
        shop.publish("b", subject="7", outbox=1)
        wait_for("the other topic's event", lambda: other.high and not db.execute(
            "SELECT n FROM draft_outbox WHERE n = 6").fetchall(), PATIENCE)
        db.execute("DELETE FROM draft_outbox WHERE n IN (1, 3)")
    a.is_forbidden = False
    shop.publish("a", b"number 2", subject="1", outbox=1)
    wait_for("the key's events", lambda: len(list_stored(a)) == 2, PATIENCE)
    check(list_stored(a) == b"12", f"they are in order: {list_stored(a)}")


def a_broker_that_is_too_slow_for_the_checks_gets_events(running):
    broker = running.add(kafka_broker.Broker())
    topic = broker.topics["orders"] = kafka_broker.Topic({})
    broker.before_metadata = lambda: broker.changed.wait_for(lambda: False, 2.5)
    shop = start(running, "shop", f"kafka://{broker.url}", f"{KEY}topics=*=orders", sql=1)
    shop.publish("changed", b"number 1", subject="a", outbox=1)
    check(wait_for("the event", lambda: list_stored(topic), PATIENCE) == b"1", "it is stored")


def a_type_without_a_rule_holds_its_key_in_all_topics(running):
    broker = running.add(kafka_broker.Broker())
    topic = broker.topics["orders"] = kafka_broker.Topic({})
    flags = f"kafka://{broker.url}", f"--databases.main.url=sqlite:{running.directory('db')}/main.db"
    shop = start(running, "shop", *flags, f"{KEY}topics=shipped=orders", sql=1)
    for n, kind, subject in (1, "paid", "a"), (2, "shipped", "a"), (3, "shipped", "b"):
        shop.publish(kind, b"number %d" % n, subject=subject, outbox=1)
    wait_for("the other key", lambda: topic.high, PATIENCE)
    shop.stop()
    start(running, "shop", *flags, f"{KEY}topics=*=orders", sql=1)
    wait_for("all events", lambda: topic.high >= 3, PATIENCE)
    check(list_stored(topic) == b"312", f"the new rule finds the key in order: {list_stored(topic)}")


def refuse_the_second_of_three(running, size, *flags):
    """Returns the service, and the numbers of the key's events as they were stored."""
    broker, postgres = running.add(kafka_broker.Broker()), running.add(postgres_server.Postgres())
    topic = broker.topics["orders"] = kafka_broker.Topic({})
    shop = start(running, "shop", f"kafka://{broker.url}", f"{KEY}topics=*=orders", *flags,
                 f"--databases.main.url=postgres://drasi@127.0.0.1:{postgres.port}/shop",
                 pgpassword=postgres_server.PASSWORD, sql=1)
    shop.publish("changed", subject="first", outbox=1)
    wait_for("the first event", lambda: shop.metric("chassis_broker_published_total"), PATIENCE)
    with broker.changed:  # the three wait behind this event, and so make one batch
        shop.publish("changed", subject="other", outbox=1)
        wait_for("its batch", lambda: shop.metric("chassis_broker_outbox_events") == 1, PATIENCE)
        for n in b"123":
            shop.publish("changed", (b"number %c" % n).ljust(size), subject="a", outbox=1)
        broker.script = [(True, 0), (True, 0), (False, kafka_broker.TOO_LARGE)]
    wait_for("the refused event and its successor", lambda: list_stored(topic).endswith(b"23"), PATIENCE)
    return shop, list_stored(topic)


def large_events_wait_for_their_predecessor(running):
    shop, stored = refuse_the_second_of_three(running, 600000)
    check(stored == b"123" and OVERTAKEN not in shop.output(), f"none has overtaken another: {stored}")


def an_overtaken_event_is_logged(running):
    shop, stored = refuse_the_second_of_three(running, 10, f"{KEY}properties=batch.num.messages=1")
    check(stored == b"1323", f"the key ends on its newest event: {stored}")
    check(shop.output().count(OVERTAKEN) == 1, "the log names the event that came early")


def a_refused_request_is_logged_once(running):
    shop, stored = refuse_the_second_of_three(running, 10, f"{KEY}properties=linger.ms=1000")
    check(stored == b"123" and shop.metric("chassis_broker_refused_total") == 2, "two were refused")
    check(shop.output().count("Kafka refuses a request") == 1, "that takes one line")
    check("the broker refuses an event" not in shop.output(), "no innocent event is blamed")


main(a_lost_lock_is_logged_also_after_the_answer, a_refused_request_is_logged_once,
     large_events_wait_for_their_predecessor, an_overtaken_event_is_logged,
     only_the_holder_of_the_lock_deletes_events, the_check_tells_a_refusal_from_an_outage,
     an_event_that_kafka_can_never_take_fails_its_transaction, a_missing_topic_holds_up_no_other,
     a_type_without_a_rule_holds_its_key_in_all_topics, a_broker_that_is_too_slow_for_the_checks_gets_events,
     a_backlog_for_a_missing_topic_is_left_alone, the_types_that_no_query_leaves_out_wait_too,
     a_forbidden_topic_hides_no_held_key)
