/* Tells a migration from an update. An element has no nulls, so a new property alone does not show
 * whether its column was added or set. The source's descriptions do. */
#include "drasi/machine/state.h"

struct drs_columns drs_columns_read(struct drs_machine *m, uint64_t source)
{
    struct replica_key key;
    struct drs_stored_bytes stored;
    struct drs_description description = {0};
    if (replica_change_get(m->change, &drs_table_rows, drs_key_pair(&key, source, 0), true,
                           &stored) &&
        record_decode(&drs_description_layout, stored.bytes, &m->change->arena, &description,
                      NULL) != 0) {
        replica_change_damaged("the description of a source cannot be read");
    }
    return (struct drs_columns){.all = description.columns, .is_partial = description.is_partial};
}

/* False if the table is not described. The columns of a table stand together. */
static bool select_table(struct drs_columns *c, struct chassis_view label)
{
    const struct drs_described_column *all = c->all.items;
    if (c->first < c->end && chassis_view_eq(all[c->first].label, label)) {
        return true;
    }
    c->first = 0;
    while (c->first < c->all.n && !chassis_view_eq(all[c->first].label, label)) {
        c->first++;
    }
    c->end = c->first;
    while (c->end < c->all.n && chassis_view_eq(all[c->end].label, label)) {
        c->end++;
    }
    return c->first < c->end;
}

static const struct drs_described_column *find_column(const struct drs_columns *c,
                                                      struct chassis_view name)
{
    const struct drs_described_column *all = c->all.items;
    for (size_t i = c->first; i < c->end; i++) {
        if (chassis_view_eq(all[i].name, name)) {
            return &all[i];
        }
    }
    return NULL;
}

struct drs_description drs_columns_date(struct drs_machine *m, uint64_t source,
                                        struct drs_description given)
{
    struct drs_columns old = drs_columns_read(m, source);
    size_t n = given.columns.n;
    struct drs_described_column *dated = DRS_NEW(&m->change->arena, struct drs_described_column, n);
    for (size_t i = 0; i < n; i++) {
        dated[i] = ((const struct drs_described_column *)given.columns.items)[i];
        if (select_table(&old, dated[i].label)) {
            const struct drs_described_column *known = find_column(&old, dated[i].name);
            dated[i].added_ms = known != NULL ? known->added_ms : m->wall_ms;
        }
    }
    return (struct drs_description){{dated, n}, given.is_partial};
}

bool drs_columns_explain(struct drs_columns *c, const struct drs_element *old,
                         const struct drs_element *copy)
{
    if (copy->labels.count != 1 || !select_table(c, copy->labels.items[0])) {
        return false;
    }
    for (size_t i = 0; i < old->properties.count; i++) {
        const struct drs_entry *e = &old->properties.entries[i];
        if (drs_value_order(e->value, drs_map_get(copy->properties, e->key)) != 0 &&
            find_column(c, e->key) != NULL) {
            return false;
        }
    }
    for (size_t i = 0; i < copy->properties.count; i++) {
        struct chassis_view name = copy->properties.entries[i].key;
        if (drs_map_get(old->properties, name).type != DRS_NULL) {
            continue;
        }
        const struct drs_described_column *column = find_column(c, name);
        if (column == NULL || column->added_ms < old->time_ms) {
            return false;
        }
    }
    return true;
}
