#!/usr/bin/python3
"""Outages, loads, migrations and replicas neither raise nor end an alarm without a word."""
import http.client
import json
import os
import signal
import time

import lib  # noqa: F401
import drasi
import mysql_server
from consumers import becomes, catalyst, says
from drasi import ever_added
from e2e import VALUE, check, client, dctl_ok, main, wait_for
from findings import findings
from postgres_server import Postgres, Session, secret_store


def silence_query(seconds):
    return ("MATCH (t:T) WHERE drasi.changeDateTime(t) < datetime.realtime() - "
            f"duration('PT{seconds}S') RETURN elementId(t) AS id")


def outlast(seconds):
    end = time.monotonic() + seconds
    wait_for("the deadline", lambda: time.monotonic() > end, every=0.2)


def produce(broker, subject, *flags, **data):
    dctl_ok(broker.address, "events", "produce", "--stream", "s", "-t", "t", "--subject", subject, *flags,
            json.dumps(data))


def start_with_stream(running):
    broker, flag = catalyst(running)
    dctl_ok(broker.address, "streams", "create", "s")
    return broker, drasi.single(running, [flag])


def an_outage_of_catalyst_is_no_silence(running):
    """Drasi is down as well, so only Catalyst knows of the outage."""
    broker, rest = start_with_stream(running)
    rest.refuses(400, "'gracePeriod' must be", "PUT", "/v1/sources/s",
                 {"kind": "Catalyst", "properties": {"stream": "s", "label": "T", "gracePeriod": 5}})
    for name, period in ("long", "1h"), ("short", "3s"), ("none", 0):
        rest.source(name, "Catalyst", stream="s", label="T", gracePeriod=period)
        rest.query(name, silence_query(1), [name])
    rest.node.kill()
    produce(broker, "living")
    broker.stop()
    outlast(3)
    broker.start()
    produce(broker, "living")
    rest.node.start()
    becomes(lambda: ever_added(rest, "none"), ["living"] * 2, "without a grace period, the outage counts")
    becomes(lambda: ever_added(rest, "long"), ["living"], "with one, only the silence after it counts")
    check(rest.status("continuousQueries", "long")["warnings"] == [], "that needs no warning")
    becomes(lambda: rest.rows("short"), [{"id": "living"}], "timers run when it is over")


def a_frozen_catalyst_is_no_silence(running):
    """The deadline falls into the freeze."""
    broker, rest = start_with_stream(running)
    for name, period in ("long", "1h"), ("none", 0):
        rest.source(name, "Catalyst", stream="s", label="T", gracePeriod=period)
        rest.query(name, silence_query(4), [name])
    line = http.client.HTTPConnection("127.0.0.1", broker.ports["http"], timeout=60)

    def post(subject):
        event = {"specversion": "1.0", "id": subject, "source": "/t", "type": "t", "subject": subject,
                 "data": {}}
        line.request("POST", "/events/s", json.dumps(event), {"content-type": "application/cloudevents+json"})
    began = time.monotonic()
    post("living")
    line.getresponse().read()
    broker.server.freeze()
    in_time = time.monotonic() < began + 4
    post("other")
    outlast(5.5)
    os.kill(broker.server.pid, signal.SIGCONT)
    check(line.getresponse().status < 300, "an event has waited for the end of the freeze")
    produce(broker, "living")
    becomes(lambda: ever_added(rest, "none").count("living"), 2, "without a grace period, the freeze counts")
    becomes(lambda: {"id": "living"} in rest.rows("long"), True, "with one, a later silence counts")
    check(not in_time or ever_added(rest, "long").count("living") == 1, "but not the freeze")


