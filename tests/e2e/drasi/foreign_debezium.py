#!/usr/bin/python3
"""Drasi follows a real Debezium, with the connectors that the reference prints. After each step a query
must equal SELECT. Java's start is expensive, so all steps share one Kafka and one Connect."""
import json
import os

import lib  # noqa: F401

os.environ["MYSQLBIN"] = os.path.join(os.environ["DRAFT_FOREIGN"], "bin")
import debezium_topics as topics  # noqa: E402
import drasi  # noqa: E402
import mysql_server  # noqa: E402
import postgres_server  # noqa: E402
from brokers import installed  # noqa: E402
from consumers import becomes, says  # noqa: E402
from e2e import ALL, Running, check, heavy, main, note, wait_for  # noqa: E402
from kafka_connect import Connect, printed_connector  # noqa: E402
from kafka_server import PATIENCE, Kafka  # noqa: E402

NEW = "MATCH (o:orders) WHERE o.v = -1 RETURN o.id AS id"
UNPAID = "MATCH (o:orders) WHERE drasi.trueFor(o.v = -1, duration('PT2S')) RETURN o.id AS id"
# The column's type, a literal, and the value as a query shows it.
TYPES = [
    ("int DEFAULT 7", "NULL", None), ("bigint", "9223372036854775807", 2**63 - 1), ("real", "1.5", 1.5),
    ("decimal(10, 2)", "-256.25", -256.25), ("decimal(40, 0)", str(10**30 + 1), 10**30 + 1),
    ("varchar(9)", "'größe'", "größe"), ("date", "'1969-12-31'", "1969-12-31"),
    ("date", "'9999-12-31'", "9999-12-31"), ("json", """'{"a": [1]}'""", {"a": [1]}),
    ("bit(10)", "B'1000000001'", 513), ("bit(1)", "B'1'", True)]
INFINITIES = [(kind, f"'{end}'", end) for kind in ("date", "timestamp(3)", "timestamp", "timestamptz")
              for end in ("infinity", "-infinity")]
POSTGRES_TYPES = INFINITIES + [
    ("char(9)", "' a b'", " a b"), ("char(3)[]", "'{a,NULL}'", ["a", None]), ("varchar(3)", "'a '", "a "),
    ("citext", "'Aa'", "Aa"), ("boolean", "true", True), ("numeric", "0.005", 0.005), ("money", "12.5", 12.5),
    ("float8", "'NaN'", "NaN"), ("bytea", "'\\x0102'", "AQI="), ("jsonb", "'[1]'", [1]),
    ("time(3)", "'01:02:03.5'", "01:02:03.5"), ("time", "'01:02:03.000004'", "01:02:03.000004"),
    ("timetz", "'12:15:30+02'", "10:15:30Z"),
    ("timestamp(3)", "'1969-12-31 23:59:59.5'", "1969-12-31T23:59:59.5"),
    ("timestamp", "'9999-12-31 15:13:16.945104'", "9999-12-31T15:13:16.945104"),
    ("timestamptz", "'2018-06-20 15:13:16+02'", "2018-06-20T13:13:16Z"),
    ("interval", "'1 year 2 months 3 days 04:05:06.78'", "P1Y2M3DT4H5M6.78S"),
    ("interval", "'-1 day -02:03:04.56'", "P-1DT-2H-3M-4.56S"),
    ("date[]", "'{1970-01-01,NULL}'", ["1970-01-01", None]), ("text[]", "'{a,b}'", ["a", "b"]),
    ("uuid", "'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"),
    ("bit(64)", f"B'1{'0' * 63}'", 2**63)]
