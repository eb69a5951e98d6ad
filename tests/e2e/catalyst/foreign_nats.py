#!/usr/bin/python3
"""The tests of streams in JetStream on NATS 2.15, and what only newer servers have."""
import signal
from concurrent.futures import ThreadPoolExecutor

import lib  # noqa: F401
import catalyst_engine_access as access
import catalyst_engine_faults as faults
import catalyst_engines as basics
import nats_server
from brokers import installed
from catalysts import PATIENCE, batch
from e2e import ALL, check, client, events_pb, main, status_of, wait_for
from failover import AWAY, nothing_is_lost
from nats_server import Nats

Nats.program = f"{installed('nats', 'go')}/nats-server"


def the_operators_settings_stay(running):
    nats = running.add(Nats()).start()
    theirs = {"compression": "s2", "allow_msg_ttl": True}
    nats.api("STREAM.CREATE.draft-far", name="draft-far", subjects=["draft.events.draft-far"],
             description='"ours" <é>', metadata={"description": "}"}, **theirs)
    faults.started(running, "nats", nats.url, "--dedupe", "1m").store([0])
    config = nats.api("STREAM.INFO.draft-far")["config"]
    check(config["description"].startswith('"ours" <é> draft-owner='), "the stream is claimed")
    check(config["duplicate_window"] == 60e9, "and has Catalyst's window")
    check(theirs.items() <= config.items() and config["metadata"]["description"] == "}", "the rest stays")


def burst(far, n):
    """The texts of the refusals of so many events, all sent at once."""
    requests = [batch("far", range(i, i + 1000)).SerializeToString() for i in range(1, n, 1000)]
    with client(far.catalyst.address) as c, ThreadPoolExecutor(len(requests)) as pool:
        def publish(request):
            code, answer = status_of(
                lambda: c.unary(f"{faults.EVENTS}/Publish", request, events_pb.PublishResponse, PATIENCE))
            return {refusal.text for refusal in answer.refusals} if code == "OK" else {answer}
        return set().union(*pool.map(publish, requests))


def a_burst_fits_the_servers_buffer(running):
    nats = running.add(Nats()).start("jetstream {max_buffered_msgs: 8500}")
    far = faults.started(running, "nats", nats.url, "--dedupe", "1h")
    far.store([0])
    texts = burst(far, 24000)
    waited = any("timeout" in text.lower() for text in texts)  # then more than 8,192 may be with the server
    check(waited or not texts, f"the server had room for all: {texts}")


def a_burst_for_a_silent_server_is_refused(running):
    nats = running.add(Nats()).start()
    far = faults.started(running, "nats", nats.url, "--dedupe", "1h")
    far.store([0])
    nats.server.freeze()
    texts = burst(far, 12000)
    nats.server.process.send_signal(signal.SIGCONT)
    check(texts and all("backend 'nats'" in text for text in texts), f"each call gets an answer: {texts}")
    wait_for("all acknowledgements", lambda: not burst(far, 12000), PATIENCE)
    check(sorted(far.numbers()) == list(range(12001)), "sent again, each stands once")


def what_a_small_buffer_refuses_can_be_sent_again(running):
    nats = running.add(Nats()).start("jetstream {max_buffered_msgs: 50}")
    far = faults.started(running, "nats", nats.url, "--dedupe", "1h")
    left = list(range(500))

    def send():
        refusals = far.publish(left, size=lambda n: 1).refusals
        if refusals and not refusals[0].code:  # the whole call has failed
            return False
        check(all(r.code in AWAY for r in refusals), f"{len(refusals)} are refused, for now")
        left[:] = [left[r.index] for r in refusals]
        return not left
    wait_for("the last acknowledgement", send, PATIENCE)
    check(sorted(far.numbers()) == list(range(500)), "each stands once")


def leaders_are_killed(running, window="1h"):
    nodes = nats_server.cluster(running)
    far = faults.started(running, "nats", ",".join(node.url for node in nodes), "--dedupe", window)

    def replicas():
        return nodes[0].api("STREAM.INFO.draft-far").get("cluster", {})

    def kill_leader():
        name = wait_for("a leader", lambda: replicas().get("leader"), PATIENCE, 0.2)
        next(node for node in nodes if node.server_name == name).kill()

    def heal():
        for node in nodes:
            if not node.server.alive():
                node.start(node.config, "varz")
        wait_for("the cluster", lambda: all(node.answers("healthz") for node in nodes), PATIENCE, 0.2)
        wait_for("three replicas", lambda: sum(r["current"] for r in replicas().get("replicas", [])) == 2,
                 PATIENCE, 0.2)
    kept = nothing_is_lost(far.catalyst, kill_leader, heal)
    check(window == "0" or len(kept) == len(set(kept)), "with a window each stands once")


def leaders_are_killed_without_a_dedupe_window(running):
    leaders_are_killed(running, "0")


main(the_operators_settings_stay, a_burst_fits_the_servers_buffer,
     what_a_small_buffer_refuses_can_be_sent_again,
     basics.a_stream_in_jetstream, faults.a_backlog_is_read_once, faults.the_facts_are_the_servers,
     faults.readers_go_on_behind_what_the_server_dropped, faults.deleted_and_delayed_events_are_passed_over,
     faults.what_nats_stored_after_the_timeout_stands_once,
     faults.an_event_too_large_for_nats_is_refused_alone,
     access.nats_takes_tls_and_a_login, access.streams_on_a_cluster_have_three_replicas,
     *[leaders_are_killed, leaders_are_killed_without_a_dedupe_window, a_burst_for_a_silent_server_is_refused,
       access.a_stream_has_one_catalyst, faults.a_limit_on_bytes_holds,
       faults.nats_is_used_again_after_it_refused_the_login, faults.a_silent_server_does_not_hold_up_the_end,
       basics.a_stream_whose_server_is_not_there_yet] * ALL)
