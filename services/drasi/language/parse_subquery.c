/* Patterns in expressions: (a)-->(b), exists((a)-->(b)), [(a)-->(b) | e], EXISTS {} and COUNT {}. */
#include "drasi/language/parse.h"

/* Does a node with a relation behind it begin so many tokens ahead? */
static bool sees_path(const struct drs_parser *p, size_t at)
{
    if (!drs_sees(p, at++, "(")) {
        return false;
    }
    enum drs_token_kind kind = drs_peek(p, at)->kind;
    at += kind == TOKEN_WORD || kind == TOKEN_QUOTED_NAME;
    if (!drs_sees(p, at, ") : { WHERE")) {
        return false;
    }
    for (int depth = 1; depth > 0 && drs_peek(p, at)->kind != TOKEN_END; at++) {
        depth += drs_sees(p, at, "(") - drs_sees(p, at, ")");
    }
    at += drs_sees(p, at, "<");
    return drs_sees(p, at, "-") &&
           (drs_sees(p, at + 1, "[ >") || (drs_sees(p, at + 1, "-") && drs_sees(p, at + 2, "( >")));
}

static const struct drs_expr *finish(struct drs_parser *p, struct chassis_view start,
                                     struct drs_statement s)
{
    struct drs_statement *match = DRS_NEW(p->arena, struct drs_statement, 1);
    *match = s;
    return drs_tree_node(
        p,
        (struct drs_expr){.kind = EXPR_EXISTS, .text = drs_text_since(p, start), .match = match});
}

static struct drs_statement parse_predicate(struct drs_parser *p)
{
    struct drs_statement s = {
        .kind = DRS_CLAUSE_EXISTS, .text = drs_peek(p, 0)->text, .is_predicate = true};
    drs_parse_path(p, &s);
    p->wrong_predicate |= p->failed;
    return s;
}

/* NULL, and nothing is taken, if it is a list that only begins with a pattern. */
static const struct drs_expr *parse_comprehension(struct drs_parser *p, struct chassis_view start)
{
    size_t bracket = p->next++;
    struct drs_statement s = parse_predicate(p);
    if (!drs_sees(p, 0, "WHERE |")) {
        p->next = bracket;
        return NULL;
    }
    s.kind = DRS_CLAUSE_LIST;
    s.is_predicate = false;
    s.expr = drs_take(p, "WHERE") ? drs_parse_expr(p) : NULL;
    drs_expect(p, "|");
    s.item = drs_parse_expr(p);
    drs_expect(p, "]");
    return finish(p, start, s);
}

/* What a subquery returns does not change its number of rows. */
static void skip_columns(struct drs_parser *p)
{
    for (bool more = !drs_take(p, "*"); more; more = drs_take(p, ",")) {
        const struct drs_expr *e = drs_parse_expr(p);
        if (drs_expr_has(e, EXPR_AGGREGATE)) {
            drs_parse_fail(p, e->text, "a subquery cannot return an aggregate");
        }
        if (drs_take(p, "AS")) {
            drs_expect_name(p);
        }
    }
}

static const struct drs_expr *parse_braces(struct drs_parser *p, struct chassis_view start)
{
    bool counts = drs_sees(p, 0, "COUNT");
    p->next += 2;
    drs_take(p, "MATCH");
    struct drs_statement s = drs_parse_pattern(p, counts ? DRS_CLAUSE_COUNT : DRS_CLAUSE_EXISTS);
    if (drs_engine_has(p->engine, DRS_ENGINE_CYPHER) && !drs_sees(p, 1, "DISTINCT") &&
        drs_take(p, "RETURN")) {
        skip_columns(p);
    }
    if (drs_engine_has(p->engine, DRS_ENGINE_CYPHER) && drs_sees_name(p)) {
        struct chassis_view word = drs_peek(p, 0)->text;
        drs_parse_fail(p, word, "%.*s: a subquery has only one MATCH, its WHERE and a plain RETURN",
                       CHASSIS_VIEW_ARG(word));
    }
    drs_expect(p, "}");
    return finish(p, start, s);
}

const struct drs_expr *drs_parse_subquery(struct drs_parser *p)
{
    struct chassis_view start = drs_peek(p, 0)->text;
    bool knows = drs_engine_has(p->engine, DRS_ENGINE_CYPHER);
    if (drs_sees(p, 1, "{") && drs_sees(p, 0, knows ? "EXISTS COUNT" : "EXISTS")) {
        return parse_braces(p, start);
    }
    if (!knows || p->no_predicates) {
        return NULL;
    }
    if (drs_sees(p, 0, "[") && sees_path(p, drs_sees(p, 2, "=") ? 3 : 1)) {
        return parse_comprehension(p, start);
    }
    bool called = drs_sees(p, 0, "exists") && drs_sees(p, 1, "(");
    if (!sees_path(p, called ? 2 : 0)) {
        return NULL;
    }
    p->next += called ? 2 : 0;
    struct drs_statement s = parse_predicate(p);
    if (called) {
        drs_expect(p, ")");
    }
    return finish(p, start, s);
}
