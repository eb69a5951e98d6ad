#include "drasi/language/check.h"

struct builder {
    struct drs_checker *c;
    struct drs_parser *p;
    unsigned width_in;
    struct drs_place *places;
    unsigned count;
    struct drs_exprs terms; /* of the conditions, not checked yet */
    bool is_predicate;
    unsigned *indexes; /* the place of each that is written */
};

/* `count` if there is none. */
static unsigned place_of_slot(const struct builder *b, unsigned slot)
{
    unsigned i = 0;
    while (i < b->count && b->places[i].slot != slot &&
           !(b->places[i].has_trail && b->places[i].slot + 1 == slot)) {
        i++;
    }
    return i;
}

/* A node that is named again must fit these labels as well. */
static void add_labels(struct builder *b, struct drs_place *place,
                       const struct drs_written_place *w)
{
    if (place->labels.count == 0) {
        place->labels = w->place.labels;
        return;
    }
    struct drs_exprs tests = {0};
    for (size_t i = 0; i < w->place.labels.count; i++) {
        const struct drs_expr *label =
            drs_tree_constant(b->p, w->text, drs_text(w->place.labels.items[i]));
        drs_exprs_add(b->p, &tests,
                      drs_tree_call(b->p, w->text, "#label",
                                    drs_check_slot(b->c, w->text, place->slot), label));
    }
    if (tests.count != 0) {
        struct drs_expr any = {
            .kind = EXPR_OR, .text = w->text, .operands = tests.items, .count = tests.count};
        drs_exprs_add(b->p, &b->terms, drs_tree_node(b->p, any));
    }
}

static void validate_name(struct builder *b, const struct drs_written_place *w, int slot)
{
    const struct drs_variable *v = slot >= 0 ? &b->c->slots[slot] : NULL;
    const char *wrong = NULL;
    if (v == NULL && b->is_predicate && w->place.name.len != 0) {
        wrong = "is not defined; for a pattern with new variables, write EXISTS { pattern }";
    } else if (v == NULL) {
        wrong = drs_names_has(b->c->ungrouped, w->place.name) ? "is no key of the group" : NULL;
    } else if (v->holds == 0 || (w->place.is_relation ? v->is_node : v->is_relation)) {
        wrong = w->place.is_relation ? "is no relation" : "is no node";
    } else if (w->place.is_relation && (unsigned)slot >= b->width_in) {
        wrong = "is named twice, but a relation fills only one place of a MATCH";
    }
    if (wrong != NULL) {
        b->p->wrong_predicate |= b->is_predicate;
        drs_parse_fail(b->p, w->text, "'%.*s' %s", CHASSIS_VIEW_ARG(w->place.name), wrong);
    }
}

/* Returns the index of the place. */
static unsigned add_place(struct builder *b, const struct drs_written_place *w)
{
    struct drs_place place = w->place;
    place.text = w->text;
    int earlier = drs_check_find_slot(b->c, place.name);
    validate_name(b, w, earlier);
    if (earlier >= 0 && !place.is_relation) {
        unsigned index = place_of_slot(b, (unsigned)earlier);
        if (index < b->count) {
            add_labels(b, &b->places[index], w);
            return index;
        }
        place.bound = true;
        place.slot = (unsigned)earlier;
    } else {
        struct drs_variable v = {.holds = HOLDS_ELEMENTS,
                                 .is_node = !place.is_relation,
                                 .is_relation = place.is_relation};
        v.name = earlier < 0 ? place.name : v.name;
        place.slot = drs_check_add_slot(b->c, v);
        if (place.has_trail) {
            drs_check_add_slot(b->c, (struct drs_variable){.holds = HOLDS_ELEMENTS});
        }
    }
    if (earlier >= 0 && place.is_relation) { /* it is searched again, and compared */
        const struct drs_expr *found = drs_check_slot(b->c, w->text, place.slot);
        drs_exprs_add(
            b->p, &b->terms,
            drs_tree_call(b->p, w->text, "=", found, drs_tree_name(b->p, w->text, place.name)));
    }
    if (++b->c->place_count > DRS_PLACES_MAX) {
        drs_parse_fail(b->p, w->text, "the patterns have more than %d nodes and relations",
                       DRS_PLACES_MAX);
    }
    b->places[b->count] = place;
    return b->count++;
}

