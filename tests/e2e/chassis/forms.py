#!/usr/bin/python3
"""Forms of Chromium, curl and requests are read right, and a bad one never reaches its handler."""
import contextlib
import json
import os
import random
import select
import socket
import tempfile
from pathlib import Path
from urllib.parse import parse_qsl, unquote, unquote_to_bytes

import lib  # noqa: F401
import requests
from e2e import ALL, check, main, processes, release_only, wait_for
from kiosk import Kiosk, each_wire, same
from pacing import Nginx
from raw_websocket import Socket

ENCODED, MULTIPART = "application/x-www-form-urlencoded", "multipart/form-data; boundary=b"
FIELDS = [("名前", "Zoë & 猫 = 100% +"), ("tag", "1"), ("tag", "a\r\n--b"), ("empty", ""), ('a"b\\', "😀")]
FILES = [("файл.png", bytes(range(256))), ('صورة "1"; 50%25.png', b"\r\n--\r\n"), ("a\\b.png", b"")]
FIELD_PARTS = [(name, "-", "", value.encode()) for name, value in FIELDS]
ALL_PARTS = FIELD_PARTS + [("f", name, "image/png", content) for name, content in FILES]
END = b"--b--\r\n"


def parts_of(answer):
    rows = [line.split(" ") for line in answer.splitlines()]
    return [(*map(unquote, row[:3]), unquote_to_bytes(row[3])) for row in rows]


def part(parameters=b'name="a"', content=b"1"):
    return b"--b\r\nContent-Disposition: form-data; %s\r\n\r\n%s\r\n" % (parameters, content)


def begin_post(kiosk, path, type_, length, beginning):
    client = socket.create_connection(("127.0.0.1", kiosk.port), 60)
    client.sendall(f"POST {path} HTTP/1.1\r\nHost: localhost\r\nContent-Type: {type_}\r\n"
                   f"Content-Length: {length}\r\n\r\n".encode() + beginning)
    return client


def forms_of_curl(running):
    large = random.Random(1).randbytes(5 << 20)
    for kiosk, version, wire in each_wire(running):
        options = [word for name, value in FIELDS for word in ("--form-string", f"{name}={value}")]
        for name, content in FILES:
            options.append("-Ff=@" + json.dumps(str(kiosk.put(name, content)), ensure_ascii=False))
        same(parts_of(kiosk.curl("/form", version, *options)[1].decode()), ALL_PARTS, f"{wire}: multipart")
        encoded = [word for name,
                   value in FIELDS if value for word in ("--data-urlencode", f"{name}={value}")]
        same(parts_of(kiosk.curl("/form", version, *encoded)[1].decode()), [p for p in FIELD_PARTS if p[3]],
             "URL-encoded")
        options.append(f"-Ff=@{kiosk.put('large', large)}")
        same(kiosk.curl("/store", version, "-f", *options)[0], 0, "files in pieces")
        stored = [kiosk.folder / str(len(FIELDS) + i) for i in range(4)]
        check([file.read_bytes() for file in stored] == [*dict(FILES).values(), large], "are whole")
        for file in stored:
            file.unlink()
        same(kiosk.curl("/form", version, "-oanswer", "-w%{http_code}", *options)[1], b"413", "not in memory")


def forms_of_requests(running):
    kiosk, session = Kiosk(running), requests.Session()
    session.trust_env = False
    files = [("f", (name, content, "image/png")) for name, content in FILES]

    def post(path, **more):
        return session.post(kiosk.url + path, data=FIELDS, timeout=60, **more)
    same(parts_of(post("/form").text), FIELD_PARTS, "URL-encoded")
    same(parts_of(post("/form", files=files).text), ALL_PARTS, "multipart")
    same([post(f"/named/{name}", files=files).content for name in ("tag", "f", "none")],
         [b"1", FILES[0][1], b""],
         "by name, in an ordinary route")
    same(post("/tight", files={"f": bytes(20 << 20)}).status_code, 413, "it gets an early refusal")


