#!/usr/bin/python3
"""Machines that were taken for lost, and come back after a restore."""
import base64
import json
import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
import hosts  # noqa: E402

hosts.enter_for_each_case()
from e2e import check, main  # noqa: E402
from hosts import ADDRESSES, shell  # noqa: E402
from machines import (TAKE_CONTEXT, at, boot, dctl, endpoints, first_machine, install,  # noqa: E402
                      machines, on, power_off, refused, until)
from placed import APPS, place, use_restic  # noqa: E402

ARCHIVES = "/var/backups/draft/*.tar"


def add(host, name=None):
    return f"dctl machine add {name or host}@{ADDRESSES[host]} --ssh root@{ADDRESSES[host]}"


def two_machines():
    first_machine("blueprint")
    install("n2", "blueprint")
    shell(add("n2"), seconds=300)


def record(service, **outcomes):
    return {"service": service, "number": 1, "status": "STATUS_DONE",
            "machines": [{"machine": name, "outcome": f"OUTCOME_{end}"} for name, end in outcomes.items()]}


def store(kind, key, value):
    shell(f"dctl kv set {key} --type draft.deploy.v1.{kind} '{json.dumps(value)}'")


def is_deployed(host, service):
    return "good" in json.loads(on(host, f"head -n 1 {APPS}/{service}/state"))


def a_member_that_may_run_the_service_prevents_its_restore(running):
    def restore(service, **outcomes):
        store("Record", f"{service}/1", record(service, **outcomes))
        return f"dctl machine restore /mnt/home/*.tar --no-start --force --service {service}"

    with machines("takeover-refused"):
        two_machines()
        install("n3", "blueprint")
        shell(add("n3"), seconds=300)
        place("n2", "shop")
        place("n2", "cache", localData=True)
        on("n2", "dctl machine backup --to /mnt/home")
        for outcome in "SWITCHED", "SKIPPED":
            for service in "shop", "cache":
                refused("n1", restore(service, n2=outcome), "run dctl machine remove n2")
        refused("n1", restore("shop", n2="REMOVED", n3="SWITCHED"), "shop is deployed on n3")
        check("restored cache" in on("n1", restore("cache", n2="REMOVED", n3="SWITCHED")),
              "each machine may have data of its own")
        refused("n1", restore("shop", n9="SWITCHED").replace("--force", ""), "n9, which is no member")
        shell("dctl machine revoke n9 --force")
        check("restored shop" in on("n1", restore("shop", n9="SWITCHED").replace("--force", "")),
              "a removed machine is no rival")
        refused("n1", restore("shop", n1="SWITCHED", n2="SKIPPED"), "shop is deployed on n2")
        check("restored shop" in on("n1", restore("shop", n1="SWITCHED", n2="SWITCHED")),
              "unless both run it")


def a_machine_with_data_is_not_removed_unasked(running):
    with machines("remove-data"):
        two_machines()
        store("Summary", "shop", {"current": {**record("shop", n2="REMOVED"), "dataMachines": ["n2"]}})
        store("Summary", "web", {"current": record("web", n2="SWITCHED")})
        store("Summary", "api", {"current": record("api", n1="SWITCHED", n2="SWITCHED")})
        refused(None, "dctl machine remove n2", "of shop, web: move that first, or give --leave-data")
        shell("dctl machine remove n2 --leave-data")
        project = {"environments": {"live": {"hosts": {"n2": "root@n2", "n1": "root@n1"},
                                             "services": {"shop": {"ports": [8090, 8092]}}}}}
        said = shell(f"cd $(mktemp -dp ~); echo '{json.dumps(project)}' >draft.yaml\n"
                     "dctl deploy list live --timeout=1s || true")  # this ssh forwards no port
        check("root@n2 is revoked" in said and "through root@n1" in said, f"commands pass over it: {said}")


def a_returning_machine_gets_the_settings_and_serves_no_old_data(running):
    with machines("takeover-returning"):
        two_machines()
        for service in "shop", "web":
            place("n2", service)
        shell("dctl machine remove n2 --leave-data")
        store("Summary", "shop", {"current": record("shop", n3="SWITCHED")})
        refused("n1", "dctl machine backup", "shop, which was lost with n3")
        use_restic("n1", "/mnt/home/repository")
        on("n1", "dctl machine notify --command 'mail ann'")
        shell(f"{add('n2', 'renamed')} --force", seconds=300)
        check(is_deployed("n2", "web") and not is_deployed("n2", "shop"), "shop has had a later machine")
        settings = "cd /etc/draft; stat -c %a backup.env notify.json; cat backup.env notify.json"
        check(on("n2", settings) == on("n1", settings), "both have the same settings")


