#!/usr/bin/python3
"""gRPC requests that never become whole stay near the memory budget. Healthy clients go on."""
import contextlib
import socket
import ssl
import struct
import threading
from concurrent.futures import ThreadPoolExecutor

import lib  # noqa: F401
from e2e import (VALUE, Client, actors_pb, check, client, grpc, kv_pb, main, processes, run, status_of,
                 wait_for)
from http2 import Http2

MIB = 1 << 20
BUDGET = 64 * MIB
PIECE, PIECES = 16384, 240  # of the 4 MiB that are promised
DATA, HEADERS, RESET, SETTINGS, WINDOW_UPDATE = 0, 1, 3, 4, 8


def frame(kind, flags, stream, payload=b""):
    return struct.pack(">IBBI", len(payload), kind, flags, stream)[1:] + payload


class HalfSender(threading.Thread):
    """One connection. It sends most of each request, as flow control allows, and then only listens."""

    def __init__(self, node, requests, tls, pieces=PIECES, promised=4 * MIB):
        super().__init__(daemon=True)
        self.socket = socket.create_connection(("127.0.0.1", node.ports["rpc"]))
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname="localhost")
        self.left = {1 + 2 * i: pieces for i in range(requests)}
        self.promised = promised
        self.windows = dict.fromkeys([0, *self.left], 65535)
        self.resets = 0

    def data(self, stream, payload):
        self.socket.sendall(frame(DATA, 0, stream, payload))
        self.windows[0] -= len(payload)
        self.windows[stream] -= len(payload)

    def listen(self, answers):
        size, kind, flags, stream = struct.unpack(">IBBI", b"\0" + answers.read(9))
        payload = answers.read(size)
        if kind == WINDOW_UPDATE:
            self.windows[stream] += int.from_bytes(payload, "big")
        elif kind == RESET:
            self.left[stream] = 0
            self.resets += 1
        elif kind == SETTINGS and not flags:
            self.socket.sendall(frame(SETTINGS, 1, 0))
            for each in self.left:
                self.windows[each] += dict(struct.iter_unpack(">HI", payload)).get(4, 65535) - 65535

    def run(self):
        fields = {":method": "POST", ":scheme": "http", ":path": f"/{Client.KV}/Set", ":authority": "x",
                  "content-type": "application/grpc", "te": "trailers"}
        block = "".join(f"\0{len(k):c}{k}{len(v):c}{v}" for k, v in fields.items()).encode()
        with self.socket, self.socket.makefile("rb") as answers, contextlib.suppress(OSError, struct.error):
            self.socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0))
            for stream in self.left:
                self.socket.sendall(frame(HEADERS, 4, stream, block))
                self.data(stream, struct.pack(">BI", 0, self.promised))
            while True:
                for stream in self.left:
                    while self.may_send(stream):
                        self.data(stream, bytes(PIECE))
                        self.left[stream] -= 1
                if not any(map(self.may_send, self.left)):
                    self.listen(answers)

    def may_send(self, stream):
        return self.left[stream] and min(self.windows[0], self.windows[stream]) >= PIECE

    def hang_up(self):
        """A stop would wait for the rest of its requests."""
        with contextlib.suppress(OSError):
            socket.socket.shutdown(self.socket, socket.SHUT_RDWR)

    def done(self):
        return not self.is_alive() or not any(self.left.values())


def peak(node):
    with open(f"/proc/{node.server.pid}/status", encoding="ascii") as f:
        return next(int(line.split()[1]) << 10 for line in f if line.startswith("VmHWM"))


def sanitized(node):
    """Sanitizers keep freed memory and add their own."""
    with open(f"/proc/{node.server.pid}/maps", encoding="utf-8") as f:
        return any("libasan" in line or "libtsan" in line for line in f)


def cut_off(node):
    return "half-sent requests were cut off" in node.tail(1000)


def large_call(c, path):
    return status_of(lambda: c.channel.unary_unary(path)(bytes(500000), timeout=60))


def send_half(node, connections, requests, tls=None):
    senders = [HalfSender(node, requests, tls) for _ in range(connections)]
    for sender in senders:
        sender.start()
    return senders


def stay_near_the_budget(node, connections, requests, tls=None, budgets=1.75, **options):
    with client(node.address, **options) as watcher, client(node.address, **options) as c:
        wait_for("a write", lambda: status_of(lambda: c.set("last", "x"))[0] == "OK")
        events = watcher.watch("last", c.get("last").meta.revision, 270)
        next(events)
        large_call(watcher, "/no/Method")  # bytes that never become a message
        before, senders = peak(node), send_half(node, connections, requests, tls)

        def served_until_done():
            c.set("small", "x" * 10000)
            return all(sender.done() for sender in senders)
        wait_for("all have sent or are cut off", served_until_done, 180, 0.1)
        grown = peak(node) - before
        check(grown < BUDGET * budgets or sanitized(node),
              f"{connections} x {requests} requests took {grown // MIB} MiB at most")
        wait_for("a line in the log", lambda: cut_off(node))
        c.set("last", "x" * 900000, seconds=30)
        check(any(answer.ByteSize() > 900000 for answer in events), "the watcher sees a large write")
    for sender in senders:
        sender.hang_up()


