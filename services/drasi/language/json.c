#include "base/json_lex.h"
#include "base/json_text.h"
#include "drasi/language/decimal.h"

/* What becomes of a number that is no integer of 64 bits and that a float would round. */
enum numbers { ROUNDED, EXACT_INTEGERS, EXACT };

static int parse_value(struct lexer *l, enum numbers numbers, unsigned depth,
                       struct drs_value *value);

static int parse_list(struct lexer *l, enum numbers numbers, unsigned depth,
                      struct drs_value *value)
{
    struct drs_value *items = NULL;
    size_t count = 0;
    int rc = 0;
    for (bool more = lex_peek(l) != ']'; more; more = rc == 0 && lex_take(l, ',')) {
        items = drs_grow(l->arena, items, count, sizeof *items);
        rc = parse_value(l, numbers, depth + 1, &items[count++]);
    }
    *value = drs_list(items, count);
    return rc != 0 ? rc : lex_expect(l, ']');
}

static int parse_map(struct lexer *l, enum numbers numbers, unsigned depth, struct drs_value *value)
{
    struct drs_entry *entries = NULL;
    size_t count = 0;
    for (bool more = lex_peek(l) != '}'; more; more = lex_take(l, ',')) {
        entries = drs_grow(l->arena, entries, count, sizeof *entries);
        int rc = lex_string(l, &entries[count].key);
        rc = rc != 0 ? rc : lex_expect(l, ':');
        rc = rc != 0 ? rc : parse_value(l, numbers, depth + 1, &entries[count++].value);
        if (rc != 0) {
            return rc;
        }
    }
    *value = drs_map_value(drs_map_make(entries, count));
    return lex_expect(l, '}');
}

/* It has at least as many digits as the largest integer of 64 bits. */
static bool is_long_integer(struct chassis_view number)
{
    bool digits = number.len >= 19;
    for (size_t i = 1; digits && i < number.len; i++) {
        digits = number.data[i] >= '0' && number.data[i] <= '9';
    }
    return digits;
}

static int parse_number(struct lexer *l, enum numbers numbers, struct drs_value *value)
{
    struct chassis_view text;
    double real;
    *value = drs_integer(0);
    int rc = lex_number(l, &text);
    bool exact =
        rc == 0 && (numbers == EXACT || (numbers == EXACT_INTEGERS && is_long_integer(text)));
    struct drs_value decimal = exact ? drs_decimal_parse(text, l->arena) : drs_null();
    if (decimal.type == DRS_DECIMAL) {
        *value = drs_decimal_canonical(decimal);
        return 0;
    }
    if (rc != 0 || text_parse_i64(text, INT64_MIN, INT64_MAX, &value->integer)) {
        return rc;
    }
    if (!text_parse_double(text, false, &real)) {
        return lex_fail(l, CHASSIS_MALFORMED, "the number is too large");
    }
    *value = drs_number(real);
    return 0;
}

static int parse_value(struct lexer *l, enum numbers numbers, unsigned depth,
                       struct drs_value *value)
{
    char first = lex_peek(l);
    switch (first) {
    case '[':
    case '{':
        if (depth == LEX_DEPTH_MAX) {
            return lex_fail(l, CHASSIS_MALFORMED, "nested more than %d deep", LEX_DEPTH_MAX);
        }
        lex_take(l, first);
        return first == '[' ? parse_list(l, numbers, depth, value)
                            : parse_map(l, numbers, depth, value);
    case '"':
        value->type = DRS_TEXT;
        return lex_string(l, &value->text);
    case '-':
        return parse_number(l, numbers, value);
    case 't':
    case 'f':
        *value = drs_boolean(first == 't');
        return lex_word(l, first == 't' ? "true" : "false");
    case 'n':
        *value = drs_null();
        return lex_word(l, "null");
    default:
        return lex_fail(l, CHASSIS_MALFORMED, "a value is expected");
    }
}

static int parse(struct chassis_view text, enum numbers numbers, struct chassis_arena *arena,
                 struct drs_value *ret_value, struct chassis_error *err)
{
    struct lexer l = lex_init(text, arena, err);
    struct drs_value value = drs_null();
    int rc = parse_value(&l, numbers, 0, &value);
    if (rc == 0 && !lex_at_end(&l)) {
        rc = lex_fail(&l, CHASSIS_MALFORMED, "there is more behind the value");
    }
    if (rc == 0) {
        *ret_value = value;
    }
    return rc;
}

int drs_json_parse(struct chassis_view text, struct chassis_arena *arena,
                   struct drs_value *ret_value, struct chassis_error *err)
{
    return parse(text, ROUNDED, arena, ret_value, err);
}

int drs_json_parse_exact(struct chassis_view text, struct chassis_arena *arena,
                         struct drs_value *ret_value, struct chassis_error *err)
{
    return parse(text, EXACT, arena, ret_value, err);
}

int drs_json_parse_exact_integers(struct chassis_view text, struct chassis_arena *arena,
                                  struct drs_value *ret_value, struct chassis_error *err)
{
    return parse(text, EXACT_INTEGERS, arena, ret_value, err);
}

/* printf takes several times as long. */
static void print_integer(int64_t integer, struct chassis_buf *out)
{
    char text[sizeof "-9223372036854775808"];
    size_t start = sizeof text;
    uint64_t rest = integer < 0 ? 0 - (uint64_t)integer : (uint64_t)integer;
    do {
        text[--start] = (char)('0' + rest % 10);
        rest /= 10;
    } while (rest != 0);
    if (integer < 0) {
        text[--start] = '-';
    }
    chassis_buf_append(out, text + start, sizeof text - start);
}

void drs_json_print(struct drs_value value, struct chassis_buf *out)
{
    switch ((int)value.type) {
    case DRS_NULL:
        chassis_buf_append_str(out, "null");
        break;
    case DRS_BOOLEAN:
        chassis_buf_append_str(out, value.boolean ? "true" : "false");
        break;
    case DRS_INTEGER:
        print_integer(value.integer, out);
        break;
    case DRS_FLOAT:
        text_print_double(value.real, out);
        break;
    case DRS_DECIMAL:
        if (drs_decimal_is_finite(value)) {
            chassis_buf_append_view(out, value.text);
        } else {
            text_print_string(value.text, out);
        }
        break;
    case DRS_TEXT:
        text_print_string(value.text, out);
        break;
    case DRS_NODE:
    case DRS_RELATION:
        drs_json_print(drs_map_value(value.element->properties), out);
        break;
    case DRS_LIST:
        chassis_buf_append_byte(out, '[');
        for (size_t i = 0; i < value.list.count; i++) {
            chassis_buf_append(out, ",", i > 0);
            drs_json_print(value.list.items[i], out);
        }
        chassis_buf_append_byte(out, ']');
        break;
    case DRS_MAP:
        chassis_buf_append_byte(out, '{');
        for (size_t i = 0; i < value.map.count; i++) {
            text_print_key(value.map.entries[i].key, out);
            drs_json_print(value.map.entries[i].value, out);
        }
        chassis_buf_append_byte(out, '}');
        break;
    default:
        chassis_buf_append_byte(out, '"');
        drs_time_print(value, out);
        chassis_buf_append_byte(out, '"');
    }
}

struct chassis_view drs_json_text(struct drs_value value, struct chassis_arena *arena)
{
    struct chassis_buf text = {0};
    drs_json_print(value, &text);
    return chassis_arena_take(arena, &text);
}
