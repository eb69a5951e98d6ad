"""upgrade.py ROOT.tar FOLDER: dctl machine upgrade and restart on three machines with systemd and ssh.

They begin with the packages in the folder DRAFT_PREVIOUS, which are those of an earlier release."""
import contextlib
import json
import os
import re
import shutil
import sys
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from container import host, unpacked  # noqa: E402
from install import check  # noqa: E402
from lab import ADDRESSES  # noqa: E402
from processes import Failed, wait_for  # noqa: E402
from three_nodes import CLUSTERS, SERVICES, Site, findings, until  # noqa: E402

PACKAGES = ("dctl", *(f"draft-{service}" for service in SERVICES))
MACHINES = ("n1", "n2", "n3")
OPTIONS = "--ssh root --watch 2s"
WRITER = """n=0; until [ -e stop ]; do n=$((n + 1))
    if dctl kv set w/$1/$n v && dctl events produce --type w --id w/$1/$n 1
    then echo w/$1/$n >>acknowledged; else echo w/$1/$n >>failed; fi
    read -t 1 <> <(:)
done; rm stop"""
APPLICATION = {"environments": {"production": {
    "context": "platform", "ssh": "root", "services": {"echo": {"ports": [8090, 8092], "watch": "1s"}}}}}
SPEAK = "curl -sSk -m 30 --json '{}' -o /dev/null https://entry:8443/examples.echo.v1.EchoService/Speak"


def version_of(deb):
    return host("dpkg-deb", "--field", deb, "Version")


def repack(debs, version, to, change=lambda tree: None):
    to.mkdir()
    for deb in debs:
        tree = to / "tree"
        host("dpkg-deb", "--raw-extract", deb, tree)
        control = tree / "DEBIAN/control"
        control.write_text(re.sub("(?m)^Version: .*", f"Version: {version}", control.read_text()))
        change(tree)
        host("dpkg-deb", "-Znone", "--build", tree, to)
        shutil.rmtree(tree)


def break_drasi(tree):
    if (tree / "usr/bin/draft-drasi").exists():
        (tree / "usr/bin/draft-drasi").write_text("#!/bin/sh\necho this build is broken >&2\nexit 2\n")


@contextlib.contextmanager
def image(tar, folder, previous):
    """A machine with the earlier packages, whose services have never run. /root has old, new and broken."""
    with unpacked(tar) as c:
        home = c.root / "root"
        new = [next(folder.glob(f"{name}_*.deb")) for name in PACKAGES]
        version = version_of(new[0])
        repack(new, version, home / "new")
        repack(new, f"{version}+broken", home / "broken", break_drasi)
        old = [next(previous.glob(f"{name}_*.deb")) for name in PACKAGES]
        repack(old, version_of(old[0]), home / "old")
        build = folder / "draft/obj"
        host(build / "bin/dctl", "release", "--from", build, "--to", home / "dist", "echo")
        (home / "app.yaml").write_text(json.dumps(APPLICATION))
        tools = ["openssh-server", "openssh-client", "haproxy", "curl"]
        for name in ("old", "new"):
            c.download(tar.with_suffix(".machine-debs"), [*map(str, (home / name).iterdir()), *tools])
        (c.root / "etc/resolv.conf").write_text("")
        policy = c.root / "usr/sbin/policy-rc.d"
        policy.write_text("#!/bin/sh\nexit 101\n")
        policy.chmod(0o755)
        with c.booted():
            c.sh(f"""apt-get install -qy --no-install-recommends {' '.join(tools)} /root/old/*.deb
                     systemctl disable haproxy
                     mkdir -p -m 700 /root/.ssh; cd /root/.ssh
                     ssh-keygen -q -t ed25519 -N '' -f id_ed25519; cp id_ed25519.pub authorized_keys
                     echo "n?,192.0.2.? $(cat /etc/ssh/ssh_host_ed25519_key.pub)" >known_hosts
                     echo 'KexAlgorithms curve25519-sha256' >config""")
        policy.unlink()
        (c.root / "etc/machine-id").write_text("")
        yield c.root


