/* The calls on one execution, for the RPCs and the REST routes.
 *
 *     struct draco_op *op = draco_op_new(call, caller, print);
 *     draco_executions_create(op, request);
 *
 * The answer is an Execution. Its `token` is a signed direct job. Errors begin with their "[E1xx]: ".
 * Create and Continue wait for the end of an http-json/sync/v1 execution.
 * Threads and ownership: see op.h.
 */
#ifndef DRACO_RPC_EXECUTIONS_H
#define DRACO_RPC_EXECUTIONS_H

#include "draco/rpc/op.h"

/* The caller has the role DRACO_CLIENT. */
void draco_executions_create(struct draco_op *op, const EXT(Request) *request);
void draco_executions_continue(struct draco_op *op, const EXT(ContinueRequest) *request);
void draco_executions_get(struct draco_op *op, const EXT(ExecutionId) *request);
void draco_executions_cancel(struct draco_op *op, const EXT(ExecutionId) *request);
void draco_executions_retry(struct draco_op *op, const EXT(ExecutionId) *request);
/* It answers with a DeleteResponse. */
void draco_executions_delete(struct draco_op *op, const EXT(ExecutionId) *request);
/* The caller may be NULL. It is identified if the execution is in Direct mode. */
void draco_executions_report(struct draco_op *op, const EXT(ReportRequest) *request);
/* A report of Draco itself on op->attempt. With the status Processing it gives up the lease. */
void draco_executions_settle(struct draco_op *op, const EXT(ReportRequest) *request);

#endif
