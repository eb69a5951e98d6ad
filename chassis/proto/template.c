#include "proto/template.h"

#include <ctype.h>

#include "base/hex.h"

/* ---- percent-encoding ---- */

/* Takes one byte off `text`, or three that encode one. -1 for a stray '%'. */
static int take_byte(struct chassis_view *text)
{
    uint8_t byte = text->data[0];
    bool escape = byte == '%';
    bool valid = escape && text->len >= 3 && hex_decode(text->data + 1, 1, HEX_ANY_CASE, &byte);
    size_t len = valid ? 3 : 1;
    *text = chassis_view(text->data + len, text->len - len);
    return escape && !valid ? -1 : byte;
}

bool url_decode(struct chassis_view text, enum url_part part, struct chassis_buf *out)
{
    while (text.len != 0) {
        const uint8_t *from = text.data;
        int byte = take_byte(&text);
        if (byte < 0) {
            return false;
        }
        if (byte == '/' && part == URL_SEGMENTS) {
            chassis_buf_append(out, from, (size_t)(text.data - from));
        } else {
            chassis_buf_append_byte(out, *from == '+' && part == URL_QUERY ? ' ' : (uint8_t)byte);
        }
    }
    return true;
}

static int compare_decoded(struct chassis_view a, struct chassis_view b)
{
    while (a.len != 0 && b.len != 0 && a.data[0] != '%' && b.data[0] != '%') {
        if (a.data[0] != b.data[0]) {
            return a.data[0] - b.data[0];
        }
        a = chassis_view(a.data + 1, a.len - 1);
        b = chassis_view(b.data + 1, b.len - 1);
    }
    while (a.len != 0 && b.len != 0) {
        int first = take_byte(&a), second = take_byte(&b);
        if (first != second) {
            return first - second;
        }
    }
    return (a.len != 0) - (b.len != 0);
}

/* ---- parsing; each function returns what is wrong, or NULL ---- */

/* Other servers take such templates, so these two faults are CHASSIS_UNIMPLEMENTED. */
static const char too_long[] = "a template has at most 24 segments";
static const char inner_wildcard[] = "'**' must be the last segment";

static bool take(const char **at, char c)
{
    bool there = **at == c;
    *at += there;
    return there;
}

static struct chassis_view take_literal(const char **at)
{
    const char *begin = *at;
    for (uint8_t byte;;) {
        unsigned char c = (unsigned char)**at;
        if (c == '%' && hex_decode(*at + 1, 1, HEX_ANY_CASE, &byte) && byte != 0) {
            *at += 3;
        } else if (c != 0 && c < 128 && (isalnum(c) || strchr("-._~!$&'()+,;=@", c) != NULL)) {
            *at += 1;
        } else {
            return chassis_view(begin, (size_t)(*at - begin));
        }
    }
}

static const char *parse_segments(const char **at, struct path_template *t, bool in_variable);

static const char *add_segment(struct path_template *t, struct template_segment segment)
{
    if (t->n_segments == TEMPLATE_SEGMENTS_MAX) {
        return too_long;
    }
    if (t->n_segments != 0 && t->segments[t->n_segments - 1].kind == SEGMENT_ANY) {
        return inner_wildcard;
    }
    t->segments[t->n_segments++] = segment;
    return NULL;
}

static const char *parse_variable(const char **at, struct path_template *t)
{
    struct template_variable variable = {.field = chassis_view(*at, 0), .first = t->n_segments};
    while (isalnum((unsigned char)**at) || **at == '_' || **at == '.') {
        variable.field.len++;
        *at += 1;
    }
    if (variable.field.len == 0) {
        return "the name of a field is expected";
    }
    const char *fault = take(at, '=')
                            ? parse_segments(at, t, true)
                            : add_segment(t, (struct template_segment){.kind = SEGMENT_ONE});
    if (fault != NULL || !take(at, '}')) {
        return fault != NULL ? fault : "'}' is expected";
    }
    variable.n = t->n_segments - variable.first;
    t->variables[t->n_variables++] = variable;
    return NULL;
}

static const char *parse_segment(const char **at, struct path_template *t, bool in_variable)
{
    if (take(at, '{')) {
        return in_variable ? "a variable cannot hold another" : parse_variable(at, t);
    }
    if (take(at, '*')) {
        enum segment_kind kind = take(at, '*') ? SEGMENT_ANY : SEGMENT_ONE;
        return add_segment(t, (struct template_segment){.kind = kind});
    }
    struct chassis_view text = take_literal(at);
    return text.len != 0 ? add_segment(t, (struct template_segment){SEGMENT_LITERAL, text})
                         : "a word, '*', '**' or {field} is expected";
}

