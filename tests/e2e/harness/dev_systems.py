#!/usr/bin/python3
"""What ./dev decides on other systems. Their package tools are scripts here, which write down what they
are asked. `./dev test --debian13` is the long form, on a real system."""
import fcntl
import os
import re
import shutil
import socket
import tarfile
from pathlib import Path

import lib  # noqa: F401
from e2e import check, main, processes, run

RAFT_H = "".join(f"#define RAFT_VERSION_{part} {n}\n" for part,
                 n in (("MAJOR", 0), ("MINOR", 22), ("RELEASE", 1)))
APT = """echo "$*" >>"$SYSTEM/asked"
case $* in
indextargets*CODENAME*) echo sid-updates; echo sid ;;
indextargets*"Origin: $ORIGIN"*) echo file:/mirror ;;
indextargets*) echo file:/vendor; echo file:/mirror ;;
*source\\ --download-only\\ raft) cat "$DRAFT_DEPS/apt/etc/sources.list" >>"$SYSTEM/asked"
    cp "$SYSTEM/raft.tar.gz" raft_0.22.1.orig.tar.gz ;;
*download\\ libraft*) cat "$DRAFT_DEPS/apt/etc/sources.list" >>"$SYSTEM/asked" ;;
*download\\ node-llhttp) touch node-llhttp_8_all.deb ;;
esac"""
DPKG_QUERY = """sed -n 's/^install //p' "$SYSTEM/asked" | tr ' ' '\\n' | sed 's/^/ii /'"""


class System:
    """A copy of ./dev, whose builds only write down how cmake was called."""

    def __init__(self, running, codename, like=""):
        self.root = Path(running.directory("a system"))
        self.bin, self.deps = self.root / "bin", self.root / "build/deps"
        self.origin = "Ubuntu" if codename == "noble" else "Debian"
        self.bin.mkdir()
        self.deps.mkdir(parents=True)
        shutil.copy(f"{processes.SOURCE}/dev", self.root)
        shutil.copytree(f"{processes.SOURCE}/cmake", self.root / "cmake")
        raft = self.root / "cmake/dev/raft.sh"  # this machine may have one installed
        raft.write_text(raft.read_text().replace("/usr/local /usr;", f"'{self.root}/usr';"))
        (self.root / "os-release").write_text(f"VERSION_CODENAME={codename}\nID_LIKE={like}\n")
        (self.root / "asked").touch()
        for name, text in (("apt-get", APT), ("cmake", 'echo "cmake $*" >>"$SYSTEM/asked"'),
                           ("dpkg-query", DPKG_QUERY),
                           ("sudo", '[ "$1" != -n ] || shift; exec "$@"'),
                           ("sh", 'shift 4; apt-get install "$@"')):
            self.program(name, text)

    def program(self, name, text):
        (self.bin / name).write_text(f"#!/bin/sh\n{text}\n")
        (self.bin / name).chmod(0o755)

    def lack(self, header):
        """This machine has it, so the probe asks for another."""
        text = Path(processes.SOURCE, "cmake/packages.txt").read_text()
        (self.root / "cmake/packages.txt").write_text(text.replace(header, "none.h") if header else text)

    def install_raft(self, header=RAFT_H):
        for name, text in (("include/raft.h", header), ("lib64/libraft.a", "")):
            (self.root / "usr" / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / "usr" / name).write_text(text)

    def dev(self, *words, path=os.environ["PATH"], **env):
        return run([self.root / "dev", *words], env={
            "PATH": f"{self.bin}:{path}", "SYSTEM": str(self.root), "DRAFT_DEPS": str(self.deps),
            "DRAFT_LIBRAFT": "", "ORIGIN": self.origin, "GIT_CEILING_DIRECTORIES": str(self.root.parent),
            "DRAFT_OS_RELEASE": f"{self.root}/os-release", **env})

    def asked(self):
        return (self.root / "asked").read_text()


def debian_13_takes_an_installed_libraft(running):
    system = System(running, "trixie")
    system.install_raft()
    check(system.dev("build").code == 0 and "libgrpc-dev" in system.asked(), "the packages are installed")
    check(f"-DDRAFT_RAFT_ROOT={system.root}/usr" in system.asked() and "download" not in system.asked(),
          "libraft is not fetched")
    check("WERROR=OFF" not in system.asked(), "warnings are errors")
    system.install_raft(RAFT_H.replace("22", "15"))
    check(system.dev("build").code == 1 and "download libraft-dev=0.22.1*" in system.asked(),
          "another version is not taken")


