"""What the author of a service meets first: clients, work at boot, mistakes in answers, odd callers."""
import json
import re
import subprocess
from pathlib import Path

from probe import Probe, expect, expect_in, p  # first: it sets the path
from e2e import SPEAK, client, dctl, dctl_ok, echo_pb, main, raw, refused, run, wait_for

FREE_PORTS = [f"--service.network.{port}=0" for port in ("bind_port", "http_port", "admin_port")]


def a_handler_may_ask_for_its_client_each_time(running):
    blueprint = running.cluster(1)
    probe = running.add(Probe(f"--service.entrypoint=http://{blueprint.endpoint}")).start()
    for target in ("blueprint", "draft:///blueprint", probe.address):
        expect(target, probe.json(f"client:{target}"), (200, {"output": "healthy"}))
    alone = running.add(Probe()).start()
    expect_in("without Blueprint", "set service.entrypoint", alone.json("client:blueprint")[1]["message"])


def prepare_may_block_and_start_is_told_that_it_may_not(running):
    blueprint, catalyst = running.cluster(1), running.service("catalyst")
    echo = running.echo(blueprint)
    wait_for("the registration",
             lambda: '"healthy"' in dctl(blueprint.endpoint, "services", "get", "echo", "-o", "json").out)
    for flags in ([f"--brokers.catalyst.url={catalyst.address}"],
                  [f"--service.entrypoint=http://{blueprint.endpoint}", "--probe.target=echo"]):
        done = run([f"{p.BIN}/probe_service", *FREE_PORTS, *flags], env={"PROBE_BOOT": "start"},
                   cwd=running.directory("probe"))
        expect("exit code", done.code, 1)
        expect_in("the reason", "would block the loop", done.err)
        running.add(Probe(*flags, env={"PROBE_BOOT": "prepare"})).start()
    expect_in("the event", "probe.started",
              dctl_ok(catalyst.address, "events", "consume", "default", "--from", "earliest",
                      "--until-end").out)
    running.add(Probe(f"--probe.target={echo.address}", env={"PROBE_BOOT": "start"})).start()  # needs no loop


def the_words_of_a_status_decide_nothing(running):
    far = running.add(Probe()).start()
    near = running.add(Probe(f"--probe.target={far.address}")).start()
    expect("a relayed text", near.json("call:fail:14 GOAWAY received")[1]["code"], "unavailable")
    expect("runs of the handler", wait_for("its record", lambda: far.output().count("the handler ran")), 1)
    expect("a handler's own status", near.json("call:fail:1 CANCELLED")[1]["code"], "canceled")


def a_routes_timeout_is_the_deadline_of_a_json_call(running):
    probe = running.add(Probe()).start()
    body = json.dumps({"input": f"wait:{running.directory('probe')}/never"}).encode()
    headers = {"content-type": "application/json", "x-envoy-expected-rq-timeout-ms": "500"}
    status, _, answer = p.http(probe.url("/") + SPEAK, body, headers, 30.0)
    assert json.loads(answer)["code"] in ("canceled", "deadline_exceeded"), (status, answer)


def the_attempts_of_a_client_are_a_setting(running):
    dead = f"127.0.0.1:{p.free_port()}"
    probe = running.add(Probe(f"--probe.target={dead}", "--service.clients.attempts=5")).start()
    expect("the status", probe.json("call:x")[1]["code"], "unavailable")
    expect_in("the retries", f'draft_rpc_client_attempts_total{{target="{dead}",kind="retry"}} 4',
              p.http(probe.url("/metrics"))[2].decode())


def an_answer_that_no_client_could_read_is_an_internal_error(running):
    probe = running.add(Probe()).start()
    with client(probe.address) as c:
        refused(lambda: c.speak("latin1:"), "INTERNAL", "field 'output' is not valid UTF-8", "by gRPC")
    status, _, body = p.http(probe.url("/") + SPEAK,
                             echo_pb.SpeakRequest(input="latin1:").SerializeToString(),
                             {"content-type": "application/proto"})
    expect("by Connect", (status, json.loads(body)["code"]), (500, "internal"))
    status, _, body = p.http(probe.url("/") + SPEAK, b'{"input": "latin1:"}',
                             {"content-type": "application/json"})
    expect("as JSON", (status, "field 'output' is not valid UTF-8" in json.loads(body)["message"]),
           (500, True))


