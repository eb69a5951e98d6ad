#!/usr/bin/python3
"""Instances, agents, Blueprint and Catalyst are killed under load: nothing is lost, and nothing runs
twice that must not. DRAFT_ALL=1: a hundred kills at up to 500 executions a second."""
import collections
import concurrent.futures
import itertools
import os
import random
import signal
import sys
import threading
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from draco import API, Hub, events, pb, put, refuses, start_cluster, start_one  # noqa: E402
from e2e import ALL, Client, check, grpc, main, note, processes, raw, wait_for  # noqa: E402

KILLS, PER_SECOND = (int(os.environ.get("DRAFT_KILLS", 100)), 500) if ALL else (6, 100)
PASSING = (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED)


def insist(clients, method, requests, answer):
    """Send all at once, and again until each has its answer. One whose attempt is over has none."""
    answers, end = [], time.monotonic() + 120
    while requests:
        assert time.monotonic() < end, f"no instance answers {method}"
        send = random.choice(clients).channel.unary_unary(f"{API}.{method}", raw, answer.FromString)
        calls = [(request, send.future(request, timeout=15)) for request in requests]
        requests = [request for request, call in calls if call.code() in PASSING]
        answers += [call.result() for _,
                    call in calls if call.code() not in (*PASSING, grpc.StatusCode.ABORTED)]
        if requests:
            processes.pause(0.02)
    return answers


def agent(path, addresses):
    """Its work is to append the ids to a file."""
    clients = [Client(address) for address in addresses]
    file = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT)
    take = pb.TakeRequest(agent="box", extensions=["pdf"], max=64, wait_ms=1000)
    while True:
        jobs = insist(clients, "AgentService/Take", [take], pb.TakeResponse)[0].jobs
        beat = pb.BeatRequest(agent="box", running=[
            pb.Attempt(execution_id=j.execution_id, attempt=j.attempt) for j in jobs])
        stop = {a.execution_id for a in insist(clients, "AgentService/Beat", [beat], pb.BeatResponse)[0].stop}
        jobs = [j for j in jobs if j.execution_id not in stop]
        os.write(file, "".join(f"\n{j.execution_id}" for j in jobs).encode())
        insist(clients, "ExecutionService/Report", [pb.ReportRequest(
            execution_id=j.execution_id, status_update_key=j.status_update_key, status="Succeeded")
            for j in jobs], pb.Execution)


def command_agent(endpoint, extension, script):
    return [f"{processes.BIN}/dctl", "--endpoint", endpoint, "agents", "run", extension, "--",
            "sh", "-c", script]


class Agent:
    def __init__(self, folder, argv):
        self.folder, self.argv = folder, argv
        self.start()

    def start(self, _seconds=None):
        self.server = processes.Server(self.argv, cwd=self.folder, log=f"{self.folder}/agents.log",
                                       env={**os.environ, "DRAFT_TMP": self.folder, "TMPDIR": self.folder})

    def alive(self):
        return self.server.alive()

    def kill(self):
        self.server.stop(9)

    remove = kill


def produce(cluster, pdf, created, stop):
    clients = [Client(address) for address in cluster.addresses]
    began = time.monotonic()
    while not stop.wait(0.02):
        due = min(int((time.monotonic() - began) * PER_SECOND), len(created) + 256)
        created += [e.execution_id for e in insist(clients, "ExecutionService/Create", [pb.Request(
            extension_id=pdf["id"], extension_version_id=pdf["versions"][0]["id"], idempotency_key=str(n),
            profile_name=("once", "often")[n % 2]) for n in range(len(created), due)], pb.Execution)]
    return len(created) / (time.monotonic() - began)


def judge(cluster, catalyst, created):
    hub = Hub(cluster.nodes[0])
    limit_s = 300 + len(created) / 100  # a slow machine may still have a long queue
    wait_for("the end of all", lambda: all(
        hub.metric("draco_running") == 0 and not hub.executions(status=status)
        for status in ("Processing", "Queued", "Processing")), limit_s, 0.25)
    found = {e["executionId"]: e for e in hub.executions()}
    with open(f"{cluster.directory}/runs", encoding="ascii") as f:
        runs = collections.Counter(f.read().split())
    once = [name for name, e in found.items() if e["profileName"] == "once"]
    dead = {name for name in once if found[name].get("dead")}
    check(sorted(found) == sorted(created), "none is lost, and none was created twice")
    check(max(runs[name] for name in once) == 1, "none with one attempt ran twice")
    check(all(e["status"] == "Succeeded" and runs[name] for name, e in found.items() if name not in dead),
          f"all ran and succeeded, but for {len(dead)} dead letters whose only attempt was lost")
    expected = {name: ["queued", "processing"] * e["attempt"] + [e["status"].lower()] for name,
                e in found.items()}
    count = sum(map(len, expected.values()))
    stored = wait_for("all events", lambda: len(so_far := events(catalyst)) >= count and so_far, 120, 0.25)
    seen = collections.defaultdict(list)
    for event in stored:
        seen[event.attributes["subject"].ce_string].append(event.type.split(".")[-1])
    check(seen == expected, "each change is one event, in order")


