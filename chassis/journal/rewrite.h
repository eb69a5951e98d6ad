/* For the small files that every start writes, so that a node also starts on a full disk.
 *
 * Threads: any; it blocks.
 */
#ifndef CHASSIS_JOURNAL_REWRITE_H
#define CHASSIS_JOURNAL_REWRITE_H

#include "os/disk.h"

/* As chassis_disk_replace_file. Without room for a second file, it writes in place if the size stays
 * and only the first sector changes, which is atomic too. */
int chassis_rewrite_file(struct chassis_disk *disk, const char *path, struct chassis_view data,
                         struct chassis_error *err);

#endif
