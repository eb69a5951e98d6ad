/* All matches of a pattern, by backtracking. */
#include "drasi/operators/naive_parts.h"

struct matcher {
    struct drs_naive *n;
    const struct drs_clause *clause;
    struct naive_row row; /* the input, with room for the places */
    struct naive_rows *out;
    size_t found;
    struct drs_value *items;  /* of a list */
    struct naive_edge *trail; /* all edges that were followed */
    size_t trail_len;
};

/* A relation place that is being filled. */
struct leg {
    const struct drs_place *place;
    bool backward; /* from its right node */
    uint32_t filled;
    size_t start; /* in the trail */
};

static void extend(struct matcher *m, uint32_t filled, uint32_t fresh);

static bool goes_on(struct matcher *m)
{
    return drs_eval_spend(&m->n->eval, 1, 0) &&
           !(m->found != 0 && m->clause->kind == DRS_CLAUSE_EXISTS);
}

static bool fits(struct matcher *m, const struct drs_place *place, const struct drs_element *e)
{
    drs_eval_spend(&m->n->eval, place->labels.count * e->labels.count / 16, 0);
    bool named = place->labels.count == 0 && e->number != 0;
    for (size_t i = 0; !named && i < place->labels.count; i++) {
        named = drs_names_has(e->labels, place->labels.items[i]);
    }
    return named && place->is_relation == e->is_relation;
}

static void include(struct matcher *m, struct naive_row *row, const struct drs_element *e)
{
    row->touched |= e->number != 0 && m->n->items[e->number - 1]->changed;
    row->time_ms = e->time_ms > row->time_ms ? e->time_ms : row->time_ms;
}

static void complete(struct matcher *m)
{
    const struct drs_clause *c = m->clause;
    if (c->kind == DRS_CLAUSE_LIST) {
        m->items = drs_grow(m->n->eval.arena, m->items, m->found, sizeof *m->items);
        m->items[m->found] = drs_eval(&m->n->eval, c->expr, m->row.values);
        drs_eval_charge(&m->n->eval, drs_list(&m->items[m->found], 1));
    }
    m->found++;
    if (drs_is_subquery(c->kind)) {
        return;
    }
    struct naive_row *row = drs_naive_add(m->n, m->out, &m->row, c->width_out, c->width_out);
    drs_naive_identify(m->n, row, drs_list(row->values + c->width_in, c->width_out - c->width_in));
    for (size_t i = 0; i < c->pattern.place_count; i++) {
        if (!c->pattern.places[i].is_relation) {
            include(m, row, row->values[c->pattern.places[i].slot].element);
        }
    }
    for (size_t i = 0; i < m->trail_len; i++) {
        include(m, row, m->trail[i].relation);
        /* A node inside a chain is at no place, so its time does not count. */
        row->touched |= m->n->items[m->trail[i].other->number - 1]->changed;
    }
}

/* Of a leg that has reached its end. */
static struct drs_value trail_of(struct matcher *m, const struct leg *leg)
{
    const struct naive_edge *edges = &m->trail[leg->start];
    size_t count = m->trail_len - leg->start;
    struct drs_value *items = DRS_NEW(m->n->eval.arena, struct drs_value, 2 * count);
    struct drs_value right = m->row.values[m->clause->pattern.places[leg->place->right].slot];
    drs_eval_spend(&m->n->eval, 0, 2 * count * DRS_VALUE_BYTES);
    for (size_t i = 0; i < count; i++) {
        size_t k = leg->backward ? count - 1 - i : i;
        items[2 * i] = drs_element_value(edges[k].relation);
        items[2 * i + 1] =
            i + 1 == count ? right : drs_element_value(edges[k - leg->backward].other);
    }
    return drs_list(items, 2 * count);
}

static void arrive(struct matcher *m, const struct leg *leg, const struct drs_element *node)
{
    const struct drs_place *places = m->clause->pattern.places;
    unsigned end = leg->backward ? leg->place->left : leg->place->right;
    struct drs_value *at_end = &m->row.values[places[end].slot];
    if ((leg->filled >> end & 1) != 0 ? at_end->element != node : !fits(m, &places[end], node)) {
        return;
    }
    size_t count = m->trail_len - leg->start;
    struct drs_value *chain = DRS_NEW(m->n->eval.arena, struct drs_value, count);
    drs_eval_spend(&m->n->eval, 0, count * DRS_VALUE_BYTES);
    for (size_t i = 0; i < count; i++) {
        chain[leg->backward ? count - 1 - i : i] =
            drs_element_value(m->trail[leg->start + i].relation);
    }
    *at_end = drs_element_value(node);
    m->row.values[leg->place->slot] = leg->place->is_chain ? drs_list(chain, count) : chain[0];
    if (leg->place->has_trail) {
        m->row.values[leg->place->slot + 1] = trail_of(m, leg);
    }
    extend(m, leg->filled, 1U << end | 1U << (leg->place - places));
}

