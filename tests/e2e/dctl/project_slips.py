#!/usr/bin/python3
"""Slips in a project of `dctl run`: each gets a message that says what to do, and that works."""
import contextlib
import os
import re
import shlex
import shutil
import signal
import socket
from pathlib import Path

import lib  # noqa: F401
from e2e import check, main, processes, run, wait_for
from project import Project, started

OPTION, VARIABLE = "--service.data_directory", "DRAFT_SERVICE_DATA_DIRECTORY"
PORT = "DRAFT_SERVICE_NETWORK_BIND_PORT"
YAML = """\
name: slips
endpoint: 127.0.0.1:{0}
services:
  - {{name: blueprint, command: blueprint --service.network.bind_port={0}, ports: auto}}
  - {{name: broker, command: [catalyst], ports: auto}}
"""


def make_project(running):
    project = Project(running)
    project.write("draft.yaml", YAML.format(processes.free_port()))
    return project


def call(folder, program, *words):
    return run([f"{processes.BIN}/{program}", *words], cwd=folder)


def ask(project, *words):
    done = call(project.folder, "dctl", *words)
    check(done.code == 0, f"dctl {' '.join(words)} {done.err}")
    return done.out


def a_restore_goes_where_dctl_run_reads(running):
    old, new, saved = make_project(running), make_project(running), running.directory("saved")
    old.run().healthy()
    ask(old, "kv", "set", "colour", "teal")
    ask(old, "events", "produce", "--type", "paid", "{}")
    new.write("src/main.c", "")
    for service in "blueprint", "catalyst":
        file = f"{saved}/{service}.draft"
        ask(old, "cluster", "backup", file, "--service", service)
        for folder in new.folder, new.folder / "src":
            refused = call(folder, service, "--restore", file)
            check(refused.code == 2 and not (folder / "data/consensus").exists() and
                  not (folder / "data/journal").exists(), f"the default is refused: {refused.err}")
        option = re.search(r"--service\.data_directory=\S+", refused.err)[0]
        done = call(folder, service, "--restore", file, option)
        check(done.code == 0 and done.err == "", f"{option} is accepted {done.err}")
    new.run().healthy()
    check("teal" in ask(new, "kv", "get", "colour"), "the project has the record")
    check("paid" in ask(new, "events", "consume", "--until-end"), "and the event")


def make_backup(running, service="blueprint"):
    source, file = make_project(running), f"{running.directory('saved')}/state.draft"
    source.run().healthy()
    ask(source, "kv", "set", "colour", "teal")
    ask(source, "cluster", "backup", file, "--service", service)
    source.stop()
    return file


def make_project_of(running, *entries, top=""):
    project, port = Project(running), processes.free_port()
    services = ", ".join(f"{{name: b{i}, {entry}}}" for i, entry in enumerate(entries))
    project.write("draft.yaml", f"endpoint: 127.0.0.1:{port}\n{top}\nservices: [{services}]")
    project.write("config.yaml", "service: {logging: {level: warn}}")
    project.write("own.yaml", "service: {data-directory: own}")
    project.write("sub/own.yaml", "service.data_directory: inner")
    (project.folder / "link").symlink_to(".")
    return project, {PORT: str(port)}


def the_advice_of_a_restore_is_what_dctl_run_reads(running):
    file = make_backup(running)
    for entry, read, *top in (
            ("blueprint", None),
            (f"blueprint {OPTION}  ./link/data/", None),
            (f"blueprint {OPTION}=old {OPTION}=data", None, "environment: {}"),
            (f"blueprint, environment: {{{VARIABLE}: data}}", None, f"environment: {{{VARIABLE}: top}}"),
            (f"blueprint, environment: {{{VARIABLE}: ''}}", None, "environment: {}"),
            ("blueprint", "data/b0", "environment: {}"),
            ("blueprint", "top", f"environment: {{{VARIABLE}: top}}"),
            (f"{processes.BIN}/blueprint --service.data-directory state", "state"),
            (f"[blueprint, {OPTION}=Jo's data]", "Jo's data"),
            (f"blueprint '{OPTION}'=my\\ \"data\"", "my data"),
            ("blueprint --config own.yaml", "own", "environment: {}"),
            ("blueprint, directory: sub", "sub/data"),
            ("blueprint, directory: sub", "data/b0", "environment: {}"),
            ("blueprint, directory: sub, environment: {DRAFT_CONFIG: own.yaml}", "sub/inner")):
        project, env = make_project_of(running, f"command: {entry}", top="".join(top))
        done = call(project.folder, "blueprint", "--restore", file)
        if read:
            check(done.code == 2 and shlex.split(done.err.partition(" give ")[2]) == [f"{OPTION}={read}"],
                  f"{entry}: {done.err}")
            done = call(project.folder, "blueprint", "--restore", file, f"{OPTION}={read}")
        check(done.code == 0 and done.err == "", f"{entry}: restored {done.err}")
        project.run(env=env).healthy()
        wait_for("the record",
                 lambda at=project.folder: "teal" in call(at, "dctl", "kv", "get", "colour").out)
        project.stop()


