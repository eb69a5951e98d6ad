#!/usr/bin/python3
"""Members are added, removed, replaced and moved while their cluster runs. tests/sim/cluster does the
same under faults."""
import json
import os
import threading

import lib  # noqa: F401
import catalysts
import certificates
import draco
import drasi
from e2e import Client, Failed, check, client, main, processes, run, status_of, wait_for
from growing import Members

SMALL = ["--raft.segment_size=1MiB", "--raft.checkpoint_entries=100"]


class Writer(threading.Thread):
    """Puts new keys at all members in turn. A put is repeated under its request id until it is
    answered, and would fail if it were applied twice."""

    def __init__(self, members):
        super().__init__(daemon=True)
        self.members, self.clients, self.kept, self.failure = members, {}, {}, None
        self.turn, self.stopping = 0, threading.Event()
        self.start()

    def put(self, key):
        self.turn += 1
        nodes = list(self.members.nodes)
        address = nodes[self.turn % len(nodes)].address
        if address not in self.clients:
            self.clients[address] = Client(address)
        code, answer = status_of(lambda: self.clients[address].set(
            key, key, expected=0, metadata=[("draft-request-id", key)]))
        if code not in ("OK", "UNAVAILABLE", "DEADLINE_EXCEEDED", "CANCELLED"):
            raise Failed(f"{code}: {answer}")
        if code != "OK":
            # Between calls grpcio handles one event every 5 s, and channels to dead nodes can take them all.
            self.clients.pop(address).close()
        return code == "OK"

    def run(self):
        try:
            while not self.stopping.wait(0.01):
                key = f"load/{len(self.kept)}"
                wait_for("an answer", lambda: self.put(key), 120)
                self.kept[key] = key
        except Failed as error:
            self.failure = error

    def more(self, n=10):
        goal = len(self.kept) + n
        wait_for("the load", lambda: self.failure or len(self.kept) >= goal, 180)
        if self.failure:
            raise self.failure

    def remove(self):
        self.stopping.set()
        self.join(150)

    def verify(self):
        self.more()
        self.remove()
        for node in self.members.nodes:
            with client(node.address) as c:
                def records():
                    code, answer = status_of(lambda: c.records("load/", page=500)[0])
                    return code == "OK" and {key: text for key, (text, _) in answer.items()}
                check(wait_for("a listing", records, 60) == self.kept,
                      f"{node.name} has exactly the {len(self.kept)} acknowledged records")


def refused(done, code, text):
    check(done.code == code and text in done.err, f"refused with {done.code}: {done.err.strip()}")


def one_node_grows_to_three_and_shrinks_again(running):
    m = Members(running, flags_of=lambda name: SMALL)
    n1 = m.begin()
    writer = running.add(Writer(m))
    writer.more()
    n2 = m.add("n2")
    m.wait_voters("n1", "n2")
    n3 = m.add("n3", "--learner")
    writer.more()
    check(m.row("n3", role="learner"), "a learner stays one")
    wait_for("the metric", lambda: n1.metric("chassis_consensus_learners") == 1)
    m.change("promote", "n3")
    m.wait_voters("n1", "n2", "n3")

    leader = m.leader()
    done = m.remove(leader, at=leader)
    check("was removed" in done.out or done.code == 3, f"the leader is removed: {done.out!r}")
    check(leader.spawn().server.process.wait(120) == 2 and leader.stop() == 2
          and "empty the data directory" in leader.output(), "it does not start again, and says why")
    writer.more()
    m.remove(m.nodes[0])
    last = m.nodes[0]
    check(last in (n2, n3) and list(wait_for("a status", m.rows)) == [last.name],
          "a node that joined is left alone")
    check(last.stop() == 0 and last.start(), "and starts again")
    writer.verify()


def a_dead_node_is_replaced_and_another_moves(running):
    cluster = running.cluster(3, SMALL)
    old_list = [flag for flag in cluster.nodes[0].flags if flag.startswith("--raft.members")]
    m = Members(running, flags_of=lambda name: SMALL + old_list)
    a, b, c = m.nodes = list(cluster.nodes)
    writer = running.add(Writer(m))
    c.kill()
    for node in (a, b):
        m.row("c", at=node, connected=False)
    refused(m.refusal("remove", "b"), 1, "not enough started members")
    done = m.remove(c)
    check("both are needed" in done.out or done.code == 3, "the dead node is removed first")
    m.add("d")
    m.wait_voters("a", "b", "d")
    check(m.row("d")["number"] == 4, "the new one has a new number, and ignores raft.members")
    m.wait_ended(c.spawn())
    check(True, "the old one learns of its removal when it comes back")

    b.stop()
    b.ports["rpc"] = processes.free_port()
    m.change("update", f"b@{b.address}")
    b.start()
    m.wait_voters("a", "b", "d")
    a.kill()
    m.nodes.remove(a)
    writer.verify()