def a_restore_cuts_off_a_former_member_or_says_that_it_cannot(running):
    def restore(service, **outcomes):
        """The service takes over, and then fails to start."""
        store("Record", f"{service}/1", record(service, **outcomes))
        return on("n1", f"dctl machine restore /mnt/home/*.tar --service {service} --force 2>&1 || true")

    def is_revoked(service):
        stored = json.loads(shell("dctl kv get revocations --type draft.certificates.v1.Authority"))
        return f"app-{service}".encode() in base64.b64decode(stored["value"])

    with machines("takeover-former"):
        two_machines()
        shell("dctl machine remove n2")
        shell(f"{add('n2')} --force", seconds=300)  # its name stays on the list of revocations
        for service in "cache", "index":
            place("n2", service, localData=True)
        place("n2", "shop")
        place("n2", "own", config="service.network.tls.certificate: /etc/own.pem\n")
        on("n2", "dctl machine backup --to /mnt/home")
        on("n1", "dctl machine backup")
        power_off("n2")
        on("n1", f"dctl machine restore {ARCHIVES} {at('n1')} --force")
        store("Record", "shop/1", record("shop", n2="SWITCHED"))
        refused("n1", "dctl machine restore /mnt/home/*.tar --service shop", "n2, which is no member")
        printed = restore("shop", n2="SWITCHED")
        check(is_revoked("shop"), printed)
        printed = restore("own", n2="SWITCHED")
        check("own has a certificate of your own" in printed and not is_revoked("own"), printed)
        printed = restore("cache", n2="SWITCHED", n9="SWITCHED")
        check("run dctl machine revoke n2" in printed and not is_revoked("cache"), printed)
        shell("dctl machine revoke n9 --force")
        printed = restore("index", n2="SWITCHED", n9="SWITCHED")
        check(is_revoked("index"), f"n9 does not go on: {printed}")
        refused("n1", "dctl machine revoke n2", "it is revoked")  # only the backup after it fails


def a_restore_that_another_has_overtaken_is_given_up(running):
    with machines("takeover-overtaken"):
        two_machines()
        place("n2", "shop")
        on("n2", "dctl machine backup --to /mnt/home")
        restore = "dctl machine restore /mnt/home/*.tar --service shop"
        store("Record", "shop/1", record("shop", n2="REMOVED"))
        on("n1", f"{restore} --no-start")
        refused("n1", "dctl machine backup", "is unfinished")
        store("Record", "shop/1", record("shop", n2="SWITCHED"))
        refused("n1", restore, "shop is deployed on n2")
        check(not is_deployed("n1", "shop"), "the instance that the first run has left does not count")
        check("shop" not in on("n1", "dctl machine backup 2>/dev/null"), "backups work, and lack it")


def a_revoked_machine_closes_its_entry_port(running):
    def is_open():
        return on("n3", "curl -s -o /dev/null http://127.0.0.1:8080/ && echo open || true") == "open\n"

    def readiness():
        return on("n3", "curl -s -w '%{http_code}' http://127.0.0.1:18101/readyz")

    files = "/etc/draft/machine/machine"
    with machines("takeover-port"):
        install("n1", "blueprint", "fuse")
        on("n1", f"""printf '%s\\n' 'fuse.haproxy.enabled: true' 'fuse.listener.port: 8080' \
                         >>/etc/draft/fuse.yaml
                     dctl machine init {at('n1')}""")
        shell(TAKE_CONTEXT)
        for host in "n2", "n3":
            install(host, "blueprint", "fuse")
            shell(add(host), seconds=300)
        until("the port is open", is_open)
        shell("dctl machine revoke n3")
        until("it closes", lambda: not is_open())
        until("the next poll of the checks", lambda: readiness().endswith("503"))
        until("the reason", lambda: "because the certificate is revoked" in readiness())
        shell(f"dctl machine certificate operator --host {ADDRESSES['n3']} --to /mnt/home/new")
        on("n3", f"""for x in pem key; do
                         cp {files}.$x /mnt/home/old.$x; cat /mnt/home/new/operator.$x >{files}.$x
                     done""")
        until("with another certificate it opens", is_open)
        on("n3", f"""kill -9 $(cat /run/draft-fuse.pid)
                     for x in pem key; do cat /mnt/home/old.$x >{files}.$x; done""")
        check(is_open(), "HAProxy outlives Fuse")
        boot("n3")
        until("a Fuse that starts stops it too", lambda: not is_open())
        check(not hosts.path("n3", "/var/lib/draft/fuse/haproxy/haproxy.cfg").exists(), "nothing can resume")


