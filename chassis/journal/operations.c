#include "journal/operations.h"

#include "base/hash.h"

enum { FLAG_URGENT = 1 };
#define OPERATION_INDEX_MAX (UINT64_C(1) << 61)

/* ---- writing ---- */

static void encode(struct chassis_buf *out, const struct operation *o)
{
    chassis_buf_append_byte(out, (uint8_t)o->kind);
    chassis_buf_append_varint(out, o->stream);
    if (o->kind != OPERATION_FORGET) {
        chassis_buf_append_varint(out, o->index);
    }
    if (o->kind == OPERATION_APPEND) {
        chassis_buf_append_varint(out, o->n_records);
        chassis_buf_append_varint(out, (uint64_t)o->time_ns);
        chassis_buf_append_varint(out, o->term);
        chassis_buf_append_varint(out, o->dedupe_ms);
    }
}

static void end_append(struct operations_writer *w)
{
    if (w->open.kind == OPERATION_APPEND) {
        encode(&w->list, &w->open);
        w->open = (struct operation){0};
    }
}

void operations_encode_record(struct chassis_buf *body, uint16_t type, struct chassis_view payload)
{
    chassis_buf_reserve(body, 2 + 10 + payload.len);
    chassis_put_le16(body->data + body->len, type);
    body->len += 2;
    chassis_buf_append_block(body, payload);
}

void operations_add_record(struct operations_writer *w, uint32_t stream, uint32_t dedupe_ms,
                           const struct chassis_journal_record *record)
{
    struct operation *o = &w->open;
    if (o->kind != OPERATION_APPEND || o->stream != stream || o->dedupe_ms != dedupe_ms ||
        o->index + o->n_records != record->index || o->time_ns != record->time_ns ||
        o->term != record->term) {
        end_append(w);
        *o = (struct operation){.kind = OPERATION_APPEND,
                                .stream = stream,
                                .index = record->index,
                                .dedupe_ms = dedupe_ms,
                                .time_ns = record->time_ns,
                                .term = record->term};
        w->n_operations++;
    }
    o->n_records++;
    w->n_records++;
    operations_encode_record(&w->body, record->type, record->payload);
}

void operations_add(struct operations_writer *w, const struct operation *operation)
{
    end_append(w);
    encode(&w->list, operation);
    w->n_operations++;
}

void operations_finish(struct operations_writer *w, struct chassis_buf *out)
{
    end_append(w);
    chassis_buf_reserve(out, OPERATIONS_HEAD_MAX + w->list.len + w->body.len);
    chassis_buf_append_le32(out, chassis_crc32c(0, w->body.data, w->body.len));
    chassis_buf_append_byte(out, w->urgent ? FLAG_URGENT : 0);
    chassis_buf_append_varint(out, w->n_operations);
    chassis_buf_append_view(out, chassis_buf_view(&w->list));
    chassis_buf_append_view(out, chassis_buf_view(&w->body));
    chassis_buf_clear(&w->list);
    chassis_buf_clear(&w->body);
    w->n_operations = w->n_records = 0;
    w->urgent = false;
}

void operations_writer_fini(struct operations_writer *w)
{
    chassis_buf_fini(&w->list);
    chassis_buf_fini(&w->body);
    *w = (struct operations_writer){0};
}

/* ---- reading ---- */

static uint64_t read_at_most(struct chassis_reader *r, uint64_t most)
{
    uint64_t value = chassis_read_varint(r);
    r->bad = r->bad || value > most;
    return value;
}

static bool decode(struct chassis_reader *r, struct operation *o)
{
    uint8_t kind = chassis_read_byte(r);
    if (kind < OPERATION_APPEND || kind > OPERATION_FORGET) {
        return false;
    }
    *o = (struct operation){.kind = (enum operation_kind)kind};
    o->stream = (uint32_t)read_at_most(r, UINT32_MAX);
    if (kind != OPERATION_FORGET) {
        o->index = read_at_most(r, OPERATION_INDEX_MAX);
    }
    if (kind == OPERATION_APPEND) {
        o->n_records = (uint32_t)read_at_most(r, OPERATIONS_RECORDS_MAX);
        o->time_ns = (int64_t)chassis_read_varint(r);
        o->term = chassis_read_varint(r);
        o->dedupe_ms = (uint32_t)read_at_most(r, UINT32_MAX);
    }
    return !r->bad && (kind != OPERATION_APPEND || (o->index != 0 && o->n_records != 0));
}

int operations_open(struct chassis_view bytes, struct operations_reader *ret_reader)
{
    struct chassis_reader r = chassis_reader(bytes);
    struct operations_reader out = {.crc = chassis_read_le32(&r)};
    uint8_t flags = chassis_read_byte(&r);
    uint64_t count = chassis_read_varint(&r);
    size_t begin = bytes.len - chassis_reader_left(&r);
    if (r.bad || flags > FLAG_URGENT) {
        return CHASSIS_MALFORMED;
    }
    for (uint64_t i = 0; i < count; i++) {
        struct operation o;
        if (!decode(&r, &o) || o.n_records > OPERATIONS_RECORDS_MAX - out.n_records) {
            return CHASSIS_MALFORMED;
        }
        out.n_records += o.n_records;
    }
    out.urgent = flags == FLAG_URGENT;
    out.len = bytes.len - chassis_reader_left(&r);
    out.list = chassis_reader(chassis_view(bytes.data + begin, out.len - begin));
    out.body = r;
    *ret_reader = out;
    return 0;
}

int operations_check_body(const struct operations_reader *reader)
{
    struct chassis_reader r = reader->body;
    struct chassis_view body = chassis_read_bytes(&r, chassis_reader_left(&r));
    r = reader->body;
    for (uint32_t i = 0; i < reader->n_records && !r.bad; i++) {
        (void)chassis_read_bytes(&r, 2);
        (void)chassis_read_block(&r);
    }
    return r.bad || chassis_reader_left(&r) != 0 ||
                   chassis_crc32c(0, body.data, body.len) != reader->crc
               ? CHASSIS_MALFORMED
               : 0;
}

bool operations_next(struct operations_reader *r, struct operation *ret_operation)
{
    return chassis_reader_left(&r->list) != 0 && decode(&r->list, ret_operation);
}

struct chassis_journal_record operations_record(struct operations_reader *r,
                                                const struct operation *append, uint32_t i)
{
    struct chassis_view type = chassis_read_bytes(&r->body, 2);
    return (struct chassis_journal_record){.index = append->index + i,
                                           .term = append->term,
                                           .time_ns = append->time_ns,
                                           .type = type.len == 2 ? chassis_get_le16(type.data) : 0,
                                           .payload = chassis_read_block(&r->body)};
}
