/* Arithmetic of times and durations. */
#include "drasi/language/temporal.h"

#include <math.h>

#include "base/calendar.h"
#include "drasi/language/decimal.h"

/* Sums of a few such numbers cannot overflow. */
static const int64_t seconds_max = (int64_t)1 << 56;
/* Beyond the years of PostgreSQL. */
static const int64_t wide_seconds_max = (int64_t)1 << 48;

static bool within(int64_t n, int64_t min, int64_t max)
{
    return n >= min && n <= max;
}

int64_t drs_days_of_month(int64_t year, int64_t month)
{
    return month == 12 ? 31 : days_from_civil(year, month + 1, 1) - days_from_civil(year, month, 1);
}

static struct drs_value from_wall(enum drs_type type, int64_t wall_s, int64_t nanos,
                                  int64_t offset_s)
{
    if (!drs_has_date(type)) {
        wall_s = drs_floor_mod(wall_s, DRS_DAY_S);
    } else if (type == DRS_DATE) {
        wall_s -= drs_floor_mod(wall_s, DRS_DAY_S);
        nanos = 0;
    }
    offset_s = drs_has_zone(type) ? offset_s : 0;
    if (!within(drs_floor_div(wall_s, DRS_DAY_S), days_from_civil(1, 1, 1),
                days_from_civil(9999, 12, 31)) ||
        !within(nanos, 0, DRS_SECOND_NS - 1) || !within(offset_s, -18 * 3600, 18 * 3600)) {
        return drs_null();
    }
    return (struct drs_value){.type = type,
                              .time = {wall_s - offset_s, (int32_t)nanos, (int32_t)offset_s}};
}

struct drs_civil drs_civil_of(struct drs_value time)
{
    int64_t wall_s = time.time.seconds + time.time.offset_s;
    int64_t of_day = drs_floor_mod(wall_s, DRS_DAY_S);
    struct drs_civil c = {.hour = of_day / 3600,
                          .minute = of_day / 60 % 60,
                          .second = of_day % 60,
                          .nanos = time.time.nanos,
                          .offset_s = time.time.offset_s};
    c.hour = !drs_has_date(time.type) && wall_s == DRS_DAY_S ? 24 : c.hour;
    civil_from_days(drs_floor_div(wall_s, DRS_DAY_S), &c.year, &c.month, &c.day);
    return c;
}

struct drs_value drs_civil_value(enum drs_type type, struct drs_civil c)
{
    bool end_of_day = c.hour == 24 && c.minute == 0 && c.second == 0 && c.nanos == 0;
    if (!within(c.year, 1, 9999) || !within(c.month, 1, 12) ||
        !within(c.day, 1, drs_days_of_month(c.year, c.month)) ||
        !within(c.hour, 0, 23 + end_of_day) || !within(c.minute, 0, 59) ||
        !within(c.second, 0, 59)) {
        return drs_null();
    }
    int64_t midnight_s = days_from_civil(c.year, c.month, c.day) * DRS_DAY_S;
    return from_wall(type, midnight_s + c.hour * 3600 + c.minute * 60 + c.second, c.nanos,
                     c.offset_s);
}

struct drs_value drs_datetime(int64_t epoch_ms)
{
    return from_wall(DRS_DATETIME, drs_floor_div(epoch_ms, 1000),
                     drs_floor_mod(epoch_ms, 1000) * 1000000, 0);
}

struct drs_value drs_duration_make(int64_t months, int64_t days, int64_t seconds, int64_t nanos)
{
    if (__builtin_add_overflow(seconds, drs_floor_div(nanos, DRS_SECOND_NS), &seconds) ||
        !within(months, -INT32_MAX, INT32_MAX) || !within(days, -INT32_MAX, INT32_MAX) ||
        !within(seconds, -seconds_max / 16, seconds_max / 16)) {
        return drs_null();
    }
    return (struct drs_value){.type = DRS_DURATION,
                              .duration = {seconds, (int32_t)drs_floor_mod(nanos, DRS_SECOND_NS),
                                           (int32_t)months, (int32_t)days}};
}

struct drs_temporal_fields drs_temporal_split(struct drs_value value)
{
    if (value.type != DRS_DURATION) {
        return (struct drs_temporal_fields){{value.time.seconds, value.time.nanos,
                                             value.time.offset_s, drs_zone_name(value) != NULL}};
    }
    struct drs_duration d = value.duration;
    int64_t length_s = (int64_t)d.months * DRS_MONTH_S + (int64_t)d.days * DRS_DAY_S + d.seconds;
    return (struct drs_temporal_fields){{length_s, d.nanos, d.months, d.days}};
}

struct drs_value drs_temporal_join(enum drs_type type, struct drs_temporal_fields fields)
{
    const int64_t *at = fields.at;
    if (!within(type, DRS_DATETIME, DRS_DURATION) || !within(at[0], -seconds_max, seconds_max) ||
        !within(at[2], INT32_MIN, INT32_MAX) || !within(at[3], INT32_MIN, INT32_MAX)) {
        return drs_null();
    }
    if (type == DRS_DURATION) {
        return drs_duration_make(at[2], at[3], at[0] - at[2] * DRS_MONTH_S - at[3] * DRS_DAY_S,
                                 at[1]);
    }
    struct drs_value time = {.type = type, .time = {at[0], 0, 0}};
    if (drs_is_infinite(time)) {
        return time;
    }
    /* What only drs_time_parse_wide makes is checked on an ordinary day, and moved back. */
    int64_t wall_s = at[0] + at[2];
    bool wide = drs_has_date(type) ? within(wall_s, -wide_seconds_max, wide_seconds_max)
                                   : wall_s == DRS_DAY_S && at[1] == 0;
    int64_t moved_s = wide ? wall_s - drs_floor_mod(wall_s, DRS_DAY_S) : 0;
    time = from_wall(type, wall_s - moved_s, at[1], at[2]);
    time.time.seconds += time.type != DRS_NULL ? moved_s : 0;
    return time;
}

