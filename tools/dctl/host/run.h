/* Runs a program and waits for it.
 *
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_HOST_RUN_H
#define DCTL_HOST_RUN_H

#include "dctl.h"

struct host_run {
    const char *const *argv;
    char **environment;  /* NULL = ours */
    const char *input;   /* NULL = none */
    bool shown;          /* its output goes to our standard error */
    uint64_t limit_ms;   /* 0 = five minutes */
    const char *printed; /* set: its standard output, unless shown */
};
/* An exit code other than 0 is CHASSIS_FAILED_PRECONDITION, with the program's complaint. */
int host_run(struct dctl *d, struct host_run *run, struct chassis_error *err);

#endif
