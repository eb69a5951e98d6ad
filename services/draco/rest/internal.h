/* What the routes share.
 *
 * Threads: /execution runs on the loop, the others on workers.
 * Ownership: everything is in the call's answer arena.
 */
#ifndef DRACO_REST_INTERNAL_H
#define DRACO_REST_INTERNAL_H

#include "draco/json/json.h"
#include "draco/rest/path.h"
#include "draco/rpc/authenticate.h"
#include "draco/rpc/warnings.h"
#include "extension/proto.h"

/* The state of a call. One of /execution uses only the first two members and the warnings. */
struct rest_state {
    struct chassis_call *call;
    struct chassis_arena *arena;
    const struct draco_caller *caller;
    const char *base_url;
    struct draco_catalog_path path;
    enum rest_level level;
    EXT(SearchRequest) search;
    struct replica_step step;
    unsigned status;
    struct chassis_buf out;
    struct draco_warnings warnings; /* they go out with the answer */
    bool names;                     /* the call gives an extension its name */
    int (*print)(struct chassis_txn *txn, void *state, struct chassis_error *err);
};

/* NULL: the caller has none of the roles, and the call has ended. */
struct rest_state *rest_begin(struct chassis_call *call, unsigned roles);
/* For a call that needs no more of the state than its warnings. */
struct rest_state *rest_state_new(struct chassis_call *call);
/* Parse a body. What is ignored of it becomes a warning. */
int rest_parse(struct chassis_call *call, const ProtobufCMessageDescriptor *type,
               struct chassis_view body, void *ret_message, struct chassis_error *err);
/* Run the state's `print` on this instance's store, and answer with `out` or the error. */
void rest_print(struct chassis_call *call);
/* A new URL: the base, `prefix`, and the path up to `level`. */
const char *rest_url(const struct rest_state *s, const char *prefix,
                     const struct draco_catalog_path *path, enum rest_level level);

const char *rest_base_url(struct chassis_call *call);
/* These three end the call. The JSON is freed. Status 0 is the one that stands for the error. */
void rest_answer(struct chassis_call *call, unsigned status, struct chassis_buf *json);
void rest_fail(struct chassis_call *call, unsigned status, const struct chassis_error *err);
/* 405 with the methods that are `allowed`, or 404 if that is NULL. */
void rest_no_route(struct chassis_call *call, const char *allowed);

void rest_catalog(struct chassis_call *call, const struct chassis_http_request *request);
void rest_extensions(struct chassis_call *call, const struct chassis_http_request *request);
void rest_execution(struct chassis_call *call, const struct chassis_http_request *request);

#endif
