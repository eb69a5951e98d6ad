#!/usr/bin/python3
"""What a deployment must not take away: a secret that works, local data, and the work of others."""
import json
import os
import re
import socketserver
import threading
from pathlib import Path

import lib  # noqa: F401
import hosts
from deployer import Deployer
from e2e import check, dctl, dctl_ok, main, processes, run, wait_for

hosts.enter()


def pack(deployer, name):
    """Into a copy of a release, whose libraries need not be compressed again."""
    dist = deployer.folder / "dist"
    hosts.shell(f"[ -e {dist} ] || cp -r {deployer.board.project.releases}/1 {dist}")
    deployer.ok("release", "--from", os.environ["DRAFT_BUILD"], "--to", dist, name)
    return dist


def refused(deployer, release, reason, *words):
    before = deployer.board.running()
    done = deployer.dctl("deploy", "production", "--release", release, *words)
    check(done.code != 0 and reason in done.err and deployer.board.running() == before, done.err)


def a_new_secret_counts_once_it_is_committed(running):
    deployer = Deployer(running)
    board = deployer.board

    def at_next_start():
        unit, = board.running()
        text = Path(f"/run/systemd/system/draft-app-{unit}.service").read_text()
        return Path(re.search("LoadCredential=word:(.*)", text)[1]).read_text()

    def is_named():
        return "still uses the old value of word" in deployer.dctl("status").out

    deployer.describe(secrets=["word"])
    deployer.secret("word", "right")
    deployer.deploy(1)
    deployer.secret("word", "rihgt")
    Path("/run/instead").write_text(
        "import os, sys\n"
        "word = open(os.environ['CREDENTIALS_DIRECTORY'] + '/word').read()\n"
        "open('/run/read', 'w').write(word)\n"
        "if word != 'rihgt':\n"
        f"    os.execv('{processes.BIN}/echo', sys.argv[1:])\n")
    done = deployer.dctl("deploy", "production", "--release", board.project.releases / "1")
    check("deployment 2 failed" in done.out, "the new instance has got the wrong value")
    board.reboot()
    check(at_next_start() == "right" and is_named(), "the right one stays, and dctl status says so")

    deployer.secret("word", "new")
    deployer.deploy(2)
    check(at_next_start() == "new" and not is_named(), "a deployment that passes changes it")
    Path("/run/third").write_text(json.dumps({"service": "echo", "number": 3}))
    board.ok("apply", "--step=undo", "--foreground", "/run/third")
    check(at_next_start() == "right", "a machine that goes back because a later one failed has the old value")
    deployer.deploy(1)
    check(at_next_start() == "new", "and the new one was pending again")
    deployer.secret("word", "untried")
    deployer.ok("rollback", "production", "--to=1")
    check(at_next_start() == "new" and is_named(), "a rollback neither undoes a rotation nor makes one")
    hosts.shell("printf direct | /run/dctl machine store-secret echo word")
    check(at_next_start() == "direct", "store-secret does not wait")
    deployer.deploy(1)
    deployer.describe(secrets=["word"], ports=[8090, 8100], overlap=True)
    deployer.secret("word", "mistake")
    deployer.deploy(2, "--canary")
    deployer.secret("word", "direct")
    deployer.deploy(2)
    check(Path("/run/read").read_text() == "direct", "a canary does not keep a value that was taken back")
    deployer.ok("kv", "set", "echo", "--type=draft.deploy.v1.PendingSecrets", "--raw", "\n\x04word")
    check(is_named() and "unchanged" in deployer.deploy(2).out and not is_named(),
          "the finding also ends if an older dctl has deployed the value")


