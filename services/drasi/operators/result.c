#include "drasi/operators/result.h"

#include <stdlib.h>

#include "drasi/indexes/sorted.h"
#include "drasi/language/decimal.h"

enum { STEP_BYTES = 1 << 20, RELEASE_BYTES = 16 << 20 };

/* What becomes of one identity. Columns are encoded, and empty where there is no row. */
struct entry {
    struct chassis_view key; /* the identity as it stands in keys */
    struct chassis_view root;
    struct chassis_view before, after;
    struct drs_stored_signature stored;
    bool handed_on; /* it went, and a row of its root has its signature now */
};

static struct entry look_up(struct drs_result *r, struct chassis_view identity,
                            struct chassis_view after)
{
    struct replica_change *change = r->run->graph->change;
    struct entry e = {.key = drs_run_copy(r->run, identity), .after = after};
    struct drs_stored_bytes row;
    struct replica_key key;
    const struct drs_cached_row *cached = drs_row_cache_get(r->cache, r->query, identity);
    if (cached != NULL) {
        e.stored = cached->stored;
        e.before = drs_run_copy(r->run, drs_cached_columns(cached));
    } else if (replica_change_get(change, &drs_table_signatures,
                                  drs_key_named(&key, r->query, identity), false, &e.stored) &&
               replica_change_get(change, &drs_table_rows,
                                  drs_key_pair(&key, r->query, e.stored.signature), false, &row)) {
        e.before = drs_run_copy(r->run, row.bytes);
        drs_row_cache_put(r->cache, r->query, e.key, e.stored, e.before);
    }
    return e;
}

/* The columns, and the rank if there is one. */
static size_t width_of(const struct drs_run *run)
{
    return run->plan->query->columns.count + run->plan->query->ordered;
}

static struct drs_value decode_row(struct drs_result *r, struct chassis_view columns)
{
    size_t n = width_of(r->run);
    struct chassis_reader in = chassis_reader(columns);
    struct drs_value *values = DRS_NEW(r->run->eval.arena, struct drs_value, n);
    for (size_t i = 0; i < n; i++) {
        values[i] = drs_value_decode(&in, NULL, r->run->eval.arena);
    }
    return drs_list(values, n);
}

/* A number that only became a decimal, or ceased to be one, is no news to a reader. */
static bool only_retyped(struct drs_result *r, const struct entry *e)
{
    if (e->before.len == 0 || e->after.len == 0 || chassis_view_eq(e->before, e->after) ||
        (memchr(e->before.data, DRS_DECIMAL, e->before.len) == NULL &&
         memchr(e->after.data, DRS_DECIMAL, e->after.len) == NULL)) {
        return false;
    }
    struct drs_value before = decode_row(r, e->before), after = decode_row(r, e->after);
    return (drs_decimal_within(before) || drs_decimal_within(after)) &&
           drs_value_order(before, after) == 0;
}

static void reorder(struct drs_result *r, const struct entry *e)
{
    struct drs_run *run = r->run;
    struct replica_counter signature = {e->stored.signature};
    size_t columns = run->plan->query->columns.count + (run->injected == DRS_INJECTED_ORDER);
    if (e->before.len != 0) {
        drs_sorted_del(
            run->graph->change, drs_order_of(r->query),
            drs_order_key(e->before, columns, signature.value, run->eval.arena, run->scratch));
    }
    if (e->after.len != 0) {
        drs_sorted_put(
            run->graph->change, drs_order_of(r->query),
            drs_order_key(e->after, columns, signature.value, run->eval.arena, run->scratch),
            &signature);
    }
}

