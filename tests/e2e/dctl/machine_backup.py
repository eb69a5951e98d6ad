#!/usr/bin/python3
"""dctl machine backup and restore on the machines of lib/hosts.py."""
import hashlib
import io
import json
import os
import re
import sys
import tarfile
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
import hosts  # noqa: E402

hosts.enter_for_each_case()
import host_clocks  # noqa: E402
from e2e import check, main, note  # noqa: E402
from hosts import ADDRESSES, shell  # noqa: E402
from machines import (CLUSTERS, at, boot, dctl, endpoints, first_machine, found, install,  # noqa: E402
                      interrupted, machines, metric, on, power_off, refused, until)

UPPER = "/mnt/source/examples/up/upper"
FOLDER, WORK = "/var/backups/draft", ".draft-backup-work"


def archives(host):
    return on(host, f"LC_ALL=C ls -A {FOLDER}").split()


def fill():
    """Something in every service, and in each kind of file. Returns the id of a job."""
    shell(f"""dctl kv set color blue
              dctl events produce --type before.backup '{{}}'
              dctl devices add sensor >/dev/null
              echo '{{kind: Source, name: pushed, spec: {{kind: Push}}}}' | dctl queries apply -f -
              dctl extensions publish -f {UPPER}.yaml
              (umask 077; dctl agents token create --extension upper >upper.token)
              dctl machine certificate app --with-context --to app
              echo text >in.txt""")
    on("n1", "mkdir -m 750 /etc/draft/secrets; (umask 027; echo hush >'/etc/draft/secrets/a b'); "
             "echo DRAFT_SERVICE_LOGGING_LEVEL=info >>/etc/draft/machine.env; "
             "echo password | dctl machine store-secret shop database")
    job = run_job("n1")
    shell("""echo '{kind: Source, name: jobs, spec: {kind: Catalyst,
                    properties: {stream: executions, label: Execution}}}' | dctl queries apply -f -
             echo '{kind: ContinuousQuery, name: done, spec: {query: "MATCH (e:Execution) RETURN e.status",
                    sources: {subscriptions: [{id: jobs}]}}}' | dctl queries apply -f -""")
    return job


def run_job(host):
    shell(f"""dctl agents run upper --token-file upper.token --endpoint {ADDRESSES[host]}:2230 \
                  -- {UPPER}.sh >>upper.log 2>&1 & echo $! >upper.pid""")
    done = until("a job runs", lambda: dctl("executions", "run", "upper", "text=in.txt", "upper=out.txt",
                                            "--timeout=30s"))
    shell("kill $(cat upper.pid)")
    return done["executionId"]


def well_after_a_load():
    """Draco may send a gap of its own at any time, which needs another load."""
    if "as after a restore" in shell("dctl status || true"):
        shell("dctl sources load jobs")
    left = list(found())
    note(f"findings: {left}")
    return not left


