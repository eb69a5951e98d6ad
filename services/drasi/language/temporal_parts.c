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
    if (instant.type != DRS_NULL) {
        *c = drs_civil_of(instant);
    }
    return instant.type != DRS_NULL;
}

static struct drs_value time_of_map(enum drs_type type, struct drs_value map)
{
    struct drs_civil c = {.year = drs_has_date(type) ? 0 : 1970, .month = 1, .day = 1};
    struct drs_value zone = drs_value_get(map, "timezone");
    bool has_zone = zone.type == DRS_TEXT && drs_offset_parse(zone.text, &c.offset_s);
    for (size_t i = 0; i < map.map.count; i++) {
        struct drs_entry part = map.map.entries[i];
        if (has_zone && is(part.key, "timezone")) {
            continue;
        }
        struct drs_value n =
            part.value.type == DRS_FLOAT ? drs_number(part.value.real) : part.value;
        if (n.type != DRS_INTEGER || !set_part(&c, part.key, n.integer)) {
            return drs_null();
        }
    }
    return map.map.count > has_zone ? drs_civil_value(type, c) : drs_null();
}

struct drs_value drs_temporal_make(enum drs_type type, struct drs_value from)
{
    if (from.type == type) {
        return from;
    }
    if (from.type == DRS_TEXT) {
        return drs_time_parse(type, from.text);
    }
    if (from.type == DRS_MAP) {
        return type == DRS_DURATION ? duration_of_map(from.map) : time_of_map(type, from);
    }
    if (type == DRS_DURATION || !drs_is_time(from) ||
        (drs_has_date(type) && !drs_has_date(from.type))) {
        return drs_null();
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

static struct drs_value duration_part(struct drs_duration d, struct chassis_view name)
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
        {"nanosecondsOfSecond", true, d.nanos},
        {0},
    };
    return find_part(parts, name);
}

struct drs_value drs_temporal_part(struct drs_value value, struct chassis_view name)
{
    if (value.type == DRS_DURATION) {
        return duration_part(value.duration, name);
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
