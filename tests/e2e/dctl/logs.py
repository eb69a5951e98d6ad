#!/usr/bin/python3
"""dctl logs, from living instances and from the journals of machines. A machine is a real journald in a
namespace, and a script stands for ssh."""
import json
import os
import signal
import subprocess
import sys
from pathlib import Path

import lib  # noqa: F401
from e2e import check, dctl, dctl_ok, main, processes, run, wait_for

TRACE = "4bf92f3577b34da6a3ce929d0e0e4736"
SSH = """#!/bin/sh
case $1 in -G | -O) exit 0 ;; esac
while [ "$1" != -- ]; do shift; done
at=$(dirname "$0")/$2
[ ! -e "$at.down" ] || { echo "ssh: no route to $2" >&2; exit 255; }
echo $$ >"$at.ssh"
echo 'Authorized use only.' >&2
printf 'a greeting without a line end'
exec setsid nsenter -t "$(cat "$at")" -m sh -c "$3"
"""
JOURNALD = """mount -t tmpfs none /run; mount -t tmpfs none /var/log; cp /etc/ld.so.cache /run
mount -t tmpfs none /etc; mv /run/ld.so.cache /etc; mkdir /etc/systemd
tr -d - </proc/sys/kernel/random/uuid >/etc/machine-id
printf '[Journal]\\nReadKMsg=no\\nAudit=\\nRateLimitBurst=0\\n' >/etc/systemd/journald.conf
exec /lib/systemd/systemd-journald"""
# journald limits the rate of a unit, which it finds in the writer's cgroup.
STORM = """mkdir -p /run/systemd/units; cd /run/systemd/units
ln -s 1000000 log-rate-limit-interval:$0; ln -s 1 log-rate-limit-burst:$0
printf "%s:/system.slice/$0\n" 1:name=systemd 0: >/run/$0; mount --bind /run/$0 /proc/$$/cgroup
exec systemd-cat -t storm bash -c 'while sleep 0.2; do printf "%s\n" {1..20}; done'"""


def lines_of(text):
    return [json.loads(line) for line in text.splitlines(True) if line[0] == "{" and line[-1] == "\n"]


def messages(text):
    return [line["record"]["msg"] for line in lines_of(text)]


class Background:
    def __init__(self, running, *argv):
        self.file = Path(running.directory("logs"), "out")
        with self.file.open("wb") as out:
            self.process = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=out, stderr=out)
        running.add(self)

    def text(self):
        return self.file.read_text("utf-8")

    def shows(self, words):
        wait_for(words, lambda: words in self.text(), 120, 0.1)

    def remove(self):
        self.process.kill()
        self.process.wait()


def follow(running, *words):
    return Background(running, f"{processes.BIN}/dctl", "logs", "--follow", "-o", "json", *words)


def speak(echo, trace):
    processes.http(echo.url("/examples.echo.v1.EchoService/Speak"), b"{}",
                   {"content-type": "application/json", "traceparent": f"00-{trace}-00f067aa0ba902b7-01"}, 30)


def living_instances_are_merged_and_followed(running):
    blueprint = running.service("blueprint")

    def start():
        echo = running.service("echo", [f"--service.entrypoint={blueprint.address}",
                                        "--service.logging.level=debug"])
        wait_for("its registration", lambda: echo.address in dctl(blueprint.address, "services", "list").out)
        return echo

    def logs(*words):
        return dctl_ok(blueprint.address, "logs", "echo", "-o", "json", "--timeout=60s", *words)
    a, b = start(), start()
    for n, echo in enumerate((a, b, a), 1):
        speak(echo, TRACE[:-1] + str(n))
        wait_for("its record", lambda: logs("--trace", TRACE[:-1] + str(n)).out)
    done = logs("--trace", TRACE[:8].upper())
    check([line["machine"] + line["instance"] for line in lines_of(done.out)] ==
          [a.address, b.address, a.address], "the records of a trace, in the order of their times")
    check(done.err.count("begin at") == 2, "it says where the records begin")
    levels = {line["record"]["level"] for line in lines_of(logs("--level=info").out)}
    check("info" in levels and "debug" not in levels, "--level")
    check(len(lines_of(logs("-n", "3").out)) == 3 and logs("--until", "1h").out == "", "--lines and --until")

    follower = follow(running, "echo", "--endpoint", blueprint.address, "--trace", TRACE[:8], "--timeout=60s")
    follower.shows(TRACE[:-1] + "3")
    speak(start(), TRACE[:-1] + "4")
    follower.shows(TRACE[:-1] + "4")
    speak(a, TRACE[:-1] + "5")
    a.stop()
    speak(a.start(), TRACE[:-1] + "6")
    follower.shows(TRACE[:-1] + "6")
    check("".join(line["record"]["trace_id"][-1] for line in lines_of(follower.text())) == "123456",
          "a follower has each record once, also of a new and of a restarted instance")
    b.kill()
    done = dctl(None, "logs", "echo", "--address", f"{a.address},{b.address}", "--timeout=60s")
    check(done.code == 4 and f"no records from {b.address}" in done.err and TRACE[:8] in done.out,
          "a dead instance is named, and the other is shown")
    check(dctl(blueprint.address, "logs", "ecco").code == 3, "a misspelt service is not found")


