#!/usr/bin/python3
"""Blueprint's changes stay guarded as dead letters in streams whose names do not show it."""
import re

import lib  # noqa: F401
import drasi
from e2e import check, client, main, wait_for
from guarded import EVENTS, GROUPS, STREAMS, Caller, Platform, event
from registered import Registered

ONLY = [{"exact": {"values": {"subject": "private"}}}]
QUERIES = "/v1/continuousQueries"


class Site:
    def __init__(self, running):
        self.p = p = Platform(running, "catalyst", flags=["--blueprint.registry.ttl=10m"])
        self.node = running.member("drasi", p.cluster,
                                   [f"--brokers.catalyst.url=http://{p.catalyst.address}"])
        p.members.append(self.node)
        self.drasi, self.operator = drasi.Rest(self.node), running.add(Caller())
        self.operator.headers = []
        wait_for("the stream of changes", lambda: self.ask(f"{STREAMS}/Get", name="blueprint")[0] == "OK")
        for name in ("morgue", "crypt", "late", "plain", "blueprint.named.dead"):
            self.ask(f"{STREAMS}/Create", config={"name": name})
        p.dctl("kv", "set", "private", "hidden")

    def ask(self, method, **request):
        return self.operator.call(self.p.catalyst, method, request)

    def group(self, stream, name, dead, method="Create"):
        return self.ask(f"{GROUPS}/{method}", config={"stream": stream, "name": name, "filters": ONLY,
                                                      "start": {"earliest": True}, "deadLetterStream": dead})

    def bury(self, stream, name, dead):
        check(self.group(stream, name, dead)[0] == "OK", f"a group of {stream} chooses {dead}")
        pulled = self.ask(f"{GROUPS}/Pull", stream=stream, group=name, waitMs=30000)[1]
        token = re.search(rb"\d+-\d+-[0-9a-f]{16}", pulled).group().decode()
        self.ask(f"{GROUPS}/Answer", stream=stream, group=name, answers=[{"token": token, "kind": "TERM"}])

    def publish(self, stream, subject):
        self.ask(f"{EVENTS}/Publish", stream=stream, batch={"events": [
            {**event(subject), "attributes": {"subject": {"ceString": subject}},
             "textData": f'{{"key": "{subject}"}}'}]})

    def follow(self, stream):
        """A source and a query with the stream's name."""
        self.drasi.source(stream, "Catalyst", stream=stream, label="Letter")
        self.drasi.query(stream, "MATCH (l:Letter) RETURN l.key AS key", [stream])

    def has_rows(self, query, *keys):
        wait_for(f"{keys} in {query}", lambda: self.drasi.rows(query) == [{"key": key} for key in keys])


def what_was_open_in_a_dry_run_ends(site, reader):
    p = site.p
    site.publish("late", "first")
    site.follow("late")
    request = {"stream": "late", "start": {"earliest": True}}
    wait_for("Blueprint's keys", lambda: reader.call(p.catalyst, f"{EVENTS}/Read", request)[0] == "OK")
    subscription = reader.open(p.catalyst, f"{EVENTS}/Subscribe", request, True).until(b"first")
    wait_for("Blueprint's keys", lambda: reader.http(site.node, f"{QUERIES}/late/results")[0] == 200)
    watch = reader.open(site.node, "draft.queries.v1.ResultService/Watch", b"\x0a\x04late").until()
    site.bury("blueprint", "late", "late")
    site.has_rows("late", "first", "private")
    p.enable()
    site.publish("late", "afterwards")
    for name, stream in (("a subscription", subscription), ("a watch of a query", watch)):
        code, text = stream.end()
        check(code == "PERMISSION_DENIED" and "has no right" in text and not stream.has(b"afterwards"),
              f"{name} from before the group ends: {code} {text}")


def no_further_stream_gets_changes(site):
    pull = {"stream": "blueprint", "group": "x", "create": {"deadLetterStream": "plain"}}
    for way, (code, text) in {"a new group": site.group("blueprint", "x", "plain"),
                              "a changed one": site.group("blueprint", "g", "plain", "Update"),
                              "one that a pull makes": site.ask(f"{GROUPS}/Pull", **pull),
                              "one further down": site.group("crypt", "x", "plain")}.items():
        check(code == "FAILED_PRECONDITION" and ".NAME.dead" in text, f"{way} is refused: {code} {text}")
    codes = [site.group(*group)[0] for group in (("blueprint", "g", "morgue", "Update"), ("crypt", "x", ""),
                                                 ("blueprint", "x", "crypt"), ("default", "x", "plain"))]
    check(codes == ["OK"] * 4, f"guarded streams can be chosen, and any for other events: {codes}")


def dead_changes_are_guarded(running):
    site = Site(running)
    p = site.p
    site.bury("blueprint", "g", "morgue")
    site.bury("morgue", "g", "crypt")
    wait_for("the letter", lambda: b"private" in site.ask(f"{EVENTS}/Read", stream="crypt",
                                                          start={"earliest": True})[1])
    site.follow("crypt")
    site.has_rows("crypt", "private")
    with client(p.blueprint.address) as registry:
        reader = running.add(Caller(Registered(registry, "reader").token))
        p.ask("ChangeRules", {"bind": [{"role": "reader", "caller": "service:reader"}],
                              "grant": [{"role": "reader", "right": "CONSUME_STREAMS", "pattern": "*"}]})
        p.enable("--dry-run")
    what_was_open_in_a_dry_run_ends(site, reader)
    no_further_stream_gets_changes(site)

    def results(query):
        return reader.http(site.node, f"{QUERIES}/{query}/results")[0]
    check(results("crypt") == 403, "a query that has loaded changes is refused")
    site.publish("morgue", "open")
    site.follow("morgue")
    site.has_rows("morgue", "open")
    status = site.drasi.status("sources", "morgue")
    check(results("morgue") == 200 and "private" not in str(status), f"a new source omits them: {status}")
    site.bury("blueprint", "named", "blueprint.named.dead")
    site.follow("blueprint.named.dead")
    site.has_rows("blueprint.named.dead", "private")
    check(results("blueprint.named.dead") == 403, "unless the name of its stream guards them")
    p.change("reader", grant=["READ_RECORDS *", "FIND_SERVICES *", "READ_ROUTES *"])
    check(results("crypt") == 200, "who may read the changes may read the query")


main(dead_changes_are_guarded)
