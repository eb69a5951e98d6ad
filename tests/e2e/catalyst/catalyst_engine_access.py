#!/usr/bin/python3
"""Streams in JetStream and Kafka: who owns them, how Catalyst gets in, and how it says that they are away."""
import json
import shutil
import ssl

import lib  # noqa: F401
import kafka_broker as kafka
import nats_server
from certificates import Authority
from e2e import actors_pb, check, client, dctl, events_pb, main, processes, run, wait_for
from nats_server import Nats
from streams import ids, wait_for_stream

OFTEN = "--catalyst.engines.check-interval=100ms"


def catalyst_on(running, backend, url, *keys, flags=(), **options):
    keys = [f"--catalyst.engines.{backend}.{key}" for key in (f"url={url}", *keys)]
    return running.service("catalyst", [*keys, OFTEN, *flags], **options)


def create(catalyst, backend, name="far"):
    return dctl(catalyst.address, "streams", "create", name, "--backend", backend, "--timeout", "40s")


def produce(catalyst, n):
    return dctl(catalyst.address, "events", "produce", "--stream", "far", "--type", "t", "--id", str(n), "x")


def readyz(catalyst):
    status, _, body = processes.http(catalyst.url("/readyz"))
    return status, body.decode()


def both(running):
    return (("nats", running.add(Nats()).start().url), ("kafka", running.add(kafka.Broker()).url))


def owner_of(catalyst):
    with open(f"{catalyst.data}/journal/engines-owner", encoding="ascii") as f:
        return f.read().strip()


def a_stream_has_one_catalyst(running, servers=both):
    for backend, url in servers(running):
        first, second = (catalyst_on(running, backend, url) for _ in range(2))
        check(create(first, backend).code == 0 and produce(first, 1).code == 0,
              f"{backend}: the first has it")
        refusal = create(second, backend)
        check(refusal.code == 1 and owner_of(first) in refusal.err, f"the second is refused: {refusal.err}")
        first.stop()
        first.start()
        wait_for_stream(first, "far")
        check(produce(first, 2).code == 0, "the first keeps it over a restart")
        heir = catalyst_on(running, backend, url, flags=[f"--catalyst.engines.take-over={owner_of(first)}"])
        check(create(heir, backend).code == 0 and ids(heir, "far") == [1, 2],
              "one that is told to takes it over")
        for _ in ("while it runs", "after a restart"):
            wait_for("the first to notice", lambda: "'far' belongs to another Catalyst" in readyz(first)[1])
            wait_for("its refusal", lambda: owner_of(heir) in produce(first, 3).err)
            first.stop()
            first.start()
        wait_for("the deletion", lambda: dctl(first.address, "streams", "delete", "far").code == 0)
        wait_for("the first to be well", lambda: "far" not in readyz(first)[1])
        first.stop()
        check(produce(heir, 4).code == 0 and ids(heir, "far") == [1, 2, 4],
              "which deletes nothing of the heir's")


def nothing_is_removed_while_the_claim_cannot_be_read(running):
    broker = running.add(kafka.Broker())
    first, second = (catalyst_on(running, "kafka", broker.url) for _ in range(2))
    check(create(first, "kafka").code == 0 and produce(first, 1).code == 0, "the first has it")
    topic = broker.topics["draft-far"]
    broker.group_error = 30  # GROUP_AUTHORIZATION_FAILED
    check(create(second, "kafka").code == 0, "the second cannot know that")
    for verb, warning in (("purge", "events could not be removed"),
                          ("delete", "stream could not be removed")):
        dctl(second.address, "streams", verb, "far")
        wait_for(verb, lambda: warning in second.output() or topic.low or "draft-far" not in broker.topics)
        check(topic.low == 0 and "draft-far" in broker.topics, f"its {verb} removes nothing")
    wait_for("the check", lambda: "'far' has a claim that cannot be read" in readyz(first)[1])
    broker.group_error = 0
    wait_for("its end", lambda: "far" not in readyz(first)[1])
    dctl(first.address, "streams", "purge", "far")
    wait_for("the owner's purge", lambda: topic.low == 1)


def the_coordinator_of_the_claims_comes_back(running):
    """The C library fills freed memory, so that librdkafka cannot use it unnoticed."""
    broker = running.add(kafka.Broker())
    coordinator = running.add(kafka.Broker(beside=broker))
    broker.of_groups = coordinator.of_groups = coordinator
    coordinator.hangs_up = True
    catalyst = catalyst_on(running, "kafka", broker.url,
                           env={"GLIBC_TUNABLES": "glibc.malloc.tcache_count=0:glibc.malloc.perturb=165"})
    wait_for("a stream", lambda: create(catalyst, "kafka").code == 0, 90)
    wait_for("the check", lambda: "'far' has a claim that cannot be read" in readyz(catalyst)[1], 60)
    coordinator.hangs_up = False
    wait_for("the claim", lambda: not catalyst.alive() or broker.topics["draft-far"].commits, 60)
    check(catalyst.alive() and produce(catalyst, 1).code == 0, "it goes on")


