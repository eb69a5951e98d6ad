#!/usr/bin/python3
"""A service that declares its route again keeps the guards that others have set."""
import lib  # noqa: F401
from e2e import check, client, dctl, dctl_ok, main, net_pb, routing_pb, wait_for
from registered import Registered, bearer
from routing import NET, ROUTING


def start_fuse(running, *flags):
    cluster = running.cluster(1)
    fuse = running.member("fuse", cluster, flags)
    wait_for("Fuse", lambda: dctl(fuse.address, "routes", "list").code == 0)
    return cluster, fuse


def stored(c, name):
    return c.unary(f"{ROUTING}/GetRoute", routing_pb.GetRouteRequest(name=name), routing_pb.RouteState).route


def a_guard_belongs_to_whoever_set_it(running):
    cluster, fuse = start_fuse(running, "--fuse.history.versions=6")
    with client(fuse.address) as c, client(cluster.endpoint) as registry:
        process = Registered(registry, "web")
        service, operator = bearer(process.token), (("draft-actor", "ann"),)  # as a service of 0.7.0 calls

        def put(caller, prefix="/", targets=({"service": "web"},), **fields):
            process.report()
            route = net_pb.Route(name="web", match={"prefix": prefix}, targets=targets, **fields)
            answer = c.unary(f"{NET}/AddRoute", net_pb.AddRouteRequest(route=route), net_pb.AddRouteResponse,
                             metadata=caller)
            check(answer.code == net_pb.OK, f"it is accepted {answer.problems}")
            return stored(c, "web")

        wide, narrow = ["192.0.2.0/24"], ["192.0.2.0/28", "192.0.2.64/28"]
        put(service, allow_addresses=wide, max_body_bytes=100)
        put(operator, allow_addresses=narrow, max_body_bytes=100, compress=True)
        route = put(service, allow_addresses=wide)
        check(route.allow_addresses == narrow, "the operator's guard stays")
        check(route.max_body_bytes == 0 and not route.compress, "its own goes, and so does what is no guard")
        dctl_ok(fuse.address, "routes", "rollback", "web")
        check(put(service).max_body_bytes == 0, "a rollback does not change whose it is")
        for n in range(8):
            route = put(service, f"/{n}")
        check(route.allow_addresses == narrow and route.match.prefix == "/7", "it outlasts the history")
        put(operator, targets=(), respond={"status": 403})
        check(put(service).respond.status == 403, "a closed route stays closed")
        put(operator)
        check(not put(service).allow_addresses, "an operator can take a guard away")
        put((), max_body_bytes=100, allow_addresses=wide)  # as a service of 0.7.0 calls before it has a token
        route = put(service, max_body_bytes=50)
        check(route.max_body_bytes == 50 and route.allow_addresses == wide,
              "a nameless caller's guard can be changed, but not dropped")
        process.end()


def a_start_on_the_chassis_keeps_the_guard(running):
    cluster, fuse = start_fuse(running)
    dctl_ok(fuse.address, "routes", "add", "echo-grpc", "--prefix=/old", "--service=echo",
            "--allow=192.0.2.0/24")
    running.echo(cluster)
    with client(fuse.address) as c:
        wait_for("its own route", lambda: stored(c, "echo-grpc").match.prefix != "/old")
        check(stored(c, "echo-grpc").allow_addresses == ["192.0.2.0/24"], "with the guard")


main(a_guard_belongs_to_whoever_set_it, a_start_on_the_chassis_keeps_the_guard)
