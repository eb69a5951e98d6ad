#!/usr/bin/python3
"""A frozen member of a group must not get the time of a slow reader: it would go on taking events."""
import signal
import sys

import lib  # noqa: F401
from catalysts import Catalysts, ask
from e2e import actors_pb, check, events_pb, main, wait_for
from visiting import Program

JOIN = f"/{events_pb.DESCRIPTOR.package}.GroupService/Join"
CONSUME = f"/{actors_pb.DESCRIPTOR.package}.Consumer/Consume"
MEMBER = """
import contextlib, grpc, signal, sys
address, method, request = sys.argv[1:]
def requests():
    yield bytes.fromhex(request)
    if method.endswith("Join"):
        signal.pause()
channel = grpc.insecure_channel(address)
while True:  # the leader may change
    with contextlib.suppress(grpc.RpcError):
        list(channel.stream_stream(method)(requests(), wait_for_ready=True))
"""


def frozen_members_leave_their_group(running):
    cluster = Catalysts(running)
    ask(cluster.endpoint, "groups", "create", "billing")
    consume = actors_pb.ConsumeRequest(message={"type": "order"})
    for name, value in ("stream", "default"), ("group", "billing"):
        consume.message.attributes[name].ce_string = value
    requests = {JOIN: events_pb.JoinRequest(group="billing", credit=1000), CONSUME: consume}

    def count_members():
        return len(ask(cluster.endpoint, "groups", "get", "billing", "-o", "json").json()["members"])
    members = [Program(running, [sys.executable, "-c", MEMBER, address, method,
                                 request.SerializeToString().hex()])
               for method, request in requests.items() for address in cluster.endpoint.split(",")]
    wait_for("members at each node", lambda: count_members() == len(members), 120, 0.2)
    for member in members:
        member.send_signal(signal.SIGSTOP)
    for _ in members:
        ask(cluster.endpoint, "events", "produce", "--type", "order", "x" * 20000)
    wait_for("no member", lambda: count_members() == 0, 120, 2)
    check(True, "they have left long before service.limits.send_timeout")


main(frozen_members_leave_their_group)
