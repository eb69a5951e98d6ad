#include "rpc/client/retry.h"

#include <chassis/executor.h>

#include "base/backoff.h"

void rpc_budget_init(struct rpc_budget *budget, unsigned percent, unsigned per_s, uint64_t now_ns)
{
    per_s = percent != 0 ? per_s : 0;
    *budget = (struct rpc_budget){per_s * 1000ULL, now_ns, percent * 10, per_s};
}

static void add(struct rpc_budget *budget, uint64_t milli)
{
    uint64_t max = RPC_BUDGET_MAX * 1000ULL;
    budget->milli = budget->milli + milli > max ? max : budget->milli + milli;
}

void rpc_budget_call(struct rpc_budget *budget)
{
    add(budget, budget->call_milli);
}

bool rpc_budget_take(struct rpc_budget *budget, uint64_t now_ns)
{
    uint64_t ms = now_ns > budget->last_ns ? (now_ns - budget->last_ns) / CHASSIS_NS_PER_MS : 0;
    budget->last_ns += ms * CHASSIS_NS_PER_MS;
    add(budget, ms * budget->per_s);
    if (budget->milli < 1000) {
        return false;
    }
    budget->milli -= 1000;
    return true;
}

uint64_t rpc_retry_delay_ns(unsigned attempt, double random)
{
    unsigned doublings = attempt > 2 ? attempt - 2 : 0;
    uint64_t ns = backoff_ceiling(20, 1000, doublings) * CHASSIS_NS_PER_MS;
    return (uint64_t)((double)ns * (0.5 + random));
}
