#!/usr/bin/python3
"""In a new project, a service cannot take another's files, secrets, records, name, streams or routes."""
import json
import shlex

from lab import ALL, check, main, says

# It counts its requests in a file, and so fails as soon as its data directory is not its own.
SERVER = """import getpass, http.server, os
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        with open(os.environ["DRAFT_SERVICE_DATA_DIRECTORY"] + "/visits", "a") as file:
            file.write(self.path + "\\n")
        self.send_response(200)
        self.end_headers()
        self.wfile.write(getpass.getuser().encode())
http.server.ThreadingHTTPServer((os.environ["HOST"], int(os.environ["PORT"])), Handler).serve_forever()
"""
# Runs each argument as a command, with the service's certificate, and prints the outcomes.
ATTEMPTS = """import json, subprocess, sys
AS_SERVICE = '''dctl() { DRAFT_ENDPOINT=$DRAFT_SERVICE_ENTRYPOINT command dctl "$@" \
    --ca $DRAFT_SERVICE_NETWORK_TLS_CA --cert $DRAFT_SERVICE_NETWORK_TLS_CERTIFICATE \
    --key $DRAFT_SERVICE_NETWORK_TLS_KEY; }; '''
print(json.dumps([subprocess.getstatusoutput(AS_SERVICE + command) for command in sys.argv[1:]]))
"""
PROGRAM = {"directory": "program", "command": "python3 server.py", "watch": "1s", "drain": "1s",
           "machines": ["n1"], "overlap": True}
BANK = "/var/lib/draft/apps/bank"


def describe(site, project, services, isolate=True):
    folder = site.home / project
    (folder / "program").mkdir(parents=True, exist_ok=True)
    (folder / "program/server.py").write_text(SERVER)
    (folder / "program/attempts.py").write_text(ATTEMPTS)
    (folder / "draft.yaml").write_text(
        f"name: {project}\n" + "isolate: true\n" * isolate +
        "services: [{name: catalyst, command: catalyst}]\n"
        f"environments:\n  {project}:\n    hosts:\n      n1: root@n1\n    services: " +
        json.dumps({name: {**PROGRAM, **keys} for name, keys in services.items()}) + "\n")


def describe_town(site, **keys):
    describe(site, "town", {"bank": {"route": {"match": {"path_prefix": "/"}}, "secrets": ["pin"]},
                            "guest": {"route": "/lobby", **keys}})


def dctl(site, words, machine="n1"):
    return site.on(machine, f"cd /etc/draft/operator; dctl {words}")


def attempt(site, project, service, commands):
    printed = site.operator(f"cd {project}; dctl deploy exec {project} {service} -- "
                            f"python3 attempts.py {shlex.join(commands)} 2>/dev/null")
    return zip(commands, json.loads(printed), strict=True)


def may(site, project, service, *commands):
    for command, (code, text) in attempt(site, project, service, commands):
        check(code == 0, f"{service} may {command[-100:]} {text * bool(code)}")


def may_not(site, project, service, reasons):
    for command, (code, text) in attempt(site, project, service, reasons):
        check(code != 0 and reasons[command] in text, f"{service} may not {command[-100:]}: {text}")


def is_served_by(site, path, user):
    site.eventually(f"test $(curl -skf https://n1{path}) = {user}")
    check(True, f"{user} serves {path}")


def all_is_well(site):
    site.eventually("cd /etc/draft/operator; dctl status | grep 'All is well'", "n1")
    check(True, "all is well")


def a_new_platform_has_rules_and_is_well(site):
    site.switch_on("n1")
    describe_town(site)
    site.operator("cd town; dctl setup town --packages ..; echo 4711 | dctl deploy secret town bank pin\n"
                  "dctl deploy town")
    check(dctl(site, "access status") == "on", "the rules are on")
    is_served_by(site, "/first", "draft-app-bank")
    is_served_by(site, "/lobby", "draft-app-guest")
    all_is_well(site)
    check("cert:" not in dctl(site, "access denied"), "nothing was denied")


