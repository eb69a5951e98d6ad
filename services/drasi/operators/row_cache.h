/* Short rows of results that were looked up lately, by query and identity.
 *
 * Invariants: it holds only what the tables `signatures` and `rows` hold; all writes go there as well.
 * It has no part in results or steps.
 * Threads: the transaction's. Ownership: it copies what it is given. A zeroed cache is empty.
 */
#ifndef DRASI_OPERATORS_ROW_CACHE_H
#define DRASI_OPERATORS_ROW_CACHE_H

#include "drasi/indexes/tables.h"

enum { DRS_CACHED_ROW_BYTES = 102 }; /* a slot has 128 */

struct drs_cached_row {
    uint64_t query; /* 0: the slot is empty */
    struct drs_stored_signature stored;
    uint8_t identity_len, columns_len;
    uint8_t bytes[DRS_CACHED_ROW_BYTES]; /* the identity, then the columns */
};

struct drs_row_cache {
    struct drs_cached_row *slots; /* 1 MiB at first, and 8 MiB once most of that is taken */
    uint32_t n_slots, n_taken;
    uint32_t collisions;
};

/* NULL if it is not there. */
const struct drs_cached_row *drs_row_cache_get(const struct drs_row_cache *cache, uint64_t query,
                                               struct chassis_view identity);
/* Has the processor load the slot of a row that will be looked up soon. */
void drs_row_cache_prefetch(const struct drs_row_cache *cache, uint64_t query,
                            struct chassis_view identity);
/* Without columns, or with too long ones, the row is dropped instead. A row that is not there yet may
 * be left out. */
void drs_row_cache_put(struct drs_row_cache *cache, uint64_t query, struct chassis_view identity,
                       struct drs_stored_signature stored, struct chassis_view columns);
/* It also frees the memory. */
void drs_row_cache_clear(struct drs_row_cache *cache);

static inline struct chassis_view drs_cached_columns(const struct drs_cached_row *row)
{
    return chassis_view(row->bytes + row->identity_len, row->columns_len);
}

#endif
