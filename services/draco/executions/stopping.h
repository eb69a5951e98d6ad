/* Attempts that Draco has ended while their agent still works on them.
 *
 * After a cancel or a deadline the work needs time to stop. Such an attempt keeps a lease, under the
 * key KEY, attempt. It counts against every limit on running attempts, and as a run of its schedule,
 * until its agent reports an end or the lease expires.
 *
 * Invariants: the lease has all that its end needs, so the execution may be removed before.
 * Threads: the transaction's.
 */
#ifndef DRACO_EXECUTIONS_STOPPING_H
#define DRACO_EXECUTIONS_STOPPING_H

#include "draco/executions/edit.h"

/* For the open execution, before the move that ends its attempt. Without a lease it does nothing. */
void draco_stopping_begin(struct draco_edit *edit);
/* False: this attempt of the execution with this KEY is not being stopped. */
bool draco_stopping_end(struct draco_edit *edit, struct chassis_view key, uint32_t attempt);

#endif
