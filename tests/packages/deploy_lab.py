"""What the cases of deploy.py share: the machines, and a project that deploys subject.c.

The faults of that service are chosen by its configuration, so that they need no build."""
import contextlib
import json
import os
import re
import shutil
import sys
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from container import unpacked  # noqa: E402
from install import check  # noqa: E402
from processes import SOURCE, Failed, wait_for  # noqa: E402
from three_nodes import TOOLS, findings, until  # noqa: E402

MACHINES = ("n1", "n2", "n3")
PLATFORM = ("dctl", "draft-blueprint", "draft-catalyst", "draft-fuse")
COMPILER = ("dctl", "libchassis-dev", "draft-sql-sqlite")
CURL = "curl -sS --cacert /root/operator/ca.pem"
APPS = "/var/lib/draft/apps"

# In front of ssh: counts the steps that change a machine, and signals the deployer at one of them.
SSH = """#!/bin/sh
case "$*" in -[GO]* | *inspect* | *"dctl version"*) exec /usr/bin/ssh "$@" ;; esac
echo >>/root/steps
[ "$(wc -l </root/steps)" = "$STEP" ] || exec /usr/bin/ssh "$@"
case $WHEN in
    before) kill -"$SIGNAL" $PPID; exec /usr/bin/ssh "$@" ;;
    after) /usr/bin/ssh "$@"; kill -"$SIGNAL" $PPID ;;
    held) /usr/bin/ssh "$@"; code=$?; touch /root/held; flock /root/hold true; exit $code ;;
esac
"""


@contextlib.contextmanager
def image(tar, folder):
    """A machine with the platform's packages, which have never run, and the files for a workstation."""
    with unpacked(tar) as c:
        debs = [shutil.copy(next(folder.glob(f"{name}_*.deb")), c.root / "root") for name in PLATFORM]
        c.download(tar.with_suffix(".machine-debs"), [*debs, *TOOLS, "haproxy"])
        (c.root / "etc/apt/apt.conf.d/90test").write_text(
            "APT::Get::Assume-Yes true;\nAPT::Install-Recommends false;\n"
            "Dpkg::Options {--force-unsafe-io;};\n")
        (c.root / "etc/resolv.conf").write_text("")
        with c.booted():
            c.sh(f"""printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d
                     apt-get install -q {' '.join(TOOLS)} haproxy /root/*.deb; apt-get clean
                     rm /usr/sbin/policy-rc.d /root/*.deb; systemctl disable haproxy
                     mkdir -p -m 700 /root/.ssh; cd /root/.ssh
                     ssh-keygen -q -t ed25519 -N '' -f id_ed25519; cp id_ed25519.pub authorized_keys
                     echo "n?,192.0.2.? $(cat /etc/ssh/ssh_host_ed25519_key.pub)" >known_hosts
                     echo 'KexAlgorithms curve25519-sha256' >config""")
        (c.root / "etc/machine-id").write_text("")
        yield c.root


def set_up(site, tar, folder):
    site.switch_on("workstation")
    workstation = site.machines["workstation"]
    site.operator(f"apt-get purge -q {' '.join(PLATFORM[1:])}")
    debs = [shutil.copy(next(folder.glob(f"{name}_*.deb")), workstation.root / "root") for name in COMPILER]
    install = guide_blocks()[0].splitlines()[0]
    workstation.download(tar.with_suffix(".compiler-debs"),
                         [*debs, *(word for word in install.split()[2:] if "/" not in word)])
    for name in MACHINES:
        site.switch_on(name)
    site.follow("2.")
    site.follow("3.")
    site.operator(install)


def guide_blocks(from_ci=False):
    by_hand, job = Path(SOURCE, "docs/guide/deploying.md").read_text().split("\n## From CI\n")
    return re.findall(r"```sh\n(.*?)```", job if from_ci else by_hand, re.S)


