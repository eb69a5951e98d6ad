#!/usr/bin/python3
"""Draco as the guide shows it: dctl, and agents in shell, C and Python, and behind HTTP."""
import glob
import json
import os
import re
import signal
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
import draco  # noqa: E402
import e2e  # noqa: E402
from e2e import check, processes, release_only, wait_for  # noqa: E402
from findings import findings  # noqa: E402
from installed import install  # noqa: E402

SOURCE = Path(processes.SOURCE)
GUIDE = (SOURCE / "docs/guide/extensions.md").read_text(encoding="utf-8")
DCTL = f"{processes.BIN}/dctl"
# As LibreOffice: the PDF goes to the working directory, under the input's name.
SOFFICE = '#!/bin/sh\nname=${4##*/}\n{ echo %PDF-; cat "$4"; } >"${name%.*}.pdf"\n'
# The client says what the agent does.
OBEY = ["sh", "-c", 'eval "$(jq -r . "$REQUEST")"']


def blocks(language):
    return re.findall(rf"```{language}\n(.*?)```", GUIDE, re.S)


def alive(pid):
    try:
        return Path(f"/proc/{pid}/stat").read_text().rsplit(") ", 1)[1][0] != "Z"
    except OSError:
        return False


class Hub:
    """A Draco, a directory for the client, and the agents of one case."""

    def __init__(self, running, flags=(), instance=None):
        self.draco = instance or draco.start_node(running, flags)
        self.at = Path(running.directory("agents"))
        (self.at / "tmp").mkdir()
        self.env = {"DRAFT_EXTENSIONS_ENDPOINT": self.draco.address, "TMPDIR": f"{self.at}/tmp",
                    "AT": str(self.at), "PYTHONDONTWRITEBYTECODE": "1"}
        self.started = []
        running.add(self)

    def remove(self):
        for server in self.started:
            server.stop()

    def dctl(self, words, *more, **options):
        return e2e.run([DCTL, *words.split(), *more], env=self.env, cwd=self.at, **options)

    def json(self, words, *more, **options):
        done = self.dctl(words, *more, "-o", "json", **options)
        if done.code != 0:
            raise e2e.Failed(f"dctl {words}: {done.err}" + "".join(s.tail() for s in self.started))
        return done.json()

    def refuses(self, words, code, text, **options):
        done = self.dctl(words, **options)
        check(done.code == code and text in done.err,
              f"{words[:50]}: {done.code}, {done.err.strip()[-150:]!r}")

    def publish(self, name="work", **version):
        profile = {"name": "default", "executionModel": "agent/v1", "attempts": 2, "retryPause": "1s"}
        return self.json("extensions publish -f -", stdin=json.dumps(
            {"name": name, "versions": [{"version": "1.0", "profiles": [profile], **version}]}))

    def start(self, *argv):
        self.started.append(processes.Server(list(argv), self.at, os.environ | self.env,
                                             f"{self.at}/{len(self.started)}.log"))
        return self.started[-1]

    def agent(self, *options):
        return self.start(DCTL, "agents", "run", "work", "--grace", "0", *options, "--", *OBEY)

    def create(self, script):
        return self.json("executions create work -d", json.dumps(script))["executionId"]

    def run(self, script, *words):
        """The exit code and the execution."""
        done = self.dctl("executions run work -o json -d", json.dumps(script), *words)
        return done.code, done.json()

    def get(self, execution):
        return self.json("executions get", execution)

    def wait(self, execution, status):
        wait_for(status, lambda: self.get(execution)["status"] == status, every=0.1)
        return self.get(execution)

    def line(self, name):
        """What a job wrote to $AT/name."""
        path = self.at / name
        return wait_for(name, lambda: path.exists() and path.read_text()).strip()

    def gate(self, name):
        """A script that says that it runs and waits for open(name)."""
        os.mkfifo(self.at / f"{name}.gate")
        return f'echo $$ >>"$AT/{name}"; cat "$AT/{name}.gate"'

    def open(self, name):
        (self.at / f"{name}.gate").write_text("")


