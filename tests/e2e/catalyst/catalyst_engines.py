#!/usr/bin/python3
"""A stream that lives in a real nats-server: same calls, same answers, over restarts of either."""
import json

import lib  # noqa: F401
from e2e import check, dctl, dctl_ok, main, processes
from nats_server import Nats
from sites import Centre
from streams import consumed, post_batch, wait_for_stream


def produce(catalyst, first, n):
    post_batch(catalyst, "far.made", {i: {"n": i} for i in range(first, first + n)})


def numbers(catalyst, *options):
    return [event["data"]["n"] for event in consumed(catalyst, "far", "--until-end", *options)]


def a_stream_in_jetstream(running):
    nats = running.add(Nats()).start()
    catalyst = running.service("catalyst", [f"--catalyst.engines.nats.url={nats.url}"])
    made = dctl(catalyst.address, "streams", "create", "far", "--backend", "nats", "--take",
                "type=far.>")
    check(made.code == 0, "a stream with backend nats is made" + made.err)
    produce(catalyst, 0, 100)
    check(numbers(catalyst) == list(range(100)), "100 events come back in order")
    check(numbers(catalyst, "--sql", "id IN ('7', '9')") == [7, 9], "filters work on them")
    produce(catalyst, 95, 10)
    check(numbers(catalyst) == list(range(105)), "what was stored before is not stored again")
    group = dctl(catalyst.address, "events", "consume", "far", "--group", "g", "--from", "earliest",
                 "--count", "105", "-o", "json")
    check(len(group.out.splitlines()) == 105, "a group is given each of them")
    catalyst.stop()
    nats.server.stop()
    nats.start()
    catalyst.start()
    wait_for_stream(catalyst, "far")
    check(numbers(catalyst) == list(range(105)), "they are there after both were restarted")
    check(dctl(catalyst.address, "groups", "get", "far/g", "-o", "json").json()["lag"] == 0,
          "and the group has done all of them")
    produce(catalyst, 105, 1)
    check(numbers(catalyst) == list(range(106)), "and the stream goes on")
    dctl_ok(catalyst.address, "streams", "create", "moved", "--backend", "nats")
    events = dctl_ok(catalyst.address, "events", "consume", "far", "-o", "json", "--until-end").out
    dctl_ok(catalyst.address, "events", "produce", "--stream", "moved", "--batch", "100", "--quiet",
            stdin=events)
    check(consumed(catalyst, "moved") == consumed(catalyst, "far"), "the guide's copy has the same events")


def a_stream_whose_server_is_not_there_yet(running):
    nats = running.add(Nats()).start()
    catalyst = running.service("catalyst", [f"--catalyst.engines.nats.url={nats.url}"])
    dctl(catalyst.address, "streams", "create", "far", "--backend", "nats", "--take", "type=far.>")
    produce(catalyst, 0, 5)
    group = ("events", "consume", "far", "--group", "g", "--from", "earliest", "-o", "json",
             "--timeout", "20s", "--count")
    check(dctl(catalyst.address, *group, "5").out.count("\n") == 5, "a group takes five events")
    catalyst.stop()
    nats.server.stop()
    catalyst.start()
    event = {"specversion": "1.0", "id": "5", "source": "/e2e", "type": "far.made", "data": {"n": 5}}
    status, _, body = processes.http(
        catalyst.url("/events"), data=json.dumps(event).encode(), method="POST",
        headers={"content-type": "application/cloudevents+json"})
    check(status == 503, f"what it takes is refused: {status} {body.decode()[:200]}")
    other = dctl(catalyst.address, "events", "produce", "--type", "near.made", "{}")
    check(other.code == 0, "what others take is stored")
    done = dctl(catalyst.address, "events", "consume", "far", "--from", "earliest", "--until-end",
                "--timeout", "5s")
    check(done.code == 4 and "away" in done.err, f"reading it says so: {done.err.strip()}")
    nats.start()
    wait_for_stream(catalyst, "far")
    check(numbers(catalyst) == list(range(5)), "when its server is there it opens by itself")
    produce(catalyst, 5, 1)
    check(numbers(catalyst) == list(range(6)), "and goes on; nothing of it went elsewhere")
    found = dctl(catalyst.address, *group, "1")
    check(found.code == 0 and json.loads(found.out)["event"]["id"] == "5",
          f"its group goes on behind what it had {found.err}{found.out}")


def sites_are_known_to_need_the_journal(running):
    centre = Centre(running, [f"--catalyst.engines.nats.url={running.add(Nats()).start().url}"])
    check(centre.ask("streams", "create", "far", "--backend", "nats").err == "", "a stream of no class")
    said = centre.ask("sites", "class", "set", "shop", "--up", "near", "--down", "far").err
    check("cannot copy 'far'" in said and "near" not in said, f"a class with it gets a warning: {said}")
    centre.ask("streams", "delete", "far")
    said = centre.ask("streams", "create", "far", "--backend", "nats").err
    check("class 'shop' cannot copy 'far'" in said, "so does a stream that a class has")


def what_is_not_configured_is_refused_by_its_key(running):
    catalyst = running.service("catalyst")
    for engine in ("nats", "kafka"):
        done = dctl(catalyst.address, "streams", "create", "far", "--backend", engine)
        check(done.code == 1 and f"catalyst.engines.{engine}.url" in done.err,
              f"backend {engine}: {done.err.strip()}")
    done = dctl(catalyst.address, "streams", "create", "far", "--backend", "pulsar")
    check(done.code != 0 and "journal, nats or kafka" in done.err, done.err.strip())


if __name__ == "__main__":
    main(a_stream_in_jetstream, a_stream_whose_server_is_not_there_yet, sites_are_known_to_need_the_journal,
         what_is_not_configured_is_refused_by_its_key)
