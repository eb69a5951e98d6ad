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


main(a_service_declares_only_its_own_routes)
