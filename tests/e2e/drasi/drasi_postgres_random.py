"""Random schema changes, loads and large transactions. Every event must lead to the rows that SQL
gave after a commit, and the commits must come in their order. DRAFT_SEED picks one seed."""
import json
import os
import random
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
import drasi  # noqa: E402
from e2e import ALL, Failed, check, main, note, wait_for  # noqa: E402
from shop import Shop  # noqa: E402

SCHEMA = """
CREATE TABLE orders (id int PRIMARY KEY, amount int, extra int);
CREATE TABLE lines (id serial PRIMARY KEY, order_id int, qty int);
CREATE TABLE staff (id serial PRIMARY KEY);
CREATE TABLE clock (id int PRIMARY KEY, n int);
CREATE SEQUENCE ids;
INSERT INTO clock VALUES (1, 0);
CREATE PROCEDURE sell(n int) LANGUAGE sql AS $$
    WITH made AS (INSERT INTO orders (id, amount) SELECT nextval('ids'), i % 97
                  FROM generate_series(1, n) i RETURNING id)
    INSERT INTO lines (order_id, qty) SELECT id, 1 + id % 5 FROM made $$;
CALL sell(1200);
"""
QUERIES = {
    "lonely": ("MATCH (o:orders) WHERE NOT EXISTS { (o)-[:OF]-(:lines) } RETURN o.id",
               "SELECT id FROM orders o WHERE NOT EXISTS (SELECT FROM lines WHERE order_id = o.id)"),
    "sums": ("MATCH (l:lines)-[:OF]-(o:orders) "
             "RETURN l.qty, count(*) AS n, sum(o.amount) AS amount, count(o.extra) AS extras",
             "SELECT qty, count(*) AS n, sum(amount) AS amount, count(extra) AS extras "
             "FROM lines JOIN orders o ON o.id = order_id GROUP BY qty"),
    "large": ("MATCH (o:orders) WHERE o.amount % 10 = 0 RETURN o.id, o.amount, o.extra",
              "SELECT id, amount, extra FROM orders WHERE amount % 10 = 0"),
    "staff": ("MATCH (s:staff) RETURN count(s) AS n", "SELECT count(*) AS n FROM staff"),
    "clock": ("MATCH (c:clock) RETURN c.n", "SELECT n FROM clock"),
}
JOIN = {"id": "OF", "keys": [{"label": "orders", "property": "id"},
                             {"label": "lines", "property": "order_id"}]}
LOOK = "SELECT json_build_object(%s)::jsonb;" % ", ".join(
    f"'{name}', (SELECT coalesce(json_agg(r), '[]') FROM ({sql}) r)"
    for name, (_, sql) in QUERIES.items())


def steps(r, all_tables):
    """Each step is a list of transactions."""
    some, n = f"id % {r.randint(2, 9)} = 1", r.randint(1, 50)
    small = f"CALL sell({r.randint(1, 9)}); UPDATE orders SET amount = amount + 10 WHERE id % 211 = {n}"
    return [
        [small], [small, small], [f"DELETE FROM lines WHERE id % 307 = {n}"],
        [f"CALL sell({r.randint(600, 1300)})"],
        [f"DELETE FROM lines WHERE order_{some}; DELETE FROM orders WHERE {some}"],
        ["UPDATE lines SET order_id = -order_id; UPDATE orders SET id = -id"],
        [f"CREATE TEMP TABLE old ON COMMIT DROP AS TABLE lines; {r.choice(['TRUNCATE', 'DELETE FROM'])}"
         " lines; INSERT INTO lines TABLE old"],
        ["TRUNCATE orders, lines; CALL sell(1100)"],
        [f"ALTER TABLE staff ADD c{r.getrandbits(40)} text; INSERT INTO staff VALUES (DEFAULT)", small],
        [f"ALTER TABLE orders DROP extra, ADD extra int DEFAULT {r.choice([n, 'NULL'])}", small],
        [f"ALTER TABLE orders ALTER amount TYPE {r.choice(['int', 'int8'])} USING amount + {n}", small],
        [f"CALL sell(700); ALTER TABLE lines ALTER qty TYPE int USING (qty + {n}) % 7; CALL sell(2)"],
        [f"ALTER TABLE orders ALTER extra SET DEFAULT {n}; GRANT SELECT ON lines TO PUBLIC", small],
        [f"ALTER TABLE lines REPLICA IDENTITY {r.choice(['FULL', 'DEFAULT'])}", small],
        ["ALTER TABLE lines RENAME TO away", "INSERT INTO staff VALUES (DEFAULT)",
         "INSERT INTO orders (id, amount) VALUES (nextval('ids'), 10);"
         "INSERT INTO away (order_id, qty) VALUES (currval('ids'), 1)",
         "ALTER TABLE away RENAME TO lines"],
        ["ALTER TABLE lines SET UNLOGGED", "CALL sell(30)", "ALTER TABLE lines SET LOGGED"]
        if all_tables else ["CLUSTER lines USING lines_pkey"],
    ]


