#!/usr/bin/python3
"""A full disk under a service's saved copy of the access rules."""
import lib  # noqa: F401
from e2e import check, main, processes, wait_for
from guarded import Platform
from small_disk import MIB, Small, private_mounts

PAGE = 4096


def health(service):
    return processes.http(service.url("/readyz"), seconds=30)[2]


def older_rules_do_not_come_back(running):
    p = Platform(running)
    folder = running.directory("full")
    disk = running.add(Small(f"{folder}/disk", MIB, PAGE))
    echo = running.echo(p.cluster, [f"--service.data_directory={disk.path}/echo"])
    p.members.append(echo)
    p.enable("--dry-run")
    disk.fill(MIB - PAGE)  # the saved copy has the last page
    # Longer than a page, so that the room of the old copy is not enough for the new one.
    p.ask("ChangeRules", {"grant": [{"role": "long", "right": "READ_RECORDS", "pattern": f"{n:0100}"}
                                    for n in range(50)]})
    p.enable()
    wait_for("the failed save", lambda: b"cannot be kept for a restart" in health(echo))

    echo.kill()
    p.blueprint.kill()
    echo.start()
    check(echo.metric("chassis_access_rules") == 2 and b"only operators are served" in health(echo),
          "restarted without Blueprint, it serves only operators")

    p.blueprint.start()
    wait_for("the failed save", lambda: b"cannot be kept for a restart" in health(echo), 60)
    disk.free()
    wait_for("the save", lambda: b'"access_rules":true' in health(echo))
    echo.kill()
    p.blueprint.kill()
    echo.start()
    wait_for("the saved rules", lambda: b"the last rules stay in use" in health(echo))
    check(echo.metric("chassis_access_rules") == 2, "with room, the rules are saved without a further change")


private_mounts()
main(older_rules_do_not_come_back)
