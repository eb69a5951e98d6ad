#!/usr/bin/python3
"""Services whose broker is a real Kafka. Kafka's start is expensive, so the checks with one broker
are the steps of one case."""
import contextlib
import json
import os
import signal
from pathlib import Path

import lib  # noqa: F401
from certificates import Authority
from couriers import KEY, NEWER, PATIENCE, Ledger, read_applied, start, wait_shared
from e2e import ALL, Failed, check, heavy, main, processes, wait_for
from findings import findings
from kafka_broker import pack, scram_refusal
from kafka_server import GROUP, TOPIC, Kafka

TABLE = f"{KEY}topics=order.*=orders"
TRACE = "4bf92f3577b34da6a3ce929d0e0e4736"
QUICK = {"group.initial.rebalance.delay.ms": 0, "group.min.session.timeout.ms": 1000}


def topics_are_missed(running, kafka, url):
    member = start(running, "member", url, TABLE, types="order.placed order.paid", group="billing",
                   deliveries=3, ordered=1, parallel=2)
    member.reports("subscriptions", "'orders' does not exist", "'dead-letters' does not exist")
    check("publishing" not in member.problems(), "a topic that it has not written is no matter of publishing")
    writer = start(running, "writer", url, f"{KEY}topics=*=absent", sql=1)
    writer.publish("order.placed", outbox=1)
    writer.reports("publishing", "'absent' does not exist")
    writer.kill()
    kafka.create("orders", partitions=2)
    kafka.create("dead-letters")
    wait_shared([member.wait_healthy()], 2)
    return member


def events_keep_their_fields(kafka, member):
    parent = f"00-{TRACE}-00f067aa0ba902b7-01"
    member.publish("order.placed", b"\0\xff", subject="é", datacontenttype="a/b", rank="1",
                   traceparent=parent)
    e = member.event(subject="é")
    check((e["source"], e["data"], e["content_type"], e["attributes"], e["in_trace"], e["attempt"]) ==
          ("/courier", b"\0\xff", "a/b", {"rank": "1", "traceparent": parent}, TRACE, 1),
          "an event and its trace")
    structured = {"specversion": "1.0", "id": "s1", "source": "/java", "type": "order.paid", "data": {"a": 1}}
    kafka.produce("orders", None, json.dumps(structured).encode(),
                  [("content-type", "application/cloudevents+json")])
    e = member.event(id="s1")
    check((e["handler"], e["data"]) == ("order.paid", b'{"a": 1}'), "the structured mode")
    for kind, attributes, words in (("stock.low", {}, "no topic takes the type 'stock.low'"),
                                    ("order.placed", {"delayms": 5}, "neither delay")):
        check(words in member.try_publish(kind, **attributes), f"refused: {words}")
    check("too large" in member.try_publish("order.placed", bytes(2 << 20)), "refused: 2 MiB")


def a_plain_record_reaches_a_handler(running, kafka, url):
    kafka.produce("orders", b"old", b"{}")
    reader = start(running, "reader", url, types="orders", stream="orders", latest=1)
    kafka.produce("orders", b'{"id":7}', b'{"op":"c"}', partition=1)
    e = reader.event(subject='{"id":7}')
    check(e["data"] == b'{"op":"c"}' and e["id"].startswith("orders:1:"), f"a plain record: {e['id']}")
    check(len(reader.events()) == 1, "a subscription without a group begins at its start")
    check(reader.stop() == 0, "and stops")


def produce_when_led(kafka, topic, value, partition=0):
    """A new partition may have no leader yet."""
    def is_stored():
        with contextlib.suppress(Failed):
            return kafka.produce(topic, None, value, partition=partition) is None
    wait_for("the new partition", is_stored, PATIENCE)


def a_new_partition_is_read_whole(running, kafka, url):
    """The subscribers' clocks are an hour ahead of the records."""
    kafka.create("growing")
    produce_when_led(kafka, "growing", b"before the group")
    ahead = {"types": "*", "stream": "growing", "latest": 1,
             "ld_preload": f"{processes.BIN}/libclock_ahead.so"}
    late, alone = start(running, "late", url, group="late", **ahead), start(running, "alone", url, **ahead)
    wait_for("its first commit", lambda: kafka.commits("late", "growing", 1) == [1], PATIENCE)
    wait_shared([alone], 1, "growing")
    late.stop()
    kafka.add_partitions("growing", 2)
    produce_when_led(kafka, "growing", b"while it was stopped", 1)
    for reader in late.start(), alone:
        reader.event(data=b"while it was stopped")
        check(len(reader.events()) == 1, f"{reader.name} begins with the next event, and misses none later")
        reader.stop()


