#!/usr/bin/python3
"""A service, Catalyst and Drasi at a real Kafka that asks for a certificate and a login."""
import base64
import json
import time
from pathlib import Path

import lib  # noqa: F401
import drasi
from certificates import Authority, bundle, intermediate, place
from couriers import KEY, PATIENCE, start
from debezium import ORDERS, Topic, event, shows
from e2e import check, dctl, heavy, main, wait_for
from kafka_broker import scram_refusal
from kafka_server import GROUP, TOPIC, Kafka
from streams import ids

DAY = 86400


def make_token(seconds):
    """Kafka's default validator takes tokens without a signature."""
    parts = {"alg": "none"}, {"sub": "shop", "iat": int(time.time()) - DAY, "exp": int(time.time()) + seconds}
    return "".join(base64.urlsafe_b64encode(json.dumps(p).encode()).decode().rstrip("=") + "." for p in parts)


class Clients:
    """The three programs. They share their files."""

    def __init__(self, running, kafka, authority):
        self.secrets, folder = Path(running.directory("secrets")), running.directory("live")
        self.certificate, self.key = f"{folder}/shop.pem", f"{folder}/shop.key"
        self.broker = kafka.secure_url.removeprefix("tls://")
        self.use_certificate(*authority.issue("expired", days=0))
        self.write_secret("token", make_token(-3600))
        self.write_secret("password", "right-word")
        store, files = f"--secrets.files.url=file://{self.secrets}", {
            "certificate": self.certificate, "key": self.key}
        keys = {"ca": authority.ca, **files, "mechanism": "oauthbearer", "password_secret": "token",
                "topics": "*=orders"}
        self.service = start(running, "service", f"kafka+tls://{self.broker}", store,
                             *(f"{KEY}{k}={v}" for k, v in keys.items()), types="*", group="shop", sql=1)
        keys = {"url": self.broker, "tls.ca": authority.ca, **{f"tls.{k}": v for k, v in files.items()},
                "mechanism": "oauthbearer", "password-secret": "token"}
        self.catalyst = running.service(
            "catalyst", [store, *(f"--catalyst.engines.kafka.{k}={v}" for k, v in keys.items())])
        self.drasi = drasi.single(running, [store, f"--drasi.sources.ca={authority.ca}",
                                            "--drasi.sources.timeout=3s",
                                            *(f"--drasi.kafka.{k}={v}" for k, v in files.items())])
        self.add_source("token", "token", mechanism="OAUTHBEARER")
        self.processes = self.service, self.catalyst, self.drasi.node

    def use_certificate(self, certificate, key, *chain):
        place(key, self.key)
        bundle(self.certificate, certificate, *chain)

    def write_secret(self, name, text):
        (self.secrets / "new").touch(0o600)
        (self.secrets / "new").write_text(text)
        (self.secrets / "new").replace(self.secrets / name)

    def add_source(self, name, secret, **login):
        self.drasi.source(name, "Debezium", brokers=[self.broker], topics=["shop.orders"], ssl="verify-full",
                          password={"kind": "Secret", "name": "files", "key": secret}, **login)

    def create_stream(self):
        return dctl(self.catalyst.address, "streams", "create", "far", "--backend", "kafka", "--timeout=30s")

    def wait_refused(self, words):
        dctl(self.catalyst.address, "streams", "create", "far", "--backend", "kafka", "--timeout=1s")
        self.service.reports("subscriptions", words)
        wait_for(f"'{words}' at Drasi", lambda: words in self.drasi.status("sources", "token")["error"],
                 PATIENCE, 0.3)
        wait_for(f"'{words}' at Catalyst",
                 lambda: words in self.catalyst.output() or words in self.create_stream().err, PATIENCE, 0.3)

    def read_days_left(self):
        metric = f'chassis_certificate_not_after_seconds{{file="{self.certificate}"}}'
        return [round(((p.metric(metric) or 0) - time.time()) / DAY) for p in self.processes]


def a_certificate_and_a_token_are_renewed(running, clients, authority):
    clients.service.publish("order.placed", b"early", outbox=1)
    clients.wait_refused("SSL")
    check(clients.read_days_left() == [0] * 3, "the metric has the end of the expired certificate")
    middle = intermediate(running.directory("middle"), authority, "middle")
    clients.use_certificate(*middle.issue("renewed", days=30), middle.ca)
    wait_for("the new end", lambda: clients.read_days_left() == [30] * 3, PATIENCE, 0.3)
    clients.wait_refused("invalid_token")
    token = make_token(3600)
    clients.write_secret("token", token)
    clients.service.event(data=b"early")
    check(clients.service.wait_healthy(), "the service publishes and reads the event that has waited")
    wait_for("the stream", lambda: (done := clients.create_stream()).code == 0 or "exists" in done.err,
             PATIENCE)
    words = "events", "produce", "--stream=far", "--type=t", "--source=/test", "--id=1", "x"
    wait_for("an event", lambda: dctl(clients.catalyst.address, *words).code == 0, PATIENCE)
    check(set(ids(clients.catalyst, "far")) == {1}, "Catalyst stores and reads an event")
    clients.drasi.query("q", ORDERS, ["token"])
    shows(clients.drasi, "Drasi reads its topic", a=1)
    check(not any(token[:40] in p.output() for p in clients.processes), "no log has the token")


def drasi_logs_in_with_a_password(clients):
    for name, mechanism in ("plain", "PLAIN"), ("scram", "SCRAM-SHA-512"):
        clients.add_source(name, "password", user="shop", mechanism=mechanism)
        if name == "scram" and "librdkafka" in scram_refusal():
            wait_for("the advice on SCRAM",
                     lambda: scram_refusal() in clients.drasi.status("sources", "scram")["error"], PATIENCE)
        else:
            clients.drasi.query(name, ORDERS, [name])
            shows(clients.drasi, mechanism, name, a=1)


@heavy("Java")
def all_three_log_in(running):
    authority = Authority(running.directory("authority"))
    kafka = running.add(Kafka(settings={"group.initial.rebalance.delay.ms": 0}))
    kafka.secure(authority, {"shop": "right-word"}).demand_certificates(authority).start()
    kafka.allow("shop", TOPIC, "orders", "read", "write")
    kafka.allow("shop", TOPIC, "dead-letters", "write")
    kafka.allow("shop", TOPIC, "shop.", "read")
    kafka.allow("shop", TOPIC, "draft-", "create", "read", "write", "delete", "alter-configs")
    for group in "shop", "draft-owners":
        kafka.allow("shop", GROUP, group, "read")
    kafka.create("orders")
    kafka.create("dead-letters")
    Topic(kafka, "shop.orders").send((0, {"id": "a"}, event("c", {"id": "a", "v": 1})))
    clients = Clients(running, kafka, authority)
    a_certificate_and_a_token_are_renewed(running, clients, authority)
    drasi_logs_in_with_a_password(clients)


main(all_three_log_in)
