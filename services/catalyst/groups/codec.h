/* Rows of groups as bytes: configuration (catalog kind 3) and state (kind 4). The first byte is the
 * format version. The configuration is a record (record/record.h).
 * Version 1 of a state has attempts << 4 and no letters.
 *
 *     state: version 2 · next varint · saved at, ms since the epoch varint · keys are kept 1 ·
 *            replayed ranges: count varint, from - last to varint, to - from varint ·
 *            entries: count varint, then each: sequence - the last one's varint ·
 *            attempts << 5 | came back << 4 | cause << 1 | waits varint · ms to wait varint if it
 *            waits · letter it came back from varint if it did ·
 *            saved - first delivery in ms zigzag if attempts != 0 · key 4 if keys are kept
 *
 * Invariants: no input makes decode read out of bounds or take more memory than about 50 times its
 * length; a newer version is CHASSIS_BAD_VERSION naming both; what decodes, encodes and decodes
 * to the same again.
 * Threads: any. Ownership: decoded views point into the input.
 */
#ifndef CAT_GROUPS_CODEC_H
#define CAT_GROUPS_CODEC_H

#include "catalyst/groups/groups.h"
#include "catalyst/groups/model.h"
#include "catalyst/groups/ranges.h"

#define CAT_GROUP_ROW(FIELD, RECORD, LIST, LOCAL)                                                  \
    FIELD(number, U32, 1, 0) /* of the group within this node */                                   \
    FIELD(created_ns, I64, 1, 0)                                                                   \
    RECORD(config, cat_group_config, 1)
RECORD_DEFINE(cat_group_row, 0, "the row of a group", CAT_GROUP_ROW);
/* What the lists of a decoded row point to. */
struct cat_group_lists {
    _Alignas(16) uint32_t backoff_ms[CAT_BACKOFF_MAX];
};

void cat_group_row_encode(const struct cat_group_row *row, struct chassis_buf *out);
int cat_group_row_decode(struct chassis_view bytes, struct cat_group_lists *lists,
                         struct cat_group_row *ret_row, struct chassis_error *err);

void cat_state_row_encode(const struct cat_state *consumer, const struct cat_ranges *replayed,
                          uint64_t now_ns, int64_t wall_ms, struct chassis_buf *out);
/* Into a state that has its rules and no entry, and an empty set; after a failure they may hold a
 * part. What waited goes on waiting for what is left of it at `wall_ms`. */
int cat_state_row_decode(struct chassis_view bytes, uint64_t now_ns, int64_t wall_ms,
                         struct cat_state *consumer, struct cat_ranges *replayed,
                         struct chassis_error *err);

/* The key of a group's configuration: its stream's number, then its name. */
void cat_group_key(uint32_t stream, struct chassis_view name, struct chassis_buf *out);

#endif
