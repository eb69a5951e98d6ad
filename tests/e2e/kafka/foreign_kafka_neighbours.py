#!/usr/bin/python3
"""A service beside Java's CloudEvents SDK and Spring, and the guide's move to Kafka under load."""
import re
from pathlib import Path

import lib  # noqa: F401
from brokers import installed
from couriers import KEY, PATIENCE, Courier, Ledger, read_applied, start
from e2e import ALL, check, dctl_ok, heavy, main, processes, run, wait_for
from kafka_server import Kafka, java

TRACE = "4bf92f3577b34da6a3ce929d0e0e4736"
PARENT = f"00-{TRACE}-00f067aa0ba902b7-01"
KEYS, PARTITIONS = 36, 12


def start_kafka(running):
    kafka = running.add(Kafka(settings={"group.initial.rebalance.delay.ms": 0})).start()
    kafka.create("orders", partitions=PARTITIONS)
    kafka.create("dead-letters")
    return kafka


def run_java(source, library, *words):
    argv = java(str(Path(__file__).with_name(source)), *map(str, words))
    argv[argv.index("-cp") + 1] = f"{library}/libs/*:" + argv[argv.index("-cp") + 1]
    return run(argv, seconds=PATIENCE, env={"LC_ALL": "C.UTF-8"})


def spring_shares_topics(running, kafka, spring):
    kafka.create("prod.placed")
    kafka.create("prod.checked")
    member = start(running, "beside_spring", f"kafka://{kafka.url}",
                   f"{KEY}topics=plain:order.changed=prod.placed,order.checked=prod.checked",
                   types="order.changed", group="checker")
    member.publish("order.checked", b'{"id":"o8","cents":99}', subject="o8",
                   datacontenttype="application/json")
    member.publish("order.checked", subject="o8")
    done = run_java("SpringNeighbour.java", spring, kafka.url, "prod.placed", "prod.checked", 2)
    check(done.out.splitlines() == ["o8 Placed[id=o8, cents=99]", "o8 null"],
          f"Spring reads our event, and one without data as a tombstone: {done.out}{done.err[:2000]}")
    member.event(data=b"")
    key = {"recordkeybase64": "AAAAAAAAAAc="}
    found = [(e["data"], e["attributes"]) for e in member.events(type="order.changed")]
    check(found == [(b'{"id":"o7","cents":250}', key | {"headertypeid": "SpringNeighbour$Placed"}),
                    (b'{"id":"o7"}', key | {"headertypeid": "SpringNeighbour$Cancelled"}), (b"", key)],
          f"a handler gets the class and the binary key of Spring's records: {found}")
    check(not member.problems(), "and none is skipped")


