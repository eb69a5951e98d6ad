#!/usr/bin/python3
"""A project of dctl new builds, passes its tests and answers at the entry port without an edit."""
import json
import os
import re
import threading

import lib  # noqa: F401
import console
import installed
from e2e import check, heavy, main, processes, run, wait_for
from project import FAST_LINKER, Project, started


def ask(port, path, body=None, method=None, key="dev"):
    headers = {"content-type": "application/json", **({"x-api-key": key} if body and key else {})}
    status, _, answer = processes.http(f"http://127.0.0.1:{port}{path}", body and json.dumps(body).encode(),
                                       headers, method=method, seconds=30)
    return json.loads(answer) if status in (200, 201) else None


def try_out(running, programs, linker=None):
    """Follows the guide, in a folder that is too deep for HAProxy's sockets and has a space."""
    work = f"{running.directory('new')}/my projects/{'deep' * 8}"
    os.makedirs(work)
    port, entry, page = processes.free_ports(3)
    env = {"PATH": f"{programs}:{os.environ['PATH']}", "DRAFT_ENDPOINT": ""}
    console.follow("docs/guide/projects.md", env, r"\b\d+\b",
                   {"dctl new shop": f"cd '{work}' && dctl new shop --port {port} --entry-port {entry}"
                                     f" --console-port {page}"})
    project = Project(running, f"{work}/shop", programs).run("--watch", env=linker)
    check(started(project.healthy(280)) == ["blueprint", "catalyst", "fuse", "orders"],
          "it builds, and runs the service and what that uses")
    project.edit("draft.yaml", "# - {name: console", "- {name: console")
    project.healthy()
    wait_for("the address", lambda: f"The console is at http://127.0.0.1:{page}" in project.output())
    item = wait_for("the route", lambda: ask(entry, "/v1/orders", {"name": "it's tea"}))
    read = wait_for("the next route", lambda: ask(entry, f"/v1/orders/{item['id']}"))
    check(read["name"] == "it's tea", "the entry port leads to it")
    path = f"/v1/orders/{item['id']}"
    item = wait_for("a PATCH", lambda: ask(entry, path, {"description": "green"}, "PATCH"))
    check(not ask(entry, "/v1/orders", {"name": "milk"}, key=None) and
          not ask(entry, path, {"name": "milk"}, "PATCH", key=None), "no write passes without the key")
    check(wait_for("the list", lambda: ask(entry, "/v1/orders?utm_source=x"))
          == {"items": [{**read, "description": "green"}], "nextPageToken": ""}, "it changes and lists items")
    document = json.loads((project.folder / "build/orders.openapi.json").read_text())
    check("/v1/orders/{id}" in document["paths"], "the build describes it as OpenAPI")
    return project, entry, item


def passes_its_tests(project, n):
    done = run(["ctest", "--test-dir", "build", "--output-on-failure"], cwd=project.folder, seconds=200)
    check(re.search(f"100% tests passed.* out of {n}\n", done.out),
          "its tests pass" if done.code == 0 else done.out)
    check("warning:" not in project.output(), "the compiler has no warning")


@heavy("builds a project")
def from_a_checkout(running):
    project, entry, item = try_out(running, processes.BIN, FAST_LINKER)
    check(run([project.dctl, "new", "service", "front-door"], cwd=project.folder).code == 0, "a second one")
    check(started(project.healthy(280)) == ["front-door"], "it is built and started while the others run")
    wait_for("its route", lambda: ask(entry, "/v1/front-door/greetings/Ada") == {"text": "hello Ada"})
    passes_its_tests(project, 2)

    project.edit("draft.yaml", "command: build/orders\n", "command: build/orders\n    instances: 2\n")
    project.healthy()
    project.edit("orders/orders.c", 'COLUMNS "id, name', 'COLUMNS "id, upper(name) AS name" oops "')
    check("orders/orders.c:" in project.until("waiting for a change"), "a mistake shows the compiler's words")
    answers, done = [], threading.Event()

    def keep_asking():
        while not done.wait(0.05):
            answers.append(ask(entry, f"/v1/orders/{item['id']}"))
    asking = threading.Thread(target=keep_asking)
    asking.start()
    try:
        project.edit("orders/orders.c", '" oops "', "")
        check(started(project.healthy(280)) == ["orders.1", "orders.2"], "only the changed service restarts")
        wait_for("the new code", lambda: {**item, "name": "IT'S TEA"} in answers)
    finally:
        done.set()
        asking.join()
    check(None not in answers, f"all {len(answers)} requests meanwhile were answered")
    check(project.stop() == 0, "Ctrl-C stops everything")


@heavy("builds a project")
def from_an_installation(running):
    prefix = installed.install(running.directory("prefix"))
    project = try_out(running, f"{prefix}/bin")[0]
    check(f"chassis_DIR:PATH={prefix}/" in (project.folder / "build/CMakeCache.txt").read_text(),
          "the package beside dctl")
    passes_its_tests(project, 1)


main(from_a_checkout, from_an_installation)
