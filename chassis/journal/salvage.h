/* Fills holes from an earlier journal of the same cluster, which a repair has moved aside.
 *
 * Invariants: only records that are known to be committed are taken: copies, and the bodies of
 * committed entries. The earlier journal is only read.
 * Threads: the journal's owner.
 */
#ifndef CHASSIS_JOURNAL_SALVAGE_H
#define CHASSIS_JOURNAL_SALVAGE_H

#include "journal/holes.h"

struct chassis_journal_salvage {
    struct chassis_disk *disk;
    const char *directory; /* borrowed */
    struct chassis_executor *worker;
    bool (*is_committed)(void *data, uint64_t index, uint64_t term); /* an entry of the log */
    /* `err` has code 0 if all was read and stored. Not called once the journal closes. */
    void (*done)(void *data, uint64_t n_records, const struct chassis_error *err);
    void *data;
};
/* Seeks the records that are missing now. */
void chassis_journal_salvage(struct chassis_journal *journal,
                             const struct chassis_journal_salvage *options);

#endif
