#!/usr/bin/python3
"""Consumers and producers that fail or ask for the wrong thing: no event is lost or buried, and
somebody is told."""
import json
import queue
import subprocess
from concurrent.futures import ThreadPoolExecutor

import lib  # noqa: F401
from e2e import check, client, dctl, dctl_ok, events_pb, main, processes, wait_for
from streams import consumed, post_batch

GROUPS = "draft.events.v1.GroupService"
PAUSES = [100, 500, 2000, 10000, 30000, 60000]


def group(catalyst, name):
    with client(catalyst.address) as c:
        return c.unary(f"{GROUPS}/Get", events_pb.GetGroupRequest(stream="default", name=name),
                       events_pb.GetGroupResponse).group


def output_that_fails(running):
    catalyst = running.service("catalyst")
    post_batch(catalyst, "t", {n: "x" * 100 for n in range(50)})
    file = f"{running.directory('output')}/events"

    def into(script, *words):
        done = subprocess.run(["bash", "-c", script, file, f"{processes.BIN}/dctl", *words,
                               "--endpoint", catalyst.address],
                              stderr=subprocess.PIPE, text=True, timeout=60, check=False)
        check(done.returncode == 1 and "could not be written: " in done.stderr,
              f"{' '.join(words)}: {done.returncode} {done.stderr.strip()}")

    member = ["events", "consume", "--from", "earliest", "-o", "json", "--group"]
    for name, script in ("full", '"$@" >/dev/full'), ("closed", '"$@" >&-'):
        into(script, *member, name)
        check(group(catalyst, name).lag == 50, f"nothing is acknowledged to a {name} output")
        into(script, "streams", "list")
        into(script, "events", "tail")
    into('trap "" XFSZ; ulimit -f 2; "$@" >"$0"', *member, "part")
    with open(file, encoding="utf-8") as f:
        whole = f.read().count("\n")
    check(0 < whole == 50 - group(catalyst, "part").lag, f"the {whole} whole lines are acknowledged")


def new_groups_pause(running):
    catalyst = running.service("catalyst")

    def retries(name):
        config = group(catalyst, name).config
        return config.deliveries_max, list(config.backoff_ms)

    post_batch(catalyst, "t", {1: "x"})
    dctl_ok(catalyst.address, "groups", "create", "made")
    dctl_ok(catalyst.address, "events", "consume", "--group", "joined", "--from", "earliest", "-n",
            "1", "--answer", "term", "--reason", "no such customer")
    check(retries("made") == retries("joined") == (10, PAUSES), "groups of dctl have growing pauses")
    wait_for("a warning", lambda: any("dead letter" in line and "no such customer" in line and
                                      "warn" in line.lower() for line in catalyst.output().splitlines()))
    dctl_ok(catalyst.address, "groups", "create", "eager", "--backoff", "")
    check(retries("eager") == (10, []), "an empty --backoff means at once")
    dctl_ok(catalyst.address, "groups", "create", "written", "-f", "-", stdin='{"deliveriesMax": 3}')
    check(retries("written") == (3, PAUSES), "a file that names only the deliveries gets pauses")
    with client(catalyst.address) as c:
        c.unary(f"{GROUPS}/Create", events_pb.CreateGroupRequest(config={"name": "api"}),
                events_pb.CreateGroupResponse)
    dctl_ok(catalyst.address, "groups", "create", "api")
    printed = dctl_ok(catalyst.address, "groups", "get", "api", "-o", "json").out
    dctl_ok(catalyst.address, "groups", "create", "twin", "-f", "-", stdin=printed)
    check(retries("api") == retries("twin") == (5, []),
          "a group of the API has no pauses, and keeps that when it is made again or copied")


def events_of_a_lost_member_come_singly(running):
    catalyst = running.service("catalyst")
    post_batch(catalyst, "t", {n: "x" for n in range(10)})

    def first_batch(crash):
        requests = queue.Queue()
        requests.put(events_pb.JoinRequest(group="g", create={"start": {"earliest": True}}))
        with client(catalyst.address) as c:
            call = c.bidi(f"{GROUPS}/Join", iter(requests.get, None), events_pb.JoinResponse, 30)
            batch = next(answer.deliveries for answer in call if answer.deliveries)
            if crash:
                call.cancel()
            requests.put(None)
            wait_for("the member to go", lambda: not group(catalyst, "g").members)
        return len(batch)

    sizes = [first_batch(crash) for crash in (False, True, True)]
    check(sizes == [10, 10, 1], f"a batch after a member left, one event after one was lost: {sizes}")


