#!/usr/bin/python3
"""What Debezium's snapshots replace, and the warnings of rows and values that only a snapshot brings.
Events and Kafka are those of drasi_debezium.py."""
import itertools

import lib  # noqa: F401
import drasi
import kafka_broker
from consumers import becomes, says
from debezium import ORDERS, UNAVAILABLE, add, event, on_a_stream, shows, snapshot, with_schema
from e2e import check, dctl_ok, main, wait_for


def a_snapshot_replaces_its_table(running):
    _, rest, publish = on_a_stream(running)
    rest.source("shop", "Debezium", stream="changes", keys={"*": ["id"]}, snapshots="whole")
    rest.query("q", ORDERS, ["shop"])
    rest.query("lines", ORDERS.replace("orders", "lines"), ["shop"])
    publish(event("c", {"id": "l", "v": 1}, table="lines"), *snapshot("first", "true", "last", a=1, b=1, c=1))
    shows(rest, "the first snapshot", a=1, b=1, c=1)

    def state():
        return rest.status("sources", "shop")["changes"], rest.status("continuousQueries", "q")["sequence"]
    changes, sequence = state()
    publish(*snapshot("first_in_data_collection", a=2))
    wait_for("the first row", lambda: state()[0] == changes + 1)
    rest.node.kill()
    rest.node.start()
    publish(*snapshot("true", d=2))
    wait_for("the second row", lambda: state()[0] == changes + 2)
    publish(*snapshot("last_in_data_collection", c=1))
    shows(rest, "the second one removes the row that it lacks", a=2, c=1, d=2)
    check(state()[1] == sequence + 1, "in one step, also across a kill")
    shows(rest, "other tables stay", "lines", l=1)
    publish(*snapshot("incremental", a=3))
    shows(rest, "an incremental snapshot removes nothing", a=3, c=1, d=2)
    check(not rest.status("sources", "shop").get("warnings"), "without a warning so far")

    publish(event("c", {"id": "x", "v": 9}, db="other"))
    shows(rest, "another database shares the label", a=3, c=1, d=2, x=9)
    rest.node.stop()
    rest.node.start()
    publish(*snapshot("first", "last", a=4, c=4))
    shows(rest, "so a snapshot removes nothing", a=4, c=4, d=2, x=9)
    says(rest, "sources", "shop", "cannot replace its rows: another table has the same label")
    says(rest, "continuousQueries", "q", "or have stale ones")


def a_snapshot_may_be_partial(running):
    _, rest, publish = on_a_stream(running, "--drasi.sources.timeout=2s")
    publish(*snapshot("first", "true", "last", a=1, b=1, c=1), *snapshot("first", "last", a=2, b=2))
    rest.source("shop", "Debezium", stream="changes", keys={"*": ["id"]})
    rest.query("q", ORDERS, ["shop"])
    shows(rest, "a snapshot with a filter looks like a whole one", a=2, b=2)
    says(rest, "sources", "shop", "has removed the rows of 'orders' that it lacks")
    publish(*snapshot("last", a=3))
    shows(rest, "but one of a single row removes none", a=3, b=2)
    says(rest, "sources", "shop", "it has one row, and may have had a filter")
    rest.node.stop()
    rest.node.start()
    says(rest, "sources", "shop", "or have stale rows")
    says(rest, "sources", "shop", "a snapshot has removed")
    says(rest, "continuousQueries", "q", "or have stale ones")
    publish(*snapshot("first_in_data_collection", b=4))
    shows(rest, "one that breaks off removes none either", a=3, b=4)
    says(rest, "sources", "shop", "the snapshot of 'orders' has not ended")

    rest.source("shop", "Debezium", stream="changes", keys={"*": ["id"]}, snapshots="partial")
    check("has removed" not in warnings_of(rest), "the property ends the warning of removed rows")
    rest.dctl("sources", "load", "shop")
    shows(rest, "told so, a load brings the rows back", a=3, b=4, c=1)
    publish(*snapshot("first", "last", b=3, c=3))
    shows(rest, "and no snapshot removes any", a=3, b=3, c=3)
    becomes(lambda: rest.status("sources", "shop").get("warnings") or [], [], "or is warned of")


