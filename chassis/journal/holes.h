/* Missing records, in a journal that is one of several copies (option `keeps_holes`).
 *
 * The owner gives each stream its bounds. A record within them that is not on the disk is missing.
 * A copy from another node fills the hole. A read stops before a missing record, and a read that
 * begins with one fails with CHASSIS_UNAVAILABLE.
 *
 * Invariants: a missing record never counts as trimmed; holes are not stored, so the bounds must be
 * set again after each open; only committed records are filled in.
 * Threads: the journal's owner. Ownership: records are copied.
 */
#ifndef CHASSIS_JOURNAL_HOLES_H
#define CHASSIS_JOURNAL_HOLES_H

#include "base/list.h"
#include "journal/journal.h"

struct chassis_journal_range {
    uint32_t stream;
    uint64_t from, to; /* both included */
};

/* The stream begins at `first` and ends at `last` or later; first = last + 1 if it is empty. It is
 * made, trimmed or extended as needed, but never cut. Nothing is written. */
void chassis_journal_bound(struct chassis_journal *journal, uint32_t stream, uint64_t first,
                           uint64_t last);

/* The number of missing records of all streams. Visits every stream while there are any. */
uint64_t chassis_journal_missing(struct chassis_journal *journal);
/* The first missing records within a range. False if none is missing. */
bool chassis_journal_first_missing(struct chassis_journal *journal,
                                   struct chassis_journal_range within,
                                   struct chassis_journal_range *ret_range);
/* Visits the missing ranges until `each` returns non-zero. It must not change the journal. */
void chassis_journal_each_missing(struct chassis_journal *journal,
                                  int (*each)(struct chassis_journal_range range, void *data),
                                  void *data);

/* Appends those of the records that are missing, as copies. Their indexes are consecutive. They
 * stay missing until they are written. CHASSIS_NO_SPACE, CHASSIS_BUSY, CHASSIS_TOO_LARGE,
 * CHASSIS_SHUTTING_DOWN: nothing was accepted. */
int chassis_journal_fill(struct chassis_journal *journal, uint32_t stream,
                         const struct chassis_journal_record *records, size_t n_records,
                         struct chassis_error *err);
/* Counts of the calls that had copies to write, and of those that are written. */
uint64_t chassis_journal_fills_accepted(const struct chassis_journal *journal);
uint64_t chassis_journal_fills_written(const struct chassis_journal *journal);
/* `changed` runs at the end of an iteration in which holes arose, copies were written, or a wait
 * began. NULL ends that. */
void chassis_journal_on_holes(struct chassis_journal *journal, void (*changed)(void *data),
                              void *data);

/* A wait until no record of a range is missing. The caller's memory until `done` or the cancel. */
struct chassis_journal_await {
    uint32_t stream;
    uint64_t from, to;
    unsigned timeout_ms; /* without progress; 0 = 10,000 */
    /* 0: the records are here or trimmed. CHASSIS_UNAVAILABLE: the time is over.
     * CHASSIS_DATA_LOSS: no node has `missing`. */
    void (*done)(struct chassis_journal_await *await, int status);
    struct chassis_journal_range missing; /* the first records that it still waits for */
    /* private */
    struct chassis_journal *journal;
    struct chassis_list link;
    struct chassis_timer timer;
    int status;
};
/* It also waits while damage is looked for (damage.h). False if there is nothing to wait for: `done` does not run. */
bool chassis_journal_await(struct chassis_journal *journal, struct chassis_journal_await *await);
/* Also for a zeroed or finished wait, and after the journal is gone. */
void chassis_journal_await_cancel(struct chassis_journal_await *await);
/* As chassis_journal_each_missing, for what is waited for. */
void chassis_journal_each_awaited(struct chassis_journal *journal,
                                  int (*each)(struct chassis_journal_range range, void *data),
                                  void *data);
/* No node has these records: ends the present waits for them with CHASSIS_DATA_LOSS. */
void chassis_journal_give_up(struct chassis_journal *journal, struct chassis_journal_range range);

#endif
