#!/usr/bin/python3
"""Which of Blueprint's nodes probes a process. The test has a network of its own."""
import lib  # noqa: F401
import hosts
from e2e import check, dctl, main, wait_for
from probed import FAST, Page, register, until


def a_follower_probes_and_a_second_node_confirms(running):
    hosts.shell("ip link set lo up; ip address add 192.0.2.1/32 dev lo;"
                "ip address add 198.51.100.1/32 dev lo")
    cluster = running.cluster(3, ["--blueprint.health.networks=192.0.2.0/24"])
    page, foreign = running.add(Page("192.0.2.1")), running.add(Page("198.51.100.1"))
    page.status = lambda n: 200 if n % 4 == 0 else 500  # every fourth probe is the second opinion
    register(cluster.endpoint, "page", "--http", page.address, "--check", "http:/", *FAST)
    wait_for("a failure that the second node does not share", lambda: any(
        n.metric("blueprint_health_unconfirmed_total") for n in cluster.living()), 90)
    words = ("services", "register", "foreign", "--http", foreign.address, "--check", "http:/", *FAST)
    wait_for("a refusal of another machine's address",
             lambda: "blueprint.health.networks" in dctl(cluster.endpoint, *words).err)
    page.status = 500
    until(cluster.endpoint, "page", "unhealthy", "status 500")

    def prober():
        found = [n for n in cluster.living() if n.metric("blueprint_health_instances")]
        return len(found) == 1 and found[0] is not cluster.leader() and found[0]

    wait_for("one follower that probes", prober, 60).kill()
    page.status = 200
    until(cluster.endpoint, "page", "healthy")
    check(foreign.paths == [], "the other address was never probed")


if __name__ == "__main__":
    hosts.enter()
main(a_follower_probes_and_a_second_node_confirms)
