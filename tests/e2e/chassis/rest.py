#!/usr/bin/python3
"""REST paths of a contract (library/library/v1/library.proto), directly and through the entry port."""
import http.client
import json
import ssl
import subprocess
from pathlib import Path

import lib  # noqa: F401
import processes
from certificates import Authority, Files
from proxy import listens_alone
from e2e import check, client, dctl_ok, main, wait_for
from google.protobuf.empty_pb2 import Empty
from routing import list_proxies

JSON = {"content-type": "application/json"}


class Caller:
    """All requests share a connection, as long as the server keeps it."""

    def __init__(self, port, tls=None):
        self.connection = (http.client.HTTPSConnection("127.0.0.1", port, timeout=30, context=tls) if tls
                           else http.client.HTTPConnection("127.0.0.1", port, timeout=30))
        self.headers = {}

    def __call__(self, line, body=None, headers=None):
        """(status, body); JSON is parsed."""
        text = body if body is None or isinstance(body, bytes) else json.dumps(body)
        self.connection.request(*line.split(" "), text, {**(JSON if text else {}), **(headers or {})})
        answer = self.connection.getresponse()
        self.headers, text = answer.headers, answer.read().decode(errors="replace")
        is_json = text and answer.headers["content-type"] == "application/json"
        return answer.status, json.loads(text) if is_json else text

    def gives(self, line, wanted, body=None, **more):
        got = self(line, body, **more)
        check(got == (200, wanted), f"{line}: {got}")

    def refuses(self, line, status, words, body=None, **more):
        got = self(line, body, **more)
        check(got[0] == status and words in got[1]["message"], f"{line}: {got}")


def caller(running, *flags, **options):
    return Caller(running.service("library", flags, **options).ports["http"])


def paths_queries_and_bodies_fill_the_request(running):
    ask = caller(running)
    for path, name in (("books/a", "a"), ("books/O'Neil%20%22x%22%5C+%C3%A9", "O'Neil \"x\"\\+é"),
                       ("books/a%2Fb%3F%25", "a/b?%"), ("books/urn:x", "urn:x"), ("b%6Foks/a", "a"),
                       ("books/a%3Alend", "a:lend"), ("shelves/1/books/a%2fb%20", "shelves/1/books/a%2fb "),
                       ("files/a/b.c/", "a/b.c/")):
        ask.gives(f"GET /v1/{path}", {"name": name})
    ask.gives("GET http://localhost/v1/books/a?lent=true", {"name": "a", "lent": True})
    ask.gives("DELETE /v1/books/a", {"name": "a"})
    ask.gives("POST /v1/books/a:b:lend?page_size=2", {"name": "a:b", "pageSize": 2})
    ask.gives("POST /v1/books/a:lend", {"name": "a"}, {})
    ask.gives("HEAD /v1/books/a", "")
    ask.gives("GET /v1/books/newest", {"title": "Newest"})
    ask.gives("GET /v1/files/own/x", "own")
    ask.gives("GET /v1/books/a?tags=x+y&pageSize=7&tags=%26%3D&tags=&genres=PROSE&genres=1&like.id=-5"
              "&like.sequel.title=%22&cursor=_-8&since=2020-01-01T01:00:00%2B01:00&within=1.5s"
              "&signedCopy=false&stars=4.5&&",
              {"name": "a", "tags": ["x y", "&=", ""], "pageSize": 7, "genres": ["PROSE", "POETRY"],
               "like": {"id": "-5", "sequel": {"title": '"'}}, "cursor": "/+8=", "within": "1.500s",
               "since": "2020-01-01T00:00:00Z", "signedCopy": False, "stars": 4.5})
    ask.gives("POST /v1/books", {"id": "9007199254740993"}, {"id": "9007199254740993"})
    ask.gives("POST /v1/books", {"id": "1"}, b'\xef\xbb\xbf{"id": 1}\r\n')
    ask.gives("PATCH /v1/books/7?update_mask=title,page_size&note=n",
              {"book": {"id": "7", "title": "t"}, "updateMask": "title,pageSize", "note": "n"},
              {"id": 8, "title": "t"})
    ask.gives("PUT /v1/books/0", {"title": "t"}, {"book": {"id": 8, "title": "t"}, "note": "n"})
    ask.gives("PUT /v1/books/7/tags", ["a", "b"], ["a", "b"])
    ask.gives("PUT /v1/books/7/tags", [], [])


