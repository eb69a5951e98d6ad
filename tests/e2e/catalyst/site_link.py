#!/usr/bin/python3
"""The link of sites between real processes: the centre's port, the relay of a follower, and kills."""
import contextlib
import json
import os
import re
import resource
import select
import signal
import socket
import ssl
import subprocess
import time

import lib  # noqa: F401
from catalysts import PATIENCE, Catalysts, ask
from certificates import Authority
from e2e import ALL, check, main, processes, wait_for
from sites import Centre, Site, findings_of
from streams import consumed, ids, wait_for_stream

HELLO, PING, TOO_LONG = b"\x04\x0a\x02\x08\x01", b"\x02\x1a\x00", b"\x81\x80\x01"
REFUSED = b"a frame must have 1 to 16384 bytes"
PAST_THE_BUDGET = HELLO + (b"\x84\x7d\xa2\x01\x80\x7d" + bytes(16000)) * 320  # 5 MB of an unknown kind


def post(node, stream, numbers, data="x", **attributes):
    """Also while the leader changes; the ids keep that from doubling anything."""
    batch = [{"specversion": "1.0", "id": str(n), "source": "/e2e", "type": "t", "data": data, **attributes}
             for n in numbers]
    wait_for("a publish", lambda: processes.http(
        node.url(f"/events/{stream}"), json.dumps(batch).encode(),
        {"content-type": "application/cloudevents-batch+json"}, seconds=60)[0] == 200, PATIENCE, 0.1)


def has_all(node, stream, n):
    def count():
        return int(ask(node.address, "streams", "get", stream, "-o", "json").json()["events"])
    wait_for(f"{n} events in {stream}", lambda: count() >= n, PATIENCE, 0.1)
    check(ids(node, stream) == list(range(1, n + 1)), f"{stream} has {n} events, once and in order")


def field(text, name):
    return re.search(f"^{name}: *(.*)", text, re.M)[1]


def is_closed(connection):
    connection.settimeout(PATIENCE)
    try:
        while connection.recv(4096):
            pass
    except ConnectionResetError:
        pass
    connection.close()
    return True


def openssl(port, identity, key, groups="X25519"):
    return ["openssl", "s_client", "-connect", f"127.0.0.1:{port}", "-tls1_3", "-quiet",
            "-psk_identity", identity, "-psk", key, "-groups", groups]


def by_openssl(port, identity, key, frames, **options):
    done = subprocess.run(openssl(port, identity, key, **options), input=frames, capture_output=True,
                          timeout=PATIENCE, check=False)
    return done.stdout + done.stderr


def holds_back_a_flood(port, text, meanwhile):
    """The centre takes about 50 KB of pings a second, and the rest fills the buffers of the sockets."""
    site = port, field(text, "identity"), field(text, "key")
    wait_for("a link that is read again after a pause",
             lambda: REFUSED in by_openssl(*site, PAST_THE_BUDGET + TOO_LONG), PATIENCE, 0.2)
    with subprocess.Popen(openssl(*site), stdin=subprocess.PIPE, stdout=subprocess.DEVNULL,
                          stderr=subprocess.DEVNULL, bufsize=0) as flooder:
        try:
            sent, most = flooder.stdin.write(HELLO), 60 << 20
            end = time.monotonic() + 10  # with small buffers, the trickle may never pause for a second
            with contextlib.suppress(BrokenPipeError):  # an election ends all links
                while sent < most and time.monotonic() < end and select.select([], [flooder.stdin], [], 1)[1]:
                    sent += flooder.stdin.write(PING * 1365)
            check(sent < most, f"a flood is held back after {sent} bytes")
            meanwhile()
        finally:
            flooder.kill()


