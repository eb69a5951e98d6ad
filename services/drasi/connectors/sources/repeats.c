#include "drasi/connectors/sources/repeats.h"

#include <sys/param.h>

#include "base/assert.h"

/* The feed's `positions` are entries of these numbers. The highest byte of TIME_MS is the state. With
 * a GTID, COMMIT is the position of the transaction's first event. A repetition that was interrupted
 * stays SKIPPING, with zeros for its position. */
enum field { PARTITION, LOG, COMMIT, TRANSACTION, CHANGE, GTID, TIME_MS, FIELDS };
enum state { FOLLOWING, SKIPPING, UNORDERED };

enum { ENTRY_BYTES = 8 * FIELDS, ENTRIES_MAX = 1024, STATE_SHIFT = 56 };

static uint64_t get_field(const uint8_t *entry, enum field field)
{
    uint64_t number = chassis_get_le64(entry + sizeof(uint64_t) * field);
    return field == TIME_MS ? number & ((UINT64_C(1) << STATE_SHIFT) - 1) : number;
}

static enum state get_state(const uint8_t *entry)
{
    return entry[ENTRY_BYTES - 1];
}

static void set_state(uint8_t *entry, enum state state)
{
    CHASSIS_ASSERT(get_state(entry) != UNORDERED);
    entry[ENTRY_BYTES - 1] = (uint8_t)state;
}

static uint8_t *find_entry(const struct drs_feed *feed, uint64_t partition, uint64_t log)
{
    for (size_t at = 0; at + ENTRY_BYTES <= feed->positions.len; at += ENTRY_BYTES) {
        uint8_t *entry = feed->positions.data + at;
        if (get_field(entry, PARTITION) == partition && get_field(entry, LOG) == log) {
            return entry;
        }
    }
    return NULL;
}

static bool has_last_gtid(const uint8_t *entry, struct drs_log_position position)
{
    return position.gtid != 0 && position.gtid == get_field(entry, GTID);
}

/* Transactions interleave in the log, so the positions of changes count only within one. Several
 * events can share a position, so an equal one proves nothing. After a restore or a failover positions
 * may fall, but times and GTIDs rise, unless the other server goes on with the last transaction. */
static bool is_older(const uint8_t *entry, struct drs_log_position position)
{
    if (position.time_ms > get_field(entry, TIME_MS) || position.gtid > get_field(entry, GTID) ||
        (has_last_gtid(entry, position) && position.change < get_field(entry, COMMIT))) {
        return false;
    }
    return position.transaction == get_field(entry, TRANSACTION)
               ? position.change < get_field(entry, CHANGE)
               : position.commit < get_field(entry, COMMIT);
}

enum drs_repeat drs_repeats_judge_event(struct drs_feed *feed, uint64_t partition,
                                        struct drs_log_position position)
{
    uint8_t *entry = find_entry(feed, partition, position.log);
    if (entry == NULL || get_state(entry) == UNORDERED) {
        return DRS_REPEAT_NONE;
    }
    bool was_skipping = get_state(entry) == SKIPPING;
    if (is_older(entry, position)) {
        set_state(entry, SKIPPING);
        return was_skipping ? DRS_REPEAT_GOES_ON : DRS_REPEAT_BEGINS;
    }
    bool is_last = position.change == get_field(entry, CHANGE) || has_last_gtid(entry, position);
    bool is_refuted = was_skipping && !is_last;
    bool has_misled = is_refuted && get_field(entry, CHANGE) != 0;
    set_state(entry, has_misled ? UNORDERED : FOLLOWING);
    return is_refuted ? DRS_REPEAT_REFUTED : DRS_REPEAT_NONE;
}

void drs_repeats_note_event(struct drs_feed *feed, uint64_t partition,
                            struct drs_log_position position)
{
    if (position.log == 0) {
        drs_repeats_interrupt_partition(feed, partition);
        return;
    }
    uint8_t *entry = find_entry(feed, partition, position.log);
    if (entry == NULL && feed->positions.len < (size_t)ENTRIES_MAX * ENTRY_BYTES) {
        chassis_buf_append(&feed->positions, (uint8_t[ENTRY_BYTES]){0}, ENTRY_BYTES);
        entry = feed->positions.data + feed->positions.len - ENTRY_BYTES;
    }
    if (entry == NULL || get_state(entry) == UNORDERED) {
        return;
    }
    CHASSIS_ASSERT(position.time_ms >> STATE_SHIFT == 0);
    if (position.gtid != 0) {
        bool goes_on =
            has_last_gtid(entry, position) && position.change >= get_field(entry, CHANGE);
        position.commit = goes_on ? get_field(entry, COMMIT) : position.change;
    }
    const uint64_t fields[FIELDS] = {partition,
                                     position.log,
                                     position.commit,
                                     position.transaction,
                                     position.change,
                                     position.gtid,
                                     MAX(position.time_ms, get_field(entry, TIME_MS))};
    for (enum field f = PARTITION; f < FIELDS; f++) {
        chassis_put_le64(entry + sizeof(uint64_t) * f, fields[f]);
    }
}

/* NULL stands for all partitions. */
static void forget_entries(struct drs_feed *feed, const uint64_t *partition, bool keeps_skipping)
{
    size_t kept = 0;
    for (size_t at = 0; at + ENTRY_BYTES <= feed->positions.len; at += ENTRY_BYTES) {
        const uint8_t *entry = feed->positions.data + at;
        if (get_state(entry) == UNORDERED || (keeps_skipping && get_state(entry) == SKIPPING) ||
            (partition != NULL && get_field(entry, PARTITION) != *partition)) {
            memmove(feed->positions.data + kept, entry, ENTRY_BYTES);
            kept += ENTRY_BYTES;
        }
    }
    feed->positions.len = kept;
}

void drs_repeats_interrupt_partition(struct drs_feed *feed, uint64_t partition)
{
    forget_entries(feed, &partition, true);
    for (size_t at = 0; at + ENTRY_BYTES <= feed->positions.len; at += ENTRY_BYTES) {
        uint8_t *entry = feed->positions.data + at;
        if (get_field(entry, PARTITION) == partition && get_state(entry) == SKIPPING) {
            memset(entry + sizeof(uint64_t) * COMMIT, 0, sizeof(uint64_t) * (FIELDS - COMMIT));
            set_state(entry, SKIPPING);
        }
    }
}

void drs_repeats_forget_partition(struct drs_feed *feed, uint64_t partition)
{
    forget_entries(feed, &partition, false);
}

void drs_repeats_forget_all(struct drs_feed *feed)
{
    forget_entries(feed, NULL, false);
}

bool drs_repeats_is_skipping(struct chassis_view positions)
{
    for (size_t at = 0; at + ENTRY_BYTES <= positions.len; at += ENTRY_BYTES) {
        if (get_state(positions.data + at) == SKIPPING) {
            return true;
        }
    }
    return false;
}