def warnings_of(rest):
    return " ".join(rest.status("sources", "shop")["warnings"])


def a_load_after_expiry_warns(running):
    broker, rest = running.add(kafka_broker.Broker()), drasi.single(running)

    def send(*events, topic="erp.dbo.orders"):
        """The row `b` goes to the last partition."""
        for one in events:
            key = (one["after"] or one["before"])["id"]
            add(broker, f"Struct{{id={key}}}".encode(), one, topic, -(key == "b"))

    def follow(topic):
        rest.source("shop", "Debezium", brokers=[broker.url], topics=[topic], keys={"*": ["id"]},
                    snapshots="whole")
    send(*snapshot("first", "true", "last", a=1, b=1, c=1))
    send(*[event("c", {"id": "l"}, table="lines")] * 2, topic="all")
    add(broker, b"Struct{id=gone}", None, "erp.dbo.orders")
    for topic in broker.topics.values():
        topic.low = 1
    follow("erp.dbo.orders")
    rest.query("q", ORDERS, ["shop"])
    shows(rest, "the load reads what is kept", b=1, c=1)
    says(rest, "sources", "shop", "topic 'erp.dbo.orders' dropped up to 1 messages unread")
    rest.node.stop()
    rest.node.start()
    send(event("c", {"id": "d", "v": 1}))
    shows(rest, "after a restart", b=1, c=1, d=1)
    says(rest, "sources", "shop", "let Debezium take a whole snapshot")
    send(*snapshot("first", "last", a=2, b=2), event("d", before={"id": "b"}))
    add(broker, b"Struct{id=b}", None, "erp.dbo.orders")
    send(event("c", {"id": "e", "v": 2}))
    shows(rest, "a snapshot, and a deletion with a tombstone whose key is no JSON", a=2, e=2)
    becomes(lambda: warnings_of(rest), "", "the warning ends")
    check(not rest.metric('drasi_dead_total{source="shop"}'), "no tombstone was a dead change")

    send(*snapshot("first", "last", a=3, b=3), topic="all")
    follow("all")
    shows(rest, "a shared topic, with the snapshot of one of its tables", a=3, b=3)
    says(rest, "sources", "shop", "topic 'all' dropped")

    split = broker.topics["split.dbo.orders"] = kafka_broker.Topic({})
    split.others.append(kafka_broker.Topic({}))
    send(*snapshot("first", "true", "last", a=4, b=4, c=4), topic="split.dbo.orders")
    split.others[0].low = 1
    follow("split.dbo.orders")
    shows(rest, "two partitions, of which one has kept the beginning of the snapshot", a=4, c=4)
    says(rest, "sources", "shop", "dropped up to 1 messages unread")
    rest.node.stop()
    rest.node.start()
    says(rest, "sources", "shop", "run dctl sources load before that")
    dctl_ok(rest.node.address, "sources", "load", "shop")
    says(rest, "sources", "shop", "delete the topic before that")
    send(*snapshot("first", "true", "last", a=5, b=5, c=5), topic="split.dbo.orders")
    shows(rest, "a snapshot after the load", a=5, b=5, c=5)
    becomes(lambda: "dropped" in warnings_of(rest), False, "ends the warning")


