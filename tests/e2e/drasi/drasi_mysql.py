#!/usr/bin/python3
"""The source MySQL, against MariaDB."""
import signal
import subprocess

import lib  # noqa: F401
import drasi
from certificates import Authority
from consumers import becomes, says
from e2e import ALL, check, main, run, wait_for
from mysql_server import BIN, PASSWORD, Mysql, Shop, secret_store

ANY_JSON = """'{"a": [1, -70000, 5000000000, 0.1, true, null, {}], "é": "x", "": 18446744073709551615}'"""
# The type, a value in SQL, and that value as a query shows it.
TYPES = [
    ("tinyint", "-128", -128), ("tinyint unsigned", "255", 255), ("smallint", "-2", -2),
    ("mediumint", "-8388608", -8388608), ("int unsigned", "4294967295", 2**32 - 1),
    ("int(5) zerofill", "12", 12), ("bigint", "-9223372036854775808", -2**63),
    ("bigint unsigned", "18446744073709551615", 2**64 - 1), ("boolean", "true", 1), ("int", "NULL", None),
    ("year", "2155", 2155), ("year", "0", 0), ("bit(1)", "1", 1), ("bit(10)", "513", 513),
    ("bit(64)", "x'ffffffffffffffff'", 2**64 - 1),
    ("float", "0.1", 0.1), ("float", "1234567.9", 1234567.9), ("double", "-1.7976931348623157e308",
                                                               -1.7976931348623157e308),
    ("double(8, 2)", "1.25", 1.25), ("decimal(10, 2)", "-0.05", -0.05), ("decimal(4, 4)", "0.1234", 0.1234),
    ("decimal(65, 0)", "-1" + "0" * 60 + "7", -10**61 - 7), ("decimal(30, 12) zerofill", "1000.5", 1000.5),
    ("date", "'1000-01-31'", "1000-01-31"), ("date", "'0000-00-00'", None),
    ("datetime", "'9999-12-31 23:59:59'", "9999-12-31T23:59:59"),
    ("datetime(3)", "'2026-01-31 10:00:00.125'", "2026-01-31T10:00:00.125"),
    ("timestamp(6) NULL", "'2026-01-31 10:00:00.000001'", "2026-01-31T08:00:00.000001Z"),
    ("timestamp NULL", "0", None), ("time", "'838:59:59'", "PT838H59M59S"),
    ("time(1)", "'-00:00:01.5'", "PT-1.5S"), ("time(4)", "'-01:02:03.0004'", "PT-1H-2M-3.0004S"),
    ("time(6)", "'-00:00:00.000001'", "PT-0.000001S"),
    ("char(5)", "'a '", "a"), ("char(200)", "'é😀'", "é😀"), ("varchar(10)", "'a '", "a "),
    ("varchar(300)", "''", ""), ("tinytext", "'\\t'", "\t"), ("longtext", "'{'", "{"),
    ("varchar(9) CHARACTER SET latin1", "x'80e981'", "€é\x81"), ("text CHARACTER SET utf16", "'😀'", "😀"),
    ("char(4) CHARACTER SET utf32", "'a'", "a"), ("text CHARACTER SET cp1251", "'да'", "да"),
    ("text CHARACTER SET sjis", "'日本〜ｱ'", "日本〜ｱ"), ("text CHARACTER SET ujis", "'丂a'", "丂a"),
    ("text CHARACTER SET swe7", "'åa'", "åa"), ("text CHARACTER SET utf16le", "'é😀'", "é😀"),
    ("enum('👍', '?', '👎') COLLATE utf8mb4_bin", "3", "👎"),
    ("set('👍', 'a?', '👎') COLLATE utf8mb4_bin", "6", ["a?", "👎"]),
    ("binary(3)", "x'ff'", "/wAA"), ("varbinary(3)", "x'ff00'", "/wA="), ("mediumblob", "x'00'", "AA=="),
    ("enum('a', 'b''s, \\\\ é')", "2", "b's, \\ é"), ("set('a', 'b', 'c')", "'c,a'", ["a", "c"]),
    (f"set({', '.join(repr(f'm{i}') for i in range(64))})", "'m0,m63'", ["m0", "m63"]),
    ("json", ANY_JSON, {"a": [1, -70000, 5000000000, 0.1, True, None, {}], "é": "x", "": 2**64 - 1}),
    ("point", "POINT(1, 2)", "AAAAAAEBAAAAAAAAAAAA8D8AAAAAAAAAQA=="),
    ("int AS (id * 2) VIRTUAL", "DEFAULT", None),
    *([("json", "JSON_ARRAY(1.50, CAST('2026-01-31 10:00:00' AS DATETIME), CAST('-01:00:00' AS TIME), x'ff')",
        [1.5, "2026-01-31 10:00:00.000000", "-01:00:00.000000", "base64:type15:/w=="]),
       ("text CHARACTER SET gb18030", "'中Ā😀'", "中Ā😀"),
       ("vector(1)", "STRING_TO_VECTOR('[1]')", "AACAPw==")] if BIN else
      [("uuid", f"'{u}'", u) for u in ("123e4567-e89b-12d3-a456-426655440000",
                                       "0189f7c2-1111-7abc-9def-0123456789ab")] +
      [("inet6", "'2001:db8::'", "2001:db8::"), ("inet4", "'10.0.0.0'", "10.0.0.0")])]
