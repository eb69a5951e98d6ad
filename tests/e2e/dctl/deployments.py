#!/usr/bin/python3
"""dctl deploy restart and list, and the repair of damage. tests/packages has the real ssh and systemd."""
import json

import lib  # noqa: F401
import hosts
from deployer import Deployer
from e2e import check, main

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


main(a_restart_keeps_what_runs, the_history_says_what_happened)