def forms_of_chromium(running):
    files = [(name, list(content)) for name, content in FILES]
    for tls in False, True:  # with TLS it speaks HTTP/2
        encoded, multipart, fetched, refused = Kiosk(running, tls=tls).browse(
            f"const fields = {json.dumps(FIELDS)}, files = {json.dumps(files)};" + """
            const add = (to, tag, more) => to.appendChild(Object.assign(document.createElement(tag), more));
            const form = add(document.body, "form", { method: "post", action: "/form", target: "frame" });
            const submit = async () => (await load(() => form.submit())).body.textContent;
            for (const [name, value] of fields) add(form, "textarea", { name, value });
            const encoded = await submit(), chosen = new DataTransfer();
            for (const [name, bytes] of files)
              chosen.items.add(new File([new Uint8Array(bytes)], name, { type: "image/png" }));
            add(form, "input", { type: "file", name: "nothing chosen" });
            add(form, "input", { type: "file", name: "f", multiple: true, files: chosen.files });
            form.enctype = "multipart/form-data";
            const body = new FormData(form), post = () => fetch("/form", { method: "POST", body });
            const fetched = await (await post()).text();
            body.append("large", new Blob([new Uint8Array(10e6)]));
            return [encoded, await submit(), fetched, (await post()).status];""")
        same(parts_of(encoded), FIELD_PARTS, "URL-encoded")
        same(parts_of(multipart), ALL_PARTS, "multipart")
        same((fetched, refused), (multipart, 413), "by fetch, also when it is too large")


def other_spellings_are_read(running):
    kiosk = Kiosk(running)
    for body, expected in (
        (b"preamble\r\n" + part(b"NAME = a;").replace(b"--b", b"--b \t") + END + b"epilogue",
         ("a", "-", "", b"1")),
        (part(b"name=a; filename=x; filename*=utf-8''%C3%A4") + b"--b--", ("a", "ä", "", b"1")),
        (part(rb'name="a\"b"; filename="c\\d"') + END, ('a"b', "c\\d", "", b"1")),
        (part(rb'name="a\"; filename="../x"') + END, ("a\\", "../x", "", b"1")),
        (part(b'name="a"; filename=""') + END, ("a", "", "", b"1")),
        (part(content=b"")[:-2] + END, ("a", "-", "", b"")),
    ):
        a = kiosk.ask("/form", (bytes([byte]) for byte in body),
                      content_type='Multipart/Form-Data;boundary="b"')
        same(parts_of(a.body.decode()), [expected], repr(body))
    for text in "", "a&&=&b==%3d&%2B+=%zz%4&c=%":
        same(parts_of(kiosk.ask("/form", text, content_type=ENCODED + "; charset=UTF-8").body.decode()),
             [(name, "-", "", value.encode()) for name, value in parse_qsl(text, True)],
             f"'{text}' as by Python")
    same(kiosk.ask("/loose", b"a=%E4%00", "PUT", content_type=ENCODED).body, b"a -  %E4%00 2\n",
         "binary_fields")


