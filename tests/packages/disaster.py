"""disaster.py ROOT.tar FOLDER: an application in C and Python loses all three machines, and comes back.

restic's repository is on the workstation, by SFTP."""
import json
import shutil
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from setup_lab import ACME, PLATFORM, debs, main, point
from lab import says
from install import check
from processes import wait_for

URLS = {"store": "https://store.example/v1/store", "notes": "https://store.example/notes"}
REPOSITORY, PASSWORD, SECRET = "sftp:root@workstation:/srv/restic", "correct-horse", "it is $5 a cup"
RESTORE = f"RESTIC_PASSWORD={PASSWORD} dctl machine restore restic:{REPOSITORY} n4@192.0.2.4"
NOTES = """  - name: notes
    directory: notes
    command: python3 notes.py
    register: {http: "127.0.0.1:3000", check: "http:/healthz", route-prefix: /notes}
"""


def home(site):
    return site.machines["workstation"].root / "root"


def the_application_goes_live(site):
    for name in ("n1", "n2", "n3"):
        site.switch_on(name)
    point(site, "store.example", "n3")
    site.operator("dctl new store --sql; mkdir store/notes")
    shutil.copy(Path(__file__).with_name("notes.py"), home(site) / "store/notes")
    project = home(site) / "store/draft.yaml"
    project.write_text(project.read_text() + NOTES)
    says(site.operator("cd store; dctl setup production root@n1 root@n2 root@n3 --packages .. "
                       f"--domain store.example --accept-terms ops@store.example {ACME}"),
         "any one machine may fail")
    head, _, tail = project.read_text().rpartition("machines: [n1]")
    project.write_text(f"{head}secrets: [motto]\n        machines: [n2]{tail}".replace(
        "ports: [", "watch: 2s\n        ports: ["))
    deploy(site)


def deploy(site):
    site.operator(f"""cd store; echo '{SECRET}' | dctl deploy secret production notes motto
                      dctl deploy production""")
    site.key = site.operator("cd store; dctl deploy secret production store api-key --show 2>/dev/null")
    for url in URLS.values():
        site.eventually(f"curl -sf {url}")


def start_writer(site, service):
    """Logs the status and the name of each write."""
    (home(site) / f"{service}.curl").write_text("next\n".join(
        f'url {URLS[service]}\njson {{"name":"w{i}"}}\noutput /dev/null\nheader x-api-key:{site.key}\n'
        f'write-out "%{{stderr}}%{{http_code}} w{i}\\n"\n' for i in range(5000)))
    return site.operator(f"curl -s --rate 5/s -K {service}.curl 2>{service}.log & echo $!")


def writes(site, service):
    return [line.split() for line in (home(site) / f"{service}.log").read_text().split("\n")[:-1]]


def it_takes_writes_during_a_backup(site):
    for name in site.running():
        site.on(name, f"umask 077; printf '%s\\n' RESTIC_REPOSITORY={REPOSITORY} RESTIC_PASSWORD={PASSWORD} "
                      ">/etc/draft/backup.env")
    writers = [start_writer(site, service) for service in URLS]
    for night in ("first", "second"):
        site.operator(f"dctl kv set night {night} --context ssh://n1 --timeout 60s")
        wait_for("writes", lambda: all(len(writes(site, service)) >= 20 for service in URLS), 120, 0.5)
        site.acknowledged = {service: {name for _, name in writes(site, service)} for service in URLS}
        with ThreadPoolExecutor() as pool:  # at once, as by the timers
            list(pool.map(lambda name: site.on(name, "systemctl start draft-backup"), site.running()))
    site.operator(f"kill {' '.join(writers)}")
    for service, before in site.acknowledged.items():
        statuses = [status for status, _ in writes(site, service)]
        check(len(statuses) > len(before) and set(statuses) == {"201"},
              f"{service} has taken {len(statuses) - len(before)} writes meanwhile: {set(statuses)}")
    findings = [f["id"] for f in site.answer("status --context ssh://n1 --timeout 60s")["findings"]]
    check(not any(finding.startswith("backup") for finding in findings), f"no backup is missed: {findings}")
    shutil.copy(max(site.machines["n1"].root.glob("var/backups/draft/*.tar")), home(site) / "archive.tar")


