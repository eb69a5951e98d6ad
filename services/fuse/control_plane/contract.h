/* Short names for the generated types of Fuse's two contracts, and encoding by hand.
 *
 * Threads: any. */
#ifndef FUSE_CONTROL_PLANE_CONTRACT_H
#define FUSE_CONTROL_PLANE_CONTRACT_H

#include "base/bytes.h"
#include "proto/new.h"
#include "proto/wire.h"

#define NET(name)          Core__ControlPlane__Networking__V1__##name
#define NET_INIT(name)     CORE__CONTROL_PLANE__NETWORKING__V1__##name##__INIT
#define ROUTING(name)      Draft__Routing__V1__##name
#define ROUTING_INIT(name) DRAFT__ROUTING__V1__##name##__INIT

#define NET_NEW(arena, name)                                                                       \
    chassis_message_new(arena, &core__control_plane__networking__v1__##name##__descriptor)
#define ROUTING_NEW(arena, name)                                                                   \
    chassis_message_new(arena, &draft__routing__v1__##name##__descriptor)

/* Appends a field that is a string, bytes or an encoded message. */
static inline void fuse_put_bytes(struct chassis_buf *out, uint32_t field,
                                  struct chassis_view bytes)
{
    wire_append_tag(out, field, WIRE_BYTES);
    chassis_buf_append_varint(out, bytes.len);
    chassis_buf_append_view(out, bytes);
}

#endif