struct drs_value drs_duration_unit(struct chassis_view name)
{
    static const struct {
        const char *name;
        struct drs_duration one;
    } units[] = {
        {"years", {.months = 12}},
        {"quarters", {.months = 3}},
        {"months", {.months = 1}},
        {"weeks", {.days = 7}},
        {"days", {.days = 1}},
        {"hours", {.seconds = 3600}},
        {"minutes", {.seconds = 60}},
        {"seconds", {.seconds = 1}},
        {"milliseconds", {.nanos = 1000000}},
        {"microseconds", {.nanos = 1000}},
        {"nanoseconds", {.nanos = 1}},
    };
    for (size_t i = 0; i < sizeof units / sizeof units[0]; i++) {
        if (chassis_view_is(name, units[i].name)) {
            return (struct drs_value){.type = DRS_DURATION, .duration = units[i].one};
        }
    }
    return drs_null();
}

/* A fraction of a nanosecond counts if it reaches `threshold`. */
static struct drs_value scale(struct drs_value duration, struct drs_value number, bool divide,
                              double threshold)
{
    if (duration.type != DRS_DURATION || !drs_is_number(number)) {
        return drs_null();
    }
    static const double to_next[] = {(double)DRS_MONTH_S / DRS_DAY_S, DRS_DAY_S, DRS_SECOND_NS, 0};
    struct drs_duration d = duration.duration;
    int64_t parts[] = {d.months, d.days, d.seconds, d.nanos};
    number = number.type == DRS_DECIMAL ? drs_decimal_canonical(number) : number;
    double by = drs_real_of(number), carry = 0;
    for (size_t i = 0; i < 4; i++) {
        double real = (divide ? (double)parts[i] / by : (double)parts[i] * by) + carry;
        if (!(fabs(real) < 0x1p62)) {
            return drs_null();
        }
        if (number.type == DRS_INTEGER && !divide) {
            parts[i] *= number.integer;
        } else {
            parts[i] = (int64_t)real;
            parts[i] += i == 3 && fabs(real - trunc(real)) >= threshold ? (real < 0 ? -1 : 1) : 0;
            carry = (real - (double)parts[i]) * to_next[i];
        }
    }
    return drs_duration_make(parts[0], parts[1], parts[2], parts[3]);
}

struct drs_value drs_duration_scale(struct drs_value duration, struct drs_value number, bool divide)
{
    return scale(duration, number, divide, 0.5);
}

struct drs_value drs_duration_scale_down(struct drs_value duration, struct drs_value number,
                                         bool divide)
{
    return scale(duration, number, divide, 0.9); /* what is closer is an error of the floats */
}

static struct drs_value add_months(struct drs_value time, int64_t months)
{
    struct drs_civil c = drs_civil_of(time);
    months += c.year * 12 + c.month - 1;
    c.year = drs_floor_div(months, 12);
    c.month = drs_floor_mod(months, 12) + 1;
    int64_t last = drs_days_of_month(c.year, c.month);
    c.day = c.day < last ? c.day : last;
    return drs_civil_value(time.type, c);
}

struct drs_value drs_temporal_add(struct drs_value value, struct drs_value duration)
{
    if (duration.type != DRS_DURATION) {
        return drs_null();
    }
    struct drs_duration d = duration.duration;
    if (value.type == DRS_DURATION) {
        struct drs_duration e = value.duration;
        return drs_duration_make((int64_t)d.months + e.months, (int64_t)d.days + e.days,
                                 d.seconds + e.seconds, d.nanos + e.nanos);
    }
    if (drs_is_infinite(value)) {
        return value;
    }
    if (d.months != 0 && drs_has_date(value.type)) {
        value = add_months(value, d.months);
    }
    if (!drs_is_time(value)) {
        return drs_null();
    }
    if (value.type == DRS_DATE) { /* only whole days count */
        d.seconds = (d.seconds + (d.seconds < 0 && d.nanos > 0)) / DRS_DAY_S * DRS_DAY_S;
    }
    struct drs_time t = value.time;
    int32_t nanos = t.nanos + d.nanos;
    int64_t wall_s = t.seconds + t.offset_s + (int64_t)d.days * DRS_DAY_S + d.seconds;
    return from_wall(value.type, wall_s + nanos / DRS_SECOND_NS, nanos % DRS_SECOND_NS, t.offset_s);
}

bool drs_moment_ms(struct drs_value moment, int64_t *ret_ms)
{
    if (drs_is_number(moment) && moment.type != DRS_INTEGER) {
        moment = drs_number(ceil(drs_real_of(moment)));
    }
    if (moment.type == DRS_INTEGER) {
        moment = drs_datetime(moment.integer);
    }
    if (!drs_has_date(moment.type) || moment.time.seconds == DRS_INFINITE_S) {
        return false;
    }
    moment.time.seconds = drs_is_infinite(moment) ? -wide_seconds_max : moment.time.seconds;
    *ret_ms = moment.time.seconds * 1000 + (moment.time.nanos + 999999) / 1000000;
    return true;
}

bool drs_moment_after_ms(int64_t start_ms, struct drs_value duration, int64_t *ret_ms)
{
    return drs_moment_ms(drs_temporal_add(drs_datetime(start_ms), duration), ret_ms);
}
