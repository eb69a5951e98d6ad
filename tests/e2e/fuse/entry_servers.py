#!/usr/bin/python3
"""The worst requests of a stranger, against real servers that each fall for one of them."""
import os
import sys
from pathlib import Path

import lib  # noqa: F401
from door import Door
from e2e import check, main, processes, run, wait_for
from processes import free_port
from proxy import both_proxies

STRANGER = "127.0.0.9"
EXPRESS = """
const app = require('express')();
app.get('/admin', (request, response) => response.send('secret'));
app.use((request, response) => response.send('open'));
app.listen(process.argv[2], '127.0.0.1');
"""
PYTHON = """
def make_page(path):
    return b"secret" if path == "/admin" else b"open"

def wsgi(environ, start):
    start("200 OK", [])
    return [make_page(environ["PATH_INFO"])]

async def asgi(scope, receive, send):
    if scope["type"] == "http":
        await send({"type": "http.response.start", "status": 200})
        await send({"type": "http.response.body", "body": make_page(scope["path"])})
"""
NGINX = """
daemon off; master_process off; pid nginx.pid; error_log stderr; events {}
http {
    access_log off; client_body_temp_path .; proxy_temp_path .;
    fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
    server {
        listen 127.0.0.1:%d;
        underscores_in_headers on;
        location / {
            proxy_pass http://127.0.0.1:%d;
            proxy_http_version 1.1;
            proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
        }
    }
}
"""


def fetch(port, *paths, options=(), source=STRANGER):
    """The bodies, all by one connection."""
    return run(["curl", "-s", "--noproxy", "*", "--interface", source, *options,
                *(f"http://127.0.0.1:{port}{path}" for path in paths)]).out


class Program:
    """A server on a port of its own."""

    def __init__(self, running, name, text, argv, port):
        folder = running.directory("server")
        Path(folder, name).write_text(text)
        self.process = processes.Server(argv, folder, {**os.environ, "NODE_PATH": "/usr/share/nodejs"},
                                        f"{folder}/log")
        running.add(self)
        wait_for(f"an answer of {argv[0]}", lambda: fetch(port, "/") == "open", 90, 0.1)

    def show_log(self):
        print(self.process.tail())

    def remove(self):
        self.process.stop()


def guard_admin(running, port):
    """Returns the entry port, and the port of an nginx before it."""
    door = Door(running, "--fuse.listener.trusted_proxies=127.0.0.1")
    targets, balancer = [{"host": "127.0.0.1", "port": port}], free_port()
    door.add({"name": "pages", "targets": targets},
             {"name": "admin", "match": {"path_prefix": "/admin"}, "targets": targets,
              "allow_addresses": ["127.0.0.0/30"]})
    Program(running, "nginx.conf", NGINX % (balancer, door.port),
            ["/usr/sbin/nginx", "-p", ".", "-c", "nginx.conf", "-e", "stderr"], balancer)
    check(all(fetch(at, "/admin", source="127.0.0.3") == "secret" for at in (door.port, balancer)),
          "an insider is served")
    return door.port, balancer


def check_stranger(running, port, *paths, options=()):
    check("secret" in fetch(port, *paths, options=options, source="127.0.0.1"),  # as the proxy does
          "the server by itself falls for the request")
    entry, balancer = guard_admin(running, port)
    for at in (entry, balancer):
        got = fetch(at, *paths, options=[*options, "-w", " %{http_code}"])
        check("secret" not in got and got[-3:] in ("200", "400", "403"), f"a stranger gets {got!r}")
    got = fetch(balancer, "/admin", options=["-H", 'X-Forwarded-For: "', "-w", " %{http_code}"])
    check(got.endswith("403"), f"with a quote before the balancer's entry, {got!r}")


@both_proxies
def express_ignores_case(running):
    port = free_port()
    Program(running, "app.js", EXPRESS, ["node", "app.js", str(port)], port)
    check_stranger(running, port, "/Admin")


@both_proxies
def gunicorn_follows_script_name(running):
    port = free_port()
    Program(running, "app.py", PYTHON,
            [sys.executable, "-m", "gunicorn", "-b", f"127.0.0.1:{port}", "app:wsgi"], port)
    check_stranger(running, port, "/x/admin", options=["-H", "SCRIPT_NAME: /x"])


@both_proxies
def hypercorn_switches_to_http2(running):
    port = free_port()
    Program(running, "app.py", PYTHON,
            [sys.executable, "-m", "hypercorn", "-b", f"127.0.0.1:{port}", "app:asgi"], port)
    check(fetch(port, "/", options=["--http2", "-w", " %{http_version}"]) == "open 2", "it takes the upgrade")
    check_stranger(running, port, "/", "/admin", options=["--http2"])


if __name__ == "__main__":
    main(express_ignores_case, gunicorn_follows_script_name, hypercorn_switches_to_http2)
