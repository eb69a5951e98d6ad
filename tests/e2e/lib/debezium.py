"""Debezium's events, written as its manual has them, and the ways to send them to Catalyst and Kafka."""
import functools
import json
import time
import uuid

import drasi
import kafka_broker
from consumers import becomes, catalyst
from e2e import Failed, dctl_ok, processes, wait_for
from kafka_broker import pack

ORDERS = "MATCH (o:orders) RETURN o.id AS id, o.v AS v"
UNAVAILABLE = "__debezium_unavailable_value"


def event(op, after=None, before=None, table="orders", **source):
    return {"op": op, "before": before, "after": after, "ts_ms": 1767225600123,
            "source": {"connector": "sqlserver", "db": "shop", "schema": "dbo", "table": table,
                       "ts_ms": 1767225600000, **source}}


def with_schema(payload, **fields):
    row = {"type": "struct", "fields": [{"field": name, **schema} for name, schema in fields.items()]}
    return {"schema": {"type": "struct", "fields": [{"field": "before", **row}, {"field": "after", **row}]},
            "payload": payload}


def shows(rest, text, query="q", **rows):
    """Each keyword is an id with its v."""
    becomes(lambda: rest.rows(query), drasi.ordered({"id": k, "v": v} for k, v in rows.items()), text)


def snapshot(*marks, **rows):
    return [event("r", {"id": key, "v": v}, snapshot=mark) for mark, (key, v) in zip(marks, rows.items())]


def publish_to(broker, stream, *events, **attributes):
    batch = [{"specversion": "1.0", "id": str(uuid.uuid4()), "source": "/debezium", "type": "change",
              "datacontenttype": "application/json", "data": data, **attributes} for data in events]
    status, _, answer = processes.http(broker.url(f"/events/{stream}"), json.dumps(batch).encode(),
                                       {"Content-Type": "application/cloudevents-batch+json"}, 60)
    if status >= 300:
        raise Failed(f"Catalyst refuses: {status} {answer}")


def on_a_stream(running, *flags):
    """A Catalyst, a Drasi, and a function that publishes events to the stream `changes`."""
    broker, flag = catalyst(running)
    rest = drasi.single(running, [flag, *flags])
    dctl_ok(broker.address, "streams", "create", "changes")
    return broker, rest, functools.partial(publish_to, broker, "changes")


def crc_of_byte(crc):
    for _ in range(8):
        crc = crc >> 1 ^ (0x82f63b78 if crc & 1 else 0)
    return crc


CRCS = [crc_of_byte(byte) for byte in range(256)]


def crc32c(data):
    crc = 0xffffffff
    for byte in data:
        crc = crc >> 8 ^ CRCS[(crc ^ byte) & 255]
    return crc ^ 0xffffffff


def varint(n):
    n, out = n << 1 ^ n >> 63, b""
    while n > 127:
        n, out = n >> 7, out + bytes([n & 127 | 128])
    return out + bytes([n])


def sized(data):
    if data is None:
        return varint(-1)
    data = data if isinstance(data, bytes) else json.dumps(data).encode()
    return varint(len(data)) + data


def record_batch(messages, offset, time_ms):
    """Of (key, value). Each is bytes, None, or what becomes JSON."""
    records = [sized(bytes(2) + varint(n) + sized(key) + sized(value) + bytes(1))
               for n, (key, value) in enumerate(messages)]
    body = pack("hiqqqhiA", 0, len(records) - 1, time_ms, time_ms, -1, -1, -1, records)
    return pack("qB", offset, pack("ibI", 0, 2, crc32c(body)) + body)


def add(broker, key, value, name="orders", partition=0):
    """Appends a message to a topic of the scripted broker."""
    with broker.changed:
        topic = broker.topics.setdefault(name, kafka_broker.Topic({})).partition(partition)
        batch = record_batch([(key, value)], topic.high, 1767225600000)
        topic.batches.append((topic.high, topic.high + 1, 0, batch))
        topic.high += 1
        broker.changed.notify_all()


class Topic:
    """A new topic of a real Kafka with one node."""

    def __init__(self, kafka, name, partitions=1):
        self.kafka, self.name = kafka, name
        r = kafka.ask(19, 2, "Aib", [pack("SihAA", name, partitions, 1, [], [])], 60000, 0)
        if r.take("iiSh")[3] != 0:
            raise Failed(f"topic '{name}' is not created: {r.one('S')}")
        wait_for("the topic", lambda: name in kafka.topics(), 60)

    def produce(self, partition, messages):
        """False while the partition has no leader yet."""
        batch = pack("iB", partition, record_batch(messages, 0, int(time.time() * 1000)))
        r = self.kafka.ask(0, 3, "hhiA", -1, 1, 60000, [pack("SA", self.name, [batch])])
        error = r.take("iSiih")[-1]
        if error not in (0, 3, 6):
            raise Failed(f"topic '{self.name}' refuses messages with error {error}")
        return error == 0

    def send(self, *messages):
        """A message is (partition, key, value)."""
        for partition in sorted({m[0] for m in messages}):
            own = [m[1:] for m in messages if m[0] == partition]
            for at in range(0, len(own), 25):
                wait_for("a leader", lambda p=partition, some=own[at:at + 25]: self.produce(p, some), 60)