class Lab:
    """The project of the other cases."""

    def __init__(self, site):
        self.site = site
        self.home = site.machines["workstation"].root / "root"
        if (self.home / "lab/dist").exists():
            return
        site.operator("rm -rf lab; dctl new lab; cd lab;"
                      "dctl new service subject; dctl new service notes --sql")
        site.operator("""sed -i 's/method = "[*]"/method = "DeleteItem"/' lab/notes/notes.c""")  # no key
        shutil.copy(Path(__file__).with_name("subject.c"), self.home / "lab/subject/subject.c")
        shutil.copy(Path(SOURCE, "examples/counter/main.c"), self.home / "lab/counter.c")
        with open(self.home / "lab/CMakeLists.txt", "a") as f:
            f.write("chassis_service(NAME counter SOURCES counter.c SHORT_NAMES LIBS chassis::replica\n"
                    "    PROTOS examples/counter/v1/counter.proto PREFIX counter)\n")
        shutil.copytree(Path(SOURCE, "proto/examples/counter"), self.home / "lab/examples/counter")
        (self.home / "bin").mkdir(exist_ok=True)
        (self.home / "bin/ssh").write_text(SSH)
        (self.home / "bin/ssh").chmod(0o755)
        site.operator("dctl streams create greeted --take type=greeted; cd lab; dctl release")

    def describe(self, name="subject", config="", **keys):
        """Makes it the environment's only service. Each call gives another configuration."""
        (self.home / "lab/config.yaml").write_text(f"# {os.urandom(4).hex()}\n{config}\n")
        ports = {"subject": [9000, 9002], "notes": [9010, 9012], "counter": [9020, 9022]}[name]
        service = {"ports": ports, "config": "config.yaml", "watch": "1s", **keys}
        (self.home / "lab/draft.yaml").write_text(json.dumps({"name": "lab", "environments": {"test": {
            "context": "platform", "ssh": "root", "services": {name: service}}}}))

    def dctl(self, words, code=0, before=""):
        out = self.site.operator(f"cd lab; code=0; {before} dctl {words} || code=$?; echo; echo $code")
        text, _, ended = out.rpartition("\n")
        if int(ended) != code:
            raise Failed(f"dctl {words}: exit code {ended}, not {code}\n{text}")
        return text

    def deploy(self, words="", code=0, before=""):
        return self.dctl(f"deploy test --release dist {words}", code, before)

    def start(self, words="", before=""):
        """Deploys in the background."""
        self.site.operator(f"""cd lab; rm -f ../ended
            (code=0; {before} dctl deploy test --release dist {words} || code=$?
             echo $code >../ending; mv ../ending ../ended) >../printed 2>&1 &""")

    def ended(self):
        wait_for("the deployer to end", (self.home / "ended").exists, 180, 0.2)
        return int((self.home / "ended").read_text()), (self.home / "printed").read_text()

    def fresh(self, **keys):
        """All machines run a new, good deployment. Returns its number."""
        self.describe(**keys)
        return number_in(self.deploy("--wait 60s"))

    def state(self, machine, service="subject"):
        path = self.site.machines[machine].root / f"{APPS[1:]}/{service}/state"
        return json.loads(path.read_text().splitlines()[0]) if path.exists() else {}

    def number(self, machine, role="good", service="subject"):
        return int(self.state(machine, service).get(role, {}).get("deployment", {}).get("number", 0))

    def numbers(self, service="subject"):
        return [self.number(m, "good", service) for m in MACHINES]

    def units(self, machine, service="subject"):
        return sorted(map(int, re.findall(r"@(\d+)\.service", self.site.on(
            machine, f"systemctl list-units --plain --no-legend --state=active 'draft-app-{service}@*'"))))

    def is_whole(self, text, service="subject"):
        """Each machine runs the deployment that its state calls good, and no other."""
        for m in MACHINES:
            def is_at_rest(m=m):
                good = self.number(m, "good", service)
                return "trial" not in self.state(m, service) and self.units(m, service) == [good] * bool(good)
            wait_for(f"{m} to run only its good deployment", is_at_rest, 60, 0.3)
        check(True, text)

    def await_trial(self, machine):
        wait_for(f"a trial on {machine}",
                 lambda: self.number(machine, "trial") and len(self.units(machine)) == 2, 120, 0.2)

    def greet(self, name, machine="n1"):
        return self.site.operator(f"{CURL} https://{machine}:8443/v1/subject/greetings/{name}")

    def free_lock(self):
        """Saves the 15 s after which the lock of a dead deployer frees itself."""
        for process in self.site.answer("services list --name dctl-deploy"):
            self.site.operator(f"dctl services remove {process['pid']}")

    @contextlib.contextmanager
    def load(self, may_fail=False, entries=("n1", "n3")):
        """Requests at the entry ports. Those at the first are passed on by name."""
        logs = [self.home / f"load.{entry}" for entry in entries]
        pids = [self.site.operator(
            f"stdbuf -oL {CURL} -m 20 --rate 10/s -o /dev/null -w '%{{http_code}}\\n' "
            f"'https://{entry}:8443/v1/subject/greetings/{'direct' if i else 'by-name'}#[1-99999]' "
            f">load.{entry} 2>&1 & echo $!") for i, entry in enumerate(entries)]
        try:
            wait_for("the load", lambda: all(log.stat().st_size for log in logs))
            yield
        finally:
            self.site.operator(f"kill {' '.join(pids)}")
        answers = [line for log in logs for line in log.read_text().splitlines()]
        failed = [answer for answer in answers if answer != "200"]
        if not may_fail:
            check(answers and not failed,
                  f"{len(failed)} of {len(answers)} requests failed {failed[:5] or ''}")


def number_in(printed):
    return int(re.search(r"\(deployment (\d+)", printed)[1])


def is_reported(site, *ids):
    until(f"dctl status reports {', '.join(ids) or 'nothing'} of deployments",
          lambda: {f for f in findings(site) if f.startswith("deployment")} == set(ids))


def running(site):
    return {p["address"].split(":")[0] for p in site.answer("services list --name subject")
            if p["state"] == "running" and p["health"] == "healthy"}
