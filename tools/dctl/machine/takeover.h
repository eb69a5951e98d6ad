/* A restored service takes the place of its instances on lost machines.
 *
 * Such a machine may come back, and would then take a share of the writes into its old data. So
 * the history loses only machines that are no members, and their instances lose their certificates.
 * Without one they reach neither the registry nor Catalyst. dctl machine join stops them.
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_MACHINE_TAKEOVER_H
#define DCTL_MACHINE_TAKEOVER_H

#include "deployment/history.h"

/* Whether the data that `source` has saved may be restored here. With `local_data`, other machines
 * may go on running the service. A refusal ends an unfinished restore of it. */
int takeover_check(struct dctl *d, const char *service, const char *source, bool local_data,
                   struct chassis_error *err);
/* Before the service starts here, with a new certificate. `source` is NULL if the whole platform was restored. It can be
 * repeated. */
int takeover_make(struct dctl *d, struct deploy_lock *lock, const char *service, const char *source,
                  struct chassis_error *err);

#endif
