#!/usr/bin/python3
"""A follower answers as the leader would: tests of a lone Catalyst through one, and what only a relay can
get wrong. The follower is a learner, so no election can disturb a call."""
import contextlib
import hmac
import json
import os
import queue
import socket
from unittest import mock

import lib  # noqa: F401
import e2e
from catalysts import EVENTS, PATIENCE, SMALL, Catalysts, ask, batch, join, leads
from certificates import Authority
from e2e import (ALL, Client, check, client, dctl_ok, events_pb, grpc, main, processes, refused, release_only,
                 status_of, wait_for)

with mock.patch.object(e2e, "main"):
    import catalyst_consumers
    import catalyst_engines
    import catalyst_gaps
    import catalyst_members
    import catalyst_pull
    import dctl_events
    import events

real_service = e2e.Running.service


class Pair:
    """Calls go to the follower. All else, such as a kill, happens to the leader."""

    def __init__(self, running, flags=()):
        flags = ["--raft.election_timeout=60s", *flags]  # a busy leader is not given up
        self.leader = real_service(running, "catalyst", [*SMALL, "--catalyst.replicated=true",
                                                         "--raft.host=127.0.0.1", "--raft.new_cluster=true",
                                                         *flags])
        self.follower = join(running, self.leader.address, "follower", flags, "--learner")
        self.address, self.url = self.follower.address, self.follower.url
        self.await_leader()

    def await_leader(self):
        wait_for("the leader", lambda: leads(self.leader), PATIENCE)
        ask(self.address, "streams", "list")

    def start(self, seconds=PATIENCE):
        self.leader.start(seconds)
        self.await_leader()
        return self

    def __getattr__(self, name):
        return getattr(self.leader, name)


e2e.Running.service = lambda running, program, flags=(), **options: (
    Pair(running, flags) if program == "catalyst" else real_service(running, program, flags, **options))


def http_gets_the_same_answers(running):
    pair = Pair(running)
    dctl_ok(pair.address, "streams", "create", "tiny", "--max-event", "200", "--dedupe", "0")
    binary = {"ce-specversion": "1.0", "ce-id": "1", "ce-source": "/s", "ce-type": "t", "content-type": "a/b"}
    for path, body, headers, status in (
            ("/events/tiny", b"x" * 300, binary, 413), ("/events/none", b"x", binary, 404),
            ("/events?stream=a", b"x", binary, 400), ("/events", b"x", {"content-type": "a/b"}, 400),
            ("/events", b"x", {"content-type": "application/cloudevents+avro"}, 415),
            ("/events/tiny?start=0", None, {}, 400), ("/events/none", None, {}, 404),
            ("/events/tiny", None, {"accept": "text/html"}, 406),
            (f"/{EVENTS}.StreamService/Get", b'{"name":"none"}', {"content-type": "application/json"}, 404)):
        direct, relayed = (processes.http(node.url(path), body, headers, 30) for node in (pair.leader, pair))
        check(direct[0] == status and direct[::2] == relayed[::2], f"{path}: {relayed[0]} {relayed[2][:70]}")
    for n in (1, 2):
        answer = processes.http(pair.url("/events/tiny"), b"x", {**binary, "ce-id": f"e{n}"}, 30)
        check(json.loads(answer[2])["lastSequence"] == n, "a post is stored")
    with socket.create_connection(("127.0.0.1", pair.follower.ports["http"]), PATIENCE) as s:
        s.sendall(b"GET /events/tiny?type=t HTTP/1.0\r\nHost: localhost\r\nLast-Event-ID: 1\r\n\r\n")
        lines = s.makefile("rb")
        head = b"".join(iter(lines.readline, b"\r\n")).lower()
        check(b"text/event-stream" in head and b"no-cache" in head, "server-sent events begin")
        check(b'"e2"' in next(line for line in lines if line.startswith(b"data:")), "behind Last-Event-ID")
        pair.leader.kill()
        with contextlib.suppress(ConnectionError):
            lines.read()
        check(True, "they end with the leader")


