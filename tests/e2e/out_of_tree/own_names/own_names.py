#!/usr/bin/env python3
"""A program generates code with the same names as that in the installed archives."""
import os
import re
import subprocess
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
KEY_VALUE = "core/registry/key_value/v1/key_value.proto"
DESCRIPTOR = "google/protobuf/descriptor.proto"
WELL_KNOWN = "any", "duration", "empty", "field_mask", "struct", "timestamp", "wrappers"


def run(*command, succeeds=True):
    result = subprocess.run(command, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=250)
    assert (result.returncode == 0) == succeeds, f"$ {' '.join(map(str, command))}\n{result.stdout}"
    return result.stdout.strip()


def get_variable(name):
    return run("pkg-config", f"--variable={name}", "chassis")


def generate(out, root, *protos):
    """Returns the sources that protobuf-c makes of these files."""
    out.mkdir(exist_ok=True)
    run("protoc", f"-I{root}", f"--c_out={out}", *protos)
    return [out / proto.replace(".proto", ".pb-c.c") for proto in protos]


def generate_version(out, proto, text):
    (out / proto).parent.mkdir(parents=True, exist_ok=True)
    (out / proto).write_text(text, "utf-8")
    return generate(out, out, proto)


def add_first_field(file, label=""):
    """Returns the text of a contract in which every field has another place in its struct."""
    return re.sub(r"^message \w+ {", rf"\g<0> {label} string own = 900;", file.read_text("utf-8"), flags=re.M)


def generate_shelf(out):
    out.mkdir()
    run("protoc", f"--plugin=protoc-gen-chassis={get_variable('protoc_gen_chassis')}", f"-I{HERE}",
        f"--chassis_out=services,prefix=key_value:{out}", "core/shelf.proto")
    return [f"-I{out}", HERE / "shelf.c", *out.rglob("*.c")]


def link(program, *arguments, succeeds=True):
    flags = run("pkg-config", "--cflags", "--libs", "chassis-test").split()
    return run("cc", "-std=c17", "-o", program, *arguments, *flags, succeeds=succeeds)


def own_contracts_leave_the_chassis_alone(work, shelf):
    out, ours, system = work / "contracts", Path(get_variable("protodir")), Path("/usr/include")
    text = add_first_field(ours / KEY_VALUE).replace("optional ", "")  # protobuf-c refuses it in proto3
    sources = generate_version(out, KEY_VALUE, text)
    sources += generate_version(out, DESCRIPTOR, add_first_field(system / DESCRIPTOR, "optional"))
    sources += generate(out, system, *(f"google/protobuf/{name}.proto" for name in WELL_KNOWN))
    sources += generate(out, ours, *(str(file.relative_to(ours)) for file in ours.glob("google/*/*.proto")))
    link(out / "test", f"-I{out}", HERE / "contracts_test.c", *shelf, *sources)
    assert run(out / "test", "--seeds", "1").endswith("3 passed, 0 failed")


def own_prefix_leaves_the_clients_alone(work, shelf):
    link(work / "clients", get_variable("platform_cflags"), HERE / "clients_test.c", *shelf,
         get_variable("platform_libs"))
    assert run(work / "clients", "--seeds", "1").endswith("1 passed, 0 failed")


def a_client_does_not_link_with_a_part_of_its_messages(work, shelf):
    text = 'syntax = "proto3"; package core.registry.key_value.v1; message GetRequest { int32 own = 1; }'
    part = generate_version(work / "part", KEY_VALUE, text)
    run("cc", "-c", "-o", work / "part.o", f"-I{work}/part", *part)
    said = link(work / "partial", get_variable("platform_cflags"), HERE / "clients_test.c", *shelf,
                work / "part.o", get_variable("platform_libs"), succeeds=False)
    assert "multiple definition" in said, said


def the_library_has_the_messages_that_a_program_lacks(work, shelf):
    names = ("core__registry__key_value__v1__value", "draft__events__v1__filter",
             "google__protobuf__file_descriptor_proto", "google__protobuf__compiler__version")
    link(work / "lacking", HERE.parent / "kit_test.c",
         *(f"-Wl,--require-defined={name}__init" for name in names))


def main():
    os.environ["LC_ALL"] = "C"
    found = Path(os.environ["DRAFT_BUILD"]).glob("lib*/**/pkgconfig")
    os.environ["PKG_CONFIG_PATH"] = ":".join(map(str, found))
    with tempfile.TemporaryDirectory(dir=os.environ.get("DRAFT_TMP")) as folder:
        shelf = generate_shelf(Path(folder, "shelf"))
        for case in (own_contracts_leave_the_chassis_alone, own_prefix_leaves_the_clients_alone,
                     a_client_does_not_link_with_a_part_of_its_messages,
                     the_library_has_the_messages_that_a_program_lacks):
            print(case.__name__, flush=True)
            case(Path(folder), shelf)


if __name__ == "__main__":
    main()
