/* The graph of the naive evaluation. */
#include <search.h>
#include <stdlib.h>

#include "base/assert.h"
#include "drasi/operators/naive_parts.h"

static void add_join_keys(struct drs_naive *n, struct drs_names *names, bool labels)
{
    struct chassis_view *items =
        DRS_NEW(&n->lasting, struct chassis_view, names->count + 2 * n->join_count);
    for (size_t i = 0; i < names->count; i++) {
        items[i] = names->items[i];
    }
    for (size_t i = 0; i < 2 * n->join_count; i++) {
        const struct drs_join *join = &n->joins[i / 2];
        items[names->count++] = labels ? join->keys[i % 2].label : join->keys[i % 2].property;
    }
    names->items = items;
}

static const struct drs_element *find_older(const struct drs_archive *archive,
                                            struct drs_eval *eval, uint64_t number, int64_t time_ms)
{
    const struct naive_item *item = ((const struct drs_naive *)archive->data)->items[number - 1];
    const struct drs_element *found = NULL;
    for (size_t i = 0; i < item->older_count; i++) {
        const struct drs_element *e = item->older[i];
        found =
            e->time_ms <= time_ms && (found == NULL || e->time_ms >= found->time_ms) ? e : found;
    }
    return found;
}

static void note_older(struct drs_naive *n, struct naive_item *item)
{
    const struct drs_element *old = item->evaluated;
    if (item->element == NULL) {
        item->older_count = 0;
    } else if (old != NULL && old->time_ms != item->element->time_ms &&
               drs_query_keeps(n->query, old)) {
        struct drs_element *older = DRS_NEW(&n->lasting, struct drs_element, 1);
        *older = *old;
        older->is_older = true;
        item->older = drs_grow(&n->lasting, item->older, item->older_count, sizeof *item->older);
        item->older[item->older_count++] = older;
    }
}

struct drs_naive *drs_naive_new(const struct drs_query *query, const struct drs_join *joins,
                                size_t join_count, uint64_t steps_max)
{
    struct drs_naive *n = chassis_base_alloc(sizeof *n);
    *n = (struct drs_naive){query, joins, join_count, query->reads, .due_ms = INT64_MAX};
    n->eval.steps_max = steps_max != 0 ? steps_max : DRS_STEPS_DEFAULT;
    n->eval.bytes_max = DRS_BYTES_DEFAULT;
    n->archive = (struct drs_archive){.find = find_older, .data = n};
    n->eval.archive = &n->archive;
    chassis_arena_init(&n->lasting, NULL, 0, 0);
    add_join_keys(n, &n->reads.labels, true);
    add_join_keys(n, &n->reads.properties, false);
    return n;
}

void drs_naive_set_zones(struct drs_naive *n, struct chassis_view zones)
{
    n->eval.zones = zones;
}

static int by_id(const void *a, const void *b)
{
    const struct naive_item *x = a, *y = b;
    return x->source == y->source ? chassis_view_cmp(x->id, y->id) : x->source < y->source ? -1 : 1;
}

void drs_naive_free(struct drs_naive *n)
{
    if (n == NULL) {
        return;
    }
    tdestroy(n->by_id, free);
    chassis_arena_fini(&n->lasting);
    chassis_arena_fini(&n->arenas[0]);
    chassis_arena_fini(&n->arenas[1]);
    free(n);
}

static struct naive_item *item_of(struct drs_naive *n, uint32_t source, struct chassis_view id)
{
    struct naive_item key = {.source = source, .id = id, .number = n->item_count + 1};
    struct naive_item **found = tfind(&key, &n->by_id, by_id);
    if (found != NULL) {
        return *found;
    }
    struct naive_item *item = memcpy(chassis_base_alloc(sizeof key), &key, sizeof key);
    n->items = drs_grow(&n->lasting, n->items, n->item_count, sizeof *n->items);
    n->items[n->item_count++] = item;
    found = tsearch(item, &n->by_id, by_id);
    CHASSIS_ASSERT(found != NULL);
    return item;
}

void drs_naive_change(struct drs_naive *n, uint32_t source, const struct drs_change *change)
{
    if (n->lasting.used > n->eval.bytes_max) { /* the evaluation will say so */
        return;
    }
    struct drs_element *e = drs_element_copy(&change->element, &n->lasting);
    struct naive_item *item = item_of(n, source, e->id);
    if (change->operation == DRS_DELETE) {
        item->element = NULL;
        return;
    }
    *e = drs_element_merge(item->element, e, &n->lasting);
    e->number = item->number;
    e->time_ms = change->time_ms;
    e->from = e->is_relation ? item_of(n, source, e->from_id)->number : 0;
    e->to = e->is_relation ? item_of(n, source, e->to_id)->number : 0;
    item->element = e;
}

