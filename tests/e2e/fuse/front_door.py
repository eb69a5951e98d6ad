#!/usr/bin/python3
"""What routes do beyond choosing a target, in real proxies; the access log, and HAProxy's metrics."""
import fcntl
import gzip
import json
import os
import signal
import ssl
from pathlib import Path

import lib  # noqa: F401
import grpc
from door import Door, Web, use_one_processor
from e2e import ALL, check, client, dctl, main, processes, run, status_of, wait_for
from findings import findings
from probed import register
from processes import free_port, http
from proxy import ENVOY, both_proxies, differs

NASTY = "a  'b' \"c\" %[src] %% %s ${HOME} $x #y \\n \\ } if"


@both_proxies
def paths_and_precedence(running):
    door = Door(running)
    door.add({"name": "root", "match": {"path_prefix": "/"}},
             {"name": "api", "match": {"path_prefix": "/api/"}},
             {"name": "plain", "match": {"prefix": "/api"}},
             {"name": "exact", "match": {"path": "/api/"}},
             {"name": "queries", "match": {"path_prefix": "/p", "query_matches": [
                 {"name": n, "value": {"present": True}} for n in "abc"]}},
             {"name": "headers", "match": {"path_prefix": "/p", "header_matches": [
                 {"name": n, "value": {"present": True}} for n in ("x-a", "x-b")]}},
             {"name": "method", "match": {"path_prefix": "/p", "methods": ["PUT"]}},
             {"name": "service", "match": {"grpc_match_options": {"service": "a.B"}}},
             {"name": "any-service", "match": {"grpc_match_options": {"method": "Get"}}},
             each=lambda route: {"response_headers": {"set": {"x-route": route["name"]}}})
    both, call = {"x-a": "1", "x-b": "1"}, {"content-type": "application/grpc"}
    for method, path, headers, route in (
            ("GET", "/api", {}, "api"), ("GET", "/api?x", {}, "api"), ("GET", "/api/x", {}, "api"),
            ("GET", "/api/", {}, "exact"), ("GET", "/apix", {}, "plain"), ("GET", "/API", {}, "root"),
            ("GET", "/p?a&b&c", {}, "queries"), ("GET", "/p/x?a&b&c", both, "headers"),
            ("PUT", "/p?a&b&c", both, "method"), ("PUT", "/px", both, "root"),
            ("POST", "/a.B/Get", call, "service"), ("POST", "/c.D/Get", call, "any-service"),
            ("POST", "/c.D/Got", call, "root")):
        check(door.ask(path, method, headers).headers["x-route"] == route
              == door.explain(path, method, headers)["winner"], f"{method} {path} takes {route}")


@both_proxies
def rewrites_and_redirects(running):
    door = Door(running)
    changes = {"strip": {"prefix": "/"}, "swap": {"prefix": "/x%20'$/"}, "whole": {"path": "/one"}}
    door.add(*({"name": n, "match": {"path_prefix": f"/{n}"}, "rewrite": c} for n, c in changes.items()),
             *({"name": f"r{n}", "match": {"path_prefix": f"/r/{n}/"}, "redirect": c} for n,
               c in changes.items()),
             {"name": "host", "match": {"host": "shop"}, "rewrite": {"host": "inner:81", "prefix": "/v2"}},
             {"name": "tls", "match": {"path": "/tls"}, "redirect": {"scheme": "https", "status": 308}},
             {"name": "port", "match": {"path": "/port"},
              "redirect": {"host": "b.test", "port": 80, "status": 301}},
             {"name": "all", "match": {"path": "/all"},
              "redirect": {"scheme": "https", "host": "b.test", "port": 8443, "path": "/p", "status": 303}})
    for path, wanted in (("/strip", "/"), ("/strip/", "/"), ("/strip?q=/", "/?q=/"), ("/strip/a/?q", "/a/?q"),
                         ("/strip//evil.test", "//evil.test"), ("/swap", "/x%20'$"), ("/swap/", "/x%20'$/"),
                         ("/swap/a%2fb?q=1", "/x%20'$/a%2fb?q=1"), ("/whole/a?q=1", "/one?q=1"),
                         ("/whole", "/one")):
        check(door.ask(path).json["path"] == wanted == door.explain(path)["rewritten_path"],
              f"{path} → {wanted}")
        got, url = door.ask("/r" + path), f"http://a.test:{door.port}{wanted}"
        check((got.status, got.headers["location"], door.explain("/r" + path)["location"]) == (302, url, url),
              url)
    for path, status, url in (("/tls?a=%20", 308, "https://a.test/tls?a=%20"),
                              ("/port", 301, "http://b.test/port"),
                              ("/all?q", 303, "https://b.test:8443/p?q")):
        got, said = door.ask(path, headers={"host": "a.test:1234"}), door.explain(path)
        sent = differs(haproxy=url, envoy=url.replace("a.test/", "a.test:443/"))
        check((got.status, got.headers["location"], said["status"], said["location"])
              == (status, sent, status, url), url)
    seen = door.ask("/a", headers={"host": "shop"}).json
    check((seen["path"], seen["headers"]["host"], seen["headers"]["x-forwarded-host"])
          == ("/v2/a", ["inner:81"], ["shop"]), "another host")


