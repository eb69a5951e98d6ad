"""install.py ROOT.tar FOLDER: the packages of the folder in a clean Debian 12, from installation to purge."""
import json
import os
import re
import shutil
import sys
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from container import unpacked  # noqa: E402
from processes import SOURCE, Failed, wait_for  # noqa: E402

PORTS = {"blueprint": 2221, "catalyst": 2220, "fuse": 18000}
UNITS = " ".join(f"draft-{name}" for name in PORTS)
PLATFORM = [*UNITS.split(), "dctl"]
ALL = [*PLATFORM, "draft-draco", "draft-drasi", "draft-catalyst-engines", "draft-small", "libchassis-dev",
       "draft-catalyst-mqtt",
       "draft-sql-sqlite", "draft-sql-postgres", "draft-cache-redis", "draft-console", "draft-monitoring",
       "draft-drasi-sources", "draft-broker-kafka", "draft-doc"]
TEXTS = ["100%", "%h", "$HOME", "${HOME}", "$$", "a 'b' \"c\"", "one\nUser=root", "end\\", ";", "", " ä\t#"]


def check(condition, text):
    if not condition:
        raise Failed(text)
    print(f"  ok   {text}", flush=True)


def install(c, packages, folder="/debs"):
    c.sh("apt-get install -qy --no-install-recommends " +
         " ".join(f"{folder}/{name}_*.deb" if name in ALL else name for name in packages))


def eventually(c, script, text):
    wait_for(text, lambda: c.succeeds(script), 60, 0.3)
    check(True, text)


def ready(c):
    for port in PORTS.values():
        c.sh(f"dctl probe --wait 60s grpc://127.0.0.1:{port}")


def pids(c):
    return set(c.sh(f"systemctl show --value -p MainPID {UNITS}").split())


def data_is_kept(c):
    ready(c)
    check(c.sh("dctl kv get color") == "blue", "the record is there")
    check("order.placed" in c.sh("dctl events consume orders --from earliest --count 1 --timeout 30s"),
          "the event is there")


def platform(c):
    install(c, PLATFORM)
    ready(c)
    c.sh("dctl kv set color blue; dctl streams create orders --take 'type=order.>'")
    c.sh("dctl events produce --type order.placed 5")
    data_is_kept(c)
    eventually(c, "dctl services list | grep catalyst; dctl services list | grep fuse",
               "the services are registered")
    for pid in pids(c):
        status = c.sh(f"cat /proc/{pid}/status")
        check(f"Uid:\t{c.sh('id -u draft')}\t" in status and "Seccomp:\t2" in status and
              f"CapBnd:\t{'0' * 16}" in status and c.sh(f"findmnt -N {pid} -no OPTIONS /").startswith("ro,"),
              f"{status.split()[1]}: user draft, filtered system calls, no capabilities, read-only root")
    sockets = [line.split() for line in c.sh("cat /proc/net/tcp*").splitlines()]
    listening = [s[1] for s in sockets if s[3] == "0A"]
    check(len(listening) >= 9 and all("0100007F:" in a for a in listening), "every port is on 127.0.0.1")
    check(c.sh("stat -c %U:%a /var/lib/draft/*").split() == ["draft:700"] * 3, "the data is private")
    check(c.succeeds("zgrep raft.members /usr/share/man/man8/draft-blueprint.8.gz;"
                     "ls /usr/share/man/man1/dctl.1.gz;"
                     "bash -c '. /usr/share/bash-completion/completions/dctl; complete -p dctl'"),
          "man pages and completion")


def own_service(c):
    """The service of the guide, to the letter."""
    install(c, ["libchassis-dev", "draft-catalyst-engines", "gcc", "cmake", "make"])
    guide, shop = Path(SOURCE, "docs/guide/first-service.md").read_text(), c.root / "opt/shop"
    (shop / "shop/greet/v1").mkdir(parents=True)
    for name in ("shop/greet/v1/greet.proto", "CMakeLists.txt", "main.c"):
        (shop / name).write_text(re.search(rf"^`{name}`: .*?```\w+\n(.*?)```", guide, re.S | re.M)[1])
    c.sh("cd /opt/shop; cmake -B build; cmake --build build")
    linking = Path(SOURCE, "docs/reference/linking.md").read_text()
    c.sh("cd /opt/shop\n" + re.search(r"    mkdir generated\n.*?\n\n", linking, re.S)[0] +
         "./greet --version")
    check(c.succeeds("gcc -fsyntax-only /usr/share/chassis/device/draft_device.h"),
          "the device library is there")
    check(c.succeeds("protoc -I/usr/share/chassis/proto -o/dev/null draft/events/v1/events.proto"),
          "the contracts are there")
    (shop / "draft.yaml").write_text(json.dumps({"name": "shop", "services": [
        {"name": "blueprint", "command": "blueprint", "health": "grpc://127.0.0.1:2221"},
        {"name": "greet", "command": "build/greet --service.entrypoint=http://127.0.0.1:2221",
         "health": "http://127.0.0.1:8091/readyz"}]}))
    c.sh("cd /opt/shop; dctl run --emit systemd --to /tmp/all; grep =/usr/lib/draft/bin/blueprint /tmp/all/*")
    c.sh("cd /opt/shop; dctl run --emit systemd --to /etc/systemd/system --services greet --user nobody;"
         "systemctl enable --now shop.target")
    called_by_name(c)