def tell_story(running, real):
    """Only the ports differ from the guide."""
    at, (rpc, http) = Path(running.directory("story")), processes.free_ports(2)
    env = {"PATH": f"{at}:{processes.BIN}:{os.environ['PATH']}", "HOME": str(at),
           "DRAFT_SERVICE_NETWORK_BIND_PORT": str(rpc), "DRAFT_SERVICE_NETWORK_HTTP_PORT": str(http),
           "DRAFT_SERVICE_NETWORK_ADMIN_PORT": "0", "DRAFT_EXTENSIONS_ENDPOINT": f"127.0.0.1:{rpc}"}
    (at / ("report.txt" if real else "report.docx")).write_text("Sales have doubled.\n")
    if real:
        e2e.run(["soffice", "--headless", "--convert-to", "docx", "report.txt"], env=env, cwd=at, seconds=200)
    else:
        (at / "soffice").write_text(SOFFICE)
        (at / "soffice").chmod(0o755)
    story, one_line, by_hand = blocks("sh")
    quick = "soffice() { cp story.pdf in.pdf; }" if real else ""
    script = f"""trap 'kill $(jobs -p); wait' EXIT
{story}mv report.pdf story.pdf
{one_line}kill $!; wait $!
id=$(dctl executions create pdf original=report.docx -o json | jq -r .executionId)
{quick}  # on a busy machine, LibreOffice outlasts the lease
{by_hand}dctl executions get "$id" pdf=hand.pdf
""".replace(":2330", f":{http}")
    done = e2e.run(["timeout", "200", "bash", "-eo", "pipefail", "-c", script], env=env, cwd=at, seconds=240)
    check(done.code == 0, "the guide's commands end well" + (done.out + done.err if done.code else ""))
    check("Queued" in done.out.splitlines(), "step 4 prints Queued")
    for pdf in (at / "story.pdf", at / "report.pdf", at / "hand.pdf"):
        text = e2e.run(["ps2ascii", pdf]).out if real else pdf.read_text()
        check(pdf.read_bytes().startswith(b"%PDF-") and "Sales have doubled." in text,
              f"{pdf.name} has the report")


def story(running):
    tell_story(running, real=False)


def story_with_libreoffice(running):
    tell_story(running, real=True)


def catalog(running):
    hub = Hub(running)
    first = hub.json("extensions publish -f -", stdin=blocks("yaml")[0])
    check(first["versions"][0]["profiles"][0]["extensionSettings"] == {"quality": "80"},
          "the guide's YAML is read")
    printed = hub.dctl("extensions get thumbnail -o yaml").out
    check(hub.json("extensions publish -f -", stdin=printed) == first,
          "what is printed can be published again")
    hub.refuses("extensions publish -f -", 1, ":3: there is no field 'versions[0].verison'",
                stdin="name: x\nversions:\n- verison: 1.0\n")
    hub.refuses("extensions publish -f -", 1, "holds none", stdin="")
    hub.refuses("extensions get nothing", 3, "nothing")
    hub.publish("thumbnail", version="2.0")
    hub.refuses("executions run thumbnail --version 1.1", 2, "add picture=FILE")
    hub.refuses("executions run thumbnail --version 1.1 pitcure=a", 2, "no input or output 'pitcure'")
    hub.refuses("executions run thumbnail --version 1.1 picture=absent", 3, "read 'absent'")
    hub.refuses("executions run thumbnail --version 1.1 picture=.", 2, "not a regular file")
    check(hub.json("executions list") == [], "mistakes create no execution")
    hub.json("extensions remove thumbnail 2.0")
    check(hub.json("executions create thumbnail")["extensionVersionId"] == first["versions"][0]["id"],
          "the newest active version runs")
    hub.json("extensions remove thumbnail")
    check([len(hub.json(f"extensions search {words}")) for words in ("thumbnail", "--all")] == [0, 1],
          "a removed extension is found only with --all")


def a_shared_name_needs_the_id(running):
    hub = Hub(running)
    first = hub.publish()["id"]
    check(processes.http(hub.draco.url("/extensions"), b'{"name":"work"}')[0] == 201,
          "a second one has the name")
    for words in ("extensions get work", "extensions remove work", "executions run work",
                  "agents run work true",
                  "agents token create --extension work"):
        hub.refuses(words, 1, "the id")
    check(hub.json("extensions get", first)["id"] == first, "the id is accepted")
    hub.start(DCTL, "agents", "run", first, "true")
    check(hub.json("executions run", first)["status"] == "Succeeded", "client and agent work by id")


