/* For a service that takes work by itself, as an agent does.
 *
 * Threads: before chassis_run. Ownership: nothing is kept but the function.
 */
#ifndef CHASSIS_RUNTIME_DRAIN_H
#define CHASSIS_RUNTIME_DRAIN_H

#include <chassis/chassis.h>

/* `finish` runs first in a drain: the service is no longer ready, but still serves. It runs on the
 * main thread and may block for the grace time. Not together with chassis_with_extension. */
void chassis_runtime_with_drain(struct chassis *c, void (*finish)(struct chassis *c));

/* The grace time of all that is no unary call. Any thread. */
uint64_t chassis_runtime_work_grace_ms(const struct chassis *c);
/* The signal that has told the process to stop; 0 = none. Any thread. */
int chassis_runtime_stop_signal(void);

#endif
