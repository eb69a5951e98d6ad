#!/usr/bin/python3
"""What a user sees when a change does not get through: middleware that fails, and a full store."""
import json

import lib  # noqa: F401
import drasi
from consumers import becomes, catalyst, published, says
from e2e import check, dctl_ok, main

DECODER = {"kind": "decoder", "name": "b64", "encoding_type": "base64", "target_property": "note"}
NOTES = "MATCH (o:orders) RETURN o.note AS note"


def decoding(rest, name, text, source):
    rest.query(name, text, [{"id": source, "pipeline": ["b64"]}], middleware=[DECODER])


def a_value_that_middleware_cannot_read_is_a_dead_change(running):
    broker, flag = catalyst(running)
    rest = drasi.single(running, [flag])

    def dead():
        return [(e.attributes["deadreason"].ce_string, json.loads(e.data))
                for e in published(broker, "drasi.dead")]

    def letter(key, note):
        return (f"query 'dec': middleware 'b64': element '{key}': property 'note': "
                "it is no UTF-8 text in that encoding", {"note": note})
    rest.source("shop")
    rest.push("shop", drasi.node("c", "customers"), drasi.node("a", "orders", note="@"))
    rest.query("plain", NOTES, ["shop"])
    decoding(rest, "dec", NOTES, "shop")
    becomes(dead, [letter("a", "@")], "in a bootstrap, but not for a label that no query reads")
    check(rest.metric('drasi_dead_total{source="shop"}') == 1 and "element 'a'" in rest.node.output(),
          "so say metric and log")
    says(rest, "continuousQueries", "dec", "element 'a': property 'note'")
    check(rest.status("continuousQueries", "plain")["warnings"] == [], "another query does not warn")

    rest.source("dead", "Catalyst", stream="drasi.dead", label="orders")
    decoding(rest, "again", NOTES, "dead")
    says(rest, "continuousQueries", "again", "element 'shop'")
    rest.node.kill()
    rest.node.start()
    rest.wait("continuousQueries", "dec")
    rest.push("shop", drasi.node("a", "orders", note="eA=="), drasi.node("b", "orders", note="@@"))
    becomes(dead, [letter("a", "@"), letter("b", "@@")], "none comes twice by a restart or by its stream")
    rest.push("shop", drasi.deletion("b"))
    check(rest.rows("dec") == [{"note": "x"}] and rest.status("continuousQueries", "dec")["warnings"] == [],
          "the warning goes with its causes")
    shown = dctl_ok(rest.node.address, "sources", "get", "shop").out
    check("changes: 5" in shown and "rows:" not in shown, "a source shows only its own counts")


def a_source_that_does_not_fit_names_the_ways_out(running):
    rest = drasi.single(running, ["--raft.store_size=29MiB"])
    rest.source("seed")
    rest.query("wide", "MATCH (n:N) UNWIND range(1, 50) AS i RETURN i, n.text AS text", ["seed"])
    for i in range(16):
        rest.source(f"copy{i}", "Query", query="wide", label="W")
    rest.push("seed", drasi.node("a", "N", text="x" * 50000))

    def failing():
        return [s["id"] for s in rest.must("GET", "/v1/sources")
                if "raise raft.store_size, or make room" in s["status"]["error"]]
    becomes(lambda: bool(failing()), True, "the status says what helps")
    check(rest.dctl("sources", "load", failing()[0]).code == 0, "a load can be asked for")


main(a_value_that_middleware_cannot_read_is_a_dead_change, a_source_that_does_not_fit_names_the_ways_out)
