#!/usr/bin/python3
"""What a web site behind the entry port relies on: the client's address, an authorization server's
cookies, its own encoded paths, its certificate beside a broken one, and HTTP/2 while routes change."""
import json
import socket
import ssl
import struct
from http.client import HTTPConnection

import lib  # noqa: F401
from application import Application
from certificates import Authority, place
from door import Answer, Door
from e2e import check, dctl, main, run, wait_for
from http2 import RESET, Http2
from processes import free_port, http
from proxy import ENVOY, both_proxies, differs

GOAWAY = 7


def ask_with_lines(door, path, lines):
    connection = HTTPConnection("127.0.0.1", door.port, 60)
    connection.putrequest("GET", path)
    for line in lines:
        connection.putheader(*line)
    connection.endheaders()
    return Answer(connection.getresponse())


@both_proxies
def the_client_is_the_last_entry_of_one_line(running):
    door = Door(running)
    door.add({"name": "plain"}, {"name": "timed", "match": {"path": "/timed"}, "timeout": "60s"},
             {"name": "added", "match": {"path": "/added"},
              "request_headers": {"add": {"x-forwarded-for": "192.0.2.9"}}})
    for sent in ([], ["192.0.2.1"], ["192.0.2.1, ::1", "%[src]", "192.0.2.3"], ["192.0.2.1"] * 40):
        lines = [line for value in sent
                 for line in (("X-Forwarded-For", value), ("not-x-forwarded-for", "x-forwarded-for: no"))]
        for path, added in (("/", []), ("/timed", []), ("/added", ["192.0.2.9"])):
            got = ask_with_lines(door, path, lines).json["headers"]["x-forwarded-for"]
            check(got == [differs(haproxy=", ".join([*sent, *added, "127.0.0.1"]),
                                  envoy=",".join([*sent, "127.0.0.1", *added]))],
                  f"{path} after {len(sent)} lines: {got}")
    second = running.add(Http2(door.port))
    got = json.loads(second.ask("GET", "/", {"x-forwarded-for": "192.0.2.1"}))["headers"]
    check(got["x-forwarded-for"] == [differs(haproxy=", ", envoy=",").join(["192.0.2.1", "127.0.0.1"])],
          "also from HTTP/2")
    got = door.ask("/", headers={"X_Forwarded_For": "192.0.2.1", "x_real-ip": "192.0.2.1"}).json["headers"]
    check(not {"x_forwarded_for", "x_real-ip"} & set(got), "CGI would read '_' as '-', so those are dropped")


def answer_as_asked(handler):
    """The request's Authorization is "STATUS COUNT SIZE" of the answer and its cookies."""
    status, count, size = map(int, handler.headers["authorization"].split())

    def end_headers():
        del handler.end_headers
        for i in range(count):
            handler.send_header("set-cookie", f"c{i}={'x' * size}; Expires=Wed, 21 Oct 2099 07:28:00 GMT")
        handler.end_headers()
    handler.end_headers = end_headers
    return status


@both_proxies
def a_route_may_pass_any_2xx_with_its_cookies(running):
    door = Door(running)
    server = {**running.add(Application(answer_as_asked)).targets[0], "timeout": "60s"}
    both = {**server, "allow_2xx": True, "forward_cookies": True, "response_headers": ["*"]}
    door.add({"name": "strict", "match": {"path_prefix": "/strict"}, "external_auth": server},
             {"name": "both", "match": {"path_prefix": "/both"}, "external_auth": both},
             {"name": "timed", "match": {"path_prefix": "/timed"}, "external_auth": both, "timeout": "60s"},
             {"name": "pages"})

    def ask(path, answer):
        before = len(door.web.paths)
        got = door.ask(path, headers={"authorization": answer})
        return got.status, len(door.web.paths) - before, len(got.headers.get_all("set-cookie", []))
    wanted = {("/strict", "200 2 5"): (200, 1, 0), ("/strict", "202 0 0"): (202, 0, 0),
              ("/both", "200 0 0"): (200, 1, 0), ("/both", "202 2 5"): (200, 1, 2),
              ("/both", "204 8 5"): (200, 1, 8), ("/timed", "202 1 5"): (200, 1, 1),
              ("/both?size=99999", "202 2 3900"): (200, 1, 2), ("/both", "302 1 5"): (302, 0, 1),
              ("/both", "200 9 5"): (503, 0, 0), ("/both", "200 1 12500"): (503, 0, 0)}
    if ENVOY:  # only 200 passes, with any number of cookies
        wanted = {request: expected for request, expected in wanted.items() if request[0] == "/strict"} | {
            ("/both", "200 9 5"): (200, 1, 9), ("/both", "202 2 5"): (202, 0, 2)}
    for request, expected in wanted.items():
        got = ask(*request)
        check(got == expected, f"{request}: status, requests at the target and cookies are {got}")
    done = dctl(door.fuse.address, "routes", "add", "cli", "--path", "/cli", "--respond", "200", "--auth",
                "guard", "--auth-2xx", "--auth-cookies", "--timeout", "60s")
    effects = [effect["text"] for effect in door.explain("/cli")["effects"]]
    check("Envoy lets a request pass only after 200" in done.err and "guard must answer 2xx to GET /cli" in
          effects and "the client gets the cookies that it sets" in effects, f"dctl has both: {effects}")
    check("that is --request-timeout" in done.err, "and says whose timeout --timeout is")


