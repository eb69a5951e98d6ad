#!/usr/bin/python3
"""dctl deploy through OpenSSH's client and server, within the test's own namespaces."""
import json
import os
import re
import shutil
import signal
import subprocess
from pathlib import Path

import lib  # noqa: F401
import hosts
from deployer import Deployer
from e2e import check, dctl_ok, main, processes, run, wait_for

hosts.enter()
SUDO = """#!/bin/sh
shift
case $* in *"machine apply"*) set -- "$@" --foreground ;; esac
exec unshare --map-root-user "$@"
"""


class Sshd:
    """Takes the user `admin`. It runs as that user, so it needs no second id."""

    def __init__(self, running, deployer, shell, client="", address="127.0.0.1"):
        self.folder = folder = deployer.folder
        with open("/etc/passwd", "a") as users:
            users.write(f"admin:x:1000:1000::{folder}:{shell}\n")
        (folder / "sudo").write_text(SUDO)
        (folder / "ssh").write_text(f'#!/bin/sh\nexec /usr/bin/ssh -F {folder}/ssh_config "$@"\n')
        (folder / "ssh_config").write_text(
            f"HostName {address}\nPort 2022\nUser admin\nIdentityFile {folder}/id\nIdentitiesOnly yes\n"
            f"IdentityAgent none\nBatchMode yes\nUserKnownHostsFile {folder}/known\n"
            f"StrictHostKeyChecking accept-new\nKexAlgorithms curve25519-sha256\n{client}")
        (folder / "sshd_config").write_text(
            f"ListenAddress {address}:2022\nHostKey {folder}/id\nAuthorizedKeysFile {folder}/id.pub\n"
            f"PidFile none\nStrictModes no\nSetEnv PATH={folder}:{deployer.board.env['PATH']}\n")
        hosts.shell(f"cd {folder}; chmod +x sudo; ssh-keygen -qt ed25519 -N '' -f id")
        running.add(processes.Server(["unshare", "--map-user=1000", "--map-group=1000", "/usr/sbin/sshd",
                                      "-De", "-f", f"{folder}/sshd_config"], log=f"{folder}/sshd.log"))
        wait_for("sshd", lambda: self.count("Server listening"))

    def count(self, text):
        return (self.folder / "sshd.log").read_text().count(text)


def a_deployment_is_one_login_with_any_shell(running):
    deployer = Deployer(running)
    sshd = Sshd(running, deployer, shutil.which("fish"), "RemoteCommand tmux attach\n")
    (deployer.folder / ".config/fish").mkdir(parents=True)
    (deployer.folder / ".config/fish/config.fish").write_text("printf '{a title without a line end'\n")
    deployer.deploy(1)
    check(list(deployer.board.running()) == ["echo@1"], "the service runs")
    check(sshd.count("Accepted publickey") == 1, "after one login")
    wait_for("the end of the connection", lambda: sshd.count("Disconnected from user"))


def an_exit_code_is_no_answer(running):
    deployer = Deployer(running)
    sshd = Sshd(running, deployer, "/bin/true", "ControlPath /run/own-%p\n")
    deployer.describe(secrets=["word"])
    for _ in range(2):
        done = deployer.secret("word", "new")
        check(done.code == 1 and "not confirmed" in done.err and "stored" not in done.out, done.err)
        check("x0d" not in done.err, "the lines of ssh lose their carriage returns")
    check(Path("/run/own-2022").is_socket() and sshd.count("Accepted publickey") == 1,
          "the user's own ControlPath is used, and stays open")
    hosts.shell(f"{deployer.folder}/ssh -O exit a")


def console_gets_through(running, deployer, sshd):
    """A tunnel that is just opening when dctl ends finds no master, and logs in by itself."""
    folder = deployer.folder
    tunnel = re.compile(f"{re.escape(str(folder))}/ssh.* -W ")
    wait_for("the end of earlier tunnels", lambda: not tunnel.search(run(["ps", "-eww", "-o", "args"]).out))
    logins = sshd.count("Accepted publickey")
    console = running.add(processes.Server(
        ["nsenter", "--net=/run/ci", f"{processes.BIN}/dctl", "console", "--context=ssh://192.0.2.1"],
        env={"PATH": f"{folder}:{deployer.board.env['PATH']}", "HOME": str(folder)},
        log=f"{folder}/console.log"))
    link = wait_for("its link", lambda: re.search(r"is at (\S+)/login#(\S+)", console.tail()))

    def post(path, message):
        return run(["nsenter", "--net=/run/ci", "curl", "-s", "--noproxy", "*", "-b", "jar", "-c", "jar",
                    "--json", json.dumps(message), link[1] + path], cwd=folder).out
    post("/draft.console.v1.ConsoleService/SignIn", {"invitation": link[2]})
    wait_for("the console to call Blueprint",
             lambda: '"leader":"a"' in post("/call/blueprint/draft.cluster.v1.ClusterService/Status", {}))
    check(sshd.count("Accepted publickey") == logins + 1, "the console has needed one login")
    console.process.terminate()
    check(console.process.wait(60) == 0 and not post("/", {}), "the console ends with dctl")


