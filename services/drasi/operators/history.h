/* Evaluates the calls of functions of time and history for the operator Remember.
 *
 * Threads: the transaction's. Ownership: values lie in the arena of the run.
 */
#ifndef DRASI_OPERATORS_HISTORY_H
#define DRASI_OPERATORS_HISTORY_H

#include "drasi/operators/run.h"

/* One evaluation of a row. */
struct drs_evaluation {
    struct drs_run *run;
    int64_t now_ms, row_ms;
    int64_t since_ms;   /* when a condition that is newly true has become so */
    int64_t reached_ms; /* the latest moment that it has reached */
    int64_t due_ms;     /* 0: no timer */
    bool retyped;       /* only its numbers have become exact, which is no history */
    bool was_true;      /* the last result of the call that is being evaluated */
};

/* Whether the moment is reached. If it is still to come, the row gets a timer. */
bool drs_history_reach(struct drs_evaluation *e, int64_t moment_ms);
/* Returns the result of the call. `kept` is what the call remembers, and begins as null. */
struct drs_value drs_history_evaluate(struct drs_evaluation *e, const struct drs_history_call *c,
                                      const struct drs_value *row, struct drs_value *kept);

#endif
