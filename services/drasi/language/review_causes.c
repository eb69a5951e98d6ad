/* Why an expression can fail. Only the place of a failure is stored, not its values. */
#include "drasi/language/expr.h"
#include "drasi/language/review.h"

struct search {
    struct chassis_view text;
    const struct drs_expr *found;
};

static void search_expr(struct search *s, const struct drs_expr *e)
{
    if (e == NULL || s->found != NULL) {
        return;
    }
    struct chassis_view text = drs_expr_text(e);
    s->found = text.data == s->text.data && text.len == s->text.len ? e : NULL;
    for (size_t i = 0; i < e->count; i++) {
        search_expr(s, e->operands[i]);
    }
}

static void search_clause(struct search *s, const struct drs_clause *c)
{
    search_expr(s, c->expr);
    for (size_t i = 0; i < c->pattern.condition_count; i++) {
        search_expr(s, c->pattern.conditions[i].expr);
    }
    for (size_t i = 0; i < c->expr_count; i++) {
        search_expr(s, c->exprs[i]);
    }
    for (size_t i = 0; i < c->aggregate_count; i++) {
        search_expr(s, c->aggregates[i].argument);
    }
    for (size_t i = 0; i < 2 * c->call_count; i++) {
        search_expr(s, c->calls[i / 2].arguments[i % 2]);
    }
}

static const char *causes_of_call(const struct drs_function *function)
{
    if ((function->flags & FUNCTION_READS_ZONES) != 0) {
        return "of an unknown time zone, or a value that is no valid time";
    }
    if ((function->flags & FUNCTION_VALIDATES) != 0) {
        return "of a value that is no valid time or duration";
    }
    if ((function->flags & FUNCTION_COMPUTES) != 0) {
        return function->variant == '/' || function->variant == '%'
                   ? "of a division by zero, a wrong type or an overflow"
                   : "of a wrong type or an overflow";
    }
    return (function->flags & (FUNCTION_EQUATES | FUNCTION_ORDERS)) != 0
               ? "of values that cannot be compared"
               : "of an argument that has a wrong type or is out of range";
}

const char *drs_query_causes(const struct drs_query *query, size_t offset, size_t len)
{
    struct search s = {chassis_view(query->text.data + offset, len), NULL};
    for (size_t i = 0; i < query->clause_count; i++) {
        search_clause(&s, &query->clauses[i]);
    }
    if (s.found != NULL && s.found->kind == EXPR_CALL) {
        return causes_of_call(s.found->function);
    }
    return s.found != NULL && (s.found->kind == EXPR_LIST || s.found->kind == EXPR_MAP)
               ? "of a wrong type, or too deep nesting"
               : "of a wrong type";
}
