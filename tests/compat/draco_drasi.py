#!/usr/bin/python3
"""Today's Draco and Drasi open the data of earlier releases, and go on from there."""
import functools
import glob
import json
import os
import shutil
import signal
import subprocess
import sys
import time
from datetime import date
from pathlib import Path

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "e2e", "lib"))
import debezium_state  # noqa: E402
from consumers import becomes, says  # noqa: E402
from debezium import ORDERS, event, publish_to, shows, snapshot  # noqa: E402
from draco import Hub, place_rsa_key, put, refuses  # noqa: E402
from drasi import Rest, deletion, node, ordered, relation  # noqa: E402
from e2e import ALL, check, dctl, dctl_ok, main, processes, wait_for  # noqa: E402

LONG = "3650.00:00:00"
QUERIES = {
    "groups": "MATCH (r:Room)-[:ON]->(f:Floor) RETURN f.id, avg(r.temp), min(r.temp), collect(r.name)",
    "optional": "MATCH (f:Floor) OPTIONAL MATCH (f)<-[:ON]-(r:Room) RETURN f.id, r.temp",
    "joined": "MATCH (r:Room)-[:NAMED]-(f:Floor) RETURN r.temp, f.id",
    "history": "MATCH (r:Room) RETURN r.temp, drasi.previousValue(r.temp) AS was, "
               "drasi.trueFor(r.temp > 0, duration({years: 100})) AS long",
}
QUERIES_3 = {
    "zoned": "MATCH (r:Room) RETURN datetime({year: 2021, month: toInteger(r.temp), "
             "timezone: 'Europe/Rome'}) AS at, count(*)",
    "top": "MATCH (r:Room) RETURN r.temp ORDER BY r.temp DESC LIMIT 1",
    "union": "MATCH (r:Room) RETURN r.name AS name UNION MATCH (f:Floor) RETURN f.id AS name",
    "older": "MATCH (r:Room) WITH DISTINCT drasi.getVersionsByTimeRange(r, 0, drasi.changeDateTime(r)) AS l "
             "RETURN [v IN l | v.temp] AS temps",
}
LONG_AGO_MS = 1700000000000
QUERIES_4 = {"moved": f"MATCH (g:Gauge) RETURN g.level, "
                      f"drasi.getVersionByTimestamp(g, {LONG_AGO_MS + 5}).level AS was"}
DECODER = {"kind": "decoder", "name": "hex", "encoding_type": "hex", "target_property": "v"}
JOIN = {"id": "NAMED", "keys": [{"label": "Room", "property": "name"}, {"label": "Floor", "property": "id"}]}


def start_draco(running, directory):
    """In a new set a removal stays owed, because no probe follows it."""
    os.makedirs(f"{directory}/draco/vault", exist_ok=True)
    return Hub(running.service("draco", [
        f"--draco.stores.vault.directory={directory}/draco/vault",
        "--draco.objects.rules=extension=vaulted store=vault",
        f"--draco.objects.probe-interval={'1h' if 'DRAFT_COMPAT_NEW' in os.environ else '300ms'}"],
        directory=directory))


def clock_for(directory):
    """After a rest of 7 days, Drasi would doubt the time and hold its clock for 10 minutes.
    So it is started at most a day after its data were made."""
    expected = Path(directory, "expected.json")
    excess = int(time.time() - expected.stat().st_mtime) - 86400 if expected.exists() else 0
    clock = {"LD_PRELOAD": f"{processes.BIN}/libclock_ahead.so", "CLOCK_AHEAD_S": str(-excess)}
    return clock if excess > 0 else None


def start(running, directory):
    return (start_draco(running, directory),
            Rest(running.service("drasi", directory=directory, env=clock_for(directory))))


