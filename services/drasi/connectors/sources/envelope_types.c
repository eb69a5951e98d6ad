/* The logical types of Kafka Connect and Debezium. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/base64.h"
#include "base/json_text.h"
#include "drasi/connectors/sources/envelope.h"
#include "drasi/connectors/sources/row.h"
#include "drasi/language/decimal.h"
#include "drasi/language/temporal.h"

#define UNAVAILABLE "__debezium_unavailable_value"
#define CONNECT     "org.apache.kafka.connect.data."
#define DEBEZIUM    "io.debezium."

enum {
    UNSCALED_BYTES_MAX = 420, /* enough for 1,000 digits */
    NESTED_FIELDS_MAX = 256,  /* of a struct inside a column; each member is searched among them */
};

static bool is_text(struct drs_value value, const char *text)
{
    return value.type == DRS_TEXT && chassis_view_is(value.text, text);
}

bool drs_envelope_is_unavailable(struct drs_value value)
{
    if (value.type == DRS_LIST && value.list.count == strlen(UNAVAILABLE)) { /* of numbers */
        bool same = true;
        for (size_t i = 0; same && i < value.list.count; i++) {
            same = drs_value_same(value.list.items[i], drs_integer(UNAVAILABLE[i]));
        }
        return same;
    }
    if (value.type == DRS_LIST && value.list.count == 1) {
        value = value.list.items[0];
    } else if (value.type == DRS_MAP && value.map.count == 1) {
        value = value.map.entries[0].value;
    }
    return is_text(value, UNAVAILABLE) ||
           is_text(value, "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==") || /* as bytes */
           is_text(value, "5f5f646562657a69756d5f756e617661696c61626c655f76616c7565") ||
           is_text(value, "b68a35a7-17ad-35b3-af2a-ae46edb4545a") ||    /* its UUID */
           is_text(value, "{\"" UNAVAILABLE "\":\"" UNAVAILABLE "\"}"); /* as hstore */
}

bool drs_envelope_is_filler(struct drs_value value)
{
    return value.type == DRS_NULL || is_text(value, "") || is_text(value, "{}") ||
           (value.type == DRS_LIST && value.list.count == 0) ||
           (value.type == DRS_MAP && value.map.count == 0);
}

/* --- numbers --- */

static bool decode(struct drs_value base64, uint8_t bytes[UNSCALED_BYTES_MAX], size_t *ret_n)
{
    return base64.type == DRS_TEXT && base64.text.len <= UNSCALED_BYTES_MAX / 3 * 4 &&
           base64_decode_to(base64.text, BASE64_LENIENT, bytes, ret_n);
}

/* `unscaled` is in two's complement, with the highest byte first. */
static struct drs_value decimal_of(struct drs_value unscaled, struct drs_value scale,
                                   struct chassis_arena *arena)
{
    uint8_t bytes[UNSCALED_BYTES_MAX];
    char text[3 * UNSCALED_BYTES_MAX], *digit = text + sizeof text - 1;
    size_t n = 0;
    int64_t places;
    if (!decode(unscaled, bytes, &n) || n == 0 ||
        !text_parse_i64(scale.type == DRS_TEXT ? scale.text : drs_json_text(scale, arena), -1000,
                        1000, &places)) {
        return drs_null();
    }
    bool negative = bytes[0] >= 0x80;
    for (size_t i = n, carry = 1; negative && i-- > 0; carry >>= 8) {
        carry += (uint8_t)~bytes[i];
        bytes[i] = (uint8_t)carry;
    }
    *digit = '\0';
    for (size_t first = 0; first < n; first += bytes[first] == 0) {
        unsigned rest = 0;
        for (size_t i = first; i < n; i++) {
            rest = rest << 8 | bytes[i];
            bytes[i] = (uint8_t)(rest / 10);
            rest %= 10;
        }
        *--digit = (char)('0' + rest);
    }
    digit += strspn(digit, "0");
    return drs_decimal_parse(
        chassis_view_str(chassis_arena_printf(arena, "%s%se%" PRId64, negative ? "-" : "",
                                              *digit != '\0' ? digit : "0", -places)),
        arena);
}

