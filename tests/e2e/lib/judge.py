"""A target that judges the entry port, and clients that send a request exactly as it is written."""
import base64
import hashlib
import re
import socket
import ssl
import threading
from contextlib import suppress
from dataclasses import dataclass
from http.client import HTTPException, HTTPResponse
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import unquote, urlsplit

import h2.config
import h2.connection
import h2.events
import h2.exceptions

BROKEN = (ConnectionError, HTTPException, ssl.SSLError, h2.exceptions.ProtocolError)


@dataclass
class Visit:
    path: str  # as the handlers get it
    headers: dict  # names have "-" for each sign; the values of a name are joined


def make_accept(key):
    digest = hashlib.sha1(f"{key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11".encode()).digest()
    return base64.b64encode(digest).decode()


class Judge:
    """Reads a request as loosely as any common server does, and records what its handlers would get.
    It accepts every upgrade and CONNECT. Where HTTP may follow those, it goes on to read requests."""

    def __init__(self):
        self.visits = visits = []

        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_GET(self):
                headers = {}
                for name, value in self.headers.items():
                    name = re.sub(r"[^a-z0-9]", "-", name.lower())
                    headers[name] = f"{headers[name]},{value}" if name in headers else value
                self.rfile.read(int(headers.get("content-length", 0)))
                upgrade = headers.get("upgrade")
                for name in headers.get("connection", "").lower().split(","):  # as a further proxy must
                    headers.pop(name.strip(), None)
                target = re.sub(r"^https?://[^/]*", "", self.requestline.split()[1]).partition("?")[0]
                path = re.sub(r"/+", "/", re.sub(r";[^/]*", "", unquote(target)).replace("\\", "/"))
                visits.append(Visit(path.removeprefix(headers.get("script-name", "")).lower(), headers))
                self.send_response(101 if upgrade else 200)
                self.send_header(*(("upgrade", upgrade) if upgrade else ("content-length", "0")))
                if upgrade:
                    self.send_header("connection", "upgrade")
                    self.send_header("sec-websocket-accept", make_accept(self.headers["sec-websocket-key"]))
                self.end_headers()
                self.close_connection = bool(upgrade) and not re.search("h2|tls|http", upgrade, re.I)
            do_POST = do_CONNECT = do_GET

            def log_message(self, *_):
                pass

        self.server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.socket.listen(128)
        self.server.handle_error = lambda *_: None
        self.targets = [{"host": "127.0.0.1", "port": self.server.server_port}]
        threading.Thread(target=self.server.serve_forever, args=(0.05,), daemon=True).start()

    def take_visits(self):
        taken = self.visits[:]
        del self.visits[:len(taken)]
        return taken

    def remove(self):
        self.server.shutdown()
        self.server.server_close()


def host_of_link(host):
    """Where a link leads that an application builds from this Host."""
    with suppress(ValueError):
        return urlsplit("http://" + host.split(",")[0].replace("\\", "/")).hostname
    return None


@dataclass
class Way:
    """How a client reaches the entry port. A balancer is played by connecting from its address."""
    port: int
    http2: bool = False
    tls: bool = False
    source: str = "127.0.0.1"

    def connect(self):
        wire = socket.create_connection(("127.0.0.1", self.port), 60, (self.source, 0))
        wire.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if not self.tls:
            return wire
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        context.set_alpn_protocols(["h2" if self.http2 else "http/1.1"])
        return context.wrap_socket(wire)

    def ask(self, path, headers=(), host="a.test", method="GET", tunnelled=b""):
        """The status; 0 if the proxy ends the request without one. If the answer opens a tunnel,
        `tunnelled` is sent through it, and its answer is awaited."""
        with self.connect() as wire, suppress(*BROKEN):
            return (self.ask_by_http2 if self.http2 else self.ask_by_http1)(
                wire, method, host, path, list(headers), tunnelled)
        return 0

    @staticmethod
    def ask_by_http1(wire, method, host, path, headers, tunnelled):
        lines = [f"{method} {path} HTTP/1.1", f"Host: {host}", *(f"{n}: {v}" for n, v in headers), "", ""]
        wire.sendall("\r\n".join(lines).encode())
        answer = HTTPResponse(wire)
        answer.begin()
        if tunnelled and answer.status == (200 if method == "CONNECT" else 101):
            wire.sendall(tunnelled)
            wire.recv(1)
        return answer.status

    def ask_by_http2(self, wire, method, host, path, headers, tunnelled):
        """An upgrade becomes an extended CONNECT (RFC 8441)."""
        client = h2.connection.H2Connection(h2.config.H2Configuration(
            validate_outbound_headers=False, normalize_outbound_headers=False))
        client.initiate_connection()
        protocol = [(":protocol", value) for name, value in headers if name.lower() == "upgrade"][-1:]
        method = "CONNECT" if protocol else method
        client.send_headers(1, [
            (":method", method), (":scheme", "https" if self.tls else "http"), (":authority", host),
            (":path", path), *protocol,
            *((n.lower(), v) for n, v in headers if n.lower() not in ("upgrade", "connection"))
        ], end_stream=method != "CONNECT")
        status = 0
        while wire.sendall(client.data_to_send()) or (data := wire.recv(65536)):
            for event in client.receive_data(data):
                if isinstance(event, h2.events.ResponseReceived):
                    status = int(dict(event.headers)[b":status"])
                    if not (tunnelled and method == "CONNECT" and status == 200):
                        return status
                    with suppress(h2.exceptions.StreamClosedError):
                        client.send_data(1, tunnelled)
                elif isinstance(event, (h2.events.DataReceived, h2.events.StreamEnded, h2.events.StreamReset,
                                        h2.events.ConnectionTerminated)):
                    return status
        return status
