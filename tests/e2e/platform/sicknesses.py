#!/usr/bin/python3
"""The shop falls ill in many ways, while a customer keeps ordering through the entry port.

For each row of SICKNESSES: the customer sees the trouble; dctl status shows one finding, which names the
cause; and that finding ends with the cause. SICKNESS=deadlock,leak chooses the rows of the short form."""
import contextlib
import json
import os
import re
import signal
import socket
import threading
from pathlib import Path

import lib  # noqa: F401
import postgres_server
from e2e import ALL, check, dctl, main, processes, run, wait_for
from worker import Worker

ORDER = json.dumps({"customer": "Ada", "lines": [{"sku": "tea", "quantity": 1}]}).encode()
TEA = json.dumps({"sku": "tea", "name": "Tea", "price": {"currency": "EUR", "cents": 450}})
LIMIT_S, ANSWER_S, MEMORY_LIMIT = 150, 5, 128 << 20


class Repeat(Worker):
    def __init__(self, action):
        super().__init__()
        self.action, self.remove = action, self.finish
        self.start()

    def step(self):
        self.action()
        self.stopping.wait(0.5)


class Shop:
    def __init__(self, running):
        self.running, self.cluster, self.entry = running, running.cluster(1), processes.free_port()
        self.postgres = running.add(postgres_server.Postgres())
        self.env = {"DRAFT_DATABASES_MAIN_URL": f"postgres://drasi@127.0.0.1:{self.postgres.port}/shop",
                    "PGPASSWORD": postgres_server.PASSWORD}
        self.catalyst = running.member("catalyst", self.cluster)
        running.member("fuse", self.cluster, [f"--fuse.listener.port={self.entry}", "--fuse.haproxy.enabled",
                                              "--fuse.haproxy.stop"])
        self.start("draco")
        self.dctl("streams", "create", "shop", "--take=type=order.>", "--take=type=invoice.>")
        self.dctl("extensions", "publish", "-f", f"{processes.SOURCE}/examples/shop/deploy/invoice.yaml")
        self.start("renderer")
        self.catalog, self.billing, self.orders = (
            self.start(name, self.env) for name in ("catalog", "billing", "sick_orders"))
        os.makedirs(self.orders.data, exist_ok=True)  # as for a deployed service
        self.dctl("call", "catalog/Put", "-s", "catalog", "-d", TEA)
        self.releases, self.lock, self.request, self.placed = 0, threading.Lock(), ("/orders", ORDER), []
        self.answers = []
        wait_for("the first order", lambda: self.ask(*self.request)[0] == 200, LIMIT_S, 0.5)
        self.supervisor = running.add(Repeat(self.supervise))
        running.add(Repeat(self.buy))
        self.is_well()

    def start(self, program, env=None):
        return self.running.member(program, self.cluster, ["--brokers.catalyst.url=catalyst"], env=env)

    def dctl(self, *words):
        argv, env = [f"{processes.BIN}/dctl", *words], {"DRAFT_ENDPOINT": self.cluster.endpoint}
        wait_for(f"dctl {words}", lambda: run(argv, env=env).code == 0, LIMIT_S, 0.3)

    def ask(self, path, body=None):
        """The status is 0 without an answer."""
        status, _, text = processes.http(f"http://127.0.0.1:{self.entry}{path}", body,
                                         {"content-type": "application/json"}, seconds=ANSWER_S)
        return status, text

    def buy(self):
        answers, placed, (path, body) = self.answers, self.placed, self.request
        status, text = self.ask(path, body)
        answers.append(status)
        if status == 200 and body:
            placed.append(json.loads(text)["id"])

    def is_invoiced(self, order):
        return b"STATE_INVOICED" in self.ask(f"/orders/{order}")[1]

    def supervise(self):
        """As systemd with Restart= and MemoryMax=."""
        with self.lock:
            if not self.orders.alive():
                self.orders.spawn()
            pages = int(Path(f"/proc/{self.orders.server.process.pid}/statm").read_text().split()[1])
            if self.orders.env.get("BUG") == "leak" and pages * os.sysconf("SC_PAGESIZE") > MEMORY_LIMIT:
                self.orders.kill()
                Path(self.orders.directory, "vmstat").write_text(f"oom_kill {len(self.answers)}\n")
                self.buy()

    def next_release(self, bug=""):
        self.releases += 1
        return {**self.env, "BUG": bug, "DRAFT_SERVICE_RELEASE": f"{self.releases:012}"}

    def replace_orders(self, bug=""):
        with self.lock:
            self.orders.stop(signal.SIGKILL if self.orders.env.get("BUG") else signal.SIGTERM)
            self.orders.env = self.next_release(bug)
            self.orders.spawn()

    def causes(self):
        """A line for each finding that is no effect of another."""
        done = dctl(self.cluster.endpoint, "status", "-o", "json", "--ignore=disk-full")
        return [f"{f['id']}: {f['text']}: {f['reason']} {' '.join(f['stack'])}"
                for f in done.json()["findings"] if not f["cause"]]

    def until(self, what, condition):
        try:
            wait_for(what, condition, LIMIT_S, 1)
        except processes.Failed:
            print(self.answers[-30:], *self.causes(), sep="\n")
            raise
        check(True, what)

    def is_well(self):
        self.until("all is well", lambda: not self.causes())