/* The lowest byte is first. More than 64 bits stay as they came. */
static struct drs_value bits_of(struct drs_value value, struct chassis_arena *arena)
{
    uint8_t bytes[UNSCALED_BYTES_MAX] = {0};
    size_t n = 0;
    return decode(value, bytes, &n) && n <= 8 ? drs_unsigned(chassis_get_le64(bytes), arena)
                                              : value;
}

/* --- times --- */

static const struct time_type {
    const char *name;
    enum drs_type type;
    int64_t unit_ns; /* 0: it is a text */
} time_types[] = {
    {DEBEZIUM "time.Date", DRS_DATE, (int64_t)DRS_DAY_S *DRS_SECOND_NS},
    {CONNECT "Date", DRS_DATE, (int64_t)DRS_DAY_S *DRS_SECOND_NS},
    {DEBEZIUM "time.IsoDate", DRS_DATE, 0},
    {DEBEZIUM "time.Time", DRS_LOCALTIME, 1000000},
    {CONNECT "Time", DRS_LOCALTIME, 1000000},
    {DEBEZIUM "time.MicroTime", DRS_LOCALTIME, 1000},
    {DEBEZIUM "time.NanoTime", DRS_LOCALTIME, 1},
    {DEBEZIUM "time.IsoTime", DRS_LOCALTIME, 0},
    {DEBEZIUM "time.ZonedTime", DRS_TIME, 0},
    {DEBEZIUM "time.Timestamp", DRS_LOCALDATETIME, 1000000},
    {CONNECT "Timestamp", DRS_LOCALDATETIME, 1000000},
    {DEBEZIUM "time.MicroTimestamp", DRS_LOCALDATETIME, 1000},
    {DEBEZIUM "time.NanoTimestamp", DRS_LOCALDATETIME, 1},
    {DEBEZIUM "time.IsoTimestamp", DRS_LOCALDATETIME, 0},
    {DEBEZIUM "time.ZonedTimestamp", DRS_DATETIME, 0},
    {DEBEZIUM "time.MicroDuration", DRS_DURATION, 1000},
    {DEBEZIUM "time.NanoDuration", DRS_DURATION, 1},
    {DEBEZIUM "time.Interval", DRS_DURATION, 0},
};

/* What the connector for PostgreSQL sends for -infinity and infinity. Its versions differ. */
static const struct {
    enum drs_type type;
    int64_t unit_ns;
    const char *before, *after;
} infinities[] = {
    {DRS_DATE, (int64_t)DRS_DAY_S *DRS_SECOND_NS, "-2147472691", "-2147472692"},
    {DRS_DATE, 0, "-5877611-06-22Z", "-5877611-06-21Z"},
    {DRS_DATE, (int64_t)DRS_DAY_S *DRS_SECOND_NS, "-2147472691", "2146033979"},
    {DRS_DATE, 0, "-5877611-06-22Z", "+5877611-06-21Z"},
    {DRS_LOCALDATETIME, 1000000, "-9223372036832400", "9223372036825200"},
    {DRS_LOCALDATETIME, 1000000, "-9223372036832400000", "9223372036825200000"},
    {DRS_LOCALDATETIME, 1000, "-9223372036832400000", "9223372036825200000"},
    {DRS_LOCALDATETIME, 1000, "-9223372036854775808", "9223372036854775807"},
    {DRS_LOCALDATETIME, 1, "-9223372036832400000", "9223372036825200000"},
    {DRS_LOCALDATETIME, 1, "-9223372036854775808", "9223372036854775807"},
    {DRS_LOCALDATETIME, 0, "-290308-12-21T19:59:27.6Z", "+294247-01-10T04:00:25.2Z"},
    {DRS_LOCALDATETIME, 0, "-292275055-05-16T23:00:00Z", "+292278994-08-16T23:00:00Z"},
};

static bool is_spelled(struct drs_value value, const char *text)
{
    return value.type == DRS_INTEGER ? value.integer == strtoll(text, NULL, 10)
                                     : is_text(value, text);
}