def the_platform_returns_on_another_machine(running):
    services = (*CLUSTERS, "fuse")
    kept = "cd /var/lib/draft; cat */cluster-secret catalyst/devices.secret draco/keys/* | sha256sum"
    with machines("machine-restore"):
        first_machine(*services)
        install("n2", *services)
        job = fill()
        printed = on("n1", "dctl machine backup --to /mnt/home/saved")
        check(re.fullmatch(r"\S+/draft-[-\dT]+\.tar  [\d.]+ MB: blueprint, catalyst, draco, drasi, "
                           r"configuration, secrets\n", printed), printed)
        archive, secrets = printed.split()[0], on("n1", kept)
        check(os.stat(archive).st_mode & 0o777 == 0o600, "only root reads the archive")
        shell("dctl kv set later lost")
        restore = f"dctl machine restore {archive} n7@{ADDRESSES['n2']}"
        refused("n2", restore, "the former member 'n1' answers")
        refused("n2", f"{restore} --no-start", "for a drill, leave it on")
        refused("n1", f"dctl machine restore {archive} {at('n1')}", "part of a platform")
        refused("n1", f"dctl machine restore {archive} {at('n1')} --no-start", "a drill needs an empty")
        power_off("n1")
        on("n2", "dctl kv set mine precious")
        refused("n2", restore, "is in use")
        check("machine.env" not in on("n2", "ls /etc/draft"), "a refusal changes nothing")
        on("n2", "dctl kv del mine")
        interrupted("n2", restore, "stop draft-catalyst", "n2")
        interrupted("n2", restore, "start draft-catalyst", "n2")
        on(None, f"sed -i 's/{ADDRESSES['n1']}/{ADDRESSES['n2']}/' operator/draft.yaml app/draft.yaml")
        shell("dctl kv set between runs")
        printed = on("n2", restore)
        check("revoked since the backup" in printed and "n7 is a platform of one" in printed, printed)
        check(shell("cd app; dctl kv get color; dctl kv get between") == "blue\nruns\n" and
              dctl("kv", "get", "later") is None, "certificates stay good; a second run loses no write")
        printed = shell("dctl events consume --from earliest --until-end; dctl sources list; "
                        "dctl devices list")
        check(all(word in printed for word in ("before.backup", "pushed", "sensor")),
              "all services have their data")
        check(on("n2", kept) == secrets, "the secrets and keys are the same")
        printed = on("n2", "cd /etc/draft; stat -c %a secrets{,/*}; cat secrets/*; grep LEVEL machine.env")
        check(printed == "750\n640\nhush\nDRAFT_SERVICE_LOGGING_LEVEL=info\n", "so is the configuration")
        check("password" in on("n2", "cat /var/lib/draft/apps/shop/secrets/database"),
              "and the secret of a deployed service")
        url = dctl("executions", "get", job)["outputObjects"]["upper"]["toDownload"]["url"]
        check(shell(f"cd app; curl -sSf --cacert ca.pem --cert app.pem --key app.key '{url}'") == "TEXT\n",
              "a job's file is there")
        run_job("n2")
        check(ADDRESSES["n1"] not in shell("dctl services list; dctl routes list -o json"),
              "nothing leads to the former machine")
        # Draco sends this only if it had saved its position before the backup.
        shell("dctl events produce --stream executions --type draft.execution.gap '{}'")
        until("a source says what to do", lambda: "as after a restore" in shell("dctl status || true"))
        until("a load makes all well", well_after_a_load)
        refused("n2", restore, "part of a platform")
        install("n3", *services)
        check(re.search(r"(\w+ +votes +votes\n){4}", on(None, f"dctl machine add {at('n3')} --ssh root@n3")),
              "the platform grows")
        check("sound: " in on("n3", f"dctl machine backup && dctl machine backup --verify {FOLDER}/*"),
              "and a follower saves it")
        for service in CLUSTERS:
            until(f"both nodes of {service} have one state", lambda name=service: dctl(
                "cluster", "verify", endpoints(name, ["n2"])))


def repacked(source, change, relist=False):
    """`change` edits {path: bytes}. With `relist` the manifest is made to fit."""
    with tarfile.open(source) as tar:
        files = {m.name.split("/", 1)[1]: tar.extractfile(m).read() for m in tar if m.isfile()}
    change(files)
    if relist:
        lines = files["manifest"].decode().splitlines(True)[:-1]
        for i, words in enumerate(line.rstrip("\n").split(" ", 6) for line in lines):
            if words[0] == "file" and words[6] in files:
                words[4:6] = str(len(files[words[6]])), hashlib.sha256(files[words[6]]).hexdigest()
                lines[i] = " ".join(words) + "\n"
        text = "".join(lines).encode()
        files["manifest"] = text + f"end {hashlib.sha256(text).hexdigest()}\n".encode()
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as tar:
        for name, data in files.items():
            info = tarfile.TarInfo(f"draft-backup/{name}")
            info.size, info.mode = len(data), 0o600
            tar.addfile(info, io.BytesIO(data))
    return packed.getvalue()


