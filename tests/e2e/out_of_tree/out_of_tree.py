#!/usr/bin/env python3
"""Services outside the tree, built against an installed chassis: one with CMake's find_package and
with nothing but pkg-config, protoc and cc; the manual's commands for Meson and a static program; and
the crud example, which proves that the examples need public headers only; a replicated service, and a test
with the test kit.
With the argument `source`: built with Draft's sources from git, without ./dev. --all also installs those.
All are run and called."""
import glob
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tarfile
import tempfile
import urllib.request
from pathlib import Path

HERE = os.path.dirname(os.path.realpath(__file__))
sys.path.insert(0, f"{HERE}/../../lib")
from processes import wait_for  # noqa: E402

ALL = os.environ.get("DRAFT_ALL") == "1"
DEADLINE = 30
LTO = "-DCMAKE_INTERPROCEDURAL_OPTIMIZATION=ON"
# Names inside the chassis, its parser of JSON and libraft.
OWN_NAMES = "int session_start = 1, parse_form = 1, Timeout = 1, logInit = 1;\n"
LONG_NAME = "my pages/" + "ü" * 80


def run(*command, **options):
    result = subprocess.run(command, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                            **options)
    if result.returncode != 0:
        sys.exit(f"$ {' '.join(map(str, command))}\n{result.stdout}\nexit code {result.returncode}")
    return result.stdout.strip()


def with_cmake(prefix, work):
    build = os.path.join(work, "cmake")
    run("cmake", "-G", "Ninja", "-S", os.path.join(work, "service"), "-B", build,
        f"-DCMAKE_PREFIX_PATH={prefix}", LTO)
    run("cmake", "--build", build)
    return os.path.join(build, "hello")


def with_pkg_config(prefix, work):
    found = glob.glob(f"{prefix}/lib*/**/pkgconfig", recursive=True)
    env = dict(os.environ, PKG_CONFIG_PATH=":".join(found))

    def ask(*arguments):
        return run("pkg-config", *arguments, "chassis", env=env)

    assert "-labsl_raw_hash_set" in ask("--static", "--libs"), "a static link needs all of Abseil"
    service, out = os.path.join(work, "service"), os.path.join(work, "generated")
    os.mkdir(out)
    protos = ask("--variable=protodir")
    plugin = ask("--variable=protoc_gen_chassis")
    for proto, options in (("core/registry/key_value/v1/key_value.proto", "services,prefix=records:"),
                           ("demo/clinic/v1/clinic.proto", "services,prefix=health:"),
                           ("demo/hello/v1/hello.proto", "services,prefix=hello:")):
        run("protoc", f"--plugin=protoc-gen-chassis={plugin}", f"-I{service}", f"-I{protos}",
            f"--chassis_out={options}{out}", proto)
    sources = glob.glob(f"{out}/**/*.c", recursive=True)
    program = os.path.join(work, "hello")
    run("cc", "-std=c17", "-O2", "-flto", "-o", program, os.path.join(service, "main.c"), *sources,
        f"-I{out}", *ask("--cflags", "--libs").split())
    return program


def write_greet(work, name):
    """The first service of the guide. Returns its folder, and the page on linking."""
    folder, docs = Path(work, name), Path(os.environ["DRAFT_SOURCE"], "docs")
    linking = (docs / "reference/linking.md").read_text("utf-8")
    for page in (docs / "guide/first-service.md").read_text("utf-8"), linking:
        for file, text in re.findall(r"^`([\w./]+)`:.*?```\w+\n(.*?)```", page, re.S | re.M):
            (folder / file).parent.mkdir(parents=True, exist_ok=True)
            (folder / file).write_text(text + OWN_NAMES * (file == "main.c"))
    return folder, linking


def run_as_printed(commands, prefix, folder):
    found = glob.glob(f"{prefix}/lib*/**/pkgconfig", recursive=True)
    run("sh", "-ec", commands, cwd=folder, env=dict(os.environ, PKG_CONFIG_PATH=":".join(found)))


def with_meson(prefix, work):
    folder, linking = write_greet(work, "meson")
    commands = re.search(r"`(meson setup build)(.*?)`", linking)
    run_as_printed(f"{commands[1]} -Db_lto=true{commands[2]}", prefix, folder)
    return folder / "build/greet"


