"""Draft's programs as processes, for tests and benchmarks: workplaces, free ports, waiting on
conditions, services, and Blueprint clusters of one or three nodes on loopback."""
from __future__ import annotations

import atexit
import contextlib
import fcntl
import hashlib
import json
import os
import random
import re
import resource
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Sequence
from typing import Any

BIN = os.environ["DRAFT_BIN"]
SOURCE = os.environ["DRAFT_SOURCE"]
TMP = os.environ["DRAFT_TMP"]
TICK = os.sysconf("SC_CLK_TCK")
ONE_PORT = "DRAFT_TEST_ONE_PORT" in os.environ  # services run without gRPC's own server
BACK_OFF_S = 0.4  # the longest pause that wait_for makes to save processor time


class Failed(Exception):
    """What was wanted did not happen."""


def workdir(name: str) -> str:
    os.makedirs(TMP, exist_ok=True)
    return tempfile.mkdtemp(prefix=f"{name}-", dir=TMP)


def rmtree(path: str) -> None:
    """Leaves a folder alone in which something is mounted: that may be a part of the machine itself."""
    below = re.sub(r"[ \t\n\\]", lambda m: f"\\{ord(m[0]):03o}", os.path.realpath(path)) + "/"
    with open("/proc/self/mountinfo", encoding="utf-8", errors="surrogateescape") as mounts:
        if any(line.split(" ")[4].startswith(below) for line in mounts):
            print(f"       {path} stays, because something is mounted in it", flush=True)
            return
    shutil.rmtree(path, ignore_errors=True)


def shared(name: str, inputs: object, fill: Callable[[str], object]) -> str:
    """A directory that the tests of a build only read. The first that asks for it with these inputs
    fills it, and the others wait for that."""
    path = f"{TMP}/{name}-{hashlib.sha256(repr(inputs).encode()).hexdigest()[:16]}"
    if os.path.isdir(path):
        return path
    new = workdir(name)
    try:
        with open(f"{path}.lock", "wb") as lock:
            if os.nice(0) < 19:  # a test in the background may get no time, so nobody waits for one
                fcntl.flock(lock, fcntl.LOCK_EX)
            if not os.path.isdir(path):
                fill(new)
                try:
                    os.rename(new, path)
                except OSError:
                    if not os.path.isdir(path):  # else one in the background was first
                        raise
    finally:
        rmtree(new)
    return path


CLAIMS = []  # sockets whose names say which ports this process uses


def free_port() -> int:
    """One below the range from which the kernel serves port 0 and connections: nobody is given it
    between here and its use, nor while the process that has it is restarted. Claimed against other
    tests until this process ends."""
    with open("/proc/sys/net/ipv4/ip_local_port_range", encoding="ascii") as f:
        first = int(f.read().split()[0])
    first = first if first > 12000 else 32768
    while True:
        port = random.randrange(10000, first)
        if port % 1000 < 2:  # ./dev up gives Fuse 18000, 18001, 19000 and so on, without a claim
            continue
        claim, probe = socket.socket(socket.AF_UNIX), socket.socket()
        try:
            claim.bind(f"\0draft-test-port-{port}")
            probe.bind(("127.0.0.1", port))
            CLAIMS.append(claim)
            return port
        except OSError:
            claim.close()
        finally:
            probe.close()


def free_ports(n: int) -> list[int]:
    return [free_port() for _ in range(n)]


def held_address() -> str:
    """An address that refuses connections. Its port stays bound until this process ends."""
    held = socket.socket()
    held.bind(("127.0.0.1", 0))
    CLAIMS.append(held)
    return f"127.0.0.1:{held.getsockname()[1]}"


def pause(seconds: float) -> None:
    """Between two polls, and while something idle is measured."""
    threading.Event().wait(seconds)


def cpu_spent() -> float:
    """By this thread, and by the programs that this process has run."""
    return time.thread_time() + sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])


def wait_for(what: str, condition: Callable[[], Any], seconds: float = 30.0,
             every: float = 0.01) -> Any:
    """Poll a condition; what is waited for is named when it never comes. The last look begins after
    the limit, so a stall of this process fails nothing. As the wait goes on, an expensive condition is
    polled less often, down to a tenth of a core, unless `every` is below its default."""
    first = time.monotonic()
    end = first + seconds
    while True:
        began, spent = time.monotonic(), cpu_spent()
        value = condition()
        if value:
            return value
        if began >= end:
            raise Failed(f"{what} did not happen within {seconds:g} s")
        back_off = min(9 * (cpu_spent() - spent), (began - first) / 4, BACK_OFF_S) if every >= 0.01 else 0
        pause(max(every, min(time.monotonic() - began, 10 * every), back_off))


