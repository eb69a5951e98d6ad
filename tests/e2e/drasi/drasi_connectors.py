"""The story of the guide, the sources Blueprint and Catalyst, and what reactions do at gaps."""
import base64
import json
import os
import re
import shlex
import shutil
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
import drasi  # noqa: E402
from consumers import (Consumer, Webhook, becomes, catalyst, events_in, folded,  # noqa: E402
                       published, says, signals)
from e2e import (VALUE, check, client, counter_pb, dctl, main, processes, run,  # noqa: E402
                 wait_for)
from postgres_server import PASSWORD, Postgres, secret_store  # noqa: E402
from registered import Registered  # noqa: E402


def the_story(running):
    """As docs/guide/queries.md has it, but on free ports. STORY_MINUTES=10 keeps its duration."""
    pg, hook, here = running.add(Postgres()), running.add(Webhook()), running.directory("story")
    broker, flag = catalyst(running)
    rest = drasi.single(running, [flag, secret_store(running)])
    minutes = int(os.environ.get("STORY_MINUTES", 0))
    with open(f"{processes.SOURCE}/docs/guide/queries.md", encoding="utf-8") as f:
        resources, session, event = re.findall(r"```(?:yaml|console|json)\n(.*?)```", f.read(), re.S)[:3]
    for theirs, ours in [("minutes: 10", f"minutes: {minutes}" if minutes else "seconds: 1"),
                         ("http://127.0.0.1:9000/late", hook.url),
                         ("database: shop", f"port: {pg.port}, database: shop")]:
        check(theirs in resources, f"{ours} instead of {theirs}")
        resources = resources.replace(theirs, ours)
    with open(f"{here}/waiting.yaml", "w", encoding="utf-8") as f:
        f.write(resources)
    env, printed = {**pg.environment(), "PATH": f"{processes.BIN}:{os.environ['PATH']}"}, []
    for line in session.splitlines():
        command = line.removeprefix("$ ").removesuffix("&")
        if command.startswith("dctl"):
            command += f" --endpoint {rest.node.address if 'queries' in line else broker.address}"
        if line.endswith("&"):
            watch = processes.Server(["sh", "-c", f"exec {command}"], env=env, log=f"{here}/watch")
            wait_for("the reaction", lambda: "bootstrapCompleted" in signals(hook.events), 90)
        elif line.startswith("$"):
            done = run(["sh", "-c", command], env=env, cwd=here)
            check(done.code == 0, f"{line[:70]} {done.err}")
        else:
            printed.append(line)
            becomes(lambda: re.findall(r"^[-+] .*", watch.tail(), re.M), printed, line,
                    90 + 60 * minutes)
    watch.stop()
    becomes(lambda: [e["sequence"] for e in hook.events if e["kind"] == "change"], [4, 5],
            "the webhook hears of both")
    check(hook.events[-2] | {"sourceTimeMs": 0} == json.loads(event) | {"sourceTimeMs": 0},
          "with the event that the guide shows")


