"""three_nodes.py ROOT.tar FOLDER: docs/guide/three-nodes.md with the packages of the folder, systemd and ssh.
"""
import contextlib
import json
import os
import re
import shutil
import sys
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
import lab  # noqa: E402
from container import host, unpacked  # noqa: E402
from install import check  # noqa: E402
from processes import SOURCE, Failed, wait_for  # noqa: E402

CLUSTERS = ("blueprint", "catalyst", "draco", "drasi")
SERVICES = (*CLUSTERS, "fuse")
TOOLS = ["openssh-server", "openssh-client", "curl", "jq"]
GUIDE = Path(SOURCE, "docs/guide/three-nodes.md").read_text(encoding="utf-8")


def until(text, condition):
    wait_for(text, condition, 180, 1)
    check(True, text)


def blocks(section):
    return re.findall(r"```sh\n(.*?)```", GUIDE.split(f"\n## {section}")[1].split("\n## ")[0], re.S)


@contextlib.contextmanager
def image(tar, folder):
    """An empty machine: Debian with ssh, and the files that the guide has you copy."""
    with unpacked(tar) as c:
        debs = [shutil.copy(next(folder.glob(f"{name}_*.deb")), c.root / "root")
                for name in ("dctl", *(f"draft-{service}" for service in SERVICES))]
        c.download(tar.with_suffix(".machine-debs"), [*debs, *TOOLS, "haproxy"])
        (c.root / "etc/apt/apt.conf.d/90test").write_text(
            "APT::Get::Assume-Yes true;\nAPT::Install-Recommends false;\n")
        (c.root / "etc/resolv.conf").write_text("")
        build = folder / "draft/obj"
        host(build / "bin/dctl", "release", "--from", build, "--to", c.root / "root/dist", "echo")
        shutil.copytree(Path(SOURCE, "examples/up"), c.root / "opt/up")
        with c.booted():
            c.sh(f"""apt-get install -q {' '.join(TOOLS)}
                     mkdir -p -m 700 /root/.ssh; cd /root/.ssh
                     ssh-keygen -q -t ed25519 -N '' -f id_ed25519; cp id_ed25519.pub authorized_keys
                     echo "n?,192.0.2.? $(cat /etc/ssh/ssh_host_ed25519_key.pub)" >known_hosts""")
        (c.root / "etc/machine-id").write_text("")
        yield c.root


class Site(lab.Site):
    def __init__(self, stack, image):
        super().__init__(stack, image)
        self.rounds = []  # of writes: (name, id of the execution)

    def follow(self, section, machines=()):
        printed = ""
        for block in blocks(section):
            place = re.match(r"# On (?:the )?(.*)\n", block)[1]
            for name in machines if place == "each machine" else [place]:
                printed += self.on(name, block)
        return printed

    def install(self, name):
        self.switch_on(name)
        self.follow("1.", [name])


def write(site, name):
    """A record, an event, and a job with files."""
    site.operator(f"""dctl kv set {name} kept; dctl events produce --type kept '"{name}"'; echo {name} >in""")
    done = json.loads(site.operator("dctl executions run upper text=in upper=out -o json 2>/dev/null"))
    site.rounds.append((name, done["executionId"]))
    check(site.operator("cat out") == name.upper(), f"writes are acknowledged: {name}")


def all_is_there(site):
    events = site.operator("dctl events consume kept --from earliest --until-end -o json")
    for name, execution in site.rounds:
        url = site.answer(f"executions get {execution}")["outputObjects"]["upper"]["toDownload"]["url"]
        files = {site.operator("curl -sSf --cacert operator/ca.pem --cert operator/operator.pem "
                               f"--key operator/operator.key '{re.sub('//[^/]*', f'//{n}:2330', url, 1)}'")
                 for n in site.running()}
        check(site.operator(f"dctl kv get {name}") == "kept" and f'"{name}"' in events and
              files == {name.upper()}, f"{name}: the record, the event, and the file on every machine")
    jobs = len(site.rounds) + 1  # one is the guide's
    until(f"the query counts {jobs} jobs",
          lambda: f'"jobs": {jobs}' in json.dumps(site.answer("queries rows done")))


