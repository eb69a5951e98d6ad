#!/usr/bin/python3
"""The source Query: a query reads the result of another. Also what all newer kinds of sources share."""
import lib  # noqa: F401
import drasi
from consumers import becomes, says
from drasi import deletion, room
from e2e import ALL, check, main, processes, wait_for

TOTAL = "MATCH (w:Warm) RETURN count(w) AS n, sum(w.temp) AS sum"
CHAIN = f"""
kind: ContinuousQuery
name: total
spec: {{query: "{TOTAL}", sources: {{subscriptions: [{{id: hot}}]}}}}
---
kind: Source
name: hot
spec: {{kind: Query, properties: {{query: warm, label: Warm}}}}
"""


def totals(watch):
    return [(u["after"]["n"], u["after"]["sum"]) for e in list(watch.events)
            for u in e.get("updatedResults", [])]


def a_query_reads_a_result(running):
    rest = drasi.with_rooms(drasi.single(running))
    rest.push("rooms", room("a", 71), room("b", 60))
    done = rest.dctl("queries", "apply", "-f", "-", stdin=CHAIN)
    check(done.code == 0 and "Query" in rest.dctl("sources", "list").out, f"dctl applies it {done.err}")
    rest.wait("continuousQueries", "total")
    watch = rest.watch("total")
    watch.wait_rows([{"n": 1, "sum": 71}])
    rest.push("rooms", room("b", 80), room("a", 72))
    rest.push("rooms", deletion("a"), room("c", 90), room("d", 100), atomic=True)
    becomes(lambda: totals(watch), [(2, 151), (2, 152), (3, 270)], "each event is one step")

    rest.refuses(400, "is needed by the Source 'hot'", "DELETE", "/v1/continuousQueries/warm")
    cycle = {"kind": "Query", "properties": {"query": "total", "label": "Room"}}
    rest.refuses(400, "would read its own result", "PUT", "/v1/sources/rooms", cycle)
    rest.must("DELETE", "/v1/continuousQueries/warm?force=true")
    says(rest, "continuousQueries", "total", "source 'hot' is failing")
    rest.refuses(400, "would read its own result", "PUT", "/v1/continuousQueries/warm",
                 {"query": drasi.WARM, "sources": {"subscriptions": [{"id": "hot"}]}})
    rest.query("warm", drasi.WARM.replace("70", "85"), ["rooms"])
    becomes(lambda: totals(watch)[3:], [(2, 190)], "a query that is made again is loaded in one step")

    rest.push("rooms", *(room(f"r{i}", 86) for i in range(1500)))
    watch.wait_rows([{"n": 1502, "sum": 190 + 1500 * 86}], 90)
    seen = len(totals(watch))
    rest.source("rooms", "Catalyst", stream="none", label="Room")
    says(rest, "continuousQueries", "total", "reads the source 'rooms', which is failing")
    check(len(totals(watch)) == seen, "the rows stay, and the warning comes through the chain")
    watch.close()


def a_chain_outlives_its_leader(running):
    cluster = drasi.cluster(running)
    rest = drasi.with_rooms(drasi.Rest(cluster.followers()[0]))
    rest.source("hot", "Query", query="warm", label="Warm")
    rest.query("total", TOTAL, ["hot"])
    rest.push("rooms", *(room(f"r{i}", 80) for i in range(200)))
    wait_for("a leader", cluster.leader, 60).kill()
    rest = drasi.Rest(wait_for("a leader", cluster.leader, 60))
    rest.push("rooms", room("r0", 81), deletion("r1"))
    becomes(lambda: rest.rows("total"), [{"n": 199, "sum": 199 * 80 + 1}], "the new leader goes on")
    check(rest.status("sources", "hot")["changes"] == 202, "and each change counts once")


def newer_kinds_wait_for_all_nodes(running):
    rest = drasi.with_rooms(drasi.Rest(running.service("drasi_held")))
    port = processes.free_port()
    for kind, properties in (("Query", {"query": "warm", "label": "L"}),
                             ("Debezium", {"stream": "s", "keys": {"*": ["id"]}}),
                             ("MySQL", {"port": port, "database": "d", "user": "u", "tables": ["t"]}),
                             ("MQTT", {"port": port, "topics": ["t"], "label": "L"})):
        rest.refuses(400, f"the kind {kind} needs cluster version 4, but the cluster has 3", "PUT",
                     "/v1/sources/new", {"kind": kind, "properties": properties})
    login = {"mechanism": "OAUTHBEARER", "password": {"kind": "Secret", "name": "files", "key": "token"}}
    rest.refuses(400, "OAUTHBEARER needs cluster version 9", "PUT", "/v1/sources/new", {
        "kind": "Debezium", "properties": {"brokers": [f"127.0.0.1:{port}"], "topics": ["t"], **login}})


def ten_times_the_rows(running):
    rest = drasi.with_rooms(drasi.single(running))
    rest.source("hot", "Query", query="warm", label="Warm")
    drasi.grows_linearly(rest, "hot", "MATCH (w:Warm) RETURN count(w) AS n",
                         lambda ids: rest.push("rooms", *(room(f"r{i}", 80) for i in ids)), "rows")


main(a_query_reads_a_result, a_chain_outlives_its_leader, newer_kinds_wait_for_all_nodes,
     *[ten_times_the_rows] * ALL)
