#!/usr/bin/python3
"""dctl sites connect, in network namespaces."""
import os
import signal
import socketserver
import subprocess
import threading
from pathlib import Path

import lib  # noqa: F401
import hosts

hosts.enter_for_each_case()
from catalysts import PATIENCE, SMALL, Catalysts, ask  # noqa: E402
from e2e import ALL, check, dctl, main, processes, run, wait_for  # noqa: E402
from sites import Centre, Site, blueprint_flags, events, findings_of  # noqa: E402
from streams import wait_for_stream  # noqa: E402
from uplink import CENTRE, Uplink, enter_internet  # noqa: E402

CLASS = ("sites", "class", "set", "shop", "--up", "readings")


class Echo(socketserver.BaseRequestHandler):
    def handle(self):
        while data := self.request.recv(65536):
            self.request.sendall(data)


def echo_target():
    server = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Echo)
    server.daemon_threads = True
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"echo=127.0.0.1:{server.server_address[1]}"


def connect(address, stdin=subprocess.PIPE):
    return subprocess.Popen([f"{processes.BIN}/dctl", "sites", "connect", "a", "echo", "--endpoint", address],
                            stdin=stdin, stdout=subprocess.PIPE, bufsize=0)


def opened(address):
    client = connect(address)
    client.stdin.write(b"x")
    check(client.stdout.read(1) == b"x", "a tunnel is open")
    return client


def echoes(address):
    return dctl(address, "sites", "connect", "a.site", "echo", stdin="hello").out == "hello"


def a_site_with_a_damaged_journal_is_reported_and_reached(running):
    enter_internet()
    centre = Centre(running)
    centre.ask(*CLASS, "--down", "commands")
    site = centre.site("a", records=True, flags=[f"--catalyst.site.reachable={echo_target()}"])
    wait_for_stream(site, "readings", PATIENCE)
    produce = ("events", "produce", "--stream", "readings", "--type", "t", "needle")
    site.ask(*produce)
    site.catalyst.stop()
    segment = next(f for f in Path(site.catalyst.data, "journal").iterdir() if b"needle" in f.read_bytes())
    sound, backup = segment.read_bytes(), f"{running.directory('backup')}/file"
    for damaged in (sound.replace(b"needle", b"neddle"), bytes([sound[0] ^ 1]) + sound[1:]):
        segment.write_bytes(damaged)
        centre.ask("events", "produce", "--stream", "commands", "--type", "t", "-x", "site=a", "{}")
        site.catalyst.spawn().listening(PATIENCE)
        centre.until("a", "the damage", lambda s: s["connected"] and segment.name in str(s["findings"]))
        check(echoes(centre.address) and not site.catalyst.ready(), "the tunnel works")
        for words in (produce, ("cluster", "backup", backup)):
            done = dctl(site.address, *words, "--timeout=1s")
            check(done.code != 0 and "damaged" in done.err, f"and nothing else: {done.err}")
        site.catalyst.stop()
        check(segment.read_bytes() == damaged, "the journal is left alone")
    segment.write_bytes(sound)
    site.catalyst.start(PATIENCE)
    site.ask(*produce)
    wait_for("all events", lambda: len(events(site, "commands")) == len(events(centre, "readings")) == 2,
             PATIENCE, 0.1)
    check(not Path(site.catalyst.data, "rescue-journal").exists(), "the substitute is gone")

    site.ask("cluster", "backup", backup)
    site.catalyst.stop()
    segment.write_bytes(damaged)
    site.catalyst.spawn().listening(PATIENCE)
    wait_for("the tunnel", lambda: echoes(centre.address), PATIENCE, 0.1)
    segment.parent.rename(f"{segment.parent}.damaged")
    done = run([f"{processes.BIN}/catalyst", "--restore", backup, *SMALL,
                f"--service.data_directory={site.catalyst.data}"])
    site.catalyst.stop()
    site.catalyst.start(PATIENCE)
    check(len(events(site, "readings")) == 2, f"a backup is restored while the tunnel stays {done.err}")


