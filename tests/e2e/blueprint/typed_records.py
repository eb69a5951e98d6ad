#!/usr/bin/python3
"""<chassis/records.h> against a real Blueprint, through record_service.c."""
import signal

import lib  # noqa: F401
from e2e import Client, check, client, kv_pb, main, processes, refused, status_of, wait_for
from google.protobuf.duration_pb2 import Duration

KIND = "type.googleapis.com/google.protobuf.Duration"


def put(blueprint, key, seconds):
    blueprint.set(key, Duration(seconds=seconds).SerializeToString(), kind=KIND)


def readyz(service):
    status, _, body = processes.http(service.url("/readyz"))
    return status, body.decode()


def calls(running):
    cluster = running.cluster(1)
    service = running.member("record_service", cluster)
    with client(service.address) as us, client(cluster.endpoint) as blueprint:
        first = us.speak("set a 5 absent")
        check(us.speak("get a") == f"a=5 {first}", "a record comes back with its revision")
        refused(lambda: us.speak("set a 6 absent"), "ABORTED", first, "it must not exist")
        second = us.speak(f"set a 6 {first}")
        refused(lambda: us.speak(f"set a 7 {first}"), "ABORTED", second, "an old revision")
        refused(lambda: us.speak(f"delete a 0 {first}"), "ABORTED", second, "the same for a deletion")
        us.speak("set ab 0")
        blueprint.set("ac", "of another type")
        check(us.speak("list a*").split() == ["a=6", "ab=0"], "a list has one type")
        check(us.speak("list a").split() == ["a=6"], "a key without a star is no prefix")
        us.speak(f"delete a 0 {second}")
        check(us.speak("list a") == "", "a longer key does not stand in")
        refused(lambda: us.speak("get a"), "NOT_FOUND", "'a'", "a deleted record")
        blueprint.set("bad", b"\xff", kind=KIND)
        refused(lambda: us.speak("get bad"), "INVALID_ARGUMENT", "record 'bad'", "bytes of no Duration")

        for start in range(0, 1100, 100):
            txn = kv_pb.TxnRequest()
            for i in range(start, start + 100):
                op = txn.success.add().set
                op.key, op.value.type_url = f"n/{i:04}", KIND
                op.value.value = Duration(seconds=i).SerializeToString()
            blueprint.unary(f"{Client.KV}/Txn", txn, kv_pb.TxnResponse)
        check(us.speak("list n/*").split() == [f"n/{i:04}={i}" for i in range(1100)], "a list of two pages")

        wait_for("a lease", lambda: status_of(lambda: us.speak("set lock 1 leased"))[0] == "OK")
    service.stop()
    with client(service.start().address) as us:
        refused(lambda: us.speak("get lock"), "NOT_FOUND", "lock", "a leased record goes with its process")


def a_watch_survives_blueprint(running):
    cluster = running.cluster(1)
    node = cluster.living()[0]
    with client(cluster.endpoint) as blueprint:
        for key in ("watched/same", "watched/changed", "watched/deleted", "one", "one-more", "other"):
            put(blueprint, key, 1)
    service = running.member("record_service", cluster)
    with client(service.address) as us, client(cluster.endpoint) as blueprint:
        def hears(wanted, text):
            heard = []
            wait_for(text, lambda: heard.extend(us.speak("heard").split()) or len(heard) >= len(wanted))
            check(sorted(heard) == sorted(wanted), f"{text}: {heard}")

        check(sorted(us.speak("heard").split()) ==
              ["one=1", "watched/changed=1", "watched/deleted=1", "watched/same=1"],
              "a ready service has seen all that match")
        us.speak("set one 2")
        us.speak("delete one")
        hears(["one=2", "one=gone"], "changes")

        blueprint.set("watched/bad", b"\xff", kind=KIND)
        wait_for("the complaint", lambda: "not of its type" in readyz(service)[1])
        us.speak("delete watched/bad")
        wait_for("its end", lambda: "not of its type" not in readyz(service)[1])

        node.stop()
        wait_for("the outage in /readyz", lambda: "'watched/*'" in readyz(service)[1])
        check(readyz(service)[0] == 200, "the service stays ready with what it knows")
        service.server.freeze()  # it must miss the changes
        try:
            node.start()
            with client(cluster.endpoint) as restarted:
                put(restarted, "watched/changed", 2)
                put(restarted, "watched/new", 3)
                request = kv_pb.DeleteRequest(key="watched/deleted")
                request.value.type_url = KIND
                restarted.unary(f"{Client.KV}/Delete", request, kv_pb.DeleteResponse)
        finally:
            service.server.process.send_signal(signal.SIGCONT)
        hears(["watched/changed=2", "watched/new=3", "watched/deleted=gone"],
              "after the restart, the difference")
        wait_for("the end of the outage", lambda: "'watched/*'" not in readyz(service)[1])


def without_blueprint(running):
    nobody = f"--service.entrypoint=http://{processes.held_address()}"
    waiting = running.add(processes.service("record_service", [nobody]))
    waiting.spawn().listening()
    wait_for("the cause", lambda: "'watched/*'" in readyz(waiting)[1])
    check(readyz(waiting)[0] == 503, "a service that has not read its records is not ready")
    alone = running.add(processes.service("record_service")).spawn()
    wait_for("its end", lambda: not alone.alive())
    check("service.entrypoint is not set" in alone.output(), "without an entrypoint it does not start")


main(calls, a_watch_survives_blueprint, without_blueprint)
