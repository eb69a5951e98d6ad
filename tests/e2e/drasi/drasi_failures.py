"""Nothing is lost and nothing doubled, while PostgreSQL, Catalyst and Drasi fail under writes."""
import contextlib
import json
import os
import random
import signal
import sys
import threading

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
import drasi  # noqa: E402
from consumers import (Consumer, Webhook, becomes, catalyst, events_in, folded,  # noqa: E402
                       says, signals)
from e2e import ALL, Failed, check, main, wait_for  # noqa: E402
from postgres_server import Postgres, secret_store  # noqa: E402

# A call that comes twice, or after one that was lost, fails for ever.
SCHEMA = """
CREATE TABLE orders (id serial PRIMARY KEY, driver int, amount int);
CREATE TABLE drivers (id int PRIMARY KEY, name text);
CREATE TABLE counter (id int PRIMARY KEY, n int);
INSERT INTO drivers SELECT i, 'd' || i FROM generate_series(1, 5) i;
INSERT INTO counter VALUES (1, 0);
CREATE TABLE mirror (id int PRIMARY KEY, amount int);
CREATE PROCEDURE added(i int, a int) LANGUAGE sql AS 'INSERT INTO mirror VALUES (i, a)';
CREATE PROCEDURE updated(i int, a int) LANGUAGE plpgsql AS
    'BEGIN UPDATE mirror SET amount = a WHERE id = i AND amount <> a; ASSERT FOUND; END';
CREATE PROCEDURE deleted(i int) LANGUAGE plpgsql AS
    'BEGIN DELETE FROM mirror WHERE id = i; ASSERT FOUND; END';
"""
QUERIES = {
    "large": ("MATCH (o:orders) WHERE o.amount > 50 RETURN o.id, o.amount",
              "SELECT id, amount FROM orders WHERE amount > 50"),
    "sums": ("MATCH (o:orders)-[:BY]-(d:drivers) RETURN d.name, count(o) AS n, sum(o.amount) AS s",
             "SELECT name, count(*) AS n, sum(amount) AS s FROM orders "
             "JOIN drivers d ON d.id = driver GROUP BY name"),
    "counter": ("MATCH (c:counter) RETURN c.n", "SELECT n FROM counter"),
}
JOIN = {"id": "BY", "keys": [{"label": "orders", "property": "driver"},
                             {"label": "drivers", "property": "id"}]}


def transaction():
    def r(n):
        return random.randrange(n)
    one = f"id = (SELECT id FROM orders ORDER BY id DESC OFFSET {r(20)} LIMIT 1)"
    statements = [f"INSERT INTO orders VALUES (DEFAULT, {r(7)}, {r(100)})"] * 2 + [
        f"UPDATE orders SET amount = {r(100)}, driver = {r(7)} WHERE {one}",
        f"UPDATE orders SET id = DEFAULT WHERE {one}", f"DELETE FROM orders WHERE {one}",
        f"UPDATE drivers SET name = 'd{r(9)}' WHERE id = {r(7)}"]
    return (f"BEGIN; {'; '.join(random.choices(statements, k=3))}; UPDATE counter SET n = n + 1;"
            f"{'COMMIT' if r(10) else 'ROLLBACK'}; SELECT pg_sleep(0.005);")


