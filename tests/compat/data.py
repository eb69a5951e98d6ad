#!/usr/bin/python3
"""Today's programs open the data of earlier releases, and dctl prints all that it printed then."""
import glob
import json
import os
import signal
import subprocess
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "e2e", "lib"))
from e2e import Failed, check, dctl, main, processes  # noqa: E402

VOLATILE = {"members", "rate", "problems", "delivered", "redelivered"}  # counted since the start
OWN_RECORDS = {"leader", "fuse_address"}  # the services write these anew at each start
READS = {
    "kv-list.json": ("blueprint", ["kv", "list"]),
    "kv-get.json": ("blueprint", ["kv", "get", "k001"]),
    "routes.json": ("fuse", ["routes", "list"]),
    "routes-history.json": ("fuse", ["routes", "history", "api"]),
    "streams.json": ("catalyst", ["streams", "list"]),
    "groups.json": ("catalyst", ["groups", "list"]),
    "events.json": ("catalyst", ["events", "consume", "orders", "--from", "earliest",
                                 "--until-end"]),
    "events-small.json": ("catalyst", ["events", "consume", "small", "--from", "earliest",
                                       "--until-end"]),
}
ONCE = "events produce --stream once --type t --source /shop --id the-one {}"


def documents(text):
    """All JSON documents of an output, without the records that services write for themselves."""
    decoder, at, found = json.JSONDecoder(), 0, []
    while at < len(text):
        value, at = decoder.raw_decode(text, at)
        if isinstance(value, list):
            value = [v for v in value if not (isinstance(v, dict) and v.get("key") in OWN_RECORDS)]
        found.append(value)
        while at < len(text) and text[at].isspace():
            at += 1
    return found


def missing(old, new, where="$"):
    """The first place where `old` is not part of `new`, or None."""
    if isinstance(old, dict) and isinstance(new, dict):
        for key in old.keys() - VOLATILE:
            if key not in new:
                return f"{where}.{key} is gone"
            found = missing(old[key], new[key], f"{where}.{key}")
            if found:
                return found
        return None
    if isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        return next((found for i, (a, b) in enumerate(zip(old, new))
                     if (found := missing(a, b, f"{where}[{i}]"))), None)
    return None if old == new else f"{where}: {str(old)[:80]!r}, now {str(new)[:80]!r}"


def start(running, directory):
    """The three services on their stored directories."""
    def one(name, *flags):
        made = processes.service(name, flags, directory=directory)
        return running.add(made).start()

    blueprint = one("blueprint")
    entry = f"--service.entrypoint=http://{blueprint.address}"
    return {"blueprint": blueprint, "catalyst": one("catalyst", entry),
            "fuse": one("fuse", entry, "--fuse.haproxy.enabled=false")}


def compare(running, archive):
    directory = running.directory("compat")
    subprocess.run(["tar", "-xJf", archive, "-C", directory], check=True)
    services = start(running, directory)
    for name, (service, words) in READS.items():
        expected = f"{directory}/expected/{name}"
        if not os.path.exists(expected):
            continue
        got = dctl(services[service].address, *words, "-o", "json")
        if got.code != 0:
            raise Failed(f"dctl {' '.join(words)}: {got.err.strip()}")
        with open(expected, encoding="utf-8") as f:
            found = missing(documents(f.read()), documents(got.out))
        check(found is None, f"dctl {' '.join(words)}: " + (found or "all that it printed then"))
    once = ["streams", "get", "once", "-o", "json"]
    if dctl(services["catalyst"].address, *once).code == 0:  # older sets have none
        sent = dctl(services["catalyst"].address, *ONCE.split())
        last = json.loads(dctl(services["catalyst"].address, *once).out)["last_sequence"]
        check(sent.code == 0 and last == 1, "a purged event is still known as a duplicate")


def data_of_earlier_releases_opens_whole(running):
    archives = sorted(glob.glob(f"{HERE}/*/*.tar.xz"))
    check(archives, f"there are {len(archives)} sets of stored data")
    for archive in archives:
        check(True, os.path.relpath(archive, HERE))
        compare(running, archive)


def a_difference_is_seen(_):
    """The comparison can fail."""
    check(missing({"a": [1, {"b": 2}]}, {"a": [1, {"b": 2, "new": 3}]}) is None, "new members are fine")
    for old, new in (({"a": 1}, {}), ([1, 2], [1]), ({"a": [{"b": 2}]}, {"a": [{"b": 3}]}), (1, "1")):
        check(missing(old, new), f"{old} against {new}: {missing(old, new)}")


def store_some_of_everything(services):
    def do(service, line, *more):
        done = dctl(services[service].address, *line.split(), *more)
        check(done.code == 0, f"dctl {line} {done.err}")

    for key, value in (("k001", "first"), ("k001", "second"), ("gone", "x"), ("ä/ö ü", 'a"\n\\€'),
                       ("large", "v" * 100000)):
        do("blueprint", "kv set", key, value)
    do("blueprint", "cluster backup", f"{services['blueprint'].directory}/backup")  # a checkpoint
    do("blueprint", "kv del gone")
    do("blueprint", "kv set prefix/a x")
    do("blueprint", "kv del --prefix prefix/ --yes")
    do("fuse", "routes add api --prefix /api/ --service shop")
    do("fuse", "routes add api --prefix /api/ --service shop=90 --service shop-next=10")
    do("catalyst", "streams create orders --take type=order.>")
    do("catalyst", "streams create small --take type=small.> --max-events 50")
    do("catalyst", "groups create orders/billing --from earliest")
    do("catalyst", 'events produce --type order.placed --source /shop -n 60 {"amount":5}')
    do("catalyst", "events consume orders --group billing -n 60")
    do("catalyst", 'events produce --type order.paid --source /shop -n 140 {"amount":5}')
    do("catalyst", "events produce --type small.one --source /shop -n 80 {}")
    do("catalyst", "streams create once --dedupe 3650d")
    do("catalyst", ONCE)
    do("catalyst", "streams purge once")
    do("catalyst", "streams create last")  # its commit follows that of the purged event's fingerprint


def make(running):
    """A new set from today's programs, in the folder that DRAFT_COMPAT_NEW names."""
    folder = f"{HERE}/{os.environ['DRAFT_COMPAT_NEW']}"
    os.makedirs(folder, exist_ok=True)
    for name, how in (("stopped", signal.SIGTERM), ("killed", signal.SIGKILL)):
        directory = running.directory("compat")
        services = start(running, directory)
        store_some_of_everything(services)
        os.mkdir(f"{directory}/expected")
        for file, (service, words) in READS.items():
            with open(f"{directory}/expected/{file}", "w", encoding="utf-8") as f:
                f.write(dctl(services[service].address, *words, "-o", "json").out)
        for service in reversed(services.values()):
            service.stop(how)
        subprocess.run(["tar", "-cJf", f"{folder}/{name}.tar.xz", "-C", directory, "blueprint",
                        "catalyst", "expected"], check=True)


if "DRAFT_COMPAT_NEW" in os.environ:
    main(make)
main(a_difference_is_seen, data_of_earlier_releases_opens_whole)
