/* Dead changes of middleware: which elements a pipeline has failed for.
 *
 * Invariants: `keys` has an entry (pipeline, label, element) while the pipeline has failed for the
 * newest change of that element. The label is empty unless it tells which queries are concerned.
 * No change can follow a deletion. So one entry stands for all that have failed, and it stays.
 * No reason is stored, because builds word them differently. A reader runs the pipeline again.
 * Threads: the transaction's.
 */
#ifndef DRASI_MACHINE_DEAD_H
#define DRASI_MACHINE_DEAD_H

#include "drasi/machine/parts.h"

/* The pipeline has run over the change of `item` from `before`. `failure` is NULL if all passed. */
void drs_dead_note(struct drs_machine *m, const struct drs_part *pipeline,
                   const struct drs_item *item, const struct drs_element *before,
                   const char *failure);

/* The warning of a query that reads through this pipeline, or NULL. It lies in the arena. */
int drs_dead_read(struct chassis_txn *txn, const struct drs_plan *plan, uint64_t pipeline,
                  struct chassis_view stages, struct chassis_arena *arena, const char **ret_warning,
                  struct chassis_error *err);

#endif