class World:
    def __init__(self, running):
        self.running, self.batches = running, 0
        self.pg = running.add(Postgres(wal_sender_timeout="8s"))
        self.pg.sql(SCHEMA)
        self.broker, flag = catalyst(running)
        self.cluster = drasi.cluster(running, 3, [flag, secret_store(running)])
        self.hook, self.ours, self.theirs = (running.add(k()) for k in (Webhook, Consumer, Consumer))

    def leader(self):
        return drasi.Rest(wait_for("a leader", self.cluster.leader))

    def events(self):
        return events_in(self.broker, "results")

    @contextlib.contextmanager
    def under_writes(self):
        def write():
            while not done.is_set():
                try:
                    self.pg.sql("".join(transaction() for _ in range(10)))
                    self.batches += 1
                except Failed:
                    done.wait(0.05)
        done, writer = threading.Event(), threading.Thread(target=write)
        writer.start()
        try:
            self.some_writes()
            yield
            self.some_writes()
            n, rest = int(self.pg.sql("SELECT n FROM counter")), self.leader()
            wait_for("the source", lambda: rest.rows("counter")[0]["n"] > n, 90, 0.05)
        finally:
            done.set()
            writer.join()

    def some_writes(self):
        before = self.batches
        wait_for("writes", lambda: self.batches > before, 90)

    def agrees(self, text):
        wanted = {name: drasi.ordered(self.pg.rows(sql)) for name, (_, sql) in QUERIES.items()}

        def wrong():
            heard = {"Catalyst": self.events(), "Http": self.hook.events, "Grpc": self.ours.events,
                     "drasi.v1": self.theirs.events}
            got = {(who, q): folded(events, q) for who, events in heard.items() for q in QUERIES}
            got["StoredProc", "large"] = drasi.ordered(self.pg.rows("TABLE mirror"))
            got |= {(n.name, q): drasi.Rest(n).rows(q) for n in self.cluster.nodes for q in QUERIES}
            return [key for key, rows in got.items() if rows != wanted[key[1]]]
        becomes(wrong, [], f"{text}: all nodes and reactions have what SQL says")


def the_first_load(w):
    rest = w.leader()
    rest.source("shop", "PostgreSQL", **w.pg.properties(tables=["counter", "drivers"]))
    for name, (text, _) in QUERIES.items():
        rest.query(name, text, ["shop"], joins=[JOIN] if name == "sums" else [])
    rest.reaction("stream", "Catalyst", QUERIES, stream="results")
    rest.reaction("hook", "Http", QUERIES, url=w.hook.url)
    rest.reaction("ours", "Grpc", QUERIES, address=w.ours.address)
    rest.reaction("theirs", "Grpc", QUERIES, address=w.theirs.address, protocol="drasi.v1")
    rest.reaction("log", "Log", ["counter"])
    rest.reaction("mirror", "StoredProc", ["large"], **w.pg.properties(
        addedResultCommand="added(@id, @amount)", updatedResultCommand="updated(@id, @amount)",
        deletedResultCommand="deleted(@id)"))
    rest.source("shop", "PostgreSQL", **w.pg.properties(tables=["counter", "drivers", "orders"]))


def postgres_restarted(w):
    w.pg.restart()


def postgres_crashed(w):
    w.pg.crash()
    w.pg.start()


def catalyst_killed(w):
    w.broker.kill()
    w.some_writes()
    w.broker.start()


def leader_killed(w):
    node = w.leader().node
    node.kill()
    w.leader()
    node.start()


def leader_frozen(w):
    node = w.leader().node
    other = drasi.Rest(next(n for n in w.cluster.nodes if n is not node))
    node.server.freeze()
    try:
        n = int(w.pg.sql("SELECT n FROM counter"))
        wait_for("its successor", lambda: folded(w.ours.events, "counter")[0]["n"] > n, 90, 0.2)
        other.wait("sources", "shop")
    finally:
        node.server.process.send_signal(signal.SIGCONT)


def slot_dropped(w):
    def drop():
        with contextlib.suppress(Failed):
            return w.pg.sql("SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots;"
                            "SELECT pg_drop_replication_slot('drasi_default_shop'), 1")
    wait_for("the dropped slot", drop)
    says(w.leader(), "sources", "shop", "the slot was lost")


def failed_over(w):
    """The standby lacks the last transactions, which Drasi has seen. It takes over the port."""
    standby = w.running.add(Postgres(standby_of=w.pg, wal_sender_timeout="8s"))
    standby.sql("SELECT pg_promote()", "postgres")
    n = int(standby.sql("SELECT n FROM counter"))
    wait_for("later changes", lambda: folded(w.ours.events, "counter")[0]["n"] > n + 20, 90, 0.05)
    w.pg.crash()
    standby.port = w.pg.port
    standby.restart()
    w.pg = standby


