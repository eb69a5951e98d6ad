"""Routes and proxies of a Fuse process."""
import json
from contextlib import nullcontext

from e2e import Client, Failed, client, net_pb, routing_pb

NET = "core.control_plane.networking.v1.NetworkingService"
ROUTING = "draft.routing.v1.RoutingService"


def add_route(fuse, name, match, targets=({"service": "echo"},), **fields):
    """The case fails unless the route is accepted. `fuse` is the process, or a client of it."""
    route = net_pb.Route(name=name, match=match, targets=targets, **fields)
    with nullcontext(fuse) if isinstance(fuse, Client) else client(fuse.address) as c:
        answer = c.unary(f"{NET}/AddRoute", net_pb.AddRouteRequest(route=route), net_pb.AddRouteResponse,
                         wait_for_ready=True)  # gRPC 1.51 can fail a connect with a stray errno
    if answer.code != net_pb.OK:
        raise Failed(f"route {name}: {list(answer.problems)}")
    return answer


def list_proxies(fuse):
    with client(fuse.address) as c:
        return c.unary(f"{ROUTING}/ListProxies", routing_pb.ListProxiesRequest(),
                       routing_pb.ListProxiesResponse)


def xds_bootstrap(address, **node):
    """What tells a proxyless gRPC client where its xDS server is."""
    return json.dumps({"node": node, "xds_servers": [
        {"server_uri": address, "channel_creds": [{"type": "insecure"}], "server_features": ["xds_v3"]}]})