def attempt(site, command):
    """Its exit code, and what it prints."""
    printed = site.operator(f"dctl machine {command} {OPTIONS} && echo 0 || echo $?")
    text, _, code = printed.rpartition("\n")
    print("       " + text.replace("\n", "\n       "), flush=True)
    return int(code), text


def succeeds(site, command, says):
    code, text = attempt(site, command)
    check(code == 0 and says in text, f"{command}: {says}")
    return text


def fails(site, command, says):
    code, text = attempt(site, command)
    check(code != 0 and says in text, f"{command} fails: {says}")
    return text


def versions(site):
    """Of each machine, the versions that its packages have."""
    return {name: set(site.on(name, f"dpkg-query -Wf '${{Version}} ' {' '.join(PACKAGES)}").split())
            for name in MACHINES}


def upgraded(site):
    return [name for name, have in versions(site).items() if have != {site.old}]


def pids(site):
    return {name: site.on(name, f"systemctl show --value -p MainPID {' '.join(PACKAGES[1:])}").split()
            for name in MACHINES}


def configuration(site):
    return [site.on(name, "tail -n +1 /etc/draft/*.yaml") for name in MACHINES]


def levels(site):
    return {node["cluster_level"] for service in CLUSTERS
            for node in site.answer(f"cluster status --service {service}")["nodes"]}


@contextlib.contextmanager
def calls_at_the_entry_ports(site):
    """Each machine has a caller that tries it first, and the others if it refuses the connection."""
    callers = []
    for name in MACHINES:
        until(f"{name} passes calls on",
              lambda: site.machines["workstation"].succeeds(f"{SPEAK} -f --connect-to ::{name}:"))
        addresses = ",".join(ADDRESSES[m] for m in (name, *MACHINES))
        callers.append(site.operator(
            f"stdbuf -oL {SPEAK}'#[1-99999]' --rate 5/s -H connection:close --resolve entry:8443:{addresses} "
            f"--http1.1 -w '%{{http_code}} %{{remote_ip}}\\n' >calls.{name} 2>&1 & echo $!"))
    try:
        yield
    finally:
        site.operator(f"kill {' '.join(callers)}")
    for name in MACHINES:
        answers = site.operator(f"cat calls.{name}").splitlines()
        failed = [answer for answer in answers if not answer.startswith("200 ")]
        elsewhere = len(answers) - len(failed) - answers.count(f"200 {ADDRESSES[name]}")
        check(answers and not failed and not elsewhere,
              f"{name}: {len(failed)} of {len(answers)} calls failed, "
              f"and {elsewhere} found the entry port closed {failed[:5] or ''}")


@contextlib.contextmanager
def under_load(site, name):
    site.operator(f": >acknowledged; : >failed; bash writer {name} >writer.log 2>&1 &")
    try:
        with calls_at_the_entry_ports(site):
            yield
    finally:
        site.operator("touch stop")
    wait_for("the writer's end", lambda: not (site.machines["workstation"].root / "root/stop").exists(), 90)
    acknowledged = site.operator("cat acknowledged").split()
    events = site.operator("dctl events consume default --from earliest --until-end --type w -o json")
    ids = {json.loads(line)["event"]["id"] for line in events.splitlines()}
    check(len(acknowledged) > 3 and site.operator("cat failed") == "" and
          set(acknowledged) <= ids & set(site.operator("dctl kv list w/ --keys").split()),
          f"{len(acknowledged)} records and events meanwhile: none has failed or is lost")