class Judge:
    """Knows what SQL gave after each commit, and reads each query's events from its outbox."""

    def __init__(self, shop):
        self.shop, self.states, self.done = shop, [json.loads(shop.sql(LOOK))], ["the start"]
        self.rows, self.sequence, self.at, self.events = {}, {}, dict.fromkeys(QUERIES, 0), 0
        for name in QUERIES:
            page = self.results(name)
            self.rows[name] = dict(zip(page["signatures"], page["rows"]))
            self.sequence[name] = page["sequence"]

    def results(self, name, limit=1000):
        return self.shop.rest.must("GET", f"/v1/continuousQueries/{name}/results?limit={limit}")

    def commit(self, transactions, pause):
        script, look = "", LOOK
        for t in transactions:
            if "RENAME TO" in t:
                look = LOOK.replace("lines", t.split()[-1])
            script += f"BEGIN; {t}; COMMIT; {look} DO 'BEGIN PERFORM pg_sleep({pause}); END';\n"
        self.states += map(json.loads, self.shop.sql(script).splitlines())
        self.done += transactions

    def wanted(self, name, at):
        return drasi.ordered(self.states[at][name])

    def take(self, name, event):
        before = drasi.ordered(self.rows[name].values())
        drasi.fold(self.rows[name], event)
        rows = drasi.ordered(self.rows[name].values())
        later = [at for at in range(self.at[name] + 1, len(self.states))
                 if self.wanted(name, at) == rows]
        again = [row for row in event["addedResults"] if row in event["deletedResults"]]
        if not later or rows == before or again:
            raise Failed(f"event {event['sequence']} of '{name}' follows no commit of "
                         f"{self.done[self.at[name]:]!s:.3000}: {event!s:.1500}")
        self.at[name] = later[0]
        self.events += 1

    def read_events(self, name):
        newest, whole = self.results(name, 1)["sequence"], None
        if newest == self.sequence[name]:
            return
        watch = drasi.Watch(self.shop.rest.node,
                            f"/v1/continuousQueries/{name}/watch?afterSequence={self.sequence[name]}")
        wait_for("the events", lambda: any(e["sequence"] == newest and not e.get("more")
                                           for e in list(watch.events)), 90, 0.005)
        watch.close()
        for page in (e for e in watch.events if e["sequence"] <= newest and e["kind"] == "change"):
            whole = {key: whole[key] + value if whole and isinstance(value, list) else value
                     for key, value in page.items()}
            if not page.get("more"):
                self.take(name, whole)
                whole = None
        self.sequence[name] = newest

    def catch_up(self):
        def agrees(name):
            self.read_events(name)
            return drasi.ordered(self.rows[name].values()) == self.wanted(name, -1)
        for name in reversed(QUERIES):
            wait_for(f"the rows of '{name}' after {self.done[-6:]}", lambda: agrees(name), 90, 0.05)


def one_seed(running, seed, rounds):
    r, all_tables = random.Random(seed), seed % 2 == 1
    shop = Shop(running)
    shop.sql(SCHEMA)
    if all_tables:
        shop.sql("CREATE PUBLICATION everything FOR ALL TABLES", "postgres")
    shop.source("orders", "lines", "staff", "clock",
                **({"publication": "everything"} if all_tables else {}))
    for name, (text, _) in QUERIES.items():
        shop.query(name, text, None, joins=[JOIN] if "OF" in text else [])
    judge, order = Judge(shop), []
    for number in range(rounds):
        transactions = []
        for _ in range(r.randint(1, 3)):
            choices = steps(r, all_tables)
            order = order or r.sample(range(len(choices)), len(choices))
            transactions += choices[order.pop()]
        accident = r.choice(["load before", "load after", "kill", *[None] * 4])
        if accident == "load before":
            shop.rest.dctl("sources", "load", "shop")
        judge.commit([*transactions, f"UPDATE clock SET n = {number + 1}"], r.choice([0, 0, 0.05]))
        if accident == "load after":
            shop.rest.dctl("sources", "load", "shop")
        elif accident == "kill":
            shop.rest.node.kill()
            shop.rest.node.start(150)  # a third kill within a minute makes a node apply its whole log again
        judge.catch_up()
    note(f"{shop.loads()} loads, {shop.copies()} single tables")
    check(judge.events > rounds,
          f"seed {seed}: {judge.events} events follow {len(judge.states) - 1} commits")
    shop.rest.node.stop()
    shop.pg.stop()


def every_event_follows_a_commit(running):
    chosen = os.environ.get("DRAFT_SEED")
    for seed in [int(chosen)] if chosen else range(1, 9 if ALL else 2):
        note(f"seed {seed}")
        one_seed(running, seed, 40 if ALL else 9)


if __name__ == "__main__":
    main(every_event_follows_a_commit)
