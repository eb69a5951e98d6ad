#!/usr/bin/env python3
"""Rules of the code that the compiler does not know.

check.py CHECK [ROOT]     one of the functions below named check_CHECK; 0 = nothing found
check.py self             plants one violation of every kind in a temporary tree and expects each
                          to be reported: a check that cannot fail is worth nothing
"""
from __future__ import annotations

import email.utils
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Iterator
from datetime import datetime
from pathlib import Path
from typing import Any

import cached

PRODUCT = ("chassis", "services", "tools", "examples")
CLANG_FORMAT = 14  # Debian 12's; other versions break lines elsewhere
FILE_LINES_MAX = 600
FUNCTION_LINES_MAX = 70
CHANGELOG_COLUMNS_MAX = 80  # lintian's
CHANGELOG_HEAD = re.compile(r"draft \((\d+(?:\.\d+)*)\) [a-z-]+; urgency=(?:low|medium|high)")
CHANGELOG_TRAILER = re.compile(
    r" -- [^<>]+ <[^<>@ ]+@[^<>@ ]+\.\w+>  (\w{3}, \d\d \w{3} \d{4} \d\d:\d\d:\d\d [+-]\d{4})")

# Which folder or file (a regular expression on the path) may include an outside header.
OUTSIDE = {
    r"uv(/|\.h)": r"chassis/(loop/|testing/kit/uv\.c$)",
    r"lmdb\.h": r"chassis/store/lmdb\w*\.[ch]$",
    r"raft(/|\.h)": r"chassis/consensus/",
    r"grpc/": r"chassis/rpc/grpc/",
    r"openssl/": r"chassis/(auth/|cache/redis/|net/tls|kafka/handshake\.c$)",
    r"hiredis": r"chassis/cache/redis/",
    r"sqlite3\.h": r"chassis/(sql/engines|testing/kit)/sqlite",
    r"sodium\.h|jwt\.h": r"examples/realworld/conduit\.c$",
    r"yaml\.h": r"chassis/config/",
    r"jansson\.h": r"tests/",
    r"llhttp\.h": r"chassis/http/http1/request\.c$",
    r"nats/nats\.h": r"services/catalyst/engines/nats\w*\.[ch]",
    r"librdkafka/rdkafka\.h": r"services/catalyst/engines/kafka\w*\.[ch]|chassis/kafka/connection\.h$",
    r"mysql\.h|mariadb_rpl\.h": r"services/drasi/mysql/connection\.c$",
    r"mosquitto\.h": r"chassis/mqtt/client\.c$",
    r"curl/": r"chassis/fetch/",
    r"libpq-fe\.h": r"services/drasi/postgres/connection\.c$|chassis/sql/engines/postgres",
    r"nghttp2/": r"chassis/http/(http2/|lines/|protocols/(session_memory|varying))|tests/",
    r"wslay/": r"chassis/websocket/frames\.c$",
    r"zlib\.h": r"chassis/http/protocols/gzip\.c$",
    r"pb(_\w+)?\.h": r"chassis/device/",
    r"mbedtls/": r"chassis/device/ports/",
    r"pcre2\.h": r"services/fuse/control_plane/regex\.c$|chassis/proto/pattern\.c$",
    r"protobuf-c/": r"chassis/(proto|codegen)/|chassis/include/chassis/short_names\.h$",
}
# Only generated headers include these, and so they may use protobuf-c as those do.
BESIDE_GENERATED = ("chassis/include/chassis/short_names.h", "chassis/include/chassis/well_known.h")
STANDARD = re.compile(
    r"^(assert|ctype|errno|inttypes|limits|stdarg|stdbool|stddef|stdint|stdio|stdlib|string|time)\.h$")