def a_signal_leaves_no_master(running, deployer):
    """ssh ends its ProxyCommand with SIGHUP."""
    folder = deployer.folder
    watch = running.add(processes.Server(
        [f"{processes.BIN}/dctl", "kv", "watch", "--context=ssh://192.0.2.1"],
        env={"PATH": f"{folder}:{deployer.board.env['PATH']}"}, log=f"{folder}/watch.log"))
    shared = wait_for("its tunnel", lambda: re.search(r"-W .*=(/tmp/dctl-ssh-\w+)", run(
        ["ps", "-ww", "-o", "args", "--ppid", str(watch.pid)]).out), 60, 0.1)[1]
    watch.process.send_signal(signal.SIGHUP)
    wait_for("the end of the master and its folder",
             lambda: not Path(shared).exists() and shared not in run(["ps", "-eww", "-o", "args"]).out,
             60, 0.1)


def ctrl_c_spares_the_jump_host(deployer):
    """The signal goes to the process group, as that of a terminal does."""
    folder = deployer.folder
    config = (folder / "ssh_config").read_text()
    (folder / "ssh_config").write_text(config + "Host * !jump\nProxyJump jump\n")
    (folder / "draft.yaml").write_text((folder / "draft.yaml").read_text().replace('"1s"', '"3s"'))
    with subprocess.Popen([f"{folder}/dctl", "deploy", "production",
                           f"--release={deployer.board.project.releases}/2"], cwd=folder, text=True,
                          env={**os.environ, "PATH": f"{folder}:{deployer.board.env['PATH']}"},
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, start_new_session=True) as deploy:
        wait_for("the trial", lambda: "echo@2" in deployer.board.running() or deploy.poll() is not None, 120)
        if deploy.poll() is None:
            os.killpg(deploy.pid, signal.SIGINT)
        said = deploy.communicate(timeout=200)[0]
    check("deployment 2 is done" in said, f"the present step is finished: {said}")
    (folder / "ssh_config").write_text(config)


def ssh_alone_is_enough(running):
    """The deployer has a network namespace of its own, and the platform listens on loopback."""
    deployer = Deployer(running)
    folder, port = deployer.folder, processes.free_ports(1)[0]
    hosts.shell("""touch /run/ci; unshare --net=/run/ci true
                   ip link add name wan type veth peer name eth0 netns /run/ci
                   ip address add 192.0.2.1/24 dev wan; ip link set wan up
                   nsenter --net=/run/ci sh -ec 'ip address add 192.0.2.2/24 dev eth0
                                                 ip link set eth0 up; ip link set lo up'""")
    sshd = Sshd(running, deployer, "/bin/sh", address="192.0.2.1")
    dctl_ok(None, "machine", "secrets", "--host=127.0.0.1", "--host=localhost", "--to=/run/secrets",
            f"--endpoint=127.0.0.1:1,localhost:{port}")
    shutil.copytree("/run/secrets/operator", "/etc/draft/operator")
    hosts.shell(f"""sed -i 's/^endpoint:.*/endpoint: ["127.0.0.1:1", "localhost:{port}"]/' \\
                    /etc/draft/operator/draft.yaml""")  # as dctl machine init writes it
    tls = {"ca": "ca.pem", "certificate": "machine.pem", "key": "machine.key"}
    running.add(processes.Server(
        [f"{processes.BIN}/blueprint", f"--service.network.bind_port={port}", "--raft.node-id=a",
         f"--service.data_directory={running.directory('blueprint')}", "--service.network.operators=operator",
         *(f"--service.network.tls.{key}=/run/secrets/platform/{name}" for key, name in tls.items())],
        log=f"{folder}/blueprint.log"))
    wait_for("Blueprint", lambda: run([f"{folder}/dctl", "kv", "list"], cwd="/etc/draft/operator").code == 0)
    project = json.loads((folder / "draft.yaml").read_text())
    project["environments"]["production"]["hosts"] = {"a": "192.0.2.1"}
    (folder / "draft.yaml").write_text(json.dumps(project))
    done = run(["nsenter", "--net=/run/ci", "dctl", "deploy", "production", "-o", "json",
                f"--release={deployer.board.project.releases}/1"], cwd=folder, seconds=200,
               env={"PATH": f"{folder}:{deployer.board.env['PATH']}", "no_proxy": "localhost,127.0.0.1"})
    check(done.code == 0 and done.json()[0]["status"] == "done", done.err)
    check(sshd.count("Accepted publickey") == 1, "with one login")
    done = run(["nsenter", "--net=/run/ci", "dctl", "status", "--context=ssh://192.0.2.1", "--timeout=30s",
                "-o", "json"], env={"PATH": f"{folder}:{deployer.board.env['PATH']}"}, seconds=200)
    check(done.json()["services"][0]["healthy"] == 1, "dctl status gets through too")
    done = run(["nsenter", "--net=/run/ci", "dctl", "services", "list", "--env=production", "--timeout=30s"],
               cwd=folder, env={"PATH": f"{folder}:{deployer.board.env['PATH']}"}, seconds=200)
    check(done.code == 0, f"and so does a command with --env {done.err}")
    console_gets_through(running, deployer, sshd)
    a_signal_leaves_no_master(running, deployer)
    ctrl_c_spares_the_jump_host(deployer)
    for words in (["apps"], ["rollback", "echo"]):
        done = run(["dctl", "machine", *words, "--context=ssh://192.0.2.1"],
                   env={"PATH": f"{folder}:{deployer.board.env['PATH']}"})
        check(done.code == 2 and "where it runs" in done.err, f"it does not act here instead: {done.err}")


main(a_deployment_is_one_login_with_any_shell, an_exit_code_is_no_answer, ssh_alone_is_enough)
