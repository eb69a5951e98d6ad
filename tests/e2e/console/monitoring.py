#!/usr/bin/python3
"""A real Prometheus with the files of monitoring/ finds a platform through Blueprint. Each metric that a rule
names is there, each query of the dashboard has data, and real trouble raises its alert."""
import json
import re
import urllib.parse

import lib  # noqa: F401
import drasi
from certificates import Authority
from e2e import check, client, dctl_ok, main, processes, run, sd_pb, wait_for
from registered import Registered
from routing import add_route

FILES = f"{processes.SOURCE}/monitoring"
PATIENCE = 90
METRIC = re.compile(r"(?<![\w:])(?:chassis|draft|blueprint|catalyst|fuse|draco|drasi)_\w+(?![\w:])")


def read(name):
    with open(f"{FILES}/{name}", encoding="utf-8") as f:
        return f.read()


def http_address(service):
    return f"127.0.0.1:{service.ports['http']}"


class Prometheus:
    """prometheus.yml with short periods, and the changes that the guide gives for three nodes and TLS."""

    def __init__(self, running, nodes, secure, authority):
        directory = running.directory("prometheus")
        certificate, key = authority.issue("prometheus")
        tls = json.dumps({"ca_file": authority.ca, "cert_file": certificate, "key_file": key})
        head, entry = read("prometheus.yml").replace("15s", "1s").split("      - url: ")
        entry = "      - url: " + entry
        with open(f"{directory}/prometheus.yml", "w", encoding="utf-8") as f:
            f.write(head.replace("- alerts.yml", f"- {FILES}/alerts.yml")
                    .replace('["127.0.0.1:2321"]', json.dumps([http_address(node) for node in nodes])))
            f.writelines(entry.replace("127.0.0.1:2321", http_address(node)) for node in nodes)
            f.write(entry.replace("http://127.0.0.1:2321", f"https://{http_address(secure)}"))
            f.write(f"        tls_config: {tls}\n    tls_config: {tls}\n")
        self.address = f"127.0.0.1:{processes.free_port()}"
        running.add(processes.Server(
            ["prometheus", f"--config.file={directory}/prometheus.yml",
             f"--storage.tsdb.path={directory}/data", f"--web.listen-address={self.address}"],
            log=f"{directory}/log"))

    def get(self, path, **parameters):
        url = f"http://{self.address}/api/v1/{path}?{urllib.parse.urlencode(parameters)}"
        status, _, body = processes.http(url, seconds=30)
        if status in (400, 422):
            check(False, f"{parameters}: {body}")
        return json.loads(body)["data"] if status == 200 else None

    def query(self, expression):
        """The labels of the series that have a number."""
        result = (self.get("query", query=expression) or {}).get("result", [])
        return [row["metric"] for row in result if row["value"][1] != "NaN"]

    def alerts(self):
        """Pending and firing ones, as "NAME LABEL-VALUE"."""
        return {f"{a['labels']['alertname']} {value}" for a in self.get("alerts")["alerts"]
                for value in a["labels"].values()}


def until_none(what, left):
    """`left` gives those of its argument that are still missing."""
    missing = list(what)

    def done():
        missing[:] = left(missing)
        return not missing
    try:
        wait_for("", done, PATIENCE, 0.3)
    except processes.Failed:
        check(False, f"still missing: {missing}")
    return True


def targets(node):
    return json.loads(processes.http(node.url("/prometheus/targets"), seconds=30)[2])


