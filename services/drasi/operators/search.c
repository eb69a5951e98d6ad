#include "drasi/operators/search.h"

/* In `filled`: the input row is known. */
#define INPUT drs_bit(31)

enum way { LEFT, RIGHT };

/* A chain that grows one way. */
struct growth {
    unsigned place;
    enum way way;
    const struct drs_item *then; /* optional: afterwards it grows to the right from this node */
    bool both;                   /* it began at an inner node, so each way needs a relation */
};

static void proceed(struct drs_search *s);
static void grow(struct drs_search *s, struct growth g, const struct drs_item *node);

static const struct drs_place *place_at(const struct drs_search *s, unsigned place)
{
    return &s->clause->pattern.places[place];
}

static const struct drs_item *visit(struct drs_search *s, uint64_t number)
{
    const struct drs_item *item = drs_run_item(s->run, number);
    s->one_sided = s->one_sided || item->written;
    return item;
}

static const struct drs_element *element_of(const struct drs_search *s, const struct drs_item *item,
                                            bool relation)
{
    const struct drs_element *e = item->at[s->side];
    return item->visible[s->side] && e->is_relation == relation ? e : NULL;
}

/* Marks places as filled, and tests the conditions that have waited for them. */
static bool fill(struct drs_search *s, uint32_t places)
{
    const struct drs_pattern *pattern = &s->clause->pattern;
    s->filled |= places;
    for (size_t i = 0; i < pattern->condition_count; i++) {
        const struct drs_condition *c = &pattern->conditions[i];
        uint32_t needs = c->places | (c->reads_input || c->places == 0 ? INPUT : 0);
        if ((needs & places) == 0 || (needs & ~s->filled) != 0) {
            continue;
        }
        s->one_sided = s->one_sided || (needs & drs_bit(s->start)) != 0;
        if (!drs_is_true(drs_eval(&s->run->eval, c->expr, s->values))) {
            return false;
        }
    }
    return drs_run_ok(s->run);
}

/* Another search finds the matches with this element here. */
static bool found_elsewhere(const struct drs_search *s, const struct drs_item *item, bool earlier)
{
    return s->delta && earlier && item->changed && s->run->injected != DRS_INJECTED_FIRST_MATCH;
}

static bool left_to_the_walk(const struct drs_search *s, unsigned place, uint64_t number)
{
    const struct drs_run *run = s->run;
    return s->delta && place == 0 && s->inputs == NULL && number > run->mark &&
           number <= run->end && run->injected != DRS_INJECTED_BOOTSTRAP;
}

/* The caller restores `filled`. */
static bool put_node(struct drs_search *s, unsigned place, const struct drs_item *item)
{
    const struct drs_place *p = place_at(s, place);
    const struct drs_element *node = element_of(s, item, false);
    if (s->filled & drs_bit(place)) {
        return s->nodes[place] == node;
    }
    if (node == NULL || !drs_labels_fit(p->labels, node->labels) ||
        found_elsewhere(s, item, p->bound || place < s->start) ||
        left_to_the_walk(s, place, item->number)) {
        return false;
    }
    s->one_sided = s->one_sided || (item->written && place != s->start);
    s->nodes[place] = node;
    s->values[p->slot] = drs_element_value(node);
    return fill(s, drs_bit(place));
}

static void try_node(struct drs_search *s, unsigned place, const struct drs_item *item)
{
    uint32_t filled = s->filled;
    if (put_node(s, place, item)) {
        proceed(s);
    }
    s->filled = filled;
}

/* --- relations; a single one is a chain of one --- */

static unsigned length_of(const struct drs_chain *chain)
{
    return chain->grown[LEFT] + chain->grown[RIGHT];
}

static const struct drs_element *member(const struct drs_chain *chain, unsigned i)
{
    return chain->relations[DRS_CHAIN_MAX - chain->grown[LEFT] + i];
}

static unsigned end_place(const struct drs_search *s, struct growth g)
{
    return g.way == LEFT ? place_at(s, g.place)->left : place_at(s, g.place)->right;
}

static bool before_start(const struct drs_search *s, struct growth g)
{
    return g.place < s->start || (g.place == s->start && g.way == LEFT);
}

/* May a relation leave the node, or else arrive at it, when the chain grows this way? */
static bool points(const struct drs_place *p, enum way way, bool outgoing)
{
    return p->direction == DRS_EITHER ||
           ((p->direction == DRS_RIGHTWARD) == (way == RIGHT)) == outgoing;
}

