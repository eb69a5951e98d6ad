/* What the journal's files hold, and whether room on the disk is about to become free.
 *
 * Threads: the journal's owner.
 */
#ifndef CHASSIS_JOURNAL_SPACE_H
#define CHASSIS_JOURNAL_SPACE_H

#include "journal/journal.h"

/* The page that each message about a full disk names. */
#define CHASSIS_FULL_DISK_PAGE "docs/guide/full-disk.md"

static inline double chassis_mib(uint64_t bytes)
{
    return (double)bytes / (1 << 20);
}

struct chassis_journal_usage {
    uint64_t live_bytes; /* of the records that a stream still has; an estimate */
    uint64_t dead_bytes; /* of the other records in the files */
};
struct chassis_journal_usage chassis_journal_usage(const struct chassis_journal *journal);
/* Appends the usage to the text of a health check, and what becomes of writes. */
void chassis_journal_describe_usage(struct chassis_buf *out, struct chassis_journal_usage usage,
                                    bool reclaims);

/* The free space below which the journal refuses appends. */
uint64_t chassis_journal_reserve_bytes(const struct chassis_journal *journal);

/* What the journal lacks of its next segment by now. The next urgent append takes that at once. */
uint64_t chassis_journal_unprepared_bytes(struct chassis_journal *journal);

/* How many bytes of appends may be under way at once. An accepted record that finds no room would
 * hold up the copies that make room. */
uint64_t chassis_journal_burst_bytes(const struct chassis_journal *journal);

/* For an owner whose appends are refused for space: whether the journal is freeing segments, or is
 * about to clean enough of them. If so, waiting helps. Otherwise the live records do not fit. */
bool chassis_journal_reclaims_room(struct chassis_journal *journal);

/* How many bytes of whole segments the stream would release if it kept only its last record. */
uint64_t chassis_journal_span_bytes(struct chassis_journal *journal, uint32_t stream);

#endif
