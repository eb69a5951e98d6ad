#include "drasi/mysql/values.h"

#include <arpa/inet.h>
#include <inttypes.h>
#include <math.h>
#include <stdlib.h>

#include "base/base64.h"
#include "base/hex.h"
#include "base/json_text.h"
#include "base/utf8.h"
#include "drasi/connectors/sources/row.h"
#include "drasi/language/decimal.h"
#include "drasi/mysql/statement.h"

/* --- columns --- */

static const struct {
    const char *names;
    enum my_kind kind;
    uint8_t log_type;
    enum drs_type type;
} types[] = {
    {"tinyint", MY_INTEGER, MY_LOG_TINY, DRS_INTEGER},
    {"smallint", MY_INTEGER, MY_LOG_SHORT, DRS_INTEGER},
    {"mediumint", MY_INTEGER, MY_LOG_INT24, DRS_INTEGER},
    {"int", MY_INTEGER, MY_LOG_LONG, DRS_INTEGER},
    {"bigint", MY_INTEGER, MY_LOG_LONGLONG, DRS_INTEGER},
    {"year", MY_YEAR, MY_LOG_YEAR, DRS_INTEGER},
    {"bit", MY_BITS, MY_LOG_BIT, DRS_INTEGER},
    {"float", MY_FLOAT, MY_LOG_FLOAT, DRS_FLOAT},
    {"double", MY_FLOAT, MY_LOG_DOUBLE, DRS_FLOAT},
    {"decimal", MY_DECIMAL, MY_LOG_DECIMAL, DRS_DECIMAL},
    {"date", MY_TEMPORAL, MY_LOG_DATE, DRS_DATE},
    {"datetime", MY_TEMPORAL, MY_LOG_DATETIME, DRS_LOCALDATETIME},
    {"timestamp", MY_TEMPORAL, MY_LOG_TIMESTAMP, DRS_DATETIME},
    {"time", MY_TEMPORAL, MY_LOG_TIME, DRS_DURATION},
    {"char", MY_TEXT, MY_LOG_STRING, DRS_TEXT},
    {"varchar", MY_TEXT, MY_LOG_VARCHAR, DRS_TEXT},
    {"tinytext text mediumtext longtext", MY_TEXT, MY_LOG_BLOB, DRS_TEXT},
    {"json", MY_JSON, MY_LOG_JSON, DRS_NULL},
    {"enum", MY_ENUM, MY_LOG_ENUM, DRS_TEXT},
    {"set", MY_SET, MY_LOG_SET, DRS_LIST},
    {"binary", MY_BYTES, MY_LOG_STRING, DRS_TEXT},
    {"varbinary", MY_BYTES, MY_LOG_VARCHAR, DRS_TEXT},
    {"tinyblob blob mediumblob longblob", MY_BYTES, MY_LOG_BLOB, DRS_TEXT},
    {"geometry point linestring polygon multipoint multilinestring multipolygon "
     "geometrycollection geomcollection",
     MY_BYTES, MY_LOG_GEOMETRY, DRS_TEXT},
    {"vector", MY_BYTES, MY_LOG_VECTOR, DRS_TEXT},
    {"uuid", MY_UUID, MY_LOG_STRING, DRS_TEXT},
    {"inet4", MY_INET, MY_LOG_STRING, DRS_TEXT},
    {"inet6", MY_INET, MY_LOG_STRING, DRS_TEXT},
};

static enum my_encoding encoding_of(const char *collation)
{
    static const char *const names[] = {[MY_UTF8] = "utf8 utf8mb3 utf8mb4",
                                        [MY_UTF16] = "ucs2 utf16",
                                        [MY_UTF16LE] = "utf16le",
                                        [MY_UTF32] = "utf32"};
    struct chassis_view name = chassis_view(collation, strcspn(collation, "_"));
    enum my_encoding encoding = MY_UTF8;
    while (encoding != MY_MAPPED && drs_word_index(name, names[encoding], " ", strncmp) < 0) {
        encoding++;
    }
    return encoding;
}

