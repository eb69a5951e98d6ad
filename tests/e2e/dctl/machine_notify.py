#!/usr/bin/python3
"""dctl machine notify on three machines, and the line of the crontab."""
import json
import re
import threading
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import lib  # noqa: F401
import hosts

hosts.enter_for_each_case()
from e2e import check, main  # noqa: E402
from hosts import shell  # noqa: E402
from machines import (at, boot, finds, first_machine, found, install, machines, on, power_off,  # noqa: E402
                      refused, until)

THREE, HERE = ("n1", "n2", "n3"), hosts.ADDRESSES["workstation"]
ODD = "<!channel> ``` &"
NOISE = " ".join(f"--ignore={kind}" for kind in ("calls-fail", "ejected", "unchecked"))


class Chat(BaseHTTPRequestHandler):
    messages, heartbeats, status = [], [], 200

    def do_GET(self):
        self.heartbeats.append(self.path)
        self.answer(200)

    def do_POST(self):
        message = json.loads(self.rfile.read(int(self.headers["content-length"])))
        self.messages.extend([message] * (self.status == 200))
        self.answer(self.status)
        self.wfile.write(f"No channel at {self.path}".encode() * (self.status != 200))

    def answer(self, status):
        self.send_response(status)
        self.end_headers()

    def log_message(self, *args):
        pass


def timers(names=THREE):
    """Runs them side by side, and returns what was sent."""
    Chat.messages.clear()
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda name: on(name, "systemctl start draft-notify || true"), names))
    return [f"{kind} {f['id']}" for m in Chat.messages for kind in ("begun", "ended") for f in m[kind]]


def three_machines_send_one_message(running):
    with machines("machine-notify"):
        first_machine("blueprint")
        for name in THREE[1:]:
            install(name, "blueprint")
            shell(f"dctl machine add {at(name)} --ssh root@{name}", None, 300)
        finds("all is well", [])
        chat = ThreadingHTTPServer((HERE, 0), Chat)
        threading.Thread(target=chat.serve_forever, daemon=True).start()
        url = f"http://{HERE}:{chat.server_port}"

        def set_up(options):
            return "".join(on(name, f"printf '{url}/s3cret\\r\\n' | dctl machine notify --webhook - {NOISE} "
                                    f"--heartbeat {url}/s3cret --begin-after 0 {options}") for name in THREE)
        said = set_up("") + on("n1", "dctl machine notify --test; stat -c %a /etc/draft/notify.json")
        check("s3cret" not in said and "600" in said and "arrive here" in Chat.messages[0]["text"], said)
        check(timers() == [] and len(Chat.heartbeats) == 4, "a healthy platform sends only heartbeats")

        Chat.status = 500
        set_up(f"--expect '{ODD}'")
        timers()
        reason = found()["notify-failed"]["reason"]
        check("status 500" in reason and "s3cret" not in reason, f"a failed delivery is a finding: {reason}")
        Chat.status = 200
        check(timers() == [f"begun service-gone/{ODD}"] and not found(), "one machine repeats it")
        text = Chat.messages[0]["text"]
        check("&lt;!channel&gt;" in text and "<" not in text and text.count("```") == 2, text)
        for options in ("", f"--expect '{ODD}'"):
            set_up(options)
            check(timers() == [], "a finding that flaps is not sent again")
        set_up("--end-after 0")
        check(timers() == [f"ended service-gone/{ODD}"], "its end is sent once")

        power_off("n2")
        power_off("n3")
        until("a lone machine reports", lambda: "begun no-leader/blueprint" in timers(["n1"]))
        check("begun no-leader/blueprint" not in timers(["n1"]), "and only once")
        boot("n2")
        boot("n3")
        finds("all is well again", [])
        check(timers().count("ended no-leader/blueprint") == 1, "one machine sends the end")
        chat.shutdown()
        chat.server_close()
        said = on("n1", "! dctl machine notify --test")
        check("does not answer" in said and "s3cret" not in said, said)


