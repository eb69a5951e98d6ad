#!/usr/bin/python3
"""What the Gateway API asks of routes beyond their defaults, in real proxies."""
import json
import os
import socket
import ssl
import sys
import threading
from contextlib import ExitStack, closing, suppress
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import lib  # noqa: F401
from door import Door, use_one_processor
from e2e import check, dctl, dctl_ok, main, run, wait_for
from probed import register
from processes import http
from proxy import ENVOY, both_proxies, differs
from routing import xds_bootstrap

PROXYLESS = """
import grpc
for host in ("open", "guarded"):
    with grpc.insecure_channel(f"xds:///{host}") as channel:
        print(channel.unary_unary("/grpc.health.v1.Health/Check").future(b"", 60).code().name)
"""


class Server:
    def __init__(self, handler, tls=None):
        handler.protocol_version, handler.log_message = "HTTP/1.1", lambda *_: None
        self.server = ThreadingHTTPServer(("127.0.0.1", 0), handler)
        self.server.handle_error = lambda *_: None
        self.server.over, self.server.seen = threading.Event(), []
        if tls:
            self.server.socket = tls.wrap_socket(self.server.socket, server_side=True)
        self.seen, self.over = self.server.seen, self.server.over
        self.target = {"host": "127.0.0.1", "port": self.server.server_address[1]}
        threading.Thread(target=self.server.serve_forever, args=(0.05,), daemon=True).start()

    def remove(self):
        self.over.set()
        self.server.shutdown()
        self.server.server_close()


class Guard(BaseHTTPRequestHandler):
    """An authorization server. The request's Authorization names its answer."""
    ANSWERS = {
        "ann": b"200 OK\r\nX-User: ann\r\nx-role: a\r\nx-role: b\r\nx-other: 1\r\ncontent-type: a/b\r\n"
               b"content-length: 2\r\n\r\nok",
        "nameless": b"200 OK\r\ncontent-length: 0\r\n\r\n",
        "marker": b"200 OK\r\nx_draft_proxy: 0\r\ncontent-length: 0\r\n\r\n",
        "large": b"200 OK\r\nx-user: " + b"u" * 6000 + b"\r\ncontent-length: 0\r\n\r\n",
        "empty": b"204 No Content\r\n\r\n",
        "login": b"302 Found\r\nlocation: /login\r\nset-cookie: a=1\r\nset-cookie: b=2\r\n"
                 b"transfer-encoding: chunked\r\n\r\n3\r\ngo \r\n2\r\nin\r\n0\r\n\r\n",
        "page": b"403 Forbidden\r\ncontent-length: 99999\r\n\r\n" + b"x" * 99999,
        "closing": b"403 Forbidden\r\nconnection: close\r\n\r\nbye",
        "broken": b"500 Oops\r\ncontent-length: 0\r\n\r\n",
        "drip": b"403 Forbidden\r\ncontent-length: 13000\r\n\r\n",
        "2000": b"2000 OK\r\ncontent-length: 0\r\n\r\n",
        "nul": b"200 OK\r\nx-user: root\0ann\r\ncontent-length: 0\r\n\r\n",
        "busy": b"503 Busy\r\ncontent-length: 0\r\n\r\n",
        "long": b"403 Forbidden\r\ncontent-length: 13000\r\n\r\n" + b"x" * 13000,
        "idle": b"200 OK\r\ncontent-length: 0\r\n\r\n",
        "cut": b"200 OK\r\nx-user: ",
        None: b"401 Unauthorized\r\nwww-authenticate: Basic\r\ncontent-length: 3\r\n\r\nwho"}

    def do_GET(self):
        self.close_connection = True
        body = self.rfile.read(int(self.headers["content-length"]))
        self.server.seen.append((self.command, self.path, dict(self.headers), body))
        if self.headers["authorization"] == "hang":
            with suppress(ConnectionError):
                self.rfile.read()
            self.server.seen.append("closed")
            return
        self.wfile.write(b"HTTP/1.1 " + self.ANSWERS[self.headers["authorization"]])
        if self.headers["authorization"] == "idle":  # it closes just as the next request comes
            self.rfile.read(1)
        while self.headers["authorization"] == "drip" and not self.server.over.wait(0.02):
            self.wfile.write(b"x")

    do_PATCH = do_POST = do_GET


