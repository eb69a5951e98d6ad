#!/usr/bin/python3
"""Timers wait for their sources: a delay may make a row late, but never makes one appear."""
import json
import time

import lib  # noqa: F401
import draco
import drasi
import mysql_server
from consumers import Consumer, becomes, catalyst, says
from drasi import ever_added
from e2e import ALL, VALUE, check, dctl, client, dctl_ok, main, wait_for
from postgres_server import Postgres, secret_store

SPAN_S = 4
UNPAID = (f"MATCH (o:orders) WHERE drasi.trueFor(o.paid IS NULL, duration('PT{SPAN_S}S')) "
          "RETURN o.id AS id")


def outlast_timers():
    end = time.monotonic() + SPAN_S + 3
    wait_for("the deadlines", lambda: time.monotonic() > end, every=0.2)


def has(rest, query, key):
    wait_for(f"row {key} of {query}", lambda: {"id": key} in rest.rows(query), 180, 0.1)


class Orders:
    """The database notes the times, so that a slow machine changes what is expected."""

    def __init__(self, db, now):
        self.db, self.now = db, now
        db.sql("CREATE TABLE orders (id int PRIMARY KEY, placed bigint, paid bigint)")

    def place(self, key):
        return f"INSERT INTO orders VALUES ({key}, {self.now}, NULL);"

    def pay(self, key):
        return f"UPDATE orders SET paid = {self.now} WHERE id = {key};"

    def some(self, first):
        """Five are paid at once, and the sixth never."""
        keys = range(first, first + 5)
        return "".join([*map(self.place, keys), *map(self.pay, keys), self.place(first + 5)])

    def judge(self, reported):
        waits = {o["id"]: o["wait"] for o in self.db.rows("SELECT id, paid - placed AS wait FROM orders")}
        late = [key for key, s in waits.items() if s is None or s > SPAN_S + 2]
        prompt = [key for key, s in waits.items() if s is not None and s < SPAN_S - 1]
        check(prompt and not set(prompt) & set(reported), f"none of {len(prompt)} paid orders: {reported}")
        check(all(reported.count(key) == 1 for key in late), f"each of {late} once")


class Reminders(Consumer):
    """Creates a job for each row that comes. Its key is the row's signature, not the order."""

    def __init__(self, hub):
        self.hub, self.extension = hub, hub.publish("remind")
        super().__init__()

    def take(self, request, context):
        self.events.clear()
        answer = super().take(request, context)
        for event in self.events:
            for signature, row in zip(event["addedSignatures"], event["addedResults"]):
                self.hub.create(self.extension, idempotencyKey=f"row-{signature}",
                                properties={"order": str(row["id"])})
        return answer

    def orders(self):
        return sorted(int(e["properties"]["order"]) for e in self.hub.executions())


def only_unpaid_orders_of_postgres_get_jobs(running):
    pg, jobs = running.add(Postgres()), running.add(Reminders(draco.start_one(running)))
    orders = Orders(pg, "floor(extract(epoch FROM clock_timestamp()))")
    cluster = drasi.cluster(running, flags=[secret_store(running)])
    rest = drasi.Rest(cluster.nodes[0])
    pg.sql("CREATE TABLE bulk (id int PRIMARY KEY)")
    rest.source("shop", "PostgreSQL", **pg.properties(tables=["orders", "bulk"]))
    rest.query("all", "MATCH (o:orders) RETURN o.id AS id", ["shop"])
    rest.query("late", UNPAID, ["shop"])
    rest.reaction("remind", "Grpc", ["late"], address=jobs.address)
    rest.wait("reactions", "remind")

    def reminded(key):
        wait_for(f"the job of order {key}", lambda: key in jobs.orders(), 180, 0.2)
        orders.judge(jobs.orders())
    pg.sql(orders.place(0))
    becomes(jobs.orders, [0], "a timer runs although nothing more is written")

    pg.sql(orders.place(1))
    has(rest, "all", 1)
    for node in cluster.nodes:
        node.kill()
    pg.sql(orders.pay(1) + orders.place(2) + orders.some(10))
    outlast_timers()
    pg.sql(orders.pay(2))
    cluster.start()
    reminded(15)

    pg.sql(orders.place(3))
    has(rest, "all", 3)
    leader = wait_for("a leader", cluster.leader, 60)
    leader.server.freeze()  # it keeps the slot, so the next leader cannot read
    pg.sql(orders.pay(3) + orders.some(20))
    outlast_timers()
    leader.kill()
    reminded(25)

    pg.sql(f"{orders.place(4)} INSERT INTO bulk SELECT generate_series(1, {300000 if ALL else 20000});"
           f"{orders.pay(4)} SET synchronous_commit = off; {orders.some(30)}")
    reminded(35)