def on_many_connections(running):
    cluster = running.cluster(3)
    stay_near_the_budget(cluster.followers()[0], 300, 1)


def on_few_connections(running):
    stay_near_the_budget(running.cluster(1).nodes[0], 3, 100, budgets=1.75)


def under_tls(running):
    at = running.directory("tls")
    run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
         "-keyout", "key", "-out", "pem", "-subj", "/CN=x", "-addext",
         "subjectAltName=DNS:localhost,IP:127.0.0.1"], cwd=at)
    flags = [f"--service.network.tls.certificate={at}/pem", f"--service.network.tls.key={at}/key"]
    node = running.add(processes.Cluster(1, flags, start=False)).nodes[0].spawn().listening()
    tls = ssl.create_default_context(cafile=f"{at}/pem")
    tls.set_alpn_protocols(["h2"])
    with open(f"{at}/pem", "rb") as f:
        stay_near_the_budget(node, 300, 1, tls, credentials=grpc.ssl_channel_credentials(f.read()))


def fast_clients_wait_and_lose_nothing(running):
    """Far more is under way than the budget, in unary calls and in streams."""
    node = running.add(processes.service("catalyst", [
        "--service.limits.call_bytes=8MiB", "--service.network.bind_address=::1"])).spawn().listening()

    def produce(i):
        # That is the limit of an attempt to connect. A hundred threads may keep one waiting.
        with client(f"[::1]:{node.ports['rpc']}", options=[("grpc.min_reconnect_backoff_ms", 60000)]) as c:
            for _ in range(3):
                _, text = large_call(c, "/grpc.health.v1.Health/Check")
                assert "message of 500000 bytes" in text, text  # it arrived whole
            events = (actors_pb.ProduceRequest(message={
                "id": f"{i}-{k}", "source": "s", "type": "t", "spec_version": "1.0",
                "binary_data": bytes(50000)}) for k in range(30))
            return sum(bool(answer.id) for answer in c.bidi(
                "core.message_broker.actors.v1.Producer/Produce", events, actors_pb.ProduceResponse, 100))
    wait_for("readiness", lambda: processes.http(f"http://[::1]:{node.ports['http']}/readyz")[0] == 200)
    with ThreadPoolExecutor(100) as pool:
        stored = sum(pool.map(produce, range(100)))
    check(stored == 3000 and not cut_off(node), f"{stored} events are stored, nobody is cut off")


def the_last_limit_has_a_key(running):
    node = running.cluster(1, ["--service.limits.grpc_bytes=1MiB",
                               "--service.limits.call_bytes=8MiB"]).nodes[0]
    sender, = send_half(node, 1, 60)  # all but one wait, with a window of bytes each
    check(wait_for("a reset", lambda: sender.resets), "streams are reset beyond service.limits.grpc_bytes")
    sender.hang_up()


def watches_wait_for_memory_and_miss_nothing(running):
    node = running.cluster(1, ["--service.limits.call_bytes=2MiB", "--service.limits.wait=0"]).nodes[0]
    request = kv_pb.WatchRequest(key_prefix="w/", start_revision=1)
    request.kind.type_url = VALUE
    body = request.SerializeToString()
    deaf = running.add(Http2(node.ports["rpc"]))
    with client(node.address) as c:
        c.set("w/a", "v" * 200000)
        for _ in range(20):
            stream = deaf.begin("POST", f"/{c.KV}/Watch",
                                {"content-type": "application/grpc", "te": "trailers"}, 0)
            deaf.send(DATA, 1, stream, struct.pack(">BI", 0, len(body)) + body)
        wait_for("room to be made without a further change", lambda: "was cut off" in node.output())
        check(any(answer.ByteSize() > 200000 for answer in c.watch("w/", 1, 60)), "a reader gets the change")


def idle_streams_hold_nothing_of_the_budget(running):
    catalyst = running.service("catalyst", ["--service.limits.call_bytes=2MiB"])
    over, streams = threading.Event(), []

    def one_event(n):
        yield actors_pb.ProduceRequest(message={"id": str(n), "source": "/e2e", "spec_version": "1.0",
                                                "type": "t", "text_data": "x" * 500000})
        over.wait(60)

    with client(catalyst.address) as c:
        for n in range(10):
            streams.append(c.bidi("core.message_broker.actors.v1.Producer/Produce", one_event(n),
                                  actors_pb.ProduceResponse))
            check(not next(streams[-1]).HasField("refusal"), f"stored beside {n} idle streams")
        over.set()


main(on_many_connections, on_few_connections, under_tls,
     fast_clients_wait_and_lose_nothing, the_last_limit_has_a_key,
     watches_wait_for_memory_and_miss_nothing, idle_streams_hold_nothing_of_the_budget)
