#!/usr/bin/python3
"""Taking trust back on the machines of lib/hosts.py: dctl machine revoke, remove and rotate."""
import http.client
import json
import os
import re
import ssl
import subprocess
import sys
import threading
import urllib.request
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
import hosts  # noqa: E402

hosts.enter_for_each_case()
from e2e import ALL, SPEAK, check, main, note, run  # noqa: E402
from hosts import ADDRESSES, NAMES, shell  # noqa: E402
from machines import (CLUSTERS, RPC_PORTS, blocks, dctl, endpoints, follow, leader, machines,  # noqa: E402
                      on, refused, until)

SSH = "--ssh 'root@{name}'"
REVOKED = "the client certificate is revoked"
STEPS = ("step reissue", "step accept", "step use", "step drop", "renew")
# An ssh that loses its connection once, after the command that /mnt/cut names.
CUTTING_SSH = """#!/bin/sh
/mnt/source/tests/e2e/hosts/ssh "$@" || exit
[ -e /mnt/cut ] && echo "$*" | grep -q -f /mnt/cut || exit 0
rm /mnt/cut
exit 255
"""


def platform(names, *services):
    for host in names:
        shell("apt install ./dctl_1.deb " + " ".join(f"./draft-{s}_1.deb" for s in services), host, 300)
    on("n1", f"dctl machine init n1@{ADDRESSES['n1']}")
    shell("ssh root@n1 tar -c -C /etc/draft operator | tar -x; dctl context import operator")
    for host in names[1:]:
        on(None, f"dctl machine add {host}@{ADDRESSES[host]} --ssh root@{host}")


def findings():
    done = run(["/mnt/bin/dctl", "status", "-o", "json"], seconds=300)
    return {f["id"] for f in done.json()["findings"] if f["id"].startswith(("machine-removed", "rotation"))}


def holder(name, folder=None):
    """Returns the serial number of its new certificate."""
    return dctl("machine", "certificate", name, "--with-context", "--to", folder or name)["serial"]


def connection(name, host, port):
    context = ssl.create_default_context(cafile=f"{name}/ca.pem")
    context.load_cert_chain(f"{name}/{name}.pem", f"{name}/{name}.key")
    return http.client.HTTPSConnection(ADDRESSES[host], port, context=context, timeout=30)


def get(kept):
    """The status, or None if the server has closed the connection."""
    try:
        kept.request("GET", "/metrics")
        answer = kept.getresponse()
        answer.read()
        return answer.status
    except OSError:
        return None


def states():
    listed = (dctl("machine", "list") or {}).get("machines", [])
    return {m["name"]: set(m["services"].values()) for m in listed}


def one_may_fail():
    return (dctl("machine", "list") or {}).get("one_may_fail")


def open_connections_end(names=NAMES):
    holder("ann")
    kept = [connection("ann", names[-1], port) for port in (2321, 2320)]
    check([get(c) for c in kept] == [200, 200], "a holder has connections of HTTP/1.1")
    with open("watch.log", "w") as log:
        watch = subprocess.Popen(["/mnt/bin/dctl", "kv", "watch", "k"], cwd="ann", stdout=log, stderr=log)
    until("and a stream of gRPC", lambda: dctl("kv", "set", "k", "seen") and
          "seen" in Path("watch.log").read_text())
    printed = shell(blocks("trust.md", "One certificate")[0])
    check(f"revoked ann; {2 * len(names)} processes refuse it" in printed and "a restore would" in printed,
          printed)
    check([get(c) for c in kept] == [None, None], "its connections are closed")
    check(watch.wait(60) != 0 and REVOKED in Path("watch.log").read_text(), "its stream ends, and says why")
    check(get(connection("ann", "n1", 2320)) == 403, "a new connection is refused")
    refused(None, f"cd ann; dctl streams list {endpoints('catalyst', names)}", REVOKED)


def only_earlier_certificates_are_hit():
    holder("ann", "second")
    first = holder("ann", "first")
    shell("cd first; dctl kv get k")
    given = shell("openssl x509 -in first/ann.pem -noout -serial").strip()
    done = json.loads(on("n2", f"dctl machine revoke {given} -o json 2>/dev/null"))
    check(done == {"serial": first, "confirmed": 6, "unconfirmed": [], "backups": 1}, f"by serial: {done}")
    refused(None, "cd first; dctl kv get k", REVOKED)
    check(shell("cd second; dctl kv get k") == "seen\n", "the holder's other certificate stays good")


