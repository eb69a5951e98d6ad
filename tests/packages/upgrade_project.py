"""upgrade_project.py ROOT.tar FOLDER: a project of an earlier release works on, with the same draft.yaml.

The packages in DRAFT_PREVIOUS make the project, set up its machine and deploy it."""
import json
import os
import shutil
import sys
from pathlib import Path

from setup_lab import ACME, COMPILER, PLATFORM, debs, main, point
from disaster import NOTES, SECRET, URLS
from lab import says
from install import check


def dctl(site, words):
    printed = site.operator(f"cd store; dctl {words}")
    print("       " + printed.replace("\n", "\n       "), flush=True)
    return printed


def owners(site):
    return site.on("n1", "stat -c %U /var/lib/draft/apps/*/data").split()


def check_serves(site, version):
    """Both services take a write, and have all earlier ones. The one in C has that version."""
    name = f"w{len(site.written)}"
    write = f"""curl -sS -H x-api-key:{site.key} --json '{{"name":"{name}"}}'"""
    for url in URLS.values():
        site.eventually(f"curl -sf {url}")
        site.operator(f"{write} -f {url}")
    site.written.add(name)
    store, notes = (json.loads(site.operator(f"curl -sSf {URLS[s]}")) for s in ("store", "notes"))
    check({item["name"] for item in store["items"]} == set(notes["rows"]) == set(notes["files"]) ==
          site.written and notes["secret"] == SECRET, f"the secret, and {len(site.written)} writes")
    says(site.operator(f"{write} {URLS['store']}"), f"version {version} has this name")


def deploy_version(site, version):
    site.operator(f"""cd store; echo {version} >notes/version
                      sed -i 's/"[^"]* has this name/"version {version} has this name/' store/store.c""")
    dctl(site, "deploy production")


def the_earlier_release_deploys_it(site):
    site.switch_on("n1")
    point(site, "store.example", "n1")
    site.operator("dctl new store --sql; mkdir store/notes")
    shutil.copy(Path(__file__).with_name("notes.py"), site.home / "store/notes")
    project = site.home / "store/draft.yaml"
    project.write_text(project.read_text() + NOTES)
    dctl(site, "setup production root@n1 --packages .. --domain store.example "
               f"--accept-terms ops@store.example {ACME}")
    head, machines, tail = project.read_text().rpartition("machines: [n1]")
    project.write_text(f"{head}secrets: [motto]\n        {machines}{tail}".replace(
        "ports: [", "watch: 1s\n        ports: ["))
    dctl(site, f"deploy secret production notes motto <<<'{SECRET}'")
    deploy_version(site, 1)
    site.written, site.owners, site.key = set(), owners(site), ""
    if "api-key" in project.read_text():
        site.key = site.operator("cd store; dctl deploy secret production store api-key --show 2>/dev/null")
    check_serves(site, 1)


def the_new_dctl_deploys_to_the_old_machine(site):
    (site.home / "new").mkdir()
    for deb in debs(Path(sys.argv[2]), {*PLATFORM, *COMPILER}):
        shutil.copy(deb, site.home / "new")
    site.operator("apt-get install -qy --no-install-recommends ./new/dctl_*.deb")
    says(dctl(site, "deploy production --release dist"), "(?s)store .*unchanged.*notes .*unchanged")
    deploy_version(site, 2)
    check_serves(site, 2)


def the_machine_is_upgraded(site):
    says(dctl(site, "machine upgrade --env production --packages ../new --previous .. --watch 2s --finish"),
         "all machines have")
    check_serves(site, 2)
    site.reboot("n1")
    check_serves(site, 2)


def it_is_rebuilt_and_deployed(site):
    site.operator("apt-get install -qy --no-install-recommends " +
                  " ".join(f"./new/{name}_*.deb" for name in COMPILER))
    deploy_version(site, 3)
    check_serves(site, 3)
    check(owners(site) == site.owners, f"the data still belong to {site.owners}")


def it_returns_to_its_first_deployment(site):
    for service in URLS:
        says(dctl(site, f"rollback production {service} --to 1"), "back to 1")
    check_serves(site, 1)
    site.reboot("n1")
    check_serves(site, 1)


def setup_and_backup_take_it_as_it_is(site):
    before = (site.home / "store/draft.yaml").read_text()
    dctl(site, "setup production --packages ../new")
    check((site.home / "store/draft.yaml").read_text() == before, "draft.yaml is unchanged")
    dctl(site, "deploy production")
    site.on("n1", "systemctl start draft-backup")
    check_serves(site, 3)
    dctl(site, "status --env production")


if __name__ == "__main__":
    main(the_earlier_release_deploys_it, the_new_dctl_deploys_to_the_old_machine, the_machine_is_upgraded,
         it_is_rebuilt_and_deployed, it_returns_to_its_first_deployment, setup_and_backup_take_it_as_it_is,
         packages=os.environ["DRAFT_PREVIOUS"])