@both_proxies
def only_a_path_that_could_reach_a_guard_is_refused(running):
    door = Door(running)
    guard = {**running.add(Application(lambda _: 401)).targets[0], "timeout": "60s"}
    door.add({"name": "pages"}, {"name": "g", "match": {"path_prefix": "/api/admin"}, "external_auth": guard},
             {"name": "closed", "match": {"path_prefix": "/old/admin"}, "respond": {"status": 403}},
             {"name": "alias", "match": {"prefix": "/v1/"}, "prefix_rewrite": "/api/"},
             {"name": "moved", "match": {"path_prefix": "/v1/admin"}, "redirect": {"prefix": "/api/admin"}},
             {"name": "last", "priority": -1000, "respond": {"status": 404}})
    served = ["/api/projects/a%2Fb", "/%7Euser/", "/app;jsessionid=1", "/proxy/http://a.test", "/x\\y",
              "/v1/projects/a%2Fb", "/api/administer/a%2Fb"]
    refused = ["/api/%61dmin", "/api%2Fadmin", "//api/admin", "//host/api/admin", "/api;v=1/admin",
               "/api/admin;x", "/api\\admin", "/old/%61dmin", "/x/%u002e%u002e/api/admin", "/x/..%00/",
               "/v1/%61dmin"]
    for path in served + refused:
        status = door.ask(path).status
        check((status, bool(door.explain(path).get("refusal"))) ==
              ((400, True) if path in refused else (200, False)), f"{path} gets {status}")
    check(door.web.paths[-1] == served[-1], "none of the refused ones has reached the target")


@both_proxies
def the_other_sites_are_served_beside_a_broken_certificate(running):
    folder = running.directory("tls")
    authority, sites, clients = Authority(folder), free_port(), free_port()
    files = {"good": authority.issue("good.test"), "old": authority.issue("old.test", days=0),
             "new": (f"{folder}/new.pem", f"{folder}/new.key"),
             "verifying": (*authority.issue("verifying.test"), f"{folder}/clients.pem")}
    door = Door(running, *(f"--fuse.secrets.{name}={','.join(paths)}" for name, paths in files.items()),
                f"--fuse.listeners.sites=https://127.0.0.1:{sites}?secret=new,old,good",
                f"--fuse.listeners.clients=https://127.0.0.1:{clients}?secret=good,verifying")
    door.add({"name": "pages"})
    context = ssl.create_default_context(cafile=authority.ca)

    def serves(port, name):
        try:
            with context.wrap_socket(socket.create_connection(("127.0.0.1", port), 30),
                                     server_hostname=name) as wire:
                wire.sendall(b"GET / HTTP/1.0\r\n\r\n")
                return b" 200 " in wire.recv(100)
        except OSError:
            return False

    def readyz():
        status, _, body = http(door.fuse.url("/readyz"))
        return body.decode() if status == 200 else ""
    check(serves(sites, "good.test") and not serves(sites, "new.test"), "the good site is served")
    check(not serves(clients, "good.test"), "a listener without its authority serves nobody")
    wait_for("the check", lambda: all(text in readyz() for text in (
        "fuse.secrets.old: ", "fuse.secrets.new: ", "listener 'clients' is closed")))
    for source, target in zip(authority.issue("new.test"), files["new"]):
        place(source, target)
    authority.issue("old.test")
    place(authority.ca, files["verifying"][2])
    wait_for("the repaired sites", lambda: serves(sites, "new.test") and serves(sites, "old.test"), 60)
    wait_for("the end of the check", lambda: door.fuse.metric('chassis_check_state{check="secrets"}') == 0)
    door.add()
    check(not serves(clients, "good.test"), "the listener that has opened verifies its clients")
    context.load_cert_chain(*authority.issue("client"))
    check(serves(clients, "good.test"), "and serves those that have a certificate")


