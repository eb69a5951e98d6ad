#!/usr/bin/python3
"""The tools of Compose, Helm, Kubernetes and Nomad accept the files of deploy/. No engine, kubelet or
Nomad agent runs."""
import json
import re
import shutil

import sandbox
from sandbox import GATEWAY, SOURCE, WORK, helm_template, must, nomad
from e2e import check, main, processes, run, wait_for


def the_files_name_this_version(running):
    version = re.search(r"project\(draft VERSION (\S+)", (SOURCE / "CMakeLists.txt").read_text())[1]
    check(f'image: "localhost/draft:{version}"' in helm_template(), "the chart")
    images = must("docker-compose", "--file", SOURCE / "deploy/compose.yaml", "config", "--images")
    check(set(images.split()) == {f"localhost/draft:{version}"}, "Compose, which accepts its file")


def nomad_accepts_the_job(running):
    for nodes in (["n1"], ["n1", "n2", "n3", "n4", "n5"]):
        check("Job validation successful" in nomad(["validate"], nodes), f"for {len(nodes)} nodes")


def nomad_waits_for_a_stop(running):
    """As in the packages' units, a stop has 20 s more than its drain."""
    for group in json.loads(nomad(["run", "-output"], ["n1"]))["Job"]["TaskGroups"]:
        task = group["Tasks"][0]
        drain = int(task["Env"].get("DRAFT_SERVICE_DRAIN_GRACE", "25s").removesuffix("s"))
        check(drain + 20 <= task["KillTimeout"] / 1e9 <= 30, f"{group['Name']}, within max_kill_timeout")


def helm_refuses_mistakes(running):
    chart = str(SOURCE / "deploy/helm")
    must("helm", "lint", "--strict", chart, "--set=image.repository=localhost/draft")
    for setting, cause in (("image.tag=1", "set image.repository"), ("blueprint.replica=5", "replica"),
                           ("blueprint.replicas=0", "minimum")):
        done = run(["helm", "template", chart, f"--set={setting}"])
        check(done.code != 0 and cause in done.err, f"{setting} is refused")
    check('value: "1000000"' in helm_template("defaults.env.DRAFT_SERVICE_TRACING_RATE=1000000"),
          "a large number stays as it was written")


def helm_passes_values_on_as_they_were_written(running):
    def install(values):
        return run(["helm", "install", "draft", str(SOURCE / "deploy/helm"), "--dry-run=client",
                    "--set=image.repository=draft", "--values=-"], stdin=values)
    check('image: "draft:20261229"' in install("image: {tag: 20261229}").out, "a tag of many digits")
    check("put it in quotes" in install("image: {tag: 1.10}").err, "a tag that would lose a digit is refused")
    out = install("fuse: {service: {loadBalancerSourceRanges: [192.0.2.0/24], externalTrafficPolicy: Local,"
                  " externalTraficPolicy: Local}}").out
    check('loadBalancerSourceRanges: ["192.0.2.0/24"]' in out and 'externalTrafficPolicy: "Local"' in out,
          "the restrictions of a load balancer")
    check(out.count("WARNING") == 1 and "fuse.service.externalTraficPolicy has no effect" in out,
          "a misspelt key is named")


def start_api_server(running):
    """The start of a command of kubectl."""
    must("openssl", "genrsa", "-out", WORK / "accounts.key", "2048")
    (WORK / "tokens").write_text("test,admin,1,system:masters\n")
    running.add(processes.Server(["etcd", f"--data-dir={WORK}/etcd"], log=f"{WORK}/etcd.log"))
    server = processes.Server(
        ["kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", f"--cert-dir={WORK}/certificates",
         "--bind-address=127.0.0.1", f"--advertise-address={GATEWAY}", f"--token-auth-file={WORK}/tokens",
         "--service-cluster-ip-range=198.51.100.0/24", "--service-account-issuer=https://localhost",
         f"--service-account-key-file={WORK}/accounts.key",
         f"--service-account-signing-key-file={WORK}/accounts.key"], log=f"{WORK}/api.log")
    running.add(server)
    kubectl = ["kubectl", "--server=https://127.0.0.1:6443", "--token=test", "--insecure-skip-tls-verify"]
    wait_for("the API server", lambda: not server.alive() or (
        sandbox.get("https://127.0.0.1:6443")[0] and run([*kubectl, "get", "--raw=/readyz"]).code == 0), 240)
    check(server.alive(), "kube-apiserver runs" if server.alive() else server.tail())
    return [*kubectl, "--namespace=shop", "--warnings-as-errors"]


def kubernetes_accepts_the_chart_and_its_upgrade(running):
    kubectl = start_api_server(running)
    must(*kubectl, "create", "-f", "-", stdin=json.dumps({
        "apiVersion": "v1", "kind": "Namespace",
        "metadata": {"name": "shop", "labels": {"pod-security.kubernetes.io/warn": "restricted"}}}))
    must(f"{processes.BIN}/dctl", "machine", "secrets", "--host=*.draft.shop.svc", f"--to={WORK}/secrets")
    for name, folder in (("platform", "platform"), ("draco-keys", "platform/draco-keys")):
        must(*kubectl, "create", "secret", "generic", f"draft-{name}", f"--from-file={WORK}/secrets/{folder}")
    earlier = shutil.copytree(SOURCE / "deploy/helm", WORK / "earlier")
    (earlier / "Chart.yaml").write_text(re.sub(r"(?m)^(version|appVersion): .*", r"\1: 0.0.1",
                                               (earlier / "Chart.yaml").read_text()))
    apply = [*kubectl, "apply", "-f", "-"]
    made = must(*apply, stdin=helm_template(chart=earlier))
    check(made.count("statefulset.apps/") == 6, "it is installed at the restricted level, without a warning")
    changed = must(*apply, stdin=helm_template("blueprint.replicas=5", "draco.env.DRAFT_SERVICE_WORKERS=4"))
    check("draft-blueprint configured" in changed, "another version and size change no immutable field")
    guide = (SOURCE / "docs/guide/containers.md").read_text()
    check("created" in must(*apply, stdin=re.search(r"(?s)```yaml\n(.*?)```", guide)[1]),
          "so is the service of the guide")
    weak = helm_template().replace("allowPrivilegeEscalation: false", "allowPrivilegeEscalation: true")
    check("restricted" in run([*apply, "--dry-run=server"], stdin=weak).err, "a weaker pod would be noticed")


sandbox.enter()
main(the_files_name_this_version, nomad_accepts_the_job, nomad_waits_for_a_stop, helm_refuses_mistakes,
     helm_passes_values_on_as_they_were_written, kubernetes_accepts_the_chart_and_its_upgrade)