INCLUDE = re.compile(r'^\s*#\s*include\s+([<"])([^>"]+)[>"]')
MODULE = re.compile(r"chassis_module\s*\(\s*NAME\s+(\w+)\s+LAYER\s+(\d+)", re.S)
WORDS = re.compile(r"\b(TODO|FIXME|XXX)\b|\bstub\b|\bplaceholder\b(?!=)|\bnot yet implemented\b", re.I)
SLEEP = re.compile(r"\b(sleep|usleep|nanosleep)\b *\(|^ *sleep [0-9]")
# Servers of tests that have to pause because their contract says so (interval_us of grpc.testing), or
# because they stand for a handler that blocks, a slow proxy or a slow reader.
MAY_PAUSE = ("tests/packages/real/web/jobs.py",  # a deployed job, whose work is to take time
             "tests/bench/overload/work.h", "tests/e2e/chassis/grpc_port.py",
             "tests/e2e/chassis/slow_readers.py", "tests/e2e/cluster/peers.py",
             "tests/e2e/chassis/visitors.py", "tests/e2e/lib/visiting.py", "tests/e2e/sockets/main.c",
             "tests/interop/server/test_service.c", "tests/integration/serving/service.c",
             "tests/e2e/teller_service.c")
RELEASED = re.compile(r"tests/compat/[0-9a-f]{7}/")  # users' programs, kept as they were written
SURVEY = "console/survey/survey.h"  # a library with the rules of findings, which a site applies to itself
GENERATED_MESSAGES = re.compile(r"\.(pb-c|chassis)\.h$|^extension/proto\.h$")
# The files of each service (a regular expression on the path within it) that may know calls, and the
# further ones that may know protobuf because they are clients or write a format. Other services get "".
SHAPES = {
    "": (r"rpc/|(\w+/)?rpc\w*\.[ch]$", r"$"),
    "blueprint": (r"raft\.[ch]$|events\.c$|\w+/(rpc|convert|list|query|synchronize)\.[ch]$", r"$"),
    "catalyst": (r"rpc/", r"sites/(centre|site)/"),
    "console": (r"rpc/", r"traces/|targets/registry\.c$|survey/ask\w*\.[ch]$"),
    "draco": (r"(rpc|rest|agents)/", r"(adapters|hooks|http_json|io|json|objects)/"),
    "drasi": (r"rpc/", r"(connectors|formats)/"),
    "fuse": (r"control_plane/rpc/|xds/rpc\w*\.[ch]$",
             r"xds/|control_plane/(convert/|proxies\.[ch]$)|blueprint/envoys\.[ch]$|local_haproxy\.c$"),
}
WIRING = re.compile(r"services/(\w+/main\.c|fuse/core\.[ch]|catalyst/term\.[ch])$")
CALL = re.compile(r"\bstruct chassis_call\b|\bchassis_call_\w+\(")
BELOW_THE_STEP = re.compile(r'\bchassis_consensus_propose\b|"rpc/deliver\.h"')
BELOW_THE_STEP_FOR_CALLS = re.compile(r"\b(replica_propose|chassis_consensus_read)\(")


def files(root: str, folders: Iterable[str], endings: tuple[str, ...]) -> Iterator[tuple[str, str]]:
    for folder in folders:
        for path, folders_below, names in os.walk(os.path.join(root, folder)):
            folders_below[:] = sorted(f for f in folders_below if f not in ("node_modules", "build"))
            for name in sorted(names):
                if name.endswith(endings):
                    full = os.path.join(path, name)
                    yield os.path.relpath(full, root), full


def lines(full: str) -> list[str]:
    with open(full, encoding="utf-8", errors="replace") as f:
        return f.read().splitlines()


def includes(full: str) -> Iterator[tuple[int, str, str]]:
    for number, line in enumerate(lines(full), 1):
        found = INCLUDE.match(line)
        if found:
            yield number, found.group(1), found.group(2)


def check_outside(root: str) -> Iterator[str]:
    """Every outside library has one module that knows it; public headers know none."""
    for path, full in files(root, PRODUCT, (".c", ".h")):
        public = path.startswith("chassis/include/") and path not in BESIDE_GENERATED
        for number, bracket, header in includes(full):
            if public and not header.startswith("chassis/") and not STANDARD.match(header):
                yield f"{path}:{number}: a public header includes <{header}>"
            for name, allowed in OUTSIDE.items():
                if bracket == "<" and re.match(name, header) and not re.match(allowed, path):
                    yield f"{path}:{number}: only {allowed} may include <{header}>"


def module_layers(root: str) -> dict[str, int]:
    layers = {}
    for _, full in files(root, ["chassis"], ("CMakeLists.txt",)):
        for name, layer in MODULE.findall("\n".join(lines(full))):
            layers[name] = int(layer)
    return layers