def flip(name):
    def change(files):
        data = bytearray(files[name])
        data[len(data) // 2] ^= 1
        files[name] = bytes(data)
    return change


def edit(name, old, new):
    return lambda files: files.update({name: files[name].replace(old, new)})


def a_damaged_archive_is_refused(running):
    state = "blueprint/state.draft"
    with machines("machine-archives"):
        first_machine("blueprint")
        install("n2", "blueprint")
        on("n1", "echo DRAFT_RAFT_NEW_CLUSTER=false >>/etc/draft/machine.env")  # as on one that has joined
        good = json.loads(on("n1", "dctl machine backup --to /mnt/home/saved -o json"))["file"]
        power_off("n1")
        whole = Path(good).read_bytes()
        for data, words in (
                (b"", "not from dctl machine backup"),
                (whole[whole.index(b"DRFTCHKP"):], "it is from dctl cluster backup"),
                (whole[:whole.index(b"draft backup 2") + 40], "it is damaged"),
                (repacked(good, lambda files: files.pop("manifest")), "no manifest"),
                (repacked(good, flip("manifest")), "manifest is damaged"),
                (repacked(good, lambda files: files.pop("etc/blueprint.yaml")), "blueprint.yaml' is missing"),
                (repacked(good, flip(state)), "state.draft' is damaged"),
                (repacked(good, flip(state), relist=True), "restore blueprint"),
                (repacked(good, lambda files: files.update({"blueprint/cluster-secret": b"1" * 64}), True),
                 "another cluster secret"),
                (repacked(good, edit("manifest", b"backup 2", b"backup 3"), True), "a later release"),
                (repacked(good, edit("manifest", b" etc/", b" etc/../"), True), "malformed")):
            Path("bad.tar").write_bytes(data)
            refused("n2", f"dctl machine restore /mnt/home/bad.tar {at('n2')}", words)
        refused("n2", "dctl machine backup --verify /mnt/home/bad.tar", "malformed")
        check(on("n2", "ls /etc/draft; grep -c stop /run/systemctl || true") == "blueprint.yaml\n0\n" and
              archives("n2") == [] and not list(Path().glob("dctl-verify-*")), "nothing is changed or left")
        on("n2", f"mkdir /run/x; tar -xf {good} -C /run/x; cd /run; tar -cz -C x . >a:b.tar.gz; "
                 f"dctl machine restore a:b.tar.gz {at('n2')}")
        check("NEW_CLUSTER" not in on("n2", "cat /etc/draft/machine.env"),
              "one that was packed anew and compressed makes a first machine")


def force_replaces_a_platform(running):
    with machines("machine-forced"):
        first_machine("blueprint", "catalyst")
        shell("dctl kv set color blue; dctl events produce --type before.backup '{}'")
        good = json.loads(on("n1", "dctl machine backup -o json --to /mnt/home/saved"))["file"]
        install("n2", "blueprint", "catalyst")
        on("n2", f"dctl machine init {at('n2')}; dctl kv set color red; dctl kv set only here; "
                 "echo '# mine' >>/etc/draft/blueprint.yaml; echo '{}' >/etc/draft/rotation")
        Path("bad.tar").write_bytes(repacked(good, flip("catalyst/state.draft"), relist=True))
        refused("n2", f"dctl machine restore /mnt/home/bad.tar {at('n2')} --force", "restore catalyst")
        check(on("n2", "dctl kv get color") == "red\n", "--force does not take a damaged archive")
        restore = f"dctl machine restore {good} n7@{ADDRESSES['n2']} --force --supersede"
        interrupted("n2", restore, "stop draft-blueprint", "n2")
        on("n2", restore)
        check(on("n2", "dctl kv get color; ! dctl kv get only 2>/dev/null") == "blue\n" and
              "before.backup" in on("n2", "dctl events consume --from earliest --until-end"),
              "another platform, beside a former member that answers, becomes that of the archive")
        check("# mine" in on("n2", "ls /var/lib/draft/{blueprint,catalyst}/aside-*/consensus/identity; "
                                   "cd /etc/draft; test ! -e rotation; cat blueprint.yaml.before-restore"),
              "its data and configuration are kept aside, and its rotation is over")
        on("n2", "dctl kv set color green")
        check(shell("dctl kv get color") == "blue\n", "the two platforms stay apart")
        shell(f"dctl machine add {at('n2')} --force --ssh root@{ADDRESSES['n2']}", seconds=300)
        check(shell(f"dctl kv get color {endpoints('blueprint', ['n2'])}") == "blue\n",
              "a restored machine does not end the platform that adds it")


def former_machines_do_not_undo_a_restore(running):
    services = "blueprint", "catalyst"
    with machines("machine-superseded"):
        first_machine(*services)
        for host in "n2", "n3":
            install(host, *services)
            shell(f"dctl machine add {at(host)} --ssh root@{ADDRESSES[host]}", seconds=300)
        shell("dctl kv set color blue")
        on("n1", "dctl machine backup")
        for host in "n2", "n3":
            power_off(host)
        restore = f"dctl machine restore {FOLDER}/*.tar {at('n1')} --force"
        check("serve their old data" in on("n1", restore), "a restore warns of the former machines")
        check("restored cluster" in on(None, "dctl kv set color red"), "a context follows it")
        shell("XDG_STATE_HOME=~/later dctl kv get color")  # this one has never seen the former cluster
        for host in "n2", "n3":
            boot(host)
        until("nobody has asked the former members to end", lambda: "blue" in on(
            None, f"dctl kv get color {endpoints('blueprint', ('n2', 'n3'))} || true"))
        check(shell("for i in 1 2 3 4; do dctl kv get color 2>/dev/null; done") == "red\n" * 4,
              "the context stays")
        check("a former cluster" in on(None, f"dctl kv get color {endpoints('blueprint', ['n2'])}"),
              "--endpoint warns of a former member")
        until("without that memory, it warns of two clusters", lambda: "two clusters" in on(
            None, f"XDG_STATE_HOME=/none dctl kv get color {endpoints('blueprint', ('n1', 'n2'))}"))
        power_off("n1")
        refused(None, "dctl kv set color grey", "only a former cluster")
        refused(None, "XDG_STATE_HOME=~/later dctl kv set color grey", "may be from before a restore")
        for host in "n2", "n3":
            power_off(host)
        on("n1", f"{restore} --supersede; dctl kv set color green")
        check(not [name for name in found("n1") if "certificate" in name], "no certificate is about to end")
        for host in "n2", "n3":
            boot(host)
        until("the former members find their successor", lambda: all(
            hosts.path(host, f"/var/lib/draft/{service}/consensus/superseded").exists()
            for host in ("n2", "n3") for service in services))
        everywhere = endpoints("blueprint", ("n3", "n2", "n1"))
        check(shell(f"dctl kv get color {everywhere}") == "green\n", "a client reads the restored platform")
        refused("n3", "set -a; . /etc/draft/machine.env; "
                      "/mnt/bin/blueprint --config /etc/draft/blueprint.yaml", "has superseded")
        shell(f"dctl machine add {at('n2')} --force --ssh root@{ADDRESSES['n2']} {everywhere}", seconds=300)
        check(shell(f"dctl kv get color {endpoints('blueprint', ['n2'])}") == "green\n",
              "and a former machine joins it")


def a_centre_and_a_site_are_restored(running):
    def arrives(reading):
        until("a reading is stored", lambda: "stored" in on("n2", "dctl events produce --stream readings "
              f"--id {reading} --type {reading} 1 >/dev/null && echo stored || true"))
        until(f"'{reading}' is at the centre", lambda: reading in on(
            "n1", "dctl events consume readings --from earliest --until-end || true"))

    with machines("machine-sites"):
        first_machine("blueprint", "catalyst")
        install("n2", "blueprint", "catalyst")
        on("n2", f"dctl machine init {at('n2')}")
        on("n1", "echo 'catalyst: {sites: {port: 2620}}' >>/etc/draft/catalyst.yaml; "
                 "systemctl restart draft-catalyst")
        until("the site is added", lambda: "added" in on(
            "n1", "dctl sites class set shop --up readings && dctl sites add a --class shop "
                  ">/mnt/home/a.site && echo added || true"))
        refused("n1", "dctl sites join /mnt/home/a.site", "part of a centre")
        check("site" not in on("n1", "ls /etc/draft").split(), "and writes nothing")
        on("n2", "dctl sites join /mnt/home/a.site")
        arrives("before.backup")
        restore = {}
        for host in ("n1", "n2"):
            archive = json.loads(on(host, "dctl machine backup -o json"))["file"]
            restore[host] = f"dctl machine restore {archive} {at(host)} --force"
        on("n1", "sed -i /2620/d /etc/draft/catalyst.yaml")
        refused("n1", restore["n1"], "then give --centre")
        check("2620" not in on("n1", "cat /etc/draft/catalyst.yaml"), "before anything changes")
        printed = on("n1", f"{restore['n1']} --centre")
        check("goes back to the records" in printed, printed)
        printed = on("n2", f"rm /etc/draft/site; {restore['n2']}")
        check("this is a site" in printed, printed)
        arrives("after.restore")

        install("n3", "blueprint", "catalyst")
        until("an invitation", lambda: "invited" in on(
            "n2", f"dctl machine add {at('n3')} >/mnt/home/n3.join && echo invited || true"))
        on("n3", "dctl machine join /mnt/home/n3.join")
        look = "stat -c %U:%G:%a /etc/draft/site; sha256sum /etc/draft/site"
        check(on("n3", look) == on("n2", look), "a machine that is added to a site gets its file")


def the_timer_keeps_seven_and_trouble_is_a_finding(running):
    with machines("machine-timer"):
        host_clocks.begin()
        first_machine("blueprint", "drasi")
        check("enable draft-backup.timer" in on("n1", "cat /run/systemctl"), "init enables the timer")
        refused(None, "dctl machine backup", "on a machine")
        host_clocks.set_day(2.1)
        until("a backup is due", lambda: "has no backup" in shell("dctl status || true"))
        older = [f"draft-2020-01-0{day}T020000.tar" for day in range(1, 9)]
        on("n1", f"mkdir -p {FOLDER}/{WORK} {FOLDER}/.work; cd {FOLDER}; touch {WORK}/left {' '.join(older)}")
        on("n1", "mount --options-mode ignore -o remount,size=64k /var/backups")
        refused("n1", "systemctl start draft-backup", "are left for the services")
        check(set(archives("n1")) == {*older, ".work"}, "a backup that fails deletes and leaves nothing")
        until("its cause is a finding", lambda: re.search(
            r"last backup on n1 has failed.*\n.*left for the services", shell("dctl status || true")))
        until("and a metric", lambda: metric("n1", "blueprint", "blueprint_backup_failed_time_seconds{"))
        on("n1", "mount --options-mode ignore -o remount,size=1g /var/backups; systemctl stop draft-drasi")
        refused("n1", "dctl machine backup --timeout 1s", "drasi does not answer")
        printed = on("n1", f"dctl machine backup & until test -e {FOLDER}/{WORK}; do sleep 0.1; done; "
                           "kill $!; ! wait $!")
        check("stopped by a signal" in printed and WORK not in archives("n1"), "a signal leaves nothing")
        until("and is noted", lambda: "stopped by a signal" in shell("dctl status || true"))
        on("n1", "systemctl start draft-drasi; dctl machine backup")
        check(len(archives("n1")) == 10, "a backup by hand deletes none")
        on("n1", f"touch {FOLDER}/draft-2999-01-01T020000.tar; systemctl start draft-backup")
        left = archives("n1")
        check(left[:6] == [".work", *older[3:]] and len(left) == 9, f"the timer keeps seven: {left}")
        until("the findings are gone", lambda: "backup" not in shell("dctl status || true"))
        made = dctl("kv", "get", "n1", "--type=draft.machines.v1.Backup")["value"]["madeS"]
        until("the metrics follow", lambda: [
            line.split()[1] for line in metric("n1", "blueprint", "blueprint_backup_")] == [
            "86400", str(made)])
        host_clocks.set_day(5.2)
        until("it gets old", lambda: "The last backup is 3 days old" in shell("dctl status || true"))


def init_keeps_a_restored_authority(running):
    with machines("machine-restored-by-hand"):
        first_machine("blueprint")
        shell("dctl kv set color blue; dctl cluster backup state")
        on("n1", "cp -p /var/lib/draft/blueprint/cluster-secret /mnt/home")
        install("n2", "blueprint")
        by_hand = """systemctl stop draft-blueprint; cd /var/lib/draft/blueprint; rm -r *; {}
                     /mnt/bin/blueprint --restore /mnt/home/state --config /etc/draft/blueprint.yaml"""
        on("n2", by_hand.format(""))
        refused("n2", f"dctl machine init {at('n2')}", "with its former secret")
        on("n2", by_hand.format("cp -p /mnt/home/cluster-secret ."))
        check("kept Blueprint's authority" in on("n2", f"dctl machine init {at('n2')}"), "init keeps it")
        check(shell(f"dctl kv get color --endpoint {ADDRESSES['n2']}:2221") == "blue\n",
              "certificates stay good")


main(the_platform_returns_on_another_machine, a_damaged_archive_is_refused, force_replaces_a_platform,
     former_machines_do_not_undo_a_restore,
     a_centre_and_a_site_are_restored, the_timer_keeps_seven_and_trouble_is_a_finding,
     init_keeps_a_restored_authority)