def the_port_refuses_strangers_and_a_site_refuses_an_impostor(running):
    centre = Centre(running)
    centre.ask("sites", "class", "set", "shop", "--up", "readings")
    text = centre.add("shop-7")
    identity, key = field(text, "identity"), field(text, "key")
    silent = socket.create_connection(("127.0.0.1", centre.port))
    for what, first in (("HTTP", b"GET / HTTP/1.1\r\n\r\n"),
                        ("a ClientHello of 100 KB", b"\x16\x03\x01\x40\x00\x01\x01\x86\xa0")):
        stranger = socket.create_connection(("127.0.0.1", centre.port))
        stranger.sendall(first)
        check(is_closed(stranger), f"{what} is refused")
    check(b"alert" in by_openssl(centre.port, identity, "00" * 32, HELLO), "a wrong key fails the handshake")
    check(b"alert" in by_openssl(centre.port, "nobody", key, HELLO), "so does an unknown identity")
    said = by_openssl(centre.port, identity, key, HELLO + TOO_LONG)
    check(REFUSED in said, "with the key, a frame is refused by its length")
    said = by_openssl(centre.port, identity, key, HELLO + TOO_LONG, groups="P-256:X25519")
    check(b"alert" in said and REFUSED not in said, "a second ClientHello is never asked for")

    spoilt = re.sub("(?m)^check:.*", "", text).replace(key, "00" * 32)
    wrong = Site(running, re.sub("(?m)^centre:.*", f"\\g<0>, 127.0.0.1:{processes.free_port()}", spoilt),
                 name="wrong")
    wait_for("the cause, and not that of the last address",
             lambda: "the key is refused" in wrong.readiness(), PATIENCE, 0.1)
    wrong.catalyst.stop()

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*Authority(running.directory("impostor")).issue("centre", "IP:127.0.0.1"))
    with socket.create_server(("127.0.0.1", 0)) as impostor:
        impostor.settimeout(PATIENCE)
        first = f"127.0.0.1:{impostor.getsockname()[1]}"
        site = Site(running, re.sub("(?m)^centre:.*", f"centre: {first},127.0.0.1:{centre.port}", text))
        try:
            context.wrap_socket(impostor.accept()[0], server_side=True)
            opened = True
        except OSError:
            opened = False
    check(not opened, "a site does not take a certificate for the key")
    wait_for_stream(site.catalyst, "readings", PATIENCE)

    def reading():
        post(site.catalyst, "readings", [1])
        has_all(centre.catalyst, "readings", 1)
    holds_back_a_flood(centre.port, centre.add("stolen"), reading)
    check(is_closed(silent), "a silent connection is closed")
    wait_for("the count of strangers",
             lambda: centre.catalyst.metric("catalyst_site_link_refused_total") >= 6, PATIENCE)


def no_handshake_is_spent_on_a_site_that_has_given_up(running):
    centre, out = Centre(running), ssl.MemoryBIO()
    client = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).wrap_bio(ssl.MemoryBIO(), out, server_hostname="a")
    with contextlib.suppress(ssl.SSLWantReadError):
        client.do_handshake()
    hello = out.read()
    for kind in ("waits", "has closed", *["is about to close"] * ALL):
        centre.catalyst.server.freeze()
        with socket.create_connection(("127.0.0.1", centre.port), PATIENCE) as site:
            site.sendall(hello)
            if kind == "has closed":
                site.shutdown(socket.SHUT_WR)
            elif kind == "is about to close":
                processes.pause(21)
            os.kill(centre.catalyst.server.pid, signal.SIGCONT)
            answer = b""
            with contextlib.suppress(ConnectionResetError):
                answer = site.recv(100)
        check(bool(answer) == (kind == "waits"), f"one that {kind} gets {len(answer)} bytes")


def strangers_do_not_get_the_last_descriptors(running):
    centre = Centre(running)
    centre.ask("sites", "class", "set", "shop", "--up", "readings")
    text, node = centre.add("a"), centre.catalyst
    node.stop()
    argv = node.argv()
    node.argv = lambda: ["prlimit", "--nofile=400", *argv]
    node.start(PATIENCE)
    with contextlib.ExitStack() as strangers:
        def turns_away():
            for _ in range(50):
                strangers.enter_context(socket.create_connection(("127.0.0.1", centre.port), PATIENCE))
            return re.search(r'connections are turned away.*"files":(\d+),', node.output())
        scarce = int(wait_for("the warning", turns_away, PATIENCE, 0.1)[1])
        turns_away()
        site = centre.port, field(text, "identity"), field(text, "key")
        wait_for("a link", lambda: REFUSED in by_openssl(*site, HELLO + TOO_LONG), PATIENCE, 0.2)
        held = len(os.listdir(f"/proc/{node.server.pid}/fd"))
        check(held < scarce + 12, f"a site gets through, and only {held} files are open")


def client_hello_of(text):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(PATIENCE)
        argv = openssl(listener.getsockname()[1], field(text, "identity"), field(text, "key"))
        with subprocess.Popen(argv, stdin=subprocess.DEVNULL, stderr=subprocess.DEVNULL):
            with listener.accept()[0] as connection:
                head = connection.recv(5, socket.MSG_WAITALL)
                return head + connection.recv(int.from_bytes(head[3:], "big"), socket.MSG_WAITALL)