def a_service_gets_nothing_of_another(site):
    pid = site.on("n1", "pgrep -nu draft-app-bank")
    files = site.on("n1", f"ls {BANK}/data/visits {BANK}/secrets/pin {BANK}/tls/service.key {BANK}/state "
                          "/run/draft/apps/bank@*.{json,yaml,route} /etc/draft/machine/machine.key "
                          "/etc/draft/operator/*.key").split()
    hidden = site.on("n1", f"find /proc/{pid}/environ /var/lib/draft/releases/bank-* "
                           "/run/credentials/draft-app-bank* -name server.py -o -name pin -o -name environ")
    may(site, "town", "bank", 'test "$PIN" = 4711', f"cat {BANK}/data/visits", "dctl kv set bank/limit 5",
        "dctl streams create bank.payments", "dctl events produce --stream bank.payments --type paid {}")
    may_not(site, "town", "guest", {
        **{f"cat {path}": "Permission denied" for path in files},
        **{f"cat {path}": path for path in hidden.split()},
        f"kill -0 {pid}": "not permitted",
        "dctl kv get bank/limit": 'give guest rights: ["read records bank/limit"]',
        "dctl kv set bank/limit 9": 'give guest rights: ["write records bank/limit"]',
        "dctl services register bank --http 192.0.2.1:9 --check tcp": "'register' on services",
        "dctl events consume bank.payments --from earliest -n 1": "'consume' on streams",
        "dctl events produce --stream bank.payments --type paid {}": "'produce' on streams",
        "dctl routes add bank --prefix /other --service guest": "'write' on routes",
        "dctl routes add mine --prefix / --priority 9 --service guest": "from route 'bank'",
        "dctl routes add mine --prefix /login --service guest": '["expose services guest:/login"]',
        "dctl routes add mine --host n1 --prefix /guest/ --service guest": "from route 'bank'",
        "dctl routes delete bank": "'write' on routes",
        "dctl access disable": "operator"})
    site.eventually("cd /etc/draft/operator; dctl status | grep 'refused a call of guest'", "n1")
    says(dctl(site, "access denied"), r'(?s)grant app-guest read .*rights: \["read records bank/limit"\]')


def a_callers_token_is_of_no_use(site):
    """A service gets the token of each process that calls it."""
    registry = "dctl call core.registry.service_discovery.v1.ServiceDiscoveryService"
    request = shlex.quote(json.dumps({"name": "bank", "nonce": "n" * 16}))
    (_, (_, answer)), = attempt(site, "town", "bank", [f"{registry}/Initialize -o json -d {request}"])
    identity = json.loads(answer)["processIdentity"]
    with_token = f"cd /tmp; echo {identity['token']['jwt']} >token; %s --token-file token"
    leave = with_token % f"{registry}/Finalize -d {shlex.quote(json.dumps({'pid': identity['pid']}))}"
    may_not(site, "town", "guest", {with_token % "dctl kv get bank/limit": "no right", leave: "no right"})
    may(site, "town", "bank", leave)


def rights_follow_the_project_and_grants_stay(site):
    dctl(site, "access role grant extra read records news; dctl access bind extra cert:app-guest")
    describe_town(site, rights=["read,write records bank/limit"])
    site.operator("cd town; dctl deploy town")
    may(site, "town", "guest", "dctl kv get bank/limit")
    site.operator("cd town; dctl rollback town guest")
    describe_town(site)
    says(dctl(site, "access can cert:app-guest read records bank/limit || true"), "^no")
    says(dctl(site, "access can cert:app-guest read records news"), "^yes")