def kill_under_load(running, pool):
    catalyst, blueprint = running.service("catalyst"), running.service("blueprint")
    cluster = start_cluster(running, 3, [f"--brokers.catalyst.url=http://{catalyst.address}",
                                         f"--service.entrypoint=http://{blueprint.address}",
                                         "--service.limits.wait=0"])
    pdf = Hub(cluster.nodes[0]).publish("pdf", profiles=[
        {"name": name, "executionModel": "agent/v1", "attempts": n}
        for name, n in (("once", 1), ("often", 100))])
    runs = f"{cluster.directory}/runs"
    in_python = [sys.executable, os.path.abspath(__file__), "--agent", runs, *cluster.addresses]
    in_shell = command_agent(cluster.endpoint, "pdf", 'printf " $EXECUTION_ID" >>"$TMPDIR/runs"; sleep 0.1')
    agents = [running.add(Agent(cluster.directory, argv)) for argv in (in_shell, in_python, in_python)]
    wait_for("an agent", lambda: os.path.exists(runs))
    created, stop = [], threading.Event()
    producer = pool.submit(produce, cluster, pdf, created, stop)
    victims = itertools.cycle([lambda: wait_for("a leader", cluster.leader), lambda: agents[0],
                               lambda: random.choice(agents[1:]), lambda: blueprint,
                               lambda: random.choice(cluster.followers()), lambda: catalyst])
    try:
        for choose in itertools.islice(victims, KILLS):
            goal = len(created) + PER_SECOND // 2
            wait_for("more executions", lambda: len(created) >= goal or producer.done(), 60)
            assert all(process.alive() for process in (*cluster.nodes, *agents, catalyst, blueprint))
            victim = choose()
            victim.kill()
            victim.start(150)  # a third kill within a minute makes a node apply its whole log again
    finally:
        stop.set()
    rate = producer.result(60)
    note(f"{len(created)} executions, {rate:.0f} a second")
    judge(cluster, catalyst, created)


def lose_an_answer_and_an_agent(hub):
    pdf, once = hub.publish("pdf", outputObjects=[{"name": "out"}]), hub.publish("once", {"attempts": 1})
    hub.create(pdf)
    hub.create(once)
    old, = hub.take(pdf, "dies")
    began = time.monotonic()
    check(not hub.beat([old]), "an agent begins, and is never heard of again")
    lost = hub.take(once)
    again = hub.take(once, waitMs=50000)
    check(hub.beat(lost) and not hub.beat(again) and hub.report(again[0], "Succeeded"),
          "a job whose answer was lost goes to one other agent, also with one attempt")
    new, = hub.take(pdf, waitMs=50000)
    check(time.monotonic() - began > 15.9 and not hub.beat([new]),
          "the dead agent's work is taken after 16 s")
    refuses(lambda: hub.report(old, "Succeeded"), "ABORTED", "E116", "its late report")
    check([put(job["outputObjects"]["out"]["accessor"]) for job in (old, new)] == [409, 201],
          "only the new attempt may upload")


def kill_an_agent(running, hub):
    made, folder = hub.create(hub.publish("work")), running.directory("agents")
    dies = running.add(Agent(folder, command_agent(
        hub.node.address, "work", "while echo progress 1; do sleep 0.1; done")))
    wait_for("its work", lambda: hub.get(made).get("percentComplete"), every=0.1)
    dies.kill()
    running.add(Agent(folder, command_agent(hub.node.address, "work", "true")))
    ended = hub.get(made, waitMs=50000)
    check((ended["status"], ended["attempt"]) == ("Succeeded", 2), "another agent does a killed one's work")


def freeze_the_leader(hub):
    once = hub.publish("once", {"attempts": 1})
    hub.create(once)
    job, = hub.take(once)
    hub.beat([job])
    hub.node.server.freeze()
    processes.pause(15.5)  # longer than a lease
    hub.node.server.process.send_signal(signal.SIGCONT)
    check(hub.get(job, waitMs=1000)["status"] == "Processing" and not hub.beat([job]),
          "a leader that was frozen ends no lease")


def nothing_is_lost_and_nothing_runs_twice(running):
    """All parts wait for leases to end, so they run side by side."""
    pool = concurrent.futures.ThreadPoolExecutor(4)
    hub = start_one(running)
    parts = [pool.submit(lose_an_answer_and_an_agent, hub), pool.submit(kill_an_agent, running, hub),
             pool.submit(freeze_the_leader, start_one(running))]
    kill_under_load(running, pool)
    for part in parts:
        part.result()


if sys.argv[1:2] == ["--agent"]:
    agent(sys.argv[2], sys.argv[3:])
main(nothing_is_lost_and_nothing_runs_twice)
