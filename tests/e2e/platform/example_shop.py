#!/usr/bin/python3
"""examples/shop with its own draft.yaml, on a platform like that of ./dev up, through the entry port."""
import base64
import json
import os
import re
import shutil
import time
from pathlib import Path

import lib  # noqa: F401
from proxy import listens_alone
from e2e import ALL, check, dctl_ok, heavy, main, processes, release_only, run, wait_for
from project import Project

EXAMPLE = Path(processes.SOURCE, "examples/shop")
ADA = "Ada'); DROP TABLE orders; --"


def b64(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


class Issuer:
    def __init__(self, folder):
        self.folder = folder
        run(["openssl", "genpkey", "-algorithm", "ed25519", "-out", "key"], cwd=folder)
        run(["openssl", "pkey", "-in", "key", "-pubout", "-outform", "DER", "-out", "public"], cwd=folder)
        key = {"kty": "OKP", "crv": "Ed25519", "kid": "k", "x": b64((folder / "public").read_bytes()[-32:])}
        (folder / "jwks.json").write_text(json.dumps({"keys": [key]}))
        self.flags = " ".join(f"--service.identity.{key}"
                              for key in ("issuer=us", "audience=shop", "jwks=jwks.json"))

    def token(self, user):
        claims = {"aud": "shop", "iss": "us", "scope": "orders", "sub": user, "exp": int(time.time()) + 600}
        text = ".".join(b64(json.dumps(part).encode()) for part in ({"alg": "EdDSA", "kid": "k"}, claims))
        (self.folder / "text").write_text(text)
        run(["openssl", "pkeyutl", "-sign", "-rawin", "-inkey", "key", "-in", "text", "-out", "signature"],
            cwd=self.folder)
        return f"{text}.{b64((self.folder / 'signature').read_bytes())}"


class Shop:
    def __init__(self, running, variables=None, build=False, broker_lines=None):
        cluster, self.entry = running.cluster(1), processes.free_port()
        self.endpoint, broker = cluster.endpoint, "--brokers.catalyst.url=catalyst"
        running.member("catalyst", cluster)
        running.member("fuse", cluster, [f"--fuse.listener.port={self.entry}",
                                         "--fuse.haproxy.enabled", "--fuse.haproxy.stop"])
        running.member("draco", cluster, [broker])
        self.drasi = running.member("drasi", cluster, [broker])
        wait_for("the platform", lambda: self.dctl("services", "list").count(" healthy") >= 4)
        self.project = project = Project(running)
        shutil.copytree(EXAMPLE, project.folder, dirs_exist_ok=True,
                        ignore=shutil.ignore_patterns("build", "data"))
        self.issuer = Issuer(project.folder)
        project.edit("draft.yaml", "127.0.0.1:2221", self.endpoint)
        project.edit("draft.yaml", "build/orders", f"build/orders {self.issuer.flags}")
        if broker_lines:
            project.edit("draft.yaml", "  DRAFT_BROKERS_CATALYST_URL: catalyst\n", broker_lines)
        if not build:  # Draft's own build has the programs
            project.edit("draft.yaml", "build: cmake", "x-build: cmake")
            os.symlink(processes.BIN, project.folder / "build")
        project.run(env=variables).healthy(280)

    def dctl(self, *words):
        done = run([f"{processes.BIN}/dctl", *words], env={"DRAFT_ENDPOINT": self.endpoint})
        return done.out + done.err

    def ask(self, path, body=None, token=None):
        headers = {"content-type": "application/json",
                   **({"authorization": f"Bearer {token}"} if token else {})}
        status, self.headers, answer = processes.http(f"http://127.0.0.1:{self.entry}{path}",
                                                      body and json.dumps(body).encode(), headers, seconds=30)
        return status, answer.decode()

    def order(self, sku, quantity, path="/orders"):
        return self.ask(path, {"customer": ADA, "lines": [{"sku": sku, "quantity": quantity}]})


def product(sku, cents):
    return json.dumps({"sku": sku, "name": sku.title(), "price": {"currency": "EUR", "cents": cents}})


def sells(shop, with_query=True):
    wait_for("the catalog",
             lambda: '"450"' in shop.dctl("call", "catalog/Put", "-s", "catalog", "-d", product("tea", 450)))
    check('"imported": 2' in shop.dctl("call", "catalog/Import", "-s", "catalog", "-d", product("cup", 900),
                                       "-d", product("théière", 3000)), "a stream from the client")
    wait_for("the routes", lambda: shop.ask("/products/tea")[0] == shop.ask("/products")[0] ==
             shop.order("tea", 1, "/quotes")[0] == 200)
    wait_for("HAProxy's new worker to listen alone", lambda: listens_alone(shop.entry))
    skus = [json.loads(line)["result"]["sku"] for line in shop.ask("/products")[1].splitlines()]
    check(skus == ["cup", "tea", "théière"], "a stream from the server")
    check(shop.ask("/shop.catalog.v1.CatalogService/Put", json.loads(product("tea", 1)))[0] == 401,
          "who comes from outside is no operator")
    status, text = shop.order("tea", 0)
    check(status == 400 and "lines[0].quantity" in text, "a request that breaks a rule")
    status, text = shop.order("coal", 1)
    check(status == 404 and "line 1: there is no product 'coal'" in text, "an unknown product")
    dctl_ok(shop.endpoint, "kv", "set", "billing/limit", "1000", "--type", "google.protobuf.Int64Value")
    wait_for("the limit from Blueprint", lambda: "the limit is 1000 " in shop.order("théière", 100)[1])
    check("shop.billing.v1.Declined" in shop.order("théière", 1)[1], "billing's detail reaches the caller")

    status, text = shop.order("tea", 2)
    order, trace = json.loads(text), shop.headers["draft-trace-id"]
    check(status == 200 and order["total"] == {"currency": "EUR", "cents": "900"}, "an order")
    wait_for("the invoice", lambda: "STATE_INVOICED" in shop.ask(f"/orders/{order['id']}")[1], 60)
    stored = json.loads(shop.ask(f"/orders/{order['id']}")[1])
    file = shop.project.folder / "invoice.txt"
    shop.dctl("executions", "get", stored.pop("invoice"), f"invoice={file}")
    check(stored == {**order, "state": "STATE_INVOICED"}, "it is stored as it was placed")
    check(f"To: {ADA}\nTotal: 9.00 EUR" in file.read_text(), "the extension has written its invoice")
    if with_query:
        wait_for("the query", lambda: re.search(r"Ada.* 1 +900", shop.dctl("queries", "rows", "revenue")))

    check(shop.ask("/my/orders")[0] == 401, "a list of orders needs a token")
    check(order["id"] in shop.ask("/my/orders", token=shop.issuer.token(ADA))[1], "a user gets her orders")
    check(shop.ask("/my/orders", token=shop.issuer.token("Bob")) == (200, ""), "and nobody else's")
    one_trace(shop, trace)
    if not with_query:
        return

    later = json.loads(shop.order("tea", 1)[1])  # its event follows that of the first invoice
    wait_for("its invoice", lambda: "STATE_INVOICED" in shop.ask(f"/orders/{later['id']}")[1], 60)
    wait_for("the query", lambda: re.search(r"Ada.* 2 +1350", shop.dctl("queries", "rows", "revenue")))
    metrics = processes.http(shop.drasi.url("/metrics"))[2].decode()
    check("drasi_" in metrics and not re.search(r"^drasi_dead_total\S* [1-9]", metrics, re.M),
          "Drasi can read every event of the shop")


def one_trace(shop, trace):
    wanted = [("orders", "OrderService.Place"), ("catalog", "CatalogService.Get"),
              ("billing", "INTO charges"), ("orders", "INTO orders"), ("billing", "event order.placed"),
              ("orders", "event invoice.ready"), ("orders", "UPDATE orders")]

    def spans():
        found = json.loads(dctl_ok(shop.endpoint, "trace", trace, "-o", "json").out)["spans"]
        return all(any(s["service"] == service and name in str(s) for s in found)
                   for service, name in wanted) and found
    try:
        roots = [span["name"] for span in wait_for("all spans", spans) if span["depth"] == 0]
    finally:
        print(shop.dctl("trace", trace))
    check(len(roots) == 1, f"one tree has calls, queries, both events and their subscribers: {roots}")


def on_sqlite(running):
    shop = Shop(running)
    sells(shop)
    check(shop.project.stop() == 0, "it stops")
    shop.project.run().healthy()
    wait_for("the products", lambda: "Cup" in shop.ask("/products/cup")[1])
    check(True, "and starts again, with its steps and its data")


def on_postgresql(running):
    import postgres_server
    postgres = running.add(postgres_server.Postgres())
    shop = Shop(running, {"DRAFT_DATABASES_MAIN_URL": f"postgres://drasi@127.0.0.1:{postgres.port}/shop",
                          "PGPASSWORD": postgres_server.PASSWORD})
    sells(shop)
    check(postgres.sql("SELECT DISTINCT state FROM orders JOIN charges ON id = order_id") == "invoiced",
          "all is in PostgreSQL")


@heavy("Java")
def on_kafka(running):
    """With the two lines of the guide. The query reads Catalyst, so it gets no events."""
    from kafka_server import Kafka
    os.environ.setdefault("DRAFT_FOREIGN", f"{processes.SOURCE}/build/deps/foreign")
    kafka = running.add(Kafka(settings={"group.initial.rebalance.delay.ms": 0})).start()
    kafka.create("shop", partitions=12)
    kafka.create("dead-letters")
    guide = Path(processes.SOURCE, "docs/guide/kafka.md").read_text(encoding="utf-8")
    lines = "".join(re.findall(r"^  DRAFT_BROKERS_.*\n", guide, re.M)).replace("127.0.0.1:9092", kafka.url)
    shop = Shop(running, broker_lines=lines)
    sells(shop, with_query=False)
    wait_for("the commits",
             lambda: all(sum(kafka.commits(g, "shop", 12)) == 2 for g in ("billing", "orders")))
    check("order.placed" not in shop.dctl("events", "consume", "shop", "--from=earliest", "--until-end"),
          "both events have gone through Kafka, and none through Catalyst")


@heavy("builds the shop")
@release_only("its build links no sanitizer")
def by_its_own_build(running):
    sells(Shop(running, build=True))


def it_is_small(running):
    for name in ("catalog", "orders", "billing", "renderer"):
        needed = run(["readelf", "-d", f"{processes.BIN}/{name}"]).out
        check("NEEDED" in needed and not re.search("libpq|json|jansson", needed),
              f"{name} links neither libpq nor JSON")


main(on_sqlite, on_postgresql, it_is_small, *[by_its_own_build, on_kafka] * ALL)
