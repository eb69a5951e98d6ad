/* The plugins and interpreters that services have from their machine, so that a restore can ask for them
 * first. An archive's file ARCHIVE_NEEDS/SERVICE has a line for each: a path, or a name in the units' PATH.
 *
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_MACHINE_NEEDS_H
#define DCTL_MACHINE_NEEDS_H

#include "archive.h"
#include "deployment/deployment.h"

/* This comes first, and adds the folder. */
int needs_save_platform(struct dctl *d, struct archive *a,
                        const struct machine_config configs[MACHINE_SERVICES],
                        struct chassis_error *err);
int needs_save_program(struct dctl *d, struct archive *a, const deploy_deployment *p,
                       struct chassis_error *err);
/* Appends what this machine lacks to `*list`, as "node for web, …". */
void needs_find_missing(struct dctl *d, const struct archive *a, const char *service,
                        const char **list);

#endif
