/* A Raft log among the streams of a journal (option `raft_log`). Its entries may carry records of the
 * other streams, which are written once:
 *
 *     | header 71 | orders 5 | orders 6 | catalog 9 | header 72 | …
 *
 * An entry is appended to the log's stream whole: a prefix, operations and body (operations.h). The
 * journal stores prefix and operations as the header, and the body behind it as ordinary records.
 * Trims and forgets are left to the owner.
 *
 * Invariants: an entry lies in one segment, and counts whole or not at all; an entry that is replaced
 * takes its records with it; `written_index` of the other streams rises only by a commit.
 * Threads: the journal's owner, unless marked otherwise.
 */
#ifndef CHASSIS_JOURNAL_RAFT_LOG_H
#define CHASSIS_JOURNAL_RAFT_LOG_H

#include "journal/journal.h"

enum chassis_journal_verdict {
    CHASSIS_JOURNAL_UNDECIDED, /* behind the checkpoint */
    CHASSIS_JOURNAL_COMMITTED,
    CHASSIS_JOURNAL_REPLACED, /* it was never committed, and never will be */
};

struct chassis_journal_raft_log {
    uint32_t stream;
    /* The length of an entry's prefix; 0 if it has no operations. */
    size_t (*prefix)(const struct chassis_journal_record *entry);
    /* What the checkpoint says of an entry. Asked at open, and by a reset of the log's stream. */
    enum chassis_journal_verdict (*verdict)(void *data, uint64_t index, uint64_t term);
    void *data;
    uint64_t checkpoint_index; /* at open; 0 = none */
    uint64_t trailing_bytes;   /* open drops committed headers that lie further back */
    bool must_exist;           /* a new journal is refused with CHASSIS_CORRUPT */
    bool records_stay; /* an injected bug, for tests: replaced entries leave their records */
};

/* The most that an entry takes in a segment, given its whole length. */
static inline size_t chassis_journal_entry_bytes(size_t len, size_t n_records)
{
    return len + (n_records + 1) * (64 + 7);
}

/* Whether an entry from another node can be appended: its operations and body are whole. */
bool chassis_journal_entry_is_sound(const struct chassis_journal *journal,
                                    const struct chassis_journal_record *entry);
/* Whether all these entries may use the reserve: they are marked so, or have no operations. */
bool chassis_journal_urgent(const struct chassis_journal *journal,
                            const struct chassis_journal_record *entries, size_t n);

/* As chassis_journal_read, but with whole entries. That function gives their headers. */
int chassis_journal_read_whole(struct chassis_journal *journal, uint32_t stream, uint64_t index,
                               size_t bytes_max,
                               int (*each)(const struct chassis_journal_record *record, void *data),
                               void *data, struct chassis_error *err);
/* The entries up to `index` are committed and durable: their records may be read. */
void chassis_journal_commit(struct chassis_journal *journal, uint64_t index);

struct chassis_journal_bounds {
    uint32_t stream;
    uint64_t first, last;
};
/* Sets the bounds of a checkpoint, sorted by stream, after an open and after a reset of the log. The
 * undecided entries add to them. Streams that occur in neither are forgotten. What lies within the
 * bounds and is not on the disk is missing (holes.h). */
void chassis_journal_set_bounds(struct chassis_journal *journal,
                                const struct chassis_journal_bounds *bounds, size_t n);

/* Bytes of all records accepted since the open, copies included. */
uint64_t chassis_journal_bytes_put(const struct chassis_journal *journal);
/* The oldest entry within about the last `bytes` of the journal; at most the log's last one. */
uint64_t chassis_journal_log_within(struct chassis_journal *journal, uint64_t bytes);

/* Makes the journal of a lone node fit for a Raft log. It calls `each` for every stream, and then
 * marks the journal, so that no lone node opens it again. A negative result of `each` is returned
 * and leaves no mark. It can be repeated until the log has begun; then CHASSIS_FAILED_PRECONDITION.
 * The journal must be closed, and `options` have no log. Any thread; blocking. */
int chassis_journal_convert(const struct chassis_journal_options *options,
                            int (*each)(struct chassis_journal_bounds bounds, void *data,
                                        struct chassis_error *err),
                            void *data, struct chassis_error *err);

#endif