def a_crowd_of_handshakes_gets_time_to_finish(running):
    """From 1536 handshakes on, the port takes no more until the oldest has had 5 s."""
    centre = Centre(running)
    centre.ask("sites", "class", "set", "shop", "--up", "readings")
    first, other = (client_hello_of(centre.add(name)) for name in "ab")
    began = time.monotonic()
    with contextlib.ExitStack() as crowd:
        for hello in [first] + [other] * 1536:
            site = crowd.enter_context(socket.create_connection(("127.0.0.1", centre.port), PATIENCE))
            site.sendall(hello)
            with contextlib.suppress(ConnectionResetError):
                site.recv(1)
        waited = time.monotonic() - began
    check(waited > 4.5, f"the last one is answered after {waited:.1f} s")


def events_pass_a_follower_and_outlast_kills_at_both_ends(running):
    cluster = Catalysts(running, start=False)
    ports = {node.name: processes.free_port() for node in cluster.nodes}
    for node in cluster.nodes:
        node.flags.append(f"--catalyst.sites.port={ports[node.name]}")
    cluster.start()
    leader = cluster.led()
    follower = next(node for node in cluster.nodes if node is not leader)
    wait_for("the class", lambda: processes.dctl(
        "sites", "class", "set", "shop", "--up", "readings", "--down", "commands",
        "--endpoint", follower.address).returncode == 0, PATIENCE, 0.2)
    text = ask(follower.address, "sites", "add", "shop-7", "--class", "shop").out
    site = Site(running, re.sub("(?m)^centre:.*", f"centre: 127.0.0.1:{ports[follower.name]}", text)).catalyst
    for stream in ("readings", "commands"):
        wait_for_stream(site, stream, PATIENCE)

    large = "y" * 1000000
    stolen = ask(follower.address, "sites", "add", "stolen", "--class", "shop").out

    def exchange():
        post(site, "readings", [1], large)
        post(follower, "commands", [1], large, site="shop-7")
        has_all(follower, "readings", 1)
        has_all(site, "commands", 1)
    holds_back_a_flood(ports[follower.name], stolen, exchange)
    check(consumed(site, "commands")[0]["data"] == large, "a large command arrives whole")

    def send(numbers):
        post(follower, "commands", numbers, site="shop-7")
        post(site, "readings", numbers)
    send(range(2, 1001))
    leader.kill()
    send(range(1001, 2001))
    has_all(follower, "readings", 2000)
    send(range(2001, 3001))
    site.kill()
    site.start(PATIENCE)
    has_all(follower, "readings", 3000)
    has_all(site, "commands", 3000)


def a_site_that_hangs_is_silent_after_the_time_of_its_class(running):
    centre = Centre(running)
    centre.ask("sites", "class", "set", "shop", "--up", "readings")
    site = centre.site("a").catalyst
    wait_for_stream(site, "readings", PATIENCE)
    post(site, "readings", [1])
    has_all(centre.catalyst, "readings", 1)
    centre.ask("sites", "class", "set", "shop", "--up", "readings", "--silence", "1s")
    site.server.freeze()
    try:
        shown = centre.until("a", "it is silent", lambda s: s["health"] == "silent")
        check(shown["connected"] and "nothing arrives" in findings_of(shown)["silent"], "with a link")
        listed = centre.ask("sites", "list").out
        check(re.search(r"^a +shop +((9|\d\d+) s|\d+ min) ago +silent", listed, re.M),
              "it was seen when its last byte arrived")
        wait_for("the metric", lambda: centre.catalyst.metric('catalyst_sites{health="silent"}'), PATIENCE)
    finally:
        site.server.process.send_signal(signal.SIGCONT)
    centre.until("a", "it is back", lambda s: s["health"] != "silent" and s["flows"][0]["stored"] == 1)
    centre.ask("sites", "remove", "a")
    centre.add("a")
    check(centre.show("a")["flows"][0]["stored"] == 0, "a later site of its name has counts of its own")


resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
main(no_handshake_is_spent_on_a_site_that_has_given_up, strangers_do_not_get_the_last_descriptors,
     a_crowd_of_handshakes_gets_time_to_finish,
     the_port_refuses_strangers_and_a_site_refuses_an_impostor,
     events_pass_a_follower_and_outlast_kills_at_both_ends,
     a_site_that_hangs_is_silent_after_the_time_of_its_class)
