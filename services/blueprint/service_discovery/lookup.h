/* An in-memory index of processes by name, process group and RPC service.
 *
 * The index reads the store once, in chunks. Then it follows the transitions, periodically and
 * before each query. So a query reads only its results and the latest changes. Until the index is
 * complete, a query reads all processes.
 *
 * Threads: any. Ownership: results are in the arena. */
#ifndef BP_LOOKUP_H
#define BP_LOOKUP_H

#include <pthread.h>

#include "base/table.h"
#include "model.h"

struct bp_lookup {
    pthread_mutex_t lock; /* guards all below */
    struct chassis_table processes, terms;
    bool begun, complete;
    struct replica_key walked;    /* the last pid that was read, until it is complete */
    struct replica_position tail; /* of the last transition it contains */
    uint64_t read;                /* processes and transitions read, for tests */
};

void bp_lookup_init(struct bp_lookup *lookup);
void bp_lookup_fini(struct bp_lookup *lookup);

/* Does a bounded amount of indexing. True if more is waiting. */
bool bp_lookup_step(struct bp_lookup *lookup, struct chassis_txn *txn);
/* Of the last transition that the index has. False while it is not complete. */
bool bp_lookup_position(struct bp_lookup *lookup, struct replica_position *ret_position);
/* Calls `each` for the matching processes with a pid greater than `after`, in order. A non-zero
 * result stops the walk and is returned. */
int bp_lookup_each(struct bp_lookup *lookup, struct chassis_txn *txn,
                   const struct bp_sd_filter *filter, struct chassis_view after,
                   struct chassis_arena *arena,
                   int (*each)(const struct bp_sd_process *process, void *data), void *data,
                   struct chassis_error *err);

#endif
