/* Deep copies that take nothing from the stack of a function that has returned.
 *
 * In the place of such memory, a copy gets a flaw that keeps it from being sent. The log names the field.
 * Threads: any.
 */
#ifndef CHASSIS_PROTO_COPY_H
#define CHASSIS_PROTO_COPY_H

#include <protobuf-c/protobuf-c.h>

#include <chassis/arena.h>

#include "base/dead_stack.h"

/* NULL if `message` is NULL or dead, or if the arena is full. */
void *message_copy(const void *message, struct dead_stack dead, struct chassis_arena *arena);
/* Replaces what one value of the field points to by a copy. False if the arena is full. */
bool message_copy_value(const ProtobufCMessageDescriptor *type,
                        const ProtobufCFieldDescriptor *field, void *value, struct dead_stack dead,
                        struct chassis_arena *arena);

#endif
