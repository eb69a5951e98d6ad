"""What goes into the packages, without building them: man pages, units, dctl probe."""
import json
import re
import subprocess
from pathlib import Path

import lib  # noqa: F401
from e2e import check, dctl, main, processes, run

BIN, DEBIAN = processes.BIN, Path(processes.SOURCE, "debian")
SERVICES = ("blueprint", "catalyst", "fuse", "draco", "drasi", "console")


def man_pages_say_what_help_says(running):
    for name in (*SERVICES, "dctl"):
        page = run([f"{BIN}/{name}", *(["docs"] if name == "dctl" else []), "--man"]).out
        shown = run(["groff", "-k", "-man", "-ww", "-Tutf8", "-P-cbou", "-rLL=2000n"], stdin=page)
        check(shown.code == 0 and shown.err == "", f"{name}: groff has no warning {shown.err}")
        helped = run([f"{BIN}/{name}", *(["help", "--all"] if name == "dctl" else ["--help-all"])]).out
        helped += dctl(None, "help", "run").out if name == "dctl" else ""
        helped = re.sub(r"  --config <file>\n.*\n", "", helped)  # is there twice
        lines = [" ".join(line.split()) for line in helped.splitlines() if line.startswith("  ")]
        text = " ".join(shown.out.split())
        missing = [line for line in lines if line not in text]
        check(len(lines) > 50 and not missing,
              f"{name}: all {len(lines)} lines of the help are in it {missing[:3]}")


def the_first_help_is_short(running):
    short, whole = (dctl(None, "help", *more).out for more in ([], ["--all"]))
    words, all_words = (re.findall(r"^  ([a-z]+)", text, re.M) for text in (short, whole))
    check(len(short.splitlines()) <= 60 and sorted(words) == sorted(set(all_words)) and words[0] == "new",
          "dctl has one line for each first word")
    check("deploy secret" in dctl(None, "help", "deploy").out, "from which each command is found")
    for name in (*SERVICES, "echo"):
        text = run([f"{BIN}/{name}", "--help"]).out
        check(len(text.splitlines()) <= 60, f"{name}: {len(text.splitlines())} lines")
        check((f"--{name}." in text) == (name in SERVICES), "with its own keys")
        check(("--raft." in text) == (name in ("blueprint", "catalyst", "draco", "drasi")),
              "and with those of Raft only if it can use them")


def zsh_completes_at_the_first_tab(running):
    folder = Path(running.directory("zsh"))
    (folder / "_dctl").write_text(dctl(None, "completion", "zsh").out)
    script = "fpath=(.); autoload _dctl; compadd() { echo $@ }; words=(dctl kv ''); CURRENT=3; _dctl"
    check("watch" in run(["zsh", "-fc", script], cwd=folder).out, "loaded from fpath, as the package has it")


def verify(*units):
    done = run(["systemd-analyze", "verify", "--man=no", "--recursive-errors=yes", *units])
    check(done.code == 0 and done.out + done.err == "",
          f"systemd-analyze verify is silent {done.out}{done.err}")


def units_and_configuration_of_the_packages(running):
    folder, template = Path(running.directory("units")), (DEBIAN / "service/service.in").read_text()
    for name in SERVICES:
        unit = folder / f"draft-{name}.service"
        text = template.replace(f"After={unit.name}\n", "")  # as debian/rules does
        if name == "fuse":
            text = text.replace("[Install]", (DEBIAN / "service/fuse.conf").read_text() + "[Install]")
        unit.write_text(text.replace("@NAME@", name).replace("/usr/bin/draft-", f"{BIN}/"))
        after = set(re.findall(r"^After=(.*)", text, re.M))
        check(after | {unit.name} >= {"network-online.target", "draft-blueprint.service"},
              f"{name}: after {after}")
        done = run([f"{BIN}/{name}", "--config", DEBIAN / f"etc/{name}.yaml", "--print-config"])
        check(set(re.findall(r'address: "(.+)"', done.out)) == {"127.0.0.1"},
              f"{name}: only loopback {done.err}")
    for name in ("renew.service", "renew.timer", "notify.service", "notify.timer"):
        text = (DEBIAN / f"dctl.draft-{name}").read_text()
        (folder / f"draft-{name}").write_text(text.replace("/usr/bin/", f"{BIN}/"))
    text = (DEBIAN / "dctl.draft-apps.service").read_text()
    (folder / "draft-apps.service").write_text(text.replace("/usr/bin/", f"{BIN}/"))
    verify(*folder.iterdir())
    check(run(["systemd-analyze", "security", "--offline=yes", "--threshold=17", unit]).code == 0,
          "the exposure is at most 1.7")
    version = dctl(None, "version").out.split()[1]
    check((DEBIAN / "changelog").read_text().startswith(f"draft ({version})"),
          f"the changelog has version {version}")