@heavy("Java")
def java_understands_us(running):
    sdk, spring = (installed(name, "mvn and java") for name in ("cloudevents", "spring"))
    kafka = start_kafka(running)
    spring_shares_topics(running, kafka, spring)
    courier = start(running, "courier", f"kafka://{kafka.url}", f"{KEY}topics=*=orders", types="order.*",
                    group="ours")
    for n in range(KEYS):
        key = {"subject": f"kéy{n}"} if n % 2 else {"subject": "other", "partitionkey": f"kéy{n}"}
        courier.publish("order.ours", b"\0\xff", datacontenttype="a/b", rank=n, traceparent=PARENT, **key)
    done = run_java("Neighbour.java", sdk, kafka.url, "orders", KEYS, KEYS)
    check(done.code == 0, f"the SDK reads every record {done.err[-2000:] if done.code else ''}")
    rows = [line.split("\t") for line in done.out.splitlines()]
    for _, key, _, id_, *fields in (ours := [row for row in rows if row[0] == "/courier"]):
        e = courier.event(id=id_)
        assert fields == ["order.ours", e["subject"], str(e["time_ns"] // 10**6), "a/b", "00ff", key[3:],
                          PARENT, PARENT], fields
    check(len(ours) == KEYS, "it gets the fields of our events, and their trace in both headers")
    places = {(key, partition) for _, key, partition, *_ in rows}
    check(len(places) == KEYS and len({partition for _, partition in places}) > PARTITIONS / 2,
          f"each of {KEYS} keys has one partition, whoever writes it")
    data = [("application/json", b'{"n":1}'), ("application/octet-stream", b"\0\xff"),
            ("text/plain", b'a "b"')]
    for mode in ("BINARY", "STRUCTURED"):
        for n in range(KEYS):
            e = courier.event(id=f"{mode}{n}")
            names = "source", "type", "subject", "time_ns", "in_trace", "attributes"
            assert [e[name] for name in names] == [
                "/java", "order.java", f"kéy{n}", 1798855445678000000, TRACE,
                {"rank": str(n), "urgent": "true", "traceparent": PARENT}], e
            assert (e["content_type"], e["data"]) == data[n % 3], e
        check(True, f"we read its events in the mode {mode}: JSON, bytes and text")


class Application:
    """Two instances on one database. Each publishes through the outbox, and handles through the inbox.
    Their group begins with the next event, which is the harder case."""

    def __init__(self, running):
        self.running, self.ledger, self.instances, self.count = running, Ledger(running), [], 0
        self.database = self.ledger.path.with_name("main.db")

    def deploy(self, config):
        """Replaces one instance after the other, and starts the new one first."""
        old, self.instances = self.instances, []
        for _ in range(2):
            self.count += 1
            path = self.ledger.path.with_name(f"{self.count}.yaml")
            path.write_text(config)
            instance = Courier(f"app{self.count}", None, f"--config={path}",
                               f"--databases.main.url=sqlite:{self.database}", types="order.*",
                               stream="orders", group="billing", latest=1, sql=1, load=f"app{self.count}",
                               every_ms=20, ledger=self.ledger.path)
            self.instances.append(self.running.add(instance).start(PATIENCE))
            if old:
                check(old.pop().stop() == 0, "an instance is replaced")


@heavy("Java")
def a_running_application_moves(running):
    kafka, catalyst = start_kafka(running), running.service("catalyst")
    guide = Path(processes.SOURCE, "docs/guide/kafka.md").read_text(encoding="utf-8")
    section = guide.partition("## Move a running application")[2].partition("\n## ")[0]
    both, switched, last = (
        text.replace("k1:9092,k2:9092,k3:9092", kafka.url)
        .replace(": catalyst", f": http://{catalyst.address}")
        for text in re.findall(r"^```yaml\n(.*?)^```", section, re.S | re.M))
    dctl_ok(catalyst.address, "streams", "create", "orders", "--take", "type=order.>")
    dctl_ok(catalyst.address, "groups", "create", "orders/billing")
    app = Application(running)
    app.deploy(f"brokers.catalyst.url: http://{catalyst.address}")
    app.ledger.wait_progress("through Catalyst")

    app.deploy(both)
    wait_for("the group's offsets", lambda: min(kafka.commits("billing", "orders", PARTITIONS)) == 0,
             PATIENCE)
    app.ledger.wait_progress("with subscriptions at both")
    app.deploy(switched)
    app.ledger.wait_progress("after the switch")
    dctl_ok(catalyst.address, "events", "produce", "--type=order.late", "--source=/slow", "--id=late", "{}")
    wait_for("an event of a publisher that has not switched yet",
             lambda: any(instance.events(id="late") for instance in app.instances), PATIENCE)
    wait_for("an empty group", lambda: dctl_ok(catalyst.address, "groups", "list").out.splitlines()[1]
             .split()[1:5:2] == ["0", "0"], PATIENCE, 0.2)
    check(not any("too many handlers" in i.output() for i in app.instances), "one handler runs at a time")
    app.deploy(last)
    dctl_ok(catalyst.address, "groups", "delete", "orders/billing")
    catalyst.stop()
    app.ledger.wait_progress("without Catalyst")
    app.ledger.stop_load()
    app.ledger.check_applied(lambda: read_applied(app.database))
    check(all(instance.wait_healthy() for instance in app.instances), "all checks pass")


main(*[java_understands_us, a_running_application_moves] * ALL)
