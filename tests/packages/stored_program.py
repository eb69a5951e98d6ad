"""Earlier builds' archives of deployed services come back with their dumps, users, rights and guards."""
import lzma
import os
import shutil
from pathlib import Path

from install import check
from lab import ADDRESSES, main, says
from lab_image import built_files
from life_lab import SETUP, make_project, read_environment, write_environment
from processes import SOURCE

SETS = Path(SOURCE, "tests/compat")
DATA = "/var/lib/draft/apps/plain/data"


def an_archive_is_restored(site):
    archives = sorted(SETS.glob("*/stored_program/draft.tar.xz"))
    check(archives, f"there are {len(archives)} sets")
    make_project(site, ["plain"])
    site.switch_on("n2")
    for archive in archives:
        (site.home / "old.tar").write_bytes(lzma.decompress(archive.read_bytes()))
        site.operator("dctl setup production root@n2 --packages . --restore old.tar --dumps load --force")
        site.eventually("curl -skf https://n2/plain/ | grep -Fx '[7]'")
        says(site.on("n2", f"cd {DATA}; cat migrated loaded; stat -c %U numbers"),
             "^once\ntea\ndraft-app-plain$")
        says(site.on("n2", f"curl -sk -w '%{{http_code}}' https://{ADDRESSES['n2']}/plain/"), "403$")
        site.operator("dctl access can cert:app-plain read records billing/limit --env production")
        site.refused("dctl access can cert:app-plain read records billing/other --env production")


def an_isolated_platform_of_0_8_0_is_restored(site):
    """Its service `shop` needs the machine's plugin for SQLite, which is missing at first."""
    archive = SETS / "07b745f/isolated_archive/isolated.tar.xz"
    (site.home / "old.tar").write_bytes(lzma.decompress(archive.read_bytes()))
    site.destroy(*site.running())
    site.switch_on("n3")
    (site.home / "draft.yaml").write_text("name: shop\nservices: [{name: catalyst, command: catalyst}]\n"
                                          "environments: {production: {hosts: {n1: n1}, services: {}}}\n")
    restore = f"{SETUP} root@n3 --restore old.tar --dumps load"
    says(site.refused(restore), "not ready: shop")
    printed = site.refused(restore)
    check("shop is not ready" in printed and "point DNS" not in printed, f"a second run fails too: {printed}")
    for path, built in built_files("draft-sql-sqlite").items():
        (site.machines["n3"].root / path).parent.mkdir(exist_ok=True)
        shutil.copy(built, site.machines["n3"].root / path)
    site.on("n3", "systemctl kill -s KILL draft-app-wall@1")  # an earlier crash must not count
    says(site.operator(restore), "is restored: point DNS")
    says(site.on("n3", "dctl machine apps"), "shop .* running")
    for page, text in ("v1/shop", "tea"), ("", "the wall"), ("notes/", "7 hush"):
        site.eventually(f"curl -skf https://n3/{page} | tr '\\n' ' ' | grep '{text}'")
    says(site.on("n3", f"curl -sk -w '%{{http_code}}' https://{ADDRESSES['n3']}/notes/"), "403$")
    says(site.on("n3", """cd /var/lib/draft/apps; cat notes/data/{migrated,loaded}; stat -c %U */data
                          dctl kv get color; dctl access can cert:app-shop read records color"""),
         "^once\ntea\ndraft-app-notes\ndraft-app-shop\ndraft-app-wall\nblue\n")
    site.refused("dctl access can cert:app-wall read records color", "n3")


def make(site):
    """A new set from today's programs."""
    make_project(site, ["plain"])
    environment = read_environment(site)
    environment["services"]["plain"].update(
        route={"match": {"path_prefix": "/plain/"}, "allow_addresses": [ADDRESSES["workstation"]]},
        rights=["read records billing/limit"], migrate="echo once >>$DRAFT_SERVICE_DATA_DIRECTORY/migrated",
        backup={"dump": "echo tea", "load": "cat >$DRAFT_SERVICE_DATA_DIRECTORY/loaded"})
    write_environment(site, environment)
    site.switch_on("n1")
    site.operator(f"""{SETUP}; dctl deploy production; curl -skf https://n1/plain/7
                      dctl machine backup --env production
                      ssh root@n1 'cat /var/backups/draft/*.tar' >new.tar""")
    folder = SETS / os.environ["DRAFT_COMPAT_NEW"] / "stored_program"
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "draft.tar.xz").write_bytes(lzma.compress((site.home / "new.tar").read_bytes()))


if __name__ == "__main__":
    main(*([make] if "DRAFT_COMPAT_NEW" in os.environ else
           [an_archive_is_restored, an_isolated_platform_of_0_8_0_is_restored]))
