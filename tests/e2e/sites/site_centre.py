#!/usr/bin/python3
"""A centre and its sites: keys, records, reports, findings and calls."""
import json
import os
import socket
import sys
from pathlib import Path
from types import SimpleNamespace

import lib  # noqa: F401
from catalysts import PATIENCE, SMALL, Catalysts, ask
from certificates import Authority
from e2e import SPEAK, check, client, dctl, dctl_ok, kv_pb, main, processes, run, wait_for
from findings import findings
from guarded import Caller
from sites import QUICK, Centre, Site, blueprint_flags, events, findings_of

sys.path.insert(0, f"{processes.SOURCE}/tests/e2e/device")
from fleet import PLAIN, Device, pb  # noqa: E402

CLASS = ("sites", "class", "set", "shop", "--up", "readings", "--down", "commands")
SERVICE = "draft.site.v1.SiteService"


def fails(node, words, text, **options):
    done = dctl(node.address, *words.split(), **options)
    check(done.code != 0 and text in done.err and done.out == "", f"{words}: {done.err.strip()}")


def becomes(site, key, value, *how):
    wait_for(f"{key} = {value} at the site", lambda: site.value(key, *how) == value, PATIENCE, 0.1)


def current(site):
    return site["connected"] and site["records"] == "current"


def in_one_transaction(node, puts, deletes=()):
    request = kv_pb.TxnRequest()
    for key, text in puts.items():
        op = request.success.add().set
        op.key, op.value.type_url = key, "type.googleapis.com/core.registry.key_value.v1.Value"
        op.value.value = kv_pb.Value(data=text).SerializeToString()
    for key in deletes:
        op = request.success.add().delete
        op.key, op.value.type_url = key, "type.googleapis.com/core.registry.key_value.v1.Value"
    with client(node.address) as c:
        c.unary(f"{c.KV}/Txn", request, kv_pb.TxnResponse, 60)


def records_of(site):
    with client(site.blueprint.address) as c:
        return {key: record for key, record in c.records()[0].items() if key != "leader"}


def classes_and_files_are_checked(running):
    lone = running.service("catalyst", SMALL)
    dctl_ok(lone.address, *CLASS)
    fails(lone, "sites add a --class shop", "catalyst.sites.port")
    centre = Centre(running)
    centre.ask(*CLASS)
    check({"readings", "commands"} <= {s["name"] for s in centre.ask("streams", "list", "-o", "json").json()},
          "a class creates its streams")
    fails(centre, "sites class set x --up a,blueprint", "stream 'blueprint' is the platform's own")
    fails(centre, "sites class set x --up a --down a", "both up and down")
    fails(centre, "sites class set x --down readings", "goes up in class 'shop'")
    fails(centre, "sites class set x " + " ".join(f"--up s{n}" for n in range(17)), "at most 16 streams")
    fails(centre, "sites class set x --type draft.access.v1.Rules", "the platform's own")
    fails(centre, "sites add a/b --class shop", "must be 1 to 64")
    fails(centre, "sites add a", "needs a class")
    fails(centre, "sites add a --class x", "no class 'x'")
    texts = {name: centre.add(name) for name in ("c", "a", "b", "ab")}
    fails(centre, "streams delete commands", "copied to the sites of class 'shop'")
    fails(centre, "sites class remove shop", "has sites (4)")
    centre.ask("sites", "class", "set", "pump", "--silence", "1s")
    centre.ask("sites", "move", "c", "pump")
    centre.until("c", "a site that never came is reported", lambda s: "unseen" in findings_of(s))
    centre.catalyst.kill()
    centre.catalyst.start(PATIENCE)

    def listed(*words):
        return [s["name"] for s in centre.ask("sites", "list", "-o", "json", *words).json()]
    check((listed(), listed("a"), listed("--class", "pump"), listed("--finding", "unseen")) ==
          (["a", "ab", "b", "c"], ["a", "ab"], ["c"], ["c"]), "all is there after kill -9")
    page = centre.ask("call", f"{SERVICE}/List", "-d", '{"limit": 2, "pageToken": "a"}').json()
    check(([s["name"] for s in page["sites"]], page["nextPageToken"]) == (["ab", "b"], "b"), "a page")
    stranger = running.add(Caller())
    for method in ("List", "Summary", "Add", "Admit", "Remove", "SetClass", "Call"):
        code = stranger.call(centre.catalyst, f"{SERVICE}/{method}")[0]
        check(code in ("PERMISSION_DENIED", "UNAUTHENTICATED"), f"{method} needs an operator")

    given, to = (Path(running.directory("join"), name) for name in ("given", "site"))
    for saved in (texts["a"].encode("utf-16"), texts["a"].strip().replace("\n", "\r\n").encode("utf-8-sig")):
        given.write_bytes(saved)
        done = dctl(None, "sites", "join", str(given), "--to", str(to))
        check("site a of class shop" in done.out and to.read_text("ascii").strip() == texts["a"].strip()
              and to.stat().st_mode & 0o777 == 0o600, "a file that went through Windows")
    done = dctl(None, "sites", "join", "-", "--to", str(to), stdin=texts["a"][:-9])
    check(done.code != 0 and "the key is not 64" in done.err, "one that was cut is refused")
    broken = Site(running, texts["a"][:-9])
    check("the site file is unusable" in broken.readiness()
          and texts["a"][-40:-9] not in broken.catalyst.output(),
          "a Catalyst with such a file works on, and says so")

    centre.catalyst.stop()
    os.unlink(f"{centre.catalyst.data}/devices.secret")
    done = run(centre.catalyst.argv(), cwd=centre.catalyst.directory)
    check(done.code != 0 and "devices and sites" in done.err, "a lost secret is not replaced in silence")


