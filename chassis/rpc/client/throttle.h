/* A client that is often refused for overload sends less (Google's SRE book, chapter 21).
 *
 * It aims at sending twice as many calls as are accepted. So while a service is overloaded, refusals
 * keep coming. When they stop, the overload is over, and the throttle opens at once.
 * Threads: the owner guards it. A zeroed throttle is open.
 */
#ifndef CHASSIS_RPC_THROTTLE_H
#define CHASSIS_RPC_THROTTLE_H

#include "rpc/client/tally.h"

struct rpc_throttle {
    struct rpc_tally tally; /* bad: refused by a server or here */
    uint64_t until_ns;      /* the overload counts as lasting until then */
};

/* A call has ended. */
void rpc_throttle_count(struct rpc_throttle *t, bool refused, uint64_t now_ns);
/* The share of calls that are to fail at once, below 1. */
double rpc_throttle_share(struct rpc_throttle *t, uint64_t now_ns);
/* False for a call whose `rank`, in [0, 1), lies in that share. The call is then counted. */
bool rpc_throttle_admits(struct rpc_throttle *t, double rank, uint64_t now_ns);

static inline bool rpc_throttle_sees_overload(const struct rpc_throttle *t, uint64_t now_ns)
{
    return now_ns < t->until_ns;
}

#endif
