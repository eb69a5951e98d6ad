/* Messages from the parts of a REST request, and the JSON of their answers (google/api/http.proto).
 *
 * Invariants: a field in the path has the path's value, whatever the body says. A parameter that
 * has no effect is an error, unless it is unknown and the style ignores those.
 * Threads: any.
 */
#ifndef CHASSIS_PROTO_REST_H
#define CHASSIS_PROTO_REST_H

#include <chassis/contract.h>

#include "proto/message.h"
#include "proto/template.h"

struct rest_request {
    const struct chassis_rest_binding *binding;
    const struct path_template *pattern; /* of the binding; it matches `path`. NULL = no path */
    struct chassis_view path, query;     /* as they were sent, without the '?' */
    struct chassis_view body;            /* JSON, or empty */
    unsigned style;
    const struct chassis_update *update; /* of the method; may be NULL */
    const char *content_type;            /* of the body; may be NULL */
    /* Is told of a member of a partial update that changes nothing. May be NULL. */
    void (*dropped)(const char *message, const char *field);
};

/* Appends the encoded message. Errors are of CHASSIS_CLASS_CALLER and name the parameter. */
int rest_read(const ProtobufCMessageDescriptor *type, const struct rest_request *request,
              const struct chassis_type_registry *types, struct chassis_arena *scratch,
              struct chassis_buf *out, struct chassis_error *err);
/* Whether a body is a google.api.HttpBody. `name` is a field of `type`; else it is all of `type`. */
bool rest_is_raw(const ProtobufCMessageDescriptor *type, const char *name);
struct rest_raw_body {
    struct chassis_view content_type, data;
};
/* Such a body within an encoded message. */
struct rest_raw_body rest_raw_body(const ProtobufCMessageDescriptor *type, const char *name,
                                   struct chassis_view encoded);
/* Whether HTTP forbids a body with this status. */
static inline bool rest_has_no_body(unsigned status)
{
    return status == 204 || status == 205 || status == 304;
}
/* Replaces `json`, a printed message of `type`, by the value of one field. */
void rest_keep_field(const ProtobufCMessageDescriptor *type, const char *name, unsigned style,
                     struct chassis_buf *json);

#endif
