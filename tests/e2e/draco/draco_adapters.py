#!/usr/bin/python3
"""Execution adapters: the example, one that answers in every way, and the events of their executions."""
import json
import os
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from draco import events, start_one  # noqa: E402
from draco_files import SMALL  # noqa: E402
from e2e import Client, check, dctl_ok, extensions_pb as pb, grpc, main, processes, wait_for  # noqa: E402
from registered import Registered  # noqa: E402


def the_example_is_added_while_draco_runs(running):
    entry = f"--service.entrypoint=http://{running.cluster(1, SMALL).endpoint}"
    catalyst = running.service("catalyst", SMALL)
    hub = start_one(running, [*SMALL, entry, f"--brokers.catalyst.url=http://{catalyst.address}"])
    review = hub.publish("review", {"executionModel": "spool/v1", "attempts": 1},
                         outputObjects=[{"name": "out"}])
    check("registered as 'spool'" in review["warnings"][0], f"Publish warns: {review['warnings']}")
    first = hub.create(review, requestData="[1]")
    wait_for("its absence", lambda: hub.get(first).get("reason") == "NotStarted", every=0.1)
    example = running.service("spool", [*SMALL, entry, "--service.network.operator_loopback=never"])
    spool = Path(example.directory)

    def job_of(execution):
        def handed_over():
            e = hub.get(execution)
            if "notBefore" in e:
                hub.call("ExecutionService/ChangeMany", action="Promote", all=True)
            return e.get("statusMessage", "").endswith(".json") and spool / e["statusMessage"]
        file = wait_for("the file", handed_over, every=0.2)
        return file, json.loads(file.read_text())

    file, job = job_of(first)
    check((job["requestParameters"], job["executionModel"]) == ("[1]", "spool/v1"),
          "the job has lost no attempt")
    stop = processes.http(example.url("/draft.extensions.v1.ExecutionAdapterService/Stop"),
                          json.dumps({"job": job}).encode(), headers={"Content-Type": "application/json"})
    check(stop[0] == 401 and file.exists(), f"only a registered process may call it: {stop[0]}")
    url = json.loads(job["outputObjects"]["out"]["accessor"])["url"]
    check(processes.http(url, b"fine", method="PUT")[0] == 201, "its accessor works")
    hub.report(job, "Failed", statusMessage="rejected", log="read it\n")
    check(hub.on("GetLog", first)["text"] == "read it\n", "so does its report key")
    wait_for("Stop after the end", lambda: not file.exists(), every=0.1)
    second = hub.create(review)
    file, _ = job_of(second)
    hub.on("Cancel", second)
    wait_for("Stop after Cancel", lambda: not file.exists(), every=0.1)
    failed, = wait_for("the event", lambda: [e for e in events(catalyst) if e.type.endswith(".failed")],
                       every=0.2)
    data = json.loads(failed.text_data)
    check((data["executionModel"], data["reason"], data["statusMessage"]) == ("spool/v1", "Error", "rejected")
          and failed.attributes["executionmodel"].ce_string == "spool/v1"
          and failed.attributes["reason"].ce_string == "Error", f"it names model and reason: {data}")


class Adapter(grpc.GenericRpcHandler):
    """Registered as "batch". It does what the request data says, and fails its first Stop."""

    threads = 4

    def __init__(self, registry, name="batch"):
        self.name, self.stops, self.over = name, [], threading.Event()
        self.server = grpc.server(ThreadPoolExecutor(self.threads), [self])
        address = f"127.0.0.1:{self.server.add_insecure_port('127.0.0.1:0')}"
        self.server.start()
        self.registered = Registered(Client(registry), name, address)
        self.reporter = threading.Thread(target=self.stay_registered)
        self.reporter.start()

    def stay_registered(self):
        while not self.over.wait(1):
            try:
                self.registered.report()
            except grpc.RpcError:  # switching the access rules on ends all streams
                self.registered = Registered(self.registered.registry, self.name,
                                             self.registered.fields["advertise_address"])

    def remove(self):
        self.over.set()
        self.reporter.join()
        self.registered.leave()
        self.server.stop(0)

    def service(self, details):
        return grpc.unary_unary_rpc_method_handler(self.stop
                                                   if details.method.endswith("/Stop") else self.execute)

    def execute(self, data, context):
        order = json.loads(pb.Job.FromString(data).request_parameters)
        if "code" in order:
            context.abort(grpc.StatusCode[order["code"]], "no")
        return pb.ReportRequest(**order).SerializeToString()

    def stop(self, data, context):
        self.stops.append(pb.StopRequest.FromString(data))
        if len(self.stops) == 1:
            context.abort(grpc.StatusCode.INTERNAL, "not now")
        return b""