class Streams(BaseHTTPRequestHandler):
    """An echo after the upgrade to WebSocket, two server-sent events, or no answer at all."""

    def do_GET(self):
        self.close_connection = True
        self.server.seen.append(self.path)
        if self.path == "/socket":
            self.wfile.write(b"HTTP/1.1 101 Switching Protocols\r\nconnection: Upgrade\r\nupgrade: websocket"
                             b"\r\nsec-websocket-accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n")
            while data := self.rfile.read1(100):
                self.wfile.write(data)
        elif self.path == "/events":
            self.wfile.write(b"HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\n\r\ndata: 1\n\n")
            self.server.over.wait()
            self.wfile.write(b"data: 2\n\n")


def present(*names):
    return [{"name": name, "value": {"present": True}} for name in names]


@both_proxies
def precedence_and_fallback(running):
    door = Door(running, "--fuse.listener.trusted_proxies=127.0.0.2", "--fuse.listener.redirect_to_https=443")
    ruled = {"gateway_api": True}
    door.add({"name": "headers", "match": {"host": "a.test", "path": "/e",
                                           "header_matches": present("x-a", "x-b")}, **ruled},
             {"name": "method", "match": {"host": "a.test", "path": "/e", "methods": ["PUT"]}, **ruled},
             *({"name": name, "match": {"host": "a.test", "grpc_match_options": {"service": "a.B"}}, **ruled}
               for name in ("older", "newer")),
             {"name": "own", "match": {"host": "a.test", "path_prefix": "/own"}},
             {"name": "wild", "match": {"host": "*.test", "path_prefix": "/w"}, **ruled},
             {"name": "stays", "match": {"host": "*.test", "path_prefix": "/stays"}},
             {"name": "any", "match": {"regex": "/(any|w|own/x)"}, "priority": 9, **ruled},
             {"name": "acme", "match": {"path_prefix": "/acme"}, "listeners": ["default"]},
             each=lambda route: {"response_headers": {"set": {"x-route": route["name"]}}})

    def both(path, method="GET", headers=None, client="127.0.0.2", proto="https"):
        headers = {**(headers or {}), "x-forwarded-proto": proto}
        got = door.ask(path, method, headers, source=client)
        said = door.explain(path, method, headers, "--client", client)
        check(got.headers["x-route"] == (said.get("winner") or None)
              and got.headers["location"] == (said.get("location") or None), f"explain agrees on {path}")
        return got.headers["x-route"] or got.status

    check(both("/e", "PUT", {"x-a": "1", "x-b": "1"}) == "method", "a method before two headers")
    check(both("/a.B/C", "POST", {"content-type": "application/grpc"}) == "older", "the older of two")
    check([both(path) for path in ("/own/x", "/w", "/any", "/stays")] == ["own", "wild", "any", 404],
          "the own routes of a host, then the fallbacks of each less exact one")
    check([both("/own", proto="http"), both("/own", client="127.0.0.1"), both("/acme", proto="http")]
          == [308, 308, "acme"], "only a trusted proxy can say that a request was HTTPS")


