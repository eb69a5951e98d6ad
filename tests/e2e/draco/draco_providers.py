#!/usr/bin/python3
"""What Draco calls or points to: a bucket, a share, providers, hooks, and extensions behind HTTP."""
import base64
import getpass
import http.server
import json
import os
import socket
import sys
import threading
import time
import urllib.parse
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from draco import Hub, refuses  # noqa: E402
from draco_desk import Desk  # noqa: E402
from draco_files import (ODD, SMALL, Foreign, Run, ask, call, draco, get, put, signature,  # noqa: E402
                         write_private)
from e2e import Client, check, dctl, extensions_pb as pb, grpc, main, processes, run, wait_for  # noqa: E402
from registered import Registered  # noqa: E402

S3 = [f"{processes.SOURCE}/tests/e2e/clients/run.sh", "s3.mjs"]


def s3rver_takes_urls_that_equal_those_of_aws(running):
    port, secrets = processes.free_port(), running.directory("secrets")
    store = Foreign(running, [*S3, "serve", running.directory("s3"), str(port)], port)
    write_private(f"{secrets}/bucket", "S3RVER:S3RVER\n")
    node = draco(running, f"--secrets.main.url=file://{secrets}",
                 f"--draco.s3.url=http://127.0.0.1:{port}/jobs",
                 "--draco.s3.region=eu-west-1", "--draco.s3.secret=bucket")
    it = Run(node, [ODD], 3, objectProvider="s3/v1")
    check("not been uploaded" in it.go_on()[1], "Continue asks the store")
    check(put(it.url(ODD), b"abcd") == 200 and "has 4 bytes, the limit is 3" in it.go_on()[1],
          "also for the size")
    check(put(it.url(ODD), b"abc") == 200 and it.reversed(ODD) == b"cba", "files go both ways")
    up, down = it.url(ODD), it.result()["url"]
    theirs = run([*S3, "presign", "PUT", up, "GET", down])
    check([json.loads(line) for line in theirs.out.splitlines()]
          == [dict(urllib.parse.parse_qsl(url.split("?")[1])) for url in (up, down)]
          and f"/input/{urllib.parse.quote(ODD)}?" in up, f"the AWS presigner agrees {theirs.err}")
    job = Run(node, [], version={"executionExpirationPeriod": "9.00:00:00"}, objectProvider="s3/v1").take()
    check("Expires=604800&" in job["files"]["out"]["url"], "no URL lasts longer than S3 allows")
    store.stop()
    code, text = Run(node, objectProvider="s3/v1").go_on()
    check(code == 503 and "X-Amz" not in text, f"a store that is down: {text}")
    check("draco.smb.share" in str(Run(node, objectProvider="smb/v1").created),
          "a provider without settings names its key")


def delete_removes_the_outputs_of_every_attempt_from_the_bucket(running):
    port, secrets, files = processes.free_port(), running.directory("secrets"), running.directory("s3")
    store = Foreign(running, [*S3, "serve", files, str(port)], port)
    write_private(f"{secrets}/bucket", "S3RVER:S3RVER\n")
    node = draco(running, f"--secrets.main.url=file://{secrets}", "--draco.s3.secret=bucket",
                 f"--draco.s3.url=http://127.0.0.1:{port}/jobs")
    hub, names = Hub(node), [f"out{i}" for i in range(10)]

    def failed(attempts):
        it = Run(node, objectProvider="s3/v1", version={"outputObjects": [{"name": n} for n in names]})
        put(it.url(), b"x")
        it.go_on()
        for attempt in range(attempts):
            if attempt != 0:
                hub.on("Retry", it.created)
            job = it.take()
            for name in names:
                put(job["files"][name]["url"], b"x")
            it.report(job, "Failed")
        return it.created

    def stored():
        return sum(name.endswith("_S3rver_object") for _, _, found in os.walk(files) for name in found)
    first, second = failed(4), failed(1)
    check(stored() == 41 + 11, f"each attempt has outputs of its own: {stored()}")
    for folder, _, _ in os.walk(files):  # s3rver fails when two requests remove the same empty folder
        write_private(f"{folder}/keep", "")
    answer = hub.on("Delete", first)
    check(answer == {} and stored() == 11, f"only those of the other execution stay: {stored()} {answer}")
    store.stop()
    check("stay in the bucket" in hub.on("Delete", second)["warnings"][0], "a store that is down")


