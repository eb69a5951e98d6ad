/* Expressions, by precedence climbing. */
#include <stdlib.h>
#include <strings.h>

#include "drasi/language/parse.h"

enum level { NO_OPERATOR, OR, XOR, AND, NOT, COMPARISON, PREDICATE, SUM, PRODUCT, POWER, SIGN };

static const struct drs_expr *parse_from(struct drs_parser *p, enum level weakest);

/* A node whose text reaches from `start` to here. */
static const struct drs_expr *finish(struct drs_parser *p, struct chassis_view start,
                                     struct drs_expr node)
{
    node.text = drs_text_since(p, start);
    return drs_tree_node(p, node);
}

static const struct drs_expr *finish_list(struct drs_parser *p, struct chassis_view start,
                                          enum drs_expr_kind kind, struct drs_exprs operands)
{
    return finish(
        p, start,
        (struct drs_expr){.kind = kind, .operands = operands.items, .count = operands.count});
}

static const struct drs_expr *finish_call(struct drs_parser *p, struct chassis_view start,
                                          const char *function, const struct drs_expr *a,
                                          const struct drs_expr *b)
{
    return drs_tree_call(p, drs_text_since(p, start), function, a, b);
}

const struct drs_expr *drs_parse_expr(struct drs_parser *p)
{
    return parse_from(p, OR);
}

struct drs_exprs drs_parse_exprs(struct drs_parser *p)
{
    struct drs_exprs exprs = {0};
    do {
        drs_exprs_add(p, &exprs, drs_parse_expr(p));
    } while (drs_take(p, ","));
    return exprs;
}

const struct drs_expr *drs_parse_variable(struct drs_parser *p)
{
    struct chassis_view text = drs_peek(p, 0)->text;
    return drs_tree_name(p, text, drs_expect_name(p));
}

/* 0x1F or 0o17, with an optional minus sign. Null if it is neither, or too large. */
static struct drs_value parse_based(const char *text)
{
    bool negative = *text == '-';
    text += negative;
    int base = strncasecmp(text, "0x", 2) == 0 ? 16 : strncasecmp(text, "0o", 2) == 0 ? 8 : 0;
    const char *digits = base == 16 ? "0123456789abcdefABCDEF" : "01234567";
    if (base == 0 || text[2] == 0 || text[2 + strspn(text + 2, digits)] != 0) {
        return drs_null();
    }
    uint64_t size = strtoull(text + 2, NULL, base); /* the greatest one if it overflows */
    return size <= (uint64_t)INT64_MAX + negative ? drs_integer((int64_t)(negative ? -size : size))
                                                  : drs_null();
}

/* The sign belongs to it, or the least integer could not be written. */
static const struct drs_expr *parse_number(struct drs_parser *p, struct chassis_view start)
{
    const char *sign = drs_take(p, "-") ? "-" : "";
    const char *text =
        chassis_arena_printf(p->arena, "%s%.*s", sign, CHASSIS_VIEW_ARG(drs_peek(p, 0)->text));
    struct drs_value number = drs_number_parse(chassis_view_str(text));
    p->next++;
    if (drs_engine_has(p->engine, DRS_ENGINE_CYPHER) && parse_based(text).type == DRS_INTEGER) {
        return drs_tree_constant(p, drs_text_since(p, start), parse_based(text));
    }
    struct drs_expr *exact = DRS_NEW(p->arena, struct drs_expr, 1);
    *exact = (struct drs_expr){.kind = EXPR_CONSTANT};
    if (number.type == DRS_FLOAT && drs_engine_has(p->engine, DRS_ENGINE_EXACT)) {
        exact->value = drs_decimal_parse(chassis_view_str(text), p->arena);
    }
    bool whole = strpbrk(text, ".eE") == NULL;
    if (whole && exact->value.type == DRS_DECIMAL) {
        number = exact->value;
    } else if (number.type != (whole ? DRS_INTEGER : DRS_FLOAT)) {
        drs_parse_fail(p, start, "'%.40s' is no number of 64 bits", text);
    }
    struct drs_expr *constant = drs_tree_constant(p, drs_text_since(p, start), number);
    constant->exact = exact->value.type == DRS_DECIMAL ? exact : NULL;
    return constant;
}

