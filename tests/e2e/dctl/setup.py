#!/usr/bin/python3
"""dctl setup up to its first change of a machine. tests/packages/setup.py has the rest.

A machine is a folder with stand-ins for its programs. Its ssh runs only the steps that read."""
import os
import socket
from pathlib import Path

import lib  # noqa: F401
import hosts
import yaml
from e2e import check, main, processes, run

hosts.enter()
SSH = """#!/bin/sh
case $1 in -[GO]) exit 1 ;; esac
while [ "$1" != -- ]; do shift; done
root=$FOLDER/${2#*@}
[ -d "$root" ] || { echo "no such host" >&2; exit 255; }
case $3 in *"services list"*) ! cat "$root/complaint" >&2; exit ;; esac
sed "s|/etc/draft|$root/draft|g; s|/var/lib|$root|g; s| /run| $root/run|g" >"$root/script"
tail -n 1 "$root/script" | grep -qE '^(inspect|check) ' || { touch "$FOLDER/changed"; exit 255; }
PATH=$root:$PATH exec sh -c "$3" <"$root/script"
"""
SSH_THAT_SUCCEEDS = SSH.replace("exit 255; }\nPATH", "printf -- '--dctl-%s--\\n' begins done; exit; }\nPATH")
WEB = """  - name: web
    directory: web
    command: python3 server.py 'a b'
    register: {http: "127.0.0.1:3000", check: "http:/healthz", route-prefix: /}
  - {name: redis, command: redis-server}
"""


class Project:
    def __init__(self, running):
        self.folder = Path(running.directory("setup"), "orders")
        self.folder.mkdir()
        self.file = self.folder / "draft.yaml"
        hosts.shell("ip link set lo up")
        self.program("ssh", SSH)
        self.program("dpkg-deb", "exit 1")  # the checkout may have packages
        check("Anybody may" in self.dctl("new", ".", "--sql").out, "a new project says what is open")
        self.version = self.dctl("version").out.split()[1]
        for i in (1, 2, 3):
            self.machine(i)

    def program(self, name, text):
        (self.folder / name).write_text(f"#!/bin/sh\n{text}\n")
        (self.folder / name).chmod(0o755)

    def machine(self, i, programs=()):
        (self.folder / f"vm{i}/run/systemd/system").mkdir(parents=True, exist_ok=True)
        for name, text in {
                "apt-get": "", "apt-cache": f"echo Candidate: {self.version}", "dpkg-query": "", "sshd": "",
                "dpkg": '[ "$1" = --audit ] || echo amd64', "hostname": f"echo 127.0.0.{i} 127.0.1.{i}",
                "df": '[ "$1" = -Pk ] && echo / 0 0 5000000',
                "date": '/bin/date "$@"', "systemctl": "exit 3",
                **dict(programs)}.items():
            self.program(f"vm{i}/{name}", text)

    def member(self, i, authority, members=""):
        etc = self.folder / f"vm{i}/draft"
        (etc / "machine").mkdir(parents=True, exist_ok=True)
        (etc / "operator").mkdir(exist_ok=True)
        self.program(f"vm{i}/dctl", f"printf '%s\\n' NODE {members}")
        (etc / "machine/ca.pem").write_text(authority)
        (etc / "machine.env").write_text(f"DRAFT_RAFT_NODE_ID=vm{i}\nDRAFT_RAFT_HOST=127.0.0.{i}\n")

    def dctl(self, *words):
        return run([f"{processes.BIN}/dctl", *words], cwd=self.folder, seconds=200,
                   env={"PATH": f"{self.folder}:{os.environ['PATH']}", "FOLDER": str(self.folder)})

    def unchanged_by(self, words, code, *texts):
        before = self.file.read_bytes()
        done = self.dctl("setup", "production", *words.split())
        check(done.code == code and all(text in done.out + done.err for text in texts), done.out + done.err)
        check(self.file.read_bytes() == before and not (self.folder / "changed").exists(), "nothing changes")

    def environments_after(self, words):
        done = self.dctl("setup", *words.split())
        check(done.code == 4, f"it comes to its first change: {done.err}")
        (self.folder / "changed").unlink()
        return yaml.safe_load(self.file.read_bytes())["environments"]