MYSQL_TYPES = [
    ("bigint unsigned", str(2**64 - 1), 2**64 - 1), ("int unsigned", str(2**32 - 1), 2**32 - 1),
    ("boolean", "true", 1), ("year", "2026", 2026), ("varbinary(2)", "x'0102'", "AQI="),
    ("time(6)", "'-838:00:00.5'", "PT-838H-0.5S"), ("time", "'01:02:03'", "PT1H2M3S"),
    ("datetime(3)", "'1969-12-31 23:59:59.5'", "1969-12-31T23:59:59.5"),
    ("datetime(6)", "'9999-12-31 15:13:16.945104'", "9999-12-31T15:13:16.945104"),
    ("timestamp", "'2018-06-20 15:13:16+02:00'", "2018-06-20T13:13:16Z"),
    ("enum('a', 'b')", "'b'", "b"), ("set('a', 'b')", "'a,b'", ["a", "b"]),
    ("bit(64)", f"B'1{'0' * 63}'", 2**63)]


class Followed:
    """A database with its connector, and the source and query that have its name."""

    def __init__(self, name, db, rest, kafka, types, **settings):
        self.name, self.db, self.rest, self.kafka, self.types = name, db, rest, kafka, TYPES + types
        self.connector = printed_connector(f"shop-{name}") | {
            "database.hostname": "127.0.0.1", "database.port": db.port, "database.user": "drasi", **settings}
        self.topics = [f"{self.connector['topic.prefix']}.{table}"
                       for table in self.connector["table.include.list"].split(",")]
        columns = ", ".join(f"c{n} {column[0]}" for n, column in enumerate(self.types))
        db.sql(f"""CREATE TABLE orders (id int PRIMARY KEY, v int, note text);
            CREATE TABLE customers (id int PRIMARY KEY, {columns}); {self.customer(1)}; {fill(1, 100)}""")

    def customer(self, key):
        return f"INSERT INTO customers VALUES ({key}, {', '.join(column[1] for column in self.types)})"

    def follow(self, name, *more, **properties):
        names = [*self.topics, *more]
        wait_for("the topics", lambda: set(names) <= set(self.kafka.topics()), PATIENCE, 0.2)
        self.rest.source(name, "Debezium", brokers=[self.kafka.url], topics=names, **properties)
        self.rest.query(name, "MATCH (o:orders) RETURN o.id AS id, o.v AS v, size(o.note) AS size", [name])

    def agrees(self, statements, text, name=None):
        self.db.sql(statements)
        wanted = drasi.ordered(self.db.rows("SELECT id, v, length(note) AS size FROM orders"))
        becomes(lambda: self.rest.rows(name or self.name), wanted, f"{self.name}: {text}", PATIENCE)

    def is_silent(self, name=None):
        becomes(lambda: self.rest.status("sources", name or self.name)["warnings"], [], "without a warning")

    def snapshot_again(self, connect, statements, **settings):
        """The connector misses the statements. Under a new name it has no offsets."""
        connect.delete(self.connector)
        self.db.sql(statements)
        name = self.connector["name"] + "x"
        self.connector |= {"name": name, "slot.name": name.replace("-", "_"), **settings}
        self.topics = [f"{self.connector['topic.prefix']}.{t.split('.', 1)[1]}" for t in self.topics]
        connect.add(self.connector)


def fill(first, last):
    return f"INSERT INTO orders VALUES {', '.join(f'({n}, {n}, NULL)' for n in range(first, last + 1))}"


def a_snapshot_and_changes(shop):
    shop.follow(shop.name, snapshots="whole")
    shop.agrees("", "the snapshot")
    shop.agrees("UPDATE orders SET v = NULL WHERE id < 9; DELETE FROM orders WHERE id > 90", "changes")
    shop.agrees("UPDATE orders SET id = 500 WHERE id = 10", "a changed key")
    shop.agrees(f"UPDATE orders SET note = '{os.urandom(9000).hex()}' WHERE id = 11", "a large value")
    shop.agrees("UPDATE orders SET v = 0 WHERE id = 11", "which stays when another column changes")
    shop.agrees(f"TRUNCATE orders; {fill(201, 300)}", "TRUNCATE")
    shop.agrees("ALTER TABLE orders ADD more int; UPDATE orders SET v = 1 WHERE id = 201;"
                "ALTER TABLE orders DROP more; UPDATE orders SET v = 2 WHERE id = 202", "ALTER TABLE")
    shop.is_silent()


