#!/usr/bin/python3
"""dctl release: two builds agree, other programs take the image, and a breaking contract is refused."""
import json
import os
import re
import shutil
import signal
from pathlib import Path

import lib  # noqa: F401
from e2e import check, dctl, dctl_ok, heavy, main, processes, run, wait_for
from project import FAST_LINKER

QUERY = "core.registry.service_discovery.v1.ServiceDiscoveryService/Query"


def must(*argv, **options):
    done = run([str(word) for word in argv], seconds=200, **options)
    check(done.code == 0, f"{argv[0]} {argv[1]} succeeds" if done.code == 0 else done.out + done.err)
    return done.out


def release(folder, *words, **env):
    return dctl(None, "release", *words, cwd=folder, seconds=280, env=FAST_LINKER | env)


def image_of(folder, *words, **env):
    done = release(folder, "-o", "json", *words, **env)
    check(done.code == 0, "dctl release succeeds" if done.code == 0 else done.err)
    return done.json()["images"][0]


def edit(path, old, new):
    assert old in path.read_text(), f"{path} has no {old}"
    path.write_text(path.read_text().replace(old, new, 1))


def runs_as_a_container(running, layout, release_id):
    """By the image's own configuration, as process 1 on a read-only root."""
    work = Path(running.directory("container"))
    must("skopeo", "--insecure-policy", "copy", "--all", f"oci:{layout}:orders", f"oci:{work}/copy:latest")
    listed = dctl_ok(None, "releases", "list", f"--release={work}/copy").out
    check(release_id in listed, "a copy is the same release")
    must("umoci", "unpack", "--rootless", "--image", f"{work}/copy:latest", work / "bundle")
    config = json.loads(must("skopeo", "inspect", "--config", f"oci:{work}/copy:latest"))["config"]
    root, (uid, gid) = work / "bundle/rootfs", config["User"].split(":")
    parts = json.loads((root / "usr/share/draft/orders/parts.cdx.json").read_text())["components"]
    openssl = next(part for part in parts if part["name"].startswith("libssl"))
    check({"license": {"name": "Apache-2.0"}} in openssl["licenses"] and
          (root / f"usr/share/doc/{openssl['name']}/copyright").is_file(), "it has its parts' licences")
    llhttp, = (part for part in parts if "llhttp" in part["name"])
    check(llhttp["purl"].startswith("pkg:deb/"), f"what is compiled in has its package: {llhttp['purl']}")

    blueprint, (port, http) = running.service("blueprint"), processes.free_ports(2)
    (work / "data").mkdir()
    env = [word for pair in config["Env"] for word in ("--setenv", *pair.split("=", 1))]
    box = running.add(processes.Server(
        ["bwrap", "--unshare-user", "--uid", uid, "--gid", gid, "--unshare-pid", "--as-pid-1",
         "--die-with-parent", "--ro-bind", str(root), "/", "--proc", "/proc", "--dev", "/dev",
         "--bind", f"{work}/data", "/data", "--chdir", config["WorkingDir"], "--clearenv", *env,
         "--setenv", "DRAFT_SECRETS_DEV_URL", "env:DEV_", "--setenv", "DEV_API_KEY", "dev",
         *config["Entrypoint"], f"--service.network.bind_port={port}", f"--service.network.http_port={http}",
         "--service.network.admin_port=0", f"--service.entrypoint=http://{blueprint.address}"],
        log=f"{work}/log"))

    def ask(path, body=None):
        status, _, answer = processes.http(f"http://127.0.0.1:{http}{path}", body,
                                           {"content-type": "application/json", "x-api-key": "dev"}, 30)
        return json.loads(answer) if status in (200, 201) else None
    wait_for("the service", lambda: not box.alive() or ask("/readyz?registered"))
    check(box.alive() and uid == "65532", f"it runs as the user 65532 {'' if box.alive() else box.tail()}")
    check(ask("/version")["pid"] == 1, "as process 1")
    item = ask("/v1/orders", b'{"name":"tea"}')
    check(ask(f"/v1/orders/{item['id']}") == item, "and answers from SQLite")
    listed = dctl_ok(blueprint.address, "call", QUERY, "-d", "{}", "-o", "json").out
    check(re.search(rf'"draft.release",\s*"value": ?"{release_id}"', listed) and '"draft.version"' in listed,
          "it registers its version and release")
    check(f"0.1.0+{release_id}" in dctl(blueprint.address, "status", "-o", "json").out,
          "dctl status tells builds of one version apart")
    os.kill(int(Path(f"/proc/{box.pid}/task/{box.pid}/children").read_text()), signal.SIGTERM)
    check(box.process.wait(30) == 0, "it ends well at SIGTERM")


