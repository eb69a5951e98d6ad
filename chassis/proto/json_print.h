/* Printers of JSON beside those of message.h. Threads: any. */
#ifndef CHASSIS_PROTO_JSON_PRINT_H
#define CHASSIS_PROTO_JSON_PRINT_H

#include "base/dead_stack.h"
#include "proto/message.h"

enum { JSON_DEPTH_MAX = 64 };

/* Encodes the message and prints its bytes. `depth` is 1 for the outermost message, and at most
 * JSON_DEPTH_MAX. Nothing is left in `out` on failure. */
int json_print_by_wire(const ProtobufCMessage *message, const struct chassis_type_registry *types,
                       unsigned style, unsigned depth, struct chassis_buf *out,
                       struct chassis_error *err);

/* chassis_message_check and then chassis_json_print_styled, with the same errors. A usual message is
 * read only once. */
int json_check_and_print(const ProtobufCMessage *message, struct dead_stack dead,
                         const struct chassis_type_registry *types, unsigned style,
                         struct chassis_buf *out, struct chassis_error *err);
/* chassis_to_json for a message that leaves the process: see message_check_outgoing. */
int json_print_outgoing(const void *message, struct dead_stack dead, struct chassis_buf *out,
                        struct chassis_error *err);

#endif
