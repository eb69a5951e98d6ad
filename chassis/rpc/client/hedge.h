/* When a call is slow enough for a second attempt: after 95 % of the last 1,000 calls of its method
 * were over (Dean and Barroso, "The Tail at Scale", 2013).
 *
 * Threads: the owner guards it. A zeroed one knows no calls.
 */
#ifndef CHASSIS_RPC_HEDGE_H
#define CHASSIS_RPC_HEDGE_H

#include <stdint.h>

enum {
    RPC_HEDGE_CALLS = 1000,
    RPC_HEDGE_CALLS_MIN = 20,
    RPC_HEDGE_STEPS = 64, /* of durations: from 2 ms on, four for each doubling */
};

struct rpc_hedge {
    uint8_t steps[RPC_HEDGE_CALLS]; /* of the last calls, a ring */
    uint16_t calls_in[RPC_HEDGE_STEPS];
    uint16_t n, next;
};

void rpc_hedge_count(struct rpc_hedge *h, uint64_t duration_ns);
/* At least 2 ms: a timer for less would cost more than the call. UINT64_MAX: too few are known. */
uint64_t rpc_hedge_delay_ns(const struct rpc_hedge *h);

#endif
