#!/usr/bin/python3
"""What Helm renders of the chart. No cluster is asked; tests/pods/kubelet.py runs the chart."""
import os
import re
import shutil
from pathlib import Path

import yaml

import lib  # noqa: F401
from e2e import Failed, check, main, processes, run

HELM = str(Path(os.environ["DRAFT_FOREIGN"]).with_name("helm") / "bin/helm")
CHART = f"{processes.SOURCE}/deploy/helm"
NO_CLUSTER = {"KUBECONFIG": os.devnull}


def templates(values="", chart=CHART):
    """The pods' templates, by service."""
    done = run([HELM, "template", "draft", chart, "--set=image.repository=draft", "--values=-"], stdin=values)
    if done.code != 0:
        raise Failed(done.err)
    return {o["metadata"]["name"].removeprefix("draft-"): o["spec"]["template"]
            for o in yaml.load_all(done.out, yaml.CSafeLoader) if o and o["kind"] == "StatefulSet"}


def container(template):
    return template["spec"]["containers"][0]


def delays(pods):
    return {name: container(pod)["readinessProbe"].get("initialDelaySeconds") for name, pod in pods.items()}


def a_pod_is_ready_only_when_its_name_resolves(running):
    pods, clusters = templates(), ("blueprint", "catalyst", "draco", "drasi")
    version = re.search(r"project\(draft VERSION (\S+)", Path(processes.SOURCE, "CMakeLists.txt").read_text())
    check(container(pods["fuse"])["image"] == f"draft:{version[1]}", "the chart names this version")
    check(delays(pods) == dict.fromkeys((*clusters, "fuse"), 35) | {"console": None}, "after 35 s")
    check(delays(templates("{dnsCacheSeconds: 0, fuse: {replicas: 1}}")) ==
          dict.fromkeys(clusters, 5) | {"fuse": None, "console": None}, "a lone Fuse has nothing to wait for")
    check(templates("blueprint: {replicas: 5}") == pods, "more replicas restart no pod")


def a_pod_template_is_merged(running):
    plain, pods = templates()["draco"], templates("""
defaults:
  podTemplate:
    metadata: {labels: {team: a}}
    spec:
      priorityClassName: high
      securityContext: {runAsUser: null, fsGroup: 1000660000}
      containers: [{env: [{name: A, value: "1e3"}, {name: DRAFT_SERVICE_ENV, valueFrom: {x: 1}}]}]
draco:
  podTemplate:
    spec:
      securityContext: {runAsGroup: null}
      volumes: [{name: tmp, emptyDir: {medium: Memory}}]
      containers: [{name: side, image: s}, {env: [{name: A, value: b}], livenessProbe: {periodSeconds: 7}}]
""")
    draco, spec = container(pods["draco"]), pods["draco"]["spec"]
    check(pods["draco"]["metadata"]["labels"] == plain["metadata"]["labels"] | {"team": "a"} and
          draco["livenessProbe"] == container(plain)["livenessProbe"] | {"periodSeconds": 7} and
          spec["priorityClassName"] == "high", "maps are merged")
    check(not {"runAsUser", "runAsGroup"} & set(spec["securityContext"]) and
          repr(spec["securityContext"]["fsGroup"]) == "1000660000", "null removes a key")
    check(draco["env"][-1] == {"name": "A", "value": "b"} and len(draco["env"]) == len(
        container(plain)["env"]) + 1 and {"name": "DRAFT_SERVICE_ENV", "valueFrom": {"x": 1}} in draco["env"]
        and len(spec["volumes"]) == len(plain["spec"]["volumes"]), "items are added or replaced by name")
    check([c["name"] for c in spec["containers"]] == ["draco", "side"] and
          container(pods["fuse"])["env"][-1]["value"] == "1e3", "a service's changes stay with it")


def the_values_of_0_8_0_still_work(running):
    """With --reuse-values, Helm uses the earlier chart's defaults, which lack the new values."""
    chart = shutil.copytree(CHART, Path(running.directory("chart"), "chart"))
    defaults = yaml.safe_load((chart / "values.yaml").read_text())
    del defaults["dnsCacheSeconds"], defaults["defaults"]["podTemplate"]
    defaults["defaults"] |= {"podAnnotations": {}, "nodeSelector": {}, "tolerations": []}
    (chart / "values.yaml").write_text(yaml.safe_dump(defaults))
    pods = templates("{defaults: {podAnnotations: {a: b}, nodeSelector: {c: d}}, "
                     "drasi: {tolerations: [{operator: Exists}]}}", str(chart))
    drasi = pods["drasi"]
    check((drasi["metadata"]["annotations"], drasi["spec"]["nodeSelector"], drasi["spec"]["tolerations"]) ==
          ({"a": "b"}, {"c": "d"}, [{"operator": "Exists"}]), "annotations, selectors and tolerations")
    check(delays(pods)["drasi"] == 35, "new values have their defaults")


