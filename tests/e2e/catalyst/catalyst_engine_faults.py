#!/usr/bin/python3
"""Streams in JetStream and Kafka when those servers drop, refuse, forget or fail to answer."""
import queue
import re
import signal

import lib  # noqa: F401
import kafka_broker as kafka
from e2e import actors_pb, check, client, dctl, dctl_ok, events_pb, grpc, main, processes, status_of, wait_for
from nats_server import Nats
from streams import consumed, ids, wait_for_stream

EVENTS = "draft.events.v1.EventService"


class Stream:
    def __init__(self, catalyst, backend, *options, name="far"):
        self.catalyst, self.name = catalyst, name
        self.dctl("streams", "create", name, "--backend", backend, *options)

    def dctl(self, *words):
        return dctl_ok(self.catalyst.address, *words, "--timeout", "30s")

    def publish(self, numbers, size=lambda n: 1000, attributes=None):
        """The answer to one batch. If the call fails, that is its one refusal."""
        request = events_pb.PublishRequest(stream=self.name, batch={"events": [
            actors_pb.CloudEvent(id=str(n), source="/e2e", spec_version="1.0", type="t",
                                 text_data="x" * size(n), attributes=attributes) for n in numbers]})
        with client(self.catalyst.address) as c:
            try:
                return c.unary(f"{EVENTS}/Publish", request, events_pb.PublishResponse, 60)
            except grpc.RpcError as error:
                return events_pb.PublishResponse(refusals=[{"text": error.details()}])

    def store(self, numbers, **options):
        """Sends until all are acknowledged, as a producer does."""
        wait_for("the acknowledgement", lambda: not self.publish(numbers, **options).refusals)

    def numbers(self, *options):
        return ids(self.catalyst, self.name, *options)

    def restart(self):
        self.catalyst.stop()
        self.catalyst.start()
        wait_for_stream(self.catalyst, self.name)


def started(running, backend, url, *options):
    return Stream(running.service("catalyst", [f"--catalyst.engines.{backend}.url={url}"]), backend, *options)


def both(running):
    """(backend, URL, the first sequence at the server, a function that drops those before one)"""
    nats, broker = running.add(Nats()).start(), running.add(kafka.Broker())
    yield ("nats", nats.url, lambda: nats.api("STREAM.INFO.draft-far")["state"]["first_seq"],
           lambda first: nats.api("STREAM.PURGE.draft-far", seq=first))
    yield ("kafka", broker.url, lambda: broker.topics["draft-far"].low + 1,
           lambda first: setattr(broker.topics["draft-far"], "low", first - 1))


def read_slowly(far, n):
    """With little credit, so Catalyst has to stop within its pages."""
    requests, got = queue.SimpleQueue(), []
    requests.put(events_pb.SubscribeRequest(stream=far.name, credit=7, start={"sequence": 1}))
    with client(far.catalyst.address) as c:
        answers = c.bidi(f"{EVENTS}/Subscribe", iter(requests.get, None), events_pb.SubscribeResponse, 120)
        for answer in answers:
            got += [int(d.event.id) for d in answer.deliveries]
            if len(got) == n:
                break
            if answer.deliveries and len(got) % 7 == 0:
                requests.put(events_pb.SubscribeRequest(credit=7))
        requests.put(None)
    return got


def a_backlog_is_read_once(running):
    nats, broker = running.add(Nats()).start(), running.add(kafka.Broker())
    for backend, url, sent in (("nats", nats.url, nats.sent),
                               ("kafka", broker.url, lambda: broker.topics["draft-far"].fetched)):
        far = started(running, backend, url)
        for n in range(0, 500, 100):
            far.store(range(n, n + 100), size=lambda n: 4000)
        for who, read in (("dctl", far.numbers), ("a slow reader", lambda: read_slowly(far, 500))):
            before = sent()
            check(read() == list(range(500)), f"{backend}: {who} gets all events")
            times = (sent() - before) / 2e6
            check(times < 3, f"the server has sent them {times:.1f} times")


