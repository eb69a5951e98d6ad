/* Log records with a stack, in the form of a crash record, so that `dctl stack` resolves them.
 *
 * Threads: any.
 */
#ifndef CHASSIS_RPC_STACK_LOG_H
#define CHASSIS_RPC_STACK_LOG_H

#include <chassis/log.h>

#include "os/frames.h"

enum { RPC_STACK_LOG_FIELDS_MAX = 4 };

/* Logs `fields`, and then `build_id` and `frames`. A stack that repeats is added only once a minute,
 * because `dctl run` resolves and prints each. `frames` may be empty. */
void rpc_log_with_stack(struct chassis_logger *log, enum chassis_log_level level,
                        const char *message, const struct chassis_log_field *fields, size_t n,
                        const struct os_frames *frames);

#endif