def an_unfit_machine_changes_nothing(running):
    p = Project(running)
    for program, text, complaint in (
            ("date", "echo 1000000000", "its clock differs"),
            ("df", "echo / 0 0 307200", "it has 300 MiB free"),
            ("sshd", "echo allowtcpforwarding no", "its sshd forbids TCP forwarding"),
            ("apt-cache", "", "its apt sources have no dctl: run ./dev package in"),
            ("apt-cache", "echo Candidate: 0.6.0", "it would run dctl 0.6.0"),
            ("apt-get", "case $* in *satisfy*) exit 100 ;; esac", "apt cannot install"),
            ("hostname", "echo 127.0.0.1", "vm1 has the address 127.0.0.1 too")):
        p.machine(2, {program: text})
        p.unchanged_by("vm1 vm2", 1, f"vm2: {complaint}")
    p.machine(2)
    with socket.create_server(("127.0.0.1", 443)):
        p.unchanged_by("vm1", 1, "port 443 is in use")
    fuse = p.folder / "vm3/draft/fuse.yaml"
    fuse.parent.mkdir()
    fuse.write_text("# dctl setup rewrites the lines from here\n")
    with socket.create_server(("127.0.0.1", 18090)):
        p.unchanged_by("vm3", 1, "port 18090 is in use")
        fuse.write_text(fuse.read_text() + "fuse.local_port: 18090\n")
        p.unchanged_by("vm3 --dry-run", 0)
    p.unchanged_by("vm1 --address 127.0.0.9", 1, "none of its addresses")
    (p.folder / "dctl.deb").touch()
    p.program("dpkg-deb", f"echo draft dctl_{p.version}_arm64.deb")
    p.unchanged_by("vm1 --packages .", 1, "for its processor, amd64")
    (p.folder / "vm2/run/systemd/system").rmdir()
    p.unchanged_by("vm1 vm2 vm4", 1, "vm2: it does not run systemd", "ssh to vm4 failed")
    p.program("ssh", "echo Please login as the user debian; exit 142")
    p.unchanged_by("vm1", 1, "as the user debian")


def the_lock_of_the_lists_is_waited_for(running):
    p = Project(running)
    p.machine(1, {"apt-get": """case $* in
        *update) if mkdir tried; then echo E: Could not get lock >&2; exit 100; else touch lists; fi ;;
        *) rm lists ;; esac""", "systemctl": ""})
    done = run(["sh", "-c", f". {processes.SOURCE}/tools/dctl/setup/step.sh; install=dctl; install_now"],
               cwd=p.folder, env={"PATH": f"{p.folder}/vm1:{os.environ['PATH']}"})
    check(done.code == 0, f"the installation has its lists {done.err}")


def wrong_wishes_change_nothing(running):
    p = Project(running)
    p.unchanged_by("", 2, "name a machine")
    p.unchanged_by("vm1 --restore vm1", 2, "is a folder")
    p.unchanged_by("vm1 --domain https://shop.example", 2, "must be a DNS name")
    p.unchanged_by("vm1 vm2 --address 127.0.0.1", 2, "once for each machine")
    p.unchanged_by("vm1 --domain shop.example", 2, "needs --accept-terms")
    p.unchanged_by("vm1 --accept-terms --domain shop.example", 2, "needs your e-mail address")
    check("dctl setup" in p.dctl("deploy", "production").err, "a deployment names the missing step")
    p.unchanged_by("vm1 vm2 --address 127.0.1.1 --address 127.0.1.2 --dry-run --domain shop.example "
                   "--accept-terms o'hara@shop.example", 0,
                   "vm2  install dctl draft-blueprint draft-fuse draft-catalyst haproxy",
                   "init vm1@127.0.1.1", "add vm2@127.0.1.2", "shop.example  obtain", "add a third")
    p.environments_after("production vm1")
    p.member(2, "theirs")
    p.unchanged_by("vm2", 1, "vm2@127.0.0.2 of another platform")
    p.member(1, "ours")
    p.unchanged_by("vm2", 1, "of another platform")
    p.member(2, "ours")
    p.unchanged_by("vm2 --dry-run", 0, "add vm2@")
    (p.folder / "vm1/complaint").write_text("dctl: the certificate is revoked")
    p.unchanged_by("vm2", 1, "vm1 was removed: put a member")


