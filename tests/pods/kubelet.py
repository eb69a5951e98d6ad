#!/usr/bin/python3
"""The commands of the guide's section on Kubernetes run as they are printed, under a real kubelet."""
import json
import os
import re
import shutil
import time
import urllib.parse

import cluster
from cluster import kubectl, pods
from sandbox import SOURCE, WORK, get, must, printed
from e2e import SPEAK, Failed, check, main, note, processes, run, wait_for
from worker import Worker

CLUSTERS = {"blueprint": 2221, "catalyst": 2220, "draco": 2230, "drasi": 2240}
HOME = WORK / "user"  # where the commands are typed
VERSION = re.search(r"appVersion: (\S+)", (SOURCE / "deploy/helm/Chart.yaml").read_text())[1]
UPGRADE = "helm upgrade draft deploy/helm -n shop --reuse-values"


def shell(commands):
    """What the commands print. Each must succeed."""
    began = time.monotonic()
    out = must("bash", "-e", "-o", "pipefail", "-c", commands, cwd=HOME, seconds=1200)
    note(f"{time.monotonic() - began:.0f} s: {commands.strip().splitlines()[-1][:100]}")
    return out


def dctl(*words, service="blueprint"):
    """Runs dctl in the pods' network, because the console's pod is replaced in a rollout."""
    nodes = ",".join(f"draft-{service}-{i}.draft.shop.svc:{CLUSTERS[service]}" for i in range(3))
    return run(["dctl", *words, "--endpoint", nodes], cwd=HOME / "secrets/operator")


def ask(*words, **options):
    """Repeats dctl until it succeeds, and returns its output."""
    last = []

    def succeeds():
        last[:] = [dctl(*words, **options)]
        return last[0].code == 0
    try:
        wait_for(f"dctl {' '.join(words)}", succeeds, 180, 1)
    except Failed as failure:
        raise Failed(f"{failure}: {last[0].out}{last[0].err}") from None
    return last[0].out


def await_voters(n, services=CLUSTERS):
    def has_voters(service):
        nodes = json.loads(ask("cluster", "status", "-o", "json", service=service))["nodes"]
        return len(nodes) == sum(node["connected"] and not node["learner"] for node in nodes) == n
    for service in services:
        wait_for(f"{n} voters of {service}", lambda: has_voters(service), 240, 2)


def await_ready():
    def all_are_ready():
        sets = json.loads(kubectl("get", "statefulsets", "-o", "json"))["items"]
        ready = [name for name, pod in pods().items() if name.startswith("draft-") and any(
            c["type"] == "Ready" and c["status"] == "True" for c in pod["status"].get("conditions", []))]
        return len(ready) == sum(s["spec"]["replicas"] for s in sets)
    wait_for("ready pods", all_are_ready, 400, 5)


def call_echo(entry):
    """The status of a call through the entry port's Service."""
    url = f"http://{entry}/{SPEAK}"
    return processes.http(url, b'{"input":"hi"}', {"content-type": "application/json"})[0]


class Load(Worker):
    """Writes a record and an event each second, and tries each only once."""

    def __init__(self, release, entry=None):
        super().__init__()
        self.release, self.entry, self.failures, self.steps = release, entry, [], 0
        self.start()

    def step(self):
        name = f"n{time.time_ns()}"
        self.steps += 1
        for service, words in (("blueprint", ("kv", "set", name, "v")),
                               ("catalyst", ("events", "produce", "--type", "t", name))):
            done = dctl(*words, "--timeout=5s", service=service)
            if done.code == 0:
                self.release.written[service].add(name)
            else:
                self.failures.append(f"{time.strftime('%T')} {service}: {done.err.strip()[:200]}")
        if self.entry and (status := call_echo(self.entry)) != 200:
            self.failures.append(f"{time.strftime('%T')} the entry port: {status}")
        self.stopping.wait(1)

    def has_no_failure(self, text):
        self.finish()
        check(self.steps > 10 and not self.failures,
              "\n".join([f"{text}: {len(self.failures)} failures in {self.steps} rounds", *self.failures]))

    def remove(self):
        self.finish()


