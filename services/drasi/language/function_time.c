/* Functions that truncate times, measure between them, and make them of the epoch. */
#include <strings.h>

#include "base/calendar.h"
#include "drasi/language/expr.h"
#include "drasi/language/temporal.h"

static bool is_finite_time(struct drs_value value)
{
    return drs_is_time(value) && !drs_is_infinite(value);
}

/* --- truncate --- */

/* In the order of DRS_TRUNCATION_UNITS. */
enum unit {
    MILLENNIUM,
    CENTURY,
    DECADE,
    YEAR,
    WEEK_YEAR,
    QUARTER,
    MONTH,
    WEEK,
    DAY,
    HOUR,
    MINUTE,
    SECOND,
    MILLISECOND,
    MICROSECOND,
};

static int64_t monday_of(int64_t day)
{
    return day - drs_floor_mod(day + 3, 7);
}

static void truncate_date(struct drs_civil *c, enum unit unit)
{
    static const int64_t years[] = {
        [MILLENNIUM] = 1000, [CENTURY] = 100, [DECADE] = 10, [YEAR] = 1};
    int64_t day = days_from_civil(c->year, c->month, c->day);
    if (unit <= YEAR) {
        day = days_from_civil(c->year - drs_floor_mod(c->year, years[unit]), 1, 1);
    } else if (unit == WEEK_YEAR) { /* that of the Thursday; its first week has January 4 */
        civil_from_days(monday_of(day) + 3, &c->year, &c->month, &c->day);
        day = monday_of(days_from_civil(c->year, 1, 4));
    } else if (unit <= MONTH) {
        day = days_from_civil(c->year, c->month - (unit == QUARTER ? (c->month - 1) % 3 : 0), 1);
    } else if (unit == WEEK) {
        day = monday_of(day);
    }
    civil_from_days(day, &c->year, &c->month, &c->day);
}

static void truncate_clock(struct drs_civil *c, enum unit unit)
{
    c->hour = unit >= HOUR ? c->hour : 0;
    c->minute = unit >= MINUTE ? c->minute : 0;
    c->second = unit >= SECOND ? c->second : 0;
    c->nanos -= c->nanos % (unit == MICROSECOND   ? 1000
                            : unit == MILLISECOND ? 1000000
                                                  : DRS_SECOND_NS);
}

/* The map that starts from `base` and sets the `given` parts. Null if they name another start. */
static struct drs_value parts_over(struct drs_eval *eval, struct drs_value base,
                                   struct drs_map given)
{
    enum { OWN = 3 };
    struct drs_entry *entries = DRS_NEW(eval->arena, struct drs_entry, OWN + given.count);
    drs_eval_spend(eval, 0, 2 * (OWN + (uint64_t)given.count) * DRS_VALUE_BYTES);
    entries[0] = (struct drs_entry){chassis_view_str("datetime"), base};
    entries[1] =
        (struct drs_entry){chassis_view_str("millisecond"), drs_integer(base.time.nanos / 1000000)};
    entries[2] = (struct drs_entry){chassis_view_str("microsecond"),
                                    drs_integer(base.time.nanos / 1000 % 1000)};
    for (size_t i = 0; i < given.count; i++) {
        if (drs_word_among(given.entries[i].key, "date time datetime epochSeconds epochMillis")) {
            return drs_null();
        }
        entries[OWN + i] = given.entries[i];
    }
    return drs_map_value(drs_map_make(entries, OWN + given.count));
}

/* A zone among the given parts replaces that of the time, and leaves its clock alone. */
static struct drs_value truncated(const struct drs_call *c, struct drs_value given)
{
    enum drs_type type = (enum drs_type)c->variant;
    struct drs_value from = c->args[1];
    int unit = drs_word_index(c->args[0].text, DRS_TRUNCATION_UNITS, ", ", strncasecmp);
    if (unit < (drs_has_date(type) ? 0 : DAY) || (type == DRS_DATE && unit > DAY) ||
        !drs_is_time(from) || (drs_has_date(type) && !drs_has_date(from.type))) {
        return drs_null();
    }
    if (drs_is_infinite(from)) {
        return drs_temporal_make(type, from, c->eval->engine);
    }
    struct drs_civil civil = drs_civil_of(from);
    truncate_date(&civil, (enum unit)unit);
    truncate_clock(&civil, (enum unit)unit);
    struct drs_value time = drs_civil_value(DRS_LOCALDATETIME, civil);
    if (time.type != DRS_NULL && given.map.count != 0) {
        time = parts_over(c->eval, time, given.map);
    }
    time = drs_zoned_make(c->eval, type, time);
    return drs_value_get(given, "timezone").type != DRS_NULL ? time
                                                             : drs_zoned_like(c->eval, time, from);
}

static struct drs_value run_truncate(const struct drs_call *c)
{
    struct drs_value given = c->count == 3 ? c->args[2] : drs_map_value((struct drs_map){0});
    if (drs_map_has_null(given)) {
        return drs_null();
    }
    struct drs_value time = truncated(c, given);
    return time.type != DRS_NULL ? time : drs_eval_fail(c->eval);
}

