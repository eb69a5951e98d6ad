#!/usr/bin/python3
"""Deployments of programs that are not on the chassis: their files, routes, migrations and ends."""
import json
import os
import re
import shutil
import socket
from pathlib import Path

import lib  # noqa: F401
import hosts
from deployer import Deployer
from e2e import check, dctl, dctl_ok, main, wait_for

hosts.enter()
DATA = Path("/var/lib/draft/apps/web/data")
# Notes its start and its end. `before` runs first.
WORKER = """trap 'echo stop >>/run/order; exit' TERM; echo start >>/run/order
cd "$DRAFT_SERVICE_DATA_DIRECTORY"; {before}
while :; do sleep 1 & wait; done"""
SERVER = """exec /usr/bin/python3 -c '
import http.server, os, socketserver
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        print(self.headers["Host"], file=open("/run/hosts", "a"))
        self.send_response(200 if self.headers["Host"] == "shop.example" else 400)
        self.end_headers()
socketserver.TCPServer.allow_reuse_address = True
socketserver.TCPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever()'"""


class Web(Deployer):
    def __init__(self, running, registers=False):
        super().__init__(running)
        self.releases = 0
        (self.folder / "web").mkdir()
        if registers:
            Path("/etc/draft/machine.env").write_text(f"DRAFT_SERVICE_ENTRYPOINT={self.at}\n")

    def release(self, *words, script=WORKER.format(before=":"), code=0, **keys):
        """Deploys a new release, and returns what the command has said."""
        self.releases += 1
        (self.folder / "web/version").write_text(str(self.releases))
        (self.folder / "web/main.sh").write_text(script)
        self.describe("web", **{"directory": "web", "command": "sh main.sh", "libraries": None,
                                "ports": [8090, 8092], "overlap": None, **keys})
        done = self.dctl("deploy", "production", *words)
        check(done.code == code, done.out + done.err)
        return done.out + done.err


def take_order(length):
    path = Path("/run/order")
    wait_for("the program's notes", lambda: path.exists() and len(path.read_text().split()) >= length)
    order = path.read_text().split()
    path.unlink()
    return order


def files_have_one_writer(running):
    web = Web(running)
    web.release()
    (DATA / "a.db").write_bytes(b"SQLite format 3\0")
    (DATA / "a.db-wal").write_text("frames")
    check("overlap" not in web.release(overlap="auto"), "SQLite can be shared")
    take_order(3)
    (DATA / ".state").mkdir()
    (DATA / ".state/db.json").write_text("[]")
    check("set overlap: auto" in web.release("--dry-run"), "a project without the key is warned")
    check("overlap" not in web.release("--dry-run", overlap=True), "one that has decided is not")
    web.release(overlap="auto")
    check(take_order(2) == ["stop", "start"], "the old instance ends first")
    web.ok("rollback", "production", "--to=1")
    check(take_order(2) == ["stop", "start"], "also on the way back to a deployment without the key")


def a_first_file_ends_the_overlap(running):
    web = Web(running)
    web.release(overlap="auto")
    said = web.release(script=WORKER.format(before="echo 1 >count"), overlap="auto", watch="6s")
    check("restarted alone" in said and take_order(5) == ["start", "start", "stop", "stop", "start"],
          "it starts again after both have ended")


def a_reinstalled_machine_starts_nothing_empty(running):
    web = Web(running)
    web.release()
    for which in "any data", "the data":  # the history knows only of the files that a deployment has seen
        (DATA / "notes").write_text("tea")
        if which == "the data":
            web.release(overlap=False)
        web.board.stop_units()
        shutil.rmtree(DATA.parent)
        for words in [], ["--dry-run"]:
            said = web.release(*words, code=1)
            check(f"without {which}" in said and "--service web" in said and not web.board.running(),
                  "it is refused")
        web.release("--leave-data")
    (DATA / "notes").write_text("tea")
    (DATA.parent / "state").unlink()
    web.release("--dry-run")  # the data are there, though the state is not


def an_emptied_directory_stops_a_boot(running):
    def empty_it():
        (DATA / "job").write_text("tea")
        web.board.ok("resume")
        (DATA / "job").unlink()

    web = Web(running)
    web.release()
    empty_it()
    web.board.reboot()  # as in 0.7.0
    web.release(overlap="auto")
    web.board.reboot()
    empty_it()
    Path("/etc/draft/machine.env").touch()
    web.board.ok("backup", "--check")  # sees it run without the file
    Path("/etc/draft/machine.env").unlink()
    web.board.reboot()
    empty_it()
    web.board.stop_units()
    web.board.refuses("data of web are missing", "resume")
    check("without the data" in web.release(overlap="auto", code=1), "a deployment is refused too")
    web.release("--leave-data", overlap="auto")
    web.board.reboot()


