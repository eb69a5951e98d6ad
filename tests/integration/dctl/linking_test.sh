#!/usr/bin/env bash
# dctl with gRPC linked in: what it still loads, and what chassis/rpc/grpc_env.c finds in it by name.
set -euo pipefail
fail() { echo "  FAIL $*" && exit 1; }
loaded=$(ldd "$DRAFT_BIN/dctl")
exported=$(nm --dynamic --defined-only "$DRAFT_BIN/dctl")
! grep -E 'lib(grpc|gpr|absl_)' <<<"$loaded" || fail "it loads a second copy of gRPC or Abseil"
for library in libssl libcrypto; do
    grep -q $library <<<"$loaded" || fail "updates of $library do not reach it"
done
for symbol in SetMutexDeadlockDetectionMode grpc_call_test_only_get_message_flags; do
    grep -q $symbol <<<"$exported" || fail "dlsym does not find $symbol"
done
[[ $(ldd "$DRAFT_BIN/blueprint") = *libgrpc* ]] || fail "the services do not share gRPC"
