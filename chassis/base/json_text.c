#include "base/json_text.h"

#include <errno.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/base64.h"
#include "base/decimal.h"
#include "base/view.h"

void text_print_string(struct chassis_view text, struct chassis_buf *out)
{
    static const char short_forms[32] = {
        ['\b'] = 'b', ['\t'] = 't', ['\n'] = 'n', ['\f'] = 'f', ['\r'] = 'r'};
    chassis_buf_append_byte(out, '"');
    size_t from = 0;
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.data[i];
        if (c >= 0x20 && c != '"' && c != '\\') {
            continue;
        }
        chassis_buf_append(out, text.data + from, i - from);
        from = i + 1;
        if (c >= 0x20 || short_forms[c] != 0) {
            chassis_buf_append_byte(out, '\\');
            chassis_buf_append_byte(out, c >= 0x20 ? c : (uint8_t)short_forms[c]);
        } else {
            chassis_buf_printf(out, "\\u%04x", c);
        }
    }
    if (from < text.len) {
        chassis_buf_append(out, text.data + from, text.len - from);
    }
    chassis_buf_append_byte(out, '"');
}

void text_print_comma(struct chassis_buf *out)
{
    if (out->len != 0 && out->data[out->len - 1] != '{' && out->data[out->len - 1] != '[') {
        chassis_buf_append_byte(out, ',');
    }
}

void text_print_key(struct chassis_view key, struct chassis_buf *out)
{
    text_print_comma(out);
    text_print_string(key, out);
    chassis_buf_append_byte(out, ':');
}

void text_print_base64(struct chassis_view data, struct chassis_buf *out)
{
    chassis_buf_append_byte(out, '"');
    base64_encode(data, BASE64_PADDED, out);
    chassis_buf_append_byte(out, '"');
}

static bool print_special(double value, struct chassis_buf *out)
{
    if (isfinite(value)) {
        return false;
    }
    chassis_buf_append_str(out, isnan(value) ? "\"NaN\""
                                : value > 0  ? "\"Infinity\""
                                             : "\"-Infinity\"");
    return true;
}

void text_print_double(double value, struct chassis_buf *out)
{
    char text[DECIMAL_SIZE];
    if (print_special(value, out)) {
        return;
    }
    for (int digits = 15; digits <= 17; digits++) {
        decimal_print(value, digits, text);
        if (decimal_parse(text, NULL) == value) {
            break;
        }
    }
    chassis_buf_append_str(out, text);
}

void text_print_float(float value, struct chassis_buf *out)
{
    char text[DECIMAL_SIZE];
    if (print_special((double)value, out)) {
        return;
    }
    for (int digits = 6; digits <= 9; digits++) {
        decimal_print((double)value, digits, text);
        if (decimal_parse_float(text) == value) {
            break;
        }
    }
    chassis_buf_append_str(out, text);
}

static bool take(struct chassis_view text, size_t *at, uint8_t c)
{
    bool found = *at < text.len && text.data[*at] == c;
    *at += found;
    return found;
}

static bool take_digits(struct chassis_view text, size_t *at)
{
    size_t from = *at;
    while (*at < text.len && text.data[*at] >= '0' && text.data[*at] <= '9') {
        (*at)++;
    }
    return *at != from;
}

bool text_is_number(struct chassis_view text)
{
    size_t at = 0;
    take(text, &at, '-');
    bool good = take(text, &at, '0') || take_digits(text, &at);
    if (good && take(text, &at, '.')) {
        good = take_digits(text, &at);
    }
    if (good && (take(text, &at, 'e') || take(text, &at, 'E'))) {
        at += at < text.len && (text.data[at] == '+' || text.data[at] == '-');
        good = take_digits(text, &at);
    }
    return good && at == text.len;
}

enum { NUMBER_MAX = 400 };

bool text_parse_double(struct chassis_view text, bool names, double *ret_value)
{
    char copy[NUMBER_MAX + 1];
    if (names && chassis_view_is(text, "NaN")) {
        *ret_value = NAN;
        return true;
    }
    if (names && chassis_view_is(text, "Infinity")) {
        *ret_value = INFINITY;
        return true;
    }
    if (names && chassis_view_is(text, "-Infinity")) {
        *ret_value = -INFINITY;
        return true;
    }
    if (text.len > NUMBER_MAX || !text_is_number(text)) {
        return false;
    }
    memcpy(copy, text.data, text.len);
    copy[text.len] = '\0';
    double value = decimal_parse(copy, NULL);
    if (!isfinite(value)) {
        return false;
    }
    *ret_value = value;
    return true;
}

/* Parses an optional sign and digits. False for any other form, or on overflow. */
static bool parse_plain(struct chassis_view text, bool *ret_negative, uint64_t *ret_magnitude)
{
    size_t at = 0;
    *ret_negative = take(text, &at, '-');
    return text_is_number(text) && chassis_view_decimal(chassis_view(text.data + at, text.len - at),
                                                        UINT64_MAX, ret_magnitude);
}

/* "1e3", "12.0": whole and exactly representable. */
static bool parse_whole(struct chassis_view text, bool *ret_negative, uint64_t *ret_magnitude)
{
    double value;
    if (parse_plain(text, ret_negative, ret_magnitude)) {
        return true;
    }
    if (memchr(text.data, '.', text.len) == NULL && memchr(text.data, 'e', text.len) == NULL &&
        memchr(text.data, 'E', text.len) == NULL) {
        return false; /* more digits than 64 bits hold */
    }
    if (!text_parse_double(text, false, &value) || value != trunc(value) ||
        fabs(value) >= 18446744073709551616.0) {
        return false;
    }
    *ret_negative = value < 0;
    *ret_magnitude = (uint64_t)fabs(value);
    return true;
}

bool text_parse_i64(struct chassis_view text, int64_t min, int64_t max, int64_t *ret_value)
{
    bool negative;
    uint64_t magnitude;
    if (text.len == 0 || !parse_whole(text, &negative, &magnitude) ||
        magnitude > (uint64_t)INT64_MAX + negative) {
        return false;
    }
    int64_t value = negative ? (int64_t)(0 - magnitude) : (int64_t)magnitude;
    if (value < min || value > max) {
        return false;
    }
    *ret_value = value;
    return true;
}

bool text_parse_u64(struct chassis_view text, uint64_t max, uint64_t *ret_value)
{
    bool negative;
    uint64_t magnitude;
    if (text.len == 0 || !parse_whole(text, &negative, &magnitude) ||
        (negative && magnitude != 0) || magnitude > max) {
        return false;
    }
    *ret_value = magnitude;
    return true;
}
