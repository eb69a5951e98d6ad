"""A client of HTTP/2 without TLS that sends only the frames that it is told to."""
import socket
import struct

DATA, HEADERS, RESET, SETTINGS, WINDOW_UPDATE = 0, 1, 3, 4, 8
END_STREAM, END_HEADERS = 1, 4


class Http2:
    def __init__(self, port):
        self.wire = socket.create_connection(("127.0.0.1", port), 60)
        self.answers, self.last = self.wire.makefile("rb"), -1
        self.ended = set()  # streams
        self.wire.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        self.send(SETTINGS, 0, 0)

    def remove(self):
        self.answers.close()
        self.wire.close()

    def send(self, kind, flags, stream, payload=b""):
        head = len(payload).to_bytes(3, "big") + struct.pack("!BBI", kind, flags, stream)
        self.wire.sendall(head + payload)

    def begin(self, method="GET", path="/", headers=None, flags=END_STREAM):
        """Returns the stream."""
        fields = {":scheme": "http", ":path": path, ":authority": "a.test", ":method": method,
                  **(headers or {})}
        self.last += 2
        self.send(HEADERS, END_HEADERS | flags, self.last, "".join(
            f"\0{chr(len(name))}{name}{chr(len(value))}{value}" for name, value in fields.items()).encode())
        return self.last

    def receive(self):
        """(stream, kind, payload) of the next frame."""
        size, kind, flags, stream = struct.unpack("!3sBBI", self.answers.read(9))
        if kind == RESET or kind in (DATA, HEADERS) and flags & END_STREAM:
            self.ended.add(stream)
        return stream, kind, self.answers.read(int.from_bytes(size, "big"))

    def until_the_end_of(self, last):
        """(stream, kind, payload) of each frame, up to the end or the reset of this stream."""
        seen = []
        while last not in self.ended:
            seen.append(self.receive())
        return seen

    def ask(self, *request):
        """The body of the answer; None after a reset."""
        seen = [frame for frame in self.until_the_end_of(self.begin(*request)) if frame[0] == self.last]
        return None if seen[-1][1] == RESET else b"".join(data for _, kind, data in seen if kind == DATA)