def a_former_machine_stops_what_was_restored_elsewhere(running):
    def certificate():
        return on("n2", f"cat {APPS}/web/tls/service.pem")

    with machines("takeover-returns"):
        two_machines()
        data = place("n2", "shop")
        place("n2", "web")
        place("n2", "idle")
        place("n1", "shop")  # the history now has it there, as after its restore
        on("n2", f"""echo old >{data}/file; echo draft-app:x:0:0::/:/bin/false >>/etc/passwd
                     cd {APPS}/web; mkdir tls.1; ln -s tls.1 tls; dctl machine renew""")
        summary = dctl("kv", "get", "shop", "--type", "draft.deploy.v1.Summary")["value"]
        summary["newest"] = {**record("shop", n2="FAILED"), "number": 2, "status": "STATUS_FAILED"}
        store("Summary", "shop", summary)
        store("Summary", "idle", {"newest": record("idle"), "current": record("idle")})
        shell(add("n2"), seconds=300)
        check(is_deployed("n2", "shop"), "a member is left as it is")
        before = certificate()
        on("n1", f"rm {APPS}/shop/state; ! dctl machine backup")  # its release could not start
        power_off("n2")
        on("n1", f"dctl machine restore {ARCHIVES} {at('n1')} --force --supersede")
        boot("n2")
        for command in "renew --force", "backup":
            refused("n2", f"dctl machine {command}", "n2 is no longer a machine of the platform")
        check(certificate() == before, "its services get no certificates")
        printed = on(None, f"{add('n2')} --force {endpoints('blueprint', ['n1'])}")
        check(certificate() != before, "until it is added")
        check("has not deployed shop here" in printed and not is_deployed("n2", "shop"), printed)
        check(not is_deployed("n2", "idle"), "a service that runs nowhere stops too")
        check(on("n2", f"cat {data}/file") == "old\n", "the data stay")
        check(is_deployed("n2", "web"), "and so does a service that no other machine has")


def a_former_machine_is_not_its_namesake(running):
    with machines("takeover-namesake"):
        two_machines()
        on("n1", "dctl machine backup")
        power_off("n2")
        on("n1", f"dctl machine restore {ARCHIVES} {at('n1')} --force")
        install("n3", "blueprint")
        on("n1", add("n3", name="n2"))
        boot("n2")
        for command in "renew", "backup":
            refused("n2", f"dctl machine {command}", "n2 is no longer a machine of the platform")
            on("n3", f"dctl machine {command}")
        on("n3", "sed -i 's/^DRAFT_RAFT_HOST=.*/DRAFT_RAFT_HOST=n3/' /etc/draft/machine.env")
        check("is good" in on("n3", "dctl machine renew"), "a member may have a name for its address")


def a_former_platform_does_not_copy_over_its_successor(running):
    restic = "RESTIC_PASSWORD='open sesame' restic --no-cache -r /mnt/home/repository"
    with machines("takeover-restic"):
        first_machine("blueprint")
        use_restic("n1", "/mnt/home/repository")
        on("n1", "dctl machine backup --to /mnt/home/archives")
        power_off("n1")
        install("n2", "blueprint")
        on("n2", f"dctl machine restore /mnt/home/archives/*.tar {at('n2')}; dctl machine backup")
        boot("n1")
        until("the former platform runs", lambda: "leader n1" in on("n1", "dctl cluster status || true"))
        refused("n1", "dctl machine backup", "n2 has put a later platform into the repository")
        later = json.loads(on("n1", f"{restic} snapshots --json --tag epoch=2"))
        check([s["hostname"] for s in later] == ["n2"], "the newest set is the successor's")
        on("n1", f"{restic} forget {later[0]['id']}")
        check("copied by restic" in on("n1", "dctl machine backup"), "without that, it may copy again")


main(a_member_that_may_run_the_service_prevents_its_restore, a_machine_with_data_is_not_removed_unasked,
     a_restore_cuts_off_a_former_member_or_says_that_it_cannot,
     a_restore_that_another_has_overtaken_is_given_up, a_revoked_machine_closes_its_entry_port,
     a_former_machine_stops_what_was_restored_elsewhere, a_former_machine_is_not_its_namesake,
     a_returning_machine_gets_the_settings_and_serves_no_old_data,
     a_former_platform_does_not_copy_over_its_successor)
