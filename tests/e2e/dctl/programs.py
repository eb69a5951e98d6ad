#!/usr/bin/python3
"""Programs that are not on the chassis: their releases, their keys, and the drain at their stop."""
import json
import os
import socket
import subprocess
import tarfile
from pathlib import Path

import lib  # noqa: F401
from e2e import check, main, processes, run, wait_for
from findings import findings

DCTL = f"{processes.BIN}/dctl"


class Project:
    def __init__(self, running, files):
        self.root = Path(running.directory("project"))
        self.web = self.root / "web"
        for name in files:
            self.write(name, name.encode())
        self.describe()

    def write(self, name, data):
        (self.web / name).parent.mkdir(parents=True, exist_ok=True)
        (self.web / name).write_bytes(data)

    def describe(self, **keys):
        (self.root / "draft.yaml").write_text(json.dumps({"environments": {"field": {"services": {
            "web": {"directory": "web", "command": "node server.js", **keys}}}}}))

    def dctl(self, *words):
        return run([DCTL, *words], cwd=self.root, seconds=120)

    def blob(self, descriptor):
        return self.root / "dist/blobs" / descriptor["digest"].replace(":", "/")

    def release(self):
        """The contents of its files, and the targets of its links."""
        done = self.dctl("release", "-o", "json")
        check(done.code == 0, f"it is packed {done.err}")
        self.images = done.json()["images"]
        manifest = json.loads(self.blob(self.images[0]).read_text())["manifests"][0]
        self.layers = json.loads(self.blob(manifest).read_text())["layers"]
        files = {}
        for layer in self.layers:
            with tarfile.open(self.blob(layer)) as tar:
                files |= {m.name.removeprefix("./usr/app/"): m.linkname or tar.extractfile(m).read()
                          for m in tar if m.name.startswith("./usr/app/") and not m.isdir()}
        return files


def the_ignore_list_is_read_like_gitignore(running):
    kept = {"a b/é.js", "n" * 200, "keep.log", "src/tmp/x", "src/cache", ".env.public", "docs/x.txt"}
    p = Project(running, [*kept, ".git/HEAD", ".env", "src/.env.local", "src/a.log", "tmp/x", "a b/cache/x",
                          "docs/x.md", "docs/a/b/x.md"])
    lines = "*.log \n# note\n\n!keep.log\n/tmp\ncache/\n./docs/**/*.md\n!.env.public"
    for encoding, end in (("utf-8", "\n"), ("utf-8-sig", "\r\n"), ("utf-16", "\r\n")):
        p.write(".draftignore", lines.replace("\n", end).encode(encoding))
        check(set(p.release()) == kept, f"only the wanted files, with {encoding}")


def links_stay_within_the_folder(running):
    p = Project(running, ["node_modules/a/cli.js", "node_modules/.bin/other", "../web2/key"])
    (p.web / "node_modules/.bin/a").symlink_to(p.web / "node_modules/a/cli.js")
    check(p.release()["node_modules/.bin/a"] == "../../node_modules/a/cli.js", "a link becomes relative")
    for target, words in (("../web2/key", "out of the folder"), ("gone", "nowhere")):
        (p.web / "link").symlink_to(target)
        done = p.dctl("release")
        check(done.code == 1 and f"link' leads {words}" in done.err, done.err)
        (p.web / "link").unlink()


def dependencies_fit_the_machine_and_are_packed_once(running):
    p = Project(running, ["app.py"])
    p.write(".venv/pyvenv.cfg", b"home = /opt/python/bin\nversion_info = 3.12.1\n")
    p.write(".venv/bin/tool", b"#!/home/ada/web/.venv/bin/python3\npass\n")
    (p.web / ".venv/bin/python3").symlink_to("/opt/python/bin/python3")
    files, before = p.release(), p.layers
    check(files[".venv/bin/python3"] == "/usr/bin/python3.12" and b"/opt" not in files[".venv/pyvenv.cfg"] and
          files[".venv/bin/tool"] == b"#!/usr/bin/env python3\npass\n", "no path of this machine is left")
    check(len(p.images) == 2, "scripts are for both processors")
    p.describe(build="cp /bin/true native")
    check("native" in p.release() and len(p.images) == 1, "machine code is for one")
    check(p.layers[0] == before[0] and p.layers[2] != before[2], "only the program's layer is new")


