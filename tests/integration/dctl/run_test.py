#!/usr/bin/env python3
"""dctl run with real processes: order of health, merged output, restarts, drain in reverse order."""
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time

sys.path.insert(0, os.path.join(os.environ["DRAFT_SOURCE"], "tests", "lib"))
from processes import free_port, wait_for  # noqa: E402

DCTL = os.path.join(os.environ["DRAFT_BIN"], "dctl")
DEADLINE = 30

# Answers 503 until the file named exists, then 200.
WEB = """
import http.server, os, sys
class H(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200 if os.path.exists(sys.argv[2]) else 503)
        self.end_headers()
    def log_message(self, *args):
        pass
print("web is up", flush=True)
http.server.HTTPServer(("127.0.0.1", int(sys.argv[1])), H).serve_forever()
"""
IDLE = "trap 'echo bye; exit 0' TERM; echo up; tail --pid=$$ -f /dev/null & wait"


class Run:
    """A dctl run whose output is collected line by line."""

    def __init__(self, folder, yaml, *arguments, dctl=(DCTL,)):
        path = os.path.join(folder, "draft.yaml")
        with open(path, "w", encoding="utf-8") as f:
            f.write(yaml)
        self.lines = []
        self.process = subprocess.Popen([*dctl, "run", "-f", path, *arguments], text=True,
                                        stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()

    def read(self):
        for line in self.process.stdout:
            self.lines.append(line.rstrip("\n"))

    def find(self, pattern):
        return [i for i, line in enumerate(self.lines) if re.search(pattern, line)]

    def wait(self, pattern, count=1):
        return wait_for(f"the line {pattern}", lambda: self.find(pattern)[count - 1:], DEADLINE)[0]

    def stop(self, number=signal.SIGINT):
        self.process.send_signal(number)
        code = self.process.wait(DEADLINE)
        self.reader.join(DEADLINE)
        return code

    def __enter__(self):
        return self

    def __exit__(self, failure, *_):
        if failure:
            print("\n".join(self.lines))
        if self.process.poll() is None:
            self.process.kill()
            self.process.wait()


def starts_in_order_of_health_and_drains_in_reverse(folder):
    port, gate = free_port(), os.path.join(folder, "gate")
    with open(os.path.join(folder, "web.py"), "w", encoding="utf-8") as f:
        f.write(WEB)
    ready = os.path.join(folder, "ready")
    with Run(folder, f"""
services:
  - name: web
    command: [{sys.executable}, web.py, "{port}", "{gate}"]
    health: http://127.0.0.1:{port}/readyz
  - name: worker
    command: [sh, -c, "{IDLE}"]
    environment: {{GREETING: hello}}
  - {{name: third, command: [sh, -c, "{IDLE}"]}}
""", "--ready-file", ready) as run:
        run.wait(r"^web +\| web is up")
        assert not run.find("worker"), "worker started before web was healthy"
        assert not os.path.exists(ready)
        with open(gate, "w", encoding="utf-8"):
            pass
        healthy = run.wait(r"web +\| -- healthy")
        assert run.wait(r"worker +\| up") > healthy
        run.wait(r"third +\| up")
        run.wait(r"^3 services are healthy")
        wait_for("the ready file", lambda: os.path.exists(ready), DEADLINE)
        assert run.stop() == 0
        third, worker = run.find(r"third +\| bye")[0], run.find(r"worker +\| bye")[0]
        web = run.find(r"web +\| -- ended")[0]
        assert third < worker < web, "not stopped in reverse order"
        assert not os.path.exists(ready), "the ready file stays behind"


def a_service_that_dies_is_restarted_and_its_output_goes_on(folder):
    with Run(folder, f"""
services:
  - {{name: a, command: [sh, -c, "echo pid $$; {IDLE}"]}}
""") as run:
        line = run.lines[run.wait(r"a \| pid \d+")]
        os.kill(int(line.split()[-1]), signal.SIGKILL)
        run.wait(r"-- ended by signal 9")
        run.wait(r"-- starting it again in")
        again = run.lines[run.wait(r"a \| pid \d+", 2)]
        assert again != line
        assert run.stop(signal.SIGTERM) == 0


def restart_policies_are_kept(folder):
    with Run(folder, """
services:
  - {name: job, command: [sh, -c, "echo done"], restart: never}
  - {name: good, command: [sh, -c, "exit 0"], restart: on-failure}
  - {name: bad, command: [sh, -c, "echo no; exit 3"], restart: never, after: []}
""") as run:
        assert run.process.wait(DEADLINE) == 1, "a failed job makes the run fail"
        run.reader.join(DEADLINE)
        assert run.find(r"bad +\| -- ended with exit code 3")
        assert not run.find("starting it again")


def a_step_that_fails_for_good_leaves_the_project_not_ready(folder):
    ready = os.path.join(folder, "ready")
    with Run(folder, f"""
services:
  - {{name: migrate, command: [sh, -c, "until [ -e gate ]; do sleep 0.05; done; exit 1"], restart: never}}
  - {{name: app, command: [sh, -c, "{IDLE}"]}}
""", "--ready-file", ready) as run:
        wait_for("the ready file", lambda: os.path.exists(ready), DEADLINE)
        with open(os.path.join(folder, "gate"), "w", encoding="utf-8"):
            pass
        run.wait(r"migrate \| -- failed for good: the project is not ready")
        wait_for("no ready file", lambda: not os.path.exists(ready), DEADLINE)
        assert run.stop() == 1


def a_services_own_path_replaces_the_outer_one(folder):
    os.mkdir(f"{folder}/tools")
    os.symlink("/usr/bin/env", f"{folder}/tools/own-env")
    with Run(folder, f"""
x-job: &job {{restart: never, after: [], environment: {{PATH: "{folder}/tools", URL: "${{HOST}}:1"}}}}
events-endpoint: 127.0.0.1:1
services:
  - {{<<: *job, name: own, command: own-env}}
  - {{<<: *job, name: platform, command: dctl version}}
  - {{name: script, restart: never, command: "sh -c 'echo ${{HOME}}'"}}
""") as run:
        assert run.process.wait(DEADLINE) == 0
        run.reader.join(DEADLINE)
        assert [run.lines[i].split("| ")[1] for i in run.find(r"\| PATH=")] == [f"PATH={folder}/tools"]
        assert run.find(r"platform \| dctl \d") and run.find(r"\| URL=\${HOST}:1")
        assert run.find(r"draft.yaml:2: \${HOST} is not replaced") and not run.find(r"HOME} is not")


def one_that_ignores_sigterm_is_killed_by_a_second_ctrl_c(folder):
    with Run(folder, """
services:
  - name: stubborn
    command: [sh, -c, "trap '' TERM; echo up; while :; do tail -f /dev/null; done"]
""") as run:
        run.wait(r"\| up")
        began = time.monotonic()
        while run.reader.is_alive() and not run.find(r"ended by signal"):
            run.process.send_signal(signal.SIGINT)
            run.reader.join(0.3)
        assert time.monotonic() - began >= 1, "signals within a second are one"
        assert run.process.wait(DEADLINE) == 0
        assert run.find(r"-- stopping") and not run.find(r"does not end by itself")
        assert run.find(r"ended by signal 9")


def a_program_that_is_missing_is_named(folder):
    with Run(folder, "services:\n  - {name: a, command: no-such-program}\n") as run:
        run.wait(r"cannot be started: .*no-such-program")
        assert run.stop() == 0 and not run.find("package")
    alone = ("env", f"PATH={folder}", shutil.copy(DCTL, folder))
    with Run(folder, "services:\n  - {name: a, command: blueprint}\n", dctl=alone) as run:
        run.wait("install the package draft-blueprint")
        assert run.stop() == 0


def only_what_was_asked_for_runs(folder):
    with Run(folder, f"""
services:
  - {{name: a, command: [sh, -c, "{IDLE}"], domain: x}}
  - {{name: b, command: [sh, -c, "{IDLE}"], domain: y}}
""", "--domains", "y") as run:
        run.wait(r"^1 service is healthy")
        assert not run.find(r"^a")
        assert run.stop() == 0


def it_outlives_its_terminal_under_nohup_and_drains_without(folder):
    yaml = f"services:\n  - {{name: a, command: [sh, -c, \"{IDLE}\"]}}\n"
    before = signal.signal(signal.SIGHUP, signal.SIG_IGN)
    try:
        with Run(folder, yaml) as run:
            run.wait(r"\| up")
            run.process.send_signal(signal.SIGHUP)
            pid = int(re.search(r"process (\d+)", run.lines[run.wait("started as process")])[1])
            os.kill(pid, signal.SIGKILL)
            run.wait(r"\| up", 2)  # it still looks after its services
            assert run.stop(signal.SIGTERM) == 0
    finally:
        signal.signal(signal.SIGHUP, before)
    with Run(folder, yaml) as run:
        run.wait(r"\| up")
        assert run.stop(signal.SIGHUP) == 0
        assert run.find(r"a \| bye")


def a_closed_output_leaves_no_service_behind(folder):
    path = os.path.join(folder, "draft.yaml")
    with open(path, "w", encoding="utf-8") as f:
        f.write(f"services:\n  - {{name: a, command: [sh, -c, \"{IDLE}\"]}}\n")
    with subprocess.Popen([DCTL, "run", "-f", path], stdout=subprocess.PIPE, text=True) as process:
        assert any("| up" in line for line in process.stdout)
        process.stdout.close()
        process.terminate()
        assert process.wait(DEADLINE) >= 0


def services_give_no_orders_to_the_terminal(folder):
    path = os.path.join(folder, "draft.yaml")
    with open(path, "w", encoding="utf-8") as f:
        f.write("services:\n  - {name: a, restart: never, command: [printf, '\\033[2Jgone "
                "\\033[1;32mgreen\\033]0;owned\\a\\n']}\n")
    master, slave = os.openpty()
    env = {k: v for k, v in os.environ.items() if k != "NO_COLOR"}
    done = subprocess.run([DCTL, "run", "-f", path], stdout=slave, check=False, timeout=DEADLINE,
                          env=env)
    os.close(slave)
    shown = b""
    try:
        while part := os.read(master, 4096):
            shown += part
    except OSError:  # the other side is closed
        pass
    os.close(master)
    assert done.returncode == 0
    assert rb"\x1b[2Jgone " in shown and b"\x1b[2J" not in shown, shown
    assert b"\x1b[1;32mgreen" in shown and b"\x1b]" not in shown, shown


def main():
    tests = [starts_in_order_of_health_and_drains_in_reverse,
             a_service_that_dies_is_restarted_and_its_output_goes_on,
             restart_policies_are_kept, one_that_ignores_sigterm_is_killed_by_a_second_ctrl_c,
             a_step_that_fails_for_good_leaves_the_project_not_ready,
             a_services_own_path_replaces_the_outer_one,
             a_program_that_is_missing_is_named, only_what_was_asked_for_runs,
             it_outlives_its_terminal_under_nohup_and_drains_without,
             a_closed_output_leaves_no_service_behind, services_give_no_orders_to_the_terminal]
    for test in tests:
        with tempfile.TemporaryDirectory(dir=os.environ.get("DRAFT_TMP")) as folder:
            print(test.__name__, flush=True)
            test(folder)


main()
