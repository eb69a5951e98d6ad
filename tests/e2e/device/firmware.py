"""Building and running firmware. Objects stay in the build tree."""
import os
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "lib"))
import e2e  # noqa: E402

MODEM = f"{e2e.processes.SOURCE}/examples/sensor/mps2/modem.py"


def make(directory, target, tls="ccm"):
    """Tests share the objects. Without the lock, one could link a file that another is writing."""
    objects = f"{os.environ['DRAFT_BUILD']}/firmware"
    done = e2e.run(["flock", f"{objects}.lock", "make", "-s", "-j2", "-f", f"{HERE}/Makefile", f"TLS={tls}",
                    target, f"OUT={objects}"], cwd=directory, seconds=280)
    if done.code != 0:
        raise e2e.Failed(f"make {target}: {done.err}")
    return f"{directory}/{target}"
