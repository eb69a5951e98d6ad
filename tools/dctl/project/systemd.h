/* The services of a project as systemd units: PROJECT-SERVICE.service for each, and PROJECT.target.
 *
 * Invariants: systemd reads every text as the draft.yaml has it, or the project is refused. Nothing is
 * written for a project that is refused. Only files that were made here are replaced.
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_SYSTEMD_H
#define DCTL_SYSTEMD_H

#include "cli/project.h"

struct dctl_systemd_options {
    const char *directory; /* made if it is missing */
    const char *user;      /* whom the services run as */
    const char *dctl;      /* this program, for `dctl probe` */
    const char *path;      /* put before PATH */
};
/* Prints the files it wrote. Returns the exit code. */
int dctl_systemd_emit(struct dctl *d, const struct dctl_project *project,
                      const struct dctl_systemd_options *options);

#endif
