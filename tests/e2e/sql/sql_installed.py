#!/usr/bin/python3
"""A service outside the tree finds the engines, and CMake finds its migrations."""
import contextlib
import os
import shlex
import sqlite3

import lib  # noqa: F401
import installed
from e2e import check, main, release_only, run

FILES = {
    "CMakeLists.txt": """cmake_minimum_required(VERSION 3.25)
project(tiny C)
find_package(chassis REQUIRED)
chassis_service(NAME tiny SOURCES tiny.c MIGRATIONS "my steps")
""",
    "tiny.c": """#include <chassis/chassis.h>
int main(int argc, char **argv)
{
    struct chassis *c = chassis_new("tiny", argc, argv);
    chassis_database(c, "main");
    chassis_database(c, "archive");
    return chassis_run(c);
}
""",
    "my steps/0001_größe und form.sql": "\ufeffCREATE TABLE a (b text);\r\n",
    "my steps/archive/0001_old.SQL": "CREATE TABLE old (b text);",
    "my steps/0001_a.sql~": "wrong", "my steps/._0001_a.sql": "wrong", "my steps/README.md": "wrong",
}


def write(path, text):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "w", encoding="utf-8", newline="") as f:
        f.write(text)


def tables_after(program, work):
    done = run([program, "--migrate"], cwd=work)
    check(done.code == 0, f"it migrates{done.err if done.code else ''}")
    found = []
    for name in ("main", "archive"):
        with contextlib.closing(sqlite3.connect(f"{work}/data/{name}.sqlite")) as db:
            found += [f"{name}.{row[0]}" for row in db.execute(
                "SELECT name FROM sqlite_master WHERE type = 'table' AND name NOT LIKE 'draft%'")]
    return found


@release_only("the installed library would need the sanitizers")
def with_cmake_and_pkg_config(running):
    work = running.directory("tiny")
    prefix, source = installed.install(work), f"{work}/my project"
    for name, text in FILES.items():
        write(f"{source}/{name}", text)
    out = installed.build(source, prefix, f"{source}/build")
    check(tables_after(f"{out}/tiny", work) == ["main.a", "archive.old"], "each database has its files")
    write(f"{source}/my steps/0002_more.sql", "CREATE TABLE more (b text);")
    installed.cmake("--build", out)
    check("main.more" in tables_after(f"{out}/tiny", work), "a build notices a new file")
    flags = run(["sh", "-c", 'PKG_CONFIG_PATH=$(dirname "$(find "$0" -name chassis.pc)")'
                 " pkg-config --cflags --libs chassis", prefix], seconds=300).out
    done = run(["cc", "tiny.c", "-o", "plain", *shlex.split(flags)], cwd=source, seconds=300)
    check(done.code == 0, f"pkg-config builds it{done.err}")
    tables_after(f"{source}/plain", work)


main(with_cmake_and_pkg_config)
