#include "drasi/operators/row_cache.h"

#include <stdlib.h>

#include "base/assert.h"

enum { SLOTS_FEW = 8191, SLOTS_MANY = 65521, COLLISIONS_PER_EVICTION = 15 };

/* Rows of consecutive elements get consecutive slots, so a small result touches few pages and has
 * no collisions. The first byte is only the length of a number, or a type. */
static struct drs_cached_row *slot_of(const struct drs_row_cache *cache, uint64_t query,
                                      struct chassis_view identity)
{
    uint64_t hash = 0;
    for (size_t i = 1; i < identity.len; i++) {
        hash = hash * 257 + identity.data[i];
    }
    hash += query * 0x9e3779b1;
    /* A constant divisor needs no division. */
    return &cache->slots[cache->n_slots == SLOTS_FEW ? hash % SLOTS_FEW : hash % SLOTS_MANY];
}

static bool holds(const struct drs_cached_row *slot, uint64_t query, struct chassis_view identity)
{
    return slot->query == query &&
           drs_name_same(chassis_view(slot->bytes, slot->identity_len), identity);
}

const struct drs_cached_row *drs_row_cache_get(const struct drs_row_cache *cache, uint64_t query,
                                               struct chassis_view identity)
{
    const struct drs_cached_row *slot =
        cache->slots != NULL ? slot_of(cache, query, identity) : NULL;
    return slot != NULL && holds(slot, query, identity) ? slot : NULL;
}

void drs_row_cache_prefetch(const struct drs_row_cache *cache, uint64_t query,
                            struct chassis_view identity)
{
    if (cache->slots != NULL) {
        __builtin_prefetch(slot_of(cache, query, identity), 1);
    }
}

static void allocate(struct drs_row_cache *cache, uint32_t n_slots)
{
    drs_row_cache_clear(cache);
    cache->slots = chassis_base_zalloc(n_slots * sizeof *cache->slots);
    cache->n_slots = n_slots;
}

/* A row seldom evicts another. Otherwise rows that take turns would all miss, each time. */
void drs_row_cache_put(struct drs_row_cache *cache, uint64_t query, struct chassis_view identity,
                       struct drs_stored_signature stored, struct chassis_view columns)
{
    if (columns.len == 0 || identity.len + columns.len > DRS_CACHED_ROW_BYTES) {
        if (drs_row_cache_get(cache, query, identity) != NULL) {
            slot_of(cache, query, identity)->query = 0;
            cache->n_taken--;
        }
        return;
    }
    if (cache->slots == NULL) {
        allocate(cache, SLOTS_FEW);
    } else if (cache->n_slots == SLOTS_FEW && cache->n_taken > SLOTS_FEW / 4 * 3) {
        allocate(cache, SLOTS_MANY);
    }
    struct drs_cached_row *slot = slot_of(cache, query, identity);
    if (slot->query == 0) {
        cache->n_taken++;
    } else if (!holds(slot, query, identity) &&
               ++cache->collisions % COLLISIONS_PER_EVICTION != 0) {
        return;
    }
    slot->query = query;
    slot->stored = stored;
    slot->identity_len = (uint8_t)identity.len;
    slot->columns_len = (uint8_t)columns.len;
    if (identity.len != 0) {
        memcpy(slot->bytes, identity.data, identity.len);
    }
    memcpy(slot->bytes + identity.len, columns.data, columns.len);
}

void drs_row_cache_clear(struct drs_row_cache *cache)
{
    free(cache->slots);
    *cache = (struct drs_row_cache){0};
}
