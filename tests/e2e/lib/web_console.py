"""The console as a browser calls it: Connect with JSON, cookies, and HTTPS."""
import json
import socket
import ssl
import struct
from http.client import HTTPConnection, HTTPSConnection

OWN = "draft.console.v1.ConsoleService"
KV = "core.registry.key_value.v1.KeyValueService"


class Answer:
    def __init__(self, response):
        self.status, self.headers, self.body = response.status, response.headers, response.read()

    def json(self):
        return json.loads(self.body)

    def __str__(self):
        return f"{self.status} {self.body[:200].decode(errors='replace')}"


class Stream:
    def __init__(self, connection):
        self.connection, self.response = connection, connection.getresponse()
        self.end = None  # the last message, once it has come

    def next(self):
        """A message, or None at the end."""
        flags, length = struct.unpack(">BI", self.response.read(5))
        message = json.loads(self.response.read(length))
        self.end = message if flags == 2 else None
        return message if self.end is None else None

    def rest(self):
        return list(iter(self.next, None))

    def close(self):
        self.response.close()
        self.connection.close()


class Browser:
    """`headers` go with every request. `ca` turns HTTPS on, and `certificate` is a pair of files."""

    def __init__(self, port, headers=None, ca=None, certificate=None, host="127.0.0.1"):
        self.host, self.port, self.headers, self.context = host, port, dict(headers or {}), None
        if ca:
            self.context = ssl.create_default_context(cafile=ca)
        if certificate:
            self.context.load_cert_chain(*certificate)

    def send(self, method, path, body=None, headers=None):
        connection = (HTTPSConnection(self.host, self.port, timeout=60, context=self.context)
                      if self.context else HTTPConnection(self.host, self.port, timeout=60))
        connection.connect()
        connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 256 << 10)
        connection.request(method, path, body, {**self.headers, **(headers or {})})
        return connection

    def ask(self, method, path, body=None, headers=None):
        connection = self.send(method, path, body, headers)
        try:
            return Answer(connection.getresponse())
        finally:
            connection.close()

    def post(self, path, message=None, headers=None):
        return self.ask("POST", path, json.dumps(message or {}),
                        {"content-type": "application/json", **(headers or {})})

    def call(self, target, method, message=None, headers=None):
        return self.post(f"/call/{target}/{method}", message, headers)

    def own(self, method, message=None, headers=None):
        return self.post(f"/{OWN}/{method}", message, headers)

    def stream(self, target, method, message, headers=None):
        body = json.dumps(message).encode()
        return Stream(self.send("POST", f"/call/{target}/{method}", struct.pack(">BI", 0, len(body)) + body,
                                {"content-type": "application/connect+json", **(headers or {})}))

    def sign_in(self, link):
        """Keeps the cookie."""
        answer = self.own("SignIn", {"invitation": link.partition("#")[2].strip()})
        if answer.status == 200:
            self.headers["cookie"] = "other=1; " + answer.headers["set-cookie"].split(";")[0]
        return answer


def value(text):
    return {"@type": "type.googleapis.com/core.registry.key_value.v1.Value", "data": text}