bool my_column_init(struct my_column *column, const char *type, struct chassis_arena *arena)
{
    struct chassis_view name = chassis_view(type, strcspn(type, "( "));
    size_t i = 0, count = sizeof types / sizeof types[0];
    while (i < count && drs_word_index(name, types[i].names, " ", strncmp) < 0) {
        i++;
    }
    if (i == count) {
        return false;
    }
    column->kind = types[i].kind;
    column->log_type = types[i].log_type;
    column->type = types[i].type;
    column->width = chassis_view_is(name, "inet4")                       ? 4
                    : column->kind == MY_UUID || column->kind == MY_INET ? 16
                                                                         : 0;
    if (column->kind == MY_ENUM || column->kind == MY_SET) {
        column->texts = my_texts_parse(chassis_view_str(type), arena);
        return true;
    }
    if (chassis_view_is(name, "binary") && type[name.len] == '(') {
        column->width = strtoul(type + name.len + 1, NULL, 10) % 256;
    }
    column->is_unsigned = strstr(type, " unsigned") != NULL;
    column->encoding = column->kind == MY_TEXT ? encoding_of(column->collation) : MY_UTF8;
    /* A comment marks a compressed column, or a time in a format of MariaDB 5.3.
     * Of a YEAR(2), only the log has the century. */
    return strstr(type, "/*") == NULL && strcmp(type, "year(2)") != 0;
}

const char *my_column_expression(const struct my_column *column, struct chassis_arena *arena)
{
    const char *name = my_quote(arena, column->name);
    enum my_kind kind = column->kind;
    if (kind == MY_YEAR || kind == MY_BITS || kind == MY_ENUM || kind == MY_SET) {
        return chassis_arena_printf(arena, "CAST(%s AS UNSIGNED)", name);
    }
    if (kind == MY_UUID || kind == MY_INET) {
        return chassis_arena_printf(arena, "CAST(%s AS BINARY(%zu))", name, column->width);
    }
    /* A float alone is printed with fewer digits. */
    return kind == MY_FLOAT ? chassis_arena_printf(arena, "%s + 0e0", name) : name;
}

/* --- numbers --- */

static struct drs_value of_number(const struct my_column *column, uint64_t number,
                                  struct chassis_arena *arena)
{
    struct drs_names texts = column->texts;
    if (column->kind == MY_ENUM) { /* 0 stands for a text that was not allowed */
        return number > texts.count || (number != 0 && texts.items[number - 1].data == NULL)
                   ? drs_null()
                   : drs_text(number != 0 ? texts.items[number - 1] : chassis_view_str(""));
    }
    if (column->kind != MY_SET) {
        return drs_unsigned(number, arena);
    }
    struct drs_value *items = DRS_NEW(arena, struct drs_value, texts.count);
    size_t n = 0;
    for (size_t i = 0; i < texts.count; i++, number >>= 1) {
        if ((number & 1) != 0 && texts.items[i].data == NULL) {
            return drs_null();
        }
        if ((number & 1) != 0) {
            items[n++] = drs_text(texts.items[i]);
        }
    }
    return number == 0 ? drs_list(items, n) : drs_null();
}

static struct drs_value read_whole(const struct my_column *column, const struct my_cell *cell,
                                   struct chassis_arena *arena)
{
    struct chassis_view bytes = cell->bytes;
    uint64_t number;
    if (bytes.len == 0 || (cell->layout.type != 0 && bytes.len > 8)) {
        return drs_null();
    }
    if (cell->layout.type == 0) {
        bool negative = bytes.data[0] == '-';
        if (!chassis_view_decimal(chassis_view(bytes.data + negative, bytes.len - negative),
                                  UINT64_MAX, &number)) {
            return drs_null();
        }
        return negative ? drs_integer((int64_t)(0 - number)) : of_number(column, number, arena);
    }
    number = column->kind == MY_BITS ? my_big_endian(bytes) : my_little_endian(bytes);
    if (column->kind == MY_INTEGER && !column->is_unsigned) {
        uint64_t sign = UINT64_C(1) << (8 * bytes.len - 1);
        return drs_integer((int64_t)((number ^ sign) - sign));
    }
    return of_number(column, column->kind == MY_YEAR && number != 0 ? 1900 + number : number,
                     arena);
}

