#include "drasi/connectors/postgres_text.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/base64.h"
#include "base/hash.h"
#include "base/hex.h"
#include "base/json_text.h"
#include "base/utf8.h"
#include "drasi/language/decimal.h"
#include "drasi/language/review.h"

enum {
    OID_BOOL = 16,
    OID_BYTEA = 17,
    OID_INT8 = 20,
    OID_INT2 = 21,
    OID_INT4 = 23,
    OID_JSON = 114,
    OID_FLOAT4 = 700,
    OID_FLOAT8 = 701,
    OID_BPCHAR = 1042,
    OID_NUMERIC = 1700,
    OID_JSONB = 3802,
    DIMENSIONS_MAX = 6,
};

static const struct {
    uint32_t oid;
    enum drs_type type;
} times[] = {{1082, DRS_DATE},     {1083, DRS_LOCALTIME}, {1114, DRS_LOCALDATETIME},
             {1184, DRS_DATETIME}, {1186, DRS_DURATION},  {1266, DRS_TIME}};

/* The modifier of numeric is 4 + (digits << 16 | scale). */
static bool is_integer(struct pg_type type)
{
    if (type.oid == OID_NUMERIC && type.modifier >= 4) {
        return ((type.modifier - 4) & 0xffff) == 0 && (type.modifier - 4) >> 16 <= 18;
    }
    return type.oid == OID_INT2 || type.oid == OID_INT4 || type.oid == OID_INT8;
}

static bool parse_bytes(struct chassis_view text, struct chassis_arena *arena,
                        struct drs_value *ret_value)
{
    uint8_t *bytes = DRS_NEW(arena, uint8_t, text.len / 2);
    struct chassis_buf encoded = {0};
    if (!chassis_view_starts_with(text, chassis_view_str("\\x")) || text.len % 2 != 0 ||
        !hex_decode(text.data + 2, text.len / 2 - 1, HEX_ANY_CASE, bytes)) {
        return false;
    }
    base64_encode(chassis_view(bytes, text.len / 2 - 1), BASE64_PADDED, &encoded);
    *ret_value = drs_text(chassis_arena_take(arena, &encoded));
    return true;
}

static enum drs_type time_type(struct pg_type type)
{
    size_t i = 0, n = sizeof times / sizeof times[0];
    while (i < n && times[i].oid != type.oid) {
        i++;
    }
    return i < n ? times[i].type : DRS_NULL;
}

static bool is_float(struct pg_type type)
{
    return type.oid == OID_FLOAT4 || type.oid == OID_FLOAT8;
}

static bool is_json(struct pg_type type)
{
    return type.oid == OID_JSON || type.oid == OID_JSONB;
}

uint32_t pg_value_types(struct pg_type type)
{
    enum drs_type one = type.array                    ? DRS_LIST
                        : type.oid == OID_BOOL        ? DRS_BOOLEAN
                        : type.oid == OID_NUMERIC     ? DRS_DECIMAL
                        : is_integer(type)            ? DRS_INTEGER
                        : is_float(type)              ? DRS_FLOAT
                        : time_type(type) != DRS_NULL ? time_type(type)
                                                      : DRS_TEXT;
    return is_json(type) && !type.array ? DRS_ALL_TYPES : DRS_TYPE(one);
}

static bool depends_on_engine(struct pg_type type)
{
    return type.oid == OID_NUMERIC || type.oid == OID_BPCHAR || is_float(type) || is_json(type) ||
           time_type(type) != DRS_NULL;
}

/* Since DRS_ENGINE_EXACT. What still has no value stays text, so that its uses fail and are named. */
static struct drs_value exact_value(struct pg_type type, struct chassis_view text,
                                    struct chassis_arena *arena)
{
    struct drs_value value = drs_null();
    double real;
    if (is_float(type) && text_parse_double(text, false, &real)) {
        value = drs_float(real);
    } else if (is_float(type) || type.oid == OID_NUMERIC) {
        value = drs_decimal_parse(text, arena);
    } else if (time_type(type) != DRS_NULL) {
        value = drs_time_parse_wide(time_type(type), text);
    }
    while (type.oid == OID_BPCHAR && text.len != 0 && text.data[text.len - 1] == ' ') {
        text.len--;
    }
    return value.type != DRS_NULL ? value : drs_text(text);
}

