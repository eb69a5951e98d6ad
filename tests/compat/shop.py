#!/usr/bin/python3
"""A shop that was written against c907a7e builds with today's installed chassis and works on all five
services: three services of its own, an agent and a query. Its data is in LMDB, then in PostgreSQL."""
import json
import os
import sys
import urllib.parse

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "e2e", "lib"))
from e2e import check, dctl, dctl_ok, main, processes, run, wait_for  # noqa: E402
from installed import build, install  # noqa: E402
from postgres_server import PASSWORD, Postgres  # noqa: E402

SHOP = f"{HERE}/c907a7e/shop"
BROKER = "--brokers.catalyst.url=catalyst"
FREE_PORTS = [f"--service.network.{port}_port=0" for port in ("bind", "http", "admin")]


def expect(what, text, ask):
    wait_for(f"{what} ({text})", lambda: text in ask(), every=0.1)
    check(True, what)


def body(url, message=None, headers=None):
    data = None if message is None else json.dumps(message).encode()
    return processes.http(url, data, {"content-type": "application/json", **(headers or {})})[2].decode()


def ctl(cluster, *words):
    """dctl finds the service of a command through Blueprint."""
    return dctl(None, *words, env={"DRAFT_ENDPOINT": cluster.endpoint})


def product(sku, name, cents):
    return ["-d", json.dumps({"sku": sku, "name": name, "price": {"currency": "EUR", "cents": cents}})]


def order(**quantities):
    return {"customer": "Ada", "lines": [{"sku": sku, "quantity": n} for sku, n in quantities.items()]}


def start_platform(running):
    cluster, port = running.cluster(1), processes.free_port()
    running.member("catalyst", cluster)
    running.member("draco", cluster)
    running.member("drasi", cluster, [BROKER])
    running.member("fuse", cluster,
                   [f"--fuse.listener.port={port}", "--fuse.haproxy.enabled", "--fuse.haproxy.stop"])
    for words in (["streams", "create", "shop", "--take", "type=order.>", "--take", "type=invoice.>"],
                  ["extensions", "publish", "-f", f"{SHOP}/deploy/invoice.yaml"],
                  ["queries", "apply", "-f", f"{SHOP}/deploy/queries-events.yaml"]):
        wait_for(" ".join(words), lambda: ctl(cluster, *words).code == 0, every=0.1)
    return cluster, f"http://127.0.0.1:{port}"


def try_out(running, programs, database):
    cluster, entry = start_platform(running)
    flags = [*database, "--service.limits.wait=0"]  # no call is shed
    catalog = running.member(f"{programs}/catalog", cluster, flags)
    billing = running.member(f"{programs}/billing", cluster,
                             [*flags, BROKER, f"--billing.blueprint={cluster.endpoint}"])
    orders = running.member(f"{programs}/orders", cluster, [*flags, BROKER])
    renderer = running.member(f"{programs}/renderer", cluster)

    def says(*words):
        return ctl(cluster, *words).out

    def ask(method, message):
        return body(f"{entry}/shop.orders.v1.OrderService/{method}", message)

    expect("a call by gRPC", '"450"',
           lambda: says("call", "catalog/Put", "-s", "catalog", *product("tea", "Tea", 450)))
    expect("a stream from the client", '"imported": 2', lambda: says(
        "call", "catalog/Import", "-s", "catalog", *product("cup", "Cup", 900),
        *product("pot", "Théière", 3000)))
    expect("a stream from the server", "Théière",
           lambda: says("call", "catalog/List", "-s", "catalog", "-d", "{}"))
    expect("a route of HTTP", '"cents":450', lambda: body(f"{entry}/products/tea"))
    expect("the page", "<title>Shop", lambda: body(catalog.url("/")))
    expect("Charge is for services only", "unauthenticated", lambda: body(
        billing.url("/shop.billing.v1.BillingService/Charge"), {}, {"x-forwarded-for": "127.0.0.1"}))
    expect("a call by name", '"cents":"1800"', lambda: ask("Quote", order(tea=2, cup=1)))
    expect("a bad request", "invalid_argument", lambda: ask("Place", order(tea=0)))
    expect("an unknown product", "not_found", lambda: ask("Place", order(coal=1)))
    dctl_ok(cluster.endpoint, "kv", "set", "billing/limit", "1000")
    expect("a limit from Blueprint", "limit is 1000", lambda: ask("Place", order(pot=1)))
    placed = {"id": json.loads(ask("Place", order(tea=2)))["id"]}
    expect("events and the extension", "STATE_INVOICED", lambda: ask("Get", placed))
    invoice = f"{orders.directory}/invoice.txt"
    ctl(cluster, "executions", "get", json.loads(ask("Get", placed))["invoice"],
        f"invoice={invoice}")
    with open(invoice, encoding="utf-8") as f:
        check("Total: 9.00 EUR" in f.read(), "the invoice")
    expect("the result of the query", "900", lambda: says("queries", "rows", "revenue"))
    check(orders.metric("shop_orders_placed_total") == 1, "a metric")
    load = run([f"{programs}/load", *FREE_PORTS, f"--service.entrypoint=http://{cluster.endpoint}",
                "--load.rate=100",
                "--load.time=200ms", "--load.deadline=20s"], cwd=orders.directory)
    check("good=20" in load.out + load.err, "the load generator")
    for service in (renderer, orders, billing, catalog):
        check(service.stop() == 0, f"{service.name} ends well")


def the_shop_builds_and_works(running):
    work = running.directory("shop")
    programs = build(SHOP, install(work), f"{work}/build")
    nobody = processes.held_address()
    done = run([f"{programs}/orders_test", *FREE_PORTS, "--service.data_directory=test",
                f"--orders.catalog={nobody}",
                f"--orders.billing={nobody}"], cwd=work)
    check(done.code == 0, "its own test of a handler passes" + (done.err if done.code else ""))
    try_out(running, programs, [])
    port, password = running.add(Postgres()).port, urllib.parse.quote(PASSWORD, safe="")
    try_out(running, programs, [f"--shop.database=postgres://drasi:{password}@127.0.0.1:{port}/shop"])


main(the_shop_builds_and_works)
