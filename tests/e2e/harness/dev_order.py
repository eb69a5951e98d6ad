#!/usr/bin/python3
"""./dev in any order: what packages brought later is built, and what fails leaves nothing running."""
import os
import re
import signal
import subprocess
import sys
from pathlib import Path

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "lib"))
from e2e import ALL, background, check, main, processes, run, wait_for  # noqa: E402

# A benchmark whose second server does not start.
FAILING = """
import sys
sys.path.insert(0, sys.argv[1])
import processes
server = processes.Server([sys.executable, "-c", "import signal; signal.pause()"])
print(server.pid, flush=True)
if sys.argv[2] == "fail":
    raise processes.Failed("the other side does not start")
processes.pause(60)
"""


def gone(pid):
    return not os.path.exists(f"/proc/{pid}")


def a_benchmark_that_fails_leaves_nothing_running(_):
    argv = [sys.executable, "-c", FAILING, os.path.join(HERE, "..", "..", "lib")]
    done = run([*argv, "fail"])
    check(done.code != 0 and gone(int(done.out)), "after a failure its server is gone")
    with subprocess.Popen([*argv, "wait"], stdout=subprocess.PIPE, text=True) as program:
        server = int(program.stdout.readline())
        check(not gone(server), "while it runs, its server does")
        program.send_signal(signal.SIGTERM)
        program.wait(20)
    wait_for("the server's end", lambda: gone(server))
    check(True, "after SIGTERM it is gone as well")


def packages_without(directory, hidden):
    """A folder of pkg-config with every package but some."""
    os.mkdir(directory)
    path = run(["pkg-config", "--variable", "pc_path", "pkg-config"], seconds=None).out
    for folder in path.strip().split(":"):
        for name in os.listdir(folder) if os.path.isdir(folder) else []:
            link = os.path.join(directory, name)
            if name not in hidden and os.path.isfile(f"{folder}/{name}") and not os.path.exists(link):
                text = Path(folder, name).read_text(errors="replace")
                if name == "libcurl.pc":  # it requires libnghttp2 on Debian 13
                    text = re.sub(r"^Requires.*", "", text, flags=re.M)
                Path(link).write_text(text.replace("${pcfiledir}", folder))
    return directory


def packages_that_come_or_go_configure_again(_):
    inputs = run(["grep", "^build build.ninja", f"{os.environ['DRAFT_BUILD']}/build.ninja"]).out
    check("/var/lib/dpkg/status" in inputs, "Ninja's file depends on their list")


@background("CMake computes for long, twice")
def benchmarks_are_built_once_their_packages_came(running):
    work = running.directory("packages")
    few = packages_without(f"{work}/pc", ("grpc++.pc",))
    configured = run(["cmake", "--preset", "release", "-S", processes.SOURCE, "-B", f"{work}/build",
                      f"-DDRAFT_RAFT_ROOT={os.environ['DRAFT_LIBRAFT']}"],
                     env={"PKG_CONFIG_LIBDIR": few}, seconds=None)
    check(configured.code == 0, f"configured without the packages of benchmarks {configured.err}")
    ninja = ["ninja", "-C", f"{work}/build", "-t", "query", "bench_cpp_async"]
    check("unknown target" in run(ninja, seconds=None).err, "the peer in C++ is not built")
    os.utime(f"{work}/build/build.ninja", (1, 1))  # as if packages had come since
    again = run(["ninja", "-C", f"{work}/build", "build.ninja"], seconds=None)
    check(again.code == 0 and run(ninja, seconds=None).code == 0, "then it is")


main(a_benchmark_that_fails_leaves_nothing_running, packages_that_come_or_go_configure_again,
     *[benchmarks_are_built_once_their_packages_came] * ALL)