def a_command_and_its_files(running):
    hub = Hub(running)
    hub.publish(inputObjects=[{"name": "my file.bin"}, {"name": "extra"}], supportsValidation=True,
                outputObjects=[{"name": "copy"}, {"name": "tiny", "maxBytes": 4}])
    hub.agent()
    (hub.at / "in").write_bytes(os.urandom(5 << 20))
    script = """cp "$IN_my_file_bin" "$OUT_copy"; : >"$OUT_tiny"
        jq "[env.EXECUTION_ID, env.ATTEMPT, env.IN_extra, .properties.k, .statusUpdateKey,
             $(ls -A | wc -l)]" "$JOB" >"$RESULT"
        mkdir -p a/b; ln -s "$AT" a/link; chmod 500 a"""
    code, done = hub.run(script, "my file.bin=in", "copy=out", "tiny=empty", "--property", "k=$(v)=")
    check(code == 0 and done["resultData"] == [done["executionId"], "1", None, "$(v)=", None, 0],
          "the command has its variables, an empty directory and no key")
    wait_for("removal of the job's directory", lambda: not os.listdir(hub.at / "tmp"))
    check((hub.at / "out").read_bytes() == (hub.at / "in").read_bytes(), "a large file arrives")
    check((hub.at / "empty").read_bytes() == b"", "an empty one too")
    for script, status, words in (("printf 'a\\nbad \\377\\n\\n' >&2; exit 3", "Failed", "bad \\xff"),
                                  ("exit 9", "Failed", "exit code 9"),
                                  ("echo no pages >&2; exit 65", "ValidationFailed", "no pages"),
                                  ('echo { >"$RESULT"', "Failed", "not JSON"),
                                  ('seq 99999 >"$RESULT"', "Failed", "result data"),
                                  ('mkfifo "$OUT_copy"', "Failed", "not a regular file"),
                                  ('seq 999999 >"$OUT_tiny"', "Failed", "upload 'tiny': HTTP 413")):
        code, done = hub.run(script)
        check((code, done["status"], done["attempt"]) == (1, status, 1) and words in done["statusMessage"],
              f"{script}: {done['status']}, {done.get('statusMessage')}")
    check(hub.run('test "$VALIDATE_ONLY"', "--validate")[1]["status"] == "ValidationSucceeded",
          "validation only")
    hub.refuses('executions run work -d "true" copy=none', 3, "has no output 'copy'")
    same = {hub.run("true", "extra=in", "--idempotency-key", "k")[1]["executionId"] for _ in range(2)}
    check(len(same) == 1, "an idempotency key makes one execution")
    later = hub.create('cmp "$IN_extra" "$AT/in"')
    hub.json("executions continue", later, "extra=in")
    check(hub.dctl("executions watch", later).code == 0, "inputs can follow later")
    dead = hub.run('test -e "$AT/mended" || exit 75')[1]
    check(dead["attempt"] == 2 and hub.json("executions list --dead")[0]["executionId"] ==
          dead["executionId"], "75 is tried again, and ends as a dead letter")
    check("dead-executions" in findings(processes.held_address(), env=hub.env), "dctl status finds it")
    (hub.at / "mended").touch()
    hub.json("executions retry", dead["executionId"])
    hub.wait(dead["executionId"], "Succeeded")
    check(len(hub.json("executions list --limit 3 --extension work --status Failed")) == 3,
          "lists have a limit")


