#include "cache/lru.h"

#include <stdlib.h>

#include "base/assert.h"

struct entry {
    struct chassis_table_link link;
    struct chassis_list used;
    uint64_t expires_ns;
    uint32_t key_len, type;
    size_t value_len;
    uint8_t bytes[]; /* key and value */
};

static size_t size_of(size_t key_len, size_t value_len)
{
    enum { OVERHEAD = 32 }; /* of malloc and the table */
    return sizeof(struct entry) + OVERHEAD + key_len + value_len;
}

void cache_lru_init(struct cache_lru *lru, size_t bytes_max)
{
    *lru = (struct cache_lru){.bytes_max = bytes_max};
    chassis_list_init(&lru->used);
}

void cache_lru_fini(struct cache_lru *lru)
{
    chassis_table_fini(&lru->table, free);
    cache_lru_init(lru, lru->bytes_max);
}

static struct entry *find(const struct cache_lru *lru, struct cache_key key)
{
    struct entry *e = chassis_table_chain(&lru->table, key.hash);
    while (e != NULL && (e->link.hash != key.hash ||
                         !chassis_view_eq(chassis_view(e->bytes, e->key_len), key.bytes))) {
        e = e->link.next;
    }
    return e;
}

static void drop(struct cache_lru *lru, struct entry *e)
{
    chassis_table_remove(&lru->table, &e->link);
    chassis_list_remove(&e->used);
    lru->bytes -= size_of(e->key_len, e->value_len);
    free(e);
}

enum cache_found cache_lru_get(struct cache_lru *lru, struct cache_key key, uint64_t now_ns,
                               struct chassis_buf *ret_value)
{
    struct entry *e = find(lru, key);
    if (e == NULL) {
        return CACHE_MISS;
    }
    if (now_ns >= e->expires_ns) {
        drop(lru, e);
        return CACHE_MISS;
    }
    if (cache_types_differ(key.type, e->type)) {
        return CACHE_MISFIT;
    }
    chassis_list_remove(&e->used);
    chassis_list_append(&lru->used, &e->used);
    chassis_buf_append(ret_value, e->bytes + e->key_len, e->value_len);
    return CACHE_HIT;
}

void cache_lru_delete(struct cache_lru *lru, struct cache_key key)
{
    struct entry *e = find(lru, key);
    if (e != NULL) {
        drop(lru, e);
    }
}

bool cache_lru_set(struct cache_lru *lru, struct cache_key key, struct chassis_view value,
                   uint64_t expires_ns)
{
    size_t size = size_of(key.bytes.len, value.len);
    cache_lru_delete(lru, key);
    if (size > lru->bytes_max) {
        return false;
    }
    for (struct chassis_list *it = lru->used.next; size > lru->bytes_max - lru->bytes;) {
        struct entry *oldest = chassis_list_entry(it, struct entry, used);
        it = it->next;
        drop(lru, oldest);
        lru->evicted++;
    }
    struct entry *e = chassis_base_alloc(sizeof *e + key.bytes.len + value.len);
    e->expires_ns = expires_ns;
    e->key_len = (uint32_t)key.bytes.len;
    e->type = key.type;
    e->value_len = value.len;
    if (key.bytes.len != 0) {
        memcpy(e->bytes, key.bytes.data, key.bytes.len);
    }
    if (value.len != 0) {
        memcpy(e->bytes + key.bytes.len, value.data, value.len);
    }
    chassis_table_add(&lru->table, &e->link, key.hash);
    chassis_list_append(&lru->used, &e->used);
    lru->bytes += size;
    return true;
}