def a_silent_bucket_is_named_and_dctl_gives_up(running):
    secrets = running.directory("secrets")
    write_private(f"{secrets}/bucket", "id:key\n")
    with socket.create_server(("127.0.0.1", 0)) as silent:
        hub = Hub(draco(running, f"--secrets.main.url=file://{secrets}", "--draco.s3.secret=bucket",
                        f"--draco.s3.url=http://127.0.0.1:{silent.getsockname()[1]}/jobs"))
        work = hub.publish("work", {"objectProvider": "s3/v1"}, inputObjects=[{"name": "in"}])
        execution = hub.create(work)
        desk = Desk(running, hub.node.address)
        desk.write("text", "abc")
        with ThreadPoolExecutor() as pool:
            upload = pool.submit(desk.refuses, "executions run work in=text --timeout 5s", "upload 'in'")
            refuses(lambda: hub.on("Continue", execution, providedObjects=["in"]), "UNAVAILABLE",
                    "cannot be checked", "Continue ends")
            wait_for("the check", lambda: hub.metric('chassis_check_state{check="bucket"}') == 1, every=0.1)
            upload.result()


def smbd_serves_the_paths(running):
    port, share, home = processes.free_port(), running.directory("share") + "/jobs", running.directory("smb")
    places = ["private dir", "lock directory", "state directory", "cache directory", "pid directory",
              "ncalrpc dir"]
    write_private(f"{home}/smb.conf", "\n".join([
        "[global]", f"smb ports = {port}", "interfaces = 127.0.0.1", "bind interfaces only = yes",
        "disable netbios = yes",
        "load printers = no", "multicast dns register = no", "map to guest = bad user",
        f"guest account = {getpass.getuser()}",
        f"log file = {home}/log", *(f"{place} = {home}" for place in places),
        "[jobs]", f"path = {share}", "guest ok = yes", "read only = no",
        "force directory mode = 0777"]))
    os.mkdir(share)
    os.chmod(share, 0o777)  # an smbd without root does not take the guest for the owner
    os.chmod(home, 0o755)
    smbd = Foreign(running, ["smbd", "--foreground", "--debug-stdout", "-s", f"{home}/smb.conf"], port)

    def smb(accessor, text=None):
        _, _, server, name, *parts = accessor["path"].split("\\")
        commands = [f"{'mkdir ' + part + ';' if text else ''}cd {part}" for part in parts[:-1]]
        commands.append(f"put - {parts[-1]}" if text else f"get {parts[-1]} -")
        done = run(["smbclient", f"//{server}/{name}", "-p", str(port), "-U%", "-E", "-s", f"{home}/smb.conf",
                    "-c", ";".join(commands)], text)
        check(done.code == 0, f"smbclient {done.err + smbd.tail(40) if done.code else commands[-1]}")
        return done.out
    it = Run(draco(running, r"--draco.smb.share=\\127.0.0.1\jobs", f"--draco.smb.mount={share}"),
             objectProvider="smb/v1")
    check(it.accessor()["path"] == rf"\\127.0.0.1\jobs\{it.id}\input\in"
          and it.accessor()["accessMode"] == "WriteOnly", "the accessor")
    check(it.go_on()[0] == 400, "Continue looks at the mounted share")
    smb(it.accessor(), "abc")
    check(it.go_on()[0] == 202, "and finds the file")
    job = it.take()
    smb(job["files"]["out"], smb(job["files"]["in"]).upper())
    it.report(job, "Succeeded", "out")
    check(smb(it.result()) == "ABC", "the result comes back")
    desk = Desk(running, it.node.address)
    desk.ok("executions get", it.id, "out=result", f"--share=//127.0.0.1/jobs={share}")
    check(desk.read("result") == "ABC", "dctl reads it in the directory that Samba serves")