def check_layers(root: str) -> Iterator[str]:
    """A module includes headers of lower layers only; services never include one another."""
    layers = module_layers(root)
    for path, full in files(root, PRODUCT, (".c", ".h")):
        top, _, rest = path.partition("/")
        here = rest.split("/")[0]
        for number, bracket, header in includes(full):
            if header.startswith("../"):
                header = os.path.normpath(os.path.join(os.path.dirname(rest), header))
            folder = header.split("/")[0] if "/" in header else None
            if bracket != '"' or folder is None:
                continue
            if top == "chassis":
                if folder in PRODUCT:
                    yield f"{path}:{number}: the chassis includes \"{header}\""
                elif folder in layers and folder != here and here in layers \
                        and layers[folder] >= layers[here]:
                    yield (f"{path}:{number}: {here} (layer {layers[here]}) includes \"{header}\""
                           f" of {folder} (layer {layers[folder]})")
            elif top == "services":
                other = header.split("/")[1] if folder == "services" else folder
                if other != here and os.path.isdir(os.path.join(root, "services", other)) \
                        and other not in layers and header != SURVEY:
                    yield f"{path}:{number}: service {here} includes \"{header}\" of another service"


def parts_of(root: str, readme: str, full: str) -> tuple[list[str], dict[str, str]]:
    """The parts of a README's table "lowest first", and the part of each file below its folder. A part is
    a file's name without its ending, with or without its folder, or `folder/` for all of a folder."""
    table = "\n".join(lines(full)).partition("| part, lowest first |")[2].split("\n\n")[0]
    parts = [part for row in table.splitlines()[2:] for part in re.findall(r"`([\w/]+)`", row.split("|")[1])]
    folder, part_of = os.path.dirname(readme), {}
    for path, _ in files(root, [folder] if parts else [], (".c", ".h")):
        within = os.path.relpath(path, folder)[:-2]
        listed = [part for part in (within.split("/")[0] + "/", within) if part in parts]
        part_of[path] = listed[0] if listed else os.path.basename(within)
    return parts, part_of


NOT_CODE = re.compile(r"""/\*.*?\*/|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])'""", re.S)


def check_order(root: str) -> Iterator[str]:
    """Where a README has a table of parts "lowest first", a part calls only functions of earlier ones, and
    includes only their headers. A module with headers named *_impl.h, or with an internal.h that is no
    part, shares its structs among all parts, so there only the calls count."""
    for readme, full in files(root, PRODUCT, ("README.md",)):
        parts, part_of = parts_of(root, readme, full)
        shared = {path for path, part in part_of.items()
                  if path.endswith("_impl.h") or (part == "internal" and part not in parts)}
        text = {path: NOT_CODE.sub("", "\n".join(lines(os.path.join(root, path)))) for path in part_of}
        defined = {name: part_of[path] for path in part_of if path.endswith(".c") for name in re.findall(
            r"(?m)^(?!static)\w[^;(){}=]*?\b(\w+)\([^;{}]*\)\n\{", text[path])}
        for path, part in part_of.items():
            if path in shared:
                continue
            if part not in parts:
                yield f"{path}: give it a row in the table of {readme}"
                continue
            higher = parts[parts.index(part) + 1:]
            own = re.findall(r"(?m)^static[^;(){}=]*?\b(\w+)\(", text[path])
            for name in sorted(set(re.findall(r"(?<![.>])(?<!struct )\b\w+", text[path])) - set(own)):
                if path.endswith(".c") and defined.get(name) in higher:
                    yield f"{path}: uses {name} of `{defined[name]}`, a higher part in {readme}"
            for number, _, header in includes(os.path.join(root, path)) if not shared else ():
                beside = os.path.join(os.path.dirname(path), header)
                within = part_of.get(beside, part_of.get(f"{os.path.dirname(readme)}/{header}"))
                found = part_of.get(f"{path.split('/')[0]}/{header}", within)
                if found in higher:
                    yield f"{path}:{number}: includes \"{header}\", a higher part in {readme}"


def service_files(root: str) -> Iterator[tuple[str, str, str, str]]:
    """The path, the full path, the service and the path within it."""
    for path, full in files(root, ["services"], (".c", ".h")):
        _, service, within = path.split("/", 2)
        yield path, full, service, within