def a_wrong_request_is_told_why(running):
    ask = caller(running)
    for query, words in (("size=1", "'size': the request has no such field"), ("name=b", "is in the path"),
                         ("pageSize=x", "'pageSize': an unsigned 32-bit integer is expected"),
                         ("lent=1", "true or false"), ("lent=true&lent=true", "twice"),
                         ("genres=EPIC", "no value 'EPIC'"), ("like=1", "is a message"),
                         ("labels.a=b", "a map"), ("lent.x=1", "no such field"), ("since=now", "such as"),
                         ("tags=%00", "without NUL"), ("tags=%ff", "UTF-8"), ("tags=%2", "percent-encoded"),
                         ("like" + ".sequel" * 20 + ".id=1", "deeper"),
                         ("pageSize=101", "page_size: is 101, at most 100 is allowed")):
        ask.refuses(f"GET /v1/books/a?{query}", 400, words)
    ask.refuses("GET /v1/books/x/reviews", 400, "path parameter 'id'")
    ask.refuses("POST /v1/books?id=1", 400, "the body", {})
    ask.refuses("PATCH /v1/books/1?book.title=t", 400, "the body", {})
    ask.refuses("PATCH /v1/books/1?note=a&ticket=1", 400, "oneof", {})
    ask.refuses("POST /v1/books", 400, "no field 'titel'", {"titel": ""})
    ask.refuses("POST /v1/books", 400, "text after", b"{}{}")
    ask.refuses("POST /v1/books/a:lend", 400, "takes no body", {"lent": True})
    ask.refuses("POST /v1/books", 415, "application/json", b"{}", headers={"content-type": "text/plain"})
    ask.refuses("POST /v1/books", 413, "the limit", {"title": "x" * 5_000_000})
    for path in ("/v1/books/", "/v1/books/a/b", "/v1//a", "/v2"):
        ask.refuses(f"GET {path}", 404, "no such path")
    for line, allowed in (("POST /v1/books/1", {"GET", "HEAD", "DELETE", "PUT", "PATCH"}),
                          ("GET /v1/books/1:lend", {"POST"})):
        ask.refuses(line, 405, "is not for")
        check(set(ask.headers["allow"].split(", ")) == allowed, f"Allow: {ask.headers['allow']}")


def a_stream_comes_as_lines_or_events(running):
    ask, events = caller(running), {"accept": "text/event-stream"}
    ask.gives("GET /v1/books:watch?count=2", '{"result":{"count":2}}\n' * 2)
    check(ask.headers["content-type"] == "application/x-ndjson", "as NDJSON")
    ask.gives("GET /v1/books:watch", "")
    ask.gives("GET /v1/books:watch?count=1", 'data: {"count":1}\n\nevent: end\ndata: {}\n\n', headers=events)
    check(ask.headers["content-type"] == "text/event-stream", "as events")
    one, error = '{"count":1,"fail":true}', '{"code":"not_found","message":"gone\\u000afor good"}'
    ask.gives("GET /v1/books:watch?count=1&fail=true", f'{{"result":{one}}}\n{{"error":{error}}}\n')
    ask.gives("GET /v1/books:watch?count=1&fail=true", f"data: {one}\n\nevent: error\ndata: {error}\n\n",
              headers=events)
    ask.refuses("GET /v1/books:watch?fail=true", 404, "gone")
    ask.refuses("GET /v1/books:watch?count=-1", 400, "count: is -1", headers=events)
    ask.refuses("GET /v1/books:watch?wait=true", 504, "deadline", headers={"connect-timeout-ms": "100"})
    check(ask("GET /v1/books:watch?count=20000")[1].count("\n") == 20000, "a long stream is whole")
    ask.connection.request("GET", "/v1/books:watch?count=1&wait=true", None, {"connect-timeout-ms": "4000"})
    answer = ask.connection.getresponse()
    check(b"result" in answer.readline() and b"deadline_exceeded" in answer.read(), "a deadline ends it")


