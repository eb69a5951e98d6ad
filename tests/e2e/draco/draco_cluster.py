#!/usr/bin/python3
"""Three instances of Draco: calls at any of them, a lost leader, events, and a restore."""
import concurrent.futures
import json
import os
import socket
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from draco import Hub, events, ids, refuses, restart_later, start_cluster, start_one  # noqa: E402
from e2e import ALL, check, dctl, main, run, wait_for  # noqa: E402

POOL = concurrent.futures.ThreadPoolExecutor(4)


def any_instance_answers_any_call(running):
    cluster = start_cluster(running)
    a, b = map(Hub, cluster.followers())
    leader = Hub(wait_for("a leader", cluster.leader))
    pdf = a.publish("pdf", {"attempts": 1})
    for _ in range(20):
        made = leader.create(pdf)
        jobs = sum(POOL.map(lambda hub: hub.take(pdf), (a, b)), [])
        assert ids(jobs) == ids([made]) and not b.beat(jobs)
        a.report(jobs[0], "Succeeded")
        assert b.get(made)["status"] == "Succeeded"
    check(True, "each sees at once what another has acknowledged, and one of two gets the job")
    waiting = POOL.submit(a.take, pdf, "box", waitMs=50000)
    wait_for("the agent", lambda: len(b.call("AgentService/List")["agents"]) == 2)
    made = b.create(pdf)
    jobs = waiting.result(30)
    check(ids(jobs) == ids([made]), "a waiting agent gets work from elsewhere")
    wait_for("the leader to hear of it", lambda: b.call("AgentService/List")["agents"][1].get("running") == 1)
    beat = POOL.submit(a.beat, jobs, "beating", waitMs=5000)
    wait_for("its heartbeat", lambda: len(b.call("AgentService/List")["agents"]) == 3)
    b.on("Cancel", made)
    check(ids(beat.result(4)) == ids(jobs), "its open heartbeat hears of the cancellation")
    b.create(pdf)
    jobs = leader.take(pdf)
    leader.node.kill()
    wait_for("another leader", cluster.leader)
    check(not a.beat(jobs) and b.report(jobs[0], "Succeeded"), "an attempt outlives the leader")
    b.node.kill()
    # The node gives up after 10 s. A deadline of the call could pass first, with another code.
    calls = [POOL.submit(call, pdf) for call in (a.create, a.take)]
    for call in calls:
        refuses(call.result, "UNAVAILABLE", "", "no majority")


def a_member_that_cannot_listen_ends(running):
    """Its work on the files has begun by then, and waits for a node that will not start."""
    node = start_cluster(running).followers()[0]
    Hub(node).publish("pdf")
    node.stop()
    with socket.create_server(("127.0.0.1", node.ports["http"])):
        done = run(node.argv())
    check(done.code == 1 and "cannot start" in done.out + done.err, "it says why, and ends")


def events_wait_for_catalyst_and_a_backup_restores_the_queue(running):
    catalyst = running.service("catalyst")
    cluster = start_cluster(running, 3, [f"--brokers.catalyst.url=http://{catalyst.address}"])
    hub = Hub(cluster.followers()[0])
    pdf = hub.publish("pdf", keepFor="00:00:01")
    expected = []

    def execute(n):
        for _ in range(n):
            made = hub.create(pdf, properties={"order": "17"}, requestData='"secret"')
            hub.report(hub.take(pdf)[0], "Succeeded", resultData='"secret"')
            expected.extend((made["executionId"], f"draft.execution.{s}")
                            for s in ("queued", "processing", "succeeded"))

    execute(3)
    wait_for("the first events", lambda: len(events(catalyst)) == 9)
    catalyst.kill()
    back = time.monotonic() + (600 if ALL else 0)
    execute(5)
    leader = wait_for("a leader", cluster.leader)
    wait_for("draco_events_behind", lambda: 15 <= Hub(leader).metric("draco_events_behind") <= 24)
    leader.kill()
    leader = wait_for("another leader", cluster.leader)
    execute(5)
    wait_for("their removal", lambda: time.monotonic() > back and not hub.executions(), 660, 0.1)
    catalyst.start()
    wait_for("all events", lambda: len(events(catalyst)) >= len(expected), 60)
    wait_for("no backlog", lambda: Hub(leader).metric("draco_events_behind") == 0)
    found = events(catalyst)
    check([(e.attributes["subject"].ce_string, e.type) for e in found] == expected, "each once and in order")
    check(json.loads(found[-1].text_data) == {
        "status": "Succeeded", "attempt": 1, "profileName": "default", "properties": {"order": "17"},
        "executionModel": "agent/v1",
        "executor": {"userId": "local", "tenantId": "default"}} and "secret" not in str(found),
        "with the properties of an execution that is gone, and without its data")
    check([found[0].attributes[a].ce_string for a in ("tenantid", "extensionid", "priority")]
          == ["default", pdf["id"], "Normal"], "and with attributes for filters")

    queued = hub.create(pdf, idempotencyKey="k")
    file = f"{cluster.directory}/backup"
    check(dctl(hub.node.address, "cluster", "backup", file).code == 0, "dctl takes a backup")
    fresh = start_cluster(running, 1, start=False)
    hub = Hub(fresh.nodes[0])
    check(run([*hub.node.argv(), "--restore", file]).code == 0, "--restore takes it")
    fresh.start()
    check(ids([hub.create(pdf, idempotencyKey="k")]) == ids(hub.take(pdf, max=9)) == ids([queued]),
          "the new cluster has queue and idempotency keys")


def events_that_are_gone_leave_a_gap(running):
    catalyst = running.service("catalyst")
    broker = f"--brokers.catalyst.url=http://{catalyst.address}"
    hub = start_one(running, [broker])
    pdf = hub.publish("pdf", keepFor="00:10:00")
    made = hub.create(pdf)
    wait_for("the first event", lambda: events(catalyst))
    hub.node.flags.remove(broker)
    restart_later(hub.node, 0)
    hub.on("Cancel", made)
    restart_later(hub.node, 3600)
    wait_for("the tick that removes it and shortens the log", lambda: not hub.executions())
    hub.node.flags.append(broker)
    restart_later(hub.node, 3600)
    hub.create(pdf)
    wait_for("two more events", lambda: len(events(catalyst)) == 3)
    before, gap, after = events(catalyst)
    check(gap.type == "draft.execution.gap" and json.loads(gap.text_data) == {
        "fromRevision": str(int(before.id) + 1), "throughRevision": str(int(after.id) - 1)},
        f"an event says what is missing: {before.id} {gap.text_data} {after.id}")


main(any_instance_answers_any_call, a_member_that_cannot_listen_ends,
     events_that_are_gone_leave_a_gap,
     events_wait_for_catalyst_and_a_backup_restores_the_queue)