def changes_that_would_harm_are_refused(running):
    m = Members(running)
    n1 = m.begin()
    refused(m.refusal("remove", "n1"), 1, "no voter would be left")
    refused(m.refusal("remove", "nobody"), 3, "member not found")
    refused(m.refusal("promote", "n1"), 1, "can only promote a learner member: 'n1' votes already")
    refused(m.refusal("add", f"n2@{n1.address}"), 1, "Peer URLs already exists")
    refused(m.refusal("add", "n1@127.0.0.1:1"), 1, "there is a member 'n1' already")
    refused(m.refusal("add", "n2@nowhere"), 1, "given member URLs are invalid")
    absent = [processes.held_address() for _ in range(9)]
    for i in range(7):
        m.change("add", f"x{i}@{absent[i]}")
    code, _, body = processes.http(n1.url("/core.consensus.raft.v1.RaftService/Join"),
                                   json.dumps({"nodeId": "x7", "raftAddress": absent[7]}).encode(),
                                   {"Content-Type": "application/json"})
    check(code == 200, f"RaftService adds, too: {body}")
    refused(m.refusal("add", f"x8@{absent[8]}"), 1, "too many learner members in cluster")
    refused(m.refusal("promote", "x0"), 1, "in sync with leader: 'x0' does not answer")
    refused(m.refusal("update", f"x0@{absent[1]}"), 1, "Peer URLs already exists")
    with client(n1.address) as c:
        c.set("key", "value")
    check(m.row("x0", role="unstarted"), "eight learners that never start do no harm")
    code, _, body = processes.http(n1.url("/core.consensus.raft.v1.RaftService/Remove"),
                                   b'{"nodeId": "x7"}', {"Content-Type": "application/json"})
    check(code == 200 and "x7" not in m.rows(), f"RaftService removes: {body}")
    for i in range(7):
        m.change("remove", f"x{i}")

    n2 = m.add("n2")
    m.wait_voters("n1", "n2")
    check(m.row("n2")["number"] == 10, "numbers are not used again")
    refused(m.refusal("update", f"n2@{absent[0]}"), 1, "2 other voters must answer")
    n2.kill()
    refused(m.dctl("remove", "n2", "--timeout", "1s"), 4, "")


def a_join_file_works_once(running):
    m = Members(running)
    m.begin()
    n2 = m.make("n2")
    n2.flags.append("--raft.new_cluster=false")
    refused(run(n2.argv()), 2, "holds no data")
    path = m.invite(n2, "--ttl", "1s")
    wait_for("the expiry", lambda: "has expired" in m.join(m.make("n2"), path).err, every=0.5)
    os.rename(path, path + ".old")
    path = m.invite(n2)
    refused(m.join(n2, path + ".old"), 1, "newer join file")
    refused(m.join(m.make("n3"), path), 2, "set raft.node-id")
    with open(path, encoding="utf-8") as f:
        text = f.read()
    for content, why in ((text[:text.index("services")], "'services' is missing"), ("", "'name' is missing"),
                         (text.replace("blueprint:", "draco:"), "is for draco")):
        with open(path + ".bad", "w", encoding="utf-8") as f:
            f.write(content)
        check(why in m.join(n2, path + ".bad").err, why)
    os.makedirs(n2.data)
    os.mknod(f"{n2.data}/something")
    refused(m.join(n2, path), 1, "holds data already ('something')")
    os.unlink(f"{n2.data}/something")
    with open(path, "w", encoding="utf-8-sig", newline="\r\n") as f:
        f.write(text)
    check(m.join(n2, path).out.startswith("joined: member 2 'n2'"), "a file with BOM and CRLF is taken")
    check(m.join(n2, path).out.startswith("joined already"), "a second run changes nothing")
    os.mknod(f"{n2.data}/joining")
    refused(run(n2.argv()), 2, "--join did not finish")
    check(m.join(n2, path).code == 0, "an interrupted run is repeated")
    twin = m.make("n2")
    joined = m.join(twin, path)
    check(joined.code == 0, "until the member starts, the file is good")
    check("set raft.new_cluster: false" in joined.err, "a node that would start empty is told so")
    n2.start()
    m.nodes.append(n2)
    m.wait_voters("n1", "n2")
    refused(m.join(m.make("n2"), path), 1, "has started before")
    twin.spawn()
    wait_for("the refusal of the twin", lambda: "lost its data" in twin.output(), 60)
    check(not twin.listening().ready(), "a second node with the same number does not take part")


def refuses_to_start_empty(node):
    """The other member has 5 s to dial it. On a machine that stalls for so long the start is repeated."""
    def ends():
        node.kill()
        processes.rmtree(node.data)
        node.spawn()
        wait_for("its end or its readiness", lambda: not node.alive() or processes.http(
            node.url("/readyz"))[0] == 200, 120)
        return not node.alive()
    wait_for("a refusal", ends, 60)
    check(node.stop() == 2 and "holds none of its data" in node.tail(), f"{node.name} does not start empty")