/* Further labels, the map and the WHERE inside a place. In a chain they hold for each relation. */
static void add_inner_terms(struct builder *b, const struct drs_written_place *w, unsigned slot)
{
    struct drs_parser *p = b->p;
    const struct drs_expr *whole = drs_check_slot(b->c, w->text, slot), *one = whole;
    if (w->place.is_chain) { /* no query has a NUL in a name */
        one =
            drs_tree_name(p, w->text, w->place.name.len != 0 ? w->place.name : chassis_view("", 1));
    }
    for (size_t i = 0; i < w->also.count; i++) {
        const struct drs_expr *label = drs_tree_constant(p, w->text, drs_text(w->also.items[i]));
        drs_exprs_add(p, &b->terms, drs_tree_call(p, w->text, "#label", whole, label));
    }
    size_t first = b->terms.count;
    for (size_t i = 0; w->map != NULL && i < w->map->count; i += 2) {
        const struct drs_expr *key = w->map->operands[i], *value = w->map->operands[i + 1];
        struct chassis_view text = chassis_view(
            key->text.data, (size_t)(value->text.data - key->text.data) + value->text.len);
        struct drs_expr property = {
            .kind = EXPR_PROPERTY, .text = text, .name = key->value.text, DRS_OPERANDS(one)};
        drs_exprs_add(p, &b->terms, drs_tree_call(p, text, "=", drs_tree_node(p, property), value));
    }
    drs_exprs_add_terms(p, &b->terms, w->where);
    for (size_t i = first; w->place.is_chain && i < b->terms.count; i++) {
        const struct drs_expr *each = drs_tree_each(p, whole, one, b->terms.items[i]);
        b->terms.items[i] = drs_tree_call(p, each->text, "all", each, NULL);
    }
}

static void note_slots(const struct builder *b, const struct drs_expr *e,
                       struct drs_condition *condition)
{
    if (e->kind == EXPR_SLOT) {
        unsigned index = place_of_slot(b, e->index);
        condition->places |= index < b->count ? 1U << index : 0;
        condition->reads_input |= index == b->count;
    }
    for (size_t i = 0; i < e->count; i++) {
        note_slots(b, e->operands[i], condition);
    }
}

/* Whether it is `n.key = constant` or `elementId(n) = constant`, which select one element. */
static bool selects_one(const struct drs_expr *e)
{
    if (e->kind != EXPR_CALL || strcmp(e->function->names, "=") != 0 ||
        e->operands[1]->kind != EXPR_CONSTANT) {
        return false;
    }
    e = e->operands[0];
    return (e->kind == EXPR_PROPERTY && chassis_view_is(e->name, "key")) ||
           (e->kind == EXPR_CALL &&
            drs_word_among(chassis_view_str("elementId"), e->function->names));
}

static bool is_disconnected(const struct builder *b, const struct drs_condition *conditions)
{
    uint32_t single = 0;
    for (size_t i = 0; i < b->terms.count && !b->p->failed; i++) {
        single |= selects_one(conditions[i].expr) ? conditions[i].places : 0;
    }
    for (unsigned i = 0; i < b->count; i++) { /* one node may have many neighbours */
        const struct drs_place *place = &b->places[i];
        single &= place->is_relation ? ~(1U << i | 1U << place->left | 1U << place->right) : ~0U;
    }
    uint32_t first_other = ~single & (single + 1) & ((1U << b->count) - 1);
    uint32_t reached = single | (b->c->query->clause_count == b->c->branch ? first_other : 0);
    for (unsigned round = 0; round < b->count; round++) {
        for (unsigned i = 0; i < b->count; i++) {
            const struct drs_place *place = &b->places[i];
            uint32_t ends = place->is_relation ? 1U << place->left | 1U << place->right : 0;
            reached |= place->bound || (reached & ends) != 0 ? ends | 1U << i : 0;
        }
    }
    return reached != (1U << b->count) - 1;
}

