/* What a call to an endpoint is expected to cost: (calls under way + 1) × latency, as in Finagle.
 *
 * The latency rises as soon as two calls in a row were slow. One alone may have waited for the
 * connection, or for this process. It falls with each quicker call, and with a time constant of 10 s
 * while no call is made.
 * Threads: the owner guards it. A zeroed cost knows no latency.
 */
#ifndef CHASSIS_RPC_COST_H
#define CHASSIS_RPC_COST_H

#include <stdbool.h>
#include <stdint.h>

enum { RPC_LATENCY_MIN_NS = 1000000 }; /* differences below it are noise */

struct rpc_cost {
    unsigned under_way;
    bool doubted;      /* the next duration replaces the latency */
    double latency_ns; /* at `at_ns`; 0 = unknown */
    uint64_t at_ns;
    uint64_t last_ns; /* the duration of the latest answered call */
    double depth;     /* the mean number of calls under way, when one is answered */
};

/* About the most time that one more call adds, if the endpoint works on one call at a time.
 * 0 = unknown. */
double rpc_cost_pace_ns(const struct rpc_cost *cost);
void rpc_cost_measure(struct rpc_cost *cost, uint64_t duration_ns, uint64_t now_ns);
/* The latency counts as at least this. */
void rpc_cost_raise(struct rpc_cost *cost, uint64_t latency_ns, uint64_t now_ns);
/* Latencies count as equal if one is unknown, or if neither is twice the other. So endpoints that
 * are alike share the calls evenly. */
bool rpc_cost_is_lower(const struct rpc_cost *cost, const struct rpc_cost *than, uint64_t now_ns);

#endif
