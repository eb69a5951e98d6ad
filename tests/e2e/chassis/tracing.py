#!/usr/bin/python3
"""Traces through real processes (traced_service.c), `dctl trace`, and the export by OTLP."""
import base64
import json
import signal
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import lib  # noqa: F401
from certificates import Authority, Files
from e2e import SPEAK, check, client, dctl, dctl_ok, echo_pb, grpc, main, processes, raw, run, wait_for

METHOD = SPEAK.replace("/", ".")
NO_SAMPLING = "--service.tracing.rate=0"
NEVER_SLOW = "--service.tracing.slow=0"
SOON = "--service.tracing.interval=50ms"  # the export at a stop has only two seconds
SAMPLED = f"00-{'ab' * 16}-{'cd' * 8}-01"


def member(running, cluster, name, *flags, **options):
    service = running.member("traced_service", cluster, [f"--service.name={name}", *flags], name=name,
                             **options)
    wait_for(f"{name} in the registry",
             lambda: '"healthy"' in dctl(cluster.endpoint, "services", "get", name, "-o", "json").out)
    return service


def post(service, steps, **headers):
    """(trace id, body)"""
    _, got, body = processes.http(service.url(f"/{SPEAK}"), json.dumps({"input": steps}).encode(),
                                  {"content-type": "application/json", **headers}, seconds=60)
    return got["draft-trace-id"], json.loads(body)


def trace(*words):
    done = dctl(None, "trace", *words, "--timeout=30s", "-o", "json")
    return done.json() if done.code == 0 else None


def shape(found):
    return [(s["depth"], s["service"], s["name"].replace(METHOD, ""), s["status"]) for s in found["spans"]]


def spans_of(service):
    return json.loads(processes.http(service.url("/draft.process.v1.ProcessService/Spans"), b'{"limit":1000}',
                                     {"content-type": "application/json"})[2]).get("spans", [])


def a_slow_trace_is_whole_without_sampling(running):
    cluster = running.cluster(1, [NO_SAMPLING])
    a, b, c = (member(running, cluster, name, NO_SAMPLING) for name in "abc")
    at = f"--endpoint={cluster.endpoint}"
    check(not any(map(spans_of, (a, b, c))), "registered services without calls keep no span")
    slow, _ = post(a, "span outer;call b get k v;span inner;call c log careful;wait 150")
    found = trace(slow, at)
    check(shape(found) == [(0, "a", "Recv.", "OK"), (1, "a", "outer", "OK"), (2, "a", "Sent.", "OK"),
                           (3, "a", "Attempt.", "OK"), (4, "b", "Recv.", "OK"), (5, "b", "inner", "OK"),
                           (6, "b", "Sent.", "OK"), (7, "b", "Attempt.", "OK"), (8, "c", "Recv.", "OK")],
          f"one tree through three services: {shape(found)}")
    last = found["spans"][-1]
    check(last["duration_ms"] >= 150 and [r["msg"] for r in last["records"]] == ["careful"],
          "with its times, and the log record at its span")
    check(found["spans"][3]["attributes"]["server.address"] == b.address, "an attempt names its instance")
    check({p["name"] for p in found["processes"]} == {"blueprint", "a", "b", "c"}, "all processes were asked")
    table = dctl_ok(cluster.endpoint, "trace", slow.upper(), "--timeout=30s").out
    print(table)
    check("warn: careful" in table and "\x1b" not in table,
          "the table has the record, and no control character")

    failed, _ = post(a, "call b fail")
    found = trace(failed, at)
    check({s["status"] for s in found["spans"]} == {"INTERNAL"} and len(found["spans"]) == 4,
          "a failed trace is kept")
    check("confidential" not in json.dumps([s["attributes"] for s in found["spans"]]),
          "without the text of its error")
    check([(t["trace_id"], t["service"]) for t in trace(at) if t["service"] != "blueprint"] == [(failed, "a"),
                                                                                                (slow, "a")],
          "the list has both, the newest first")
    check([t["trace_id"] for t in trace(at, "--failed", "--method=Speak")] == [failed], "--failed")
    check([s["service"] for s in trace(slow, f"--address={c.address}")["spans"]] == ["c"],
          "--address needs no Blueprint")

    dctl_ok(cluster.endpoint, "services", "register", "legacy", "--grpc", processes.held_address())
    b.server.freeze()
    try:
        done = dctl_ok(cluster.endpoint, "trace", slow)
    finally:
        b.server.process.send_signal(signal.SIGCONT)
    check(f"b at {b.address} did not answer" in done.err, "a silent process is named")
    check("legacy" not in done.err, "a program without the chassis is not asked")
    check(dctl(cluster.endpoint, "trace", "0" * 31 + "1", "--timeout=30s").code == 3,
          "an unknown trace is not found")
    check(dctl(cluster.endpoint, "trace", "abc").code == 2, "a wrong id is a mistake of usage")
    check(dctl(None, "trace", f"--address={processes.held_address()}").code == 4, "nobody answers")


