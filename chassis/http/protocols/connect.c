#include "http/protocols/connect.h"

#include "base/base64.h"
#include "base/bytes.h"
#include "base/json_text.h"
#include "base/utf8.h"
#include "base/view.h"
#include "base/wire.h"

static const struct {
    const char *text;
    struct connect_request form;
} content_types[] = {
    {"application/json", {.json = true}},
    {"application/proto", {.json = false}},
    {"application/connect+json", {.json = true, .stream = true}},
    {"application/connect+proto", {.stream = true}},
    {"application/grpc-web+json", {.json = true, .stream = true, .web = true}},
    {"application/grpc-web+proto", {.stream = true, .web = true}},
    {"application/grpc-web-text+json", {.json = true, .stream = true, .web = true, .text = true}},
    {"application/grpc-web-text+proto", {.stream = true, .web = true, .text = true}},
    {"application/grpc-web", {.stream = true, .web = true}},
    {"application/grpc-web-text", {.stream = true, .web = true, .text = true}},
};

bool connect_parse_content_type(const char *text, struct connect_request *ret_request)
{
    if (text == NULL) {
        return false;
    }
    size_t len = strcspn(text, "; ");
    for (size_t i = 0; i < sizeof content_types / sizeof content_types[0]; i++) {
        if (chassis_view_is_nocase(chassis_view(text, len), content_types[i].text)) {
            *ret_request = content_types[i].form;
            ret_request->text_answer = ret_request->text;
            return true;
        }
    }
    return false;
}

const char *connect_content_type(const struct connect_request *request)
{
    size_t first = request->text_answer ? 6 : request->web ? 4 : request->stream ? 2 : 0;
    return content_types[first + (request->json ? 0 : 1)].text;
}

bool connect_parse_timeout(const char *text, uint64_t *ret_ms)
{
    return strlen(text) <= 10 && chassis_view_decimal(chassis_view_str(text), UINT64_MAX, ret_ms);
}

/* By gRPC number: Connect's name and its HTTP status. */
static const struct {
    const char *name;
    unsigned status;
} codes[] = {
    {"ok", 200},
    {"canceled", 499},
    {"unknown", 500},
    {"invalid_argument", 400},
    {"deadline_exceeded", 504},
    {"not_found", 404},
    {"already_exists", 409},
    {"permission_denied", 403},
    {"resource_exhausted", 429},
    {"failed_precondition", 400},
    {"aborted", 409},
    {"out_of_range", 400},
    {"unimplemented", 501},
    {"internal", 500},
    {"unavailable", 503},
    {"data_loss", 500},
    {"unauthenticated", 401},
};

const char *connect_code(int status)
{
    return codes[chassis_status_to_grpc(status)].name;
}

unsigned connect_http_status(int status)
{
    return codes[chassis_status_to_grpc(status)].status;
}

/* Connect's member "debug" is a detail as JSON, for clients without a protobuf library. */
static void debug_bad_request(struct chassis_view encoded, struct chassis_buf *out)
{
    static const char *const names[] = {"field", "description", "reason"};
    struct chassis_reader all = chassis_reader(encoded);
    chassis_buf_append_str(out, ",\"debug\":{\"fieldViolations\":[");
    for (struct wire_field violation; wire_read(&all, &violation);) {
        struct chassis_reader one = chassis_reader(violation.bytes);
        text_print_comma(out);
        chassis_buf_append_byte(out, '{');
        for (struct wire_field part; wire_read(&one, &part);) {
            if (part.number <= 3 && chassis_utf8_valid(part.bytes)) {
                text_print_key(chassis_view_str(names[part.number - 1]), out);
                text_print_string(part.bytes, out);
            }
        }
        chassis_buf_append_byte(out, '}');
    }
    chassis_buf_append_str(out, "]}");
}

