"""Turns HTTP requests into calls of server.py, on one channel and without retries."""
import os

import grpc
from google.protobuf.wrappers_pb2 import StringValue

channel = grpc.insecure_channel(os.environ["TALLY"])


def application(request, start_response):
    method = "Add" if request["REQUEST_METHOD"] == "POST" else "List"
    call = channel.unary_unary(f"/shop.Tally/{method}", StringValue.SerializeToString, StringValue.FromString)
    answer = call(StringValue(value=request["wsgi.input"].read()), timeout=60)
    start_response("200 OK", [("Content-Type", "text/plain")])
    return [answer.value.encode()]
