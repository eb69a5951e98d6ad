#!/usr/bin/python3
"""What people write to Draco: requests that come twice, short ids, units, and mistakes that get a warning."""
import json
import os
import sys
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from draco import Hub, pb, put, refuses, start_one  # noqa: E402
from draco_desk import Desk  # noqa: E402
from draco_files import SMALL  # noqa: E402
from e2e import check, grpc, main  # noqa: E402
from rest import body_of, fails, request_for, rest  # noqa: E402

FILES = {"inputObjects": [{"name": "a", "isRequired": True}, {"name": "b"}],
         "outputObjects": [{"name": "out"}]}
EXTENSION = """name: pdf
versions:
- version: "1.0"
  executionExpirationPeriod: 5m
  keepFor: 1d12h
  inputObjects: [{name: a, maxBytes: %s}]
  profiles:
  - {name: default, executionModel: agent/v1, %s}
"""


def start(running):
    hub = start_one(running, SMALL)
    return hub, Desk(running, hub.node.address)


def an_idempotency_key_covers_the_files(running):
    hub, desk = start(running)
    hub.publish("work", **FILES)
    desk.agent("work", 'cp "$IN_a" "$OUT_out"')
    for name, end in (("x", "x"), ("copy", "x"), ("y", "y")):
        desk.write(name, "1" * (1 << 20) + end)
    run = "executions run work --idempotency-key k out=result "
    first = desk.json(run + "a=x b=y")["executionId"]
    again = desk.ok(run + "b=y a=copy")
    check(first in again.out and "warning" not in again.err, "the same contents find the execution")
    for files in ("a=y b=y", "a=y b=x", "a=x"):
        desk.refuses(run + files, "E117")
    desk.refuses("executions create work --idempotency-key k a=y", "E117")
    later = desk.json("executions create work --idempotency-key later")["executionId"]
    desk.ok("executions continue", later, "a=x")
    check("cannot tell" in desk.ok("executions run work --idempotency-key later a=y").err,
          "files that cannot be compared get a warning")
    check("key is empty" in desk.ok("executions create work --idempotency-key=").err
          and "warning" not in desk.ok("executions create work").err, "so does the key of an unset variable")


def a_write_with_a_request_id_counts_once(running):
    hub, _ = start(running)
    work = hub.publish("work", {"attempts": 1}, **FILES)
    made = hub.create(work)
    put(made["inputObjects"]["a"]["toUpload"])
    once, other = (Hub(hub.node, {"draft-request-id": name}) for name in ("1", "2"))
    check([once.on("Continue", made, providedObjects=["a"])["status"] for _ in range(2)] == ["Queued"] * 2,
          "Continue")
    refuses(lambda: other.on("Continue", made, providedObjects=["a"]), "FAILED_PRECONDITION", "E115",
            "another request")
    for _ in range(2):
        hub.report(hub.take(work)[0], "Failed", statusMessage="x" * 1000)
        once.on("Retry", made)
    check(hub.get(made)["status"] == "Failed", "Retry")
    check([once.on("Delete", made) for _ in range(2)] == [{}, {}], "Delete")
    refuses(lambda: other.on("Delete", made), "NOT_FOUND", "E110", "another request")
    tokens = [once.call("AgentService/CreateToken", extensions=["work"]) for _ in range(2)]
    check(tokens[0] == tokens[1], "CreateToken")


def dctl_sends_request_ids_and_asks_for_no_results_that_it_does_not_show(running):
    calls = {}

    class Recorder(grpc.GenericRpcHandler):
        def service(self, details):
            def handle(data, _):
                calls[details.method.split("/")[-1]] = data, dict(details.invocation_metadata)
                return b""
            return grpc.unary_unary_rpc_method_handler(handle)

    server = grpc.server(ThreadPoolExecutor(1), [Recorder()])
    desk = Desk(running, f"127.0.0.1:{server.add_insecure_port('127.0.0.1:0')}")
    server.start()
    desk.write("file", "name: x")
    for words in ("extensions publish -f file", "extensions remove x", "executions continue x_y",
                  "executions cancel x_y", "executions retry x_y", "agents token create --extension x",
                  "agents token revoke x", "executions list"):
        desk.ok(words)
    server.stop(0)
    for method in ("Publish", "Remove", "Continue", "Cancel", "Retry", "CreateToken", "RevokeToken"):
        check("draft-request-id" in calls[method][1], method)
    check(pb.ListRequest.FromString(calls["List"][0]).without_results, "a table needs no results")