def each_type_has_its_value(shop):
    name, columns = f"{shop.name}-types", ", ".join(f"c.c{n}" for n in range(len(shop.types)))
    shop.rest.query(name, f"MATCH (c:customers) RETURN c.id AS id, [{columns}] AS v", [shop.name])
    shop.db.sql(shop.customer(2))
    wait_for("both rows", lambda: len(shop.rest.rows(name)) == 2, PATIENCE)
    wrong = [(row["id"], column, got) for row in shop.rest.rows(name)
             for column, got in zip(shop.types, row["v"]) if got != column[2]]
    check(not wrong, f"{shop.name}: all types, from the snapshot and from the log: {wrong}")
    shop.is_silent()


def texts_that_ignore_case_warn(shop):
    kind = "citext" if shop.name == "postgres" else "varchar(9)"
    column = next(n for n, column in enumerate(shop.types) if column[0] == kind)
    shop.rest.query(f"{shop.name}-case", f"MATCH (c:customers) WHERE c.c{column} = 'aa' RETURN c.id",
                    [shop.name])
    says(shop.rest, "continuousQueries", f"{shop.name}-case", "ignores case")


def cascades_warn(shop):
    shop.follow("cascades", shop.connector["topic.prefix"])
    shop.is_silent("cascades")
    shop.db.sql("ALTER TABLE orders ADD buyer int, ADD CONSTRAINT buyer FOREIGN KEY (buyer) "
                "REFERENCES customers (id) ON DELETE CASCADE")
    says(shop.rest, "continuousQueries", "cascades", "may miss cascades in 'orders'")
    shop.db.sql("ALTER TABLE orders DROP FOREIGN KEY buyer; ALTER TABLE orders DROP buyer")


def paused_connectors_raise_no_alarm(rest, connect, shops):
    """The queries with timers are made during the pause, so that none is due before it."""
    for shop in shops:
        heartbeats = f"__debezium-heartbeat.{shop.connector['topic.prefix']}"
        rest.source(shop.name, "Debezium", brokers=[shop.kafka.url], topics=[*shop.topics, heartbeats])
        rest.query(shop.name, NEW, [shop.name])
        shop.db.sql("INSERT INTO orders VALUES (701, -1, NULL), (702, -1, NULL)")
        becomes(lambda s=shop: len(rest.rows(s.name)), 2, "the orders come", PATIENCE)
        check(shop.kafka.config(heartbeats)["retention.ms"] != "-1", "heartbeats expire")
        connect.change_state(shop.connector, "pause", "PAUSED")
    for shop in shops:
        rest.query(f"{shop.name}-unpaid", UNPAID, [shop.name], wait=False)
    for shop in shops:
        says(rest, "sources", shop.name, "gets no heartbeats")
        rest.wait("continuousQueries", f"{shop.name}-unpaid")
        check(rest.rows(f"{shop.name}-unpaid") == [], f"{shop.name}: a paused connector raises no alarm")
    for shop in shops:
        connect.change_state(shop.connector, "resume", "RUNNING")
    for shop in shops:
        becomes(lambda s=shop: len(rest.rows(f"{s.name}-unpaid")), 2, f"{shop.name}: the alarms come when "
                "the connector is back, although the database is idle", PATIENCE)
    rest.node.stop()


