/* Whether a member is 5 minutes behind in a partition. Pure.
 *
 * It compares the member's position with the end that the partition had 5 minutes ago. The timestamps of
 * records cannot tell that, because their writers may set any time.
 * Threads: one at a time.
 */
#ifndef CHASSIS_BROKER_KAFKA_LAG_H
#define CHASSIS_BROKER_KAFKA_LAG_H

#include <stdbool.h>
#include <stdint.h>

enum { KAFKA_LAG_STEP_S = 30, KAFKA_LAG_STEPS = 10 };

struct kafka_lag {                     /* zeroed = the member has just got the partition */
    int64_t ends[KAFKA_LAG_STEPS + 1]; /* one for each step, oldest first */
    uint64_t due_ns;
};

/* Call it more often than each step. `end` is negative while it is not known. */
bool kafka_lag_review(struct kafka_lag *lag, int64_t position, int64_t end, uint64_t now_ns);

#endif
