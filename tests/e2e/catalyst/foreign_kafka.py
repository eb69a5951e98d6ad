#!/usr/bin/python3
"""Streams in a real Kafka, through Catalyst's own calls. Kafka's start is expensive, so the checks
with one broker are the steps of one case."""
import json
import threading

import lib  # noqa: F401
import catalyst_engine_access as access
import catalyst_engine_faults as faults
from catalysts import PATIENCE, Catalysts, Load
from certificates import Authority
from e2e import (ALL, Client, Failed, Running, actors_pb, check, dctl, events_pb, grpc, heavy, main, note,
                 wait_for)
from failover import nothing_is_lost
from kafka_broker import scram_refusal
from kafka_server import GROUP, TOPIC, Kafka
from streams import ids, wait_for_stream

PRODUCE = "core.message_broker.actors.v1.Producer/Produce"
SUBSCRIBE = "draft.events.v1.EventService/Subscribe"


def event(n):
    return actors_pb.CloudEvent(id=str(n), source="/e2e", spec_version="1.0", type="far.made",
                                text_data=f"event {n}")


def produce(client, numbers, seconds=60):
    """Single events; the answers in their order."""
    requests = (actors_pb.ProduceRequest(message=event(n)) for n in numbers)
    return list(client.bidi(PRODUCE, requests, actors_pb.ProduceResponse, seconds))


def acknowledged(answers):
    return [int(a.id) for a in answers if not a.HasField("refusal")]


class Subscription:
    """What a subscriber was given so far, as (sequence, number)."""

    def __init__(self, client, **start):
        self.given, self.more, self.over = [], threading.Condition(), threading.Event()
        request = events_pb.SubscribeRequest(stream="far", credit=100000, progress_ms=100,
                                             start=events_pb.Start(**start))

        def requests():
            yield request
            self.over.wait()

        self.stream = client.bidi(SUBSCRIBE, requests(), events_pb.SubscribeResponse)
        self.standing, self.error = False, None
        self.thread = threading.Thread(target=self.follow, daemon=True)
        self.thread.start()

    def follow(self):
        try:
            for answer in self.stream:
                with self.more:
                    self.standing = True
                    for delivery in answer.deliveries:
                        self.given.append((delivery.sequence, int(delivery.event.id)))
                        if delivery.event.text_data != f"event {delivery.event.id}":
                            raise Failed(f"not what was sent: {delivery.event}")
                    self.more.notify_all()
        except (grpc.RpcError, Failed) as error:
            self.error = error

    def wait(self, n):
        with self.more:
            self.more.wait_for(lambda: len(self.given) >= n or self.error, 60)
        if self.error:
            raise Failed(f"the subscription ended: {self.error}")
        return self.given

    def end(self):
        self.over.set()
        self.stream.cancel()
        self.thread.join(10)


def subscribed(client, n):
    """The first n events of the stream."""
    subscription = Subscription(client, earliest=True)
    given = list(subscription.wait(n))
    subscription.end()
    return given


def in_order(n):
    return [(i + 1, i) for i in range(n)]


def started(running, kafka):
    catalyst = running.service("catalyst", [f"--catalyst.engines.kafka.url={kafka.url}"])
    made = dctl(catalyst.address, "streams", "create", "far", "--backend", "kafka", "--take",
                "type=far.>", "--timeout", "30s")
    check(made.code == 0, "a stream with backend kafka is made " + made.err)
    return catalyst


def a_stream_in_kafka(running, kafka):
    catalyst = started(running, kafka)
    client = Client(catalyst.address)
    live = Subscription(client, new=True)
    wait_for("the subscription", lambda: live.standing)
    check(acknowledged(produce(client, range(300))) == list(range(300)),
          "300 single events are acknowledged, each by its id, in order")
    check(live.wait(300) == in_order(300), "a subscriber that stood there is given each of them")
    live.end()
    check(subscribed(client, 300) == in_order(300), "and so is one that comes later")
    check(acknowledged(produce(client, range(290, 310))) == list(range(290, 310)),
          "events that are sent again are acknowledged")
    check(ids(catalyst, "far") == list(range(310)), "and not stored again")
    group = ("far", "--group", "g", "--count")
    check(len(ids(catalyst, *group, "310")) == 310, "a group is given each of them")
    client.close()
    catalyst.stop()
    catalyst.start()
    wait_for_stream(catalyst, "far", 60)
    client = Client(catalyst.address)
    check(subscribed(client, 310) == in_order(310), "they are there after a restart of Catalyst")
    check(acknowledged(produce(client, range(300, 320))) == list(range(300, 320)) and
          ids(catalyst, "far") == list(range(320)), "which still knows what it had")
    check(ids(catalyst, *group, "10") == list(range(310, 320)), "and where its group stood")
    client.close()


