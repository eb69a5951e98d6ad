#!/usr/bin/python3
"""What the source Debezium makes of a connector that stops, lags or repeats itself, and of what its events
cannot show. The events are written here, and Kafka is the scripted broker."""
import time

import lib  # noqa: F401
import drasi
import kafka_broker
from consumers import becomes, says
from debezium import ORDERS, add, event, on_a_stream, shows, snapshot, with_schema
from e2e import check, dctl_ok, main, wait_for
from findings import findings

HEARTBEATS = "__debezium-heartbeat.erp"
UNPAID = "MATCH (o:orders) WHERE drasi.trueFor(o.v = 'new', duration('PT1S')) RETURN o.id AS id"
NEW = "MATCH (o:orders) WHERE o.v = 'new' RETURN o.id AS id"
EARLIER_MS = 1767225600000


def now_ms():
    return int(time.time() * 1000)


def warnings_of(rest, kind, name):
    return " ".join(rest.status(kind, name)["warnings"])


def restart(rest):
    rest.node.kill()
    rest.node.start()


def timers_wait_for_heartbeats(running):
    broker, rest = running.add(kafka_broker.Broker()), drasi.single(running, ["--drasi.sources.timeout=2s"])

    def beat(sent_ms):
        add(broker, {"serverName": "erp"}, {"ts_ms": sent_ms}, HEARTBEATS)

    def put(key, v, committed_ms):
        add(broker, {"id": key}, event("u", {"id": key, "v": v}, ts_ms=committed_ms), "orders")
    for ago_s in range(100, 60, -1):
        beat(now_ms() - 1000 * ago_s)
    broker.topics[HEARTBEATS].low = 20
    for key in "abc":
        add(broker, {"id": key}, event("r", {"id": key, "v": "paid"}))
    rest.source("shop", "Debezium", brokers=[broker.url], topics=["orders", HEARTBEATS])
    rest.query("q", ORDERS, ["shop"])
    rest.query("unpaid", UNPAID, ["shop"])
    stopped_ms = now_ms()
    put("a", "new", stopped_ms)
    put("b", "new", stopped_ms)
    says(rest, "sources", "shop", f"topic '{HEARTBEATS}' gets no heartbeats")
    says(rest, "continuousQueries", "unpaid", "is failing")
    becomes(lambda: rest.metric('drasi_source_failing{source="shop"}'), 1, "the metric says so too")
    check(rest.rows("unpaid") == [], "a connector that has stopped raises no alarm")

    sent_ms = now_ms()
    for _ in range(3):  # as while a connector looks for its place in the log
        sent_ms += 500
        beat(sent_ms)
    becomes(lambda: rest.status("sources", "shop")["error"], "", "a heartbeat ends the failure")
    for v in range(8):
        with broker.changed:
            sent_ms += 1000
            beat(sent_ms)
            put("c", v, stopped_ms)
        shows(rest, "heartbeats come in the middle of a backlog", a="new", b="new", c=v)
    put("a", "paid", stopped_ms)

    def has_alarm():
        nonlocal sent_ms
        sent_ms += 1000
        beat(sent_ms)
        return rest.rows("unpaid")
    wait_for("the alarm", has_alarm, 90, 0.1)
    check(drasi.ever_added(rest, "unpaid") == ["b"], "after the backlog, only the true alarm comes")
    check("dropped" not in warnings_of(rest, "sources", "shop"), "heartbeats may expire")
    check("reads no heartbeats" not in warnings_of(rest, "continuousQueries", "unpaid"), "no risk is named")

    rest.source("shop", "Debezium", brokers=[broker.url], topics=["orders"])
    says(rest, "continuousQueries", "unpaid", "reads no heartbeats")
    put("c", "new", now_ms())
    becomes(lambda: rest.rows("unpaid"), [{"id": "b"}, {"id": "c"}], "without heartbeats, timers run")
    check("heartbeats" not in warnings_of(rest, "continuousQueries", "q"), "only queries with timers warn")
    check(rest.node.output().count("loading") == 1, "their topic was taken out without a load")


