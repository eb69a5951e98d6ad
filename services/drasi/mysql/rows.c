/* Rows of the stream and of snapshots become changes. */
#include "drasi/connectors/sources/row.h"
#include "drasi/mysql/source.h"

enum { ROW_BYTES_MAX = 1 << 20 }; /* it bounds the memory that reading takes */

/* Empty if the key cannot be read. */
static struct chassis_view id_of(struct my_table *t, const struct my_cell *row,
                                 struct chassis_arena *arena)
{
    struct drs_value *key = NULL;
    size_t n = 0;
    for (size_t i = 0; i < t->n_columns; i++) {
        if (t->columns[i].is_key && !t->columns[i].is_virtual) {
            key = drs_grow(arena, key, n, sizeof *key);
            if (!my_value_read(&t->columns[i], &row[i], arena, &key[n++])) {
                return chassis_view(NULL, 0);
            }
        }
    }
    return drs_row_id(t->label, key, n, arena);
}

static void read_properties(struct drs_feed *feed, struct my_table *t, const struct my_cell *row,
                            struct chassis_arena *arena, struct drs_feed_change *change)
{
    struct drs_entry *entries = DRS_NEW(arena, struct drs_entry, t->n_columns);
    size_t n = 0, bytes = 0;
    for (size_t i = 0; i < t->n_columns && change->problem == NULL; i++) {
        struct my_column *column = &t->columns[i];
        struct drs_entry entry = {chassis_view_str(column->name), drs_null()};
        if (column->is_virtual) {
            continue;
        }
        if (bytes + row[i].bytes.len > ROW_BYTES_MAX) {
            drs_feed_omit(feed, (struct drs_omission){chassis_view_str(t->label), entry.key});
        } else if (my_value_read(column, &row[i], arena, &entry.value)) {
            bytes += row[i].bytes.len;
            entries[n++] = entry;
        } else if (!column->is_key) {
            drs_feed_omit_unreadable(
                feed, (struct drs_omission){chassis_view_str(t->label), entry.key}, change->id);
        } else {
            change->data = row[i].bytes;
            change->problem =
                chassis_arena_printf(arena, "column '%s' cannot be read", column->name);
        }
    }
    change->properties = drs_map_make(entries, n);
}

int my_add_row(struct my_source *s, struct my_table *t, const struct my_cell *before,
               const struct my_cell *after, int64_t time_ns, struct chassis_error *err)
{
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    struct drs_feed_change change = {.op = DRS_DELETE,
                                     .label = t->label,
                                     .id = id_of(t, after != NULL ? after : before, &arena),
                                     .time_ns = time_ns};
    if (after != NULL) {
        change.op = before != NULL ? DRS_UPDATE : DRS_INSERT;
        read_properties(&s->feed, t, after, &arena, &change);
    }
    if (change.op == DRS_UPDATE) {
        struct chassis_view old_id = id_of(t, before, &arena);
        change.old_id = chassis_view_eq(old_id, change.id) ? change.old_id : old_id;
    }
    my_index_change(s, t, &change, after, &arena);
    int rc = drs_feed_add(&s->feed, &change, err);
    chassis_arena_fini(&arena);
    return rc;
}
