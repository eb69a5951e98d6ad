#!/usr/bin/python3
"""The right `expose`: a service declares routes to itself, and takes nothing from another."""
import lib  # noqa: F401
from e2e import check, main
from guarded import NETWORKING, ROUTING, Platform


def a_service_declares_only_its_own_routes(running):
    p = Platform(running, "fuse")
    p.enable()
    shop, web = (p.caller(name, f"EXPOSE_SERVICES {name}", "FIND_SERVICES *") for name in ("shop", "web"))

    def add(name, match, caller=shop, **parts):
        target = "shop" if caller is shop else "web"
        route = {"name": name, "match": match, "targets": [{"service": target}], **parts}
        return caller.call(p.fuse, f"{NETWORKING}/AddRoute", {"route": route})

    def stored(name):
        return p.dctl("routes", "get", name, "-o", "json").out
    own = {"prefix": "/v1/shop/"}
    codes = [add("early", {"prefix": "/early"})[0], add("web", {"prefix": "/"}, web)[0],
             add("early", {"prefix": "/early"})[0], add("shop", own)[0],
             shop.call(p.fuse, f"{ROUTING}/GetRoute", {"name": "shop"})[0]]
    check(codes == ["OK"] * 5 and "/v1/shop/" in stored("shop"), f"each declares its routes: {codes}")
    for what, (code, text) in {
            "another's name": add("web", own),
            "two targets": add("shop", own, targets=[{"service": s, "weight": 1} for s in ("shop", "web")]),
            "an address": add("shop", own, targets=[], endpoint={"host": "127.0.0.1", "port": 9}),
            "a mirror": add("shop", own, mirror={"service": "web"}),
            "a longer prefix": add("x", {"prefix": "/login"}),
            "a priority": add("web", {"prefix": "/"}, web, priority=1),
            "a host": add("x", {**own, "host": "shop.example"}),
            "challenges": add("x", {"prefix": "/.well-known/acme-challenge/shop/"}),
            "reading": shop.call(p.fuse, f"{ROUTING}/GetRoute", {"name": "web"}),
            "deleting": shop.call(p.fuse, f"{NETWORKING}/DeleteRoute", {"name": "shop"})}.items():
        check(code == "PERMISSION_DENIED", f"{what}: {code} {text}")
    p.change("shop", grant=["EXPOSE_SERVICES shop:/login"])
    check(add("x", {"prefix": "/login/"})[0] == "OK", "a right for the place lets it take that")

    p.dctl("routes", "add", "shop", "--prefix", "/v1/shop/", "--service", "shop", "--allow", "192.0.2.0/24")
    shop.headers.append(("draft-actor", "root"))
    check(add("shop", own)[0] == "OK" and "192.0.2.0/24" in stored("shop"), "an operator's guard stays")
    check(shop.call(p.fuse, f"{ROUTING}/Rollback", {"name": "shop"})[0] == "PERMISSION_DENIED",
          "and cannot be rolled back")
    p.dctl("routes", "add", "shop", "--prefix", "/v1/shop/", "--respond", "503")
    check(add("shop", own)[0] == shop.call(p.fuse, f"{ROUTING}/GetRoute", {"name": "shop"})[0] == "OK" and
          "respond" in stored("shop"), "the service can start during maintenance, which goes on")