static struct drs_value infinity_of(enum drs_type type, bool after)
{
    return drs_time_parse_wide(type, chassis_view_str(after ? "infinity" : "-infinity"));
}

static struct drs_value time_of_text(enum drs_type type, struct chassis_view text)
{
    if (!drs_has_zone(type) && text.len != 0 && text.data[text.len - 1] == 'Z') {
        text.len--; /* the ISO types write local times as if they were in UTC */
    }
    return type == DRS_DURATION ? drs_time_parse(type, text) : drs_time_parse_wide(type, text);
}

static struct drs_value time_of_number(const struct time_type *t, bool long_times, int64_t count)
{
    const int64_t first_s = -62135596800, last_s = 253402300799; /* the years 1 to 9999 */
    int64_t seconds, nanos = 0;
    if (t->type != DRS_DATE) {
        seconds = drs_floor_div(count, DRS_SECOND_NS / t->unit_ns);
        nanos = drs_floor_mod(count, DRS_SECOND_NS / t->unit_ns) * t->unit_ns;
    } else if (__builtin_mul_overflow(count, DRS_DAY_S, &seconds)) {
        return drs_null();
    }
    if (t->type == DRS_DURATION || (t->type == DRS_LOCALTIME && long_times)) {
        return drs_duration_make(0, 0, seconds, nanos);
    }
    bool fits = t->type == DRS_LOCALTIME ? seconds >= 0 && seconds + (nanos != 0) <= DRS_DAY_S
                                         : seconds >= first_s && seconds <= last_s;
    return fits ? (struct drs_value){.type = t->type, .time = {seconds, .nanos = (int32_t)nanos}}
                : drs_null();
}

static struct drs_value time_of(const struct time_type *t, bool long_times, struct drs_value value)
{
    if (value.type != (t->unit_ns == 0 ? DRS_TEXT : DRS_INTEGER)) {
        return drs_null();
    }
    for (size_t i = 0; i < sizeof infinities / sizeof infinities[0]; i++) {
        if (infinities[i].type == t->type && infinities[i].unit_ns == t->unit_ns &&
            (is_spelled(value, infinities[i].before) || is_spelled(value, infinities[i].after))) {
            return infinity_of(t->type, is_spelled(value, infinities[i].after));
        }
    }
    return t->unit_ns == 0 ? time_of_text(t->type, value.text)
                           : time_of_number(t, long_times, value.integer);
}

/* Those of time.precision.mode = structured, which have a member for each part. A name may go on with
 * the kind of a duration, a precision and a column, so the first that begins it counts. */
static const struct {
    const char *name;
    enum drs_type type;
} structured_types[] = {
    {DEBEZIUM "time.StructuredDate", DRS_DATE},
    {DEBEZIUM "time.StructuredTimestamp", DRS_LOCALDATETIME},
    {DEBEZIUM "time.StructuredZonedTimestamp", DRS_DATETIME},
    {DEBEZIUM "time.StructuredTime", DRS_LOCALTIME},
    {DEBEZIUM "time.StructuredZonedTime", DRS_TIME},
    {DEBEZIUM "time.StructuredDuration", DRS_DURATION},
};

/* A part that is missing is 0. The bound keeps sums of parts from overflowing. */
static int64_t part_of(struct drs_value parts, const char *name, bool *good)
{
    const int64_t bound = INT64_C(1) << 48;
    struct drs_value part = drs_value_get(parts, name);
    bool fits = part.type == DRS_INTEGER && part.integer > -bound && part.integer < bound;
    *good = *good && (fits || part.type == DRS_NULL);
    return fits ? part.integer : 0;
}

/* A value has one of the two members, depending on Debezium's version. */
static int64_t nanos_of(struct drs_value parts, bool *good)
{
    int64_t nanos = part_of(parts, "nanos", good);
    return nanos + part_of(parts, "picoseconds", good) / 1000;
}

static bool type_duration(struct drs_value *value)
{
    struct drs_value v = *value;
    bool good = v.type == DRS_MAP;
    int64_t months = part_of(v, "years", &good) * 12;
    months += part_of(v, "months", &good);
    int64_t days = part_of(v, "days", &good), seconds = part_of(v, "hours", &good) * 3600;
    seconds += part_of(v, "minutes", &good) * 60;
    seconds += part_of(v, "seconds", &good);
    *value = drs_duration_make(months, days, seconds, nanos_of(v, &good));
    return good && value->type != DRS_NULL;
}

