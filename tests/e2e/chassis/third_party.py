#!/usr/bin/python3
"""Contracts that were not written for the chassis build unchanged, with only their own file named.
CONTRACTS=N sets the size of the sample of Google's."""
import os
import random
import re
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import lib  # noqa: F401
from e2e import ALL, background, check, client, dctl, dctl_ok, generate, grpc, heavy, main, processes, run
from project import FAST_LINKER

PROJECT = """cmake_minimum_required(VERSION 3.25)
project(third LANGUAGES C)
set(CMAKE_C_STANDARD 23)
find_package(chassis REQUIRED)
"""
PROTO3 = 'syntax = "proto3";\n'
JSON = {"Content-Type": "application/json"}


def write(folder, files):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


def configure(folder, lines):
    write(folder, {"CMakeLists.txt": PROJECT + lines})
    done = run(["cmake", "-G", "Ninja", "-B", "build", f"-DCMAKE_PREFIX_PATH={os.environ['DRAFT_BUILD']}"],
               cwd=folder, env=FAST_LINKER, seconds=1800)
    check(done.code == 0, f"CMake accepts the project {done.err[-3000:]}")


def build(folder, *targets):
    done = run(["ninja", "-C", "build", "-j2", *targets], cwd=folder, seconds=3000)
    check(done.code == 0, f"it builds {done.out[-3000:] + done.err if done.code else ''}")
    return done.out


def program(header, body, before=""):
    return (f"#include <chassis/chassis.h>\n#include <{header}>\n{before}\nint main(int argc, char **argv) {{"
            f'struct chassis *c = chassis_new("third", argc, argv);\n{body}\nreturn chassis_run(c);\n}}\n')


def post(service, path, body):
    status, _, answer = processes.http(f"http://127.0.0.1:{service.ports['http']}{path}", body.encode(), JSON)
    return status, answer.decode().strip()


# --- Google's -----------------------------------------------------------------------------------


def list_google_contracts():
    """Returns the root, and the files with services."""
    done = run([f"{processes.SOURCE}/tests/e2e/clients/run.sh", "google/folder.mjs"], seconds=500)
    check(done.code == 0, f"the contracts are installed {done.err}")
    root = Path(done.out.strip())
    files = run(["grep", "-rl", "--include=*.proto", "^service "], cwd=root).out.split()
    files.sort()
    check(len(files) == 1490, f"{len(files)} files have services")
    return root, files


@heavy("it generates")
def all_of_googles_pass_the_generator(running):
    root, files = list_google_contracts()
    folders, failed = defaultdict(list), []
    for file in files:
        folders[os.path.dirname(file)].append(file)
    out = running.directory("generated")
    for batch in folders.values():
        done = run(["protoc", f"--plugin={processes.BIN}/protoc-gen-chassis", "-I.",
                    f"--chassis_out=services,openapi:{out}/code.zip", *batch], cwd=root, seconds=900)
        if done.code != 0:
            failed.append(done.err.splitlines()[-1])
    check(not failed, "\n".join([f"{len(failed)} of {len(folders)} folders fail", *failed]))


def use_short_names(header):
    """A function that uses each literal and constant of a generated header."""
    names = re.findall(r"^#define (\w+)(\(?)", header[header.index("with short names"):], re.M)
    uses = [f"(void){name}{'()' if is_literal else ''};" for name, is_literal in names
            if not name.endswith("_new")]
    return "void use_all(void) {\n" + "\n".join(uses) + "\n}\n"


@background("it compiles")
def short_names_of_googles_compile(running):
    root, files = list_google_contracts()
    random.Random(1).shuffle(files)
    out, build_folder = Path(running.directory("short")), os.environ["DRAFT_BUILD"]
    flags = run(["pkg-config", "--cflags", "chassis"],
                env={"PKG_CONFIG_PATH": f"{build_folder}/lib/pkgconfig"})

    def run_protoc(options, *more):
        done = run(["protoc", f"--plugin={processes.BIN}/protoc-gen-chassis", "-I.",
                    f"--chassis_out={options}:{out}", *more], cwd=root, seconds=900)
        check(done.code == 0, f"{more[-1]} is generated {done.err if done.code else ''}")

    def generate_imports(file):
        text = (out / (file.removesuffix("proto") + "pb-c.h")).read_text()
        for base in re.findall(r'^#include "(.*)\.pb-c\.h"', text, re.M):
            if not (out / f"{base}.pb-c.h").exists():
                run_protoc("prefix=g", f"{base}.proto")
                generate_imports(f"{base}.proto")
    for file in files[:int(os.environ.get("CONTRACTS", 100 if ALL else 2))]:
        run_protoc("services,prefix=g", file)
        generate_imports(file)
        header = out / (file.removesuffix("proto") + "chassis.h")
        (out / "use.c").write_text(f'#include "{header}"\n' + use_short_names(header.read_text()))
        for language in "c", "c++":
            done = run(["cc", "-x", language, "-fsyntax-only", "-Wall", "-Wextra", "-Werror",
                        "-DCHASSIS_SHORT_NAMES", f"-I{out}", *flags.out.split(), out / "use.c"], seconds=900)
            check(done.code == 0, f"{file} compiles as {language} {done.err[:2000]}")