def records_flow_down(running):
    centre = Centre(running, records=True)
    centre.ask(*CLASS, "--type", "text", "--type", "bytes")
    in_one_transaction(centre.blueprint, {
        "site-class/shop/tax": "19", "site-class/shop/open": "8", "site/a/open": "6", "site/b/secret": "b's",
        "site-class/pump/secret": "a pump's", "site/ab/secret": "ab's", "secret": "the centre's"})
    centre.kv("set", "site/a/logo", "png", "--bytes")
    site = centre.site("a", records=True)
    site.kv("set", "local", "mine")
    wait_for("the last record", lambda: site.value("logo", "--bytes"), PATIENCE, 0.1)
    centre.until("a", "its records are current", current)
    got = records_of(site)
    check({key: text for key, (text, _) in got.items()} == {"tax": "19", "open": "6", "local": "mine"},
          "its own over those of its class, and no others")
    check(got["tax"][1].revision == got["open"][1].revision, "in one transaction")

    in_one_transaction(centre.blueprint, {"site-class/shop/tax": "7"}, ["site/a/open"])
    becomes(site, "tax", "7")
    got = records_of(site)
    check(got["open"][0] == "8" and got["tax"][1].revision == got["open"][1].revision,
          "without its own it gets that of its class, in the same transaction")
    centre.kv("del", "site-class/shop/open")
    becomes(site, "open", None)

    site.kv("set", "tax", "0")
    becomes(site, "tax", "7")
    shown = centre.until("a", "a local change is undone and reported", lambda s: s["undone"] == 1)
    check("'tax'" in findings_of(shown)["changed"], "with its key")

    centre.catalyst.stop()
    site.catalyst.kill()
    site.kv("del", "tax")
    site.catalyst.start(PATIENCE)
    becomes(site, "tax", "7")
    wait_for("the check", lambda: "no link to the centre" in site.readiness(), PATIENCE)
    check(site.catalyst.ready(), "after a restart without a link it keeps them up, and is ready")
    centre.catalyst.start(PATIENCE)

    first, second = ({f"site/a/{prefix}{n}": "x" * 900 for n in range(125)} for prefix in "mn")
    in_one_transaction(centre.blueprint, first)
    wait_for("127 records", lambda: len(records_of(site)) == 127, PATIENCE, 0.1)
    in_one_transaction(centre.blueprint, second)
    centre.until("a", "too many are reported", lambda s: "127 records" in findings_of(s).get("behind", ""))
    check(site.value("n0") is None, "and none of them is sent")
    wait_for("the site's own check", lambda: "the centre sends no records" in site.readiness(), PATIENCE, 0.1)
    in_one_transaction(centre.blueprint, {}, second)
    wait_for("its end, without a new set", lambda: "sends no records" not in site.readiness(), PATIENCE, 0.1)
    in_one_transaction(centre.blueprint, second)
    in_one_transaction(centre.blueprint, {}, first)
    wanted = {"tax", "local", *(f"n{n}" for n in range(125))}
    wait_for("the others", lambda: set(records_of(site)) == wanted, PATIENCE, 0.1)
    centre.until("a", "all can be replaced by others", current)

    centre.ask("sites", "class", "set", "pump")
    in_one_transaction(centre.blueprint, {}, second)
    centre.ask("sites", "move", "a", "pump")
    wait_for("the other class", lambda: set(records_of(site)) == {"secret", "local"}, PATIENCE, 0.1)
    check(site.value("logo", "--bytes") is None, "in another class it has only what that class gets")


