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

# Loading a client takes far longer than a case. These load it once, run each of CASES in a fork
# for at most 60 s, and print its verdict.
PYTHON_DRIVER = """
import os, signal, sys
from tests.interop import client
for case in os.environ["CASES"].split():
    if os.fork() == 0:
        signal.alarm(60)
        sys.argv.append(f"--test_case={case}")
        client.test_interoperability()
        os._exit(0)
    print("ok" if os.wait()[1] == 0 else "FAILED", case, flush=True)
"""
RUBY_DRIVER = """
require 'test/client'
STDOUT.sync = true
ENV['CASES'].split.each do |name|
  child = Process.detach(fork { ARGV << "--test_case=#{name}"; main })
  Process.kill(:KILL, child.pid) unless child.join(60)
  puts "#{child.value.success? ? 'ok' : 'FAILED'} #{name}"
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


def run_cases(argv, environment, cases):
    """Those that failed."""
    failed, said = list(cases), ""
    with subprocess.Popen(argv, env={**os.environ, **environment, "CASES": " ".join(cases)}, text=True,
                          errors="replace", stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as driver:
        for line in driver.stdout:
            print(line, end="", flush=True)
            verdict, _, case = line.strip().partition(" ")
            # Ruby checks ping_pong in the thread that writes, whose errors it only logs.
            if verdict == "ok" and not (case == "ping_pong" and "write-loop: failed" in said):
                failed.remove(case)
            said = "" if case in cases else said + line
    return failed


def main():
    language, binary = sys.argv[1:]
    command, cases = LANGUAGES[language]
    argv, environment = command()
    server = subprocess.Popen([binary], stdout=subprocess.PIPE, text=True)
    try:
        port = server.stdout.readline().strip()
        if not port.isdigit():
            sys.exit(f"interop: '{binary}' did not print its port")
        argv += ["--server_host=127.0.0.1", f"--server_port={port}", "--use_tls=false"]
        failed = run_cases(argv, environment, cases)
        if server.poll() is not None:
            failed.append("the server ended by itself")
    finally:
        server.terminate()
        server.wait()
    print(f"{len(cases) - len(failed)} of {len(cases)} {language} cases passed", *failed, sep="\n  FAIL ")
    sys.exit(1 if failed else 0)


main()
