#include "controller.h"

void bp_history_init(struct bp_history *history)
{
    *history = (struct bp_history){.mutex = PTHREAD_MUTEX_INITIALIZER};
}

struct counting {
    struct bp_counts *counts;
    int (*use)(struct chassis_txn *txn, const struct bp_counts *counts, void *data,
               struct chassis_error *err);
    void *data;
};

static int count(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct counting *c = data;
    int r = bp_history_count(txn, c->counts, err);
    return r != 0 ? r : c->use(txn, c->counts, c->data, err);
}

/* The transaction begins under the mutex, so it is never older than the numbers. */
int bp_history_with_counts(struct bp_history *history, struct chassis_consensus *consensus,
                           int (*use)(struct chassis_txn *txn, const struct bp_counts *counts,
                                      void *data, struct chassis_error *err),
                           void *data, struct chassis_error *err)
{
    pthread_mutex_lock(&history->mutex);
    int r =
        replica_store_read(consensus, count, &(struct counting){&history->counts, use, data}, err);
    pthread_mutex_unlock(&history->mutex);
    return r;
}

void bp_history_fini(struct bp_history *history)
{
    bp_counts_fini(&history->counts);
}