def repeated_events_are_skipped(connect, shop):
    """The connector gets an older offset, as after a kill. PostgreSQL forgets its log behind a slot, so
    the connector gets a copy of that too."""
    name, path = f"{shop.name}-new", f"/connectors/{shop.connector['name']}"
    shop.rest.query(name, NEW, [shop.name])
    shop.agrees("DELETE FROM orders WHERE id > 700", "no order is new")
    connect.change_state(shop.connector, "stop", "STOPPED")
    offsets = json.loads(connect.call("GET", f"{path}/offsets")[1])
    if shop.name == "postgres":
        shop.db.sql("SELECT pg_copy_logical_replication_slot('debezium', 'older')")
    connect.change_state(shop.connector, "resume", "RUNNING")
    if shop.name == "postgres":  # this transaction begins first, and commits last
        slow = postgres_server.Session(shop.db, "BEGIN; INSERT INTO orders VALUES (711, -1, NULL)")
    shop.db.sql("INSERT INTO orders VALUES (712, -1, NULL)")
    if shop.name == "postgres":
        slow.process.communicate("COMMIT;", timeout=60)
    else:
        shop.db.sql("INSERT INTO orders VALUES (711, -1, NULL)")
    shop.agrees("", "new orders")
    shop.agrees("UPDATE orders SET v = 0 WHERE id > 700", "which are paid")
    connect.change_state(shop.connector, "stop", "STOPPED")
    sent = shop.kafka.end_offset(shop.topics[0])
    if shop.name == "postgres":
        shop.connector["slot.name"] = "older"
        connect.must("PUT", f"{path}/config", shop.connector)
    connect.must("PATCH", f"{path}/offsets", offsets)
    connect.change_state(shop.connector, "resume", "RUNNING")
    shop.agrees("INSERT INTO orders VALUES (713, -1, NULL)", "the connector goes on")
    check(shop.kafka.end_offset(shop.topics[0]) >= sent + 5, "it has repeated its events")
    check(drasi.ever_added(shop.rest, name) == [711, 712, 713], f"{shop.name}: no order was new twice")
    check("repeated" not in str(shop.rest.status("sources", shop.name)["warnings"]), "none was in doubt")
    shop.agrees("DELETE FROM orders WHERE id > 700", "the orders go")


def a_partitioned_table_is_followed(connect, shop):
    """It has a connector and a publication of its own."""
    shop.db.sql("""CREATE TABLE paid (id int, year int, PRIMARY KEY (id, year)) PARTITION BY LIST (year);
        CREATE TABLE paid_1 PARTITION OF paid FOR VALUES IN (1);
        CREATE TABLE paid_2 PARTITION OF paid FOR VALUES IN (2);
        INSERT INTO paid VALUES (1, 1), (2, 2), (3, 1)""")
    connector = shop.connector | {"name": "paid", "slot.name": "paid", "publication.name": "paid",
                                  "topic.prefix": "parts", "table.include.list": "public.paid"}
    connect.add(connector)
    wait_for("the topic", lambda: "parts.public.paid" in shop.kafka.topics(), PATIENCE, 0.2)
    shop.rest.source("paid", "Debezium", brokers=[shop.kafka.url], topics=["parts.public.paid"])
    shop.rest.query("paid", "MATCH (p:paid) RETURN p.id AS id, p.year AS year", ["paid"])
    for statements in ("", "INSERT INTO paid VALUES (4, 2); DELETE FROM paid WHERE id = 2",
                       "UPDATE paid SET year = 2 WHERE id = 1"):
        shop.db.sql(statements)
        becomes(lambda: shop.rest.rows("paid"), drasi.ordered(shop.db.rows("SELECT id, year FROM paid")),
                f"a partitioned table: {statements or 'the snapshot'}", PATIENCE)
    shop.is_silent("paid")
    connect.delete(connector)


def a_killed_connect_goes_on(connect, shops):
    for shop in shops:
        shop.agrees("UPDATE orders SET v = v + 1", "before Connect is killed")
    connect.kill()
    for shop in shops:
        shop.db.sql("DELETE FROM orders WHERE id = 203; UPDATE orders SET v = v + 1")
    connect.start(*(shop.connector for shop in shops))
    for shop in shops:
        shop.agrees("", "and after its start")
        shop.is_silent()


def a_second_snapshot_replaces_the_rows(connect, shop):
    shop.agrees(fill(1001, 3000), "more rows")
    shop.snapshot_again(connect, "DELETE FROM orders WHERE id % 7 = 0; UPDATE orders SET v = 5",
                        **{"snapshot.max.threads": 4})
    shop.agrees("", "a second snapshot, with four threads")
    shop.agrees("DELETE FROM orders WHERE id > 1000", "and changes after it")
    shop.is_silent()


