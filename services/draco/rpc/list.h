/* List, Count and Watch. They read the store in slices, so the loop goes on between them.
 *
 * Invariants: a watcher that does not read costs no memory. One that falls behind the log gets all
 * that matches once more. It also gets the change with which an execution ceases to match.
 * Threads: the loop.
 */
#ifndef DRACO_RPC_LIST_H
#define DRACO_RPC_LIST_H

#include "extension/proto.h"

void draco_executions_list(struct chassis_call *call, const EXT(ListRequest) *request);
void draco_executions_count(struct chassis_call *call, const EXT(CountRequest) *request);
void draco_executions_watch(struct chassis_call *call, const EXT(ListRequest) *request);

#endif