static void add_places(struct builder *b, const struct drs_statement *s)
{
    unsigned previous = 0;
    for (size_t i = 0; i < s->place_count && !b->p->failed; i++) {
        const struct drs_written_place *w = &s->places[i];
        unsigned index = b->indexes[i] = add_place(b, w);
        if (w->place.is_relation) {
            b->places[index].left = previous;
        } else if (i > 0 && w[-1].place.is_relation) {
            b->places[previous].right = index;
        }
        previous = index;
        add_inner_terms(b, w, b->places[index].slot);
        for (size_t k = 0; k < w->place.labels.count; k++) {
            drs_names_add(b->p, &b->c->query->reads.labels, w->place.labels.items[k]);
        }
    }
}

/* The path that begins at the written place `first`. */
static void add_path(struct builder *b, const struct drs_statement *s, size_t first)
{
    struct drs_checker *c = b->c;
    struct chassis_view name = s->places[first].path, text = s->places[first].text;
    struct drs_exprs parts = {0};
    bool taken = drs_check_find_slot(c, name) >= 0;
    for (size_t i = 0; i < c->paths.exprs.count; i++) {
        taken = taken || chassis_view_eq(c->paths.variables[i].name, name);
    }
    for (size_t i = first; i < s->place_count; i++) {
        const struct drs_place *place = &b->places[b->indexes[i]];
        if (i != first && !place->is_relation && !s->places[i - 1].place.is_relation) {
            break;
        }
        if (i == first || !s->places[i - 1].place.has_trail) {
            drs_exprs_add(b->p, &parts, drs_check_slot(c, text, place->slot + place->has_trail));
        }
    }
    if (taken) {
        drs_parse_fail(b->p, text, "'%.*s' is defined already; take another name",
                       CHASSIS_VIEW_ARG(name));
    } else if (s->kind == DRS_CLAUSE_OPTIONAL && parts.count == 1 &&
               b->places[b->indexes[first]].bound) {
        drs_parse_fail(b->p, text, "a named path of OPTIONAL MATCH needs more than a known node");
    }
    struct drs_expr list = {
        .kind = EXPR_LIST, .text = text, .operands = parts.items, .count = parts.count};
    const struct drs_expr *path =
        drs_tree_call(b->p, text, "#path", drs_tree_node(b->p, list), NULL);
    drs_values_add(c, &c->paths, drs_check_expr(c, path),
                   (struct drs_variable){.name = name, .holds = HOLDS_ELEMENTS});
}

void drs_check_pattern(struct drs_checker *c, const struct drs_statement *s,
                       const struct drs_expr *where, const struct drs_expr *exists)
{
    struct builder b = {.c = c, .p = c->p, .width_in = c->width, .is_predicate = s->is_predicate};
    b.indexes = DRS_NEW(b.p->arena, unsigned, s->place_count);
    b.places = DRS_NEW(b.p->arena, struct drs_place, s->place_count);
    add_places(&b, s);
    for (size_t i = 0; i < s->place_count && !b.p->failed; i++) {
        if (s->places[i].path.len != 0) {
            add_path(&b, s, i);
        }
    }
    if (b.p->failed) {
        return;
    }
    drs_exprs_add_terms(b.p, &b.terms, where);
    struct drs_condition *conditions = DRS_NEW(b.p->arena, struct drs_condition, b.terms.count);
    c->in_pattern = true;
    for (size_t i = 0; i < b.terms.count; i++) {
        conditions[i] = (struct drs_condition){.expr = drs_check_expr(c, b.terms.items[i])};
        note_slots(&b, conditions[i].expr, &conditions[i]);
    }
    const struct drs_expr *item = s->item != NULL ? drs_check_expr(c, s->item) : NULL;
    struct drs_values paths = c->paths;
    c->paths = (struct drs_values){0};
    c->in_pattern = false;
    struct drs_pattern pattern = {b.places,      b.count,  conditions,
                                  b.terms.count, c->width, is_disconnected(&b, conditions)};
    if (s->kind == DRS_CLAUSE_OPTIONAL && c->width == b.width_in) {
        return; /* without a new place it leaves every row as it is */
    }
    if (exists != NULL) {
        c->width = b.width_in;
        drs_check_add_slot(
            c, (struct drs_variable){.origin = exists, .holds = item != NULL ? item->holds : 0});
    }
    drs_check_emit(c, (struct drs_clause){.kind = s->kind, .pattern = pattern, .expr = item});
    if (exists == NULL && paths.exprs.count != 0) {
        drs_check_append(c, paths);
    }
}
