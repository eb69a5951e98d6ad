#include "replica/store.h"

#include <stdio.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "consensus/version.h"
#include "replica/batch.h"
#include "store/seal.h"

const struct replica_table replica_meta = {0, "meta", .layout = &replica_counter_layout};

enum { POSITION_LEN = 10, SCRATCH_LEN = 512, RECORD_OVERHEAD = 10 };

static void (*on_damage)(void *data, const char *text);
static void *on_damage_data;

void replica_store_on_damage(void (*damaged)(void *data, const char *text), void *data)
{
    on_damage = damaged;
    on_damage_data = data;
}

int replica_store_damaged(const struct chassis_error *err)
{
    if (on_damage != NULL) {
        on_damage(on_damage_data, chassis_error_text(err));
    }
    return CHASSIS_CORRUPT;
}

static const struct record_layout *layout_of(const struct replica_table *table,
                                             struct chassis_view key)
{
    bool prefixed =
        table->prefixed != NULL && key.len != 0 && key.data[0] == (uint8_t)table->prefix;
    return prefixed ? table->prefixed : table->layout;
}

int replica_store_decode(const struct replica_table *table, struct chassis_view key,
                         struct chassis_view value, struct chassis_arena *arena, void *ret_record,
                         struct chassis_error *err)
{
    struct chassis_error local; /* set before it is read */
    if (err == NULL) {
        err = &local;
    }
    value.len -= value.len < CHASSIS_SEAL_LEN ? value.len : CHASSIS_SEAL_LEN;
    int r = record_decode_trusted(layout_of(table, key), value, arena, ret_record, err);
    if (r != CHASSIS_MALFORMED) {
        return r;
    }
    chassis_error_set(
        err, CHASSIS_CORRUPT,
        "record of table '%s' does not decode as %s (was a field added without a new `since`?)",
        table->name, layout_of(table, key)->name);
    return replica_store_damaged(err);
}

static bool fits(struct chassis_view key)
{
    return key.len != 0 && key.len <= CHASSIS_STORE_KEY_MAX;
}

/* A key that cannot be stored is not there. */
static int find(struct chassis_txn *txn, const struct replica_table *table, struct chassis_view key,
                struct chassis_view *ret_value)
{
    return fits(key) ? chassis_txn_get(txn, table->number, key, ret_value) : CHASSIS_NOT_FOUND;
}

int replica_store_get(struct chassis_txn *txn, const struct replica_table *table,
                      struct chassis_view key, struct chassis_arena *arena, void *ret_record,
                      struct chassis_error *err)
{
    struct chassis_view value;
    int r = find(txn, table, key, &value);
    if (r == CHASSIS_NOT_FOUND) {
        return chassis_error_code(err, r, "%s", layout_of(table, key)->name);
    }
    if (r != 0) {
        struct chassis_error local = {0};
        err = err != NULL ? err : &local;
        chassis_error_code(err, r, "read table '%s'", table->name);
        return r == CHASSIS_CORRUPT ? replica_store_damaged(err) : r;
    }
    return replica_store_decode(table, key, value, arena, ret_record, err);
}

int replica_store_counter(struct chassis_txn *txn, const struct replica_table *table,
                          const char *name, uint64_t *ret_value, struct chassis_error *err)
{
    struct replica_counter counter = {0};
    int r = replica_store_get(txn, table, chassis_view_str(name), NULL, &counter, err);
    if (r == 0 || r == CHASSIS_NOT_FOUND) {
        *ret_value = counter.value;
        r = 0;
    }
    return r;
}

int replica_store_read(struct chassis_consensus *consensus,
                       int (*read)(struct chassis_txn *txn, void *data, struct chassis_error *err),
                       void *data, struct chassis_error *err)
{
    struct chassis_store *store = chassis_consensus_store_acquire(consensus);
    if (store == NULL) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE, "the store is not open");
    }
    struct chassis_txn *txn;
    int r = chassis_store_begin(store, false, &txn, err);
    if (r == 0) {
        r = read(txn, data, err);
        chassis_txn_abort(txn);
    }
    chassis_consensus_store_release(consensus, store);
    return r;
}

struct replica_scan replica_scan_begin(struct chassis_txn *txn, const struct replica_table *table,
                                       struct chassis_view from)
{
    struct replica_scan s = {.table = table};
    s.status = chassis_cursor_open(txn, table->number, &s.cursor);
    if (s.status == 0) {
        from = from.len != 0 ? from : chassis_view("\0", 1);
        struct chassis_view cut =
            chassis_view(from.data, fits(from) ? from.len : CHASSIS_STORE_KEY_MAX);
        s.status = chassis_cursor_seek(s.cursor, cut, &s.key, &s.value);
        if (s.status == 0 && !fits(from) && chassis_view_eq(s.key, cut)) {
            replica_scan_next(&s);
        }
    }
    s.more = s.status == 0;
    return s;
}

