#!/usr/bin/python3
"""The console's package on a machine of dctl machine, used from another network namespace."""
import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
import hosts  # noqa: E402

hosts.enter()
from e2e import check, main, wait_for  # noqa: E402
from hosts import ADDRESSES, shell  # noqa: E402
from machines import PATIENCE_S, blocks, dctl, machines  # noqa: E402
from web_console import KV, Browser, value  # noqa: E402

RECORD = {"key": "k", "value": value("v")}


def browser(certificate=None):
    return Browser(2300, ca="operator/ca.pem", certificate=certificate, host=ADDRESSES["n1"])


def answered(who, method):
    return wait_for(method, lambda: who.call("blueprint", f"{KV}/{method}", RECORD).status == 200, PATIENCE_S)


def install(host):
    shell("apt install ./dctl_1.deb ./draft-blueprint_1.deb ./draft-console_1.deb", host, 300)
    wait_for("its registration", lambda: "console" in shell("dctl services list || true", host), PATIENCE_S,
             every=0.2)


def the_console_follows_its_machine_into_tls(_):
    with machines("console"):
        install("n1")
        shell(f"HOME=/opt/root dctl machine init n1@{ADDRESSES['n1']}", "n1", 300)
        shell("ssh root@n1 tar -c -C /etc/draft operator | tar -x; dctl context import operator")
        check("127.0.0.1" not in shell("dctl services list"), "its registration at loopback is gone")
        operator, phone = browser(("operator/operator.pem", "operator/operator.key")), browser()
        check(answered(operator, "Set") and "warning" not in operator.own("Whoami").json(),
              "the operator's certificate works, and the console has the machine's rights")
        check(phone.ask("GET", "/").status == 403, "like every service there, it asks for a certificate")

        shell(blocks("console.md", "On machines")[0], "n1", 300)
        check(phone.call("blueprint", f"{KV}/Get", RECORD).status == 401,
              "opened as the guide says: no session, 401")
        link = wait_for("a link", lambda: dctl("console", "invite", "ann"), PATIENCE_S, every=0.2)["link"]
        check(link.startswith(f"https://{ADDRESSES['n1']}:2300/login#") and
              phone.sign_in(link).status == 200 and browser().sign_in(link).status == 401,
              "an invitation works once")
        check(answered(phone, "Get") and phone.call("blueprint", f"{KV}/Set", RECORD).status == 403,
              "a viewer reads, and cannot write")
        check(operator.call("blueprint", f"{KV}/Set", RECORD, {"origin": "https://other.test"}).status == 403,
              "a foreign page gets 403")

        install("n2")
        check("votes" in shell(f"dctl machine add n2@{ADDRESSES['n2']} --ssh root@n2", None, 300),
              "a console does not keep its machine from joining")


main(the_console_follows_its_machine_into_tls)
