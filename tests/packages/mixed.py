"""A service in C and a program on grpcio call each other, while both are deployed again."""
import contextlib
import json
import shutil
from pathlib import Path

from lab import ALL, BIN, check, host, main, says, wait_for

MACHINES = ["n1", "n2", "n3"] if ALL else ["n1"]
C = "traced_service"
ECHO = "examples.echo.v1.EchoService"
LOCAL = "127.0.0.1:18090"
ROUND_TRIP = f"call ranking call {LOCAL} call ranking version"
# caller.py SERVICE TEXT SECONDS CALLS prints a line for each call.
CALLER = f"""import grpc, sys, threading
from google.protobuf.wrappers_pb2 import StringValue
_, service, text, seconds, calls = sys.argv
speak = grpc.insecure_channel("{LOCAL}").unary_unary(f"/{{service}}/Speak", StringValue.SerializeToString)
for _ in range(int(calls)):
    try:
        print("OK", speak(StringValue(value=text), timeout=float(seconds))[2:].decode(), flush=True)
    except grpc.RpcError as error:
        print(error.code().name, error.details(), flush=True)
    threading.Event().wait(0.05)
"""


def dctl(site, words):
    return site.operator(f"cd shop; dctl {words}")


def write_project(site, version, local=True, **variables):
    (site.home / "shop/c.yaml").write_text(json.dumps({"service": {
        "name": C, "domain": version, "local_routes": [ECHO] * local}}))
    (site.home / "shop/draft.yaml").write_text(json.dumps({"isolate": True, "environments": {"production": {
        "hosts": {name: f"root@{name}" for name in MACHINES},
        "services": {
            "ranking": {"directory": "ranking", "command": "python3 neighbour.py", "protocol": "grpc",
                        "environment": {"VERSION": version, **variables}, "watch": "1s",
                        "ready_within": "3s" if variables else "120s", "machines": MACHINES[-1:],
                        "local_routes": ["neighbour.Neighbour"] * local},
            C: {"ports": [8090, 8092], "config": "c.yaml", "watch": "1s", "machines": MACHINES[:2]}}}}}))


def deploy_both(site, version, **options):
    write_project(site, version, **options)
    printed = dctl(site, f"deploy production ranking; dctl deploy production {C} --release ../c")
    print(printed)
    return printed


def call(site, text, service=ECHO, seconds=30, calls=1):
    return site.on("n1", f"python3 caller.py {service} '{text}' {seconds} {calls}").strip()


def answers(site, text, beginning, service=ECHO):
    wait_for(f"'{beginning}'", lambda: call(site, text, service).startswith(beginning), 120, 1)
    check(True, f"{service}: '{text}' gives '{beginning}'")


@contextlib.contextmanager
def load(site):
    pid = site.on("n1", f"python3 caller.py {ECHO} '{ROUND_TRIP}' 60 99999 >load 2>&1 & echo $!")
    try:
        site.eventually("test -s load", "n1")
        yield
    finally:
        lines = site.on("n1", f"kill {pid}; cat load").splitlines()
    check(set(lines) == {"OK one", "OK two"}, f"{len(lines)} calls gave {set(lines)}")


def both_are_deployed(site):
    for name in MACHINES:
        site.switch_on(name)
    (site.machines["n1"].root / "root/caller.py").write_text(CALLER)
    (site.home / "shop/ranking").mkdir(parents=True)
    shutil.copy(Path(__file__).resolve().parents[1] / "e2e/lib/neighbour.py", site.home / "shop/ranking")
    host(f"{BIN}/dctl", "release", "--from", Path(BIN).parent, "--to", site.home / "c", C)
    write_project(site, "one")
    dctl(site, f"setup production {' '.join(f'root@{name}' for name in MACHINES)} --packages ..")
    check("local routes" not in deploy_both(site, "one"), "Fuse has its local port")


def they_call_each_other(site):
    answers(site, ROUND_TRIP, "OK one")
    answers(site, "version", "OK one", "neighbour.Neighbour")
    check(call(site, "call ranking header authorization") == "OK", "the program gets no token")
    says(call(site, f"call {C} header authorization"), "OK .?Bearer ")
    says(site.on("n1", "ss -Hltn 'sport = 18090'"), rf"\A.* {LOCAL} .*\Z")


def no_call_fails_in_deployments_of_both(site):
    with load(site):
        deploy_both(site, "two")
        write_project(site, "three", UNHEALTHY="1")
        says(site.refused("cd shop; dctl deploy production ranking"), "(?s)was not ready.*check grpc")
        dctl(site, f"rollback production ranking; dctl rollback production {C}")
    answers(site, ROUND_TRIP, "OK one")


def a_slow_or_crashing_program_shows(site):
    def status():
        return dctl(site, "status --env production || true")

    wait_for("the finding", lambda: call(site, "call ranking hang", seconds=0.2, calls=20)
             and "in a call to ranking" in " ".join(status().split()), 120)
    says(dctl(site, f"logs {C} --env production"), f"outgoing calls fail.*ranking.*{ECHO}/Speak")
    says(call(site, "call ranking crash"), "UNAVAILABLE")
    wait_for("the crash to be found", lambda: "SIGKILL" in status(), 120, 1)
    answers(site, ROUND_TRIP, "OK one")


def they_come_back_after_a_reboot(site):
    site.reboot("n1")
    answers(site, ROUND_TRIP, "OK one")


def a_callee_can_withdraw(site):
    says(deploy_both(site, "four", local=False), "(?s)Neighbour-local  deleted.*EchoService-local  deleted")
    for service in (ECHO, "neighbour.Neighbour"):
        answers(site, "version", "UNIMPLEMENTED", service)


if __name__ == "__main__":
    main(both_are_deployed, they_call_each_other, no_call_fails_in_deployments_of_both,
         a_slow_or_crashing_program_shows, they_come_back_after_a_reboot, a_callee_can_withdraw)
