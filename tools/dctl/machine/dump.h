/* Dumps of what a service keeps in a database server. Its commands `dump` and `load` run through
 * dctl machine exec, so they have its user, sandbox and secrets.
 *
 * Invariants: a dump is loaded only with --dumps load, and never after its service has started.
 * It stays out of the data directory, whose files tie a service to its machine.
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_MACHINE_DUMP_H
#define DCTL_MACHINE_DUMP_H

#include "archive.h"
#include "deployment/deployment.h"

extern const char *const dump_choices[];
/* clang-format off */
#define DUMPS_OPTION {"dumps", 0, DCTL_CHOICE, "WHAT", "load: overwrite the services' databases with their dumps; skip: leave them as they are.", dump_choices, false}
/* clang-format on */

/* Adds the output of the deployment's command `dump`. A failure becomes a gap of the archive. */
void dump_save(struct dctl *d, struct archive *a, const deploy_instance *instance);

/* --- These read the options --dumps and --no-start. --- */

/* Refuses a restore that does not say what to do with the dump, or cannot do it. `p` is the
 * deployment that will run. */
int dump_check(struct dctl *d, const struct archive *a, const deploy_deployment *p,
               struct chassis_error *err);
/* Puts the service's dump beside its state, if the archive has one. */
int dump_extract(struct dctl *d, const struct archive *a, const char *service,
                 struct chassis_error *err);
/* Loads or skips the extracted dump, and deletes it. It needs app_lock. */
int dump_load(struct dctl *d, const struct archive *a, const char *service,
              struct chassis_error *err);

#endif
