/* Keeps the usage of extensions and tenants in step with their executions.
 *
 * Invariants: each execution is counted in its `stage`. Nothing is written before cluster version 4.
 * Threads: the transaction's.
 */
#ifndef DRACO_EXECUTIONS_USAGE_H
#define DRACO_EXECUTIONS_USAGE_H

#include "draco/executions/edit.h"

/* The stage that fits its status. */
enum draco_stage draco_stage_of(const struct draco_execution *execution);
/* Before the open execution is stored. */
void draco_usage_save(struct draco_edit *edit);
/* Before it is removed. */
void draco_usage_remove(struct draco_edit *edit);
/* Lets agents look again if the period of a rate has ended. */
void draco_usage_tick(struct draco_edit *edit);
/* Counts an attempt that is being stopped in or out. */
void draco_usage_stopping(struct draco_edit *edit, struct chassis_view extension,
                          struct chassis_view tenant, bool in);
/* The open execution has another `since_ms`. */
void draco_usage_shift(struct draco_edit *edit);
/* The time was corrected: forgets what was counted for later times. */
void draco_usage_correct(struct draco_edit *edit);

#endif
