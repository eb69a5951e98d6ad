/* Members of records and messages by their offsets. Threads: any. */
#ifndef DRACO_JSON_FIELDS_H
#define DRACO_JSON_FIELDS_H

#include "proto/message.h"
#include "proto/schema.h"

#define DRACO_AT(type, base, offset) (*(type *)((uintptr_t)(base) + (offset)))

/* What the entry of every map with texts as keys looks like. */
struct draco_map_entry {
    ProtobufCMessage base;
    char *key;
    void *value;
};

#endif