void connect_error_json(int status, const char *text, const struct chassis_status_detail *details,
                        size_t n_details, struct chassis_buf *out)
{
    static const char prefix[] = "type.googleapis.com/";
    chassis_buf_printf(out, "{\"code\":\"%s\"", connect_code(status));
    if (text != NULL && text[0] != '\0') {
        chassis_buf_append_str(out, ",\"message\":");
        connect_json_string(text, out);
    }
    for (size_t i = 0; i < n_details; i++) {
        const char *type = details[i].type_url;
        if (strncmp(type, prefix, sizeof prefix - 1) == 0) {
            type += sizeof prefix - 1;
        }
        chassis_buf_append_str(out, i == 0 ? ",\"details\":[{\"type\":" : ",{\"type\":");
        connect_json_string(type, out);
        chassis_buf_append_str(out, ",\"value\":\"");
        base64_encode(details[i].value, BASE64_UNPADDED, out);
        chassis_buf_append_byte(out, '"');
        if (strcmp(type, "google.rpc.BadRequest") == 0) {
            debug_bad_request(details[i].value, out);
        }
        chassis_buf_append_byte(out, '}');
    }
    chassis_buf_append_str(out, n_details != 0 ? "]}" : "}");
}

void connect_envelope(uint8_t flags, struct chassis_view data, struct chassis_buf *out)
{
    uint8_t head[CONNECT_ENVELOPE_HEAD] = {flags};
    chassis_put_be32(head + 1, (uint32_t)data.len);
    chassis_buf_append(out, head, sizeof head);
    chassis_buf_append_view(out, data);
}

int connect_check_flags(uint8_t flags, bool may_be_compressed, struct chassis_error *err)
{
    if ((flags & CONNECT_COMPRESSED) != 0 && !may_be_compressed) {
        return chassis_error_set(err, CHASSIS_INTERNAL,
                                 "a message is compressed, and no header names its encoding");
    }
    if ((flags & ~CONNECT_COMPRESSED) != 0) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "a request's message has the flags 0 or 1, not %u", flags);
    }
    return 0;
}

int connect_open_envelope(struct chassis_view body, struct chassis_view *ret_message,
                          struct chassis_error *err)
{
    if (body.len == 0) {
        return chassis_error_set(err, CHASSIS_UNIMPLEMENTED,
                                 "this method takes exactly one message: none came");
    }
    uint32_t len = body.len >= CONNECT_ENVELOPE_HEAD ? chassis_get_be32(body.data + 1) : 0;
    if (body.len < CONNECT_ENVELOPE_HEAD || len > body.len - CONNECT_ENVELOPE_HEAD) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "the request ends within a message: %zu bytes came", body.len);
    }
    if (len != body.len - CONNECT_ENVELOPE_HEAD) {
        return chassis_error_set(err, CHASSIS_UNIMPLEMENTED,
                                 "this method takes exactly one message: more came");
    }
    *ret_message = chassis_view(body.data + CONNECT_ENVELOPE_HEAD, len);
    return 0;
}

int connect_base64_decode(struct chassis_view text, struct chassis_buf *out)
{
    while (text.len != 0 && text.data[text.len - 1] == '=') {
        text.len--;
    }
    return base64_decode(text, BASE64_LENIENT, out) ? 0 : CHASSIS_MALFORMED;
}

/* What is no UTF-8 is shown as \xNN, as chassis_utf8_show has it. */
void connect_json_string(const char *text, struct chassis_buf *out)
{
    chassis_buf_append_byte(out, '"');
    for (const uint8_t *p = (const uint8_t *)text; *p != '\0';) {
        size_t len = chassis_utf8_len(p, strnlen((const char *)p, 4));
        if (len == 0) {
            chassis_buf_printf(out, "\\\\x%02x", *p++);
            continue;
        }
        if (*p == '"' || *p == '\\') {
            chassis_buf_append_byte(out, '\\');
        }
        if (*p < 0x20) {
            chassis_buf_printf(out, "\\u%04x", *p);
        } else {
            chassis_buf_append(out, p, len);
        }
        p += len;
    }
    chassis_buf_append_byte(out, '"');
}