def own_includes(root: str, full: str, service: str) -> Iterator[tuple[int, str]]:
    """The headers of its own service that a file includes, as paths within the service."""
    top = os.path.join(root, "services", service)
    for number, _, header in includes(full):
        for base in (os.path.dirname(full), os.path.dirname(top)):
            found = os.path.normpath(os.path.join(base, header))
            if found.startswith(top + "/") and os.path.isfile(found):
                yield number, os.path.relpath(found, top)
                break


def check_messages(root: str) -> Iterator[str]:
    """Calls and protobuf stay where SHAPES has them. Models, controllers and codecs know neither."""
    for path, full, service, within in service_files(root):
        calls, messages = SHAPES.get(service, SHAPES[""])
        inner = re.search(r"/(model|controller|codec|record|command)\w*\.[ch]$", path)
        if WIRING.match(path) or (re.match(calls, within) and not inner):
            continue
        for number, line in enumerate(lines(full), 1):
            if CALL.search(line):
                yield f"{path}:{number}: only {calls} may know calls"
        for number, header in own_includes(root, full, service):
            if re.match(calls, header):
                yield f"{path}:{number}: only {calls} may include {header}"
        for number, _, header in includes(full):
            if GENERATED_MESSAGES.search(header) and (inner or not re.match(messages, within)):
                yield f"{path}:{number}: this part may not know protobuf, but includes {header}"


def check_steps(root: str) -> Iterator[str]:
    """Services propose through the kit, and their calls propose and read by replica_step."""
    for path, full, service, within in service_files(root):
        of_calls = re.match(SHAPES.get(service, SHAPES[""])[0], within) \
            and not path.startswith("services/draco/agents/")  # it runs operations, but gets no call
        for number, line in enumerate(lines(full), 1):
            found = BELOW_THE_STEP.search(line) or (of_calls and BELOW_THE_STEP_FOR_CALLS.search(line))
            if found:
                yield f"{path}:{number}: use replica/step.h instead of {found.group().rstrip('(')}"


def check_folders(root: str) -> Iterator[str]:
    """No folders of a service include each other, also not by way of others."""
    uses: dict[str, dict[str, str]] = {}  # folder → the folders that it includes → where
    for path, full, service, within in service_files(root):
        for number, header in own_includes(root, full, service):
            here, there = (f"{service}/{os.path.dirname(p).split('/')[0]}" for p in (within, header))
            if here != there and there != "blueprint/":  # its two APIs share schema.h and machine.h
                uses.setdefault(here, {}).setdefault(there, f"{path}:{number}")
    for here, used in uses.items():
        for there, place in used.items():
            reached = [there]
            for folder in reached:
                reached += [other for other in uses.get(folder, {}) if other not in reached]
            if here in reached:
                yield f"{place}: {here} includes {there}, which needs {here}"


def check_sources(root: str) -> Iterator[str]:
    """A source is compiled by the list of its own folder or of the one above."""
    for path, full in files(root, PRODUCT, ("CMakeLists.txt",)):
        here = os.path.dirname(full)
        for number, line in enumerate(lines(full), 1):
            for word in re.findall(r'[^\s()"]+\.c(?![\w.])', line.split("#")[0]):
                source = re.sub(r"\$\{(CMAKE|PROJECT)_SOURCE_DIR\}", root, word)
                source = re.sub(r"\$\{CMAKE_CURRENT_(SOURCE|LIST)_DIR\}", here, source)
                folder = os.path.dirname(os.path.normpath(os.path.join(here, source)))
                generated = "_BINARY_DIR}" in source
                if not generated and here not in (folder, os.path.dirname(folder)):
                    yield f"{path}:{number}: compiles {word} of another folder: move it, or link its library"


def check_size(root: str) -> Iterator[str]:
    """Files of at most 600 lines, functions of at most 70."""
    for path, full in files(root, PRODUCT, (".c", ".h")):
        text = lines(full)
        if len(text) > FILE_LINES_MAX:
            yield f"{path}: {len(text)} lines, more than {FILE_LINES_MAX}: split it by noun"
        start = None
        for number, line in enumerate(text, 1):
            if line == "{":
                start = number
            elif line == "}" and start is not None:
                if number - start + 1 > FUNCTION_LINES_MAX:
                    yield (f"{path}:{start}: a function of {number - start + 1} lines, more than"
                           f" {FUNCTION_LINES_MAX}")
                start = None