def a_topic_that_is_created_again_is_read_whole(running, kafka, url):
    """The subscribers see neither the deletion nor an offset that is out of range."""
    kafka.create("again")
    produce_when_led(kafka, "again", b"old")
    readers = [start(running, "again", url, types="*", stream="again", group="again"),
               start(running, "behind", url, types="*", stream="again", latest=1)]
    wait_for("a commit", lambda: kafka.commits("again", "again", 1) == [1], PATIENCE)
    wait_shared(readers[1:], 1, "again")
    produce_when_led(kafka, "again", b"old too")
    for reader in readers:
        reader.event(data=b"old too")
        reader.server.freeze()
    kafka.delete("again")
    kafka.create("again")
    for n in range(4):
        produce_when_led(kafka, "again", b"new %d" % n)
    for reader in readers:
        os.kill(reader.server.pid, signal.SIGCONT)
    for reader in readers:
        check(all(reader.event(data=b"new %d" % n) for n in range(4)), f"{reader.name} reads the new topic")
    check(readers[1].metric("chassis_broker_gaps_total") == 1 and "has been replaced" in readers[1].output(),
          "the metric and the log say so")
    for reader in readers:
        reader.stop()


def damage_stops_its_partition(running, kafka, url):
    def flip_bits(*partitions):
        for partition in partitions:
            at = (-2, 60, 22)[partition]  # in the value, the count and the codec
            path = next(Path(kafka.directory).glob(f"1/damaged-{partition}/*.log"))
            data = path.read_bytes()
            at += len(data) // 3 * (2 if at < 0 else 1)
            with path.open("r+b") as log:
                log.seek(at)
                log.write(bytes([data[at] ^ 1]))

    kafka.create("damaged", partitions=4)
    values = [b"%d-%d" % (partition, n) for partition in range(4) for n in range(3)]
    for value in values:
        produce_when_led(kafka, "damaged", value, int(value[:1]))
    flip_bits(0, 1, 2)
    member = start(running, "damaged", url, types="*", stream="damaged", group="damaged")
    member.reports("subscriptions", "CRC", *(f"partition {p} at offset 1" for p in range(3)))
    wait_for("the commits", lambda: kafka.commits("damaged", "damaged", 4) == [1, 1, 1, 3], PATIENCE)
    check(len(member.events()) == 6 and member.output().count("a partition cannot be read") == 3,
          "each damaged partition stops, and is logged")
    flip_bits(1, 2)
    kafka.drop_before("damaged", 2)
    member.wait_healthy()
    wait_for("the commits", lambda: kafka.commits("damaged", "damaged", 4) == [3] * 4, PATIENCE)
    check(sorted(e["data"] for e in member.events()) == [v for v in values if v != b"0-1"] and
          member.metric("chassis_broker_gaps_total") >= 1 and "without its damaged" in member.output(),
          "they go on with a good copy, or behind a gap")
    member.stop()


def a_dead_letter_is_shortened_or_named(running, kafka, url):
    kafka.create("keys")
    kafka.create("narrow", config={"max.message.bytes": "10000", "cleanup.policy": "compact"})
    produce_when_led(kafka, "keys", b"good")
    kafka.produce("keys", b"k" * 20000, b"poison")
    kafka.produce("keys", None, b"poison")  # a compacted topic refuses a record without a key
    member = start(running, "keys", url, f"{KEY}dead_letters=narrow", f"{KEY}properties=batch.num.messages=1",
                   types="*", stream="keys", group="keys", deliveries=1)
    undertaker = start(running, "narrow", url, types="*", stream="narrow")
    member.reports("subscriptions", "dead letter of 'keys' in partition 0 at offset 2", "has not taken")
    check(undertaker.event()["attributes"]["deadshortened"] == "true", "a letter with a long key is stored")
    member.stop()
    undertaker.stop()


def too_many_types_are_reported(running, kafka, url):
    kafka.create("typed")
    old = "t" * 4080
    offsets = [pack("SA", "typed", [pack("iqS", 0, 0, f"draft1:0/0:{old}")])]
    wait_for("an old member's commit",
             lambda: kafka.ask(8, 2, "SiSqA", "typed", -1, "", -1, offsets).take("iSiih")[-1] == 0, PATIENCE)
    member = start(running, "typed", url, types="one.more.type", stream="typed", group="typed")
    member.reports("subscriptions", "offset.metadata.max.bytes", "retired_types")
    member.stop()


