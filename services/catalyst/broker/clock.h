/* The broker's clock, for ages, delays and windows. It starts at the node's time (os/timekeeper.h),
 * and never jumps. If that time is corrected later, `cat_clock_set` gives the offset. Absolute times
 * need that offset: notbefore, expirytime and displayed times. They are called wall times here.
 *
 * Threads: the loop. */
#ifndef CAT_BROKER_CLOCK_H
#define CAT_BROKER_CLOCK_H

#include <chassis/executor.h>

#include "catalyst/broker/log.h"
#include "catalyst/event/event.h"
#include "os/timekeeper.h"
#include "streams/streams.h"

/* Names the origin of an event that came from a site or a centre. */
#define CAT_SITEFROM "sitefrom"
static inline bool cat_event_is_forwarded(const struct cat_event *event)
{
    return cat_event_attribute(event, chassis_view_str(CAT_SITEFROM), &(struct cat_value){0});
}

struct chassis_journal_record;

struct cat_clock {
    struct chassis_executor *loop;
    struct chassis_consensus *node; /* has the time of a cluster; NULL on a lone node */
    struct chassis_timekeeper lone;
    int64_t (*wall_ns)(void *data); /* the clock of a lone node */
    void *wall_data;
    bool injected;    /* a bug for tests: the wall time of a record is believed */
    int64_t begun_ns; /* wall time at the start */
    int64_t base_ns;  /* offset from the monotonic clock */
    int64_t set_ns;
    /* At a site. With neither flag, the centre's events follow this machine's clock. */
    bool has_centre;    /* the centre's time is known */
    bool awaits_centre; /* only a lower bound of it is */
    int64_t centre_ns;  /* the lead of that time or bound over the monotonic clock */
};

/* Fill `loop`, `wall_ns`, `wall_data` and `injected` first. */
void cat_clock_start(struct cat_clock *clock, struct chassis_streams *streams);
struct chassis_time cat_clock_time(struct cat_clock *clock);
/* The wall time by which events expire. It leaves out a jump that is in doubt. */
int64_t cat_clock_settled(struct cat_clock *clock);
/* When an event expires, by cat_clock_settled; INT64_MAX = never. An event from the centre expires
 * by the centre's time, because the clock of a site is often wrong. */
int64_t cat_clock_expiry(struct cat_clock *clock, const struct cat_event *event);
/* The same for an `expirytime` that was kept without its event. */
int64_t cat_clock_expiry_of(struct cat_clock *clock, int64_t expiry_ns, bool forwarded);
/* Whether its times are judged by the centre's time. */
static inline bool cat_clock_is_by_centre(const struct cat_clock *clock,
                                          const struct cat_event *event)
{
    return (clock->has_centre || clock->awaits_centre) && cat_event_is_forwarded(event);
}
/* Whether its `notbefore` follows this machine's wall clock. */
static inline bool cat_clock_is_by_wall(const struct cat_clock *clock,
                                        const struct cat_event *event)
{
    return event->has_notbefore && !cat_clock_is_by_centre(clock, event);
}
/* An event is held while the lower bound of the centre's time does not show whether it is due, or
 * has expired. It is then neither delivered nor dropped. Returns the time after which to ask again;
 * 0 = it is not held. `was_due`: it has been delivered before. */
int64_t cat_clock_hold_ns(const struct cat_clock *clock, const struct cat_event *event,
                          bool was_due);
/* The bits CAT_MARK_LAG for a record that is stored at `clock_ns`, with the later of its times. */
uint16_t cat_clock_mark(struct cat_clock *clock, int64_t clock_ns, int64_t later_ns);
/* When a record was stored. Its time may be behind the clock, and its wall time may be a wrong one.
 * The later of the two, plus the lag in its type, makes nothing early. A record from a clock that was
 * unset counts as just stored. */
int64_t cat_clock_of_record(const struct chassis_journal_record *record, int64_t now_ns);
/* The bits CAT_MARK_LAG for a record whose two times are both `lag_ns` or more behind the clock.
 * They round up by about 3% at most. */
uint16_t cat_clock_lag_mark(int64_t lag_ns);
static inline int64_t cat_clock_now(const struct cat_clock *clock)
{
    return clock->base_ns + (int64_t)chassis_now_ns(clock->loop);
}
/* At a site: the centre's time, or its lower bound. */
static inline int64_t cat_clock_centre(const struct cat_clock *clock)
{
    return clock->centre_ns + (int64_t)chassis_now_ns(clock->loop);
}

/* The lead of the wall time over this clock. Changes only when that time was corrected. */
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
