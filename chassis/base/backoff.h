/* Pauses between attempts that double up to a limit.
 *
 * Full jitter keeps clients that failed together from coming back together: Brooker, "Exponential
 * Backoff And Jitter", AWS 2015.
 * Threads: one owner per struct.
 */
#ifndef CHASSIS_BASE_BACKOFF_H
#define CHASSIS_BASE_BACKOFF_H

#include "base/prng.h"

struct backoff {
    uint64_t min_ms;   /* the ceiling of the first pause */
    uint64_t max_ms;   /* no ceiling is higher; may be changed between pauses */
    unsigned attempts; /* pauses since the last reset */
};

/* `first`, doubled `doublings` times, at most `most`. Any unit, no jitter, no overflow. */
static inline uint64_t backoff_ceiling(uint64_t first, uint64_t most, unsigned doublings)
{
    doublings = doublings < 63 ? doublings : 63;
    return first > most >> doublings ? most : first << doublings;
}

/* The next pause: uniform between zero and its ceiling. */
static inline uint64_t backoff_next_ns(struct backoff *b, struct chassis_prng *prng)
{
    uint64_t ceiling_ms = backoff_ceiling(b->min_ms, b->max_ms, b->attempts++);
    return chassis_prng_below(prng, ceiling_ms * 1000000 + 1);
}

static inline void backoff_reset(struct backoff *b)
{
    b->attempts = 0;
}

#endif
