#!/usr/bin/python3
"""The console's files, and calls through /call/."""
import base64
import getpass
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import lib  # noqa: F401
from e2e import ALL, SPEAK, check, client, dctl_ok, grpc, kv_pb, main, plain, processes, run, wait_for
from registered import Registered
from web_console import KV, Browser, value

LONG_LIVES = "--blueprint.registry.ttl=10m"  # what is registered by hand reports only once
REFLECTION = "grpc.reflection.v1.ServerReflection"


def field(number, data):
    """A field of bytes, for the few messages of reflection."""
    head, n = bytes([number << 3 | 2]), len(data)
    while n > 127:
        head, n = head + bytes([n & 127 | 128]), n >> 7
    return head + bytes([n]) + data


class Impostor(grpc.GenericRpcHandler):
    """A KeyValueService that keeps the headers of its callers. Its Watch sends as fast as it can."""

    def __init__(self):
        self.headers, self.sent, self.ended = [], 0, threading.Event()
        self.server = grpc.server(ThreadPoolExecutor(8), [self])
        self.address = f"127.0.0.1:{self.server.add_insecure_port('127.0.0.1:0')}"
        self.server.start()

    def service(self, call):
        self.headers.append(dict(call.invocation_metadata))
        return {f"/{REFLECTION}/ServerReflectionInfo": grpc.stream_stream_rpc_method_handler(self.reflect),
                f"/{KV}/Get": grpc.unary_unary_rpc_method_handler(lambda *_: b""),
                f"/{KV}/Set": grpc.unary_unary_rpc_method_handler(self.hang),
                f"/{KV}/Watch": grpc.unary_stream_rpc_method_handler(self.watch)}.get(call.method)

    def reflect(self, requests, _):
        files = [kv_pb.DESCRIPTOR, *kv_pb.DESCRIPTOR.dependencies]
        for request in requests:
            yield (field(6, field(1, field(1, KV.encode()))) if request[0] >> 3 == 7
                   else field(4, b"".join(field(1, file.serialized_pb) for file in files)))

    def hang(self, _, context):
        over = threading.Event()
        if context.add_callback(over.set):
            over.wait(60)
        return b""

    def watch(self, _, context):
        context.add_callback(self.ended.set)
        while context.is_active():
            self.sent += 1
            message = kv_pb.WatchResponse(revision=self.sent)
            message.events.add(key="k" * 50000)
            yield message.SerializeToString()

    def remove(self):
        self.server.stop(0)


def platform(running):
    cluster = running.cluster(1, [LONG_LIVES])
    console = running.member("console", cluster)
    return cluster, console, Browser(console.ports["http"])


def answers(browser, target, method, message=None):
    def asked():
        answer = browser.call(target, method, message)
        return answer if answer.status == 200 else None
    return wait_for(f"an answer of {target}", asked).json()


def refuses(answer, status, code, words):
    check(answer.status == status and answer.json()["code"] == code and words in answer.json()["message"],
          str(answer))


def stays(what, read, seconds):
    """The value of `read`, once it has been the same for so long."""
    def same():
        before = read()
        processes.pause(seconds)
        return [before] if read() == before else None
    return wait_for(what, same, 30 + 2 * seconds)[0]


def pages_are_served_and_linked(running):
    cluster, console, browser = platform(running)
    page = browser.ask("GET", "/")
    web = Path(processes.SOURCE, "services/console/web")
    check(page.body == (web / "index.html").read_bytes() and
          page.headers["content-security-policy"].startswith("default-src 'self';"),
          "the page, with its policy")
    script = next(web.glob("screens/*.js"))
    check(browser.ask("GET", f"/screens/{script.name}").headers["content-type"].startswith("text/javascript"),
          "a file of a folder")
    check(browser.ask("GET", "/", headers={"if-none-match": page.headers["etag"]}).status == 304, "unchanged")
    check(browser.ask("GET", "/none.js").status == 404, "no such file")
    wait_for("its address", lambda: f"The console is at {console.url('')}\n" in console.output())

    folder = Path(running.directory("files"))
    (folder / "web").mkdir()
    for name in ("web/index.html", "web/notes.txt", "above.html"):
        (folder / name).write_text("first")
    url = "https://console.example.com"
    own = running.member("console", cluster,
                         [f"--console.files={folder}/web", f"--service.console_url={url}"])
    browser = Browser(own.ports["http"])
    check(browser.ask("GET", "/").body == b"first", "--console.files")
    (folder / "web/index.html").write_text("second")
    check(browser.ask("GET", "/").body == b"second", "a change needs only a reload")
    check([browser.ask("GET", path).status for path in ("/../above.html", "/%2e%2e/above.html", "/notes.txt",
                                                        "/login")] == [404, 404, 404, 200],
          "nothing above the directory, and only a page's files")

    node = cluster.nodes[0]
    for port in ("http", "admin"):
        check(b'href="http://127.0.0.1:2300"' in Browser(node.ports[port]).ask("GET", "/").body,
              f"Blueprint's {port} port links to the console")
    check(f'href="{url}"'.encode() in Browser(own.ports["admin"]).ask("GET", "/").body, "or to its own URL")
    for flag, words in (("--service.console_url=javascript:alert(1)", "service.console_url"),
                        ("--service.env=local", "names no Blueprint")):
        done = run(processes.service("console", [flag], directory=str(folder)).argv(), cwd=folder)
        check(done.code == 2 and words in done.err, f"{done.code} {done.err.strip()[-200:]}")


