/* The broker's clock, for ages, delays and windows. It starts at the wall time and never jumps. If
 * the wall clock is set later, `cat_clock_set` gives the offset. Absolute times need that offset:
 * notbefore, expirytime and displayed times.
 *
 * Threads: the loop. */
#ifndef CAT_BROKER_CLOCK_H
#define CAT_BROKER_CLOCK_H

#include <chassis/executor.h>

#include "catalyst/broker/log.h"
#include "catalyst/event/event.h"

struct chassis_journal_record;

struct cat_clock {
    struct chassis_executor *loop;
    int64_t (*wall_ns)(void *data);
    void *wall_data;
    int64_t begun_ns; /* wall time at the start */
    int64_t base_ns;  /* offset from the monotonic clock */
    int64_t set_ns;
    bool held; /* `set_ns` is still the last leader's */
};

void cat_clock_init(struct cat_clock *clock, struct chassis_executor *loop,
                    int64_t (*wall_ns)(void *data), void *wall_data);
/* Goes on with another node's clock. Its wall clock counts until `held` is cleared. The difference
 * to this node's then looks like a clock that was set. */
void cat_clock_continue(struct cat_clock *clock, int64_t now_ns, int64_t set_ns);
/* When a record was stored, on the clock of a cluster. Its time may be behind that clock, and its wall
 * time may be a wrong one. The later of the two, plus the lag in its type, makes nothing early. */
int64_t cat_clock_of_record(const struct chassis_journal_record *record, int64_t now_ns);
/* The bits CAT_MARK_LAG for a record whose two times are both `lag_ns` or more behind the clock.
 * They round up by about 3% at most. */
uint16_t cat_clock_lag_mark(int64_t lag_ns);
static inline int64_t cat_clock_now(const struct cat_clock *clock)
{
    return clock->base_ns + (int64_t)chassis_now_ns(clock->loop);
}
/* Reads the wall clock and returns its lead over this clock. Changes only when it was set. */
int64_t cat_clock_set(struct cat_clock *clock);
static inline int64_t cat_clock_wall(struct cat_clock *clock)
{
    return cat_clock_now(clock) + cat_clock_set(clock);
}
/* When an event was stored, on this clock; never later than now. */
int64_t cat_clock_stored(struct cat_clock *clock, const struct cat_log_event *stored);
/* When an event may be delivered, on this clock; 0 = at once. */
int64_t cat_clock_due(struct cat_clock *clock, const struct cat_log_event *stored,
                      const struct cat_event *event);
/* Nanoseconds since the epoch, clamped to INT64_MIN and INT64_MAX. */
int64_t cat_timestamp_ns(struct cat_timestamp time);

#endif
