/* At a centre: a limit on the work that a site causes without storing events.
 *
 * It is a token bucket, counted in bytes. All that arrives is charged, and what is stored is refunded,
 * so a drain at any speed stays within the budget. A site that is past it is not read for a while. */
#include "catalyst/sites/link/internal.h"

enum { NS_PER_BYTE = 1000 /* 1 MB a second */, BURST_BYTES = 4000000 };

void cat_budget_charge(struct cat_peer *peer, size_t bytes)
{
    uint64_t now_ns = chassis_now_ns(peer->all->o.loop);
    peer->repaid_ns = MAX(peer->repaid_ns, now_ns) + (uint64_t)bytes * NS_PER_BYTE;
}

void cat_budget_refund(struct cat_peer *peer, size_t bytes)
{
    peer->repaid_ns -= MIN(peer->repaid_ns, (uint64_t)bytes * NS_PER_BYTE);
}

/* Events in memory do not count, because their refund is still to come. The windows bound them. */
uint64_t cat_budget_wait_ns(const struct cat_link *link)
{
    if (!link->all->o.centre || link->state != LINK_UP) {
        return 0;
    }
    uint64_t bytes = BURST_BYTES;
    for (uint32_t i = 0; i < link->n_flows; i++) {
        bytes += link->flows[i]->sends ? 0 : link->flows[i]->in.charged;
    }
    uint64_t allowed_ns = chassis_now_ns(link->all->o.loop) + bytes * NS_PER_BYTE;
    return link->peer->repaid_ns > allowed_ns ? link->peer->repaid_ns - allowed_ns : 0;
}
