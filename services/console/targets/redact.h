/* What viewers do not see. The console reads with an operator's rights, so it removes keys, tokens,
 * upload addresses and the paths of webhooks from the answers that it passes on to them.
 *
 * Threads: any.
 */
#ifndef CONSOLE_TARGETS_REDACT_H
#define CONSOLE_TARGETS_REDACT_H

#include "proto/message.h"

/* Appends the encoded message without those fields, wherever they are nested. */
void console_redact(const ProtobufCMessageDescriptor *type, struct chassis_view encoded,
                    const struct chassis_type_registry *types, struct chassis_buf *out);

#endif
