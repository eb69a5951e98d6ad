/* The protobuf wire format, field by field (protobuf.dev, "Encoding"). Inline for the hot paths.
 *
 * Threads: any. Ownership: fields borrow from the bytes that are read.
 */
#ifndef CHASSIS_BASE_WIRE_H
#define CHASSIS_BASE_WIRE_H

#include "base/bytes.h"

enum wire_type {
    WIRE_VARINT = 0,
    WIRE_FIXED64 = 1,
    WIRE_BYTES = 2,
    WIRE_FIXED32 = 5,
};

struct wire_field {
    uint32_t number; /* 1 … 2^29 - 1 */
    enum wire_type type;
    uint64_t value;            /* of varint, fixed32 and fixed64 */
    struct chassis_view bytes; /* of WIRE_BYTES; a varint as it was written */
};

/* The end of a view. Avoids pointer arithmetic on the NULL of an empty view. */
static inline const uint8_t *wire_end(struct chassis_view view)
{
    return view.len != 0 ? view.data + view.len : view.data;
}

/* NULL when it does not end within 10 bytes or before `end`. */
static inline const uint8_t *wire_varint(const uint8_t *p, const uint8_t *end, uint64_t *ret_value)
{
    if (p < end && *p < 0x80) {
        *ret_value = *p;
        return p + 1;
    }
    uint64_t value = 0;
    for (unsigned shift = 0; p < end && shift < 70; shift += 7) {
        uint8_t byte = *p++;
        value |= shift < 64 ? (uint64_t)(byte & 0x7f) << shift : 0;
        if (byte < 0x80) {
            *ret_value = value;
            return p;
        }
    }
    return NULL;
}

/* Reads one field. NULL for truncated input, number 0, a group or an unknown wire type. */
__attribute__((always_inline)) static inline const uint8_t *
wire_next(const uint8_t *p, const uint8_t *end, struct wire_field *ret_field)
{
    uint64_t tag, len;
    p = wire_varint(p, end, &tag);
    if (p == NULL || tag >> 3 == 0 || tag > UINT32_MAX) {
        return NULL;
    }
    *ret_field = (struct wire_field){(uint32_t)(tag >> 3), (enum wire_type)(tag & 7), 0, {p, 0}};
    switch (tag & 7) {
    case WIRE_BYTES:
        p = wire_varint(p, end, &len);
        if (p == NULL || len > (uint64_t)(end - p)) {
            return NULL;
        }
        ret_field->bytes = chassis_view(p, (size_t)len);
        return p + len;
    case WIRE_VARINT:
        p = wire_varint(p, end, &ret_field->value);
        ret_field->bytes.len = p != NULL ? (size_t)(p - ret_field->bytes.data) : 0;
        return p;
    case WIRE_FIXED64:
        if (end - p < 8) {
            return NULL;
        }
        ret_field->value = chassis_get_le64(p);
        return p + 8;
    case WIRE_FIXED32:
        if (end - p < 4) {
            return NULL;
        }
        ret_field->value = chassis_get_le32(p);
        return p + 4;
    default:
        return NULL;
    }
}

/* Reads the next field of a message. False at its end, or if it is malformed (`reader->bad`). A
 * field of another type than WIRE_BYTES has no bytes. */
static inline bool wire_read(struct chassis_reader *reader, struct wire_field *ret_field)
{
    if (reader->bad || reader->next == reader->end) {
        return false;
    }
    const uint8_t *next = wire_next(reader->next, reader->end, ret_field);
    if (next == NULL) {
        reader->bad = true;
        return false;
    }
    reader->next = next;
    ret_field->bytes.len = ret_field->type == WIRE_BYTES ? ret_field->bytes.len : 0;
    return true;
}

static inline size_t wire_varint_size(uint64_t value)
{
    unsigned highest_bit = 63 - (unsigned)__builtin_clzll(value | 1);
    return (highest_bit * 9 + 73) / 64; /* as highest_bit / 7 + 1, without the division */
}

static inline void wire_append_tag(struct chassis_buf *out, uint32_t number, enum wire_type type)
{
    uint64_t tag = (uint64_t)number << 3 | (uint64_t)type;
    if (tag < 0x80) {
        chassis_buf_append_byte(out, (uint8_t)tag);
    } else {
        chassis_buf_append_varint(out, tag);
    }
}

/* Appends a field that is a string, bytes or an encoded message. */
static inline void wire_append_bytes(struct chassis_buf *out, uint32_t number,
                                     struct chassis_view bytes)
{
    wire_append_tag(out, number, WIRE_BYTES);
    chassis_buf_append_block(out, bytes);
}

static inline void wire_append_varint(struct chassis_buf *out, uint32_t number, uint64_t value)
{
    wire_append_tag(out, number, WIRE_VARINT);
    chassis_buf_append_varint(out, value);
}

/* Leaves out 0, as proto3 does for a field without presence. */
static inline void wire_append_nonzero(struct chassis_buf *out, uint32_t number, uint64_t value)
{
    if (value != 0) {
        wire_append_varint(out, number, value);
    }
}

static inline int64_t wire_zigzag_decode(uint64_t v)
{
    return (int64_t)(v >> 1) ^ -(int64_t)(v & 1);
}
static inline uint64_t wire_zigzag_encode(int64_t v)
{
    return (uint64_t)v << 1 ^ (v < 0 ? UINT64_MAX : 0);
}

#endif
