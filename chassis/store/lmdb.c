/* LMDB as a repository: one environment, one named database per table.
 *
 * MDB_NOTLS lets a read transaction move between threads with its executor. Finished read
 * transactions are reset and kept, because renewing one does not lock the reader table. Without
 * `sync` a commit survives kill -9 but not a power loss. A journal must then provide durability. */
#include <errno.h>
#include <lmdb.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "base/fault.h"
#include "os/disk.h"
#include "store/lmdb_env.h"
#include "store/lmdb_pages.h"
#include "store/lmdb_writer.h"
#include "store/shrink.h"
#include "store/store.h"

enum { READERS_KEPT = 32, FULL_DISK_BYTES = 1 << 20 };

/* What a write transaction keeps for each table. */
struct lmdb_table {
    struct chassis_lmdb_writer writer;
    struct lmdb_leaves leaves;
};

struct lmdb_txn {
    struct chassis_txn base;
    MDB_txn *txn;
    struct lmdb_txn *next; /* in the pool */
    unsigned n_cursors;
    uint64_t changes;
    struct lmdb_paths paths;
    struct lmdb_table tables[];
};

struct lmdb_store {
    struct chassis_store base;
    struct lmdb_env env;
    pthread_mutex_t lock;
    struct lmdb_txn *idle; /* reset read transactions; under lock, like n_idle */
    unsigned n_idle;
};

struct lmdb_cursor {
    struct chassis_cursor base;
    MDB_cursor *cursor;
    enum chassis_store_place place;
    uint64_t changes;            /* the transaction's count at the last move */
    struct chassis_view current; /* the key in its page, until the next change */
    size_t key_len;              /* only in write transactions, to restore the position */
    uint8_t key[CHASSIS_STORE_KEY_MAX];
};

static struct lmdb_store *store_of(struct chassis_store *store)
{
    return (struct lmdb_store *)store;
}
static struct lmdb_txn *txn_of(struct chassis_txn *txn)
{
    return (struct lmdb_txn *)txn;
}
static struct lmdb_cursor *cursor_of(struct chassis_cursor *cursor)
{
    return (struct lmdb_cursor *)cursor;
}

/* The one place where LMDB's codes become ours. */
static int from_lmdb(int rc)
{
    switch (rc) {
    case 0:
        return 0;
    case MDB_NOTFOUND:
        return CHASSIS_NOT_FOUND;
    case MDB_MAP_FULL:
    case ENOSPC:
    case EDQUOT:
        return CHASSIS_NO_SPACE;
    case MDB_KEYEXIST: /* MDB_APPEND of a key that is not the greatest */
    case MDB_BAD_VALSIZE:
        return CHASSIS_INVALID_ARGUMENT;
    case MDB_INVALID:
    case MDB_CORRUPTED:
    case MDB_PAGE_NOTFOUND:
    case MDB_PANIC:
    case MDB_INCOMPATIBLE:
    case MDB_BAD_DBI:
        return CHASSIS_CORRUPT;
    case MDB_VERSION_MISMATCH:
        return CHASSIS_BAD_VERSION;
    case MDB_READERS_FULL:
        return CHASSIS_BUSY;
    case MDB_TXN_FULL:
        return CHASSIS_RESOURCE_EXHAUSTED;
    default:
        return rc > 0 ? -rc : CHASSIS_INTERNAL;
    }
}

/* For a call that may write pages. LMDB reports a short write, as on a full disk, as EIO. */
static int from_write(struct chassis_store *store, int rc)
{
    int fd;
    struct statvfs fs;
    bool is_full = rc == EIO && mdb_env_get_fd(store_of(store)->env.env, &fd) == 0 &&
                   fstatvfs(fd, &fs) == 0 && (uint64_t)fs.f_bavail * fs.f_frsize < FULL_DISK_BYTES;
    return from_lmdb(is_full ? ENOSPC : rc);
}

static MDB_val to_val(struct chassis_view view)
{
    /* LMDB does not write through what it is given. */
    return (MDB_val){view.len, (void *)(uintptr_t)view.data};
}
static struct chassis_view to_view(MDB_val val)
{
    return chassis_view(val.mv_data, val.mv_size);
}

static struct lmdb_txn *take_idle(struct lmdb_store *s)
{
    pthread_mutex_lock(&s->lock);
    struct lmdb_txn *t = s->idle;
    if (t != NULL) {
        s->idle = t->next;
        s->n_idle--;
    }
    pthread_mutex_unlock(&s->lock);
    return t;
}

