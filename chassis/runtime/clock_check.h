/* The check "clock" of /readyz, and its metric. Threads: the loop. */
#ifndef CHASSIS_RUNTIME_CLOCK_CHECK_H
#define CHASSIS_RUNTIME_CLOCK_CHECK_H

#include <chassis/chassis.h>

#include "os/timekeeper.h"

#define CHASSIS_CLOCK_CHECK "clock"

/* The body of that check. A replicated service has it already. */
enum chassis_check_state chassis_runtime_check_clock(struct chassis_time time,
                                                     struct chassis_buf *ret_why);

#endif
