/* Tables of records with checksums, and the change that one command makes to them.
 *
 * A value is an encoded record and a seal (store/seal.h). The store of consensus verifies it
 * (store/checked.h), so a flipped bit is CHASSIS_CORRUPT, never an answer.
 * A change takes at most one revision for each 65,536 rows of histories. Revisions are the same on all nodes.
 *
 * Invariants: a failure of the store inside a change ends the process, or this node would differ.
 * Threads: the transaction's.
 * Ownership: views point into the store until the next write. Only lists need an arena.
 */
#ifndef CHASSIS_REPLICA_STORE_H
#define CHASSIS_REPLICA_STORE_H

#include <chassis/consensus.h>

#include "record/record.h"

struct replica_table {
    unsigned number; /* index in the schema; part of every checksum */
    const char *name;
    const struct record_layout *layout;
    char prefix; /* optional: keys with this first byte hold `prefixed` */
    const struct record_layout *prefixed;
    uint32_t since; /* the cluster version that brought it; 0 = the first */
};
/* Table 0 of a new service: counters by name. */
extern const struct replica_table replica_meta;
#define REPLICA_COUNTER_REVISION "revision"

/* A record of one number. */
#define REPLICA_COUNTER(FIELD, RECORD, LIST, LOCAL) FIELD(value, U64, 1, 0)
RECORD_DEFINE(replica_counter, 128, "counter", REPLICA_COUNTER);
/* A record of one byte string, at most as long as a key. */
#define REPLICA_TEXT(FIELD, RECORD, LIST, LOCAL) FIELD(text, BYTES, 1, CHASSIS_STORE_KEY_MAX)
RECORD_DEFINE(replica_text, 129, "text record", REPLICA_TEXT);
/* The position of a history row: its revision and its number within that revision. */
#define REPLICA_POSITION(FIELD, RECORD, LIST, LOCAL)                                               \
    FIELD(revision, U64, 1, 0)                                                                     \
    FIELD(sub, U32, 1, UINT16_MAX)
RECORD_DEFINE(replica_position, 0, "position", REPLICA_POSITION);
bool replica_position_before(struct replica_position a, struct replica_position b);
struct replica_position replica_position_after(struct replica_position at);

struct replica_key {
    uint8_t data[CHASSIS_STORE_KEY_MAX + 1]; /* a longer key is cut, and is still too long */
    size_t len;
};
/* The bytes of a key, borrowed from it. */
static inline struct chassis_view replica_key_view(const struct replica_key *key)
{
    return chassis_view(key->data, key->len);
}
/* Set `key` to the key of a history row, and decode such a key. These keys sort by position. */
void replica_key_position(struct replica_key *key, struct replica_position position);
struct replica_position replica_position_of(struct chassis_view key);
/* Append bytes or a number to a key. Numbers are big-endian, so that keys sort numerically. */
void replica_key_append(struct replica_key *key, const void *data, size_t len);
void replica_key_append_be32(struct replica_key *key, uint32_t v);
void replica_key_append_be64(struct replica_key *key, uint64_t v);

/* --- reading --- */

/* Run `read` in a read transaction on this node's store, and return its result. Any thread. */
int replica_store_read(struct chassis_consensus *consensus,
                       int (*read)(struct chassis_txn *txn, void *data, struct chassis_error *err),
                       void *data, struct chassis_error *err);
/* CHASSIS_NOT_FOUND, CHASSIS_BAD_VERSION, CHASSIS_CORRUPT. */
int replica_store_get(struct chassis_txn *txn, const struct replica_table *table,
                      struct chassis_view key, struct chassis_arena *arena, void *ret_record,
                      struct chassis_error *err);
/* The same for a row of a scan. */
int replica_store_decode(const struct replica_table *table, struct chassis_view key,
                         struct chassis_view value, struct chassis_arena *arena, void *ret_record,
                         struct chassis_error *err);
/* 0 if it was never set. */
int replica_store_counter(struct chassis_txn *txn, const struct replica_table *table,
                          const char *name, uint64_t *ret_value, struct chassis_error *err);

/* The rows of a table in order of keys. Errors are kept for the end:
 *
 *     struct replica_scan s = replica_scan_begin(txn, table, from);
 *     for (; r == 0 && s.more; replica_scan_next(&s)) { r = … }
 *     return replica_scan_end(&s, r, err);
 */
