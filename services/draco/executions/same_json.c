#include "draco/executions/same_json.h"

#include <stdlib.h>

#include "base/json_lex.h"
#include "base/json_text.h"

struct member {
    struct chassis_view name;
    const uint8_t *value; /* in the text */
};

static void print_value(struct lexer *l, struct chassis_buf *out);

/* Members of one name keep their order, so that every qsort gives the same result. */
static int by_name(const void *a, const void *b)
{
    const struct member *x = a, *y = b;
    int order = chassis_view_cmp(x->name, y->name);
    return order != 0 ? order : (x->value > y->value) - (x->value < y->value);
}

static void print_members(struct lexer *l, struct chassis_buf *out)
{
    struct chassis_buf list = {0};
    struct member m;
    while (!lex_take(l, '}') && lex_string_with_nul(l, &m.name) == 0) {
        lex_take(l, ':');
        m.value = l->p;
        chassis_buf_append(&list, &m, sizeof m);
        (void)lex_skip_verbatim(l);
        lex_take(l, ',');
    }
    struct member *members = (void *)list.data;
    size_t n = list.len / sizeof m;
    if (n > 1) {
        qsort(members, n, sizeof m, by_name);
    }
    for (size_t i = 0; i < n; i++) {
        struct lexer value = *l;
        value.p = members[i].value;
        text_print_key(members[i].name, out);
        print_value(&value, out);
    }
    chassis_buf_fini(&list);
}

/* The canonical form of a value. The text has been validated, which also bounds its depth. */
static void print_value(struct lexer *l, struct chassis_buf *out)
{
    struct chassis_view text;
    if (lex_take(l, '{')) {
        chassis_buf_append_byte(out, '{');
        print_members(l, out);
        chassis_buf_append_byte(out, '}');
    } else if (lex_take(l, '[')) {
        chassis_buf_append_byte(out, '[');
        for (bool more = lex_peek(l) != ']'; more; more = lex_take(l, ',')) {
            text_print_comma(out);
            print_value(l, out);
        }
        lex_take(l, ']');
        chassis_buf_append_byte(out, ']');
    } else if (lex_peek(l) == '"' && lex_string_with_nul(l, &text) == 0) {
        text_print_string(text, out);
    } else {
        const uint8_t *start = l->p;
        (void)lex_skip_verbatim(l);
        chassis_buf_append(out, start, (size_t)(l->p - start));
    }
}

static bool print_canonical(struct chassis_view text, struct chassis_buf *out)
{
    struct chassis_error err = {0};
    struct chassis_arena arena;
    if (text.len == 0 || !lex_validate(text, 0, &err)) {
        return false;
    }
    chassis_arena_init(&arena, NULL, 0, 0);
    struct lexer l = lex_init(text, &arena, &err);
    print_value(&l, out);
    chassis_arena_fini(&arena);
    return err.code == 0;
}

bool draco_same_json(struct chassis_view a, struct chassis_view b)
{
    struct chassis_buf x = {0}, y = {0};
    bool same = print_canonical(a, &x) && print_canonical(b, &y) &&
                chassis_view_eq(chassis_buf_view(&x), chassis_buf_view(&y));
    chassis_buf_fini(&x);
    chassis_buf_fini(&y);
    return same;
}