static void write_entry(struct drs_result *r, struct entry *e)
{
    struct replica_change *change = r->run->graph->change;
    struct replica_key key;
    if (r->has_pending) {
        replica_change_del(change, &drs_table_pending, drs_key_named(&key, r->run->build, e->key));
    }
    if (e->after.len == 0) {
        replica_change_del(change, &drs_table_signatures, drs_key_named(&key, r->query, e->key));
    } else if (e->stored.build != r->run->build) {
        e->stored.build = r->run->build;
        if (e->before.len == 0) {
            e->stored.signature = ++r->progress->signature;
            r->progress->rows++;
        }
        replica_change_put(change, &drs_table_signatures, drs_key_named(&key, r->query, e->key),
                           &e->stored);
    }
    if (e->before.len != 0) { /* only such a row can be in the cache */
        drs_row_cache_put(r->cache, r->query, e->key, e->stored, e->after);
    }
    if (e->handed_on || (chassis_view_eq(e->before, e->after) &&
                         (r->run->injected != DRS_INJECTED_RESULT || e->after.len == 0))) {
        return;
    }
    struct chassis_view row = drs_key_pair(&key, r->query, e->stored.signature);
    if (e->after.len != 0) {
        replica_change_put(change, &drs_table_rows, row, &(struct drs_stored_bytes){e->after});
    } else {
        replica_change_del(change, &drs_table_rows, row);
        r->progress->rows--;
    }
    if (r->run->plan->query->ordered) {
        reorder(r, e);
    }
    if (only_retyped(r, e)) {
        return;
    }
    chassis_buf_append_varint(r->diffs, e->stored.signature);
    chassis_buf_append_block(r->diffs, e->before);
    chassis_buf_append_block(r->diffs, e->after);
    r->n_diffs++;
}

/* Pairs rows that only go with rows of the same root that only come. Both are in order of roots. */
static void pair_by_root(struct entry *entries, size_t n)
{
    struct entry *goes = entries, *comes = entries, *end = entries + n;
    while (goes < end && comes < end) {
        int order = chassis_view_cmp(goes->root, comes->root);
        if (goes->before.len == 0 || goes->after.len != 0 || order < 0) {
            goes++;
        } else if (comes->before.len != 0 || comes->after.len == 0 || order > 0) {
            comes++;
        } else {
            comes->before = goes->before;
            comes->stored.signature = goes->stored.signature;
            goes++->handed_on = true;
        }
    }
}

/* Of rows with one identity. It counts what a reader of the event will need. */
static struct chassis_view columns_after(struct drs_run *run, struct drs_rows rows)
{
    const struct drs_row *last = &rows.items[rows.n - 1];
    struct drs_names columns = run->plan->query->columns;
    for (size_t i = 0; i < columns.count; i++) {
        run->eval.bytes += columns.items[i].len;
    }
    if (last->side != DRS_AFTER) {
        return chassis_view(NULL, 0);
    }
    drs_run_charge_items(run, last->values, columns.count);
    return drs_run_encode(run, last->values, width_of(run));
}

void drs_result_apply(struct drs_result *r, struct drs_rows rows)
{
    struct drs_run *run = r->run;
    struct entry *entries = DRS_NEW(run->eval.arena, struct entry, rows.n);
    size_t n = 0;
    drs_rows_sort(rows);
    for (struct drs_rows same; drs_rows_take(&rows, &same) && drs_eval_spend(&run->eval, 1, 0);
         n++) {
        struct replica_key key;
        key.len = 0;
        entries[n] = look_up(r, drs_key_part(&key, same.items->identity), columns_after(run, same));
        entries[n].root = chassis_view(same.items->identity.data, same.items->root_len);
    }
    pair_by_root(entries, n);
    for (size_t i = 0; i < n && drs_run_ok(run); i++) {
        write_entry(r, &entries[i]);
    }
}

void drs_result_defer(struct drs_run *run, struct drs_rows rows)
{
    drs_rows_sort(rows);
    for (struct drs_rows same; drs_run_ok(run) && drs_rows_take(&rows, &same);) {
        struct drs_stored_bytes row = {columns_after(run, same)};
        struct replica_key key;
        drs_key_begin(&key, run->build);
        drs_key_part(&key, same.items->identity);
        if (row.bytes.len != 0) {
            replica_change_put(run->graph->change, &drs_table_pending, replica_key_view(&key),
                               &row);
        } else {
            replica_change_del(run->graph->change, &drs_table_pending, replica_key_view(&key));
        }
    }
}