def statically(prefix, work):
    folder, linking = write_greet(work, "static")
    run_as_printed(re.search(r"    mkdir generated\n.*?\n(?=    cc)", linking, re.S)[0] +
                   re.search(r"    cc -static .*", linking)[0], prefix, folder)
    assert "INTERP" not in run("readelf", "-l", folder / "greet"), "it needs the dynamic loader"
    return folder / "greet"


def crud(prefix, work):
    """The crud example with a build file of its own."""
    source, build = os.path.join(work, "crud-source"), os.path.join(work, "crud")
    shutil.copytree(os.path.join(os.environ["DRAFT_SOURCE"], "examples", "crud"), source)
    shutil.copyfile(os.path.join(HERE, "crud.cmake"), os.path.join(source, "CMakeLists.txt"))
    run("cmake", "-G", "Ninja", "-S", source, "-B", build, f"-DCMAKE_PREFIX_PATH={prefix}")
    run("cmake", "--build", build)
    return os.path.join(build, "crud")


def replicated(prefix, work):
    """The counter example with the build file of its guide."""
    source, build = os.path.join(work, "counter-source"), os.path.join(work, "counter")
    draft = os.environ["DRAFT_SOURCE"]
    shutil.copytree(f"{draft}/examples/counter", source)
    shutil.copytree(f"{draft}/proto/examples/counter", f"{source}/examples/counter")
    with open(f"{source}/main.c", "a", encoding="utf-8") as f:
        f.write(OWN_NAMES)
    with open(f"{draft}/docs/guide/replicated-service.md", encoding="utf-8") as guide, \
            open(f"{source}/CMakeLists.txt", "w", encoding="utf-8") as f:
        f.write(re.search(r"```cmake\n(.*?)```", guide.read(), re.S).group(1))
    run("cmake", "-G", "Ninja", "-S", source, "-B", build, f"-DCMAKE_PREFIX_PATH={prefix}",
        "-DCMAKE_C_FLAGS=-Wall -Werror")
    run("cmake", "--build", build)
    return os.path.join(build, "counter")


def test_kit(prefix, work):
    """A test with <chassis/test.h>, built by pkg-config's flags."""
    env = dict(os.environ, PKG_CONFIG_PATH=":".join(glob.glob(f"{prefix}/lib*/**/pkgconfig", recursive=True)))
    flags = run("pkg-config", "--cflags", "--libs", "chassis-test", env=env).split()
    run("cc", "-std=c17", "-o", f"{work}/kit_test", f"{HERE}/kit_test.c", *flags)
    assert run(f"{work}/kit_test", "--seeds", "2").endswith("1 passed, 0 failed")


def websockets(prefix, work):
    """A service with WebSockets finds wslay in both ways, and its release brings the library along."""
    source = shutil.copytree(f"{HERE}/../sockets", f"{work}/sockets")
    with open(f"{source}/CMakeLists.txt", "w", encoding="utf-8") as f:
        f.write("cmake_minimum_required(VERSION 3.25)\nproject(sockets VERSION 1.0.0 LANGUAGES C)\n"
                "find_package(chassis REQUIRED)\nchassis_service(NAME sockets SOURCES main.c)\n")
    env = dict(os.environ, PKG_CONFIG_PATH=":".join(glob.glob(f"{prefix}/lib*/**/pkgconfig", recursive=True)),
               CMAKE_PREFIX_PATH=prefix)
    run(f"{prefix}/bin/dctl", "release", cwd=source, env=env)
    layers = filter(tarfile.is_tarfile, glob.glob(f"{source}/**/blobs/sha256/*", recursive=True))
    assert any("/libwslay.so.1" in run("tar", "-tf", layer) for layer in layers), "the release lacks wslay"
    run("sh", "-c", "cc -o test main.c test.c $(pkg-config --cflags --libs chassis-test) "
        "$(pkg-config --variable=websocket_libs chassis) && ./test --seeds 1", cwd=source, env=env)


def get(port, path, **headers):
    request = urllib.request.Request(f"http://127.0.0.1:{port}{path}", headers=headers)
    try:
        with urllib.request.urlopen(request, timeout=DEADLINE) as answer:
            return answer.read().decode()
    except urllib.error.HTTPError as error:
        return f"{error.code} {error.read().decode()}"


