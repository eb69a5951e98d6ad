#!/usr/bin/python3
"""The shop and the rest of the platform work under the access rules that dctl setup switches on."""
import json
import shutil

from lab import check, main, says
from isolation import all_is_well, dctl
from processes import BIN, SOURCE

EVENTS = {"rights": ["produce,consume streams shop"]}
ENTRY = "curl -sSk --fail-with-body https://n1"
DNS = r"""python3 -c '
import socket
s = socket.socket(type=socket.SOCK_DGRAM)
s.settimeout(10)
s.sendto(b"id\0\0\0\1\0\0\0\0\0\0\6orders\5draft\0\0\1\0\1", ("192.0.2.1", 2253))
assert socket.inet_aton("192.0.2.1") in s.recv(512)'"""


def describe(site, **keys):
    services = {name: {"ports": [8090 + 10 * i, 8092 + 10 * i], "watch": "2s", **keys.get(name, {})}
                for i, name in enumerate(("catalog", "billing", "orders", "renderer"))}
    platform = [{"name": name, "command": name} for name in ("catalyst", "draco", "drasi", "console")]
    (site.home / "shop/draft.yaml").write_text(json.dumps({
        "name": "shop", "isolate": True, "services": platform,
        "environments": {"production": {"hosts": {"n1": "root@n1"}, "services": services}}}))


def the_platform_is_set_up(site):
    site.switch_on("n1")
    shutil.copytree(f"{SOURCE}/examples/shop", site.home / "shop",
                    ignore=shutil.ignore_patterns("build", "data", "dist"))
    describe(site)
    site.release("shop")
    site.operator("""cd shop; dctl setup production --packages ..
        dctl streams create shop --take 'type=order.>' --take 'type=invoice.>' --env production
        echo 'agents: [app-renderer]' >>deploy/invoice.yaml
        dctl extensions publish -f deploy/invoice.yaml --env production
        dctl queries apply -f deploy/revenue.yaml --env production""")
    site.on("n1", r"""cd /etc/draft; sed -i '/^service.network.operators/s/]/, app-billing]/' draco.yaml
        printf 'blueprint.dns.%s\n' 'port: 2253' 'address: 192.0.2.1' >>blueprint.yaml
        printf 'catalyst.%s\n' 'sites.port: 2620' 'sites.address: 0.0.0.0' 'sites.public: [n1:2620]' \
            'devices.port: 2520' >>catalyst.yaml
        systemctl restart draft-blueprint draft-catalyst draft-draco""")
    all_is_well(site)


def the_shop_sells_once_it_has_its_stream(site):
    describe(site)
    says(site.refused("cd shop; dctl deploy production --release dist"),
         r'give billing rights: \["consume streams shop"\]')
    describe(site, billing=EVENTS, orders=EVENTS)
    site.operator("cd shop; dctl deploy production --release dist")
    dctl(site, """call catalog/Put -s catalog \
        -d '{"sku":"tea","name":"Tea","price":{"currency":"EUR","cents":450}}'""")
    site.eventually(ENTRY + """/orders --json '{"customer":"Ada","lines":[{"sku":"tea","quantity":2}]}' >o""")
    site.eventually(ENTRY + "/orders/$(jq -r .id o) | jq -e .invoice")
    site.eventually("cd shop; dctl queries rows revenue --env production | grep Ada")
    check(True, "Draco has rendered the invoice, and Drasi has counted the order")


def dns_prometheus_and_the_console_see_the_services(site):
    site.eventually(DNS, "n1")
    dctl(site, "machine certificate prometheus --to /root/tls")
    curl = "curl -sS --fail-with-body --cacert ca.pem --cert {0}.pem --key {0}.key https://192.0.2.1"
    prometheus = f"cd /root/tls; {curl.format('prometheus')}"
    says(site.on("n1", f"{prometheus}:2321/prometheus/targets"), '"orders"')
    says(site.on("n1", f"{prometheus}:8111/metrics"), "chassis_access_rules 2")
    says(dctl(site, "call -s console ConsoleService/Overview -d {}"), "orders")


def a_site_and_a_device_send_events(site):
    site.switch_on("n2")
    dctl(site, "sites class set till --up readings; dctl kv set site/till-1/tax 7")
    site.machines["n2"].write("/root/site", dctl(site, "sites add till-1 --class till 2>/dev/null") + "\n")
    site.operator("scp -O dctl_*.deb draft-{blueprint,catalyst}_*.deb root@n2:")
    site.on("n2", "dpkg -i *.deb; dctl sites join site")
    site.eventually("dctl kv get tax && dctl events produce --stream readings --type closed {}", "n2")
    says(dctl(site, "events consume readings --from earliest -n 1 --timeout 60s -o json"), "till-1")
    key = json.loads(dctl(site, "devices add sensor -o json 2>/dev/null"))["key"]
    shutil.copy(f"{BIN}/sensor", site.machines["n1"].root / "root")
    site.on("n1", f"systemd-run -E DRAFT_KEY={key} -E DRAFT_IDENTITY=sensor/1 -E DRAFT_HOST=192.0.2.1 "
                  "-E DRAFT_MEMORY=/root/memory /root/sensor")
    says(dctl(site, "events consume default --from earliest -n 1 --timeout 60s -o json"), "/devices/")


def backups_and_notifications_work(site):
    site.on("n1", "systemctl start draft-backup")
    all_is_well(site)
    check(dctl(site, "access denied --commands") == "", "nothing was denied")
    site.on("n1", "dctl machine notify --command 'logger -t alarm' --expect absent --begin-after 1s")
    site.eventually("dctl machine notify --run; journalctl -t alarm | grep absent", "n1")


if __name__ == "__main__":
    main(the_platform_is_set_up, the_shop_sells_once_it_has_its_stream,
         dns_prometheus_and_the_console_see_the_services, a_site_and_a_device_send_events,
         backups_and_notifications_work)
