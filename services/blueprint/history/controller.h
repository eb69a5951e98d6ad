/* The numbers of records, kept between calls so that each call reads only what has changed.
 *
 * Threads: any but the loop, because the first call reads the whole index. */
#ifndef BP_HISTORY_CONTROLLER_H
#define BP_HISTORY_CONTROLLER_H

#include <pthread.h>

#include "model.h"

struct bp_history {
    pthread_mutex_t mutex;
    struct bp_counts counts;
};

void bp_history_init(struct bp_history *history);
/* Runs `use` with the present numbers and a transaction of their revision; returns its result. */
int bp_history_with_counts(struct bp_history *history, struct chassis_consensus *consensus,
                           int (*use)(struct chassis_txn *txn, const struct bp_counts *counts,
                                      void *data, struct chassis_error *err),
                           void *data, struct chassis_error *err);
void bp_history_fini(struct bp_history *history);

#endif
