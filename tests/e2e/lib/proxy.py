"""The proxy of a Fuse: its own HAProxy, or a real Envoy if DRAFT_TEST_PROXY=envoy."""
import os
import re
import sys
from pathlib import Path

from e2e import dctl, dctl_ok, processes, run, wait_for

ENVOY = os.environ.get("DRAFT_TEST_PROXY") == "envoy"
ENVOY_PROGRAM = f"{os.environ.get('DRAFT_FOREIGN')}/bin/envoy"
FUSE_FLAGS = [] if ENVOY else ["--fuse.haproxy.enabled=true", "--fuse.haproxy.stop=true"]
COMPLAINT = re.compile(r"^.*(?:[Dd]eprecated|work-in-progress|rejected|\[critical\]).*", re.M)


def both_proxies(case):
    """register.py registers the case a second time, as CASE/envoy."""
    return case


both_proxies_with_all = both_proxies  # the second one is a long case


def differs(*, haproxy, envoy):
    """Only for what "How proxies differ" in docs/reference/fuse.md states."""
    return envoy if ENVOY else haproxy


def listens_alone(port):
    """After a reload, HAProxy's old worker accepts for a moment beside the new one."""
    return len(set(re.findall(r"pid=\d+", run(["ss", "-Hltnp", "sport", f":{port}"]).out))) == 1


class Proxy:
    """Of a Fuse that has FUSE_FLAGS. `access` are dctl's options for that Fuse, and `options` those of
    `proxies bootstrap`. The case fails if Envoy ends, refuses a resource or meets a deprecated field."""

    def __init__(self, running, fuse, access=(), options=(), edit=lambda text: text, launcher=()):
        self.fuse, self.access, self.may_refuse, self.envoy = fuse, access, False, None
        if ENVOY:
            folder = running.directory("envoy")
            file = Path(folder, "envoy.json")
            printed = dctl_ok(fuse.address, "proxies", "bootstrap", "envoy", *access, *options).out
            file.write_text(edit(printed))
            self.envoy = processes.Server(
                [*launcher, ENVOY_PROGRAM, "-c", str(file), "--concurrency", "1", "--disable-hot-restart",
                 "--reject-unknown-dynamic-fields", "--log-level", "warning",
                 "--file-flush-interval-msec", "100"], cwd=folder, log=f"{folder}/envoy.log")
        running.add(self)
        if ENVOY:
            self.await_sync()

    def describe(self):
        """As `dctl proxies list` shows it; {} while it is not connected."""
        done = dctl(self.fuse.address, "proxies", "list", "-o", "json", "--timeout", "60s", *self.access)
        return next(iter(done.json()), {}) if done.code == 0 else {}

    def await_sync(self):
        def is_in_sync():
            if self.envoy and not self.envoy.alive():
                raise processes.Failed("Envoy has ended")
            proxy = self.describe()
            return proxy.get("in_sync") and (not ENVOY or any(
                r["type"].endswith("RouteConfiguration") for r in proxy["resources"]))
        wait_for("the proxy in sync", is_in_sync, 90, 0.1)

    def show_log(self):
        if self.envoy:
            print(f"--- envoy\n{self.envoy.tail(width=800)}")

    def remove(self):
        if self.envoy:
            ended = not self.envoy.alive()
            self.envoy.process.kill()
            self.envoy.stop()
            complaints = [line for line in COMPLAINT.findall(Path(self.envoy.log).read_text(errors="replace"))
                          if not (self.may_refuse and "rejected" in line)]
            if ended or complaints:
                processes.BAD_ENDS.append(f"Envoy {'has ended' if ended else 'says'}: {complaints[:1]}")
            return
        if not self.fuse.alive():  # HAProxy outlives a killed Fuse
            self.fuse.start()
        self.fuse.stop()


if ENVOY and not os.access(ENVOY_PROGRAM, os.X_OK):
    print("skipped: Envoy is not installed")
    sys.exit(77)
