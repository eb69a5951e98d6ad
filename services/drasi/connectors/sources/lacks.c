#include "drasi/connectors/sources/lacks.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/assert.h"
#include "base/hash.h"
#include "replica/store.h"

enum { TABLES_MAX = 1024, COLUMNS_MAX = 4096 };

/* Both are hashes. */
struct column_type {
    uint64_t column, type;
};

struct drs_known_table {
    uint64_t label;             /* a hash */
    bool may_have_snapshot;     /* then a filter explains an unknown row */
    bool had_rows;              /* of an earlier run, whose columns are not known */
    int64_t newest_ns;          /* Debezium repeats only events that are no newer */
    uint64_t shape;             /* the sum of the hashes of its last row's columns */
    struct chassis_buf columns; /* the hashes of all that it has had */
    uint64_t key;               /* the sum of the hashes of its key's fields, or 0 */
    struct chassis_buf types;   /* of struct column_type */
};

void drs_lacks_fini(struct drs_lacks *lacks)
{
    for (size_t i = 0; i < lacks->n_tables; i++) {
        chassis_buf_fini(&lacks->tables[i].columns);
        chassis_buf_fini(&lacks->tables[i].types);
    }
    free(lacks->tables);
}

static uint64_t hash_of(struct chassis_view text)
{
    return chassis_fnv1a(text.data, text.len);
}

struct probe {
    uint64_t source;
    struct chassis_view label;
    bool has_rows;
};

static bool note_row(void *data, const struct drs_element *node, struct chassis_arena *arena)
{
    ((struct probe *)data)->has_rows = true;
    return false;
}

static int find_row(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct probe *p = data;
    uint64_t next = 0;
    return drs_read_nodes(txn, p->source, p->label, SIZE_MAX, &next, note_row, p, err);
}

/* Gives NULL if there are too many. The rows that an earlier run has stored may be of a snapshot. */
static int find_table(struct drs_lacks *lacks, const char *label,
                      struct drs_known_table **ret_table, struct chassis_error *err)
{
    struct drs_connector *c = lacks->feed->connector;
    struct probe probe = {c->spec.id, .label = chassis_view_str(label)};
    uint64_t hash = hash_of(probe.label);
    size_t i = 0;
    while (i < lacks->n_tables && lacks->tables[i].label != hash) {
        i++;
    }
    if (lacks->tables == NULL) {
        lacks->tables = chassis_base_zalloc(TABLES_MAX * sizeof *lacks->tables);
    }
    if (i == lacks->n_tables && i < TABLES_MAX) {
        if (!lacks->feed->loading) {
            CHASSIS_TRY(replica_store_read(c->consensus, find_row, &probe, err));
        }
        lacks->tables[lacks->n_tables++] = (struct drs_known_table){
            hash, .may_have_snapshot = probe.has_rows, .had_rows = probe.has_rows};
    }
    *ret_table = i < TABLES_MAX ? &lacks->tables[i] : NULL;
    return 0;
}

/* --- columns --- */

/* False if the table has had it before. */
static bool add_column(struct drs_known_table *table, struct chassis_view name)
{
    uint64_t hash = hash_of(name);
    for (size_t at = 0; at < table->columns.len; at += sizeof hash) {
        if (chassis_get_le64(table->columns.data + at) == hash) {
            return false;
        }
    }
    if (table->columns.len == COLUMNS_MAX * sizeof hash) {
        return false;
    }
    chassis_buf_append_le64(&table->columns, hash);
    return true;
}

static void warn_of_column(struct drs_feed *feed, const char *label, struct chassis_view column)
{
    if (drs_feed_note_omission(feed, (struct drs_omission){chassis_view_str(label), column})) {
        drs_connector_warn_of_label(feed->connector, chassis_view_str(label),
                                    "table '%s' has the new column '%.*s', and older rows may lack "
                                    "its values: " DRS_LACKS_REMEDY,
                                    label, CHASSIS_VIEW_ARG(column));
    }
}

struct suspects {
    struct chassis_view id; /* of the row that changes */
    struct chassis_view *columns;
    size_t n;
    bool has_others;
};

