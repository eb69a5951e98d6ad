/* Finds the literals of <chassis/short_names.h> in a message that has outlived them.
 *
 * Threads: the one that has made the literals.
 */
#ifndef CHASSIS_PROTO_LITERAL_H
#define CHASSIS_PROTO_LITERAL_H

#include <protobuf-c/protobuf-c.h>

#include <chassis/error.h>

/* CHASSIS_INTERNAL if a field of `message`, or of a message within, is a literal of a function that has
 * returned. The stack below `live_stack` is such functions'. The fields of the items of lists are not
 * searched, which would cost a large answer too much. */
int literal_check_alive(const ProtobufCMessage *message, const void *live_stack,
                        struct chassis_error *err);

#endif
