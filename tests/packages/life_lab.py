"""A project whose programs keep numbers in their data directories, for tests of a machine's life."""
import json

import yaml
from lab import ADDRESSES

PORTS = {"plain": (8090, 8092), "sql": (8094, 8096)}
SETUP = "dctl setup production --packages ."
SETTINGS = "RESTIC_REPOSITORY=sftp:root@workstation:/root/repository\nRESTIC_PASSWORD=sesame\n"
# GET /N stores the number, and every request lists all. The first file appears with the first number.
PROGRAM = r'''
import os, socket, sqlite3, sys
os.chdir(os.environ["DRAFT_SERVICE_DATA_DIRECTORY"])
def plain(new):
    if new:
        with open("numbers", "a") as file:
            print(new, file=file)
    return [int(line) for line in open("numbers")] if os.path.exists("numbers") else []
def sql(new):
    with sqlite3.connect("numbers.db") as db:
        db.execute("CREATE TABLE IF NOT EXISTS t (n integer)")
        db.execute("INSERT INTO t SELECT ?1 WHERE ?1 != ''", [new])
        return [n for n, in db.execute("SELECT n FROM t")]
server = socket.create_server((os.environ["HOST"], int(os.environ["PORT"])))
while True:
    try:
        with server.accept()[0] as client:
            client.settimeout(5)
            new = client.recv(4096).decode().split()[1].split("/")[-1]
            client.sendall(f"HTTP/1.0 200 OK\r\n\r\n{globals()[sys.argv[1]](new)}\n".encode())
    except (OSError, IndexError):
        pass
'''


def make_project(site, services=tuple(PORTS), isolate=True):
    site.operator("rm -rf app dist repository production-ca.pem; mkdir app")
    (site.home / "app/main.py").write_text(PROGRAM)
    (site.home / "backup.env").write_text(SETTINGS, "utf-8-sig", newline="\r\n")  # as Windows saves it
    environment = {"isolate": isolate, "hosts": {"n1": "root@n1"}, "services": {
        name: {"directory": "app", "command": f"python3 -IS main.py {name}", "route": f"/{name}/",
               "ports": list(PORTS[name]), "machines": ["n1"], "overlap": "auto",
               "watch": "0s", "drain": "1s"}
        for name in services}}
    write_environment(site, environment)


def read_environment(site):
    return yaml.safe_load((site.home / "draft.yaml").read_text())["environments"]["production"]


def write_environment(site, environment):
    (site.home / "draft.yaml").write_text(
        yaml.safe_dump({"name": "life", "environments": {"production": environment}}, sort_keys=False))


def ask(site, machine, service, new=""):
    """The numbers of each instance on the machine. It calls their own ports, which no proxy hides."""
    urls = " ".join(f"http://{ADDRESSES[machine]}:{port}/{new}" for port in PORTS[service])
    printed = site.machines[machine].sh(f"curl -s -m 20 {urls} || true")
    return [json.loads(line) for line in printed.splitlines()]