@heavy("it compiles")
def a_sample_of_googles_starts(running):
    root, files = list_google_contracts()
    random.Random(1).shuffle(files)
    files = files[:int(os.environ.get("CONTRACTS", 100 if ALL else 2))]
    folder = Path(running.directory("google"))
    write(folder, {f"s{i}.c": "" for i in range(len(files))})
    configure(folder, "".join(f'chassis_service(NAME s{i} SOURCES s{i}.c IMPORTS "{root}" PROTOS {file})\n'
                              for i, file in enumerate(files)))
    for i, file in enumerate(files):
        build(folder, f"s{i}_proto")
        header = file.removesuffix("proto") + "chassis.h"
        text = (folder / f"build/s{i}_proto.gen" / header).read_text()
        prefixes = re.findall(r"^struct (\w+)_handlers", text, re.M)
        tables = "".join(f"static struct {p}_handlers {p};" for p in prefixes)
        services = ", ".join(f"{p}_service(&{p}, NULL)" for p in prefixes)
        body = f'chassis_with_rpc_handler(c, (struct chassis_service[]){{{services}}}[atoi(getenv("NTH"))]);'
        write(folder, {f"s{i}.c": program(header, body, "#include <stdlib.h>\n" + tables)})
        build(folder, f"s{i}")
        # One at a time, because two services of BigQuery have the same REST path.
        for nth, name in enumerate(re.findall(r"^/\* --- ([\w.]+) --- ", text, re.M)):
            service = running.service(f"{folder}/build/s{i}", env={"NTH": str(nth)})
            done = dctl(service.address, "call", "--list", name)
            check(done.code == 0, f"{name} is served {done.err}")
            service.stop()
        (folder / f"build/s{i}").unlink()


# --- each difficulty by itself ------------------------------------------------------------------

IMPORTING = {
    "a.proto": PROTO3 + """package a; // import "commented.proto";
        option go_package = "a/*"; import public
          'deep/b.proto'; /* import "commented.proto"; */
        import "core/registry/key_value/v1/key_value.proto"; import "google/api/http.proto";
        message A { b.B b = 1; core.registry.key_value.v1.GetRequest get = 2; google.api.HttpRule rule = 3; }
        service S { rpc Do(A) returns (A); }""",
    "deep/b.proto": PROTO3 + """package b; import "c.proto";
        message B { c.C c = 1; string key = 2 [debug_redact = true, json_name = "k"]; }""",
    "c.proto": PROTO3 + "package c; message C { string secret = 1 [debug_redact = true]; }",
    "d.proto": PROTO3 + 'package d; import "deep/b.proto"; message D { b.B b = 1; }',
    "later.proto": PROTO3 + "package later; message L {}",
    "main.c": "#include <a.chassis.h>\n#include <c.chassis.h>\n"
              "int main(void) { return a__a__descriptor.n_fields * 10 + c__c__descriptor.n_fields; }",
}


@heavy("it compiles")
def imports_are_followed(running):
    folder = Path(running.directory("imports"))
    write(folder, IMPORTING)
    configure(folder, "chassis_proto(TARGET d PROTOS d.proto)\n"
                      "chassis_service(NAME a SOURCES main.c PROTOS a.proto c.proto LIBS d)\n")
    build(folder)
    check(run([folder / "build/a"]).code == 31, "the program has the imported messages")
    compiled = sorted(path.name.split(".")[0] for path in folder.rglob("*.pb-c.c.o"))
    check(compiled == ["a", "b", "c", "d", "http"],
          f"each is compiled once, and the platform's not at all: {compiled}")
    check("no work to do" in build(folder), "a second build does nothing")
    changed = 'package c; import "later.proto"; message C { later.L l = 1; bool b = 2; }'
    write(folder, {"c.proto": PROTO3 + changed})
    build(folder)
    check(run([folder / "build/a"]).code == 32, "an import that is added later is followed")


