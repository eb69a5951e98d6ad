/* Checks a message that a program has filled in, before protobuf-c encodes it. protobuf-c follows
 * every pointer and takes any bytes as a string.
 *
 * Threads: any.
 */
#ifndef CHASSIS_PROTO_CHECK_H
#define CHASSIS_PROTO_CHECK_H

#include <protobuf-c/protobuf-c.h>

#include <chassis/buf.h>
#include <chassis/error.h>

#include "base/dead_stack.h"

/* CHASSIS_MALFORMED with the path of the field: a NULL in a list, a string that is not UTF-8, a
 * message without its …__INIT, or one that holds itself. */
int chassis_message_check(const ProtobufCMessage *message, struct chassis_error *err);
/* The same for an author's message. It also warns of a value that is not sent. A pointer into `dead` is
 * CHASSIS_INTERNAL, text that is not UTF-8 is CHASSIS_MALFORMED, and any other flaw is `other_code`. */
int message_check_live(const ProtobufCMessage *message, struct dead_stack dead, int other_code,
                       struct chassis_error *err);
/* For a message that leaves the process. Only its text may be a caller's fault. */
static inline int message_check_outgoing(const ProtobufCMessage *message, struct dead_stack dead,
                                         struct chassis_error *err)
{
    return message_check_live(message, dead, CHASSIS_INTERNAL, err);
}
/* CHASSIS_INTERNAL for a pointer into `dead`. Other flaws end the search, and give 0. */
int message_check_not_dead(const ProtobufCMessage *message, struct dead_stack dead,
                           struct chassis_error *err);
int message_refuse_dead_bytes(const char *function, struct chassis_error *err);
/* The same for the raw data that an author has given to `function`. `err` may be NULL. */
static inline int message_check_bytes(struct chassis_view data, struct dead_stack dead,
                                      const char *function, struct chassis_error *err)
{
    return data.len != 0 && dead_stack_has(dead, data.data)
               ? message_refuse_dead_bytes(function, err)
               : 0;
}
/* The same for a text or an array, which is not read. It may be NULL. */
static inline int message_check_pointer(const void *data, struct dead_stack dead,
                                        const char *function, struct chassis_error *err)
{
    return message_check_bytes(chassis_view(data, data != NULL), dead, function, err);
}
/* For a field that is not sent: warns once if it has a value all the same. */
void message_warn_if_dropped(const ProtobufCMessage *message,
                             const ProtobufCFieldDescriptor *field);
/* Logs once that the field points into a function that has returned. */
void message_log_dead_field(const ProtobufCMessageDescriptor *type,
                            const ProtobufCFieldDescriptor *field);

/* What a copy has in the place of a dead string. It is not UTF-8, so no check lets it pass. */
extern const char message_dead_text[];
/* Set by the test kit before it starts threads: hears of each dead pointer. */
extern void (*message_dead_hook)(const char *text);
/* The request of the call that this thread handles, or NULL. The module rpc defines it. */
__attribute__((weak)) const ProtobufCMessage *message_of_current_call(void);
/* Makes that call end with CHASSIS_INTERNAL, if there is one. Likewise. */
__attribute__((weak)) void message_fail_current_call(const struct chassis_error *why);

#endif