def an_outage_of_blueprint_is_no_silence(running):
    """Drasi runs during the first freeze, shares the second one, and starts just before the end of the
    third. It is down during the stop. The deadline falls into each."""
    blueprint = running.cluster(1)
    node = blueprint.nodes[0]
    rest = drasi.single(running, [f"--service.entrypoint=http://{blueprint.endpoint}"])

    def watch_worker(key):
        for name, period in (f"{key}-long", "1h"), (f"{key}-none", 0):
            rest.source(name, "Blueprint", types=[VALUE], gracePeriod=period)
            rest.query(name, silence_query(4).replace("t:T", f"t:Value {{key: '{key}'}}"), [name])
        began = time.monotonic()
        dctl_ok(blueprint.endpoint, "kv", "set", key, "alive")
        return began

    def judge(key, in_time):
        wait_for("an alarm without a grace period", lambda: rest.rows(f"{key}-none"), 60, 0.1)
        wait_for("the source", lambda: rest.status("sources", f"{key}-long")["state"] == "Running", 60, 0.1)
        outlast(1)
        check(not in_time or ever_added(rest, f"{key}-long") == [], f"{key}: with one, the worker has time")
    began = watch_worker("frozen")
    node.server.freeze()
    in_time = time.monotonic() < began + 3
    outlast(5.5)
    os.kill(node.server.pid, signal.SIGCONT)
    judge("frozen", in_time)

    began = watch_worker("both")
    for process in rest.node, node:
        process.server.freeze()
    in_time = time.monotonic() < began + 4
    outlast(5.5)
    for process in node, rest.node:
        os.kill(process.server.pid, signal.SIGCONT)
    judge("both", in_time)

    began = watch_worker("unseen")
    rest.node.kill()
    node.server.freeze()
    in_time = time.monotonic() < began + 4
    outlast(5.5)
    rest.node.spawn().listening()
    outlast(1)
    os.kill(node.server.pid, signal.SIGCONT)
    rest.node.wait_ready(60)
    judge("unseen", in_time)

    began = watch_worker("stopped")
    rest.node.kill()
    in_time = time.monotonic() < began + 4
    node.stop()
    outlast(4)
    node.start()
    dctl_ok(blueprint.endpoint, "kv", "set", "other", "x")
    rest.node.start()
    judge("stopped", in_time)

    watch_worker("busy")
    rest.query("seen", "MATCH (t:Value {key: 'busy'}) RETURN 1", ["busy-none"])
    wait_for("the record", lambda: rest.rows("seen"), 60, 0.1)
    rest.node.kill()
    outlast(5.5)
    dctl_ok(blueprint.endpoint, "kv", "set", "busy", "alive")
    rest.node.start()
    wait_for("an alarm after the load", lambda: rest.rows("busy-none"), 60, 0.1)
    check(not any("timers-dropped" in name for name in findings(blueprint.endpoint)),
          "a stop of Drasi alone is no finding")


def backlogs_are_merged_by_time(running):
    """A table and a stream change in turns while Drasi is down. Another stream is idle."""
    broker, flag = catalyst(running)
    pg, rest = running.add(Postgres()), drasi.single(running, [flag, secret_store(running)])
    for stream in "s", "idle":
        dctl_ok(broker.address, "streams", "create", stream)
        rest.source(stream, "Catalyst", stream=stream, label="T", gracePeriod=0)
    pg.sql("CREATE TABLE o (id text PRIMARY KEY, n int)")
    rest.source("db", "PostgreSQL", **pg.properties(tables=["o"]))
    rest.query("q", "MATCH (o:o), (t:T) WHERE drasi.trueFor(o.n > t.n, duration('PT0.2S')) RETURN o.id AS id",
               ["db", "s", "idle"])
    rest.node.kill()
    for name in "abc":
        produce(broker, "limit", n=0)
        pg.sql(f"DELETE FROM o; INSERT INTO o VALUES ('{name}', 1)")
        outlast(0.4)
        pg.sql("DELETE FROM o")
        produce(broker, "limit", n=9)
        pg.sql("INSERT INTO o VALUES ('never', 5)")
        outlast(0.4)
        pg.sql("DELETE FROM o")
    pg.sql("INSERT INTO o VALUES ('lasting', 10)")
    rest.node.start()
    wait_for("the backlog", lambda: rest.rows("q") == [{"id": "lasting"}], 90, 0.1)
    check(ever_added(rest, "q") == ["a", "b", "c", "lasting"], f"each true alarm: {ever_added(rest, 'q')}")
    warnings = str(rest.status("continuousQueries", "q")["warnings"])
    check("within the last day" not in warnings, f"nothing was read out of order: {warnings}")


