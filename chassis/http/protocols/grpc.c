#include "http/protocols/grpc.h"

#include <stdio.h>

#include <chassis/executor.h>

#include "base/view.h"
#include "http/pairs.h"

bool http_grpc_parse_timeout(const char *text, uint64_t *ret_ns)
{
    static const char units[] = "HMSmun";
    static const uint64_t unit_ns[] = {3600 * CHASSIS_NS_PER_S,
                                       60 * CHASSIS_NS_PER_S,
                                       CHASSIS_NS_PER_S,
                                       CHASSIS_NS_PER_MS,
                                       1000,
                                       1};
    const uint64_t year_ns = 365 * 86400 * CHASSIS_NS_PER_S;
    size_t len = strlen(text);
    const char *unit = len >= 2 ? strchr(units, text[len - 1]) : NULL;
    uint64_t n;
    /* gRPC's own server takes nine digits, so some clients send them. */
    if (unit == NULL || !chassis_view_decimal(chassis_view(text, len - 1), 1000000000, &n)) {
        return false;
    }
    *ret_ns = n > year_ns / unit_ns[unit - units] ? UINT64_MAX : n * unit_ns[unit - units];
    return true;
}

/* A header cannot begin or end with a space, so those are encoded too. */
static void percent_encode(const char *text, struct chassis_buf *out)
{
    for (const char *at = text; *at != '\0'; at++) {
        uint8_t c = (uint8_t)*at;
        if (c < ' ' || c > '~' || c == '%' || (c == ' ' && (at == text || at[1] == '\0'))) {
            chassis_buf_printf(out, "%%%02X", c);
        } else {
            chassis_buf_append_byte(out, c);
        }
    }
}

void http_grpc_status(const struct chassis_outcome *outcome, struct chassis_buf *pairs)
{
    char code[12];
    snprintf(code, sizeof code, "%d", chassis_status_to_grpc(outcome->code));
    http_pairs_add(pairs, "grpc-status", code);
    if (outcome->text != NULL && outcome->text[0] != '\0') {
        chassis_buf_append(pairs, "grpc-message", sizeof "grpc-message");
        percent_encode(outcome->text, pairs);
        chassis_buf_append_byte(pairs, '\0');
    }
    http_pairs_add_metadata(pairs, "", outcome->trailers, outcome->n_trailers);
    if (outcome->status_bin.len != 0) {
        const struct chassis_pair details = {"grpc-status-details-bin", outcome->status_bin};
        http_pairs_add_metadata(pairs, "", &details, 1);
    }
}

void http_grpc_web_status(const struct chassis_outcome *outcome, struct chassis_buf *out)
{
    struct chassis_buf pairs = {0};
    const char *name, *value;
    http_grpc_status(outcome, &pairs);
    for (size_t at = 0; http_pairs_next(&pairs, &at, &name, &value);) {
        chassis_buf_printf(out, "%s: %s\r\n", name, value);
    }
    chassis_buf_fini(&pairs);
}

bool http_grpc_web_decode(struct chassis_buf *body)
{
    struct chassis_buf bytes = {0};
    bool ok = true;
    for (size_t begin = 0, end = 0; ok && begin < body->len; begin = end) {
        const uint8_t *padding = memchr(body->data + begin, '=', body->len - begin);
        end = padding != NULL ? (size_t)(padding - body->data) : body->len;
        while (end < body->len && body->data[end] == '=') {
            end++;
        }
        ok = base64_decode(chassis_view(body->data + begin, end - begin), BASE64_LENIENT, &bytes);
    }
    chassis_buf_fini(body);
    *body = bytes;
    return ok;
}
