"""Servers for Blueprint to probe, and what it finds."""
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from e2e import dctl, wait_for

FAST = ("--check-interval", "1s", "--check-timeout", "30s")


class Page:
    """An HTTP server whose status the test sets. With 0 it never answers. A function gets the count."""

    def __init__(self, host="127.0.0.1"):
        self.status, self.over, self.paths = 200, threading.Event(), []
        self.vias = set()
        page = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self):
                page.vias.add(self.headers["via"])
                page.paths.append(self.path)
                if page.status == 0:
                    page.over.wait()
                    return
                self.send_response(page.status(len(page.paths)) if callable(page.status) else page.status)
                self.send_header("location", "/elsewhere")
                self.end_headers()

            def log_message(self, *_):
                pass

        self.server = ThreadingHTTPServer((host, 0), Handler)
        self.address = f"{host}:{self.server.server_address[1]}"
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def remove(self):
        self.over.set()
        self.server.shutdown()
        self.server.server_close()


def listed(endpoint, name):
    done = dctl(endpoint, "services", "list", "--name", name, "-o", "json")
    return done.json() if done.code == 0 else None


def until(endpoint, name, health, reason=""):
    wait_for(f"{name} is {health} {reason}", lambda: [
        (p["state"], p["health"], reason in p["reason"]) for p in listed(endpoint, name) or ()]
        == [("running", health, True)], 90)


def register(endpoint, name, *words):
    """A new cluster takes a moment to agree on its version."""
    return wait_for(f"{name} registered",
                    lambda: dctl(endpoint, "services", "register", name, *words).out.strip())