def the_facts_are_the_servers(running, servers=both):
    for backend, url, *_ in servers(running):
        far = started(running, backend, url)
        far.store(range(200), size=lambda n: 10)
        far.store(range(200, 205), size=lambda n: 100000)
        far.dctl("streams", "purge", "far", "--keep", "5")

        def facts():
            return far.dctl("streams", "get", "far", "-o", "json").json()
        wait_for("the size of what is left", lambda: 500000 <= int(facts()["bytes"]) < 501000, 120)
        check("interval" in facts()["durability_in_force"].lower(), f"{backend}: it answers before it syncs")


def a_limit_on_bytes_holds(running, servers=both):
    for backend, url, first_there, _ in servers(running):
        far = started(running, backend, url, "--max-bytes", "20KiB")
        for n in range(0, 50, 5):
            far.store(range(n, n + 5))
        check(far.numbers() == list(range(30, 50)), f"{backend}: the newest 20 KiB are kept")
        wait_for("the server to drop the others", lambda: first_there() == 31)
        far.restart()
        far.store(range(50, 55))
        wait_for("the same after a restart", lambda: far.numbers() == list(range(35, 55)))
        full = Stream(far.catalyst, backend, "--max-bytes", "20KiB", "--when-full", "refuse-new", name="full")
        full.store(range(15))
        answer = full.publish(range(15, 30))
        check(answer.accepted == 5 and "bytes_max" in answer.refusals[0].text, "or new events are refused")