struct replica_scan replica_scan_begin_at(struct chassis_txn *txn,
                                          const struct replica_table *table,
                                          struct replica_position from)
{
    struct replica_key key;
    replica_key_position(&key, from);
    return replica_scan_begin(txn, table, replica_key_view(&key));
}

void replica_scan_next(struct replica_scan *s)
{
    s->status = chassis_cursor_next(s->cursor, &s->key, &s->value);
    s->more = s->status == 0;
}

int replica_scan_end(struct replica_scan *s, int status, struct chassis_error *err)
{
    if (s->cursor != NULL) {
        chassis_cursor_close(s->cursor);
    }
    if (status != 0 || s->status == 0 || s->status == CHASSIS_NOT_FOUND) {
        return status;
    }
    return chassis_error_code(err, s->status, "walk table '%s'", s->table->name);
}

bool replica_position_before(struct replica_position a, struct replica_position b)
{
    return a.revision != b.revision ? a.revision < b.revision : a.sub < b.sub;
}

struct replica_position replica_position_after(struct replica_position at)
{
    return at.sub >= UINT16_MAX ? (struct replica_position){at.revision + 1, 0}
                                : (struct replica_position){at.revision, at.sub + 1};
}

void replica_key_append(struct replica_key *key, const void *data, size_t len)
{
    size_t room = sizeof key->data - key->len;
    len = len < room ? len : room;
    if (len != 0) {
        memcpy(key->data + key->len, data, len);
        key->len += len;
    }
}

void replica_key_append_be32(struct replica_key *key, uint32_t v)
{
    uint8_t b[4];
    chassis_put_be32(b, v);
    replica_key_append(key, b, sizeof b);
}

void replica_key_append_be64(struct replica_key *key, uint64_t v)
{
    uint8_t b[8];
    chassis_put_be64(b, v);
    replica_key_append(key, b, sizeof b);
}

void replica_key_position(struct replica_key *key, struct replica_position position)
{
    CHASSIS_ASSERT(position.sub <= UINT16_MAX);
    key->len = 0;
    replica_key_append_be64(key, position.revision);
    uint8_t sub[2] = {(uint8_t)(position.sub >> 8), (uint8_t)position.sub};
    replica_key_append(key, sub, sizeof sub);
}

struct replica_position replica_position_of(struct chassis_view key)
{
    CHASSIS_ASSERT(key.len == POSITION_LEN);
    return (struct replica_position){chassis_get_be64(key.data),
                                     (uint32_t)key.data[8] << 8 | key.data[9]};
}

void replica_change_begin(struct replica_change *change, struct chassis_txn *txn,
                          const struct replica_table *meta, const struct chassis_entry *entry,
                          struct chassis_buf *result)
{
    memset(change, 0, offsetof(struct replica_change, room));
    change->txn = txn;
    change->meta = meta;
    change->time_ns = entry->time_ns;
    change->time_in_doubt = entry->time_in_doubt;
    change->time_returns = entry->level >= VERSION_LEVEL_TIME;
    change->version = entry->version;
    change->result = result;
    chassis_arena_init(&change->arena, change->room, sizeof change->room, 0);
    chassis_buf_reserve(&change->scratch, SCRATCH_LEN);
    change->revision = replica_change_counter(change, REPLICA_COUNTER_REVISION);
}

void replica_change_end(struct replica_change *change)
{
    if (change->changed) {
        replica_change_set_counter(change, REPLICA_COUNTER_REVISION, change->revision);
    }
    chassis_arena_fini(&change->arena);
    chassis_buf_fini(&change->scratch);
    chassis_buf_fini(&change->undo);
}

struct replica_position replica_change_next(struct replica_change *change)
{
    if (!change->changed || change->next_sub > UINT16_MAX) {
        change->changed = true;
        change->revision++;
        change->next_sub = 0;
    }
    return (struct replica_position){change->revision, change->next_sub++};
}

int replica_change_reply(struct replica_change *change, const void *result)
{
    /* A guess of its size saves most steps of growth. */
    chassis_buf_reserve(change->result, change->result_layout->size);
    record_encode(change->result_layout, change->version, result, change->result);
    return 0;
}