def ubuntu_builds_libraft_from_its_sources(running):
    system = System(running, "noble")
    source = system.root / "raft-0.22.1"
    source.mkdir()
    (source / "raft.h").write_text(RAFT_H)
    (source / "Makefile").write_text("install:\n\tmkdir -p ../usr/include ../usr/lib\n"
                                     "\tcp raft.h ../usr/include\n\ttouch ../usr/lib/libraft.a\n")
    with tarfile.open(system.root / "raft.tar.gz", "w:gz") as archive:
        archive.add(source, source.name)
    system.program("autoreconf", "ln -s /bin/true configure")
    done = system.dev("build")
    check(done.code == 0 and f"-DDRAFT_RAFT_ROOT={system.deps}/raft/usr" in system.asked(),
          f"it builds ({done.code})")
    check("ubuntu-archive-keyring.gpg] file:/mirror resolute main universe" in system.asked(),
          "from the machine's mirror")
    system.program("chromium", ":")  # this machine may have only the headless shell
    system.dev("test", "none")
    check("samba" in system.asked() and "chromium" not in system.asked(),
          "apt is not asked for Chromium, which is a snap")


def llhttp_is_unpacked_where_apt_cannot_install_it(running):
    for multi_arch, installs in (("allowed", True), ("no", False)):
        system = System(running, "bookworm")
        system.install_raft()
        packages = system.root / "cmake/packages.txt"  # Debian 13 has no such file
        packages.write_text(packages.read_text().replace("/usr/share/llhttp/llhttp.c", "/bin/sh"))
        system.program("dpkg-query", f'[ "$4" != nodejs ] || echo "ii {multi_arch}"')
        system.program("dpkg", '[ -f "$2" ] && mkdir -p "$3/usr/share"')
        system.program("cmake", '[ ! -d "$DRAFT_LLHTTP" ] || echo unpacked >>"$SYSTEM/asked"')
        got = system.dev("build").code, " node-llhttp " in system.asked(), "unpacked" in system.asked()
        check(got == (0, installs, not installs), f"beside a Node.js with Multi-Arch: {multi_arch}, {got}")


def another_system_is_told_what_to_install(running):
    system = System(running, "")
    system.program("pkg-config", '[ "$2" != lmdb ] && [ "$2" != rdkafka ]')
    system.lack("google/protobuf/compiler/plugin.proto")
    done = system.dev("test", "--full")
    names = [line.split(" (")[0].strip() for line in done.err.splitlines() if line.startswith("  ")]
    check(done.code == 3 and {"liblmdb-dev", "libprotoc-dev", "librdkafka-dev", "libraft 0.22.1",
                              "the sources of nanopb 0.4"} <= set(names), f"one run names all: {names}")
    check("  librdkafka-dev (pkg-config: rdkafka), optional" in system.dev("build").err, "and the optional")
    system.lack(None)
    system.program("pkg-config", '[ "$2" != rdkafka ]')
    system.install_raft()
    (system.root / "build/release").mkdir()
    (system.root / "build/release/left-out.txt").write_text("WebSockets (needs libwslay-dev)\n")
    done = system.dev("build")
    check(done.code == 0 and "-DDRAFT_WERROR=OFF" in system.asked(), "without an optional one, it builds")
    check(done.err.endswith("has left out:\n  WebSockets (needs libwslay-dev)\n"), "and names what it lacks")
    check(all(line.startswith("cmake") for line in system.asked().splitlines()), "apt is never asked")
    lines = Path(processes.SOURCE, "cmake/packages.txt").read_text().split("\n[build]\n")[1].split("\n\n")[0]
    check(all(len(line.split()) > 1 for line in lines.splitlines()), "each package of the build has a probe")


def any_system_with_apt_gets_its_packages(running):
    system = System(running, "forky", like="debian")
    system.program("pkg-config", '[ "$2" != lmdb ] || grep -q liblmdb-dev "$SYSTEM/asked"')
    done = system.dev("build", "--no-install")
    check(done.code == 3 and "apt-get install --no-install-recommends liblmdb-dev" in done.err
          and "libraft 0.22.1" in done.err and not system.asked(), f"it prints the one command: {done.err}")
    system.dev("build")
    check(re.search("^install .*liblmdb-dev", system.asked(), re.M) and "libgrpc-dev" not in system.asked(),
          "it installs what its probes miss")
    check("file:/mirror sid main" in system.asked(), "and fetches libraft from the system's suite")


