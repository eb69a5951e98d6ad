/* Times and durations in ISO 8601. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "base/calendar.h"
#include "drasi/language/temporal.h"

/* Takes the next character if it is one of `these`. */
static bool take(struct chassis_reader *in, const char *these)
{
    if (in->next == in->end || *in->next == 0 || strchr(these, *in->next) == NULL) {
        return false;
    }
    in->next++;
    return true;
}

static size_t digits_ahead(const struct chassis_reader *in)
{
    size_t n = 0;
    while (n < chassis_reader_left(in) && in->next[n] >= '0' && in->next[n] <= '9') {
        n++;
    }
    return n;
}

static int64_t read_digits(struct chassis_reader *in, size_t count)
{
    int64_t n = 0;
    in->bad |= count == 0 || count > 18 || digits_ahead(in) < count;
    for (; count > 0 && !in->bad; count--) {
        n = n * 10 + (*in->next++ - '0');
    }
    return n;
}

/* In billionths. Further digits are cut. */
static int64_t read_fraction(struct chassis_reader *in)
{
    if (!take(in, ".,")) {
        return 0;
    }
    size_t count = digits_ahead(in);
    int64_t n = 0;
    for (size_t i = 0; i < 9; i++) {
        n = n * 10 + (i < count ? in->next[i] - '0' : 0);
    }
    in->bad |= count == 0;
    in->next += count;
    return n;
}

/* Another field follows, with or without a separator. */
static bool has_field(struct chassis_reader *in, const char *separator)
{
    return take(in, separator) || digits_ahead(in) > 0;
}

/* 2015-07-21, 2015-07, 2015, 2015-W30-2 or 2015-202, also without hyphens. */
static void read_date(struct chassis_reader *in, struct drs_civil *c)
{
    int64_t year = c->year = read_digits(in, 4), first = days_from_civil(year, 1, 1);
    bool more = has_field(in, "-");
    if (take(in, "W")) {
        int64_t thursday = first + drs_floor_mod(-first, 7) + (read_digits(in, 2) - 1) * 7;
        int64_t weekday = has_field(in, "-") ? read_digits(in, 1) : 1;
        in->bad |= thursday < first || thursday >= days_from_civil(year + 1, 1, 1) || weekday < 1 ||
                   weekday > 7;
        civil_from_days(thursday + weekday - 4, &c->year, &c->month, &c->day);
    } else if (digits_ahead(in) == 3) {
        civil_from_days(first + read_digits(in, 3) - 1, &c->year, &c->month, &c->day);
        in->bad |= c->year != year;
    } else if (more) {
        c->month = read_digits(in, 2);
        c->day = has_field(in, "-") ? read_digits(in, 2) : 1;
    }
}

static void read_clock(struct chassis_reader *in, struct drs_civil *c)
{
    c->hour = read_digits(in, 2);
    c->minute = has_field(in, ":") ? read_digits(in, 2) : 0;
    if (has_field(in, ":")) {
        c->second = read_digits(in, 2);
        c->nanos = read_fraction(in);
    }
}

static int64_t read_offset(struct chassis_reader *in)
{
    bool west = take(in, "-");
    if (!west && !take(in, "+")) {
        take(in, "Zz");
        return 0;
    }
    struct drs_civil c = {0};
    read_clock(in, &c);
    in->bad |= c.minute > 59 || c.second > 59 || c.nanos != 0;
    return (west ? -1 : 1) * (c.hour * 3600 + c.minute * 60 + c.second);
}

bool drs_offset_parse(struct chassis_view text, int64_t *ret_offset_s)
{
    struct chassis_reader in = chassis_reader(text);
    int64_t offset_s = read_offset(&in);
    if ((in.bad || in.next != in.end) && !chassis_view_is(text, "UTC")) {
        return false;
    }
    *ret_offset_s = offset_s;
    return true;
}

