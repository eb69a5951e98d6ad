/* Draco's records under a time that was wrong or is in doubt (docs/internals/time.md).
 * Threads: the transaction's. */
#ifndef DRACO_EXECUTIONS_TIMES_H
#define DRACO_EXECUTIONS_TIMES_H

#include "draco/executions/edit.h"

/* Whether the stored time was wrong: ahead of `time_ms`, or from a clock that was unset. */
bool draco_time_was_wrong(uint64_t stored_ms, uint64_t time_ms);
/* Sets the time of the records to that of the command. No execution may be open. */
void draco_times_follow(struct draco_edit *edit);
/* The key of the first timer that may run. CHASSIS_NOT_FOUND if none is due. */
int draco_read_due_timer(struct chassis_txn *txn, uint64_t time_ms, bool in_doubt,
                         struct replica_key *ret_key, struct chassis_error *err);

#endif