def wrong_properties(running):
    rest = drasi.single(running)
    db = {"database": "d", "user": "u", "port": processes.free_port()}
    for path, kind, properties, words in [
            ("sources", "Oracle", {},
             "PostgreSQL, MySQL, Debezium, MQTT, Query, Blueprint, Catalyst or Push"),
            ("sources", "PostgreSQL", db, "'tables' is missing"),
            ("sources", "PostgreSQL", db | {"table": ["t"]}, "unknown property 'table'"),
            ("sources", "PostgreSQL", db | {"password": "hunter2", "tables": ["t"]},
             "kind: Secret, name: STORE, key: KEY}, unless drasi.plain-passwords"),
            ("sources", "PostgreSQL", db | {"port": 70000}, "1 to 65535"),
            ("sources", "Catalyst", {"stream": "a b", "label": "L"}, "'stream'"),
            ("sources", "MySQL", db | {"tables": ["t"], "ssl": "verify-ca"}, "require, verify-full"),
            ("sources", "Debezium", {}, "either 'stream', for Catalyst, or 'brokers'"),
            ("sources", "Debezium", {"stream": "s"}, "needs 'keys'"),
            ("sources", "Debezium", {"stream": "s", "keys": {"t": "id"}}, "{orders: [id]}"),
            ("sources", "Debezium", {"brokers": ["a,b:1"], "topics": ["t"]}, "host:port"),
            ("sources", "Debezium", {"brokers": ["u:hunter2@127.0.0.1:1"], "topics": ["t"]}, "host:port"),
            ("reactions", "Grpc", {"address": "u:hunter2@127.0.0.1:1"}, "host:port"),
            ("sources", "MQTT", {"topics": ["a/#/b"], "label": "L"}, "topic filters"),
            ("sources", "MQTT", {"topics": ["a/{b"], "label": "L"}, "topic filters"),
            ("sources", "Query", {"query": "none", "label": "L"}, "needs the ContinuousQuery 'none'"),
            ("sources", "Blueprint", {}, "'types' or 'processes'"),
            ("sources", "Blueprint", {"types": ["shop.Order"]}, "'shop.Order' is unknown"),
            ("sources", "Blueprint", {"processes": True, "descriptors": "AAAA"}, "protoc"),
            ("reactions", "Http", {"url": f"http://u:hunter2@127.0.0.1:{db['port']}"}, "'url'"),
            ("reactions", "Grpc", {}, "'address' or 'service'"),
            ("reactions", "Log", {"onGap": "res"}, "reset, skip, stop"),
            ("reactions", "StoredProc", db | {"addedResultCommand": "a(); b()"}, "a procedure")]:
        queries = {"queries": {"q": ""}} if path == "reactions" else {}
        status, answer = rest.call("PUT", f"/v1/{path}/x",
                                   {"kind": kind, "properties": properties, **queries})
        check(status == 400 and words in answer["message"] and "hunter2" not in answer["message"],
              answer["message"])
    rest.source("b", "Blueprint", processes=True)
    rest.source("c", "Catalyst", stream="s", label="L")
    says(rest, "sources", "b", "set service.entrypoint")
    says(rest, "sources", "c", "set brokers.catalyst.url")
    with open(f"/proc/{rest.node.server.pid}/maps", encoding="utf-8") as f:
        check(not re.search("libpq|libmariadb|libmosquitto|librdkafka", f.read()),
              "no client library is loaded until it is needed")


def failing_connectors_degrade_every_node(running):
    cluster = drasi.cluster(running)
    follower = cluster.followers()[0]
    rest = drasi.Rest(follower)

    def problems():
        status, _, page = processes.http(follower.url("/readyz"))
        return status, json.loads(page).get("problems", {})
    for name in "bc":
        rest.source(name, "Blueprint", processes=True)
    rest.source("s")
    rest.query("q", "MATCH (n:N) RETURN n.v", ["s"])
    rest.reaction("r", "Http", ["q"], url=f"http://{processes.held_address()}")
    push(rest, 1)
    becomes(problems, (200, {"sources": "the source 'b' is failing, and 1 more: see dctl sources list",
                             "reactions": "the reaction 'r' is failing: see dctl reactions list"}),
            "/readyz of a follower names them")
    check("the source 'b'" in rest.dctl("cluster", "status").out, "so does dctl")
    for path in ("sources/b", "sources/c", "reactions/r"):
        rest.must("DELETE", f"/v1/{path}")
    becomes(problems, (200, {}), "and it is well without them")