def a_load_says_what_it_has_removed(running):
    broker, rest = start_with_stream(running)
    rest.source("s", "Catalyst", stream="s", label="T")
    rest.query("q", silence_query(1), ["s"])
    produce(broker, "dead")
    becomes(lambda: rest.rows("q"), [{"id": "dead"}], "the alarm comes")
    dctl_ok(broker.address, "streams", "purge", "s")
    dctl_ok(rest.node.address, "sources", "load", "s")
    says(rest, "sources", "s", "the last load removed 1 of its elements")


def sites_with_one_subject_are_apart_or_warned_of(running):
    broker, rest = start_with_stream(running)
    produce(broker, "freezer", "-x", "site=a", degrees=7, site="b")
    rest.source("merged", "Catalyst", stream="s", label="T")
    rest.source("apart", "Catalyst", stream="s", label="T", bySite=True)
    rest.query("q", "MATCH (t:T) RETURN [elementId(t), t.site, t.degrees] AS t", ["apart"])
    produce(broker, "freezer", "-x", "site=b", degrees=-19)
    becomes(lambda: sorted(row["t"] for row in rest.rows("q")),
            [["a/freezer", "a", 7], ["b/freezer", "b", -19]], "each site has its node")
    says(rest, "sources", "merged", "set 'bySite: true'")


def a_load_takes_the_time_of_an_equal_record(running):
    blueprint = running.cluster(1)
    rest = drasi.single(running, [f"--service.entrypoint=http://{blueprint.endpoint}"])
    rest.source("s", "Blueprint", types=[VALUE])
    rest.query("q", "MATCH (v:Value) WHERE v.data IN ['again', 'once'] "
               "RETURN v.data AS id, drasi.changeDateTime(v) AS at", ["s"])
    with client(blueprint.endpoint) as kv:
        kv.set("backup", "again")
        kv.set("other", "once")
        wait_for("the records", lambda: len(rest.rows("q")) == 2)
        before = rest.rows("q")
        rest.node.kill()
        kv.set("backup", "again")
    rest.node.start()
    becomes(lambda: [row["id"] for row in rest.rows("q") if row not in before], ["again"],
            "only the record that was written has a new time")


def a_threshold_is_fine_but_a_missing_timer_is_found(running):
    blueprint = running.cluster(1)
    rest = drasi.single(running, [f"--service.entrypoint=http://{blueprint.endpoint}"])
    rest.source("records", "Blueprint", types=[VALUE])
    rest.source("s")
    rest.push("s", drasi.node("a", "T", degrees=9), drasi.node("b", "T", degrees=7))
    dctl_ok(blueprint.endpoint, "kv", "set", "limit", "8")
    for name, pattern in (("last", "(t:T), (v:Value {key: 'limit'})"),
                          ("first", "(v:Value {key: 'limit'}), (t:T)")):
        rest.query(name, f"MATCH {pattern} WHERE drasi.trueFor(t.degrees > toFloat(v.data), "
                   "duration('PT1S')) RETURN elementId(t) AS id", ["s", "records"])
        becomes(lambda: rest.rows(name), [{"id": "a"}], "a record is found by its key")
        check("combinations" not in str(rest.status("continuousQueries", name)), "it counts as one element")
    rest.query("mute", "MATCH (t:T) WHERE datetime.realtime().hour > t.degrees RETURN 1", ["s"])
    becomes(lambda: [name for name in findings(blueprint.endpoint) if "query-" in name],
            ["query-no-timer/mute"], "dctl status names the query without a timer")
    rest.source("down", "Query", query="mute", label="M")
    rest.query("drops", "MATCH (t:T) WHERE drasi.trueFor(t.open, duration('PT0.5S')) RETURN 1", ["s", "down"])
    rest.must("DELETE", "/v1/continuousQueries/mute?force=true")

    def drops_a_timer():
        rest.push("s", drasi.node("door", "T", open=True))
        outlast(1.7)
        rest.push("s", drasi.node("door", "T", open=False))
        return "query-timers-dropped/drops" in findings(blueprint.endpoint)
    wait_for("a finding for a timer that was dropped while it waited for a source", drops_a_timer, 60)