@both_proxies
def filters_of_targets(running):
    door, streams = Door(running), running.add(Server(Streams))
    web, text = door.web.target, "%[src] 'a' \"b\" #"
    door.add({"name": "split", "match": {"path_prefix": "/s"}, "rewrite": {"host": "all", "prefix": "/all"},
              "targets": [{**web, "weight": 1}, {**web, "weight": 1, "rewrite": {"prefix": "/%20'"}},
                          {**web, "weight": 1, "rewrite": {"host": "one"}},
                          {"weight": 1, "redirect": {"host": "b.test", "port": 80, "prefix": "/r"}},
                          {"weight": 1, "respond": {"status": 500, "body": text}},
                          {"weight": 0, "respond": {"status": 418}}]},
             *({"name": name, "match": {"path": f"/{name}"}, "targets": [streams.target],
                "gateway_api": name == "ruled", "retry": {"on": ["RESET"], "retries": 2}}
               for name in ("ruled", "usual")),
             {"name": "bad", "match": {"path": "/bad"}, "gateway_api": True})
    answers = [door.ask("/s/x?q") for _ in range(120)]
    check({(a.json["headers"]["host"][0], a.json["path"]) if a.status == 200
           else (a.status, a.headers["location"] or a.body.decode()) for a in answers}
          == {("all", "/all/x?q"), ("all", "/%20'/x?q"), ("one", "/all/x?q"), (302, "http://b.test/r/x?q"),
              (500, text)}, "each target has its own rewrite or answer")
    said = {(e["filter"], e["text"]) for e in door.explain("/s/x?q")["effects"]}
    check({("targets[1].rewrite", "path /%20'/x?q"), ("targets[2].rewrite", "host one"),
           ("targets[3].redirect", "302 http://b.test/r/x?q"), ("targets[4].respond", f"500 {text}")} <= said,
          "explained")
    check([door.ask(path).status for path in ("/ruled", "/usual", "/bad?status=502")]
          == [503, differs(haproxy=502, envoy=503), 502]
          and streams.seen.count("/ruled") == 3, "503 after the last reset, but a target's own 502 stays")
    at, to = door.fuse.address, {"targets": [web]}
    saved = dctl(at, "routes", "get", "split", "-o", "yaml").out
    check(dctl(at, "routes", "add", "--dry-run", "-f", "-", stdin=saved).code == 0 and "b.test" in saved,
          "its file is accepted again")
    wrong = (
        ("targets[0].service", {"targets": [{"service": "a", "redirect": {"port": 1}}]}),
        ("targets[0].respond", {"targets": [{"respond": {"status": 200}, "redirect": {"port": 1}}]}),
        ("targets[0].redirect.status", {"targets": [{"redirect": {"port": 1, "status": 200}}]}),
        ("targets[0].rewrite.prefix", {"match": {"path": "/a"},
                                       "targets": [{**web, "rewrite": {"prefix": "/b"}}]}),
        ("targets[0].rewrite", {"prefix_rewrite": "/a", "targets": [{**web, "rewrite": {"path": "/b"}}]}),
        ("external_auth", {**to, "external_auth": {}}),
        *(("external_auth", {**to, "match": match, "external_auth": {"service": "a"}})
          for match in ({"path": "/a%2Fb"}, {"regex": "/%40.*"}, {"prefix": "/" + "@" * 65})),
        *((f"external_auth.{field}", {**to, "external_auth": {"service": "a", **auth}}) for field, auth in (
            ("tls_name", {"tls_name": "a"}), ("path_prefix", {"path_prefix": "/a b"}),
            ("path_prefix", {"path_prefix": "/.."}), ("path_prefix", {"path_prefix": "/a", "grpc": True}),
            ("request_headers[1]", {"request_headers": ["a", "A"]}),
            ("response_headers[0]", {"response_headers": ["Host"]}),
            ("response_headers[1]", {"response_headers": ["a", "*"]}),
            ("max_body_bytes", {"max_body_bytes": 65536}), ("timeout", {"timeout": "61s"}))))
    done = dctl(at, "routes", "add", "-f", "-",
                stdin=json.dumps([{"name": f"w{i}", **w[1]} for i, w in enumerate(wrong)]))
    missing = [field for i, (field, _) in enumerate(wrong)
               if f"route 'w{i}': error: {field}: " not in done.err]
    check(done.out == "" and not missing, f"{len(wrong)} routes are refused with their field {missing}")


def door_with_tls(running):
    """Returns it, and the context of a server whose certificate it trusts."""
    folder = running.directory("tls")
    run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj",
         "/CN=inner", "-addext", "subjectAltName=DNS:inner", "-keyout", "key.pem", "-out", "cert.pem"],
        cwd=folder)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(f"{folder}/cert.pem", f"{folder}/key.pem")
    return Door(running, f"--fuse.secrets.inner={folder}/cert.pem,{folder}/key.pem,{folder}/cert.pem",
                "--fuse.upstream.secret=inner"), context