static bool clear_suspects(void *data, const struct drs_element *node, struct chassis_arena *arena)
{
    struct suspects *s = data;
    s->has_others = s->has_others || !chassis_view_eq(node->id, s->id);
    for (size_t i = s->n; i-- > 0;) {
        if (drs_map_get(node->properties, s->columns[i]).type != DRS_NULL) {
            s->columns[i] = s->columns[--s->n];
        }
    }
    return s->n != 0;
}

/* Whether the event shows that the column had a value in the rows that are stored. */
static bool had_value(const struct drs_envelope_facts *facts, struct chassis_view column)
{
    if (facts->before.count == facts->after.count) {
        return drs_map_get(facts->before, column).type != DRS_NULL;
    }
    struct drs_value schema = drs_map_get(facts->schemas, column);
    struct drs_value optional = drs_value_get(schema, "optional");
    return drs_value_get(schema, "default").type != DRS_NULL ||
           (optional.type == DRS_BOOLEAN && !drs_is_true(optional));
}

/* At a table's first event after a start. Stored rows have no nulls, so a column that none of them has
 * is new only if it must have had values. As a rule, the first row ends the search. */
static int compare_stored_rows(struct drs_feed *feed, const struct drs_feed_change *change,
                               const struct drs_envelope_facts *facts, struct chassis_error *err)
{
    struct drs_map row = change->properties;
    struct suspects s = {change->id,
                         .columns = chassis_base_alloc((row.count + 1) * sizeof *s.columns)};
    for (size_t i = 0; i < row.count; i++) {
        if (row.entries[i].value.type != DRS_NULL && had_value(facts, row.entries[i].key)) {
            s.columns[s.n++] = row.entries[i].key;
        }
    }
    int rc = s.n != 0 ? drs_feed_scan(feed, change->label, clear_suspects, &s, err) : 0;
    for (size_t i = 0; rc == 0 && s.has_others && i < s.n; i++) {
        warn_of_column(feed, change->label, s.columns[i]);
    }
    free(s.columns);
    return rc;
}

/* A column without a default is null in older rows, which is what queries see. The first row with the
 * column tells that, best by what it was before its update. */
static void compare_columns(struct drs_lacks *lacks, struct drs_known_table *table,
                            const char *label, const struct drs_envelope_facts *facts, bool is_news)
{
    uint64_t shape = 0;
    for (size_t i = 0; i < facts->after.count; i++) {
        shape += hash_of(facts->after.entries[i].key);
    }
    bool has_older_rows = table->columns.len != 0;
    struct drs_map sample =
        facts->before.count == facts->after.count ? facts->before : facts->after;
    for (size_t i = 0; shape != table->shape && i < facts->after.count; i++) {
        struct chassis_view name = facts->after.entries[i].key;
        if (add_column(table, name) && has_older_rows && is_news &&
            drs_map_get(sample, name).type != DRS_NULL) {
            warn_of_column(lacks->feed, label, name);
        }
    }
    table->shape = shape;
}

/* --- changed definitions --- */

/* Integers of all widths count as one type, because widening a column keeps its values. */
static uint64_t hash_type(struct drs_value schema)
{
    struct drs_value parts[] = {drs_value_get(schema, "type"), drs_value_get(schema, "name"),
                                drs_value_get(drs_value_get(schema, "parameters"), "scale")};
    uint64_t hash = 0;
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        struct chassis_view text = parts[i].type == DRS_TEXT ? parts[i].text : chassis_view_str("");
        struct chassis_view integer = chassis_view_str("int");
        hash = 31 * hash + hash_of(chassis_view_starts_with(text, integer) ? integer : text);
    }
    return hash;
}

/* Adds the column with this type if it is new. NULL if there are too many. The search begins at
 * `likely`, where the column is as long as the table keeps its columns. */
static struct column_type *find_type(struct drs_known_table *table, struct column_type wanted,
                                     size_t likely)
{
    size_t n = table->types.len / sizeof wanted;
    for (size_t i = 0; i < n; i++) {
        struct column_type *known = (struct column_type *)table->types.data + (likely + i) % n;
        if (known->column == wanted.column) {
            return known;
        }
    }
    if (n == COLUMNS_MAX) {
        return NULL;
    }
    chassis_buf_append(&table->types, &wanted, sizeof wanted);
    return (struct column_type *)table->types.data + n;
}

