"""A gRPC server that keeps texts in SQLite."""
import contextlib
import os
import sqlite3
from concurrent.futures import ThreadPoolExecutor

import grpc
from google.protobuf.wrappers_pb2 import Int32Value, StringValue

SERVING = Int32Value(value=1)  # encoded like that HealthCheckResponse, for which Debian has no module


def execute(*statement):
    path = os.environ["DRAFT_SERVICE_DATA_DIRECTORY"] + "/tally.db"
    with contextlib.closing(sqlite3.connect(path, timeout=60)) as database, database:
        return StringValue(value="\n".join(text for text, in database.execute(*statement)))


def service(name, **methods):
    return grpc.method_handlers_generic_handler(name, {
        key: grpc.unary_unary_rpc_method_handler(f, StringValue.FromString, lambda m: m.SerializeToString())
        for key, f in methods.items()})


execute("CREATE TABLE IF NOT EXISTS texts (text)")
server = grpc.server(ThreadPoolExecutor(4), [
    service("grpc.health.v1.Health", Check=lambda *_: SERVING),
    service("shop.Tally", Add=lambda text, _: execute("INSERT INTO texts VALUES (?)", [text.value]),
            List=lambda *_: execute("SELECT text FROM texts"))])
server.add_insecure_port("{HOST}:{PORT}".format_map(os.environ))
server.start()
server.wait_for_termination()
