#!/usr/bin/python3
"""GET /greet/NAME greets with the record `greeting`, by way of the service echo, and publishes an event.
GET /greet/ tells how many of these events this process has handled as a member of the group `greeter`."""
import json
import logging
import os
import sys
import threading
import time
import uuid
from collections import Counter
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import unquote, urlsplit

import grpc
from core.message_broker.actors.v1.actors_pb2 import CloudEvent
from core.registry.key_value.v1 import key_value_pb2 as kv, key_value_pb2_grpc
from draft.events.v1 import events_pb2 as events, events_pb2_grpc
from examples.echo.v1 import echo_pb2, echo_pb2_grpc

TYPE = "greeter.greeted"
SECONDS = 5
# A dead machine closes no connection. Pings find that out.
PINGS = [("grpc.keepalive_time_ms", 10000), ("grpc.keepalive_timeout_ms", 5000),
         ("grpc.keepalive_permit_without_calls", 1), ("grpc.http2.max_pings_without_data", 0)]


def connect(variable: str, otherwise: str) -> grpc.Channel:
    target = os.environ.get(variable, otherwise)
    if "TLS_CA" not in os.environ:
        return grpc.insecure_channel(target, PINGS)
    pems = (os.environ.get(name) for name in ("TLS_CA", "TLS_KEY", "TLS_CERT"))
    credentials = grpc.ssl_channel_credentials(*(Path(pem).read_bytes() if pem else None for pem in pems))
    name = os.environ.get(f"{variable}_NAME")  # in the certificates, if it is not the one that is dialed
    authority = [("grpc.default_authority", name)] if name else []
    return grpc.secure_channel(target, credentials, [*PINGS, *authority])


def bearer() -> list[tuple[str, str]]:
    """Catalyst wants the token of a registered process. dctl renews it, so it is read for each call."""
    file = os.environ.get("DRAFT_TOKEN_FILE")
    return [("authorization", f"Bearer {Path(file).read_text()}".strip())] if file else []


records = key_value_pb2_grpc.KeyValueServiceStub(connect("BLUEPRINT", "127.0.0.1:2221"))
echo = echo_pb2_grpc.EchoServiceStub(connect("ECHO", "xds:///echo"))
catalyst = connect("CATALYST", "xds:///catalyst")
greeted: Counter[str] = Counter()


def greeting() -> str:
    value, request = kv.Value(), kv.GetRequest(key="greeting")
    request.value.Pack(value)  # names the kind of record
    try:
        records.Get(request, timeout=SECONDS).value.Unpack(value)
    except grpc.RpcError as error:
        if error.code() != grpc.StatusCode.NOT_FOUND:
            raise
        return "Hello"
    return value.data


def greet(name: str) -> dict[str, str]:
    spoken = echo.Speak(echo_pb2.SpeakRequest(input=f"{greeting()}, {name}"), timeout=SECONDS)
    event = CloudEvent(id=str(uuid.uuid4()), source="greeter", spec_version="1.0", type=TYPE, text_data=name)
    stored = events_pb2_grpc.EventServiceStub(catalyst).Publish(
        events.PublishRequest(stream="default", batch={"events": [event]}), timeout=SECONDS,
        metadata=bearer())
    if stored.refusals:  # the call succeeds although single events are refused
        raise RuntimeError(stored.refusals[0].text)
    return {"text": spoken.output}


def consume() -> None:
    groups = events_pb2_grpc.GroupServiceStub(catalyst)
    group = {"stream": "default", "group": "greeter"}
    create = {"start": {"earliest": True}, "filters": [{"exact": {"values": {"type": TYPE}}}]}
    while True:
        try:
            pulled = groups.Pull(events.PullRequest(**group, create=create, max=100, wait_ms=20000),
                                 timeout=20 + SECONDS, metadata=bearer())
            greeted.update(delivery.event.text_data for delivery in pulled.deliveries)
            answers = [{"token": delivery.token, "kind": "ACK"} for delivery in pulled.deliveries]
            if answers:
                groups.Answer(events.AnswerRequest(**group, answers=answers), timeout=SECONDS,
                              metadata=bearer())
        except grpc.RpcError as error:  # what was not acknowledged comes again
            logging.warning("group: %s", error.details())
            time.sleep(1)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        path = unquote(urlsplit(self.path).path)
        try:
            if path == "/healthz":
                self.answer(200, {})
            elif path == "/greet/":
                self.answer(200, dict(greeted))
            elif path.startswith("/greet/"):
                self.answer(200, greet(path.removeprefix("/greet/")))
            else:
                self.answer(404, {"error": "no such path"})
        except (grpc.RpcError, RuntimeError) as error:
            self.answer(503, {"error": error.details() if isinstance(error, grpc.RpcError) else str(error)})

    def answer(self, status: int, value: object) -> None:
        body = json.dumps(value, separators=(",", ":")).encode() + b"\n"
        self.send_response(status)
        self.send_header("content-type", "application/json")
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


if __name__ == "__main__":
    host, _, port = (sys.argv[1] if len(sys.argv) > 1 else "127.0.0.1:3000").rpartition(":")
    threading.Thread(target=consume, daemon=True).start()
    ThreadingHTTPServer((host, int(port)), Handler).serve_forever()
