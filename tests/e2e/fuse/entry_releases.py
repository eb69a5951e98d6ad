#!/usr/bin/python3
"""While two releases of a program run, a browser gets its page and its bundles from the same one."""
import lib  # noqa: F401
from door import Door, Web
from e2e import check, dctl_ok, main, wait_for
from probed import register

PAGE = "/?type=text/html"


def a_browser_stays_with_its_release(running):
    door, pids = Door(running), {}
    old, other_old, new = (running.add(Web()).address for _ in range(3))

    def start(address, release, deployment):
        pids[address] = register(door.registry, "web", "--http", address, "--metadata",
                                 f"draft.release={release}", "--metadata", f"draft.deployment={deployment}")

    def first_answer_of(address, path, cookie=""):
        def ask():
            headers = door.ask(path, headers={"cookie": cookie}).headers
            return headers["x-web"] == address and headers
        return wait_for(f"{path} from {address}", ask, 90)

    def cookie_of(address, cookie=""):
        headers = first_answer_of(address, PAGE, cookie)
        check("Max-Age=3600" in headers.get("set-cookie", "") and headers["cache-control"] == "private",
              "its first page has a cookie, and is not for shared caches")
        return headers["set-cookie"].partition(";")[0]

    def servers_of(path, cookie=""):
        return {door.ask(path, headers={"cookie": cookie}).headers["x-web"] for _ in range(30)}

    def stop(address, path, cookie):
        dctl_ok(door.registry, "services", "remove", pids[address])
        wait_for("it to leave", lambda: address not in servers_of(path, cookie), 90)

    start(old, "a", 1)
    start(other_old, "a", 2)
    to_web = {"targets": [{"service": "web"}]}
    door.add({"name": "web", **to_web},
             {"name": "timed", "match": {"path": "/timed"}, "timeout": "60s", **to_web})
    check(not any(first_answer_of(at, PAGE)["set-cookie"] for at in pids), "one release needs no cookie")

    start(new, "b", 3)
    on_new = cookie_of(new)
    wait_for("the reload to end", door.has_all, 90)
    on_old = cookie_of(old)
    for path in (PAGE, "/app.js", "/timed"):
        check(servers_of(path, on_new) == {new} and servers_of(path, on_old) == {old, other_old},
              f"{path} follows the cookie")
    check(servers_of("/app.js") == {old, other_old}, "a page from before the overlap gets its bundle")
    check(not any(first_answer_of(at, "/api")["set-cookie"] for at in pids), "an API is balanced as usual")

    stop(new, PAGE, on_new)
    check("Max-Age=0" in first_answer_of(old, PAGE, on_new)["set-cookie"], "afterwards the cookie is deleted")
    check(not first_answer_of(old, PAGE)["set-cookie"], "and no other is set")

    start(new, "b", 4)
    check(cookie_of(new, on_old) != on_new, "the next deployment divides the browsers anew")
    wait_for("the reload to end", door.has_all, 90)
    on_old = cookie_of(old)
    stop(old, PAGE, on_old)
    check(servers_of("/app.js", on_old) == {other_old}, "another instance of its release takes over")


main(a_browser_stays_with_its_release)
