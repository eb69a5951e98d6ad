/* Ends a process whose data were moved, removed or replaced. It would acknowledge writes that the next
 * start does not find, and a drain would write into whatever is at their path now.
 *
 * Threads: any.
 */
#ifndef CHASSIS_JOURNAL_MOVED_H
#define CHASSIS_JOURNAL_MOVED_H

#include <chassis/log.h>

#include "os/disk.h"

/* A restart would serve other data or none. Few other programs use this code, so dctl run and its units
 * can go by it for any service. */
enum { JOURNAL_MOVED_EXIT_CODE = 79 };

/* Ends the process unless `directory` is the one that `lock` holds. May block. */
void journal_end_if_moved(struct chassis_disk *disk, struct chassis_file *lock,
                          const char *directory, struct chassis_logger *log);
/* The number of the segment that is being written; 0 if it has no file yet. On the journal's owner. */
struct chassis_journal;
uint32_t journal_find_open_segment(struct chassis_journal *j);
/* Ends the process if the journal's directory has moved, or that segment is gone. Older segments are
 * left to the scrub. May block. */
void journal_end_if_gone(const struct chassis_journal *j, uint32_t open_segment);
/* Whether the next start would fetch the data from other nodes. Then the exit code is 1. */
void journal_expect_repair(bool is_expected);

#endif