def emit(folder, services, *options, name="shop"):
    (folder / "draft.yaml").write_text(json.dumps({"name": name, "services": services}))
    return dctl(None, "run", "--emit", "systemd", "--to", "units", *options, cwd=folder)


def setting(folder, unit, name):
    return re.findall(rf"^{name}=(.*)", (folder / "units" / unit).read_text(), re.M)


def emitted_units_keep_the_order(running):
    folder = Path(running.directory("emit"))
    services = [{"name": "a", "command": "blueprint", "health": "tcp://127.0.0.1:1"},
                {"name": "b", "command": "true", "restart": "never", "directory": ".."},
                {"name": "c", "command": "true", "after": []},
                {"name": "d", "command": "true", "after": ["b", "c"], "restart": "on-failure"}]
    check(len(emit(folder, services).out.split()) == 5, "four services and a target")
    verify(*folder.glob("units/*"))
    for name, after, probes, restart in (("a", "", 0, "always"), ("b", "a", 1, "no"), ("c", "", 0, "always"),
                                         ("d", "bc", 1, "on-failure")):
        unit, wanted = f"shop-{name}.service", [f"shop-{other}.service" for other in after]
        check(setting(folder, unit, "Wants") == wanted == setting(folder, unit, "After")[1:] and
              len(setting(folder, unit, "ExecStartPre")) == probes and
              setting(folder, unit, "Restart") == [restart],
              f"{name} starts after {list(after)}")
    check("tcp://127.0.0.1:1" in setting(folder, "shop-a.service", "ExecStartPost")[0],
          "a is started once healthy")
    emit(folder, services, "--services", "c", "--user", "nobody")
    check(setting(folder, "shop.target", "Wants") == ["shop-c.service"] and
          setting(folder, "shop-c.service", "User") == ["nobody"],
          "written again, with --services and --user")


def haproxy_outlives_a_restart_of_an_emitted_fuse(running):
    folder = Path(running.directory("emit"))
    emit(folder, [{"name": "a", "command": "blueprint"},
                  {"name": "b", "command": "fuse --fuse.haproxy.enabled --fuse.haproxy.stop",
                   "ports": "auto"}])
    packaged = (DEBIAN / "service/fuse.conf").read_text()
    for name in ("KillMode", "RestartKillSignal"):
        check(f"{name}={setting(folder, 'shop-b.service', name)[0]}\n" in packaged and
              not setting(folder, "shop-a.service", name), f"Fuse alone has the package's {name}")
    config = run([*setting(folder, "shop-b.service", "ExecStart")[0].split(), "--print-config"]).out
    check(re.search(r"\bstop\W+false", config) and re.search(r"stop_on_sigterm\W+true", config),
          "only SIGTERM stops HAProxy")
    cleanup = "shop-b:cleanup.service"
    check(cleanup in setting(folder, "shop-b.service", "Wants") and
          setting(folder, cleanup, "PartOf") == ["shop-b.service shop.target"],
          "a second unit does if Fuse has failed")
    verify(folder / "units/shop.target")


