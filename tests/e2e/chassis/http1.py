#!/usr/bin/python3
"""HTTP/1.1 as bytes: the answers of 0.6.0, and the rules of RFC 9112.

With RECORD=1 and DRAFT_BIN of a release, the first case writes http1_answers.json."""
import contextlib
import gzip
import hashlib
import json
import os
import re
import socket
from pathlib import Path

import lib  # noqa: F401
from e2e import SPEAK, check, main, release_only

RECORDED = Path(__file__).with_name("http1_answers.json")
PATH = "/" + SPEAK.lstrip("/")
HOST, JSON = "Host: localhost\r\n", "Content-Type: application/json\r\n"
POST = f"POST {PATH} HTTP/1.1\r\n{HOST}{JSON}"
CHUNKED = POST + "Transfer-Encoding: chunked\r\n\r\n"
EXPECT = "Expect: 100-continue\r\n"
LAST = f"GET /last HTTP/1.1\r\n{HOST}Connection: close\r\n\r\n"  # its answer shows that the connection stayed
HELLO = '{"input":"hi"}'
LIMIT = 200000


def get(target="/livez", headers="", method="GET", version="1.1"):
    return f"{method} {target} HTTP/{version}\r\n{HOST}{headers}\r\n"


def post(body=HELLO, headers=JSON, target=PATH, version="1.1"):
    return get(target, f"{headers}Content-Length: {len(body)}\r\n", "POST", version) + body


def sized(size):
    return '{"input":"%s"}' % ("x" * (size - 12))