def findings(site):
    """Without those that the load of the host or the last minutes cause."""
    passing = ("calls-fail", "calls-refused", "disk-full", "ejected", "instance-degraded")
    status = site.answer("status " + " ".join(f"--ignore={kind}" for kind in passing))
    return {finding["id"] for finding in status.get("findings", [])}


def is_well(site):
    def listed():
        return {m["name"]: m["services"] for m in site.answer("machine list").get("machines", [])}
    sound = {**dict.fromkeys(CLUSTERS, "votes"), "fuse": "running"}
    until(f"{', '.join(site.running())} run everything",
          lambda: listed() == dict.fromkeys(site.running(), sound))
    until("dctl status warns only of missing access rules", lambda: findings(site) == {"no-access-rules"})


def three_machines(site):
    site.switch_on("workstation")
    site.operator("apt install ./dctl_*.deb")
    for name in ("n1", "n2", "n3"):
        site.install(name)
    check("5 services run with TLS" in site.follow("2."), "init")
    check("any one machine may fail" in site.follow("3."), "add")
    site.follow("4.")
    check(True, "a request causes an event, a job, and a change of the query")
    site.operator("""dctl streams create kept --take type=kept; dctl extensions publish -f /opt/up/upper.yaml
                     dctl agents run upper -- /opt/up/upper.sh >upper.log 2>&1 &""")
    write(site, "first")
    is_well(site)


def one_dies_and_is_replaced(site):
    site.cut_power("n1")
    until("dctl status names it", lambda: "machine-down/n1" in findings(site))
    write(site, "second")
    site.install("n4")
    check(re.search(r"catalyst +removed( +votes){3}\n(.*\n){3}any one machine may fail", site.follow("5.")),
          "add --replace")
    site.operator("dctl machine forget n1")
    all_is_there(site)


def one_is_removed(site):
    site.install("n5")
    site.operator("dctl machine add n5@192.0.2.5 --ssh root@n5")
    until("dctl status misses the service there", lambda: "deployment-differs/echo" in findings(site))
    site.operator("dctl deploy production -f app.yaml --release dist")
    check("any one machine may fail" in site.operator("dctl machine remove n2"), "remove")
    units = " ".join(f"draft-{service}" for service in CLUSTERS)
    until("its services end, and systemd does not start them again",
          lambda: site.on("n2", f"systemctl is-failed {units} || true").split() == ["failed"] * len(CLUSTERS))
    check(not re.search(r"objects-n[12]\b", site.operator("dctl routes list")), "no route leads to its Draco")
    site.cut_power("n2")
    site.operator("dctl machine forget n2")
    write(site, "third")


def the_old_addresses_go(site):
    for name in site.running():
        site.on(name, "dctl machine renew --force; systemctl start draft-renew")
    for service, port in zip(SERVICES, (2421, 2420, 2430, 2440, 18101)):
        site.operator(blocks("Rolling restart")[0].replace("blueprint", service).replace("2421", str(port)))
    for name in site.running():
        site.on(name, "systemctl restart 'draft-app-echo@*'")
    is_well(site)


def one_starts_again_after_a_power_cut(site):
    """Its address comes late, as it may with DHCP."""
    units = " ".join(f"draft-{service}" for service in SERVICES)
    site.cut_power("n3")
    site.switch_on("n3", lambda: until("each service fails, and is started again", lambda: (
        "0" not in site.on("n3", f"systemctl show --value -p NRestarts {units}").split())))
    is_well(site)
    all_is_there(site)
    check(site.on("n3", "systemctl is-enabled draft-renew.timer") == "enabled", "the timer is enabled")
    check(site.on("n3", "systemctl start draft-backup; ls /var/backups/draft").endswith(".tar"),
          "the unit of the other timer makes a backup")
    site.on("n3", "systemctl is-enabled draft-backup-check.timer; systemctl start draft-backup-check")


def main(tar, folder):
    print("making an empty machine", flush=True)
    with image(tar, folder) as empty, contextlib.ExitStack() as stack:
        site = Site(stack, empty)
        for step in (three_machines, one_dies_and_is_replaced, one_is_removed, the_old_addresses_go,
                     one_starts_again_after_a_power_cut):
            print(step.__name__.replace("_", " "), flush=True)
            try:
                step(site)
            except Failed:
                site.journals()
                print(site.operator("dctl status || true"))
                raise


if __name__ == "__main__":
    main(*(Path(argument).resolve() for argument in sys.argv[1:]))