const struct drs_expr *drs_parse_map(struct drs_parser *p)
{
    struct chassis_view start = drs_peek(p, 0)->text;
    struct drs_exprs operands = {0};
    drs_expect(p, "{");
    for (bool more = !drs_sees(p, 0, "}"); more; more = drs_take(p, ",")) {
        struct chassis_view text = drs_peek(p, 0)->text;
        drs_exprs_add(p, &operands, drs_tree_constant(p, text, drs_text(drs_expect_name(p))));
        drs_expect(p, ":");
        drs_exprs_add(p, &operands, drs_parse_expr(p));
    }
    drs_expect(p, "}");
    return finish_list(p, start, EXPR_MAP, operands);
}

static const struct drs_expr *parse_list(struct drs_parser *p, struct chassis_view start)
{
    if (!drs_sees_name(p) || !drs_sees(p, 1, "IN") || drs_sees(p, 0, "null true false")) {
        struct drs_exprs items = {0};
        if (!drs_sees(p, 0, "]")) {
            items = drs_parse_exprs(p);
        }
        drs_expect(p, "]");
        return finish_list(p, start, EXPR_LIST, items);
    }
    const struct drs_expr *variable = drs_parse_variable(p);
    drs_expect(p, "IN");
    const struct drs_expr *list = drs_parse_expr(p);
    const struct drs_expr *condition =
        drs_take(p, "WHERE") ? drs_parse_expr(p) : drs_tree_constant(p, start, drs_boolean(true));
    const struct drs_expr *item = drs_take(p, "|") ? drs_parse_expr(p) : variable;
    drs_expect(p, "]");
    return finish(
        p, start,
        (struct drs_expr){.kind = EXPR_EACH, DRS_OPERANDS(list, variable, condition, item)});
}

static const struct drs_expr *parse_case(struct drs_parser *p, struct chassis_view start)
{
    const struct drs_expr *subject = drs_sees(p, 0, "WHEN") ? NULL : drs_parse_expr(p);
    struct drs_exprs operands = {0};
    drs_expect(p, "WHEN");
    do {
        const struct drs_expr *when = drs_parse_expr(p);
        drs_exprs_add(p, &operands,
                      subject != NULL ? drs_tree_call(p, when->text, "=", subject, when) : when);
        drs_expect(p, "THEN");
        drs_exprs_add(p, &operands, drs_parse_expr(p));
    } while (drs_take(p, "WHEN"));
    drs_exprs_add(p, &operands,
                  drs_take(p, "ELSE") ? drs_parse_expr(p)
                                      : drs_tree_constant(p, start, drs_null()));
    drs_expect(p, "END");
    return finish_list(p, start, EXPR_CASE, operands);
}

static const struct drs_expr *property(struct drs_parser *p, struct chassis_view start,
                                       const struct drs_expr *owner, struct chassis_view name)
{
    return finish(
        p, start,
        (struct drs_expr){.kind = EXPR_PROPERTY, .name = name, .title = name, DRS_OPERANDS(owner)});
}

/* n {.a, b: 1, c} is {a: n.a, b: 1, c: c}, unless n is null. With .* it has all properties of n. */
static const struct drs_expr *parse_map_projection(struct drs_parser *p, struct chassis_view start)
{
    const struct drs_expr *owner = drs_parse_variable(p);
    struct drs_exprs operands = {0};
    bool takes_all = false;
    drs_expect(p, "{");
    for (bool more = !drs_sees(p, 0, "}"); more; more = drs_take(p, ",")) {
        struct chassis_view text = drs_peek(p, 0)->text;
        bool is_property = drs_take(p, ".");
        if (is_property && drs_take(p, "*")) {
            takes_all = true;
            continue;
        }
        struct chassis_view key = drs_expect_name(p);
        drs_exprs_add(p, &operands, drs_tree_constant(p, text, drs_text(key)));
        drs_exprs_add(p, &operands,
                      is_property        ? property(p, text, owner, key)
                      : drs_take(p, ":") ? drs_parse_expr(p)
                                         : drs_tree_name(p, text, key));
    }
    drs_expect(p, "}");
    const struct drs_expr *map = finish_list(p, start, EXPR_MAP, operands);
    if (takes_all) {
        map =
            finish_call(p, start, "#merge", finish_call(p, start, "properties", owner, NULL), map);
    }
    const struct drs_expr *is_there = finish_call(p, start, "exists", owner, NULL);
    const struct drs_expr *null = drs_tree_constant(p, start, drs_null());
    return finish(p, start,
                  (struct drs_expr){
                      .kind = EXPR_CASE, .title = owner->name, DRS_OPERANDS(is_there, map, null)});
}