def a_restore_that_may_go_astray_says_so(running):
    file, events = make_backup(running), make_backup(running, "catalyst")
    two, _ = make_project_of(running, "command: draft-blueprint, ports: auto",
                             "command: blueprint, ports: auto")
    done = call(two.folder, "blueprint", "--restore", file)
    check(done.code == 2 and f"{OPTION}=data/b0 or {OPTION}=data/b1" in done.err, done.err)
    done = call(two.folder, "blueprint", "--restore", file, f"{OPTION}=data/b1")
    check(done.code == 0 and done.err == "", f"either is accepted {done.err}")
    done = call(two.folder, "blueprint", "--restore", file, f"{OPTION}=data")
    check(done.code == 0 and "warning: dctl run reads other data" in done.err, done.err)
    for folder in make_project_of(running, "command: ./start.sh")[0].folder, running.directory("none"):
        done = call(folder, "blueprint", "--restore", file)
        check(done.code == 0 and f"{OPTION}={os.path.realpath(folder)}/data" in done.err, done.err)
    apart, _ = make_project_of(running, "command: catalyst --catalyst.journal.directory=events")
    done = call(apart.folder, "catalyst", "--restore", events)
    check(done.code == 2 and "--catalyst.journal.directory=events" in done.err, done.err)
    done = call(apart.folder, "catalyst", "--restore", events, *done.err.partition(" give ")[2].split())
    check(done.code == 0 and done.err == "", f"the advice is accepted {done.err}")
    plain, _ = make_project_of(running, "command: catalyst")
    done = call(plain.folder, "catalyst", "--restore", events, "--catalyst.journal.directory=events")
    check(done.code == 2 and "--catalyst.journal.directory=data/journal" in done.err, done.err)
    linked = Path(running.directory("linked"))
    (linked / "draft.yaml").symlink_to(two.folder / "draft.yaml")
    done = call(linked, "blueprint", "--restore", file)
    check(done.code == 2 and f"{two.folder.resolve()}/data/b0" in done.err, f"a link is followed {done.err}")
    plain.write("draft.yaml", "services: [x")
    done = call(plain.folder, "blueprint", "--restore", file)
    check(done.code == 2 and "draft.yaml:" in done.err, f"a file that cannot be read is named {done.err}")
    done = call(linked, "blueprint", "--restore", file, f"{OPTION}={linked}/volume/b")
    check(done.code == 1 and f"no '{linked}/volume': mount or create it" in done.err, done.err)
    check(call(linked, "catalyst", "--restore", file, f"{OPTION}=failed").code != 0, "another service's file")
    done = call(linked, "catalyst", "--verify", f"{OPTION}=failed")
    check(done.code == 1 and "no data" in done.err, f"a failed restore is not sound {done.out}")
    check("alone" in call(linked, "catalyst", "--verify", "--repair").err, "--repair is explained")
    (linked / "draft.yaml").unlink()
    os.mkfifo(linked / "draft.yaml")
    done = call(linked, "blueprint", "--restore", file, f"{OPTION}=here")
    check(f"in '{linked.resolve()}/here/" in done.out, f"a FIFO is no project, the path is whole {done.out}")
    apart.write("new/node.key", "")
    (apart.folder / "new/node.key").chmod(0o600)
    done = call(apart.folder, "blueprint", "--restore", file, f"{OPTION}=new")
    check(done.code == 0 and "node.key" in done.err, f"a key that will stop the start is named: {done.err}")


def is_running(pid):
    with contextlib.suppress(OSError):
        return Path(f"/proc/{pid}/stat").read_text("ascii").rpartition(") ")[2][0] != "Z"
    return False