/* Debezium sends nothing for the values that a change of type rewrites. */
static void compare_types(struct drs_feed *feed, struct drs_known_table *table, const char *label,
                          struct drs_map schemas, bool is_news)
{
    for (size_t i = 0; i < schemas.count; i++) {
        struct chassis_view name = schemas.entries[i].key;
        struct column_type sent = {hash_of(name), hash_type(schemas.entries[i].value)};
        struct column_type *known = find_type(table, sent, i);
        if (known == NULL || known->type == sent.type || !is_news) {
            continue;
        }
        known->type = sent.type;
        if (drs_feed_note_omission(feed, (struct drs_omission){chassis_view_str(label), name})) {
            drs_connector_warn_of_label(feed->connector, chassis_view_str(label),
                                        "column '%.*s' of '%s' has another type, and older rows "
                                        "may keep their former values: " DRS_LACKS_REMEDY,
                                        CHASSIS_VIEW_ARG(name), label);
        }
    }
}

/* Other fields give other ids, so no event finds the rows that are stored. */
static void compare_key(struct drs_feed *feed, struct drs_known_table *table, const char *label,
                        struct drs_map key, bool is_news)
{
    uint64_t sent = 0;
    for (size_t i = 0; i < key.count; i++) {
        sent += hash_of(key.entries[i].key);
    }
    table->key = table->key != 0 ? table->key : sent;
    if (sent == 0 || sent == table->key || !is_news) {
        return;
    }
    table->key = sent;
    if (drs_feed_note_omission(feed, (struct drs_omission){.label = chassis_view_str(label)})) {
        drs_connector_warn_of_label(feed->connector, chassis_view_str(label),
                                    "the key of '%s' has other columns, so changes miss its older "
                                    "rows: " DRS_LACKS_REMEDY,
                                    label);
    }
}

/* --- rows --- */

int drs_lacks_observe(struct drs_lacks *lacks, const struct drs_feed_change *change,
                      const struct drs_envelope_facts *facts, struct chassis_error *err)
{
    struct drs_known_table *table = NULL;
    CHASSIS_TRY(find_table(lacks, change->label, &table, err));
    if (table == NULL) {
        return 0;
    }
    bool is_news = change->time_ns > table->newest_ns && !facts->is_read;
    table->newest_ns = MAX(table->newest_ns, change->time_ns);
    table->may_have_snapshot = table->may_have_snapshot || facts->is_read || change->truncate;
    if (change->truncate || facts->snapshot != DRS_SNAPSHOT_NONE) { /* it replaces the older rows */
        chassis_buf_clear(&table->types);
        table->key = 0;
    }
    if (change->truncate) {
        chassis_buf_clear(&table->columns);
        table->shape = 0;
        table->had_rows = false;
        return 0;
    }
    compare_key(lacks->feed, table, change->label, facts->key, is_news);
    compare_types(lacks->feed, table, change->label, facts->schemas, is_news);
    if (facts->after.count != 0 && table->columns.len == 0 && table->had_rows && is_news) {
        CHASSIS_TRY(compare_stored_rows(lacks->feed, change, facts, err));
    }
    if (facts->after.count != 0) {
        compare_columns(lacks, table, change->label, facts, is_news);
    }
    return is_news && change->op != DRS_INSERT && change->problem == NULL &&
           !table->may_have_snapshot && (lacks->has_history || change->time_ns > lacks->start_ns);
}

void drs_lacks_warn_of_rows(struct drs_lacks *lacks, const struct drs_feed_change *change)
{
    struct chassis_view label = chassis_view_str(change->label);
    if (drs_feed_note_omission(lacks->feed, (struct drs_omission){.label = label})) {
        drs_connector_warn_of_label(
            lacks->feed->connector, label,
            "table '%s' has had no snapshot, as when it is added to a running connector, and a row "
            "was %s that never came: " DRS_LACKS_REMEDY,
            change->label, change->op == DRS_DELETE ? "deleted" : "updated");
    }
}
