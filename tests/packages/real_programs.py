"""json-server, Node-RED, Django, RQ and grpcio, deployed by the keys of docs/guide/any-program.md.

Under load, each goes through a second release, a rollback, a reboot and a restore. The long form has the
default watch, jobs of a minute, and load on all programs at all times. Only it redeploys the gRPC client."""
import contextlib
import copy
import json
import re
import shutil
from pathlib import Path

import yaml
from lab import ALL, check, host, main, says, wait_for
from processes import SOURCE
from real_load import Client, Visitors, Writer, load

FILES = Path(__file__).resolve().with_name("real")
URLS = {"notes": "notes.example/posts", "flows": "flows.example/lines", "web": "shop.example/orders",
        "worker": "shop.example/jobs", "tally": "tally.example/", "front": "tally.example/"}
# What they answer while they are replaced. Node-RED listens before it has started its flows.
SINGLE_WRITERS = {"notes": (503,), "flows": (503, 404)}
JOB_S = 60 if ALL else 12  # after SIGTERM; without `drain` a stop allows 10 s
DATABASES = """systemctl enable --now postgresql redis-server; cd /
    runuser -u postgres -- psql -c "CREATE USER shop PASSWORD 'hush'" -c 'CREATE DATABASE shop OWNER shop'"""


def dctl(site, words):
    printed = site.operator(f"cd shop; dctl {words}")
    print(re.sub(r"(?m)^    \.\.\. .*\n", "", printed), flush=True)
    return printed


def read_guide():
    guide = Path(SOURCE, "docs/guide/any-program.md").read_text()
    first, *_ = re.findall(r"```yaml\n(.*?)```", guide, re.S)
    examples = re.findall(r"```yaml\n(.*?)```", guide.split("\n## Examples")[1].split("\n## ")[0], re.S)
    return yaml.safe_load(first)["environments"]["production"]["services"] | yaml.safe_load("".join(examples))


def add_column(site, field):
    site.operator(f"cd shop/web; echo '    {field}' >>shop/models.py; python3 manage.py makemigrations")


def write_project(site):
    site.operator("dctl new shop")
    project, services = site.home / "shop", read_guide()
    shutil.copytree(FILES, project, dirs_exist_ok=True)
    for keys in services.values():
        keys["ready_within"] = "5m"
        if not ALL:
            keys["watch"] = "2s"
        if keys.get("build", "").startswith("npm"):  # only the host reaches the registry
            del keys["build"]
            host("env", "-C", project / keys["directory"], f"{SOURCE}/tests/e2e/clients/install.sh",
                 FILES / keys["directory"] / "package.json")
    with open(project / "draft.yaml", "a") as file:
        yaml.safe_dump({"environments": {"production": {"hosts": {"n1": "root@n1"}, "services": services}}},
                       file, sort_keys=False)
    site.operator("""cd shop/web; mkdir shop/static; echo 'first()' >shop/static/app.js
                     python3 manage.py makemigrations""")


def check_doors(site):
    """A stranger gets the shop, but Node-RED's flows neither by the entry port nor by its own."""
    def status_of(words):
        return site.on("stranger", f"curl -sk -o /dev/null -w '%{{http_code}}' {words} || true")
    check(Client(site).request("flows.example/flows")[0] == 200, "the operator reads the flows")
    check(status_of("-H 'Host: shop.example' https://n1/") == "200", "a stranger reads the shop")
    check(status_of("-H 'Host: flows.example' https://n1/flows") == "403", "but not the flows")
    port = re.search(r":(\d+) ", site.on("n1", "ss -Hltnp | grep node-red"))[1]
    check(status_of(f"--connect-timeout 2 http://n1:{port}/flows") == "000", "nor at their own port")


def they_go_live(site):
    site.acknowledged = {}
    site.switch_on("n1")
    site.switch_on("stranger")
    site.on("n1", DATABASES)
    write_project(site)
    dctl(site, "setup production --packages ..")
    for service in ("web", "worker"):
        dctl(site, f"deploy secret production {service} pgpassword <<<hush")
    dctl(site, "deploy production")
    flows = json.loads((FILES / "flows.json").read_text())
    check(Client(site).request("flows.example/flows", flows)[0] == 204, "the operator saves a flow")
    wait_for("the flow", lambda: Client(site).request(URLS["flows"], {"name": "first"})[0] == 200, 120, 0.2)
    check_doors(site)


