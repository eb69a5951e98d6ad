/* The part of this thread's stack that belonged to functions that have returned. Once the present scope
 * has other memory that has ended (scope.h), that counts too.
 *
 * Threads: any. A range is valid only on its own thread, and until the function that took it returns.
 */
#ifndef CHASSIS_BASE_DEAD_STACK_H
#define CHASSIS_BASE_DEAD_STACK_H

#include <stdbool.h>
#include <stdint.h>

/* Zeroed, it holds no address. With the greatest size, `low` is the lowest live address of the stack, and
 * each pointer needs a search. So the usual case has one comparison. */
struct dead_stack {
    uintptr_t low, size;
};

/* Marks a public function that takes DEAD_STACK(). Inlined, it would take its caller's variables for
 * dead ones. */
#define TAKES_DEAD_STACK __attribute__((noinline))
/* All below the frame of the present function's caller. That includes the present frame, so no message
 * that is checked against it may point there. */
#define DEAD_STACK() dead_stack_take(__builtin_dwarf_cfa())

/* Empty on a stack that is not the thread's own, as of a coroutine or a signal handler. */
struct dead_stack dead_stack_below(const void *live);
/* That, and what has ended in the present scope. */
struct dead_stack dead_stack_take(const void *live);
__attribute__((cold)) bool dead_stack_search(uintptr_t live, const void *pointer);
/* After a finding: a text that begins with "points", or NULL if the pointer was to the stack. */
const char *dead_stack_get_cause(void);

/* Names the whole stack that this thread runs on from now on, as of a fiber. Returns what the caller puts
 * back in the same way. */
struct dead_stack dead_stack_swap(struct dead_stack stack);

static inline bool dead_stack_has(struct dead_stack dead, const void *pointer)
{
    return __builtin_expect((uintptr_t)pointer - dead.low < dead.size, 0) &&
           (dead.size != UINTPTR_MAX || dead_stack_search(dead.low, pointer));
}

#endif