static const struct drs_expr *parse_atom(struct drs_parser *p)
{
    const struct drs_token *token = drs_peek(p, 0);
    struct chassis_view start = token->text;
    if (drs_peek(p, drs_sees(p, 0, "-"))->kind == TOKEN_NUMBER) {
        return parse_number(p, start);
    }
    if (token->kind == TOKEN_TEXT) {
        p->next++;
        return drs_tree_constant(p, start, drs_text(token->content));
    }
    if (drs_take(p, "null true false")) {
        return drs_tree_constant(p, start,
                                 drs_word_among(start, "null")
                                     ? drs_null()
                                     : drs_boolean(drs_word_among(start, "true")));
    }
    const struct drs_expr *subquery = drs_parse_subquery(p);
    if (subquery != NULL) {
        return subquery;
    }
    if (drs_take(p, "(")) {
        const struct drs_expr *inner = drs_parse_expr(p);
        drs_expect(p, ")");
        size_t arrow = drs_sees(p, 0, "<");
        if (drs_sees(p, arrow, "-") &&
            (drs_sees(p, arrow + 1, "[ >") || (drs_sees(p, 1, "-") && drs_sees(p, 2, ">")))) {
            drs_parse_fail(p, start, "write a pattern in an expression as EXISTS { pattern }");
        }
        return inner;
    }
    if (drs_take(p, "[")) {
        return parse_list(p, start);
    }
    if (drs_sees(p, 0, "{")) {
        return drs_parse_map(p);
    }
    if (drs_take(p, "CASE")) {
        return parse_case(p, start);
    }
    if (!drs_sees_name(p) || drs_sees(p, 0, "RETURN WITH WHERE AND OR NOT AS THEN")) {
        drs_parse_expected(p, "an expression");
    }
    bool is_call = token->kind == TOKEN_WORD && drs_sees(p, drs_sees(p, 1, ".") ? 3 : 1, "(");
    if (drs_sees(p, 1, "{") && drs_engine_has(p->engine, DRS_ENGINE_CYPHER)) {
        return parse_map_projection(p, start);
    }
    return is_call ? drs_parse_call(p) : drs_parse_variable(p);
}

static const struct drs_expr *parse_index(struct drs_parser *p, struct chassis_view start,
                                          const struct drs_expr *owner)
{
    const struct drs_expr *from =
        drs_sees(p, 0, "..") ? drs_tree_constant(p, start, drs_integer(0)) : drs_parse_expr(p);
    if (drs_take(p, "..")) {
        const struct drs_expr *to = drs_sees(p, 0, "]")
                                        ? drs_tree_constant(p, start, drs_integer(INT64_MAX))
                                        : drs_parse_expr(p);
        const struct drs_function *slice = drs_function_find(chassis_view_str("#slice"));
        drs_expect(p, "]");
        return finish(
            p, start,
            (struct drs_expr){.kind = EXPR_CALL, .function = slice, DRS_OPERANDS(owner, from, to)});
    }
    drs_expect(p, "]");
    if (from->value.type == DRS_TEXT) {
        return property(p, start, owner, from->value.text);
    }
    return finish_call(p, start, from->kind == EXPR_CONSTANT ? "#item" : "#index", owner, from);
}

