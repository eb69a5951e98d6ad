#include "catalyst/broker/clock.h"

#include "journal/journal.h"

#define SET_MIN_NS (200 * (int64_t)CHASSIS_NS_PER_MS) /* smaller steps are ignored */

/* A lag is mantissa << exponent nanoseconds. Each has six bits of CAT_MARK_LAG. */
enum { LAG_FIELD_MAX = 63, LAG_MANTISSA_AT = 3, LAG_EXPONENT_AT = 9 };

void cat_clock_init(struct cat_clock *clock, struct chassis_executor *loop,
                    int64_t (*wall_ns)(void *data), void *wall_data)
{
    int64_t begun_ns = wall_ns(wall_data);
    *clock = (struct cat_clock){.loop = loop,
                                .wall_ns = wall_ns,
                                .wall_data = wall_data,
                                .begun_ns = begun_ns,
                                .base_ns = begun_ns - (int64_t)chassis_now_ns(loop)};
}

void cat_clock_continue(struct cat_clock *clock, int64_t now_ns, int64_t set_ns)
{
    clock->begun_ns = now_ns;
    clock->base_ns = now_ns - (int64_t)chassis_now_ns(clock->loop);
    clock->set_ns = set_ns;
    clock->held = true;
}

int64_t cat_clock_set(struct cat_clock *clock)
{
    if (clock->held) {
        return clock->set_ns;
    }
    int64_t now_ns = cat_clock_now(clock);
    int64_t ahead_ns = clock->wall_ns(clock->wall_data) - now_ns;
    int64_t by_ns = ahead_ns - clock->set_ns;
    if (by_ns >= SET_MIN_NS || by_ns <= -SET_MIN_NS) {
        int64_t pause_ns = cat_clock_now(clock) - now_ns; /* the thread may have been preempted */
        clock->set_ns = pause_ns < SET_MIN_NS / 2 ? ahead_ns : clock->set_ns;
    }
    return clock->set_ns;
}

uint16_t cat_clock_lag_mark(int64_t lag_ns)
{
    uint64_t mantissa = lag_ns > 0 ? (uint64_t)lag_ns : 0;
    unsigned exponent = 0;
    for (; mantissa > LAG_FIELD_MAX; exponent++) {
        mantissa = (mantissa + 1) / 2;
    }
    return (uint16_t)(mantissa << LAG_MANTISSA_AT | exponent << LAG_EXPONENT_AT);
}

int64_t cat_clock_of_record(const struct chassis_journal_record *record, int64_t now_ns)
{
    int64_t set_ns = (int64_t)record->term;
    int64_t later_ns = set_ns > 0 ? record->time_ns + set_ns : record->time_ns;
    uint64_t mantissa = record->type >> LAG_MANTISSA_AT & LAG_FIELD_MAX;
    uint64_t lag_ns = mantissa << (record->type >> LAG_EXPONENT_AT & LAG_FIELD_MAX);
    bool past = later_ns < now_ns && lag_ns < (uint64_t)now_ns - (uint64_t)later_ns;
    return past ? later_ns + (int64_t)lag_ns : now_ns;
}

int64_t cat_clock_stored(struct cat_clock *clock, const struct cat_log_event *stored)
{
    if (stored->clock_ns != 0) {
        return stored->clock_ns;
    }
    int64_t time_ns = stored->time_ns - cat_clock_set(clock), now_ns = cat_clock_now(clock);
    return time_ns < now_ns ? time_ns : now_ns;
}

int64_t cat_timestamp_ns(struct cat_timestamp time)
{
    if (time.seconds > INT64_MAX / 1000000000 - 1) {
        return INT64_MAX;
    }
    if (time.seconds < -(INT64_MAX / 1000000000 - 1)) {
        return INT64_MIN;
    }
    return time.seconds * 1000000000 + time.nanos;
}

int64_t cat_clock_due(struct cat_clock *clock, const struct cat_log_event *stored,
                      const struct cat_event *event)
{
    if (event->has_notbefore) {
        int64_t time_ns = cat_timestamp_ns(event->notbefore), due_ns;
        bool far = __builtin_sub_overflow(time_ns, cat_clock_set(clock), &due_ns);
        return far ? time_ns : due_ns;
    }
    return event->delay_ms > 0
               ? cat_clock_stored(clock, stored) + event->delay_ms * (int64_t)CHASSIS_NS_PER_MS
               : 0;
}