def killed_while_producing(running, kafka):
    catalyst = started(running, kafka)
    done = 0
    for _ in range(3 if ALL else 1):
        client = Client(catalyst.address)
        stream = client.bidi(PRODUCE, (actors_pb.ProduceRequest(message=event(n))
                                       for n in range(done, done + 5000)),
                             actors_pb.ProduceResponse)
        until = done + 700
        try:
            for answer in stream:
                if answer.HasField("refusal") or answer.id != str(done):
                    raise Failed(f"event {done}: {answer}")
                done += 1
                if done == until:
                    catalyst.kill()
        except grpc.RpcError:
            pass
        client.close()
        catalyst.start()
        wait_for_stream(catalyst, "far", 60)
        kept = ids(catalyst, "far")
        check(kept[:done] == list(range(done)) and kept == list(range(len(kept))),
              f"{done} were acknowledged, {len(kept)} are there, each once and in order")
    client = Client(catalyst.address)
    check(acknowledged(produce(client, range(done, done + 100))) == list(range(done, done + 100)),
          "those without an answer are sent again")
    kept = ids(catalyst, "far")
    check(kept == list(range(max(len(kept), done + 100))), "and stored once")
    client.close()


def without_brokers_events_are_refused(running):
    kafka = running.add(Kafka()).start()
    catalyst = started(running, kafka)
    client = Client(catalyst.address)
    check(acknowledged(produce(client, range(6))) == list(range(6)), "six events are acknowledged")
    kafka.nodes[0].kill()
    answers = produce(client, [6])
    check(len(answers) == 1 and answers[0].HasField("refusal"),
          f"without brokers an event is refused: {answers[0].refusal.text}")
    near = dctl(catalyst.address, "events", "produce", "--type", "near.made", "{}")
    check(near.code == 0, "what goes elsewhere is stored")
    client.close()
    wait_for("the report of the check", lambda: "a stream is unavailable" in catalyst.output())
    check(catalyst.stop() == 0, "it stops in order")
    catalyst.start()
    client = Client(catalyst.address)
    wait_for("the refusal", lambda: produce(client, [6])[0].refusal.code ==
             grpc.StatusCode.UNAVAILABLE.value[0])
    check(True, "started without brokers Catalyst refuses what the stream takes")
    kafka.start()
    wait_for_stream(catalyst, "far", 60)
    check(acknowledged(produce(client, [6])) == [6] and ids(catalyst, "far") == list(range(7)),
          "it opens when they are back, and nothing of it went elsewhere")
    client.close()


def a_group_goes_on_at_the_next_leader(running, kafka):
    cluster = Catalysts(running, [f"--catalyst.engines.kafka.url={kafka.url}"])
    load = Load(running, cluster.addresses, "far", "--backend", "kafka", "--timeout", "50s")
    wait_for("the group's first events", lambda: load.member.seen, PATIENCE)
    cluster.led().kill()
    load.producer.goes_on()
    wrong = load.judge()
    check(wrong is None, wrong or "the events are there once and in order, and the group has missed none")


def the_promises_of_all_engines_hold(running, kafka):
    def with_its_ends(_):
        yield ("kafka", kafka.url, lambda: kafka.first_offset("draft-far") + 1,
               lambda first: kafka.drop_before("draft-far", first - 1))
    for case in (faults.a_limit_on_bytes_holds, faults.readers_go_on_behind_what_the_server_dropped,
                 faults.the_facts_are_the_servers):
        run_step(kafka, case, with_its_ends)
    run_step(kafka, access.a_stream_has_one_catalyst, lambda _: [("kafka", kafka.url)])


def topics_get_their_names_and_settings(running, kafka):
    kafka.create("draft-old", config={"segment.ms": "3600000"})
    far = faults.started(running, "kafka", kafka.url)
    wait_for("the claim in a new Kafka", lambda: kafka.committed("draft-owners", "draft-far"), PATIENCE)
    faults.Stream(far.catalyst, "kafka", name="old")
    for topic in ("draft-far", "draft-old"):
        wait_for(f"no retention for {topic}", lambda: kafka.config(topic)["retention.ms"] == "-1")
    check(kafka.config("draft-old")["segment.ms"] == "3600000", "other settings stay")
    far.store([0], size=lambda n: (1 << 20) - 30)
    check(far.numbers() == [0], "the largest event fits")
    streams = [faults.Stream(far.catalyst, "kafka", name=name) for name in ("a.b", "a_b")]
    for n, stream in enumerate(streams):
        stream.store([n])
    check([s.numbers() for s in streams] == [[0], [1]], "names that collide in Kafka have their own events")
    streams[0].dctl("streams", "delete", "a.b")
    wait_for("the topic to go", lambda: "draft-a.b" not in kafka.topics())