/* Behind the first colon of n:A:B. */
static const struct drs_expr *parse_labels(struct drs_parser *p, struct chassis_view start,
                                           const struct drs_expr *owner)
{
    struct drs_exprs tests = {0};
    do {
        const struct drs_expr *label = drs_tree_constant(p, start, drs_text(drs_expect_name(p)));
        drs_exprs_add(p, &tests, finish_call(p, start, "#label", owner, label));
    } while (drs_engine_has(p->engine, DRS_ENGINE_EXACT) && drs_take(p, ":"));
    return tests.count == 1 ? tests.items[0] : finish_list(p, start, EXPR_AND, tests);
}

static const struct drs_expr *parse_operand(struct drs_parser *p, enum level weakest)
{
    struct chassis_view start = drs_peek(p, 0)->text;
    if (weakest <= NOT && drs_take(p, "NOT")) {
        return finish_call(p, start, "#not", parse_from(p, NOT), NULL);
    }
    if (drs_peek(p, 1)->kind != TOKEN_NUMBER && drs_take(p, "-")) {
        return finish_call(p, start, "#negate", parse_from(p, SIGN), NULL);
    }
    drs_take(p, "+");
    for (const struct drs_expr *e = parse_atom(p);;) {
        if (drs_take(p, ".")) {
            e = property(p, start, e, drs_expect_name(p));
        } else if (drs_take(p, "[")) {
            e = parse_index(p, start, e);
        } else if (drs_take(p, ":")) {
            e = parse_labels(p, start, e);
        } else {
            return e;
        }
    }
}

static enum level level_ahead(const struct drs_parser *p)
{
    static const char *const operators[] = {
        [OR] = "OR",
        [XOR] = "XOR",
        [AND] = "AND",
        [NOT] = "",
        [COMPARISON] = "= <> != < <= > >=",
        [PREDICATE] = "IN STARTS ENDS CONTAINS IS",
        [SUM] = "+ - ||",
        [PRODUCT] = "* / %",
        [POWER] = "^",
    };
    enum level level = POWER;
    while (level != NO_OPERATOR && !drs_sees(p, 0, operators[level])) {
        level--;
    }
    return level;
}

/* Takes an operator and gives the name of its function. */
static const char *take_operator(struct drs_parser *p)
{
    const struct drs_token *token = drs_peek(p, 0);
    p->next++;
    if (drs_word_among(token->text, "STARTS ENDS")) {
        drs_expect(p, "WITH");
    }
    return chassis_arena_printf(p->arena, "%s%.*s", token->kind == TOKEN_WORD ? "#" : "",
                                CHASSIS_VIEW_ARG(token->text));
}

static const struct drs_expr *parse_operator(struct drs_parser *p, struct chassis_view start,
                                             enum level level, const struct drs_expr *left)
{
    struct drs_exprs terms = {0};
    if (level == AND || level == OR) {
        drs_exprs_add(p, &terms, left);
        while (drs_take(p, level == AND ? "AND" : "OR")) {
            drs_exprs_add(p, &terms, parse_from(p, level + 1));
        }
        return finish_list(p, start, level == AND ? EXPR_AND : EXPR_OR, terms);
    }
    if (drs_take(p, "IS")) {
        const char *function = drs_take(p, "NOT") ? "exists" : "#null";
        drs_expect(p, "NULL");
        return finish_call(p, start, function, left, NULL);
    }
    do { /* a < b < c is a < b AND b < c */
        const char *function = take_operator(p);
        const struct drs_expr *right = parse_from(p, level + 1);
        drs_exprs_add(p, &terms,
                      finish_call(p, terms.count == 0 ? start : left->text, function, left, right));
        left = right;
    } while (level == COMPARISON && level_ahead(p) == COMPARISON);
    return terms.count == 1 ? terms.items[0] : finish_list(p, start, EXPR_AND, terms);
}

static const struct drs_expr *parse_from(struct drs_parser *p, enum level weakest)
{
    struct chassis_view start = drs_peek(p, 0)->text;
    drs_tree_limit_depth(p, start, ++p->depth);
    const struct drs_expr *e =
        p->failed ? drs_tree_constant(p, start, drs_null()) : parse_operand(p, weakest);
    for (enum level level; (level = level_ahead(p)) >= weakest;) {
        e = parse_operator(p, start, level, e);
    }
    p->depth--;
    return e;
}