def rare_heartbeats_are_named(running):
    broker, rest = running.add(kafka_broker.Broker()), drasi.single(running, ["--drasi.sources.timeout=60s"])
    for ago_min in (22, 11, 0):
        add(broker, {"serverName": "erp"}, {"ts_ms": now_ms() - 60000 * ago_min}, HEARTBEATS)
    add(broker, {"id": "a"}, event("r", {"id": "a", "v": "new"}))
    rest.source("shop", "Debezium", brokers=[broker.url], topics=["orders", HEARTBEATS])
    rest.query("unpaid", UNPAID, ["shop"], wait=False)
    says(rest, "sources", "shop", "more than 10 minutes apart")
    says(rest, "continuousQueries", "unpaid", "so no timer can run")
    add(broker, {"serverName": "erp"}, {"ts_ms": now_ms()}, HEARTBEATS)
    becomes(lambda: rest.status("sources", "shop")["state"], "Running", "a shorter interval ends that")


def start_on_a_platform(running, *flags):
    """A Drasi, and a function that gives the reason of a source's incident in dctl status, or ""."""
    at = running.service("blueprint").address
    rest = drasi.single(running, [f"--service.entrypoint=http://{at}", *flags])
    return rest, lambda source: findings(at).get(f"source-incident/{source}", "")


def misspelt_topics_are_named(running):
    broker = running.add(kafka_broker.Broker())
    rest, find_incident = start_on_a_platform(running, "--drasi.sources.timeout=1s")
    add(broker, {"serverName": "erp"}, {"ts_ms": now_ms()}, HEARTBEATS)
    add(broker, {"id": "a"}, event("r", {"id": "a", "v": 1}))
    rest.source("lost", "Debezium", brokers=[broker.url], topics=["ordres", HEARTBEATS])
    rest.query("empty", ORDERS, ["lost"], wait=False)

    def beat_and(read):
        add(broker, {"serverName": "erp"}, {"ts_ms": now_ms()}, HEARTBEATS)
        return read()
    becomes(lambda: beat_and(lambda: "finds no topic" in warnings_of(rest, "continuousQueries", "empty")),
            True, "the query warns")
    becomes(lambda: beat_and(lambda: "'ordres' does not exist" in find_incident("lost")), True,
            "dctl status names the topic")
    rest.source("deaf", "Debezium", brokers=[broker.url], topics=["orders", HEARTBEATS + "s"])
    says(rest, "sources", "deaf", f"topic '{HEARTBEATS}s' does not exist")

    rest.source("shop", "Debezium", brokers=[broker.url], topics=["orders", "lnies"])
    rest.query("q", ORDERS, ["shop"])
    rest.query("unpaid", UNPAID, ["shop"])
    check("no topic" not in warnings_of(rest, "continuousQueries", "q"), "one table may be empty")
    check(find_incident("shop") == "", "which is no finding")
    add(broker, {"id": "a"}, event("c", {"id": "a", "v": "new"}, db="other", ts_ms=now_ms()))
    wait_for("an alarm", lambda: rest.rows("unpaid"), 90)
    add(broker, {"id": "b"}, event("c", {"id": "b", "v": 1}, ts_ms=EARLIER_MS))
    says(rest, "sources", "shop", "s old when it entered the log")
    warnings = warnings_of(rest, "sources", "shop")
    check("'lnies' does not exist" in warnings and "share a label" in warnings, "no warning hides another")


def of_postgres(op, key, v, commit, transaction, lsn, ts_ms=EARLIER_MS, **more):
    row = {"id": key, "v": v}
    return event(op, *([None, row] if op == "d" else [row]), connector="postgresql", schema="public",
                 sequence=f'["{commit}","{lsn}"]', txId=transaction, lsn=lsn, ts_ms=ts_ms, **more)


def of_mysql(key, v, file, pos, **more):
    return event("u", {"id": key, "v": v}, connector="mysql", schema=None, file=f"log.{file:06}", pos=pos,
                 **more)


def follow_orders(running, rest=None, topic="orders"):
    """A Drasi with the queries `q` and `new`, the broker, and a function that sends events."""
    broker, rest = running.add(kafka_broker.Broker()), rest or drasi.single(running)

    def send(*events):
        for one in events:
            key = {"id": (one["after"] or one["before"])["id"]}
            add(broker, key, one, topic)
            if one["op"] == "d":
                add(broker, key, None, topic)
    send(event("r", {"id": "z", "v": 0}))
    rest.source("shop", "Debezium", brokers=[broker.url], topics=[topic])
    rest.query("q", ORDERS, ["shop"])
    rest.query("new", NEW, ["shop"])
    return rest, broker, send