def text_stays_text(running):
    """tests/packages runs such units."""
    folder, text = Path(running.directory("emit")), '%h $A "\\\nUser=x'
    emit(folder, [{"name": "../a\n", "command": ["/bin/true", text, "", ";"], "environment": {"A": text},
                   "directory": "/100%\\"}])
    unit = r"shop-\x2e.\x2fa\x0a.service"
    verify(folder / "units/shop.target")
    check(setting(folder, unit, "ExecStart") == [r'/bin/true "%%h $$A \"\\\x0aUser=x" "" ";"'], "arguments")
    check(setting(folder, unit, "Environment")[1] == r'"A=%%h $A \"\\\x0aUser=x"', "variables")
    check(setting(folder, unit, "WorkingDirectory") == ["/100%%\\/"], "the directory")


def what_systemd_cannot_take_is_refused(running):
    folder, good = Path(running.directory("emit")), {"name": "a", "command": "true"}
    for wrong, words in (({"directory": "a\nb"}, "control character"),
                         ({"environment": {"a-b": "c"}}, "'a-b'"),
                         ({"command": "no-such-program"}, "PATH"), ({"name": "n" * 250}, "too long")):
        done = emit(folder, [good, {**good, "name": "b", **wrong}])
        check(done.code == 5 and words in done.err and not (folder / "units").exists(), done.err.strip())
    check("hide a unit" in emit(folder, [good], name="network").err, "a project called network")
    check(emit(folder, [good], "--user", "a\nb").code == 2, "a user of two lines")
    for options in (["--emit", "systemd"], ["--to", "units"]):
        check(dctl(None, "run", *options, cwd=folder).code == 2, f"{options[0]} alone")
    (folder / "units").mkdir()
    (folder / "units/shop.target").write_text("mine")
    check(emit(folder, [good]).code == 5 and [f.read_text() for f in folder.glob("units/*")] == ["mine"],
          "a unit written by hand stays")


def what_is_missing_here_is_named(running):
    folder = Path(running.directory("emit"))
    check(emit(folder, [{"name": "a", "command": "true"}], "--user", "nobody").err == "", "all is there")
    done = emit(folder, [{"name": "a", "command": "./absent"}], "--user", "no-such")
    check(done.code == 0 and "no user 'no-such'" in done.err and "absent' here" in done.err, done.err)


def the_journal_gets_priorities(running):
    folder = running.directory("journal")
    for stream, start in (("$(stat -c %d:%i log)", "<2>{"), ("1:1", "{")):
        run(["sh", "-c", f'touch log; JOURNAL_STREAM={stream} "$0" --service.data_directory=log/x 2>log',
             f"{processes.BIN}/blueprint"], cwd=folder)
        errors = [line for line in Path(folder, "log").read_text().splitlines() if '"level":"fatal"' in line]
        check(errors and all(line.startswith(start) for line in errors), f"errors start with {start}")


def probe(running):
    grpc = processes.free_port()
    http = grpc if processes.ONE_PORT else processes.free_port()
    urls = [f"grpc://127.0.0.1:{grpc}", f"tcp://127.0.0.1:{grpc}", f"http://127.0.0.1:{http}/readyz"]
    waiting = [subprocess.Popen([f"{BIN}/dctl", "probe", "--wait", "60s", url]) for url in urls]
    for url in urls:
        done = dctl(None, "probe", "--wait", "300ms", url)
        check(done.code == 1 and "not healthy" in done.err, done.err.strip())
    ended = run(["sh", "-c", "echo $$"]).out.strip()
    check("has ended" in dctl(None, "probe", "--wait", "1h", "--pid", ended, urls[1]).err,
          "--pid ends the wait")
    running.service("echo", [f"--service.network.bind_port={grpc}", f"--service.network.http_port={http}"])
    check([process.wait() for process in waiting] == [0, 0, 0], "those that waited see the service come")
    check("404" in dctl(None, "probe", f"http://127.0.0.1:{http}/none").err, "only 200 is healthy")
    check(dctl(None, "probe", "127.0.0.1").code == 2, "no URL is wrong usage")


main(the_first_help_is_short, haproxy_outlives_a_restart_of_an_emitted_fuse,
     man_pages_say_what_help_says, units_and_configuration_of_the_packages, emitted_units_keep_the_order,
     zsh_completes_at_the_first_tab, text_stays_text, what_systemd_cannot_take_is_refused, probe,
     what_is_missing_here_is_named, the_journal_gets_priorities)