WEB = ("\0\0\0\0\4\n\2hi", "Content-Type: application/grpc-web+proto\r\n")
REQUESTS = {
    "GET": get(),
    "HEAD": get(method="HEAD"),
    "HEAD of no page": get("/none", method="HEAD"),
    "OPTIONS *": get("*", method="OPTIONS"),
    "CONNECT": get("localhost:1", method="CONNECT"),
    "an unknown method": get(method="BREW"),
    "a method in lower case": get(method="get"),
    "close": get(headers="Connection: close\r\n"),
    "close in a list": get(headers="Connection: TE, Close\r\n"),
    "an upgrade": get(headers="Connection: Upgrade\r\nUpgrade: h2c\r\n"),
    "an upgrade with a body": post(headers=JSON + "Connection: Upgrade\r\nUpgrade: h2c\r\n"),
    "HTTP/1.0": "GET /livez HTTP/1.0\r\n\r\n",
    "HTTP/1.0 kept alive": get(headers="Connection: keep-alive\r\n", version="1.0"),
    "HTTP/1.0 for a proxy": get(headers="Proxy-Connection: keep-alive\r\n", version="1.0"),
    "HTTP/1.0 with a body": post(version="1.0"),
    "HTTP/1.0 expects nothing": post(headers=JSON + EXPECT, version="1.0"),
    "HTTP/1.0 with a stream": post(*WEB, version="1.0"),
    "HTTP/1.2": get(version="1.2"),
    "a stream": post(*WEB),
    "pipelining": post() + get() + get(method="HEAD") + post(*WEB) + post("{"),
    "empty lines between requests": "\r\n" + post() + "\r\n",
    "odd headers": get(headers="A:\r\nB: \t \r\nC:\xe4\tx \r\n!#$%&'*+-.^_`|~: 1\r\n"),
    "a GET with a body": get(headers="Content-Length: 003\r\n") + "abc",
    "a POST without a length": POST + "\r\n",
    "chunks": CHUNKED + f"4\r\n{HELLO[:4]}\r\n00A\r\n{HELLO[4:]}\r\n0\r\n\r\n",
    "Chunked": CHUNKED.replace("chunked", "Chunked") + f"e\r\n{HELLO}\r\n0\r\n\r\n",
    "chunk extensions": CHUNKED + f'e;c="d e";a=b\r\n{HELLO}\r\n0;f\r\n\r\n',
    "more chunk extensions": "".join(
        f'{CHUNKED}b{text}\r\n{HELLO[:11]}\r\n5{text}\r\n;a{HELLO[11:]}\r\n0{text}\r\nA: ;"\r\n\r\n'
        for text in (";a=b;c", "; a = b\t; c", r';a="\";\\";b')),
    "trailers": CHUNKED + f"e\r\n{HELLO}\r\n0\r\nX-Sum: 1\r\nConnect-Timeout-Ms: x\r\n\r\n",
    "100-continue": post(headers=JSON + EXPECT),
    "an unknown expectation": post(headers=JSON + "Expect: more\r\n"),
    "a refusal instead of 100": f"{POST}{EXPECT}Content-Length: 99999999\r\n\r\n",
    "a refusal before the body": post(sized(100000), target="/none"),
    "a wrong type": post(headers="Content-Type: text/plain\r\n"),
    "gRPC": post(headers="Content-Type: application/grpc\r\n"),
    "escapes": get("/%6civez") + get("/a%2Fb%20c+d") + get("/%zz%4") + get("/a/../livez") + get("//livez"),
    "UTF-8 in the target": get("/\xc3\xa4?q=\xc3\xb6") + get('/livez?a={"b":[1]}|^#c'),
    "spaces in the target": "".join(map(get, (
        "/livez?at=1 May 12:00", "/livez?a= ", "/livez?a\tb\1", "/a b  c", "/livez /a",
        "/livez ", "  /livez"))),
    "a space in the target, with a body": post(target=PATH + "?a=b c"),
    "control characters in values": post(headers="A: \x1b[0m\r\nB: b\1\x7f\v\r\n" + JSON),
    "close for a proxy": get(headers="Proxy-Connection: close\r\n"),
    **{f"HTTP/{version} with the options {text!r}": get(headers=f"Connection: {text}\r\n", version=version)
       for version, text in (
           ("1.1", "close\t"), ("1.1", "a\1, close ,b"), ("1.1", "closed,a close,close\1,"),
           ("1.1", "close\r\nConnection: keep-alive"), ("1.1", "a\r\nProxy-Connection: close"),
           ("1.0", "Keep-Alive\t,a"), ("1.0", "a\r\nProxy-Connection: keep-alive"))},
    "trailers that would frame a body": "".join(f"{CHUNKED}e\r\n{HELLO}\r\n0\r\n{text}\r\n\r\n" for text in (
        "Content-Length: 5", "Transfer-Encoding: chunked", "Connection: close\r\nA:\r\nB: \1:")),
    "empty chunk extensions": CHUNKED + f"e;\r\n{HELLO}\r\n0;;\r\n\r\n",
    "NUL in the path": get("/livez%00x"),
    "a whole URL": get("http://localhost/livez?a") + get("http://other.example/livez"),
    "no Host": "GET /livez HTTP/1.1\r\n\r\n",
    "two of Host": get(headers=HOST),
    "1,000 parameters": get("/livez?" + "a&" * 1000),
    "1,001 parameters": get("/livez?" + "a&" * 1001),
    "a long header": get(headers=f"A: {'x' * 30000}\r\n"),
    "a body at the limit": post(sized(LIMIT)),
    "a body over the limit": post(sized(LIMIT + 100)),
    "chunks over the limit": CHUNKED + f"10000\r\n{'x' * 0x10000}\r\n" * 4 + "0\r\n\r\n",
}
REFUSED = {  # by the section of RFC 9112
    "2.2 a bare CR": get(headers="A: b\rC: d\r\n"),
    "2.2 a bare LF": get(headers="A: b\nC: d\r\n"),
    "2.2 a bare CR as a value": get(headers="A:\rC: d\r\n"),
    "2.2 a bare LF after a control character": get(headers="A: \1\nC: d\r\n"),
    "2.2 a head that ends with LF": get()[:-2] + "\n",
    "2.2 a head that ends with CR": get()[:-1] + "X",
    "2.2 white space before the first header": f"GET /livez HTTP/1.1\r\n {HOST}\r\n",
    "2.3 a malformed version": get(version="1.10"),
    "3 no version": "GET /livez\r\n\r\n",
    "3 a tab between the parts": f"GET\t/livez HTTP/1.1\r\n{HOST}\r\n",
    "3.1 a method that is no token": get(method="G(T"),
    **{f"3.2 the target {target!r}": get(target) for target in (
        "", " ", "\t/livez", "/livez? HTTP/1.0", "/livez? a http/1.0 b", "/livez?\tHTTP/1.0",
        "/livez?\vHTTP/1.0")},
    "3.2 no Host": REQUESTS["no Host"],
    "3.2 two of Host": REQUESTS["two of Host"],
    "5 an empty name": get(headers=": a\r\n"),
    "5 no colon": get(headers="A\r\n"),
    "5 a NUL": get(headers="A: b\0c\r\n"),
    "5.1 a space before the colon": POST + "Content-Length : 2\r\n\r\n{}",
    **{f"5.1 the name {name!r}": f"{POST}{name}: chunked\r\n\r\n0\r\n\r\n" for odd in " \t\v\x7f"
       for name in (f"Transfer-Encoding{odd}", f"{odd}Transfer-Encoding", f"Transfer{odd}Encoding")},
    "5.2 a folded line": POST + "Transfer-Encoding:\r\n chunked\r\n\r\n0\r\n\r\n",
    "6.1 chunks in HTTP/1.0": CHUNKED.replace("HTTP/1.1", "HTTP/1.0") + "0\r\n\r\n",
    "6.1 a length, then chunks": POST + "Content-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
    "6.1 chunks, then a length": POST + "Transfer-Encoding: chunked\r\nContent-Length: 5\r\n\r\n0\r\n\r\n",
    **{f"6.3 the coding {coding!r}": f"{POST}Transfer-Encoding: {coding}\r\n\r\n0\r\n\r\n" for coding in (
        "", "identity", "xchunked", "chunked, gzip", "gzip, chunked", "chunked, chunked", "\vchunked",
        "chunked\f", "chunked\r\nTransfer-Encoding: chunked")},
    **{f"6.3 the length {length!r}": f"{POST}Content-Length: {length}\r\n\r\n{{}}" for length in (
        "", "+2", "-2", "0x2", "2, 2", "0 2", "\v2", "2\f", str(2**64 + 2), "2\r\nContent-Length: 3")},
    **{f"7.1 the chunk {chunk!r}": f"{CHUNKED}{chunk}0\r\n\r\n" for chunk in (
        "2\n{}\r\n", "2\r{}\r\n", "2\r\n{}\n", "2\r\n{}XX", "2\r\n{}", "1\r\n{}\r\n", "\r\n", " 2\r\n{}\r\n",
        "0x2\r\n{}\r\n", "-2\r\n{}\r\n", "10000000000000002\r\n{}\r\n", "2;a\nb\r\n{}\r\n",
        '2;a="\n"\r\n{}\r\n', '2;a="\r\n"\r\n{}\r\n', '2;a="\\"\r\n{}\r\n', '1\r\n{\r\n1;a="\r\n}\r\n',
        "2;a\0\r\n{}\r\n", "2;\n{}\r\n", ";\r\n", ";2\r\n{}\r\n", "2\v\r\n{}\r\n",
        "2\r\n{};\r\n")},
    "7.1.1 an extension without end": f"{CHUNKED}2;{'a' * 40000}\r\n{{}}\r\n0\r\n\r\n",
    "7.1.2 trailers without end": CHUNKED + "0\r\n" + "A: b\r\n" * 7000 + "\r\n",
    **{f"7.1.2 the trailer {text!r}": f"{CHUNKED}0\r\n{text}\r\n\r\n" for text in (
        "Content-Length : 5", "Connection : a", "A\t: b", "A(: b", ": a", "A: b\r\nC", "A: \0", "A: \1\nB: c",
        "A:\rB: c")},
    "7.1.2 a folded trailer": CHUNKED + "0\r\nA: b\r\n c\r\n\r\n",
    "7.1.2 trailers that end with LF": CHUNKED + "0\r\n\n",
    "7.1.2 a request as a trailer": CHUNKED + "0\r\n",
}


