/* Records that a command adds to one table or deletes from it, and writes together.
 *
 * The store is fastest for keys that come in order. So a command that serves many queues in turn
 * keeps a batch for each end of each. `stored_bytes` and `put_bytes` change when a key joins a batch.
 *
 * Invariants: the command writes a batch before it uses one of its keys again, and before it ends.
 * Threads: the transaction's. Ownership: a batch copies its records. A zeroed one is empty.
 */
#ifndef CHASSIS_REPLICA_BATCH_H
#define CHASSIS_REPLICA_BATCH_H

#include "replica/store.h"

struct replica_batch {
    struct chassis_buf records; /* for each, a block with its key and one with its value, if any */
    size_t n;
};

/* For a key that has no record. */
void replica_batch_add(struct replica_batch *batch, struct replica_change *change,
                       const struct replica_table *table, struct chassis_view key,
                       const void *record);
void replica_batch_del(struct replica_batch *batch, struct replica_change *change,
                       const struct replica_table *table, struct chassis_view key);
/* Leaves the batch empty, and frees its memory. */
void replica_batch_write(struct replica_batch *batch, struct replica_change *change,
                         const struct replica_table *table);
/* Drops what is not written. */
void replica_batch_fini(struct replica_batch *batch);

#endif