def store_of_version_2(hub):
    strict = hub.publish("strict", {"retryPause": "7s", "attempts": 1}, keepFor=LONG,
                         outputObjects=[{"name": "out", "isRequired": True}])
    hub.create(strict, idempotencyKey="digest", inputDigest="one")
    hub.report(*hub.take(strict), "Queued", notStarted=True)
    hub.report(*hub.take(strict, waitMs=30000), "Succeeded")
    return strict


def version_2_goes_on(hub, strict):
    profile, = hub.call("ExtensionService/Get", id="default/strict")["versions"][0]["profiles"]
    check(profile["retryPause"] == "00:00:07", "the pause of a profile is there")
    refuses(lambda: hub.create(strict, idempotencyKey="digest", inputDigest="two"), "ALREADY_EXISTS",
            "other inputs", "so is the digest of the inputs")
    hub.on("Retry", *hub.executions(extensionId=strict["id"], dead=True))
    ended = hub.report(*hub.take(strict, waitMs=10000), "Succeeded")
    check(ended["attempt"] == 3 and "required output 'out'" in ended["statusMessage"],
          "and the output is still required")


def store_in_vault(hub):
    vaulted = hub.publish("vaulted", keepFor=LONG, outputObjects=[{"name": "out"}])
    for _ in range(2):
        hub.create(vaulted)
        job, = hub.take(vaulted)
        put(job["outputObjects"]["out"]["accessor"], b"in the vault")
        hub.report(job, "Succeeded", providedOutputObjects=["out"])
    wait_for("the marker", lambda: "its marker" in hub.node.output())
    folder = Path(hub.node.data, "vault", job["executionId"])
    hub.on("Delete", job)
    folder.mkdir()  # as after a late upload
    return vaulted


def vault_goes_on(hub, vaulted):
    kept, = hub.executions(extensionId=vaulted["id"])
    url = json.loads(kept["outputObjects"]["out"]["toDownload"])["url"]
    check(processes.http(url)[2] == b"in the vault", "an execution knows its store")
    wait_for("the removal that was owed",
             lambda: set(os.listdir(f"{hub.node.data}/vault")) == {".draco-store", kept["executionId"]})


def store_jobs(hub):
    """Nothing in it depends on the date at which it is opened."""
    batch = hub.publish("batch", {"executionModel": "batch/v1", "retryBackoff": "Linear", "shareLogs": True})
    hub.call("ScheduleService/Create", name="yearly", when="@yearly",
             request={"extensionId": batch["id"], "requestData": "[4]", "attempts": 7})
    hub.call("ScheduleService/Pause", name="yearly")
    logged = hub.publish("logged", {"attempts": 2, "retryFailures": True}, keepFor=LONG)
    failed = hub.create(logged, delay="1h")
    for text in ("first\n", "ü" * 3000):
        hub.on("Promote", failed)
        hub.report(*hub.take(logged), "Failed", log=text)
    hub.call("LimitService/Set", extension="logged", maxRunning=1, rate="5/1h")
    hub.call("LimitService/Set", tenant="zeta", paused=True)
    hub.call("ScheduleService/Create", name="held", tenant="zeta", when="@yearly",
             request={"extensionId": logged["id"]})
    hub.call("ScheduleService/Pause", name="held", tenant="zeta")
    held = hub.call("ScheduleService/Trigger", name="held", tenant="zeta")
    check(not hub.take(logged), "an execution is held")
    return {"extension": logged, "failed": failed, "held": held}


def jobs_go_on(hub, stored):
    attempts = hub.on("Inspect", stored["failed"])["attempts"]
    check([(a["status"], a["reason"]) for a in attempts] == [("Queued", "Error"), ("Failed", "Error")]
          and hub.on("GetLog", stored["failed"])["text"] == "ü" * 3000, "attempts and logs are there")
    made = hub.call("ScheduleService/Trigger", name="yearly")
    check((made["executionModel"], hub.on("Inspect", made)["request"]["attempts"]) == ("batch/v1", 7),
          "so are a schedule and the model of an adapter")
    check(not hub.take(stored["extension"]), "a tenant is still paused")
    hub.call("LimitService/Set", tenant="zeta", paused=False)
    job, = hub.take(stored["extension"], waitMs=10000)
    check(job["executionId"] == stored["held"]["executionId"]
          and hub.call("LimitService/Set", extension="logged")["rate"] == "5/1h", "its execution runs")


