/* Copies archives into a repository of restic, and finds them there.
 *
 * A snapshot is one archive. Its tags say which deployed services it has (has=NAME), and which it lacks
 * (needs=NAME). Clocks may be wrong, so snapshots are ordered by Blueprint's log: by epoch=, which grows
 * when the log does not continue that of the newest snapshot, then by index=, and only then by saved=.
 *
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_MACHINE_RESTIC_H
#define DCTL_MACHINE_RESTIC_H

#include "archive.h"

#define RESTIC_SETTINGS MACHINE_ETC "/backup.env"
#define RESTIC_PREFIX   "restic:"

/* Where Blueprint was when it was saved: after Catalyst, and before the deployed services. */
struct restic_position {
    const char *cluster;
    uint64_t index, saved_ms;
};

/* From now on this process uses the file of the option --settings in place of RESTIC_SETTINGS. */
int restic_read_settings(struct dctl *d, struct chassis_error *err);
/* Opens or makes the repository of those settings, and only then stores them as RESTIC_SETTINGS. */
int restic_store_settings(struct dctl *d, struct chassis_error *err);

/* Opens the repository of RESTIC_SETTINGS. A machine's `first` copy makes it if there is none. A machine
 * must prepare its archives in their order; their copies may overlap. */
int restic_prepare(struct dctl *d, const struct archive *a, const struct restic_position *at,
                   bool first, const char **ret_tags, struct chassis_error *err);
int restic_copy(struct dctl *d, const char *machine, const char *file, const char *tags,
                struct chassis_error *err);
/* Below, the repository "" is that of the settings. */

/* The ids of the newest complete set, the platform's first; or of the newest snapshot with `service`,
 * unless that is NULL. The list ends with NULL. NULL after an error. */
const char *const *restic_choose(struct dctl *d, const char *repository, const char *service,
                                 struct chassis_error *err);
/* As archive_open. */
int restic_open(struct dctl *d, struct archive *a, const char *repository, const char *id,
                struct chassis_error *err);

#endif
