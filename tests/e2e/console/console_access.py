#!/usr/bin/python3
"""Who may use the console: loopback, sessions, certificates, foreign pages; dctl console."""
import getpass
import os
import re
import socket
from pathlib import Path

import lib  # noqa: F401
from certificates import Authority, Files
from door import Door
from e2e import check, dctl, dctl_ok, main, processes, wait_for
from web_console import KV, Browser, value

GET, SET = f"{KV}/Get", f"{KV}/Set"
RECORD = {"key": "k", "value": value("v")}
NOT_LOOPBACK = "--service.network.operator_loopback=never"


def invite(endpoint, *words):
    """Waits until the console is registered."""
    return wait_for("a link", lambda: dctl(endpoint, "console", "invite", *words).out.strip())


def read(browser):
    return wait_for("the record", lambda: browser.call("blueprint", GET, RECORD).json().get("meta"))


def written(browser):
    """The actor of a change."""
    wait_for("a change", lambda: browser.call("blueprint", SET, RECORD).status == 200)
    return read(browser)["actor"]


def sessions_have_roles_and_an_end(running):
    cluster = running.cluster(1)
    proof = ("--cluster-secret", cluster.secret)
    console = running.member("console", cluster, [NOT_LOOPBACK, f"--raft.secret_file={cluster.secret}"])
    ann, bob, nobody = (Browser(console.ports["http"]) for _ in range(3))
    link = invite(cluster.endpoint, "ann", *proof)
    check(link.startswith(f"http://127.0.0.1:{ann.port}/login#"), "dctl console invite prints a link")
    check(dctl(cluster.endpoint, "console", "invite", "eve").code == 1, "for operators only")
    refused = [nobody.own(method) for method in ("Overview", "Trace", "Traces", "Whoami", "Invite")]
    check({answer.status for answer in (*refused, nobody.call("blueprint", GET, RECORD))} == {401} and
          nobody.ask("GET", "/").status == 200, "without a session there are the files, and else 401")

    cookie = ann.sign_in(link).headers["set-cookie"]
    check("; HttpOnly; SameSite=Strict" in cookie and "Secure" not in cookie, "a cookie that works over HTTP")
    check(nobody.sign_in(link).status == 401, "the link works once")
    bob.sign_in(invite(cluster.endpoint, "Böb", "--role", "operator", *proof))
    check(written(bob) == "Böb", "an operator writes under its name")
    check(read(ann) and ann.own("Whoami").json()["role"] == "viewer", "a viewer reads")
    for answer in (ann.call("blueprint", SET, RECORD, {"draft-actor": "root"}),
                   ann.own("Invite", {"name": "x"}),
                   ann.call("blueprint", "draft.cluster.v1.ClusterService/Backup"),
                   bob.call("blueprint", SET, RECORD, {"origin": "http://127.0.0.1:1"}),
                   bob.own("Invite", {"name": "x"}, {"origin": "https://other.test"}),
                   bob.own("Overview", {}, {"sec-fetch-site": "cross-site"})):
        check(answer.status == 403, f"refused: {answer}")
    check(bob.own("Whoami", {}, {"origin": f"http://127.0.0.1:{bob.port}"}).status == 200, "its own origin")

    authority = Authority(running.directory("ca"))
    pem = {"certificate": Path(authority.ca).read_text(), "key": Path(authority.key).read_text()}
    wait_for("the authority", lambda: bob.call(
        "blueprint", "draft.certificates.v1.CertificateService/SetAuthority", pem).status == 200)
    kind = {"@type": "type.googleapis.com/draft.certificates.v1.Authority"}
    ways = ((GET, {"key": "authority", "value": kind}), (f"{KV}/List", {"value": kind}),
            (f"{KV}/Query", {"kind": kind, "operation": 1, "isAll": True}),
            ("draft.registry.v1.HistoryService/Versions", {"kind": kind["@type"], "key": "authority"}))
    for method, message in ways:
        whole, cut = (who.call("blueprint", method, message) for who in (bob, ann))
        check(b"encryptedKey" in whole.body and cut.status == 200 and b"encryptedKey" not in cut.body,
              f"{method.split('/')[1]} shows the authority to operators only")

    unused = bob.own("Invite", {"name": "late"}).json()["link"]
    console.stop()
    console.flags.append("--console.session_life=2s")
    console.start()
    check(read(ann) and nobody.sign_in(unused).status == 401,
          "sessions outlast a restart, invitations do not")
    check(not any(secret in console.output() for secret in (link[-40:], cookie.split(";")[0][-43:])),
          "neither is logged")

    def opened():
        nobody.sign_in(bob.own("Invite", {"name": "brief"}).json()["link"])
        stream = nobody.stream("blueprint", f"{KV}/Watch", {"kind": value("")})
        return stream if stream.response.status == 200 else None
    watch = wait_for("a stream", opened)
    watch.rest()
    check("session has ended" in watch.end["error"]["message"] and nobody.own("Whoami").status == 401,
          "a session ends, and its streams with it")
    check("Max-Age=0" in ann.own("SignOut").headers["set-cookie"], "signing out removes the cookie")