/* --- between --- */

enum { IN_MONTHS = 1, IN_DAYS = 2, IN_SECONDS = 4 };

static int64_t wall_of(struct drs_value time)
{
    return time.time.seconds + time.time.offset_s;
}

/* As a datetime. The date and the zone that it lacks are those of the other time. */
static struct drs_value completed(struct drs_eval *eval, struct drs_value time,
                                  struct drs_value other)
{
    struct drs_value whole = time;
    whole.type = DRS_DATETIME;
    whole.time.zone = drs_zone_name(time);
    if (!drs_has_date(time.type) && drs_has_date(other.type)) {
        whole.time.seconds += wall_of(other) - drs_floor_mod(wall_of(other), DRS_DAY_S);
    }
    return drs_has_zone(time.type) ? whole : drs_zoned_like(eval, whole, other);
}

/* Whole months or days, by the clock and calendar of `from`. */
static int64_t count_until(struct drs_eval *eval, struct drs_value from, struct drs_value to,
                           bool months)
{
    enum { MONTH_DAYS_MAX = 32 };
    const char *zone = from.time.zone;
    int64_t end_s = zone != NULL ? wall_of(drs_zoned_move(eval, to, chassis_view_str(zone)))
                                 : to.time.seconds + from.time.offset_s;
    int64_t seconds = end_s - wall_of(from), nanos = to.time.nanos - from.time.nanos;
    seconds += (seconds < 0 && nanos > 0) - (seconds > 0 && nanos < 0);
    int64_t days = seconds / DRS_DAY_S;
    if (!months) {
        return days;
    }
    struct drs_civil first = drs_civil_of(from), last;
    civil_from_days(drs_floor_div(wall_of(from), DRS_DAY_S) + days, &last.year, &last.month,
                    &last.day);
    int64_t whole = (last.year - first.year) * 12 + last.month - first.month;
    return (whole * MONTH_DAYS_MAX + last.day - first.day) / MONTH_DAYS_MAX;
}

static struct drs_value run_between(const struct drs_call *c)
{
    if (!is_finite_time(c->args[0]) || !is_finite_time(c->args[1])) {
        return drs_null();
    }
    struct drs_value from = completed(c->eval, c->args[0], c->args[1]);
    struct drs_value to = completed(c->eval, c->args[1], c->args[0]);
    bool dated = drs_has_date(c->args[0].type) && drs_has_date(c->args[1].type);
    int64_t counts[2] = {0, 0}; /* months and days */
    for (size_t i = 0; dated && i < 2 && from.type != DRS_NULL && to.type != DRS_NULL; i++) {
        if ((c->variant & (i == 0 ? IN_MONTHS : IN_DAYS)) != 0) {
            counts[i] = count_until(c->eval, from, to, i == 0);
            from = drs_zoned_add(c->eval, from,
                                 drs_duration_make(i == 0 ? counts[0] : 0, counts[1], 0, 0));
        }
    }
    if (from.type == DRS_NULL || to.type == DRS_NULL) {
        return drs_null();
    }
    to = (c->variant & IN_SECONDS) != 0 ? to : from;
    return drs_duration_make(counts[0], counts[1], to.time.seconds - from.time.seconds,
                             to.time.nanos - from.time.nanos);
}

/* --- instants --- */

static struct drs_value run_from_epoch(const struct drs_call *c)
{
    if (c->count == 1) {
        return drs_datetime(c->args[0].integer);
    }
    struct drs_value time = drs_temporal_join(
        DRS_DATETIME, (struct drs_temporal_fields){{c->args[0].integer, c->args[1].integer}});
    return is_finite_time(time) ? time : drs_null();
}

static struct drs_value run_in_zone(const struct drs_call *c)
{
    return drs_zoned_move(c->eval, c->args[0], c->args[1].text);
}

enum { TRUNCATES = FUNCTION_TRUNCATES | FUNCTION_GIVES_NULL };

const struct drs_function drs_time_functions[] = {
    {"date.truncate", "taM", run_truncate, DRS_DATE, TRUNCATES},
    {"time.truncate", "taM", run_truncate, DRS_TIME, TRUNCATES},
    {"localtime.truncate", "taM", run_truncate, DRS_LOCALTIME, TRUNCATES},
    {"datetime.truncate", "taM", run_truncate, DRS_DATETIME, TRUNCATES | FUNCTION_READS_ZONES},
    {"localdatetime.truncate", "taM", run_truncate, DRS_LOCALDATETIME, TRUNCATES},
    {"duration.between duration_between", "aa", run_between, IN_MONTHS | IN_DAYS | IN_SECONDS, 0},
    {"duration.inMonths", "aa", run_between, IN_MONTHS, 0},
    {"duration.inDays", "aa", run_between, IN_DAYS, 0},
    {"duration.inSeconds", "aa", run_between, IN_SECONDS, 0},
    {"datetime.fromEpoch", "ii", run_from_epoch, 0, 0},
    {"datetime.fromEpochMillis", "i", run_from_epoch, 0, 0},
    {"#zone", "at", run_in_zone, 0, FUNCTION_READS_ZONES},
    {0},
};
