"""An authority of ACME on loopback: Pebble, which validates challenges, with a name server of its own."""
import json
import os
import socket
import ssl
import threading
import time
from http.client import HTTPSConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from certificates import Authority
from e2e import wait_for
from processes import Server, free_port, http


def listens(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class Pebble:
    """Every name has the address 127.0.0.1 until `point` says otherwise. Challenges go to `http_port`."""

    def __init__(self, running, life_s=90 * 86400):
        folder = running.directory("pebble")
        self.port, self.http_port, self.manager, self.names, dns = (free_port() for _ in range(5))
        authority = Authority(folder)
        self.ca, self.files = authority.ca, authority.issue("pebble", "IP:127.0.0.1")
        self.context = ssl.create_default_context(cafile=self.ca)
        self.directory, self.log = f"https://127.0.0.1:{self.port}/dir", f"{folder}/pebble.log"
        with open(f"{folder}/pebble.json", "w", encoding="ascii") as f:
            json.dump({"pebble": {
                "listenAddress": f"127.0.0.1:{self.port}", "httpPort": self.http_port, "tlsPort": free_port(),
                "managementListenAddress": f"127.0.0.1:{self.manager}", "certificate": self.files[0],
                "privateKey": self.files[1], "certificateValidityPeriod": life_s}}, f)
        self.servers = [
            Server(["pebble-challtestsrv", "-defaultIPv6=", "-http01=", "-https01=", "-tlsalpn01=",
                    f"-dns01=127.0.0.1:{dns}", f"-management=127.0.0.1:{self.names}"],
                   cwd=folder, log=f"{folder}/names.log"),
            Server(["pebble", "-strict", "-config=pebble.json", f"-dnsserver=127.0.0.1:{dns}"], cwd=folder,
                   log=self.log, env={"PATH": os.environ["PATH"], "PEBBLE_VA_NOSLEEP": "1",
                                      "PEBBLE_WFE_NONCEREJECT": "10", "PEBBLE_AUTHZREUSE": "0"})]
        running.add(self)
        wait_for("Pebble", lambda: all(map(listens, (self.port, self.manager, self.names, dns))), 60)
        self.trust = ssl.create_default_context(cadata=self.ask(self.manager, "GET", "/roots/0")[2].decode())
        self.trust.verify_flags &= ~ssl.VERIFY_X509_STRICT

    def remove(self):
        for server in self.servers:
            server.process.kill()
            server.process.wait()

    def ask(self, port, method, path, body=None, headers=()):
        connection = HTTPSConnection("127.0.0.1", port, context=self.context, timeout=60)
        try:
            connection.request(method, path, body, dict(headers))
            answer = connection.getresponse()
            return answer.status, dict(answer.headers), answer.read()
        finally:
            connection.close()

    def point(self, host, address):
        http(f"http://127.0.0.1:{self.names}/clear-a", json.dumps({"host": host}).encode())
        http(f"http://127.0.0.1:{self.names}/add-a",
             json.dumps({"host": host, "addresses": [address]}).encode())

    def issued(self):
        with open(self.log, encoding="utf-8") as f:
            return f.read().count("Issued certificate serial")


class Front:
    """Stands before Pebble and adds what that lacks: limits, and windows for renewals (RFC 9773)."""

    def __init__(self, pebble):
        self.orders = []  # (time, body)
        self.limits = []  # Retry-After of the next refusals
        self.early = False  # all certificates are to be renewed at once
        self.keeps_pending = False  # a failed challenge and its authorization, as step-ca does
        front = self

        class Handler(BaseHTTPRequestHandler):
            protocol_version, wbufsize = "HTTP/1.1", -1

            def serve(self):
                body = self.rfile.read(int(self.headers.get("content-length", 0)))
                order = time.time(), body
                status, headers, body = front.answer(self.path) or pebble.ask(
                    pebble.port, self.command, self.path, body or None, self.headers)
                if self.path == "/order-plz" and b"badNonce" not in body:  # which Pebble says at random
                    front.orders.append(order)
                if self.path == "/dir":
                    body = json.dumps({**json.loads(body), "renewalInfo": f"{front.url}/window"}).encode()
                if front.keeps_pending:
                    body = body.replace(b'"invalid"', b'"pending"')
                self.send_response_only(status)
                headers.pop("Transfer-Encoding", None)
                for line in {**headers, "Content-Length": len(body)}.items():
                    self.send_header(*line)
                self.end_headers()
                self.wfile.write(body)
            do_GET = do_HEAD = do_POST = serve

        self.server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.handle_error = lambda *_: None
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(*pebble.files)
        self.server.socket = context.wrap_socket(self.server.socket, server_side=True)
        self.url = f"https://127.0.0.1:{self.server.server_port}"
        self.directory = f"{self.url}/dir"
        threading.Thread(target=self.server.serve_forever, args=(0.05,), daemon=True).start()

    def answer(self, path):
        if path.startswith("/window/"):
            year = 2001 if self.early else 2999
            return 200, {}, json.dumps({"suggestedWindow": {
                "start": f"{year}-01-01T00:00:00Z", "end": f"{year}-01-02T00:00:00Z"}}).encode()
        if path == "/order-plz" and self.limits:
            return 429, {"Retry-After": self.limits.pop(0)}, json.dumps({
                "type": "urn:ietf:params:acme:error:rateLimited", "detail": "too many\x1b[0m"}).encode()
        return None

    def remove(self):
        self.server.shutdown()
        self.server.server_close()