def repeated_events_of_postgres_are_skipped(running):
    rest, broker, send = follow_orders(running)
    # Transaction 8 has begun before 7, and commits after it.
    first = [of_postgres("c", "a", "new", 100, 7, 150), of_postgres("d", "a", "", 100, 7, 160),
             of_postgres("c", "a", 1, 100, 7, 170), of_postgres("c", "b", "new", 200, 8, 110),
             of_postgres("u", "b", 1, 200, 8, 120), of_postgres("c", "c", 1, 200, 8, 130)]
    send(*first)
    shows(rest, "transactions interleave in the log", a=1, b=1, c=1, z=0)
    send(*first[:2], of_postgres("c", "z", 1, 1, 1, 1, name="other"))
    shows(rest, "each connector has its own position; a repeated tombstone is skipped", a=1, b=1, c=1, z=1)
    restart(rest)
    send(*first[2:], of_postgres("c", "d", 1, 200, 8, 130))
    shows(rest, "rows may share a position", a=1, b=1, c=1, d=1, z=1)
    check(drasi.ever_added(rest, "new") == ["a", "b"], "no row has come twice, also across a kill")
    send(of_postgres("u", "a", 2, 100, 8, 140))
    shows(rest, "a connector that has restarted may name an older commit", a=2, b=1, c=1, d=1, z=1)
    send(of_postgres("u", "a", 3, 50, 3, 60, EARLIER_MS + 1))
    shows(rest, "a restored database has lower positions, but later times", a=3, b=1, c=1, d=1, z=1)
    send(of_postgres("r", "b", 2, 0, 0, 0), of_postgres("u", "a", 4, 40, 2, 45))
    shows(rest, "a snapshot ends the skipping", a=4, b=2, c=1, d=1, z=1)
    with broker.changed:
        broker.topics["orders"].high += 1
        send(of_postgres("u", "a", 5, 30, 1, 35))
    shows(rest, "so does a gap, where compaction may have been", a=5, b=2, c=1, d=1, z=1)


def repeated_events_of_mysql_are_skipped(running):
    rest, _, send = follow_orders(running)
    first = [of_mysql("a", "new", 9, 900, gtid="u:5"), of_mysql("a", 1, 10, 100, gtid="u:6")]
    send(*first, *first, of_mysql("b", 1, 10, 200, gtid="u:7"))
    shows(rest, "the log goes on in its next file", a=1, b=1, z=0)
    check(drasi.ever_added(rest, "new") == ["a"], "no row has come twice")
    becomes(lambda: rest.metric('drasi_repeats_skipped_total{source="shop"}'), 1, "the repeat is counted")
    send(of_mysql("b", 2, 2, 100, gtid="u:8"))
    shows(rest, "after a failover the position is lower, but not the GTID", a=1, b=2, z=0)
    last = [of_mysql("c", "new", 2, 500, gtid="u:9"), of_mysql("c", 1, 2, 600, gtid="u:9")]
    send(*last, *last, of_mysql("b", 3, 2, 300, gtid="u:9"))
    shows(rest, "a transaction may go on at another server", a=1, b=3, c=1, z=0)
    check(drasi.ever_added(rest, "new") == ["a", "c"], "the last transaction has not come twice")
    send(of_mysql("a", "new", 1, 100, gtid="u:5"), of_mysql("b", 4, 1, 900, gtid="u:9"))
    shows(rest, "or be repeated there", a=1, b=4, c=1, z=0)
    check(warnings_of(rest, "sources", "shop") == "", "repetitions leave no warning")


def new_events_are_not_skipped_in_silence(running):
    rest, _, send = follow_orders(running)
    send(of_postgres("c", "a", 1, 200, 8, 210), of_postgres("c", "b", 1, 100, 7, 110))
    says(rest, "sources", "shop", "has not yet come to its newest event")
    restart(rest)
    send(of_postgres("c", "c", 1, 300, 9, 310))
    says(rest, "sources", "shop", "events of 'orders' were skipped as repeated, but may be new")
    says(rest, "continuousQueries", "q", "may have left out rows of 'orders'")
    restart(rest)
    dctl_ok(rest.node.address, "sources", "load", "shop")
    shows(rest, "a load brings the event", a=1, b=1, c=1, z=0)
    send(of_postgres("c", "d", 1, 50, 6, 60))
    shows(rest, "and none of this table is skipped again", a=1, b=1, c=1, d=1, z=0)
    becomes(lambda: warnings_of(rest, "sources", "shop"), "", "the warning has ended")