def check_words(root: str) -> Iterator[str]:
    """Product code is finished."""
    for path, full in files(root, PRODUCT, (".c", ".h", ".proto", ".txt", ".cmake")):
        for number, line in enumerate(lines(full), 1):
            if WORDS.search(line):
                yield f"{path}:{number}: unfinished: {line.strip()}"


def check_sleep(root: str) -> Iterator[str]:
    """Tests wait on conditions."""
    endings = (".c", ".h", ".py", ".sh", ".js", ".mjs", ".rb", "run")
    for path, full in files(root, ["tests"], endings):
        if path.startswith("tests/lint/") or path in MAY_PAUSE or RELEASED.match(path):
            continue
        for number, line in enumerate(lines(full), 1):
            if SLEEP.search(line):
                yield f"{path}:{number}: a test that sleeps: {line.strip()}"


def check_cases(root: str) -> Iterator[str]:
    """No end-to-end case is forgotten in its file's call of main()."""
    for path, full in files(root, ["tests"], (".py",)):
        text = "\n".join(lines(full))
        for name in re.findall(r"^def (\w+)\(running\)", text, re.M) if "main(" in text else []:
            if len(re.findall(rf"\b{name}\b", text)) == 1:
                yield f"{path}: '{name}' never runs: add it to main()"


def changelog_entries(path: str, text: list[str]) -> Iterator[str]:
    """Entries have the form of deb-changelog(5), and each is newer than the one below it."""
    versions: list[tuple[int, ...]] = []
    dates: list[datetime] = []
    for number, line in enumerate(text, 1):
        head, trailer = CHANGELOG_HEAD.fullmatch(line), CHANGELOG_TRAILER.fullmatch(line)
        if head and len(versions) == len(dates):
            versions.append(tuple(int(part) for part in head[1].split(".")))
            if len(versions) > 1 and versions[-1] >= versions[-2]:
                yield f"{path}:{number}: the version is not below the one above"
        elif trailer and len(versions) == len(dates) + 1:
            dates.append(email.utils.parsedate_to_datetime(trailer[1]))
            if email.utils.format_datetime(dates[-1]) != trailer[1]:
                yield f"{path}:{number}: write the date as {email.utils.format_datetime(dates[-1])}"
            if len(dates) == 2 and dates[1] >= dates[0]:
                yield f"{path}:{number}: the date is not before that of the newest entry"
        elif line and (not line.startswith("  ") or len(versions) == len(dates)):
            yield f"{path}:{number}: this is no heading, change or trailer in its place"
        elif len(line) > CHANGELOG_COLUMNS_MAX or line != line.rstrip() or "\t" in line:
            yield f"{path}:{number}: over {CHANGELOG_COLUMNS_MAX} columns, a tab, or a blank at the end"
    if len(versions) != len(dates):
        yield f"{path}: the last entry has no trailer"


def check_changelog(root: str) -> Iterator[str]:
    """What dpkg or lintian would refuse in debian/changelog, and its version against the project's."""
    path = "debian/changelog"
    if not Path(root, path).exists():
        return
    text = Path(root, path).read_text(encoding="utf-8").splitlines()
    yield from changelog_entries(path, text)
    project = re.search(r"^project\(\w+ VERSION (\S+)", Path(root, "CMakeLists.txt").read_text("utf-8"), re.M)
    if project is None or not text or f"({project[1]})" not in text[0]:
        yield f"{path}:1: the version is not that of CMakeLists.txt"


def format_stamp(path: str, full: str) -> Path:
    folders = Path(full).parents[:path.count("/") + 1]
    settings = [cached.digest(f"{folder}/{first}clang-format") for folder in folders for first in "._"]
    return cached.stamp(cached.program("clang-format"), settings, path, Path(full).read_bytes())


