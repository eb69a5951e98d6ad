/* Shared by checked.c, which has transactions and writes, and checked_cursor.c. */
#ifndef CHASSIS_STORE_CHECKED_INTERNAL_H
#define CHASSIS_STORE_CHECKED_INTERNAL_H

#include "store/checked.h"

/* What a table holds. */
struct checked_totals {
    uint64_t records;
    uint32_t sum; /* of their checksums */
};

struct checked_key {
    size_t len;
    uint8_t data[CHASSIS_STORE_KEY_MAX];
};

/* What the writer knows of a table, so that a write needs no search of its own. */
struct checked_table {
    struct checked_totals committed, totals;
    struct chassis_cursor *cursor; /* the engine's, for misses; NULL until one is needed */
    bool present;                  /* `recent` has a record, whose checksum is `checksum` */
    uint32_t checksum;
    bool bounded;              /* no key of the table is greater than `bound` */
    struct checked_key recent; /* read or written last in this transaction; empty = none */
    struct checked_key bound;
    /* The key that was inserted last, and the one that followed it. None lies between them, so a
     * queue in the middle of a table grows without a search for each miss. Empty `above` = unknown. */
    struct checked_key below, above;
};

struct checked_store {
    struct chassis_store base;
    struct chassis_store *engine;
    struct chassis_checked_options o;
    struct chassis_error *opening; /* gets the damage while the store is being opened */
    atomic_bool summarized;        /* the newest snapshot has a summary */
    struct chassis_buf scratch;    /* the write transaction's, like `tables` */
    struct checked_table *tables;
};

struct checked_txn {
    struct chassis_txn base;
    struct chassis_txn *engine;
    bool summarized; /* it must see a summary */
    uint64_t changes;
    /* Of the writer: the record that it has verified last, until the next write. */
    const struct checked_table *read_from;
    struct chassis_view read;
    struct checked_cursor *cursors; /* the open ones */
};

struct checked_record {
    struct chassis_view key, value;
    uint32_t checksum;
};

static inline struct checked_store *checked_store_of(const struct checked_txn *t)
{
    return (struct checked_store *)t->base.store;
}
static inline struct chassis_view checked_key_view(const struct checked_key *key)
{
    return chassis_view(key->data, key->len);
}
static inline void checked_key_set(struct checked_key *key, struct chassis_view to)
{
    key->len = to.len;
    memcpy(key->data, to.data, to.len);
}
static inline bool checked_is_summary(const struct checked_store *s, unsigned table,
                                      struct chassis_view key)
{
    return key.len == 1 && table + 1 == s->base.n_tables;
}

/* Sets the checksum of a record of the engine, and removes a seal that the store has added. */
void checked_accept(const struct checked_store *s, unsigned table, struct checked_record *record);

/* These report damage and return CHASSIS_CORRUPT for it. */
int checked_damaged(struct checked_txn *t, unsigned table, const char *what);
/* Passes on a status of the engine. */
int checked_status(struct checked_txn *t, unsigned table, int rc);
/* Verifies a record of the engine, and accepts it. */
int checked_verify(struct checked_txn *t, unsigned table, struct checked_record *record);
/* CHASSIS_NOT_FOUND if the transaction sees no summary. */
int checked_totals(struct checked_txn *t, unsigned table, struct checked_totals *ret_totals);
/* Verifies that the engine has no record `key`. Without a greater key, `ret_last` gets the last
 * one of the table, which is empty if there is none. Otherwise its data are NULL. */
int checked_miss(struct checked_txn *t, struct chassis_cursor *engine, struct chassis_view key,
                 struct chassis_view *ret_last);
/* Verifies that the engine has inserted `key` between two sound neighbours. `ret_above` gets the
 * greater one, and is empty if there is none. */
int checked_insertion(struct checked_txn *t, struct chassis_cursor *engine, struct chassis_view key,
                      struct chassis_view *ret_above);
/* Verifies that `key` stands right behind a sound record `below`. CHASSIS_NOT_FOUND if it does not. */
int checked_follows(struct checked_txn *t, struct chassis_cursor *engine, struct chassis_view key,
                    struct chassis_view below);

int checked_cursor_open(struct chassis_txn *txn, unsigned table,
                        struct chassis_cursor **ret_cursor);
void checked_cursor_close(struct chassis_cursor *cursor);
int checked_seek(struct chassis_cursor *cursor, struct chassis_view key_at_least,
                 struct chassis_view *ret_key, struct chassis_view *ret_value);
int checked_last(struct chassis_cursor *cursor, struct chassis_view *ret_key,
                 struct chassis_view *ret_value);
int checked_next(struct chassis_cursor *cursor, struct chassis_view *ret_key,
                 struct chassis_view *ret_value);
int checked_prev(struct chassis_cursor *cursor, struct chassis_view *ret_key,
                 struct chassis_view *ret_value);
/* Walks the whole table. */
int checked_walk(struct checked_txn *t, unsigned table, struct checked_totals *ret_totals);

#endif