def only_a_snapshot_that_ends_removes_rows(running):
    broker, rest = running.add(kafka_broker.Broker()), drasi.single(running, ["--drasi.sources.timeout=3s"])
    clock = itertools.count(1767225600000)

    def send(*events, table="orders"):
        for one in events:
            one["source"] |= {"table": table, "ts_ms": one["source"].get("at") or next(clock)}
            add(broker, {"id": one["after"]["id"]}, one, f"dbo.{table}")

    def warns():
        says(rest, "sources", "shop", "the snapshot of 'orders' has not ended")
        says(rest, "continuousQueries", "q", "or have stale ones")

    def is_silent():
        becomes(lambda: (warnings_of(rest), rest.status("continuousQueries", "q")["warnings"]), ("", []),
                "without a warning")
    send(*snapshot("first", "true", "true", "last_in_data_collection", a=1, b=1, c=1, d=1))
    send(*snapshot("last", l=1), table="lines")
    rest.source("shop", "Debezium", brokers=[broker.url], topics=["dbo.orders", "dbo.lines"],
                snapshots="whole")
    rest.query("q", ORDERS, ["shop"])
    send(*snapshot("first", "true", a=2, b=2))
    shows(rest, "silence removes no row", a=2, b=2, c=1, d=1)
    warns()
    last = event("r", {"id": "c", "v": 2}, snapshot="last", at=next(clock))
    send(last, last, event("u", {"id": "a", "v": 3}))
    shows(rest, "a late last row does, and no more if it is repeated", a=3, b=2, c=2)
    is_silent()

    send(*snapshot("first_in_data_collection", a=4), event("u", {"id": "b", "v": 4}))
    shows(rest, "a connector that goes on streaming removes no row", a=4, b=4, c=2)
    warns()
    send(*snapshot("last", a=5))
    shows(rest, "nor does a last row behind that", a=5, b=4, c=2)
    rest.dctl("sources", "load", "shop")
    wait_for("the load", lambda: '"load":2' in rest.node.output())
    rest.wait("sources", "shop")
    says(rest, "sources", "shop", "it was interrupted")
    shows(rest, "nor a load", a=5, b=4, c=2)
    rest.node.stop()
    send(*snapshot("last_in_data_collection", b=6))
    rest.node.start()
    shows(rest, "a snapshot of one row replaces the rows", b=6)
    is_silent()
    send(*snapshot("first", c=7))
    shows(rest, "the only row of the first table has no last mark", b=6, c=7)
    warns()
    send(*snapshot("last", l=2), table="lines")
    shows(rest, "so the end of the last table counts", c=7)
    is_silent()
    send(*snapshot("last", d=7))
    shows(rest, "but a row that is only late removes none", c=7, d=7)

    send(*snapshot("first", "true", c=8, d=8), event("u", {"id": "c", "v": 9}))
    shows(rest, "a change interrupts a snapshot", c=9, d=8)
    warns()
    rest.node.kill()
    rest.node.start()
    send(*snapshot("last", e=8))
    shows(rest, "its last row removes none after a restart either", c=9, d=8, e=8)
    says(rest, "sources", "shop", "may be the end of a snapshot that broke off")
    send(*snapshot("last", e=9))
    shows(rest, "the next snapshot does", e=9)
    is_silent()