def visit_site(port):
    for path in "/", "/file/index.html", f"/{urllib.parse.quote(LONG_NAME)}":
        assert get(port, path) == "a page", path
    proxied = {"X-Forwarded-For": "192.0.2.1"}
    assert "draft_" in get(port, "/metrics") and "folder:/" in get(port, "/readyz")
    assert get(port, "/%6detrics", **proxied).startswith('404 {"own"'), "visitors get the service's own 404"
    assert "folder:/" not in get(port, "/readyz", **proxied)
    assert get(port, "/metrics", Forwarded="for=192.0.2.1").startswith("404")
    assert get(port, "/help/a.txt") == "a manual", "from a folder inside one of FOLDERS"


def folders(prefix, work):
    """A service finds its FOLDERS from any directory, and in its release. Mistakes in routes are named."""
    source, root = Path(shutil.copytree(f"{HERE}/site", f"{work}/site")), Path(work, "unpacked")
    (source / "web" / LONG_NAME).parent.mkdir(parents=True)
    (source / "web/index.html").write_text("a page")
    (source / "web" / LONG_NAME).symlink_to("../index.html")
    (source / "web/manuals").mkdir()
    (source / "web/manuals/a.txt").write_text("a manual")
    (source / "web/.env").write_text("secret")
    run("cmake", "-G", "Ninja", "-B", "build", f"-DCMAKE_PREFIX_PATH={prefix}", cwd=source)
    run("ninja", "-C", source / "build")
    call(source / "build/site", work, visit_site)
    log = Path(work, "log").read_text()
    assert "is no pattern" in log and "the same method and path" in log and "fallback is no file" in log, log
    ports = " ".join(f"--service.network.{port}_port=0" for port in ("bind", "http", "admin"))
    assert "'GET x' must" in run("sh", "-c", f"! ROUTE=x timeout 30 build/site {ports} 2>&1", cwd=source)

    release = f"{prefix}/bin/dctl release --from build"
    (source / "web/out").symlink_to("../main.c")
    assert "replace it by a copy" in run("sh", "-c", f"! {release} 2>&1", cwd=source)
    (source / "web/out").unlink()
    (latin := source / os.fsdecode(b"web/caf\xe9.txt")).touch()
    run("sh", "-c", f"{release} 2>&1 | grep -aq 'txt. is not UTF-8'", cwd=source)
    latin.unlink()
    run("sh", "-c", release, cwd=source)
    root.mkdir()
    for layer in filter(tarfile.is_tarfile, source.glob("dist/blobs/sha256/*")):
        run("tar", "-xf", layer, "-C", root, "./usr")
    shutil.rmtree(source)
    assert not list(root.rglob(".env")), "a hidden file is packed"
    call(root / "usr/bin/site", work, visit_site)


def add_own_opentelemetry(folder):
    """Adds a program that imports its own version of a contract of the chassis. Returns its line of CMake."""
    common = Path(folder, "opentelemetry/proto/common/v1/common.proto")
    common.parent.mkdir(parents=True)
    common.write_text('syntax = "proto3"; package opentelemetry.proto.common.v1;'
                      "message KeyValue { int32 own = 1; }")
    Path(folder, "own.proto").write_text(
        f'syntax = "proto3"; package own; import "{common.relative_to(folder)}";'
        "message M { opentelemetry.proto.common.v1.KeyValue pair = 1; }")
    Path(folder, "own.c").write_text("""#include <chassis/chassis.h>
#include <own.chassis.h>
int main(int argc, char **argv) {
    const ProtobufCMessageDescriptor *pair = own__m__descriptor.fields[0].descriptor;
    return argc > 1 ? chassis_run(chassis_new("own", argc, argv))
                    : pair->n_fields != 1 || sizeof ((Own__M *)0)->pair->own != 4;
}""")
    return "chassis_service(NAME own SOURCES own.c PROTOS own.proto)\n"


