#include "rpc/client/hedge.h"

#include <chassis/executor.h>

/* 2, 2.5, 3, 3.5, 4, 5, 6, 7, 8, 10 … ms */
static uint64_t step_ns(unsigned step)
{
    return (CHASSIS_NS_PER_MS / 2 * (4 + step % 4)) << step / 4;
}

void rpc_hedge_count(struct rpc_hedge *h, uint64_t duration_ns)
{
    unsigned step = 0;
    while (step + 1 < RPC_HEDGE_STEPS && step_ns(step) < duration_ns) {
        step++;
    }
    if (h->n == RPC_HEDGE_CALLS) {
        h->calls_in[h->steps[h->next]]--;
    } else {
        h->n++;
    }
    h->calls_in[step]++;
    h->steps[h->next] = (uint8_t)step;
    h->next = (uint16_t)((h->next + 1) % RPC_HEDGE_CALLS);
}

uint64_t rpc_hedge_delay_ns(const struct rpc_hedge *h)
{
    if (h->n < RPC_HEDGE_CALLS_MIN) {
        return UINT64_MAX;
    }
    unsigned step = 0, over = h->calls_in[0];
    while (over * 100 < h->n * 95U) {
        over += h->calls_in[++step];
    }
    return step_ns(step);
}