/* A held row is stored as a block with its root, then its columns. Without columns it goes. */
void drs_result_hold(struct drs_result *r, uint64_t owner, struct drs_rows rows)
{
    struct drs_run *run = r->run;
    drs_rows_sort(rows);
    for (struct drs_rows same; drs_rows_take(&rows, &same) && drs_eval_spend(&run->eval, 1, 0);) {
        struct replica_key key;
        key.len = 0;
        struct entry e =
            look_up(r, drs_key_part(&key, same.items->identity), columns_after(run, same));
        struct chassis_view held = drs_key_named(&key, owner, e.key);
        if (chassis_view_eq(e.before, e.after) &&
            (e.after.len != 0 ? e.stored.build == run->build : !r->has_pending)) {
            replica_change_del(run->graph->change, &drs_table_pending, held);
            continue;
        }
        chassis_buf_clear(run->scratch);
        chassis_buf_append_block(run->scratch,
                                 chassis_view(same.items->identity.data, same.items->root_len));
        chassis_buf_append_view(run->scratch, e.after);
        replica_change_put(run->graph->change, &drs_table_pending, held,
                           &(struct drs_stored_bytes){chassis_buf_view(run->scratch)});
    }
}

static int by_root(const void *left, const void *right)
{
    const struct entry *a = left, *b = right;
    int order = chassis_view_cmp(a->root, b->root);
    return order != 0 ? order : chassis_view_cmp(a->key, b->key);
}

bool drs_result_release(struct drs_result *r, uint64_t owner, size_t limit)
{
    struct drs_run *run = r->run;
    struct replica_key start, key;
    struct chassis_view prefix = drs_key_begin(&start, owner);
    struct drs_range range = drs_range(run->graph->change, &drs_table_pending, prefix, prefix);
    struct drs_stored_bytes row;
    struct entry *entries = NULL;
    size_t n = 0;
    bool more;
    while ((more = drs_range_next(&range, &row)) && n < limit && run->eval.bytes < RELEASE_BYTES) {
        struct chassis_reader in = chassis_reader(drs_run_copy(run, row.bytes));
        struct chassis_view root = chassis_read_block(&in);
        entries = drs_grow(run->eval.arena, entries, n, sizeof *entries);
        entries[n] = look_up(r, drs_view_from(range.scan.key, prefix.len),
                             chassis_view(in.next, chassis_reader_left(&in)));
        entries[n++].root = root;
    }
    drs_range_end(&range);
    if (n != 0) {
        qsort(entries, n, sizeof *entries, by_root);
        pair_by_root(entries, n);
    }
    for (size_t i = 0; i < n; i++) {
        replica_change_del(run->graph->change, &drs_table_pending,
                           drs_key_named(&key, owner, entries[i].key));
        write_entry(r, &entries[i]);
    }
    return !more;
}

bool drs_result_take_pending(struct drs_result *r, size_t limit)
{
    struct replica_key key;
    struct chassis_view prefix = drs_key_begin(&key, r->run->build);
    struct drs_range range = drs_range(r->run->graph->change, &drs_table_pending, prefix, prefix);
    struct drs_stored_bytes row;
    bool more;
    while ((more = drs_range_next(&range, &row)) && limit-- > 0 &&
           r->run->eval.bytes < STEP_BYTES) {
        struct entry e =
            look_up(r, drs_view_from(range.scan.key, prefix.len), drs_run_copy(r->run, row.bytes));
        write_entry(r, &e);
    }
    drs_range_end(&range);
    return !more;
}

bool drs_result_prune(struct drs_result *r, size_t limit, struct chassis_view *cursor)
{
    struct replica_key key;
    struct chassis_view prefix = drs_key_begin(&key, r->query);
    struct drs_range range = drs_range(r->run->graph->change, &drs_table_signatures, prefix,
                                       drs_key_rest(&key, *cursor));
    struct drs_stored_signature stored;
    bool more;
    while ((more = drs_range_next(&range, &stored)) && limit-- > 0 &&
           r->run->eval.bytes < STEP_BYTES) {
        if (stored.build != r->run->build) {
            struct entry e =
                look_up(r, drs_view_from(range.scan.key, prefix.len), chassis_view(NULL, 0));
            write_entry(r, &e);
        }
    }
    *cursor = more ? drs_run_copy(r->run, drs_view_from(range.scan.key, prefix.len))
                   : chassis_view(NULL, 0);
    drs_range_end(&range);
    return !more;
}