int replica_change_refuse(struct replica_change *change, int code, const char *format, ...)
{
    CHASSIS_ASSERT(code < 0);
    chassis_buf_clear(change->result);
    va_list args;
    va_start(args, format);
    chassis_buf_vprintf(change->result, format, args);
    va_end(args);
    return code;
}

void replica_change_damaged(const char *format, ...)
{
    struct chassis_error err = {0};
    char text[CHASSIS_ERROR_TEXT_MAX];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    chassis_error_set(&err, CHASSIS_CORRUPT, "%s", text);
    replica_store_damaged(&err);
    CHASSIS_PANIC("cannot apply: %s", text);
}

bool replica_change_get(struct replica_change *change, const struct replica_table *table,
                        struct chassis_view key, bool copy, void *ret_record)
{
    struct chassis_view value;
    int r = find(change->txn, table, key, &value);
    if (r == CHASSIS_NOT_FOUND) {
        return false;
    }
    struct chassis_error err;
    err.code = 0; /* zeroing the text would cost as much as the checksum */
    if (r == 0) {
        if (copy) {
            value = chassis_arena_copy(&change->arena, value);
        }
        r = replica_store_decode(table, key, value, &change->arena, ret_record, &err);
    }
    if (r == CHASSIS_CORRUPT) {
        replica_change_damaged("read table '%s': %s", table->name,
                               err.code != 0 ? err.text : chassis_status_text(r));
    }
    if (r != 0) {
        CHASSIS_PANIC("cannot apply: read table '%s': %s", table->name,
                      err.code != 0 ? err.text : chassis_status_text(r));
    }
    return true;
}

bool replica_change_seek(struct replica_change *change, const struct replica_table *table,
                         struct chassis_view from, struct replica_key *ret_key)
{
    struct replica_scan s = replica_scan_begin(change->txn, table, from);
    if (s.more) {
        ret_key->len = 0;
        replica_key_append(ret_key, s.key.data, s.key.len);
    }
    if (replica_scan_end(&s, 0, NULL) != 0) {
        replica_change_damaged("walk table '%s': %s", table->name, chassis_status_text(s.status));
    }
    return s.more && change->bad_key == NULL;
}

static void count_new(struct replica_change *change, struct chassis_view key, size_t len)
{
    if (change->stored_bytes != NULL && len != 0) {
        change->put_bytes += len;
        *change->stored_bytes += RECORD_OVERHEAD + key.len + len;
    }
}

/* The key is about to get a value of `len` bytes; 0 if it is deleted. */
static void count_bytes(struct replica_change *change, const struct replica_table *table,
                        struct chassis_view key, size_t len)
{
    struct chassis_view old;
    if (change->stored_bytes == NULL || change->bad_key != NULL) {
        return;
    }
    if (find(change->txn, table, key, &old) == 0) {
        *change->stored_bytes -= RECORD_OVERHEAD + key.len + old.len;
    }
    count_new(change, key, len);
}

static struct chassis_view encode(struct replica_change *change, const struct replica_table *table,
                                  struct chassis_view key, const void *record)
{
    struct chassis_buf *b = &change->scratch;
    chassis_buf_clear(b);
    record_encode(layout_of(table, key), change->version, record, b);
    chassis_seal_append(table->number, key, b);
    return chassis_buf_view(b);
}

static void must(int r, const char *what, const struct replica_table *table)
{
    if (r == CHASSIS_CORRUPT) {
        replica_change_damaged("%s table '%s': %s", what, table->name, chassis_status_text(r));
    }
    if (r != 0) {
        CHASSIS_PANIC("cannot apply: %s table '%s': %s", what, table->name, chassis_status_text(r));
    }
}

/* An entry of the undo log: table u8 | key | whether it had a value u8 | value | entry's start u64 */
static void remember(struct replica_change *change, const struct replica_table *table,
                     struct chassis_view key)
{
    struct chassis_view old = {0};
    if (!change->undoable) {
        return;
    }
    int r = chassis_txn_get(change->txn, table->number, key, &old);
    must(r != CHASSIS_NOT_FOUND ? r : 0, "read", table);
    size_t start = change->undo.len;
    chassis_buf_append_byte(&change->undo, (uint8_t)table->number);
    chassis_buf_append_block(&change->undo, key);
    chassis_buf_append_byte(&change->undo, r == 0);
    chassis_buf_append_block(&change->undo, old);
    chassis_buf_append_le64(&change->undo, start);
}

