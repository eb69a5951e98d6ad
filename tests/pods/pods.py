#!/usr/bin/python3
"""The commands that Compose and Nomad render run from the unpacked image. This file plays the engines."""
import json
import os

import sandbox
from sandbox import SOURCE, USER, WORK, Container, Image, Network, folder, get, must, nomad, printed
from e2e import Failed, check, main, processes, wait_for

DCTL = f"{processes.BIN}/dctl"


class Platform:
    """Running containers. `dctl` is set to a container with an operator's context."""

    def __init__(self, running):
        self.image = Image(os.environ["DRAFT_LAYOUT"], "draft")
        self.dns = running.add(sandbox.NameServer())
        self.containers, self.dctl = {}, None
        self.expected = {"no-access-rules"}  # findings
        running.add(self)

    def until(self, what, condition, seconds=180):
        """Restarts meanwhile what ends."""
        def holds():
            for container in self.containers.values():
                container.keep_running()
            return condition()
        try:
            return wait_for(what, holds, seconds)
        except Failed:
            print("\n".join(c.tail(3) for c in self.containers.values()))
            print(self.dctl.execute("dctl", "status").out if self.dctl else "")
            raise

    def ask(self, *words):
        """The output of dctl, which is repeated until it succeeds."""
        last = []

        def succeeds():
            last[:] = [self.dctl.execute("dctl", *words)]
            return last[0].code == 0
        try:
            self.until(f"dctl {' '.join(words)}", succeeds)
        except Failed:
            print(last[0].out, last[0].err)
            raise
        return last[0].out

    def is_well(self):
        def findings():
            done = self.dctl.execute("dctl", "status", "-o", "json")
            return {f["id"] for f in done.json()["findings"]} if done.out else {done.err}
        return self.until("no finding", lambda: findings() <= self.expected)

    def store(self):
        self.ask("kv", "set", "color", "blue")
        self.ask("events", "produce", "--type", "order.placed", '{"amount":5}')

    def has_its_data(self):
        events = self.ask("events", "consume", "default", "--from", "earliest", "--until-end", "-o", "json")
        return "blue" in self.ask("kv", "get", "color") and "order.placed" in events

    def remove(self):
        for container in self.containers.values():
            container.remove()
        for container in self.containers.values():
            container.network.remove()


def the_services_of_compose(running):
    p = Platform(running)
    model = json.loads(must("docker-compose", "--file", SOURCE / "deploy/compose.yaml", "--profile=tools",
                            "config", "--format=json"))

    def container(name):
        s = model["services"][name]
        mounts = []
        for v in s["volumes"]:
            volume, owner = WORK / f"compose-{v['source']}", USER if v["target"] == "/data" else 0
            if not volume.exists():  # a new volume gets the owner of the image's folder
                folder(volume.name, owner, owner)
            mounts.append((volume, v["target"], v.get("read_only")))
        capabilities = [f"CAP_{c}" for c in s["cap_add"]] if s.get("user") == "0:0" else None
        return Container(name, p.image, running.add(Network()), s["command"], s.get("environment", {}),
                         mounts, s.get("working_dir"), capabilities)

    first = container("secrets")
    for state in ("made", "kept"):
        done = first.execute(*first.command)
        check(done.out.count(state) == 3, f"the first step has {state} the certificates {done.err}")
    for name, service in model["services"].items():
        if "healthcheck" in service:
            p.containers[name] = container(name).start()
            p.dns.names[name] = p.containers[name].network.address
    p.dctl = container("dctl")
    for name, c in p.containers.items():
        test = model["services"][name]["healthcheck"]["test"][1:]
        p.until(f"the health of {name}", lambda: c.execute(*test).code == 0)
    p.ask("access", "enable")
    p.expected = set()
    p.store()
    check(len(p.containers) == 6 and p.has_its_data() and p.is_well(),
          "six services are well, with access rules")
    check(get(f"http://{p.containers['fuse'].network.address}:18080/")[0] == 404, "HAProxy answers")
    p.ask("cluster", "backup", "/data/blueprint.draft")
    check((WORK / "compose-backups/blueprint.draft").exists(), "a backup goes into its volume")
    check({c.stop() for c in reversed(p.containers.values())} == {0}, "all end well at SIGTERM")


def the_tasks_of_nomad(running):
    p, secrets = Platform(running), WORK / "nomad-secrets"
    hosts = {name: running.add(Network()) for name in ("n1", "n2", "n3")}
    command = printed("nomad job run").splitlines()[0].split()
    must(DCTL, *command[2:-1], secrets)  # without "sudo dctl", and into another folder
    checks = []
    for i, (host, network) in enumerate(hosts.items()):
        p.dns.names[host] = network.address
        sources = {"draft-data": folder(f"nomad-{host}", USER, USER), "draft-secrets": secrets / "platform"}
        for group in json.loads(nomad(["run", "-output"], list(hosts)))["Job"]["TaskGroups"]:
            task, name = group["Tasks"][0], f"{group['Name']}-{host}"
            if i < group["Count"]:
                env = {k: v.replace("${node.unique.name}", host) for k, v in task["Env"].items()}
                mounts = [(sources[group["Volumes"][m["Volume"]]["Source"]], m["Destination"], m["ReadOnly"])
                          for m in task["VolumeMounts"]]
                command, service = [task["Config"]["command"]], group["Services"][1]
                p.containers[name] = Container(name, p.image, network, command, env, mounts).start()
                ports = {r["Label"]: r["Value"] for r in group["Networks"][0]["ReservedPorts"]}
                http, port = service["Checks"][0], ports[service["PortLabel"]]
                checks.append((p.containers[name], f"http://{service['Address']}:{port}{http['Path']}"))
    context = [(secrets / "operator", "/etc/draft", True)]
    p.dctl = Container("dctl", p.image, hosts["n1"], [], {}, context, "/etc/draft")
    for task, url in checks:
        p.until(url, lambda: task.execute("dctl", "probe", url).code == 0)
    p.store()
    check(len(checks) == 16 and p.has_its_data() and p.is_well(), "the tasks on three hosts are well")
    (WORK / "nomad-user").mkdir()
    (WORK / "nomad-user/secrets").symlink_to(secrets)
    must("mount", "--bind", WORK / "resolv.conf", "/etc/resolv.conf")
    said = must("bash", "-ec", printed("context import").removeprefix("sudo "), cwd=WORK / "nomad-user",
                env={"PATH": f"{processes.BIN}:{os.environ['PATH']}", "USER": "root"})
    check("https://n1:2300/login#" in said, "dctl works as the guide prints it, and the console is on n1")


sandbox.enter("docker-compose", "nomad", "bwrap", "umoci", "skopeo")
main(the_services_of_compose, the_tasks_of_nomad)