@heavy("it compiles")
def namesakes_stay_apart(running):
    folder = Path(running.directory("namesakes"))
    numbers = {"a": 1, "b": 2, "copy": 1}
    for name, number in numbers.items():
        write(folder / name, {
            "api.proto": PROTO3 + 'package p; import "m.proto"; service S { rpc Do(M) returns (M); }',
            "m.proto": PROTO3 + f"package p; message M {{ int32 cents = {number}; }}"})
    write(folder, {"main.c": "#include <api.chassis.h>\nint main() { return p__m__descriptor.fields->id; }"})
    configure(folder, "".join(f"chassis_service(NAME {name} SOURCES main.c PROTOS api.proto PREFIX api "
                              f"IMPORTS {name})\n" for name in numbers)
              + "chassis_proto(TARGET by_name_alone PROTOS api.proto)")
    build(folder)
    check({name: run([folder / "build" / name]).code for name in numbers} == numbers, "each has its contract")
    check(len(list(folder.rglob("api.pb-c.c.o"))) == 2, "an equal copy is not compiled again")


AWKWARD = PROTO3 + """package odd;
import "buf/validate/validate.proto"; import "google/api/annotations.proto";
import "google/protobuf/descriptor.proto";
import "opentelemetry/proto/common/v1/common.proto";
message Scoped { opentelemetry.proto.common.v1.Scope scope = 1; }
extend google.protobuf.MethodOptions { string team = 50001; }
message M {
  message TestCase {}
  string base = 1; string base64 = 2; string linux = 3; repeated string rows = 4; int32 n_rows = 5;
  oneof kind { int32 restrict = 6; int32 errno = 7 [deprecated = true]; }
  int32 kind_case = 8; bool export = 9; oneof test { TestCase one = 10; }
  bool thread_local = 11; repeated string nullptr = 12; int32 typeof_unqual = 13;
  bool constExpr = 14;
}
message Wide { oneof v { bool flag = 1; bytes data = 2; } }
message Link { string to = 1 [(buf.validate.field).string = {uri: true, max_len: 3}]; }
message Page { map<string, Link> links = 1; }
message Value { oneof v { string text = 1; int64 number = 3; } }
message Attribute { string key = 1; Value value = 2; }
message Span { bytes trace = 1; bytes id = 2; string name = 5; repeated Attribute attributes = 9; }
message Batch { repeated Span spans = 1; }
service Odd {
  rpc ExecSync(M) returns (M) {
    option (google.api.http) = {post: "/{base=**}/x" body: "*"
                                additional_bindings {post: "/exec/{base}" body: "*"}};
  }
  rpc Exec(M) returns (M) {
    option (google.api.http) = {post: "/exec/*" additional_bindings {get: "/version"}};
  }
  rpc ExecMethod(M) returns (M); rpc ExecPresent(M) returns (M); rpc ExecDo(stream M) returns (M);
  rpc GetURL(M) returns (M); rpc GetUrl(M) returns (M);
  rpc Handlers(M) returns (M); rpc Service(M) returns (M);
  rpc Bindings(M) returns (M); rpc Bool(M) returns (M); rpc Unix(M) returns (M);
  rpc ThreadLocal(M) returns (M); rpc Constexpr(stream M) returns (M); rpc TypeofUnqual(M) returns (M);
  rpc Unreachable(M) returns (M);
  rpc Visit(Page) returns (M);
  rpc Count(Batch) returns (M);
}"""
# The chassis has a file of this name, with other messages.
COMMON = PROTO3 + """package opentelemetry.proto.common.v1;
message KeyValue {} message AnyValue {} message Scope {}"""
HANDLERS = """#include <stdlib.h>
static void exec_sync(struct chassis_call *call, const Odd__M *req)
{
    Odd__M res = *req;
    res.linux_ = req->base_;
    res.export = protobuf_c_message_descriptor_get_field_by_name(&odd__m__descriptor, "base")->id == 1 &&
                 protobuf_c_message_descriptor_get_field_by_name(&odd__m__descriptor, "base64")->id == 2;
    odd_exec_sync__reply(call, &res);
}
static int exec(struct chassis_call *call, const Odd__M *req, Odd__M *res, struct chassis_error *err)
{
    return odd__page__validate(odd__page__new(call), err);
}
static int visit(struct chassis_call *call, const Odd__Page *req, Odd__M *res, struct chassis_error *err)
{
    return 0;
}
static int count(struct chassis_call *call, const Odd__Batch *req, Odd__M *res, struct chassis_error *err)
{
    res->n_rows_ = (int)req->n_spans;
    return 0;
}
static struct odd_functions functions = {.handlers.exec_sync = exec_sync, .exec = exec, .count = count};
"""
SETUP = """functions.visit = getenv("VISIT") != NULL ? visit : NULL;
chassis_with_rpc_handler(c, odd_service_from(&functions, NULL));"""
ODD = "chassis_service(NAME odd SOURCES main.c PROTOS odd.proto PREFIX odd {})\n"