def wrong_framing_gets_the_codes_of_the_specification(running):
    probe = running.add(Probe()).start()
    with client(probe.address) as c:
        call = c.channel.stream_unary(f"/{SPEAK}", raw, echo_pb.SpeakResponse.FromString)
        one = echo_pb.SpeakRequest(input="fail:2 it ran")
        refused(lambda: call(iter([one, one]), timeout=20), "UNIMPLEMENTED", "more than one", "two requests")
        expect("one request, ended later", call(iter([echo_pb.SpeakRequest(input="a")]), timeout=20).output,
               "a")
        zipped = c.channel.unary_unary(f"/{SPEAK}", raw, echo_pb.SpeakResponse.FromString)
        text = "a" * 5000
        expect("gzip", zipped(echo_pb.SpeakRequest(input=text), timeout=20, compression=2).output, text)
    for flag, status in ((0, "0"), (1, "13")):
        head = subprocess.run(["curl", "-sS", "--noproxy", "*", "-m", "20", "--http2-prior-knowledge", "-D-",
                               "-o", "/dev/null", "-H", "content-type: application/grpc", "-H",
                               "te: trailers",
                               "--data-binary", "@-", f"http://{probe.address}/{SPEAK}"],
                              input=bytes([flag, 0, 0, 0, 3]) + b"\x0a\x01a", capture_output=True, check=True)
        expect(f"compressed flag {flag}", re.findall(r"grpc-status: (\d+)", head.stdout.decode()), [status])
    expect("runs of the handler", probe.output().count("the handler ran"), 0)


def the_page_of_requests_has_the_size_of_answers(running):
    probe = running.add(Probe()).start()
    probe.json("x" * 1000)
    probe.grpc("x" * 2000)
    page = p.http(f"http://127.0.0.1:{probe.ports['admin']}/requests")[2].decode()
    for size in (len('{"output":""}') + 1000, 2003):
        times = len(re.findall(rf"\b{size}\b", page))  # by gRPC the request is as long
        assert times >= (1 if size < 2000 else 2), f"{size} is not in:\n{page}"


def http_listens_on_every_address_of_its_host(running):
    folder = running.directory("hosts")
    Path(folder, "hosts").write_text("127.0.0.2 twin\n127.0.0.3 twin\n127.0.0.3 twin\n")
    Path(folder, "host.conf").write_text("multi on\n")
    server = p.Server(["unshare", "-rm", "sh", "-c", f'mount --bind {folder}/hosts /etc/hosts && exec "$@"',
                       "sh",
                       "env", f"RESOLV_HOST_CONF={folder}/host.conf", f"{p.BIN}/probe_service", *FREE_PORTS,
                       "--config=/dev/null", "--service.network.bind_address=twin",
                       "--service.network.plaintext",
                       f"--service.network.port_file={folder}/ports"], log=f"{folder}/log")
    try:
        wait_for("the ports", Path(folder, "ports").exists)
        port = json.loads(Path(folder, "ports").read_text())["http"]
        expect("both", [p.http(f"http://127.0.0.{n}:{port}/livez")[0] for n in (2, 3)], [200, 200])
    finally:
        server.stop()


def the_help_has_the_programs_own_http_port(_):
    for program, offset in (("echo", 1), ("blueprint", 100), ("catalyst", 100)):
        expect_in(program, f"bind_port + {offset}.", run([f"{p.BIN}/{program}", "--help"]).out)


main(a_handler_may_ask_for_its_client_each_time, prepare_may_block_and_start_is_told_that_it_may_not,
     the_words_of_a_status_decide_nothing, an_answer_that_no_client_could_read_is_an_internal_error,
     a_routes_timeout_is_the_deadline_of_a_json_call, the_attempts_of_a_client_are_a_setting,
     wrong_framing_gets_the_codes_of_the_specification, the_page_of_requests_has_the_size_of_answers,
     http_listens_on_every_address_of_its_host, the_help_has_the_programs_own_http_port)
