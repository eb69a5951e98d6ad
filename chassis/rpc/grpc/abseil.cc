// Debian builds Abseil with checks of the order of locks. They take a tenth of the time of a call, and
// help only gRPC's developers. The switch has no interface for C.
#include <absl/synchronization/mutex.h>

extern "C" void rpc_grpc_skip_lock_order_checks(void)
{
    absl::SetMutexDeadlockDetectionMode(absl::OnDeadlockCycle::kIgnore);
}