# Each of these makes the shop sick, yields, and cures it.

def bug(name):
    def release(shop):
        shop.replace_orders(name)
        yield
        shop.replace_orders()
    return release


def statements(harm, cure):
    def change(shop):
        shop.postgres.sql(harm, "postgres")
        yield
        shop.postgres.sql(cure, "postgres")
    return change


def ended(name, how):
    def end(shop):
        getattr(shop, name).stop(how)
        yield
        getattr(shop, name).start()
    return end


def crash(shop):
    """The next process tells of it, so the customer lets that live."""
    shop.replace_orders("segfault")
    wait_for("a crash", lambda: 502 in shop.answers and "SIGSEGV" in shop.orders.output(), LIMIT_S, 0.2)
    shop.request = ("/products/tea", None)
    yield
    shop.replace_orders()


def lost_database(shop):
    shop.postgres.stop()
    yield
    shop.postgres.start()


def frozen_billing(shop):
    shop.billing.server.freeze()
    try:
        yield
    finally:
        shop.billing.server.process.send_signal(signal.SIGCONT)


def killed_again_and_again(shop):
    for _ in range(5):
        with shop.lock:
            shop.orders.kill()
            shop.buy()
            shop.orders.start()
    yield
    shop.replace_orders()


def fixed_address(drops):
    """Linux drops the packets for a port whose queue is full, as a firewall does."""
    def route(shop):
        with socket.socket() as port, socket.socket() as queued:
            port.bind(("127.0.0.1", processes.free_port()))
            address = port.getsockname()
            if drops:
                port.listen(0)
                queued.connect(address)
            shop.dctl("routes", "add", "legacy", "--prefix=/livez", f"--address=127.0.0.1:{address[1]}")
            shop.request = ("/livez", None)
            yield
        shop.running.service("blueprint", ports={"rpc": address[1]})  # it answers /livez too
    return route


