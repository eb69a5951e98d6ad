/* The budget of a client for further attempts: a token bucket. Each call puts in a part of a token,
 * time may put in more, an attempt takes one. With a tenth, retries add about 10 % load to a service
 * that is down.
 *
 * Threads: the owner guards it.
 */
#ifndef CHASSIS_RPC_RETRY_H
#define CHASSIS_RPC_RETRY_H

#include <stdbool.h>
#include <stdint.h>

struct rpc_budget {
    uint64_t milli;   /* thousandths of a token */
    uint64_t last_ns; /* when time was last counted */
    uint32_t call_milli, per_s;
};

enum { RPC_BUDGET_MAX = 100, RPC_RETRIES_PER_S = 10 };

/* It begins with the tokens of one second. With `percent` 0 it never has any. */
void rpc_budget_init(struct rpc_budget *budget, unsigned percent, unsigned per_s, uint64_t now_ns);
void rpc_budget_call(struct rpc_budget *budget);
/* Take a token; false when there is none: do not retry. */
bool rpc_budget_take(struct rpc_budget *budget, uint64_t now_ns);
/* How long to wait before attempt `attempt` (2, 3, …): 20 ms doubling to 1 s, times 0.5…1.5 by
 * `random` in [0, 1). */
uint64_t rpc_retry_delay_ns(unsigned attempt, double random);

#endif
