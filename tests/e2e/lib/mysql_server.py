"""MariaDB in a temporary directory, with the database `shop` and the user `drasi`.

With $MYSQLBIN it is the MySQL in that directory.
"""
import os
import signal

import drasi
from consumers import becomes, says
from e2e import Failed, processes, run, wait_for

BIN = os.environ.get("MYSQLBIN")
PASSWORD = "it is a secret"
SMALL = ["--innodb-buffer-pool-size=16M", "--innodb-flush-log-at-trx-commit=2", "--skip-performance-schema",
         "--innodb-use-native-aio=0", *["--user=root"] * (os.geteuid() == 0),
         *(["--innodb-redo-log-capacity=16M", "--skip-mysqlx", "--innodb-flush-method=nosync",
            "--innodb-doublewrite=OFF"] if BIN else ["--innodb-log-file-size=8M"])]


def must(argv, **options):
    done = run(argv, seconds=300, **options)
    if done.code != 0:
        raise Failed(f"{argv[0]}: {done.err[-1000:]}")
    return done.out


def list_options(directory):
    return ["--no-defaults", f"--datadir={directory}/data", f"--tmpdir={directory}", *SMALL]


def make_empty_data(program):
    """Tests share them. They have no UUID, so each server makes its own."""
    def initialize(out):
        must([program, *list_options(out), "--initialize-insecure"] if BIN else
             ["mariadb-install-db", *list_options(out), "--auth-root-authentication-method=normal",
              "--skip-test-db", "--force"])
        must(["rm", "-f", f"{out}/data/auto.cnf"])
    return processes.shared("mysql", (program, os.stat(program).st_mtime_ns, SMALL), initialize) + "/data"


class Mysql:
    def __init__(self, running, *flags):
        self.directory, self.port = running.directory("mysql"), processes.free_port()
        self.program = f"{BIN}/mysqld" if BIN else "/usr/sbin/mariadbd"
        self.common = list_options(self.directory)
        must(["cp", "-a", "--sparse=always", make_empty_data(self.program), self.directory])
        self.start(*flags)
        running.add(self)
        self.sql(f"""SET sql_log_bin = 0;
            CREATE DATABASE shop CHARACTER SET utf8mb4; CREATE USER drasi IDENTIFIED BY '{PASSWORD}';
            GRANT SELECT ON shop.* TO drasi;
            GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO drasi""", "mysql")

    def start(self, *flags):
        self.server = processes.Server(
            [self.program, *self.common, f"--port={self.port}", "--bind-address=127.0.0.1", "--socket=socket",
             "--log-bin=log", "--binlog-format=ROW", "--sync-binlog=0", *flags],
            log=f"{self.directory}/log")
        wait_for("the database", lambda: run(self.client("mysql"), "").code == 0, 180, 0.2)

    def client(self, database="shop"):
        return ["mariadb", "--no-defaults", "-h127.0.0.1", f"-P{self.port}", "-uroot", "--batch",
                "--comments", "--default-character-set=utf8mb4", database]

    def sql(self, text, database="shop"):
        return must(self.client(database), stdin=text)

    def rows(self, select):
        """Of integers, nulls and plain texts."""
        names, *lines = [line.split("\t") for line in self.sql(select).splitlines()] or [[]]
        return [{name: None if text == "NULL" else int(text) if text.lstrip("-").isdigit() else text
                 for name, text in zip(names, line)} for line in lines]

    def properties(self, **more):
        """The secret is that of `secret_store`."""
        return {"host": "127.0.0.1", "port": self.port, "database": "shop", "user": "drasi",
                "password": {"kind": "Secret", "name": "files", "key": "shop"}, **more}

    def remove(self):
        self.server.stop(signal.SIGKILL)


def secret_store(running, **secrets):
    path = running.directory("secrets")
    for name, text in {"shop": PASSWORD, **secrets}.items():
        with open(os.open(f"{path}/{name}", os.O_CREAT | os.O_WRONLY, 0o600), "w", encoding="ascii") as f:
            f.write(text + "\n")
    return f"--secrets.files.url=file://{path}"


class Shop:
    """A database with a Drasi, whose source `shop` follows it."""

    def __init__(self, db, rest):
        self.db, self.rest, self.sql, self.selects = db, rest, db.sql, {}

    def source(self, *tables, **more):
        self.rest.source("shop", "MySQL", **self.db.properties(tables=tables, **more))

    def query(self, name, text, select):
        self.rest.query(name, text, ["shop"])
        self.selects[name] = select

    def agrees(self, statements, text, name="q"):
        self.sql(statements)
        becomes(lambda: self.rest.rows(name), drasi.ordered(self.db.rows(self.selects[name])), text)

    def says(self, words):
        says(self.rest, "sources", "shop", words)

    def logged(self, words):
        return self.rest.node.output().count(words)
