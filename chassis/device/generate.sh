#!/bin/sh
# generate.sh [--check]: writes generated/ from the contract, or fails if it differs.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
out=$here/generated
if [ "${1:-}" = --check ]; then
    out=$(mktemp -d -p "${DRAFT_TMP:-/tmp}")
    trap 'rm -r "$out"' EXIT
fi
cd "$here/../../proto/draft/device/v1"
protoc --nanopb_out="$out" device.proto
diff -ru -x .clang-format "$here/generated" "$out" || {
    echo "the contract has changed: run chassis/device/generate.sh" >&2
    exit 1
}
