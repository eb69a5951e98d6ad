#!/usr/bin/python3
"""Rules of a contract: the answer on every transport, and what stops the build. What each rule means
is compared with protovalidate in clients/contract."""
import json
from pathlib import Path

import lib  # noqa: F401
import processes
from e2e import check, client, dctl, grpc, main, run
from google.protobuf.empty_pb2 import Empty

WORDS = "quantity: is 0, at least 1 is needed"
ONE, NONE = b"\x08\x01", b""  # encoded Lines


def post(node, method, body, kind="application/json"):
    url = node.url(f"/library.v1.Books/{method}")
    status, _, answer = processes.http(url, body, {"content-type": kind}, 30)
    return status, json.loads(answer) if status != 200 else answer


def failure(call):
    try:
        call()
    except grpc.RpcError as error:
        details = dict(error.trailing_metadata()).get("grpc-status-details-bin")
        return error.code().name, error.details(), details
    return None


def every_transport_refuses_what_breaks_a_rule(running):
    node = running.service("library")
    status, error = post(node, "Check", b'{"lines":[{}]}')
    check((status, error["code"], error["message"]) == (400, "invalid_argument", f"lines[0].{WORDS}"),
          f"{error}")
    check(error["details"][0]["debug"]["fieldViolations"] == [
        {"field": "lines[0].quantity", "description": "is 0, at least 1 is needed", "reason": "INT32_GTE"}],
        "JSON has the violations as text")
    check(post(node, "CheckBytes", NONE, "application/proto")[1]["message"] == WORDS and
          post(node, "CheckBytes", b"{}")[1]["message"] == WORDS and
          post(node, "CheckBytes", ONE, "application/proto") == (200, ONE), "a method that takes bytes")
    entry = b"\xe2\x02\x02\x08\x07"  # by_number[7], without a value
    check(post(node, "Check", entry, "application/proto")[1]["message"] == f"by_number[7].{WORDS}",
          "a map's absent value is an empty message")
    with client(node.address) as c:
        code, text, details = failure(lambda: c.unary("library.v1.Books/CheckBytes", NONE, Empty))
        check((code, text) == ("INVALID_ARGUMENT", WORDS) and b"/google.rpc.BadRequest" in details, "gRPC")
        for method in ("CheckEach", "CheckOnLoop"):
            got = []
            code, text, details = failure(lambda: got.extend(
                c.bidi(f"library.v1.Books/{method}", iter([ONE, ONE, NONE, ONE]), Empty, 30)))
            check((len(got), text) == (2, WORDS) and b"INT32_GTE" in details, f"{method} ends at the third")
        code, _, details = failure(lambda: c.unary(
            "library.v1.Books/Check", (b"\xda\x02\xcb\x01\x0a\xc8\x01" + b"\x01" * 200) * 50, Empty))
        check(code == "INVALID_ARGUMENT" and len(details) < 5000, "long keys stay within a client's trailers")
    error = post(node, "Check", json.dumps({"lines": [{}] * 50_000}).encode())[1]
    check(len(error["details"][0]["debug"]["fieldViolations"]) == 20 and error["message"].endswith(" more"),
          f"at most 20 violations: ...{error['message'][-40:]}")
    check("secret" not in json.dumps(post(node, "Check", b'{"email":"secret","among":"secret"}')),
          "no text of the request is repeated")
    check("title: has 41 characters, at most 40 are allowed" in str(post(node, "Newest", b'{"id":41}')),
          "a handler checks a message of its own")
    done = dctl(node.address, "call", "library.v1.Books/Get", "-d", '{"name":"a"}')
    check(done.code == 0 and '"a"' in done.out, f"dctl call finds the contract by reflection: {done.err}")


def field(declaration, rule):
    return f"message M {{ {declaration} f = 1 [(buf.validate.field){rule}]; }}"


def binding(rule):
    return ("message M { string s = 1; repeated string list = 2; M m = 3; }"
            f"service S {{ rpc Do(M) returns (M) {{ option (google.api.http) = {{{rule}}}; }} }}")


def update(fields):
    return (f"message M {{ {fields} }}"
            "service S { rpc Do(M) returns (M) { option (draft.api.partial_update) = true; } }")


