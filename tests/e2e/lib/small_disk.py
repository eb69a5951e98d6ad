"""File systems with little room, and with room that is gone when it is needed."""
import ctypes
import errno
import fcntl
import os
import shutil
import struct
import subprocess
import sys
from pathlib import Path

from processes import Failed

MIB = 1 << 20
FIBMAP = 1  # linux/fs.h: where a block of a file stands
PUNCH_HOLE, KEEP_SIZE = 2, 1  # linux/falloc.h


def skip_without_root():
    if os.geteuid() != 0:
        print("skipped: needs root, to mount a file system")
        sys.exit(77)


def private_mounts():
    """Start this program again in a mount namespace of its own: its mounts end with it."""
    skip_without_root()
    if "DRAFT_PRIVATE_MOUNTS" not in os.environ:
        os.environ["DRAFT_PRIVATE_MOUNTS"] = "1"
        os.execvp("unshare", ["unshare", "--mount", sys.executable, *sys.argv])


class Partition:
    """An ext4 in the file PATH.image, which is made if a size is given."""

    def __init__(self, path, size=None, options="defaults"):
        self.path, self.image = path, f"{path}.image"
        os.makedirs(path)
        if size:
            run("mkfs.ext4", "-q", "-b4096", "-m0", "-Elazy_itable_init=0", self.image, f"{size // MIB}M")
        run("mount", "-o", f"loop,{options}", self.image, path)

    def written(self):
        """Bytes that the device has been given."""
        number = os.stat(self.path).st_dev
        with open(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}/stat", encoding="ascii") as f:
            return int(f.read().split()[6]) * 512

    def remove(self):
        subprocess.run(["umount", "-l", self.path], check=False)


class Small:
    """A tmpfs where a node keeps its data, with a file that takes most of the room."""

    def __init__(self, path, size, filler):
        skip_without_root()
        self.path, self.filler = path, f"{path}/filler"
        os.makedirs(path)
        done = subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size}", "draft-test", path],
                              capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise Failed(f"cannot mount a tmpfs on '{path}', which this test needs root for: "
                         f"{done.stderr.strip()}")
        self.fill(filler)

    def fill(self, size):
        with open(self.filler, "wb") as f:
            os.posix_fallocate(f.fileno(), 0, size)

    def free(self):
        os.unlink(self.filler)

    def remove(self):
        subprocess.run(["umount", "-l", self.path], check=False)


def run(*argv):
    done = subprocess.run(argv, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise Failed(f"'{' '.join(argv)}' fails, which this test needs root and a loop device for: "
                     f"{done.stderr.strip()}")


def punch(fd, offset, size):
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.fallocate(fd, PUNCH_HOLE | KEEP_SIZE, ctypes.c_long(offset), ctypes.c_long(size)) != 0:
        raise Failed(f"cannot punch a hole: {os.strerror(ctypes.get_errno())}")


class Failing:
    """An ext4 in a file on a tmpfs. Where the file has holes and the tmpfs is full, a sync fails."""

    def __init__(self, path, size):
        self.below, self.image, self.filler = f"{path}.tmpfs", f"{path}.tmpfs/image", None
        self.mounts = []
        self.mount(self.below, "-t", "tmpfs", "-o", f"size={size + 8 * MIB}", "draft-test")
        with open(self.image, "wb") as f:
            f.truncate(size)
            run("mkfs.ext4", "-q", "-b", "4096", "-m", "0", self.image)
            os.posix_fallocate(f.fileno(), 0, size)
        self.mount(path, "-o", "loop", self.image)
        number = os.stat(path).st_dev
        self.request_size = Path(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}/queue/max_sectors_kb")
        self.usual_size = self.request_size.read_bytes()
        # The loop driver reports no error for a request of which a part was written.
        self.request_size.write_bytes(b"4")

    def mount(self, path, *argv):
        os.makedirs(path)
        run("mount", *argv, path)
        self.mounts.append(path)

    def break_file(self, path):
        """What is written to the file from now on, beyond its first page, cannot be synced."""
        with open(path, "rb") as f, open(self.image, "rb+") as image:
            for n in range(1, os.fstat(f.fileno()).st_size // 4096):
                block = struct.unpack("i", fcntl.ioctl(f, FIBMAP, struct.pack("i", n)))[0]
                if block != 0:
                    punch(image.fileno(), block * 4096, 4096)
        self.filler = f"{self.below}/filler"
        with open(self.filler, "wb", buffering=0) as f:
            try:
                while True:
                    f.write(bytes(4096))
            except OSError as error:
                if error.errno != errno.ENOSPC:
                    raise

    def mend(self):
        os.unlink(self.filler)

    def after_power_loss(self, path):
        """The file system as a machine would find it that lost its power now."""
        shutil.copyfile(self.image, f"{path}.image")
        self.mount(path, "-o", "loop", f"{path}.image")

    def remove(self):
        self.request_size.write_bytes(self.usual_size)  # the device keeps it for its next user
        for path in reversed(self.mounts):
            subprocess.run(["umount", "-l", path], check=False)
