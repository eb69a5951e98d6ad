#!/usr/bin/python3
"""Builds, steps, instances and --watch of dctl run, with shell scripts as programs."""
import re

import lib  # noqa: F401
from e2e import check, main, processes, run
from project import Project, started

IDLE = "#!/bin/sh\ntrap 'exit 0' TERM; echo {}; tail --pid=$$ -f /dev/null & wait\n"
BUILD = """
for f in $(find src -name '*.sh' | LC_ALL=C sort); do
  sh -n $f
  install -D $f build/$(basename $f .sh)
done
"""
YAML = """
build: sh -e make.sh
watch: [src]
environment: {COLOUR: red}
services:
  - {name: a, command: build/a, instances: 2}
  - {name: b, command: build/b --config b.yaml}
"""


def project_of(running):
    project = Project(running)
    project.write("make.sh", BUILD)
    project.write("draft.yaml", YAML)
    project.write("src/a.sh", IDLE.format("a 1 $COLOUR"))
    project.write("src/b.sh", IDLE.format("b 1"))
    return project


def only_what_has_changed_restarts(running):
    project = project_of(running).run("--watch")
    check(started(project.healthy()) == ["a.1", "a.2", "b"], "it builds, and starts all")

    project.edit("src/a.sh", "a 1", "a 2")
    output = project.healthy()
    check(re.findall(r"^(\S+) +\| -- (has changed|healthy)", output, re.M) ==
          [("a.1", "has changed"), ("a.1", "healthy"), ("a.2", "has changed"), ("a.2", "healthy")],
          "one instance at a time, and not b, which was built again but is the same")

    project.write("src/new/folder/z.sh", "if then\n")
    project.until("waiting for a change")
    project.write("src/a.sh", IDLE.format("a 3"))
    output = project.until("waiting for a change")
    check("z.sh: 1: Syntax error" in output and not started(output),
          "a failed build shows why, and restarts nothing")
    project.write("src/new/folder/z.sh", IDLE.format("z 1"))
    check(started(project.healthy()) == ["a.1", "a.2"], "what it had built comes with the next good one")

    project.write("b.yaml", "x: 1\n")
    output = project.healthy()
    check(started(output) == ["b"] and "building" not in output, "a configuration file needs no build")

    project.edit("draft.yaml", "instances: 2", "instnces: 1")
    check("unknown key 'instnces'" in project.until("waiting for a change"), "a wrong draft.yaml is named")
    project.write("draft.yaml", YAML.replace("instances: 2", "instances: 1") +
                  "  - {name: z, command: build/z}\n")
    output = project.healthy()
    check(started(output) == ["z"] and re.search(r"a\.2 +\| -- no longer", output), "services come and go")
    project.edit("draft.yaml", "red", "blue")
    check(started(project.healthy()) == ["a", "b", "z"], "a variable of all restarts all")
    check(project.stop() == 0, "Ctrl-C ends it")


def a_program_that_does_not_start_takes_one_instance(running):
    project = project_of(running)
    project.write("draft.yaml", "watch: [wrapper]\nenvironment: {DRAFT_SERVICE_ENTRYPOINT: ''}\n"
                                "services:\n  - {name: e, command: ./wrapper, ports: auto, instances: 2}\n")

    def program(flag):
        project.write("next", f"#!/bin/sh\nexec {processes.BIN}/echo {flag}\n")
        (project.folder / "next").chmod(0o755)
        (project.folder / "next").rename(project.folder / "wrapper")

    program("")
    ports = re.findall(r"ports: gRPC \d+, HTTP (\d+)", project.run("--watch").healthy())
    check(len(set(ports)) == 2, "each instance has ports of its own")
    program("--no.such.key=1")
    for _ in range(2):
        project.until(r"e\.1 +\| -- starting it again")
    check(started(project.output()).count("e.2") == 1, "the second instance is left alone")
    program("--service.workers=3")
    check(started(project.healthy())[-2:] == ["e.1", "e.2"], "and follows when the first is healthy")


def steps_and_builds_that_fail_end_the_run(running):
    project = project_of(running)
    project.write("draft.yaml", YAML + """
  - {name: step, command: [sh, -c, "echo x >>ran; exit $CODE"], once: true, watch: [input]}
  - {name: behind, command: [sh, -c, "cat ran; exec build/a"]}
""")
    done = run([project.dctl, "run"], cwd=project.folder, env={"CODE": "3"})
    check(done.code == 1 and started(done.out) == ["a.1", "a.2", "b", "step"],
          "a step that fails ends it with 1")
    project.run("--watch", env={"CODE": "0"}).healthy()
    check(project.output().index("ended with exit code 0") < project.output().index("behind | -- started"),
          "those behind a step wait for its end")
    project.write("input", "new")
    check(started(project.healthy()) == ["step"], "it runs again when its files change")
    project.stop()

    project.write("src/z.sh", "if then\n")
    done = run([project.dctl, "run"], cwd=project.folder)
    check(done.code == 1 and "Syntax error" in done.out and not started(done.out), "so does a build")


def a_change_during_the_build_is_not_lost(running):
    project = project_of(running)
    project.write("make.sh", BUILD + "sed -i 's/b 1/b 2/' src/b.sh; sed -i '$d' make.sh\n")
    project.run("--watch").until(r"\| b 2")
    check(project.output().count("-- building") == 2, "it gets a build of its own")
    project.write("make.sh", "echo begun; exec tail -f /dev/null\n")
    project.write("src/more", "")
    project.until(r"\| begun")
    check(project.stop() == 0, "Ctrl-C ends a build, too")


main(only_what_has_changed_restarts, a_program_that_does_not_start_takes_one_instance,
     steps_and_builds_that_fail_end_the_run, a_change_during_the_build_is_not_lost)
