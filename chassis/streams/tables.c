/* The state machine. It runs on the apply thread and knows only the operations of the entries.
 *
 *     streams   stream u32, big-endian -> first index u64 | last index u64
 *     terms     term u64, big-endian   -> index u64 of its last applied entry
 *
 * The store is in memory, and its checkpoints have checksums. So the rows have none. */
#include "base/array.h"
#include "streams/internal.h"

enum { TABLE_STREAMS, TABLE_TERMS };
const char *const streams_tables[STREAMS_TABLES] = {"streams", "terms"};

static void must(int rc, const char *what)
{
    if (rc != 0) {
        CHASSIS_PANIC("replicated streams: %s: %s", what, chassis_status_text(rc));
    }
}

static struct chassis_journal_bounds decode(uint32_t stream, struct chassis_view value)
{
    must(value.len == 16 ? 0 : CHASSIS_CORRUPT, "read the bounds of a stream");
    return (struct chassis_journal_bounds){stream, chassis_get_le64(value.data),
                                           chassis_get_le64(value.data + 8)};
}

int tables_put_bounds(struct chassis_txn *txn, struct chassis_journal_bounds bounds)
{
    uint8_t key[4], value[16];
    chassis_put_be32(key, bounds.stream);
    chassis_put_le64(value, bounds.first);
    chassis_put_le64(value + 8, bounds.last);
    return chassis_txn_put(txn, TABLE_STREAMS, chassis_view(key, sizeof key),
                           chassis_view(value, sizeof value));
}

static int apply_one(struct chassis_txn *txn, const struct operation *o)
{
    uint8_t bytes[4];
    chassis_put_be32(bytes, o->stream);
    struct chassis_view key = chassis_view(bytes, sizeof bytes), value;
    int rc = chassis_txn_get(txn, TABLE_STREAMS, key, &value);
    if (rc != 0 && (rc != CHASSIS_NOT_FOUND || o->kind != OPERATION_APPEND)) {
        return rc == CHASSIS_NOT_FOUND ? 0 : rc;
    }
    struct chassis_journal_bounds b =
        rc == 0 ? decode(o->stream, value) : (struct chassis_journal_bounds){o->stream, 1, 0};
    switch (o->kind) {
    case OPERATION_APPEND:
        b.last = o->index + o->n_records - 1;
        break;
    case OPERATION_TRIM:
        b.first = o->index < b.first ? b.first : (o->index < b.last ? o->index : b.last) + 1;
        break;
    case OPERATION_FORGET:
        return chassis_txn_del(txn, TABLE_STREAMS, key);
    }
    return tables_put_bounds(txn, b);
}

int tables_apply(void *data, struct chassis_txn *txn, const struct chassis_entry *entry,
                 struct chassis_buf *ret_result)
{
    struct operations_reader r;
    uint8_t key[8], value[8];
    must(operations_open(entry->command, &r), "decode an entry");
    for (struct operation o; operations_next(&r, &o);) {
        must(apply_one(txn, &o), "store the bounds of a stream");
    }
    chassis_put_be64(key, entry->term);
    chassis_put_le64(value, entry->index);
    must(chassis_txn_put(txn, TABLE_TERMS, chassis_view(key, sizeof key),
                         chassis_view(value, sizeof value)),
         "store the end of a term");
    return 0;
}

uint64_t tables_term_end(void *data, struct chassis_store *store, uint64_t term)
{
    struct chassis_txn *txn;
    struct chassis_view value;
    uint8_t key[8];
    chassis_put_be64(key, term);
    must(chassis_store_begin(store, false, &txn, NULL), "read the store");
    int rc = chassis_txn_get(txn, TABLE_TERMS, chassis_view(key, sizeof key), &value);
    uint64_t index = rc == 0 && value.len == 8 ? chassis_get_le64(value.data) : 0;
    must(rc == CHASSIS_NOT_FOUND ? 0 : rc, "read the end of a term");
    chassis_txn_abort(txn);
    return index;
}

struct chassis_journal_bounds *tables_bounds(struct chassis_txn *txn, size_t *ret_n)
{
    static const uint8_t lowest[4];
    struct chassis_journal_bounds *all = NULL;
    struct chassis_cursor *cursor;
    struct chassis_view key, value;
    size_t n = 0, cap = 0;
    must(chassis_cursor_open(txn, TABLE_STREAMS, &cursor), "list the streams");
    int rc = chassis_cursor_seek(cursor, chassis_view(lowest, sizeof lowest), &key, &value);
    for (; rc == 0 && key.len == 4; rc = chassis_cursor_next(cursor, &key, &value)) {
        all = array_grow(all, &cap, n + 1, sizeof *all);
        all[n++] = decode(chassis_get_be32(key.data), value);
    }
    must(rc == CHASSIS_NOT_FOUND ? 0 : rc != 0 ? rc : CHASSIS_CORRUPT, "list the streams");
    chassis_cursor_close(cursor);
    *ret_n = n;
    return all;
}
