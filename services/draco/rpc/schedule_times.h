/* The text `when` of a schedule: "[CRON_TZ=ZONE] TIMES".
 *
 * Threads and ownership: see op.h.
 */
#ifndef DRACO_RPC_SCHEDULE_TIMES_H
#define DRACO_RPC_SCHEDULE_TIMES_H

#include "draco/executions/schedules.h"
#include "draco/rpc/op.h"

/* A step. The rules of a zone come from this instance's tzdata. `ret_when` must live until `next`. */
void draco_schedule_read_when(struct draco_op *op, const char *text, struct draco_when *ret_when,
                              draco_step next);

#endif
