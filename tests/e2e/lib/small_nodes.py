"""Each replicated service on small disks, with data that fill them."""
import os
import random
import shutil
from collections.abc import Callable

import draco
import drasi
from catalysts import PATIENCE, ask, batch, leads
from e2e import VALUE, Client, check, events_pb, grpc, kv_pb, plain, processes, stored, wait_for
from small_disk import MIB, Small


class Nodes:
    """Nodes of one program, each on a small disk. A subclass knows the data of its service."""
    PROGRAM = ""
    WORDS: dict[str, str] = {}  # what the operator puts into the command of the error
    ROUNDS = 200  # of grow(), which take a good part of 128 MiB

    def __init__(self, running, count, mib=64, folder=None, flags=()):
        directory = running.directory("way-out")
        self.disks = [running.add(Small(f"{directory}/{n}", (mib + 1) * MIB, MIB)) for n in range(count)]
        flags = ["--service.limits.wait=0", "--raft.election_timeout=3s", *flags]
        if count == 1:
            self.nodes = [running.add(processes.service(self.PROGRAM, flags))]
        else:
            self.nodes = running.add(processes.Cluster(count, flags, start=False)).nodes
        for node, disk in zip(self.nodes, self.disks):
            node.data = f"{disk.path}/data"
        self.start(folder)
        self.endpoint = ",".join(node.address for node in self.nodes)
        self.client = Client(self.nodes[0].address)
        running.add(self)

    def remove(self):
        self.client.close()

    def start(self, folder=None):
        for node in self.nodes:
            node.program = os.path.join(folder or "", self.PROGRAM)
            node.spawn()
        for node in self.nodes:
            node.listening().wait_ready(PATIENCE)

    def restart(self, kill=False):
        """With the programs of this build."""
        for node in self.nodes:
            node.kill() if kill else node.stop()
        self.start()

    def leader(self):
        def find():
            return next((n for n in self.nodes if n.metric("chassis_consensus_role") == 3), None)
        return wait_for("a leader", find, PATIENCE, 0.1)

    def leave_free(self, size, which=None):
        """Other files grow."""
        for node, disk in zip(self.nodes, self.disks):
            if which is None or node in which:
                with open(disk.filler, "ab") as f:
                    while (excess := shutil.disk_usage(disk.path).free - size) > 0:
                        f.write(bytes(min(excess, MIB)))  # in pieces, because the node may write too
                        f.flush()

    def prepare(self):
        """Stores what the operator wants to keep."""

    def grow(self) -> str:
        """Adds data that may go. Returns the text of a refusal, or nothing."""
        raise NotImplementedError

    def write(self) -> str:
        """The same for a small and ordinary write."""
        raise NotImplementedError

    def has_all(self) -> bool:
        raise NotImplementedError


def refusal_of(call: Callable[[], object]) -> str:
    try:
        call()
    except grpc.RpcError as error:
        return f"{error.code().name}: {error.details()}"
    except processes.Failed as error:
        return str(error)
    return ""


class Blueprint(Nodes):
    """Small records, in another order than that of their keys. So deletions free their pages late."""
    PROGRAM = "blueprint"
    WORDS = {"PREFIX": "device/ --yes"}
    dice = random.Random(1)

    def prepare(self):
        for n in range(20):
            self.client.set(f"devices/{n}", f"kept {n}")

    def grow(self):
        request = kv_pb.TxnRequest()
        for _ in range(128):
            op = request.success.add().set
            op.key = f"device/{self.dice.getrandbits(48):012x}"
            op.value.type_url, op.value.value = VALUE, plain("x" * 200)
        return refusal_of(lambda: self.client.unary(f"{Client.KV}/Txn", request, kv_pb.TxnResponse, 30))

    def write(self):
        return refusal_of(lambda: self.client.set("small", "x", seconds=30))

    def has_all(self):
        found = {key: text for key, (text, _) in self.client.records("device")[0].items()}
        return found == {f"devices/{n}": f"kept {n}" for n in range(20)}


class Catalyst(Nodes):
    PROGRAM = "catalyst"
    WORDS = {"STREAM": "bulk"}
    sent = 0

    def leader(self):
        return wait_for("a leader", lambda: next(filter(leads, self.nodes), None), PATIENCE, 0.1)

    def publish(self, stream, count, size):
        def call():
            request = batch(stream, range(self.sent, self.sent + count), size)
            self.sent += count
            answer = self.client.unary("draft.events.v1.EventService/Publish", request,
                                       events_pb.PublishResponse, 30)
            if answer.refusals:
                raise processes.Failed(answer.refusals[0].text)
        return refusal_of(call)

    def prepare(self):
        for name in "kept", "bulk", "small":
            ask(self.endpoint, "streams", "create", name)
        check(self.publish("kept", 20, 100) == "", "events that are to stay")

    def grow(self):
        return self.publish("bulk", 4, 50000)

    def write(self):
        return self.publish("small", 1, 10)

    def has_all(self):
        return [int(d.event.id) for d in stored(self.client, "kept")] == list(range(20))


class Draco(Nodes):
    """An agent works off a backlog with large results, which goes on while the disk is low."""
    PROGRAM = "draco"
    WORDS = {"STATUS": "Succeeded"}
    ROUNDS = 80

    def __init__(self, running, count, **options):
        keys = running.directory("keys")
        draco.make_key(keys)
        super().__init__(running, count, flags=[f"--draco.keys={keys}"], **options)
        self.hub = draco.Hub(self.nodes[0], {"connect-timeout-ms": "15000"})
        self.job, self.other, self.kept, self.taken = {}, {}, {}, []

    def prepare(self):
        self.job, self.other = self.hub.publish("job"), self.hub.publish("other")
        self.kept = self.hub.create(self.other)
        for _ in range(shutil.disk_usage(self.disks[0].path).total // 400000):
            self.hub.create(self.job)

    def grow(self):
        def work():
            self.taken = self.taken or self.hub.take(self.job, waitMs=10000)
            self.hub.report(self.taken[0], "Succeeded", resultData=f'"{os.urandom(100000).hex()}"')
            self.taken = []
        return refusal_of(work)

    def write(self):
        return refusal_of(lambda: self.hub.create(self.other))

    def has_all(self):
        return self.hub.get(self.kept)["status"] == "Queued"


class Drasi(Nodes):
    PROGRAM = "drasi"
    WORDS = {"QUERY": "bulk", "SOURCE": "bulk"}
    ROUNDS = 50
    sent = 0

    def push(self, source, count, size):
        self.sent += count
        changes = [drasi.node(f"n{n}", "Thing", text="x" * size) for n in range(self.sent - count, self.sent)]
        return refusal_of(lambda: drasi.Rest(self.nodes[0]).push(source, *changes))

    def prepare(self):
        rest = drasi.Rest(self.nodes[0])
        for name in "kept", "bulk", "small":
            rest.source(name)
            rest.query(name, "MATCH (t:Thing) RETURN count(t.text) AS n", [name])
        check(self.push("kept", 20, 100) == "", "elements that are to stay")

    def grow(self):
        return self.push("bulk", 20, 10000)

    def write(self):
        return self.push("small", 1, 10)

    def has_all(self):
        return drasi.Rest(self.nodes[0]).rows("kept") == [{"n": 20}]