def store_rated(hub):
    rated = hub.publish("rated", keepFor=LONG)
    hub.call("LimitService/Set", extension="rated", rate="5/366d")
    hub.call("ScheduleService/Create", name="local", when="CRON_TZ=Europe/Rome 0 9 1 7 *",
             request={"extensionId": rated["id"]})
    hub.call("ScheduleService/Pause", name="local")
    hub.create(rated)
    return hub.report(*hub.take(rated), "Succeeded")["lastUpdatedUtc"][:10]


def rated_goes_on(hub, day):
    check(hub.call("ScheduleService/Resume", name="local")["nextRun"][4:] == "-07-01T07:00:00Z",
          "a schedule has the rules of its zone")
    used = hub.call("LimitService/Set", extension="rated")["usage"].get("rateUsed", 0)
    check(used == 1 or (date.today() - date.fromisoformat(day)).days > 360,
          "a start counts against its rate for a year")


def store_stopping(hub):
    """A schedule with a dead letter, and an attempt that is being stopped."""
    slow = hub.publish("slow", {"maxRunning": 1, "attempts": 1}, keepFor=LONG)
    hub.call("ScheduleService/Create", name="slow", when="every 1s", skipIfRunning=True,
             request={"extensionId": slow["id"]})
    wait_for("a skip", lambda: hub.call("ScheduleService/Get", name="slow").get("skips"), every=0.1)
    skips = hub.call("ScheduleService/Pause", name="slow")["skips"]
    hub.report(*hub.take(slow), "Failed")
    hub.call("ScheduleService/Trigger", name="slow")
    job, = hub.take(slow)
    hub.beat([job])
    hub.on("Cancel", job)
    return {"extension": slow, "skips": skips}


def stopping_goes_on(hub, stored):
    check(hub.call("ScheduleService/Get", name="slow")["skips"] == stored["skips"], "skips are there")
    hub.on("Retry", *hub.executions(extensionId=stored["extension"]["id"], dead=True))
    check(hub.take(stored["extension"], waitMs=50000), "the lease of a stopped attempt ends")


def store_inline(hub):
    small = hub.publish("small", keepFor=LONG, outputObjects=[{"name": "out"}])
    hub.create(small)
    done = hub.report(*hub.take(small), "Succeeded", inlineOutputObjects={"out": "AP9pbg=="})
    return {"executionId": done["executionId"]}


def inline_is_there(hub, execution):
    url = json.loads(hub.get(execution)["outputObjects"]["out"]["toDownload"])["url"]
    check(processes.http(url)[2] == b"\0\xffin", "an inline output is there")


def take_over(running, hub):
    """A second member is added and removed. It never starts. Files have rows from then on."""
    absent = running.add(processes.service("draco"))
    dctl_ok(hub.node.address, "cluster", "add", f"absent@{absent.address}")
    wait_for("the takeover", lambda: hub.node.metric("draco_objects_takeovers_pending") == 0, 90, every=0.1)
    dctl_ok(hub.node.address, "cluster", "remove", "absent")
    check(not glob.glob(f"{hub.node.data}/objects/*/output/*/*"), "no file is kept by path")


def store_of_version_4(api):
    """An element goes with more versions than one command deletes, and comes again."""
    api.query("moved", QUERIES_4["moved"], ["house"])
    api.push("house", relation("gf", "ON", "g", "f"),
             *({**node("g", "Gauge", level=1), "timestamp": LONG_AGO_MS + i} for i in range(2010)),
             deletion("g"), {**node("g", "Gauge", level=2), "timestamp": LONG_AGO_MS},
             node("g", "Gauge", level=3))