def mistakes_are_named(running):
    p = Project(running, ["server.js"])
    p.dctl("deploy", "key", "release")
    for keys, words in (({"command": "gunicorn -b :$PORT app"}, "needs a shell"),
                        ({"health": "healthz"}, "health is a path"),
                        ({"route": "/", "health": "none"}, "health is a path"),
                        ({"route": "https://shop.example/"}, "route is a path"),
                        ({"environment": {"PORT": 3000}}, "chooses PORT"),
                        ({"directory": "wbe"}, "wbe"),
                        ({"build": "false; true"}, "build web")):
        p.describe(**keys)
        done = p.dctl("deploy", "publish", "field", "--to=www", "--signing-key=release.key")
        check(done.code != 0 and words in done.err, done.err)


def a_stop_waits_for_open_connections(running):
    folder, port = Path(running.directory("web")), processes.free_ports(1)[0]
    status = folder / "status"
    dctl = subprocess.Popen(
        [DCTL, "services", "register", "web", f"--endpoint={running.cluster(1).endpoint}", "--drain=5m",
         f"--http=127.0.0.1:{port}", f"--status-file={status}", "--",
         "/usr/bin/python3", "-m", "http.server", "--bind=127.0.0.1", str(port)],
        cwd=folder, env={**os.environ, "HOME": str(folder)})
    try:
        wait_for("its registration", lambda: status.exists() and status.read_text() == "registered")
        with socket.create_connection(("127.0.0.1", port), timeout=60) as caller:
            dctl.terminate()
            wait_for("the stop", lambda: status.read_text() == "stopping")
            try:
                dctl.wait(4)
            except subprocess.TimeoutExpired:
                caller.sendall(b"GET / HTTP/1.0\r\n\r\n")
            check(b" 200 " in caller.recv(100), "a program that dies of SIGTERM still answers")
        check(dctl.wait(60) == -15, "and then gets the signal")
    finally:
        dctl.kill()


def crashes_are_a_finding(running):
    at, folder = running.cluster(1).endpoint, running.directory("web")
    register = [DCTL, "services", "register", "web", f"--endpoint={at}", "--", "sh", "-c"]
    check("ended with exit code 3" in run([*register, "exit 3"]).err, "the log says how it has ended")
    check("exit code 3" in findings(at).get("!service-gone/web", ""), "it was not stopped")
    for _ in range(2):
        run([*register, "kill -KILL $$"])
    with subprocess.Popen([*register, "exec sleep 600"], cwd=folder) as dctl:
        try:
            wait_for("the finding", lambda: "SIGKILL" in findings(at).get("!crashes/web", ""))
        finally:
            dctl.terminate()


def dctl_run_waits_for_the_registered_check(running):
    folder, port = Path(running.directory("project")), processes.free_ports(1)[0]
    (folder / "draft.yaml").write_text(json.dumps({"endpoint": running.cluster(1).endpoint, "services": [
        {"name": "web", "command": f"/usr/bin/python3 -m http.server -b 127.0.0.1 {port}",
         "register": {"http": f"127.0.0.1:{port}", "check": "http:/page"}}]}))
    log, ready = folder / "log", folder / "ready"
    with log.open("w") as out, subprocess.Popen([DCTL, "run", f"--ready-file={ready}"], cwd=folder,
                                                stdout=out, stderr=out) as dctl:
        try:
            wait_for("a check that fails", lambda: "code 404" in log.read_text())
            check(not ready.exists(), "the project is not ready")
            (folder / "page").touch()
            wait_for("the ready file", ready.exists)
        finally:
            dctl.terminate()


main(crashes_are_a_finding, dctl_run_waits_for_the_registered_check,
     the_ignore_list_is_read_like_gitignore, links_stay_within_the_folder,
     dependencies_fit_the_machine_and_are_packed_once, mistakes_are_named, a_stop_waits_for_open_connections)
