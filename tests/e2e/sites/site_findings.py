#!/usr/bin/python3
"""What dctl status finds on a board reaches the centre."""
import json
from pathlib import Path

import lib  # noqa: F401
from catalysts import PATIENCE
from e2e import check, dctl, main, wait_for
from sites import Centre, blueprint_flags, findings_of


def a_service_that_is_gone_keeps_its_site_unhealthy(running):
    centre, update = Centre(running), Path(running.directory("update"), "result")
    centre.ask("sites", "class", "set", "shop", "--up", "readings")
    site = centre.site("a", flags=[f"--catalyst.site.update-file={update}"], records=True)
    echo = running.service("echo", blueprint_flags(site.blueprint))
    centre.until("a", "echo is reported",
                 lambda s: s["health"] == "healthy" and "echo" in str(s.get("report")))
    echo.stop()
    centre.until("a", "it is gone", lambda s: "Service echo is gone" in findings_of(s).get("unhealthy", ""))
    update.write_text(json.dumps({"number": 2, "state": "applied", "removed": ["echo"]}), encoding="utf-8")
    centre.until("a", "unless an update has removed it", lambda s: s["health"] == "healthy")
    centre.catalyst.stop()
    wait_for("a remedy", lambda: "the firewall" in dctl(site.blueprint.address, "status").out, PATIENCE, 0.3)
    check(site.catalyst.stop() == 0, "without a link the board names the remedy, and stops in order")


main(a_service_that_is_gone_keeps_its_site_unhealthy)