@contextlib.contextmanager
def writes_to(site, service):
    """No write may fail, except while a single writer is replaced. None may be lost."""
    writers = {name: Writer(site, URLS[name]) for name in (URLS if ALL else [service])}
    with load(*writers.values()):
        yield
    for name, writer in writers.items():
        allowed = SINGLE_WRITERS.get(name, ()) if name == service else ()
        failures = [failure for failure in writer.failures if failure[0] not in allowed]
        check(not failures, f"{len(failures)} requests to {name} failed {failures[:3]}")
        writer.check_writes()


def switch_twice(site, service, during=lambda site: contextlib.nullcontext()):
    """Deploys a second release, and rolls it back."""
    folder = read_guide()[service]["directory"]
    (site.home / "shop" / folder / "CHANGES").write_text(service)
    for command in ("deploy", "rollback"):
        with writes_to(site, service), during(site):
            printed = dctl(site, f"{command} production {service}")
        says(printed, r"(?s) -> .*switched.*is done")
        check("killed" not in printed and "it fails" not in printed, "nothing was killed or fails")


@contextlib.contextmanager
def open_editor(site):
    editor = Client(site)
    status, _ = editor.request("flows.example/comms", Connection="Upgrade", Upgrade="websocket", **{
        "Sec-WebSocket-Version": "13", "Sec-WebSocket-Key": "A" * 22 + "=="})
    check(status == 101, "an editor has its WebSocket")
    yield
    editor.connection.close()


@contextlib.contextmanager
def visitors(site):
    users = [Visitors(site, "shop.example/") for _ in range(2)]
    with load(*users):
        yield
    for user in users:
        user.check_bundles()


@contextlib.contextmanager
def long_job(site):
    writer = Writer(site, URLS["worker"])
    writer.act(seconds=JOB_S)
    site.eventually("redis-cli getdel begun | grep 1", "n1")
    yield


def json_server_keeps_its_file(site):
    switch_twice(site, "notes")


def node_red_keeps_its_flows_and_its_guard(site):
    switch_twice(site, "flows", open_editor)
    check_doors(site)


def django_migrates_and_serves_its_bundles(site):
    add_column(site, "note = models.TextField(null=True)")
    site.operator("echo 'second()' >shop/web/shop/static/app.js")
    switch_twice(site, "web", visitors)


def the_worker_finishes_its_jobs(site):
    switch_twice(site, "worker", long_job)


def grpc_calls_outlive_both_ends(site):
    switch_twice(site, "tally")
    if ALL:
        switch_twice(site, "front")


def they_outlive_a_reboot(site):
    writers = [Writer(site, url) for url in set(URLS.values())]
    with load(*writers), long_job(site):
        site.reboot("n1")
    for writer in writers:
        writer.check_writes()
    check_doors(site)


def they_come_back_from_a_backup(site):
    """It has all that was written before it began. Redis is not saved, so jobs count once they are done."""
    with load(*(Writer(site, url) for url in set(URLS.values()))):
        saved = copy.deepcopy(site.acknowledged)
        Writer(site, URLS["worker"]).check_writes()
        dctl(site, "machine backup --env production")
    shutil.copy(max(site.machines["n1"].root.glob("var/backups/draft/*.tar")), site.home / "n1.tar")
    site.replace("n1")
    site.on("n1", DATABASES)
    dctl(site, "setup production root@n1 --packages .. --restore ../n1.tar --dumps load")
    site.acknowledged = saved
    writers = [Writer(site, url) for url in set(URLS.values())]
    with load(*writers):
        check_doors(site)
    for writer in writers:
        writer.check_writes()


def a_rollback_behind_a_migration_shows_its_failures(site):
    add_column(site, 'colour = models.TextField(default="red")')
    dctl(site, "deploy production web")
    with load(Writer(site, URLS["web"]), succeeds_afterwards=False):
        printed = dctl(site, "rollback production web")
    says(printed, r'(?s)([1-9]\d*) of \1 calls failed; switched.*undoes no migration.*django')


if __name__ == "__main__":
    main(they_go_live, json_server_keeps_its_file, node_red_keeps_its_flows_and_its_guard,
         django_migrates_and_serves_its_bundles, the_worker_finishes_its_jobs, grpc_calls_outlive_both_ends,
         they_outlive_a_reboot, they_come_back_from_a_backup,
         a_rollback_behind_a_migration_shows_its_failures)