/* A FLOAT becomes the shortest number that stands for it, so 0.1 stays 0.1. */
static struct drs_value read_float(const struct my_column *column, const struct my_cell *cell)
{
    double real = NAN;
    if (cell->layout.type == 0) {
        text_parse_double(cell->bytes, false, &real);
    } else if (cell->bytes.len == 4) {
        uint32_t bits = chassis_get_le32(cell->bytes.data);
        float single;
        memcpy(&single, &bits, sizeof single);
        real = single;
    } else if (cell->bytes.len == 8) {
        uint64_t bits = chassis_get_le64(cell->bytes.data);
        memcpy(&real, &bits, sizeof real);
    }
    if (column->log_type == MY_LOG_FLOAT && isfinite(real)) {
        struct chassis_buf text = {0};
        text_print_float((float)real, &text);
        text_parse_double(chassis_buf_view(&text), false, &real);
        chassis_buf_fini(&text);
    }
    return drs_float(real);
}

/* Groups of nine digits, with the shorter ones at both ends. The first bit is set in a positive
 * number, and a negative one has all bits inverted. */
struct drs_value my_decimal_read(struct chassis_view bytes, unsigned precision, unsigned scale,
                                 struct chassis_arena *arena)
{
    if (scale > precision || bytes.len == 0 ||
        bytes.len != my_decimal_bytes(precision - scale) + my_decimal_bytes(scale)) {
        return drs_null();
    }
    struct chassis_buf text = {0};
    uint8_t invert = bytes.data[0] < 0x80 ? 0xff : 0;
    chassis_buf_append_str(&text, invert != 0 ? "-0" : "0");
    for (size_t left = precision, at = 0; left != 0;) {
        size_t digits = left > scale ? (left - scale - 1) % 9 + 1 : left < 9 ? left : 9;
        uint32_t group = 0;
        for (size_t end = at + my_decimal_bytes((unsigned)digits); at < end; at++) {
            group = group << 8 | (uint8_t)(bytes.data[at] ^ invert ^ (at == 0 ? 0x80 : 0));
        }
        chassis_buf_printf(&text, "%s%0*" PRIu32, left == scale ? "." : "", (int)digits, group);
        left -= digits;
    }
    return drs_decimal_parse(chassis_arena_take(arena, &text), arena);
}

/* --- times --- */

struct drs_civil my_civil_unpack(uint64_t packed, bool has_date)
{
    int64_t n = (int64_t)(packed & INT64_MAX), months = has_date ? n >> 22 : 0;
    return (struct drs_civil){.year = months / 13,
                              .month = months % 13,
                              .day = has_date ? n >> 17 & 31 : 0,
                              .hour = n >> 12 & (has_date ? 31 : 1023),
                              .minute = n >> 6 & 63,
                              .second = n & 63};
}

/* "2026-01-31 10:00:00.5", or its date or its time alone. */
static struct drs_civil civil_of_text(struct chassis_view text, bool has_date)
{
    int64_t parts[6] = {0}, nanos = 0, unit = DRS_SECOND_NS;
    size_t k = has_date ? 0 : 3;
    for (size_t i = text.len != 0 && text.data[0] == '-'; i < text.len && i < 32; i++) {
        int digit = text.data[i] - '0';
        if (digit < 0 || digit > 9) {
            k++;
        } else if (k < 6) {
            parts[k] = parts[k] % 1000 * 10 + digit;
        } else {
            unit /= 10;
            nanos += digit * unit;
        }
    }
    return (struct drs_civil){parts[0], parts[1], parts[2], parts[3], parts[4], parts[5], nanos, 0};
}

