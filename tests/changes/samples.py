#!/usr/bin/python3
"""Each sample works in the programs that were built with it."""
import http.client
import os
import sys
import threading
import urllib.parse
import urllib.request
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e", "lib"))
from e2e import (VALUE, Client, actors_pb, check, client, dctl, events_pb, kv_pb, main,  # noqa: E402
                 net_pb, refused, routing_pb, status_of, text_of)

NET = "core.control_plane.networking.v1.NetworkingService"


def field(running):
    address = running.service("blueprint").address
    with client(address) as c:
        request = kv_pb.SetRequest(key="a", value={"type_url": VALUE}, content_type="text/csv")
        c.unary(f"{c.KV}/Set", request, kv_pb.SetResponse)
    record = dctl(address, "kv", "get", "a", "-o", "json").json()
    check(record["content_type"] == "text/csv", "dctl shows the stored content type")


def replicated_rpc(running):
    first, second, _ = running.cluster().nodes
    with client(first.address) as c, client(second.address) as other:
        c.set("a", "one")
        request = kv_pb.DeleteRequest(key="a", value={"type_url": VALUE})
        c.unary(f"{c.KV}/Persist", request, kv_pb.DeleteResponse)
        got = other.get("a")
        check((got.meta.version, text_of(got.value)) == (2, "one"), "another node has the new version")


def key(running):
    with client(running.service("blueprint", ["--blueprint.key-bytes=3"]).address) as c:
        refused(lambda: c.set("four", ""), "INVALID_ARGUMENT", "the limit is 3", "a longer key")


def catalyst_rpc(running):
    catalyst = running.service("catalyst")
    dctl(catalyst.address, "groups", "create", "g")
    dctl(catalyst.address, "events", "produce",
         stdin="".join(f'{{"id":"{n}","source":"/s","type":"t"}}\n' for n in range(1, 4)))

    def delivered(c):
        call = c.bidi("draft.events.v1.GroupService/Join", requests(), events_pb.JoinResponse, 10)
        return call, next([d.sequence for d in x.deliveries] for x in call if x.deliveries)

    def requests():
        yield events_pb.JoinRequest(group="g")
        threading.Event().wait()

    def skip(c):
        return c.unary("draft.events.v1.GroupService/Skip",
                       events_pb.SkipEventRequest(name="g", sequence=2), events_pb.SkipEventResponse)

    with client(catalyst.address) as c:
        member, sequences = delivered(c)
        check(sequences == [1, 2, 3] and skip(c).group.in_flight == 2, "one of three is skipped")
        check(status_of(lambda: skip(c))[0] == "NOT_FOUND", "but only once")
        catalyst.kill()
        member.cancel()
    with client(catalyst.start().address) as c:
        check(delivered(c)[1] == [1, 3], "after a crash only the others come again")


def catalyst_start(running):
    catalyst = running.service("catalyst")
    dctl(catalyst.address, "events", "produce",
         stdin="".join(f'{{"id":"{n}","source":"/s","type":"t"}}\n' for n in range(1, 6)))
    with client(catalyst.address) as c:
        read = c.unary("draft.events.v1.EventService/Read", events_pb.ReadRequest(start={"last": 2}),
                       events_pb.ReadResponse)
        check([d.sequence for d in read.deliveries] == [4, 5], "by RPC")
        request = actors_pb.ConsumeRequest()
        request.message.attributes["stream"].ce_string = "default"
        request.message.attributes["start"].ce_string = "last=2"
        events = c.server_stream("core.message_broker.actors.v1.Consumer/Consume", request,
                                 actors_pb.ConsumeResponse, 10)
        check(next(events).message.id == "4", "by a template")
    with urllib.request.urlopen(catalyst.url("/events/default?start=last=2"), timeout=10) as lines:
        check(b'"id":"4"' in next(x for x in lines if x.startswith(b"data:")), "by a query")
    dctl(catalyst.address, "groups", "create", "g", "--from", "last=2")
    catalyst.kill()
    group = dctl(catalyst.start().address, "groups", "get", "g", "-o", "json").json()
    check(group["config"]["start"] == {"last": 2} and group["next_sequence"] == 4,
          "by dctl, and a group keeps it across a restart")


def fuse_rpc(running):
    entry = f"--service.entrypoint={running.cluster(1).addresses[0]}"
    service = running.service("fuse", [entry])
    fuse = Client(service.address)
    route = {"name": "shop", "targets": [{"service": s, "weight": 1} for s in "abcd"]}
    fuse.unary(f"{NET}/AddRoute", net_pb.AddRouteRequest(route=route), net_pb.AddRouteResponse)

    def set_weight(service, weight):
        return fuse.unary("draft.routing.v1.RoutingService/SetWeight",
                          routing_pb.SetWeightRequest(name="shop", service=service, weight=weight),
                          routing_pb.SetWeightResponse).version
    with ThreadPoolExecutor(4) as pool:
        check(len(set(pool.map(set_weight, "abcd", (2, 3, 4, 5)))) == 4, "each is a version")
    listed = fuse.unary(f"{NET}/ListRoutes", net_pb.ListRoutesRequest(), net_pb.ListRoutesResponse)
    check([t.weight for t in listed.routes[0].targets] == [2, 3, 4, 5], "none is lost")
    refused(lambda: set_weight("x", 1), "INVALID_ARGUMENT", "no service 'x'", "an unknown target")
    refused(lambda: set_weight("a", 10001), "INVALID_ARGUMENT", "10,000", "too large a weight")

    def allows_get(method):
        web = http.client.HTTPConnection(urllib.parse.urlsplit(service.url("/")).netloc, timeout=10)
        web.request("GET", f"/draft.routing.v1.RoutingService/{method}?encoding=json&message=%7B%7D")
        return web.getresponse().status != 405
    check(not any(map(allows_get, ("SetWeight", "Rollback"))), "a GET changes nothing")
    for method in ("GetRoute", "History", "Diff", "Explain", "ListProxies", "GetProxy"):
        check(allows_get(method), f"{method} takes a GET")


def dctl_verb(running):
    at = running.cluster(1).endpoint
    with client(at) as c:
        for i in range(501):
            c.set(f"k/{i}", "v")
    check(dctl(at, "kv", "count", "k/").out == "501\n", "it counts over two pages")
    check(dctl(at, "kv", "count", "k/50", "-o", "json").json() == {"count": 2}, "a prefix, as JSON")
    for words in (["help"], ["docs"], ["completion", "bash"]):
        check("kv count" in dctl(None, *words).out, f"dctl {words[0]} knows it")


main(field, replicated_rpc, key, catalyst_rpc, catalyst_start, fuse_rpc, dctl_verb)
