/* What timers need to know of expressions: comparisons with the clock, deadlines and alternatives.
 *
 * Threads: any. Ownership: what is found lies in the query's arena.
 */
#ifndef DRASI_LANGUAGE_CLOCK_H
#define DRASI_LANGUAGE_CLOCK_H

#include "drasi/language/eval.h"

/* One operand only rises or only falls with the clock. The other does not read the clock. */
struct drs_comparison {
    const struct drs_expr *expr;
    unsigned side; /* the operand with the clock */
    unsigned slot; /* of the clock */
};

/* Sets `comparisons` of the query's clauses, and its `clock`. */
void drs_find_comparisons(struct drs_query *query, struct drs_clause *clauses);
/* The first moment after `now_ms` at which the result is another, or INT64_MAX. `row` has the
 * results of the clause's calls, and is left as it was. */
int64_t drs_comparison_changes_ms(struct drs_eval *eval, const struct drs_comparison *comparison,
                                  struct drs_value *row, int64_t now_ms);
/* The value of a call's second argument. Where that is a moment, a text is read as a datetime. */
struct drs_value drs_call_eval_limit(struct drs_eval *eval, const struct drs_history_call *call,
                                     const struct drs_value *row);
/* A hash of the values of the condition's alternatives: its terms below OR, XOR or a negated AND.
 * 0 if it has none. */
uint64_t drs_condition_hash_alternatives(struct drs_eval *eval, const struct drs_expr *condition,
                                         const struct drs_value *row);

#endif
