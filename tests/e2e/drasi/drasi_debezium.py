#!/usr/bin/python3
"""The source Debezium, on a stream of Catalyst and on topics of Kafka. The events are written here as
Debezium's manual has them. Kafka is the scripted broker; foreign_debezium.py has the real programs."""
import base64
import os
import ssl
import time

import lib  # noqa: F401
import draco
import drasi
import kafka_broker
from certificates import Authority
from consumers import becomes, published, says
from debezium import ORDERS, UNAVAILABLE, add, event, on_a_stream, shows, with_schema
from e2e import ALL, check, main, processes, wait_for

CONNECT, TIME, DATA = "org.apache.kafka.connect.data.", "io.debezium.time.", "io.debezium.data."
DAY = {"year": 2026, "month": 1, "day": 31, "specialValue": None}
CLOCK = {"hour": 1, "minute": 2, "second": 3, "nanos": 4, "precision": 9}
PICOS = {"hour": 1, "minute": 2, "second": 3, "picoseconds": 123456789012}


def unscaled(n):
    return base64.b64encode(n.to_bytes(n.bit_length() // 8 + 1, "big", signed=True)).decode()


def decimal(scale):
    return {"name": CONNECT + "Decimal", "parameters": {"scale": str(scale)}}


# The schema, the value as it is sent, and as a query shows it.
TYPES = [
    (decimal(2), unscaled(-25600), -256), (decimal(3), unscaled(5), 0.005), (decimal(2), unscaled(0), 0),
    (decimal(0), unscaled(10**30 + 1), 10**30 + 1), (decimal(2), 12.5, 12.5),
    ({"name": DATA + "VariableScaleDecimal"}, {"scale": -2, "value": unscaled(7)}, 700),
    ({"name": TIME + "Date"}, -1, "1969-12-31"), ({"name": CONNECT + "Date"}, 20484, "2026-01-31"),
    ({"name": TIME + "Time"}, 3723500, "01:02:03.5"), ({"name": TIME + "NanoTime"}, 1, "00:00:00.000000001"),
    ({"name": TIME + "MicroTime"}, 3723000004, "01:02:03.000004"),
    ({"name": TIME + "Timestamp"}, -500, "1969-12-31T23:59:59.5"),
    ({"name": TIME + "MicroTimestamp"}, 1529507596945104, "2018-06-20T15:13:16.945104"),
    ({"name": TIME + "MicroTimestamp"}, 9223372036825200000, "infinity"),
    ({"name": TIME + "NanoTimestamp"}, 1529507596945104001, "2018-06-20T15:13:16.945104001"),
    ({"name": TIME + "IsoDate"}, "2026-01-31Z", "2026-01-31"),
    ({"name": TIME + "ZonedTimestamp"}, "2018-06-20T15:13:16+02:00", "2018-06-20T15:13:16+02:00"),
    ({"name": TIME + "ZonedTime"}, "10:15:30Z", "10:15:30Z"),
    ({"name": TIME + "MicroDuration"}, 90000000, "PT1M30S"),
    ({"name": TIME + "Interval"}, "P1Y2M3DT4H5M6.78S", "P1Y2M3DT4H5M6.78S"),
    ({"name": DATA + "Json"}, '{"a": [1]}', {"a": [1]}), ({"name": DATA + "Bits"}, "AQI=", 513),
    ({"name": DATA + "EnumSet"}, "a,b", ["a", "b"]), ({"type": "double"}, "NaN", "NaN"),
    ({"type": "array", "items": {"name": TIME + "Date"}}, [0, None], ["1970-01-01", None]),
    ({"type": "struct", "fields": [{"field": "d", "name": TIME + "Date"}]}, {"d": 1}, {"d": "1970-01-02"}),
    ({"name": TIME + "Date"}, -2147472692, "infinity"), ({"name": TIME + "Date"}, 2146033979, "infinity"),
    ({"name": TIME + "MicroTimestamp"}, 2**63 - 1, "infinity"),
    ({"name": CONNECT + "Date"}, -2147472691, "-infinity"),
    ({"name": TIME + "IsoDate"}, "-5877611-06-21Z", "infinity"),
    ({"name": TIME + "Timestamp"}, -9223372036832400, "-infinity"),
    ({"name": TIME + "NanoTimestamp"}, 2**63 - 1, "infinity"),
    ({"name": TIME + "NanoTimestamp"}, -2**63, "-infinity"),
    ({"name": TIME + "IsoTimestamp"}, "+294247-01-10T04:00:25.2Z", "infinity"),
    ({"name": TIME + "IsoTimestamp"}, "+292278994-08-16T23:00:00Z", "infinity"),
    ({"name": TIME + "IsoTimestamp"}, "-292275055-05-16T23:00:00Z", "-infinity"),
    ({"name": TIME + "ZonedTimestamp"}, "-infinity", "-infinity"),
    ({"name": TIME + "IsoTime"}, "10:15:30.5Z", "10:15:30.5"),
    ({"name": TIME + "Interval"}, "P0Y0M-1DT-2H-3M-4.56S", "P-1DT-2H-3M-4.56S"),
    ({"name": TIME + "StructuredDate"}, DAY, "2026-01-31"),
    ({"name": TIME + "StructuredDate"}, {"year": 0, "month": 0, "day": 0}, None),
    ({"name": TIME + "StructuredDate"}, {"year": None, "specialValue": "NEGATIVE_INFINITY"}, "-infinity"),
    ({"name": TIME + "StructuredTime"}, CLOCK, "01:02:03.000000004"),
    ({"name": TIME + "StructuredZonedTime"}, CLOCK | {"offsetSeconds": -5400}, "01:02:03.000000004-01:30"),
    ({"name": TIME + "StructuredTimestamp"}, DAY | CLOCK, "2026-01-31T01:02:03.000000004"),
    ({"name": TIME + "StructuredZonedTimestamp"}, DAY | CLOCK | {"offsetSeconds": 0, "zoneId": "UTC"},
     "2026-01-31T01:02:03.000000004Z"),
    ({"name": TIME + "StructuredDuration"},
     {"years": 1, "months": 2, "days": 3, "hours": -4, "minutes": -5, "seconds": -6, "nanos": -500000000},
     "P1Y2M3DT-4H-5M-6.5S"),
    ({"name": TIME + "StructuredTime"}, PICOS, "01:02:03.123456789"),
    ({"name": TIME + "StructuredTimestampPrecision12"}, DAY | PICOS, "2026-01-31T01:02:03.123456789"),
    ({"name": TIME + "StructuredZonedTimestampSourceColumn_at"}, DAY | PICOS | {"offsetSeconds": 3600},
     "2026-01-31T01:02:03.123456789+01:00"),
    ({"name": TIME + "StructuredDurationDayTimePrecision6"}, {"seconds": -6, "picoseconds": -5 * 10**11},
     "PT-6.5S"),
    ({"type": "string", "parameters": {"__debezium.source.column.type": "BPCHAR"}}, " a b  ", " a b"),
    ({"type": "array", "parameters": {"__debezium.source.column.type": "_BPCHAR"}}, ["  ", None], ["", None]),
    ({"type": "string", "parameters": {"__debezium.source.column.type": "VARCHAR"}}, "a ", "a "),
    ({"type": "int64"}, 2**63 - 1, 2**63 - 1), ({"name": TIME + "Date"}, None, None)]


def envelopes_on_a_stream(running):
    broker, rest, publish = on_a_stream(running)
    publish(event("r", {"id": "gone", "v": 0}), event("t"), event("r", {"id": "a", "v": 1, "text": "long"}),
            event("r", {"id": "b", "v": 2}, snapshot="last"), event("d", before={"id": "b"}),
            event("u", {"id": "a", "v": 3, "text": UNAVAILABLE}), {"ts_ms": 1}, event("m"),
            {"status": "BEGIN", "id": "7", "event_count": None}, {"ddl": "DROP TABLE x", "tableChanges": []})
    rest.source("shop", "Debezium", stream="changes", keys={"*": ["id"], "sales.lines": ["a", "b"]})
    rest.query("q", ORDERS, ["shop"])
    rest.query("text", "MATCH (o:orders) RETURN o.id AS id, o.text AS v", ["shop"])
    check(rest.rows("q") == [{"id": "a", "v": 3}], "a load replays snapshot, truncation and changes")
    publish(event("u", {"id": "c", "v": 4, "text": UNAVAILABLE}, {"id": "a"}))
    shows(rest, "a changed key moves the row, with its unavailable value", "text", c="long")
    publish(event("u", {"id": "c", "text": UNAVAILABLE}))
    shows(rest, "a dropped column goes", c=None)
    shows(rest, "while the unavailable value stays", "text", c="long")
    publish(event("u", {"id": "c", "v": 4, "text": UNAVAILABLE}))
    publish(event("u", {"id": "c", "text": [UNAVAILABLE]}, {"id": "c", "text": ["old"]}))
    shows(rest, "which is taken from `before` if it is there", "text", c=["old"])
    shows(rest, "a column that is not sent is gone", c=None)
    for v, (after, before) in enumerate([(UNAVAILABLE.encode().hex(), None), (UNAVAILABLE, "")]):
        publish(event("u", {"id": "c", "v": v, "text": after}, {"id": "c", "text": before}))
        shows(rest, "an update without the large value", c=v)
        shows(rest, "keeps it, also in hex, and if `before` has only a filler", "text", c=["old"])
    publish(event("u", {"id": "c"}))
    publish({"before": None, "after": {"id": "d", "v": 5}}, iodebeziumop="c", iodebeziumdb="shop",
            iodebeziumschema="dbo", iodebeziumtable="orders")
    shows(rest, "Debezium's CloudEvents are read", c=None, d=5)

    columns = {f"c{i}": t for i, t in enumerate(TYPES)}
    row = {"a": "x_y", "b": 1, "half": 1.0} | {name: t[1] for name, t in columns.items()}
    publish(with_schema(event("c", row, table="lines", schema="sales"), half={"type": "double"},
                        **{name: t[0] for name, t in columns.items()}))
    rest.query("types", f"MATCH (l:`sales.lines`) RETURN [{', '.join('l.' + c for c in columns)}] AS v,"
               "l.half / 2 AS half, l.c7.year AS year", ["shop"])
    becomes(lambda: [(r["half"], r["year"]) for r in rest.rows("types")], [(0.5, 2026)], "values have types")
    becomes(lambda: list(enumerate(rest.rows("types")[0]["v"])), list(enumerate(t[2] for t in TYPES)),
            "all logical types")

    publish(with_schema(event("u", {"id": "d", "v": "x"}), v=TYPES[6][0]))
    shows(rest, "a value that does not fit its schema is left out, not its row", c=None, d=None)
    says(rest, "sources", "shop", "values of 'v' in 'orders' that cannot be read")
    publish(event("c", {"id": "e", "v": 1, "text": UNAVAILABLE}))
    shows(rest, "so is one that is unavailable in a new row", c=None, d=None, e=1)
    says(rest, "sources", "shop", "values of 'text' in 'orders' were not sent")
    says(rest, "continuousQueries", "text", "may have left out values of 'text'")
    publish(event("d", before={"id": "e"}))

    bad = {"its 'op' is not": event("x", {"id": "d"}),
           "no element that has them": event("u", {"id": "f", "text": UNAVAILABLE}),
           "lacks the column 'id', which 'keys' names": event("c", {"v": 1}),
           "message: it is no env": {"id": 1, "v": 1}}
    publish(*bad.values(), event("c", {"id": "g", "v": 6}))
    shows(rest, "a dead change holds up no other", c=None, d=None, g=6)

    def reasons():
        texts = [e.attributes["deadreason"].ce_string for e in published(broker, "drasi.dead")]
        return [words for words in bad if any(words in text for text in texts)]
    becomes(reasons, list(bad), "each has its reason")
    says(rest, "sources", "shop", "dctl events consume drasi.dead --from earliest --until-end")
    says(rest, "continuousQueries", "q", "may have left out rows of 'orders'")

    changes = rest.status("sources", "shop")["changes"]
    rest.node.kill()
    publish(event("t"), event("c", {"id": "h", "v": 7}), event("c", {"id": "h", "v": 8}, db="other"))
    rest.node.start()
    becomes(lambda: [r["v"] for r in rest.rows("q")], [7, 8], "it goes on after a kill")
    check(rest.status("sources", "shop")["changes"] == changes + 3, "and repeats nothing")
    says(rest, "sources", "shop", "set 'fullNames'")


def append(broker, key, v=None, value=None):
    """A batch of one record."""
    add(broker, {"id": key}, value or event("c", {"id": key, "v": v}))


def troubles_of_kafka(running):
    authority, context = Authority(running.directory("tls")), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*authority.issue("kafka", "IP:127.0.0.1", "DNS:localhost", "DNS:127.0.0.1"))
    broker, store = running.add(kafka_broker.Broker(context, ("me", "hunter2"))), running.directory("secrets")
    for name, text in (("right", "hunter2"), ("wrong", "hunter3"), ("bound", "hunter2")):
        with open(os.open(f"{store}/{name}", os.O_CREAT | os.O_WRONLY, 0o600), "w", encoding="ascii") as f:
            f.write(text)
    rest = drasi.single(running, [f"--secrets.files.url=file://{store}", "--drasi.sources.timeout=2s",
                                  "--drasi.secret-hosts=files/right@127.0.0.1,files/wrong@127.0.0.1"])

    def source(key, **more):
        rest.source("shop", "Debezium", brokers=[broker.url], topics=["orders", "later"], ssl=True, user="me",
                    password={"kind": "Secret", "name": "files", "key": key}, **more)
    source("right")
    says(rest, "sources", "shop", "certificate verify failed")
    rest.node.stop()
    rest.node.flags.append(f"--drasi.sources.ca={authority.ca}")
    rest.node.start()
    source("right", mechanism="SCRAM-SHA-512")
    says(rest, "sources", "shop", kafka_broker.scram_refusal())
    for key, words in (("bound", "may not be sent to that host"), ("wrong", "Invalid username"),
                       ("right", "topic 'orders' does not exist")):
        source(key)
        says(rest, "sources", "shop", words)
    append(broker, "a", 1)
    append(broker, "x", value=b"\0\0\0\0\1avro")
    rest.query("q", ORDERS, ["shop"])
    shows(rest, "TLS and a login", a=1)
    says(rest, "sources", "shop", "topic 'later' does not exist yet. If its table has rows")
    says(rest, "sources", "shop", "not Avro")

    rest.node.stop()
    for key in "bcd":
        append(broker, key, 2)
    broker.topics["orders"].low = 4
    rest.node.start()
    shows(rest, "rows stay when their messages expire", a=1, d=2)
    says(rest, "sources", "shop", "dropped up to 2 messages unread")
    rest.node.stop()
    del broker.topics["orders"]
    for v in range(6):
        append(broker, "e", v)
    rest.node.start()
    shows(rest, "a topic that was made again is loaded, although it is longer", e=5)
    check("hunter" not in rest.node.output(), "no password is logged")


def a_corrected_address_of_kafka_is_used(running):
    broker = running.add(kafka_broker.Broker())
    right, wrong = broker.server_address[1], processes.held_address()
    broker.of_groups = None  # or the coordinator's old address would lead the reader back
    append(broker, "a", 1)
    rest = drasi.single(running, ["--drasi.sources.timeout=2s"])
    rest.source("shop", "Debezium", brokers=[broker.url], topics=["orders"])
    rest.query("q", ORDERS, ["shop"])
    shows(rest, "the first row", a=1)
    broker.advertise(int(wrong.rpartition(":")[2]))
    says(rest, "sources", "shop", wrong)
    append(broker, "b", 2)
    broker.advertise(right)
    shows(rest, "it goes back to the source's address", a=1, b=2)


def the_client_certificate_is_bound_as_a_secret(running):
    authority, context = Authority(running.directory("tls")), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*authority.issue("kafka", "IP:127.0.0.1", "DNS:localhost", "DNS:127.0.0.1"))
    context.load_verify_locations(authority.ca)
    context.verify_mode = ssl.CERT_REQUIRED
    own, other, plain = (running.add(kafka_broker.Broker(tls)) for tls in (context, context, None))
    certificate, key = authority.issue("drasi")
    rest = drasi.single(running, [f"--drasi.sources.ca={authority.ca}", f"--drasi.kafka.key={key}",
                                  f"--drasi.kafka.certificate={certificate}",
                                  f"--drasi.secret-hosts=drasi/kafka.certificate@{own.url}"])
    for name, broker in ("own", own), ("plain", plain):
        append(broker, "a", 1)
        rest.source(name, "Debezium", brokers=[broker.url], topics=["orders"], ssl=broker is own)
        rest.query(name, ORDERS, [name])
        shows(rest, f"the source '{name}' reads its broker", name, a=1)
    rest.source("other", "Debezium", brokers=[own.url, other.url], topics=["orders"], ssl=True)
    says(rest, "sources", "other", "'drasi/kafka.certificate' may not be sent to that host")


