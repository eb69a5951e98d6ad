#!/usr/bin/python3
"""Requests do not get past an authorization server or a rate limit unnoticed: not by an invalid record,
a wider route, a long query string, or a connection that is older than the guard."""
import json
import re
import ssl
from http.client import HTTPConnection, HTTPSConnection
from pathlib import Path

import lib  # noqa: F401
from application import Application
from certificates import Authority
from door import Answer, Door, use_one_processor
from e2e import check, client, dctl, dctl_ok, main, net_pb, run, wait_for
from findings import findings
from http2 import Http2
from processes import free_port
from proxy import both_proxies, differs
from registered import initialize

ROUTE = "type.googleapis.com/core.control_plane.networking.v1.Route"


def guard_of(running):
    """Refuses every request."""
    return {**running.add(Application(lambda _: 401)).targets[0], "timeout": "60s"}


@both_proxies
def an_invalid_record_keeps_its_requests_out(running):
    door, guard = Door(running), guard_of(running)
    door.add({"name": "open"}, *({"name": name, "match": {"path_prefix": f"/{name}"}, "external_auth": guard}
                                 for name in ("damaged", "cut", "later")))
    with client(door.registry) as c:
        for key, record in {
                "damaged": b"\x0a\xff\xff", "lost": b"\x0a\xff\xff",
                "cut": net_pb.Route(name="cut").SerializeToString(),
                "later": net_pb.Route(name="later", match={"path_prefix": "/later"},
                                      external_auth={"port": 70000}).SerializeToString()}.items():
            c.set(key, record, kind=ROUTE, seconds=60)

    def all_are_closed(when):
        wait_for("the metric", lambda: all(door.fuse.metric(f'fuse_route_invalid{{route="{name}"}}') == 1
                                           for name in ("damaged", "lost", "cut", "later")))
        door.add()
        statuses = [door.ask(path).status for path in ("/damaged", "/cut/x", "/later", "/%6cater", "/other")]
        check(statuses == [503, 503, 503, 400, 200], f"their requests are refused {when}: {statuses}")
    all_are_closed("at once")
    door.fuse.stop()
    door.fuse.start()
    all_are_closed("after a restart")
    check('get 503","route":"damaged"' in door.fuse.output(), "the log names the route")
    wait_for("the route in dctl status",
             lambda: "route 'cut' is invalid" in " ".join(findings(door.registry).values()))
    check("error: its record in Blueprint is invalid" in dctl(door.fuse.address, "routes", "get", "later").err
          and dctl(door.fuse.address, "routes", "list").out.count("invalid record") == 4, "dctl routes too")
    dctl_ok(door.fuse.address, "routes", "rollback", "damaged")
    dctl_ok(door.fuse.address, "routes", "delete", "lost")
    door.add({"name": "cut", "match": {"path": "/cut"}}, {"name": "later", "match": {"path": "/later"}})
    check([door.ask(path).status for path in ("/damaged", "/cut")] == [401, 200], "repaired routes serve")
    wait_for("no finding", lambda: door.fuse.metric('chassis_check_state{check="route_records"}') == 0)


@both_proxies
def a_way_around_a_guard_is_named_and_a_long_query_is_none(running):
    door, guard = Door(running), guard_of(running)
    limit = {"requests": 1000}

    def routes(*words, **route):
        return dctl(door.fuse.address, "routes", *words, "--timeout", "60s",
                    stdin=json.dumps({"targets": [door.web.target], **route}))
    warning = "the rate_limit of route 'writes' can be avoided: with another method"
    check("warning" not in routes("add", "-f", "-", name="writes", match={"methods": ["POST"]},
                                  rate_limit=limit).err
          and warning in routes("add", "-f", "-", name="open").err, "adding the open route warns")
    check(all(f"warning {warning}" in routes("explain", method, "/x").out for method in ("GET", "POST")),
          "explain warns at both routes")
    routes("add", "-f", "-", name="rest", priority=1, rate_limit=limit)
    check("warning" not in routes("explain", "POST", "/x").out and warning in routes("delete", "rest").err,
          "so does deleting the route that stood between them")

    def by_query(path, **value):
        queries = [{"name": "do", "value": value}]
        return {"name": path, "match": {"path": f"/{path}", "query_matches": queries}}
    door.add({**by_query("exact", exact="drop"), "external_auth": guard},
             {**by_query("anchors", regex="^drop$"), "external_auth": guard},
             {**by_query("limited", regex="(a|b)*c"), "rate_limit": limit},
             {**by_query("unless", regex="(a|b)*c", invert=True)},
             {"name": "else", "match": {"path": "/unless"}, "external_auth": guard})
    many, long = "&" * 12000, "a" * 12000 + "c"
    wanted = {f"/exact?{many}do=drop": 401, f"/exact?{many}undo=drop&do&do=drop": 200,
              "/anchors?do=drop": 401, f"/limited?do={long}": differs(haproxy=400, envoy=200),
              f"/unless?do={long}": differs(haproxy=400, envoy=401), "/unless?do=c": 401, "/unless": 200}
    wrong = {path[:20]: got for path, status in wanted.items() if (got := door.ask(path).status) != status}
    check(not wrong, f"no query string passes by its length {wrong}")


