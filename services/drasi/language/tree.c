/* Makes and compares the nodes of expressions. */
#include "base/assert.h"
#include "drasi/language/parse.h"

enum { NESTING_MAX = 100 }; /* the recursion must fit a stack of 1 MiB */

void drs_tree_limit_depth(struct drs_parser *p, struct chassis_view at, unsigned depth)
{
    if (depth > NESTING_MAX) {
        drs_parse_fail(p, at, "expressions are nested more than %d deep", NESTING_MAX);
    }
}

struct drs_expr *drs_tree_node(struct drs_parser *p, struct drs_expr node)
{
    const struct drs_expr **operands = DRS_NEW(p->arena, const struct drs_expr *, node.count);
    node.size = node.depth = 1;
    node.kinds = 1U << node.kind;
    for (size_t i = 0; i < node.count; i++) {
        operands[i] = node.operands[i];
        node.size += operands[i]->size;
        node.depth = operands[i]->depth < node.depth ? node.depth : operands[i]->depth + 1;
        node.kinds |= operands[i]->kinds;
    }
    node.operands = operands;
    p->nodes++;
    drs_tree_limit_depth(p, node.text, node.depth);
    /* The size counts a shared operand each time, as x in 1 < x < 5. */
    if (node.size > DRS_QUERY_NODES_MAX || p->nodes > p->nodes_max) {
        drs_parse_fail(p, node.text,
                       "the expressions have more than %d parts; make the query simpler",
                       DRS_QUERY_NODES_MAX);
    }
    struct drs_expr *made = DRS_NEW(p->arena, struct drs_expr, 1);
    *made = p->failed ? (struct drs_expr){.kind = EXPR_CONSTANT, .text = node.text} : node;
    return made;
}

struct drs_expr *drs_tree_constant(struct drs_parser *p, struct chassis_view text,
                                   struct drs_value value)
{
    return drs_tree_node(p, (struct drs_expr){.kind = EXPR_CONSTANT, .text = text, .value = value});
}

struct drs_expr *drs_tree_name(struct drs_parser *p, struct chassis_view text,
                               struct chassis_view name)
{
    return drs_tree_node(
        p, (struct drs_expr){.kind = EXPR_NAME, .text = text, .name = name, .title = name});
}

struct drs_expr *drs_tree_call(struct drs_parser *p, struct chassis_view text, const char *function,
                               const struct drs_expr *a, const struct drs_expr *b)
{
    struct drs_expr call = {.kind = EXPR_CALL, .text = text, DRS_OPERANDS(a, b)};
    call.count -= b == NULL;
    call.function = drs_function_find(chassis_view_str(function));
    CHASSIS_ASSERT(call.function != NULL);
    return drs_tree_node(p, call);
}

struct drs_expr *drs_tree_each(struct drs_parser *p, const struct drs_expr *list,
                               const struct drs_expr *variable, const struct drs_expr *item)
{
    const struct drs_expr *always = drs_tree_constant(p, item->text, drs_boolean(true));
    return drs_tree_node(p, (struct drs_expr){.kind = EXPR_EACH,
                                              .text = item->text,
                                              DRS_OPERANDS(list, variable, always, item)});
}

bool drs_tree_same(const struct drs_expr *a, const struct drs_expr *b)
{
    bool same = a->kind == b->kind && a->size == b->size && a->count == b->count &&
                a->index == b->index && a->function == b->function && a->distinct == b->distinct &&
                a->match == b->match && chassis_view_eq(a->name, b->name) &&
                drs_value_same(a->value, b->value);
    for (size_t i = 0; same && i < a->count; i++) {
        same = drs_tree_same(a->operands[i], b->operands[i]);
    }
    return same;
}

bool drs_tree_reads(const struct drs_expr *e, struct chassis_view name)
{
    bool reads = e->kind == EXPR_NAME && chassis_view_eq(e->name, name);
    for (size_t i = 0; e->match != NULL && e->match->is_predicate && i < e->match->place_count;
         i++) {
        reads = reads || chassis_view_eq(e->match->places[i].place.name, name);
    }
    /* So many operands of a loop are outside of it, and as many variables follow. */
    size_t outer = e->kind == EXPR_EACH ? 1 : e->kind == EXPR_REDUCE ? 2 : e->count;
    for (size_t i = 0; !reads && i < e->count; i++) {
        reads = drs_tree_reads(e->operands[i], name);
        if (reads && i >= outer && i < 2 * outer) {
            return false;
        }
    }
    return reads;
}

void drs_exprs_add(struct drs_parser *p, struct drs_exprs *exprs, const struct drs_expr *expr)
{
    exprs->items = drs_grow(p->arena, exprs->items, exprs->count, sizeof *exprs->items);
    exprs->items[exprs->count++] = expr;
}

void drs_exprs_add_terms(struct drs_parser *p, struct drs_exprs *exprs, const struct drs_expr *expr)
{
    if (expr != NULL && expr->kind == EXPR_AND) {
        for (size_t i = 0; i < expr->count; i++) {
            drs_exprs_add_terms(p, exprs, expr->operands[i]);
        }
    } else if (expr != NULL) {
        drs_exprs_add(p, exprs, expr);
    }
}

void drs_names_add(struct drs_parser *p, struct drs_names *names, struct chassis_view name)
{
    if (!drs_names_has(*names, name)) {
        struct chassis_view *items = drs_grow(p->arena, names->items, names->count, sizeof name);
        items[names->count++] = name;
        names->items = items;
    }
}
