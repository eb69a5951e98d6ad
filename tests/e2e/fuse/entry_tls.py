#!/usr/bin/python3
"""Proxies speak TLS to the instances that have it: real proxies and a real proxyless client, in an
installation where every service demands a client certificate."""
import json
import re
import sys
from pathlib import Path

import lib  # noqa: F401
import processes
from application import Application, ask
from certificates import Authority, Files, bundle
from e2e import SPEAK, check, client, dctl, dctl_ok, main, run, wait_for
from probed import FAST, register
from processes import free_port, http
from proxy import ENVOY, FUSE_FLAGS, Proxy, both_proxies
from raw_websocket import TEXT, Socket
from registered import Registered
from routing import xds_bootstrap
from traffic import by_grpc, by_http

NO_EXPIRY = "--blueprint.registry.ttl=1h"  # a process that is registered by hand reports once


class Installation:
    def __init__(self, running, fuse_flags=()):
        self.running = running
        self.directory = running.directory("entry-tls")
        self.authority = Authority(self.directory)
        self.ops = self.authority.client("ops")
        self.entrypoint = []
        self.blueprint = self.start("blueprint", self.files("n1").flags())
        self.entrypoint = [f"--service.entrypoint=https://{self.blueprint.address}"]
        self.port = free_port()
        self.entry = f"127.0.0.1:{self.port}"
        own = self.files("fuse").flags()
        certificate, key = self.authority.issue("envoy")
        if ENVOY:  # it never gets Fuse's own key
            own += [f"--fuse.secrets.own={','.join(self.authority.issue('fuse'))},{self.authority.ca}",
                    "--fuse.upstream.secret=own"]
        self.fuse = self.start("fuse", [*own, *FUSE_FLAGS, f"--fuse.listener.port={self.port}", *fuse_flags])
        Proxy(running, self.fuse, self.ops, ["--proxy-cert", certificate, "--proxy-key", key])

    def files(self, name):
        return Files(self.directory, name, self.authority, name)

    def start(self, program, flags):
        service = self.running.add(processes.service(program, [
            *self.entrypoint, "--service.network.tls.client_required=true",
            "--service.network.operators=ops,fuse", "--service.report_interval=200ms", *flags]))
        service.spawn().listening()
        wait_for(f"readiness of {program}",
                 lambda: http(f"http://127.0.0.1:{service.ports['admin']}/readyz")[0] == 200)
        return service

    def routes(self, *words):
        return dctl_ok(self.fuse.address, "routes", *words, *self.ops)

    def shown(self, route):
        return dctl(self.fuse.address, "routes", "get", route, *self.ops).out

    def serves(self):
        for way in (by_http, by_grpc):
            wait_for(f"an answer {way.__name__}", lambda w=way: w(self.entry)("hi") is None)


@both_proxies
def the_entry_port_reaches_instances_that_demand_certificates(running):
    site = Installation(running)
    site.routes("add", "early", "--prefix", "/early", "--service", "echo")
    wait_for("the route", lambda: ask(site.port, "/early")[0] == 503)
    echo = site.start("echo", site.files("echo").flags())
    site.serves()
    check("TLS as echo" in site.routes("get", "default-echo").out, "the route shows the verified name")
    echo.stop()
    site.start("echo", site.files("other").flags())  # comes by the runtime socket, not by a reload
    site.serves()
    check("did not take commands" not in site.fuse.output(), "HAProxy accepts all options there")

    site.routes("add", "cluster", "--prefix", "/draft.cluster.", "--address",
                f"https://localhost:{site.blueprint.ports['http']}")

    def transfer():
        return ask(site.port, "/draft.cluster.v1.ClusterService/Transfer", "POST",
                   {"content-type": "application/json"}, "{}")
    status, body = wait_for("Blueprint's answer", lambda: (a := transfer())[0] not in (404, 503) and a)
    check(status in (401, 403) and "operator" in str(body),
          f"a stranger does not get the rights of the proxy's certificate: {status} {body}")


