/* Whether a pool gets on with its queue. Threads: any. */
#ifndef CHASSIS_OS_BACKLOG_H
#define CHASSIS_OS_BACKLOG_H

#include <stdint.h>

struct chassis_pool;

/* For how long tasks have waited while none was begun. The pool reads no clock for its tasks, so the
 * time counts from the first call that saw this: ask regularly. */
uint64_t chassis_os_pool_stalled_ns(struct chassis_pool *pool);

#endif
