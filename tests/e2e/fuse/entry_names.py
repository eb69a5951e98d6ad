#!/usr/bin/python3
"""Targets with host names: Fuse looks them up again and again, in this test's own /etc/hosts."""
import subprocess
from pathlib import Path

import lib  # noqa: F401
from application import Application, ask
from e2e import check, client, dctl_ok, main, wait_for
from processes import free_port
from registered import Registered
from routing import add_route
from small_disk import private_mounts
from xds import xds_messages


class Hosts:
    """The only source of names in this mount namespace."""

    def __init__(self, directory):
        self.path = Path(directory, "hosts")
        self.path.touch()
        self.write("")
        Path(directory, "nsswitch.conf").write_text("hosts: files\n")
        for name in ("hosts", "nsswitch.conf"):
            subprocess.run(["mount", "--bind", f"{directory}/{name}", f"/etc/{name}"], check=True)

    def write(self, text):
        with self.path.open("r+") as f:  # in place, so that no look-up finds it empty
            f.write(f"127.0.0.1 localhost\n{text:40}\n")

    def remove(self):
        subprocess.run(["umount", "-l", "/etc/hosts", "/etc/nsswitch.conf"], check=True)


def a_name_is_followed_to_its_new_address(running):
    hosts = running.add(Hosts(running.directory("names")))
    cluster, port, app_port = running.cluster(1, ["--blueprint.registry.ttl=1h"]), free_port(), free_port()
    fuse = running.member("fuse", cluster, [
        "--fuse.haproxy.enabled=true", "--fuse.haproxy.stop=true", f"--fuse.listener.port={port}",
        "--fuse.upstream.lookup_interval=100ms"])
    for host in ("127.0.0.2", "127.0.0.3"):
        running.add(Application(host=host, port=app_port))
    add_route(fuse, "fixed", {"prefix": "/fixed"}, [{"host": "worker7", "port": app_port}])
    add_route(fuse, "service", {"prefix": "/service"}, [{"service": "web"}])
    message = xds_messages()

    def endpoints(c):
        request = message("envoy.service.discovery.v3.DiscoveryRequest")(resource_names=["web/http"])
        answer = c.unary("envoy.service.endpoint.v3.EndpointDiscoveryService/FetchEndpoints", request,
                         message("envoy.service.discovery.v3.DiscoveryResponse"))
        assignment = message("envoy.config.endpoint.v3.ClusterLoadAssignment")
        groups = assignment.FromString(answer.resources[0].value).endpoints
        return [e.endpoint.address.socket_address.address for g in groups for e in g.lb_endpoints]

    def shown(name):
        done = dctl_ok(fuse.address, "routes", "get", name)
        return done.out + done.err

    with client(cluster.endpoint) as registry, client(fuse.address) as xds:
        instance = Registered(registry, "web",
                              metadata=[{"key": "draft.http_address", "value": f"worker7:{app_port}"}])
        for name in ("fixed", "service"):
            wait_for(f"the failure in route {name}", lambda n=name: "does not resolve" in shown(n))
            check("usable" not in shown(name), f"{name}: a name that does not resolve is not usable")
        check(fuse.metric("fuse_lookups_failing") == 1, "a metric counts it")
        wait_for("both routes", lambda: ask(port, "/service")[0] == 503)
        reloads = fuse.metric("fuse_haproxy_reloads_total")
        for ip in ("127.0.0.2", "127.0.0.3"):
            hosts.write(f"{ip} worker7")
            for path in ("/fixed", "/service"):
                wait_for(f"{path} at {ip}", lambda p=path, i=ip: (a := ask(port, p))[0] == 200 and
                         a[1]["host"] == i)
            wait_for(f"{ip} in xDS", lambda i=ip: endpoints(xds) == [i])
            check(f"usable  at {ip}" in shown("fixed"), f"the route shows {ip}")
        check(fuse.metric("fuse_haproxy_reloads_total") <= reloads + 1, "a new address needs no reload")
        instance.end()


if __name__ == "__main__":
    private_mounts()
    main(a_name_is_followed_to_its_new_address)
