/* Finds out whether all processes of a host have ended. It probes their ports by TCP, a few times,
 * because the processes of a machine that goes down do not end at the same moment.
 *
 * Threads: the loop. Ownership: an inquiry frees itself after `done`, which runs once, later.
 */
#ifndef BP_SERVICE_DISCOVERY_REFUSALS_H
#define BP_SERVICE_DISCOVERY_REFUSALS_H

#include "controller.h"
#include "loop/loop.h"

struct bp_refusals_options {
    struct chassis_loop *loop;
    struct chassis_consensus *consensus;
    const char *host; /* an IP address; a name never counts as refusing */
    uint64_t member;  /* passed to `done` */
    const bool *stop; /* ends it early */
    void (*done)(void *data, uint64_t member, const char *host, bool all_refuse);
    void *data;
};

/* False if no running process is registered with the host. `done` does not run then. */
bool bp_refusals_start(const struct bp_refusals_options *options);

#endif
