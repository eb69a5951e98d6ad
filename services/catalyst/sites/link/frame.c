#include "catalyst/sites/link/frame.h"

#include <stdio.h>

#include "base/assert.h"
#include "base/utf8.h"
#include "catalyst/sites/link/links.h"
#include "http/protocols/gzip.h"

enum { LENGTH_BYTES_MAX = 3, DEFLATED_OVERHEAD = 16 };

bool cat_fields_read(struct chassis_view message, struct cat_fields *ret_fields)
{
    struct chassis_reader reader = chassis_reader(message);
    struct wire_field field;
    *ret_fields = (struct cat_fields){.message = message};
    while (wire_read(&reader, &field)) {
        if (field.number < CAT_FIELDS_MAX) {
            ret_fields->number[field.number] = field.value;
            ret_fields->bytes[field.number] = field.bytes;
        }
    }
    return !reader.bad;
}

bool cat_fields_next(struct chassis_reader *reader, uint32_t number, struct cat_fields *ret_fields)
{
    struct wire_field field;
    while (wire_read(reader, &field)) {
        if (field.number == number) {
            reader->bad = field.type != WIRE_BYTES || !cat_fields_read(field.bytes, ret_fields);
            return !reader->bad;
        }
    }
    return false;
}

static bool read_frame(struct chassis_view bytes, struct cat_frame *frame)
{
    struct chassis_reader reader = chassis_reader(bytes);
    struct chassis_view message = {0};
    struct wire_field field;
    frame->kind = 0;
    while (wire_read(&reader, &field)) {
        if (field.number <= FRAME_TUNNEL && field.type == WIRE_BYTES) {
            frame->kind = field.number;
            message = field.bytes;
        }
    }
    return !reader.bad && cat_fields_read(message, &frame->fields);
}

int cat_frame_next(struct chassis_view *rest, struct cat_frame *ret_frame,
                   struct chassis_error *err)
{
    uint64_t len = 0;
    if (rest->len == 0) {
        return 0;
    }
    size_t head = rest->len < LENGTH_BYTES_MAX ? rest->len : LENGTH_BYTES_MAX;
    const uint8_t *body = wire_varint(rest->data, rest->data + head, &len);
    if (body == NULL && head < LENGTH_BYTES_MAX) {
        return 0;
    }
    if (body == NULL || len == 0 || len > CAT_FRAME_MAX) {
        return chassis_error_set(err, CHASSIS_MALFORMED, "a frame must have 1 to %d bytes",
                                 CAT_FRAME_MAX);
    }
    size_t left = rest->len - (size_t)(body - rest->data);
    if (left < len) {
        return 0;
    }
    if (!read_frame(chassis_view(body, (size_t)len), ret_frame)) {
        return chassis_error_set(err, CHASSIS_MALFORMED, "a frame is no protobuf message");
    }
    *rest = chassis_view(body + len, left - (size_t)len);
    return 1;
}

size_t cat_frame_append(struct chassis_buf *out, uint32_t kind, struct chassis_view head,
                        struct chassis_view tail)
{
    size_t len = head.len + tail.len, frame_len = 1 + wire_varint_size(len) + len;
    CHASSIS_ASSERT(frame_len <= CAT_FRAME_MAX);
    chassis_buf_append_varint(out, frame_len);
    wire_append_tag(out, kind, WIRE_BYTES);
    chassis_buf_append_varint(out, len);
    chassis_buf_append_view(out, head);
    chassis_buf_append_view(out, tail);
    return len;
}

void cat_frame_deflate(struct chassis_buf *out, size_t at)
{
    struct chassis_buf packed = {0}, head = {0};
    http_compress(chassis_view(out->data + at, out->len - at), HTTP_DEFLATE, &packed);
    if (packed.len + DEFLATED_OVERHEAD < out->len - at) {
        out->len = at;
        wire_append_tag(&head, DEFLATED_FRAME, WIRE_BYTES);
        chassis_buf_append_varint(&head, packed.len);
        cat_frame_append(out, FRAME_DEFLATED, chassis_buf_view(&head), chassis_buf_view(&packed));
    }
    chassis_buf_fini(&packed);
    chassis_buf_fini(&head);
}

int cat_frame_inflate(const struct cat_fields *deflated, struct chassis_buf *room,
                      struct cat_frame *ret_frame, struct chassis_error *err)
{
    int rc =
        http_inflate(deflated->bytes[DEFLATED_FRAME], LENGTH_BYTES_MAX + CAT_FRAME_MAX, room, NULL);
    struct chassis_view rest = chassis_buf_view(room);
    if (rc != 0 || cat_frame_next(&rest, ret_frame, NULL) != 1 || rest.len != 0 ||
        ret_frame->kind != FRAME_EVENTS) {
        return chassis_error_set(err, CHASSIS_MALFORMED, "Deflated must hold one frame of Events");
    }
    return 0;
}

void cat_mark_append(struct chassis_buf *out, uint32_t number, struct cat_link_mark mark)
{
    wire_append_tag(out, number, WIRE_BYTES);
    chassis_buf_append_varint(out,
                              2 + wire_varint_size(mark.epoch) + wire_varint_size(mark.sequence));
    wire_append_varint(out, MARK_EPOCH, mark.epoch);
    wire_append_varint(out, MARK_SEQUENCE, mark.sequence);
}

void cat_frame_text(struct chassis_view text, char *out, size_t size)
{
    snprintf(out, size, "%.*s", CHASSIS_VIEW_ARG(text));
    for (char *c = out; *c != '\0'; c++) {
        if (*c == '\n' || *c == '\r' || *c == '\t') {
            *c = ' ';
        }
    }
    chassis_utf8_show(out, size);
}
