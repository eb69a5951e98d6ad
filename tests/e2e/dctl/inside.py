#!/usr/bin/python3
"""Programs run from inside their release and the platform's image, with TLS, and call a server whose
authority is in the system's store."""
import http.client
import http.server
import json
import os
import shutil
import ssl
import threading
from pathlib import Path

import lib  # noqa: F401
import hosts
from certificates import Authority
from e2e import check, dctl, dctl_ok, main, processes, run, wait_for

hosts.enter()
BUILD, MOZILLA = Path(os.environ["DRAFT_BUILD"]), "/usr/share/ca-certificates/mozilla"


class Hook(http.server.BaseHTTPRequestHandler):
    def answer(self):
        self.server.bodies.append(self.rfile.read(int(self.headers.get("content-length", 0))))
        self.send_response_only(200)
        self.send_header("WebHook-Allowed-Origin", "*")
        self.send_header("Content-Length", "0")
        self.end_headers()

    do_GET = do_POST = do_OPTIONS = answer


def serve(authority):
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Hook)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*authority.issue("hook", "IP:127.0.0.1"))
    server.socket, server.bodies = context.wrap_socket(server.socket, server_side=True), []
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server


def unpack(work, described):
    """The root of the image that dctl release makes of this description."""
    (work / "chassis-release").mkdir()
    (work / f"chassis-release/{described['name']}.release.json").write_text(json.dumps(described))
    dctl_ok(None, "release", "--from=.", cwd=work, seconds=280)
    (work / "root").mkdir()
    for layer in run(["skopeo", "inspect", f"oci:{work}/dist:{described['name']}"]).json()["Layers"]:
        hosts.shell(f"tar -x --no-same-owner -f {work}/dist/blobs/{layer.replace(':', '/')} -C {work}/root")
    return work / "root"


class World:
    """The platform's own authority, and a public one that this mount namespace has in its store."""

    def __init__(self, running, described):
        self.running, self.work = running, Path(running.directory("inside"))
        self.own, self.public = Authority(self.work, "own"), Authority(self.work, "public")
        self.own.issue("operator", "IP:127.0.0.1")
        hosts.shell(f"ip link set lo up; mount -n -t tmpfs store {MOZILLA}; cp {self.public.ca} {MOZILLA}")
        self.root = unpack(self.work, described)
        shutil.copytree(self.own.directory, self.root / "tls")

    def start(self, program, *flags, mounts=()):
        """On a read-only root."""
        tls = {"CA": "ca.pem", "CERTIFICATE": "operator.pem", "KEY": "operator.key"}
        env = [w for k, v in tls.items() for w in ("--setenv", f"DRAFT_SERVICE_NETWORK_TLS_{k}", f"/tls/{v}")]
        return self.running.add(processes.Server(
            ["bwrap", "--unshare-user", "--uid", "65532", "--gid", "65532", "--unshare-pid",
             "--die-with-parent", "--ro-bind", str(self.root), "/", "--proc", "/proc", "--dev", "/dev",
             "--bind", self.running.directory("data"), "/data", *mounts, "--chdir", "/", "--clearenv", *env,
             f"/usr/bin/{program}", "--service.network.operators=operator", "--service.network.admin_port=0",
             *flags], log=f"{self.work}/{program}.log"))

    def get(self, port, path):
        connection = http.client.HTTPSConnection("127.0.0.1", port, timeout=30,
                                                 context=ssl.create_default_context(cafile=self.own.ca))
        try:
            connection.request("GET", path)
            answer = connection.getresponse()
            return answer.read().decode() if answer.status == 200 else None
        except OSError:
            return None


def a_service_works_as_where_it_was_built(running):
    world = World(running, json.loads((BUILD / "chassis-release/packed.release.json").read_text()))
    servers = [serve(a) for a in (world.public, world.own, Authority(world.work, "unknown"))]
    # Under systemd, /etc is the machine's, and its links lead into a /usr that is the release's.
    hosts.shell(f"""mkdir {world.work}/certs; cd {world.work}/certs
                    ln -s {MOZILLA}/ca.pem .; openssl rehash .; cp ca.pem ca-certificates.crt""")
    for port, mounts in ((8090, []), (8092, ["--ro-bind", f"{world.work}/certs", "/etc/ssl/certs"])):
        box = world.start("packed", f"--service.network.bind_port={port + 1}",
                          f"--service.network.http_port={port}", mounts=mounts)
        wait_for("the service", lambda: not box.alive() or world.get(port, "/readyz"))
        check(box.alive(), f"SQLite has made a large index {'' if box.alive() else box.tail()}")
        said = [world.get(port, f"/fetch/{server.server_port}") for server in servers]
        check(said[:2] == ["reached"] * 2 and "certificate" in said[2], f"both authorities, no other: {said}")
        check(world.get(port, "/text") == "a locale and converters", "libc finds its data")


def the_image_delivers_to_a_public_webhook(running):
    described = json.loads((BUILD / "image/chassis-release/draft.release.json").read_text())
    programs = [path for path in described["programs"] if path.endswith(("/blueprint", "/catalyst"))]
    world = World(running, described | {"programs": programs, "plugins": [], "modules": []})
    hook, operator = serve(world.public), world.own.client("operator")
    world.start("blueprint")
    world.start("catalyst", "--service.entrypoint=https://127.0.0.1:2221")
    by_registry = {"DRAFT_ENDPOINT": "127.0.0.1:2221"}
    wait_for("Catalyst", lambda: dctl(None, "streams", "list", *operator, env=by_registry).code == 0)
    for line in ("streams create orders --take type=order",
                 f"groups create orders/hook --push https://127.0.0.1:{hook.server_port}/",
                 'events produce --type order {"item":"tea"}'):
        dctl_ok(None, *line.split(), *operator, env=by_registry)
    check(wait_for("the event", lambda: any(b"tea" in body for body in hook.bodies)), "it has arrived")


def libraries_are_those_that_the_loader_chooses(running):
    """Both the program and its first library need libword, and each has its own in its run path."""
    work = Path(running.directory("libraries"))
    hosts.shell(f"""cd {work}; mkdir own other
        for n in own other; do
            echo "char *word(void) {{ return \\"$n\\"; }}" | cc -shared -fPIC -xc - -o $n/libword.so
        done
        cc -shared -xc /dev/null -o own/libdeep.so
        link="-Wl,--no-as-needed,--disable-new-dtags -Lown"
        cc -shared -xc /dev/null -o own/libfirst.so $link -lword -ldeep -Wl,-rpath,{work}/other
        echo 'char *word(void); int puts(const char *); int main(void) {{ puts(word()); }}' |
            cc -xc - -o door $link -lfirst -lword -Wl,-rpath,{work}/own""")
    root = unpack(work, {"name": "door", "program": f"{work}/door"})
    inside = run(["bwrap", "--ro-bind", str(root), "/", "/usr/bin/door"]).out
    check(inside == run([f"{work}/door"]).out == "own\n", f"in the release it prints {inside}")
    check(not list(root.glob("usr/lib/*/gconv")), "a program without iconv gets no converters")
    config = run(["skopeo", "inspect", "--config", f"oci:{work}/dist:door"]).json()
    check(config["created"] == config["config"]["Labels"]["org.opencontainers.image.created"], "it is dated")


main(a_service_works_as_where_it_was_built, the_image_delivers_to_a_public_webhook,
     libraries_are_those_that_the_loader_chooses)
