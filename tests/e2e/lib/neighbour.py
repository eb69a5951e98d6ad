"""A gRPC server on grpcio that knows nothing of Draft. As a program it listens at $HOST:$PORT.

Speak takes `header NAME`, `caller`, `version`, `call ADDRESS TEXT`, `hang`, `absent`, `raise`, `crash`,
`garbage` or `large`."""
import concurrent.futures
import functools
import os
import signal
import threading

import grpc
from google.protobuf.wrappers_pb2 import StringValue  # on the wire, the same as echo's request

ECHO = "examples.echo.v1.EchoService"
OWN = "neighbour.Neighbour"
OUTPUT_TAG = b"\x12"
SERVING = b"\x08\x01"


@functools.cache
def stub(address):
    return grpc.insecure_channel(address).unary_unary(f"/{ECHO}/Speak", StringValue.SerializeToString)


def speak(request, context):
    verb, _, rest = request.value.partition(" ")
    if verb == "call":
        address, _, text = rest.partition(" ")
        return stub(address)(StringValue(value=text), timeout=30)
    if verb == "hang":
        ended = threading.Event()
        if context.add_callback(ended.set):
            ended.wait(60)
    if verb == "absent":
        context.abort(grpc.StatusCode.NOT_FOUND, "as asked")
    if verb == "raise":
        raise ValueError("as asked")
    if verb == "crash":
        os.kill(os.getpid(), signal.SIGKILL)
    if verb == "garbage":
        return OUTPUT_TAG + b"\x01\xff"
    if verb == "large":  # in a field that nobody knows
        context.send_initial_metadata([("x-size", "large")])
        return b"\x7a" + StringValue(value="x" * (5 << 20)).SerializeToString()[1:]
    text = {"header": dict(context.invocation_metadata()).get(rest, ""),
            "caller": b"".join(context.peer_identities() or []).decode(),
            "version": os.environ.get("VERSION", "python")}.get(verb)
    return OUTPUT_TAG + StringValue(value=text).SerializeToString()[1:] if text else b""


class Neighbour:
    def __init__(self, address="127.0.0.1:0", credentials=None):
        handler = grpc.unary_unary_rpc_method_handler
        methods = {"Speak": handler(speak, StringValue.FromString)}
        health = {"Check": handler(lambda *_: b"" if os.environ.get("UNHEALTHY") else SERVING)}
        self.server = grpc.server(concurrent.futures.ThreadPoolExecutor(16), [
            grpc.method_handlers_generic_handler(*service)
            for service in ((ECHO, methods), (OWN, methods), ("grpc.health.v1.Health", health))])
        port = (self.server.add_secure_port(address, credentials) if credentials
                else self.server.add_insecure_port(address))
        self.address = f"127.0.0.1:{port}"
        self.server.start()

    def remove(self):
        self.server.stop(0).wait(30)


if __name__ == "__main__":
    Neighbour(f"{os.environ['HOST']}:{os.environ['PORT']}").server.wait_for_termination()
