#!/usr/bin/python3
"""dctl machine on the machines of lib/hosts.py: interruptions, refusals, certificates, adoption."""
import fcntl
import json
import os
import re
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
import hosts  # noqa: E402

hosts.enter_for_each_case()
from e2e import check, main, wait_for  # noqa: E402
from hosts import ADDRESSES, NAMES, shell  # noqa: E402
from machines import (PATIENCE_S, TAKE_CONTEXT, at, blocks, dctl, endpoints, first_machine,  # noqa: E402
                      follow, install, interrupted, machines, on, refused, until)

ROUTES = "--type core.control_plane.networking.v1.Route"


def states():
    listed = wait_for("the list", lambda: dctl("machine", "list"), PATIENCE_S, every=0.3)
    return {m["name"]: set(m["services"].values()) for m in listed["machines"]}


def votes(host):
    listed = (dctl("machine", "list") or {}).get("machines", [])
    return sum(state == "votes" for m in listed if m["name"] == host for state in m["services"].values())


def a_rolling_restart_stops_at_a_failure():
    """In a shell that goes on after errors, as that of a person does."""
    block = blocks("three-nodes.md", "Rolling restart")[0].replace("draft-blueprint", "draft-absent")
    printed = shell(f"set +e\n{block}\necho ended with $?")
    check(printed.count("No files found") == 1 and "ended with 0" not in printed,
          f"a rolling restart stops at a failure: {printed}")


def one_may_fail():
    return (dctl("machine", "list") or {}).get("one_may_fail")


def routed():
    return re.findall(r"objects-(\w+)", shell(f"dctl kv list {ROUTES}"))


def interrupted_commands_are_run_again(running):
    services = ("blueprint", "catalyst", "draco", "fuse")
    with machines("machine-interrupted"):
        for host in ("n1", "n2"):
            install(host, *services)
        on("n1", "dctl kv set before init; dctl events produce --type before.init '{}'")
        wait_for("Draco's route", lambda: "-objects-draco" in on("n1", "dctl routes list || true"),
                 PATIENCE_S, every=0.2)
        init = f"dctl machine init {at('n1')}"
        for step in ("daemon-reload", "stop draft-catalyst", "start draft-catalyst"):
            interrupted("n1", init, step, "n1")
        on("n1", init)
        shell(TAKE_CONTEXT)
        check("before.init" in shell("dctl kv get before; dctl events consume --from earliest --until-end"),
              "init finishes, and the data of the packages' services are there")
        check("-objects-draco" not in shell("dctl routes list"), "Draco's route to loopback is gone")
        add = f"dctl machine add {at('n2')} --ssh root@n2"
        refused(None, f"dctl machine add {at('n2')} --ssh root@nowhere", "run this command again")
        until("an invited machine does no harm",
              lambda: states()["n2"] == {"invited", "-"} and dctl("kv", "set", "k", "v"))
        for step in ("stop draft-catalyst", "daemon-reload", "enable draft-blueprint"):
            interrupted("n2", add, step)
        # Its Blueprint has entered and not connected. To the cluster a starting one looks the same.
        history = hosts.path("n2", "/run/systemctl")
        history.unlink()
        interrupted("n2", add, "enable draft-draco")
        until("the started members vote", lambda: votes("n2") == 2)
        interrupted("n2", add, "enable draft-renew.timer")
        on(None, add)
        check("stop draft-blueprint" not in history.read_text(), "a member that may vote is not stopped")
        until("add finishes", lambda: states() == {host: {"votes", "running"} for host in ("n1", "n2")})
        check(on("n2", "ls -d /var/lib/draft/*/aside-* | wc -l") == "3\n", "each directory was cleared once")
        check(on("n2", "cat /etc/draft/*.yaml") == on("n1", "cat /etc/draft/*.yaml"), "the same NAME.yaml")
        check("before.init" in on("n2", "dctl events consume --from earliest --until-end"),
              "root has a context on the new machine")
        listed = on("n1", "dctl machine renew >/dev/null; grep -E 'ENTRYPOINT|_URL' /etc/draft/machine.env")
        check([re.findall(r"//([\d.]+)", line) for line in listed.splitlines()] ==
              [[ADDRESSES["n1"], ADDRESSES["n2"]]] * 2, f"the first machine learns of the second:\n{listed}")
        pids = on("n2", "cat /run/*.pid")
        on(None, add)
        check(on("n2", "cat /run/*.pid") == pids, "one more run restarts nothing")