def the_centre_sees_and_calls_a_site(running):
    centre = Centre(running, records=True)
    centre.ask(*CLASS, "--silence", "1s")
    update = Path(running.directory("update"), "result")
    site = centre.site("a", records=True, flags=[
        f"--catalyst.site.callable=echo/{SPEAK},echo/draft.process.*,gone/*",
        f"--catalyst.site.update-file={update}"])
    echo = running.service("echo", [*blueprint_flags(site.blueprint), "--service.release=3f9c2a71d0be"])
    centre.until("a", "its processes and their releases", lambda s: s["health"] == "healthy" and any(
        (p["name"], p["release"], p["state"]) == ("echo", "3f9c2a71d0be", "healthy")
        for p in s.get("report", {}).get("processes", [])))
    check("3f9c2a71d0be" in centre.ask("sites", "list", "--releases").out, "the list shows them")

    def call(*words):
        return dctl(centre.address, "sites", "call", "a", *words, "--timeout", "60s")
    check(call("echo", SPEAK, "-d", '{"input": "hé"}').json() == {"output": "hé"}, "a call that it allows")
    for words, text in (
            (("catalyst", "draft.events.v1.StreamService/List"), "PERMISSION_DENIED: site 'a'"),
            (("echo", SPEAK + "Twice"), "does not list"),
            (("echo", "draft.process.v1.ProcessService/Look"), "operator"),
            (("echo", f"draft.process.v1/../{SPEAK}"), "INVALID_ARGUMENT"),
            (("echo", SPEAK, "-d", '{"input": 5}'), "INVALID_ARGUMENT"),
            (("gone", SPEAK), "no healthy instance of 'gone'")):
        done = call(*words)
        check(done.code != 0 and text in done.err, done.err.strip())

    def status(wanted):
        found = {}

        def has():
            found.clear()
            found.update({k: why for k, why in findings(centre.blueprint.address).items() if "site" in k})
            return set(found) == wanted
        wait_for(f"the findings {wanted}", has, PATIENCE, 0.3)
        return found
    update.write_text(json.dumps({"environment": "shops", "number": 4, "state": "failed",
                                  "reason": "till \x1b[2J is not ready"}), encoding="utf-8")
    centre.until("a", "a failed update", lambda s: "4 has failed" in findings_of(s).get("unhealthy", ""))
    check("deployment 4 has failed" in status({"site-unhealthy/a"})["site-unhealthy/a"], "status tells it")
    shown = centre.ask("sites", "show", "a").out
    check("shops 4 failed" in shown and "\x1b" not in shown, "and so does dctl sites show")
    wait_for("the metrics", lambda: centre.catalyst.metric('catalyst_site_deployments{state="failed"}') == 1
             and centre.catalyst.metric('catalyst_sites{health="unhealthy"}') == 1
             and centre.catalyst.metric('catalyst_site_findings{kind="unhealthy"}') == 1, PATIENCE, 0.2)

    echo.stop()
    site.catalyst.stop()
    for name in "bcde":
        centre.add(name)
    for target in ("site=a", "siteclass=shop"):
        centre.ask("events", "produce", "--stream", "commands", "--type", "t", "-x", target, "{}")
    check(status({"site-silent/a", "site-unseen"})["site-unseen"] == "b, c, d, e", "many are one finding")
    centre.until("a", "commands wait for it", lambda s: s["down"] == 2)
    done = call("echo", SPEAK)
    check(done.code == 4 and "has no link" in done.err, "without a link a call fails at once")
    centre.catalyst.stop()
    centre.catalyst.start(PATIENCE)
    shown = centre.show("a")
    check(shown["health"] == "silent" and shown["report"]["deployment"]["number"] == 4,
          "the last report outlives a restart of the centre")