@both_proxies
def values_stay_text(running):
    door = Door(running)
    body = f"{NASTY}\r\n\n    http-request deny\n\tä€"
    door.add({"name": "h", "match": {"path": "/h"}, "timeout": "60s",
              "request_headers": {"set": {"X-Set": NASTY}, "add": {"x-add": "if"}, "remove": ["X-Gone"]},
              "response_headers": {"set": {"x-set": NASTY}, "add": {"x-web": "%"}, "remove": ["server"]}},
             {"name": "fixed", "match": {"path": "/fixed"}, "response_headers": {"set": {"x-a": "b"}},
              "respond": {"status": 403, "body": body, "content_type": f"text/x; a={NASTY}"}},
             {"name": "empty", "match": {"path": "/empty"}, "respond": {"status": 204}})
    got = door.ask("/h", headers={"x-set": "old", "x-add": "old", "x-gone": "1"})
    seen = got.json["headers"]
    check((seen["x-set"], seen["x-add"], "x-gone" in seen) == ([NASTY], ["old", "if"], False),
          f"request: {seen}")
    check((got.headers["x-set"], got.headers.get_all("x-web"), got.headers["server"],
           got.headers["x-fuse-instance"])
          == (NASTY, [door.web.address, "%"], None, None), "response")
    check({"filter": "request_headers", "text": f"set x-set: {NASTY}"} in door.explain("/h")["effects"],
          "explained")
    got = door.ask("/fixed")
    check((got.status, got.body.decode(), got.headers["content-type"], got.headers["x-a"])
          == (403, body, f"text/x; a={NASTY}", "b"), "a fixed answer")
    check(door.ask("/empty").status == 204 and door.explain("/fixed")["body"] == body,
          "and one without a body")
    with client(f"127.0.0.1:{door.port}") as c:
        check(status_of(lambda: c.speak("x", seconds=60, wait_for_ready=True))
              == (grpc.StatusCode.UNIMPLEMENTED.name, differs(haproxy="no route", envoy="")),
              "a gRPC call without a route")


@both_proxies
def headers_are_changed_once_and_always(running):
    door = Door(running)
    large = {"set": {f"x-{i}": "v" * 1000 for i in range(4)}}
    marked = {"cors": {"origins": ["*"]}, "response_headers": {"add": {"x-a": "1"}}}
    door.add({"name": "large", "match": {"path": "/large"}, "request_headers": large,
              "response_headers": large},
             {"name": "hidden", "match": {"path": "/hidden"},
              "request_headers": {"set": {"x-forwarded-for": "unknown"}}},
             {"name": "timed", "match": {"path": "/timed"}, "timeout": "60s", **marked},
             {"name": "late", "match": {"path": "/late"}, "timeout": "0.3s", "attempt_timeout": "0.2s",
              "retry": {"on": ["GATEWAY_ERROR"], "retries": 5}, **marked})
    answers = [door.ask("/large?size=50000", "POST", body=b"x" * 50000) for _ in range(10)]
    check(all(a.status == 200 and a.headers["x-3"] == a.json["headers"]["x-3"][0] for a in answers),
          "large changes fit beside large bodies")
    check(door.ask("/hidden").json["headers"]["x-forwarded-for"] == ["unknown"], "no client is named")
    for path in ("/timed", "/late?hang"):
        got = door.ask(path, headers={"origin": "http://b.test"})
        check([got.headers.get_all(name) for name in ("x-a", "vary", "access-control-allow-origin")]
              == [["1"], ["Origin"], ["http://b.test"]], f"{path}: {got.status} has each header once")


