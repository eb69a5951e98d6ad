/* How long a handler has kept its thread. A run that has blocked counts by the clock. Any other counts
 * by its processor time, so that a busy machine does not make short handlers look long.
 *
 * Threads: begin and end on the thread of the run. Times are those of the monotonic clock.
 */
#ifndef CHASSIS_RPC_RUN_TIME_H
#define CHASSIS_RPC_RUN_TIME_H

#include "rpc/brevity.h"

void rpc_run_time_begin(uint64_t now_ns);
/* Notes the run in `brevity`. Returns its time, which may be too high but is never too low. */
uint64_t rpc_run_time_end(struct rpc_brevity *brevity, uint64_t now_ns);

struct chassis_call;
/* Counts the call's handler as one that waits, however soon it ends. As short handlers, those would
 * each wait for the one before. */
void rpc_note_handler_waits(const struct chassis_call *call); /* may be NULL */

#endif