def a_call_does_not_get_the_rights_of_catalysts_certificate(running):
    authority = Authority(running.directory("tls"))
    certificate, key = authority.issue("board", "DNS:localhost", "IP:127.0.0.1")
    tls = [f"--service.network.tls.{flag}" for flag in (
        f"ca={authority.ca}", f"certificate={certificate}", f"key={key}", "client_required=true")]
    tls.append("--service.network.operators=board")
    centre = Centre(running)
    centre.ask(*CLASS)
    blueprint = running.add(processes.service("blueprint", tls)).spawn().listening()
    tls.append(f"--service.entrypoint=https://{blueprint.address}")
    centre.site("a", flags=[*tls, "--catalyst.site.callable=echo/*"], start=False).catalyst.spawn()
    running.add(processes.service("echo", tls)).spawn()

    def call(method):
        return dctl(centre.address, "sites", "call", "a", "echo", method, "--timeout", "60s")
    wait_for("a call over TLS", lambda: call(SPEAK).code == 0, PATIENCE, 0.2)
    wait_for("the refusal", lambda: "operator" in call("draft.process.v1.ProcessService/Look").err, PATIENCE)
    check(True, "a public method is served, and one for operators is not")


def a_site_is_spared_what_goes_wrong_beside_it(running):
    centre = Centre(running, records=True)
    centre.ask(*CLASS)
    centre.kv("set", "site/a/tax", "19")
    site = centre.site("a", records=True, flags=["--catalyst.site.callable=mute/*"])
    becomes(site, "tax", "19")
    with socket.create_server(("127.0.0.1", 0)) as mute:
        mute.settimeout(PATIENCE)
        wait_for("the registration", lambda: dctl(
            site.blueprint.address, "services", "register", "mute", "--http",
            f"127.0.0.1:{mute.getsockname()[1]}").code == 0, PATIENCE, 0.1)
        with client(centre.address) as c:
            call = c.channel.unary_unary(f"/{SERVICE}/Call").future(
                b"\x0a\x01a\x12\x04mute\x1a\x05p.S/M", timeout=590)
            with mute.accept()[0] as posted:
                call.cancel()
                posted.settimeout(PATIENCE)
                while posted.recv(4096):
                    pass
    check(call.cancelled(), "a call ends at the site when its caller has gone")

    centre.blueprint.kill()
    centre.until("a", "without Blueprint its records are unknown", lambda s: s["records"] == "unknown")
    processes.rmtree(centre.blueprint.data)
    centre.blueprint.start(PATIENCE)
    centre.until("a", "an empty Blueprint is reported",
                 lambda s: "no record of any site" in findings_of(s).get("behind", ""))
    check(site.value("tax") == "19", "and deletes nothing")
    centre.kv("set", "site/b/tax", "7")
    becomes(site, "tax", None)

    centre.catalyst.stop()
    site.ask("events", "produce", "--stream", "readings", "--type", "t", "{}")
    fails(site, "streams delete readings", "has not confirmed 1 events")
    centre.catalyst.start(PATIENCE)
    wait_for("the deletion", lambda: dctl(site.address, "streams", "delete", "readings").code == 0,
             PATIENCE, 0.2)
    check(len(events(centre, "readings")) == 1, "a stream can be deleted once the centre has its events")


def a_stolen_board_is_shut_out(running):
    centre = Centre(running)
    centre.ask(*CLASS)
    centre.ask("streams", "create", "payroll")
    text = centre.add("a")
    centre.add("b")
    for stream, target in (("commands", "b"), ("payroll", "a"), ("commands", "a")):
        centre.ask("events", "produce", "--stream", stream, "--type", f"for.{target}",
                   "-x", f"site={target}", "{}")
    site = Site(running, text.replace("down: commands", "down: commands, payroll"))
    site.ask("events", "produce", "--stream", "readings", "--type", "t", "-x", "site=b", "{}")
    wait_for("both ways", lambda: events(centre, "readings") and events(site, "commands"), PATIENCE, 0.1)
    check([e["site"] for e in events(centre, "readings")] == ["a"], "its events carry its own name")
    check([e["type"] for e in events(site, "commands") + events(site, "payroll")] == ["for.a"],
          "it gets only its own, of the streams of its class")

    twin = Site(running, text)
    centre.until("a", "a second board with its key is reported", lambda s: "twice" in findings_of(s))
    twin.catalyst.stop()
    new = dctl_ok(centre.address, "sites", "add", "a")
    wait_for("the refusal", lambda: "this key is void" in site.readiness(), PATIENCE, 0.1)
    check("void" in new.err and not centre.show("a")["connected"], "a new key shuts the old one out")
    site.catalyst.stop()
    site.file.write_text(new.out, encoding="utf-8")
    site.catalyst.start(PATIENCE)
    site.ask("events", "produce", "--stream", "readings", "--type", "t", "{}")
    wait_for("the next event", lambda: len(events(centre, "readings")) >= 2, PATIENCE, 0.1)
    check(len(events(centre, "readings")) == 2, "with the new key it goes on where it was")
    site.catalyst.stop()
    centre.ask("events", "produce", "--stream", "commands", "--type", "old", "-x", "siteclass=kiosk", "{}")
    centre.ask("sites", "class", "set", "kiosk", *CLASS[4:])
    site = Site(running, centre.add("a", "kiosk"))
    centre.ask("events", "produce", "--stream", "commands", "--type", "new", "-x", "siteclass=kiosk", "{}")
    wait_for("the command", lambda: any(e["type"] == "new" for e in events(site, "commands")), PATIENCE, 0.1)
    check(len(events(site, "commands")) == 1, "a new board gets no earlier command, also of its new class")

    centre.ask("sites", "remove", "a")
    wait_for("the refusal", lambda: "this key is void" in site.readiness(), PATIENCE, 0.1)
    site.catalyst.stop()
    centre.catalyst.kill()
    centre.catalyst.start(PATIENCE)
    centre.add("a")
    site.catalyst.start(PATIENCE)
    wait_for("the refusal", lambda: "this key is void" in site.readiness(), PATIENCE, 0.1)
    check(True, "a removed key stays void after kill -9, also if the name is used again")