def a_migration_keeps_the_times_of_rows(running):
    pg, rest = running.add(Postgres()), drasi.single(running, [secret_store(running)])
    pg.sql("CREATE TABLE t (id int PRIMARY KEY, note text, old int DEFAULT 1);"
           "INSERT INTO t VALUES (1, NULL), (2, NULL), (3, 'x')")
    rest.source("s", "PostgreSQL", **pg.properties(tables=["t"]))
    rest.query("q", "MATCH (t:t) RETURN t.id AS id, drasi.changeDateTime(t) AS at", ["s"])
    rest.query("ranks", "MATCH (t:t) RETURN count(t.rank) AS n", ["s"])
    before = rest.rows("q")
    pg.sql("BEGIN; ALTER TABLE t ADD COLUMN rank int DEFAULT 0, DROP COLUMN old;"
           "UPDATE t SET note = 'x' WHERE id = 2; UPDATE t SET note = NULL WHERE id = 3; COMMIT")
    becomes(lambda: rest.rows("ranks"), [{"n": 3}], "the table is copied")
    becomes(lambda: [row["id"] for row in rest.rows("q") if row in before], [1],
            "only updated rows have new times")


def percentiles_are_those_of_postgres(running):
    pg, rest = running.add(Postgres()), drasi.single(running, [secret_store(running)])
    pg.sql("CREATE TABLE t (id int PRIMARY KEY, v int)")
    rest.source("s", "PostgreSQL", **pg.properties(tables=["t"]))
    calls = [(kind, p) for kind in ("Cont", "Disc") for p in (0, 0.25, 0.5, 0.875, 1)]
    ours = ", ".join(f"percentile{kind}(t.v, {p})" for kind, p in calls)
    theirs = ", ".join(f"percentile_{kind}({p}) WITHIN GROUP (ORDER BY v)" for kind, p in calls)
    rest.query("q", f"MATCH (t:t) RETURN [{ours}] AS l", ["s"])
    rest.query("last", "MATCH (t:t) WITH t ORDER BY t.id DESC LIMIT 5 "
                       f"RETURN [{ours}] AS l, collect(t.id) AS ids", ["s"])
    for change in ("INSERT INTO t SELECT i, nullif(i * i % 23 - 9, 0) FROM generate_series(1, 22) i",
                   "DELETE FROM t WHERE id > 7", "DELETE FROM t WHERE id > 1", "DELETE FROM t"):
        pg.sql(change)
        becomes(lambda: rest.rows("q"), pg.rows(f"SELECT ARRAY[{theirs}] AS l FROM t"), change)
        last = pg.rows(f"SELECT ARRAY[{theirs}] AS l, coalesce(array_agg(id ORDER BY id DESC), '{{}}') "
                       "AS ids FROM (SELECT * FROM t ORDER BY id DESC LIMIT 5) u")
        becomes(lambda: rest.rows("last"), last, f"of ordered rows: {change}")
    check(rest.status("continuousQueries", "q")["warnings"] == [], "nothing has failed")
    rest.refuses(400, "from 0 to 1", "PUT", "/v1/continuousQueries/bad", {
        "query": "MATCH (t:t) RETURN percentileCont(t.v, 95)", "sources": {"subscriptions": [{"id": "s"}]}})


