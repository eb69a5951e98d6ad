#!/usr/bin/python3
"""The guides' commands for `backup.dump` and `backup.load`, as they are printed, against real servers.

tests/packages/dumps.py has the backup and the restore around them."""
import os
import re
import shlex
from pathlib import Path

import lib  # noqa: F401
import postgres_server
import yaml
from e2e import ALL, check, main, processes, run
from mysql_server import Mysql

ORDERS = "CREATE TABLE orders (id int PRIMARY KEY, state text); INSERT INTO orders VALUES (1, 'good')"
MIGRATION = """CREATE TABLE refunds (id int, FOREIGN KEY (id) REFERENCES orders (id));
               UPDATE orders SET state = 'spoiled'"""
EXTENSION = "CREATE EXTENSION IF NOT EXISTS pg_buffercache"  # it needs a superuser


class Commands:
    def __init__(self, running, page, program, environment):
        text = Path(processes.SOURCE, "docs/guide", page).read_text()
        blocks = re.findall(r"```yaml\n(.*?)```", text, re.S)
        [block] = [block for block in blocks if f"dump: {program}" in block]
        [self.scripts] = [keys["backup"] for keys in yaml.safe_load(block).values() if "backup" in keys]
        self.file, self.environment = Path(running.directory("dump"), "dump"), environment

    def run(self, name, redirection):
        script = f"exec {redirection}{shlex.quote(str(self.file))}; {self.scripts[name]}"
        return run(["bash", "-ceo", "pipefail", script], env=self.environment, seconds=120)

    def succeed(self, name):
        done = self.run(name, ">" if name == "dump" else "<")
        check(done.code == 0, f"`{name}` succeeds {done.err if done.code != 0 else ''}")


def postgres_returns_to_its_dump(running):
    pg = running.add(postgres_server.Postgres())
    environment = {**pg.environment(), "PGUSER": "drasi",
                   "PATH": f"{postgres_server.BIN}:{os.environ['PATH']}"}
    example = Commands(running, "any-program.md", "pg_dump", environment)
    guide = Commands(running, "backup-restore.md", "pg_dump", {**environment, "PGDATABASE": "shop"})

    def read_state():
        return pg.sql("SELECT state FROM orders;"
                      "SELECT tablename FROM pg_tables WHERE tableowner = user").split()

    pg.sql(f"{ORDERS}; SELECT lo_from_bytea(0, 'a large object')")
    pg.sql("ALTER SCHEMA public OWNER TO drasi", "postgres")
    example.succeed("dump")
    pg.sql(MIGRATION)
    example.succeed("load")
    check(read_state() == ["good", "orders"], "a later migration is undone, also in a schema of the user's")

    pg.sql(f"ALTER SCHEMA public OWNER TO pg_database_owner; {EXTENSION}", "postgres")
    guide.succeed("dump")
    whole = guide.file.read_bytes()
    pg.sql(MIGRATION)
    guide.file.write_bytes(whole[:whole.index(b"large object")])  # pg_dump 17 ends with unused bytes
    check(guide.run("load", "<").code != 0 and "spoiled" in read_state(), "a load that fails changes nothing")
    guide.file.write_bytes(whole)
    guide.succeed("load")
    check(read_state() == ["good", "orders"], "the migration is undone beside an extension")

    pg.sql("DROP DATABASE shop; CREATE DATABASE shop OWNER drasi", "postgres", "postgres")
    pg.sql(EXTENSION, "postgres")
    guide.succeed("load")
    check(read_state() == ["good", "orders"], "a new database gets the rows")


def mysql_returns_to_its_dump(running):
    db = Mysql(running)
    db.sql(f"CREATE USER shop IDENTIFIED BY 'hush'; GRANT ALL ON shop.* TO shop; {ORDERS}")
    guide = Commands(running, "backup-restore.md", "mysqldump",
                     {"MYSQL_HOST": "127.0.0.1", "MYSQL_TCP_PORT": str(db.port), "MYSQL_PWD": "hush"})
    guide.succeed("dump")
    for accident in MIGRATION, "DROP DATABASE shop":
        db.sql(accident)
        guide.succeed("load")
        check(db.sql("SELECT state FROM orders; SHOW TABLES").split() ==
              ["state", "good", "Tables_in_shop", "orders"], "the database is as it was saved")


main(postgres_returns_to_its_dump, *[mysql_returns_to_its_dump] * ALL)
