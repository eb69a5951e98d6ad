/* Does to the stored rows what foreign keys do in the server, which does not log that.
 *
 * The first cascade into a table builds an index of its stored rows, by each of its foreign keys.
 * The stream keeps it up to date until the attempt ends. Where the result would not be certain, the
 * table is copied again instead.
 */
#include "drasi/connectors/sources/row.h"
#include "drasi/mysql/source.h"
#include "replica/store.h"

enum {
    INDEX_BYTES_MAX = 256 << 20, /* of all tables of a source */
    DEPTH_MAX = 16,              /* InnoDB refuses a deeper cascade */
};

/* What stands for all keys whose equals cannot be told here. No encoded value is that. */
#define IRREGULAR chassis_view_str("\xff")

/* --- keys --- */

/* The text without what a collation may ignore. Null if that is not known. */
static struct drs_value fold(const struct my_column *column, struct chassis_view text,
                             struct chassis_arena *arena)
{
    while (text.len != 0 && text.data[text.len - 1] == ' ') {
        text.len--;
    }
    if (my_compares_bytes(column)) {
        return drs_text(text);
    }
    uint8_t *lower = DRS_NEW(arena, uint8_t, text.len);
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.data[i];
        if (c < ' ' || c > '~') {
            return drs_null();
        }
        lower[i] = c >= 'A' && c <= 'Z' ? (uint8_t)(c + 'a' - 'A') : c;
    }
    return drs_text(chassis_view(lower, text.len));
}

/* Values that the server takes for equal have the same key, unless one is IRREGULAR. With a null
 * the key is empty, since that refers to nothing. */
static struct chassis_view key_of(const struct my_table *t, const struct my_parent *p,
                                  const struct drs_value *values, struct chassis_arena *arena)
{
    struct chassis_buf key = {0};
    bool irregular = false, null = false;
    for (size_t i = 0; i < p->cascade.n_columns; i++) {
        const struct my_column *column = &t->columns[p->child_places[i]];
        struct drs_value value = values[i];
        null |= value.type == DRS_NULL;
        if (column->kind == MY_TEXT && value.type == DRS_TEXT) {
            value = fold(column, value.text, arena);
            irregular |= value.type == DRS_NULL;
        }
        drs_value_encode(value, &key);
    }
    struct chassis_view whole = chassis_arena_take(arena, &key);
    return null ? chassis_view(NULL, 0) : irregular ? IRREGULAR : whole;
}

static struct drs_value *pick(const struct drs_value *row, const size_t *places, size_t n,
                              struct chassis_arena *arena)
{
    struct drs_value *values = DRS_NEW(arena, struct drs_value, n);
    for (size_t i = 0; i < n; i++) {
        values[i] = row[places[i]];
    }
    return values;
}

static bool same_values(const struct drs_value *a, const struct drs_value *b, size_t n)
{
    return drs_value_same(drs_list(a, n), drs_list(b, n));
}

/* --- the index --- */

/* A row has a value for each column. Those that are not indexed are null. */
static void index_put(struct my_table *t, struct chassis_view id, const struct drs_value *row,
                      struct chassis_arena *arena)
{
    struct chassis_view *keys = DRS_NEW(arena, struct chassis_view, t->n_own);
    struct chassis_buf values = {0};
    for (size_t i = 0; i < t->n_columns; i++) {
        if (t->columns[i].is_indexed) {
            drs_value_encode(row[i], &values);
        }
    }
    for (size_t k = 0; k < t->n_own; k++) {
        const struct my_parent *p = &t->parents[k];
        keys[k] = p->comparable
                      ? key_of(t, p, pick(row, p->child_places, p->cascade.n_columns, arena), arena)
                      : chassis_view(NULL, 0);
    }
    my_row_index_put(&t->index, (struct my_indexed_row){id, chassis_buf_view(&values)}, keys);
    chassis_buf_fini(&values);
}

static struct drs_value *row_of_index(const struct my_table *t, struct chassis_view values,
                                      struct chassis_arena *arena)
{
    struct chassis_reader in = chassis_reader(chassis_arena_copy(arena, values));
    struct drs_value *row = DRS_NEW(arena, struct drs_value, t->n_columns);
    for (size_t i = 0; i < t->n_columns; i++) {
        row[i] = t->columns[i].is_indexed ? drs_value_decode(&in, NULL, arena) : drs_null();
    }
    return row;
}

static struct drs_value *row_of_properties(const struct my_table *t, struct drs_map properties,
                                           struct chassis_arena *arena)
{
    struct drs_value *row = DRS_NEW(arena, struct drs_value, t->n_columns);
    for (size_t i = 0; i < t->n_columns; i++) {
        const struct my_column *c = &t->columns[i];
        row[i] = c->is_indexed ? drs_map_get(properties, chassis_view_str(c->name)) : drs_null();
    }
    return row;
}

