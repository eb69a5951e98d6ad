/* Running the services of a project: build, start in order of health, restart with growing pauses,
 * merge their output, replace what has changed, stop in reverse order. Each instance:
 *
 *     WAITING --all of `after` are healthy--> STARTING --probe--> HEALTHY
 *      ^   ^                                      |                  |
 *      |   +-- PAUSING <--to be restarted-- it ends <----------------+
 *      |                                          |                  |
 *      |                                        ENDED <-- STOPPING <-+ changed, removed or drained
 *      +-------------------changed--------------------------+
 *
 * Threads: everything on the loop; dctl_supervise is called on the main thread and waits there.
 * Ownership: projects live in the arena of dctl, which the loop uses meanwhile.
 */
#ifndef DCTL_SUPERVISOR_H
#define DCTL_SUPERVISOR_H

#include "loop/loop.h"
#include "cli/project.h"

enum { DCTL_GRACE_MS = 45000 }; /* between SIGTERM and SIGKILL, as in the units of systemd */

struct dctl_supervisor_options {
    const struct dctl_project *project;
    const char *file;       /* that it came from */
    const char *ready_file; /* there while all are healthy; NULL = none */
    const char *path;       /* put before PATH of the services */
    /* Reads the project again. NULL = nothing is watched. */
    int (*reload)(struct dctl *d, const char *file, struct dctl_project **ret_project,
                  struct chassis_error *err);
};
/* Runs until SIGINT, SIGTERM or SIGHUP has stopped all services or, if nothing is watched, they have
 * ended for good. An ignored SIGHUP (nohup) stays ignored. Returns the exit code: 1 if the build
 * failed, or a service failed and was not restarted. */
int dctl_supervise(struct dctl *d, const struct dctl_supervisor_options *options);
/* Calls `stop` on the loop for each of those signals. Ignores SIGPIPE. */
int dctl_on_stop(struct chassis_loop *loop, void (*stop)(int signal, void *data), void *data,
                 struct chassis_error *err);

/* run.c: the folder of the platform's programs. It is lib/draft/bin if packages have put their short
 * names there, else the folder of dctl. */
const char *dctl_platform_folder(struct dctl *d);

#endif
