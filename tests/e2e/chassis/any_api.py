#!/usr/bin/python3
"""Statuses, error bodies and an authenticator on real connections (memos/), in OpenAPI, and as options."""
import json
import os
from pathlib import Path

import lib  # noqa: F401
from e2e import check, main, processes, run

HEAD = 'syntax = "proto3"; package a;' + "".join(f'import "{name}.proto";' for name in (
    "draft/api/options", "google/protobuf/field_mask", "google/api/annotations", "google/api/client",
    "google/api/field_behavior", "google/api/httpbody", "google/rpc/error_details", "google/type/date"))
GET = 'option (google.api.http).get = "/a";'
SERVICE = "message M {} service S { %s rpc R(M) returns (%s M) { %s } }"


def curl(url, *words, body=None):
    data = [] if body is None else ["--data-binary", "@-"]
    return run(["curl", "-si", "--noproxy", "*", *data, *words, url], stdin=body).out.replace("\r", "")


def statuses_and_bodies_on_both_versions(running):
    memos = running.service("memos")
    for version in ("--http1.1", "--http2-prior-knowledge"):
        made = curl(memos.url("/memos"), version, "--json", '{"pinned":true}').lower()
        check(" 201 " in made and "location: /memos/1" in made and made.count("\ncontent-type:") == 1, made)
        gone = curl(memos.url("/memos"), version, "-X", "DELETE")
        check(" 204 " in gone and gone.endswith("\n\n"), gone)
        wrong = curl(memos.url("/memos"), version, "--json", "{")
        check(" 422 " in wrong and wrong.endswith('"fields":[]}'), wrong)
        file = curl(memos.url("/files/a"), version, "-X", "PUT", "-H", "content-type: text/csv", body="a\0b")
        check("content-type: text/csv" in file and file.endswith("\n\na\0b"), "a file is sent as it is")


def the_authenticator_guards_every_protocol(running):
    memos = running.service("memos")
    method, pinned = memos.url("/memos.v1.Memos/Guarded"), "\0\0\0\0\2\x18\1"
    for url, kind, body, more in (
            (memos.url("/guarded"), "json", None, []), (memos.url("/hook"), "json", "/memos/1", []),
            (method, "json", "{}", []), (method, "proto", "", ["-H", "connect-protocol-version: 1"]),
            (method, "grpc-web-text", "AAAAAAA=", []),
            (method, "grpc", pinned, ["--http2-prior-knowledge", "-H", "te: trailers"])):
        for key in ("ann", "", "guest", "broken", "unknown", "early"):
            got = curl(url, "-H", f"content-type: application/{kind}", "-H", f"x-api-key:{key}", *more,
                       body=body).lower()
            check(("/memos/1" in got) == (key == "ann") and got.count("\ncontent-type:") == 1,
                  f"{url} as {kind} with the key {key!r}")


def openapi_follows_the_options(running):
    api = json.loads(Path(os.environ["DRAFT_BUILD"], "tests/e2e/memos/memos.openapi.json").read_text())
    created, deleted = (api["paths"]["/memos"][verb]["responses"] for verb in ("post", "delete"))
    check(list(created) == ["201", "4XX", "default"] and "content" not in deleted["204"], "statuses")
    schemas = api["components"]["schemas"]
    check("memos.v1.Problem" in str(created["4XX"]) and "memos.v1.Problem" in schemas, "the error")
    memo = schemas["memos.v1.Memo"]
    check(memo["required"] == ["note", "due"] and {"type": "null"} in memo["properties"]["note"]["anyOf"]
          and "required" not in schemas["memos.v1.Memo.Input"], "nulls")
    check(memo["properties"]["owner"]["readOnly"], "OUTPUT_ONLY")
    file = api["paths"]["/files/{name}"]["put"]
    check("*/*" in file["requestBody"]["content"] and "*/*" in file["responses"]["200"]["content"], "files")
    check(api["components"]["securitySchemes"]["token"]
          == {"type": "apiKey", "in": "header", "name": "x-api-key"}, "credentials")


def wrong_options_are_refused(running):
    work = processes.workdir("options")
    for text, code, words in (
            (SERVICE % ("", "", GET + "option (draft.api.http_status) = 422;"), 1, "from 200 to 399"),
            (SERVICE % ("", "", "option (draft.api.http_status) = 201;"), 1, "needs a REST path"),
            (SERVICE % ("", "stream", GET + "option (draft.api.http_status) = 204;"), 1, "has no body"),
            (SERVICE % ("option (draft.api.json).time_digits = 10;", "", ""), 1, "from 0 to 9"),
            (SERVICE % ('option (draft.api.openapi).error = "M";', "", ""), 1, "full name"),
            ("message M { option (draft.api.message_json).time_digits = 10; }", 1, "from 0 to 9"),
            ("message M { option (draft.api.message_json).mask_from_body = true; }", 1, "of a service"),
            ('option (draft.api.c_prefix) = "a b";', 1, "c_prefix 'a b'"),
            ("message M { string a = 1 [(google.api.field_behavior) = REQUIRED]; }", 0, "neither checked"),
            ("message M {} service S { rpc R(M) returns (stream google.api.HttpBody) { %s } }" % GET, 0,
             "is sent as JSON"),
            ("message M { M m = 1; google.protobuf.FieldMask k = 2; } service S { rpc R(M) returns (M) {"
             'option (draft.api.partial_update) = true; option (google.api.http) = {put: "/a" body: "*"};}}',
             0, "PUT /a: without a mask")):
        Path(work, "a.proto").write_text(HEAD + text)
        done = run(["protoc", f"--plugin={processes.BIN}/protoc-gen-chassis", "-I.",
                    f"-I{processes.SOURCE}/proto", "--chassis_out=services:.", "a.proto"], cwd=work)
        check(done.code == code and words in done.err, f"{words}: {done.err[-150:]}")


main(statuses_and_bodies_on_both_versions, the_authenticator_guards_every_protocol,
     openapi_follows_the_options, wrong_options_are_refused)
