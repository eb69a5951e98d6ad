#include "consensus/envelope.h"

void envelope_encode(struct chassis_buf *out, const struct envelope *e)
{
    uint8_t format = e->kind != ENVELOPE_SERVICE ? ENVELOPE_FORMAT_KIND
                     : e->digest != 0            ? ENVELOPE_FORMAT_DIGEST
                                                 : ENVELOPE_FORMAT;
    chassis_buf_append_byte(out, format);
    chassis_buf_append_le64(out, (uint64_t)e->time_ns);
    if (format == ENVELOPE_FORMAT_KIND) {
        chassis_buf_append_byte(out, (uint8_t)e->kind);
    } else if (format == ENVELOPE_FORMAT_DIGEST) {
        chassis_buf_append_le32(out, e->digest);
    }
    chassis_buf_append_varint(out, e->node);
    chassis_buf_append_varint(out, e->boot);
    chassis_buf_append_varint(out, e->sequence);
    chassis_buf_append_varint(out, e->floor);
    chassis_buf_append_block(out, e->request_id);
    chassis_buf_append_view(out, e->command);
}

int envelope_decode(struct chassis_view payload, struct envelope *ret_envelope)
{
    struct envelope e;
    struct chassis_reader r = chassis_reader(payload);
    uint8_t format = chassis_read_byte(&r);
    if (format < ENVELOPE_FORMAT || format > ENVELOPE_FORMAT_DIGEST) {
        return payload.len == 0 ? CHASSIS_MALFORMED : CHASSIS_BAD_VERSION;
    }
    e.time_ns = (int64_t)chassis_read_le64(&r);
    e.kind = format == ENVELOPE_FORMAT_KIND ? chassis_read_byte(&r) : ENVELOPE_SERVICE;
    e.digest = format == ENVELOPE_FORMAT_DIGEST ? chassis_read_le32(&r) : 0;
    if (!r.bad && format == ENVELOPE_FORMAT_KIND && e.kind != ENVELOPE_VERSION &&
        e.kind != ENVELOPE_MEMBERS && e.kind != ENVELOPE_RECORDS) {
        return CHASSIS_BAD_VERSION;
    }
    e.node = chassis_read_varint(&r);
    e.boot = chassis_read_varint(&r);
    e.sequence = chassis_read_varint(&r);
    e.floor = chassis_read_varint(&r);
    e.request_id = chassis_read_block(&r);
    if (r.bad || e.request_id.len > ENVELOPE_REQUEST_ID_MAX) {
        return CHASSIS_MALFORMED;
    }
    e.command = chassis_read_bytes(&r, chassis_reader_left(&r));
    if (e.kind == ENVELOPE_VERSION && e.command.len != 4) {
        return CHASSIS_MALFORMED;
    }
    *ret_envelope = e;
    return 0;
}

bool envelope_has_records(struct chassis_view payload)
{
    static const uint8_t rest[] = {ENVELOPE_RECORDS, 0, 0, 0, 0, 0};
    return payload.len > 9 + sizeof rest && payload.data[0] == ENVELOPE_FORMAT_KIND &&
           memcmp(payload.data + 9, rest, sizeof rest) == 0;
}

struct chassis_view envelope_id(const struct envelope *e, uint8_t out[1 + 64])
{
    if (e->request_id.len != 0) {
        out[0] = 'c';
        memcpy(out + 1, e->request_id.data, e->request_id.len);
        return chassis_view(out, 1 + e->request_id.len);
    }
    out[0] = 'n';
    chassis_put_be64(out + 1, e->node);
    chassis_put_be64(out + 9, e->boot);
    chassis_put_be64(out + 17, e->sequence);
    return chassis_view(out, 25);
}
