#!/usr/bin/python3
"""dctl deploy restart and list, and the repair of damage. tests/packages has the real ssh and systemd."""
import json

import lib  # noqa: F401
import hosts
from deployer import Deployer
from e2e import check, main, processes, run

hosts.enter()
DAMAGE = "--type=draft.deploy.v1.Damage"


def a_restart_keeps_what_runs(running):
    deployer = Deployer(running)
    done = deployer.dctl("deploy", "restart", "production", "echo")
    check(done.code == 1 and "a does not run it" in done.err, f"before a deployment: {done.err.strip()}")
    deployer.deploy(1)
    (deployer.folder / "echo.yaml").write_text("service.workers: many\n")
    for machine in "ab":
        deployer.ok("kv", "set", f"echo/{machine}", json.dumps({"reason": "a flipped bit"}), DAMAGE)
    deployer.ok("deploy", "restart", "production", "echo")
    check(list(deployer.board.running()) == ["echo@2"], "a new instance runs")
    new, old = deployer.ok("deploy", "list", "production", "-o", "json").json()
    check(new["status"] == "done" and all(new[key] == old[key] for key in ("release", "config_hash")),
          "with the release and the configuration that ran, not those of the project")
    check(deployer.ok("kv", "list", "--keys", DAMAGE).out.split() == ["KEY", "echo/b"],
          "the machine that has switched no longer counts as damaged")


def the_history_says_what_happened(running):
    deployer = Deployer(running)
    record = {"service": "echo", "number": 1, "environment": "production", "status": "STATUS_RUNNING",
              "machines": [{"machine": "a"}]}
    deployer.ok("kv", "set", f"echo/{1:020}", json.dumps(record), "--type=draft.deploy.v1.Record")
    record.update(number=2, status="STATUS_FAILED",
                  machines=[{"machine": "a"}, {"machine": "never", "outcome": "OUTCOME_REMOVED"}])
    deployer.ok("kv", "set", f"echo/{2:020}", json.dumps(record), "--type=draft.deploy.v1.Record")
    (deployer.folder / "echo.yaml").write_text("service.wrokers: 1\n")
    done = deployer.dctl("deploy", "production", "--release", deployer.board.project.releases / "1")
    check(done.code == 1 and "echo.yaml:1" in done.err and "@check" not in done.err,
          f"a mistake is in the user's file: {done.err}")
    rows = deployer.ok("deploy", "list", "production").out.splitlines()[1:]
    check([(row.split()[2], row.split()[-1]) for row in rows] ==
          [("failed", "a:failed"), ("failed", "a:untouched"), ("unfinished", "a:pending")],
          f"no ended deployment is running or pending: {rows}")
    newest = deployer.ok("deploy", "list", "production", "-o", "json").json()[0]
    check("wrokers" in str(newest["machines"][0]["details"]), "the record has the cause")


def an_environment_may_be_called_exec(running):
    deployer = Deployer(running)
    project, release = deployer.folder / "draft.yaml", deployer.board.project.releases / "1"
    check("needs ENVIRONMENT SERVICE" in deployer.dctl("deploy", "exec").err, "elsewhere it is the command")
    other = deployer.folder / "other.yaml"
    other.write_text(project.read_text().replace("production", "exec"))
    for words in ["-f", other], ["echo", f"--file={other}"]:
        deployer.ok("deploy", "exec", *words, "--release", release, "--dry-run")
    other.rename(project)
    deployer.ok("deploy", "exec", "--release", release, "--dry-run")
    done = run([deployer.folder / "dctl", "deploy", "exec", "gone", "echo", "--", "ls"], cwd=deployer.folder)
    check("no environment 'gone'" in done.err, f"the full form is still the command: {done.err}")


def a_deployment_builds_all_services(running):
    deployer = Deployer(running)
    (deployer.folder / "CMakeLists.txt").write_text("""cmake_minimum_required(VERSION 3.25)
        project(shop NONE)
        add_custom_target(echo)
        add_custom_target(second)
        file(COPY echo.release.json second.release.json DESTINATION chassis-release)""")
    for name in "echo", "second":
        (deployer.folder / f"{name}.release.json").write_text(json.dumps(
            {"name": name, "version": "1", "program": f"{processes.BIN}/echo", "contracts": []}))
    deployer.ok("deploy", "production", "echo", "--dry-run")
    check("second" in (deployer.folder / "dist/index.json").read_text(), "dist serves other environments too")


def the_plain_ports_of_a_program_are_named(running):
    deployer = Deployer(running)
    (deployer.folder / "web").mkdir()
    deployer.describe("web", directory="web", build="touch file", command="true", route="/",
                      ports=[9000, 9002], libraries="release")
    check("closing the ports" in deployer.ok("deploy", "production", "--dry-run").out, "for the firewall")


main(a_restart_keeps_what_runs, the_history_says_what_happened, an_environment_may_be_called_exec,
     a_deployment_builds_all_services, the_plain_ports_of_a_program_are_named)