def a_snapshot_that_breaks_off_removes_nothing(connect, shop):
    """A function in the snapshot's query stops it at one row, until the connector is gone."""
    shop.db.sql("CREATE FUNCTION gate(id int) RETURNS bool LANGUAGE sql AS "
                "'SELECT id <> 250 OR pg_sleep(600) IS NOT NULL'")
    select = {"snapshot.select.statement.overrides": "public.orders", "snapshot.fetch.size": 10,
              "snapshot.select.statement.overrides.public.orders":
              "SELECT * FROM (SELECT * FROM orders ORDER BY id OFFSET 0) o WHERE gate(id)"}
    usual = dict(shop.connector)
    shop.snapshot_again(connect, "", **select, **{"snapshot.max.threads": 1})
    says(shop.rest, "sources", shop.name, "the snapshot of 'orders' has not ended")
    shop.agrees("", "a snapshot that stands still removes no row")
    shop.db.sql("SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'PgSleep'")
    shop.connector = usual | {"name": shop.connector["name"]}
    shop.snapshot_again(connect, "DELETE FROM orders WHERE id = 251")
    shop.agrees("", "the next one replaces the rows")
    shop.db.sql("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots "  # there are only ten
                f"WHERE NOT active AND slot_name <> '{shop.connector['slot.name']}'")
    shop.is_silent()


def an_added_table_lacks_its_rows(connect, shop):
    shop.db.sql("CREATE TABLE added (id int PRIMARY KEY, v int); INSERT INTO added VALUES (1, 0), (2, 0)")
    connect.delete(shop.connector)
    shop.connector["table.include.list"] += ",public.added"
    connect.add(shop.connector)

    def has_topic():
        shop.db.sql("UPDATE added SET v = v + 1 WHERE id = 1")
        return "erp.public.added" in shop.kafka.topics()
    wait_for("a change of the added table", has_topic, PATIENCE, 0.3)
    shop.rest.source("added", "Debezium", brokers=[shop.kafka.url], topics=["erp.public.added"],
                     snapshots="whole")
    shop.rest.query("added", "MATCH (a:added) RETURN a.id AS id", ["added"])
    says(shop.rest, "sources", "added", "table 'added' has had no snapshot")


def a_snapshot_brings_what_was_not_sent(connect, shop):
    shop.agrees(f"UPDATE orders SET note = '{os.urandom(9000).hex()}' WHERE id = 204", "a large value")
    an_added_table_lacks_its_rows(connect, shop)
    shop.db.sql("UPDATE orders SET id = 600 WHERE id = 204")
    says(shop.rest, "sources", shop.name, "REPLICA IDENTITY FULL")
    says(shop.rest, "continuousQueries", shop.name, "may have left out values of 'note'")
    shop.db.sql("ALTER TABLE orders ADD rank int DEFAULT 3; UPDATE orders SET v = 7 WHERE id = 201")
    says(shop.rest, "sources", shop.name, "has the new column 'rank'")
    shop.snapshot_again(connect, "ALTER TABLE orders REPLICA IDENTITY FULL")
    shop.agrees("", "a snapshot brings the value")
    shop.agrees("UPDATE orders SET id = 601 WHERE id = 600", "which now stays when the key changes")
    shop.is_silent()
    check(shop.rest.status("continuousQueries", shop.name)["warnings"] == [], "the query's warning has ended")
    becomes(lambda: len(shop.rest.rows("added")), 2, "the added table has its rows", PATIENCE)
    shop.is_silent("added")
    shop.db.sql("ALTER TABLE orders REPLICA IDENTITY DEFAULT")


def a_load_after_expiry_says_so(connect, shop):
    name, topic = f"{shop.name}-late", shop.topics[0]
    check(shop.kafka.config(topic)["retention.ms"] == "-1", "the printed connector's topics never expire")
    shop.kafka.drop_before(topic, -1)
    shop.agrees("UPDATE orders SET v = 6 WHERE id = 201", "a source keeps the rows of expired messages")
    shop.follow(name, snapshots="whole")
    check(len(shop.rest.rows(name)) == 1, "a new source gets one row")
    says(shop.rest, "sources", name, f"topic '{topic}' dropped")
    shop.snapshot_again(connect, "")
    shop.agrees("", "a snapshot brings the others", name)
    shop.is_silent(name)