def check_format(root: str) -> Iterator[str]:
    """clang-format finds nothing to change. Sources that have passed as they are now are left out."""
    stamps = {full: format_stamp(path, full) for path, full in files(root, (*PRODUCT, "tests"), (".c", ".h"))}
    cached.forget_old_stamps()
    sources = [full for full, stamp in stamps.items() if cached.ALL or not os.path.exists(stamp)]
    for some in range(0, len(sources), 50):
        result = subprocess.run(["clang-format", "--dry-run", "--ferror-limit=1"]
                                + sources[some:some + 50], capture_output=True, text=True)
        for line in result.stderr.splitlines():
            if "-Wclang-format-violations" in line:
                place = line.split(": ")[0]
                yield f"{os.path.relpath(place, root)}: not formatted: run ./dev fmt"
        if result.returncode != 0:
            yield f"clang-format failed with {result.returncode}: {result.stderr[:500]}"
        elif not result.stderr:
            cached.leave(stamps[full] for full in sources[some:some + 50]  # unless it was edited meanwhile
                         if stamps[full] == format_stamp(os.path.relpath(full, root), full))


def checks() -> dict[str, Any]:
    return {name[len("check_"):]: f for name, f in globals().items() if name.startswith("check_")}


def entry(version: str = "1.1", change: str = "  * A change.", day: str = "Tue, 02") -> str:
    return (f"draft ({version}) bookworm; urgency=medium\n\n{change}\n\n"
            f" -- A Name <a@example.org>  {day} Jan 2024 00:00:00 +0000\n\n")


PLANTED = {
    "outside": [("chassis/rpc/a.c", "#include <uv.h>\n"),
                ("chassis/include/chassis/a.h", "#include <sys/socket.h>\n"),
                ("services/s/rpc.c", "#include <lmdb.h>\n"),
                ("services/fuse/control_plane/decide.c", "#include <pcre2.h>\n"),
                ("tools/dctl/a.c", "#include <grpc/grpc.h>\n")],
    "layers": [("chassis/low/a.c", '#include "high/b.h"\n'),
               ("chassis/low/b.c", '#include "level/b.h"\n'),
               ("services/s/a.c", '#include "t/model.h"\n'),
               ("services/s/b.c", '#include "services/t/model.h"\n'),
               ("services/s/kv/c.c", '#include "../../t/model.h"\n')],
    "messages": [("services/s/kv/model.c", '#include "core/kv.pb-c.h"\n'),
                 ("services/catalyst/broker/a.c", '#include "catalyst/rpc/convert.h"\n'),
                 ("services/draco/node/a.c", '#include "extension/proto.h"\n'),
                 ("services/draco/objects/a.c", "void f(struct chassis_call *call);\n"),
                 ("services/s/rpc/controller.c", "    chassis_call_finish(call);\n")],
    "steps": [("services/s/kv/leader.c", "    chassis_consensus_propose(node, p);\n"),
              ("services/s/rpc/a.c", '#include "rpc/deliver.h"\n'),
              ("services/s/rpc/b.c", "    chassis_consensus_read(node, read);\n"),
              ("services/s/rpc/c.c", "    replica_propose(node, p, layout, command, loop, done);\n")],
    "folders": [("services/catalyst/broker/b.c", '#include "catalyst/groups/a.h"\n'),
                ("services/catalyst/broker/c.c", '#include "../rpc/convert.h"\n')],
    "sources": [("services/s/a/CMakeLists.txt", "add_library(a STATIC a.c\n    ../b/b.c)\n"),
                ("services/s/b/CMakeLists.txt", "add_library(b STATIC ../main.c)\n"),
                ("services/t/CMakeLists.txt", "add_library(t STATIC two/below/a.c)\n"),
                ("tools/dctl/CMakeLists.txt", 'add_executable(d "${CMAKE_SOURCE_DIR}/chassis/low/a.c")\n')],
    "order": [("chassis/parts/first.c", '#include "parts/third.h"\n'),
              ("chassis/parts/second.h", '#include "third.h"\n'),
              ("chassis/parts/first.c", "void first(void)\n{\n    second();\n}\n"),
              ("chassis/parts/unlisted.c", "int a;\n")],
    "size": [("chassis/low/c.c", "int a;\n" * 601),
             ("tools/dctl/b.c", "void f(void)\n{\n" + "    g();\n" * 69 + "}\n")],
    "words": [("services/s/c.c", "/* TODO: later */\n"), ("chassis/low/d.c", "/* a stub */\n")],
    "sleep": [("tests/unit/a.c", "    usleep(5);\n"), ("tests/e2e/run", "sleep 1\n")],
    "cases": [("tests/e2e/a.py", "def a(running): pass\ndef b(running): pass\nmain(a)\n")],
    "changelog": [("debian/changelog", text) for text in (
        entry(change="  * " + "x" * 77), entry(change="* A change."), entry(change="  * A change. "),
        entry("1.2"), entry(day="Mon, 02"), entry() + entry("1.0"), entry() + entry("1.1", day="Mon, 01"),
        entry().replace(">  ", "> "), entry().split(" -- ")[0])],
    "format": [("chassis/low/e.c", "int   main( void ) { }\n")],
}
CLEAN = {
    "CMakeLists.txt": "project(draft VERSION 1.1 LANGUAGES C)\n",
    "debian/changelog": entry(change="  * " + "x" * 76) + entry("1.0", day="Mon, 01"),
    "chassis/low/CMakeLists.txt": "chassis_module(NAME low LAYER 1\n    SOURCES a.c)\n",
    "chassis/level/CMakeLists.txt": "chassis_module(NAME level LAYER 1 SOURCES a.c)\n",
    "chassis/high/CMakeLists.txt": "chassis_module(NAME high LAYER 2 SOURCES a.c)\n",
    "chassis/high/a.c": '#include "low/b.h"\n',
    "chassis/parts/README.md": "| part, lowest first | what |\n|---|---|\n"
                               "| `first`, `second` | below `third` |\n| `third` | |\n",
    "chassis/parts/second.c": '#include "parts/second.h"\n\n#include "parts/first.h"\n\n'
                              "void second(void)\n{\n}\n",
    "chassis/parts/third.h": "",
    "chassis/loop/a.c": "#include <uv.h>\n",
    "chassis/include/chassis/b.h": "#include <stdint.h>\n\n#include <chassis/a.h>\n",
    "services/s/kv/rpc.c": '#include "core/kv.pb-c.h"\n\n#include "../model.h"\n',
    "services/s/CMakeLists.txt": "add_library(s main.c kv/rpc.c ${CMAKE_BINARY_DIR}/a/b.c) # ../t/a.c\n",
    "services/catalyst/broker/a.h": "int a;\n",
    "services/catalyst/groups/a.h": '#include "catalyst/broker/a.h"\n',
    "services/catalyst/rpc/convert.h": '#include "catalyst/groups/a.h"\n',
    "services/t/model.h": "/* XXXXXX as in mkdtemp is no unfinished word */\n",
    "tests/unit/b.c": "/* waits; never sleeps */\n",
}


