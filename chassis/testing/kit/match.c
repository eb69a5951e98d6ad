/* JSON against patterns.
 *
 * A pattern of a message is first turned into that message and back. This finds misspelt members, and
 * gives its values the form that answers have: "5" for 5, the name of an enum, nothing for a default.
 */
#include <ctype.h>
#include <stdlib.h>

#include "base/decimal.h"
#include "base/json_lex.h"
#include "base/json_text.h"
#include "base/view.h"
#include "proto/message.h"
#include "proto/schema.h"
#include "testing/kit/kit.h"

struct value {
    char kind;               /* as of lex_peek */
    const char *name, *text; /* text: of a string its content, else the JSON */
    struct value *first, *next;
};

/* ---- reading ---- */

static struct value *read_value(struct lexer *l);

static void read_members(struct lexer *l, struct value *parent)
{
    struct value **last = &parent->first;
    lex_take(l, parent->kind);
    while (!lex_take(l, parent->kind == '{' ? '}' : ']')) {
        struct chassis_view name = {0};
        lex_take(l, ',');
        if (parent->kind == '{') {
            lex_string_with_nul(l, &name);
            lex_take(l, ':');
        }
        struct value *member = read_value(l);
        member->name = chassis_arena_text(&kit.arena, name);
        *last = member;
        last = &member->next;
    }
}

/* The text is valid. */
static struct value *read_value(struct lexer *l)
{
    struct value *v = chassis_arena_zalloc(&kit.arena, sizeof *v);
    struct chassis_view text = {0};
    v->kind = lex_peek(l);
    const uint8_t *start = l->p;
    if (v->kind == '"') {
        lex_string_with_nul(l, &text);
    } else if (v->kind == '{' || v->kind == '[') {
        read_members(l, v);
    } else {
        lex_skip(l, 0);
    }
    v->text =
        chassis_arena_text(&kit.arena, v->kind == '"' ? text : chassis_view(start, l->p - start));
    return v;
}

static struct value *parse(const char *json)
{
    struct chassis_error err = {0};
    if (!lex_validate(chassis_view_str(json), 0, &err)) {
        kit_fail("this is no JSON: %s\n  %s", err.text, json != NULL ? json : "NULL");
    }
    struct lexer l = lex_init(chassis_view_str(json), &kit.arena, &err);
    return read_value(&l);
}

/* "order_id" is "orderId". */
static bool same_field(const char *snake, const char *camel)
{
    for (; *snake != '\0'; snake++, camel++) {
        bool capital = snake[0] == '_' && snake[1] != '\0';
        snake += capital;
        if (*camel != (capital ? toupper((unsigned char)*snake) : *snake)) {
            return false;
        }
    }
    return *camel == '\0';
}

static const struct value *member(const struct value *object, const char *name)
{
    const struct value *like = NULL;
    for (const struct value *m = object != NULL ? object->first : NULL; m != NULL; m = m->next) {
        if (strcmp(m->name, name) == 0) {
            return m;
        }
        like = same_field(name, m->name) ? m : like;
    }
    return like;
}

/* A pattern may name a field as the contract does. Answers have the name of its option json_name. */
static void use_json_names(struct value *object, const ProtobufCMessageDescriptor *type)
{
    if (object->kind != '{' || schema_form(type) != FORM_PLAIN) {
        return;
    }
    for (struct value *m = object->first; m != NULL; m = m->next) {
        const ProtobufCFieldDescriptor *field = schema_find_member(type, chassis_view_str(m->name));
        if (field == NULL) {
            kit_fail("a pattern has '%s', which %s has reserved", m->name, type->name);
        }
        m->name = field->reserved2 != NULL ? field->reserved2 : m->name;
        const ProtobufCMessageDescriptor *entry = schema_map_entry(type, field);
        const ProtobufCFieldDescriptor *item = entry != NULL ? &entry->fields[1] : field;
        if (item->type != PROTOBUF_C_TYPE_MESSAGE) {
            continue;
        }
        if (field->label != PROTOBUF_C_LABEL_REPEATED) {
            use_json_names(m, item->descriptor);
            continue;
        }
        for (struct value *v = m->first; v != NULL; v = v->next) {
            use_json_names(v, item->descriptor);
        }
    }
}

/* ---- comparing ---- */

static bool is_zero(const struct value *v)
{
    if (v->kind == '{' || v->kind == '[') {
        return v->first == NULL;
    }
    return v->kind == 'n' || v->kind == 'f' || v->text[0] == '\0' ||
           (v->kind == '-' && decimal_parse(v->text, NULL) == 0);
}

/* Protobuf writes integers of 64 bits as strings. */
static bool same_scalar(const struct value *a, const struct value *b)
{
    bool numbers = (a->kind == '-' && (b->kind == '-' || b->kind == '"')) ||
                   (b->kind == '-' && a->kind == '"');
    if (strcmp(a->text, b->text) == 0) {
        return a->kind == b->kind || numbers;
    }
    double x, y;
    return numbers && (strpbrk(a->text, ".eE") != NULL || strpbrk(b->text, ".eE") != NULL) &&
           text_parse_double(chassis_view_str(a->text), false, &x) &&
           text_parse_double(chassis_view_str(b->text), false, &y) && x == y;
}

