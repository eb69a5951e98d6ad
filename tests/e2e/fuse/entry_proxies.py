#!/usr/bin/python3
"""What both proxies must do although their defaults differ."""
import json
import resource
import socket
from contextlib import ExitStack
from http.client import HTTPResponse

import lib  # noqa: F401
from application import Application
from certificates import Authority
from door import Door
from e2e import check, dctl, main, processes, run, wait_for
from probed import register
from proxy import both_proxies, differs
from raw_websocket import TEXT, Socket


def exchange(port, head, body=b""):
    """(status, body) of a request that is sent as it is."""
    with socket.create_connection(("127.0.0.1", port), 60) as wire:
        wire.sendall("\r\n".join([*head, "", ""]).encode() + body)
        answer = HTTPResponse(wire)
        answer.begin()
        return answer.status, answer.read()


@both_proxies
def usual_clients_are_served(running):
    door = Door(running)
    door.add({"name": "pages"}, {"name": "packed", "match": {"path": "/packed"}, "compress": True},
             {"name": "tagged", "respond": {"status": 202}, "match": {"path": "/tagged", "header_matches": [
                 {"name": "x-tag", "value": {"exact": "a"}}]}})
    get = ["GET / HTTP/1.1", "host: a.test"]
    for head in (["GET / HTTP/1.0", "host: a.test"], ["GET / HTTP/1.0"],
                 [*get, "connection: upgrade", "upgrade: TLS/1.2"],
                 [*get, "connection: upgrade, http2-settings", "upgrade: h2c", "http2-settings: AAMAAABk"]):
        check(exchange(door.port, head)[0] == 200, " | ".join(head))
    check(door.ask("/", "BREW").status == differs(haproxy=501, envoy=400), "an unknown method")
    check(door.ask("/", headers={"x-request-id": "7"}).json["headers"]["x-request-id"] == ["7"],
          "the client's request id stays")
    check(exchange(door.port, ["GET /tagged HTTP/1.1", "host: a.test", "x-tag: a", "x-tag: b"])[0]
          == differs(haproxy=200, envoy=202), "a header with two lines")
    for path, coding in (("/packed?type=text/html%3B+charset=utf-8", "gzip"), ("/packed?status=206", None),
                         ("/?", None)):
        got = door.ask(f"{path}&size=2000", headers={"accept-encoding": "gzip"}).headers
        check(got["content-encoding"] == coding, f"{path} comes as {coding}")
    check(got["vary"] is None, "without `compress` an answer does not vary")


@both_proxies
def a_dead_instance_fails_no_request(running):
    door, guard = Door(running), running.add(Application())
    for name, port in (("web", door.web.target["port"]), ("guard", guard.port)):
        for address in (f"127.0.0.1:{port}", processes.held_address()):
            register(door.registry, name, "--http", address)
    routes = {"plain": {}, "hashed": {"hash_key": {"header": "x-key"}},
              "retried": {"retry": {"codes": [500], "retries": 3}},
              "guarded": {"external_auth": {"service": "guard", "timeout": "60s"}}}
    door.add(*({"name": name, "match": {"path": f"/{name}"}, "targets": [{"service": "web"}], **fields}
               for name, fields in routes.items()))
    for name in routes:
        got = [door.ask(f"/{name}", "POST", {"x-key": str(i)}, body=b"x").status for i in range(8)]
        check(got == [200] * 8, f"{name}: {got}")


@both_proxies
def quiet_requests_are_probed_and_hold_up_no_other(running):
    """There are more of them than Envoy allows by default."""
    resource.setrlimit(resource.RLIMIT_NOFILE, [resource.getrlimit(resource.RLIMIT_NOFILE)[1]] * 2)
    door = Door(running)
    with ExitStack() as stack:
        target = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        target.settimeout(60)
        port = target.getsockname()[1]
        door.add({"name": "quiet", "targets": [{"host": "127.0.0.1", "port": port}]})
        for _ in range(1100):
            client = stack.enter_context(socket.create_connection(("127.0.0.1", door.port), 60))
            client.sendall(b"GET / HTTP/1.1\r\nhost: a.test\r\n\r\n")
            stack.enter_context(target.accept()[0])
        check(True, "1,100 requests are open at the target")
        for side, end in (("dport", port), ("sport", door.port)):
            wait_for(f"probes within 30 s at {side} {end}", lambda s=side, e=end: sum(
                "timer:(keepalive," in line and "min," not in line for line in
                run(["ss", "-Htno", "state", "established", s, f":{e}"]).out.splitlines()) >= 1100, 60, 0.5)


@both_proxies
def a_websocket_passes_the_guards_of_its_route(running):
    door = Door(running)
    guard = running.add(Application(lambda r: 200 if r.headers["authorization"] else 401))
    service = running.add(processes.service("sockets_service", ["--service.network.one_port=true"]))
    target = {"host": "127.0.0.1", "port": service.spawn().listening().ports["rpc"]}
    guards = {"max_body_bytes": 10, "allow_addresses": ["127.0.0.1"], "compress": True,
              "external_auth": {**guard.targets[0], "timeout": "60s"}}
    routes = {"first": {**guards, "targets": [target]},
              "second": {**guards, "enable_http2": True,
                         "targets": [{**target, "weight": 1, "request_headers": {"set": {"x-a": "b"}}}]},
              "closed": {**guards, "targets": [target], "allow_addresses": ["127.0.0.2"]}}
    door.add(*({"name": name, "match": {"prefix": f"/{name}/"}, "prefix_rewrite": "/", **fields}
               for name, fields in routes.items()))
    for name, login, status in (("first", None, 401), ("second", None, 401), ("closed", "ann", 403),
                                ("first", "ann", 101), ("second", "ann", 101)):
        s = Socket(door.port, f"/{name}/worker", {"Authorization": login})
        check(s.status == status and (status != 101 or s.say("x" * 50).receive() == (TEXT, b"x" * 50)),
              f"{name} as {login}: {s.status}")
        s.close()


@both_proxies
def an_authorization_server_knows_that_a_proxy_asks(running):
    """Otherwise the client's request would have the rights of the proxy's certificate."""
    authority, marks = Authority(running.directory("tls")), []
    guard = running.add(Application(lambda request: marks.append(request.headers.get_all("x-draft-proxy"))))
    door = Door(running, f"--fuse.secrets.own={','.join(authority.issue('proxy'))},{authority.ca}",
                "--fuse.upstream.secret=own")
    door.add({"name": "app", "external_auth": {**guard.targets[0], "timeout": "60s"}})
    seen = json.loads(door.ask("/").body)["headers"]
    check(marks == [["1"]] and seen["x-draft-proxy"] == ["1"], f"it gets the mark, like the target: {marks}")
    for name in ("x_draft_proxy", "x-draft_proxy", "x_forwarded_for", "x_forwarded_proto", "content_length",
                 "transfer_encoding", "x.draft.proxy", "x_user"):
        done = dctl(door.fuse.address, "routes", "add", "other", "--host=other.test", "--service=other",
                    "--auth=login", f"--auth-copy={name}")
        check(("proxy's own header" in done.err) == (name != "x_user") == (done.code != 0),
              f"a login cannot remove the mark and its like by another spelling: {name} {done.err}")


main(usual_clients_are_served, a_dead_instance_fails_no_request,
     quiet_requests_are_probed_and_hold_up_no_other, a_websocket_passes_the_guards_of_its_route,
     an_authorization_server_knows_that_a_proxy_asks)
