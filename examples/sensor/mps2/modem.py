#!/usr/bin/python3
"""modem.py FIRMWARE PORT: runs the firmware in QEMU, with a modem that leads to 127.0.0.1:PORT.

A frame on the serial line is one byte, in both directions: 255 = dial (and its echo), 0 = hang up,
any other = so many bytes follow. This process becomes QEMU; the modem ends with it."""
import contextlib
import os
import select
import socket
import sys

HANG_UP, DIAL = 0, 255


def receive(source: socket.socket, n: int) -> bytes:
    try:
        return source.recv(n)
    except OSError:
        return b""


def modem(line: socket.socket, port: int) -> None:
    calls: list[socket.socket] = []  # none or one
    while True:
        if line not in select.select([line, *calls], [], [])[0]:
            data = receive(calls[0], DIAL - 1)
            line.sendall(bytes([len(data)]) + data)
            if not data:
                calls.pop().close()
        elif not (head := receive(line, 1)):
            return
        elif head[0] not in (HANG_UP, DIAL):
            data = line.recv(head[0], socket.MSG_WAITALL)
            with contextlib.suppress(OSError, IndexError):
                calls[0].sendall(data)
        else:
            if calls:
                calls.pop().close()
            if head[0] == DIAL:
                with contextlib.suppress(OSError):
                    calls.append(socket.create_connection(("127.0.0.1", port)))
                line.sendall(bytes([DIAL] if calls else [DIAL, HANG_UP]))


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    ours, theirs = socket.socketpair()
    if os.fork() == 0:
        theirs.close()
        with contextlib.suppress(ConnectionError, KeyboardInterrupt):
            modem(ours, int(sys.argv[2]))
        return
    theirs.set_inheritable(True)
    os.execvp("qemu-system-arm", [
        "qemu-system-arm", "-M", "mps2-an385", "-display", "none", "-monitor", "none",
        "-nic", "user,restrict=on", "-chardev", f"socket,id=modem,fd={theirs.fileno()}", "-serial", "null",
        "-serial", "chardev:modem", "-semihosting", "-kernel", sys.argv[1]])


main()
