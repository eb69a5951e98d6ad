#!/usr/bin/python3
"""Folders, files and compressed answers of HTTP routes, with curl and Chromium."""
import contextlib
import gzip
import os
import random
import resource
import shutil
import signal
import socket
import time
import zlib
from email.utils import formatdate
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import quote

import lib  # noqa: F401
from e2e import check, main, processes, release_only, wait_for
from kiosk import Kiosk, each_wire, same

MIB = 1 << 20
LARGE = 100 * MIB  # more than sockets hold
REMOTE_DISK = f"{os.environ['DRAFT_BUILD']}/tests/e2e/kiosk/libremote_disk.so"
PAGE = "text/html,*/*;q=0.8"
NOISE = random.Random(1).randbytes(5 * MIB + 1)


def drop_from_cache(path):
    with open(path) as file:
        os.fsync(file)
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def stall_download(kiosk, path):
    """Returns the socket and the status."""
    client = socket.socket()
    client.settimeout(60)
    client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 2048)
    client.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 536)  # keeps the sender's buffer small
    client.connect(("127.0.0.1", kiosk.port))
    client.sendall(f"GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
    return client, int(client.recv(12)[9:])


def count_rest(stream):
    return sum(map(len, iter(lambda: stream.read(MIB), b"")))


def curl_gets_and_resumes_files_on_every_wire(running):
    for kiosk, version, wire in each_wire(running):
        for size in 0, 16384, 16385, len(NOISE):
            file = kiosk.put("data", NOISE[:size])
            check(kiosk.curl("/web/data", version) == (0, NOISE[:size]), f"{wire}: {size} bytes")
        drop_from_cache(file)
        copy = kiosk.scratch / "copy"
        copy.write_bytes(NOISE[:777_777])
        same(kiosk.curl("/web/data", version, "-C-", "-ocopy", "-w%{http_code}"), (0, b"206"), "curl resumes")
        check(copy.read_bytes() == NOISE, "and has the file, which came from the disk")
        code, head = kiosk.curl("/web/data", version, "-I", "--etag-save", "tag")
        check(code == 0 and b"content-length: %d\r" % len(NOISE) in head.lower(), "HEAD has the length")
        same(kiosk.curl("/web/data", version, "--etag-compare", "tag", "-w%{http_code}"), (0, b"304"), "304")
        with kiosk.put_zeros("huge", 5 << 30).open("ab") as huge:
            huge.write(NOISE[:50000])
        check(kiosk.curl("/web/huge", version, f"-r{5 << 30}-") == (0, NOISE[:50000]), "a range beyond 4 GiB")
        wait_for("that all files are closed", lambda: kiosk.count_open_files() == 0)


def conditions_and_ranges_follow_rfc_9110(running):
    kiosk, content, then = Kiosk(running), b"0123456789", 784111777
    file = kiosk.put("a.txt", content)
    os.utime(file, (then, then))
    before, date = (formatdate(t, usegmt=True) for t in (then - 1, then))
    head = kiosk.ask("/web/a.txt").headers
    same([head[name] for name in ("last-modified", "content-type", "cache-control", "accept-ranges")],
         [date, "text/plain; charset=utf-8", "no-cache", "bytes"], "the headers")
    tag = head["etag"]
    for status, cases in {
        304: [dict(if_none_match=value) for value in (tag, "*", f'"a,b", W/{tag}')]
        + [dict(if_modified_since=value, range="bytes=99-")
           for value in (date, "Sunday, 06-Nov-94 08:49:37 GMT", "Sun Nov  6 08:49:37 1994")],
        412: [dict(if_match=f"W/{tag}"), dict(if_match='"x"', if_none_match=tag),
              dict(if_unmodified_since=before)],
        206: [dict(range="bytes=1-", if_range=value) for value in (tag, date)],
        200: [dict(if_none_match='"x"', if_modified_since=date), dict(if_modified_since=before),
              dict(if_modified_since="Wed, 31 Nov 1999 08:49:37 GMT"), dict(if_match="*"),
              dict(if_match=tag, if_unmodified_since=before), dict(if_unmodified_since=date),
              dict(if_modified_since=formatdate(then + 1, usegmt=True)),
              dict(method="HEAD", range="bytes=1-")]
        + [dict(range="bytes=1-", if_range=value) for value in ('"x"', f"W/{tag}", before)]
        + [dict(range=value) for value in ("bytes=1-2,4-5", "bytes=3-2", "bytes=-", "bytes=", "lines=1-2")],
    }.items():
        for headers in cases:
            same(kiosk.ask("/web/a.txt", **headers).status, status, f"{status} for {headers}")
    for asked, first, last in (("0-0", 0, 0), ("7-", 7, 9), ("-2", 8, 9), ("-11", 0, 9),
                               ("9-" + "9" * 30, 9, 9)):
        a = kiosk.ask("/web/a.txt", range=f"bytes={asked}")
        same((a.status, a.headers["content-range"], a.body),
             (206, f"bytes {first}-{last}/10", content[first:last + 1]), asked)
    for asked in "10-", "-0", "9" * 30 + "-":
        a = kiosk.ask("/app/a.txt", range=f"bytes={asked}")
        same((a.status, a.headers["content-range"], a.headers["cache-control"]), (416, "bytes */10", None),
             asked)

    def unpack_again():
        os.utime(kiosk.put("a.txt", content[::-1]), (then, then))
        return kiosk.ask("/web/a.txt", if_none_match=tag).status == 200
    wait_for("a new tag for a version with the same size and date", unpack_again)
    os.utime(file, (1, 1))
    same(kiosk.ask("/web/a.txt", if_modified_since=date).status, 200,
         "a reproducible build's date is ignored")


def a_folder_has_index_pages_and_a_fallback(running):
    kiosk = Kiosk(running)
    for name in "index.html", "ä b/index.html", "plain/猫+1.PNG":
        kiosk.put(name, name.encode())
    for path, name in (("/web/", "index.html"), ("/web/ä b/", "ä b/index.html"),
                       ("/app/orders/7", "index.html"),
                       ("/app/plain/", "index.html"), ("/app/plain/猫+1.PNG", "plain/猫+1.PNG")):
        a = kiosk.ask(quote(path, "/+"))
        same((a.status, a.body.decode()), (200, name), path)
    same((a.headers["content-type"], a.headers["cache-control"]), ("image/png", "max-age=60"), "its headers")
    for path, location in ("/web", "web/"), ("/web/%C3%A4%20b?a=%26&b", "%C3%A4%20b/?a=%26&b"):
        a = kiosk.ask(path)
        same((a.status, a.headers["location"]), (301, location), path)
    for path in "/web/plain/", "/web/orders", "/web/index.html/", "/app/lost.js", "/app/.git/config":
        same(kiosk.ask(path).status, 404, path)
    same(kiosk.ask("/app/orders", accept="application/json").status, 404, "no page for a client of an API")
    for path in "/app/users/john.doe", "/app/@52.52,13.40", "/app/login":
        a = kiosk.ask(path, accept=PAGE)
        same((a.body, a.headers["vary"]), (b"index.html", "Accept, Accept-Encoding"), f"the page {path}")
    for path, accept in ("/app/login", "*/*"), ("/web/login", PAGE):
        a = kiosk.ask(path, accept=accept)
        same((a.status, a.headers["allow"]), (405, "POST"), f"{path} has no page for {accept}")
    same(kiosk.ask("/web/index.html", b"").status, 405, "POST")
    kiosk.folder.rename(kiosk.scratch / "elsewhere")
    same(kiosk.ask("/web/").status, 500, "a directory that is gone is the service's failure")
    wait_for("that /readyz says so", lambda: b"directory cannot be read" in kiosk.ask("/readyz").body)
    kiosk.put("index.html", b"")
    wait_for("that /readyz finds it", lambda: b"directory cannot be read" not in kiosk.ask("/readyz").body)
    same(kiosk.ask("/web/").status, 200, "it is back")
    lost = running.add(processes.service("kiosk")).spawn()
    check(lost.server.ends_within(60) and "the directory 'web' of the route '/web'" in lost.output(),
          "the service does not start without it")


def nothing_leads_out_of_the_folder(running):
    kiosk = Kiosk(running)
    secret = kiosk.put("../web-private/secret", b"private").resolve()
    for name in ".env", "sub/.git/config", "sub/file", "..2030_01/key":
        kiosk.put(name, b"inside")
    for name, target in {"out": secret, "up": "../web-private", "sub/file.gz": secret, "loop": "loop",
                         "env": ".env", "latest": "sub", "absolute": kiosk.folder / "sub/file",
                         "..data": "..2030_01", "key": "..data/key"}.items():
        (kiosk.folder / name).symlink_to(target)
    os.mkfifo(kiosk.folder / "fifo")
    for name in ("../web-private/secret", "sub/%2e%2e%2f..%2fweb-private/secret", secret, ".env", "%2eenv",
                 "env",
                 "sub/.git/config", "out", "up", "up/secret", "loop", "fifo", "%ff", "a" * 300, "a/" * 3000):
        same([kiosk.ask(f"{route}{name}").status for route in ("/web/", "/report?name=")], [404, 404],
             str(name)[:60])
    for name in "sub/file", "latest/file", "absolute", "key":
        same(kiosk.ask(f"/web/{name}", accept_encoding="gzip").body, b"inside", f"{name} stays inside")
    wait_for("that all files are closed", lambda: kiosk.count_open_files() == 0)


def switching_the_link_of_a_folder_loses_no_request(running):
    kiosk = Kiosk(running)
    for version in "01":
        kiosk.put("a", b"a").with_name("link").symlink_to("a")
        kiosk.folder.rename(kiosk.scratch / version)
    kiosk.folder.symlink_to("0")
    curl = kiosk.start_curl("/web/link?[1-2000]", "-f")
    while curl.poll() is None:
        for version in "01":
            # The link keeps a name, because Linux may fail a look-up through one that it is freeing.
            kept = kiosk.scratch / f"to{version}"
            if not kept.exists():
                kept.symlink_to(version)
            os.link(kept, kiosk.scratch / "next", follow_symlinks=False)
            (kiosk.scratch / "next").rename(kiosk.folder)
    same(count_rest(curl.stdout), 2000, "all are answered")


def a_handler_answers_with_a_file(running):
    kiosk = Kiosk(running)
    kiosk.put("report", NOISE[:99999])
    path = "/report?name=report&content-type=a/b&etag=%22v1%22"
    a = kiosk.ask(path)
    same([a.headers.get_all(name) for name in ("content-type", "etag")], [["a/b"], ['"v1"']],
         "its own headers")
    same(kiosk.ask(path, if_none_match='"v1"').status, 304, "its tag is compared")
    check(kiosk.ask(path, b"", if_none_match="*", range="bytes=1-").body == a.body == NOISE[:99999],
          "a POST gets all, also from the loop")
    same([kiosk.ask(path).status for path in ("/report", "/report?name=")], [404, 404], "no name")
    with socket.create_connection(("127.0.0.1", kiosk.port), 60) as client:
        client.sendall(b"GET /web/report HTTP/1.1\r\nHost: localhost\r\n\r\n" * 2
                       + b"GET /web/report HTTP/1.0\r\n\r\n")
        same(client.makefile("rb").read().count(b"\r\n\r\n" + a.body), 3, "pipelined requests")


def a_header_arrives_or_the_call_fails(running):
    kiosk = Kiosk(running)
    kiosk.put("small", b"page")
    kiosk.put("large", NOISE[:99999])
    for version in "--http1.1", "--http2-prior-knowledge":
        def get(path, version=version):
            code, output = kiosk.curl(path, version, "-D-", "-obody")
            return code, output.decode()
        for name in "small", "large":
            path = f"/report?name={name}&content-disposition="
            check("content-disposition: Ü\t.html\r" in get(path + "%C3%9C%09.html")[1], f"{version}: accent")
            head = get(path + "a%0D%0Aset-cookie:b")[1]
            check(" 500" in head and "set-cookie" not in head, "a line break fails the call")
        for how in "whole", "sized", "pieces":
            code, head = get(f"/marked/{how}?early=a")
            check(code == 0 and "early: a\r" in head and "trailer-first: 1\r" in head, f"{how}: both arrive")
            check(" 500" in get(f"/marked/{how}?early=%0A")[1], "or the call fails")
            check("early: a b\r" in get(f"/marked/{how}?early=%09a%20b%20")[1], "without space at its ends")
            code, head = get(f"/marked/{how}?at-end=a")
            check(code == 0 and " 200" in head and ("at-end: a\r" in head) == (how == "whole"),
                  f"{how}: an interceptor's end spoils no answer that has begun")
        check("trailer-last: 2\r" in get("/marked/pieces?last")[1], "a trailer follows the pieces")
        for path in "pieces?late=a", "sized?late=a", "sized?last":
            check(get(f"/marked/{path}")[0] != 0, f"{path}: one that is too late breaks the answer off")
    same(kiosk.ask("/report?name=lost&content-disposition=%0A").status, 404, "an error stays")
    for name, parameters in (
            (b"", ""), (b"a b.txt", '; filename="a b.txt"'), (b"../a\\b\r\n\xff", '; filename="_._a_b___"'),
            ('Ü";%41.txt'.encode(), "; filename=\"____41.txt\"; filename*=UTF-8''%C3%9C%22%3B%2541.txt"),
            ("a\u202etxt.exe".encode(), '; filename="a_txt.exe"'),
            (b"a" * 300 + b".txt", f'; filename="{"a" * 226}.txt"')):
        same(kiosk.ask(f"/report?name=small&save={quote(name)}").headers["content-disposition"],
             "attachment" + parameters, f"the download {name[:20]!r}")


def a_release_tags_and_serves_its_pages(running):
    tags = []
    for content in b"one", b"one", b"two":
        program = Path(running.directory("release"), "picture_wall")
        shutil.copy(f"{processes.BIN}/picture_wall", program)
        page = Path(f"{program}.folders/0/index.html")
        page.parent.mkdir(parents=True)
        page.write_bytes(content)
        os.utime(page, (0, 0))
        wall = running.add(processes.service(str(program), ["--secrets.main.url=env:WALL_"],
                                             env={"WALL_PASSWORD": "a", "WALL_COOKIE_KEY": "a" * 32}))
        with contextlib.chdir(program.parent):
            wall.spawn().listening()
        with contextlib.closing(HTTPConnection("127.0.0.1", wall.ports["http"], timeout=60)) as connection:
            connection.request("GET", "/")
            tags.append(connection.getresponse().headers["etag"])
    check(tags[0] == tags[1] != tags[2], f"the content decides: {tags}")

    def load_page(accept):
        return processes.http(wall.url("/live/"), headers={"accept": accept})[0]
    same(load_page(PAGE), 426, "a socket's path without a page")
    (page.parent / "live").mkdir()
    page.rename(page.parent / "live/index.html")
    same([load_page(PAGE), load_page("*/*")], [200, 426], "with one, for a browser")


def a_file_that_shrinks_breaks_its_download_off(running):
    for kiosk, version, wire in each_wire(running):
        for what, size in ("shrinks", 1000), ("is overwritten", LARGE), ("gets longer content", LARGE + 9):
            with kiosk.put_zeros("data", LARGE - 3).open("ab") as file:
                file.write(b"old")
            os.utime(file.name, (1e9, 1e9))
            curl = kiosk.start_curl("/web/data", version)
            curl.stdout.read(1)
            kiosk.put_zeros("data", size)
            check(count_rest(curl.stdout) < LARGE - 1 and curl.wait() in (18, 56, 92), f"{wire}: it {what}")
        wait_for("a warning", lambda: "is broken off" in kiosk.service.output())


def a_new_version_with_the_same_end_is_no_log(running):
    kiosk = Kiosk(running)
    for what, end, at, more in (("padding", b"", MIB, 9), ("another beginning", b"end", 0, 9),
                                ("the same size and date", b"end", 0, 0)):
        with kiosk.put_zeros("data", LARGE).open("r+b") as file:
            os.pwrite(file.fileno(), end, LARGE - len(end))
            os.utime(file.name, (1e9, 1e9))
            curl = kiosk.start_curl("/web/data")
            curl.stdout.read(1)
            os.pwrite(file.fileno(), b"new", at)
            file.truncate(LARGE + more)
            os.utime(file.name, (1e9, 1e9))
        check(count_rest(curl.stdout) < LARGE - 1 and curl.wait() != 0, what)


@release_only("it preloads a library")
def a_remote_disk_that_hangs_holds_up_only_its_downloads(running):
    kiosk = Kiosk(running, ["--service.network.threads=1", "--service.drain_grace=100ms"],
                  LD_PRELOAD=REMOTE_DISK)
    kiosk.put("well", NOISE)
    for name, go_on in ("read", lambda curl: curl.stdout.read(65536)), ("left", lambda curl: curl.kill()):
        kiosk.put_zeros(name, LARGE)
        curl = kiosk.start_curl(f"/web/{name}")
        curl.stdout.read(1)
        os.set_blocking(curl.stdout.fileno(), False)
        mark = kiosk.put(f"{name}.frozen", b"")
        wait_for("a call that hangs", lambda: (go_on(curl), mark.stat().st_size)[1], 60, 0.002)
        for version in "--http1.1", "--http2-prior-knowledge":
            check(kiosk.curl("/web/well", version, "-m60", "-r7-") == (0, NOISE[7:]), f"{name}: {version}")
    kiosk.put("well.broken", b"")
    check(kiosk.curl("/web/well")[0] != 0, "an error of the disk breaks a download off")
    same(kiosk.ask("/web/well", range="bytes=0-9").status, 500, "or fails the call")
    wait_for("that /readyz says so", lambda: b"Input/output error" in kiosk.ask("/readyz").body)
    processes.expect_crash("closing does not end")
    os.kill(kiosk.pid, signal.SIGTERM)
    check(kiosk.service.server.ends_within(50) and '"served_files":2' in kiosk.service.output(),
          "a stop ends without them")


def a_download_outlasts_a_new_version_and_the_beginning_of_a_stop(running):
    kiosk = Kiosk(running, ["--service.drain_grace=120s"])
    file = kiosk.put_zeros("data", LARGE - 5)
    with file.open("ab") as log:
        log.write(b"line\n")
    curls = [kiosk.start_curl("/web/data", version) for version in ("--http1.1", "--http2-prior-knowledge")]
    for curl in curls:
        curl.stdout.read(1)
    os.truncate(file, LARGE + 5)
    kiosk.put("new", b"new").rename(file)
    os.kill(kiosk.pid, signal.SIGTERM)
    wait_for("the closed port", lambda: kiosk.curl("/livez")[0] != 0)
    same([(count_rest(curl.stdout), curl.wait()) for curl in curls], [(LARGE - 1, 0)] * 2, "both are whole")
    check(kiosk.service.server.ends_within(60), "then the service ends")


@release_only("measures memory")
def a_thousand_slow_downloads_take_no_more_threads_than_ten(running):
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    kiosk = Kiosk(running, ["--service.network.threads=1", "--service.workers_max=4",
                            "--service.drain_grace=1s"])
    kiosk.put("data", NOISE)
    with contextlib.ExitStack() as clients:
        def add_downloads(n):
            for _ in range(n):
                clients.enter_context(stall_download(kiosk, "/web/data")[0])
            return kiosk.read_status("Threads"), kiosk.read_status("RssAnon")
        (few_threads, few_kib), (threads, kib) = add_downloads(10), add_downloads(990)
        same(kiosk.count_open_files(), 1000, "all are in flight")
        # The pool may start the rest of its workers, and the loop its backup poller.
        check(threads <= few_threads + 5, f"{few_threads} threads for ten, {threads} for a thousand")
        check(kib - few_kib < 20 * 990, f"{(kib - few_kib) / 990:.1f} KiB for each")
        check(kiosk.ask("/web/data").body == NOISE, "a fast client is served meanwhile")
        same(kiosk.service.stop(), 0, "and they do not hold up a stop")
        check("the service stops" in kiosk.service.output(), "which logs that it cuts them")


def downloads_leave_descriptors_to_others(running):
    kiosk = Kiosk(running)
    kiosk.put("data", NOISE)
    resource.prlimit(kiosk.pid, resource.RLIMIT_NOFILE, (600, 600))
    clients, statuses = zip(*(stall_download(kiosk, "/web/data") for _ in range(201)))
    same(statuses, (200,) * 200 + (503,), "a third of them are for downloads")
    for client in clients:
        client.close()
    wait_for("that all files are closed", lambda: kiosk.count_open_files() == 0)
    same(kiosk.ask("/web/data").status, 200, "clients that hang up give theirs back")


def files_come_compressed_to_those_who_accept_it(running):
    kiosk, text = Kiosk(running), b";" * 4000
    file = kiosk.put("a.js", text)
    kiosk.put("a.js.gz", gzip.compress(text))
    for path in "/web/a.js", "/embedded.js":
        plain, packed = (kiosk.ask(path, accept_encoding=value) for value in ("gzip;q=0", "br, gzip"))
        same([a.headers["content-encoding"] for a in (plain, packed)], [None, "gzip"], path)
        check(plain.body == text == gzip.decompress(packed.body), "the same text")
        check(all(a.headers["vary"] == "Accept-Encoding" and "javascript" in a.headers["content-type"]
                  for a in (plain, packed)), "the same type, and Vary")
        same([kiosk.ask(path, accept_encoding="gzip", if_none_match=a.headers["etag"]).status
              for a in (plain, packed)], [200, 304], "each has its own tag")
        same([kiosk.ask(path, accept_encoding="gzip", range="bytes=2-9", **condition).body
              for condition in ({}, {"if_range": plain.headers["etag"]},
                                {"if_range": packed.headers["etag"]})],
             [text[2:10], text[2:10], packed.body[2:10]], "a range is of the plain file, unless it says so")
        same(kiosk.ask(path, range="bytes=4000-").status, 416, "within its size")
    a = kiosk.ask("/users/a.js", accept_encoding="gzip")
    same((a.body, a.headers["content-security-policy"]),
         (text, "sandbox allow-same-origin; connect-src 'none'"), "an untrusted folder sends NAME")
    kiosk.put("invoice", b"pay 1111")
    true, other = gzip.compress(b"pay 1111"), gzip.compress(b"pay 9999")
    for upload in other + true, other[:-8] + true[-8:], true + other + true:
        kiosk.put("invoice.gz", upload)
        same(kiosk.ask("/report?name=invoice", accept_encoding="gzip").body, b"pay 1111",
             "a NAME.gz that only ends as a true copy does is ignored")
    os.utime(kiosk.folder / "a.js.gz", (1e9, 1e9))
    check(kiosk.ask("/web/a.js", accept_encoding="gzip").body != text, "NAME.gz may have been copied first")
    wait_for("a verdict that is kept", lambda: time.time() > file.stat().st_ctime + 3.5)
    check(all(kiosk.ask("/web/a.js", accept_encoding="gzip").body != text for _ in "12"), "it is the same")
    for other in b"," * len(text), b"shorter":
        os.utime(kiosk.put("a.js", other), (9e8, 9e8))
        check(kiosk.ask("/web/a.js", accept_encoding="gzip").body == other, "it is ignored after a rollback")
    for cut in b"", gzip.compress(other)[:-1]:
        kiosk.put("a.js.gz", cut)
        same(kiosk.ask("/web/a.js", accept_encoding="gzip").body, other, "and if it is cut off")
    kiosk.put("a.js.gz", gzip.compress(other))
    date = kiosk.ask("/web/a.js").headers["last-modified"]
    same(kiosk.ask("/web/a.js", accept_encoding="gzip", range="bytes=2-", if_range=date).status, 200,
         "a date cannot tell which of the two a client has begun")
    large = kiosk.put("large.js", b"")
    os.truncate(large, 33 << 20)
    stale = kiosk.put("large.js.gz", bytes(20) + (33 << 20).to_bytes(4, "little"))
    for moment, encoding in (9e8, "gzip"), (0, None):
        for each in large, stale:
            os.utime(each, (moment, moment))
        same(kiosk.ask("/web/large.js", method="HEAD", accept_encoding="gzip").headers["content-encoding"],
             encoding, f"large files of the time {moment}")


def a_route_compresses_its_answer(running):
    text = b"a line of text\n" * 100000 + NOISE[:100000]
    for kiosk, version, wire in each_wire(running):
        options = version, "--data-binary", f"@{kiosk.put('text', text)}", "-HAccept-Encoding: gzip"
        for how in "whole", "pieces":
            code, packed = kiosk.curl(f"/gzip/{how}", *options)
            check(code == 0 and len(packed) < len(text) / 5 and gzip.decompress(packed) == text,
                  f"{wire}: {how}")
        check(kiosk.curl("/gzip/broken", *options)[0] != 0, "a failure still shows")
    kiosk = Kiosk(running)
    for how, accepted, expected in (("whole", "gzip", ["gzip", "Accept-Encoding", 'W/"1"']),
                                    ("pieces", "gzip", ["gzip", "Accept-Encoding", 'W/"1"']),
                                    ("whole", "br", [None, "Accept-Encoding", '"1"']),
                                    ("sized", "gzip", [None, None, '"1"'])):
        a = kiosk.ask(f"/gzip/{how}?etag=%221%22", b"text", accept_encoding=accepted)
        same([a.headers[name] for name in ("content-encoding", "vary", "etag")], expected,
             f"{how}, {accepted}")
    with contextlib.closing(kiosk.connect()) as connection:
        connection.request("POST", "/gzip/open", b"event", {"Accept-Encoding": "gzip"})
        same(zlib.decompressobj(31).decompress(connection.getresponse().read1()), b"event", "no piece waits")


def a_route_demands_a_scope(running):
    kiosk = Kiosk(running, KIOSK_AUTHENTICATES="1")
    kiosk.put("a", b"a")
    for path, body in ("/staff/report?name=a", None), ("/staff/web/a", None), ("/staff/form", b"a=1"):
        same([kiosk.ask(path, body, content_type="application/x-www-form-urlencoded", **caller).status
              for caller in ({}, {"x_scope": "guest"}, {"x_scope": "staff"})], [401, 403, 200], path)


def chromium_revalidates_a_page(running):
    kiosk = Kiosk(running)
    kiosk.put("0", b"")  # a form overwrites it
    (kiosk.folder / "page.html").symlink_to("0")
    same(kiosk.browse("""
        const show = async (path) => {
          await load((frame) => frame.src = "about:blank");
          return (await load((frame) => frame.src = path)).title;
        };
        const store = (html) => {
          const body = new FormData();
          body.append("page", new Blob([html]));
          return fetch("/store", { method: "POST", body });
        };
        await store("<title>één</title>");
        const titles = [await show("page.html"), await show("page.html")];
        await store("<title>two</title><script>document.title = 'script'</script>");
        return [...titles, await show("page.html"), await show("/users/page.html")];
    """), ["één", "één", "script", "two"], "it sees a new version, and runs no untrusted script")
    same(kiosk.service.metric('chassis_http_requests_total{status="3xx"}'), 1, "the unchanged page got 304")


main(curl_gets_and_resumes_files_on_every_wire, conditions_and_ranges_follow_rfc_9110,
     a_folder_has_index_pages_and_a_fallback, nothing_leads_out_of_the_folder, a_handler_answers_with_a_file,
     a_file_that_shrinks_breaks_its_download_off, a_new_version_with_the_same_end_is_no_log,
     switching_the_link_of_a_folder_loses_no_request, a_remote_disk_that_hangs_holds_up_only_its_downloads,
     a_download_outlasts_a_new_version_and_the_beginning_of_a_stop,
     a_thousand_slow_downloads_take_no_more_threads_than_ten, downloads_leave_descriptors_to_others,
     files_come_compressed_to_those_who_accept_it, a_route_compresses_its_answer, a_route_demands_a_scope,
     a_header_arrives_or_the_call_fails, a_release_tags_and_serves_its_pages, chromium_revalidates_a_page)
