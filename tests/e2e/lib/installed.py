"""Programs that are built outside the tree, against an installed Draft."""
import os

from e2e import Failed, run
from project import FAST_LINKER


def cmake(*words):
    done = run(["cmake", *words], env=FAST_LINKER, seconds=500)
    if done.code != 0:
        text = (done.out + done.err).splitlines()
        errors = [line for line in text if "error" in line.lower()][:5] or text[-10:]
        raise Failed(f"cmake {' '.join(words)}:\n" + "\n".join(errors))


def install(work):
    """The prefix. Installing writes to the build folder, so tests take turns."""
    build_folder = os.environ["DRAFT_BUILD"]
    done = run(["flock", f"{build_folder}/cmake_install.cmake", "cmake", "--install", build_folder,
                "--prefix", f"{work}/draft"], seconds=500)
    if done.code != 0:
        raise Failed(f"cmake --install: {done.err}")
    return f"{work}/draft"


def build(source, prefix, out):
    cmake("-G", "Ninja", "-S", source, "-B", out, f"-DCMAKE_PREFIX_PATH={prefix}")
    cmake("--build", out, "-j2")
    return out