def store_of_version_5(api):
    api.source("coded")
    api.query("decoded", "MATCH (n:N) RETURN n.v", [{"id": "coded", "pipeline": ["hex"]}],
              middleware=[DECODER])
    api.push("coded", node("n", "N", v="x"))
    return api.status("continuousQueries", "decoded")["warnings"]


def version_5_goes_on(api):
    warning, = api.status("continuousQueries", "decoded")["warnings"]
    api.push("coded", node("n", "N", v="41"))
    check("element 'n'" in warning and not api.status("continuousQueries", "decoded")["warnings"],
          "a query warns of a dead change until its element passes")


def store_of_version_6(api):
    """Timers wait for a source whose query is gone."""
    api.query("floors", "MATCH (f:Floor) RETURN f.id", ["house"])
    api.source("chained", "Query", query="floors", label="F")
    api.source("bells")
    text = "MATCH (b:Bell) WHERE b.at < datetime.realtime().epochMillis RETURN count(b) AS n"
    api.query("parked", text, ["chained", "bells"])
    spec = api.must("GET", "/v1/continuousQueries/parked")["spec"]
    api.must("PUT", "/v1/continuousQueries/limited", spec | {"sourceWaitMax": "1ms"})
    api.wait("continuousQueries", "limited")
    api.must("DELETE", "/v1/continuousQueries/floors?force=true")
    api.push("bells", node("b", "Bell", at=int(time.time() + 3) * 1000))
    wait_for("the timer", lambda: api.rows("limited") == [{"n": 1}], every=0.1)
    return api.rows("parked")


def version_6_goes_on(api):
    check((api.rows("parked"), api.rows("limited")) == ([{"n": 0}], [{"n": 1}]), "a timer still waits")
    api.query("floors", "MATCH (f:Floor) RETURN f.id", ["house"])
    wait_for("its row, when the source is back", lambda: api.rows("parked") == [{"n": 1}], 60, 0.1)


def store_of_version_7(api):
    """A percentile, and a timer that is dropped while it waits for the source of version 6."""
    api.source("gongs")
    api.query("median", "MATCH (g:Gong) RETURN percentileCont(g.v, 0.5) AS v", ["gongs"])
    api.query("dropped", "MATCH (g:Gong) WHERE drasi.trueFor(g.v = 1, duration('PT1S')) RETURN g.v",
              ["chained", "gongs"])
    api.push("gongs", node("a", "Gong", v=1), node("b", "Gong", v=4))
    end = time.monotonic() + 3
    wait_for("its deadline", lambda: time.monotonic() > end, every=0.2)
    api.push("gongs", node("a", "Gong", v=2))
    return api.rows("median")


def version_7_goes_on(api):
    api.push("gongs", node("b", "Gong", v=5))
    check(api.rows("median") == [{"v": 3.5}], "a percentile follows a change")
    wait_for("the count of dropped timers",
             lambda: api.metric('drasi_timers_dropped_total{query="dropped"}') == 1, 60, 0.2)


def store_of_version_8(api):
    """A spell, and a timer that waits for the grace period after a restart."""
    api.source("probes")
    api.query("spell", "MATCH (p:Probe) RETURN drasi.trueSince(p.v > 0, p.at) AS since, "
              "drasi.trueFor(p.v > 0, duration('PT2S')) AS long", ["probes"])
    api.push("probes", node("p", "Probe", v=1, at=1))
    api.push("probes", node("p", "Probe", v=2, at=2))
    end = time.monotonic() + 2.5
    api.node.stop()
    api.node.start()
    wait_for("its deadline", lambda: time.monotonic() > end, every=0.1)
    return api.rows("spell")


def version_8_goes_on(api):
    api.push("probes", node("p", "Probe", v=3, at=3))
    wait_for("the spell and its timer", lambda: api.rows("spell") == [{"since": 1, "long": True}], 60, 0.1)