/* Adds amounts such as -1.5D to `sum`. The units may come in the order of `letters`. */
static struct drs_value read_amounts(struct chassis_reader *in, struct drs_value sum,
                                     const char *letters, const char *const *units)
{
    for (size_t next = 0; !in->bad && in->next != in->end && *in->next != 'T'; next++) {
        int64_t sign = take(in, "-") ? -1 : 1;
        int64_t whole = sign * read_digits(in, digits_ahead(in));
        double fraction = (double)(sign * read_fraction(in)) / DRS_SECOND_NS;
        const char *letter = strchr(letters + next, chassis_read_byte(in));
        if (letter == NULL || *letter == 0) {
            return drs_null();
        }
        next = (size_t)(letter - letters);
        struct drs_value unit = drs_duration_unit(chassis_view_str(units[next]));
        sum = drs_temporal_add(sum, drs_duration_scale(unit, drs_integer(whole), false));
        sum = drs_temporal_add(sum, drs_duration_scale(unit, drs_float(fraction), false));
    }
    return sum;
}

static struct drs_value read_duration(struct chassis_reader *in)
{
    static const char *const units[] = {"years", "months",  "weeks",  "days",
                                        "hours", "minutes", "seconds"};
    bool negative = take(in, "-");
    in->bad |= !take(in, "P") || in->next == in->end;
    struct drs_value sum = read_amounts(in, drs_duration_make(0, 0, 0, 0), "YMWD", units);
    if (take(in, "T")) {
        in->bad |= in->next == in->end;
        sum = read_amounts(in, sum, "HMS", units + 4);
    }
    return negative ? drs_duration_scale(sum, drs_integer(-1), false) : sum;
}

struct drs_value drs_duration_parse_fields(struct chassis_view text)
{
    struct chassis_reader in = chassis_reader(text);
    struct drs_civil c = {0};
    in.bad |= !take(&in, "P");
    c.year = read_digits(&in, 4);
    take(&in, "-");
    c.month = read_digits(&in, 2);
    take(&in, "-");
    c.day = read_digits(&in, 2);
    if (take(&in, "T")) {
        read_clock(&in, &c);
    }
    if (in.bad || in.next != in.end || c.month > 12 || c.day > 31 || c.hour > 24 || c.minute > 59 ||
        c.second > 59) {
        return drs_null();
    }
    return drs_duration_make(c.year * 12 + c.month, c.day, c.hour * 3600 + c.minute * 60 + c.second,
                             c.nanos);
}

static struct drs_value read_time(struct chassis_reader *in, enum drs_type type)
{
    struct drs_civil c = {.year = 1970, .month = 1, .day = 1};
    if (drs_has_date(type)) {
        read_date(in, &c);
    }
    if (take(in, "Tt ") || !drs_has_date(type)) {
        read_clock(in, &c);
        c.offset_s = read_offset(in);
    }
    return drs_civil_value(type, c);
}

struct drs_value drs_time_parse(enum drs_type type, struct chassis_view text)
{
    struct chassis_reader in = chassis_reader(text);
    struct drs_value value = type == DRS_DURATION ? read_duration(&in) : read_time(&in, type);
    return in.bad || in.next != in.end ? drs_null() : value;
}

/* The calendar repeats itself every 400 years. So the text is read with an ordinary year. */
static struct drs_value parse_any_year(enum drs_type type, struct chassis_view text)
{
    enum { CYCLE_YEARS = 400, CYCLE_DAYS = 146097, ORDINARY = 2000, YEAR_DIGITS_MAX = 7 };
    bool before_christ = text.len > 3 && memcmp(text.data + text.len - 3, " BC", 3) == 0;
    struct chassis_reader in =
        chassis_reader(chassis_view(text.data, text.len - (before_christ ? 3 : 0)));
    bool negative = !take(&in, "+") && take(&in, "-");
    size_t digits = digits_ahead(&in);
    int64_t year = read_digits(&in, digits);
    year = before_christ ? 1 - year : negative ? -year : year;
    char moved[64];
    if (in.bad || digits < 4 || digits > YEAR_DIGITS_MAX || !take(&in, "-") ||
        chassis_reader_left(&in) + 5 >= sizeof moved) {
        return drs_null();
    }
    snprintf(moved, sizeof moved, "%d-", ORDINARY + (int)drs_floor_mod(year, CYCLE_YEARS));
    memcpy(moved + 5, in.next, chassis_reader_left(&in));
    struct drs_value time = drs_time_parse(type, chassis_view(moved, 5 + chassis_reader_left(&in)));
    if (time.type == DRS_NULL) {
        return time;
    }
    time.time.seconds += drs_floor_div(year - ORDINARY, CYCLE_YEARS) * CYCLE_DAYS * DRS_DAY_S;
    return drs_temporal_join(type, drs_temporal_split(time));
}