@both_proxies
def an_idle_connection_gets_the_new_routes(running):
    use_one_processor()
    log = Path(running.directory("log"), "access.log")
    authority, secure, guard = Authority(running.directory("door")), free_port(), guard_of(running)
    door = Door(running, f"--fuse.listener.access_log={log}",
                f"--fuse.secrets.a={','.join(authority.issue('a.test'))}",
                f"--fuse.listeners.tls=https://127.0.0.1:{secure}?secret=a")
    context = ssl.create_default_context(cafile=authority.ca)
    context.check_hostname = False
    door.add({"name": "open"}, {"name": "timed", "match": {"path": "/timed"}, "timeout": "60s"},
             {"name": "gone", "match": {"host": "gone.test"}})

    def ask(connection, path, host="a.test"):
        connection.request("POST", path, "body", {"host": host, "x-forwarded-proto": "wss"})
        return Answer(connection.getresponse())
    idle = [HTTPConnection("127.0.0.1", door.port, 60, ("127.0.1.7", 0)) for _ in range(4)]
    idle.append(HTTPSConnection("127.0.0.1", secure, context=context, timeout=60))
    second = [running.add(Http2(door.port)) for _ in range(2)]
    check(all(ask(c, "/admin").status == 200 for c in idle) and all(c.ask() for c in second), "all are open")
    dctl_ok(door.fuse.address, "routes", "delete", "gone")
    door.add({"name": "admin", "match": {"path": "/admin"}, "external_auth": guard},
             {"name": "closed", "match": {"host": "gone.test", "path": "/other"}})
    before = len(door.web.paths)
    check((ask(idle[0], "/admin").status, ask(idle[1], "/", "gone.test").status) == (401, 404)
          and second[0].ask("GET", "/admin") and len(door.web.paths) == before,
          "a new guard and a deletion hold for old connections")
    for connection, path in zip(idle[2:], ("/late", "/timed")):
        headers = ask(connection, path).json["headers"]
        check((headers["x-forwarded-for"], headers["x-forwarded-proto"], headers["content-length"]) ==
              (["127.0.1.7"], ["http"], ["4"]), f"{path} is served like any other request")
    check(ask(idle[4], "/tls").json["headers"]["x-forwarded-proto"] == ["https"], "also with TLS")
    check(json.loads(second[1].ask("GET", "/h2"))["path"] == "/h2", "also with HTTP/2")
    wait_for("the last line", lambda: '"/h2"' in log.read_text() and '"/late"' in log.read_text())
    lines = [json.loads(line) for line in log.read_text().split("\n")[:-1]]
    check([line["client"] for line in lines if line["path"] == "/late"] == ["127.0.1.7"]
          and all(line["path"] for line in lines), "it is logged once, with its client")


def a_guard_belongs_to_its_target(running):
    """The guide's steps, with a service that declares the routes of its contract."""
    door = Door(running)
    catalog = running.service("catalog", [f"--service.entrypoint={door.registry}"])
    contract = "catalog-shop.catalog.v1.CatalogService"
    binding, others = f"{contract}.Browse-1", [f"{contract}-json", f"{contract}-grpc"]

    def routes(*words, stdin=None):
        return dctl_ok(door.fuse.address, "routes", *words, "--timeout", "60s", stdin=stdin)

    def change(name, **fields):
        route = routes("get", name, "-o", "json").json()
        return routes("add", "-f", "-", stdin=json.dumps({**route, **fields})).err

    def list_named(text):
        return sorted(re.findall(r"can be avoided: .* by route '([^']*)'", text))
    wait_for("its routes", lambda: all(name in routes("list").out for name in (binding, *others)))
    office = ["192.0.2.0/24"]
    said = [routes("add", "adm", "--path-prefix=/catalog", "--service=catalog", f"--allow={office[0]}").err,
            routes("get", "adm").err, routes("explain", "/catalog").out]
    check(all(binding in list_named(text) for text in said), f"a binding that comes first is named {said}")
    routes("delete", "adm")
    check(list_named(change(binding, allow_addresses=office)) == sorted(others)
          == list_named(routes("explain", "/catalog").out), "a guard on a binding names the other paths")
    www = routes("add", "www", "--host=www.a.test", "--service=catalog").err
    check("by route 'www' of host 'www.a.test'" in www, f"a second host is named {www}")
    check(not list_named(routes("add", "www", "--host=www.a.test", "--service=catalog", "--public").err),
          "unless it is public")
    routes("delete", "www")
    change(others[1], public=True)
    catalog.stop()
    catalog.start()
    wait_for("its routes again", lambda: "public: is kept" in catalog.output())
    check(list_named(routes("explain", "/catalog").out) == others[:1], "a start keeps that mark")
    guide = Path(__file__).resolve().parents[3].joinpath("docs/guide/routes.md").read_text()
    program = re.search(r"\| jq '(.*?)'", guide, re.S)[1]
    guarded = run(["jq", program], routes("list", "-o", "json").out).out
    for words in (["--dry-run"], []):
        said = routes("add", "-f", "-", *words, stdin=guarded).err
        check(not list_named(said), f"the routes of one file do not warn of each other {words} {said}")
    door.add()
    got = [door.ask("/catalog").status, door.ask("/shop.catalog.v1.CatalogService/Browse", "POST").status]
    check(got == [403, 403] and not list_named(routes("explain", "/catalog").out),
          f"the guide's command guards the whole service: {got}")


