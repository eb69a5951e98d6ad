/* Counts the calls of the last 10 s, and the bad ones among them, in steps of a second.
 *
 * Threads: the owner guards it. A zeroed tally is empty.
 */
#ifndef CHASSIS_RPC_TALLY_H
#define CHASSIS_RPC_TALLY_H

#include <chassis/executor.h>

enum { RPC_TALLY_SECONDS = 10 };

struct rpc_tally {
    uint32_t calls, bad; /* as of the last rpc_tally_age */
    uint64_t second;
    struct {
        uint32_t calls, bad;
    } of[RPC_TALLY_SECONDS];
};

/* Forgets what is too old. */
static inline void rpc_tally_age(struct rpc_tally *t, uint64_t now_ns)
{
    uint64_t second = now_ns / CHASSIS_NS_PER_S;
    if (second >= t->second + RPC_TALLY_SECONDS) {
        *t = (struct rpc_tally){.second = second};
    }
    while (t->second < second) {
        unsigned at = (unsigned)(++t->second % RPC_TALLY_SECONDS);
        t->calls -= t->of[at].calls;
        t->bad -= t->of[at].bad;
        t->of[at].calls = t->of[at].bad = 0;
    }
}

static inline void rpc_tally_add(struct rpc_tally *t, bool bad, uint64_t now_ns)
{
    rpc_tally_age(t, now_ns);
    t->calls++;
    t->bad += bad;
    t->of[t->second % RPC_TALLY_SECONDS].calls++;
    t->of[t->second % RPC_TALLY_SECONDS].bad += bad;
}

#endif