/* Each relation of a chain, and the node behind it. */
static struct drs_value trail_of(struct drs_search *s, unsigned place)
{
    const struct drs_chain *chain = &s->chains[place];
    size_t count = 2 * (size_t)length_of(chain);
    struct drs_value *items = drs_run_values(s->run, NULL, 0, count);
    uint64_t node = s->nodes[place_at(s, place)->left]->number;
    for (size_t i = 0; i < count; i += 2) {
        const struct drs_element *relation = member(chain, (unsigned)i / 2);
        node = relation->from == node ? relation->to : relation->from;
        const struct drs_item *item = visit(s, node);
        bool newer = s->run->injected == DRS_INJECTED_TRAIL && item->at[DRS_AFTER] != NULL;
        items[i] = drs_element_value(relation);
        items[i + 1] = drs_element_value(item->at[newer ? DRS_AFTER : s->side]);
    }
    return drs_list(items, count);
}

static void complete_chain(struct drs_search *s, unsigned place)
{
    const struct drs_place *p = place_at(s, place);
    const struct drs_chain *chain = &s->chains[place];
    struct drs_value *items = &s->values[p->slot];
    if (p->is_chain) {
        items = drs_run_values(s->run, NULL, 0, length_of(chain));
        s->values[p->slot] = drs_list(items, length_of(chain));
    }
    for (unsigned i = 0; i < length_of(chain); i++) {
        items[i] = drs_element_value(member(chain, i));
    }
    if (p->has_trail) {
        s->values[p->slot + 1] = trail_of(s, place);
    }
    if (fill(s, drs_bit(place))) {
        proceed(s);
    }
}

/* Adds a relation on one side of the chain, and goes on at `node`. */
static void step(struct drs_search *s, struct growth g, const struct drs_element *relation,
                 const struct drs_item *node)
{
    for (unsigned i = 0; i < s->n_used; i++) {
        if (s->used[i]->number == relation->number &&
            drs_value_same(drs_element_value(s->used[i]), drs_element_value(relation))) {
            return;
        }
    }
    struct drs_chain *chain = &s->chains[g.place];
    unsigned n = chain->grown[g.way]++;
    chain->relations[g.way == LEFT ? DRS_CHAIN_MAX - 1 - n : DRS_CHAIN_MAX + n] = relation;
    s->used[s->n_used++] = relation;
    grow(s, g, node);
    s->n_used--;
    chain->grown[g.way]--;
}

static struct drs_numbers numbers_of(struct drs_search *s)
{
    const struct drs_eval *eval = &s->run->eval;
    return (struct drs_numbers){
        .arena = eval->arena, .limit = drs_run_ok(s->run) ? eval->steps_max - eval->steps + 1 : 0};
}

/* The node at which the next relation has to end, or 0. */
static uint64_t target_of(const struct drs_search *s, struct growth g)
{
    bool last = length_of(&s->chains[g.place]) + 1 == place_at(s, g.place)->steps_max;
    return last && (s->filled & drs_bit(end_place(s, g))) ? s->nodes[end_place(s, g)]->number : 0;
}

static void follow_relations(struct drs_search *s, struct growth g, uint64_t node)
{
    const struct drs_place *p = place_at(s, g.place);
    struct drs_numbers numbers = numbers_of(s);
    for (size_t i = 0; i == 0 || i < p->labels.count; i++) {
        struct chassis_view label =
            p->labels.count != 0 ? p->labels.items[i] : chassis_view(NULL, 0);
        for (unsigned outgoing = 0; outgoing < 2; outgoing++) {
            if (points(p, g.way, outgoing) && drs_eval_spend(&s->run->eval, 1, 0)) {
                drs_graph_relations(s->run->graph, node, outgoing, label, target_of(s, g),
                                    &numbers);
            }
        }
    }
    s->run->eval.steps += drs_numbers_sort(&numbers);
    for (size_t i = 0; i < numbers.n && drs_run_ok(s->run); i++) {
        const struct drs_item *item = visit(s, numbers.items[i]);
        const struct drs_element *r = element_of(s, item, true);
        if (r == NULL || !drs_labels_fit(p->labels, r->labels) ||
            found_elsewhere(s, item, before_start(s, g))) {
            continue;
        }
        if (r->from == node && points(p, g.way, true)) {
            step(s, g, r, visit(s, r->to));
        } else if (r->to == node && points(p, g.way, false)) {
            step(s, g, r, visit(s, r->from));
        }
    }
}

static struct drs_value join_key(const struct drs_join *join, unsigned key,
                                 const struct drs_element *node)
{
    return drs_node_key(node, join->keys[key].label, join->keys[key].property);
}

