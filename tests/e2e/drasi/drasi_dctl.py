#!/usr/bin/python3
"""What dctl does for Drasi's users: it repeats writes safely, and shows warnings."""
import json
import os
import sys
from concurrent.futures import ThreadPoolExecutor

import grpc

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from drasi import Watch, room, single, with_rooms  # noqa: E402
from e2e import check, dctl, main, wait_for  # noqa: E402


class LosesFirstAnswers(grpc.GenericRpcHandler):
    """Passes calls on. The first call of each method runs, but its caller hears UNAVAILABLE."""

    def __init__(self, target):
        self.channel, self.ids = grpc.insecure_channel(target), {}
        self.server = grpc.server(ThreadPoolExecutor(2), [self])
        self.address = f"127.0.0.1:{self.server.add_insecure_port('127.0.0.1:0')}"
        self.server.start()

    def service(self, details):
        def relay(requests, context):
            metadata = [pair for pair in details.invocation_metadata if pair[0] == "draft-request-id"]
            answers = list(self.channel.stream_stream(details.method)(requests, 60, metadata))
            ids = self.ids.setdefault(details.method.split("/")[-1], [])
            ids.append(dict(metadata).get("draft-request-id"))
            if len(ids) == 1:
                yield from answers[:-1][:1]
                context.abort(grpc.StatusCode.UNAVAILABLE, "the connection broke")
            yield from answers
        return grpc.stream_stream_rpc_method_handler(relay)

    def remove(self):
        self.server.stop(0).wait()
        self.channel.close()


def a_write_whose_answer_was_lost_counts_once(running):
    api = single(running)
    relay = running.add(LosesFirstAnswers(api.node.address))
    changes = "\n".join(json.dumps(room(str(i), 1)) for i in range(2500))
    source = "kind: Source\nname: s\nspec: {kind: Push}"
    done = dctl(relay.address, "queries", "apply", "-f", "-", stdin=source)
    check(done.code == 0, f"apply is repeated {done.err}")
    done = dctl(relay.address, "sources", "push", "s", "-", stdin=changes)
    check(done.code == 0 and api.status("sources", "s")["changes"] == 2500, f"push goes on {done.err}")
    done = dctl(relay.address, "sources", "delete", "s")
    check(done.code == 0, f"the repeated delete does not miss its source {done.err}")
    api.source("registry", "Blueprint", processes=True)
    check(dctl(relay.address, "sources", "load", "registry").code == 0, "load is repeated")
    check(all(ids[0] and ids == [ids[0]] * 2 for ids in relay.ids.values()), "each with its one id")


def a_try_shows_its_warnings_with_its_first_rows(running):
    api = with_rooms(single(running))
    api.push("rooms", room("a", 0))
    text, place = "MATCH (r:Room) RETURN 1 % r.temp AS rest", "1:23: 1 % r.temp: this has failed"
    check(api.dctl("queries", "try", text, "-n", "1").err.count(place) == 1, "over a source")
    done = api.dctl("queries", "try", text, "-f", "-", stdin=json.dumps(room("a", 0)))
    check(place in done.err, "over a file")
    watch = Watch(api.node, "/v1/try", {"query": text})
    first = wait_for("its rows", lambda: watch.events)[0]
    watch.close()
    check(first["addedResults"] == [{"rest": None}] and place in first["warnings"][0], "by REST")
    api.query("stored", text, ["rooms"])
    check(place in api.dctl("queries", "list").err, "a stored query has it in its status")
    for words in (["try", "-n", "1"], ["try", "-f", "-"], ["explain"]):
        done = api.dctl("queries", *words, "MATCH (r) RETURN r.temp % 0", stdin=json.dumps(room("a", 0)))
        check(done.code != 0 and "1:18: r.temp % 0" in done.err, f"{words} refuses what always fails")


main(a_write_whose_answer_was_lost_counts_once, a_try_shows_its_warnings_with_its_first_rows)