@both_proxies
def an_authorization_server_decides(running):
    door, context = door_with_tls(running)
    guard, with_tls = running.add(Server(Guard)), running.add(Server(Guard, context))
    register(door.registry, "guard", "--http", f"127.0.0.1:{guard.target['port']}")
    patient = {"service": "guard", "timeout": "60s"}
    servers = {
        "app": {**patient, "path_prefix": "/c%20'$/", "request_headers": ["Cookie"],
                "response_headers": ["X-User", "x-role"]},
        "all": {**with_tls.target, "tls_name": "inner", "response_headers": ["*"], "timeout": "60s"},
        "body": {**patient, "max_body_bytes": 30000}, "slow": {**guard.target, "timeout": "0.2s"},
        "nobody": {"service": "nobody"}, "grpc": {**guard.target, "grpc": True}}
    door.add(*({"name": name, "match": {"path_prefix": f"/{name}"}, "external_auth": auth,
                "rewrite": {"prefix": "/in"}, "cors": {"origins": ["*"]},
                **({"timeout": "60s"} if name == "all" else {})} for name, auth in servers.items()),
             {"name": "pages"}, {"name": "open", "match": {"host": "open.test"}})

    def ask(path, who, method="GET", body=None, **headers):
        return door.ask(path, method, {**({"authorization": who} if who else {}), **headers}, body=body)

    forged = {"x-user": "root", "X_User": "root", "x-fuse-backend": "none", "cookie": "c=1"}
    seen = ask("/app/x?q", "ann", "POST", b"secret", **forged).json
    check((seen["path"], seen["headers"]["x-user"], seen["headers"]["x-role"], "x-other" in seen["headers"])
          == ("/in/x?q", ["ann"], differs(haproxy=["a", "b"], envoy=["b"]), False),
          f"the named headers are copied: {seen}")
    method, path, headers, body = guard.seen[-1]
    check((method, path, body, headers["host"], headers["cookie"], headers["x-forwarded-for"],
           "x-user" in headers) == ("POST", "/c%20'$/app/x?q", b"", "a.test", "c=1", "127.0.0.1", False),
          f"the server gets {guard.seen[-1]}")
    check({"filter": "external_auth", "text": f"guard must answer 200 to POST {path}"}
          in door.explain("/app/x?q", "POST")["effects"], "explained")
    check(not {"x-user", "x_user"} & set(ask("/app", "nameless", **forged).json["headers"]),
          "a client cannot forge one, in either spelling")
    check(len(ask("/app", "large", "POST", b"x" * 99999).json["headers"]["x-user"][0]) == 6000, "a large one")
    seen = ask("/all", "ann", x_other="2").json["headers"]
    check(seen["x-other"] == ["1"] and "content-type" not in seen and ("x_other" in seen) == ENVOY
          and len(with_tls.seen) == 1, "all of them, from a server with TLS, which is asked once")
    check(ask("/all", "marker").json["headers"].get("x-draft-proxy") == ["1"], "the proxy's mark stays")
    for body in (b"b" * 30000, iter([b"b" * 10000] * 3)):
        check(ask("/body", "ann", "POST", body).status == 200 and guard.seen[-1][3] == b"b" * 30000,
              "the server gets the body")
        guard.seen.clear()
    seen = [ask(*a).status for a in (("/app", "idle"), ("/app", "idle"), ("/body", "ann", "POST", b"again"))]
    check(seen == [200] * 3 and guard.seen[-1][3] == b"again", f"it may close an idle connection: {seen}")
    served = len(door.web.paths)
    check([ask("/body", "ann", "POST", body).status for body in (b"b" * 30001, iter([b"b" * 30001]))]
          == [413, 413], "but not a larger one")
    got = ask("/app", None, "PATCH", origin="http://b.test")
    check((got.status, got.body, got.headers["www-authenticate"], got.headers["access-control-allow-origin"])
          == (401, b"who", "Basic", "http://b.test"), "the client gets a refusal")
    got = ask("/app", "login")
    seen = (got.status, got.body, got.headers["location"], got.headers.get_all("set-cookie"))
    check(seen == (302, b"go in", "/login", ["a=1", "b=2"]), f"or a way to the login: {seen}")
    check([(a.status, a.body) for a in (ask("/app", who) for who in ("page", "closing", "empty"))]
          == [(403, differs(haproxy=b"", envoy=b"x" * 99999)), (403, b"bye"), (204, b"")], "only 200 allows")
    check([ask(*a).status for a in (("/app", "broken"), ("/app", "cut"), ("/slow", "hang"),
                                    ("/nobody", "ann"), ("/grpc", "ann"))] == [503] * 5,
          "every failure closes the route")
    check(ask("/slow", "drip").status == 503, "the timeout also ends an answer that comes slowly")
    check(ask("/app", None, "OPTIONS", origin="http://b.test",
              **{"access-control-request-method": "PUT"}).status == 200, "a preflight needs no login")
    ambiguous = ["/%61pp", "//app", "/app%2Fx", "/app%5cx", "/app\\x", "/app;x/y"]
    for path in (*ambiguous, "/x/../app", "/./app"):
        check(ask(path, None).status == 400 and door.explain(path)["refusal"], f"{path} is refused")
    check(len(door.web.paths) == served, "none of those has reached the target")
    path = "/a%20b/%C3%a9%40%25/?next=//%61%2f;"
    check(ask(path, None).json["path"] == path and door.explain(path)["winner"] == "pages",
          "ordinary encodings pass, and any query string")
    check([ask(path, None, host="open.test").json["path"] for path in ambiguous] == ambiguous
          and dctl(door.fuse.address, "routes", "explain", "http://open.test//%61pp").code == 0,
          "a host without such a route takes every spelling")
    done = dctl(door.fuse.address, "routes", "add", "g", "-s", "web", "--auth", "guard", "--auth-grpc",
                "--prefix", "/g")
    check(done.code == 0 and "external_auth.grpc: HAProxy cannot" in done.err, "a warning of gRPC")