def a_backlog_is_read(running, kafka):
    far = faults.started(running, "kafka", kafka.url)
    for n in range(0, 2000, 200):
        far.store(range(n, n + 200), size=lambda n: 4000)
    check(far.numbers() == list(range(2000)), "more than the library fetches ahead is read whole")


def a_login_needs_only_the_documented_rights(running, kafka, ca):
    catalyst = access.secured(running, "kafka", kafka.secure_url, ca)
    refusal = access.create(catalyst, "kafka")
    check("authorization failed" in refusal.err, f"without rights: {refusal.err}")
    kafka.allow("me", TOPIC, "draft-", "create", "read", "write", "delete", "alter-configs")
    wait_for("the rights", lambda: access.create(catalyst, "kafka").code == 0)
    wait_for("the missing right", lambda: "Group authorization failed" in catalyst.output(), PATIENCE)
    kafka.allow("me", GROUP, "draft-owners", "read")
    catalyst.stop()
    catalyst.start()
    wait_for_stream(catalyst, "far", PATIENCE)
    check(access.produce(catalyst, 1).code == 0 and ids(catalyst, "far") == [1], "with TLS and PLAIN")
    wait_for("its claim", lambda: kafka.committed("draft-owners", "draft-far") != "", PATIENCE)
    dctl(catalyst.address, "streams", "purge", "far")
    wait_for("the purge", lambda: kafka.first_offset("draft-far") == 1)
    dctl(catalyst.address, "streams", "delete", "far")
    wait_for("the deletion", lambda: "draft-far" not in kafka.topics())
    check("remove events by itself" not in catalyst.output(), "its settings are checked")
    scram = access.secured(running, "kafka", kafka.secure_url, ca, "mechanism=scram-sha-512")

    def works_or_advises():
        done = dctl(scram.address, "streams", "create", "other", "--backend", "kafka", "--timeout", "1s")
        if "librdkafka" in scram_refusal():
            return scram_refusal() in scram.output()
        return done.code == 0 or "exists" in done.err
    wait_for("SCRAM, or the advice on it", works_or_advises, PATIENCE)
    scram.kill()
    check(all(json.loads(line) and "hunter2" not in line for line in scram.output().splitlines()),
          "the log is JSON, without the password")


def run_step(kafka, step, *arguments):
    """With Catalysts of its own. It leaves no topics behind."""
    note(step.__name__.replace("_", " "))
    running = Running()
    try:
        step(running, *arguments)
    except Exception:
        running.show()
        raise
    finally:
        running.end()
    for topic in kafka.topics():
        if topic.startswith("draft-"):
            kafka.delete(topic)
            wait_for("its claim to go", lambda: kafka.committed("draft-owners", topic) == "")


@heavy("Java")
def one_broker(running):
    authority = Authority(running.directory("tls"))
    patient = {"broker.session.timeout.ms": 600000}  # on a busy machine its heartbeats are late
    kafka = running.add(Kafka(1, patient).secure(authority, {"me": "hunter2"})).start()
    for step in (topics_get_their_names_and_settings, a_stream_in_kafka, killed_while_producing,
                 a_backlog_is_read, the_promises_of_all_engines_hold, a_group_goes_on_at_the_next_leader):
        run_step(kafka, step, kafka)
    run_step(kafka, a_login_needs_only_the_documented_rights, kafka, f"tls.ca={authority.ca}")


@heavy("Java")
def leaders_are_killed(running):
    kafka = running.add(Kafka(3, {"min.insync.replicas": 2})).start()
    far = faults.started(running, "kafka", kafka.url, "--dedupe", "1h")

    def heal():
        if "draft-late" not in kafka.topics():
            wait_for("that the broker is missed", lambda: all(n.sees(2) for n in kafka.living()), PATIENCE)
            faults.Stream(far.catalyst, "kafka", name="late")
            check(kafka.topics()["draft-late"][1] == 3, "a stream that is made meanwhile has three replicas")
        kafka.start()
        wait_for("three replicas in sync", lambda: kafka.topics()["draft-far"][2] == 3, PATIENCE, 0.2)
    nothing_is_lost(far.catalyst, lambda: kafka.leader("draft-far").kill(), heal, rounds=2)
    kafka.create("draft-single")
    faults.Stream(far.catalyst, "kafka", name="single")
    wait_for("the warning of one replica", lambda: "too few replicas" in far.catalyst.output())


main(one_broker, *[leaders_are_killed, without_brokers_events_are_refused] * ALL)