def called_by_name(c):
    eventually(c, """dctl call greet/Greet -d '{"name":"Ada"}' --service greet | grep 'hello Ada'""",
               "greet is called by name")


def units_do_what_dctl_run_does(c):
    folder = c.root / "opt/it's 100% $odd\\"
    folder.mkdir()
    (c.root / "opt/odd").symlink_to(folder.name)
    (folder / "show").write_text('#!/bin/sh\ndctl probe tcp://127.0.0.1:7001 || touch early\n'
                                 'printf "%s\\0" "$TEXT" "$@" >new; mv new shown\n')
    (folder / "show").chmod(0o755)
    fails_once = "mkdir tried && exit 1; exec /opt/shop/greet --service.network.bind_port=7001"
    (folder / "draft.yaml").write_text(json.dumps({"name": "odd", "services": [
        {"name": "first %i", "command": ["sh", "-c", fails_once], "health": "tcp://127.0.0.1:7001"},
        {"name": "second", "command": "sleep infinity"},
        {"name": "third", "command": ["./show", *TEXTS], "environment": {"TEXT": "".join(TEXTS)},
         "restart": "never"}]}))
    c.sh("dctl run -f /opt/odd/draft.yaml --emit systemd --to /etc/systemd/system; systemctl daemon-reload")
    for start, unit in (("systemd-run -u laptop dctl run -f /opt/odd/draft.yaml", "laptop"),
                        ("systemctl start odd.target", "odd.target")):
        c.sh(f"rm -rf /opt/odd/tried /opt/odd/shown; {start}")
        wait_for("the third service", (folder / "shown").exists)
        check((folder / "shown").read_text().split("\0")[:-1] == ["".join(TEXTS), *TEXTS],
              f"{unit}: text stays text")
        check(not (folder / "early").exists(), f"{unit}: the third waits for the first, which fails once")
        c.sh(f"systemctl stop {unit}")
        eventually(c, "! dctl probe tcp://127.0.0.1:7001", f"{unit}: stops its services")


def haproxy_in_the_unit_of_fuse(c):
    install(c, ["haproxy"])
    c.sh("echo 'fuse: {haproxy: {enabled: true}}' >>/etc/draft/fuse.yaml; systemctl restart draft-fuse")
    ready(c)
    eventually(c, "dctl routes add all --prefix / --service greet", "a route is added")
    check(c.succeeds("dctl probe --wait 60s http://127.0.0.1:18080/readyz"), "greet answers through HAProxy")
    check(c.succeeds("pid=$(cat /var/lib/draft/fuse/haproxy/haproxy.pid); systemctl restart draft-fuse && "
                     "kill -0 $pid && systemctl stop draft-fuse && ! test -e /proc/$pid/exe"),
          "HAProxy outlives a restart of Fuse, and ends at its stop")
    c.sh("systemctl start draft-fuse")
    ready(c)


def haproxy_of_a_failed_fuse(c):
    runs = "test -e /proc/$(cat /var/lib/draft/fuse/haproxy/haproxy.pid)/exe"
    drop_in = "/run/systemd/system/draft-fuse.service.d"
    for code, state in (2, "ActiveState=failed"), (1, "NRestarts=[2-9]"):
        eventually(c, runs, "HAProxy runs")
        c.sh(f"""mkdir {drop_in}
                 printf '[Service]\\nExecStart=\\nExecStart=sh -c "exit {code}"' >{drop_in}/fail.conf
                 systemctl daemon-reload; ! systemctl restart draft-fuse""")
        eventually(c, f"systemctl show draft-fuse | grep '^{state}' && {runs}",
                   f"it outlives a Fuse that exits with {code}")
        c.sh("systemctl stop draft-fuse")
        eventually(c, f"! {runs}", "and ends at the stop")
        c.sh(f"rm -r {drop_in}; systemctl daemon-reload; systemctl start draft-fuse")


def extensions_and_queries(c):
    install(c, ["draft-draco", "draft-drasi", "draft-console"])
    shutil.copytree(Path(SOURCE, "examples/up"), c.root / "opt/up")
    c.sh("dctl probe --wait 60s grpc://127.0.0.1:2230; dctl probe --wait 60s grpc://127.0.0.1:2240")
    c.sh("cd /opt/up; dctl extensions publish -f upper.yaml; dctl queries apply -f platform.yaml;"
         "systemd-run -u upper dctl agents run upper -- /opt/up/upper.sh;"
         "echo hello >in; dctl executions run upper text=in upper=out; systemctl stop upper")
    check(c.sh("cat /opt/up/out") == "HELLO", "an execution with files")
    eventually(c, "dctl queries rows processes | grep greet", "a query over the registry")
    check(c.succeeds("dctl probe --wait 60s http://127.0.0.1:2300/"), "the console serves its page")
    eventually(c, "dctl console invite ann | grep :2300/login", "and invites")
    c.sh("dpkg --purge draft-draco draft-drasi draft-console")