def a_copy_of_a_catalyst_is_noticed(running):
    nats = running.add(Nats()).start()
    first, copy = (catalyst_on(running, "nats", nats.url) for _ in range(2))
    create(first, "nats")
    for catalyst in (first, copy):
        catalyst.stop()
    shutil.rmtree(copy.data)
    shutil.copytree(first.data, copy.data)
    for catalyst in (first, copy):
        catalyst.start()
        wait_for_stream(catalyst, "far")
    wait_for("the first to notice", lambda: "belongs to another" in readyz(first)[1])
    check("a copy of this Catalyst" in produce(first, 1).err and produce(copy, 2).code == 0,
          "only the later writes")


def an_old_stream_is_claimed_and_keeps_its_description(running):
    nats = running.add(Nats()).start()
    nats.api("STREAM.CREATE.draft-far", name="draft-far", subjects=["draft.events.draft-far"],
             description="ours")
    catalyst = catalyst_on(running, "nats", nats.url)
    create(catalyst, "nats")
    text = nats.api("STREAM.INFO.draft-far")["config"]["description"]
    check(text.startswith(f"ours draft-owner={owner_of(catalyst)}/"), text)


def a_stream_that_is_away_is_named_in_readyz(running):
    nats, broker = running.add(Nats()).start(), running.add(kafka.Broker())
    catalyst = catalyst_on(running, "nats", nats.url, flags=[f"--catalyst.engines.kafka.url={broker.url}"])
    check(create(catalyst, "nats").code == create(catalyst, "kafka", "topic").code == 0,
          "two streams are made")
    nats.server.stop()
    wait_for("the check", lambda: "stream 'far' does not answer" in readyz(catalyst)[1])
    check(readyz(catalyst)[0] == 200 and "topic" not in readyz(catalyst)[1], "the others are served")
    nats.start()
    wait_for("its return", lambda: "far" not in readyz(catalyst)[1])
    del broker.topics["draft-topic"]
    wait_for("a topic that is gone", lambda: "stream 'topic' is gone at its backend" in readyz(catalyst)[1])
    nats.server.stop()
    processes.rmtree(f"{nats.directory}/data")
    nats.start()
    wait_for("a store that is lost", lambda: "stream 'far' is gone at its backend" in readyz(catalyst)[1])
    check(readyz(catalyst)[1].count("or restart Catalyst") >= 2, "/readyz names the cure")
    check(catalyst.metric("catalyst_streams_lost") == 2, "a metric counts both streams")
    wait_for("the cure in the log", lambda: any('"stream":"far"' in line and "or restart Catalyst" in line
                                                for line in catalyst.output().splitlines()))
    catalyst.stop()
    nats.server.stop()
    catalyst.start()
    wait_for("a server that is away at the start", lambda: "stream 'far' is not open" in readyz(catalyst)[1])


def streams_on_a_cluster_have_three_replicas(running):
    nodes = nats_server.cluster(running)
    url = ",".join(node.url for node in nodes)
    for name, keys, replicas in (("far", (), 3), ("one", ["replicas=1"], 1)):
        catalyst = catalyst_on(running, "nats", url, *keys)
        check(create(catalyst, "nats", name).code == 0, f"'{name}' is made")
        check(nodes[0].api(f"STREAM.INFO.draft-{name}")["config"]["num_replicas"] == replicas,
              f"with {replicas}")


def a_topic_has_three_replicas_or_a_warning(running):
    for others, down, keys, replicas in ((0, 0, (), -1), (1, 0, (), -1), (1, 1, (), 3),
                                         (2, 0, ["replicas=2"], 2)):
        broker = running.add(kafka.Broker())
        broker.down = down
        for _ in range(others):
            running.add(kafka.Broker(beside=broker))
        catalyst = catalyst_on(running, "kafka", broker.url, *keys)
        create(catalyst, "kafka")
        check(broker.topics["draft-far"].replicas == replicas,
              f"Kafka of {others + 1} brokers, and {down} that are down, is asked for {replicas}")
        catalyst.stop()
        check(("too few replicas" in catalyst.output()) == (others == 1 and not down),
              "only one replica on a cluster causes a warning")


def secured(running, backend, url, *keys, password="hunter2"):
    return catalyst_on(running, backend, url, "user=me", "password-secret=pass", *keys,
                       flags=["--secrets.main.url=env:TEST_"], env={"TEST_PASS": password})