def mistakes_are_refused():
    for wrong in ("''", "draft-machine", "serial=xyz", "'a b'", ADDRESSES["n1"], "ann --ssh=-x"):
        check(on(None, f"dctl machine revoke {wrong} 2>/dev/null || echo $?") == "2\n", f"usage: {wrong}")
    refused(None, "dctl machine revoke operator", "which this command uses")
    refused(None, "cd second; dctl machine revoke bob --force", "operator")
    refused(None, "dctl machine forget n2", "no removed machine")
    refused(None, f"dctl machine rotate --finish {SSH}", "no rotation has begun")
    refused(None, "dctl machine revoke ann --ssh root@n1", "for both")
    refused(None, "dctl machine rotate --ssh n1=root@n2 --ssh n2=root@n1", "this machine is not 'n1'")
    late = json.dumps({"machine": "n1", "time": int(shell("date +%s")) + 7200})
    refused("n1", f"echo '{late}' | dctl machine rotate --step show", "minutes behind")


def a_restart_forgets_nothing():
    for host in NAMES:
        on(host, "systemctl stop draft-blueprint")
    on("n3", "systemctl restart draft-catalyst")
    check(get(connection("ann", "n3", 2320)) == 403, "a service that starts without Blueprint refuses it")
    subprocess.run(["sh", "-c", "for n in n1 n2 n3; do ssh $n systemctl start draft-blueprint & done; wait"],
                   check=True)
    check(get(connection("ann", "n1", 2321)) == 403, "and so does a Blueprint that has just started")
    until("the platform is whole again", one_may_fail)


def a_member_is_cut_off():
    until("n3 leads", lambda: leader("blueprint") == "n3" or dctl("cluster", "transfer", "n3") and False)
    check("n3 is cut off" in shell("dctl machine revoke n3"), "a member is revoked")
    until("its peers drop it", lambda: states().get("n3") == {"unreachable"})
    check(dctl("kv", "set", "k", "after-the-cut"), "the others take writes")
    refused("n3", "dctl machine renew --force --timeout 3s", "dctl:")
    refused("n3", f"dctl kv get k {endpoints('blueprint', ['n1'])}", REVOKED)
    check(not on("n3", "grep -rl after-the-cut /var/lib/draft/blueprint || true"), "it gets no entries")
    refused(None, "dctl machine revoke n2", "would lose its majority")
    refused(None, f"dctl machine rotate {SSH}", "on n3 does not take part")
    on(None, f"dctl machine add n3@{ADDRESSES['n3']} --replace n3 --force --ssh root@n3")
    until("an operator brings it back", lambda: states().get("n3") == {"votes"})
    check(findings() == {"machine-removed/n3"}, "its former disk is a finding")
    shell("dctl machine forget n3")
    check(not findings() and on("n3", "dctl kv get k") == "after-the-cut\n", "until it is erased")


def a_removed_machine_is_no_operator():
    shell("cp -r operator copy")
    printed = shell("dctl machine remove n1")
    check("has a new key now" in printed and "are revoked" in printed, printed)
    others = endpoints("blueprint", ["n2", "n3"])
    until("its Blueprint ends", lambda: on("n1", "kill -0 $(cat /run/draft-blueprint.pid) || true"))
    refused("n1", f"dctl kv get k {others}", REVOKED)
    refused(None, f"cd copy; dctl kv get k {others}", REVOKED)
    before = on("n1", "cat /etc/draft/machine/machine.pem")
    refused("n1", f"cd /etc/draft/machine; dctl kv get k {others} --cert machine.pem --key machine.key",
            REVOKED)
    refused("n1", "dctl machine renew --force --timeout 3s", "dctl:")
    check(on("n1", "cat /etc/draft/machine/machine.pem") == before, "it does not renew its certificate")
    check(findings() == {"machine-removed/n1"}, "it still knows the secrets")


def acme_secrets(host):
    return hosts.path(host, "/etc/draft/acme-secret").read_text().split()


def a_rotation_ends_that():
    former = acme_secrets("n3")
    note(shell(f"dctl machine rotate {SSH}"))
    on("n3", """sed -i -E 's/("seed": ?")./\\1x/' /etc/draft/rotation""")
    refused(None, f"dctl machine rotate --finish {SSH}", "n2 and n3 have different secrets")
    on("n3", "rm /etc/draft/rotation")
    shell(f"dctl machine rotate {SSH}")
    interrupted("--finish", "renew")
    new = acme_secrets("n2")[:1]
    check((acme_secrets("n2"), acme_secrets("n3")) == (new + former, former + new),
          "every Fuse can decrypt with its new secret before one encrypts with it")
    on("n2", f"dctl machine rotate --finish {SSH}")
    check(acme_secrets("n3") == new + former, "then all do")
    check(not on("n2", "dctl status -o json || true").count("machine-removed"), "the finding ends")