T = "MATCH (t:t) RETURN t.id AS id, t.v AS v", "SELECT id, v FROM t"


def all_types_come_alike_by_load_and_by_log(shop):
    def insert(key):
        return (f"SET sql_mode = '', time_zone = '+02:00'; INSERT INTO types VALUES ({key},"
                f"{', '.join(t[1] for t in TYPES)})")

    def row(key):
        found = [r["v"] for r in shop.rest.rows("types") if r["id"] == key]
        return [(t[0], v) for t, v in zip(TYPES, found[0])] if found else []
    columns = ", ".join(f"c{i} {t[0]}" for i, t in enumerate(TYPES))
    shop.sql(f"CREATE TABLE types (id int PRIMARY KEY, {columns}); {insert(1)}")
    shop.sql("CREATE TABLE größe (id int PRIMARY KEY)")
    shop.source("types", "shop.t", "größe")
    values = ", ".join(f"t.c{i}" for i in range(len(TYPES)))
    shop.rest.query("types", f"MATCH (t:types) RETURN t.id AS id, [{values}] AS v", ["shop"])
    wanted = [(t[0], t[2]) for t in TYPES]
    becomes(lambda: row(1), wanted, "all types by a load", 30)
    shop.sql(insert(2))
    becomes(lambda: row(2), wanted, "and by the log", 30)
    shop.sql("UPDATE types SET id = 3 WHERE id = 2; DELETE FROM types WHERE id = 1")
    becomes(lambda: [row(key) for key in (1, 2, 3)], [[], [], wanted], "a changed key and a deletion")
    check(shop.logged("copying a table") == 0, "no table was copied again for that")
    shop.sql("SET sql_mode = ''; UPDATE types SET c23 = '2026-00-10'")
    shop.says("values of 'c23' in 'types' that cannot be read are left out, first in 'types:3'")
    becomes(lambda: row(3), [*wanted[:23], ("date", None), *wanted[24:]], "the rest of that row stays")
    says(shop.rest, "continuousQueries", "types", "has left out values of 'c23'")
    shop.sql("UPDATE types SET c23 = NULL, c38 = REPEAT('x', 2000000)")
    says(shop.rest, "continuousQueries", "types", "has left out values of 'c38'")
    shop.rest.query("case", "MATCH (t:types) WHERE t.c35 = 'A' RETURN t.id", ["shop"])
    says(shop.rest, "continuousQueries", "case", "ignores case in MySQL")
    enum = next(i for i, t in enumerate(TYPES) if t[0].startswith("enum('a'"))
    shop.rest.query("enum", f"MATCH (t:types) WHERE t.c{enum} STARTS WITH 'A' RETURN t.id", ["shop"])
    says(shop.rest, "continuousQueries", "enum", "ignores case in MySQL")