@both_proxies
def cors_and_compression(running):
    door = Door(running)
    door.add({"name": "app", "match": {"path_prefix": "/app"}, "compress": True, "cors": {
        "origins": ["https://App.test:443", "https://*.shop.test"], "methods": ["GET", "PUT"],
        "headers": ["*"],
        "expose_headers": ["x-web"], "credentials": True, "max_age": "600s"}})
    ask = {"access-control-request-method": "PUT", "access-control-request-headers": "x-a, x-b"}
    for origin, allowed in (("https://app.test", True), ("https://a.b.shop.test", True),
                            ("https://shop.test", False),
                            ("http://app.test", False), ("https://appxtest", False),
                            ("https://a.shop.test.evil.test", False),
                            ("https://evil.test/.shop.test", False)):
        for method, headers in (("OPTIONS", {"origin": origin, **ask}), ("GET", {"origin": origin})):
            got = door.ask("/app", method, headers)
            sent = {f"set {k.lower()}: {v}" for k, v in got.headers.items()
                    if k.lower().startswith("access-control-")}
            said = {e["text"] for e in door.explain("/app", method, headers)["effects"]
                    if e["text"].startswith("set")}
            if ENVOY and method == "OPTIONS":
                check(got.status == 200 and "x-web" not in got.headers and
                      (sent == said if allowed else "access-control-allow-origin" not in got.headers), origin)
                continue
            check(got.status == 200 and sent == said and len(sent) == allowed * (3 if method == "GET" else 6)
                  and ("x-web" in got.headers) == (method == "GET")
                  and "Origin" in ", ".join(got.headers.get_all("vary")).split(", "),
                  f"{method} from {origin}")
    check("x-web" in door.ask("/app", "OPTIONS").headers, "another OPTIONS request goes to the target")
    got = door.ask("/app", headers={"accept-encoding": "gzip"})
    check(got.headers["content-encoding"] == "gzip" and json.loads(gzip.decompress(got.body))["path"]
          == "/app", "gzip")
    check(door.ask("/app").json["path"] == "/app", "only for a client that takes it")
    check("content-encoding" not in door.ask("/app?type=text/event-stream",
                                             headers={"accept-encoding": "gzip"}).headers,
          "and not for an event stream")


@both_proxies
def rate_limits(running):
    door = Door(running, "--fuse.listener.trusted_proxies=127.0.0.2")
    door.add(*({"name": n, "match": {"path": f"/{n}"}, "rate_limit": {"requests": 3, "per": "86400s", **by}}
               for n, by in (("all", {}), ("key", {"by": {"header": "X-Key"}}),
                             ("ip", {"by": {"source_address": True}}))),
             {"name": "one", "match": {"path": "/one"}, "rate_limit": {"requests": 1, "per": "86400s"}})

    def passed(path, headers=None, source=None):
        return [door.ask(path, headers=headers, source=source).status for _ in range(5)].count(200)

    check((passed("/all"), passed("/all", source="127.0.0.3")) == (3, 0), "three of all clients")
    check(passed("/one") == 1, "a limit of one")
    got = door.ask("/all")
    check((got.status, got.headers["retry-after"]) == (429, "86400"), "then 429")
    check([passed("/key", h) for h in ({"x-key": "a"}, {"x-key": "b"}, {"x-key": "a"}, None, None)]
          == [3, 3, 0, 3, 0],
          "three for each value, and for those without one")
    check([passed("/ip", {"x-forwarded-for": f"192.0.2.{n}"}, f"127.0.0.{s}")
           for n, s in ((1, 1), (2, 1), (1, 3), (1, 2), (2, 2), (2, 2))] == [3, 0, 3, 3, 3, 0],
          "three for each address, which only a trusted proxy can name")


def old_workers_end_beside_many_rate_limits(running):
    door = Door(running)
    routes = [{"name": f"r{i}", "match": {"path": f"/r{i}"}, "rate_limit": {"requests": 100, "per": "1s"}}
              for i in range(602)]
    door.add(*routes[:2])
    door.ask("/r0")
    door.add()
    door.add(*routes[2:])
    processes.pause(6)  # until Fuse has counted them again
    wait_for("their end", lambda: door.fuse.metric("fuse_haproxy_old_workers") == 0, 90, 0.2)
    check(True, "no old worker is left")