static void limit_index(struct my_source *s, struct my_table *t)
{
    size_t bytes = 0;
    for (size_t i = 0; i < s->catalog.n; i++) {
        bytes += s->catalog.tables[i].index.bytes;
    }
    if (bytes > INDEX_BYTES_MAX) {
        my_row_index_fini(&t->index);
        t->index_state = MY_INDEX_TOO_LARGE;
    }
}

void my_index_change(struct my_source *s, struct my_table *t, const struct drs_feed_change *change,
                     const struct my_cell *cells, struct chassis_arena *arena)
{
    if (t->index_state != MY_INDEX_READY) {
        return;
    }
    my_row_index_remove(&t->index, change->old_id.len != 0 ? change->old_id : change->id);
    if (change->op == DRS_DELETE) {
        return;
    }
    if (change->problem != NULL || change->id.len > DRS_ID_BYTES_MAX) {
        t->incomplete = true;
        return;
    }
    const struct drs_value *row = row_of_properties(t, change->properties, arena);
    for (size_t i = 0; i < t->n_columns; i++) {
        t->incomplete |=
            t->columns[i].is_indexed && cells[i].state == MY_PRESENT && row[i].type == DRS_NULL;
    }
    index_put(t, change->id, row, arena);
    limit_index(s, t);
}

struct build {
    struct my_source *source;
    struct my_table *table;
};

static bool index_element(void *data, const struct drs_element *node, struct chassis_arena *arena)
{
    const struct build *b = data;
    index_put(b->table, node->id, row_of_properties(b->table, node->properties, arena), arena);
    limit_index(b->source, b->table);
    return b->table->index_state == MY_INDEX_READY;
}

/* Notes whether the source has ever left out a row of the table, or a value that is indexed. */
static int read_omissions(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    const struct build *b = data;
    struct my_table *t = b->table;
    struct drs_source_progress progress = {0};
    int rc = drs_read_source(txn, b->source->connector->spec.id, &b->source->arena, &progress, err);
    const struct drs_omission *all = progress.omissions.items;
    for (size_t k = 0; k < progress.omissions.n; k++) {
        bool matters = all[k].property.len == 0;
        for (const struct my_column *c = t->columns; c < t->columns + t->n_columns; c++) {
            matters |= c->is_indexed && chassis_view_is(all[k].property, c->name);
        }
        t->incomplete |=
            matters && (all[k].label.len == 0 || chassis_view_is(all[k].label, t->label));
    }
    return rc;
}

static int build_index(struct my_source *s, struct my_table *t, struct chassis_error *err)
{
    struct build build = {s, t};
    my_row_index_init(&t->index, t->n_own);
    t->index_state = MY_INDEX_READY;
    int rc = drs_feed_scan(&s->feed, t->label, index_element, &build, err);
    return rc == 0 ? replica_store_read(s->connector->consensus, read_omissions, &build, err) : rc;
}

/* --- cascades --- */

/* The deletion or update of a row of a parent: as the log has it, or as a cascade has made it. */
struct step {
    const struct my_row_event *event;
    const struct my_table *table;           /* NULL: it is the event's own row */
    const struct drs_value *before, *after; /* of that table; no `after` in a deletion */
    unsigned depth;
};

/* What a step means for one foreign key. */
struct effect {
    enum { UNAFFECTED, UNKNOWN, DELETES, UPDATES } kind;
    const struct drs_value *from, *to; /* the key's values */
};

static bool same_cells(const struct my_parent *p, const struct my_row_event *e)
{
    for (size_t i = 0; i < p->cascade.n_columns; i++) {
        size_t k = p->places[i];
        if (k >= e->n || e->before[k].state == MY_ABSENT ||
            e->before[k].state != e->after[k].state ||
            !chassis_view_eq(e->before[k].bytes, e->after[k].bytes)) {
            return false;
        }
    }
    return true;
}

/* NULL if they cannot be read. */
static struct drs_value *read_cells(const struct my_parent *p, const struct my_cell *cells,
                                    size_t n, struct chassis_arena *arena)
{
    struct drs_value *values = DRS_NEW(arena, struct drs_value, p->cascade.n_columns);
    for (size_t i = 0; i < p->cascade.n_columns; i++) {
        const struct my_cell *cell = p->places[i] < n ? &cells[p->places[i]] : NULL;
        if (cell == NULL || cell->layout.type != p->columns[i].log_type ||
            !my_value_read(&p->columns[i], cell, arena, &values[i])) {
            return NULL;
        }
    }
    return values;
}

static bool has_columns(const struct my_table *parent, const struct my_parent *p)
{
    size_t i = 0;
    while (i < p->cascade.n_columns && p->places[i] < parent->n_columns &&
           !parent->columns[p->places[i]].is_virtual) {
        i++;
    }
    return i == p->cascade.n_columns;
}