def add_own_targets(folder):
    """Adds a replicated service, a test with the kit, and targets with common names. Returns their CMake."""
    draft = os.environ["DRAFT_SOURCE"]
    counter = Path(draft, "examples/counter/main.c").read_text("utf-8")
    Path(folder, "counter.c").write_text(counter + OWN_NAMES)
    return f"""chassis_service(NAME counter SOURCES counter.c SHORT_NAMES LIBS chassis::replica
    PROTOS examples/counter/v1/counter.proto PREFIX counter)
add_executable(kit_test {HERE}/kit_test.c)
target_link_libraries(kit_test chassis::test)
chassis_proto(TARGET shelf SERVICES PREFIX key_value IMPORTS {HERE}/own_names PROTOS core/shelf.proto)
add_executable(clients_test {HERE}/own_names/clients_test.c {HERE}/own_names/shelf.c)
target_link_libraries(clients_test shelf chassis::platform chassis::test)
foreach(name unit_tests quick_tests console fuse sql-sqlite)
    add_custom_target(${{name}})
endforeach()
function(print_targets folder)
    get_directory_property(targets DIRECTORY ${{folder}} BUILDSYSTEM_TARGETS)
    get_directory_property(imported DIRECTORY ${{folder}} IMPORTED_TARGETS)
    file(APPEND ${{CMAKE_BINARY_DIR}}/targets "${{targets}};${{imported}};")
    get_directory_property(below DIRECTORY ${{folder}} SUBDIRECTORIES)
    foreach(one IN LISTS below)
        print_targets(${{one}})
    endforeach()
endfunction()
print_targets(${{draft_SOURCE_DIR}})
"""


def check_targets(build):
    targets = set(Path(build, "targets").read_text().split(";")) - {""}
    prefixes = "chassis|draft[_:]|PkgConfig::DRAFT_|Threads::Threads$"
    plain = {name for name in targets if not re.match(prefixes, name)}
    assert len(targets) > 100 and plain == {"blueprint", "dctl", "protoc-gen-chassis"}, plain
    assert "... catalyst\n" in run("cmake", "--build", build, "--target", "help"), "a free name is lost"


def from_source(work):
    """FetchContent and plain cmake, from a repository that holds the files of this tree as they are."""
    source, origin = os.environ["DRAFT_SOURCE"], f"{work}/draft.git"
    if shutil.which("ccache"):
        os.environ.update(CMAKE_C_COMPILER_LAUNCHER="ccache", CCACHE_BASEDIR=work)
    run("git", "init", "--bare", "-b", "main", origin)
    git = ("git", f"--git-dir={origin}", f"--work-tree={source}", "-c", "user.name=t", "-c", "user.email=t@t")
    run(*git, "config", "core.compression", "0")
    run(*git, "add", "-A", cwd=source)
    run(*git, "commit", "-m", "all", cwd=source)
    if ALL:
        run("git", "clone", origin, f"{work}/draft")
    libraft = os.environ["DRAFT_LIBRAFT"]
    if libraft.startswith(f"{source}/"):  # with the path of this checkout, ccache would miss in every other
        libraft = shutil.copytree(libraft, f"{work}/draft{libraft.removeprefix(source)}", symlinks=True)
    raft = f"-DDRAFT_RAFT_ROOT={libraft}"
    with open(f"{work}/service/CMakeLists.txt", "r+", encoding="utf-8") as f:
        text = f.read().replace("find_package(chassis REQUIRED)", f"""include(FetchContent)
add_library(outside::ssl INTERFACE IMPORTED) # CMake cannot list aliases
FetchContent_Declare(draft GIT_REPOSITORY file://{origin} GIT_TAG main)
FetchContent_MakeAvailable(draft)""")
        f.seek(0)
        f.write(text + add_own_opentelemetry(f"{work}/service") + add_own_targets(f"{work}/service"))
    jobs = f"-j{os.cpu_count()}"
    run("cmake", "-S", f"{work}/service", "-B", f"{work}/fetched", raft, LTO, "-DCMAKE_C_FLAGS=-flto",
        "-DCMAKE_RULE_MESSAGES=OFF")  # make would start cmake to print each line
    run("cmake", "--build", f"{work}/fetched", jobs)
    call(f"{work}/fetched/hello", work, greet)
    call(f"{work}/fetched/counter", work, count)
    run(f"{work}/fetched/own")
    for test in "kit_test", "clients_test":
        assert run(f"{work}/fetched/{test}", "--seeds", "2").endswith("1 passed, 0 failed")
    check_targets(f"{work}/fetched")
    assert not glob.glob(f"{work}/fetched/_deps/draft-build/bin/blueprint"), "more was built than is used"

    if ALL:
        prefix = f"{work}/prefix"
        run("cmake", "-S", f"{work}/draft", "-B", f"{work}/plain", raft, "-DCMAKE_BUILD_TYPE=None",
            "-DCMAKE_C_FLAGS=-flto")
        run("cmake", "--build", f"{work}/plain", jobs)
        run("cmake", "--install", f"{work}/plain", "--prefix", prefix)
        call(with_pkg_config(prefix, work), work, greet)