def alarm_jobs(hub):
    return [e for e in hub.executions() if e.get("properties", {}).get("query") == "either"]


def store_alarms(hub, api):
    """A row with alternatives, whose execution is gone. Its reaction is left with another kind, because
    Draco's address will change."""
    hub.publish("alarm")
    api.source("horns")
    api.query("either", "MATCH (h:Horn) WHERE drasi.trueFor(h.a OR h.b, duration('PT0S')) RETURN h.a",
              ["horns", "gongs"])
    api.push("horns", node("old", "Horn", a=True, b=False))
    api.reaction("alarm", "Draco", ["either"], extension="alarm", address=hub.node.address)
    execution, = wait_for("its execution", lambda: alarm_jobs(hub))
    wait_for("the position", lambda: api.status("reactions", "alarm")["behindEvents"] == 0)
    api.reaction("alarm", "Log", ["either"])
    hub.on("Cancel", execution)
    hub.on("Delete", execution)
    return api.rows("either")


def alarms_go_on(hub, api):
    api.push("horns", node("old", "Horn", a=False, b=True), node("new", "Horn", a=True))
    api.reaction("alarm", "Draco", ["either"], extension="alarm", address=hub.node.address)
    first = wait_for("an execution", lambda: alarm_jobs(hub), 60, 0.2)[-1]
    check(hub.on("Inspect", first)["request"]["requestData"] == '{"a":true}', "an old row starts no job")


def store(hub, api):
    strict, vaulted = store_of_version_2(hub), store_in_vault(hub)
    jobs, rated, inline = store_jobs(hub), store_rated(hub), [store_inline(hub)]
    pdf = hub.publish("pdf", {"attempts": 1}, keepFor=LONG, outputObjects=[{"name": "out"}])
    hub.create(pdf, idempotencyKey="first", properties={"ä": "€"})
    job, = hub.take(pdf)
    put(job["outputObjects"]["out"]["accessor"], b"a file")
    hub.report(job, "Succeeded", resultData='{"pages":3}', providedOutputObjects=["out"])
    api.source("house")
    api.push("house", node("f", "Floor", id="f"), node("a", "Room", temp=1.5, name="f"),
             node("b", "Room", temp=7, name="ü" * 300), *(relation(f"{r}f", "ON", r, "f") for r in "ab"))
    for name, text in (QUERIES | QUERIES_3).items():
        api.query(name, text, ["house"], joins=[JOIN] if name == "joined" else [])
    store_of_version_4(api)
    warnings, parked = store_of_version_5(api), store_of_version_6(api)
    median, either = store_of_version_7(api), store_alarms(hub, api)
    for service in (hub.node, api.node):  # what follows stands behind a checkpoint
        check(dctl(service.address, "cluster", "backup", f"{service.data}.backup").code == 0, "a checkpoint")
    api.push("house", node("a", "Room", temp=2.5))
    hub.create(pdf, requestData="[1]")
    job, = hub.take(pdf)
    hub.beat([job])
    hub.report(job, "Queued")
    inline.append(store_inline(hub))
    stopping = store_stopping(hub)
    return {"spell": store_of_version_8(api),
            "stopping": stopping, "inline": inline, "parked": parked, "median": median, "either": either,
            "pdf": pdf, "strict": strict, "vaulted": vaulted, "jobs": jobs, "warnings": warnings,
            "rated": rated, "rows": {name: api.rows(name) for name in QUERIES | QUERIES_3 | QUERIES_4}}


