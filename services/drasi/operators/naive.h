/* Computes the result of a query from scratch, over a graph in memory. It shares only the language
 * with the incremental operators, so tests use it as their judge.
 *
 *     drs_naive_new, drs_naive_change for each element, drs_naive_evaluate, drs_naive_rows
 *
 * Threads: one owner. Ownership: it borrows the query and the joins, and copies changes.
 */
#ifndef DRASI_OPERATORS_NAIVE_H
#define DRASI_OPERATORS_NAIVE_H

#include "drasi/language/query.h"

struct drs_naive;

/* `steps_max` bounds each evaluation; 0 = DRS_STEPS_DEFAULT. */
struct drs_naive *drs_naive_new(const struct drs_query *query, const struct drs_join *joins,
                                size_t join_count, uint64_t steps_max);
/* A table of zones/zone.h, which it borrows. Without one, named time zones fail. */
void drs_naive_set_zones(struct drs_naive *naive, struct chassis_view zones);
void drs_naive_free(struct drs_naive *naive);

/* Adds a valid change to the next change set. Its time must be set. Sources are any numbers. */
void drs_naive_change(struct drs_naive *naive, uint32_t source, const struct drs_change *change);
/* Ends the change set, which happened at `time_ms`, while the clock shows `now_ms`. The first
 * evaluation is the bootstrap. CHASSIS_RESOURCE_EXHAUSTED, after which it can only be freed. */
int drs_naive_evaluate(struct drs_naive *naive, int64_t time_ms, int64_t now_ms,
                       struct chassis_error *err);
/* When the next timer is due; INT64_MAX if there is none. Evaluating at that time runs it. */
int64_t drs_naive_due_ms(const struct drs_naive *naive);
/* An expression that failed in the last evaluation, or NULL. */
const struct drs_expr *drs_naive_failed(const struct drs_naive *naive);
/* Each row is a list of the columns. They are sorted, and valid until the next evaluation.
 * In an ordered result they are sorted by their ranks, which stand behind the end of each list. */
struct drs_list drs_naive_rows(const struct drs_naive *naive);

#endif
