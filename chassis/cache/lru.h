/* Values in memory, within a number of bytes. The least recently used ones make room.
 *
 * Threads: one owner, or a lock of the owner's. Ownership: keys and values are copied.
 */
#ifndef CHASSIS_CACHE_LRU_H
#define CHASSIS_CACHE_LRU_H

#include <chassis/buf.h>

#include "base/list.h"
#include "base/table.h"

struct cache_key {
    struct chassis_view bytes;
    uint32_t hash;
    uint32_t type; /* of its value; 0 = any */
};

static inline bool cache_types_differ(uint32_t a, uint32_t b)
{
    return a != 0 && b != 0 && a != b;
}

enum cache_found {
    CACHE_HIT,
    CACHE_MISS,
    CACHE_MISFIT, /* the value has another type */
    CACHE_FAILED, /* counted and logged */
};

struct cache_lru {
    struct chassis_table table;
    struct chassis_list used; /* least recently used first */
    size_t bytes, bytes_max;  /* with the bookkeeping of each value */
    uint64_t evicted;
};

void cache_lru_init(struct cache_lru *lru, size_t bytes_max);
void cache_lru_fini(struct cache_lru *lru);
/* Appends the value of a hit. One that has expired at `now_ns` is missing. */
enum cache_found cache_lru_get(struct cache_lru *lru, struct cache_key key, uint64_t now_ns,
                               struct chassis_buf *ret_value);
/* False if it is larger than all the memory. The old value is gone in any case. */
bool cache_lru_set(struct cache_lru *lru, struct cache_key key, struct chassis_view value,
                   uint64_t expires_ns);
void cache_lru_delete(struct cache_lru *lru, struct cache_key key);

#endif
