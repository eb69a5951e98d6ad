"""Cases of deploy.py: deployers and machines that die, pause or are absent, and disks that fail."""
import fcntl
import json
import shlex

from deploy_lab import APPS, MACHINES, is_reported, running
from lab import says
from install import check
from processes import wait_for
from three_nodes import until


def a_disk_that_fills_during_the_trial(site, lab):
    good = lab.fresh()
    site.on("n1", f"""cp -a {APPS}/subject /root/saved
                      mount -t tmpfs -o size=2m,mode=755 small {APPS}/subject
                      cp -a /root/saved/. {APPS}/subject""")
    lab.describe(watch="4s")
    lab.start()
    try:
        wait_for("the trial", lambda: len(lab.units("n1")) == 2, 120, 0.2)
        site.on("n1", f"""systemd-run -u filler sh -c \\
                              'while :; do cat /dev/zero >>{APPS}/subject/filler 2>&-; sleep 0.05; done'""")
        wait_for("a full disk", lambda: site.on("n1", f"stat -f -c %a {APPS}/subject") == "0")
        check(lab.ended()[0] == 0 and lab.units("n1") == [good + 1], "the commit needs no room")
        lab.dctl("rollback test")
        lab.dctl(f"rollback test --to {good + 1}")
        check(lab.units("n1") == [good + 3], "nor do two rollbacks")
    finally:
        site.on("n1", f"""systemctl stop filler || true; cp {APPS}/subject/state /root/saved
                          umount --lazy {APPS}/subject; cp /root/saved/state {APPS}/subject
                          rm -rf /root/saved""")


def a_restart_by_systemd_verifies(site, lab):
    good = lab.fresh()
    unit, release = f"draft-app-subject@{good}", lab.state("n2")["good"]["deployment"]["release"]
    program = f"/var/lib/draft/releases/subject-{release}/usr/bin/subject"
    damage = f"cp -p {program} {program}.copy; echo >>{program}.copy; mv {program}.copy {program}"
    intact = site.on("n2", f"sha256sum <{program}")

    def runs_intact():
        return site.on("n2", f"sha256sum /proc/$(systemctl show --value -p MainPID {unit})/exe 2>&- || true"
                       )[:64] == intact[:64]

    site.on("n2", f"{damage}; systemctl kill --signal=KILL {unit}")
    wait_for("the restart", lambda: site.on("n2", f"systemctl show --value -p NRestarts {unit}") == "1" and
             lab.units("n2") == [good], 120, 0.3)
    check(runs_intact(), "after a crash the release is repaired")
    site.on("n2", f"{damage}; flock {APPS}/.lock systemctl restart {unit}")
    check(runs_intact(), "and by systemctl restart, while a step has the lock")
    site.on("n2", f"{damage}; mv /var/lib/draft/blobs /var/lib/draft/away")
    try:
        started = site.machines["n2"].succeeds(f"systemctl restart {unit}")
    finally:
        site.on("n2", "mv /var/lib/draft/away /var/lib/draft/blobs")
    check(not started and lab.units("n2") == [], "without its blobs it is not started")
    until("the journal has the cause", lambda: "is damaged, and is not started" in site.on(
        "n2", f"journalctl -o cat -u draft-verify-subject@{good}"))
    site.on("n2", f"systemctl start {unit}")
    check(runs_intact(), "with them it starts again")
    until("it has registered", lambda: len(running(site)) == 3)


def damage_is_reported_and_repaired(site, lab):
    good = lab.fresh()
    release = lab.state("n2")["good"]["deployment"]["release"]
    site.on("n2", f"""cd /var/lib/draft/releases/subject-{release}/usr/bin
                      cp -p subject copy; echo >>copy; mv copy subject; systemctl start draft-renew""")
    is_reported(site, "deployment-damaged/subject/n2")
    says(lab.deploy(), "the release that n2 runs is damaged")
    check(lab.numbers() == [good, good + 1, good], "dctl deploy replaces that instance")
    is_reported(site)
    check("subject" not in site.on("n2", "dctl machine renew 2>&1"), "and the machine finds nothing")


def two_deployers(site, lab):
    lab.fresh()
    lab.describe(watch="2s")
    lab.start()
    lab.await_trial("n1")
    says(lab.deploy(code=1), "locked: root@workstation runs `dctl deploy test` since")
    says(lab.deploy("--wait 3m"), "unchanged")
    check(lab.ended()[0] == 0, "the first has ended well")

    lab.describe()
    site.operator("rm -f steps")
    lab.start(before="PATH=/root/bin:$PATH STEP=4 WHEN=after SIGNAL=STOP")
    paused = wait_for("the deployer to pause", lambda: site.operator(
        "grep -l '^[0-9]* (dctl) T' /proc/[0-9]*/stat 2>/dev/null | cut -d/ -f3 || true"), 120, 0.3)
    stale = lab.state("n2")["prepared"]["deployment"]
    newer = lab.fresh()
    check(True, "the lock of a paused deployer frees itself")
    site.operator(f"kill -CONT {paused}")
    says(lab.ended()[1], "the lock was lost")
    says(site.on("n2", f"echo {shlex.quote(json.dumps(stale))} | dctl machine apply || true"), "is outdated")
    check(lab.numbers() == [newer] * 3, "it does no harm")
    site.operator("dctl machine certificate guest --to guest")
    says(site.operator("dctl kv del subject --type draft.deploy.v1.Summary --cert guest/guest.pem "
                       "--key guest/guest.key || true"), "only operators change")


