/* The status and the body of an answer by REST, where the service has chosen them (<chassis/rest.h>).
 *
 * Threads: any.
 */
#ifndef CHASSIS_HTTP_PROTOCOLS_REST_ANSWER_H
#define CHASSIS_HTTP_PROTOCOLS_REST_ANSWER_H

#include "http/internal.h"

/* rest_answer.c */
/* Appends the JSON of a failure, of REST or any other request, and returns its status. `status` 0 =
 * that of its code. */
unsigned http_error_body(const struct http_exchange *x, const struct chassis_outcome *outcome,
                         unsigned status, struct chassis_buf *out);
/* The status of a call that ends with `code`, as its handler and its contract have it. Under the lock. */
unsigned http_call_status(const struct http_exchange *x, int code);

/* rest.c */
/* If the answer is a google.api.HttpBody: appends its data, sets its type, and returns true. */
bool http_rest_encode_raw(struct chassis_call *call, const void *message,
                          struct chassis_view encoded, struct chassis_buf *out);

#endif
