#!/usr/bin/env python3
"""Run gRPC's own interoperability clients (Python, Ruby) against our TestService.

usage: foreign_clients.py python|ruby SERVER_BINARY

The clients come from gRPC's sources, which ./dev puts into
build/deps/grpc; they run on Debian's python3-grpcio and ruby-grpc. Every case must pass; a
client that cannot be had or started is a failure.
"""
import os
import pathlib
import shutil
import subprocess
import sys

GRPC = pathlib.Path(os.environ["DRAFT_SOURCE"]) / "build/deps/grpc"
ONE_PORT = "DRAFT_TEST_ONE_PORT" in os.environ
ROOT = pathlib.Path(os.environ["DRAFT_TMP"]) / ("interop-one-port" if ONE_PORT else "interop")
PYTHON_CASES = """empty_unary large_unary server_streaming client_streaming ping_pong
    cancel_after_begin cancel_after_first_response timeout_on_sleeping_server empty_stream
    status_code_and_message unimplemented_method unimplemented_service custom_metadata
    special_status_message""".split()
RUBY_CASES = """empty_unary large_unary client_streaming server_streaming ping_pong
    timeout_on_sleeping_server empty_stream cancel_after_begin cancel_after_first_response
    unimplemented_method unimplemented_service status_code_and_message custom_metadata""".split()

# Loading a client takes far longer than a case. These load it once, run each case of their input in a fork
# for at most 60 s, and print the names of those that pass.
PYTHON_DRIVER = """
import os, signal, sys
from tests.interop import client
for case in sys.stdin.read().split():
    if os.fork() == 0:
        signal.alarm(60)
        sys.argv.append(f"--test_case={case}")
        client.test_interoperability()
        os._exit(0)
    if os.wait()[1] == 0:
        print(case, flush=True)
"""
RUBY_DRIVER = """
require 'test/client'
STDIN.read.split.each do |name|
  child = Process.detach(fork { ARGV << "--test_case=#{name}"; main })
  Process.kill(:KILL, child.pid) unless child.join(60)
  puts name if child.value.success?
end
"""


def python_command():
    """Generate the client's message code beside its test modules."""
    top = GRPC
    out = ROOT / "python"
    # Only the interop package: the parent's __init__ drags in a whole test loader.
    shutil.copytree(top / "src/python/grpcio_tests/tests/interop", out / "tests/interop",
                    dirs_exist_ok=True)
    (out / "tests/__init__.py").touch()
    plugin = shutil.which("grpc_python_plugin")
    subprocess.run(["protoc", "-I.", f"--python_out={out}", f"--grpc_out={out}",
                    f"--plugin=protoc-gen-grpc={plugin}", "src/proto/grpc/testing/empty.proto",
                    "src/proto/grpc/testing/messages.proto", "src/proto/grpc/testing/test.proto"],
                   cwd=top, check=True)
    return ["/usr/bin/python3", "-c", PYTHON_DRIVER], {"PYTHONPATH": str(out)}


def ruby_command():
    """The client asks for grpc by a relative path: give it Debian's library under that name."""
    top = ROOT / "ruby"
    (top / "lib").mkdir(parents=True, exist_ok=True)
    (top / "lib" / "grpc.rb").write_text(
        "$LOAD_PATH.reject! { |d| File.identical?(d, __dir__) }\nrequire 'grpc'\n")
    shutil.copytree(GRPC / "src/ruby/pb", top / "pb", dirs_exist_ok=True)
    return ["/usr/bin/ruby", "-I", str(top / "pb"), "-e", RUBY_DRIVER, "--"], {}


LANGUAGES = {"python": (python_command, PYTHON_CASES), "ruby": (ruby_command, RUBY_CASES)}


def main():
    language, binary = sys.argv[1:]
    command, cases = LANGUAGES[language]
    argv, environment = command()
    server = subprocess.Popen([binary], stdout=subprocess.PIPE, text=True)
    try:
        port = server.stdout.readline().strip()
        if not port.isdigit():
            sys.exit(f"interop: '{binary}' did not print its port")
        done = subprocess.run([*argv, "--server_host=127.0.0.1", f"--server_port={port}", "--use_tls=false"],
                              input=" ".join(cases), env={**os.environ, **environment},
                              stdout=subprocess.PIPE, text=True, check=False)
        failed = [case for case in cases if case not in done.stdout.splitlines()]
        for case in cases:
            print(f"{'FAILED' if case in failed else 'ok    '} {language} {case}", flush=True)
        if failed:
            print(done.stdout[-4000:])
        if server.poll() is not None:
            failed.append("the server ended by itself")
    finally:
        server.terminate()
        server.wait()
    print(f"{len(cases) - len(failed)} of {len(cases)} {language} cases passed")
    sys.exit(1 if failed else 0)


main()