def a_user_without_sudo_is_stopped_only_for_the_build(running):
    system = System(running, "bookworm")
    system.install_raft()
    system.program("id", '[ "$1" != -u ] || echo 1000')
    system.program("sudo", 'echo "sudo $*" >>"$SYSTEM/asked"; exit 1')
    system.program("dpkg-query", 'echo "ii node-llhttp"')
    system.program("pkg-config", '[ "$2" != rdkafka ]')
    done = system.dev("build")
    check(done.code == 0 and re.search("these optional packages: .*librdkafka-dev", done.err), done.err)
    check("sudo true" not in system.asked() and "install" not in system.asked(), "no password is asked for")
    system.program("pkg-config", '[ "$2" != lmdb ]')
    done = system.dev("build")
    check(done.code == 3 and "as root: apt-get update && apt-get install --no-install-recommends liblmdb-dev"
          in done.err, done.err)


def the_quick_run_installs_and_builds_less(running):
    system = System(running, "bookworm")
    system.install_raft()
    system.program("ctest", "echo Total Tests: 7")
    (system.root / "tests/lib").mkdir(parents=True)
    shutil.copy(f"{processes.SOURCE}/tests/lib/report.py", system.root / "tests/lib")
    system.program("../tests/lib/scheduler.py",
                   """echo "$*" >>"$SYSTEM/asked"; echo '<testsuite><testcase/></testsuite>' >"$2" """)
    done = system.dev("test")
    check(done.out.endswith("7 more tests are left to ./dev test --full\n1 passed, 0 failed, 0 skipped\n"),
          f"it counts what it leaves out: {done.out}{done.err}")
    asked = system.asked()
    check("python3-grpcio" in asked and "samba" not in asked and "nanopb" not in asked, "few packages")
    check("--target quick_tests" in asked and "-L ^quick$" in asked, "the quick tests and their programs")
    (system.root / "cmake/dev/sources.sh").write_text("sources_install() { :; }\n")
    system.program("git", '[ "$1" != diff ] || echo chassis/sql/pool.c')
    system.program("../tests/lib/changed.py", '[ "$2" != chassis/sql/pool.c ] || echo 3,5')
    done = system.dev("test")
    check("-I 0,0,0,3,5" in system.asked() and "5 more tests are left" in done.out, "a change adds its tests")
    system.dev("test", "--full")
    check("samba" in system.asked(), "--full has all")


def foreign_tests_say_that_they_need_micromamba(running):
    system = System(running, "bookworm")
    for name in ("bash", "dirname", "nproc", "awk", "sort", "cat", "df"):
        (system.bin / name).symlink_to(shutil.which(name))
    done = system.dev("test", "--foreign", path="/nowhere")
    check(done.code == 1 and "need micromamba" in done.err and "postgresql=18" in done.err, done.err.strip())


def half_an_installation_is_named(running):
    system = System(running, "bookworm")
    system.install_raft()
    system.program("dpkg-query", ":")
    check("dpkg does not list: " in system.dev("build").err, "apt-get has installed nothing")
    system.program("micromamba", 'mkdir -p "$5/conda-meta"; cd "$5/conda-meta"; '
                                 'touch coredns-1.8.4-0.json grpcurl-1.9.3-0.json')
    done = system.dev("test", "--foreign")
    check(done.code == 1 and "has left out minio-server" in done.err, done.err.strip())
    check(not (system.deps / "foreign/installed").exists(), "the next run installs again")


def a_download_that_hangs_or_breaks_leaves_nothing_behind(running):
    system = System(running, "noble")
    for name, last in (("breaks", "exit 100"), ("hangs", "exec sleep 600")):
        system.program("apt-get", APT.replace('cp "$SYSTEM/raft.tar.gz" raft_0.22.1.orig.tar.gz',
                                              f"echo half >raft_0.22.1.orig.tar.gz; {last}"))
        done = system.dev("build", DRAFT_FETCH_SECONDS="5" if name == "hangs" else "")
        check(done.code == 1 and "could not fetch raft" in done.err and not list(system.deps.glob("*.gz")),
              f"one that {name}")
    check("did not finish within 5 s" in done.err, "the limit is named")
    (system.deps / "raft-0.22.1.tar.gz").write_text("half")
    check("raft-0.22.1.tar.gz. Unless" in system.dev("build").err, "so is a damaged archive")