def compaction_during_a_stop(running):
    broker, rest = running.add(kafka_broker.Broker()), drasi.single(running)
    for key in "abc":
        append(broker, key, 1)
    topic = broker.topics["orders"]
    rest.source("shop", "Debezium", brokers=[broker.url], topics=["orders"])
    rest.query("q", ORDERS, ["shop"])

    def after_gap(offsets, v):
        rest.node.stop()
        topic.high += offsets
        append(broker, "c", v)
        rest.node.start()
    after_gap(5, 2)
    shows(rest, "an aborted transaction in a topic that is not compacted", a=1, b=1, c=2)
    topic.config = {"cleanup.policy": "compact,delete", "delete.retention.ms": "1000"}
    after_gap(1, 3)
    shows(rest, "the marker of a transaction in one that is", a=1, b=1, c=3)
    check("compaction" not in rest.node.output(), "neither causes a load")
    del topic.batches[0]
    after_gap(2, 4)
    shows(rest, "a row goes although its deletion and tombstone were removed", b=1, c=4)
    check(rest.status("sources", "shop")["warnings"] == [], "without a warning")
    topic.low = 2
    after_gap(2, 5)
    shows(rest, "there is no load if it would lose rows whose messages have expired", b=1, c=5)
    says(rest, "sources", "shop", "dropped up to 2 messages unread")


