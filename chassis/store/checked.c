#include "store/checked.h"

#include <stdlib.h>

#include "store/checked_internal.h"
#include "store/key_order.h"
#include "store/store.h"

enum { TOTALS_LEN = 8 + 4 };

static struct checked_store *store_of(struct chassis_store *store)
{
    return (struct checked_store *)store;
}
static struct checked_txn *txn_of(struct chassis_txn *txn)
{
    return (struct checked_txn *)txn;
}

/* --- verifying --- */

static int report(struct checked_store *s, const struct chassis_error *found)
{
    if (s->opening != NULL) {
        *s->opening = *found;
    } else if (s->o.damaged != NULL) {
        s->o.damaged(s->o.data, chassis_error_text(found));
    }
    return CHASSIS_CORRUPT;
}

int checked_damaged(struct checked_txn *t, unsigned table, const char *what)
{
    struct chassis_error found = {0};
    chassis_error_set(&found, CHASSIS_CORRUPT, "table '%s' is damaged: %s",
                      t->base.store->tables[table], what);
    return report(checked_store_of(t), &found);
}

/* An engine that meets nonsense may also take it for a bug of its own. */
int checked_status(struct checked_txn *t, unsigned table, int rc)
{
    return rc == CHASSIS_CORRUPT || rc == CHASSIS_INTERNAL
               ? checked_damaged(t, table, "its pages contradict each other")
               : rc;
}

static bool is_sealed(const struct checked_store *s, unsigned table)
{
    return table < s->o.n_sealed || s->o.adds_seals;
}

/* Of a value as the engine has it. */
static uint32_t checksum_of(const struct checked_store *s, unsigned table, struct chassis_view key,
                            struct chassis_view value)
{
    return is_sealed(s, table) && value.len >= CHASSIS_SEAL_LEN
               ? chassis_get_le32(value.data + value.len - CHASSIS_SEAL_LEN)
               : chassis_seal_of(table, key, value);
}

static __attribute__((noinline)) int broken_seal(struct checked_store *s, unsigned table,
                                                 struct chassis_view key)
{
    struct chassis_error found = {0};
    chassis_seal_error(s->base.tables[table], key, &found);
    return report(s, &found);
}

void checked_accept(const struct checked_store *s, unsigned table, struct checked_record *r)
{
    r->checksum = checksum_of(s, table, r->key, r->value);
    if (table >= s->o.n_sealed && s->o.adds_seals) {
        r->value.len -= CHASSIS_SEAL_LEN;
    }
}

int checked_verify(struct checked_txn *t, unsigned table, struct checked_record *r)
{
    struct checked_store *s = checked_store_of(t);
    if (r->key.len > CHASSIS_STORE_KEY_MAX ||
        (is_sealed(s, table) && !chassis_seal_matches(table, r->key, r->value))) {
        return broken_seal(s, table, r->key);
    }
    checked_accept(s, table, r);
    return 0;
}

/* Puts a key that is known to have a record, or none. A search that is misled would add a second one,
 * and a damaged key that has become the new one would be overwritten unnoticed. */
static int put_known(struct checked_txn *t, unsigned table, struct chassis_view key,
                     struct chassis_view value, bool present)
{
    uint64_t expected = chassis_txn_count(t->engine, table) + !present;
    int rc = chassis_txn_put(t->engine, table, key, value);
    return rc == 0 && chassis_txn_count(t->engine, table) != expected ? CHASSIS_CORRUPT : rc;
}

/* --- the summary --- */

static struct chassis_view summary_key(void)
{
    return chassis_view("\0", 1);
}

static size_t summary_len(const struct checked_store *s)
{
    return s->base.n_tables * (size_t)TOTALS_LEN + CHASSIS_SEAL_LEN;
}

int checked_totals(struct checked_txn *t, unsigned table, struct checked_totals *ret_totals)
{
    struct checked_store *s = checked_store_of(t);
    unsigned last = s->base.n_tables - 1;
    struct chassis_view row;
    if (t->base.write) {
        *ret_totals = s->tables[table].totals;
        return 0;
    }
    int rc = chassis_txn_get(t->engine, last, summary_key(), &row);
    if (rc == CHASSIS_NOT_FOUND && t->summarized) {
        return checked_damaged(t, last, "the summary is missing");
    }
    if (rc != 0) {
        return checked_status(t, last, rc);
    }
    if (row.len != summary_len(s) || !chassis_seal_matches(last, summary_key(), row)) {
        return checked_damaged(t, last, "the summary has a wrong checksum");
    }
    const uint8_t *totals = row.data + (size_t)table * TOTALS_LEN;
    *ret_totals = (struct checked_totals){chassis_get_le64(totals), chassis_get_le32(totals + 8)};
    return 0;
}

