/* Rows of the stream and of snapshots become changes. */
#include "drasi/postgres/source.h"

enum { ROW_BYTES_MAX = 1 << 20 }; /* as text; it bounds the memory that parsing takes */

/* A large key that did not change is sent only in the old row. */
static struct chassis_view id_of(const struct pg_table *t, struct pg_row row, struct pg_row before,
                                 struct chassis_arena *arena)
{
    struct chassis_buf id = {0};
    chassis_buf_append_str(&id, t->label);
    for (size_t k = 0; k < t->n_key; k++) {
        bool old = row.fields[t->key[k]].kind == PG_UNCHANGED && before.n != 0;
        struct chassis_view part = (old ? before : row).fields[t->key[k]].text;
        chassis_buf_append_byte(&id, k == 0 ? ':' : '_');
        for (size_t i = 0; i < part.len && id.len <= DRS_ID_BYTES_MAX; i++) {
            if (t->n_key > 1 && (part.data[i] == '_' || part.data[i] == '\\')) {
                chassis_buf_append_byte(&id, '\\');
            }
            chassis_buf_append_byte(&id, part.data[i]);
        }
    }
    return chassis_arena_take(arena, &id);
}

static void read_properties(struct drs_feed *feed, const struct pg_table *t, struct pg_row row,
                            struct pg_row before, struct chassis_arena *arena,
                            struct drs_feed_change *change)
{
    struct drs_entry *entries = DRS_NEW(arena, struct drs_entry, row.n);
    size_t n = 0, bytes = 0;
    for (size_t i = 0; i < row.n && change->problem == NULL; i++) {
        const struct pg_field *field = &row.fields[i];
        if (field->kind == PG_UNCHANGED && before.n != 0 && before.fields[i].kind == PG_TEXT) {
            field = &before.fields[i]; /* REPLICA IDENTITY FULL */
        }
        struct drs_entry entry = {t->columns[i].declared.name, drs_null()};
        bytes += field->text.len;
        if (field->kind == PG_UNCHANGED) {
            change->partial = true;
        } else if (bytes > ROW_BYTES_MAX && drs_feed_can_hold(feed)) {
            bytes -= field->text.len;
            drs_feed_omit(feed, (struct drs_omission){chassis_view_str(t->label), entry.key});
            entries[n++] = entry;
        } else if (field->kind == PG_NULL ||
                   (bytes <= ROW_BYTES_MAX &&
                    pg_value_parse(t->columns[i].type, feed->version >= DRS_ENGINE_EXACT,
                                   field->text, arena, &entry.value))) {
            entries[n++] = entry;
        } else if (drs_feed_can_hold(feed)) {
            drs_feed_omit_unreadable(
                feed, (struct drs_omission){chassis_view_str(t->label), entry.key}, change->id);
            entries[n++] = (struct drs_entry){entry.key, drs_null()};
        } else {
            change->data = field->text;
            change->problem =
                chassis_arena_printf(arena, "column '%.*s' %s", CHASSIS_VIEW_ARG(entry.key),
                                     bytes > ROW_BYTES_MAX ? "is too large" : "cannot be read");
        }
    }
    change->properties = drs_map_make(entries, n);
}

/* A row that an UPDATE brings into a row filter comes as an insert, but without its unchanged large
 * values. They are read by the key. If the row has moved on meanwhile, its table is copied again. */
static int read_missing(struct pg_source *s, struct pg_table *t, const struct pg_message *m,
                        struct chassis_arena *arena, struct chassis_error *err)
{
    struct pg_row row = m->after;
    struct chassis_buf sql = {0};
    const char *key[PG_KEY_MAX];
    for (size_t i = 0; i < row.n; i++) {
        if (row.fields[i].kind == PG_UNCHANGED) {
            const char *name = pg_quote(arena, (const char *)t->columns[i].declared.name.data, '"');
            chassis_buf_printf(&sql, "%s %s, %s IS NULL", sql.len != 0 ? "," : "SELECT xmin,", name,
                               name);
        }
    }
    if (sql.len == 0) {
        return 0;
    }
    chassis_buf_printf(&sql, " FROM %s", t->from);
    for (size_t k = 0; k < t->n_key; k++) {
        const char *name = (const char *)t->columns[t->key[k]].declared.name.data;
        chassis_buf_printf(&sql, " %s %s = $%zu", k != 0 ? "AND" : "WHERE",
                           pg_quote(arena, name, '"'), k + 1);
        key[k] = chassis_arena_text(arena, row.fields[t->key[k]].text);
    }
    int rc = pg_query(&s->sql, (const char *)sql.data, key, t->n_key, err);
    if (rc == 0 && pg_rows(&s->sql) == 0) { /* it waits until the transaction is visible */
        rc = pg_watch(s, err);
        rc = rc == 0 ? pg_query(&s->sql, (const char *)sql.data, key, t->n_key, err) : rc;
    }
    chassis_buf_fini(&sql);
    if (s->sql.sqlstate[0] != '\0' || (rc == 0 && pg_rows(&s->sql) == 0)) {
        pg_set_altered(s, t);
        return 0;
    }
    for (size_t i = 0, column = 1; rc == 0 && i < row.n; i++) {
        if (row.fields[i].kind == PG_UNCHANGED) {
            struct chassis_view text = chassis_view_str(pg_text(&s->sql, 0, (int)column++));
            bool null = pg_true(&s->sql, 0, (int)column++);
            row.fields[i] =
                (struct pg_field){null ? PG_NULL : PG_TEXT, chassis_arena_copy(arena, text)};
        }
    }
    bool newer = pg_number(&s->sql, 0, 0) != s->xid; /* a later transaction may have changed them */
    return rc == 0 && newer ? pg_hold_until_now(s, t, err) : rc;
}

int pg_add_row(struct pg_source *s, struct pg_table *t, const struct pg_message *m,
               struct chassis_arena *arena, struct chassis_error *err)
{
    struct drs_feed_change change = {.op = DRS_DELETE, .label = t->label, .time_ns = m->time_ns};
    struct pg_row row = m->kind == PG_DELETE ? m->before : m->after;
    if (row.n != t->n_columns || (m->before.n != 0 && m->before.n != row.n)) {
        return chassis_error_set(err, CHASSIS_MALFORMED, "a row of '%s' has other columns",
                                 t->label);
    }
    int rc = m->kind == PG_INSERT ? read_missing(s, t, m, arena, err) : 0;
    if (rc != 0 || t->altered) {
        return rc;
    }
    change.id = id_of(t, row, m->before, arena);
    if (m->kind != PG_DELETE) {
        change.op = m->kind == PG_INSERT ? DRS_INSERT : DRS_UPDATE;
        read_properties(&s->feed, t, row, m->before, arena, &change);
    }
    if (m->kind == PG_UPDATE && m->before.n != 0) {
        struct chassis_view old_id = id_of(t, m->before, m->before, arena);
        change.old_id = chassis_view_eq(old_id, change.id) ? change.old_id : old_id;
    }
    return drs_feed_add(&s->feed, &change, err);
}
