#!/usr/bin/python3
"""The README and the first guides for a user who is not root and has Debian's PATH, and what ./dev up and
dctl run say when a start fails. The programs are those of this build.
`./dev test --debian13` is the long form."""
import json
import os
import re
import shutil
import socket
import subprocess
from pathlib import Path

import lib  # noqa: F401
import hosts

hosts.enter_for_each_case()
import console  # noqa: E402
from e2e import check, main, processes, run, wait_for  # noqa: E402
from project import Project  # noqa: E402

DEBIAN_PATH = "/usr/local/bin:/usr/bin:/bin:/usr/local/games:/usr/games"
HOME = Path("/srv")  # short enough for HAProxy's sockets
TREE = HOME / "draft"
PROGRAMS = TREE / "build/release/bin"


def mount(*words):
    subprocess.run(["mount", *words], check=True)


def make_checkout(running):
    """A copy of ./dev with a finished build. Its cmake builds nothing."""
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    mount("--bind", running.directory("home"), HOME)
    (TREE / "build/release").mkdir(parents=True)
    shutil.copy(f"{processes.SOURCE}/dev", TREE)
    for folder in "cmake", "examples/up":
        shutil.copytree(f"{processes.SOURCE}/{folder}", TREE / folder)
    for folder in "bin", "lib", "include", "share":
        (TREE / "build/release" / folder).symlink_to(f"{os.environ['DRAFT_BUILD']}/{folder}")
    (TREE / "build/release/build.ninja").touch()
    (TREE / "build/deps").symlink_to(f"{processes.SOURCE}/build/deps")
    (HOME / "built").mkdir()
    (HOME / "built/cmake").symlink_to("/bin/true")


def become_user():
    """The system's folders are read-only, because their owner may be the one who runs the test."""
    for folder in os.environ["DRAFT_TMP"], f"{processes.SOURCE}/build/deps/.":
        mount("--rbind", folder, folder)
    for folder in "/etc", "/opt", "/run", "/usr", "/var":
        mount("--rbind", folder, folder)
        mount("-o", "remount,bind,ro", folder)
    hosts.must_succeed(hosts.LIBC.unshare(hosts.NEW_USERS))
    for name, text in {"setgroups": "deny", "uid_map": "1000 0 1", "gid_map": "1000 0 1"}.items():
        Path("/proc/self", name).write_text(text)
    os.environ.update(PATH=DEBIAN_PATH, HOME=str(HOME))
    os.environ["GCOV_PREFIX"] = f"{HOME}/counters"  # with --coverage; the build is read-only here
    check(run(["id", "-u"]).out == "1000\n" and not shutil.which("haproxy"), "a normal user")


def dev(*words):
    done = run([TREE / "dev", *words, "--no-install"], env={"PATH": f"{HOME}/built:{DEBIAN_PATH}"},
               seconds=300)
    return done.code, done.out + done.err


def shell(line, folder):
    done = run(["bash", "-ec", line], env={"PATH": f"{PROGRAMS}:{DEBIAN_PATH}"}, cwd=folder, seconds=300)
    check(done.code == 0, line.strip() + f"\n{done.out}{done.err}" * (done.code != 0))


def follow_the_first_service(running):
    page, folder = "docs/guide/first-service.md", HOME / "greet"
    guide = Path(processes.SOURCE, page).read_text("utf-8")
    for name, text in re.findall(r"^`([\w./]+)`: .*?```\w+\n(.*?)```", guide, re.S | re.M):
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    shell(re.search(r"(?m)^(    cmake .*\n)+", guide)[0], folder)
    greet = running.add(processes.Server([f"{folder}/build/greet"], cwd=folder))
    wait_for("greet", lambda: processes.http("http://127.0.0.1:8091/readyz")[0] == 200)
    console.follow(page, {}, r"\0")
    greet.stop()


def run_a_new_project(running):
    shell("dctl new shop --sql", HOME)
    project = Project(running, HOME / "shop", PROGRAMS).run()
    project.healthy(300)
    body = wait_for("an item through the entry port", lambda: (answer := processes.http(
        "http://127.0.0.1:8080/v1/shop", b'{"name":"tea"}',
        {"content-type": "application/json", "x-api-key": "dev"}))[0] in (200, 201) and answer[2])
    check(json.loads(body)["name"] == "tea" and project.stop() == 0, "the new project works")


def a_newcomer_follows_the_readme_and_the_guides(running):
    make_checkout(running)
    become_user()
    code, out = dev("up", "--detach")
    check(code == 0, "./dev up ends well" + f": {out}" * (code != 0))
    os.chdir(TREE)
    console.follow("README.md", {"PATH": DEBIAN_PATH}, r"revision \d+")
    check(dev("down")[0] == 0, "./dev down")
    follow_the_first_service(running)
    run_a_new_project(running)


def fails_with(*patterns):
    code, out = dev("up", "--detach")
    check(code == 1 and all(re.search(pattern, out) for pattern in patterns) and "clean" not in out,
          f"./dev up says {patterns}:\n{out}")


def a_missing_program_is_named(running):
    make_checkout(running)
    mount("-t", "tmpfs", "none", "/usr/sbin")
    become_user()
    fails_with(r"\n  fuse: .*the check 'haproxy' fails: .*install the package haproxy")


def a_taken_port_is_named(running):
    make_checkout(running)
    become_user()
    with socket.create_server(("127.0.0.1", 8080)):
        fails_with(r"listens on port 8080 \(needed by fuse\)")
    with socket.create_server(("127.0.0.1", 2420)):  # of Catalyst's admin pages, which ./dev does not know
        fails_with(r"\n  catalyst: .*2420.*in use")


def dctl_run_names_the_failed_check(running):
    make_checkout(running)
    become_user()
    shell("dctl new shop", HOME)
    project = Project(running, HOME / "shop", PROGRAMS)
    project.edit("draft.yaml", "build: cmake", "build: true # cmake")
    with socket.create_server(("127.0.0.1", 8080)):
        said = project.run().until(r"fuse +\| -- not healthy yet: .*the check 'haproxy' fails.*\n")
    check(re.search(r"8080|in use", said.splitlines()[-1]), said.splitlines()[-1])


def a_full_disk_is_named(running):
    make_checkout(running)
    (TREE / "build/up").mkdir()
    mount("-t", "tmpfs", "-o", "size=4m", "none", TREE / "build/up")
    become_user()
    fails_with(r"\n  blueprint-1: .*no space left")
    run(["dd", "if=/dev/zero", f"of={TREE}/build/up/filler"])
    fails_with(r"the disk of /srv/draft/build/up/1 is full")


def a_folder_that_cannot_be_written_is_named(running):
    make_checkout(running)
    become_user()
    data = TREE / "build/up/1/catalyst"
    data.mkdir(0o555, parents=True)
    fails_with(rf"\n  catalyst: .*{data}.*Permission denied")
    (TREE / "build/up/1").chmod(0o555)
    fails_with(r"cannot write to /srv/draft/build/up/1")


main(a_newcomer_follows_the_readme_and_the_guides, a_missing_program_is_named, a_taken_port_is_named,
     dctl_run_names_the_failed_check, a_full_disk_is_named, a_folder_that_cannot_be_written_is_named)