def tables_change_in_many_ways(shop):
    shop.query("q", *T)
    loads, copies = shop.logged("loading"), shop.logged("copying a table")
    shop.agrees("""INSERT INTO t VALUES (1, 1), (2, 2); BEGIN; INSERT INTO t VALUES (3, 3); ROLLBACK;
        CREATE INDEX i ON t (v); ANALYZE TABLE t; CREATE DATABASE other; CREATE TABLE other.t (a int);
        INSERT INTO other.t VALUES (1); USE other; DROP TABLE t; FLUSH BINARY LOGS; USE shop;
        CREATE TABLE plain (a int) ENGINE = MyISAM;
        XA START 'o'; INSERT INTO parent VALUES (9, 9); XA END 'o'; XA PREPARE 'o'; XA COMMIT 'o';
        XA START 'x'; INSERT INTO t VALUES (4, 4); XA END 'x'; XA PREPARE 'x'; XA ROLLBACK 'x';
        REPLACE INTO t VALUES (2, 5)""", "what changes no row of a table")
    check(shop.logged("copying a table") == copies, "needs no copy")
    for statements, text in [
            ("ALTER TABLE t ADD w int DEFAULT 7 AFTER id; UPDATE t SET v = 8 WHERE id = 1", "a new column"),
            ("/* by a tool */ ALTER TABLE `shop`.`t` CHANGE v old int, CHANGE w v int", "renamed ones"),
            ("ALTER TABLE t DROP v; ALTER TABLE t ADD v int DEFAULT 6 AFTER id", "one that goes and comes"),
            ("TRUNCATE t; INSERT INTO t VALUES (5, 5, 5)", "a truncation"),
            ("CREATE TABLE n LIKE t; INSERT INTO n VALUES (6, 6, 6); RENAME TABLE t TO o, n TO t", "a swap"),
            ("SET binlog_row_image = MINIMAL; UPDATE t SET v = 9", "a session with minimal rows"),
            ("XA START 'y'; UPDATE t SET v = 10; XA END 'y'; XA PREPARE 'y'; XA COMMIT 'y'", "XA"),
            ("XA START 'z'; UPDATE t SET v = 11; XA END 'z'; XA COMMIT 'z' ONE PHASE", "XA in one phase"),
            *[("BEGIN; UPDATE t SET v = 12; SAVEPOINT s; UPDATE t SET v = 13; INSERT INTO plain VALUES (1);"
               "ROLLBACK TO s; COMMIT", "a rollback that is logged")] * (not BIN),  # MySQL refuses it
            ("UPDATE t SET v = 14", "an update after all that")]:
        shop.agrees(statements, text)
    check(shop.logged("the log lacks column") != 0, "the log says why minimal rows need a copy")
    shop.sql("DROP TABLE t")
    shop.says("only the other tables are followed: table 't' does not exist")
    check(shop.rest.rows("q") == [{"id": 6, "v": 14}], "its query keeps its rows")
    shop.agrees("""CREATE TABLE t (id int PRIMARY KEY, v int,
            FOREIGN KEY (v) REFERENCES parent (id) ON DELETE CASCADE ON UPDATE CASCADE);
        INSERT INTO parent VALUES (1, 1), (2, 2); INSERT INTO t VALUES (1, 1), (2, 2)""", "until it is back")
    copies = shop.logged("copying a table")
    shop.agrees("UPDATE parent SET v = 0; INSERT INTO t VALUES (3, 2)", "an update of a parent")
    check(shop.logged("copying a table") == copies, "needs no copy if its key stays")
    shop.agrees("UPDATE parent SET id = 3 WHERE id = 1", "an update that cascades")
    shop.agrees("DELETE FROM parent WHERE id = 2", "a deletion that cascades")
    shop.agrees("""DROP TABLE t; CREATE TABLE t (id int PRIMARY KEY, w int, v int AS (w * 2) STORED);
        INSERT INTO t (id, w) VALUES (1, 1)""", "a stored generated column")
    shop.agrees("INSERT INTO t (id, w) VALUES (2, 2)", "the copies for both statements are over")
    copies = shop.logged("copying a table")
    shop.agrees("INSERT INTO t (id, w) VALUES (3, 3)", "its insertion")
    check(shop.logged("copying a table") == copies, "needs no copy")
    shop.agrees("UPDATE t SET w = 5 WHERE id = 1", "its update, which MariaDB 11.8 does not log")
    check(shop.logged("copying a table") == copies or shop.logged("the log lacks column 'v'") != 0,
          "needs no copy, or the log names the column")
    check(shop.logged("loading") == loads, "the other table was never copied")


def statements_may_change_any_table(shop):
    shop.agrees("""DROP TABLE t; CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0);
        CREATE TABLE sale (n int); CREATE VIEW seen AS SELECT * FROM t;
        CREATE TRIGGER sell AFTER INSERT ON sale FOR EACH ROW UPDATE t SET v = v + NEW.n;
        DELIMITER //
        CREATE FUNCTION bump() RETURNS int DETERMINISTIC BEGIN UPDATE t SET v = v + 1; RETURN 1; END //""",
                "a table with a trigger, a view and a function")
    for statement in ["INSERT INTO sale VALUES (3)", "UPDATE t SET v = v + 1", "UPDATE seen SET v = v + 1",
                      "DO bump()",
                      *["CREATE TABLE made AS SELECT bump()",
                        "SET STATEMENT sql_mode = '' FOR INSERT INTO sale VALUES (1)",
                        "ANALYZE UPDATE seen SET v = v + 1"] * (ALL and not BIN)]:
        shop.agrees(f"SET binlog_format = STATEMENT; {statement}", f"{statement}, logged as a statement")
    shop.says("another binlog_format than ROW")
    copies = shop.logged("has to be copied again")
    shop.agrees("""CREATE TABLE mysql.beat (n int); SET binlog_format = STATEMENT;
        INSERT INTO mysql.beat VALUES (1); SET binlog_format = ROW; UPDATE t SET v = 0""", "a heartbeat")
    check(shop.logged("has to be copied again") == copies, "needs no copy")


