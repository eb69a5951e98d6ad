"""Machines with systemd and sshd, and a workstation. Their network is a bridge in the workstation.

A test that calls main() gets the packages of DRAFT_BIN, without another build. README.md has an example."""
import contextlib
import json
import os
import platform
import re
import runpy
import shutil
import signal
import socket
import sys
import tempfile
import traceback
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from container import host, layered, own_cgroup  # noqa: E402
from install import check  # noqa: E402
from lab_image import PACKAGES, SUITE, assemble_packages, base_image, built_files  # noqa: E402
from processes import BIN, Failed, wait_for  # noqa: E402

ALL = os.environ.get("DRAFT_ALL") == "1"
HASTY = Path(__file__).resolve().with_name("hasty")
ADDRESSES = {**{f"n{i}": f"192.0.2.{i}" for i in range(1, 6)}, "workstation": "192.0.2.10",
             "stranger": "192.0.2.66"}


class Site:
    def __init__(self, stack, image):
        self.stack, self.image = stack, image
        self.machines, self.power = {}, {}

    def ip(self, name, command):
        host("nsenter", f"--target={self.machines[name].pid}", "--net", "ip", *command.split())

    def switch_on(self, name, before_its_address=lambda: None):
        if name not in self.machines:
            root = self.machines.setdefault(name, self.stack.enter_context(layered(self.image))).root
            root.chmod(0o755)
            (root / "etc/hostname").write_text(f"{name}\n")
            (root / "etc/hosts").write_text(f"127.0.0.1 localhost\n127.0.1.1 {name}\n" + "".join(
                f"{address} {other}\n" for other, address in ADDRESSES.items() if other != name))
        self.power[name] = self.stack.enter_context(contextlib.ExitStack())
        self.power[name].enter_context(self.machines[name].booted("basic.target"))
        before_its_address()
        mac = f"02:00:00:00:00:{ADDRESSES[name].split('.')[3]:0>2}"  # a new one would outdate the ARP caches
        if name == "workstation":
            self.ip(name, f"link add name eth0 address {mac} type bridge")
        else:
            self.ip("workstation", f"link add name {name} up master eth0 type veth "
                                   f"peer name eth0 address {mac} netns {self.machines[name].pid}")
        self.ip(name, f"address add {ADDRESSES[name]}/24 dev eth0")
        self.ip(name, "link set eth0 up")
        self.machines[name].reaches("multi-user.target")

    def cut_power(self, name):
        self.ip("workstation", f"link delete {name}")
        self.power.pop(name).close()

    def reboot(self, name):
        with open(f"/proc/{self.machines[name].pid}/ns/net"):  # keeps the link until it is deleted
            self.machines[name].shut_down()
            self.cut_power(name)
        self.switch_on(name)

    def destroy(self, *names):
        """The next machine of such a name is empty."""
        for name in names:
            if name in self.power:
                self.cut_power(name)
            del self.machines[name]

    def replace(self, name):
        self.destroy(name)
        self.switch_on(name)

    def running(self):
        return sorted(set(self.power) - {"workstation", "stranger"})

    def on(self, name, script):
        return self.machines[name].bash(script)

    def operator(self, script):
        return self.on("workstation", script)

    def answer(self, command):
        """Of dctl on the workstation. {} if it prints nothing."""
        return json.loads(self.operator(f"dctl {command} -o json 2>/dev/null || true") or "{}")

    def refused(self, script, machine="workstation"):
        """What a command prints that must end with 1."""
        return self.on(machine, f"code=0; {script} || code=$?; test $code = 1")

    def eventually(self, script, machine="workstation"):
        wait_for(script, lambda: self.machines[machine].succeeds(f"cd; {script}"), 120, 1)

    @property
    def home(self):
        """Root's home on the workstation, as this process sees it."""
        return self.machines["workstation"].root / "root"

    def release(self, project, *services):
        """Builds a project of the workstation into its dist/, with the host's compiler."""
        host("env", "-C", self.home / project, f"PATH={BIN}:{os.environ['PATH']}", "dctl", "release",
             *services)

    def update_programs(self):
        """Replaces the packages and the installed programs by those of the build. It restarts nothing."""
        assemble_packages(self.home)
        for package in PACKAGES:
            for path, built in built_files(package).items():
                for machine in self.machines.values():
                    if (machine.root / path).exists():
                        os.rename(shutil.copy(built, machine.root / f"{path}.new"), machine.root / path)

    def journals(self):
        for name in self.running():
            print(f"--- {name}\n" + self.on(name, "journalctl -n 500 | grep -v '\"info\"' | tail -n 25"))