def a_bad_form_never_reaches_its_handler(running):
    kiosk, file = Kiosk(running), b"name=f; filename=f"

    def refuse(status, words, body, type_=MULTIPART, paths=("/form", "/named/a"), **headers):
        for path in paths:
            a = kiosk.ask(path, body, content_type=type_, **headers)
            check(a.status == status and words in json.loads(a.body)["message"],
                  f"{status}, {words}: {a.body}")
    refuse(415, "no form", b"{}", "application/json")
    refuse(415, "Content-Encoding", b"a=1", ENCODED, content_encoding="gzip")
    refuse(400, "no valid boundary", part() + END, "multipart/form-data")
    refuse(400, "not in the body", part() + END, MULTIPART + "2")
    refuse(400, "neither CR LF", (part() + END).replace(b"\r", b""))
    refuse(400, "neither CR LF", part(file, b"1\r\n--b--2") + END)
    refuse(400, "no header Content-Disposition", b"--b\r\n\r\n1\r\n" + END)
    for words, parameters in (("no name", b"filename=a"), ("needs one", b"name=a; name=b"),
                              ("needs one", b'name="a'), ("one line", b"name=a;\r\n filename=b"),
                              ("UTF-8", b"name=a; filename=\xe4"), ("8 KiB", b"name=" + b"a" * 9000),
                              ("Transfer", b"name=a\r\nContent-Transfer-Encoding: base64")):
        refuse(400, words, part(parameters) + END)
    for body in b"a=%E4", b"a=1%002", b"%00=1":
        refuse(400, "UTF-8", body, ENCODED)
    refuse(413, "1000 fields", b"a&" * 1001, ENCODED)
    refuse(413, "parts_max", part() * 4 + END, paths=["/tight"])
    refuse(413, "memory_bytes_max", part(content=b"1" * 500) * 2 + END, paths=["/tight"])
    refuse(413, "body_bytes_max", iter([part(file, bytes(5000)) + END]), paths=["/tight"])
    with begin_post(kiosk, "/store", MULTIPART, (100 << 20) + 1, b"") as client:
        same(client.recv(12), b"HTTP/1.1 413", "a length over the limit is refused before the body")
    refuse(409, "not this", part(b"name=unwanted; filename=f") + part(file) + END, paths=["/store"])
    whole = part() + part(file) + b"--b--"
    same({kiosk.ask("/store", whole[:n], content_type=MULTIPART).status for n in range(len(whole))}, {400},
         "a form that is cut off at any byte")
    same(list(kiosk.folder.iterdir()), [], "leaves no file")
    with begin_post(kiosk, "/form", ENCODED, 99, b"amount=10"), \
            begin_post(kiosk, "/store", MULTIPART, 999, part(file)):
        wait_for("the file", (kiosk.folder / "0").exists)
        wait_for("both calls", lambda: kiosk.service.metric("draft_rpc_server_in_flight") == 2)
    wait_for("their end", lambda: kiosk.service.metric("draft_rpc_server_in_flight") == 0)
    wait_for("that a client that hangs up leaves no file", lambda: not (kiosk.folder / "0").exists())
    same(kiosk.ask("/tight", part() * 3 + END, content_type=MULTIPART).status, 200, "a form at the limit")
    same(kiosk.service.metric("kiosk_forms_total"), 1, "is the only one that was handled")


def a_page_of_another_site_cannot_post(running):
    kiosk = Kiosk(running, ["--service.network.origins=https://friend.test"], KIOSK_AUTHENTICATES="1")
    other, friend, guarded = "https://other.test", "https://friend.test", "/staff/report?name=a"

    def post(path, method="POST", **headers):
        return kiosk.ask(path, b"a=1", method, content_type=ENCODED, x_scope="staff", **headers)
    kiosk.put("a", b"")
    for status, headers in ((403, dict(origin=other)), (403, dict(origin="null")), (200, {}),
                            (200, dict(origin=friend)), (200, dict(origin=kiosk.url)),
                            (200, dict(origin="null", sec_fetch_site="same-origin")),
                            (403, dict(origin=kiosk.url, sec_fetch_site="cross-site")),
                            (403, dict(origin=kiosk.url, x_forwarded_proto="https"))):
        same([post("/form", **headers).status, post("/named/a", **headers).status,
              post(guarded, cookie="a=1", **headers).status], [status] * 3, str(headers))
    check(b"referrer policy" in post("/form", origin="null").body, "a hidden origin is explained")
    same([post("/loose", "PUT", origin="null").status, post(guarded, "PUT", origin=other, cookie="a").status],
         [200, 200], "any_origin")
    same([post(guarded, origin=other).status, post(guarded, "GET", origin=other, cookie="a=1").status,
          post("/report?name=a", origin=other, cookie="a=1").status], [200] * 3,
         "a route is not guarded without a login, for GET, or without a scope")
    kiosk = Kiosk(running, ["--service.network.origins=https://friend.test,*,null"], KIOSK_AUTHENTICATES="1")
    kiosk.put("a", b"")
    for status, headers in ((200, {}), (403, dict(cookie="a=1")), (403, dict(authorization="Basic YTpi")),
                            (200, dict(authorization="Bearer a")), (200, dict(authorization="Token a")),
                            (200, dict(cookie="a=1", origin=friend)),
                            (200, dict(cookie="a=1", origin=kiosk.url))):
        headers.setdefault("origin", other)
        same([post(path, **headers).status for path in ("/form", guarded)], [status] * 2, f"*: {headers}")
    wait_for("a warning", lambda: "lists 'null'" in kiosk.service.output())


