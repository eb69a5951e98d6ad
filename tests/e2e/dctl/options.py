#!/usr/bin/python3
"""An option has its effect or is named, and an update keeps what it does not name."""
import itertools
import signal
import threading
from concurrent.futures import ThreadPoolExecutor

import lib  # noqa: F401
from e2e import check, dctl, dctl_ok, main


def an_update_changes_only_what_is_given(running):
    node = running.service("catalyst", ["--catalyst.push.unvalidated-hosts=127.0.0.1,localhost"])
    url = node.url("/hook")  # no event is posted

    def push(verb, *options):
        return dctl_ok(node.address, "groups", verb, "g", *options, "-o", "json").json()["config"].get("push")
    first = push("create", "--push", url, "--push-structured", "--push-secret=s", "--push-concurrency=3")
    wanted = first | {"timeout_ms": 25000, "requests_per_minute": 60}
    check(push("update", "--push-timeout=25s", "--push-rate=60") == wanted, "options change without --push")
    check(push("update", "--push", f"{url}2") == wanted | {"url": f"{url}2"}, "a new path keeps the rest")
    moved = push("update", "--push", url.replace("127.0.0.1", "localhost"), "--push-binary")
    check(not moved["token_secret"] and not moved["structured"] and moved["concurrency"] == 3,
          "the secret does not follow to another host")
    check(not push("update", "--push="), "an empty URL ends pushing")
    for words, text in (("groups update g --push-rate=1", "needs --push"),
                        ("events consume --until-end --member=m", "no effect without --group"),
                        ("access role delete r --type=t", "--type is for grant")):
        check(text in dctl(node.address, *words.split()).err, f"{words}: {text}")


def a_read_waits_for_slow_nodes_until_its_timeout(running):
    *slow, down = nodes = [running.service("blueprint") for _ in range(3)]
    down.kill()
    for node in slow:
        node.server.freeze()
        threading.Timer(6, node.server.process.send_signal, [signal.SIGCONT]).start()
    orders = [",".join(node.address for node in order) for order in itertools.permutations(nodes)]
    orders *= 4  # the choice of a node is partly random
    with ThreadPoolExecutor(len(orders)) as pool:
        ends = list(pool.map(lambda order: dctl(order, "kv", "list", "--timeout=60s"), orders))
    check(all(done.code == 0 for done in ends),
          f"a node that is down does not end the wait: {set(done.err for done in ends)}")


main(an_update_changes_only_what_is_given, a_read_waits_for_slow_nodes_until_its_timeout)
