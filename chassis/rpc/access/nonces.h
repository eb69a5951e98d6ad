/* The replay cache: the nonces of the proofs that were accepted.
 *
 * Invariants: a nonce stays for at least two windows of the monotonic clock, and for as long as the
 * time of its proof is within the window. So a clock that jumps forward and returns forgets nothing
 * that it has just accepted, and one that goes back does not keep the cache full.
 * Threads: one at a time. Ownership: the caller's memory; a zeroed cache is empty.
 */
#ifndef CHASSIS_RPC_NONCES_H
#define CHASSIS_RPC_NONCES_H

#include <stddef.h>
#include <stdint.h>

#include <chassis/error.h>

enum { RPC_NONCES_MAX = 32768 };

struct rpc_nonces {
    struct rpc_nonce *slots; /* open addressing */
    size_t size, used;
    int64_t swept_s; /* monotonic */
};

struct rpc_nonce_times {
    int64_t proof_s, now_s; /* both by the clock that proofs are checked against */
    int64_t monotonic_s;
};

/* CHASSIS_UNAUTHENTICATED for a nonce that was used, CHASSIS_RESOURCE_EXHAUSTED if there is no room. */
int rpc_nonces_use(struct rpc_nonces *nonces, uint64_t nonce, struct rpc_nonce_times times,
                   struct chassis_error *err);
void rpc_nonces_fini(struct rpc_nonces *nonces);

#endif
