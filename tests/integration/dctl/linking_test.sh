#!/usr/bin/env bash
# dctl with gRPC linked in: what it still loads.
set -euo pipefail
fail() { echo "  FAIL $*" && exit 1; }
loaded=$(ldd "$DRAFT_BIN/dctl")
! grep -E 'lib(grpc|gpr|absl_)' <<<"$loaded" || fail "it loads a second copy of gRPC or Abseil"
for library in libssl libcrypto; do
    grep -q $library <<<"$loaded" || fail "updates of $library do not reach it"
done
[[ $(ldd "$DRAFT_BIN/blueprint") = *libgrpc* ]] || fail "the services do not share gRPC"
