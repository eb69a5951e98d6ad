#!/usr/bin/python3
"""Who changed what in Blueprint, and a stream's events at a rate that a person can read."""
import datetime
import json
import time

import lib  # noqa: F401
from catalysts import EVENTS, PATIENCE, SMALL, ask, batch, join, leads
from e2e import VALUE, check, client, dctl, dctl_ok, events_pb, main, processes, refused, wait_for
from kafka_broker import Broker
from nats_server import Nats
from registered import stop_in_order


def history(node, method, **request):
    status, _, body = processes.http(node.url(f"/draft.registry.v1.HistoryService/{method}"),
                                     json.dumps(request).encode(), {"content-type": "application/json"}, 30)
    return status, json.loads(body)


def who_changed_what(running):
    cluster = running.cluster(1)
    node = cluster.nodes[0]

    def rows(*words):
        return dctl_ok(node.address, *words, "-o", "json").json()

    first = rows("kv", "set", "shop/limit", "500")
    between = datetime.datetime.now(datetime.timezone.utc)
    rows("kv", "set", "shop/limit", "50")
    rows("kv", "del", "shop/limit")
    echo = running.echo(cluster)
    wait_for("echo's health", lambda: "healthy" in [c["what"] for c in rows("changes", "--processes")])
    stop_in_order(echo, node.address)
    found = rows("changes")
    check([c["what"] for c in found[-4:]] == ["joined", "deleted", "set", "set"]
          and found[0]["what"] == "left", "changes of records and processes come newest first")
    check(found[-1]["actor"] == first["actor"] != "", "with their actor")
    wait_for("the record leader", lambda: any(c.get("key") == "leader" for c in rows("changes", "--all")))
    check(rows("changes") == found, "the platform's own records need --all")
    check(rows("changes", "--service", found[0]["name"]) == found[:-3], "--service selects its processes")
    check(rows("changes", "--prefix", "shop/", "--since", between.isoformat()) == found[-3:-1], "--since")
    check(rows("changes", "--until", between.isoformat()) == found[-1:], "--until")
    answer = history(node, "Changes", untilNs=str(int(between.timestamp() * 1e6) * 1000), limit=1)[1]
    check(dctl_ok(node.address, "kv", "get", "shop/limit", "--at", answer["revision"]).out == "500\n",
          "the revision of a time shows the record as it was")
    check([v.get("value") for v in rows("kv", "history", "shop/limit")] == [None, "50", "500"],
          "a deleted record has its versions")
    check(dctl(node.address, "kv", "history", "never").code == 3, "an unknown one has none")

    with client(node.address) as blueprint:
        for n in range(5):
            blueprint.set("large", bytes([n]) * 1000000, kind="t/Large")
    page = history(node, "Versions", kind="t/Large", key="large")[1]
    rest = history(node, "Versions", kind="t/Large", key="large", pageToken=page.get("nextPageToken"))[1]
    check([len(p.get("versions", [])) for p in (page, rest)] == [3, 2], "large versions take pages")
    counts = {row["type"]: row["records"] for row in rows("kv", "kinds")}
    check(counts["Large"] == 1 and counts[VALUE.split("/")[1]] == len(rows("kv", "list")), f"kinds: {counts}")
    other = "'large' is also the key of a separate record with --type Large"
    for words in (("get", "large"), ("del", "large"), ("set", "large", "small"), ("get", "large")):
        check(other in dctl(node.address, "kv", *words).err, f"kv {words[0]} names the other type")
    check(dctl_ok(node.address, "kv", "set", "only", "1").err == "", "and is silent without one")
    for request, word in (({"limit": 1001}, "1000"), ({"pageToken": "7.x"}, "page_token"),
                          ({"pid": "p", "keyPrefix": "k"}, "combined"), ({"untilNs": "1"}, "kept")):
        status, answer = history(node, "Changes", **request)
        check(status == 400 and word in answer["message"], f"{request}: {answer['message']}")