def loopback_is_only_this_machine(running):
    door = Door(running)
    entrypoint = f"--service.entrypoint={door.registry}"
    console = running.service("console", [entrypoint, "--service.network.origins=*"])
    port = console.ports["http"]
    check(Browser(port).own("Whoami").json()["via"] == "loopback", "on this machine nothing is needed")
    rebound = Browser(port, {"host": f"evil.test:{port}", "origin": f"http://evil.test:{port}"})
    check(rebound.call("blueprint", SET, RECORD).status == 401, "but for a name that was pointed at it")

    door.add({"name": "console", "match": {"prefix": "/"}, "targets": [{"host": "127.0.0.1", "port": port}]})
    outside = Browser(door.port, {"origin": f"http://127.0.0.1:{door.port}"})
    check(outside.call("blueprint", SET, RECORD).status == 401, "the entry port is not this machine")
    outside.sign_in(invite(door.registry, "ann", "--role", "operator"))
    check(written(outside) == "ann", "a session works through it")
    route = {"name": "by-ann", "match": {"prefix": "/ann"}, "endpoint": {"host": "127.0.0.1", "port": port}}
    add = "core.control_plane.networking.v1.NetworkingService/AddRoute"
    wait_for("a route", lambda: outside.call("fuse", add, {"route": route}).json().get("version"))
    changes = outside.call("blueprint", "draft.registry.v1.HistoryService/Changes", {"keyPrefix": "by-ann"})
    check({change["actor"] for change in changes.json()["changes"]} == {"ann"}, "Fuse passes the actor on")
    watch = outside.stream("blueprint", f"{KV}/Watch", {"kind": value(""), "startRevision": 1})
    check(wait_for("an event", lambda: watch.next().get("events")), "and so does a stream")
    watch.close()

    published = running.service("console", [entrypoint, "--service.console_url=https://console.test"])
    check(Browser(published.ports["http"]).own("Whoami").status == 401,
          "a console with a public URL may be behind a proxy that adds no header")
    check(invite(None, "ann", "--console", published.address).startswith("https://console.test/login#"),
          "its links have that URL")


def certificates_make_viewers_and_operators(running):
    folder = running.directory("tls")
    authority = Authority(folder)
    files = Files(folder, "service", authority, "platform")
    flags = [*files.flags(), NOT_LOOPBACK, "--service.network.operators=platform,root"]
    blueprint = running.add(processes.service("blueprint", flags)).spawn().listening()
    console = running.add(processes.service("console", [
        *flags, f"--service.entrypoint=https://{blueprint.address}", "--service.report_interval=200ms"]))
    console.spawn().listening()
    root, ann = (Browser(console.ports["http"], ca=authority.ca, certificate=authority.issue(name))
                 for name in ("root", "ann"))
    phone = Browser(console.ports["http"], ca=authority.ca)
    check(written(root) == "root", "a listed name is an operator")
    check(read(ann) and ann.call("blueprint", SET, RECORD).status == 403, "any other is a viewer")
    check(phone.own("Whoami").status == 401, "without a certificate, 401")
    as_root = authority.client("root")
    link = invite(blueprint.address, "phone", *as_root)
    check(link.startswith("https://") and "; Secure" in phone.sign_in(link).headers["set-cookie"] and
          read(phone), "an invitation over HTTPS")

    def access(*words):
        dctl_ok(blueprint.address, "access", *words, *as_root, "--timeout", "60s")

    def role():
        return ann.own("Whoami").json().get("role")
    access("enable")
    wait_for("the rules", lambda: "do not bind 'cert:ann'" in ann.own("Whoami").json().get("message", ""))
    check(ann.call("blueprint", GET, RECORD).status == 401 and read(phone),
          "with access rules a certificate alone shows nothing, and a session stays")
    for given in ("viewer", "operator"):
        access("bind", given, "cert:ann")
        wait_for(f"the role {given}", lambda: role() == given)
        watch = ann.stream("blueprint", f"{KV}/Watch", {"kind": value("")})
        check(read(ann) and (ann.call("blueprint", SET, RECORD).status == 200) == (given == "operator"),
              f"a binding gives the role {given}")
        access("unbind", given, "cert:ann")
        watch.rest()
        check("do not bind" in watch.end["error"]["message"], "its removal ends an open stream")

    # dctl console, with a context
    project, state = Path(running.directory("context")), running.directory("state")
    port = processes.free_port()
    (project / "draft.yaml").write_text(f"name: prod\nendpoint: {blueprint.address}\ntls:\n" + "".join(
        f"  {key}: {path}\n" for key, path in zip(("ca", "certificate", "key"), as_root[1::2])))
    (project / "config.yaml").write_text("service: {name: orders}\n")
    local = running.add(processes.Server(
        [f"{processes.BIN}/dctl", "console", "--port", str(port)], cwd=project, log=f"{state}/log",
        env={**os.environ, "XDG_STATE_HOME": state, "DRAFT_SERVICE_ENTRYPOINT": blueprint.address}))
    link = wait_for("its link", lambda: re.search(r"is at (\S+)\n", local.tail() + "\n"))[1]
    mine = Browser(port)
    check(mine.call("blueprint", SET, RECORD).status == 401, "other users of the laptop do not get in")
    check(mine.sign_in(link).json()["context"] == "prod" and
          written(mine) == f"{getpass.getuser()}@{socket.gethostname()}",
          "dctl console has the context's rights")
    listed = dctl_ok(blueprint.address, "services", "list", *as_root).out
    check(console.address in listed and len(listed.splitlines()) == 2, "it does not register")
    check(local.stop() == 0, "and ends well")


main(sessions_have_roles_and_an_end, loopback_is_only_this_machine, certificates_make_viewers_and_operators)
