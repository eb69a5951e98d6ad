#!/usr/bin/python3
"""Deployments of programs that are not on the chassis: their files, routes, migrations and ends."""
import json
import os
import re
import shutil
import signal
import socket
import subprocess
from pathlib import Path

import lib  # noqa: F401
import hosts
from deployer import Deployer
from e2e import ALL, check, dctl, dctl_ok, main, processes, wait_for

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
    def __init__(self, running, registers=False, cluster=None):
        super().__init__(running, cluster=cluster)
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
    journal = web.folder / "systemd-cat"
    journal.write_text('#!/bin/sh\n{ echo "$*"; cat; } >>/run/journal')
    journal.chmod(0o755)
    web.release()
    take_order(1)
    said = web.release(migrate="seq -f %0200g 9000; echo no such revision; seq -f %0200g 9 >&2\n"
                               "echo no such column >&2; false; true", code=1)
    check("no such column" in said and "no such revision" in said, "both streams end in the result")
    check("journalctl -t draft-app-web@migrate" in said and
          re.search(r"-t draft-app-web@migrate\n0+1\n(.*\n)*no such rev", Path("/run/journal").read_text()),
          "the journal has all of it")
    check(list(web.board.running()) == ["web@1"] and not Path("/run/order").exists(), "nothing has stopped")
    web.release(migrate="echo $(cat version) >>/run/order")
    check(take_order(3) == ["3", "start", "stop"], "once, with the new files, beside the old instance")


def a_single_writer_stops_before_the_migration(running):
    web = Web(running)
    keys = {"overlap": "auto", "migrate": f"echo migrate >>/run/order; echo tea >{DATA}/notes"}
    check("old instance" not in web.release(**keys), "the first migration meets no other writer")
    take_order(2)
    said = web.release(**keys)
    check(take_order(3) == ["stop", "migrate", "start"], "in a deployment")
    check(re.search(r"no instance served on this machine for \d", said), "which says how long that took")
    web.ok("deploy", "restart", "production", "web")
    check(take_order(3) == ["stop", "migrate", "start"], "in a restart")
    web.ok("rollback", "production")
    check(take_order(2) == ["stop", "start"], "a rollback does not migrate")
    check("no migration" in web.ok("deploy", "restart", "production", "web").out and
          take_order(2) == ["stop", "start"], "nor does a restart after it")

    web.release(overlap="auto", migrate="echo migrate >>/run/order; false", code=1)
    check(take_order(3) == ["stop", "migrate", "start"] and list(web.board.running()) == ["web@5"],
          "the old instance returns if the migration fails")
    Path("/run/interrupt").write_text("draft-app-web@migrate.service")
    web.release(**keys, code=4)
    Path("/run/interrupt").unlink()
    web.board.ok("resume")  # systemd runs that after a step that was killed
    check(take_order(2) == ["stop", "start"] and list(web.board.running()) == ["web@5"], "or is interrupted")
    check("migration may have run" in (DATA.parent / "state").read_text(), "which its result says")

    web.release("--dry-run", **keys)
    project = web.board.project
    web.board.ok("follow", f"{web.board.server.url}/production", "--public-key", project.public_key)
    done = project.dctl("deploy", "publish", "production", "--to=www", "--signing-key=release.key")
    check(done.returncode == 0, done.stderr)
    web.board.ok("pull")
    check(take_order(3) == ["stop", "migrate", "start"], "a board's update has the same order")


def a_hanging_migration_names_its_end(running):
    def start(name, *words):
        with open(f"/run/{name}", "w") as said:
            return subprocess.Popen([f"{processes.BIN}/dctl", *words], cwd=web.folder, env=env,
                                    stdin=subprocess.DEVNULL, stdout=said, stderr=said)

    def says(name, pattern):
        return wait_for(f"{pattern} of {name}", lambda: re.search(pattern, Path("/run", name).read_text()))

    web = Web(running)
    env = {"PATH": f"{web.folder}:{web.board.env['PATH']}"}
    end = "systemctl stop draft-app-web@migrate"
    web.release(overlap=False)
    web.release("--dry-run", overlap=False, migrate="exec sleep 600")
    Path("/run/slow").touch()
    deployment = start("deployment", "deploy", "production", "--endpoint", web.at)
    says("deployment", f"no instance serves here.*{end}")
    says("deployment", r"migrating, \d+ s, and no instance serves")
    deployment.send_signal(signal.SIGINT)
    says("deployment", f"interrupt again.*\n.*{end}")
    check(end in web.dctl("deploy", "list", "production").err, "a command that inspects the machine names it")
    rollback = start("rollback", "machine", "rollback", "web", "--foreground")
    says("rollback", end)
    check(deployment.poll() is None, "nothing has ended the migration unasked")
    subprocess.run(f"{end}.service".split(), env=env, check=True)
    check(deployment.wait(120) == 1 and rollback.wait(120) is not None and
          list(web.board.running()) == ["web@1"], "that command brings the old instance back")