def slow_clients_deadlines_and_cancellation(running):
    pair = Pair(running)
    n, size = 400, 100000
    with client(pair.address) as c:
        answers = c.bidi(f"{EVENTS}.EventService/PublishStream", (batch("", [i], size) for i in range(n)),
                         events_pb.PublishResponse, 4 * PATIENCE)
        check([a.last_sequence for a in answers] == list(range(1, n + 1)), "40 MB go in, in order")
    with client(pair.address, options=[("grpc.http2.bdp_probe", 0)]) as c:  # its window does not grow
        requests = queue.SimpleQueue()
        requests.put(events_pb.SubscribeRequest(start=events_pb.Start(sequence=1), credit=n))
        stream = c.bidi(f"{EVENTS}.EventService/Subscribe", iter(requests.get, None),
                        events_pb.SubscribeResponse)
        got = [d.sequence for d in next(stream).deliveries]
        processes.pause(1)
        sent = pair.leader.metric("catalyst_events_delivered_total")
        check(sent < (32 if ALL else n),  # 35 with a window of 1 MiB
              f"a subscriber that does not read holds the leader back, after {sent:.0f} events")
        while len(got) <= sent:
            got += [d.sequence for d in next(stream).deliveries]
        check(got == list(range(1, len(got) + 1)), "and gets more when it does")
        stream.cancel()
        wait_for("the end of the reader", lambda: pair.leader.metric("catalyst_readers") == 0, PATIENCE)
        check(True, "a cancellation reaches the leader")
        requests.put(None)
        dctl_ok(pair.address, "groups", "create", "g")
        waiting = events_pb.PullRequest(group="g", wait_ms=30000)
        wait_for("an answer before the deadline", lambda: status_of(lambda: c.unary(
            f"{EVENTS}.GroupService/Pull", waiting, events_pb.PullResponse, 1))[0] == "OK", PATIENCE)
        check(True, "the leader knows the deadline")
    check(pair.follower.metric("catalyst_relayed_calls_total") > 0 and not leads(pair.follower),
          "the metrics")


def stalled_consumers_hold_up_no_producer(running):
    """Together they ask for far more than the memory for calls."""
    pair, n = Pair(running, ["--service.limits.call_bytes=16MiB"] * (not ALL)), 1000 if ALL else 100
    with client(pair.address) as c:
        for first in range(0, 200, 100):
            c.unary(f"{EVENTS}.EventService/Publish", batch("", range(first, first + 100), 10000),
                    events_pb.PublishResponse, PATIENCE)
    request = events_pb.SubscribeRequest(start=events_pb.Start(sequence=1), credit=1000)
    with client(pair.address, options=[("grpc.http2.bdp_probe", 0)]) as deaf, client(pair.address) as c:
        subscribe = deaf.channel.unary_stream(f"/{EVENTS}.EventService/Subscribe")
        streams = [subscribe(request.SerializeToString())]
        check(len(next(streams[0])) < 40000, "a relayed batch is small")  # later it may be cut off
        streams += [subscribe(request.SerializeToString()) for _ in range(n - 1)]
        for i in range(200, 220):
            c.unary(f"{EVENTS}.EventService/Publish", batch("", [i], 100), events_pb.PublishResponse, 60)
            processes.pause(0.05)
        check(True, f"every event is accepted beside {n} consumers that do not read")
        for stream in streams:
            stream.cancel()


def rights_are_those_of_the_caller(running):
    authority = Authority(running.directory("tls"))
    certificate, key = authority.issue("node", "IP:127.0.0.1")
    network = {"tls.ca": authority.ca, "tls.certificate": certificate, "tls.key": key, "operators": "boss",
               "peers": "node", "operator_loopback": "never"}
    cluster = Catalysts(running, [f"--service.network.{k}={v}" for k, v in network.items()], start=False)
    for node in cluster.nodes:
        node.spawn()

    def as_(name, node):
        files = (authority.ca, *reversed(authority.issue(name)))
        return Client(node.address, grpc.ssl_channel_credentials(*(open(f, "rb").read() for f in files)))

    def create(c, metadata=None):
        return c.unary(f"{EVENTS}.StreamService/Create",
                       events_pb.CreateStreamRequest(config=events_pb.StreamConfig(name="s")),
                       events_pb.CreateStreamResponse, 30, metadata)

    forged = [("draft-caller-bin", b"\3\7\0\0\0\0"),
              ("draft-relay", f"v1.1.{os.urandom(16).hex()}.{'0' * 64}")]
    for node in cluster.nodes:
        boss, guest = as_("boss", node.listening()), as_("guest", node)
        wait_for("the stream", lambda: status_of(lambda: create(boss))[0] == "OK", PATIENCE, 0.1)
        refused(lambda: create(guest), "UNAUTHENTICATED", "operator",
                f"{node.name} serves an operator, no guest")
        refused(lambda: create(guest, forged), "UNAUTHENTICATED", "secret",
                "nor one who claims to be relayed")
        boss.close()
        guest.close()