static int lmdb_begin(struct chassis_store *store, bool write, struct chassis_txn **ret_txn,
                      struct chassis_error *err)
{
    struct lmdb_store *s = store_of(store);
    if (CHASSIS_FAULT("store.begin")) {
        return chassis_error_code(err, -EIO, "begin a transaction");
    }
    struct lmdb_txn *t = write ? NULL : take_idle(s);
    int rc;
    if (t != NULL) {
        rc = mdb_txn_renew(t->txn);
        if (rc != 0) {
            mdb_txn_abort(t->txn);
        }
    } else {
        t = chassis_base_zalloc(sizeof *t + (write ? store->n_tables : 0) * sizeof *t->tables);
        rc = mdb_txn_begin(s->env.env, NULL, write ? 0 : MDB_RDONLY, &t->txn);
    }
    if (rc != 0) {
        free(t);
        return chassis_error_code(err, from_lmdb(rc), "begin a %s transaction",
                                  write ? "write" : "read");
    }
    t->base = (struct chassis_txn){store, write};
    t->n_cursors = 0;
    t->changes = 0;
    t->paths.map = &s->env.map;
    t->paths.txn = t->txn;
    t->paths.used = false;
    *ret_txn = &t->base;
    return 0;
}

static void lmdb_abort(struct chassis_txn *txn)
{
    struct lmdb_txn *t = txn_of(txn);
    struct lmdb_store *s = store_of(txn->store);
    CHASSIS_ASSERT(t->n_cursors == 0);
    if (txn->write) {
        mdb_txn_abort(t->txn);
        free(t);
        return;
    }
    mdb_txn_reset(t->txn);
    pthread_mutex_lock(&s->lock);
    bool keep = s->n_idle < READERS_KEPT;
    if (keep) {
        t->next = s->idle;
        s->idle = t;
        s->n_idle++;
    }
    pthread_mutex_unlock(&s->lock);
    if (!keep) {
        mdb_txn_abort(t->txn);
        free(t);
    }
}

static int lmdb_commit(struct chassis_txn *txn, struct chassis_error *err)
{
    struct lmdb_txn *t = txn_of(txn);
    if (!txn->write) {
        lmdb_abort(txn);
        return 0;
    }
    CHASSIS_ASSERT(t->n_cursors == 0);
    if (CHASSIS_FAULT("store.commit")) {
        int injected = from_write(txn->store, EIO);
        lmdb_abort(txn);
        return chassis_error_code(err, injected, "commit a transaction");
    }
    int rc = from_write(txn->store, mdb_txn_commit(t->txn));
    free(t);
    return rc == 0 ? 0 : chassis_error_code(err, rc, "commit a transaction");
}

/* LMDB closes its cursor at the end of the transaction. */
static int open_writer(struct lmdb_txn *t, unsigned table)
{
    MDB_cursor **cursor = &t->tables[table].writer.cursor;
    return *cursor != NULL
               ? 0
               : mdb_cursor_open(t->txn, store_of(t->base.store)->env.tables[table], cursor);
}

static int find(struct lmdb_txn *t, unsigned table, struct chassis_view key, MDB_val *ret_value)
{
    MDB_val k = to_val(key);
    if (!t->base.write) {
        return mdb_get(t->txn, store_of(t->base.store)->env.tables[table], &k, ret_value);
    }
    int rc = open_writer(t, table);
    return rc != 0 ? rc : chassis_lmdb_get(&t->tables[table].writer, k, ret_value);
}

static int lmdb_get(struct chassis_txn *txn, unsigned table, struct chassis_view key,
                    struct chassis_view *ret_value)
{
    chassis_store_check_txn(txn, table, false);
    int rc = chassis_store_check_key(key);
    if (rc < 0) {
        return rc;
    }
    MDB_val v;
    rc = find(txn_of(txn), table, key, &v);
    if (rc != 0) {
        return from_lmdb(rc);
    }
    if (!lmdb_value_fits(txn_of(txn)->paths.map, to_view(v))) {
        return CHASSIS_CORRUPT;
    }
    *ret_value = to_view(v);
    return 0;
}

/* Verifies the pages that LMDB will copy for a write. */
static bool path_is_sound(struct lmdb_txn *t, unsigned table, struct chassis_view key, bool deletes)
{
    return lmdb_paths_write(&t->paths, t->base.store->tables[table], &t->tables[table].leaves, key,
                            deletes);
}