def warnings_describe_the_state_after_a_file(running):
    fuse = running.member("fuse", running.cluster(1))
    guard = {"allow_addresses": ["10.0.0.0/8"]}

    def route(name, path="/", methods=(), **fields):
        return {"name": name, "match": {"path_prefix": path, "methods": methods},
                "targets": [{"host": "127.0.0.1", "port": 9}], **fields}

    def add(*routes, words=()):
        said = dctl_ok(fuse.address, "routes", "add", "-f", "-", "--timeout", "60s", *words,
                       stdin=json.dumps(routes))
        return said.out + said.err
    admin, css, rest = route("admin", "/admin", **guard), route("css", "/admin/css"), route("rest")
    check("by route 'css'" in add(css, admin, rest), "a way that stays open is named")
    check("by route 'css'" in add(admin, css, words=["--dry-run"]), "in a dry run too")
    check("avoided" not in add(admin, {**css, "public": True}, words=["-o", "json"]), "a closed one is not")

    users = route("admin", "/admin/users", **guard)
    uncovered = "has guarded now reach the same target by route 'rest'"
    check(uncovered in add(users, rest), "a guard that becomes narrower names the route behind it")
    add(admin)
    check(uncovered not in add(users, {**rest, **guard}), "unless the file guards that route")
    add(admin, rest)
    check(uncovered not in add(users, {**admin, "name": "between"}), "or puts another before it")

    writes, between = route("admin", "/admin", ["POST"], **guard), {**admin, "name": "between"}
    moved, freed = route("between", "/x", **guard), "route 'admin' can be avoided: with another method"
    add(writes)
    check(freed in add(moved, route("y", "/y")), "a way between two other routes is named")
    add(between)
    check(freed not in add(moved, {**between, "name": "next"}), "unless the file closes it again")


def likely_slips_get_a_warning(running):
    files = Authority(running.directory("door")).issue("a.test")
    blueprint = running.cluster(1)
    fuse = running.member("fuse", blueprint, [
        f"--fuse.secrets.a={','.join(files)}",
        f"--fuse.listeners.tls=https://127.0.0.1:{free_port()}?secret=a"])

    def warnings(*words):
        return dctl_ok(fuse.address, "routes", "add", "web", "--address=127.0.0.1:9", *words).err
    check("192.0.0.0/2" in warnings("--allow=192.0.2.10/2") and
          "2001:db8::/64" in warnings("--allow=2001:db8::1/64"), "an address with a short prefix")
    check("admits" not in warnings("--allow=192.0.2.10", "--allow=2001:DB8:0::/32"), "but no network")
    check("no certificate names 'b.test'" in warnings("--host=b.test"), "a host without a certificate")
    check("certificate" not in warnings("--host=a.test") + warnings("--host=b.test", "--listener=default"),
          "unless it has one, or needs none")
    check(all("is no secret" in warnings(f"--set-header={name}: a") for name in ("Authorization", "Cookie"))
          and "secret" not in warnings("--set-header=X-Team: a"), "a credential that viewers can read")

    dropped = "warning: this drops the guard allow_addresses"
    check(dropped not in warnings("--allow=10.0.0.0/8") + warnings("--allow=10.1.0.0/16")
          and dropped in warnings("--request-timeout=5s"), "a route that is replaced without its guard")
    check(dropped not in warnings() + warnings("--allow=10.0.0.0/8")
          and dropped in dctl_ok(fuse.address, "routes", "rollback", "web").err, "or rolled back")

    def add_for_grpc_clients(*words):
        return dctl_ok(fuse.address, "routes", "add", "books", "--host=books", "--service=books", *words).err
    check("every entry port" in add_for_grpc_clients()
          and "every entry port" not in add_for_grpc_clients("--group=inner"), "a service's name as the host")
    with client(blueprint.nodes[0].address) as c:
        initialize(c, "books")
    wait_for("the instance", lambda: "no instance" not in add_for_grpc_clients())
    check("draft-stream" not in add_for_grpc_clients("--http2"), "no alarm while an instance starts")


if __name__ == "__main__":
    main(an_invalid_record_keeps_its_requests_out, likely_slips_get_a_warning,
         a_way_around_a_guard_is_named_and_a_long_query_is_none, a_guard_belongs_to_its_target,
         warnings_describe_the_state_after_a_file, an_idle_connection_gets_the_new_routes)
