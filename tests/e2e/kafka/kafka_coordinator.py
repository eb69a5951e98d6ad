#!/usr/bin/python3
"""A subscriber whose coordinator fails, or whose brokers advertise a wrong address."""
import contextlib
import socket

import lib  # noqa: F401
import kafka_broker
from couriers import KEY, PATIENCE, Courier
from debezium import crc32c, sized
from e2e import check, main, processes, run, wait_for
from kafka_broker import pack

FILL_FREED = "glibc.malloc.tcache_count=0:glibc.malloc.perturb=165"  # so that a use of it is noticed


def prepare(running, **variables):
    """Returns a service that has not started, and the coordinator of its group."""
    broker = running.add(kafka_broker.Broker())
    coordinator = running.add(kafka_broker.Broker(beside=broker))
    broker.of_groups = coordinator.of_groups = coordinator
    broker.topics |= {name: kafka_broker.Topic({}) for name in ("orders", "dead-letters")}
    shop = Courier("shop", f"kafka://{broker.url}", f"{KEY}topics=*=orders", types="*", group="billing",
                   **variables)
    shop.env["GLIBC_TUNABLES"] = FILL_FREED
    return running.add(shop), coordinator


def list_clients(shop):
    """librdkafka has a main thread for each."""
    lines = run(["ps", "-L", "-o", "lwp=,comm=", "-p", str(shop.server.pid)]).out.splitlines()
    return {line for line in lines if "rdk:main" in line}


def check_delivery(shop):
    wait_for("its partition", lambda: not shop.alive() or shop.gauge("partitions") == 1, PATIENCE)
    shop.publish("changed", b"1")
    check(shop.event()["data"] == b"1", "events arrive")
    shop.wait_healthy()


def a_client_without_an_answer_is_replaced(running):
    shop, coordinator = prepare(running)
    coordinator.after_join = lambda: setattr(coordinator, "hangs_up", True)
    shop.start(PATIENCE).reports("subscriptions", "list its members: no answer")
    clients = list_clients(shop)
    wait_for("the client's end", lambda: clients - list_clients(shop), 60, 0.5)
    check("gets no events" in shop.problems().get("subscriptions", ""), "the check still fails")
    coordinator.hangs_up = False
    check_delivery(shop)
    check(coordinator.joins == 1, "the group has had no rebalance")


def a_coordinator_that_has_moved_is_found(running):
    shop, coordinator = prepare(running)
    broker = coordinator.cluster[0]

    def move():
        broker.of_groups = coordinator.of_groups = broker
    coordinator.before_describe = move
    shop.start(PATIENCE)
    wait_for("a request to the new coordinator", lambda: broker.describes, 60)
    check_delivery(shop)
    check(coordinator.describes == 1, "the old one was asked once")


def a_late_answer_costs_no_rebalance(running):
    shop, coordinator = prepare(running)
    is_late = [True]
    coordinator.before_describe = lambda: coordinator.changed.wait_for(lambda: not is_late, PATIENCE)
    shop.start(PATIENCE).reports("subscriptions", "list its members: no answer")
    with coordinator.changed:
        is_late.clear()
        coordinator.changed.notify_all()
    check_delivery(shop)
    check((coordinator.joins, coordinator.describes) == (1, 2), "the same member has asked again")


def a_wrong_address_of_the_coordinator_is_named_until_it_is_corrected(running):
    shop, coordinator = prepare(running)
    right, wrong = coordinator.server_address[1], processes.held_address()
    coordinator.advertise(int(wrong.rpartition(":")[2]))
    shop.start(PATIENCE)
    wait_for("the check", lambda: wrong in shop.problems().get("subscriptions", ""), 45)
    check("gets no events" in shop.problems()["subscriptions"], shop.problems()["subscriptions"])
    seen = []
    coordinator.after_join = lambda: coordinator.changed.wait_for(lambda: seen, PATIENCE)
    coordinator.advertise(right)
    wait_for("the new client", lambda: coordinator.joins, PATIENCE)
    shop.reports("subscriptions", "a broker has a new address")
    with coordinator.changed:
        seen.append(True)
        coordinator.changed.notify_all()
    check_delivery(shop)


def a_client_goes_back_to_the_url_when_no_broker_answers(running):
    shop, coordinator = prepare(running, sql=1)
    right = {broker: broker.server_address[1] for broker in coordinator.cluster}
    wrong = processes.held_address()
    check_delivery(shop.start(PATIENCE))
    for broker in right:
        broker.advertise(int(wrong.rpartition(":")[2]))
    shop.reports("subscriptions", wrong)
    shop.publish("changed", b"2", outbox=1)
    for broker, port in right.items():
        broker.advertise(port)
    shop.event(data=b"2")
    shop.wait_healthy()


