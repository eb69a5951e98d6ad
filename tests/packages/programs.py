"""programs.py ROOT.tar FOLDER: programs in Node and Python are deployed, with systemd and ssh, under load.

The one machine is also the workstation. DRAFT_BIN has the programs of a build, for a service in C."""
import contextlib
import json
import os
import shlex
import shutil
import sys
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from container import host, unpacked  # noqa: E402
from lab import says  # noqa: E402
from install import check  # noqa: E402
from processes import BIN, Failed, wait_for  # noqa: E402

TOOLS = ["openssh-server", "curl", "haproxy", "nodejs", "python3-venv", "iproute2"]
ENTRY = "http://192.0.2.1:8080"
ODD = ["two words", "100%", "%h", "$HOME", "${HOME}", "", ";", "it's \"so\"\\", "a\nb", "é", "-o"]

# It dies at once of SIGTERM, and listens late.
NODE = """#!/usr/bin/env node
const {env, argv} = process, version = require('fs').readFileSync('version', 'utf8');
const server = require('http').createServer((req, res) => {
    res.statusCode = req.url == '/healthz' ? 200 : Number(env.STATUS || 200);
    const body = JSON.stringify({version, key: env.API_KEY, words: argv.slice(2), odd: env.ODD});
    setTimeout(() => res.end(body), req.url == '/slow' ? 4000 : 0);
});
setTimeout(() => server.listen(env.OWN_PORT || env.PORT, env.HOST), 1500);
"""
# It ignores SIGTERM, and does not flush its output.
PYTHON = """import http.server, os, signal
signal.signal(signal.SIGTERM, signal.SIG_IGN)
os.chdir(os.environ["DRAFT_SERVICE_DATA_DIRECTORY"])
with open("starts", "a") as f:
    f.write("x")
print("the api has started")
http.server.HTTPServer((os.environ["HOST"], int(os.environ["PORT"])),
                       http.server.SimpleHTTPRequestHandler).serve_forever()
"""
SERVICES = {  # Like npm, the shell stays the parent of the server.
    "web": {"directory": "web", "command": ["sh", "-c", 'serve "$@"; exit', "sh", *ODD], "route": "/",
            "health": "/healthz", "secrets": ["api-key"], "watch": "3s"},
    "api": {"directory": "api", "command": "python -m installed", "route": "api.example/", "watch": "1s",
            "build": "test -e .venv || python3 -m venv .venv; cp installed .venv/lib/*/site-packages -r"},
    "echo": {"ports": [8090, 8092], "watch": "1s"}}


def install(c):
    c.bash(f"""ip address add 192.0.2.1/32 dev lo; systemctl start ssh
        mkdir -p -m 700 .ssh; ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519
        cp .ssh/id_ed25519.pub .ssh/authorized_keys
        echo "192.0.2.1 $(cat /etc/ssh/ssh_host_ed25519_key.pub)" >.ssh/known_hosts
        dctl machine init n1@192.0.2.1
        echo 'fuse: {{haproxy: {{enabled: true}}, listener: {{port: 0}}, listeners: {{web: "{ENTRY}"}}}}' \\
            >>/etc/draft/fuse.yaml
        systemctl restart draft-fuse
        mkdir -p shop/web/node_modules/{{.bin,serve}} shop/api/installed; cd shop
        echo {shlex.quote(PYTHON)} >api/installed/__main__.py; echo /installed >api/.draftignore
        cd web/node_modules; echo {shlex.quote(NODE)} >serve/main.js; ln -s ../serve/main.js .bin/serve""")


def dctl(c, words, code=0, before=""):
    out = c.bash(f"cd shop; code=0; {before} dctl {words} || code=$?; echo; echo $code")
    text, _, ended = out.rpartition("\n")
    if int(ended) != code:
        raise Failed(f"dctl {words}: exit code {ended}, not {code}\n{text}")
    return text.strip()


def deploy(c, name, code=0, words="", **keys):
    (c.root / "root/shop/draft.yaml").write_text(json.dumps({"environments": {"production": {
        "hosts": {"n1": "root@192.0.2.1"}, "services": {**SERVICES, name: {**SERVICES[name], **keys}}}}}))
    return dctl(c, f"deploy production {name} {words}", code)


def answer(c):
    return json.loads(c.sh(f"curl -fsS {ENTRY}/"))


@contextlib.contextmanager
def load(c, may_fail=False):
    """POST, which no proxy repeats. Slow requests are in flight at every moment."""
    pids = [c.bash(f"stdbuf -oL curl -s -d x -m 60 {how} -o /dev/null -w '%{{http_code}}\\n' "
                   f"'{ENTRY}/{path}#[1-99999]' >load.{path} 2>/dev/null & echo $!")
            for path, how in (("quick", "--rate 20/s"), ("slow", "-Z --parallel-immediate --parallel-max 8"))]
    try:
        yield
    finally:
        c.sh(f"kill {' '.join(pids)}")
    answers = c.bash("cat load.*").split()
    failed = [status for status in answers if status != "200"]
    if not may_fail:
        check(len(answers) > 50 and not failed, f"{len(failed)} of {len(answers)} requests failed {failed}")


def what_is_missing_is_named(c):
    c.bash("printf 1 >shop/web/version")
    says(deploy(c, "web", 1), "the secret 'api-key' is missing")
    dctl(c, "deploy secret production web api-key", before="echo sesame |")
    says(deploy(c, "web", 1, command="ruby app.rb"), "has an executable 'ruby'")
    c.bash("chmod +x shop/web/node_modules/serve/main.js")  # the machine has this file with another mode