def a_service_stays_with_its_data(running):
    deployer = Deployer(running, machines=2)
    dist = pack(deployer, "crud")
    deployer.describe("crud")
    refused(deployer, dist, "uses a repository, so each of its 2 machines")
    deployer.describe("crud", machines=[])
    deployer.deploy(dist)  # the history forgets b
    deployer.describe("crud", machines=["a"])
    deployer.deploy(dist)
    deployer.describe("crud", machines=["b"])
    for words in ([], ["--dry-run"], ["--skip=a"]):
        refused(deployer, dist, "without its data on a", *words)
    deployer.describe("crud", machines=[])
    deployer.deploy(dist)
    deployer.describe("crud", machines=["b"])
    refused(deployer, dist, "without its data on a")
    deployer.deploy(dist, "--leave-data")
    rows = deployer.ok("deploy", "list", "production").out.splitlines()[1:4]
    check([row.split()[-1] for row in rows] == ["b", "a:removed", "a"], f"each step has a record: {rows}")
    check("unchanged" in deployer.deploy(dist).out, "the option is needed once")
    deployer.describe("crud", local_data=True)
    deployer.deploy(dist)
    deployer.describe("crud", ports=[8094])
    check("warning     crud uses a repository" in deployer.deploy(dist).out, "one that runs so may go on")
    deployer.describe("crud", machines=["b"])
    refused(deployer, dist, "without its data on a, and keep those on its `machines`")


def a_service_stays_with_its_sqlite_file(running):
    deployer = Deployer(running, machines=2)
    dist = pack(deployer, "sql_ledger")
    deployer.describe("sql_ledger")
    refused(deployer, dist, "uses SQLite, so each of its 2 machines", "--dry-run")
    deployer.describe("sql_ledger", machines=["a"])
    deployer.deploy(dist)
    deployer.describe("sql_ledger", machines=["b"])
    refused(deployer, dist, "without its data on a. To move them, deploy it with machines: []")
    deployer.deploy(dist, "--leave-data")


def a_changed_configuration_keeps_the_database(running):
    deployer = Deployer(running)
    work, described = deployer.folder, "chassis-release/sql_ledger.release.json"
    dist, config = work / "dist", work / "echo.yaml"
    target = json.loads(Path(os.environ["DRAFT_BUILD"], described).read_text())
    hosts.shell(f"""cd {work}; mkdir chassis-release; cp -r {deployer.board.project.releases}/1 dist
                    cp {target['plugin_directory']}/sql-sqlite.so .""")
    (work / described).write_text(json.dumps({**target, "plugin_directory": str(work)}))
    check("postgres" not in deployer.ok("release", "--from", work, "--to", dist, "sql_ledger").err,
          "an engine that it does not use is not missed")
    deployer.describe("sql_ledger")
    deployer.deploy(dist)
    for same in "main.url: sqlite:./main.sqlite?mode=rwc", "added.url: sqlite:added.db":
        config.write_text(f"databases.{same}")
        deployer.deploy(dist, "--dry-run")
    config.write_text("databases.main.url: postgres://shop:sesame@localhost/shop")
    refused(deployer, dist, "in main.sqlite, and would use a database server instead")
    config.write_text("databases.main.url: sqlite:/var/lib/draft/apps/sql_ledger/data/shop.db")
    deployer.deploy(dist, "--leave-data")
    config.write_text("")
    refused(deployer, dist, "in shop.db, and would use main.sqlite instead: correct databases.main.url")
    check("--leave-data" in deployer.dctl("rollback", "production").err, "a rollback would do the same")


def a_program_stays_with_its_files(running):
    deployer = Deployer(running, machines=2)
    dist = deployer.folder / "dist"

    def place(machines):
        deployer.describe("web", directory="web", command="sleep 600", libraries="release", machines=machines)

    (deployer.folder / "web").mkdir()
    (deployer.folder / "web/page").write_text("hello")
    place(["a"])
    deployer.ok("deploy", "production")
    hosts.shell("cd /var/lib/draft/apps/web; mkdir -p data; touch data/upload")
    place([])
    deployer.deploy(dist)
    place(["b"])
    refused(deployer, dist, "without its data on a")
    place("all")
    refused(deployer, dist, "uses its data directory, so each of its 2 machines")


def a_first_deployment_names_the_risks_of_a_program(running):
    deployer = Deployer(running, machines=2)
    (deployer.folder / "web").mkdir()
    (deployer.folder / "web/page").write_text("hello")

    def plan(**keys):
        deployer.describe("web", directory="web", command="sleep 600", libraries="release", **keys)
        return deployer.ok("deploy", "production", "--dry-run").out

    said = plan(route="/")
    check("each of its 2 machines will have other" in said, "it may write files")
    check("closing the ports" in said, "its ports will be closed")
    check(not re.search("warning|firewall", plan(machines=["a"]) + plan(local_data=True)),
          "a worker on one machine, or with local_data, has neither risk")