static bool parse_item(struct pg_type type, bool exact, struct chassis_view text,
                       struct chassis_arena *arena, struct drs_value *ret_value)
{
    struct drs_value value = drs_text(text);
    int64_t integer;
    double real;
    if (is_json(type)) {
        struct chassis_error ignored = {0};
        return (exact ? drs_json_parse_exact : drs_json_parse)(text, arena, ret_value, &ignored) ==
               0;
    }
    if (type.oid == OID_BYTEA) {
        return parse_bytes(text, arena, ret_value);
    }
    if (exact && depends_on_engine(type)) {
        value = exact_value(type, text, arena);
    } else if (type.oid == OID_BOOL) {
        value = drs_boolean(chassis_view_is(text, "t"));
    } else if (is_integer(type)) {
        bool number = text_parse_i64(text, INT64_MIN, INT64_MAX, &integer);
        value = number ? drs_integer(integer) : drs_null();
    } else if (is_float(type) || type.oid == OID_NUMERIC) {
        value = text_parse_double(text, false, &real) ? drs_float(real) : drs_null();
    } else if (time_type(type) != DRS_NULL) {
        value = drs_time_parse(time_type(type), text);
    }
    *ret_value = value;
    return true;
}

/* --- arrays: {1,NULL,"a \"b\""} and {{1,2},{3,4}} --- */

struct array {
    struct chassis_reader in;
    uint8_t *room; /* for the items without their escapes */
    struct pg_type type;
    bool exact;
    struct chassis_arena *arena;
};

static bool skip(struct chassis_reader *in, char c)
{
    bool there = in->next != in->end && *in->next == (uint8_t)c;
    if (there) {
        in->next++;
    }
    return there;
}

static struct drs_value array_item(struct array *a)
{
    struct chassis_reader *in = &a->in;
    struct drs_value value = drs_null();
    uint8_t *start = a->room;
    bool quoted = skip(in, '"');
    while (!in->bad && in->next != in->end && strchr(quoted ? "\"" : ",}", *in->next) == NULL) {
        skip(in, '\\');
        *a->room++ = chassis_read_byte(in);
    }
    struct chassis_view text = chassis_view(start, (size_t)(a->room - start));
    if (quoted || !chassis_view_is(text, "NULL")) {
        in->bad |=
            (quoted && !skip(in, '"')) || !parse_item(a->type, a->exact, text, a->arena, &value);
    }
    return value;
}

/* Behind its opening brace. */
static struct drs_value array_items(struct array *a, unsigned dimension)
{
    struct drs_value *items = NULL;
    size_t n = 0;
    a->in.bad |= dimension > DIMENSIONS_MAX;
    while (!a->in.bad && !skip(&a->in, '}')) {
        a->in.bad = n != 0 && !skip(&a->in, ',');
        items = drs_grow(a->arena, items, n, sizeof *items);
        items[n++] = skip(&a->in, '{') ? array_items(a, dimension + 1) : array_item(a);
    }
    return drs_list(items, n);
}

bool pg_value_parse(struct pg_type type, bool exact, struct chassis_view text,
                    struct chassis_arena *arena, struct drs_value *ret_value)
{
    if (!chassis_utf8_valid(text)) {
        return false;
    }
    if (!type.array) {
        return parse_item(type, exact, text, arena, ret_value);
    }
    struct array a = {chassis_reader(text), DRS_NEW(arena, uint8_t, text.len), type, exact, arena};
    while (!a.in.bad && chassis_read_byte(&a.in) != '{') { /* bounds, as in [0:1]={7,8} */
    }
    struct drs_value list = array_items(&a, 1);
    if (a.in.bad || a.in.next != a.in.end) {
        return false;
    }
    *ret_value = list;
    return true;
}

/* --- the rest --- */