def the_deployer_dies_after_each_step(site, lab):
    """The steps are three preparations and three switches."""
    lab.fresh()
    with lab.load():
        for step in range(1, 7):
            old = (lab.home / "lab/config.yaml").read_text()
            lab.describe()
            site.operator("rm -f steps")
            lab.deploy(code=137, before=f"PATH=/root/bin:$PATH STEP={step} WHEN=after SIGNAL=KILL")
            lab.free_lock()
            lab.is_whole(f"killed after step {step}: each machine runs one deployment")
            if step == 5:
                is_reported(site, "deployment-unfinished/subject")
            if step in (2, 4):
                printed = lab.dctl("rollback test")
                check(("is withdrawn" in printed) == (step == 2), "before any switch, it is withdrawn")
                (lab.home / "lab/config.yaml").write_text(old)
            else:
                lab.deploy()
            says(lab.deploy(), "unchanged")
    is_reported(site)


def the_step_ends_without_its_deployer(site, lab):
    good = lab.fresh()
    with lab.load():
        lab.describe(watch="3s")
        site.operator("rm -f steps")
        printed = lab.deploy(code=1, before="PATH=/root/bin:$PATH STEP=4 WHEN=before SIGNAL=INT")
        says(printed, r"n1  .*switched\n(.*\n)*.*is unfinished; n1 runs deployment \d+, n2 runs")
        lab.start()
        lab.await_trial("n2")
        site.on("n2", "for pid in $(grep -l '^sshd: root@notty' /proc/[0-9]*/cmdline | cut -d/ -f3); do "
                      "kill -KILL $pid; done")
        code, printed = lab.ended()
        says(printed.partition("n2: connecting again")[2], "n2  .*switched")
        check(code == 0 and lab.numbers() == [good + 1] * 3, "a broken connection changes nothing")

        lab.describe(watch="30s")
        lab.start()
        lab.await_trial("n1")
        site.on("n1", "systemctl kill --signal=KILL 'draft-apply-*'")
        says(lab.ended()[1], "n1  the trial was interrupted")
        lab.is_whole("the trial of a killed step is undone")


def a_machine_dies_after_each_step(site, lab):
    def power_cycle():
        site.cut_power("n2")
        site.switch_on("n2")

    for step, switched in ((2, False), (5, True)):  # n2 has prepared; has switched
        good = lab.fresh()
        lab.describe()
        site.operator("rm -f steps held")
        with open(lab.home / "hold", "w") as hold:
            fcntl.flock(hold, fcntl.LOCK_EX)
            lab.start(before=f"PATH=/root/bin:$PATH STEP={step} WHEN=held")
            wait_for("the step", (lab.home / "held").exists, 120, 0.2)
            power_cycle()
            lab.is_whole(f"n2 has lost power after step {step}, and runs one deployment")
            check(lab.number("n2") == good + switched, "it is the one that was committed")
            until("n2 has registered it", lambda: len(running(site)) == 3)
        check(lab.ended()[0] == 0, "the deployment goes on")

    good = lab.fresh()
    lab.describe(watch="6s")
    lab.start()
    lab.await_trial("n2")
    power_cycle()
    code, printed = lab.ended()
    check(code != 0 and lab.number("n2") == good and lab.state("n2")["result"]["interruptions"] == 1,
          "a trial does not survive the loss of power")
    if "is unfinished" in printed:  # the machine took long to boot
        lab.dctl("rollback test")
    lab.is_whole("the old deployment runs")
    check(len({lab.state(m)["good"]["deployment"]["config"] for m in MACHINES}) == 1, "on all machines")


def machines_are_skipped_repaired_and_left(site, lab):
    good = lab.fresh()
    lab.describe()
    site.on("n3", "systemctl stop ssh")
    says(lab.deploy(code=4), "nothing was changed; --skip n3")
    lab.deploy("--skip n3")
    site.on("n3", "systemctl start ssh")
    check(lab.numbers() == [good + 1, good + 1, good], "n3 is left out")
    is_reported(site, "deployment-differs/subject")
    lab.deploy()
    check(lab.numbers() == [good + 1] * 3, "dctl deploy repairs it")
    is_reported(site)
    with lab.load():
        lab.fresh(machines=["n1", "n3"])
    check(lab.units("n2") == [], "a machine that is no longer named stops the service")
    is_reported(site)
