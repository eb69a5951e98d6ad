/* The JSON of tokens: one flat object. */
#include "auth/internal.h"
#include "base/json_lex.h"
#include "base/json_text.h"
#include "base/utf8.h"

static bool take_text(struct lexer *l, char *out, size_t size)
{
    struct chassis_view text;
    if (lex_string(l, &text) != 0 || text.len >= size) {
        return false;
    }
    memcpy(out, text.data, text.len);
    out[text.len] = '\0';
    return true;
}

/* Digits only: no fraction, no exponent. */
static bool take_integer(struct lexer *l, int64_t *ret_number)
{
    struct chassis_view text;
    bool good = lex_number(l, &text) == 0;
    for (size_t i = 1; good && i < text.len; i++) {
        good = text.data[i] >= '0' && text.data[i] <= '9';
    }
    return good && text_parse_i64(text, -INT64_MAX, INT64_MAX, ret_number);
}

static bool take_value(struct lexer *l, struct auth_member *member)
{
    switch (lex_peek(l)) {
    case '"':
        member->is_text = true;
        return take_text(l, member->text, sizeof member->text);
    case 't':
        member->number = 1;
        return lex_word(l, "true") == 0;
    case 'f':
        return lex_word(l, "false") == 0;
    default:
        return take_integer(l, &member->number);
    }
}

static bool take_members(struct lexer *l, struct auth_member *members)
{
    struct auth_member *m = members;
    do {
        if (m == members + CHASSIS_AUTH_MEMBERS_MAX || !take_text(l, m->name, sizeof m->name) ||
            m->name[0] == '\0' || !lex_take(l, ':') || !take_value(l, m)) {
            return false;
        }
        for (const struct auth_member *earlier = members; earlier < m; earlier++) {
            if (strcmp(earlier->name, m->name) == 0) {
                return false;
            }
        }
        m++;
    } while (lex_take(l, ','));
    return true;
}

int chassis_auth_json_read(struct chassis_view json,
                           struct auth_member ret_members[CHASSIS_AUTH_MEMBERS_MAX])
{
    struct chassis_arena arena; /* only strings with escapes allocate */
    chassis_arena_init(&arena, NULL, 0, 0);
    struct lexer l = {json.data, json.data, json.data + json.len, &arena, NULL};
    memset(ret_members, 0, CHASSIS_AUTH_MEMBERS_MAX * sizeof *ret_members);
    bool good =
        lex_take(&l, '{') && take_members(&l, ret_members) && lex_take(&l, '}') && lex_at_end(&l);
    chassis_arena_fini(&arena);
    return good ? 0 : CHASSIS_MALFORMED;
}

int chassis_auth_json_text(const char *text, struct chassis_buf *out)
{
    if (!chassis_utf8_valid(chassis_view_str(text))) {
        return CHASSIS_INVALID_ARGUMENT;
    }
    text_print_string(chassis_view_str(text), out);
    return 0;
}
