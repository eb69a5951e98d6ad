"""Calls every method that a server lists by reflection, and keeps all that comes back."""
import http.client
import queue
import re
import struct
import threading

from e2e import grpc
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory

REFLECTION = "grpc.reflection.v1.ServerReflection/ServerReflectionInfo"
ANSWERS, REFUSED, NEITHER = "answers", "refused", "-"
REFUSALS = {"permission_denied", "unauthenticated"}


def delimited(number, text):
    return bytes([number << 3 | 2, len(text)]) + text.encode()


def members(data, number):
    """The values of a field with a length in an encoded message."""
    at = 0

    def varint():
        nonlocal at
        value, shift = 0, 0
        while True:
            byte, at = data[at], at + 1
            value, shift = value | (byte & 127) << shift, shift + 7
            if byte < 128:
                return value
    while at < len(data):
        key, length = varint(), varint()
        if key & 7 == 2:
            if key >> 3 == number:
                yield data[at:at + length]
            at += length


class Contracts:
    """The methods of a server. `methods` has (path, descriptor) for each."""

    def __init__(self, caller, service):
        def reflect(request, number):
            (answer,) = members(caller.call(service, REFLECTION, request)[1], number)
            return list(members(answer, 1))
        names = [next(members(entry, 1)).decode() for entry in reflect(delimited(7, "*"), 6)]
        self.files = {file.name: file for name in names for file in
                      map(descriptor_pb2.FileDescriptorProto.FromString, reflect(delimited(4, name), 4))}
        self.pool, self.added = descriptor_pool.DescriptorPool(), set()
        self.factory = message_factory.MessageFactory(self.pool)
        self.methods = []
        for file in self.files.values():
            self.add(file)
            self.methods += [(f"{file.package}.{s.name}/{m.name}", m) for s in file.service for m in s.method
                             if f"{file.package}.{s.name}" in names]

    def add(self, file):
        if file.name not in self.added:
            self.added.add(file.name)
            for name in file.dependency:
                self.add(self.files[name])
            self.pool.Add(file)

    def request_type(self, method):
        described = self.pool.FindMessageTypeByName(method.input_type[1:])
        if hasattr(message_factory, "GetMessageClass"):  # since protobuf 4.22
            return message_factory.GetMessageClass(described)
        return self.factory.GetPrototype(described)


def fill(message, texts, kind, depth=0):
    """Gives each field that `texts` names its text, and each field for a type or kind `kind`."""
    for field in message.DESCRIPTOR.fields:
        if field.name == "resource_names":
            message.resource_names.extend([texts["name"]] if "name" in texts else [])
        elif field.label == field.LABEL_REPEATED:
            continue
        elif field.name == "earliest":
            message.earliest = True
        elif field.type == field.TYPE_STRING and field.name in ("kind", "type_url"):
            setattr(message, field.name, kind)
        elif field.type == field.TYPE_STRING and field.name in texts:
            setattr(message, field.name, texts[field.name])
        elif field.type == field.TYPE_MESSAGE and depth < 1:
            fill(getattr(message, field.name), texts, kind, depth + 1)
    return message


def requests_of(request_type, namings, kinds, sample):
    """The empty request; one for each kind, with the first naming and without any; and one for each other
    naming. All but the first also have the fields of `sample`, which is JSON."""
    made = [fill(request_type(), texts, kind) for texts in (namings[0], {}) for kind in kinds]
    made += [fill(request_type(), texts, kinds[0]) for texts in namings[1:]]
    for request in made:
        request.MergeFrom(json_format.ParseDict(sample, request_type()))
    return list({request.SerializeToString(): request for request in (request_type(), *made)}.values())


def as_json(request):
    """An Any has only its type here, which Python need not know."""
    plain, types = type(request)(), {}
    plain.CopyFrom(request)
    for field, value in request.ListFields():
        if field.message_type and field.message_type.full_name == "google.protobuf.Any":
            types[field.json_name] = {"@type": value.type_url}
            plain.ClearField(field.name)
    try:
        return {**json_format.MessageToDict(plain), **types}
    except TypeError:  # an Any further down
        return types


class Attempt:
    """One call. A stream stays open until `cancel`."""

    def __init__(self):
        self.data, self.outcome, self.ended = b"", NEITHER, threading.Event()
        self.cancel = lambda: None

    def end(self, code, text=b""):
        self.data += text
        if self.outcome != ANSWERS:
            self.outcome = ANSWERS if code == "ok" else REFUSED if code in REFUSALS else NEITHER
        self.ended.set()


def outcome_of(attempts):
    """Some methods put a refusal into an answer, so that their stream can go on."""
    outcomes = {REFUSED if re.search(rb"has no right '|token refused: ", attempt.data[:300])
                else attempt.outcome for attempt in attempts}
    return next((outcome for outcome in (ANSWERS, REFUSED) if outcome in outcomes), NEITHER)


def call_by_grpc(channel, headers, path, method, request):
    attempt, encoded = Attempt(), request.SerializeToString()

    def end(call):
        attempt.end(call.code().name.lower(), (call.details() or "").encode())

    def end_unary(call):
        attempt.data = call.result() if call.code().name == "OK" else b""
        end(call)

    def read():
        try:
            for answer in call:
                attempt.data += answer
                attempt.outcome = ANSWERS
        except grpc.RpcError:
            pass
        outgoing.put(None)
        end(call)
    if not method.client_streaming and not method.server_streaming:
        call = channel.unary_unary(f"/{path}").future(encoded, metadata=headers)
        call.add_done_callback(end_unary)
    else:
        outgoing = queue.Queue()
        outgoing.put(encoded)
        if not method.client_streaming or not method.server_streaming:
            outgoing.put(None)
        call = channel.stream_stream(f"/{path}")(iter(outgoing.get, None), metadata=headers)
        threading.Thread(target=read, daemon=True).start()
    attempt.cancel = call.cancel
    return attempt


class Connection:
    """HTTPS to one port. It is used again unless an answer has no length, and so may be a stream."""

    def __init__(self, context, port, headers):
        self.context, self.port, self.headers, self.idle = context, port, dict(headers), None

    def send(self, verb, path, body, content_type):
        connection = self.idle or http.client.HTTPSConnection("127.0.0.1", self.port, timeout=120,
                                                              context=self.context)
        was_idle, self.idle = self.idle, None
        try:
            connection.request(verb, path, body, {**self.headers, "content-type": content_type})
            return connection, connection.getresponse()
        except ConnectionError:
            if not was_idle:
                raise
            return self.send(verb, path, body, content_type)

    def call(self, verb, path, body=None, is_stream=False):
        """With `is_stream` it speaks the Connect protocol for streams."""
        attempt = Attempt()
        if is_stream:
            body = struct.pack(">BI", 0, len(body)) + body
        connection, response = self.send(verb, path, body, f"application/{'connect+' * is_stream}json")
        code = ("ok" if response.status < 300 else
                "unauthenticated" if response.status in (401, 403) else "unknown")

        def read():
            try:
                while part := response.read1():
                    attempt.data += part
                    if code == "ok" and not (is_stream and attempt.data[0] == 2):
                        attempt.outcome = ANSWERS
            except (OSError, ValueError, http.client.HTTPException):
                pass
            failure = re.search(rb'"error":{"code":"(\w+)"', attempt.data) if is_stream else None
            attempt.end(failure[1].decode() if failure else code)
        if response.length is None:
            attempt.outcome = ANSWERS if code == "ok" and not is_stream else NEITHER
            threading.Thread(target=read, daemon=True).start()
        else:
            read()
            response.close()
            self.idle = connection
        return attempt
