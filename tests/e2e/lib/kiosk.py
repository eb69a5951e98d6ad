"""The service of tests/e2e/kiosk with a folder of its own, and its clients."""
import contextlib
import http.client
import json
import os
import re
import shutil
import subprocess
from pathlib import Path
from urllib.parse import unquote

from certificates import Authority
from e2e import check, processes, wait_for
from visiting import Program


def same(actual, expected, what):
    check(actual == expected,
          what if actual == expected else f"{what}: {actual!r:.900} is not {expected!r:.900}")


class Kiosk:
    def __init__(self, running, flags=(), tls=False, **env):
        self.running, self.scratch = running, Path(running.directory("kiosk"))
        self.folder = self.scratch / "web"
        self.folder.mkdir()
        flags = ["--service.limits.wait=0s", *flags]
        if tls:
            certificate, key = Authority(str(self.scratch)).issue("kiosk", "IP:127.0.0.1")
            flags += [f"--service.network.tls.certificate={certificate}", f"--service.network.tls.key={key}"]
        self.service = running.add(processes.service("kiosk", flags, env={"KIOSK": str(self.folder), **env}))
        self.port = self.service.spawn().listening().ports["http"]
        self.pid = self.service.server.pid
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.port}"

    def put(self, name, content):
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)
        return path

    def put_zeros(self, name, size):
        os.truncate(self.put(name, b""), size)
        return self.folder / name

    def connect(self):
        return http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)

    def ask(self, path, body=None, method=None, **headers):
        """The answer, with its `body`."""
        with contextlib.closing(self.connect()) as connection:
            connection.request(method or ("GET" if body is None else "POST"), path, body,
                               {name.replace("_", "-"): value for name, value in headers.items()})
            answer = connection.getresponse()
            answer.body = answer.read()
            return answer

    def start_curl(self, path, *options):
        return Program(self.running, ["curl", "-skm300", "--noproxy", "*", *options, self.url + path],
                       stdout=subprocess.PIPE, cwd=self.scratch, bufsize=0)

    def curl(self, path, *options):
        """Its exit code and output."""
        curl = self.start_curl(path, *options)
        output = curl.stdout.read()
        return curl.wait(), output

    def browse(self, script):
        """Runs the body of an async function on a page in Chromium, and returns its result. The script's
        load(start) returns the document that start(frame) has brought into a frame."""
        self.put("test.js", """
            const frame = document.querySelector("iframe");
            const load = (start) => new Promise((done) => {
              frame.onload = () => done(frame.contentDocument);
              start(frame);
            });
            const result = await (async () => { SCRIPT })().catch(String);
            console.log(`<<${encodeURIComponent(JSON.stringify(result))}>>`);
        """.replace("SCRIPT", script).encode())
        self.put("test.html", b"<iframe name=frame></iframe><script type=module src=test.js></script>")
        console = self.scratch / "console"
        with console.open("w") as output:
            Program(self.running, [
                shutil.which("chromium-headless-shell") or "chromium", "--headless", "--no-sandbox",
                "--disable-gpu", "--disable-software-rasterizer", "--no-proxy-server",
                "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--ignore-certificate-errors",
                "--enable-logging=stderr", "--disable-background-networking", "--remote-debugging-port=0",
                f"--user-data-dir={self.scratch}/browser", f"{self.url}/web/test.html"], stderr=output)
        found = wait_for("Chromium's result", lambda: re.search("<<(.*)>>", console.read_text()), 200, 0.1)
        return json.loads(unquote(found[1]))

    def read_status(self, name):
        return int(Path(f"/proc/{self.pid}/status").read_text().split(f"\n{name}:")[1].split()[0])

    def count_open_files(self):
        n = 0
        for link in Path(f"/proc/{self.pid}/fd").iterdir():
            with contextlib.suppress(OSError):
                n += os.readlink(link).startswith(os.path.realpath(self.folder))
        return n


def each_wire(running):
    """Yields a kiosk, curl's option for a version of HTTP, and a name for both."""
    for tls in False, True:
        kiosk = Kiosk(running, tls=tls)
        for version in "--http1.1", "--http2" if tls else "--http2-prior-knowledge":
            yield kiosk, version, version + " with TLS" * tls
