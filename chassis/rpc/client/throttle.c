#include "rpc/client/throttle.h"

enum {
    QUIET_MS = 500, /* without a refusal: the overload is over */
    SPARE = 5,      /* refusals that throttle nothing */
};

void rpc_throttle_count(struct rpc_throttle *t, bool refused, uint64_t now_ns)
{
    if (t->until_ns != 0 && t->until_ns <= now_ns) {
        *t = (struct rpc_throttle){0};
    }
    rpc_tally_add(&t->tally, refused, now_ns);
    if (refused) {
        t->until_ns = now_ns + QUIET_MS * CHASSIS_NS_PER_MS;
    }
}

double rpc_throttle_share(struct rpc_throttle *t, uint64_t now_ns)
{
    if (!rpc_throttle_sees_overload(t, now_ns)) {
        return 0;
    }
    rpc_tally_age(&t->tally, now_ns);
    double calls = t->tally.calls, accepted = t->tally.calls - t->tally.bad;
    double share = (calls - SPARE - 2 * accepted) / (calls + 1);
    return share > 0 ? share : 0;
}

bool rpc_throttle_admits(struct rpc_throttle *t, double rank, uint64_t now_ns)
{
    bool admitted = rank >= rpc_throttle_share(t, now_ns);
    if (!admitted) {
        rpc_tally_add(&t->tally, true, now_ns);
    }
    return admitted;
}