@both_proxies
def no_spelling_or_length_passes_an_authorization_server(running):
    door, guard = Door(running), running.add(Server(Guard))
    repeated = {"name": "x-a", "value": {"regex": "(a|b)*c"}}
    matches = [{"path_prefix": "/@me"}, {"path": "/caf%C3%A9/a%2Cb"}, {"regex": "(/[^/]+)*/admin"},
               {"host": "strict.test", "regex": "/v1/.*:delete"},
               {"path": "/h", "header_matches": [{**repeated, "name": f"x-{c}"} for c in "abcdefg"],
                "query_matches": [{**repeated, "name": "q"}]}]
    door.add(*({"name": f"g{i}", "match": match, "priority": 1,
                "external_auth": {**guard.target, "timeout": "60s"}} for i, match in enumerate(matches)),
             {"name": "pages"}, {"name": "strict", "match": {"host": "strict.test"}})
    wanted = {"/@me/a%40b": 401, "/%40me": 400, "/%40me/x": 400, "/%40you": 200, "/x/%40me": 200,
              "/caf%C3%A9/a%2Cb": 401, "/caf%c3%a9/a%2Cb": 400, "/caf%C3%a9/a%2Cb": 400,
              "/caf%C3%A9/a,b": 400, "/caf%C3%A9/a%2cb": 400, "/caf%C3%A9/x": 200, "/@me%00": 400,
              "/%u0040me": 400, "/x/admin": 401, "/x/admins": 200}
    for path, status in wanted.items():
        check((door.ask(path).status, bool(door.explain(path).get("refusal"))) == (status, status == 400),
              f"{path} gets {status}")
    check([door.ask(path, headers={"host": "strict.test"}).status
           for path in ("/v1/a:delete", "/v1/a%3Adelete", "/v1/a?%3A")] == [401, 400, 200]
          and "regular expression could miss" in dctl(
              door.fuse.address, "routes", "explain", "-o", "json", "http://strict.test/v1/a%3Adelete").out,
          "a regular expression with a reserved character")
    short = {f"x-{c}": "abc" for c in "abcdefg"}
    check([door.ask(*a).status for a in (
        ("/a" * 5000 + "/admin",), ("/h?q=c", "GET", {**short, "x-g": "a" * 9000 + "c"}),
        (f"/h?q={'a' * 9000}c", "GET", short), ("/h?q=c", "GET", short))]
        == [differs(haproxy=400, envoy=401)] * 3 + [401],
        "a text that is too long for HAProxy's regular expressions")
    check([door.ask(*a).status for a in (("/h?q=c",), ("/h", "GET", short), ("/h?x", "GET", short),
                                         ("/h?q=d", "GET", short))] == [200] * 4, "which still can fail")


