#!/usr/bin/python3
"""Blocking calls on three machines, with mutual TLS and access rules, against a ledger.

Two tellers on n1 write words to books on n2 and n3: one from threads, the other from fibers. The method
is not idempotent, so a client repeats only what it takes for not run. Each word is new. A word that is
twice in the books was therefore reported as not run although it had run."""
import collections
import contextlib
import http.client
import itertools
import os
import signal
import ssl
import subprocess
from pathlib import Path

import lib  # noqa: F401
import hosts
from certificates import place
from e2e import ALL, Client, Failed, check, dctl_ok, grpc, main, note, wait_for
from lan import Lan, Service
from worker import Worker

NETWORK = "--service.network."
STRICT = [NETWORK + flag for flag in ("tls.client_required=true", "operator_loopback=never",
                                      "operators=operator", "peers=n1,n2,n3")]
ON_LINES = "draft_rpc_client_line_calls_total"
PATIENCE = 120  # seconds
NUMBERS = itertools.count()


class Member(Service):
    """A teller or a book. It has a certificate of that name, in files that can be replaced."""

    def __init__(self, lan, machine, role, **env):
        super().__init__(machine, "teller_service", env=env)
        self.authority, self.role, self.last_answer = lan.authority, role, None
        self.certificate, self.key = f"{self.directory}/live.pem", f"{self.directory}/live.key"
        self.renew()
        self.operator = ssl.create_default_context(cafile=lan.authority.ca)
        self.operator.load_cert_chain(*lan.trust[3::2])
        self.flags += [*STRICT, f"{NETWORK}tls.ca={lan.authority.ca}", f"{NETWORK}tls.key={self.key}",
                       f"{NETWORK}tls.certificate={self.certificate}",
                       "--service.entrypoint=" + ",".join(f"https://{node.address}" for node in lan.nodes)]

    def renew(self):
        certificate, key = self.authority.issue(self.role, f"IP:{self.machine.host}")
        place(key, self.key)
        place(certificate, self.certificate)

    def get(self, path):
        """(status, text), as an operator."""
        with contextlib.closing(http.client.HTTPSConnection(
                self.machine.host, self.ports["http"], timeout=60, context=self.operator)) as connection:
            connection.request("GET", path)
            answer = connection.getresponse()
            return answer.status, answer.read().decode()

    def tail(self, lines=15):
        return f"{super().tail(lines)}\nits last answer: {self.last_answer}"

    def ready(self):
        return self.get("/readyz")[0] == 200

    def count(self, name):
        rows = (line.rpartition(" ") for line in self.get("/metrics")[1].splitlines())
        return sum(float(value) for key, _, value in rows if key == name)


class Customer(Worker):
    """Sends single words and several to a teller, and notes what it is told about them."""

    def __init__(self, bank, teller):
        super().__init__()
        self.bank, self.teller = bank, teller
        self.clients = [Client(teller.address, bank.credentials)]

    def step(self):
        self.turn += 1
        kinds = (["quick"], ["slow"], ["quick", "slow", "quick"])[self.turn % 3]
        self.bank.send(self.client(), self.teller, kinds)
        self.stopping.wait(0.02)


class Bank:
    def __init__(self, running):
        self.lan = lan = running.add(Lan(STRICT, tls=True))
        lan.trust = lan.authority.client("operator")
        for node in lan.nodes:
            running.add(node)
        lan.start()
        self.grant("books", "register", "book", "cert:book")
        self.grant("tellers", "register", "teller", "cert:teller")
        self.grant("tellers", "find,call", "book", "service:teller")
        self.grant("customers", "call", "teller", "cert:customer")
        self.dctl("access", "enable")
        self.credentials = self.make_credentials("customer")
        n1, n2, n3 = lan.machines
        self.books = [running.add(Member(lan, m, "book", BOOK="book")) for m in (n2, n3)]
        self.tellers = [running.add(Member(lan, n1, "teller", **env)) for env in ({}, {"FIBERS": "1"})]
        for member in self.books + self.tellers:
            member.start(60)
        self.done, self.not_run, self.unknown, self.mixed_up = set(), set(), set(), []
        self.answered = collections.defaultdict(list)  # by teller: (word, what the handler ran on)
        self.customers = [Customer(self, teller) for teller in self.tellers for _ in range(3)]

    def dctl(self, *words):
        return dctl_ok(self.lan.nodes[0].address, *words, *self.lan.trust)

    def grant(self, role, rights, service, *callers):
        self.dctl("access", "role", "grant", role, rights, "services", service)
        self.dctl("access", "bind", role, *callers)

    def make_credentials(self, name):
        certificate, key = self.lan.authority.issue(name)
        return grpc.ssl_channel_credentials(
            *(Path(path).read_bytes() for path in (self.lan.authority.ca, key, certificate)))

    def send(self, client, teller, kinds, seconds=2):
        words = [f"{kind}-{next(NUMBERS)}" for kind in kinds]
        try:
            ran_on, *answers = client.speak(" ".join(words), seconds=seconds, wait_for_ready=True).split()
        except grpc.RpcError as error:
            teller.last_answer = f"{error.code().name}: {error.details()}"
            is_refused = "draft-not-run" in dict(error.trailing_metadata() or ())
            (self.not_run if is_refused else self.unknown).update(words)
            return
        teller.last_answer = answers
        for word, answer in itertools.zip_longest(words, answers, fillvalue=""):
            if answer == word:
                self.done.add(word)
                self.answered[teller].append((word, ran_on))
            elif answer.startswith("!"):
                self.unknown.add(word)
            else:
                self.mixed_up.append((word, answer))

    def read(self, book):
        """Rows of (word, caller)."""
        return [row.split() for row in Path(book.directory, "book").read_text("ascii").split("\n")[:-1]]

    def watch(self, teller, n=40):
        """The teller's next answers, and the calls that went on lines meanwhile."""
        before, first = teller.count(ON_LINES), len(self.answered[teller])
        wait_for("answers", lambda: len(self.answered[teller]) >= first + n, PATIENCE)
        on_lines = teller.count(ON_LINES) - before
        return self.answered[teller][first:], on_lines

    def uses_lines(self, teller):
        """More calls went on lines than either book has answered, so lines lead to both."""
        answers, on_lines = self.watch(teller)
        words = {word for word, _ in answers}
        shares = [len(words.intersection(row[0] for row in self.read(book))) for book in self.books]
        return min(shares) >= len(words) / 5 and on_lines >= 0.9 * len(words)

    def uses_fibers(self):
        """On a busy machine a method can lose its fibers for minutes. A new process has them again."""
        teller = next(teller for teller in self.tellers if "FIBERS" in teller.env)
        if self.answered[teller][-1][1] == "fiber":
            return True
        note("a teller has returned to threads, and is restarted")
        teller.stop()
        teller.start(60)
        wait_for("its lines", lambda: self.uses_lines(teller), PATIENCE)
        return False

    def recovers(self, what):
        """Afterwards all is ready for the next fault."""
        self.audit()
        for teller in self.tellers:
            wait_for(f"calls on lines {what}", lambda teller=teller: self.uses_lines(teller), PATIENCE)
        check(True, f"both tellers call both books on lines {what}")
        wait_for("calls from fibers", self.uses_fibers, PATIENCE)

    def suffers(self):
        """Waits until a write has failed with an unknown outcome."""
        before = len(self.unknown)
        wait_for("a failed write", lambda: len(self.unknown) > before, PATIENCE)

    def audit(self):
        done, not_run = set(self.done), set(self.not_run)
        written = collections.Counter(row[0] for book in self.books for row in self.read(book))
        for what, words in (("ran twice", [word for word, n in written.items() if n > 1]),
                            ("were reported as not run, but ran", not_run & written.keys()),
                            ("were answered, but did not run", done - written.keys()),
                            ("got the wrong answer", self.mixed_up)):
            if words:
                raise Failed(f"{len(words)} writes {what}: {sorted(words)[:5]}")
        return written