def only_unpaid_orders_of_mysql_are_reported(running):
    db, rest = mysql_server.Mysql(running), drasi.single(running, [mysql_server.secret_store(running)])
    orders = Orders(db, "UNIX_TIMESTAMP()")
    draco.restart_later(rest.node, 120)  # so the database's clock is behind
    rest.source("shop", "MySQL", **db.properties(tables=["orders"]))
    rest.query("all", "MATCH (o:orders) RETURN o.id AS id", ["shop"])
    rest.query("late", UNPAID, ["shop"])
    db.sql(orders.place(1))
    has(rest, "all", 1)
    rest.node.kill()
    db.sql(orders.pay(1) + orders.place(2) + orders.some(10))
    db.sql(f"BEGIN; {orders.place(3)} DO SLEEP({SPAN_S + 3}); COMMIT;"  # it counts from its commit
           f"UPDATE orders SET placed = {orders.now}, paid = placed WHERE id = 3")
    db.sql(orders.pay(2))
    rest.node.start()
    has(rest, "late", 15)
    db.sql(orders.some(20) + "FLUSH BINARY LOGS")
    has(rest, "late", 25)
    orders.judge(ever_added(rest, "late"))


def a_source_that_is_down_is_named(running):
    pg, blueprint = running.add(Postgres()), running.cluster(1)
    rest = drasi.single(running, [secret_store(running), f"--service.entrypoint=http://{blueprint.endpoint}"])
    pg.sql("CREATE TABLE orders (id int PRIMARY KEY, placed timestamptz DEFAULT now())")
    rest.source("shop", "PostgreSQL", **pg.properties(tables=["orders"]))
    spec = {"query": "MATCH (o:orders) WHERE o.placed < datetime.realtime() - duration({minutes: 2}) "
                     "RETURN o.id AS id", "sources": {"subscriptions": [{"id": "shop"}]}}
    rest.refuses(400, "'spec.sourceWaitMax' must be", "PUT", "/v1/continuousQueries/q",
                 spec | {"sourceWaitMax": 5})
    for name, wait in ("waits", ""), ("limited", "10s"), ("never", 0):
        made = rest.must("PUT", f"/v1/continuousQueries/{name}", spec | {"sourceWaitMax": wait})
        check(made["spec"].get("sourceWaitMax") == (str(wait) or None), f"the wait {wait!r} is stored")
    rest.query("all", "MATCH (o:orders) RETURN o.id AS id", ["shop"])
    rest.wait("continuousQueries", "waits")
    pg.sql("INSERT INTO orders VALUES (1)")
    has(rest, "all", 1)
    pg.crash()
    draco.restart_later(rest.node, 160)

    has(rest, "never", 1)
    has(rest, "limited", 1)
    says(rest, "continuousQueries", "limited", "timers ran without source 'shop'")
    says(rest, "continuousQueries", "waits", "s for source 'shop'")
    check(rest.rows("waits") == [], "the row waits")
    series = 'drasi_timers_waiting_seconds{source="shop"}'
    becomes(lambda: (rest.metric(series) or 0) >= 40, True, "a metric has the delay")
    wait_for("a finding", lambda: "Source shop is failing, and timers wait for it" in dctl(
        blueprint.endpoint, "status", "--timeout=30s").out, 60, 0.5)
    pg.start()
    has(rest, "waits", 1)
    becomes(lambda: (rest.metric(series), rest.status("continuousQueries", "waits")["warnings"]), (None, []),
            "both end when the source is back")


def streams_records_queries_and_pushes(running):
    """Order 1 is paid while Drasi is stopped, and order 2 never. The deadline passes by a start with a
    later clock."""
    (broker, flag), blueprint = catalyst(running), running.cluster(1)
    rest = drasi.single(running, [flag, f"--service.entrypoint=http://{blueprint.endpoint}"])
    dctl_ok(broker.address, "streams", "create", "s")

    def write(key, data):
        dctl_ok(broker.address, "events", "produce", "--stream", "s", "-t", "t", "--subject", key,
                json.dumps({"data": data}))
        with client(blueprint.endpoint) as kv:
            kv.set(key, data)
    rest.source("stream", "Catalyst", stream="s", label="Value")
    rest.source("records", "Blueprint", types=[VALUE])
    rest.query("copy", "MATCH (v:Value) RETURN v.data AS data", ["stream"])
    rest.source("chain", "Query", query="copy", label="Value")
    rest.source("pushed")
    names = "stream", "records", "chain", "pushed"
    for name in names:
        rest.query(f"{name}-all", "MATCH (v:Value) RETURN v.data AS id", [name])
        rest.query(name, "MATCH (v:Value) WHERE drasi.trueFor(v.data STARTS WITH 'open', duration('PT2M')) "
                   "RETURN v.data AS id", [name])
    for key in "12":
        write(key, f"open {key}")
        rest.push("pushed", drasi.node(key, "Value", data=f"open {key}"))
    for name in names:
        has(rest, f"{name}-all", "open 2")
    rest.node.kill()
    write("1", "paid")
    dctl_ok(broker.address, "events", "produce", "--stream", "s", "-t", "t", "--subject", "3", "-x",
            "delayms=3600000", "{}")
    started = time.monotonic()
    draco.restart_later(rest.node, 130)
    rest.push("pushed", drasi.node("1", "Value", data="paid"))
    within_grace = time.monotonic() - started < 5
    for name in names if within_grace else names[:-1]:
        has(rest, name, "open 2")
        check(ever_added(rest, name) == ["open 2"], f"{name}: only the unpaid order")


if __name__ == "__main__":
    main(only_unpaid_orders_of_postgres_get_jobs, only_unpaid_orders_of_mysql_are_reported,
         a_source_that_is_down_is_named, streams_records_queries_and_pushes)