def an_interrupted_repetition_keeps_its_warning(running):
    rest, find_incident = start_on_a_platform(running)
    _, broker, send = follow_orders(running, rest, "shop.dbo.orders")
    send(of_mysql("a", 1, 1, 200), of_mysql("b", 1, 1, 100), event("r", {"id": "z", "v": 1}))
    shows(rest, "an event is skipped, and a row of an incremental snapshot comes", a=1, z=1)
    check("has not yet come" in warnings_of(rest, "sources", "shop"), "the warning stays")
    wait_for("the finding", lambda: "has skipped events" in find_incident("shop"), 90, 0.3)
    send(*snapshot("first", "last", a=1, b=1), of_mysql("a", 2, 1, 400))
    shows(rest, "a whole snapshot brings the row", a=2, b=1)
    check("skipped" not in warnings_of(rest, "sources", "shop"), "and ends the warning")

    with broker.changed:
        send(of_mysql("c", 1, 1, 300))
        broker.topics["shop.dbo.orders"].high += 1
        send(of_mysql("a", 3, 1, 500))
    says(rest, "sources", "shop", "events of 'orders' were skipped as repeated, but may be new")
    says(rest, "continuousQueries", "q", "may have left out rows of 'orders'")
    send(of_mysql("a", "new", 1, 400), of_mysql("a", 3, 1, 500), of_mysql("b", 2, 1, 600))
    shows(rest, "the events behind a gap come", a=3, b=2)
    check(drasi.ever_added(rest, "new") == [], "and later repetitions are still skipped")


def repeated_events_on_a_stream_are_skipped(running):
    _, rest, publish = on_a_stream(running)
    rest.source("shop", "Debezium", stream="changes", keys={"*": ["id"]})
    rest.query("q", ORDERS, ["shop"])
    rest.query("new", NEW, ["shop"])
    first = [of_mysql("a", "new", 1, 100), of_mysql("a", 1, 1, 200)]
    publish(*first, *first, of_mysql("b", 1, 1, 300))
    shows(rest, "the events come", a=1, b=1)
    check(drasi.ever_added(rest, "new") == ["a"], "no row has come twice")
    publish(of_mysql("l", 1, 1, 900, table="lines"), of_mysql("b", 2, 1, 400))
    shows(rest, "a table may lag behind another, as when their topics are copied", a=1, b=2)


def an_added_topic_needs_a_snapshot(running):
    broker, rest = running.add(kafka_broker.Broker()), drasi.single(running)
    add(broker, {"id": "a"}, event("r", {"id": "a"}))
    first = ["orders", "shop.dbo.empty"]
    rest.source("shop", "Debezium", brokers=[broker.url], topics=first, snapshots="whole")
    rest.query("orders", ORDERS, ["shop"])
    for row in snapshot("first", "last", a=1, b=1):
        add(broker, {"id": row["after"]["id"]}, row | {"source": row["source"] | {"table": "copied"}},
            "shop.dbo.copied")
    for table in ("empty", "paid"):
        add(broker, {"id": "a"}, event("c", {"id": "a", "v": 1}, table=table), f"shop.dbo.{table}")
    rest.source("shop", "Debezium", brokers=[broker.url], snapshots="whole",
                topics=[*first, "shop.dbo.copied", "shop.dbo.paid"])
    for table, rows in (("empty", {"a": 1}), ("copied", {"a": 1, "b": 1}), ("paid", {"a": 1})):
        rest.query(table, ORDERS.replace("orders", table), ["shop"])
        shows(rest, f"the rows of '{table}' come", table, **rows)
    says(rest, "sources", "shop", "table 'paid' has had no snapshot since its topic was added")
    for table in ("empty", "copied"):
        check(warnings_of(rest, "continuousQueries", table) == "", f"'{table}' lacks nothing")
    rest.node.stop()
    rest.node.start()
    rest.source("shop", "Debezium", brokers=[broker.url], snapshots="whole", topics=["shop.dbo.paid"])
    shows(rest, "the source is loaded again", "orders")
    says(rest, "continuousQueries", "paid", "may have left out rows of 'paid'")
    add(broker, None, event("t", table="paid"), "shop.dbo.paid")
    becomes(lambda: warnings_of(rest, "continuousQueries", "paid"), "", "a truncation ends the warning")