def data_in_home_are_named(running):
    def release(before):  # the stand-in for systemd has no PrivateTmp
        script = f"mount -n -t tmpfs tmp /tmp || exit; cd; {before}\n" + WORKER.format(before=":")
        return web.release(script=script, command="unshare --mount sh main.sh", watch="2s")

    def find_copy(said, name):
        return Path(re.search(r"a copy is in (\S+)", said)[1], "tmp", name)

    web = Web(running)
    said = release("mkdir -p .cache/pip; echo 1 | tee .cache/pip/index upload app.pid")
    check("warning" not in said, "temporary files are fine")
    said = release("mkdir -p .local/share; echo tea >.local/share/notes")
    check(re.search("/tmp/.local/share/notes will be deleted.*DATA_DIRECTORY", said), "a dot folder is not")
    said = release(r"printf 'SQLite format 3\0' >store")
    check("/tmp/store will be deleted" in said, "nor is a database")
    check(find_copy(said, ".local/share/notes").read_text() == "tea\n", "a stop keeps a copy")

    release("trap 'echo last >>/tmp/prefs.db; exit' TERM; echo first >prefs.db; ln -s /etc/passwd link.db\n"
            "truncate -s 2G huge.db; while :; do sleep 1 & wait; done")
    said = release(":")
    copy = find_copy(said, "prefs.db")
    check(copy.read_text() == "first\nlast\n", "with what the program wrote as it ended")
    check(os.listdir(copy.parent) == ["prefs.db"] and "huge.db, and it has no whole copy" in said,
          "but of no link, and within a limit")
    check((DATA.parent / "rescued").stat().st_mode & 0o77 == 0, "only root can read it")


def a_stop_without_overlap_is_short(running):
    def outage(**keys):
        """Of the running release, while a connection to it is open."""
        with socket.create_connection(("127.0.0.1", 8090)):
            said = web.release(script=SERVER, health="tcp", overlap=False, **keys)
        return float(re.search(r"served on this machine for (\S+) s", said)[1])

    web = Web(running, registers=True)
    web.release(script=SERVER, health="tcp", overlap=False)
    check(5 <= outage(drain="30s") < 30, "a connection that lasts gets a few seconds")
    if ALL:
        check(outage() >= 30, "or all of the key drain")


def only_the_members_are_trusted_proxies(running):
    def trusted(**keys):
        web.release(script=WORKER.replace("start", "$FORWARDED_ALLOW_IPS").format(before=":"), **keys)
        return next(word for word in take_order(1) if word != "stop")

    web = Web(running)
    Path("/var/lib/draft").mkdir()
    Path("/var/lib/draft/member-addresses").write_text("192.0.2.1 n1\n2001:db8::2 n2\n")
    check(trusted() == "192.0.2.1,2001:db8::2,127.0.0.1,::1", "by default")
    check(trusted(environment={"FORWARDED_ALLOW_IPS": "192.0.2.9"}) == "192.0.2.9", "a program's own stays")
    Path("/var/lib/draft/member-addresses").unlink()
    hosts.shell("ip address add 192.0.2.7/32 dev lo")
    check(trusted() == "127.0.0.1,::1,192.0.2.7", "after a restore it has the machine's own addresses")


def a_program_that_lacks_a_member_is_named(running):
    web = Web(running, registers=True)
    web.release(script=SERVER, health="tcp", overlap=False)
    members = Path("/var/lib/draft/member-addresses")
    members.write_text("127.0.0.1 n1\n")
    check(not web.board.machine("apps").err, "it has all members")
    members.write_text("127.0.0.1 n1\n192.0.2.2 n2\n")
    check(re.search("192.0.2.2 in FORWARDED_ALLOW_IPS.*dctl deploy restart production web",
                    web.board.machine("apps").err), "until one joins")
    web.ok("deploy", "restart", "production", "web")
    check(not web.board.machine("apps").err, "the advice helps")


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
    check("hides" not in said, "a host of its own is to hide the others")
    check("dctl setup production --domain shop.example" in said, "the missing certificate is named")
    Path("/run/hosts").write_text("")
    check(wait_for("Blueprint's probe", lambda: Path("/run/hosts").read_text().split(), 60)[0] ==
          "shop.example", "every check has the route's host")
    check("route web hides route api at www.example" in web.release(script=SERVER, route="www.example/blog"),
          "a neighbour that has served the host is named")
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
    dctl_ok(fuse, "routes", "add", "www", "--host=www.shop.example", "--service=web")
    said = web.release(script=SERVER, route=guarded)
    check(said.count("by route 'www' of host") == 1, f"an open way to the same service is named once: {said}")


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
    web.ok("deploy", "production", "=".join(re.search(r"give (--without-fuse) (\S+)", said).groups()))
    web.ok("services", "register", "fuse", "--grpc=127.0.0.1:1")
    said = web.release(script=SERVER, route="/")
    check(re.search("pending +Fuse at 127.0.0.1:1: .*is done", said, re.S), "before it is done")
    check(re.findall(r"Fuse at (\S+): it is not running", said) == [crashed.address], "so is a crashed one")
    last.kill()
    check("is done" not in web.release(script=SERVER, route=guarded, ready_within="2s", code=1),
          "without any Fuse the release fails")