def draco_goes_on(hub, pdf):
    done = hub.create(pdf, idempotencyKey="first", properties={"ä": "€"})
    check(done["resultData"] == '{"pages":3}' and len(hub.executions(extensionId=pdf["id"])) == 2,
          "the key finds its result")
    url = json.loads(done["outputObjects"]["out"]["toDownload"])["url"]
    check(processes.http(url)[2] == b"a file", "its file is there")
    wait_for("the count of its dead letter", lambda: any(
        row.get("extension") == pdf["id"] and row["usage"].get("dead") == "1"
        for row in hub.call("LimitService/List").get("limits", [])), every=0.1)
    hub.on("Retry", *hub.executions(extensionId=pdf["id"], dead=True))
    job, = hub.take(pdf, waitMs=10000)
    check((job["attempt"], job["requestParameters"]) == (2, "[1]"), "the dead letter runs again")


def drasi_goes_on(api, rows):
    check({name: api.rows(name) for name in rows} == rows, "all rows are there")
    watch = api.watch("joined", {"Accept": "text/event-stream", "Last-Event-ID": "3"})
    update, = wait_for("the outbox", lambda: watch.events)[0]["updatedResults"]
    check((update["before"]["temp"], update["after"]["temp"]) == (1.5, 2.5), "so is an old event")
    api.push("house", node("a", "Room", temp=9), deletion("b"), node("g", "Gauge", level=4))
    for name, row in (("groups", {"id": "f", "avg": 9, "min": 9, "collect": ["f"]}),
                      ("optional", {"id": "f", "temp": 9}), ("joined", {"id": "f", "temp": 9}),
                      ("history", {"temp": 9, "was": 2.5, "long": False}),
                      ("zoned", {"at": "2021-09-01T00:00:00+02:00[Europe/Rome]", "count": 1}),
                      ("top", {"temp": 9}), ("union", {"name": "f"}),
                      ("older", {"temps": [1.5, 2.5, 9]}), ("moved", {"level": 4, "was": 2})):
        if name in rows:
            check(api.rows(name) == ordered([row]), f"{name} follows a change: {api.rows(name)}")


def data_of_earlier_releases_opens_whole(running):
    archives = sorted(glob.glob(f"{HERE}/*/draco-drasi/*.tar.xz"))
    check(archives, f"there are {len(archives)} sets of stored data")
    of_releases = [f"{HERE}/{commit}/draco-drasi/killed.tar.xz"
                   for commit in Path(HERE, "releases.txt").read_text("ascii").split()]
    keys = running.directory("keys")
    place_rsa_key(keys, "0")
    for archive in archives:
        directory = running.directory("compat")
        subprocess.run(["tar", "-xJf", archive, "-C", directory], check=True)
        expected = json.loads(Path(directory, "expected.json").read_text())
        if archive != archives[0]:  # no set has keys, and Draco takes a while to make one
            shutil.copytree(keys, f"{directory}/draco/keys")
        hub, api = start(running, directory)
        if archive.endswith("c907a7e/draco-drasi/killed.tar.xz"):
            take_over(running, hub)
        draco_goes_on(hub, expected["pdf"])
        if "strict" in expected:
            version_2_goes_on(hub, expected["strict"])
        if "vaulted" in expected:
            vault_goes_on(hub, expected["vaulted"])
        if "jobs" in expected:
            jobs_go_on(hub, expected["jobs"])
        if "rated" in expected:
            rated_goes_on(hub, expected["rated"])
        for execution in expected.get("inline", []):
            inline_is_there(hub, execution)
        if "warnings" in expected:
            version_5_goes_on(api)
        if "parked" in expected:
            version_6_goes_on(api)
        if "median" in expected:
            version_7_goes_on(api)
        if "spell" in expected:
            version_8_goes_on(api)
        if "either" in expected:
            alarms_go_on(hub, api)
        drasi_goes_on(api, expected["rows"])
        if "stopping" in expected and (ALL or archive in of_releases):  # it waits for a lease
            stopping_goes_on(hub, expected["stopping"])
        hub.node.stop()
        api.node.stop()