@both_proxies
def sticky_cookies_and_targets(running):
    door = Door(running)
    other, late = running.add(Web()), running.add(Web())
    pids = {web.address: register(door.registry, "web", "--http", web.address) for web in (door.web, other)}
    door.add({"name": "s", "match": {"path": "/s"}, "targets": [{"service": "web"}],
              "sticky": {"cookie": "at"}},
             {"name": "split", "match": {"path": "/split"}, "targets": [
                 {**web.target, "weight": 1, "request_headers": {"set": {"x-to": web.address}}}
                 for web in (door.web, other)]},
             {"name": "strict", "match": {"path": "/strict"}, "strict_weights": True, "timeout": "60s",
              "targets": [{"service": "web", "weight": 1}, {"service": "nobody", "weight": 1}]},
             {"name": "again", "match": {"path": "/again"}, "retry": {"codes": [500], "retries": 2}},
             {"name": "slow", "match": {"path": "/slow"}, "attempt_timeout": "0.5s"})
    pids[late.address] = register(door.registry, "web", "--http", late.address)
    cookies = {}

    def visit():
        got = door.ask("/s")
        cookies[got.headers["x-web"]] = got.headers["set-cookie"]
        return set(cookies) == set(pids)

    wait_for("a visit at each instance, also at one that came later", visit, 90, 0.01)
    for address, cookie in cookies.items():
        mine = {"cookie": cookie.partition(";")[0]}
        check("HttpOnly" in cookie and "SameSite=Lax" in cookie
              and {door.ask("/s", headers=mine).headers["x-web"] for _ in range(10)}
              == {address},
              f"{cookie} stays")
    dctl(door.registry, "services", "remove", pids[address])
    wait_for("a new cookie when the instance has gone",
             lambda: door.ask("/s", headers=mine).headers["set-cookie"])
    answers = [door.ask("/split") for _ in range(50)]
    check({(a.headers["x-web"], *a.json["headers"]["x-to"]) for a in answers}
          == {(web.address, web.address) for web in (door.web, other)}, "each target has its own headers")
    check({door.ask("/strict").status for _ in range(50)} == {200, 503},
          "a target without instances keeps its share")
    for status, attempts in ((500, 3), (503, 1)):
        path = f"/again?status={status}"
        check((door.ask(path).status, door.web.paths.count(path)) == (status, attempts),
              f"{attempts} for {status}")
    check(door.ask("/slow?hang").status == 504, "an attempt that takes too long")


def dropped_reports_are_counted(running):
    door = Door(running)
    door.add({"name": "a", "match": {"path_prefix": "/a"}, "respond": {"status": 200}})
    door.fuse.server.freeze()
    try:
        with open(next(Path(door.fuse.data).rglob("requests.pipe")), "wb", buffering=0) as pipe:
            os.set_blocking(pipe.fileno(), False)
            while pipe.write(b"\n" * 4096):
                pass
        check(all(door.ask("/a").status == 200 for _ in range(5)), "a full pipe stops no request")
    finally:
        door.fuse.server.process.send_signal(signal.SIGCONT)
    # Fuse gives HAProxy 200 ms to tell the number, and asks again only after another report.
    wait_for("the metric", lambda: door.ask("/a") and door.fuse.metric("fuse_haproxy_reports_dropped_total"),
             90, 0.2)
    wait_for("the log", lambda: "HAProxy has dropped reports" in door.fuse.output())


