/* When an endpoint is left out. There are three reasons, each with its own time.
 *
 * It cannot be reached: 50 ms, doubling to 6.4 s. It is silent or shutting down: 10 s or 5 s.
 * It fails more than half of at least 20 calls in 10 s: a circuit breaker, after gRPC's proposal A50.
 *
 *   CLOSED ── fails ──▶ OPEN ── 1 s, doubling to 60 s ──▶ TRIAL ── one call succeeds ──▶ CLOSED
 *                        ▲                                  │
 *                        └──── it fails, or tells nothing ──┘
 *
 * Threads: the owner guards it. A zeroed one leaves nothing out.
 */
#ifndef CHASSIS_RPC_EJECTION_H
#define CHASSIS_RPC_EJECTION_H

#include "rpc/client/tally.h"

enum rpc_breaker { RPC_BREAKER_CLOSED, RPC_BREAKER_OPEN, RPC_BREAKER_TRIAL };

struct rpc_ejection {
    unsigned misses; /* attempts in a row that did not reach it */
    uint64_t unreachable_until_ns, silent_until_ns, leaving_until_ns;

    enum rpc_breaker breaker;
    unsigned openings; /* without a quiet minute between them */
    uint64_t open_until_ns;
    struct rpc_tally tally; /* bad: failures */
};

/* `random` is in [0, 1). */
void rpc_ejection_missed(struct rpc_ejection *e, double random, uint64_t now_ns);
void rpc_ejection_reached(struct rpc_ejection *e);
void rpc_ejection_silent(struct rpc_ejection *e, uint64_t now_ns);
void rpc_ejection_leaving(struct rpc_ejection *e, uint64_t now_ns);
/* Until when a call would not be served at all. The breaker has no part in it. */
uint64_t rpc_ejection_absent_until_ns(const struct rpc_ejection *e);
bool rpc_ejection_is_out(const struct rpc_ejection *e, uint64_t now_ns);

/* Counts a call while the breaker is closed. True: it fails often enough to be opened. */
bool rpc_breaker_count(struct rpc_ejection *e, bool failed, uint64_t now_ns);
/* Asserts that the move is in the diagram. OPEN after TRIAL keeps the old time, which has passed. */
void rpc_breaker_move(struct rpc_ejection *e, enum rpc_breaker to);
/* Moves to OPEN, for a new and longer time. */
void rpc_breaker_open(struct rpc_ejection *e, uint64_t now_ns);

#endif