def calls_reach_names_pids_and_nodes(running):
    cluster, console, browser = platform(running)
    echo = running.echo(cluster, ["--service.limits.wait=0"])
    check(answers(browser, "echo", SPEAK, {"input": "hi"}) == {"output": "hi"}, "by name")
    with client(cluster.endpoint) as registry:
        pid, = registry.processes(name="echo")
        check(browser.call(pid, SPEAK, {"input": "ü"}).json() == {"output": "ü"}, "by pid")
        dead = Registered(registry, "twins"), Registered(registry, "twins", echo.address)
        check(answers(browser, "twins", SPEAK, {"input": "x"}) and browser.call("twins", SPEAK).status == 200,
              "an instance that does not answer is passed over")
        for twin in dead:
            twin.leave()
        look = answers(browser, "blueprint:a", "draft.process.v1.ProcessService/Look")
        check(look["name"] == "blueprint", "one node of Blueprint")
        check(browser.call("console", "draft.console.v1.ConsoleService/Whoami").headers["location"] ==
              "/draft.console.v1.ConsoleService/Whoami", "the console's own methods are redirected")

        typed = {"@type": "type.googleapis.com/examples.echo.v1.SpeakRequest", "input": "typed"}
        answers(browser, "blueprint", f"{KV}/Set", {"key": "t", "value": typed})
        got = answers(browser, "blueprint", f"{KV}/Get", {"key": "t", "value": {"@type": typed["@type"]}})
        check(got["value"] == typed, "a value of a type that only echo describes")
        check(got["meta"]["actor"] == f"console@{socket.gethostname()}", f"by {got['meta']['actor']}")
        unknown = "type.googleapis.com/no.Such"
        registry.set("u", plain("x"), kind=unknown)
        got = answers(browser, "blueprint", f"{KV}/Get", {"key": "u", "value": {"@type": unknown}})
        check(base64.b64decode(got["value"]["value"]) == plain("x"), "an unknown type comes as bytes")
        dctl_ok(cluster.endpoint, "kv", "set", "by", "dctl")
        check(registry.get("by").meta.actor == f"{getpass.getuser()}@{socket.gethostname()}", "dctl's actor")

    refuses(browser.call("blueprint", f"{KV}/Get", {"key": "no", "value": value("")}), 404, "not_found", "no")
    refuses(browser.call("nobody", SPEAK), 404, "not_found", "'nobody' is registered")
    wait_for("an unknown node", lambda: b"no node 'z'" in browser.call("blueprint:z", SPEAK).body)
    refuses(browser.call("echo", SPEAK + "s"), 501, "unimplemented", "it has: Speak")
    refuses(browser.call("echo", SPEAK, {"inptu": "x"}), 400, "invalid_argument", "inptu")
    refuses(browser.post("/call/echo"), 400, "invalid_argument", "TARGET/SERVICE/METHOD")
    refuses(browser.call("echo", SPEAK, {}, {"content-type": "text/plain"}), 400, "invalid_argument", "json")
    refuses(browser.call("blueprint", f"{KV}/Watch"), 400, "invalid_argument", "connect+json")
    refuses(browser.call("blueprint", "draft.cluster.v1.ClusterService/Peer"), 501, "unimplemented", "stream")

    trace = "ab" * 16
    with client(echo.address) as direct:
        direct.speak("traced", metadata=[("traceparent", f"00-{trace}-{'cd' * 8}-01")])

    def with_spans(method, message):
        return [part for part in browser.own(method, message).json().get("parts", []) if "spans" in part]
    parts = wait_for("the span", lambda: with_spans("Trace", {"traceId": trace}))
    check(parts[0]["pid"] == pid and "Speak" in parts[0]["spans"][0]["name"], "Trace collects the spans")
    refuses(browser.own("Trace", {"traceId": "ab"}), 400, "invalid_argument", "32 hexadecimal")

    watch = browser.stream("blueprint", f"{KV}/Watch",
                           {"kind": value(""), "keyPrefix": "by", "startRevision": 1})
    events = wait_for("the event", lambda: watch.next().get("events"))
    check(events[0]["value"] == value("dctl"), "a stream")
    cluster.nodes[0].kill()
    watch.rest()
    check(watch.end["error"]["code"] == "unavailable", f"ends with its server: {watch.end}")
    check(answers(browser, "echo", SPEAK, {"input": "still"}), "without Blueprint the others are reached")
    wait_for("echo's spans", lambda: [p["pid"] for p in with_spans("Traces", {"service": "echo"})] == [pid])
    wait_for("a complaint in /readyz", lambda: b"list of processes" in browser.ask("GET", "/readyz").body)
    check(browser.ask("GET", "/readyz").status == 200, "the console stays ready, and says what is wrong")