def blueprint_source(running):
    blueprint, added = running.cluster(1), "examples.counter.v1.AddRequest"
    rest = drasi.single(running, [f"--service.entrypoint=http://{blueprint.endpoint}"])
    files = subprocess.check_output(["protoc", f"-I{processes.SOURCE}/proto", "--include_imports",
                                     "-o/dev/stdout", "examples/counter/v1/counter.proto"])

    def has(query, values, text):
        becomes(lambda: sorted(row["x"] for row in rest.rows(query)), values, text)
    with client(blueprint.endpoint) as kv:
        kv.set("a", "1")
        rest.source("b", "Blueprint", types=[VALUE, added, "core.control_plane.networking.v1.Route"],
                    processes=True, descriptors=base64.b64encode(files).decode())
        rest.query("values", "MATCH (v:Value) WHERE NOT elementId(v) ENDS WITH '/leader' "
                   "RETURN elementId(v) + '=' + v.data AS x", ["b"])
        rest.query("own", "MATCH (a:AddRequest) RETURN a.amount + 1 AS x", ["b"])
        rest.query("names", "MATCH (p:Process) WHERE p.joinedTime.year > 2000 RETURN p.name AS x",
                   ["b"])
        prefix = VALUE.split("/")[1]
        has("values", [f"{prefix}/a=1"], "records are listed")
        kv.set("b", "")
        kv.delete("a")
        has("values", [f"{prefix}/b="], "and followed")
        for key, value in [("bad", b"\xff"), ("zero", b""),
                           ("large", counter_pb.AddRequest(amount=2**60).SerializeToString())]:
            kv.set(key, value, kind=f"type.googleapis.com/{added}")
        has("own", [1, 2**60 + 1], "a type of one's own has numbers and defaults")
        check(rest.metric('drasi_dead_total{source="b"}') == 1, "a broken record is counted")
        echo = running.echo(blueprint)
        has("names", ["drasi", "echo"], "a process comes")
        rest.reaction("named", "Grpc", ["names"], service="echo")
        says(rest, "reactions", "named", "ReactionService")
        consumer = running.add(Consumer())
        rest.reaction("named", "Grpc", ["names"], address=consumer.address)
        becomes(lambda: consumer.metadata.get("authorization", "")[:7], "Bearer ",
                "a consumer gets Drasi's token")
        echo.stop()
        has("names", ["drasi"], "and goes")
    blueprint.nodes[0].kill()
    says(rest, "sources", "b", "follow Blueprint")
    has("values", [f"{prefix}/b="], "elements stay while Blueprint is away")
    blueprint.start()
    with client(blueprint.endpoint) as kv:
        kv.delete("b")
    has("values", [], "then the source goes on")
    check(rest.node.stop() == 0, "Drasi stops while it follows")


def catalyst_source(running):
    broker, flag = catalyst(running)
    rest = drasi.single(running, [flag])

    def produce(subject, data, kind="d.changed"):
        dctl(broker.address, "events", "produce", "--stream", "s", "-t", kind, "--subject", subject,
             json.dumps(data))

    def has(rows, text):
        becomes(lambda: sorted(tuple(row.values()) for row in rest.rows("q")), rows, text)
    dctl(broker.address, "streams", "create", "s")
    for event in [("a", {"x": 1, "y": 1}), ("b", {"x": 1}), ("a", {"x": 2}), ("b", {}, "d.deleted")]:
        produce(*event)
    rest.source("c", "Catalyst", stream="s", label="D")
    rest.query("q", "MATCH (d:D) RETURN elementId(d) AS id, d.x, d.y", ["c"])
    has([("a", 2, 1)], "the events of a subject are merged")
    produce("a", [1])
    produce("a", {"y": 3})
    has([("a", 2, 3)], "data that is no object holds up nothing")
    dead = wait_for("a dead change", lambda: published(broker, "drasi.dead"))[0]
    check(dead.data == "[1]" and "no JSON object" in dead.attributes["deadreason"].ce_string,
          "it is in drasi.dead, with the reason")
    rest.dctl("sources", "load", "c")
    produce("c", {"x": 5})
    has([("a", 2, 3), ("c", 5, None)], "a new load")
    check(rest.must("GET", "/v1/continuousQueries/q/results")["sequence"] == 5,
          "does not play the past again")
    produce("c", {"x": 6})
    has([("a", 2, 3), ("c", 6, None)], "and ends")
    check(rest.node.stop() == 0, "Drasi stops while it follows")
    produce("lost", {})
    dctl(broker.address, "streams", "purge", "s")
    produce("a", {}, "d.deleted")
    rest.node.start()
    says(rest, "sources", "c", "dropped the events 9 to 9 unread")
    has([("c", 6, None)], "it goes on behind them")
    dctl(broker.address, "streams", "delete", "s")
    dctl(broker.address, "streams", "create", "s")
    produce("new", {"x": 0})
    has([("new", 0, None)], "a stream that was made anew is loaded")
    produce("new", {"x": 1})
    has([("new", 1, None)], "and followed")
    dctl(broker.address, "events", "produce", "--stream", "s", "-t", "d.changed", "--subject", "new", "")
    wait_for("the reason for an event without data", lambda: any(
        "has no data" in dead.attributes["deadreason"].ce_string for dead in published(broker, "drasi.dead")))


