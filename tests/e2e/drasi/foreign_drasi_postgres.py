"""Drasi's tests of PostgreSQL on version 18, and what only that version has."""
import os
import sys

os.environ["PGBIN"] = os.path.join(os.environ["DRAFT_FOREIGN"], "bin")
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
import drasi_failures as failures  # noqa: E402
import drasi_postgres as basics  # noqa: E402
import drasi_postgres_borders as borders  # noqa: E402
from consumers import becomes  # noqa: E402
from drasi_postgres_random import every_event_follows_a_commit  # noqa: E402
from e2e import ALL, check, main  # noqa: E402
from postgres_server import VERSION  # noqa: E402
from shop import Shop  # noqa: E402


def generated_columns(running):
    check(VERSION >= 18, f"this is PostgreSQL {VERSION}")
    shop = Shop(running)
    shop.sql("""CREATE TABLE t (id int PRIMARY KEY, n int, twice int GENERATED ALWAYS AS (n * 2) STORED);
        CREATE TABLE v (id int PRIMARY KEY, n int, twice int GENERATED ALWAYS AS (n * 2) VIRTUAL);
        ALTER TABLE t REPLICA IDENTITY FULL; ALTER TABLE v REPLICA IDENTITY FULL;
        INSERT INTO t VALUES (1, 1); INSERT INTO v VALUES (1, 1)""")
    shop.source("t", "v")
    shop.says("table 'v' has a virtual generated column")
    check(shop.left() == [], "it is refused before anything is published")
    shop.sql("ALTER TABLE v REPLICA IDENTITY DEFAULT")
    shop.query("q", "MATCH (t:t) RETURN t.n, t.twice", "SELECT n, twice FROM t")
    for n in 2, 3:
        shop.agrees(f"UPDATE v SET n = {n}; UPDATE t SET n = {n}",
                    "the application can update, and a stored column is followed")
    check((shop.loads(), shop.copies()) == (1, 0), "without a load")
    shop.sql("ALTER TABLE v REPLICA IDENTITY FULL")
    shop.says("table 'v' has a virtual generated column")
    shop.agrees("UPDATE v SET n = 4; UPDATE t SET n = 4", "a table that becomes so is unpublished")

    shop.rest.node.stop()
    shop.sql("ALTER PUBLICATION drasi_shop SET (publish_generated_columns = none)")
    shop.rest.node.start()
    becomes(lambda: shop.sql("SELECT pubgencols FROM pg_publication"), "s",
            "the publication of an earlier release is repaired")
    shop.agrees("UPDATE t SET n = 5", "and followed")
    shop.sql("ALTER TABLE t REPLICA IDENTITY DEFAULT; CREATE PUBLICATION plain FOR TABLE t")
    shop.source("t", publication="plain")
    shop.selects["q"] = "SELECT n, NULL AS twice FROM t"
    shop.agrees("UPDATE t SET n = 6", "the owner's publication decides on generated columns")


def timeouts_of_the_role(running):
    shop = Shop(running)
    shop.sql("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1);"
             "CREATE PUBLICATION p FOR TABLE t")
    with borders.open_transaction(shop, "INSERT INTO t VALUES (2)"):
        shop.sql("ALTER ROLE drasi SET transaction_timeout = '500ms';"
                 "ALTER ROLE drasi SET idle_session_timeout = '500ms'", "postgres")
        shop.source("t", publication="p")
        becomes(lambda: shop.sql(
            "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'drasi' "
            "AND backend_start < now() - interval '1.5s'", "postgres"), "2",
            "both connections outlast the timeouts, one of them in a transaction", 30)
    shop.query("q", *borders.COUNT)
    becomes(lambda: shop.rest.rows("q"), [{"n": 2}], "and the load ends")


main(generated_columns, timeouts_of_the_role, basics.types_and_keys, basics.changes,
     basics.status_and_deletion, basics.changes_that_hide, basics.odd_databases,
     borders.one_table_at_a_time, borders.publications_of_the_owner, every_event_follows_a_commit,
     *[borders.silent_servers, borders.behind_a_pool, failures.failures_under_writes,
       failures.killed_in_a_load_and_in_a_transaction] * ALL)
