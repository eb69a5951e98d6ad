"""Drasi beside a PostgreSQL that is altered, silent, pooled or not to be trusted."""
import contextlib
import os
import signal
import socket
import subprocess
import sys
import threading

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
import drasi  # noqa: E402
from consumers import becomes, says  # noqa: E402
from e2e import check, main, processes, wait_for  # noqa: E402
from postgres_server import AS_OWNER, BIN, PASSWORD, directory, secret_store  # noqa: E402
from shop import Shop  # noqa: E402

COUNT = ("MATCH (t:t) RETURN count(t) AS n", "SELECT count(*) AS n FROM t")


class Proxy:
    """After `lose_backends`, its connections stay open and carry nothing."""

    def __init__(self, port):
        self.server, self.to, self.pairs = socket.create_server(("127.0.0.1", 0)), port, []
        self.port = self.server.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                near = self.server.accept()[0]
                try:
                    pair = near, socket.create_connection(("127.0.0.1", self.to))
                except OSError:  # the server is being restarted
                    near.close()
                    continue
                self.pairs.append(pair)
                for ends in (pair, pair[::-1]):
                    threading.Thread(target=self.pump, args=ends, daemon=True).start()

    def pump(self, source, sink):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                sink.sendall(data)
            if any(source is near for near, _ in self.pairs):
                sink.shutdown(socket.SHUT_RDWR)

    def lose_backends(self):
        for _, far in list(self.pairs):
            with contextlib.suppress(OSError):
                far.shutdown(socket.SHUT_RDWR)

    def remove(self):
        self.server.close()