def ids_and_sampling(running):
    quiet = running.service("traced_service", [NO_SAMPLING, NEVER_SLOW])
    busy = running.service("traced_service", ["--service.tracing.rate=1", NEVER_SLOW])
    ordinary, _ = post(quiet, f"span x;call {busy.address} wait 0")
    check(len(ordinary) == 32 and spans_of(quiet) == spans_of(busy) == [],
          "the first service decides not to sample")
    first, body = post(busy, f"call {quiet.address} header traceparent")
    check(body["output"].startswith(f"00-{first}-") and body["output"].endswith("-01")
          and len(spans_of(quiet)) == 1,
          "or to sample")
    given, body = post(quiet, f"call {busy.address} header tracestate", traceparent=SAMPLED,
                       tracestate="a=1,b=2")
    check(given == "ab" * 16 and body["output"] == "a=1,b=2", "a caller's trace and tracestate go on")
    with client(quiet.address) as us:
        speak = us.channel.unary_unary(f"/{SPEAK}", raw, echo_pb.SpeakResponse.FromString)
        _, call = speak.with_call(echo_pb.SpeakRequest(input=f"call {busy.address} header a"), timeout=30)
        check(len(dict(call.initial_metadata())["draft-trace-id"]) == 32, "an answer by gRPC has the header")
        wait_for("a quick success without a span has none", lambda: "draft-trace-id" not in dict(
            speak.with_call(echo_pb.SpeakRequest(), timeout=30)[1].initial_metadata()))
        try:
            speak(echo_pb.SpeakRequest(input="fail"), timeout=30)
        except grpc.RpcError as error:
            check(not error.initial_metadata() and "draft-trace-id" in dict(error.trailing_metadata()),
                  "a failure has it in its only frame")
    done = dctl_ok(quiet.address, "call", SPEAK, "--trace")
    check(len(trace(done.err.split()[-1], f"--address={quiet.address}")["spans"]) == 1, "dctl call --trace")


def only_operators_read_spans(running):
    directory = running.directory("tls")
    authority = Authority(directory)
    service = running.service("traced_service", ["--service.network.operator_loopback=never"])
    done = dctl(None, "trace", f"--address={service.address}", "--timeout=30s")
    check(done.code == 1 and "class operator" in done.err, "a stranger is refused")
    secure = running.add(processes.service("traced_service", [
        *Files(directory, "secure", authority, "secure").flags(), "--service.env=production",
        "--service.network.operators=ops"], name="secure")).spawn().listening()
    ops = authority.client("ops")
    failed = dctl(secure.address, "call", SPEAK, "-d", '{"input":"fail"}', "--trace", *ops).err.split()[1]
    check(shape(trace(failed, f"--address={secure.address}", *ops)) == [(0, "traced", "Recv.", "INTERNAL")],
          "an operator reads over TLS")
    check(trace(failed, f"--address={secure.address}", *authority.client("other")) is None,
          "another certificate does not")


def with_catalyst(running, **env):
    catalyst = running.service("catalyst")
    flags = [f"--brokers.catalyst.url=http://{catalyst.address}", NEVER_SLOW]
    return (catalyst,
            running.service("traced_service", ["--service.name=from", *flags], name="from", env=env),
            running.service("traced_service", ["--service.name=to", *flags], name="to",
                            env={"SUBSCRIBE": "1", **env}))


