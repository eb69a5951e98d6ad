/* Rows of the catalog as bytes. The first byte is the format version.
 * A row with a list of fields is a record (record/record.h).
 *
 * Invariants: no input makes decode read out of bounds; a newer version is CHASSIS_BAD_VERSION naming
 * both. Threads: any. Ownership: decoded views point into the input.
 */
#ifndef CAT_BROKER_CODEC_H
#define CAT_BROKER_CODEC_H

#include "base/bytes.h"
#include "catalyst/broker/broker.h"

#define CAT_STREAM_ROW(FIELD, RECORD, LIST, LOCAL)                                                 \
    FIELD(number, U32, 1, 0)                                                                       \
    FIELD(created_ns, U64, 1, 0)                                                                   \
    RECORD(config, cat_stream_config, 1)
RECORD_DEFINE(cat_stream_row, 0, "the row of a stream", CAT_STREAM_ROW);

/* Appends the row in its newest version. The next leader of a cluster reads it, so a new version
 * must wait for the cluster version. */
void cat_row_encode(const struct record_layout *layout, const void *row, struct chassis_buf *out);
/* CHASSIS_CORRUPT, CHASSIS_BAD_VERSION. The elements of lists are put into `room`.
 * Its address and its size are multiples of 16. */
int cat_row_decode(const struct record_layout *layout, struct chassis_view bytes, void *room,
                   size_t room_bytes, void *ret_row, struct chassis_error *err);
/* Reads the version of a row that is no record. */
int cat_row_version(struct chassis_reader *reader, const char *what, uint8_t known,
                    uint8_t *ret_version, struct chassis_error *err);

/* Keys of rows that belong to a stream: its number, big-endian. */
struct cat_number_key {
    uint8_t bytes[4];
};
struct cat_number_key cat_number_key(uint32_t number);
/* One number as a row: floors (a sequence), counters. */
struct cat_number_row {
    uint8_t bytes[9];
};
struct cat_number_row cat_number_row(uint64_t value);
int cat_number_row_decode(struct chassis_view row, uint64_t *ret_value, struct chassis_error *err);

#endif