def a_killed_run_leaves_no_service(running):
    project = make_project(running)
    project.edit("draft.yaml", "services:\n",
                 "services:\n  - {name: script, command: [sh, -c, 'sleep 600 & echo child $!; wait']}\n")
    project.run("--ready-file", "ready").healthy()
    wait_for("the ready file", (project.folder / "ready").exists)
    own = project.server.process.pid
    helper = Path(f"/proc/{own}/task/{own}/children").read_text("ascii").strip()
    check(b"run" not in Path(f"/proc/{helper}/cmdline").read_bytes(), "pkill -f spares the helper")
    wait_for("the script's child", lambda: re.search(r"child \d+", project.output()))
    pids = re.findall(r"(?:as process|child) (\d+)", project.output())
    check(len(pids) == 4, "three services and a child")
    project.server.stop(signal.SIGKILL)
    try:
        wait_for("the end of all services", lambda: not any(map(is_running, pids)), 60)
        check(not (project.folder / "ready").exists(), "and of the ready file")
    finally:
        for pid in filter(is_running, pids):
            os.kill(int(pid), signal.SIGKILL)


def find_processes(word):
    pids = []
    for file in Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            pids += [int(file.parent.name)] * (word.encode() in file.read_bytes())
    return pids


def a_run_that_is_killed_at_a_start_leaves_no_service(running):
    project = Project(running)
    name = f"{project.folder}/sleep"
    os.symlink(shutil.which("sleep"), name)
    project.write("draft.yaml", f"services: [{{name: sleeper, command: ['{name}', '600']}}]")
    project.write("ailing.spawned", "")
    project.run(env={"LD_PRELOAD": f"{os.environ['DRAFT_BUILD']}/tests/e2e/ailments/libailments.so",
                     "AILING": f"{project.folder}/ailing"})
    wait_for("the end of dctl", lambda: not project.server.alive())
    try:
        check(project.stop() == -signal.SIGKILL and project.output() == "", "it was killed at the start")
        wait_for("the end of the service", lambda: not find_processes(name))
    finally:
        for pid in find_processes(name):
            os.kill(pid, signal.SIGKILL)


def a_project_does_not_lose_a_node_in_silence(running):
    project = make_project(running)
    project.edit("draft.yaml", "services:\n",
                 "environment: {}\nservices:\n  - {name: app, command: [sleep, '600']}\n")

    def start(*options):
        output = project.run(*options).healthy()
        project.stop()
        return re.findall(r"(\S+) starts empty", output)
    (project.folder / "data/broker").mkdir(parents=True)
    check(start() == [], "a first run has no warning")
    shutil.rmtree(project.folder / "data/broker/journal")
    check(start() == ["broker"], "Catalyst is named")
    shutil.rmtree(project.folder / "data/blueprint/consensus")
    (project.folder / "data/blueprint/consensus").mkdir()
    for options in [], ["--services", "blueprint,app"]:
        done = call(project.folder, "dctl", "run", *options)
        check(done.code == 1 and "broker has data, but blueprint has none" in done.err, done.err)
    check(start(*done.err.partition("first run dctl run ")[2].split()) == ["blueprint"], "the advice works")
    check(start() == [], "for good")
    shutil.rmtree(project.folder / "data")
    project.write("data/app/app.db", "put back")
    check(start() == ["blueprint", "broker"], "a service's own data show that the project is not new")
    project.edit("draft.yaml", "[catalyst]", "[catalyst, --catalyst.journal.directory=events]")
    (project.folder / "data/broker/journal").rename(project.folder / "events")
    check(start() == [], "a journal may be elsewhere")


def a_service_whose_data_go_away_stays_down(running):
    project, env = make_project_of(running, "command: [sh, -c, 'exec blueprint >>log 2>&1']",
                                   top="environment: {}")
    project.edit("draft.yaml", "}]", ", health: 'grpc://127.0.0.1:" + env[PORT] + "'}, "
                 "{name: app, command: [sh, -c, 'sleep 600']}]")
    project.run(env=env).healthy()  # it makes the folder data
    ask(project, "kv", "set", "colour", "teal")
    (project.folder / "data/b0").rename(project.folder / "old")
    project.until(r"its data have gone(?s:.*)failed for good")
    check(project.stop() == 1 and started(project.output()) == ["b0", "app"], "it is not started empty")
    (project.folder / "old").rename(project.folder / "data/b0")
    project.seen = 0
    Path(project.log).unlink()
    project.run(env=env).healthy()
    check("teal" in ask(project, "kv", "get", "colour"), "its data can be put back")
    ask(project, "run", "--emit", "systemd", "--to", "units")
    check(any("RestartPreventExitStatus=79" in file.read_text("utf-8")
              for file in project.folder.glob("units/*.service")), "systemd would not restart it either")


