#!/usr/bin/python3
"""Stored data take new members: those of a release whose members were fixed, and those of a node that
joined a cluster and was left alone in it."""
import glob
import os
import subprocess
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "e2e", "lib"))
from e2e import check, client, dctl_ok, main, refused  # noqa: E402
from growing import Members  # noqa: E402


def open_set(m, archive, name):
    old = m.make(name)
    os.mkdir(old.data, 0o700)
    subprocess.run(["tar", "-xJf", archive, "-C", old.data, "--strip-components=1", "blueprint"], check=True)
    m.nodes.append(old.start())
    return old


def grow(running, archive, name, key):
    """Returns the number of the new member."""
    m = Members(running)
    old = open_set(m, archive, name)
    m.row(name)  # a node with a member table takes its new name only when it leads
    value = dctl_ok(old.address, "kv", "get", key).out
    new = m.add("new")
    m.wait_voters(name, "new")
    m.remove(old)
    m.wait_voters("new")
    check(value and dctl_ok(new.address, "kv", "get", key).out == value,
          f"{os.path.relpath(archive, HERE)} moves to a new node")
    return m.row("new")["number"]


def a_lone_node_of_a_host_grows(running):
    grow(running, f"{HERE}/c907a7e/killed.tar.xz", "renamed", "k001")


def a_member_table_opens(running):
    archives = sorted(glob.glob(f"{HERE}/*/members/*.tar.xz"))
    check(archives, f"there are {len(archives)} sets with a member table")
    for archive in archives:
        check(grow(running, archive, "n3", "after") == 4, "the numbers go on")


def set_once(node, key, text="once"):
    with client(node.address) as c:
        return c.set(key, text, expected=0, metadata=[("draft-request-id", key)])


def request_ids_keep_their_digests(running):
    node = open_set(Members(running), f"{HERE}/b46c4ca/members/killed.tar.xz", "n3")
    for key in ("in-the-checkpoint", "in-the-log"):
        check(set_once(node, key).meta.version == 1, f"{key}: a repetition gets the first answer")
        refused(lambda key=key: set_once(node, key, "twice"), "INVALID_ARGUMENT", "another request",
                "another request with that id")


def make(running):
    """A new set from today's programs. Both the checkpoint and the log hold changes of members, and
    a request id."""
    folder = f"{HERE}/{os.environ['DRAFT_COMPAT_NEW']}/members"
    os.makedirs(folder, exist_ok=True)
    m = Members(running, flags_of=lambda name: ["--raft.segment_size=1MiB"])
    n1, n2, n3 = m.begin(), m.add("n2"), m.add("n3")
    m.wait_voters("n1", "n2", "n3")
    m.remove(n1)
    set_once(n3, "in-the-checkpoint")
    dctl_ok(n3.address, "cluster", "backup", f"{n3.directory}/backup")
    m.remove(n2)
    set_once(n3, "in-the-log")
    dctl_ok(n3.address, "kv", "set", "after", "the changes")
    n3.kill()
    subprocess.run(["tar", "-cJf", f"{folder}/killed.tar.xz", "-C", n3.directory,
                    "--transform=s/^n3/blueprint/", "n3"], check=True)


if "DRAFT_COMPAT_NEW" in os.environ:
    main(make)
main(a_lone_node_of_a_host_grows, a_member_table_opens, request_ids_keep_their_digests)
