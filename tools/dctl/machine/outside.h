/* The databases that a service's settings name outside its data directory.
 *
 * Invariants: the settings of a server may hold passwords, so nothing of them is printed.
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_MACHINE_OUTSIDE_H
#define DCTL_MACHINE_OUTSIDE_H

#include "archive.h"
#include "deployment/deployment.h"

/* Notes that the archive lacks them, unless a dump on this machine saves them. */
void outside_note_databases(struct dctl *d, struct archive *a, const deploy_instance *instance);

#endif
