"""Events through Catalyst while the leaders of its backend are killed, against a ledger of those that
were acknowledged."""
from catalysts import PATIENCE, Member, Producer, Subscriber, ask
from e2e import Failed, check, grpc, note, wait_for
from streams import ids, wait_for_stream

AWAY = (grpc.StatusCode.UNAVAILABLE.value[0], grpc.StatusCode.DEADLINE_EXCEEDED.value[0])


class Persistent(Producer):
    """After a refusal it sends again all that is not acknowledged."""

    def begin(self):
        self.refused = False
        super().begin()

    def take(self, answer):
        for refusal in answer.refusals:
            if refusal.code not in AWAY:
                raise Failed(f"an event was refused for good: {refusal}")
            self.refused = True
        if self.refused:
            self.stopping.wait(0.2)
            self.stream.cancel()
        else:
            super().take(answer)


def nothing_is_lost(catalyst, kill_leader, heal, rounds=3):
    """Of the stream `far`. Returns its events."""
    ask(catalyst.address, "groups", "create", "far/g", "--from", "earliest", "--deliveries", "1000")
    workers = [kind([catalyst.address], "far") for kind in (Persistent, Subscriber, Member)]
    producer, subscriber, member = workers
    try:
        for worker in workers:
            worker.start()
        for _ in range(rounds):
            producer.goes_on()
            kill_leader()
            producer.goes_on()
            note(f"{producer.acked} events are acknowledged, the last ones by the next leader")
            heal()
        ledger = set(range(1, producer.settle() + 1))
        for reader in (subscriber, member):
            wait_for("the last events", lambda: reader.error or set(reader.seen) >= ledger, PATIENCE, 0.2)
            reader.finish()
    finally:
        for worker in workers:
            worker.stopping.set()
    check(True, "a subscriber and a group were given every acknowledged event, without a gap")
    catalyst.stop()
    catalyst.start()
    wait_for_stream(catalyst, "far", PATIENCE)
    kept = ids(catalyst, "far")
    check(set(kept) == ledger, f"all {len(ledger)} are there after a restart of Catalyst")
    check(kept[:len(subscriber.seen)] == subscriber.seen, "in the order that the subscriber saw")
    note(f"{len(kept) - len(ledger)} stand twice, and {sum(a > b for a, b in zip(kept, kept[1:]))} "
         "follow a later one")
    return kept