static int put_with(struct chassis_txn *txn, unsigned table, struct chassis_view key,
                    struct chassis_view value, unsigned flags)
{
    chassis_store_check_txn(txn, table, true);
    int rc = chassis_store_check_key(key);
    if (rc < 0) {
        return rc;
    }
    if (CHASSIS_FAULT("store.put")) {
        return -EIO;
    }
    struct lmdb_txn *t = txn_of(txn);
    struct chassis_lmdb_writer *writer = &t->tables[table].writer;
    rc = open_writer(t, table);
    if (rc != 0) {
        return from_lmdb(rc);
    }
    t->changes++;
    bool appends_again = flags == MDB_APPEND && writer->place == CHASSIS_LMDB_AT_LAST;
    const void *held = appends_again ? NULL : chassis_lmdb_held(writer, to_val(key));
    bool copied = appends_again || (held != NULL && !lmdb_map_has(t->paths.map, held));
    if (!copied && !path_is_sound(t, table, key, false)) {
        return CHASSIS_CORRUPT;
    }
    rc = held != NULL && flags == 0 ? chassis_lmdb_replace_held(writer, to_val(key), to_val(value))
                                    : chassis_lmdb_put(writer, to_val(key), to_val(value), flags);
    return rc == 0 ? 0 : from_write(txn->store, rc);
}

static int lmdb_put(struct chassis_txn *txn, unsigned table, struct chassis_view key,
                    struct chassis_view value)
{
    return put_with(txn, table, key, value, 0);
}

static int lmdb_append(struct chassis_txn *txn, unsigned table, struct chassis_view key,
                       struct chassis_view value)
{
    return put_with(txn, table, key, value, MDB_APPEND);
}

static int lmdb_del(struct chassis_txn *txn, unsigned table, struct chassis_view key)
{
    chassis_store_check_txn(txn, table, true);
    int rc = chassis_store_check_key(key);
    if (rc < 0) {
        return rc;
    }
    struct lmdb_txn *t = txn_of(txn);
    rc = open_writer(t, table);
    if (rc != 0) {
        return from_lmdb(rc);
    }
    t->changes++;
    return path_is_sound(t, table, key, true)
               ? from_write(txn->store, chassis_lmdb_del(&t->tables[table].writer, to_val(key)))
               : CHASSIS_CORRUPT;
}

static uint64_t lmdb_count(struct chassis_txn *txn, unsigned table)
{
    chassis_store_check_txn(txn, table, false);
    MDB_stat stat;
    int rc = mdb_stat(txn_of(txn)->txn, store_of(txn->store)->env.tables[table], &stat);
    if (rc == MDB_BAD_TXN) { /* a write has failed, as in a full store, and so will the commit */
        return 0;
    }
    CHASSIS_ASSERT(rc == 0); /* fails only for a transaction or table that is not ours */
    return stat.ms_entries;
}

static int lmdb_clear(struct chassis_txn *txn, unsigned table)
{
    chassis_store_check_txn(txn, table, true);
    txn_of(txn)->changes++;
    txn_of(txn)->tables[table].writer.place = CHASSIS_LMDB_UNKNOWN;
    return from_lmdb(mdb_drop(txn_of(txn)->txn, store_of(txn->store)->env.tables[table], 0));
}

static int lmdb_cursor_open(struct chassis_txn *txn, unsigned table,
                            struct chassis_cursor **ret_cursor)
{
    chassis_store_check_txn(txn, table, false);
    struct lmdb_cursor *c = chassis_base_alloc(sizeof *c);
    c->base = (struct chassis_cursor){txn, table};
    c->place = CHASSIS_STORE_NOWHERE;
    c->changes = 0;
    c->key_len = 0;
    int rc = mdb_cursor_open(txn_of(txn)->txn, store_of(txn->store)->env.tables[table], &c->cursor);
    if (rc != 0) {
        free(c);
        return from_lmdb(rc);
    }
    txn_of(txn)->n_cursors++;
    *ret_cursor = &c->base;
    return 0;
}

static void lmdb_cursor_close(struct chassis_cursor *cursor)
{
    struct lmdb_cursor *c = cursor_of(cursor);
    txn_of(cursor->txn)->n_cursors--;
    mdb_cursor_close(c->cursor);
    free(c);
}

/* Verifies the pages of a move by `op` to the key `to`, which is empty past an end. */
static bool move_is_sound(struct lmdb_cursor *c, MDB_cursor_op op, struct chassis_view to)
{
    struct chassis_txn *txn = c->base.txn;
    if (op == MDB_SET_RANGE) {
        return lmdb_paths_arrive(&txn_of(txn)->paths, to);
    }
    struct chassis_view from =
        op == MDB_NEXT || op == MDB_PREV ? c->current : chassis_view(NULL, 0);
    struct lmdb_leaves *known = txn->write ? &txn_of(txn)->tables[c->base.table].leaves : NULL;
    return lmdb_paths_step(&txn_of(txn)->paths, txn->store->tables[c->base.table], known, from, to,
                           op == MDB_NEXT || op == MDB_FIRST);
}