def types_and_definitions(running):
    shop = Shop(Mysql(running), drasi.single(running, [secret_store(running)]))
    shop.sql("CREATE TABLE t (id int PRIMARY KEY, v int); CREATE TABLE parent (id int PRIMARY KEY, v int)")
    # This holds for the user drasi, not for root.
    shop.sql("SET GLOBAL init_connect = 'SET NAMES latin1, autocommit = 0, completion_type = 2'")
    all_types_come_alike_by_load_and_by_log(shop)
    tables_change_in_many_ways(shop)
    statements_may_change_any_table(shop)


class Transfers:
    """A client that moves amounts between accounts until it is stopped. Their sum stays 0."""

    def __init__(self, db):
        self.db = db
        db.sql("UPDATE switch SET running = 1")
        self.process = subprocess.Popen([*db.client(), "-e", "CALL transfers()"], stdout=subprocess.DEVNULL)

    def stop(self):
        self.db.sql("UPDATE switch SET running = 0")
        check(self.process.wait(60) == 0, "the transfers end")

    def remove(self):
        self.process.kill()
        self.process.wait()


def transactions_count_once(running):
    db = Mysql(running)
    cluster = drasi.cluster(running, flags=[secret_store(running)])
    shop = Shop(db, drasi.Rest(cluster.followers()[0]))
    db.sql(f"""CREATE TABLE t (id int PRIMARY KEY, v int); CREATE TABLE u LIKE t;
        CREATE TABLE switch (running int); INSERT INTO switch VALUES (0); INSERT INTO u VALUES (0, 0);
        INSERT INTO t VALUES {", ".join(f"({i}, 0)" for i in range(1200))};
        DELIMITER //
        CREATE PROCEDURE transfers() WHILE (SELECT running FROM switch) DO START TRANSACTION;
            SET @k = FLOOR(RAND() * 1200); UPDATE t SET v = v + 1 WHERE id = @k; UPDATE u SET v = v - 1;
            COMMIT; DO SLEEP(0.02); END WHILE //""")
    transfers = running.add(Transfers(db))
    shop.source("t", "u")
    shop.query("q", *T)
    shop.rest.query("sum", "MATCH (n:t|u) RETURN sum(n.v) AS sum, count(n) AS n", ["shop"])
    balanced = [{"sum": 0, "n": 1201}]
    sequence = shop.rest.status("continuousQueries", "sum")["sequence"]
    check(shop.rest.rows("sum") == balanced, "a load under writes is consistent")
    db.sql("BEGIN; UPDATE t SET v = v + 1; UPDATE u SET v = v - 1200; COMMIT; ALTER TABLE u ADD w int")
    wait_for("a leader", cluster.leader, 60).kill()
    shop.rest = drasi.Rest(wait_for("a leader", cluster.leader, 60))
    transfers.stop()
    shop.agrees("BEGIN; UPDATE t SET v = v + 1 WHERE id = 0; UPDATE u SET v = v - 1; COMMIT",
                "another leader goes on")
    shop.query("u", "MATCH (u:u) RETURN u.v AS v", "SELECT v FROM u")
    shop.agrees("", "also with the altered table", "u")

    changes = shop.rest.status("sources", "shop")["changes"]
    db.server.stop(seconds=120)
    db.start()
    shop.agrees("BEGIN; UPDATE t SET v = v + 1 WHERE id < 2; UPDATE u SET v = v - 2; COMMIT",
                "it goes on after a restart of the database")
    check(shop.rest.status("sources", "shop")["changes"] == changes + 3, "and repeats nothing")
    check(shop.rest.rows("sum") == balanced and
          shop.rest.status("continuousQueries", "sum")["sequence"] == sequence,
          "no query has seen a part of a transaction, not even of one with 1,201 rows")

    db.sql("SET GLOBAL innodb_flush_log_at_timeout = 600, GLOBAL innodb_flush_log_at_trx_commit = 0")
    shop.agrees("INSERT INTO t VALUES (-1, 0)", "a commit that is logged, but not durable")
    db.remove()
    db.start()
    shop.agrees("INSERT INTO t VALUES (-2, 0)", "after a crash it has the rows that the database has")
    shop.says("has crashed and may have lost commits")


