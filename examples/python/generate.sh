#!/bin/sh
# Writes the Python modules of the contracts that greeter.py uses into the working directory.
protoc -I"${CONTRACTS:-/usr/share/chassis/proto}" --python_out=. --grpc_python_out=. \
    --plugin=protoc-gen-grpc_python="$(command -v grpc_python_plugin)" \
    core/registry/key_value/v1/key_value.proto core/message_broker/actors/v1/actors.proto \
    draft/events/v1/events.proto examples/echo/v1/echo.proto
