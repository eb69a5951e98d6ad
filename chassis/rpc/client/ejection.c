#include "rpc/client/ejection.h"

#include <sys/param.h>

#include "base/assert.h"
#include "base/backoff.h"

enum {
    SILENT_MS = 10000,
    LEAVING_MS = 5000,
    CALLS_MIN = 20,
    OPEN_MS = 1000,
    OPEN_MS_MAX = 60000,
};

void rpc_ejection_missed(struct rpc_ejection *e, double random, uint64_t now_ns)
{
    if (++e->misses != 2) { /* the second attempt may have begun beside the first */
        uint64_t ns = backoff_ceiling(50, 6400, e->misses - 1) * CHASSIS_NS_PER_MS;
        e->unreachable_until_ns = now_ns + (uint64_t)((double)ns * (0.75 + 0.5 * random));
    }
}

void rpc_ejection_reached(struct rpc_ejection *e)
{
    e->misses = 0;
    e->unreachable_until_ns = e->silent_until_ns = 0;
}

void rpc_ejection_silent(struct rpc_ejection *e, uint64_t now_ns)
{
    e->silent_until_ns = now_ns + SILENT_MS * CHASSIS_NS_PER_MS;
}

void rpc_ejection_leaving(struct rpc_ejection *e, uint64_t now_ns)
{
    e->leaving_until_ns = now_ns + LEAVING_MS * CHASSIS_NS_PER_MS;
}

uint64_t rpc_ejection_absent_until_ns(const struct rpc_ejection *e)
{
    return MAX(MAX(e->unreachable_until_ns, e->leaving_until_ns), e->silent_until_ns);
}

bool rpc_ejection_is_out(const struct rpc_ejection *e, uint64_t now_ns)
{
    return now_ns < rpc_ejection_absent_until_ns(e) || e->breaker == RPC_BREAKER_TRIAL ||
           (e->breaker == RPC_BREAKER_OPEN && now_ns < e->open_until_ns);
}

bool rpc_breaker_count(struct rpc_ejection *e, bool failed, uint64_t now_ns)
{
    rpc_tally_add(&e->tally, failed, now_ns);
    return failed && e->tally.calls >= CALLS_MIN && e->tally.bad * 2 > e->tally.calls;
}

void rpc_breaker_move(struct rpc_ejection *e, enum rpc_breaker to)
{
    static const unsigned allowed[] = {
        [RPC_BREAKER_CLOSED] = 1U << RPC_BREAKER_OPEN,
        [RPC_BREAKER_OPEN] = 1U << RPC_BREAKER_TRIAL,
        [RPC_BREAKER_TRIAL] = 1U << RPC_BREAKER_OPEN | 1U << RPC_BREAKER_CLOSED,
    };
    CHASSIS_ASSERT((allowed[e->breaker] & 1U << to) != 0);
    e->breaker = to;
    e->tally = (struct rpc_tally){0};
}

void rpc_breaker_open(struct rpc_ejection *e, uint64_t now_ns)
{
    if (e->breaker == RPC_BREAKER_CLOSED &&
        now_ns > e->open_until_ns + OPEN_MS_MAX * CHASSIS_NS_PER_MS) {
        e->openings = 0;
    }
    rpc_breaker_move(e, RPC_BREAKER_OPEN);
    e->open_until_ns =
        now_ns + backoff_ceiling(OPEN_MS, OPEN_MS_MAX, e->openings++) * CHASSIS_NS_PER_MS;
}
