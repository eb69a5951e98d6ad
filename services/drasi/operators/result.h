/* The operator Result: it compares rows with what was last sent, and changes the materialized result.
 *
 * A build that replaces another one fills `pending` first. Then it takes the result over in steps:
 * its pending rows come, and the rows that it has not brought go.
 *
 * A build that holds its events keeps the rows that differ from the result in `pending`, too, under
 * an owner of their own. A release applies them.
 *
 * Invariants: if the run's budget does not suffice, nothing is written.
 * Threads: the run's.
 */
#ifndef DRASI_OPERATORS_RESULT_H
#define DRASI_OPERATORS_RESULT_H

#include "drasi/operators/row_cache.h"
#include "drasi/operators/run.h"

struct drs_result {
    struct drs_run *run;
    struct drs_row_cache *cache;
    uint64_t query;
    struct drs_query_progress *progress;
    bool has_pending;
    struct chassis_buf *diffs; /* gets them as in a stored event */
    uint32_t n_diffs;
};

/* The rows are those of the last clause. */
void drs_result_apply(struct drs_result *result, struct drs_rows rows);
void drs_result_defer(struct drs_run *run, struct drs_rows rows);
void drs_result_hold(struct drs_result *result, uint64_t owner, struct drs_rows rows);
/* Applies up to `limit` held rows, fewer beyond 16 MiB. True if none is left. */
bool drs_result_release(struct drs_result *result, uint64_t owner, size_t limit);
/* Both look at up to `limit` rows and return true at the end. An empty cursor begins. */
bool drs_result_take_pending(struct drs_result *result, size_t limit);
bool drs_result_prune(struct drs_result *result, size_t limit, struct chassis_view *cursor);

#endif
