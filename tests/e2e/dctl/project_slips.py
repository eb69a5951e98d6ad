#!/usr/bin/python3
"""Slips in a project of `dctl run`: each gets a message that says what to do, and that works."""
import re

import lib  # noqa: F401
from e2e import check, main, processes, run
from project import Project

YAML = """\
name: slips
endpoint: 127.0.0.1:{0}
services:
  - {{name: blueprint, command: blueprint --service.network.bind_port={0}, ports: auto}}
  - {{name: catalyst, command: catalyst, ports: auto}}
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
        check(done.code == 0, f"{option} is accepted {done.err}")
    new.run().healthy()
    check("teal" in ask(new, "kv", "get", "colour"), "the project has the record")
    check("paid" in ask(new, "events", "consume", "--until-end"), "and the event")


def a_context_is_no_project(running):
    source, context = make_project(running), Project(running)
    source.run().healthy()
    ask(source, "cluster", "backup", f"{context.folder}/state.draft")
    context.write("draft.yaml", "endpoint: 127.0.0.1:2221\n")
    done = call(context.folder, "blueprint", "--restore", "state.draft")
    check(done.code == 0 and (context.folder / "data/consensus").exists(), f"the default holds {done.err}")


def a_second_run_says_that_the_first_is_running(running):
    project = make_project(running)
    project.run().healthy()
    for name, options in ("blueprint", []), ("catalyst", ["--services", "catalyst"]):
        second = call(project.folder, "dctl", "run", *options)
        check(second.code == 1 and f"{name} is already running" in second.err, second.err)
    ask(project, "kv", "set", "first", "is well")
    project.stop()
    project.run().healthy()


def a_command_before_the_start_names_blueprint(running):
    project = make_project(running)
    for words in ("kv", "set", "a", "b"), ("streams", "list"):
        done = call(project.folder, "dctl", *words)
        check(done.code == 4 and "is blueprint running? In a project, dctl run" in done.err, done.err)


main(a_restore_goes_where_dctl_run_reads, a_context_is_no_project,
     a_second_run_says_that_the_first_is_running, a_command_before_the_start_names_blueprint)
