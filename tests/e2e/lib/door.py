"""An entry port with a web server behind it."""
import json
import os
import threading
from http.client import HTTPConnection, HTTPSConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, urlsplit

from e2e import Failed, dctl, wait_for
from processes import free_port, http
from proxy import FUSE_FLAGS, Proxy, listens_alone


def use_one_processor():
    """HAProxy then has one thread. With several, it may drop a report on a busy machine."""
    os.sched_setaffinity(0, [max(os.sched_getaffinity(0))])


class Web:
    """Answers with the request as JSON. The query may ask for a `status`, `type` or `size`, or to `hang`."""

    def __init__(self):
        self.paths, self.over = [], threading.Event()
        web = self

        class Handler(BaseHTTPRequestHandler):
            protocol_version, wbufsize = "HTTP/1.1", -1

            def do_GET(self):
                web.paths.append(self.path)
                self.rfile.read(int(self.headers.get("content-length", 0)))
                while self.headers["transfer-encoding"] and len(
                        self.rfile.read(int(self.rfile.readline(), 16) + 2)) > 2:
                    pass
                query = parse_qs(urlsplit(self.path).query, True)
                if "hang" in query:
                    web.over.wait()
                    return
                body = json.dumps({"path": self.requestline.split()[1], "headers": {
                    name.lower(): self.headers.get_all(name) for name in self.headers}}).encode()
                body = body.ljust(int(query.get("size", [0])[0]))
                self.send_response(int(query.get("status", [200])[0]))
                self.send_header("content-type", query.get("type", ["application/json"])[0])
                self.send_header("content-length", len(body))
                self.send_header("access-control-allow-origin", "*")
                self.send_header("x-web", web.address)
                self.end_headers()
                self.wfile.write(body)

            do_POST = do_PUT = do_OPTIONS = do_GET

            def log_message(self, *_):
                pass

        self.server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.handle_error = lambda *_: None  # HAProxy resets idle connections
        self.target = {"host": "127.0.0.1", "port": self.server.server_address[1]}
        self.address = f"127.0.0.1:{self.target['port']}"
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def remove(self):
        self.over.set()
        self.server.shutdown()
        self.server.server_close()


class Answer:
    def __init__(self, response):
        self.status, self.headers, self.body = response.status, response.headers, response.read()

    @property
    def json(self):
        return json.loads(self.body)


class Door:
    def __init__(self, running, *flags, **of_proxy):
        self.web, self.port, self.changes = running.add(Web()), free_port(), 0
        self.registry = running.service("blueprint").address
        self.fuse = running.service("fuse", [
            f"--service.entrypoint={self.registry}", *FUSE_FLAGS,
            f"--fuse.listener.port={self.port}", *flags])
        self.proxy = Proxy(running, self.fuse, **of_proxy)

    def add(self, *routes, each=lambda route: {}):
        """Routes without another destination go to the web server. Returns when the proxy has them."""
        self.changes += 1
        ready = {"name": "ready", "match": {"host": "ready", "path": f"/ready{self.changes}"},
                 "listeners": ["default"], "respond": {"status": 200}}
        text = json.dumps([{**({} if {"redirect",
                                      "respond"} & set(route) else {"targets": [self.web.target]}),
                            **route, **each(route)} for route in routes] + [ready])
        self.write(text)
        wait_for("the routes in the proxy", self.has_all, 90)

    def write(self, text):
        done = dctl(self.fuse.address, "routes", "add", "--timeout", "300s", "-f", "-", stdin=text,
                    seconds=310)
        if done.code != 0:
            raise Failed(done.err)

    def has_all(self):
        try:
            return (self.ask(f"/ready{self.changes}", headers={"host": "ready"}).status == 200
                    and not self.old_worker_accepts())
        except OSError:
            return False

    def old_worker_accepts(self):
        proxies = http(self.fuse.url("/draft.routing.v1.RoutingService/ListProxies"), b"{}",
                       {"content-type": "application/json"})
        return (proxies[0] != 200 or not json.loads(proxies[2])["proxies"][0].get("inSync")
                or not listens_alone(self.port))

    def ask(self, path, method="GET", headers=None, source=None, tls=None, body=None):
        options = {"timeout": 60, "source_address": source and (source, 0)}
        connection = (HTTPSConnection("127.0.0.1", tls[0], context=tls[1], **options) if tls
                      else HTTPConnection("127.0.0.1", self.port, **options))
        try:
            connection.request(method, path, body, headers={"host": "a.test", **(headers or {})})
            return Answer(connection.getresponse())
        finally:
            connection.close()

    def explain(self, path, method="GET", headers=None, *more, host="a.test"):
        options = [word for name, value in (headers or {}).items() for word in ("-H", f"{name}: {value}")]
        return dctl(self.fuse.address, "routes", "explain", "-o", "json", "--timeout", "60s", *options,
                    *more, method, f"http://{host}{path}").json()
