/* Threads: any. */
#ifndef CHASSIS_OS_RUNNABLE_H
#define CHASSIS_OS_RUNNABLE_H

#include <stdbool.h>
#include <sys/types.h>

/* Whether a thread of this process runs, or waits only for a processor. False without /proc. */
bool chassis_os_thread_is_runnable(pid_t thread);

#endif