def cascades_of_mysql_warn(running):
    broker, rest = running.add(kafka_broker.Broker()), drasi.single(running)
    keys = {"orders": "on delete\n cascade", "lines": "ON DELETE RESTRICT ON UPDATE SET NULL",
            "users": "ON DELETE RESTRICT, last_update_cascade int, t timestamp ON UPDATE now()"}
    for table, rule in keys.items():
        origin = {"connector": "mysql", "db": "shop", "table": table}
        ddl = f"CREATE TABLE {table} (id int, FOREIGN KEY (id) REFERENCES other (id) {rule})"
        add(broker, {"databaseName": "shop"}, {"source": origin, "ddl": ddl, "tableChanges": []}, "erp")
        add(broker, {"id": 1}, event("r", {"id": 1}, schema=None, snapshot="last", **origin),
            f"erp.shop.{table}")
    rest.source("shop", "Debezium", brokers=[broker.url], topics=list(broker.topics))
    for table in keys:
        rest.query(table, f"MATCH (n:{table}) RETURN n.id", ["shop"])
    restart(rest)
    says(rest, "sources", "shop", "set 'cascadesLogged'")
    for table in ("orders", "lines"):
        says(rest, "continuousQueries", table, f"may miss cascades in '{table}'")
    check(warnings_of(rest, "continuousQueries", "users") == "", "a table without a cascade does not warn")
    rest.source("shop", "Debezium", brokers=[broker.url], topics=list(broker.topics), cascadesLogged=True)
    becomes(lambda: warnings_of(rest, "sources", "shop") + warnings_of(rest, "continuousQueries", "orders"),
            "", "the property ends the warnings")


def texts_that_compare_otherwise_warn(running):
    broker, rest = running.add(kafka_broker.Broker()), drasi.single(running)
    text = {"type": "string"}
    add(broker, {"id": 1}, event("r", {"id": 1, "name": "A"}, table="actor", connector="mysql"), "actor")
    add(broker, {"id": 1}, with_schema(
        event("r", {"id": 1, "mail": None, "name": "A", "rank": "G"}, table="users", connector="postgresql"),
        id={"type": "int32"}, name=text, rank=text | {"name": "io.debezium.data.Enum"},
        mail=text | {"parameters": {"__debezium.source.column.type": "CITEXT"}}), "users")
    rest.source("shop", "Debezium", brokers=[broker.url], topics=["actor", "users"])
    rest.query("first", "MATCH (a:actor) RETURN a.id", ["shop"])
    add(broker, {"id": 2}, None, "actor")  # the last message of this topic now names no column
    add(broker, {"id": 1}, None, "actor")
    becomes(lambda: rest.rows("first"), [], "a tombstone comes")
    rest.source("shop", "Debezium", brokers=[broker.url], topics=["actor", "users"], snapshots="whole")
    restart(rest)
    for n, (label, condition, words) in enumerate([
            ("actor", "n.name = 'a'", "ignores case in MySQL"), ("actor", "toLower(n.name) = 'a'", ""),
            ("actor", "n.id = 1", ""), ("users", "n.mail = 'a'", "ignores case in PostgreSQL"),
            ("users", "n.name = 'a'", ""), ("users", "n.name < 'a'", "may have a collation"),
            ("users", "n.rank > 'G'", "is an enum"), ("users", "n.other = 1", "")]):
        rest.query(f"q{n}", f"MATCH (n:{label}) WHERE {condition} RETURN n.id", ["shop"])
        warnings = warnings_of(rest, "continuousQueries", f"q{n}")
        check(words in warnings if words else not warnings, f"{label}, {condition}: '{warnings}'")


main(timers_wait_for_heartbeats, rare_heartbeats_are_named, misspelt_topics_are_named,
     repeated_events_of_postgres_are_skipped, repeated_events_of_mysql_are_skipped,
     new_events_are_not_skipped_in_silence, an_interrupted_repetition_keeps_its_warning,
     repeated_events_on_a_stream_are_skipped, an_added_topic_needs_a_snapshot, cascades_of_mysql_warn,
     texts_that_compare_otherwise_warn)