def one_group_reads_two_topics(running, kafka, url):
    """What the group wants of one topic must not hold up its commits in the other."""
    kafka.create("left")
    kafka.create("right")
    left = start(running, "left", url, types="*", stream="left", group="twice")
    wait_shared([left], 1, "left")
    right = start(running, "right", url, types="other", stream="right", group="twice")
    kafka.produce("right", None, b"for nobody")
    wait_for("a commit or a problem", lambda: kafka.commits("twice", "right", 1) == [1] or
             "another member" in str(right.problems()), PATIENCE)
    check("another member" not in str(right.problems()), "the types of one topic do not count in another")
    left.stop()
    right.stop()


def the_outbox_and_the_inbox_work(running, url):
    ledger = Ledger(running)
    both = start(running, "both", url, TABLE, types="order.numbered", group="both", sql=1, load="a",
                 ledger=ledger.path)
    ledger.wait_progress("from the outbox")
    ledger.stop_load()
    ledger.check_applied(lambda: read_applied(f"{both.data}/main.sqlite"))
    ledger.check_order()
    both.stop()


def poison_becomes_a_dead_letter(running, url, member):
    undertaker = start(running, "undertaker", url, types="*", stream="dead-letters")
    member.publish("order.placed", b"poison", subject="bad")
    member.publish("order.paid", b"behind", subject="bad")
    letter = undertaker.event(subject="bad")
    names = ("deadstream", "deadgroup", "deadattempts")
    check([letter["attributes"][name] for name in names] == ["orders", "billing", "3"] and
          letter["id"] == member.events("failed")[0]["id"], f"a dead letter: {letter['attributes']}")
    check(member.event(data=b"behind")["time"] >= member.events("failed", attempt=3)[0]["time"],
          "the next event of its key has waited, though it has another handler")
    member.publish("order.placed", b"poison".ljust(999700), subject="large")
    check(undertaker.event(subject="large")["data"] == b"", "one that would be too large has no data")
    undertaker.stop()


def members_that_differ_lose_nothing(running, kafka, url, member):
    """The group has asked for order.paid. A member without that handler must not commit past it."""
    check(member.stop() == 0, "a member stops")
    committed = kafka.commits("billing", "orders", 2)
    older = start(running, "older", url, TABLE, types="order.placed", group="billing")
    older.publish("order.paid", b"for the other", subject="k")
    older.publish("order.placed", b"its own", subject="k")
    older.event(data=b"its own")
    check(len(older.events()) == 1, "the next one goes on behind its commits")
    older.reports("subscriptions", "'order.paid'", "retired_types")
    older.stop()
    check(kafka.commits("billing", "orders", 2) == committed, "it has committed nothing")
    member.start().event(data=b"for the other")
    check(True, "the event reaches a member that has its handler")
    member.publish("order.placed", b"last", subject="k")
    member.event(data=b"last")
    member.stop()
    older.flags.append(f"{KEY}retired_types=order.paid")
    committed = sum(kafka.commits("billing", "orders", 2))
    older.start().publish("order.paid", subject="k")
    wait_for("a commit", lambda: sum(kafka.commits("billing", "orders", 2)) == committed + 1, PATIENCE)
    check(older.wait_healthy(), "a retired type is passed")
    older.stop()


def tls_and_a_login(running, kafka, authority):
    secrets = Path(running.directory("secrets"))
    (secrets / "kafka").touch(0o600)
    (secrets / "kafka").write_text("wrong-word")
    url = kafka.secure_url.replace("tls://", "kafka+tls://")
    flags = [TABLE, f"{KEY}user=shop", f"{KEY}password_secret=kafka", f"--secrets.main.url=file://{secrets}"]
    trusting = [*flags, f"{KEY}ca={authority.ca}"]
    stranger = start(running, "stranger", url, *flags)
    secure = start(running, "secure", url, *trusting, f"{KEY}group_prefix=prod.", types="order.secret",
                   group="secure")
    stranger.reports("publishing", "certificate verify failed")
    secure.reports("subscriptions", "Invalid username or password")
    stranger.server.process.terminate()
    kafka.allow("shop", TOPIC, "orders", "read", "write")
    kafka.allow("shop", TOPIC, "dead-letters", "write")
    (secrets / "kafka").write_text("right-word")
    secure.reports("subscriptions", "orders/prod.secure", "Group authorization failed")
    kafka.allow("shop", GROUP, "prod.secure", "read")
    secure.publish("order.secret", b"hello")
    secure.event(data=b"hello")
    check("-word" not in secure.wait_healthy().output(), "TLS, a password that has changed, and few rights")
    secure.stop()
    if ALL:
        scram = start(running, "scram", url, *trusting, f"{KEY}mechanism=scram-sha-512")
        if "2.6.1" in scram_refusal() and not NEWER:
            scram.reports("publishing", scram_refusal())
        else:
            check(scram.try_publish("order.secret") == "", "SCRAM")
        scram.stop()