@contextlib.contextmanager
def open_transaction(shop, statements):
    psql = subprocess.Popen([f"{BIN}/psql", "-XqAt", "-U", "drasi", "shop"], text=True,
                            env=shop.pg.environment(), stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    try:
        print(f"BEGIN; {statements}; SELECT pg_backend_pid();", file=psql.stdin, flush=True)
        yield psql.stdout.readline().strip()
    finally:
        psql.communicate("COMMIT;", 60)


def one_table_at_a_time(running):
    shop = Shop(running, synchronous_standby_names="*", synchronous_commit="local")
    shop.sql("CREATE TABLE t (id int PRIMARY KEY, n int); CREATE TABLE legacy (id int PRIMARY KEY);"
             "INSERT INTO legacy VALUES (1)")
    shop.source("t", "legacy")
    shop.query("q", *COUNT)
    shop.query("old", "MATCH (l:legacy) RETURN l.id", "SELECT id FROM legacy")
    shop.says("max_slot_wal_keep_size is unlimited")
    shop.says("commits can wait for Drasi")
    shop.agrees("ALTER TABLE t ALTER n SET DEFAULT 1; GRANT SELECT (n), UPDATE ON t TO PUBLIC;"
                "INSERT INTO t VALUES (1)", "SET DEFAULT and GRANT")
    shop.agrees("TRUNCATE t; INSERT INTO t VALUES (1), (2)", "and TRUNCATE")
    check((shop.loads(), shop.copies()) == (1, 0), "need no load")
    shop.agrees("ALTER TABLE legacy ADD x int; INSERT INTO legacy VALUES (2)", "ADD COLUMN", "old")
    becomes(lambda: (shop.loads(), shop.copies()), (1, 1), "loads only that table")

    shop.sql("ALTER TABLE legacy DROP CONSTRAINT legacy_pkey")
    shop.says("table 'legacy' has no primary key")
    shop.sql("UPDATE legacy SET x = 1")
    check(True, "a table without its key has left the publication, so it can be updated")
    shop.agrees("DROP TABLE legacy; INSERT INTO t VALUES (3)", "a dropped table stops no other")
    says(shop.rest, "continuousQueries", "q", "table 'legacy' does not exist")
    check("cannot follow 'legacy'" in shop.warnings("old") and len(shop.rest.rows("old")) == 2,
          "its own query keeps its rows, and says why")
    check(shop.rest.metric('drasi_source_failing{source="shop"}') == 1, "a metric shows it")
    shop.agrees("CREATE TABLE legacy (id int PRIMARY KEY); INSERT INTO legacy VALUES (2), (5)",
                "the table comes back", "old")
    becomes(lambda: shop.warnings("q") + shop.warnings("old"), "", "and the warnings go")
    check(shop.rest.metric('drasi_source_failing{source="shop"}') == 0, "as does the metric")


def drasi_becomes_a_synchronous_standby(running):
    shop = Shop(running, synchronous_commit="local")
    shop.sql("CREATE TABLE t (id int PRIMARY KEY, n int)")
    shop.source("t")
    shop.query("q", *COUNT)
    shop.agrees("INSERT INTO t VALUES (1)", "the source runs")
    shop.sql("ALTER SYSTEM SET synchronous_standby_names = '*'; SELECT pg_reload_conf()", "postgres")
    shop.says("although no standby has them")


def publications_of_the_owner(running):
    shop = Shop(running, max_slot_wal_keep_size="1GB")
    shop.sql("""CREATE TABLE t (id int PRIMARY KEY);
        CREATE TABLE parts (id int PRIMARY KEY) PARTITION BY RANGE (id);
        CREATE TABLE part PARTITION OF parts DEFAULT;
        CREATE TABLE cases (id int, open bool, notes text, PRIMARY KEY (id, open));
        ALTER TABLE cases ALTER notes SET STORAGE EXTERNAL;
        INSERT INTO cases SELECT i, false, repeat('x', 5000 + i) FROM generate_series(1, 2) i;
        CREATE PUBLICATION filtered FOR TABLE cases WHERE (open)""")
    shop.sql("CREATE PUBLICATION everything FOR ALL TABLES", "postgres")
    shop.source("parts", publication="everything")
    shop.says("publish_via_partition_root")
    shop.source("t", publication="everything")
    shop.query("q", *COUNT)
    check(shop.rest.status("sources", "shop")["warnings"] == [], "a limited slot is no warning")
    shop.agrees("BEGIN; ALTER TABLE t SET UNLOGGED; INSERT INTO t SELECT generate_series(1, 50);"
                "ALTER TABLE t SET LOGGED; COMMIT", "rows that came while a table was unlogged")
    shop.sql("CREATE PUBLICATION schemas FOR TABLES IN SCHEMA public", "postgres")
    shop.source("t", publication="schemas")
    shop.agrees("INSERT INTO t VALUES (51)", "a schema is published")
    shop.sql("BEGIN; ALTER PUBLICATION schemas DROP TABLES IN SCHEMA public; INSERT INTO t VALUES (52);"
             "ALTER PUBLICATION schemas ADD TABLES IN SCHEMA public; COMMIT", "postgres")
    shop.agrees("", "a row that came while it was not")
    shop.source("cases", publication="filtered")
    shop.query("q2", "MATCH (c:cases) RETURN c.id, size(c.notes) AS n",
               "SELECT id, length(notes) AS n FROM cases WHERE open")
    shop.rest.wait("sources", "shop")
    loads = shop.loads()
    shop.agrees("UPDATE cases SET open = true WHERE id = 1",
                "a row comes into a filter with its large value", "q2")
    check(shop.loads() == loads, "which is read by its key")
    shop.agrees("BEGIN; UPDATE cases SET open = true WHERE id = 2; UPDATE cases SET id = 3 WHERE id = 2;"
                "COMMIT", "also if it has moved on", "q2")


def a_rewrite_ends_while_the_catalog_is_read(running):
    shop = Shop(running, ["--drasi.postgres.timeout=1s"])
    shop.sql("""CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1);
        CREATE PUBLICATION filtered FOR TABLE t WHERE (id > 0)""")
    shop.source("t", publication="filtered")
    shop.query("q", "MATCH (t:t) RETURN t.n", "SELECT n FROM t")
    shop.agrees("", "the table is followed")
    with open_transaction(shop, "ALTER TABLE t ALTER n TYPE int USING n * 100"):
        wait_for("a look at the catalog", lambda: shop.sql("SELECT 1 FROM pg_locks WHERE NOT granted"))
    shop.agrees("", "a rewrite is noticed although the look began before it")


def silent_servers(running):
    shop = Shop(running, ["--drasi.postgres.timeout=1s"])
    proxy = running.add(Proxy(shop.pg.port))
    shop.sql("CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE seen (n int);"
             "CREATE PROCEDURE note(i int) LANGUAGE sql AS 'INSERT INTO seen VALUES (i)'")
    with socket.create_server(("127.0.0.2", proxy.port)), \
            open_transaction(shop, "INSERT INTO t VALUES (1)") as pid:
        shop.source("t", host="127.0.0.2, 127.0.0.1", port=proxy.port)
        shop.says(f"waits for the open transaction of process {pid}")
        check(True, "so a silent first host was passed over")
    shop.query("q", *COUNT)
    shop.rest.reaction("r", "StoredProc", ["q"], **shop.pg.properties(
        port=proxy.port, addedResultCommand="note(@n)", updatedResultCommand="note(@n)"))
    becomes(lambda: shop.sql("SELECT max(n) FROM seen"), "1", "a reaction runs")
    proxy.lose_backends()
    shop.agrees("INSERT INTO t VALUES (2)", "the source leaves a proxy whose backend has gone")
    becomes(lambda: shop.sql("SELECT max(n) FROM seen"), "2", "so does the reaction")
    becomes(lambda: "does not answer within" in shop.rest.node.tail(10000), True, "and the log says why")
    with open_transaction(shop, "LOCK seen") as pid:
        shop.sql("INSERT INTO t VALUES (3)")
        says(shop.rest, "reactions", "r", f"waits for the open transaction of process {pid}")
    shop.rest.wait("reactions", "r")
    check(shop.sql("SELECT count(*) FROM seen WHERE n = 3") == "1", "a call that waited counts once")


def behind_a_pool(running):
    shop, place, port = Shop(running, max_wal_senders=0), directory(), processes.free_port()
    shop.sql("CREATE TABLE seen (id text); CREATE TABLE t (id int PRIMARY KEY);"
             "CREATE PROCEDURE note(i text) LANGUAGE sql AS 'INSERT INTO seen VALUES (i)'")
    with open(f"{place}/users", "w", encoding="ascii") as f:
        f.write(f'"drasi" "{PASSWORD}"\n')
    with open(f"{place}/ini", "w", encoding="ascii") as f:
        f.write(f"[databases]\nshop = host=127.0.0.1 port={shop.pg.port}\n[pgbouncer]\n"
                f"listen_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\nauth_type = md5\n"
                f"auth_file = {place}/users\npool_mode = transaction\ndefault_pool_size = 1\n")
    for name in ("users", "ini"):
        os.chmod(f"{place}/{name}", 0o644)
    pool = processes.Server([*AS_OWNER, "/usr/sbin/pgbouncer", f"{place}/ini"], cwd="/",
                            log=f"{place}/log")
    try:
        drasi.with_rooms(shop.rest).push("rooms", drasi.room("r1", 80))
        shop.rest.reaction("r", "StoredProc", ["warm"],
                           **shop.pg.properties(port=port, addedResultCommand="note(@id)"))
        becomes(lambda: shop.sql("TABLE seen"), "r1", "StoredProc works through PgBouncer")
        check(shop.sql("SHOW intervalstyle", database=f"dbname=shop port={port}") == "postgres",
              "and leaves no setting in the application's connections")
    finally:
        pool.stop(signal.SIGKILL)
    shop.sql(f"CREATE ROLE hosted LOGIN PASSWORD $${PASSWORD}$$", "postgres")
    shop.source("t", user="hosted")
    shop.says("max_wal_senders")


class Impostor:
    """Asks for the password in plain text, and keeps all that it hears."""

    def __init__(self):
        self.server, self.heard = socket.create_server(("127.0.0.1", 0)), []
        self.port = self.server.getsockname()[1]
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self):
        with contextlib.suppress(OSError):
            while True:
                with self.server.accept()[0] as peer, contextlib.suppress(ConnectionError):
                    first = peer.recv(4096)
                    peer.sendall(b"R\0\0\0\x08\0\0\0\3")
                    self.heard.append(first + peer.recv(4096))

    def remove(self):
        self.server.close()