static const char *parse_segments(const char **at, struct path_template *t, bool in_variable)
{
    const char *fault;
    do {
        fault = parse_segment(at, t, in_variable);
    } while (fault == NULL && take(at, '/'));
    return fault;
}

int template_parse(const char *text, struct path_template *ret_template, struct chassis_error *err)
{
    struct path_template t = {0};
    const char *at = text, *fault = take(&at, '/') ? NULL : "'/' is expected";
    if (fault == NULL && *at != '\0') {
        fault = parse_segments(&at, &t, false);
    }
    if (fault == NULL && take(&at, ':')) {
        t.verb = take_literal(&at);
        fault = t.verb.len == 0 ? "a verb is expected" : NULL;
    }
    if (fault == NULL && *at != '\0') {
        fault = "this character cannot stand here";
    }
    if (fault != NULL) {
        bool is_limit = fault == too_long || fault == inner_wildcard;
        return chassis_error_set(err, is_limit ? CHASSIS_UNIMPLEMENTED : CHASSIS_INVALID_ARGUMENT,
                                 "path '%s', column %d: %s", text, (int)(at - text) + 1, fault);
    }
    *ret_template = t;
    return 0;
}

/* ---- matching ---- */

int template_compare(const struct path_template *a, const struct path_template *b)
{
    int order = -compare_decoded(a->verb, b->verb);
    for (unsigned i = 0; order == 0 && i < a->n_segments && i < b->n_segments; i++) {
        order = (int)a->segments[i].kind - (int)b->segments[i].kind;
        order = order != 0 ? order : compare_decoded(a->segments[i].text, b->segments[i].text);
    }
    return order != 0 ? order : (int)a->n_segments - (int)b->n_segments;
}

/* Takes the template's verb off the end of `path`. */
static bool take_verb(const struct path_template *t, struct chassis_view *path)
{
    const uint8_t *colon = t->verb.len != 0 ? memrchr(path->data, ':', path->len) : NULL;
    if (colon == NULL) {
        return t->verb.len == 0;
    }
    size_t before = (size_t)(colon - path->data);
    struct chassis_view verb = chassis_view(colon + 1, path->len - before - 1);
    path->len = before;
    return compare_decoded(verb, t->verb) == 0;
}

bool template_match(const struct path_template *t, struct chassis_view path,
                    struct chassis_view *ret_values)
{
    size_t slashes[TEMPLATE_SEGMENTS_MAX + 1], at = 0; /* before each segment, and the end */
    if (path.len == 0 || path.data[0] != '/' || !take_verb(t, &path)) {
        return false;
    }
    for (unsigned i = 0; i < t->n_segments; i++) {
        const struct template_segment *s = &t->segments[i];
        slashes[i] = at;
        if (s->kind == SEGMENT_ANY) {
            at = path.len;
            continue;
        }
        struct chassis_view text = chassis_view(path.data + at + (at < path.len), 0);
        for (at++; at < path.len && path.data[at] != '/'; at++) {
            text.len++;
        }
        if (text.len == 0 || (s->kind == SEGMENT_LITERAL && !chassis_view_eq(text, s->text) &&
                              compare_decoded(text, s->text) != 0)) {
            return false;
        }
    }
    slashes[t->n_segments] = at;
    for (unsigned i = 0; i < t->n_variables; i++) {
        const struct template_variable *v = &t->variables[i];
        size_t from = slashes[v->first], to = slashes[v->first + v->n];
        from += from < to;
        ret_values[i] = chassis_view(path.data + from, to - from);
    }
    return t->n_segments != 0 ? at == path.len : path.len == 1;
}

unsigned template_prefix(const struct path_template *t, struct chassis_buf *out)
{
    unsigned n = 0;
    for (; n < t->n_segments && t->segments[n].kind == SEGMENT_LITERAL; n++) {
        chassis_buf_printf(out, "/%.*s", CHASSIS_VIEW_ARG(t->segments[n].text));
    }
    return n;
}

bool template_is_multiple(const struct path_template *t, const struct template_variable *variable)
{
    return variable->n > 1 || t->segments[variable->first].kind == SEGMENT_ANY;
}