def behind_reset(events, query):
    own = [e for e in list(events) if e["queryId"] == query]
    return own[[signals([e]) for e in own].index(["bootstrapCompleted"]) + 1:]


def promises(w):
    rest = w.leader()
    last = {q: rest.must("GET", f"/v1/continuousQueries/{q}/results")["sequence"] for q in QUERIES}
    heard = {"Catalyst": w.events, "Http": w.hook.events.copy, "Grpc": w.ours.events.copy,
             "drasi.v1": w.theirs.events.copy}

    def sequences(who, query):
        numbers = [e["sequence"] for e in behind_reset(heard[who](), query) if e["kind"] == "change"]
        return numbers if who == "Catalyst" else list(dict.fromkeys(numbers))
    for who in heard:
        for query in QUERIES:
            wanted = list(range(sequences(who, query)[0], last[query] + 1))
            becomes(lambda: sequences(who, query), wanted,
                    f"{who} has the {len(wanted)} events of '{query}' in order")

    def unlogged():
        lines = [line for node in w.cluster.nodes for line in open(node.log, encoding="utf-8")]
        seen = {json.loads(json.loads(line)["event"])["sequence"] for line in lines
                if "queryId" in line and line.endswith("}\n")}
        return set(range(min(seen), last["counter"] + 1)) - seen
    becomes(unlogged, set(), "Log has every event")


def failures_under_writes(running):
    w = World(running)

    def suffer(*failures):
        for failure in failures:
            with w.under_writes():
                failure(w)
            w.agrees(failure.__name__.replace("_", " "))
    suffer(the_first_load, postgres_restarted, leader_killed)
    if ALL:
        suffer(leader_frozen, *[postgres_crashed, leader_killed, catalyst_killed] * 3)
    steps = [u["after"]["n"] - u["before"]["n"] for e in behind_reset(w.events(), "counter")
             for u in e.get("updatedResults", [])]
    check(set(steps) == {1}, f"each of {len(steps)} transactions was seen once")
    suffer(*[slot_dropped, failed_over] * (3 if ALL else 1))
    promises(w)


def killed_in_a_load_and_in_a_transaction(running):
    rows = 40000
    pg = running.add(Postgres())
    pg.sql(f"CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t SELECT generate_series(1, {rows})")
    rest = drasi.single(running, [secret_store(running)])
    rest.source("shop", "PostgreSQL", **pg.properties(tables=["t"]))
    wait_for("the slot", lambda: pg.sql("SELECT confirmed_flush_lsn FROM pg_replication_slots"))
    rest.node.kill()
    pg.sql("DELETE FROM t WHERE id = 1")
    rest.node.start()
    rest.query("q", "MATCH (t:t) RETURN count(t) AS n", ["shop"])
    becomes(lambda: rest.rows("q"), [{"n": rows - 1}], "the load begins anew")
    first = rest.must("GET", "/v1/continuousQueries/q/results")["sequence"]
    before = rest.status("sources", "shop")["changes"]
    pg.sql("BEGIN; INSERT INTO t SELECT -generate_series(1, 1000); DELETE FROM t WHERE id < 0;"
           "DELETE FROM t; COMMIT")
    wait_for("its first parts", lambda: rest.status("sources", "shop")["changes"] > before + 2000,
             every=0.001)
    rest.node.kill()
    rest.node.start()
    becomes(lambda: rest.rows("q"), [{"n": 0}], "the transaction goes on")
    sequence = rest.must("GET", "/v1/continuousQueries/q/results")["sequence"]
    check(sequence - first == 1, "it is one event")
    check(rest.status("sources", "shop")["changes"] - before == 2000 + rows - 1,
          "and none of its parts came twice")


if __name__ == "__main__":
    main(failures_under_writes, killed_in_a_load_and_in_a_transaction)