def invitations_work_once_and_in_their_time(running):
    with machines("machine-invitations"):
        first_machine("blueprint")
        for host in ("n2", "n3"):
            install(host, "blueprint")
        for wrong in ("'n2;id@n2'", "'n2@$(id)'", "n2@n2:2221", "n2", "n2@n2 --ssh=-oProxyCommand=id",
                      "n2@n2 --ssh 'n2 id'", "n2@n2 --bind x"):
            code = on(None, f"dctl machine add {wrong} 2>/dev/null || echo $?")
            check(code == "2\n", f"{wrong} is wrong usage")
        refused(None, f"dctl machine add n2@{ADDRESSES['n1']}", "has the member 'n1'")
        refused("n1", f"dctl machine init {at('n2')}", "no address of this machine")
        shell(f"dctl machine add {at('n2')} --lifetime 1s >late")
        expires = int(re.search(r"expires: (\d+)", Path("late").read_text())[1])
        wait_for("its end", lambda: int(shell("date +%s")) >= expires, PATIENCE_S)
        refused("n2", "dctl machine join /mnt/home/late", "has expired")
        shell(f"dctl services register drasi --grpc {ADDRESSES['n3']}:2240")
        shell(f"dctl machine add {at('n2')} >cancelled; dctl machine add {at('n2')} >good")
        check("drasi:" not in Path("good").read_text(), "a stranger with a service's name is not asked")
        shell("dctl services remove drasi")
        refused("n2", "dctl machine join /mnt/home/cancelled", "token")
        refused("n2", "head -n -3 /mnt/home/good | dctl machine join", "dctl:")
        refused("n3", "dctl machine join /mnt/home/good", "no address of this machine")
        on("n2", "dctl kv set mine precious")
        refused("n2", "dctl machine join /mnt/home/good", "is in use")
        check(on("n2", "dctl kv get mine; ls /etc/draft") == "precious\nblueprint.yaml\n", "nothing changed")
        printed = on("n2", r"sed '1s/^/\xef\xbb\xbf/; s/$/\r/' /mnt/home/good | dctl machine join --force")
        on("n2", "grep -rq precious " + re.search(r"moved the old data to (.*)", printed)[1])
        check("votes" in shell(f"dctl machine add {at('n2')}"), "--force keeps the data, and add finishes")
        refused("n2", "dctl machine join /mnt/home/good", "was used")
        refused("n3", "dctl machine join /mnt/home/good", "was used")


def a_machine_joins_while_add_runs_again(running):
    """After its look at the members, add names the absent services. A full pipe holds it there."""
    with machines("machine-meanwhile"):
        first_machine("blueprint")
        install("n2", "blueprint")
        shell(f"dctl machine add {at('n2')} >invitation")
        notes, writer = os.pipe2(os.O_DIRECT)
        fcntl.fcntl(writer, fcntl.F_SETPIPE_SZ, 1)
        os.write(writer, b"\n")
        with open("again.log", "w") as log:
            again = subprocess.Popen(["/mnt/bin/dctl", "machine", "add", at("n2"), "--ssh=root@n2",
                                      "--timeout=120s"], stdout=log, stderr=writer)
        os.close(writer)
        until("add has seen an invited member, and waits in a call on its standard error",
              lambda: Path(f"/proc/{again.pid}/syscall").read_text().split()[1:2] == ["0x2"])
        on("n2", "dctl machine join /mnt/home/invitation")
        until("the member votes", lambda: votes("n2") == 1)
        with open(notes) as pipe:
            printed = pipe.read() + Path("again.log").read_text()
        check(again.wait(PATIENCE_S) == 0 and "votes" in printed, f"add finishes:\n{printed}")