def what_was_never_sent_is_reported(running):
    broker, rest = running.add(kafka_broker.Broker()), drasi.single(running)
    tables, clock = ["orders", "young", "filtered", "compacted", "cut"], itertools.count(1767225600000)

    def change(op, key, table="orders", mark=None, **values):
        row = {"id": key, "v": 1, "text": None, **values}
        return event(op, *((None, row) if op == "d" else (row,)), table=table, snapshot=mark,
                     ts_ms=next(clock))

    def send(*events):
        for one in events:
            body = one.get("payload", one)
            key = (body["after"] or body["before"])["id"]
            add(broker, {"id": key}, one, f"dbo.{body['source']['table']}")

    def follow(**more):
        rest.source("shop", "Debezium", brokers=[broker.url], topics=[f"dbo.{t}" for t in tables],
                    snapshots="whole", **more)

    def snapshot_ends_it(v, keys="ab", op="r", **values):
        says(rest, "continuousQueries", "q", "may have left out")
        marks = ["first", "last"][-len(keys):]
        send(*(change(op, key, mark=mark, v=v, **values) for key, mark in zip(keys, marks)))
        shows(rest, "a snapshot", **dict.fromkeys(keys, v))
        becomes(lambda: (warnings_of(rest), rest.status("continuousQueries", "q")["warnings"]), ("", []),
                "ends the warnings of source and query")
    repeated = [change(op, "a", "young") for op in "cud"]
    send(*repeated, *repeated[1:], change("r", "a", "filtered", "last"), change("u", "b", "filtered"),
         change("u", "a", "compacted"), change("r", "a", "cut", "first_in_data_collection"),
         change("u", "b", "cut"), change("c", "a"), change("u", "a"))
    broker.topics["dbo.compacted"].config = broker.topics["dbo.cut"].config = {"cleanup.policy": "compact"}
    follow(keys={"orders": ["id"]})
    rest.query("q", "MATCH (o:orders) WHERE o.text IS NULL RETURN o.id AS id, coalesce(o.more, o.v) AS v",
               ["shop"])
    send(change("u", "a", v=2, empty=None))
    shows(rest, "repeated events, a filter, compaction, a new table and an empty column", a=2)
    check(warnings_of(rest) == "", f"cause no warning: {warnings_of(rest)}")

    send(change("d", "a"), change("d", "old"))
    says(rest, "sources", "shop", "table 'orders' has had no snapshot")
    says(rest, "continuousQueries", "q", "may have left out rows of 'orders'")
    check("drasi.dead" not in str(rest.status("continuousQueries", "q")["warnings"]), "no change is dead")
    check(rest.metric('drasi_omitted_total{source="shop"}') == 1, "the metric counts it")
    rest.node.stop()
    rest.node.start()
    says(rest, "sources", "shop", "it may lack rows of 'orders', or have stale rows: let Debezium")
    says(rest, "sources", "shop", "snapshot.mode=always")
    snapshot_ends_it(3, "a")
    send(change("u", "a", more=4))
    says(rest, "sources", "shop", "table 'orders' has the new column 'more'")
    snapshot_ends_it(5, op="c", newer=1)  # as Debezium's ReadToInsertEvent writes it
    send(change("u", "unknown", text=UNAVAILABLE))
    says(rest, "sources", "shop", "no element that has them: let Debezium take a whole snapshot")
    check("64 KiB" not in warnings_of(rest), "no other cause is named")
    snapshot_ends_it(6)
    send(change("d", "b"), change("c", "c", text=UNAVAILABLE))
    says(rest, "sources", "shop", "REPLICA IDENTITY FULL")
    snapshot_ends_it(7)

    rest.node.stop()
    send(with_schema(change("u", "a", more=8, first=1), v={"optional": False}, more={"default": 8},
                     first={"optional": True}))
    rest.node.start()
    says(rest, "sources", "shop", "table 'orders' has the new column 'more'")
    check("'v'" not in warnings_of(rest) and "'first'" not in warnings_of(rest),
          "after a start, a column is new only if no row has it and it has a default")
    send(change("u", "a", rank=1))
    says(rest, "sources", "shop", "the new column 'rank'")
    got = dctl_ok(rest.node.address, "-o", "json", "sources", "get", "shop").out
    check("(and 1 more: see dctl sources get shop)" in got, "the incident counts the other")
    snapshot_ends_it(9)

    follow(keys={"ordres": ["id"]})
    says(rest, "sources", "shop", "'keys' names the label 'ordres', which no row has")
    check("lack" not in warnings_of(rest), "a load does not bring the other warnings back")
    tables.append("added")
    send(change("u", "a", "added"))
    follow(keys={"ordres": ["id"]})
    says(rest, "sources", "shop", "table 'added' has had no snapshot")