static struct effect effect_of(const struct my_source *s, const struct my_parent *p,
                               const struct step *step, struct chassis_arena *arena)
{
    const struct my_row_event *e = step->event;
    const struct my_cascade *c = &p->cascade;
    bool own_row = step->table == NULL, deleted = own_row ? e->after == NULL : step->after == NULL;
    enum my_action action = deleted ? c->on_delete : c->on_update;
    if (own_row ? !my_is_named(s, c->parent, e->schema, e->table)
                : p->parent_table != step->table) {
        return (struct effect){.kind = UNAFFECTED};
    }
    if (own_row && (e->before == NULL || p->versioned)) { /* that logs a deletion as an update */
        bool acts = c->on_delete != MY_NO_ACTION || c->on_update != MY_NO_ACTION;
        return (struct effect){.kind = acts ? UNKNOWN : UNAFFECTED};
    }
    if (action == MY_NO_ACTION || (own_row && !deleted && same_cells(p, e))) {
        return (struct effect){.kind = UNAFFECTED};
    }
    struct effect effect = {.kind = deleted && action == MY_CASCADE ? DELETES : UPDATES};
    if (own_row) {
        effect.from = read_cells(p, e->before, e->n, arena);
        effect.to = deleted ? NULL : read_cells(p, e->after, e->n, arena);
    } else if (has_columns(step->table, p)) {
        effect.from = pick(step->before, p->places, c->n_columns, arena);
        effect.to = deleted ? NULL : pick(step->after, p->places, c->n_columns, arena);
    }
    if (effect.from == NULL || (!deleted && effect.to == NULL)) {
        return (struct effect){.kind = UNKNOWN};
    }
    if (!deleted && same_values(effect.from, effect.to, c->n_columns)) {
        return (struct effect){.kind = UNAFFECTED};
    }
    if (action == MY_SET_NULL) {
        effect.to = chassis_arena_zalloc(arena, c->n_columns * sizeof *effect.to);
    }
    return effect;
}

static int propagate(struct my_source *s, const struct step *step, struct chassis_error *err);

static int copy_instead(struct my_source *s, struct my_table *t, const char *why,
                        struct chassis_error *err)
{
    drs_connector_warn(s->connector,
                       "table '%s' was copied again after a foreign key cascaded, because %s",
                       t->label, why);
    return my_set_altered(s, t, "a foreign key cascades", err);
}

/* Gives the row its new values, and makes the change of them. */
static void update_row(struct my_table *t, const struct my_parent *p, const struct drs_value *to,
                       struct drs_value *row, struct chassis_arena *arena,
                       struct drs_feed_change *change)
{
    struct drs_entry *entries = DRS_NEW(arena, struct drs_entry, p->cascade.n_columns);
    struct drs_value *key = DRS_NEW(arena, struct drs_value, t->n_columns);
    size_t n_key = 0;
    bool moves = false;
    for (size_t i = 0; i < p->cascade.n_columns; i++) {
        const struct my_column *column = &t->columns[p->child_places[i]];
        struct drs_value value = to[i];
        while (column->log_type == MY_LOG_STRING && column->kind == MY_TEXT &&
               value.type == DRS_TEXT && value.text.len != 0 &&
               value.text.data[value.text.len - 1] == ' ') {
            value.text.len--; /* a CHAR has no spaces at its end */
        }
        row[p->child_places[i]] = value;
        entries[i] = (struct drs_entry){chassis_view_str(column->name), value};
        moves |= column->is_key;
    }
    for (size_t i = 0; i < t->n_columns; i++) {
        if (t->columns[i].is_key && !t->columns[i].is_virtual) {
            key[n_key++] = row[i];
        }
    }
    change->op = DRS_UPDATE;
    change->partial = true;
    change->properties = drs_map_make(entries, p->cascade.n_columns);
    if (moves) {
        change->old_id = change->id;
        change->id = drs_row_id(t->label, key, n_key, arena);
    }
}