def the_log_and_the_metrics(running):
    use_one_processor()
    log = Path(running.directory("log"), "access log")
    door = Door(running, f"--fuse.listener.access_log={log}")
    door.add({"name": "plain", "match": {"path_prefix": "/plain"}, "rewrite": {"path": "/x"}},
             {"name": "timed", "match": {"regex": "/timed"}, "timeout": "60s"})
    trace = "4bf92f3577b34da6a3ce929d0e0e4736"

    def lines(wanted):
        def read():
            text = log.read_text() if log.exists() else ""
            found = [json.loads(line) for line in text.split("\n")[:-1] if '"/ready' not in line]
            return len(found) >= wanted and sorted(found, key=lambda line: line["path"])
        return wait_for(f"{wanted} lines", read, 60)

    door.ask('/plain/"a\\?secret=1', headers={"traceparent": f"00-{trace}-00f067aa0ba902b7-01"})
    door.ask("/timed?status=502", "POST")
    door.ask("/unknown")
    plain, timed, unknown = lines(3)
    check({"route": "plain", "path": '/plain/"a\\', "host": "a.test", "method": "GET", "status": 200,
           "trace_id": trace,
           "client": "127.0.0.1", "instance": door.web.address,
           "listener": "default"}.items() <= plain.items()
          and plain["duration_ms"] >= 0 and plain["bytes"] > 0 and "secret" not in log.read_text(),
          str(plain))
    check((timed["route"], timed["status"], timed["instance"], timed["retries"])
          == ("timed", 502, door.web.address, 0),
          f"one line for both passes: {timed}")
    check((unknown["route"], unknown["status"], unknown["instance"]) == (None, 404, None), str(unknown))
    check([door.fuse.metric(f'fuse_route_{name}{{route="{route}"}}') for name, route in (
        ("requests_total", "timed"), ("errors_total", "timed"), ("errors_total", "plain"),
        ("request_seconds_count", "plain"))] == [1, 1, 0, 1], "metrics for each route")
    os.rename(log, f"{log}.1")
    door.add({"name": "more", "match": {"path": "/more"}})
    door.fuse.kill()
    door.ask("/more")
    door.fuse.start()
    check(lines(1)[0]["route"] == "more", "a new file, a new worker, and a request while Fuse was down")


def an_access_log_that_is_not_read(running):
    use_one_processor()
    pipe = f"{running.directory('log')}/pipe"
    os.mkfifo(pipe)
    with open(os.open(pipe, os.O_RDONLY | os.O_NONBLOCK), "rb", buffering=0) as reader:
        fcntl.fcntl(reader, fcntl.F_SETPIPE_SZ, 4096)
        door = Door(running, "--fuse.listener.access_log=-")
        door.fuse.stop()
        argv = door.fuse.argv
        door.fuse.argv = lambda: ["sh", "-c", 'exec "$@" >"$0"', pipe, *argv()]
        door.fuse.start()
        door.fuse.argv = argv
        door.add({"name": "a", "match": {"path_prefix": "/a"}, "respond": {"status": 200}})

        def stall():
            for _ in range(100):
                door.ask("/a/" + "x" * 300)

        def problem():
            return json.loads(http(door.fuse.url("/readyz"))[2] or "{}").get("problems", {}).get("haproxy")

        def counted():
            return door.fuse.metric('fuse_route_requests_total{route="a"}')

        def read_all():
            text.extend(reader.read() or b"")
            return text.count(b'"/a/x') == 200 and text.endswith(b"\n")

        text = bytearray()
        stall()
        wait_for("the cause in /readyz", lambda: "its reader" in (problem() or ""), 90, 0.1)
        stall()
        wait_for("the count of all requests", lambda: counted() == 200, 90, 0.1)
        wait_for("all lines", read_all, 90)
        check(all(json.loads(line) for line in text.splitlines()), "the reader gets whole lines later")
        wait_for("a well Fuse", lambda: not problem(), 90, 0.1)
        stall()
        wait_for("the count of all requests", lambda: counted() == 300, 90, 0.1)
        check(door.fuse.server.stop(seconds=120) == 0, "Fuse stops although nobody reads")


@both_proxies
def a_listener_redirects_to_https(running):
    folder, port = running.directory("tls"), free_port()
    run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj",
         "/CN=a.test", "-keyout", "key.pem", "-out", "cert.pem"], cwd=folder)
    door = Door(running, "--fuse.listener.redirect_to_https=true", "--fuse.listener.max_header_size=32KiB",
                f"--fuse.secrets.a={folder}/cert.pem,{folder}/key.pem",
                f"--fuse.listeners.tls=https://127.0.0.1:{port}?secret=a")
    door.add({"name": "app", "match": {"host": "a.test"}, "sticky": {"cookie": "at"}},
             {"name": "acme", "match": {"path_prefix": "/.well-known/acme-challenge"},
              "listeners": ["default"]})
    got, url = door.ask("/cart?a=1", "POST"), f"https://a.test:{port}/cart?a=1"
    check((got.status, got.headers["location"], door.explain("/cart?a=1")["location"]) == (308, url, url),
          url)
    check("winner  app" in dctl(door.fuse.address, "routes", "explain", "--timeout", "60s", url).out,
          "explain takes that URL to the listener with TLS")
    acme = "/.well-known/acme-challenge/x"
    check(door.ask(acme).status == 200 and door.explain(acme)["winner"] == "acme",
          "but not a route that names it")
    check([door.ask(acme, headers={"x-big": "x" * n}).status for n in (30000, 33000)] == [200, 431],
          "large headers")
    context = ssl.create_default_context(cafile=f"{folder}/cert.pem")
    context.check_hostname = False
    check("Secure" in door.ask("/cart", tls=(port, context)).headers["set-cookie"],
          "with TLS a cookie is Secure")