def a_service_cannot_get_around_a_guard(running):
    p = Platform(running, "fuse")
    p.enable()
    shop = p.caller("shop", "EXPOSE_SERVICES shop", "EXPOSE_SERVICES shop:/*")
    office = ["192.0.2.0/24"]

    def add(name, match, **parts):
        route = {"name": name, "match": match, "targets": [{"service": "shop"}], **parts}
        return shop.call(p.fuse, f"{NETWORKING}/AddRoute", {"route": route})

    def stored(name):
        return p.dctl("routes", "get", name, "-o", "json").json()
    admin, below = {"prefix": "/admin"}, {"prefix": "/admin/users"}
    check(add("admin", admin)[0] == add("logo", {"path": "/admin/logo"})[0] == "OK", "two open routes")
    for guard in (["--respond=503"], ["--service=shop", "--listener=inner"],
                  ["--service=shop", f"--allow={office[0]}"]):
        p.dctl("routes", "add", "admin", "--prefix=/admin", *guard)
        for what, (code, text) in {
                "a longer prefix": add("x", below),
                "a priority": add("x", {"prefix": "/"}, priority=1),
                "a host": add("x", {"host": "shop.example"}),
                "a guard that it could drop": add("x", below, allow_addresses=office),
                "a listener that it could drop": add("x", below, listeners=["other"]),
                "a wider exception": add("logo", {"prefix": "/admin/"})}.items():
            check(code == "PERMISSION_DENIED" and "guard of route 'admin'" in text, f"{what}: {code} {text}")
        check(add("admin", admin)[0] == add("logo", {"path": "/admin/logo"})[0] == "OK", "it can restart")
        if "--listener=inner" in guard:
            check(add("x", admin, priority=-1)[0] == "PERMISSION_DENIED", "other listeners stay closed")
    check(add("rest", {"prefix": "/"})[0] == "OK", "a route behind the guard takes nothing from it")
    for match, parts in ((below, {}), (admin, {"priority": -1}), (below, {"allow_addresses": office})):
        check(add("admin", match, **parts)[0] == "OK" and stored("admin")["match"]["prefix"] == "/admin" and
              not stored("admin").get("priority"), f"the guard cannot be moved: {match} {parts}")
    p.dctl("routes", "add", "x", "--prefix=/admin/users", "--service=shop")
    check(add("x", below)[0] == "OK", "an operator can make an exception")
    for path in "/a", "/b":
        add("own", {"path": path}, allow_addresses=office)
    check(stored("own")["match"]["path"] == "/b", "a guard of its own moves with its route")


def a_service_gets_no_path_of_the_console_and_learns_no_other_host(running):
    p = Platform(running, "fuse")
    p.enable()
    shop = p.caller("shop", "EXPOSE_SERVICES shop", "EXPOSE_SERVICES shop:shop.example")

    def add(match):
        route = {"name": "shop", "match": match, "targets": [{"service": "shop"}]}
        return shop.call(p.fuse, f"{NETWORKING}/AddRoute", {"route": route})
    p.dctl("routes", "add", "console", "--host=console.example", "--service=console")
    code, text = add({"host": "console.example", "path_prefix": "/call/shop"})
    check(code == "PERMISSION_DENIED" and "route 'console'" in text, f"it would get cookies: {code} {text}")
    p.dctl("routes", "add", "hidden", "--host=hidden.example", "--service=shop=1", "--service=next=1",
           "--allow=192.0.2.0/24")
    code, text = add({"host": "shop.example"})
    check(code == "OK" and "can be avoided" in str(text) and "hidden" not in str(text),
          f"a warning does not name a route that it may not read: {text}")
    check("route 'hidden'" in p.dctl("routes", "get", "shop").err, "an operator sees the name")


def a_login_removes_no_header_on_the_hosts_of_others(running):
    p = Platform(running, "fuse")
    p.enable()
    team = p.caller("team", "WRITE_ROUTES *.team.example", "FIND_SERVICES *")

    def add(header, service="shop"):
        route = {"name": "login", "match": {"host": "a.team.example"}, "targets": [{"service": service}],
                 "external_auth": {"service": "login", "response_headers": [header]}}
        return team.call(p.fuse, f"{NETWORKING}/AddRoute", {"route": route})
    p.dctl("routes", "add", "own", "--host=b.team.example", "--service=shop")
    check(add("x-api-key")[0] == add("x-user")[0] == "OK", "it may change the routes of its own hosts")
    said = p.dctl("routes", "add", "other", "--host=hidden.example", "--service=shop").err
    check("'x-user' is removed from its requests" in said, f"who adds a route later is told: {said}")
    code, text = add("x-api-key")
    check(code == "PERMISSION_DENIED" and "'x-api-key'" in text and "hidden" not in text,
          f"but not those of another: {code} {text}")
    check(team.call(p.fuse, f"{ROUTING}/Rollback", {"name": "login"})[0] == "PERMISSION_DENIED",
          "nor by a rollback")
    check(add("x-user")[0] == add("x-api-key", "next")[0] == "OK",
          "a header that is removed already, or one for another target, needs no further right")


main(a_service_declares_only_its_own_routes, a_service_cannot_get_around_a_guard,
     a_service_gets_no_path_of_the_console_and_learns_no_other_host,
     a_login_removes_no_header_on_the_hosts_of_others)
