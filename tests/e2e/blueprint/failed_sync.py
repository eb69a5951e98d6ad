#!/usr/bin/python3
"""A sync that fails, on a real file system. It ends the process; the kernel goes on to return what was
not written and counts it as written. What the next process acknowledges must survive a loss of power."""
import lib  # noqa: F401
from e2e import check, client, main, note, processes, status_of, wait_for
from small_disk import MIB, Failing, private_mounts

FLAGS = ["--raft.segment_size=1MiB", "--raft.reserve=4MiB", "--raft.store_size=32MiB"]
LARGE = "v" * 60000


def what_is_acknowledged_after_a_failed_sync_survives_a_power_loss(running):
    cluster = running.add(processes.Cluster(1, FLAGS, start=False))
    disk = running.add(Failing(f"{cluster.directory}/disk", 96 * MIB))
    node = cluster.nodes[0]
    node.data = f"{cluster.directory}/disk/data"
    cluster.start()
    processes.expect_crash("sync segment 1")
    with client(node.address) as c:
        c.set("before", "x")
        disk.break_file(f"{node.data}/consensus/journal/0000000000000001.seg")
        code, _ = status_of(lambda: c.set("large", LARGE, seconds=20))
        note(f"a write while nothing can be synced: {code}")
        check(code != "OK", "what cannot be synced is not acknowledged")
    wait_for("the end of the process", lambda: not node.alive())
    disk.mend()
    node.spawn().listening()
    with client(node.address) as c:
        wait_for("a write", lambda: status_of(lambda: c.set("after", "y"))[0] == "OK")
        check(True, "with room again it starts and takes writes")
        disk.after_power_loss(f"{cluster.directory}/later")
    node.kill()
    node.data = f"{cluster.directory}/later/data"
    node.spawn().listening()
    with client(node.address) as c:
        found = wait_for("reads", lambda: read_all(c))
        check({"before", "after"} <= set(found), "all that was acknowledged survived a power loss")


def read_all(c):
    code, answer = status_of(lambda: c.records("", page=10))
    return answer[0] if code == "OK" else None


private_mounts()
main(what_is_acknowledged_after_a_failed_sync_survives_a_power_loss)
