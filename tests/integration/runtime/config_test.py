"""What the programs say about their configuration."""
import os
import re
from pathlib import Path

from probe import expect, expect_in, p  # first: it sets the path
from e2e import main, run

PROGRAMS = ("blueprint", "echo", "crud", "probe_service")


def ask(program, *flags, cwd="/", env=None):
    """(exit code, standard output, standard error)"""
    done = run([f"{p.BIN}/{program}", *flags], seconds=20, env=env, cwd=cwd)
    return done.code, done.out, done.err


def with_config(running, text):
    folder = running.directory("config")
    Path(folder, "config.yaml").write_text(text)
    return folder


def the_version_is_the_service_s_own(_):
    expect("version", ask("probe_service", "--version")[1], "probe 4.5.6\n")


def every_mistake_is_told_at_once_with_its_line(running):
    folder = with_config(running, """service:
  netwrk:
    bind_port: 1
  network:
    bind_port: 99999
    http_prot: 1
  drain_grace: fast
""")
    code, _, text = ask("echo", "--check-config", "--service.workers=none", cwd=folder,
                        env={"DRAFT_SERVICE_LOGGING_LEVL": "info"})
    expect("exit code", code, 2)
    for wanted in (r"config.yaml:3: .*service.netwrk.*did you mean 'service.network'",
                   r"config.yaml:5: service.network.bind_port.*0 to 65535",
                   r"config.yaml:6: .*http_prot.*did you mean 'service.network.http_port'",
                   r"config.yaml:7: service.drain_grace.*500ms",
                   r"DRAFT_SERVICE_LOGGING_LEVL.*DRAFT_SERVICE_LOGGING_LEVEL",
                   r"--service.workers: .*none"):
        assert re.search(wanted, text), f"{wanted} is not in:\n{text}"


def keys_that_do_not_fit_one_another_are_told_with_their_line(running):
    folder = with_config(running, "raft:\n  heartbeat: 900ms\n  members: [a, b@c:1]\n")
    code, _, text = ask("echo", "--check-config", "--service.network.tls.key=/k", cwd=folder)
    expect("exit code", code, 2)
    expect_in("heartbeat", "config.yaml:2: raft.heartbeat", text)
    expect_in("members", "config.yaml:3: raft.members: 'a' must be name@host:port", text)
    expect_in("certificate", "certificate and key belong together", text)


def a_refused_address_shows_no_password(running):
    folder = with_config(running, "")
    for key in "service.entrypoint", "raft.members", "fuse.address", "brokers.catalyst.url":
        for password in "hush,hush", "hush' hush", "hush\nhush", "hush" * 200:
            _, out, text = ask("echo", "--check-config", f"--{key}=http://me:{password}@127.0.0.1:9",
                               cwd=folder)
            assert "hush" not in out + text, f"{key}: {out}{text}"


def what_is_printed_loads_again_as_the_same(running):
    folder = with_config(running, "service:\n  name: 'a: \"b\" #c'\n  entrypoint: [http://x:1, y:2]\n")
    for program in PROGRAMS:
        code, first, text = ask(program, "--print-config", "--config", "config.yaml",
                                "--service.drain_grace=90s", cwd=folder)
        expect(f"exit code of {program}: {text}", code, 0)
        expect_in("origin of a flag", "# --service.drain_grace", first)
        Path(f"{folder}/printed.yaml").write_text(first)
        expect("it checks", ask(program, "--check-config", "--config", "printed.yaml",
                                cwd=folder)[0], 0)
        second = ask(program, "--print-config", "--config", "printed.yaml", cwd=folder)[1]

        def values(text):
            return [re.sub(r"  # \S+$", "", line) for line in text.splitlines()]
        expect(f"what {program} prints the second time", values(second), values(first))