def a_limit_on_bytes_keeps_small_events_behind_large_ones(running):
    urls = {backend: f"--catalyst.engines.{backend}.url={url}" for backend, url, *_ in both(running)}
    catalyst = running.service("catalyst", list(urls.values()))
    for backend in ("journal", *urls):
        s = Stream(catalyst, backend, name=backend)
        s.store(range(40), size=lambda n: 60000)
        s.store(range(40, 340), size=lambda n: 200)
        s.dctl("streams", "update", backend, "--max-bytes", "120000")
        wait_for("the new limit", lambda: s.numbers()[0] >= 40)
        check(s.numbers() == list(range(40, 340)), f"{backend}: all that fit are kept")
        s.restart()
        s.store([340], size=lambda n: 60000)
        wait_for("the limit after a restart", lambda: s.numbers()[0] > 40)
        small, each = len(s.numbers()) - 1, 288 if backend == "journal" else 222
        check(abs(small - 60000 // each) <= 2, f"{small} small events fit beside a large one")


def readers_go_on_behind_what_the_server_dropped(running, servers=both):
    for backend, url, _, drop_before in servers(running):
        far = started(running, backend, url)
        far.store(range(30))
        drop_before(11)
        with client(far.catalyst.address) as c:
            request = events_pb.SubscribeRequest(stream="far", credit=20, start={"sequence": 1})
            answers = list(c.bidi(f"{EVENTS}/Subscribe", iter([request]), events_pb.SubscribeResponse, 20))
        check([(a.gap.from_sequence, a.gap.to_sequence) for a in answers if a.HasField("gap")] == [(1, 11)],
              f"{backend}: a subscriber is told of the gap")
        check([d.sequence for a in answers for d in a.deliveries] == list(range(11, 31)), "and gets the rest")
        drop_before(21)
        check(far.numbers("--group", "g", "--count", "10") == list(range(20, 30)), "a group goes on, too")


def one_of_several_nats_servers_is_enough(running):
    nats = running.add(Nats()).start()
    far = started(running, "nats", f"nats://{processes.held_address()}, {nats.url}")
    check(far.publish([1]).accepted == 1, "URLs are separated by commas")


def nats_is_used_again_after_it_refused_the_login(running):
    login = "authorization {user: me, password: %s}"
    nats = running.add(Nats()).start(login % "hunter2")
    far = started(running, "nats", nats.url.replace("//", "//me:hunter2@"))
    far.store([0])
    check(far.numbers() == [0], "the password is right")
    nats.server.stop()
    nats.start(login % "other")
    wait_for("the refusal", lambda: "Authentication" in far.publish([1]).refusals[0].text)
    check("hunter2" not in far.publish([1]).refusals[0].text + far.catalyst.tail(100), "it stays secret")
    nats.server.stop()
    nats.start(login % "hunter2")
    far.store([1])
    check(far.numbers() == [0, 1], "events are stored and read without a restart")


def what_nats_stored_after_the_timeout_stands_once(running):
    nats = running.add(Nats()).start()
    far = started(running, "nats", nats.url)
    far.store([0])
    nats.server.freeze()
    answer = far.publish([1, 2])
    nats.server.process.send_signal(signal.SIGCONT)
    check(answer.accepted == 0 and "may have been stored" in answer.refusals[0].text, "no answer, no promise")
    answer = far.publish([3, 1, 2, 4])
    check((answer.accepted, answer.duplicates) == (4, 2), "sent again they are duplicates")
    check(far.numbers() == [0, 1, 2, 3, 4], "and stand once")
    far.dctl("streams", "update", "far", "--dedupe", "200ms")
    far.store([5])
    check(nats.api("STREAM.INFO.draft-far")["config"]["duplicate_window"] == 200e6, "the windows are equal")
    wait_for("the end of the window", lambda: far.publish([5]).duplicates == 0)
    far.dctl("streams", "update", "far", "--dedupe", "0")
    far.store([6, 6])
    check(far.numbers()[5:] == [5, 5, 6, 6], "outside of the stream's window nothing is a duplicate")


def a_service_keeps_its_events_while_nats_is_away(running):
    """Each event belongs in two streams. The one in the journal would not notice a repetition."""
    nats = running.add(Nats()).start()
    far = started(running, "nats", nats.url, "--take", "type=echo.spoken")
    catalyst = far.catalyst
    Stream(catalyst, "journal", "--take", "type=echo.spoken", "--dedupe", "0", name="near")
    echo = running.service("echo", [f"--brokers.catalyst.url=http://{catalyst.address}"])
    said = []

    def speak(count):
        with client(echo.address) as c:
            for _ in range(count):
                said.append(str(len(said)))
                c.speak(said[-1])

    def heard(stream):
        return consumed(catalyst, stream, keep=lambda event: event["data"])

    catalyst.stop()
    nats.server.stop()
    speak(100)
    catalyst.spawn().listening()
    # The log has only the first reason of a failing check, which may be that Catalyst is away.
    wait_for("the reason", lambda: b"100 published events wait for their stream: stream 'far' is away"
             in processes.http(echo.url("/readyz"))[2])
    speak(10)
    wait_for("that the other stream goes on", lambda: heard("near") == said)
    nats.start()
    wait_for("an empty outbox", lambda: speak(1) or echo.metric("chassis_broker_outbox_events") <= 1)
    wait_for("the last event", lambda: echo.metric("chassis_broker_outbox_events") == 0)
    check(heard("far") == said, "the stream in NATS has every event, in order")
    check(heard("near") == said, "the other stream has each event once")
    nats.server.stop()
    wait_for("that Catalyst notices", lambda: catalyst.output().count("a stream is unavailable") > 1)
    speak(1)
    wait_for("a refusal without a wait for NATS", lambda: "backend 'nats' does not answer" in echo.output())
    nats.start()
    wait_for("the kept event", lambda: echo.metric("chassis_broker_outbox_events") == 0, 60)
    check(heard("far") == said, "an outage while Catalyst runs loses none either")
    check(echo.metric("chassis_broker_refused_total") == 0, "the service has dropped none")


def an_event_too_large_for_nats_is_refused_alone(running):
    far = started(running, "nats", running.add(Nats()).start("max_payload: 5000").url)
    answer = far.publish(range(3), lambda n: 6000 if n == 1 else 10)
    check([r.index for r in answer.refusals] == [1] and "max_payload, 5000" in answer.refusals[0].text,
          answer.refusals[0].text)
    check(answer.refusals[0].code != grpc.StatusCode.UNAVAILABLE.value[0], "to send it again is of no use")
    check(answer.last_sequence == 2 and far.numbers() == [0, 2], "the others are stored")
    answer = far.publish([7, 7, 8], lambda n: 6000 if n == 7 else 10)
    check(answer.accepted == 1, "a duplicate of a refused event is not acknowledged")


def kafka_keeps_events_for_as_long_as_catalyst_says(running):
    broker = running.add(kafka.Broker())
    broker.topics["draft-old"] = kafka.Topic({"min.insync.replicas": "2"})
    far = started(running, "kafka", broker.url)
    Stream(far.catalyst, "kafka", name="old")
    for name, topic in broker.topics.items():
        check(topic.config.get("retention.ms") == topic.config.get("retention.bytes") == "-1", name)
    check(broker.topics["draft-old"].config["min.insync.replicas"] == "2", "other settings stay")
    check(far.publish([0], lambda n: (1 << 20) - 30).accepted == 1, "the largest event fits")


def names_do_not_collide_in_kafka(running):
    broker = running.add(kafka.Broker())
    catalyst = started(running, "kafka", broker.url).catalyst
    streams = [Stream(catalyst, "kafka", name=name) for name in ("a.b.c", "a_b.c", "a.b_c")]
    for n, stream in enumerate(streams):
        stream.store([n])
    check([s.numbers() for s in streams] == [[0], [1], [2]], "each has its own events")
    streams[0].dctl("streams", "delete", "a.b.c")
    wait_for("the topic to go", lambda: "draft-a.b.c" not in broker.topics)
    streams[1].restart()
    check(streams[1].numbers() == [1], "also when the other name is free again")


def explain_readiness(catalyst):
    return processes.http(catalyst.url("/readyz"))[2].decode()


def a_long_list_of_servers_shows_no_password(running):
    nats = running.add(Nats()).start()
    far = started(running, "nats", ",".join([nats.url.replace("://", f"://catalyst:{'hunter' * 10}@")] * 7))
    far.catalyst.stop()
    nats.remove()
    far.catalyst.start()
    text = wait_for("the cause", lambda: re.search("connect to.*", explain_readiness(far.catalyst)), 120)[0]
    check("hunter" not in text + far.catalyst.output(), text)


def a_password_that_splits_the_list_is_not_shown(running):
    nats = running.add(Nats()).start()
    for separator in ", ":
        url = nats.url.replace("://", f"://catalyst:hunter{separator}hunter@")
        catalyst = running.service("catalyst", [f"--catalyst.engines.nats.url={url}"])
        refused = dctl(catalyst.address, "--timeout=60s", "streams", "create", "far", "--backend", "nats")
        text = refused.err + explain_readiness(catalyst) + catalyst.output()
        check("hunter" not in text and "a comma or a space" in text, text)


def a_wrong_address_is_named_and_not_tried_without_a_pause(running):
    """Each attempt wakes a thread of the library, and that is a write."""
    broker, wrong = running.add(kafka.Broker()), processes.held_address()
    broker.advertise(int(wrong.rpartition(":")[2]))
    catalyst = running.service("catalyst", [f"--catalyst.engines.kafka.url={broker.url}"])
    refused = dctl(catalyst.address, "--timeout=60s", "streams", "create", "far", "--backend", "kafka")
    check(refused.code != 0 and wrong in refused.err, refused.err)
    with open(f"/proc/{catalyst.server.pid}/io", encoding="ascii") as f:
        writes = int(re.search(r"syscw: (\d+)", f.read())[1])
    check(writes < 3000, f"{writes} writes")


def a_corrected_address_of_kafka_is_used(running):
    broker = running.add(kafka.Broker())
    far = started(running, "kafka", broker.url)
    far.store([1])
    right, wrong = broker.server_address[1], processes.held_address()

    def has_failed():
        """A client may connect again without asking for the addresses, so it keeps the right one."""
        broker.advertise(int(wrong.rpartition(":")[2]))
        return f"{wrong} failed" in far.catalyst.output()
    wait_for("the failure", has_failed, 120, 1)
    broker.advertise(right)
    far.store([2])
    check(far.numbers() == [1, 2], "events are stored and read without a restart")


def a_stream_that_cannot_be_opened_is_named_with_the_cause(running):
    broker = running.add(kafka.Broker())
    far = started(running, "kafka", broker.url)
    far.store([1])
    right, wrong = broker.server_address[1], processes.held_address()
    broker.advertise(int(wrong.rpartition(":")[2]))
    far.catalyst.stop()  # or a client might keep the right address
    far.catalyst.start()
    wait_for("the cause", lambda: re.search(f"not open.*{wrong}", explain_readiness(far.catalyst)), 120)
    check("may remove events" not in far.catalyst.output(), "the log does not blame the topic's settings")
    listed = dctl(far.catalyst.address, "streams", "list")
    check(listed.code == 0 and "stream 'far' is left out" in listed.err, listed.err)
    broker.advertise(right)
    far.store([2])
    check(far.numbers() == [1, 2], "events are stored and read without a restart")


def a_corrected_address_of_the_coordinator_is_used(running):
    broker = running.add(kafka.Broker())
    broker.of_groups = coordinator = running.add(kafka.Broker(beside=broker))
    right = coordinator.server_address[1]
    coordinator.advertise(int(processes.held_address().rpartition(":")[2]))
    far = started(running, "kafka", broker.url)
    far.store([1])
    wait_for("the cause", lambda: re.search("claim.*refused", explain_readiness(far.catalyst)), 120)
    coordinator.advertise(right)
    wait_for("the claim", lambda: broker.topics["draft-far"].commits, 120)
    check(far.numbers() == [1], "the stream is whole")


def a_missing_right_on_the_owners_stays_named(running):
    broker = running.add(kafka.Broker())
    broker.coordinator = lambda _: kafka.pack("hiSi", 30, -1, "", -1)  # GROUP_AUTHORIZATION_FAILED
    far = started(running, "kafka", broker.url)
    line = wait_for("the check", lambda: re.search("the owner of a stream.*", far.catalyst.output()), 120)[0]
    check("Group authorization failed" in line, line)


def kafka_answers_strangely(running):
    broker = running.add(kafka.Broker())
    far = started(running, "kafka", broker.url)
    far.store([0])
    broker.script = [(True, kafka.DUPLICATE)] * 99
    answer = far.publish(range(1, 100))
    check((answer.accepted, answer.last_sequence) == (99, 100), "without offsets the sequences are right")
    for n, what, script in ((100, "acknowledged but not stored", (False, kafka.DUPLICATE)),
                            (101, "a fatal error", (False, kafka.OUT_OF_ORDER)),
                            (102, "stored but not acknowledged", (True, kafka.UNKNOWN_ERROR))):
        broker.script = [script]
        check(far.publish([n]).accepted == 0, f"{what}: the event is refused")
        far.store([n])
        check(far.numbers() == list(range(n + 1)), "sent again it stands once")


def a_window_that_could_not_be_set_is_set_later(running):
    nats = running.add(Nats()).start()
    far = started(running, "nats", nats.url)
    far.store([0])
    far.dctl("streams", "update", "far", "--dedupe", "1m")
    nats.server.freeze()
    answer = far.publish([1, 2])
    nats.server.process.send_signal(signal.SIGCONT)
    far.store([1, 2])
    check(answer.accepted == 0 and far.numbers() == [0, 1, 2], "what is sent again stands once")


def a_silent_server_does_not_hold_up_the_end(running):
    nats = running.add(Nats()).start()
    far = started(running, "nats", nats.url)
    far.store([0])
    nats.server.freeze()
    with client(far.catalyst.address) as c:
        request = events_pb.ReadRequest(stream="far", start={"time_ns": 5})
        for _ in range(10):
            status_of(lambda: c.unary(f"{EVENTS}/Read", request, events_pb.ReadResponse, 0.1))
    code = far.catalyst.server.stop()
    nats.server.process.send_signal(signal.SIGCONT)
    check(code == 0, "reads that wait for it time out together")


def readers_of_many_streams_do_not_hold_up_the_end(running):
    nats = running.add(Nats()).start()
    catalyst = running.service("catalyst", [f"--catalyst.engines.nats.url={nats.url}"])
    for number in range(8):
        far = Stream(catalyst, "nats", name=f"far{number}")
        far.store([0])
        check(far.numbers() == [0], f"{far.name} is read")
    nats.server.freeze()
    check(catalyst.stop() == 0, "it ends in order")


def streams_that_cannot_be_opened_do_not_hold_up_the_end(running):
    broker = running.add(kafka.Broker())
    catalyst = running.service("catalyst", [f"--catalyst.engines.kafka.url={broker.url}"])
    for number in range(8):
        Stream(catalyst, "kafka", name=f"far{number}")
    catalyst.stop()
    broker.remove()
    catalyst.spawn().listening()
    wait_for("the first attempt", lambda: "Connection refused" in catalyst.output())
    check(catalyst.stop() == 0, "it ends in order")


def deleted_and_delayed_events_are_passed_over(running):
    nats = running.add(Nats()).start()
    far = started(running, "nats", nats.url)
    far.store(range(5))
    for sequence in (2, 5):
        nats.api("STREAM.MSG.DELETE.draft-far", seq=sequence)
    far.restart()
    delayed = {"delayms": actors_pb.CloudEvent.CloudEventAttributeValue(ce_integer=3600000)}
    far.store([9], attributes=delayed)
    check(far.publish([5]).accepted == 1 and far.numbers() == [0, 2, 3, 5], "the others are read")


def groups_miss_nothing_after_a_server_lost_events(running):
    for noticed_while_running in (True, False):
        broker = running.add(kafka.Broker())
        far = started(running, "kafka", broker.url)
        far.store(range(5))
        check(far.numbers("--group", "g", "--count", "5") == list(range(5)), "a group is at the end")
        far.dctl("streams", "purge", "far")
        wait_for("the purge", lambda: broker.topics["draft-far"].low == 5)
        broker.topics["draft-far"] = kafka.Topic({})
        if noticed_while_running:
            for numbers in (range(10, 18), [18], [3]):
                answer = far.publish(numbers)
                check(answer.accepted == 0 and "has lost events" in answer.refusals[0].text,
                      f"{numbers} is not acknowledged")
        far.restart()
        far.store(range(10, 18))
        far.restart()
        check(far.numbers() == list(range(10, 18)), "after a restart the stream goes on")
        check(far.numbers("--group", "g", "--count", "8") == list(range(10, 18)), "and the group gets all")


if __name__ == "__main__":
    main(a_backlog_is_read_once, the_facts_are_the_servers, a_limit_on_bytes_holds,
         a_limit_on_bytes_keeps_small_events_behind_large_ones, readers_go_on_behind_what_the_server_dropped,
         one_of_several_nats_servers_is_enough, nats_is_used_again_after_it_refused_the_login,
         what_nats_stored_after_the_timeout_stands_once, an_event_too_large_for_nats_is_refused_alone,
         a_service_keeps_its_events_while_nats_is_away, kafka_keeps_events_for_as_long_as_catalyst_says,
         names_do_not_collide_in_kafka, kafka_answers_strangely, a_window_that_could_not_be_set_is_set_later,
         deleted_and_delayed_events_are_passed_over, groups_miss_nothing_after_a_server_lost_events,
         a_silent_server_does_not_hold_up_the_end, readers_of_many_streams_do_not_hold_up_the_end,
         streams_that_cannot_be_opened_do_not_hold_up_the_end, a_missing_right_on_the_owners_stays_named,
         a_corrected_address_of_kafka_is_used, a_wrong_address_is_named_and_not_tried_without_a_pause,
         a_corrected_address_of_the_coordinator_is_used, a_long_list_of_servers_shows_no_password,
         a_stream_that_cannot_be_opened_is_named_with_the_cause,
         a_password_that_splits_the_list_is_not_shown)