/* MySQL's 0000-00-00 is null, as in the other modes. */
static bool type_parts(enum drs_type type, struct drs_value *value, struct chassis_arena *arena)
{
    static const char *const names[] = {"year",   "month",  "day",          "hour",
                                        "minute", "second", "offsetSeconds"};
    enum { YEAR, MONTH, DAY, HOUR, MINUTE, SECOND, OFFSET, PARTS };
    struct drs_value special = drs_value_get(*value, "specialValue");
    bool good = value->type == DRS_MAP, after = is_text(special, "POSITIVE_INFINITY");
    int64_t p[PARTS], nanos = nanos_of(*value, &good);
    for (size_t i = 0; i < PARTS; i++) {
        p[i] = part_of(*value, names[i], &good);
    }
    if (special.type != DRS_NULL) {
        *value =
            after || is_text(special, "NEGATIVE_INFINITY") ? infinity_of(type, after) : drs_null();
        return value->type != DRS_NULL;
    }
    *value = drs_null();
    if (!good || nanos < 0 || nanos >= DRS_SECOND_NS || p[OFFSET] < -DRS_DAY_S ||
        p[OFFSET] > DRS_DAY_S) {
        return false;
    }
    if (drs_has_date(type) && p[YEAR] == 0 && p[MONTH] == 0 && p[DAY] == 0) {
        return true;
    }
    struct chassis_buf text = {0};
    if (drs_has_date(type)) {
        chassis_buf_printf(&text, "%s%04" PRId64 "-%02" PRId64 "-%02" PRId64 "%s",
                           p[YEAR] < 0 ? "-" : "", p[YEAR] < 0 ? -p[YEAR] : p[YEAR], p[MONTH],
                           p[DAY], type != DRS_DATE ? "T" : "");
    }
    if (type != DRS_DATE) {
        chassis_buf_printf(&text, "%02" PRId64 ":%02" PRId64 ":%02" PRId64 ".%09" PRId64, p[HOUR],
                           p[MINUTE], p[SECOND], nanos);
    }
    if (drs_has_zone(type)) {
        drs_offset_print((int)p[OFFSET], &text);
    }
    *value = drs_time_parse_wide(type, chassis_arena_take(arena, &text));
    return value->type != DRS_NULL;
}

/* --- by the schema --- */

static struct drs_value set_of(struct chassis_view text, struct chassis_arena *arena)
{
    struct drs_value *items = NULL;
    size_t n = 0;
    for (size_t at = 0; at < text.len; at += items[n++].text.len + 1) {
        const uint8_t *comma = memchr(text.data + at, ',', text.len - at);
        size_t end = comma != NULL ? (size_t)(comma - text.data) : text.len;
        items = drs_grow(arena, items, n, sizeof *items);
        items[n] = drs_text(chassis_view(text.data + at, end - at));
    }
    return drs_list(items, n);
}

/* Whether the schema is that of PostgreSQL's char(n) or of an array of it. Debezium names a column's
 * own type only with datatype.propagate.source.type. */
static bool is_padded(struct drs_value schema)
{
    struct drs_value type =
        drs_value_get(drs_value_get(schema, "parameters"), "__debezium.source.column.type");
    return is_text(type, "BPCHAR") || is_text(type, "_BPCHAR");
}

/* Removes the spaces at the end of a text, or of each text in a list. PostgreSQL ignores them. */
static struct drs_value trim_padding(struct drs_value value, struct chassis_arena *arena)
{
    while (value.type == DRS_TEXT && value.text.len != 0 &&
           value.text.data[value.text.len - 1] == ' ') {
        value.text.len--;
    }
    if (value.type != DRS_LIST) {
        return value;
    }
    struct drs_value *items = DRS_NEW(arena, struct drs_value, value.list.count);
    for (size_t i = 0; i < value.list.count; i++) {
        items[i] = trim_padding(value.list.items[i], arena);
    }
    return drs_list(items, value.list.count);
}

