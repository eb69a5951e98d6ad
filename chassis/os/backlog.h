/* Whether a pool gets on with its queue. Threads: any. */
#ifndef CHASSIS_OS_BACKLOG_H
#define CHASSIS_OS_BACKLOG_H

#include <stdbool.h>
#include <stdint.h>

struct chassis_pool;

/* For how long tasks have waited while none was begun. The pool reads no clock for its tasks, so the
 * time counts from the first call that saw this: ask regularly. */
uint64_t chassis_os_pool_stalled_ns(struct chassis_pool *pool);

/* For a task that is about to wait for long. A new thread takes this one's place in its pool, and this
 * one ends with the task. False: too many have been replaced, so the task should not wait.
 * It does nothing on other threads, and in a pool of one, whose tasks must not overlap. */
bool chassis_os_pool_replace_worker(void);

#endif