def a_leader_that_only_the_cluster_reaches_is_named(running):
    shop, coordinator = prepare(running)
    leader, wrong = coordinator.cluster[0], processes.held_address()
    right = leader.server_address[1]
    check_delivery(shop.start(PATIENCE))
    leader.advertise(int(wrong.rpartition(":")[2]))
    shop.reports("subscriptions", "has a leader that does not answer", wrong)
    leader.advertise(right)
    shop.wait_healthy()
    check(coordinator.joins == 1, "the group has had no rebalance")


def an_outage_ends_when_the_leader_answers(running):
    shop, coordinator = prepare(running)
    leader, wrong = coordinator.cluster[0], processes.held_address()
    check_delivery(shop.start(PATIENCE))
    for broker in leader, coordinator:
        broker.hangs_up = True
        broker.advertise(broker.server_address[1])
    shop.reports("subscriptions", "no broker of Kafka answers")
    leader.advertise(int(wrong.rpartition(":")[2]))
    leader.hangs_up = coordinator.hangs_up = False
    shop.reports("subscriptions", "has a leader that does not answer")
    passed = [line for line in shop.output().splitlines() if "passes again" in line]
    check(not any('"subscriptions"' in line for line in passed), "the check has not passed in between")


def a_silent_leader_is_forgotten_with_its_partition(running):
    shop, coordinator = prepare(running)
    leader, wrong = coordinator.cluster[0], processes.held_address()
    right, topic = leader.server_address[1], leader.topics["orders"]
    del shop.env["GROUP"]
    topic.others.append(kafka_broker.Topic({}))
    shop.start(PATIENCE)
    wait_for("its partitions", lambda: shop.gauge("partitions") == 2, PATIENCE)
    leader.advertise(int(wrong.rpartition(":")[2]))
    shop.reports("subscriptions", "does not answer", "for partition 1")
    topic.others[0].leader = -1
    shop.reports("subscriptions", "has no leader")
    wait_for("the new cause in the log", lambda: "has no leader" in shop.output(), PATIENCE)
    topic.others.clear()
    leader.advertise(right)
    wait_for("the check", lambda: "leader" not in shop.problems().get("subscriptions", ""), PATIENCE)


def a_silent_coordinator_is_named_before_the_assignment(running):
    shop, coordinator = prepare(running)
    is_silent = [True]
    coordinator.after_join = coordinator.before_describe = \
        lambda: coordinator.changed.wait_for(lambda: not is_silent, PATIENCE)
    shop.start(PATIENCE).reports("subscriptions", "gets no events")
    check("ask its coordinator" in shop.problems()["subscriptions"], "the check has not waited for its limit")
    shop.reports("subscriptions", f"is at {coordinator.url}")
    with coordinator.changed:
        is_silent.clear()
        coordinator.changed.notify_all()
    check_delivery(shop)


def a_long_rebalance_is_no_problem(running):
    shop, coordinator = prepare(running)
    problems = []
    coordinator.after_join = lambda: coordinator.changed.wait_for(lambda: len(problems) == 2, PATIENCE)

    def look():
        problems.append(shop.problems().get("subscriptions"))
        coordinator.changed.notify_all()
    coordinator.before_describe = look
    check_delivery(shop.start(PATIENCE))
    check(problems[:2] == [None, None], f"a coordinator that answers others is well: {problems}")


def a_mute_coordinator_is_named_also_without_the_topic(running):
    shop, coordinator = prepare(running)
    del coordinator.topics["orders"]
    with socket.create_server(("127.0.0.1", 0)) as mute:
        port = mute.getsockname()[1]
        coordinator.advertise(port)
        shop.start(PATIENCE).reports("subscriptions", "does not exist", f"not answer at 127.0.0.1:{port}")
        coordinator.topics["orders"] = kafka_broker.Topic({})
        shop.reports("subscriptions", "gets no events", f"127.0.0.1:{port}")


def an_address_that_drops_packets_is_named(running):
    """The kernel drops what a listener's queue has no room for."""
    with socket.create_server(("127.0.0.1", 0), backlog=0) as full, contextlib.ExitStack() as stack:
        for _ in range(3):
            waiting = stack.enter_context(socket.socket())
            waiting.setblocking(False)
            waiting.connect_ex(full.getsockname())
        address = "127.0.0.1:%d" % full.getsockname()[1]
        shop = Courier("shop", f"kafka://{address}", f"{KEY}topics=*=orders",
                       f"{KEY}properties=socket.connection.setup.timeout.ms=1000", types="*", group="billing")
        running.add(shop).start(PATIENCE).reports("subscriptions", address, "Connection setup timed out")


