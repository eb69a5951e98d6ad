#!/usr/bin/python3
"""Every member of Draco keeps every file: dead machines, full disks, damage, and earlier files."""
import glob
import json
import os
import signal
import sys
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from certificates import Authority, Files  # noqa: E402
from draco import restart_later, start_cluster  # noqa: E402
from draco_files import (ODD, SMALL, Run, Upload, at, await_sweep, await_takeover, download,  # noqa: E402
                         partial, put, queued, upload)
from e2e import check, main, processes, release_only, wait_for  # noqa: E402
from growing import Members  # noqa: E402
from small_disk import MIB  # noqa: E402

FULL = "--draco.objects.reserve=1000000GiB"


def three(running, *flags):
    cluster = start_cluster(running, 3, [*SMALL, *flags])
    await_takeover(cluster)
    return cluster


def copies(node, it):
    return glob.glob(f"{node.data}/objects/{it.id}/*-*")


def holds(node, it, *contents):
    try:
        return sorted(Path(path).read_bytes() for path in copies(node, it)) == sorted(contents)
    except FileNotFoundError:
        return False


def problem(node):
    return json.loads(processes.http(node.url("/readyz"))[2]).get("problems", {}).get("objects", "")


def a_file_outlives_the_instance_that_took_it(running):
    cluster, content = three(running), os.urandom(3 * MIB + 1)
    taker, other = cluster.followers()
    it = Run(taker, [ODD, "empty"])
    check("/objects/~/" in it.url(ODD), "any instance will do")
    check(upload(it.url("empty"), b"") == upload(it.url(ODD), content) == 201, "two uploads")
    taker.kill()
    processes.rmtree(taker.data)
    it.node = other
    check(it.go_on()[0] == 202, "Continue finds them")
    files = it.take()["files"]
    for node in cluster.living():
        url = at(node, files[ODD]["url"])
        check(download(url) == content == download(url.replace("/~/", f"/{taker.name}/")),
              f"{node.name} serves it")
        check(download(at(node, files["empty"]["url"])) == b"", "and the empty one")
        wait_for("its own copies", lambda n=node: holds(n, it, b"", content))
    next(node for node in cluster.living() if node is not other).kill()
    check(download(at(other, files[ODD]["url"])) == content, "a download needs no majority")


def replaced_late_and_broken_uploads_leave_nothing(running):
    cluster = three(running, "--draco.objects.sweep-interval=200ms", "--draco.objects.restore-grace=0s")
    a, b, c = cluster.nodes
    it = Run(a)
    for content in (b"first", b"input"):
        upload(it.url(), content)
        wait_for("only this file", lambda new=content: all(holds(node, it, new) for node in cluster.nodes))
    slow, broken = (Upload(at(b, it.url())).send(bytes(MIB)) for _ in range(2))
    wait_for("bytes at all instances", lambda: all(len(partial(node)) == 2 for node in cluster.nodes))
    broken.socket.close()
    check(it.go_on()[0] == 202 and slow.send(b"").status() == 409, "Continue at one, the upload at another")
    url = it.take()["files"]["in"]["url"]
    check(all(download(at(node, url)) == b"input" for node in cluster.nodes), "the input stays")
    wait_for("no partial file", lambda: not any(map(partial, cluster.nodes)))
    extra = next(node for node in (a, c) if len(copies(node, it)) == 2)
    await_sweep(extra)
    check(len(copies(extra, it)) == 2, "a file without a row may still get one")
    restart_later(extra, 3700)
    wait_for("its removal after an hour", lambda: holds(extra, it, b"input"), 90)


def an_instance_relays_and_fetches_what_it_lacks(running):
    cluster, content = three(running), os.urandom(2 * MIB + 5)
    away, other = cluster.followers()
    away.stop()
    it, url = queued(other, content)
    away.spawn([FULL]).listening().wait_ready()
    wait_for("the count", lambda: away.metric("draco_objects_missing_files") == 1, every=0.1)
    check(download(at(away, url)) == content and not copies(away, it), "with a full disk it relays")
    check(download(at(away, url), Range="bytes=300000-900000") == content[300000:900001], "also a range")
    away.stop()
    away.start()
    wait_for("the file", lambda: holds(away, it, content), 90)
    wait_for("the count's end", lambda: away.metric("draco_objects_missing_files") == 0, every=0.1)


