#include "rpc/access/nonces.h"

#include <stdlib.h>

#include "base/assert.h"
#include "rpc/access/access.h"

enum { SLOTS_MIN = 256, WINDOW_S = CHASSIS_PROOF_WINDOW_S };

struct rpc_nonce {
    uint64_t nonce;           /* 0: the slot is free */
    uint32_t proof_s, seen_s; /* their low bits; `seen_s` is monotonic */
};

/* The slot of the nonce, or the free one where it belongs. */
static struct rpc_nonce *slot_of(const struct rpc_nonces *n, uint64_t nonce)
{
    size_t at = (size_t)(nonce >> 1) & (n->size - 1);
    while (n->slots[at].nonce != 0 && n->slots[at].nonce != nonce) {
        at = (at + 1) & (n->size - 1);
    }
    return &n->slots[at];
}

/* A proof from the future was accepted before the clock went back, and will be valid again. So it
 * stays, unless the cache is `crowded`. */
static bool is_needed(const struct rpc_nonce *e, struct rpc_nonce_times times, bool crowded)
{
    int32_t ahead_s = (int32_t)(e->proof_s - (uint32_t)times.now_s);
    return e->nonce != 0 && ((uint32_t)times.monotonic_s - e->seen_s <= 2 * WINDOW_S ||
                             (ahead_s >= -WINDOW_S && (ahead_s <= WINDOW_S || !crowded)));
}

static size_t count_needed(const struct rpc_nonces *n, struct rpc_nonce_times times, bool crowded)
{
    size_t count = 0;
    for (size_t i = 0; i < n->size; i++) {
        count += is_needed(&n->slots[i], times, crowded);
    }
    return count;
}

/* Forgets what is not needed, and leaves room for as many again. */
static void sweep(struct rpc_nonces *n, struct rpc_nonce_times times)
{
    bool crowded = count_needed(n, times, false) > RPC_NONCES_MAX / 2;
    struct rpc_nonces kept = {
        .size = SLOTS_MIN, .used = count_needed(n, times, crowded), .swept_s = times.monotonic_s};
    while (kept.size < 4 * kept.used && kept.size / 2 < RPC_NONCES_MAX) {
        kept.size *= 2;
    }
    kept.slots = chassis_base_zalloc(kept.size * sizeof *kept.slots);
    for (size_t i = 0; i < n->size; i++) {
        if (is_needed(&n->slots[i], times, crowded)) {
            *slot_of(&kept, n->slots[i].nonce) = n->slots[i];
        }
    }
    free(n->slots);
    *n = kept;
}

int rpc_nonces_use(struct rpc_nonces *n, uint64_t nonce, struct rpc_nonce_times times,
                   struct chassis_error *err)
{
    nonce |= 1;
    if (n->size != 0 && slot_of(n, nonce)->nonce != 0) {
        return chassis_error_set(err, CHASSIS_UNAUTHENTICATED,
                                 "proof was used before: make a new one for every call");
    }
    if (2 * n->used >= n->size && (n->used < RPC_NONCES_MAX || n->swept_s != times.monotonic_s)) {
        sweep(n, times);
    }
    if (n->used >= RPC_NONCES_MAX) {
        return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                                 "more than %d proofs within %d s: try again later", RPC_NONCES_MAX,
                                 2 * WINDOW_S);
    }
    *slot_of(n, nonce) =
        (struct rpc_nonce){nonce, (uint32_t)times.proof_s, (uint32_t)times.monotonic_s};
    n->used++;
    return 0;
}

void rpc_nonces_fini(struct rpc_nonces *n)
{
    free(n->slots);
    *n = (struct rpc_nonces){0};
}