/* The whole seconds come first. Each further byte has two digits of the fraction. */
static struct drs_civil civil_of_log(const struct my_cell *cell, bool *ret_negative)
{
    static const int64_t units_ns[] = {0, 10000000, 100000, 1000};
    uint8_t type = cell->layout.type;
    size_t whole = type == MY_LOG_DATETIME ? 5 : type == MY_LOG_TIMESTAMP ? 4 : 3;
    if (cell->bytes.len < whole || cell->bytes.len > whole + 3) {
        return (struct drs_civil){.day = 32};
    }
    if (type == MY_LOG_DATE) {
        int64_t n = (int64_t)my_little_endian(cell->bytes);
        return (struct drs_civil){.year = n >> 9, .month = n >> 5 & 15, .day = n & 31};
    }
    size_t bits = 8 * (cell->bytes.len - whole);
    uint64_t n = my_big_endian(cell->bytes), zero = UINT64_C(1) << (8 * cell->bytes.len - 1);
    struct drs_civil civil = {0};
    if (type != MY_LOG_TIMESTAMP) {
        *ret_negative = n < zero;
        n = n < zero ? zero - n : n - zero;
        civil = my_civil_unpack(n >> bits, type == MY_LOG_DATETIME);
    } else if (n != 0) {
        civil = drs_civil_of(drs_datetime((int64_t)(n >> bits) * 1000));
    }
    civil.nanos = (int64_t)(n & ((UINT64_C(1) << bits) - 1)) * units_ns[bits / 8];
    return civil;
}

/* The zero date stands for no value. */
static bool read_time(const struct my_column *column, const struct my_cell *cell,
                      struct drs_value *ret_value)
{
    bool has_date = column->type != DRS_DURATION;
    bool negative = cell->layout.type == 0 && cell->bytes.len != 0 && cell->bytes.data[0] == '-';
    struct drs_civil c = cell->layout.type == 0 ? civil_of_text(cell->bytes, has_date)
                                                : civil_of_log(cell, &negative);
    int64_t sign = negative ? -1 : 1, seconds = c.hour * 3600 + c.minute * 60 + c.second;
    if (c.nanos >= DRS_SECOND_NS) {
        return false;
    }
    *ret_value = has_date ? drs_civil_value(column->type, c)
                          : drs_duration_make(0, 0, sign * seconds, sign * c.nanos);
    return ret_value->type != DRS_NULL || (c.year | c.month | c.day | seconds | c.nanos) == 0;
}

/* --- texts --- */

enum { NO_CHARACTER = 0x110000 };

static int compare_codes(const void *code, const void *character)
{
    uint32_t a = *(const uint32_t *)code, b = ((const struct my_character *)character)->code;
    return (a > b) - (a < b);
}

/* GB 18030 counts the characters from U+10000 on in four bytes, from 90 30 81 30. */
static uint32_t gb18030_supplement(uint32_t code)
{
    uint32_t a = (code >> 24) - 0x90, b = (code >> 16 & 255) - 0x30, c = (code >> 8 & 255) - 0x81,
             d = (code & 255) - 0x30;
    return a < 112 && b < 10 && c < 126 && d < 10 ? 0x10000 + ((a * 10 + b) * 126 + c) * 10 + d
                                                  : NO_CHARACTER;
}

/* No character is the beginning of another. */
static uint32_t next_mapped(const struct my_charset *charset, struct chassis_reader *in)
{
    uint32_t code = 0;
    for (unsigned len = 1; len <= charset->longest && charset->n != 0; len++) {
        code = code << 8 | chassis_read_byte(in);
        const struct my_character *found =
            code < charset->n && charset->characters[code].code == code
                ? &charset->characters[code]
                : bsearch(&code, charset->characters, charset->n, sizeof *found, compare_codes);
        if (found != NULL) {
            return found->code_point;
        }
    }
    return gb18030_supplement(code);
}

static uint32_t next_utf16(struct chassis_reader *in, uint64_t (*number)(struct chassis_view))
{
    uint32_t high = (uint32_t)number(chassis_read_bytes(in, 2));
    if (high >> 10 != 0xd800 >> 10) {
        return high;
    }
    uint32_t low = (uint32_t)number(chassis_read_bytes(in, 2));
    return low >> 10 == 0xdc00 >> 10 ? 0x10000 + ((high & 1023) << 10 | (low & 1023))
                                     : NO_CHARACTER;
}

