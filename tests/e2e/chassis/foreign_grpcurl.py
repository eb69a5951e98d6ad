#!/usr/bin/python3
"""grpcurl, a client on gRPC for Go, knows a service only by reflection."""
import os

import lib  # noqa: F401
from certificates import Authority, Files
from e2e import SPEAK, check, main, processes, run


def grpcurl(*words):
    return run([f"{os.environ['DRAFT_FOREIGN']}/bin/grpcurl", *words])


def speak(address, *options):
    return grpcurl(*options, "-d", '{"input": "hello"}', address, SPEAK)


def uses_every_port(echo, *options):
    for port in sorted({echo.ports["rpc"], echo.ports["http"]}):
        address = f"127.0.0.1:{port}"
        check(SPEAK.split("/")[0] in grpcurl(*options, address, "list").out, f"{address} lists its services")
        check("rpc Speak" in grpcurl(*options, address, "describe", SPEAK.replace("/", ".")).out,
              "and describes a method")
        check("hello" in speak(address, *options).json()["output"], "a call is answered")
        done = grpcurl(*options, "-d", '{"service": "none"}', address, "grpc.health.v1.Health/Check")
        check("NotFound" in done.err, "a status arrives")


def without_tls(running):
    echo = running.service("echo")
    uses_every_port(echo, "-plaintext")
    done = speak(echo.address, "-plaintext", "-rpc-header", "big: " + "y" * 100000)
    check("ResourceExhausted" in done.err, "too much metadata is refused clearly")


def with_tls_and_a_client_certificate(running):
    directory = running.directory("tls")
    authority = Authority(directory)
    flags = [*Files(directory, "echo", authority, "echo").flags(),
             "--service.network.tls.client_required=true"]
    echo = running.add(processes.service("echo", flags)).spawn().listening()
    processes.wait_for("readiness", lambda: processes.http(
        f"http://127.0.0.1:{echo.ports['admin']}/readyz")[0] == 200)
    certificate, key = authority.issue("caller")
    uses_every_port(echo, "-cacert", authority.ca, "-cert", certificate, "-key", key)
    check(speak(echo.address, "-cacert", authority.ca, "-connect-timeout", "2").code != 0,
          "a client without a certificate is refused")


main(without_tls, with_tls_and_a_client_certificate)
