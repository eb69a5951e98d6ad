#include "replica/schema.h"

#include "base/assert.h"
#include "store/seal.h"

static int apply_published(struct replica_change *change, const void *command)
{
    const struct replica_published *published = command;
    replica_change_set_counter(change, REPLICA_COUNTER_PUBLISHED, published->value);
    return 0;
}

const struct replica_command *replica_schema_command(const struct replica_schema *schema,
                                                     uint8_t id)
{
    static const struct replica_command own = {&replica_published_layout, .apply = apply_published};
    if (id == own.layout->id) {
        return &own;
    }
    for (unsigned i = 0; schema->commands[i] != NULL; i++) {
        for (const struct replica_command *c = schema->commands[i]; c->layout != NULL; c++) {
            if (c->layout->id == id) {
                return c;
            }
        }
    }
    return NULL;
}

static uint32_t newer(uint32_t version, const struct record_layout *layout)
{
    return layout != NULL && record_version(layout) > version ? record_version(layout) : version;
}

uint32_t replica_schema_version(const struct replica_schema *schema)
{
    uint32_t version = schema->version;
    for (unsigned i = 0; schema->tables[i] != NULL; i++) {
        if (schema->tables[i]->number != i) {
            CHASSIS_PANIC("table '%s' has number %u but place %u in the schema: list the tables by "
                          "number, from 0 and without gaps",
                          schema->tables[i]->name, schema->tables[i]->number, i);
        }
        version = schema->tables[i]->since > version ? schema->tables[i]->since : version;
        version = newer(newer(version, schema->tables[i]->layout), schema->tables[i]->prefixed);
    }
    CHASSIS_ASSERT(schema->meta != NULL && schema->tables[schema->meta->number] == schema->meta);
    for (unsigned i = 0; schema->commands[i] != NULL; i++) {
        for (const struct replica_command *c = schema->commands[i]; c->layout != NULL; c++) {
            CHASSIS_ASSERT(c->layout->id != 0 &&
                           replica_schema_command(schema, c->layout->id) == c);
            version = newer(newer(version, c->layout), c->result);
        }
    }
    return version;
}

unsigned replica_schema_names(const struct replica_schema *schema,
                              const char *ret_names[REPLICA_TABLES_MAX])
{
    unsigned n = 0;
    for (; schema->tables[n] != NULL; n++) {
        ret_names[n] = schema->tables[n]->name;
    }
    return n;
}

int replica_apply(const struct replica_schema *schema, struct chassis_txn *txn,
                  const struct chassis_entry *entry, struct chassis_buf *ret_result)
{
    uint8_t id = record_id(entry->command);
    const struct replica_command *c = replica_schema_command(schema, id);
    struct chassis_error err = {0};
    struct replica_change change;
    union record_any command;
    int r;
    replica_change_begin(&change, txn, schema->meta, entry, ret_result);
    change.undoable = !schema->checks_first && entry->level >= REPLICA_LEVEL_UNDO;
    if (c == NULL) {
        /* Only nodes encode commands, so a newer build applies this one. No build has number 0. */
        r = replica_change_refuse(&change, id != 0 ? CHASSIS_BAD_VERSION : CHASSIS_MALFORMED,
                                  "this build of %s has no command %u: upgrade it", schema->name,
                                  id);
    } else if (record_decode(c->layout, entry->command, &change.arena, &command, &err) != 0) {
        r = replica_change_refuse(&change, err.code, "%s", err.text);
    } else {
        change.data = schema->data;
        change.result_layout = c->result;
        r = c->apply(&change, &command);
    }
    if (change.bad_key != NULL) {
        r = replica_change_refuse(&change, CHASSIS_INVALID_ARGUMENT,
                                  "a key of table '%s' must have 1 to %d bytes",
                                  change.bad_key->name, CHASSIS_STORE_KEY_MAX);
        change.bad_key = NULL; /* the revision may have to be stored */
    }
    if (r != 0 && change.undoable) {
        replica_change_undo(&change);
    }
    if (r != 0 && change.written) { /* the same on all nodes, so they go on */
        chassis_buf_printf(ret_result, "; but the command had written already, and that stays: its "
                                       "apply function must check before it writes");
        r = CHASSIS_INTERNAL;
    } else if (r != 0) {
        change.changed = false;
    }
    replica_change_end(&change);
    return r;
}