def a_file_that_no_majority_takes_is_refused(running):
    cluster = three(running)
    a, b, c = cluster.nodes
    it = Run(a)
    for node, status in ((b, 201), (c, 507)):
        node.stop()
        node.spawn([FULL]).listening().wait_ready()
        check(upload(it.url(), b"%d" % status) == status, f"with the disk of {node.name} full: {status}")
    check(it.go_on()[0] == 202 and download(it.take()["files"]["in"]["url"]) == b"201", "the first one stays")


@release_only("it measures memory")
def an_instance_that_hangs_holds_up_no_upload(running):
    cluster = three(running, "--draco.objects.peer-timeout=1h")
    hung, taker = cluster.followers()
    it, nodes = Run(taker), [node for node in cluster.nodes if node is not hung]
    upload(it.url(), bytes(4 * MIB))
    before, most = [node.server.memory()["RssAnon"] for node in nodes], 0
    hung.server.freeze()
    try:
        stream = Upload(it.url())
        for _ in range(48):
            stream.send(bytes(MIB))
            most = max(most, *(n.server.memory()["RssAnon"] - b for n, b in zip(nodes, before)))
        check(stream.send(b"").status() == 201 and most < 16 * MIB, f"48 MiB took {most // 1024} KiB")
    finally:
        hung.server.process.send_signal(signal.SIGCONT)
    wait_for("its copy", lambda: holds(hung, it, bytes(48 * MIB)), 90, every=0.3)


def a_damaged_copy_is_not_served_and_is_fetched_again(running):
    cluster, content = three(running, "--draco.objects.sweep-interval=200ms"), os.urandom(1000)
    a, b, c = cluster.nodes
    it, url = queued(a, content)
    wait_for("all copies", lambda: all(holds(node, it, content) for node in cluster.nodes))
    for node in (a, b):
        Path(*copies(node, it)).write_bytes(content[::-1])
    for node in (a, b):
        check(download(at(node, url)) == content, f"{node.name} sends no wrong byte")
        wait_for("the repair", lambda n=node: holds(n, it, content), 90)
    cluster.stop()
    for node in cluster.nodes:
        os.unlink(*copies(node, it))
    cluster.start()
    wait_for("the check", lambda: "lost files: 1" in problem(c), 90, every=0.1)
    check(download(at(c, url)) == 404 and it.id in c.output(), "a file that nobody has is named")


def damage_that_nobody_downloads_is_repaired(running):
    cluster, content = three(running, "--draco.objects.scrub-interval=200ms"), os.urandom(1000)
    a = cluster.nodes[0]
    it, _ = queued(a, content)
    wait_for("all copies", lambda: all(holds(node, it, content) for node in cluster.nodes))
    with open(*copies(a, it), "r+b") as f:
        f.write(content[::-1])
    wait_for("the repair", lambda: holds(a, it, content), 90)
    check("a file is damaged" in a.output(), "a copy with the right size and other bytes is fetched again")


def uploads_need_a_majority(running):
    cluster = three(running)
    a, b, c = cluster.nodes
    it = Run(a)
    stream = Upload(it.url()).send(bytes(MIB))
    wait_for("the upload", lambda: partial(b) and partial(c))
    b.kill()
    c.kill()
    check(stream.send(b"").status() == put(it.url(), b"x") == 503, "without one they are refused")
    wait_for("no file", lambda: not partial(a) and not copies(a, it))