def a_dead_kafka_is_seen(running, kafka, url):
    cluster = running.cluster(1)
    member = start(running, "seen", url, TABLE, f"--service.entrypoint=http://{cluster.addresses[0]}",
                   types="order.late", group="seen", register=1)
    wait_shared([member], 2)
    wait_for("the metric", lambda: member.metric("chassis_broker_connected") == 1, PATIENCE)
    kafka.nodes[0].kill()
    member.reports("subscriptions", "no broker of Kafka answers", "Connection refused")
    member.reports("publishing", "no broker of Kafka answers")
    check(member.metric("chassis_broker_connected") == 0 and "no broker of Kafka" in member.output(),
          "so do the metric and the log")
    wait_for("a finding", lambda: "Connection refused" in str(findings(cluster.endpoint)), PATIENCE, 0.5)
    check(True, f"and dctl status: {findings(cluster.endpoint)}")
    check(member.stop() == 0, "the service stops without Kafka")


@heavy("Java")
def with_one_broker(running):
    authority = Authority(running.directory("authority"))
    kafka = running.add(Kafka(settings=QUICK)).secure(authority, {"shop": "right-word"}).start()
    url = f"kafka://{kafka.url}"
    member = topics_are_missed(running, kafka, url)
    events_keep_their_fields(kafka, member)
    a_plain_record_reaches_a_handler(running, kafka, url)
    a_new_partition_is_read_whole(running, kafka, url)
    a_topic_that_is_created_again_is_read_whole(running, kafka, url)
    damage_stops_its_partition(running, kafka, url)
    a_dead_letter_is_shortened_or_named(running, kafka, url)
    too_many_types_are_reported(running, kafka, url)
    one_group_reads_two_topics(running, kafka, url)
    poison_becomes_a_dead_letter(running, url, member)
    members_that_differ_lose_nothing(running, kafka, url, member)
    the_outbox_and_the_inbox_work(running, url)
    tls_and_a_login(running, kafka, authority)
    a_dead_kafka_is_seen(running, kafka, url)


@heavy("two brokers")
def a_dead_leader_is_named(running):
    """Kafka lists a dead broker as the leader until its session ends."""
    settings = QUICK | {"broker.session.timeout.ms": 600000}
    kafka = running.add(Kafka(2, settings, controllers=1)).start()
    kafka.create("orders", partitions=2)
    shop = start(running, "shop", f"kafka://{kafka.url}", TABLE, sql=1)
    shop.publish("order.placed")
    kafka.nodes[1].kill()
    for key in "abcdefgh":
        shop.publish("order.placed", subject=key, outbox=1)
    shop.reports("publishing", f"leader that does not answer: broker 2 at 127.0.0.1:{kafka.nodes[1].port}")
    shop.kill()


class Story:
    """Three brokers, two publishers and three members with one inbox."""

    PARTITIONS, POLL_INTERVAL_S = 12, 10

    def __init__(self, running):
        import postgres_server
        self.running, self.ledger = running, Ledger(running)
        self.kafka = running.add(Kafka(3, QUICK | {"broker.session.timeout.ms": 6000})).start()
        self.kafka.create("orders", 3, {"min.insync.replicas": "2"}, self.PARTITIONS)
        self.kafka.create("dead-letters", 3)
        self.postgres = running.add(postgres_server.Postgres())
        self.password, self.url, self.count = postgres_server.PASSWORD, f"kafka://{self.kafka.url}", 0
        self.members = [self.add_member() for _ in range(3)]
        self.publishers = [self.add_publisher() for _ in range(2)]
        wait_shared(self.members, self.PARTITIONS)

    def name(self, kind):
        self.count += 1
        return f"{kind}{self.count}"

    def add_member(self):
        properties = f"session.timeout.ms=6000,max.poll.interval.ms={self.POLL_INTERVAL_S}000"
        return start(self.running, self.name("member"), self.url, TABLE, f"{KEY}properties={properties}",
                     f"--databases.main.url=postgres://drasi@127.0.0.1:{self.postgres.port}/shop",
                     "--databases.main.idle_timeout=2s", pgpassword=self.password, types="order.*",
                     group="billing", ordered=1, parallel=4, deliveries=50, sql=1, ledger=self.ledger.path)

    def add_publisher(self):
        name = self.name("publisher")
        return start(self.running, name, self.url, TABLE, load=name, every_ms=25, ledger=self.ledger.path)

    def applied(self):
        rows = self.postgres.sql("SELECT subject || ' ' || data FROM applied").splitlines()
        return [(subject, int(n)) for subject, n in map(str.split, rows)]

    def find(self, message, **fields):
        return [member for member in self.members if member.events(message, **fields)]