def a_program_is_judged_by_its_own_requests(running):
    """HAProxy's table also has the instances of other machines, at the same port."""
    class Proxy(socketserver.StreamRequestHandler):
        address, failures = "", 0

        def handle(self):
            self.rfile.readline()
            Proxy.failures += 100
            columns = ["0"] * 75
            columns[43], columns[73] = str(Proxy.failures), Proxy.address  # hrsp_5xx and addr
            self.wfile.write(",".join(columns).encode() + b"\n\n")

    deployer = Deployer(running)
    (deployer.folder / "web").mkdir()
    deployer.describe("web", directory="web", command="/usr/bin/python3 -m http.server 8090", route="/",
                      libraries="release", watch="5s")
    os.makedirs("/var/lib/draft/fuse/haproxy")
    proxy = socketserver.UnixStreamServer("/var/lib/draft/fuse/haproxy/runtime.sock", Proxy)
    threading.Thread(target=proxy.serve_forever, daemon=True).start()

    def deploy(failing):
        Proxy.address = failing
        (deployer.folder / "web/page").write_text(failing)
        return deployer.dctl("deploy", "production")

    for elsewhere in ("192.0.2.1:8090", "127.0.0.2:8091"):
        done = deploy(elsewhere)
        check(done.code == 0 and "no HAProxy" not in done.out, f"{elsewhere} is not it: {done.out}")
    done = deploy("127.0.0.2:8090")
    check(done.code != 0 and "calls failed" in done.out, f"any address of this machine is: {done.out}")


def the_newest_fifty_commands_are_kept(running):
    deployer = Deployer(running)
    deployer.deploy(1)
    env = {"PATH": f"{deployer.folder}:{deployer.board.env['PATH']}"}
    for n in range(52):  # the machine cannot run them, but they are recorded first
        run([f"{processes.BIN}/dctl", "deploy", "exec", f"--endpoint={deployer.at}", "production", "echo",
             "--", f"job{n}"], cwd=deployer.folder, env=env)
    listed = re.findall(r"job(\d+)", deployer.ok("deploy", "list", "production", "--commands").out)
    check(sorted(map(int, listed)) == list(range(2, 52)), listed)


def a_function_that_the_machine_lacks_is_named(running):
    """The program is linked with a later revision of zlib, and does not call the function at its start."""
    deployer = Deployer(running)
    work = deployer.folder
    hosts.shell(f"""cd {work}; mkdir chassis-release
        echo 'void later(void) {{}}' | cc -shared -xc - -o libz.so -Wl,-soname,libz.so.1
        echo 'void later(void); int main(int n, char **words) {{ if (n == 99) later(); }}' |
            cc -xc - -o door -L. -lz -Wl,-z,lazy
        ./door""")
    (work / "chassis-release/door.release.json").write_text(
        json.dumps({"name": "door", "program": f"{work}/door"}))
    deployer.ok("release", "--from", work, "--to", work / "dist", "door")
    deployer.describe("door")
    refused(deployer, work / "dist", "undefined symbol: later")


def an_older_gate_is_named(running):
    deployer = Deployer(running)
    check("whose gate" not in deployer.deploy(1).out, "a machine of this version gets no warning")
    remote = deployer.folder / "dctl"
    remote.unlink()
    remote.write_text('#!/bin/sh\n[ "$1" != version ] || exec echo dctl 0.6.0\n'
                      f'exec {processes.BIN}/dctl "$@"\n')
    remote.chmod(0o755)
    check("a has a dctl before 0.7.0, whose gate" in deployer.deploy(2).out, "one of 0.6.0 does")


def an_older_commit_is_named(running):
    deployer = Deployer(running)
    git = f"git -C {deployer.folder} -c user.name=a -c user.email=a@example.org"
    hosts.shell(f"{git} init; for n in 1 2 3; do {git} commit --allow-empty -m $n; {git} tag v$n; done")

    def deploy(n, *words):
        commit = hosts.shell(f"{git} checkout -q v{n}; {git} rev-parse HEAD")[:8]
        (deployer.folder / "echo.yaml").write_text(f"# {n}")
        return commit, deployer.deploy(pack(deployer, "echo"), *words).out

    runs, _ = deploy(2)
    for n in (1, 3):
        commit, said = deploy(n, "--dry-run")
        check(re.search(f"{runs}.* -> {commit}", said) and ("no ancestor" in said) == (n == 1), said)