/* Move by `op`; past an end the cursor stands at `beyond`. */
static int move(struct lmdb_cursor *c, MDB_val *k, MDB_cursor_op op,
                enum chassis_store_place beyond, struct chassis_view *ret_key,
                struct chassis_view *ret_value)
{
    MDB_val v;
    int rc = mdb_cursor_get(c->cursor, k, &v, op);
    if (rc == MDB_NOTFOUND) {
        c->place = beyond;
        return move_is_sound(c, op, chassis_view(NULL, 0)) ? CHASSIS_NOT_FOUND : CHASSIS_CORRUPT;
    }
    if (rc != 0) {
        return from_lmdb(rc);
    }
    if (k->mv_size > CHASSIS_STORE_KEY_MAX || !move_is_sound(c, op, to_view(*k)) ||
        !lmdb_value_fits(txn_of(c->base.txn)->paths.map, to_view(v))) {
        return CHASSIS_CORRUPT;
    }
    c->current = to_view(*k);
    c->place = CHASSIS_STORE_AT;
    c->changes = txn_of(c->base.txn)->changes;
    if (c->base.txn->write) {
        c->key_len = k->mv_size;
        memcpy(c->key, k->mv_data, k->mv_size);
    }
    *ret_key = to_view(*k);
    *ret_value = to_view(v);
    return 0;
}

static int lmdb_seek(struct chassis_cursor *cursor, struct chassis_view key_at_least,
                     struct chassis_view *ret_key, struct chassis_view *ret_value)
{
    MDB_val k = to_val(key_at_least);
    if (key_at_least.len > CHASSIS_STORE_KEY_MAX) {
        return CHASSIS_TOO_LARGE;
    }
    return move(cursor_of(cursor), &k, k.mv_size == 0 ? MDB_FIRST : MDB_SET_RANGE,
                CHASSIS_STORE_END, ret_key, ret_value);
}

static int lmdb_last(struct chassis_cursor *cursor, struct chassis_view *ret_key,
                     struct chassis_view *ret_value)
{
    MDB_val k;
    return move(cursor_of(cursor), &k, MDB_LAST, CHASSIS_STORE_START, ret_key, ret_value);
}

static int lmdb_next(struct chassis_cursor *cursor, struct chassis_view *ret_key,
                     struct chassis_view *ret_value)
{
    struct lmdb_cursor *c = cursor_of(cursor);
    MDB_val k;
    if (c->place == CHASSIS_STORE_END) {
        return CHASSIS_NOT_FOUND;
    }
    if (c->place != CHASSIS_STORE_AT) {
        return move(c, &k, MDB_FIRST, CHASSIS_STORE_END, ret_key, ret_value);
    }
    if (c->changes != txn_of(cursor->txn)->changes) {
        struct chassis_view was = chassis_view(c->key, c->key_len);
        uint8_t copy[CHASSIS_STORE_KEY_MAX];
        memcpy(copy, c->key, c->key_len);
        was.data = copy;
        int rc = lmdb_seek(cursor, was, ret_key, ret_value);
        if (rc != 0 || !chassis_view_eq(*ret_key, was)) {
            return rc; /* the current record was deleted: this is the next */
        }
    }
    return move(c, &k, MDB_NEXT, CHASSIS_STORE_END, ret_key, ret_value);
}

static int lmdb_prev(struct chassis_cursor *cursor, struct chassis_view *ret_key,
                     struct chassis_view *ret_value)
{
    struct lmdb_cursor *c = cursor_of(cursor);
    MDB_val k;
    if (c->place == CHASSIS_STORE_START) {
        return CHASSIS_NOT_FOUND;
    }
    if (c->place == CHASSIS_STORE_AT && c->changes != txn_of(cursor->txn)->changes) {
        uint8_t copy[CHASSIS_STORE_KEY_MAX];
        memcpy(copy, c->key, c->key_len);
        int rc = lmdb_seek(cursor, chassis_view(copy, c->key_len), ret_key, ret_value);
        if (rc != 0 && rc != CHASSIS_NOT_FOUND) {
            return rc;
        }
    }
    return move(c, &k, c->place == CHASSIS_STORE_AT ? MDB_PREV : MDB_LAST, CHASSIS_STORE_START,
                ret_key, ret_value);
}