def sites_outlive_a_leader(running):
    blueprint = running.service("blueprint")
    nodes = Catalysts(running, blueprint_flags(blueprint), start=False)
    ports = processes.free_ports(3)
    for node, port in zip(nodes.nodes, ports):
        node.flags += [f"--catalyst.sites.port={port}",
                       "--catalyst.sites.public=" + ",".join(f"127.0.0.1:{p}" for p in ports)]
    nodes.start()
    leader = nodes.led()
    others = ",".join(node.address for node in nodes.nodes if node is not leader)
    wait_for("the class", lambda: dctl(others, *CLASS).code == 0, PATIENCE, 0.1)
    site = Site(running, ask(others, "sites", "add", "a", "--class", "shop").out, records=True,
                flags=["--catalyst.site.callable=echo/*"])
    running.service("echo", blueprint_flags(site.blueprint))

    def works(tax):
        dctl_ok(blueprint.address, "kv", "set", "site/a/tax", tax)
        becomes(site, "tax", tax)
        wait_for("a call", lambda: dctl(others, "sites", "call", "a", "echo", SPEAK).code == 0, PATIENCE, 0.2)
        return True
    check(works("19"), "a site is added and called through followers")
    leader.kill()
    check(works("7"), "the next leader knows it, and sends its records")


def a_site_that_is_a_cluster_outlives_its_leader(running):
    centre = Centre(running)
    centre.ask(*CLASS)
    file = Path(running.directory("site"), "site")
    file.write_text(centre.add("a"), encoding="ascii")
    nodes = Catalysts(running, [f"--catalyst.site.file={file}", *QUICK])
    site = SimpleNamespace(address=",".join(node.address for node in nodes.nodes))

    def exchange(ids):
        centre.ask("events", "produce", "--stream", "commands", "--type", "t", "--id", ids[-1],
                   "-x", "site=a", "{}")
        wait_for("the streams", lambda: all(dctl(site.address, "streams", "get", name).code == 0
                                            for name in ("readings", "commands")), PATIENCE, 0.1)
        ask(site.address, "events", "produce", "--stream", "readings", "--type", "t", "--id", ids[-1], "{}")

        def copies():
            return [[e["id"] for e in events(*copy)] for copy in ((centre, "readings"), (site, "commands"))]
        wait_for("the events", lambda: all(ids[-1] in got for got in copies()), PATIENCE, 0.1)
        return copies() == [ids, ids]
    check(exchange(["1"]), "events flow both ways")
    leader = nodes.led()
    leader.kill()
    site.address = ",".join(node.address for node in nodes.nodes if node is not leader)
    check(exchange(["1", "2"]), "the next leader has the link, and nothing is stored twice")


def the_events_of_devices_go_up(running):
    centre = Centre(running)
    centre.ask(*CLASS)
    port = processes.free_port()
    site = centre.site("a", flags=[f"--catalyst.devices.port={port}", *PLAIN])
    centre.ask(*CLASS, "--up", "devices")
    wait_for("the stream", lambda: dctl(site.address, "streams", "get", "devices").code == 0,
             PATIENCE, 0.1)
    sensor = Device(port, site.ask("devices", "add", "sensor", "-o", "json").json()["token"])
    sensor(events=[pb.Event(sequence=1, type="degrees", data=b"21")])
    got = wait_for("the reading", lambda: events(centre, "devices"), PATIENCE, 0.1)
    check([(e["site"], e["source"]) for e in got] == [("a", "/devices/sensor")]
          and not events(site, "readings"), "by a change of the class alone, and in no other stream")


