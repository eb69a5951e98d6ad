"""A folder with a draft.yaml under `dctl run`."""
import os
import re
import shutil
import signal
from pathlib import Path

from e2e import Failed, processes, wait_for

# For tests that link many times. The others keep the system's linker.
FAST_LINKER = {"LDFLAGS": "-fuse-ld=mold"} if shutil.which("mold") else {}


class Project:
    def __init__(self, running, folder=None, programs=processes.BIN):
        self.log = f"{running.directory('log')}/run.log"
        self.folder = Path(folder or running.directory("project"))
        self.dctl = f"{programs}/dctl"
        self.server, self.seen = None, 0
        running.add(self)

    def write(self, name, text):
        """As many editors save: a hidden file, renamed."""
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        hidden = path.with_name(f".{path.name}.new")
        hidden.write_text(text, encoding="utf-8")
        hidden.rename(path)

    def edit(self, name, old, new):
        text = (self.folder / name).read_text(encoding="utf-8")
        assert old in text, f"{name} has no {old}"
        self.write(name, text.replace(old, new))

    def run(self, *options, env=None):
        self.server = processes.Server([self.dctl, "run", *options], cwd=str(self.folder), log=self.log,
                                       env={**os.environ, **(env or {})})
        return self

    def output(self):
        return Path(self.log).read_text(encoding="utf-8", errors="replace")

    def until(self, pattern, seconds=120):
        """The output since the last call, up to the next match."""
        def found():
            alive = self.server.alive()
            match = re.compile(pattern).search(self.output(), self.seen)
            if not match and not alive:
                raise Failed(f"dctl run has ended without '{pattern}':\n{self.output()[-3000:]}")
            return match
        try:
            match = wait_for(pattern, found, seconds)
        except Failed:
            print(self.output()[-3000:])
            raise
        text, self.seen = match.string[self.seen:match.end()], match.end()
        return text

    def healthy(self, seconds=120):
        return self.until(r"healthy; Ctrl-C stops", seconds)

    def stop(self):
        return self.server.stop(signal.SIGINT, 60) if self.server else None

    def remove(self):
        self.stop()
        remove_haproxy_folder(self.folder)


def remove_haproxy_folder(project):
    """The one in /tmp that Fuse takes for a deep project. It is named by FNV-1a of the path."""
    number = 0xcbf29ce484222325
    for byte in os.fsencode(f"{os.path.realpath(project)}/data/fuse/haproxy"):
        number = (number ^ byte) * 0x100000001b3 % 2 ** 64
    shutil.rmtree(f"/tmp/draft-haproxy-{os.geteuid()}-{number:016x}", ignore_errors=True)


def started(output):
    """Who was started, in order."""
    return re.findall(r"^(\S+) +\| -- started as", output, re.M)