def three_machines_of_the_earlier_release(site):
    site.switch_on("workstation")
    site.operator(f"apt-get remove -qy {' '.join(PACKAGES[1:])}")
    site.operator("apt-get install -qy --no-install-recommends ./new/dctl_*.deb")
    (site.machines["workstation"].root / "root/writer").write_text(WRITER)
    site.old, site.new = (site.operator(f"dpkg-deb -f {name}/dctl_*.deb Version") for name in ("old", "new"))
    for name in MACHINES:
        site.switch_on(name)
    site.follow("2.")
    site.on("n1", "for n in 2 3; do dctl machine add n$n@192.0.2.$n --ssh root@n$n; done")
    site.operator("sed -i -E 's/^(endpoint:).*/\\1 "
                  "192.0.2.1:2221,192.0.2.2:2221,192.0.2.3:2221/' operator/draft.yaml")
    site.operator("dctl deploy production -f app.yaml --release dist")
    site.levels, site.configuration = levels(site), configuration(site)
    check(upgraded(site) == [], f"they have {site.old}, at cluster level {site.levels}")


def refusals_change_nothing(site):
    before = pids(site)
    fails(site, "upgrade --packages new", "give --previous")
    site.operator("mkdir few; cp new/dctl_* few")
    fails(site, "upgrade --packages few --previous old", "--packages lacks draft-")
    site.operator("cp old/dctl_* few")
    fails(site, "upgrade --packages few", "leave only one")
    fails(site, "upgrade --finish", "no upgrade is unfinished")
    check(pids(site) == before and upgraded(site) == [], "no service was restarted")
    site.on("n2", "systemctl stop draft-draco")
    fails(site, "upgrade --packages new --previous old --ready-within 2s", "draco on n2 does not answer")
    site.on("n2", "systemctl start draft-draco")


def a_broken_release_is_undone_at_the_first_machine(site):
    before = pids(site)
    with under_load(site, "broken"):
        text = fails(site, "upgrade --packages broken --previous old", f"all machines have {site.old}")
    check("this build is broken" in text, "the cause is shown")
    check(upgraded(site) == [] and sum(before[n] != now for n, now in pids(site).items()) == 1,
          "the two others were not touched")
    backups = site.operator("stat -c %a:%n draft-backup-*/*").split()
    check(len(backups) == 4 and all(line.startswith("600:") for line in backups), "four private backups")


def it_stops_before_the_last_machine(site):
    for service, name in (("draco", "n1"), ("drasi", "n2")):
        site.operator(f"dctl cluster transfer {name} --service {service} || true")  # it may lead already
    with under_load(site, "forward"):
        text = succeeds(site, "upgrade --packages new", "stopped before")
    (last,) = set(MACHINES) - set(upgraded(site))
    check(re.search(r"(n\d)  installed", text)[1] == "n3", "the machine without those leaders comes first")
    check({site.answer(f"cluster status --service {s}")["leader"]
           for s in ("blueprint", "catalyst", "draco", "drasi")} == {last}, f"{last} leads all, and is not")
    check(levels(site) == site.levels, "no cluster level has risen")
    check(any(f.startswith("deployment-unfinished") for f in findings(site)), "dctl status reminds of it")
    fails(site, "upgrade --packages broken", "is unfinished")


def undo_works_without_a_majority(site):
    for name in upgraded(site):
        site.on(name, "systemctl stop draft-blueprint")
    succeeds(site, "upgrade --undo --timeout 3s", f"all machines have {site.old}")
    check(upgraded(site) == [], "all are back")
    check(not any(f.startswith("deployment-unfinished") for f in findings(site)), "and the history knows")


def installing(site):
    return next((name for name in MACHINES if (site.machines[name].root / "root/paused").exists()), None)


