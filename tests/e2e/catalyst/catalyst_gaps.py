#!/usr/bin/python3
"""Consumer.Consume tells of every event that a consumer does not get."""
import json
from concurrent.futures import ThreadPoolExecutor

import lib  # noqa: F401
from e2e import actors_pb, check, client, events_pb, main, processes, wait_for

STREAMS, EVENTS = [f"s{n}" for n in range(20)], (1, 2, 3)


def post(catalyst, stream, ids, **attributes):
    batch = [{"specversion": "1.0", "id": str(n), "source": stream, "type": "t", **attributes} for n in ids]
    status, _, body = processes.http(catalyst.url(f"/events/{stream}"), json.dumps(batch).encode(),
                                     {"content-type": "application/cloudevents-batch+json"}, 30)
    assert status == 200, body


def more_gaps_than_fit_into_a_message(running):
    catalyst = running.service("catalyst")
    with ThreadPoolExecutor(1) as pool, client(catalyst.address) as c:
        call = c.server_stream("core.message_broker.actors.v1.Consumer/Consume", actors_pb.ConsumeRequest(),
                               actors_pb.ConsumeResponse, 120)
        first, pings = pool.submit(next, call), iter(range(1 << 20))
        wait_for("the consumer", lambda: post(catalyst, "default", [next(pings)]) or first.done())
        for name in STREAMS:  # each delayed event that is purged is a gap
            c.unary("draft.events.v1.StreamService/Create",
                    events_pb.CreateStreamRequest(config=events_pb.StreamConfig(name=name)),
                    events_pb.CreateStreamResponse)
            post(catalyst, name, EVENTS, delayms=2000)
            c.unary("draft.events.v1.StreamService/Purge", events_pb.PurgeStreamRequest(name=name),
                    events_pb.PurgeStreamResponse)
        post(catalyst, "default", ["a", "b", "c", "d", "last"], delayms=2100)
        told, most = set(), 0
        for answer in call:
            if answer.message.id == "last":
                break
            most = max(most, len(answer.gaps))
            told |= {(gap.stream, n) for gap in answer.gaps
                     for n in range(gap.from_sequence, gap.to_sequence)}
            if answer.message.source in STREAMS:  # it was due before the purge
                told.add((answer.message.source, int(answer.message.id)))
    check(told == {(name, n) for name in STREAMS for n in EVENTS}, f"{len(told)} of 60 are told")
    check(most <= 16, "at most 16 with one event")


main(more_gaps_than_fit_into_a_message)
