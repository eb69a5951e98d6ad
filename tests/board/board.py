#!/usr/bin/python3
"""The packages on a board in QEMU: 160 MB of memory, no network card, a clock at 1970, a read-only root
and 64 MiB for data. DRAFT_BOARD is the folder that image.sh made; DRAFT_CUTS counts the power cuts."""
import hashlib
import json
import os
import queue
import shutil
import signal
import subprocess
import sys
import threading

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../e2e/lib"))
from e2e import Failed, Running, check, client, dctl, main, note, wait_for  # noqa: E402
from small_disk import Partition, private_mounts, run  # noqa: E402

BOARD = os.environ["DRAFT_BOARD"]
UNITS = "draft-blueprint draft-catalyst draft-fuse"
EVENTS = "events consume default --from earliest --until-end -o json"
# Requests by bash itself: starting a program for each would leave the disk idle most of the time.
WRITERS = r"""
post() {
    exec 3<>/dev/tcp/127.0.0.1/$1 &&
    printf 'POST %s HTTP/1.0\r\nhost: localhost\r\ncontent-type: %s\r\ncontent-length: %d\r\n\r\n%s' \
        $2 $3 ${#4} "$4" >&3 && read -r _ status _ <&3 && [ $status = 200 ]
}
put() {
    post 2321 /core.registry.key_value.v1.KeyValueService/Set application/json \
    '{"key":"'$1'","value":{"@type":"type.googleapis.com/core.registry.key_value.v1.Value","data":"v"}}'
}
event() {
    post 2320 /events application/cloudevents+json \
    '{"specversion":"1.0","id":"'$1'","source":"/b","type":"t"}'
}
large() {
    post 2321 /core.registry.key_value.v1.KeyValueService/Set application/json \
    '{"key":"l","value":{"@type":"type.googleapis.com/core.registry.key_value.v1.Value","data":"'$2'"}}' &&
    echo put
    post 2320 /events application/cloudevents+json \
    '{"specversion":"1.0","id":"'$1'","source":"/b","type":"large","data":"'$2'"}' && echo event
}
writer() { for ((n = 0; ; n++)); do $1 k/$2/$n && echo "ACK $1 k/$2/$n"; done; }
"""


class Board:
    def __init__(self, directory, stick=None):
        self.data, self.qemu = f"{directory}/data.img", None
        self.stick = ["-drive", f"file={stick},format=raw,if=none,id=stick",
                      "-device", "nvme-ns,drive=stick"] if stick else []
        self.acked = {"put": [], "event": []}
        run("mkfs.ext4", "-q", "-b4096", "-m0", "-Ldraft", self.data, "64M")

    def boot(self, options=""):
        self.lines = queue.Queue()
        self.qemu = subprocess.Popen([
            "qemu-system-x86_64", "-m", "160", "-nodefaults", "-display", "none", "-nic", "none",
            "-no-reboot", "-rtc", "base=1970-01-01",
            "-serial", f"file:{BOARD}/console.log", "-serial", "stdio",
            "-icount", "shift=0",  # its time goes by instructions: a busy machine causes no timeouts
            "-cpu", "qemu64,+rdrand", "-device", "nvme,serial=flash",
            "-drive", f"file={BOARD}/system.img,format=raw,if=none,id=system",
            "-device", "nvme-ns,drive=system",
            "-drive", f"file={self.data},format=raw,if=none,id=data", "-device", "nvme-ns,drive=data",
            *self.stick, "-kernel", f"{BOARD}/vmlinuz", "-append",
            "console=ttyS0 root=/dev/nvme0n1 rootwait ro loglevel=4 panic=-1 mitigations=off no_timer_check "
            f"cryptomgr.notests systemd.show_status=error {options}"],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, errors="replace", bufsize=1)
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()
        self.answer("the start")
        self.sh(WRITERS + "until put up && event up$RANDOM; do sleep 1; done 2>/dev/null")

    def read(self):
        for line in self.qemu.stdout:
            if not line.startswith("ACK "):
                self.lines.put(line.rstrip())
            elif line.endswith("\n"):
                self.acked[line.split()[1]].append(line.split()[2])
        self.lines.put("END of QEMU")

    def answer(self, what):
        out = []
        try:
            while not (line := self.lines.get(timeout=600)).startswith("END "):
                out.append(line)
        except queue.Empty:
            line = "no answer"
        if line != "END 0":
            raise Failed(f"{what}: {line} after {out[-10:]}; see {BOARD}/console.log")
        return "\n".join(out)

    def sh(self, command):
        self.qemu.stdin.write(f"{{ {command}\n}} </dev/null; echo END $?\n")
        return self.answer(command)

    def show(self, name):
        return self.sh(f"systemctl show --value -p {name} {UNITS}").split()

    def write(self, name):
        self.sh(f"writer put {name} 2>&- & writer event {name} 2>&- &")

    def wait_for_more(self, n):
        goals = [(keys, len(keys) + n) for keys in self.acked.values()]
        try:
            wait_for("writes", lambda: all(len(keys) >= goal for keys, goal in goals), 300)
        except Failed:
            note(str({kind: len(keys) for kind, keys in self.acked.items()}))
            note(self.sh("kill $(jobs -p); df; du -a /var/lib/draft/; journalctl -o cat -n 40 | cat"))
            raise

    def check_all(self, when):
        events = self.sh(f"dctl {EVENTS} 2>/dev/null")  # on a terminal, its progress would share their lines
        check_stored(when, self.acked, self.sh("dctl kv list k/ --keys").split(), events)

    def copy(self, path):
        """The data device at one instant during writes, and what was acknowledged before."""
        self.wait_for_more(10)
        acked = {kind: list(keys) for kind, keys in self.acked.items()}
        self.qemu.send_signal(signal.SIGSTOP)
        os.waitpid(self.qemu.pid, os.WUNTRACED)
        shutil.copyfile(self.data, f"{path}.image")
        self.qemu.send_signal(signal.SIGCONT)
        return path, acked

    def cut(self):
        if self.qemu:
            self.qemu.kill()
            self.qemu.wait()
            self.reader.join()

    remove = cut