def an_earlier_project_keeps_its_user_and_rights_until_it_moves(site):
    services = {"Mill.with-a-very-long-name": {"route": "/mill", "migrate": "true"}}
    name, = services
    describe(site, "farm", services, isolate=False)
    site.operator("cd farm; dctl deploy farm")
    is_served_by(site, "/mill/first", "draft-app")
    may(site, "farm", name, "dctl kv set any 1", "dctl events produce --type t {}", "dctl routes get bank")
    describe(site, "farm", {name: {**services[name], "migrate": "false"}})
    site.refused("cd farm; dctl deploy farm")
    is_served_by(site, "/mill", "draft-app")
    check("Mill" not in dctl(site, "access role list | grep draft.app"), "a failure leaves no rights")
    describe(site, "farm", services)
    site.operator("cd farm; dctl deploy farm")
    is_served_by(site, "/mill", site.on("n1", "grep -o '^draft-app_[^:]*' /etc/passwd"))
    may(site, "farm", name, "grep first $DRAFT_SERVICE_DATA_DIRECTORY/visits")
    may_not(site, "farm", name, {"dctl kv set any 1": "no right"})
    site.operator("cd farm; dctl rollback farm")
    is_served_by(site, "/mill", "draft-app")


def a_restore_keeps_owners_by_name(site):
    dctl(site, "access denied --clear; dctl access role delete draft.app.guest; dctl machine backup")
    site.operator("scp -O root@n1:/var/backups/draft/*.tar saved.tar")
    number = site.on("n1", "id -u draft-app-bank")
    site.replace("n1")
    site.operator("scp -O saved.tar dctl_*.deb draft-{blueprint,catalyst,fuse}_*.deb root@n1:")
    site.on("n1", f"useradd --system --uid {number} other; dpkg -i *.deb\n"
                  "dctl machine restore saved.tar n1@192.0.2.1")
    check(site.on("n1", f"grep -q first {BANK}/data/visits; stat -c %U {BANK}/data/visits") ==
          "draft-app-bank", "the data belong to the same name, under another number")
    is_served_by(site, "/", "draft-app-bank")
    is_served_by(site, "/lobby", "draft-app-guest")


def renewal_and_reboot_keep_the_users(site):
    site.on("n1", "dctl machine renew --force")
    check(site.on("n1", f"stat -c %G {BANK}/tls/service.key") == "draft-app-bank", "a new key is its own")
    site.reboot("n1")
    is_served_by(site, "/", "draft-app-bank")


def machines_are_added_under_the_rules(site):
    site.switch_on("n2")
    site.switch_on("n3")
    describe_town(site, machines="all", local_data=True)
    site.operator("cd town; dctl setup town root@n2 root@n3 --packages ..; dctl deploy town")
    site.on("n3", "pgrep -u draft-app-guest")
    all_is_well(site)
    dctl(site, "access disable")
    site.operator("cd town; dctl setup town --packages ..")
    check(dctl(site, "access status") == "off", "a later setup leaves the rules as they are")


def a_pull_creates_the_user_and_the_role(site):
    site.switch_on("n4")
    site.operator("scp -O dctl_*.deb draft-blueprint_*.deb root@n4:; dctl deploy key release")
    site.on("n4", "dpkg -i *.deb")
    for rights, answer in ((["read records news"], "^yes"), ([], "^no")):
        describe(site, "field", {"meter": {"health": "tcp", "machines": "all", "rights": rights}})
        site.operator("(cd field; dctl deploy publish field --to ../www --signing-key ../release.key)\n"
                      "scp -Or www release.pub root@n4:")
        site.on("n4", "dctl machine follow http://127.0.0.1:1/field --public-key release.pub\n"
                      "dctl machine pull --from www/field; pgrep -u draft-app-meter")
        says(site.on("n4", "dctl access can service:meter read records news || true"), answer)


if __name__ == "__main__":
    main(a_new_platform_has_rules_and_is_well, a_service_gets_nothing_of_another,
         a_callers_token_is_of_no_use, rights_follow_the_project_and_grants_stay,
         *[an_earlier_project_keeps_its_user_and_rights_until_it_moves, a_restore_keeps_owners_by_name,
           renewal_and_reboot_keep_the_users, machines_are_added_under_the_rules,
           a_pull_creates_the_user_and_the_role] * ALL)