def the_cause_of_a_failure_is_named(running):
    use_one_processor()
    log = Path(running.directory("log"), "access")
    door = Door(running, f"--fuse.listener.access_log={log}")
    guard, silent = running.add(Server(Guard)), running.add(Server(Streams))
    patient = {**guard.target, "timeout": "60s", "response_headers": ["x-user"]}
    servers = {"app": patient, "timed": patient, "slow": {**guard.target, "timeout": "0.2s"},
               "nobody": {"service": "nobody", "timeout": "60s"}, "grpc": {**guard.target, "grpc": True}}
    door.add(*({"name": name, "match": {"path_prefix": f"/{name}"}, "external_auth": auth,
                **({"timeout": "60s"} if name == "timed" else {})} for name, auth in servers.items()),
             {"name": "silent", "match": {"path": "/silent"}, "timeout": "60s", "gateway_api": True,
              "targets": [silent.target]})
    wanted = {"/app/ann": (200, "allowed"), "/app/long": (403, "denied"), "/app/busy": (503, "error"),
              "/app/2000": (503, "error"), "/app/nul": (503, "invalid"), "/app/cut": (503, "invalid"),
              "/timed/ann": (200, "allowed"), "/timed/broken": (503, "error"), "/slow/hang": (503, "timeout"),
              "/nobody/ann": (503, "unreachable"), "/grpc/ann": (503, "unsupported"), "/silent": (503, None)}
    got = {path: door.ask(path, headers={"authorization": path.split("/")[-1]}) for path in wanted}
    check(got["/app/long"].body == b"x" * 13000 and "x-fuse-length" not in got["/app/long"].headers,
          "a long refusal arrives as it is")
    wait_for("the last line", lambda: '"/silent"' in log.read_text() and log.read_text().endswith("\n"), 60)
    lines = {line["path"]: line for line in map(json.loads, log.read_text().splitlines())}
    said = {path: (lines[path]["status"], lines[path].get("auth")) for path in wanted}
    refused = said["/app/2000"] == (503, "invalid")  # a newer HAProxy refuses that status itself
    wanted.update({"/app/2000": said["/app/2000"]} if refused else {})
    check(said == wanted, f"the access log has {said}")
    check(lines["/silent"]["flags"] == "SH", "and a target's failure in the second pass")
    check([door.fuse.metric(f'fuse_auth_failures_total{{cause="{cause}"}}')
           for cause in ("error", "invalid", "timeout", "unreachable", "internal")] ==
          [3 - refused, 2 + refused, 1, 1, 0], "each cause is counted")
    wait_for("the log", lambda: '"route":"nobody","cause":"unreachable"' in door.fuse.output(), 60)
    wait_for("the end of the connection to the silent server", lambda: ("closed" in guard.seen) == any(
        seen[1] == "/slow/hang" for seen in guard.seen), 45)


def a_full_or_replaced_haproxy_still_asks(running):
    door, guard = Door(running, "--fuse.haproxy.max_connections=5"), running.add(Server(Guard))
    door.add({"name": "app", "timeout": "60s", "external_auth": {**guard.target, "timeout": "50s"}})

    def connect():
        connection = stack.enter_context(closing(HTTPConnection("127.0.0.1", door.port, timeout=90)))
        connection.connect()
        return connection

    def ask(connection):
        connection.request("GET", "/", headers={"authorization": "ann"})
        answer = connection.getresponse()
        answer.read()
        return answer.status

    with ExitStack() as stack:
        first = connect()
        ask(first)
        for _ in range(200):
            connect().sock.sendall(b"GET /")
        check(ask(first) == 200, "clients do not take the connections to the authorization server")
    door.add({"name": "app", "external_auth": {**guard.target, "timeout": "50s"}})
    with ExitStack() as stack:
        first = connect()
        ask(first)
        door.add({"name": "app", "external_auth": {**guard.target, "timeout": "51s"}})
        check(ask(first) == 200, "a replaced worker finds the server")