@both_proxies
def a_route_with_http2_carries_websockets(running):
    site = Installation(running)
    flags = ["--service.network.one_port=true"]
    plain = running.add(processes.service("sockets_service", flags)).spawn().listening()
    secure = site.start("sockets_service", [*site.files("sockets").flags(), *flags])
    by_tls = {"targets": [{"host": "127.0.0.1", "port": secure.ports["rpc"], "tls_name": "sockets"}]}
    ways = {"plain": {"targets": [{"host": "127.0.0.1", "port": plain.ports["rpc"]}]},
            "tls": by_tls, "timed": {**by_tls, "timeout": "60s"}}
    file = Path(site.directory, "routes.json")
    file.write_text(json.dumps([{"name": name, "match": {"prefix": f"/{name}/"}, "prefix_rewrite": "/",
                                 "enable_http2": True, **fields} for name, fields in ways.items()]))
    site.routes("add", "-f", str(file))
    for name in ways:
        wait_for(name, lambda n=name: ask(site.port, f"/{n}/livez")[0] == 200)
        refused = Socket(site.port, f"/{name}/worker", {"Origin": "http://other.test"})
        s = Socket(site.port, f"/{name}/worker")
        check((refused.status, s.status) == (403, 101) and s.say("hi").receive() == (TEXT, b"hi"),
              f"{name}: {refused.status} {s.status} {s.body}")
        check(ask(site.port, f"/{name}/livez")[0] == 200, "other requests pass beside it")
        refused.close()
        s.close()


@both_proxies
def a_certificate_of_another_name_or_authority_gets_no_request(running):
    site = Installation(running)
    stranger = Authority(site.directory, "stranger")
    cases = {"right": site.authority.issue("web"), "name": site.authority.issue("shop"),
             "authority": stranger.issue("web")}
    apps = {name: running.add(Application(certificate=files)) for name, files in cases.items()}
    routes = [{"name": name, "match": {"prefix": f"/{name}"}, "timeout": "2s",
               "targets": [{**app.targets[0], "tls_name": "web"}]} for name, app in apps.items()]
    Path(f"{site.directory}/routes.json").write_text(json.dumps(routes[::-1]))
    site.routes("add", "-f", f"{site.directory}/routes.json")
    wait_for("the right one", lambda: ask(site.port, "/right")[0] == 200)
    for name in ("name", "authority"):
        status, _ = wait_for("the new worker", lambda n=name: (a := ask(site.port, f"/{n}"))[0] != 404 and a)
        check(status in (502, 503, 504) and not apps[name].requests, f"another {name}: no request")
    for name, words in (("name", "does not have its TLS name"), ("authority", "authority that Fuse lacks")):
        wait_for(f"the route shows another {name}", lambda n=name, w=words: w in site.shown(n))
        check("usable" not in site.shown(name), "and not as usable")
    check("usable" in site.shown("right"), "the right one is usable")


def an_instance_of_another_authority_is_shown_until_fuse_trusts_it(running):
    directory = running.directory("trust")
    ours, stranger = Authority(directory), Authority(directory, "stranger")
    ca = f"{directory}/trusted.pem"
    bundle(ca, ours.ca)
    cluster = running.cluster(1, [NO_EXPIRY])
    fuse = running.member("fuse", cluster, [f"--service.network.tls.ca={ca}"])
    dctl_ok(fuse.address, "routes", "add", "web", "--service", "web", "--http2")
    app = running.add(Application(certificate=stranger.issue("web")))

    def shown():
        answer = dctl(fuse.address, "routes", "get", "web")
        return answer.out + answer.err

    with client(cluster.endpoint) as registry:
        instance = Registered(registry, "web", f"127.0.0.1:{app.port}",
                              metadata=[{"key": "draft.tls_name", "value": "web"}])
        wait_for("the reason", lambda: "authority that Fuse lacks" in shown())
        check("usable" not in shown() and fuse.metric("fuse_handshakes_failing") == 1,
              "it is not usable, and a metric counts it")
        bundle(ca, ours.ca, stranger.ca)
        wait_for("usable with its authority", lambda: "usable" in shown())
        check(fuse.metric("fuse_handshakes_failing") == 0, "the metric is back")
        instance.end()


def a_route_to_one_process_has_tls_and_goes_with_it(running):
    """Draco has such a route for the files on its disk."""
    site = Installation(running)
    draco = site.start("draco", site.files("draco").flags())

    def own_route():
        return re.search(r"\S+-objects-(\S+)", site.routes("list").out)
    name, node = wait_for("its route", own_route).group(0, 1)
    check("TLS as draco" in site.shown(name), f"the target has a TLS name: {site.shown(name)}")
    status, body = wait_for("an answer", lambda: (
        a := ask(site.port, f"/objects/{node}/x"))[0] != 0 and a[1] != "no route\n" and a)
    check(400 <= status < 500 and "usable" in site.shown(name), f"Draco answers: {status} {body}")
    draco.stop()
    wait_for("the route goes with the process", lambda: not own_route())


