/* Statuses and error bodies of REST, for an API that somebody else has specified. gRPC, Connect and
 * JSON calls keep their own. See docs/reference/contracts.md.
 */
#ifndef CHASSIS_REST_H
#define CHASSIS_REST_H

#include <stddef.h>

#include <chassis/error.h>
#include <chassis/json.h>

#ifdef __cplusplus
extern "C" {
#endif

struct chassis;
struct chassis_call;

/* Before the answer: its status by REST, from 200 to 599. It replaces the method's option
 * http_status. If the call fails, only a status from 400 on counts. Other transports ignore it. */
void chassis_call_set_http_status(struct chassis_call *call, unsigned status);

/* A field that breaks a rule of the contract, or one of a detail google.rpc.BadRequest. */
struct chassis_field_violation {
    const char *field;  /* "user.email" */
    const char *text;   /* "has 0 characters, at least 1 is needed" */
    const char *reason; /* "STRING_MIN_LEN"; may be empty */
};

/* A failed request. It lives until the writer returns. */
struct chassis_failure {
    /* Its code is one of gRPC's: wrong JSON is CHASSIS_INVALID_ARGUMENT too. */
    const struct chassis_error *error;
    const struct chassis_field_violation *violations;
    size_t n_violations;
    unsigned status; /* the usual one, or that of chassis_call_set_http_status */
};

/* Fills the object `body`, and returns the HTTP status, from 400 to 599. With 0 the usual answer is
 * sent. It runs on any thread, and must neither block nor use a call. */
typedef unsigned (*chassis_rest_error_fn)(const struct chassis_failure *failure,
                                          struct chassis_json *body, void *data);
/* `write` answers each failed REST request, also one that is refused before its handler or has an
 * unknown path. */
void chassis_with_rest_errors(struct chassis *c, chassis_rest_error_fn write, void *data);

#ifdef __cplusplus
}
#endif

#endif
