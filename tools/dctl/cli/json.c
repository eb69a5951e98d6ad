/* JSON text (RFC 8259) to a tree of output.h: what servers answer, to be printed as YAML or taken
 * apart. Numbers keep their digits. */
#include <string.h>

#include "base/json_lex.h"
#include "output.h"

static int parse_value(struct lexer *l, unsigned depth, struct dctl_node *n);

/* A map or a list, after its opening bracket. */
static int parse_members(struct lexer *l, unsigned depth, struct dctl_node *parent)
{
    bool map = parent->kind == DCTL_MAP;
    if (lex_take(l, map ? '}' : ']')) {
        return 0;
    }
    do {
        struct chassis_view key = {0};
        struct dctl_node *n = chassis_arena_zalloc(l->arena, sizeof *n);
        int rc = map ? lex_string_with_nul(l, &key) : 0;
        rc = rc == 0 && map ? lex_expect(l, ':') : rc;
        rc = rc == 0 ? parse_value(l, depth + 1, n) : rc;
        if (rc != 0) {
            return rc;
        }
        dctl_add(parent, map ? chassis_arena_strndup(l->arena, key.data, key.len) : NULL, n);
    } while (lex_take(l, ','));
    return lex_expect(l, map ? '}' : ']');
}

static int parse_value(struct lexer *l, unsigned depth, struct dctl_node *n)
{
    char first = lex_peek(l);
    if (depth > LEX_DEPTH_MAX) {
        return lex_fail(l, CHASSIS_MALFORMED, "nested deeper than %d", LEX_DEPTH_MAX);
    }
    if (lex_take(l, '{') || lex_take(l, '[')) {
        n->kind = first == '{' ? DCTL_MAP : DCTL_LIST;
        return parse_members(l, depth, n);
    }
    if (first == '"' || first == '-') {
        n->kind = first == '"' ? DCTL_TEXT : DCTL_LITERAL;
        int rc = first == '"' ? lex_string_with_nul(l, &n->text) : lex_number(l, &n->text);
        n->text.data = (const uint8_t *)chassis_arena_strndup(l->arena, n->text.data, n->text.len);
        return rc;
    }
    n->kind = first == 'n' ? DCTL_NULL : DCTL_BOOL;
    n->boolean = first == 't';
    return lex_skip(l, depth); /* true, false, null or an error */
}

int dctl_json_take(struct lexer *l, struct dctl_node **ret_node)
{
    struct dctl_node *node = chassis_arena_zalloc(l->arena, sizeof *node);
    int rc = parse_value(l, 1, node);
    if (rc == 0) {
        *ret_node = node;
    }
    return rc;
}

int dctl_json_parse(struct chassis_arena *a, struct chassis_view json, struct dctl_node **ret_node,
                    struct chassis_error *err)
{
    struct lexer l = {json.data, json.data, json.data + json.len, a, err};
    struct dctl_node *node;
    int rc = dctl_json_take(&l, &node);
    if (rc == 0 && !lex_at_end(&l)) {
        return lex_fail(&l, CHASSIS_MALFORMED, "something follows the value");
    }
    if (rc == 0) {
        *ret_node = node;
    }
    return rc;
}

struct chassis_view dctl_json_next(struct chassis_view *text)
{
    size_t at = 0, depth = 0;
    bool in_string = false;
    while (text->len != 0 && strchr(" \t\r\n", text->data[0]) != NULL && text->data[0] != '\0') {
        text->data++;
        text->len--;
    }
    for (; at < text->len; at++) {
        uint8_t c = text->data[at];
        if (!in_string && c == '/') { /* a comment: the parser names it if it sees it whole */
            at = text->len;
            break;
        }
        if (in_string) {
            at += c == '\\';
            in_string = c != '"';
        } else if (c == '"') {
            in_string = true;
        } else if (c == '{' || c == '[') {
            depth++;
        } else if (c == '}' || c == ']') {
            depth -= depth != 0;
        }
        if (!in_string && depth == 0) {
            at++;
            break;
        }
    }
    struct chassis_view value = chassis_view(text->data, at < text->len ? at : text->len);
    text->data += value.len;
    text->len -= value.len;
    return value;
}