def only_named_targets_are_reached_and_a_stalled_reader_delays_nothing(running):
    enter_internet()
    centre = Centre(running, ["--service.logging.level=info"])
    centre.ask(*CLASS)
    closed, own, other = processes.free_ports(3)
    site = centre.site("a", records=True, start=False, flags=[
        f"--catalyst.devices.port={own}", f"--catalyst.site.reachable={echo_target()},"
        f"closed=127.0.0.1:{closed},own=127.0.0.1:{own},other=127.0.0.1:{other}"])

    def refuses(target, reason):
        done = dctl(centre.address, "sites", "connect", "a", target, stdin="")
        check(done.code != 0 and reason in done.err, done.err.strip())
    refuses("echo", "no link")
    site.catalyst.start(PATIENCE)
    running.service("echo", [*blueprint_flags(site.blueprint), f"--service.network.internal.port={other}"])
    wait_for("echo", lambda: "echo" in ask(site.blueprint.address, "services", "list").out, PATIENCE, 0.1)
    wait_for("a tunnel", lambda: echoes(centre.address), PATIENCE, 0.1)
    check(any("tunnel opened" in line and "@" in line for line in centre.catalyst.output().splitlines()),
          "the log has the actor")
    for target, reason in (("ssh", "does not list"), ("closed", "refused"), ("own", "a port of Draft"),
                           ("other", "a port of Draft"), (f"127.0.0.1:{closed}", "target")):
        refuses(target, reason)

    large = Path(running.directory("data"), "large")
    large.write_bytes(os.urandom(24 << 20))
    with large.open("rb") as file:
        stalled = connect(centre.address, file)
    first = stalled.stdout.read(1)
    others = [opened(centre.address) for _ in range(3)]
    refuses("echo", "4 tunnels are open")
    site.ask("events", "produce", "--stream", "readings", "--type", "t", "{}")
    wait_for("the event", lambda: events(centre, "readings"), PATIENCE, 0.1)
    others.pop().kill()
    wait_for("the place of a client that has gone", lambda: echoes(centre.address), PATIENCE, 0.1)
    check(first + stalled.communicate(timeout=PATIENCE)[0] == large.read_bytes() and stalled.returncode == 0,
          "the stalled reader gets all")
    site.catalyst.stop()
    check(all(client.wait(PATIENCE) == 4 for client in others), "tunnels fail when their link ends")


def a_follower_relays_and_a_change_of_leader_ends_the_tunnel(running):
    enter_internet()
    nodes, ports = Catalysts(running, start=False), processes.free_ports(3)
    for node, port in zip(nodes.nodes, ports):
        node.flags += [f"--catalyst.sites.port={port}",
                       "--catalyst.sites.public=" + ",".join(f"127.0.0.1:{p}" for p in ports)]
    nodes.start()
    leader = nodes.led()
    follower = next(node.address for node in nodes.nodes if node is not leader)
    wait_for("the class", lambda: dctl(follower, *CLASS).code == 0, PATIENCE, 0.1)
    Site(running, ask(follower, "sites", "add", "a", "--class", "shop").out,
         [f"--catalyst.site.reachable={echo_target()}"])
    wait_for("a tunnel", lambda: echoes(follower), PATIENCE, 0.2)
    client = opened(follower)
    leader.stop()
    check(client.wait(PATIENCE) != 0, "it fails with its leader")
    wait_for("a tunnel of the next leader", lambda: echoes(follower), PATIENCE, 0.2)


def tunnels_work_on_full_disks_and_settings_wait_for_room(running):
    enter_internet()
    card = running.directory("card")
    hosts.shell(f"mount -n -t tmpfs -o size=128m card {card}")
    centre = Centre(running, [f"--service.data_directory={card}/centre", "--service.profile=small"])
    centre.ask(*CLASS)
    site = centre.site("a", flags=[f"--service.data_directory={card}/site", "--service.profile=small",
                                   f"--catalyst.site.reachable={echo_target()}"])
    wait_for_stream(site, "readings", PATIENCE)
    site.catalyst.kill()
    centre.ask("sites", "class", "stream", "shop", "readings", "--max-events", "7")
    hosts.shell(f"cat /dev/zero >{card}/log 2>/dev/null || true")
    site.catalyst.spawn().listening(PATIENCE)
    for node in (centre, site):
        done = dctl(node.address, "events", "produce", "-q", "--type", "t", "-n", "1000", "x" * 30000)
        check(done.code != 0, f"the disk is full: {done.err.strip()}")
    wait_for("a tunnel", lambda: echoes(centre.address), PATIENCE, 0.2)
    os.unlink(f"{card}/log")
    wait_for("the setting", lambda: site.ask("streams", "get", "readings", "-o", "json").json()
             ["config"]["events_max"] == 7, PATIENCE, 0.2)
    for node in (centre, site):
        node.catalyst.stop()
    hosts.shell(f"umount -n --lazy {card}")


def frozen_callers_lose_their_tunnels(running):
    enter_internet()
    centre = Centre(running)
    centre.ask(*CLASS)
    centre.site("a", flags=[f"--catalyst.site.reachable={echo_target()}"])
    wait_for("a tunnel", lambda: echoes(centre.address), PATIENCE, 0.2)
    clients = [opened(centre.address) for _ in range(4)]
    try:
        for client in clients:
            client.send_signal(signal.SIGSTOP)
        wait_for("a free place", lambda: echoes(centre.address), 2 * PATIENCE, 5)
    finally:
        for client in clients:
            client.kill()


