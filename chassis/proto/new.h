/* New messages in an arena.
 *
 *     Google__Protobuf__Any *any = chassis_message_new(arena, &google__protobuf__any__descriptor);
 *
 * Threads: any. Ownership: the arena.
 */
#ifndef CHASSIS_PROTO_NEW_H
#define CHASSIS_PROTO_NEW_H

#include <protobuf-c/protobuf-c.h>

#include <chassis/arena.h>

/* A message with its default values. NULL if the arena is full. */
static inline void *chassis_message_new(struct chassis_arena *arena,
                                        const ProtobufCMessageDescriptor *type)
{
    ProtobufCMessage *message = chassis_arena_alloc(arena, type->sizeof_message);
    if (message != NULL) {
        type->message_init(message);
    }
    return message;
}

#endif