def nats_takes_tls_and_a_login(running):
    authority = Authority(running.directory("tls"))
    certificate, key = authority.issue("nats", "IP:127.0.0.1")
    mine = [f"tls.{k}={file}" for k, file in zip(("certificate", "key"), authority.issue("catalyst"))]
    login = "authorization {user: me, password: hunter2}\n"
    tls = f'tls {{cert_file: "{certificate}", key_file: "{key}", ca_file: "{authority.ca}", verify: true}}'
    nats = running.add(Nats()).start(login + tls)
    url, ca = nats.url.replace("nats://", "tls://"), f"tls.ca={authority.ca}"
    catalyst = secured(running, "nats", url, ca, *mine)
    check(create(catalyst, "nats").code == 0 and produce(catalyst, 1).code == 0, "an event is stored")
    for what, keys, password in (("catalyst.engines.nats.tls.ca", mine, "hunter2"),
                                 ("Authorization", [ca, *mine], "guess")):
        refusal = create(secured(running, "nats", url, *keys, password=password), "nats", "other")
        check(what in refusal.err and password not in refusal.err, refusal.err)
    plain = running.add(Nats()).start(login)
    refusal = create(secured(running, "nats", plain.url.replace("nats://", "tls://")), "nats")
    check(refusal.code != 0, f"tls:// is never plain text: {refusal.err}")
    refusal = create(secured(running, "nats", url.replace("127.0.0.1", "localhost"), ca, *mine), "nats", "b")
    check("mismatch" in refusal.err, f"the certificate must have the server's name: {refusal.err}")


def a_password_of_nats_may_have_any_character(running):
    password = 'a"b\\n\\'
    nats = running.add(Nats()).start(f"authorization {{user: me, password: {json.dumps(password)}}}")
    done = create(secured(running, "nats", nats.url, password=password), "nats")
    check(done.code == 0, f"quotes and backslashes stay text: {done.err}")


def a_login_in_the_url_of_kafka_is_refused(running):
    done = run([f"{processes.BIN}/catalyst", "--check-config",
                "--catalyst.engines.kafka.url=tls://me:hunter2@127.0.0.1:1"], cwd=running.directory("empty"))
    check(done.code == 2 and "password-secret" in done.err, f"the cure is named: {done.err}")
    check("hunter2" not in done.out + done.err, "the password is not")


def kafka_takes_tls_and_a_login_and_logs_as_catalyst_does(running):
    authority, context = Authority(running.directory("tls")), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*authority.issue("kafka", "IP:127.0.0.1", "DNS:localhost", "DNS:127.0.0.1"))
    broker = running.add(kafka.Broker(context, ("me", "hunter2")))
    url, ca = f"tls://{broker.url}", f"tls.ca={authority.ca}"
    catalyst = secured(running, "kafka", url, ca)
    check(create(catalyst, "kafka").code == 0 and produce(catalyst, 1).code == 0, "an event is stored")
    check(ids(catalyst, "far") == [1], "and read")
    for what, keys, password in (("certificate verify failed", (), "hunter2"),
                                 (kafka.scram_refusal(), [ca, "mechanism=scram-sha-512"], "hunter2"),
                                 ("Invalid username", [ca], "guess")):
        other = secured(running, "kafka", url, *keys, password=password)

        def logged():  # a second can be over before Catalyst has the call
            dctl(other.address, "streams", "create", "other", "--backend", "kafka", "--timeout", "1s")
            return what in other.output()
        wait_for(f"'{what}' in the log", logged)
        other.kill()
        lines = other.output().splitlines()
        check(all(json.loads(line) and password not in line for line in lines),
              "which is JSON, without the password")


def an_idle_reader_of_kafka_fetches_little_ahead(running):
    broker = running.add(kafka.Broker())
    catalyst = catalyst_on(running, "kafka", broker.url)
    create(catalyst, "kafka")
    check(produce(catalyst, 0).code == 0 and ids(catalyst, "far") == [0], "a reader came to the end and went")
    with client(catalyst.address) as c:
        for n in range(1, 41):
            event = actors_pb.CloudEvent(id=str(n), source="/e2e", spec_version="1.0", type="t",
                                         text_data="x" * 500000)
            c.unary("draft.events.v1.EventService/Publish",
                    events_pb.PublishRequest(stream="far", batch={"events": [event]}),
                    events_pb.PublishResponse)
    topic = broker.topics["draft-far"]
    check(topic.fetched < 8 << 20, f"{topic.fetched} of 20 MB were fetched for nobody")
    check(ids(catalyst, "far") == list(range(41)), "a reader of all gets all")


if __name__ == "__main__":
    main(a_stream_has_one_catalyst, a_copy_of_a_catalyst_is_noticed,
         nothing_is_removed_while_the_claim_cannot_be_read, the_coordinator_of_the_claims_comes_back,
         an_old_stream_is_claimed_and_keeps_its_description, a_stream_that_is_away_is_named_in_readyz,
         streams_on_a_cluster_have_three_replicas, a_topic_has_three_replicas_or_a_warning,
         nats_takes_tls_and_a_login, a_password_of_nats_may_have_any_character,
         a_login_in_the_url_of_kafka_is_refused, kafka_takes_tls_and_a_login_and_logs_as_catalyst_does,
         an_idle_reader_of_kafka_fetches_little_ahead)