def machines_are_replaced_and_removed(running):
    with machines("machine-replaced"):
        first_machine("blueprint", "drasi")
        for host in ("n2", "n3", "n4"):
            install(host, "blueprint", "drasi", *["fuse"] * (host == "n4"))
        follow("3.")
        wipe = "systemctl stop draft-drasi; find /var/lib/draft/drasi -mindepth 1 -delete"
        on("n1", f"{wipe}; systemctl start draft-drasi; grep 'has entered' /run/draft-drasi.log")
        until("a member that has lost its data and its secret repairs itself", one_may_fail)
        on("n2", wipe)
        until("a member that has lost its data is away", lambda: "unreachable" in states()["n2"])
        refused(None, f"dctl machine add {at('n2')} --ssh root@n2", "--replace")
        shell(f"for n in n2 n3 n30; do dctl kv set core-draco-objects-$n '{{}}' {ROUTES}; done")
        refused(None, "dctl machine remove n3", "remove 'n3' from drasi")
        check(routed() == ["n2", "n3", "n30"], "a machine that stays keeps the route to its Draco")
        on(None, f"dctl machine add {at('n2')} --replace n2 --ssh root@n2")
        until("it returns under its old name", one_may_fail)
        check(routed() == ["n3", "n30"], "without the route to its former Draco")
        a_rolling_restart_stops_at_a_failure()
        follow("Rolling restart")
        until("a rolling restart ends", one_may_fail)
        refused(None, f"dctl machine add {at('n4')} --replace m1 --ssh root@n4", "no service has a member")
        check("n4" not in states(), "a mistyped name adds nothing")
        printed = on(None, f"dctl machine add {at('n4')} --replace n1 --ssh root@n4")
        check(set(states()) == {"n2", "n3", "n4"} and "the platform has no fuse" in printed,
              f"a healthy machine is replaced:\n{printed}")
        check(ADDRESSES["n4"] in Path("operator/draft.yaml").read_text(), "the context knows the new one")
        listed = on("n2", "systemctl start draft-renew; grep ENTRYPOINT /etc/draft/machine.env")
        listed = re.findall(r"//([\d.]+)", listed)
        check(listed[0] == ADDRESSES["n2"] and set(listed) == {ADDRESSES[n] for n in ("n2", "n3", "n4")},
              f"and so does machine.env, after the timer has run: {listed}")
        on("n3", """set -a; . /etc/draft/machine.env; cd /run; /mnt/bin/echo >echo.log 2>&1 &""")
        until("a service runs on it", lambda: ADDRESSES["n3"] in shell("dctl services list --name echo"))
        check("would stop blueprint, drasi" in on(None, "dctl machine remove n3"), "one is removed")
        check(ADDRESSES["n3"] not in shell("dctl services list"), "with the registrations of its services")
        check(routed() == ["n30"], "with the route to its Draco")
        refused(None, "dctl machine remove n3", "no service has a member")
        on(None, "dctl machine remove n2")
        refused(None, "dctl machine remove n4", "only member")
        check(dctl("machine", "certificate", "late"), "the authority has outlived its first machine")
        refused("n1", f"dctl kv get k {endpoints('blueprint', ['n4'])}", "is revoked")
        for host, option in (("n2", "--replace n2"), ("n3", "")):
            dctl("call", "draft.certificates.v1.CertificateService/NoteRemoval", "-d",
                 json.dumps({"machine": host}))
            printed = shell(f"dctl machine add {at(host)} {option} >/dev/null || true")
            check(f"of {host} are revoked" in printed, f"add {option} finishes an interrupted removal")


def served(host):
    """The serial number of the certificate that Blueprint shows."""
    return shell(f"""openssl s_client -connect {ADDRESSES[host]}:2321 </dev/null 2>/dev/null |
                     openssl x509 -noout -serial || true""")


