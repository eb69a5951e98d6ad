/* What the calls and the watches of <chassis/records.h> share. Threads: any. */
#ifndef CHASSIS_RUNTIME_RECORDS_H
#define CHASSIS_RUNTIME_RECORDS_H

#include <chassis/records.h>

#include "proto/message.h"

/* Which records are meant. The texts live in the arena that it was made in. */
struct records_selection {
    const ProtobufCMessageDescriptor *type;
    char *kind;   /* the type's URL */
    char *prefix; /* what Blueprint is asked for */
    bool exact;   /* longer keys do not match */
};

/* `arena` has no limit. */
struct records_selection records_select(struct chassis_arena *arena, const void *type,
                                        const char *keys);

static inline bool records_match(const struct records_selection *selection, const char *key)
{
    return !selection->exact || strcmp(selection->prefix, key) == 0;
}

#endif
