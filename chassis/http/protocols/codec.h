/* The messages of a call in the form that its client has chosen: protobuf or JSON.
 *
 * Threads: those of the call.
 */
#ifndef CHASSIS_HTTP_CODEC_H
#define CHASSIS_HTTP_CODEC_H

#include "rpc/server.h"
#include "rpc/transport.h"

struct http_codec {
    const struct chassis_server_method *rpc;
    const struct chassis_type_registry *types;
    bool json;
    bool lenient; /* JSON may have unknown fields */
};

/* Appends an answer: `message` or, if it is NULL, `encoded`. */
int http_codec_encode(const struct http_codec *codec, const void *message, struct dead_stack dead,
                      struct chassis_view encoded, struct chassis_buf *out,
                      struct chassis_error *err);
/* Gives a request to the call. After a failure the caller rejects the call. */
int http_codec_deliver(const struct http_codec *codec, struct chassis_call *call,
                       struct chassis_view data, bool compressed, struct chassis_error *err);

static inline bool http_client_streams(const struct chassis_server_method *rpc)
{
    return rpc->method->kind == CHASSIS_CLIENT_STREAM || rpc->method->kind == CHASSIS_BIDI_STREAM;
}
/* The `dropped` of a struct rest_request. */
void http_codec_warn_of_dropped(const char *message, const char *field);

#endif