def start_debezium(running, directory):
    """Catalyst, Drasi, and a function that publishes events. Silence does not pause a snapshot."""
    options = {"directory": directory, "env": clock_for(directory)}
    broker = running.service("catalyst", **options)
    flags = [f"--brokers.catalyst.url={broker.address}", "--drasi.sources.timeout=1h"]
    api = Rest(running.service("drasi", flags, **options))
    return broker, api, functools.partial(publish_to, broker, "changes")


def line(op, key, **more):
    return event(op, {"id": key, "v": 1}, table="lines", **more)


def store_late_timer(broker, api):
    """A change from a backlog sets a timer that is due already. It waits for a source whose query is gone."""
    dctl_ok(broker.address, "streams", "create", "chimes")
    api.source("chimes", "Debezium", stream="chimes", keys={"*": ["id"]})
    api.source("house")
    api.query("floors", "MATCH (f:Floor) RETURN f.id", ["house"])
    api.source("chained", "Query", query="floors", label="F")
    api.query("late", "MATCH (o:orders) WHERE drasi.trueFor(o.v = 1, duration('PT1S')) RETURN o.v",
              ["chained", "chimes"])
    api.must("DELETE", "/v1/continuousQueries/floors?force=true")
    api.node.stop()
    sent = time.time()
    publish_to(broker, "chimes", event("c", {"id": "a", "v": 1}, ts_ms=int(sent * 1000)))
    wait_for("its deadline", lambda: time.time() > sent + 3, every=0.2)
    api.node.start()
    wait_for("the change", lambda: api.status("sources", "chimes")["changes"] == 1)
    return api.rows("late")


def late_timer_goes_on(api):
    check(api.rows("late") == [], "the timer of a late change still waits")
    api.query("floors", "MATCH (f:Floor) RETURN f.id", ["house"])
    becomes(lambda: api.rows("late"), [{"v": 1}], "it runs when the source is back")


def store_open_snapshot(broker, api, publish):
    """Both tables get a new column, so their older rows lack values. Then a second snapshot of `orders`
    begins, which ends that table's omission in the log. Before version 8 it truncated the table."""
    dctl_ok(broker.address, "streams", "create", "changes")
    api.source("shop", "Debezium", stream="changes", keys={"*": ["id"]}, snapshots="whole")
    api.query("q", ORDERS, ["shop"])
    publish(*snapshot("first", "true", "last_in_data_collection", a=1, b=1, c=1),
            line("r", "l", snapshot="first_in_data_collection"), line("r", "m", snapshot="last"),
            *(event("u", {"id": key, "v": 1, "more": 1}, table=table, ts_ms=1767225601000)
              for table, key in (("orders", "a"), ("lines", "l"))))
    wait_for("these changes", lambda: api.status("sources", "shop")["changes"] == 7)
    truncates = api.node.metric("chassis_consensus_cluster_version") < 8
    dctl_ok(api.node.address, "cluster", "backup", f"{api.node.data}.backup")  # makes a checkpoint
    publish(*snapshot("first", "true", a=2, d=2))
    wait_for("the first two rows", lambda: api.status("sources", "shop")["changes"] == 9 + truncates)
    shows(api, "the query waits for the end of the snapshot", a=1, b=1, c=1)
    return {"truncated": truncates, "sequence": api.status("continuousQueries", "q")["sequence"]}


def warnings_of(api, kind, name):
    return " ".join(api.status(kind, name)["warnings"])


def open_snapshots(running):
    """Starts each set, and yields its archive, what it expects, its Drasi and `publish`."""
    archives = sorted(glob.glob(f"{HERE}/*/debezium/*.tar.xz"))
    check(archives, f"there are {len(archives)} sets with an open snapshot")
    for archive in archives:
        directory = running.directory("compat")
        subprocess.run(["tar", "-xJf", archive, "-C", directory], check=True)
        broker, api, publish = start_debezium(running, directory)
        api.wait("sources", "shop")
        check(api.rows("q") == [{"id": key, "v": 1} for key in "abc"], f"{archive}: the query still waits")
        yield archive, json.loads(Path(directory, "expected.json").read_text()), api, publish
        api.node.stop()
        broker.stop()