def joins_a_centre(c):
    """The centre is a second Catalyst on this machine. The machine leaves it again."""
    centre = "--endpoint 127.0.0.1:3220"
    c.sh("mkdir -m 700 /opt/centre; systemd-run -u centre /usr/bin/draft-catalyst"
         " --service.data_directory=/opt/centre --service.network.bind_port=3220"
         " --service.network.http_port=0 --service.network.admin_port=0 --catalyst.sites.port=2620;"
         "dctl probe --wait 60s grpc://127.0.0.1:3220")
    c.sh(f"dctl sites class set shop --up readings {centre};"
         f"dctl sites add a --class shop {centre} >/opt/centre/file")
    check("this is site a" in c.sh("dctl sites join /opt/centre/file"), "it joins")
    check(c.sh("stat -c %U:%G:%a /etc/draft/site") == "root:draft:640", "only the services read the key")
    eventually(c, f"dctl sites list {centre} | grep -E '^a .*healthy'", "the centre has its link")
    eventually(c, "dctl events produce --stream readings --type till.closed 5", "it has made its stream")
    eventually(c, f"dctl events consume readings --from earliest --until-end {centre} | grep till.closed",
               "an event goes up")
    c.sh("systemctl stop centre; rm -r /opt/centre /etc/draft/site; systemctl restart draft-catalyst")
    data_is_kept(c)


def upgrade(c):
    before = pids(c)
    c.sh("echo '# mine' >>/etc/draft/blueprint.yaml; mkdir /next")
    packages = [*PLATFORM, "draft-catalyst-engines"]
    for name in packages:
        c.sh(f"cd /next; dpkg-deb -R /debs/{name}_*.deb {name};"
             rf"sed -Ei 's/^Version: .*|draft-catalyst \(= [^)]*/&+1/' {name}/DEBIAN/control;"
             f"dpkg-deb -Znone -b {name} .")
    install(c, packages, "/next")
    check(not before & pids(c), "all services were restarted")
    check(c.succeeds("grep mine /etc/draft/blueprint.yaml"), "the configuration is kept")
    data_is_kept(c)


def small(c):
    install(c, ["draft-small"])
    data_is_kept(c)
    check(all("DRAFT_SERVICE_PROFILE=small" in c.sh(f"cat /proc/{pid}/environ") for pid in pids(c)),
          "all run with the profile")
    check(c.sh(f"systemctl show --value -p MemoryMax {UNITS}").split() == [str(64 << 20)] * 3, "64 MiB each")
    check(c.succeeds("dctl probe --wait 60s http://127.0.0.1:18080/readyz"), "HAProxy is back")


def manual(c):
    install(c, ["draft-doc"])
    check(c.succeeds("cd /usr/share/doc/draft-doc; grep -q 'Nodes that differ' docs/guide/recovery.md "
                     "&& ls html/index.html html/search/search_index.js"), "the manual is there")
    check(c.sh("find /usr/share/doc/draft-doc -xtype l") == "", "and so are its scripts and fonts")


def second_boot(c):
    data_is_kept(c)
    called_by_name(c)


def removal(c):
    c.sh("apt-get remove -qy 'draft-*' dctl libchassis-dev")
    check("draft" not in c.sh("stat -c %U /proc/[0-9]* || true").split(),
          "no process of the user draft is left")
    check(c.succeeds("grep mine /etc/draft/blueprint.yaml"), "the configuration is kept")
    install(c, PLATFORM)
    data_is_kept(c)


def purge(c):
    c.sh("dpkg --purge draft-catalyst")
    check(c.sh("ls /var/lib/draft").split() == ["blueprint", "fuse"],
          "a package takes only its own data along")
    c.sh(f"dpkg --purge {' '.join(ALL)}")
    left = c.sh("find /etc /usr /var/lib -name draft -o -name 'draft-*' -o -name chassis -o -name 'dctl*'")
    check(left == "", f"nothing is left {left}")


def main(tar, folder):
    boots = [[platform, own_service, units_do_what_dctl_run_does, haproxy_in_the_unit_of_fuse,
              haproxy_of_a_failed_fuse, extensions_and_queries, joins_a_centre, upgrade, small, manual],
             [second_boot, removal, purge]]
    with unpacked(tar) as c:
        (c.root / "debs").mkdir()
        debs = [shutil.copy(next(folder.glob(f"{name}_*.deb")), c.root / "debs") for name in ALL]
        print("downloading what they depend on", flush=True)
        c.download(tar.with_suffix(".debs"), [*debs, "gcc", "cmake", "make", "haproxy"])
        for steps in boots:
            with c.booted():
                for step in steps:
                    print(step.__name__.replace("_", " "), flush=True)
                    try:
                        step(c)
                    except Failed:
                        print(c.sh("journalctl --no-pager -n 60"))
                        raise


if __name__ == "__main__":
    main(*(Path(argument).resolve() for argument in sys.argv[1:]))