def troubles_of_the_server(running):
    authority = Authority(running.directory("tls"))
    certificate, key = authority.issue("mysql", "IP:127.0.0.1")
    db = Mysql(running, "--skip-log-bin")
    rest = drasi.single(running, [secret_store(running, wrong="hunter3", user="nobody77"),
                                  "--drasi.sources.timeout=2s", f"--drasi.sources.ca={authority.ca}"])
    shop = Shop(db, rest)
    db.sql("""CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 1);
        CREATE TABLE keyless (a int); CREATE TABLE plain (a int PRIMARY KEY) ENGINE = MyISAM""")
    for host in ("host=127.0.0.1;local-infile=1", "replication://127.0.0.1", "127.0.0.1,127.0.0.1"):
        shop.source("t", host=host)
        shop.says("'host' must be one name or IP address")
        shop.source("t")
        shop.says("log_bin is 'OFF', it must be 'ON'")
    shop.source("t", ssl="verify-full")
    shop.says("SSL")
    shop.source("t", user={"kind": "Secret", "name": "files", "key": "user"},
                password={"kind": "Secret", "name": "files", "key": "wrong"})
    shop.says("Access denied for user '********'")
    db.server.stop(seconds=120)
    db.start(f"--ssl-cert={certificate}", f"--ssl-key={key}", "--binlog-checksum=NONE")
    for name, wrong, right in (("binlog_format", "MIXED", "ROW"), ("binlog_row_image", "MINIMAL", "FULL")):
        db.sql(f"SET GLOBAL {name} = {wrong}")
        shop.source("t", name)
        shop.says(f"{name} is '{wrong}', it must be '{right}'")
        db.sql(f"SET GLOBAL {name} = {right}")
    for table, words in (("none", "table 'none' does not exist"), ("mysql.db", "lacks the privilege SELECT"),
                         ("keyless", "has no primary key"), ("plain", "is no table of InnoDB")):
        shop.source(table)
        shop.says(words)
    if not BIN:
        db.sql("CREATE TABLE old (a year(2) PRIMARY KEY)")
        shop.source("old")
        shop.says("column 'a' of table 'old' has a type that cannot be read: year(2)")
    db.sql("ALTER USER drasi REQUIRE SSL; REVOKE REPLICATION SLAVE ON *.* FROM drasi")
    if run(["pkg-config", "--atleast-version=3.4", "libmariadb"]).code != 0:  # it checks no local name
        shop.source("t", ssl="verify-full", host="localhost")
        shop.says("SSL")
    shop.source("t", ssl="verify-full")
    shop.says("REPLICATION SLAVE")
    shop.query("q", *T)
    shop.agrees("GRANT REPLICATION SLAVE ON *.* TO drasi; UPDATE t SET v = 2", "with TLS, without checksums")

    db.server.freeze()
    shop.says("MySQL does not answer within 2 s")
    check(rest.metric('drasi_source_failing{source="shop"}') == 1 and shop.logged("does not answer"),
          "so do metric and log")
    db.server.process.send_signal(signal.SIGCONT)
    shop.agrees("UPDATE t SET v = 3", "it goes on")

    def first_log():
        last = db.rows("SHOW BINARY LOGS")[-1]["Log_name"]
        return db.rows(f"PURGE BINARY LOGS TO '{last}'; SHOW BINARY LOGS")[0]["Log_name"]
    rest.node.stop()
    db.sql("UPDATE t SET v = 4; FLUSH BINARY LOGS")
    wait_for("the purge", lambda: first_log() == db.rows("SHOW BINARY LOGS")[-1]["Log_name"], 90, 0.5)
    rest.node.start()
    shop.agrees("", "a purged log makes it load")
    shop.says("raise binlog_expire_logs_seconds")
    check(not any(shop.logged(secret) for secret in (PASSWORD, "hunter3", "nobody77")), "no secret is logged")


