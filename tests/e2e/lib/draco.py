"""Instances of Draco for a test, and their RPCs as JSON."""
import itertools
import json
import os
import shutil
import subprocess

from e2e import Failed, check, client, extensions_pb as pb, processes, status_of, stored

API = "/draft.extensions.v1"
RSA_KEYS = itertools.count()


def place_rsa_key(directory, name):
    """No two of a test are the same. The tests share them, because each takes a while to make."""
    made = processes.shared("rsa", next(RSA_KEYS), lambda out: subprocess.run(
        ["openssl", "genrsa", "-out", f"{out}/key.pem", "2048"], capture_output=True, check=True))
    os.makedirs(directory, mode=0o700, exist_ok=True)
    shutil.copy(f"{made}/key.pem", f"{directory}/{name}.pem")


def make_key(directory, name="k1"):
    place_rsa_key(directory, name)  # first: Draco finds a key by its secret
    with open(os.open(f"{directory}/{name}.secret", os.O_CREAT | os.O_WRONLY, 0o600), "wb") as f:
        f.write(os.urandom(32).hex().encode())


def start_node(running, flags=(), **options):
    """A single instance, which finds the RSA half of its first key ready."""
    node = running.add(processes.service("draco", flags, **options))
    if not os.path.exists(node.data):
        os.makedirs(node.data, mode=0o700)
        place_rsa_key(f"{node.data}/keys", "0")
    return node.start()


def start_one(running, flags=(), **options):
    """A single instance, as a Hub."""
    return Hub(start_node(running, flags, **options))


def start_cluster(running, nodes=3, flags=(), start=True):
    """A processes.Cluster whose instances have a common key."""
    keys = running.directory("keys")
    make_key(keys)
    cluster = running.add(processes.Cluster(nodes, [f"--draco.keys={keys}", *flags], start=False))
    for node in cluster.nodes:
        node.program = "draco"
    if start:
        cluster.start()
    return cluster


def restart_later(node, seconds):
    """With a clock that is so far ahead."""
    node.stop()
    node.env = {"LD_PRELOAD": f"{processes.BIN}/libclock_ahead.so", "CLOCK_AHEAD_S": str(seconds)}
    return node.start()


def ids(executions):
    return [e["executionId"] for e in executions]


def put(accessor, content=b"content"):
    """The HTTP status of an upload."""
    return processes.http(json.loads(accessor)["url"], content, seconds=30, method="PUT")[0]


def watch(connection, **fields):
    """Execution messages, one by one."""
    for page in connection.server_stream(f"{API[1:]}.ExecutionService/Watch", pb.ListRequest(**fields),
                                         pb.ListResponse, 60):
        yield from page.executions


def events(catalyst):
    with client(catalyst.address) as c:
        code, found = status_of(lambda: stored(c, "executions"))
    return [delivery.event for delivery in found] if code == "OK" else []


class Refused(Failed):
    def __init__(self, method, answer):
        super().__init__(f"{method}: {answer}")
        self.code, self.message = answer["code"].upper(), answer.get("message", "")


def refuses(call, code, words, text):
    try:
        got, message = "OK", str(call())
    except Refused as error:
        got, message = error.code, error.message
    words = [words] if isinstance(words, str) else words
    check(got == code and all(w in message for w in words), f"{text}: {got} ({message[:200]!r})")


class Hub:
    """Calls one instance. Executions, jobs and extensions are the dictionaries that it answers."""

    def __init__(self, node, headers=None):
        self.node, self.headers = node, headers or {}

    def call(self, method, **request):
        status, _, body = processes.http(
            self.node.url(f"{API}.{method}"), json.dumps(request).encode(),
            headers={"content-type": "application/json", **self.headers}, seconds=70)
        if status != 200:
            raise Refused(method, json.loads(body) if status else {"code": "unavailable"})
        return json.loads(body)

    def publish(self, name, profile=None, **version):
        profiles = [{"name": "default", "executionModel": "agent/v1", **(profile or {})}]
        return self.call("ExtensionService/Publish", name=name,
                         versions=[{"version": "1.0", "profiles": profiles, **version}])

    def create(self, extension, **fields):
        return self.call("ExecutionService/Create", extensionId=extension["id"],
                         extensionVersionId=extension["versions"][0]["id"], **fields)

    def on(self, method, execution, **fields):
        """Get, Continue, Cancel or Retry."""
        return self.call(f"ExecutionService/{method}", executionId=execution["executionId"], **fields)

    def get(self, execution, **fields):
        return self.on("Get", execution, **fields)

    def take(self, extension, agent="agent", **fields):
        return self.call("AgentService/Take", agent=agent, extensions=[extension["id"]],
                         **fields).get("jobs", [])

    def beat(self, jobs, agent="agent", **fields):
        """The attempts that have to stop."""
        running = [{"executionId": j["executionId"], "attempt": j["attempt"]} for j in jobs]
        return self.call("AgentService/Beat", agent=agent, running=running, **fields).get("stop", [])

    def report(self, job, status="", **fields):
        return self.on("Report", job, statusUpdateKey=job.get("statusUpdateKey", ""), status=status,
                       **fields)

    def executions(self, **fields):
        """Of all pages."""
        found, token = [], ""
        while True:
            page = self.call("ExecutionService/List", pageToken=token, **fields)
            found += page.get("executions", [])
            token = page.get("nextPageToken")
            if not token:
                return found

    def metric(self, name):
        lines = processes.http(self.node.url("/metrics"))[2].decode().splitlines()
        return next(float(line.split()[-1]) for line in lines if line.startswith(name + " "))
