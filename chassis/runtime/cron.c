#include "runtime/cron.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "base/amount.h"
#include "base/array.h"
#include "base/calendar.h"

enum {
    MINUTE_MS = 60000,
    DAY_MINUTES = 24 * 60,
    DAYS_MAX = 41 * 366, /* 29 February meets each weekday within 40 years */
    EVERY_MIN_MS = 10,
    EVERY_MAX_DAYS = 366,
};
#define BLANKS " \t\r\n"

static const struct field {
    const char *name;
    unsigned min, max;
    const char *names; /* of the values from `min` on, three letters each */
} fields[WHEN_FIELDS] = {
    {"minute", 0, 59, ""},
    {"hour", 0, 23, ""},
    {"day", 1, 31, ""},
    {"month", 1, 12, "janfebmaraprmayjunjulaugsepoctnovdec"},
    {"weekday", 0, 7, "sunmontuewedthufrisat"},
};

static const char *const macros[][2] = {
    {"@hourly", "0 * * * *"},   {"@daily", "0 0 * * *"},   {"@midnight", "0 0 * * *"},
    {"@weekly", "0 0 * * 0"},   {"@monthly", "0 0 1 * *"}, {"@yearly", "0 0 1 1 *"},
    {"@annually", "0 0 1 1 *"},
};

static bool take_number(const char **at, unsigned *ret_value)
{
    const char *begin = *at;
    for (*ret_value = 0; isdigit((unsigned char)**at) && *ret_value < 1000; ++*at) {
        *ret_value = *ret_value * 10 + (unsigned)(**at - '0');
    }
    return *at != begin;
}

static bool take_value(const struct field *f, const char **at, unsigned *ret_value)
{
    for (size_t i = 0; f->names[3 * i] != '\0'; i++) {
        if (strncasecmp(*at, f->names + 3 * i, 3) == 0) {
            *at += 3;
            *ret_value = f->min + (unsigned)i;
            return true;
        }
    }
    return take_number(at, ret_value) && *ret_value >= f->min && *ret_value <= f->max;
}

static bool take(const char **at, char c)
{
    bool there = **at == c;
    *at += there;
    return there;
}

/* Quartz and Spring write '?' for any day. */
static bool take_any(const struct field *f, const char **at)
{
    return take(at, '*') ||
           ((f == &fields[WHEN_DAY] || f == &fields[WHEN_WEEKDAY]) && take(at, '?'));
}

enum mistake { NO_MISTAKE, BAD_VALUE, BAD_STEP, BAD_ORDER };

/* A longer step would not mean what it seems to say: 90 minutes would be 60. */
static unsigned step_max(const struct field *f)
{
    return f == &fields[WHEN_WEEKDAY] ? 7 : f->max - f->min + 1;
}

/* A star, a value or a range, each with or without a step. */
static enum mistake take_item(const struct field *f, const char **at, uint64_t *bits)
{
    unsigned from = f->min, to = f->max, step = 1;
    if (!take_any(f, at)) {
        if (!take_value(f, at, &from)) {
            return BAD_VALUE;
        }
        to = **at == '/' ? f->max : from;
        if (take(at, '-') && !take_value(f, at, &to)) {
            return BAD_VALUE;
        }
        to = f == &fields[WHEN_WEEKDAY] && to == 0 && from != 0 ? 7 : to; /* fri-sun */
    }
    if (take(at, '/') && (!take_number(at, &step) || step == 0 || step > step_max(f))) {
        return BAD_STEP;
    }
    for (unsigned value = from; value <= to; value += step) {
        *bits |= (uint64_t)1 << value;
    }
    return from <= to ? NO_MISTAKE : BAD_ORDER;
}

static int parse_field(const struct field *f, const char *word, uint64_t *bits,
                       struct chassis_error *err)
{
    const char *at = word;
    int len = (int)strcspn(word, BLANKS);
    enum mistake mistake = take_item(f, &at, bits);
    while (mistake == NO_MISTAKE && take(&at, ',')) {
        mistake = take_item(f, &at, bits);
    }
    if (mistake == BAD_STEP) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "the %s '%.*s' needs a step from 1 to %u: for a longer period, "
                                 "write a time such as 'every 90m'",
                                 f->name, len, word, step_max(f));
    }
    if (mistake == BAD_ORDER) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "the %s '%.*s' has a range that runs backwards: write two ranges, "
                                 "as '22-23,0-2' for the hours around midnight",
                                 f->name, len, word);
    }
    if (mistake == BAD_VALUE || at != word + len) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "the %s '%.*s' must be *, or values and ranges from %u to %u, "
                                 "with or without /STEP",
                                 f->name, len, word, f->min, f->max);
    }
    return 0;
}

