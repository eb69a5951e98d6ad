#include "catalyst/broker/clock.h"

#include <stdlib.h>

#include "catalyst/broker/catalog.h"
#include "consensus/clocks.h"
#include "journal/journal.h"

#define SET_MIN_NS  (200 * (int64_t)CHASSIS_NS_PER_MS) /* smaller steps are ignored */
#define HOLD_MAX_NS (86400 * CHASSIS_TIME_S_NS)

/* A lag is mantissa << exponent nanoseconds. Each has six bits of CAT_MARK_LAG. */
enum { LAG_FIELD_MAX = 63, LAG_MANTISSA_AT = 3, LAG_EXPONENT_AT = 9 };

static struct chassis_clocks read_clocks(const struct cat_clock *clock)
{
    int64_t wall_ns = clock->wall_ns(clock->wall_data);
    return (struct chassis_clocks){(int64_t)chassis_now_ns(clock->loop), wall_ns};
}

struct chassis_time cat_clock_time(struct cat_clock *clock)
{
    return clock->node != NULL ? chassis_consensus_time(clock->node)
                               : chassis_timekeeper_read(&clock->lone, read_clocks(clock));
}

struct witnesses {
    struct cat_clock *clock;
    struct chassis_journal *journal;
};

struct stored_time {
    int64_t ns, wall_ns;
    bool unsure;
};

/* The wall time of a record with the longest lag may be a jump that was never confirmed. */
static int take_time(const struct chassis_journal_record *record, void *data)
{
    struct stored_time *time = data;
    time->unsure = (record->type & CAT_MARK_LAG) == cat_clock_lag_mark(INT64_MAX);
    time->wall_ns = record->time_ns + (int64_t)record->term;
    time->ns = time->unsure ? record->time_ns : time->wall_ns;
    return 1;
}

static struct stored_time time_at(struct chassis_journal *journal, uint32_t number, uint64_t index)
{
    struct stored_time time = {0};
    chassis_journal_read(journal, number, index, 1, take_time, &time, NULL);
    return time;
}

/* The last run may have begun with a jump forward, and ended while that was in doubt. Its records
 * vouch for the clock only once that has kept to them as long as a doubt lasts. Until then a record
 * from before the doubt is taken. So a restart does not end the doubt. */
static void witness_stream(uint32_t number, void *data)
{
    const struct witnesses *w = data;
    struct chassis_journal_stream s = chassis_journal_stream(w->journal, number);
    if (number < CAT_FIRST_STREAM || s.last_index == 0 || s.last_index < s.first_index) {
        return;
    }
    struct chassis_clocks clocks = read_clocks(w->clock);
    struct stored_time time = time_at(w->journal, number, s.last_index);
    uint64_t recent;
    if (time.unsure && chassis_time_is_set(clocks.wall_ns) &&
        llabs(clocks.wall_ns - time.wall_ns) < CHASSIS_TIME_JUMP_NS &&
        chassis_journal_at_time(w->journal, number, time.ns - CHASSIS_TIME_JUMP_NS, &recent,
                                NULL) == 0) {
        bool has_earlier = recent > s.first_index;
        time = time_at(w->journal, number, has_earlier ? recent - 1 : s.first_index);
        if (time.unsure && !has_earlier) {
            return;
        }
    }
    chassis_timekeeper_witness(&w->clock->lone, clocks, time.ns);
}

void cat_clock_start(struct cat_clock *clock, struct chassis_streams *streams)
{
    clock->node = chassis_streams_node(streams);
    if (clock->node == NULL) {
        struct witnesses w = {clock, chassis_streams_journal(streams)};
        chassis_journal_each_stream(w.journal, witness_stream, &w);
    }
    clock->begun_ns = cat_clock_time(clock).now_ns;
    clock->base_ns = clock->begun_ns - (int64_t)chassis_now_ns(clock->loop);
}

int64_t cat_clock_settled(struct cat_clock *clock)
{
    struct chassis_time time = cat_clock_time(clock);
    return cat_clock_wall(clock) - (time.now_ns - time.settled_ns);
}

int64_t cat_clock_expiry_of(struct cat_clock *clock, int64_t expiry_ns, bool forwarded)
{
    if (expiry_ns == INT64_MAX || !forwarded || !(clock->has_centre || clock->awaits_centre)) {
        return expiry_ns;
    }
    int64_t centre_ns = cat_clock_centre(clock), own_ns;
    bool far = __builtin_sub_overflow(expiry_ns, centre_ns - cat_clock_settled(clock), &own_ns);
    return far ? expiry_ns : own_ns;
}

int64_t cat_clock_expiry(struct cat_clock *clock, const struct cat_event *event)
{
    return event->has_expirytime ? cat_clock_expiry_of(clock, cat_timestamp_ns(event->expirytime),
                                                       cat_clock_is_by_centre(clock, event))
                                 : INT64_MAX;
}

int64_t cat_clock_hold_ns(const struct cat_clock *clock, const struct cat_event *event,
                          bool was_due)
{
    bool timed = event->has_expirytime || (event->has_notbefore && !was_due);
    if (!clock->awaits_centre || !timed || !cat_event_is_forwarded(event)) {
        return 0;
    }
    int64_t bound_ns = cat_clock_centre(clock);
    int64_t end_ns = cat_timestamp_ns(event->has_expirytime ? event->expirytime : event->notbefore);
    if (end_ns <= bound_ns) {
        return 0;
    }
    return end_ns < bound_ns + HOLD_MAX_NS ? end_ns - bound_ns : HOLD_MAX_NS;
}

/* A time that may be wrong gets the longest lag, so that no later start counts an age from it. */
uint16_t cat_clock_mark(struct cat_clock *clock, int64_t clock_ns, int64_t later_ns)
{
    struct chassis_time time = cat_clock_time(clock);
    if (!time.confirmed || chassis_time_in_doubt(&time)) {
        return cat_clock_lag_mark(INT64_MAX);
    }
    int64_t true_ns = time.now_ns - (cat_clock_now(clock) - clock_ns);
    return cat_clock_lag_mark((true_ns > clock_ns ? true_ns : clock_ns) - later_ns);
}

int64_t cat_clock_set(struct cat_clock *clock)
{
    int64_t now_ns = cat_clock_now(clock);
    int64_t ahead_ns = cat_clock_time(clock).now_ns - now_ns;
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
    bool past = chassis_time_is_set(record->time_ns + set_ns) && later_ns < now_ns &&
                lag_ns < (uint64_t)now_ns - (uint64_t)later_ns;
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
        int64_t ahead_ns = cat_clock_is_by_wall(clock, event) ? cat_clock_set(clock)
                                                              : clock->centre_ns - clock->base_ns;
        bool far = __builtin_sub_overflow(time_ns, ahead_ns, &due_ns);
        return far ? time_ns : due_ns;
    }
    return event->delay_ms > 0
               ? cat_clock_stored(clock, stored) + event->delay_ms * (int64_t)CHASSIS_NS_PER_MS
               : 0;
}