static bool type_items(const struct drs_typing *typing, struct drs_value schema,
                       struct drs_value *value)
{
    struct drs_value *items = DRS_NEW(typing->arena, struct drs_value, value->list.count);
    bool good = true;
    for (size_t i = 0; i < value->list.count; i++) {
        items[i] = value->list.items[i];
        good = good && drs_envelope_type(typing, schema, &items[i]);
    }
    value->list.items = items;
    return good;
}

/* Of a struct or a map. */
static bool type_members(const struct drs_typing *typing, struct drs_value schema,
                         struct drs_value *value)
{
    struct drs_value fields = drs_value_get(schema, "fields");
    struct drs_entry *entries = DRS_NEW(typing->arena, struct drs_entry, value->map.count);
    bool good = true;
    for (size_t i = 0; i < value->map.count; i++) {
        struct drs_value own = drs_value_get(schema, "values");
        entries[i] = value->map.entries[i];
        for (size_t k = 0; fields.type == DRS_LIST && k < fields.list.count; k++) {
            if (k == NESTED_FIELDS_MAX) {
                return false;
            }
            if (drs_value_same(drs_value_get(fields.list.items[k], "field"),
                               drs_text(entries[i].key))) {
                own = fields.list.items[k];
            }
        }
        good = good && drs_envelope_type(typing, own, &entries[i].value);
    }
    value->map.entries = entries;
    return good;
}

bool drs_envelope_type(const struct drs_typing *typing, struct drs_value schema,
                       struct drs_value *value)
{
    struct drs_value name = drs_value_get(schema, "name"), type = drs_value_get(schema, "type");
    struct chassis_arena *arena = typing->arena;
    struct chassis_error ignored = {0};
    if (value->type == DRS_NULL || schema.type != DRS_MAP) {
        return true;
    }
    for (size_t i = 0; i < sizeof time_types / sizeof time_types[0]; i++) {
        if (is_text(name, time_types[i].name)) {
            *value = time_of(&time_types[i], typing->long_times, *value);
            return value->type != DRS_NULL;
        }
    }
    for (size_t i = 0; i < sizeof structured_types / sizeof structured_types[0]; i++) {
        if (name.type == DRS_TEXT &&
            chassis_view_starts_with(name.text, chassis_view_str(structured_types[i].name))) {
            return structured_types[i].type == DRS_DURATION
                       ? type_duration(value)
                       : type_parts(structured_types[i].type, value, arena);
        }
    }
    if (is_text(name, CONNECT "Decimal")) {
        struct drs_value scale = drs_value_get(drs_value_get(schema, "parameters"), "scale");
        *value = drs_is_number(*value) ? drs_decimal_of(*value, arena)
                                       : decimal_of(*value, scale, arena);
    } else if (is_text(name, DEBEZIUM "data.VariableScaleDecimal")) {
        *value = decimal_of(drs_value_get(*value, "value"), drs_value_get(*value, "scale"), arena);
    } else if (is_text(name, DEBEZIUM "data.Json")) {
        return value->type == DRS_TEXT &&
               drs_json_parse_exact(value->text, arena, value, &ignored) == 0;
    } else if (is_text(name, DEBEZIUM "data.Bits")) {
        *value = bits_of(*value, arena);
    } else if (is_text(name, DEBEZIUM "data.EnumSet")) {
        *value = value->type == DRS_TEXT ? set_of(value->text, arena) : drs_null();
    } else if (is_text(type, "float") || is_text(type, "double")) { /* NaN comes as a text */
        *value = drs_is_number(*value)     ? drs_float(drs_real_of(*value))
                 : value->type == DRS_TEXT ? drs_decimal_parse(value->text, arena)
                                           : drs_null();
    } else if (is_padded(schema)) {
        *value = trim_padding(*value, arena);
    } else if (value->type == DRS_LIST) {
        return type_items(typing, drs_value_get(schema, "items"), value);
    } else if (value->type == DRS_MAP) {
        return type_members(typing, schema, value);
    }
    return value->type != DRS_NULL;
}
