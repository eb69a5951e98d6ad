/* The stack of another thread that waits for a lock or a condition.
 *
 * The thread unwinds its own stack in a handler of SIGPROF. A signal would cut a sleep or a poll
 * short. So it is sent only during a futex wait without a timeout, which Linux resumes,
 * and during os_blocked_poll.
 * Threads: any.
 */
#ifndef CHASSIS_OS_BLOCKED_H
#define CHASSIS_OS_BLOCKED_H

#include <poll.h>

#include "os/frames.h"

/* gettid(), with one system call for each thread. */
pid_t os_thread_id(void);
/* poll(), for a caller that tries again after EINTR. */
int os_blocked_poll(struct pollfd *fds, size_t n, int ms);
/* False if the thread does something else, or if a profiler uses the signal. It waits for the thread
 * for at most `*budget_ms`, and deducts that time. */
bool os_blocked_take_frames(pid_t thread, unsigned *budget_ms, struct os_frames *ret_frames);
/* From now on no frames are taken, so the signal stays the program's. */
void os_blocked_disable(void);

#endif