def former_hosts_are_added_again(running):
    p = Project(running)
    p.environments_after("production vm1 vm2 vm3")
    p.member(1, "ours")
    p.member(2, "ours", members="vm2 vm3")
    p.unchanged_by("", 1, "take it out of `hosts`, or add it again with dctl setup production vm1")
    p.unchanged_by("vm1 --dry-run", 0, "init vm2@", "add --force vm1@", "add --replace vm3 vm3@")


def a_lost_platform_leads_to_its_restore(running):
    p = Project(running)
    advice = "dctl setup production HOST --restore FILE"
    p.environments_after("production vm1")
    said = p.dctl("setup", "production", "--dry-run").err
    check("without data" not in said and "lost" not in said.replace(str(p.folder), "") and advice in said,
          f"hosts alone prove no loss: {said}")
    p.program("ssh", SSH_THAT_SUCCEEDS.replace("begins done;", """begins
        ! tail -n 1 "$root/script" | grep -q ^name_outdated || echo web runs without the member
        echo --dctl-done--;"""))
    done = p.dctl("setup", "production", "--domain", "shop.example", "--accept-terms", "ann@shop.example")
    check(done.code == 0 and "for IPv4 only" in done.out, done.out + done.err)
    check("warning: vm1: web runs without the member" in done.err, "setup names an outdated program")
    (p.folder / "changed").unlink()
    p.program("ssh", "#!/bin/sh\necho cat: draft.yaml: No such file or directory >&2\n"
                     "printf -- '--dctl-%s--\\n' begins done; exit 1")
    said = p.dctl("status", "--env", "production").err
    check("has no context" in said and advice in said, f"other commands name the restore: {said}")
    check("has not finished, run it again" in said, "and an unfinished setup")
    p.program("ssh", SSH)
    p.unchanged_by("", 1, "has had a platform", advice, "--new-platform starts without data")
    p.unchanged_by("--new-platform --dry-run", 0, "init vm1@")
    (p.folder / "vm1").rename(p.folder / "lost")
    p.unchanged_by("vm2", 1, "ssh to vm1 failed", advice)
    p.member(2, "ours")
    check("--restore" not in p.dctl("setup", "production", "vm2").err, "a platform that is there needs none")


