#!/usr/bin/python3
"""The record that an earlier Fuse has kept of an Envoy still stands for that Envoy."""
import json
import os
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path[:0] = [str(HERE / "../e2e/fuse"), str(HERE / "../e2e/lib")]
from e2e import check, client, kv_pb, main  # noqa: E402
from known_envoys import KIND, Platform, await_list  # noqa: E402

URL = f"type.googleapis.com/{KIND}"


def a_stored_envoy_is_missed_until_it_connects(running):
    sets = sorted(HERE.glob("*/envoy_records/records.json"))
    check(sets, f"there are {len(sets)} sets")
    for path in sets:
        platform = Platform(running, 1)
        [fuse] = platform.fuses
        with client(platform.cluster.endpoint) as c:
            for key, value in json.loads(path.read_text(encoding="ascii")).items():
                c.set(key, bytes.fromhex(value), kind=URL, seconds=60)
        await_list(f"{path.parent.parent.name}: it is missed", fuse, "disconnected")
        platform.connect(fuse)
        await_list("it is recognised", fuse, "in sync")


def make(running):
    """A new set from today's Fuse."""
    platform = Platform(running, 1)
    platform.connect(platform.fuses[0])
    with client(platform.cluster.endpoint) as c:
        listed = c.unary(f"{c.KV}/List", kv_pb.ListRequest(value={"type_url": URL}), kv_pb.ListResponse)
    to = HERE / os.environ["DRAFT_COMPAT_NEW"] / "envoy_records"
    to.mkdir(parents=True, exist_ok=True)
    records = {key: record.value.hex() for key, record in listed.values.items()}
    (to / "records.json").write_text(json.dumps(records, indent=1) + "\n", encoding="ascii")


main(make if "DRAFT_COMPAT_NEW" in os.environ else a_stored_envoy_is_missed_until_it_connects)
