#!/usr/bin/python3
"""What RFC 6455 asks of a server, by its sections."""
import lib  # noqa: F401
from e2e import check, main, processes, run, wait_for
from raw_websocket import BINARY, CLOSE, HANDSHAKE, MASK, MORE, PING, PONG, TEXT, Socket, close_frame, frame

KEY, VERSION, PROTOCOL = (f"Sec-WebSocket-{name}" for name in ("Key", "Version", "Protocol"))
BAD_TEXTS = {"a stray continuation byte": b"\x80", "an overlong form": b"\xc0\xaf",
             "a surrogate": b"\xed\xa0\x80", "U+110000": b"\xf4\x90\x80\x80", "half a character": b"\xe2\x82"}
FAULTS = [
    ("5.1: no mask", b"\x81\x01a", 1002),
    ("5.1: a ping without a mask", b"\x89\x00", 1002),
    *((f"5.2: reserved bit {bit:#x} with opcode {opcode}", frame(bit | opcode), 1002)
      for bit in (0x10, 0x20, 0x40) for opcode in (TEXT, PING)),
    *((f"5.2: opcode {opcode}", frame(opcode), 1002) for opcode in (*range(3, 8), *range(11, 16))),
    ("5.2: 125 in 16 bits", b"\x82\xfe\x00\x7d" + MASK + bytes(125), 1002),
    ("5.2: 65,535 in 64 bits", b"\x82\xff" + (65535).to_bytes(8, "big") + MASK + b"a", 1002),
    ("5.2: a length with its top bit", b"\x82\xff" + (1 << 63).to_bytes(8, "big") + MASK + b"a", 1002),
    *((f"5.4: a continuation of nothing, FIN {fin}", frame(MORE, b"a", fin), 1002) for fin in (0, 1)),
    *((f"5.4: opcode {opcode} within a message", frame(TEXT, b"a", False) + frame(opcode), 1002)
      for opcode in (TEXT, BINARY)),
    *((f"5.5: opcode {opcode} in fragments", frame(opcode, fin=False), 1002)
      for opcode in (CLOSE, PING, PONG)),
    *((f"5.5: opcode {opcode} with 126 bytes", frame(opcode, b"\x03\xe8" + b"a" * 124), 1002)
      for opcode in (CLOSE, PING, PONG)),
    ("5.5.1: Close with one byte", frame(CLOSE, b"\x03"), 1002),
    *((f"7.4: code {code}", close_frame(code), 1002)
      for code in (0, 999, 1004, 1005, 1006, 1015, 1016, 2999, 5000, 65535)),
    *((f"8.1: {name} in a text", frame(TEXT, b"a" + text), 1007) for name, text in BAD_TEXTS.items()),
    *((f"8.1: {name} in a reason", close_frame(1000, text), 1007) for name, text in BAD_TEXTS.items()),
    ("8.1: a surrogate across fragments", frame(TEXT, b"\xed", False) + frame(MORE, b"\xa0\x80"), 1007),
    ("8.1: bad text before the last fragment", frame(TEXT, b"\xffabc", False), 1007),
    ("10.4: a byte over the limit", frame(BINARY, bytes(101)), 1009),
    ("10.4: the same in fragments", frame(BINARY, bytes(100), False) + frame(MORE, b"a"), 1009),
    ("10.4: a frame of 2^60 bytes", b"\x82\xff" + (1 << 60).to_bytes(8, "big") + MASK + b"a", 1009),
]


def each_fault_fails_the_connection(running):
    service = running.service("sockets_service")
    port = service.ports["http"]
    log = Socket(port, "/?do=subscribe+closed")
    for rule, data, code in FAULTS:
        s = Socket(port, "/small")
        s.send(data + frame(PING) + frame(TEXT, b"after"))  # 7.1.7: these are not processed
        got = s.receive_close(), s.receive(), log.receive()
        check(got == (code, None, (TEXT, b"%d after 0" % code)), f"{rule}: {got[0]} {got[1] or ''}")
        log.send(frame(PONG))
    check(Socket(port, "/deaf").say("hello").receive_close() == 1003, "7.4.1: a message that is not wanted")
    wait_for("the metric", lambda: service.metric(
        'draft_rpc_server_handled_total{method="WebSocket /small",code="INVALID_ARGUMENT"}'))


