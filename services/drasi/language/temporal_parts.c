/* Times and durations made of named parts, and taken apart. */
#include "base/calendar.h"
#include "drasi/language/temporal.h"

static bool is(struct chassis_view name, const char *word)
{
    return chassis_view_is(name, word);
}

static struct drs_value duration_of_map(struct drs_map map)
{
    struct drs_value sum = drs_duration_make(0, 0, 0, 0);
    for (size_t i = 0; i < map.count; i++) {
        struct drs_value unit = drs_duration_unit(map.entries[i].key);
        sum = drs_temporal_add(sum, drs_duration_scale(unit, map.entries[i].value, false));
    }
    return sum;
}

static bool set_part(struct drs_civil *c, struct chassis_view name, int64_t n)
{
    int64_t *field = is(name, "year")     ? &c->year
                     : is(name, "month")  ? &c->month
                     : is(name, "day")    ? &c->day
                     : is(name, "hour")   ? &c->hour
                     : is(name, "minute") ? &c->minute
                     : is(name, "second") ? &c->second
                                          : NULL;
    if (field != NULL) {
        *field = n;
        return true;
    }
    int64_t unit_ns = is(name, "millisecond")   ? 1000000
                      : is(name, "microsecond") ? 1000
                                                : is(name, "nanosecond");
    if (unit_ns != 0 && n >= 0 && n < DRS_SECOND_NS) {
        c->nanos += n * unit_ns;
        return true;
    }
    bool millis = is(name, "epochMillis");
    if (!millis && !is(name, "epochSeconds")) {
        return false;
    }
    struct drs_temporal_fields fields = {{millis ? drs_floor_div(n, 1000) : n,
                                          millis ? drs_floor_mod(n, 1000) * 1000000 : 0,
                                          c->offset_s}};
    struct drs_value instant = drs_temporal_join(DRS_DATETIME, fields);
    if (instant.type == DRS_NULL) {
        return false;
    }
    *c = drs_civil_of(instant);
    return c->year >= 1 && c->year <= 9999;
}

static const char time_keys[] = "year month day hour minute second millisecond microsecond "
                                "nanosecond epochSeconds epochMillis timezone";
/* Since DRS_ENGINE_EXACT: other times to start from, and other ways to name a day. */
static const char base_keys[] = "date time datetime";
static const char day_keys[] = "week dayOfWeek quarter dayOfQuarter ordinalDay";

static bool is_among(struct chassis_view name, const char *words)
{
    return drs_word_index(name, words, " ", strncmp) >= 0;
}

bool drs_temporal_takes(enum drs_type type, struct chassis_view key)
{
    return type == DRS_DURATION
               ? drs_duration_unit(key).type != DRS_NULL
               : is_among(key, time_keys) || is_among(key, base_keys) || is_among(key, day_keys);
}

static bool has_any(struct drs_value map, const char *keys)
{
    bool found = false;
    for (size_t i = 0; !found && i < map.map.count; i++) {
        found = is_among(map.map.entries[i].key, keys);
    }
    return found;
}

/* Takes the times under `date`, `time` and `datetime`. A clock with a zone is moved to the zone that
 * `c` has, if the map names one. */
static bool take_bases(enum drs_type type, struct drs_value map, struct drs_civil *c)
{
    struct drs_value both = drs_value_get(map, "datetime");
    struct drs_value date = both.type != DRS_NULL ? both : drs_value_get(map, "date");
    struct drs_value clock = both.type != DRS_NULL ? both : drs_value_get(map, "time");
    if ((both.type != DRS_NULL && has_any(map, "date time")) || drs_is_infinite(date) ||
        (date.type != DRS_NULL && !drs_has_date(date.type)) || drs_is_infinite(clock) ||
        (clock.type != DRS_NULL && !drs_is_time(clock))) {
        return false;
    }
    struct drs_civil day = date.type != DRS_NULL ? drs_civil_of(date) : *c;
    int64_t offset_s = c->offset_s;
    *c = clock.type != DRS_NULL ? drs_civil_of(clock) : *c;
    c->year = day.year;
    c->month = day.month;
    c->day = day.day;
    if (!has_any(map, "timezone")) {
        return true;
    }
    if (drs_has_zone(clock.type) && drs_has_zone(type)) {
        int64_t wall_s = days_from_civil(c->year, c->month, c->day) * DRS_DAY_S + c->hour * 3600 +
                         c->minute * 60 + c->second + offset_s - c->offset_s;
        *c = drs_civil_of(
            (struct drs_value){.type = DRS_DATETIME, .time = {wall_s, (int32_t)c->nanos, 0}});
        if (date.type == DRS_NULL) { /* the map names the day */
            c->year = day.year;
            c->month = c->day = 1;
        }
    }
    c->offset_s = offset_s;
    return true;
}

