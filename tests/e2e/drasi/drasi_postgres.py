"""Drasi's source PostgreSQL against the real server: what it reads, and what its status says."""
import json
import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from consumers import becomes, catalyst, published  # noqa: E402
from drasi import ordered  # noqa: E402
from e2e import ALL, check, main, processes, wait_for  # noqa: E402
from postgres_server import BIN, PASSWORD, VERSION, secret_store  # noqa: E402
from shop import Shop  # noqa: E402

# type, SQL, expression over the property X, result
TYPES = [
    ("bool", "true", "X", True), ("int2", "-7", "X", -7), ("int4", "NULL", "X", None),
    ("int8", "9223372036854775807", "X", 9223372036854775807), ("float4", "1.5", "X", 1.5),
    ("float8", "0.30000000000000004", "X", 0.30000000000000004), ("float8", "'NaN'", "X", "NaN"),
    ("numeric(18)", "123456789012345678", "X", 123456789012345678),
    ("numeric(6,2)", "12", "toString(X)", "12"), ("numeric", "-0.25", "X", -0.25),
    ("date", "'2024-02-29'", "X.day", 29), ("date", "'infinity'", "X", "infinity"),
    ("time", "'10:20:30.5'", "X = localtime('10:20:30.5')", True),
    ("timetz", "'10:20:30+05:30'", "X = time('10:20:30+05:30')", True),
    ("timestamp", "'2024-01-02 03:04:05'", "X = localdatetime('2024-01-02T03:04:05')", True),
    ("timestamptz", "'1970-01-01 01:00:01.5+01'", "X.epochMillis", 1500),
    ("interval", "'1 month -2 days 3 hours'", "X = duration({months: 1, days: -2, hours: 3})", True),
    ("json", """'{"a": [1, "b\\n"]}'""", "X", {"a": [1, "b\n"]}), ("jsonb", "'7'", "X", 7),
    ("int[]", "'[0:1][1:2]={{1,2},{3,NULL}}'", "X", [[1, 2], [3, None]]),
    ("text[]", """ARRAY['a,b', 'NULL', '', '"\\']""", "X", ["a,b", "NULL", "", '"\\']),
    ("bytea", "'\\x00ff10'", "X", "AP8Q"), ("text", "E'é\\t\\\\N\\n'", "X", "é\t\\N\n"),
    ("inet", "'10.0.0.1/8'", "X", "10.0.0.1/8"), ("mood[]", "'{glad}'", "X", ["glad"]),
    ("amount", "5", "X + 1", 6), ("amount[]", "'{5}'", "X", [5]),
]


def types_and_keys(running):
    shop = Shop(running, datestyle="German", timezone="Asia/Tokyo", bytea_output="escape",
                extra_float_digits=0)
    values = ", ".join(t[1] for t in TYPES)
    shop.sql(f'''CREATE TYPE mood AS ENUM ('glad'); CREATE DOMAIN amount AS numeric(5);
        CREATE TABLE t (id int PRIMARY KEY, {", ".join(f"c{i} {t[0]}" for i, t in enumerate(TYPES))},
                        twice int GENERATED ALWAYS AS (id * 2) STORED);
        INSERT INTO t VALUES (1, {values});
        CREATE SCHEMA "O'x"; CREATE TABLE "O'x"."a""; b" (x text, "y""" text, z int,
                                                         PRIMARY KEY ("y""", x) INCLUDE (z));
        ALTER TABLE "O'x"."a""; b" REPLICA IDENTITY FULL;
        INSERT INTO "O'x"."a""; b" VALUES ('c', 'a_b', 1), ('b_c', 'a', 2), ('old', 'k', 3);
        CREATE TABLE indexed (id int PRIMARY KEY, code text NOT NULL UNIQUE);
        ALTER TABLE indexed REPLICA IDENTITY USING INDEX indexed_code_key;
        CREATE TABLE parts (id int PRIMARY KEY) PARTITION BY RANGE (id);
        CREATE TABLE part PARTITION OF parts DEFAULT; INSERT INTO parts VALUES (1)''')
    shop.source("t", "public.t", "O'x.a\"; b", "public.indexed", "parts")
    columns = ", ".join(f"{t[2].replace('X', f't.c{i}')} AS c{i}" for i, t in enumerate(TYPES))
    shop.rest.query("types", f"MATCH (t:t) RETURN t.twice / t.id AS twice, {columns}", ["shop"])
    shop.rest.query("ids", "MATCH (e:`O'x.a\"; b`|indexed|parts) RETURN elementId(e) AS id", ["shop"])
    shop.sql(f'''INSERT INTO t VALUES (2, {values}); INSERT INTO parts VALUES (2);
        UPDATE "O'x"."a""; b" SET x = '\\' WHERE z = 3; UPDATE "O'x"."a""; b" SET z = 9;
        INSERT INTO indexed VALUES (1, 'a_1'), (2, 'b'); DELETE FROM indexed WHERE id = 2''')
    wanted = [("twice", 2 if VERSION >= 18 else None), *((f"c{i}", t[3]) for i, t in enumerate(TYPES))]
    becomes(lambda: [pair for row in shop.rest.rows("types") for pair in row.items()], wanted * 2,
            f"{len(TYPES)} values are right in the snapshot and in the stream")
    becomes(lambda: {row["id"] for row in shop.rest.rows("ids")},
            {"indexed:a_1", "parts:1", "parts:2",
             *("O'x.a\"; b:" + key for key in ("a\\_b_c", "a_b\\_c", "k_\\\\"))},
            "ids of composite keys, an identity index and partitions")
    check(shop.loads() == 1, "all that took one load")


