#!/usr/bin/python3
"""What another host gets from a platform of one machine and of three: only SSH and the entry ports."""
import json
import shutil

import yaml
from lab import ADDRESSES, ALL, check, main, says, wait_for
from setup_lab import ACME, PEBBLE, point

SERVER = """import http.server, os, socket, socketserver
class Server(socketserver.ThreadingTCPServer):
    address_family, allow_reuse_address = socket.AF_INET6, True
Server(("::", int(os.environ["PORT"])), http.server.SimpleHTTPRequestHandler).serve_forever()
"""
WEB = {"directory": "web", "command": "python3 server.py", "machines": ["n1"], "ports": [9000],
       "overlap": False, "watch": "1s",
       "route": {"match": {"host": "web.example"}, "allow_addresses": [ADDRESSES["workstation"]]}}
# Prints each port and page that is answered with less than 400, in plain text or by TLS.
# /livez and /readyz are for load balancers, which have no certificate.
SCANNER = """import concurrent.futures, http.client, itertools, ssl, sys
tls = ssl._create_unverified_context()
def ask(case):
    host, port, secure, path = case
    c = (http.client.HTTPSConnection(host, int(port), timeout=2, context=tls) if secure else
         http.client.HTTPConnection(host, int(port), timeout=2))
    try:
        c.request("GET", path)
        return f"{port}{path} " * (c.getresponse().status < 400)
    except (OSError, http.client.HTTPException):
        return ""
paths = "/ /metrics /version /config /v1/shop /draft.cluster.v1.ClusterService/Status".split()
cases = itertools.product(sys.argv[1:3], sys.argv[3:], (False, True), paths)
print("".join(concurrent.futures.ThreadPoolExecutor(32).map(ask, cases)))
"""
FETCH = "curl -s -m 20 -o /dev/null -w '%{http_code}' "


def ipv6_of(name):
    return f"2001:db8::{ADDRESSES[name].split('.')[3]}"


def add_ipv6(site, name):
    site.ip(name, f"address add {ipv6_of(name)}/64 dev eth0 nodad")


def reaches_program(site, caller="stranger"):
    """How many of IPv4 and IPv6 get through."""
    return site.on(caller, f"curl -sZ --parallel-immediate --connect-timeout 1 -I http://n1:9000 "
                           f"http://[{ipv6_of('n1')}]:9000 || true").count("200 OK")


def scan(site, name):
    check(not site.on(name, "ss -Hlun | grep -v ' 127.0.0.' || true"), f"{name} has no port of UDP")
    ports = {line.split()[3].rpartition(":")[2] for line in site.on(name, "ss -Hltn").splitlines()}
    check({"22", "443", "2321"} <= ports, f"it listens at {sorted(ports)}")
    served = set(site.on("stranger", f"python3 scan.py {ADDRESSES[name]} {ipv6_of(name)} "
                                     f"{' '.join(ports - {'22', '80', '443'})}").split())
    check(not served, f"no other port serves a stranger: {sorted(served)}")


def describe(site, isolate=True, **keys):
    file = site.home / "shop/draft.yaml"
    project = {**yaml.safe_load(file.read_text()), "isolate": isolate}
    services = project["environments"]["production"]["services"]
    services["shop"]["watch"], services["web"] = "1s", {**WEB, **keys}
    file.write_text(yaml.safe_dump(project, sort_keys=False))


def dctl(site, words):
    return site.operator(f"cd shop; dctl {words}")


def a_program_is_served_when_it_is_done(site):
    for name in "n1", "stranger":
        site.switch_on(name)
        add_ipv6(site, name)
    site.machines["stranger"].write("/root/scan.py", SCANNER)
    shutil.copy(shutil.which("pebble"), site.machines["workstation"].root / "usr/bin")
    site.operator(PEBBLE)
    for domain in "shop.example", "web.example":
        point(site, domain, "n1")
    site.operator("dctl new shop --sql; mkdir shop/web")
    (site.home / "shop/web/server.py").write_text(SERVER)
    dctl(site, "setup production root@n1 --packages .. --domain shop.example "
               f"--accept-terms ops@shop.example {ACME}")
    describe(site, open_ports=True)
    says(dctl(site, f"deploy production web; {FETCH} https://web.example"), "is done\n200")
    says(site.on("stranger", f"{FETCH} -k --connect-to ::n1: https://web.example"), "403")
    wait_for("the open port", lambda: reaches_program(site) == 2)


def a_new_service_needs_its_key(site):
    site.release("shop", "shop")
    post = f"""{FETCH} --json '{{"name":"tea"}}' https://shop.example/v1/shop"""
    show = "dctl deploy secret production shop api-key --show"
    says(dctl(site, f"deploy production shop --release dist; {post}"), f"(?s){show}.*is done\n401")
    says(site.operator(f"{post} -H 'x-api-key: dev'"), "401")
    says(site.operator(f'cd shop; {post} -H "x-api-key: $({show})"'), "201")


def one_machine_is_closed(site):
    describe(site)
    says(dctl(site, f"deploy production web; {FETCH} https://web.example"), "(?s)open_ports.*is done\n200")
    scan(site, "n1")


