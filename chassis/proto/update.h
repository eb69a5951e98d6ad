/* Partial updates (AIP-134). The chassis reaches them through the table in a method's
 * struct chassis_update, so a service without one does not link them.
 *
 * Threads: any.
 */
#ifndef CHASSIS_PROTO_UPDATE_H
#define CHASSIS_PROTO_UPDATE_H

#include <chassis/contract.h>

#include "proto/message.h"

struct chassis_update_ops {
    /* Append the mask as a field of the encoded request: of paths with commas between them, or of the
     * body of a PATCH. */
    void (*write_mask)(const struct chassis_update *update, const char *paths,
                       struct chassis_buf *out);
    int (*derive_mask)(const struct chassis_update *update,
                       const ProtobufCMessageDescriptor *request, struct chassis_view body,
                       unsigned style, struct chassis_buf *out, struct chassis_error *err);
    /* A field that the JSON of the resource has, and that the `encoded` request without a mask does
     * not change. NULL if there is none. */
    const char *(*find_dropped)(const struct chassis_update *update,
                                const ProtobufCMessageDescriptor *request, struct chassis_view json,
                                unsigned style, struct chassis_view encoded);
    /* In the place of validate_message. Afterwards the request has a resource, and a mask with the
     * names of the contract and without "*". Both live in `arena`. */
    int (*admit)(const struct chassis_method *method, ProtobufCMessage *request,
                 struct chassis_arena *arena, struct chassis_buf *bad_request,
                 struct chassis_error *err);
};

/* As chassis_apply_update, for a request that was admitted. `arena` has no limit. */
int update_apply(const struct chassis_method *method, const ProtobufCMessage *request,
                 ProtobufCMessage *resource, struct chassis_arena *arena,
                 struct chassis_error *err);

#endif