class Release:
    """The Helm release of the guide, and what was acknowledged in it. It goes with the case."""

    def __init__(self, running, tools="DRAFT_TOOLS"):
        self.running, self.written = running, {"blueprint": set(), "catalyst": set()}
        running.add(cluster.start_controllers(os.environ[tools]))
        HOME.mkdir()
        (HOME / "deploy").symlink_to(SOURCE / "deploy")
        running.add(self)

    def load(self, entry=None):
        return self.running.add(Load(self, entry))

    def has_all_writes(self, text):
        records = ask("kv", "list", "--keys")
        events = ask("events", "consume", "default", "--from", "earliest", "--until-end", "-o", "json",
                     service="catalyst")
        lost = [(service, name) for service, found in (("blueprint", records), ("catalyst", events))
                for name in self.written[service] if name not in found]
        check(all(self.written.values()) and not lost,
              f"{text}: {sum(map(len, self.written.values()))} writes are there {lost or ''}")

    def show_log(self):
        print(run(["kubectl", "--namespace=shop", "get", "pods", "-o", "wide"]).out)
        print(run(["kubectl", "--namespace=shop", "logs", "--selector=app.kubernetes.io/instance=draft",
                   "--prefix", "--tail=4"]).out)

    def remove(self):
        run(["kubectl", "delete", "namespace", "shop", "--timeout=4m"], seconds=300)
        shutil.rmtree(HOME)


def entry_address():
    return kubectl("get", "service", "draft-entry", "-o", "jsonpath={.spec.clusterIP}")


def console_finds_nothing():
    def findings():
        done = run(["kubectl", "-n", "shop", "exec", "draft-console-0", "--", "dctl", "status", "-o", "json"])
        found = {f["id"] for f in done.json()["findings"]} if done.out else {done.err}
        return {name for name in found if not name.startswith("no-access-rules")}
    try:
        wait_for("a status without findings", lambda: not findings(), 180, 5)
    except Failed:
        raise Failed(f"dctl status finds {findings()}") from None
    check(True, "dctl status finds nothing")


def install(release):
    shell(printed("kubectl create namespace"))
    said = run(["kubectl", "label", "namespace", "shop", "pod-security.kubernetes.io/enforce=restricted"])
    check(said.code == 0 and not said.err, f"the pods meet the level restricted, which now holds {said.err}")
    invite, forward = printed("port-forward").splitlines()
    check(shell(invite).startswith("https://localhost:2300/login#"), "the console invites")
    server = release.running.add(processes.Server(forward.split(), log=f"{WORK}/forward.log"))
    wait_for("the console", lambda: get("https://127.0.0.1:2300/")[0] == 200, 60, 0.5)
    server.stop()
    shell(printed("--dry-run=client"))


def add_a_service(release):
    shell(printed("dctl release").splitlines()[-1])  # its image is on the node already
    kubectl("create", "-f", "-", stdin=printed("kind: Deployment"))
    kubectl("rollout", "status", "deployment/echo", "--timeout=4m")
    entry = entry_address()
    wait_for("an answer of echo", lambda: call_echo(entry) == 200, 120, 1)
    check("hi" in ask("call", SPEAK, "-d", '{"input":"hi"}', "--service=echo"),
          "the guide's service answers at the entry port, and by its name")
    console_finds_nothing()


def scrape(release):
    shell(printed("--service prometheus"))
    (HOME / "tls").symlink_to("secrets/prometheus")
    (HOME / "prometheus.yml").write_text("global: {scrape_interval: 5s}\n" + printed("scrape_configs"))
    server = release.running.add(processes.Server(
        ["prometheus", "--config.file=prometheus.yml", f"--storage.tsdb.path={HOME}/metrics",
         "--web.listen-address=127.0.0.1:9090"], cwd=HOME, log=f"{WORK}/prometheus.log"))
    query, wanted = urllib.parse.quote('sum(up{job="draft"}) unless count(up == 0)'), len(pods())
    wait_for("Prometheus' scrapes", lambda: f',"{wanted}"]' in get(
        f"http://127.0.0.1:9090/api/v1/query?query={query}")[1], 120, 2)
    check(True, f"Prometheus scrapes all {wanted} pods")
    server.stop()


def roll_out(release, with_echo=True):
    user = "{securityContext: {runAsUser: 4321, runAsGroup: null, fsGroup: 4321}}"
    (HOME / "pods.yaml").write_text(printed("podTemplate:") + f"fuse:\n  podTemplate:\n    spec: {user}\n")
    load = release.load(entry_address() if with_echo else None)
    shell(printed("-f pods.yaml"))
    load.has_no_failure("a rollout")
    check(all(pod["metadata"]["labels"].get("team") == "platform" for name, pod in pods().items()
              if name.startswith("draft-")), "all pods were replaced, and Fuse runs as another user")