def certificates_are_signed_and_renewed(running):
    with machines("machine-certificates"):
        first_machine("blueprint")
        shell("dctl machine certificate app --host app.internal --host 192.0.2.9 "
              "--with-context --to 'my app'")
        text = shell("cd 'my app'; openssl verify -x509_strict -CAfile ca.pem app.pem; stat -c %a app.key; "
                     "openssl x509 -in app.pem -noout -ext subjectAltName; dctl kv set by app")
        check("OK\n600" in text and "DNS:app, DNS:app.internal, IP Address:192.0.2.9" in text,
              "openssl agrees")
        refused(None, "cd 'my app'; dctl machine certificate operator", "operator")
        refused(None, "dctl machine certificate a --host 'b,DNS:operator'", "neither a DNS name")
        refused(None, f"curl -sSf --cacert operator/ca.pem https://{ADDRESSES['n1']}:2321/metrics", "403")
        call = "cd 'my app'; dctl call core.registry.key_value.v1.KeyValueService/"
        record = json.dumps({"key": "authority", "value": {
            "@type": "type.googleapis.com/draft.certificates.v1.Authority"}})
        refused(None, f"{call}Delete -d '{record}'", "only CertificateService")
        shell("dctl cluster backup all.draft; grep -q 'BEGIN CERTIFICATE' all.draft")
        check(shell("grep -c 'PRIVATE KEY' all.draft || true") == "0\n" and on(
            "n1", "grep -rl 'PRIVATE KEY' /etc/draft | sort") ==
            "/etc/draft/machine.1/machine.key\n/etc/draft/operator/operator.key\n",
            "the authority's key is in no backup and no file")
        made = on("n1", "cd /etc/draft; cat acme-secret; openssl rand -hex 32 >acme-secret")
        check("is good until" in on("n1", "dctl machine renew"), "a young certificate stays")
        check(on("n1", "cd /etc/draft; head -1 acme-secret; wc -l <acme-secret; stat -c %a acme-secret") ==
              f"{made}2\n640\n", "Fuse's secret follows the cluster's, and a former one stays below it")
        shell(f"dctl machine certificate n1 --host {ADDRESSES['n1']} --lifetime 1d --to short")
        on("n1", "cat /mnt/home/short/n1.key >/etc/draft/machine/machine.key; "
                 "cat /mnt/home/short/n1.pem >/etc/draft/machine/machine.pem; systemctl start draft-renew")
        serial = on("n1", "openssl x509 -in /etc/draft/machine/machine.pem -checkend 31000000 -serial -noout")
        until("the timer's unit renews an old one, and Blueprint shows it",
              lambda: (shown := served("n1")) and shown in serial)
        on("n1", "rm -r /etc/draft/operator; cd /run; dctl machine certificate operator --with-context; "
                 "dctl machine certificate other")
        check(True, "root makes a lost context again")


def an_authority_of_ones_own(running):
    with machines("machine-own"):
        shell(blocks("tls.md", "An authority")[0] + """issue operator DNS:operator; issue app DNS:app
              issue n1 DNS:draft-machine,DNS:n1; issue n2 DNS:draft-machine,DNS:n2""")
        Path("draft.yaml").write_text("endpoint: n1:2221\n"
                                      "tls: {ca: ca.pem, certificate: operator.pem, key: operator.key}\n")

        def files(host):
            return (f"--machine-ca /mnt/home/ca.pem --machine-cert /mnt/home/{host}.pem "
                    f"--machine-key /mnt/home/{host}.key")
        for host in ("n1", "n2"):
            install(host, "blueprint")
        refused("n1", f"dctl machine init n1@n1 {files('n2')}", "not made out to 'n1'")
        refused("n1", f"dctl machine init n3@n3 --bind 0.0.0.0 {files('n3')}", "draft-machine")
        check("signs nothing" in on("n1", f"dctl machine init n1@n1 {files('n1')}"), "init takes the files")
        local = ("curl -sS --resolve n1:2321:127.0.0.1 --cacert /mnt/home/ca.pem --cert /mnt/home/{0}.pem "
                 "--key /mnt/home/{0}.key -H content-type:application/json -d {{}} "
                 "https://n1:2321/draft.certificates.v1.CertificateService/GetAuthority || true")
        until("a local caller is no operator", lambda: "class operator" in on("n1", local.format("app")))
        until("unless its certificate says so", lambda: "not_found" in on("n1", local.format("operator")))
        on("n1", "dctl probe --wait 120s http://127.0.0.1:2421/readyz")
        refused(None, "dctl machine add n2@n2 --ssh root@n2", "--machine-ca")
        printed = on(None, f"dctl machine add n2@n2 --ssh root@n2 {files('n2')}")
        check("draco or drasi is registered" in printed, "add names the services that it leaves out")
        until("and so does add", lambda: states() == {"n1": {"votes"}, "n2": {"votes"}})
        refused("n2", "dctl machine renew --force", "does not keep its authority")
        check("revoke SERIAL" in shell("dctl machine remove n2"), "remove says which names it has revoked")


