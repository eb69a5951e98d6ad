#!/usr/bin/python3
"""What ends is listed and announced, and what dctl machine has made renews itself, also too late."""
import json
import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
import hosts  # noqa: E402

hosts.enter_for_each_case()
import host_clocks  # noqa: E402
from e2e import check, main  # noqa: E402
from hosts import ADDRESSES, shell  # noqa: E402
from machines import (at, dctl, endpoints, first_machine, found, install, interrupted,  # noqa: E402
                      machines, metric, on, power_off, refused, until)

YEAR = 365
CERTIFICATE = "/etc/draft/machine/machine.pem"


def lasts(host, file, days):
    return "not expire" in on(host, f"openssl x509 -in {file} -noout -checkend {days * 86400} || true")


def listed():
    return {row["what"]: row for row in dctl("machine", "expiry") or []}


def all_that_ends_is_listed_and_announced(running):
    with machines("machine-expiry"):
        host_clocks.begin()
        first_machine("blueprint", "draco", "fuse")
        on("n1", """cd /etc/draft
            openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=site -days 40 \
                -keyout site.key -out site.pem
            echo 'fuse.secrets.site: /etc/draft/site.pem,/etc/draft/site.key' >>fuse.yaml
            systemctl restart draft-fuse""")
        shell("""dctl extensions publish -f /mnt/source/examples/up/upper.yaml
                 dctl agents token create --extension upper --name shout --expires 41d
                 dctl access token create shop --life 1000h; dctl access token create forever
                 for words in "ann --lifetime 42d" "brief --lifetime 7d" "gone --lifetime 40d"; do
                     dctl machine certificate $words --to people
                 done
                 dctl machine revoke gone""")
        rows = until("there is a list", lambda: len(rows := listed()) >= 7 and rows)
        print(shell("dctl machine expiry || true"))
        check([(row["what"], row["where"], row["renewed_by"].split(":")[0]) for row in rows.values()] == [
            ("/etc/draft/site.pem of fuse", "n1", "you"), ('agent token "shout"', "draco", "you"),
            ('access token "shop"', "blueprint", "you"), ('certificate "ann"', "-", "you"),
            ("certificate of n1", "n1", "draft-renew.timer"), ("root's context", "n1", "draft-renew.timer"),
            ("authority", "blueprint", "draft-renew.timer")], "it has all, the nearest first")

        def ending():
            return {kind.split("/")[0] for kind in found() if "-ends/" in kind}
        host_clocks.set_day(25)
        check(ending() == set(), "15 days ahead nothing is announced")
        host_clocks.set_day(29)
        until("13 days ahead all is",  # the jump expires the services' tokens, so they register anew
              lambda: ending() == {"certificate-ends", "token-ends", "access-token-ends", "issued-ends"})
        until("the alerts have their metrics", lambda: metric("n1", "draco", "draco_agent_token_not_after")
              and len(metric("n1", "blueprint", "blueprint_access_token_not_after")) == 1
              and len(metric("n1", "blueprint", "blueprint_certificate_not_after")) == 1)
        on("n1", "systemctl stop draft-draco; kill -STOP $(cat /run/draft-fuse.pid)")
        refused(None, "dctl machine expiry --timeout 1s", "may be incomplete")


