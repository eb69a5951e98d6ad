#!/usr/bin/python3
"""A lost majority: --log-end and --recover, what they promise, and what clients notice."""
import os
import re
import shutil

import lib  # noqa: F401
from draco import start_cluster
from draco_files import SMALL, at, await_takeover, download, queued
from drasi import Rest, node as element
from e2e import check, client, dctl, main, processes, run, status_of, wait_for
from growing import Members


def write(node, *keys):
    """{key: revision} of what was acknowledged."""
    with client(node.address) as c:
        def put(key):
            code, answer = status_of(lambda: c.set(key, key))
            return code == "OK" and answer.meta.revision
        return {key: wait_for("a write", lambda k=key: put(k), 90) for key in keys}


def keys_of(node):
    with client(node.address) as c:
        records, revision = c.records("k/")
    return {key: meta.revision for key, (_, meta) in records.items()}, revision


def lose(*nodes):
    for node in nodes:
        node.kill()
    for node in nodes:
        shutil.rmtree(node.data)


def proof_of(node):
    done = run([*node.argv(), "--log-end"])
    found = re.fullmatch(rf"member \d '{node.name}' of cluster \w{{32}}: "
                         r"the log ends with entry \d+ of term \d+\n"
                         r"applied up to .*\nproof: (\S+)\n", done.out)
    check(done.code == 0 and found, f"--log-end: {done.out}{done.err}")
    return found[1]


def recover(node, *proofs):
    program, *flags = node.argv()
    return run([program, "--recover", *proofs, *flags])


def refused(done, words):
    check(done.code == 1 and words in done.err and not done.out, done.err.strip()[-250:])


def grow(running, node, name):
    members = Members(running, node.program, lambda _: SMALL)
    members.nodes.append(node)
    new = members.add(name)
    members.wait_voters(node.name, name)
    return new


def one_of_three_says_what_may_be_lost(running):
    cluster = running.cluster(3, SMALL)
    a, b, c = cluster.nodes
    kept = write(a, *(f"k/{i}" for i in range(20)))
    wait_for("the writes at c", lambda: status_of(lambda: keys_of(c))[0] == "OK")
    refused(recover(c), "another process")
    c.stop()
    lost = write(a, "k/lost")
    lose(a, b)
    done = recover(c)
    said = re.search(r"1 of 3 voters is here\n"
                     r"writes acknowledged after revision (\d+) \(20\S+Z\) may be lost\n"
                     r"new cluster \w{32}: member 3 'c' alone, at revision (\d+)\n", done.out)
    check(done.code == 0 and said, f"{done.out}{done.err}")
    check(max(kept.values()) <= int(said[1]) < lost["k/lost"], "all up to that revision is kept")
    refused(recover(c), "this node is the only voter")
    check(run([*c.argv(), "--verify"]).code == 0, "the directory is sound")
    c.start()
    check(keys_of(c)[0] == kept and write(c, "k/new")["k/new"] > int(said[2]) > 10**9, "revisions jump")
    with client(c.address) as connection:
        code, _ = status_of(lambda: next(connection.watch(start=lost["k/lost"] + 1, seconds=30)))
    check(code == "OUT_OF_RANGE", f"a watch that has seen a lost write ends: {code}")
    new = grow(running, c, "d")
    check(set(keys_of(new)[0]) == {*kept, "k/new"}, "a new member gets it all")