@heavy("builds a project twice")
def a_project_becomes_an_image(running):
    top = Path(running.directory("projects"))
    dctl_ok(None, "new", "shop", cwd=top)
    first = top / "shop"
    dctl_ok(None, "new", "service", "orders", "--sql", cwd=first)
    edit(first / "orders/orders.c", "#include", 'const char *const built __attribute__((retain, used)) =\n'
         '    __FILE__ __DATE__ __TIME__;\n#include')
    second = Path(shutil.copytree(first, top / "my projects/other"))
    image = image_of(first)
    before = os.umask(0o077)
    other = image_of(second / "orders", TZ="Asia/Tokyo", TAR_OPTIONS="--format=posix", GZIP="-1")
    os.umask(before)
    check(other["id"] == image["id"], "another folder, time, umask and environment give the same id")
    [debug] = first.glob("dist/debug/.build-id/*/*.debug")
    symbols = must("nm", first / "build-release/orders")
    for function, file in (("main", "orders/orders.c"), ("orders_list_items__invoke", ".*/orders.chassis.h")):
        address = re.search(rf"(\w+) [Tt] {function}$", symbols, re.M)[1]
        record = f"build_id={debug.parent.name}{debug.stem} frames=0x{address}"
        stack = dctl_ok(None, "stack", stdin=record, cwd=first).out
        check(re.search(f"#0  {function} at {file}:", stack), f"its lines are kept: {stack}")
    runs_as_a_container(running, first / "dist", image["id"])

    proto, migration = first / "proto/shop/orders/v1/orders.proto", next(first.glob("orders/migrations/*"))
    migration.write_bytes(b"\xef\xbb\xbf" + migration.read_bytes().replace(b"\n", b"\r\n"))
    edit(proto, 'get: "/v1/orders/{id}"', 'get: "/v2/orders/{id}"')
    done = release(first, "--check-against", "dist")
    check(done.code == 1 and "1 breaking change;" in done.out and "/v1/orders/{id} was removed" in done.out,
          f"a removed path is refused, and a migration with a BOM and CRLF is the same:\n{done.out}")
    check(image["id"] in dctl_ok(None, "releases", "list", cwd=first).out, "the earlier release stays")
    changed = image_of(first, "--check-against=dist", "--allow-breaking=shop.orders.v1.OrdersService.GetItem")
    check(changed["id"] != image["id"] and 0 < changed["new_bytes"] < changed["bytes"] / 10,
          "once allowed, only the program's layer is new")
    check(len(os.listdir(first / "dist/blobs/sha256")) == 6, "and the old blobs are gone")


def the_contract_has_what_the_program_serves(running):
    """orders calls the catalog. The list of what it calls may change."""
    work, build = Path(running.directory("build")), Path(os.environ["DRAFT_BUILD"])
    (work / "chassis-release").mkdir()
    for name in ("orders", "counter"):
        described = json.loads((build / f"chassis-release/{name}.release.json").read_text())
        (work / f"chassis-release/{name}.release.json").write_text(json.dumps(described | {"libraries": []}))
    image_of(work, "--from=.")
    for name in ("orders", "counter"):
        layers = json.loads(must("skopeo", "inspect", f"oci:{work}/dist:{name}"))["Layers"]
        (work / name).mkdir()
        for layer in layers[1:]:
            must("tar", "-xf", work / "dist/blobs" / layer.replace(":", "/"), "-C", work / name)
        facts = json.loads((work / f"{name}/usr/share/draft/{name}/service.json").read_text())
        check(facts["replicated"] == (name == "counter"), f"{name}: replicated is {facts['replicated']}")
    contract = (work / "orders/usr/share/draft/orders/contract.binpb").read_bytes()
    check(b"OrderService" in contract and b"catalog.proto" in contract and b"CatalogService" not in contract,
          "a service that is only called is no part of the contract")
    plugin = "lib/draft/broker-kafka.so"
    check((work / "orders/usr" / plugin).exists() == (build / plugin).exists(),
          "a program with a broker gets the plugin for Kafka")
    check(not (work / "counter/usr/lib/draft").exists(), "a program without SQL gets no engine")


def secrets_are_made_once_and_certificates_renewed(running):
    top = Path(running.directory("secrets")) / "new"

    def secrets(*words):
        return dctl(None, "machine", "secrets", f"--to={top}", "-o", "json", *words)

    def states(*words):
        return {row["state"] for row in secrets(*words).json()}

    def files():
        return {str(p.relative_to(top)): p.read_bytes() for p in top.rglob("*") if p.is_file()}

    check(secrets().code == 2 and secrets("--host=a b").code == 2 and not top.exists(), "it needs good hosts")
    check(secrets("--host=n1", "--service=Operator").code == 2, "a service cannot get an operator's name")
    made = secrets("--host=*.draft.shop.svc", "--service=orders", "--endpoint=n1:2221,n2:2221").json()
    check([row["holder"] for row in made] == ["draft-machine", "console", "operator", "orders"], "holders")
    before = files()
    private = [name for name in before if name.endswith(("key", "secret"))]
    check(all((top / name).stat().st_mode & 0o077 == 0 for name in private), "only the owner reads keys")
    check(len({before[name] for name in private}) == 12, "each key and secret is its own")
    check(states() == {"kept"} and files() == before, "a second run changes nothing")
    check(states("--force", "--lifetime=4s") == {"renewed"}, "--force renews")
    due = {"draft-machine", "console", "operator"}

    def all_are_renewed():  # they may have been signed in different seconds
        due.difference_update(row["holder"] for row in secrets().json() if row["state"] == "renewed")
        return not due
    wait_for("the half of the certificates' time", all_are_renewed)
    changed = {Path(name).stem for name, text in files().items() if before[name] != text}
    check(changed == {"machine", "console", "operator"}, "then they are renewed, and nothing else changes")
    must("openssl", "verify", "-CAfile", top / "orders/ca.pem", "-verify_hostname",
         "draft-drasi-4.draft.shop.svc", top / "platform/machine.pem")
    shutil.rmtree(top / "authority")
    check("put the folder 'authority' back" in secrets().err, "it makes no second authority")


main(a_project_becomes_an_image, the_contract_has_what_the_program_serves,
     secrets_are_made_once_and_certificates_renewed)