RUNNING: set[Server] = set()  # every Server that was started and not stopped

BAD_ENDS: list[str] = []  # of programs: a sanitizer's report, a crash, or a stop that hangs
EXPECTED_CRASHES: list[str] = []  # what programs say when they end as the running case intends
CRASHES = (signal.SIGSEGV, signal.SIGABRT, signal.SIGBUS, signal.SIGILL, signal.SIGFPE, signal.SIGTRAP)
GAVE_UP = re.compile(r": ending without (it|them)\b")  # the chassis ends a stop that hangs
SANITIZER_REPORT = re.compile(r"^(==\d+==ERROR: \w+Sanitizer|WARNING: ThreadSanitizer|\S+: runtime error: )",
                              re.M)


def note_sanitizer_report(who: str, output: str) -> None:
    found = SANITIZER_REPORT.search(output)
    if found:
        BAD_ENDS.append(f"a sanitizer reports on {who}:\n{output[found.start():][:8000]}")


def expect_crash(text: str) -> None:
    EXPECTED_CRASHES.append(text)


def note_crash(who: str, code: int, output: str) -> None:
    if any(text in output for text in EXPECTED_CRASHES):
        return
    if -code in CRASHES:
        BAD_ENDS.append(f"{who} crashed: {signal.strsignal(-code)}\n{output[-8000:]}")
    elif code == 1 and GAVE_UP.search(output):
        BAD_ENDS.append(f"{who} gave up its stop\n{output[-8000:]}")


def dctl(*words: str) -> subprocess.CompletedProcess[str]:
    """For polling: a run may fail, but not by a crash."""
    done = subprocess.run([f"{BIN}/dctl", *words], capture_output=True, text=True, check=False)
    note_sanitizer_report(str(done.args), done.stderr)
    note_crash(str(done.args), done.returncode, done.stderr)
    return done


def stop_all() -> None:
    """Whatever ends this program, a failed start or a signal, nothing that it started stays."""
    for server in list(RUNNING):
        server.stop(signal.SIGKILL)


def at_exit() -> None:
    """A report that no case has taken fails the program."""
    stop_all()
    if BAD_ENDS:
        print("\n".join(f"  FAIL {report}" for report in BAD_ENDS), flush=True)
        os._exit(1)


atexit.register(at_exit)
for ending in (signal.SIGTERM, signal.SIGHUP):
    if signal.getsignal(ending) == signal.SIG_DFL:
        signal.signal(ending, lambda number, frame: sys.exit(128 + number))


class Server:
    """A process whose CPU and memory can be measured. With a log its output goes there."""

    def __init__(self, argv: list[str], cwd: str | None = None, env: dict[str, str] | None = None,
                 log: str | None = None) -> None:
        self.argv, self.log = argv, log
        out = open(log, "ab") if log else None
        self.log_start = out.tell() if out else 0
        self.process = subprocess.Popen(argv, cwd=cwd, env=env, stdout=out or subprocess.PIPE,
                                        stderr=out)
        RUNNING.add(self)
        if out:
            out.close()

    @property
    def pid(self) -> int:
        return self.process.pid

    def alive(self) -> bool:
        return self.process.poll() is None

    def first_line(self) -> str:
        assert self.process.stdout
        return self.process.stdout.readline().decode().strip()

    def freeze(self) -> None:
        """SIGSTOP. On a busy machine threads run on for a while, so this waits for the last."""
        self.process.send_signal(signal.SIGSTOP)
        wait_for("the stop", lambda: not self.alive() or
                 os.waitid(os.P_PID, self.pid, os.WSTOPPED | os.WNOWAIT | os.WNOHANG))

    def cpu_s(self) -> float:
        """User and system time of the process, its ended threads included."""
        with open(f"/proc/{self.pid}/stat", encoding="ascii") as f:
            fields = f.read().rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / TICK

    def memory(self) -> dict[str, int]:
        values = {}
        with open(f"/proc/{self.pid}/status", encoding="ascii") as f:
            for line in f:
                if line.startswith(("VmRSS", "RssAnon")):
                    name, value = line.split(":")
                    values[name] = int(value.split()[0]) * 1024
        return values

    def ends_within(self, seconds: float) -> bool:
        """Wakes the process if it is frozen, and only then: a SIGCONT during LeakSanitizer's check at the
        exit cancels the SIGSTOP that the check waits for, and the process never ends."""
        end = time.monotonic() + seconds
        while self.alive() and time.monotonic() < end:
            with open(f"/proc/{self.pid}/stat", "rb") as f:
                if f.read().rsplit(b")", 1)[1].split()[0] == b"T":
                    self.process.send_signal(signal.SIGCONT)
            with contextlib.suppress(subprocess.TimeoutExpired):
                self.process.wait(min(0.1, seconds))
        return not self.alive()

    def stop(self, how: int = signal.SIGTERM, seconds: float = 45) -> int:
        """The exit code, negative after a signal."""
        if self.alive():
            self.process.send_signal(how)
            if not self.ends_within(seconds):
                BAD_ENDS.append(f"{self.argv[0]} did not stop within {seconds:g} s\n{self.tail()}")
                self.process.kill()
                self.process.wait()
        if self in RUNNING and self.process.returncode != 0:
            note_crash(self.argv[0], self.process.returncode, self.tail())
        if self in RUNNING and self.log and os.path.isfile(self.log):
            with open(self.log, "rb") as f:
                f.seek(self.log_start)
                note_sanitizer_report(self.argv[0], f.read().decode(errors="replace"))
        RUNNING.discard(self)
        return self.process.returncode

    def tail(self, lines: int = 15, width: int = 400) -> str:
        """The last lines of the log, long ones cut."""
        if not self.log or not os.path.isfile(self.log):
            return ""
        try:
            with open(self.log, encoding="utf-8", errors="replace") as f:
                return "\n".join(line.rstrip()[:width] for line in f.readlines()[-lines:])
        except OSError:
            return ""

    def remove(self) -> None:
        self.stop()


