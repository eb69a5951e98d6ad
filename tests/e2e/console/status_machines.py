#!/usr/bin/python3
"""What dctl status and dctl machine list say of three machines, made of network namespaces."""
import json

import lib  # noqa: F401
import hosts
from e2e import check, main, processes, wait_for
from findings import finds
from lan import Lan, Service
from small_disk import MIB, Small


class Site:
    def __init__(self, running, prepare=lambda lan: None, flags=()):
        self.lan = running.add(Lan(flags, patient=("n2", "n3")))
        prepare(self.lan)
        for node in self.lan.nodes:
            running.add(node)
        self.lan.start()

    def finds(self, text, wanted, *words, **options):
        return finds(text, ",".join(node.address for node in self.lan.nodes), wanted,
                     f"--cluster-secret={self.lan.secret}", "--ignore=no-access-rules", *words, **options)

    def lists(self, text, one_may_fail, warning=""):
        def listed():
            done = self.lan.dctl(self.lan.nodes[0], "machine", "list", "-o", "json")
            return (done.returncode == 0 and json.loads(done.stdout)["one_may_fail"] == one_may_fail
                    and warning in done.stderr)
        check(wait_for(text, listed, 60, 0.3), text)


def a_voter_with_a_full_disk_does_not_count(running):
    small = running.add(Small(f"{running.directory('disk')}/small", 160 * MIB, MIB))

    def prepare(lan):
        lan.nodes[2].data = f"{small.path}/data"
    site = Site(running, prepare, ["--raft.segment_size=1MiB", "--raft.reserve=64MiB"])
    site.lists("any one machine may fail", True)
    small.fill(120 * MIB)
    site.lists("but not beside a full disk", False, "blueprint on n3 has no room for writes")
    small.free()
    site.lists("and again when there is room", True)


def a_broken_link_between_followers_is_named(running):
    site = Site(running)
    _, n2, n3 = site.lan.machines
    n2.cut_from(n3)
    site.lists("the leader must not fail", False, "blueprint on n2 has no connection with n3")
    site.finds("one finding names the link", ["link-down/n2/n3"])


def a_node_without_its_data_is_named(running):
    site = Site(running)
    node = site.lan.nodes[2]
    check(site.lan.dctl(site.lan.nodes[0], "kv", "set", "k", "v").returncode == 0, "a record")
    node.stop()
    (found,) = site.finds("a node is stopped", ["!node-down/blueprint/n3"])
    check(found["advice"].startswith("Start it"), found["advice"])
    processes.rmtree(node.data)
    node.spawn().listening()
    check(wait_for("its loss", lambda: "has lost its data" in site.finds(
        "it is not connected", ["!node-down/blueprint/n3"])[0]["text"], 60, 0.3), "it has lost its data")


def stopped_services_are_no_dead_machine(running):
    site = Site(running)
    lan = site.lan
    members = ",".join(f"{m.name}@{m.host}:2220" for m in lan.machines)
    brokers = [running.add(Service(m, "catalyst", [
        f"--raft.node-id={m.name}", f"--raft.members={members}", f"--raft.secret_file={lan.secret}",
        "--catalyst.replicated=true", *lan.security(m)], ports={"rpc": 2220})).spawn() for m in lan.machines]
    env = {"DRAFT_EVENTS_ENDPOINT": ",".join(broker.address for broker in brokers)}
    site.finds("all is well", [], env=env)
    brokers[2].stop()
    lan.nodes[2].stop()
    (found,) = site.finds("both are stopped on one machine", ["!machine-down/n3"], env=env)
    check(found["text"].startswith("No service runs") and found["reason"].endswith("blueprint, catalyst"),
          "which still answers")


def a_stopped_fuse_is_missed(running):
    site = Site(running)
    fuses = [running.add(Service(machine, "fuse", [site.lan.entrypoint(site.lan.nodes),
                                                   *site.lan.security(machine)])).spawn()
             for machine in site.lan.machines[:2]]
    ignored = ("--ignore=no-rights", "--ignore=unchecked")  # the secret goes only to Blueprint

    def missed(where):
        return site.finds("a Fuse is missed", ["service-missing/fuse"], *ignored)[0]["text"].endswith(where)
    check(wait_for("both", lambda: missed("on n3"), 60, 0.3), "on the machine that has none")
    fuses[1].stop()
    check(wait_for("its end", lambda: missed("on n2, n3"), 60, 0.3), "and where it was stopped")


hosts.enter()
main(a_voter_with_a_full_disk_does_not_count, a_broken_link_between_followers_is_named,
     a_node_without_its_data_is_named, stopped_services_are_no_dead_machine, a_stopped_fuse_is_missed)