static uint32_t next_character(const struct my_column *column, struct chassis_reader *in)
{
    if (column->encoding == MY_MAPPED) {
        return next_mapped(column->charset, in);
    }
    if (column->encoding == MY_UTF32) {
        return (uint32_t)my_big_endian(chassis_read_bytes(in, 4));
    }
    return next_utf16(in, column->encoding == MY_UTF16 ? my_big_endian : my_little_endian);
}

static struct drs_value read_text(const struct my_column *column, struct chassis_view bytes,
                                  struct chassis_arena *arena)
{
    if (column->encoding == MY_UTF8 || bytes.len == 0) {
        return chassis_utf8_valid(bytes) ? drs_text(bytes) : drs_null();
    }
    struct chassis_reader in = chassis_reader(bytes);
    uint8_t *text = DRS_NEW(arena, uint8_t, 4 * bytes.len);
    size_t len = 0;
    while (chassis_reader_left(&in) != 0) {
        uint32_t code = next_character(column, &in);
        if (in.bad || code == 0 || code >= NO_CHARACTER || code >> 11 == 0xd800 >> 11) {
            return drs_null();
        }
        len += chassis_utf8_put(code, text + len);
    }
    return drs_text(chassis_view(text, len));
}

static struct drs_value read_bytes(const struct my_column *column, struct chassis_view bytes,
                                   struct chassis_arena *arena)
{
    uint8_t padded[256] = {0};
    char text[INET6_ADDRSTRLEN];
    if (bytes.len < column->width) {
        for (size_t i = 0; i < bytes.len; i++) {
            padded[i] = bytes.data[i];
        }
        bytes = chassis_view(padded, column->width);
    }
    struct chassis_buf out = {0};
    if (column->kind == MY_UUID) {
        hex_encode(bytes.data, 16, text);
        chassis_buf_printf(&out, "%.8s-%.4s-%.4s-%.4s-%.12s", text, text + 8, text + 12, text + 16,
                           text + 20);
    } else if (column->kind == MY_INET) {
        inet_ntop(column->width == 4 ? AF_INET : AF_INET6, bytes.data, text, sizeof text);
        chassis_buf_append_str(&out, text);
    } else {
        base64_encode(bytes, BASE64_PADDED, &out);
    }
    return drs_text(chassis_arena_take(arena, &out));
}

bool my_value_read(const struct my_column *column, const struct my_cell *cell,
                   struct chassis_arena *arena, struct drs_value *ret_value)
{
    struct chassis_error ignored = {0};
    struct my_layout layout = cell->layout;
    *ret_value = drs_null();
    if (cell->state != MY_PRESENT) {
        return cell->state == MY_NULL;
    }
    switch (column->kind) {
    case MY_INTEGER:
    case MY_YEAR:
    case MY_BITS:
    case MY_ENUM:
    case MY_SET:
        *ret_value = read_whole(column, cell, arena);
        break;
    case MY_FLOAT:
        *ret_value = read_float(column, cell);
        break;
    case MY_DECIMAL:
        *ret_value = layout.type == 0 ? drs_decimal_parse(cell->bytes, arena)
                                      : my_decimal_read(cell->bytes, layout.size % 256U,
                                                        layout.size / 256U, arena);
        break;
    case MY_TEMPORAL:
        return read_time(column, cell, ret_value);
    case MY_TEXT:
        *ret_value = read_text(column, cell->bytes, arena);
        break;
    case MY_JSON: {
        if (layout.type == MY_LOG_JSON) {
            return my_json_read(cell->bytes, arena, ret_value);
        }
        struct drs_value text = read_text(column, cell->bytes, arena);
        return text.type == DRS_TEXT &&
               drs_json_parse_exact(text.text, arena, ret_value, &ignored) == 0;
    }
    case MY_BYTES:
    case MY_UUID:
    case MY_INET:
        *ret_value = read_bytes(column, cell->bytes, arena);
        break;
    }
    return ret_value->type != DRS_NULL;
}
