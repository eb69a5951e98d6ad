/* The status and the body of an answer by REST (<chassis/rest.h>), and the frames of its streams.
 *
 * Threads: any.
 */
#ifndef CHASSIS_HTTP_PROTOCOLS_REST_ANSWER_H
#define CHASSIS_HTTP_PROTOCOLS_REST_ANSWER_H

#include "http/internal.h"
#include "proto/rest.h"

struct http_rest {
    const struct chassis_rest_binding *binding;
    const struct chassis_server_method *rpc;
    struct path_template pattern;
    size_t prefix_len;              /* of its literal beginning */
    bool raw_request, raw_response; /* the body is a google.api.HttpBody */
};

/* Appends the JSON or the page of a failure, of REST or any other request, and returns its status. `status` 0 =
 * that of its code. */
unsigned http_error_body(struct http_exchange *x, const struct chassis_outcome *outcome,
                         unsigned status, struct chassis_buf *out);
/* The status of a call that ends with `code`, as its handler and its contract have it. Under the lock. */
unsigned http_call_status(const struct http_exchange *x, int code);

/* Cuts a printed answer down to the binding's response_body, if there is one. */
void http_rest_select(const struct http_exchange *x, struct chassis_buf *json);
const char *http_rest_pattern(const struct http_exchange *x);
void http_rest_stream_headers(struct http_exchange *x);
void http_rest_frame(const struct http_exchange *x, struct chassis_view json,
                     struct chassis_buf *out);
void http_rest_end_stream(struct http_exchange *x, const struct chassis_outcome *outcome,
                          struct chassis_buf *out);
/* If the answer is a google.api.HttpBody: appends its data, sets its type, and returns true. */
bool http_rest_encode_raw(struct chassis_call *call, const void *message,
                          struct chassis_view encoded, struct chassis_buf *out);

#endif
