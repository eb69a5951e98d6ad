#!/usr/bin/python3
"""One table of TLS cases, over both versions of HTTP and both ports."""
import contextlib
import socket
import ssl
import struct
import time
import warnings
from pathlib import Path

import lib  # noqa: F401
from certificates import Authority, Files, bundle, intermediate, openssl
from e2e import check, main, processes, run, wait_for

REQUESTS = {"http/1.1": b"GET /none HTTP/1.1\r\nHost: localhost\r\n\r\n",
            "h2": b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0"
                  b"\0\0\x14\1\5\0\0\0\1\x82\x87\1\x09localhost\4\5/none"}
VERDICTS = {b"'/none'": "served", b"is revoked": "revoked", b"not one that": "untrusted",
            b"wants a": "missing"}
# The numbers of the suites that the HTTP port of 0.6.0 accepts in TLS 1.2, by the server's key.
SUITES = {"RSA": "2f 33 35 39 9c 9d 9e 9f c013 c014 c02f c030 c09c c09d c09e c09f cca8 ccaa",
          "P-256": "c009 c00a c02b c02c c0ac c0ad cca9"}
TLS = ssl.TLSVersion
warnings.simplefilter("ignore", DeprecationWarning)  # of the old versions


def client(protocol, pair=None, version=TLS.TLSv1_3, ciphers="DEFAULT"):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_ciphers(f"{ciphers}:@SECLEVEL=0")
    context.minimum_version = context.maximum_version = version
    if protocol:
        context.set_alpn_protocols([protocol])
    if pair:
        context.load_cert_chain(*pair)
    return context


def ask(port, protocol, context, session=None):
    """The verdict and the session."""
    heard = b""
    with contextlib.suppress(ssl.SSLError, ConnectionError), context.wrap_socket(
            socket.create_connection(("127.0.0.1", port), 60), session=session) as tls:
        tls.sendall(REQUESTS[protocol])
        while more := tls.recv(4096):
            heard += more
            for word, verdict in VERDICTS.items():
                if word in heard:
                    resumes = session is not None and verdict != "untrusted"
                    if tls.session_reused != resumes:
                        verdict += ", resumed" if tls.session_reused else ", not resumed"
                    return verdict, tls.session
    return "closed", None


def judge(echo, what, wanted, pair, versions=(TLS.TLSv1_2, TLS.TLSv1_3)):
    """Each way twice: the second connection resumes the session of the first."""
    ports = {echo.ports["rpc"]: wanted if wanted in ("served", "revoked") else "closed"}
    wrong = []
    for port, right in (ports | {echo.ports["http"]: wanted}).items():
        for protocol in REQUESTS:
            for version in versions:
                context = client(protocol, pair, version)
                first, session = ask(port, protocol, context)
                second = ask(port, protocol, context, session)[0] if session else first
                wrong += [(port, protocol, version.name, first, second)] * ({first, second} != {right})
    check(not wrong, f"{what}: {wanted} {wrong}")


def saved_revocations(certificates):
    """The file in which a service keeps Blueprint's list."""
    data, crc = b"\x08\x01", 0xffffffff
    for path in certificates:
        serial = run(["openssl", "x509", "-noout", "-serial", "-in", path]).out.strip().split("=")[1]
        serial = serial.lower().lstrip("0")
        data += bytes([0x12, len(serial) + 2, 0x12, len(serial)]) + serial.encode()
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82f63b78 * (crc & 1)
    return (crc ^ 0xffffffff).to_bytes(4, "little") + data


def certificates_have_one_verdict(running):
    directory = running.directory("tls")
    root, other = Authority(directory), Authority(directory, "other")
    orphan, lost = intermediate(directory, other, "orphan"), intermediate(directory, root, "lost")
    lower = intermediate(directory, lost, "lower")
    files, stolen = Files(directory, "echo", root, "echo"), root.issue("stolen")
    bundle(files.ca, root.ca, orphan.ca, lost.ca, lower.ca)
    echo = running.add(processes.service("echo", [
        *files.flags(), "--service.network.tls.client_required=true",
        f"--service.entrypoint=https://127.0.0.1:{processes.free_port()}"]))
    Path(echo.data).mkdir(exist_ok=True)
    Path(echo.data, "revocations").write_bytes(saved_revocations([stolen[0], lost.ca]))
    echo.spawn().listening()
    for row in (("P-256", "served", root.issue("p256")),
                ("RSA of 2,048 bits", "served", root.issue("rsa", key=["rsa:2048"])),
                ("of an intermediate whose root is not in the file", "served", orphan.issue("a")),
                ("of that root", "untrusted", other.issue("b")),
                ("none", "missing", None),
                ("expired", "untrusted", root.issue("expired", days=0)),
                ("weak", "untrusted", root.issue("weak", key=["rsa:1024"])),
                ("for servers", "untrusted", root.issue("server", purpose="serverAuth")),
                ("not for signing", "untrusted", root.issue("cipher", usage="keyEncipherment")),
                ("revoked", "revoked", stolen),
                ("two below a revoked intermediate", "revoked", lower.issue("c"))):
        judge(echo, *row)