def changes(running):
    broker, flag = catalyst(running)
    shop = Shop(running, [flag], wal_sender_timeout="6s")
    shop.sql("""CREATE TABLE t (id int PRIMARY KEY, n int, big text, more text);
        ALTER TABLE t ALTER big SET STORAGE EXTERNAL; CREATE TABLE other (id serial PRIMARY KEY);
        INSERT INTO t VALUES (1, 1, repeat('x', 9000))""")
    shop.source("t")
    shop.query("q", "MATCH (t:t) RETURN t.id, t.n, size(t.big) AS big",
               "SELECT id, n, length(big) AS big FROM t")
    watch = shop.rest.watch("q")
    shop.agrees("UPDATE t SET n = NULL", "a value stored apart stays when another one changes")
    shop.agrees("UPDATE t SET id = 2", "and when the key changes")
    shop.agrees("""BEGIN; INSERT INTO t VALUES (3, 3, repeat('y', 8000)), (4, 4, ''), (5, 5, '');
        UPDATE t SET id = 6 WHERE id = 3; DELETE FROM t WHERE id = 4; COMMIT""", "a transaction")
    watch.wait_rows(shop.rest.rows("q"))
    check(sorted(r["id"] for r in watch.events[-1]["addedResults"]) == [5, 6], "is one event")
    shop.query("more", "MATCH (t:t) RETURN t.id, t.more", "SELECT id, NULL AS more FROM t")
    shop.agrees("UPDATE t SET n = 7, more = repeat('z', 70000) WHERE id = 5",
                "a row stays although a value is too large")
    shop.agrees("UPDATE t SET n = 7, more = repeat('z', 60000) WHERE id = 2",
                "so does one that is too large only with what is stored")
    shop.agrees("INSERT INTO t VALUES (7, 7, 'b', repeat('z', 2000000))", "and one of 2 MB")
    shop.agrees("", "those values are null", "more")
    check("values of 'more' in 't'" in shop.warnings("more") and not shop.warnings("q"),
          "only the query that reads them warns")
    check(not published(broker, "drasi.dead"), "and no change is dead")
    shop.agrees("INSERT INTO t SELECT generate_series(10, 2500)", "a transaction of 3 commands")
    shop.agrees("BEGIN; INSERT INTO t VALUES (0); TRUNCATE t; INSERT INTO t VALUES (2400, 1); COMMIT",
                "TRUNCATE between two inserts")

    lsn = shop.sql("INSERT INTO other SELECT generate_series(1, 1500); SELECT pg_current_wal_lsn()")
    becomes(lambda: shop.sql(f"SELECT confirmed_flush_lsn >= '{lsn}' FROM pg_replication_slots"),
            "t", "a quiet table keeps no WAL")
    shop.source("t", "other")
    shop.query("other", "MATCH (o:other) RETURN count(o) AS n", "SELECT count(*) AS n FROM other")
    shop.agrees("DELETE FROM other WHERE id < 9", "a further table is copied", "other")
    shop.agrees("DELETE FROM other WHERE id < 99", "and followed", "other")
    check(shop.loads() == 1 and shop.left() == ["drasi_default_shop", "drasi_shop"],
          "without a new load, and its slot is gone")
    shop.agrees("ALTER TABLE t DROP n, ADD n int DEFAULT 42; INSERT INTO t VALUES (1)",
                "ALTER TABLE reaches the rows that it does not send")
    shop.source("t")
    becomes(lambda: shop.rest.rows("other"), [{"n": 0}], "a table that is taken out goes")

    watch.wait_rows(shop.rest.rows("q"))
    before, loads = len(watch.events), shop.loads()
    shop.rest.dctl("sources", "load", "shop")
    becomes(shop.loads, loads + 1, "dctl sources load")
    shop.agrees("DELETE FROM t WHERE id = 1", "goes on behind it")
    watch.wait_rows(shop.rest.rows("q"))
    check(len(watch.events) == before + 1, "and reports only what differs")
    if ALL:
        shop.agrees("DROP TABLE t; CREATE TABLE t (id int PRIMARY KEY, n int, big text, more text);"
                    "INSERT INTO t VALUES (8)", "a table that was made anew is noticed")
    check(shop.rest.node.stop() == 0, "Drasi stops while it follows")


