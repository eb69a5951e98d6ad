#!/usr/bin/python3
"""On a real Kafka, the outbox keeps the order of each key, and no record is skipped in silence."""
import base64
import contextlib
import json
import sqlite3
import struct

import lib  # noqa: F401
import kafka_broker
import postgres_server
from couriers import KEY, PATIENCE, start, wait_shared
from e2e import check, dctl_ok, heavy, main, processes, wait_for
from kafka_server import Kafka, java

QUICK = {"group.initial.rebalance.delay.ms": 0, "auto.create.topics.enable": "false"}
NOWHERE = f"kafka://{processes.held_address()}"


def start_kafka(running):
    kafka = running.add(Kafka(settings=QUICK)).start()
    kafka.create("dead-letters")
    return kafka, f"kafka://{kafka.url}"


def read_numbers(reader, subject):
    return [int(e["data"][:3]) for e in reader.events(subject=subject)]


def count_waiting(service):
    return service.metric('chassis_sql_outbox_events{name="main"}')


def a_key_waits_for_its_missing_topic(running, kafka, url, database):
    table = f"{KEY}topics=late.*=late,*=early"
    kafka.create("early")
    shops = [start(running, f"shop{n}", url, table, database, sql=1,
                   pgpassword=postgres_server.PASSWORD) for n in range(2)]
    early = start(running, "early", url, types="*", stream="early")
    for n in range(300):  # more than a batch
        shops[n % 2].publish("late.changed", str(n).encode(), subject="a", outbox=1)
        if n % 100 == 99:
            shops[n // 100 % 2].publish("other", str(n).encode(), subject="b", outbox=1)
            early.event(data=str(n).encode())
    shops[0].publish("other", b"300", subject="a", outbox=1)
    shops[1].publish("other", b"301", subject="b", outbox=1)
    early.event(data=b"301")
    early.event(data=b"300")
    check(True, "a refused event holds up no other key, and not its key in another topic")
    kafka.create("late")
    late = start(running, "late", url, types="*", stream="late")
    wait_for("the key's events", lambda: set(read_numbers(late, "a")) == set(range(300)), PATIENCE, 0.5)
    wait_for("an empty outbox", lambda: not any(map(count_waiting, shops)), PATIENCE)
    shops[0].publish("late.changed", b"999", subject="end", outbox=1)
    late.event(subject="end")
    check(read_numbers(late, "a")[-300:] == list(range(300)), "then they come in their order")
    for service in *shops, early, late:
        service.stop()


def no_event_overtakes_a_refused_one_of_its_batch(running, kafka, url):
    kafka.create("narrow", config={"max.message.bytes": "10000"})
    flags = (f"{KEY}topics=changed=narrow", f"{KEY}properties=batch.num.messages=1",
             f"--databases.main.url=sqlite:{running.directory('batch')}/main.db")
    offline = start(running, "batch", NOWHERE, *flags, sql=1)
    for kind, subject, data in (("absent", "a", b"1"), ("changed", "a", b"2"), ("changed", "b", b"1"),
                                ("changed", "b", b"2".ljust(20000)), ("changed", "b", b"3"),
                                *(("changed", "c", b"%d" % n) for n in range(9))):
        offline.publish(kind, data, subject=subject, outbox=1)
    offline.kill()
    shop = start(running, "waves", url, *flags, sql=1)
    reader = start(running, "narrow", url, types="*", stream="narrow")
    wait_for("the outbox to settle", lambda: count_waiting(shop) == 4, PATIENCE)
    shop.publish("changed", b"end", stream="narrow")
    reader.event(data=b"end")
    found = [read_numbers(reader, subject) for subject in "abc"]
    check(found == [[], [1], list(range(9))], f"a missing rule or a large event holds up a key: {found}")
    for service in shop, reader:
        service.stop()


def no_instance_overtakes_an_unanswered_batch(running, kafka, url, database):
    kafka.create("outage")
    options = {"sql": 1, "pgpassword": postgres_server.PASSWORD}
    gone = running.add(kafka_broker.Broker())
    gone.topics["outage"] = kafka_broker.Topic({})
    cut_off = start(running, "cut_off", f"kafka://{gone.url}", f"{KEY}topics=*=outage", database, **options)
    cut_off.publish("changed", b"0", subject="a", outbox=1)
    wait_for("its first event", lambda: cut_off.metric("chassis_broker_published_total"), PATIENCE)
    gone.hangs_up = True
    gone.advertise(gone.server_address[1])
    cut_off.publish("changed", b"1", subject="a", outbox=1)
    wait_for("its batch", lambda: cut_off.metric("chassis_broker_outbox_events") == 1, PATIENCE)
    other = start(running, "other", url, f"{KEY}topics=*=outage", database, **options)
    other.publish("changed", b"2", subject="a", outbox=1)

    def is_decided():  # the database takes an idle lock away after 10 s
        return other.metric("chassis_broker_published_total") or \
            (other.metric('chassis_sql_outbox_age_seconds{name="main"}') or 0) >= 14
    wait_for("a long outage", is_decided, PATIENCE, 0.5)
    check(not other.metric("chassis_broker_published_total"), "the second instance waits")
    cut_off.kill()
    reader = start(running, "outage", url, types="*", stream="outage")
    reader.event(data=b"2")
    check(read_numbers(reader, "a") == [1, 2], "and sends both once the first is gone")
    for service in other, reader:
        service.stop()


def a_bad_event_holds_up_no_neighbour(running, kafka, url):
    kafka.create("compact", config={"cleanup.policy": "compact"})
    flags = f"{KEY}topics=*=compact", f"--databases.main.url=sqlite:{running.directory('db')}/main.db"
    offline = start(running, "offline", NOWHERE, *flags, sql=1)
    for n in range(10):  # a compacted topic refuses a record without a key
        offline.publish("changed", str(n).encode(), subject="" if n == 5 else "a", outbox=1)
    offline.publish("changed", b"10" + b" " * 1_010_000, subject="large", outbox=1)
    offline.publish("changed", b"11", subject="large", outbox=1)
    offline.publish("changed", b"12", subject="a", outbox=1)
    offline.kill()
    shop = start(running, "shop", url, *flags, sql=1)
    reader = start(running, "compact", url, types="*", stream="compact")
    reader.event(data=b"12")
    wait_for("the outbox to settle", lambda: count_waiting(shop) == 3, PATIENCE)
    check(read_numbers(reader, "a")[-10:] == [0, 1, 2, 3, 4, 6, 7, 8, 9, 12], "its batch is published")
    check(read_numbers(reader, "large") == [], "an event that is too large holds up its key")
    for service in shop, reader:
        service.stop()


def many_bad_events_are_tried_in_one_pass(running, kafka, url):
    path, bad = f"{running.directory('bad')}/main.db", 600
    flags = f"{KEY}topics=*=compact", f"--databases.main.url=sqlite:{path}"
    offline = start(running, "keyless", NOWHERE, *flags, sql=1)
    offline.publish("changed", b"0", outbox=1)
    offline.kill()
    with contextlib.closing(sqlite3.connect(path)) as db, db:
        db.execute("UPDATE draft_outbox SET stored_ms = stored_ms + 3600000")  # the shortest pause
        db.executemany("INSERT INTO draft_outbox (service, id, type, event, stored_ms) SELECT service, ?,"
                       " type, event, stored_ms FROM draft_outbox LIMIT 1", [(n,) for n in range(1, bad)])
    shop = start(running, "many", url, *flags, sql=1)

    def read_refused():
        numbers = [json.loads(line)["n"] for line in shop.output().split("\n")[:-1] if "it stays" in line]
        return numbers[:numbers.index(bad)] if bad in numbers else None
    attempts = wait_for("the last event's turn", read_refused, PATIENCE, 0.5).count(1)
    check(attempts <= 2, f"the first event is tried in its batch and alone, and then waits: {attempts}")
    shop.stop()


@heavy("Java")
def the_outbox_keeps_the_order_of_a_key(running):
    kafka, url = start_kafka(running)
    postgres = running.add(postgres_server.Postgres())
    database = f"--databases.main.url=postgres://drasi@127.0.0.1:{postgres.port}/shop"
    no_event_overtakes_a_refused_one_of_its_batch(running, kafka, url)
    a_bad_event_holds_up_no_neighbour(running, kafka, url)
    many_bad_events_are_tried_in_one_pass(running, kafka, url)
    a_key_waits_for_its_missing_topic(running, kafka, url, database)
    no_instance_overtakes_an_unanswered_batch(running, kafka, url, database)


def produce_event(kafka, topic, kind, data=b"{}", partition=0):
    headers = {"ce_specversion": "1.0", "ce_id": "1", "ce_source": "/java", "ce_type": kind}
    kafka.produce(topic, None, data, list(headers.items()), partition)


def plain_records_get_a_type_or_are_named(running, kafka, url):
    kafka.create("orders")
    kafka.produce("orders", struct.pack(">q", 7), b"poison", [("__TypeId__", "com.shop.Placed")])
    blind = start(running, "blind", url, f"{KEY}topics=order.*=orders", types="order.*", group="blind")
    blind.reports("subscriptions", "'orders/blind' has skipped records", "'plain:TYPE=orders'")
    wait_for("the warning", lambda: "records are skipped" in blind.output())
    wait_for("its count", lambda: blind.metric("chassis_broker_gaps_total") == 1)
    typed = start(running, "typed", url, f"{KEY}topics=order.*=orders,plain:order.plain=orders",
                  types="order.*", group="typed", deliveries=1)
    parts = {"headertypeid": "com.shop.Placed",
             "recordkeybase64": base64.b64encode(struct.pack(">q", 7)).decode()}
    check(typed.event("failed", type="order.plain")["attributes"] == parts, "a handler sees the whole record")
    typed.reports("subscriptions", "'orders/typed' has made dead letters")
    wait_for("their count", lambda: typed.metric("chassis_broker_dead_letters_total"))
    undertaker = start(running, "undertaker", url, f"{KEY}topics=order.*=orders", types="order.*",
                       stream="dead-letters")
    check(undertaker.event()["attributes"].items() > parts.items(), "and so does its dead letter")
    kafka.produce("orders", b"wanted", b"{}", [])
    choosy = start(running, "choosy", url, types="orders", stream="orders", subject="wanted")
    choosy.event()
    kafka.produce("orders", b"wanted", b"wide", [(f"h{n}", "x") for n in range(1030)])
    wait_for("the warning", lambda: "a record has too many headers" in choosy.output(), PATIENCE)
    check(not choosy.metric("chassis_broker_gaps_total"), "a tag may skip records whose type is asked for")
    for service in blind, typed, undertaker, choosy:
        service.stop()


def a_group_says_what_it_has_missed(running, kafka, url):
    kafka.create("old")
    for _ in range(3):
        produce_event(kafka, "old", "a")
    flags = f"{KEY}topics=a=old", f"{KEY}properties=session.timeout.ms=6000"
    member = start(running, "new", url, *flags, types="a", group="new", latest=1)
    wait_for("the warning", lambda: any("Kafka has forgotten it" in line and '"records":3' in line
                                        for line in member.output().splitlines()), PATIENCE)
    member.reports("subscriptions", "'old/new' has skipped the topic's earlier records")
    wait_for("their number in the metric", lambda: member.gauge("skipped_backlog_events", "old") == 3)
    wait_for("its offset", lambda: kafka.commits("new", "old", 1) == [3], PATIENCE)
    produce_event(kafka, "old", "unwanted")
    produce_event(kafka, "old", "a")
    member.event()
    check(";" not in member.problems()["subscriptions"], "an event that its filter skips is no finding")
    member.stop()
    for _ in range(3):
        produce_event(kafka, "old", "a")
    kafka.drop_before("old", 7)
    member = start(running, "again", url, *flags, types="a", group="new", latest=1)
    member.reports("subscriptions", "'old/new' has lost events")
    check("forgotten it" not in member.output(), "a known group is not called new")
    member.stop()


def a_stream_against_the_table_is_named(running, kafka, url):
    kafka.create("audit")
    audit = start(running, "audit", url, f"{KEY}topics=order.*=orders", types="order.*", stream="audit")
    audit.reports("subscriptions", "empty topic 'audit'", "types to 'orders'")
    produce_event(kafka, "audit", "order.placed")
    audit.wait_healthy().stop()


def the_configuration_names_topics_and_groups(running, kafka, url):
    kafka.create("prod.audit")
    member = start(running, "renamed", url, f"{KEY}streams=audit=prod.audit", f"{KEY}group_prefix=prod.",
                   types="order.*", stream="audit", group="auditors")
    member.publish("order.placed", b"renamed", stream="audit")
    member.event(data=b"renamed")
    wait_for("a commit", lambda: kafka.commits("prod.auditors", "prod.audit", 1) == [1], PATIENCE)
    check(len(member.events()) == 1, "a stream has another topic, and a group has a prefix")
    member.stop()


def a_falling_sequence_is_logged(running, kafka, url):
    kafka.create("moving")
    catalyst = running.service("catalyst")
    dctl_ok(catalyst.address, "streams", "create", "moving", "--take", "type=a")
    member = start(running, "moving", f"http://{catalyst.address}", f"{KEY}also_subscribe={url}", types="a",
                   stream="moving", group="moving")
    for data in b"1", b"2":
        member.publish("a", data)
        member.event(data=data)
    for data in b"3", b"4":
        produce_event(kafka, "moving", "a", data)
        member.event(data=data)
    check(member.output().count("sequences are lower") == 1, "a sequence that falls is logged once")
    member.stop()


def a_foreign_member_is_named(running, kafka, url):
    kafka.create("shared", partitions=2)
    argv = java("org.apache.kafka.tools.consumer.ConsoleConsumer", "--bootstrap-server", kafka.url,
                "--topic", "shared", "--group", "mixed", "--from-beginning")
    neighbour = processes.Server(argv, log=f"{running.directory('java')}/log")
    try:
        produce_event(kafka, "shared", "a", b"hello")
        wait_for("Java's member", lambda: "hello" in neighbour.tail(5), PATIENCE, 0.5)
        member = start(running, "mixed", url, types="a", stream="shared", group="mixed")
        wait_shared([member], 1, "shared")
        for partition in 0, 1:
            produce_event(kafka, "shared", "b", partition=partition)
        member.reports("subscriptions", "'shared/mixed' has skipped events", "no Draft service")
    finally:
        neighbour.stop()


@heavy("Java")
def no_record_is_skipped_in_silence(running):
    kafka, url = start_kafka(running)
    plain_records_get_a_type_or_are_named(running, kafka, url)
    a_group_says_what_it_has_missed(running, kafka, url)
    a_stream_against_the_table_is_named(running, kafka, url)
    the_configuration_names_topics_and_groups(running, kafka, url)
    a_falling_sequence_is_logged(running, kafka, url)
    a_foreign_member_is_named(running, kafka, url)


main(the_outbox_keeps_the_order_of_a_key, no_record_is_skipped_in_silence)