def infinity_is_read_in_other_modes(connect, shop):
    columns = ", ".join(f"c.c{shop.types.index(column)}" for column in INFINITIES)
    for mode in ("connect", "isostring", "microseconds", "nanoseconds", "structured"):
        shop.snapshot_again(connect, "", **{"topic.prefix": mode, "time.precision.mode": mode,
                                            "key.converter": shop.connector["value.converter"]})
        shop.follow(mode)
        shop.rest.query(f"{mode}-types", f"MATCH (c:customers {{id: 2}}) RETURN [{columns}] AS v", [mode])
        becomes(lambda: shop.rest.rows(f"{mode}-types"), [{"v": [column[2] for column in INFINITIES]}],
                f"infinity in the mode {mode}")


def text_keys_need_keys(connect, shop):
    shop.snapshot_again(connect, "", **{"topic.prefix": "text",
                                        "key.converter": "org.apache.kafka.connect.storage.StringConverter"})
    shop.follow("text", keys={"*": ["id"]})
    shop.agrees("", "keys that are no JSON", "text")
    shop.agrees("DELETE FROM orders WHERE id = 201; UPDATE orders SET id = 1 WHERE id = 202",
                "with tombstones", "text")
    shop.is_silent("text")


def postgres_and_mysql_are_followed(running, kafka):
    connect, rest = running.add(Connect(kafka)), drasi.single(running)
    postgres, mysql = running.add(postgres_server.Postgres()), mysql_server.Mysql(running)
    postgres.sql("CREATE EXTENSION citext")
    mysql.sql("GRANT RELOAD, SHOW DATABASES, LOCK TABLES ON *.* TO drasi")
    shops = [Followed("postgres", postgres, rest, kafka, POSTGRES_TYPES,
                      **{"database.password": postgres_server.PASSWORD}),
             Followed("mysql", mysql, rest, kafka, MYSQL_TYPES,
                      **{"database.password": mysql_server.PASSWORD, "topic.prefix": "my",
                         "schema.history.internal.kafka.bootstrap.servers": kafka.url})]
    connect.start(*(shop.connector for shop in shops))
    for shop in shops:
        a_snapshot_and_changes(shop)
        each_type_has_its_value(shop)
        texts_that_ignore_case_warn(shop)
    cascades_warn(shops[1])
    paused_connectors_raise_no_alarm(drasi.single(running, ["--drasi.sources.timeout=2s"]), connect, shops)
    for shop in shops:
        repeated_events_are_skipped(connect, shop)
    a_partitioned_table_is_followed(connect, shops[0])
    if ALL:  # it starts Java once more
        a_killed_connect_goes_on(connect, shops)
    for shop in shops:
        a_second_snapshot_replaces_the_rows(connect, shop)
        a_load_after_expiry_says_so(connect, shop)
    if ALL:  # it waits for drasi.sources.timeout
        a_snapshot_that_breaks_off_removes_nothing(connect, shops[0])
    a_snapshot_brings_what_was_not_sent(connect, shops[0])
    text_keys_need_keys(connect, shops[0])
    if ALL:
        infinity_is_read_in_other_modes(connect, shops[0])


@heavy("Java")
def real_debezium(running):
    installed("debezium", "mvn and java")
    kafka = running.add(Kafka(1, {"broker.session.timeout.ms": 600000})).start()  # one step freezes it
    for step in (postgres_and_mysql_are_followed, topics.tables_in_topics_of_kafka,
                 topics.timers_wait_for_all_partitions, *[topics.ten_times_the_messages] * ALL,
                 topics.partitions_of_kafka):
        note(step.__name__.replace("_", " "))
        own = Running()
        try:
            step(own, kafka)
        except Exception:
            own.show()
            raise
        finally:
            own.end()


main(real_debezium)
