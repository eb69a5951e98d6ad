"""Containers without an engine: an image that umoci unpacks, run by bubblewrap in network namespaces on
one bridge, with a name server. Nothing reaches the machine's network, and nothing outlives the test."""
import json
import os
import re
import shutil
import signal
import socket
import ssl
import struct
import subprocess
import sys
import textwrap
import threading
import urllib.error
import urllib.request
from pathlib import Path

SOURCE = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(SOURCE / "tests/e2e/lib"))
from e2e import Failed, run  # noqa: E402

GATEWAY = "192.0.2.254"
USER = 65532
WORK = Path("/run/pods")
NO_PROXY = urllib.request.ProxyHandler({})


def skip(lack):
    print(f"skipped {Path(sys.argv[0]).name}: needs {lack}")
    sys.exit(77)


def needs(*programs):
    """Skips this file's cases if a program is missing."""
    if os.getuid() != 0:
        sys.exit("these tests need root, for their namespaces and users: run them with sudo")
    os.environ["PATH"] = f"{os.environ['DRAFT_TOOLS']}:{os.environ['PATH']}:/usr/sbin"
    if missing := [program for program in programs if not shutil.which(program)]:
        skip(", ".join(missing))


def isolate_environment():
    """Forgets the user's proxies, contexts and servers."""
    for name in list(os.environ):
        if name.lower().endswith("_proxy") or name.startswith(("NOMAD_", "HELM_", "DCTL_", "XDG_")):
            del os.environ[name]
    os.environ["HOME"] = str(WORK)


def enter(*programs):
    """Starts this program again, in namespaces of its own. Call it before anything else."""
    needs(*programs)
    if "DRAFT_PODS" not in os.environ:
        os.environ["DRAFT_PODS"] = "1"
        os.execvp("unshare", ["unshare", "--net", "--mount", "--pid", "--mount-proc", "--kill-child",
                              "bash", "-c", '"$@"; exit $?', "-", sys.executable, *sys.argv])
    must("mount", "-t", "tmpfs", "-o", "mode=755", "pods", WORK.parent)
    WORK.mkdir()
    isolate_environment()
    must("ip", "link", "set", "lo", "up")
    must("ip", "link", "add", "name", "lan", "up", "type", "bridge")
    must("ip", "address", "add", f"{GATEWAY}/24", "dev", "lan")


def must(*argv, **options):
    """What the program prints."""
    done = run([str(word) for word in argv], **({"seconds": 300} | options))
    if done.code != 0:
        raise Failed(f"{' '.join(map(str, argv))}: {done.code}\n{done.out[-1500:]}{done.err[-1500:]}")
    return done.out


def printed(words):
    """The one block of commands or of YAML that has these words, in the guide from "Kubernetes" on."""
    guide = (SOURCE / "docs/guide/containers.md").read_text().partition("\n## Kubernetes")[2]
    blocks = [fenced or textwrap.dedent(indented) for fenced, indented in
              re.findall(r"(?m)^```yaml\n((?s:.*?))^```|((?:^    .*\n)+)", guide)]
    found = [block for block in blocks if words in block]
    if len(found) != 1:
        raise Failed(f"{len(found)} blocks of the guide have '{words}'")
    return found[0]


def nomad(verb, nodes):
    return must("nomad", "job", *verb, "-var", "image=localhost/draft", "-var", f"nodes={json.dumps(nodes)}",
                SOURCE / "deploy/draft.nomad.hcl")