def timers_wait_behind_an_open_transaction(running):
    broker, rest = running.add(kafka_broker.Broker()), drasi.single(running)
    for key in "ab":
        append(broker, key, 0)
    topic = broker.topics["orders"]
    rest.source("shop", "Debezium", brokers=[broker.url], topics=["orders"])
    rest.query("q", f"MATCH (o:orders) WHERE drasi.trueLater(o.v = 0, {int(time.time() + 120) * 1000}) "
               "RETURN o.id AS id, o.v AS v", ["shop"])
    topic.withheld = 1
    draco.restart_later(rest.node, 130)
    rest.wait("sources", "shop")
    processes.pause(2)  # in which the query must stay idle
    with broker.changed:
        topic.withheld = 0
        append(broker, "b", 1)
    shows(rest, "a timer runs", a=0)
    check(drasi.ever_added(rest, "q") == ["a"], "after the message that was withheld")
    append(broker, "c", 1)
    says(rest, "sources", "shop", "timers may run early")


def a_clock_that_is_behind_is_reported(running):
    _, rest, publish = on_a_stream(running)
    rest.source("shop", "Debezium", stream="changes", keys={"*": ["id"]})
    rest.query("q", "MATCH (o:orders) RETURN o.id AS id, drasi.trueFor(true, duration('PT1H')) AS v",
               ["shop"])

    def warnings_after(ahead_s):
        publish(event("c", {"id": "a"}, ts_ms=int((time.time() + ahead_s) * 1000)))
        shows(rest, "the change is read", a=False)
        return str(rest.status("sources", "shop")["warnings"])
    draco.restart_later(rest.node, 600)
    check("early" not in warnings_after(600), "clocks that agree")
    wait_for("a warning before any timer is due", lambda: "may run early" in warnings_after(0), 60, 0.5)