/* A long key takes steps to compare or to look up. False if it joins nothing. */
static bool read_key(struct drs_search *s, struct drs_value key)
{
    struct drs_eval size = {.bytes_max = DRS_BYTES_DEFAULT};
    drs_eval_charge(&size, key);
    return key.type != DRS_NULL && drs_eval_spend(&s->run->eval, size.bytes / DRS_STEP_BYTES, 0);
}

static bool connects(struct drs_search *s, const struct drs_join *join, const struct drs_element *a,
                     const struct drs_element *b)
{
    for (unsigned key = 0; key < 2; key++) {
        struct drs_value value = join_key(join, key, a);
        if (read_key(s, value) && drs_value_order(value, join_key(join, !key, b)) == 0) {
            return a != b;
        }
    }
    return false;
}

static void try_join(struct drs_search *s, struct growth g, const struct drs_join *join,
                     const struct drs_element *node, uint64_t number)
{
    const struct drs_item *item = visit(s, number);
    const struct drs_element *other = element_of(s, item, false);
    for (const struct drs_join *j = s->run->plan->joins; j < join; j++) {
        if (chassis_view_eq(j->id, join->id) && connects(s, j, node, other)) {
            return;
        }
    }
    if (connects(s, join, node, other)) {
        s->run->eval.bytes += (uint64_t)4 * DRS_VALUE_BYTES;
        step(s, g, drs_element_join(join->id, node->number, number, s->run->eval.arena), item);
    }
}

static void follow_join(struct drs_search *s, struct growth g, const struct drs_join *join,
                        const struct drs_element *node)
{
    const struct drs_plan *plan = s->run->plan;
    struct drs_numbers numbers = numbers_of(s);
    s->one_sided = true; /* the keys are properties */
    if (target_of(s, g) != 0) {
        try_join(s, g, join, node, target_of(s, g));
        return;
    }
    for (const struct drs_plan_index *x = plan->indexes; x < plan->indexes + plan->n_indexes; x++) {
        struct drs_value value = x->join == join ? join_key(join, !x->key, node) : drs_null();
        if (read_key(s, value) && drs_eval_spend(&s->run->eval, 1, 0)) {
            drs_graph_keyed(s->run->graph, x->number, value, &numbers);
        }
    }
    s->run->eval.steps += drs_numbers_sort(&numbers);
    for (size_t i = 0; i < numbers.n && drs_run_ok(s->run); i++) {
        try_join(s, g, join, node, numbers.items[i]);
    }
}

/* The chain has reached `node`. It may end there, and it may go on. */
static void grow(struct drs_search *s, struct growth g, const struct drs_item *node)
{
    const struct drs_place *p = place_at(s, g.place);
    const struct drs_chain *chain = &s->chains[g.place];
    const struct drs_plan *plan = s->run->plan;
    uint32_t filled = s->filled;
    bool grown = chain->grown[g.way] != 0;
    if (element_of(s, node, false) == NULL) {
        return;
    }
    if ((grown || !g.both) && (g.then != NULL || length_of(chain) >= p->steps_min) &&
        put_node(s, end_place(s, g), node)) {
        if (g.then != NULL) {
            grow(s, (struct growth){g.place, RIGHT, NULL, g.both}, g.then);
        } else {
            complete_chain(s, g.place);
        }
    }
    s->filled = filled;
    if (length_of(chain) + (g.both && g.then != NULL) >= p->steps_max ||
        (grown && found_elsewhere(s, node, before_start(s, g)))) {
        return;
    }
    follow_relations(s, g, node->number);
    for (const struct drs_join *j = plan->joins; j < plan->joins + plan->n_joins; j++) {
        if (drs_names_has(p->labels, j->id)) {
            follow_join(s, g, j, node->at[s->side]);
        }
    }
}

/* --- the pattern --- */

void drs_search_candidates(struct drs_graph *graph, const struct drs_plan *plan,
                           const struct drs_place *place, uint64_t after, struct drs_numbers *out)
{
    for (size_t i = 0; i < plan->n_inputs; i++) {
        struct drs_names labels = place->labels.count != 0 ? place->labels : plan->inputs[i].nodes;
        for (size_t k = 0; k == 0 || k < labels.count; k++) {
            drs_graph_labelled(graph, plan->inputs[i].source,
                               labels.count != 0 ? labels.items[k] : chassis_view(NULL, 0), after,
                               out);
            drs_numbers_sort(out);
            out->n = out->n < out->limit ? out->n : (size_t)out->limit;
        }
    }
}