def valid_frames_pass_in_any_shape(running):
    port = running.service("sockets_service").ports["http"]
    text = "a\0ä€😀\uffff".encode()
    for path in "/worker", "/queue", "/loop":
        s = Socket(port, path, early=frame(TEXT, b"early"))
        check(s.receive() == (TEXT, b"early"), f"{path}: a frame right behind the handshake")
        for size in 0, 125, 126, 65535, 65536, 4 << 20:
            data = (bytes(range(251)) * (size // 251 + 1))[:size]
            s.send(frame(BINARY, data))
            check(s.receive() == (BINARY, data), f"{size} bytes")
        pieces = b"".join(frame(MORE, bytes([byte]), False) + frame(PONG, b"unasked") for byte in text)
        for byte in frame(TEXT, b"", False) + pieces + frame(PING, b"\xff" * 125) + frame(MORE):
            s.send(bytes([byte]))
        check([s.receive(), s.receive()] == [(PONG, b"\xff" * 125), (TEXT, text)], "fragments, byte by byte")
        many = [(TEXT + n % 2, b"%d" % n) for n in range(200)]
        s.send(b"".join(frame(*message) for message in many))
        check([s.receive() for _ in many] == many, "many in one write")
        s.send(frame(CLOSE))
        check([s.receive(), s.receive()] == [(CLOSE, b""), None], "Close without a code")
    check(Socket(port, "/small").say("a" * 100).receive() == (TEXT, b"a" * 100), "a message at the limit")
    for code in 1000, 1003, 1007, 1014, 3000, 4999:
        s = Socket(port, "/queue", early=close_frame(code, b"r" * 123) + frame(TEXT, b"after"))
        check([s.receive_close(), s.receive()] == [code, None], f"Close with {code}")
    s = Socket(port, "/worker").say("!close 4000 " + "ä" * 70)
    check(s.receive() == (CLOSE, b"\x0f\xa0" + "ä".encode() * 61), "a long reason ends with a character")
    check(s.say("after").receive() is None, "the server closes although the client does not")


def handshakes_are_validated(running):
    service = running.service("sockets_service")
    port = service.ports["http"]
    s = Socket(port, "/worker/a/b", {"Connection": "keep-alive, UPGRADE", "Upgrade": "WebSocket",
                                     "Sec-WebSocket-Extensions": "permessage-deflate"})
    check(s.headers["Sec-WebSocket-Accept"] == "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=" and s.headers["x-rest"] == "a/b"
          and "Sec-WebSocket-Extensions" not in s.headers, "1.3: the example")
    check(Socket(port, "/worker/%C3%A4").headers["x-rest"] == "ä".encode().decode("latin-1"), "an accent")
    for query in "", "?do=subscribe+all", "?do=finish", "?do=close+1000":
        check(Socket(port, "/worker/a%0Ab" + query).status == 500, f"a header that cannot be sent: {query}")
    for headers, status in [({"Host": None}, 400), ({"Upgrade": None}, 426), ({"Upgrade": "websockets"}, 426),
                            ({"Connection": "keep-alive"}, 426), ({VERSION: None}, 426), ({KEY: None}, 400),
                            ({KEY: "YQ=="}, 400), ({KEY: "A" * 24}, 400), ({KEY: "?" * 22 + "=="}, 400),
                            ({KEY.lower(): HANDSHAKE[KEY]}, 400), ({"Content-Length": 2}, 400)]:
        s = Socket(port, "/worker", headers, early=b"\r\n")
        check(s.status == status, f"4.2.1: {headers}: {s.status}")
    for line, status in ("POST %s HTTP/1.1", 405), ("WebSocket %s HTTP/1.1", 405), ("GET %s HTTP/1.0", 400):
        s = Socket(port, "/worker", line=line)
        check(s.status == status and s.headers["allow"] in (None, "GET"), f"4.2.1: {line}: {s.status}")
    s = Socket(port, "/worker", {VERSION: "8"})
    check((s.status, s.headers[VERSION]) == (426, "13"), "4.4: another version")
    for offer, answer, seen in [("v1, v2", "v2", b"v2"), (f"x\r\n{PROTOCOL}: v1", "v1", b"v1"),
                                ("V1, v11", None, b""), ("bearer, abc", "bearer", b"")]:
        s = Socket(port, "/worker?do=protocol", {PROTOCOL: offer})
        check((s.headers[PROTOCOL], s.receive()) == (answer, (TEXT, seen)), f"4.2.2: {offer!r}: {answer}")
    s = Socket(port, "/worker?do=fail+5+no+room")
    check(s.status == 404 and "no room" in s.body, "the handler refuses")
    check(Socket(port, "/", {"Upgrade": "h2c"}).body == "a page", "a page shares its path with a socket")
    check("HTTP/1.1" in run(["curl", "-s", "--http2-prior-knowledge", service.url("/worker")]).out, "HTTP/2")


def foreign_origins_are_refused(running):
    own, friend, other = "http://localhost", "https://friend.test", "http://localhost:81"
    for flags, cookie, allowed in [([], None, [own]), ([friend], "a=b", [own, friend]), (["*"], "a=b", [own]),
                                   (["*"], None, [own, friend, other, "null"])]:
        service = running.service("sockets_service", [f"--service.network.origins={flag}" for flag in flags])
        for origin in own, friend, other, "null":
            s = Socket(service.ports["http"], "/worker", {"Origin": origin, "Cookie": cookie})
            check(s.status == (101 if origin in allowed else 403), f"{flags} {cookie} {origin}: {s.status}")
            s.close()
    s = Socket(service.ports["http"], "/worker", {"Origin": own, "Cookie": "a", "X-Forwarded-Proto": "https"})
    check(s.status == 403, "a plain page is foreign to the site with HTTPS")


def visitors_see_no_metrics(running):
    service = running.service("sockets_service")
    for path in "/metrics", "/version":
        check(processes.http(service.url(path))[2] != b"a page"
              == processes.http(service.url(path), headers={"x-forwarded-for": "192.0.2.1"})[2], path)


def only_a_service_with_websockets_links_them(running):
    for program, wanted in ("echo", False), ("sockets_service", True):
        out = run(["readelf", "-dsW", f"{processes.BIN}/{program}"]).out
        check("NEEDED" in out and ("libwslay" in out) == ("ws_step" in out) == wanted, f"{program}: {wanted}")


main(each_fault_fails_the_connection, valid_frames_pass_in_any_shape, handshakes_are_validated,
     foreign_origins_are_refused, visitors_see_no_metrics, only_a_service_with_websockets_links_them)
