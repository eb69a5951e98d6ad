"""Machines on one network, made of namespaces. It needs no root, and nothing outlives the test.

Each has its own name, address, /etc, /run, /var/lib, /var/backups and /opt/draft.
The test itself is the workstation. All see /mnt. The folder ../hosts has stand-ins for apt, ssh and
systemctl.
"""
import ctypes
import os
import re
import signal
import socket
import struct
import subprocess
import sys
import threading
from pathlib import Path

NAMES = ("n1", "n2", "n3")
ADDRESSES = {name: f"192.0.2.{i}" for i, name in enumerate((*NAMES, "n4", "workstation"), 1)}
# Without an address of its own a bridge takes the lowest one of its ports. Cutting that machine off would
# change the workstation's address, and the other machines could not reach it for a second or more.
ADD_BRIDGE = "link add name lan address 02:00:00:00:00:fe up type bridge"
LIBC = ctypes.CDLL(None, use_errno=True)
NEW_MOUNTS, NEW_USERS, NEW_PROCESSES, NEW_NETWORK = 0x20000, 0x10000000, 0x20000000, 0x40000000  # CLONE_…
ALL_PRIVATE, NO_SUID_DEV_EXEC = 0x44000, 0xe  # MS_…
PR_SET_PDEATHSIG = 1


def go_on_in_child():
    """The parent reaps all processes that end, and ends with the child."""
    sys.stdout.flush()
    if (child := os.fork()) == 0:
        LIBC.prctl(PR_SET_PDEATHSIG, ctypes.c_ulong(signal.SIGKILL))
        return
    for number in signal.SIGINT, signal.SIGTERM:  # the child cleans up first
        signal.signal(number, signal.SIG_IGN)
    while (ended := os.wait())[0] != child:
        pass
    code = os.waitstatus_to_exitcode(ended[1])
    os._exit(code if code >= 0 else 128 - code)


def must_succeed(result):
    if result != 0:
        sys.exit(f"cannot enter namespaces: {os.strerror(ctypes.get_errno())}")


def enter():
    """Goes on as root in namespaces of its own. Call it before starting a thread or opening a socket."""
    if "DRAFT_HOSTS" in os.environ:
        return
    os.environ["DRAFT_HOSTS"] = "1"
    maps = {"setgroups": "deny", "uid_map": f"0 {os.geteuid()} 1", "gid_map": f"0 {os.getegid()} 1"}
    must_succeed(LIBC.unshare(NEW_USERS | NEW_NETWORK | NEW_MOUNTS | NEW_PROCESSES))
    for name, text in maps.items():
        Path("/proc/self", name).write_text(text)
    go_on_in_child()  # as process 1, whose end ends everything
    must_succeed(LIBC.mount(None, b"/", None, ctypes.c_ulong(ALL_PRIVATE), None))
    must_succeed(LIBC.mount(b"proc", b"/proc", b"proc", ctypes.c_ulong(NO_SUID_DEV_EXEC), None))
    go_on_in_child()


def enter_for_each_case():
    """The same for a file with several cases, each of which needs namespaces of its own."""
    if len(sys.argv) == 1:
        cases = re.search(r"^main\((.*)\)", Path(sys.argv[0]).read_text(), re.M | re.S)[1]
        cases = re.sub(r"\*\[(.*?)\] \* ALL", r"\1" * (os.environ.get("DRAFT_ALL") == "1"), cases, flags=re.S)
        sys.exit(max(subprocess.run([sys.executable, sys.argv[0], case], check=False).returncode
                     for case in cases.replace(",", " ").split()))
    enter()


def holder_of(host):
    """The id of a process in the host's namespaces."""
    return Path(f"/mnt/{host}.pid").read_text()


def shell(script, host=None, seconds=90):
    """What the script prints. Its first command that fails is an error."""
    argv = ["bash", "-euo", "pipefail", "-c", script]
    if host:
        argv = ["nsenter", "--target", holder_of(host), "--net", "--mount", "--uts", *argv]
    with open(os.memfd_create("output"), "w+", errors="replace") as output:  # a pipe would wait for daemons
        try:
            code = subprocess.run(argv, stdin=subprocess.DEVNULL, stdout=output, stderr=output,
                                  timeout=seconds).returncode
        except subprocess.TimeoutExpired:
            code = f"no end within {seconds} s"
        output.seek(0)
        text = output.read()
    if code != 0:
        raise RuntimeError(f"on {host or 'the workstation'}: {code}\n{script[:400]}\n---\n{text[-3000:]}")
    return text