class Tail:
    def __init__(self, catalyst, **request):
        self.call = catalyst.server_stream(f"{EVENTS}.EventService/Tail", events_pb.TailRequest(**request),
                                           events_pb.TailResponse, PATIENCE)
        self.ids, self.left_out, self.gaps, self.last = [], 0, [], None

    def until(self, sequence):
        while self.last is None or self.last.next_sequence < sequence:
            self.last = next(self.call)
            self.ids += [int(d.event.id) for d in self.last.deliveries]
            self.left_out += self.last.left_out
            if self.last.HasField("gap"):
                self.gaps.append((self.last.gap.from_sequence, self.last.gap.to_sequence))
        return self


def publish(catalyst, stream, numbers, size=0):
    catalyst.unary(f"{EVENTS}.EventService/Publish", batch(stream, numbers, size), events_pb.PublishResponse,
                   PATIENCE)


def tail_of(catalyst, stream):
    began = time.monotonic()
    odd = events_pb.Filter(sql="INT(id) % 2 = 1")
    tail = Tail(catalyst, stream=stream, per_second=5, filters=[odd]).until(1)
    publish(catalyst, stream, range(1, 401))
    tail.until(401).call.cancel()
    check(tail.ids[:5] == [1, 3, 5, 7, 9] and len(tail.ids) <= 5 * (time.monotonic() - began + 1),
          f"{stream}: five a second are sent")
    check(len(tail.ids) + tail.left_out == 200, "and the other matches are counted")
    publish(catalyst, stream, range(401, 404))
    start = events_pb.Start(sequence=tail.last.next_sequence, epoch=tail.last.epoch)
    again = Tail(catalyst, stream=stream, start=start).until(404)
    again.call.cancel()
    check((again.ids, again.left_out, again.gaps) == ([401, 402, 403], 0, []), "another call goes on there")


def a_tail_of_each_kind_of_stream(running):
    nats, kafka = running.add(Nats()).start(), running.add(Broker())
    node = running.service("catalyst", [*SMALL, f"--catalyst.engines.nats.url={nats.url}",
                                        f"--catalyst.engines.kafka.url={kafka.url}"])
    with client(node.address) as catalyst:
        for stream, backend in (("near", "journal"), ("jet", "nats"), ("far", "kafka")):
            dctl_ok(node.address, "streams", "create", stream, "--backend", backend, "--timeout", "60s")
            tail_of(catalyst, stream)
        done = dctl_ok(node.address, "events", "tail", "near", "--lines", "100", "--per-second", "2",
                       "--count", "2", "-o", "json")
        check([json.loads(line)["sequence"] for line in done.out.splitlines()] == [304, 305], "dctl has it")
        dctl_ok(node.address, "streams", "purge", "near", "--keep", "2")
        tail = Tail(catalyst, stream="near", start=events_pb.Start(sequence=1)).until(404)
        check((tail.gaps, tail.ids) == ([(1, 402)], [402, 403]), "events that are gone are a gap")
        for n in range(404, 434, 3):  # 27 MB, which nobody reads meanwhile
            publish(catalyst, "near", range(n, n + 3), 900000)
        tail.until(434)
        check(len(tail.ids) + tail.left_out == 32, f"a slow client loses no count: {tail.left_out} left out")
        dctl_ok(node.address, "streams", "delete", "near")
        refused(lambda: tail.until(999), "NOT_FOUND", "near", "the end of the stream ends the call")
        refused(lambda: Tail(catalyst, per_second=1001).until(1), "INVALID_ARGUMENT", "per_second", "a limit")


def a_tail_at_a_follower(running):
    flags = ["--raft.election_timeout=60s"]  # a busy leader is not given up
    leader = running.service("catalyst", [*SMALL, "--catalyst.replicated=true",
                                          "--raft.host=127.0.0.1", "--raft.new_cluster=true", *flags])
    follower = join(running, leader.address, "follower", flags, "--learner")
    wait_for("the leader", lambda: leads(leader), PATIENCE)
    ask(follower.address, "streams", "create", "near")
    with client(follower.address) as catalyst:
        tail_of(catalyst, "near")


main(who_changed_what, a_tail_of_each_kind_of_stream, a_tail_at_a_follower)