def lose_volumes(*names):
    kubectl("delete", "pvc", "--wait=false", *(f"data-{name}" for name in names))
    kubectl("delete", "pod", *names)


def lose_one_volume_each(release):
    load = release.load()
    lose_volumes(*(f"draft-{service}-0" for service in CLUSTERS))
    await_ready()
    await_voters(3)
    load.finish()
    release.has_all_writes("each first node has lost its volume, and votes again")


def delete_all_pods(release):
    load = release.load()
    kubectl("delete", "pods", "--all")
    await_ready()
    await_voters(3)
    load.finish()
    release.has_all_writes("all pods were deleted")


def recover(release):
    lost = ["draft-blueprint-1", "draft-blueprint-2"]
    lose_volumes(*lost)
    wait_for("two waiting nodes", lambda: all("has a cluster, but no leader answers" in run(
        ["kubectl", "-n", "shop", "logs", name]).out for name in lost), 240, 3)
    check("may be lost" in shell(printed("--recover")), "the recovery shows its report")
    await_voters(3, ["blueprint"])
    release.has_all_writes("two empty nodes have joined the survivor")


def grow_and_shrink(release):
    before = {pod["metadata"]["uid"] for pod in pods().values()}
    load = release.load()
    shell(printed("blueprint.replicas=5"))
    await_voters(5, ["blueprint"])
    done = run([*UPGRADE.split(), "--set=blueprint.replicas=3"], cwd=HOME)
    check(done.code != 0 and "blueprint.shrinkTo=3" in done.err, "fewer replicas are refused")
    shell(printed("shrinkTo=3"))
    await_voters(3, ["blueprint"])
    load.has_no_failure("three nodes become five, and three again")
    check(before <= {pod["metadata"]["uid"] for pod in pods().values()}, "no other pod was replaced")


def back_up_and_restore(release):
    shell(printed("cluster backup -"))
    check(len(list(HOME.glob("*.draft"))) == 4, "four backups have left the cluster")
    shell(printed("helm uninstall"))
    check(not kubectl("get", "pvc", "-o", "name"), "all volumes are gone")
    check(shell(printed("--restore -")).count("restored: ") == 4, "four backups are restored")
    await_voters(3)
    release.has_all_writes("the restored clusters have three voters")
    entry = entry_address()
    wait_for("an answer of echo", lambda: call_echo(entry) == 200, 180, 1)


STEPS = (install, add_a_service, scrape, lose_one_volume_each, recover, grow_and_shrink, back_up_and_restore,
         roll_out, delete_all_pods)


def the_guide_works_as_printed(running):
    release = Release(running)
    for step in STEPS:
        step(release)


def growing_and_a_rollout_fail_no_write_on_1_33(running):
    """Its controllers ignore minReadySeconds when pods start in parallel, so they are the fastest."""
    release = Release(running, "DRAFT_EARLIER_TOOLS")

    def replicas(n):
        return " --set " + ",".join(f"{service}.replicas={n}" for service in CLUSTERS)
    shell(printed("kubectl create namespace").replace(" --wait", " --wait" + replicas(1)))
    load = release.load()
    shell(f"{UPGRADE} --wait --timeout 15m {replicas(3)}")
    await_voters(3)
    load.has_no_failure("one node becomes three")
    roll_out(release, with_echo=False)
    release.has_all_writes("three nodes vote")


def prepare_cluster():
    os.environ["PATH"] = f"{processes.BIN}:{os.environ['PATH']}"
    must("dctl", "release", "--from", os.environ["DRAFT_BUILD"], "--to", WORK / "dist", "echo", seconds=600)
    cluster.import_image(WORK / "dist", "echo", "registry.example.com/echo:0.1.0")
    cluster.import_image(os.environ["DRAFT_LAYOUT"], "draft", f"registry.example.com/draft:{VERSION}")
    cluster.make_volumes()


if __name__ == "__main__":
    cluster.enter()
    prepare_cluster()
    main(the_guide_works_as_printed, growing_and_a_rollout_fail_no_write_on_1_33)