struct pg_row pg_copy_parse(struct chassis_view line, struct chassis_arena *arena)
{
    static const char letters[] = "bfnrtv", meanings[] = "\b\f\n\r\t\v";
    struct chassis_reader in = chassis_reader(line);
    uint8_t *room = DRS_NEW(arena, uint8_t, line.len);
    struct pg_row row = {0};
    do {
        struct pg_field field = {PG_TEXT, {room, 0}};
        while (in.next != in.end && *in.next != '\t' && *in.next != '\n') {
            bool escaped = skip(&in, '\\');
            uint8_t c = chassis_read_byte(&in);
            const char *letter = escaped ? strchr(letters, c) : NULL;
            field.kind = escaped && c == 'N' ? PG_NULL : field.kind;
            room[field.text.len++] = letter != NULL ? (uint8_t)meanings[letter - letters] : c;
        }
        room += field.text.len;
        row.fields = drs_grow(arena, row.fields, row.n, sizeof field);
        row.fields[row.n++] = field;
    } while (skip(&in, '\t'));
    return row;
}

uint64_t pg_lsn_parse(const char *text)
{
    char *end;
    uint64_t high = strtoull(text, &end, 16);
    return *end == '/' ? high << 32 | strtoull(end + 1, NULL, 16) : 0;
}

char *pg_quote(struct chassis_arena *arena, const char *text, char quote)
{
    char *quoted = chassis_arena_zalloc(arena, 2 * strlen(text) + 3), *p = quoted;
    for (*p++ = quote; *text != '\0'; *p++ = *text++) {
        if (*text == quote) {
            *p++ = quote;
        }
    }
    *p = quote;
    return quoted;
}

/* A name that had to be changed ends with a hash, so that two sources never share it. */
static void make_name(const char *container, const char *source, char out[64])
{
    enum { KEPT = 54 };
    int len = snprintf(out, KEPT + 1, "drasi_%s%s%s", container, *container ? "_" : "", source);
    bool changed = len > KEPT;
    for (char *p = out; *p != '\0'; p++) {
        *p = isalnum((unsigned char)*p) ? (char)tolower(*p) : '_';
    }
    for (const char *const *part = (const char *[]){container, source, NULL}; *part; part++) {
        changed |= (*part)[strspn(*part, "abcdefghijklmnopqrstuvwxyz0123456789")] != '\0';
    }
    if (changed) {
        uint32_t crc = chassis_crc32c(0, container, strlen(container) + 1);
        snprintf(out + strlen(out), 10, "_%08" PRIx32, chassis_crc32c(crc, source, strlen(source)));
    }
}

struct pg_names pg_names(const char *container, const char *source)
{
    struct pg_names names = {0};
    make_name(container, source, names.slot);
    make_name(strcmp(container, "default") == 0 ? "" : container, source, names.publication);
    return names;
}

static size_t name_length(const char *p)
{
    size_t len = 0;
    while (isalnum((unsigned char)p[len]) || p[len] == '_' || (unsigned char)p[len] >= 0x80) {
        len++;
    }
    return len;
}

bool pg_call_parse(const char *command, struct chassis_arena *arena, struct pg_call *ret_call)
{
    struct pg_call call = {0};
    struct chassis_buf sql = {0};
    char quote = 0, last = 0;
    bool good = command[0] != '(' && strchr(command, '(') != NULL;
    chassis_buf_append_str(&sql, strncasecmp(command, "CALL ", 5) == 0 ? "" : "CALL ");
    for (const char *p = command; good && *p != '\0'; p++) {
        size_t len = quote == 0 && *p == '@' ? name_length(p + 1) : 0;
        good = quote != 0 || (*p != ';' && (len == 0 || call.n < PG_ARGUMENTS_MAX));
        last = isspace((unsigned char)*p) ? last : *p;
        if (good && len != 0) {
            call.columns[call.n++] = chassis_view(p + 1, len);
            chassis_buf_printf(&sql, "$%zu", call.n);
            p += len;
            continue;
        }
        if (*p == quote) {
            quote = 0;
        } else if (quote == 0 && (*p == '\'' || *p == '"')) {
            quote = *p;
        }
        chassis_buf_append_byte(&sql, (uint8_t)*p);
    }
    call.sql = chassis_arena_strndup(arena, sql.data, sql.len);
    chassis_buf_fini(&sql);
    if (!good || quote != 0 || last != ')') {
        return false;
    }
    *ret_call = call;
    return true;
}
