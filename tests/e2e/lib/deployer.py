"""dctl deploy to the machine of follower.py, with a script for ssh. Call hosts.enter() first."""
import json

from e2e import check, processes, run
from follower import Board

# Without systemd-run, the steps run in the foreground.
SSH = """#!/bin/sh
[ "$1" != -G ] || exit 0
for line; do :; done
case $line in *"machine apply"*) line="$line --foreground" ;; esac
exec sh -c "$line"
"""


class Deployer:
    """The platform is only Blueprint. Its members `a`, `b`, … are all that one machine."""

    def __init__(self, running, machines=1, cluster=None):
        self.board = Board(running, follows=False)
        self.cluster = cluster or running.cluster(machines)
        self.at, self.folder = self.cluster.endpoint, self.board.project.folder
        (self.folder / "ssh").write_text(SSH)
        (self.folder / "ssh").chmod(0o755)
        (self.folder / "dctl").symlink_to(f"{processes.BIN}/dctl")
        (self.folder / "echo.yaml").write_text("")
        self.describe()

    def describe(self, name="echo", **keys):
        service = {"ports": [8090], "overlap": False, "libraries": "machine", "watch": "1s",
                   "config": "echo.yaml", **keys}
        service = {key: value for key, value in service.items() if value is not None}
        (self.folder / "draft.yaml").write_text(json.dumps(
            {"name": "shop", "environments": {"production": {"services": {name: service}}}}))

    def secret(self, name, value):
        line = f"printf {value} | dctl deploy secret production echo {name} --endpoint {self.at}"
        return run(["sh", "-c", line], cwd=self.folder,
                   env={"PATH": f"{self.folder}:{self.board.env['PATH']}"}, seconds=300)

    def dctl(self, *words):
        return run([f"{processes.BIN}/dctl", *map(str, words), "--endpoint", self.at], cwd=self.folder,
                   env={"PATH": f"{self.folder}:{self.board.env['PATH']}"}, seconds=300)

    def ok(self, *words):
        done = self.dctl(*words)
        check(done.code == 0, f"{words[:2]}: {done.out.splitlines()[-1:]} {done.err * done.code}")
        return done

    def deploy(self, release, *words):
        folder = self.board.project.releases / str(release)
        return self.ok("deploy", "production", "--release", folder, *words)