def expired_and_dead_events(running):
    broker, flag = catalyst(running)
    rest = drasi.single(running, [flag])
    backup = f"{rest.node.directory}/backup"

    def produce(subject, data="{}"):
        dctl(broker.address, "events", "produce", "--stream", "drasi.dead", "-t", "t", "--subject",
             subject, data)
    dctl(broker.address, "streams", "create", "drasi.dead")
    rest.source("c", "Catalyst", stream="drasi.dead", label="D")
    rest.query("q", "MATCH (d:D) RETURN elementId(d) AS id", ["c"])
    produce("bad", "[1]")
    produce("a")
    becomes(lambda: rest.rows("q"), [{"id": "a"}], "a source reads drasi.dead")
    check(rest.metric('drasi_dead_total{source="c"}') == 1, "and does not feed itself")
    rest.dctl("cluster", "backup", backup)
    rest.node.stop()
    dctl(broker.address, "streams", "purge", "drasi.dead")
    processes.rmtree(rest.node.data)
    check(run([*rest.node.argv(), "--restore", backup]).code == 0, "a restore")
    rest.node.start()
    produce("b")
    becomes(lambda: rest.rows("q"), [{"id": "a"}, {"id": "b"}], "keeps what the stream has dropped")


def delayed_events(running):
    broker, flag = catalyst(running)
    rest = drasi.single(running, [flag])
    dctl(broker.address, "streams", "create", "s")
    for subject, more in [("late", ["-x", "delayms=2000"]), ("now", [])]:
        done = dctl(broker.address, "events", "produce", "--stream", "s", "-t", "t", "--subject",
                    subject, *more, "{}")
        check(done.code == 0, f"{subject} {done.err}")
    rest.source("c", "Catalyst", stream="s", label="D")
    rest.query("q", "MATCH (d:D) RETURN count(d) AS n", ["c"])
    rest.node.kill()
    rest.node.start()
    becomes(lambda: rest.rows("q"), [{"n": 2}], "a delayed event outlives a load and a kill")
    check(rest.status("sources", "c")["changes"] == 2, "and the one behind it counts once")


def pushed(running, flags=()):
    rest = drasi.single(running, flags)
    rest.source("s")
    rest.query("q", "MATCH (n:N) RETURN n.v", ["s"])
    return rest


def push(rest, *values):
    rest.push("s", *(drasi.node(str(v), "N", v=v) for v in values))


def a_stream_loses_events_and_refills(running):
    broker, flag = catalyst(running)
    rest, copy = drasi.single(running, [flag]), f"{broker.directory}/copy"

    def produce(subjects):
        for subject in subjects:
            dctl(broker.address, "events", "produce", "--stream", "s", "-t", "t", "--subject",
                 subject, "{}")

    def has(subjects, text):
        becomes(lambda: [row["id"] for row in rest.rows("q")], list(subjects), text)
    dctl(broker.address, "streams", "create", "s")
    produce("a")
    broker.stop()
    shutil.copytree(broker.data, copy)
    broker.start()
    produce("b")
    rest.source("c", "Catalyst", stream="s", label="D")
    rest.query("q", "MATCH (d:D) RETURN elementId(d) AS id", ["c"])
    has("ab", "an event that will be lost")
    rest.node.stop()
    broker.stop()
    processes.rmtree(broker.data)
    os.rename(copy, broker.data)
    broker.start()
    produce("cd")
    rest.node.start()
    has("acd", "the event that has taken its sequence is read")
    changes = rest.status("sources", "c")["changes"]
    rest.node.stop()
    produce("e")
    rest.node.start()
    has("acde", "a sound stream")
    check(rest.status("sources", "c")["changes"] == changes + 1, "is not loaded again")


