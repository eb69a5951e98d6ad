/* The calls that are owed after attempts: hooks, and Stop of an adapter.
 *
 * Their rows are in order of time. Each row that was written in cluster version 5 or later is also in
 * an index by execution.
 * Threads: the transaction's.
 */
#ifndef DRACO_EXECUTIONS_OWED_H
#define DRACO_EXECUTIONS_OWED_H

#include "draco/executions/edit.h"

void draco_owed_add(struct draco_edit *edit, struct chassis_view row,
                    const struct draco_hook *hook);
void draco_owed_remove(struct draco_edit *edit, struct chassis_view row);
/* The time was corrected: rows for a time beyond the longest pause are due now. */
void draco_owed_correct(struct draco_edit *edit);
/* Whether the open execution has such a row. */
bool draco_owed_any(struct draco_edit *edit);

#endif