int replica_verify(const struct replica_schema *schema, struct chassis_store *store,
                   const char *name, void (*fault)(const char *text, void *data), void *data,
                   struct chassis_error *err)
{
    struct chassis_txn *txn;
    int r = chassis_store_begin(store, false, &txn, err);
    if (r != 0) {
        return r;
    }
    for (unsigned i = 0; r == 0 && schema->tables[i] != NULL; i++) {
        struct replica_scan s = replica_scan_begin(txn, schema->tables[i], chassis_view(NULL, 0));
        for (; s.more; replica_scan_next(&s)) {
            union record_any record;
            struct chassis_arena arena;
            struct chassis_error why = {0};
            chassis_arena_init(&arena, NULL, 0, 0);
            int rc = chassis_seal_matches(i, s.key, s.value)
                         ? replica_store_decode(s.table, s.key, s.value, &arena, &record, &why)
                         : chassis_seal_error(s.table->name, s.key, &why);
            if (rc != 0) {
                chassis_error_wrap(&why, "%s", name);
                fault(chassis_error_text(&why), data);
            }
            chassis_arena_fini(&arena);
        }
        r = replica_scan_end(&s, 0, err);
    }
    chassis_txn_abort(txn);
    if (r != 0) {
        chassis_error_wrap(err, "%s", name);
    }
    return r;
}

/* --- histories --- */

void replica_history_append(struct replica_change *change, const struct replica_history *history,
                            const void *record)
{
    const struct replica_table *table = history->table;
    struct replica_key key;
    replica_key_position(&key, replica_change_next(change));
    replica_change_append(change, table, replica_key_view(&key), record);
    if (history->keep == 0) {
        return;
    }
    uint64_t n = replica_change_counter(change, table->name);
    if (n < history->keep) {
        replica_change_set_counter(change, table->name, n + 1);
    } else if (replica_change_seek(change, table, chassis_view(NULL, 0), &key)) {
        replica_change_del(change, table, replica_key_view(&key));
    }
}

static int own_floor(const struct replica_schema *schema, const struct replica_history *history,
                     struct chassis_txn *txn, uint64_t *ret_floor, struct chassis_error *err)
{
    if (history->floor != NULL) {
        return replica_store_counter(txn, schema->meta, history->floor, ret_floor, err);
    }
    *ret_floor = 0;
    if (history->keep == 0 || chassis_txn_count(txn, history->table->number) < history->keep) {
        return 0;
    }
    struct replica_scan s = replica_scan_begin(txn, history->table, chassis_view(NULL, 0));
    *ret_floor = s.more ? replica_position_of(s.key).revision : 0;
    return replica_scan_end(&s, 0, err);
}

int replica_history_floor(const struct replica_schema *schema,
                          const struct replica_history *history, struct chassis_txn *txn,
                          uint64_t *ret_floor, struct chassis_error *err)
{
    uint64_t floor = 0, jump = 0;
    int r = own_floor(schema, history, txn, &floor, err);
    r = r == 0 ? replica_store_counter(txn, schema->meta, REPLICA_COUNTER_JUMP, &jump, err) : r;
    *ret_floor = jump > floor ? jump : floor;
    return r;
}

/* The scan with the smallest key. NULL at the end, and after a failure: no row may be skipped. */
static struct replica_scan *earliest(struct replica_scan *scans, unsigned n)
{
    struct replica_scan *first = NULL;
    for (struct replica_scan *s = scans; s < scans + n; s++) {
        if (!s->more && s->status != CHASSIS_NOT_FOUND) {
            return NULL;
        }
        if (s->more && (first == NULL || chassis_view_cmp(s->key, first->key) < 0)) {
            first = s;
        }
    }
    return first;
}

int replica_history_each(const struct replica_schema *schema, struct chassis_txn *txn,
                         struct replica_position from,
                         int (*each)(const struct replica_row *row, void *data), void *data,
                         struct chassis_error *err)
{
    struct replica_scan scans[REPLICA_HISTORIES_MAX];
    unsigned n = 0;
    int r = 0;
    for (; schema->histories[n] != NULL; n++) {
        scans[n] = replica_scan_begin_at(txn, schema->histories[n]->table, from);
    }
    for (struct replica_scan *s; r == 0 && (s = earliest(scans, n)) != NULL; replica_scan_next(s)) {
        union record_any record;
        struct replica_row row = {schema->histories[s - scans], replica_position_of(s->key),
                                  &record};
        struct chassis_arena arena;
        chassis_arena_init(&arena, NULL, 0, 0);
        r = replica_store_decode(s->table, s->key, s->value, &arena, &record, err);
        r = r == 0 ? each(&row, data) : r;
        chassis_arena_fini(&arena);
    }
    for (unsigned i = 0; i < n; i++) {
        r = replica_scan_end(&scans[i], r, err);
    }
    return r > 0 ? 0 : r;
}