def dctl_takes_the_short_id_of_the_page(running):
    hub, desk = start(running)
    work = hub.publish("work")
    whole = [hub.create(work)["executionId"] for _ in range(2)][0]
    hub.report(hub.take(work)[0], "Failed", resultData="1")
    check(["resultData" in hub.executions(withoutResults=flag)[1] for flag in (False, True)] == [True, False],
          "a list can leave results out")
    for verb in ("get", "retry", "cancel"):
        check(desk.json(f"executions {verb}", whole[-8:])["executionId"] == whole, verb)
    desk.refuses("executions watch", "Canceled", whole[-36:])
    desk.ok("executions delete", whole[-8:])
    desk.refuses("executions get", "E110", whole[-8:])


def an_extension_file_takes_units(running):
    hub, desk = start(running)
    version, = desk.json("extensions publish -f -", stdin=EXTENSION % ("50MB", "retryPause: 90s"))["versions"]
    check((version["executionExpirationPeriod"], version["keepFor"], version["profiles"][0]["retryPause"],
           version["inputObjects"][0]["maxBytes"]) == ("00:05:00", "1.12:00:00", "00:01:30", "50000000"),
          "periods and sizes")
    desk.refuses("extensions publish -f -", ":6: maxBytes '5 parsecs'", stdin=EXTENSION % ("5 parsecs", ""))
    desk.refuses("extensions publish -f -", "whole seconds", stdin=EXTENSION % ("1", "retryPause: 1500ms"))
    posted = body_of(rest(hub, "POST", "/extensions", {"name": "other", "versions": [
        {"version": "1.0", "inputObjects": [{"name": "a", "maxBytes": "2KiB"}]}]}), 201)
    check(posted["model"]["versions"][0]["inputObjects"][0]["maxBytes"] == 2048, "so does REST")


def publish_warns_of_what_will_not_work_as_meant(running):
    hub, desk = start(running)
    check(desk.ok("extensions publish -f -", stdin=EXTENSION % (1, "attempts: 1")).err == "", "no cause")
    done = desk.ok("extensions publish -f -",
                   stdin=EXTENSION.replace("1.0", "2.0") % (1, "attempts: 0, objectProvider: fille/v1"))
    check(":8: 'attempts: 0'" in done.err and "'fille/v1'" in done.err, done.err)
    check(done.err.count("attempts") == 1 and desk.ok(
        "extensions publish -f -", stdin=EXTENSION.replace("1.0", "3.0") % (1, "")).err == "",
        "dctl knows whether the 0 was written")
    check([e["owner"] for e in desk.json("extensions search")] == ["default"]
          and desk.json("extensions get default/pdf")["name"] == "pdf", "the catalog has the owner")
    profile = {"name": "default", "executionModel": "http-json/sync/v1", "attempts": 0,
               "objectProvider": "s3/v1", "extensionSettings": {"executionUrl": "https://pdf.example/"}}
    warnings = body_of(rest(hub, "POST", "/extensions", {
        "name": "api", "versions": [{"version": "1.0", "profiles": [profile]}]}), 201)["warnings"]
    check(len(warnings) == 3 and all(word in text for word, text in
                                     zip(("'attempts'", "draco.s3.url", "draco.http.hosts"), warnings)),
          json.dumps(warnings))
    zero, one = (hub.publish(f"grpc{n}", {"attempts": n}).get("warnings", []) for n in (0, 1))
    check(len(zero) == 1 and "'attempts'" in zero[0] and "'default'" in zero[0] and one == [],
          f"gRPC: {zero}")


def rest_names_the_members_that_it_ignores(running):
    hub, _ = start(running)
    work = hub.publish("work")
    check("warnings" not in body_of(rest(hub, "POST", "/execution", request_for(work)), 202), "no cause")
    made = body_of(rest(hub, "POST", "/execution", request_for(work, delayMs=5000, **{'"\n': 1})), 202)
    check(len(made["warnings"]) == 2 and "'delayMs'" in made["warnings"][0], str(made["warnings"]))
    job = hub.take(work)[0]
    report = {"statusUpdateKey": job["statusUpdateKey"], "validationErrors": [{"mesage": "x"}]}
    check("'mesage'" in body_of(rest(hub, "PUT", job["putExecutionStatusUrl"], report))["warnings"][0],
          "also within a list")
    fails(rest(hub, "POST", "/execution", {"extension": work["id"]}), 400, ["E100", "'extension' is ignored"],
          "and after an error")


main(an_idempotency_key_covers_the_files, a_write_with_a_request_id_counts_once,
     dctl_sends_request_ids_and_asks_for_no_results_that_it_does_not_show,
     dctl_takes_the_short_id_of_the_page,
     an_extension_file_takes_units, publish_warns_of_what_will_not_work_as_meant,
     rest_names_the_members_that_it_ignores)