def http(url: str, data: bytes | None = None, headers: dict[str, str] | None = None,
         seconds: float = 5.0, method: str | None = None) -> tuple[int, Any, bytes]:
    """(status, headers, body); status 0 when nobody answers."""
    request = urllib.request.Request(url, data=data, headers=headers or {}, method=method)
    try:
        with urllib.request.urlopen(request, timeout=seconds) as answer:
            return answer.status, answer.headers, answer.read()
    except urllib.error.HTTPError as error:
        return error.code, error.headers, error.read()
    except OSError:
        return 0, {}, b""


class Service:
    """One service of the chassis on free ports, with its own directory; kept over restarts."""

    def __init__(self, name: str, flags: Sequence[str] = (), directory: str | None = None,
                 ports: dict[str, int] | None = None, env: dict[str, str] | None = None) -> None:
        self.name = name
        self.directory = directory or workdir(name)
        self.own_directory = directory is None
        self.data = f"{self.directory}/{name}"
        self.port_file = f"{self.directory}/{name}.ports"
        self.log = f"{self.directory}/{name}.log"
        self.flags, self.env = list(flags), env
        self.server: Any = None  # a Server once started
        self.ports = {"rpc": free_port(), "http": free_port()} | (ports or {})
        if ONE_PORT:
            self.ports["http"] = self.ports["rpc"]
        self.program = "blueprint"

    def argv(self) -> list[str]:
        return [os.path.join(BIN, self.program),
                f"--service.network.bind_port={self.ports['rpc']}",
                f"--service.network.http_port={self.ports['http']}",
                *["--service.network.one_port=true"] * ONE_PORT,
                "--service.network.admin_port=0",
                f"--service.network.port_file={self.port_file}",
                f"--service.data_directory={self.data}", *self.flags]

    def spawn(self, extra: Sequence[str] = ()) -> Service:
        """Start without waiting."""
        if self.server and not self.alive():
            self.server.stop()  # it ended by itself: read its log
        if os.path.exists(self.port_file):
            os.unlink(self.port_file)
        self.server = Server(self.argv() + list(extra), cwd=self.directory, log=self.log,
                             env=self.env and {**os.environ, **self.env})
        return self

    def read_ports(self) -> Any:
        if not self.server.alive():
            raise Failed(f"{self.name} ended with {self.server.process.returncode}")
        try:
            with open(self.port_file, encoding="ascii") as f:
                return json.load(f)
        except (OSError, ValueError):
            return None

    def listening(self, seconds: float = 30.0) -> Service:
        self.ports = wait_for(f"port file of {self.name}", self.read_ports, seconds)
        return self

    def start(self, seconds: float = 30.0) -> Service:
        """Start and wait until it says that it is ready."""
        return self.spawn().listening(seconds).wait_ready(seconds)

    def wait_ready(self, seconds: float = 30.0) -> Service:
        wait_for(f"readiness of {self.name}", self.ready, seconds)
        return self

    def ready(self) -> bool:
        if not self.server.alive():
            raise Failed(f"{self.name} ended with {self.server.process.returncode}")
        return http(f"http://127.0.0.1:{self.ports['http']}/readyz")[0] == 200

    @property
    def address(self) -> str:
        return f"127.0.0.1:{self.ports['rpc']}"

    def url(self, path: str) -> str:
        return f"http://127.0.0.1:{self.ports['http']}{path}"

    def stop(self, how: int = signal.SIGTERM) -> int | None:
        return self.server.stop(how) if self.server else None

    def kill(self) -> int | None:
        return self.stop(signal.SIGKILL)

    def alive(self) -> bool:
        return self.server is not None and self.server.alive()

    def metric(self, name: str, port: str = "http") -> float | None:
        """`name` includes the labels."""
        status, _, page = http(f"http://127.0.0.1:{self.ports[port]}/metrics", seconds=30)
        if status != 200:
            raise Failed(f"/metrics of {self.name}: status {status}")
        rows = (line.rpartition(" ") for line in page.decode().splitlines())
        return next((float(value) for key, _, value in rows if key == name), None)

    def output(self) -> str:
        with open(self.log, encoding="utf-8", errors="replace") as f:
            return f.read()

    def tail(self, lines: int = 15) -> str:
        return self.server.tail(lines) if self.server else ""

    def remove(self) -> None:
        self.stop()
        if self.own_directory:
            rmtree(self.directory)