struct replica_scan {
    bool more; /* key and value are a row */
    struct chassis_view key, value;
    const struct replica_table *table;
    struct chassis_cursor *cursor;
    int status;
};
struct replica_scan replica_scan_begin(struct chassis_txn *txn, const struct replica_table *table,
                                       struct chassis_view from);
struct replica_scan replica_scan_begin_at(struct chassis_txn *txn,
                                          const struct replica_table *table,
                                          struct replica_position from);
void replica_scan_next(struct replica_scan *scan);
/* Returns `status` unless it is 0, else the scan's own. */
int replica_scan_end(struct replica_scan *scan, int status, struct chassis_error *err);

/* `damaged` runs on the thread that detects the damage. Set it before the store is used. */
void replica_store_on_damage(void (*damaged)(void *data, const char *text), void *data);
/* Report that stored records contradict each other. Returns CHASSIS_CORRUPT. */
int replica_store_damaged(const struct chassis_error *err);

/* --- one command being applied --- */

struct replica_change {
    struct chassis_txn *txn;
    int64_t time_ns;
    uint32_t version;          /* of the cluster, at this command */
    struct chassis_view actor; /* who asked; the service may set it */
    void *data;                /* the schema's */
    struct chassis_arena arena;
    uint64_t revision; /* the present one; the new one once `changed` */
    bool changed;
    /* Optional: writes keep this sum of the sizes of records, which is the same on all nodes. */
    uint64_t *stored_bytes;
    uint64_t put_bytes; /* total size of this command's values; needs stored_bytes */
    bool time_in_doubt; /* as in struct chassis_entry */
    bool time_returns;  /* every node lets `time_ns` go back after it was wrong */
    /* Private to the kit. */
    bool written;
    bool undoable;                       /* `undo` gets what each write replaces */
    const struct replica_table *bad_key; /* the table that got an invalid key; NULL: none */
    uint32_t next_sub;
    const struct replica_table *meta;
    const struct record_layout *result_layout;
    struct chassis_buf *result, scratch, undo;
    uint8_t room[1024]; /* the arena's first block */
};
/* Enclose the application of one command. `end` stores the new revision, if the command took one,
 * and frees the change's memory. It does not commit `txn`. */
void replica_change_begin(struct replica_change *change, struct chassis_txn *txn,
                          const struct replica_table *meta, const struct chassis_entry *entry,
                          struct chassis_buf *result);
void replica_change_end(struct replica_change *change);
/* Takes back all writes of an undoable change. */
void replica_change_undo(struct replica_change *change);
/* The next position in this command's revision. The first call takes the revision, and every
 * 65,536th after it another. */
struct replica_position replica_change_next(struct replica_change *change);
/* Set the command's result. Returns 0. */
int replica_change_reply(struct replica_change *change, const void *result);
/* Refuse the command with a text. Returns `code`. Its writes are taken back, unless the schema has
 * `checks_first`. */
int replica_change_refuse(struct replica_change *change, int code, const char *format, ...)
    CHASSIS_PRINTF(3, 4);
/* Stored records contradict each other. */
_Noreturn void replica_change_damaged(const char *format, ...) CHASSIS_PRINTF(1, 2);

/* False if there is no such record. With `copy`, its views outlive later writes. */
bool replica_change_get(struct replica_change *change, const struct replica_table *table,
                        struct chassis_view key, bool copy, void *ret_record);
/* The first key at or after `from`. False if there is none. */
bool replica_change_seek(struct replica_change *change, const struct replica_table *table,
                         struct chassis_view from, struct replica_key *ret_key);
/* A key has 1 to CHASSIS_STORE_KEY_MAX bytes. Any other one refuses the command:
 * from then on nothing is written or deleted, and a seek finds nothing. */
void replica_change_put(struct replica_change *change, const struct replica_table *table,
                        struct chassis_view key, const void *record);
/* A faster put, for a key greater than all others. */
void replica_change_append(struct replica_change *change, const struct replica_table *table,
                           struct chassis_view key, const void *record);
/* False if it was not there. */
bool replica_change_del(struct replica_change *change, const struct replica_table *table,
                        struct chassis_view key);
uint64_t replica_change_counter(struct replica_change *change, const char *name);
void replica_change_set_counter(struct replica_change *change, const char *name, uint64_t value);

#endif
