"""Steps of foreign_debezium.py with written events in a real Kafka: partitions and shared topics."""
import signal
import time

import draco
import drasi
from consumers import says
from debezium import ORDERS, Topic, event, shows, snapshot
from e2e import check, wait_for


def put(partition, key, v, op="u"):
    return partition, {"id": key}, event(op, {"id": key, "v": v})


def partitions_of_kafka(running, kafka):
    orders, _ = Topic(kafka, "shop.orders", 3), Topic(kafka, "shop.empty")
    cluster = drasi.cluster(running, flags=["--drasi.sources.timeout=2s"])
    rest = drasi.Rest(cluster.followers()[0])
    orders.send(put(0, "a", 1, "r"), put(1, "b", 2, "r"), put(2, "c", 3, "r"), put(0, "a", 4))
    rest.source("shop", "Debezium", brokers=[kafka.url], topics=["shop.orders", "shop.empty"])
    rest.query("q", ORDERS, ["shop"])
    check([r["v"] for r in rest.rows("q")] == [4, 2, 3], "a query waits for the load of all partitions")
    orders.send((1, {"id": "b"}, event("d", before={"id": "b"})), (1, {"id": "b"}, None), put(2, "d", 2, "c"),
                (2, {"schema": {"type": "struct"}, "payload": {"id": "c"}}, None))
    shows(rest, "a changed key, and a tombstone whose deletion was compacted", a=4, d=2)

    changes = rest.status("sources", "shop")["changes"]
    orders.send(*(put(i % 3, f"k{i % 3}", i) for i in range(300)))
    wait_for("a leader", cluster.leader, 60).kill()
    orders.send(*(put(i % 3, f"k{i % 3}", i) for i in range(300, 600)))
    rest = drasi.Rest(wait_for("a leader", cluster.leader, 60))
    shows(rest, "another leader goes on", a=4, d=2, k0=597, k1=598, k2=599)
    kafka.nodes[0].server.process.send_signal(signal.SIGSTOP)
    says(rest, "sources", "shop", "Kafka does not answer within 2 s")
    check(any(drasi.Rest(n).metric('drasi_source_failing{source="shop"}') for n in cluster.living()) and
          any("Kafka does not answer" in n.output() for n in cluster.living()), "so do metric and log")
    kafka.nodes[0].server.process.send_signal(signal.SIGCONT)
    orders.send(put(0, "a", 5))
    shows(rest, "it goes on when Kafka is back", a=5, d=2, k0=597, k1=598, k2=599)
    check(rest.status("sources", "shop")["changes"] == changes + 601, "each message has counted once")
    orders.send((0, None, event("t")))
    shows(rest, "a truncation")
    says(rest, "sources", "shop", "has several partitions")


def tables_in_topics_of_kafka(running, kafka):
    rest = drasi.single(running, ["--drasi.sources.timeout=2s"])
    shared, orders = Topic(kafka, "all"), Topic(kafka, "b.shop.orders")

    def send(table, op, key, v=None):
        row = {"id": key, "v": v}
        body = event(op, before=row, table=table) if op == "d" else event(op, row, table=table)
        shared.send((0, {"id": key}, body), *[(0, {"id": key}, None)] * (op == "d"))
    send("lines", "c", "a", 1)
    send("items", "c", "a", 2)
    orders.send(put(0, "a", 1), put(0, "b", 1))
    rest.source("shop", "Debezium", brokers=[kafka.url], topics=["all", orders.name])
    for table in ("lines", "items", "orders"):
        rest.query(table, f"MATCH (o:{table}) RETURN o.id AS id, o.v AS v", ["shop"])
    rest.node.stop()
    rest.node.start()
    send("items", "u", "a", 3)
    shows(rest, "two tables have the same key in one topic", "items", a=3)
    shows(rest, "and are kept apart", "lines", a=1)
    send("items", "d", "a")
    send("lines", "c", "b", 4)
    shows(rest, "a deletion and its tombstone spare the other table", "lines", a=1, b=4)
    send("items", "c", "b", 5)
    send("lines", "d", "b")
    send("items", "u", "b", 6)
    shows(rest, "a row keeps its id when the other one goes", "items", b=6)

    orders.send(*((0, {"id": "b"}, e) for e in snapshot("first", b=2)))
    shows(rest, "a snapshot whose last mark does not come removes nothing", "orders", a=1, b=2)
    says(rest, "sources", "shop", "has not ended")


def timers_wait_for_all_partitions(running, kafka):
    orders, rest = Topic(kafka, "c.shop.orders", 2), drasi.single(running)
    orders.send(put(0, "a", 0), put(1, "b", 0))
    rest.source("shop", "Debezium", brokers=[kafka.url], topics=[orders.name])
    rest.query("q", f"MATCH (o:orders) WHERE drasi.trueLater(o.v = 0, {int(time.time() + 120) * 1000}) "
               "RETURN o.id AS id, o.v AS v", ["shop"])
    rest.node.kill()
    orders.send(put(1, "b", 1))
    draco.restart_later(rest.node, 130)
    shows(rest, "a timer runs", a=0)
    check(drasi.ever_added(rest, "q") == ["a"], "after the changes before it")


def ten_times_the_messages(running, kafka):
    orders, rest = Topic(kafka, "d.shop.orders", 3), drasi.single(running)
    rest.source("shop", "Debezium", brokers=[kafka.url], topics=[orders.name])
    drasi.grows_linearly(rest, "shop", "MATCH (o:orders) RETURN count(o) AS n",
                         lambda ids: orders.send(*(put(i % 3, i, 0) for i in ids)), "messages")