def a_trace_passes_through_an_event(running):
    _, source, sink = with_catalyst(running)
    post(source, f"publish call {source.address} header tracestate", traceparent=SAMPLED, tracestate="a=1")
    found = wait_for("the handler's span",
                     lambda: (t := trace(SAMPLED, f"--address={source.address},{sink.address}"))
                     and len(t["spans"]) == 6 and t)
    check(shape(found) == [(0, "from", "Recv.", "OK"), (1, "from", "publish step", "OK"),
                           (2, "to", "event step", "OK"),
                           (3, "to", "Sent.", "OK"), (4, "to", "Attempt.", "OK"), (5, "from", "Recv.", "OK")],
          f"call, event, subscriber and its call: {shape(found)}")
    check(found["spans"][2]["records"][0]["output"] == "a=1", "tracestate passes through the event")


def one_trace_covers_call_query_outbox_and_subscriber(running):
    _, source, sink = with_catalyst(running, SQL="1")
    check(spans_of(source) == [], "the outbox's relay makes no span")
    post(source, "sql confidential sql confidential", traceparent=SAMPLED)
    found = wait_for("the handler's span",
                     lambda: (t := trace(SAMPLED, f"--address={source.address},{sink.address}"))
                     and any(s["name"] == "event step" for s in t["spans"]) and t)
    check([s["service"]
           for s in found["spans"] if s["attributes"].get("db.query.text") == "SELECT $1"] == ["from", "to"]
          and [s["depth"] for s in found["spans"]].count(0) == 1,
          f"one tree has both queries: {shape(found)}")
    check("confidential" not in json.dumps(found), "and none of their values")


def an_outage_of_a_subscriber_makes_no_dead_letter(running):
    catalyst, source, sink = with_catalyst(running)
    repaired = Path(running.directory("outage"), "repaired")
    post(source, f"publish flaky {repaired}")
    processes.pause(3)  # the outage: a tenth of 30 s, as the pauses of the group are
    repaired.touch()
    wait_for("the event", lambda: '"code":"OK"' in sink.output())
    check("dead letter" not in catalyst.output(),
          f"it is handled after {sink.output().count('INTERNAL')} failures")
    post(source, "publish invalid")
    line = wait_for("a dead letter",
                    lambda: [x for x in catalyst.output().splitlines() if "dead letter" in x])[0]
    wait_for("the subscriber's record", lambda: "INVALID_ARGUMENT" in sink.output())
    check('"level":"warn"' in line and sink.output().count("INVALID_ARGUMENT") == 1,
          "an invalid event is one at once, with a warning")


class Collector(ThreadingHTTPServer):
    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            body = self.rfile.read(int(self.headers["content-length"]))
            status, answer = self.server.answer
            self.server.seen.append((status, self.path, self.headers, body))
            self.send_response(status)
            self.send_header("content-length", str(len(answer)))
            self.end_headers()
            self.wfile.write(answer)

        def log_message(self, *_):
            pass

    def __init__(self):
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.seen, self.answer = [], (200, b"")
        self.flag = f"--service.tracing.url=http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def has(self, text):
        return any(text.encode() in body for _, _, _, body in self.seen)

    def decoded(self):
        """What it has taken, as OpenTelemetry's own code reads it."""
        done = run([f"{processes.SOURCE}/tests/e2e/clients/run.sh", "otlp/decode.mjs"], seconds=240,
                   stdin="\n".join(base64.b64encode(body).decode() for status, _, _,
                                   body in self.seen if status == 200))
        check(done.code == 0, f"the official contracts know every field {done.err}")
        return [resource for request in done.json() for resource in request["resourceSpans"]]

    def remove(self):
        self.shutdown()
        self.server_close()


def exported(service, result):
    return service.metric(f'chassis_spans_exported_total{{result="{result}"}}')