def certificates_and_machines_are_revoked(running):
    with machines("machine-revoked"):
        platform(NAMES, "blueprint", "catalyst")
        for step in (open_connections_end, only_earlier_certificates_are_hit, mistakes_are_refused,
                     a_restart_forgets_nothing, a_member_is_cut_off, a_removed_machine_is_no_operator,
                     a_rotation_ends_that):
            step()


def request():
    """Returns the failure, if any."""
    speak = urllib.request.Request(f"https://n3:8443/{SPEAK}", b'{"input": "hi"}',
                                   {"content-type": "application/json"})
    try:
        trust = ssl.create_default_context(cafile="operator/ca.pem")
        with urllib.request.urlopen(speak, timeout=30, context=trust):
            return None
    except OSError as error:
        return str(error)


class Load:
    """A writer for each replicated service, and requests at an entry port. None is repeated by us."""

    def __init__(self):
        shell("dctl streams create load --take type=load; sed 's/name: upper$/name: load/; /Objects/d' "
              "/mnt/source/examples/up/upper.yaml | dctl extensions publish -f -")
        version = dctl("extensions", "get", "load")["versions"][0]
        argv = ["/mnt/bin/writers", "operator", version["extensionId"], version["id"],
                *map(ADDRESSES.get, NAMES)]
        with open("writers.out", "w") as out, open("writers.log", "w") as log:
            self.writers = subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=out, stderr=log)
        self.ending, self.requests = threading.Event(), []
        self.thread = threading.Thread(target=self.request, daemon=True)
        self.thread.start()

    def request(self):
        while not self.ending.wait(0.3):
            self.requests.append(request())

    def waits(self, service):
        found = re.findall(rf"^{service} \d+ (\d+) (\d+)\n", Path("writers.out").read_text(), re.M)
        return [(int(ended) - int(began)) / 1e6 for began, ended in found]

    def stop(self):
        counts = {service: len(self.waits(service)) for service in CLUSTERS}
        until("all writers go on", lambda: all(len(self.waits(s)) > n + 1 for s, n in counts.items()))
        self.ending.set()
        self.writers.stdin.close()
        self.thread.join()
        check(self.writers.wait(60) == 0, "the writers end")
        note({s: f"{len(self.waits(s))} writes, the longest {max(self.waits(s)):.0f} ms" for s in CLUSTERS})
        failures = [line for line in Path("writers.log").read_text().splitlines() if " INFO " not in line]
        check(not failures, f"no write has failed {failures[:9]}")
        failures = list(filter(None, self.requests))
        check(self.requests and not failures, f"nor any of {len(self.requests)} requests {failures}")


def secrets(host, services=CLUSTERS):
    return [hosts.path(host, f"/var/lib/draft/{s}/cluster-secret").read_text().split()[0] for s in services]


def kept_files(host):
    return on(host, "cat /var/lib/draft/catalyst/devices.secret /var/lib/draft/draco/keys/*")


def interrupted(options, step):
    Path("/mnt/cutting").mkdir(exist_ok=True)
    Path("/mnt/cutting/ssh").write_text(CUTTING_SSH)
    Path("/mnt/cutting/ssh").chmod(0o755)
    Path("/mnt/cut").write_text(f"root@n2 .*{step}\n")
    refused(None, f"PATH=/mnt/cutting:$PATH dctl machine rotate {SSH} {options}", f"{step}` on n2")


def the_former_trust_is_void(before):
    after = secrets("n1")
    check(all(secrets(host) == after for host in NAMES) and not set(before) & set(after) and
          len(set(after)) == len(CLUSTERS), "every cluster has a new secret")
    ca = Path("operator/ca.pem").read_text()
    check(ca.count("BEGIN") == 1 and all(
        on(host, "test ! -e /etc/draft/rotation; cat /etc/draft/machine/ca.pem") == ca for host in NAMES),
        "one authority is left")
    refused(None, "cp operator/ca.pem late/; cd late; dctl kv get k --timeout 2s", "dctl:")
    check(shell("cd early; dctl kv get k") == "v\n", "a certificate of the meantime is good")
    Path("secret").touch(0o600)
    for secret, words in ((after[0], "x.pem"), (before[0], "not made with the secret")):
        Path("secret").write_text(secret)
        printed = shell("cd early; dctl machine certificate x --cluster-secret ../secret || true")
        check(words in printed, printed)


