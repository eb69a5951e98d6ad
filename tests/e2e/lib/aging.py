"""Ages Catalyst or Blueprint on small disks: seeded writers replace data many times, and a ledger notes
what was acknowledged. For the test platform/garbage.py and the benchmark `aging`."""
import itertools
import os
import random
import time
from concurrent.futures import ThreadPoolExecutor

from catalysts import ask
from e2e import Client, Failed, events_pb, grpc, processes, stored
from small_disk import MIB

SEGMENT = 4 * MIB  # the default on these disks
PATIENCE = 120  # seconds for one write
NOISE = random.Random(0).randbytes(MIB // 2).hex().encode()


def content(mark, size):
    """The bytes that the ledger's entry stands for."""
    start = mark * 7919 % (len(NOISE) - size)
    return NOISE[start:start + size]


class Aging:
    """Nodes of one program, each on one of `disks`. `percent` of what fits there is live."""
    PROGRAM = ""

    def __init__(self, running, disks, percent, seed):
        self.seed, self.longest_wait, self.refusals, self.stored_bytes = seed, 0.0, [], 0
        if len(disks) == 1:
            self.nodes = [running.add(processes.service(self.PROGRAM, ["--service.limits.wait=0"]))]
        else:
            self.nodes = running.add(processes.Cluster(len(disks), ["--service.limits.wait=0"],
                                                       start=False)).nodes
        vfs = os.statvfs(disks[0].path)
        self.disk_bytes = vfs.f_bavail * vfs.f_frsize
        self.live_bytes = self.fits(vfs.f_blocks * vfs.f_frsize) * percent // 100
        for node, disk in zip(self.nodes, disks):
            node.program, node.data = self.PROGRAM, f"{disk.path}/data"
            node.spawn()
        for node in self.nodes:
            node.listening().wait_ready(PATIENCE)
        self.clients = [Client(node.address) for node in self.nodes]
        self.endpoint = ",".join(node.address for node in self.nodes)
        running.add(self)

    def remove(self):
        for client in self.clients:
            client.close()

    def fits(self, file_system_bytes):
        """The live bytes that fit, as the manual defines them."""
        raise NotImplementedError

    def writers(self):
        """Generators that write, and yield the size of each write."""
        raise NotImplementedError

    def send(self, call, dice):
        """Repeats call(client) until it is acknowledged. It returns the name of a status code."""
        began = time.monotonic()
        while (code := self.try_once(call, dice.choice(self.clients))) != "OK":
            if code != "UNAVAILABLE":
                self.refusals.append(code)
            if time.monotonic() - began > PATIENCE or not all(node.alive() for node in self.nodes):
                raise Failed(f"a write is not taken: {code}")
            processes.pause(0.02)
        self.longest_wait = max(self.longest_wait, time.monotonic() - began)

    @staticmethod
    def try_once(call, client):
        try:
            return call(client)
        except grpc.RpcError as error:
            return error.code().name

    def age(self, turns):
        """Writes `turns` times the size of a disk."""
        writers = self.writers()

        def write(writer):
            total = 0
            while total < turns * self.disk_bytes / len(writers):
                total += next(writer)
            return total
        with ThreadPoolExecutor(len(writers)) as pool:
            self.stored_bytes += sum(pool.map(write, writers))


class AgingCatalyst(Aging):
    """One stream keeps 70 % of the live bytes for good, which is the worst case for cleaning. The others
    share the rest: one has a limit, and one is purged."""
    PROGRAM = "catalyst"
    OVERHEAD = 128  # of an event: its attributes, and the journal's header

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.share = self.live_bytes * 15 // 100
        self.ledger = {"kept": [], "limited": [], "purged": []}  # (id, size), oldest first
        self.next_id = dict.fromkeys(self.ledger, 0)
        for name in self.ledger:
            ask(self.endpoint, "streams", "create", name,
                *(["--max-bytes", str(self.share)] if name == "limited" else []))
        dice = random.Random(self.seed)
        left = self.live_bytes - 2 * self.share
        while left > 0:
            left -= self.publish("kept", dice)
            if dice.random() < 0.2:
                self.publish("limited", dice)

    def fits(self, file_system_bytes):
        return self.disk_bytes - min(128 * MIB, file_system_bytes // 10 * 3) - 4 * SEGMENT

    def batch(self, stream, dice):
        """The next events of a stream: their entries for the ledger, and the call that publishes them."""
        most = min(60000, self.share // 8)
        events = [(self.next_id[stream] + i, dice.randint(1, most)) for i in range(dice.randint(1, 4))]
        self.next_id[stream] += len(events)
        request = events_pb.PublishRequest(stream=stream)
        for n, size in events:
            request.batch.events.add(id=str(n), source="/aging", spec_version="1.0", type="t",
                                     binary_data=content(n, size))

        def call(client):
            answer = client.unary("draft.events.v1.EventService/Publish", request,
                                  events_pb.PublishResponse, PATIENCE)
            code = max((refusal.code for refusal in answer.refusals), default=0)
            return next(known.name for known in grpc.StatusCode if known.value[0] == code)
        return events, call

    def publish(self, stream, dice):
        events, call = self.batch(stream, dice)
        self.send(call, dice)
        self.ledger[stream] += events
        return sum(size + self.OVERHEAD for _, size in events)

    def flood(self, producers=12):
        """Producers send the size of a disk to the limited stream, and do not wait for answers."""
        size, per_request = 50000, 4

        def requests(number):
            for i in range(self.disk_bytes // producers // size // per_request):
                request = events_pb.PublishRequest(stream="limited")
                for n in range(per_request):
                    request.batch.events.add(id=f"{number}-{i}-{n}", source="/flood", spec_version="1.0",
                                             type="t", binary_data=content(n, size))
                yield request

        def produce(number):
            """A leader whose disk stays low hands over, which ends the call. Then it sends the rest again."""
            codes, answered = set(), 0

            def send_rest(client):
                nonlocal answered
                for answer in client.bidi("draft.events.v1.EventService/PublishStream",
                                          itertools.islice(requests(number), answered, None),
                                          events_pb.PublishResponse, PATIENCE):
                    codes.update(refusal.code for refusal in answer.refusals)
                    answered += 1
                return "OK"
            began = time.monotonic()
            while (code := self.try_once(send_rest, self.clients[0])) != "OK":
                if code != "UNAVAILABLE" or time.monotonic() - began > PATIENCE:
                    raise Failed(f"a producer's call has ended with {code}")
                processes.pause(0.02)
            return codes
        with ThreadPoolExecutor(producers) as pool:
            codes = set().union(*pool.map(produce, range(producers)))
        self.refusals += codes - {grpc.StatusCode.UNAVAILABLE.value[0]}
        self.purge("limited")

    def purge(self, stream):
        request = events_pb.PurgeStreamRequest(name=stream)
        self.send(lambda client: client.unary("draft.events.v1.StreamService/Purge", request,
                                              events_pb.PurgeStreamResponse, PATIENCE) and "OK", random)
        self.ledger[stream].clear()

    def write_limited(self, dice):
        while True:
            yield self.publish("limited", dice)

    def write_purged(self, dice):
        while True:
            self.purge("purged")
            left = self.share * dice.uniform(0.25, 0.5)
            while left > 0:
                size = self.publish("purged", dice)
                left -= size
                yield size

    def writers(self):
        return [self.write_limited(random.Random(self.seed + 1)),
                self.write_purged(random.Random(self.seed + 2))]

    def grow(self, dice):
        """Tries to add live data once, and returns the status code."""
        events, call = self.batch("kept", dice)
        while (code := self.try_once(call, dice.choice(self.clients))) == "UNAVAILABLE":
            processes.pause(0.02)
        self.ledger["kept"] += events if code == "OK" else []
        return code

    def shrink(self):
        self.purge("kept")

    def differences(self):
        wrong = []
        for stream, noted in self.ledger.items():
            found = processes.wait_for(f"the events of {stream}", lambda name=stream: self.read(name))[0]
            if stream == "limited" and sum(len(data) for _, data in found) > self.share / 2:
                noted = noted[-len(found):]
            if found != [(n, content(n, size)) for n, size in noted]:
                wrong.append(stream)
        return wrong

    def read(self, stream):
        try:
            return [[(int(d.event.id), d.event.binary_data) for d in stored(self.clients[0], stream)]]
        except grpc.RpcError:
            return None


class AgingBlueprint(Aging):
    """Three writers overwrite and delete records of their own. The history has its default limits."""
    PROGRAM = "blueprint"
    PAGE = 4096

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.sizes, self.ledger = {}, {}  # by key; (mark, size) by key
        dice, left = random.Random(self.seed), self.live_bytes
        while left > 0:
            key = f"k/{len(self.sizes)}"
            self.sizes[key] = dice.randint(1, min(200000, self.live_bytes // 8))
            left -= self.put(key, dice) + self.PAGE

    def fits(self, file_system_bytes):
        return (self.disk_bytes - min(192 * MIB, file_system_bytes // 10) - 2 * SEGMENT) // 4

    def setter(self, key, entry):
        return lambda client: client.set(key, content(*entry).decode(), seconds=PATIENCE) and "OK"

    def put(self, key, dice):
        entry = (dice.getrandbits(30), self.sizes[key])
        self.send(self.setter(key, entry), dice)
        self.ledger[key] = entry
        return entry[1]

    def delete(self, key, dice):
        self.send(lambda client: client.delete(key, PATIENCE) and "OK", dice)
        self.ledger.pop(key, None)

    def write(self, keys, dice):
        while True:
            key = dice.choice(keys)
            if dice.random() < 0.05 and key in self.ledger:
                self.delete(key, dice)
            yield self.put(key, dice)

    def writers(self):
        return [self.write(list(self.sizes)[i::3], random.Random(self.seed + i + 1)) for i in range(3)]

    def grow(self, dice):
        key, entry = f"k/more/{len(self.ledger)}", (dice.getrandbits(30), 200000)
        while (code := self.try_once(self.setter(key, entry), dice.choice(self.clients))) == "UNAVAILABLE":
            processes.pause(0.02)
        if code == "OK":
            self.ledger[key] = entry
        return code

    def shrink(self):
        for key in [key for key in self.ledger if key.startswith("k/more/")]:
            self.delete(key, random)

    def differences(self):
        wrong = []
        for client in self.clients:
            found = {key: text for key, (text, _) in client.records("k/", page=10)[0].items()}
            wrong += [key for key in found.keys() | self.ledger.keys()
                      if key not in self.ledger or found.get(key) != content(*self.ledger[key]).decode()]
        return wrong
