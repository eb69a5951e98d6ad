/* Evaluates an expression over a row, within a budget.
 *
 * Invariants: steps and bytes are counted alike on every machine. Once the budget is exhausted,
 * results mean nothing and come quickly.
 * Threads: one owner. Ownership: a result borrows from the row, the query and the arena.
 */
#ifndef DRASI_LANGUAGE_EVAL_H
#define DRASI_LANGUAGE_EVAL_H

#include "drasi/language/query.h"

enum {
    DRS_STEPS_DEFAULT = 1000000,
    DRS_BYTES_DEFAULT = 64 << 20,
    DRS_STEP_BYTES = 128, /* one step may look at so many */
    DRS_VALUE_BYTES = 32, /* what one value counts; sizeof differs between machines */
};

struct drs_eval;

/* Keeps older versions of elements. */
struct drs_archive {
    /* The newest one that is not newer than `time_ms`, or NULL. It counts the memory that it takes. */
    const struct drs_element *(*find)(const struct drs_archive *archive, struct drs_eval *eval,
                                      uint64_t number, int64_t time_ms);
    void *data;
    uint64_t owner;
};

struct drs_eval {
    struct chassis_arena *arena;
    uint64_t steps_max, bytes_max;
    uint64_t steps, bytes;         /* spent */
    uint64_t errors;               /* expressions that failed and became null */
    const struct drs_expr *failed; /* one of them, or NULL */
    uint32_t engine;
    struct chassis_view zones; /* a table of zone.h; may be empty */
    /* For folding and review, which have no table: each named zone is taken as UTC. */
    bool assumes_zones, has_assumed;
    const struct drs_archive *archive; /* may be NULL */
};

static inline bool drs_eval_exhausted(const struct drs_eval *eval)
{
    return eval->steps > eval->steps_max || eval->bytes > eval->bytes_max;
}
/* Operators count their own work with this. False when the budget is exhausted. */
static inline bool drs_eval_spend(struct drs_eval *eval, uint64_t steps, uint64_t bytes)
{
    eval->steps += steps;
    eval->bytes += bytes;
    return !drs_eval_exhausted(eval);
}

/* Spends the bytes of the whole value, also of parts that it shares. Returns its depth. */
unsigned drs_eval_charge(struct drs_eval *eval, struct drs_value value);

/* Only the slots that the expression reads have to be set. */
struct drs_value drs_eval(struct drs_eval *eval, const struct drs_expr *expr,
                          const struct drs_value *row);

#endif