STOPS = (
    (field("string", '.string.pattern = "a)(b"'), "the rule 'string.pattern' has no regular expression"),
    (update("M m = 1;"), "method t.S.Do: the request of a partial update needs the field"),
    (update("M a = 1; M b = 2; google.protobuf.FieldMask update_mask = 3;"),
     "one field that is the resource"),
    (field("int64", ".int32.gt = 1"), "'int32' do not fit its type: write 'int64'"),
    (field("repeated string", ".string.min_len = 1"), "write 'repeated'"),
    (field("repeated M", ".repeated.unique = true"), "not for lists of messages"),
    ('message M { option (buf.validate.message).oneof = {fields: "x"}; }', "names 'x'"),
    (binding('get: "v1"'), "method t.S.Do: path 'v1', column 1"),
    (binding('get: "/{s={m.s}}"'), "cannot hold another"),
    (binding('get: "/a\\"b"'), "column 3"),
    (binding('get: "/{x}"'), "'x' is no field"),
    (binding('get: "/{list}"'), "is a list"),
    (binding('get: "/{s}/{s}"'), "comes twice"),
    (binding('post: "/a" body: "m.s"'), "body 'm.s' is no field"),
    (binding('post: "/a" response_body: "x"'), "response_body 'x'"),
    (binding('body: "*"'), "needs one of"),
)
WARNS = (
    (field("string", ".string.uri = true"),
     "field t.M.f: the chassis does not check the rule 'string.uri'"),
    (field("string", '.cel = {expression: "true"}'), "the rule 'cel'"),
    (field("string", '.cel_expression = "true"'), "the rule 'cel_expression'"),
    (field("repeated string", ".repeated.items.string.uri = true"), "the rule 'string.uri'"),
    (field("map<string, bytes>", ".map.values.bytes.ip = true"), "the rule 'bytes.ip'"),
    (field("google.protobuf.Timestamp", ".timestamp.lt_now = true"), "the rule 'timestamp.lt_now'"),
    (field("google.protobuf.Any", '.any.in = "a"'), "the rule 'any.in'"),
    (field("string", ".string.(own.sku) = true"), "the rule 'string.(sku)'"),
    ('message M { option (buf.validate.message).cel = {expression: "true"}; }', "the rule 'message.cel'"),
    ("message M { own.Imported i = 1; }", "field own.Imported.s: the chassis does not check"),
    (binding('get: "/a/**/b"'), "must be the last"),
    (binding('get: "/a" body: "*"'), "has no body"),
)
OWN = """syntax = "proto2"; package own; import "buf/validate/validate.proto";
extend buf.validate.StringRules { optional bool sku = 1001; }
message Imported { optional string s = 1 [(buf.validate.field).string.ulid = true]; }"""
IMPORTS = ("own", "buf/validate/validate", "google/api/annotations", "google/protobuf/any",
           "google/protobuf/timestamp", "google/protobuf/field_mask", "draft/api/options")


def generate(folder, text, options="services,openapi"):
    head = 'syntax = "proto3"; package t;' + "".join(f'import "{name}.proto";' for name in IMPORTS)
    (folder / "t.proto").write_bytes(head.encode() + text)
    return run(["protoc", f"--plugin={processes.BIN}/protoc-gen-chassis", "-I.",
                f"-I{processes.SOURCE}/proto", f"--chassis_out={options}:.", "t.proto"], cwd=folder)


def mistakes_stop_the_build_and_limits_warn(running):
    folder = Path(running.directory("contract"))
    (folder / "own.proto").write_text(OWN)
    for text, words in STOPS + WARNS:
        done = generate(folder, text.encode())
        check((done.code != 0) == ((text, words) in STOPS) and words in done.err,
              f"{words}: {done.err.splitlines()[-1:]}")
    text = b"\r\n// caf\xe9 \"a\"\r\n// b\r\n" + binding('get: "/{s}"').encode()
    generate(folder, text, "document=t")
    schemas = json.loads((folder / "t.openapi.json").read_text(encoding="utf-8"))["components"]["schemas"]
    check(schemas["t.M"]["description"] == 'caf\ufffd "a"\nb', "a comment in Latin-1, with CR LF")


if __name__ == "__main__":
    main(every_transport_refuses_what_breaks_a_rule, mistakes_stop_the_build_and_limits_warn)
