/* The names of the archives in a folder, and which of them are deleted.
 *
 * Invariants: the newest archive stays, and so does the newest complete one. Those that are dated in
 * the future stay and do not count: a clock is or was wrong, and nothing says which.
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_MACHINE_RETENTION_H
#define DCTL_MACHINE_RETENTION_H

#include "dctl.h"

/* The path for a new archive. */
const char *retention_name(struct dctl *d, const char *folder, int64_t time_s, bool complete);
/* Names the archives that are dated in the future. Whoever copies the last name would get only those. */
void retention_warn_of_future(struct dctl *d, const char *folder);
/* Deletes all but the newest `keep`. */
void retention_keep(struct dctl *d, const char *folder, uint64_t keep);
/* Deletes the oldest until they add up to `bytes`. If they never would, it deletes none and is false. */
bool retention_free(struct dctl *d, const char *folder, uint64_t bytes);

#endif
