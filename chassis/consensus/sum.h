/* A running checksum over all entries applied. Followers compare theirs with the leader's, which
 * names an entry and the value after it about once a second while there is something new.
 *
 *   row "sum" of the store: crc32c u32 (of what follows) | format u8 | base u64 | index u64 | value u32
 *
 * A store that was written without it has no value. A leader then begins one in the middle (a new base),
 * and a follower takes over the leader's base if it has another one or none.
 *
 * Threads: add, store and restore on the apply thread; the rest on the loop; under a lock.
 */
#ifndef CHASSIS_CONSENSUS_SUM_H
#define CHASSIS_CONSENSUS_SUM_H

#include "consensus/node.h"

void sum_add(struct chassis_consensus *n, const struct apply_batch *batch);
int sum_store(struct chassis_consensus *n, struct chassis_txn *txn);
/* What the store has of it, whose applied index is `applied`. */
void sum_restore(struct chassis_consensus *n, struct chassis_txn *txn, uint64_t applied);
struct sum_at sum_of_leader(struct chassis_consensus *n);
/* On a follower: ends the process if it differs. */
void sum_compare(struct chassis_consensus *n, const struct sum_at *leader);

#endif
