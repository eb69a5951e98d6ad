"""Cases of deploy.py: services come back from backups. The last one ends the platform of three."""
import json
import re

from deploy_lab import APPS, CURL, MACHINES
from lab import says
from install import check
from three_nodes import until


def back_up(site, machine, to):
    """Returns the name of its archive on the machine `to`."""
    site.on(machine, "rm -f /var/backups/draft/*.tar; systemctl start draft-backup; "
                     f"scp /var/backups/draft/*.tar {to}:{machine}.tar")
    return f"{machine}.tar"


def notes(site, machine="n1"):
    return site.operator(f"{CURL} https://{machine}:8443/v1/notes || true")


def add_note(site, name):
    until(f"'{name}' is stored", lambda: name in site.operator(
        f"{CURL} --json '{json.dumps({'name': name})}' https://n1:8443/v1/notes"))


def a_service_goes_back_and_moves(site, lab):
    lab.describe("notes", machines=["n2"])
    lab.deploy("--leave-data")
    add_note(site, "saved")
    restore = f"dctl machine restore {back_up(site, 'n2', 'n2')} --service notes"
    add_note(site, "mistake")
    says(site.on("n2", f"{restore}; scp n2.tar n3:"), "moved the old data")
    until("it has its earlier data", lambda: "saved" in (now := notes(site)) and "mistake" not in now)
    says(site.on("n3", f"! {restore}"), "notes is deployed on n2")
    lab.describe("notes", machines=[])
    lab.deploy()
    back_up(site, "n2", "n3")
    site.on("n3", restore)
    lab.describe("notes", machines=["n3"])
    lab.deploy()
    until("it has moved with its data", lambda: "saved" in notes(site))
    lab.describe("notes", machines=["n3"], backup=False)
    lab.deploy()
    says(site.on("n3", "dctl machine backup"), "has backup: false")


def a_machine_that_was_taken_for_lost_returns(site, lab):
    for machine in "n1", "n2":
        lab.describe("notes", machines=[machine])
        lab.deploy("--leave-data")
    add_note(site, "before")
    restore = f"dctl machine restore {back_up(site, 'n2', 'n3')} --service notes"
    site.cut_power("n2")
    says(site.on("n3", f"! {restore} --force"), "run dctl machine remove n2")
    says(site.on("n3", f"dctl machine remove n2; {restore}"), "take n2 out of DNS")
    says(lab.dctl("deploy list test"), "n2:removed")
    add_note(site, "after")
    site.switch_on("n2")
    until("its old instance is refused", lambda: "revoked" in site.on("n2", "journalctl -b -u 'draft-app-*'"))
    until("and so is its Fuse", lambda: "stopping haproxy" in site.on("n2", "journalctl -b -u draft-fuse"))
    check(all("after" in notes(site) for _ in range(10)), "every call reaches the restored data")
    says(site.on("n3", "dctl machine add n2@192.0.2.2 --ssh root@n2 --force"), "has not deployed notes here")
    check(lab.units("n2", "notes") == [] and lab.units("n3", "notes"), "only the restored instance is left")
    lab.describe("notes", machines=["n2"])
    says(lab.deploy(code=1), "without its data on n3")
    lab.deploy("--leave-data")
    until("with a new certificate it can run there again", lambda: "before" in (now := notes(site))
          and "after" not in now)
    site.operator("dctl machine revoke app-notes")  # as a restore may: n1 still has an old certificate
    lab.describe("notes", machines=["n1"])
    lab.deploy("--leave-data")


def three_machines_come_back_on_one(site, lab):
    def count(host):
        return int(re.search(r"\d+", site.operator(
            f"dctl call examples.counter.v1.CounterService/Add --endpoint {host}:9020 "
            """-d '{"name":"visits","amount":1}'"""))[0])
    members = ", ".join(f"n{i}@192.0.2.{i}:9020" for i in (1, 2, 3))
    lab.describe("counter", f"raft.members: [{members}]", secrets=["cluster-secret"])
    lab.dctl("deploy secret test counter cluster-secret", before=f"printf {'5a' * 32} |")
    lab.deploy()
    for _ in range(2):
        lab.describe("notes", machines=["n3"])
        lab.deploy("--leave-data")
    add_note(site, "last")
    before = count("192.0.2.1")
    store = f"{APPS}/notes/data/store"
    site.on("n3", f"mkdir {store}; printf 'k\\nkept\\n' | mdb_load -T {store}; chown -R draft-app: {store}")
    site.switch_on("n4")
    restore = f"dctl machine restore {back_up(site, 'n1', 'n4')} {back_up(site, 'n3', 'n4')} n4@192.0.2.4"
    for machine in MACHINES:
        site.cut_power(machine)
    site.on("n4", f"{restore} --no-start")
    site.cut_power("n4")
    site.switch_on("n4")
    check(lab.units("n4", "notes") == [], "after a drill not even a boot starts a service")
    print(site.on("n4", restore))
    check(count("192.0.2.4") == before + 1, "the replicated service goes on alone")
    says(site.on("n4", f"mdb_dump -p {store}"), "kept")
    until("SQLite has its data", lambda: "last" in notes(site, "n4"))
    until("the history has the new machine", lambda: "eployment" not in site.on("n4", "dctl status || true"))
    site.on("n4", "dctl machine rollback notes; systemctl start draft-backup")
    site.switch_on("n3")
    until("a former machine runs its services", lambda: lab.units("n3", "notes"))
    says(site.on("n3", f"! dctl services list --endpoint 192.0.2.4:2221 --ca /etc/draft/machine/ca.pem "
                       f"--cert {APPS}/notes/tls/service.pem --key {APPS}/notes/tls/service.key"), "revoked")
    says(site.on("n4", "dctl machine add n3@192.0.2.3 --ssh root@n3 --force"), "has not deployed notes here")
    site.on("n3", "systemctl restart draft-apps")
    check(lab.units("n3", "notes") == lab.units("n3", "counter") == [], "once added, it runs none of them")