def a_restore_corrects_the_project(running):
    p = Project(running)
    (p.folder / "a.tar").touch()
    text = """name: shop
environments:
  production:
    hosts:%s
    services:
      a: {ports: [9000, 9002], machines: [%s]} # has SQLite
      b:
        machines:%s
        ports: [9004, 9006]
      c: {ports: [9008, 9010], machines: []}
  staging: {hosts: {old: old}, services: {a: {ports: [9000, 9002], machines: [old]}}}
"""
    p.file.write_text(text.replace("{old: old}", "*same") % (" &same {old: old}", "old", " all"))
    p.unchanged_by("vm1 --restore a.tar", 5, "hosts: {vm1: vm1}", "set them yourself")
    p.unchanged_by("vm1 --restore s3:host/bucket", 2, "RESTIC_REPOSITORY=")
    p.unchanged_by("vm1 --dumps load", 2, "need --restore")
    p.unchanged_by("vm1 --restore a.tar b.tar", 2, "give --restore before each")
    p.member(2, "ours")
    p.unchanged_by("vm2 --restore a.tar", 1, "needs an empty machine")
    p.file.write_text(text % (" {old: old}", "old", " [old]"))
    p.program("ssh", f'case "$*" in *"machine restore"*) exit 255 ;; esac\n{SSH_THAT_SUCCEEDS}')
    done = p.dctl("setup", "production", "vm1", "--restore", "a.tar")
    check("ssh to vm1 failed" in done.err and "gets 'a.tar' as" in done.err, f"the cause: {done.err}")
    p.program("ssh", SSH_THAT_SUCCEEDS)
    (p.folder / "saved").write_bytes(b"manifest" + bytes(504))
    done = p.dctl("setup", "production", "vm1", "--restore", "saved")
    check(done.code == 1 and "named *.tar" in done.err, f"an archive of another name: {done.err}")
    for old, new, end in ((" {old: old,\n      x: x}", " {vm1: vm1, vm3: vm3}", "\n"),
                          (" # rented\n      old: old", " # rented\n      vm1: vm1\n      vm3: vm3", "\r\n")):
        p.file.write_text(text % (old, "old", "\n        - vm3\n        - old"), newline=end)
        done = p.dctl("setup", "production", "vm1", "vm3", "--restore", "a.tar")
        check(p.file.read_bytes().decode() == (text % (new, "vm1", " [vm1]")).replace("\n", end),
              f"only those keys change: {done.err}")


def the_environment_is_written(running):
    p = Project(running)
    before = b"\xef\xbb\xbf" + (p.file.read_text() + WEB).rstrip().replace("\n", "\r\n").encode()
    p.file.write_bytes(before)
    with socket.create_server(("127.0.0.1", 8191)):
        production = p.environments_after("production root@vm1")["production"]
    check(production == {"hosts": {"vm1": "root@vm1"}, "services": {
        "orders": {"ports": [8092, 8094], "generated_secrets": ["api-key"], "machines": ["vm1"]},
        "web": {"directory": "web", "command": ["python3", "server.py", "a b"], "health": "/healthz",
                "route": "/", "overlap": "auto",
                "ports": [8096, 8098], "machines": ["vm1"]}}}, f"with free ports: {production}")
    check(p.environments_after("staging vm3")["production"] == production, "a second one leaves the first")
    after = p.file.read_bytes()
    check(after.startswith(before) and after.count(b"\n") == after.count(b"\r\n"), "the file keeps its form")
    p.program("ssh", SSH_THAT_SUCCEEDS)
    done = p.dctl("setup", "production")
    check("must reach all ports of each other" in done.out, f"also those of web: {done.out}{done.err}")
    (p.folder / "production-ca.pem").unlink()
    p.program("ssh", SSH)

    head = "name: shop\nenvironments:\n    production:\n        services: {orders: {ports: [9000, 9002]}}\n"
    p.file.write_text(head)
    p.environments_after("production vm1")
    production = p.environments_after("production vm2 vm1 vm3")["production"]
    check(list(production["hosts"]) == ["vm1", "vm2", "vm3"], "further machines are added")
    p.file.write_text(head + "        hosts: {vm1: vm1}\n")
    p.unchanged_by("vm2", 5, "vm2: vm2", "add them")
    p.file.write_text(head + "        context: platform\n")
    p.unchanged_by("vm2", 5, "has a context")
    p.file.write_text("name: shop\n")
    (p.folder / "a.tar").touch()
    p.unchanged_by("vm2 --restore a.tar", 5, "no environment 'production'")
    check(p.environments_after("production vm2")["production"]["services"] == {}, "a bare platform is set up")
    p.unchanged_by("vm3 --restore a.tar --dry-run", 0, "restore vm3@")
    check("has no service: add one" in p.dctl("deploy", "production").err, "but nothing is deployed")


main(an_unfit_machine_changes_nothing, wrong_wishes_change_nothing, the_environment_is_written,
     the_lock_of_the_lists_is_waited_for, former_hosts_are_added_again, a_restore_corrects_the_project,
     a_lost_platform_leads_to_its_restore)
