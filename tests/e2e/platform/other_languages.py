#!/usr/bin/python3
"""examples/python and examples/node, by the commands of their guide and with TLS; dctl's bootstrap files."""
import json
import os
import shutil
from pathlib import Path

import lib  # noqa: F401
import console
from certificates import Authority, Files
from e2e import check, dctl, dctl_ok, main, processes, run, wait_for
from processes import SOURCE

CLIENTS = Path(SOURCE, "tests/e2e/clients")
MODULES = f"{SOURCE}/build/deps/foreign-clients/node_modules"
# The page's reader waits until the route is there.
PRELUDE = """
trap 'kill $(jobs -p) 2>/dev/null; wait' EXIT
await() {
    local end=$((SECONDS + 60))
    until answer=$(curl -s "$2"); [[ $answer == *"$1"* ]]; do
        ((SECONDS < end)) || { echo "never: $*"; tail greeter.log; break; }
        read -rt 0.1 <> <(:)
    done
    echo "$answer"
}
"""


def checkout(running):
    """What the guide needs of one. Node's packages are those of the other clients."""
    work = Path(running.directory("languages"))
    (work / "build").mkdir()
    for folder in ("proto", "examples"):
        (work / folder).symlink_to(f"{SOURCE}/{folder}")
    wanted, installed = (json.loads((folder / "package.json").read_text())["dependencies"]
                         for folder in (work / "examples/node", CLIENTS))
    check(wanted.items() <= installed.items() and
          run([CLIENTS / "run.sh", "--version"], seconds=500).code == 0,
          "the example's packages are installed")
    return work


def the_guide(running):
    work, cluster = checkout(running), running.cluster(1)
    entry, python, node = processes.free_ports(3)
    no_rights = "--service.network.operator_loopback=never"  # as for a program on another machine
    fuse = running.member("fuse", cluster, ["--fuse.haproxy.enabled=true", "--fuse.haproxy.stop=true",
                                            f"--fuse.listener.port={entry}", no_rights])
    running.member("catalyst", cluster, [no_rights])
    running.echo(cluster)
    wait_for("three services", lambda: dctl(cluster.endpoint, "services", "list").out.count(" healthy") == 3)
    url = "http://127.0.0.1:8080/greet/"
    console.follow("docs/guide/other-languages.md",
                   {"BLUEPRINT": cluster.endpoint, "DRAFT_ENDPOINT": cluster.endpoint}, "^$^", {
                       "export CONTRACTS": f"{PRELUDE}cd {work}; export CONTRACTS",
                       "npm install --silent": f"ln -s {MODULES}",
                       f"curl -s {url}\n": f"await '\":1}}' {url}\n",
                       f"curl -s {url}": f"await '\"text\"' {url}",
                       ":8080": f":{entry}", "127.0.0.1:3000": f"127.0.0.1:{python}",
                       "127.0.0.1:3001": f"127.0.0.1:{node}"})
    check(fuse.address in (work / "build/bootstrap.json").read_text(), "dctl found Fuse in the registry")


def both_work_with_tls(running):
    work = checkout(running)
    authority = Authority(work)
    files = Files(work, "all", authority, "all")
    flags = [*files.flags(), "--service.network.tls.client_required=true"]
    env = {"CONTRACTS": f"{SOURCE}/proto", "TLS_CA": files.ca, "TLS_CERT": files.certificate,
           "TLS_KEY": files.key}
    for name in ("blueprint", "catalyst", "echo"):
        service = running.add(processes.service(name, flags)).spawn().listening()
        wait_for(name, lambda s=service: '"msg":"ready"' in s.output())
        env[name.upper()] = f"ipv4:127.0.0.1:{service.ports['rpc']},127.0.0.1:1"
        env[f"{name.upper()}_NAME"] = "localhost"
    build = work / "build"
    check(run([f"{SOURCE}/examples/python/generate.sh"], cwd=build, env=env).code == 0, "the modules")
    os.symlink(MODULES, build / "node_modules")
    for program, file in (("/usr/bin/python3", "python/greeter.py"), ("node", "node/greeter.mjs")):
        address = f"127.0.0.1:{processes.free_port()}"
        argv = [program, shutil.copy(work / "examples" / file, build), address]
        server = running.add(processes.Server(argv, env={**os.environ, **env}, log=f"{work}/log"))

        def get(path, address=address):
            return processes.http(f"http://{address}{path}", seconds=30)[2]
        wait_for(program, lambda: get("/healthz"), 120)
        check(json.loads(get("/greet/Zo%C3%AB")) == {"text": "Hello, Zoë"}, f"{file} greets")
        wait_for("its event", lambda: "Zoë" in json.loads(get("/greet/")))
        server.stop()


def bootstrap_files(running):
    authority = Authority(running.directory("it's \"here\" $1"))
    certificate, key = authority.issue("proxy")
    tls = [*authority.client("operator"), "--proxy-cert", certificate, "--proxy-key", key]
    fuses = "n1:18000,[::1]:18001"
    grpc = dctl_ok(fuses, "proxies", "bootstrap", "grpc", "--id", 'a"b', "--group", "edge", *tls).json()
    files = {"ca_certificate_file": authority.ca, "certificate_file": certificate, "private_key_file": key}
    check(grpc["node"] == {"id": 'a"b', "cluster": "edge", "locality": {}, "metadata": {"draft.tls": True}},
          "the node")
    check([(server["server_uri"], server["channel_creds"]) for server in grpc["xds_servers"]] ==
          [(address, [{"type": "tls", "config": files}]) for address in fuses.split(",")],
          "every Fuse, and not the operator's certificate")
    for options in ([], tls):
        path = Path(authority.directory, "envoy.json")
        path.write_text(dctl_ok(fuses, "proxies", "bootstrap", "envoy", *options).out)
        check(all(json.loads(path.read_text())["node"][key] for key in ("id", "cluster")),
              "Envoy does not start without the node's id and cluster")
        check('"re2.max_program_size.error_level"' in path.read_text(), "Envoy may compile long REST paths")
    check(dctl(fuses, "proxies", "bootstrap", "nginx").code == 2, "another kind is refused")


main(the_guide, both_work_with_tls, bootstrap_files)