def an_instance_that_fuse_cannot_verify_is_shown(running):
    cluster = running.cluster(1)
    fuse = running.member("fuse", cluster)
    dctl_ok(fuse.address, "routes", "add", "web", "--service", "web", "--http2")
    with client(cluster.endpoint) as registry:
        instance = Registered(registry, "web", metadata=[{"key": "draft.tls_name", "value": "web"}])
        shown = wait_for("the instance",
                         lambda: "pid" in (d := dctl(fuse.address, "routes", "get", "web")).out and d)
        instance.end()
    check("usable" not in shown.out and "service.network.tls.ca" in shown.out,
          f"it is not usable, and the key is named: {shown.out}")


CALL = f"""
import sys, grpc
ca, certificate, key = (open(path, "rb").read() for path in sys.argv[2:])
credentials = (grpc.ssl_channel_credentials(ca, key, certificate) if sys.argv[1] == "own" else
               grpc.xds_channel_credentials(grpc.ssl_channel_credentials()))
grpc.secure_channel("xds:///echo", credentials).unary_unary("/{SPEAK}")(b"", timeout=20)
"""


def proxyless_clients_verify_instances(running):
    """Fuse has no TLS here: this gRPC cannot show a certificate to its xDS server."""
    directory = running.directory("proxyless")
    authority = Authority(directory)
    cluster = running.cluster(1, [NO_EXPIRY])
    fuse = running.member("fuse", cluster)
    echo = running.add(processes.service("echo", [
        *Files(directory, "echo", authority, "echo").flags(),
        "--service.network.tls.client_required=true"]))
    echo.spawn().listening()
    certificate, key = authority.issue("caller")

    def call(how):
        bootstrap = json.loads(xds_bootstrap(fuse.address, id=how))
        if how == "provided":
            bootstrap["node"]["metadata"] = {"draft.tls": True}
            bootstrap["certificate_providers"] = {"draft": {"plugin_name": "file_watcher", "config": {
                "ca_certificate_file": authority.ca, "certificate_file": certificate,
                "private_key_file": key}}}
        return run([sys.executable, "-c", CALL, how, authority.ca, certificate, key],
                   env={"GRPC_XDS_BOOTSTRAP_CONFIG": json.dumps(bootstrap)})

    with client(cluster.endpoint) as registry:
        instance = Registered(registry, "echo", echo.address,
                              metadata=[{"key": "draft.tls_name", "value": "echo"}])
        for how in ("provided", "own"):
            done = call(how)
            check(done.code == 0, f"with {how} certificates: {done.err[-300:]}")
        instance.end()


def a_grpc_probe_verifies_the_instance(running):
    site = Installation(running)
    at, echo = site.blueprint.address, site.start("echo", site.files("echo").flags())
    for name, tls in (("right", ["--tls-name", "echo"]), ("wrong", ["--tls-name", "other"]), ("plain", [])):
        register(at, name, "--grpc", echo.address, "--check", "grpc", *tls, *FAST, *site.ops)

    def unhealthy():
        return {p["name"] for p in dctl_ok(at, "services", "list", "-o", "json", *site.ops).json()
                if p["health"] == "unhealthy"}

    def passed():
        metrics = http(f"http://127.0.0.1:{site.blueprint.ports['admin']}/metrics")[2]
        return re.search(rb'blueprint_health_probes_total\{result="success"\} [1-9]', metrics)

    wait_for("a probe that passes", passed, 90, 0.2)
    wait_for("two that fail", lambda: unhealthy() >= {"wrong", "plain"}, 90, 0.2)
    check("right" not in unhealthy(), "only a probe with TLS and the certificate's name passes")


if __name__ == "__main__":
    main(a_grpc_probe_verifies_the_instance,
         the_entry_port_reaches_instances_that_demand_certificates,
         a_route_with_http2_carries_websockets,
         a_certificate_of_another_name_or_authority_gets_no_request,
         an_instance_of_another_authority_is_shown_until_fuse_trusts_it,
         a_route_to_one_process_has_tls_and_goes_with_it,
         an_instance_that_fuse_cannot_verify_is_shown,
         proxyless_clients_verify_instances)
