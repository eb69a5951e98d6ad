#!/usr/bin/python3
"""The outbox in PostgreSQL, while the scripted Kafka holds back its answer."""
import lib  # noqa: F401
import kafka_broker
import postgres_server
from couriers import KEY, PATIENCE, start
from e2e import check, main, wait_for

WARNING = "the outbox has lost its lock"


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


main(a_lost_lock_is_logged_also_after_the_answer)