class Platform:
    def __init__(self, running):
        self.cluster = running.cluster(3, ["--blueprint.registry.ttl=6s", "--service.limits.wait=0"])
        entry = "--service.entrypoint=" + ",".join(f"http://{a}" for a in self.cluster.addresses)
        self.entry = f"127.0.0.1:{processes.free_port()}"
        self.authority = Authority(running.directory("tls"))
        certificate, key = self.authority.issue("secure", "IP:127.0.0.1")
        tls = [f"--service.network.tls.{name}={value}" for name, value in (
            ("ca", self.authority.ca), ("certificate", certificate), ("key", key),
            ("client_required", "true"))]

        def spawn(program, *flags):
            return running.add(processes.service(program, flags)).spawn()
        self.secure = spawn("blueprint", *tls)
        self.vault = spawn("echo", *tls, "--service.name=vault",
                           f"--service.entrypoint=https://{self.secure.address}")
        self.echo, self.catalyst, self.draco = (
            spawn(program, entry) for program in ("echo", "catalyst", "draco"))
        self.drasi = spawn("drasi", entry, f"--brokers.catalyst.url=http://{self.catalyst.address}")
        self.fuse = spawn("fuse", entry, "--fuse.haproxy.enabled=true", "--fuse.haproxy.stop=true",
                          f"--fuse.listener.port={self.entry.split(':')[1]}")
        self.members = [self.echo, self.catalyst, self.draco, self.drasi, self.fuse]
        self.prometheus = Prometheus(running, self.cluster.nodes, self.secure, self.authority)
        for service in self.members:
            service.listening(PATIENCE).wait_ready(PATIENCE)

    def use(self):
        """Something of everything, with a route, a webhook and a query that fail."""
        add_route(self.fuse, "speak", {"prefix": "/"})
        add_route(self.fuse, "nowhere", {"prefix": "/nowhere"}, [{"service": "absent"}])
        for words in (["streams", "create", "orders"], ["streams", "create", "brief"],
                      ["groups", "create", "orders/hook", "--push", f"http://{processes.held_address()}/"],
                      ["events", "produce", "--stream", "orders", "--type", "t", "{}"]):
            dctl_ok(self.catalyst.address, *words)
        api = drasi.with_rooms(drasi.Rest(self.drasi))
        api.must("PUT", "/v1/queryContainers/default", {"stepsMax": 2000})
        api.query("costly", "MATCH (r:Room) UNWIND range(1, r.temp) AS i RETURN count(i) AS n", ["rooms"])
        api.push("rooms", drasi.room("a", 9000))
        api.must("PUT", "/v1/sources/orders",
                 {"kind": "Catalyst", "properties": {"stream": "orders", "label": "Bill"}})
        dctl_ok(self.draco.address, "extensions", "publish", "-f", "-", stdin=json.dumps(
            {"name": "idle", "versions": [
                {"version": "1.0", "profiles": [{"name": "default", "executionModel": "agent/v1"}]}]}))
        dctl_ok(self.draco.address, "executions", "create", "idle", "-d", "1")

    def work(self):
        processes.http(f"http://{self.entry}/")
        dctl_ok(self.cluster.endpoint, "kv", "set", "k", "v", "--timeout", "60s")


def discovery_lists_what_has_metrics(platform):
    node = platform.cluster.nodes[0]
    with client(node.address) as registry:
        def register(name, **metadata):
            entries = {"draft.http_address": address, **metadata}.items()
            return Registered(registry, name, metadata=[sd_pb.Metadata(key=k, value=v) for k, v in entries])
        address = processes.held_address()
        others = [register("plain"), register('"odd"\\ ü', metrics_path="/stats")]
        wait_for("the target", lambda: [t for t in targets(node) if t["targets"] == [address]])
        found = [t["labels"] for t in targets(node) if t["targets"] == [address]]
        check([(t["service"], t["__metrics_path__"]) for t in found] == [('"odd"\\ ü', "/stats")],
              "another program is listed only with a metrics_path")
        for other in others:
            other.leave()
    forwarded = processes.http(node.url("/prometheus/targets"), headers={"X-Forwarded-For": "192.0.2.1"})
    check(forwarded[0] == 200 and json.loads(forwarded[2]) == [], "another machine gets no loopback address")


