#!/usr/bin/python3
"""Stored access rules allow and refuse what they did: Blueprint's record, and a service's saved copy."""
import glob
import os
import subprocess
import sys
from pathlib import Path

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "e2e", "lib"))
import drasi  # noqa: E402
from e2e import VALUE, check, client, dctl_ok, main, processes, wait_for  # noqa: E402
from guarded import EVENTS, KV, Caller, event  # noqa: E402
from registered import Registered  # noqa: E402


def get(key):
    return f"{KV}/Get", {"key": key, "value": {"@type": VALUE}}


def read(stream):
    return f"{EVENTS}/Read", {"stream": stream}


def services(running, folder):
    blueprint = running.add(processes.service("blueprint", directory=folder))
    return blueprint, running.add(processes.service(
        "catalyst", [f"--service.entrypoint=http://{blueprint.address}"], directory=folder))


def drasi_node(running, folder, blueprint, catalyst):
    return running.add(processes.service("drasi", [f"--service.entrypoint=http://{blueprint.address}",
                                                   f"--brokers.catalyst.url=http://{catalyst.address}"],
                                         directory=folder)).start()


def the_mark_of_a_source_holds(running, node, blueprint):
    with client(blueprint.address) as registry:
        reader = running.add(Caller(Registered(registry, "reader").token))
    check(wait_for("Drasi's refusal", lambda:
                   b"on records '*'" in reader.http(node, "/v1/continuousQueries/letters/results")[2]),
          "a source is known to have taken a dead letter of a change")


def stored_rules_hold(running):
    archives = sorted(glob.glob(f"{HERE}/*/access_rules/*.tar.xz"))
    check(archives, f"there are {len(archives)} sets with access rules")
    for archive in archives:
        folder = running.directory("rules")
        subprocess.run(["tar", "-xJf", archive, "-C", folder], check=True)
        ann, bob = (running.add(Caller(Path(folder, f"{name}.token").read_text(encoding="ascii").strip()))
                    for name in ("ann", "bob"))
        blueprint, catalyst = services(running, folder)
        catalyst.start()
        check([ann.call(catalyst, *read("default"))[0], ann.call(catalyst, *read("billing"))[0],
               bob.call(catalyst, *read("default"))[0]] == ["OK", "PERMISSION_DENIED", "UNAUTHENTICATED"],
              "without Blueprint, the saved copy decides")
        if Path(folder, "with-origins").exists():
            check("on records '*'" in ann.call(catalyst, *read("morgue"))[1],
                  "the dead-letter stream of a deleted group is known to have changes")
        blueprint.start()
        check("billing/old" in dctl_ok(blueprint.address, "access", "denied").out, "the denial is remembered")
        check([ann.call(blueprint, *get("orders/1"))[0], ann.call(blueprint, *get("billing/1"))[0],
               bob.call(blueprint, *get("orders/1"))[0]] == ["OK", "PERMISSION_DENIED", "UNAUTHENTICATED"],
              "Blueprint enforces the role, and refuses the revoked token")
        if Path(folder, "with-expose").exists():
            dctl_ok(blueprint.address, "access", "can", "token:ann", "expose", "services", "orders")
        if Path(folder, "drasi").exists():
            the_mark_of_a_source_holds(running, drasi_node(running, folder, blueprint, catalyst), blueprint)


def mark_a_source(running, node, catalyst):
    operator, api = running.add(Caller()), drasi.Rest(node)
    operator.headers = []
    attributes = {"subject": {"ceString": "k"}, "deadstream": {"ceString": "blueprint"}}
    operator.call(catalyst, f"{EVENTS}/Publish", {"stream": "morgue", "batch": {"events": [
        {**event("1", "draft.blueprint.record.put"), "attributes": attributes, "textData": "{}"}]}})
    api.source("morgue", "Catalyst", stream="morgue", label="Letter")
    api.query("letters", "MATCH (l:Letter) RETURN count(l) AS n", ["morgue"])
    wait_for("the letter", lambda: api.rows("letters") == [{"n": 1}])


def make(running):
    """A new set from today's programs. The rules are in a checkpoint, and the revocation is in the log."""
    target = f"{HERE}/{os.environ['DRAFT_COMPAT_NEW']}/access_rules"
    os.makedirs(target, exist_ok=True)
    folder = running.directory("rules")
    blueprint, catalyst = services(running, folder)
    blueprint.start(), catalyst.start()
    wait_for("the registration", lambda: catalyst.metric("chassis_registry_registered"))

    def dctl(line):
        return dctl_ok(blueprint.address, *line.split()).out
    dctl("kv set orders/1 tea")
    dctl("access role grant orders read,write records orders/*")
    dctl("access role grant orders expose services orders")
    Path(folder, "with-expose").touch()
    dctl("access role grant orders consume streams default")
    dctl("access role grant orders consume streams morgue")
    for line in ("streams create blueprint", "streams create morgue",
                 "groups create blueprint/g --dead-letters morgue", "groups delete blueprint/g"):
        dctl_ok(catalyst.address, *line.split())
    Path(folder, "with-origins").touch()
    node = drasi_node(running, folder, blueprint, catalyst)
    wait_for("the registration", lambda: node.metric("chassis_registry_registered"))
    mark_a_source(running, node, catalyst)
    dctl("access bind orders service:reader")
    for name in ("ann", "bob"):
        Path(folder, f"{name}.token").write_text(dctl(f"access token create {name}"), encoding="ascii")
        dctl(f"access bind orders token:{name}")
    dctl("access enable")
    ann = running.add(Caller(Path(folder, "ann.token").read_text(encoding="ascii").strip()))
    ann.call(blueprint, *get("billing/old"))
    wait_for("the denial", lambda: "billing/old" in dctl("access denied"))
    dctl(f"cluster backup {folder}/backup")
    saved = Path(catalyst.data, "access-rules")
    wait_for("the saved copy", saved.exists)
    before = saved.read_bytes()
    dctl("access token revoke bob")
    wait_for("the revocation", lambda: saved.read_bytes() != before)
    node.kill(), catalyst.kill(), blueprint.kill()
    subprocess.run(["tar", "-cJf", f"{target}/killed.tar.xz", "-C", folder, "blueprint", "ann.token",
                    "bob.token", "catalyst", "drasi", "with-origins", "with-expose"], check=True)


if "DRAFT_COMPAT_NEW" in os.environ:
    main(make)
main(stored_rules_hold)