def a_cluster_made_by_hand_is_adopted(running):
    with machines("machine-adopted"):
        page = Path("/mnt/source/docs/reference/machines.md").read_text(encoding="utf-8")
        config = re.search(r"## By hand.*?```yaml\n(.*?)```", page, re.S)[1]
        shell(blocks("tls.md", "An authority")[0] + "umask 077; openssl rand -hex 32 >cluster-secret")
        unit = "[Service]\nType=notify\nExecStart=/opt/draft/bin/{0} --config /etc/draft/{0}.yaml\n"
        for host in NAMES:
            on(host, f"""mkdir /etc/draft; cd /mnt/home
                         cp -p ca.pem {host}.pem {host}.key cluster-secret /etc/draft
                         echo draft:x:0:0::/:/bin/false >>/etc/passwd""")
            own = re.sub(r"(host: |node-id: |/)n1(?!:)", rf"\g<1>{host}", config)
            for name, text in (("blueprint", own), ("catalyst", own.split("raft:")[0])):
                hosts.path(host, f"/etc/draft/{name}.yaml").write_text(text.replace("-blueprint", f"-{name}"))
                hosts.path(host, f"/etc/systemd/system/draft-{name}.service").write_text(unit.format(name))
            on(host, "systemctl enable --now draft-blueprint" + " draft-catalyst" * (host == "n1"))
        Path("draft.yaml").write_text("endpoint: [n1:2221, n2:2221, n3:2221]\n"
                                      "tls: {ca: ca.pem, certificate: ops.pem, key: ops.key}\n")
        until("it runs", lambda: dctl("events", "produce", "--type", "by.hand", "{}") is not None)
        refused("n1", "dctl machine init first@n1", "calls this machine 'n1'")
        on("n1", "dctl machine init n1@n1 --authority-key /mnt/home/ca.key")
        on(None, "dctl machine add n2@n2 --ssh root@n2; dctl machine add n3@n3 --ssh root@n3")
        until("its machines are adopted, and Catalyst runs on all", one_may_fail)
        install("n4", "blueprint", "catalyst")
        on(None, "dctl machine add n4@n4 --replace n1 --ssh root@n4")
        check("by.hand" in on("n4", "dctl events consume --from earliest --until-end"),
              "a machine with the packages replaces the first")


def a_restart_spares_the_last_majority(running):
    with machines("machine-restart"):
        first_machine("blueprint")
        for host in ("n2", "n3"):
            install(host, "blueprint")
            shell(f"dctl machine add {at(host)} --ssh root@{host}", seconds=300)
        until("three voters", one_may_fail)
        on("n3", "systemctl disable --now draft-blueprint")
        until("one is missing", lambda: one_may_fail() is False)
        # The steps on a machine need packages, and more of systemd than the hosts have.
        more = Path("/mnt/more")
        more.mkdir()
        for name, line in (("systemd-run", 'echo "$*" >>/mnt/steps'),
                           ("dpkg-query", "echo draft draft-blueprint 0.7.0 amd64 installed"),
                           ("systemctl", """case $1 in
                                show) printf '%s\\n' User=draft Group= SupplementaryGroups=ssl-cert \\
                                    'EnvironmentFiles=/etc/a b (ignore_errors=yes)' ;;
                                *) [ -e "/run/$3.enabled" ] ;; esac""")):
            (more / name).write_text(f"#!/bin/sh\n{line}\n")
            (more / name).chmod(0o755)
        refused(None, "PATH=/mnt/more:$PATH dctl machine restart --ready-within 2s",
                "because blueprint on n3 does not answer")
        check("restart_now" not in shell("cat /mnt/steps"), "no machine was restarted")
        check("-p SupplementaryGroups=ssl-cert -p EnvironmentFile=-/etc/a b " in shell("cat /mnt/steps"),
              "the configuration was checked with the unit's groups and variables")


main(interrupted_commands_are_run_again, invitations_work_once_and_in_their_time,
     machines_are_replaced_and_removed, certificates_are_signed_and_renewed, an_authority_of_ones_own,
     a_cluster_made_by_hand_is_adopted, a_restart_spares_the_last_majority,
     a_machine_joins_while_add_runs_again)