static void scan(struct drs_search *s, unsigned place)
{
    struct drs_numbers numbers = numbers_of(s);
    const struct drs_place *p = place_at(s, place);
    s->run->eval.steps += (uint64_t)s->run->plan->n_inputs * p->labels.count;
    drs_search_candidates(s->run->graph, s->run->plan, p, 0, &numbers);
    for (size_t i = 0; i < numbers.n && drs_run_ok(s->run); i++) {
        try_node(s, place, visit(s, numbers.items[i]));
    }
}

static void proceed(struct drs_search *s)
{
    unsigned next = drs_plan_next(&s->clause->pattern, s->filled);
    bool complete = next == s->clause->pattern.place_count;
    if (!complete && place_at(s, next)->is_relation) {
        const struct drs_place *p = place_at(s, next);
        enum way way = s->filled & drs_bit(p->left) ? RIGHT : LEFT;
        const struct drs_element *from = s->nodes[way == RIGHT ? p->left : p->right];
        grow(s, (struct growth){next, way, NULL, false},
             drs_graph_item(s->run->graph, from->number));
    } else if (!(s->filled & INPUT)) {
        s->inputs(s);
    } else if (!complete) {
        scan(s, next);
    } else {
        s->found(s);
    }
}

void drs_search_init(struct drs_search *s, struct drs_run *run, const struct drs_clause *clause,
                     void (*found)(struct drs_search *search), void *data)
{
    s->run = run;
    s->clause = clause;
    s->found = found;
    s->inputs = NULL;
    s->data = data;
    s->side = DRS_AFTER;
    s->input = NULL;
    s->start = s->filled = s->n_used = 0;
    s->delta = s->one_sided = false;
    s->values = drs_run_values(run, NULL, 0, clause->pattern.width);
    for (size_t i = 0; i < clause->pattern.place_count; i++) {
        s->chains[i].grown[LEFT] = s->chains[i].grown[RIGHT] = 0;
    }
}

static void start_at(struct drs_search *s, const struct drs_item *item)
{
    const struct drs_place *p = place_at(s, s->start);
    const struct drs_element *e = item->at[s->side];
    if (!p->is_relation) {
        try_node(s, s->start, item);
    } else if (!e->is_relation) {
        if (p->steps_max > 1) {
            s->one_sided = true; /* rows do not hold the inner nodes of a chain */
            grow(s, (struct growth){s->start, LEFT, item, true}, item);
        }
    } else if (p->steps_max != 0 && drs_labels_fit(p->labels, e->labels)) {
        const struct drs_item *from = visit(s, e->from);
        const struct drs_item *to = visit(s, e->to);
        if (p->direction != DRS_LEFTWARD) {
            step(s, (struct growth){s->start, LEFT, to, false}, e, from);
        }
        if (p->direction == DRS_LEFTWARD || (p->direction == DRS_EITHER && from != to)) {
            step(s, (struct growth){s->start, LEFT, from, false}, e, to);
        }
    }
}

static void search_side(struct drs_search *s, const struct drs_item *item, enum drs_side side)
{
    s->side = side;
    if (!item->visible[side] || !drs_run_ok(s->run)) {
        return;
    }
    for (s->start = 0; s->start < s->clause->pattern.place_count; s->start++) {
        if (!place_at(s, s->start)->bound) {
            start_at(s, item);
        }
    }
}

void drs_search_changed(struct drs_search *s)
{
    s->delta = true;
    bool possible = s->inputs != NULL || fill(s, INPUT);
    for (size_t i = 0; possible && i < s->run->n_changed && drs_run_ok(s->run); i++) {
        search_side(s, s->run->changed[i], DRS_BEFORE);
        search_side(s, s->run->changed[i], DRS_AFTER);
    }
    s->delta = false;
}

/* A node on both sides that fits the same places, and has not become older. */
static bool keeps_its_places(const struct drs_item *item)
{
    const struct drs_element *before = item->at[DRS_BEFORE], *after = item->at[DRS_AFTER];
    return item->visible[DRS_BEFORE] && item->visible[DRS_AFTER] && !before->is_relation &&
           !after->is_relation && before->time_ms <= after->time_ms &&
           drs_labels_same(before->labels, after->labels);
}