def the_new_release_migrates_first(running):
    web = Web(running)
    web.release()
    take_order(1)
    said = web.release(migrate="echo no such column >&2; false; true", code=1)
    check("no such column" in said and list(web.board.running()) == ["web@1"], "a failure changes nothing")
    for version in "34":
        web.release(migrate="echo $(cat version) >>/run/order", overlap=False)
        check(take_order(3) == [version, "stop", "start"], "once, with the new files")
    web.ok("rollback", "production")
    check(take_order(2) == ["stop", "start"], "a rollback does not migrate")


def a_file_that_returns_is_newer(running):
    web = Web(running)
    web.release()
    first, = Path("/var/lib/draft/releases").glob("web-*/usr/app")
    web.release()
    for name in "version", "main.sh":
        os.utime(first / name, (1, 1))
    web.ok("rollback", "production")
    check((first / "version").stat().st_mtime > 1, "browsers fetch the file that differs")
    check((first / "main.sh").stat().st_mtime == 1, "and keep the other")
    os.utime(first / "version", (1, 1))
    web.release(script="exit 1", code=1, watch="1m")
    check((first / "version").stat().st_mtime > 1, "also after a release that has failed")


def a_worker_gets_its_drain(running):
    def release(drain):
        Path("/run/order").unlink(missing_ok=True)
        said = web.release(script="trap 'sleep 14; touch /run/finished; exit' TERM; echo start >>/run/order\n"
                                  "while :; do sleep 1 & wait; done", drain=drain)
        take_order(1)
        return said

    web = Web(running, registers=True)
    release("2m")
    check("killed" not in release("1s") and Path("/run/finished").exists(), "a job of 14 s ends")
    check("was killed" in web.release(), "with a shorter drain it is killed, and the deployment says so")


def routes_follow_the_project(running):
    web = Web(running, registers=True)
    fuse = running.member("fuse", web.cluster).address
    wait_for("Fuse", lambda: dctl(None, "routes", "list", env={"DRAFT_ENDPOINT": web.at}).code == 0)
    dctl_ok(fuse, "routes", "add", "api", "--path-prefix=/v1", "--service=api")
    ordered = {"name": "https", "match": {"host": "www.example"}, "listeners": ["default"],
               "redirect": {"scheme": "https"}, "certificate": "auto"}  # past Fuse, which has no ACME here
    web.ok("kv", "set", "https", json.dumps(ordered), "--type=core.control_plane.networking.v1.Route")
    check("match.host" in web.release("--dry-run", route="shop.example:443/", code=5), "a port is refused")
    check("match.path_prefix" in web.release("--dry-run", route="/*"), "a wildcard gets a warning")
    said = web.release(script=SERVER, route="shop.example/blog", health="/")
    check("route web hides route api at shop.example" in said, "a hidden neighbour is named")
    check("dctl setup production --domain shop.example" in said, "and so is the missing certificate")
    Path("/run/hosts").write_text("")
    check(wait_for("Blueprint's probe", lambda: Path("/run/hosts").read_text().split(), 60)[0] ==
          "shop.example", "every check has the route's host")
    check("route web  deleted" in web.release() and dctl(fuse, "routes", "get", "web").code == 3,
          "the route goes with its key")

    check("hides" not in web.release(script=SERVER, route="/"), "without a host it hides nothing")
    dctl_ok(fuse, "routes", "add", "web", "--path-prefix=/", "--service=web", "--allow=192.0.2.0/24")
    web.release(script=SERVER, route="/admin")
    route = dctl_ok(fuse, "routes", "get", "web", "-o", "json").out
    check("/admin" in route and "192.0.2.0/24" in route, "a changed route keeps the operator's guard")
    check("dctl routes delete web" in web.release() and dctl(fuse, "routes", "get", "web").code == 0,
          "such a route is only named")


def the_project_guards_its_route(running):
    def allowed():
        return dctl_ok(fuse, "routes", "get", "web", "-o", "json").json().get("allow_addresses")

    web = Web(running, registers=True)
    fuse = running.member("fuse", web.cluster).address
    wait_for("Fuse", lambda: dctl(None, "routes", "list", env={"DRAFT_ENDPOINT": web.at}).code == 0)
    office = ["192.0.2.0/24"]
    guarded = {"match": {"host": "shop.example", "path_prefix": "/"}, "allow_addresses": office}
    for field, value in (("allow_adresses", office), ("allow_addresses", ["office"]), ("allow_addresses", []),
                         ("allow_addresses", None), ("targets", [{"service": "other"}])):
        check(field in web.release(route={**guarded, field: value}, code=5) and not web.board.running(),
              "a wrong field changes nothing")
    web.release(script=SERVER, route="/")
    said = web.release(script=SERVER, route=guarded, health="/")
    check(allowed() == office and "keeps" not in said and "pending" not in said, "the deployment sets it")
    dctl_ok(fuse, "routes", "delete", "web")
    web.board.reboot()
    wait_for("the route", lambda: dctl(fuse, "routes", "get", "web").code == 0)
    check(allowed() == office, "a start creates a missing route with its guard")
    for words in ["rollback", "production"], ["deploy", "restart", "production", "web"]:
        check("keeps allow_addresses" in web.ok(*words).out and allowed() == office, "the guard stays")
    web.release(script=SERVER, route="/")
    check(not allowed(), "a deployment without it removes it")
    web.release(script=SERVER, route=guarded)
    said = web.release(script="sleep 1; exit 1", route="/", code=1)
    check(allowed() == office, "but not one that fails")
    check("drops the guard allow_addresses" in said and
          "drops" not in web.release("--dry-run", route=guarded), "a dropped guard is named beforehand")


