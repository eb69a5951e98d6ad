#!/usr/bin/python3
"""Automatic certificates, from an authority on loopback that validates each challenge."""
import base64
import json
import os
import socket
import ssl
import time
from datetime import datetime
from http.client import HTTPConnection

import lib  # noqa: F401
from authorities import Front, Pebble
from certificates import Authority
from e2e import Failed, check, client, dctl, dctl_ok, kv_pb, main, note, run, wait_for
from findings import findings
from processes import free_port

KIND = "type.googleapis.com/draft.fuse.Acme"
CHALLENGES = "/.well-known/acme-challenge"


def write_secrets(path, *secrets):
    with open(os.open(f"{path}.part", os.O_CREAT | os.O_WRONLY, 0o600), "w", encoding="ascii") as f:
        f.write("".join(f"{secret * 64}\n" for secret in secrets))
    os.replace(f"{path}.part", path)


class Site:
    """Fuses at 127.0.0.1, 127.0.0.2 and so on. They have the same ports, as on several machines."""

    def __init__(self, running, pebble, n=1, directory=None, secrets=True):
        self.pebble, self.port, self.folder = pebble, free_port(), running.directory("secrets")
        self.blueprint, self.fuses = running.service("blueprint", ["--blueprint.registry.ttl=8s"]), []
        for i in range(n):
            write_secrets(f"{self.folder}/{i}", "a")
            self.fuses.append(running.service("fuse", [
                f"--service.entrypoint={self.blueprint.address}", "--service.report_interval=500ms",
                "--fuse.haproxy.enabled=true", "--fuse.haproxy.stop=true",
                f"--fuse.listener.address={self.address(i)}", f"--fuse.listener.port={pebble.http_port}",
                f"--fuse.listeners.sites=https://{self.address(i)}:{self.port}",
                "--fuse.listener.redirect_to_https=true",
                "--fuse.acme.email=ops@example.test",
                f"--fuse.acme.directory={directory or pebble.directory}",
                f"--fuse.acme.ca={pebble.ca}", "--fuse.acme.retry_after=1s",
                *[f"--fuse.acme.secret_file={self.folder}/{i}"] * secrets]))

    @staticmethod
    def address(i):
        return f"127.0.0.{i + 1}"

    def routes(self, *words, **options):
        living = next(fuse for fuse in self.fuses if fuse.alive())
        return dctl_ok(living.address, "routes", *words, "--timeout=60s", **options)

    def add(self, host, *more):
        return self.routes("add", host, "--host", host, "--respond", "200", "--certificate", "auto", *more)

    def state(self, host):
        return next(row for row in self.routes("certificates", "-o", "json").json() if row["host"] == host)

    def serial(self, host, i=0):
        """Of the certificate with which a client is served; None if it is not."""
        try:
            with self.pebble.trust.wrap_socket(socket.create_connection((self.address(i), self.port), 30),
                                               server_hostname=host) as wire:
                serial = wire.getpeercert()["serialNumber"]
                wire.sendall(f"GET / HTTP/1.0\r\nHost: {host}\r\n\r\n".encode())
                return serial if b" 200 " in wire.recv(100) else None
        except OSError:
            return None

    def served(self, host, former=None):
        """Waits until each living Fuse serves the same certificate, other than `former`."""
        def agreed():
            serials = {self.serial(host, i) for i, fuse in enumerate(self.fuses) if fuse.alive()}
            return len(serials) == 1 and former not in serials and serials.pop()
        return wait_for(f"a certificate of {host}", agreed, 90, 0.2)

    def plain(self, host, path):
        connection = HTTPConnection("127.0.0.1", self.pebble.http_port, 30)
        try:
            connection.request("GET", path, headers={"host": host})
            answer = connection.getresponse()
            return answer.status, answer.read().decode()
        finally:
            connection.close()

    def records(self):
        request = kv_pb.ListRequest(key_prefix="fuse_acme/")
        request.value.type_url = KIND
        with client(self.blueprint.address) as c:
            values = c.unary(f"{c.KV}/List", request, kv_pb.ListResponse).values
        return {key: value.value for key, value in values.items()}

    def leader(self):
        def only_one():
            leaders = [fuse for fuse in self.fuses if fuse.alive() and fuse.metric("fuse_acme_leader") == 1]
            return len(leaders) == 1 and leaders[0]
        return wait_for("exactly one leader", only_one, 60, 0.2)

    def finds(self, what, condition):
        """Waits until the findings meet the condition, and returns them."""
        return wait_for(what, lambda: condition(found := findings(self.blueprint.address)) and [found],
                        60, 0.3)[0]


