#!/usr/bin/python3
"""A bundle names its methods in its body, where a proxy's rules do not see them. So none may pass a proxy."""
import grpc

import lib  # noqa: F401
from e2e import check, main, processes, status_of, wait_for
from pacing import WORK, Caller, Nginx
from proxy import FUSE_FLAGS, Proxy, both_proxies
from routing import add_route

BUNDLED = "draft_rpc_server_bundled_calls_total"


def block(text):
    return bytes([len(text)]) + text.encode()


def send_bundle(address):
    """Of one call, by gRPC's core, and with all that a client of the chassis sends."""
    channel = grpc.insecure_channel(address, [("grpc.secondary_user_agent", "draft-bundles/1")])
    with channel:
        offer = channel.unary_unary(WORK).with_call(b"", timeout=60, wait_for_ready=True)[1]
        answers = channel.stream_stream("/draft.rpc.v1.Bundle/Call")(
            iter([b"\1\1" + block(":path") + block(WORK) + block("")]), timeout=60,
            metadata=[("draft-bundles", "1")])
        return "draft-bundles" in dict(offer.initial_metadata()), status_of(lambda: list(answers))[0]


@both_proxies
def no_bundle_passes_a_proxy(running):
    cluster, port = running.cluster(1), processes.free_port()
    service = running.service("paced_service")
    fuse = running.member("fuse", cluster, [*FUSE_FLAGS, f"--fuse.listener.port={port}"])
    Proxy(running, fuse)
    add_route(fuse, "all", {"prefix": "/"}, [{"host": "127.0.0.1", "port": service.ports["rpc"]}],
              enable_http2=True)
    caller = Caller(running, f"127.0.0.1:{port}")
    wait_for("the route", lambda: status_of(caller.work().result)[0] == "OK")
    for name, address in (("the entry port", caller.address), ("nginx", Nginx(running, [service]).address)):
        got = send_bundle(address)
        check(got == (False, "UNIMPLEMENTED"), f"{name} brings no offer and no bundle: {got}")
    check(service.metric(BUNDLED, "admin") == 0, "no call of them has run")
    got = send_bundle(service.address)
    check(got == (True, "OK") and service.metric(BUNDLED, "admin") == 1, f"the direct way brings both: {got}")
    got = send_bundle(running.service("paced_service", ["--service.clients.bundles=false"]).address)
    check(got == (False, "UNIMPLEMENTED"), f"unless the key is off: {got}")


if __name__ == "__main__":
    main(no_bundle_passes_a_proxy)