def export(running):
    collector = running.add(Collector())
    service = running.service("traced_service", [collector.flag, "--service.tracing.interval=50ms",
                                                 "--service.tracing.headers=x-key=s3cret"])
    collector.answer = (503, b"")
    for steps in ("span render;fail", "wait 0", "wait 0"):
        post(service, steps, traceparent=SAMPLED)
        tries = len(collector.seen)
        wait_for("another try", lambda: len(collector.seen) > tries)
    wait_for("the cause in /readyz", lambda: b"status 503" in processes.http(service.url("/readyz"))[2])
    collector.answer = (200, b"")
    wait_for("the export", lambda: exported(service, "taken") == 4)
    _, path, headers, _ = collector.seen[0]
    check((path, headers["content-type"], headers["x-key"]) == ("/v1/traces", "application/x-protobuf",
                                                                "s3cret"),
          "path and headers")
    resources = collector.decoded()
    theirs = [span for resource in resources for span in resource["scopeSpans"][0]["spans"]]
    check(theirs == spans_of(service)[::-1],
          "after 503 it gets each span once, and our contract reads them alike")
    check(theirs[0]["attributes"] == [{"key": "number", "value": {"intValue": "-7"}},
                                      {"key": "text", "value": {"stringValue": "a\ufffd\x1b"}},
                                      {"key": "error.type", "value": {"stringValue": "INTERNAL"}}]
          and theirs[0]["status"] == {"message": "INTERNAL", "code": "STATUS_CODE_ERROR"}
          and theirs[0]["parentSpanId"] == theirs[1]["spanId"] and theirs[1]["kind"] == "SPAN_KIND_SERVER",
          "attributes, status, parent and kind")
    check({"key": "service.name",
           "value": {"stringValue": "traced"}} in resources[0]["resource"]["attributes"],
          "the resource names the service")

    for n, answer in enumerate(((400, b""), (200, b"\x0a\x02\x08\x01")), 1):
        collector.answer, tries = answer, len(collector.seen)
        post(service, "fail")
        wait_for("the count", lambda: exported(service, "refused") == n)
        check(len(collector.seen) == tries + 1, f"{answer} is counted and not repeated")
    config = processes.http(f"http://127.0.0.1:{service.ports['admin']}/config")[2].decode()
    check("s3cret" not in service.output() + config, "the header's value is never shown")


def export_of_full_batches_and_at_the_end(running):
    collector = running.add(Collector())
    service = running.service("traced_service", [collector.flag + "/otlp/", "--service.tracing.interval=1h"])
    for _ in range(6):
        post(service, "span s;" * 100, traceparent=SAMPLED)
    wait_for("a full batch", lambda: exported(service, "taken") >= 512)
    post(service, "span the-last", traceparent=SAMPLED)
    check(service.stop() == 0, "the service stops")
    wait_for("the rest, which it has sent", lambda: b"the-last" in collector.seen[-1][3])
    check(collector.seen[0][1] == "/otlp/v1/traces", "the URL may have a path")
    lonely = running.service("traced_service", [f"--service.tracing.url=http://{processes.held_address()}",
                                                "--service.tracing.interval=10ms"], name="lonely")
    post(lonely, "fail")
    wait_for("the warning", lambda: "spans are not exported" in lonely.output())
    check(lonely.ready() and lonely.stop() == 0, "without its collector a service is ready, and stops")


def attributes(of):
    return {a["key"]: next(iter(a["value"].values())) for a in of["attributes"]}


def the_standard_variables_and_conventions(running):
    collector = running.add(Collector())
    url = collector.flag.split("=")[1]
    env = {"OTEL_EXPORTER_OTLP_ENDPOINT": f"{url}/base/", "OTEL_SERVICE_NAME": "theatre",
           "OTEL_EXPORTER_OTLP_HEADERS": "authorization=Basic%20a%2Cb== , x-two=2",
           "OTEL_RESOURCE_ATTRIBUTES": "service.name=no,service.name=nor,team=a%20b,service.namespace=no,"
                                       "deployment.environment.name=stage",
           "OTEL_TRACES_SAMPLER": "parentbased_always_on"}
    shows = running.service("shows", ["--service.domain=arts", SOON], env=env)
    headers = {"content-type": "application/json", "traceparent": SAMPLED, "tracestate": "a=1,b=2"}
    processes.http(shows.url("/v1/shows/none/bookings"), b'{"seats":1}', headers)
    for _ in range(30):
        processes.http(shows.url("/v1/shows"))
    check(trace("ab" * 16, f"--address={shows.address}")["spans"][0]["status"] == "NOT_FOUND",
          "dctl trace shows a caller's mistake")
    processes.http(shows.url("/v1/shows/none/bookings"), b'{"seats":1}', {**headers, "tracestate": "last=1"})
    wait_for("the export of the last call", lambda: collector.has("last=1"))
    check(shows.stop() == 0 and "a,b" not in shows.output(), "the service stops")
    _, path, sent, _ = collector.seen[0]
    check((path, sent["authorization"], sent["x-two"]) == ("/base/v1/traces", "Basic a,b==", "2"),
          "path and headers")
    resources = collector.decoded()
    wanted = {"service.name": "theatre", "team": "a b", "service.namespace": "arts",
              "deployment.environment.name": "stage"}
    check(wanted.items() <= attributes(resources[0]["resource"]).items(), "the resource; our key wins")
    spans = [span for resource in resources for span in resource["scopeSpans"][0]["spans"]]
    query, call = (span for span in spans if span.get("traceState") == "a=1,b=2")
    wanted = {"rpc.system": "grpc", "rpc.service": "shows.v1.ShowService", "rpc.method": "Book",
              "rpc.grpc.status_code": "5", "http.request.method": "POST",
              "http.route": "/v1/shows/{id}/bookings", "http.response.status_code": "404"}
    check(wanted.items() <= attributes(call).items() and "status" not in call,
          f"NOT_FOUND is no error: {call}")
    check({"db.system.name": "sqlite", "db.operation.name": "UPDATE"}.items() <= attributes(query).items(),
          "the statement")
    check(sum(span["name"].endswith("ListShows") for span in spans) == 30, "always_on has no rate")