def kill_books_after_a_write(bank):
    for teller, kinds in zip(bank.tellers, itertools.cycle((["fatal"], ["quick", "fatal"]))):
        client = Client(teller.address, bank.credentials)
        bank.send(client, teller, kinds, 60)
        client.close()
        bank.audit()
        wait_for("the end of a book", lambda: not all(book.alive() for book in bank.books))
        for book in bank.books:
            if not book.alive():
                book.start(60)
        bank.recovers("after a book has died between a write and its answer")
    bank.tellers.reverse()  # the next round swaps the kinds of call


def cut_a_machine_off(bank):
    machine = bank.books[0].machine
    machine.cut()
    bank.suffers()
    machine.mend()
    bank.recovers("after a partition")


def reset_connections(bank):
    """The book runs what it has got, and its new self refuses the old connections."""
    book = bank.books[1]
    book.machine.cut()
    book.kill()
    book.spawn()
    bank.suffers()
    book.machine.mend()
    book.listening().wait_ready(60)
    bank.recovers("after a book was restarted unseen")


def freeze_a_book(bank):
    server = bank.books[0].server
    server.freeze()
    bank.suffers()
    os.kill(server.pid, signal.SIGCONT)
    bank.recovers("after a book was frozen")


def restart_members(bank):
    bank.books[1].stop()
    bank.books[1].start(60)
    for teller, how in zip(bank.tellers, (signal.SIGTERM, signal.SIGKILL)):
        teller.stop(how)
        teller.start(60)
    bank.recovers("after restarts")


def renew_certificates(bank):
    serials = [subprocess.check_output(["openssl", "x509", "-noout", "-serial", "-in", teller.certificate],
                                       text=True).strip() for teller in bank.tellers]
    bank.dctl("machine", "revoke", serials[0])
    revoked = bank.tellers[0]

    def is_refused():
        answered, unknown = len(bank.answered[revoked]), len(bank.unknown)
        bank.watch(bank.tellers[1])
        return len(bank.answered[revoked]) == answered and len(bank.unknown) > unknown
    wait_for("a revoked teller to lose its lines", is_refused, PATIENCE)
    for member in bank.books + bank.tellers:
        member.renew()
    bank.dctl("machine", "revoke", serials[1])
    bank.recovers("with new certificates")


def no_write_runs_twice(running):
    bank = Bank(running)
    for customer in bank.customers:
        customer.start()
    try:
        bank.recovers("at first")
        stranger = Client(bank.tellers[0].address, bank.make_credentials("stranger"))
        bank.send(stranger, bank.tellers[0], ["denied"], 60)
        stranger.close()
        faults = [kill_books_after_a_write, reset_connections, restart_members, renew_certificates]
        for fault in [*faults, cut_a_machine_off, freeze_a_book] * 4 if ALL else faults:
            fault(bank)
    finally:
        for customer in bank.customers:
            customer.finish()
    written = bank.audit()
    check(not any(word.startswith("denied") for word in written), "the access rules were in force")
    note(f"{len(bank.done)} writes were answered, {len(bank.not_run)} were refused, and of "
         f"{len(bank.unknown)} with an unknown outcome {len(bank.unknown & written.keys())} ran")


hosts.enter()
main(no_write_runs_twice)