def a_frozen_node_loses_its_slot(running):
    pg, rest = running.add(Postgres()), drasi.single(running, [secret_store(running)])
    pg.sql("CREATE TABLE t (id int PRIMARY KEY); ALTER ROLE drasi SET wal_sender_timeout = 0")
    rest.source("s", "PostgreSQL", **pg.properties(tables=["t"]))
    active = "SELECT 1 AS n FROM pg_replication_slots WHERE active"
    rest.query("q", "MATCH (t:t) RETURN t.id", ["s"])
    wait_for("the stream", lambda: pg.rows(active), every=0.2)
    rest.node.server.freeze()
    wait_for("the free slot", lambda: not pg.rows(active), 90, 1)
    rest.node.kill()


def an_open_transaction_holds_no_timer(running):
    """The background writer would flush the WAL after 15 s, so it is stopped."""
    pg, rest = running.add(Postgres()), drasi.single(running, [secret_store(running)])
    pg.sql("CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE other (x text)")
    rest.source("s", "PostgreSQL", **pg.properties(tables=["t"]))
    rest.query("q", "MATCH (t:t) WHERE drasi.trueFor(true, duration('PT3S')) RETURN t.id AS id", ["s"])
    writer = int(pg.sql("SELECT pid FROM pg_stat_activity WHERE backend_type = 'background writer'",
                        "postgres"))
    os.kill(writer, signal.SIGSTOP)
    try:
        running.add(Session(pg, "INSERT INTO t VALUES (1); BEGIN; INSERT INTO other "
                            "SELECT repeat('x', 1500) FROM generate_series(1, 200)"))
        becomes(lambda: rest.rows("q"), [{"id": 1}], "the timer runs")
    finally:
        os.kill(writer, signal.SIGCONT)


def timers_wait_for_a_replica(running):
    primary = mysql_server.Mysql(running, "--server-id=1")
    replica = mysql_server.Mysql(running, "--server-id=2", "--log-slave-updates")
    rest = drasi.single(running, [mysql_server.secret_store(running)])
    replica.sql(f"CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = {primary.port}, "
                "MASTER_USER = 'root', MASTER_SSL = 0; START SLAVE")
    primary.sql("CREATE TABLE t (id int PRIMARY KEY, paid int); INSERT INTO t VALUES (1, 0), (2, 0)")
    wait_for("the rows", lambda: replica.rows("SHOW TABLES") and replica.rows("SELECT id FROM t"), every=0.3)
    unpaid = "MATCH (t:t) WHERE drasi.trueFor(t.paid = 0, duration('PT2S')) RETURN t.id AS id"
    rest.source("blind", "MySQL", **replica.properties(tables=["t"]))
    rest.query("blind", unpaid, ["blind"])
    says(rest, "sources", "blind", "grant it SLAVE MONITOR")
    says(rest, "continuousQueries", "blind", "timers may run early")

    replica.sql("SET sql_log_bin = 0; GRANT SLAVE MONITOR ON *.* TO drasi; STOP SLAVE SQL_THREAD")
    primary.sql("UPDATE t SET paid = 1 WHERE id = 1")
    rest.source("s", "MySQL", **replica.properties(tables=["t"]))
    rest.query("q", unpaid, ["s"])
    says(rest, "sources", "s", "replication has stopped")
    outlast(4)
    check(rest.rows("q") == [], "timers wait")
    replica.sql("START SLAVE")
    becomes(lambda: ever_added(rest, "q"), [2], "only the unpaid order is reported")


main(an_outage_of_catalyst_is_no_silence, a_load_says_what_it_has_removed,
     sites_with_one_subject_are_apart_or_warned_of, a_load_takes_the_time_of_an_equal_record,
     a_migration_keeps_the_times_of_rows, percentiles_are_those_of_postgres, a_frozen_node_loses_its_slot,
     a_threshold_is_fine_but_a_missing_timer_is_found, an_open_transaction_holds_no_timer,
     timers_wait_for_a_replica, a_frozen_catalyst_is_no_silence, an_outage_of_blueprint_is_no_silence,
     backlogs_are_merged_by_time)