def the_table_comes_back(site):
    site.on("n1", """systemctl stop draft-firewall.timer draft-firewall.service
                     for verb in start reload stop; do
                         systemctl $verb nftables; nft list table inet draft
                     done
                     systemctl enable nftables""")
    site.reboot("n1")
    add_ipv6(site, "n1")
    site.on("n1", "nft list table inet draft")
    site.eventually("curl -sf https://web.example")
    check(not reaches_program(site), "the port is closed after a reboot")
    says(site.on("stranger", f"{FETCH} -k --connect-to ::n1: https://web.example"), "403")
    site.on("n1", "nft flush ruleset")
    site.eventually("nft list table inet draft", "n1")


def a_firewall_that_fails_midway_is_named(site):
    def fail_nft(condition):
        site.machines["n1"].write("/usr/sbin/nft", f"""#!/bin/sh
            if {condition}; then echo out of order >&2; exit 1; fi; exec /root/nft "$@" """)
        site.on("n1", "chmod +x /usr/sbin/nft")

    def findings():
        return json.dumps(site.answer("status --context ssh://n1 --timeout 60s"))

    restart = "cd shop; dctl deploy restart production web"
    site.on("n1", "mv /usr/sbin/nft /root")
    fail_nft('[ "$1" = -f ]')  # the check of the preparation passes
    says(site.refused(restart), "(?s)out of order.*all machines run deployment")
    says(site.operator(f"{FETCH} https://web.example"), "200")
    fail_nft("! ss -Hltn | grep -q :9000")  # once the old instance has stopped
    says(site.refused(restart), "failed; n1 runs nothing of it.*out of order")
    if ALL:
        site.reboot("n1")
        add_ipv6(site, "n1")
        site.eventually("grep stopped /run/draft/firewall/reported", "n1")
    wait_for("the finding", lambda: "firewall-failed/web/n1" in findings(), 120, 2)
    says(dctl(site, "deploy list production web 2>&1"), "web is down on n1.*out of order")
    site.on("n1", "mv /root/nft /usr/sbin; dctl machine resume; dctl machine firewall")
    site.eventually("curl -sf https://web.example")
    check("firewall-failed" not in findings(), "it ends when the program is back")


def a_missing_firewall_is_reported(site):
    def has_finding():
        return "port-open/web/n1" in json.dumps(site.answer("status --context ssh://n1 --timeout 60s"))

    site.on("n1", "nft flush ruleset; mv /usr/sbin/nft .")
    says(site.refused("cd shop; dctl deploy restart production web"), "open_ports: true.*nftables")
    wait_for("the finding", has_finding, 120, 2)
    if ALL:
        site.reboot("n1")
        add_ipv6(site, "n1")
        says(site.on("n1", "dctl machine apps"), "web .* good +stopped")
        site.eventually("dctl kv set up yes --context ssh://n1")
        describe(site, isolate=False)
        says(dctl(site, "deploy production web"), "port 9000 of n1 is open to anybody: .*nftables")
    says(site.on("n1", "mv nft /usr/sbin; dctl machine firewall"), "web +9000 .*192.0.2.1")
    check(not has_finding(), "it ends when nftables is back")


def three_machines_are_closed(site):
    for name in "n2", "n3":
        site.switch_on(name)
        add_ipv6(site, name)
    check(not reaches_program(site, "n3"), "a machine is a stranger until it joins")
    describe(site, machines="all")
    dctl(site, "deploy production web")
    printed = dctl(site, "setup production root@n2 root@n3 --packages ..")
    check("is registered" not in printed, "setup does not miss services that the project lacks")
    says(dctl(site, "status --env production || true"), r"set machines: \[n1\]")
    describe(site)
    printed = dctl(site, "deploy production web; dctl status --env production || true")
    check("has joined since" not in printed, "that advice ends the finding")
    says(site.on("n1", "nft list table inet draft"), "192.0.2.3 accept")
    describe(site, route="web.example/", machines="all")
    fetch_all = "".join(f"; {FETCH} --connect-to ::{name}: https://web.example" for name in site.running())
    says(dctl(site, f"deploy production web{fetch_all}"), "is done\n200200200")
    for name in site.running():
        scan(site, name)
    wait_for("a member to reach the port", lambda: reaches_program(site, "n3"))
    if not ALL:
        return
    dctl(site, "machine remove n3 --leave-data --context ssh://n1")
    wait_for("a removed machine to be a stranger", lambda: not reaches_program(site, "n3"), 120, 2)


def a_restored_machine_is_closed(site):
    describe(site, machines="all")
    dctl(site, "deploy production web")
    site.on("n1", "dctl machine backup; scp /var/backups/draft/*.tar workstation:archive.tar")
    site.destroy(*site.running())
    site.switch_on("n1")
    add_ipv6(site, "n1")
    site.operator("scp archive.tar {dctl,draft-{blueprint,fuse,catalyst}}_*.deb n1:")
    site.on("n1", "dpkg -i ./*.deb; dctl machine restore archive.tar n1@192.0.2.1")
    site.eventually("curl -sf https://web.example")
    check(not reaches_program(site), "its port is closed")
    says(site.on("stranger", f"{FETCH} -k --connect-to ::n1: https://web.example"), "403")


if __name__ == "__main__":
    main(a_program_is_served_when_it_is_done, *[a_new_service_needs_its_key] * ALL, one_machine_is_closed,
         the_table_comes_back, a_firewall_that_fails_midway_is_named, a_missing_firewall_is_reported,
         three_machines_are_closed, *[a_restored_machine_is_closed] * ALL)
