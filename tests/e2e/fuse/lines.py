#!/usr/bin/python3
"""A line would lead to the proxy, so a server makes no offer of lines through one."""
import grpc

import lib  # noqa: F401
from e2e import check, main, processes, status_of, wait_for
from pacing import WORK, Caller, Nginx
from proxy import FUSE_FLAGS, Proxy, both_proxies
from routing import add_route


def read_offers(address, agent):
    """Of a connection's first answer, by gRPC's core."""
    with grpc.insecure_channel(address, [("grpc.secondary_user_agent", agent)]) as channel:
        call = channel.unary_unary(WORK).with_call(b"", timeout=60, wait_for_ready=True)[1]
        return [name for name, _ in call.initial_metadata() if name in ("draft-lines", "draft-bundles")]


@both_proxies
def no_offer_passes_a_proxy(running):
    cluster, port = running.cluster(1), processes.free_port()
    service = running.service("paced_service", ["--service.clients.bundles=true"])
    fuse = running.member("fuse", cluster, [*FUSE_FLAGS, f"--fuse.listener.port={port}"])
    Proxy(running, fuse)
    add_route(fuse, "all", {"prefix": "/"}, [{"host": "127.0.0.1", "port": service.ports["rpc"]}],
              enable_http2=True)
    caller = Caller(running, f"127.0.0.1:{port}")
    wait_for("the route", lambda: status_of(caller.work().result)[0] == "OK")
    for name, address in (("the entry port", caller.address), ("nginx", Nginx(running, [service]).address)):
        got = read_offers(address, "draft-lines/1")
        check(got == [], f"{name} brings no offer: {got}")
    got = read_offers(service.address, "draft-lines/1")
    check(got == ["draft-lines"], f"the direct way brings one: {got}")
    got = read_offers(service.address, "draft-bundles/1")
    check(got == [], f"a client of 0.9.0 gets none, and so sends plain calls: {got}")
    check(service.metric("draft_rpc_server_bundled_calls_total", "admin") == 0, "its metric stays")


if __name__ == "__main__":
    main(no_offer_passes_a_proxy)