def one_of_three_orders_and_all_serve(running):
    pebble = Pebble(running)
    site = Site(running, pebble, 3)
    hosts = ["a.test", "b.test", "c.test"]
    for i, host in enumerate(hosts):
        pebble.point(host, site.address(i))
        site.add(host)
    serials = [site.served(host) for host in hosts]
    leader = site.leader()
    check(pebble.issued() == 3, "one Fuse has ordered, and each has answered")
    records = site.records()
    check(b"BEGIN CERTIFICATE" in records["fuse_acme/certificate/a.test"] and
          not any(b"PRIVATE KEY" in value for value in records.values()), "no key is readable in Blueprint")
    wait_for("the metrics", lambda: all(
        fuse.metric('fuse_certificates{state="valid"}') == 3 and
        fuse.metric('fuse_certificate_not_after_seconds{host="a.test"}') > time.time()
        for fuse in site.fuses))

    leader.kill()
    try:
        pebble.point("d.test", site.address((site.fuses.index(leader) + 1) % 3))
        site.add("d.test")
        site.served("d.test")
    finally:
        leader.start()  # HAProxy outlives a killed Fuse
    site.served("d.test")
    check(pebble.issued() == 4, "another Fuse takes over from a dead one, which catches up")

    site.routes("delete", "c.test")
    wait_for("the end of its certificate", lambda: not site.serial("c.test"))
    site.add("c.test")
    check(site.served("c.test") == serials[2], "a route that returns has its certificate again")

    leader = site.leader()
    for i, fuse in enumerate(site.fuses):  # as in a rotation that has reached one machine
        write_secrets(f"{site.folder}/{i}", *("ba" if fuse is leader else "ab"))
    serials = [site.served(host, former) for host, former in zip(hosts, serials)]
    for i in range(3):
        write_secrets(f"{site.folder}/{i}", "b", "a")
    check(site.records()["fuse_acme/account"] != records["fuse_acme/account"],
          "a new secret replaces the account and every certificate")

    site.blueprint.stop()
    site.fuses[0].stop()
    check(wait_for("the end of HAProxy", lambda: not site.serial("a.test")), "a stopped Fuse takes it along")
    site.fuses[0].spawn().listening()
    check(site.served("a.test") == serials[0], "it serves after a start without Blueprint")
    site.blueprint.start()
    site.fuses[0].wait_ready(60)
    site.add("e.test")
    site.served("e.test")


def an_unfit_last_configuration_waits_for_blueprint(running):
    site = Site(running, Pebble(running))
    fuse = site.fuses[0]
    site.add("a.test")
    serial = site.served("a.test")

    def restart_is_refused(flags, why):
        fuse.flags = flags
        fuse.spawn().listening()
        wait_for(why, lambda: any("cannot start haproxy with its last" in line and why in line
                                  for line in fuse.output().splitlines()), 60)
        check(not site.serial("a.test"), f"nothing is served after '{why}'")

    site.blueprint.stop()
    fuse.stop()
    wait_for("the end of HAProxy", lambda: not site.serial("a.test"))
    flags = list(fuse.flags)
    restart_is_refused([*flags, f"--fuse.listeners.sites=https://127.0.0.1:{free_port()}"],
                       "the listeners have changed")
    fuse.stop()
    with open(f"{fuse.data}/haproxy/haproxy.cfg", "a", encoding="ascii") as config:
        config.write("no-such-keyword\n")
    restart_is_refused(flags, "no-such-keyword")
    site.blueprint.start()
    check(site.served("a.test") == serial, "with Blueprint it serves again")


def challenges_come_before_every_route(running):
    site = Site(running, Pebble(running), secrets=False)
    site.routes("add", "closed", "--host", "a.test", "--path-prefix", "/.well-known", "--priority", "100",
                "--listener", "default", "--respond", "404", "--allow", "192.0.2.0/24")
    site.add("a.test")
    site.served("a.test")
    status, body = site.plain("A.test:80", f"{CHALLENGES}/to-ken_1")
    check(status == 200 and body.startswith("to-ken_1.") and len(body) == 52, f"the answer is {body}")
    check(site.plain("a.test", f"{CHALLENGES}/<b>")[0] == 403, "only a token is repeated")
    check(site.plain("b.test", f"{CHALLENGES}/token")[0] != 200, "only for hosts that ask")
    check(site.plain("a.test", "/")[0] == 308, "other requests are sent to HTTPS")
    check("challenge" in site.routes("explain", "GET", f"http://a.test{CHALLENGES}/token").out,
          "explain knows of it")
    check(os.stat(f"{site.fuses[0].data}/acme-secret").st_mode & 0o77 == 0, "a lone Fuse makes its secret")
    for host in ("*.a.test", "127.0.0.1", None):
        done = dctl(site.fuses[0].address, "routes", "add", "bad", "--respond", "200",
                    "--certificate", "auto", *(["--host", host] if host else []))
        check(done.code != 0 and "certificate" in done.err, f"{host} is refused: {done.err.strip()}")