class Services(grpc.GenericRpcHandler):
    """Draco, and a server named "billing" and "vault". A hook does what its configuration says."""

    def __init__(self, running, *flags):
        self.calls, self.over = [], threading.Event()
        self.server = grpc.server(ThreadPoolExecutor(16), [self])
        address = f"127.0.0.1:{self.server.add_insecure_port('127.0.0.1:0')}"
        self.server.start()
        registry = running.cluster(1, SMALL).endpoint
        self.registered = [Registered(Client(registry), name, address) for name in ("billing", "vault")]
        self.reporter = threading.Thread(target=self.stay_registered)
        self.reporter.start()
        running.add(self)
        self.node = draco(running, f"--service.entrypoint=http://{registry}", *flags)

    def stay_registered(self):
        while not self.over.wait(1):
            for process in self.registered:
                process.report()

    def remove(self):
        self.over.set()
        self.reporter.join()
        for process in self.registered:
            process.leave()
        self.server.stop(0)

    def service(self, details):
        method = details.method.split("/")[-1]

        def handle(data, context):
            request = (pb.AccessRequest if method == "Access" else pb.HookRequest).FromString(data)
            self.calls.append((method, request))
            answer = self.access(request) if method == "Access" else self.hook(method, request, context)
            return answer.SerializeToString()
        return grpc.unary_unary_rpc_method_handler(handle)

    def access(self, request):
        job, name = request.job, request.object.name
        if "store" in job.properties:
            return pb.AccessResponse(accessor=json.dumps({
                "url": f"{job.properties['store']}/{name}", "httpMethod": "post" if request.write else None,
                "requestHeaders": {"x-ms-blob-type": "BlockBlob", "x-name": name}}))
        return pb.AccessResponse(accessor='1,"x":2' if name == "broken" else json.dumps(
            {"box": [job.execution_id, job.attempt, name, name in job.output_objects, request.write]}))

    def hook(self, method, request, context):
        order = request.configuration.get(method, "")
        first = len(self.seen(request.job.execution_id, method)) == 1
        if order == "unimplemented" or (order == "fail once" and first):
            context.abort(grpc.StatusCode.UNIMPLEMENTED if order == "unimplemented"
                          else grpc.StatusCode.INTERNAL, "no")
        if order == "allow once" and not first:
            return pb.HookResponse(refusal="no credit")
        if order == "hang once" and first:
            self.over.wait()
        return pb.HookResponse() if order.endswith("once") else pb.HookResponse(config=order,
                                                                                refusal=order * 500)

    def seen(self, execution_id, method):
        return [request for name,
                request in self.calls if (name, request.job.execution_id) == (method, execution_id)]

    def run(self, *others, request=None, attempts=3, **orders):
        services = [{"name": "billing/v1", "configuration": orders}, *others]
        return Run(self.node, [], version={"services": services}, request=request, attempts=attempts,
                   retryPause="1s", extensionSettings={"password": "hidden"})


def a_provider_serves_its_own_accessors(running):
    services = Services(running)
    it = Run(services.node, objectProvider="vault/v1")
    check(it.accessor()["box"] == [it.id, 0, "in", False, True] and it.go_on()[0] == 202,
          "for the client's upload")
    content = it.accessor()["signedContent"]
    check(json.loads(base64.b64decode(content)) == {"box": it.accessor()["box"]}
          and it.accessor()["contentSignature"] == signature(services.node, f"draco-accessor-v1|{content}"),
          "Draco signs it")
    barred = Run(services.node, objectProvider="vault/v1", request={"properties": {"store": "http://a|b"}})
    check("urlSignature" not in barred.accessor() and barred.accessor()["contentSignature"],
          "but no URL that could pass for the fields of a job")
    job = it.take()
    check([job["files"][name]["box"] for name in ("in", "out")]
          == [[it.id, 1, "in", False, False], [it.id, 1, "out", True, True]], "for the job")
    it.report(job, "Succeeded", "out")
    check(it.result()["box"] == [it.id, 1, "out", True, False], "for the download")
    check(job["statusUpdateKey"] not in str(services.calls), "it never sees the report key")
    check("must be JSON" in str(Run(services.node, ["broken"], objectProvider="vault/v1").created),
          "a broken accessor is refused")
    check(Run(services.node, objectProvider="nobody/v1").code == 503, "a missing provider is unavailable")
    it = Run(services.node, [], objectProvider="nobody/v1", attempts=1)
    wait_for("the provider to be missed", lambda: it.take(0) or "nobody" in str(it.status()["statusMessage"]))
    check(it.status()["status"] in ("Queued", "Processing"), f"that costs a job no attempt: {it.status()}")
    profiles = [{"name": name, "executionModel": "agent/v1", "objectProvider": f"{name}/v1"}
                for name in ("vault", "fault")]
    extension = {"name": "two", "versions": [{"version": "1.0", "profiles": profiles}]}
    said = dctl(services.node.address, "extensions", "publish", "-f", "-", stdin=json.dumps(extension)).err
    check("'fault/v1'" in said and "vault" not in said, f"only an unknown provider gets a warning: {said}")


