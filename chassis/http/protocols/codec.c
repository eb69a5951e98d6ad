#include "http/protocols/codec.h"

#include <stdio.h>

#include <chassis/contract.h>

#include "http/protocols/gzip.h"
#include "log/mistake.h"
#include "proto/budget.h"
#include "proto/json_print.h"
#include "proto/message.h"
#include "proto/rest.h"
#include "proto/schema.h"

static int print_encoded(const struct http_codec *codec, struct chassis_view encoded,
                         struct chassis_buf *out, struct chassis_error *err)
{
    const struct chassis_message_type *type = codec->rpc->method->response;
    if (type == NULL) {
        return chassis_error_set(err, CHASSIS_UNIMPLEMENTED,
                                 "this method's answer has no JSON form: use application/proto");
    }
    static const struct chassis_decode_limits wide = {.fields_max = CHASSIS_ANSWER_FIELDS_MAX};
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, budget_for_decoding(encoded.len));
    ProtobufCMessage *message;
    int rc = chassis_message_decode(chassis_message_descriptor(type), encoded, &wide, &arena,
                                    &message, err);
    if (rc == 0) {
        rc = chassis_json_print_styled(message, codec->types, codec->rpc->method->json, out, err);
    }
    chassis_arena_fini(&arena);
    return rc;
}

int http_codec_encode(const struct http_codec *codec, const void *message, struct dead_stack dead,
                      struct chassis_view encoded, struct chassis_buf *out,
                      struct chassis_error *err)
{
    if (codec->json) {
        return message != NULL ? json_check_and_print(message, dead, codec->types,
                                                      codec->rpc->method->json, out, err)
                               : print_encoded(codec, encoded, out, err);
    }
    if (message != NULL) {
        chassis_message_encode(message, out);
    } else {
        chassis_buf_append_view(out, encoded);
    }
    return 0;
}

static int parse(const struct http_codec *codec, struct chassis_view json,
                 struct chassis_arena *arena, ProtobufCMessage **ret_message,
                 struct chassis_error *err)
{
    const struct chassis_message_type *type = codec->rpc->method->request;
    if (type == NULL) {
        return chassis_error_set(err, CHASSIS_UNIMPLEMENTED,
                                 "this method takes raw bytes: use application/proto");
    }
    unsigned style = codec->rpc->method->json | (codec->lenient ? CHASSIS_STYLE_IGNORE_UNKNOWN : 0);
    style |= codec->rpc->method->update != NULL ? SCHEMA_STYLE_UPDATE : 0;
    return chassis_json_parse(chassis_message_descriptor(type), json, codec->types, style, arena,
                              ret_message, err);
}

/* The messages of a stream must not pile up in the call's arena, so they are passed on encoded. */
static int deliver_encoded(const struct http_codec *codec, struct chassis_call *call,
                           struct chassis_view json, struct chassis_error *err)
{
    struct chassis_arena arena;
    struct chassis_buf encoded = {0};
    ProtobufCMessage *message = NULL;
    chassis_arena_init(&arena, NULL, 0, budget_for_decoding(json.len));
    int rc = parse(codec, json, &arena, &message, err);
    if (rc == 0) {
        chassis_message_encode(message, &encoded);
        chassis_call_deliver(call, chassis_buf_view(&encoded));
    }
    chassis_arena_fini(&arena);
    chassis_buf_fini(&encoded);
    return rc;
}

void http_codec_warn_of_dropped(const char *message, const char *field)
{
    char name[256];
    snprintf(name, sizeof name, "%s in %s", field, message);
    log_mistake(
        "a partial update without a mask has dropped a member that is false, 0, empty or null: "
        "give the service the option mask_from_body",
        "field", name);
}

/* JSON that no generated client has written: its members may be the mask, as by REST. */
static int deliver_update(const struct http_codec *codec, struct chassis_call *call,
                          struct chassis_view json, struct chassis_error *err)
{
    static const struct chassis_rest_binding whole = {"POST", "", "*", ""};
    const struct chassis_method *m = codec->rpc->method;
    const struct rest_request request = {.binding = &whole,
                                         .body = json,
                                         .style = m->json,
                                         .update = m->update,
                                         .dropped = http_codec_warn_of_dropped};
    struct chassis_buf encoded = {0};
    int rc = rest_read(chassis_message_descriptor(m->request), &request, codec->types,
                       chassis_call_arena(call), &encoded, err);
    if (rc == 0) {
        chassis_call_deliver(call, chassis_buf_view(&encoded));
    }
    chassis_buf_fini(&encoded);
    return rc;
}

static int deliver(const struct http_codec *codec, struct chassis_call *call,
                   struct chassis_view data, struct chassis_error *err)
{
    if (!codec->json) {
        chassis_call_deliver(call, data);
        return 0;
    }
    data = data.len != 0 ? data : chassis_view_str("{}");
    if (codec->rpc->method->update != NULL && !codec->lenient) {
        return deliver_update(codec, call, data, err);
    }
    if (http_client_streams(codec->rpc)) {
        return deliver_encoded(codec, call, data, err);
    }
    ProtobufCMessage *message = NULL;
    int rc = parse(codec, data, chassis_call_arena(call), &message, err);
    if (rc == 0) {
        chassis_call_deliver_message(call, message, data.len);
    }
    return rc;
}

int http_codec_deliver(const struct http_codec *codec, struct chassis_call *call,
                       struct chassis_view data, bool compressed, struct chassis_error *err)
{
    if (chassis_call_ended(call)) { /* a refused caller gets no work done */
        return 0;
    }
    if (!compressed || data.len == 0) {
        return deliver(codec, call, data, err);
    }
    struct chassis_buf plain = {0};
    int rc = http_inflate(data, codec->rpc->request_bytes_max, &plain, err);
    rc = rc == 0 ? deliver(codec, call, chassis_buf_view(&plain), err) : rc;
    chassis_buf_fini(&plain);
    return rc;
}