static void follow(struct matcher *m, const struct leg *leg, const struct drs_element *node)
{
    const struct drs_place *place = leg->place;
    const struct naive_item *item = m->n->items[node->number - 1];
    size_t steps = m->trail_len - leg->start;
    if (steps >= place->steps_min) {
        arrive(m, leg, node);
    }
    for (size_t i = 0; steps < place->steps_max && i < item->edge_count && goes_on(m); i++) {
        const struct drs_element *r = item->edges[i].relation;
        uint64_t near = (place->direction == DRS_RIGHTWARD) != leg->backward ? r->from : r->to;
        bool usable = fits(m, place, r) &&
                      (place->direction == DRS_EITHER || r->number == 0 || near == node->number);
        for (size_t k = 0; usable && k < m->trail_len; k++) {
            usable = m->trail[k].relation != r;
        }
        if (usable) {
            m->trail[m->trail_len++] = item->edges[i];
            follow(m, leg, item->edges[i].other);
            m->trail_len--;
        }
    }
}

static bool conditions_hold(struct matcher *m, uint32_t filled, uint32_t fresh)
{
    for (size_t i = 0; i < m->clause->pattern.condition_count; i++) {
        const struct drs_condition *c = &m->clause->pattern.conditions[i];
        bool due = (c->places & ~filled) == 0 && (c->places == 0 || (c->places & fresh) != 0);
        if (due && !drs_is_true(drs_eval(&m->n->eval, c->expr, m->row.values))) {
            return false;
        }
    }
    return true;
}

/* The places `fresh` have just been filled. */
static void extend(struct matcher *m, uint32_t filled, uint32_t fresh)
{
    const struct drs_pattern *pattern = &m->clause->pattern;
    filled |= fresh;
    if (!conditions_hold(m, filled, fresh)) {
        return;
    }
    const struct drs_place *open = NULL;
    for (unsigned i = 0; i < pattern->place_count; i++) {
        const struct drs_place *place = &pattern->places[i];
        if ((filled >> i & 1) != 0) {
            continue;
        }
        if (!place->is_relation) {
            open = open != NULL ? open : place;
        } else if (((filled >> place->left | filled >> place->right) & 1) != 0) {
            struct leg leg = {place, (filled >> place->left & 1) == 0, filled, m->trail_len};
            unsigned slot = pattern->places[leg.backward ? place->right : place->left].slot;
            follow(m, &leg, m->row.values[slot].element);
            return;
        }
    }
    if (open == NULL) {
        complete(m);
        return;
    }
    for (size_t i = 0; i < m->n->item_count && goes_on(m); i++) {
        const struct drs_element *e = m->n->items[i]->element;
        if (e != NULL && fits(m, open, e)) {
            m->row.values[open->slot] = drs_element_value(e);
            extend(m, filled, 1U << (open - pattern->places));
        }
    }
}

void drs_naive_match(struct drs_naive *n, const struct drs_clause *c, const struct naive_row *row,
                     struct naive_rows *out)
{
    struct naive_edge trail[DRS_PLACES_MAX * DRS_CHAIN_MAX];
    struct matcher m = {.n = n, .clause = c, .out = out, .trail = trail};
    m.row = *drs_naive_add(n, &(struct naive_rows){0}, row, c->width_in, c->pattern.width);
    uint32_t bound = 0;
    bool possible = true;
    for (unsigned i = 0; i < c->pattern.place_count; i++) {
        const struct drs_place *place = &c->pattern.places[i];
        if (place->bound) {
            struct drs_value given = row->values[place->slot];
            possible &= given.type == DRS_NODE && !given.element->is_older &&
                        fits(&m, place, given.element);
            bound |= 1U << i;
        }
    }
    if (possible) {
        extend(&m, 0, bound);
    }
    if (drs_is_subquery(c->kind)) {
        struct naive_row *added = drs_naive_add(n, out, row, c->width_in, c->width_out);
        struct drs_value value = c->kind == DRS_CLAUSE_EXISTS  ? drs_boolean(m.found != 0)
                                 : c->kind == DRS_CLAUSE_COUNT ? drs_integer((int64_t)m.found)
                                                               : drs_list(m.items, m.found);
        drs_values_sort(m.items, m.items != NULL && !drs_eval_exhausted(&n->eval) ? m.found : 0);
        added->values[c->width_in] = value;
        added->touched |= drs_naive_holds_changed(n, value);
    } else if (c->kind == DRS_CLAUSE_OPTIONAL && m.found == 0) {
        struct naive_row *empty = drs_naive_add(n, out, row, c->width_in, c->width_out);
        drs_naive_identify(n, empty,
                           drs_list(empty->values + c->width_in, c->width_out - c->width_in));
    }
}
