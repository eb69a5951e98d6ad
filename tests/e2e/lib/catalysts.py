"""Clusters of Catalyst on loopback, and clients that go on at another node."""
import itertools
import queue
from pathlib import Path

from e2e import Failed, dctl, events_pb, grpc, processes, run, wait_for
from worker import Worker

EVENTS = "draft.events.v1"
SMALL = ["--catalyst.journal.segment-bytes=4MiB", "--service.limits.wait=0"]  # no call is shed
PASSING = ("UNAVAILABLE", "DEADLINE_EXCEEDED", "CANCELLED", "RESOURCE_EXHAUSTED")
PATIENCE = 120  # seconds


def leads(node):
    return node.alive() and b"\ncatalyst_leading 1" in processes.http(node.url("/metrics"), seconds=1)[2]


class Catalysts(processes.Cluster):
    """Nodes that start from raft.members."""

    def __init__(self, running, flags=(), start=True):
        super().__init__(3, [*SMALL, "--service.logging.level=info", *flags], start=False)
        running.add(self)
        for node in self.nodes:
            node.program = "catalyst"
        if start:
            self.start()

    def leader(self, but=None):
        return next((node for node in self.living() if node is not but and leads(node)), None)

    def led(self, but=None):
        return wait_for("a leader", lambda: self.leader(but), PATIENCE, 0.05)


def ask(endpoint, *words):
    """A command that may be repeated, also while the leader changes."""
    def once():
        done = dctl(endpoint, *words)
        passing = any(word in done.err.lower() for word in ("leader", "leading", "unavailable", "deadline"))
        if done.code != 0 and not passing:
            raise Failed(f"dctl {' '.join(words)}: {done.code} {done.err}")
        return done if done.code == 0 else None
    return wait_for(f"dctl {' '.join(words)}", once, PATIENCE, 0.05)


def join(running, endpoint, name, flags=(), *how, start=True, **options):
    """A new node of the cluster at `endpoint`."""
    node = running.add(processes.service("catalyst", [*SMALL, f"--raft.node-id={name}", *flags], name=name,
                                         **options))

    def enter():
        added = dctl(endpoint, "cluster", "add", f"{name}@{node.address}", *how)
        Path(f"{node.directory}/join").write_text(added.out, encoding="utf-8")
        done = added if added.code != 0 else run([*node.argv(), "--join", "join"], cwd=node.directory)
        print(done.err, end="")
        return done.code == 0
    wait_for(f"the joining of {name}", enter, PATIENCE, 0.2)
    return node.start(PATIENCE) if start else node


def batch(stream, numbers, size=0):
    request = events_pb.PublishRequest(stream=stream)
    for n in numbers:
        request.batch.events.add(id=str(n), source="/e2e", spec_version="1.0", type="t", text_data="x" * size)
    return request


class Session(Worker):
    """One stream after the other, each at the next node. A silent one ends by its deadline."""

    def __init__(self, addresses, stream):
        super().__init__(addresses)
        self.name_of_stream, self.requests = stream, None

    def step(self):
        self.turn += 1
        self.requests = queue.SimpleQueue()
        self.stream = self.client().bidi(f"{EVENTS}.{self.METHOD}", iter(self.requests.get, None),
                                         self.ANSWER, 2 + self.turn / 10)
        try:
            self.begin()
            for answer in self.stream:
                self.take(answer)
        except grpc.RpcError as error:
            if error.code().name not in PASSING:
                raise
            self.stopping.wait(0.02)
        finally:
            self.requests.put(None)


class Producer(Session):
    """Events 1, 2 … in batches, four unanswered. Those without an answer are sent again."""
    METHOD, ANSWER, BATCH = "EventService/PublishStream", events_pb.PublishResponse, 5

    def __init__(self, addresses, stream):
        super().__init__(addresses, stream)
        self.acked, self.next, self.last = 0, None, None

    def send(self):
        numbers = list(itertools.islice(self.next, self.BATCH))
        if self.last is None or numbers[-1] <= self.last:
            self.requests.put(batch(self.name_of_stream, numbers))

    def begin(self):
        self.next = itertools.count(self.acked + 1)
        for _ in range(4):
            self.send()

    def take(self, answer):
        if answer.refusals:
            raise Failed(f"an event was refused: {answer.refusals[0]}")
        self.acked += answer.accepted
        self.stopping.wait(0.02)
        self.send()

    def goes_on(self):
        wanted = self.acked + 10 * self.BATCH
        wait_for("more acknowledged events", lambda: self.error or self.acked >= wanted, PATIENCE)
        if self.error:
            raise self.error

    def settle(self):
        """Ends with all that was sent acknowledged, and returns its count."""
        self.last = self.acked + 20 * self.BATCH
        wait_for("the last answers", lambda: self.error or self.acked == self.last, PATIENCE)
        self.finish()
        return self.acked


class Subscriber(Session):
    METHOD, ANSWER = "EventService/Subscribe", events_pb.SubscribeResponse

    def __init__(self, addresses, stream):
        super().__init__(addresses, stream)
        self.seen, self.start_at = [], events_pb.Start(sequence=1)

    def begin(self):
        self.requests.put(events_pb.SubscribeRequest(stream=self.name_of_stream, start=self.start_at,
                                                     credit=1 << 40))

    def take(self, answer):
        if answer.HasField("gap"):
            raise Failed(f"a gap: {answer.gap}")
        self.seen += [int(d.event.id) for d in answer.deliveries]
        self.start_at = events_pb.Start(sequence=answer.next_sequence, epoch=answer.epoch)


class Member(Session):
    """Of the group `g`."""
    METHOD, ANSWER = "GroupService/Join", events_pb.JoinResponse

    def __init__(self, addresses, stream):
        super().__init__(addresses, stream)
        self.seen = set()

    def begin(self):
        self.requests.put(events_pb.JoinRequest(stream=self.name_of_stream, group="g", credit=1 << 30))

    def take(self, answer):
        self.seen |= {int(d.event.id) for d in answer.deliveries}
        self.requests.put(events_pb.JoinRequest(
            answers=[events_pb.Answer(sequence=d.sequence) for d in answer.deliveries]))


class Load:
    """A producer, a subscriber and a member of a group on a new stream."""

    def __init__(self, running, addresses, stream="load", *how):
        endpoint = ",".join(addresses)
        ask(endpoint, "streams", "create", stream, "--dedupe", "1h", *how)
        ask(endpoint, "groups", "create", f"{stream}/g", "--from", "earliest", "--deliveries", "1000",
            "--ack-wait", "2s")
        self.workers = [kind(addresses, stream) for kind in (Producer, Subscriber, Member)]
        self.producer, self.subscriber, self.member = self.workers
        running.add(self)
        for worker in self.workers:
            worker.start()
        self.producer.goes_on()

    def judge(self):
        """What went wrong, or None."""
        all_of_them = list(range(1, self.producer.settle() + 1))
        for reader in self.workers[1:]:
            wait_for("the last events", lambda: reader.error or len(reader.seen) >= len(all_of_them),
                     PATIENCE)
            reader.finish()
        if self.subscriber.seen != all_of_them:
            at = next(i for i, n in enumerate(self.subscriber.seen, 1) if n != i)
            return f"sequence {at} holds event {self.subscriber.seen[at - 1]}"
        return None if self.member.seen == set(all_of_them) else "the group has missed events"

    def remove(self):
        for worker in self.workers:
            worker.stopping.set()
            if worker.stream:
                worker.stream.cancel()