def check_names(folder, service):
    got = post(service, "/exec/EUR", '{"rows":["a"],"nRows":7,"restrict":1,"kind_case":2}')
    check(got == (200, '{"base":"EUR","linux":"EUR","rows":["a"],"nRows":7,'
                       '"restrict":1,"kindCase":2,"export":true}'),
          f"JSON and REST have the contract's names: {got}")
    includes = [f"-I{path}" for path in (folder / "build/odd_proto.gen", *folder.glob("build/*-imports/*"),
                                         f"{os.environ['DRAFT_BUILD']}/include/chassis/wkt")]
    for dialect, members in (("-xc -std=c17", "m->errno + *m->linux + m->thread_local + m->typeof_unqual"),
                             ("-xc -std=c2x", "m->thread_local_ + **m->nullptr_ + m->typeof_unqual_"),
                             ("-xc++ -include errno.h", "m->errno_ + m->export_")):
        done = run(["cc", *dialect.split(), "-fsyntax-only", *includes, "-"],
                   stdin=f"#include <odd.pb-c.h>\nint f(Odd__M *m) {{ return {members}; }}")
        check(done.code == 0, f"{dialect}: {members} {done.err if done.code else ''}")
    check_keywords_as_methods(includes)
    check_empty_oneof(folder, includes)


def check_keywords_as_methods(includes):
    includes = [*includes, f"-I{os.environ['DRAFT_SOURCE']}/chassis/include",
                f"-I{os.environ['DRAFT_BUILD']}/include"]
    for dialect, members in (("-xc -std=c17", "h->thread_local && h->constexpr.end && h->typeof_unqual"),
                             ("-xc -std=c2x", "h->thread_local_ && h->constexpr_.end && h->typeof_unqual_"),
                             ("-xc++", "h->thread_local_ && h->constexpr_.end && h->typeof_unqual")):
        done = run(["cc", *dialect.split(), "-fsyntax-only", *includes, "-"],
                   stdin=f"#include <odd.chassis.h>\nint f(struct odd_handlers *h) {{ return {members}; }}")
        check(done.code == 0, f"{dialect}: {members} {done.err if done.code else ''}")


def check_empty_oneof(folder, includes):
    """protobuf-c frees what it finds there when it unpacks a member."""
    source = """#include <odd.pb-c.h>
#include <string.h>
const ProtobufCMessageDescriptor odd__wide__descriptor;
static void init(Odd__Wide *m) { static const Odd__Wide empty = ODD__WIDE__INIT; *m = empty; }
void (*volatile call)(Odd__Wide *) = init;
int main(void) { Odd__Wide m; memset(&m, 255, sizeof m); call(&m); return m.data.data != NULL; }"""
    for standard in "-std=c17", "-std=c2x":
        done = run(["cc", "-xc", standard, "-O2", "-o", folder / "wide", *includes, "-"], stdin=source)
        check(done.code == 0 and run([folder / "wide"]).code == 0, f"{standard}: all is zero {done.err}")


