#!/usr/bin/python3
"""Drasi's tests of MariaDB, on MySQL; and its snapshots, which have no exact position there."""
import os
import subprocess

import lib  # noqa: F401

os.environ["MYSQLBIN"] = os.path.join(os.environ["DRAFT_FOREIGN"], "bin")
import drasi_mysql as cases  # noqa: E402
import drasi_mysql_cascades as cascades  # noqa: E402
import drasi_timers as timers  # noqa: E402
from drasi import single  # noqa: E402
from e2e import ALL, check, main, wait_for  # noqa: E402
from mysql_server import Mysql, Shop, secret_store  # noqa: E402


def a_commit_in_flight_is_not_missed(shop, table):
    """The server delays the commit by a second after it has logged it."""
    def end():
        return shop.db.rows("SHOW BINARY LOG STATUS")[0]["Position"]
    shop.sql(f"CREATE TABLE {table} LIKE t; SET GLOBAL binlog_group_commit_sync_delay = 1000000")
    before = end()
    with subprocess.Popen([*shop.db.client(), "-e", f"INSERT INTO {table} VALUES (1, 1)"]):
        wait_for("the log", lambda: end() != before, 60, 0.01)
        shop.source(table)
    shop.sql("SET GLOBAL binlog_group_commit_sync_delay = 0")
    shop.query(table, f"MATCH (t:{table}) RETURN t.id AS id", f"SELECT id FROM {table}")
    shop.agrees("", "a load has a transaction that was logged, but not committed", table)


def loads_are_consistent_while_commits_are_in_flight(shop):
    """Each writer moves amounts between two rows of its own. Row 0 only counts up."""
    shop.sql(f"""CREATE TABLE a LIKE t; CREATE TABLE switch (running int); INSERT INTO switch VALUES (1);
        INSERT INTO a VALUES {", ".join(f"({i}, 0)" for i in range(-6, 7))};
        SET GLOBAL binlog_group_commit_sync_delay = 30000;
        DELIMITER //
        CREATE PROCEDURE move(k int) WHILE (SELECT running FROM switch) DO START TRANSACTION;
            UPDATE a SET v = v + 1 WHERE id = k OR id = 0 AND k = 1; UPDATE a SET v = v - 1 WHERE id = -k;
            COMMIT; DO SLEEP(k / 200); END WHILE //""")
    writers = [subprocess.Popen([*shop.db.client(), "-e", f"CALL move({k})"]) for k in range(1, 7)]
    try:
        shop.source("a")
        shop.query("a", "MATCH (a:a) RETURN a.id AS id, a.v AS v", "SELECT * FROM a")
        shop.rest.query("sum", "MATCH (a:a) WHERE a.id <> 0 RETURN sum(a.v) AS sum", ["shop"])
        shop.rest.query("back", "MATCH (a:a {id: 0}) WHERE a.v < drasi.previousValue(a.v) RETURN a.v",
                        ["shop"])
        sequences = [shop.rest.status("continuousQueries", name)["sequence"] for name in ("sum", "back")]
        for _ in range(3):
            runs = shop.logged('"running"')
            shop.rest.dctl("sources", "load", "shop")
            wait_for("a load", lambda: shop.logged('"running"') > runs, 90)
    finally:
        shop.sql("SET GLOBAL binlog_group_commit_sync_delay = 0; UPDATE switch SET running = 0")
        for writer in writers:
            writer.wait(60)
    shop.agrees("", "loads end although commits are always in flight", "a")
    check(shop.rest.rows("sum") == [{"sum": 0}] and
          sequences == [shop.rest.status("continuousQueries", name)["sequence"] for name in ("sum", "back")],
          "no query has seen a part of a transaction, or a value go back")


def a_snapshot_takes_no_lock(running):
    db = Mysql(running, "--enforce-gtid-consistency", "--gtid-mode=ON")
    shop = Shop(db, single(running, [secret_store(running)]))
    shop.sql("CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 1), (2, 2)")
    with subprocess.Popen([*db.client(), "--unbuffered", "--skip-column-names"], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, text=True) as writer:
        print("BEGIN; UPDATE t SET v = 3; SELECT 'open';", file=writer.stdin, flush=True)
        check(writer.stdout.readline() == "open\n", "a transaction has written")
        shop.source("t")
        shop.query("q", *cases.T)
        shop.agrees("", "the table loads meanwhile")
        writer.communicate("COMMIT")
    shop.agrees("", "and then gets that transaction")
    a_commit_in_flight_is_not_missed(shop, "numbered")
    shop.sql("SET GLOBAL gtid_mode = ON_PERMISSIVE; SET GLOBAL gtid_mode = OFF_PERMISSIVE")
    a_commit_in_flight_is_not_missed(shop, "anonymous")
    loads_are_consistent_while_commits_are_in_flight(shop)


main(cases.types_and_definitions, a_snapshot_takes_no_lock,
     *[cases.transactions_count_once, cases.troubles_of_the_server, cases.a_replica_without_a_log,
       cases.every_character_is_the_servers, cascades.foreign_keys_cascade,
       timers.only_unpaid_orders_of_mysql_are_reported] * ALL)
