"""Damage to the files of a stopped service."""
import glob
import os
import shutil
import signal
import struct

from e2e import Failed, check, wait_for


def flip(path, at):
    with open(path, "r+b") as f:
        f.seek(at)
        byte = f.read(1)[0]
        f.seek(at)
        f.write(bytes([byte ^ 0x10]))


def journal_records(path):
    """(offset, length) of each record of a segment, as chassis/journal/format.h tells."""
    found = []
    with open(path, "rb") as f:
        data = f.read()
    at = 512
    while at + 64 <= len(data) and data[at:at + 4] == b"JDRC":
        length = struct.unpack_from("<I", data, at + 20)[0]
        found.append((at, length))
        at += (64 + length + 7) & ~7
    return found


def at_rest(high_water):
    """The high-water mark covers the last record, which is a marker."""
    with open(high_water, "rb") as f:
        segment, offset = struct.unpack_from("<QQ", f.read(), 16)
    path = f"{os.path.dirname(high_water)}/{segment:016x}.seg"
    at, _ = (journal_records(path) or [(offset, 0)])[-1]
    with open(path, "rb") as f:
        f.seek(at + 12)
        return at < offset and f.read(2) == b"\2\0"


class Frozen:
    """A node that was stopped, and a copy of its data to begin from again and again."""

    def __init__(self, node):
        self.node, self.copy = node, f"{node.directory}/frozen"

    def freeze(self, how):
        """A killed node is first left to come to rest, so that its last record is known to be durable."""
        journal = glob.glob(f"{self.node.data}/**/high-water", recursive=True)[0]
        if how == signal.SIGKILL:
            wait_for("the journal's rest", lambda: at_rest(journal))
        self.node.stop(how)
        shutil.copytree(self.node.data, self.copy)

    def flip(self, name, offset):
        flip(self.path(name), offset)

    def thaw(self):
        self.node.kill()
        shutil.rmtree(self.node.data)
        shutil.copytree(self.copy, self.node.data)
        open(self.node.log, "wb").close()

    def path(self, name):
        return f"{self.node.data}/{name}"

    def refuses(self, name, text):
        """It ends by itself with the code 2, naming the file and an offset."""
        self.node.spawn()
        try:
            wait_for("the node's end", lambda: not self.node.alive(), 20)
        except Failed:
            state = "ready" if self.node.listening().ready() else "not ready"
            raise Failed(f"{text}: the node started ({state})") from None
        code, log = self.node.server.process.returncode, self.node.tail(100)
        base = os.path.basename(name)
        check(code == 2 and base in log and "offset" in log,
              f"{text}: ends with {code}, its log {'names' if base in log else 'does not name'} "
              f"'{base}' and {'an' if 'offset' in log else 'no'} offset")
