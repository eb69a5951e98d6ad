#!/usr/bin/python3
"""Blueprint's DNS port, asked by dig, by dnsmasq and by hand."""
import socket
import struct

import lib  # noqa: F401
from e2e import check, client, main, processes, run, wait_for
from registered import STARTING
from resolver import Dig, instance, with_dns


def names_and_codes(running):
    node, port = with_dns(running)
    with client(node.address) as c:
        a = instance(c, "Shop", "10.0.0.7:8090", "10.0.0.7:8091")
        b = instance(c, "shop", "10.0.0.7:9090", "10.0.0.99:9091")
        six = instance(c, "shop", "[fd00::8]:8090")
        instance(c, "shop", "10.0.0.9:8090", running_state=STARTING)
        instance(c, "db.eu", "db1.example.com:5432")
        web = instance(c, "web", None, "10.0.0.5:80")
        found = Dig(port, "sHoP.draft")
        check(found.records() == [("sHoP.draft.", "A", "10.0.0.7")] and "aa" in found.flags,
              "healthy instances, each address once, in any case")
        check(Dig(port, "shop.draft", "AAAA").data == ["fd00::8"], "IPv6")
        grpc = Dig(port, "_grpc._tcp.shop.draft", "SRV")
        check(grpc.data == sorted(f"0 1 {n} {p.pid}.shop.draft." for n, p in
                                  ((8090, a), (9090, b), (8090, six))), "SRV of gRPC")
        check((f"{six.pid}.shop.draft.", "AAAA", "fd00::8") in grpc.records("ADDITIONAL"), "with addresses")
        check(Dig(port, "_http._tcp.shop.draft", "SRV").data == [f"0 1 8091 {a.pid}.shop.draft."],
              "an HTTP listener on another host is left out")
        check(Dig(port, f"{a.pid}.shop.draft").data == ["10.0.0.7"], "one instance")
        check(Dig(port, f"{web.pid}.web.draft").data == ["10.0.0.5"], "one with HTTP only")
        check(Dig(port, "_grpc._tcp.db.eu.draft", "SRV").data == ["0 1 5432 db1.example.com."] and
              Dig(port, "db.eu.draft").records()[0][1:] == ("CNAME", "db1.example.com."), "a host name")
        for kind in ("CNAME", "AAAA", "MX"):
            check(Dig(port, "db.eu.draft", kind).data == ["db1.example.com."], f"an alias answers {kind}")
        check(Dig(port, f"{six.pid}.shop.draft", "ANY").data == ["fd00::8"], "ANY finds IPv6")
        check(Dig(port, "draft", "NS").data == ["ns.draft."] and
              Dig(port, "ns.draft").data == Dig(port, "blueprint.draft").data == ["127.0.0.1"], "the server")
        for words, code in ((["shop.draft", "MX"], "NOERROR"), (["_tcp.shop.draft"], "NOERROR"),
                            (["eu.draft"], "NOERROR"), (["_grpc._tcp.web.draft", "SRV"], "NOERROR"),
                            (["none.draft"], "NXDOMAIN"), (["hop.draft"], "NXDOMAIN"),
                            ([f"{a.pid}.web.draft"], "NXDOMAIN"), ([r"db\.eu.draft"], "NXDOMAIN"),
                            (["_grpc._tcp.eu.draft", "SRV"], "NXDOMAIN")):
            found = Dig(port, *words)
            check((found.code, found.data, found.records("AUTHORITY")[0][1]) == (code, [], "SOA"),
                  f"{' '.join(words)}: {code} with the SOA record")
        for words, code in ((["shopdraft"], "REFUSED"), (["shop.draft", "CH", "TXT"], "REFUSED"),
                            (["shop.draft", "+opcode=update"], "NOTIMP"), (["+header-only"], "FORMERR"),
                            (["shop.draft", "+edns=1", "+noednsnegotiation"], "BADVERS")):
            check(Dig(port, *words).code == code, f"{' '.join(words)}: {code}")
        before = c.records()[1]
        a.healthy(False)
        b.leave()
        found = Dig(port, "shop.draft")
        check((found.code, found.data) == ("NOERROR", []), "an instance that is unhealthy or has left goes")
        serial = int(Dig(port, "draft", "SOA").data[0].split()[2])
        check(before + 2 <= serial <= c.records()[1], "the serial is the revision")
    check(node.metric('blueprint_dns_responses_total{code="NXDOMAIN"}') == 5, "responses are counted")


