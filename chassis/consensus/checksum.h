/* A running checksum over all applied entries. While it changes, the leader sends an index and its
 * value about once a second. Followers compare that with their own.
 *
 *   row "sum" of the store: crc32c u32 (of what follows) | format u8 | base u64 | index u64 | value u32
 *
 * A store may lack this row. A leader then starts a new checksum (a new base) in mid-log. A
 * follower with another base or none adopts the leader's.
 *
 * Threads: add, store and restore on the apply thread; the rest on the loop; under a lock.
 */
#ifndef CHASSIS_CONSENSUS_SUM_H
#define CHASSIS_CONSENSUS_SUM_H

#include "consensus/node.h"

void sum_add(struct chassis_consensus *n, const struct apply_batch *batch);
int sum_store(struct chassis_consensus *n, struct chassis_txn *txn);
/* Loads the checksum from a store whose applied index is `applied`. */
void sum_restore(struct chassis_consensus *n, struct chassis_txn *txn, uint64_t applied);
struct sum_at sum_of_leader(struct chassis_consensus *n);
/* On a follower: ends the process if the checksums differ. */
void sum_compare(struct chassis_consensus *n, const struct sum_at *leader);

#endif
