#include "rpc/bundle.h"

enum { GRPC_CODE_MAX = 16 };

atomic_bool rpc_bundles_are_on = true;
size_t rpc_bundle_calls_min = 2;

/* ---- calls ---- */

void rpc_bundle_write_call(struct chassis_buf *out, const struct rpc_bundle_call *call,
                           const struct rpc_bundle_call *before)
{
    chassis_buf_append_byte(out, (uint8_t)call->n_headers);
    for (size_t i = 0; i < call->n_headers; i++) {
        const struct rpc_bundle_header *h = &call->headers[i], *old = &before->headers[i];
        bool repeated = i < before->n_headers && chassis_view_eq(h->value, old->value) &&
                        chassis_view_eq(h->name, old->name);
        chassis_buf_append_byte(out, !repeated);
        if (!repeated) {
            chassis_buf_append_block(out, h->name);
            chassis_buf_append_block(out, h->value);
        }
    }
    chassis_buf_append_block(out, call->message);
}

bool rpc_bundle_read_call(struct chassis_reader *r, struct rpc_bundle_call *call)
{
    size_t n_before = call->n_headers, n = chassis_read_byte(r);
    if (n == 0 || n > RPC_BUNDLE_HEADERS_MAX) {
        return false;
    }
    for (size_t i = 0; i < n; i++) {
        struct rpc_bundle_header *h = &call->headers[i];
        h->repeated = chassis_read_byte(r) == 0;
        if (!h->repeated) {
            h->name = chassis_read_block(r);
            h->value = chassis_read_block(r);
        } else if (i >= n_before) {
            return false;
        }
    }
    call->n_headers = n;
    call->message = chassis_read_block(r);
    return !r->bad;
}

/* ---- heads ---- */

void rpc_bundle_write_head(struct chassis_buf *out, const struct rpc_bundle_head *head)
{
    const uint8_t start[] = {head->code, head->has_message};
    chassis_buf_append(out, start, sizeof start);
    chassis_buf_append_block(out, head->text);
}

void rpc_bundle_write_field(struct chassis_buf *out, bool is_trailer, struct chassis_view name,
                            struct chassis_view value)
{
    chassis_buf_append_byte(out, is_trailer);
    chassis_buf_append_block(out, name);
    chassis_buf_append_block(out, value);
}

static struct rpc_bundle_head read_start(struct chassis_reader *r)
{
    struct rpc_bundle_head head = {.code = chassis_read_byte(r)};
    head.has_message = chassis_read_byte(r) != 0;
    head.text = chassis_read_block(r);
    return head;
}

static struct rpc_bundle_head read_head(struct chassis_view head)
{
    struct chassis_reader r = chassis_reader(head);
    struct rpc_bundle_head result = read_start(&r);
    result.fields = chassis_read_bytes(&r, chassis_reader_left(&r));
    return result;
}

/* Returns whether the field is a trailer. */
static bool read_field(struct chassis_reader *r, struct chassis_view *ret_name,
                       struct chassis_view *ret_value)
{
    bool is_trailer = chassis_read_byte(r) != 0;
    *ret_name = chassis_read_block(r);
    *ret_value = chassis_read_block(r);
    return is_trailer;
}

bool rpc_bundle_find_field(struct chassis_view fields, bool is_trailer, size_t at,
                           struct chassis_view *ret_name, struct chassis_view *ret_value)
{
    for (struct chassis_reader r = chassis_reader(fields);
         !r.bad && chassis_reader_left(&r) != 0;) {
        if (read_field(&r, ret_name, ret_value) == is_trailer && at-- == 0) {
            return !r.bad;
        }
    }
    return false;
}

static bool check_head(struct chassis_view head)
{
    struct chassis_reader r = chassis_reader(head);
    struct chassis_view name, value;
    bool known = read_start(&r).code <= GRPC_CODE_MAX;
    while (!r.bad && chassis_reader_left(&r) != 0) {
        read_field(&r, &name, &value);
    }
    return known && !r.bad;
}

/* ---- pieces ---- */

void rpc_bundle_write_piece(struct chassis_buf *out, const struct rpc_bundle_piece *piece)
{
    chassis_buf_append_byte(out, piece->index);
    chassis_buf_append_block(out, piece->head);
    chassis_buf_append_varint(out, piece->size);
    chassis_buf_append_block(out, piece->bytes);
}

bool rpc_bundle_read_piece(struct chassis_reader *r, struct rpc_bundle_piece *ret_piece)
{
    ret_piece->index = chassis_read_byte(r);
    ret_piece->head = chassis_read_block(r);
    ret_piece->size = chassis_read_varint(r);
    ret_piece->bytes = chassis_read_block(r);
    return !r->bad && ret_piece->index < RPC_BUNDLE_CALLS_MAX &&
           ret_piece->bytes.len <= ret_piece->size &&
           (ret_piece->head.len == 0 || check_head(ret_piece->head));
}

bool rpc_bundle_add_piece(struct rpc_bundle_answer *a, const struct rpc_bundle_piece *piece)
{
    if (piece->head.len != 0) {
        chassis_buf_clear(&a->bytes);
        chassis_buf_reserve(&a->bytes, piece->head.len + piece->size);
        chassis_buf_append_view(&a->bytes, piece->head);
        a->head_len = piece->head.len;
    }
    if (a->head_len == 0 || a->bytes.len - a->head_len + piece->bytes.len > piece->size) {
        return false;
    }
    chassis_buf_append_view(&a->bytes, piece->bytes);
    a->is_whole = a->bytes.len - a->head_len == piece->size;
    if (a->is_whole) {
        a->head = read_head(chassis_view(a->bytes.data, a->head_len));
        a->message = chassis_view(a->bytes.data + a->head_len, piece->size);
    }
    return true;
}
