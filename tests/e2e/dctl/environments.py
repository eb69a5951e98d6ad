#!/usr/bin/python3
"""Which platform the environments of a project lead to."""
import json
import os
from pathlib import Path

import lib  # noqa: F401
from e2e import check, dctl, dctl_ok, main, processes, run
from updates import releases


def a_service_of_another_environment_is_left_alone(running):
    at, folder = running.cluster(1).endpoint, Path(running.directory("project"))
    environment = {"services": {"echo": {"ports": [8090, 8092], "secrets": ["word"]}}}
    (folder / "draft.yaml").write_text(json.dumps(
        {"name": "shop", "environments": {"production": environment, "staging": environment}}))
    (folder / "ssh").write_text("#!/bin/sh\necho the machine was asked >&2\nexit 255\n")
    (folder / "ssh").chmod(0o755)
    record = {"service": "echo", "number": 1, "environment": "production", "status": "STATUS_DONE",
              "machines": [{"machine": "n1", "outcome": "OUTCOME_SWITCHED"}]}
    dctl_ok(at, "kv", "set", f"echo/{1:020}", json.dumps(record), "--type=draft.deploy.v1.Record")

    def complaint(words):
        return run(["sh", "-c", f"echo value | {processes.BIN}/dctl {words} --endpoint {at}"], cwd=folder,
                   env={"PATH": f"{folder}:{os.environ['PATH']}"}, seconds=120).err

    for words in (f"deploy {{}} --release {releases()}/1", "rollback {}", "deploy secret {} echo word"):
        said = complaint(words.format("staging"))
        check("runs echo for the environment 'production'" in said and "was asked" not in said, said)
        for allowed in (words.format("production"), words.format("staging") + " --take-over"):
            check("the machine was asked" in complaint(allowed), f"{allowed} goes on")


def every_command_takes_an_environment(running):
    at, folder = running.cluster(1).endpoint, Path(running.directory("shop"))
    nobody = processes.held_address()
    (folder / "live").mkdir()
    (folder / "live/draft.yaml").write_text(json.dumps({"name": "live", "endpoint": at}))
    (folder / "draft.yaml").write_text(json.dumps({"endpoint": nobody, "environments": {
        "production": {"context": "live", "services": {"echo": {"ports": [8090, 8092]}}}}}))

    def here(words, **env):
        return dctl(None, *words.split(), cwd=folder, env={"XDG_CONFIG_HOME": str(folder), **env})

    here("context import live")
    here("--env production kv set color blue", DRAFT_ENDPOINT=nobody)
    check("blue" in dctl_ok(at, "kv", "get", "color").out, "it counts before the project and the variable")
    check(here("status --env production -o json").json()["services"], "dctl status takes it")
    check("--env: production" in here("status --timeout=1s").err, "and names it if it is missing")
    check("it has production" in here("kv list --env prod").err, "a wrong name")
    for words in "run", "machine renew", "machine restore", "kv list --context live", "deploy list staging":
        check(here(f"{words} --env production").code == 2, f"{words} would act elsewhere")


main(a_service_of_another_environment_is_left_alone, every_command_takes_an_environment)
