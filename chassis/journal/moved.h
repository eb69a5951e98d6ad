/* Ends a process whose data were moved, removed or replaced. It would acknowledge writes that the next
 * start does not find, and a drain would write into whatever is at their path now.
 *
 * Threads: any.
 */
#ifndef CHASSIS_JOURNAL_MOVED_H
#define CHASSIS_JOURNAL_MOVED_H

#include <chassis/log.h>

#include "os/disk.h"

/* The message in the log, which dctl run looks for. */
#define JOURNAL_MOVED_TEXT "the data were moved, removed or replaced while in use"

/* Ends the process unless `directory` is the one that `lock` holds. The exit code is 2, because a restart
 * would serve other data or none. May block. */
void journal_end_if_moved(struct chassis_disk *disk, struct chassis_file *lock,
                          const char *directory, struct chassis_logger *log);
/* Whether the next start would fetch the data from other nodes. Then that exit code is 1. */
void journal_expect_repair(bool is_expected);

#endif