def samplers_and_wrong_variables(running):
    collector = running.add(Collector())
    url = collector.flag.split("=")[1]
    low, high = (f"00-{'11' * 9}{byte * 7}-{'cd' * 8}-" for byte in ("7f", "80"))

    def exports(wanted, text, flags=(), **variables):
        """Checks that these spans arrive, and no others. Returns the paths and the log."""
        collector.seen.clear()
        env = {f"OTEL_{name}": value for name, value in variables.items()}
        service = running.service("traced_service", [SOON, NEVER_SLOW, *flags],
                                  env={"OTEL_EXPORTER_OTLP_ENDPOINT": url, **env})
        for name, parent in (("low-on", low + "01"), ("high-off", high + "00")):
            post(service, f"span {name}", traceparent=parent)
        post(service, "span failing;fail", traceparent=low + "00")
        wait_for(f"the spans {wanted}", lambda: all(map(collector.has, wanted)))
        service.stop()
        check(list(filter(collector.has, ("low-on", "high-off", "failing"))) == wanted, text)
        return {path for _, path, _, _ in collector.seen}, service.output()
    usual = ["low-on", "failing"]
    exports(["high-off"], "a ratio decides by the id", TRACES_SAMPLER="traceidratio", TRACES_SAMPLER_ARG=".5")
    exports(["low-on"], "or follows the caller", TRACES_SAMPLER="parentbased_always_off")
    paths, _ = exports(usual, "our keys win", [collector.flag + "/own", NO_SAMPLING],
                       TRACES_SAMPLER="always_off")
    check(paths == {"/own/v1/traces"}, "also that of the URL")
    paths, log = exports(usual, "wrong variables are ignored", EXPORTER_OTLP_TRACES_ENDPOINT=f"{url}/as-is",
                         TRACES_SAMPLER="xray", EXPORTER_OTLP_HEADERS="a=s3cret%0d%0ab",
                         RESOURCE_ATTRIBUTES="a=%zz")
    check((paths, log.count("a variable is ignored")) == ({"/as-is"}, 3) and "s3cret" not in log,
          "and logged")
    _, log = exports([], "another exporter gets nothing", TRACES_EXPORTER="otpl")
    check("the only exporter" in log, "and is named as not supported")
    exports([], "OTEL_SDK_DISABLED", SDK_DISABLED="TRUE")
    _, log = exports([], "nothing is sent by gRPC", EXPORTER_OTLP_PROTOCOL="grpc")
    check("only as http/protobuf" in log, "which is named as not supported")


main(a_slow_trace_is_whole_without_sampling, ids_and_sampling, only_operators_read_spans,
     a_trace_passes_through_an_event, one_trace_covers_call_query_outbox_and_subscriber,
     an_outage_of_a_subscriber_makes_no_dead_letter, export, export_of_full_batches_and_at_the_end,
     the_standard_variables_and_conventions, samplers_and_wrong_variables)
