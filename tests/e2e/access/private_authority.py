#!/usr/bin/python3
"""Certificates of an authority that the system does not know: they work, or a message says how."""
import http.server
import shutil
import ssl
import threading

import lib  # noqa: F401
import drasi
from certificates import Authority
from consumers import says
from e2e import check, dctl, dctl_ok, main, processes, wait_for
from postgres_server import ROOT, Postgres, directory, secret_store


class Webhook(http.server.BaseHTTPRequestHandler):
    def do_OPTIONS(self):
        self.send_response(200)
        self.send_header("WebHook-Allowed-Origin", "*")
        self.send_header("Content-Length", "0")
        self.end_headers()

    def do_POST(self):
        self.server.bodies.append(self.rfile.read(int(self.headers["Content-Length"])))
        self.do_OPTIONS()

    def log_message(self, *_):
        pass


class Endpoint(http.server.ThreadingHTTPServer):
    def __init__(self, authority):
        super().__init__(("127.0.0.1", 0), Webhook)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(*authority.issue("hook", "IP:127.0.0.1"))
        self.socket = context.wrap_socket(self.socket, server_side=True)
        self.url, self.bodies = f"https://127.0.0.1:{self.server_port}/", []
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def remove(self):
        self.shutdown()
        self.server_close()


def webhooks(running):
    ours, other = (Authority(running.directory(name), name) for name in ("ours", "other"))
    known, stranger = running.add(Endpoint(ours)), running.add(Endpoint(other))
    catalyst = running.service("catalyst", [f"--service.network.tls.ca={ours.ca}"])
    for name, endpoint in ("known", known), ("stranger", stranger):
        dctl_ok(catalyst.address, "groups", "create", name, "--push", endpoint.url)
    dctl_ok(catalyst.address, "events", "produce", "-t", "t", "17")
    wait_for("the post", lambda: known.bodies == [b"17"])
    wait_for("the refusal",
             lambda: "certificate" in dctl_ok(catalyst.address, "groups", "get", "stranger").out)
    check(not stranger.bodies, "only the authority of service.network.tls.ca is added")


def postgres(running):
    authority = Authority(running.directory("tls"))
    place = directory()
    certificate, key = (shutil.copy(file, place) for file in authority.issue("db", "IP:127.0.0.1"))
    if ROOT:
        shutil.chown(key, "nobody")
    pg = running.add(Postgres(ssl="on", ssl_cert_file=certificate, ssl_key_file=key))
    pg.sql("CREATE TABLE t (id int PRIMARY KEY)")

    def source(ca):
        rest = drasi.Rest(running.service("drasi", [secret_store(running)], env={"PGSSLROOTCERT": ca}))
        rest.source("s", "PostgreSQL", **pg.properties(ssl="verify-full", tables=["t"]))
        return rest
    for ca in f"{place}/missing", Authority(running.directory("other"), "other").ca:
        says(source(ca), "sources", "s", "PGSSLROOTCERT")
    source(authority.ca).must("GET", "/v1/sources/s/ready-wait?timeout=60")


def dctl_without_its_files(running):
    authority = Authority(running.directory("tls"))
    certificate, key = authority.issue("node", "IP:127.0.0.1")
    keys = {"ca": authority.ca, "certificate": certificate, "key": key, "client_required": "true"}
    flags = [f"--service.network.tls.{k}={v}" for k, v in keys.items()]
    node = running.add(processes.service("catalyst", flags)).spawn().listening()
    for given, missing in ([], "give --ca"), (["--ca", authority.ca], "give --cert and --key"):
        said = dctl(node.address, "streams", "list", *given).err
        check(missing in said, said)
    node.stop()
    said = dctl(node.address, "streams", "list").err
    check("give" not in said, f"a port that is closed gets no such advice: {said}")


main(webhooks, postgres, dctl_without_its_files)