def set_dates(issuer, certificate, start, end):
    """Signs the certificate again."""
    folder = issuer.directory
    Path(folder, "index").write_text("")
    Path(folder, "conf").write_text(f"[own]\ndatabase={folder}/index\npolicy=any\ncopy_extensions=copy\n"
                                    f"serial={folder}/serial\n[any]\ncommonName=supplied\n")
    start, end = (time.strftime("%y%m%d%H%M%SZ", time.gmtime(at)) for at in (start, end))
    openssl("x509", "-x509toreq", "-copy_extensions", "copy", "-in", certificate,
            "-key", certificate.removesuffix("pem") + "key", "-out", f"{folder}/request")
    openssl("ca", "-batch", "-notext", "-config", f"{folder}/conf", "-name", "own", "-md", "sha256",
            "-rand_serial", "-outdir", folder, "-cert", issuer.ca, "-keyfile", issuer.key,
            "-startdate", start, "-enddate", end, "-in", f"{folder}/request", "-out", certificate)


def a_ticket_does_not_outlast_its_verdict(running):
    directory = running.directory("tls")
    root = Authority(directory)
    echo = running.add(processes.service("echo", Files(directory, "echo", root, "echo").flags()))
    port, middle = echo.spawn().listening().ports["http"], intermediate(directory, root, "middle")
    early, (leaf, key) = root.issue("early"), middle.issue("leaf")
    for seconds in (4, 16, 64):  # an overloaded machine may miss the moment
        moment = int(time.time()) + seconds
        set_dates(root, early[0], moment, moment + 3600)
        set_dates(root, middle.ca, moment - 3600, moment)
        bundle(f"{directory}/chain", leaf, middle.ca)
        ways = [(port, protocol, client(protocol, pair, version))
                for pair in (early, (f"{directory}/chain", key))
                for protocol in REQUESTS for version in (TLS.TLSv1_2, TLS.TLSv1_3)]
        first, sessions = zip(*(ask(*way) for way in ways))
        if time.time() < moment:
            break
    check(first == ("untrusted",) * 4 + ("served",) * 4, f"before: {first}")
    wait_for("the moment", lambda: time.time() > moment + 1.1, 90, 0.1)
    later = [ask(*way, session)[0] for way, session in zip(ways, sessions)]
    check(later[:4] == ["served, not resumed"] * 4, f"a certificate has become valid: {later[:4]}")
    check(later[4:] == ["untrusted"] * 4, f"an intermediate has expired: {later[4:]}")


def nor_a_step_of_the_clock(running):
    directory = running.directory("tls")
    root, clock = Authority(directory), Path(directory, "clock")
    clock.write_bytes(bytes(8))
    echo = running.add(processes.service("echo", Files(directory, "echo", root, "echo").flags(), env={
        "LD_PRELOAD": f"{processes.BIN}/libclock_ahead.so", "CLOCK_AHEAD_FILE": str(clock),
        "CLOCK_AHEAD_TIME": "1"}))
    port, pair = echo.spawn().listening().ports["http"], root.issue("client")
    set_dates(root, pair[0], time.time() - 600, time.time() + 600)
    ways = [(port, protocol, client(protocol, pair, version))
            for protocol in REQUESTS for version in (TLS.TLSv1_2, TLS.TLSv1_3)]
    sessions = [None] * len(ways)
    for ahead_s, wanted in (0, "served"), (1800, "untrusted"), (0, "served"), (-1800, "untrusted"):
        with clock.open("r+b") as file:
            file.write(struct.pack("q", ahead_s))
        verdicts, sessions = zip(*(ask(*way, session) for way, session in zip(ways, sessions)))
        check(all(verdict.startswith(wanted) for verdict in verdicts), f"{ahead_s} s ahead: {verdicts}")


