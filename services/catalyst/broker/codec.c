#include "catalyst/broker/codec.h"

#include "base/assert.h"

enum { NUMBER_VERSION = 1 };

void cat_row_encode(const struct record_layout *layout, const void *row, struct chassis_buf *out)
{
    record_encode(layout, UINT32_MAX, row, out);
}

int cat_row_decode(const struct record_layout *layout, struct chassis_view bytes, void *room,
                   size_t room_bytes, void *ret_row, struct chassis_error *err)
{
    struct chassis_arena arena;
    struct chassis_error why = {0};
    chassis_arena_init(&arena, room, room_bytes, room_bytes);
    int rc = record_decode(layout, bytes, &arena, ret_row, &why);
    CHASSIS_ASSERT(arena.blocks == NULL);
    rc = rc == CHASSIS_MALFORMED ? CHASSIS_CORRUPT : rc;
    return rc != 0 ? chassis_error_set(err, rc, "%s", chassis_error_text(&why)) : 0;
}

int cat_row_version(struct chassis_reader *reader, const char *what, uint8_t known,
                    uint8_t *ret_version, struct chassis_error *err)
{
    uint8_t version = chassis_read_byte(reader);
    if (version > known) {
        return chassis_error_set(err, CHASSIS_BAD_VERSION,
                                 "%s has format version %u, this program knows up to %u: run the "
                                 "newer version",
                                 what, version, known);
    }
    *ret_version = version;
    return 0;
}

struct cat_number_key cat_number_key(uint32_t number)
{
    struct cat_number_key key = {0};
    chassis_put_be32(key.bytes, number);
    return key;
}

struct cat_number_row cat_number_row(uint64_t value)
{
    struct cat_number_row row = {{NUMBER_VERSION}};
    chassis_put_le64(row.bytes + 1, value);
    return row;
}

int cat_number_row_decode(struct chassis_view bytes, uint64_t *ret_value, struct chassis_error *err)
{
    struct chassis_reader reader = chassis_reader(bytes);
    uint8_t version = 0;
    int rc = cat_row_version(&reader, "a row with a number", NUMBER_VERSION, &version, err);
    uint64_t value = chassis_read_le64(&reader);
    if (rc == 0 && (version == 0 || reader.bad || chassis_reader_left(&reader) != 0)) {
        rc = chassis_error_set(err, CHASSIS_CORRUPT, "a row with a number is malformed");
    }
    if (rc == 0) {
        *ret_value = value;
    }
    return rc;
}