@both_proxies
def targets_with_tls_wait_for_the_upstream_secret(running):
    folder = running.directory("tls")
    authority, paths = Authority(folder), (f"{folder}/proxy.pem", f"{folder}/proxy.key")
    inner = running.add(Application(certificate=authority.issue("inner.test")))
    door = Door(running, f"--fuse.secrets.proxy={','.join(paths)},{authority.ca}",
                "--fuse.upstream.secret=proxy")
    door.add({"name": "pages"}, {"name": "inner", "match": {"path": "/inner"},
                                 "targets": [{**inner.targets[0], "tls_name": "inner.test"}]})
    check((door.ask("/").status, door.ask("/inner").status) == (200, 503), "the other targets are served")
    wait_for("the check", lambda: b"targets with TLS get no requests" in http(door.fuse.url("/readyz"))[2])
    for source, target in zip(authority.issue("proxy"), paths):
        place(source, target)
    wait_for("the target", lambda: door.ask("/inner").status == 200, 60)


def a_change_of_routes_refuses_no_request_of_http2(running):
    """The old worker's GOAWAY names no last stream, so it also answers the requests that cross it."""
    door = Door(running)
    door.add({"name": "pages"})
    used, unused = running.add(Http2(door.port)), running.add(Http2(door.port))
    check(used.ask() and unused.receive(), "both connections are open")
    door.add({"name": "other", "match": {"path": "/other"}})
    for connection in (used, unused):
        frames = []
        for _ in range(3):
            for stream in [connection.begin() for _ in range(4)]:
                frames += connection.until_the_end_of(stream)
        check([struct.unpack("!II", data[:8]) for _, kind, data in frames if kind == GOAWAY] ==
              [(2**31 - 1, 0)], "the client is asked to move, without an error")
        check(not [frame for frame in frames if frame[1] == RESET], "no stream is reset")
    check(len(door.web.paths) == 25, "all requests have reached the target")


@both_proxies
def large_cookies_and_ranges(running):
    door = Door(running, "--fuse.listener.max_header_size=32KiB")
    door.add({"name": "pages", "compress": True},
             {"name": "set", "match": {"path": "/set"},
              "targets": running.add(Application(answer_as_asked)).targets})
    for version in ("--http1.1", "--http2-prior-knowledge"):
        got = [run(["curl", "-s", "-o/dev/null", "-w%{http_code}", version,
                    "-H", "authorization: 200 1 17000", "-H", f"cookie: a={'x' * size}",
                    f"http://127.0.0.1:{door.port}/set"]).out
               for size in (17000, 34000)]
        check(got == ["200", "000" if ENVOY and "http2" in version else "431"],
              f"{version}: max_header_size makes room in both directions: {got}")
    for query, coding in (("", "gzip"), ("", "identity"), ("status=206", "gzip"), ("type=image/png", "gzip")):
        vary = door.ask(f"/?size=2000&{query}", headers={"accept-encoding": coding}).headers.get_all("vary")
        fixed = "png" in query or ENVOY and "206" in query
        check(vary == (None if fixed else ["Accept-Encoding"]), f"'{query}', {coding}: {vary}")


if __name__ == "__main__":
    main(the_client_is_the_last_entry_of_one_line,
         a_route_may_pass_any_2xx_with_its_cookies,
         only_a_path_that_could_reach_a_guard_is_refused,
         the_other_sites_are_served_beside_a_broken_certificate,
         targets_with_tls_wait_for_the_upstream_secret,
         a_change_of_routes_refuses_no_request_of_http2,
         large_cookies_and_ranges)