uint64_t chassis_checked_totals(struct chassis_store *store, unsigned table, uint32_t *ret_sum)
{
    const struct checked_totals *totals = &store_of(store)->tables[table].totals;
    *ret_sum = totals->sum;
    return totals->records;
}

static int put_summary(struct checked_txn *t)
{
    struct checked_store *s = checked_store_of(t);
    unsigned last = s->base.n_tables - 1;
    chassis_buf_clear(&s->scratch);
    for (unsigned i = 0; i <= last; i++) {
        chassis_buf_append_le64(&s->scratch, s->tables[i].totals.records);
        chassis_buf_append_le32(&s->scratch, s->tables[i].totals.sum);
    }
    chassis_seal_append(last, summary_key(), &s->scratch);
    struct chassis_view row = chassis_buf_view(&s->scratch);
    return checked_status(t, last,
                          t->summarized ? put_known(t, last, summary_key(), row, true)
                                        : chassis_txn_put(t->engine, last, summary_key(), row));
}

/* --- transactions --- */

static int begin_engine(struct checked_store *s, bool write, struct chassis_txn **ret_txn,
                        struct chassis_error *err)
{
    struct chassis_txn *engine;
    bool summarized = atomic_load(&s->summarized); /* before the snapshot is taken */
    int rc = chassis_store_begin(s->engine, write, &engine, err);
    if (rc != 0) {
        return rc;
    }
    struct checked_txn *t = chassis_base_alloc(sizeof *t);
    *t =
        (struct checked_txn){.base = {&s->base, write}, .engine = engine, .summarized = summarized};
    *ret_txn = &t->base;
    return 0;
}

static int checked_begin(struct chassis_store *store, bool write, struct chassis_txn **ret_txn,
                         struct chassis_error *err)
{
    struct checked_store *s = store_of(store);
    if (!write && s->o.stopped != NULL && atomic_load(s->o.stopped)) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE,
                                 "the store of this node is damaged: ask another node");
    }
    return begin_engine(s, write, ret_txn, err);
}

void chassis_checked_resume(struct chassis_txn *txn)
{
    struct checked_store *s = checked_store_of(txn_of(txn));
    CHASSIS_ASSERT(txn->write);
    txn_of(txn)->read_from = NULL;
    for (struct checked_table *k = s->tables; k < s->tables + s->base.n_tables; k++) {
        k->recent.len = 0;
    }
}

static void close_miss_cursors(struct checked_store *s)
{
    for (struct checked_table *k = s->tables; k < s->tables + s->base.n_tables; k++) {
        chassis_cursor_close(k->cursor);
        k->cursor = NULL;
    }
}

static void end_writing(struct checked_store *s, bool committed)
{
    for (struct checked_table *k = s->tables; k < s->tables + s->base.n_tables; k++) {
        k->recent.len = 0;
        if (committed) {
            k->committed = k->totals;
        } else {
            k->totals = k->committed;
            k->bounded = false;
            k->above.len = 0;
        }
    }
}

/* It closes open cursors, which a node that is abandoned in the middle of a command may have. */
static void checked_abort(struct chassis_txn *txn)
{
    struct checked_txn *t = txn_of(txn);
    while (t->cursors != NULL) {
        checked_cursor_close((struct chassis_cursor *)t->cursors);
    }
    if (txn->write) {
        close_miss_cursors(checked_store_of(t));
        end_writing(checked_store_of(t), false);
    }
    chassis_txn_abort(t->engine);
    free(t);
}

static int checked_commit(struct chassis_txn *txn, struct chassis_error *err)
{
    struct checked_txn *t = txn_of(txn);
    int rc = t->changes != 0 ? put_summary(t) : 0;
    if (rc != 0 || !txn->write) {
        checked_abort(txn);
        return rc != 0 ? chassis_error_code(err, rc, "commit a transaction") : 0;
    }
    close_miss_cursors(checked_store_of(t));
    rc = chassis_txn_commit(t->engine, err);
    end_writing(checked_store_of(t), rc == 0);
    if (rc == 0 && t->changes != 0) {
        atomic_store(&checked_store_of(t)->summarized, true);
    }
    free(t);
    return rc;
}