/* Adds a row that comes for each one from `first` on, with the node as it is after. */
static void mirror_rows(struct drs_search *s, const struct drs_item *item, struct drs_rows *rows,
                        size_t first)
{
    size_t width = s->clause->pattern.width;
    for (size_t end = rows->n; first < end; first++) {
        struct drs_row row = rows->items[first];
        struct drs_value *values = drs_run_values(s->run, row.values, width, width);
        for (size_t i = 0; i < width; i++) {
            if (values[i].type == DRS_NODE && values[i].element == item->at[DRS_BEFORE]) {
                values[i].element = item->at[DRS_AFTER];
            }
        }
        row.side = DRS_AFTER;
        row.values = values;
        row.time_ms = drs_later(row.time_ms, item->at[DRS_AFTER]->time_ms);
        drs_run_emit(s->run, rows, row);
    }
}

/* Searches from one element in both graphs. Mostly only properties of a node have changed, and the
 * search in the graph before meets nothing else that differs. The second search would then take the
 * same way, so its rows are copied. It is charged all the same, because the count of steps and bytes
 * is part of an engine's meaning. */
static void search_both_sides(struct drs_search *s, const struct drs_item *item,
                              struct drs_rows *rows)
{
    struct drs_eval *eval = &s->run->eval;
    uint64_t steps = eval->steps, errors = eval->errors, bytes = eval->bytes - s->run->item_bytes;
    size_t first = rows->n;
    s->one_sided = !keeps_its_places(item);
    search_side(s, item, DRS_BEFORE);
    steps = eval->steps + (eval->steps - steps);
    bytes = eval->bytes + (eval->bytes - s->run->item_bytes - bytes);
    if (s->one_sided || eval->errors != errors || steps > eval->steps_max ||
        bytes > eval->bytes_max) {
        search_side(s, item, DRS_AFTER);
        return;
    }
    mirror_rows(s, item, rows, first);
    eval->steps = steps;
    eval->bytes = bytes;
}

void drs_search_changed_rows(struct drs_search *s, struct drs_rows *rows)
{
    s->delta = true;
    bool possible = fill(s, INPUT);
    for (size_t i = 0; possible && i < s->run->n_changed && drs_run_ok(s->run); i++) {
        search_both_sides(s, s->run->changed[i], rows);
    }
    s->delta = false;
}

void drs_search_row(struct drs_search *s, const struct drs_row *input)
{
    uint32_t filled = s->filled;
    s->input = input;
    memcpy(s->values, input->values, s->clause->width_in * sizeof *s->values);
    bool fits = true;
    for (unsigned i = 0; fits && i < s->clause->pattern.place_count; i++) {
        if (place_at(s, i)->bound) {
            struct drs_value node = input->values[place_at(s, i)->slot];
            fits = node.type == DRS_NODE && !node.element->is_older &&
                   put_node(s, i, visit(s, node.element->number));
        }
    }
    if (fits && fill(s, INPUT)) {
        proceed(s);
    }
    s->filled = filled;
}

void drs_search_node(struct drs_search *s, uint64_t node)
{
    if (fill(s, INPUT)) {
        try_node(s, 0, visit(s, node));
    }
}

static void add_element(const struct drs_run *run, struct drs_row *row, const struct drs_element *e,
                        struct chassis_buf *identity)
{
    bool is_ahead = run->noted_since_ms != 0 && e->time_ms > run->time_ms;
    row->time_ms = drs_later(row->time_ms, is_ahead ? drs_run_find_time(run, e) : e->time_ms);
    drs_append_number(identity, e->number);
    if (e->number == 0) {
        drs_key_encode(drs_element_value(e), identity);
    }
}

struct drs_row drs_search_result(struct drs_search *s)
{
    const struct drs_pattern *pattern = &s->clause->pattern;
    struct chassis_buf *identity = s->run->scratch;
    struct drs_row row = {0};
    chassis_buf_clear(identity);
    if (s->input != NULL) {
        row = *s->input;
        chassis_buf_append_view(identity, row.identity);
        drs_append_number(identity, 1); /* 0 is the row without a match */
    }
    for (unsigned i = 0; i < pattern->place_count; i++) {
        if (!pattern->places[i].is_relation && !pattern->places[i].bound) {
            add_element(s->run, &row, s->nodes[i], identity);
        } else if (pattern->places[i].is_chain) {
            drs_append_number(identity, length_of(&s->chains[i]));
        }
        for (unsigned k = 0; k < length_of(&s->chains[i]); k++) {
            add_element(s->run, &row, member(&s->chains[i], k), identity);
        }
    }
    row.side = s->side;
    row.identity = drs_run_copy(s->run, chassis_buf_view(identity));
    row.root_len = s->input != NULL ? row.root_len : (uint32_t)identity->len;
    row.values = drs_run_values(s->run, s->values, pattern->width, pattern->width);
    return row;
}
