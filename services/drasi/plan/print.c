/* A plan as text. */
#include "drasi/plan/plan.h"

static void print_place(const struct drs_place *place, struct chassis_buf *out)
{
    chassis_buf_printf(out, "%c%.*s", place->is_relation ? '[' : '(',
                       CHASSIS_VIEW_ARG(place->name));
    for (size_t i = 0; i < place->labels.count; i++) {
        chassis_buf_printf(out, "%c%.*s", i == 0 ? ':' : '|',
                           CHASSIS_VIEW_ARG(place->labels.items[i]));
    }
    if (place->is_chain) {
        chassis_buf_printf(out, "*%u..%u", place->steps_min, place->steps_max);
    }
    chassis_buf_append_byte(out, place->is_relation ? ']' : ')');
}

static const char *verb(const struct drs_plan *plan, const struct drs_place *place)
{
    if (!place->is_relation) {
        return place->bound ? "look up" : "scan all";
    }
    for (size_t i = 0; i < plan->n_joins; i++) {
        if (drs_names_has(place->labels, plan->joins[i].id)) {
            return "join";
        }
    }
    return "follow";
}

static void print_search(const struct drs_plan *plan, const struct drs_pattern *pattern,
                         unsigned start, struct chassis_buf *out)
{
    uint32_t filled = 0;
    for (unsigned i = start; i < pattern->place_count; i = drs_plan_next(pattern, filled)) {
        const struct drs_place *place = &pattern->places[i];
        if (i == start) {
            chassis_buf_append_str(out, "\n  search from ");
        } else {
            chassis_buf_printf(out, ", %s ", verb(plan, place));
        }
        print_place(place, out);
        filled |= drs_bit(i);
        if (place->is_relation) {
            chassis_buf_append_str(out, " to ");
            print_place(
                &pattern->places[filled & drs_bit(place->left) ? place->right : place->left], out);
            filled |= drs_bit(place->left) | drs_bit(place->right);
        }
    }
}

static void print_expr(const char *before, const struct drs_expr *expr, struct chassis_buf *out)
{
    if (expr != NULL && drs_expr_text(expr).len != 0) {
        chassis_buf_append_str(out, before);
        chassis_buf_append_view(out, drs_expr_text(expr));
    }
}

static void print_clause(const struct drs_plan *plan, const struct drs_clause *c,
                         struct chassis_buf *out)
{
    static const char *const names[] = {
        [DRS_CLAUSE_MATCH] = "Match",   [DRS_CLAUSE_OPTIONAL] = "Optional match",
        [DRS_CLAUSE_EXISTS] = "Exists", [DRS_CLAUSE_FILTER] = "Filter",
        [DRS_CLAUSE_UNWIND] = "Unwind", [DRS_CLAUSE_PROJECT] = "Project",
        [DRS_CLAUSE_GROUP] = "Group",   [DRS_CLAUSE_REMEMBER] = "Remember",
        [DRS_CLAUSE_COUNT] = "Count",   [DRS_CLAUSE_LIST] = "List",
        [DRS_CLAUSE_SLICE] = "Slice",   [DRS_CLAUSE_UNION] = "Union",
    };
    chassis_buf_append_str(out, c->first ? "First match" : names[c->kind]);
    print_expr(c->kind == DRS_CLAUSE_SLICE ? " by " : " ", c->expr, out);
    if (c->skip != 0) {
        chassis_buf_printf(out, "\n  skip %llu", (unsigned long long)c->skip);
    }
    if (c->kind == DRS_CLAUSE_SLICE && c->limit != UINT64_MAX) {
        chassis_buf_printf(out, "\n  limit %llu", (unsigned long long)c->limit);
    }
    for (size_t i = 0; i < c->expr_count; i++) {
        print_expr(c->kind == DRS_CLAUSE_GROUP ? "\n  by " : "\n  ", c->exprs[i], out);
    }
    for (size_t i = 0; i < c->aggregate_count; i++) {
        chassis_buf_printf(out, "\n  %s", drs_aggregate_name(c->aggregates[i].kind));
        print_expr(c->aggregates[i].distinct ? " of distinct " : " of ", c->aggregates[i].argument,
                   out);
    }
    for (size_t i = 0; i < c->call_count; i++) {
        chassis_buf_printf(out, "\n  %s", drs_history_name(c->calls[i].kind));
        print_expr(" of ", c->calls[i].arguments[0], out);
    }
    for (unsigned i = 0; i < c->pattern.place_count; i++) {
        if (!c->pattern.places[i].is_relation) {
            print_search(plan, &c->pattern, i, out);
        }
    }
    for (size_t i = 0; i < c->pattern.condition_count; i++) {
        print_expr("\n  where ", c->pattern.conditions[i].expr, out);
    }
    chassis_buf_append_byte(out, '\n');
}

void drs_plan_print(const struct drs_plan *plan, struct chassis_buf *out)
{
    const struct drs_query *query = plan->query;
    for (size_t i = 0; i < query->clause_count; i++) {
        print_clause(plan, &query->clauses[i], out);
    }
    for (size_t i = 0; i < query->columns.count; i++) {
        chassis_buf_printf(out, "%s %.*s", i == 0 ? "Result" : ",",
                           CHASSIS_VIEW_ARG(query->columns.items[i]));
    }
    chassis_buf_append_str(out, query->ordered ? " in order\n" : "\n");
    for (const struct drs_join *j = plan->joins; j < plan->joins + plan->n_joins; j++) {
        for (unsigned k = 0; k < 2; k++) {
            chassis_buf_printf(out, "Index on %.*s.%.*s for %.*s\n",
                               CHASSIS_VIEW_ARG(j->keys[k].label),
                               CHASSIS_VIEW_ARG(j->keys[k].property), CHASSIS_VIEW_ARG(j->id));
        }
    }
}
