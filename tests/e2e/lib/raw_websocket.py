"""A WebSocket client that writes each byte itself, and answers nothing unasked."""
import contextlib
import http.client
import socket

MORE, TEXT, BINARY, CLOSE, PING, PONG = 0, 1, 2, 8, 9, 10
MASK = b"\x37\xfa\x21\x3d"
HANDSHAKE = {"Host": "localhost", "Upgrade": "websocket", "Connection": "Upgrade",
             "Sec-WebSocket-Key": "dGhlIHNhbXBsZSBub25jZQ==", "Sec-WebSocket-Version": "13"}


def frame(opcode, data=b"", fin=True):
    n = len(data)
    if n < 126:
        length = bytes([0x80 | n])
    else:
        length = b"\xfe" + n.to_bytes(2, "big") if n < 1 << 16 else b"\xff" + n.to_bytes(8, "big")
    masked = int.from_bytes(data, "big") ^ int.from_bytes((MASK * (n // 4 + 1))[:n], "big")
    return bytes([0x80 * fin | opcode]) + length + MASK + masked.to_bytes(n, "big")


def close_frame(code, reason=b""):
    return frame(CLOSE, code.to_bytes(2, "big") + reason)


class Socket:
    """A header that is None is left out. `early` follows the handshake at once."""

    def __init__(self, port, path, headers=None, line="GET %s HTTP/1.1", early=b""):
        self.socket = socket.create_connection(("127.0.0.1", port), 60)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.send, self.file = self.socket.sendall, self.socket.makefile("rb")
        lines = [f"{name}: {value}" for name, value in (HANDSHAKE | (headers or {})).items() if value]
        self.send("\r\n".join([line % path, *lines, "", ""]).encode() + early)
        self.status = int(self.file.readline().split()[1])
        self.headers = http.client.parse_headers(self.file)
        self.body = self.file.read(int(self.headers["content-length"] or 0)).decode()

    def say(self, text):
        self.send(frame(TEXT, text.encode()))
        return self

    def receive(self, skips=PING):
        """(opcode, data), or None at the end of the connection."""
        with contextlib.suppress(ConnectionResetError):
            while head := self.file.read(2):
                assert head[0] & 0xf0 == 0x80 and head[1] < 0x80, head
                more = {126: 2, 127: 8}.get(head[1])
                data = self.file.read(int.from_bytes(self.file.read(more), "big") if more else head[1])
                if head[0] & 15 != skips:
                    return head[0] & 15, data
        return None

    def receive_close(self):
        """The code of the next frame if that is Close, else the frame."""
        got = self.receive()
        return int.from_bytes(got[1][:2], "big") if got and got[0] == CLOSE else got

    def close(self):
        self.file.close()
        self.socket.close()