def the_authority_and_the_secrets_change_under_load(running):
    with machines("machine-rotated"):
        follow("1.", "2.", "3.")
        for block in blocks("three-nodes.md", "4.")[:2]:  # the last one would start a job for each request
            shell(block, seconds=300)
        until("the entry port answers", lambda: not request())
        shell("dctl kv set k v")
        holder("early"), holder("late")
        before, kept, pids = secrets("n1"), kept_files("n2"), on("n2", "cat /run/*.pid")
        load = Load()
        interrupted("", "step add")
        begin, finish = (re.sub(r"(rotate.*)", rf"\1 {SSH}", block)
                         for block in blocks("trust.md", "The authority"))
        printed = shell(begin)
        check(all(re.search(rf"^{row} ", printed, re.M) for row in (
            "early", "late", f"app for {ADDRESSES['n2']}", f"echo at {ADDRESSES['n2']}:\\d+")), printed)
        check(findings() == {"rotation-unfinished"} and secrets("n1") == before, "it waits for --finish")
        check(shell("cd late; dctl kv get k") == "v\n", "former certificates still work")
        check("will invalidate" in shell("dctl machine certificate late --to late"),
              "a new one comes with a warning")
        on("n3", "dctl machine certificate early --to /mnt/home/early")
        shell("sh deploy n1 && sh deploy n2 && sh deploy n3")
        until("only one holder is left", lambda: [row["what"] for row in dctl(
            "machine", "rotate", "--ssh", "root@{name}")["unreached"]] == ["late"])
        for step in STEPS:
            interrupted("--finish", step)
        note(shell(finish, seconds=300))
        load.stop()
        check(on("n2", "cat /run/*.pid") == pids and kept_files("n2") == kept and not findings(),
              "nothing was restarted, and the keys of devices and of Draco stay")
        the_former_trust_is_void(before)
        check("nothing was replaced" in shell(finish, seconds=300), "a further run says that it is over")
        for host in ("n1", "n2"):  # a founder, and one that has joined
            on(host, "systemctl restart " + " ".join(f"draft-{service}" for service in CLUSTERS))
            until(f"{host} starts with the new secrets", one_may_fail)
        on("n4", "apt install ./dctl_1.deb ./draft-{blueprint,catalyst,draco,drasi,fuse}_1.deb")
        on(None, f"dctl machine add n4@{ADDRESSES['n4']} --ssh root@n4")
        check(secrets("n4") == secrets("n1"), "a new machine joins")


def says(service, words):
    ask = f"curl -s http://127.0.0.1:{RPC_PORTS[service] + 200}/readyz || true"
    until(f"{service} says that {words}", lambda: words in on("n1", ask))


def a_lone_machine_revokes_and_rotates(running):
    with machines("machine-rotated-alone"):
        platform(["n1"], "blueprint", "catalyst")
        open_connections_end(["n1"])
        name = shell(f"ssh -T -oConnectTimeout=15 -o BatchMode=yes -- root@{ADDRESSES['n1']} uname -n")
        check(name == "n1\n", "the stand-in for ssh takes options and addresses")
        refused(None, "dctl machine revoke anne", "nothing is revoked")
        check("revoked anne" in shell("dctl machine revoke anne --force"), "unless that is meant")
        refused(None, "dctl machine revoke n1", "would lose its majority")
        refused(None, "dctl machine rotate --ssh ops", f"ops@{ADDRESSES['n1']}")  # a bare word is a user
        before = on("n1", "cat /var/lib/draft/catalyst/devices.secret")
        on("n1", "dctl access enable")
        check("will need a new key" in on("n1", "dctl machine rotate --devices"), "it needs no ssh")
        check("needs a new key" in on("n1", "dctl machine rotate --finish"), "the option is remembered")
        check(on("n1", "cat /var/lib/draft/catalyst/devices.secret") != before, "the devices' secret is new")
        on("n1", """sum=$(sha256sum </var/lib/draft/catalyst/devices.secret | cut -c1-64)
                    od -An -v -tx1 /var/lib/draft/catalyst/key-digests | tr -d ' \\n' | grep $sum""")
        check(len(acme_secrets("n1")) == 2, "and so is Fuse's")
        on("n1", "rm -r /etc/draft/operator; dctl machine renew; dctl events produce --type t '{}'")
        check("2 processes" in on("n1", "dctl machine revoke operator"), "the list travels under rules")
        refused("n1", "dctl kv set k v", REVOKED)
        on("n1", "dctl machine renew; dctl kv set k v")
        shell("cp /var/lib/draft/catalyst/cluster-secret /var/lib/draft/blueprint/", "n1")
        says("blueprint", "the next start will fail")
        refused("n1", "systemctl restart draft-blueprint", "the cluster secret is not")
        on("n1", "rm /var/lib/draft/catalyst/revocations; systemctl restart draft-catalyst")
        says("catalyst", "revoked certificates may be accepted")


main(a_lone_machine_revokes_and_rotates,
     *[certificates_and_machines_are_revoked, the_authority_and_the_secrets_change_under_load] * ALL)