def the_gate_says_that_it_does_not_see_envoy(running):
    web = Web(running, registers=True)
    running.member("fuse", web.cluster)
    web.ok("kv", "set", "0123456789abcdef", '{"id": "edge", "group": "envoy", "user_agent": "envoy 1.40.0"}',
           "--type=draft.routing.v1.KnownEnvoy")
    wait_for("the Envoy", lambda: "edge" in dctl(None, "proxies", "list", env={"DRAFT_ENDPOINT": web.at}).out)
    said = web.release("--without-fuse=edge", script=SERVER, route="/")
    check(re.search("warning +the gate does not see .* Envoy edge", said), "the warning names it")


def a_forgotten_fuse_is_missed(running):
    def add(*words):
        return dctl(None, "routes", "add", "api", "--path=/v1", "--service=api", *words,
                    env={"DRAFT_ENDPOINT": web.at})

    hosts.shell("ip link set lo up")
    cluster = running.add(processes.Cluster(2, start=False))
    for node in cluster.nodes:  # b is on another host than the only Fuse
        node.flags = [flag.replace("b@127.0.0.1", "b@localhost") for flag in node.flags]
    cluster.nodes[1].flags.append("--service.network.internal.host=localhost")
    cluster.start()
    web = Web(running, registers=True, cluster=cluster)
    running.member("fuse", web.cluster)
    wait_for("Fuse", lambda: add().code == 0)
    done = add("--allow=192.0.2.0/24")
    check(done.code == 1 and "guard of route api is not in force on b" in done.err, done.err)
    check(add("--allow=192.0.2.0/25", "--without-fuse=b").code == 0, "unless it is to have none")
    done = dctl(None, "routes", "rollback", "api", env={"DRAFT_ENDPOINT": web.at})
    check(done.code == 1 and "not in force on b" in done.err, "an earlier guard is checked too")
    done = dctl(None, "routes", "delete", "api", env={"DRAFT_ENDPOINT": web.at})
    check(done.code == 0 and "Fuse on b: it is not running" in done.err, "a deletion gets a warning")
    guarded = {"match": {"path_prefix": "/"}, "allow_addresses": ["192.0.2.0/24"]}
    said = web.release(script=SERVER, route=guarded, machines=["a"], code=1)
    check("guard of route web is not in force on b" in said and "--without-fuse b" in said, "deploy too")
    web.ok("deploy", "production", "--without-fuse=b")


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


def a_byte_order_mark_in_a_secret_is_reported(running):
    web = Web(running)
    web.describe(directory="web", command="sh main.sh", libraries=None, config=None, secrets=["word"])
    for value, marked in ("'pw\\r\\n'", False), (r"'\357\273\277pw'", True), (r"'\377\376p\0w\0'", True):
        done = web.secret("word", value)
        check(done.code == 0 and ("byte-order mark" in done.err) == marked, f"{value}: {done.err}")


def a_database_without_a_dump_is_named(running):
    web = Web(running)
    check("backups will lack" not in web.release(), "a program without a database gets no warning")
    stored = dctl(None, "machine", "store-secret", "web", "url", stdin="postgres://shop:hush@db/shop")
    check(stored.code == 0, f"only a secret names the server {stored.err}")
    said = web.release(secrets=["url"])
    check("lack the PostgreSQL database of web: set backup.dump" in said and "hush" not in said, said)
    dumped = web.release(secrets=["url"], backup={"dump": "echo rows", "load": "cat"})
    check("backups will lack" not in dumped, "a dump ends the warning")
    check("backups will lack" in web.release(secrets=["url"]), "and the last release's dump does not count")


main(an_emptied_directory_stops_a_boot, a_byte_order_mark_in_a_secret_is_reported,
     a_database_without_a_dump_is_named,
     files_have_one_writer, a_first_file_ends_the_overlap, a_reinstalled_machine_starts_nothing_empty,
     the_new_release_migrates_first, a_file_that_returns_is_newer, a_worker_gets_its_drain,
     routes_follow_the_project, the_project_guards_its_route, ports_close_at_a_deployment,
     a_secret_is_generated_once, a_fuse_without_the_route_is_named, a_pull_closes_only_with_isolate,
     a_single_writer_stops_before_the_migration, data_in_home_are_named, a_stop_without_overlap_is_short,
     only_the_members_are_trusted_proxies, a_forgotten_fuse_is_missed, a_hanging_migration_names_its_end,
     a_program_that_lacks_a_member_is_named, the_gate_says_that_it_does_not_see_envoy)
