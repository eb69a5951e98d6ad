#include "catalyst/event/json_value.h"

#include "base/hex.h"
#include "base/utf8.h"

/* The length of the escape that starts with the backslash at `p`; 0 if it is invalid. */
static size_t escape_len(const uint8_t *p, const uint8_t *end)
{
    if (end - p >= 6 && p[1] == 'u') {
        uint64_t code;
        return hex_number(p + 2, 4, HEX_ANY_CASE, &code) ? 6 : 0;
    }
    return end - p >= 2 && p[1] != 0 && strchr("\"\\/bfnrt", p[1]) != NULL ? 2 : 0;
}

static int pass_string(struct lexer *l)
{
    if (lex_peek(l) != '"') {
        return lex_fail(l, CHASSIS_MALFORMED, "a string is expected");
    }
    const uint8_t *begin = l->p + 1, *p = begin;
    while (p < l->end && *p != '"' && *p >= 0x20) {
        size_t len = *p == '\\' ? escape_len(p, l->end) : 1;
        if (len == 0) {
            l->p = p;
            return lex_fail(l, CHASSIS_MALFORMED, "no such escape");
        }
        p += len;
    }
    bool closed = p < l->end && *p == '"';
    if (!closed || !chassis_utf8_valid(chassis_view(begin, (size_t)(p - begin)))) {
        return lex_fail(l, CHASSIS_MALFORMED,
                        closed ? "a string that is not valid UTF-8"
                               : "a string without end, or a control character inside");
    }
    l->p = p + 1;
    return 0;
}

static int pass_name(struct lexer *l)
{
    int rc = pass_string(l);
    return rc != 0 ? rc : lex_expect(l, ':');
}

static int pass_scalar(struct lexer *l, char first)
{
    struct chassis_view text;
    switch (first) {
    case '"':
        return pass_string(l);
    case '-':
        return lex_number(l, &text);
    case 't':
        return lex_word(l, "true");
    case 'f':
        return lex_word(l, "false");
    case 'n':
        return lex_word(l, "null");
    default:
        return lex_fail(l, CHASSIS_MALFORMED, "a value is expected");
    }
}

/* After a value: closes the objects and arrays that end here. */
static int close_all(struct lexer *l, struct chassis_buf *open)
{
    while (open->len != 0) {
        uint8_t end = open->data[open->len - 1];
        if (lex_take(l, ',')) {
            return end == '}' ? pass_name(l) : 0;
        }
        int rc = lex_expect(l, (char)end);
        if (rc != 0) {
            return rc;
        }
        open->len--;
    }
    return 0;
}

int cat_json_pass(struct lexer *l)
{
    struct chassis_buf open = {0}; /* stack of the expected closing brackets */
    int rc = 0;
    do {
        char first = lex_peek(l), end = first == '{' ? '}' : ']';
        if (first != '{' && first != '[') {
            rc = pass_scalar(l, first);
            rc = rc == 0 ? close_all(l, &open) : rc;
            continue;
        }
        l->p++;
        if (lex_take(l, end)) {
            rc = close_all(l, &open);
            continue;
        }
        chassis_buf_append_byte(&open, (uint8_t)end);
        rc = end == '}' ? pass_name(l) : 0;
    } while (rc == 0 && open.len != 0);
    chassis_buf_fini(&open);
    return rc;
}