def check_stored(when, acked, keys, events):
    ids = [json.loads(line)["event"]["id"] for line in events.splitlines()]
    lost = sorted(set(acked["put"]) - set(keys)), sorted(set(acked["event"]) - set(ids))
    check(lost == ([], []), f"{when}: of {len(acked['put'])} puts and {len(acked['event'])} events "
          f"{lost[0]} and {lost[1]} are lost")


def system_digest():
    with open(f"{BOARD}/system.img", "rb") as f:
        return hashlib.file_digest(f, "sha256").digest()


def it_works_alone(board):
    check(board.sh("ls /sys/class/net") == "lo", "there is no network card")
    check(board.sh("cat /sys/class/rtc/rtc0/date") == "1970-01-01", "the hardware clock says 1970")
    check(board.show("ActiveState") == ["active"] * 3, "the three services run")
    check(board.show("MemoryMax") == [str(64 << 20)] * 3, "each may use 64 MiB")
    wait_for("registration", lambda: {"catalyst", "fuse"} <= set(board.sh("dctl services list").split()), 120)
    check(board.show("NRestarts") == ["0"] * 3, "they found one another without a restart")
    failed = board.sh("systemctl --failed --no-legend")
    check(failed == "", f"no unit has failed {failed}")
    note(f"{board.sh('date')}; bytes in use: {board.show('MemoryCurrent')}")


def the_memory_caps_hold_under_load(board):
    """Twelve clients at once offer 24 MB to each service. Some of it is refused for lack of room."""
    board.sh("dctl streams create large --take type=large --max-bytes 4MiB")
    taken = board.sh("(v=$(printf %0200000d 0); for c in {1..12}; do "
                     "for n in {1..10}; do large $c-$n $v; done 2>&- & done; wait)").split()
    puts, events = taken.count("put"), taken.count("event")
    check(min(puts, events) >= 20, f"{puts} puts and {events} events of 200 KB are taken")
    check(board.show("NRestarts") == ["0"] * 3 and board.show("ActiveState") == ["active"] * 3,
          "no service was killed")
    note("most bytes in use: " + str(board.sh("cat /sys/fs/cgroup/system.slice/draft-*/memory.peak").split()))
    board.sh("dctl streams purge large")


def the_watchdog_restarts_what_hangs(board):
    board.sh(f"systemctl kill --signal=STOP {UNITS}")
    wait_for("restarts", lambda: board.show("NRestarts") == ["1"] * 3 and
             board.show("ActiveState") == ["active"] * 3, 600, every=15)
    check(board.sh("journalctl -o cat | grep -c 'draft-.*Watchdog timeout'") == "3",
          "SIGSTOP: the watchdog has restarted all three")
    check(board.sh("dctl kv get up --raw; echo").strip() == "v", "and the data is there")


def a_kernel_that_names_no_user_is_reported(board):
    reports = "journalctl -o cat | grep -c 'needs the module tcp_diag' || true"
    check(board.sh(reports) == "0", "the services have made the kernel load tcp_diag")
    for n, module in enumerate(("tcp_diag", "inet_diag"), 1):
        board.sh(f"echo >/proc/sys/kernel/modprobe; rmmod {module} && systemctl restart draft-fuse")
        check(board.sh("journalctl --sync; " + reports) == str(n), f"without {module}, the log says so")
    board.sh("modprobe tcp_diag")


def check_copy(path, acked):
    """The programs of this machine read it, which saves a start of the board."""
    running = Running()
    try:
        running.add(Partition(path))
        blueprint, catalyst = (
            running.service(name, ["--service.profile=small", f"--service.data_directory={path}/{name}"])
            for name in ("blueprint", "catalyst"))
        with client(blueprint.address) as c:
            check_stored(os.path.basename(path), acked, c.records("k/")[0],
                         dctl(catalyst.address, *EVENTS.split()).out)
    except Failed:
        running.show()
        raise
    finally:
        running.end()
        os.unlink(f"{path}.image")


def the_board(running):
    before = system_digest()
    directory = running.directory("board")
    board = running.add(Board(directory))
    board.boot()
    it_works_alone(board)
    the_memory_caps_hold_under_load(board)
    the_watchdog_restarts_what_hangs(board)
    a_kernel_that_names_no_user_is_reported(board)
    for n in range(1, int(os.environ.get("DRAFT_CUTS", "10")) + 1):
        board.write(n)
        copies = [board.copy(f"{directory}/copy-{n}{which}") for which in "ab"]
        board.wait_for_more(10)
        board.cut()
        for path, acked in copies:
            check_copy(path, acked)
        board.boot()
        board.check_all(f"power cut {n}")
    board.sh("sync")
    board.cut()
    check(system_digest() == before, "the system image is unchanged")


if __name__ == "__main__":
    private_mounts()
    main(the_board)