def the_manuals_lines_for_nginx_pass_forms_and_sockets(running):
    manual = (Path(__file__).resolve().parents[3] / "docs/reference/ports.md").read_text()
    lines = manual[manual.index("    listen 80 "):].split("\n\n")[0]
    kiosk, sockets = Kiosk(running), running.service("sockets_service")
    ports, servers = processes.free_ports(2), ""
    for port, target in zip(ports, (kiosk.port, sockets.ports["http"])):
        server = lines.replace(":8091", f":{target}").replace("listen 80", f"listen 127.0.0.1:{port}")
        servers += f"server {{\n{server}\n}}"
    Nginx(running, [sockets], servers)
    kiosk.port, site = ports[0], dict(host="shop.test", origin="http://shop.test", cookie="a=1")
    upload = b'--b\r\nContent-Disposition: form-data; name=f; filename=f\r\n\r\n%s\r\n' % bytes(2 << 20) + END
    same(kiosk.ask("/count", upload, content_type=MULTIPART, connection="keep-alive", accept_language="en",
                   **site).status, 200, "a browser's upload from the site's own page")
    s = Socket(ports[1], "/worker", {name.title(): value for name, value in site.items()})
    same((s.status, s.say("a").receive()[1]), (101, b"a"), "its socket")
    s.close()


def forms_share_the_memory_of_calls(running):
    kiosk, field = Kiosk(running, ["--service.limits.call_bytes=8MiB"]), b"a=" + b"1" * (3 << 20)

    def is_refusal_logged():
        """Not if the first forms had stalled by the time of the third. They then give way to it."""
        with contextlib.ExitStack() as stack:
            clients = [stack.enter_context(begin_post(kiosk, "/form", ENCODED, 4 << 20, field))
                       for _ in range(3)]
            same(select.select(clients, [], [], 25)[0][0].recv(12), b"HTTP/1.1 429", "three are too many")
        return "requests get 429" in kiosk.service.output()
    wait_for("the warning", is_refusal_logged)
    wait_for("that the memory is given back",
             lambda: kiosk.ask("/named/b", field, content_type=ENCODED).status == 200)
    with begin_post(kiosk, "/form", ENCODED, 4 << 20, field + b"1" * 500_000) as first, \
            begin_post(kiosk, "/form", ENCODED, 4 << 20, field) as second:
        answered = select.select([first, second], [], [], 25)[0]
        same([client.recv(12) for client in answered[:1]], [b"HTTP/1.1 429"], "a stalled form gives way")


def a_form_that_can_never_fit_is_too_large(running):
    kiosk = Kiosk(running, ["--service.limits.call_bytes=4MiB"])
    file = kiosk.put_zeros("zeros", (4 << 20) - 1000)
    for version in "--http1.1", "--http2-prior-knowledge":
        same(kiosk.curl("/form", version, "-oanswer", "-w%{http_code}", f"-Ff=@{file}")[1], b"413", version)


def a_full_disk_is_logged(running):
    kiosk = Kiosk(running)
    (kiosk.folder / "0").symlink_to("/dev/full")
    same(kiosk.ask("/store", part(b"name=f; filename=f") + END, content_type=MULTIPART).status, 429, "429")
    wait_for("the warning", lambda: "a disk is full" in kiosk.service.output())