def micromamba_and_npm_that_hang_are_named(running):
    system = System(running, "bookworm")
    system.program("micromamba", "exec sleep 600")
    system.program("npm", "trap '' TERM; exec sleep 600")
    done = system.dev("test", "--foreign", DRAFT_FETCH_SECONDS="1")
    check(done.code == 1 and "micromamba did not finish within 1 s" in done.err, done.err.strip())
    done = run([f"{processes.SOURCE}/tests/e2e/clients/run.sh", "--version"], env={
        "PATH": f"{system.bin}:{os.environ['PATH']}", "DRAFT_SOURCE": str(system.root),
        "DRAFT_FETCH_SECONDS": "1", "XDG_CACHE_HOME": str(system.root)})
    check(done.code == 1 and "npm could not install" in done.err, done.err.strip())


def wrong_arguments_are_named(running):
    system = System(running, "bookworm")
    for words, text in ((["fuzz", "none"], "which one?"), (["test", "--asan", "--tsan"], "not go together")):
        done = system.dev(*words)
        check(done.code == 2 and text in done.err, " ".join(words))


def up_and_down_leave_others_alone(running):
    system = System(running, "bookworm")
    system.install_raft()
    with open(system.root / "build/up.lock", "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        check("another ./dev up" in system.dev("up").err, "a second ./dev up is refused")
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port, up = str(listener.getsockname()[1]), system.root / "cmake/dev/up.sh"
        up.write_text(up.read_text().replace("8092", port))
        check(port in system.dev("up").err.partition("listens on port")[2], "a port in use is named")
    other = running.add(processes.Server(["sleep", "600"]))
    (system.root / "build/up/1/pid").write_text(f"{other.pid}\n")
    check("nothing was running" in system.dev("down").err and other.alive(),
          "a process that has the number of an earlier run is not ended")


def up_takes_no_folder_that_others_can_write(running):
    system = System(running, "bookworm")
    system.install_raft()
    shared, up = Path(running.directory("shared")), system.root / "cmake/dev/up.sh"
    up.write_text(up.read_text().replace("-le 80", "-le 0").replace("=/tmp/", f"={shared}/")
                  .replace("    up_check_ports\n", "    exit 0\n"))
    check(system.dev("up").code == 0 and system.dev("up").code == 0, "its own folder is used again")
    folder, = shared.iterdir()
    folder.chmod(0o777)
    check("not a folder of this user alone" in system.dev("up").err, "one that is open to all is refused")
    folder.rmdir()
    folder.symlink_to(running.directory("elsewhere"))
    check("not a folder of this user alone" in system.dev("up").err, "and so is a link")


def cmake_takes_grpc_from_1_51_on(running):
    work = Path(running.directory("grpc"))
    found = run(["pkg-config", "--maximum-traverse-depth=3", "--variable=pcfiledir", "grpc"])
    installed = Path(found.out.strip(), "grpc.pc").read_text()
    (work / "CMakeLists.txt").write_text("cmake_minimum_required(VERSION 3.25)\nproject(draft C)\n"
                                         f'include("{processes.SOURCE}/cmake/Dependencies.cmake")\n')
    configure = ["cmake", "-G", "Ninja", "-S", work, "-B", work / "build",
                 f"-DDRAFT_RAFT_ROOT={os.environ['DRAFT_LIBRAFT']}"]
    for core, taken in ((28, False), (29, True), (56, True)):
        (work / "grpc.pc").write_text(installed.replace("Version: 29.", f"Version: {core}."))
        done = run(configure, env={"PKG_CONFIG_PATH": str(work)}, seconds=300)
        check(done.code == 0 if taken else done.code != 0 and "needs gRPC 1.51" in done.err,
              f"core {core} is {'taken' if taken else 'refused'}")


main(debian_13_takes_an_installed_libraft, ubuntu_builds_libraft_from_its_sources,
     llhttp_is_unpacked_where_apt_cannot_install_it, another_system_is_told_what_to_install,
     any_system_with_apt_gets_its_packages, a_user_without_sudo_is_stopped_only_for_the_build,
     a_download_that_hangs_or_breaks_leaves_nothing_behind, wrong_arguments_are_named,
     up_takes_no_folder_that_others_can_write,
     up_and_down_leave_others_alone, foreign_tests_say_that_they_need_micromamba,
     the_quick_run_installs_and_builds_less,
     half_an_installation_is_named, micromamba_and_npm_that_hang_are_named, cmake_takes_grpc_from_1_51_on)