def service(program: str, flags: Sequence[str] = (), **options: Any) -> Service:
    """A service of another program than Blueprint: one of ours, or the path of any."""
    made = Service(options.pop("name", os.path.basename(program)), flags, **options)
    made.program = program
    return made


class Cluster:
    """n nodes of Blueprint with fresh data and fixed addresses; `nodes` are Services."""

    def __init__(self, nodes: int = 3, flags: Sequence[str] = (), directory: str | None = None,
                 start: bool = True) -> None:
        self.directory = directory or workdir("cluster")
        self.own_directory = directory is None
        self.secret = f"{self.directory}/cluster.secret"
        with open(os.open(self.secret, os.O_CREAT | os.O_WRONLY, 0o600), "w",
                  encoding="ascii") as f:
            f.write(os.urandom(32).hex())
        names = [chr(ord("a") + i) for i in range(nodes)]
        ports = free_ports(nodes)
        members = ",".join(f"{n}@127.0.0.1:{p}" for n, p in zip(names, ports))
        self.nodes = [Service(name, [f"--raft.node-id={name}", f"--raft.members={members}",
                                     f"--raft.secret_file={self.secret}",
                                     "--service.logging.level=warn", *flags],
                              directory=self.directory, ports={"rpc": port})
                      for name, port in zip(names, ports)]
        if start:
            self.start()

    def start(self) -> None:
        for node in self.nodes:
            node.spawn()
        for node in self.nodes:
            node.listening()
        for node in self.nodes:
            node.wait_ready(60)
        wait_for("a leader", self.leader)

    @property
    def addresses(self) -> list[str]:
        return [node.address for node in self.nodes]

    @property
    def endpoint(self) -> str:
        return ",".join(self.addresses)

    def living(self) -> list[Service]:
        return [node for node in self.nodes if node.alive()]

    def status(self, node: Any = None) -> Any:
        """What `dctl cluster status` says, None when it gives no answer."""
        where = [node] if node else self.living()
        done = dctl("cluster", "status", "-o", "json", "--endpoint", ",".join(n.address for n in where),
                    "--timeout", "2s")
        return json.loads(done.stdout) if done.returncode == 0 else None

    def leader(self) -> Service | None:
        """The node that leads, None while none is known to live."""
        for asked in self.living():
            for row in (self.status(asked) or {}).get("nodes", []):
                if row["role"] == "leader":
                    for node in self.living():
                        if node.name == row["id"]:
                            return node
        return None

    def followers(self) -> list[Service]:
        leader = wait_for("a leader", self.leader)
        return [node for node in self.living() if node is not leader]

    def applied(self, node: Any) -> Any:
        """What this node itself has applied, None when it does not answer."""
        for row in (self.status(node) or {}).get("nodes", []):
            if row["id"] == node.name:
                return row["applied"]
        return None

    def level(self) -> Any:
        """All living nodes have applied the same index, which is returned; else None."""
        indexes = {self.applied(node) for node in self.living()}
        return indexes.pop() if len(indexes) == 1 else None

    def tails(self, lines: int = 15) -> str:
        return "\n".join(f"--- {n.name} ({'alive' if n.alive() else 'ended'})\n{n.tail(lines)}"
                         for n in self.nodes)

    def stop(self) -> None:
        for node in self.living():
            node.server.process.terminate()
        for node in self.nodes:
            node.stop()

    def remove(self) -> None:
        self.stop()
        if self.own_directory:
            rmtree(self.directory)
