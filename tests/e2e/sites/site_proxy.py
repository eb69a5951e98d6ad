#!/usr/bin/python3
"""A site behind an HTTP proxy, and a centre that shares port 443; in a network namespace."""
import base64
import http.server
import os
import select
import socket
import threading
from pathlib import Path

import lib  # noqa: F401
import hosts
from catalysts import PATIENCE
from e2e import check, main, processes, wait_for
from sites import Centre
from uplink import CENTRE, enter_internet

hosts.enter()


class Proxy(http.server.BaseHTTPRequestHandler):
    """Whatever is asked for, it connects to port 443 of loopback."""

    def do_CONNECT(self):
        self.server.asked.append(self.path)
        if self.headers["Proxy-Authorization"] != "Basic " + base64.b64encode(b"pi:p@ss").decode():
            self.send_error(407)
            return
        with socket.create_connection(("127.0.0.1", 443)) as far:
            for status in (100, 200):
                self.send_response(status)
                self.end_headers()
            other = {far: self.connection, self.connection: far}
            while data := (ready := select.select(list(other), [], [])[0][0]).recv(65536):
                other[ready].sendall(data)


def a_site_dials_through_a_proxy_or_else_directly(running):
    enter_internet()
    folder = Path(running.directory("haproxy"))
    (folder / "hosts").write_text(f"127.0.0.1 localhost\n{CENTRE} centre.example.com\n")
    hosts.shell(f"mount -n --bind {folder}/hosts /etc/hosts")
    centre = Centre(running, [f"--catalyst.sites.address={CENTRE}"])
    centre.ask("sites", "class", "set", "shop", "--up", "readings")
    recipe = Path(processes.SOURCE, "docs/reference/sites.md").read_text("utf-8").split("In HAProxy:\n\n")[1]
    (folder / "config").write_text("global\nmaxconn 20\nfrontend shared\nbind 127.0.0.1:443\n"
                                   + recipe.split("\n\n")[0]
                                   + f"\nbackend sites\nserver one {CENTRE}:{centre.port}\n")
    running.add(processes.Server(["/usr/sbin/haproxy", "-f", f"{folder}/config"], log=f"{folder}/log"))
    proxy = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Proxy)
    threading.Thread(target=proxy.serve_forever, daemon=True).start()
    site = centre.site("a", start=False)
    text, direct = site.file.read_text(), f"{CENTRE}:{centre.port}"

    def dial(address, password, no_proxy):
        site.catalyst.stop()
        proxy.asked = []
        site.file.write_text(text.replace(direct, address))
        os.environ.update(https_proxy=f"http://pi:{password}@127.0.0.1:{proxy.server_port}/",
                          no_proxy=no_proxy)
        site.catalyst.spawn()
        del os.environ["https_proxy"]
        site.catalyst.listening(PATIENCE)
    for address, password, no_proxy, asks in (
            ("centre.example.com:443", "p%40ss", "ample.com", True),
            (direct, "wrong", "198.51.100.128/25", True),
            (direct, "wrong", "a.test, 198.51.100.0/25", False),
            (f"centre.example.com:{centre.port}", "wrong", ".Example.com", False)):
        dial(address, password, no_proxy)
        wait_for("the link", lambda: site.catalyst.metric("catalyst_site_links"), PATIENCE, 0.1)
        check((address in proxy.asked) == asks, f"{address} with no_proxy={no_proxy}: {proxy.asked}")
    dial("centre.example.com:443", "sesame", "")
    wait_for("both causes", lambda: "status 407, directly: Connection refused" in site.readiness(), PATIENCE)
    check("sesame" not in site.catalyst.output(), "the password is not logged")


main(a_site_dials_through_a_proxy_or_else_directly)
