#!/usr/bin/python3
"""Services written against earlier releases build with the chassis of today, call each other by name
and hear events, and their projects pass their tests. They are built outside the tree from an
installed copy, by the CMake package."""
import glob
import json
import os
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "e2e", "lib"))
from e2e import check, dctl, main, processes, run, wait_for  # noqa: E402
from installed import build, install  # noqa: E402


def post(service, method, body):
    status, _, answer = processes.http(service.url(f"/{method}"), json.dumps(body).encode(),
                                       {"content-type": "application/json"})
    return json.loads(answer) if status == 200 else {}


def of_release(running, release, work, platform):
    """Both programs of one release, on a running Blueprint and Catalyst."""
    blueprint, catalyst = platform
    services = {}
    for name, flags in (("greet", []), ("orders", ["--brokers.catalyst.url=catalyst",
                                                   "--orders.max_items=3"])):
        out = f"{work}/{os.path.basename(release)}-{name}"
        build(f"{release}/programs/{name}", f"{work}/draft", out)
        check(True, f"{name} builds")
        services[name] = running.service(
            f"{out}/{name}", [f"--service.entrypoint=http://{blueprint.address}", *flags])
    order = {"customer": "Ada", "items": [{"sku": "a", "quantity": 2, "cents": 150}]}
    made = wait_for("an order with the greeting of the other service", lambda: next(
        (o for o in [post(services["orders"], "shop.orders.v1.OrderService/Create", order)]
         if "hello Ada" in json.dumps(o)), None))
    check('"totalCents": "300"' in json.dumps(made), "orders calls greet by name")
    number = made.get("id") or made["order"]["id"]
    wait_for("the group, which begins at the end of the stream",
             lambda: dctl(catalyst.address, "groups", "get", "default/orders").code == 0)
    sent = dctl(catalyst.address, "events", "produce", "--type", "payment.done", "--subject",
                number, "x")
    check(sent.code == 0, "a payment is published")
    wait_for("the order to be paid", lambda: "STATUS_PAID" in json.dumps(
        post(services["orders"], "shop.orders.v1.OrderService/Get", {"id": number})))
    check(True, "orders hears of it")
    for service in services.values():
        check(service.stop() == 0, f"{service.name} ends well")


def services_of_earlier_releases_build_and_run(running):
    work = running.directory("programs")
    install(work)
    blueprint = running.service("blueprint")
    catalyst = running.service("catalyst", [f"--service.entrypoint=http://{blueprint.address}"])
    releases = sorted(os.path.dirname(p) for p in glob.glob(f"{HERE}/*/programs"))
    check(releases, f"there are programs of {len(releases)} releases")
    for release in releases:
        of_release(running, release, work, (blueprint, catalyst))
    projects_of_earlier_releases_pass_their_tests(work)


def projects_of_earlier_releases_pass_their_tests(work):
    projects = sorted(glob.glob(f"{HERE}/*/projects/*"))
    check(projects, f"there are {len(projects)} projects")
    for number, project in enumerate(projects):
        out = build(project, f"{work}/draft", f"{work}/project-{number}")
        done = run(["ctest", "--test-dir", out, "--no-tests=error", "--output-on-failure"], seconds=300)
        check(done.code == 0, f"{os.path.relpath(project, HERE)} passes its tests" +
              f"\n{done.out}" * (done.code != 0))


main(services_of_earlier_releases_build_and_run)
