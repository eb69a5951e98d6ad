/* Finds windows and gradients that can hold only one value. An aggregate sees the present state of
 * each node, not its history. So a group whose key is a node has one value of that node. */
#include "drasi/language/reviewer.h"

struct slot {
    unsigned node;  /* from 1: the node of a pattern that the value identifies */
    bool is_window; /* it says whether the row is inside a window */
    /* The window whose count it is, if that is 0 or 1. Such a count may still test for silence. */
    const struct drs_expr *counted;
};

struct walk {
    struct drs_reviewer *reviewer;
    struct slot slots[DRS_SLOTS_MAX];
    unsigned n_nodes;
    bool has_row_per_node; /* no node is in two rows */
};

static bool is_call(const struct drs_expr *e, const char *name)
{
    return e->kind == EXPR_CALL && drs_word_among(chassis_view_str(name), e->function->names);
}

static void warn_of_one_value(struct walk *w, const struct drs_expr *e)
{
    drs_review_note(w->reviewer, e->text, false,
                    "this is grouped by its own node, so it has only that node's last value; for "
                    "earlier ones use drasi.previousValue or drasi.getVersionsByTimeRange");
}

/* The node that the expression identifies, or 0. */
static unsigned find_node(const struct walk *w, const struct drs_expr *e)
{
    e = is_call(e, "elementId") ? e->operands[0] : e;
    return e->kind == EXPR_SLOT ? w->slots[e->index].node : 0;
}

static bool is_key(const struct walk *w, const struct drs_clause *group, unsigned node)
{
    for (size_t i = 0; node != 0 && i < group->expr_count; i++) {
        if (find_node(w, group->exprs[i]) == node) {
            return true;
        }
    }
    return false;
}

static bool reads_only_keys(const struct walk *w, const struct drs_clause *group,
                            const struct drs_expr *e)
{
    bool only = e->kind != EXPR_SLOT || is_key(w, group, w->slots[e->index].node);
    for (size_t i = 0; only && i < e->count; i++) {
        only = reads_only_keys(w, group, e->operands[i]);
    }
    return only;
}

/* Returns the slot of the aggregate's result. */
static struct slot review_aggregate(struct walk *w, const struct drs_clause *group,
                                    const struct drs_aggregate *a)
{
    const struct drs_expr *value = a->argument, *window = NULL;
    if (value->kind == EXPR_CASE && value->operands[0]->kind == EXPR_SLOT &&
        w->slots[value->operands[0]->index].is_window) {
        window = value->operands[0];
        value = value->operands[1];
    }
    bool is_gradient = a->kind == DRS_COUNT && is_call(value, "#sample") && value->count == 2;
    if (window == NULL && !is_gradient) {
        return (struct slot){0};
    }
    bool has_one_row = w->has_row_per_node && is_key(w, group, w->n_nodes);
    if (has_one_row && a->kind == DRS_COUNT && !is_gradient) {
        return (struct slot){.counted = window};
    }
    bool ignores_repeats =
        is_gradient || a->kind == DRS_MIN || a->kind == DRS_MAX || a->kind == DRS_AVG;
    if (has_one_row ||
        (ignores_repeats && drs_expr_has(value, EXPR_SLOT) && reads_only_keys(w, group, value))) {
        warn_of_one_value(w, window != NULL ? window : value);
    }
    return (struct slot){0};
}

/* Whether it is a comparison such as `n = 0` or `n >= 1`, which needs no count above 1. */
static bool tests_for_none(const struct drs_expr *e)
{
    if (e->kind != EXPR_CALL || (e->function->flags & (FUNCTION_EQUATES | FUNCTION_ORDERS)) == 0) {
        return false;
    }
    bool is_mirrored = e->operands[0]->kind == EXPR_CONSTANT;
    struct drs_value bound = e->operands[!is_mirrored]->value;
    int below = is_mirrored ? DRS_GREATER : DRS_LESS, outcomes = e->function->variant;
    bool splits_below = (e->function->flags & FUNCTION_ORDERS) != 0 &&
                        ((outcomes & below) != 0) != ((outcomes & DRS_EQUAL) != 0);
    return bound.type == DRS_INTEGER && bound.integer == (splits_below ? 1 : 0);
}

static void review_counts(struct walk *w, const struct drs_expr *e)
{
    if (e->kind == EXPR_SLOT && w->slots[e->index].counted != NULL) {
        warn_of_one_value(w, w->slots[e->index].counted);
    }
    for (size_t i = 0; i < e->count && !tests_for_none(e); i++) {
        review_counts(w, e->operands[i]);
    }
}

/* A projection or a grouping. */
static void review_row(struct walk *w, const struct drs_clause *c, bool is_result)
{
    size_t width = c->expr_count + c->aggregate_count;
    struct slot *row = DRS_NEW(w->reviewer->arena, struct slot, width);
    for (size_t i = 0; i < c->expr_count; i++) {
        const struct drs_expr *e = c->exprs[i];
        if (e->kind == EXPR_SLOT && !is_result) {
            row[i] = w->slots[e->index];
        } else {
            review_counts(w, e);
            row[i] = (struct slot){.node = find_node(w, e)};
        }
    }
    for (size_t i = 0; i < c->aggregate_count; i++) {
        row[c->expr_count + i] = review_aggregate(w, c, &c->aggregates[i]);
    }
    for (size_t i = 0; i < width; i++) {
        w->slots[i] = row[i];
    }
}

static void add_nodes(struct walk *w, const struct drs_clause *c)
{
    w->has_row_per_node = c->width_in == 0 && c->pattern.place_count == 1;
    for (size_t i = 0; i < c->pattern.place_count; i++) {
        const struct drs_place *place = &c->pattern.places[i];
        if (!place->bound && !place->is_chain) {
            w->slots[place->slot].node = ++w->n_nodes;
        }
    }
}

static void review_clause(struct walk *w, const struct drs_clause *c, bool is_last)
{
    if (c->kind == DRS_CLAUSE_PROJECT || c->kind == DRS_CLAUSE_GROUP) {
        review_row(w, c, is_last);
        return;
    }
    for (size_t i = c->kind == DRS_CLAUSE_UNION ? 0 : c->width_in; i < c->width_out; i++) {
        w->slots[i] = (struct slot){0};
    }
    for (size_t i = 0; i < c->call_count; i++) {
        w->slots[c->width_in + i].is_window = c->calls[i].kind == DRS_INSIDE_WINDOW;
        review_counts(w, c->calls[i].arguments[0]);
    }
    if (c->kind == DRS_CLAUSE_MATCH || c->kind == DRS_CLAUSE_OPTIONAL) {
        add_nodes(w, c);
    } else if (c->kind == DRS_CLAUSE_UNWIND || c->kind == DRS_CLAUSE_UNION) {
        w->has_row_per_node = false;
    } else if (c->kind == DRS_CLAUSE_FILTER) {
        review_counts(w, c->expr);
    }
}

void drs_review_windows(struct drs_reviewer *r)
{
    struct walk w = {.reviewer = r};
    for (size_t i = 0; i < r->query->clause_count; i++) {
        review_clause(&w, &r->query->clauses[i], i + 1 == r->query->clause_count);
    }
}