def headers_and_trailers_arrive_by_every_protocol(running):
    service, create = running.service("library"), "/library.v1.Books/Create"

    def curl(path, *options):
        return subprocess.run(["curl", "-sm60", "--noproxy", "*", "-D-", "-Hx-marked: 1", *options,
                               service.url(path)], capture_output=True).stdout.decode(errors="replace")

    def post(path, kind, body, version):
        file = Path(service.directory, "body")
        file.write_bytes(body)
        return curl(path, version, f"-Hcontent-type: application/{kind}", "--data-binary", f"@{file}")
    accent, broken = ('{"title":"%s"}' % title for title in ("é", "a\\n"))
    for version in "--http1.1", "--http2-prior-knowledge":
        for path, kind, value, failure in (("/v1/books", "json", "é", " 500"),
                                           (create, "json", "%C3%A9", " 500"),
                                           (create, "grpc-web+json", "%C3%A9", "grpc-status: 13")):
            good, bad = (post(path, kind, len(body).to_bytes(5, "big") * ("web" in kind) + body, version)
                         for body in (accent.encode(), broken.encode()))
            check(f"x-title: {value}\r" in good and f"x-last: {value}\r" in good, f"{version} {path} {kind}")
            check(failure in bad, "a line break fails the call")
        for count in 0, 1:
            check("trailer-x-last: end\r" in curl(f"/v1/books:watch?count={count}", version), "a stream's")
    with client(service.address) as grpc:
        call = grpc.channel.unary_unary(create).with_call(b"\x12\x02\xc3\xa9", 30, [("x-marked", "1")])[1]
        check(("x-title", "%C3%A9") in call.initial_metadata()
              and ("x-last", "%C3%A9") in call.trailing_metadata(), "gRPC")


def access_scopes_origins_and_tls_hold_as_for_json_calls(running):
    directory = running.directory("tls")
    authority, shop = Authority(directory), "https://shop.test"
    node = running.add(processes.service("library", [
        *Files(directory, "library", authority, "library").flags(), f"--service.network.origins={shop}",
        "--service.network.operator_loopback=never", "--service.identity.audience=library",
        f"--service.identity.issuer=http://{processes.held_address()}"], env={"LIBRARY_SCOPE": "borrow"}))
    node.spawn().listening()
    ask = Caller(node.ports["http"], ssl.create_default_context(cafile=authority.ca))
    wait_for("an answer", lambda: ask("GET /v1/books/a")[0] == 200)
    for line, method in (("POST /v1/books/1:burn", "Burn"), ("GET /v1/books/1:borrow", "Borrow")):
        got = ask(line)
        check(got[0] in (401, 403) and got == ask(f"POST /library.v1.Books/{method}", {"id": 1}), f"{got}")
    ask("OPTIONS /v1/books/1", None, {"origin": shop, "access-control-request-method": "PATCH"})
    check("PATCH" in ask.headers["access-control-allow-methods"], "a preflight names the path's methods")
    for origin in (shop, f"https://127.0.0.1:{node.ports['http']}"):
        ask.gives("POST /v1/books/a:lend", {"name": "a"}, headers={"origin": origin})
        check(ask.headers["access-control-allow-origin"] == (shop if origin == shop else None), origin)
    ask.refuses("POST /v1/books/a:lend", 403, "origin", headers={"origin": "https://other.test"})
    for line, kind in (("PUT /v1/books/1", "json"), ("POST /library.v1.Books/Borrow", "json"),
                       ("POST /library.v1.Books/Borrow", "proto"),
                       ("POST /library.v1.Books/Borrow", "grpc-web")):
        headers = {"content-type": f"application/{kind}", "cookie": "a=1"}
        ask.refuses(line, 403, "origins", {}, headers={**headers, "origin": "https://other.test"})
        check("origins" not in str(ask(line, {}, {**headers, "origin": shop})), "a listed page gets further")
    paths = Caller(node.ports["admin"])("GET /openapi.json")[1]["paths"]
    check("/v1/books/{id}:burn" not in paths, "/openapi.json leaves out what is not public")
    check(paths["/v1/books/{id}:borrow"]["get"]["security"] == [{"token": ["borrow"]}], "and names scopes")