def unreadable_events_name_their_setting(running):
    broker, rest = running.add(kafka_broker.Broker()), drasi.single(running)
    row = {"id": "a", "v": 1}
    cases = {"flat": ({"id": "a"}, row, "transform ExtractNewRecordState, remove that"),
             "avro": ({"id": "a"}, b"\0\0\0\0\1", "value.converter to JsonConverter"),
             "text": (b"Struct{id=a}", event("r", row), "in 'keys'; or set the connector's key.converter")}
    for name, (key, value, setting) in cases.items():
        add(broker, key, value, name)
        rest.source(name, "Debezium", brokers=[broker.url], topics=[name])
        says(rest, "sources", name, setting)
        says(rest, "sources", name, "only then take a snapshot")  # dctl status goes by these words
    rest.source("text", "Debezium", brokers=[broker.url], topics=["text"], keys={"*": ["id"]})
    rest.query("q", ORDERS, ["text"])
    shows(rest, "with `keys`, the rows come without a snapshot", a=1)


def a_label_without_rows_warns(running):
    broker, rest = running.add(kafka_broker.Broker()), drasi.single(running)
    add(broker, {"id": 1}, event("r", {"id": 1}, table="payment_2026"), "erp.dbo.payment")
    add(broker, {"id": 1}, event("r", {"id": 1}), "erp.dbo.orders")
    add(broker, {"id": 1}, event("r", {"id": 1}, table="lines", schema="sales"), "erp.sales.lines")
    add(broker, None, event("t", table="empty"), "erp.dbo.empty")
    rest.source("shop", "Debezium", brokers=[broker.url], topics=list(broker.topics))
    rest.source("pushed")

    def warnings_of(label, *sources):
        name = "-".join([label, *sources])
        rest.query(name, f"MATCH (n:{label}) RETURN elementId(n) AS id", ["shop", *sources])
        return rest.status("continuousQueries", name)["warnings"]
    for label in ("payment", "order", "lines"):
        text = " ".join(warnings_of(label))
        check(f"no node has the label '{label}'" in text and "'payment_2026'" in text, text)
    check(warnings_of("orders") == [], "a table with rows does not warn")
    check(warnings_of("empty") == [], "nor does an empty one that has its topic")
    check(warnings_of("order", "pushed") == [], "nor a label that another source may bring")
    add(broker, {"id": 2}, event("c", {"id": 2}, table="payment"), "erp.dbo.payment")
    becomes(lambda: rest.status("continuousQueries", "payment")["warnings"], [], "a row ends the warning")