def rows_too_large_for_a_stream(running):
    broker, flag = catalyst(running)
    rest, hook = pushed(running, [flag]), running.add(Webhook())
    rest.query("wide", f"MATCH (n:N) RETURN n.k, [{', '.join(['n.v'] * 20)}] AS v", ["s"])
    rest.reaction("stream", "Catalyst", ["wide"], stream="out")
    rest.reaction("hook", "Http", ["wide"], url=hook.url)
    for size, fits in [(60000, False), (52000, True), (1, True)]:
        rest.push("s", drasi.node("a", "N", k=size, v="x" * size))
        rows = [{"k": size, "v": ["x" * size] * 20 if fits else None}]
        becomes(lambda: [folded(events, "wide") for events in (hook.events, events_in(broker, "out"))],
                [rows, rows], f"a row of {20 * size} bytes holds up nothing")
    check([e.get("truncated") for e in events_in(broker, "out") if e["kind"] == "change"] ==
          [True, True, None], "events say that values are missing")
    says(rest, "reactions", "hook", "sent as null")


def a_consumer_by_its_name(running):
    blueprint = running.cluster(1, ["--blueprint.registry.ttl=1h"])
    rest = pushed(running, [f"--service.entrypoint=http://{blueprint.endpoint}"])
    with client(blueprint.endpoint) as registry:
        for value in (1, 2):
            consumer = running.add(Consumer())
            process = Registered(registry, "billing", consumer.address)
            if value == 1:
                rest.reaction("r", "Grpc", ["q"], service="billing")
            push(rest, value)
            becomes(lambda: {"v": value} in folded(consumer.events, "q"), True,
                    f"process {value} of the service gets the change")
            process.leave()
            consumer.server.stop(5).wait()


def gaps(running):
    rest = pushed(running)
    rest.must("PUT", "/v1/queryContainers/default", {"outboxEvents": 5})
    push(rest, 0)
    to = {name: running.add(Consumer()) for name in ("reset", "skip", "stop", "original")}

    def apply(name, policy, **more):
        rest.reaction(name, "Grpc", ["q"], address=to[name].address, onGap=policy, **more)

    def has(name, values, text):
        becomes(lambda: sorted(row["v"] for row in folded(to[name].events, "q")), list(values), text)
    for policy in ("reset", "skip", "stop"):
        apply(policy, policy)
    apply("original", "reset", protocol="drasi.v1")
    says(rest, "reactions", "stop", "the reaction is new and onGap is 'stop'")
    apply("stop", "reset")
    for name in to:
        becomes(lambda: rest.status("reactions", name)["state"], "Running", f"{name} runs")
    apply("stop", "stop")
    push(rest, 1)
    has("reset", [0, 1], "a new reaction gets the rows first")
    has("skip", [1], "unless it skips")
    has("stop", [0, 1], "a person has let the third one begin")
    for consumer in to.values():
        consumer.refusing = True
    push(rest, 2)
    says(rest, "reactions", "original", "items taken")
    for name in ("reset", "skip", "stop"):
        says(rest, "reactions", name, "not today")
    rest.push("s", drasi.deletion("0"))
    push(rest, *range(3, 20))
    says(rest, "reactions", "skip", "have left the outbox")  # no call from before the gap is under way
    says(rest, "reactions", "stop", "have left the outbox and onGap is 'stop'")
    for consumer in to.values():
        consumer.refusing = False
    has("reset", range(1, 20), "after a gap, reset sends all rows")
    has("original", range(1, 20), "also in the original's protocol")
    has("skip", [1, *range(15, 20)], "skip sends what the outbox still has")
    says(rest, "reactions", "stop", "have left the outbox and onGap is 'stop'")
    becomes(lambda: rest.metric('drasi_reaction_behind_events{reaction="stop"}'), 19, "and is 19 behind")
    rest.must("DELETE", "/v1/continuousQueries/q?force=true")
    becomes(lambda: signals(to["skip"].events), ["deleted"], "a deleted query says so")
    rest.query("q", "MATCH (n:N) RETURN n.v", ["s"])
    push(rest, 20)
    has("skip", [20], "skip misses no change of a query that is made anew")


