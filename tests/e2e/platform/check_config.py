#!/usr/bin/python3
"""What --check-config accepts also starts."""
import os
import re
import shutil

import lib  # noqa: F401
import hosts

hosts.enter_for_each_case()
from catalysts import PATIENCE, SMALL  # noqa: E402
from e2e import ALL, check, main, note, processes, run, wait_for  # noqa: E402

# Flags, and a word of the complaint. The keys of the chassis are tried with Blueprint.
MISTAKES = {
    "blueprint": [
        ("service.network.bind_address=0.0.0.0", "plaintext"),
        ("service.network.admin_address=192.0.2.1 service.network.plaintext=true", "admin_address"),
        ("service.network.bind_port=7000 service.network.admin_port=7000", "is also"),
        ("service.network.bind_port=7000 service.network.admin_port=7000 "
         "service.network.admin_address=0.0.0.0 service.network.plaintext=true", "is also"),
        ("service.network.tls.certificate=/missing service.network.tls.key=/missing", "/missing"),
        ("service.data_directory=/missing/data", "data_directory"),
        (f"service.network.port_file={'a' * 300}", "too long"),
        ("service.identity.audience=a", "issuer"), ("service.token_file=/missing", "token_file"),
        ("secrets.a.url=file:///missing", "secrets.a"), ("raft.secret_file=/missing/a", "secret_file"),
        ("blueprint.registry.interval=1m", "ttl"), ("blueprint.health.networks=lan", "networks"),
        ("blueprint.dns.port=5353 blueprint.dns.zone=a..b", "zone")],
    "catalyst": [
        ("catalyst.mqtt.subscribe=a", "url"), ("catalyst.mqtt.steam=a", "unknown key"),
        ("catalyst.mqtt.url=mqtt://127.0.0.1:1 catalyst.mqtt.subscribe=a,#", "overlap"),
        ("catalyst.devices.port=2520 catalyst.devices.tls=false", "plaintext"),
        ("catalyst.devices.port=2520 catalyst.sites.port=2520", "is also"),
        ("catalyst.engines.kafka.user=u", "password"), ("catalyst.push.origin=a/b", "origin"),
        ("catalyst.site.reachable=ssh", "reachable"), ("service.check.probe=ping", "probe")],
    "fuse": [
        ("service.entrypoint=", "entrypoint"), ("fuse.listeners.web=ftp://a", "listeners.web"),
        ("fuse.acme.email=ops", "email"), ("fuse.upstream.secret=a", "secrets.a"),
        ("fuse.haproxy.enabled=true fuse.listener.access_log=/missing/log", "access_log"),
        (f"fuse.haproxy.enabled=true fuse.haproxy.directory={'a' * 81}", "at most")],
    "draco": [
        ("draco.public-url=hub", "public-url"), ("draco.http.hosts=a/b", "hosts"),
        ("draco.identity.audience=a", "issuer"), ("draco.objects.shared=true", "directory"),
        ("draco.objects.rules=store=a", "no store"), ("draco.keys=/missing/keys", "keys"),
        ("draco.s3.url=http://127.0.0.1:1/b draco.s3.secret=s3", "no secret")],
    "drasi": [
        ("drasi.container=a/b", "container"), ("drasi.secret-hosts=a", "secret-hosts"),
        ("drasi.auth.keys=/missing drasi.auth.audience=a", "auth.keys")],
}
# These switch on the parts whose other keys would have no effect.
PARTS = {"blueprint": ["--blueprint.dns.port=5353"],
         "catalyst": [*SMALL, "--catalyst.devices.port=2520", "--catalyst.sites.port=2620",
                      "--catalyst.mqtt.url=mqtt://127.0.0.1:1", "--catalyst.mqtt.subscribe=a"],
         "fuse": ["--fuse.haproxy.enabled=true", "--fuse.haproxy.stop=true"]}


def new_node(running, program, *flags):
    hosts.shell("ip link set lo up")
    return running.add(processes.service(program, [
        "--service.profile=small", "--service.entrypoint=http://127.0.0.1:1", *flags]))


def check_config(node, *flags):
    return run([*node.argv(), *flags, "--check-config"], cwd=node.directory)


def what_stops_a_start_is_refused(running):
    for program, mistakes in MISTAKES.items():
        node = new_node(running, program)
        check(check_config(node).code == 0 and not os.listdir(node.directory), "a check writes nothing")
        for keys, word in mistakes:
            flags = [f"--{key}" for key in keys.split()]
            done = check_config(node, *flags)
            check(done.code == 2 and word in done.err, f"{keys}: {done.err.splitlines()[1:-1]}")
            check(run([*node.argv(), *flags], cwd=node.directory).code in (1, 2), "nor does it start")
        check(check_config(node.spawn().listening(PATIENCE)).code == 0, f"{program} may be running")
        node.kill()


def secrets_of_the_unit_are_not_demanded(running):
    node = new_node(running, "draco", "--draco.s3.secret=s3", "--secrets.unit.url=systemd:")
    check(check_config(node, "--draco.s3.url=http://127.0.0.1:1/b").code == 0, "the store is accepted")
    check("URL" in check_config(node, "--draco.s3.url=bucket").err, "but its URL is checked")


def starts(node, flag):
    shutil.rmtree(node.data, ignore_errors=True)
    if os.path.exists(node.log):
        os.unlink(node.log)
    node.spawn([flag])
    wait_for(flag, lambda: not node.alive() or '"stage":"agents"' in node.output(), PATIENCE, 0.02)
    started = node.alive()
    node.kill()
    return started


def no_odd_text_in_any_key_passes_and_then_stops_the_start(running):
    missed, tried = [], set()
    for program in reversed(MISTAKES):
        node = new_node(running, program, "--service.logging.level=debug", "--raft.new_cluster=true",
                        "--brokers.catalyst.url=http://127.0.0.1:1", *PARTS.get(program, []))
        table = run([*node.argv(), "--config-reference"]).out
        keys = set(re.findall(r"^\| `(\S+)` \| \S+ \| (?:text|a,b)", table, re.M)) - tried
        tried |= keys
        check(keys and check_config(node).code == 0, f"{len(keys)} keys of {program}")
        for flag in (f"--{key.replace('*', 'a')}={value}" for key in sorted(keys)
                     for value in ("/missing/a b", "", "a" * 300)):
            if check_config(node, flag).code == 0 and not starts(node, flag):
                missed.append(flag[:60])
                note(node.tail(4))
    check(not missed, f"all that passed have started {missed}")


main(what_stops_a_start_is_refused, secrets_of_the_unit_are_not_demanded,
     *[no_odd_text_in_any_key_passes_and_then_stops_the_start] * ALL)