def uploads_wait_on_disk_and_leave_nothing(running):
    kiosk, content = Kiosk(running, ["--service.limits.call_bytes=4MiB"]), random.Random(1).randbytes(5 << 20)
    photo = kiosk.scratch / "photo"
    photo.write_bytes(content)

    def count_waiting():
        links = [os.path.realpath(fd) for fd in Path(f"/proc/{kiosk.pid}/fd").iterdir()]
        return sum(link.startswith(f"{kiosk.folder.resolve()}/") for link in links)
    same(kiosk.curl("/save/a", "--http1.1", "-f", f"-Fg=@{photo}", f"-Ff=@{photo}")[0], 0, "over call_bytes")
    with tempfile.TemporaryDirectory(dir="/dev/shm") as other:
        for version in "--http1.1", "--http2-prior-knowledge":
            kiosk.curl(f"/save/{version}", version, "-HCookie: a=1", f"-HCookie: to={other}", f"-Ff=@{photo}")
            check(Path(other, version).read_bytes() == content, "another file system, by a second Cookie")
        same(len(os.listdir(other)), 2, "has no other file")
    kiosk.curl("/save/lost", f"-HCookie: to={other}", f"-Ff=@{photo}")
    wait_for("that /readyz tells of it", lambda: b"upload could not be written" in kiosk.ask("/readyz").body)
    kiosk.curl("/save/a", f"-Ff=@{photo}")
    wait_for("a success to end that", lambda: b"could not be written" not in kiosk.ask("/readyz").body)
    check(b'"POST /save/{name}"' in kiosk.ask("/metrics").body, "a label has the path as it was declared")
    wait_for("that a file which is not saved is closed", lambda: count_waiting() == 0)
    with begin_post(kiosk, "/save/b", MULTIPART, 9999, part(b"name=f; filename=f") * 20):
        wait_for("8 descriptors for 20 files", lambda: count_waiting() == 8)
    wait_for("that they go with the client", lambda: count_waiting() == 0)
    with begin_post(kiosk, "/save/b", MULTIPART, 9999, part(b"name=f; filename=f")):
        wait_for("the file", lambda: count_waiting() == 1)
        kiosk.service.kill()
    same(os.listdir(kiosk.folder), ["a"], "a crash leaves only what was saved")
    check((kiosk.folder / "a").read_bytes() == content, "which is whole")
    kiosk = Kiosk(running, ["--service.drain_grace=100ms"])
    with begin_post(kiosk, "/save/b", MULTIPART, 9999, part(b"name=f; filename=f")):
        wait_for("the file", lambda: count_waiting() == 1)
        same((kiosk.service.stop(), os.listdir(kiosk.folder)), (0, []), "a stop that cuts an upload off")


def a_stop_gives_a_form_the_time_of_a_unary_call(running):
    kiosk, file = Kiosk(running), part(b"name=f; filename=f")
    with begin_post(kiosk, "/store", MULTIPART, len(file + END), file) as client:
        wait_for("the file", (kiosk.folder / "0").exists)
        kiosk.service.server.process.terminate()
        same(select.select([client], [], [], 6.5)[0], [], "it outlasts the 5 s of streams")
        client.sendall(END)
        same(client.recv(12), b"HTTP/1.1 200", "and is handled")
    check(kiosk.service.server.ends_within(60), "then the service ends")


@release_only("measures memory")
def a_part_ten_times_as_large_takes_no_more_memory(running):
    for version in "--http1.1", "--http2-prior-knowledge":
        kiosk, peaks = Kiosk(running), []
        for size in (200_000_000, 2_200_000_000) if ALL else (10_000_000, 100_000_000):
            answer = kiosk.curl("/count", version, f"-Ff=@{kiosk.put_zeros('zeros', size)}")[1]
            same(answer.split()[-1:], [b"%d" % size], f"{version}: {size:,} bytes")
            peaks.append(kiosk.read_status("VmHWM"))
        check(peaks[1] < peaks[0] + 8192, f"peaks of {peaks} KiB")


main(forms_of_curl, forms_of_requests, forms_of_chromium, other_spellings_are_read,
     a_bad_form_never_reaches_its_handler, a_page_of_another_site_cannot_post,
     forms_share_the_memory_of_calls, a_form_that_can_never_fit_is_too_large, a_full_disk_is_logged,
     a_stop_gives_a_form_the_time_of_a_unary_call, the_manuals_lines_for_nginx_pass_forms_and_sockets,
     uploads_wait_on_disk_and_leave_nothing, a_part_ten_times_as_large_takes_no_more_memory)