def help_is_grouped_and_lists_every_key(running):
    for program in PROGRAMS:
        short = ask(program, "--help")[1]
        expect(f"{program} --help fits 60 lines", len(short.splitlines()) <= 60, True)
        expect_in(f"{program} --help", "--service.network.bind_port ", short)
        code, text, _ = ask(program, "--help-all")
        expect("exit code", code, 0)
        for group in ("service", "service.logging", "service.network", "raft"):
            expect(f"headings '{group}' in the help of {program}",
                   text.splitlines().count(group), 1)
        printed = ask(program, "--print-config")[1]
        for key in re.findall(r"^([a-z][^:\s]*):", printed, re.M):
            expect_in(f"help of {program}", f"--{key} <", text)


def an_unknown_flag_is_told_the_nearest(running):
    for flag, nearest in (("--service.network.bind_prot=1", "service.network.bind_port"),
                          ("--hepl", "--help"), ("--chekc-config", "--check-config"),
                          ("--raft.nodeid=x", "raft.node-id")):
        code, _, text = ask("blueprint", flag)
        expect(f"exit code of {flag}", code, 2)
        expect_in(flag, f"did you mean '{nearest}'", text)


def passwords_in_urls_are_not_shown(running):
    address = p.held_address()
    for key in ("brokers.catalyst.url", "service.entrypoint", "secrets.main.url"):
        flags = [f"--{key}=http://me:hush@{address}"]
        code, _, told = ask("echo", "--service.network.bind_port=0", "--service.network.http_port=0",
                            "--service.network.admin_port=0", *flags)
        assert code != 0 and f"http://***@{address}" in told and "hush" not in told, told
        code, printed, _ = ask("echo", "--print-config", *flags)
        assert "hush" not in printed, printed


def the_log_names_the_file_and_another_services_is_refused(running):
    folder = with_config(running, "service:\n  name: greet\n  domain: shops\n")
    for flags in ((), ("--config", "config.yaml")):  # a renamed service keeps its file
        service = running.add(p.service("echo", flags, directory=folder)).start()
        expect(f"lines about the file with {flags}",
               len(re.findall(r"configuration read.*config\.yaml", service.output())), 1)
        service.stop()
        os.unlink(service.log)
    code, printed, told = ask("blueprint", "--print-config", cwd=folder)
    expect("exit code", code, 2)
    expect_in("standard error", "made for 'greet', not for blueprint: --config", told)
    code, printed, _ = ask("blueprint", "--print-config", "--config", "/dev/null", cwd=folder)
    assert code == 0 and "shops" not in printed, printed
    for own in ("blueprint: {registry: {ttl: 20s}}", "blueprint.registry.ttl: 20s",
                "raft: {node-id: a}", "service.network: {bind_port: 2221}"):
        folder = with_config(running, f"service: {{name: kv, domain: shops}}\n{own}\n")
        expect_in(own, "shops", ask("blueprint", "--print-config", cwd=folder)[1])
    for port, code in ((2220, 0), (2221, 2)):
        folder = with_config(running, f"service: {{name: bus, network: {{bind_port: {port}}}}}\nraft: {{}}\n")
        expect(f"Catalyst with port {port}", ask("catalyst", "--print-config", cwd=folder)[0], code)


def offline_commands_read_the_same_configuration(running):
    folder = with_config(running, "blueprint:\n  registry: {ttl: 20s}\nraft: {}\n")
    node = running.add(p.Service("blueprint", ["--config", "config.yaml"], directory=folder)).start()
    node.stop()
    words = ("--config", "config.yaml", f"--service.data_directory={node.data}")
    code, told, err = ask("blueprint", "--verify", *words, cwd=folder)
    expect(f"exit code of --verify: {told}{err}", code, 0)
    for given in (["--restore", "/none"], ["--restore=/none"]):
        code, _, err = ask("blueprint", *given, *words, cwd=folder)
        expect_in(f"{given}", "not restored", err)


main(the_version_is_the_service_s_own, every_mistake_is_told_at_once_with_its_line,
     keys_that_do_not_fit_one_another_are_told_with_their_line,
     a_refused_address_shows_no_password, what_is_printed_loads_again_as_the_same,
     help_is_grouped_and_lists_every_key,
     an_unknown_flag_is_told_the_nearest,
     offline_commands_read_the_same_configuration, passwords_in_urls_are_not_shown,
     the_log_names_the_file_and_another_services_is_refused)
