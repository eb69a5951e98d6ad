#!/usr/bin/python3
"""vault.py GRPC_ADDRESS HTTP_ADDRESS [CA CERTIFICATE KEY]: the object provider vault/v1.

It keeps small objects in SQLite. With the three PEM files it uses TLS, as a Draco with TLS needs.
Draco asks for accessors by gRPC. Clients and agents then send and fetch the objects by HTTP."""
import hmac
import json
import secrets
import sqlite3
import ssl
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, quote, urlencode, urlsplit

import grpc
from draft.extensions.v1 import extensions_pb2 as pb, extensions_pb2_grpc as services

GRPC_ADDRESS, HTTP_ADDRESS, *TLS = sys.argv[1:]
SCHEME = "https" if TLS else "http"
BYTES_MAX = 16 << 20
URL_SECONDS = 3600
KEEP_SECONDS = 8 * 24 * 3600  # Draco does not tell a provider when an execution is removed


def sql(statement: str, *values: object) -> list[Any]:
    with closing(sqlite3.connect("vault.db", timeout=30)) as database, database:
        return database.execute(statement, values).fetchall()


sql("CREATE TABLE IF NOT EXISTS objects (path TEXT PRIMARY KEY, written REAL, content BLOB)")
sql("CREATE INDEX IF NOT EXISTS by_age ON objects (written)")
sql("CREATE TABLE IF NOT EXISTS secret (id INTEGER PRIMARY KEY, value BLOB)")
sql("INSERT OR IGNORE INTO secret VALUES (1, ?)", secrets.token_bytes(32))
SECRET: bytes = sql("SELECT value FROM secret")[0][0]


def mac(*fields: object) -> str:
    return hmac.new(SECRET, "\n".join(map(str, fields)).encode(), "sha256").hexdigest()


class Provider(services.ObjectProviderServiceServicer):
    def Access(self, request: Any, context: Any) -> Any:
        job, name = request.job, request.object.name
        # An attempt that is over must not overwrite the output of the next one.
        folder = f"output/{job.attempt}" if name in job.output_objects else "input"
        path = quote(f"/{job.execution_id}/{folder}/{name}")
        method = "PUT" if request.write else "GET"
        until = max(job.expiration_date_time_utc.seconds, int(time.time()) + URL_SECONDS)
        limit = min(request.object.max_bytes or BYTES_MAX, BYTES_MAX)
        query = urlencode({"until": until, "limit": limit, "mac": mac(method, path, until, limit)})
        return pb.AccessResponse(accessor=json.dumps({
            "url": f"{SCHEME}://{HTTP_ADDRESS}{path}?{query}", "httpMethod": method,
            "accessMode": "WriteOnly" if request.write else "ReadOnly"}))


class Objects(BaseHTTPRequestHandler):
    timeout = 30

    def serve(self) -> None:
        url = urlsplit(self.path)
        until, limit, given = (dict(parse_qsl(url.query)).get(key, "") for key in ("until", "limit", "mac"))
        length = self.headers.get("content-length", "")
        signed = hmac.compare_digest(given.encode(), mac(self.command, url.path, until, limit).encode())
        if not signed or int(until) < time.time():
            self.answer(403, b"the URL was altered or has expired")
        elif self.command == "GET":
            rows = sql("SELECT content FROM objects WHERE path = ?", url.path)
            self.answer(200 if rows else 404, rows[0][0] if rows else b"no such object")
        elif not length.isdecimal() or int(length) > int(limit):
            self.answer(413, f"send a Content-Length of at most {limit}".encode())
        elif len(content := self.rfile.read(int(length))) == int(length):
            sql("DELETE FROM objects WHERE written < ?", time.time() - KEEP_SECONDS)
            sql("REPLACE INTO objects VALUES (?, ?, ?)", url.path, time.time(), content)
            self.answer(201, b"")

    do_GET = do_PUT = serve

    def answer(self, status: int, body: bytes) -> None:
        self.send_response(status)
        self.send_header("content-type", "application/octet-stream")
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *args: Any) -> None:
        """A URL is a credential, so it is not logged."""


host, _, port = HTTP_ADDRESS.rpartition(":")
objects = ThreadingHTTPServer((host, int(port)), Objects)
server = grpc.server(ThreadPoolExecutor(4))
services.add_ObjectProviderServiceServicer_to_server(Provider(), server)
# Whoever can call Access gets every object. Without TLS, keep it on loopback.
if TLS:
    ca, certificate, key = (Path(name).read_bytes() for name in TLS)
    server.add_secure_port(GRPC_ADDRESS, grpc.ssl_server_credentials([(key, certificate)], ca, True))
    https = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    https.load_cert_chain(TLS[1], TLS[2])
    objects.socket = https.wrap_socket(objects.socket, server_side=True, do_handshake_on_connect=False)
else:
    server.add_insecure_port(GRPC_ADDRESS)
server.start()
objects.serve_forever()