RECONNECT = "; SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'drasi'"
NO_INVOICE = ()  # orders are accepted, and stay without an invoice
SICKNESSES = {  # name: how, what the customer gets, and the finding
    "crash": (crash, (502,),
              r"crashes/orders: .* in Place: SIGSEGV, .*release \S+\+0+\d+, trace \w{32} .*0x"),
    "failing method": (bug("error"), (500,), r"method-fails/orders/\S+/Place: .*no tax rate"),
    "lost database": (lost_database, (503,), r"instance-degraded/.*database_main"),
    "closed port": (fixed_address(drops=False), (503,), r"route-fails/legacy: .*no connection"),
    "deadlock": (bug("deadlock"), (0,), r"method-hangs/orders/\S+/Place"),
    "stopped service": (ended("catalog", signal.SIGTERM), (503,), r"service-gone/catalog"),

    "leak": (bug("leak"), (502, 503), r"out-of-memory/orders"),
    "wrong secret": (statements("ALTER ROLE drasi PASSWORD 'new'" + RECONNECT,
                                f"ALTER ROLE drasi PASSWORD $${postgres_server.PASSWORD}$$"),
                     (503,), r"instance-degraded/.*database_main.*password"),
    "deaf consumer": (bug("deaf"), NO_INVOICE, r"group-stalled/shop/orders"),
    "blocked port": (fixed_address(drops=True), (0, 503), r"route-fails/legacy: .*no connection"),
    "missing table": (statements("ALTER TABLE charges RENAME TO fees", "ALTER TABLE fees RENAME TO charges"),
                      (500,), r"method-fails/billing/\S+/Charge"),
    "dead service": (ended("billing", signal.SIGKILL), (503,), r"service-down/billing"),

    "frozen service": (frozen_billing, (503, 504), r"service-down/billing"),
    "failing consumer": (bug("event-error"), NO_INVOICE, r"subscription-fails/orders/invoice.ready"),
    "hanging consumer": (bug("event-deadlock"), NO_INVOICE, r"subscription-hangs/orders/invoice.ready"),
    "kills": (killed_again_and_again, (502, 503), r"restarts/orders: .*killed 5 times"),
    "lost broker": (ended("catalyst", signal.SIGKILL), NO_INVOICE, r"service-down/catalyst"),
}


def suffer(shop, name):
    how, statuses, finding = SICKNESSES[name]
    shop.answers = []
    with contextlib.contextmanager(how)(shop):
        shop.placed = []
        shop.until(f"{name}: the customer gets {statuses or 200}",
                   lambda: set(shop.answers) & set(statuses) if statuses else shop.placed)
        enough = len(shop.answers) + 5  # for the effects to show
        shop.until(f"{name}: one finding names the cause", lambda: len(shop.answers) >= enough
                   and [bool(re.match(finding, line)) for line in shop.causes()] == [True])
        print(dctl(shop.cluster.endpoint, "status").out)
        if statuses == NO_INVOICE:
            check(b"STATE_PAID" in shop.ask(f"/orders/{shop.placed[0]}")[1], f"{name}: no invoice has come")
    shop.until(f"{name}: the finding ends", lambda: not any(re.match(finding, c) for c in shop.causes()))
    shop.request, shop.placed = ("/orders", ORDER), []
    shop.until(f"{name}: an order gets its invoice", lambda: shop.placed and shop.is_invoiced(shop.placed[0]))


def suffer_all(running, names):
    processes.expect_crash("/shop.orders.v1.OrderService/Place")
    shop = Shop(running)
    for name in names:
        suffer(shop, name)
    shop.is_well()


def short_form(running):
    suffer_all(running, os.environ.get("SICKNESS", "closed port,crash,missing table").split(","))


def first_third(running):
    suffer_all(running, list(SICKNESSES)[:6])


def second_third(running):
    suffer_all(running, list(SICKNESSES)[6:12])


def last_third(running):
    suffer_all(running, list(SICKNESSES)[12:])


def a_healthy_shop_has_no_finding(running):
    """Each release starts beside the old one, which then stops, as in a deployment."""
    shop, found = Shop(running), []
    running.add(Repeat(lambda: (shop.ask("/products/coal"), shop.ask("/my/orders"))))
    watcher = running.add(Repeat(lambda: found.extend(shop.causes())))
    for _ in range(10 if ALL else 2):
        new = shop.start("sick_orders", shop.next_release())
        shop.until("the new release gets orders", lambda: new.metric("shop_orders_placed_total"))
        with shop.lock:
            shop.orders.stop()
            shop.orders, shop.placed = new, []
        shop.until("and goes on alone", lambda: len(shop.placed) >= 5)
    watcher.finish()
    shop.supervisor.finish()  # the later releases are removed before it
    handled = 'chassis_broker_handled_total{subscription="invoice.ready of shop/orders",result="ok"}'
    shop.until("the metrics count the events", lambda: shop.orders.metric(handled))
    check(not found, f"no finding during {len(shop.answers)} orders, 404s and 401s: {found}")


main(short_form, a_healthy_shop_has_no_finding, *[first_third, second_third, last_third] * ALL)
