"""Cases of deploy.py: what a service gets on its machines, and services with data."""
import json
import os
import re

from deploy_lab import APPS, CURL, MACHINES
from lab import says
from install import check
from three_nodes import until


def the_unit_is_confined(site, lab):
    folder = "/etc/systemd/system/draft-app-subject@.service.d"
    site.on("n1", f"mkdir -p {folder}; printf '[Service]\\nLimitNOFILE=4321' >{folder}/own.conf")
    number = lab.fresh()
    says(site.on("n1", f"systemctl show -p LimitNOFILE draft-app-subject@{number}"), "=4321")
    pid = site.on("n1", f"systemctl show --value -p MainPID draft-app-subject@{number}")
    status = site.on("n1", f"cat /proc/{pid}/status")
    check(f"Uid:\t{site.on('n1', 'id -u draft-app')}\t" in status and "Seccomp:\t2" in status and
          f"CapBnd:\t{'0' * 16}" in status, "user draft-app, filtered system calls, no capabilities")
    says(site.on("n1", f"findmnt -N {pid} -no FSROOT /usr | tail -n 1"), "/var/lib/draft/releases/subject-")
    check(not site.machines["n1"].succeeds("setpriv --reuid draft-app --regid draft-app --clear-groups "
                                           "cat /etc/draft/machine/machine.key"),
          "it cannot read the machine's key")
    says(lab.deploy(), "unchanged")
    certificate = f"cat {APPS}/subject/tls/service.pem"
    before = site.on("n1", certificate)
    site.on("n1", "dctl machine renew --force; systemctl start draft-renew")
    check(site.on("n1", certificate) != before, "its certificate is renewed with the machine's")


def secrets_reach_the_service(site, lab):
    word = f"s-{os.urandom(4).hex()}"
    lab.fresh()
    for m in MACHINES:
        site.on(m, f"rm -f {APPS}/subject/secrets/word")
    lab.describe(secrets=["word"])
    says(lab.deploy(code=1), "the secret 'word' is missing: run dctl deploy secret test subject word")
    for value in ("first", word):
        lab.dctl("deploy secret test subject word", before=f"printf {value} |")
        says(lab.deploy(), "is done")
        says(lab.greet("secret"), f"hello {value}")
    found = site.on("n1", f"journalctl -o export | grep -ac {word} || true; grep -rl {word} {APPS} "
                          "/run/draft /run/systemd/system /var/lib/draft/blueprint")
    check(found.split() == ["0", f"{APPS}/subject/secrets/word"], "it is in one file, and in no log")


def sqlite_stays_on_one_machine(site, lab):
    lab.describe("notes")
    says(lab.deploy(code=5), "uses SQLite")
    lab.describe("notes", machines=["n2"])
    lab.deploy()
    item = json.loads(site.operator(f"""{CURL} --json '{{"name":"tea"}}' https://n1:8443/v1/notes"""))
    migration = lab.home / "lab/notes/migrations/0002_more.sql"
    for statement, code, pattern in (
            ("ALTER TABLE absent ADD note text;", 1, "migrating failed(.*\n)*.*absent"),
            ("ALTER TABLE notes_items ADD note text;", 0, "0002_more.sql; no rollback")):
        migration.write_text(statement)
        lab.dctl("release --to more notes")
        migration.unlink()
        says(lab.dctl("deploy test --release more", code), pattern)
    lab.dctl("rollback test")
    says(site.operator(f"{CURL} https://n1:8443/v1/notes/{item['id']}"), "tea")
    lab.describe("notes", local_data=True)
    says(lab.deploy(), "n3  .*switched")
    lab.describe("notes", machines=[])
    lab.deploy()
    lab.is_whole("an empty list of machines stops it", "notes")


def the_libraries_of_the_machine(site, lab):
    good = lab.fresh()
    lab.describe(libraries="machine", overlap=False, machines=["n1"])
    says(lab.deploy(), "warning     no overlap: the service is down")
    check(int(site.on("n1", "du -sk /var/lib/draft/releases/subject-*-program").split()[0]) < 5000,
          "only the program is unpacked")
    lab.describe(libraries="machine", overlap=False, machines=["n1"], config="# fault: crash")
    lab.deploy(code=1)
    check(lab.units("n1") == [good + 1], "without overlap, the old instance is started again")
    until("it answers", lambda: "hello" in lab.greet("Ada"))
    lab.fresh()
    status = site.machines["n1"].root / "var/lib/dpkg/status"
    text = status.read_text()
    status.write_text(re.sub(r"(Package: libuv1\n(?:.+\n)*?Version: .*)", r"\1+newer", text))
    try:
        says(lab.dctl("deploy list test"),
             r"older libraries than the packages of n1: .*libuv1 \S+ \(\S+newer\)")
    finally:
        status.write_text(text)


def a_replicated_service_keeps_its_majority(site, lab):
    members = ", ".join(f"n{i}@192.0.2.{i}:9020" for i in (1, 2, 3))
    endpoints = ",".join(f"192.0.2.{i}:9020" for i in (1, 2, 3))

    def describe():
        lab.describe("counter", f"raft.members: [{members}]", secrets=["cluster-secret"], ready_within="15s")

    def add():
        return site.operator(f"dctl call examples.counter.v1.CounterService/Add --endpoint {endpoints} "
                             """-d '{"name":"visits","amount":1}'""")
    describe()
    lab.dctl("deploy secret test counter cluster-secret", before=f"printf {'5a' * 32} |")
    lab.deploy()
    before = int(re.search(r"\d+", add())[0])
    describe()
    says(lab.deploy(), "no overlap: each machine")
    check(int(re.search(r"\d+", add())[0]) == before + 1, "its data are kept")
    good = lab.number("n3", "good", "counter")
    site.on("n3", f"systemctl stop draft-app-counter@{good}")
    describe()
    says(lab.deploy("--skip n3", 4), "cannot tolerate a restart on n1: the voter n3 does not answer")
    says(lab.deploy(), r"n3  .*switched\n(.*\n)*n1  .*switched")
    lab.describe("counter", machines=[])
    lab.deploy()
    lab.is_whole("it can be removed", "counter")