def dctl_and_agents_follow_the_method_and_headers_of_an_accessor(running):
    blobs = {}

    class Store(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def answer(self, body):
            good = self.headers["x-ms-blob-type"] == "BlockBlob" and self.path == f"/{self.headers['x-name']}"
            self.wfile.write(b"HTTP/1.0 %d X\r\n\r\n%b" % (200 if good else 400, body))
            self.close_connection = True

        def do_POST(self):
            blobs[self.path] = self.rfile.read(int(self.headers["Content-Length"]))
            self.answer(b"")

        def do_GET(self):
            self.answer(blobs[self.path])

    node = Services(running).node
    Hub(node).publish("work", {"objectProvider": "vault/v1"}, inputObjects=[{"name": "in"}],
                      outputObjects=[{"name": "out"}])
    desk = Desk(running, node.address)
    desk.write("text", "abc")
    desk.agent("work", 'tr a-z A-Z <"$IN_in" >"$OUT_out"')
    with http.server.HTTPServer(("127.0.0.1", 0), Store) as store:
        threading.Thread(target=store.serve_forever, args=(0.05,), daemon=True).start()
        desk.ok("executions run work in=text out=result --property",
                f"store=http://127.0.0.1:{store.server_port}")
        store.shutdown()
    check(desk.read("result") == "ABC", "all four transfers are accepted")


def hooks_are_called_and_may_refuse(running):
    services = Services(running, "--service.drain_grace=100ms")
    for step, status in (("Executing", "Succeeded"), ("Validating", "ValidationSucceeded")):
        request = {"validateOnly": step == "Validating"}
        it = services.run({"name": "vault/v1", "configuration": {"Configure": "[2]"}}, request=request,
                          Configure='{"a":1}')
        job = it.take()
        check(json.loads(job["services"]) == {"billing/v1": {"a": 1}, "vault/v1": [2]},
              "the job has both configs")
        check(len(services.seen(it.id, f"Before{step}")) == 2, f"Before{step} came before it")
        it.report(job, status)
        check(wait_for("the hook", lambda: services.seen(it.id, f"After{step}"))[0].status == status,
              f"After{step}")
        check(not any(text in str(services.calls)
                      for text in (job["statusUpdateKey"], "hidden", "/objects/")), "no secrets")
        it = services.run(request=request, **{f"Before{step}": "zu spät"})
        job, ended = it.take(0), it.ended()
        check(not job and ended["status"] == "ValidationFailed"
              and ended["validationErrors"][0]["errorMessage"].startswith("zu spät"),
              "a refusal and its reason")
    it = services.run(BeforeExecuting="hang once")
    with ThreadPoolExecutor() as pool:
        pool.submit(it.take)
        wait_for("the hook", lambda: services.seen(it.id, "BeforeExecuting"))
        check(services.node.stop() == 0, "a shutdown during a hook")


def a_repeated_create_does_not_end_a_direct_execution(running):
    hub = Hub(Services(running).node)
    pdf = hub.publish("pdf", {"executionMode": "Direct", "directExecutionTokenDuration": "00:10:00"},
                      services=[{"name": "billing/v1", "configuration": {"BeforeExecuting": "allow once"}}])
    job = hub.create(pdf, idempotencyKey="k")["token"]
    refuses(lambda: hub.create(pdf, idempotencyKey="k"), "FAILED_PRECONDITION", "no credit", "a second job")
    check(hub.report(job, "Succeeded")["status"] == "Succeeded", "the first one goes on")


def hooks_may_be_slow_missing_or_unimplemented(running):
    services = Services(running, "--draco.hooks.timeout=4s")
    it = services.run({"name": "nobody/v1"}, Configure="unimplemented", BeforeExecuting="unimplemented",
                      AfterExecuting="fail once")
    job = it.take()
    check(job["attempt"] == 1 and job["services"] == "{}", "unimplemented and missing services take no part")
    it.report(job, "Failed")
    slow = services.run(BeforeExecuting="hang once", attempts=1)
    check(not slow.take(0) and slow.status()["status"] == "Queued", "a slow one costs no attempt")
    check(wait_for("a job", slow.take)["attempt"] == 2, "the job comes again")
    wait_for("the failed hook again", lambda: len(services.seen(it.id, "AfterExecuting")) == 2)
    it = services.run({"name": "nobody/v1", "required": True}, attempts=1)
    check(not it.take(0) and it.status()["status"] == "Queued" and "nobody" in it.status()["statusMessage"],
          "nor does a required one that is missing")
    for it, word in ((services.run(BeforeExecuting="fail once", attempts=1), "billing"),
                     (services.run(Configure="{", attempts=1), "JSON")):
        job, ended = it.take(0), it.ended()
        check(not job and ended["status"] == "Failed" and word in ended["statusMessage"],
              ended["statusMessage"])


class Extension(http.server.ThreadingHTTPServer):
    """It gives the answer that the request data holds, and 200 from the second attempt on."""
    request_queue_size = 64

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            job = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            job |= {"path": self.path, "forwarded": self.headers["Forwarded"]}
            self.server.jobs[job["executionId"]] = job
            self.server.posts.append(job["executionId"])
            code, body = job["requestParameters"] if job["attempt"] == 1 else (200, "")
            if code == "hang":
                self.rfile.read(1)
                self.server.hung_up.add(job["executionId"])
            elif code == "keep":
                self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
                self.close_connection = False
            elif code != "close":
                for file in job["inputObjects"].values():
                    put(job["outputObjects"]["out"]["accessor"]["url"], get(file["accessor"]["url"]).upper())
                body = {"responseData": "x" * body} if isinstance(body, int) else body
                text = (body if isinstance(body, str) else json.dumps(body)).encode()
                self.wfile.write(b"HTTP/1.0 %d X\r\nLocation: /elsewhere\r\n\r\n%b" % (code, text))

    def __init__(self, running):
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.jobs, self.posts, self.hung_up, self.remove = {}, [], set(), self.shutdown
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()
        running.add(self)

    def run(self, node, code, body="", model="async", validate=False, inputs=(), attempts=0, **version):
        url = f"http://127.0.0.1:{self.server_port}"
        return Run(node, inputs, 0, version, {"requestData": [code, body], "validateOnly": validate},
                   executionModel=f"http-json/{model}/v1", retryPause="1s", attempts=attempts,
                   extensionSettings={"executionUrl": f"{url}/run", "validationUrl": f"{url}/validate"})

    def job_of(self, it):
        return wait_for("the job", lambda: self.jobs.get(it.id))


ERRORS = {"validationErrors": [{"errorId": "1", "errorMessage": "too long"}]}
ANSWERS = [  # status code, body, validateOnly → status, attempts
    (200, "", False, "Succeeded", 1), (200, '\ufeff{"status":7}', False, "Succeeded", 1),
    (200, "OK", False, "Succeeded", 1), (200, "null", False, "Succeeded", 1),
    (200, "<html>", False, "Failed", 1), (200, ' {"responseData":', False, "Failed", 1),
    (200, 300000, False, "Failed", 1), (200, 1100000, False, "Failed", 1),
    (200, {"providedOutputObjects": ["unknown"]}, False, "Failed", 1),
    (400, ERRORS, False, "ValidationFailed", 1), (400, {}, False, "Failed", 1), (404, "", False, "Failed", 1),
    (307, "", False, "Failed", 1), (429, "", False, "Succeeded", 2), (503, "", False, "Succeeded", 2),
    ("close", "", False, "Succeeded", 2),
    (200, "", True, "ValidationSucceeded", 1), (400, ERRORS, True, "ValidationFailed", 1),
    (202, "", True, "Failed", 1)]


def each_answer_of_an_extension_has_its_effect(running):
    extension, node = Extension(running), draco(running, "--service.drain_grace=200ms")
    runs = [extension.run(node, code, body, validate=validate) for code, body, validate, _, _ in ANSWERS]
    silent = extension.run(node, "hang", executionExpirationPeriod="00:00:05")
    for it, (code, _, validate, *effect) in zip(runs, ANSWERS):
        ended, path = it.ended(), extension.job_of(it)["path"]
        check([ended["status"], ended["attempt"], path] == [*effect, "/validate" if validate else "/run"],
              f"{code} at {path}: {ended['status']} {ended.get('statusMessage', '')}")
    check(silent.ended()["attempt"] == 2, "no answer until the deadline")
    it = extension.run(node, 202, {"responseData": 1})
    wait_for("the answer's effect", lambda: it.status().get("resultData") == 1)
    job = extension.job_of(it)
    check(it.status()["status"] == "Processing", "202: the work goes on")
    ask(node, "PUT", job["putExecutionStatusUrl"],
        {"statusUpdateKey": job["statusUpdateKey"], "status": "Succeeded"})
    check(it.ended()["status"] == "Succeeded", "until the extension reports")
    it = extension.run(node, "hang")
    extension.job_of(it)
    call(node, "ExecutionService/Cancel", executionId=it.id)
    wait_for("the end of the canceled request", lambda: it.id in extension.hung_up)
    extension.job_of(extension.run(node, "hang"))
    check(node.stop() == 0, "a shutdown during a request")


def a_job_is_posted_once(running):
    extension, node = Extension(running), draco(running)
    check(extension.run(node, "keep", model="sync").code == 200, "the extension keeps its connection open")
    it = extension.run(node, "close", model="sync")
    check(it.code == 500 and extension.posts.count(it.id) == 1, "a broken connection repeats nothing")

    it = extension.run(node, "hang", executionExpirationPeriod="00:00:06", attempts=1)
    job = extension.job_of(it)
    later = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 10))
    Hub(node).report(job, executionTimeoutDateTimeUtc=later)
    check(it.ended()["status"] == "TimedOut" and extension.posts.count(it.id) == 1,
          "the request stays open until a deadline that was moved")
    wait_for("its end", lambda: it.id in extension.hung_up)


