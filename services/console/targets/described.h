/* Whether the JSON of a message says all that its bytes do. It lacks the fields that the
 * descriptors lack, so a value that is read as JSON and written back would lose them.
 *
 * Threads: any.
 */
#ifndef CONSOLE_TARGETS_DESCRIBED_H
#define CONSOLE_TARGETS_DESCRIBED_H

#include "proto/message.h"

/* CHASSIS_FAILED_PRECONDITION names the first such field, however deeply it is nested. An Any of an
 * unknown type passes, since its JSON has its bytes. */
int console_check_described(const ProtobufCMessageDescriptor *type, struct chassis_view encoded,
                            const struct chassis_type_registry *types, struct chassis_error *err);

#endif
