/* The dctl commands that would allow what was denied.
 *
 * Invariants: they give no other caller a right, but for the service that the caller registers.
 * Threads: any.
 */
#ifndef BP_ACCESS_ADVICE_H
#define BP_ACCESS_ADVICE_H

#include "model.h"

enum { BP_ADVICE_MAX = 3 };

/* Returns their number. They are quoted for a POSIX shell, and live in `arena`. */
size_t bp_access_advice(const struct access_rules *rules, const struct bp_denial *denial,
                        struct chassis_arena *arena, char *ret_commands[BP_ADVICE_MAX]);

#endif
