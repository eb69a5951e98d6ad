"""PostgreSQL in a temporary cluster, with the database `shop` of the role `drasi`.

Its programs are those in $PGBIN, or else Debian's.
"""
import atexit
import glob
import json
import os
import re
import shutil
import signal
import subprocess
import tempfile

from e2e import Failed, processes, run, wait_for

PASSWORD = "it's a \\ secret"
ROOT = os.geteuid() == 0  # PostgreSQL refuses to run as root
AS_OWNER = ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups"] if ROOT else []


def directory():
    path = tempfile.mkdtemp(prefix="draft-postgres-") if ROOT else processes.workdir("postgres")
    if ROOT:
        shutil.chown(path, "nobody")
    atexit.register(processes.rmtree, path)
    return path


def must(argv, **options):
    done = run(argv, cwd="/", seconds=180, **options)
    if done.code != 0:
        raise Failed(f"{argv[0]}: {done.err}")
    return done.out


def programs():
    """An installation that `nobody` cannot reach, as below /root, is copied."""
    path = os.path.realpath(os.environ.get("PGBIN") or max(glob.glob("/usr/lib/postgresql/*/bin")))
    if not os.path.exists(f"{path}/postgres"):
        raise Failed(f"there is no PostgreSQL in {path}")
    if not ROOT or run([*AS_OWNER, "test", "-x", f"{path}/postgres"], cwd="/").code == 0:
        return path
    copy = directory()
    must(["cp", "-a", *(f"{path}/../{part}" for part in ("bin", "lib", "share")), copy])
    return f"{copy}/bin"


BIN = programs()
BUILD = must([f"{BIN}/postgres", "--version"])
VERSION = int(re.search(r"\d+", BUILD)[0])
INITDB = [*AS_OWNER, f"{BIN}/initdb", "--no-sync", "--no-locale", "-E", "UTF8", "-U", "postgres",
          "--wal-segsize=1", "-A", "md5"]


def initdb(target):
    path = directory()
    with open(f"{path}/password", "w", encoding="ascii") as f:
        f.write(PASSWORD)
    os.chmod(f"{path}/password", 0o644)
    must([*INITDB, f"--pwfile={path}/password", f"{path}/data"])
    must(["mv", f"{path}/data", target])


def empty_cluster():
    inputs = (BUILD, PASSWORD, [word.removeprefix(BIN) for word in INITDB])
    return processes.shared("initdb", inputs, initdb) + "/data"


class Postgres:
    def __init__(self, standby_of=None, **settings):
        self.directory, self.port = directory(), processes.free_port()
        self.data = f"{self.directory}/data"
        self.settings = {"wal_level": "logical", "fsync": "off", "shared_buffers": "16MB",
                         "listen_addresses": "127.0.0.1", "unix_socket_directories": "",
                         "wal_keep_size": "64MB", **settings}
        if standby_of:
            must([*AS_OWNER, f"{BIN}/pg_basebackup", "--no-sync", "-R", "-c", "fast", "-U",
                  "postgres", "-D", self.data], env=standby_of.environment())
            self.start()
            return
        must(["cp", "-a", empty_cluster(), self.data])
        self.start()
        self.sql(f"CREATE ROLE drasi LOGIN REPLICATION PASSWORD $${PASSWORD}$$;"
                 "CREATE DATABASE shop OWNER drasi STRATEGY file_copy", "postgres", "postgres")

    def environment(self):
        return {"PGHOST": "127.0.0.1", "PGPORT": str(self.port), "PGPASSWORD": PASSWORD,
                "PGCLIENTENCODING": "UTF8", "PGSSLMODE": "disable", "PGGSSENCMODE": "disable"}

    def start(self, **settings):
        self.settings.update(settings, port=self.port)
        self.server = processes.Server(
            [*AS_OWNER, f"{BIN}/postgres", "-D", self.data,
             *(f"--{key}={value}" for key, value in self.settings.items())],
            cwd="/", log=f"{self.directory}/log")
        wait_for("PostgreSQL", lambda: run([f"{BIN}/pg_isready"], env=self.environment()).code == 0,
                 120, 0.05)

    def stop(self):
        if self.server.stop(signal.SIGINT, 60) != 0:
            raise Failed(f"PostgreSQL did not shut down: {self.server.tail()}")

    def crash(self):
        self.server.stop(signal.SIGQUIT)

    def restart(self, **settings):
        self.stop()
        self.start(**settings)

    def sql(self, text, user="drasi", database="shop"):
        return must([f"{BIN}/psql", "-XqAt", "-v", "ON_ERROR_STOP=1", "-U", user, database],
                    stdin=text, env=self.environment()).strip()

    def rows(self, select):
        return json.loads(self.sql(f"SELECT coalesce(json_agg(r), '[]') FROM ({select}) r"))

    def properties(self, **more):
        """Of a source or reaction. The secret is that of `secret_store`."""
        return {"host": "127.0.0.1", "port": self.port, "database": "shop", "user": "drasi",
                "password": {"kind": "Secret", "name": "files", "key": "shop"}, **more}

    def remove(self):
        self.crash()
        processes.rmtree(self.directory)


class Session:
    """A psql that has run `text`, and keeps its transaction and its locks until it is removed."""

    def __init__(self, pg, text):
        self.process = subprocess.Popen(
            [f"{BIN}/psql", "-XqAt", "-v", "ON_ERROR_STOP=1", "-U", "drasi", "shop"], cwd="/",
            env=pg.environment(), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.process.stdin.write(f"{text}; SELECT 'pid ' || pg_backend_pid();\n")
        self.process.stdin.flush()
        self.pid = next(int(line[4:]) for line in self.process.stdout if line.startswith("pid "))

    def remove(self):
        if self.process.poll() is None:
            self.process.communicate(timeout=60)


def pgbouncer(running, pg):
    """The port of a pooler in transaction mode, which uses its connections in turn."""
    place, port = directory(), processes.free_port()
    for name, text in (("users", f'"drasi" "{PASSWORD}"\n'), ("ini", (
            f"[databases]\nshop = host=127.0.0.1 port={pg.port}\n[pgbouncer]\nlisten_addr = 127.0.0.1\n"
            f"listen_port = {port}\nunix_socket_dir =\nauth_type = md5\nauth_file = {place}/users\n"
            "pool_mode = transaction\ndefault_pool_size = 3\nserver_round_robin = 1\n"))):
        with open(f"{place}/{name}", "w", encoding="ascii") as f:
            f.write(text)
        os.chmod(f"{place}/{name}", 0o644)
    running.add(processes.Server([*AS_OWNER, "/usr/sbin/pgbouncer", f"{place}/ini"], cwd="/",
                                 log=f"{place}/log"))
    return port


def secret_store(running, name="files", text=PASSWORD):
    """The flag of a store with the secret `shop`."""
    path = running.directory("secrets")
    with open(os.open(f"{path}/shop", os.O_CREAT | os.O_WRONLY, 0o600), "w", encoding="ascii") as f:
        f.write(text + "\n")
    return f"--secrets.{name}.url=file://{path}"