def secrets_stay_at_home(running):
    good, bad = running.add(Impostor()), running.add(Impostor())
    rest = drasi.Rest(running.service(
        "drasi", [secret_store(running), "--secrets.outer.url=env:PGPASS_",
                  f"--drasi.secret-hosts=files/shop@127.0.0.1:{good.port},catalyst/t@localhost"],
        env={"PGPASSWORD": "of-the-shell", "PGOPTIONS": "-c x=of-the-shell", "PGTZ": "of-the-shell",
             "PGSERVICE": "missing", "PGPASS_SHOP": "of-a-store"}))
    secret = {"kind": "Secret", "name": "files", "key": "shop"}

    def source(server, **more):
        rest.source("s", "PostgreSQL", **{"host": "127.0.0.1", "port": server.port, "database": "d",
                                          "user": "u", "ssl": "disable", "tables": ["t"], **more})
    source(bad)
    wait_for("a connection", lambda: bad.heard)
    check(b"of-the-shell" not in bad.heard[0], "nothing of the environment is sent")
    source(good, password=secret)
    wait_for("the password", lambda: any(PASSWORD.encode() in text for text in good.heard))
    source(good, password={"kind": "Secret", "name": "outer", "key": "SHOP"})
    wait_for("a secret from PGPASS_SHOP", lambda: any(b"of-a-store" in text for text in good.heard))
    for name in ("password", "user", "database"):
        source(bad, **{name: secret})
        says(rest, "sources", "s", "the secret 'files/shop' may not be sent to that host")
    check(not any(PASSWORD.encode() in text for text in bad.heard), "a secret goes only to its host")
    drasi.with_rooms(rest).reaction("hook", "Http", ["warm"], url=f"http://127.0.0.1:{bad.port}/",
                                    token="t")
    says(rest, "reactions", "hook", "the secret 'catalyst/t' may not be sent")


def a_hub_changes(running):
    shop = Shop(running)
    shop.rest.must("PUT", "/v1/queryContainers/default", {"stepsMax": 5000})
    shop.sql("""CREATE TABLE rates (id int PRIMARY KEY, rate int);
        CREATE TABLE sales (id int PRIMARY KEY, currency int);
        INSERT INTO rates VALUES (0, 1), (1, 1);
        INSERT INTO sales SELECT i, i % 2 FROM generate_series(1, 3000) i""")
    shop.source("rates", "sales")
    shop.query("q", "MATCH (s:sales)-[:IN]-(r:rates) RETURN sum(r.rate) AS total",
               "SELECT sum(rate) AS total FROM sales JOIN rates r ON r.id = currency",
               joins=[{"id": "IN", "keys": [{"label": "sales", "property": "currency"},
                                            {"label": "rates", "property": "id"}]}])
    shop.agrees("UPDATE rates SET rate = 2", "a query outlasts a change that costs too much")


if __name__ == "__main__":
    main(one_table_at_a_time, publications_of_the_owner, a_rewrite_ends_while_the_catalog_is_read,
         silent_servers, behind_a_pool, secrets_stay_at_home, a_hub_changes,
         drasi_becomes_a_synchronous_standby)