def says(printed, pattern):
    """Lines of progress, which only slow steps print, do not count."""
    if not re.search(pattern, re.sub(r"(?m)^    \.\.\. .*\n", "", printed)):
        raise Failed(f"no '{pattern}' in:\n{printed}")
    check(True, f"it says: {pattern}")


def skip_if_unfit():
    try:
        if os.geteuid() != 0 or platform.freedesktop_os_release().get("VERSION_CODENAME") != SUITE:
            raise Failed("this is another user or system")
        os.rmdir(tempfile.mkdtemp(dir=own_cgroup()))
        host("unshare", "--mount", "--pid", "--net", "--cgroup", "--fork", "--mount-proc", "sh", "-ec",
             "ip link add type bridge; ip link add type veth")
        with layered(Path(__file__).resolve().parent):
            pass
    except (Failed, OSError) as error:
        print(f"skipped: needs root on Debian 12, namespaces, cgroup2 and overlayfs ({error})")
        sys.exit(77)


def run_steps(site, steps):
    for step in steps:
        print(step.__name__.replace("_", " "), flush=True)
        try:
            step(site)
        except Failed:
            site.journals()
            raise


def serve_steps(site, listener):
    """Runs the steps that send_steps() names, from their files as they are then. Ends after an idle hour."""
    listener.settimeout(3600)
    while True:
        with listener.accept()[0] as caller:
            request, (output,), _, _ = socket.recv_fds(caller, 65536, 1)
            file, *names = json.loads(request)
            with contextlib.suppress(OSError), open(output, "w", 1) as out, contextlib.redirect_stdout(out):
                modules = set(sys.modules)
                try:
                    if names[0] in site.machines:
                        print(site.on(*names))
                    else:
                        site.update_programs()
                        functions = runpy.run_path(file)
                        run_steps(site, [functions[name] for name in names])
                    caller.send(b"ok")
                except Exception:
                    traceback.print_exc(file=out)
                for name in set(sys.modules) - modules:
                    if Path(file).with_name(f"{name}.py").exists():
                        del sys.modules[name]


def send_steps(path, names):
    with socket.socket(socket.AF_UNIX) as keeper:
        wait_for(f"lab.py to listen at {path}", lambda: keeper.connect_ex(path) == 0)
        socket.send_fds(keeper, [json.dumps([os.path.abspath(sys.argv[0]), *names]).encode()], [1])
        sys.exit(keeper.recv(2) != b"ok")


@contextlib.contextmanager
def open_site():
    """Only the workstation runs. It has dctl, and the packages in root's home."""
    skip_if_unfit()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with contextlib.ExitStack() as stack:
        site = Site(stack, base_image())
        site.switch_on("workstation")
        if not ALL:
            os.environ["PATH"] = f"{HASTY}:{os.environ['PATH']}"
            shutil.copy(HASTY / "gzip", site.machines["workstation"].root / "usr/sbin")
        assemble_packages(site.home)
        site.operator("dpkg-deb --fsys-tarfile dctl_*.deb | tar -x -C / ./usr/bin/dctl")
        yield site


def main(*steps):
    """Runs the steps, or those that the command line names."""
    names = sys.argv[1:] or [step.__name__ for step in steps]
    if "DRAFT_LAB" in os.environ:
        send_steps(os.environ["DRAFT_LAB"], names)
    with open_site() as site:
        run_steps(site, [getattr(sys.modules["__main__"], name) for name in names])


def keep_site(path):
    with socket.socket(socket.AF_UNIX) as listener:
        os.fchmod(listener.fileno(), 0o600)
        listener.bind(path)
        try:
            listener.listen()
            with open_site() as site:
                serve_steps(site, listener)
        finally:
            os.unlink(path)


if __name__ == "__main__":
    if sys.argv[1:] == ["--image"]:
        skip_if_unfit()
        print(base_image())
    elif sys.argv[1:]:
        send_steps(os.environ["DRAFT_LAB"], sys.argv[1:])
    else:
        keep_site(os.environ["DRAFT_LAB"])
