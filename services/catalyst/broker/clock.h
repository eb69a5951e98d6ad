/* Time as the broker counts it: a clock that does not jump, for ages, delays and windows. It begins as
 * the wall clock when the broker opens. When that one is set afterwards, `cat_clock_set` says by how
 * much, for times that people name: notbefore, expirytime, what is shown.
 *
 * Threads: the loop.
 */
#ifndef CAT_BROKER_CLOCK_H
#define CAT_BROKER_CLOCK_H

#include <chassis/executor.h>

#include "catalyst/broker/log.h"
#include "catalyst/event/event.h"

struct cat_clock {
    struct chassis_executor *loop;
    int64_t (*wall_ns)(void *data);
    void *wall_data;
    int64_t begun_ns; /* wall time when it began */
    int64_t base_ns;  /* it is ahead of the monotonic clock by so much */
    int64_t set_ns;
};

void cat_clock_init(struct cat_clock *clock, struct chassis_executor *loop,
                    int64_t (*wall_ns)(void *data), void *wall_data);
static inline int64_t cat_clock_now(const struct cat_clock *clock)
{
    return clock->base_ns + (int64_t)chassis_now_ns(clock->loop);
}
/* The wall clock is ahead of this one by so much. Looks at it; rises or falls only when it was set. */
int64_t cat_clock_set(struct cat_clock *clock);
static inline int64_t cat_clock_wall(struct cat_clock *clock)
{
    return cat_clock_now(clock) + cat_clock_set(clock);
}
/* When an event was stored, on this clock; never later than now. */
int64_t cat_clock_stored(struct cat_clock *clock, const struct cat_log_event *stored);
/* When it may be delivered, on this clock; 0 = at once. */
int64_t cat_clock_due(struct cat_clock *clock, const struct cat_log_event *stored,
                      const struct cat_event *event);
/* Since the epoch, INT64_MIN or INT64_MAX if that is too far away. */
int64_t cat_timestamp_ns(struct cat_timestamp time);

#endif
