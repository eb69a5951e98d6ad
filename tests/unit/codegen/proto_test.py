#!/usr/bin/env python3
"""What cmake/Proto.cmake says about contracts that would end in errors of the C compiler."""
import os
import subprocess
import sys
import tempfile

PROJECT = """cmake_minimum_required(VERSION 3.25)
project(contracts LANGUAGES C)
add_library(wkt INTERFACE)
set(CHASSIS_PROTO_WKT wkt)
include("{source}/cmake/Proto.cmake")
chassis_proto(TARGET contracts {words})
"""
SERVICE = "service {0}Service {{ rpc Do({0}Request) returns ({0}Response); }}\n"
MESSAGES = "message {0}Request {{}}\nmessage {0}Response {{}}\n"
CASES = (
    ("SERVICES PREFIX shop PROTOS a.proto b.proto", "would name the functions of the service in each"),
    ("SERVICES PREFIX shop PROTOS a.proto messages.proto", None),
    ("SERVICES PROTOS a.proto b.proto", None),
    ("SERVICES PREFIX shop PROTOS bare.proto", "has no package"),
    ("PROTOS lost.proto", "no 'gone.proto', which 'lost.proto' imports,"),
    ("PROTOS new.proto", "does not support editions"),
    ("PROTOS ring.proto", None),  # protoc reports it
)


def configure(folder, words):
    with open(f"{folder}/CMakeLists.txt", "w", encoding="utf-8") as f:
        f.write(PROJECT.format(source=os.environ["DRAFT_SOURCE"], words=words))
    done = subprocess.run(["cmake", "-G", "Ninja", "-S", folder, "-B", f"{folder}/build"],
                          capture_output=True, text=True, check=False)
    return " ".join(done.stderr.split())


with tempfile.TemporaryDirectory(dir=os.environ.get("DRAFT_TMP")) as place:
    for name, text in (("a", "package a.v1;\n" + SERVICE.format("A") + MESSAGES.format("A")),
                       ("b", "package b.v1; // service C { }\n" + SERVICE.format("B") +
                        MESSAGES.format("B")),
                       ("messages", "package m.v1;\n/* service M { } */\n" + MESSAGES.format("M")),
                       ("lost", 'import "gone.proto";'), ("new", 'edition = "2023";'),
                       ("ring", 'import "back.proto";'), ("back", 'import "ring.proto";'),
                       ("bare", "// package c.v1;\n" + SERVICE.format("C") + MESSAGES.format("C"))):
        with open(f"{place}/{name}.proto", "w", encoding="utf-8") as proto:
            proto.write('syntax = "proto3";\n' + text)
    for given, wanted in CASES:
        told = configure(place, given)
        if (wanted or "") not in told or (wanted is None and told):
            sys.exit(f"{given}: expected {wanted!r}, got: {told}")
        print(f"ok   {given}")