def messages_fit_other_chat_programs(running):
    with machines("machine-chats"):
        first_machine("blueprint")
        chat = ThreadingHTTPServer((HERE, 0), Chat)
        threading.Thread(target=chat.serve_forever, daemon=True).start()
        url = f"http://{HERE}:{chat.server_port}/s3cret"
        on("n1", f"dctl machine notify --webhook {url} --begin-after 0 --expect=service-{{1..30}}")
        until("many findings are sent", lambda: len(timers(["n1"])) >= 30)
        text = Chat.messages[0]["text"]
        check(len(text) <= 2000 and text.endswith("shows more.\n```\n"), f"in {len(text)} characters")
        Chat.status = 400
        refused("n1", "dctl machine notify --test", "No channel at /******\n")

        Chat.status = 200
        guide = Path("/mnt/source/docs/guide/operating.md").read_text(encoding="utf-8")
        teams = re.search(r"dctl machine notify --command 'jq.*?'", guide, re.S)[0]
        on("n1", f"echo url = {url} >/etc/draft/chat.curl; {teams}; dctl machine notify --test")
        check("arrive here" in str(Chat.messages[-1]["attachments"][0]["content"]), "the card is sent")


def a_failed_backup_reaches_cron_and_a_command(running):
    with machines("machine-mail"):
        guide = Path("/mnt/source/docs/guide/operating.md").read_text(encoding="utf-8")
        cron = re.search(r"\* \*  (dctl status.*?) --expect", guide)[1] + " || true"
        first_machine("blueprint")
        until("cron is silent", lambda: on("n1", cron) == "")
        refused("n1", "dctl machine notify --test", "notifies nobody")
        refused("n1", "dctl machine notify --webhook chat.example", "no http or https URL")
        on("n1", """dctl machine notify --command 'echo "$DRAFT_MESSAGE" >>/run/mail; cat >/run/json' \
                        --begin-after 10s
                    echo 'srevice: {name: x}' >>/etc/draft/blueprint.yaml; ! dctl machine backup""")
        check("The last backup on n1 has failed" in on("n1", cron), "a mistyped key is noted for cron")
        mail = "systemctl start draft-notify; cat /run/mail 2>/dev/null || true"
        check(on("n1", mail) == "", "what was seen only once is not sent")
        until("the command gets the text", lambda: "warning  The last backup on n1" in on("n1", mail))
        check(json.loads(on("n1", "cat /run/json"))["begun"][0]["id"] == "backup-failed/n1", "and the JSON")
        on("n1", "dctl machine notify --command false --expect shop --begin-after 0")
        on("n1", "! dctl machine notify --run")
        check("cannot deliver" in on("n1", cron), "a command that fails is a finding")
        on("n1", "dctl machine notify --off; test ! -e /etc/draft/notify.json")
        check("cannot deliver" not in on("n1", cron), "which ends with the notifications")


def a_full_blueprint_repeats_and_withholds_nothing(running):
    with machines("machine-full"):
        first_machine("blueprint")

        def sent(options):
            return on("n1", f"dctl machine notify --command 'echo \"$DRAFT_MESSAGE\"' --begin-after 0 "
                            f"--end-after 0 {options} >/dev/null 2>&1; dctl machine notify --run 2>&1")
        check("Service orders is gone" in sent("--expect orders"), "a finding is sent and stored")
        on("n1", "echo 'raft: {reserve: 1024GiB}' >>/etc/draft/blueprint.yaml; "
                 "systemctl restart draft-blueprint")
        until("writes are refused", lambda: "nearly full" in on("n1", "dctl kv set k v 2>&1 || true"))
        until("its end is sent", lambda: "ended    Service orders is gone" in sent(""))
        check("orders" not in sent(""), "and only once")
        check("error    Service orders is gone" in sent("--expect orders"), "its return is sent")


main(three_machines_send_one_message, a_failed_backup_reaches_cron_and_a_command,
     a_full_blueprint_repeats_and_withholds_nothing, messages_fit_other_chat_programs)
