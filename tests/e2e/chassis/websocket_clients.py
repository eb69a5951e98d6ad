#!/usr/bin/python3
"""Chromium, Node's ws and Python's websockets: directly and through Fuse, with and without TLS."""
import asyncio
import os
import ssl

import lib  # noqa: F401
from certificates import Authority, Files
from e2e import check, heavy, main, processes, run, wait_for
from routing import add_route

RUN = f"{processes.SOURCE}/tests/e2e/clients/run.sh"
TALK = ["ä😀", "", True, [4000, "", True], "v1", "Bearer a.b", [4001, "bye", True]]


class Site:
    """Two instances, of which one has TLS, and Fuse in front of the other. `urls` has each way."""

    def __init__(self, running, timeout_s=60):
        os.environ["no_proxy"] = "127.0.0.1"
        folder = running.directory("site")
        files = Files(folder, "sockets", Authority(folder), "sockets")
        plain = running.service("sockets_service")
        secure = running.add(processes.service("sockets_service", files.flags()[1:])).spawn().listening()
        self.ca, self.services = files.ca, [plain, secure]
        routes = {"fuse": {}, "fuse-tls": {},
                  "fuse-policies-tls": {"timeout": {"seconds": timeout_s},
                                        "retry": {"on": ["RESET"], "retries": 1}}}
        self.urls = {"direct-tls": secure.url("").replace("http", "https"), "direct": plain.url("")}
        self.urls |= {name: f"http{'s' * ('tls' in name)}://127.0.0.1:{processes.free_port()}"
                      for name in routes}
        self.fuse = running.member("fuse", running.cluster(1), [
            "--fuse.haproxy.enabled", "--fuse.haproxy.stop", "--service.drain_grace=1s",
            f"--fuse.listener.port={processes.free_port()}",
            f"--fuse.secrets.own={files.certificate},{files.key}",
            *(f"--fuse.listeners.{name}={self.urls[name]}" + "?secret=own" * ("tls" in name)
              for name in routes)])
        for name, fields in routes.items():
            add_route(self.fuse, name, {"prefix": "/"}, [{"host": "127.0.0.1", "port": plain.ports["http"]}],
                      listeners=[name], **fields)
        for name, url in self.urls.items():
            wait_for(name, lambda: run(["curl", "-s", "--cacert", self.ca, url]).out == "a page", 120, 0.1)

    def talk(self, script):
        done = run([RUN, script, *self.urls.values()], seconds=500, env={"NODE_EXTRA_CA_CERTS": self.ca})
        check(done.code == 0, f"{script} {done.err}")
        for name, seen in zip(self.urls, done.json()):
            check(seen == TALK, f"{name}: {seen}")
        return done.json()


@heavy("a browser")
def chromium_and_node_talk_on_each_way(running):
    site = Site(running)
    site.talk("ws/client.mjs")
    *_, foreign, statuses = site.talk("websocket_page.mjs")
    check(200 in statuses, f"it has also reached Fuse by HTTP/2 (RFC 8441): {statuses}")
    check(foreign == ["error", [1006, "", False]] * 2 and "another site" in site.services[1].output(),
          "a page of another site is refused, and the log says why")


def python_outlasts_a_timeout_and_hears_of_a_stop(running):
    import websockets
    site = Site(running, timeout_s=8)
    trust, large = ssl.create_default_context(cafile=site.ca), os.urandom(500000)
    trust.verify_flags &= ~ssl.VERIFY_X509_STRICT

    async def talk():
        sockets = {name: await websockets.connect(url.replace("http", "ws") + "/worker", open_timeout=60,
                                                  ssl=trust if "tls" in name else None)
                   for name, url in site.urls.items()}
        add_route(site.fuse, "reload", {"prefix": "/other"})
        ended, _ = await asyncio.wait([asyncio.create_task(s.wait_closed()) for s in sockets.values()],
                                      timeout=10)
        check(not ended, "idle sockets outlast a change of routes, and their route's timeout")
        for name, s in sockets.items():
            await s.send(["frag", "ments"])
            await s.send(large)
            check([await s.recv(), await s.recv()] == ["fragments", large], name)
            await (await s.ping())
        for service in site.services:
            service.server.process.terminate()
        for name, s in sockets.items():
            await s.wait_closed()
            check(s.close_code == 1001, f"{name}: {s.close_code} {s.close_reason}")
    asyncio.run(asyncio.wait_for(talk(), 200))
    check(all(service.server.ends_within(60) for service in site.services), "both have stopped")


main(chromium_and_node_talk_on_each_way, python_outlasts_a_timeout_and_hears_of_a_stop)
