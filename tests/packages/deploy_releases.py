"""Cases of deploy.py: good and bad releases, canaries, contracts, restarts and the ways back."""
import json
import re

from deploy_lab import MACHINES, is_reported, number_in, running
from lab import says
from install import check
from three_nodes import until


def a_good_release_fails_no_call(site, lab):
    first = lab.fresh()
    with lab.load():
        lab.describe(watch="2s", min_calls=5)
        says(lab.deploy(), r"(n\d  ready; 0 of [1-9]\d* calls failed .*; switched\n){3}")
        second = lab.numbers()[0]
        says(lab.dctl("rollback test"), rf"back to {first}\)")
        says(lab.dctl(f"rollback test --to {second}"), "is done")
    check(lab.numbers() == [second + 2] * 3, "rollbacks get new numbers")
    says(lab.dctl("rollback test --to 9999", 3), "no machine has deployment 9999")


def a_restart_fails_no_call(site, lab):
    first, second = lab.fresh(), lab.fresh()
    with lab.load():
        says(lab.dctl("deploy restart test subject"), r"(n\d  ready; .*; switched\n){3}")
    check(lab.numbers() == [second + 1] * 3, "each machine has a new instance")
    says(lab.dctl("rollback test"), rf"back to {first}\)")


def bad_releases_stop_at_the_first_machine(site, lab):
    good = lab.fresh()
    for fault, cause, harms in (
            ("crash", r"the process ended with exit code 1; stopped\n +the table of prices", False),
            ("unregistered", "did not register within 8 s; stopped", False),
            ("events", r"[1-9]\d* of \d+ events failed", False),
            ("crash-later", "the process ended", True)):
        lab.describe(config=f"# fault: {fault}", watch="5s",
                     ready_within="8s" if fault == "unregistered" else "60s")
        with lab.load(may_fail=harms):
            printed = lab.deploy(code=1)
        says(printed, f"n1  .*{cause}")
        says(printed, f"failed; all machines run deployment {good}")
        check("n2 " not in printed, f"{fault}: n2 has no turn")
    check(len(site.answer("services list --name subject")) == 3, "the crashed instance has left the registry")
    lab.describe(config="service.workers: many")
    says(lab.deploy(code=1), r"n1: checking the configuration failed: exit code 2\n(.*\n)*.*service.workers")
    lab.is_whole("the old deployment runs")
    is_reported(site)


def a_failure_on_the_second_machine_undoes_the_first(site, lab):
    good = lab.fresh()
    lab.describe(config="# fault: calls", watch="4s")
    with lab.load(may_fail=True):
        printed = lab.deploy(code=1)
    says(printed, r'n1  .*switched\n(.*\n)*n2  ready; [1-9].* calls failed .*stopped\n(.*\n)*'
                  r' +error sql: column "note" is ambiguous\n(.*\n)*n1  back at ')
    check(lab.numbers() == [good] * 3, "all machines run the old deployment")
    routes = site.operator("dctl routes list")
    check("/old/" in routes and "/new/" not in routes and "/added/" not in routes, "the routes are restored")
    record = json.loads(lab.dctl("deploy list test -o json 2>/dev/null"))[0]
    check([m["outcome"] for m in record["machines"]] == ["undone", "failed", "pending"] and
          record["actor"] == "root@workstation", "the history has each machine's result")
    lab.is_whole("nothing of it is left")


def a_canary_goes_on_or_ends(site, lab):
    good = lab.fresh()
    with lab.load():
        lab.describe()
        canary = number_in(lab.deploy("--canary"))
        check(lab.units("n1") == [good, canary] and lab.units("n2") == [good], "both run on n1")
        is_reported(site, "deployment-unfinished/subject")
        says(lab.dctl("rollback test"), f"withdrawn; all machines run deployment {good}")
        lab.is_whole("a rollback ends it")
        canary = number_in(lab.deploy("--canary"))
        pid = f"systemctl show --value -p MainPID draft-app-subject@{canary}"
        before, config = site.on("n1", pid), (lab.home / "lab/config.yaml").read_text()
        lab.describe()
        says(lab.deploy(code=1), f"the canary of deployment {canary} .* runs on n1")
        (lab.home / "lab/config.yaml").write_text(config)
        lab.deploy()
    check(lab.numbers() == [canary] * 3 and site.on("n1", pid) == before,
          "a deployment goes on with that process")
    is_reported(site)


def a_breaking_contract_is_refused(site, lab):
    good = lab.fresh()
    contract = lab.home / "lab/proto/lab/subject/v1/subject.proto"
    text = contract.read_text()
    contract.write_text(text.replace("string text = 1;", "string text = 2;"))
    try:
        lab.dctl("release --to broken subject")
    finally:
        contract.write_text(text)
    printed = lab.dctl("deploy test --release broken", 1)
    says(printed, "would break running callers")
    check(lab.numbers() == [good] * 3, "nothing has changed")
    allowed = " ".join(re.findall(r"--allow-breaking [\w.]+", printed))

    site.on("n3", "mount -t tmpfs -o size=64k full /var/lib/draft/blobs/sha256")
    says(lab.dctl(f"deploy test --release broken {allowed}", 1), r"n3: .*[Nn]o space")
    site.on("n3", "umount /var/lib/draft/blobs/sha256")
    check(lab.numbers() == [good] * 3, "a full disk on the last machine changes none")

    record = json.loads(lab.dctl(f"deploy test --release broken {allowed} -o json 2>/dev/null"))[0]
    check(record["status"] == "done" and record["allowed_breaking"], "the permission is recorded")
    links = site.on("n1", "stat -c %h /var/lib/draft/releases/subject-*/usr/lib/*/libc.so.6").split()
    check(len(links) >= 2 and "1" not in links, "the releases share their libraries")
    lab.dctl("rollback test")


def a_machine_rolls_back_without_blueprint(site, lab):
    first, second = lab.fresh(), lab.fresh()
    for m in MACHINES:
        site.on(m, "systemctl stop draft-blueprint")
    try:
        says(site.on("n1", "dctl machine rollback subject"), f"deployment {second + 1}: ready; switched")
        says(site.on("n1", "dctl machine apps"), rf"subject +{second + 1} .* good +running")
    finally:
        for m in MACHINES:
            site.on(m, "systemctl start draft-blueprint")
    check(lab.state("n1")["good"]["deployment"]["restores"] == str(first), "it runs the previous deployment")
    until("the services have registered again", lambda: len(running(site)) == 3)
    check(lab.fresh() == second + 2, "the next number exceeds that of the machine")