/* --- reading --- */

static bool beyond_bound(const struct checked_table *k, struct chassis_view key)
{
    return k->bounded && store_key_order(key, checked_key_view(&k->bound)) > 0;
}

static bool in_gap(const struct checked_table *k, struct chassis_view key)
{
    return k->above.len != 0 && store_key_order(key, checked_key_view(&k->below)) > 0 &&
           store_key_order(key, checked_key_view(&k->above)) < 0;
}

/* Returns CHASSIS_NOT_FOUND if the engine is right that there is no such record. */
static int confirm_miss(struct checked_txn *t, unsigned table, struct chassis_view key)
{
    struct checked_table *k = &checked_store_of(t)->tables[table];
    struct chassis_cursor *own = NULL, **cursor = t->base.write ? &k->cursor : &own;
    struct chassis_view last;
    if (checked_store_of(t)->o.trusts_misses) {
        return CHASSIS_NOT_FOUND;
    }
    int rc = *cursor == NULL ? chassis_cursor_open(t->engine, table, cursor) : 0;
    if (rc != 0) {
        return checked_status(t, table, rc);
    }
    rc = checked_miss(t, *cursor, key, &last);
    if (rc == 0 && t->base.write && last.data != NULL) {
        k->bounded = true;
        checked_key_set(&k->bound, last);
    }
    chassis_cursor_close(own);
    return rc != 0 ? rc : CHASSIS_NOT_FOUND;
}

static int find(struct checked_txn *t, unsigned table, struct checked_record *r)
{
    int rc = chassis_txn_get(t->engine, table, r->key, &r->value);
    if (rc == CHASSIS_NOT_FOUND) {
        return confirm_miss(t, table, r->key);
    }
    return rc == 0 ? checked_verify(t, table, r) : checked_status(t, table, rc);
}

/* The same for the writer, which remembers the outcome. */
static int find_to_write(struct checked_txn *t, unsigned table, struct checked_record *r)
{
    struct checked_table *k = &checked_store_of(t)->tables[table];
    if (t->read_from == k && store_key_same(r->key, checked_key_view(&k->recent))) {
        r->value = t->read;
        r->checksum = k->checksum;
        return 0;
    }
    int rc = beyond_bound(k, r->key) || in_gap(k, r->key) ? CHASSIS_NOT_FOUND : find(t, table, r);
    t->read_from = rc == 0 ? k : NULL;
    t->read = r->value;
    if (rc == 0 || rc == CHASSIS_NOT_FOUND) {
        checked_key_set(&k->recent, r->key);
        k->present = rc == 0;
        k->checksum = r->checksum;
    }
    return rc;
}

static int checked_get(struct chassis_txn *txn, unsigned table, struct chassis_view key,
                       struct chassis_view *ret_value)
{
    struct checked_txn *t = txn_of(txn);
    struct checked_record r = {.key = key};
    chassis_store_check_txn(txn, table, false);
    int rc = chassis_store_check_key(key);
    if (rc != 0 || checked_is_summary(checked_store_of(t), table, key)) {
        return rc != 0 ? rc : CHASSIS_NOT_FOUND;
    }
    rc = txn->write ? find_to_write(t, table, &r) : find(t, table, &r);
    if (rc == 0) {
        *ret_value = r.value;
    }
    return rc;
}

static uint64_t checked_count(struct chassis_txn *txn, unsigned table)
{
    struct checked_txn *t = txn_of(txn);
    struct checked_totals totals;
    chassis_store_check_txn(txn, table, false);
    return checked_totals(t, table, &totals) == 0 ? totals.records
                                                  : chassis_txn_count(t->engine, table);
}

/* --- writing --- */

/* Makes `key` the recent one of its table. */
static int prepare_write(struct checked_txn *t, unsigned table, struct chassis_view key)
{
    chassis_store_check_txn(&t->base, table, true);
    int rc = chassis_store_check_key(key);
    if (rc != 0 ||
        store_key_same(key, checked_key_view(&checked_store_of(t)->tables[table].recent))) {
        return rc;
    }
    rc = find_to_write(t, table, &(struct checked_record){.key = key});
    return rc == CHASSIS_NOT_FOUND ? 0 : rc;
}

