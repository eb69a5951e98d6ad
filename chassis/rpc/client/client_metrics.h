/* The metrics of calls made. Clients of one target share them.
 *
 * Invariants: labels are bounded. Beyond 64 targets, or 64 methods of a client, they say "other".
 * Threads: any, without the client's lock. Ownership: a target lives as long as the process.
 */
#ifndef CHASSIS_RPC_CLIENT_METRICS_H
#define CHASSIS_RPC_CLIENT_METRICS_H

#include <chassis/metrics.h>

struct chassis_client;
struct rpc_target;

enum rpc_attempt_kind { RPC_FIRST_ATTEMPT, RPC_RETRY, RPC_HEDGE };
enum rpc_failed_fast { RPC_NO_BUDGET, RPC_THROTTLED };

struct rpc_target *rpc_target(const char *name);
const char *rpc_target_name(const struct rpc_target *target);
/* Between these two the client's endpoints are counted. */
void rpc_target_add_client(struct rpc_target *target, struct chassis_client *client);
void rpc_target_remove_client(struct chassis_client *client);

struct rpc_endpoint_info {
    const char *target, *address;
    uint64_t latency_ns;
    unsigned under_way;
    const char *why_out; /* NULL = it is in use */
    uint64_t out_for_ns;
};
/* For every client of the process. `each` runs under the client's lock. */
void rpc_targets_each_endpoint(void (*each)(const struct rpc_endpoint_info *endpoint, void *data),
                               void *data);

void rpc_target_count_attempt(struct rpc_target *target, enum rpc_attempt_kind kind);
void rpc_target_count_failed_fast(struct rpc_target *target, enum rpc_failed_fast why);
struct chassis_histogram *rpc_target_seconds(const struct rpc_target *target, const char *method);

#endif
