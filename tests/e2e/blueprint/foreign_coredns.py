#!/usr/bin/python3
"""CoreDNS forwards the zone of services to Blueprint."""
import os
from pathlib import Path

import lib  # noqa: F401
from e2e import check, client, main, processes, wait_for
from resolver import Dig, instance, with_dns


def it_finds_services(running):
    node, port = with_dns(running)
    front = processes.free_port()
    corefile = Path(running.directory("coredns"), "Corefile")
    corefile.write_text(f"draft:{front} {{\n bind 127.0.0.1\n forward . 127.0.0.1:{port}\n}}\n")
    running.add(processes.Server([f"{os.environ['DRAFT_FOREIGN']}/bin/coredns", "-conf", str(corefile)]))
    with client(node.address) as c:
        for n in range(40):
            instance(c, "shop", f"10.0.0.{n}:8090")
        wait_for("CoreDNS", lambda: len(Dig(front, "shop.draft").data) == 40)
        check(len(Dig(front, "_grpc._tcp.shop.draft", "SRV").data) == 40, "an answer that needs TCP")
        check(Dig(front, "none.draft").code == "NXDOMAIN", "a name that does not exist")


main(it_finds_services)