def a_fuse_without_the_route_is_named(running):
    web = Web(running, registers=True)
    last = running.member("fuse", web.cluster)
    wait_for("Fuse", lambda: dctl(None, "routes", "list", env={"DRAFT_ENDPOINT": web.at}).code == 0)
    crashed = running.member("fuse", web.cluster)
    wait_for("the second Fuse", lambda: crashed.address in web.ok("services", "list").out)
    crashed.kill()
    wait_for("its expiry", lambda: "disconnected" in web.ok("services", "list").out, 120, 1)
    guarded = {"match": {"path_prefix": "/"}, "allow_addresses": ["192.0.2.0/24"]}
    said = web.release(script=SERVER, route=guarded, code=1)
    check("guard of route web is not in force on" in said and "is done" not in said, "a guard must arrive")
    again = web.dctl("deploy", "production")
    check(again.code == 1 and "unchanged" in again.out and "not in force" in again.out, "also when repeated")
    web.ok("services", "register", "fuse", "--grpc=127.0.0.1:1")
    said = web.release(script=SERVER, route="/")
    check(re.search("pending +Fuse at 127.0.0.1:1: .*is done", said, re.S), "before it is done")
    check(re.findall(r"Fuse at (\S+): it is not running", said) == [crashed.address], "so is a crashed one")
    last.kill()
    check("is done" not in web.release(script=SERVER, route=guarded, ready_within="2s", code=1),
          "without any Fuse the release fails")


def ports_close_at_a_deployment(running):
    def closed():
        return re.findall(r"dport (\d+) jump", hosts.shell("/usr/sbin/nft list ruleset"))

    web = Web(running)
    with socket.create_server(("127.0.0.1", 8090)):
        check("already in use" in web.release(code=1) and not closed(), "another's port is never closed")
    web.release(open_ports=True)
    check(not closed(), "the key keeps a port open")
    check("open_ports: true" in web.release() and closed() == ["8092"], "the deployment names that key")
    sent = Path("/run/draft/apps/web@3.json").read_text().lower()
    check(not re.search("isolate|open_?ports|closed|route_?fields", sent), "it has no field that 0.7.0 lacks")
    web.ok("rollback", "production")
    check(closed() == ["8090"], "a rollback opens nothing")
    web.release(open_ports=True)
    check(not hosts.shell("/usr/sbin/nft list ruleset"), "the table goes with its last port")


def a_pull_closes_only_with_isolate(running):
    web = Web(running, registers=True)
    fuse = running.member("fuse", web.cluster).address
    wait_for("Fuse", lambda: dctl(None, "routes", "list", env={"DRAFT_ENDPOINT": web.at}).code == 0)
    web.release("--dry-run", script=SERVER, route={"match": {"path": "/"}, "max_body_bytes": 4321})
    project, file = web.board.project, web.folder / "draft.yaml"
    web.board.ok("follow", f"{web.board.server.url}/production", "--public-key", project.public_key)
    for isolate in False, True:
        file.write_text(json.dumps({**json.loads(file.read_text()), "isolate": isolate}))
        done = project.dctl("deploy", "publish", "production", "--to=www", "--signing-key=release.key")
        check(done.returncode == 0, done.stderr)
        web.board.ok("pull")
        check(("dport" in hosts.shell("/usr/sbin/nft list ruleset")) == isolate, f"isolate: {isolate}")
        check("4321" in dctl_ok(fuse, "routes", "get", "web", "-o", "json").out, "it writes the route")


def a_secret_is_generated_once(running):
    web = Web(running)
    show = "deploy secret production web api-key --show"
    web.release("--dry-run", generated_secrets=["api-key"])
    check(web.dctl(*show.split()).code == 3, "a dry run makes none")
    said = web.release(generated_secrets=["api-key"])
    key = web.dctl(*show.split()).out
    check(show in said and len(key) == 64 and key not in said, "the first deployment says how to read it")
    check(show not in web.release(generated_secrets=["api-key"]) and
          (DATA.parent / "secrets/api-key").read_text() == key, "the second keeps it")


main(an_emptied_directory_stops_a_boot,
     files_have_one_writer, a_first_file_ends_the_overlap, a_reinstalled_machine_starts_nothing_empty,
     the_new_release_migrates_first, a_file_that_returns_is_newer, a_worker_gets_its_drain,
     routes_follow_the_project, the_project_guards_its_route, ports_close_at_a_deployment,
     a_secret_is_generated_once, a_fuse_without_the_route_is_named, a_pull_closes_only_with_isolate)
