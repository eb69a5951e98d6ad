"""Building and running firmware. Objects stay in the build tree."""
import os
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "lib"))
import e2e  # noqa: E402

MODEM = f"{e2e.processes.SOURCE}/examples/sensor/mps2/modem.py"


def make(directory, target, tls="ccm"):
    done = e2e.run(["make", "-s", "-j2", "-f", f"{HERE}/Makefile", f"TLS={tls}", target,
                    f"OUT={os.environ['DRAFT_BUILD']}/firmware"], cwd=directory, seconds=280)
    if done.code != 0:
        raise e2e.Failed(f"make {target}: {done.err}")
    return f"{directory}/{target}"
