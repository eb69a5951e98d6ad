#!/usr/bin/python3
"""A service in C++17 (out_of_tree/cxx), built against the installed chassis."""
import glob
import os
import shutil
import sys
from pathlib import Path

import lib  # noqa: F401
import console
import installed
from e2e import check, dctl_ok, heavy, main, processes, release_only, run, wait_for

sys.path.insert(0, f"{processes.SOURCE}/tests/e2e/draco/lib")
from draco import start_one  # noqa: E402

SOURCE = f"{processes.SOURCE}/tests/e2e/out_of_tree/cxx"
BUILD = os.environ["DRAFT_BUILD"]
# With -I the headers are not the system's, so their warnings count.
BY_HAND = """
variable() { pkg-config --variable=$1 chassis; }
protoc --plugin=$(variable protoc_gen_chassis) -I"$1" -I$(variable protodir) \\
    --chassis_out=services,prefix=stock:. stock.proto
$(variable embed_migrations) "$1/migrations" migrations.c
cc -c -I. *.c $(pkg-config --cflags chassis)
find $(variable includedir)/chassis/{,plugin} -maxdepth 1 -name '*.h' -printf '#include "%p"\\n' >all.cc
$2 -std=c++17 -Wall -Wextra -Werror -DCHASSIS_SHORT_NAMES -I. -o stock_test "$1"/*.cc all.cc *.o \\
    $(pkg-config --cflags --libs chassis-test)
"""
AGENT = """
#include <chassis/chassis.h>

int main(int argc, char **argv)
{
    chassis *c = chassis_new("agent", argc, argv);
    chassis_extension extension{};
    extension.name = "count";
    extension.run = [](chassis_job *job, void *) { return std::stoi(chassis_job_request(job)); };
    chassis_with_extension(c, &extension);
    return chassis_run(c);
}
"""


def check_tests(program):
    done = run([program, "--seeds=2"], seconds=200)
    check("6 passed, 4 failed" in done.out, f"SQL, events and exceptions {done.err[:1500]}")
    check("FAILED any_other_handler_terminates" in done.err and "std::invalid_argument" in done.err,
          "an exception that nothing catches ends the process, and is named")
    check("POST /items differs at 'note'" in done.err, "the kit minds the form of JSON")
    check('"what":"frames=of start"' in done.err, "an exception in a runner's start is caught")
    [caught] = [line for line in done.err.splitlines() if '"what":"frames=of runner"' in line]
    check("throw_if" in dctl_ok(None, "stack", "--debug", program, stdin=caught).out,
          "dctl stack names the function that has thrown")


def build_by_hand(compiler):
    work = processes.workdir("cxx")
    done = run(["bash", "-ec", BY_HAND, "bash", SOURCE, compiler], cwd=work, seconds=400,
               env={"PKG_CONFIG_PATH": f"{BUILD}/lib/pkgconfig"})
    check(done.code == 0 and done.err == "", f"{compiler} has no warning {done.err[:3000]}")
    check_tests(f"{work}/stock_test")


@heavy("it compiles")
def with_gcc(running):
    build_by_hand("g++")


@heavy("it compiles")
def with_clang(running):
    compiler = shutil.which("clang++") or max(glob.glob("/usr/bin/clang++-*"), default=None)
    if compiler is None:
        print("skipped: clang++ is not installed")
        sys.exit(77)
    build_by_hand(compiler)


@heavy("it compiles")
def with_cmake_as_in_the_guide(running):
    console.check_excerpts("docs/guide/embedding.md#C++", SOURCE)
    check_tests(installed.build(SOURCE, BUILD, processes.workdir("cxx")) + "/stock_test")


@heavy("it compiles")
@release_only("it links the installed library without a sanitizer")
def an_exception_in_an_extension_fails_only_its_job(running):
    work = running.directory("cxx")
    Path(work, "agent.cc").write_text(AGENT)
    done = run(["sh", "-c", "g++ -std=c++17 -o agent agent.cc $(pkg-config --cflags --libs chassis)"],
               cwd=work, seconds=400, env={"PKG_CONFIG_PATH": f"{BUILD}/lib/pkgconfig"})
    check(done.code == 0, f"it builds {done.err[:3000]}")
    hub = start_one(running)
    extension = hub.publish("count", {"attempts": 1})
    agent = running.service(f"{work}/agent", [f"--draco.address={hub.node.address}"])
    execution = hub.create(extension)
    wait_for("the job fails", lambda: hub.get(execution)["status"] == "Failed", every=0.1)
    check("uncaught exception" in hub.get(execution)["statusMessage"], "and says why")
    check(agent.stop() == 0, "the agent has survived")


def a_project_without_the_language_is_told(running):
    copy = shutil.copytree(SOURCE, running.directory("cxx") + "/stock")
    run(["sed", "-i", "s/LANGUAGES C CXX/LANGUAGES C/", "CMakeLists.txt"], cwd=copy)
    done = run(["cmake", "-G", "Ninja", "-B", "build", f"-DCMAKE_PREFIX_PATH={BUILD}"], cwd=copy, seconds=200)
    check("stock.cc is not compiled: add CXX" in done.err, f"CMake names the cause {done.err[:500]}")


main(with_gcc, with_clang, with_cmake_as_in_the_guide, an_exception_in_an_extension_fails_only_its_job,
     a_project_without_the_language_is_told)