def a_replica_without_a_log(running):
    primary = Mysql(running, "--server-id=1")
    replica = Mysql(running, "--server-id=2", "--log-slave-updates=0")
    shop = Shop(replica, drasi.single(running, [secret_store(running), "--drasi.sources.timeout=4s"]))
    word, other = ("REPLICA", "REPLICATION SOURCE TO SOURCE") if BIN else ("SLAVE", "MASTER TO MASTER")
    prefix, words = other.split()[-1], "is 'OFF', so what it replicates is not in its binary log"
    for db in primary, replica:
        db.sql("SET sql_log_bin = 0; CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 1)")
    shop.source("t")
    shop.query("q", *T)
    replica.sql(f"CHANGE {other}_HOST = '127.0.0.1', {prefix}_PORT = {primary.port}, {prefix}_USER = 'root';"
                f"START {word}")
    shop.says(words)
    says(shop.rest, "continuousQueries", "q", "rows may be stale")
    shop.rest.source("new", "MySQL", **replica.properties(tables=["t"]))
    says(shop.rest, "sources", "new", words)
    check(shop.rest.status("sources", "new")["changes"] == 0, "a new source does not load")
    shop.agrees("INSERT INTO t VALUES (2, 2)", "the old one still follows what is written there")
    primary.sql("INSERT INTO t VALUES (3, 3)")
    wait_for("replication", lambda: len(replica.rows(T[1])) == 3, 60)
    shop.agrees(f"STOP {word}", "when replication ends, the source gets what it has missed")
    becomes(lambda: shop.rest.status("sources", "shop")["state"], "Running", "and runs")


def every_character_is_the_servers(running):
    shop = Shop(Mysql(running), drasi.single(running, [secret_store(running)]))
    names = [row["Charset"] for row in shop.db.rows("SHOW CHARACTER SET") if row["Charset"] != "binary"]
    codes = [code for code in range(32, 0x10000) if not 0xd800 <= code < 0xe000] + [0x10000, 0x10ffff]
    shop.sql(f"""CREATE TABLE u (id int PRIMARY KEY, v text);
        CREATE TABLE t (id int PRIMARY KEY, {", ".join(f"`{n}` text CHARACTER SET {n}" for n in names)});
        INSERT INTO u VALUES {", ".join(f"({i}, x'{''.join(map(chr, codes[i:i + 200])).encode().hex()}')"
                                        for i in range(0, len(codes), 200))}""")
    shop.source("t")
    shop.rest.query("q", f"MATCH (t:t) RETURN t.id AS id, {', '.join(f't.{n} AS {n}' for n in names)}",
                    ["shop"])
    shop.sql(f"SET sql_mode = ''; INSERT INTO t SELECT id{', v' * len(names)} FROM u")
    texts = ", ".join(f"CONCAT('x', HEX(CONVERT(`{n}` USING utf8mb4))) AS `{n}`" for n in names)
    wanted = [{name: value if name == "id" else bytes.fromhex(value[1:]).decode()
               for name, value in row.items()} for row in shop.db.rows(f"SELECT id, {texts} FROM t")]
    becomes(lambda: len(shop.rest.rows("q")), len(wanted), "all rows come")
    got = {row["id"]: row for row in shop.rest.rows("q")}
    differ = {name for row in wanted for name in names if got[row["id"]][name] != row[name]}
    check(not differ, f"each of {len(names)} character sets gives the server's text: {differ or ''}")


def ten_times_the_rows(running):
    shop = Shop(Mysql(running), drasi.single(running, [secret_store(running)]))
    shop.sql("CREATE TABLE t (id int PRIMARY KEY, v int)")
    shop.source("t")
    shop.query("q", "MATCH (t:t) WHERE t.id = 1 RETURN t.id AS id", "SELECT id FROM t WHERE id = 1")
    drasi.grows_linearly(
        shop.rest, "shop", "MATCH (t:t) RETURN count(t) AS n",
        lambda ids: shop.sql(f"INSERT INTO t VALUES {', '.join(f'({i}, 0)' for i in ids)}"), "a transaction")
    shop.agrees("TRUNCATE t", "the table is empty again")
    drasi.grows_linearly(
        shop.rest, "shop", "MATCH (t:t) RETURN max(t.v) AS n",
        lambda ids: shop.sql(f"""CREATE TABLE n LIKE t;
            INSERT INTO n VALUES {', '.join(f'({i}, {i})' for i in ids)};
            RENAME TABLE t TO o, n TO t; DROP TABLE o"""), "a copy")


if __name__ == "__main__":
    main(types_and_definitions, transactions_count_once, troubles_of_the_server, a_replica_without_a_log,
         *[every_character_is_the_servers, ten_times_the_rows] * ALL)
