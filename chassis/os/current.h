/* The call that this thread handles, for chassis_current().
 *
 * It is kept at this layer for the executors: a task that is dispatched may run on the thread of a
 * handler, and must not be taken for a part of that handler's call.
 */
#ifndef CHASSIS_OS_CURRENT_H
#define CHASSIS_OS_CURRENT_H

struct chassis_call;

extern _Thread_local struct chassis_call *chassis_os_current;

/* Returns the call before, which the caller puts back in the same way. NULL is fine. */
static inline struct chassis_call *chassis_current_swap(struct chassis_call *call)
{
    struct chassis_call *before = chassis_os_current;
    chassis_os_current = call;
    return before;
}

#endif