def versions_and_ciphers(running):
    directory = running.directory("tls")
    files = Files(directory, "echo", Authority(directory), "echo")
    echo = running.add(processes.service("echo", files.flags())).spawn().listening()
    http, rpc = echo.ports["http"], echo.ports["rpc"]
    judge(echo, "TLS 1.2 and 1.3", "served", None)
    judge(echo, "TLS 1.0 and 1.1", "closed", None, (TLS.TLSv1, TLS.TLSv1_1))
    got = [ask(http, p, client(p, None, TLS.TLSv1_2, "ECDHE-ECDSA-AES128-SHA"))[0] for p in REQUESTS]
    check(got == ["served", "closed"], f"CBC is for HTTP/1.1 only: {got}")
    check(ask(http, "http/1.1", client(None))[0] == "served", "HTTP/1.1 without ALPN")
    check(rpc == http or ask(rpc, "h2", client(None))[0] == "served", "HTTP/2 without ALPN, on the gRPC port")
    for port in (http, rpc):
        text = run(["curl", "-si", "--noproxy", "*", f"http://127.0.0.1:{port}/livez"]).out
        check(" 400" in text and "use https://" in text, "a plain request is told the scheme")


def http_port(running, key_type):
    options = {"key": ["rsa:2048"]} if key_type == "RSA" else {}
    certificate, key = Authority(running.directory(key_type)).issue("localhost", **options)
    echo = running.add(processes.service("echo", [f"--service.network.tls.certificate={certificate}",
                                                  f"--service.network.tls.key={key}"]))
    return echo.spawn().listening().ports["http"]


def the_suites_of_the_release_are_served(running):
    """Some builds of OpenSSL have no DHE."""
    known = {f"{c['id'] & 0xffff:x}": c["name"] for c in client(None, ciphers="ALL").get_ciphers()}
    for key_type, numbers in SUITES.items():
        http = http_port(running, key_type)
        names = [known[number] for number in numbers.split() if number in known]
        wrong = [name for name in names
                 if ask(http, "http/1.1", client(None, None, TLS.TLSv1_2, name))[0] != "served"]
        check(names and not wrong,
              f"{key_type}: the {len(names)} of {len(numbers.split())} that OpenSSL has {wrong}")
    for name in ("AES_128_GCM_SHA256", "AES_256_GCM_SHA384", "CHACHA20_POLY1305_SHA256",
                 "AES_128_CCM_SHA256"):
        text = run(["curl", "-sik", "--noproxy", "*", "--http1.1", "--tlsv1.3", "--tls13-ciphers",
                    f"TLS_{name}", f"https://127.0.0.1:{http}/livez"]).out
        check(" 200 " in text, f"TLS 1.3 with {name}")


def older_clients_are_served(running):
    rows = (("h2", "ECDHE-RSA-AES256-SHA384:ECDHE-RSA-AES128-GCM-SHA256"),
            ("h2", "AES128-GCM-SHA256:ECDHE-RSA-CHACHA20-POLY1305"),
            ("http/1.1", "DEFAULT:!ECDHE"), ("http/1.1", "AES128-SHA"))
    http = http_port(running, "RSA")
    wrong = [ciphers for protocol, ciphers in rows
             if ask(http, protocol, client(protocol, None, TLS.TLSv1_2, ciphers))[0] != "served"]
    check(not wrong, f"with a weak cipher first, or without elliptic curves {wrong}")


def records_that_arrive_together_are_all_read(running):
    wire = socket.create_connection(("127.0.0.1", http_port(running, "P-256")), 60)
    with client(None).wrap_socket(wire) as tls:
        tls.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
        for byte in REQUESTS["http/1.1"]:
            tls.send(bytes([byte]))
        tls.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 0)
        check(b" 404 " in tls.recv(4096), "a request with a record for each byte")


main(certificates_have_one_verdict, versions_and_ciphers, the_suites_of_the_release_are_served,
     older_clients_are_served, records_that_arrive_together_are_all_read,
     a_ticket_does_not_outlast_its_verdict, nor_a_step_of_the_clock)