def prometheus_watches_a_platform(running):
    platform = Platform(running)
    prometheus, nodes = platform.prometheus, platform.cluster.nodes
    platform.use()
    discovery_lists_what_has_metrics(platform)
    wanted = sorted([("blueprint", http_address(node)) for node in nodes] +
                    [(s.name, http_address(s)) for s in platform.members] +
                    [("vault", http_address(platform.vault))])
    check(until_none([wanted], lambda _: [
        found for found in [sorted((t["service"], t["instance"]) for t in prometheus.query("up == 1"))]
        if found != wanted]), "every process is scraped once, one of them with client certificates")

    def without_data(queries):
        platform.work()
        return [query for query in queries if not prometheus.query(query)]
    rules = [rule for group in prometheus.get("rules")["groups"] for rule in group["rules"]]
    metrics = {name for rule in rules for name in METRIC.findall(rule["query"])} - {"chassis_version"}
    # These need backups, tokens or automatic certificates: machine_backup, machine_expiry, entry_acme.
    metrics -= {"chassis_handler_hanging", "chassis_broker_handled_total", "fuse_route_errors_total",
                "fuse_route_requests_total"}  # these need an application: sicknesses
    metrics -= {"chassis_broker_partitions_behind", "chassis_broker_dead_letters_total",
                "chassis_broker_connected", "chassis_broker_skipped_backlog_events"}  # see foreign_kafka_*
    metrics -= {"catalyst_site_findings"}  # needs a site: site_centre
    metrics -= {"drasi_timers_waiting_seconds"}  # needs a source that is behind: drasi_timers
    metrics = {name for name in metrics if not re.match(
        r"blueprint_(backup_|certificate_not|access_token_not)|draco_agent_token_not|fuse_certificate", name)}
    check(len(metrics) > 25 and until_none(metrics, without_data), f"the {len(metrics)} metrics of the rules")
    queries = [target["expr"].replace("$service", ".*").replace("$__rate_interval", "1m")
               for panel in json.loads(read("dashboard.json"))["panels"]
               for target in panel.get("targets", [])
               if "catalyst_site" not in target["expr"]]  # these need a site: sites_guide
    check(len(queries) > 25 and until_none(queries, without_data), f"{len(queries)} queries of the dashboard")
    check(until_none(['catalyst_stream_events{stream="orders"} == 1', 'catalyst_stream_bytes{stream="brief"}',
                      'name:blueprint_instances_healthy:leader{name="echo"} == 1', "blueprint_processes == 5",
                      "blueprint_records >= 3", "sum(chassis_consensus_peer_connected) == 6",
                      "fuse_proxies == 1 and fuse_proxies_behind == 0", "count(fuse_route_unusable) == 1",
                      'chassis_check_state{check="overload"}', 'draft_rpc_client_endpoints{state="ejected"}',
                      "min(chassis_consensus_has_leader) == 1"],
                     without_data), "the numbers are right")
    for service in (nodes[0], platform.catalyst, platform.fuse):
        page = processes.http(service.url("/metrics"), seconds=30)[2].decode()
        done = run(["promtool", "check", "metrics"], page)
        check(done.code == 0, f"promtool accepts the metrics of {service.program} {done.err}")

    follower = platform.cluster.followers()[0]
    dctl_ok(platform.catalyst.address, "streams", "delete", "brief")
    follower.kill()
    platform.echo.kill()
    check(until_none(["DraftServiceDown echo", f"DraftInstanceDown {http_address(platform.echo)}",
                      "DraftRouteUnusable speak", f"DraftNodeDisconnected {follower.name}",
                      "DraftWebhookBlocked hook", "DraftQueryFailed costly"],
                     lambda alerts: set(alerts) - prometheus.alerts()), "real trouble raises its alerts")
    check(until_none(['absent(catalyst_stream_bytes{stream="brief"})'], without_data),
          "the series of a deleted stream ends")
    platform.fuse.stop()  # without a majority each would wait for Blueprint while it stops
    for service in (platform.catalyst, platform.draco, platform.drasi, platform.vault):
        service.kill()
    left = platform.cluster.living()
    left[0].kill()
    wait_for("the loss of the leader", lambda: left[1].metric("chassis_consensus_has_leader") == 0, PATIENCE)
    check("echo" in [t["labels"]["service"] for t in targets(left[1])],
          "a node without a majority still lists the targets, expired ones too")


main(prometheus_watches_a_platform)