def write(root: str, path: str, text: str) -> None:
    full = os.path.join(root, path)
    os.makedirs(os.path.dirname(full), exist_ok=True)
    with open(full, "w", encoding="utf-8") as f:
        f.write(text)


def self_test() -> list[str]:
    wrong = []
    with tempfile.TemporaryDirectory(dir=os.environ.get("DRAFT_TMP")) as root:
        for path, text in CLEAN.items():
            write(root, path, text)
        for name, check in checks().items():
            wrong += [f"{name}: wrongly reports {line}" for line in check(root)]
        for name, planted in PLANTED.items():
            for path, text in planted:
                write(root, path, text)
                if not any(line.startswith(path) for line in checks()[name](root)):
                    wrong.append(f"{name}: misses what is wrong in {path}")
                os.unlink(os.path.join(root, path))
    wrong += [f"{name}: nothing planted for it" for name in checks() if name not in PLANTED]
    return wrong


def main() -> None:
    root = sys.argv[2] if len(sys.argv) > 2 else os.path.join(os.path.dirname(__file__), "../..")
    root = os.path.realpath(root)
    name = sys.argv[1] if len(sys.argv) > 1 else ""
    if name != "self" and name not in checks():
        sys.exit(f"check.py: one of: self {' '.join(checks())}")
    if name == "format":
        version = subprocess.run(["clang-format", "--version"], capture_output=True, text=True, check=True)
        if f" version {CLANG_FORMAT}." not in version.stdout:
            print(f"skipped: the layout is that of clang-format {CLANG_FORMAT}")
            sys.exit(77)
    found = self_test() if name == "self" else list(checks()[name](root))
    for line in found:
        print(line)
    sys.exit(1 if found else 0)


main()
