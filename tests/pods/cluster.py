"""The Kubernetes cluster of cluster.sh, as the tests use it: controllers, images and volumes."""
import json
import os
import sys
from pathlib import Path

import sandbox
from sandbox import WORK, must
from e2e import processes, run, wait_for

NODE = WORK / "node"
PROGRAMS = ("kubelet", "kube-apiserver", "kubectl", "helm", "coredns", "containerd", "runc", "etcd",
            "conntrack", "iptables", "/usr/lib/cni/bridge", "skopeo", "prometheus")
VOLUMES = 60  # none is used twice


def enter():
    """Starts this program again, beside a new cluster. Call it before anything else."""
    sandbox.needs(*PROGRAMS)
    if not Path("/sys/fs/cgroup/memory/tasks").exists():
        sandbox.skip("cgroup v1")
    if "DRAFT_CGROUP" not in os.environ:
        script = str(Path(__file__).with_name("cluster.sh"))
        os.execv(script, [script, sys.executable, *sys.argv])
    sandbox.isolate_environment()


def on_node(*argv):
    return must("nsenter", "--all", "--target", (NODE / "pid").read_text().strip(), *argv)


def kubectl(*words, **options):
    return must("kubectl", "--namespace=shop", *words, **options)


def pods():
    return {pod["metadata"]["name"]: pod for pod in json.loads(kubectl("get", "pods", "-o", "json"))["items"]}


def import_image(layout, name, reference):
    """Gives the node an image as if it had been pulled from there."""
    archive = NODE / "image.tar"
    must("skopeo", "--insecure-policy", "copy", f"oci:{layout}:{name}", f"oci-archive:{archive}:{reference}")
    archive.chmod(0o644)
    on_node("ctr", "--namespace=k8s.io", "images", "import", archive)
    archive.unlink()


def make_volumes():
    """Volumes of the kind "local" get the pod's fsGroup, as those of a cloud do."""
    paths = [f"/var/lib/volumes/{i}" for i in range(VOLUMES)]
    on_node("mkdir", "--parents", *(f"{path}/lost+found" for path in paths))
    anywhere = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}
    items = [{"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": f"volume-{i}"},
              "spec": {"storageClassName": "local", "capacity": {"storage": "20Gi"}, "local": {"path": path},
                       "accessModes": ["ReadWriteOnce"],
                       "nodeAffinity": {"required": {"nodeSelectorTerms": [anywhere]}}}}
             for i, path in enumerate(paths)]
    items.append({"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass",
                  "provisioner": "kubernetes.io/no-provisioner", "volumeBindingMode": "WaitForFirstConsumer",
                  "metadata": {"name": "local",
                               "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}})
    kubectl("create", "--validate=false", "-f", "-",
            stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))


def start_controllers(tools):
    """Starts the kube-controller-manager of this folder. Exchanging it would replace all pods."""
    server = processes.Server(
        [f"{tools}/kube-controller-manager", f"--kubeconfig={NODE}/kubeconfig", "--leader-elect=false",
         "--secure-port=0", f"--service-account-private-key-file={NODE}/key", f"--root-ca-file={NODE}/crt",
         f"--flex-volume-plugin-dir={WORK}/plugins"], log=f"{NODE}/log/controllers")
    wait_for("a ready node", lambda: run(
        ["kubectl", "wait", "--for=condition=Ready", "node/node", "--timeout=30s"]).code == 0, 240, 1)
    return server