def the_answer_of_an_adapter_is_a_report(running):
    registry = running.cluster(1, SMALL).endpoint
    adapter = running.add(Adapter(registry))
    hub = start_one(running, [*SMALL, f"--service.entrypoint=http://{registry}"])
    work = hub.publish("work",
                       {"executionModel": "batch/v2", "attempts": 1, "extensionSettings": {"queue": "q"}})

    def end(**order):
        e = hub.get(hub.create(work, requestData=json.dumps(order)), waitMs=40000)
        return e["status"], e.get("reason"), e.get("resultData") or e["statusMessage"]
    check(end(status="Succeeded", result_data="[2]") == ("Succeeded", None, "[2]"), "a result at once")
    wait_for("the second Stop", lambda: len(adapter.stops) >= 2, every=0.1)
    stop = adapter.stops[1]
    check((stop.status, stop.job.execution_parameters, stop.job.status_update_key)
          == ("Succeeded", '{"queue":"q"}', ""), "it has the settings and no key")
    check(end(code="INVALID_ARGUMENT") == ("Failed", "Error", "adapter 'batch/v2': no"), "an error")
    check(end(code="DEADLINE_EXCEEDED")[:2] == ("Failed", "Busy"), "one that may pass costs the attempt")
    check(hub.metric('draco_service_failures_total{name="batch"}') == 1
          and "is unavailable or times out" in hub.node.output(), "a metric and the log name the adapter")
    unknown = hub.create(work, requestData='{"code":"UNAUTHENTICATED"}')
    wait_for("an attempt that does not count", lambda: hub.get(unknown).get("reason") == "NotStarted",
             every=0.1)
    check("the answer of the extension is wrong" in end(status="Done")[2], "an answer that is no report")


class Hanging(Adapter):
    """It has threads for as many calls of Stop as Draco may open."""
    threads = 300

    def stop(self, data, context):
        self.stops.append(data)
        self.over.wait()
        return b""


def an_adapter_that_hangs_holds_up_no_other(running):
    registry = running.cluster(1, SMALL).endpoint
    good, hanging = running.add(Adapter(registry)), running.add(Hanging(registry, "stuck"))
    hub = start_one(running, [*SMALL, f"--service.entrypoint=http://{registry}",
                              "--draco.adapters.timeout=1h"])
    work, stuck = (hub.publish(name, {"executionModel": f"{name}/v1", "attempts": 1})
                   for name in ("batch", "stuck"))
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda _: hub.create(stuck, requestData='{"status":"Succeeded"}'), range(140)))
    wait_for("the calls that hang", lambda: len(hanging.stops) >= 128, 90, every=0.1)
    hub.create(work, requestData='{"status":"Succeeded"}')
    wait_for("Stop of the other adapter", lambda: good.stops, 90, every=0.1)
    hanging.over.set()


def a_job_loses_no_attempt_to_the_limit_of_services(running):
    """While Blueprint is frozen, each call waits for the address of its adapter."""
    blueprint = running.cluster(1, SMALL).nodes[0]
    hub = start_one(running, [*SMALL, f"--service.entrypoint=http://{blueprint.address}"])
    with ThreadPoolExecutor(8) as pool:
        extensions = list(pool.map(lambda n: hub.publish(
            f"e{n}", {"executionModel": f"m{n}/v1", "attempts": 1}), range(260)))
        blueprint.server.freeze()
        list(pool.map(hub.create, extensions))

    def find_answered():
        found = hub.executions()
        return found if all("statusMessage" in e for e in found) else None
    found = wait_for("the end of the calls", find_answered, 90, every=0.2)
    failed = [e["statusMessage"] for e in found if e["status"] == "Failed"]
    check(not failed, f"no job has failed: {failed[:1]}")


def without_access_rules_draco_warns_or_waits(running):
    registry = running.cluster(1, SMALL).endpoint
    adapter = running.add(Adapter(registry))
    flags = [*SMALL, f"--service.entrypoint=http://{registry}"]
    hub = start_one(running, [*flags, "--draco.require-access-rules=true"])
    work = hub.publish("work", {"executionModel": "batch/v1", "attempts": 1})
    hub.call("LimitService/Set", extension="work", rate="1/1h")
    first = hub.create(work, requestData='{"status":"Succeeded"}')
    wait_for("the refusal", lambda: "rules are off" in hub.get(first).get("statusMessage", ""), every=0.1)
    check(not adapter.stops, "the adapter hears nothing")
    dctl_ok(registry, "access", "enable")

    def ended():
        hub.call("ExecutionService/ChangeMany", action="Promote", all=True)
        return hub.get(first)["status"] == "Succeeded"
    wait_for("the job, which has lost neither its attempt nor the rate", ended, every=0.2)
    check("anyone can register" not in hub.node.output(), "there is no warning")
    hub.call("LimitService/Set", extension="work", rate="0")
    hub.call("ScheduleService/Create", name="s", when="every 1s",
             request={"extensionId": work["id"], "requestData": '{"status":"Succeeded"}'})
    hub.node.stop()
    dctl_ok(registry, "access", "disable")
    guarded = running.service("draco", [*flags, "--service.network.operator_loopback=never"],
                              directory=hub.node.directory)
    wait_for("the warning of a Draco that asks agents for a token",
             lambda: "anyone can register" in guarded.output(), every=0.1)


main(the_example_is_added_while_draco_runs, the_answer_of_an_adapter_is_a_report,
     an_adapter_that_hangs_holds_up_no_other, a_job_loses_no_attempt_to_the_limit_of_services,
     without_access_rules_draco_warns_or_waits)
