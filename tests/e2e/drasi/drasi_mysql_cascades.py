#!/usr/bin/python3
"""The source MySQL and foreign keys that cascade, which MariaDB does not log."""
import itertools
import random
import subprocess

import lib  # noqa: F401
import drasi
from consumers import becomes
from e2e import ALL, check, main, wait_for
from mysql_server import BIN, Mysql, Shop, secret_store

BOTH = "ON DELETE CASCADE ON UPDATE CASCADE"
TABLES = f"""
    ALTER DATABASE shop COLLATE utf8mb4_general_ci;
    CREATE TABLE site (id int PRIMARY KEY, code varchar(9) UNIQUE);
    CREATE TABLE room (site int, n int, PRIMARY KEY (site, n),
        FOREIGN KEY (site) REFERENCES site (id) {BOTH});
    CREATE TABLE door (id int PRIMARY KEY, site int, room int, v int, next int, code char(9),
        FOREIGN KEY (site, room) REFERENCES room (site, n) {BOTH},
        FOREIGN KEY (next) REFERENCES door (id) ON DELETE CASCADE,
        FOREIGN KEY (code) REFERENCES site (CODE) ON DELETE SET NULL ON UPDATE CASCADE)"""
COLUMNS = {"room": ["site", "n"], "door": ["id", "site", "room", "v", "next", "code"]}


def start(running):
    unlogged = ["--innodb-native-foreign-keys"] if BIN else []  # as before MySQL 9.6
    shop = Shop(Mysql(running, *unlogged), drasi.single(running, [secret_store(running)]))
    shop.sql(TABLES)
    return shop


def follow(shop, *tables):
    shop.source(*tables)
    for table in tables:
        shop.query(table, f"MATCH (t:{table}) RETURN {', '.join(f't.{c} AS {c}' for c in COLUMNS[table])}",
                   f"SELECT * FROM {table}")


def agree(shop, statements, text):
    shop.agrees(statements, text, "door")
    shop.agrees("", "also in the table above", "room")


def fill(shop):
    shop.sql("""DELETE FROM door; DELETE FROM site;
        INSERT INTO site VALUES (1, 'a'), (2, 'b'), (3, 'c'), (4, NULL);
        INSERT INTO room VALUES (1, 1), (1, 2), (2, 1), (3, 1);
        INSERT INTO door VALUES (1, 1, 1, 0, NULL, 'b'), (2, 1, 2, 0, NULL, 'a'), (3, 2, 1, 0, 1, 'c'),
            (4, 3, 1, 0, 3, 'a'), (5, 3, NULL, 0, NULL, 'b')""")


def cascades_are_applied(shop):
    for statements, text in [
            ("DELETE FROM site WHERE id = 1", "a deletion goes through a table, and along a chain of rows"),
            ("DELETE FROM site WHERE id = 2", "it sets null"),
            ("UPDATE site SET id = 9, code = 'z' WHERE id = 1", "an update changes keys and ids"),
            ("UPDATE site SET id = id + 10; DELETE FROM site WHERE id = 13", "which the next one finds"),
            ("REPLACE INTO site VALUES (1, 'y')", "a replacement deletes"),
            ("BEGIN; UPDATE door SET site = 2, room = 1 WHERE id = 2; UPDATE door SET site = 3 WHERE id = 3;"
             "DELETE FROM site WHERE id = 2; COMMIT", "rows that have moved in the same transaction"),
            ("SET foreign_key_checks = 0; DELETE FROM site WHERE id = 1; UPDATE door SET v = 1 WHERE id = 5",
             "nothing cascades without foreign_key_checks")]:
        agree(shop, statements, text)
        shop.sql("DELETE FROM room")
        fill(shop)


def each_transaction_is_one_event(shop):
    """After a restart, so the index is built of stored rows in the middle of a transaction."""
    agree(shop, "", "all has come")
    shop.rest.node.stop()
    shop.rest.node.start()
    before = shop.rest.status("continuousQueries", "door")["sequence"]
    agree(shop, """UPDATE door SET v = 1;
        BEGIN; INSERT INTO door VALUES (6, 3, 1, 0, NULL, NULL); DELETE FROM site WHERE id = 3; COMMIT;
        UPDATE door SET v = 2; DELETE FROM site WHERE id = 4; UPDATE door SET v = 3""", "after a restart")
    check(shop.rest.status("continuousQueries", "door")["sequence"] == before + 4,
          "each transaction that changes a row has one event")