/* From the map, else from the date that it starts from, else 1. */
static int64_t day_part(struct drs_value map, const char *key, const char *part)
{
    struct drs_value n = drs_value_get(map, key), base = drs_value_get(map, "datetime");
    base = base.type != DRS_NULL ? base : drs_value_get(map, "date");
    if (n.type == DRS_NULL && base.type != DRS_NULL) {
        n = drs_temporal_part(base, chassis_view_str(part), DRS_ENGINE_EXACT);
    }
    n = drs_is_number(n) ? drs_value_canonical(n, NULL) : n;
    return n.type == DRS_NULL                                             ? 1
           : n.type == DRS_INTEGER && n.integer >= 1 && n.integer <= 9999 ? n.integer
                                                                          : 0;
}

/* The day of a week, of a quarter or of the year. */
static bool take_day(struct drs_value map, struct drs_civil *c)
{
    bool by_week = has_any(map, "week dayOfWeek"),
         by_quarter = has_any(map, "quarter dayOfQuarter");
    if (by_week + by_quarter + has_any(map, "ordinalDay") + has_any(map, "month day") > 1 ||
        c->year < 1 || c->year > 9999) {
        return false;
    }
    int64_t year = by_week ? day_part(map, "year", "weekYear") : c->year;
    int64_t first = days_from_civil(year, 1, 1), end = days_from_civil(year + 1, 1, 1), day;
    bool fits = true;
    if (by_week) { /* a week belongs to the year of its Thursday */
        int64_t thursday =
            first + drs_floor_mod(-first, 7) + (day_part(map, "week", "week") - 1) * 7;
        int64_t weekday = day_part(map, "dayOfWeek", "dayOfWeek");
        fits = thursday >= first && thursday < end && weekday >= 1 && weekday <= 7;
        day = thursday + weekday - 4;
    } else {
        if (by_quarter) {
            int64_t quarter = day_part(map, "quarter", "quarter");
            fits = quarter >= 1 && quarter <= 4;
            first = fits ? days_from_civil(year, 3 * quarter - 2, 1) : first;
            end = fits && quarter < 4 ? days_from_civil(year, 3 * quarter + 1, 1) : end;
        }
        const char *key = by_quarter ? "dayOfQuarter" : "ordinalDay";
        day = first + day_part(map, key, key) - 1;
        fits = fits && day >= first && day < end;
    }
    civil_from_days(day, &c->year, &c->month, &c->day);
    return fits;
}

static struct drs_value time_of_map(enum drs_type type, struct drs_value map, bool exact)
{
    struct drs_civil c = {.year = drs_has_date(type) ? 0 : 1970, .month = 1, .day = 1};
    struct drs_value zone = drs_value_get(map, "timezone");
    bool has_zone = zone.type == DRS_TEXT && drs_offset_parse(zone.text, &c.offset_s);
    bool based = exact && has_any(map, base_keys);
    if (based && !take_bases(type, map, &c)) {
        return drs_null();
    }
    c.nanos = based && has_any(map, "millisecond microsecond nanosecond") ? 0 : c.nanos;
    for (size_t i = 0; i < map.map.count; i++) {
        struct drs_entry part = map.map.entries[i];
        if ((has_zone && is(part.key, "timezone")) ||
            (exact && (is_among(part.key, base_keys) || is_among(part.key, day_keys)))) {
            continue;
        }
        struct drs_value n =
            drs_is_number(part.value) ? drs_value_canonical(part.value, NULL) : part.value;
        if (n.type != DRS_INTEGER || !set_part(&c, part.key, n.integer)) {
            return drs_null();
        }
    }
    if (has_any(map, day_keys) && !take_day(map, &c)) {
        return drs_null();
    }
    if (based && !has_any(map, "day") && c.year >= 1 && c.year <= 9999 && c.month >= 1 &&
        c.month <= 12) {
        int64_t last = drs_days_of_month(c.year, c.month);
        c.day = c.day < last ? c.day : last;
    }
    return map.map.count > has_zone ? drs_civil_value(type, c) : drs_null();
}