def contexts_and_the_authority_renew_themselves(running):
    with machines("machine-authority"):
        host_clocks.begin()
        first_machine("blueprint")
        shell("""dctl machine certificate operator --with-context --lifetime 300d --to guest
                 dctl machine certificate app --with-context --to app
                 dctl machine certificate app --with-context --lifetime 7200d --to lasting""")
        host_clocks.set_day(240)
        check(shell("dctl kv set k v >/dev/null") == "", "a young context stays")
        host_clocks.set_day(250)
        until("in its last third it renews itself", lambda: "was renewed" in shell("dctl kv get k"))
        check(lasts(None, "operator/operator.pem", 360) and shell("dctl kv get k") == "v\n", "for a year")
        check(shell("cd guest; dctl kv get k; cd ../app; dctl kv get k") == "v\nv\n",
              "but not with a lifetime that was chosen, or without an operator's rights")
        check("draft-machine" not in shell("openssl x509 -in operator/operator.pem -noout -text"),
              "and no longer belongs to the machine that it was copied from")
        host_clocks.set_day(360)
        check("ends within 5 days, and was not renewed" in shell("cd app; dctl kv get k"), "that is said")

        host_clocks.set_day(19 * YEAR)
        on("n1", "systemctl start draft-renew")
        check(lasts("n1", "/etc/draft/machine/ca.pem", 19 * YEAR) and lasts("n1", CERTIFICATE, 360) and
              not lasts("n1", CERTIFICATE, 370), "the timer extends the authority in its last two years")
        until("what the authority has signed stays good",
              lambda: shell("cd lasting; dctl kv get k || true") == "v\n")
        shell("openssl verify -x509_strict -CAfile /proc/$(cat /mnt/n1.pid)/root/etc/draft/machine/ca.pem "
              "lasting/app.pem")
        host_clocks.set_day(45 * YEAR)
        on("n1", "systemctl start draft-renew")
        until("and also after its end", lambda: on("n1", "dctl kv get k || true") == "v\n")

        host_clocks.set_day(44.5 * YEAR)
        check("signed here" in on("n1", "dctl machine renew"), "a certificate from a wrong clock is replaced")
        until("and works", lambda: on("n1", "dctl kv get k || true") == "v\n")
        host_clocks.set_day(-400)
        before = on("n1", f"cat {CERTIFICATE}")
        refused("n1", "dctl machine renew --timeout 1s", "does not exist yet")
        check(on("n1", f"cat {CERTIFICATE}") == before, "a clock that is far behind changes nothing")
        host_clocks.set_day(50 * YEAR)
        on("n1", "rm /etc/draft/authority")
        refused("n1", "dctl machine renew", "no copy of the authority")


def a_machine_is_set_up_under_a_clock_that_is_ahead(running):
    with machines("machine-ahead"):
        host_clocks.begin()
        host_clocks.set_day(9 / 24)
        first_machine("blueprint")
        on("n1", "dctl kv set k v")
        host_clocks.set_day(0)
        on("n1", "dctl machine renew")
        until("root gets in after the correction", lambda: on("n1", "dctl kv get k || true") == "v\n")


def a_lone_machine_moves(running):
    moved = "n1@192.0.2.77"
    with machines("machine-moved"):
        first_machine("blueprint", "catalyst", "draco")
        shell("dctl kv set color blue; dctl events produce --type before.move '{}'")
        power_off("n1")
        on("n1", f"ip address del {ADDRESSES['n1']}/24 dev eth0; ip address add 192.0.2.77/24 dev eth0")
        refused("n1", "dctl machine init other@192.0.2.77", f"is {at('n1')} already")
        interrupted("n1", f"dctl machine init {moved}", "stop draft-catalyst", "n1")
        on("n1", f"dctl machine init {moved}")
        check("before.move" in on("n1", "dctl kv get color; dctl events consume --from earliest --until-end"),
              "it has its data at the new address")
        check(ADDRESSES["n1"] not in on("n1", "dctl services list; cat /etc/draft/machine.env"),
              "and has forgotten the former one")
        shell(f"sed -i s/{ADDRESSES['n1']}/192.0.2.77/ operator/draft.yaml")
        install("n2", "blueprint", "catalyst", "draco")
        on(None, f"dctl machine add {at('n2')} --ssh root@n2")
        on("n1", "ip address add 192.0.2.78/24 dev eth0")
        refused("n1", "dctl machine init n1@192.0.2.78", "add --replace")
        on(None, "dctl machine remove n2")
        on("n1", "dctl machine init n1@192.0.2.78")
        listing = json.loads(on("n1", "dctl machine list -o json 2>/dev/null"))["machines"]
        check([m["host"] for m in listing] == ["192.0.2.78"], "the last of a cluster moves too")