def a_sync_extension_answers_the_call_if_its_host_is_allowed(running):
    extension, other = Extension(running), Extension(running)
    node = draco(running, f"--draco.http.hosts=127.0.0.1:{extension.server_port}")
    it = extension.run(node, 200, {"ResponseData": {"pages": 2}, "providedOutputObjects": ["out"]}, "sync",
                       inputs=["in"])
    put(it.url(), b"abc")
    code, answer = it.go_on()
    check(code == 200 and answer["resultData"] == {"pages": 2}
          and get(answer["outputObjects"]["out"]["toDownload"]["url"]) == b"ABC",
          "Continue returns the result")
    job = extension.job_of(it)
    text = "|".join(job[name] for name in ("executionId", "profileName", "extensionId", "extensionVersionId",
                                           "statusUpdateKey", "getExecutionStatusUrl",
                                           "putExecutionStatusUrl"))
    signed = signature(node, text)
    check(job["signature"] == signed != "" and job["inputObjects"]["in"]["accessor"]["urlSignature"],
          "the job is signed")
    check(job["forwarded"], "and does not pass for a local call")
    refused = extension.run(node, 400, ERRORS, "sync")
    check(refused.code == 400 and refused.created["validationErrors"][0]["errorMessage"] == "too long",
          "errors come back")
    check(extension.run(node, 503, model="sync").code == 500, "there is one attempt")
    ended = other.run(node, 200).ended()
    check(ended["status"] == "Failed" and "draco.http.hosts" in ended["statusMessage"] and not other.jobs,
          ended["statusMessage"])


main(s3rver_takes_urls_that_equal_those_of_aws, smbd_serves_the_paths, a_provider_serves_its_own_accessors,
     dctl_and_agents_follow_the_method_and_headers_of_an_accessor,
     a_silent_bucket_is_named_and_dctl_gives_up, delete_removes_the_outputs_of_every_attempt_from_the_bucket,
     hooks_are_called_and_may_refuse, hooks_may_be_slow_missing_or_unimplemented,
     a_repeated_create_does_not_end_a_direct_execution, a_job_is_posted_once,
     each_answer_of_an_extension_has_its_effect, a_sync_extension_answers_the_call_if_its_host_is_allowed)