struct drs_value drs_temporal_make(enum drs_type type, struct drs_value from, uint32_t engine)
{
    bool exact = drs_engine_has(engine, DRS_ENGINE_EXACT);
    if (from.type == type) {
        return from;
    }
    if (from.type == DRS_TEXT) {
        return exact ? drs_time_parse_wide(type, from.text) : drs_time_parse(type, from.text);
    }
    if (from.type == DRS_MAP) {
        return type == DRS_DURATION ? duration_of_map(from.map) : time_of_map(type, from, exact);
    }
    if (type == DRS_DURATION || !drs_is_time(from) ||
        (drs_has_date(type) && !drs_has_date(from.type))) {
        return drs_null();
    }
    if (drs_is_infinite(from)) {
        from.type = type;
        return drs_has_date(type) ? from : drs_null();
    }
    return drs_civil_value(type, drs_civil_of(from));
}

struct part {
    const char *name; /* NULL ends a table */
    bool exists;
    int64_t value;
};

static struct drs_value find_part(const struct part *part, struct chassis_view name)
{
    while (part->name != NULL && !is(name, part->name)) {
        part++;
    }
    return part->exists ? drs_integer(part->value) : drs_null();
}

static struct drs_value duration_part(struct drs_duration d, struct chassis_view name, bool exact)
{
    int64_t us = 0, ns = 0;
    bool has_us = !__builtin_mul_overflow(d.seconds, 1000000, &us) &&
                  !__builtin_add_overflow(us, d.nanos / 1000, &us);
    bool has_ns = !__builtin_mul_overflow(d.seconds, (int)DRS_SECOND_NS, &ns) &&
                  !__builtin_add_overflow(ns, d.nanos, &ns);
    const struct part parts[] = {
        {"years", true, d.months / 12},
        {"quarters", true, d.months / 3},
        {"months", true, d.months},
        {"weeks", true, d.days / 7},
        {"days", true, d.days},
        {"hours", true, d.seconds / 3600},
        {"minutes", true, d.seconds / 60},
        {"seconds", true, d.seconds},
        {"milliseconds", true, d.seconds * 1000 + d.nanos / 1000000},
        {"microseconds", has_us, us},
        {"nanoseconds", has_ns, ns},
        {"monthsOfYear", true, d.months % 12},
        {"daysOfWeek", true, d.days % 7},
        {"minutesOfHour", true, d.seconds / 60 % 60},
        {"secondsOfMinute", true, d.seconds % 60},
        {"millisecondsOfSecond", true, d.nanos / 1000000},
        {"quartersOfYear", exact, d.months / 3 % 4},
        {"monthsOfQuarter", exact, d.months % 3},
        {"microsecondsOfSecond", exact, d.nanos / 1000},
        {"nanosecondsOfSecond", true, d.nanos},
        {0},
    };
    return find_part(parts, name);
}

struct drs_value drs_temporal_part(struct drs_value value, struct chassis_view name,
                                   uint32_t engine)
{
    bool exact = drs_engine_has(engine, DRS_ENGINE_EXACT);
    if (value.type == DRS_DURATION) {
        return duration_part(value.duration, name, exact);
    }
    if (drs_is_infinite(value)) {
        return drs_null();
    }
    struct drs_civil c = drs_civil_of(value), of_thursday;
    bool date = drs_has_date(value.type), clock = value.type != DRS_DATE,
         zone = drs_has_zone(value.type);
    int64_t day = days_from_civil(c.year, c.month, c.day), weekday = drs_floor_mod(day + 3, 7) + 1;
    int64_t thursday = day + 4 - weekday; /* a week belongs to the year of its Thursday */
    civil_from_days(thursday, &of_thursday.year, &of_thursday.month, &of_thursday.day);
    const struct part parts[] = {
        {"year", date, c.year},
        {"quarter", date, (c.month + 2) / 3},
        {"month", date, c.month},
        {"week", date, (thursday - days_from_civil(of_thursday.year, 1, 1)) / 7 + 1},
        {"weekYear", date, of_thursday.year},
        {"day", date, c.day},
        {"ordinalDay", date, day - days_from_civil(c.year, 1, 1) + 1},
        {"dayOfWeek", date, weekday},
        {"weekDay", date && exact, weekday},
        {"dayOfQuarter", date && exact,
         day - days_from_civil(c.year, (c.month - 1) / 3 * 3 + 1, 1) + 1},
        {"hour", clock, c.hour},
        {"minute", clock, c.minute},
        {"second", clock, c.second},
        {"millisecond", clock, c.nanos / 1000000},
        {"microsecond", clock, c.nanos / 1000},
        {"nanosecond", clock, c.nanos},
        {"offsetMinutes", zone, c.offset_s / 60},
        {"offsetSeconds", zone, c.offset_s},
        {"epochSeconds", date, value.time.seconds},
        {"epochMillis", date, value.time.seconds * 1000 + c.nanos / 1000000},
        {0},
    };
    return find_part(parts, name);
}