def a_script_that_crashes_leaves_no_child(running):
    project = Project(running)
    project.write("draft.yaml", """services:
      - {name: job, once: true, command: [sh, -c, 'sleep 600 >/dev/null 2>&1 & echo meant $!']}
      - {name: script, restart: never, command: [sh, -c, 'sleep 600 & echo child $!; exit 3']}""")
    output = project.run().until("exit code 3")
    meant, child = (re.search(rf"{word} (\d+)", output)[1] for word in ("meant", "child"))
    try:
        wait_for("the end of the child", lambda: not is_running(child))
        project.stop()
        check(is_running(meant), "what a step has started stays")
    finally:
        for pid in filter(is_running, (meant, child)):
            os.kill(int(pid), signal.SIGKILL)


def slips_with_a_backup_are_named(running):
    project = make_project(running)
    project.run().healthy()
    done = call(project.folder, "dctl", "cluster", "backup", "catalyst")
    check(done.code == 0 and "give --service catalyst" in done.err, done.err)
    restore = ["blueprint", "--restore", "catalyst", "--service.data_directory=data/blueprint"]
    check("stop it first" in call(project.folder, *restore).err, "a running node's data are not to be moved")
    done = call(running.directory("empty"), *restore[:2], f"{project.folder}/catalyst", "--verify")
    check(done.code == 0 and "--verify is ignored" in done.err, done.err)
    project.stop()
    done = call(project.folder, "catalyst", "--verify", "--service.data_directory=data/broker")
    check(done.code == 0 and done.err == "", f"a Catalyst without devices lacks no secret {done.err}")


def a_second_run_says_that_the_first_is_running(running):
    project = make_project(running)
    project.edit("draft.yaml", "[catalyst]", "[catalyst, --service.data_directory=events]")
    project.run().healthy()
    for name, options in ("blueprint", []), ("broker", ["--services", "broker"]):
        second = call(project.folder, "dctl", "run", *options)
        check(second.code == 1 and f"{name} is already running" in second.err, second.err)
    ask(project, "kv", "set", "first", "is well")
    beside = Project(running, project.folder)
    beside.write("test.yaml", YAML.format(processes.free_port()).replace(
        "blueprint --", "blueprint --service.data_directory=data/test --"))
    beside.run("-f", "test.yaml", "--services", "blueprint").healthy()


def haproxy_ends_with_a_run_whose_data_were_removed(running):
    project, port, folder = make_project(running), processes.free_port(), running.directory("haproxy")
    fuse = (f"fuse --fuse.listener.port={port} --fuse.haproxy.enabled --fuse.haproxy.stop "
            f"--fuse.haproxy.directory={folder}/h")
    project.edit("draft.yaml", "  - {name: broker", f"  - {{name: fuse, command: {fuse}, ports: auto}}\n"
                 "  - {name: broker")
    broker = int(re.search(r"broker +\| -- started as process (\d+)", project.run().healthy())[1])
    ask(project, "routes", "add", "a", "--prefix", "/readyz", "--service", "catalyst")
    project.until('has a new configuration","routes":1')
    master = int(Path(folder, "h/haproxy.pid").read_text("ascii"))
    shutil.rmtree(f"{folder}/h")
    os.kill(broker, signal.SIGTERM)  # Fuse tries to tell HAProxy
    project.until("cannot check a configuration of haproxy")
    project.stop()
    try:
        wait_for("the end of HAProxy", lambda: not is_listening(port))
    finally:
        if is_listening(port):
            os.kill(master, signal.SIGTERM)


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def a_command_before_the_start_names_blueprint(running):
    project = make_project(running)
    for words in ("kv", "set", "a", "b"), ("streams", "list"):
        done = call(project.folder, "dctl", *words)
        check(done.code == 4 and "is blueprint running at that address? dctl run" in done.err, done.err)


main(a_restore_goes_where_dctl_run_reads, the_advice_of_a_restore_is_what_dctl_run_reads,
     a_restore_that_may_go_astray_says_so, a_killed_run_leaves_no_service,
     a_run_that_is_killed_at_a_start_leaves_no_service, a_project_does_not_lose_a_node_in_silence,
     a_service_whose_data_go_away_stays_down, a_script_that_crashes_leaves_no_child,
     slips_with_a_backup_are_named, a_second_run_says_that_the_first_is_running,
     haproxy_ends_with_a_run_whose_data_were_removed, a_command_before_the_start_names_blueprint)
