#include "broker/kafka/lag.h"

#include <string.h>

#include <chassis/executor.h>

bool kafka_lag_review(struct kafka_lag *lag, int64_t position, int64_t end, uint64_t now_ns)
{
    if (end < lag->ends[KAFKA_LAG_STEPS]) { /* the partition was replaced, or its end is unknown */
        *lag = (struct kafka_lag){0};
    }
    if (now_ns >= lag->due_ns) {
        memmove(lag->ends, lag->ends + 1, KAFKA_LAG_STEPS * sizeof *lag->ends);
        lag->ends[KAFKA_LAG_STEPS] = end;
        lag->due_ns = now_ns + KAFKA_LAG_STEP_S * CHASSIS_NS_PER_S;
    }
    return position < lag->ends[0];
}
