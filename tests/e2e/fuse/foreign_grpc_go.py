#!/usr/bin/python3
"""grpc-go as a proxyless client, where every service demands a client certificate."""
import os
import signal
import subprocess
import sys
from pathlib import Path

import lib  # noqa: F401
from certificates import Authority, Files
from e2e import check, dctl, dctl_ok, main, processes, wait_for

PROGRAM = Path(os.environ.get("DRAFT_FOREIGN", "")).parent / "grpc-go/client"


class GoClient:
    def __init__(self, bootstrap, target):
        self.process = subprocess.Popen([PROGRAM, target], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        text=True, bufsize=1, env={"GRPC_XDS_BOOTSTRAP_CONFIG": bootstrap})

    def call(self):
        self.process.stdin.write("\n")
        return self.process.stdout.readline().strip()

    def remove(self):
        self.process.kill()
        self.process.communicate()


class Platform:
    def __init__(self, running):
        self.running, self.folder, self.flags = running, running.directory("tls"), []
        self.authority = Authority(self.folder)
        self.operator = self.authority.client("ops")
        self.blueprint = self.start("blueprint")
        self.flags = [f"--service.entrypoint=https://{self.blueprint.address}"]
        self.fuse, self.echo = self.start("fuse"), self.start("echo")
        wait_for("Fuse and echo's routes", lambda: "echo" in self.dctl("routes", "list").out, 60, 0.2)
        certificate, key = self.authority.issue("billing")
        bootstrap = dctl_ok(self.fuse.address, "proxies", "bootstrap", "grpc", "--id=billing", *self.operator,
                            "--proxy-cert", certificate, "--proxy-key", key).out
        self.client = running.add(GoClient(bootstrap, "xds:///echo"))

    def start(self, program):
        return self.running.add(processes.service(program, [
            *self.flags, *Files(self.folder, program, self.authority, program).flags(),
            "--service.network.tls.client_required=true", "--service.network.operators=ops",
        ])).spawn().listening()

    def dctl(self, *words):
        """It finds Fuse by the registry, and so confirms guards."""
        return dctl(None, *words, *self.operator, env={"DRAFT_ENDPOINT": self.blueprint.address})


def it_calls_a_service_with_tls(running):
    platform = Platform(running)
    answer = platform.client.call()
    check(answer == "SERVING by tls", f"the call of xds:///echo: {answer}")
    platform.echo.stop()
    platform.start("echo")
    wait_for("an answer of the next instance", lambda: platform.client.call() == "SERVING by tls", 90, 0.2)
    [client] = platform.dctl("proxies", "list", "-o", "json").json()
    check(not any(int(r["nacks"]) for r in client["resources"]), f"{client['user_agent']} refuses nothing")


def a_frozen_client_holds_up_no_guard(running):
    platform = Platform(running)
    check(platform.client.call() == "SERVING by tls", "it is connected")
    platform.client.process.send_signal(signal.SIGSTOP)
    done = platform.dctl("routes", "add", "office", "--host=echo", "--service=echo", "--http2",
                         "--allow=192.0.2.0/24")
    check(done.code == 0, f"the guard is confirmed: {done.err}")
    check(not any(p["in_sync"] for p in platform.dctl("proxies", "list", "-o", "json").json()),
          "although the client lacks it")


if not os.access(PROGRAM, os.X_OK):
    print("skipped: the client of grpc-go is not built")
    sys.exit(77)
main(it_calls_a_service_with_tls, a_frozen_client_holds_up_no_guard)
