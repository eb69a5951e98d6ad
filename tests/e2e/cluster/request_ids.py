#!/usr/bin/python3
"""A draft-request-id belongs to one request: a repetition gets the first answer, and another request
is refused."""
import json

import lib  # noqa: F401
from e2e import (VALUE, check, client, counter_pb, kv_pb, main, processes, refused, status_of, text_of,
                 wait_for)

SAME = [("draft-request-id", "order-1017")]


def is_reuse(call, text):
    refused(call, "INVALID_ARGUMENT", "used for another request", text)


def another_write_with_the_same_id_is_refused(running):
    cluster = running.cluster(3)
    a, b, _ = cluster.nodes
    with client(a.address) as first, client(b.address) as second:
        revision = first.set("orders/1017", "paid", metadata=SAME).meta.revision
        is_reuse(lambda: second.set("stock/chair", "4", metadata=SAME), "another key, at another node")
        is_reuse(lambda: second.set("orders/1017", "open", metadata=SAME), "another value")
        deletion = kv_pb.DeleteRequest(key="orders/1017", value={"type_url": VALUE})
        is_reuse(lambda: second.unary(f"{second.KV}/Delete", deletion, kv_pb.DeleteResponse, metadata=SAME),
                 "another method")
        check(text_of(second.get("orders/1017").value) == "paid" and not second.records("stock/")[0],
              "none of these was applied")
        body = json.dumps({"value": {"data": "paid", "@type": VALUE}, "key": "orders/1017"}).encode()
        status, _, answer = processes.http(b.url(f"/{second.KV}/Set"), body,
                                           {"content-type": "application/json", **dict(SAME)})
        check(status == 200 and int(json.loads(answer)["meta"]["revision"]) == revision,
              "the same request in JSON gets the first answer")


def a_repetition_says_if_the_first_answer_was_too_large_to_keep(running):
    with client(running.service("blueprint").address) as c:
        c.set("large", "x" * 2000)
        kind = {"type_url": VALUE}
        request = kv_pb.TxnRequest(success=[{"get": {"key": "large", "value": kind}},
                                            {"delete": {"key": "large", "value": kind}}])

        def take():
            return c.unary(f"{c.KV}/Txn", request, kv_pb.TxnResponse, metadata=SAME)
        take()
        refused(take, "ALREADY_EXISTS", "was applied before", "a transaction that read 2 kB")


def a_service_on_the_kit_remembers_the_request_over_a_restart(running):
    counter = running.service("counter")

    def add(amount):
        with client(counter.address) as c:
            return c.unary("examples.counter.v1.CounterService/Add",
                           counter_pb.AddRequest(name="visits", amount=amount), counter_pb.Count,
                           metadata=SAME).value
    add(1)
    counter.stop()
    counter.start()
    wait_for("an answer", lambda: status_of(lambda: add(1))[0] == "OK")
    is_reuse(lambda: add(2), "another amount")
    check(add(1) == 1, "the first request still counts once")


main(another_write_with_the_same_id_is_refused, a_service_on_the_kit_remembers_the_request_over_a_restart,
     a_repetition_says_if_the_first_answer_was_too_large_to_keep)