def check_batch(odd, service, limit):
    span = odd.Span(trace=bytes(16), id=bytes(8), name="GET /cart",
                    attributes=[{"key": f"http.{i}", "value": {"text": "value"}} for i in range(10)])
    one = odd.Batch(spans=[span]).SerializeToString()
    with client(service.address) as caller:
        answer = caller.unary("odd.Odd/Count", one * (limit // len(one)), odd.M, seconds=60)
    check(answer.n_rows == limit // len(one), f"{answer.n_rows} spans fill the limit of {limit} bytes")


@heavy("it compiles")
def what_cannot_be_served_costs_only_that_part(running):
    folder = Path(running.directory("odd"))
    write(folder, {"odd.proto": AWKWARD, "main.c": program("odd.chassis.h", SETUP, HANDLERS),
                   "opentelemetry/proto/common/v1/common.proto": COMMON})
    configure(folder, ODD.format(""))
    check(build(folder).count("a REST binding is left out") == 3,
          "each binding that is left out gets a warning")
    path = f"{folder}/build/odd"
    service = running.service(path)
    check_names(folder, service)
    check("does not check the rule 'string.uri'" in post(service, "/odd.Odd/Exec", "{}")[1],
          "validation by hand fails")
    done = run(running.add(processes.service(path)).argv(), env={"VISIT": "1"})
    words = ("'Visit'", "odd.Link.to", "ALLOW_UNCHECKED_RULES")
    check(done.code != 0 and all(word in done.out + done.err for word in words),
          f"with a handler for the method, the start is refused: {done.err}")

    messages = "\n".join(re.findall("^message (?:Value|Attribute|Span|Batch).*", AWKWARD, re.M))
    write(folder, {"batch.proto": PROTO3 + messages + "message M { int32 n_rows = 5; }"})
    odd, = generate(str(folder), "batch.proto")
    check_batch(odd, service, 4 << 20)

    configure(folder, ODD.format("ALLOW_UNCHECKED_RULES"))
    check("does not check the rule 'string.uri'" in build(folder), "the option keeps the warning")
    service = running.service(path, ["--service.limits.message=12MiB"], env={"VISIT": "1"})
    statuses = [post(service, "/odd.Odd/Visit", f'{{"links":{{"a":{{"to":"{to}"}}}}}}')[0]
                for to in ("abc", "abcd")]
    check(statuses == [200, 400], f"the other rules are checked: {statuses}")
    check_batch(odd, service, 12 << 20)


def dctl_calls_a_server_without_reflection(running):
    folder = Path(running.directory("call"))
    write(folder, {"api/shop/item.proto": PROTO3 + "package shop; message Item { string sku = 1; }",
                   "api/shop/cart.proto": PROTO3 + """package shop; import "shop/item.proto";
                       import "google/api/annotations.proto";
                       service Cart { rpc Add(Item) returns (Item); }""",
                   "alone.proto": PROTO3 + """package shop; message I { string id = 1; }
                       service Cart { rpc Add(I) returns (I); }""",
                   "broken.proto": PROTO3 + "message {"})
    server = grpc.server(ThreadPoolExecutor(1), [grpc.method_handlers_generic_handler(
        "shop.Cart", {"Add": grpc.unary_unary_rpc_method_handler(lambda request, _: request)})])
    address = f"127.0.0.1:{server.add_insecure_port('127.0.0.1:0')}"
    server.start()
    try:
        check("--proto" in dctl(address, "call", "cart/Add").err, "without files, the error names the option")
        files = ("--import-path", f"{folder}/api", "--proto", "shop/cart.proto")
        check(dctl_ok(address, "call", *files, "cart/Add", "-d", '{"sku":"a"}').json() == {"sku": "a"},
              "a call")
        check("shop.Cart/Add" in dctl_ok(processes.held_address(), "call", *files, "--list", "cart").out,
              "a list needs no server")
        done = dctl_ok(address, "call", "--proto", f"{folder}/alone.proto", "cart/Add", "-d", '{"id":"b"}')
        check(done.json() == {"id": "b"}, "a file elsewhere needs no --import-path")
        done = dctl(address, "call", "--proto", "broken.proto", "--list", cwd=folder)
        check(done.code == 1 and "broken.proto:2" in done.err, f"protoc's complaint is shown: {done.err}")
        done = dctl(address, "call", "--proto", "alone.proto", "--list", cwd=folder, env={"PATH": "api"})
        check(done.code == 1 and "protobuf-compiler" in done.err, f"without protoc: {done.err}")
    finally:
        server.stop(0).wait()


main(imports_are_followed, what_cannot_be_served_costs_only_that_part, short_names_of_googles_compile,
     a_sample_of_googles_starts, dctl_calls_a_server_without_reflection, namesakes_stay_apart,
     *[all_of_googles_pass_the_generator] * ALL)
