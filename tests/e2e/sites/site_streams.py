#!/usr/bin/python3
"""dctl sites class stream."""
import lib  # noqa: F401
from catalysts import PATIENCE
from e2e import check, dctl, main, wait_for
from sites import Centre, events, findings_of
from streams import wait_for_stream

STREAM = ("sites", "class", "stream", "shop", "readings")


def a_class_sets_the_rules_and_limits_of_its_streams(running):
    centre = Centre(running)
    centre.ask("sites", "class", "set", "shop", "--up", "readings")
    for wrong, reason in ((["type=a.>.b"], "takes[0]"), (["type=" + "a" * 100] * 9, "at most 800")):
        done = dctl(centre.address, *STREAM, *(f"--take={rule}" for rule in wrong))
        check(done.code != 0 and reason in done.err, done.err.strip())
    check("at least 1KiB" in dctl(centre.address, *STREAM, "--max-bytes=8").err, "a size without its unit")
    centre.ask(*STREAM, "--take", "type=reading.>", "--max-events", "7")
    centre.ask(*STREAM, "--max-bytes", "8MiB", "--when-full", "refuse-new")
    centre.ask("sites", "class", "set", "shop", "--up", "readings", "--up", "alarms")
    centre.catalyst.kill()
    centre.catalyst.start(PATIENCE)
    site = centre.site("a")
    wait_for_stream(site, "readings", PATIENCE)

    def config(stream="readings"):
        return site.ask("streams", "get", stream, "-o", "json").json()["config"]
    wait_for("the settings", lambda: config()["bytes_max"] == 8 << 20, PATIENCE, 0.1)
    check(config()["events_max"] == 7 and "refuse" in config()["when_full"].lower(), "the site has all")
    site.ask("events", "produce", "--type", "reading.door", "{}")
    wait_for("an event that names no stream", lambda: events(centre, "readings"), PATIENCE, 0.1)
    centre.until("a", "it is healthy", lambda s: "report" in s and s["health"] == "healthy")

    site.ask("streams", "update", "readings", "--max-age", "1h")
    centre.ask(*STREAM, "--max-events", "0")
    centre.ask(*STREAM[:-1], "alarms", "--max-bytes", "1000000GiB")
    centre.until("a", "a limit beyond the disk", lambda s: "lowered" in findings_of(s).get("unhealthy", ""))
    check(config("alarms")["bytes_max"] < 1 << 49 and config()["bytes_max"] == 8 << 20, "only that is")
    check((config()["events_max"], config()["age_max_ms"]) == (0, 3600000), "what is not set stays")
    centre.ask(*STREAM, "--reset")
    centre.ask("sites", "class", "update", "shop", "--drop", "alarms")
    again = centre.ask("sites", "class", "update", "shop", "--up", "alarms", "-o", "json").json()
    check(again["streams"] == [], "settings go with --reset, and with their stream")


def confirmed_events_make_room_and_no_others(running):
    centre = Centre(running)
    centre.ask("sites", "class", "set", "shop", "--up", "readings", "--down", "commands")
    check("discard-confirmed" in centre.ask(*STREAM, "--when-full=refuse-new").err, "refuse-new warns")
    check("goes up" in dctl(centre.address, *STREAM[:-1], "commands", "--when-full=discard-confirmed").err,
          "the centre confirms no commands")
    check(not centre.ask(*STREAM, "--max-bytes=16KiB", "--when-full=discard-confirmed").err, "no warning")
    site, sent = centre.site("a"), []
    wait_for_stream(site, "readings", PATIENCE)
    wait_for("the limit", lambda: "refuse" in site.ask("streams", "get", "readings").out, PATIENCE, 0.1)

    def produce():
        data = f"{len(sent)} {'x' * 3000}"
        stored = dctl(site.address, "events", "produce", "-s", "readings", "-t", "t", data).code == 0
        sent.extend([data] * stored)
        return stored

    def arrive():
        wait_for("all", lambda: [e["data"] for e in events(centre, "readings")] == sent, PATIENCE, 0.1)
    for _ in range(12):
        wait_for("room", produce, PATIENCE, 0.1)
    centre.catalyst.stop()
    check(not all(produce() for _ in range(7)), "without the centre the stream refuses")
    centre.catalyst.start(PATIENCE)
    wait_for("room", produce, PATIENCE, 0.1)
    site.ask("groups", "create", "readings/local")
    while produce():
        check(len(sent) < 40, "a local group keeps its events")
        arrive()
    arrive()
    site.ask("groups", "delete", "readings/local")
    wait_for("room without a further confirmation", produce, PATIENCE, 0.5)
    arrive()
    check(not centre.show("a")["lost"], "nothing is lost")


main(a_class_sets_the_rules_and_limits_of_its_streams, confirmed_events_make_room_and_no_others)