def two_equal_patterns_refuse_the_start(running):
    node = running.add(processes.service("library", env={"LIBRARY_SERVES": "books rival"})).spawn()
    check(node.server.process.wait(30) != 0, "the service ends")
    check(all(words in node.output() for words in ("'GET /v1/books/{title}' of library.v1.Rival/Get",
                                                   "'GET /v1/books/{name}' of library.v1.Books/Get")),
          "and names both")


def two_services_share_a_prefix_at_the_entry_port(running):
    cluster, port = running.cluster(1), processes.free_port()
    fuse = running.member("fuse", cluster, ["--fuse.haproxy.enabled=true", "--fuse.haproxy.stop=true",
                                            f"--fuse.listener.port={port}"])
    for name in ("books", "reviews"):
        node = running.member("library", cluster, [f"--service.name={name}"], name=name,
                              env={"LIBRARY_SERVES": name})
        wait_for("its routes", lambda: node.metric("chassis_routing_told") == (15 if name == "books" else 4))
    dctl_ok(fuse.address, "routes", "add", "pages", "--prefix", "/", "--service", "nobody")
    dctl_ok(fuse.address, "routes", "add", "mark", "--path", "/version", "--service", "books")
    wait_for("HAProxy's routes", lambda: processes.http(f"http://127.0.0.1:{port}/version")[0] == 200, 60)
    wait_for("the new worker to listen alone",
             lambda: list_proxies(fuse).proxies[0].in_sync and listens_alone(port), 60)
    ask = Caller(port)
    wait_for("both services", lambda: ask("GET /v1/books/1/reviews")[0] == 200)
    ask.gives("GET /v1/books/O'Neil%20%22x%22%2F", {"name": "O'Neil \"x\"/"})
    ask.gives("GET /v1/books/reviewed", {"title": "List"})
    ask.gives("GET /v1/books/newest", {"title": "Newest"})
    ask.gives("GET /v1/files/a/b", {"name": "a/b"})
    ask.gives("PATCH /v1/books/1", {"book": {"id": "1"}}, {})
    ask.gives("GET /v1/books:watch?count=1", '{"result":{"count":1}}\n')
    ask.gives("POST /library.v1.Reviews/List", {"title": "List"}, {})
    check(ask("OPTIONS /v1/books/1/tags")[0] == 204, "a preflight reaches the service")
    with client(f"127.0.0.1:{port}") as c:
        for method in ("Books/Newest", "Reviews/List"):
            answer = c.unary(f"library.v1.{method}", b"", Empty).SerializeToString()
            check(method.split("/")[1].encode() in answer, f"gRPC reaches {method}")


def a_query_with_very_many_parameters_is_answered(running):
    port = running.service("library").ports["http"]
    for n, wanted in ((300, 200), (440, 200), (1000, 200), (1001, 414), (3000, 414)):
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=20)
        connection.request("GET", "/v1/books/dune?" + "&".join(["tags=a"] * n), headers={"x-a": "a" * 3000})
        got = connection.getresponse().status
        connection.close()
        check(got == wanted, f"{n} parameters: {got}")


if __name__ == "__main__":
    main(headers_and_trailers_arrive_by_every_protocol, a_query_with_very_many_parameters_is_answered,
         paths_queries_and_bodies_fill_the_request, a_wrong_request_is_told_why,
         a_stream_comes_as_lines_or_events,
         access_scopes_origins_and_tls_hold_as_for_json_calls, two_equal_patterns_refuse_the_start,
         two_services_share_a_prefix_at_the_entry_port)