def start(running):
    return running.service("echo", [f"--service.limits.message={LIMIT}"])


def connect(echo):
    return socket.create_connection(("127.0.0.1", echo.ports["http"]), 60)


def talk(echo, text, half_close=False):
    with connect(echo) as wire:
        wire.sendall(text.encode("latin-1"))
        if half_close:
            wire.shutdown(socket.SHUT_WR)
        return b"".join(iter(lambda: wire.recv(1 << 16), b"")).decode("latin-1")


def statuses(text):
    return [int(status) for status in re.findall(r"HTTP/1\.1 (\d{3}) ", text)]


def comparable(text):
    """A line for each answer: without the time and the trace, with sorted headers."""
    text = re.sub(r"Date: \w{3}, \d\d \w{3} \d{4} \d\d:\d\d:\d\d GMT", "Date: NOW", text)
    answers = []
    for answer in re.split(r"(?=HTTP/1\.1 \d{3} )", re.sub(r": [0-9a-f]{32}\r", ": ID\r", text)):
        head, _, body = answer.partition("\r\n\r\n")
        first, *headers = head.split("\r\n")
        body = body if len(body) < 500 else hashlib.sha256(body.encode()).hexdigest()
        if answer:
            answers.append("the next" if "'/last'" in body else " | ".join([first, *sorted(headers), body]))
    return answers


def answers_are_those_of_the_release(running):
    echo = start(running)
    got = {name: comparable(talk(echo, text + LAST)) for name, text in REQUESTS.items()}
    if os.environ.get("RECORD"):
        RECORDED.write_text(json.dumps(got, indent=1) + "\n")
    recorded = json.loads(RECORDED.read_text())
    wrong = [f"\n{name}:\n{got[name]}\n{recorded[name]}" for name in got if got[name] != recorded[name]]
    check(not wrong, f"{len(got)} conversations are as recorded{''.join(wrong)}")


