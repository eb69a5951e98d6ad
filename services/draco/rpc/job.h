/* The way of a job out of Draco: hooks, accessors, and its report key or signature. */
#ifndef DRACO_RPC_JOB_H
#define DRACO_RPC_JOB_H

#include "draco/rpc/op.h"

/* Sets op->job for the present attempt of the loaded execution, then runs `next`.
 * If the job must not leave, the attempt is ended instead, and the operation as that of a report.
 * If `repeated`, an earlier call may have handed the job out: then only the operation fails. */
void draco_job_prepare(struct draco_op *op, bool repeated, draco_step next);

#endif