def all_machines_are_lost(site):
    """So is the authority, which therefore cannot replace a lost certificate."""
    site.destroy(*site.running())
    site.operator("kill $(pidof pebble)")
    site.switch_on("n4")
    point(site, "store.example", "n4")
    for file in (*debs(home(site), PLATFORM), home(site) / "archive.tar"):
        shutil.copy(file, site.machines["n4"].root / "root")
    site.on("n4", "apt-get update; apt-get install -y --no-install-recommends ./*.deb "
                  "haproxy nftables restic python3")


def flip_a_bit(path):
    data = bytearray(path.read_bytes())
    data[len(data) // 2] ^= 1
    path.write_bytes(data)


def damage_is_refused(site):
    state = """find /etc/draft /etc/systemd/system -type f -printf '%p %T@\\n'; ls /var/lib/draft/*
               systemctl show -p MainPID draft-blueprint draft-catalyst draft-fuse"""
    before = site.on("n4", state)
    flip_a_bit(site.machines["n4"].root / "root/archive.tar")
    says(site.refused("dctl machine restore archive.tar n4@192.0.2.4", "n4"), "damaged")
    says(site.refused(RESTORE.replace(PASSWORD, "guess"), "n4"), "password")
    site.operator("cp -a /srv/restic /srv/copy")
    for pack in site.machines["workstation"].root.glob("srv/copy/data/*/*"):
        flip_a_bit(pack)
    says(site.refused(RESTORE.replace("/srv/restic", "/srv/copy"), "n4"), "damaged")
    check(site.on("n4", state) == before, "nothing has changed")


def all_is_there(site):
    for url in URLS.values():
        site.eventually(f"curl -sf {url}")
    items, page = set(), {"nextPageToken": ""}
    while not items or page["nextPageToken"]:
        page = json.loads(site.operator(f"curl -sSf '{URLS['store']}?pageToken={page['nextPageToken']}'"))
        check(page["items"], "the store has items")
        items |= {item["name"] for item in page["items"]}
    notes = json.loads(site.operator(f"curl -sSf {URLS['notes']}"))
    for service, kind, found in (("store", "rows", items), ("notes", "rows", notes["rows"]),
                                 ("notes", "files", notes["files"])):
        lost = site.acknowledged[service] - set(found)
        check(not lost, f"{service} has lost {len(lost)} of {len(site.acknowledged[service])} {kind}")
    check(notes["secret"] == SECRET and notes["integrity"] == ["ok"], "the secret, and a sound database")
    check(site.operator("dctl kv get night --context ssh://n4 --timeout 60s") == "second", "the last record")


def one_command_brings_it_back(site):
    print(site.on("n4", RESTORE))
    all_is_there(site)
    for url in URLS.values():
        site.operator(f"""curl -sSf -H x-api-key:{site.key} --json '{{"name":"afterwards"}}' {url}""")


def life_goes_on(site):
    site.cut_power("n4")
    site.switch_on("n4")
    all_is_there(site)
    site.operator(r"cd store; sed -i '/n[23]: /d; s/\<n[12]\>/n4/g' draft.yaml; echo >>notes/notes.py")
    deploy(site)
    all_is_there(site)
    site.on("n4", "systemctl start draft-backup")
    site.switch_on("n2")
    site.operator("cd store; dctl setup production root@n2 --packages ..")
    point(site, "store.example", "n2")
    all_is_there(site)


if __name__ == "__main__":
    main(the_application_goes_live, it_takes_writes_during_a_backup, all_machines_are_lost, damage_is_refused,
         one_command_brings_it_back, life_goes_on)