def a_fuse_that_cannot_verify_the_authority_orders_nothing(running):
    pebble = Pebble(running)
    os.rename(pebble.ca, f"{pebble.ca}.away")
    site = Site(running, pebble)
    site.add("a.test")
    site.finds("the check", lambda found: "acme.ca: cannot read" in str(found))
    check(not site.state("a.test").get("attempts"), "it says so, and causes no pause")
    os.rename(f"{pebble.ca}.away", pebble.ca)
    site.served("a.test")


def certificates_are_renewed_before_their_end(running):
    site = Site(running, Pebble(running, life_s=12))
    began = time.monotonic()
    site.add("a.test")
    serials = {site.served("a.test")}

    def renewed_twice():
        serials.add(site.serial("a.test"))
        return len(serials - {None}) == 3
    wait_for("two renewals", renewed_twice, 90, 0.2)
    check(site.pebble.issued() <= 2 + (time.monotonic() - began) / 5, "and no more than are needed")


def failures_are_told_and_pauses_grow(running):
    pebble = Pebble(running)
    front = running.add(Front(pebble))
    site = Site(running, pebble, directory=front.directory)
    pebble.point("a.test", "127.0.0.9")  # nobody listens
    site.add("a.test")
    wait_for("three failed orders",
             lambda: site.fuses[0].metric('fuse_acme_orders_total{result="failed"}') >= 3, 90, 0.1)
    times = [at for at, _ in front.orders]
    check(times[1] - times[0] >= 1 and times[2] - times[1] >= 4, f"the pauses grow: {times}")
    found = site.finds("the finding", lambda found: "!acme-failed/a.test" in found)
    check("the authority says: connection: " in found["!acme-failed/a.test"] and
          not [name for name in found if "acme_orders" in name], f"one finding has its words: {found}")
    pebble.point("a.test", "127.0.0.1")
    site.routes("renew", "a.test")
    first = site.served("a.test")
    site.finds("the end of the finding", lambda found: not any("acme" in name for name in found))

    front.limits, before = ["3", "9" * 23], len(front.orders)
    site.routes("renew", "a.test")

    def waits_two_weeks():
        due = site.state("a.test").get("renew_time")
        return due and 13 < (datetime.fromisoformat(due).timestamp() - time.time()) / 86400 < 15
    wait_for("Retry-After", waits_two_weeks, 60, 0.3)
    check(front.orders[before + 1][0] - front.orders[before][0] >= 3, "a short one is kept too")
    site.fuses[0].stop()
    site.fuses[0].start()
    check(site.served("a.test") == first and waits_two_weeks() and len(front.orders) == before + 2,
          "the pause and the certificate outlast a restart")
    found = site.finds("a warning", lambda found: "acme-failed/a.test" in found)
    check(found["acme-failed/a.test"].endswith("rateLimited: too many [0m"), "a renewal that fails has one")

    front.early, issued = True, pebble.issued()
    site.routes("renew", "a.test")
    wait_for("a renewal that the authority suggests", lambda: pebble.issued() >= issued + 2, 60)
    payload = json.loads(front.orders[-1][1])["payload"]
    check("replaces" in json.loads(base64.urlsafe_b64decode(payload + "==")), "which names the certificate")
    check(dctl(site.fuses[0].address, "routes", "renew", "b.test").code != 0, "only for hosts that ask")
    site.add("c.test")
    site.served("c.test")
    ordered = [base64.urlsafe_b64decode(json.loads(body)["payload"] + "==")
               for _, body in front.orders[before + 2:]]
    check(sum(b"a.test" in order for order in ordered) == 2, "a window that is always past makes no loop")


def the_error_of_a_pending_challenge_is_reported(running):
    pebble = Pebble(running)
    front = running.add(Front(pebble))
    front.keeps_pending = True
    site = Site(running, pebble, directory=front.directory)
    pebble.point("typo.test", "127.0.0.9")
    site.add("typo.test")
    failure = wait_for("the failure", lambda: site.state("typo.test").get("failure"), 90, 0.3)
    check("the authority says: connection" in failure, failure)
    site.add("a.test")
    site.served("a.test")