def the_deployer_and_a_machine_die_in_the_middle(site):
    """A hook of dpkg stops the installation when the new files are in place and nothing is configured."""
    for name in MACHINES:
        site.on(name, """echo 'test "$DPKG_HOOK_ACTION" != unpack || { rm /etc/dpkg/dpkg.cfg.d/pause
                             touch /root/paused; exec tail -f /dev/null; }' >pause
                         echo 'post-invoke=sh /root/pause' >/etc/dpkg/dpkg.cfg.d/pause""")
    site.operator(f"dctl machine upgrade --packages new --no-backup {OPTIONS} >cut.log 2>&1 & echo $! >pid")
    name = wait_for("the installation", lambda: installing(site), 300, 0.2)
    fails(site, "restart", "machine upgrade")
    site.operator("kill -KILL $(cat pid)")
    for other in MACHINES:
        site.on(other, "rm -f /etc/dpkg/dpkg.cfg.d/pause")
    check(site.on(name, "systemctl is-active draft-upgrade || true") == "activating" and
          site.on(name, "dpkg --audit") != "", f"the step on {name} outlives the deployer, and is half done")
    site.cut_power(name)
    site.switch_on(name)
    with under_load(site, "again"):
        succeeds(site, "upgrade --packages new --wait 60s --no-backup", "stopped before")
        check(name in upgraded(site) and len(upgraded(site)) == 2, "the same command goes on")
        succeeds(site, "upgrade --finish", f"all machines have {site.new}")
    check(versions(site) == dict.fromkeys(MACHINES, {site.new}), "--finish upgrades the last one")
    check(all("draft-machine" in site.on(n, "cat /etc/draft/machine.env") for n in MACHINES) and
          configuration(site) == site.configuration, "the configuration is kept")
    until("the nodes agree on a cluster level", lambda: len(levels(site)) == 1)
    check(min(levels(site)) >= max(site.levels), "which has not fallen")
    fails(site, "upgrade --undo", "no upgrade is unfinished")
    fails(site, "upgrade --packages old", "is not newer")
    check(site.on("n1", "ls /var/cache/draft/packages").split() == site.operator("ls new").split(),
          "a machine keeps the running packages, as the next way back")


def the_upgraded_nodes_have_equal_states(site):
    for service in ("blueprint", "catalyst", "draco", "drasi"):
        check(site.operator(f"dctl cluster verify --service {service}").count("equal") == 3, service)


def restart(site):
    before = pids(site)
    site.on("n3", "cp /etc/draft/drasi.yaml .; echo 'raft.store_size: much' >>/etc/draft/drasi.yaml")
    fails(site, "restart", "raft.store_size")
    check(pids(site) == before, "a wrong configuration on one machine restarts nothing")
    site.on("n3", "cp drasi.yaml /etc/draft")

    for name in MACHINES:  # Blueprint has that port
        site.on(name, "cp /etc/draft/drasi.yaml .;"
                      "echo 'service.network.admin_port: 2421' >>/etc/draft/drasi.yaml")
    fails(site, "restart drasi", "no further machine was restarted")
    check(sum(before[n] != now for n, now in pids(site).items()) == 1, "only one machine has tried it")
    for name in MACHINES:
        site.on(name, "cp drasi.yaml /etc/draft")
    with under_load(site, "restart"):
        succeeds(site, "restart", "all services restarted on every machine")
    check(all(set(before[n]) & set(now) <= {"0"} for n, now in pids(site).items()), "all processes are new")
    until("dctl status warns only of missing access rules and limits",
          lambda: all(re.match("no-access-rules|stream-unlimited|backup", f) for f in findings(site)))


STEPS = (three_machines_of_the_earlier_release, refusals_change_nothing,
         a_broken_release_is_undone_at_the_first_machine, it_stops_before_the_last_machine,
         undo_works_without_a_majority, the_deployer_and_a_machine_die_in_the_middle,
         the_upgraded_nodes_have_equal_states, restart)


def main(tar, folder):
    previous = Path(os.environ["DRAFT_PREVIOUS"]).resolve()
    print(f"making a machine with {previous}", flush=True)
    with image(tar, folder, previous) as empty, contextlib.ExitStack() as stack:
        site = Site(stack, empty)
        for step in STEPS:
            print(step.__name__.replace("_", " "), flush=True)
            try:
                step(site)
            except Failed:
                site.journals()
                print(site.operator("tail writer.log; dctl status || true"))
                raise


if __name__ == "__main__":
    main(*(Path(argument).resolve() for argument in sys.argv[1:]))