struct drs_value drs_time_parse_wide(enum drs_type type, struct chassis_view text)
{
    struct drs_value time = drs_time_parse(type, text);
    if (drs_is_time(time) && !drs_has_date(type) &&
        chassis_view_starts_with(text, chassis_view_str("24"))) {
        time.time.seconds += DRS_DAY_S;
    }
    if (time.type != DRS_NULL || !drs_has_date(type)) {
        return time;
    }
    int infinity = drs_word_index(text, "-infinity infinity +infinity", " ", strncasecmp);
    if (infinity >= 0) {
        return (struct drs_value){.type = type,
                                  .time = {infinity == 0 ? -DRS_INFINITE_S : DRS_INFINITE_S, 0, 0}};
    }
    return parse_any_year(type, text);
}

static void print_fraction(int nanos, struct chassis_buf *out)
{
    if (nanos == 0) {
        return;
    }
    int digits = 9;
    for (; nanos % 10 == 0; nanos /= 10) {
        digits--;
    }
    chassis_buf_printf(out, ".%0*d", digits, nanos);
}

static void print_amount(int64_t amount, char unit, struct chassis_buf *out)
{
    if (amount != 0) {
        chassis_buf_printf(out, "%" PRId64 "%c", amount, unit);
    }
}

static void print_duration(struct drs_duration d, struct chassis_buf *out)
{
    chassis_buf_append_byte(out, 'P');
    print_amount(d.months / 12, 'Y', out);
    print_amount(d.months % 12, 'M', out);
    print_amount(d.days, 'D', out);
    if (d.seconds == 0 && d.nanos == 0) {
        chassis_buf_append_str(out, d.months == 0 && d.days == 0 ? "T0S" : "");
        return;
    }
    bool negative = d.seconds < 0;
    if (negative && d.nanos != 0) {
        d.seconds++;
        d.nanos = DRS_SECOND_NS - d.nanos;
    }
    chassis_buf_append_byte(out, 'T');
    print_amount(d.seconds / 3600, 'H', out);
    print_amount(d.seconds / 60 % 60, 'M', out);
    if (d.seconds % 60 != 0 || d.nanos != 0) {
        chassis_buf_printf(out, "%s%d", negative ? "-" : "", abs((int)(d.seconds % 60)));
        print_fraction(d.nanos, out);
        chassis_buf_append_byte(out, 'S');
    }
}

void drs_offset_print(int offset_s, struct chassis_buf *out)
{
    int size_s = abs(offset_s);
    if (size_s == 0) {
        chassis_buf_append_byte(out, 'Z');
        return;
    }
    chassis_buf_printf(out, "%c%02d:%02d", offset_s < 0 ? '-' : '+', size_s / 3600,
                       size_s / 60 % 60);
    if (size_s % 60 != 0) {
        chassis_buf_printf(out, ":%02d", size_s % 60);
    }
}

void drs_time_print(struct drs_value value, struct chassis_buf *out)
{
    if (value.type == DRS_DURATION) {
        print_duration(value.duration, out);
        return;
    }
    if (drs_is_infinite(value)) {
        chassis_buf_append_str(out, value.time.seconds < 0 ? "-infinity" : "infinity");
        return;
    }
    struct drs_civil c = drs_civil_of(value);
    if (drs_has_date(value.type)) {
        chassis_buf_append_str(out, c.year < 0 ? "-" : c.year > 9999 ? "+" : "");
        chassis_buf_printf(out, "%04d-%02d-%02d%s", abs((int)c.year), (int)c.month, (int)c.day,
                           value.type != DRS_DATE ? "T" : "");
    }
    if (value.type != DRS_DATE) {
        chassis_buf_printf(out, "%02d:%02d:%02d", (int)c.hour, (int)c.minute, (int)c.second);
        print_fraction(value.time.nanos, out);
    }
    if (drs_has_zone(value.type)) {
        drs_offset_print(value.time.offset_s, out);
    }
    if (drs_zone_name(value) != NULL) {
        chassis_buf_printf(out, "[%s]", value.time.zone);
    }
}