def a_load_of_an_expired_stream_warns(running):
    broker, rest, publish = on_a_stream(running)
    publish(*snapshot("first", "true", "last", a=1, b=1, c=1))
    dctl_ok(broker.address, "streams", "purge", "changes")
    publish(event("c", {"id": "d", "v": 1}), event("c", {"id": "l"}, table="lines"))
    rest.source("shop", "Debezium", stream="changes", keys={"*": ["id"]}, snapshots="whole")
    rest.query("q", ORDERS, ["shop"])
    shows(rest, "the load reads what is kept", d=1)
    says(rest, "sources", "shop", "dropped the events 1 to 3 unread")
    publish(*snapshot("first", "last", a=2, d=2))
    shows(rest, "a snapshot brings the others", a=2, d=2)
    check("dropped the events" in warnings_of(rest), "the warning stays for the other table")
    publish(event("r", {"id": "m"}, table="lines", snapshot="last"),
            event("d", before={"id": "m"}, table="lines"), event("u", {"id": "a", "v": 3}))
    shows(rest, "a snapshot of one row comes when the table has another", a=3, d=2)
    check("dropped the events" in warnings_of(rest), "so the warning stays")
    publish(event("r", {"id": "l"}, table="lines", snapshot="last"))
    becomes(lambda: "dropped the events" in warnings_of(rest), False, "until it has the only row")
    dctl_ok(broker.address, "streams", "purge", "changes")
    dctl_ok(rest.node.address, "sources", "load", "shop")
    says(rest, "sources", "shop", "dropped the events 1 to 11 unread")
    publish(event("c", {"v": 1}))
    says(rest, "sources", "shop", "a change cannot be read")
    check("dropped the events" in warnings_of(rest), "another warning does not hide it")
    dctl_ok(broker.address, "streams", "delete", "changes")
    dctl_ok(broker.address, "streams", "create", "changes")
    publish(*snapshot("first", "last", a=3, d=3))
    shows(rest, "a new stream is loaded", a=3, d=3)
    becomes(lambda: "dropped the events" in warnings_of(rest), False, "which ends the warning too")


def a_changed_key_or_type_is_reported(running):
    broker, rest = running.add(kafka_broker.Broker()), drasi.single(running)
    clock = itertools.count(1767225600000)

    def send(op, key, v, kind, mark=None):
        body = event(op, {"id": key["id"], "v": v}, snapshot=mark, ts_ms=next(clock))
        add(broker, key, with_schema(body, id={"type": "string"}, v={"type": kind}), "dbo.orders")

    def snapshot_ends_it(v, kind, **more):
        for key, mark in (("a", "first"), ("b", "last")):
            send("r", {"id": key, **more}, v, kind, mark)
        send("u", {"id": "a", **more}, v * 2, kind)
        shows(rest, "a snapshot and a change", a=v * 2, b=v)
        becomes(lambda: (warnings_of(rest), rest.status("continuousQueries", "q")["warnings"]), ("", []),
                "leave no warning")
    send("c", {"id": "a"}, 0, "int32")
    rest.source("shop", "Debezium", brokers=[broker.url], topics=["dbo.orders"], snapshots="whole")
    rest.query("q", ORDERS, ["shop"])
    snapshot_ends_it(1, "int32")
    send("u", {"id": "a"}, 3, "int64")
    shows(rest, "a wider integer", a=3, b=1)
    check(warnings_of(rest) == "", f"is no other type: {warnings_of(rest)}")
    send("u", {"id": "a"}, "x", "string")
    says(rest, "sources", "shop", "column 'v' of 'orders' has another type")
    says(rest, "continuousQueries", "q", "may have left out values of 'v'")
    snapshot_ends_it("y", "string")
    send("u", {"id": "a", "line": 1}, "z", "string")
    says(rest, "sources", "shop", "the key of 'orders' has other columns")
    rest.node.stop()
    rest.node.start()
    says(rest, "continuousQueries", "q", "may have left out rows of 'orders', or have stale ones")
    snapshot_ends_it("z", "string", line=1)
    snapshot_ends_it(4, "int32", part=1)  # both have changed while the connector was stopped


main(a_snapshot_replaces_its_table, a_snapshot_may_be_partial, a_load_after_expiry_warns,
     a_load_of_an_expired_stream_warns, only_a_snapshot_that_ends_removes_rows,
     what_was_never_sent_is_reported, a_changed_key_or_type_is_reported)
