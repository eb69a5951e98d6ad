"""The programs of earlier releases. They are built from the history, once, below build/releases."""
import fcntl
import os
import shutil
import subprocess

from e2e import Failed, note, processes, run

RELEASE_0_9 = "e278648"


def build(commit, targets, home):
    source = f"{home}/source"
    archive = subprocess.run(["git", "-C", processes.SOURCE, "archive", commit],
                             capture_output=True, check=False)
    if archive.returncode != 0:
        raise Failed(f"commit {commit} is not in the history of {processes.SOURCE}: run `git fetch "
                     f"--unshallow`, or put its programs into {home} ({archive.stderr.decode()})")
    note(f"building {commit}")
    os.makedirs(f"{source}/build", exist_ok=True)
    subprocess.run(["tar", "-x", "-C", source], input=archive.stdout, check=True)
    cached = {"CMAKE_C_COMPILER_LAUNCHER": "ccache",
              "CCACHE_BASEDIR": source} if shutil.which("ccache") else {}
    # To save time: no walk through all of Abseil to find gRPC, and a build type that does not optimise.
    env = {"PKG_CONFIG_MAXIMUM_TRAVERSE_DEPTH": "3", **cached}
    if os.path.exists("/usr/bin/cc"):  # as for its packages; before 0.10.0, GCC 15 leaves oneofs unset
        env["CC"] = "/usr/bin/cc"
    for step in (["--preset", "release", "-DDRAFT_TESTS=OFF", "-DDRAFT_WERROR=OFF",
                  "-DCMAKE_BUILD_TYPE=None",
                  f"-DDRAFT_RAFT_ROOT={os.environ['DRAFT_LIBRAFT']}"],
                 ["--build", "build/release", "--target", *targets, f"-j{os.cpu_count()}"]):
        done = run(["cmake", *step], cwd=source, seconds=1800, env=env)
        if done.code != 0:
            raise Failed(f"{commit} does not build:\n{done.out[-2000:]}{done.err[-2000:]}")
    shutil.copytree(f"{source}/build/release/bin", home, dirs_exist_ok=True)
    processes.rmtree(source)


def programs_of(commit, *targets):
    """The folder that has them."""
    home = f"{processes.SOURCE}/build/releases/{commit}"
    os.makedirs(home, exist_ok=True)
    with open(f"{home}.lock", "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not all(os.path.exists(f"{home}/{target}") for target in targets):
            build(commit, targets, home)
    return home


def services_of(commit):
    """The folder with its replicated services."""
    return programs_of(commit, "blueprint", "catalyst", "draco", "drasi")


def latest_release():
    with open(f"{processes.SOURCE}/tests/compat/releases.txt", encoding="ascii") as f:
        return services_of(f.read().split()[-1])
