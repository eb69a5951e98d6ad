/* Compares two messages of one type. Reports each difference as a field path and JSON values.
 *
 * Threads: any. Ownership: the differences live in the arena. */
#ifndef FUSE_CONTROL_PLANE_DIFF_H
#define FUSE_CONTROL_PLANE_DIFF_H

#include "proto/message.h"

struct fuse_difference {
    const char *field;     /* "targets[0].weight" */
    const char *from, *to; /* as JSON; "" = absent */
};
struct fuse_differences {
    struct chassis_arena *arena;
    struct fuse_difference *items;
    unsigned n, cap;
};
/* Appends to `out`, whose arena must be set. If one message is NULL, lists the other's fields. */
void fuse_diff(const ProtobufCMessage *from, const ProtobufCMessage *to,
               struct fuse_differences *out);

#endif
