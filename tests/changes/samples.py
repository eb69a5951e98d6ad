#!/usr/bin/python3
"""Each sample works in the programs that were built with it."""
import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e", "lib"))
from e2e import VALUE, check, client, dctl, kv_pb, main, refused, text_of  # noqa: E402


def field(running):
    address = running.service("blueprint").address
    with client(address) as c:
        request = kv_pb.SetRequest(key="a", value={"type_url": VALUE}, content_type="text/csv")
        c.unary(f"{c.KV}/Set", request, kv_pb.SetResponse)
    record = dctl(address, "kv", "get", "a", "-o", "json").json()
    check(record["content_type"] == "text/csv", "dctl shows the stored content type")


def replicated_rpc(running):
    first, second, _ = running.cluster().nodes
    with client(first.address) as c, client(second.address) as other:
        c.set("a", "one")
        request = kv_pb.DeleteRequest(key="a", value={"type_url": VALUE})
        c.unary(f"{c.KV}/Persist", request, kv_pb.DeleteResponse)
        got = other.get("a")
        check((got.meta.version, text_of(got.value)) == (2, "one"), "another node has the new version")


def key(running):
    with client(running.service("blueprint", ["--blueprint.key-bytes=3"]).address) as c:
        refused(lambda: c.set("four", ""), "INVALID_ARGUMENT", "the limit is 3", "a longer key")


main(field, replicated_rpc, key)