def a_fuse_that_is_cut_off_lets_another_order(running):
    site = Site(running, Pebble(running), 2)
    cut_off, other = site.fuses
    for fuse in site.fuses:
        fuse.stop()
    stranger = Authority(site.folder)
    cut_off.flags = [flag.replace(site.pebble.ca, stranger.ca) for flag in cut_off.flags]
    cut_off.start()
    check(site.leader() is cut_off, "the leader's connections to the authority fail")
    other.start()
    site.add("a.test")
    site.served("a.test")
    check(cut_off.metric('fuse_acme_orders_total{result="failed"}') >= 1 and site.leader() is other,
          "after its attempt the other Fuse leads")


def an_automatic_certificate_wins_over_a_file(running):
    site = Site(running, Pebble(running))
    fuse, files = site.fuses[0], (f"{site.folder}/shop.pem", f"{site.folder}/shop.key")
    run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
         "-subj", "/CN=a.test", "-addext", "subjectAltName=DNS:a.test,DNS:www.a.test",
         "-out", files[0], "-keyout", files[1]])
    fuse.stop()
    fuse.flags = [flag + "?secret=shop" * ("listeners.sites" in flag) for flag in fuse.flags]
    fuse.flags.append(f"--fuse.secrets.shop={','.join(files)}")
    fuse.start()
    site.add("a.test")
    site.served("a.test")
    trust = ssl.create_default_context(cafile=files[0])
    trust.check_hostname = False
    for host in ("www.a.test", "unknown.test", None):
        with trust.wrap_socket(socket.create_connection(("127.0.0.1", site.port), 30),
                               server_hostname=host) as wire:
            check(("DNS", "www.a.test") in wire.getpeercert()["subjectAltName"], f"{host} gets the file")
    site.routes("add", "any-host", "--respond", "200")
    site.routes("add", "b.test", "--host=b.test", "--listener=default", "--redirect-scheme=https",
                "--certificate=auto")
    check(site.served("b.test"), "a route on the plain listener gets its certificate, and hides no route")


def a_fuse_with_another_secret_harms_nothing(running):
    site = Site(running, Pebble(running), 2)
    site.add("a.test")
    serial, stranger = site.served("a.test"), site.fuses[0]
    stranger.stop()
    write_secrets(f"{site.folder}/0", "c")
    site.fuses[1].stop()
    stranger.start()
    site.finds("the check", lambda found: "lacks the secret" in str(found))
    site.fuses[1].start()
    site.add("b.test")
    wait_for("a certificate by its answer", lambda: site.serial("b.test", 1), 60)
    write_secrets(f"{site.folder}/0", "a")
    check(site.served("a.test") == serial and site.pebble.issued() == 2, "with the secret, it serves")
    for i in range(2):
        write_secrets(f"{site.folder}/{i}", "d")
    wait_for("the checks", lambda: all(fuse.metric('chassis_check_state{check="acme"}')
                                       for fuse in site.fuses), 60)
    dctl_ok(site.blueprint.address, "kv", "del", "fuse_acme/account", "--type", "draft.fuse.Acme")
    check(site.served("a.test", serial), "after the secret is lost, a new account orders anew")


def a_listener_takes_many(running):
    n = 1000 if os.environ.get("DRAFT_ALL") == "1" else 26
    site, began = Site(running, Pebble(running)), time.monotonic()
    site.routes("add", "-f", "-", stdin=json.dumps([
        {"name": f"h{i}", "match": {"host": f"h{i}.test"}, "respond": {"status": 200}, "certificate": "auto"}
        for i in range(n)]), seconds=600)
    wait_for("all orders",
             lambda: site.fuses[0].metric('fuse_certificates{state="valid"}') == n, 60 + 2 * n, 1)
    check(len({site.served(f"h{i}.test") for i in range(n)}) == n, f"{n} hosts have their own")
    note(f"after {time.monotonic() - began:.0f} s")
    try:
        ssl._create_unverified_context().wrap_socket(socket.create_connection(("127.0.0.1", site.port), 30),
                                                     server_hostname="other.test").close()
    except ssl.SSLError:
        return
    raise Failed("an unknown name gets the certificate of another site")


if __name__ == "__main__":
    main(one_of_three_orders_and_all_serve,
         an_unfit_last_configuration_waits_for_blueprint,
         challenges_come_before_every_route,
         a_fuse_that_cannot_verify_the_authority_orders_nothing,
         certificates_are_renewed_before_their_end,
         failures_are_told_and_pauses_grow,
         the_error_of_a_pending_challenge_is_reported,
         a_fuse_that_is_cut_off_lets_another_order,
         an_automatic_certificate_wins_over_a_file,
         a_fuse_with_another_secret_harms_nothing,
         a_listener_takes_many)
