#!/usr/bin/python3
"""Compose and Nomad accept the files of deploy/. A Nomad agent runs, but no Docker."""
import json
import re

import sandbox
from sandbox import SOURCE, WORK, get, must, nomad
from e2e import check, main, processes, wait_for

API = "http://127.0.0.1:4646/v1"
# The agent asks no cloud's metadata service, no update server, and no other daemon.
AGENT = """
disable_update_check = true
consul {
  auto_advertise   = false
  server_auto_join = false
  client_auto_join = false
}
client {
  cpu_total_compute = 4000
  network_interface = "lan"
  options = {
    "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,consul,vault"
    "driver.allowlist"     = "raw_exec"
  }
}
plugin "raw_exec" {
  config {
    enabled    = true
    no_cgroups = true
  }
}
"""


def compose_names_this_version(running):
    version = re.search(r"project\(draft VERSION (\S+)", (SOURCE / "CMakeLists.txt").read_text())[1]
    images = must("docker-compose", "--file", SOURCE / "deploy/compose.yaml", "config", "--images")
    check(set(images.split()) == {f"localhost/draft:{version}"}, "Compose, which accepts its file")


def start_agent(running):
    must("mount", "-t", "tmpfs", "-o", "ro", "none", "/sys/fs/cgroup")  # it would make cgroups of its own
    (WORK / "agent.hcl").write_text(AGENT)
    running.add(processes.Server(["nomad", "agent", "-dev", "-node=n1", f"-data-dir={WORK}/nomad",
                                  f"-config={WORK}/agent.hcl"], log=f"{WORK}/nomad.log"))
    wait_for("the agent", lambda: '"Status":"ready"' in get(f"{API}/nodes")[1], 120, 0.5)


def run_without_docker(nodes, name):
    """Starts one group of the job as a plain process, with its constraints, ports and checks."""
    job = json.loads(nomad(["run", "-output"], nodes))["Job"]
    group = next(group for group in job["TaskGroups"] if group["Name"] == name)
    task = group["Tasks"][0]
    env = {key: value.replace("/etc/draft", f"{WORK}/secrets/platform").replace("/data", f"{WORK}")
           for key, value in task["Env"].items()}
    task.update(Driver="raw_exec", User="", VolumeMounts=None, Env=env,
                Config={"command": f"{processes.BIN}/{name}"})
    job.update(ID=name, TaskGroups=[group | {"Volumes": None}])
    must("nomad", "job", "run", "-detach", "-json", "-", stdin=json.dumps({"Job": job}))


def nomad_accepts_and_places_the_job(running):
    start_agent(running)
    for nodes in (["n1"], ["n1", "n2", "n3", "n4", "n5"]):
        said = nomad(["validate"], nodes)
        check(said.strip() == "Job validation successful", f"for {len(nodes)} nodes: {said.strip()}")
    must(f"{processes.BIN}/dctl", "machine", "secrets", "--host=n1", f"--to={WORK}/secrets")
    run_without_docker(["n0", "n1"], "console")
    wait_for("a refusal", lambda: '"ConstraintFiltered":{' in get(f"{API}/job/console/evaluations")[1], 60)
    check(get(f"{API}/job/console/allocations")[1].strip() == "[]", "the console runs only on the first node")
    run_without_docker(["n1"], "blueprint")
    wait_for("the deployment", lambda: '"Status":"successful"' in get(f"{API}/job/blueprint/deployment")[1],
             120, 0.5)
    allocation = json.loads(get(f"{API}/job/blueprint/allocations")[1])[0]["ID"]
    checks = json.loads(get(f"{API}/client/allocation/{allocation}/checks")[1]).values()
    check([c["Status"] for c in checks] == ["success"], "Blueprint passes the agent's health check")


def nomad_waits_for_a_stop(running):
    """As in the packages' units, a stop has 20 s more than its drain."""
    for group in json.loads(nomad(["run", "-output"], ["n1"]))["Job"]["TaskGroups"]:
        task = group["Tasks"][0]
        drain = int(task["Env"].get("DRAFT_SERVICE_DRAIN_GRACE", "25s").removesuffix("s"))
        check(drain + 20 <= task["KillTimeout"] / 1e9 <= 30, f"{group['Name']}, within max_kill_timeout")


sandbox.enter("docker-compose", "nomad")
main(compose_names_this_version, nomad_accepts_and_places_the_job, nomad_waits_for_a_stop)
