#include "http/lines/reply.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/base64.h"
#include "base/bytes.h"
#include "base/view.h"
#include "http/lines/lines.h"
#include "http/protocols/connect.h"
#include "http/protocols/gzip.h"
#include "rpc/transport.h"

enum {
    METADATA_BYTES = 256 << 10, /* as for the core's channels */
    FIELD_BYTES = 32,           /* that each counts besides (RFC 9113, 6.5.2) */
};

struct field {
    uint32_t at, name_len, value_len;
};

static size_t count_fields(const struct line_reply *r)
{
    return r->fields.len / sizeof(struct field);
}

void line_reply_fail(struct line_reply *r, int code, enum rpc_origin origin, const char *format,
                     ...)
{
    char text[160];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    chassis_buf_clear(&r->text);
    chassis_buf_append_str(&r->text, text);
    chassis_buf_fini(&r->body);
    r->has_message = false;
    r->code = code;
    r->origin = count_fields(r) != 0 ? RPC_ANSWERED : origin;
}

void line_reply_fini(struct line_reply *r)
{
    chassis_buf_fini(&r->text);
    chassis_buf_fini(&r->body);
    chassis_buf_fini(&r->fields);
    chassis_buf_fini(&r->bytes);
}

/* ---- metadata ---- */

/* Decodes the escapes. A malformed one stays as it is. */
static void set_text(struct line_reply *r, struct chassis_view text)
{
    chassis_buf_clear(&r->text);
    for (size_t i = 0; i < text.len; i++) {
        uint8_t byte = text.data[i];
        if (byte == '%' && i + 2 < text.len && isxdigit(text.data[i + 1]) &&
            isxdigit(text.data[i + 2])) {
            const char digits[] = {(char)text.data[i + 1], (char)text.data[i + 2], '\0'};
            byte = (uint8_t)strtoul(digits, NULL, 16);
            i += 2;
        }
        chassis_buf_append_byte(&r->text, byte);
    }
}

/* Takes a field of the protocol, which callers do not see. False for any other. */
static bool take_own_field(struct line_reply *r, struct chassis_view name,
                           struct chassis_view value)
{
    uint64_t number = 0;
    if (chassis_view_is(name, ":status")) {
        r->http_status = chassis_view_decimal(value, 999, &number) ? (unsigned)number : 0;
    } else if (chassis_view_is(name, "grpc-status")) {
        r->has_status = true;
        r->code = chassis_view_decimal(value, INT32_MAX, &number)
                      ? chassis_status_from_grpc((int)number)
                      : CHASSIS_UNKNOWN;
    } else if (chassis_view_is(name, "grpc-message")) {
        set_text(r, value);
    } else if (chassis_view_is(name, "grpc-encoding")) {
        r->is_encoded = chassis_view_is(value, "gzip") || chassis_view_is(value, "deflate");
    } else {
        return chassis_view_is(name, "content-type") ||
               chassis_view_is(name, "grpc-accept-encoding");
    }
    return true;
}

static void extend_last_value(struct line_reply *r, struct chassis_view piece)
{
    struct field f;
    uint8_t *last = r->fields.data + r->fields.len - sizeof f;
    memcpy(&f, last, sizeof f);
    size_t value_at = f.at + f.name_len;
    bool is_binary = f.name_len >= 4 && memcmp(r->bytes.data + value_at - 4, "-bin", 4) == 0;
    if (!is_binary || !base64_decode(piece, BASE64_LENIENT, &r->bytes)) {
        chassis_buf_append_view(&r->bytes, piece);
    }
    f.value_len = (uint32_t)(r->bytes.len - value_at);
    memcpy(last, &f, sizeof f);
}

bool line_reply_add_field(struct line_reply *r, bool is_trailer, struct chassis_view name,
                          struct chassis_view value)
{
    size_t used = r->bytes.len + r->text.len + (count_fields(r) + 1) * FIELD_BYTES;
    if (used + name.len + value.len > METADATA_BYTES) {
        line_reply_fail(r, CHASSIS_RESOURCE_EXHAUSTED, RPC_BARE,
                        "received metadata size exceeds limit");
        return false;
    }
    r->has_head = true;
    if (take_own_field(r, name, value)) {
        return true;
    }
    if (!chassis_view_is(name, HTTP_LINE_REST_FIELD) || count_fields(r) == 0) {
        struct field f = {.at = (uint32_t)r->bytes.len, .name_len = (uint32_t)name.len};
        chassis_buf_append_view(&r->bytes, name);
        r->n_headers += !is_trailer && r->n_headers == count_fields(r);
        chassis_buf_append(&r->fields, &f, sizeof f);
    }
    extend_last_value(r, value);
    return true;
}