def what_a_release_lacks_is_named(running):
    deployer = Deployer(running)
    deployer.describe(libraries="release")
    (deployer.folder / "echo.yaml").write_text("databases.main.url: postgres://db/shop")
    refused(deployer, deployer.board.project.releases / "1", "draft-sql-postgres on the machine that builds")
    (deployer.folder / "echo.yaml").write_text("brokers.catalyst.url: kafka://k1:9092")
    refused(deployer, deployer.board.project.releases / "1", "draft-broker-kafka on the machine that builds")
    (deployer.folder / "echo.yaml").write_text("")
    Path("/etc/nsswitch.conf").write_text("passwd: files\nhosts: files [NOTFOUND=return] absent hesiod dns\n")
    said = deployer.deploy(1).out
    check(re.findall(r"libnss_\w+", said) == ["libnss_hesiod"], said)


def a_context_keeps_its_platform(running):
    top = running.directory("contexts")

    def imports(*words):
        return dctl(None, "context", "import", *words, cwd=top, env={"XDG_CONFIG_HOME": top})

    for name in ("staging", "production"):
        dctl_ok(None, "machine", "secrets", "--host=n1", "--endpoint=n1:2221", f"--to={top}/{name}")
    hosts.shell(f"cp -r {top}/staging/operator {top}/copy")
    check(imports("staging/operator").code == 0 and imports("copy").code == 0, "one platform twice")
    done = imports("production/operator")
    check(done.code == 1 and "--name" in done.err, done.err)
    check("production" not in Path(top, "draft/contexts.yaml").read_text(), "the name leads where it did")
    check(all(imports("production/operator", word).code == 0 for word in ("--name=live", "--force")),
          "both options let it through")


def dctl_tells_clusters_apart_without_tls(running):
    hosts.shell("ip link set lo up; ip address replace 192.0.2.1/32 dev lo")
    top, flags = running.directory("context"), ["--service.network.bind_address=0.0.0.0",
                                                "--service.network.plaintext=true"]

    def read(*words):
        return dctl(None, "kv", "list", *words, cwd=top, env={"XDG_STATE_HOME": top})

    old, other = (running.service("blueprint", flags) for _ in range(2))
    port = old.ports["rpc"]
    Path(top, "draft.yaml").write_text(f"name: shop\nendpoint: 192.0.2.1:{port}")
    read()
    old.stop()
    new = running.service("blueprint", flags, ports={"rpc": port})
    check(read().code == 0, "a context with one endpoint follows it to a new cluster")
    new.stop()
    old.start()
    check("only a former cluster" in read().err, "but not back")
    Path(top, "draft.yaml").unlink()
    both = f"--endpoint=192.0.2.1:{port},192.0.2.1:{other.ports['rpc']}"
    wait_for("a warning with --endpoint", lambda: "two clusters" in read(both).err, 60)
    Path(top, "draft.yaml").write_text(
        "name: shop\nenvironments: {production: {services: {echo: {ports: [8090, 8092]}}}}")
    wait_for("also of dctl deploy", lambda: "two clusters" in dctl(
        None, "deploy", "list", "production", both, cwd=top, env={"XDG_STATE_HOME": top}).err, 60)


main(a_new_secret_counts_once_it_is_committed, a_service_stays_with_its_data, an_older_commit_is_named,
     what_a_release_lacks_is_named, a_context_keeps_its_platform, an_older_gate_is_named,
     a_program_stays_with_its_files, a_first_deployment_names_the_risks_of_a_program,
     a_service_stays_with_its_sqlite_file, a_program_is_judged_by_its_own_requests,
     the_newest_fifty_commands_are_kept, a_changed_configuration_keeps_the_database,
     a_function_that_the_machine_lacks_is_named, dctl_tells_clusters_apart_without_tls)