def a_lost_membership_fails_the_check_until_it_is_back(running):
    shop, coordinator = prepare(running)
    check_delivery(shop.start(PATIENCE))
    is_out = [True]

    def rejoin():
        coordinator.__dict__.pop("heartbeat", None)
        coordinator.changed.wait_for(lambda: not is_out, PATIENCE)
    coordinator.after_join = rejoin
    coordinator.heartbeat = lambda _: pack("h", kafka_broker.UNKNOWN_MEMBER)
    shop.reports("subscriptions", "has lost its coordinator or its membership")
    with coordinator.changed:
        is_out.clear()
        coordinator.changed.notify_all()
    shop.wait_healthy()


def a_leader_that_answers_but_does_not_deliver_is_named(running):
    shop, coordinator = prepare(running)
    leader, is_stuck = coordinator.cluster[0], [True]
    fetch = leader.fetch
    check_delivery(shop.start(PATIENCE))

    def hold(request):
        answer = fetch(request)
        leader.changed.wait_for(lambda: not is_stuck, PATIENCE)
        return answer
    leader.fetch = hold
    requests = count_requests(leader, "fetch")
    wait_for("a request for records", lambda: requests, PATIENCE)
    shop.publish("changed", b"2")
    shop.publish("changed", b"3")
    shop.reports("subscriptions", "partition 0 at offset", "none has arrived")
    with leader.changed:
        is_stuck.clear()
        leader.changed.notify_all()
    shop.event(data=b"3")
    shop.wait_healthy()


def aborted_transactions_are_no_silence(running):
    """Each request for records finds one more marker. A member sends a heartbeat each second."""
    shop, coordinator = prepare(running)
    leader, topic = coordinator.cluster[0], coordinator.topics["orders"]
    check_delivery(shop.start(PATIENCE))
    fetch, record = leader.fetch, sized(bytes(3) + sized(bytes(4)) + sized(bytes(6)) + bytes(1))
    body = pack("hiqqqhiA", 0x30, 0, 0, 0, 99, 0, -1, [record])  # transactional, and a control batch

    def abort(request):
        leader.changed.wait_for(lambda: False, 0.1)
        marker = pack("qB", topic.high, pack("ibI", 0, 2, crc32c(body)) + body)
        topic.batches.append((topic.high, topic.high + 1, 0, marker))
        topic.high += 1
        return fetch(request)
    leader.fetch = abort
    heartbeats = count_requests(coordinator, "heartbeat")
    wait_for("20 heartbeats", lambda: len(heartbeats) >= 20, PATIENCE)
    check("subscriptions" not in shop.problems(), shop.problems())


def count_requests(broker, name):
    requests, answer = [], getattr(broker, name)
    setattr(broker, name, lambda request: requests.append(request) or answer(request))
    return requests


def forbidden_dead_letters_do_not_hurry_the_monitor(running):
    """A member sends a heartbeat each second. The monitor asks every 3 s, or twice a second in a hurry."""
    shop, coordinator = prepare(running)
    coordinator.topics["dead-letters"].is_hidden = True
    shop.start(PATIENCE)
    wait_for("its partition", lambda: shop.gauge("partitions") == 1, PATIENCE)
    rounds = count_requests(coordinator.cluster[0], "offsets")
    heartbeats = count_requests(coordinator, "heartbeat")
    wait_for("heartbeats", lambda: len(heartbeats) >= 7, PATIENCE)
    check(len(rounds) < len(heartbeats), f"{len(rounds)} rounds")


def it_stops_while_it_waits_for_the_answer(running):
    shop, coordinator = prepare(running)
    coordinator.after_join = lambda: setattr(coordinator, "hangs_up", True)
    shop.start(PATIENCE).reports("subscriptions", "list its members: no answer")
    check(shop.stop() == 0, "it ends in order")


main(a_client_without_an_answer_is_replaced, a_late_answer_costs_no_rebalance,
     a_coordinator_that_has_moved_is_found, a_wrong_address_of_the_coordinator_is_named_until_it_is_corrected,
     a_client_goes_back_to_the_url_when_no_broker_answers, a_leader_that_only_the_cluster_reaches_is_named,
     a_silent_coordinator_is_named_before_the_assignment, a_long_rebalance_is_no_problem,
     a_silent_leader_is_forgotten_with_its_partition, an_outage_ends_when_the_leader_answers,
     a_mute_coordinator_is_named_also_without_the_topic, an_address_that_drops_packets_is_named,
     a_lost_membership_fails_the_check_until_it_is_back, forbidden_dead_letters_do_not_hurry_the_monitor,
     a_leader_that_answers_but_does_not_deliver_is_named, aborted_transactions_are_no_silence,
     it_stops_while_it_waits_for_the_answer)