def earlier_files_are_taken_over(running):
    """Instances that take their directories for shared keep files by path, as earlier releases did."""
    cluster = start_cluster(running, 3, SMALL, start=False)
    for node in cluster.nodes:
        node.flags += [f"--draco.objects.directory={node.data}/objects", "--draco.objects.shared"]
    cluster.start()
    a, b, c = cluster.nodes
    done, waiting, content = Run(a, [ODD]), Run(a), os.urandom(MIB)
    upload(done.url(ODD), content)
    upload(waiting.url(), b"abc")
    check(done.reversed(ODD) == content[::-1] and not copies(a, done), "files by path")
    url = done.result()["url"]
    for node in (b, c):
        node.stop()
        node.flags.pop()
        node.start()
    wait_for("the count", lambda: b.metric("draco_objects_takeovers_pending") == 1, 90, every=0.1)
    waiting.node = done.node = b
    check(upload(at(b, waiting.url()), b"x") == 404 and done.result()["url"].startswith(a.url("/objects/a/")),
          "until the first instance has done it, they are only there")
    a.stop()
    a.flags.pop()
    a.start()
    await_takeover(cluster)
    check(not glob.glob(f"{a.data}/objects/*/input/*") + glob.glob(f"{a.data}/objects/*/output/*/*"),
          "no file by path is left")
    a.kill()
    check(download(at(b, url)) == download(at(c, url)) == content[::-1], "an old URL works at the others")
    wait_for("a leader", cluster.leader)
    check(waiting.reversed() == b"cba", "an execution goes on there")
    wait_for("its copies", lambda: holds(b, done, content, content[::-1]))
    b.stop()
    b.spawn(["--draco.objects.shared"]).listening()
    check(download(at(b, url)) == content[::-1], "a directory that is shared later keeps its files")


def a_new_member_votes_when_it_has_all_files(running):
    full, content = [FULL], os.urandom(MIB)
    members = Members(running, "draco", lambda name: SMALL + full * (name == "n2"))
    first = members.begin()
    it, url = queued(first, content)
    waiting = Run(first)
    slow = Upload(waiting.url()).send(b"abc")
    check(os.path.exists(f"{first.data}/objects/{it.id}/input/in"), "a lone instance keeps files by path")
    wait_for("the upload", lambda: partial(first))
    second = members.add("n2")
    wait_for("the count", lambda: second.metric("draco_objects_missing_files") == 1, 90, every=0.1)
    done = members.dctl("promote", "n2")
    check(done.code != 0 and members.rows()["n2"]["learner"], f"it is not promoted: {done.err.strip()}")
    check(slow.send(b"").status() == 201, "an upload outlasts the change")
    second.stop()
    second.flags.remove(FULL)
    second.spawn().listening()
    members.wait_voters("n1", "n2")
    check(holds(second, it, content) and holds(second, waiting, b"abc"), "with room it fetches, and votes")
    members.remove(first)
    check(download(at(second, url)) == content, "the first one may go")


def files_travel_with_tls(running):
    directory, content = running.directory("tls"), os.urandom(MIB)
    files = Files(directory, "node", Authority(directory), "node")
    os.environ["SSL_CERT_FILE"] = files.ca
    cluster = start_cluster(running, 3, [*SMALL, *files.flags()], start=False)
    for node in cluster.nodes:
        node.url = lambda path, port=node.ports["http"]: f"https://127.0.0.1:{port}{path}"
        node.spawn()
    wait_for("the cluster", lambda: all(b"\ndraco_objects_takeovers_pending 0" in processes.http(
        node.url("/metrics"))[2] and processes.http(node.url("/readyz"))[0] == 200 for node in cluster.nodes),
        90, every=0.2)
    it, url = queued(cluster.nodes[0], content)
    check(url.startswith("https://") and sum(holds(node, it, content) for node in cluster.nodes) >= 2,
          "a majority has the file")
    wait_for("all copies", lambda: all(holds(node, it, content) for node in cluster.nodes))


main(a_file_outlives_the_instance_that_took_it, replaced_late_and_broken_uploads_leave_nothing,
     an_instance_relays_and_fetches_what_it_lacks, a_file_that_no_majority_takes_is_refused,
     an_instance_that_hangs_holds_up_no_upload, a_damaged_copy_is_not_served_and_is_fetched_again,
     uploads_need_a_majority, earlier_files_are_taken_over, a_new_member_votes_when_it_has_all_files,
     files_travel_with_tls, damage_that_nobody_downloads_is_repaired)
