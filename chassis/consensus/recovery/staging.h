/* Replaces several files of a node's directory at once, for a recovery.
 *
 *   write them into recovering/ ──▶ rename it to recovered/ ──▶ move them up, one by one
 *
 * A crash before the rename leaves the old state. After it, the next open moves the rest.
 * Threads: blocking; the caller holds the lock of the directory.
 */
#ifndef CHASSIS_CONSENSUS_STAGING_H
#define CHASSIS_CONSENSUS_STAGING_H

#include "os/disk.h"

enum { STAGING_PATH_SIZE = 448 };

/* Makes the empty folder for the new files. */
int staging_begin(struct chassis_disk *disk, const char *directory,
                  char ret_folder[STAGING_PATH_SIZE], struct chassis_error *err);
void staging_abort(struct chassis_disk *disk, const char *directory);
int staging_commit(struct chassis_disk *disk, const char *directory, struct chassis_error *err);
/* Moves what was committed, and forgets the peers. It does nothing if there is no such file. */
int staging_finish(struct chassis_disk *disk, const char *directory, struct chassis_error *err);

#endif