def ten_times_the_events(running):
    _, rest, publish = on_a_stream(running)

    def write(ids, table="orders"):
        for at in range(0, len(ids), 500):
            publish(*(event("c", {"id": i, "v": 0}, table=table) for i in ids[at:at + 500]))

    def load(ids):
        rest.must("DELETE", "/v1/continuousQueries/size")
        rest.must("DELETE", "/v1/sources/shop")
        write(ids, "lines")
        before = rest.metric("chassis_consensus_applied_index")
        rest.source("shop", "Debezium", stream="changes", keys={"*": ["id"]})
        rest.query("size", "MATCH (l:lines) RETURN count(l) AS n", ["shop"], wait=False)
        wait_for("the load", lambda: rest.status("continuousQueries", "size")["state"] == "Running", 300, 0.5)
        commands = rest.metric("chassis_consensus_applied_index") - before
        check(commands < 50 + ids[-1] / 100, f"batches stay large: {commands} commands for {ids[-1]} events")
    rest.source("shop", "Debezium", stream="changes", keys={"*": ["id"]})
    drasi.grows_linearly(rest, "shop", "MATCH (l:lines) RETURN count(l) AS n", load, "a load")
    drasi.grows_linearly(rest, "shop", "MATCH (o:orders) RETURN count(o) AS n", write, "events")


main(envelopes_on_a_stream, troubles_of_kafka, a_corrected_address_of_kafka_is_used,
     the_client_certificate_is_bound_as_a_secret,
     compaction_during_a_stop, timers_wait_behind_an_open_transaction, a_clock_that_is_behind_is_reported,
     unreadable_events_name_their_setting, a_label_without_rows_warns,
     *[ten_times_the_events] * ALL)
