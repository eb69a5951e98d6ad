#!/usr/bin/python3
"""A service in C and programs on grpcio call each other: settings of targets, local routes, failures."""
import json
import time
from pathlib import Path

import lib  # noqa: F401
import neighbour
from certificates import Authority, Files
from e2e import (Client, check, dctl, dctl_ok, echo_pb, grpc, main, processes, refused, run, status_of,
                 wait_for)
from findings import findings
from neighbour import ECHO, OWN, Neighbour
from project import Project

TRACED = f"{processes.BIN}/traced_service"


def flags_of(**targets):
    return [f"--service.targets.{name}.{key}={value}" for name, keys in targets.items()
            for key, value in keys.items()]


def ends(client, text, ok, words):
    """Repeats the call until it has the words in its answer, or in its error."""
    seen = [None]

    def attempt():
        code, answer = seen[0] = status_of(lambda: client.speak(text))
        return (code == "OK") == ok and words in answer
    try:
        wait_for(f"'{words}' from '{text}'", attempt, 120, 0.1)
    finally:
        print(f"       {text}: {seen[0]}")


def answers(client, text, words):
    ends(client, text, True, words)


def fails(client, text, words):
    ends(client, text, False, words)


def each_target_has_its_own_tls_and_token(running):
    folder = running.directory("tls")
    ours, theirs = Authority(folder), Authority(folder, "theirs")
    own = Files(folder, "own", ours, "own")
    pair = [Path(file).read_bytes() for file in reversed(theirs.issue("bank.example"))]
    bank = running.add(Neighbour(credentials=grpc.ssl_server_credentials(
        [pair], Path(theirs.ca).read_bytes(), require_client_auth=True)))
    plain, unlisted = running.add(Neighbour()), running.add(Neighbour())
    blueprint = running.add(processes.service(
        "blueprint", [*own.flags(), "--service.network.operators=own"])).spawn().listening()
    for name in ("by-name", "unmarked"):
        wait_for("the registration", lambda n=name: dctl(
            blueprint.address, "services", "register", n, "--grpc", plain.address, *own.client()).code == 0)
    token = Path(folder, "token")
    token.write_text("first\n")
    certificate, key = theirs.issue("customer")
    off = {"address": plain.address, "tls": "off"}
    on = {"address": bank.address, "ca": theirs.ca, "certificate": certificate, "key": key,
          "server_name": "bank.example"}
    targets = flags_of(
        plain=off, trusted=off | {"token": "platform"}, secret=off | {"token_secret": "key"},
        lost=off | {"token_secret": "lost"}, unsaid={"address": plain.address},
        bank=on | {"token_file": token}, misnamed=on | {"server_name": "other"},
        untrusted=on | {"ca": ours.ca}, traced={"tls": "platform"})
    service = running.add(processes.service("traced_service", [
        *own.flags(), f"--service.entrypoint=https://{blueprint.address}", "--secrets.env.url=env:SECRET_",
        *targets], env={"DRAFT_SERVICE_TARGETS_BY_NAME_TLS": "off", "SECRET_KEY": "sesame\n"}))
    c = Client(service.spawn().listening().address, grpc.ssl_channel_credentials(Path(ours.ca).read_bytes()))

    answers(c, "call trusted header authorization", "Bearer ey")
    answers(c, f"call {service.address} header authorization", "Bearer ey")
    for target in ("plain", plain.address, "by-name", "draft:///by-name", "traced"):
        answers(c, f"call {target} header grpc-none", "")
        check(c.speak(f"call {target} header authorization") == "", f"{target} gets no token")
    answers(c, "call secret header authorization", "Bearer sesame")
    answers(c, "call bank caller", "customer")
    answers(c, "call bank header authorization", "Bearer first")
    token.write_text("second\n")
    answers(c, "call bank header authorization", "Bearer second")

    fails(c, "call unmarked version", "set service.targets.unmarked.tls to off")
    fails(c, f"call {unlisted.address} version", f"service.targets.NAME.address to {unlisted.address}")
    fails(c, "call lost version", "service.targets.lost.token_secret: no secret 'lost'")
    for target in ("unsaid", "misnamed", "untrusted"):
        fails(c, f"call {target} version", f"check service.targets.{target}.tls, .ca")
    code, text = status_of(lambda: c.speak(f"call {processes.held_address()} version"))
    check(code == "UNAVAILABLE" and "service.targets" not in text, "a closed port is not blamed on TLS")
    check("sesame" not in service.output(), "the log has no token")


def wrong_settings_name_their_keys(running):
    done = run([TRACED, "--check-config", *flags_of(
        a={"tls": "maybe", "token": "sesame"}, b={"tls": "off", "server_name": "b"},
        c={"address": "http://127.0.0.1:1"}, d={"address": "https://127.0.0.1:1", "tls": "off"},
        e={"address": "portless", "ca": "missing.pem", "key": __file__},
        f={"token": "platform", "token_secret": "key"}, blueprint={"tls": "off"})],
        cwd=running.directory("empty"))
    check(done.code == 2 and "sesame" not in done.err, done.err)
    for key in "a.tls a.token b.tls c.tls d.tls e.address e.ca e.certificate f.token blueprint".split():
        check(done.err.count(f"service.targets.{key}: ") in (1, 2), f"it names {key}")