def a_member_that_has_lost_its_disk_does_not_serve(running):
    m = Members(running)
    n1, n2 = m.begin(), m.add("n2", "--learner")
    refuses_to_start_empty(n2)
    refused(run([*n2.argv(), "--raft.new_cluster=false"]), 2, "holds no data")
    n2.spawn(["--raft.new_cluster=true"]).listening()
    wait_for("the check", lambda: b"dials it as its member 'n2'" in processes.http(n2.url("/readyz"))[2], 120)
    wait_for("the warning", lambda: any("does not know this cluster" in line and "n2" in line
                                        for line in n1.output().splitlines()), 120, every=0.1)
    check(True, "one that was told to begin a cluster is named by itself and by the others")
    both = f"--service.entrypoint=http://{n1.address},http://{n2.address}"
    echo = running.add(processes.service("echo", [both])).spawn()
    wait_for("a client's warning", lambda: "two clusters have answered" in echo.output(), 120, every=0.1)


def nor_does_a_catalyst_that_would_run_without_consensus(running):
    m = Members(running, "catalyst",
                lambda name: [*catalysts.SMALL, *["--catalyst.replicated"] * (name == "n1")])
    m.begin()
    refuses_to_start_empty(m.add("n2", "--learner"))


def a_first_node_waits_and_then_serves(running):
    node = Members(running).make("n1").spawn().listening()

    def write():
        with client(node.address) as c:
            return status_of(lambda: c.set("key", "value"))[0] == "OK"
    wait_for("a write", write, 120, every=0.1)
    check(not os.path.exists(f"{node.data}/unconfirmed") and "waiting for a cluster" in node.output(),
          "it has waited, and will not wait again")


def a_node_joins_over_tls(running):
    authority = certificates.Authority(running.directory("tls"))

    def flags_of(name):
        return [*certificates.Files(authority.directory, name, authority, name).flags(),
                "--service.network.tls.client_required=true", "--service.network.operators=admin",
                "--service.network.operator_loopback=never", f"--raft.port={processes.free_port()}"]
    m = Members(running, flags_of=flags_of, credentials=authority.client("guest"))
    n1 = m.begin()
    for words in (["add", "n2@127.0.0.1:1"], ["remove", "n1"], ["promote", "n1"],
                  ["update", "n1@127.0.0.1:1"]):
        refused(m.refusal(*words), 1, "operator")
    m.credentials = authority.client("admin")
    n2 = m.make("n2")
    path = f"{n2.directory}/join"
    with open(path, "w", encoding="utf-8") as f:
        f.write(m.change("add", f"n2@127.0.0.1:{n2.flags[-1].partition('=')[2]}").out)
    check(m.join(n2, path).code == 0, "a node with a certificate of the authority joins")
    m.nodes.append(n2.spawn().listening())
    m.wait_voters("n1", "n2")
    rows = {node.name: m.row(node.name) for node in m.nodes}
    check(all(rows[node.name]["address"] == node.address != rows[node.name]["peer_address"]
              for node in m.nodes), "both have a port for peers, and one for clients")
    m.remove(n1)
    m.wait_voters("n2")


def moves_to_another_node(m):
    first = m.nodes[0]
    second = m.add("n2", "--learner")
    m.change("promote", "n2")
    m.remove(first)
    m.wait_voters("n2")
    return second


def draco_moves_with_its_keys(running):
    m = Members(running, "draco")
    first = m.begin()
    extension = draco.Hub(first).publish("thumbnail")
    second = moves_to_another_node(m)
    names = sorted(os.listdir(f"{first.data}/keys"))
    check(names and run(["diff", "-r", f"{first.data}/keys", f"{second.data}/keys"]).code == 0,
          f"the new node has the keys {names}")
    check(draco.Hub(second).create(extension), "and the extension")


def drasi_moves_with_its_sources(running):
    m = Members(running, "drasi")
    drasi.Rest(m.begin()).source("shop")
    check(drasi.Rest(moves_to_another_node(m)).status("sources", "shop"), "the new node has the source")


def a_service_on_the_kit_moves_with_its_shared_file(running):
    m = Members(running, "counter_mistakes")
    with open(f"{m.begin().data}/rates", "w", encoding="ascii") as f:
        f.write("1.07")
    with open(f"{moves_to_another_node(m).data}/rates", encoding="ascii") as f:
        check(f.read() == "1.07", "the new node has the file")


main(one_node_grows_to_three_and_shrinks_again, a_dead_node_is_replaced_and_another_moves,
     changes_that_would_harm_are_refused, a_join_file_works_once, a_node_joins_over_tls,
     a_member_that_has_lost_its_disk_does_not_serve, nor_does_a_catalyst_that_would_run_without_consensus,
     a_first_node_waits_and_then_serves, draco_moves_with_its_keys, drasi_moves_with_its_sources,
     a_service_on_the_kit_moves_with_its_shared_file)