@release_only("it preloads a library")
def clocks_that_differ_refuse_no_caller(running):
    pair = Pair(running)

    def restart(node, offset):
        node.stop()
        node.env = {"LD_PRELOAD": "/usr/$LIB/faketime/libfaketimeMT.so.1", "FAKETIME": offset,
                    "FAKETIME_DONT_FAKE_MONOTONIC": "1", "FAKETIME_FORCE_MONOTONIC_FIX": "0"}
        node.start(PATIENCE)
        pair.await_leader()

    for name, node, offset in (("ahead", pair.leader, "+120"), ("behind", pair.leader, "-1d")):
        restart(node, offset)
        dctl_ok(pair.address, "streams", "create", name)
        dctl_ok(pair.address, "events", "produce", "--stream", name, "--type", "t", "x")
        check(True, f"a follower serves operators and services while the leader's clock is {name}")

    with open(f"{pair.leader.data}/cluster-secret", encoding="ascii") as f:
        secret = bytes.fromhex(f.read())
    method, operator = f"{EVENTS}.StreamService/Create", b"\2\0" + bytes(16)

    def proof(seconds, clock=None):
        nonce, named = os.urandom(16).hex(), f"{clock}\n" if clock else ""
        text = f"draft-proof-v1\n/{method}\n{named}{operator.hex()}\n{seconds}\n{nonce}"
        mac = hmac.digest(secret, text.encode(), "sha256").hex()
        return [("draft-caller-bin", operator), ("draft-relay", f"v1.{seconds}.{nonce}.{mac}"),
                *[("draft-relay-clock", clock)] * bool(clock)]

    with client(pair.leader.address) as c:
        def relay(headers):
            request = events_pb.CreateStreamRequest(config=events_pb.StreamConfig(name="s"))
            try:
                c.unary(method, request, events_pb.CreateStreamResponse, 30, headers)
            except grpc.RpcError as error:
                return error.code().name, dict(error.trailing_metadata())
            return "OK", {}
        code, trailers = relay(proof(1))
        check(code == "UNAVAILABLE" and "draft-not-run" in trailers, "an older follower is told to try again")
        clock, _, seconds, *_ = trailers["draft-relay-clock"].split(".")
        once = proof(seconds, clock)
        check([relay(once)[0] for _ in range(2)] == ["OK", "UNAUTHENTICATED"], "a proof counts once")
        check(relay(proof(int(seconds) + 3600, clock))[0] == "UNAVAILABLE", "within its window")
        check(relay(proof(seconds, "0" * 32))[0] == "UNAVAILABLE", "and in the process that it was made for")


main(http_gets_the_same_answers, slow_clients_deadlines_and_cancellation, rights_are_those_of_the_caller,
     stalled_consumers_hold_up_no_producer, clocks_that_differ_refuse_no_caller,
     catalyst_pull.each_answer_has_its_effect, catalyst_pull.mistakes_are_named,
     dctl_events.places_and_filters_select, catalyst_gaps.more_gaps_than_fit_into_a_message,
     *[catalyst_pull.tokens_end_with_a_restart_and_a_seek,
       catalyst_members.a_new_version_widens_its_group,
       catalyst_members.a_rule_that_takes_a_subscribers_events_is_reported,
       catalyst_pull.a_bad_event_does_not_take_others_with_it,
       catalyst_pull.a_pull_waits, catalyst_pull.the_example_is_killed_at_random,
       dctl_events.every_verb_speaks_every_format, dctl_events.what_is_printed_can_be_read_back,
       dctl_events.a_terminal_shows_the_rate, dctl_events.values_beyond_32_bits_are_refused,
       catalyst_engines.a_stream_in_jetstream, catalyst_consumers.a_thousand_consumers_of_whom_one_is_stuck,
       events.every_change_of_blueprint_is_stored_once_and_in_order,
       events.a_stream_that_was_deleted_is_made_again,
       events.no_change_is_lost_to_a_full_stream_or_an_odd_key, events.dctl_speaks_with_the_real_broker,
       events.what_echo_is_told_arrives_at_audit_whoever_is_killed,
       events.an_answer_in_json_may_have_more_fields_than_a_request] * ALL)