def pages_in_a_stream(running):
    """The stream does not drop duplicates, and is full in the middle of a reset and of an event."""
    broker, flag = catalyst(running)
    rest = pushed(running, [flag])

    def room(verb, events):
        done = dctl(broker.address, "streams", verb, "out", "--dedupe", "0", "--when-full",
                    "refuse-new", "--max-events", str(events))
        check(done.code == 0, f"room for {events} events {done.err}")

    def has(ids, text):
        becomes(lambda: [event.id for event in published(broker, "out")], ids, text)

    def write(letter):
        rest.push("s", *(drasi.node(str(i), "N", v=letter * 50000) for i in range(16)), atomic=True)
    ids = [f"q/4/{page}" for page in range(1, 7)] + [f"q/5.{page}" for page in range(1, 9)]
    write("a")
    room("create", 3)
    rest.reaction("r", "Catalyst", ["q"], stream="out")
    says(rest, "reactions", "r", "'q/4/4' was refused")
    room("update", 9)
    has(ids[:6], "the reset goes on behind its last page")
    write("b")
    says(rest, "reactions", "r", "'q/5.4' was refused")
    rest.node.kill()
    room("update", 100)
    rest.node.start()
    has(ids, "so does an event of 1.6 MB, after a kill")
    check(folded(events_in(broker, "out"), "q") == rest.rows("q"), "the pages hold all rows")


def webhooks(running):
    broker, flag = catalyst(running, [secret_store(running, text="sesame")])
    rest, first, second = pushed(running, [flag]), running.add(Webhook(99)), running.add(Webhook())
    rest.reaction("r", "Http", ["q"], url=first.url, token="shop")
    push(rest, 1, 2)
    says(rest, "reactions", "r", "HTTP 500")
    first.failures = 0
    becomes(lambda: folded(first.events, "q"), [{"v": 1}, {"v": 2}], "a failed post is repeated")
    becomes(lambda: rest.status("reactions", "r")["warnings"], [], "which ends the warning")
    check(signals(first.events[:1]) == ["bootstrapStarted"], "before the later ones")
    check(first.authorization == "Bearer sesame", "the token is Catalyst's secret")
    rest.reaction("r", "Http", ["q"], url=second.url.replace("127.0.0.1", "localhost"))
    says(rest, "reactions", "r", "the webhook, group 'drasi.default.r/webhook'")
    rest.reaction("r", "Http", ["q"], url=second.url)
    rest.must("DELETE", "/v1/continuousQueries/q?force=true")
    says(rest, "reactions", "r", "query 'q' was deleted")
    rest.query("q", "MATCH (n:N) RETURN count(n) AS n", ["s"])
    becomes(lambda: rest.status("reactions", "r")["warnings"], [], "that warning ends too")
    becomes(lambda: folded(second.events, "q"), [{"n": 2}],
            "a new query of the old name reaches the new URL")
    rest.must("DELETE", "/v1/reactions/r")
    becomes(lambda: published(broker, "drasi.default.r"), [], "the stream goes with the reaction")