void replica_change_undo(struct replica_change *change)
{
    CHASSIS_ASSERT(change->undoable);
    for (size_t end = change->undo.len; end != 0;) {
        size_t start = (size_t)chassis_get_le64(change->undo.data + end - 8);
        struct chassis_reader entry =
            chassis_reader(chassis_view(change->undo.data + start, end - start));
        unsigned table = chassis_read_byte(&entry);
        struct chassis_view key = chassis_read_block(&entry);
        int r = chassis_read_byte(&entry) != 0
                    ? chassis_txn_put(change->txn, table, key, chassis_read_block(&entry))
                    : chassis_txn_del(change->txn, table, key);
        if (r != 0 && r != CHASSIS_NOT_FOUND) {
            CHASSIS_PANIC("cannot apply: undo a write to table %u: %s", table,
                          chassis_status_text(r));
        }
        end = start;
    }
    chassis_buf_clear(&change->undo);
    change->written = false;
}

static bool admit(struct replica_change *change, const struct replica_table *table,
                  struct chassis_view key)
{
    if (table->since > change->version) {
        CHASSIS_PANIC("table '%s' comes with version %u, but a command of version %u writes to it: "
                      "look at change->version first",
                      table->name, table->since, change->version);
    }
    if (change->bad_key == NULL && !fits(key)) {
        change->bad_key = table;
    }
    if (change->bad_key == NULL) {
        change->written = true;
        remember(change, table, key);
    }
    return change->bad_key == NULL;
}

void replica_change_put(struct replica_change *change, const struct replica_table *table,
                        struct chassis_view key, const void *record)
{
    if (admit(change, table, key)) {
        struct chassis_view value = encode(change, table, key, record);
        count_bytes(change, table, key, value.len);
        must(chassis_txn_put(change->txn, table->number, key, value), "write", table);
    }
}

void replica_change_append(struct replica_change *change, const struct replica_table *table,
                           struct chassis_view key, const void *record)
{
    if (admit(change, table, key)) {
        struct chassis_view value = encode(change, table, key, record);
        count_bytes(change, table, key, value.len);
        must(chassis_txn_append(change->txn, table->number, key, value), "append to", table);
    }
}

static void join_batch(struct replica_batch *batch, struct chassis_view key,
                       struct chassis_view value)
{
    chassis_buf_append_block(&batch->records, key);
    chassis_buf_append_block(&batch->records, value);
    batch->n++;
}

void replica_batch_add(struct replica_batch *batch, struct replica_change *change,
                       const struct replica_table *table, struct chassis_view key,
                       const void *record)
{
    if (admit(change, table, key)) {
        struct chassis_view value = encode(change, table, key, record);
        count_new(change, key, value.len);
        join_batch(batch, key, value);
    }
}

void replica_batch_del(struct replica_batch *batch, struct replica_change *change,
                       const struct replica_table *table, struct chassis_view key)
{
    if (admit(change, table, key)) {
        count_bytes(change, table, key, 0);
        join_batch(batch, key, chassis_view("", 0));
    }
}

void replica_batch_write(struct replica_batch *batch, struct replica_change *change,
                         const struct replica_table *table)
{
    struct chassis_reader in = chassis_reader(chassis_buf_view(&batch->records));
    for (size_t i = 0; i < batch->n; i++) {
        struct chassis_view key = chassis_read_block(&in);
        struct chassis_view value = chassis_read_block(&in); /* a record has at least its seal */
        if (value.len != 0) {
            must(chassis_txn_put(change->txn, table->number, key, value), "write", table);
        } else {
            int r = chassis_txn_del(change->txn, table->number, key);
            must(r != CHASSIS_NOT_FOUND ? r : 0, "delete from", table);
        }
    }
    replica_batch_fini(batch);
}

void replica_batch_fini(struct replica_batch *batch)
{
    chassis_buf_fini(&batch->records);
    *batch = (struct replica_batch){0};
}

bool replica_change_del(struct replica_change *change, const struct replica_table *table,
                        struct chassis_view key)
{
    count_bytes(change, table, key, 0);
    if (!fits(key) || change->bad_key != NULL) {
        return false;
    }
    remember(change, table, key);
    int r = chassis_txn_del(change->txn, table->number, key);
    if (r == CHASSIS_NOT_FOUND) {
        return false;
    }
    must(r, "delete from", table);
    change->written = true;
    return true;
}

uint64_t replica_change_counter(struct replica_change *change, const char *name)
{
    struct replica_counter counter = {0};
    replica_change_get(change, change->meta, chassis_view_str(name), false, &counter);
    return counter.value;
}

void replica_change_set_counter(struct replica_change *change, const char *name, uint64_t value)
{
    struct replica_counter counter = {value};
    replica_change_put(change, change->meta, chassis_view_str(name), &counter);
}