def an_open_snapshot_goes_on(running):
    for archive, expected, api, publish in open_snapshots(running):
        publish(*snapshot("last", c=2))
        shows(api, "its last row removes the row that it lacks, and no other", a=2, c=2, d=2)
        check(api.status("continuousQueries", "q")["sequence"] == expected["sequence"] + 1, "in one step")
        warnings = warnings_of(api, "sources", "shop")
        check("'orders'" not in warnings, f"its table has no warning: {warnings}")
        check(("values of 'more' in 'lines'" in warnings) != expected["truncated"],
              "the other table keeps its own, which 0.8.0 did not store")
        if "positions" in expected:
            debezium_state.go_on(running, api, expected["positions"])
        is_sample = archive.endswith("killed.tar.xz") and "positions" not in expected
        if "late" in expected and (ALL or is_sample):  # it waits for a grace period
            late_timer_goes_on(api)


def an_open_snapshot_that_breaks_off_warns(running):
    for _, expected, api, publish in open_snapshots(running):
        publish(line("u", "m"))
        kept = {} if expected["truncated"] else {"b": 1, "c": 1}
        shows(api, "only 0.8.0 has removed the rows that did not come", a=2, d=2, **kept)
        says(api, "sources", "shop", "the snapshot of 'orders' has not ended")
        says(api, "continuousQueries", "q", "may have left out rows of 'orders'")
        publish(*snapshot("first", "last", a=3, c=3))
        shows(api, "a whole snapshot repairs the table", a=3, c=3)
        becomes(lambda: warnings_of(api, "continuousQueries", "q"), "", "and ends the warning")


def make_debezium(running):
    """The part of a new set that needs Catalyst."""
    folder = f"{HERE}/{os.environ['DRAFT_COMPAT_NEW']}/debezium"
    os.makedirs(folder)
    os.environ["TZDIR"] = running.directory("zones")  # Drasi would store all zones
    for name, how in (("stopped", signal.SIGTERM), ("killed", signal.SIGKILL)):
        directory = running.directory("compat")
        broker, api, publish = start_debezium(running, directory)
        expected = {"late": store_late_timer(broker, api), **store_open_snapshot(broker, api, publish)}
        expected["positions"] = debezium_state.store(running, api)
        Path(directory, "expected.json").write_text(json.dumps(expected))
        api.node.stop(how)
        broker.stop()
        subprocess.run(["tar", "-cJf", f"{folder}/{name}.tar.xz", "-C", directory,
                        "catalyst", "drasi", "expected.json"], check=True)


def make(running):
    """A new set from today's programs, in the folder that DRAFT_COMPAT_NEW names."""
    folder = f"{HERE}/{os.environ['DRAFT_COMPAT_NEW']}/draco-drasi"
    os.makedirs(folder)
    os.environ["TZDIR"] = running.directory("zones")  # Drasi would store all zones
    os.mkdir(f"{os.environ['TZDIR']}/Europe")
    shutil.copy("/usr/share/zoneinfo/Europe/Rome", f"{os.environ['TZDIR']}/Europe")
    for name, how in (("stopped", signal.SIGTERM), ("killed", signal.SIGKILL)):
        directory = running.directory("compat")
        both = start(running, directory)
        take_over(running, both[0])
        Path(directory, "expected.json").write_text(json.dumps(store(*both)))
        for one in both:
            one.node.stop(how)
        subprocess.run(["tar", "-cJf", f"{folder}/{name}.tar.xz", "-C", directory, "--exclude=draco/keys",
                        "draco", "drasi", "expected.json"], check=True)


if "DRAFT_COMPAT_NEW" in os.environ:
    main(make, make_debezium)
main(data_of_earlier_releases_opens_whole, an_open_snapshot_goes_on, an_open_snapshot_that_breaks_off_warns)
