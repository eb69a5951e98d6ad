"""A Debian 12 in a folder, booted with systemd.

Its mounts, processes and network are in namespaces that end with this program. Nothing is mounted
in the host's namespace. It cannot reach the host's network, so packages are downloaded beforehand."""
from __future__ import annotations

import contextlib
import ctypes
import functools
import glob
import os
import shlex
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

from processes import Failed, wait_for, workdir

ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/root", "LANG": "C.UTF-8",
               "DEBIAN_FRONTEND": "noninteractive"}
CLONE_NEWNS = 0x20000


def host(*argv: str | Path, env: dict[str, str] | None = None) -> str:
    done = subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, text=True, env=env,
                          timeout=1200, check=False)
    if done.returncode != 0:
        raise Failed(f"{argv[-1]}: exit code {done.returncode}\n{done.stdout[-2000:]}{done.stderr[-2000:]}")
    return done.stdout.strip()


def own_cgroup() -> Path:
    hierarchy = host("findmnt", "--first-only", "-n", "-t", "cgroup2", "-o", "TARGET")
    return Path(hierarchy + Path("/proc/self/cgroup").read_text().split("0::")[1].strip())


class Container:
    def __init__(self, root: Path) -> None:
        self.root = root
        self.pid = 0  # of its systemd

    def download(self, cache: Path, packages: list[str]) -> None:
        """Put what the packages depend on into apt's cache, by the host's apt."""
        (cache / "partial").mkdir(parents=True, exist_ok=True)
        apt = ["apt-get", "-qy", f"-oDir={self.root}",
               f"-oDir::State::status={self.root}/var/lib/dpkg/status",
               f"-oDir::Cache::archives={cache}", "-oAPT::Sandbox::User=root"]
        host(*apt, "update")
        host(*apt, "install", "--download-only", "--no-install-recommends", *packages)
        host("cp", *glob.glob(f"{cache}/*.deb"), self.root / "var/cache/apt/archives")

    def sh(self, script: str) -> str:
        """What a script prints inside. It must succeed."""
        return host("nsenter", f"--target={self.pid}", "--mount", "--pid", "--net", "--uts", "--ipc",
                    "sh", "-ec", script, env=ENVIRONMENT)

    def bash(self, script: str) -> str:
        """As root types it, in the home directory. What it prints goes to a file: a pipe would wait for
        the programs that it leaves in the background."""
        return self.sh(f"""cd; out=$(mktemp); code=0
                           timeout 600 bash -euo pipefail -c {shlex.quote(script)} >"$out" 2>&1 || code=$?
                           cat "$out"; exit $code""")

    def succeeds(self, script: str) -> bool:
        try:
            self.sh(script)
        except Failed:
            return False
        return True

    def reaches(self, target: str) -> None:
        wait_for(target, lambda: self.succeeds(f"systemctl is-active {target}"), 180, 0.5)

    def write(self, path: str, text: str) -> None:
        """A relative path begins in root's home."""
        file = self.root / os.path.join("/root", path)[1:]
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)

    def shut_down(self) -> None:
        """Stops the units in their order, and waits for systemd to end."""
        self.succeeds("systemctl --no-block exit")
        wait_for("systemd to end", lambda: not os.path.exists(f"/proc/{self.pid}"), 300, 0.1)
        self.pid = 0

    @contextlib.contextmanager
    def booted(self, target: str = "multi-user.target") -> Iterator[None]:
        """It ends with SIGKILL to all its processes."""
        cgroup = own_cgroup() / f"draft-{self.root.name}"
        cgroup.mkdir()
        unshare = subprocess.Popen(
            ["sh", "-ec", 'echo $$ >"$0/cgroup.procs"; exec "$@"', str(cgroup), "setpriv", "--pdeathsig=KILL",
             "unshare", "--mount", "--pid", "--net", "--uts", "--ipc", "--cgroup", "--kill-child",
             str(Path(__file__).with_name("boot.sh")), str(self.root)],
            stdin=subprocess.DEVNULL, start_new_session=True)
        try:
            self.pid = int(wait_for("systemd", lambda: subprocess.run(
                ["pgrep", "-P", str(unshare.pid), "-x", "systemd"], capture_output=True).stdout, every=0.2))
            self.reaches(target)
            yield
        finally:
            if self.pid != 0 and unshare.poll() is None:
                os.kill(self.pid, signal.SIGKILL)
            unshare.kill()
            unshare.wait()
            self.pid = 0
            wait_for("the last process to end",
                     lambda: "populated 0" in (cgroup / "cgroup.events").read_text())
            for folder, _, _ in os.walk(cgroup, topdown=False):
                os.rmdir(folder)


@contextlib.contextmanager
def unpacked(tar: Path) -> Iterator[Container]:
    root = Path(workdir("debian"))
    try:
        host("tar", "--numeric-owner", "-C", root, "-xf", tar)
        yield Container(root)
    finally:
        if root.name in Path("/proc/self/mountinfo").read_text():
            raise Failed(f"something is mounted below {root}: it is not removed")
        host("rm", "-rf", "--one-file-system", root)


@functools.cache
def unshare_mounts() -> None:
    """Moves this process into a mount namespace of its own."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNS) != 0:
        raise Failed(f"unshare: {os.strerror(ctypes.get_errno())}")
    host("mount", "--make-rslave", "/")


@contextlib.contextmanager
def layered(image: Path) -> Iterator[Container]:
    """A copy of that folder whose changes are in memory. Only this process and its children see it."""
    unshare_mounts()
    with contextlib.ExitStack() as stack:
        disk = Path(workdir("debian"))
        stack.callback(disk.rmdir)
        host("mount", "-t", "tmpfs", "-o", "mode=700,size=16G", "tmpfs", disk)
        stack.callback(host, "umount", "--lazy", disk)
        for name in ("upper", "work", disk.name):
            (disk / name).mkdir()
        # Without xino, a folder gets another inode number when the kernel drops its cache. tar then fails.
        host("mount", "-t", "overlay", "-o", f"lowerdir={image},upperdir={disk}/upper,workdir={disk}/work",
             "-o", "redirect_dir=on,xino=on", "overlay", disk / disk.name)
        yield Container(disk / disk.name)
