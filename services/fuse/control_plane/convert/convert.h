/* Converts between Route messages and struct fuse_route. This is the boundary of protobuf.
 *
 * A record from another Fuse or the original implementation is accepted unchanged if it is within
 * the limits. Mistakes are reported as problems, with the field path that users know.
 *
 * Invariants: equal routes have equal encodings. Decoding a route's encoding gives the same route,
 * without an error.
 * Threads: any. */
#ifndef FUSE_CONTROL_PLANE_CONVERT_H
#define FUSE_CONTROL_PLANE_CONVERT_H

#include <chassis/arena.h>

#include "core/control_plane/networking/v1/networking.pb-c.h"
#include "fuse/control_plane/route.h"
#include "fuse/control_plane/checks/validate.h"

enum { FUSE_ROUTE_BYTES_MAX = 256 * 1024 };

/* Defaults for missing fields. "" or NULL = no default, so the missing field is an error. */
struct fuse_route_defaults {
    const char *name;    /* for a route without a name */
    const char *service; /* for a route without target and endpoint */
};
/* Returns NULL if `problems` has an error. Warnings are possible either way. `defaults` may be
 * NULL. The route's encoded form includes the defaults. */
struct fuse_route *fuse_route_of_message(const Core__ControlPlane__Networking__V1__Route *message,
                                         const struct fuse_route_defaults *defaults,
                                         struct fuse_problems *problems);
/* The same from a record's bytes (an encoded Route). */
struct fuse_route *fuse_route_of_bytes(struct chassis_view encoded, struct fuse_problems *problems);
/* The message lives in the arena and borrows the route's strings. */
Core__ControlPlane__Networking__V1__Route *fuse_route_to_message(const struct fuse_route *route,
                                                                 struct chassis_arena *arena);

#endif