def no_call_fails(c):
    deploy(c, "web", environment={"ODD": "".join(ODD)})
    check(answer(c) == {"version": "1", "key": "sesame", "words": ODD, "odd": "".join(ODD)},
          "it has its files, secret, arguments and variables")
    c.bash("printf 2 >shop/web/version")
    with load(c):
        says(deploy(c, "web"), r"ready; 0 of [1-9]\d* calls failed \(old: 0 of [1-9]\d*\); switched")
        check(answer(c)["version"] == "2", "the new release answers")
        says(deploy(c, "web"), "unchanged")
        says(deploy(c, "web", 1, environment={"OWN_PORT": "3000"}, ready_within="5s"),
             r"was not ready within 5 s; stopped\n.*\$PORT")
        says(deploy(c, "web", 1, command="node gone.js"), "(?s)the process ended.*Cannot find module")
        dctl(c, "rollback production web")
        check(answer(c)["version"] == "1", "the first release is back")
    status = c.bash("cd /etc/draft/operator; dctl status || true")
    check("web" in status and "deployment-" not in status, f"dctl status has no complaint:\n{status}")


def a_healthy_release_that_fails_is_stopped(c):
    with load(c, may_fail=True):
        says(deploy(c, "web", 1, environment={"STATUS": "500"}), r"(\d+) of \1 calls failed .*; stopped")
        says(deploy(c, "web"), r"ready; 0 of [1-9]\d* calls failed .*; switched")
        says(deploy(c, "web", 1, environment={"STATUS": "404"}), "did not end with OK.*; stopped")


def python_keeps_its_data_and_logs(c):
    deploy(c, "api")
    says(dctl(c, "deploy restart production api"), "was killed")
    check(c.sh(f"curl -fsS -H 'Host: api.example' {ENTRY}/starts") == "xx", "both had the data directory")
    logs = dctl(c, "logs api --env production")
    says(logs, "api@2.*the api has started")
    says(logs, "api@1.*was killed")
    says(dctl(c, "deploy exec production api -- pip --version"), "/var/lib/draft/releases/api-.*/.venv/")


def commands_run_in_a_release(c):
    run = "deploy exec production web -- "
    script = "import json, sys; print(json.dumps(sys.argv[1:]))"
    check(json.loads(dctl(c, run + shlex.join(["python3", "-c", script, *ODD]))) == ODD, "words stay whole")
    says(dctl(c, run + "sh -c 'echo $(id -un) $API_KEY $(cat version -) >&2; exit 7'", 7, "echo in |"),
         r"^draft-app sesame \din$")
    dctl(c, run + "cat </usr/bin/curl | cmp - /usr/bin/curl")
    says(dctl(c, run + "sh -c 'cat /dev/stdin >/dev/stderr'", before="echo in |"), "^in$")
    says(dctl(c, run + "nonesuch", 127), "cannot run 'nonesuch'")
    pid = c.bash(f"cd shop; env --default-signal dctl {run} sh -c 'echo begun; sleep 999' >../out & echo $!")
    wait_for("its output", lambda: (c.root / "root/out").read_text(), 120)
    c.sh(f"kill -INT {pid}")
    wait_for("Ctrl-C to end it", lambda: "@exec" not in c.sh("ls /run/systemd/system; systemctl -a"), 120, 1)
    says(dctl(c, "deploy list production web --commands"), r"root@\S+ +130 +sh -c 'echo begun.*\n.* 127 ")


def commands_run_in_a_release_in_c(c):
    host(f"{BIN}/dctl", "release", "--from", Path(BIN).parent, "--to", c.root / "root/echo", "echo")
    deploy(c, "echo", words="--release ../echo")
    for command in ("echo --print-config", "pwd"):
        says(dctl(c, f"deploy exec production echo -- {command}"), "/var/lib/draft/apps/echo/data")


def a_board_without_a_platform_follows(c):
    deploy(c, "api", machines=[])
    (c.root / "root/shop/draft.yaml").write_text(json.dumps({"environments": {"field": {"services": {
        "meter": {**SERVICES["api"], "ports": [9000], "overlap": False}}}}}))
    c.bash("""systemctl stop 'draft-app-*' draft-fuse draft-blueprint
              rm /etc/draft/machine.env /etc/draft/blueprint.yaml; cd shop
              dctl deploy key release; dctl deploy publish field --to /srv/www --signing-key release.key
              dctl machine follow http://127.0.0.1:1/field --public-key release.pub
              dctl machine pull --from /srv/www/field""")
    check(c.sh("curl -fsS http://127.0.0.1:9000/starts") == "x", "the program answers")


CASES = (install, what_is_missing_is_named, no_call_fails, a_healthy_release_that_fails_is_stopped,
         python_keeps_its_data_and_logs, commands_run_in_a_release, commands_run_in_a_release_in_c,
         a_board_without_a_platform_follows)


@contextlib.contextmanager
def machine(tar, folder):
    with unpacked(tar) as c:
        c.root.chmod(0o755)
        debs = [shutil.copy(next(folder.glob(f"{name}_*.deb")), c.root / "root")
                for name in ("dctl", "draft-blueprint", "draft-fuse")]
        c.download(tar.with_suffix(".program-debs"), [*debs, *TOOLS])
        (c.root / "etc/resolv.conf").write_text("")
        with c.booted():
            c.sh("apt-get install -qy --no-install-recommends -oDpkg::Options::=--force-unsafe-io "
                 f"{' '.join(TOOLS)} /root/*.deb")
            yield c


def main(tar, folder):
    with machine(tar, folder) as c:
        for case in CASES:
            print(case.__name__.replace("_", " "), flush=True)
            try:
                case(c)
            except Failed:
                print(c.sh("journalctl --no-pager -n 60"))
                raise


if __name__ == "__main__":
    main(*(Path(argument).resolve() for argument in sys.argv[1:]))