def cancel_stops_the_process_group(running):
    hub = Hub(running)
    hub.publish()
    hub.agent("--concurrency", "3", "--name", "box")
    other = hub.create(f"echo progress 40 page 4; {hub.gate('other')}")
    polite = hub.create('tail -f /dev/null & echo $$ $! >"$AT/polite"; wait')
    deaf = hub.create("""sh -c 'trap "" TERM; echo $$ >"$AT/deaf"; exec tail -f /dev/null' & wait""")
    pids, deaf_pid = hub.line("polite").split(), hub.line("deaf")
    fourth = hub.create('tail -f /dev/null & echo $! >"$AT/left"')
    wait_for("progress", lambda: hub.get(other).get("percentComplete") == 40, every=0.1)
    check(hub.get(other)["statusMessage"] == "page 4", "progress is reported")
    check([(a["name"], a["running"]) for a in hub.json("agents list")] == [("box", 3)] and
          hub.get(fourth)["status"] == "Queued", "three jobs run, and the fourth waits")
    hub.json("executions cancel", deaf)
    hub.json("executions cancel", polite)
    wait_for("the end of the shell and its child", lambda: not any(map(alive, pids)))
    check(alive(deaf_pid), "SIGTERM ends the group; who ignores it still has time")
    hub.refuses(f"executions watch {polite}", 1, "Canceled")
    wait_for("SIGKILL", lambda: not alive(deaf_pid), every=0.1)
    hub.wait(fourth, "Succeeded")
    wait_for("the end of what a job left behind", lambda: not alive(hub.line("left")))
    processes.pause(7)  # with the 10 s before, longer than a lease
    hub.open("other")
    check(hub.wait(other, "Succeeded")["attempt"] == 1, "the job beside them kept its lease")


def an_agent_stops_gracefully(running):
    hub = Hub(running)
    hub.publish()
    agent, first = hub.agent("--grace", "1m"), hub.create(hub.gate("first"))
    hub.line("first")
    second = hub.create(f'trap "exit 0" TERM; test $ATTEMPT = 2 && exit; {hub.gate("second")}')
    agent.process.send_signal(signal.SIGINT)
    wait_for("the drain", lambda: "no more jobs" in agent.tail())
    hub.open("first")
    check(agent.process.wait(30) == 0 and
          [hub.get(e)["status"] for e in (first, second)] == ["Succeeded", "Queued"],
          "it finishes its job and takes no other")
    agent = hub.agent()
    pid = hub.line("second")
    check(agent.stop() == 0 and not alive(pid) and hub.get(second)["status"] == "Queued",
          "after the grace time it gives the job back")
    hub.agent()
    check(hub.wait(second, "Succeeded")["attempt"] == 2, "another agent does it")


def draco_is_killed_during_a_job(running):
    hub = Hub(running)
    hub.publish()
    hub.agent()
    client = hub.start(DCTL, "executions", "run", "work", "-d", json.dumps(hub.gate("job")))
    pid = hub.line("job")
    wait_for("the client's watch", lambda: "Processing" in client.tail())
    hub.draco.kill()
    hub.open("job")
    wait_for("the end of the command", lambda: not alive(pid))
    hub.draco.start()
    check(client.process.wait(40) == 0 and hub.line("job") == pid,
          "the work is done once, and the client learns it")
    check(hub.run("true")[0] == 0, "the agent goes on")


def the_leader_is_killed_during_many_jobs(running):
    cluster = draco.start_cluster(running)
    hub = Hub(running, instance=cluster.nodes[0])
    hub.env["DRAFT_EXTENSIONS_ENDPOINT"] = cluster.endpoint
    hub.publish()
    long = hub.create(hub.gate("long"))
    short = [hub.create('echo progress 1; echo $EXECUTION_ID >>"$AT/done"') for _ in range(30)]
    leader, agent = wait_for("a leader", cluster.leader), hub.agent("--concurrency", "4")
    pid = hub.line("long")
    leader.kill()
    wait_for("another leader", cluster.leader)
    for execution in short:
        hub.wait(execution, "Succeeded")
    check(sorted(hub.line("done").split()) == sorted(short), "each job ran once")
    check(alive(pid), "the long job goes on")
    hub.json("executions cancel", long)
    wait_for("its end", lambda: not alive(pid))
    check(agent.stop() == 0, "the agent ends well")


def tokens(running):
    hub = Hub(running)
    hub.publish()
    hub.publish("other")
    made = hub.dctl("agents token create --extension work --name box --expires 1d")
    (hub.at / "token").write_text(made.out)
    hub.refuses("agents run other --token-file token true", 1, "other")
    hub.refuses("agents run work ./convert.sh", 2, "not found")
    (hub.at / "convert.sh").write_text("#!/bin/sh\n")
    (hub.at / "convert.sh").chmod(0o755)
    hub.start(DCTL, "agents", "run", "work", "--token-file", "token", "--", "./convert.sh")
    check(hub.run("")[0] == 0, "an agent with a token runs a script of its directory")
    (token,) = hub.json("agents token list")
    hub.json("agents token revoke", token["id"])
    hub.refuses("agents run work --token-file token true", 1, "revoked")