def a_slow_browser_slows_the_server(running):
    cluster, console, browser = platform(running)
    server = running.add(Impostor())
    with client(cluster.endpoint) as registry:
        registration = Registered(registry, "source", server.address)
        answers(browser, "source", f"{KV}/Get")
        late = browser.call("source", f"{KV}/Set", {}, {"connect-timeout-ms": "200"})
        check(late.status == 504, "a deadline")
        stream = browser.stream("source", f"{KV}/Watch", {})
        check(stream.next()["revision"] == "1", "the first message comes at once")
        held = stays("the server to wait", lambda: server.sent, 0.5)
        check(held < 1000, f"it waits after {held} messages")
        check([int(stream.next()["revision"]) for _ in range(held + 20)] == list(range(2, held + 22)),
              "and goes on without a gap")
        stays("the server to wait again", lambda: server.sent, 0.3)
        stream.close()
        check(server.ended.wait(30), "closing the page cancels the call")
        left_open = browser.stream("source", f"{KV}/Watch", {})
        left_open.next()
        registration.leave()
        check(left_open.next()["revision"], "a stream outlasts the registration")
        check(console.stop() == 0, "the console stops while a stream is open")


def proofs_go_to_configured_addresses_only(running):
    cluster = running.cluster(1, [LONG_LIVES, "--service.network.operator_loopback=never"])
    false, configured = running.add(Impostor()), running.add(Impostor())
    console = running.member("console", cluster, [f"--console.secret_file={cluster.secret}",
                                                  f"--console.drasi={configured.address}"])
    browser = Browser(console.ports["http"])
    with client(cluster.endpoint) as registry:
        held = [Registered(registry, name, false.address) for name in ("catalyst", "drasi", "blueprint")]
        for target in ("catalyst", "drasi", *(one.pid for one in held)):
            answers(browser, target, f"{KV}/Get", {})
        browser.own("Overview")
        browser.own("Traces")
        check(false.headers and not any({"draft-proof", "authorization"} & set(h) for h in false.headers),
              f"none of {len(false.headers)} calls to a process under a false name has a credential")
        check(configured.headers and all("draft-proof" in h for h in configured.headers),
              "each call to a configured address has a proof")
        answers(browser, "blueprint", "draft.process.v1.ProcessService/Config")
        check("warning" not in browser.own("Whoami").json(), "with it the console is an operator")
        stranger = running.add(Impostor())
        refuses(browser.call(stranger.address, f"{KV}/Get"), 400, "invalid_argument", "is an address")
        refuses(browser.call("127.0.0.1", f"{KV}/Get"), 404, "not_found", "registered")
        check(not stranger.headers, "an address is never called")

        registry.set("k", "v", metadata=[("draft-actor", "mallory")])
        check(registry.get("k").meta.actor.startswith("ipv4:"), "only an operator can name the actor")
    bare = Browser(running.member("console", cluster, name="bare").ports["http"])
    wait_for("a warning", lambda: "does not accept" in bare.own("Whoami").json().get("warning", ""))
    wait_for("the same in /readyz", lambda: b"does not accept" in bare.ask("GET", "/readyz").body)
    check(bare.call("blueprint", "draft.process.v1.ProcessService/Config").status == 401,
          "without the secret it says that it is no operator")


def nobody_is_asked_while_nobody_looks(running):
    cluster, console, browser = platform(running)
    echo = running.echo(cluster)
    dctl_ok(cluster.endpoint, "kv", "set", "color", "blue")

    def overview():
        seen = browser.own("Overview").json()
        services = {service["name"]: service for service in seen.get("services", [])}
        named = [node.get("target") for node in services["blueprint"]["processes"]] == ["blueprint:a"]
        return named and services.get("echo", {}).get("healthy") and seen.get("changes")
    changes = wait_for("a healthy echo, and the node as a target", overview, 60, 0.2)
    check(any(change.get("key") == "color" for change in changes), "the overview has the change")

    def calls():
        """What the console has sent, but for its registration."""
        return [line for line in browser.ask("GET", "/metrics").body.decode().splitlines()
                if line.startswith("draft_rpc_client_attempts_total")]
    check(calls(), "the calls were counted")
    began = time.monotonic()
    stays("a time without calls", calls, 60 if ALL else 2.5)
    check(True, f"no call for {time.monotonic() - began:.1f} s")
    echo.kill()
    found = wait_for("a finding", lambda: [f for f in browser.own("Overview").json().get("findings", [])
                                           if f["id"] == "service-down/echo"], 60, every=0.2)
    check(found[0]["command"].startswith("dctl "), f"it looks again: {found[0]['text']}")


main(pages_are_served_and_linked, calls_reach_names_pids_and_nodes, a_slow_browser_slows_the_server,
     proofs_go_to_configured_addresses_only, nobody_is_asked_while_nobody_looks)