def helm_refuses_mistakes(running):
    check(run([HELM, "lint", "--strict", CHART, "--set=image.repository=draft"]).code == 0, "helm lint")
    for setting, cause in (("image.tag=1", "set image.repository"), ("blueprint.replica=5", "replica"),
                           ("blueprint.replicas=0", "minimum"), ("fuse.podTemplate.labels.a=b", "labels"),
                           ("image.repository=a,blueprint.shrinkTo=1", "would confirm a later mistake"),
                           ("image.repository=a,blueprint.enabled=false", "every other service needs it"),
                           ("image.repository=a,drasi=null", "drasi has no value"),
                           ("image.repository=a,fuse.service=null", "fuse.service has no value"),
                           ("image.repository=a,draco.storage=20GB", 'draco.storage is "20GB", which is not'),
                           ("image.repository=a,fuse.resources.limits.memory=1gb", "limits.memory of fuse")):
        done = run([HELM, "template", CHART, f"--set={setting}"])
        check(done.code != 0 and cause in done.err, f"{setting} is refused")


def helm_passes_values_on_as_they_were_written(running):
    def install(values):
        return run([HELM, "install", "draft", CHART, "--dry-run=client",
                    "--set=image.repository=draft", "--values=-"], stdin=values, env=NO_CLUSTER)
    check("image: draft:20261229" in install("image: {tag: 20261229}").out, "a tag of many digits")
    blueprint = container(templates("defaults: {env: {A: 1000000}}")["blueprint"])
    check({"name": "A", "value": "1000000"} in blueprint["env"], "a large number stays as it was written")
    check("put it in quotes" in install("image: {tag: 1.10}").err, "a tag that would lose a digit is refused")
    check(templates("{draco: {storage: 1.5Ti}, drasi: {enabled: false, storage: 20GB}, defaults: {resources:"
                    " {limits: {cpu: 0.5, memory: 2000000000}}}}"), "quantities pass, and unused values")
    out = install("fuse: {service: {loadBalancerSourceRanges: [192.0.2.0/24], externalTrafficPolicy: Local,"
                  " externalTraficPolicy: Local}}").out
    check('loadBalancerSourceRanges: ["192.0.2.0/24"]' in out and 'externalTrafficPolicy: "Local"' in out,
          "the restrictions of a load balancer")
    check(re.findall(r"^WARNING: (\S+) has no effect", out, re.M) == ["fuse.service.externalTraficPolicy"],
          "the notes name a misspelt key")
    unused = ('{defaults: {replicas: 1, storage: 50Gi}, draco: {url: a}, fuse: {service: {"a\\nb": c}},'
              ' console: {replicas: 2}}')
    out = run([HELM, "template", CHART, "--set=image.repository=draft", "--values=-"], stdin=unused).out
    check(re.findall(r"^# WARNING: (\S+) has no effect", out, re.M) ==
          ["defaults.replicas", "defaults.storage", "draco.url", "fuse.service.a?b", "console.replicas"],
          "helm template names values without effect")


def the_guide_keeps_no_backup_that_was_cut(running):
    guide = Path(CHART, "../../docs/guide/containers.md").read_text()
    commands = next(block for block in guide.split("\n\n") if "cluster backup -" in block)
    kubectl = 'kubectl() { printf ab; [[ $* = *draco ]] || printf c; echo "backed up 3 bytes, up" >&2; }\n'
    folder = Path(running.directory("backups"))
    done = run(["bash", "-c", kubectl + commands], cwd=folder)
    check(sorted(file.stem for file in folder.glob("*.draft")) == ["blueprint", "catalyst", "drasi"] and
          "no backup of draco" in done.out, "only whole files get their names")


if not os.access(HELM, os.X_OK):
    print("skipped: needs helm")
    raise SystemExit(77)
main(a_pod_is_ready_only_when_its_name_resolves, a_pod_template_is_merged, the_values_of_0_8_0_still_work,
     helm_refuses_mistakes, helm_passes_values_on_as_they_were_written,
     the_guide_keeps_no_backup_that_was_cut)