def a_quarantined_route_stays_closed(running):
    program = f"{running.directory('program')}/haproxy"
    with open(program, "w") as file:
        file.write('#!/bin/sh\nfor a; do [ -f "$a" ] && grep -q x-refused "$a" && echo no >&2 && exit 1\n'
                   'done\nPATH=$PATH:/usr/sbin exec haproxy "$@"\n')
    os.chmod(program, 0o755)
    door = Door(running, f"--fuse.haproxy.program={program}")
    door.old_worker_accepts = lambda: False  # HAProxy is never in sync while it lacks a route

    def write(text):  # nor would dctl confirm a guard
        for route in json.loads(text):
            body = json.dumps({"route": route, "more_follow": route["name"] != "ready"}).encode()
            said = http(door.fuse.url("/core.control_plane.networking.v1.NetworkingService/AddRoute"),
                        body, {"content-type": "application/json"})[2]
            check(json.loads(said).get("code") == "OK", f"{route['name']} is stored: {said}")
    door.write = write
    door.add({"name": "pages"},
             {"name": "admin", "match": {"path_prefix": "/admin"}, "external_auth": {"service": "guard"},
              "request_headers": {"set": {"x-refused": "1"}}})
    check([door.ask(path).status for path in ("/admin/x", "/x")] == [503, 200] and door.web.paths == ["/x"],
          "no other route takes its requests")
    wait_for("the quarantine", lambda: "its requests get 503" in dctl(
        door.fuse.address, "routes", "get", "admin").out, 60)
    door.add()
    check(door.ask("/admin").body == b"the route is quarantined\n"
          and door.explain("/admin")["winner"] == "admin", "nor when the quarantine is stored")
    guard = running.add(Server(Guard))
    admin = {"name": "admin", "match": {"path_prefix": "/admin"}}
    door.add({**admin, "external_auth": {**guard.target, "timeout": "60s"}})
    door.add({**admin, "respond": {"status": 403}, "response_headers": {"set": {"x-refused": "1"}}})
    check(door.ask("/admin").status == 401, "a refused change without a server leaves the previous version")
    check("instead it has version" in dctl(door.fuse.address, "routes", "get", "admin").out, "and says so")


def a_proxyless_client_cannot_pass_an_authorization_server(running):
    node = running.service("blueprint")
    fuse = running.service("fuse", [f"--service.entrypoint={node.address}"])
    for host, more in (("open", []), ("guarded", ["--auth", "guard"])):
        dctl_ok(fuse.address, "routes", "add", host, "--host", host, "--http2",
                "--address", node.address, *more)
    done = run([sys.executable, "-c", PROXYLESS],
               env={"GRPC_XDS_BOOTSTRAP_CONFIG": xds_bootstrap(fuse.address)})
    check(done.out.split() == ["OK", "UNAVAILABLE"], f"its calls fail: {done.out.split()}")


@both_proxies
def streams_stay_open_while_routes_change(running):
    door, context = door_with_tls(running)
    streams = running.add(Server(Streams, context))
    door.add({"name": "app", "match": {"host": "a.test"}, "compress": True,
              "targets": [{**streams.target, "tls_name": "inner"}]})
    events = HTTPConnection("127.0.0.1", door.port, timeout=60)
    events.request("GET", "/events", headers={"host": "a.test", "accept-encoding": "gzip"})
    body = events.getresponse()
    check(body.read(9) == b"data: 1\n\n", "the first event")
    with socket.create_connection(("127.0.0.1", door.port), 60) as raw, raw.makefile("rb") as tunnel:
        raw.sendall(b"GET /socket HTTP/1.1\r\nhost: a.test\r\nconnection: Upgrade\r\nupgrade: websocket\r\n"
                    b"sec-websocket-version: 13\r\nsec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n")
        check(b" 101 " in b"".join(iter(tunnel.readline, b"\r\n")), "a WebSocket")
        door.old_worker_accepts = lambda: False  # the old worker stays for the two streams
        for turn, routes in enumerate(([{"name": f"r{i}", "match": {"path": f"/{i}"}} for i in range(50)],
                                       [{"name": "app", "match": {"host": "a.test"}}])):
            door.add(*routes)
            frame = b"\x81\x81\0\0\0\0%d" % turn
            raw.sendall(frame)
            check(tunnel.read(len(frame)) == frame, f"it is open after {len(routes)} changed routes")
    streams.over.set()
    check(body.read(9) == b"data: 2\n\n", "and so is the event stream")
    events.close()


main(precedence_and_fallback, filters_of_targets, an_authorization_server_decides,
     no_spelling_or_length_passes_an_authorization_server, the_cause_of_a_failure_is_named,
     a_full_or_replaced_haproxy_still_asks, a_quarantined_route_stays_closed,
     a_proxyless_client_cannot_pass_an_authorization_server, streams_stay_open_while_routes_change)