def lag_of_many_groups(running):
    catalyst = running.service("catalyst")
    with client(catalyst.address) as c:
        def create(name, **start):
            c.unary(f"{GROUPS}/Create", events_pb.CreateGroupRequest(
                config={"name": name, "start": start}), events_pb.CreateGroupResponse, 60)

        post_batch(catalyst, "t", {n: "x" for n in range(7)})
        with ThreadPoolExecutor(64) as pool:
            list(pool.map(create, (f"g{n}" for n in range(999))))
        create("far", earliest=True)
        create("near", sequence=6)
        rest = '{stream="",group="other"}'
        wait_for("the sum", lambda: catalyst.metric(f"catalyst_group_lag{rest}") == 9)
        check(catalyst.metric(f"catalyst_group_lag_max{rest}") == 7, "the rest has a sum and a maximum")
        c.unary(f"{GROUPS}/Delete", events_pb.DeleteGroupRequest(stream="default", name="g0"),
                events_pb.DeleteGroupResponse)
        create("late", sequence=7)
        wait_for("a new group to take the place of a deleted one",
                 lambda: catalyst.metric('catalyst_group_lag{stream="default",group="late"}') == 1)
        check(b'group="g0"' not in processes.http(catalyst.url("/metrics"))[1], "whose series have ended")


def unknown_parameters(running):
    catalyst = running.service("catalyst")
    event = {"ce-specversion": "1.0", "ce-id": "1", "ce-source": "/s", "ce-type": "t"}
    for path, body, word in (("/events?stream=orders", b"x", "'stream'"),
                             ("/events/default?delayms=5", b"x", "'delayms'"),
                             ("/events/default?group=g", None, "'group'"),
                             ("/events/default?type=a&type=b", None, "twice")):
        status, _, text = processes.http(catalyst.url(path), body, event)
        check(status == 400 and word in text.decode(), f"{path}: {status} {text.decode()}")
    check(consumed(catalyst, "default") == [], "nothing was stored")
    check(processes.http(catalyst.url("/events?_=17"), b"x", event)[0] == 200, "'_' is ignored")


def data_as_people_paste_it(running):
    catalyst = running.service("catalyst")
    produce = ["events", "produce", "-t", "t"]
    for text, cause in (('// an order\n{"a":1}', "a comment"), ('/* one */ [1, 2]', "a comment"),
                        ('# one\n# two\n[\n{"a":1}]', "a comment"),
                        ('```json\n{"a":1}\n```\n', "a Markdown fence"),
                        ('```\n{"a":1}\n```\n', "a Markdown fence")):
        done = dctl(catalyst.address, *produce, "-d", "-", stdin=text)
        check(done.code == 2 and cause in done.err, f"{text!r}: {done.err.strip()}")
        done = dctl(catalyst.address, "events", "produce", "-d", "-", stdin=text)
        check(done.code == 2 and cause in done.err, f"as a whole event: {done.err.strip()}")
    done = dctl(catalyst.address, *produce, stdin='```json\n{"a":1}\n```\n')
    check(done.code == 2 and consumed(catalyst, "default") == [], "no line of a fence is published")
    done = dctl_ok(catalyst.address, *produce, stdin='{"a":1}\n \t\n# a title\n[info] up\n')
    check("line 3 looks like a comment" in done.err, "a comment among lines gets a warning")
    dctl_ok(catalyst.address, "events", "produce",
            stdin='{"type":"t","data":2}\n  \r\n{"type":"t","data":3}\n')
    dctl_ok(catalyst.address, *produce, "--content-type", "text/plain", "// x\n{}")
    data = [event["data"] for event in consumed(catalyst, "default")]
    check(data == [{"a": 1}, "# a title", "[info] up", 2, 3, "// x\n{}"], f"blank lines are skipped: {data}")


def problems(service):
    status, _, body = processes.http(service.url("/readyz"))
    return status, json.loads(body).get("problems", {})


def a_subscription_that_is_refused(running):
    catalyst = running.service("catalyst")
    dctl_ok(catalyst.address, "groups", "create", "audit", "--push", catalyst.url("/nowhere"))
    audit = running.service("audit", [f"--brokers.catalyst.url=http://{catalyst.address}"])
    wait_for("the check", lambda: "pushed to a URL" in problems(audit)[1].get("subscriptions", ""))
    check(audit.metric('chassis_check_state{check="subscriptions"}') == 1, "a metric shows it")
    dctl_ok(catalyst.address, "groups", "delete", "audit")
    wait_for("the check to pass", lambda: problems(audit) == (200, {}))
    check(list(group(catalyst, "audit").config.backoff_ms) == PAUSES, "the chassis' group has pauses")


main(output_that_fails, new_groups_pause, events_of_a_lost_member_come_singly, lag_of_many_groups,
     unknown_parameters, data_as_people_paste_it, a_subscription_that_is_refused)