def no_operator_of_catalyst(running):
    blueprint, hook = running.cluster(1), running.add(Webhook())
    entry = f"--service.entrypoint=http://{blueprint.endpoint}"
    broker, flag = catalyst(running, [entry, "--service.network.operator_loopback=never",
                                      f"--raft.secret_file={blueprint.secret}"])
    rest = pushed(running, [entry, flag])
    url = f"{hook.url}?key=sesame"
    rest.reaction("r", "Http", ["q"], url=url)
    for noun in ("streams", "groups"):
        says(rest, "reactions", "r", f"an operator has to run: dctl {noun} create")
        error = rest.status("reactions", "r")["error"]
        check("sesame" not in error + rest.node.output(), f"status and log lack the URL's key: {error}")
        words = shlex.split(error.partition("dctl")[2])
        if noun == "groups":
            done = dctl(broker.address, *words, "--cluster-secret", blueprint.secret)
            check(done.code != 0 and "write it out" in done.err, f"the hidden form is refused: {done.err}")
            words[words.index("--push") + 1] = url
        done = dctl(broker.address, *words, "--cluster-secret", blueprint.secret)
        check(done.code == 0, f"the operator does {done.err}")
    becomes(lambda: signals(hook.events)[:2], ["bootstrapStarted", "bootstrapCompleted"], "it runs")


def restored_from_a_backup(running):
    pg, consumer = running.add(Postgres()), running.add(Consumer())
    rest = drasi.single(running, [secret_store(running)])
    backup = f"{rest.node.directory}/backup"

    def change(statement, text):
        pg.sql(statement)
        becomes(lambda: folded(consumer.events, "q"), pg.rows("TABLE t"), text)
    pg.sql("CREATE TABLE t (id int PRIMARY KEY)")
    rest.source("shop", "PostgreSQL", **pg.properties(tables=["t"]))
    rest.query("q", "MATCH (t:t) RETURN t.id", ["shop"])
    rest.reaction("r", "Grpc", ["q"], address=consumer.address)
    change("INSERT INTO t VALUES (1)", "a row")
    check(rest.dctl("cluster", "backup", backup).code == 0, "a backup")
    change("UPDATE t SET id = 2; UPDATE t SET id = 3", "changes that it lacks")
    rest.node.stop()
    processes.rmtree(rest.node.data)
    done = run([*rest.node.argv(), "--restore", backup])
    check(done.code == 0, "a restore")
    rest.node.start()
    change("UPDATE t SET id = 4", "the source and the consumer come to agree")
    check(signals(consumer.events).count("bootstrapStarted") == 2, "by a reset")


def procedure_arguments(running):
    blank_lines = secret_store(running, text=f"{PASSWORD}\r\n\n \n")
    pg, rest = running.add(Postgres()), pushed(running, [blank_lines])
    pg.sql("""CREATE TABLE calls (n serial, what text, v text); CREATE PROCEDURE note(w text, x text)
              LANGUAGE sql AS 'INSERT INTO calls (what, v) VALUES (w, x)'""")
    push(rest, "'); DROP TABLE calls; --")
    rest.reaction("r", "StoredProc", ["q"], **pg.properties(addedResultCommand="note('', @w)"))
    says(rest, "reactions", "r", "there is no column 'w'")
    rest.reaction("r", "StoredProc", ["q"], databaseClient="pg", databaseHostname="127.0.0.1",
                  databasePort=pg.port, databaseDbname="shop", databaseUser="drasi",
                  databaseSsl=False, databasePassword=pg.properties()["password"],
                  addedResultCommand="note('@v', @v)", resetCommand="call note('reset', @queryId)")
    wait_for("the reset", lambda: pg.rows("TABLE calls"))
    push(rest, None, {"a": [1.5]})
    becomes(lambda: [(r["what"], r["v"]) for r in pg.rows("TABLE calls ORDER BY n")],
            [("reset", "q"), ("@v", "'); DROP TABLE calls; --"), ("@v", None), ("@v", '{"a":[1.5]}')],
            "columns are parameters, and the original's names of properties work")


main(the_story, wrong_properties, blueprint_source, catalyst_source, gaps, pages_in_a_stream,
     webhooks, no_operator_of_catalyst, restored_from_a_backup, procedure_arguments,
     failing_connectors_degrade_every_node,
     expired_and_dead_events, delayed_events, a_stream_loses_events_and_refills,
     rows_too_large_for_a_stream, a_consumer_by_its_name)