def get(url):
    """(status, body). It shows no certificate and verifies none. 0 = no answer."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    try:
        opener = urllib.request.build_opener(NO_PROXY, urllib.request.HTTPSHandler(context=context))
        with opener.open(url, timeout=5) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()
    except OSError as error:
        return 0, str(error)


def folder(name, owner=0, group=0, mode=0o755):
    path = WORK / name
    path.mkdir(parents=True)
    os.chown(path, owner, group)
    path.chmod(mode)
    return path


class Image:
    def __init__(self, layout, name):
        bundle = WORK / f"{name}.image"
        if not bundle.exists():
            must("skopeo", "--insecure-policy", "copy", f"oci:{layout}:{name}", f"oci:{WORK}/copy:{name}")
            must("umoci", "unpack", "--image", f"{WORK}/copy:{name}", bundle)
            bundle.chmod(0o755)
        self.root = bundle / "rootfs"
        self.process = json.loads((bundle / "config.json").read_text())["process"]


class NameServer:
    """Answers for `names`, {name: address}."""

    def __init__(self):
        self.names = {}
        (WORK / "resolv.conf").write_text(f"nameserver {GATEWAY}\n")
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind((GATEWAY, 53))
        self.thread = threading.Thread(target=self.serve, daemon=True)
        self.thread.start()

    def serve(self):
        while True:
            query, sender = self.socket.recvfrom(1500)
            if not query:
                return
            labels, at = [], 12
            while query[at]:
                labels.append(query[at + 1:at + 1 + query[at]].decode().lower())
                at += 1 + query[at]
            address = self.names.get(".".join(labels))
            answers = bool(address) and query[at + 1:at + 3] == b"\0\1"
            reply = query[:2] + struct.pack("!5H", 0x8580 if address else 0x8583, 1, answers, 0, 0)
            reply += query[12:at + 5]
            if answers:
                reply += struct.pack("!HHHIH", 0xc00c, 1, 1, 5, 4) + socket.inet_aton(address)
            self.socket.sendto(reply, sender)

    def remove(self):
        self.socket.sendto(b"", (GATEWAY, 53))
        self.thread.join()
        self.socket.close()


class Network:
    """A network namespace with an address that no other has had."""
    made = 0

    def __init__(self):
        Network.made += 1
        self.address, self.link = f"192.0.2.{Network.made}", f"pod{Network.made}"
        self.holder = subprocess.Popen(["unshare", "--net", "sh", "-c", "echo && exec cat"],
                                       stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.holder.stdout.readline()
        self.prefix = ["nsenter", "--target", str(self.holder.pid), "--net"]
        must("ip", "link", "add", "name", self.link, "up", "master", "lan", "type", "veth",
             "peer", "name", "eth0", "netns", self.holder.pid)
        must(*self.prefix, "ip", "-batch", "-",
             stdin=f"link set lo up\nlink set eth0 up\naddress add {self.address}/24 dev eth0\n")

    def remove(self):
        if self.holder.returncode is None:
            must("ip", "link", "delete", self.link)
            self.holder.communicate()


class Container:
    """Process 1 on a read-only root, without capabilities. `mounts` is [(source, target, read-only)]."""

    def __init__(self, name, image, network, command, env, mounts, directory=None, capabilities=None):
        self.name, self.image, self.network, self.command = name, image, network, command
        self.env = dict(pair.split("=", 1) for pair in image.process["env"]) | env
        self.mounts = [(WORK / "resolv.conf", "/etc/resolv.conf", True), *mounts]
        self.directory = directory or image.process["cwd"]
        self.capabilities = capabilities  # with these it is root
        self.log, self.process = WORK / f"{name}.log", None

    def argv(self, command):
        if self.capabilities is None:
            user = self.image.process["user"]
            words = ["setpriv", f"--reuid={user['uid']}", f"--regid={user['gid']}", "--clear-groups", "bwrap"]
        else:
            words = ["bwrap", "--cap-drop", "ALL", *(w for c in self.capabilities for w in ("--cap-add", c))]
        words += ["--unshare-pid", "--as-pid-1", "--unshare-uts", "--hostname", self.name, "--clearenv",
                  "--ro-bind", self.image.root, "/", "--proc", "/proc", "--dev", "/dev",
                  "--chdir", self.directory]
        for source, target, read_only in self.mounts:
            point = self.image.root / target.lstrip("/")  # as an engine, make what is missing
            if Path(source).is_dir():
                point.mkdir(parents=True, exist_ok=True)
            else:
                point.touch()
            words += ["--ro-bind" if read_only else "--bind", source, target]
        for pair in self.env.items():
            words += ["--setenv", *pair]
        return [str(word) for word in (*self.network.prefix, *words, *command)]

    def execute(self, *command):
        return run(self.argv(command))

    def start(self):
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(self.argv(self.command), stdin=subprocess.DEVNULL, stdout=log,
                                            stderr=log)
        return self

    def keep_running(self):
        if self.process and self.process.poll() is not None:
            self.start()

    def send(self, number):
        pid = self.process.pid
        for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
            os.kill(int(child), number)

    def stop(self, number=signal.SIGTERM):
        """The exit code."""
        process = self.process
        if process and process.poll() is None:
            self.send(number)
        self.process = None
        return process.wait(30) if process else None

    def tail(self, lines=6):
        text = self.log.read_text(errors="replace") if self.log.exists() else ""
        return f"--- {self.name}\n" + "\n".join(line[:330] for line in text.splitlines()[-lines:])

    def remove(self):
        self.stop(signal.SIGKILL)
