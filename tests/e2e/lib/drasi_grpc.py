"""Drasi's two gRPC packages, through python3-grpcio."""
from google.protobuf import json_format

from e2e import Client, generate, processes

# As modules without a package, because the name `drasi` is taken here.
pb, = generate(f"{processes.SOURCE}/proto/draft/queries/v1", "queries.proto")
original_pb, = generate(f"{processes.SOURCE}/proto/drasi/v1", "drasi.proto")
plain = json_format.MessageToDict


class Queries(Client):
    """Calls by the name of their method. Requests are given in their JSON form."""

    def __init__(self, node, metadata=None, options=()):
        super().__init__(node.address, options=options)
        self.metadata = metadata

    def remove(self):
        self.close()

    def __call__(self, method, stream=None, /, **fields):
        module, found = next((module, service.methods_by_name[method])
                             for module in (pb, original_pb)
                             for service in module.DESCRIPTOR.services_by_name.values()
                             if method in service.methods_by_name)
        path = f"{found.containing_service.full_name}/{method}"
        answer = getattr(module, found.output_type.name)

        def request(given):
            return json_format.ParseDict(given, getattr(module, found.input_type.name)()) \
                if given else b""
        if stream is not None:
            return self.bidi(path, map(request, stream), answer, 120, self.metadata)
        streams = method in ("Watch", "Try", "RequestBootstrap")
        return (self.server_stream if streams else self.unary)(path, request(fields), answer, 120,
                                                               self.metadata)


def fold(rows, response):
    """Apply a WatchResponse to a map from signature to row."""
    rows.update(zip(response.signatures, map(plain, response.rows)))
    for event in response.events:
        rows.update(zip(event.added_signatures, map(plain, event.added_results)))
        rows.update((u.row_signature, plain(u.after)) for u in event.updated_results)
        for signature in event.deleted_signatures:
            rows.pop(signature, None)


def first_rows(stream):
    """(rows by signature, sequence) of a stream that has just begun."""
    rows = {}
    for response in stream:
        fold(rows, response)
        if response.complete:
            return rows, response.sequence
    raise processes.Failed("the stream ended amid its rows")


def events(stream):
    return (event for response in stream for event in response.events)
