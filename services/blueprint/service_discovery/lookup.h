/* Who has a name, a group or an RPC service, without reading everybody.
 *
 * An index in memory. The processes are read from the store in pieces, and from then on the transitions
 * are followed: now and then, and before each question. So a question costs what it answers and what has
 * changed a moment ago, not what is registered. Until the index is there everybody is read.
 *
 * Threads: any. Ownership: what comes out is the arena's.
 */
#ifndef BP_LOOKUP_H
#define BP_LOOKUP_H

#include <pthread.h>

#include "model.h"

struct bp_lookup_node;
struct bp_lookup_table {
    struct bp_lookup_node **buckets;
    size_t n_buckets, n;
};
struct bp_lookup {
    pthread_mutex_t lock; /* of all below */
    struct bp_lookup_table processes, terms;
    bool begun, complete;
    struct replica_key walked;    /* the last pid that was read, until it is complete */
    struct replica_position tail; /* of the last transition it contains */
    uint64_t read;                /* processes and transitions read, for tests */
};

void bp_lookup_init(struct bp_lookup *lookup);
void bp_lookup_fini(struct bp_lookup *lookup);

/* Read on: a bounded piece of work; true if there is more of it now. */
bool bp_lookup_step(struct bp_lookup *lookup, struct chassis_txn *txn);
/* Call `each` in order of pids for every process behind `after` that fits, until it returns non-zero,
 * which is returned. */
int bp_lookup_each(struct bp_lookup *lookup, struct chassis_txn *txn,
                   const struct bp_sd_filter *filter, struct chassis_view after,
                   struct chassis_arena *arena,
                   int (*each)(const struct bp_sd_process *process, void *data), void *data,
                   struct chassis_error *err);

#endif