static const char *difference(const struct value *actual, const struct value *written,
                              const struct value *wanted, const char *path);

static const char *list_difference(const struct value *actual, const struct value *written,
                                   const struct value *wanted, const char *path)
{
    const struct value *a = actual != NULL ? actual->first : NULL, *w = wanted->first;
    const struct value *item = written->first;
    for (size_t i = 0; a != NULL && w != NULL && item != NULL; i++) {
        const char *at = difference(a, item, w, chassis_test_format(&kit, "%s.%zu", path, i));
        if (at != NULL) {
            return at;
        }
        a = a->next;
        w = w->next;
        item = item->next;
    }
    return a == NULL && w == NULL ? NULL : path;
}

/* `written` says which members count, `wanted` what they must be. NULL stands for absent. */
static const char *difference(const struct value *actual, const struct value *written,
                              const struct value *wanted, const char *path)
{
    if (wanted == NULL) {
        return actual == NULL ? NULL : path;
    }
    if (wanted->kind != '{' && wanted->kind != '[') {
        return (actual != NULL ? same_scalar(actual, wanted) : is_zero(wanted)) ? NULL : path;
    }
    if (actual != NULL && actual->kind != wanted->kind) {
        return path;
    }
    if (wanted->kind == '[') {
        return list_difference(actual, written, wanted, path);
    }
    for (const struct value *m = written->first; m != NULL; m = m->next) {
        const struct value *w = member(wanted, m->name);
        const char *at = difference(member(actual, w != NULL ? w->name : m->name), m, w,
                                    chassis_test_format(&kit, "%s.%s", path, m->name));
        if (at != NULL) {
            return at;
        }
    }
    return NULL;
}

const char *match_difference(const char *json, const char *pattern,
                             const struct chassis_message_type *type)
{
    if (pattern == NULL) {
        return NULL;
    }
    struct value *written = parse(pattern);
    const struct value *wanted =
        type != NULL ? parse(calls_json(type, calls_encode(type, pattern, "pattern"))) : written;
    if (type != NULL) {
        use_json_names(written, chassis_message_descriptor(type));
    }
    const char *path = difference(parse(json), written, wanted, "");
    return path != NULL && path[0] == '.' ? path + 1 : path;
}

void match_or_fail(const char *what, const char *json, const char *pattern,
                   const struct chassis_message_type *type)
{
    const char *path = match_difference(json, pattern, type);
    if (path != NULL) {
        kit_differs(path[0] != '\0' ? chassis_test_format(&kit, "%s differs at '%s'", what, path)
                                    : chassis_test_format(&kit, "%s differs", what),
                    pattern, json);
    }
}

static const char *form_difference(const struct value *actual, const struct value *wanted,
                                   const char *path)
{
    if (actual == NULL || actual->kind != wanted->kind) {
        return path;
    }
    if (wanted->kind != '{' && wanted->kind != '[') {
        return same_scalar(actual, wanted) ? NULL : path;
    }
    bool is_list = wanted->kind == '[';
    const struct value *a = actual->first;
    size_t i = 0;
    for (const struct value *w = wanted->first; w != NULL; w = w->next, a = a->next) {
        const char *inner = is_list ? chassis_test_format(&kit, "%s.%zu", path, i++)
                                    : chassis_test_format(&kit, "%s.%s", path, w->name);
        a = is_list ? a : member(actual, w->name);
        if (a == NULL || strcmp(a->name, w->name) != 0) {
            return inner;
        }
        const char *at = form_difference(a, w, inner);
        if (at != NULL) {
            return at;
        }
    }
    return is_list && a != NULL ? path : NULL;
}

void match_form_or_fail(const char *what, const char *json, const char *pattern)
{
    const char *path = form_difference(parse(json), parse(pattern), "");
    if (path != NULL) {
        kit_differs(chassis_test_format(&kit, "%s differs at '%s'", what, path + (path[0] == '.')),
                    pattern, json);
    }
}

void chassis_test_match(struct chassis_test *t, const char *json, const char *pattern)
{
    match_or_fail("the JSON", json, pattern, NULL);
}

const char *chassis_test_value(struct chassis_test *t, const char *json, const char *path)
{
    const struct value *v = parse(json);
    char *rest = chassis_arena_strdup(&kit.arena, path);
    for (const char *step; v != NULL && (step = strsep(&rest, ".")) != NULL;) {
        uint64_t index;
        if (v->kind == '[' && chassis_view_decimal(chassis_view_str(step), UINT32_MAX, &index)) {
            for (v = v->first; v != NULL && index != 0; index--) {
                v = v->next;
            }
        } else {
            v = v->kind == '{' ? member(v, step) : NULL;
        }
    }
    if (v == NULL) {
        kit_fail("there is no '%s' in %s", path, json);
    }
    return v->text;
}