static bool differs(const struct drs_reads *reads, const struct drs_element *a,
                    const struct drs_element *b)
{
    if (a == b || a == NULL || b == NULL) {
        return a != b;
    }
    bool same = a->from == b->from && a->to == b->to &&
                (!reads->time || a->time_ms == b->time_ms) &&
                (!reads->all_labels || a->labels.count == b->labels.count) &&
                (!reads->all_properties ||
                 drs_value_same(drs_map_value(a->properties), drs_map_value(b->properties)));
    for (size_t i = 0; same && reads->all_labels && i < a->labels.count; i++) {
        same = chassis_view_eq(a->labels.items[i], b->labels.items[i]);
    }
    for (size_t i = 0; same && i < reads->labels.count; i++) {
        struct chassis_view label = reads->labels.items[i];
        same = drs_names_has(a->labels, label) == drs_names_has(b->labels, label);
    }
    for (size_t i = 0; same && i < reads->properties.count; i++) {
        struct chassis_view key = reads->properties.items[i];
        same = drs_value_same(drs_map_get(a->properties, key), drs_map_get(b->properties, key));
    }
    return !same;
}

static bool is_node(const struct drs_element *e)
{
    return e != NULL && !e->is_relation;
}

static void add_edges(struct drs_naive *n, const struct drs_element *relation)
{
    struct naive_item *ends[] = {n->items[relation->from - 1], n->items[relation->to - 1]};
    if (!is_node(ends[0]->element) || !is_node(ends[1]->element)) {
        return;
    }
    for (size_t i = ends[0] == ends[1]; i < 2; i++) {
        struct naive_item *end = ends[i];
        end->edges = drs_grow(n->eval.arena, end->edges, end->edge_count, sizeof *end->edges);
        end->edges[end->edge_count++] = (struct naive_edge){relation, ends[1 - i]->element};
    }
}

static struct drs_value key_of(const struct drs_join *join, size_t side,
                               const struct drs_element *e)
{
    bool fits = is_node(e) && drs_names_has(e->labels, join->keys[side].label);
    return fits ? drs_map_get(e->properties, join->keys[side].property) : drs_null();
}

/* A row for each node with a key, which is its identity. */
static struct naive_rows keyed_nodes(struct drs_naive *n, const struct drs_join *join, size_t side)
{
    struct naive_rows rows = {0};
    for (size_t i = 0; i < n->item_count && drs_eval_spend(&n->eval, 1, 0); i++) {
        struct drs_value key = key_of(join, side, n->items[i]->element);
        if (key.type != DRS_NULL) {
            struct drs_value node = drs_element_value(n->items[i]->element);
            drs_naive_identify(
                n, drs_naive_add(n, &rows, &(struct naive_row){.values = &node}, 1, 1), key);
        }
    }
    drs_naive_sort_rows(rows);
    return rows;
}

static void add_join(struct drs_naive *n, const struct drs_join *join)
{
    struct naive_rows left = keyed_nodes(n, join, 0), right = keyed_nodes(n, join, 1);
    for (size_t i = 0, first = 0; i < left.count; i++) {
        struct chassis_view key = left.items[i].identity;
        while (first < right.count && chassis_view_cmp(right.items[first].identity, key) < 0) {
            first++;
        }
        for (size_t k = first; k < right.count && chassis_view_eq(right.items[k].identity, key) &&
                               drs_eval_spend(&n->eval, 1, sizeof(struct drs_element) + key.len);
             k++) {
            const struct drs_element *a = left.items[i].values->element,
                                     *b = right.items[k].values->element;
            struct drs_value back = key_of(join, 0, b);
            bool mutual = back.type != DRS_NULL && drs_value_order(back, key_of(join, 1, a)) == 0;
            if (!mutual || a->number < b->number) {
                add_edges(n, drs_element_join(join->id, a->number, b->number, n->eval.arena));
            }
        }
    }
}

void drs_naive_survey(struct drs_naive *n)
{
    for (size_t i = 0; i < n->item_count; i++) {
        struct naive_item *item = n->items[i];
        item->changed = differs(&n->reads, item->evaluated, item->element);
        note_older(n, item);
        item->evaluated = item->element;
        item->edge_count = 0;
    }
    for (size_t i = 0; i < n->item_count; i++) {
        if (n->items[i]->element != NULL && n->items[i]->element->is_relation) {
            add_edges(n, n->items[i]->element);
        }
    }
    for (size_t i = 0; i < n->join_count; i++) {
        add_join(n, &n->joins[i]);
    }
}