/* The recent key has lost its record, if it had one. */
static void count_removal(struct checked_txn *t, struct checked_table *k)
{
    t->changes++;
    if (k->present) {
        k->totals.records--;
        k->totals.sum -= k->checksum;
    }
    k->present = false;
}

/* A key that fell into the known gap is in its place if it follows the gap's lower end. Then the
 * rest of the gap is known again. `above_len` is what `above` had in that case, else 0. */
static int confirm_insertion(struct checked_txn *t, unsigned table, size_t above_len)
{
    struct checked_table *k = &checked_store_of(t)->tables[table];
    int rc = k->cursor == NULL ? chassis_cursor_open(t->engine, table, &k->cursor) : 0;
    if (rc != 0) {
        return checked_status(t, table, rc);
    }
    struct chassis_view key = checked_key_view(&k->recent), above;
    rc = above_len != 0 ? checked_follows(t, k->cursor, key, checked_key_view(&k->below))
                        : CHASSIS_NOT_FOUND;
    if (rc == 0) {
        checked_key_set(&k->below, key);
        k->above.len = above_len;
    }
    if (rc != CHASSIS_NOT_FOUND) {
        return rc;
    }
    rc = checked_insertion(t, k->cursor, key, &above);
    if (rc == 0) {
        checked_key_set(&k->below, key);
        checked_key_set(&k->above, above);
    }
    return rc;
}

static int write_record(struct checked_txn *t, unsigned table, struct chassis_view key,
                        struct chassis_view value, bool append)
{
    struct checked_store *s = checked_store_of(t);
    if (checked_is_summary(s, table, key)) {
        return 0; /* from a checkpoint of a build that took it for a record */
    }
    int rc = prepare_write(t, table, key);
    if (rc != 0) {
        return rc;
    }
    if (table >= s->o.n_sealed && s->o.adds_seals) {
        chassis_buf_clear(&s->scratch);
        chassis_buf_append_view(&s->scratch, value);
        chassis_seal_append(table, key, &s->scratch);
        value = chassis_buf_view(&s->scratch);
    }
    /* The write may invalidate `key` and `value`. */
    struct checked_table *k = &s->tables[table];
    uint32_t checksum = checksum_of(s, table, key, value);
    bool greatest = beyond_bound(k, key);
    t->read_from = NULL;
    size_t above_len = !k->present && in_gap(k, key) ? k->above.len : 0;
    if (above_len != 0) {
        k->above.len = 0;
    }
    if (append || greatest) {
        rc = chassis_txn_append(t->engine, table, key, value);
    } else {
        rc = put_known(t, table, key, value, k->present);
    }
    if (rc == CHASSIS_INVALID_ARGUMENT && greatest) {
        return checked_damaged(t, table, "its last key has changed");
    }
    if (rc != 0) {
        return checked_status(t, table, rc == CHASSIS_NOT_FOUND ? CHASSIS_CORRUPT : rc);
    }
    if (greatest) {
        checked_key_set(&k->bound, checked_key_view(&k->recent));
    }
    bool inserted = !append && !greatest && !k->present;
    count_removal(t, k);
    k->present = true;
    k->checksum = checksum;
    k->totals.records++;
    k->totals.sum += checksum;
    return inserted ? confirm_insertion(t, table, above_len) : 0;
}

static int checked_put(struct chassis_txn *txn, unsigned table, struct chassis_view key,
                       struct chassis_view value)
{
    return write_record(txn_of(txn), table, key, value, false);
}

static int checked_append(struct chassis_txn *txn, unsigned table, struct chassis_view key,
                          struct chassis_view value)
{
    return write_record(txn_of(txn), table, key, value, true);
}

static int checked_del(struct chassis_txn *txn, unsigned table, struct chassis_view key)
{
    struct checked_txn *t = txn_of(txn);
    if (checked_is_summary(checked_store_of(t), table, key)) {
        return CHASSIS_NOT_FOUND;
    }
    int rc = prepare_write(t, table, key);
    struct checked_table *k = &checked_store_of(t)->tables[table];
    if (rc != 0 || !k->present) {
        return rc != 0 ? rc : CHASSIS_NOT_FOUND;
    }
    t->read_from = NULL;
    rc = chassis_txn_del(t->engine, table, key);
    if (rc != 0) {
        return checked_status(t, table, rc == CHASSIS_NOT_FOUND ? CHASSIS_CORRUPT : rc);
    }
    count_removal(t, k);
    return 0;
}