def mistakes_in_optional_parts_leave_the_tunnel_up(running):
    hosts.shell("ip link set lo up")
    centre, config = Centre(running), Path(running.directory("config"), "site.yaml")
    centre.ask(*CLASS)
    site, target = centre.site("a", flags=[f"--config={config}"], start=False), echo_target()
    node = site.catalyst
    rounds = [  # each line, and what the site says of it
        {"catalyst.mqtt: {url: 'mqtt://127.0.0.1:1', subscribe: [a/#, a/b]}": "overlap"},
        {"catalyst.mqtt: {url: 'mqtt://127.0.0.1:1', subscribe: [a], steam: b}": "mqtt.steam",
         "catalyst.devices.port: many": "devices.port", "service.tracing.url: collector": "tracing.url"},
        {f"catalyst.devices.port: {node.ports['rpc']}": "is also", "catalyst.push.origin: a b": "origin",
         "catalyst.engines.nats.user: u": "engines.nats", "catalyst.site.callable: ['*/Speak']": "callable",
         "secrets.files.url: file:///missing": "secrets.files", "service.check.probe: ping": "probe"}]
    for mistakes in rounds:
        config.write_text("\n".join([*mistakes, f"catalyst.site.reachable: [ssh, '{target}']"]))
        check(run([*node.argv(), "--check-config"]).code == 2, "--check-config refuses")
        node.start(PATIENCE)
        centre.until("a", "is reported", lambda s: "settings" in findings_of(s).get("unhealthy", ""))
        wait_for("the tunnel", lambda: echoes(centre.address), PATIENCE, 0.1)
        said = site.readiness() + node.output().rpartition("starting without")[2]
        check(all(word in said for word in mistakes.values()), site.readiness())
        check(node.metric("catalyst_mqtt_connected") is None, "there is no bridge")
        done = dctl(centre.address, "sites", "call", "a", "echo", "a.B/C")
        check("does not list" in done.err, "a wrong entry allows no call")
        node.stop()
    config.write_text("catalyst.mqtt.steam: b\nservice.network.tls.kye: k")
    check(run(node.argv()).code == 2, "a mistake in another part stops the start")

    port = processes.free_port()
    config.write_text(f"catalyst.devices.port: {port}")
    with socketserver.TCPServer(("127.0.0.1", port), Echo):
        node.start(PATIENCE)
        centre.until("a", "a port in use", lambda s: "device_port" in findings_of(s).get("unhealthy", ""))
    centre.until("a", "it is opened later", lambda s: s["health"] == "healthy")


def scp_works_behind_nat_at_64_kbit_while_a_backlog_drains(running):
    enter_internet()
    line, home = running.add(Uplink("64kbit")), Path(running.directory("ssh"))
    centre = Centre(running, [f"--catalyst.sites.address={CENTRE}"])
    centre.ask(*CLASS)
    text = centre.add("DE-7")
    (home / "passwd").write_text(f"root:x:0:0::{home}:/bin/sh\npi:x:1000:1000::{home}:/bin/sh\n")
    (home / "log").write_text("a line of the log\n" * 100)
    hosts.shell(f"mount -n --bind {home}/passwd /etc/passwd; ssh-keygen -qt ed25519 -N '' -f {home}/key")
    (home / "sshd").write_text(f"ListenAddress 127.0.0.1:2022\nHostKey {home}/key\nStrictModes no\n"
                               f"AuthorizedKeysFile {home}/key.pub\nPidFile none\n")
    guide = Path(processes.SOURCE, "docs/guide/sites.md").read_text("utf-8")
    recipe = guide.split("ProxyCommand ")[1].split(" --context")[0]
    (home / "ssh").write_text(
        f"Host *.site\nProxyCommand {processes.BIN}/{recipe} --endpoint {centre.address}\n"
        f"User pi\nIdentityFile {home}/key\nIdentityAgent none\nStrictHostKeyChecking no\nBatchMode yes\n")
    with line.board:
        sshd = running.add(processes.Server(["unshare", "--map-user=1000", "--map-group=1000",
                                             "/usr/sbin/sshd", "-Def", f"{home}/sshd"], log=f"{home}/out"))
        site = Site(running, text, ["--catalyst.site.reachable=ssh=127.0.0.1:2022"])
        wait_for_stream(site, "readings", PATIENCE)
        site.ask("events", "produce", "-q", "--stream", "readings", "--type", "t", "-n", "40000",
                 '{"celsius":4}')
    wait_for("sshd", lambda: "listening" in sshd.tail())
    centre.until("DE-7", "the drain", lambda s: s["flows"][0]["stored"])
    done = run(["scp", "-OF", f"{home}/ssh", "DE-7.site:log", f"{home}/copy"], seconds=150)
    check(done.code == 0 and (home / "copy").read_text() == (home / "log").read_text(), f"scp {done.err}")
    check(centre.show("DE-7")["flows"][0]["stored"] < 40000, "it has not waited for the backlog")


main(only_named_targets_are_reached_and_a_stalled_reader_delays_nothing,
     a_follower_relays_and_a_change_of_leader_ends_the_tunnel,
     tunnels_work_on_full_disks_and_settings_wait_for_room,
     a_site_with_a_damaged_journal_is_reported_and_reached,
     mistakes_in_optional_parts_leave_the_tunnel_up,
     scp_works_behind_nat_at_64_kbit_while_a_backlog_drains,
     *[frozen_callers_lose_their_tunnels] * ALL)
