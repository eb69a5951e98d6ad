/* Runs a program that moves data, for as long as it makes progress. It is a part of run.c.
 *
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_HOST_TRANSFER_H
#define DCTL_HOST_TRANSFER_H

#include "run.h"

/* As host_run, but it also times out after `idle_ms` in which it has read and written next to nothing;
 * 0 = never. That needs a kernel with /proc/PID/io. */
int host_run_transfer(struct dctl *d, struct host_run *run, uint64_t idle_ms,
                      struct chassis_error *err);

#endif