static int checked_clear(struct chassis_txn *txn, unsigned table)
{
    struct checked_txn *t = txn_of(txn);
    t->read_from = NULL;
    int rc = checked_status(t, table, chassis_txn_clear(t->engine, table));
    if (rc == 0) {
        struct checked_table *k = &checked_store_of(t)->tables[table];
        t->changes++;
        k->totals = (struct checked_totals){0};
        k->recent.len = 0;
        t->summarized = t->summarized && table + 1 != txn->store->n_tables;
    }
    return rc;
}

/* --- the store --- */

static int checked_sync(struct chassis_store *store, struct chassis_error *err)
{
    return chassis_store_sync(store_of(store)->engine, err);
}

static int checked_space(struct chassis_store *store, struct chassis_store_space *ret_space)
{
    struct chassis_store *engine = store_of(store)->engine;
    return engine->ops->space(engine, ret_space);
}

static void checked_close(struct chassis_store *store)
{
    struct checked_store *s = store_of(store);
    chassis_store_close(s->engine);
    chassis_buf_fini(&s->scratch);
    free(s->tables);
    free(s);
}

static const struct chassis_store_ops checked_ops = {
    .begin = checked_begin,
    .commit = checked_commit,
    .abort = checked_abort,
    .get = checked_get,
    .put = checked_put,
    .append = checked_append,
    .del = checked_del,
    .count = checked_count,
    .clear = checked_clear,
    .cursor_open = checked_cursor_open,
    .cursor_close = checked_cursor_close,
    .seek = checked_seek,
    .last = checked_last,
    .next = checked_next,
    .prev = checked_prev,
    .sync = checked_sync,
    .space = checked_space,
    .close = checked_close,
};

/* A summary of another length is of a build with more or fewer tables, and is dropped. */
static int find_summary(struct checked_store *s, struct chassis_error *err)
{
    unsigned last = s->base.n_tables - 1;
    struct chassis_txn *txn;
    struct chassis_view row;
    int rc = chassis_store_begin(s->engine, true, &txn, err);
    if (rc != 0) {
        return rc;
    }
    bool found = chassis_txn_get(txn, last, summary_key(), &row) == 0;
    atomic_store(&s->summarized, found && row.len == summary_len(s));
    if (found && row.len != summary_len(s) && chassis_txn_del(txn, last, summary_key()) == 0) {
        return chassis_txn_commit(txn, err);
    }
    chassis_txn_abort(txn);
    return 0;
}

static int walk_tables(struct checked_store *s, struct chassis_error *err)
{
    struct chassis_error found = {0};
    struct chassis_txn *txn;
    int rc = begin_engine(s, false, &txn, err);
    if (rc != 0) {
        return rc;
    }
    s->opening = &found;
    for (unsigned i = 0; rc == 0 && i < s->base.n_tables; i++) {
        rc = checked_walk(txn_of(txn), i, &s->tables[i].committed);
        s->tables[i].totals = s->tables[i].committed;
    }
    s->opening = NULL;
    checked_abort(txn);
    if (found.code != 0) {
        return chassis_error_set(err, found.code, "%s", found.text);
    }
    return rc != 0 ? chassis_error_code(err, rc, "read the store") : 0;
}

int chassis_checked_open(struct chassis_store *engine,
                         const struct chassis_checked_options *options,
                         struct chassis_store **ret_store, struct chassis_error *err)
{
    CHASSIS_ASSERT(options->n_sealed <= engine->n_tables && engine->n_tables != 0);
    struct checked_store *s = chassis_base_zalloc(sizeof *s);
    s->base = (struct chassis_store){&checked_ops, engine->tables, engine->n_tables};
    s->engine = engine;
    s->o = *options;
    s->tables = chassis_base_zalloc(engine->n_tables * sizeof *s->tables);
    int rc = find_summary(s, err);
    if (rc == 0) {
        rc = walk_tables(s, err);
    }
    if (rc != 0) {
        checked_close(&s->base);
        return rc;
    }
    *ret_store = &s->base;
    return 0;
}

struct chassis_store *chassis_checked_engine(struct chassis_store *store)
{
    return ((struct checked_store *)store)->engine;
}