static int lmdb_sync(struct chassis_store *store, struct chassis_error *err)
{
    int rc = CHASSIS_FAULT("store.sync") ? EIO : mdb_env_sync(store_of(store)->env.env, 1);
    return rc == 0 ? 0 : chassis_error_code(err, from_lmdb(rc), "sync the store");
}

static int lmdb_space(struct chassis_store *store, struct chassis_store_space *ret_space)
{
    struct chassis_txn *txn;
    int rc = lmdb_begin(store, false, &txn, NULL);
    if (rc < 0) {
        return rc;
    }
    MDB_envinfo info;
    MDB_stat stat;
    uint64_t free_pages = 0;
    mdb_env_info(store_of(store)->env.env, &info);
    mdb_env_stat(store_of(store)->env.env, &stat);
    rc = from_lmdb(
        chassis_lmdb_count_free_pages(store_of(store)->env.env, txn_of(txn)->txn, &free_pages));
    lmdb_abort(txn);
    if (rc == 0) {
        ret_space->used_bytes = (info.me_last_pgno + 1 - free_pages) * stat.ms_psize;
        ret_space->limit_bytes = info.me_mapsize;
    }
    return rc;
}

uint64_t chassis_store_file_bytes(struct chassis_store *engine)
{
    int fd;
    struct stat st;
    if (engine->ops->space != lmdb_space || mdb_env_get_fd(store_of(engine)->env.env, &fd) != 0 ||
        fstat(fd, &st) != 0) {
        return 0;
    }
    return (uint64_t)st.st_blocks * S_BLKSIZE;
}

int chassis_store_shrink(struct chassis_store *engine, unsigned holes_max)
{
    struct chassis_txn *txn;
    if (engine->ops->space != lmdb_space) {
        return 0;
    }
    int rc = lmdb_begin(engine, false, &txn, NULL);
    if (rc < 0) {
        return rc;
    }
    rc = chassis_lmdb_punch_free_pages(store_of(engine)->env.env, txn_of(txn)->txn, holes_max);
    lmdb_abort(txn);
    return rc == EAGAIN ? CHASSIS_BUSY : from_lmdb(rc);
}

static void lmdb_close(struct chassis_store *store)
{
    struct lmdb_store *s = store_of(store);
    struct lmdb_txn *t;
    while ((t = take_idle(s)) != NULL) {
        mdb_txn_abort(t->txn);
        free(t);
    }
    lmdb_env_close(&s->env);
    pthread_mutex_destroy(&s->lock);
    free(s);
}

static const struct chassis_store_ops lmdb_ops = {
    .begin = lmdb_begin,
    .commit = lmdb_commit,
    .abort = lmdb_abort,
    .get = lmdb_get,
    .put = lmdb_put,
    .append = lmdb_append,
    .del = lmdb_del,
    .count = lmdb_count,
    .clear = lmdb_clear,
    .cursor_open = lmdb_cursor_open,
    .cursor_close = lmdb_cursor_close,
    .seek = lmdb_seek,
    .last = lmdb_last,
    .next = lmdb_next,
    .prev = lmdb_prev,
    .sync = lmdb_sync,
    .space = lmdb_space,
    .close = lmdb_close,
};

static int lmdb_open(const struct chassis_repository_options *options,
                     struct chassis_store **ret_store, struct chassis_error *err)
{
    CHASSIS_ASSERT(options->n_tables <= CHASSIS_STORE_TABLES_MAX);
    struct chassis_disk *disk = chassis_disk_posix();
    int rc = disk->ops->mkdir(disk, options->path);
    if (rc != 0) {
        return chassis_error_code(err, rc, "make store directory '%s'", options->path);
    }
    struct lmdb_store *s = chassis_base_zalloc(sizeof *s);
    s->base = (struct chassis_store){
        .ops = &lmdb_ops, .tables = options->tables, .n_tables = options->n_tables};
    pthread_mutex_init(&s->lock, NULL);
    rc = from_lmdb(lmdb_env_open(&s->env, options));
    if (rc == 0 && options->sync) {
        rc = disk->ops->dir_sync(disk, options->path); /* LMDB syncs its file, not its name */
    }
    if (rc < 0) {
        lmdb_env_close(&s->env);
        pthread_mutex_destroy(&s->lock);
        free(s);
        return rc == CHASSIS_CORRUPT
                   ? chassis_error_set(err, rc,
                                       "open store '%s': data.mdb is cut short, or its pages "
                                       "contradict each other",
                                       options->path)
                   : chassis_error_code(err, rc, "open store '%s'", options->path);
    }
    *ret_store = &s->base;
    return 0;
}

const struct chassis_repository chassis_repository_lmdb = {"lmdb", lmdb_open};