def own_etc(name):
    """Links to the files of the real /etc, but for those that a machine changes."""
    etc = Path(f"/mnt/{name}.etc")
    (etc / "systemd/system").mkdir(parents=True)
    (etc / "hosts").write_text("127.0.0.1 localhost\n" + "".join(f"{a} {n}\n" for n, a in ADDRESSES.items()))
    (etc / "passwd").write_text("root:x:0:0::/root:/bin/sh\n")
    (etc / "group").write_text("root:x:0:\n")
    (etc / "nsswitch.conf").write_text("passwd: files\ngroup: files\nhosts: files\n")
    (etc / "resolv.conf").touch()
    for entry in Path("/mnt/etc").iterdir():
        if entry.name != "draft" and not (etc / entry.name).exists():
            (etc / entry.name).symlink_to(os.readlink(entry) if entry.is_symlink() else entry)
    return f"mount --bind {etc} /etc"


def make(programs, source):
    os.environ["PATH"] = "/mnt/source/tests/e2e/hosts:/usr/sbin:/usr/bin:/sbin:/bin:/mnt/bin"
    # The folders are opened first, since they may lie below /mnt.
    shell(f"""exec 3<'{programs}' 4<'{source}'
              mount -t tmpfs shared /mnt
              mkdir /mnt/bin /mnt/source /mnt/etc /mnt/home
              mount --no-canonicalize --rbind /proc/self/fd/3 /mnt/bin
              mount --no-canonicalize --rbind /proc/self/fd/4 /mnt/source
              mount --rbind /etc /mnt/etc
              ip link set lo up
              ip {ADD_BRIDGE}
              ip address add {ADDRESSES['workstation']}/24 dev lan""")
    for name in list(os.environ):
        if name.lower().endswith("_proxy") or name.startswith(("DRAFT_", "XDG_")):
            del os.environ[name]
    os.environ.update(HOME="/mnt/home", TMPDIR="/mnt/home")
    os.chdir("/mnt/home")
    for name in (*NAMES, "n4"):
        holder = subprocess.Popen(["unshare", "--net", "--mount", "--uts",
                                   "sh", "-c", "echo && exec tail -f /dev/null"], stdout=subprocess.PIPE)
        holder.stdout.readline()
        Path(f"/mnt/{name}.pid").write_text(str(holder.pid))
        shell(f"ip link add name {name} up master lan type veth peer name eth0 netns {holder.pid}")
        shell(f"""hostname {name}
                  ip link set lo up
                  ip link set eth0 up
                  ip address add {ADDRESSES[name]}/24 dev eth0
                  for folder in /run /opt /var/lib /var/backups; do
                      mount -t tmpfs -o size=1g,mode=755 disk $folder
                  done
                  mkdir /opt/draft
                  ln -s /mnt/bin /opt/draft/bin
                  {own_etc(name)}""", name)
    shell(own_etc("workstation"))


def path(host, name):
    """A host's file, as the test reaches it."""
    return Path(f"/proc/{holder_of(host)}/root{name}")


class Wire:
    """Notes how each TCP connection between the machines begins: {(port, whether with a TLS handshake)}.
    The fixed preface of a peer is skipped."""

    PREFACE = b"\xd7draft peer protocol 1 tls13\r\n\r\n"

    def __init__(self):
        self.seen, self.opened, self.listening = set(), {}, True
        self.socket = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(3))  # all protocols
        self.thread = threading.Thread(target=self.listen, daemon=True)
        self.thread.start()

    def listen(self):
        while self.listening:
            packet, (_, protocol, *_) = self.socket.recvfrom(128)
            if protocol != 0x0800 or packet[9] != socket.IPPROTO_TCP:
                continue
            segment = packet[(packet[0] & 15) * 4:]
            _, port, sequence, _, offset, flags = struct.unpack_from("!HHIIBB", segment)
            connection, data = packet[12:20] + segment[:4], segment[(offset >> 4) * 4:]
            if flags & 0x12 == 0x02:  # SYN without ACK
                self.opened[connection] = (sequence + 1) % 2**32
            elif data == self.PREFACE and self.opened.get(connection) == sequence:
                self.opened[connection] = (sequence + len(data)) % 2**32
            elif data and self.opened.get(connection) == sequence:
                self.seen.add((port, data[0] == 0x16))

    def stop(self):
        self.listening = False
        self.thread.join()
        self.socket.close()
        return self.seen
