"""Executions with files, as a client and an agent see them over HTTP."""
import contextlib
import glob
import json
import os
import re
import socket
import urllib.parse

from draco import Hub, start_node
from e2e import Failed, processes, run, wait_for
from rest import request_for, rest

ODD = "a b+%41?#&ä'(.txt"  # a name that needs escaping everywhere
SMALL = ["--raft.segment_size=4MiB"]
PROBES = "--draco.objects.probe-interval=300ms"
BRIEF = {"keepFor": "1s"}
SLOW_DISK = {"LD_PRELOAD": f"{processes.BIN}/../tests/e2e/slow_disk/libslow_disk.so"}


def draco(running, *flags, **options):
    return start_node(running, [*SMALL, *flags], **options)


def put(url, content, **headers):
    return processes.http(url, content, {"Content-Type": "application/octet-stream", **headers}, 30, "PUT")[0]


def get(url, **headers):
    status, _, body = processes.http(url, headers=headers, seconds=30)
    return body if status in (200, 206) else status


def ask(node, method, path, body=None):
    return rest(Hub(node), method, path, body)[:2]


def call(node, method, **request):
    return Hub(node).call(method, **request)


def write_private(path, text):
    with open(os.open(path, os.O_CREAT | os.O_WRONLY, 0o600), "w", encoding="utf-8") as f:
        f.write(text)


def signature(node, text):
    """What openssl makes of it, with the key of a lone instance."""
    return run(["sh", "-c", "openssl dgst -sha512 -sign *.pem | base64 -w0"], text,
               cwd=f"{node.data}/keys").out


def store_metric(node, name, store):
    found = re.search(rf'^draco_store_{name}{{store="{store}"}} (\d+)',
                      processes.http(node.url("/metrics"))[2].decode(), re.M)
    return found and int(found[1])


def sickness(node):
    """What /readyz says about stores."""
    text = processes.http(node.url("/readyz"), seconds=30)[2].decode()
    return text if "store '" in text else ""


class Upload:
    """A PUT that the test sends piece by piece."""

    def __init__(self, url, header="Transfer-Encoding: chunked", tls=None):
        at = urllib.parse.urlsplit(url)
        self.socket = socket.create_connection((at.hostname, at.port), 60)
        self.socket = tls.wrap_socket(self.socket, server_hostname=at.hostname) if tls else self.socket
        head = f"PUT {at.path}?{at.query} HTTP/1.1\r\nHost: localhost\r\n{header}\r\n\r\n"
        self.socket.sendall(head.encode())

    def send(self, piece):
        self.socket.sendall(b"%x\r\n%b\r\n" % (len(piece), piece))
        return self

    def status(self):
        with self.socket:
            return int(self.socket.recv(1000).split()[1])


def partial(node):
    return glob.glob(f"{node.data}/objects/.partial-*/*")


def await_sweep(node):
    before = node.metric("draco_objects_sweeps_total") or 0
    wait_for("a whole sweep", lambda: (node.metric("draco_objects_sweeps_total") or 0) >= before + 2)


def await_takeover(cluster):
    """From then on every instance takes and serves every file."""
    def hears_all(node):
        rows = (cluster.status(node) or {}).get("nodes", [])
        return sum(row["role"] in ("leader", "follower") for row in rows) == len(cluster.living())
    wait_for("all connections", lambda: all(map(hears_all, cluster.living())), 90, every=0.1)
    wait_for("files on all instances", lambda: all(
        node.metric("draco_objects_takeovers_pending") == 0 for node in cluster.living()), 90, every=0.1)


class Foreign(processes.Server):
    """Another project's server on a port of loopback."""

    def __init__(self, running, argv, port):
        super().__init__(["sh", "-c", 'exec "$@" </dev/null', "sh", *argv],
                         log=f"{running.directory('log')}/log",
                         env={**os.environ, "PATH": os.environ["PATH"] + ":/usr/sbin"})
        self.remove = self.stop
        running.add(self)
        wait_for(argv[0], lambda: self.listens(port), 240)

    def listens(self, port):
        if not self.alive():
            raise Failed(self.tail())
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port)):
            return True


class Run:
    """An execution of an extension of its own. Its one output is "out"."""

    def __init__(self, node, inputs=("in",), max_bytes=0, version=None, request=None, **profile):
        self.node = node
        extension = call(node, "ExtensionService/Publish", name=os.urandom(8).hex(), versions=[{
            "version": "1.0", "supportsValidation": True, "outputObjects": [{"name": "out"}],
            "inputObjects": [{"name": name, "isRequired": True, "maxBytes": max_bytes} for name in inputs],
            "profiles": [{"name": "default", "executionModel": "agent/v1", **profile}], **(version or {})}])
        self.extension, self.inputs = extension["id"], list(inputs)
        self.code, self.created = ask(node, "POST", "/execution", request_for(extension, **(request or {})))

    @property
    def id(self):
        return self.created["executionId"]

    def accessor(self, name="in"):
        return self.created["provideObjects"][name]["toUpload"]

    def url(self, name="in"):
        return self.accessor(name)["url"]

    def go_on(self):
        code, answer = ask(self.node, "PUT", f"/execution/{self.id}/continue",
                           {"providedObjects": self.inputs})
        return code, answer["message"] if code == 400 else answer

    def status(self):
        return ask(self.node, "GET", f"/execution/{self.id}/status")[1]

    def ended(self):
        return call(self.node, "ExecutionService/Get", executionId=self.id, waitMs=30000)

    def take(self, wait_ms=30000):
        """The job, with its accessors by name under "files"; or None."""
        for job in Hub(self.node).take({"id": self.extension}, waitMs=wait_ms):
            Hub(self.node).beat([job])
            files = job.get("inputObjects", {}) | job["outputObjects"]
            return job | {"files": {name: json.loads(file["accessor"]) for name, file in files.items()}}
        return None

    def report(self, job, status, *outputs):
        Hub(self.node).report(job, status, providedOutputObjects=outputs)

    def result(self):
        return self.status()["outputObjects"]["out"]["toDownload"]

    def reversed(self, name="in"):
        """Continues, lets an agent reverse the input, and returns what the client downloads."""
        code, answer = self.go_on()
        if code != 202:
            raise Failed(f"continue: {code} {answer}")
        job = self.take()
        put(job["files"]["out"]["url"], get(job["files"][name]["url"])[::-1])
        self.report(job, "Succeeded", "out")
        return get(self.result()["url"])


def at(node, url):
    """The same URL at another instance."""
    return re.sub(r":\d+/", f":{node.ports['http']}/", url, count=1)


def upload(url, content):
    """In a cluster the answer is 503 while a member comes or goes."""
    return wait_for("an upload", lambda: (status := put(url, content)) not in (0, 503) and status, 90)


def download(url, **headers):
    return wait_for("a download", lambda: (got := get(url, **headers)) not in (0, 503) and [got], 90)[0]


def queued(node, content):
    """A running execution with this input, and the URL by which its agent reads it."""
    it = Run(node)
    if upload(it.url(), content) != 201 or it.go_on()[0] != 202:
        raise Failed("an input was not taken")
    return it, it.take()["files"]["in"]["url"]
