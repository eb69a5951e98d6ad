#!/usr/bin/python3
"""dctl release --arch arm64: a new project gets both images, and the foreign one runs under qemu-user."""
import json
import platform
import sys
from pathlib import Path

from sandbox import SOURCE, must
from e2e import check, main, processes, wait_for

DCTL = f"{processes.BIN}/dctl"


def a_release_for_two_processors(running):
    work, build = Path(running.directory("arm64")), SOURCE / "build/arm64-image"
    sysroot, project = work / "sysroot", work / "shop"
    must("cp", "--archive", "--link", SOURCE / "build/deps/arm64-image/root", sysroot)
    must("cmake", "--install", build, "--component", "library", "--prefix", sysroot / "usr")
    must("install", "-D", build / "lib/draft/sql-sqlite.so", sysroot / "usr/lib/draft/sql-sqlite.so")
    must(DCTL, "new", "shop", cwd=work)
    must(DCTL, "new", "service", "orders", "--sql", cwd=project)
    images = json.loads(must(DCTL, "release", "--arch=arm64", f"--sysroot={sysroot}", "-o", "json",
                             cwd=project, seconds=600))["images"]
    check([i["architecture"] for i in images] == ["amd64", "arm64"] and images[0]["id"] == images[1]["id"],
          "one release has both images")
    parts = must(DCTL, "releases", "parts", "orders", "--arch=arm64", cwd=project)
    check("libsqlite3-0" in parts and "libpq5" not in parts, "its parts are those of the sysroot")
    must("skopeo", "--insecure-policy", "--override-arch=arm64", "copy", f"oci:{project}/dist:orders",
         f"oci:{work}/copy:orders")
    must("umoci", "unpack", "--rootless", "--image", f"{work}/copy:orders", work / "bundle")
    root, port = work / "bundle/rootfs", processes.free_port()
    service = running.add(processes.Server(
        ["env", "DRAFT_SECRETS_DEV_URL=env:DEV_", "DEV_API_KEY=dev",
         "qemu-aarch64", "-L", str(root), f"{root}/usr/bin/orders", f"--service.network.http_port={port}",
         "--service.network.bind_port=0", "--service.network.admin_port=0"], cwd=work, log=f"{work}/log"))
    url = f"http://127.0.0.1:{port}"
    wait_for("the service", lambda: not service.alive() or processes.http(f"{url}/readyz")[0] == 200, 120)
    check(service.alive(), "it runs on its own libraries" if service.alive() else service.tail())
    item = json.loads(processes.http(f"{url}/v1/orders", b'{"name":"tea"}',
                                     {"content-type": "application/json", "x-api-key": "dev"}, 60)[2])
    check(json.loads(processes.http(f"{url}/v1/orders/{item['id']}")[2]) == item, "and answers from SQLite")


if platform.machine() != "x86_64":
    sys.exit("this test cross-compiles on amd64")
main(a_release_for_two_processors)