def options_files_and_refusals(running):
    door = Door(running)
    at = door.fuse.address
    done = dctl(at, "routes", "add", "shop", "--path-prefix", "/api", "-s", "shop", "--rewrite", "/",
                "--compress",
                "--rewrite-host", "in", "--set-header", "b: 1", "--set-header", "a: 2",
                "--remove-response-header", "c",
                "--cors-origin", "*", "--rate-limit", "100/s", "--rate-limit-by", "address", "--sticky", "at",
                "--mirror", "next=12.5")
    check(done.code == 0 and "mirror: HAProxy" in done.err, "options, with a warning of the mirror")
    saved = dctl(at, "routes", "get", "shop", "-o", "yaml").out
    again = dctl(at, "routes", "add", "-f", "-", stdin=saved)
    check(again.out == done.out, f"its file is the same version: {again.out}{again.err}")
    shown, told = dctl(at, "routes", "get", "shop").out, dctl(at, "routes", "explain", "/api/x").out
    check(all(word in shown and word in told for word in ("cors", "rate_limit", "sticky", "12.5", "compress"))
          and "path    /x" in told and "header  host: in" in told, shown + told)
    dctl(at, "routes", "add", "old", "--path-prefix", "/old", "--redirect-scheme", "https",
         "--redirect-prefix", "/new")
    dctl(at, "routes", "add", "-f", "-",
         stdin="name: no\nmatch: {path: /no}\nrespond: {status: 403, body: no}\n")
    check("answer  302 https://a/new/x" in dctl(at, "routes", "explain", "http://a/old/x").out
          and "answer  403 no" in dctl(at, "routes", "explain", "/no").out
          and "respond 403" in dctl(at, "routes", "list").out, "answers of the proxy")
    to = {"targets": [{"service": "a"}]}
    wrong = (
        ("match.path_prefix", {**to, "match": {"path_prefix": "/a", "prefix": "/a"}}),
        ("match.path_prefix", {**to, "match": {"path_prefix": "a"}}),
        ("targets", {**to, "respond": {"status": 200}}), ("redirect", {"redirect": {}}),
        ("rewrite", {"redirect": {"port": 1}, "rewrite": {"path": "/"}}),
        ("respond", {"redirect": {"port": 1}, "respond": {"status": 200}}),
        ("redirect.status", {"redirect": {"port": 1, "status": 304}}),
        ("redirect", {"match": {"path": "/a"}, "redirect": {"path": "/a"}}),
        ("redirect", {"match": {"path_prefix": "/a"}, "redirect": {"prefix": "/a/"}}),
        ("redirect.port", {"redirect": {"port": 65536}}),
        ("redirect.scheme", {"redirect": {"scheme": "ftp"}}),
        ("redirect.host", {"redirect": {"host": "a/b'"}}),
        ("redirect.prefix", {"match": {"path": "/a"}, "redirect": {"prefix": "/b"}}),
        ("respond.status", {"respond": {"body": "x"}}),
        ("respond.body", {"respond": {"status": 204, "body": "x"}}),
        ("respond.body", {"respond": {"status": 200, "body": "x" * 4097}}),
        ("rewrite.path", {**to, "rewrite": {"path": "/a", "prefix": "/b"}}),
        ("rewrite.prefix", {**to, "rewrite": {"prefix": "/a/.."}}),
        ("rewrite.host", {**to, "rewrite": {"host": "a b"}}),
        ("request_headers.set", {**to, "request_headers": {"set": {"a": "b\r\nc: d"}}}),
        ("request_headers.set", {**to, "request_headers": {"set": {"Host": "b"}}}),
        ("request_headers.remove[0]", {**to, "request_headers": {"remove": ["x-draft-proxy"]}}),
        ("request_headers.remove[0]", {**to, "request_headers": {"remove": ["X-Forwarded-For"]}}),
        ("response_headers.remove[0]", {**to, "response_headers": {"add": {"a": "b"}, "remove": ["A"]}}),
        ("request_headers.remove", {**to, "request_headers": {"remove": ["X-Forwarded-For"]}}),
        ("cors.origins", {**to, "cors": {}}),
        ("cors.origins[0]", {**to, "cors": {"origins": ["https://a/"]}}),
        ("cors.methods[1]", {**to, "cors": {"origins": ["*"], "methods": ["GET", "*"]}}),
        ("rate_limit.requests", {**to, "rate_limit": {}}),
        ("rate_limit.by", {**to, "rate_limit": {"requests": 1, "by": {}}}),
        ("sticky.cookie", {**to, "sticky": {}}),
        ("sticky", {**to, "sticky": {"cookie": "a"}, "hash_key": {"source_address": True}}),
        ("mirror", {**to, "mirror": {}}),
        ("mirror.percent", {**to, "mirror": {"service": "a", "percent": 101}}),
        ("retry.codes[0]", {**to, "retry": {"codes": [418], "retries": 1}}),
        ("attempt_timeout", {**to, "timeout": "1s", "attempt_timeout": "2s"}))
    done = dctl(at, "routes", "add", "-f", "-",
                stdin=json.dumps([{"name": f"w{i}", **w[1]} for i, w in enumerate(wrong)]))
    missing = [field for i, (field, _) in enumerate(wrong)
               if f"route 'w{i}': error: {field}: " not in done.err]
    check(done.out == "" and not missing, f"{len(wrong)} routes are refused with their field {missing}")