def random_statements(shop, seed):
    rng, fresh = random.Random(seed), itertools.count(100)

    def n():
        return rng.randrange(6)

    def statement():
        return rng.choice([
            f"INSERT IGNORE INTO site VALUES ({n()}, 'c{n()}'), ({n()}, 'c{n()}')",
            f"INSERT IGNORE INTO room SELECT id, {n()} FROM site",
            f"INSERT IGNORE INTO door SELECT {rng.randrange(40)} + n, site, n, 0, NULL, NULL FROM room",
            f"UPDATE IGNORE door SET next = {rng.randrange(40)}, code = 'c{n()}' WHERE id % 6 = {n()}",
            f"UPDATE site SET id = {next(fresh)} WHERE id % 6 = {n()} LIMIT 1",
            f"UPDATE IGNORE site SET code = 'c{n()}' WHERE id % 6 = {n()}",
            f"UPDATE IGNORE room SET n = {n()} WHERE site = {n()}",
            f"DELETE FROM {rng.choice(['site WHERE id % 9', 'room WHERE n', 'door WHERE id % 12'])} = {n()}"])
    for i in range(40 if ALL else 6):
        agree(shop, "".join(f"BEGIN; {statement()}; {statement()}; COMMIT;" for _ in range(10)),
              f"random statements, seed {seed}, round {i}")


def what_is_uncertain_is_copied(shop):
    for statements, words in [
            ("UPDATE door SET code = 'B' WHERE id = 5; DELETE FROM site WHERE id = 2", "differ in case"),
            ("UPDATE door SET code = 'ä' WHERE id = 5; UPDATE site SET code = 'x' WHERE id = 1", "not ASCII"),
            ("SET binlog_row_image = MINIMAL; DELETE FROM site WHERE id = 2", "cannot be read in the log")]:
        fill(shop)
        agree(shop, "", "the tables are filled again")
        agree(shop, statements, statements)
        shop.says(words)
    fill(shop)
    agree(shop, "XA START 'x'; DELETE FROM site WHERE id = 1; XA END 'x'; XA PREPARE 'x'; XA ROLLBACK 'x';"
          "XA START 'y'; UPDATE site SET id = 7 WHERE id = 3; XA END 'y'; XA PREPARE 'y'; XA COMMIT 'y'",
          "XA")


def odd_keys_are_named(shop):
    no_pad = "utf8mb4_0900_ai_ci" if BIN else "utf8mb4_nopad_bin"
    for i, (parent, child) in enumerate([(f"varchar(9) COLLATE {no_pad}", f"char(9) COLLATE {no_pad}"),
                                         ["varchar(9) COLLATE utf8mb4_turkish_ci"] * 2, ["date"] * 2]):
        shop.sql(f"""CREATE TABLE p{i} (k {parent} PRIMARY KEY);
            CREATE TABLE c{i} (k {child} PRIMARY KEY, FOREIGN KEY (k) REFERENCES p{i} (k) {BOTH})""")
        shop.source(f"c{i}")
        shop.says(f"each deletion in 'p{i}', because the foreign key has a type or collation")


def foreign_keys_cascade(running):
    shop = start(running)
    fill(shop)
    follow(shop, "room", "door")
    cascades_are_applied(shop)
    each_transaction_is_one_event(shop)
    random_statements(shop, random.randrange(10**6) if ALL else 1)
    check(shop.logged("has to be copied again") == 0, "no table was copied for all that")
    check(shop.rest.status("sources", "shop")["warnings"] == [], "and nothing warns")
    what_is_uncertain_is_copied(shop)
    odd_keys_are_named(shop)


def queries_go_on_between_copies(running):
    """The table in between is not followed, so each deletion above it needs a copy."""
    shop = start(running)
    shop.sql("""INSERT INTO site VALUES (0, NULL); INSERT INTO room VALUES (0, 0);
        INSERT INTO door (id, site, room) SELECT seq, 0, 0 FROM seq_1_to_20000;
        DELIMITER //
        CREATE PROCEDURE churn() LOOP INSERT INTO site VALUES (1, NULL); DELETE FROM site WHERE id = 1;
            UPDATE door SET v = IFNULL(v, 0) + 1 WHERE id = 1; DO SLEEP(0.01); END LOOP //""")
    shop.source("door", "site")
    shop.says("after each deletion in 'site', because 'room' lies between them: add it to 'tables'")
    shop.rest.query("q", "MATCH (d:door {id: 1}) RETURN coalesce(d.v, 0) AS v", ["shop"])
    with subprocess.Popen([*shop.db.client(), "-e", "CALL churn()"], stdout=subprocess.DEVNULL) as client:
        try:
            wait_for("copies", lambda: shop.logged("has to be copied again") >= 3, 90)
            now = shop.db.rows("SELECT v FROM door WHERE id = 1")[0]["v"]
            becomes(lambda: shop.rest.rows("q")[0]["v"] >= now, True, "the query follows all the same")
        finally:
            client.kill()


if __name__ == "__main__":
    main(foreign_keys_cascade, queries_go_on_between_copies)