def a_clock_that_is_ahead_hides_no_lines(running):
    flags = ["--service.logging.level=debug"]
    busy = running.service("echo", flags)
    ahead = running.service("echo", flags, env={"LD_PRELOAD": f"{processes.BIN}/libclock_ahead.so"})
    follower = follow(running, "echo", "--address", f"{busy.address},{ahead.address}", "--timeout=60s")

    def is_shown(trace):
        speak(busy, TRACE)
        return trace in follower.text()
    wait_for("the past", lambda: is_shown(TRACE), 60, 0.05)
    speak(ahead, TRACE[::-1])
    wait_for("its line among those of a busy instance", lambda: is_shown(TRACE[::-1]), 30, 0.05)


def journals_are_merged_and_followed(running):
    if run(["unshare", "-m", "true"]).code != 0:
        print("skipped: needs root, for namespaces")
        sys.exit(77)
    folder = Path(running.directory("machines"))
    (folder / "ssh").write_text(SSH)
    (folder / "ssh").chmod(0o755)
    os.environ["PATH"] = f"{folder}:{os.environ['PATH']}"
    for name in ("n1", "n2"):
        pid = Background(running, "unshare", "-m", "sh", "-ec", JOURNALD).process.pid
        (folder / name).write_text(str(pid))
        wait_for("journald", lambda: "journal" in os.readlink(f"/proc/{pid}/exe") and
                 os.path.exists(f"/proc/{pid}/root/run/systemd/journal/io.systemd.journal"))

    def write(name, text, tag="orders"):
        enter = ["nsenter", "-t", (folder / name).read_text(), "-m"]
        subprocess.run([*enter, "sh", "-ec", f"systemd-cat -t {tag}; journalctl --sync"],
                       input=text + b"\n", check=True)

    def record(level, message, **more):
        return json.dumps({"time": "2026-01-01T00:00:00Z", "level": level, "msg": message, **more}).encode()
    both = ("orders", "--ssh", "n1", "--ssh", "n2")

    def logs(*words):
        return messages(dctl_ok(None, "logs", *both, "-o", "json", *words).out)
    write("n1", b"\n".join(record("debug", f"old {n}") for n in range(300)))
    write("n2", record("warn", "slow\x1b[2J", trace_id=TRACE))
    write("n2", b"of another service", "billing")
    write("n1", b"free(): invalid pointer \x1b[2J\xff")
    last = ["slow\x1b[2J", "free(): invalid pointer \\x1b[2J\\xff"]
    check(logs("-n", "4") == ["old 298", "old 299", *last], "the last lines, with a dead process's words")
    check(logs("--level", "warn") == last and logs("--trace", TRACE[:8]) == last[:1], "--level and --trace")
    check(len(logs("--since", "1h")) == 302 and logs("--until", "1h") == [], "--since and --until")
    (folder / "draft.yaml").write_text("name: shop\nenvironments:\n  live:\n    hosts: {a: n2}\n"
                                       "    services: {orders: {machines: all, ports: [8090, 8092]}}\n")
    blueprint = running.add(processes.Cluster(1))
    live = (blueprint.endpoint, "logs", "--env", "live", "--file", f"{folder}/draft.yaml")
    check("  a orders  warn   slow" in dctl_ok(*live, "orders").out, "--env finds machines")
    for words in (), ("--follow",):
        done = dctl(*live, "odrers", *words)
        check(done.code == 3 and "it has orders" in done.err, f"a misspelt service is not found: {done.err}")
    for service in "orders", "billing", "fuse":
        check(dctl_ok(*live, service, "--until", "1h").out == "", f"{service} exists, though no line matches")
        dctl_ok(None, "logs", service, *both[1:], "--until", "1h")
    done = dctl(None, "logs", "odrers", *both[1:])
    check(done.code == 3 and "'odrers'" in done.err, f"--ssh finds no misspelt service either: {done.err}")

    follower = follow(running, *both, "-n", "2")
    follower.shows("invalid pointer")
    write("n2", b"before the cut")
    follower.shows("before the cut")
    (folder / "n2.down").touch()
    os.killpg(int((folder / "n2.ssh").read_text()), signal.SIGKILL)
    write("n2", b"during the cut")
    done = dctl(None, "logs", *both)
    check(done.code == 4 and "no route to n2" in done.err and "n1 orders" in done.out,
          "a machine that does not answer is named, and the other is shown")
    (folder / "n2.down").unlink()
    follower.shows("during the cut")
    check(messages(follower.text()) == [*last, "before the cut", "during the cut"],
          "a broken connection loses and repeats nothing")
    check("\x1b" not in dctl_ok(None, "logs", *both).out, "no control character reaches the terminal")
    check(dctl(None, "logs", "a;b", "--ssh", "n1").code == 2, "a name that a shell would read is refused")

    for service in "orders-archive", "orders":
        Background(running, "nsenter", "-t", (folder / "n1").read_text(), "-m", "sh", "-ec", STORM,
                   f"draft-app-{service}@8.service")
        wait_for("journald's notice", lambda: f"{service}@8  -      Suppressed" in
                 dctl(None, "logs", service, "--ssh", "n1").out, 120, 0.5)
    follower.shows("Suppressed")
    gaps = logs("--trace", "abcdef12", "--level", "error")
    check(gaps and all(gap.endswith("from draft-app-orders@8.service") for gap in gaps),
          "no filter hides the service's dropped lines, and those of others are left out")
    (folder / "journalctl").write_text("#!/bin/sh\necho 'Bad message' >&2; exit 1\n")
    (folder / "journalctl").chmod(0o755)
    done = dctl(None, "logs", *both, "--trace", "abcdef12")
    check(done.code == 4 and "n1: Bad message" in done.err, "journalctl's own complaint counts")


main(living_instances_are_merged_and_followed, a_clock_that_is_ahead_hides_no_lines,
     journals_are_merged_and_followed)