def two_of_four_lose_nothing(running):
    cluster = running.cluster(4, SMALL)
    a, b, c, d = cluster.nodes
    written = write(a, "k/first")
    wait_for("the write at d", lambda: status_of(lambda: keys_of(d))[0] == "OK")
    d.stop()
    written |= write(a, *(f"k/{i}" for i in range(20)))
    for node in (a, b, c):
        node.kill()
    shutil.rmtree(f"{c.data}/consensus/store")  # so all of its log is still to be applied
    of_b, of_c, of_d = map(proof_of, (b, c, d))
    refused(recover(d, of_c), "node 'c' has a longer log")
    refused(recover(c, of_d.replace("v1.4.", "v1.1.")), "is no proof of this cluster")
    longest, other = (b, of_c) if "longer log" in recover(c, of_b, of_d).err else (c, of_b)
    refused(recover(longest, other, of_d), "3 of 4 voters are here, which is a majority")
    done = recover(c, of_d, of_d)
    check(done.out.startswith("2 of 4 voters are here, and this node has the longest log\n"
                              "no acknowledged write is lost"), f"{done.out}{done.err}")
    check(keys_of(c.start())[0] == written, "that is true")
    d.spawn().listening()
    wait_for("the refusal of the old node", lambda: "another cluster" in c.output() + d.output())


def fuse_reads_its_routes_again(running):
    cluster = running.cluster(3, SMALL)
    a, b, c = cluster.nodes
    fuse = running.member("fuse", cluster)

    def add(name):
        wait_for(name, lambda: dctl(fuse.address, "routes", "add", name, "--prefix", f"/{name}/", "--service",
                                    name).code == 0 or name in routes(), 90, every=0.2)

    def routes():
        return set(re.findall(r"^(kept|lost|new)\b", dctl(fuse.address, "routes", "list").out, re.M))
    add("kept")
    wait_for("the route at c", lambda: status_of(lambda: keys_of(c))[0] == "OK")
    c.stop()
    add("lost")
    wait_for("both routes", lambda: routes() == {"kept", "lost"})
    lose(a, b)
    check(recover(c).code == 0, "a recovery")
    write(c.start(), *(f"k/{i}" for i in range(50)))
    wait_for("the end of the lost route", lambda: routes() == {"kept"}, 90, every=0.2)
    add("new")
    wait_for("the new route", lambda: routes() == {"kept", "new"}, every=0.2)


def draco_names_the_files_that_the_survivor_lacks(running):
    cluster = start_cluster(running, 3, SMALL)
    await_takeover(cluster)
    a, b, c = cluster.nodes
    _, kept = queued(c, b"kept")
    c.stop()
    c.spawn(["--draco.objects.reserve=1000000GiB"]).listening().wait_ready()
    it, lost = queued(a, b"lost")
    check(download(at(c, lost)) == b"lost", "c has the row of a file, and not the file")
    c.stop()
    lose(a, b)
    done = recover(c)
    check(re.findall(r"lacks the input 'in': (\S+)/", done.out) == [it.id] and "lacks: 1;" in done.out,
          f"{done.out}{done.err}")
    new = grow(running, c.start(), "d")
    check(download(at(new, kept)) == b"kept" and download(at(new, lost)) == 404,
          "a lost file does not keep a new member from voting")


def drasi_goes_on_with_its_queries(running):
    cluster = running.add(processes.Cluster(2, SMALL, start=False))
    for node in cluster.nodes:
        node.program = "drasi"
    cluster.start()
    a, b = cluster.nodes
    api = Rest(b)
    api.source("house")
    api.query("warm", "MATCH (r:Room) RETURN r.temp", ["house"])
    api.push("house", element("a", "Room", temp=7))
    wait_for("the row", lambda: api.rows("warm") == [{"temp": 7}])
    b.kill()
    lose(a)
    done = recover(b)
    check("no acknowledged write is lost" in done.out, f"{done.out}{done.err}")
    b.start()
    wait_for("the row", lambda: api.rows("warm") == [{"temp": 7}])


def only_a_replicated_service_with_data_is_a_survivor(running):
    node = running.add(processes.service("blueprint"))
    refused(run([*node.argv(), "--log-end"]), "no data in")
    check(not os.path.exists(node.data), "and none are made")
    done = recover(running.add(processes.service("fuse")))
    check(done.code == 2 and "not replicated" in done.err, done.err)


main(one_of_three_says_what_may_be_lost, two_of_four_lose_nothing, fuse_reads_its_routes_again,
     draco_names_the_files_that_the_survivor_lacks, drasi_goes_on_with_its_queries,
     only_a_replicated_service_with_data_is_a_survivor)