def status_and_deletion(running):
    shop = Shop(running, wal_level="replica", max_replication_slots=1)
    pg, rest = shop.pg, shop.rest
    shop.sql("CREATE TABLE log (id int); CREATE TABLE t (id int PRIMARY KEY)")
    shop.sql(f"""CREATE ROLE app LOGIN PASSWORD $${PASSWORD}$$;
        CREATE TABLE orders (id int PRIMARY KEY, hidden text); GRANT ALL ON orders TO drasi;
        INSERT INTO orders VALUES (1, 'a'), (11, 'b');
        SELECT pg_create_physical_replication_slot('busy')""", "postgres")
    for store, words in [("none", "set secrets.none.url"), ("another", "authentication failed"),
                         ("files", "wal_level is 'replica', it must be 'logical'")]:
        shop.source("t", password={"kind": "Secret", "name": store, "key": "shop"})
        shop.says(words)
    pg.restart(wal_level="logical")
    for table, more, words in [
            ("t", {}, "no free replication slot"),
            ("t", {"user": "app"}, "role 'app' may not replicate"),
            ("nothing", {}, "table 'nothing' does not exist"),
            ("log", {}, "table 'log' has no primary key"),
            ("orders", {}, "only the owner of 'orders' can publish it"),
            ("orders", {"publication": "Their's"}, "publication 'Their's' does not exist")]:
        shop.source(table, **more)
        shop.says(words)
        shop.sql("UPDATE log SET id = 1")
    shop.sql("""SELECT pg_drop_replication_slot('busy');
        CREATE PUBLICATION "Their's" FOR TABLE t, orders (id) WHERE (id > 10)""", "postgres")
    shop.query("q", "MATCH (o:orders|t) RETURN o.id, o.hidden",
               "SELECT id, NULL AS hidden FROM orders WHERE id > 10")
    shop.agrees("INSERT INTO t VALUES (1); INSERT INTO orders VALUES (2, 'c'), (12, 'd')",
                "the owner's publication chooses rows and columns")

    def user():
        return shop.sql("SELECT active_pid FROM pg_replication_slots")
    rest.node.stop()
    wait_for("a free slot", lambda: not user())
    shop.sql("INSERT INTO orders VALUES (13);"
             "SELECT pg_replication_slot_advance('drasi_default_shop', pg_current_wal_lsn())")
    other = processes.Server(
        [f"{BIN}/pg_recvlogical", "-U", "drasi", "-d", "shop", "-S", "drasi_default_shop", "--start",
         "-o", "proto_version=1", "-o", "publication_names=drasi_shop", "-f", "-"],
        env=pg.environment(), log=f"{pg.directory}/other")
    pid = wait_for("another reader", user)
    rest.node.start()
    shop.says(f"the slot is used by process {pid}")
    other.stop()
    shop.says("the slot was lost")
    shop.agrees("", "what another reader took from the slot is not lost")
    shown = rest.node.tail(10000) + json.dumps(rest.must("GET", "/v1/sources"))
    check(PASSWORD[:6] not in shown, "the password is in no log and no answer")

    rest.must("DELETE", "/v1/continuousQueries/q")
    pg.stop()
    deleting = processes.Server([f"{processes.BIN}/dctl", "sources", "delete", "shop", "--endpoint",
                                 rest.node.address], log=f"{pg.directory}/deleting")
    shop.says("the deletion waits")
    deleting.stop()
    pg.start()
    becomes(lambda: rest.must("GET", "/v1/sources"), [], "it ends when the database is back")
    check(shop.left() == ["Their's"], "slot and publication are gone, the owner's stays")
    shop.source("t")
    rest.wait("sources", "shop")
    pg.stop()
    done = rest.dctl("sources", "delete", "shop", "--force")
    pg.start()
    shop.sql("SELECT" + (done.out + done.err).partition("SELECT")[2].splitlines()[0])
    check(shop.left() == ["Their's"], "--force prints the statements that do the same")
    shop.source("t", port=processes.free_port())
    shop.says("Connection refused")
    rest.must("DELETE", "/v1/sources/shop")
    becomes(lambda: rest.must("GET", "/v1/sources"), [], "one that never connected just goes")