def nothing_is_smuggled(running):
    echo = start(running)
    got = {name: talk(echo, text + LAST) for name, text in REFUSED.items()}
    wrong = {name: statuses(text) for name, text in got.items()
             if statuses(text) != [400] or "text/plain" not in text}
    check(not wrong, f"{len(got)} requests get 400, and what follows them is not served {wrong}")
    check(statuses(talk(echo, get(headers="Content-Length:\t1\t\r\n") + "a" + LAST)) == [200, 404],
          "5.1 tabs around a length are no part of it")
    check(statuses(talk(echo, get(version="2.0") + LAST)) == [505], "2.3 another version")
    check(statuses(talk(echo, get(headers=f"Content-Length: {len(get())}\r\n") + get() + LAST)) == [200, 404],
          "9.3 a body that nobody wants is no request")
    for text in (get()[:-2], post(HELLO + " ")[:-1], f"{CHUNKED}e\r\n{HELLO}\r\n"):
        check(talk(echo, text, half_close=True) == "", "8 a request that breaks off is not served")


def no_control_character_is_echoed(running):
    echo = running.service("echo", ["--service.network.origins=*"])
    asked = ("Origin: http://a\x1b[0m\r\nAccess-Control-Request-Method: POST\r\n"
             "Access-Control-Request-Headers: b,\tc\x7f\r\n")
    text = talk(echo, get(PATH, asked, "OPTIONS") + LAST)
    check("Allow-Origin: http://a\r\n" in text and "Allow-Headers: b,\tc\r\n" in text, "by a preflight")
    for length, control in enumerate("\x01\x1f\x7f" * 8, 1):  # each at every place in a word of eight bytes
        asked = f"Origin: {'~' * length}{control}{'b' * 16}\r\nAccess-Control-Request-Method: POST\r\n"
        text = talk(echo, get(PATH, asked, "OPTIONS") + LAST)
        check(f"Allow-Origin: {'~' * length}\r\n" in text, f"after {length} characters")


def limits_are_as_stated(running):
    echo = start(running)
    room = 32768 - len(get(headers="Cookie: a=\r\n"))
    for size, wanted in ((16300, [200, 404]), (room, [200, 404]), (room + 1, [431]), (1 << 20, [431])):
        got = statuses(talk(echo, get(headers=f"Cookie: a={'x' * size}\r\n") + LAST))
        check(got == wanted, f"a cookie of {size} bytes: {got}")
    check(statuses(talk(echo, get(headers="A:\r\n" * 1000))) == [431], "too many headers")
    check(statuses(talk(echo, get("/" + "x" * 40000))) == [414], "a long target")
    packed = gzip.compress(sized(2 * LIMIT).encode()).decode("latin-1")
    for request in (post(sized(LIMIT + 1)), post(packed, JSON + "Content-Encoding: gzip\r\n")):
        text = talk(echo, request + LAST)
        check(statuses(text)[0] == 429 and "a retry is of no use" in text, "a message that is too large")


def a_client_that_has_stopped_sending_gets_all_answers(running):
    echo = start(running)
    text = talk(echo, post(version="1.0"), half_close=True)
    check(text.startswith("HTTP/1.1 200 OK\r\n") and '"output"' in text, "of HTTP/1.0")
    text = talk(echo, "".join(post('{"input":"n%d"}' % i) for i in range(300)), half_close=True)
    check(re.findall(r'n(\d+)"', text) == [str(i) for i in range(300)], "300 in a pipeline, in their order")
    check(statuses(text).count(100) <= 1, "it is asked at most once whether it still reads")


@release_only("it measures memory")
def an_idle_connection_has_no_buffer(running):
    echo = start(running)

    def kib_with(more):
        for _ in range(more):
            wire = stack.enter_context(connect(echo))
            wire.sendall(get(headers=f"A: {'x' * 8000}\r\n").encode())
            assert b" 200 " in wire.recv(4096)
        memory = Path(f"/proc/{echo.server.process.pid}/smaps_rollup").read_text()
        return int(re.search(r"Anonymous: +(\d+)", memory)[1])

    with contextlib.ExitStack() as stack:
        before = kib_with(50)
        each = (kib_with(600) - before) / 600
        check(each < 2.5, f"it takes {each:.2f} KiB")


main(answers_are_those_of_the_release, nothing_is_smuggled, no_control_character_is_echoed,
     limits_are_as_stated, a_client_that_has_stopped_sending_gets_all_answers,
     an_idle_connection_has_no_buffer)
