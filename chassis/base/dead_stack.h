/* The part of this thread's stack that belonged to functions that have returned.
 *
 * Threads: any. A range is valid only on its own thread, and until the function that took it returns.
 */
#ifndef CHASSIS_BASE_DEAD_STACK_H
#define CHASSIS_BASE_DEAD_STACK_H

#include <stdbool.h>
#include <stdint.h>

/* Zeroed, it holds no address. */
struct dead_stack {
    uintptr_t low, size;
};

/* Marks a public function that takes DEAD_STACK(). Inlined, it would take its caller's variables for
 * dead ones. */
#define TAKES_DEAD_STACK __attribute__((noinline))
/* All below the frame of the present function's caller. That includes the present frame, so no message
 * that is checked against it may point there. */
#define DEAD_STACK() dead_stack_below(__builtin_dwarf_cfa())

/* Empty on a stack that is not the thread's own, as of a coroutine or a signal handler. */
struct dead_stack dead_stack_below(const void *live);

static inline bool dead_stack_has(struct dead_stack dead, const void *pointer)
{
    return (uintptr_t)pointer - dead.low < dead.size;
}

#endif