def answer_to(host, files, at_host):
    """Of that machine's Blueprint, to the holder of FILES.pem and FILES.key."""
    return on(host, f"curl -sS --cacert $(dirname {files})/ca.pem --cert {files}.pem --key {files}.key "
                    f"https://{ADDRESSES[at_host]}:2321/metrics || true")


def lost_data_and_an_expiry_lift_no_guard(running):
    def lose(service):
        on("n1", f"systemctl stop draft-{service}; cd /var/lib/draft/{service}; "
                 f"rm -rf consensus revocations; systemctl start draft-{service} >/dev/null 2>&1 &")

    def repaired(service, after=3):
        nodes = (dctl("cluster", "status", endpoints(service, ["n2"])) or {}).get("nodes", [])
        return any(n["id"] == "n1" and n["number"] > after and not n["learner"] for n in nodes)
    with machines("machine-guards"):
        host_clocks.begin()
        first_machine("blueprint", "catalyst")
        for host in ("n2", "n3"):
            install(host, "blueprint", "catalyst")
            on(None, f"dctl machine add {at(host)} --ssh root@{host}")
        on("n1", "dctl machine renew")
        shell("dctl machine certificate ann --to ann; dctl machine revoke ann")
        for service in ("catalyst", "blueprint"):
            lose(service)
            until(f"{service} repairs itself", lambda name=service: repaired(name))
        lose("blueprint")  # too soon for another repair
        until("a node that waits refuses a revoked certificate",
              lambda: "revoked" in answer_to(None, "ann/ann", "n1"))
        interrupted("n1", f"dctl machine init {at('n1')}", "daemon-reload", "n1")
        check("NEW_CLUSTER=false" in on("n1", "systemctl cat draft-blueprint"), "init leaves it its guard")
        on("n1", "echo DRAFT_RAFT_REPAIR_PAUSE=0s >>/etc/draft/machine.env; "
                 "systemctl restart draft-blueprint")
        until("it is repaired again", lambda: repaired("blueprint", 4))

        serial = on("n3", f"openssl x509 -noout -serial -in {CERTIFICATE}").strip().split("=")[1]

        def revoke():
            shell(f"dctl machine revoke {serial} --timeout 5s || true")
            return "revoked" in answer_to("n3", CERTIFICATE[:-4], "n2")
        until("a machine is revoked", revoke)
        host_clocks.set_day(400)
        on("n1", "dctl machine renew --timeout 1s || true")
        on("n2", "dctl machine renew")
        refused("n3", "dctl machine renew --timeout 1s", "signed here")
        until("what it signs for itself is revoked too",  # n2 takes a moment to load its own new files
              lambda: "revoked" in answer_to("n3", CERTIFICATE[:-4], "n2"))


def init_keeps_the_guard_of_a_blueprint_without_data(running):
    """Nothing says whether it has had peers. systemctl fails before init would wait for them."""
    with machines("machine-guard-kept"):
        first_machine("blueprint")
        on("n1", """systemctl stop draft-blueprint; rm -r /var/lib/draft/blueprint/consensus; mkdir /run/bin
            printf '#!/bin/sh\\n[ "$1" != daemon-reload ] && exec %s "$@"\\n' "$(command -v systemctl)" \\
                >/run/bin/systemctl; chmod +x /run/bin/systemctl
            echo '# former' >>/etc/systemd/system/draft-blueprint.service.d/machine.conf""")
        refused("n1", f"PATH=/run/bin:$PATH dctl machine init {at('n1')}", "daemon-reload")
        unit = on("n1", "systemctl cat draft-blueprint")
        check("NEW_CLUSTER=false" in unit and "# former" not in unit, "its new unit begins no cluster either")


main(all_that_ends_is_listed_and_announced, contexts_and_the_authority_renew_themselves, a_lone_machine_moves,
     lost_data_and_an_expiry_lift_no_guard, a_machine_is_set_up_under_a_clock_that_is_ahead,
     init_keeps_the_guard_of_a_blueprint_without_data)