def a_centre_is_restored_with_its_sites(running):
    centre = Centre(running)
    centre.ask(*CLASS)
    site = centre.site("a")
    site.ask("events", "produce", "--stream", "readings", "--type", "t", "-n", "2", "{}")
    wait_for("the events", lambda: len(events(centre, "readings")) == 2, PATIENCE, 0.1)
    backup = Path(running.directory("backup"), "catalyst.draft")
    centre.ask("cluster", "backup", str(backup), "--service", "catalyst")
    site.ask("events", "produce", "--stream", "readings", "--type", "t", "{}")
    wait_for("the event", lambda: len(events(centre, "readings")) == 3, PATIENCE, 0.1)
    later = centre.add("b")
    centre.catalyst.stop()

    secret = backup.with_name("devices.secret")
    os.rename(f"{centre.catalyst.data}/devices.secret", secret)
    processes.rmtree(centre.catalyst.data)
    centre.catalyst.flags.append(f"--catalyst.devices.secret={secret}")
    done = run([*centre.catalyst.argv(), "--restore", str(backup)], cwd=centre.catalyst.directory)
    check(done.code == 0, f"restored: {done.err}")
    centre.catalyst.start(PATIENCE)
    wait_for("the event again", lambda: len(events(centre, "readings")) >= 3, PATIENCE, 0.1)
    check(len(events(centre, "readings")) == 3, "the site returns, and sends what the backup lacks")
    check(centre.add("b") != later, "a key that was given after the backup is not given again")


def under_rules(running, *flags):
    """A Blueprint at which Catalyst is no operator: (a dctl for it, the Catalyst)."""
    blueprint = running.service("blueprint", ["--service.network.operator_loopback=never"])

    def operator(*words):
        return dctl_ok(blueprint.address, *words, "--cluster-secret", f"{blueprint.data}/cluster-secret")
    token = Path(running.directory("token"), "token")
    token.write_text(operator("access", "token", "create", "catalyst").out, encoding="ascii")
    catalyst = running.service("catalyst", [*SMALL, *blueprint_flags(blueprint), *flags,
                                            f"--service.token_file={token}"])
    wait_for("its registration", lambda: "catalyst" in operator("services", "list").out, PATIENCE, 0.1)
    operator("access", "enable")
    return operator, catalyst


def records_reach_devices_under_access_rules(running):
    port, device_port = processes.free_ports(2)
    at_centre, centre = under_rules(running, f"--catalyst.sites.port={port}")
    ask(centre.address, *CLASS)
    file = Path(running.directory("site"), "site")
    file.write_text(ask(centre.address, "sites", "add", "a", "--class", "shop").out, encoding="ascii")
    at_site, site = under_rules(running, f"--catalyst.site.file={file}", *QUICK,
                                f"--catalyst.devices.port={device_port}", *PLAIN)
    at_centre("kv", "set", "site-class/shop/device/lamp/level", "7")

    def shown():
        return ask(centre.address, "sites", "show", "a", "-o", "json").json()
    wait_for("the refusal", lambda: "has no right" in findings_of(shown()).get("behind", ""), PATIENCE, 0.1)
    at_site("access", "role", "grant", "draft.catalyst", "read,write", "records", "*")
    lamp = Device(device_port, ask(site.address, "devices", "add", "lamp", "-o", "json").json()["token"])
    wait_for("the setting", lambda: [(s.key, s.value) for s in lamp().settings] == [("level", "7")],
             PATIENCE, 0.1)
    wait_for("the report", lambda: shown().get("report", {}).get("devices", {}).get("healthy") == 1,
             PATIENCE, 0.1)
    check(True, "a missing right is reported; with it a setting reaches the device, which is reported")


main(classes_and_files_are_checked, records_flow_down, the_centre_sees_and_calls_a_site,
     a_call_does_not_get_the_rights_of_catalysts_certificate, a_stolen_board_is_shut_out,
     a_site_is_spared_what_goes_wrong_beside_it,
     a_site_that_is_a_cluster_outlives_its_leader, the_events_of_devices_go_up,
     sites_outlive_a_leader, a_centre_is_restored_with_its_sites, records_reach_devices_under_access_rules)