def changes_that_hide(running):
    shop = Shop(running)
    shop.sql("""CREATE TYPE mood AS ENUM ('glad');
        CREATE TABLE t (id int PRIMARY KEY, n int, m mood, big text, more text);
        ALTER TABLE t ALTER big SET STORAGE EXTERNAL, ALTER more SET STORAGE EXTERNAL;
        INSERT INTO t VALUES (1, 1, 'glad', repeat('x', 9000), 'old')""")
    shop.source("t")
    shop.query("q", "MATCH (t:t) RETURN t.n, t.m", "SELECT n, m FROM t")
    shop.query("time", "MATCH (t:t) RETURN drasi.changeDateTime(t) AS time", None)
    shop.query("old", "MATCH (t:t {more: 'old'}) RETURN t.id", "SELECT id FROM t WHERE more = 'old'")
    before = shop.rest.rows("time")
    shop.sql("UPDATE t SET big = big || ''")
    becomes(lambda: shop.rest.rows("time") != before, True, "the same values have a new time")
    look_now = "; SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots"
    for statements in ["ALTER TABLE t ALTER n TYPE int USING n * 100",
                       "ALTER TYPE mood RENAME VALUE 'glad' TO 'happy'",
                       "ALTER PUBLICATION drasi_shop SET (publish = 'insert'); UPDATE t SET n = 7;"
                       "ALTER PUBLICATION drasi_shop SET (publish = 'insert,update,delete,truncate')"]:
        becomes(lambda: shop.rest.status("sources", "shop")["state"], "Running", "it runs")
        shop.agrees(statements + look_now, statements[:52])
    shop.agrees("BEGIN; UPDATE t SET more = repeat('z', 60000); UPDATE t SET n = 8; COMMIT",
                "a value that got too large does not stay as it was", "old")
    shop.agrees("UPDATE t SET more = 'old'", "and comes back when it fits", "old")
    shop.rest.refuses(409, "delete it first", "PUT", "/v1/sources/shop", {"kind": "Push"})


def odd_databases(running):
    broker, flag = catalyst(running)
    shop = Shop(running, [flag, secret_store(running, "names", "not for,logs"),
                          "--drasi.plain-passwords=true"])
    shop.sql("""CREATE TABLE parts (id int PRIMARY KEY) PARTITION BY RANGE (id);
        CREATE TABLE part PARTITION OF parts DEFAULT; ALTER TABLE part REPLICA IDENTITY NOTHING""")
    shop.source("parts")
    shop.says("partition 'part' cannot be followed")
    shop.sql("UPDATE parts SET id = 1")
    shop.source("parts", user={"kind": "Secret", "name": "names", "key": "shop"})
    shop.says('user "*** ***,****"')
    shop.sql("CREATE DATABASE raw OWNER drasi ENCODING SQL_ASCII TEMPLATE template0", "postgres")
    shop.sql("CREATE TABLE t (id text PRIMARY KEY, v text)", database="raw")
    made = shop.rest.source("raw", "PostgreSQL",
                            **shop.pg.properties(tables=["t"], database="raw", password=PASSWORD))
    shop.rest.refuses(400, "give it again", "PUT", "/v1/sources/raw", made["spec"])
    shop.rest.query("q", "MATCH (t:t) RETURN t.v", ["raw"])
    shop.sql("INSERT INTO t VALUES (1, E'\\xe9'), (E'x\\xe9', 'a'), (2, 'é')", database="raw")
    becomes(lambda: shop.rest.rows("q"), ordered([{"v": None}, {"v": "é"}]),
            "a value that is no UTF-8 is left out, and with such a key its row")
    check("left out values of 'v' in 't'" in shop.warnings("q"), "the query warns of the value")
    dead = wait_for("a dead change", lambda: published(broker, "drasi.dead"))
    check(len(dead) == 1 and "t:x" in dead[0].attributes["deadreason"].ce_string, "the row is in drasi.dead")
    check("left out elements of 't'" in shop.warnings("q"), "and its query warns")
    shown = shop.rest.node.tail(10000) + json.dumps(made) + shop.rest.dctl("sources", "get", "raw").out
    check(PASSWORD[:6] not in shown and "as plain text" in shown, "a plain password stays hidden")


if __name__ == "__main__":
    main(types_and_keys, changes, status_and_deletion, changes_that_hide, odd_databases)
