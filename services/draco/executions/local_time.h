/* The times of a schedule in a named zone. Threads: any. */
#ifndef DRACO_EXECUTIONS_LOCAL_TIME_H
#define DRACO_EXECUTIONS_LOCAL_TIME_H

#include "runtime/cron.h"
#include "zones/zone.h"

/* As when_next_ms, for the five fields. A schedule for all hours follows the clock as it is.
 * For any other, a time that the clock skips comes at the change, and one that it repeats comes once. */
int64_t draco_local_next_ms(const struct when *when, const struct chassis_zone *zone,
                            int64_t after_ms);

#endif