def convert_postscript(hub):
    (hub.at / "a.ps").write_text("%!PS\n/Courier 12 selectfont 72 72 moveto (Doubled) show showpage\n")
    hub.json("executions run pdf original=a.ps pdf=a.pdf")
    check((hub.at / "a.pdf").read_bytes().startswith(b"%PDF-") and
          "Doubled" in e2e.run(["ps2ascii", hub.at / "a.pdf"]).out, "PostScript becomes PDF")


def an_agent_in_c(running):
    code = (SOURCE / "examples/pdf/main.c").read_text()
    check(blocks("c") == [code], "the guide shows the example")
    blueprint = running.cluster(1).endpoint
    entry = [f"--service.entrypoint=http://{blueprint}"]
    agent = running.service("pdf", entry)
    hub = Hub(running, entry)
    wait_for("Draco in the registry", lambda: any(
        (p["name"], p["state"], p["health"]) == ("draco", "running", "healthy")
        for p in e2e.dctl_ok(blueprint, "services", "list", "-o", "json").json()), every=0.1)
    hub.env |= {"DRAFT_EXTENSIONS_ENDPOINT": "", "DRAFT_ENDPOINT": blueprint}
    hub.json("extensions publish -f", SOURCE / "examples/pdf/extension.yaml")
    convert_postscript(hub)
    (hub.at / "bad").write_text("nonsense")
    hub.refuses("executions run pdf original=bad", 1, "ValidationFailed: the original is not PostScript")
    check(agent.stop() == 0, "it drains")


@release_only("it links the installed library without a sanitizer")
def an_agent_outside_the_tree(running):
    hub = Hub(running)
    prefix = install(hub.at)
    (hub.at / "main.c").write_text(blocks("c")[0])
    found = ":".join(glob.glob(f"{prefix}/lib*/**/pkgconfig", recursive=True))
    subprocess.run(re.search(r"cc -o pdf .*", GUIDE)[0], shell=True, cwd=hub.at, check=True,
                   env=os.environ | {"PKG_CONFIG_PATH": found})
    processes.rmtree(prefix)
    hub.json("extensions publish -f", SOURCE / "examples/pdf/extension.yaml")
    token = hub.json("agents token create --extension pdf")
    (hub.at / "token").write_text(token["text"])
    agent = running.service(f"{hub.at}/pdf", [f"--draco.address={hub.draco.address}",
                                              f"--draco.token-file={hub.at}/token"])
    check("libcurl" not in Path(f"/proc/{agent.server.pid}/maps").read_text(),
          "libcurl is not loaded before a job")
    convert_postscript(hub)
    agent.stop()
    hub.json("agents token revoke", token["id"])
    agent.start()
    wait_for("a refusal in the log", lambda: "revoked" in agent.tail())


def agents_in_python(running):
    hub, port, example = Hub(running), processes.free_port(), SOURCE / "examples/words"
    hub.json("extensions publish -f -",
             stdin=(example / "extension.yaml").read_text().replace("8700", str(port)))
    hub.start(sys.executable, example / "agent.py", hub.draco.url(""))
    hub.start(sys.executable, example / "server.py", hub.draco.url(""), str(port))
    wait_for("the server", lambda: processes.http(f"http://127.0.0.1:{port}/")[0], every=0.1)
    (hub.at / "text").write_text("b a b")
    (hub.at / "bad").write_bytes(b"\xff")
    for profile in ("default", "http"):
        done = hub.json(f"executions run words --profile {profile} text=text counts={profile}")
        check(done["resultData"] == {"words": 3} and (hub.at / profile).read_text() == "2 b\n1 a\n",
              f"profile {profile} counts the words")
        hub.refuses(f"executions run words --profile {profile} text=bad", 1,
                    "ValidationFailed: the text is not UTF-8")


e2e.main(story, catalog, a_shared_name_needs_the_id, a_command_and_its_files, cancel_stops_the_process_group,
         an_agent_stops_gracefully, draco_is_killed_during_a_job, tokens, an_agent_in_c,
         an_agent_outside_the_tree, agents_in_python,
         *[story_with_libreoffice, the_leader_is_killed_during_many_jobs] * e2e.ALL)
