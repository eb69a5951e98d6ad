#!/usr/bin/python3
"""Nothing that a release offered to programs is gone or changed: the functions, constants and members of
structs in public headers, the contracts, the keys, and the verbs and options of dctl."""
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e", "lib"))
from e2e import Failed, check, main, processes  # noqa: E402
from google.protobuf.descriptor_pb2 import FileDescriptorSet  # noqa: E402

RELEASES = Path(__file__).with_name("releases.txt").read_text("ascii").split()
FOLDERS = ["chassis/include", "proto", "docs/reference"]


def output(*argv, **options):
    done = subprocess.run(argv, capture_output=True, check=False, **options)
    if done.returncode != 0:
        raise Failed(f"{' '.join(argv[:5])}: {done.stderr.decode()}")
    return done.stdout


def functions(include, scratch):
    """With their types as the compiler sees them. An inline function counts by its name."""
    source = "".join(f'#include "{header}"\n' for header in sorted(include.rglob("*.h")))
    output("gcc", "-fsyntax-only", f"-I{include}", "-aux-info", f"{scratch}/aux", "-x", "c", "-",
           input=source.encode())
    for place, kind, text in re.findall(r"^/\* (\S+):\d+:(\w+) \*/ (.*)", Path(scratch, "aux").read_text(),
                                        re.M):
        if place.startswith(str(include)):
            yield "function " + (text if kind == "NC" else re.search(r"(\w+) \(", text)[1])


def constants_and_members(include):
    """A member keeps its place, because programs may initialise structs by position."""
    for header in include.rglob("*.h"):
        text = re.sub(r"/\*.*?\*/", "", header.read_text(), flags=re.S)
        yield from (f"constant {name}" for name in re.findall(r"\bCHASSIS_\w+(?<!_H)\b", text))
        for struct, body in re.findall(r"^struct (\w+) \{(.*?)^\};", text, re.S | re.M):
            body = re.sub(r"\(\*(\w+)\)\s*\([^;]*\)", r"\1", body)
            for place, member in enumerate(re.findall(r"(\w+)(?:\[.*?\])*\s*[,;]", body)):
                yield f"member {place} of {struct}: {member}"


def types(scope, messages, enums):
    for enum in enums:
        yield from (f"value {scope}.{enum.name}.{value.name} = {value.number}" for value in enum.value)
    for message in messages:
        name = f"{scope}.{message.name}"
        yield from (f"field {name}.{f.name} = {f.number}, {f.label} {f.type_name or f.type}"
                    for f in message.field)
        yield from types(name, message.nested_type, message.enum_type)


def contracts(proto):
    names = [str(file.relative_to(proto)) for file in proto.rglob("*.proto")]
    for file in FileDescriptorSet.FromString(output("protoc", f"-I{proto}", "-o/dev/stdout", *names)).file:
        yield from types(file.package, file.message_type, file.enum_type)
        for service in file.service:
            for m in service.method:
                yield (f"method {file.package}.{service.name}/{m.name}"
                       f"({'stream ' * m.client_streaming}{m.input_type})"
                       f" {'stream ' * m.server_streaming}{m.output_type}")


def keys_and_verbs(reference):
    """From the reference, which lint/docs-reference compares with the programs."""
    yield from (f"key {key}" for key in re.findall(r"^\| `([^`]+)` \|",
                                                   (reference / "configuration.md").read_text(), re.M))
    for section in re.split(r"^## (?=dctl)", "dctl\n" + (reference / "dctl.md").read_text(), flags=re.M):
        verb = section.partition("\n")[0]
        yield f"verb {verb}"
        for forms in re.findall(r"^\| `(-[^`]*)`", section, re.M):
            yield from (f"option {verb} {option}"
                        for option in re.findall(r"(?<![\w-])--?[a-z][\w-]*", forms))


def surface(root, scratch):
    include, proto, reference = (Path(root, folder) for folder in FOLDERS)
    return {*functions(include, scratch), *constants_and_members(include), *contracts(proto),
            *keys_and_verbs(reference)}


def what_releases_offered_is_still_offered(running):
    today = surface(processes.SOURCE, running.directory("surface"))
    for release in RELEASES:
        root = running.directory("surface")
        output("tar", "-x", "-C", root,
               input=output("git", "-C", processes.SOURCE, "archive", release, *FOLDERS))
        then = surface(root, root)
        check(then <= today, f"{release} offered {len(then)} things" + "".join(
            f"\n       gone or changed: {item}" for item in sorted(then - today)))


def a_loss_of_each_kind_is_seen(running):
    root = running.directory("surface")
    for folder in FOLDERS:
        shutil.copytree(f"{processes.SOURCE}/{folder}", f"{root}/{folder}")
    before = surface(root, root)
    for file, old, new in (("chassis/include/chassis/chassis.h", "int chassis_run(", "long chassis_run("),
                           ("chassis/include/chassis/log.h", "CHASSIS_LOG_TRACE", "CHASSIS_LOG_FINEST"),
                           ("chassis/include/chassis/chassis.h", "struct chassis_runner {",
                            "struct chassis_runner { int first;"),
                           ("proto/examples/echo/v1/echo.proto", "input = 1", "input = 7"),
                           ("proto/examples/echo/v1/echo.proto", "returns (", "returns (stream "),
                           ("docs/reference/configuration.md", "`service.workers`", "`service.threads`"),
                           ("docs/reference/dctl.md", "## dctl kv get", "## dctl kv read"),
                           ("docs/reference/dctl.md", "--timeout", "--limit")):
        path = Path(root, file)
        path.write_text(path.read_text().replace(old, new))
    lost = {item.split()[0] for item in before - surface(root, root)}
    check(lost == {"function", "constant", "member", "field", "method", "key", "verb", "option"},
          f"lost: {sorted(lost)}")


main(what_releases_offered_is_still_offered, a_loss_of_each_kind_is_seen)
