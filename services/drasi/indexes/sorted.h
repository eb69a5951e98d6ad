/* Records in the order of keys of any length.
 *
 * A key is stored in pieces. Each piece but the last is an empty record, which leads to the pieces
 * that follow it. Most keys have one piece, so an operation is one look-up.
 * Threads: the transaction's.
 */
#ifndef DRASI_INDEXES_SORTED_H
#define DRASI_INDEXES_SORTED_H

#include "drasi/indexes/tables.h"

/* It has all records of the table that begin with these two numbers. */
struct drs_sorted {
    const struct replica_table *table; /* of drs_stored_row or replica_counter */
    uint64_t owner, part;
};

void drs_sorted_put(struct replica_change *change, struct drs_sorted set, struct chassis_view key,
                    const void *record);
/* False if it was not there. */
bool drs_sorted_del(struct replica_change *change, struct drs_sorted set, struct chassis_view key);
/* The key in the table under which the record of `key` stands. */
struct chassis_view drs_sorted_place(struct drs_sorted set, struct chassis_view key,
                                     struct replica_key *room);

enum drs_seek { DRS_AT_OR_AFTER, DRS_LAST_BEFORE };
/* Replaces the content of `found`, in which `key` must not lie. CHASSIS_NOT_FOUND if there is no
 * such key, or a failure of the store. */
int drs_sorted_seek(struct chassis_txn *txn, struct drs_sorted set, struct chassis_view key,
                    enum drs_seek way, struct chassis_buf *found);

/* The signatures of an ordered result, by rank and signature. */
static inline struct drs_sorted drs_order_of(uint64_t query)
{
    return (struct drs_sorted){&drs_table_keys, query, 0};
}
/* Replaces the content of `out` by the key of a stored row, whose rank follows its columns. */
struct chassis_view drs_order_key(struct chassis_view row, size_t columns, uint64_t signature,
                                  struct chassis_arena *arena, struct chassis_buf *out);

#endif
