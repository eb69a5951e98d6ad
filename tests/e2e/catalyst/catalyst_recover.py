#!/usr/bin/python3
"""Two of Catalyst's three disks are lost. The survivor keeps its streams, and says what it lacks."""
import re
import shutil

import lib  # noqa: F401
from catalysts import EVENTS, PATIENCE, Catalysts, ask, batch, join, leads
from e2e import check, client, dctl, events_pb, main, processes, run, status_of, wait_for


def publish(node, numbers, size=0):
    def once():
        with client(node.address) as c:
            return status_of(lambda: c.unary(f"{EVENTS}.EventService/Publish", batch("orders", numbers, size),
                                             events_pb.PublishResponse, 30))[0] == "OK"
    wait_for("an acknowledgement", once, PATIENCE, 0.05)


def count(node):
    done = ask(node.address, "events", "consume", "orders", "--from", "earliest", "--until-end", "-o", "json")
    return len(done.out.splitlines())


def metric(node, name):
    return int(float(re.search(rf"^{name} (\S+)", processes.http(node.url("/metrics"))[2].decode(), re.M)[1]))


def voters(node):
    done = dctl(node.address, "cluster", "status", "-o", "json")
    return sum(n["role"] in ("leader", "follower") for n in done.json()["nodes"]) if done.code == 0 else 0


def offline(node, *words):
    program, *flags = node.argv()
    return run([program, *words, *flags])


def a_survivor_keeps_its_streams(running):
    cluster = Catalysts(running)
    a, b, c = cluster.nodes
    wait_for("the stream", lambda: dctl(a.address, "streams", "create", "orders", "--dedupe", "10m").code == 0
             or dctl(a.address, "streams", "get", "orders").code == 0, PATIENCE, 0.1)
    publish(a, range(100))
    committed = max(metric(node, "chassis_consensus_commit_index") for node in cluster.nodes)
    wait_for("the events at c", lambda: metric(c, "chassis_consensus_applied_index") >= committed, PATIENCE)
    c.kill()
    publish(a, range(100, 110))
    for node in (a, b):
        node.kill()
        shutil.rmtree(node.data)
    done = offline(c, "--recover")
    said = re.search(r"around 20\S+Z or later can be lost\nthis node has all records", done.out)
    check(done.code == 0 and said, f"{done.out}{done.err}")
    check("after entry 0" not in done.out, "it names no entry that says nothing")
    c.start(PATIENCE)
    check(count(c) == 100, "it has the events of its log")
    publish(c, range(95, 105))
    check(count(c) == 105, "it goes on, and knows duplicates")
    new = join(running, c.address, "d")
    wait_for("two voters", lambda: voters(c) == 2, PATIENCE, 0.1)
    ask(c.address, "cluster", "remove", c.name)
    wait_for("the new leader", lambda: leads(new), PATIENCE, 0.05)
    check(count(new) == 105, "a new member gets them all")


def survivors_fill_their_holes_before_one_recovers(running):
    cluster = Catalysts(running, ["--raft.checkpoint_entries=100"])
    leader = cluster.led()
    fetching, whole = (node for node in cluster.nodes if node is not leader)
    ask(leader.address, "streams", "create", "orders")
    fourth = join(running, cluster.endpoint, "d")
    wait_for("four voters", lambda: voters(leader) == 4, PATIENCE, 0.1)
    whole.kill()
    whole.flags.append("--raft.checkpoint_entries=100000")  # so a start finds nothing committed
    whole.start(PATIENCE)
    fetching.kill()
    for number in range(230):
        publish(leader, [number], 12000)
    fetching.spawn(["--raft.copy_rate=64KiB"]).listening()
    wait_for("holes", lambda: metric(fetching, "chassis_consensus_missing") > 0, PATIENCE)
    committed = metric(leader, "chassis_consensus_commit_index")
    wait_for("the events at the other survivor",
             lambda: metric(whole, "chassis_consensus_applied_index") >= committed, PATIENCE)
    whole.kill()
    publish(leader, [230])
    for node in (leader, fourth, fetching):
        node.kill()

    def recover():
        proof = offline(whole, "--log-end").out.split("proof: ")[1].strip()
        return offline(fetching, "--recover", proof)
    done = recover()
    check(done.code == 1 and "which another survivor may have" in done.err,
          f"the longest log is not enough: {done.out}{done.err}")
    before = len(fetching.output())
    for node in (whole, fetching):
        node.spawn()
    wait_for("the records", lambda: "no record is missing any more" in fetching.output()[before:], PATIENCE)
    for node in (whole, fetching):
        node.stop()
    done = recover()
    check(done.code == 0 and "no acknowledged write is lost" in done.out and "has all records" in done.out,
          f"{done.out}{done.err}")
    check(count(fetching.start(PATIENCE)) == 231, "every event is there")


main(a_survivor_keeps_its_streams, survivors_fill_their_holes_before_one_recovers)