def a_handler_outlasts_the_poll_interval(story):
    gate = story.ledger.path.with_name("gate")
    story.publishers[0].publish("order.slow", f"hold {gate}".encode(), subject="slow")
    story.publishers[0].publish("order.slow", b"behind", subject="slow")
    holder = wait_for("the slow handler", lambda: story.find("holding"), PATIENCE)[0]
    assignments = holder.output().count("has its partitions")
    due = len(story.ledger.read("handled")) + 80 * (story.POLL_INTERVAL_S + 3)  # at most 80 a second
    wait_for("the poll interval", lambda: len(story.ledger.read("handled")) > due, PATIENCE, 0.5)
    check(holder.output().count("has its partitions") == assignments and story.find("holding") == [holder],
          "a handler outlasts the poll interval, and its member keeps its partitions")
    story.members.append(story.add_member())
    wait_for("the rebalance", lambda: "handlers outlast a rebalance" in holder.output(), PATIENCE)
    story.ledger.wait_progress("after a rebalance has abandoned that handler")
    check(not story.find("handled", subject="slow"), "its key still waits")
    gate.touch()
    wait_for("the event behind it", lambda: story.find("handled", data=b"behind"), PATIENCE)
    story.members.pop().stop()


def poison_holds_up_nothing_else(story):
    undertaker = start(story.running, "undertaker", story.url, types="*", stream="dead-letters")
    story.publishers[0].publish("order.bad", b"poison", subject="bad")
    wait_for("its first failure", lambda: story.find("failed"), PATIENCE)
    story.ledger.wait_progress("beside a poisonous event")
    check(not undertaker.events(), "which is still being retried")
    check(undertaker.event(subject="bad")["attributes"]["deadattempts"] == "50", "it becomes a dead letter")
    undertaker.stop()


@heavy("three brokers")
def nothing_is_lost(running):
    story = Story(running)
    ledger, members = story.ledger, story.members
    ledger.wait_progress("at first")
    a_handler_outlasts_the_poll_interval(story)
    wait_shared(members, story.PARTITIONS)
    poison_holds_up_nothing_else(story)
    members.pop(0).kill()
    story.publishers.pop(0).kill()
    story.publishers.append(story.add_publisher())
    ledger.wait_progress("after a member and a publisher are killed")
    members.append(story.add_member())
    wait_shared(members, story.PARTITIONS)
    members[0].server.freeze()
    ledger.wait_progress("while a member is frozen")
    members[0].server.process.send_signal(signal.SIGCONT)
    wait_shared(members, story.PARTITIONS)
    for _ in range(3):
        members.append(story.add_member())
        wait_shared(members, story.PARTITIONS)
        check(members.pop(0).stop() == 0, "a deployment replaces a member")
    ledger.wait_progress("after the deployment")
    for node in story.kafka.nodes:  # one of them is the group's coordinator
        node.kill()
        ledger.wait_progress(f"without broker {node.number}")
        story.kafka.start()
        wait_for("the replicas", lambda: all(t[2] == 3 for t in story.kafka.topics().values()), PATIENCE, 0.5)
    ledger.stop_load()
    for publisher in story.publishers:
        wait_for("the last answers", lambda p=publisher: p.metric("chassis_broker_outbox_events") == 0,
                 PATIENCE)
    ledger.check_applied(story.applied)
    ledger.check_order()
    wait_for("no lag", lambda: not any(m.gauge("lag_events") for m in members), PATIENCE)
    for member in members:
        member.wait_healthy()
    check(not any("too many handlers" in m.output() for m in members), "the lag is 0, and all are healthy")


main(with_one_broker, *[a_dead_leader_is_named, nothing_is_lost] * ALL)
