/* A time as a google.protobuf.Timestamp. Threads: any. Ownership: the arena. */
#ifndef CHASSIS_PROTO_TIMESTAMP_H
#define CHASSIS_PROTO_TIMESTAMP_H

#include <chassis/arena.h>

#include "google/protobuf/timestamp.pb-c.h"

/* NULL, an absent field, for the time 0 and when the arena is full. */
static inline Google__Protobuf__Timestamp *chassis_timestamp(struct chassis_arena *arena,
                                                             int64_t time_ns)
{
    Google__Protobuf__Timestamp *t = time_ns != 0 ? chassis_arena_alloc(arena, sizeof *t) : NULL;
    if (t != NULL) {
        google__protobuf__timestamp__init(t);
        t->seconds = time_ns / 1000000000;
        t->nanos = (int32_t)(time_ns % 1000000000);
    }
    return t;
}

#endif
