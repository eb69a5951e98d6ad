#!/usr/bin/python3
"""A group through the unary calls Pull and Answer, by JSON."""
import json
import os
import random
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import lib  # noqa: F401
from e2e import Failed, check, dctl_ok, main, processes, wait_for
from streams import ids, post_batch


class Group:
    def __init__(self, running, *options):
        self.catalyst = running.service("catalyst")
        self.dctl("groups", "create", "g", "--from", "earliest", *options)

    def dctl(self, *words):
        return dctl_ok(self.catalyst.address, *words).out

    def publish(self, numbers):
        post_batch(self.catalyst, "t", {n: f"<{n}>" for n in numbers})

    def call(self, method, **request):
        status, _, body = processes.http(self.catalyst.url(f"/draft.events.v1.GroupService/{method}"),
                                         json.dumps({"group": "g", **request}).encode(),
                                         {"content-type": "application/json"}, seconds=60)
        return status, json.loads(body)

    def pull(self, **request):
        return self.call("Pull", **request)[1].get("deliveries", [])

    def answer(self, deliveries, **fields):
        """The stale tokens."""
        status, body = self.call("Answer", answers=[{"token": d["token"], **fields} for d in deliveries])
        assert status == 200, body
        return body.get("stale", [])

    def state(self):
        return json.loads(self.dctl("groups", "get", "g", "-o", "json"))


def numbers(deliveries):
    return [int(d["event"]["id"]) for d in deliveries]


def each_answer_has_its_effect(running):
    g = Group(running, "--backoff", "1ms")
    check(g.pull() == [], "an empty group answers without waiting")
    g.publish(range(1, 7))
    first, rest = g.pull(), g.pull(max=3)
    check(numbers(first + rest) == [1, 2, 3, 4], "stored events come without a wait; one by default")
    check(g.state()["in_flight"] == 4, "they stay in flight after the call")
    check(g.answer(first) == [] and g.answer(first) == [first[0]["token"]], "a token counts once")
    check(g.answer(rest[:1], kind="IN_PROGRESS") == g.answer(rest[:1]) == [], "it outlasts IN_PROGRESS")
    g.answer(rest[1:2], kind="TERM", reason="no")
    g.answer(g.pull(max=10))
    g.answer(rest[2:], kind="NACK")
    again = g.pull(max=10, waitMs=30000)
    check(numbers(again) == [4] and again[0]["attempt"] == 2, "NACK gives the event back")
    check(g.answer(rest[2:]) == [rest[2]["token"]], "the token of an earlier delivery is stale")
    wait_for("the dead letter", lambda: int(g.state()["dead_lettered"]) == 1)
    check(ids(g.catalyst, "default.g.dead") == [3], "TERM makes a dead letter")
    g.answer(again)
    g.catalyst.kill()
    g.catalyst.start()
    check(g.pull(max=10) == [], "what Answer has confirmed survives a crash")


def tokens_end_with_a_restart_and_a_seek(running):
    g = Group(running)
    g.publish([1])
    old = g.pull()
    g.dctl("groups", "seek", "g", "earliest")
    new = g.pull()
    check(new[0]["attempt"] == old[0]["attempt"] and g.answer(old) != [], "a seek ends a token")
    g.catalyst.stop()
    g.catalyst.start()
    check(g.answer(new) != [] and numbers(g.pull()) == [1], "after a restart the event comes again")


def a_bad_event_does_not_take_others_with_it(running):
    g = Group(running, "--ack-wait", "100ms", "--backoff", "1ms", "--deliveries", "3")
    g.publish(range(1, 6))
    check(numbers(g.pull(max=5)) == [1, 2, 3, 4, 5], "the consumer crashes on the first of five")
    wait_for("the ack wait", lambda: g.state()["in_flight"] == 0)
    g.dctl("groups", "update", "g", "--ack-wait", "1m")
    batches = [numbers(g.pull(max=5, waitMs=30000)) for _ in range(5)]
    check(sorted(batches) == [[1], [2], [3], [4], [5]], "they come again one at a time")


def a_pull_waits(running):
    g = Group(running)
    with ThreadPoolExecutor() as pool:
        def waiting():
            pull = pool.submit(g.call, "Pull", waitMs=30000)
            wait_for("the member", lambda: g.state().get("members"))
            return pull

        gone = subprocess.Popen(["curl", "-s", "--noproxy", "*", "--json", '{"group":"g","waitMs":30000}',
                                 g.catalyst.url("/draft.events.v1.GroupService/Pull")])
        wait_for("the member", lambda: g.state().get("members"))
        gone.kill()
        gone.wait()
        wait_for("a client that has gone to leave", lambda: not g.state().get("members"), 20)
        pull = waiting()
        g.publish([1])
        check([d["attempt"] for d in pull.result()[1]["deliveries"]] == [1], "a new event ends the wait")
        pull = waiting()
        g.dctl("groups", "delete", "g")
        check(pull.result()[0] == 404, "so does the end of the group")
        check(g.call("Pull", create={})[0] == 200, "Pull can create the group")
        pull = waiting()
        g.catalyst.stop()
        check(pull.result()[0] == 200, "a stop answers it at once")


def mistakes_are_named(running):
    g = Group(running)
    g.publish([1, 2])
    g.dctl("streams", "purge", "default")
    check(g.call("Pull")[1]["gap"] == {"fromSequence": "1", "toSequence": "3"}, "removed events are a gap")
    g.publish([3])
    good = {"token": g.pull()[0]["token"]}
    for method, request, words in (
            ("Pull", {"max": 1001}, "'max'"), ("Pull", {"waitMs": 30001}, "'wait_ms'"),
            ("Pull", {"group": "none"}, "no group 'none'"), ("Answer", {"group": "none"}, "no group 'none'"),
            ("Answer", {"answers": [good, {"token": "null"}]}, "answers[1].token"),
            ("Answer", {"answers": [{"sequence": 3}]}, "answers[0].token"),
            ("Answer", {"answers": [{**good, "through": True}]}, "'through'")):
        status, body = g.call(method, **request)
        check(status in (400, 404) and words in body["message"], body["message"])
    check(g.answer([good]) == [], "a refused request has answered nothing")


def the_example_is_killed_at_random(running):
    g = Group(running, "--ack-wait", "5s", "--backoff", "1ms", "--deliveries", "1000")
    g.publish(range(1, 16))
    handled = Path(running.directory("consumer"), "handled")
    handled.touch()
    rng = random.Random(1)

    def seen():
        return [int(line) for line in handled.read_text().split()]

    while int(g.state()["lag"]) != 0:
        if len(seen()) > 150:
            raise Failed("the events are handled again and again, and not acknowledged")
        goal = len(seen()) + rng.randint(1, 4)
        loop = subprocess.Popen([f"{processes.SOURCE}/examples/curl/consume.sh", g.catalyst.url(""),
                                 "default", "g", "sh", "-c", 'jq -r .id >>"$0"', handled],
                                start_new_session=True)
        try:
            wait_for("progress", lambda: len(seen()) >= goal or int(g.state()["lag"]) == 0, 60)
            processes.pause(rng.random() / 20)
        finally:
            os.killpg(loop.pid, signal.SIGKILL)
            loop.wait()
        floor = int(g.state()["ack_floor"])
        check(set(range(1, floor)) <= set(seen()), f"the events before {floor} were handled")
    check(set(seen()) == set(range(1, 16)), "every event was handled")


main(each_answer_has_its_effect, tokens_end_with_a_restart_and_a_seek,
     a_bad_event_does_not_take_others_with_it, a_pull_waits, mistakes_are_named,
     the_example_is_killed_at_random)
