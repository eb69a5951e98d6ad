"""An earlier build's archive of a deployed program comes back with its dump, user, rights and guard."""
import lzma
import os
from pathlib import Path

from install import check
from lab import ADDRESSES, main, says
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
    main(make if "DRAFT_COMPAT_NEW" in os.environ else an_archive_is_restored)
