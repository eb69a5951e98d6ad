#!/usr/bin/python3
"""The microcontrollers of a board that is replaced."""
import shutil

import lib  # noqa: F401
from catalysts import PATIENCE
from e2e import check, main, processes, run
from sites import Centre, findings_of

REQUEST = ("POST /draft.device.v1.DeviceService/Exchange HTTP/1.0\r\ncontent-type: application/json\r\n"
           "content-length: 2\r\n\r\n{}")


def a_device_is_reported_until_its_secret_is_back(running):
    centre, port = Centre(running), processes.free_port()
    centre.ask("sites", "class", "set", "shop", "--up", "devices")
    add, flags = ("devices", "add", "door", "-o", "json"), [f"--catalyst.devices.port={port}"]
    old = centre.site("a", flags=flags)
    device = old.ask(*add).json()

    def accepted():
        return " 200 " in run(["openssl", "s_client", "-quiet", "-tls1_2", "-connect", f"127.0.0.1:{port}",
                               "-psk_identity", "door/1", "-psk", device["key"]], stdin=REQUEST).out
    old.catalyst.stop()
    new = centre.site("a", flags=flags)
    other = new.ask(*add).json()
    check(not any(accepted() for _ in range(3)), "the new board refuses the device")
    centre.until("a", "and says so", lambda s: "'door' is refused" in findings_of(s).get("unhealthy", ""))
    device, other = other, device
    check(accepted(), "a key of this board works")
    centre.until("a", "and ends the finding", lambda s: s["health"] == "healthy")
    new.catalyst.stop()
    shutil.copy(f"{old.catalyst.data}/devices.secret", new.catalyst.data)
    new.catalyst.start(PATIENCE)
    device = other
    check(accepted(), "with the old secret the old key works")


main(a_device_is_reported_until_its_secret_is_back)
