#!/usr/bin/python3
"""What people type and paste, and what dctl says to it."""
import json
from pathlib import Path

import lib  # noqa: F401
from certificates import Authority, Files
from e2e import Client, check, client, dctl, dctl_ok, kv_pb, main, processes

STRING = "type.googleapis.com/google.protobuf.StringValue"
MISTAKES = (('{"name": "a",\n}', "trailing comma"), ('// mine\n{"name": "a"}', "comment"),
            ('{"name": "a" /* it\'s } */\n}', "comment"))


def a_well_known_type_set_as_json_is_what_a_protobuf_client_reads(running):
    node = running.cluster(1).nodes[0]
    body = json.dumps({"key": "k", "value": {"@type": STRING, "value": "prod"}}).encode()
    check(processes.http(node.url(f"/{Client.KV}/Set"), body,
                         {"content-type": "application/json"})[0] == 200, "set")
    with client(node.address) as c:
        stored = c.unary(f"{Client.KV}/Get", kv_pb.GetRequest(key="k", value={"type_url": STRING}),
                         kv_pb.GetResponse)
    check(stored.value.value == b"\x0a\x04prod", "it is that string")


def kv_set_takes_json_with_a_type_and_confirms_in_one_line(running):
    at = running.cluster(1).endpoint
    plain = ("--type", "core.registry.key_value.v1.Value")
    for value, options, stored in (('{"data": "x"}', plain, "x"), ("text", plain, "text"),
                                   ('{"data": "x"}', (), '{"data": "x"}')):
        dctl_ok(at, "kv", "set", "k", value, *options)
        check(dctl_ok(at, "kv", "get", "k", "--raw").out == stored, f"{value} with {options} is {stored}")
    for words in (("set", "a\nb", "v"), ("del", "a\nb")):
        said = dctl_ok(at, "kv", *words, "--timeout", "20.5s").out
        check(said.startswith("a\\x0ab  revision") and said.count("\n") == 1, said)


def every_reader_of_json_names_a_comma_or_a_comment(running):
    at, file = running.cluster(1).endpoint, Path(running.directory("json"), "file.json")
    for text, cause in MISTAKES:
        file.write_text(text.replace("name", "key"), encoding="ascii")
        for words in (("call", f"{Client.KV}/Get", "-d", f"@{file}"), ("routes", "validate", "-f", file),
                      ("streams", "create", "s", "-f", file), ("extensions", "publish", "-f", file),
                      ("kv", "set", "k", f"@{file}", "--type", "google.protobuf.Struct")):
            done = dctl(at, *map(str, words))
            check(done.code != 0 and cause in done.err, f"{' '.join(words[:2])}: {done.err.splitlines()[0]}")


def grpc_says_nothing_by_itself(running):
    folder = running.directory("tls")
    files = Files(folder, "server", Authority(folder), "server")
    service = running.add(processes.service("echo", files.flags())).spawn().listening()
    done = dctl(service.address, "kv", "get", "k", "--ca", Authority(folder, "other").ca, "--timeout", "3s")
    check(all(line.startswith("dctl: ") and ".cc" not in line for line in done.err.splitlines()), done.err)
    check("certificate verify failed" in done.err, "the reason is still told")


main(a_well_known_type_set_as_json_is_what_a_protobuf_client_reads,
     kv_set_takes_json_with_a_type_and_confirms_in_one_line, every_reader_of_json_names_a_comma_or_a_comment,
     grpc_says_nothing_by_itself)
