"""A machine that follows updates, with a script for systemd. Call hosts.enter() first."""
import os
from pathlib import Path

import hosts
from e2e import check, processes, run
from updates import Project, Server


class Board:
    """This process's namespaces, with an empty /run and /var/lib, and an /etc of links."""

    def __init__(self, running, follows=True):
        self.project = Project(running.directory("project"))
        # The real /etc and /var/lib/dpkg are mounted in it, so it is removed only after they are unmounted.
        own = self.own = Path(processes.workdir("board"))
        for name in ("etc/draft", "real", "dpkg"):
            (own / name).mkdir(parents=True)
        (own / "etc/passwd").write_text("root:x:0:0::/root:/bin/sh\ndraft-app:x:0:0::/:/bin/false\n"
                                        "draft-app-web:x:0:0::/:/bin/false\n")
        (own / "etc/nsswitch.conf").write_text("passwd: files\nhosts: files\n")
        for entry in Path("/etc").iterdir():
            if not (own / "etc" / entry.name).exists():
                (own / "etc" / entry.name).symlink_to(own / "real" / entry.name)
        self.mounts = [own / "real", own / "dpkg", "/etc", "/run", "/var/lib"]
        hosts.shell(f"""ip link set lo up
                        mount -n --rbind /etc {own}/real; mount -n --bind /var/lib/dpkg {own}/dpkg
                        mount -n --bind {own}/etc /etc
                        mount -n -t tmpfs run /run; mkdir -p /run/systemd/system
                        ln -s {processes.BIN}/dctl /run/dctl
                        mount -n -t tmpfs -o size=400m flash /var/lib; ln -s {own}/dpkg /var/lib/dpkg""")
        self.env = {"PATH": f"{processes.SOURCE}/tests/e2e/hosts/follower:{os.environ['PATH']}"}
        running.add(self)
        self.server = running.add(Server(self.project.www))
        if follows:
            self.ok("follow", f"{self.server.url}/field", "--public-key", self.project.public_key)

    def machine(self, *words):
        return run([f"{processes.BIN}/dctl", "machine", *map(str, words)], env=self.env, seconds=120)

    def ok(self, *words):
        done = self.machine(*words)
        check(done.code == 0, f"{words[0]}: {done.out.strip().splitlines()[-1:]} {done.err * done.code}")
        return done.out

    def refuses(self, reason, *words, code=1):
        before = self.running()
        done = self.machine(*(words or ["pull"]))
        check(done.code == code and reason in done.err and self.running() == before,
              f"nothing stops, and the exit code is {done.code}: {done.err.strip()}")

    def running(self):
        """{unit: process id}"""
        return {path.stem.removeprefix("draft-app-").removesuffix(".service"): path.read_text()
                for path in Path("/run/units").glob("*.pid") if not path.with_suffix(".code").exists()}

    def state(self):
        return self.machine("follow", "-o", "json").json()

    def stop_units(self):
        for unit in self.running():
            run(["systemctl", "stop", f"draft-app-{unit}.service"], env=self.env)

    def reboot(self):
        self.stop_units()
        hosts.shell("rm -rf /run/draft /run/systemd/system/*")
        check(self.machine("resume").code == 0, "after a reboot")

    def remove(self):
        try:
            self.stop_units()
            hosts.shell("[ ! -e /run/draft/firewall ] || /usr/sbin/nft delete table inet draft || true")
        finally:
            hosts.shell("\n".join(f"umount -n --lazy {path}" for path in reversed(self.mounts)))
        processes.rmtree(str(self.own))
