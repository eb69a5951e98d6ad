#!/usr/bin/env bash
# stranger.sh [ARGUMENT]: what the README tells a newcomer to type. Then a test follows the first guides.
# With an ARGUMENT, such as --full or a pattern, ./dev test then runs once more with it.
set -euxo pipefail
sh -c "$(sed -n 's/.*"postCreateCommand": "\(.*\)",/\1/p' .devcontainer/devcontainer.json)"
./dev up --detach
curl -s --json '{"input":"hi"}' http://127.0.0.1:8080/examples.echo.v1.EchoService/Speak | grep -Fx '{"output":"hi"}'
./dev down
./dev test
ctest --test-dir build/release --output-on-failure --no-tests=error -R normal_user/a_newcomer
[ -z "${1:-}" ] || ./dev test "$1"