def a_large_answer(running):
    node, port = with_dns(running)
    with client(node.address) as c:
        addresses = {f"10.0.1.{n}" for n in range(120)}
        for address in addresses:
            instance(c, "shop", f"{address}:1")
        for option, most in (("+noedns", 512), ("+bufsize=4096", 1232)):
            found = Dig(port, "shop.draft", option, "+ignore")
            size = int(found.text.split("rcvd: ")[1].split()[0])
            check("tc" in found.flags and most - 16 < size <= most, f"{option}: {size} bytes, truncated")
        first, second = Dig(port, "shop.draft"), Dig(port, "shop.draft")
        check(len(first.data) == 100 and "(TCP)" in first.text, "by TCP there are 100")
        check(first.data != second.data and set(first.data) < addresses, "they are chosen at random")
        check(len(Dig(port, "_grpc._tcp.shop.draft", "SRV").records("ADDITIONAL")) == 100, "SRV too")


def query(number):
    message = struct.pack(">6H", number, 0, 1, 0, 0, 0) + b"\2ns\5draft\0\0\1\0\1"
    return struct.pack(">H", len(message)) + message


def connections(running):
    _, port = with_dns(running)
    idle = [socket.create_connection(("127.0.0.1", port), 30) for _ in range(100)]
    with socket.create_connection(("127.0.0.1", port), 30) as s, s.makefile("rb") as answers:
        s.sendall(b"".join(map(query, range(500))) + query(500)[:5])
        s.sendall(query(500)[5:])
        ids = [answers.read(int.from_bytes(answers.read(2), "big"))[:2] for _ in range(501)]
        check(ids == [n.to_bytes(2, "big") for n in range(501)], "queries in a row are answered in order")
    for _ in range(157):
        idle.append(socket.create_connection(("127.0.0.1", port), 30))
        idle[-1].sendall(query(1))
        idle[-1].recv(100)
    check(Dig(port, "ns.draft", "+tcp").data == ["127.0.0.1"], "idle connections keep nobody out")
    check(all(s.recv(1) == b"" for s in (idle[0], idle[-1])), "they are closed")
    for s in idle:
        s.close()


def without_a_majority(running):
    cluster = running.add(processes.Cluster(3, ["--blueprint.dns.zone=Svc.Example."], start=False))
    ports = processes.free_ports(3)
    for node, port in zip(cluster.nodes, ports):
        node.flags.append(f"--blueprint.dns.port={port}")
    cluster.nodes[0].spawn().listening()
    wait_for("an empty node to deny nothing", lambda: Dig(ports[0], "shop.svc.example").code == "SERVFAIL")
    cluster.nodes[0].stop()
    cluster.start()
    with client(cluster.nodes[0].address) as c:
        instance(c, "shop", "10.0.0.7:1")

    def members():
        return len(Dig(ports[0], "_grpc._tcp.blueprint.svc.example", "SRV").data)

    wait_for("all members", lambda: members() == 3)
    for node in cluster.nodes[1:]:
        node.kill()
    wait_for("the others to go", lambda: members() == 1 and not cluster.nodes[0].ready())
    check(Dig(ports[0], "shop.svc.example").data == ["10.0.0.7"], "a node that is alone still answers")


def behind_dnsmasq(running):
    node, port = with_dns(running)
    front = processes.free_port()
    running.add(processes.Server(["/usr/sbin/dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv",
                                  "--no-hosts", "--bind-interfaces", "--listen-address=127.0.0.1",
                                  f"--port={front}", f"--server=/draft/127.0.0.1#{port}"]))
    with client(node.address) as c:
        shop = instance(c, "shop", "10.0.0.7:8090")
        wait_for("dnsmasq", lambda: Dig(front, "shop.draft").data == ["10.0.0.7"])
        check(Dig(front, "_grpc._tcp.shop.draft", "SRV").data == [f"0 1 8090 {shop.pid}.shop.draft."], "SRV")
        check(Dig(front, "none.draft").code == "NXDOMAIN", "a name that does not exist")


def wrong_settings(running):
    with socket.socket(type=socket.SOCK_DGRAM) as taken:
        taken.bind(("127.0.0.1", 0))
        for flag, words in (("zone=a..b", "blueprint.dns.zone"), ("address=n1", "not an IP address"),
                            (f"port={taken.getsockname()[1]}", "UDP port")):
            node = running.add(processes.Service("blueprint", [f"--blueprint.dns.{flag}"]))
            port = [] if flag.startswith("port") else [f"--blueprint.dns.port={processes.free_port()}"]
            done = run(node.argv() + port, cwd=node.directory)
            check(done.code in (1, 2) and words in done.err, f"{flag} ends the start and is named")


def a_node_whose_name_is_no_label(running):
    _, port = with_dns(running, "--raft.node-id=n1.example.com", "--raft.new_cluster=true")
    wait_for("the node's data", lambda: Dig(port, "blueprint.draft").data)
    target = Dig(port, "_grpc._tcp.blueprint.draft", "SRV").data[0].split()[-1]
    check(Dig(port, target).data == ["127.0.0.1"], "the target of its SRV record has an address")


main(names_and_codes, a_large_answer, connections, without_a_majority, behind_dnsmasq, wrong_settings,
     a_node_whose_name_is_no_label)
