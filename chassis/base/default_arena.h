/* What NULL means as the arena for the result of a public function: the answer arena of the call that
 * this thread handles.
 *
 * Threads: any.
 */
#ifndef CHASSIS_BASE_DEFAULT_ARENA_H
#define CHASSIS_BASE_DEFAULT_ARENA_H

#include <chassis/arena.h>

/* NULL without a call that is open. The module rpc defines it. The reference is weak, because a
 * program that only converts messages does not link that module. */
__attribute__((weak)) struct chassis_arena *arena_of_current_call(void);

/* Replaces a NULL in `*arena`. CHASSIS_INTERNAL if there is no call. */
static inline int arena_use_default(struct chassis_arena **arena, struct chassis_error *err)
{
    if (*arena == NULL && arena_of_current_call != NULL) {
        *arena = arena_of_current_call();
    }
    if (*arena != NULL) {
        return 0;
    }
    chassis_error_set(err, CHASSIS_INTERNAL,
                      "a result needs an arena: this thread has no call, or it has ended");
    return CHASSIS_INTERNAL;
}

#endif
