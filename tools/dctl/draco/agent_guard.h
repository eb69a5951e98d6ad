/* The guard: a process that kills the commands of an agent that has died.
 *
 * Otherwise a command would go on beside the next attempt of its execution.
 * Threads: one at a time.
 */
#ifndef DCTL_AGENT_GUARD_H
#define DCTL_AGENT_GUARD_H

#include <sys/types.h>

#include <chassis/error.h>

int dctl_guard_start(struct chassis_error *err);
/* Replaces one of the sessions that it would kill. 0 stands for none. */
void dctl_guard_replace(pid_t before, pid_t after);
void dctl_guard_stop(void);

#endif