static int parse_fields(const char *text, struct when *when, struct chassis_error *err)
{
    const char *words[WHEN_FIELDS];
    unsigned n = 0;
    for (const char *at = text; *at != '\0'; at += strspn(at, BLANKS), n++) {
        words[n % WHEN_FIELDS] = at;
        at += strcspn(at, BLANKS);
    }
    if (n != WHEN_FIELDS) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "write a time such as 'every 10m', or five fields: minute, hour, "
                                 "day, month and weekday");
    }
    for (unsigned i = 0; i < WHEN_FIELDS; i++) {
        int rc = parse_field(&fields[i], words[i], &when->bits[i], err);
        if (rc != 0) {
            return rc;
        }
    }
    when->bits[WHEN_WEEKDAY] |= when->bits[WHEN_WEEKDAY] >> 7;
    when->either_day = strspn(words[WHEN_DAY], "*?") == 0 && strspn(words[WHEN_WEEKDAY], "*?") == 0;
    return when_next_ms(when, 0) != INT64_MAX
               ? 0
               : chassis_error_set(err, CHASSIS_CONFIG, "there is no such date");
}

static int parse_every(const char *text, struct when *when, struct chassis_error *err)
{
    uint64_t ms;
    if (!amount_parse_ms(text, 0, &ms) || ms < EVERY_MIN_MS ||
        ms > (uint64_t)EVERY_MAX_DAYS * DAY_MINUTES * MINUTE_MS) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "'%s' must be a time with a unit, from 10ms to 366d", text);
    }
    when->every_ms = (int64_t)ms;
    return 0;
}

int when_parse(const char *text, struct when *ret_when, struct chassis_error *err)
{
    struct when when = {0};
    text += strspn(text, BLANKS);
    for (size_t i = 0; i < ARRAY_LEN(macros); i++) {
        text = strcmp(text, macros[i][0]) == 0 ? macros[i][1] : text;
    }
    text += strncmp(text, "@every ", 7) == 0;
    int rc = strncmp(text, "every ", 6) == 0
                 ? parse_every(text + 6 + strspn(text + 6, BLANKS), &when, err)
                 : parse_fields(text, &when, err);
    if (rc == 0) {
        *ret_when = when;
    }
    return rc;
}

static bool has(const struct when *when, enum when_field field, int64_t value)
{
    return (when->bits[field] >> value & 1) != 0;
}

static bool day_matches(const struct when *when, int64_t days)
{
    int64_t year, month, day;
    civil_from_days(days, &year, &month, &day);
    bool by_day = has(when, WHEN_DAY, day);
    bool by_weekday = has(when, WHEN_WEEKDAY, (days + 4) % 7); /* 1970 began on a Thursday */
    return has(when, WHEN_MONTH, month) &&
           (when->either_day ? by_day || by_weekday : by_day && by_weekday);
}

int64_t when_next_ms(const struct when *when, int64_t after_ms)
{
    after_ms = after_ms > 0 ? after_ms : 0;
    if (when->every_ms != 0) {
        return (after_ms / when->every_ms + 1) * when->every_ms;
    }
    int64_t first = after_ms / MINUTE_MS + 1, today = first / DAY_MINUTES;
    for (int64_t days = today; days < today + DAYS_MAX; days++) {
        if (!day_matches(when, days)) {
            continue;
        }
        for (int64_t m = days == today ? first % DAY_MINUTES : 0; m < DAY_MINUTES; m++) {
            if (has(when, WHEN_HOUR, m / 60) && has(when, WHEN_MINUTE, m % 60)) {
                return (days * DAY_MINUTES + m) * MINUTE_MS;
            }
        }
    }
    return INT64_MAX;
}