/* Changes one child row, and then the rows that refer to it. */
static int change_child(struct my_source *s, struct my_table *t, const struct my_parent *p,
                        struct effect effect, const struct step *cause, struct my_indexed_row found,
                        struct chassis_arena *arena, struct chassis_error *err)
{
    size_t n = p->cascade.n_columns;
    struct step step = {cause->event, t, row_of_index(t, found.values, arena),
                        .depth = cause->depth + 1};
    struct drs_feed_change change = {.op = DRS_DELETE,
                                     .label = t->label,
                                     .id = chassis_arena_copy(arena, found.id),
                                     .time_ns = cause->event->time_ns};
    if (!same_values(pick(step.before, p->child_places, n, arena), effect.from, n)) {
        return copy_instead(s, t, "its keys differ in case or in spaces at the end", err);
    }
    struct drs_value *after = row_of_index(t, found.values, arena);
    my_row_index_remove(&t->index, change.id);
    if (effect.kind == UPDATES) {
        update_row(t, p, effect.to, after, arena, &change);
        step.after = after;
    }
    if (change.id.len > DRS_ID_BYTES_MAX ||
        (effect.kind == UPDATES && same_values(step.before, after, t->n_columns))) {
        return copy_instead(s, t, "a new key is too long, or only has more spaces", err);
    }
    if (effect.kind == UPDATES) {
        index_put(t, change.id, after, arena);
    }
    s->feed.read.index++;
    int rc = drs_feed_add(&s->feed, &change, err);
    return rc == 0 && t->is_parent ? propagate(s, &step, err) : rc;
}

static int change_children(struct my_source *s, struct my_table *t, const struct my_parent *p,
                           struct effect effect, const struct step *cause,
                           struct chassis_arena *arena, struct chassis_error *err)
{
    struct chassis_view key = key_of(t, p, effect.from, arena);
    size_t k = (size_t)(p - t->parents);
    struct my_indexed_row found;
    int rc = key.len != 0 && t->index_state == MY_INDEX_NONE ? build_index(s, t, err) : 0;
    if (rc != 0 || key.len == 0) {
        return rc;
    }
    if (t->index_state == MY_INDEX_TOO_LARGE) {
        return copy_instead(s, t, "an index of its keys needs more than 256 MiB", err);
    }
    if (t->incomplete && t->is_parent) {
        return copy_instead(s, t, "some of its rows or keys cannot be read", err);
    }
    if (chassis_view_eq(key, IRREGULAR) || my_row_index_find(&t->index, k, IRREGULAR, &found)) {
        return copy_instead(s, t, "its keys are not ASCII, and their collation is not binary", err);
    }
    while (rc == 0 && my_is_current(s, t) && my_row_index_find(&t->index, k, key, &found)) {
        struct chassis_arena own;
        chassis_arena_init(&own, NULL, 0, 0);
        rc = change_child(s, t, p, effect, cause, found, &own, err);
        chassis_arena_fini(&own);
    }
    return rc;
}

/* While the log is read over rows that may be newer, a deletion can be repeated as long as it goes
 * no further: a row that it takes wrongly comes again with a later event. Nothing else can. */
static bool is_repeatable(const struct my_table *t, const struct step *step)
{
    return step->event->after == NULL && !t->is_parent;
}

static int follow_key(struct my_source *s, struct my_table *t, const struct my_parent *p,
                      const struct step *step, struct chassis_arena *arena,
                      struct chassis_error *err)
{
    struct effect effect = effect_of(s, p, step, arena);
    if (effect.kind == UNAFFECTED) {
        return 0;
    }
    t->touched = true;
    if (step->event->prepared || !my_is_current(s, t)) {
        return 0;
    }
    const char *obstacle = my_cascade_obstacle(t, p, arena);
    if (obstacle != NULL) {
        return copy_instead(s, t, obstacle, err);
    }
    if (p >= t->parents + t->n_own) { /* the rows of the table in between lead on, if it has them */
        return my_is_current(s, p->child_table)
                   ? 0
                   : my_set_altered(s, t, "a foreign key cascades through a table that is copied",
                                    err);
    }
    if (effect.kind == UNKNOWN || step->depth > DEPTH_MAX) {
        return copy_instead(s, t, "the key of the parent cannot be read in the log", err);
    }
    if ((s->repeats || s->feed.read.offset < t->consistent) && !is_repeatable(t, step)) {
        return my_set_altered(s, t, "a foreign key cascades while the log is repeated", err);
    }
    return change_children(s, t, p, effect, step, arena, err);
}

/* The tables' own keys come first, so it is known which tables in between have to be copied. */
static int propagate(struct my_source *s, const struct step *step, struct chassis_error *err)
{
    struct chassis_arena arena;
    int rc = 0;
    chassis_arena_init(&arena, NULL, 0, 0);
    for (int pass = 0; pass < 2; pass++) {
        for (struct my_table *t = s->catalog.tables; t < s->catalog.tables + s->catalog.n; t++) {
            size_t end = pass == 0 ? t->n_own : t->n_parents;
            for (size_t i = pass == 0 ? 0 : t->n_own; rc == 0 && i < end; i++) {
                rc = follow_key(s, t, &t->parents[i], step, &arena, err);
            }
        }
    }
    chassis_arena_fini(&arena);
    return rc;
}

int my_cascade(struct my_source *s, const struct my_row_event *event, struct chassis_error *err)
{
    return propagate(s, &(struct step){.event = event}, err);
}