bool line_reply_get_field(const struct line_reply *r, enum rpc_part part, size_t at,
                          struct chassis_view *ret_name, struct chassis_view *ret_value)
{
    struct field f;
    size_t first = part == RPC_HEADERS ? 0 : r->n_headers;
    if (first + at >= (part == RPC_HEADERS ? r->n_headers : count_fields(r))) {
        return false;
    }
    memcpy(&f, r->fields.data + (first + at) * sizeof f, sizeof f);
    const uint8_t *bytes = r->bytes.len != 0 ? r->bytes.data + f.at : (const uint8_t *)"";
    *ret_name = chassis_view(bytes, f.name_len);
    *ret_value = chassis_view(bytes + f.name_len, f.value_len);
    return true;
}

/* ---- the message ---- */

/* With its envelope, which has arrived. */
static uint64_t get_announced_bytes(const struct line_reply *r)
{
    return CONNECT_ENVELOPE_HEAD + (uint64_t)chassis_get_be32(r->body.data + 1);
}

bool line_reply_add_data(struct line_reply *r, struct chassis_view data)
{
    if (r->http_status != 200) { /* it is no message */
        return true;
    }
    chassis_buf_append_view(&r->body, data);
    if (r->body.len < CONNECT_ENVELOPE_HEAD) {
        return true;
    }
    uint64_t len = get_announced_bytes(r) - CONNECT_ENVELOPE_HEAD;
    if (len > r->message_bytes_max) {
        line_reply_fail(r, CHASSIS_RESOURCE_EXHAUSTED, RPC_BARE,
                        "Received message larger than max (%llu vs. %zu)", (unsigned long long)len,
                        r->message_bytes_max);
        return false;
    }
    if (r->body.len > get_announced_bytes(r)) {
        line_reply_fail(r, CHASSIS_INTERNAL, RPC_BARE, "the server sent more than one message");
        return false;
    }
    return true;
}

static struct chassis_view view_message(const struct line_reply *r)
{
    return chassis_view(r->body.data + CONNECT_ENVELOPE_HEAD, r->body.len - CONNECT_ENVELOPE_HEAD);
}

static void inflate_message(struct line_reply *r)
{
    struct chassis_buf message = {0};
    int rc = r->is_encoded && r->body.data[0] == CONNECT_COMPRESSED
                 ? http_inflate(view_message(r), r->message_bytes_max, &message, NULL)
                 : CHASSIS_INVALID_ARGUMENT;
    if (rc == 0) {
        r->body.len = CONNECT_ENVELOPE_HEAD;
        chassis_buf_append_view(&r->body, chassis_buf_view(&message));
    }
    chassis_buf_fini(&message);
    if (rc == CHASSIS_RESOURCE_EXHAUSTED) {
        line_reply_fail(r, rc, RPC_BARE, "Received message larger than max (%zu) when inflated",
                        r->message_bytes_max);
    } else if (rc != 0) {
        line_reply_fail(r, CHASSIS_INTERNAL, RPC_BARE, "the server's message cannot be inflated");
    }
}

/* By gRPC's http-grpc-status-mapping.md. */
static int map_http_status(unsigned status)
{
    switch (status) {
    case 400:
        return CHASSIS_INTERNAL;
    case 401:
        return CHASSIS_UNAUTHENTICATED;
    case 403:
        return CHASSIS_PERMISSION_DENIED;
    case 404:
        return CHASSIS_UNIMPLEMENTED;
    case 429:
    case 502:
    case 503:
    case 504:
        return CHASSIS_UNAVAILABLE;
    default:
        return CHASSIS_UNKNOWN;
    }
}

void line_reply_end(struct line_reply *r)
{
    r->origin = count_fields(r) != 0 ? RPC_ANSWERED : RPC_BARE;
    r->has_message = r->body.len >= CONNECT_ENVELOPE_HEAD && r->body.len == get_announced_bytes(r);
    if (!r->has_status && r->http_status != 200) {
        line_reply_fail(r, map_http_status(r->http_status), RPC_BARE,
                        "Received http2 header with status: %u", r->http_status);
    } else if (!r->has_status) {
        line_reply_fail(r, CHASSIS_UNKNOWN, RPC_BARE, "No status received");
    } else if (r->code == 0 && r->body.len != 0 && !r->has_message) {
        line_reply_fail(r, CHASSIS_INTERNAL, RPC_BARE, "the server's message is cut off");
    } else if (r->has_message && r->body.data[0] != 0) {
        inflate_message(r);
    }
}

bool line_reply_get_message(const struct line_reply *r, struct chassis_view *ret_message)
{
    if (r->has_message) {
        *ret_message = view_message(r);
    }
    return r->has_message;
}

struct rpc_status line_reply_get_status(const struct line_reply *r)
{
    return (struct rpc_status){
        r->code, r->origin, r->text.len != 0 ? chassis_buf_view(&r->text) : chassis_view_str("")};
}