def post(port, method, body):
    request = urllib.request.Request(f"http://127.0.0.1:{port}/{method}",
                                     json.dumps(body).encode(),
                                     {"content-type": "application/json"})
    with urllib.request.urlopen(request, timeout=DEADLINE) as answer:
        return json.load(answer)


def greet(port):
    greeting = post(port, "demo.hello.v1.HelloService/Hello", {"name": "stranger"})
    assert greeting["greeting"] == {"data": "hello stranger"}, greeting
    assert greeting["time"] == "1970-01-01T00:00:00Z", greeting


def greet_ada(port):
    assert post(port, "shop.greet.v1.GreetService/Greet", {"name": "Ada"}) == {"text": "hello Ada"}


def create_and_read(port):
    name = {"firstName": "Ada", "lastName": "Lovelace"}
    made = post(port, "examples.crud.v1.CrudService/Create", {"name": name})["id"]
    assert re.fullmatch(r"[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}",
                        made), made
    read = post(port, "examples.crud.v1.CrudService/Read", {"id": made})["name"]
    assert read == {"id": made, **name}, read


def count(port):
    for expected in ("2", "4"):
        added = post(port, "examples.counter.v1.CounterService/Add", {"name": "visits", "amount": 2})
        assert added["value"] == expected, added


def wait_until_ready(process, ports):
    """Returns the HTTP port. The file of ports appears before the first check has run."""
    def ready_port():
        assert process.poll() is None, "it has ended"
        port = ports.exists() and json.loads(ports.read_text())["http"]
        return port and not get(port, "/readyz").startswith("503") and port
    return wait_for("readiness", ready_port, DEADLINE)


def call(program, work, talk):
    """Start it on free ports, talk to it as JSON, stop it."""
    ports = os.path.join(work, "ports.json")
    if os.path.exists(ports):
        os.unlink(ports)
    with open(os.path.join(work, "log"), "w", encoding="utf-8") as log:
        process = subprocess.Popen([program, "--service.network.bind_port=0",
                                    "--service.network.http_port=0",
                                    "--service.network.admin_port=0",
                                    f"--service.network.port_file={ports}"],
                                   cwd=work, stdout=log, stderr=log)
    try:
        talk(wait_until_ready(process, Path(ports)))
        process.send_signal(signal.SIGTERM)
        assert process.wait(DEADLINE) == 0, "it does not stop cleanly"
    except BaseException:
        with open(os.path.join(work, "log"), encoding="utf-8") as log:
            print(log.read())
        raise
    finally:
        if process.poll() is None:
            process.kill()
            process.wait()


def main():
    if sys.argv[1:] == ["source"] and os.environ.get("DRAFT_REBUILD") == "0":
        print("skipped: builds the chassis once more; runs by name, in CI and with --all")
        sys.exit(77)
    with tempfile.TemporaryDirectory(dir=os.environ.get("DRAFT_TMP")) as work:
        shutil.copytree(os.path.join(HERE, "service"), os.path.join(work, "service"))
        with open(f"{work}/service/main.c", "a", encoding="utf-8") as f:
            f.write(OWN_NAMES + "int record_encode = 1; /* only chassis::replica declares it */\n")
        if sys.argv[1:] == ["source"]:
            from_source(work)
            return
        prefix = os.path.join(work, "prefix")
        folder = os.environ["DRAFT_BUILD"]  # installing writes to it, so tests take turns
        run("flock", f"{folder}/cmake_install.cmake", "cmake", "--install", folder, "--prefix", prefix)
        for name in ("share/doc/draft/NOTICE", "share/doc/draft/LICENSE", "bin/dctl"):
            assert os.path.exists(os.path.join(prefix, name)), f"{name} is not installed"
        for build, talk in ((with_cmake, greet), (with_pkg_config, greet), (with_meson, greet_ada),
                            (statically, greet_ada), (crud, create_and_read), (replicated, count)):
            print(build.__name__, flush=True)
            call(build(prefix, work), work, talk)
        test_kit(prefix, work)
        websockets(prefix, work)
        folders(prefix, work)


main()