def failures_are_logged_at_growing_intervals(running):
    python = running.add(Neighbour())
    service = running.service("traced_service")
    c = Client(service.address)

    def records():
        return [json.loads(line) for line in service.output().splitlines() if "outgoing calls fail" in line]

    c.speak(f"call {python.address} version")
    refused(lambda: c.speak(f"call {python.address} absent"), "NOT_FOUND", "as asked", "an ordinary answer")
    began = time.monotonic()
    wait_for("a record", lambda: status_of(lambda: c.speak(f"call {python.address} hang", seconds=0.3))
             and records(), 60)
    first = records()[0]
    check((first["target"], first["method"]) == (python.address, f"/{ECHO}/Speak")
          and "as asked" not in first["text"], f"only the slow call is logged: {first}")
    python.remove()
    wait_for("two more", lambda: status_of(lambda: c.speak(f"call {python.address} version"))
             and len(records()) >= 3, 60, 0.05)
    check(time.monotonic() - began >= 1 + 2, f"after 1 s and 2 s more: {records()[2]}")


def an_answer_that_cannot_be_taken_is_explained(running):
    python = running.add(Neighbour())
    service = running.service("traced_service")
    c = Client(service.address)
    code, _ = status_of(lambda: c.speak(f"call {python.address} garbage"))
    check(code == "INTERNAL", f"an unreadable answer is not the user's mistake: {code}")
    wait_for("the record", lambda: f"response of '/{ECHO}/Speak'" in service.output(), 60)
    listed = processes.http(service.url("/draft.process.v1.ProcessService/Spans"), b"{}",
                            {"content-type": "application/json"})[2]
    sent = [s for s in json.loads(listed)["spans"] if s["name"].startswith("Sent.")]
    check([s.get("status", {}).get("code") for s in sent] == ["STATUS_CODE_ERROR"],
          f"the span of the call has failed: {sent}")
    fails(c, f"call {python.address} large", "raise service.limits.message")
    generous = running.service("traced_service", ["--service.limits.message=8MiB"])
    check(Client(generous.address).speak(f"call {python.address} large") == "", "that key lets it through")


def a_mixed_project_runs(running):
    blueprint, entry, local, python = processes.free_ports(4)
    endpoint = f"127.0.0.1:{blueprint}"
    project = Project(running)
    project.write("draft.yaml", json.dumps({"endpoint": endpoint, "services": [
        {"name": "blueprint", "command": f"blueprint --service.network.bind_port={blueprint}",
         "ports": "auto"},
        {"name": "fuse", "ports": "auto", "command": "fuse --fuse.haproxy.enabled --fuse.haproxy.stop "
         f"--fuse.listener.port={entry} --fuse.local_port={local}"},
        {"name": "traced", "command": [TRACED, f"--service.local_routes={ECHO}"], "ports": "auto"},
        {"name": "python", "command": ["/usr/bin/python3", neighbour.__file__], "restart": "always",
         "environment": {"HOST": "127.0.0.1", "PORT": python},
         "register": {"grpc": f"127.0.0.1:{python}", "check": "grpc", "local_routes": [OWN]}}]}))
    project.run().healthy()
    inside, outside = Client(f"127.0.0.1:{local}"), Client(f"127.0.0.1:{entry}")

    def code_of(client, method):
        return status_of(lambda: client.unary(method, b"", echo_pb.SpeakResponse))[0]

    answers(inside, f"call python call {inside.address} call python version", "python")
    wait_for("the program's local route", lambda: code_of(inside, f"{OWN}/Speak") == "OK", 60, 0.1)
    for method in (f"{ECHO}/Speak", f"{OWN}/Speak"):
        check(code_of(outside, method) == "UNIMPLEMENTED", f"the entry port has no {method}")
    for service in (ECHO, "grpc.health.v1.Health"):
        done = dctl_ok(None, "routes", "add", service, "--grpc", service, "--service", "traced",
                       cwd=project.folder)
        check("-local" not in done.out + done.err, "a public route has no conflict with a local one")
    wait_for("the public route", lambda: code_of(outside, "grpc.health.v1.Health/Check") == "OK", 60, 0.1)
    check(code_of(inside, "grpc.health.v1.Health/Check") == "UNIMPLEMENTED", "the local port lacks it")

    def blames_python():
        for _ in range(10):
            status_of(lambda: inside.speak("call python hang", seconds=0.1))
        found = findings(endpoint)
        print(f"       {found}")
        return any("in a call to python" in reason for reason in found.values())

    wait_for("dctl status to name the slow program", blames_python, 120)
    project.until(r"outgoing calls fail.*python.*Speak")
    status_of(lambda: inside.speak("call python crash"))
    wait_for("dctl status to name the crash", lambda: "SIGKILL" in dctl(endpoint, "status").out, 60, 0.3)


def a_local_route_that_cannot_work_says_why(running):
    cluster = running.cluster(1)
    fuse = running.member("fuse", cluster)
    service = running.member("traced_service", cluster, [f"--service.local_routes={ECHO}"])
    wait_for("the warning", lambda: "set fuse.local_port" in service.output(), 60)
    done = dctl(fuse.address, "routes", "explain", "GET", "http://localhost/", "--listener", "draft.local")
    check("set fuse.local_port" in done.err, done.err)
    service.stop()
    done = run([*service.argv(), "--service.local_routes=no.Such"])
    check(done.code == 2 and "registers no service 'no.Such'" in done.err, "a mistyped service is refused")


main(each_target_has_its_own_tls_and_token, wrong_settings_name_their_keys,
     failures_are_logged_at_growing_intervals, an_answer_that_cannot_be_taken_is_explained,
     a_mixed_project_runs, a_local_route_that_cannot_work_says_why)
