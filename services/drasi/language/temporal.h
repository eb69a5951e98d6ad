/* Dates, times and durations inside the language. A function gives null for what is out of range. */
#ifndef DRASI_LANGUAGE_TEMPORAL_H
#define DRASI_LANGUAGE_TEMPORAL_H

#include "drasi/language/eval.h"

enum {
    DRS_SECOND_NS = 1000000000,
    DRS_DAY_S = 86400,
    DRS_MONTH_S = 2629746, /* on average */
    DRS_TEMPORAL_FIELDS = 4,
};

static inline bool drs_has_date(enum drs_type type)
{
    return type >= DRS_DATETIME && type <= DRS_DATE;
}
/* The seconds of infinity. Those of -infinity are the negative. */
#define DRS_INFINITE_S ((int64_t)1 << 55)
static inline bool drs_is_infinite(struct drs_value value)
{
    return drs_has_date(value.type) &&
           (value.time.seconds == DRS_INFINITE_S || value.time.seconds == -DRS_INFINITE_S);
}
static inline bool drs_has_zone(enum drs_type type)
{
    return type == DRS_DATETIME || type == DRS_TIME;
}
/* NULL unless it is a datetime in a named zone. */
static inline const char *drs_zone_name(struct drs_value value)
{
    return value.type == DRS_DATETIME ? value.time.zone : NULL;
}
/* Division that rounds down, and what it leaves. `by` is positive. */
static inline int64_t drs_floor_div(int64_t n, int64_t by)
{
    return n / by - (n % by < 0);
}
static inline int64_t drs_floor_mod(int64_t n, int64_t by)
{
    return n % by + (n % by < 0 ? by : 0);
}

/* A time or duration as numbers that sort as it does. The first two are the instant or the length, in
 * seconds and nanoseconds. The last one of a time is 1 if its zone has a name, which joining drops. */
struct drs_temporal_fields {
    int64_t at[DRS_TEMPORAL_FIELDS];
};
struct drs_temporal_fields drs_temporal_split(struct drs_value value);
struct drs_value drs_temporal_join(enum drs_type type, struct drs_temporal_fields fields);

/* What calendar and clock show. */
struct drs_civil {
    int64_t year, month, day, hour, minute, second, nanos, offset_s;
};
struct drs_civil drs_civil_of(struct drs_value time);
int64_t drs_days_of_month(int64_t year, int64_t month);
/* Drops what `type` does not have. */
struct drs_value drs_civil_value(enum drs_type type, struct drs_civil civil);
/* Why a time of this type cannot have the zone that it is given. */
const char *drs_zone_refusal(enum drs_type type, uint32_t engine);
/* "Z", "UTC", "+01", "+0130" or "+01:30". */
bool drs_offset_parse(struct chassis_view text, int64_t *ret_offset_s);
void drs_offset_print(int offset_s, struct chassis_buf *out);

struct drs_value drs_duration_make(int64_t months, int64_t days, int64_t seconds, int64_t nanos);
/* One of a unit: "years" to "nanoseconds". */
struct drs_value drs_duration_unit(struct chassis_view name);
/* Times a number, or divided by it. Fractions of months go to the days, those of days to seconds. */
struct drs_value drs_duration_scale(struct drs_value duration, struct drs_value number,
                                    bool divide);
/* The same, but it drops the fraction of a nanosecond, as openCypher does. */
struct drs_value drs_duration_scale_down(struct drs_value duration, struct drs_value number,
                                         bool divide);
/* "P0001-02-03T04:05:06.7" */
struct drs_value drs_duration_parse_fields(struct chassis_view text);
/* A time or a duration, plus a duration. */
struct drs_value drs_temporal_add(struct drs_value value, struct drs_value duration);

/* date(x) to duration(x): of text, a map or another time. */
struct drs_value drs_temporal_make(enum drs_type type, struct drs_value from, uint32_t engine);
/* May such a map have this key? */
bool drs_temporal_takes(enum drs_type type, struct chassis_view key);
/* value.year and the like. */
struct drs_value drs_temporal_part(struct drs_value value, struct chassis_view name,
                                   uint32_t engine);

/* ---- temporal_zoned.c: what needs the rules of zones ---- */

/* Is it a name, and no offset? */
bool drs_zone_is_named(struct chassis_view zone);
/* What stands in brackets at the end of a text; empty without them. */
struct chassis_view drs_zone_suffix(struct chassis_view text);
/* As drs_temporal_make. */
struct drs_value drs_zoned_make(struct drs_eval *eval, enum drs_type type, struct drs_value from);
/* As drs_temporal_add. Months and days keep the clock, also across a change of the offset. */
struct drs_value drs_zoned_add(struct drs_eval *eval, struct drs_value value,
                               struct drs_value duration);
/* The same instant at an offset or in a named zone. */
struct drs_value drs_zoned_move(struct drs_eval *eval, struct drs_value time,
                                struct chassis_view zone);
/* The same clock in the zone of another time. Unchanged unless both types have zones. */
struct drs_value drs_zoned_like(struct drs_eval *eval, struct drs_value time,
                                struct drs_value like);

#endif