def an_haproxy_without_lua_is_named(running):
    program = Path(running.directory("program"), "haproxy")
    program.write_text('#!/bin/sh\nfor a; do [ -f "$a" ] && sed -i "s/feature(LUA)/feature(NONE)/" "$a"\n'
                       'done\nPATH=$PATH:/usr/sbin exec haproxy "$@"\n')
    program.chmod(0o755)
    door = Door(running, f"--fuse.haproxy.program={program}")
    wait_for("the log", lambda: "HAProxy has no Lua" in door.fuse.output())
    wait_for("dctl status", lambda: "HAProxy has no Lua" in " ".join(findings(door.registry).values()))
    check(http(door.fuse.url("/readyz"))[0] == 200, "Fuse stays ready")


def servers_and_answers_in_the_state_of_routes(running):
    node = running.service("blueprint")
    fuse = running.service("fuse", [f"--service.entrypoint={node.address}", "--fuse.listener.port=0"])

    def routes(*words, **options):
        done = dctl(fuse.address, "routes", "--timeout", "60s", *words, **options)
        return done.out + done.err

    def errors():
        return {name: why for name, why in findings(node.address).items() if name.startswith("!route-")}

    def is_unusable():
        return fuse.metric('fuse_route_unusable{route="guarded"}') == 1

    routes("add", "-f", "-", stdin="{name: split, targets: [{host: 127.0.0.1, port: 1, weight: 1},"
                                   " {respond: {status: 418}, weight: 1}]}")
    shown = routes("get", "split")
    check('targets[1].respond  {"status":418}' in shown, f"the filters of a target are shown: {shown}")
    routes("add", "guarded", "--path", "/in", "--respond", "200", "--auth", "login")
    told = routes("get", "guarded"), routes("explain", "/in")
    check(all("auth    service login  no endpoint" in text for text in told), f"so is the server: {told}")
    wait_for("Fuse in the registry, and a finding", errors, 60)
    check(errors() == {"!route-unusable/guarded":
                       "its authorization server, service login: no instance is registered"},
          f"a missing server is an error, and an answer of the proxy is none: {errors()}")
    wait_for("the metric", is_unusable, 60)
    register(node.address, "login", "--http", "127.0.0.1:1")
    wait_for("its end", lambda: not is_unusable() and not errors(), 60)
    told = routes("add", "tls", "--path", "/tls", "--respond", "200", "--auth", "https://127.0.0.1:1")
    check("warning: external_auth: 127.0.0.1: " in told and "TLS as 127.0.0.1" in routes("get", "tls"),
          f"a server with TLS, which this Fuse cannot verify: {told}")


main(an_haproxy_without_lua_is_named, dropped_reports_are_counted, servers_and_answers_in_the_state_of_routes,
     paths_and_precedence, rewrites_and_redirects, values_stay_text, cors_and_compression, rate_limits,
     sticky_cookies_and_targets, the_log_and_the_metrics, a_listener_redirects_to_https,
     an_access_log_that_is_not_read, options_files_and_refusals, headers_are_changed_once_and_always,
     *[old_workers_end_beside_many_rate_limits] * ALL)
