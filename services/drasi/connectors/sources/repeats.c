#include "drasi/connectors/sources/repeats.h"

#include <sys/param.h>

/* The feed's `positions` are entries of these numbers. */
enum field { PARTITION, LOG, COMMIT, TRANSACTION, CHANGE, GTID, TIME_MS, FIELDS };

enum { ENTRY_BYTES = 8 * FIELDS, ENTRIES_MAX = 1024 };

static uint64_t get_field(const struct drs_feed *feed, size_t at, enum field field)
{
    return chassis_get_le64(feed->positions.data + at + sizeof(uint64_t) * field);
}

static bool has_entry(const struct drs_feed *feed, size_t at)
{
    return at + ENTRY_BYTES <= feed->positions.len;
}

/* Returns where the entry is, or where it would be added. */
static size_t find_entry(const struct drs_feed *feed, uint64_t partition, uint64_t log)
{
    size_t at = 0;
    while (has_entry(feed, at) &&
           (get_field(feed, at, PARTITION) != partition || get_field(feed, at, LOG) != log)) {
        at += ENTRY_BYTES;
    }
    return at;
}

/* Transactions interleave in the log, so the positions of changes count only within one. Several
 * events can share a position, so an equal one proves nothing. After a restore or a failover positions
 * may fall, but times and GTIDs rise. */
bool drs_repeats_has_had(const struct drs_feed *feed, uint64_t partition,
                         struct drs_log_position position)
{
    size_t at = find_entry(feed, partition, position.log);
    if (!has_entry(feed, at) || position.time_ms > get_field(feed, at, TIME_MS) ||
        position.gtid > get_field(feed, at, GTID)) {
        return false;
    }
    return position.transaction == get_field(feed, at, TRANSACTION)
               ? position.change < get_field(feed, at, CHANGE)
               : position.commit < get_field(feed, at, COMMIT);
}

void drs_repeats_note_event(struct drs_feed *feed, uint64_t partition,
                            struct drs_log_position position)
{
    if (position.log == 0) {
        drs_repeats_forget_partition(feed, partition);
        return;
    }
    size_t at = find_entry(feed, partition, position.log);
    if (at == (size_t)ENTRIES_MAX * ENTRY_BYTES) {
        return;
    }
    if (!has_entry(feed, at)) {
        chassis_buf_append(&feed->positions, (uint8_t[ENTRY_BYTES]){0}, ENTRY_BYTES);
    }
    const uint64_t entry[FIELDS] = {partition,
                                    position.log,
                                    position.commit,
                                    position.transaction,
                                    position.change,
                                    position.gtid,
                                    MAX(position.time_ms, get_field(feed, at, TIME_MS))};
    for (enum field f = PARTITION; f < FIELDS; f++) {
        chassis_put_le64(feed->positions.data + at + sizeof(uint64_t) * f, entry[f]);
    }
}

void drs_repeats_forget_partition(struct drs_feed *feed, uint64_t partition)
{
    size_t kept = 0;
    for (size_t at = 0; has_entry(feed, at); at += ENTRY_BYTES) {
        if (get_field(feed, at, PARTITION) != partition) {
            memmove(feed->positions.data + kept, feed->positions.data + at, ENTRY_BYTES);
            kept += ENTRY_BYTES;
        }
    }
    feed->positions.len = kept;
}
